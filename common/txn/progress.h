/*
 * progress.h - what a request keeps between runs when it pauses.
 *
 * A session lends one to each request, zeroed but for `fetcher`, and a request
 * that becomes pending takes its part along. A request without one never pauses
 * for the reasons below; it blocks.
 *
 * A paused run has changed nothing, and its reply is REPLY_PAUSED. The request
 * waits for values to be read from disk (`fetch`), for a search (`search`), or
 * only for the next iteration of the event loop. It then starts over.
 *
 * Threads: inside the coordinator's.
 */
#ifndef TXN_PROGRESS_H
#define TXN_PROGRESS_H

#include <stddef.h>
#include <stdint.h>

/* Work in one run, in the units of txn_pace(). */
#define PROGRESS_STEP ((uint64_t)2048)

/* Work of one connection's requests in one iteration. */
#define PROGRESS_TURN (4 * PROGRESS_STEP)

struct fetch;
struct fetcher;
struct search_job;

struct progress {
	struct fetcher *fetcher; /* see exec/fetch.h; NULL: block instead */
	uint64_t spent; /* work in this iteration; the owner resets it */

	/* The rest belongs to one request. */
	bool paused;	  /* at least once */
	bool catches_up;  /* it waits until expired keys have been removed */
	unsigned fetches; /* runs in a row that waited for the disk */
	struct fetch *fetch;
	struct search_job *search; /* see exec/search_job.h */
	uint64_t done; /* keys or bytes so far, for interim replies */
};

/* Clears the request's part. A store's requests end with progress_release(). */
static inline void progress_reset(struct progress *p)
{
	*p = (struct progress){
		.fetcher = p->fetcher,
		.spent = p->spent,
	};
}

/* Moves the request's part. */
static inline void progress_move(struct progress *to, struct progress *from)
{
	*to = *from;
	progress_reset(from);
}

#endif
