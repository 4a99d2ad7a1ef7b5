/*
 * collection.h - an ordered map from names to values under one key. Hashes,
 * lists, sets, sorted sets and streams are built on it.
 *
 * The key's item is the head (txn/typed.h):
 *
 *	type (1), generation (8), count (8), length of the state (1), state,
 *	and if the generation is 0, the entries: name length (2), value length
 *	(2), name, value
 *
 * A small collection is thus packed into its head. One that outgrows
 * PACKED_ENTRIES or PACKED_BYTES moves to subkeys, and stays there. Then each
 * function costs O(log n), plus the entries that it visits.
 *
 * Open it, use it, and save it if it may have changed; nothing needs releasing.
 * Do not have one key open twice. An error is left in txn.failed, and from then
 * on these functions do nothing and find nothing. Names and values that are
 * passed in are copied. Those handed out last until the transaction ends,
 * except for the names in a scan.
 */
#ifndef TYPES_COLLECTION_H
#define TYPES_COLLECTION_H

#include "txn/strings.h"

/* The numbers are stored. */
enum value_type {
	TYPE_STRING,
	TYPE_HASH,
	TYPE_LIST,
	TYPE_SET,
	TYPE_ZSET,
	TYPE_STREAM,
	VALUE_TYPES
};

/* As Redis's TYPE reports it. */
const char *type_name(enum value_type type);

/* VALUE_TYPES if the head is malformed. */
enum value_type item_type(const struct item *item);

#define PACKED_ENTRIES 64u
#define PACKED_BYTES 2048u
#define ENTRY_NAME_MAX 1100u
#define COLLECTION_STATE_BYTES 48u

struct pair {
	struct slice name, value;
};

struct collection {
	struct txn *txn;
	struct slice key;
	enum value_type type;
	bool exists; /* when it was opened or last saved */
	uint64_t expires_ms;
	/* These two belong to the type, which calls collection_touch() if it
	 * changes nothing else. A collection without elements is deleted,
	 * unless it is a stream. */
	uint64_t count;
	char state[COLLECTION_STATE_BYTES]; /* zeros at first */

	bool changed;
	uint64_t generation; /* 0: it is packed */
	size_t npacked, packed_bytes;
	/* In the order of names; of a hash or a set, in insertion order. */
	struct pair packed[PACKED_ENTRIES];
};

/* An absent key opens as an empty collection. False: txn.failed, for example
 * because the key has another type. The key must outlive the transaction. */
bool collection_open(struct collection *c, struct txn *t, struct slice key,
		     enum value_type type);

/* The same for a typed item that has been read, whatever its type. */
bool collection_of(struct collection *c, struct txn *t,
		   const struct item *head);

/* An empty collection without a TTL. Saving it replaces whatever the key holds,
 * or deletes the key. */
void collection_replace(struct collection *c, struct txn *t, struct slice key,
			enum value_type type);

/* Writes the head if anything has changed. False: txn.failed. */
bool collection_save(struct collection *c);

void collection_touch(struct collection *c);

/* Removes all entries in O(1); the count becomes 0. */
void collection_clear(struct collection *c);

/* About so many elements are going to be put or deleted. */
void collection_expect(struct collection *c, uint64_t elements);

/* A name has 1 to ENTRY_NAME_MAX bytes. */
bool collection_get(struct collection *c, struct slice name,
		    struct slice *value);
bool collection_has(struct collection *c, struct slice name);
void collection_put(struct collection *c, struct slice name,
		    struct slice value);
void collection_delete(struct collection *c, struct slice name);

/* A faster collection_put() of a new name, after collection_replace() and
 * before any other key is changed. It never packs, and may be called in a scan
 * of another collection. Names in ascending order are the fastest to commit.
 * Returns the entry as it lies in the transaction's memory. */
struct pair collection_fill(struct collection *c, struct slice name,
			    struct slice value);

/* False ends the scan. It may read collections that are open by name, but must
 * not scan or change any. */
typedef bool entry_fn(void *arg, struct slice name, struct slice value);

/* Which entries to visit. Empty slices are no bounds; each has at most
 * ENTRY_NAME_MAX + 1 bytes. */
struct entries {
	struct slice prefix, from, to; /* from <= name < to */
	bool reverse;
	bool forgets; /* the function keeps no pointer into a value */
	/* True: the value is not read, and may be reported as empty. NULL: all
	 * are read. */
	bool (*skips_value)(struct slice name);
	/* Gets the damaged entries; NULL: one fails the scan. */
	entry_fn *on_damage;
};

/* For entries.skips_value. */
bool entries_skip_values(struct slice name);

void collection_scan(struct collection *c, const struct entries *which,
		     entry_fn *fn, void *arg);

/* collection_fill() with each of those entries. `to` has its generation. */
void collection_fill_from(struct collection *to, struct collection *from,
			  struct entries which);

uint64_t collection_count(struct collection *c, const struct entries *which);

/* The name of the entry that has `n` of those before it, in ascending order. */
bool collection_nth(struct collection *c, const struct entries *which,
		    uint64_t n, struct slice *name);

/* Fails the transaction because an entry that the head counts is missing, as in
 * a store that release 0.3.0 has salvaged. Returns false. */
bool collection_lacks(struct collection *c);

/* Gives `to` the value and the vector of an item of any type. After a move the
 * caller deletes the source; it takes O(1), whereas a copy visits each entry.
 */
void item_move(struct txn *t, const struct item *from, struct slice to);
void item_copy(struct txn *t, const struct item *from, struct slice to);

#endif
