/*
 * tailer.h - follows the upstream's changes into the copy, a bounded step in
 * each iteration, and knows how far behind that is.
 *
 * If the stream fails, it subscribes again from the stored cursor. If the local
 * store refuses a write, it keeps the batch and retries. If a local value is
 * damaged, it copies everything again.
 */
#ifndef COORD_MIRROR_TAILER_H
#define COORD_MIRROR_TAILER_H

#include "coord/mirror/copy.h"

struct tailer {
	struct coord *upstream;
	const struct mirror_options *options;
	struct copy copy;
	struct subscription *stream; /* NULL: until retry_ms */
	bool is_due;		     /* it has something to read or write */
	bool is_stopped;
	bool rebuilds; /* the stored cursor is not to be used */
	uint64_t retry_ms, saved_ms;
	uint64_t damage_found; /* by the store, at the last look */

	/* Where the copy is, and where it will be with the batch. */
	struct tailer_place {
		bool is_whole; /* false: during a listing, or not known yet */
		uint64_t position;
	} written, read;
	/* Grows when the copy loses changes that it had. */
	uint64_t generation;
	/* Positions of the upstream, and when they became known: the highest,
	 * and an earlier one that the copy lacks. Its time is 0 if the copy is
	 * not behind. */
	struct tailer_mark {
		uint64_t position, at_ms;
	} target, missed;
	uint64_t bytes, resets; /* so far */

	/* Why it does not advance; 0: it does. */
	int code;
	char why[ERR_TEXT_MAX];
};

/* Subscribes. KV_EUSAGE: there is no change log; KV_ENOMEM. Release it in any
 * case. */
[[nodiscard]] int tailer_init(struct tailer *t, struct coord *upstream,
			      const struct mirror_options *options);
void tailer_release(struct tailer *t);

/* Ends the subscription for good. */
void tailer_stop(struct tailer *t);

/* Does one step, if one is due. */
void tailer_resume(struct tailer *t);
void tailer_tick(struct tailer *t, uint64_t now_ms);
/* After a flush of the local store. */
void tailer_flushed(struct tailer *t);

/* Copies everything again, because of damage to the local store. */
void tailer_rebuild(struct tailer *t);

/* The upstream has reached that position. */
void tailer_set_target(struct tailer *t, uint64_t position);

static inline bool tailer_has_reached(const struct tailer *t, uint64_t position)
{
	return t->written.is_whole && t->written.position >= position;
}

/* Lower bounds: the writes that the copy lacks, and the age of the oldest.
 * While it cannot advance, any write may be missing. */
uint64_t tailer_lag(const struct tailer *t);
uint64_t tailer_lag_ms(const struct tailer *t);

#endif
