/*
 * load.c - see load.h.
 *
 * A store that was filled up to its limit has to open under that limit, so its
 * indexes must be no larger after loading than they were. Sorted input
 * guarantees that, because it fills every leaf. Keys arrive in their own order,
 * which is not that of the expiry index, and inserting them as they come can
 * take several times the memory. Expiry times are therefore listed with their
 * locations, sorted in place, and inserted at the end, while the list shrinks.
 */
#include "store/load.h"

#include "store/store_internal.h"

#include <stdlib.h>

/* Smaller than any entry of the expiry index. */
struct deferred {
	uint64_t expires_ms;
	location at;
};

/* What such an entry takes. */
#define EXPIRY_BYTES 22u

#define SHRINK_BYTES ((size_t)256 << 10)

int store_load_expiry(struct store *s, struct slice key, location at,
		      uint64_t expires_ms)
{
	struct keydir *k = &s->keys;
	struct deferred d = {expires_ms, at};

	if (key_is_system(key))
		return expiry_put(s, key, at, expires_ms);
	buf_append(&k->deferred, &d, sizeof(d));
	k->deferred_need += EXPIRY_BYTES;
	return buf_failed(&k->deferred) ? err_no_memory("the index") : 0;
}

static bool is_over(const struct store *s)
{
	return s->options.must_fit &&
	       keydir_memory_used(&s->keys) + s->keys.deferred.len >
		       s->options.memory->limit;
}

static int spill(struct store *s)
{
	s->limit.spilled +=
		keydir_memory_used(&s->keys) + s->keys.deferred_need;
	return keydir_clear(&s->keys) ? 0 : err_no_memory("the index");
}

int store_limit_load(struct store *s)
{
	return is_over(s) ? spill(s) : 0;
}

static bool is_later(struct deferred a, struct deferred b)
{
	return a.expires_ms != b.expires_ms ? a.expires_ms > b.expires_ms
					    : a.at > b.at;
}

/* Hoare's partition, the latest first: returns the length of the first part. */
static size_t partition(struct deferred *list, size_t n, size_t pivot_at)
{
	struct deferred pivot = list[pivot_at];
	size_t i = 0, j = n - 1;

	list[pivot_at] = list[0];
	list[0] = pivot;
	for (;; i++, j--) {
		struct deferred swapped;

		while (is_later(list[i], pivot))
			i++;
		while (is_later(pivot, list[j]))
			j--;
		if (i >= j)
			return j + 1;
		swapped = list[i];
		list[i] = list[j];
		list[j] = swapped;
	}
}

/* Quicksort, because qsort() allocates a copy of the list. The larger part
 * waits on the stack, so 64 levels suffice. */
static void sort(struct deferred *list, size_t n, uint64_t random)
{
	struct span {
		struct deferred *list;
		size_t n;
	} stack[64], now = {list, n};
	unsigned depth = 0;

	while (now.n > 1 || depth != 0) {
		struct span a, b;

		if (now.n <= 1)
			now = stack[--depth];
		if (now.n <= 1)
			continue;
		random = random * 6364136223846793005u + 1442695040888963407u;
		a.list = now.list;
		a.n = partition(now.list, now.n, (random >> 32) % now.n);
		b = (struct span){now.list + a.n, now.n - a.n};
		stack[depth++] = a.n > b.n ? a : b;
		now = a.n > b.n ? b : a;
	}
}

static void shrink(struct buf *b)
{
	char *data = b->len != 0 && b->cap - b->len >= SHRINK_BYTES
			     ? realloc(b->data, b->len)
			     : NULL;

	if (data != NULL) {
		b->data = data;
		b->cap = b->len;
	}
}

static int build_expiries(struct store *s)
{
	struct keydir *k = &s->keys;
	int r = 0;

	sort((struct deferred *)k->deferred.data,
	     k->deferred.len / sizeof(struct deferred), s->ident.id);
	while (k->deferred.len != 0 && r == 0) {
		struct deferred d;

		k->deferred.len -= sizeof(d);
		memcpy(&d, k->deferred.data + k->deferred.len, sizeof(d));
		shrink(&k->deferred);
		k->deferred_need -= EXPIRY_BYTES;
		r = expiry_put(s, slice_of(NULL, 0), d.at, d.expires_ms);
		if (r == 0)
			r = store_limit_load(s);
	}
	buf_release(&k->deferred);
	return r;
}

static int refuse(const struct store *s)
{
	size_t need =
		memory_mib(s->limit.spilled + keydir_memory_used(&s->keys) +
			   s->keys.deferred_need);
	bool in_cluster = s->ident.replicated || s->ident.registers;

	return err_set(
		KV_ENOMEM,
		"'%s' does not fit in memory: its keys need about %zu MiB, and "
		"--max-memory is %zu MiB; provide the memory for --max-memory "
		"%zuM%s",
		s->dir, need, memory_mib(s->options.memory->limit),
		need + need / 2,
		in_cluster ? ""
			   : ", or dump it with 'kv-get -d DIR --dump' and "
			     "prune it "
			     "with 'kv-del -d DIR'");
}

int store_finish_load(struct store *s)
{
	int r = s->limit.spilled == 0 ? build_expiries(s) : 0;

	return r == 0 && s->limit.spilled != 0 ? refuse(s) : r;
}
