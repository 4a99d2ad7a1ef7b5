/*
 * rank_all.c - ranks one chunk for the usual query: all of a few phrases.
 *
 * The shortest list is walked, and the others are probed: a dense one in its
 * bitmap, a sparse one from where the last probe ended. If all are dense, their
 * bitmaps are intersected 64 documents at a time. Most matches are then
 * rejected by their length alone, without computing a score.
 */
#include "search/query/rank.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#define COLUMNS_MAX 16u
#define LEVELS (DENSE_FREQUENCY - 1)

/* The length and two bits for each of this many frequencies fit into 32 bits.
 */
#define KEYED_COLUMNS 12u
#define SEEN_BITS 10

/* For a column with less than this share of the weight, the limits on length
 * assume the highest possible score instead of looking at its frequency. */
#define NEGLIGIBLE 0.02

struct column {
	struct hits hits;
	uint32_t at; /* the current document, in a list or in dense.higher */
	double weight;
};

struct table {
	struct ranking *ranking;
	struct column columns[COLUMNS_MAX]; /* in the order of the query */
	struct column *shortest;
	uint32_t n;
	double weight; /* of all columns */
	const uint8_t *lengths;
	/* A document that has no phrase more than i + 1 times, and is longer
	 * than longest[i], is not among the best. */
	uint8_t longest[LEVELS];
	/* For `every`: the group of recent keys; see keyed_group(). */
	struct seen {
		uint32_t key;
		uint32_t group;
	} seen[1u << SEEN_BITS];
	union {
		uint64_t set[CHUNK_SET];
		uint32_t kept[SPARSE_MAX];
	};
	uint32_t rooms[][SPARSE_MAX];
};

bool rank_is_all(const struct expr *e)
{
	const struct expr_node *root = &e->nodes[e->root];
	uint32_t n = 0;

	if (root->kind == EXPR_PHRASE)
		return !root->excluded;
	for (uint32_t i = root->child; i != EXPR_NONE; i = e->nodes[i].next)
		if (e->nodes[i].kind != EXPR_PHRASE || e->nodes[i].excluded ||
		    ++n > COLUMNS_MAX)
			return false;
	return root->kind == EXPR_ALL;
}

/* Of a list. */
static inline bool column_has(struct column *c, uint32_t doc)
{
	const struct hits *h = &c->hits;

	c->at = list_skip(h->list, h->n, c->at, doc << 16);
	return c->at < h->n && h->list[c->at] >> 16 == doc;
}

/* Of the document that it was last found to have. */
static inline uint32_t column_frequency(struct column *c, uint32_t doc)
{
	return c->hits.list == NULL
		       ? dense_frequency_from(&c->hits.dense, doc, &c->at)
		       : c->hits.list[c->at] & 0xffff;
}

static inline double score_of(struct table *t, uint32_t doc)
{
	double norm = ranking_norm(t->ranking, doc), score = 0;

	for (uint32_t i = 0; i < t->n; i++) {
		double n = column_frequency(&t->columns[i], doc);

		score += t->columns[i].weight * n / (n + norm);
	}
	return score;
}

/* ---- the best ---- */

static void learn_limits(struct table *t)
{
	const struct ranking *r = t->ranking;
	double needed;

	if (r->top->n < r->top->max || r->per_word == 0)
		return;
	needed = r->top->list[0].score;
	for (uint32_t i = 0; i < t->n; i++)
		if (t->columns[i].weight < NEGLIGIBLE * t->weight)
			needed -= t->columns[i].weight;
	for (unsigned i = 0; i < LEVELS; i++) {
		double n = i + 1;
		double norm =
			needed > 0 ? n * t->weight / needed - n : HUGE_VAL;
		double words =
			(norm - BM25_K1 * (1 - BM25_B)) / r->per_word + 1;

		t->longest[i] = words < 0	    ? 0
				: words < UINT8_MAX ? (uint8_t)words
						    : UINT8_MAX;
	}
}

