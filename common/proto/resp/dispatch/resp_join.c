/*
 * resp_join.c - see resp_join.h.
 */
#include "proto/resp/dispatch/resp_join.h"

#include "proto/resp/notify.h"
#include "txn/database.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* Of a group: its replies, and the commands and changes of its writes. */
#define REPLY_BYTES ((size_t)64 << 10)
#define COMMAND_BYTES ((size_t)64 << 10)
#define CHANGES_MAX 1000u
#define PREFIXED_KEY_MAX 1024u /* of a key that lacks_prefixes() */

static void add(struct resp_request *request, struct feed *feed,
		const struct ahead_command *c)
{
	assert(request->count < FEED_JOINED);
	if (request->count == 1)
		request->group.others = c;
	assert(c == request->group.others + request->count - 1);
	request->kinds[request->count++] = c->command->kind;
	feed->count = request->count;
}

/* Whether the keys as they were sent lack the prefix of their database. */
static bool lacks_prefixes(const struct call *c)
{
	return c->db != 0 && !c->conn->forwards;
}

static void run_other(struct resp_request *request, unsigned i)
{
	const struct ahead_command *other = &request->group.others[i - 1];
	struct call *c = &request->call;

	c->command = other->command;
	c->argv = other->words;
	c->argc = other->nwords;
	if (lacks_prefixes(c)) {
		void *memory = call_alloc(c, call_qualified_size(c));

		if (memory == NULL)
			return;
		call_qualify(c, memory);
	}
	resp_run(c);
}

void join_return_rest(struct resp_conn *conn, struct feed *feed)
{
	struct resp_request *request = &conn->request;
	struct ahead *a = &conn->shared->ahead;

	for (; request->ran < request->count; request->count--) {
		size_t bytes = a->list[--a->next].used;

		a->at -= bytes;
		feed->used -= bytes;
		feed->count--;
	}
}

/* ---- reads ---- */

/* A read that takes little time and cannot go wrong before it runs. */
bool join_is_quick_read(const struct ahead_command *c)
{
	const unsigned wanted = CMD_READ | CMD_FAST;

	return c->command != NULL && command_looks_up(c->command) &&
	       (c->command->flags & (wanted | CMD_WRITE | CMD_LOCAL)) ==
		       wanted &&
	       command_takes(c->command, c->nwords);
}

void join_run_reads(struct resp_request *request, size_t start)
{
	struct call *c = &request->call;

	while (request->ran < request->count &&
	       c->out->len - start < REPLY_BYTES) {
		struct resp_counts before = c->conn->shared->counts;
		size_t mark = c->out->len;

		run_other(request, request->ran);
		if (c->failed != 0) { /* it is to fail or pause by itself */
			c->conn->shared->counts = before;
			c->txn->paused = false;
			c->failed = 0;
			c->out->len = mark;
			break;
		}
		request->ran++;
	}
	c->conn->last = c->command;
}

/* ---- writes ---- */

static bool is_collection(const struct command *command)
{
	return command->group >= GROUP_HASH && command->group <= GROUP_STREAM;
}

/* A client that is blocked on its key must be served before the next command.
 */
static bool may_unblock(const struct command *command)
{
	return command->group == GROUP_LIST ||
	       command->group == GROUP_SORTED_SET ||
	       command->group == GROUP_STREAM;
}

/* A write of little work, whose only key is the word after its name. */
static bool is_quick_write(const struct command *command, size_t nwords,
			   const struct feed *feed)
{
	const uint64_t others = CMD_BLOCKING | CMD_OTHER_DB;

	return command != NULL &&
	       (command->flags & (CMD_WRITE | others)) == CMD_WRITE &&
	       (command->flags & (CMD_FAST | CMD_BULK) ||
		command->group == GROUP_STRING) &&
	       command->first_key == 1 && command->keys_counted_at == 0 &&
	       (command->last_key == 1 || nwords == 2) &&
	       command->prepare == NULL && command_takes(command, nwords) &&
	       !(feed->has_blocked && may_unblock(command));
}

static uint64_t key_bit(struct slice key)
{
	return UINT64_C(1) << XXH3_64bits(key.data, key.len) % 64;
}

