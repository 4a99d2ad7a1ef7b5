/*
 * hit_bits.h - a set of items of the log, which carries a selection between an
 * index of words and a pass that filters.
 */
#ifndef SEARCH_HIT_BITS_H
#define SEARCH_HIT_BITS_H

#include "search/query/scope.h"

struct hit_bits {
	const struct log_view *view;
	_Atomic uint64_t *words; /* a bit for each item, as in its liveness */
	size_t *first;		 /* for each slot, its first word */
};

/* An empty set. KV_ENOMEM. Release it in any case. */
[[nodiscard]] int hit_bits_init(struct hit_bits *b,
				const struct log_view *view);
void hit_bits_release(struct hit_bits *b);

/* These take the hits of a scan. Any thread may call them. */
void hit_bits_add(const struct hit_bits *b, uint64_t hit);
bool hit_bits_have(const struct hit_bits *b, uint64_t hit);

/* Adds the selected documents of the scope's parts. */
void hit_bits_add_selected(const struct hit_bits *b, const struct scope *s);
/* Adds to the selection the documents that are in the set. KV_ENOMEM. */
[[nodiscard]] int hit_bits_select(const struct hit_bits *b,
				  const struct scope *s);

#endif
