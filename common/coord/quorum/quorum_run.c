/*
 * quorum_run.c - requests: from a client to an operation, and back.
 *
 * This is the masterless side of exec/driver.h. An operation may run before
 * anything was read: a plain write needs nothing. A miss reads keys or a range
 * from a majority. A commit is one batch, which a majority stores.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/bytes.h"
#include "coord/quorum/quorum_pages.h"
#include "coord/quorum/quorum_txn.h"
#include "exec/claims.h"
#include "exec/exec.h"
#include "exec/fetch.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

/* ---- operations on their way ---- */

struct quorum_op *quorum_op_new(struct quorum *q)
{
	struct quorum_op *op = calloc(1, sizeof(*op));

	if (op == NULL)
		return NULL;
	op->state = OP_STATES;
	op->q = q;
	op->began_ms = q->now;
	return op;
}

static void count_write(struct quorum *q, struct quorum_op *op, size_t bytes)
{
	struct coord *c = &q->replica.coord;
	bool was_congested = c->congested;

	/* One large write leaves room for small ones. */
	bytes = MIN(bytes, QUORUM_WRITING_MAX / 2);
	q->requests.write_bytes += bytes - op->write_bytes;
	op->write_bytes = bytes;
	c->congested = q->requests.write_bytes >= QUORUM_WRITING_MAX;
	if (was_congested && !c->congested)
		q->events.progress(q->events.arg);
}

void quorum_op_free(struct quorum *q, struct quorum_op *op)
{
	count_write(q, op, 0);
	if (op->state != OP_STATES)
		TAILQ_REMOVE(&q->requests.ops[op->state], op, next);
	quorum_end_read(q, op);
	driver_cancel(&q->requests.driver, &op->drive);
	pages_free(op->pages);
	progress_release(&op->progress);
	task_release(&op->task);
	buf_release(&op->text);
	buf_release(&op->encoded);
	buf_release(&op->pack);
	buf_release(&op->copy);
	buf_release(&op->kept);
	free(op->readings);
	free(op);
}

void quorum_move(struct quorum *q, struct quorum_op *op, enum op_state to)
{
	if (op->state != OP_STATES)
		TAILQ_REMOVE(&q->requests.ops[op->state], op, next);
	if (op->state == OP_STORES)
		quorum_leave_tail(q, op);
	op->state = to;
	op->transit = (struct transit){.since_ms = q->now};
	if (to != OP_STATES)
		TAILQ_INSERT_TAIL(&q->requests.ops[to], op, next);
	if (to == OP_IS_NEW)
		op->is_read = false;
}

