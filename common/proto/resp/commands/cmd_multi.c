/*
 * cmd_multi.c - transactions that a client spells out.
 *
 * MULTI queues copies of the commands; EXEC runs them all in one transaction,
 * so that they are one record in the log: on disk as a whole or not at all.
 *
 * WATCH notes a key's mark, which every change to the key changes.
 */
#include "proto/resp/resp_conn.h"

#include "base/number.h"
#include "txn/pace.h"

#include <stdlib.h>

/* Bytes that one connection may queue, and the same for watching. */
#define QUEUE_MAX ((size_t)256 << 20)

/* Only so many watched keys are searched for a repeated one, which would do no
 * harm but for its memory. */
#define WATCH_SEARCH_MAX 64u

/* So many different scripts are searched for the text of a queued one. */
#define OWNER_SEARCH_MAX 16u

#define NO_MEMORY "OOM command not allowed: out of memory while queuing it"

static size_t queue_max(const struct resp_conn *conn)
{
	size_t max = conn->shared->max;

	return max != 0 && max < QUEUE_MAX ? max : QUEUE_MAX;
}

static const char *limit_hint(bool lowered)
{
	return lowered ? "; split it or raise --max-memory" : "";
}

void multi_discard(struct resp_conn *conn)
{
	for (size_t i = 0; i < conn->nqueued; i++)
		free(conn->queue[i]);
	free(conn->queue);
	conn->queue = NULL;
	conn->nqueued = conn->queue_cap = conn->queue_bytes = conn->last_owner =
		0;
	conn->multi = conn->spoilt = conn->queue_writes = false;
	conn->queue_searches = conn->queue_filters = false;
}

struct queued *queued_share(const struct resp_conn *conn, const struct call *c,
			    size_t text_owner, size_t *size)
{
	size_t head = sizeof(struct queued) + c->argc * sizeof(struct slice);
	size_t shared = text_owner != 0 ? 1 : SIZE_MAX;
	struct queued *q;
	char *to;

	*size = head;
	for (size_t i = 0; i < c->argc; i++)
		*size += i != shared ? c->argv[i].len : 0;
	q = malloc(*size);
	if (q == NULL)
		return NULL;
	*q = (struct queued){.command = c->command,
			     .db = c->db,
			     .text_owner = text_owner,
			     .argc = c->argc};
	to = (char *)q + head;
	for (size_t i = 0; i < c->argc; i++) {
		q->argv[i] = slice_of(to, c->argv[i].len);
		if (i == shared)
			q->argv[i] = conn->queue[text_owner - 1]->argv[i];
		else if (c->argv[i].len != 0)
			to = mempcpy(to, c->argv[i].data, c->argv[i].len);
	}
	return q;
}

struct queued *queued_new(const struct call *c, size_t *size)
{
	return queued_share(NULL, c, 0, size);
}

static size_t find_text_owner(const struct call *c)
{
	size_t owner = command_is_eval(c->command) ? c->conn->last_owner : 0;

	for (unsigned n = 0; owner != 0 && n < OWNER_SEARCH_MAX; n++) {
		const struct queued *q = c->conn->queue[owner - 1];

		if (slice_eq(q->argv[1], c->argv[1]))
			return owner;
		owner = q->older_owner;
	}
	return 0;
}

static bool enqueue(struct resp_conn *conn, struct queued *q, size_t size)
{
	if (conn->nqueued == conn->queue_cap) {
		size_t cap = conn->queue_cap != 0 ? 2 * conn->queue_cap : 8;
		struct queued **queue =
			realloc(conn->queue, cap * sizeof(struct queued *));

		if (queue == NULL)
			return false;
		conn->queue = queue;
		conn->queue_cap = cap;
	}
	conn->queue[conn->nqueued++] = q;
	conn->queue_bytes += size;
	if (command_is_eval(q->command) && q->text_owner == 0) {
		q->older_owner = conn->last_owner;
		conn->last_owner = conn->nqueued;
	}
	return true;
}

/* In a cluster another node may run the transaction: it could not write part of
 * the reply in another version of the protocol, or none. */
static bool changes_replies(const struct call *c)
{
	int64_t version;

	if (c->command->flags & CMD_SETS_REPLIES)
		return true;
	return c->command->flags & CMD_SETS_PROTOCOL && c->argc > 1 &&
	       int_from_text(c->argv[1], &version) &&
	       version == (c->conn->resp3 ? 2 : 3);
}

