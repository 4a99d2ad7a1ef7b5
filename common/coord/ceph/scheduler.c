/*
 * scheduler.c - see scheduler.h. Requests become jobs, which wait in lanes and
 * are carried out in rounds: one read for all jobs of a round, their operations
 * one after the other, one write.
 *
 * A bucket has a lane for reads and one for writes, with one round at a time in
 * each. What arrives meanwhile joins the next. That is group commit, and it
 * keeps a front end's writers from failing each other. If another front end was
 * faster, the jobs go back into the lane, for as long as one call may take.
 */
#include "coord/ceph/scheduler_impl.h"

#include "base/clock.h"
#include "coord/ceph/attempt.h"
#include "ops/ops.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* Rounds at once of jobs without a bucket; each may take much memory. */
#define SPREAD_ROUNDS 4u
#define LONE_ROUNDS 8u

/* So many parked jobs are looked at in each turn; more, with each tick. */
#define PARKED_FEW 1024u

/* ---- jobs end ---- */

void scheduler_free_job(struct scheduler *r, struct job *job)
{
	assert(r->waiting_bytes >= job->size && job->drive.suspended == NULL);
	r->waiting_bytes -= job->size;
	if (!job->is_part)
		task_release(&job->task);
	buf_release(&job->missed);
	free(job);
}

void scheduler_fail_job(struct scheduler *r, struct job *job, int code,
			const char *why)
{
	char text[ERR_TEXT_MAX + 64];

	r->failures++;
	snprintf(text, sizeof(text), "%s%s", why,
		 code == KV_EUNKNOWN
			 ? "; the write may or may not have been applied"
			 : "");
	task_reply(&job->task, &(struct reply){.op = job->task.req->op,
					       .code = code,
					       .message = text});
	scheduler_free_job(r, job);
}

void scheduler_fail_jobs(struct scheduler *r, struct jobs *jobs, int code,
			 const char *why)
{
	struct job *job;

	while ((job = jobs_take(jobs)) != NULL)
		scheduler_fail_job(r, job, code, why);
}

/* ---- lanes ---- */

static void init_lane(struct lane *lane, struct bucket *b, unsigned rounds_max)
{
	*lane = (struct lane){.bucket = b, .rounds_max = rounds_max};
	STAILQ_INIT(&lane->jobs);
}

static void rados_init_lanes(struct scheduler *r)
{
	init_lane(&r->spread, NULL, SPREAD_ROUNDS);
	init_lane(&r->lone, NULL, LONE_ROUNDS);
	STAILQ_INIT(&r->due);
	STAILQ_INIT(&r->paused);
	STAILQ_INIT(&r->yielded);
	STAILQ_INIT(&r->parked);
}

/* A long read of a tag that writers have spoilt takes its turn among them.
 * NULL: no memory. */
static struct lane *lane_of(struct scheduler *r, const struct job *job)
{
	bool with_writers =
		job->writes || (job->is_alone && job->retried_ms != 0);
	struct lane *lanes;
	struct bucket *b;

	if (job->tag.len == 0 || (job->is_alone && !with_writers))
		return job->is_alone ? &r->lone : &r->spread;
	b = layout_find(r->layout, job->hash);
	lanes = b->user;
	if (lanes == NULL) {
		b->user = lanes = calloc(2, sizeof(*lanes));
		if (lanes == NULL)
			return NULL;
		init_lane(&lanes[0], b, 1);
		init_lane(&lanes[1], b, 1);
	}
	return &lanes[with_writers];
}

void scheduler_make_due(struct scheduler *r, struct lane *lane)
{
	assert(lane->rounds <= lane->rounds_max);
	if (lane->is_listed || lane->rounds == lane->rounds_max)
		return;
	lane->is_listed = true;
	STAILQ_INSERT_TAIL(lane->is_paused ? &r->paused : &r->due, lane, next);
	lane->is_paused = false;
}

void scheduler_queue(struct scheduler *r, struct job *job, bool in_front)
{
	struct lane *lane = lane_of(r, job);

	if (lane == NULL) {
		scheduler_fail_job(r, job, KV_ENOMEM, "out of memory");
		return;
	}
	if (in_front)
		STAILQ_INSERT_HEAD(&lane->jobs, job, next);
	else
		STAILQ_INSERT_TAIL(&lane->jobs, job, next);
	scheduler_make_due(r, lane);
}