static void rate(struct table *t, uint32_t doc)
{
	struct ranking *r = t->ranking;
	double score = score_of(t, doc);

	if (!top_wants(r->top, score))
		return;
	top_add(r->top, score, hit_of(r->part, r->chunk, doc));
	learn_limits(t);
}

static inline bool is_candidate(struct table *t, uint32_t doc)
{
	uint32_t most = 1;

	if (t->lengths[doc] <= t->longest[0])
		return true;
	for (uint32_t i = 0; i < t->n; i++) {
		uint32_t n = t->columns[i].weight < NEGLIGIBLE * t->weight
				     ? 1
				     : column_frequency(&t->columns[i], doc);

		most = n > most ? n : most;
	}
	return most > LEVELS || t->lengths[doc] <= t->longest[most - 1];
}

/* Those of 64 documents that have at most that many words. */
static inline uint64_t short_ones(const uint8_t *lengths, uint8_t longest)
{
	uint64_t set = 0;

#ifdef __SSE2__
	__m128i max = _mm_set1_epi8((char)longest);

	for (unsigned i = 0; i < 64; i += 16) {
		__m128i x = _mm_loadu_si128((const __m128i_u *)(lengths + i));
		__m128i is_short = _mm_cmpeq_epi8(_mm_min_epu8(x, max), x);

		set |= (uint64_t)(uint16_t)_mm_movemask_epi8(is_short) << i;
	}
#else
	for (unsigned i = 0; i < 64; i++)
		set |= (uint64_t)(lengths[i] <= longest) << i;
#endif
	return set;
}

/* is_candidate() for the documents of one word of the bitmaps. */
static inline uint64_t candidates(const struct table *t, uint32_t word,
				  uint64_t docs)
{
	const uint8_t *lengths = t->lengths + 64ull * word;
	uint64_t twice = 0, thrice = 0, more = 0;

	for (uint32_t i = 0; i < t->n; i++) {
		uint64_t low = dense_word(t->columns[i].hits.dense.low, word);
		uint64_t high = dense_word(t->columns[i].hits.dense.high, word);

		if (t->columns[i].weight < NEGLIGIBLE * t->weight)
			continue;
		twice |= low;
		thrice |= high;
		more |= low & high;
	}
	return docs & (more | short_ones(lengths, t->longest[0]) |
		       (twice & short_ones(lengths, t->longest[1])) |
		       (thrice & short_ones(lengths, t->longest[2])));
}

/* ---- all hits ---- */

/*
 * Documents of one length with the same frequencies have the same score, so it
 * is seldom computed. A key is the length, then two bits for each frequency
 * - 1. 0 stands for one that does not fit.
 */
static inline uint32_t keyed_group(struct table *t, uint32_t doc, uint32_t key)
{
	struct seen *seen = &t->seen[key * 0x9e3779b1u >> (32 - SEEN_BITS)];

	if (seen->key != key || key == 0)
		*seen = (struct seen){
			key, every_group(t->ranking->every, score_of(t, doc))};
	return seen->group;
}

static void take_one(struct table *t, uint32_t doc)
{
	uint32_t key = t->lengths[doc];
	bool fits = key != UINT8_MAX && t->n <= KEYED_COLUMNS;

	for (uint32_t i = 0; i < t->n && fits; i++) {
		uint32_t more = column_frequency(&t->columns[i], doc) - 1;

		fits = more < LEVELS;
		key |= more << (8 + 2 * i);
	}
	every_add(t->ranking->every, doc, keyed_group(t, doc, fits ? key : 0));
}

