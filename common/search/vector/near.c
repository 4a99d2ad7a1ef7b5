/*
 * near.c - see near.h.
 *
 * The scan keeps each document whose upper bound reaches the k-th best lower
 * bound. These candidates are then read from the log, highest bound first,
 * until the bound falls below the k-th exact score. A fixed depth would not do:
 * on random vectors, the best 100 estimates hold half of the true top 10.
 */
#include "search/vector/near.h"

#include "base/algo/prefetch.h"
#include "search/filter/select.h"
#include "search/vector/codes.h"
#include "search/vector/cosine.h"
#include "search/vector/rotation.h"
#include "search/vector/scan.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

/* Up to this many documents, reading every vector takes less than a
 * millisecond; up to the next, a margin of three standard errors does. */
#define EXACT_DOCS 1024u
#define SMALL_DOCS 16384u

/* Bounds the memory: with this many candidates, the scan stops to read them. */
#define CANDIDATES_MAX 32768u

/* The disk reads this many candidates at once. */
#define AHEAD 32u
/* A guess at the bytes of an item besides its vector. */
#define ITEM_REST 256u

#define CACHE_LINE 64u
/* From here on, the hardware prefetcher keeps up. */
#define PREFETCH_MAX 2048u

/* With a filter, the scan prefetches the selected block so far ahead. */
#define BLOCKS_AHEAD 16u

/* The bound of a vector without a code: above every cosine. */
#define UNBOUNDED 2.0f

struct nearest {
	const struct scope *scope;
	struct slice vector;
	uint64_t except;
	struct top *top;       /* by exact score */
	struct top lower;      /* by lower bound */
	struct top candidates; /* by upper bound */
	float least;	       /* no result has a lower score */
	float errors;	       /* the margin; 0: the codes are not used */
	scan_fn *scan;
	struct probe probe;
	float rotated[KV_VECTOR_MAX];
	double unit[KV_VECTOR_MAX];
};

/* ---- groups of codes ---- */

/* Start with {.scope}. */
struct groups {
	const struct scope *scope;
	bool unfiltered; /* of the filter, only `live` is opened */
	unsigned part;
	uint32_t chunk, next_chunk;
	struct slice rest;
	struct code_group group;
	struct filter filter;
};

static bool next_attachment(struct groups *c)
{
	const struct scope *s = c->scope;

	for (; c->part < s->nparts; c->part++, c->next_chunk = 0)
		while (c->next_chunk < s->parts[c->part]->nchunks) {
			c->chunk = c->next_chunk++;
			if (!c->unfiltered && scope_skips(s, c->part, c->chunk))
				continue;
			c->rest = part_attachment(s->parts[c->part], c->chunk,
						  ATTACH_VECTORS);
			return true;
		}
	return false;
}

static bool open_filter(struct groups *c)
{
	const struct scope *s = c->scope;

	if (!c->unfiltered)
		return filter_open(&c->filter, s, c->part, c->chunk);
	return live_open(&c->filter.live, s->parts[c->part], c->chunk, s->view,
			 s->alive[c->part]);
}

static bool next_group(struct groups *c)
{
	while (c->rest.len != 0 || next_attachment(c)) {
		struct part *p = c->scope->parts[c->part];

		if (c->rest.len == 0)
			continue;
		if (codes_next(&c->rest, p->chunks[c->chunk].docs, &c->group) &&
		    open_filter(c))
			return true;
		part_fail(p);
		c->rest.len = 0;
	}
	return false;
}

/* False: the group is malformed. */
static bool doc_at(const struct groups *c, uint32_t i, uint32_t *doc)
{
	const struct columns *columns = &c->filter.live.columns;

	*doc = code_doc(&c->group, i);
	return *doc < columns->docs || part_fail(columns->part);
}

static bool has_live(struct groups *c)
{
	uint32_t doc;

	for (uint32_t i = 0; i < c->group.n && doc_at(c, i, &doc); i++)
		if (live_has(&c->filter.live, doc))
			return true;
	return false;
}

/* The dimension of the live vectors, preferably `wanted`; 0: there are none. */
static size_t live_dims(const struct scope *s, size_t wanted)
{
	struct groups c = {.scope = s, .unfiltered = true};
	size_t dims = 0;

	while (dims != wanted && scope_check(s) == 0 && next_group(&c))
		if (has_live(&c))
			dims = c.group.dims;
	return dims;
}

/* ---- exact scores ---- */

static bool is_full(const struct top *top)
{
	return top->n == top->max;
}

static void raise_least(struct nearest *x, const struct top *top)
{
	if (is_full(top) && top->list[0].score > x->least)
		x->least = (float)top->list[0].score;
}

/* Where a candidate's item is. */
struct place {
	const struct view_segment *segment; /* NULL: it may not be a result */
	uint64_t offset;
	uint64_t size; /* a guess; 0: it is not in the segment's file yet */
};

