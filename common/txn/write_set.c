/*
 * write_set.c - see write_set.h. Most transactions change one key and never
 * read it back, so the hash table and the B+tree are built on demand.
 */
#include "txn/write_set.h"

#include "base/algo/coroutine.h"
#include "base/bytes.h"
#include "base/random.h"
#include "txn/range.h"
#include "txn/value_pool.h"

#include <assert.h>
#include <sys/param.h>

#define COPY_CHANGES 1024u /* between two calls of coroutine_spend() */

void write_set_release(struct write_set *w)
{
	hash_index_release(&w->map);
	index_free(w->order);
	index_free(w->added);
	index_free(w->removed);
	w->order = w->added = w->removed = NULL;
	w->ndeferred = w->ntags = 0;
}

static int build_map(struct write_set *w)
{
	int r = key_map_reserve(&w->map, w->n + 1);
	size_t at;

	for (size_t i = w->n; i-- > 0 && r == 0;) {
		if (!key_map_find(&w->map, w->list, w->list[i].key, &at))
			key_map_add(&w->map, w->list, i);
		coroutine_spend(1);
	}
	return r;
}

/* A weak hash will do: a collision costs one comparison. */
static unsigned char tag_of(struct slice key)
{
	uint64_t bits = key.len;

	if (key.len >= 8)
		bits += get_le64(key.data + key.len / 2 - 4) * 31 +
			get_le64(key.data + key.len - 8);
	for (size_t i = 0; key.len < 8 && i < key.len; i++)
		bits = bits << 8 | (unsigned char)key.data[i];
	return (unsigned char)((bits ^ bits >> 32) * RANDOM_STEP >> 56);
}

static struct change *find_among_few(struct write_set *w, struct slice key)
{
	const unsigned char *at = w->tags + w->n;
	unsigned char tag = tag_of(key);

	for (; w->ntags < w->n; w->ntags++)
		w->tags[w->ntags] = tag_of(w->list[w->ntags].key);
	while ((at = memrchr(w->tags, tag, (size_t)(at - w->tags))) != NULL)
		if (slice_eq(w->list[at - w->tags].key, key))
			return &w->list[at - w->tags];
	return NULL;
}

int write_set_find(struct write_set *w, struct slice key, struct change **found)
{
	size_t at;
	int r = 0;

	*found = w->n != 0 && w->n <= WRITE_SET_LINEAR ? find_among_few(w, key)
						       : NULL;
	if (w->n <= WRITE_SET_LINEAR)
		return 0;
	if (w->map.size == 0)
		r = build_map(w);
	if (r == 0 && key_map_find(&w->map, w->list, key, &at))
		*found = &w->list[at];
	return r;
}

static int resize(struct write_set *w, size_t cap)
{
	struct change *list = arena_alloc(w->memory, cap, sizeof(*list));

	if (list == NULL)
		return txn_no_memory();
	for (size_t i = 0; i < w->n; i += COPY_CHANGES) {
		size_t bytes = MIN(w->n - i, COPY_CHANGES) * sizeof(*list);

		memcpy(list + i, w->list + i, bytes);
		coroutine_spend(bytes / COROUTINE_UNIT_NEW_BYTES);
	}
	w->list = list;
	w->cap = cap;
	return 0;
}

int write_set_own(struct write_set *w)
{
	return w->cap != 0 ? 0 : resize(w, w->n + 1);
}

int write_set_reserve(struct write_set *w, size_t more)
{
	return w->n + more <= w->cap ? 0
				     : resize(w, w->n + MAX(more, w->n / 2));
}

static int add_to_order(struct write_set *w, size_t at)
{
	uint64_t old;
	bool existed;

	return index_put(w->order, w->list[at].key, at, &existed, &old) == 0
		       ? 0
		       : txn_no_memory();
}

static void hold_value(struct write_set *w, const struct change *change)
{
	if (w->values != NULL)
		value_pool_hold(w->values, change->value);
}

static void drop_value(struct write_set *w, const struct change *change)
{
	if (w->values != NULL)
		value_pool_drop(w->values, change->value);
}

