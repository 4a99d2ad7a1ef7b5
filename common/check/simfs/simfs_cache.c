/*
 * simfs_cache.c - the simulated page cache: see simfs_evict() in simfs.h.
 *
 * An evicted page keeps its contents but is protected. A read through a map
 * raises SIGSEGV, whose handler counts the fault and lifts the protection.
 */
#include "check/simfs/simfs_node.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static struct simfs *cold; /* the one that has evicted pages */
static struct sigaction before;
static size_t page_size;

/* The page after those of the range that can be evicted. */
static size_t end_page(const struct simfs_node *node, uint64_t off,
		       uint64_t len)
{
	size_t end = len == 0 ? 0 : (off + len - 1) / page_size + 1;

	return end < node->nevicted ? end : node->nevicted;
}

bool simfs_cache_has(const struct simfs_node *node, uint64_t off, uint64_t len)
{
	if (node->evicted == NULL)
		return true;
	for (size_t i = off / page_size; i < end_page(node, off, len); i++)
		if (node->evicted[i])
			return false;
	return true;
}

uint64_t simfs_cache_load(struct simfs_node *node, uint64_t off, uint64_t len)
{
	size_t first, end;
	uint64_t loaded = 0;

	if (simfs_cache_has(node, off, len))
		return 0;
	first = off / page_size;
	end = end_page(node, off, len);
	if (mprotect(node->data + first * page_size, (end - first) * page_size,
		     PROT_READ | PROT_WRITE) != 0)
		abort();
	for (size_t i = first; i < end; i++)
		loaded += atomic_exchange(&node->evicted[i], false);
	return loaded;
}

void simfs_cache_release(struct simfs_node *node)
{
	if (node->evicted == NULL)
		return;
	simfs_cache_load(node, 0, node->nevicted * page_size);
	free(node->evicted);
	node->evicted = NULL;
	node->nevicted = 0;
}

static void on_sigsegv(int number, siginfo_t *info, void *context)
{
	struct simfs_node *node;

	(void)context;
	TAILQ_FOREACH (node, &cold->nodes, link) {
		uintptr_t off =
			(uintptr_t)info->si_addr - (uintptr_t)node->data;

		if (off < node->nevicted * page_size) {
			cold->page_faults += simfs_cache_load(node, off, 1);
			return;
		}
	}
	/* A real fault. It recurs on return, and goes to the previous handler.
	 */
	sigaction(number, &before, NULL);
}

void simfs_cache_forget(const struct simfs *sim)
{
	struct simfs_node *node;

	if (sim != cold)
		return;
	TAILQ_FOREACH (node, &sim->nodes, link)
		simfs_cache_release(node);
	sigaction(SIGSEGV, &before, NULL);
	cold = NULL;
}

static void evict_node(struct simfs_node *node)
{
	size_t pages = (node->size + page_size - 1) / page_size;

	if (pages == 0)
		return;
	node->evicted = malloc(pages * sizeof(*node->evicted));
	if (node->evicted == NULL ||
	    mprotect(node->data, pages * page_size, PROT_NONE) != 0)
		abort();
	for (size_t i = 0; i < pages; i++)
		atomic_init(&node->evicted[i], true);
	node->nevicted = pages;
}

void simfs_evict(struct simfs *sim)
{
	struct sigaction ours = {.sa_sigaction = on_sigsegv,
				 .sa_flags = SA_SIGINFO};
	struct simfs_node *node;

	if (cold != NULL)
		simfs_cache_forget(cold);
	page_size = (size_t)sysconf(_SC_PAGESIZE);
	cold = sim;
	sigaction(SIGSEGV, &ours, &before);
	TAILQ_FOREACH (node, &sim->nodes, link)
		evict_node(node);
	sim->page_faults = sim->prefetched = sim->requests = 0;
}

struct simfs_reads simfs_reads(const struct simfs *sim)
{
	return (struct simfs_reads){
		.faults = sim->page_faults,
		.prefetched = sim->prefetched,
		.requests = sim->requests,
	};
}
