/*
 * resp_forward.c - calls that leave their connection, to run later or
 * elsewhere; see resp.h.
 *
 * Most commands travel as they came. Two need more than their words: EXEC takes
 * along what was queued and watched, and WATCH has to come back with marks.
 * They travel under names that no client can use, for only this file knows
 * them:
 *
 *	KV.WATCH key...				answered with a mark each
 *	KV.EXEC n {key mark} * n {words command...}...
 *
 * What is about the connection itself, in a transaction, is done here; its
 * reply travels along as a command that answers with it: KV.REPLY reply.
 *
 * A command for a database other than 0 follows the words KV.DB number. Its
 * keys have their prefix already. An attempt of a blocking command begins with
 * KV.WAIT ticket again; see resp_wait.h. In a transaction, a script with the
 * text of the nth command follows KV.SCRIPT n, and has an empty text itself.
 * Before all of these, KV.RECEIPT ticket asks for one; see receipt.h.
 */
#include "base/number.h"
#include "proto/resp/dispatch/resp_join.h"
#include "proto/resp/resp_conn.h"
#include "txn/database.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define WATCH_WORD "KV.WATCH"
#define EXEC_WORD "KV.EXEC"
#define DB_WORD "KV.DB"
#define WAIT_WORD "KV.WAIT"
#define SCRIPT_WORD "KV.SCRIPT"
#define RECEIPT_WORD "KV.RECEIPT"

/* Tags: a letter each for what is to be known of a request when its reply is
 * there. */
#define TAG_SILENT 's'
#define TAG_WATCH 'w'
#define TAG_EXEC 'x'
#define TAG_SELECT 'd'	/* an EXEC that changes the database */
#define TAG_PUBLISH 'p' /* and the number of receivers on this node */

static bool has_tag(struct slice tag, char letter)
{
	return tag.len != 0 && memchr(tag.data, letter, tag.len) != NULL;
}

bool resp_tag_is_silent(struct slice tag)
{
	/* What somebody is subscribed to begins with a digit. */
	return has_tag(tag, TAG_SILENT) && tag.data[0] > '9';
}

static struct slice publish_tag(const struct resp_request *request)
{
	struct resp_shared *shared = request->call.conn->shared;
	int len = snprintf(shared->note, sizeof(shared->note), "%c%zu",
			   TAG_PUBLISH,
			   channels_receivers(resp_channels(shared),
					      call_channel_kind(&request->call),
					      request->call.argv[1]));

	return slice_of(shared->note, (size_t)len);
}

struct slice resp_tag(const struct resp_request *request)
{
	const struct command *command = request->call.command;
	const struct resp_conn *conn = request->call.conn;
	size_t silent = request->silent;

	if (command->flags & CMD_WATCH)
		return slice_of("ws", 1 + silent);
	if (command->flags & CMD_EXEC && conn->queue_db != conn->db)
		return slice_of("xds", 2 + silent);
	if (command->flags & CMD_EXEC)
		return slice_of("xs", 1 + silent);
	if (command_publishes(command) && !silent &&
	    request->call.conn->shared->clustered)
		return publish_tag(request);
	return slice_of("s", silent);
}

/* A clone runs the commands that are about the connection ahead of the others,
 * and before it knows whether a watched key has changed. */
static bool needs_connection(const struct resp_conn *conn)
{
	for (size_t i = 0; i < conn->nqueued; i++) {
		const struct command *command = conn->queue[i]->command;

		if (command->flags & (CMD_SETS_REPLIES | CMD_SETS_PROTOCOL) ||
		    (conn->nwatched != 0 && command_stays_here(command)))
			return true;
	}
	return false;
}

