/*
 * prune.h - removes the oldest part of an archive.
 */
#ifndef BACKUP_PRUNE_H
#define BACKUP_PRUNE_H

#include "backup/archive.h"

/*
 * Keeps all states from the time `cutoff` on, and the last one before it. Old
 * changes are merged into a new base, but in a large archive only once that is
 * worth rewriting it, or the old base is from before `overdue`.
 *
 * It may run beside capture(), with a struct archive of its own. 0 or KV_E...
 */
int prune(struct archive *a, uint64_t cutoff, uint64_t overdue);

#endif