int quorum_op_reads(struct quorum_op *op, struct slice key)
{
	struct reading *more =
		reallocarray(op->readings, op->nreadings + 1, sizeof(*more));

	if (more == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	op->readings = more;
	more[op->nreadings++] = (struct reading){
		.key_at = op->text.len,
		.key_len = key.len,
	};
	buf_append_slice(&op->text, key);
	return buf_failed(&op->text) ? err_set(KV_ENOMEM, "out of memory") : 0;
}

/* ---- replies ---- */

void quorum_reply(struct quorum *q, struct quorum_op *op,
		  const struct reply *reply)
{
	quorum_move(q, op, OP_STATES);
	task_reply(&op->task, reply);
	quorum_op_free(q, op);
}

void quorum_fail(struct quorum *q, struct quorum_op *op, int code,
		 const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	quorum_reply(q, op,
		     &(struct reply){
			     .code = code,
			     .message = text,
			     .final = code == KV_EUNKNOWN ||
				      (code == KV_EUNAVAILABLE &&
				       quorum_is_hopeless(q)),
		     });
}

void quorum_fail_reach(struct quorum *q, struct quorum_op *op)
{
	unsigned reached = quorum_reached(q);

	if (op->client != 0 && q->replica.is_bypassed)
		q->requests.sent_away[op->client % SENT_AWAY] = op->client;
	if (q->group.voters == 0)
		quorum_fail(q, op, KV_EUNAVAILABLE,
			    "the cluster has not formed yet: waiting for a "
			    "majority to connect, or in a new cluster for all "
			    "members");
	else if (reached >= quorum_majority(&q->group))
		quorum_fail(q, op, KV_EUNAVAILABLE,
			    "timed out waiting for a quorum: try again");
	else
		quorum_fail(q, op, KV_EUNAVAILABLE,
			    "no quorum: %u of %u nodes are reachable, %u are "
			    "needed",
			    reached, quorum_count(q->group.voters),
			    quorum_majority(&q->group));
}

/* ---- what an operation lacks ---- */

/* The keys of a request, in order, from `first` up to `end`. */
struct window {
	struct quorum_op *op;
	size_t at, first, end;
	uint64_t bytes_max; /* it ends early when op.item_bytes exceeds this */
};

static void read_key(void *arg, struct slice key)
{
	struct window *w = arg;
	struct quorum_op *op = w->op;

	if (w->at < w->end && op->item_bytes > w->bytes_max)
		w->end = op->keys_read = w->at;
	/* Those that cannot be there, the operation refuses by itself. */
	if (w->at >= w->first && w->at < w->end && key_can_exist(key)) {
		op->text.failed |= quorum_op_reads(op, key) != 0;
		if (w->end > 1)
			op->item_bytes +=
				store_register_size(op->q->store, key);
	}
	w->at++;
}

/* A long list of keys to delete is read in so many rounds at most, or in more
 * if their values average more than this many bytes. */
#define WINDOWS 64u
#define WINDOW_KEY_BYTES 8192u

/* False: there is none. */
static bool next_window(struct quorum_op *op, const struct request *req,
			bool may_split)
{
	struct window w = {.op = op};
	size_t step = store_step_size(op->q->store);

	if ((op->nreadings != 0 && op->keys_read == 0) ||
	    request_reach(req, read_key, &w) != REACH_KEYS)
		return false;
	w = (struct window){op, 0, op->keys_read, w.at, UINT64_MAX};
	if (may_split) {
		size_t keys = MAX(step, w.end / WINDOWS);

		w.bytes_max = op->item_bytes + keys * WINDOW_KEY_BYTES;
		if (w.end > step || w.first != 0)
			w.end = op->keys_read = w.first + keys;
	}
	op->nreadings = op->verified = 0;
	op->is_fetched = false;
	buf_clear(&op->text);
	buf_clear(&op->kept);
	(void)request_reach(req, read_key, &w);
	return op->nreadings != 0 || (op->keys_read != 0 && w.first < w.at);
}

/* Reads the keys that the request names. `may_split`: a window at a time. */
static void read_keys(struct quorum *q, struct quorum_op *op,
		      const struct request *req, bool may_split)
{
	int r;

	if (!next_window(op, req, may_split)) {
		quorum_fail(q, op, KV_EUSAGE,
			    "a masterless cluster cannot run a request whose "
			    "keys are not known in advance; use a Raft cluster "
			    "(--mode raft)");
		return;
	}
	if (!request_traits(req)->reads_only)
		op->drive.is_long = op->keys_read != 0;
	else if (op->stream == 0)
		quorum_begin_read(q, op, req->source.stream);
	if (op->keys_read != 0)
		op->began_ms = q->now;
	r = buf_failed(&op->text) ? err_set(KV_ENOMEM, "out of memory")
				  : task_keep(&op->task, req);
	if (r != 0)
		quorum_fail(q, op, r, "%s", err_text());
	else
		quorum_move(q, op, OP_IS_NEW);
}

static bool is_stale(const struct request *req)
{
	return req->stale_ok && request_traits(req)->reads_only;
}

/* A scan over many tombstones replies after this many pages, with a cursor. */
#define SCAN_PAGES 256u

/* A scan needs one key more than its reply holds, to know that it goes on. A
 * command takes each page as it comes. */
static struct page_goal goal_of(const struct quorum *q,
				const struct request *req,
				const struct quorum_txn *x)
{
	struct page_goal goal = {.keys = UINT64_MAX,
				 .bytes = SIZE_MAX,
				 .is_local = is_stale(req)};

	if (x->lacks == LACKS_COUNT) {
		goal.counts = true;
	} else if (x->range.to_write) {
		goal.deletes = goal.repairs = true;
		goal.keys = q->limits.delete_keys + 1;
		goal.bytes = QUORUM_DELETE_BYTES + 1;
	} else if (req->op == OP_SCAN) {
		goal.sizes = x->run.txn.lists_sizes;
		goal.values = !req->range.keys_only && !goal.sizes;
		goal.repairs = req->range.whole && req->range.keys_only &&
			       !goal.is_local;
		goal.bytes = REQUEST_PAGE_MAX + 1;
		/* With rights, other parts of the range may follow. */
		goal.pages = req->rights == NULL ? SCAN_PAGES : 0;
		if (req->range.limit != 0 && req->range.limit != UINT64_MAX)
			goal.keys = req->range.limit + 1;
	} else {
		goal.keys = 0;
	}
	return goal;
}

static void fetch(struct txn_run *run)
{
	const struct quorum_txn *x = (struct quorum_txn *)run;
	struct quorum_op *op = (struct quorum_op *)run->task;
	struct quorum *q = op->q;
	bool yields = op->drive.stage == DRIVE_YIELDS;

	assert(yields || x->lacks != LACKS_NOTHING);
	if (!request_may_rerun(run->req)) {
		request_refuse(
			run->req, op->task.fn, op->task.arg, KV_EUSAGE,
			"a masterless cluster does not support transactions "
			"over key ranges; use a Raft cluster (--mode raft)");
		quorum_op_free(q, op);
	} else if (!yields && x->lacks == LACKS_KEYS) {
		read_keys(q, op, run->req, x->may_split);
	} else if (task_keep(&op->task, run->req) != 0) {
		quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
	} else if (yields) {
		quorum_move(q, op, OP_NEXT_PAGE);
	} else {
		const struct page_goal goal = goal_of(q, run->req, x);

		if (x->lacks == LACKS_NEXT_PAGE ||
		    pages_want(op, &x->range, x->after, &goal) == 0)
			quorum_fetch_pages(q, op);
		else
			quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
	}
}

/* ---- running ---- */

static void commit(struct txn_run *run)
{
	struct quorum_op *op = (struct quorum_op *)run->task;
	struct reply *reply = &run->reply;
	struct quorum *q = op->q;

	assert(op->state == OP_STATES);
	if (is_stale(run->req)) {
		reply->stale = true;
		reply->lag_ms = UINT64_MAX;
	}
	if (reply->code != 0 || !op->writes) {
		if (op->task.req != NULL)
			task_reply(&op->task, reply);
		else
			op->task.fn(op->task.arg, run->req, reply);
		quorum_op_free(q, op);
		return;
	}
	/* It is sent when the write is done. */
	buf_append_slice(&op->encoded, reply->raw);
	buf_append_slice(&op->encoded, buf_slice(&run->messages));
	if (reply->raw.len != 0)
		run->req->out->len -= reply->raw.len;
	if (buf_failed(&op->encoded)) {
		quorum_fail(q, op, KV_ENOMEM, "out of memory for a reply");
		return;
	}
	op->reply = (struct reply){
		.op = reply->op,
		.count = reply->count,
		.raw = slice_of(op->encoded.data, reply->raw.len),
		.messages = slice_of(op->encoded.data + reply->raw.len,
				     run->messages.len),
		.wrote = true,
	};
	pages_free(op->pages);
	op->pages = NULL;
	op->nreadings = 0;
	count_write(q, op, op->pack.len);
	quorum_move(q, op, op->seen != 0 ? OP_IS_READY : OP_IS_NEW);
}

const struct driver_ops quorum_driver_ops = {
	.size = sizeof(struct quorum_txn),
	.begin = quorum_txn_begin,
	.fetch = fetch,
	.commit = commit,
};

static void advance(struct quorum *q, struct quorum_op *op,
		    const struct request *borrowed)
{
	if (driver_advance(&q->requests.driver, &op->task, &op->drive,
			   borrowed) != 0)
		quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
}

void quorum_resume(struct quorum *q, struct quorum_op *op)
{
	quorum_move(q, op, OP_STATES);
	if (op->task.req == NULL || task_cancel_if_abandoned(&op->task))
		quorum_reply(q, op, &(struct reply){0});
	else if (op->pages != NULL && op->pages->is_repairing)
		quorum_page_repaired(q, op);
	else
		advance(q, op, NULL);
}

/* ---- requests come in ---- */

#define TOMBSTONES_FEW 8192u

static void answer_here(struct quorum *q, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	bool local = request_traits(req)->local;
	struct reply reply;

	if (!executor_run(&q->replica.coord.exec, q->store, req, &reply, fn,
			  arg))
		return;
	if (local && req->op == OP_INFO && reply.code == 0) {
		quorum_reply_info(q, req, &reply, fn, arg);
		return;
	}
	reply.stale = !local;
	reply.lag_ms = UINT64_MAX; /* nobody knows how far it is behind */
	fn(arg, req, &reply);
}

static void count_key(void *arg, struct slice key)
{
	*(size_t *)arg += key_can_exist(key);
}

/* What it reads is known, and running it would only tell that. EXEC cannot run
 * twice on its connection. */
static bool reads_first(const struct request *req)
{
	size_t n = 0;

	if (req->op != OP_COMMAND)
		return req->op == OP_GET || req->op == OP_MGET;
	return (request_traits(req)->reads_only || !req->call->again) &&
	       request_reach(req, count_key, &n) == REACH_KEYS && n != 0;
}

static void enqueue(struct quorum *q, struct quorum_op *op,
		    const struct request *req)
{
	if (task_keep(&op->task, req) != 0) {
		quorum_fail(q, op, KV_ENOMEM, "out of memory");
		return;
	}
	count_write(q, op, op->task.size);
	quorum_move(q, op, OP_IS_QUEUED);
}

void quorum_start_queued(struct quorum *q)
{
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_IS_QUEUED]); op != NULL;
	     op = after) {
		const struct request *req = op->task.req;

		after = TAILQ_NEXT(op, next);
		if (claim_is_blocked(req->source.claim))
			continue;
		quorum_move(q, op, OP_STATES);
		op->began_ms = q->now;
		if (reads_first(req))
			read_keys(q, op, req, false);
		else
			advance(q, op, NULL);
	}
}

