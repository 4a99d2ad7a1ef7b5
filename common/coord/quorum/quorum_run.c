/*
 * quorum_run.c - requests: from a client to an operation, and back.
 *
 * An operation runs over a transaction of what was read. It may run before
 * anything was: a plain write needs nothing. If it asks for a key or a range,
 * it pauses; that is read, and the operation runs again. What it changes then
 * becomes one batch, which a majority stores.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/bytes.h"
#include "coord/quorum/quorum_pages.h"
#include "coord/quorum/quorum_txn.h"
#include "exec/exec.h"
#include "exec/fetch.h"
#include "ops/ops.h"
#include "txn/pace.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

static void quorum_leave_tail(struct quorum *q, const struct quorum_op *op);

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

void quorum_op_free(struct quorum *q, struct quorum_op *op)
{
	if (op->state != OP_STATES)
		TAILQ_REMOVE(&q->requests.ops[op->state], op, next);
	quorum_end_read(q, op);
	quorum_long_free(op);
	pages_free(op->pages);
	progress_release(&op->progress);
	if (op->cold.fetch != NULL)
		progress_release(&op->cold);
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

static void quorum_reply(struct quorum *q, struct quorum_op *op,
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

	if (q->group.voters == 0)
		quorum_fail(q, op, KV_EUNAVAILABLE,
			    "the cluster has not formed yet: waiting for all "
			    "members to connect");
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

/* To a request that is still there, or one that had to wait. */
static void answer(struct quorum *q, struct quorum_op *op,
		   const struct request *req, const struct reply *reply,
		   coord_reply_fn *fn, void *arg)
{
	if (op != NULL)
		quorum_reply(q, op, reply);
	else
		fn(arg, req, reply);
}

static void refuse(const struct request *req, coord_reply_fn *fn, void *arg,
		   int code, const char *why)
{
	fn(arg, req,
	   &(struct reply){
		   .op = req->op,
		   .code = code,
		   .message = why,
		   .final = code == KV_EUNKNOWN,
	   });
}

/* ---- what an operation lacks ---- */

/* The keys of a request, in order, from `first` up to `end`. */
struct window {
	struct quorum_op *op;
	size_t at, first, end;
};

static void read_key(void *arg, struct slice key)
{
	struct window *w = arg;

	/* Those that cannot be there, the operation refuses by itself. */
	if (w->at >= w->first && w->at < w->end && key_can_exist(key))
		w->op->text.failed |= quorum_op_reads(w->op, key) != 0;
	w->at++;
}

/* A long list of keys to delete is read in at most so many rounds. */
#define WINDOWS 64u

/* False: there is none. */
static bool next_window(struct quorum_op *op, const struct request *req,
			bool may_split)
{
	struct window w = {.op = op};
	size_t step = store_step_size(op->q->store);

	if ((op->nreadings != 0 && op->keys_read == 0) ||
	    request_reach(req, read_key, &w) != REACH_KEYS)
		return false;
	w = (struct window){.op = op, .first = op->keys_read, .end = w.at};
	if (may_split && w.end > step) {
		w.end = w.first + MAX(step, w.end / WINDOWS);
		op->keys_read = w.end;
	}
	op->nreadings = 0;
	op->is_fetched = false;
	buf_clear(&op->text);
	buf_clear(&op->kept);
	(void)request_reach(req, read_key, &w);
	return op->nreadings != 0 || (op->keys_read != 0 && w.first < w.at);
}

/* The one that it is already, or one for a request that has just come. NULL: it
 * is answered. */
static struct quorum_op *op_for(struct quorum *q, struct quorum_op *op,
				const struct request *req, coord_reply_fn *fn,
				void *arg)
{
	if (op != NULL)
		return op;
	op = quorum_op_new(q);
	if (op == NULL) {
		refuse(req, fn, arg, KV_ENOMEM, "out of memory");
		return NULL;
	}
	op->task = (struct task){.fn = fn, .arg = arg};
	return op;
}

