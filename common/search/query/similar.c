/*
 * similar.c - see similar.h.
 *
 * The weighting is lnc.ltc: 1 + ln(frequency) on both sides, and the inverse
 * document frequency only in the query. A document's length then depends on no
 * other document, and is stored in the index.
 */
#include "search/query/similar.h"

#include "search/index/postings.h"
#include "search/text/expr.h"

#include <math.h>
#include <stdlib.h>

struct scratch {
	float sums[CHUNK_DOCS];
	uint32_t list[CHUNK_DOCS];
};

/* Of length 1. */
static void weigh(const struct scope *s, const struct expr *e, float *weights)
{
	float square = 0;

	for (uint32_t i = 0; i < e->nwords; i++) {
		uint64_t having = 0;

		for (unsigned j = 0; j < s->nparts; j++)
			having += terms_find(s->parts[j],
					     expr_text(e, &e->words[i]))
					  .docs;
		weights[i] = having != 0
				     ? logf(1 + (float)s->docs / (float)having)
				     : 0;
		square += weights[i] * weights[i];
	}
	for (uint32_t i = 0; i < e->nwords && square > 0; i++)
		weights[i] /= sqrtf(square);
}

static void add_word(struct scratch *x, struct part *part, uint32_t chunk,
		     struct slice word, float weight)
{
	struct postings p;
	uint32_t n;

	postings_open(&p, part, terms_find(part, word));
	n = postings_seek(&p, chunk) ? postings_list(&p, x->list) : 0;
	for (uint32_t i = 0; i < n; i++)
		x->sums[x->list[i] >> 16] +=
			weight * (1 + logf((float)(x->list[i] & 0xffff)));
}

static void collect(const struct scope *s, const struct scratch *x,
		    unsigned part, uint32_t chunk, uint64_t except,
		    struct top *top)
{
	struct filter f;
	const char *scales = filter_open(&f, s, part, chunk)
				     ? columns_scales(&f.live.columns)
				     : NULL;

	for (uint32_t d = 0; scales != NULL && d < f.live.columns.docs; d++) {
		double score = x->sums[d] * get_float(scales + 4ull * d);

		if (score > 0 && top_wants(top, score) &&
		    hit_of(part, chunk, d) != except && filter_has(&f, d))
			top_add(top, score, hit_of(part, chunk, d));
	}
}

static int search_parts(const struct scope *s, const struct expr *e,
			const float *weights, uint64_t except, struct top *top)
{
	struct scratch *x = malloc(sizeof(*x));
	int r = 0;

	if (x == NULL)
		return no_memory();
	for (unsigned i = 0; i < s->nparts; i++) {
		struct part *p = s->parts[i];

		for (uint32_t chunk = 0; chunk < p->nchunks && r == 0;
		     chunk++) {
			memset(x->sums, 0,
			       p->chunks[chunk].docs * sizeof(x->sums[0]));
			for (uint32_t j = 0; j < e->nwords; j++)
				add_word(x, p, chunk,
					 expr_text(e, &e->words[j]),
					 weights[j]);
			collect(s, x, i, chunk, except, top);
			r = scope_check(s);
		}
	}
	free(x);
	return r;
}

int similar_search(const struct scope *s, struct slice text, uint64_t except,
		   struct top *top)
{
	float weights[EXPR_WORDS_MAX];
	struct expr e;
	int r = expr_words(&e, text, s->stemmer);

	if (r == 0) {
		weigh(s, &e, weights);
		r = search_parts(s, &e, weights, except, top);
	}
	expr_release(&e);
	return r;
}
