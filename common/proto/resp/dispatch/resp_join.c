/*
 * resp_join.c - see resp_join.h.
 */
#include "proto/resp/dispatch/resp_join.h"

#include "proto/resp/notify.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* Of a group: its replies, and the commands and changes of its writes. */
#define REPLY_BYTES ((size_t)64 << 10)
#define COMMAND_BYTES ((size_t)64 << 10)
#define CHANGES_MAX 1000u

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

static void run_other(struct resp_request *request, unsigned i)
{
	const struct ahead_command *other = &request->group.others[i - 1];
	struct call *c = &request->call;

	c->command = other->command;
	c->argv = other->words;
	c->argc = other->nwords;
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

bool resp_begin_writes(struct resp_conn *conn, const struct feed *feed)
{
	struct resp_request *request = &conn->request;
	const struct call *c = &request->call;

	if (conn->unjoined != 0) {
		conn->unjoined--;
		return false;
	}
	/* With notify-keyspace-events, each command records its own events. */
	if (!feed->joins_writes || request->silent || c->db != 0 ||
	    conn->shared->first->notify != NOTIFY_UNSET ||
	    !is_quick_write(c->command, c->argc, feed))
		return false;
	request->group.key = c->argv[1];
	request->group.keys = key_bit(c->argv[1]);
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
	    g->bytes + c->used > COMMAND_BYTES)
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

	if (reads ? request->silent || conn->db != 0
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
	if (c->used != command.len)
		return false;
	c->command = command_find(conn->shared->lookup, words[0]);
	return join_write(request, feed, c);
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

int join_run_writes(struct resp_request *request)
{
	struct join_group *g = &request->group;
	struct call *c = &request->call;
	struct events *events = NULL;
	size_t start = c->out->len;
	struct txn *t = c->txn;

	if (g->kind == JOIN_COLLECTION)
		c->failed = events_begin(&events, t, CLASSES_DEFAULT);
	for (unsigned i = 0; i < request->count && c->failed == 0; i++) {
		size_t puts = t->writes.puts;

		g->tried = i + 1;
		if (i == 0)
			resp_run(c);
		else
			run_other(request, i);
		if (events != NULL && c->failed == 0 && t->writes.puts != puts)
			c->failed = record_event(events, t, g->key);
		if (c->out->len - start > REPLY_BYTES ||
		    t->writes.n > CHANGES_MAX)
			c->failed = KV_ETOOBIG;
	}
	c->conn->last = c->command;
	if (c->failed != 0 || events == NULL || events->count < 2)
		return c->failed;
	return events_end(events, t);
}
