/*
 * value_pool.c - see value_pool.h.
 *
 * Buffers come from the transaction's arena, since a back end may keep the
 * values after the transaction has ended. They have size classes with a free
 * list each, and a hash table finds a buffer by the address of its value.
 */
#include "txn/value_pool.h"

#include "base/err.h"

#include <assert.h>

/* Four classes for each power of two, from 16 bytes to KV_VALUE_MAX. */
#define CLASSES 89u
#define CLASS_SIZE(class) ((size_t)(4 + (class) % 4) << (2 + (class) / 4))

static_assert(CLASS_SIZE(CLASSES - 1) == KV_VALUE_MAX, "the largest value");

/* Some copying is unavoidable and yet leaves nothing behind, as when COPY and
 * SETRANGE alternate. It blocks the event loop, so a transaction may copy only
 * this much more than a multiple of the values that it keeps. */
#define WASTE_MAX ((size_t)256 << 20)
#define COPIES_PER_BYTE 4u

/* A transaction with no more than this is lent a value whatever the budget. */
#define OVERDRAFT_BELOW ((size_t)8 << 20)

struct value_buffer {
	struct value_buffer *next; /* in its bucket, or its free list */
	struct value_buffer *next_lent;
	size_t refs;
	size_t used; /* the longest value in it */
	unsigned class;
	char data[];
};

struct value_pool {
	struct value_buffer **buckets;
	size_t nbuckets, n; /* the former is a power of two, or 0 */
	size_t live;	    /* bytes of buffers in use */
	size_t copied;
	struct value_buffer *lent, *free[CLASSES];
};

static struct value_buffer **bucket_of(const struct value_pool *pool,
				       const char *data)
{
	uint64_t hash = (uintptr_t)data * UINT64_C(0x9e3779b97f4a7c15);

	return &pool->buckets[hash >> 32 & (pool->nbuckets - 1)];
}

/* The link that points to the value's buffer; NULL: it has none. */
static struct value_buffer **find(const struct value_pool *pool,
				  struct slice value)
{
	struct value_buffer **link;

	if (pool->n == 0)
		return NULL;
	link = bucket_of(pool, value.data);
	while (*link != NULL && (*link)->data != value.data)
		link = &(*link)->next;
	return *link != NULL ? link : NULL;
}

static void push(struct value_buffer **list, struct value_buffer *b)
{
	b->next = *list;
	*list = b;
}

void value_pool_hold(struct value_pool *pool, struct slice value)
{
	struct value_buffer **link = find(pool, value);

	if (link != NULL)
		(*link)->refs++;
}

void value_pool_drop(struct value_pool *pool, struct slice value)
{
	struct value_buffer **link = find(pool, value);
	struct value_buffer *b = link != NULL ? *link : NULL;

	if (b == NULL || --b->refs != 0)
		return;
	*link = b->next;
	pool->n--;
	pool->live -= CLASS_SIZE(b->class);
	push(&pool->free[b->class], b);
}

static void *alloc_zeroed(struct txn *t, size_t size)
{
	void *p = txn_alloc(t, size);

	return p != NULL ? memset(p, 0, size) : NULL;
}

/* Room in the hash table for one more buffer. */
static bool reserve(struct txn *t, struct value_pool *pool)
{
	struct value_buffer **old = pool->buckets, **buckets;
	size_t nold = pool->nbuckets, n = nold != 0 ? 2 * nold : 4;

	if (pool->n < nold)
		return true;
	buckets = alloc_zeroed(t, n * sizeof(struct value_buffer *));
	if (buckets == NULL)
		return false;
	pool->buckets = buckets;
	pool->nbuckets = n;
	for (size_t i = 0; i < nold; i++) {
		while (old[i] != NULL) {
			struct value_buffer *b = old[i];

			old[i] = b->next;
			push(bucket_of(pool, b->data), b);
		}
	}
	return true;
}

/* With one reference, the caller's. NULL: out of memory. */
static struct value_buffer *take(struct txn *t, struct value_pool *pool,
				 size_t size)
{
	struct value_buffer *b;
	unsigned class = 0;

	while (class < CLASSES - 1 && CLASS_SIZE(class) < size)
		class += 1;
	if (!reserve(t, pool))
		return NULL;
	b = pool->free[class];
	if (b != NULL)
		pool->free[class] = b->next;
	else
		b = txn_alloc(t, sizeof(*b) + CLASS_SIZE(class));
	if (b == NULL)
		return NULL;
	b->refs = 1;
	b->used = 0;
	b->class = class;
	push(bucket_of(pool, b->data), b);
	pool->n++;
	pool->live += CLASS_SIZE(class);
	return b;
}

