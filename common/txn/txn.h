/*
 * txn.h - several reads and writes as one: what an operation does to a store.
 *
 * An operation does not know the store. It is a function over a transaction,
 * which whoever carries the request out makes, and which ends when the function
 * returns: then all its changes become one atomic record, or none do. Reads see
 * the store as it is, with the transaction's own changes on top, and never an
 * item that has expired.
 *
 * The transaction keeps the changes (write_set.h) and lays them over all reads.
 * A back end supplies only what is committed: get, a cursor, and commit.
 *
 * A transaction knows what the one who asks may do. The functions below check
 * it, and there is no other way to the keys: an operation cannot forget to. A
 * key that it names and may not have is KV_EPERM; what goes through ranges sees
 * only the keys that may be read.
 *
 * What a transaction hands out (slices of keys and values, memory of
 * txn_alloc()) lives until the reply has been taken; what is given to txn_set()
 * and txn_change() must live until the transaction's end.
 *
 * Threads: a transaction belongs to the thread that runs its operation.
 */
#ifndef BASE_TXN_H
#define BASE_TXN_H

#include "base/buf.h"
#include "base/clock.h"
#include "txn/capability.h"
#include "txn/progress.h"
#include "txn/query.h"
#include "txn/request.h"
#include "txn/rights.h"
#include "txn/write_set.h"

struct subkey_ops;
struct txn;

/* Told a key of a scan; false ends the scan. It must not change anything. */
typedef bool txn_scan_fn(void *arg, struct slice key);

struct txn_stats {
	const char *dir;
	bool in_ceph;	 /* then nothing else is known */
	bool replicated; /* other nodes can repair a damaged item */
	uint64_t keys, keys_with_ttl;
	uint64_t version;     /* of the last write */
	uint64_t index_bytes; /* memory */
	uint64_t live_bytes;  /* of the log: what the keys and values take */
	uint64_t tombstone_bytes; /* of the log: deletions */
	uint64_t used_bytes; /* of the log: with what compaction will free */
	uint64_t disk_bytes; /* all files */
	uint64_t disk_free_bytes; /* UINT64_MAX: unknown */
	uint64_t segments, spare_segments;
	uint64_t waiting_bytes; /* written, not yet on disk */
	uint64_t syncs, sync_failures, injected_failures;
	uint64_t written_bytes, compacted_bytes;
	uint64_t released_segments;
	uint64_t expired_keys;
	bool compress;
	uint64_t compress_dictionaries, compress_saved_bytes;
	uint64_t damaged_items, healed_items, healed_entries;
	uint64_t scrub_passes, scrub_last_ms, scrub_last_found, scrub_mended;
	const char *read_only_reason; /* NULL: writes are taken */
	const char *full_reason;      /* NULL: there is room */
};

/* A position in an ordered read of live keys. A transaction has one at a time.
 */
struct txn_cursor {
	const struct txn_cursor_ops *ops;
	bool valid;	  /* false: at the end, or failed */
	int failed;	  /* KV_E... with err_text(), or from txn_pause() */
	struct slice key; /* until it moves */
	/* Items for which the back end has looked whether they are on disk. */
	uint64_t checked;
	/* Not empty: the back end has examined the range only up to this key,
	 * and OP_SCAN ends its page there. Reset by txn_begin() only. */
	struct slice stop;
};

struct txn_cursor_ops {
	void (*next)(struct txn *t);
	/* The item at the position; it outlives the cursor. */
	void (*item)(struct txn *t, struct item *item);
	void (*close)(struct txn *t); /* may be NULL */
	/* At most what that item takes on disk, without reading it. May be
	 * NULL. */
	uint64_t (*least_bytes)(struct txn *t);
};