void resp_classify(struct resp_request *request)
{
	const struct call *c = &request->call;
	const struct resp_conn *conn = c->conn;
	struct traits *traits = &request->base.traits;

	*traits = (struct traits){.reads_only = true};
	if (c->command->flags & CMD_WATCH) {
		traits->local = conn->multi; /* an error */
	} else if (c->command->flags & CMD_EXEC) {
		traits->reads_only = !conn->queue_writes || conn->spoilt;
		traits->local = !conn->multi || conn->spoilt;
		traits->queues_search = conn->queue_searches && !traits->local;
		traits->queues_filter = conn->queue_filters;
		traits->never_pauses = needs_connection(conn);
		traits->names_keys = conn->last_owner == 0 &&
				     conn->nwatched == 0 &&
				     !conn->queue_searches;
	} else {
		traits->local = true; /* INFO and its like */
	}
}

/* Its target is a key of another database, which the words do not spell out. */
static bool leaves_database(const struct command *command,
			    const struct slice *words, size_t n)
{
	if (!(command->flags & CMD_OTHER_DB))
		return false;
	for (size_t i = 3; i < n; i++)
		if (word_is(words[i], "db"))
			return true;
	return command->last_key == command->first_key; /* no target is named */
}

static enum reach command_reach(const struct command *command,
				const struct slice *words, size_t n,
				reach_fn *fn, void *arg)
{
	size_t i = command_next_key(command, words, n, 0);

	if (i == 0 || command->keys_counted_at == KEYS_OF_SORT)
		return REACH_ALL;
	for (; i != 0; i = command_next_key(command, words, n, i))
		fn(arg, words[i]);
	return leaves_database(command, words, n) ? REACH_ALL : REACH_KEYS;
}

enum reach resp_reach(const struct txn_call *base, reach_fn *fn, void *arg)
{
	const struct resp_request *request = (const struct resp_request *)base;
	const struct call *c = &request->call;
	const struct resp_conn *conn = c->conn;
	enum reach reach = REACH_KEYS;

	if (request->group.kind != JOIN_READS) {
		join_reach(request, fn, arg);
		return REACH_KEYS;
	}
	if (!(c->command->flags & CMD_EXEC))
		return command_reach(c->command, c->argv, c->argc, fn, arg);
	for (size_t i = 0; i < conn->nwatched; i++)
		fn(arg, conn->watched[i].key);
	for (size_t i = 0; i < conn->nqueued; i++) {
		const struct queued *q = conn->queue[i];

		if (!(q->command->flags & CMD_NO_DATA) &&
		    command_reach(q->command, q->argv, q->argc, fn, arg) ==
			    REACH_ALL)
			reach = REACH_ALL;
	}
	return reach;
}

/* ---- out ---- */

static void write_number(struct buf *out, uint64_t n)
{
	char text[INT_TEXT_MAX];
	int len = snprintf(text, sizeof(text), "%llu", (unsigned long long)n);

	resp_bulk(out, slice_of(text, (size_t)len));
}

static size_t count_words(unsigned db, size_t n)
{
	return db != 0 ? n + 2 : n;
}

/* Word `omitted`, unless that is 0, is left empty. */
static void write_words(struct buf *out, unsigned db, const struct slice *words,
			size_t n, size_t omitted)
{
	if (db != 0) {
		resp_bulk_str(out, DB_WORD);
		write_number(out, db);
	}
	for (size_t i = 0; i < n; i++)
		resp_bulk(out,
			  i != 0 && i == omitted ? slice_str("") : words[i]);
}

/* Marks use all 64 bits; integers have a sign. */
static void write_mark(struct buf *out, uint64_t mark)
{
	char digits[24];

	snprintf(digits, sizeof(digits), "%" PRId64, (int64_t)mark);
	resp_bulk_str(out, digits);
}

static size_t count_queued(const struct queued *q)
{
	return count_words(q->db, q->argc) + (q->text_owner != 0 ? 2 : 0);
}

static void write_queued(struct buf *out, const struct queued *q)
{
	write_number(out, count_queued(q));
	if (q->text_owner != 0) {
		resp_bulk_str(out, SCRIPT_WORD);
		write_number(out, q->text_owner);
	}
	write_words(out, q->db, q->argv, q->argc, q->text_owner != 0);
}

