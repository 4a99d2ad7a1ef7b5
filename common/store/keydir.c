/*
 * keydir.c - see keydir.h.
 */
#include "store/store_internal.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CREATED_PLACES 4096u

/* So many places are tried for a write: what stood between did not run. */
#define TRIES 3u

static void free_indexes(struct keydir *k)
{
	index_free(k->index);
	index_free(k->system);
	index_free(k->expiries);
	index_free(k->removed);
	buf_release(&k->deferred);
}

bool keydir_clear(struct keydir *k)
{
	struct keydir empty = {
		.index = index_new(),
		.system = index_new(),
		.expiries = index_new(),
		.next_expiry_ms = k->next_expiry_ms,
		.expiry_floor = k->expiry_floor,
		.created = k->created,
	};
	bool ok = empty.index != NULL && empty.system != NULL &&
		  empty.expiries != NULL;

	free_indexes(ok ? k : &empty);
	if (ok)
		*k = empty;
	return ok;
}

void keydir_release(struct keydir *k)
{
	free_indexes(k);
	free(k->created);
}

int keydir_put(struct keydir *k, struct slice key, location l, bool *existed,
	       location *old)
{
	struct hints *h = &k->hints;
	unsigned end = h->n - h->next < TRIES ? h->n : h->next + TRIES;

	if (key_is_system(key))
		return index_put(k->system, key, l, existed, old);
	for (unsigned i = h->next; i < end; i++) {
		if (!index_replace(k->index, &h->places[i], key, l, old))
			continue;
		h->next = i + 1;
		*existed = true;
		return 0;
	}
	return index_put(k->index, key, l, existed, old);
}

/*
 * Who watches a key that is absent has no version to compare: created and
 * removed again, it is absent as before. So each creation leaves its version in
 * a small table, in the place that the key's hash names. Another key that falls
 * on the same place looks like this one: one in CREATED_PLACES does, which
 * costs its watcher one more try.
 *
 * The table is made when somebody asks for the first time. What was created
 * before is not known then, only that it is not newer than the store's last
 * version. So that stands in every place at first: no watcher who asked before
 * a creation can have been told a version as high. That counts in a cluster,
 * where a watcher whose connection lasts may be answered by another node in the
 * end.
 */
static size_t place_of(struct slice key)
{
	return XXH3_64bits(key.data, key.len) % CREATED_PLACES;
}

void keydir_note_created(struct keydir *k, struct slice key, uint64_t version)
{
	if (k->created != NULL)
		k->created[place_of(key)] = version;
}

uint64_t store_created(struct store *s, struct slice key)
{
	uint64_t version = s->commit.version;
	struct keydir *k = &s->keys;

	if (k->created == NULL) {
		k->created = malloc(CREATED_PLACES * sizeof(*k->created));
		/* Then every write looks like its creation. */
		if (k->created == NULL)
			return version;
		for (size_t i = 0; i < CREATED_PLACES; i++)
			k->created[i] = version;
	}
	return k->created[place_of(key)];
}
