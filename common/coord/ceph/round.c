/*
 * round.c - runs the jobs of one round: one read, their operations in turn, and
 * one write.
 */
#include "coord/ceph/scheduler_impl.h"

#include "base/clock.h"
#include "coord/ceph/attempt.h"
#include "coord/ceph/tag_groups.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#define BATCH_KEYS 16u
#define ROUND_JOBS 512u
#define ROUND_BYTES (1u << 20) /* of their requests */

/* A split that has not moved for so long is ended by the next write. */
#define THAW_MS 2000u
#define ALERT_MS 1000u

/* After a round that adds so many keys or bytes to a bucket that awaits the
 * keeper, its lane waits for the next tick. Else a load would run away from the
 * split. */
#define GROWTH_FAST 128u
#define GROWTH_FAST_BYTES (256 << 10)

/* A reply of this size is sent whether its client has room or not. */
#define REPLY_SMALL (16u << 10)

struct round {
	struct view view;
	struct scheduler *r;
	struct lane *lane;
	struct jobs jobs; /* not done yet */
	struct jobs done; /* their replies wait for the write */
	struct listing *listings;
	struct tag_groups *parts; /* of its one job, if that is per_tag */
	STAILQ_ENTRY(round) next;
	size_t weight; /* about the bytes of its write, or of its memory */
	size_t attempt_weight; /* of the last attempt */
	uint64_t hash;	       /* of one of its tags */
};

/* ---- a request.per_tag becomes a job for each tag ---- */

/* So many changes are grouped in one event-loop iteration, and about so many
 * are under way at once. */
#define PARTS_STEP 16384u

static void advance(struct view *v);

static void yield(struct round *round)
{
	STAILQ_INSERT_TAIL(&round->r->yielded, round, next);
	round->r->events.wake(round->r->events.arg);
}

static void on_part(void *arg, const struct request *req,
		    const struct reply *reply)
{
	struct job *whole = arg;
	struct view *v = &whole->round->view;

	(void)req;
	if (reply->code != 0)
		view_fail(v,
			  err_set(reply->code == KV_EUNAVAILABLE ? KV_EUNKNOWN
								 : reply->code,
				  "some hash tags were not completed: %s",
				  reply->message));
	if (whole->task.req->op == OP_DELETE)
		whole->reply->count += reply->count;
	whole->reply->version = MAX(whole->reply->version, reply->version);
	task_progress(&whole->task, whole->reply->count, clock_monotonic_ms());
	if (--v->busy == 0)
		advance(v);
}

static void add_part(struct job *whole, struct change *changes, size_t n)
{
	struct view *v = &whole->round->view;
	struct job *part = malloc(sizeof(*part) + sizeof(struct request));

	if (part == NULL) {
		view_fail(v, err_set(KV_ENOMEM, "out of memory"));
		return;
	}
	*part = (struct job){
		.task = {.fn = on_part, .arg = whole, .req = part->part},
		.nkeys = n,
		.arrived_ms = whole->arrived_ms,
		.tag = key_tag(changes->key),
		.writes = true,
		.is_part = true,
	};
	*part->part = (struct request){.op = whole->task.req->op,
				       .changes = changes,
				       .nchanges = n,
				       .once = whole->task.req->once};
	for (size_t i = 0; i < n; i++)
		part->size += changes[i].key.len + changes[i].value.len;
	v->busy++;
	scheduler_add_job(whole->round->r, part);
}

/* Does the next step, after the parts of the previous one have ended. True:
 * advance() will be called again. */
static bool start_parts(struct round *round)
{
	struct job *whole = STAILQ_FIRST(&round->done);
	struct view *v = &round->view;
	struct change *changes;
	size_t started = 0, n;

	assert(v->busy == 0);
	if (round->r->is_closing) {
		view_fail(v, err_set(KV_EUNKNOWN, "the server is stopping"));
		return false;
	}
	if (!tag_groups_build(round->parts, PARTS_STEP)) {
		yield(round);
		return true;
	}
	v->busy++; /* a part that fails at once does not end the round */
	while (started < PARTS_STEP && v->failed == 0 &&
	       (n = tag_groups_next(round->parts, &changes)) != 0) {
		add_part(whole, changes, n);
		started += n;
	}
	return --v->busy != 0;
}

/* ---- attempts ---- */

static void want_key(void *arg, struct slice key)
{
	if (key_can_exist(key))
		(void)view_key(arg, key);
}

