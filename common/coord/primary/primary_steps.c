/*
 * primary_steps.c - see primary_steps.h.
 */
#include "coord/primary/primary_impl.h"

#include "exec/exec.h"
#include "ops/ops.h"

#include <assert.h>

/* A long write that gets no nearer to its commit for this long is hidden no
 * more: on full disks, the commit may need the work that it holds up. */
#define HIDE_MS 3000u

bool primary_is_busy(const struct primary *p)
{
	return p->store != NULL &&
	       (p->core.rising || store_is_in_steps(p->store));
}

bool primary_blocks(const struct primary *p, const struct request *req)
{
	if (!primary_is_busy(p))
		return long_txns_block(&p->replica.coord.exec.long_txns, req);
	return !request_traits(req)->looks_up || p->core.rising ||
	       !store_log_is_settled(p->store) ||
	       (p->core.leads && req->source.stream == p->steps.stream);
}

bool primary_advances(const struct primary *p)
{
	return p->steps.moved_ms != 0 &&
	       p->now < p->steps.moved_ms + p->options.patience_ms;
}

/* ---- a leader's long write ---- */

static void send_reply(struct primary *p)
{
	struct primary_steps *x = &p->steps;

	if (x->writes || x->write.fn == NULL || store_log_hides(p->store))
		return;
	task_reply(&x->write, &x->reply);
	store_step_forget(p->store);
}

void primary_begin_write(struct primary *p, const struct request *req,
			 coord_reply_fn *fn, void *arg)
{
	struct primary_steps *x = &p->steps;

	assert(!x->writes && x->write.fn == NULL);
	x->writes = true;
	x->stream = req->source.stream;
	x->op = req->op;
	x->once = req->once.client.len != 0;
	x->appended = store_appended(p->store);
	x->answered = fn == NULL;
	x->write = (struct task){.fn = fn, .arg = arg};
}

bool primary_execute(struct primary *p, const struct request *req,
		     struct reply *reply, coord_reply_fn *fn, void *arg)
{
	struct primary_steps *x = &p->steps;
	struct request stepped;

	if (request_traits(req)->reads_only) {
		(void)store_execute_short(p->store, req, reply);
		return true;
	}
	send_reply(p);
	stepped = *req;
	stepped.in_steps = true;
	if (!store_execute_short(p->store, &stepped, reply) ||
	    !reply->unfinished || reply->paused)
		return true;
	if (req->op != OP_COMMAND || request_is_list(req)) {
		primary_begin_write(p, req, fn, arg);
		return false;
	}
	primary_begin_write(p, req, NULL, NULL);
	/* A command has written its reply, which belongs to its connection. */
	reply->unfinished = false;
	reply->wrote = true;
	reply->after = x->appended + 1;
	return true;
}

static void answer(struct primary *p, struct reply *reply)
{
	struct primary_steps *x = &p->steps;
	const struct request req = {.op = x->op};

	if (reply->wrote)
		p->core.new_bytes += store_log_size(p->store, reply->after);
	else if (primary_may_mend(p, &req, reply) ||
		 primary_seeks_room(p, reply))
		*reply = (struct reply){
			.op = x->op,
			.code = KV_EUNAVAILABLE,
			.message = "the leader's disk is full or it is "
				   "restoring damaged data: try again",
		};
	if (!reply->wrote)
		reply->confirm = primary_note_read(p);
	reply->wrote = reply->wrote || x->once;
	x->reply = *reply;
	send_reply(p);
}

static void step_write(struct primary *p)
{
	struct primary_steps *x = &p->steps;
	struct reply reply;

	if (!store_step(p->store, &reply))
		return;
	x->writes = false;
	/* The next entry must not release the reply that waits for this one. */
	if (x->answered && reply.code != 0) {
		primary_step_back(p, reply.message);
		primary_pump(p);
	} else if (x->answered || x->write.fn != NULL) {
		answer(p, &reply);
	}
}

static void fail_write(struct primary *p)
{
	struct primary_steps *x = &p->steps;
	struct reply reply = {
		.op = x->op,
		.code = KV_EUNAVAILABLE,
		.message = "the leader changed before the write was applied; "
			   "try again",
	};

	x->answered = false;
	if (x->write.fn == NULL)
		return;
	if (!x->writes && x->reply.after <= p->replica.coord.revealed) {
		reply = x->reply;
	} else if (store_appended(p->store) != x->appended || x->once) {
		reply.code = KV_EUNKNOWN;
		reply.message = "the leader was lost before a majority had the "
				"write; it may or may not have been applied";
	}
	task_reply(&x->write, &reply);
}

/* ---- steps ---- */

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
	if (store_waiting(p->store) > waiting && !p->steps.writes)
		p->core.new_bytes += store_waiting(p->store) - waiting;
	e->due |= e->fetcher.first != NULL;
}

void primary_step(struct primary *p)
{
	struct primary_steps *x = &p->steps;
	bool busy;

	p->requests.long_has_more = false;
	if (p->store == NULL || p->phase == PRIMARY_DEAD)
		return;
	x->work = store_step_work(p->store);
	if (primary_has_steps(p))
		x->moved_ms = p->now;
	if (x->writes)
		step_write(p);
	else
		unwind(p);
	if (store_log_hides(p->store) && p->now >= x->moved_ms + HIDE_MS)
		store_log_reveal(p->store);
	send_reply(p);
	step_long(p);
	if (p->core.rising)
		primary_rise(p);
	/* Also while the node is silent, an entry is not left half applied. */
	if (x->behind)
		primary_commit(p);
	busy = primary_is_busy(p);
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
	return p->steps.behind || p->requests.blocked ||
	       p->steps.write.fn != NULL;
}

void primary_steps_step_down(struct primary *p)
{
	store_log_step_down(p->store);
	/* Most rollbacks end here. An error is met again by the next step. */
	(void)store_log_unwind(p->store);
	fail_write(p);
}

void primary_steps_end(struct primary *p)
{
	struct reply reply;

	if (p->store == NULL)
		return;
	send_reply(p);
	if (!primary_is_busy(p))
		return;
	store_log_follow(p->store);
	fail_write(p);
	(void)store_step(p->store, &reply);
	p->steps.writes = p->core.rising = false;
}
