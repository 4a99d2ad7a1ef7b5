/*
 * bag.c - see bag.h.
 */
#include "search/query/bag.h"

#include "search/index/postings.h"

struct spelling spelling_of(struct slice word)
{
	struct spelling w = {.len = (uint32_t)word.len};

	memcpy(w.room, word.data, word.len);
	w.hash = word_hash(spelling_text(&w));
	return w;
}

static struct bag_word *find(const struct bag *b, const struct spelling *word)
{
	for (size_t probe = 0, i;
	     hash_index_next(&b->index, word->hash, &probe, &i);)
		if (spelling_eq(&b->words[i].spelling, word))
			return &b->words[i];
	return NULL;
}

/* Makes space for four times as many words. */
static int grow(struct bag *b)
{
	size_t more = b->n != 0 ? 3 * (size_t)b->n : 16;

	b->memory.len = b->n * sizeof(*b->words);
	if (scope_reserve(b->scope, &b->memory, more * sizeof(*b->words)) ==
	    NULL)
		return KV_ENOMEM;
	b->words = (void *)b->memory.data;
	return hash_index_reserve(&b->index, more, NULL);
}

int bag_add(struct bag *b, const struct spelling *word, struct bag_word **out)
{
	*out = find(b, word);
	if (*out == NULL && b->n == BAG_MAX) {
		b->partial = true;
		return 0;
	}
	if (*out == NULL) {
		if (b->n == b->index.size / 2 && grow(b) != 0)
			return KV_ENOMEM;
		hash_index_add(&b->index, word->hash, b->n);
		*out = &b->words[b->n++];
		**out = (struct bag_word){.spelling = *word};
	}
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

		if (w.is_member)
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
	const struct bag_word *found = find(b, word);

	return found != NULL ? found->count : 0;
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
	hash_index_release(&b->index);
	*b = (struct bag){.scope = b->scope};
}
