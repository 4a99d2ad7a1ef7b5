/*
 * register.h - a store whose keys are registers that several nodes write: what
 * a node of a masterless cluster needs of it (coord/quorum/quorum.h).
 *
 * Open it with store_options.registers. Which kind a store is never changes.
 *
 * Each item has a tag beside the store's own version. The tag says which write
 * is newer, wherever that was made; the version only counts what was appended
 * here. Whoever writes sees to it that the tags of a key only grow.
 *
 * A deleted key keeps its tag: it is an item without a value that no reader of
 * store.h sees. It goes for good when a change without a tag deletes it.
 *
 * store_execute() reads such a store, and refuses to write to it. The versions
 * that it shows are tags. store_expire() does nothing: whether a key has ended
 * is for the cluster to say.
 *
 * Threads and errors: as in store.h.
 */
#ifndef STORE_REGISTER_H
#define STORE_REGISTER_H

#include "store/store.h"

struct register_item {
	struct slice key;
	struct slice value;
	struct slice vector;
	uint64_t tag;
	uint64_t expires_ms; /* 0: never; of a deleted one always 0 */
	bool deleted;
	bool is_temporary; /* the value lasts only until the next is read */
	uint64_t seq; /* it is on disk once store_durable() has reached this */
};

/* What a key holds; the slices live until the next write. KV_ENOTFOUND (without
 * a text): nothing, not even a deletion. KV_EDAMAGED: all that is known is its
 * tag, and if that is lost, too, STORE_TAG_LOST is higher than any. */
#define STORE_TAG_LOST UINT64_MAX
[[nodiscard]] int store_register_get(struct store *s, struct slice key,
				     struct register_item *item);

/* The tag in the key's item, which is not verified; or 0. */
uint64_t store_register_peek(struct store *s, struct slice key);

/* About how many bytes store_register_get() reads and verifies. This reads
 * none. */
uint64_t store_register_size(struct store *s, struct slice key);

/*
 * Appends the changes, none of whose slices may come from this store, as one
 * record: all or none. Those of clients' keys have
 * tags, and CHANGE_DELETE leaves the deletion behind; without a tag it removes
 * what is left of the key. System keys have none. A key comes at
 * most once. KV_EFULL, KV_EREADONLY, KV_ETOOBIG, KV_ENOMEM.
 *
 * In a coroutine, many changes are applied in steps. Until it returns, nobody
 * else may get, walk or put registers.
 */
[[nodiscard]] int store_register_put(struct store *s,
				     const struct change *changes, size_t n);
/* The same for anti-entropy, read repair and purging, which may use more of the
 * disk's reserve: tombstones free nothing until all members are equal. */
[[nodiscard]] int store_register_mend(struct store *s,
				      const struct change *changes, size_t n);

/* Whether the change is what the key's damaged item was. Then it is put in its
 * place, if the file can still be written. It is not synced. */
bool store_register_heal(struct store *s, const struct change *c);

/* How many writes were ever made: the same number after a restart, but for
 * those that were lost. */
uint64_t store_register_version(const struct store *s);
/* The highest tag that a client's key has been given. */
uint64_t store_register_highest(const struct store *s);

/* The clients' keys (or the store's own, if the prefix is one of theirs) of a
 * range behind `after` (empty: from its beginning on) in its order, deleted
 * ones too, until fn is false. It must not write. A damaged item is told with a
 * tag of 0. KV_ENOMEM. */
typedef bool store_register_fn(void *arg, const struct register_item *item);
[[nodiscard]] int store_register_walk(struct store *s,
				      const struct range *range,
				      struct slice after, store_register_fn *fn,
				      void *arg);

/* Whether such a walk of that prefix would find a key. No item is read. */
bool store_register_any(struct store *s, struct slice prefix);

/* The keys whose deadline has come at `now_ms`, the earliest first, until fn is
 * false. It must not write. They stay until they are written again. The next
 * call with the same cursor continues after them; it is empty at the start, and
 * again at the end. */
void store_register_due(struct store *s, uint64_t now_ms, struct buf *cursor,
			store_register_fn *fn, void *arg);

/* How many keys there are, and how many deleted ones. */
uint64_t store_register_live(const struct store *s);
uint64_t store_register_deleted(const struct store *s);

#endif
