/*
 * layout.h - where keys lie in a Ceph pool, and what is stored of them.
 *
 *	kv		the root: what was chosen when the store was made
 *	kv.FAMILY.N	a bucket: keys, in its omap
 *	kv.value.ID	a value of more than LAYOUT_INLINE_MAX bytes
 *	kv.journal	the change log, if there is one: see journal.h
 *
 * The hash of a key's tag chooses one of the first buckets. A bucket that has
 * grown too large is split in two by the next bit of the hash (extendible
 * hashing: Fagin, Nievergelt, Pippenger and Strong, 1979). It stays, empty, and
 * names its halves. So there is no map that front ends must agree on: each
 * learns of a split when it next reads the bucket.
 *
 * Threads: a layout belongs to the thread of its struct ceph.
 */
#ifndef RADOS_LAYOUT_H
#define RADOS_LAYOUT_H

#include "coord/ceph/pool/ceph.h"
#include "ops/floor.h"

#define LAYOUT_FORMAT 3u /* a job's state may name a result */
#define LAYOUT_FORMAT_LOG 2u
#define LAYOUT_FORMAT_NO_LOG 1u /* release 0.2.0 can serve such a store */
#define LAYOUT_ROOT "kv"
#define LAYOUT_INLINE_MAX (64u << 10)
#define LAYOUT_BUCKETS 8u
#define LAYOUT_BUCKETS_MAX 65536u
#define LAYOUT_KEYS_MAX 200000u /* of a tag; see also census.h */

/* The first byte of a name in an omap. */
enum name_kind {
	NAME_CLIENT = 'c', /* and a client's name: its last write */
	/* And a system key, such as a lock. Release 0.2.0 does not list names
	 * of this kind, and its splits copy them to both halves. */
	NAME_SYSTEM = NAME_CLIENT,
	NAME_DIRTY = 'd', /* and a name that was written during a split */
	NAME_HEAD = 'h',
	NAME_KEY = 'k',	    /* and the key */
	NAME_CHANGES = 'l', /* and its place in the order: see changes.h */
	NAME_COUNT = 'n',   /* of keys and tags; decimal, not an entry */
	NAME_TAG = 't',	    /* and what stands in the braces of some keys */
};

#define HEAD_NAME slice_of("h", 1)
#define COUNT_NAME slice_of("n", 1)
#define FLOOR_NAME slice_str("c" FLOOR_KEY) /* see token_floor.h */

static inline struct slice name_rest(struct slice name)
{
	return slice_of(name.data + 1, name.len - 1);
}

static inline bool name_is_counted(struct slice name)
{
	return name.data[0] == NAME_KEY || name.data[0] == NAME_TAG;
}

static inline bool name_is_system(struct slice name)
{
	return name.data[0] == NAME_SYSTEM && key_is_system(name_rest(name));
}

/* What follows the prefix of a system key, such as the name of a lock. Empty:
 * the key describes its whole bucket. */
struct slice system_key_subject(struct slice key);

/* Of a name that is counted, or of a system key. */
static inline struct slice name_tag(struct slice name)
{
	if (name_is_system(name))
		return key_tag(system_key_subject(name_rest(name)));
	return name.data[0] == NAME_KEY ? key_tag(name_rest(name))
					: name_rest(name);
}

/* ---- entries: the values of an omap ---- */

/* The numbers are stored. */
enum entry_kind {
	ENTRY_NONE,
	ENTRY_VALUE,
	ENTRY_TOMBSTONE, /* keeps the version of a deleted key */
	ENTRY_LARGE,
	ENTRY_TAG,
	ENTRY_CLIENT,
	ENTRY_HEAD,
	ENTRY_ROOT,
	ENTRY_SYSTEM, /* the value of a system key */
	ENTRY_DAMAGED,
};

/* See split.h. The numbers are stored. */
enum bucket_state {
	BUCKET_OPEN,
	BUCKET_COPYING, /* writers note what they change */
	BUCKET_FROZEN,	/* writers wait */
	BUCKET_SPLIT,
};

struct entry {
	enum entry_kind kind;
	/* Of a head: no entry that was removed had a higher one. Of the root:
	 * the format, or 0 until all buckets are made. */
	uint64_t version;
	uint64_t expires_ms; /* 0: never */
	union {		     /* from ENTRY_LARGE on */
		uint64_t words[3];
		struct {
			uint64_t id, len, sum;
		} large;
		struct {
			uint64_t keys;
			uint64_t deleted; /* version of its last deletion */
			/* ... and of the last dead letter whose worker died.
			 * Readers of layouts 1 and 2 keep it unchanged. */
			uint64_t died;
		} tag;
		struct {
			uint64_t number, count;
			int64_t code;
		} client;
		struct {
			uint64_t state;
			uint64_t epoch; /* grows with each change of the head */
			uint64_t family; /* of its halves; 0: it has none */
		} head;
		struct {
			uint64_t seed, buckets, keys_max;
		} root;
		struct {
			/* A version that also grows when a lock is renewed. */
			uint64_t stamp;
			uint64_t ttl_ms; /* of its last renewal, or 0 */
		} system;
	};
	/* Of a client: reply.made, or reply.message. Of a tag: see view.c. Of a
	 * head: HEAD_LOGS, or nothing. */
	struct slice value;
};

