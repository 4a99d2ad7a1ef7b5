/*
 * words.h - the words of a text, as they are indexed and looked for.
 *
 * A word is a run of letters, digits and marks of any script, in NFKC form,
 * case-folded and without accents. In scripts without spaces, and in Korean,
 * each letter or syllable is a word with its marks; so is each emoji.
 *
 *	struct words w;
 *
 *	for (words_begin(&w, text, NULL); words_next(&w);)
 *		... w.word, w.hash; in the text: w.from up to w.at
 *
 * Some words are followed by aliases, which share their position:
 *
 *	John's	johns, then john and s
 *	C++	c++, then c; likewise C#
 *	v2.1	2, then v2; and 1
 *
 * A word has at most WORD_MAX bytes; the rest is ignored. With a stemmer, which
 * may be NULL, each word stands for all with its stem. Words that come from one
 * character, such as a fraction, overlap in the text.
 */
#ifndef SEARCH_WORDS_H
#define SEARCH_WORDS_H

#include "base/buf.h"
#include "search/text/json_scan.h"
#include "search/text/letters.h"
#include "search/text/stem.h"

#include <stdint.h>

#define WORD_MAX MEMBER_TERM_MAX
#define WORD_ALIASES_MAX 8u

struct words {
	const char *from, *at;
	struct slice word; /* in `room`: until the next call */
	uint32_t hash;	   /* word_hash(word) */
	/* This is no word of the text, but the term of a JSON member whose
	 * value is the last `member_words` words. Aliases do not count. */
	bool is_member;
	uint32_t member_words;
	bool alias;	  /* of the last word that was none */
	uint32_t aliases; /* that follow */

	const char *next, *end;
	uint32_t
		index; /* code points of the character at `next` already read */
	uint32_t count; /* words so far */
	uint8_t stops;	/* the classes of bytes that are not skipped */
	bool escaped;
	struct stemmer *stemmer;
	char room[WORD_MAX + 8];

	/* The last word that was not plain ASCII, and its aliases. */
	uint32_t nletters;
	int32_t letters[LETTERS_MAX];
	struct word_span {
		uint32_t from, to;
	} spans[WORD_ALIASES_MAX];

	uint32_t depth;	     /* of JSON brackets */
	struct slice string; /* the last JSON string */
	struct json_path path;
};

void words_begin(struct words *w, struct slice text, struct stemmer *stemmer);

/* For a stored value. If it is JSON, escapes are decoded, and the last word of
 * each member's value is followed by the member's term; see `member_words`. The
 * elements of an array belong to the member that has the array. */
void words_begin_value(struct words *w, struct slice value,
		       struct stemmer *stemmer);

/* For any part of a value, without member terms. `escaped`: json_scan_valid()
 * of the whole value. */
void words_begin_excerpt(struct words *w, struct slice text, bool escaped,
			 struct stemmer *stemmer);

bool words_next(struct words *w);

/* Appends a text that differs whenever a value's words could. KV_EUSAGE (there
 * is no such language), KV_ENOMEM. */
int words_describe(const char *language, struct buf *out);

/* Up to 7 bytes behind the word are read, and make no difference. */
uint32_t word_hash(struct slice word);

/* False for binary data: it is not UTF-8, and has control characters that text
 * does not have. In other text, a byte that is not UTF-8 ends a word. */
bool text_is_searchable(struct slice text);

#endif
