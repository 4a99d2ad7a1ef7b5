/*
 * txn_range.c - reads of a transaction that go through many keys; see txn.h.
 *
 * With limited rights a range falls into parts, all of which may be read;
 * between them nothing is looked at, however many keys are there.
 */
#include "base/err.h"
#include "txn/pace.h"
#include "txn/range.h"
#include "txn/txn.h"

#include <bsd/stdlib.h>

/* ---- the back end's cursor, merged with the write set ---- */

/* Which comes first: below 0 the cursor, above 0 the change; 0: the same key.
 */
static int compare(const struct txn_cursor *c, const struct range_walk *changed)
{
	int order;

	if (!c->valid || !changed->inside)
		return c->valid ? -1 : 1;
	order = slice_cmp(c->key, buf_slice(&changed->key));
	return changed->range->reverse ? -order : order;
}

static int merge(struct txn *t, struct range_walk *changed, txn_scan_fn *fn,
		 void *arg)
{
	struct txn_cursor *c = &t->cursor;
	struct item item;

	while (c->failed == 0 && (c->valid || changed->inside) &&
	       !txn_is_interrupted(t)) {
		int order = compare(c, changed);

		t->here = order < 0 ? NULL
				    : &t->writes.list[index_cursor_location(
					      &changed->cursor)];
		if (order < 0 ? !txn_has_cleared(t, c->key) && !fn(arg, c->key)
			      : key_is_system(t->here->key) == t->own &&
					txn_item_of(t, t->here, &item) &&
					!fn(arg, item.key))
			break;
		if (order <= 0)
			c->ops->next(t);
		if (order >= 0)
			range_next(changed);
		if (txn_pace(t, 1))
			break;
	}
	if (c->ops->close != NULL)
		c->ops->close(t);
	range_end(changed);
	return changed->failed ? txn_no_memory() : c->failed;
}

static int scan(struct txn *t, const struct range *range, struct slice after,
		txn_scan_fn *fn, void *arg)
{
	static const struct txn_cursor_ops nothing;
	struct range_walk changed = {0};

	if (t->writes.n != 0) {
		int r = write_set_sort(&t->writes);

		if (r != 0)
			return r;
		range_first(t->writes.order, &changed, range, after);
	}
	if (txn_has_cleared(t, range->prefix) &&
	    (range->prefix.len != 0 || t->cleared_to.len == 0))
		t->cursor = (struct txn_cursor){.ops = &nothing};
	else
		t->ops->seek(t, range, after);
	return merge(t, &changed, fn, arg);
}

static bool count_one(void *arg, struct slice key)
{
	(void)key;
	++*(uint64_t *)arg;
	return true;
}

uint64_t txn_count_by_scan(struct txn *t, const struct range *range)
{
	struct range_walk no_changes = {0};
	uint64_t n = 0;
	int r;

	t->ops->seek(t, range, slice_of(NULL, 0));
	r = merge(t, &no_changes, count_one, &n);
	if (r != 0)
		t->failed = r;
	return t->failed == 0 ? n : 0;
}

static bool is_committed(struct txn *t, struct slice key)
{
	struct item item;

	if (t->ops->get(t, key, &item))
		return true;
	if (t->failed != KV_EDAMAGED)
		return false;
	t->failed = 0;
	return true;
}

/* The back end's count, corrected by each change in the range. */
static uint64_t count_with_changes(struct txn *t, const struct range *range)
{
	uint64_t n = t->ops->count(t, range);
	struct range_walk w;
	struct item item;

	if (t->failed == 0)
		t->failed = write_set_sort(&t->writes);
	if (t->failed != 0)
		return 0;
	range_first(t->writes.order, &w, range, slice_of(NULL, 0));
	for (; w.inside && t->failed == 0; range_next(&w)) {
		const struct change *c =
			&t->writes.list[index_cursor_location(&w.cursor)];

		if (key_is_system(c->key))
			continue;
		n += txn_item_of(t, c, &item);
		n -= is_committed(t, c->key);
	}
	if (w.failed)
		t->failed = txn_no_memory();
	range_end(&w);
	return n;
}

static uint64_t count(struct txn *t, const struct range *range)
{
	uint64_t n = 0;
	int r;

	if (t->writes.n == 0)
		return t->ops->count(t, range);
	if (txn_counts_at_once(t) && !t->clears && !t->own)
		return count_with_changes(t, range);
	r = scan(t, range, slice_of(NULL, 0), count_one, &n);
	if (r != 0)
		t->failed = r;
	return t->failed == 0 ? n : 0;
}