static struct value_pool *pool_of(struct txn *t)
{
	if (t->writes.values == NULL)
		t->writes.values = alloc_zeroed(t, sizeof(struct value_pool));
	return t->writes.values;
}

static struct value_buffer *take_filled(struct txn *t, size_t size)
{
	struct value_buffer *b =
		pool_of(t) != NULL ? take(t, t->writes.values, size) : NULL;

	assert(size <= KV_VALUE_MAX);
	if (b != NULL)
		b->used = size;
	else if (t->failed == 0)
		t->failed = txn_no_memory();
	return b;
}

char *value_pool_take(struct txn *t, size_t size)
{
	struct value_buffer *b = take_filled(t, size);

	return b != NULL ? b->data : NULL;
}

char *txn_lend(struct txn *t, size_t size)
{
	bool overdrew = t->writes.memory->overdraws;
	struct value_buffer *b;

	/* A value that could be written must be readable. */
	t->writes.memory->overdraws |= t->allocated <= OVERDRAFT_BELOW;
	b = take_filled(t, size);
	t->writes.memory->overdraws = overdrew;
	if (b == NULL)
		return NULL;
	b->next_lent = t->writes.values->lent;
	t->writes.values->lent = b;
	return b->data;
}

const void *value_pool_last_lent(const struct value_pool *pool)
{
	return pool->lent;
}

void value_pool_return_lent(struct value_pool *pool, const void *mark)
{
	for (; pool->lent != mark; pool->lent = pool->lent->next_lent)
		value_pool_drop(pool, slice_of(pool->lent->data, 0));
}

/* Others who share the buffer do not see bytes after the longest value. */
static bool may_edit(const struct value_buffer *b, size_t old_len,
		     size_t offset)
{
	return b->refs == 1 || (old_len == b->used && offset >= b->used);
}

/* A buffer of `len` bytes that begins with the old value and may be written
 * from `offset` on. The caller has a reference to it. */
static int prepare(struct txn *t, struct slice old, size_t offset, size_t len,
		   struct value_buffer **out)
{
	struct value_pool *pool = t->writes.values;
	struct value_buffer **link = find(pool, old);
	struct value_buffer *b = link != NULL ? *link : NULL;
	size_t cap = b != NULL ? CLASS_SIZE(b->class) : 0;

	if (b != NULL && len <= cap && may_edit(b, old.len, offset)) {
		b->refs++;
		*out = b;
		return 0;
	}
	pool->copied += len;
	if (pool->copied > WASTE_MAX + COPIES_PER_BYTE * pool->live)
		return err_set(
			KV_ENOMEM,
			"the transaction copies over %zu bytes of values "
			"that it then discards; split it",
			WASTE_MAX);
	b = take(t, pool, len > cap && len < 2 * cap ? 2 * cap : len);
	if (b == NULL)
		return txn_no_memory();
	if (old.len != 0)
		memcpy(b->data, old.data, old.len);
	*out = b;
	return 0;
}

int value_pool_write_at(struct txn *t, struct slice key, const struct item *old,
			size_t offset, struct slice bytes)
{
	size_t was = old->value.len, end = offset + bytes.len;
	size_t len = end > was ? end : was;
	struct value_buffer *b = NULL;
	int r;

	assert(len <= KV_VALUE_MAX);
	if (pool_of(t) == NULL)
		return txn_no_memory();
	r = prepare(t, old->value, offset, len, &b);
	if (b == NULL)
		return r;
	/* The bytes change only once nothing can fail. */
	r = txn_set(t, key, slice_of(b->data, len), old->expires_ms);
	if (r == 0) {
		if (offset > was)
			memset(b->data + was, 0, offset - was);
		if (bytes.len != 0)
			memcpy(b->data + offset, bytes.data, bytes.len);
		b->used = len;
	}
	value_pool_drop(t->writes.values, slice_of(b->data, 0));
	return r;
}
