/*
 * contenders.c - see contenders.h.
 *
 * A grant that nobody receives is left to expire. It must not be released: its
 * holder may have got the same token through another front end.
 */
#include "coord/ceph/contenders.h"

#include "base/clock.h"
#include "coord/lock_waits.h"
#include "ops/floor.h"
#include "ops/ops.h"

#include <stdlib.h>
#include <sys/param.h>

#define POLL_MS 500u
#define EXPIRE_AGAIN_MS 2000u
#define EXPIRING_MAX 256u

/* Delays and backoffs beyond this many are timed when they are seen again. */
#define LEASES_MAX 1000000u

/* Jobs that a take examines: first what one read lists, then pages. */
#define TAKE_FIRST 15u
#define TAKE_PAGE 512u

/* A queue gets a cursor when a take has passed this many locked jobs. Not all
 * changes at other front ends mark it, so it is dropped after a while. */
#define CURSOR_FROM 512u
#define CURSOR_MS 60000u
#define MARKS_MAX 4096u

#define STOPPING                                                       \
	(&(struct reply){.op = OP_LOCK,                                \
			 .code = KV_EUNAVAILABLE,                      \
			 .message = "the server is stopping; request " \
				    "the lock again"})
#define NO_MEMORY         \
	(&(struct reply){ \
		.op = OP_LOCK, .code = KV_ENOMEM, .message = "out of memory"})

/* A request, which may take several rounds. */
struct bid {
	struct task task;
	struct contenders *c;
	uint64_t waiter_ms; /* until_ms of the waiter that it is for; or 0 */
	uint64_t wakes;	    /* when it began */
	bool looks_back;    /* the last round of a take: see pass_jobs() */
	bool stays;	    /* see struct job_options */
	struct buf from;    /* the first name of the next round */
	/* Of a take: jobs that the round examines, and that were locked. Of an
	 * unlock by prefix: 0, and the locks that were released. */
	uint64_t limit, count;
};

static void run(struct bid *b);

static bool is_departure(const struct request *req)
{
	return req->op == OP_UNLOCK && req->range.prefix.len != 0;
}

static void wake(void *arg, struct slice name)
{
	struct contenders *c = arg;

	c->wakes++;
	if (name.len != 0)
		waiters_wake(&c->waiters, name);
	else
		waiters_wake_all(&c->waiters);
}

/* ---- bids end ---- */

/* Ends the waits that an empty queue ends. */
static void tell_empty(struct contenders *c, struct wait_queue *q,
		       const struct reply *reply)
{
	struct waiter *w, *after;

	for (w = TAILQ_FIRST(&q->waiters); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (w->task.req->changes[0].condition == KV_IF_PRESENT &&
		    lock_wait_is_open(w))
			waiters_remove(&c->waiters, q, w, reply);
	}
}

static bool is_empty(const struct request *req, const struct reply *reply)
{
	return req->op == OP_TAKE && reply->code == 0 && reply->nitems == 0;
}

/* A later request of the same holder must not get this reply: its client
 * counts the TTL from that request. */
static void end_for_waiter(struct bid *b, const struct reply *reply)
{
	const struct request *req = b->task.req;
	struct contenders *c = b->c;
	struct wait_queue *q = lock_wait_queue(&c->waiters, req);
	struct waiter *w = lock_wait_find(q, req->changes[0].value);
	bool is_refused = reply->code == KV_ECONDITION || is_empty(req, reply);

	if (q == NULL)
		return;
	if (w != NULL && w->searching && w->until_ms == b->waiter_ms) {
		w->searching = false;
		if (!is_refused)
			waiters_remove(&c->waiters, q, w, reply);
	}
	if (is_empty(req, reply))
		tell_empty(c, q, reply);
	if (!is_refused || q->serve_again)
		waiters_wake_queue(&c->waiters, q);
	q->serve_again = false;
	waiters_prune(&c->waiters, q);
}

static bool begin_wait(struct contenders *c, const struct request *req,
		       coord_reply_fn *fn, void *arg)
{
	return req->wait_ms != 0 && !c->closed &&
	       lock_wait_begin(&c->waiters, clock_monotonic_ms(), req, false,
			       fn, arg);
}

static bool has_to_wait(const struct request *req, const struct reply *reply)
{
	if (reply->code == KV_ECONDITION)
		return req->op == OP_TAKE ||
		       (req->op == OP_LOCK && req->token == 0);
	return is_empty(req, reply) &&
	       req->changes[0].condition != KV_IF_PRESENT;
}