static bool clear(struct txn *t, const struct range *range,
		  const struct change *tombstones, size_t n)
{
	t->failed = write_set_replace_range(&t->writes, range, tombstones, n);
	t->cleared = range->prefix;
	t->cleared_to = range->to;
	return t->clears = t->failed == 0;
}

struct deletions {
	struct txn *txn;
	struct change *list;
	size_t n, max;
};

static bool add_deletion(void *arg, struct slice key)
{
	struct deletions *d = arg;

	d->list[d->n++] = (struct change){.key = txn_copy(d->txn, key),
					  .kind = CHANGE_DELETE};
	return d->n < d->max && d->txn->failed == 0;
}

static void delete_each(struct txn *t, const struct range *range)
{
	struct deletions d = {.txn = t, .max = count(t, range)};
	int r;

	if (d.max == 0 || t->failed != 0)
		return;
	d.list = txn_alloc(t, d.max * sizeof(*d.list));
	r = d.list != NULL ? scan(t, range, slice_of(NULL, 0), add_deletion, &d)
			   : txn_no_memory();
	if (t->failed == 0)
		t->failed = r != 0 ? r : txn_change(t, d.list, d.n);
}

/* The keys before the numbered databases share no prefix. Each first byte in
 * use gets a tombstone, except 0xff, with which the databases begin. */
static bool delete_before_databases(struct txn *t, const struct range *range,
				    uint64_t keys)
{
	const struct range front = {.to = slice_of(DATABASE_PREFIX, 1)};
	struct change *tombstones =
		txn_alloc(t, UINT8_MAX * sizeof(*tombstones));
	size_t n = 0;

	if (tombstones == NULL) {
		t->failed = txn_no_memory();
		return false;
	}
	for (unsigned i = 0; i < UINT8_MAX && t->failed == 0; i++) {
		const char byte = (char)i;
		const struct range part = {.prefix = slice_of(&byte, 1)};

		if (t->ops->count(t, &part) == 0)
			continue;
		tombstones[n] = (struct change){.kind = CHANGE_DELETE};
		if (!t->ops->prefix_tombstone(t, part.prefix, keys,
					      &tombstones[n++].key))
			return false;
	}
	if (n == 0 || t->failed != 0)
		return false;
	delete_each(t, &(struct range){.from = front.to, .to = range->to});
	return t->failed == 0 && clear(t, &front, tombstones, n);
}

bool txn_delete_prefix(struct txn *t, const struct range *range, uint64_t keys)
{
	struct change tombstone = {.kind = CHANGE_DELETE};

	if (t->clears || t->own || range->from.len != 0 ||
	    t->ops->prefix_tombstone == NULL)
		return false;
	if (range->to.len != 0)
		return range->prefix.len == 0 &&
		       slice_eq(range->to, slice_str(DATABASE_PREFIX)) &&
		       delete_before_databases(t, range, keys);
	return t->ops->prefix_tombstone(t, range->prefix, keys,
					&tombstone.key) &&
	       clear(t, range, &tombstone, 1);
}

/* ---- within the rights ---- */

struct filter {
	const struct rights *rights; /* NULL: all may be told */
	txn_scan_fn *fn;
	void *arg;
	bool ended;
};

static bool tell(void *arg, struct slice key)
{
	struct filter *f = arg;

	if (f->rights != NULL && !rights_allow(f->rights, RIGHT_READ, key))
		return true;
	f->ended = !f->fn(f->arg, key);
	return !f->ended;
}

/* The range is wanted as a whole: 1 if it may be had, 0 if it is not. */
static int check_whole(const struct txn *t, const struct range *range)
{
	enum right right = range->to_write ? RIGHT_WRITE : RIGHT_READ;

	if (t->rights == NULL)
		return 1;
	if (!range->whole && !range->to_write)
		return 0;
	return rights_cover(t->rights, right, range)
		       ? 1
		       : rights_refuse_range(t->rights, right, range);
}

bool txn_has_snapshots(const struct txn *t, const struct range *range)
{
	struct range part;

	return t->ops->snapshot != NULL &&
	       (t->rights == NULL || !rights_part(t->rights, range, 1, &part));
}

