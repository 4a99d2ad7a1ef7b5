/*
 * retention.h - the retention policy: which segments stay, and in what form.
 *
 *                 standalone                replicated (s->log != NULL)
 * sealed          when full                 in order, when committed
 * compacted       beyond options.log_keep   the same; never the newest sealed
 * not sealed      merged into the index     replayed as pending entries
 * damaged         replaced by compaction    healed from a peer
 */
#ifndef STORE_RETENTION_H
#define STORE_RETENTION_H

#include "store/log/log.h"

/* Whether opening replays the segments that are not sealed. */
static inline bool retention_replays(const struct store *s)
{
	return s->log != NULL;
}

/* Whether a damaged record stays in place until a peer supplies it. */
static inline bool retention_heals(const struct store *s)
{
	return s->log != NULL;
}

/* Whether a segment of a standalone store stays for readers of the log. */
bool retention_keeps(const struct store *s, const struct segment *seg);

/* Whether a segment may be sealed now, or compacted. The latter depends on
 * retention_keep_from(), which is asked once for many. */
uint64_t retention_keep_bytes(const struct store *s);
bool retention_may_seal(const struct store *s, const struct segment *seg);
uint64_t retention_keep_from(const struct store *s);
/* Opening looks here for where the entries begin that are not sealed: in the
 * newest sealed segment of the log, or in what follows it. */
bool retention_needs(const struct store *s, const struct segment *seg);
bool retention_may_go(const struct store *s, const struct segment *seg,
		      uint64_t keep_from);
/* Whether a backup is copying the segments, so that none is to be released. */
bool retention_holds_all(const struct store *s);
/* Whether no record up to that sequence number can be rolled back. */
bool retention_is_settled(const struct store *s, uint64_t seq);
/* The base version of the segment that a compaction starts to write now. */
uint64_t retention_base_version(const struct store *s);
#endif
