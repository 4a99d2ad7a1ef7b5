/*
 * quorum_group.c - the Raft group of a masterless cluster: a struct primary
 * over the small replicated store in DIR/members, which holds the member list,
 * the locks and the token floor.
 *
 * This file does for that store what a server's committer does for the main
 * one. Syncs and compaction run as jobs on another thread, so reads and writes
 * of keys do not wait for the disk on behalf of a lock. What is logged during
 * one job shares the next sync.
 */
#include "coord/quorum/quorum_impl.h"

/* Segments grow with the number of held locks. */
#define SEGMENT_MIN ((uint64_t)64 << 10)
#define SEGMENT_MAX ((uint64_t)1 << 20)
/* A follower that lags by more, about 2,000 entries, gets a snapshot. */
#define LOG_KEEP ((uint64_t)256 << 10)
/* Between two looks for background work, while nothing is written. */
#define TASK_MS 100u

static uint64_t on_wall_ms(void *arg)
{
	struct quorum *q = arg;

	return q->events.wall_ms(q->events.arg);
}

static int open_store(struct quorum *q)
{
	uint64_t bytes = q->options.group_log_bytes;
	const struct store_options options = {
		.fs = q->options.fs,
		.create = true,
		.replicated = true,
		.segment_min = bytes != 0 ? bytes : SEGMENT_MIN,
		.segment_max = bytes != 0 ? bytes : SEGMENT_MAX,
		.log_keep = bytes != 0 ? bytes : LOG_KEEP,
	};

	return store_open(&q->group.store, q->options.dir, &options);
}

/* ---- jobs ---- */

static bool is_running(const struct group_job *job)
{
	return job->flush != NULL || job->task != NULL;
}

static void run_job(void *arg)
{
	const struct group_job *job = &((struct quorum *)arg)->group.job;

	if (job->flush != NULL)
		store_flush_run(job->flush);
	else
		store_task_run(job->task);
}

static void end_job(void *arg)
{
	struct quorum *q = arg;
	struct quorum_group *g = &q->group;
	const char *why;

	/* A task that has failed is not repeated at once. */
	if (g->job.flush != NULL) {
		(void)store_flush_end(g->store, g->job.flush);
		g->job.task_ms = 0;
	} else if (store_task_end(g->store, g->job.task) == 0) {
		g->job.task_ms = 0;
	}
	g->job.flush = NULL;
	g->job.task = NULL;
	coord_flushed(quorum_group_coord(g), store_failed(g->store, &why));
	quorum_adopt_members(q); /* before the next frame */
}

/* False: there is nothing to do. A task goes first only if a flush came last,
 * so neither kind can starve the other. */
static bool begin_job(struct quorum *q)
{
	struct group_job *job = &q->group.job;
	struct store *store = q->group.store;

	if (!job->flushed_last)
		job->flush = store_flush_begin(store);
	if (job->flush == NULL && q->now >= job->task_ms) {
		job->task_ms = q->now + TASK_MS;
		job->task = store_task_begin(store);
	}
	if (!is_running(job))
		job->flush = store_flush_begin(store);
	job->flushed_last = job->flush != NULL;
	return is_running(job);
}

static void swap_store(struct quorum *q)
{
	struct quorum_group *g = &q->group;
	int r;

	/* What it could not write any more goes with it. */
	(void)store_close(g->store);
	g->store = NULL;
	r = g->job.swap(g->job.swap_arg);
	g->job = (struct group_job){0};
	if (r == 0)
		r = open_store(q);
	if (r != 0)
		quorum_say(q, "cannot replace the member list: %s", err_text());
	replica_set_store(primary_replica(g->primary), g->store);
}

void quorum_group_turn(struct quorum *q)
{
	struct quorum_group *g = &q->group;
	struct coord *c = quorum_group_coord(g);

	if (c->exec.due) {
		c->exec.due = false;
		coord_resume(c);
	}
	coord_turn(c);
	if (g->job.swap != NULL && !is_running(&g->job))
		swap_store(q);
	if (g->store != NULL && !is_running(&g->job) && begin_job(q))
		q->events.start_job(q->events.arg, run_job, end_job, q);
	quorum_adopt_members(q);
}

uint64_t quorum_group_deadline(const struct quorum *q)
{
	const struct replica *r = primary_replica(q->group.primary);

	return r->coord.exec.due ? q->now : replica_deadline(r);
}

/* ---- events of the group ---- */

static bool on_send(void *arg, const struct member *to, struct slice head,
		    struct slice body)
{
	struct quorum *q = arg;

	return q->events.send(q->events.arg, to, head, body);
}

static void on_send_control(void *arg, const struct member *to,
			    struct slice head, struct slice body)
{
	struct quorum *q = arg;

	q->events.send_control(q->events.arg, to, head, body);
}

static struct link_meter *on_meter(void *arg, uint64_t id)
{
	struct quorum *q = arg;

	return q->events.meter(q->events.arg, id);
}

static void on_progress(void *arg)
{
	quorum_send_lock_replies(arg);
}

static void on_lost(void *arg)
{
	quorum_fail_lock_replies(arg);
}

static void on_members(void *arg, const struct members *members)
{
	struct quorum *q = arg;

	q->events.members(q->events.arg, members);
}

static void on_replace_store(void *arg, int (*swap)(void *swap_arg),
			     void *swap_arg)
{
	struct quorum *q = arg;

	q->group.job.swap = swap;
	q->group.job.swap_arg = swap_arg;
}

static void on_start_side_job(void *arg, void (*run)(void *job),
			      void (*done)(void *job), void *job)
{
	struct quorum *q = arg;

	q->events.start_side_job(q->events.arg, run, done, job);
}

static void on_log(void *arg, const char *line)
{
	const struct quorum *q = arg;

	quorum_say(q, "members: %s", line);
}

/* ---- life ---- */

int quorum_group_open(struct quorum *q)
{
	const struct replica_events events = {
		.send = on_send,
		.send_control = on_send_control,
		.meter = on_meter,
		.progress = on_progress,
		.lost = on_lost,
		.members = on_members,
		.replace_store = on_replace_store,
		.start_side_job = on_start_side_job,
		.wall_ms = on_wall_ms,
		.follow_clock = q->events.follow_clock,
		.log = on_log,
		.arg = q,
	};
	int r = open_store(q);

	if (r == 0)
		r = primary_new(&q->group.primary, q->group.store, &q->options,
				&events, q->now);
	return r;
}

void quorum_group_close(struct quorum_group *g)
{
	if (g->primary != NULL)
		coord_free(quorum_group_coord(g));
	if (g->store != NULL)
		(void)store_close(g->store);
}
