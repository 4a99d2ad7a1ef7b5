/*
 * doc_set.h - a set of the documents of a part, each chunk << 16 | document.
 *
 * Lack of memory sticks in `failed`, and the set then lacks documents.
 */
#ifndef SEARCH_DOC_SET_H
#define SEARCH_DOC_SET_H

#include "search/index/terms.h"

struct doc_chunk {
	uint64_t *bits;	   /* NULL: it is empty */
	uint32_t from, to; /* the words outside are 0 */
};

/* Start with {.part}. */
struct doc_set {
	struct part *part;
	struct doc_chunk *chunks; /* NULL: all are empty */
	bool failed;
};

/* Empties it. */
void doc_set_release(struct doc_set *set);

static inline struct doc_chunk doc_set_chunk(const struct doc_set *set,
					     uint32_t chunk)
{
	return set->chunks != NULL ? set->chunks[chunk] : (struct doc_chunk){0};
}

static inline bool doc_set_has(const struct doc_set *set, uint32_t doc)
{
	const uint64_t *bits = doc_set_chunk(set, doc >> 16).bits;

	return bits != NULL && bits[(doc & 0xffff) / 64] >> doc % 64 & 1;
}

/* The set must have it. */
static inline void doc_set_remove(struct doc_set *set, uint32_t doc)
{
	set->chunks[doc >> 16].bits[(doc & 0xffff) / 64] &= ~(1ull << doc % 64);
}

void doc_set_add(struct doc_set *set, uint32_t doc);
void doc_set_add_term(struct doc_set *set, struct term term);
void doc_set_add_all(struct doc_set *set);
void doc_set_intersect(struct doc_set *set, const struct doc_set *other);
void doc_set_subtract(struct doc_set *set, const struct doc_set *other);
uint64_t doc_set_count(const struct doc_set *set);

/* May remove that document. A result other than 0 ends the visit, and is
 * returned. */
typedef int doc_fn(void *arg, uint32_t doc);

/* In their order: all documents, or those that have the term. */
[[nodiscard]] int doc_set_visit(const struct doc_set *set, doc_fn *fn,
				void *arg);
[[nodiscard]] int doc_set_visit_term(const struct doc_set *set,
				     struct term term, doc_fn *fn, void *arg);

#endif
