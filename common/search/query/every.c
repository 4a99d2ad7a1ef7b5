/*
 * every.c - see every.h.
 *
 * A score depends only on the length of a text and on how often it has each
 * word, so many hits share one. Hits are noted with the group of their score;
 * then the groups are sorted, and each hit goes straight to its place.
 */
#include "search/query/every.h"

#include "search/query/top.h"

#include <stdlib.h>

/* From this many groups on, a radix sort is faster. */
#define DIGITS_MIN 32u

/* With a hit in this many documents, most blocks of keys are read anyway. */
#define KEYS_VERIFIED_FROM 256u

/* The hits of one chunk. */
struct run {
	unsigned part;
	uint32_t chunk;
	size_t end;
};

void every_release(struct every *x)
{
	buf_release(&x->memory);
	buf_release(&x->runs);
	free(x->groups);
	free(x->slots);
}

/* ---- groups ---- */

static uint32_t slot_of(const struct every *x, double score)
{
	union {
		double number;
		uint64_t bits;
	} u = {.number = score};
	uint32_t at = (uint32_t)(u.bits * 0x9e3779b97f4a7c15u >> 32) & x->mask;

	while (x->slots[at] != 0 && x->groups[x->slots[at] - 1].score != score)
		at = (at + 1) & x->mask;
	return at;
}

/* At most half of the slots are used. */
static bool add_room(struct every *x)
{
	uint32_t mask = x->slots != NULL ? 2 * x->mask + 1 : 255;
	uint32_t *slots = calloc(mask + 1ull, sizeof(*slots));
	struct score_group *groups =
		reallocarray(x->groups, (mask + 1ull) / 2, sizeof(*groups));

	if (groups != NULL)
		x->groups = groups;
	if (slots == NULL || groups == NULL) {
		free(slots);
		return false;
	}
	free(x->slots);
	x->slots = slots;
	x->mask = mask;
	for (uint32_t n = 0; n < x->ngroups; n++)
		slots[slot_of(x, groups[n].score)] = n + 1;
	return true;
}

uint32_t every_group(struct every *x, double score)
{
	uint32_t at = slot_of(x, score);

	if (x->slots[at] != 0)
		return x->slots[at] - 1;
	if (x->ngroups > x->mask / 2) {
		if (!add_room(x)) {
			x->failed = true;
			return 0;
		}
		at = slot_of(x, score);
	}
	x->groups[x->ngroups] = (struct score_group){.score = score};
	x->slots[at] = x->ngroups + 1;
	return x->ngroups++;
}

/* ---- hits ---- */

int every_init(struct every *x, const struct scope *scope)
{
	*x = (struct every){.scope = scope};
	return add_room(x) ? 0 : no_memory();
}

int every_begin_chunk(struct every *x, uint32_t most)
{
	x->memory.len = x->n * sizeof(*x->list);
	if (scope_reserve(x->scope, &x->memory,
			  (most + 1ull) * sizeof(*x->list)) == NULL)
		return KV_ENOMEM;
	x->list = (void *)x->memory.data;
	return 0;
}

int every_end_chunk(struct every *x, unsigned part, uint32_t chunk,
		    const struct columns *columns)
{
	struct run run = {.part = part, .chunk = chunk, .end = x->n};
	size_t from = x->memory.len / sizeof(*x->list);
	size_t max = x->scope->query->reply_max;

	if (from == x->n)
		return 0;
	buf_append(&x->runs, &run, sizeof(run));
	if (x->failed || buf_failed(&x->runs))
		return no_memory();
	for (size_t i = from; max != 0 && i < x->n; i++)
		x->key_bytes += columns_key(columns, x->list[i].doc).len;
	return x->key_bytes > max ? search_refuse_reply(max) : 0;
}

/* ---- their order ---- */

static int compare(const void *a, const void *b, void *arg)
{
	const struct score_group *groups = arg;
	double x = groups[((const struct digits *)a)->index].score;
	double y = groups[((const struct digits *)b)->index].score;

	return x < y ? 1 : -1;
}

/* The place of the first hit of each group. */
static bool place_groups(struct every *x)
{
	uint32_t n = x->ngroups, at = 0;
	struct digits *digits =
		reallocarray(NULL, 2ull * n + 1, sizeof(*digits));

	if (digits == NULL)
		return false;
	for (uint32_t i = 0; i < n; i++)
		digits[i] = (struct digits){
			.score = digits_of(x->groups[i].score),
			.index = i,
		};
	if (n >= DIGITS_MIN)
		sort_digits(digits, n);
	for (uint32_t i = 1; i < n; i++)
		if (x->groups[digits[i - 1].index].score <
		    x->groups[digits[i].index].score) {
			qsort_r(digits, n, sizeof(*digits), compare, x->groups);
			break;
		}
	for (uint32_t i = 0; i < n; i++) {
		struct score_group *g = &x->groups[digits[i].index];

		g->at = at;
		at += g->n;
	}
	free(digits);
	return true;
}

int every_sort(struct every *x, struct search_hit *hits)
{
	const struct run *runs = (const void *)x->runs.data;
	size_t i = 0;

	if (!place_groups(x))
		return no_memory();
	for (size_t r = 0; r < x->runs.len / sizeof(*runs); r++) {
		struct columns c;

		if (!columns_open(&c, x->scope->parts[runs[r].part],
				  runs[r].chunk))
			return KV_EDAMAGED;
		if (runs[r].end - i > c.docs / KEYS_VERIFIED_FROM)
			columns_verify_keys(&c, runs[r].chunk);
		for (; i < runs[r].end; i++) {
			struct score_group *g = &x->groups[x->list[i].group];

			hits[g->at++] = (struct search_hit){
				.key = columns_key(&c, x->list[i].doc),
				.score = g->score,
			};
		}
	}
	return 0;
}
