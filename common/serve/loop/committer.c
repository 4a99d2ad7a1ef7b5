/*
 * committer.c - see committer.h. Workers for syncs, one for background work,
 * and a tick that does what depends on time.
 */
#include "serve/loop/committer.h"

#include "base/clock.h"
#include "base/err.h"
#include "coord/coord.h"
#include "serve/loop/commit_delay.h"
#include "serve/loop/hub.h"
#include "serve/loop/searcher.h"
#include "serve/loop/threads.h"
#include "serve/os/gate.h"
#include "serve/os/worker.h"
#include "store/pipeline.h"
#include "store/repair/scrub.h"
#include "store/write/flush.h"
#include "txn/txn.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define TICK_MS 100u
#define IDLE_TICKS 20u /* without a request or a task, before it rests */

/* Expired keys removed at a time, so that a tick stays short; while there are
 * more, the next tick comes soon. */
#define EXPIRE_MAX 1000u
#define EXPIRE_AGAIN_MS 1u

/* In place: only up to so many bytes, while syncs take less than this on
 * average, and after so many groups of one client only or while so few requests
 * are reads. */
#define INPLACE_MAX ((size_t)256 << 10)
/* With several clients, a larger group leaves the loop enough to do meanwhile.
 */
#define INPLACE_SHARED_MAX ((size_t)32 << 10)
#define INPLACE_NS 1000000u
#define LONE_GROUPS 16u
#define WRITES_PER_READ 8u
/* So many bytes are synced before their event-loop iteration ends. */
#define EARLY_BYTES ((size_t)24 << 10)

/* Syncs overlap while they take this long on average. A smaller group is not
 * worth a sync of its own: light loads would get slower. */
#define OVERLAP_NS 1000000u
#define OVERLAP_BYTES ((size_t)12 << 10)

/* The longest that a group waits for background work, after the last began. It
 * is well below the time after which a leader takes its disk for hung. */
#define YIELD_NS 200000000u

/* A group weighs an eighth of all before; a storm of reads counts as this. */
#define READS_MAX 64u

/* A sync thread. The thread that runs a flush owns `flush` and `took_ns` until
 * it ends. A flush in place uses the first syncer's fields. */
struct syncer {
	struct committer *committer;
	struct worker *worker;
	struct store_flush *flush; /* NULL: it is free */
	uint64_t took_ns;
};

/* All but the first four is for those inside the gate. */
struct committer {
	struct hub *home;
	struct gate *gate;
	struct committer_events events;
	enum committer_mode mode;
	struct store *store;
	uint64_t last_client;
	unsigned lone_groups;	/* in a row for last_client only */
	uint64_t noted;		/* requests since the last group */
	uint64_t appended;	/* by the store, at the last group */
	uint64_t reads, writes; /* decaying sums, in 256ths */
	uint64_t sync_ns;	/* decaying mean */
	uint64_t began_ns;	/* the last sync */
	struct histogram syncs;
	struct commit_delay delay;
	bool can_gather;
	bool winding_down;
	unsigned syncing;      /* groups that are under way */
	bool told;	       /* that the store has failed */
	bool full;	       /* told that it is */
	bool held;	       /* nothing new is begun */
	bool damaged;	       /* told that values are */
	uint64_t damage_found; /* by then */
	struct syncer syncers[FLUSHES_MAX];
	unsigned nsyncers; /* one, until the disk turns out to be slow */
	struct worker *tasker;
	struct store_task *task; /* what the tasker does, or */
	struct store_scrub *scrub;
	struct searcher *searcher; /* NULL: searches are disabled */
	bool ended;   /* the task has run, and its end waits for a long write */
	bool put_off; /* a long write was under way at the last look */
	bool yields;  /* the next group waits for tasks */
	unsigned tasks_ended; /* since the last group began */
	unsigned idle_ticks;
	bool rests; /* the tick is slow */
	uv_timer_t tick;
	uv_idle_t awake; /* keeps the loop from sleeping while a group waits */
	unsigned nhandles;
};

/* On the sync thread or in place: how long the sync itself takes, without what
 * it has to wait for until its end is noticed. */
static void run_flush(void *job)
{
	struct syncer *s = job;
	uint64_t started = clock_monotonic_ns();

	store_flush_run(s->flush);
	s->took_ns = clock_monotonic_ns() - started;
}

static void run_task(void *job)
{
	struct committer *c = job;

	if (c->task != NULL)
		store_task_run(c->task);
	else
		store_scrub_run(c->scrub);
}

/* From its start until it has been ended inside the gate: the tasker itself is
 * free a little earlier, when another loop may be inside. */