int write_set_append(struct write_set *w, const struct change *change)
{
	int r;

	assert(w->list != NULL);
	r = w->n < w->cap ? 0 : resize(w, w->n + w->n / 2 + 12);
	if (r == 0 && w->map.size != 0)
		r = key_map_reserve(&w->map, 1);
	if (r != 0)
		return r;
	w->list[w->n] = *change;
	if (w->order != NULL && (r = add_to_order(w, w->n)) != 0)
		return r;
	if (w->map.size != 0)
		key_map_add(&w->map, w->list, w->n);
	w->n++;
	hold_value(w, change);
	return 0;
}

int write_set_defer(struct write_set *w, const struct change *change)
{
	/* A map that is built later would include them. */
	int r = w->map.size == 0 ? build_map(w) : 0;

	if (r != 0 || (r = write_set_reserve(w, 1)) != 0)
		return r;
	if (w->ndeferred == 0)
		w->deferred_at = w->n;
	assert(w->deferred_at + w->ndeferred == w->n);
	w->list[w->n++] = *change;
	w->ndeferred++;
	w->puts++;
	return 0;
}

int write_set_put(struct write_set *w, const struct change *change)
{
	struct change *old;
	size_t at;
	int r;

	w->puts++;
	if (w->n == 0) {
		assert(w->cap != 0 && w->order == NULL);
		w->list[w->n++] = *change;
		hold_value(w, change);
		return 0;
	}
	if (w->appends && w->n > WRITE_SET_LINEAR && w->map.size == 0) {
		w->may_repeat = true;
		return write_set_append(w, change);
	}
	r = write_set_find(w, change->key, &old);
	if (r != 0 || old == NULL)
		return r != 0 ? r : write_set_append(w, change);
	at = (size_t)(old - w->list);
	r = write_set_own(w);
	if (r != 0)
		return r;
	hold_value(w, change);
	drop_value(w, &w->list[at]);
	w->list[at] = *change;
	return 0;
}

static int put_each(struct write_set *w, const struct change *changes, size_t n)
{
	int r = 0;

	write_set_expect(w, n);
	for (size_t i = 0; i < n && r == 0; i++) {
		r = write_set_put(w, &changes[i]);
		coroutine_spend(1);
	}
	return r;
}

int write_set_put_all(struct write_set *w, struct change *changes, size_t n)
{
	if (w->n != 0 || n == 0)
		return put_each(w, changes, n);
	w->list = changes;
	w->n = n;
	w->cap = 0;
	w->may_repeat = true;
	return 0;
}

int write_set_deduplicate(struct write_set *w)
{
	const struct change *list = w->list;
	size_t n = w->n;
	int r;

	if (!w->may_repeat)
		return 0;
	w->may_repeat = w->appends = false;
	write_set_release(w);
	w->n = 0;
	r = resize(w, n + WRITE_SET_INLINE);
	return r != 0 ? r : put_each(w, list, n);
}

int write_set_replace_range(struct write_set *w, const struct range *range,
			    const struct change *first, size_t nfirst)
{
	struct change *list =
		arena_alloc(w->memory, w->n + nfirst, sizeof(*list));
	size_t n = nfirst;

	if (list == NULL)
		return txn_no_memory();
	memcpy(list, first, nfirst * sizeof(*list));
	for (size_t i = 0; i < w->n; i++) {
		if (i % COPY_CHANGES == 0)
			coroutine_spend(COPY_CHANGES * sizeof(*list) /
					COROUTINE_UNIT_NEW_BYTES);
		if (!range_contains(range, w->list[i].key) ||
		    key_is_system(w->list[i].key))
			list[n++] = w->list[i];
		else
			drop_value(w, &w->list[i]);
	}
	write_set_release(w);
	w->list = list;
	w->cap = w->n + nfirst;
	w->n = n;
	return 0;
}

int write_set_sort(struct write_set *w)
{
	int r = 0;

	if (w->order != NULL)
		return 0;
	w->order = index_new();
	if (w->order == NULL)
		return txn_no_memory();
	for (size_t i = 0; i < w->n && r == 0; i++) {
		r = add_to_order(w, i);
		coroutine_spend(1);
	}
	if (r != 0)
		write_set_release(w);
	return r;
}
