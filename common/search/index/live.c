/*
 * live.c - see live.h.
 */
#include "search/index/live.h"

#include <stdlib.h>
#include <sys/param.h>

bool live_open(struct live *l, struct part *p, uint32_t chunk,
	       const struct log_view *v, const struct alive *known)
{
	l->known =
		known != NULL ? known->sets + (size_t)chunk * CHUNK_SET : NULL;
	l->view = v;
	l->base = chunk << 16;
	l->end = 0;
	return columns_open(&l->columns, p, chunk);
}

void live_step(struct live *l, uint32_t doc)
{
	const struct part *p = l->columns.part;

	l->extent = part_extent(p, l->base | doc);
	l->segment = extent_segment(l->view, l->extent);
	l->end = l->extent + 1 < p->extents + p->nextents
			 ? MIN(l->extent[1].first - l->base, CHUNK_DOCS)
			 : CHUNK_DOCS;
}

struct alive *alive_new(struct part *p, const struct log_view *v)
{
	struct alive *a;
	size_t words;

	if (p->nchunks == 0)
		return NULL;
	words = (size_t)(p->nchunks - 1) * CHUNK_SET +
		columns_padded(p->chunks[p->nchunks - 1].docs) / 64;
	a = calloc(1, sizeof(*a) + words * sizeof(a->sets[0]));
	if (a == NULL)
		return NULL;
	a->refs = 1;
	a->changes = v->changes;
	for (uint32_t i = 0; i < p->nextents; i++)
		a->extents += extent_segment(v, &p->extents[i]) != NULL;
	for (uint32_t chunk = 0; chunk < p->nchunks; chunk++) {
		uint64_t *set = a->sets + (size_t)chunk * CHUNK_SET;
		struct live live;

		if (!live_open(&live, p, chunk, v, NULL))
			break;
		for (uint32_t doc = 0; doc < live.columns.docs; doc++)
			set[doc / 64] |= (uint64_t)live_has(&live, doc)
					 << doc % 64;
	}
	return a;
}

void alive_release(struct alive *a)
{
	if (a != NULL && --a->refs == 0)
		free(a);
}
