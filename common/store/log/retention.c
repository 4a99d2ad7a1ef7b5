/*
 * retention.c - see retention.h. In a replicated store:
 *
 * Segments are sealed from the oldest to the newest, when all in them is
 * committed, and never the last one, where a truncation may still cut. So what
 * is sealed is the state of the store at one index, and what is not sealed are
 * the entries behind it, in order: that is all that opening needs to know.
 */
#include "store/log/retention.h"

#include "store/log/chain.h"

#include <sys/param.h>

#define KEEP_DEFAULT (64u << 20)

uint64_t retention_keep_bytes(const struct store *s)
{
	return s->options.log_keep ? s->options.log_keep : KEEP_DEFAULT;
}

bool retention_may_seal(const struct store *s, const struct segment *seg)
{
	const struct store_log *log = s->log;
	size_t i = 0;

	if (log == NULL || segment_sealed(seg)) /* only its index is missing */
		return true;
	while (i < log->nparts && segment_sealed(log->parts[i]->seg))
		i++;
	return i + 1 < log->nparts && log->parts[i]->seg == seg &&
	       log->parts[i]->last <= s->commit.agreed &&
	       log->parts[i + 1]->seg->durable != SEGMENT_RECORDS_AT;
}

void store_log_retain(struct store *s, uint64_t index)
{
	s->log->retained = index;
}

uint64_t store_log_outweighs(const struct store *s)
{
	uint64_t half = segments_live_bytes(&s->segs) / 2, bytes = 0;

	for (size_t i = s->log->nparts; i-- > 0;) {
		const struct log_part *part = s->log->parts[i];

		bytes += part->seg->tail - SEGMENT_RECORDS_AT;
		if (bytes > half)
			return part->first;
	}
	return 0;
}

/* Segments of the log with a base version from here on stay: the last one,
 * sealed ones up to log_keep bytes, and those that are retained; without disk
 * space, just one sealed segment. */
uint64_t retention_keep_from(const struct store *s)
{
	const struct store_log *log = s->log;
	uint64_t keep, kept = 0;
	size_t i;

	if (log == NULL)
		return 0;
	keep = space_is_wanted(s) || s->work.tidy.is_on
		       ? 1
		       : retention_keep_bytes(s);
	i = log->nparts;
	while (i > 0 && kept < keep) {
		const struct segment *seg = log->parts[--i]->seg;

		if (segment_sealed(seg) && i + 1 != log->nparts)
			kept += seg->tail - SEGMENT_RECORDS_AT;
	}
	if (log->retained != 0 && !space_is_wanted(s))
		while (i > 0 && log->parts[i]->first > log->retained)
			i--;
	return i < log->nparts ? log->parts[i]->seg->header.base_version : 0;
}

bool retention_needs(const struct store *s, const struct segment *seg)
{
	SEGMENTS_FOREACH (other, &s->segs)
		if (segment_sealed(other) && !other->header.compacted &&
		    other->header.base_version > seg->header.base_version)
			return false;
	return !seg->header.compacted;
}

/* It has the record of that version, or a later one. 0 is no version. */
static bool reaches(const struct store *s, const struct segment *seg,
		    uint64_t version)
{
	const struct segment *next;

	if (version == 0)
		return false;
	next = chain_next(s, seg->header.number);
	return next == NULL || next->header.base_version + 1 >= version;
}

bool retention_keeps(const struct store *s, const struct segment *seg)
{
	uint64_t end = s->segs.active != NULL
			       ? s->segs.active->log_at + s->segs.active->tail
			       : s->segs.log_end;
	uint64_t keep = s->options.log_keep;

	if (seg->header.compacted || seg->unwanted || s->work.tidy.is_on)
		return false;
	if (store_is_plain_directory(s) && keep < KEEP_DEFAULT &&
	    reaches(s, seg, s->history.backed_up))
		keep = KEEP_DEFAULT;
	return end < seg->log_at + seg->tail + keep && !seg->failed &&
	       !seg->spoiled && !space_is_low(s);
}

bool retention_holds_all(const struct store *s)
{
	return s->history.bases != 0 && !space_is_wanted(s) &&
	       store_now(s) < s->history.base_lease_ms;
}

bool retention_may_go(const struct store *s, const struct segment *seg,
		      uint64_t keep_from)
{
	if (seg->header.compacted)
		return true;
	if (s->log == NULL)
		return !retention_keeps(s, seg);
	/* The newest tells the next owner where the log goes on, also if it
	 * could not be read and is no part of that. Without a spoiled one,
	 * peers that lag get a snapshot. */
	return segment_sealed(seg) && !retention_needs(s, seg) &&
	       (seg->header.base_version < keep_from || seg->spoiled ||
		seg->unwanted);
}

/* What was taken back since, for want of room, is settled too. (Of a replicated
 * log the header will tell the number.) */
bool retention_is_settled(const struct store *s, uint64_t seq)
{
	if (s->log == NULL && seq > s->commit.appended)
		seq = s->commit.appended;
	return s->commit.durable >= seq && s->commit.revealed >= seq;
}

uint64_t retention_base_version(const struct store *s)
{
	/* An index that is not committed may be given to another entry. */
	return s->log != NULL ? MIN(s->commit.applied, s->commit.agreed)
			      : s->commit.version;
}
