/*
 * weighted.c - see weighted.h.
 */
#include "search/query/weighted.h"

#include "search/query/rank.h"
#include "search/query/related.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#define TERMS_MIN 32u
/* Terms of a user with limited rights, whose cost must not decide. */
#define TERMS_LIMITED 64u
/* Further terms stay while all have no more postings than this, or than a
 * quarter of the number of documents. */
#define POSTINGS_MIN (1u << 17)
/* A relative's weight is this, times its closeness, times that of its word. */
#define RELATED_WEIGHT 0.5f

static int append(struct weighted *q, struct weighted_term **out)
{
	size_t size = q->scope->nparts * sizeof(struct phrase);
	void *phrases = scope_reserve(q->scope, &q->phrases, size + 1);

	if (phrases == NULL ||
	    scope_reserve(q->scope, &q->memory, sizeof(**out)) == NULL)
		return KV_ENOMEM;
	q->terms = (void *)q->memory.data;
	*out = &q->terms[q->n++];
	**out = (struct weighted_term){
		.phrases = (uint32_t)(q->phrases.len / sizeof(struct phrase))};
	memset(phrases, 0, size);
	buf_advance(&q->phrases, size);
	buf_advance(&q->memory, sizeof(**out));
	return 0;
}

static void count_docs(const struct weighted *q, struct weighted_term *t)
{
	const struct scope *s = q->scope;

	for (unsigned i = 0; i < s->nparts; i++)
		t->docs += weighted_phrase(q, t, i)->docs;
	t->docs = MIN(t->docs, s->docs);
	t->idf = s->query->rights == NULL ? (float)rank_idf(s, t->docs) : 1;
}

int weighted_add_word(struct weighted *q, const struct spelling *word,
		      struct weighted_term **out)
{
	const struct scope *s = q->scope;
	int r = append(q, out);

	if (r != 0)
		return r;
	(*out)->spelling = *word;
	for (unsigned i = 0; i < s->nparts; i++) {
		struct term term = terms_find(s->parts[i], spelling_text(word));

		*weighted_phrase(q, *out, i) = (struct phrase){
			.known = true, .docs = term.docs, .term = term};
	}
	count_docs(q, *out);
	return scope_check(s);
}

int weighted_add_phrase(struct weighted *q, const struct expr *e,
			const struct expr_node *node,
			struct weighted_term **out)
{
	const struct scope *s = q->scope;
	int r = append(q, out);

	for (unsigned i = 0; i < s->nparts && r == 0; i++)
		r = phrase_find(weighted_phrase(q, *out, i), s, s->parts[i], e,
				node);
	if (r == 0)
		count_docs(q, *out);
	return r;
}

struct weighted_term *weighted_find(const struct weighted *q,
				    const struct spelling *word)
{
	for (uint32_t i = 0; i < q->n; i++)
		if (spelling_eq(&q->terms[i].spelling, word))
			return &q->terms[i];
	return NULL;
}

/* Of equal weights, the one that was added first. */
static int compare(const void *x, const void *y)
{
	const struct weighted_term *a = x, *b = y;

	if (a->weight != b->weight)
		return a->weight > b->weight ? -1 : 1;
	return (a->phrases > b->phrases) - (a->phrases < b->phrases);
}

void weighted_sort(struct weighted *q)
{
	if (q->n > 1)
		qsort(q->terms, q->n, sizeof(*q->terms), compare);
}

/* A term with bitmaps is mostly probed, and costs no more than a sparse one. */
void weighted_trim(struct weighted *q)
{
	const struct scope *s = q->scope;
	uint64_t budget = MAX(s->docs / 4, POSTINGS_MIN), postings = 0;
	uint32_t kept = 0;

	weighted_sort(q);
	for (uint32_t i = 0; i < q->n; i++) {
		struct weighted_term *t = &q->terms[i];

		postings += MIN(t->docs, s->docs / 32);
		if (s->query->rights != NULL
			    ? i >= TERMS_LIMITED
			    : kept >= TERMS_MIN && postings > budget)
			t->weight = 0;
		kept += t->docs != 0;
	}
}

/* A rare form of a common word gets only the idf of the common one. */
static int add_relative(struct weighted *q, uint32_t given,
			const struct weighted_term *word,
			const struct relative *relative)
{
	struct weighted_term *t = weighted_find(q, &relative->spelling);
	int r = t == NULL ? weighted_add_word(q, &relative->spelling, &t) : 0;

	if (r == 0 && t >= q->terms + given)
		t->weight =
			fmaxf(t->weight, RELATED_WEIGHT * relative->closeness *
						 word->weight *
						 fminf(1, t->idf / word->idf));
	return r;
}

int weighted_add_related(struct weighted *q)
{
	uint32_t given = q->n;
	int r = 0;

	for (uint32_t i = 0; i < MIN(given, TERMS_MIN) && r == 0; i++) {
		struct weighted_term word = q->terms[i];
		struct related related;

		if (word.weight == 0)
			continue;
		r = related_find(&related, q->scope,
				 spelling_text(&word.spelling));
		for (uint32_t j = 0; j < related.n && r == 0; j++)
			r = add_relative(q, given, &word, &related.list[j]);
	}
	return r;
}

void weighted_release(struct weighted *q)
{
	for (uint32_t i = 0; i < q->n; i++)
		for (unsigned j = 0; j < q->scope->nparts; j++)
			phrase_release(weighted_phrase(q, &q->terms[i], j));
	buf_release(&q->memory);
	buf_release(&q->phrases);
	*q = (struct weighted){.scope = q->scope};
}
