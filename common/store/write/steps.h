/*
 * steps.h - a long record, applied in steps; for steps.c and those who supply
 * such records: exec/batch.c, exec/long_commit.c and replica/replay.c.
 *
 * A store has at most one, in s->commit.steps. Until it ends, lookups see the
 * state before it (hidden.h). Whatever else uses the index or the groups calls
 * steps_finish() first, or has nothing to do for the moment (flushes of its
 * group, background work).
 */
#ifndef STORE_STEPS_H
#define STORE_STEPS_H

#include "store/write/hidden.h"
#include "txn/txn.h"

/* The result of a client's write, until store_step() returns it. */
struct steps_outcome {
	struct reply reply;	   /* only `raw` is a slice: in its request */
	txn_list_reply_fn *encode; /* of a command; else NULL */
	char why[ERR_TEXT_MAX];
};

struct steps {
	void (*step)(struct store *s); /* does the next part */
	/* The record is not to take effect. Ends it, or changes `step`. */
	void (*abandon)(struct store *s);
	struct hidden hidden;
	/* Of a client's write, until it is complete or rolled back: */
	struct steps_outcome *outcome;
	struct placed placed;	      /* group NULL: it has no place yet */
	const struct change *changes; /* of steps_begin() */
	void *source;		      /* where its changes come from; or NULL */
	void (*free_source)(void *source);
};

/* Begins a client's write, which `step` continues. 0 or KV_ENOMEM. */
MUST_CHECK int steps_open(struct store *s, void (*step)(struct store *s),
			  enum op op);
/* Gives it a place for at most n items in `size` bytes: store_reserve(). */
MUST_CHECK int steps_place(struct store *s, uint64_t size, size_t n,
			   enum space_use use, unsigned format);
/* Encodes and applies one change. */
MUST_CHECK int steps_add(struct store *s, const struct change *c);
/* All changes are applied; there may have been none. */
void steps_complete(struct store *s);
/* It is refused, with err_text(). What was applied is rolled back in steps. */
void steps_fail(struct store *s, int code);
/* The error of a write that is abandoned. */
int steps_refuse_leader(void);

/* Frees s->commit.steps. */
void steps_close(struct store *s);

#endif