static bool has_task(const struct committer *c)
{
	return c->task != NULL || c->scrub != NULL;
}

/* Inside the gate, as all that follows to on_task_done(). */
static void start_task(struct committer *c)
{
	if (c->winding_down || c->held || has_task(c))
		return;
	c->task = store_task_begin(c->store);
	if (c->task == NULL)
		c->scrub = store_scrub_begin(c->store);
	if (c->task != NULL)
		c->idle_ticks = 0;
	if (c->task != NULL || c->scrub != NULL)
		worker_start(c->tasker, c);
}

/* True: searches wait for background work. */
static bool start_searches(struct committer *c)
{
	return c->searcher != NULL && !c->held && searcher_start(c->searcher);
}

void committer_start_searches(struct committer *c)
{
	if (start_searches(c))
		start_task(c);
}

/* A store may also fail without a flush of its own: in the background, or for
 * want of memory. Whoever waits for what was taken back has to know. */
static void tell_failure(struct committer *c, struct hub *hub)
{
	const char *why;
	bool due;
	int r;

	gate_enter(c->gate);
	r = c->store != NULL ? store_failed(c->store, &why) : 0;
	due = r != 0 && !c->told && !c->syncing;
	c->told = c->told || due;
	gate_leave(c->gate);
	if (due)
		c->events.committed(c->events.arg, hub, r);
}

static void begin_flush(struct committer *c, struct hub *hub);

static void on_task_done(void *arg, void *job)
{
	struct committer *c = arg;
	int r = 0;

	(void)job;
	gate_enter(c->gate);
	/* It would have a long write completed first, in one go. */
	c->ended = c->task != NULL && store_is_in_steps(c->store);
	if (c->ended) {
		gate_leave(c->gate);
		return;
	}
	if (c->task != NULL)
		r = store_task_end(c->store, c->task);
	else if (store_scrub_end(c->store, c->scrub))
		c->events.news(c->events.arg, err_text());
	c->task = NULL;
	c->scrub = NULL;
	c->tasks_ended++;
	/* One that failed is left alone until the next tick. */
	if (r == 0)
		start_task(c);
	(void)start_searches(c);
	if (c->yields)
		begin_flush(c, NULL);
	gate_leave(c->gate);
	if (r != 0)
		c->events.task_failed(c->events.arg);
	tell_failure(c, c->home);
}

static void end_flush(struct syncer *s, struct hub *hub)
{
	struct committer *c = s->committer;
	const char *why;
	int r, failed;

	gate_enter(c->gate);
	if (store_flush_sync_failed(s->flush))
		c->events.news(c->events.arg, err_text());
	r = store_flush_end(c->store, s->flush);
	s->flush = NULL;
	c->syncing--;
	assert((c->syncing != 0) == store_is_flushing(c->store));
	assert(r == 0 || c->syncing == 0);
	/* Writes that are still being synced must not be reported as failed. */
	failed = c->syncing == 0 ? store_failed(c->store, &why) : 0;
	/* It goes on, but without what waited. */
	if (r != 0 && failed == 0)
		threads_take_back(c->home->threads, store_appended(c->store), r,
				  err_text());
	c->sync_ns += s->took_ns / 8 - c->sync_ns / 8;
	histogram_add(&c->syncs, s->took_ns, 1);
	c->told = c->told || failed != 0;
	start_task(c);
	(void)start_searches(c);
	/* The disk need not wait while the replies are sent. */
	if (r == 0 && failed == 0 && c->home->node == NULL)
		committer_start_early(c);
	gate_leave(c->gate);
	c->events.committed(c->events.arg, hub, failed);
}

static bool overlaps(const struct committer *c)
{
	return c->mode == COMMITTER_OVERLAP ||
	       (c->mode == COMMITTER_AUTO && c->sync_ns >= OVERLAP_NS);
}

static void on_flush_done(void *arg, void *job);

/* On the home loop. */
static int add_syncer(struct committer *c)
{
	struct syncer *s = &c->syncers[c->nsyncers];
	int r = worker_new(&s->worker, c->home->loop, run_flush, on_flush_done,
			   c);

	s->committer = c;
	c->nsyncers += r == 0;
	return r;
}

/* In a cluster it is not the sync alone that clients wait for. */
static bool gathers(const struct committer *c)
{
	return c->can_gather && c->home->node == NULL && !c->winding_down;
}