static void begin_words(struct buf *out, const struct resp_conn *conn, size_t n)
{
	resp_array(out, conn->asks_receipt ? n + 2 : n);
	if (conn->asks_receipt) {
		resp_bulk_str(out, RECEIPT_WORD);
		write_number(out, conn->tracking.receipt.ticket);
	}
}

static void encode(const struct txn_call *base, struct buf *out)
{
	const struct call *c = &((const struct resp_request *)base)->call;
	const struct resp_conn *conn = c->conn;
	size_t words = 2 + 2 * conn->nwatched;

	if (!(c->command->flags & CMD_EXEC)) {
		bool waits = conn->attempt.ticket != 0;

		begin_words(out, conn,
			    count_words(c->db, c->argc) + (waits ? 3 : 0));
		if (waits) {
			resp_bulk_str(out, WAIT_WORD);
			write_number(out, conn->attempt.ticket);
			write_number(out, conn->attempt.again);
		}
		write_words(out, c->db, c->argv, c->argc, 0);
		return;
	}
	for (size_t i = 0; i < conn->nqueued; i++)
		words += 1 + count_queued(conn->queue[i]);
	begin_words(out, conn, words);
	resp_bulk_str(out, EXEC_WORD);
	write_number(out, conn->nwatched);
	for (size_t i = 0; i < conn->nwatched; i++) {
		resp_bulk(out, conn->watched[i].key);
		write_mark(out, conn->watched[i].mark);
	}
	for (size_t i = 0; i < conn->nqueued; i++)
		write_queued(out, conn->queue[i]);
}

/* ---- clones ---- */

struct clone {
	struct resp_conn conn; /* the stand-in; its request is the call */
	struct queued *words;
};

static void run_watch(struct call *c)
{
	for (size_t i = 1; i < c->argc; i++)
		resp_integer(c->out, (int64_t)txn_mark(c->txn, c->argv[i]));
}

static const struct command forwarded_watch = {
	.name = "watch",
	.run = run_watch,
	.arity = -1,
	.flags = CMD_READ | CMD_EXISTENCE,
	.first_key = 1,
	.last_key = -1,
	.key_step = 1,
	.key_flags = KEY_RO,
};

/* Runs a queued command that is about the connection now, and leaves its reply
 * in its place. False: out of memory. */
static bool run_ahead(struct resp_conn *conn, struct queued **q)
{
	struct buf reply = {0};
	struct call c = {
		.out = &reply,
		.command = (*q)->command,
		.argv = (*q)->argv,
		.argc = (*q)->argc,
		.conn = conn,
		.resp3 = conn->resp3,
	};
	bool done;

	resp_run(&c);
	done = !buf_failed(&reply) && queued_answer(q, buf_slice(&reply));
	buf_release(&reply);
	return done;
}

/* A search has a thread of its own. For scripts, see script/scripts.c. */
bool resp_may_detach(const struct txn_call *base)
{
	const struct call *c = &((const struct resp_request *)base)->call;

	if (command_is_eval(c->command))
		return capability_has(c->conn->shared->can, CAN_TYPES);
	return !(c->command->flags & (CMD_LOCAL | CMD_SPREADS)) &&
	       c->command != &forwarded_watch;
}

/* For a clone of a clone, which may itself run again. */
static bool copy_transaction(const struct resp_conn *from, struct resp_conn *to,
			     size_t *size)
{
	to->queue = calloc(from->nqueued + 1, sizeof(struct queued *));
	if (to->queue == NULL)
		return false;
	for (; to->nqueued < from->nqueued; to->nqueued++) {
		const struct queued *q = from->queue[to->nqueued];
		const struct call c = {.command = q->command,
				       .argv = q->argv,
				       .argc = q->argc,
				       .db = q->db};
		size_t bytes;

		to->queue[to->nqueued] =
			queued_share(to, &c, q->text_owner, &bytes);
		if (to->queue[to->nqueued] == NULL)
			return false;
		*size += bytes;
	}
	for (size_t i = 0; i < from->nwatched; i++)
		if (!watch_add(to, from->watched[i].key, from->watched[i].mark))
			return false;
	return true;
}