/* The same for documents of one word of the bitmaps. */
static void take_word(struct table *t, uint32_t word, uint64_t docs)
{
	const uint8_t *lengths = t->lengths + 64ull * word;
	uint64_t large = t->n > KEYED_COLUMNS
				 ? docs
				 : ~short_ones(lengths, UINT8_MAX - 1);
	uint64_t bits[2 * KEYED_COLUMNS];
	uint32_t shifts[2 * KEYED_COLUMNS], n = 0;

	for (uint32_t i = 0; i < t->n && t->n <= KEYED_COLUMNS; i++) {
		uint64_t low =
			dense_word(t->columns[i].hits.dense.low, word) & docs;
		uint64_t high =
			dense_word(t->columns[i].hits.dense.high, word) & docs;

		bits[n] = low;
		shifts[n] = 8 + 2 * i;
		n += low != 0;
		bits[n] = high;
		shifts[n] = 9 + 2 * i;
		n += high != 0;
		large |= low & high;
	}
	for (; docs != 0; docs &= docs - 1) {
		uint32_t i = (uint32_t)__builtin_ctzll(docs), key = lengths[i];

		for (uint32_t j = 0; j < n; j++)
			key |= (uint32_t)(bits[j] >> i & 1) << shifts[j];
		every_add(t->ranking->every, 64 * word + i,
			  keyed_group(t, 64 * word + i,
				      large >> i & 1 ? 0 : key));
	}
}

/* ---- intersections ---- */

/* Leaves the documents that count in t->set, and returns how many they are. */
static uint32_t intersect_dense(struct table *t, uint32_t nwords)
{
	struct filter *f = &t->ranking->filter;
	const uint64_t *known =
		f->query == NULL && f->selected == NULL ? f->live.known : NULL;
	const char *first = t->columns[0].hits.dense.docs;
	const char *last = t->columns[t->n - 1].hits.dense.docs;
	uint64_t *set = t->set;
	uint32_t n = 0;

	for (uint32_t i = 0; i < nwords; i++)
		set[i] = dense_word(first, i) & dense_word(last, i);
	for (uint32_t j = 1; j + 1 < t->n; j++)
		for (uint32_t i = 0; i < nwords; i++)
			set[i] &= dense_word(t->columns[j].hits.dense.docs, i);
	for (uint32_t i = 0; known == NULL && i < nwords; i++)
		set[i] = filter_word(f, i, set[i]);
	for (uint32_t i = 0; i < nwords; i++) {
		set[i] &= known != NULL ? known[i] : UINT64_MAX;
		n += count_bits(set[i]);
	}
	return n;
}

static void visit_dense(struct table *t)
{
	struct ranking *r = t->ranking;
	uint32_t nwords = t->shortest->hits.dense.nwords;
	uint32_t n = intersect_dense(t, nwords);

	if (n > t->shortest->hits.n) {
		part_fail(r->filter.live.columns.part);
		return;
	}
	r->total += n;
	if (r->top != NULL && r->top->max == 0)
		return;
	for (uint32_t i = 0; i < nwords; i++) {
		if (t->set[i] == 0)
			continue;
		if (r->top == NULL) {
			take_word(t, i, t->set[i]);
			continue;
		}
		for (uint64_t docs = candidates(t, i, t->set[i]); docs != 0;
		     docs &= docs - 1)
			rate(t, 64 * i + (uint32_t)__builtin_ctzll(docs));
	}
}

/* Leaves in t->kept the postings of the shortest list whose documents all
 * bitmaps have. There are no branches to mispredict. */
static uint32_t probe_bitmaps(struct table *t, const uint32_t *list, uint32_t n)
{
	for (const struct column *c = t->columns; c < t->columns + t->n; c++) {
		const char *docs = c->hits.dense.docs;
		uint32_t kept = 0;

		if (c->hits.list != NULL)
			continue;
		for (uint32_t i = 0; i < n; i++) {
			t->kept[kept] = list[i];
			kept += (unsigned char)docs[list[i] >> 19] >>
					(list[i] >> 16 & 7) &
				1;
		}
		list = t->kept;
		n = kept;
	}
	t->shortest->hits = (struct hits){.n = n, .list = list};
	return n;
}

