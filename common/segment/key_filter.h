/*
 * key_filter.h - tells of most keys that they are not in a set, from one look
 * at 64 bytes: a blocked Bloom filter ("Cache-, hash- and space-efficient Bloom
 * filters", Putze, Sanders and Singler, 2007).
 *
 * A filter is made of lines, each with a checksum, so that one can be read
 * without the others. About one key in a hundred that is not in the set passes
 * for one that may be.
 *
 * Threads: any may read a filter that does not change.
 */
#ifndef STORE_KEY_FILTER_H
#define STORE_KEY_FILTER_H

#include "base/slice.h"

#include <stddef.h>
#include <stdint.h>

#define KEY_FILTER_LINE 64u /* bytes */

/* How many lines a filter of so many keys has. */
size_t key_filter_lines(size_t keys);

/* Adds a key to a filter of n lines that began as zeros; and the checksums,
 * when all keys are in it. */
void key_filter_add(char *filter, size_t n, struct slice key, uint64_t seed);
void key_filter_seal(char *filter, size_t n, uint64_t seed);

/* The line of a filter of n lines, n > 0, that tells of the key. */
size_t key_filter_place(size_t n, struct slice key, uint64_t seed);
/* False: the key is not in the set. A damaged or misplaced line says so of
 * none. */
bool key_filter_may_have(const char *line, size_t place, struct slice key,
			 uint64_t seed);
bool key_filter_is_sound(const char *line, size_t place, uint64_t seed);

#endif