static void on_flush_done(void *arg, void *job)
{
	struct committer *c = arg;
	bool grows;

	end_flush(job, c->home);
	gate_enter(c->gate);
	grows = gathers(c) && commit_delay_hopes(&c->delay);
	gate_leave(c->gate);
	/* Else the turn's end goes on, when the replies have been sent. */
	if (!grows)
		committer_run(c, c->home);
}

static uint64_t decay(uint64_t sum, uint64_t n)
{
	return sum - sum / 8 + n * 256 / 8;
}

/* What kinds of requests led to the group that begins. */
static void observe_group(struct committer *c)
{
	uint64_t appended = store_appended(c->store);
	/* Less than before: entries of a replicated log were truncated. */
	uint64_t writes = appended > c->appended ? appended - c->appended : 0;
	uint64_t reads = c->noted > writes ? c->noted - writes : 0;

	c->reads = decay(c->reads, reads < READS_MAX ? reads : READS_MAX);
	c->writes = decay(c->writes, writes);
	c->appended = appended;
	c->noted = 0;
	if (c->lone_groups < LONE_GROUPS)
		c->lone_groups++;
}

static bool runs_in_place(struct committer *c, size_t waiting)
{
	bool lone, writing;

	switch (c->mode) {
	case COMMITTER_INPLACE:
		return true;
	case COMMITTER_THREAD:
	case COMMITTER_OVERLAP:
		return false;
	case COMMITTER_AUTO:
		break;
	}
	if (c->home->node != NULL) /* a slow sync would delay heartbeats */
		return false;
	if (store_is_building(c->store)) /* the loop has more to do */
		return false;
	lone = c->lone_groups == LONE_GROUPS;
	/* A sync may queue behind what background work writes. */
	writing = c->reads * WRITES_PER_READ <= c->writes && c->task == NULL;
	return (lone ? waiting <= INPLACE_MAX
		     : writing && waiting <= INPLACE_SHARED_MAX) &&
	       c->sync_ns < INPLACE_NS &&
	       !store_flush_opens_file(c->syncers[0].flush);
}

static void on_awake(uv_idle_t *idle)
{
	(void)idle;
}

/* The next group is to grow first: the loop looks for more and comes back. */
static bool waits_for_more(struct committer *c, size_t waiting)
{
	bool waits =
		gathers(c) && waiting != 0 && waiting < INPLACE_MAX &&
		!c->syncing &&
		commit_delay_waits(&c->delay, clock_monotonic_ns(), c->sync_ns);

	if (waits)
		uv_idle_start(&c->awake, on_awake);
	else if (c->can_gather)
		uv_idle_stop(&c->awake);
	return waits;
}

static void on_synced_in_place(void *arg, struct hub *hub);

static void note_begun(struct committer *c)
{
	c->syncing++;
	c->tasks_ended = 0;
	c->began_ns = clock_monotonic_ns();
	commit_delay_next(&c->delay);
	observe_group(c);
}

/* Begins the next group while others are under way, if that is worth it. */
static void flush_beside(struct committer *c)
{
	bool is_paced = c->mode != COMMITTER_OVERLAP;
	struct syncer *s = c->syncers;

	if (!overlaps(c) || c->syncing == c->nsyncers ||
	    (is_paced &&
	     clock_monotonic_ns() < c->began_ns + c->sync_ns / FLUSHES_MAX))
		return;
	while (s->flush != NULL)
		s++;
	s->flush = store_flush_overlap(c->store, is_paced ? OVERLAP_BYTES : 0);
	if (s->flush == NULL)
		return;
	note_begun(c);
	worker_start(s->worker, s);
}

/* Backpressure, for a compaction that has fallen behind. A task that has ended
 * may itself be waiting for a commit. */
static bool tasks_go_first(const struct committer *c)
{
	return c->task != NULL && !c->ended &&
	       c->tasks_ended < store_tasks_per_flush(c->store) &&
	       clock_monotonic_ns() - c->began_ns < YIELD_NS;
}

/* Begins the next group. `hub` may sync it in place, unless it is NULL. */
static void flush_now(struct committer *c, struct hub *hub, size_t waiting)
{
	struct syncer *s = &c->syncers[0];
	const struct blocking_call in_place = {run_flush, on_synced_in_place,
					       s};

	c->yields = tasks_go_first(c);
	if (c->yields)
		return;
	if (c->syncing != 0) {
		flush_beside(c);
		return;
	}
	s->flush = store_flush_begin(c->store);
	if (s->flush == NULL)
		return;
	note_begun(c);
	if (hub != NULL && runs_in_place(c, waiting))
		threads_block(hub, &in_place);
	else
		worker_start(s->worker, s);
}

