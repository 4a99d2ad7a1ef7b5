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

/* Overwrites the start of its block. */
struct dead_block {
	size_t size;
	bool mapped;
};

static void release(void *memory, struct dead_block b)
{
	if (b.mapped)
		munmap(memory, b.size);
	else
		free(memory);
}

/* If madvise() fails, release() does its work. */
static void *free_in_pieces(void *memory)
{
	struct dead_block b = *(struct dead_block *)memory;

	for (size_t at = -(uintptr_t)memory % PIECE; at + PIECE <= b.size;
	     at += PIECE)
		(void)madvise((char *)memory + at, PIECE, MADV_DONTNEED);
	release(memory, b);
	pthread_mutex_lock(&mutex);
	assert(pending >= b.size);
	pending -= b.size;
	pthread_cond_broadcast(&freed);
	pthread_mutex_unlock(&mutex);
	return NULL;
}

void lazy_free_large(void *memory, size_t size, bool mapped)
{
	struct dead_block b = {size, mapped};
	pthread_t thread;

	assert(memory != NULL && size >= LAZY_FREE_MIN);
	if (pending >= limit) {
		release(memory, b);
		return;
	}
	pending += size;
	*(struct dead_block *)memory = b;
	if (thread_start(&thread, free_in_pieces, memory) == 0)
		pthread_detach(thread);
	else
		free_in_pieces(memory);
}
