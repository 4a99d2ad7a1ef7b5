/*
 * quorum_job.c - packs and applies a large batch in a coroutine, a step per
 * event-loop iteration.
 *
 * A job decides by the tags that it finds, so nothing else may change keys or
 * watermarks until it ends. Reads wait as well: a node that asked about a key
 * of the batch would be sent the whole batch again. Heartbeats, the Raft group
 * with its leases, info and stale lookups go on.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/algo/coroutine.h"

#include <assert.h>

/* A short key with its length and tag. */
#define KEY_BYTES 32u

bool quorum_keys_are_many(const struct quorum *q, size_t bytes)
{
	return bytes / KEY_BYTES > store_step_size(q->store);
}

bool quorum_pack_is_large(const struct quorum *q, struct slice pack)
{
	uint64_t replaced = 0; /* each is verified, for its tag */
	struct change c;

	if (pack.len > q->limits.parcel_bytes)
		return true;
	for (size_t n = 1; quorum_take_change(&pack, &c) && pack.len != 0;
	     n++) {
		replaced += store_register_size(q->store, c.key);
		if (n == store_step_size(q->store) ||
		    quorum_values_are_large(q, replaced))
			return true;
	}
	return false;
}

void quorum_job_start(struct quorum *q, int (*work)(struct quorum *, void *),
		      void (*done)(struct quorum *, void *, int), void *arg)
{
	assert(!quorum_is_busy(q));
	q->job.work = work;
	q->job.done = done;
	q->job.arg = arg;
	q->job.appended = store_appended(q->store);
	q->replica.coord.busy = true;
}

static int run(void *arg)
{
	struct quorum *q = arg;

	q->job.result = q->job.work(q, q->job.arg);
	return q->job.result < 0 ? q->job.result : 0; /* with its text */
}

static void end(struct quorum *q)
{
	struct batch_job *job = &q->job;

	if (job->batch != 0) {
		job->fresh = job->batch;
		quorum_note_busy(q, q->group.self);
	}
	job->batch = 0;
	job->work = NULL;
	job->has_ended = true;
	q->replica.coord.busy = false;
	job->done(q, job->arg, job->result);
	if (!quorum_is_busy(q))
		quorum_end_wait(q);
}

/* True: it has ended. Without a thread it runs in one step. */
static bool step(struct quorum *q)
{
	struct coroutine **c = &q->job.coroutine;

	if (*c == NULL && coroutine_new(c, run, q) != 0) {
		(void)run(q);
		return true;
	}
	return coroutine_resume(c, store_step_size(q->store)) !=
	       COROUTINE_YIELDED;
}

/* Messages and this node's own operations take turns. */
static bool begin(struct quorum *q)
{
	bool own = !q->job.was_own && quorum_begin_large(q);

	if (!own && !quorum_inbox_begin_job(q))
		own = quorum_begin_large(q);
	if (quorum_is_busy(q))
		q->job.was_own = own;
	return quorum_is_busy(q);
}

void quorum_job_turn(struct quorum *q)
{
	q->job.has_ended = false;
	if (!quorum_is_busy(q) && !begin(q))
		return;
	if (step(q))
		end(q);
	else
		q->replica.coord.exec.advanced_ms = q->now;
	q->job.appended = store_appended(q->store);
}

void quorum_job_cancel(struct quorum *q)
{
	if (!quorum_is_busy(q))
		return;
	q->job.result = KV_EUNAVAILABLE; /* if it has not begun */
	coroutine_cancel(&q->job.coroutine);
	end(q);
	assert(!quorum_is_busy(q));
}