/* Writers must log their changes. Release 0.2.0 refuses a head with a value. */
#define HEAD_LOGS slice_of("log", 3)

static inline bool head_logs(const struct entry *head)
{
	return head->value.len != 0;
}

/* Bytes of an entry besides its value, at most. */
#define ENTRY_OVERHEAD 45u

/* The checksum covers the name, too. */
struct slice entry_encode(const struct entry *e, struct slice name, char *room);

/* bytes.data NULL is ENTRY_NONE. The value points into the bytes. */
struct entry entry_decode(struct slice name, struct slice bytes);

static inline bool entry_has_expired(const struct entry *e, uint64_t now_ms)
{
	return e->expires_ms != 0 && e->expires_ms <= now_ms;
}

/* Whether a key is there; its value may be damaged. */
static inline bool entry_is_live(const struct entry *e, uint64_t now_ms)
{
	return e->kind != ENTRY_NONE && e->kind != ENTRY_TOMBSTONE &&
	       !entry_has_expired(e, now_ms);
}

/* A random number for a family or a large value; never 0. */
uint64_t layout_new_id(void);

void large_name(uint64_t id, char object[CEPH_OBJECT_MAX]);
uint64_t large_id(const char *object); /* 0: it is no large value */
uint64_t large_sum(struct slice value);

/* ---- buckets ---- */

struct bucket {
	char object[CEPH_OBJECT_MAX];
	unsigned depth;	       /* how many splits have led to it */
	struct bucket *halves; /* two; NULL: not split, as far as is known */
	bool is_queued;	       /* see bucket_queue.h */
	void *user;	       /* is given to free() in the end */
};

struct layout {
	struct ceph *ceph; /* not owned */
	uint64_t seed;
	uint64_t keys_max; /* of a bucket, and so of a tag */
	bool is_new;	   /* layout_open() has made the store */
	size_t nbuckets;
	struct bucket *buckets; /* the first ones */
};

/* Finds the store in the pool, or makes one with so many buckets of so many
 * keys (0: the default). It waits. KV_EUSAGE: it was made with other numbers;
 * KV_EDAMAGED, KV_EFORMAT, or as ceph_result(). Close it in any case. */
int layout_open(struct layout *l, struct ceph *ceph, uint64_t buckets,
		uint64_t keys_max);
void layout_close(struct layout *l);

uint64_t layout_hash(const struct layout *l, struct slice tag);

/* Where a tag with this hash lies, as far as is known. */
struct bucket *layout_find(const struct layout *l, uint64_t hash);

/* Whether the hash leads to this bucket, or through it. */
bool layout_leads_to(const struct layout *l, uint64_t hash,
		     const struct bucket *b);

/* Whether a split by release 0.2.0 has left a copy of this name in the wrong
 * bucket. */
bool layout_is_stray(const struct layout *l, const struct bucket *b,
		     struct slice name);

/* Raises the store's format, so that older releases no longer start. It waits.
 */
int layout_upgrade(struct layout *l, uint64_t format);

/* A tag that is as large as it may be, with its own entry, is not too much. */
static inline bool layout_is_overfull(const struct layout *l, uint64_t count)
{
	return count > l->keys_max + 1;
}

/* Which half the hash belongs to: 0 or 1. */
static inline unsigned bucket_side(const struct bucket *b, uint64_t hash)
{
	return hash >> (63 - b->depth) & 1;
}

struct bucket bucket_half(const struct bucket *b, uint64_t family,
			  unsigned side);

/* Begins a call on a bucket. A read always gets the head. */
struct ceph_call bucket_call(const struct bucket *b, enum ceph_verb verb);

/* The result of such a read, and the head. If that tells of a split, the bucket
 * has halves from now on. KV_EDAMAGED: the bucket or its head is gone. */
int bucket_result(struct bucket *b, const struct ceph_call *call,
		  struct entry *head);

/* What a read has found under COUNT_NAME. */
uint64_t bucket_count(const struct ceph_call *call);

/* Has a write depend on `head` and, unless `next` is NULL, replace it by that,
 * whose epoch is raised. */
void bucket_guard(struct ceph_call *call, const struct entry *head,
		  struct entry *next);

/* Adds an entry to one of the call's lists, and copies it and its name. */
void call_add_entry(struct ceph_call *call, struct pairs *to, struct slice name,
		    const struct entry *e);

/* Makes an empty one with the version and value of that head. It waits. */
int bucket_create(struct ceph *ceph, const struct bucket *b,
		  const struct entry *like);

/* Tells the pairs of a bucket whose names have the prefix, a page at a time
 * (call.listed). It waits. A result of `fn` other than 0 ends it;
 * KV_ECONDITION: the bucket is split. */
int bucket_each_page(struct ceph *ceph, struct bucket *b, struct slice prefix,
		     int (*fn)(void *arg, const struct pairs *page), void *arg);

#endif