void multi_queue(struct call *c)
{
	struct resp_conn *conn = c->conn;
	struct queued *q;
	size_t size;

	if (conn->shared->clustered && changes_replies(c)) {
		conn->spoilt = true;
		resp_error(c->out,
			   "ERR Command not allowed inside a transaction");
		return;
	}
	if (conn->queue_bytes > queue_max(conn)) {
		conn->spoilt = true;
		resp_error(c->out,
			   "ERR transaction is over the limit of %zu bytes of "
			   "commands%s",
			   queue_max(conn),
			   limit_hint(queue_max(conn) < QUEUE_MAX));
		return;
	}
	q = queued_share(conn, c, find_text_owner(c), &size);
	if (q == NULL || !enqueue(conn, q, size)) {
		free(q);
		conn->spoilt = true;
		resp_error(c->out, NO_MEMORY);
		return;
	}
	if (!(c->command->flags & (CMD_READ | CMD_LOCAL)))
		conn->queue_writes = true;
	if (c->command->flags & CMD_SPREADS) {
		conn->queue_searches = true;
		conn->queue_filters |= search_may_filter(c);
	}
	resp_status(c->out, "QUEUED");
}

void multi_refuse_exec(struct call *c)
{
	multi_discard(c->conn);
	watch_forget(c->conn);
	resp_error(c->out, "EXECABORT Transaction discarded because of: wrong "
			   "number of arguments for 'exec' command");
}

/* The users file may have been reloaded since the commands were queued. */
bool multi_prepare_exec(struct call *c)
{
	const struct resp_conn *conn = c->conn;
	struct call one = *c;

	if (conn->rights == NULL || !conn->multi || conn->spoilt)
		return true;
	for (size_t i = 0; i < conn->nqueued; i++) {
		one.command = conn->queue[i]->command;
		if (!conn_may_run(&one))
			return false;
	}
	return true;
}

void cmd_multi(struct call *c)
{
	if (c->conn->multi) {
		resp_error(c->out, "ERR MULTI calls can not be nested");
		return;
	}
	c->conn->multi = true;
	c->conn->queue_db = c->conn->db;
	c->conn->executes = false;
	c->conn->spoilt = c->conn->watch_failed;
	call_ok(c);
}

void cmd_discard(struct call *c)
{
	if (!c->conn->multi) {
		resp_error(c->out, "ERR DISCARD without MULTI");
		return;
	}
	multi_discard(c->conn);
	watch_forget(c->conn);
	call_ok(c);
}

void watch_drop(struct resp_conn *conn, size_t n)
{
	for (; n != 0; n--) {
		struct slice key = conn->watched[--conn->nwatched].key;

		conn->watched_bytes -= sizeof(*conn->watched) + key.len;
		free((void *)(uintptr_t)key.data);
	}
}

void watch_forget(struct resp_conn *conn)
{
	if (conn->is_clone)
		return;
	watch_drop(conn, conn->nwatched);
	free(conn->watched);
	conn->watch_failed = false;
	conn->watched = NULL;
	conn->watched_cap = 0;
}

bool watch_has(const struct resp_conn *conn, struct slice key)
{
	for (size_t i = 0; i < conn->nwatched && i < WATCH_SEARCH_MAX; i++)
		if (slice_eq(conn->watched[i].key, key))
			return true;
	return false;
}

bool watch_add(struct resp_conn *conn, struct slice key, uint64_t mark)
{
	char *copy;

	if (conn->watched_bytes > queue_max(conn))
		return false;
	if (conn->nwatched == conn->watched_cap) {
		size_t cap = conn->watched_cap != 0 ? 2 * conn->watched_cap : 4;
		struct watched *more =
			realloc(conn->watched, cap * sizeof(*more));

		if (more == NULL)
			return false;
		conn->watched = more;
		conn->watched_cap = cap;
	}
	copy = malloc(key.len + 1);
	if (copy == NULL)
		return false;
	if (key.len != 0)
		memcpy(copy, key.data, key.len);
	conn->watched_bytes += sizeof(*conn->watched) + key.len;
	conn->watched[conn->nwatched++] = (struct watched){
		.key = slice_of(copy, key.len),
		.mark = mark,
	};
	return true;
}

