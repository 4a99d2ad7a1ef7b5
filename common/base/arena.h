/*
 * arena.h - memory that is given back all at once: what a parse hands out, or a
 * transaction.
 *
 * Threads: an arena serves one thread at a time; different arenas are
 * independent.
 */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include <stdckdint.h>
#include <stddef.h>

/* Under ASan an arena reuses no memory, so that any access after a reset is
 * reported, even once the next request has allocated. */
#if defined(__SANITIZE_ADDRESS__)
#define ARENA_REUSES false
#elif defined(__has_feature)
#define ARENA_REUSES (!__has_feature(address_sanitizer))
#else
#define ARENA_REUSES true
#endif

/* The largest block that is kept for the next request. */
#define ARENA_KEEP ((size_t)1 << 20)

struct memory_budget;

struct arena_block {
	struct arena_block *older;
	size_t cap, used;
	alignas(16) char data[];
};

/* Made of {0} or by arena_new(). */
struct arena {
	struct arena_block *newest;
	size_t bytes; /* of all blocks */
	/* If set, blocks count as MEMORY_TRANSACTIONS, and allocations that it
	 * does not grant fail. Set it while the arena has no block. */
	struct memory_budget *budget;
	bool overdraws; /* the budget only counts */
};

struct arena *arena_new(void);	  /* NULL: out of memory */
void arena_free(struct arena *a); /* NULL is allowed */

/* Gives back all memory. */
void arena_release(struct arena *a);

/* The same for one block. Returns its size; 0: none was left. */
size_t arena_release_part(struct arena *a);

/* Gives back the whole pages in a part of an allocation that is not read again.
 */
void arena_discard(void *from, const void *to);

/* In a fresh block; NULL: out of memory. */
void *arena_alloc_slow(struct arena *a, size_t size);

void arena_empty_slow(struct arena *a);

/* All that was handed out is gone. The memory that a large request needed is
 * given back to the system. */
static inline void arena_empty(struct arena *a)
{
	struct arena_block *block = a->newest;

	if (block == NULL)
		return;
	if (!ARENA_REUSES)
		arena_release(a);
	else if (block->older != NULL || block->cap > ARENA_KEEP)
		arena_empty_slow(a);
	else
		block->used = 0;
}

/* Room for `count` things of `size` bytes each, aligned to 8; NULL: out of
 * memory. */
static inline void *arena_alloc(struct arena *a, size_t count, size_t size)
{
	struct arena_block *block = a->newest;
	size_t bytes, at;

	if (ckd_mul(&bytes, count, size))
		return NULL;
	if (block == NULL)
		return arena_alloc_slow(a, bytes);
	at = (block->used + 7) & ~(size_t)7;
	if (at > block->cap || bytes > block->cap - at)
		return arena_alloc_slow(a, bytes);
	block->used = at + bytes;
	return block->data + at;
}

#endif