/* A back end. None of these sees the transaction's own changes. */
struct txn_ops {
	const struct capabilities *capabilities;
	bool has_tags; /* a write is limited to one hash tag */
	bool (*get)(struct txn *t, struct slice key, struct item *item);
	uint64_t (*mark)(struct txn *t, struct slice key);
	/* Sets txn.cursor to the range's first key after `after`. */
	void (*seek)(struct txn *t, const struct range *range,
		     struct slice after);
	uint64_t (*count)(struct txn *t, const struct range *range);
	/* Stores txn.writes, which is not empty: all or none. */
	int (*commit)(struct txn *t, const struct request *req,
		      struct reply *reply);
	void (*stats)(struct txn *t, struct txn_stats *stats);
	uint64_t (*now_ms)(struct txn *t);
	/* The rest is optional. Keys have expired up to this time; the default
	 * is txn_now(). */
	uint64_t (*expired_to)(struct txn *t);
	/* A key whose deletion, as the first change, deletes all `keys` keys
	 * with the prefix. False: delete them one by one. A back end that has
	 * this also counts without a scan. */
	bool (*prefix_tombstone)(struct txn *t, struct slice prefix,
				 uint64_t keys, struct slice *tombstone);
	/* See txn_renew(). */
	void (*renew)(struct txn *t, struct slice key);
	/* No write with the prefix has a version above *last yet, and later
	 * ones will. Returns a bound on those that gave up a dead worker's job.
	 * By default both are the store's version. */
	uint64_t (*last_death)(struct txn *t, struct slice prefix,
			       uint64_t *last);
	/* A faster way to pick a key; false: there is none now. */
	bool (*pick)(struct txn *t, struct slice *key);
	int (*snapshot)(struct txn *t, const struct range *range,
			struct slice after, uint64_t max, uint64_t *id);
	/* As seek; the cursor keeps its position in *at. */
	void (*seek_snapshot)(struct txn *t, uint64_t id, uint64_t *at);
	void (*end_snapshot)(struct txn *t, uint64_t id);
	/* The range's key with `n` keys before it, without a scan; false: it
	 * cannot tell. */
	bool (*nth)(struct txn *t, const struct range *range, uint64_t n,
		    struct slice *key);
	int (*search)(struct txn *t, const struct search_query *query,
		      struct search_result *result);
	const struct subkey_ops *subkeys; /* see subkeys.h */
	/* Whether it can store `n` more chunks: see strings.h. */
	bool (*has_chunks)(struct txn *t, size_t n);
	/* See pace.h: 0, or the error that ends the transaction. */
	int (*pace)(struct txn *t, uint64_t units);
};

struct txn {
	const struct txn_ops *ops;
	uint64_t now_ms; /* 0: nobody has asked yet */
	/* What a call without a result of its own met, with err_text(): the
	 * transaction fails with it, unless somebody sets it to 0. */
	int failed;
	/* What is read now only goes into the reply: no change depends on it.
	 */
	bool only_tells;
	/* What to do where no write may depend on what was read, in a
	 * masterless cluster; NULL: nothing there does the same. */
	const char *instead;
	/* System keys are read and written now, and no others. */
	bool own;
	/* Of the operation under way: nothing is told of the values that it
	 * reads, so that the right to write a key is enough to look at it; it
	 * is to write all keys that it looks at. */
	bool tells_nothing, writes_all;
	bool clears;	   /* see txn_delete_prefix() */
	bool paused;	   /* see txn_pause() */
	bool keeps_delays; /* see op_keep_delay() */
	bool has_vectors;  /* a change with a vector was made */
	bool uses_types;   /* ... a typed one, or one in a numbered database */
	bool wrong_type;   /* see txn_refuse_type() */
	bool indivisible;  /* it has several operations */
	bool keys_only;	   /* txn_here() may leave the value out */
	bool lists_sizes;  /* txn_here() may return a summary instead */
	bool existence_only; /* a lookup may leave all but `found` out */
	/* A scan of subkeys would show a record that lookups do not. */
	bool must_not_scan;
	/* Its result is void if what it has read changes before the reply. */
	bool must_be_current;
	uint64_t work, paced;	     /* see txn_pace() */
	struct progress *progress;   /* set by the back end; may be NULL */
	const struct rights *rights; /* NULL: all */
	/* Where a command appends what it publishes, if the back end replies
	 * later; it then sets reply.messages. NULL: the event loop's buffer. */
	struct buf *messages;
	size_t allocated; /* by txn_alloc() */
	/* 8 bytes of a value that have to hold the version of its record, which
	 * a long transaction learns only when it commits; or NULL. */
	char *version_slot;
	uint64_t version; /* that reads of its own changes report */
	/* During a scan: the position is at this change, else at the cursor. */
	const struct change *here;
	/* If it clears: the keys with this prefix, up to that key if any. */
	struct slice cleared, cleared_to;
	struct txn_cursor cursor;
	struct write_set writes;
};

/* `arena` holds all that the transaction allocates; `seed` is a secret. */
static inline void txn_begin(struct txn *t, const struct txn_ops *ops,
			     struct arena *arena, uint64_t seed,
			     uint64_t version)
{
	memset(t, 0, offsetof(struct txn, version));
	t->ops = ops;
	t->cursor.checked = t->cursor.stop.len = 0;
	t->version = version;
	write_set_init(&t->writes, arena, seed);
}

