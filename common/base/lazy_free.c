/*
 * lazy_free.c - see lazy_free.h. Each block gets a thread, which costs little
 * beside its page faults.
 *
 * munmap() holds the lock of the address space, so the event loop's next mmap()
 * or brk() would wait for it. The pages are therefore dropped in pieces first.
 */
#include "base/lazy_free.h"

#include "base/thread.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/mman.h>

#define PIECE ((size_t)2 << 20) /* a multiple of the page size */

static _Atomic size_t limit, pending;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t freed = PTHREAD_COND_INITIALIZER;

void lazy_free_set_limit(size_t bytes)
{
	limit = bytes;
}

bool lazy_free_await(void)
{
	bool any = pending != 0;

	pthread_mutex_lock(&mutex);
	while (pending != 0)
		pthread_cond_wait(&freed, &mutex);
	pthread_mutex_unlock(&mutex);
	return any;
}

static void free_pending(void *memory, size_t size)
{
	free(memory);
	pthread_mutex_lock(&mutex);
	assert(pending >= size);
	pending -= size;
	pthread_cond_broadcast(&freed);
	pthread_mutex_unlock(&mutex);
}

/* The block begins with its size. If madvise() fails, free() does the work. */
static void *free_in_pieces(void *memory)
{
	size_t size = *(size_t *)memory;

	for (size_t at = -(uintptr_t)memory % PIECE; at + PIECE <= size;
	     at += PIECE)
		(void)madvise((char *)memory + at, PIECE, MADV_DONTNEED);
	free_pending(memory, size);
	return NULL;
}

void lazy_free_large(void *memory, size_t size)
{
	pthread_t thread;

	assert(memory != NULL && size >= LAZY_FREE_MIN);
	if (pending >= limit) {
		free(memory);
		return;
	}
	pending += size;
	*(size_t *)memory = size;
	if (thread_start(&thread, free_in_pieces, memory) == 0)
		pthread_detach(thread);
	else
		free_pending(memory, size);
}