static void end(struct bid *b, const struct reply *reply)
{
	const struct request *req = b->task.req;
	struct contenders *c = b->c;

	if (b->waiter_ms != 0)
		end_for_waiter(b, reply);
	else if (!has_to_wait(req, reply) ||
		 !begin_wait(c, req, b->task.fn, b->task.arg))
		task_reply(&b->task, reply);
	else if (b->wakes != c->wakes) /* it may have missed one */
		waiters_wake_queue(&c->waiters,
				   lock_wait_queue(&c->waiters, req));
	task_release(&b->task);
	buf_release(&b->from);
	free(b);
}

/* ---- rounds ---- */

static void set_from(struct bid *b, struct slice name)
{
	buf_clear(&b->from);
	buf_append_slice(&b->from, name);
}

/* The queue's cursor, or NULL. It is created if `wanted`. */
static struct job_cursor *cursor_of(struct bid *b, bool wanted)
{
	struct waiters *t = &b->c->waiters;
	struct slice prefix = b->task.req->range.prefix;
	enum wait_kind kind = wait_kind_of_queue(b->task.req);
	struct wait_queue *q = wanted ? waiters_get(t, kind, prefix)
				      : waiters_find(t, kind, prefix);

	if (q != NULL && q->cursor == NULL && wanted &&
	    (q->cursor = job_cursor_new()) != NULL) {
		q->cursor->used_ms = clock_monotonic_ms();
		q->cursor->marks_max = MARKS_MAX;
	}
	return q != NULL ? q->cursor : NULL;
}

/* True: the search continues. A cursor may have missed changes, so before it
 * gives up, it looks at the head of the queue. */
static bool pass_jobs(struct bid *b, const struct reply *reply)
{
	bool is_spent = reply->code == 0 &&
			(reply->job.moved || reply->job.wait_ms != 0);
	struct job_cursor *cursor = cursor_of(b, false);
	bool more = reply->code != 0 && reply->count == b->limit;

	if (b->looks_back)
		return is_spent;
	b->count += reply->count;
	if (cursor != NULL)
		job_cursor_pass(cursor, buf_slice(&b->from), reply->cursor);
	else if (b->count >= CURSOR_FROM && !b->c->closed &&
		 (cursor = cursor_of(b, true)) != NULL)
		job_cursor_pass(cursor, slice_of(NULL, 0), reply->cursor);
	b->looks_back = cursor != NULL && reply->code != 0 && !more;
	set_from(b, b->looks_back ? slice_of(NULL, 0) : reply->cursor);
	return is_spent || more || b->looks_back;
}

/* A full pool, for example, must not block the queue. */
static bool retries_in_place(struct bid *b, const struct reply *reply)
{
	b->stays = reply->code != 0 && reply->job.moved && !b->stays;
	return b->stays;
}

static void on_round(void *arg, const struct request *sent,
		     const struct reply *reply)
{
	struct bid *b = arg;
	bool takes = b->task.req->op == OP_TAKE;
	struct reply own = *reply;

	(void)sent;
	if (retries_in_place(b, reply) ||
	    (takes && (reply->code == 0 || reply->code == KV_ECONDITION) &&
	     pass_jobs(b, reply))) {
		run(b);
		return;
	}
	if (takes && reply->nitems != 0)
		own.count = reply->job.attempts - 1;
	end(b, &own);
}

static void on_released(void *arg, const struct request *sent,
			const struct reply *reply)
{
	struct bid *b = arg;

	(void)sent;
	if (retries_in_place(b, reply)) {
		run(b);
	} else if (reply->code != 0) {
		end(b, reply);
	} else {
		b->count += reply->count;
		buf_append_char(&b->from, '\0');
		run(b);
	}
}

static void release(struct bid *b, const struct item *lock)
{
	const struct request *req = b->task.req;
	struct change change = {.key = lock->key,
				.value = req->changes[0].value};
	struct request part = {.op = OP_UNLOCK,
			       .rights = req->rights,
			       .changes = &change,
			       .nchanges = 1,
			       .token = lock->version};

	part.job = req->job;
	part.job.stays = b->stays;
	set_from(b, lock->key);
	scheduler_submit(b->c->scheduler, &part, on_released, b);
}

