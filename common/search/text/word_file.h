/*
 * word_file.h - reads the entries of a file of word vectors; word_vectors.h has
 * the formats.
 */
#ifndef SEARCH_WORD_FILE_H
#define SEARCH_WORD_FILE_H

#include "base/slice.h"

/* The numbers are finite; n is the same in each call, and at most
 * SEARCH_DIMS_MAX. An error ends the reading, and is returned. */
typedef int word_entry_fn(void *arg, struct slice word, const float *numbers,
			  unsigned n);

/* KV_EDATA (an invalid entry, or none at all); or why it cannot be read. */
int word_file_read(const char *path, word_entry_fn *fn, void *arg);

#endif