static void want_keys(struct view *v, const struct job *job)
{
	const struct request *req = job->task.req;

	if (req->op == OP_PUSH) /* its key depends on the tag's version */
		(void)view_cell(v, NAME_TAG, job->tag);
	if (job->nkeys != 0)
		(void)request_reach(req, want_key, v);
	for (size_t i = 0;
	     job->nkeys != 0 && req->has_range && i < req->nchanges; i++)
		want_key(v, req->changes[i].key);
	if (req->op == OP_LOCK || req->op == OP_UNLOCK)
		(void)attempt_want_lock(v, req->changes[0].key);
	else if (req->lock.len != 0)
		(void)attempt_want_lock(v, req->lock);
}

static bool begin_attempt(struct txn_run *run)
{
	struct attempt *a = (struct attempt *)run;
	struct job *job = (struct job *)run->task;
	struct round *round = job->round;
	const struct scheduler *r = round->r;
	const struct request *req = run->req;

	a->view = &round->view;
	a->listings = &round->listings;
	a->tag = job->tag;
	a->is_alone = job->is_alone;
	a->is_part = job->is_part;
	a->full = r->probe->code == KV_EFULL ? r->probe->why : NULL;
	a->missed = &job->missed;
	run->memory.budget = r->events.memory;
	run->memory.overdraws = job->drive.is_long;
	run->may_detach = round->listings != NULL &&
			  (req->op == OP_DELETE || req->op == OP_BULK_SET ||
			   req->op == OP_RENAME || request_may_page(req));
	return attempt_begin(a);
}

/* Within the coroutine, if there is one: both calls may be long. */
static int end_attempt(struct txn_run *run, int result)
{
	struct attempt *a = (struct attempt *)run;
	struct job *job = (struct job *)run->task;

	result = attempt_end(run, result);
	job->round->attempt_weight = a->weight;
	if (run->has_missed && !a->needs_own_view)
		want_keys(a->view, job);
	if (result == 0 && a->is_per_tag) {
		job->round->parts =
			tag_groups_new(a->view, a->deletions, &run->txn.writes);
		if (run->req->op == OP_DELETE)
			run->reply.count = 0; /* the parts add theirs */
	}
	return result;
}

/* advance() fetches for all jobs of the round at once. */
static void try_again(struct txn_run *run)
{
	struct job *job = (struct job *)run->task;
	struct round *round = job->round;

	if (!((struct attempt *)run)->needs_own_view ||
	    job->drive.suspended != NULL || round->view.failed != 0) {
		STAILQ_INSERT_TAIL(&round->jobs, job, next);
	} else if (job->is_alone) {
		scheduler_retry(
			round->r, job,
			"a large value keeps being replaced by other clients");
	} else {
		job->is_alone = true;
		scheduler_queue(round->r, job, false);
	}
}

/* The reply of a write waits for the round's commit; that of a read leaves now,
 * unless its client has no room for it. */
static void finish(struct txn_run *run)
{
	struct job *job = (struct job *)run->task;
	const struct reply *reply = &run->reply;
	struct round *round = job->round;
	struct view *v = &round->view;
	size_t size = reply->raw.len + reply_size(reply);

	if (job->writes || v->failed != 0) {
		job->reply = view_alloc(v, sizeof(*reply));
		if (v->failed == 0 && view_charge(v, size) &&
		    !reply_clone(job->reply, reply, &v->memory))
			view_fail(v, err_set(KV_ENOMEM, "out of memory"));
		STAILQ_INSERT_TAIL(&round->done, job, next);
	} else if (size > REPLY_SMALL &&
		   !scheduler_has_room(round->r, job, false)) {
		scheduler_park(round->r, job);
	} else {
		task_reply(&job->task, reply);
		scheduler_free_job(round->r, job);
	}
}

const struct driver_ops round_driver_ops = {
	.size = sizeof(struct attempt),
	.begin = begin_attempt,
	.end = end_attempt,
	.fetch = try_again,
	.commit = finish,
};

static void run_job(struct round *round, struct job *job)
{
	size_t before = round->view.bytes;

	round->attempt_weight = 0;
	if (driver_advance(&round->r->driver, &job->task, &job->drive, NULL) !=
	    0)
		scheduler_fail_job(round->r, job, KV_ENOMEM, err_text());
	round->weight += MAX(round->attempt_weight, round->view.bytes - before);
}

/* ---- the jobs of a round ---- */

static bool is_full(const struct round *round)
{
	return !STAILQ_EMPTY(&round->done) && round->weight > CEPH_WRITE_BYTES;
}

