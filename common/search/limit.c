/*
 * limit.c - keeps the index within the store's memory limit.
 *
 * The index may use what the key directory leaves of the data share. If it
 * needs more it is suspended: a partial index would give wrong results, so
 * searches are refused and its memory is freed for keys. It is built again once
 * the log is small enough, at the bytes of index per byte of log that were
 * seen.
 */
#include "search/engine.h"

#include "store/memory.h"

/* Parts that are freed in one call. */
#define DROP_MAX 2u

/* Resuming needs this much room, and this much more than the estimate, so that
 * the index is not built over and over. */
#define RESUME_MIN ((size_t)2 << 20)
#define RESUME_FACTOR 1.25

size_t limit_used(const struct engine *e)
{
	size_t sum = 0;

	for (unsigned i = 0; i < e->nparts; i++)
		sum += part_memory(e->parts[i]);
	return sum;
}

/* The most that the index may use now. */
static size_t share_of(const struct engine *e)
{
	const struct memory_budget *m = store_memory_budget(e->store);
	size_t keys;

	if (m == NULL)
		return SIZE_MAX;
	store_report_memory(e->store);
	keys = memory_get(m, MEMORY_KEYS) + memory_get(m, MEMORY_EXPIRIES);
	return keys < memory_data_max(m) ? memory_data_max(m) - keys : 0;
}

size_t limit_room(const struct engine *e)
{
	size_t share = share_of(e), used = limit_used(e);

	return used < share ? share - used : 0;
}

void limit_report(const struct engine *e)
{
	struct memory_budget *m = store_memory_budget(e->store);

	if (m != NULL)
		memory_set(m, MEMORY_SEARCH, limit_used(e));
}

static double log_bytes(const struct engine *e)
{
	unsigned n;
	struct segment *const *slots = store_segments(e->store, &n);
	uint64_t sum = 1;

	for (unsigned i = 0; i < n; i++)
		if (slots[i] != NULL && slots[i]->state != SEGMENT_FORMING)
			sum += slots[i]->tail - SEGMENT_RECORDS_AT;
	return (double)sum;
}

void limit_suspend(struct engine *e)
{
	double total = log_bytes(e), read = total - (double)reader_waiting(e);
	double seen = read > 1 ? (double)limit_used(e) / read : 0;
	double least = (double)share_of(e) / total;

	if (!e->suspended)
		e->per_log_byte = seen > least ? seen : least;
	e->suspended = true;
}

static bool would_fit(const struct engine *e)
{
	size_t share = share_of(e);

	return share >= RESUME_MIN &&
	       e->per_log_byte * log_bytes(e) * RESUME_FACTOR <= (double)share;
}

void limit_enforce(struct engine *e)
{
	if (store_memory_budget(e->store) == NULL)
		return;
	if (!e->suspended && limit_used(e) > share_of(e))
		limit_suspend(e);
	for (unsigned i = 0; e->suspended && e->nparts != 0 && i < DROP_MAX;
	     i++)
		reader_drop(e, e->nparts - 1);
	if (e->suspended && e->nparts == 0 && would_fit(e)) {
		reader_reset(e);
		e->suspended = false;
	}
	limit_report(e);
}

bool limit_may_save(const struct engine *e)
{
	const struct memory_budget *m = store_memory_budget(e->store);

	return !e->suspended && (m == NULL || limit_used(e) <= memory_room(m));
}

int limit_refuse(const struct engine *e)
{
	return err_set(KV_ENOMEM,
		       "cannot search: the index does not fit in --max-memory, "
		       "which is %zu MiB; raise it, index fewer keys with "
		       "--search PREFIX, or delete keys and lower --history",
		       memory_mib(store_memory_budget(e->store)->limit));
}
