/*
 * open.h - ways to open a store for upgrade, check and salvage.
 */
#ifndef STORE_OPEN_H
#define STORE_OPEN_H

#include "store/compact/compact.h"

/* Locked, but nothing of it read. */
[[nodiscard]] int store_open_unread(struct store **out, const char *dir,
				    const struct store_options *options);
/* Opens for reading only, whichever kind it is. */
[[nodiscard]] int store_open_either(struct store **out, const char *dir,
				    struct fs *fs);

/* Looks for missing segments in a store that is in use, and was opened unread.
 * KV_ELOCKED: a segment came or went meanwhile. */
[[nodiscard]] int store_check_listing(struct store *s);

/* The error for a directory with SALVAGE_MARKER. */
int store_refuse_unfinished(const char *dir);

/* upgrade.c: converts the store to the current format. `fs` holds the lock. */
[[nodiscard]] int store_upgrade(const char *dir, struct fs *fs);

#endif
