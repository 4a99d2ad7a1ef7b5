/*
 * cold.c - pauses a request whose values are not in the page cache.
 *
 * A residency check is a system call, which costs as much as a whole GET. So
 * while all checks succeed, only large items and a sample of the others are
 * checked. One miss makes every read checked, until HITS_MAX in a row have
 * succeeded. At any miss rate, about COLD_SAMPLE reads block before that.
 */
#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "store/memory.h"

#include <sys/param.h>

#define HITS_MAX 16384u
#define HITS_AT_START 1024u

/* Pages may be evicted again, or be unreadable. After this many fetches the
 * request blocks. */
#define FETCHES_MAX 3u

/* Limits of what is fetched because a request names it. */
#define AHEAD_KEYS PROGRESS_STEP
#define AHEAD_BYTES ((uint64_t)16 << 20)

static bool is_injected(struct fetcher *f)
{
	return f->miss_every != 0 && ++f->checks % f->miss_every == 0;
}

/* A long scan meets every page of a segment several times, in no order. If the
 * page cache can keep them all, it reads this much at once, and more while each
 * miss is next to the last, as in a queue. */
#define SCAN_WINDOW ((uint64_t)64 << 10)
#define SCAN_WINDOW_MAX ((uint64_t)2 << 20)

static uint64_t window_for(struct fetcher *f, const struct segment *seg,
			   uint64_t at)
{
	uintptr_t from = (uintptr_t)seg->base + at - f->window_at;

	if (from + f->window >= 3 * f->window)
		f->window = SCAN_WINDOW;
	else if (from >= f->window && f->window < SCAN_WINDOW_MAX)
		f->window *= 2;
	f->window_at = (uintptr_t)seg->base + at - at % f->window;
	return f->window;
}

/* Consecutive small items share a page, and so a check. */
static bool scan_is_resident(struct fetcher *f, const struct segment *seg,
			     uint64_t at, uint64_t size)
{
	uintptr_t first = ((uintptr_t)seg->base + at) / FS_DIRECT_ALIGN;
	uintptr_t last =
		((uintptr_t)seg->base + at + size - 1) / FS_DIRECT_ALIGN;

	if (f->reuses != 0 && first == f->page && last == f->page) {
		f->reuses--;
		return true;
	}
	f->page = last;
	f->reuses = segment_is_resident(seg, at, size) ? COLD_SAMPLE : 0;
	return f->reuses != 0;
}

/* True if the item is on disk and will be fetched. */
static bool fetches(struct store_txn *x, location l)
{
	struct progress *p = x->txn.progress;
	const struct segment *seg = store_segment(x->s, l);
	uint64_t at = location_offset(l), size;

	if (at >= seg->durable || seg->base == NULL)
		return false;
	size = MIN(location_size(l), seg->durable - at);
	if (!is_injected(p->fetcher) &&
	    (x->scans ? scan_is_resident(p->fetcher, seg, at, size)
		      : segment_is_resident(seg, at, size)))
		return false;
	p->fetcher->missed = true;
	p->fetcher->hits = 0;
	p->fetcher->skip = 0;
	/* Every read also checks the segment's header. */
	if (!segment_is_resident(seg, 0, 1))
		(void)fetch_add(p, seg, 0, 1);
	if (x->scans && store_fits_in_cache(x->s)) {
		uint64_t window = window_for(p->fetcher, seg, at);

		size = MIN(roundup(at + size, window), seg->durable);
		at -= at % window;
		size -= at;
	}
	return fetch_add(p, seg, at, size);
}

bool cold_checks_all(const struct fetcher *f)
{
	return f->hits < (f->missed ? HITS_MAX : HITS_AT_START);
}

static void count_check(struct fetcher *f)
{
	bool watches = cold_checks_all(f);

	f->skip = watches ? 0 : COLD_SAMPLE - 1;
	f->hits += watches;
}

bool cold_check(struct store_txn *x, location l)
{
	struct progress *p = x->txn.progress;
	struct fetcher *f = p->fetcher;

	count_check(f);
	if (p->fetches >= FETCHES_MAX || !fetches(x, l))
		return false;
	if (x->first_cold == 0)
		x->first_cold = l;
	x->txn.paused = true;
	return true;
}

bool cold_is_likely(const struct store_txn *x)
{
	const struct progress *p = x->txn.progress;

	return p != NULL && p->fetcher != NULL && p->fetcher->missed &&
	       p->fetcher->hits < HITS_MAX;
}

struct ahead {
	struct store_txn *x;
	uint64_t keys, bytes;
};

static void check_key(void *arg, struct slice key)
{
	struct ahead *a = arg;
	location l;

	if (a->keys++ >= AHEAD_KEYS || a->bytes >= AHEAD_BYTES ||
	    !key_can_exist(key) || !steps_find(a->x->s, key, &l))
		return;
	if (cold_pauses(a->x, l))
		a->bytes += location_size(l);
}

void cold_check_request(struct store_txn *x, const struct request *req)
{
	(void)request_reach(req, check_key, &(struct ahead){.x = x});
}

bool cold_check_writes(struct store_txn *x)
{
	const struct write_set *w = &x->txn.writes;
	struct fetcher *f = x->txn.progress->fetcher;
	location l;

	if (f == NULL || f->skip-- > 0)
		return false;
	count_check(f);
	for (size_t i = 0; i < MIN(w->n, AHEAD_KEYS); i++)
		if (store_find(x->s, w->list[i].key, &l) && location_has_ttl(l))
			(void)cold_check(x, l);
	return x->txn.paused;
}

/* The requests after this one in a pipeline would each wait in turn. */
static void fetch_pipeline(struct store_txn *x)
{
	uint64_t bytes = 0;
	bool after = false;
	location l;

	for (unsigned i = 0; i < STORE_HINTS_MAX && bytes < AHEAD_BYTES; i++) {
		if (!store_hinted_at(x->s, i, &l))
			continue;
		if (after && fetches(x, l))
			bytes += location_size(l);
		after = after || l == x->first_cold;
	}
}

void cold_wait(struct store_txn *x, const struct request *req)
{
	if (x->stops_at_miss && req->op != OP_GET)
		cold_check_request(x, req);
	fetch_pipeline(x);
	store_fetch_start(x->txn.progress);
}

bool store_fetch_key(struct store *s, struct slice key, struct progress *p)
{
	struct store_txn x = {.txn.progress = p, .s = s};
	location l;

	if (p->fetch != NULL && fetch_was_started(p))
		fetch_drop(p);
	return store_find(s, key, &l) && cold_pauses(&x, l);
}

/* A range counts as in memory if this many of its first keys are. */
#define FETCH_SAMPLE 256u

void store_fetch_range(struct store *s, const struct range *range,
		       struct slice after, size_t keys, size_t bytes,
		       struct progress *p)
{
	struct view_walk w;
	size_t read = 0;

	view_first(s, key_is_system(range->prefix) ? &live_system : &live_keys,
		   &w, range, after);
	for (size_t n = 0; w.inside && n < keys && read < bytes; n++) {
		if (n == FETCH_SAMPLE && p->fetch == NULL)
			break;
		(void)store_fetch_key(s, w.key, p);
		read += location_size(w.at);
		view_next(&w);
	}
	view_end(&w);
}
