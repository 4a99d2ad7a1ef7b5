/*
 * memory_budget.h - a server's memory limit (--max-memory), how it is divided,
 * and how much of it is in use.
 *
 * The limit applies to the anonymous memory of the process. Modules report what
 * they hold, by use. What nobody reports, such as paused requests, the buffers
 * of background jobs and the allocator's overhead, is found by comparing the
 * sum with the kernel's figure, so every allocation counts.
 *
 * Three quarters of the limit are for data: the key directory, and the search
 * index in what that leaves. The rest is working memory, which lets a full
 * store serve reads, overwrites and deletions.
 *
 * Threads: any.
 */
#ifndef BASE_MEMORY_BUDGET_H
#define BASE_MEMORY_BUDGET_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define MEMORY_LIMIT_MIN ((size_t)16 << 20)

/* A sanitizer's shadow memory and quarantine would count as the server's, and
 * it has to see memory being freed. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define SANITIZED true
#elif defined(__has_feature)
#define SANITIZED \
	(__has_feature(address_sanitizer) || __has_feature(thread_sanitizer))
#else
#define SANITIZED false
#endif

/* X(symbol, name in info). MEMORY_OTHER is last; it is never reported. */
#define MEMORY_USE_LIST(X)                                                    \
	X(MEMORY_KEYS, "keys")	       /* key directory */                    \
	X(MEMORY_EXPIRIES, "expiries") /* expiry index */                     \
	X(MEMORY_SEARCH, "search")     /* search index */                     \
	X(MEMORY_WRITES, "writes")     /* write groups and their undo */      \
	X(MEMORY_LOG, "raft_log")    /* uncommitted entries and their undo */ \
	X(MEMORY_HISTORY, "history") /* for snapshots and subscribers */      \
	X(MEMORY_BUFFERS, "buffers") /* of large requests and replies */      \
	X(MEMORY_TRANSACTIONS, "transactions") /* arenas */                   \
	X(MEMORY_OTHER, "other")

#define MEMORY_USE_SYMBOL(symbol, name) symbol,
enum memory_use { MEMORY_USE_LIST(MEMORY_USE_SYMBOL) MEMORY_USES };
#undef MEMORY_USE_SYMBOL

struct memory_budget {
	size_t limit;
	int statm; /* /proc/self/statm; -1: only reported memory counts */
	/* The last memory_is_exceeded(), for paths too hot to measure. */
	atomic_bool exceeded;
	_Atomic size_t peak; /* of the totals that it has seen */
	_Atomic size_t used[MEMORY_OTHER];
};

struct memory_report {
	size_t limit, total, peak;
	size_t used[MEMORY_USES];
};

/* Counts reported memory only, until memory_budget_measure() is called. */
void memory_budget_init(struct memory_budget *m, size_t limit);
/* Does nothing without /proc, or under a sanitizer. */
void memory_budget_measure(struct memory_budget *m);
void memory_budget_release(struct memory_budget *m);

static inline void memory_set(struct memory_budget *m, enum memory_use use,
			      size_t bytes)
{
	atomic_store_explicit(&m->used[use], bytes, memory_order_relaxed);
}

/* A decrease is the negated size. */
static inline void memory_add(struct memory_budget *m, enum memory_use use,
			      size_t bytes)
{
	atomic_fetch_add_explicit(&m->used[use], bytes, memory_order_relaxed);
}

static inline size_t memory_get(const struct memory_budget *m,
				enum memory_use use)
{
	return atomic_load_explicit(&m->used[use], memory_order_relaxed);
}

/* The share of the key directory and the search index. */
static inline size_t memory_data_max(const struct memory_budget *m)
{
	return m->limit / 4 * 3;
}

/* The share of one request, reply or transaction, which it may use however full
 * the server is. */
static inline size_t memory_request_max(const struct memory_budget *m)
{
	return m->limit / 8;
}

/* The share of each of the two lists that background work keeps per item: the
 * sort for a segment's index, and what a compaction has copied. `m` may be
 * NULL: no limit. */
static inline size_t memory_background_max(const struct memory_budget *m)
{
	return m != NULL ? m->limit / 32 : SIZE_MAX;
}

/* The functions below make a system call. */

void memory_report(const struct memory_budget *m, struct memory_report *report);

/* Bytes left below the limit. */
size_t memory_room(const struct memory_budget *m);

/* Whether the limit is exceeded even without the search index, which must not
 * displace keys. Also updates memory_budget.exceeded. */
bool memory_is_exceeded(struct memory_budget *m);

/* Whether a request that holds `held` bytes may allocate `more`. Measures only
 * beyond memory_request_max(). */
bool memory_grants(const struct memory_budget *m, size_t held, size_t more);

/* For messages: MiB, rounded up. */
static inline size_t memory_mib(size_t bytes)
{
	return (bytes >> 20) + (bytes % (1u << 20) != 0);
}

/* ---- memory that is being freed ---- */

/* To unmap hundreds of megabytes takes tens of milliseconds, too long for an
 * event loop. Blocks from this size on are freed by another thread. The budget
 * waits for that before it refuses anything. */
#define LAZY_FREE_MIN ((size_t)16 << 20)

/* While this many bytes wait to be freed, further blocks are freed in place.
 * It is 0 at first, so a library's caller gets no threads. */
void lazy_free_set_limit(size_t bytes);

/* Waits until all blocks have been freed. False: there were none. */
bool lazy_free_await(void);

/* free(), or munmap() if it is `mapped`, for at least LAZY_FREE_MIN bytes. */
void lazy_free_large(void *memory, size_t size, bool mapped);

#endif