static bool move_transaction(struct resp_conn *from, struct resp_conn *to,
			     size_t *size)
{
	unsigned db = from->db;
	bool whole = true;

	*size += from->queue_bytes + from->watched_bytes;
	to->queue = from->queue;
	to->nqueued = from->nqueued;
	to->watched = from->watched;
	to->nwatched = from->nwatched;
	from->queue = NULL;
	from->watched = NULL;
	from->nqueued = from->nwatched = from->watched_bytes = 0;
	multi_discard(from);
	watch_forget(from);
	for (size_t i = 0; i < to->nqueued && whole; i++)
		if (command_stays_here(to->queue[i]->command))
			whole = run_ahead(from, &to->queue[i]);
	/* The next command waits until it is known whether a SELECT has run. */
	from->asked = whole && from->db != db;
	from->db = db;
	return whole;
}

/* The marks are not known yet: nothing has this one. */
#define MARK_ASKED 0u

/* Turns WATCH into KV.WATCH of the keys that are not watched yet. */
static bool ask_for_marks(struct resp_conn *conn, struct queued *words)
{
	size_t n = words->argc;

	conn->asked = true;
	conn->nasked = 0;
	words->command = &forwarded_watch;
	words->argv[0] = slice_str(WATCH_WORD);
	words->argc = 1;
	for (size_t i = 1; i < n; i++) {
		if (watch_has(conn, words->argv[i]))
			continue;
		if (!watch_add(conn, words->argv[i], MARK_ASKED))
			return false;
		words->argv[words->argc++] = words->argv[i];
		conn->nasked++;
	}
	return true;
}

static int run_clone(struct txn_call *base, struct txn *t, struct buf *out)
{
	const struct call *c = &((struct resp_request *)base)->call;

	c->conn->rights = t->rights;
	c->conn->multi = c->command->flags & CMD_EXEC;
	return resp_run_request(base, t, out);
}

static void free_clone(struct txn_call *base)
{
	struct clone *clone =
		(struct clone *)((struct resp_request *)base)->call.conn;

	clone->conn.is_clone = false;
	multi_discard(&clone->conn);
	watch_forget(&clone->conn);
	conn_stop_tracking(&clone->conn);
	free(clone->words);
	free(clone);
}

struct txn_call *resp_clone(struct txn_call *base, size_t *size)
{
	const struct call *c = &((struct resp_request *)base)->call;
	struct clone *clone = calloc(1, sizeof(*clone));
	struct resp_request *to;
	size_t bytes = 0;
	bool whole;

	if (clone == NULL)
		return NULL;
	clone->conn.shared = c->conn->shared;
	clone->conn.resp3 = c->resp3;
	clone->conn.readonly = c->conn->readonly;
	clone->conn.is_sentinel = c->conn->is_sentinel;
	clone->conn.is_clone = true;
	clone->conn.attempt = c->conn->attempt;
	clone->conn.tracking.receipt.ticket = c->conn->tracking.receipt.ticket;
	clone->conn.asks_receipt = c->conn->tracking.receipt.ticket != 0;
	to = &clone->conn.request;
	to->base = (struct txn_call){
		.run = run_clone,
		.clone = resp_clone,
		.encode = encode,
		.free = free_clone,
		.reach = resp_reach,
		.bulk_words = base->bulk_words,
		.may_detach = resp_may_detach,
		.protocol = base->protocol,
		.traits = base->traits,
		.again = true,
	};
	to->call = (struct call){.conn = &clone->conn, .resp3 = c->resp3};
	to->silent = ((struct resp_request *)base)->silent &&
		     !(c->command->flags & CMD_WATCH);
	clone->words = queued_new(c, &bytes);
	*size += sizeof(*clone) + bytes;
	whole = clone->words != NULL;
	if (whole && c->command->flags & CMD_EXEC)
		whole = c->conn->is_clone
				? copy_transaction(c->conn, &clone->conn, size)
				: move_transaction(c->conn, &clone->conn, size);
	else if (whole && c->command->flags & CMD_WATCH)
		whole = ask_for_marks(c->conn, clone->words);
	if (!whole) {
		free_clone(&to->base);
		return NULL;
	}
	to->call.command = clone->words->command;
	to->call.argv = clone->words->argv;
	to->call.argc = clone->words->argc;
	to->call.db = c->command->flags & CMD_WATCH ? 0 : c->db;
	if (to->call.command->flags & CMD_BLOCKING)
		to->base.protocol |= FORWARD_IF_CONNECTED;
	return &to->base;
}

