/*
 * write_set.h - the changes that a transaction has made and not yet committed.
 *
 * A key has one change, the latest. The exception is a list that is adopted
 * whole, without copying: there a key may repeat, and its last change counts.
 * An adopted list is never modified, so its request can be run again.
 *
 * The changes point to keys and values; the set does not own those. Functions
 * return 0 or KV_ENOMEM.
 */
#ifndef TXN_WRITE_SET_H
#define TXN_WRITE_SET_H

#include "base/arena.h"
#include "txn/key_map.h"

#define WRITE_SET_INLINE 4
/* Changes that are searched without a hash table. */
#define WRITE_SET_LINEAR 64

struct value_pool;

struct write_set {
	struct change *list; /* valid until `memory` is emptied */
	size_t n;
	size_t cap;	 /* 0: the list is adopted */
	size_t puts;	 /* grows with every change */
	bool may_repeat; /* a list was adopted, or it appends */
	/* Set by the owner: a key may repeat, to save building the map. */
	bool appends;
	struct arena *memory;
	struct hash_index map; /* built by the first lookup among many */
	struct index *order; /* key -> place in list; built by the first scan */
	/* The subkeys that it creates and the committed ones that it deletes;
	 * built by the first read of a range of subkeys. */
	struct index *added, *removed;
	/* So many subkeys of one generation, from list[deferred_at] on, are not
	 * in those indexes yet; see txn_subkey_add(). */
	size_t ndeferred, deferred_at;
	struct value_pool *values; /* made on first use */
	size_t ntags;
	unsigned char tags[WRITE_SET_LINEAR]; /* hashes of the first keys */
	struct change few[WRITE_SET_INLINE];
};

static inline void write_set_init(struct write_set *w, struct arena *arena,
				  uint64_t seed)
{
	w->list = w->few;
	w->n = w->puts = w->ndeferred = w->ntags = 0;
	w->cap = WRITE_SET_INLINE;
	w->may_repeat = w->appends = false;
	w->memory = arena;
	w->map = (struct hash_index){.seed = seed};
	w->order = w->added = w->removed = NULL;
	w->values = NULL;
}

/* Frees the indexes. The list stays valid. */
void write_set_release(struct write_set *w);

/* The caller has moved the n changes that remain to the front of the list. */
static inline void write_set_shrink(struct write_set *w, size_t n)
{
	w->n = n;
	w->ntags = 0;
}

/* *found is the key's change, or NULL. */
int write_set_find(struct write_set *w, struct slice key,
		   struct change **found);

/* Replaces any earlier change of the key. */
int write_set_put(struct write_set *w, const struct change *change);

/* The same for several. An empty set adopts the list, which must outlive it. */
int write_set_put_all(struct write_set *w, struct change *changes, size_t n);

/* Adds a change whose key is known not to be in the set. */
int write_set_append(struct write_set *w, const struct change *change);

/* The same without indexing it. It must follow any other deferred changes. */
int write_set_defer(struct write_set *w, const struct change *change);

/* Makes room for `more` changes at once. Growing to many takes three times the
 * memory, because the arena keeps each earlier list. */
int write_set_reserve(struct write_set *w, size_t more);

/* The same if they are many, with room for the few that a commit adds. It is
 * advice: fewer changes may come, and fit where these do not. */
static inline void write_set_expect(struct write_set *w, size_t more)
{
	if (more > WRITE_SET_LINEAR)
		(void)write_set_reserve(w, more + WRITE_SET_INLINE);
}

/* Copies an adopted list, so that the caller may modify it. */
int write_set_own(struct write_set *w);

/* Leaves only the last change of each key. */
int write_set_deduplicate(struct write_set *w);

/* Drops the changes of clients' keys in the range, and puts those of `first`
 * in front of the rest. */
int write_set_replace_range(struct write_set *w, const struct range *range,
			    const struct change *first, size_t nfirst);

/* Builds write_set.order. */
int write_set_sort(struct write_set *w);

#endif