static bool lists_have(struct table *t, uint32_t doc)
{
	for (struct column *c = t->columns; c < t->columns + t->n; c++)
		if (c != t->shortest && c->hits.list != NULL &&
		    !column_has(c, doc))
			return false;
	return true;
}

static void visit_list(struct table *t)
{
	struct ranking *r = t->ranking;
	const struct hits all = t->shortest->hits;

	for (uint32_t from = 0; from < all.n; from += SPARSE_MAX) {
		uint32_t n = probe_bitmaps(t, all.list + from,
					   MIN(all.n - from, SPARSE_MAX));

		for (uint32_t i = 0; i < n; i++) {
			uint32_t doc = t->shortest->hits.list[i] >> 16;

			if (!lists_have(t, doc) || !filter_has(&r->filter, doc))
				continue;
			r->total++;
			t->shortest->at = i;
			if (r->top == NULL)
				take_one(t, doc);
			else if (r->top->max != 0 && is_candidate(t, doc))
				rate(t, doc);
		}
	}
}

/* ---- chunks ---- */

static struct table *table_new(struct ranking *r)
{
	struct table *t;
	uint32_t n = 0;

	for (uint32_t i = 0; i < r->expr->nnodes; i++)
		n += r->idf[i] != 0;
	t = malloc(sizeof(*t) + n * sizeof(t->rooms[0]));
	if (t == NULL)
		return NULL;
	t->ranking = r;
	t->n = 0;
	t->weight = 0;
	memset(t->longest, UINT8_MAX, sizeof(t->longest));
	if (r->top == NULL)
		memset(t->seen, 0, sizeof(t->seen));
	for (uint32_t i = 0; i < r->expr->nnodes; i++) {
		if (r->idf[i] == 0)
			continue;
		t->columns[t->n].weight = r->idf[i] * (BM25_K1 + 1);
		t->weight += t->columns[t->n++].weight;
	}
	return t;
}

static bool has_all_phrases(struct ranking *r)
{
	for (uint32_t i = 0; i < r->expr->nnodes; i++)
		if (r->idf[i] != 0 &&
		    phrase_seek(&r->cursors[i], r->chunk) == 0)
			return false;
	return true;
}

/* Only a list can be walked, so a list counts as shorter than any bitmap. */
static bool is_shorter(const struct hits *a, const struct hits *b)
{
	return (a->list == NULL) != (b->list == NULL) ? a->list != NULL
						      : a->n < b->n;
}

static void read_columns(struct table *t)
{
	struct ranking *r = t->ranking;
	struct column *c = t->columns;

	c->hits = (struct hits){.list = t->kept};
	t->shortest = c;
	for (uint32_t i = 0; i < r->expr->nnodes; i++) {
		if (r->idf[i] == 0)
			continue;
		c->hits = phrase_hits(&r->cursors[i], r->chunk,
				      t->rooms[c - t->columns]);
		c->at = 0;
		if (is_shorter(&c->hits, &t->shortest->hits))
			t->shortest = c;
		c++;
	}
	t->lengths = r->filter.live.columns.lengths;
}

int rank_all(struct ranking *r)
{
	struct table *t;

	if (!has_all_phrases(r) ||
	    !filter_open(&r->filter, r->scope, r->part, r->chunk))
		return 0;
	t = r->state != NULL ? r->state : table_new(r);
	if (t == NULL)
		return no_memory();
	r->state = t;
	read_columns(t);
	if (r->top == NULL &&
	    every_begin_chunk(r->every, t->shortest->hits.n) != 0)
		return KV_ENOMEM;
	if (t->shortest->hits.list == NULL)
		visit_dense(t);
	else
		visit_list(t);
	return r->top == NULL ? every_end_chunk(r->every, r->part, r->chunk,
						&r->filter.live.columns)
			      : 0;
}
