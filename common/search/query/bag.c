/*
 * bag.c - see bag.h. A hash table with linear probing, at most half full.
 */
#include "search/query/bag.h"

#include "search/index/postings.h"

#include <stdlib.h>

struct spelling spelling_of(struct slice word)
{
	struct spelling w = {.len = (uint32_t)word.len};

	memcpy(w.room, word.data, word.len);
	w.hash = word_hash(spelling_text(&w));
	return w;
}

static uint32_t *slot_of(const struct bag *b, const struct spelling *word)
{
	uint32_t at = word->hash & (b->nslots - 1);

	while (b->slots[at] != 0 &&
	       !spelling_eq(&b->words[b->slots[at] - 1].spelling, word))
		at = (at + 1) & (b->nslots - 1);
	return &b->slots[at];
}

static int grow(struct bag *b)
{
	uint32_t n = b->nslots != 0 ? 4 * b->nslots : 32;
	uint32_t *slots;

	b->memory.len = b->n * sizeof(*b->words);
	if (scope_reserve(b->scope, &b->memory,
			  (n / 2 - b->n) * sizeof(*b->words)) == NULL)
		return KV_ENOMEM;
	b->words = (void *)b->memory.data;
	slots = calloc(n, sizeof(*slots));
	if (slots == NULL)
		return no_memory();
	free(b->slots);
	b->slots = slots;
	b->nslots = n;
	for (uint32_t i = 0; i < b->n; i++)
		*slot_of(b, &b->words[i].spelling) = i + 1;
	return 0;
}

int bag_add(struct bag *b, const struct spelling *word, struct bag_word **out)
{
	uint32_t *slot;

	*out = NULL;
	if (b->n == b->nslots / 2 && b->n < BAG_MAX && grow(b) != 0)
		return KV_ENOMEM;
	slot = slot_of(b, word);
	if (*slot == 0 && b->n == BAG_MAX) {
		b->partial = true;
		return 0;
	}
	if (*slot == 0) {
		b->words[b->n] = (struct bag_word){.spelling = *word};
		*slot = ++b->n;
	}
	*out = &b->words[*slot - 1];
	(*out)->count += (*out)->count < FREQUENCY_MAX;
	return 0;
}

int bag_read(struct bag *b, struct slice value, size_t bytes)
{
	struct words w;
	int r = 0;

	for (words_begin_value(&w, value, b->scope->stemmer);
	     r == 0 && words_next(&w);) {
		struct spelling word;
		struct bag_word *added;

		if (w.member_words != 0)
			continue;
		if ((size_t)(w.from - value.data) >= bytes) {
			b->partial = true;
			break;
		}
		b->length += !w.alias;
		word = spelling_of(w.word);
		r = bag_add(b, &word, &added);
	}
	return r != 0 ? r : scope_check(b->scope);
}

uint32_t bag_count(const struct bag *b, const struct spelling *word)
{
	uint32_t slot = b->n != 0 ? *slot_of(b, word) : 0;

	return slot != 0 ? b->words[slot - 1].count : 0;
}

uint32_t bag_heaviest(const struct bag *b, const struct bag_word **best,
		      uint32_t max)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < b->n; i++) {
		const struct bag_word *w = &b->words[i];
		uint32_t at;

		if (w->weight <= (n == max ? best[n - 1]->weight : 0))
			continue;
		n += n < max;
		for (at = n - 1; at > 0 && best[at - 1]->weight < w->weight;
		     at--)
			best[at] = best[at - 1];
		best[at] = w;
	}
	return n;
}

void bag_release(struct bag *b)
{
	buf_release(&b->memory);
	free(b->slots);
	*b = (struct bag){.scope = b->scope};
}
