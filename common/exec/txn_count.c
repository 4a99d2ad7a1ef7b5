/*
 * txn_count.c - counts and deletes ranges without visiting their keys.
 */
#include "exec/txn_internal.h"
#include "segment/prefix_tombstone.h"

/* Per-key tombstones that surely fit in the reserve of a full disk. */
#define TIGHT_KEYS 256u

/* The range's keys among the entries of the expiry index that are `due`. */
static uint64_t count_expired(struct store_txn *x, const struct range *range,
			      const struct range *due)
{
	struct range_walk w;
	uint64_t n = 0;

	range_first(x->s->keys.expiries, &w, due, slice_of(NULL, 0));
	for (; w.inside; range_next(&w)) {
		struct stored_item item;
		struct expiry_entry e;

		n += expiry_read(x->s, &w.cursor, &w.key, &e) &&
		     expiry_check(x->s, &e, &item) == 0 &&
		     !key_is_system(item.key) &&
		     range_contains(range, item.key);
	}
	if (w.failed)
		x->txn.failed = txn_no_memory();
	range_end(&w);
	return n;
}

/* The B+tree's count includes keys that have expired and are not removed yet.
 * They are found in the range or in the expiry index, whichever is less work.
 */
uint64_t txn_do_count(struct txn *t, const struct range *range)
{
	struct store_txn *x = txn_of(t);
	const struct keydir *k = &x->s->keys;
	uint64_t be = htobe64(store_expired_to(x->s) + 1), n, expired;
	const struct range due = {.to = slice_of(&be, sizeof(be))};
	bool failed;

	if (t->own)
		return txn_count_by_scan(t, range);
	txn_depends(x, x->s->commit.applied);
	n = range_count(k->index, range, &failed);
	if (failed) {
		t->failed = txn_no_memory();
		return 0;
	}
	if (x->backlog_ms != 0 && t->progress != NULL)
		return n > PROGRESS_STEP && backlog_waits(x)
			       ? 0
			       : txn_count_by_scan(t, range);
	expired = index_count_range(k->expiries, due.from, due.to);
	if (expired > n || (k->deleted != 0 && n != index_count(k->index)))
		return txn_count_by_scan(t, range);
	return n - k->deleted -
	       (expired != 0 ? count_expired(x, range, &due) : 0);
}

/* A few keys get a tombstone each: subscribers then find them in the log, also
 * after a restart. */
bool txn_do_prefix_tombstone(struct txn *t, struct slice prefix, uint64_t keys,
			     struct slice *tombstone)
{
	const struct store *s = txn_of(t)->s;
	char *key;

	if (prefix.len > PREFIX_TOMBSTONE_MAX || prefix_is_of_subkeys(prefix) ||
	    (!commit_is_local(s) && !s->log->prefixes) ||
	    (keys <= s->options.step &&
	     (!s->space.tight || keys <= TIGHT_KEYS)))
		return false;
	key = txn_alloc(t, PREFIX_TOMBSTONE_LEN + prefix.len);
	if (key == NULL) {
		t->failed = txn_no_memory();
		return false;
	}
	*tombstone = slice_of(key, PREFIX_TOMBSTONE_LEN + prefix.len);
	key = mempcpy(key, PREFIX_TOMBSTONE, PREFIX_TOMBSTONE_LEN);
	if (prefix.len != 0)
		memcpy(key, prefix.data, prefix.len);
	return true;
}