static inline void txn_end(struct txn *t)
{
	if (t->writes.map.size != 0 || t->writes.order != NULL ||
	    t->writes.added != NULL)
		write_set_release(&t->writes);
}

/* Which keys a transaction may use. */
struct txn_access {
	const struct rights *rights;
	bool own;
};

/* Lifts the rights and turns to the system keys or to the others, until
 * txn_restrict() is given the result. */
static inline struct txn_access txn_unrestrict(struct txn *t, bool system)
{
	struct txn_access before = {t->rights, t->own};

	t->rights = NULL;
	t->own = system;
	return before;
}

static inline void txn_restrict(struct txn *t, struct txn_access before)
{
	t->rights = before.rights;
	t->own = before.own;
}

/* For a back end that has to fetch something first. The operation ends without
 * effect, as after an error; its reply is REPLY_PAUSED, and it is run again
 * later (exec/task.h). Returns that error. */
static inline int txn_pause(struct txn *t)
{
	t->paused = true;
	return t->failed = KV_EUNAVAILABLE;
}

/* What is known of a request before it runs. */
struct traits {
	bool reads_only; /* it changes nothing */
	bool looks_up;	 /* of the functions below it uses txn_get() only */
	bool names_keys; /* no script or search: request_reach() is reliable */
	bool local;	 /* it asks a node about itself */
	bool only_publishes; /* it uses no key */
	bool repeats; /* it may be asked for again, as what only reads may */
	bool queues_search; /* one of its several operations is a search */
	bool queues_filter; /* and may be one that search_filters() */
	bool never_pauses;  /* a clone would not treat its connection alike */
	bool tells_nothing, writes_all; /* see struct txn; not of commands */
};

/* Which keys a request may read or write; known before it runs. */
enum reach {
	REACH_NOTHING,
	REACH_KEYS,  /* those that it names */
	REACH_RANGE, /* request.range, from request.cursor on */
	REACH_ALL,
};

/* Told a key that a request names. */
typedef void reach_fn(void *arg, struct slice key);

/*
 * The work of a request of kind OP_COMMAND: an operation that brings its own
 * function and writes its own reply. Whoever makes one puts this struct in
 * front of what it needs. `run` appends the finished reply to `out`. If it
 * returns an error (with err_text()), or storing the changes fails, nothing is
 * changed and what it appended is dropped; the reply then carries the error.
 *
 * The original runs while the connection that asked is there: once, or again
 * after an error that has passed (there is room for the reply).
 */
struct txn_call {
	int (*run)(struct txn_call *call, struct txn *t, struct buf *out);
	/* See request_clone(). Adds to *size. NULL: out of memory. */
	struct txn_call *(*clone)(struct txn_call *call, size_t *size);
	/* Of a clone only. `encode` appends what another node needs to run it:
	 * a request in the call's own protocol. */
	void (*encode)(const struct txn_call *call, struct buf *out);
	void (*free)(struct txn_call *call);
	/* See request_reach() in ops/ops.h. NULL: REACH_ALL. */
	enum reach (*reach)(const struct txn_call *call, reach_fn *fn,
			    void *arg);
	/* The arguments of a long MSET or DEL; 0 for any other command. */
	size_t bulk_words;
	/* Whether a clone may replace a run that has paused half-way, and run
	 * as a coroutine. NULL: no. */
	bool (*may_detach)(const struct txn_call *call);
	unsigned protocol; /* of what encode() writes: see frame.h */
	struct traits traits;
	bool again; /* it may run again after an error */
	/* The reply is to have at most so many bytes, else KV_ETOOBIG; 0: the
	 * call has a limit of its own. */
	size_t reply_max;
	struct slice key; /* its first, for the slow log; not of a clone */
};

/* It sets or deletes a list or a range of keys, and computes nothing. */
static inline bool request_is_bulk(const struct request *req)
{
	if (req->op == OP_COMMAND)
		return req->call->bulk_words != 0;
	return req->op == OP_SET || req->op == OP_BULK_SET ||
	       req->op == OP_DELETE || req->op == OP_PUSH ||
	       req->op == OP_RENAME;
}

static inline bool request_may_rerun(const struct request *req)
{
	return req->op != OP_COMMAND || req->call->again;
}

