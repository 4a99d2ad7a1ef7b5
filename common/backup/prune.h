/*
 * prune.h - removes the oldest part of an archive.
 */
#ifndef BACKUP_PRUNE_H
#define BACKUP_PRUNE_H

#include "backup/archive.h"

/*
 * Keeps all states of the last `keep` seconds, the last one before them, and
 * that of the last ordinary backup (see RESTORE_NOTE_LATEST).
 * Ages count by the store's clock and by the host's up to the last backup, and
 * by the monotonic clock since, so one wrong clock only keeps more. Old changes
 * are merged into a new base, but in a large archive only once that is worth
 * rewriting it.
 *
 * It may run beside capture(), with a struct archive of its own. 0 or KV_E...
 */
[[nodiscard]] int prune(struct archive *a, uint64_t keep);

#endif
