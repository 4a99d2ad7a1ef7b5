/*
 * sim_loop.c - the event loop and the threads of a simulated server, in virtual
 * time. See sim_wrap.h.
 *
 * A handle keeps its state in the members that libuv would use. A job for
 * another thread runs on this one, at its start or at its end; the loop goes on
 * in between. The loop is always that of the current node.
 */
#include "check/sim/sim_wrap.h"

#include "serve/os/worker.h"

#include <assert.h>

/* The longest that a job other than a sync takes, in runs with and without
 * slow jobs. */
#define SLOW_JOB_US 8000u
#define JOB_US 100u

struct worker {
	worker_run_fn *run;
	worker_done_fn *on_done;
	void *arg;
	bool syncs;
};

/* Of a worker, or else of the thread pool: then `arg` is a uv_work_t. */
struct sim_job {
	TAILQ_ENTRY(sim_job) next;
	const struct worker *worker;
	void *arg;
	uint64_t end_us;
	bool has_run;
};

/* ---- handles ---- */

void sim_handle_init(uv_loop_t *loop, void *handle, uv_handle_type type)
{
	uv_handle_t *h = handle;

	h->loop = loop;
	h->type = type;
	h->flags = 0;
}

static int add_event(uv_loop_t *loop, void *handle, uv_handle_type type)
{
	struct sim_loop *l = &sim_current->loop;

	sim_handle_init(loop, handle, type);
	l->events = sim_grow(l->events, &l->events_cap, l->nevents + 1,
			     sizeof(uv_handle_t *));
	l->events[l->nevents++] = handle;
	return 0;
}

WRAP(int, uv_is_active, const uv_handle_t *h)
{
	return h->flags == HANDLE_ACTIVE;
}

WRAP(int, uv_is_closing, const uv_handle_t *h)
{
	return (h->flags & HANDLE_CLOSING) != 0;
}

WRAP(void, uv_close, uv_handle_t *h, uv_close_cb fn)
{
	struct sim_loop *l = &sim_current->loop;

	assert(!uv_is_closing(h));
	if (h->type == UV_TCP || h->type == UV_NAMED_PIPE)
		sim_socket_close(sim_current->net->sockets[h->u.fd]);
	h->flags = HANDLE_CLOSING;
	h->close_cb = fn;
	h->next_closing = l->closing;
	l->closing = h;
}

static void finish_closing(struct sim_loop *l)
{
	uv_handle_t *h = l->closing, *next;
	size_t kept = 0;

	if (h == NULL)
		return;
	for (size_t i = 0; i < l->nevents; i++)
		if (!uv_is_closing(l->events[i]))
			l->events[kept++] = l->events[i];
	l->nevents = kept;
	for (l->closing = NULL; h != NULL; h = next) {
		next = h->next_closing;
		if (h->close_cb != NULL)
			h->close_cb(h);
	}
}

WRAP(int, uv_timer_init, uv_loop_t *loop, uv_timer_t *timer)
{
	return add_event(loop, timer, UV_TIMER);
}

WRAP(int, uv_timer_start, uv_timer_t *timer, uv_timer_cb fn, uint64_t ms,
     uint64_t repeat_ms)
{
	timer->flags |= HANDLE_ACTIVE;
	timer->timer_cb = fn;
	timer->timeout = sim_node_ms(sim_current) + ms;
	timer->repeat = repeat_ms;
	return 0;
}

WRAP(int, uv_timer_stop, uv_timer_t *timer)
{
	timer->flags &= HANDLE_CLOSING;
	return 0;
}

WRAP(int, uv_async_init, uv_loop_t *loop, uv_async_t *async, uv_async_cb fn)
{
	async->async_cb = fn;
	return add_event(loop, async, UV_ASYNC);
}

WRAP(int, uv_async_send, uv_async_t *async)
{
	async->flags |= HANDLE_ACTIVE;
	return 0;
}

WRAP(int, uv_prepare_init, uv_loop_t *loop, uv_prepare_t *prepare)
{
	sim_handle_init(loop, prepare, UV_PREPARE);
	return 0;
}

WRAP(int, uv_prepare_start, uv_prepare_t *prepare, uv_prepare_cb fn)
{
	prepare->prepare_cb = fn;
	sim_current->loop.prepare = prepare;
	return 0;
}

/* The check handle only times iterations, and a node never starts the idle
 * handle: neither is called. */
WRAP(int, uv_check_init, uv_loop_t *loop, uv_check_t *check)
{
	sim_handle_init(loop, check, UV_CHECK);
	return 0;
}

WRAP(int, uv_idle_init, uv_loop_t *loop, uv_idle_t *idle)
{
	sim_handle_init(loop, idle, UV_IDLE);
	return 0;
}

WRAP(int, uv_check_start, uv_check_t *check, uv_check_cb fn)
{
	check->check_cb = fn;
	return 0;
}

WRAP(int, uv_idle_stop, uv_idle_t *idle)
{
	assert(idle->flags == 0);
	return 0;
}

/* ---- jobs ---- */

static void run_job(struct sim_job *job)
{
	if (job->has_run)
		return;
	job->has_run = true;
	if (job->worker != NULL)
		job->worker->run(job->arg);
	else
		((uv_work_t *)job->arg)->work_cb(job->arg);
}