static void on_locks(void *arg, const struct request *sent,
		     const struct reply *reply)
{
	struct bid *b = arg;
	struct slice holder = b->task.req->changes[0].value;

	(void)sent;
	for (size_t i = 0; reply->code == 0 && i < reply->nitems; i++) {
		if (slice_eq(lock_read(reply->items[i].value).holder, holder)) {
			release(b, &reply->items[i]);
			return;
		}
	}
	if (reply->code == 0 && reply->nitems == TAKE_PAGE) {
		set_from(b, reply->items[TAKE_PAGE - 1].key);
		run(b);
		return;
	}
	end(b, &(struct reply){.op = OP_UNLOCK,
			       .code = reply->code,
			       .cause = reply->cause,
			       .message = reply->message,
			       .count = b->count});
}

static void run(struct bid *b)
{
	struct request req = *b->task.req;
	coord_reply_fn *fn = on_round;

	req.job.stays = b->stays;
	if (req.op == OP_TAKE) {
		const struct job_cursor *cursor = cursor_of(b, false);

		b->limit = b->count < TAKE_FIRST ? TAKE_FIRST : TAKE_PAGE;
		if (b->looks_back)
			b->limit = TAKE_FIRST;
		else if (cursor != NULL && job_cursor_next(cursor, &b->from))
			b->limit = 1;
		req.range.limit = b->limit;
	} else if (is_departure(&req)) {
		req = (struct request){
			.op = OP_LOCKS,
			.rights = req.rights,
			.range = {.prefix = req.range.prefix,
				  .limit = TAKE_PAGE},
		};
		fn = on_locks;
	}
	req.range.from = buf_slice(&b->from);
	req.source = (struct request_source){0};
	req.wants_progress = false;
	if (buf_failed(&b->from))
		end(b, NO_MEMORY);
	else
		scheduler_submit(b->c->scheduler, &req, fn, b);
}

/* NULL: out of memory. */
static struct bid *bid_new(struct contenders *c, const struct request *req,
			   coord_reply_fn *fn, void *arg)
{
	struct bid *b = malloc(sizeof(*b));

	if (b == NULL)
		return NULL;
	*b = (struct bid){
		.task = {.fn = fn, .arg = arg}, .c = c, .wakes = c->wakes};
	if (task_keep(&b->task, req) != 0) {
		free(b);
		return NULL;
	}
	return b;
}

/* ---- waiters ---- */

static bool is_being_served(const struct wait_queue *q)
{
	const struct waiter *w;

	TAILQ_FOREACH (w, &q->waiters, next)
		if (w->searching)
			return true;
	return false;
}

static void serve(void *arg, struct wait_queue *q, uint64_t now_ms)
{
	struct waiter *w = TAILQ_FIRST(&q->waiters);
	struct bid *b;

	(void)now_ms;
	while (w != NULL && !lock_wait_is_open(w))
		w = TAILQ_NEXT(w, next);
	q->serve_again = is_being_served(q);
	if (w == NULL || q->serve_again)
		return;
	b = bid_new(arg, w->task.req, NULL, NULL);
	if (b == NULL)
		return;
	b->waiter_ms = w->until_ms;
	w->searching = true;
	run(b);
}

void contenders_submit(struct contenders *c, const struct request *req,
		       coord_reply_fn *fn, void *arg)
{
	struct bid *b;

	if (req->op == OP_UNLOCK)
		lock_wait_cancel(&c->waiters, req);
	b = bid_new(c, req, fn, arg);
	if (b != NULL)
		run(b);
	else
		fn(arg, req, NO_MEMORY);
}

/* ---- leases ---- */

static bool is_lock(struct slice key)
{
	return slice_has_prefix(key, slice_str(LOCK_KEY_PREFIX));
}

/* Reads can end in any order, so only a higher stamp counts. */
static void see_held(struct contenders *c, struct slice name,
		     const struct entry *e)
{
	struct lock_facts facts = lock_read(e->value);
	bool has_holder = facts.holder.len != 0;
	uint64_t left_ms = facts.ttl_ms + LOCK_SLACK_MS;
	struct lease *lease = has_holder || c->leases.count < LEASES_MAX
				      ? lease_get(&c->leases, name)
				      : lease_find(&c->leases, name);

	if (lease == NULL || lease->granted >= e->system.stamp)
		return;
	lease->granted = e->system.stamp;
	lease->renewed = e->system.ttl_ms != 0;
	if (!has_holder)
		left_ms = lock_wait_left_ms(&facts, clock_wall_ms());
	else if (e->system.ttl_ms != 0)
		left_ms = e->system.ttl_ms + LOCK_SLACK_MS;
	if (!lease_schedule(&c->leases, lease, clock_monotonic_ms() + left_ms))
		lease_drop(&c->leases, lease);
}