static struct place place_of(const struct nearest *x, uint64_t hit)
{
	struct place p = {0};
	struct filter f;

	if (filter_open(&f, x->scope, (unsigned)(hit >> 32),
			(uint32_t)hit >> 16) &&
	    filter_has(&f, hit & 0xffff))
		p.segment = hit_place(x->scope, hit, &p.offset);
	if (p.segment != NULL && p.offset < p.segment->durable)
		p.size = MIN(x->vector.len + ITEM_REST,
			     p.segment->durable - p.offset);
	return p;
}

/* Starts reading the items from the disk if the last one is not in memory:
 * earlier searches are more likely to have read the first. */
static void announce(const struct place *p, size_t n)
{
	while (n > 0 && p[n - 1].size == 0)
		n--;
	if (n < 2 || segment_is_resident(p[n - 1].segment->seg, p[n - 1].offset,
					 p[n - 1].size))
		return;
	for (size_t i = 0; i < n; i++)
		if (p[i].size != 0)
			segment_prefetch(p[i].segment->seg, p[i].offset,
					 p[i].size);
}

/* Into the processor's cache. */
static void prefetch(const struct place *p, uint64_t most)
{
	for (uint64_t at = 0; at < MIN(p->size, most); at += CACHE_LINE)
		cache_prefetch(p->segment->base + p->offset + at);
}

/* Candidates do not come in the order of their hits, which decides ties. */
static void score(struct nearest *x, uint64_t hit, const struct place *p)
{
	struct top *top = x->top;
	struct stored_item item;
	double cosine;

	if (p->segment == NULL)
		return;
	if (!view_item(p->segment, p->offset, &item)) {
		if (top->result == 0)
			top->result = scope_cannot_read(x->scope,
							hit_key(x->scope, hit));
		return;
	}
	if (item.vector.len != x->vector.len)
		return;
	cosine = cosine_with(x->unit, item.vector);
	if (top_wants(top, cosine) ||
	    (cosine == top->list[0].score && hit < top->list[0].hit))
		top_add(top, cosine, hit);
}

static bool may_improve(const struct top *top, const struct ranked *candidate)
{
	return !is_full(top) || candidate->score >= top->list[0].score;
}

/* At most AHEAD candidates. */
static void score_all(struct nearest *x, const struct ranked *list, size_t n)
{
	struct place places[AHEAD];

	for (size_t i = 0; i < n; i++) {
		places[i] = place_of(x, list[i].hit);
		prefetch(&places[i], CACHE_LINE);
	}
	announce(places, n);
	for (size_t i = 0; i < n && may_improve(x->top, &list[i]); i++) {
		if (i + 1 < n)
			prefetch(&places[i + 1], PREFETCH_MAX);
		score(x, list[i].hit, &places[i]);
	}
}

static void prune(struct nearest *x)
{
	struct top *c = &x->candidates;
	size_t kept = 0;

	for (size_t i = 0; i < c->n; i++) {
		c->list[kept] = c->list[i];
		kept += c->list[i].score >= x->least;
	}
	c->n = kept;
}

/* Empties the list of candidates. */
static int rerank(struct nearest *x)
{
	struct top *c = &x->candidates, *top = x->top;
	int r = c->result != 0 ? c->result : x->lower.result;

	prune(x);
	top_sort(c);
	for (size_t i = 0; i < c->n && r == 0 && may_improve(top, &c->list[i]);
	     i += AHEAD) {
		score_all(x, c->list + i, MIN(AHEAD, c->n - i));
		r = top->result != 0 ? top->result : scope_check(x->scope);
	}
	c->n = 0;
	raise_least(x, top);
	return r;
}

/* ---- scanning ---- */

/* HIT_NONE: the group has no vector i, or it is the excluded one. */
static uint64_t hit_in(const struct nearest *x, const struct groups *c,
		       uint32_t i)
{
	uint32_t doc;
	uint64_t hit;

	if (i >= c->group.n || !doc_at(c, i, &doc))
		return HIT_NONE;
	hit = hit_of(c->part, c->chunk, doc);
	return hit != x->except ? hit : HIT_NONE;
}

/* A bit for each selected vector of the block. */
static uint32_t selected_in(const struct groups *c, uint32_t first)
{
	uint32_t set = 0, doc;

	if (c->filter.selected == NULL)
		return UINT32_MAX;
	if (c->group.docs == NULL)
		return (uint32_t)(c->filter.selected[first / 64] >> first % 64);
	for (uint32_t i = 0; i < BLOCK_CODES && first + i < c->group.n &&
			     doc_at(c, first + i, &doc);
	     i++)
		set |= (uint32_t)filter_selects(&c->filter, doc) << i;
	return set;
}

