/*
 * sum.c - see sum.h.
 *
 * Term at a time within a chunk, with MaxScore pruning (Turtle and Flood, 1995)
 * for the terms that have bitmaps, where most postings are. The lightest of
 * them cannot lift a document into the top by themselves. They are added only
 * to the candidates from other terms, and candidates are dropped as the bound
 * on the remaining terms falls.
 *
 * Floats are summed in doubles, which makes the order of the terms immaterial:
 * equal documents get equal scores in every chunk.
 */
#include "search/query/sum.h"

#include "search/query/rank.h"

#include <stdlib.h>
#include <sys/param.h>

/* More than the relative rounding error of a bound or of a stored scale. */
#define TOLERANCE 1e-4
#define LOGS 16u

/* A term that has bitmaps in the current chunk. */
struct lane {
	struct dense dense;
	float weight;
	double bound; /* on what this lane and the following ones add */
};

struct summing {
	const struct weighted *query;
	struct top *top;
	bool cosine;
	struct twin twin;
	uint64_t except;
	float per_word; /* as in struct ranking */
	float logs[LOGS];
	struct phrase_cursor *cursors; /* of the terms */

	/* The current chunk. */
	unsigned part;
	uint32_t chunk;
	uint32_t words; /* in use, of each set */
	struct filter filter;
	const char *scales;
	struct lane *lanes;
	uint32_t nlanes;
	uint32_t room[SPARSE_MAX];
	uint64_t touched[CHUNK_SET]; /* the sums of all others are 0 */
	uint64_t excluded[CHUNK_SET];
	uint64_t candidates[CHUNK_SET];
	double sums[];
};

static inline uint32_t first_doc(uint32_t word, uint64_t docs)
{
	return 64 * word + (uint32_t)__builtin_ctzll(docs);
}

static inline void add(struct summing *x, uint32_t doc, float weight,
		       uint32_t n)
{
	float gain;

	if (x->cosine)
		gain = n < LOGS ? x->logs[n] : log_frequency(n);
	else
		gain = (float)n * (float)(BM25_K1 + 1) /
		       ((float)n + (float)(BM25_K1 * (1 - BM25_B)) +
			x->per_word * (float)columns_words(
					      &x->filter.live.columns, doc));
	x->sums[doc] += (double)(weight * gain);
}

static inline double score_of(const struct summing *x, uint32_t doc)
{
	return x->cosine ? x->sums[doc] * get_float(x->scales + 4ull * doc)
			 : x->sums[doc];
}

/* ---- adding terms ---- */

static void exclude(struct summing *x, struct hits h)
{
	for (uint32_t i = 0; h.list != NULL && i < h.n; i++)
		x->excluded[h.list[i] >> 22] |= 1ull << (h.list[i] >> 16 & 63);
	for (uint32_t i = 0; h.list == NULL && i < x->words; i++)
		x->excluded[i] |= dense_word(h.dense.docs, i);
}

static void add_list(struct summing *x, struct hits h, float weight)
{
	for (uint32_t i = 0; i < h.n; i++) {
		uint32_t doc = h.list[i] >> 16;

		x->touched[doc / 64] |= 1ull << doc % 64;
		add(x, doc, weight, h.list[i] & 0xffff);
	}
}

static void add_lane(struct summing *x, const struct lane *lane)
{
	const struct dense *d = &lane->dense;

	for (uint32_t i = 0; i < x->words; i++) {
		uint64_t docs = x->candidates[i] & dense_word(d->docs, i);
		uint64_t repeated;

		if (docs == 0)
			continue;
		repeated =
			docs & (dense_word(d->low, i) | dense_word(d->high, i));
		for (docs &= ~repeated; docs != 0; docs &= docs - 1)
			add(x, first_doc(i, docs), lane->weight, 1);
		for (; repeated != 0; repeated &= repeated - 1) {
			uint32_t doc = first_doc(i, repeated);

			add(x, doc, lane->weight, dense_frequency(d, doc));
		}
	}
}

/* Adds the terms that have lists, and makes lanes of the others. False: the
 * chunk has none of the terms. */
static bool add_lists(struct summing *x)
{
	bool any = false;

	x->nlanes = 0;
	for (uint32_t i = 0; i < x->query->n; i++) {
		const struct weighted_term *t = &x->query->terms[i];
		struct hits h;

		if (t->weight == 0 && !t->excluded)
			continue;
		h = phrase_hits(&x->cursors[i], x->chunk, x->room);
		any = any || h.n != 0;
		if (t->excluded)
			exclude(x, h);
		else if (h.list != NULL)
			add_list(x, h, t->weight);
		else
			x->lanes[x->nlanes++] = (struct lane){
				.dense = h.dense, .weight = t->weight};
	}
	return any;
}

/* ---- pruning ---- */

/* A document's vector has length 1, so by Cauchy-Schwarz lanes add at most the
 * Euclidean length of their weights to a cosine. */
static void bound_lanes(struct summing *x)
{
	double sum = 0;

	for (uint32_t i = x->nlanes; i-- > 0;) {
		double weight = x->lanes[i].weight;

		sum += x->cosine ? weight * weight : weight * (BM25_K1 + 1);
		x->lanes[i].bound = x->cosine ? sqrt(sum) : sum;
	}
}

/* A document whose sum gives a lower score is of no interest. */
static double threshold_of(const struct summing *x)
{
	double worst = x->top->n == x->top->max ? x->top->list[0].score : 0;

	if (x->twin.words != 0)
		worst = fmin(worst, x->twin.sum * x->twin.scale);
	return worst * (1 - 2 * TOLERANCE);
}