static void begin_flush(struct committer *c, struct hub *hub)
{
	size_t waiting = c->held ? 0 : store_waiting(c->store);

	if (!waits_for_more(c, waiting) && waiting != 0)
		flush_now(c, hub, waiting);
}

void committer_start_early(struct committer *c)
{
	size_t waiting = c->held ? 0 : store_waiting(c->store);

	if (waiting >= (overlaps(c) ? OVERLAP_BYTES : EARLY_BYTES) &&
	    c->home->node == NULL && c->mode != COMMITTER_INPLACE &&
	    c->lone_groups < LONE_GROUPS)
		flush_now(c, NULL, waiting);
}

static void on_synced_in_place(void *arg, struct hub *hub)
{
	struct syncer *s = arg;
	struct committer *c = s->committer;

	end_flush(s, hub);
	if (c->gate->open)
		return;
	/* What other loops wrote meanwhile must not keep this one syncing. */
	gate_enter(c->gate);
	begin_flush(c, NULL);
	gate_leave(c->gate);
}

static void on_tick(uv_timer_t *timer);

/* Only one iteration may lie between two long writes. The tick would miss it,
 * and background work would starve. */
static void run_between_writes(struct committer *c)
{
	bool was = c->put_off, ended;

	gate_enter(c->gate);
	c->put_off = c->store != NULL && store_is_in_steps(c->store);
	ended = c->ended;
	if (was && !c->put_off && !ended)
		start_task(c);
	gate_leave(c->gate);
	if (!was || c->put_off)
		return;
	if (ended)
		on_task_done(c, c);
	uv_timer_start(&c->tick, on_tick, 0, 0);
}

static void set_resting(struct committer *c, bool rests)
{
	if (c->rests != rests)
		c->events.rests(c->events.arg, rests);
	c->rests = rests;
}

/* Ends the rest, on the home loop. */
static void wake(struct committer *c, struct hub *hub)
{
	if (hub != c->home) {
		uv_async_send(&c->home->mailbox.wake);
		return;
	}
	set_resting(c, false);
	uv_timer_start(&c->tick, on_tick, TICK_MS, 0);
}

void committer_run(struct committer *c, struct hub *hub)
{
	if (hub == c->home)
		run_between_writes(c);
	gate_enter(c->gate);
	if (c->rests && c->idle_ticks == 0)
		wake(c, hub);
	/* If this fails, fewer syncs overlap. */
	if (c->syncing == c->nsyncers && c->nsyncers < FLUSHES_MAX &&
	    hub == c->home && overlaps(c))
		(void)add_syncer(c);
	begin_flush(c, hub);
	gate_leave(c->gate);
	tell_failure(c, hub);
}

void committer_note(struct committer *c, uint64_t who, uint64_t requests)
{
	c->noted += requests;
	c->idle_ticks = 0;
	if (c->last_client == who)
		return;
	c->last_client = who;
	c->lone_groups = 0;
}

const struct histogram *committer_syncs(const struct committer *c)
{
	return &c->syncs;
}

void committer_join(struct committer *c, uint64_t *group)
{
	commit_delay_join(&c->delay, group);
}

static void tell_room(struct committer *c)
{
	char line[ERR_TEXT_MAX + 32];
	const char *why;

	if (c->full == store_is_full(c->store, &why))
		return;
	c->full = !c->full;
	snprintf(line, sizeof(line), "the store is full: %s", why);
	c->events.news(c->events.arg,
		       c->full ? line : "the store is no longer full");
}

static void tell_damage(struct committer *c)
{
	size_t n = store_damaged(c->store);
	uint64_t found = store_damage_found(c->store);
	char line[ERR_TEXT_MAX], key[KEY_TEXT_MAX];

	if (found == c->damage_found && c->damaged == (n != 0))
		return;
	c->damage_found = found;
	c->damaged = n != 0;
	if (n != 0)
		snprintf(line, sizeof(line),
			 "the value of '%s' is damaged in this store (%zu "
			 "damaged in total)",
			 key_text(store_damaged_key(c->store, n - 1), key), n);
	else
		snprintf(line, sizeof(line),
			 "no damaged values remain (%llu found so far)",
			 (unsigned long long)found);
	c->events.news(c->events.arg, line);
}

static bool may_rest(const struct committer *c)
{
	return c->store != NULL && c->home->coord != NULL &&
	       c->home->coord->rests && !c->syncing && c->task == NULL &&
	       (c->searcher == NULL || searcher_is_quiet(c->searcher)) &&
	       store_may_rest(c->store, RESTING_TICK_MS);
}

