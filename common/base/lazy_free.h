/*
 * lazy_free.h - frees large blocks on another thread. To unmap hundreds of
 * megabytes takes tens of milliseconds, too long for an event loop.
 *
 * Threads: any.
 */
#ifndef BASE_LAZY_FREE_H
#define BASE_LAZY_FREE_H

#include <stdbool.h>
#include <stdlib.h>

/* To free less than this takes at most a few milliseconds. */
#define LAZY_FREE_MIN ((size_t)16 << 20)

/* While this many bytes wait to be freed, further blocks are freed in place.
 * It is 0 at first, so a library's caller gets no threads. */
void lazy_free_set_limit(size_t bytes);

/* Waits until all blocks have been freed. False: there were none. */
bool lazy_free_await(void);

/* free(), or munmap() if it is `mapped`, for at least LAZY_FREE_MIN bytes. */
void lazy_free_large(void *memory, size_t size, bool mapped);

/* free() for a block of at least `size` bytes. */
static inline void lazy_free(void *memory, size_t size)
{
	if (size < LAZY_FREE_MIN)
		free(memory);
	else
		lazy_free_large(memory, size, false);
}

#endif
