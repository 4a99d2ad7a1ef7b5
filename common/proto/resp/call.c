/*
 * call.c - what command functions share; see command.h. The errors are worded
 * as Redis words them, for clients compare the text.
 */
#include "proto/resp/command.h"

#include "base/number.h"
#include "proto/resp/resp_conn.h"
#include "txn/value_pool.h"

#include <ctype.h>

bool word_is(struct slice word, const char *text)
{
	for (size_t i = 0; i < word.len; i++, text++)
		if (*text == '\0' ||
		    tolower((unsigned char)word.data[i]) != *text)
			return false;
	return *text == '\0';
}

void call_ok(struct call *c)
{
	buf_append(c->out, "+OK\r\n", 5);
}

void call_syntax_error(struct call *c)
{
	resp_error(c->out, "ERR syntax error");
}

void call_arity_error(struct call *c)
{
	resp_error(c->out, "ERR wrong number of arguments for '%s' command",
		   c->command->name);
}

void cmd_help(struct call *c)
{
	const struct command *parent =
		command_find(c->conn->shared->lookup, c->argv[0]);
	const struct command *sub;
	char line[256], *p;
	size_t n = 0;

	for (sub = parent->subcommands; sub->name != NULL; sub++)
		n++;
	resp_array(c->out, 1 + 2 * n);
	snprintf(line, sizeof(line),
		 "%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
		 parent->name);
	for (p = line; *p != ' '; p++)
		*p = (char)toupper((unsigned char)*p);
	resp_status(c->out, line);
	for (sub = parent->subcommands; sub->name != NULL; sub++) {
		snprintf(line, sizeof(line), "%s", command_sub_name(sub));
		for (p = line; *p != '\0'; p++)
			*p = (char)toupper((unsigned char)*p);
		resp_status(c->out, line);
		snprintf(line, sizeof(line), "    %s.", sub->summary);
		resp_status(c->out, line);
	}
}

void call_fail(struct call *c, int code)
{
	c->failed = code;
}

bool call_done(struct call *c, int r)
{
	if (r != 0)
		call_fail(c, r);
	return r == 0;
}

bool call_get_any(struct call *c, struct slice key, struct item *item)
{
	bool found = txn_get_any(c->txn, key, item);

	if (found)
		c->conn->shared->counts.hits++;
	else
		c->conn->shared->counts.misses++;
	return found;
}

bool call_get(struct call *c, struct slice key, struct item *item)
{
	return call_get_any(c, key, item) &&
	       (!item->typed || txn_get_typed(c->txn, key, item));
}

bool call_get_string(struct call *c, struct slice key, struct item *item)
{
	return call_get_any(c, key, item) &&
	       (!item_is_collection(item) || txn_refuse_type(c->txn, key));
}

static void insert(struct buf *out, size_t where, struct buf *head)
{
	out->failed |= buf_failed(head);
	if (buf_reserve(out, head->len) != NULL) {
		char *at = out->data + where;

		memmove(at + head->len, at, out->len - where);
		memcpy(at, head->data, head->len);
		buf_advance(out, head->len);
	}
	buf_release(head);
}

void call_prepend(struct call *c, struct buf *head)
{
	insert(c->out, c->mark, head);
}

void call_insert_array(struct call *c, size_t at, uint64_t n)
{
	struct buf head = {0};

	resp_array(&head, n);
	insert(c->out, at, &head);
}

void resp_shared_set_max(struct resp_shared *shared, size_t bytes)
{
	shared->max = bytes;
}

void resp_shared_trim(struct resp_shared *shared, size_t keep)
{
	if (shared->reply.cap > keep)
		buf_release(&shared->reply);
	if (shared->words.cap > keep)
		buf_release(&shared->words);
	if (shared->prepared.cap > keep)
		buf_release(&shared->prepared);
}

size_t call_reply_max(const struct call *c)
{
	size_t max = c->conn->shared->max;

	return max != 0 && max < CALL_REPLY_MAX ? max : CALL_REPLY_MAX;
}

bool call_has_room(const struct call *c, size_t mark)
{
	struct resp_request *request = &c->conn->request;
	size_t len = c->out->len - mark;

	request->crowded |=
		request->base.reply_max != 0 && len > request->base.reply_max;
	return !request->crowded && len < call_reply_max(c);
}

bool call_check(struct call *c, struct slice key, struct slice value)
{
	return call_done(c, txn_check(key, value));
}

bool call_set(struct call *c, struct slice key, struct slice value,
	      uint64_t expires_ms)
{
	return call_done(c, txn_set(c->txn, key, value, expires_ms));
}

bool call_set_item(struct call *c, struct slice key, const struct item *item,
		   uint64_t expires_ms)
{
	return call_done(c, txn_set_item(c->txn, key, item, expires_ms));
}

bool call_delete(struct call *c, struct slice key)
{
	return call_done(c, txn_delete(c->txn, key));
}

