/*
 * every.h - all hits of a word search, the best first: several times faster
 * than a `struct top` without a limit.
 */
#ifndef SEARCH_EVERY_H
#define SEARCH_EVERY_H

#include "search/query/scope.h"

struct every {
	const struct scope *scope;
	struct every_hit {
		uint32_t doc; /* within its chunk */
		uint32_t group;
	} *list;
	size_t n;
	struct buf memory, runs;
	size_t key_bytes;

	/* Of hits with the same score. */
	struct score_group {
		double score;
		uint32_t n;
		uint32_t at; /* of its next hit in the result */
	} *groups;
	uint32_t ngroups;
	uint32_t *slots; /* a hash table of their numbers + 1 */
	uint32_t mask;
	bool failed; /* out of memory */
};

/* KV_ENOMEM. Release it in any case. */
[[nodiscard]] int every_init(struct every *x, const struct scope *scope);
void every_release(struct every *x);

/* The group of all hits with that score. */
uint32_t every_group(struct every *x, double score);

/* Hits are added between these two, in their order. KV_ENOMEM; KV_ETOOBIG: the
 * keys exceed the reply limit. */
[[nodiscard]] int every_begin_chunk(struct every *x, uint32_t most);
[[nodiscard]] int every_end_chunk(struct every *x, unsigned part,
				  uint32_t chunk,
				  const struct columns *columns);

static inline void every_add(struct every *x, uint32_t doc, uint32_t group)
{
	x->list[x->n++] = (struct every_hit){doc, group};
	x->groups[group].n++;
}

/* Fills x->n hits. KV_ENOMEM. */
[[nodiscard]] int every_sort(struct every *x, struct search_hit *hits);

#endif