/* Another front end may have applied the request since it arrived here, and the
 * record of that expires. Ceph's timeout can be longer than the record lasts.
 */
static bool is_too_old(const struct job *job)
{
	return job->arrived_ms != 0 && clock_monotonic_ms() - job->arrived_ms >
					       REQUEST_CLIENT_MS / 3 * 2;
}

static void run_jobs(struct round *round)
{
	struct jobs jobs = STAILQ_HEAD_INITIALIZER(jobs);
	struct job *job;

	STAILQ_CONCAT(&jobs, &round->jobs);
	while (round->view.failed == 0 && (job = jobs_take(&jobs)) != NULL) {
		bool is_new = job->drive.suspended == NULL;

		if (is_new && task_cancel_if_abandoned(&job->task))
			scheduler_free_job(round->r, job);
		else if (is_new && is_too_old(job))
			scheduler_fail_job(
				round->r, job, KV_EUNAVAILABLE,
				"the request waited too long for Ceph; see "
				"'ceph status'");
		else if (is_new && is_full(round))
			scheduler_queue(round->r, job, true);
		else
			run_job(round, job);
	}
	STAILQ_CONCAT(&round->jobs, &jobs);
}

/* ---- rounds ---- */

static void wait_while_frozen(struct round *round)
{
	const struct entry *head = &round->view.head;
	struct lane *lane = round->lane;
	uint64_t now;

	if (head->head.state != BUCKET_FROZEN || !round->view.is_changed ||
	    round->view.commit_step != 0)
		return;
	now = clock_monotonic_ms();
	if (lane->frozen_epoch != head->head.epoch) {
		lane->frozen_epoch = head->head.epoch;
		lane->frozen_ms = now;
	}
	lane->is_paused = now - lane->frozen_ms < THAW_MS;
	if (lane->is_paused)
		view_fail(&round->view,
			  err_set(KV_ECONDITION, "the bucket is being split"));
}

static void mind_size(struct round *round)
{
	const struct view *v = &round->view;
	struct lane *lane = round->lane;
	struct scheduler *r = round->r;
	uint64_t count = v->count + v->grown;
	bool is_full = v->head.head.family != 0 ||
		       layout_is_overfull(v->layout, count);

	if (r->is_closing || v->head.kind == ENTRY_NONE)
		return;
	lane->owes_alert |= growth_add(&lane->growth, count, v->added,
				       ceph_omap_limit(v->layout->ceph));
	if (lane->owes_alert ||
	    (is_full && clock_monotonic_ms() - lane->alerted_ms >= ALERT_MS)) {
		lane->alerted_ms = clock_monotonic_ms();
		lane->ticket = keeper_alert(r->keeper, round->hash);
		lane->owes_alert &= lane->ticket == 0;
	}
	if (is_full || lane->owes_alert ||
	    keeper_is_pending(r->keeper, lane->ticket))
		lane->is_paused |= v->grown >= GROWTH_FAST ||
				   v->added >= GROWTH_FAST_BYTES;
}

static void end_round(struct round *round)
{
	struct view *v = &round->view;
	struct lane *lane = round->lane;
	struct scheduler *r = round->r;
	struct job *job;

	STAILQ_FOREACH (job, &round->jobs, next)
		driver_cancel(&r->driver, &job->drive);
	r->version = MAX(r->version, v->version);
	if (v->writes)
		mind_size(round);
	r->round_ended(r->arg, v, round->listings, round->hash);
	/* They would wait as long, one round after the other. */
	if (v->failed == KV_EUNAVAILABLE ||
	    (v->failed == KV_EUNKNOWN && v->writes))
		scheduler_fail_jobs(r, &lane->jobs, KV_EUNAVAILABLE, v->why);
	STAILQ_CONCAT(&round->done, &round->jobs);
	while ((job = jobs_take(&round->done)) != NULL) {
		if (v->failed == KV_ECONDITION) {
			scheduler_retry(r, job, v->why);
		} else if (v->failed != 0) {
			scheduler_fail_job(r, job, v->failed, v->why);
		} else {
			task_reply(&job->task, job->reply);
			scheduler_free_job(r, job);
		}
	}
	for (struct listing *l = round->listings; l != NULL; l = l->next)
		listing_release(l);
	tag_groups_release(round->parts);
	view_release(v);
	free(round);
	lane->rounds--;
	scheduler_make_due(r, lane);
}

