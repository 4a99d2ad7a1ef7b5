/*
 * live.h - which documents of a part are live in a view of the store.
 */
#ifndef SEARCH_LIVE_H
#define SEARCH_LIVE_H

#include "search/index/part.h"
#include "store/log_view.h"

/* NULL: the segment is gone, or no longer has what was indexed. */
static inline const struct view_segment *extent_segment(
	const struct log_view *v, const struct extent *x)
{
	const struct view_segment *vs =
		x->slot < v->n ? &v->segments[x->slot] : NULL;

	return vs != NULL && vs->number == x->number && vs->epoch == x->epoch &&
			       x->to <= vs->tail
		       ? vs
		       : NULL;
}

/* The live documents of a part while store_live_changes() has one value: a
 * cache for a store that is searched more than it is written. */
struct alive {
	unsigned refs; /* the store's owner counts them */
	uint64_t changes;
	uint32_t extents; /* that held then */
	uint64_t sets[];  /* CHUNK_SET words for each chunk */
};

/* With one reference; NULL: out of memory. */
struct alive *alive_new(struct part *p, const struct log_view *v);
void alive_release(struct alive *a); /* NULL is allowed */

/* Answers for the documents of one chunk, in their order. */
struct live {
	struct columns columns;
	const uint64_t *known; /* from struct alive; or NULL */
	const struct log_view *view;
	const struct view_segment *segment; /* of the last document; or NULL */
	const struct extent *extent;
	uint32_t base; /* chunk << 16 */
	uint32_t end;  /* of the extent, within the chunk */
};

/* `known` may be NULL. False: the chunk is damaged. */
[[nodiscard]] bool live_open(struct live *l, struct part *p, uint32_t chunk,
			     const struct log_view *v,
			     const struct alive *known);
void live_step(struct live *l, uint32_t doc);

static inline const struct view_segment *live_segment(struct live *l,
						      uint32_t doc)
{
	if (doc >= l->end)
		live_step(l, doc);
	return l->segment;
}

static inline bool live_has(struct live *l, uint32_t doc)
{
	const struct view_segment *vs;

	if (l->known != NULL)
		return (l->known[doc / 64] >> doc % 64 & 1) != 0;
	vs = live_segment(l, doc);
	return vs != NULL &&
	       view_is_live(vs, 8ull * columns_at(&l->columns, doc));
}

/* Whether an index may forget the item: it can never become live again. */
static inline bool live_is_over(const struct view_segment *vs, uint64_t offset,
				bool expires)
{
	return vs == NULL ||
	       (vs->settled && !expires && !view_is_live(vs, offset));
}

#endif