static void start(struct quorum *q, const struct request *req,
		  coord_reply_fn *fn, void *arg)
{
	struct quorum_op *op = quorum_op_new(q);

	if (op == NULL) {
		request_refuse(req, fn, arg, KV_ENOMEM, "out of memory");
		return;
	}
	op->task = (struct task){.fn = fn, .arg = arg};
	op->is_untimed =
		primary_clock_standing(q->group.primary) == CLOCK_UNCHECKED;
	if (req->once.client.len != 0)
		op->client = XXH3_64bits(req->once.client.data,
					 req->once.client.len);
	if (q->requests.sent_away[op->client % SENT_AWAY] == op->client)
		op->client = 0;
	if (req->source.claim != NULL)
		enqueue(q, op, req);
	else if (reads_first(req))
		read_keys(q, op, req, false);
	else
		advance(q, op, req);
}

/* The store would pass any number of tombstones in one iteration; pages bound
 * that. It counts all keys without a walk. */
static bool needs_pages(const struct quorum *q, const struct request *req)
{
	const struct range *r = &req->range;

	if (!quorum_counts(q) ||
	    store_register_deleted(q->store) <= TOMBSTONES_FEW)
		return false;
	if (req->op == OP_COUNT)
		return req->rights != NULL ||
		       r->prefix.len + r->from.len + r->to.len != 0;
	/* A scan that has a snapshot continues in it. */
	return req->op == OP_SCAN &&
	       (req->cursor.len == 0 || req->cursor.data[0] != 's');
}

