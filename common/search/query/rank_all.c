/*
 * rank_all.c - ranks one chunk for the usual query: all of a few phrases.
 *
 * The shortest list is walked, and the others are probed: a dense one in its
 * bitmap, a sparse one from where the last probe ended. If all are dense, their
 * bitmaps are intersected 64 documents at a time. Most matches are then
 * rejected by their length alone, without computing a score.
 */
#include "search/query/rank.h"

#include <stdlib.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#define COLUMNS_MAX 16u
#define LEVELS (DENSE_FREQUENCY - 1)

/* The length and two bits for each of this many frequencies fit into 32 bits.
 */
#define KEYED_COLUMNS 12u
#define SEEN_BITS 10

struct column {
	struct hits hits;
	uint32_t at; /* in a list: the current document, or the next after it */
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

static inline bool column_has(struct column *c, uint32_t doc)
{
	const struct hits *h = &c->hits;

	if (h->list == NULL)
		return (dense_word(h->dense.docs, doc / 64) >> doc % 64 & 1) !=
		       0;
	c->at = list_skip(h->list, h->n, c->at, doc << 16);
	return c->at < h->n && h->list[c->at] >> 16 == doc;
}

/* Of the document that it was last found to have. */
static inline uint32_t column_frequency(const struct column *c, uint32_t doc)
{
	return c->hits.list == NULL ? dense_frequency(&c->hits.dense, doc)
				    : c->hits.list[c->at] & 0xffff;
}

static double score_of(const struct table *t, uint32_t doc)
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

	if (r->top->n < r->top->max || r->per_word == 0)
		return;
	for (unsigned i = 0; i < LEVELS; i++) {
		double n = i + 1;
		double norm = n * t->weight / r->top->list[0].score - n;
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

static inline bool is_candidate(const struct table *t, uint32_t doc)
{
	uint32_t most = 1;

	if (t->lengths[doc] <= t->longest[0])
		return true;
	for (uint32_t i = 0; i < t->n; i++) {
		uint32_t n = column_frequency(&t->columns[i], doc);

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

		twice |= low;
		thrice |= high;
		more |= low & high;
	}
	more |= short_ones(lengths, t->longest[0]);
	if ((docs & twice) != 0)
		more |= twice & short_ones(lengths, t->longest[1]);
	if ((docs & thrice) != 0)
		more |= thrice & short_ones(lengths, t->longest[2]);
	return docs & more;
}

/* ---- all hits ---- */

/* Documents of one length with the same frequencies have the same score, so it
 * is seldom computed. */
static inline uint32_t keyed_group(struct table *t, uint32_t doc)
{
	struct every *every = t->ranking->every;
	uint32_t key = t->lengths[doc], all = 0;
	struct seen *seen;

	for (uint32_t i = 0; i < t->n && i < KEYED_COLUMNS; i++) {
		uint32_t more = column_frequency(&t->columns[i], doc) - 1;

		all |= more;
		key |= more << (8 + 2 * i);
	}
	if (all > 3 || t->n > KEYED_COLUMNS || t->lengths[doc] == UINT8_MAX ||
	    key == 0)
		return every_group(every, score_of(t, doc));
	seen = &t->seen[key * 0x9e3779b1u >> (32 - SEEN_BITS)];
	if (seen->key != key)
		*seen = (struct seen){key,
				      every_group(every, score_of(t, doc))};
	return seen->group;
}

/* ---- intersections ---- */

static void visit_dense(struct table *t)
{
	struct ranking *r = t->ranking;
	uint32_t nwords = t->shortest->hits.dense.nwords;
	uint32_t room = t->shortest->hits.n;

	for (uint32_t i = 0; i < nwords; i++) {
		uint64_t docs = dense_word(t->columns[0].hits.dense.docs, i);
		uint32_t n;

		for (uint32_t j = 1; j < t->n; j++)
			docs &= dense_word(t->columns[j].hits.dense.docs, i);
		if (docs == 0)
			continue;
		docs = filter_word(&r->filter, i, docs);
		n = (uint32_t)__builtin_popcountll(docs);
		if (n > room) {
			part_fail(r->filter.live.columns.part);
			return;
		}
		room -= n;
		r->total += n;
		if (r->top != NULL)
			docs = r->top->max != 0 ? candidates(t, i, docs) : 0;
		for (; docs != 0; docs &= docs - 1) {
			uint32_t doc = 64 * i + (uint32_t)__builtin_ctzll(docs);

			if (r->top != NULL)
				rate(t, doc);
			else
				every_add(r->every, doc, keyed_group(t, doc));
		}
	}
}

static void visit_list(struct table *t)
{
	struct ranking *r = t->ranking;
	const struct hits h = t->shortest->hits;
	struct column *others[COLUMNS_MAX];
	uint32_t n = 0;

	for (struct column *c = t->columns; c < t->columns + t->n; c++)
		if (c != t->shortest)
			others[n++] = c;
	for (uint32_t i = 0; i < h.n; i++) {
		uint32_t doc = h.list[i] >> 16, j = 0;

		while (j < n && column_has(others[j], doc))
			j++;
		if (j < n || !filter_has(&r->filter, doc))
			continue;
		r->total++;
		t->shortest->at = i;
		if (r->top == NULL)
			every_add(r->every, doc, keyed_group(t, doc));
		else if (r->top->max != 0 && is_candidate(t, doc))
			rate(t, doc);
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
