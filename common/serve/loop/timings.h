/*
 * timings.h - how long things take: histograms, and what each loop notes of the
 * requests that it answers.
 *
 * Requests are many and the clock is dear, so it is read once or twice a turn
 * of the loop. What is answered within the turn has taken until the replies of
 * the turn are sent: that is what a client sees of it. A reply that is held
 * keeps the time at which its request came.
 *
 * Threads: a loop writes its own timings; all may read them at any time.
 */
#ifndef SERVE_TIMINGS_H
#define SERVE_TIMINGS_H

#include "proto/protocol.h"
#include "serve/loop/slowest.h"

#include <stdatomic.h>

#define HISTOGRAM_BOUNDS 18u

struct histogram {
	_Atomic uint64_t counts[HISTOGRAM_BOUNDS + 1]; /* the last: longer */
	_Atomic uint64_t sum_ns;
};

/* What the times of bucket i do not exceed. */
extern const uint64_t histogram_bounds_ns[HISTOGRAM_BOUNDS];

/* n things have taken so long. One thread at a time. */
void histogram_add(struct histogram *h, uint64_t ns, uint64_t n);

/* A copy of one or more. Starts with zeros. */
struct histogram_sum {
	uint64_t counts[HISTOGRAM_BOUNDS + 1], count, ns;
};

void histogram_collect(struct histogram_sum *sum, const struct histogram *h);

/* The slow log of a hub; see session/request_log.h. */
struct slow {
	uint64_t limit_ns; /* 0: nothing is logged */
	void (*log)(void *arg, const char *line);
	void *log_arg;
	uint64_t now_ns;     /* when the request at hand was looked at */
	uint64_t second;     /* in which so many lines were written, */
	unsigned said, more; /* and so many were not */
};

/* Of a request whose reply is to come. */
struct slow_request {
	struct session *session;
	uint64_t came_ns, begun_ns, done_ns; /* done: 0 until it has to wait */
	size_t asked;			     /* bytes */
	const char *waits;		     /* for what, since done */
};

/* The requests that one reply answers. */
struct timed {
	uint64_t began_ns;
	struct session *session; /* for the slowest; NULL: it does not count */
	struct key_start key;
	unsigned n;
	unsigned char kinds[FEED_JOINED];
	struct slow_request slow; /* session is NULL: it is not looked at */
};

#define ITERATION_SLOTS 6u
#define ITERATION_SLOT_MS 10000u

/* The longest iterations of an event loop, without the time it slept. */
struct iterations {
	_Atomic uint64_t max_ms;
	/* The last minute, a slot for each period: the period's number in the
	 * high half, its maximum in the low half. */
	_Atomic uint64_t slots[ITERATION_SLOTS];
};

/* An iteration has ended at now_ms. One thread at a time. */
void iterations_note(struct iterations *it, uint64_t took_ms, uint64_t now_ms);

/* The longest of about the last minute. */
uint64_t iterations_recent_ms(const struct iterations *it, uint64_t now_ms);

struct timings {
	struct histogram kinds[REQUEST_KINDS];
	uint64_t now_ns; /* when the clock was read last */
	bool stale;	 /* the loop has slept since */
	/* Answered since then, by kind, and which kinds these are */
	unsigned answered[REQUEST_KINDS];
	unsigned char which[REQUEST_KINDS];
	unsigned nwhich;
	/* Called by timings_end() if timed->slow is in use. */
	void (*slow_end)(const struct timed *timed, size_t told);
	/* ... if it has a session, and has taken SLOWEST_MIN_NS. */
	void (*slowest)(const struct timed *timed, uint64_t took_ns);
};

void timings_init(struct timings *t);

/* Reads the clock: what was answered until now is sent. */
void timings_tick(struct timings *t);

/* To be called before requests are handled. */
static inline void timings_wake(struct timings *t)
{
	if (t->stale)
		timings_tick(t);
}

/* The loop goes to sleep. */
void timings_rest(struct timings *t);

/* The requests of the feed are answered at once. */
void timings_note(struct timings *t, const struct feed *feed);

/* They are not, but begin now; and the reply, of so many bytes, leaves. */
void timings_begin(const struct timings *t, const struct feed *feed,
		   struct timed *timed);
void timings_end(struct timings *t, const struct timed *timed, size_t told);

#endif