static bool fetch(struct round *round)
{
	bool waits = view_fetch(&round->view);

	for (struct listing *l = round->listings; l != NULL && !waits;
	     l = l->next)
		waits = listing_fetch(l);
	return waits;
}

/* A round with listings has one job. False: its client has gone. */
static bool report_listings(struct round *round)
{
	struct job *job = STAILQ_FIRST(&round->jobs);
	uint64_t keys = 0;

	if (task_cancel_if_abandoned(&job->task)) {
		driver_cancel(&round->r->driver, &job->drive);
		tag_groups_release(round->parts);
		round->parts = NULL;
		scheduler_free_job(round->r, jobs_take(&round->jobs));
		return false;
	}
	for (const struct listing *l = round->listings; l != NULL; l = l->next)
		keys += l->passed + l->ready;
	task_progress(&job->task, keys, clock_monotonic_ms());
	return true;
}

/* Only a long job yields, and it has its round to itself. */
static bool is_yielding(const struct round *round)
{
	const struct job *job = STAILQ_FIRST(&round->jobs);
	bool yields = job != NULL && job->drive.stage == DRIVE_YIELDS;

	assert(!yields || STAILQ_NEXT(job, next) == NULL);
	return yields && round->view.failed == 0;
}

/* Goes on until it has to wait. */
static void advance(struct view *v)
{
	struct round *round = (struct round *)v;

	while (v->failed == 0 && !STAILQ_EMPTY(&round->jobs)) {
		if (round->r->is_closing)
			view_fail(v, err_set(KV_EUNAVAILABLE,
					     "the server is stopping"));
		if (round->listings != NULL && !report_listings(round))
			continue;
		if (!is_yielding(round) && fetch(round))
			return;
		run_jobs(round);
		if (is_yielding(round)) {
			yield(round);
			return;
		}
	}
	if (round->parts != NULL && v->failed == 0 && start_parts(round))
		return;
	wait_while_frozen(round);
	while (view_commit(v)) {
		if (v->busy == 0 && round->r->is_closing)
			continue;
		if (v->busy == 0)
			yield(round);
		return;
	}
	end_round(round);
}

void round_continue_all(struct scheduler *r)
{
	struct rounds due = STAILQ_HEAD_INITIALIZER(due);
	struct round *round;

	STAILQ_CONCAT(&due, &r->yielded);
	while ((round = STAILQ_FIRST(&due)) != NULL) {
		STAILQ_REMOVE_HEAD(&due, next);
		advance(&round->view);
	}
}

static bool is_large(const struct job *job)
{
	return job->nkeys > PROGRESS_STEP && request_may_detach(job->task.req);
}

static void join_round(struct round *round, struct job *job)
{
	struct view *v = &round->view;
	struct slice client = job->task.req->once.client;

	job->round = round;
	job->drive = (struct drive){.is_long = is_large(job)};
	STAILQ_INSERT_TAIL(&round->jobs, job, next);
	/* For a batch its tag may tell enough. */
	if (v->writes && job->nkeys >= BATCH_KEYS)
		(void)view_cell(v, NAME_TAG, job->tag);
	else if (!job->drive.is_long)
		want_keys(v, job);
	if (client.len != 0 && v->writes)
		(void)view_cell(v, NAME_CLIENT, client);
}

void round_begin(struct scheduler *r, struct lane *lane)
{
	struct round *round = calloc(1, sizeof(*round));
	struct job *first = jobs_take(&lane->jobs), *job;
	size_t bytes = first->size;

	if (round == NULL) {
		scheduler_fail_job(r, first, KV_ENOMEM, "out of memory");
		return;
	}
	round->view.layout = r->layout;
	round->view.bucket = lane->bucket;
	round->view.writes = first->writes && lane->bucket != NULL;
	round->view.is_lax = first->task.req->op == OP_LOCKS;
	round->view.on_idle = advance;
	round->view.version = r->version;
	round->r = r;
	round->lane = lane;
	round->hash = first->hash;
	STAILQ_INIT(&round->jobs);
	STAILQ_INIT(&round->done);
	join_round(round, first);
	for (unsigned n = 1;
	     n < ROUND_JOBS && !first->is_alone && !first->drive.is_long; n++) {
		job = STAILQ_FIRST(&lane->jobs);
		if (job == NULL || job->is_alone || is_large(job) ||
		    (bytes += job->size) > ROUND_BYTES)
			break;
		join_round(round, jobs_take(&lane->jobs));
	}
	lane->rounds++;
	r->rounds++;
	advance(&round->view);
}
