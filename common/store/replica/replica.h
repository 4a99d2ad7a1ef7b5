/*
 * replica.h - what opening does for a replicated store.
 */
#ifndef STORE_REPLICA_H
#define STORE_REPLICA_H

#include "store/write/write.h"

/* Removes an import that was never put in place, or makes the place for one.
 * 0 or -errno. */
[[nodiscard]] int import_clear(struct fs *fs, const char *dir);
/* Completes a switch that was begun, after a crash. */
[[nodiscard]] int import_resume(struct fs *fs, const char *dir);

/* Drops segments that a later one has replaced. Slots are in the order of the
 * segments' numbers, and stay so. */
[[nodiscard]] int log_drop_replaced(struct store *s);
/* The chain, what is committed, and what is pending; after the merge. */
[[nodiscard]] int log_recover(struct store *s);

#endif