struct wait_attempt *resp_call_attempt(struct txn_call *call)
{
	return &((struct resp_request *)call)->call.conn->attempt;
}

bool resp_call_set_words(struct txn_call *clone,
			 const struct wait_report *report)
{
	struct call *c = &((struct resp_request *)clone)->call, next = *c;
	struct slice *argv = calloc(report->nwords, sizeof(*argv));
	struct slice rest = report->words;
	struct queued *words;
	size_t size;

	if (argv == NULL)
		return false;
	for (size_t i = 0; i < report->nwords; i++)
		argv[i] = wait_report_next(&rest);
	next.argv = argv;
	next.argc = report->nwords;
	words = queued_new(&next, &size);
	free(argv);
	if (words == NULL)
		return false;
	free(((struct clone *)c->conn)->words);
	((struct clone *)c->conn)->words = words;
	c->argv = words->argv;
	c->argc = words->argc;
	return true;
}

/* ---- and back ---- */

/* Takes ":number\r\n". */
static bool take_mark(struct slice *text, uint64_t *mark)
{
	const char *end = text->len != 0 && text->data[0] == ':'
				  ? memchr(text->data, '\r', text->len)
				  : NULL;
	int64_t number;

	if (end == NULL ||
	    !int_from_text(
		    slice_of(text->data + 1, (size_t)(end - text->data) - 1),
		    &number))
		return false;
	*mark = (uint64_t)number;
	end += 2;
	if (end > text->data + text->len)
		return false;
	text->len -= (size_t)(end - text->data);
	text->data = end;
	return true;
}

static struct slice watch_arrived(struct resp_conn *conn, int code,
				  struct slice encoded)
{
	struct slice text = encoded;
	size_t at = conn->nwatched - conn->nasked;
	bool all = code == 0;

	for (; all && at < conn->nwatched; at++)
		all = take_mark(&text, &conn->watched[at].mark);
	if (!all)
		watch_drop(conn, conn->nasked);
	conn->watch_failed = conn->watch_failed || !all;
	conn->asked = false;
	conn->nasked = 0;
	if (all)
		return slice_str("+OK\r\n");
	if (encoded.len != 0 && encoded.data[0] == '-')
		return encoded;
	return slice_str("-ERR the keys could not be watched\r\n");
}

/* The leader has counted only its own subscribers. */
static struct slice add_receivers(struct resp_shared *shared,
				  struct slice encoded, struct slice tag)
{
	struct slice text = encoded;
	uint64_t there;
	int64_t here;
	int len;

	if (!take_mark(&text, &there) ||
	    !int_from_text(slice_of(tag.data + 1, tag.len - 1), &here))
		return encoded;
	len = snprintf(shared->note, sizeof(shared->note), ":%" PRIu64 "\r\n",
		       there + (uint64_t)here);
	return slice_of(shared->note, (size_t)len);
}

static void select_arrived(struct resp_conn *conn, const struct reply *reply)
{
	struct slice text = reply->encoded;

	conn->asked = false;
	if (reply->code == 0 && !slice_has_prefix(text, slice_str("*-1")) &&
	    (text.len == 0 || text.data[0] == '*'))
		conn->db = conn->queue_db;
}

