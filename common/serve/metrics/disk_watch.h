/*
 * disk_watch.h - detects and logs disk stalls: a write, sync or other file
 * operation of the server that has not returned after DISK_STALL_MS.
 *
 * It has its own thread, because the event loop may be the one that is blocked.
 *
 * Threads: any may read `stalled` and `stalls`.
 */
#ifndef SERVE_DISK_WATCH_H
#define SERVE_DISK_WATCH_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdint.h>

/* Longer than a loaded disk takes, shorter than a client's default timeout. */
#define DISK_STALL_MS 3000u

/* Zeroed at first. */
struct disk_watch {
	atomic_bool stalled;
	_Atomic uint64_t stalls; /* since the start */
	void (*log)(void *arg, const char *line);
	void *log_arg;
	pthread_t thread;
	sem_t quit;
	bool started;
};

/* `log` is called on the new thread. 0 or KV_E... with err_text(). */
int disk_watch_start(struct disk_watch *w,
		     void (*log)(void *arg, const char *line), void *log_arg);
/* Does nothing if it was not started. */
void disk_watch_stop(struct disk_watch *w);

#endif
