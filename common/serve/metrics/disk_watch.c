/*
 * disk_watch.c - see disk_watch.h.
 */
#include "serve/metrics/disk_watch.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/thread.h"
#include "fs/io_wait.h"

#include <stdio.h>

#define POLL_MS 250u

/* Returns the time until a change is possible. */
static unsigned check(struct disk_watch *w, uint64_t *began_ms)
{
	uint64_t waited = io_wait_longest_ms(), now = clock_monotonic_ms();
	bool stalled = waited >= DISK_STALL_MS;
	unsigned next = stalled ? POLL_MS : DISK_STALL_MS - (unsigned)waited;

	if (stalled == atomic_load(&w->stalled))
		return next;
	if (stalled) {
		*began_ms = now - waited;
		atomic_fetch_add(&w->stalls, 1);
	}
	atomic_store(&w->stalled, stalled);
	log_printf(w->log, w->log_arg,
		   stalled ? "the disk is stalled: a sync or write has been "
			     "hanging for %.1f s"
			   : "the disk is responding again after %.1f s",
		   (double)(now - *began_ms) / 1000);
	return next;
}

static void *thread_main(void *arg)
{
	struct disk_watch *w = arg;
	uint64_t began_ms = 0;

	while (!thread_await(&w->quit, check(w, &began_ms)))
		continue;
	return NULL;
}

int disk_watch_start(struct disk_watch *w,
		     void (*log)(void *arg, const char *line), void *log_arg)
{
	int r;

	w->log = log;
	w->log_arg = log_arg;
	sem_init(&w->quit, 0, 0);
	r = thread_start(&w->thread, thread_main, w);
	if (r != 0) {
		sem_destroy(&w->quit);
		return err_sys(r, "cannot start a thread");
	}
	w->started = true;
	return 0;
}

void disk_watch_stop(struct disk_watch *w)
{
	if (!w->started)
		return;
	sem_post(&w->quit);
	pthread_join(w->thread, NULL);
	sem_destroy(&w->quit);
	w->started = false;
}
