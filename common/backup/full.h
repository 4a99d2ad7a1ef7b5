/*
 * full.h - a backup by a scan, for stores without a log to read: masterless
 * clusters, and Ceph without a change log.
 */
#ifndef BACKUP_FULL_H
#define BACKUP_FULL_H

#include "backup/profile.h"
#include "backup/recorder.h"
#include "cli/progress.h"

/* Adds a VOLUME_FULL, and says why and what it guarantees. 0 or KV_E... */
[[nodiscard]] int full_backup(struct recorder *r, kv *db,
			      const struct profile *profile, const char *why,
			      struct progress_line *progress);

#endif
