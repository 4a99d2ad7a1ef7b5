/*
 * doc_set.c - see doc_set.h.
 */
#include "search/query/doc_set.h"

#include "search/index/postings.h"

#include <stdlib.h>
#include <sys/param.h>

void doc_set_release(struct doc_set *set)
{
	for (uint32_t i = 0; set->chunks != NULL && i < set->part->nchunks; i++)
		free(set->chunks[i].bits);
	free(set->chunks);
	set->chunks = NULL;
}

/* The bitmap, for setting documents from `first` to `last`; or NULL. */
static uint64_t *open_chunk(struct doc_set *set, uint32_t chunk, uint32_t first,
			    uint32_t last)
{
	struct doc_chunk *c;

	if (set->chunks == NULL)
		set->chunks = calloc(set->part->nchunks, sizeof(*set->chunks));
	c = set->chunks != NULL ? &set->chunks[chunk] : NULL;
	if (c != NULL && c->bits == NULL) {
		c->bits = calloc(columns_padded(set->part->chunks[chunk].docs) /
					 64,
				 sizeof(*c->bits));
		c->from = c->to = first / 64;
	}
	if (c == NULL || c->bits == NULL) {
		set->failed = true;
		return NULL;
	}
	c->from = MIN(c->from, first / 64);
	c->to = MAX(c->to, last / 64 + 1);
	return c->bits;
}

void doc_set_add(struct doc_set *set, uint32_t doc)
{
	uint64_t *bits = open_chunk(set, doc >> 16, doc & 0xffff, doc & 0xffff);

	if (bits != NULL)
		bits[(doc & 0xffff) / 64] |= 1ull << doc % 64;
}

/* Most terms of a range occur once, and need no cursor. */
static bool is_single(const struct part *p, struct term term)
{
	return term.docs == 1 && term.size == 0 &&
	       term.doc >> 16 < p->nchunks &&
	       (term.doc & 0xffff) < p->chunks[term.doc >> 16].docs;
}

void doc_set_add_term(struct doc_set *set, struct term term)
{
	uint32_t room[SPARSE_MAX];
	struct postings p;

	if (is_single(set->part, term)) {
		doc_set_add(set, term.doc);
		return;
	}
	for (postings_open(&p, set->part, term); p.chunk != POSTINGS_END;
	     postings_next(&p)) {
		struct hits h = postings_hits(&p, room);
		uint64_t *bits = h.list == NULL
					 ? open_chunk(set, p.chunk, 0,
						      64 * h.dense.nwords - 1)
					 : NULL;

		for (uint32_t i = 0; bits != NULL && i < h.dense.nwords; i++)
			bits[i] |= dense_word(h.dense.docs, i);
		if (h.list == NULL || h.n == 0)
			continue;
		bits = open_chunk(set, p.chunk, h.list[0] >> 16,
				  h.list[h.n - 1] >> 16);
		for (uint32_t i = 0; bits != NULL && i < h.n; i++)
			bits[h.list[i] >> 22] |= 1ull << (h.list[i] >> 16 & 63);
	}
}

void doc_set_add_all(struct doc_set *set)
{
	for (uint32_t chunk = 0; chunk < set->part->nchunks; chunk++) {
		uint32_t docs = set->part->chunks[chunk].docs;
		uint64_t *bits = open_chunk(set, chunk, 0, docs - 1);

		if (bits == NULL)
			return;
		memset(bits, 0xff, columns_padded(docs) / 8);
		bits[(docs - 1) / 64] >>= -docs % 64;
	}
}

static void combine(struct doc_set *set, const struct doc_set *other,
		    uint64_t flip)
{
	set->failed |= other->failed;
	for (uint32_t chunk = 0; chunk < set->part->nchunks; chunk++) {
		struct doc_chunk c = doc_set_chunk(set, chunk);
		const uint64_t *with = doc_set_chunk(other, chunk).bits;
		uint64_t any = 0;

		if (c.bits == NULL || (with == NULL && flip != 0))
			continue;
		for (uint32_t i = c.from; with != NULL && i < c.to; i++)
			any |= c.bits[i] &= with[i] ^ flip;
		if (any != 0)
			continue;
		free(c.bits);
		set->chunks[chunk] = (struct doc_chunk){0};
	}
}

void doc_set_intersect(struct doc_set *set, const struct doc_set *other)
{
	combine(set, other, 0);
}

void doc_set_subtract(struct doc_set *set, const struct doc_set *other)
{
	combine(set, other, UINT64_MAX);
}

uint64_t doc_set_count(const struct doc_set *set)
{
	uint64_t n = 0;

	for (uint32_t chunk = 0; chunk < set->part->nchunks; chunk++) {
		struct doc_chunk c = doc_set_chunk(set, chunk);

		for (uint32_t i = c.from; i < c.to; i++)
			n += count_bits(c.bits[i]);
	}
	return n;
}

/* `mask` is a bitmap of postings, or NULL. */
static int visit_chunk(const struct doc_set *set, uint32_t chunk,
		       const char *mask, doc_fn *fn, void *arg)
{
	struct doc_chunk c = doc_set_chunk(set, chunk);
	int r = 0;

	for (uint32_t i = c.from; i < c.to && r == 0; i++) {
		uint64_t docs = mask != NULL ? c.bits[i] & dense_word(mask, i)
					     : c.bits[i];

		for (; docs != 0 && r == 0; docs &= docs - 1)
			r = fn(arg, chunk << 16 | 64 * i |
					    (uint32_t)__builtin_ctzll(docs));
	}
	return r;
}

int doc_set_visit(const struct doc_set *set, doc_fn *fn, void *arg)
{
	int r = 0;

	for (uint32_t chunk = 0; chunk < set->part->nchunks && r == 0; chunk++)
		r = visit_chunk(set, chunk, NULL, fn, arg);
	return r;
}

int doc_set_visit_term(const struct doc_set *set, struct term term, doc_fn *fn,
		       void *arg)
{
	uint32_t room[SPARSE_MAX];
	struct postings p;
	int r = 0;

	if (is_single(set->part, term))
		return doc_set_has(set, term.doc) ? fn(arg, term.doc) : 0;
	for (postings_open(&p, set->part, term);
	     p.chunk != POSTINGS_END && r == 0; postings_next(&p)) {
		struct hits h;

		if (doc_set_chunk(set, p.chunk).bits == NULL)
			continue;
		h = postings_hits(&p, room);
		if (h.list == NULL)
			r = visit_chunk(set, p.chunk, h.dense.docs, fn, arg);
		for (uint32_t i = 0; h.list != NULL && i < h.n && r == 0; i++)
			if (doc_set_has(set, p.chunk << 16 | h.list[i] >> 16))
				r = fn(arg, p.chunk << 16 | h.list[i] >> 16);
	}
	return r;
}
