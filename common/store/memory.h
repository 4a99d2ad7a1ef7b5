/*
 * memory.h - a store under a memory limit (store_options.memory): what it
 * reports, and which writes it refuses. load.h checks whether it fits at all.
 *
 * Without a limit, these functions refuse nothing.
 *
 * Threads: the store's owner.
 */
#ifndef STORE_MEMORY_H
#define STORE_MEMORY_H

#include "base/memory_budget.h"
#include "store/store.h"

struct memory_state {
	uint64_t most_keys; /* high-water mark of the number of keys */
	size_t credit;	    /* bytes of writes that need no closer look */
	size_t spilled;	    /* emptied while loading; see load.h */
};

/* store_options.memory. */
struct memory_budget *store_memory_budget(const struct store *s);

/* Whether the page cache can keep all segments. */
bool store_fits_in_cache(const struct store *s);

/* Reports the store's current uses to the budget. */
void store_report_memory(struct store *s);

/* Frees what an unusually large request has left, and so its reply's slices. */
void store_trim_memory(struct store *s);

/*
 * Whether a client may make these changes: 0, or KV_ENOMEM. Refuses those that
 * grow a full key directory, and a record too large for the working memory.
 * Deletions always pass. Not for what another node has accepted: a replica must
 * store that.
 */
[[nodiscard]] int store_admit(struct store *s, const struct change *changes,
			      size_t n);

/* Whether the changes give a collection new subkeys in place of all its old
 * ones, as a trim that keeps few elements does. The new ones are admitted like
 * keys that replace deleted ones. */
bool store_frees_subkeys(struct store *s, const struct change *changes,
			 size_t n);

/* store_admit() for one change of a write. `replaces`: the write frees a key in
 * return for this one. */
[[nodiscard]] int store_admit_part(struct store *s, const struct change *c,
				   bool replaces);

/* The check of the record alone, for a write that is admitted in parts. */
[[nodiscard]] int store_admit_record(struct store *s, size_t bytes);

/* Whether store_admit() would refuse one more key. */
bool store_refuses_keys(struct store *s);

/* Whether the keys of `n` more chunks (txn/chunks.h) fit, with some to spare.
 */
bool store_admits_chunks(struct store *s, size_t n);

#endif