static bool may_join_key(const struct call *c, struct slice key)
{
	return !lacks_prefixes(c) ||
	       (key.len != 0 && key.len <= PREFIXED_KEY_MAX);
}

bool resp_begin_writes(struct resp_conn *conn, const struct feed *feed)
{
	struct resp_request *request = &conn->request;
	const struct call *c = &request->call;

	if (conn->unjoined != 0) {
		conn->unjoined--;
		return false;
	}
	if (!feed->joins_writes || request->silent ||
	    (conn->forwards && conn->tracking.receipt.ticket != 0) ||
	    !is_quick_write(c->command, c->argc, feed) ||
	    !may_join_key(c, c->argv[1]))
		return false;
	request->group.key = c->argv[1];
	if (lacks_prefixes(c))
		(void)key_database(c->argv[1], &request->group.key);
	request->group.keys = key_bit(request->group.key);
	request->group.bytes = feed->used;
	request->group.tried = 0;
	request->group.counts = conn->shared->counts;
	return true;
}

static bool has_other_key(const struct resp_request *request, struct slice key)
{
	for (unsigned i = 1; i < request->count; i++)
		if (slice_eq(request->group.others[i - 1].words[1], key))
			return true;
	return false;
}

static bool join_write(struct resp_request *request, struct feed *feed,
		       const struct ahead_command *c)
{
	struct join_group *g = &request->group;
	enum join_kind kind = JOIN_KEYS;
	uint64_t bit;

	if (!is_quick_write(c->command, c->nwords, feed) ||
	    g->bytes + c->used > COMMAND_BYTES ||
	    !may_join_key(&request->call, c->words[1]))
		return false;
	if (slice_eq(c->words[1], g->key)) {
		kind = JOIN_COLLECTION;
		if (c->command != request->call.command ||
		    !is_collection(c->command))
			return false;
	} else {
		bit = key_bit(c->words[1]);
		if (g->keys & bit && has_other_key(request, c->words[1]))
			return false;
		g->keys |= bit;
	}
	if (request->count > 1 && kind != g->kind)
		return false;
	g->kind = kind;
	g->bytes += c->used;
	feed->joined_writes = true;
	add(request, feed, c);
	request->ran = request->count;
	return true;
}

void join_ahead(struct resp_conn *conn, struct feed *feed)
{
	struct resp_request *request = &conn->request;
	struct ahead *a = &conn->shared->ahead;
	const struct ahead_command *c = &a->list[a->next - 1];
	bool reads = feed->at_once && join_is_quick_read(c);

	/* Only a request's first command is tracked. */
	if (reads ? request->silent || conn->db != 0 ||
			    (conn->tracking.mode != TRACKING_OFF &&
			     conn->tracking.mode != TRACKING_OPTIN)
		  : !resp_begin_writes(conn, feed))
		return;
	for (c++; a->next < a->n; c++) {
		if (reads ? !join_is_quick_read(c)
			  : !join_write(request, feed, c))
			break;
		if (reads)
			add(request, feed, c);
		a->next++;
		a->at += c->used;
		feed->used += c->used;
	}
}

bool resp_join_forwarded(struct resp_conn *conn, struct slice command,
			 struct feed *feed)
{
	struct resp_request *request = &conn->request;
	struct ahead *a = &conn->shared->ahead;
	struct ahead_command *c = &a->list[request->count - 1];
	struct slice *words = a->words;

	if (request->count == FEED_JOINED || command.len == 0)
		return false;
	if (request->count > 1)
		words += c[-1].words + c[-1].nwords - a->words;
	a->conn = NULL;
	c->words = words;
	c->used = resp_parse_whole(command, command.len, words,
				   (size_t)(a->words + AHEAD_WORDS - words),
				   &c->nwords);
	if (c->used != command.len ||
	    resp_take_database(&c->words, &c->nwords) != request->call.db)
		return false;
	c->command = command_find(conn->shared->lookup, c->words[0]);
	return join_write(request, feed, c);
}