void cmd_watch(struct call *c)
{
	struct resp_conn *conn = c->conn;

	if (conn->multi) {
		resp_error(c->out, "ERR WATCH inside MULTI is not allowed");
		return;
	}
	for (size_t i = 1; i < c->argc; i++) {
		struct slice key = c->argv[i];
		uint64_t mark;

		if (watch_has(conn, key))
			continue;
		mark = txn_mark(c->txn, key);
		if (c->txn->failed != 0)
			return; /* it may be run again */
		if (!watch_add(conn, key, mark)) {
			conn->watch_failed = true;
			call_fail(c,
				  err_set(KV_ENOMEM, "out of memory for WATCH: "
						     "watch fewer keys"));
			return;
		}
	}
	call_ok(c);
}

void cmd_unwatch(struct call *c)
{
	watch_forget(c->conn);
	call_ok(c);
}

static bool watched_unchanged(struct call *c)
{
	const struct resp_conn *conn = c->conn;

	for (size_t i = 0; i < conn->nwatched; i++)
		if (txn_mark(c->txn, conn->watched[i].key) !=
		    conn->watched[i].mark)
			return false;
	return true;
}

static void run_reply(struct call *c)
{
	buf_append_slice(c->out, c->argv[1]);
}

const struct command forwarded_reply = {
	.name = "reply",
	.run = run_reply,
	.arity = 2,
	.flags = CMD_LOCAL | CMD_NO_DATA,
};

bool queued_answer(struct queued **q, struct slice reply)
{
	const struct slice words[] = {slice_str(REPLY_WORD), reply};
	size_t size;
	struct queued *done = queued_new(
		&(struct call){
			.command = &forwarded_reply, .argv = words, .argc = 2},
		&size);

	if (done == NULL)
		return false;
	free(*q);
	*q = done;
	return true;
}

/* It uses state of the event loop, so a long transaction does not yield
 * within it. If it changes the connection, it
 * must not run again when the transaction does. */
static void run_unpaced(struct call *c, struct queued **q)
{
	size_t mark = c->out->len;

	coroutine_hold(true);
	resp_run(c);
	coroutine_hold(false);
	if (coroutine_running != NULL)
		c->txn->work += PACE_UNITS;
	if (command_stays_here(c->command) && !buf_failed(c->out))
		(void)queued_answer(
			q, slice_of(c->out->data + mark, c->out->len - mark));
}

static bool is_paced(const struct call *c)
{
	return command_is_paced(c->command) ||
	       (command_is_eval(c->command) && txn_has_types(c->txn));
}

static void run_queue(struct call *c)
{
	struct resp_conn *conn = c->conn;
	size_t mark = c->out->len, max = call_reply_max(c);

	resp_array(c->out, conn->nqueued);
	for (size_t i = 0; i < conn->nqueued && c->failed == 0; i++) {
		struct call one = *c;

		one.command = conn->queue[i]->command;
		one.argv = conn->queue[i]->argv;
		one.argc = conn->queue[i]->argc;
		one.db = conn->queue[i]->db;
		one.nested = true;
		one.resp3 = conn->resp3; /* HELLO may have changed it */
		if (is_paced(&one))
			resp_run(&one);
		else
			run_unpaced(&one, &conn->queue[i]);
		c->failed = one.failed;
		if (c->failed == 0 && txn_pace(c->txn, 1))
			c->failed = c->txn->failed;
		if (c->failed == 0 && !call_has_room(c, mark))
			call_fail(c, err_set(KV_ENOMEM,
					     "the transaction's replies are "
					     "over the limit of %zu bytes%s",
					     max,
					     limit_hint(max < CALL_REPLY_MAX)));
	}
}

/* The queue outlives this call: what was set must stay until the transaction
 * has ended. resp_settle() discards it then. */
void cmd_exec(struct call *c)
{
	struct resp_conn *conn = c->conn;
	unsigned db = conn->db;

	if (!conn->multi) {
		resp_error(c->out, "ERR EXEC without MULTI");
		return;
	}
	error_stats_mark(&conn->shared->error_stats);
	if (conn->spoilt)
		resp_error(c->out, "EXECABORT Transaction discarded because of "
				   "previous errors.");
	else if (!watched_unchanged(c))
		resp_null_array(c->out, c->resp3);
	else
		run_queue(c);
	if (c->txn->paused) { /* it will run again, or a clone of it */
		conn->db = db;
		error_stats_rewind(&conn->shared->error_stats);
		return;
	}
	conn->multi = conn->spoilt = false;
	watch_forget(conn);
}
