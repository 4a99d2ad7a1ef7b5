/*
 * terms.h - the sorted dictionary of a part.
 *
 * A block follows the postings of its terms. It has the size of its entries,
 * the size of those postings, and up to TERMS_PER_BLOCK front-coded entries.
 *
 * An entry begins with shared << 4 | suffix length, or with 0 and a byte for
 * each, and the suffix. Then come the number of documents and the size of the
 * postings; or, for a term that occurs once, 0, document and position. These
 * numbers are varints.
 *
 * For each block, the block index has the first 8 bytes of its first term as a
 * number (8), and its offset (4).
 */
#ifndef SEARCH_TERMS_H
#define SEARCH_TERMS_H

#include "search/index/part.h"
#include "search/text/words.h"

#define TERMS_PER_BLOCK 32u
#define TERM_INDEX_ENTRY 12u

struct term {
	uint32_t docs; /* that have it; 0: there is no such term */
	uint32_t size; /* of its postings; 0: it occurs once */
	union {
		uint32_t at;  /* of its postings */
		uint32_t doc; /* of the one occurrence */
	};
	uint32_t position; /* of that */
};

/* The first 8 bytes as a number, which sorts as the text does. */
static inline uint64_t term_key(struct slice text)
{
	uint64_t key = 0;

	if (text.len >= 8)
		return __builtin_bswap64(get_le64(text.data));
	for (size_t i = 0; i < text.len; i++)
		key |= (uint64_t)(unsigned char)text.data[i] << (56 - 8 * i);
	return key;
}

struct term_cursor {
	bool valid; /* false: at the end */
	struct term term;
	struct slice text; /* in `room` */
	uint32_t shared;   /* bytes, with the term before it in its block */
	char room[WORD_MAX + 16];

	struct part *part;
	uint32_t block; /* the next one */
	const char *at, *end;
	uint32_t postings; /* of the next term that has some */
	uint64_t prefetched;
};

/* To the first term that is not below the text. */
void terms_seek(struct term_cursor *c, struct part *p, struct slice text);
/* To the first term of that block. */
void terms_seek_block(struct term_cursor *c, struct part *p, uint32_t block);
void terms_next(struct term_cursor *c);

struct term terms_find(struct part *p, struct slice text);

#endif
