/*
 * steps.h - a large record, applied in steps: a write of this store, or an
 * entry that replica/replay.c applies.
 *
 * A store has at most one. Until it ends, reads see the state before it
 * (hidden.h). Whatever else uses the index or the groups calls steps_finish()
 * first, or has nothing to do for the moment (flushes of its group, background
 * work).
 *
 *	steps_plan(s, w);		measures the changes
 *	steps_begin(s, w);		reserves their place in the log
 *	while (!steps_take(s)) ...	once per event-loop iteration
 *	steps_end(s);			returns the result
 */
#ifndef STORE_STEPS_H
#define STORE_STEPS_H

#include "store/write/hidden.h"

/* The caller sets the first group of fields, and zeroes the rest. The struct
 * and the changes must last until steps_end(). */
struct stepped_write {
	const struct change *changes;
	size_t n;
	/* Otherwise each change is admitted (store/memory.h), and a deletion of
	 * an absent key is skipped. */
	bool is_admitted;
	bool frees_subkeys; /* see store_frees_subkeys() */

	/* Upper bounds for the record of the changes that are planned. */
	size_t planned;
	uint64_t size, index;
	bool grows;
	unsigned format;

	uint64_t keys_before;  /* of clients, in the store */
	size_t done;	       /* changes that are no longer needed */
	uint64_t touched;      /* bytes of the record that have their pages */
	uint64_t seq, version; /* of the record; 0: none was appended */
	int code;
	char why[ERR_TEXT_MAX];
};

/* Plans the changes that were added since the last call. In a coroutine it may
 * yield, or be cancelled. */
[[nodiscard]] int steps_plan(const struct store *s, struct stepped_write *w);
[[nodiscard]] int steps_begin(struct store *s, struct stepped_write *w);
/* True once the write is in the log, or has been rolled back. */
bool steps_take(struct store *s);
/* Takes the remaining steps, except those of store_log_unwind(). */
[[nodiscard]] int steps_end(struct store *s);

/* The record that reads must not see yet, or NULL. */
const struct hidden *steps_hidden(const struct store *s);

/* ---- within the store ---- */

struct steps {
	void (*step)(struct store *s); /* does the next part */
	/* The record is not to take effect. Ends it, or changes `step`. */
	void (*abandon)(struct store *s);
	struct hidden hidden;
	struct placed placed; /* group NULL: the record is in the log */
};

/* Frees s->commit.steps. */
void steps_close(struct store *s);

#endif
