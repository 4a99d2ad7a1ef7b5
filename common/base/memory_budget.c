/*
 * memory_budget.c - see memory_budget.h.
 *
 * The kernel's figure is resident minus shared pages in /proc/self/statm, which
 * proc(5) defines as RssAnon. Reading it takes constant time, whereas
 * mallinfo2() walks the free lists and misses the mappings of the B+tree.
 */
#include "base/memory_budget.h"

#include "base/thread.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

void memory_budget_init(struct memory_budget *m, size_t limit)
{
	*m = (struct memory_budget){.limit = limit, .statm = -1};
}

void memory_budget_measure(struct memory_budget *m)
{
	if (!SANITIZED)
		m->statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
}

void memory_budget_release(struct memory_budget *m)
{
	if (m->statm >= 0)
		close(m->statm);
	m->statm = -1;
}

/* 0 if it is not known. */
static size_t anonymous_bytes(const struct memory_budget *m)
{
	char text[160], *at = text;
	size_t pages[3]; /* size, resident, shared */
	ssize_t n =
		m->statm >= 0 ? pread(m->statm, text, sizeof(text) - 1, 0) : 0;

	if (n <= 0)
		return 0;
	text[n] = '\0';
	for (size_t i = 0; i < 3; i++)
		pages[i] = strtoul(at, &at, 10);
	return pages[1] > pages[2]
		       ? (pages[1] - pages[2]) * (size_t)sysconf(_SC_PAGESIZE)
		       : 0;
}

void memory_report(const struct memory_budget *m, struct memory_report *report)
{
	size_t measured = anonymous_bytes(m), sum = 0;

	for (enum memory_use use = 0; use < MEMORY_OTHER; use++) {
		report->used[use] = memory_get(m, use);
		sum += report->used[use];
	}
	report->used[MEMORY_OTHER] = measured > sum ? measured - sum : 0;
	report->total = sum + report->used[MEMORY_OTHER];
	report->limit = m->limit;
	report->peak = MAX(report->total, atomic_load(&m->peak));
}

size_t memory_room(const struct memory_budget *m)
{
	struct memory_report report;

	memory_report(m, &report);
	return report.total < m->limit ? m->limit - report.total : 0;
}

bool memory_is_exceeded(struct memory_budget *m)
{
	struct memory_report report;
	bool exceeded;

	memory_report(m, &report);
	if (report.total > m->limit && lazy_free_await())
		memory_report(m, &report);
	atomic_store(&m->peak, report.peak);
	exceeded = report.total - report.used[MEMORY_SEARCH] > m->limit;
	atomic_store_explicit(&m->exceeded, exceeded, memory_order_relaxed);
	return exceeded;
}

bool memory_grants(const struct memory_budget *m, size_t held, size_t more)
{
	return held + more <= memory_request_max(m) || more <= memory_room(m) ||
	       (lazy_free_await() && more <= memory_room(m));
}

/* ---- memory that is being freed ---- */

#define PIECE ((size_t)2 << 20) /* a multiple of the page size */

static _Atomic size_t pending_max, pending;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t freed = PTHREAD_COND_INITIALIZER;

void lazy_free_set_limit(size_t bytes)
{
	pending_max = bytes;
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

/* munmap() holds the lock of the address space, so the event loop's next mmap()
 * or brk() would wait for it. The pages are therefore dropped in pieces first.
 * If that fails, release() drops them. */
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

/* A thread costs little beside the page faults of such a block. */
void lazy_free_large(void *memory, size_t size, bool mapped)
{
	struct dead_block b = {size, mapped};
	pthread_t thread;

	assert(memory != NULL && size >= LAZY_FREE_MIN);
	if (pending >= pending_max) {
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
