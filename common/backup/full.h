/*
 * full.h - a backup by a scan, for stores without a feed: masterless clusters,
 * Ceph, and older releases.
 */
#ifndef BACKUP_FULL_H
#define BACKUP_FULL_H

#include "backup/recorder.h"
#include "cli/progress.h"

/* Why the store has no feed: its mode, or else `otherwise`. */
const char *full_reason(kv *db, const char *otherwise);

/* Adds a VOLUME_FULL, and says why and what it guarantees. 0 or KV_E... */
MUST_CHECK int full_backup(struct recorder *r, kv *db, const char *why,
			   struct progress_line *progress);

#endif