struct slice resp_arrived(void *own, const struct reply *reply,
			  struct slice tag)
{
	struct resp_conn *conn = own;

	if (has_tag(tag, TAG_WATCH) && conn->asked)
		return watch_arrived(conn, reply->code, reply->encoded);
	if (has_tag(tag, TAG_SELECT) && conn->asked)
		select_arrived(conn, reply);
	if (has_tag(tag, TAG_PUBLISH) && reply->raw.len == 0)
		return add_receivers(conn->shared, reply->encoded, tag);
	/* It failed before it could even begin. The failure of an earlier one
	 * is nothing to the transaction that is being queued. */
	if (has_tag(tag, TAG_EXEC) && reply->code != 0 && conn->multi &&
	    conn->executes) {
		multi_discard(conn);
		watch_forget(conn);
	}
	return reply->encoded;
}

/* ---- at the node that runs them ---- */

struct resp_conn *resp_open_forwarded(struct parser *parser, uint64_t id,
				      enum forward_protocol protocol)
{
	struct resp_conn *conn = protocol_resp.open(parser, id);

	if (conn != NULL) {
		conn->resp3 = protocol == FORWARD_RESP3;
		conn->forwards = true;
	}
	return conn;
}

unsigned resp_take_database(const struct slice **words, size_t *n)
{
	int64_t db;

	if (*n < 3 || !slice_eq((*words)[0], slice_str(DB_WORD)) ||
	    !int_from_text((*words)[1], &db) || db < 0 || db >= DATABASES)
		return 0;
	*words += 2;
	*n -= 2;
	return (unsigned)db;
}

/* The same for those that make it an attempt. */
static struct wait_attempt take_attempt(const struct slice **words, size_t *n)
{
	int64_t ticket, again;

	if (*n < 4 || !slice_eq((*words)[0], slice_str(WAIT_WORD)) ||
	    !int_from_text((*words)[1], &ticket) ||
	    !int_from_text((*words)[2], &again))
		return (struct wait_attempt){0};
	*words += 3;
	*n -= 3;
	return (struct wait_attempt){(uint64_t)ticket, again != 0, true};
}

/* The next word as a number of at most `max`. */
static bool take_number(struct resp_parser *p, size_t *at, uint64_t max,
			uint64_t *number)
{
	int64_t value;

	if (*at == p->nwords || !int_from_text(p->words[(*at)++], &value) ||
	    value < 0 || (uint64_t)value > max)
		return false;
	*number = (uint64_t)value;
	return true;
}

/* Removes the words that ask for a receipt, and returns its ticket; or 0. */
static uint64_t take_ticket(struct resp_parser *p)
{
	uint64_t ticket;
	size_t at = 1;

	if (p->nwords < 3 || !slice_eq(p->words[0], slice_str(RECEIPT_WORD)) ||
	    !take_number(p, &at, INT64_MAX, &ticket))
		return 0;
	p->nwords -= at;
	memmove(p->words, p->words + at, p->nwords * sizeof(*p->words));
	return ticket;
}

static bool take_watched(struct resp_conn *conn, size_t *at)
{
	struct resp_parser *p = &conn->parser;
	int64_t mark;
	uint64_t n;

	if (!take_number(p, at, p->nwords / 2, &n))
		return false;
	for (; n != 0; n--) {
		size_t key = (*at)++;

		if (*at >= p->nwords ||
		    !int_from_text(p->words[(*at)++], &mark) ||
		    !watch_add(conn, p->words[key], (uint64_t)mark))
			return false;
	}
	return true;
}