/* Reads the keys that the request names. `may_split`: a window at a time. */
static void read_keys(struct quorum *q, struct quorum_op *op,
		      const struct request *req, bool may_split,
		      coord_reply_fn *fn, void *arg)
{
	int r;

	op = op_for(q, op, req, fn, arg);
	if (op == NULL)
		return;
	if (!next_window(op, req, may_split)) {
		quorum_fail(q, op, KV_EUSAGE,
			    "a masterless cluster cannot run a request whose "
			    "keys are not known in advance; use a Raft cluster "
			    "(--mode primary)");
		return;
	}
	if (!request_traits(req)->reads_only)
		op->is_long = op->keys_read != 0;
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
		goal.deletes = true;
		goal.keys = q->limits.delete_keys + 1;
		goal.bytes = QUORUM_DELETE_BYTES + 1;
	} else if (req->op == OP_SCAN) {
		goal.values = !req->range.keys_only;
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

static void read_page(struct quorum *q, struct quorum_op *op,
		      const struct request *req, const struct quorum_txn *x,
		      coord_reply_fn *fn, void *arg)
{
	bool goes_on = op != NULL && x->lacks == LACKS_NEXT_PAGE;
	const struct page_goal goal = goal_of(q, req, x);
	int r;

	op = op_for(q, op, req, fn, arg);
	if (op == NULL)
		return;
	r = task_keep(&op->task, req);
	if (r == 0 && !goes_on)
		r = pages_want(op, &x->range, x->after, &goal);
	if (r != 0)
		quorum_fail(q, op, r, "%s", err_text());
	else
		quorum_fetch_pages(q, op);
}

/* ---- what it changes ---- */

static void write_changes(struct quorum *q, struct quorum_op *op,
			  const struct request *req, struct quorum_txn *x,
			  const struct reply *reply, coord_reply_fn *fn,
			  void *arg)
{
	int r = 0;

	op = op_for(q, op, req, fn, arg);
	if (op == NULL)
		return;
	/* It is sent when the write is done. */
	buf_append_slice(&op->encoded, reply->raw);
	buf_append_slice(&op->encoded, buf_slice(&x->messages));
	if (reply->raw.len != 0)
		req->out->len -= reply->raw.len;
	buf_release(&op->pack); /* what it has read */
	pages_free(op->pages);
	op->pages = NULL;
	op->pack = x->pack;
	buf_init(&x->pack);
	if (buf_failed(&op->encoded))
		r = err_set(KV_ENOMEM, "out of memory for a reply");
	op->reply = (struct reply){
		.op = reply->op,
		.count = reply->count,
		.raw = slice_of(op->encoded.data, reply->raw.len),
		.wrote = true,
	};
	if (r == 0 && x->messages.len != 0)
		op->reply.messages = slice_of(op->encoded.data + reply->raw.len,
					      x->messages.len);
	arena_empty(&q->requests.memory); /* the pack has it all */
	op->writes = true;
	op->nreadings = 0;
	if (r != 0)
		quorum_fail(q, op, r, "%s", err_text());
	else
		quorum_move(q, op, op->seen != 0 ? OP_IS_READY : OP_IS_NEW);
}

/* ---- running ---- */

/* It has too much to do for one iteration. */
static void run_later(struct quorum *q, struct quorum_op *op,
		      const struct request *req, coord_reply_fn *fn, void *arg)
{
	op = op_for(q, op, req, fn, arg);
	if (op == NULL)
		return;
	op->is_long = true;
	if (task_keep(&op->task, req) != 0)
		quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
	else
		quorum_yield(q, op);
}

static void after_run(struct quorum *q, struct quorum_op *op,
		      const struct request *req, struct quorum_txn *x,
		      struct reply *reply, coord_reply_fn *fn, void *arg)
{
	if (is_stale(req)) {
		reply->stale = true;
		reply->lag_ms = UINT64_MAX;
	}
	if (reply->unfinished && fn != NULL && req->op == OP_COMMAND &&
	    !req->call->again)
		refuse(req, fn, arg, KV_EUSAGE,
		       "a masterless cluster does not support transactions "
		       "over key ranges; use a Raft cluster (--mode primary)");
	else if (x->lacks == LACKS_KEYS)
		read_keys(q, op, req, x->may_split, fn, arg);
	else if (reply->unfinished && x->lacks == LACKS_NOTHING)
		run_later(q, op, req, fn, arg);
	else if (reply->unfinished)
		read_page(q, op, req, x, fn, arg);
	else if (reply->code != 0 || x->pack.len == 0)
		answer(q, op, req, reply, fn, arg);
	else
		write_changes(q, op, req, x, reply, fn, arg);
}

static void run(struct quorum *q, struct quorum_op *op,
		const struct request *req, coord_reply_fn *fn, void *arg)
{
	struct quorum_txn x;
	struct reply reply;

	quorum_txn_run(&x, q, op, req, &reply);
	after_run(q, op, req, &x, &reply, fn, arg);
	quorum_txn_release(&x);
}

static void run_long(struct quorum *q, struct quorum_op *op)
{
	struct quorum_txn *x;
	struct reply reply;

	if (op->long_read == NULL && q->requests.long_reads == PAGED_READS_MAX)
		quorum_yield(q, op);
	else if ((x = quorum_long_step(op, &reply)) == NULL)
		quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
	else
		after_run(q, op, op->task.req, x, &reply, NULL, NULL);
}

void quorum_resume(struct quorum *q, struct quorum_op *op)
{
	quorum_move(q, op, OP_STATES);
	if (op->task.req == NULL || task_cancel_if_abandoned(&op->task))
		quorum_reply(q, op, &(struct reply){0});
	else if (op->task.req->spreads)
		quorum_run_search(q, op);
	else if (op->is_long)
		run_long(q, op);
	else
		run(q, op, task_request(&op->task), NULL, NULL);
}

/* ---- requests come in ---- */

#define TOMBSTONES_FEW 8192u

static void answer_here(struct quorum *q, const struct request *req,
			coord_reply_fn *fn, void *arg)
{
	bool local = request_traits(req)->local;
	struct reply reply;

	store_execute(q->store, req, &reply);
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

/* It names all that it may need. */
static bool names_keys(const struct request *req)
{
	size_t n = 0;

	return request_reach(req, count_key, &n) == REACH_KEYS && n != 0;
}

static void start(struct quorum *q, const struct request *req,
		  coord_reply_fn *fn, void *arg)
{
	const struct traits *traits = request_traits(req);

	if (req->spreads) {
		struct quorum_op *op = op_for(q, NULL, req, fn, arg);

		if (op != NULL)
			quorum_submit_search(q, op, req);
		return;
	}
	/* What it reads is known, and running it would only tell that. EXEC
	 * cannot run twice on its connection. */
	if (req->op == OP_GET || req->op == OP_MGET ||
	    (req->op == OP_COMMAND &&
	     (traits->reads_only || !req->call->again) && names_keys(req)))
		read_keys(q, NULL, req, false, fn, arg);
	else
		run(q, NULL, req, fn, arg);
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

void quorum_submit(struct coord *c, const struct request *req,
		   coord_reply_fn *fn, void *arg)
{
	struct quorum *q = (struct quorum *)c;
	const struct traits *traits = request_traits(req);

	if (req->op == OP_PING)
		fn(arg, req, &(struct reply){.op = OP_PING});
	else if (req->op == OP_CLUSTER)
		coord_submit(quorum_group_coord(&q->group), req, fn, arg);
	else if (op_is_about_locks(req->op))
		quorum_submit_lock(q, req, fn, arg);
	else if (traits->local)
		answer_here(q, req, fn, arg);
	else if (primary_is_lost(q->group.primary))
		refuse(req, fn, arg, KV_EUNAVAILABLE,
		       "this node has lost its data and needs repair: use "
		       "another node");
	else if ((is_stale(req) || primary_is_removed(q->group.primary)) &&
		 primary_check_copy(q->group.primary) != 0)
		refuse(req, fn, arg, KV_EUNAVAILABLE, err_text());
	else if (is_stale(req) && !needs_pages(q, req))
		answer_here(q, req, fn, arg);
	else if (req->once.again && !traits->reads_only)
		refuse(req, fn, arg, KV_EUNKNOWN,
		       "the first attempt of this write may or may not have "
		       "been applied, and a masterless cluster cannot tell: "
		       "read the key before retrying");
	else
		start(q, req, fn, arg);
}

/* ---- having a majority store a write, or what a read found ---- */

/*
 * It goes to all members, and counts where it is on disk. One that has
 * something newer says so in the same way: what it was sent is over there.
 */

/* Who has not confirmed a write by then may lack it for good. */
#define TAIL_MS 1000u
/* A pack of more bytes gets a frame of its own. */
#define LARGE_PACK ((size_t)1 << 20)

/* ---- tags ---- */

/* With the list of its keys, if it is a batch. */
static int tag_pack(struct quorum_op *op)
{
	struct slice rest = buf_slice(&op->pack);
	struct buf keys = {0};
	struct change c;
	size_t n = 0;

	while (rest.len != 0) {
		char *at = op->pack.data + (rest.data - op->pack.data);

		if (!quorum_take_change(&rest, &c))
			break;
		quorum_set_tag(at, op->tag);
		quorum_put_text(&keys, c.key);
		n++;
		(void)coroutine_spend(n % 4 == 0);
	}
	if (n > 1)
		quorum_put_batch(&op->pack, op->tag, buf_slice(&keys));
	op->items = n;
	op->store_len = op->pack.len;
	op->pack.failed = op->pack.failed || keys.failed;
	buf_release(&keys);
	return buf_failed(&op->pack)
		       ? err_set(KV_ENOMEM, "out of memory for a write")
		       : 0;
}

/* False: not before more tags are reserved. */
static bool give_tag(struct quorum *q, struct quorum_op *op)
{
	op->tag = quorum_issue(q, op->seen);
	if (op->tag == 0)
		return false;
	op->flags = QUORUM_FIRST_HAND;
	op->previous = q->requests.last_tag;
	q->requests.last_tag = op->tag;
	return true;
}

void quorum_give_tags(struct quorum *q)
{
	struct quorum_op *op;

	while (quorum_counts(q) &&
	       (op = TAILQ_FIRST(&q->requests.ops[OP_IS_READY])) != NULL) {
		op->store_len = 0;
		/* Begun so late it could not be said to have happened. */
		if (q->now > op->began_ms + q->options.patience_ms / 2 +
				     quorum_takes_ms(op->pack.len) +
				     quorum_grace_ms(q))
			quorum_fail_reach(q, op);
		else if (quorum_pack_is_large(q, buf_slice(&op->pack)))
			quorum_move(q, op, OP_IS_LARGE);
		else if (!give_tag(q, op))
			return;
		else if (tag_pack(op) != 0)
			quorum_fail(q, op, KV_ENOMEM, "%s", err_text());
		else
			quorum_begin_store(op, q);
	}
}

/* ---- out ---- */

/* What precedes the pack in its message. */
static struct slice head_of(const struct quorum_op *op,
			    char head[QUORUM_STORE_HEAD_MAX])
{
	if (op->previous == 0 || !quorum_has_coverage(op->q)) {
		quorum_store_head(head, op->id, op->flags, op->store_len);
		return slice_of(head, QUORUM_STORE_HEAD);
	}
	quorum_store_head(head, op->id, op->flags | QUORUM_CHAINED,
			  8 + op->store_len);
	put_le64(head + QUORUM_STORE_HEAD, op->previous);
	return slice_of(head, QUORUM_STORE_HEAD_MAX);
}

static void put_store(const struct quorum_op *op, struct buf *out)
{
	char head[QUORUM_STORE_HEAD_MAX];

	buf_append_slice(out, head_of(op, head));
	buf_append(out, op->pack.data, op->store_len);
}

static void finish(struct quorum *q, struct quorum_op *op)
{
	if (op->flags & QUORUM_FIRST_HAND) {
		assert(op->tag != 0);
		op->reply.version = op->tag;
		quorum_reply(q, op, &op->reply);
	} else if (op->is_outdated) {
		quorum_move(q, op, OP_IS_NEW);
	} else {
		quorum_resume(q, op);
	}
}

static const char *why_refused(const struct quorum_op *op)
{
	return op->refusal == QUORUM_IS_FULL
		       ? "the disks of too many nodes are full, damaged or "
			 "read-only: the write may or may not have been applied"
		       : "timed out, and the write may or may not have been "
			 "applied: try again";
}

static void check_end(struct quorum *q, struct quorum_op *op)
{
	unsigned rest = q->group.voters & ~op->refused;

	assert(op->state == OP_STORES);
	if (quorum_is_majority(&q->group, op->stored))
		finish(q, op);
	else if (quorum_count(rest) >= quorum_majority(&q->group))
		return;
	else if (op->flags & QUORUM_FIRST_HAND)
		quorum_fail(q, op, KV_EUNKNOWN, "%s", why_refused(op));
	else
		quorum_move(q, op, OP_IS_NEW); /* it reads again */
}

static struct slice pack_to_store(const struct quorum_op *op)
{
	return slice_of(op->pack.data, op->store_len);
}

static void send_apart(struct quorum *q, struct quorum_op *op, unsigned members)
{
	char head[QUORUM_STORE_HEAD_MAX];

	if (op->copy.len == 0 && op->store_len > q->limits.parcel_bytes)
		buf_append_slice(&op->copy, pack_to_store(op)); /* a retry */
	if (op->copy.len == op->store_len)
		quorum_send_now(q, members, head_of(op, head),
				buf_slice(&op->copy), &op->copy);
	else
		quorum_send_now(q, members, head_of(op, head),
				pack_to_store(op), NULL);
	buf_release(&op->copy);
}

static void send_store(struct quorum *q, struct quorum_op *op)
{
	op->id = quorum_new_id(&q->requests);
	op->sent_ms = q->now;
	op->stored = op->refused = 0;
	op->own_seq = 0;
	quorum_be_patient(q, op->store_len);
	if (op->store_len > LARGE_PACK || op->copy.len != 0)
		send_apart(q, op, quorum_everyone(&q->group));
	else
		put_store(op, &q->links.broadcast);
}

static int take_own(struct quorum *q, void *arg)
{
	struct quorum_op *op = arg;
	int r = quorum_take(q, pack_to_store(op), op->flags, &op->own_seq);

	if (r == 0 && op->flags & QUORUM_FIRST_HAND)
		quorum_note_stored(q, pack_to_store(op), op->previous,
				   op->own_seq);
	return r;
}

static void await_majority(struct quorum *q, void *arg, int taken)
{
	struct quorum_op *op = arg;

	if (taken == 0 && op->own_seq <= store_durable(q->store)) {
		op->stored |= 1u << q->group.self;
	} else if (taken != 0) {
		op->own_seq = UINT64_MAX;
		op->refused |= 1u << q->group.self;
		op->refusal = (unsigned)taken;
	}
	quorum_move(q, op, OP_STORES);
	check_end(q, op);
}

void quorum_begin_store(struct quorum_op *op, struct quorum *q)
{
	if (quorum_pack_is_large(q, pack_to_store(op))) {
		quorum_move(q, op, OP_IS_LARGE);
		return;
	}
	send_store(q, op);
	await_majority(q, op, take_own(q, op));
}

/* ---- the same in two jobs, between which the pack is sent ---- */

static int prepare_large(struct quorum *q, void *arg)
{
	struct quorum_op *op = arg;
	int r = 0;

	if (op->store_len == 0)
		r = op->writes ? tag_pack(op) : quorum_put_values(q, op);
	if (r != 0) {
		op->store_len = 0;
		return r;
	}
	/* The links may need it for longer than the operation lasts. */
	buf_clear(&op->copy);
	while (op->store_len > q->limits.parcel_bytes && !op->copy.failed &&
	       op->copy.len < op->store_len) {
		size_t n = MIN(op->store_len - op->copy.len, LARGE_PACK / 4);

		buf_append(&op->copy, op->pack.data + op->copy.len, n);
		(void)coroutine_spend(n / COROUTINE_UNIT_BYTES * 4);
	}
	return coroutine_spend(0);
}

static void send_large(struct quorum *q, void *arg, int prepared)
{
	struct quorum_op *op = arg;

	if (prepared == 0) {
		send_store(q, op);
		quorum_job_start(q, take_own, await_majority, op);
		return;
	}
	buf_release(&op->copy);
	if (prepared != KV_EUNAVAILABLE)
		quorum_fail(q, op, prepared, "%s", err_text());
	else if (!op->writes) /* a cancelled write begins again */
		quorum_move(q, op, OP_BACKS_OFF);
}

static uint64_t lowest_large(const struct op_list *ops, uint64_t lowest)
{
	const struct quorum_op *op;

	TAILQ_FOREACH (op, ops, next)
		if (op->flags & QUORUM_FIRST_HAND &&
		    op->pack.len >
			    MIN(LARGE_PACK, op->q->limits.parcel_bytes) &&
		    (lowest == 0 || op->tag < lowest))
			lowest = op->tag;
	return lowest;
}

uint64_t quorum_large_write(const struct quorum *q)
{
	return lowest_large(&q->requests.ops[OP_IS_LARGE],
			    lowest_large(&q->requests.ops[OP_STORES], 0));
}

/* A write gets its tag only now: while it waited, anti-entropy might have
 * closed an earlier one. */
bool quorum_begin_large(struct quorum *q)
{
	struct quorum_op *op = TAILQ_FIRST(&q->requests.ops[OP_IS_LARGE]);

	if (op == NULL || (op->writes && op->tag == 0 &&
			   (!quorum_counts(q) || !give_tag(q, op))))
		return false;
	quorum_job_start(q, prepare_large, send_large, op);
	return true;
}

/* ---- tails ---- */

static void drop_tail(struct quorum_requests *requests, struct tail *t)
{
	TAILQ_REMOVE(&requests->tails, t, next);
	free(t);
}

void quorum_drop_tails(struct quorum_requests *requests)
{
	while (!TAILQ_EMPTY(&requests->tails))
		drop_tail(requests, TAILQ_FIRST(&requests->tails));
}

/* The operation goes on without those who have not stored it yet. Whoever
 * refuses, or cannot be reached, will lack it for longer. */
static void quorum_leave_tail(struct quorum *q, const struct quorum_op *op)
{
	unsigned missing = quorum_everyone(&q->group) & ~op->stored;
	unsigned lacks = missing & (op->refused | ~quorum_who_is_up(q));
	struct tail *t = NULL;

	if (lacks == 0 && missing != 0)
		t = malloc(sizeof(*t));
	if (t == NULL) {
		if (missing != 0)
			quorum_note_missed(q, op->items);
		return;
	}
	*t = (struct tail){
		.id = op->id,
		.since_ms = q->now,
		.items = op->items,
		.own_seq = op->own_seq,
		.missing = missing,
	};
	TAILQ_INSERT_TAIL(&q->requests.tails, t, next);
}

/* Mostly it is one of the last. */
static void shorten_tail(struct quorum_requests *requests, uint64_t id,
			 unsigned from)
{
	struct tail *t;

	TAILQ_FOREACH_REVERSE(t, &requests->tails, tail_list, next)
	if (t->id == id)
		break;
	if (t == NULL)
		return;
	t->missing &= ~(1u << from);
	if (t->missing == 0)
		drop_tail(requests, t);
}

/* Some may lack for good what they have not confirmed by now. */
static void tick_tails(struct quorum *q)
{
	struct tail *t;

	while ((t = TAILQ_FIRST(&q->requests.tails)) != NULL &&
	       q->now >= t->since_ms + TAIL_MS) {
		assert(t->missing != 0);
		quorum_note_missed(q, t->items);
		drop_tail(&q->requests, t);
	}
}

/* This node's disk has got further, or has taken writes back. */
static void note_own_tails(struct quorum *q)
{
	uint64_t durable = store_durable(q->store);
	struct tail *t, *after;

	for (t = TAILQ_FIRST(&q->requests.tails); t != NULL; t = after) {
		after = TAILQ_NEXT(t, next);
		if (t->own_seq <= durable)
			t->missing &= ~(1u << q->group.self);
		else if (t->own_seq > store_appended(q->store))
			t->own_seq = UINT64_MAX;
		if (t->missing == 0)
			drop_tail(&q->requests, t);
	}
}

/* ---- answers ---- */

void quorum_store_asked(struct quorum *q, unsigned from, uint64_t id,
			struct slice payload)
{
	uint64_t seq = 0, previous;
	struct buf *out;
	unsigned flags;
	size_t begun;
	int r;

	if (!quorum_take_store(&payload, &flags, &previous))
		return;
	quorum_be_patient(q, payload.len);
	r = quorum_take(q, payload, flags & QUORUM_FIRST_HAND, &seq);
	if (r < 0)
		return; /* it makes no sense */
	if (r == 0 && flags & QUORUM_FIRST_HAND)
		quorum_note_stored(q, payload, previous, seq);
	out = quorum_to(q, from, r == 0 ? seq : 0);
	begun = quorum_begin_message(
		out, r == 0 ? QUORUM_STORED : QUORUM_REFUSED, id);
	if (r != 0)
		quorum_put_u8(out, (unsigned)r);
	quorum_end_message(out, begun);
}

void quorum_stored(struct quorum *q, unsigned from, uint64_t id,
		   unsigned refusal)
{
	struct quorum_op *op;

	/* Answers come about in the order of the questions. */
	TAILQ_FOREACH (op, &q->requests.ops[OP_STORES], next)
		if (op->id == id)
			break;
	if (op == NULL) {
		if (refusal == 0)
			shorten_tail(&q->requests, id, from);
		return;
	}
	if (refusal == 0) {
		op->stored |= 1u << from;
	} else {
		op->refused |= 1u << from;
		op->refusal = refusal;
	}
	check_end(q, op);
}

void quorum_stored_here(struct quorum *q)
{
	uint64_t durable = store_durable(q->store);
	uint64_t last = store_appended(q->store);
	unsigned self = 1u << q->group.self;
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_STORES]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if ((op->stored | op->refused) & self ||
		    (op->own_seq > durable && op->own_seq <= last))
			continue;
		if (op->own_seq <= durable) {
			op->stored |= self;
		} else { /* it was taken back: the disk is full */
			op->refused |= self;
			op->refusal = QUORUM_IS_FULL;
		}
		check_end(q, op);
	}
	note_own_tails(q);
}

void quorum_restart_stores(struct quorum *q)
{
	struct op_list old;
	struct quorum_op *op;

	TAILQ_INIT(&old);
	TAILQ_CONCAT(&old, &q->requests.ops[OP_STORES], next);
	while ((op = TAILQ_FIRST(&old)) != NULL) {
		TAILQ_REMOVE(&old, op, next);
		op->state = OP_STATES;
		quorum_begin_store(op, q);
	}
}

void quorum_tick_stores(struct quorum *q)
{
	struct quorum_op *op;

	tick_tails(q);
	TAILQ_FOREACH (op, &q->requests.ops[OP_STORES], next) {
		unsigned rest = q->group.voters & ~op->stored & ~op->refused;

		/* A large range delete may outlast its client's timeout. */
		if (op->listed != 0)
			task_progress(&op->task, op->listed, q->now);
		if (q->now < op->sent_ms + QUORUM_STORE_MS +
				     quorum_takes_ms(op->store_len))
			continue;
		op->sent_ms = q->now;
		if (op->store_len > LARGE_PACK) {
			send_apart(q, op, rest);
			continue;
		}
		for (unsigned i = 0; i < q->group.members.n; i++)
			if (rest >> i & 1 && i != q->group.self)
				put_store(op, quorum_to(q, i, 0));
	}
}
