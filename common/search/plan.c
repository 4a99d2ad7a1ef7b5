/*
 * plan.c - which parts to merge.
 *
 * A query takes time for each part, and a merge for each byte. So parts are
 * merged only with others of similar size, and files stop growing at a size
 * that bounds the time, memory and disk space of one merge.
 */
#include "search/engine.h"

#include <stdlib.h>

#define FILE_DOCS_MAX (1u << 20)
#define FILE_BYTES_MAX (512u << 20)

/* Parts below this size all count as similar. */
#define TINY_BYTES (16u << 10)

/* Of the smallest parts, this many are considered. */
#define CANDIDATES 64u

/* This fraction of the backlog is worth a file when the store is closed. */
#define SAVE_FRACTION 64u

struct candidates {
	struct part *parts[CANDIDATES]; /* the smallest first */
	unsigned n;
	uint64_t bytes;
};

static bool is_durable(const struct catalog *c, const struct part *p)
{
	for (uint32_t i = 0; i < p->nextents; i++) {
		const struct segment *seg = catalog_segment(c, &p->extents[i]);

		if (seg != NULL && p->extents[i].to > seg->durable)
			return false;
	}
	return true;
}

static void list_candidates(const struct catalog *c, bool files,
			    struct candidates *list)
{
	list->n = 0;
	list->bytes = 0;
	for (unsigned i = 0; i < c->n; i++) {
		struct part *p = c->parts[i];
		unsigned at = list->n;

		if ((p->id != 0) != files || p->merging ||
		    (!files && !is_durable(c, p)))
			continue;
		list->bytes += p->size;
		list->n += list->n < CANDIDATES;
		for (; at > 0 && list->parts[at - 1]->size > p->size; at--)
			if (at < CANDIDATES)
				list->parts[at] = list->parts[at - 1];
		if (at < CANDIDATES)
			list->parts[at] = p;
	}
}

/* Returns their size. */
static uint64_t take_inputs(const struct catalog *c, struct part *const *parts,
			    unsigned n, struct plan *plan)
{
	uint64_t bytes = 0;

	plan->n = 0;
	for (unsigned i = 0; i < c->n; i++)
		for (unsigned j = 0; j < n && j < MERGE_INPUTS; j++)
			if (parts[j] == c->parts[i]) {
				plan->inputs[plan->n++] = parts[j];
				bytes += parts[j]->size;
			}
	return bytes;
}

/* How many parts from `first` on to merge; 0: too few are similar. */
static unsigned similar_from(const struct candidates *list, unsigned first,
			     unsigned least)
{
	uint64_t bytes = 0, docs = 0;
	unsigned n = 0;

	for (; first + n < list->n && n < MERGE_INPUTS; n++) {
		const struct part *p = list->parts[first + n];

		if (n != 0 && p->size > 2 * bytes + TINY_BYTES)
			break;
		bytes += p->size;
		docs += p->docs;
		if (bytes > FILE_BYTES_MAX || docs > FILE_DOCS_MAX)
			return n > 1 ? n : 0;
	}
	return n >= least ? n : 0;
}

static uint64_t take_similar(const struct catalog *c,
			     const struct candidates *list, unsigned least,
			     struct plan *plan)
{
	for (unsigned first = 0; first + 1 < list->n; first++) {
		unsigned n = similar_from(list, first, least);

		if (n != 0)
			return take_inputs(c, list->parts + first, n, plan);
	}
	return 0;
}

static uint64_t docs_before(const struct part *p, uint32_t extent)
{
	uint32_t doc =
		extent < p->nextents ? p->extents[extent].first : UINT32_MAX;

	return doc >> 16 < p->nchunks
		       ? p->chunks[doc >> 16].before + (doc & 0xffff)
		       : p->docs;
}

/*
 * Whether half of a part belongs to segments that are gone, or has died since
 * it was made. The second is estimated from the segments' accounts, which a
 * store without a server does not keep.
 */
static bool is_half_dead(const struct engine *e, const struct catalog *c,
			 struct part *p)
{
	uint64_t gone = 0;
	double live = 0;

	for (uint32_t i = 0; i < p->nextents; i++) {
		const struct segment *seg = catalog_segment(c, &p->extents[i]);
		uint64_t weight = p->extents[i].words + docs_before(p, i + 1) -
				  docs_before(p, i);

		if (seg == NULL)
			gone += weight;
		else if (!e->standalone)
			live += (double)weight * (double)seg->live /
				(double)(seg->tail - SEGMENT_RECORDS_AT);
	}
	if (live > p->most_live)
		p->most_live = live;
	return 2 * gone > p->words + p->docs ||
	       (p->size > TINY_BYTES && 2 * live < p->most_live);
}

static uint64_t take_garbage(const struct engine *e, bool files,
			     struct plan *plan)
{
	const struct catalog *c = plan->catalog;

	for (unsigned i = 0; i < c->n; i++) {
		struct part *p = c->parts[i];

		if ((p->id != 0) == files && !p->merging &&
		    is_half_dead(e, c, p) && is_durable(c, p))
			return take_inputs(c, &p, 1, plan);
	}
	return 0;
}

/* The largest ones. */
static uint64_t take_all(const struct catalog *c, const struct candidates *list,
			 struct plan *plan)
{
	unsigned skipped = list->n > MERGE_INPUTS ? list->n - MERGE_INPUTS : 0;

	return take_inputs(c, list->parts + skipped, list->n - skipped, plan);
}

bool plan_memory(const struct engine *e, unsigned least, struct plan *plan)
{
	const struct catalog *c = plan->catalog;
	struct candidates list;
	uint64_t bytes;

	list_candidates(c, false, &list);
	plan->to_file = list.bytes >= SPILL_BATCHES * e->batch &&
			engine_may_write(e, list.bytes);
	if (plan->to_file)
		return take_all(c, &list, plan) != 0;
	bytes = take_similar(c, &list, least, plan);
	if (bytes == 0)
		bytes = take_garbage(e, false, plan);
	plan->to_file = bytes >= e->batch && engine_may_write(e, bytes);
	return bytes != 0 &&
	       (plan->n == 1 ||
		bytes < SPILL_BATCHES * e->batch + MERGE_INPUTS * TINY_BYTES);
}

bool plan_files(const struct engine *e, unsigned least, struct plan *plan)
{
	struct candidates list;
	uint64_t bytes;

	list_candidates(plan->catalog, true, &list);
	bytes = take_similar(plan->catalog, &list, least, plan);
	if (bytes == 0)
		bytes = take_garbage(e, true, plan);
	plan->to_file = true;
	return bytes != 0 && engine_may_write(e, bytes);
}

bool plan_save(const struct engine *e, struct plan *plan)
{
	struct candidates list;
	uint64_t bytes, covered = 0;

	list_candidates(plan->catalog, false, &list);
	bytes = take_all(plan->catalog, &list, plan);
	for (unsigned i = 0; i < plan->n; i++)
		for (uint32_t j = 0; j < plan->inputs[i]->nextents; j++)
			covered += plan->inputs[i]->extents[j].to -
				   plan->inputs[i]->extents[j].from;
	plan->to_file = true;
	return covered > e->backlog / SAVE_FRACTION &&
	       engine_may_write(e, bytes);
}
