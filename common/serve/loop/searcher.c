/*
 * searcher.c - see searcher.h. Whatever lets a paused request go on wakes all
 * hubs, and they call searcher_start().
 */
#include "serve/loop/searcher.h"

#include "base/clock.h"
#include "exec/search_job.h"
#include "serve/loop/hub.h"
#include "serve/loop/threads.h"
#include "serve/os/worker.h"

#include <stdlib.h>

/* The least time between ticks of the queue. */
#define TICK_MS 50u

struct searcher {
	struct threads *threads;
	struct search_queue *queue;
	struct worker *workers[SEARCH_SLOTS];
	struct search_job *jobs[SEARCH_SLOTS]; /* NULL: that worker is free */
	uint64_t (*indexed)(void *arg);
	void *arg;
	uint64_t ticked_ms;
};

static void run(void *job)
{
	search_job_run(job);
}

static void on_done(void *arg, void *job)
{
	struct searcher *s = arg;

	gate_enter(&s->threads->gate);
	for (unsigned i = 0; i < SEARCH_SLOTS; i++)
		if (s->jobs[i] == job)
			s->jobs[i] = NULL;
	search_job_end(job);
	gate_leave(&s->threads->gate);
	threads_wake(s->threads);
}

int searcher_new(struct searcher **out, struct hub *home,
		 uint64_t (*indexed)(void *arg), void *arg)
{
	struct searcher *s = calloc(1, sizeof(*s));
	int r = 0;

	if (s != NULL)
		s->queue = search_queue_new();
	if (s == NULL || s->queue == NULL) {
		free(s);
		return err_set(KV_ENOMEM, "out of memory");
	}
	s->threads = home->threads;
	s->indexed = indexed;
	s->arg = arg;
	for (unsigned i = 0; i < SEARCH_SLOTS && r == 0; i++)
		r = worker_new(&s->workers[i], home->loop, run, on_done, s);
	if (r != 0)
		searcher_free(s);
	else
		*out = s;
	return r;
}

void searcher_free(struct searcher *s)
{
	for (unsigned i = 0; i < SEARCH_SLOTS; i++)
		if (s->workers[i] != NULL)
			worker_free(s->workers[i]);
	search_queue_free(s->queue);
	free(s);
}

void searcher_set_store(struct searcher *s, struct store *store)
{
	search_queue_set_store(s->queue, store);
}

bool searcher_start(struct searcher *s)
{
	for (unsigned i = 0; i < SEARCH_SLOTS; i++) {
		if (s->jobs[i] != NULL)
			continue;
		s->jobs[i] = search_queue_next(s->queue);
		if (s->jobs[i] != NULL)
			worker_start(s->workers[i], s->jobs[i]);
	}
	if (search_queue_admit(s->queue))
		threads_wake(s->threads);
	return search_queue_lags(s->queue);
}

void searcher_tick(struct searcher *s)
{
	uint64_t now = clock_monotonic_ms();

	if (now < s->ticked_ms + TICK_MS || search_queue_is_empty(s->queue))
		return;
	s->ticked_ms = now;
	search_queue_tick(s->queue, s->indexed(s->arg));
	threads_wake(s->threads);
}

void searcher_interrupt(struct searcher *s)
{
	search_queue_interrupt(s->queue);
}

void searcher_close(struct searcher *s)
{
	search_queue_close(s->queue);
	threads_wake(s->threads);
}

bool searcher_is_quiet(const struct searcher *s)
{
	for (unsigned i = 0; i < SEARCH_SLOTS; i++)
		if (s->jobs[i] != NULL)
			return false;
	return true;
}
