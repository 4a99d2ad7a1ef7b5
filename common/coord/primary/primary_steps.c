/*
 * primary_steps.c - see primary_steps.h.
 */
#include "coord/primary/primary_impl.h"

#include "exec/exec.h"
#include "ops/ops.h"

#include <sys/param.h>

/* A long write that gets no nearer to its commit for this long is hidden no
 * more: on full disks, the commit may need the work that it holds up. */
#define HIDE_MS 3000u

/* For each LAG_MS that committed entries have been waiting, an iteration
 * applies one more step of them. A slow follower thus acknowledges more slowly,
 * instead of collecting a backlog. */
#define LAG_MS 50u
#define LAG_STEPS_MAX 16u

bool primary_is_busy(const struct primary *p)
{
	return p->store != NULL &&
	       (p->core.rising || store_is_in_steps(p->store));
}

bool primary_blocks(const struct primary *p, const struct request *req)
{
	if (p->store != NULL && store_postpones_expiry(p->store, req))
		return true;
	if (!primary_is_busy(p))
		return long_txns_block(&p->replica.coord.exec.long_txns, req);
	return p->core.rising || !store_log_is_settled(p->store) ||
	       store_holds_up(p->store, req);
}

bool primary_advances(const struct primary *p)
{
	return p->steps.moved_ms != 0 &&
	       p->now < p->steps.moved_ms + primary_patience_ms(p);
}

/* Concludes the large write of a node that no longer leads. */
static void fail_write(struct pending *w, struct reply *reply)
{
	if (!reply->wrote || reply->after > coord_of(w->executor)->revealed) {
		bool unknown =
			reply->wrote || w->task.req->once.client.len != 0;

		*reply = (struct reply){
			.op = reply->op,
			.code = unknown ? KV_EUNKNOWN : KV_EUNAVAILABLE,
			.message = unknown ? "the leader was lost before a "
					     "majority had the write; it may "
					     "or may not have been applied"
					   : "the leader changed before the "
					     "write was applied; try again",
		};
	}
	pending_on_reply(w, NULL, reply);
}

/* Damage in what is to be rolled back cannot heal: no other log has it. */
static void unwind(struct primary *p)
{
	int r = store_log_unwind(p->store);

	if (r == KV_EDAMAGED && !p->store_failed)
		primary_give_up(p);
}

static void step_long(struct primary *p)
{
	struct executor *e = &p->replica.coord.exec;
	size_t waiting = store_waiting(p->store);

	p->requests.long_has_more = executor_step(e, p->now);
	if (store_waiting(p->store) > waiting)
		p->core.new_bytes += store_waiting(p->store) - waiting;
	e->due |= e->fetcher.first != NULL;
}

bool primary_step(struct replica *r)
{
	struct primary *p = (struct primary *)r;
	struct primary_steps *x = &p->steps;

	p->requests.long_has_more = false;
	if (p->store == NULL || p->phase == PRIMARY_DEAD)
		return false;
	if (!x->behind)
		x->caught_up_ms = p->now;
	x->work = store_step_size(p->store) *
		  MIN(1 + (p->now - x->caught_up_ms) / LAG_MS, LAG_STEPS_MAX);
	if (!x->behind && !primary_is_busy(p) &&
	    store_log_is_settled(p->store) &&
	    !primary_has_pending(p, PENDING_LONG))
		return false;
	if (primary_has_steps(p))
		x->moved_ms = p->now;
	unwind(p);
	if (store_log_hides(p->store) && p->now >= x->moved_ms + HIDE_MS)
		store_log_reveal(p->store);
	step_long(p);
	if (p->core.rising)
		primary_rise(p);
	/* Also while the node is silent, an entry is not left half applied. */
	if (x->behind)
		primary_commit(p);
	primary_steps_turn(p);
	return true;
}

void primary_steps_turn(struct primary *p)
{
	struct primary_steps *x = &p->steps;
	bool busy = primary_is_busy(p);

	if (p->store == NULL || p->phase == PRIMARY_DEAD)
		return;
	/* The next long write may begin in the next iteration. */
	if (x->was_busy && !busy) {
		primary_mind_locks(p);
		primary_mind_queues(p);
	}
	x->was_busy = busy;
	primary_readers_begin(p);
	if (p->requests.blocked && !busy) {
		p->requests.blocked = false;
		executor_unblock(&p->replica.coord.exec);
		/* Before the next long entry; a leader's would be among them.
		 */
		if (!p->core.leads)
			primary_resume_paused(&p->replica.coord);
	}
}

bool primary_has_steps(const struct primary *p)
{
	if (p->store == NULL || p->phase == PRIMARY_DEAD)
		return false;
	if (primary_is_busy(p))
		return !store_log_hides(p->store);
	return p->steps.behind || p->requests.blocked;
}

void primary_steps_step_down(struct primary *p)
{
	store_log_step_down(p->store);
	/* Most rollbacks end here. An error is met again by the next step. */
	(void)store_log_unwind(p->store);
	executor_end_apply(&p->replica.coord.exec, fail_write);
}

void primary_steps_end(struct primary *p)
{
	if (!primary_is_busy(p))
		return;
	store_log_follow(p->store);
	executor_end_apply(&p->replica.coord.exec, fail_write);
	p->core.rising = false;
}
