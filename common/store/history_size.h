/*
 * history_size.h - the size of kv-serve --history, which a directory remembers
 * for every later server and program that writes to it.
 */
#ifndef STORE_HISTORY_SIZE_H
#define STORE_HISTORY_SIZE_H

#include <stdint.h>

/* A size of 0 is never remembered, and leaves the previous one in place. */
void history_size_remember(const char *dir, uint64_t bytes);

/* False, with *bytes unchanged, if the directory remembers no size. */
bool history_size_recall(const char *dir, uint64_t *bytes);

#endif
