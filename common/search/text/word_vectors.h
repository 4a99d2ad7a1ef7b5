/*
 * word_vectors.h - what words mean, as somebody else has learned it: a file
 * with a word and its numbers a line, as word2vec, GloVe and fastText write it.
 *
 * A first line with two numbers only (how many words and dimensions) is passed
 * by, and so is what is not one word as words.h has them. Of words that are the
 * same then, the first counts: such files begin with the frequent ones.
 *
 * Threads: it does not change.
 */
#ifndef SEARCH_WORD_VECTORS_H
#define SEARCH_WORD_VECTORS_H

#include "search/text/stem.h"

#include <stdint.h>

struct word_vectors;

/* KV_EDATA, naming the line; KV_ENOMEM; or why it cannot be read. */
int word_vectors_read(struct word_vectors **out, const char *path,
		      struct stemmer *stemmer);
void word_vectors_free(struct word_vectors *v); /* NULL is allowed */

/* As many as the file has, and zeros up to a multiple of 16. */
unsigned word_vectors_dims(const struct word_vectors *v);

/* The word's vector, of length 1; false, and zeros: it has none. */
bool word_vectors_get(const struct word_vectors *v, struct slice word,
		      uint32_t hash, float *to);

#endif
