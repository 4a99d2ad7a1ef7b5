/*
 * word_vectors.h - word embeddings from a file: the text format of word2vec,
 * GloVe and fastText, with a word and its numbers on each line, or the binary
 * format of word2vec. The file may be a pipe.
 *
 * A first line with two fields gives the number of words and of dimensions.
 * Blank lines and a byte order mark are ignored, and so are entries that are
 * not one word as words.h has them. Of words that are then equal, the first
 * counts: such files begin with the frequent ones.
 *
 * Threads: it does not change.
 */
#ifndef SEARCH_WORD_VECTORS_H
#define SEARCH_WORD_VECTORS_H

#include "search/text/stem.h"

#include <stdint.h>

struct word_vectors;

/* KV_EDATA, naming the line or entry; KV_ENOMEM; or why it cannot be read. */
int word_vectors_read(struct word_vectors **out, const char *path,
		      struct stemmer *stemmer);
void word_vectors_free(struct word_vectors *v); /* NULL is allowed */

/* As many as the file has, and zeros up to a multiple of 16. */
unsigned word_vectors_dims(const struct word_vectors *v);

/* Of the words and vectors as loaded, whatever the format of the file. */
uint64_t word_vectors_checksum(const struct word_vectors *v);

/* The word's vector, of length 1; false, and zeros: it has none. */
bool word_vectors_get(const struct word_vectors *v, struct slice word,
		      uint32_t hash, float *to);

#endif