void scheduler_add_job(struct scheduler *r, struct job *job)
{
	job->hash = layout_hash(r->layout, job->tag);
	r->waiting_bytes += job->size;
	scheduler_queue(r, job, false);
}

void scheduler_park(struct scheduler *r, struct job *job)
{
	STAILQ_INSERT_TAIL(&r->parked, job, next);
	r->nparked++;
}

bool scheduler_has_room(const struct scheduler *r, const struct job *job,
			bool is_next)
{
	return job->task.req->source.stream == 0 ||
	       r->events.has_room(job->task.arg, is_next);
}

static void unpark(struct scheduler *r)
{
	struct jobs jobs = STAILQ_HEAD_INITIALIZER(jobs);
	struct job *job;

	STAILQ_CONCAT(&jobs, &r->parked);
	r->nparked = 0;
	while ((job = jobs_take(&jobs)) != NULL) {
		if (r->is_closing || scheduler_has_room(r, job, true))
			scheduler_queue(r, job, false);
		else
			scheduler_park(r, job);
	}
}

void scheduler_resume(struct scheduler *r)
{
	STAILQ_CONCAT(&r->due, &r->paused);
	unpark(r);
}

void scheduler_retry(struct scheduler *r, struct job *job, const char *why)
{
	uint64_t now = clock_monotonic_ms();
	char text[ERR_TEXT_MAX + 64];

	r->retries++;
	if (job->retried_ms == 0)
		job->retried_ms = now;
	if (now - job->retried_ms <= ceph_timeout_ms(r->layout->ceph)) {
		scheduler_queue(r, job, true);
		return;
	}
	snprintf(text, sizeof(text), "%s; the request had no effect: try again",
		 why);
	scheduler_fail_job(r, job, KV_EUNAVAILABLE, text);
}

void scheduler_start(struct scheduler *r)
{
	struct lane *lane;

	if (r->nparked <= PARKED_FEW)
		unpark(r);
	while ((lane = STAILQ_FIRST(&r->due)) != NULL) {
		assert(lane->is_listed);
		STAILQ_REMOVE_HEAD(&r->due, next);
		while (!STAILQ_EMPTY(&lane->jobs) &&
		       lane->rounds < lane->rounds_max) {
			if (lane->bucket != NULL &&
			    lane->bucket->halves != NULL)
				scheduler_queue(r, jobs_take(&lane->jobs),
						false);
			else
				round_begin(r, lane);
		}
		lane->is_listed = false;
	}
}

/* ---- requests come in ---- */

/* Of requests that wait for Ceph. Beyond it they are refused. */
#define WAITING_MAX ((size_t)512 << 20)

/* Only a single page of a scan is a consistent snapshot, so scans within one
 * hash tag get large pages. */
#define TAG_PAGE_BYTES ((size_t)32 << 20)

/* ---- jobs ---- */

/* What the keys of a request have in common. */
struct survey {
	size_t nkeys;
	struct slice tag;
	bool is_mixed;
};

static void note_tag(struct survey *s, struct slice tag)
{
	s->is_mixed |= s->tag.len != 0 && !slice_eq(s->tag, tag);
	s->tag = tag;
}

static void note_key(void *arg, struct slice key)
{
	struct survey *s = arg;

	if (!key_can_exist(key))
		return;
	note_tag(s, key_tag(key));
	s->nkeys++;
}

static void note_prefix(struct survey *s, struct slice prefix)
{
	s->is_mixed |= !key_has_braces(prefix);
	note_tag(s, key_tag(prefix));
}