#define REPEATED_WRITE                                                       \
	"the first attempt of this write may or may not have been applied, " \
	"and a masterless cluster cannot tell: read the key before retrying"

void quorum_submit(struct coord *c, const struct request *req,
		   coord_reply_fn *fn, void *arg)
{
	struct quorum *q = (struct quorum *)c;
	const struct traits *traits = request_traits(req);

	if (req->op == OP_PING)
		primary_reply_ping(q->group.primary, req, fn, arg);
	else if (req->op == OP_CLUSTER)
		coord_submit(quorum_group_coord(&q->group), req, fn, arg);
	else if (op_is_about_locks(req->op))
		quorum_submit_lock(q, req, fn, arg);
	else if (traits->local)
		answer_here(q, req, fn, arg);
	else if (c->busy && !traits->looks_up &&
		 pending_of_call(fn, arg) != NULL)
		(void)executor_keep(&c->exec, req, PENDING_BLOCKED, fn, arg);
	else if (primary_is_lost(q->group.primary))
		request_refuse(
			req, fn, arg, KV_EUNAVAILABLE,
			"this node has lost its data and needs repair: use "
			"another node");
	else if ((is_stale(req) || primary_is_removed(q->group.primary) ||
		  primary_is_contested(q->group.primary)) &&
		 primary_check_copy(q->group.primary) != 0)
		request_refuse(req, fn, arg, KV_EUNAVAILABLE, "%s", err_text());
	else if (is_stale(req) && !needs_pages(q, req))
		answer_here(q, req, fn, arg);
	else if (req->once.again && !traits->reads_only)
		fn(arg, req,
		   &(struct reply){.op = req->op,
				   .code = KV_EUNKNOWN,
				   .final = true,
				   .message = REPEATED_WRITE});
	else if (req->spreads)
		quorum_submit_search(q, req, fn, arg);
	else
		start(q, req, fn, arg);
}
