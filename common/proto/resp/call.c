/*
 * call.c - what command functions share; see command.h. The errors are worded
 * as Redis words them, for clients compare the text.
 */
#include "proto/resp/command.h"

#include "base/number.h"
#include "proto/resp/resp_conn.h"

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

bool call_get(struct call *c, struct slice key, struct item *item)
{
	bool found = txn_get(c->txn, key, item);

	if (found)
		c->conn->shared->counts.hits++;
	else
		c->conn->shared->counts.misses++;
	return found;
}

void resp_shared_set_max(struct resp_shared *shared, size_t bytes)
{
	shared->max = bytes;
}

void resp_shared_trim(struct resp_shared *shared, size_t keep)
{
	if (shared->reply.cap > keep)
		buf_release(&shared->reply);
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

bool call_check_length(struct call *c, uint64_t len)
{
	if (len <= KV_VALUE_MAX)
		return true;
	resp_error(c->out, "ERR string exceeds maximum allowed size "
			   "(proto-max-bulk-len)");
	return false;
}

/* As Redis has it: what is done with the keys decides which rights it takes.
 * "access", if anywhere, stands behind "RO " or "RW ". Of keys that differ
 * (parted by '|'), the transaction sees which are written. */
static void note_use(struct call *c)
{
	const char *flags = c->command->key_flags;

	c->txn->tells_nothing =
		flags[0] == '\0' || flags[2] != ' ' || flags[3] != 'a';
	c->txn->writes_all = (c->command->flags & CMD_WRITE) != 0 &&
			     strchr(flags, '|') == NULL;
}

void resp_run(struct call *c)
{
	struct resp_shared *shared = c->conn->shared;
	size_t mark = c->out->len;

	shared->counts.calls++;
	if (c->txn != NULL)
		c->txn->instead = NULL;
	if (c->txn != NULL && c->txn->rights != NULL)
		note_use(c);
	c->command->run(c);
	if (c->txn != NULL && c->txn->failed != 0) {
		c->failed = c->txn->failed;
		c->txn->failed = 0; /* others may be in the same transaction */
	}
	if (c->failed == KV_ETOOBIG || c->failed == KV_EUSAGE ||
	    c->failed == KV_EDATA) {
		/* A key or value was refused; nothing has changed by it. */
		c->failed = 0;
		c->out->len = mark;
		resp_error(c->out, "ERR %s", err_text());
	}
	if (c->out->len > mark && c->out->data[mark] == '-')
		shared->counts.errors++;
}
