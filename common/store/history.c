/*
 * history.c - see history.h.
 */
#include "store/history.h"

#include "segment/prefix_tombstone.h"
#include "store/keydir.h"
#include "txn/range.h"

#include <assert.h>
#include <stdlib.h>

/* As long as an idle scan keeps its snapshot. */
#define LEASE_MS 60000u
#define FREE_AT_ONCE 4096u /* keys */

static struct deleted_range *range_new(struct slice prefix)
{
	struct deleted_range *range = calloc(1, sizeof(*range) + prefix.len);

	if (range == NULL)
		return NULL;
	if (prefix.len != 0)
		memcpy(range + 1, prefix.data, prefix.len);
	range->prefix = slice_of(range + 1, prefix.len);
	range->subkeys = prefix_is_of_subkeys(prefix);
	return range;
}

static struct index *index_of(const struct keydir *k,
			      const struct deleted_range *range)
{
	return range->subkeys ? k->system : k->index;
}

struct deleted_range *history_cut(struct history *h, struct keydir *k,
				  struct slice prefix)
{
	struct deleted_range *range = range_new(prefix);
	struct buf end = {0};

	(void)prefix_end(prefix, &end);
	if (range != NULL && !buf_failed(&end) &&
	    index_cut(index_of(k, range), prefix, buf_slice(&end),
		      &range->keys) == 0) {
		range->bytes =
			range->keys != NULL ? index_footprint(range->keys) : 0;
		h->bytes += range->bytes;
		TAILQ_INSERT_TAIL(&h->ranges, range, next);
	} else {
		free(range);
		range = NULL;
	}
	buf_release(&end);
	return range;
}

int history_paste(struct history *h, struct keydir *k)
{
	struct deleted_range *range = TAILQ_LAST(&h->ranges, deleted_ranges);

	assert(range->state == RANGE_ACCOUNTS && range->done.len == 0);
	if (range->keys != NULL &&
	    index_paste(index_of(k, range), range->keys) != 0)
		return KV_ENOMEM;
	range->keys = NULL;
	history_remove(h, range);
	return 0;
}

struct deleted_range *history_find(const struct history *h, uint64_t version,
				   struct slice prefix)
{
	struct deleted_range *range;

	TAILQ_FOREACH (range, &h->ranges, next)
		if (range->version == version &&
		    range->state != RANGE_FREEING &&
		    slice_eq(range->prefix, prefix))
			break;
	return range;
}

struct deleted_range *history_get(const struct history *h, struct slice key,
				  uint64_t after, uint64_t upto, location *l)
{
	struct deleted_range *range;

	TAILQ_FOREACH (range, &h->ranges, next)
		if (range->seq > after && range->seq <= upto &&
		    range->state != RANGE_FREEING && range->keys != NULL &&
		    slice_has_prefix(key, range->prefix) &&
		    index_get(range->keys, key, l))
			break;
	return range;
}

bool history_is_unsettled(const struct history *h)
{
	const struct deleted_range *range =
		TAILQ_LAST(&h->ranges, deleted_ranges);

	/* They are settled in order. */
	return range != NULL && range->state < RANGE_KEPT;
}

bool history_reaches(const struct history *h, uint64_t seq)
{
	const struct deleted_range *range;

	TAILQ_FOREACH (range, &h->ranges, next)
		if (range->state < RANGE_KEPT)
			return range->seq <= seq;
	return false;
}

void history_lease(struct history *h, uint64_t version, uint64_t now_ms)
{
	struct deleted_range *range;

	TAILQ_FOREACH_REVERSE(range, &h->ranges, deleted_ranges, next)
	{
		if (range->version <= version)
			break;
		range->lease_ms = now_ms + LEASE_MS;
	}
}

void history_discard(struct history *h, struct index *ix)
{
	struct deleted_range *range = NULL;

	if (ix != NULL && index_count(ix) > FREE_AT_ONCE)
		range = range_new(slice_of(NULL, 0));
	if (range == NULL) {
		index_free(ix);
		return;
	}
	range->state = RANGE_FREEING;
	range->keys = ix;
	TAILQ_INSERT_HEAD(&h->ranges, range, next);
}

void history_remove(struct history *h, struct deleted_range *range)
{
	TAILQ_REMOVE(&h->ranges, range, next);
	h->bytes -= range->bytes;
	index_free(range->keys);
	buf_release(&range->done);
	free(range);
}

void history_clear(struct history *h)
{
	struct deleted_range *range = TAILQ_FIRST(&h->ranges), *after;

	for (; range != NULL; range = after) {
		after = TAILQ_NEXT(range, next);
		history_remove(h, range);
	}
}
