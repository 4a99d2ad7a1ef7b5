/*
 * progress.h - what a request keeps between runs when it pauses.
 *
 * Whoever can run a request again supplies one, zeroed but for `fetcher`. A
 * request without one never pauses for the reasons below; it blocks.
 *
 * A paused run has changed nothing, and its reply has `paused` set. The request
 * waits for values to be read from disk (`fetch`), for a search (`search`), or
 * only for the next iteration of the event loop. Most operations then start
 * over. A long read saves its position with txn_suspend(), and continues in a
 * snapshot.
 *
 * Threads: inside the coordinator's.
 */
#ifndef TXN_PROGRESS_H
#define TXN_PROGRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Work in one run, in units of about one visited key. */
#define PROGRESS_STEP ((uint64_t)2048)
#define PROGRESS_UNIT_BYTES 512u

/* Work of one connection's long reads in one iteration. */
#define PROGRESS_TURN (4 * PROGRESS_STEP)

struct fetch;
struct fetcher;
struct search_job;

struct progress {
	struct fetcher *fetcher; /* see store/fetch.h; NULL: block instead */
	/* The caller will not run the request again: the coordinator keeps it,
	 * with progress_move(), and replies later. */
	bool hand_over;
	uint64_t spent; /* work in this iteration; the owner resets it */

	/* The rest belongs to one request. */
	bool paused;	  /* at least once */
	bool catches_up;  /* it waits until expired keys have been removed */
	bool is_long;	  /* it waits to run as a coroutine: see pace.h */
	unsigned fetches; /* runs in a row that waited for the disk */
	struct fetch *fetch;
	struct search_job *search; /* see store/search_job.h */
	uint64_t snapshot;	   /* that it reads; 0: none */
	uint64_t done; /* keys or bytes so far, for interim replies */
	void *state;   /* the operation's; see txn_suspend() */
	void (*release)(void *state);
	size_t held; /* bytes that the state holds */
};

/* Frees the operation's state. A store's requests end with
 * store_progress_end() instead. */
void progress_release(struct progress *p);

/* Moves the request's part. */
void progress_move(struct progress *to, struct progress *from);

#endif