/* Checks the rights; false: txn.failed says why not. */
bool txn_may_get(struct txn *t, struct slice key);

/* The item that an uncommitted change stands for; false: none. */
bool txn_item_of(struct txn *t, const struct change *c, struct item *item);

/* txn_get() where the transaction has changes or limited rights. */
bool txn_get_slow(struct txn *t, struct slice key, struct item *item);

/* True and *item if the key is there, whatever its type. */
static inline bool txn_get_any(struct txn *t, struct slice key,
			       struct item *item)
{
	return t->rights == NULL && t->writes.n == 0
		       ? t->ops->get(t, key, item)
		       : txn_get_slow(t, key, item);
}

/* The key has the wrong type for the operation: sets txn.failed to KV_EDATA,
 * and returns false. */
bool txn_refuse_type(struct txn *t, struct slice key);

/* txn_get() of an item that has turned out to be typed. */
bool txn_get_typed(struct txn *t, struct slice key, struct item *item);

/* txn_get_any() for an operation on whole strings; see strings.h. */
static inline bool txn_get(struct txn *t, struct slice key, struct item *item)
{
	return txn_get_any(t, key, item) &&
	       (!item->typed || txn_get_typed(t, key, item));
}

static inline bool txn_has_types(const struct txn *t)
{
	return capability_has(t->ops->capabilities, CAN_TYPES);
}

/* What to compare to learn whether the key was written or removed between two
 * transactions: then it is another number, also at another node of a cluster.
 * Rarely, it is another one although nothing happened to the key. What the
 * transaction itself changed does not count. */
static inline uint64_t txn_mark(struct txn *t, struct slice key)
{
	return t->rights == NULL || txn_may_get(t, key) ? t->ops->mark(t, key)
							: 0;
}

/* The holder of the lock with this system key, which was read, has its full
 * time again. A back end without a central clock has to store that. */
static inline void txn_renew(struct txn *t, struct slice key)
{
	if (t->ops->renew != NULL)
		t->ops->renew(t, key);
}

/* 0 if such a pair can be stored, else KV_EUSAGE (a key without a byte) or
 * KV_ETOOBIG, with err_text(). */
int txn_check(struct slice key, struct slice value);

/* What txn_change() would say to it, without making it. */
int txn_check_change(struct txn *t, const struct change *c);

/* As many changes, in this order. The list must live until the transaction's
 * end, and is not modified. KV_ENOMEM, KV_EPERM, or as txn_check() and
 * vector_check(); then nothing was changed. */
int txn_change(struct txn *t, struct change *changes, size_t n);

/* Drops the key's vector. expires_ms 0: never. Otherwise as txn_change(). */
static inline int txn_set(struct txn *t, struct slice key, struct slice value,
			  uint64_t expires_ms)
{
	struct change change = {
		.key = key,
		.value = value,
		.expires_ms = expires_ms,
		.kind = CHANGE_SET,
	};

	return txn_change(t, &change, 1);
}

/* As txn_set(), with the value and the vector of an item that was read. A typed
 * item must stay under its key; see item_move() in types/collection.h. */
static inline int txn_set_item(struct txn *t, struct slice key,
			       const struct item *item, uint64_t expires_ms)
{
	struct change change = {
		.key = key,
		.value = item->value,
		.vector = item->vector,
		.expires_ms = expires_ms,
		.kind = CHANGE_SET,
		.typed = item->typed,
	};

	return txn_change(t, &change, 1);
}

/* Deleting what is not there changes nothing. KV_ENOMEM. */
static inline int txn_delete(struct txn *t, struct slice key)
{
	struct change change = {.key = key, .kind = CHANGE_DELETE};

	return txn_change(t, &change, 1);
}

/* Deletes the `keys` keys of the range by prefix, if the back end can and
 * the range is a prefix or all keys before DATABASE_PREFIX. The caller has
 * checked the rights, and the prefix must live until the transaction's end.
 * False: nothing was done, or txn.failed. */
bool txn_delete_prefix(struct txn *t, const struct range *range, uint64_t keys);

/* Whether that has deleted the key's committed value. */
static inline bool txn_has_cleared(const struct txn *t, struct slice key)
{
	return t->clears && !t->own && slice_has_prefix(key, t->cleared) &&
	       (t->cleared_to.len == 0 || slice_cmp(key, t->cleared_to) < 0);
}

/* KV_ENOMEM, with the text. */
int txn_no_memory(void);