static void take_block(struct nearest *x, struct groups *c, uint32_t first,
		       uint32_t selected)
{
	for (; selected != 0; selected &= selected - 1) {
		uint64_t hit =
			hit_in(x, c, first + (uint32_t)__builtin_ctz(selected));

		if (hit != HIT_NONE && filter_has(&c->filter, hit & 0xffff))
			top_add(&x->candidates, UNBOUNDED, hit);
	}
}

static const char *block_at(const struct groups *c, uint32_t first)
{
	return c->group.blocks +
	       first / BLOCK_CODES * block_size(rotated_dims(c->group.dims));
}

static void prefetch_selected(const struct groups *c, uint32_t first)
{
	if (c->filter.selected == NULL || first >= c->group.n ||
	    selected_in(c, first) == 0)
		return;
	for (const char *at = block_at(c, first);
	     at < block_at(c, first + BLOCK_CODES); at += CACHE_LINE)
		cache_prefetch(at);
}

/* Most candidates are pruned, so place_of() filters those that remain. */
static void scan_block(struct nearest *x, struct groups *c, uint32_t first,
		       uint32_t selected)
{
	const char *block = block_at(c, first);
	float bounds[BLOCK_CODES];
	uint32_t found = x->scan(&x->probe, block, x->least, bounds) & selected;

	for (; found != 0; found &= found - 1) {
		unsigned i = (unsigned)__builtin_ctz(found);
		uint64_t hit = hit_in(x, c, first + i);
		float lower;

		if (hit == HIT_NONE)
			continue;
		lower = probe_lower(&x->probe, block, i, bounds[i]);
		if (top_wants(&x->lower, lower)) {
			if (!filter_has(&c->filter, hit & 0xffff))
				continue;
			top_add(&x->lower, lower, hit);
			raise_least(x, &x->lower);
		}
		top_add(&x->candidates, bounds[i], hit);
	}
}

static int scan_group(struct nearest *x, struct groups *c)
{
	bool coded = x->errors != 0 && c->group.blocks != NULL;
	int r = scope_check(x->scope);

	if (coded &&
	    !probe_init(&x->probe, x->rotated, c->group.mean, x->errors)) {
		part_fail(x->scope->parts[c->part]);
		return r;
	}
	for (uint32_t i = 0; i < c->group.n && r == 0; i += BLOCK_CODES) {
		uint32_t selected = selected_in(c, i);

		if (coded)
			prefetch_selected(c, i + BLOCKS_AHEAD * BLOCK_CODES);
		if (coded && selected != 0)
			scan_block(x, c, i, selected);
		else
			take_block(x, c, i, selected);
		if (x->candidates.n < CANDIDATES_MAX)
			continue;
		prune(x);
		if (x->candidates.n > CANDIDATES_MAX / 2)
			r = rerank(x);
	}
	return r;
}

static int prepare(struct nearest *x)
{
	unsigned dims = (unsigned)vector_dims(x->vector);
	double scale = inverse_length(x->vector);
	uint64_t docs = x->scope->selected != NULL ? select_count(x->scope)
						   : x->scope->docs;
	struct rotation *rotation;
	const lanes *rotated;

	for (unsigned i = 0; i < dims; i++)
		x->unit[i] = vector_get(x->vector, i) * scale;
	x->errors = 0;
	if (docs <= EXACT_DOCS || docs <= x->top->max)
		return 0;
	rotation = rotation_new(dims);
	if (rotation == NULL)
		return no_memory();
	rotated = rotation_apply(rotation, &x->vector, 1);
	for (unsigned i = 0; i < rotated_dims(dims); i++)
		x->rotated[i] = rotated[i][0];
	free(rotation);
	x->errors = docs <= SMALL_DOCS ? 3 : 2;
	x->scan = scan_choose();
	return 0;
}

static int find_nearest(struct nearest *x)
{
	struct groups c = {.scope = x->scope};
	int r = prepare(x);

	x->lower = (struct top){.scope = x->scope, .max = x->top->max};
	x->candidates = (struct top){.scope = x->scope, .max = SIZE_MAX};
	x->least = -INFINITY;
	while (r == 0 && next_group(&c))
		if (c.group.dims == vector_dims(x->vector))
			r = scan_group(x, &c);
	if (r == 0)
		r = rerank(x);
	top_release(&x->lower);
	top_release(&x->candidates);
	return r;
}

int near_search(const struct scope *s, struct slice vector, uint64_t except,
		struct top *top)
{
	struct nearest *x;
	size_t dims;
	int r = vector_check(vector);

	if (r != 0)
		return r;
	dims = live_dims(s, vector_dims(vector));
	r = scope_check(s);
	if (r != 0 || dims == 0)
		return r;
	if (dims != vector_dims(vector))
		return vector_refuse_dims(vector_dims(vector), dims);
	if (top->max == 0)
		return 0;
	x = malloc(sizeof(*x));
	if (x == NULL)
		return no_memory();
	x->scope = s;
	x->vector = vector;
	x->except = except;
	x->top = top;
	r = find_nearest(x);
	free(x);
	return r;
}
