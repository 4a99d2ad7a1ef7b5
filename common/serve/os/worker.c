/*
 * worker.c - see worker.h. A mailbox of one job: there is never a second one,
 * so there is no queue.
 */
#include "serve/os/worker.h"

#include "base/err.h"
#include "base/process.h"
#include "base/thread.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

struct worker {
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	worker_run_fn *run;
	worker_done_fn *on_done;
	void *arg;
	/* lock: */
	void *handed; /* waits to be picked up */
	void *result; /* done, waits for the loop */
	bool busy;    /* from worker_start() until on_done */
	bool quitting;
	bool to_background;
	uv_async_t done;
};

/* Since Linux 6.12 a thread that wakes up preempts one with a longer time
 * slice; older kernels ignore the slice. See sched_setattr(2), whose structure
 * glibc declares only since 2.41. A failure costs only latency. */
static void lengthen_slice(void)
{
	const struct {
		uint32_t size, policy;
		uint64_t flags;
		int32_t nice;
		uint32_t priority;
		uint64_t runtime_ns, deadline, period;
	} attr = {.size = sizeof(attr),
		  .policy = SCHED_BATCH,
		  .nice = getpriority(PRIO_PROCESS, 0),
		  .runtime_ns = 50000000};

	if (!process_is_filtered() && sched_getscheduler(0) == SCHED_OTHER)
		(void)syscall(SYS_sched_setattr, 0, &attr, 0);
}

static void *thread_main(void *arg)
{
	struct worker *w = arg;
	void *job;

	pthread_mutex_lock(&w->lock);
	for (;;) {
		while (w->handed == NULL && !w->quitting)
			pthread_cond_wait(&w->wake, &w->lock);
		if (w->handed == NULL)
			break;
		job = w->handed;
		w->handed = NULL;
		if (w->to_background)
			lengthen_slice();
		w->to_background = false;
		pthread_mutex_unlock(&w->lock);
		w->run(job);
		pthread_mutex_lock(&w->lock);
		w->result = job;
		pthread_mutex_unlock(&w->lock);
		uv_async_send(&w->done);
		pthread_mutex_lock(&w->lock);
	}
	pthread_mutex_unlock(&w->lock);
	return NULL;
}

static void on_async(uv_async_t *async)
{
	struct worker *w = async->data;
	void *job;

	pthread_mutex_lock(&w->lock);
	job = w->result;
	w->result = NULL;
	if (job != NULL)
		w->busy = false;
	pthread_mutex_unlock(&w->lock);
	if (job != NULL)
		w->on_done(w->arg, job);
}

static void on_closed(uv_handle_t *handle)
{
	struct worker *w = handle->data;

	pthread_cond_destroy(&w->wake);
	pthread_mutex_destroy(&w->lock);
	free(w);
}

int worker_new(struct worker **out, uv_loop_t *loop, worker_run_fn *run,
	       worker_done_fn *on_done, void *arg)
{
	struct worker *w = calloc(1, sizeof(*w));
	int r;

	if (w == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	w->run = run;
	w->on_done = on_done;
	w->arg = arg;
	r = uv_async_init(loop, &w->done, on_async);
	if (r != 0) {
		free(w);
		return err_sys(-r,
			       "cannot set up notifications between threads");
	}
	w->done.data = w;
	pthread_mutex_init(&w->lock, NULL);
	pthread_cond_init(&w->wake, NULL);
	r = thread_start(&w->thread, thread_main, w);
	if (r != 0) {
		uv_close((uv_handle_t *)&w->done, on_closed);
		return err_sys(r, "cannot start a thread");
	}
	*out = w;
	return 0;
}

void worker_set_background(struct worker *w)
{
	pthread_mutex_lock(&w->lock);
	w->to_background = true;
	pthread_mutex_unlock(&w->lock);
}

void worker_start(struct worker *w, void *job)
{
	pthread_mutex_lock(&w->lock);
	assert(!w->busy);
	w->busy = true;
	w->handed = job;
	pthread_mutex_unlock(&w->lock);
	/* After the unlock: it may preempt us, and would block on the mutex. */
	pthread_cond_signal(&w->wake);
}

void worker_free(struct worker *w)
{
	pthread_mutex_lock(&w->lock);
	assert(!w->busy);
	w->quitting = true;
	pthread_cond_signal(&w->wake);
	pthread_mutex_unlock(&w->lock);
	pthread_join(w->thread, NULL);
	uv_close((uv_handle_t *)&w->done, on_closed);
}
