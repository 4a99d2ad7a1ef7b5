/*
 * index_pool.c - where the nodes and the long keys of an index lie.
 *
 * Nodes are carved from slabs of 2 MiB, aligned to their size: such a slab can
 * be one huge page, which spares a random lookup most of its misses in the
 * TLB, and a node's slab is found by masking its address. The first slab is
 * kept in small pages that come as they are touched, so that a small index
 * stays small. A slab whose nodes are all free goes back to the system unless
 * there would be little left to serve the next insertions from.
 *
 * Transactions make small indexes that live for microseconds, and mapping a
 * slab takes longer than that. So a few barely used first slabs are kept.
 */
#include "btree/index_node.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#define SLAB_SIZE ((size_t)2 << 20)
/* The first node's place holds the slab's own header. */
#define SLAB_NODES (SLAB_SIZE / NODE_SIZE - 1)

struct slab {
	LIST_ENTRY(slab) link;
	struct node *free; /* linked by `first` */
	unsigned carved;   /* nodes that were ever handed out */
	unsigned used;
	bool huge;
	bool closed;
};

/* SLAB_SIZE bytes on a multiple of SLAB_SIZE; NULL: out of memory. */
static void *map_aligned(void)
{
	size_t ask = 2 * SLAB_SIZE;
	char *p = mmap(NULL, ask, PROT_READ | PROT_WRITE,
		       MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	size_t before;

	if (p == MAP_FAILED)
		return NULL;
	before = (SLAB_SIZE - (uintptr_t)p % SLAB_SIZE) % SLAB_SIZE;
	if (before != 0)
		munmap(p, before);
	munmap(p + before + SLAB_SIZE, SLAB_SIZE - before);
	return p + before;
}

#define IDLE_SLABS 4u
#define IDLE_NODES_MAX 16u

static struct slab *_Atomic idle[IDLE_SLABS];

static struct slab *take_idle(void)
{
	struct slab *slab = NULL;

	for (unsigned i = 0; i < IDLE_SLABS && slab == NULL; i++)
		if (idle[i] != NULL)
			slab = atomic_exchange(&idle[i], NULL);
	if (slab != NULL)
		*slab = (struct slab){0};
	return slab;
}

static bool keep_idle(struct slab *slab)
{
	if (slab->huge || slab->carved > IDLE_NODES_MAX)
		return false;
	for (unsigned i = 0; i < IDLE_SLABS; i++) {
		struct slab *none = NULL;

		if (atomic_compare_exchange_strong(&idle[i], &none, slab))
			return true;
	}
	return false;
}

static size_t slab_bytes(const struct slab *slab)
{
	return slab->huge ? SLAB_SIZE : (slab->carved + 1) * (size_t)NODE_SIZE;
}

static bool slab_add(struct pool *pool)
{
	bool huge = !LIST_EMPTY(&pool->roomy) || !LIST_EMPTY(&pool->full);
	struct slab *slab = huge ? NULL : take_idle();

	if (slab == NULL) {
		slab = map_aligned();
		if (slab == NULL)
			return false;
		/* Only advice: without it all works, but for speed. */
		(void)madvise(slab, SLAB_SIZE,
			      huge ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
	}
	slab->huge = huge;
	pool->slab_bytes += slab_bytes(slab);
	pool->spare += SLAB_NODES;
	LIST_INSERT_HEAD(&pool->roomy, slab, link);
	return true;
}

static void slab_drop(struct pool *pool, struct slab *slab)
{
	LIST_REMOVE(slab, link);
	pool->slab_bytes -= slab_bytes(slab);
	if (!slab->closed)
		pool->spare -= SLAB_NODES - slab->used;
	if (pool->stuck > pool->spare)
		pool->stuck = pool->spare;
	if (!keep_idle(slab))
		munmap(slab, SLAB_SIZE);
}

void pool_init(struct pool *pool)
{
	*pool = (struct pool){0};
	LIST_INIT(&pool->roomy);
	LIST_INIT(&pool->full);
	LIST_INIT(&pool->closed);
}

void pool_release(struct pool *pool)
{
	pool_reopen_slabs(pool);
	while (!LIST_EMPTY(&pool->roomy))
		slab_drop(pool, LIST_FIRST(&pool->roomy));
	while (!LIST_EMPTY(&pool->full))
		slab_drop(pool, LIST_FIRST(&pool->full));
}

size_t pool_memory(const struct pool *pool)
{
	return pool->slab_bytes + pool->long_bytes;
}

bool pool_reserve(struct pool *pool, size_t nodes)
{
	while (pool->spare < nodes)
		if (!slab_add(pool))
			return false;
	return true;
}

struct node *node_new(struct pool *pool, unsigned level)
{
	struct slab *slab = LIST_FIRST(&pool->roomy);
	struct node *nd;

	assert(slab != NULL); /* reserved */
	nd = slab->free;
	if (nd != NULL) {
		slab->free = nd->first;
	} else {
		pool->slab_bytes -= slab_bytes(slab);
		slab->carved++;
		pool->slab_bytes += slab_bytes(slab);
		nd = (struct node *)((uintptr_t)slab +
				     slab->carved * (size_t)NODE_SIZE);
	}
	slab->used++;
	if (slab->used == SLAB_NODES) {
		LIST_REMOVE(slab, link);
		LIST_INSERT_HEAD(&pool->full, slab, link);
	}
	pool->spare--;
	if (pool->stuck > pool->spare)
		pool->stuck = pool->spare;
	pool->used++;
	memset(nd, 0, NODE_HEADER);
	nd->heap = NODE_SIZE;
	nd->level = (uint8_t)level;
	return nd;
}

static struct slab *slab_of(const struct node *nd)
{
	return (struct slab *)((uintptr_t)nd & ~(uintptr_t)(SLAB_SIZE - 1));
}

void node_free(struct pool *pool, struct node *nd)
{
	struct slab *slab = slab_of(nd);

	nd->first = slab->free;
	slab->free = nd;
	if (slab->used == SLAB_NODES) {
		LIST_REMOVE(slab, link);
		LIST_INSERT_HEAD(&pool->roomy, slab, link);
	}
	slab->used--;
	pool->spare += !slab->closed;
	pool->used--;
	if (slab->used == 0 &&
	    (slab->closed || pool->spare >= SLAB_NODES + SLAB_NODES / 4))
		slab_drop(pool, slab);
}

bool pool_is_fragmented(const struct pool *pool)
{
	return pool->spare > pool->stuck + 2 * SLAB_NODES + pool->used / 4;
}

/* Closes slabs with at most `most` nodes while the *room for nodes lasts. Each
 * takes away its free nodes, and needs as many as it has in use. */
static void close_up_to(struct pool *pool, size_t most, size_t *room)
{
	struct slab *slab, *after;

	for (slab = LIST_FIRST(&pool->roomy); slab != NULL; slab = after) {
		after = LIST_NEXT(slab, link);
		if (slab->used > most || *room < SLAB_NODES + SLAB_NODES / 4)
			continue;
		*room -= SLAB_NODES;
		if (slab->used == 0) {
			slab_drop(pool, slab);
			continue;
		}
		pool->spare -= SLAB_NODES - slab->used;
		slab->closed = true;
		LIST_REMOVE(slab, link);
		LIST_INSERT_HEAD(&pool->closed, slab, link);
	}
}

void pool_close_slabs(struct pool *pool)
{
	size_t room = pool->spare;

	for (size_t eighths = 1; eighths <= 8; eighths++)
		close_up_to(pool, SLAB_NODES * eighths / 8, &room);
}

void pool_reopen_slabs(struct pool *pool)
{
	while (!LIST_EMPTY(&pool->closed)) {
		struct slab *slab = LIST_FIRST(&pool->closed);

		pool->spare += SLAB_NODES - slab->used;
		slab->closed = false;
		LIST_REMOVE(slab, link);
		LIST_INSERT_HEAD(&pool->roomy, slab, link);
	}
	pool->stuck = pool->spare;
}

bool node_must_move(const struct node *nd)
{
	return slab_of(nd)->closed;
}

/* What malloc() takes for a block, as near as one can tell from outside. */
static size_t long_key_bytes(size_t len)
{
	return (sizeof(struct long_key) + len + sizeof(size_t) + 15) &
	       ~(size_t)15;
}

struct long_key *long_key_new(struct pool *pool, struct slice key)
{
	struct long_key *block = malloc(sizeof(*block) + key.len);

	if (block == NULL)
		return NULL;
	block->len = (uint32_t)key.len;
	memcpy(block->data, key.data, key.len);
	pool->long_bytes += long_key_bytes(key.len);
	pool->long_keys++;
	return block;
}

void long_key_free(struct pool *pool, struct long_key *block)
{
	if (block == NULL)
		return;
	pool->long_bytes -= long_key_bytes(block->len);
	pool->long_keys--;
	free(block);
}