static void on_tick(uv_timer_t *timer)
{
	struct committer *c = timer->data;
	bool more = false;

	if (c->ended)
		on_task_done(c, c);
	gate_enter(c->gate);
	if (!c->winding_down && !c->held) {
		more = store_reclaim_beside_task(c->store);
		more = store_expire_step(c->store, EXPIRE_MAX) || more;
		more = store_load_step(c->store) || more;
	}
	if (!c->winding_down && c->home->coord != NULL) {
		coord_tick(c->home->coord, clock_monotonic_ms());
		more = more || c->home->coord->backlog;
		if (c->home->coord->exec.due)
			uv_async_send(&c->home->mailbox.wake);
	}
	start_task(c);
	if (c->searcher != NULL)
		searcher_tick(c->searcher);
	if (c->store != NULL && !store_is_in_steps(c->store))
		tell_damage(c);
	if (c->store != NULL)
		tell_room(c);
	if (more || c->idle_ticks < IDLE_TICKS)
		c->idle_ticks = more ? 0 : c->idle_ticks + 1;
	set_resting(c, c->idle_ticks == IDLE_TICKS && may_rest(c));
	gate_leave(c->gate);
	uv_timer_start(timer, on_tick,
		       more	  ? EXPIRE_AGAIN_MS
		       : c->rests ? RESTING_TICK_MS
				  : TICK_MS,
		       0);
}

int committer_new(struct committer **out, struct hub *home, struct store *store,
		  enum committer_mode mode,
		  const struct committer_events *events)
{
	struct committer *c = calloc(1, sizeof(*c));
	uv_loop_t *loop = home->loop;
	int r;

	if (c == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	c->home = home;
	c->gate = &home->threads->gate;
	c->mode = mode;
	c->events = *events;
	committer_set_store(c, store);
	commit_delay_init(&c->delay);
	c->can_gather = c->gate->open && sysconf(_SC_NPROCESSORS_ONLN) > 1;
	r = add_syncer(c);
	if (r != 0)
		goto err;
	r = worker_new(&c->tasker, loop, run_task, on_task_done, c);
	if (r != 0)
		goto err_after_syncer;
	worker_set_background(c->tasker);
	uv_timer_init(loop, &c->tick);
	uv_idle_init(loop, &c->awake);
	c->tick.data = c->awake.data = c;
	c->nhandles = 2;
	uv_timer_start(&c->tick, on_tick, TICK_MS, 0);
	*out = c;
	return 0;

err_after_syncer:
	worker_free(c->syncers[0].worker);
err:
	free(c);
	return r;
}

int committer_serve_searches(struct committer *c,
			     uint64_t (*indexed)(void *arg), void *arg)
{
	int r = searcher_new(&c->searcher, c->home, indexed, arg);

	if (r == 0)
		searcher_set_store(c->searcher, c->store);
	return r;
}

void committer_hold(struct committer *c, bool on)
{
	if (on && c->searcher != NULL)
		searcher_interrupt(c->searcher);
	c->held = on || c->store == NULL;
}

bool committer_is_quiet(const struct committer *c)
{
	return !c->syncing && !has_task(c) &&
	       (c->searcher == NULL || searcher_is_quiet(c->searcher));
}

void committer_set_store(struct committer *c, struct store *store)
{
	assert(committer_is_quiet(c));
	c->store = store;
	if (c->searcher != NULL)
		searcher_set_store(c->searcher, store);
	if (store != NULL)
		c->appended = store_appended(store);
	c->held = store == NULL;
}

void committer_wind_down(struct committer *c)
{
	gate_enter(c->gate);
	c->winding_down = true;
	if (c->searcher != NULL)
		searcher_close(c->searcher);
	gate_leave(c->gate);
}

bool committer_is_idle(struct committer *c)
{
	bool idle;

	gate_enter(c->gate);
	idle = committer_is_quiet(c) &&
	       (c->store == NULL ||
		(store_waiting(c->store) == 0 && !store_is_in_steps(c->store)));
	gate_leave(c->gate);
	return idle;
}

static void on_closed(uv_handle_t *handle)
{
	struct committer *c = handle->data;

	if (--c->nhandles == 0)
		free(c);
}

void committer_free(struct committer *c)
{
	assert(committer_is_idle(c));
	for (unsigned i = 0; i < c->nsyncers; i++)
		worker_free(c->syncers[i].worker);
	worker_free(c->tasker);
	if (c->searcher != NULL)
		searcher_free(c->searcher);
	uv_close((uv_handle_t *)&c->tick, on_closed);
	uv_close((uv_handle_t *)&c->awake, on_closed);
}
