/*
 * arena.c - see arena.h. Blocks double in size, so that n bytes cost
 * O(log n) requests to the system, and the last is kept, so that a few requests
 * of one kind need no more. Large ones are mapped and unmapped by themselves:
 * malloc() may hold on to freed memory, and one client's huge line must not
 * stay with the server.
 */
#include "base/arena.h"

#include "base/memory_budget.h"

#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define BLOCK_MIN ((size_t)4 << 10)
#define BLOCK_MAX ((size_t)8 << 20) /* of those that grow by doubling */

static struct arena_block *block_new(size_t cap)
{
	size_t bytes = sizeof(struct arena_block) + cap;
	struct arena_block *block;

	if (cap <= ARENA_KEEP)
		block = malloc(bytes);
	else
		block = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
			     MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	return block != MAP_FAILED ? block : NULL;
}

static void block_free(struct arena_block *block)
{
	if (block->cap <= ARENA_KEEP)
		free(block);
	else if (block->cap >= LAZY_FREE_MIN)
		lazy_free_large(block, sizeof(*block) + block->cap, true);
	else
		munmap(block, sizeof(*block) + block->cap);
}

static void set_bytes(struct arena *a, size_t bytes)
{
	if (a->budget != NULL)
		memory_add(a->budget, MEMORY_TRANSACTIONS, bytes - a->bytes);
	a->bytes = bytes;
}

void *arena_alloc_slow(struct arena *a, size_t size)
{
	size_t cap = a->newest != NULL ? a->newest->cap * 2 : BLOCK_MIN;
	struct arena_block *block;

	if (size > SIZE_MAX / 2)
		return NULL;
	if (cap > BLOCK_MAX)
		cap = BLOCK_MAX;
	if (a->budget != NULL && cap > memory_request_max(a->budget) / 8)
		cap = memory_request_max(a->budget) / 8;
	if (cap < size)
		cap = size;
	if (a->budget != NULL && !a->overdraws &&
	    !memory_grants(a->budget, a->bytes, cap))
		return NULL;
	block = block_new(cap);
	if (block == NULL)
		return NULL;
	set_bytes(a, a->bytes + cap);
	block->older = a->newest;
	block->cap = cap;
	block->used = size;
	a->newest = block;
	return block->data;
}

static void free_all(struct arena_block *block)
{
	while (block != NULL) {
		struct arena_block *older = block->older;

		block_free(block);
		block = older;
	}
}

void arena_empty_slow(struct arena *a)
{
	struct arena_block *block = a->newest;

	if (block->cap > ARENA_KEEP) {
		arena_release(a);
		return;
	}
	free_all(block->older);
	set_bytes(a, block->cap);
	block->older = NULL;
	block->used = 0;
}

struct arena *arena_new(void)
{
	return calloc(1, sizeof(struct arena));
}

void arena_release(struct arena *a)
{
	free_all(a->newest);
	a->newest = NULL;
	set_bytes(a, 0);
}

size_t arena_release_part(struct arena *a)
{
	struct arena_block *block = a->newest;
	size_t cap;

	if (block == NULL)
		return 0;
	cap = block->cap;
	a->newest = block->older;
	block_free(block);
	set_bytes(a, a->bytes - cap);
	return cap;
}

void arena_discard(void *from, const void *to)
{
	size_t page = (size_t)getpagesize(), skip = -(uintptr_t)from % page;
	size_t bytes = (size_t)((const char *)to - (char *)from);

	if (bytes >= skip + page) /* a failure only keeps them longer */
		(void)madvise((char *)from + skip, (bytes - skip) / page * page,
			      MADV_DONTNEED);
}

void arena_free(struct arena *a)
{
	if (a != NULL)
		arena_release(a);
	free(a);
}
