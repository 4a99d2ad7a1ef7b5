/*
 * sequence.c - see sequence.h.
 */
#include "types/sequence.h"

/* A new generation has a fixed cost, which fewer deletions do not repay. */
#define CLEAR_MIN 64u

/* Copying this many bytes costs about as much as one deletion. */
#define DELETION_BYTES 256u

struct run {
	struct txn *txn;
	struct pair *entries;
	uint64_t n, wanted;
	uint64_t bytes, bytes_max; /* of the values */
};

static bool add_to_run(void *arg, struct slice name, struct slice value)
{
	struct run *r = arg;

	r->entries[r->n++] = (struct pair){txn_copy(r->txn, name), value};
	r->bytes += value.len;
	return r->n < r->wanted && r->bytes <= r->bytes_max;
}

/* NULL also if their values exceed bytes_max. */
static struct pair *read_run(struct collection *c, const struct entries *which,
			     uint64_t n, uint64_t bytes_max)
{
	struct run r = {.txn = c->txn, .wanted = n, .bytes_max = bytes_max};

	if (c->txn->failed != 0)
		return NULL;
	if (n < TXN_MEMORY_MAX / sizeof(*r.entries))
		r.entries = txn_alloc(c->txn, (n + 1) * sizeof(*r.entries));
	if (r.entries == NULL)
		c->txn->failed = txn_no_memory();
	else if (n != 0)
		collection_scan(c, which, add_to_run, &r);
	if (r.bytes > bytes_max)
		return NULL;
	if (r.n != n)
		(void)collection_lacks(c);
	return c->txn->failed == 0 ? r.entries : NULL;
}

struct pair *sequence_read(struct collection *c, const struct entries *which,
			   uint64_t n)
{
	return read_run(c, which, n, UINT64_MAX);
}

bool sequence_first(struct collection *c, const struct entries *which,
		    struct pair *entry)
{
	struct run r = {.txn = c->txn, .entries = entry, .wanted = 1};

	collection_scan(c, which, add_to_run, &r);
	return r.n == 1 && c->txn->failed == 0;
}

bool sequence_keep_few(struct collection *c, const struct entries *which,
		       uint64_t n)
{
	uint64_t removed = c->count - n;
	const struct pair *kept;

	if (removed < CLEAR_MIN || n > removed / 2)
		return false;
	kept = read_run(c, which, n, removed * DELETION_BYTES);
	if (kept == NULL)
		return false;
	collection_clear(c);
	collection_expect(c, n);
	for (uint64_t i = 0; i < n; i++)
		collection_put(c, kept[i].name, kept[i].value);
	c->count = n;
	return true;
}
