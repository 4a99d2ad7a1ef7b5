/*
 * bag.h - the distinct words of a text, and how often each occurs.
 */
#ifndef SEARCH_BAG_H
#define SEARCH_BAG_H

#include "base/algo/hash_index.h"
#include "search/query/scope.h"
#include "search/text/words.h"

/* Further distinct words are ignored. */
#define BAG_MAX 16384u

/* A word with its own memory. */
struct spelling {
	uint32_t len, hash;
	char room[WORD_MAX + 8];
};

struct spelling spelling_of(struct slice word);

static inline struct slice spelling_text(const struct spelling *w)
{
	return slice_of(w->room, w->len);
}

static inline bool spelling_eq(const struct spelling *a,
			       const struct spelling *b)
{
	return a->hash == b->hash &&
	       slice_eq(spelling_text(a), spelling_text(b));
}

struct bag_word {
	struct spelling spelling;
	uint32_t count; /* at most FREQUENCY_MAX, as in the index */
	float weight;	/* for the caller; 0 at first */
};

/* Start with {.scope}. */
struct bag {
	const struct scope *scope;
	struct bag_word *words; /* in the order of their first occurrence */
	uint32_t n;
	uint32_t length; /* of what bag_read() read, as in struct doc: in words
			  */
	bool partial;	 /* some of the text was ignored */

	struct buf memory;
	struct hash_index index;
};

/* Adds the words that begin in the first `bytes` of a value. KV_ENOMEM, or the
 * error of scope_check(). */
[[nodiscard]] int bag_read(struct bag *b, struct slice value, size_t bytes);
/* Counts one occurrence. *out is valid until the next one, and NULL if the bag
 * is full. KV_ENOMEM. */
[[nodiscard]] int bag_add(struct bag *b, const struct spelling *word,
			  struct bag_word **out);
uint32_t bag_count(const struct bag *b, const struct spelling *word);
/* Fills `best` with the `max` words of highest weight, in that order; of equal
 * ones the first. Returns their number. Words of weight 0 are left out. */
uint32_t bag_heaviest(const struct bag *b, const struct bag_word **best,
		      uint32_t max);
void bag_release(struct bag *b);

#endif