void *call_alloc(struct call *c, size_t size)
{
	void *p = txn_alloc(c->txn, size);

	if (p == NULL)
		call_fail(c, txn_no_memory());
	return p;
}

bool call_int(struct call *c, size_t i, int64_t *value)
{
	if (int_from_text(c->argv[i], value))
		return true;
	resp_error(c->out, "ERR value is not an integer or out of range");
	return false;
}

void call_cluster(const struct call *c, struct resp_cluster_facts *cluster)
{
	const struct resp_shared *shared = c->conn->shared;
	struct resp_server_facts facts = {0};

	if (shared->host_ops != NULL)
		shared->host_ops->facts(shared->host, &facts);
	*cluster = facts.cluster;
}

/* Only the client's own connection knows this right: see rights.h. */
static bool may_run_scripts(const struct resp_conn *conn)
{
	return conn->rights->scripts || conn->forwards || conn->is_clone;
}

/* Job queues such as BullMQ, which are made of scripts, find their workers with
 * CLIENT LIST. It shows them only their own user's connections. */
static bool needs_admin(const struct call *c)
{
	return c->command->flags & CMD_ADMIN &&
	       !(c->command->flags & CMD_OWN_USER && may_run_scripts(c->conn));
}

bool conn_may_run(struct call *c)
{
	const struct rights *rights = c->conn->rights;

	if (rights == NULL || c->command->flags & CMD_NO_AUTH)
		return true;
	if (rights->text.len == 0)
		resp_error(c->out, "NOAUTH Authentication required.");
	else if (needs_admin(c) && !rights->admin)
		resp_error(c->out,
			   "NOPERM this user has no permissions to run the "
			   "'%s' command",
			   c->command->name);
	else if (c->command->flags & CMD_SCRIPTING && !may_run_scripts(c->conn))
		resp_error(c->out,
			   "NOPERM this user has no permissions to run the "
			   "'%s' command; it needs the right 'script'",
			   c->command->name);
	else
		return true;
	return false;
}

bool call_check_length(struct call *c, uint64_t len)
{
	if (len <= KV_VALUE_MAX)
		return true;
	resp_error(c->out, "ERR string exceeds maximum allowed size "
			   "(proto-max-bulk-len)");
	return false;
}

void call_count_error(const struct call *c)
{
	struct resp_shared *shared = c->conn->shared;

	if (c->counted)
		return;
	shared->counts.errors++;
	/* Otherwise the reply is dropped, and the command may run again. */
	if (c->failed == 0)
		error_stats_note(&shared->error_stats,
				 slice_of(c->out->data + c->mark,
					  c->out->len - c->mark));
}

/* As Redis has it: what is done with the keys decides which rights it takes.
 * Of keys that differ, the transaction sees which are written. Unlike Redis,
 * reads such as STRLEN and SISMEMBER need the right to read too. */
static void note_use(struct call *c)
{
	const struct command *command = c->command;

	if (command->flags & CMD_READ)
		c->txn->tells_nothing = command->flags & CMD_EXISTENCE;
	else
		c->txn->tells_nothing = !(command->key_flags & KEY_ACCESS);
	c->txn->writes_all =
		command->flags & CMD_WRITE && !command_keys_differ(command);
}

/* A key or value was refused, which is the command's reply. */
static void reply_refusal(struct call *c)
{
	c->failed = 0;
	c->out->len = c->mark;
	if (c->txn != NULL && c->txn->wrong_type)
		resp_error(c->out, "WRONGTYPE Operation against a key holding "
				   "the wrong kind of value");
	else
		resp_error(c->out, "ERR %s", err_text());
}

void resp_run(struct call *c)
{
	struct resp_shared *shared = c->conn->shared;
	struct txn *t = c->txn;
	size_t puts = t != NULL ? t->writes.puts : 0;

	c->mark = c->out->len;
	c->wait.nkeys = 0;
	c->wait.polls = false;
	shared->counts.calls++;
	if (t != NULL)
		t->instead = NULL;
	if (t != NULL && t->rights != NULL)
		note_use(c);
	c->command->run(c);
	if (t != NULL && t->failed != 0) {
		c->failed = t->failed;
		t->failed = 0; /* others may be in the same transaction */
	}
	/* After a change, a refusal fails the whole transaction instead. */
	if ((c->failed == KV_ETOOBIG || c->failed == KV_EUSAGE ||
	     c->failed == KV_EDATA) &&
	    (t == NULL || t->writes.puts == puts))
		reply_refusal(c);
	if (t != NULL) {
		t->wrong_type = false;
		txn_return_lent(t);
	}
	if (c->out->len > c->mark && c->out->data[c->mark] == '-')
		call_count_error(c);
}

void resp_run_nested(struct call *c)
{
	size_t size = call_qualified_size(c);
	void *memory = size != 0 ? call_alloc(c, size) : NULL;

	if (size != 0 && memory == NULL)
		return;
	if (size != 0)
		call_qualify(c, memory);
	c->nested = true;
	resp_run(c);
}
