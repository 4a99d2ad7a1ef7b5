/*
 * collect.h - garbage collection of subkeys (txn/typed.h).
 *
 * A generation is garbage when the key that its owner record names is not a
 * head of that generation. The leader deletes such a generation with a record
 * of its own. That record follows the one that removed the head, so a rollback
 * or a crash never keeps it without the other.
 *
 * Writes report suspects, which are examined soon. Whenever one may have been
 * missed, all owner records are swept: after opening, an election, a rollback,
 * a prefix delete, damage, or with too many suspects.
 */
#ifndef STORE_COLLECT_H
#define STORE_COLLECT_H

#include "store/write/write.h"

/* The generation of a head that has subkeys; 0 for any other item. */
static inline uint64_t stored_generation(const struct stored_item *item)
{
	return item->flags & ITEM_TYPED ? head_generation(item->value) : 0;
}

static inline void collect_request_sweep(struct store *s)
{
	s->collector.swept = false;
}

/* A write has created the generation's owner record. */
void collect_suspect(struct store *s, uint64_t generation);

/* `item` has replaced or deleted the typed item at `before`. */
void collect_note_replaced(struct store *s, location before,
			   const struct stored_item *item);

/* A write that stores subkeys ahead of their heads. Zeroed at first. */
struct builder {
	LIST_ENTRY(builder) next;
	struct index *generations;
};

/* The generation is not garbage until collect_end_build(). 0 or KV_ENOMEM. */
[[nodiscard]] int collect_build(struct store *s, struct builder *b,
				uint64_t generation);
bool collect_builds(const struct builder *b, uint64_t generation);
void collect_end_build(struct store *s, struct builder *b);

/* Whether background work may append a record now. */
bool collect_may_write(const struct store *s);

/* Whether collect_step() has work that this store may do now. */
bool collect_is_due(const struct store *s);

/* About options.step keys' worth of work; true if more is due. A failed write
 * is tried again by a later call. Not for a store that is opened on demand. */
bool collect_step(struct store *s);

/* The parts of that, for a store without a key directory. */

/* The live item of the key: 0, KV_ENOTFOUND, or why it cannot be read. */
typedef int collect_read_fn(struct store *s, void *arg, struct slice key,
			    struct stored_item *item);

/* The one for a store with a key directory. It adds its work to the size_t at
 * `arg`. */
collect_read_fn collect_read;

/* 1: it is garbage; 0: it is in use or gone; or the error of `read`. */
int collect_is_garbage(struct store *s, uint64_t generation,
		       collect_read_fn *read, void *arg);

/* Appends a prefix tombstone for the subkeys, and deletes the owner record. */
[[nodiscard]] int collect_drop_range(struct store *s, uint64_t generation);

#endif