int txn_scan(struct txn *t, const struct range *range, struct slice after,
	     txn_scan_fn *fn, void *arg)
{
	struct filter f = {.fn = fn, .arg = arg};
	struct range part;
	int r = check_whole(t, range);

	if (r != 0)
		return r < 0 ? r : scan(t, range, after, fn, arg);
	for (size_t i = 0; r == 0 && !f.ended && t->failed == 0 &&
			   rights_part(t->rights, range, i, &part);
	     i++)
		r = scan(t, &part, after, tell, &f);
	return r;
}

int txn_snapshot(struct txn *t, const struct range *range, struct slice after,
		 uint64_t max, uint64_t *id)
{
	struct range part = *range;

	/* There was a key in it, so that there is a part. */
	if (t->rights != NULL)
		(void)rights_part(t->rights, range, 0, &part);
	return t->ops->snapshot(t, &part, after, max, id);
}

/* It may be another user's. */
int txn_scan_snapshot(struct txn *t, uint64_t id, uint64_t *at, txn_scan_fn *fn,
		      void *arg)
{
	struct filter f = {.rights = t->rights, .fn = fn, .arg = arg};

	t->ops->seek_snapshot(t, id, at);
	return merge(t, &(struct range_walk){0}, tell, &f);
}

uint64_t txn_count(struct txn *t, const struct range *range)
{
	struct range part;
	uint64_t n = 0;
	int r = check_whole(t, range);

	if (r > 0)
		return count(t, range);
	for (size_t i = 0; r == 0 && t->failed == 0 &&
			   rights_part(t->rights, range, i, &part);
	     i++)
		n += count(t, &part);
	if (r != 0)
		t->failed = r;
	return t->failed == 0 ? n : 0;
}

struct nth {
	struct txn *t;
	uint64_t left;
	struct slice key;
};

static bool take_nth(void *arg, struct slice key)
{
	struct nth *nth = arg;

	if (nth->left-- != 0)
		return true;
	nth->key = txn_copy(nth->t, key);
	return false;
}

/* By rank, in the part of the range that holds it. */
bool txn_nth(struct txn *t, const struct range *range, uint64_t n,
	     struct slice *key)
{
	struct range part = *range;

	if (t->ops->nth == NULL || t->writes.n != 0)
		return false;
	for (size_t i = 0;
	     t->rights != NULL && rights_part(t->rights, range, i, &part);
	     i++) {
		uint64_t keys = count(t, &part);

		if (n < keys)
			break;
		n -= keys;
	}
	return t->ops->nth(t, &part, n, key) &&
	       (t->rights == NULL || rights_allow(t->rights, RIGHT_READ, *key));
}

int txn_pick(struct txn *t, const struct range *range, struct slice *key)
{
	struct nth nth = {.t = t};
	uint64_t n;
	int r = 0;

	*key = nth.key;
	if (t->rights == NULL) {
		r = capability_check(t->ops->capabilities, CAN_PICK);
		if (r != 0 || (t->writes.n == 0 && t->ops->pick != NULL &&
			       t->ops->pick(t, key) &&
			       (t->paused || range_contains(range, *key))))
			return r;
	}
	n = txn_count(t, range);
	r = t->failed;
	if (r == 0 && n != 0) {
		arc4random_buf(&nth.left, sizeof(nth.left));
		nth.left %= n;
		if (!txn_nth(t, range, nth.left, &nth.key))
			r = txn_scan(t, range, slice_of(NULL, 0), take_nth,
				     &nth);
	}
	*key = nth.key;
	return r != 0 ? r : t->failed;
}

int txn_search(struct txn *t, const struct search_query *query,
	       struct search_result *result)
{
	static const struct range all;
	struct search_query limited = *query;
	int r = capability_check(t->ops->capabilities, CAN_SEARCH);

	if (r == 0)
		r = search_check_query(query);
	limited.any = query->any || query->kind == SEARCH_BOTH;
	if (r != 0)
		return r;
	if (t->rights != NULL && query->like.len != 0 &&
	    !rights_allow(t->rights, RIGHT_READ, query->like))
		return rights_refuse(t->rights, RIGHT_READ, query->like);
	if (t->rights != NULL && !rights_cover(t->rights, RIGHT_READ, &all))
		limited.rights = t->rights;
	r = t->ops->search(t, &limited, result);
	/* An earlier run of the request may have taken the buffer. */
	if (r == 0 && result->encoded != NULL && result->encoded->len == 0)
		result->encoded = NULL;
	return r;
}