static void start_job(const struct worker *worker, void *arg)
{
	struct sim_node *n = sim_current;
	struct sim_net *net = n->net;
	struct sim_job *job = sim_new(sizeof(*job));
	bool slow = net->options.step != 0 || net->options.jobs;

	*job = (struct sim_job){.worker = worker, .arg = arg};
	job->end_us = net->now_us;
	if (worker != NULL && worker->syncs)
		job->end_us +=
			n->slow_us + sim_between(net, net->weather.flush_min,
						 net->weather.flush_max);
	else
		job->end_us += 1 + sim_draw(net, slow ? SLOW_JOB_US : JOB_US);
	TAILQ_INSERT_TAIL(&n->loop.jobs, job, next);
	/* A crash before the end finds it done, or not begun. A server that is
	 * being closed waits for its jobs. */
	if (!n->up || (worker != NULL && sim_draw(net, 2) == 0))
		run_job(job);
}

static void end_jobs(struct sim_node *n)
{
	struct sim_job *job, *next;

	for (job = TAILQ_FIRST(&n->loop.jobs); job != NULL; job = next) {
		next = TAILQ_NEXT(job, next);
		if (n->up && MAX(job->end_us, n->hung_us) > n->net->now_us)
			continue;
		TAILQ_REMOVE(&n->loop.jobs, job, next);
		run_job(job);
		if (job->worker != NULL)
			job->worker->on_done(job->worker->arg, job->arg);
		else
			((uv_work_t *)job->arg)->after_work_cb(job->arg, 0);
		free(job);
	}
}

WRAP(int, uv_queue_work, uv_loop_t *loop, uv_work_t *work, uv_work_cb run,
     uv_after_work_cb done)
{
	work->loop = loop;
	work->work_cb = run;
	work->after_work_cb = done;
	start_job(NULL, work);
	return 0;
}

WRAP(int, worker_new, struct worker **out, uv_loop_t *loop, worker_run_fn *run,
     worker_done_fn *on_done, void *arg)
{
	struct sim_loop *l = &sim_current->loop;

	(void)loop;
	if (l->run_sync == NULL) /* committer_new() creates a syncer first */
		l->run_sync = run;
	*out = sim_new(sizeof(**out));
	**out = (struct worker){run, on_done, arg, run == l->run_sync};
	return 0;
}

WRAP(void, worker_set_background, struct worker *w)
{
	(void)w;
}

WRAP(void, worker_start, struct worker *w, void *job)
{
	start_job(w, job);
}

WRAP(void, worker_free, struct worker *w)
{
	free(w);
}

/* ---- the loop ---- */

WRAP(int, uv_loop_init, uv_loop_t *loop)
{
	(void)loop;
	sim_current->loop = (struct sim_loop){0};
	TAILQ_INIT(&sim_current->loop.jobs);
	return 0;
}

WRAP(uint64_t, uv_now, const uv_loop_t *loop)
{
	(void)loop;
	return sim_node_ms(sim_current);
}

WRAP(void, uv_update_time, uv_loop_t *loop)
{
	(void)loop;
}

/* Only threads_close() calls it, to let go of the handles. */
WRAP(int, uv_run, uv_loop_t *loop, uv_run_mode mode)
{
	struct sim_loop *l = &sim_current->loop;

	(void)loop;
	assert(mode == UV_RUN_DEFAULT && !sim_current->up);
	while (l->closing != NULL || !TAILQ_EMPTY(&l->jobs)) {
		end_jobs(sim_current);
		finish_closing(l);
	}
	return 0;
}

WRAP(int, uv_loop_close, uv_loop_t *loop)
{
	(void)loop;
	assert(sim_current->loop.nevents == 0);
	free(sim_current->loop.events);
	return 0;
}

static void fire_events(struct sim_loop *l, uint64_t now_ms)
{
	for (size_t i = 0; i < l->nevents; i++) {
		uv_handle_t *h = l->events[i];
		uv_timer_t *timer = (uv_timer_t *)h;

		if (h->flags != HANDLE_ACTIVE)
			continue;
		if (h->type == UV_ASYNC) {
			h->flags = 0;
			((uv_async_t *)h)->async_cb((uv_async_t *)h);
		} else if (timer->timeout <= now_ms) {
			h->flags = timer->repeat != 0 ? HANDLE_ACTIVE : 0;
			timer->timeout = now_ms + timer->repeat;
			timer->timer_cb(timer);
		}
	}
}

/* What is due at once takes a microsecond, so that it cannot stop time. */
static uint64_t next_due_us(const struct sim_node *n)
{
	const struct sim_loop *l = &n->loop;
	uint64_t now = n->net->now_us, offset = sim_node_us(n) - now;
	uint64_t due = l->closing != NULL ? 0 : UINT64_MAX;
	const struct sim_job *job;

	for (size_t i = 0; i < l->nevents; i++) {
		const uv_timer_t *timer = (const uv_timer_t *)l->events[i];

		if (l->events[i]->flags != HANDLE_ACTIVE)
			continue;
		if (l->events[i]->type == UV_ASYNC)
			return now + 1;
		due = MIN(due, timer->timeout * 1000 - offset);
	}
	TAILQ_FOREACH (job, &l->jobs, next)
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): unlinked */
		due = MIN(due, MAX(job->end_us, n->hung_us));
	return MAX(due, now + 1);
}

void sim_loop_iterate(struct sim_node *n)
{
	struct sim_loop *l = &n->loop;

	sim_current = n;
	/* A wake-up from the last iteration is older than the input. */
	fire_events(l, sim_node_ms(n));
	sim_sockets_poll();
	end_jobs(n);
	finish_closing(l);
	l->prepare->prepare_cb(l->prepare);
	l->due_us = next_due_us(n);
}
