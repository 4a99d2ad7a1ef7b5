/*
 * full.h - a backup by a scan, for stores without a log to read: masterless
 * clusters, and Ceph without a change log.
 */
#ifndef BACKUP_FULL_H
#define BACKUP_FULL_H

#include "backup/profile.h"
#include "backup/recorder.h"
#include "cli/progress.h"
#include "proto/json/json_range.h"

/* Scans the range into the sorter, and flushes that. The summary gets the
 * counts and the token floor. 0 or KV_E... */
[[nodiscard]] int full_copy(kv *db, const struct key_range *range,
			    struct sorter *sorter, struct summary *summary,
			    struct progress_line *progress);

/* Adds a VOLUME_FULL, and says why and what it guarantees. 0 or KV_E... */
[[nodiscard]] int full_backup(struct recorder *r, kv *db,
			      const struct profile *profile, const char *why,
			      struct progress_line *progress);

#endif
