/*
 * chain.c - see chain.h.
 */
#include "store/log/chain.h"

#include "store/log/commit.h"

static bool in_log(const struct segment *seg)
{
	return seg != NULL && !seg->header.compacted &&
	       seg->state != SEGMENT_FORMING &&
	       seg->durable != SEGMENT_RECORDS_AT && seg->file != NULL;
}

const struct segment *chain_newest(const struct store *s)
{
	return in_log(s->segs.active) ? s->segs.active
				      : chain_find(s, UINT64_MAX);
}

const struct segment *chain_find(const struct store *s, uint64_t version)
{
	const struct segment *found = NULL;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (in_log(seg) && seg->header.base_version <= version &&
		    (found == NULL ||
		     seg->header.number > found->header.number))
			found = seg;
	return found;
}

const struct segment *chain_next(const struct store *s, uint64_t number)
{
	const struct segment *next = NULL;

	if (s->segs.active != NULL && s->segs.active->header.number == number)
		return NULL;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (in_log(seg) && seg->header.number > number &&
		    (next == NULL || seg->header.number < next->header.number))
			next = seg;
	return next;
}

bool chain_lost_end(const struct store *s, uint64_t version)
{
	if (!commit_is_local(s) || version >= commit_version_settled(s))
		return false;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->header.compacted && seg->header.base_version > version)
			return true;
	return false;
}