static void see_lock(struct contenders *c, const struct cell *cell)
{
	struct slice name = system_key_subject(cell->rest);
	struct lease *lease;

	if (cell->entry.kind == ENTRY_SYSTEM) {
		see_held(c, name, &cell->entry);
		return;
	}
	lease = lease_find(&c->leases, name);
	if (lease != NULL && cell->entry.kind != ENTRY_DAMAGED &&
	    lease->granted > MAX(cell->guard->entry.version, cell->floor))
		return;
	if (cell->is_changed)
		hints_add_name(c->hints, name);
	if (cell->is_changed || lease != NULL)
		wake(c, name);
	if (lease != NULL)
		lease_drop(&c->leases, lease);
}

void contenders_observe(struct contenders *c, struct view *v,
			const struct listing *listings)
{
	for (const struct listing *l = listings; l != NULL; l = l->next)
		for (size_t i = 0; l->query.is_system && i < l->ready; i++)
			if (is_lock(l->items[i]->key) &&
			    l->items[i]->entry.kind == ENTRY_SYSTEM)
				see_held(c,
					 system_key_subject(l->items[i]->key),
					 &l->items[i]->entry);
	if (!v->has_system && !v->issues &&
	    (!v->is_changed || TAILQ_EMPTY(&c->waiters.all)))
		return;
	for (struct cell *cell = view_first_cell(v); cell != NULL;
	     cell = view_next_cell(cell)) {
		if (cell->kind == NAME_SYSTEM && cell->is_read &&
		    is_lock(cell->rest))
			see_lock(c, cell);
		if (cell->kind != NAME_KEY || !cell->is_changed ||
		    !key_has_braces(cell->rest))
			continue;
		wake(c, cell->rest);
		if (v->issues)
			hints_add_name(c->hints, cell->rest);
	}
}

static void on_expired(void *arg, const struct request *req,
		       const struct reply *reply)
{
	(void)req;
	(void)reply;
	((struct contenders *)arg)->expiring--;
}

/* The round shows what has become of the lock. If it fails, this comes again.
 */
static void expire(struct contenders *c, struct lease *lease, uint64_t now_ms)
{
	struct change change = {.key = lease->name};
	struct request req = {
		.op = OP_UNLOCK, .changes = &change, .nchanges = 1};
	struct bid *b;

	req.job = (struct job_options){.end = JOB_DIED,
				       .unconfirmed = !lease->renewed,
				       .stamp = lease->granted};
	b = bid_new(c, &req, on_expired, c);
	if (!lease_schedule(&c->leases, lease, now_ms + EXPIRE_AGAIN_MS))
		lease_drop(&c->leases, lease);
	if (b == NULL)
		return;
	c->expiring++;
	run(b);
}

/* ---- time ---- */

void contenders_turn(struct contenders *c)
{
	uint64_t now_ms = clock_monotonic_ms();
	struct lease *lease;

	hints_exchange(c->hints, wake, c);
	waiters_serve(&c->waiters, now_ms, serve, c);
	for (unsigned n = c->expiring;
	     n < EXPIRING_MAX &&
	     (lease = leases_due(&c->leases, now_ms)) != NULL;
	     n++)
		expire(c, lease, now_ms);
}

void contenders_tick(struct contenders *c, uint64_t now_ms)
{
	bool polls = now_ms >= c->poll_ms;
	struct wait_queue *q, *after;

	if (polls)
		c->poll_ms = now_ms + POLL_MS;
	for (q = TAILQ_FIRST(&c->waiters.all); q != NULL; q = after) {
		after = TAILQ_NEXT(q, all);
		lock_waits_time_out(&c->waiters, q, now_ms);
		if (polls)
			waiters_wake_queue(&c->waiters, q);
		if (q->cursor != NULL &&
		    now_ms >= q->cursor->used_ms + CURSOR_MS) {
			job_cursor_free(q->cursor);
			q->cursor = NULL;
		}
		waiters_prune(&c->waiters, q);
	}
}

void contenders_init(struct contenders *c, struct scheduler *scheduler,
		     struct hints *hints)
{
	*c = (struct contenders){.scheduler = scheduler, .hints = hints};
	waiters_init(&c->waiters);
}

void contenders_end_waits(struct contenders *c)
{
	c->closed = true;
	waiters_end(&c->waiters, STOPPING);
}

void contenders_release(struct contenders *c)
{
	contenders_end_waits(c);
	leases_release(&c->leases);
}
