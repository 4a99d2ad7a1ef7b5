/*
 * tidy.h - gives disk space back when a store has become idle.
 *
 * Compaction never takes the active segment, nor the history that the log keeps
 * for subscribers and backups, and after a large deletion those are most of the
 * store. So if nothing is written for a while, and enough is to be gained, the
 * active segment is ended and the history let go; unless the store has ever had
 * such a reader. With options.keeps_history, it happens only if a large write
 * has left more than twice the history uncompressed.
 *
 * When compression has been turned off, the segments with compressed values and
 * dictionaries go in any case, since those may hold fragments of secrets. So
 * does, on a full disk, a segment at the end of the log that has garbage.
 */
#ifndef STORE_TIDY_H
#define STORE_TIDY_H

#include "store/store.h"

/* For the tick. It may append an empty record. */
void tidy_step(struct store *s);

/* Ends the active segment at once, if a full disk gains from compacting it. */
bool tidy_end_wasted(struct store *s);

/* Whether `gain` bytes are worth freeing beside so many live ones. */
bool tidy_is_worth(const struct store *s, uint64_t gain, uint64_t live);

#endif
