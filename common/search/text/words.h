/*
 * words.h - the words of a text, as they are indexed and looked for.
 *
 * A word is a run of letters and digits of any script, in lower case, without
 * accents and other marks, in the plain form of characters that have several
 * (NFKC); letters like the Danish o, which has a stroke and no mark, are
 * spelled as in ASCII. In Chinese and Japanese, which write no spaces, each
 * character is a word.
 *
 *	struct words w;
 *
 *	for (words_begin(&w, text, NULL); words_next(&w);)
 *		... w.word, w.hash; in the text: w.from up to w.at
 *
 * A word has at most WORD_MAX bytes; what is behind them makes no difference.
 * With a stemmer, which may be NULL, each word stands for all with its stem.
 */
#ifndef SEARCH_WORDS_H
#define SEARCH_WORDS_H

#include "base/buf.h"
#include "search/text/stem.h"

#include <stdint.h>

#define WORD_MAX 64u

struct words {
	const char *at, *end;
	const char *from;
	struct slice word; /* in `room`: until the next call */
	uint32_t hash;	   /* word_hash(word) */
	/* Not 0: this is no word of the text, but the term of a JSON member
	 * whose value is the last `member_words` words. */
	uint32_t member_words;
	struct stemmer *stemmer;
	char room[WORD_MAX + 8];
};

void words_begin(struct words *w, struct slice text, struct stemmer *stemmer);
bool words_next(struct words *w);

/* The first byte of a member's term; no word begins with it. */
#define MEMBER_MARK '\001'

/* The term of the JSON member with that dotted path, in `room`. */
struct slice member_term(struct slice path, char room[WORD_MAX]);

/* Appends a text that differs whenever a value's words could. KV_ENOMEM. */
int words_describe(const char *language, struct buf *out);

/* Up to 7 bytes behind the word are read, and make no difference. */
uint32_t word_hash(struct slice word);

bool text_is_utf8(struct slice text);

#endif