void join_reach(const struct resp_request *request, reach_fn *fn, void *arg)
{
	const struct join_group *g = &request->group;
	char room[DATABASE_PREFIX_BYTES + PREFIXED_KEY_MAX];

	for (unsigned i = 0; i < request->count; i++) {
		struct slice key = i == 0 ? g->key : g->others[i - 1].words[1];

		if (lacks_prefixes(&request->call)) {
			size_t n = database_prefix(room, request->call.db).len;

			memcpy(room + n, key.data, key.len);
			key = slice_of(room, n + key.len);
		}
		fn(arg, key);
	}
}

void resp_split_writes(struct resp_conn *conn)
{
	struct resp_request *request = &conn->request;

	assert(request->group.kind != JOIN_READS);
	conn->shared->counts = request->group.counts;
	conn->unjoined = request->group.tried != 0 ? request->group.tried
						   : request->count;
	request->ran = 0;
}

/* Records the notification that the command's own record would have caused. */
static int record_event(struct events *events, struct txn *t, struct slice key)
{
	struct change *head;
	int r = write_set_find(&t->writes, key, &head);

	if (r != 0 || head == NULL)
		return r;
	return head->kind == CHANGE_SET
		       ? events_add(events, t, EVENT_LIST, "change", key)
		       : events_add(events, t, EVENT_GENERIC, "del", key);
}

/* Runs the group as one call, if its command can stand for all. False: nothing
 * has happened. Its notifications would be those of one command, so this is not
 * for a call that records its own. */
static bool run_repeated(struct resp_request *request)
{
	struct call *c = &request->call, all = *c;
	struct resp_counts *counts = &c->conn->shared->counts;
	size_t start = c->out->len, puts = c->txn->writes.puts;
	struct slice words[2 + FEED_JOINED];

	if (!(c->command->flags & CMD_REPEATS) ||
	    c->argc != (size_t)-c->command->arity)
		return false;
	assert(c->events == NULL && c->argc <= 3);
	all.argv = memcpy(words, c->argv, c->argc * sizeof(*words));
	for (unsigned i = 1; i < request->count; i++) {
		const struct ahead_command *other =
			&request->group.others[i - 1];

		if (other->nwords != c->argc)
			return false;
		if (other->nwords == 3)
			words[all.argc++] = other->words[2];
	}
	all.repeats = request->count;
	resp_run(&all);
	c->failed = all.failed;
	if (c->failed == 0 && c->txn->writes.puts == puts) {
		*counts = request->group.counts;
		c->out->len = start;
		return false;
	}
	counts->calls += request->count - 1;
	return true;
}

static void check_size(struct call *c, size_t start)
{
	if (c->out->len - start > REPLY_BYTES || c->txn->writes.n > CHANGES_MAX)
		c->failed = KV_ETOOBIG;
}

int join_run_writes(struct resp_request *request)
{
	struct join_group *g = &request->group;
	struct call *c = &request->call;
	struct slice key = c->argv[1];
	struct events *events = NULL; /* in place of the commands' own */
	size_t start = c->out->len;
	struct txn *t = c->txn;

	g->tried = 0;
	if (g->kind == JOIN_COLLECTION && c->events == NULL)
		c->failed = events_begin(&events, t, CLASSES_DEFAULT);
	if (events != NULL && run_repeated(request)) {
		g->tried = request->count;
		check_size(c, start);
		/* Such a run never empties the list. */
		for (unsigned i = 0; i < request->count && c->failed == 0; i++)
			c->failed = events_add(events, t, EVENT_LIST, "change",
					       key);
	}
	while (g->tried < request->count && c->failed == 0) {
		size_t puts = t->writes.puts;

		if (g->tried++ == 0)
			resp_run(c);
		else
			run_other(request, g->tried - 1);
		if (events != NULL && c->failed == 0 && t->writes.puts != puts)
			c->failed = record_event(events, t, key);
		check_size(c, start);
	}
	c->conn->last = c->command;
	if (c->failed == 0 && c->events != NULL)
		return events_end(c->events, t);
	if (c->failed != 0 || events == NULL || events->count < 2)
		return c->failed;
	return events_end(events, t);
}
