/*
 * similar.c - see similar.h.
 */
#include "search/query/similar.h"

#include "search/query/sum.h"

static int add_words(struct weighted *q, struct bag *bag)
{
	const struct bag_word *best[SIMILAR_WORDS];
	uint32_t n;

	/* Of equally frequent words, the longer is probably the rarer. */
	for (struct bag_word *w = bag->words; w < bag->words + bag->n; w++)
		w->weight =
			(float)(w->count * (WORD_MAX + 1) + w->spelling.len);
	n = bag_heaviest(bag, best, SIMILAR_WORDS);
	for (uint32_t i = 0; i < n; i++) {
		struct weighted_term *t;
		int r = weighted_add_word(q, &best[i]->spelling, &t);

		if (r != 0)
			return r;
		t->weight = log_frequency(best[i]->count) * t->idf;
	}
	return 0;
}

static void normalise(struct weighted *q)
{
	double square = 0;

	for (uint32_t i = 0; i < q->n; i++)
		square += (double)q->terms[i].weight * q->terms[i].weight;
	for (uint32_t i = 0; i < q->n; i++)
		q->terms[i].weight /= (float)sqrt(square);
}

static struct twin twin_of(const struct weighted *q, const struct bag *bag)
{
	struct twin twin = {.words = bag->length};
	float square = 0;

	if (bag->partial)
		return (struct twin){0};
	for (uint32_t i = 0; i < bag->n; i++) {
		float weight = log_frequency(bag->words[i].count);

		square += weight * weight;
	}
	twin.scale = 1 / sqrtf(square);
	for (uint32_t i = 0; i < q->n; i++) {
		uint32_t n = bag_count(bag, &q->terms[i].spelling);

		if (n != 0)
			twin.sum +=
				(double)(q->terms[i].weight * log_frequency(n));
	}
	return twin;
}

static int rank_bag(struct bag *bag, uint64_t except, struct top *top)
{
	struct weighted q = {.scope = bag->scope};
	int r = add_words(&q, bag);

	if (r == 0) {
		weighted_trim(&q);
		r = weighted_add_related(&q);
	}
	if (r == 0) {
		normalise(&q);
		r = sum_cosine(&q, twin_of(&q, bag), except, top);
	}
	weighted_release(&q);
	return r;
}

int similar_search(const struct scope *s, struct slice text, uint64_t except,
		   struct top *top)
{
	struct bag bag = {.scope = s};
	int r = bag_read(&bag, text, SEARCH_TEXT_MAX);

	if (r == 0 && bag.n != 0)
		r = rank_bag(&bag, except, top);
	bag_release(&bag);
	return r;
}
