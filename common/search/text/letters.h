/*
 * letters.h - the characters of a text in Unicode's terms: how they are
 * normalised, what role each has in a word, and which marks are accents.
 */
#ifndef SEARCH_LETTERS_H
#define SEARCH_LETTERS_H

#include "base/slice.h"

#include <stdint.h>

/* Decodes the character at `at`, which is before `end`, and returns its end.
 * `escaped`: the text is JSON. An invalid byte becomes U+FFFD. */
const char *letter_decode(const char *at, const char *end, bool escaped,
			  int32_t *c);

bool letter_is_space(int32_t c);
bool letter_is_comma(int32_t c); /* or a semicolon, of any script */

enum letter_role {
	LETTER_OUTSIDE, /* of every word */
	LETTER_IGNORED, /* invisible, like a soft hyphen */
	LETTER_PLAIN,	/* a letter or digit */
	LETTER_ALONE,	/* a word by itself, with its marks */
	LETTER_FLAG,	/* half of a flag emoji */
	LETTER_JAMO,	/* the vowel or final consonant of a Hangul syllable */
	LETTER_MARK,
	LETTER_APOSTROPHE,
};

/* One character decomposes to at most 18 code points (U+FDFA). */
#define LETTER_POINTS_MAX 24

/* Reads a text as case-folded NFKD code points. It may be copied, to look
 * ahead. */
struct letter_reader {
	int32_t c; /* the current code point; -1 at the end */
	enum letter_role role;
	const char *from, *to; /* the character that it comes from */
	uint32_t index;	       /* among the code points of that */
	bool symbol; /* that is a sign spelled with letters, like U+2116 */

	const char *end;
	bool escaped;
	uint32_t n;
	int32_t points[LETTER_POINTS_MAX];
};

/* Begins at code point `index` of the text's first character. */
void letters_begin(struct letter_reader *r, struct slice text, bool escaped,
		   uint32_t index);
void letters_next(struct letter_reader *r);

/* The most code points of a word that letters_encode() takes. */
#define LETTERS_MAX 192u

/* Appends a code point to the n of a word, in canonical order. */
void letters_append(int32_t *word, uint32_t *n, int32_t c);

/* Writes a word as composed UTF-8, as far as it fits into `size` bytes, and
 * returns the length. `plain`: without accents. */
size_t letters_encode(const int32_t *word, uint32_t n, bool plain, char *to,
		      size_t size);

#endif