/* Fills in what is known before the request runs. */
static int survey(struct job *job, const struct request *req)
{
	struct survey s = {0};
	enum reach reach = request_reach(req, note_key, &s);

	job->writes = !request_traits(req)->reads_only;
	if (req->lock.len != 0)
		note_tag(&s, key_tag(req->lock));
	if (req->op == OP_PUSH) {
		size_t n = request_restores_jobs(req) ? req->nchanges : 1;

		for (size_t i = 0; i < n; i++)
			note_prefix(&s, req->changes[i].key);
	} else if (req->op == OP_LOCK || req->op == OP_UNLOCK) {
		note_tag(&s, key_tag(req->changes->key));
	} else if (req->op == OP_TAKE) {
		note_prefix(&s, req->range.prefix);
		if (req->job.dead.len != 0)
			note_prefix(&s, req->job.dead);
		if (req->job.results.len != 0)
			note_prefix(&s, req->job.results);
	} else if (req->op == OP_RENAME && req->has_range) {
		note_prefix(&s, req->changes[0].key);
		note_prefix(&s, req->changes[1].key);
	} else if (req->has_range || reach == REACH_RANGE) {
		note_prefix(&s, req->range.prefix);
		for (size_t i = 0; i < req->nchanges; i++)
			note_key(&s, req->changes[i].key);
	} else if (reach != REACH_KEYS && !job->writes) {
		s.is_mixed = true;
	}
	job->nkeys = s.nkeys;
	job->tag = s.is_mixed ? slice_of(NULL, 0) : s.tag;
	job->is_alone =
		reach != REACH_KEYS || (job->writes && job->tag.len == 0);
	if (!s.is_mixed || !job->writes)
		return 0;
	if (!req->per_tag || request_has_conditions(req))
		return attempt_refuse_tags(req);
	if (req->once.again)
		return err_set(KV_EUNKNOWN,
			       "write outcome unknown: the first attempt may "
			       "have changed some of the hash tags");
	if (req->op == OP_BULK_SET)
		job->nkeys = 0; /* its parts read them */
	return 0;
}

static int make_job(struct scheduler *r, const struct request *req,
		    coord_reply_fn *fn, void *arg)
{
	struct job *job;
	int code;

	if (r->waiting_bytes > WAITING_MAX)
		return err_set(
			KV_EUNAVAILABLE,
			"too many requests are waiting for Ceph; try again");
	job = malloc(sizeof(*job));
	if (job == NULL)
		return err_set(KV_ENOMEM, "out of memory for a request");
	*job = (struct job){.task = {.fn = fn, .arg = arg}};
	code = task_keep(&job->task, req);
	if (code == 0)
		code = survey(job, job->task.req);
	if (code != 0) {
		scheduler_free_job(r, job);
		return code;
	}
	if (req->op == OP_SCAN && job->tag.len != 0 && req->source.stream != 0)
		job->task.req->reply_max = TAG_PAGE_BYTES;
	job->size = sizeof(*job) + job->task.size;
	if (job->writes && req->once.client.len != 0)
		job->arrived_ms = clock_monotonic_ms();
	scheduler_add_job(r, job);
	return 0;
}

/* ---- the interface ---- */

void scheduler_submit(struct scheduler *r, const struct request *req,
		      coord_reply_fn *fn, void *arg)
{
	int code;

	if (request_traits(req)->local || request_traits(req)->only_publishes) {
		struct view empty = {.layout = r->layout};

		(void)attempt_run(&empty, slice_of(NULL, 0), req, fn, arg);
		code = empty.failed;
		view_release(&empty);
	} else {
		code = make_job(r, req, fn, arg);
	}
	r->failures += code != 0;
	if (code != 0)
		fn(arg, req,
		   &(struct reply){.op = req->op,
				   .code = code,
				   .message = err_text(),
				   .final = code == KV_EUNKNOWN});
}

void scheduler_turn(struct scheduler *r)
{
	round_continue_all(r);
	ceph_poll(r->layout->ceph);
	scheduler_start(r);
}

struct scheduler_stats scheduler_stats(const struct scheduler *r)
{
	return (struct scheduler_stats){r->waiting_bytes, r->rounds, r->retries,
					r->failures};
}

void scheduler_free(struct scheduler *r)
{
	if (r == NULL)
		return;
	r->is_closing = true;
	round_continue_all(r);
	ceph_drain(r->layout->ceph);
	scheduler_resume(r);
	scheduler_start(r);
	driver_release(&r->driver);
	free(r);
}

struct scheduler *scheduler_new(const struct scheduler_options *options)
{
	struct scheduler *r = calloc(1, sizeof(*r));

	if (r == NULL)
		return NULL;
	r->layout = options->layout;
	r->keeper = options->keeper;
	r->probe = options->probe;
	r->events = options->events;
	r->round_ended = options->round_ended;
	r->arg = options->arg;
	r->driver.ops = &round_driver_ops;
	rados_init_lanes(r);
	return r;
}