/* Memory for keys and computed values. As many as the largest record can hold
 * need less. */
#define TXN_MEMORY_MAX ((size_t)2 << 30)

/* NULL: out of memory, or more than one transaction may use. */
static inline void *txn_alloc(struct txn *t, size_t size)
{
	if (size > TXN_MEMORY_MAX - t->allocated)
		return NULL;
	t->allocated += size;
	return arena_alloc(t->writes.memory, 1, size);
}

/* A copy in the transaction's memory. Without memory it is empty, and
 * txn.failed is set. */
struct slice txn_copy(struct txn *t, struct slice bytes);

/* The keys of the range behind `after` (empty: from its beginning on), in its
 * order. 0, KV_ENOMEM, or KV_EPERM if all of it is wanted and may not be had.
 */
int txn_scan(struct txn *t, const struct range *range, struct slice after,
	     txn_scan_fn *fn, void *arg);

/* Within a scan: the item of the key that was told last. Its value may be
 * damaged. */
static inline void txn_here(struct txn *t, struct item *item)
{
	if (t->here != NULL)
		(void)txn_item_of(t, t->here, item);
	else
		t->cursor.ops->item(t, item);
}

/* Within a scan: a lower bound on what that item takes on disk. */
static inline uint64_t txn_least_bytes(struct txn *t)
{
	return t->here == NULL && t->cursor.ops->least_bytes != NULL
		       ? t->cursor.ops->least_bytes(t)
		       : 0;
}

/* Whether the two that follow can be called for the range: not if the one who
 * asks may read several parts of it. */
bool txn_has_snapshots(const struct txn *t, const struct range *range);

/*
 * Keeps the records of a range behind `after` as they are now, at most `max`,
 * for txn_scan_snapshot() in later transactions. What this transaction has
 * changed is not among them. KV_ENOMEM.
 */
int txn_snapshot(struct txn *t, const struct range *range, struct slice after,
		 uint64_t max, uint64_t *id);

/*
 * As txn_scan(), for page *at of the snapshot (0: the first). *at becomes the
 * next page, which begins with the key at which `fn` returned false; or
 * SNAPSHOT_END, and the snapshot is gone. To bound the work, a page may also
 * end earlier, even without a key. The last few pages can be read again.
 * KV_ETIMEOUT: it is not known any more.
 */
#define SNAPSHOT_END UINT64_MAX
int txn_scan_snapshot(struct txn *t, uint64_t id, uint64_t *at, txn_scan_fn *fn,
		      void *arg);

/* Frees a snapshot that will not be read to its end. */
static inline void txn_snapshot_end(struct txn *t, uint64_t id)
{
	t->ops->end_snapshot(t, id);
}

/* How many keys the range has. 0 and txn.failed: as txn_scan(). */
uint64_t txn_count(struct txn *t, const struct range *range);

/* Whether that needs no scan. */
static inline bool txn_counts_at_once(const struct txn *t)
{
	return t->ops->prefix_tombstone != NULL;
}

/* For back ends: counts committed keys by a scan, ignoring the rights. */
uint64_t txn_count_by_scan(struct txn *t, const struct range *range);

/* The key with `n` keys of the range before it; false: that takes a scan. */
bool txn_nth(struct txn *t, const struct range *range, uint64_t n,
	     struct slice *key);

/* Any key of the range, each about as likely as any other; empty if there is
 * none. 0 or KV_ENOMEM. */
int txn_pick(struct txn *t, const struct range *range, struct slice *key);

static inline void txn_stats(struct txn *t, struct txn_stats *stats)
{
	t->ops->stats(t, stats);
}

/* What is stored, apart from the transaction's own changes: where there are
 * some, this is KV_EUSAGE, as it is if the server was told not to index
 * anything. KV_ETOOBIG (the text), KV_ENOTFOUND (the key in `like`),
 * KV_EDAMAGED (a value that is asked for), KV_ENOMEM. See query.h. */
int txn_search(struct txn *t, const struct search_query *query,
	       struct search_result *result);

/* Wall clock: one moment for the whole transaction. */
static inline uint64_t txn_now(struct txn *t)
{
	if (t->now_ms == 0)
		t->now_ms = t->ops->now_ms(t);
	return t->now_ms;
}

/* What a TTL or a delay is added to; see clock_follow(). */
static inline uint64_t txn_ttl_start(struct txn *t)
{
	return txn_now(t) + clock_doubt_ms();
}

#endif
