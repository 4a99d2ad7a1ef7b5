/*
 * hit_bits.c - see hit_bits.h.
 */
#include "search/query/hit_bits.h"

#include <stdlib.h>

int hit_bits_init(struct hit_bits *b, const struct log_view *view)
{
	*b = (struct hit_bits){.view = view,
			       .first = calloc(view->n + 1ULL, sizeof(size_t))};
	if (b->first == nullptr)
		return no_memory();
	for (unsigned i = 0; i < view->n; i++) {
		const struct view_segment *vs = &view->segments[i];

		b->first[i + 1] =
			b->first[i] + (live_bit(vs->format, vs->tail) / 64) + 1;
	}
	b->words = calloc(b->first[view->n] + 1, sizeof(*b->words));
	return b->words != nullptr ? 0 : no_memory();
}

void hit_bits_release(struct hit_bits *b)
{
	free(b->words);
	free(b->first);
}

/* A damaged index could name a place beyond its segment, which has no bit. */
static _Atomic uint64_t *word_of(const struct hit_bits *b, uint64_t hit,
				 uint64_t *mask)
{
	const unsigned slot = (unsigned)(hit >> 32);
	const uint64_t bit = live_bit(b->view->segments[slot].format,
				      (uint64_t)RECORD_ALIGN * (uint32_t)hit);
	const size_t at = b->first[slot] + (bit / 64);

	*mask = at < b->first[slot + 1] ? UINT64_C(1) << bit % 64 : 0;
	return &b->words[*mask != 0 ? at : 0];
}

void hit_bits_add(const struct hit_bits *b, uint64_t hit)
{
	uint64_t mask;
	_Atomic uint64_t *word = word_of(b, hit, &mask);

	atomic_fetch_or_explicit(word, mask, memory_order_relaxed);
}

bool hit_bits_have(const struct hit_bits *b, uint64_t hit)
{
	uint64_t mask;
	_Atomic uint64_t *word = word_of(b, hit, &mask);

	return (atomic_load_explicit(word, memory_order_relaxed) & mask) != 0;
}

struct part_hits {
	const struct hit_bits *bits;
	const struct scope *scope;
	unsigned part;
};

static int add_doc(void *arg, uint32_t doc)
{
	const struct part_hits *p = arg;
	uint64_t offset;
	const struct view_segment *vs =
		hit_place(p->scope, hit_of(p->part, 0, doc), &offset);

	if (vs != nullptr)
		hit_bits_add(p->bits,
			     hit_of((unsigned)(vs - p->bits->view->segments), 0,
				    (uint32_t)(offset / RECORD_ALIGN)));
	return 0;
}

void hit_bits_add_selected(const struct hit_bits *b, const struct scope *s)
{
	for (struct part_hits p = {b, s, 0}; p.part < s->nparts; p.part++)
		(void)doc_set_visit(&s->selected[p.part], add_doc, &p);
}

static void select_in_chunk(const struct hit_bits *b, struct doc_set *set,
			    uint32_t chunk)
{
	const struct extent *x = part_extent(set->part, chunk << 16);
	const struct extent *last =
		&set->part->extents[set->part->nextents - 1];
	struct columns c;

	columns_locate(&c, set->part, chunk);
	for (uint32_t doc = 0; doc < c.docs; doc++) {
		while (x != last && x[1].first <= (chunk << 16 | doc))
			x++;
		if (extent_segment(b->view, x) != nullptr &&
		    hit_bits_have(b, hit_of(x->slot, 0, columns_at(&c, doc))))
			doc_set_add(set, chunk << 16 | doc);
	}
}

int hit_bits_select(const struct hit_bits *b, const struct scope *s)
{
	for (unsigned i = 0; i < s->nparts; i++) {
		for (uint32_t chunk = 0; chunk < s->parts[i]->nchunks; chunk++)
			select_in_chunk(b, &s->selected[i], chunk);
		if (s->selected[i].failed)
			return no_memory();
	}
	return 0;
}