static void keep_from(struct summing *x, double least)
{
	for (uint32_t i = 0; i < x->words; i++) {
		uint64_t kept = 0;

		for (uint64_t docs = x->candidates[i]; docs != 0;
		     docs &= docs - 1)
			kept |= docs & -docs &
				-(uint64_t)(score_of(x, first_doc(i, docs)) >=
					    least);
		x->candidates[i] = kept;
	}
}

static void keep_filtered(struct summing *x)
{
	struct filter f = x->filter;

	for (uint32_t i = 0; i < x->words; i++)
		x->candidates[i] = filter_word(&f, i, x->candidates[i]);
}

static void add_lanes(struct summing *x)
{
	double threshold = threshold_of(x);
	uint32_t essential = 0;

	bound_lanes(x);
	for (; essential < x->nlanes && x->lanes[essential].bound >= threshold;
	     essential++)
		for (uint32_t i = 0; i < x->words; i++)
			x->touched[i] |=
				dense_word(x->lanes[essential].dense.docs, i);
	for (uint32_t i = 0; i < x->words; i++)
		x->candidates[i] = x->touched[i] & ~x->excluded[i];
	/* A top that stays empty suggests that the filter passes few. */
	if (threshold == 0 && x->nlanes != 0)
		keep_filtered(x);
	for (uint32_t i = 0; i < x->nlanes; i++) {
		/* A pass costs as much as several lanes. */
		if (i >= essential && powerof2(i - essential))
			keep_from(x, threshold - x->lanes[i].bound);
		add_lane(x, &x->lanes[i]);
	}
	keep_from(x, threshold);
}

/* ---- chunks ---- */

static bool is_twin(const struct summing *x, uint32_t doc)
{
	const struct twin *t = &x->twin;

	return t->words == columns_words(&x->filter.live.columns, doc) &&
	       fabs(x->sums[doc] - t->sum) <= t->sum * 1e-9 &&
	       fabsf(get_float(x->scales + 4ull * doc) - t->scale) <=
		       t->scale * TOLERANCE;
}

static void offer(struct summing *x, uint32_t doc)
{
	uint64_t hit = hit_of(x->part, x->chunk, doc);
	double score = score_of(x, doc);

	if (x->cosine && (score > 1 || is_twin(x, doc)))
		score = 1;
	if (score > 0 && top_wants(x->top, score) && hit != x->except &&
	    filter_has(&x->filter, doc))
		top_add(x->top, score, hit);
}

/* Leaves the sets and the sums zeroed for the next chunk. */
static void collect(struct summing *x)
{
	for (uint32_t i = 0; i < x->words; i++) {
		for (uint64_t docs = x->candidates[i]; docs != 0;
		     docs &= docs - 1)
			offer(x, first_doc(i, docs));
		for (uint64_t docs = x->touched[i]; docs != 0; docs &= docs - 1)
			x->sums[first_doc(i, docs)] = 0;
		x->touched[i] = x->excluded[i] = 0;
	}
}

static void rank_chunk(struct summing *x)
{
	const struct columns *columns = &x->filter.live.columns;

	if (!filter_open(&x->filter, x->query->scope, x->part, x->chunk))
		return;
	x->scales = x->cosine ? columns_scales(columns) : NULL;
	x->words = columns_padded(columns->docs) / 64;
	if ((x->cosine && x->scales == NULL) || !add_lists(x))
		return;
	add_lanes(x);
	collect(x);
}

static int rank_part(struct summing *x)
{
	const struct weighted *q = x->query;
	struct part *p = q->scope->parts[x->part];
	int r = 0;

	for (uint32_t i = 0; i < q->n; i++)
		if (q->terms[i].weight != 0 || q->terms[i].excluded)
			phrase_open(&x->cursors[i],
				    weighted_phrase(q, &q->terms[i], x->part),
				    p);
	for (x->chunk = 0; x->chunk < p->nchunks && r == 0; x->chunk++) {
		rank_chunk(x);
		r = x->top->result != 0 ? x->top->result
					: scope_check(q->scope);
	}
	return r;
}

/* NULL: out of memory. */
static struct summing *summing_new(const struct weighted *q)
{
	const struct scope *s = q->scope;
	struct summing *x;
	uint32_t docs = 0;

	for (unsigned i = 0; i < s->nparts; i++)
		for (uint32_t j = 0; j < s->parts[i]->nchunks; j++)
			docs = MAX(docs, s->parts[i]->chunks[j].docs);
	docs = columns_padded(docs);
	x = calloc(1, sizeof(*x) + docs * sizeof(x->sums[0]) +
			      q->n * (sizeof(*x->lanes) + sizeof(*x->cursors)));
	if (x == NULL)
		return NULL;
	x->query = q;
	x->lanes = (void *)(x->sums + docs);
	x->cursors = (void *)(x->lanes + q->n);
	x->per_word = (float)rank_per_word(s);
	for (uint32_t n = 1; n < LOGS; n++)
		x->logs[n] = log_frequency(n);
	return x;
}

/* `twin` is NULL for BM25. */
static int sum_terms(struct weighted *q, const struct twin *twin,
		     uint64_t except, struct top *top)
{
	struct summing *x;
	int r = 0;

	if (q->n == 0 || top->max == 0)
		return 0;
	weighted_sort(q);
	x = summing_new(q);
	if (x == NULL)
		return no_memory();
	x->top = top;
	x->except = except;
	x->cosine = twin != NULL;
	if (x->cosine)
		x->twin = *twin;
	for (; x->part < q->scope->nparts && r == 0; x->part++)
		r = rank_part(x);
	free(x);
	return r;
}

int sum_cosine(struct weighted *q, struct twin twin, uint64_t except,
	       struct top *top)
{
	return sum_terms(q, &twin, except, top);
}

int sum_bm25(struct weighted *q, struct top *top)
{
	return sum_terms(q, NULL, HIT_NONE, top);
}
