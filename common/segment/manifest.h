/*
 * manifest.h - which segments a store consists of, so that a missing file is
 * noticed.
 *
 * There is no file for that which would have to be synced whenever a segment
 * comes or goes. Each segment begins with a manifest: the numbers of all other
 * segments that the store had when this one got its name. Manifests are
 * numbered, and the newest one that is there counts. Opening misses
 *
 *  - what the newest manifest lists, unless a compaction that ended since has
 *    replaced it (the segment that compaction writes lists what it replaces);
 *  - the segment with the newest manifest itself, if the seal of the segment
 *    before it names it, or kv.format knows of a higher number.
 *
 * What the newest manifest does not list had been removed by then: it came back
 * with files of an older copy, and with it what was deleted since. It is
 * obsolete, and opening leaves it out.
 */
#ifndef STORE_MANIFEST_H
#define STORE_MANIFEST_H

#include "base/buf.h"
#include "segment/segment.h"

#define MANIFEST_SIZE (SEGMENT_RECORDS_AT - SEGMENT_MANIFEST_AT)

struct manifest {
	uint64_t number; /* 1, 2, ... */
	/* Compactions whose segments have manifests up to this are complete:
	 * what they replaced is gone, or was kept on purpose. */
	uint64_t settled;
	/* Numbers of segments. Encoding puts them in order; where there are too
	 * many (over about 1,500), the oldest are left out. */
	uint64_t *others, *replaced;
	size_t nothers, nreplaced;
	bool may_omit; /* after decoding: the lists have filled its space */
};

/* Fills MANIFEST_SIZE bytes. */
void manifest_encode(char *at, struct manifest *m, uint64_t seed);

/* Reads number and settled, and appends the lists to the buffers as 8 bytes a
 * number (NULL: not wanted). False if it is damaged or memory ran out. */
[[nodiscard]] bool manifest_decode(const char *at, uint64_t seed,
				   struct manifest *m, struct buf *others,
				   struct buf *replaced);

#endif