/* Skips KV.SCRIPT n, and returns the text that it names; or NULL. */
static const struct slice *take_script(struct call *c)
{
	int64_t n;

	if (c->argc < 3 || !slice_eq(c->argv[0], slice_str(SCRIPT_WORD)) ||
	    !int_from_text(c->argv[1], &n) || n < 1 ||
	    (uint64_t)n > c->conn->nqueued ||
	    !command_is_eval(c->conn->queue[n - 1]->command))
		return NULL;
	c->argv += 2;
	c->argc -= 2;
	return &c->conn->queue[n - 1]->argv[1];
}

/* One command of a transaction. */
static bool take_queued(struct resp_conn *conn, size_t *at)
{
	struct resp_parser *p = &conn->parser;
	struct call c = {.out = &conn->shared->reply, .conn = conn};
	const struct slice *script;
	uint64_t argc;

	if (!take_number(p, at, p->nwords - *at - 1, &argc) || argc == 0)
		return false;
	c.argv = p->words + *at;
	c.argc = (size_t)argc;
	*at += c.argc;
	script = take_script(&c);
	c.db = resp_take_database(&c.argv, &c.argc);
	if (script != NULL && c.argc > 1)
		p->words[c.argv + 1 - p->words] = *script;
	c.command = slice_eq(c.argv[0], slice_str(REPLY_WORD))
			    ? &forwarded_reply
			    : command_find(conn->shared->lookup, c.argv[0]);
	if (c.command != NULL && c.command->subcommands != NULL && c.argc > 1)
		c.command = command_find_sub(c.command, c.argv[1]);
	if (c.command == NULL || c.command->run == NULL ||
	    !command_takes(c.command, c.argc) ||
	    c.command->flags & CMD_IN_MULTI)
		return false;
	multi_queue(&c);
	return !conn->spoilt;
}

/* Makes the connection as it was on the other side, before its EXEC. */
static enum feed_result begin_exec(struct resp_conn *conn, struct feed *feed)
{
	static const struct slice exec = {"EXEC", 4};
	struct resp_parser *p = &conn->parser;
	size_t at = 1;
	bool whole;

	conn->multi = true;
	whole = take_watched(conn, &at);
	while (whole && at < p->nwords)
		whole = take_queued(conn, &at);
	if (whole)
		return resp_dispatch(conn, feed,
				     command_find(conn->shared->lookup, exec),
				     &exec, 1);
	multi_discard(conn);
	watch_forget(conn);
	return FEED_CLOSE;
}

enum feed_result resp_feed_forwarded(struct resp_conn *conn,
				     struct slice command, struct feed *feed)
{
	struct resp_parser *p = &conn->parser;
	const struct command *found;
	const struct slice *words;
	size_t used, nwords;

	multi_discard(conn);
	watch_forget(conn);
	conn->attempt = (struct wait_attempt){0};
	if (command.len == 0 || command.data[0] != '*' ||
	    resp_parse(p, command, command.len, &used, conn->shared->error) !=
		    RESP_PARSE_COMMAND ||
	    used != command.len || p->nwords == 0) {
		/* Half a command leaves a parser that waits for the rest. */
		resp_parser_release(p);
		*p = (struct resp_parser){0};
		return FEED_CLOSE;
	}
	conn->tracking.receipt.ticket = take_ticket(p);
	if (slice_eq(p->words[0], slice_str(EXEC_WORD)))
		return begin_exec(conn, feed);
	if (slice_eq(p->words[0], slice_str(WATCH_WORD))) {
		resp_set_kind(
			conn, feed,
			command_find(conn->shared->lookup, slice_str("watch")));
		return resp_start(conn, feed, &forwarded_watch, p->words,
				  p->nwords);
	}
	words = p->words;
	nwords = p->nwords;
	conn->attempt = take_attempt(&words, &nwords);
	conn->db = resp_take_database(&words, &nwords);
	found = command_find(conn->shared->lookup, words[0]);
	if (conn->attempt.ticket == 0 || found == NULL ||
	    found->run != cmd_wait)
		return resp_dispatch(conn, feed, found, words, nwords);
	resp_set_kind(conn, feed, found);
	return resp_start(conn, feed, &blocking_wait, words, nwords);
}
