/*
 * subkeys.c - see subkeys.h.
 *
 * The subkeys that a transaction sees are the committed ones, plus
 * write_set.added, minus write_set.removed. All three are counted B+trees, and
 * `removed` is a subset of the committed ones. So a count is a sum, and a rank
 * or the end of a run of deleted keys is a binary search over counts.
 */
#include "txn/subkeys.h"

#include "base/err.h"
#include "txn/pace.h"
#include "txn/range.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* A scan steps over this many deleted keys in a row before it searches for the
 * end of their run. */
#define SKIPS_MAX 8u
/* Up to this many deleted keys in all, stepping is cheaper than ranking. */
constexpr uint64_t STEPPED_MAX = 96;

static void fail_memory(struct txn *t)
{
	if (t->failed == 0)
		t->failed = txn_no_memory();
}

static bool can_get(struct txn *t)
{
	(void)txn_pace(t, 1);
	if (t->failed == 0 && t->ops->subkeys == NULL)
		t->failed = err_set(KV_EUSAGE, "this mode has no collections");
	return t->failed == 0;
}

static void track(struct txn *t, const struct change *c)
{
	bool committed = t->ops->subkeys->get(t, c->key, NULL), existed;
	struct index *ix = committed ? t->writes.removed : t->writes.added;
	uint64_t old;

	if (committed == (c->kind == CHANGE_SET))
		(void)index_delete(ix, c->key, &old);
	else if (index_put(ix, c->key, 0, &existed, &old) != 0)
		fail_memory(t);
}

static void index_deferred(struct txn *t)
{
	struct write_set *w = &t->writes;

	if (t->failed == 0 && w->ndeferred != 0)
		t->failed = key_map_reserve(&w->map, w->ndeferred);
	for (; w->ndeferred != 0 && t->failed == 0; w->ndeferred--) {
		size_t at = w->deferred_at++;

		key_map_add(&w->map, w->list, at);
		if (w->added != NULL)
			track(t, &w->list[at]);
		(void)txn_pace(t, 1);
	}
}

/* Whether the key or prefix is in the generation of the deferred changes. */
static bool meets_deferred(const struct write_set *w, struct slice key)
{
	return w->ndeferred != 0 && key.len >= SUBKEY_HEAD &&
	       bytes_equal(key.data, w->list[w->deferred_at].key.data,
			   SUBKEY_HEAD);
}

/* NULL: there is none, or txn.failed. */
static const struct change *own_change(struct txn *t, struct slice key)
{
	struct change *own = NULL;

	if (meets_deferred(&t->writes, key))
		index_deferred(t);
	if (t->writes.n != 0 && write_set_find(&t->writes, key, &own) != 0)
		fail_memory(t);
	return own;
}

bool txn_subkey_get(struct txn *t, struct slice key, struct slice *value)
{
	const struct change *own = can_get(t) ? own_change(t, key) : NULL;

	if (own == NULL)
		return t->failed == 0 && t->ops->subkeys->get(t, key, value);
	if (own->kind == CHANGE_SET && value != NULL)
		*value = own->value;
	return own->kind == CHANGE_SET;
}

bool txn_subkey_exists(struct txn *t, struct slice key)
{
	return txn_subkey_get(t, key, NULL);
}

/* ---- changes ---- */

static void change(struct txn *t, const struct change *c)
{
	(void)txn_pace(t, 1);
	if (meets_deferred(&t->writes, c->key))
		index_deferred(t);
	if (t->failed == 0)
		t->failed = write_set_put(&t->writes, c);
	if (t->failed == 0 && t->writes.added != NULL)
		track(t, c);
}

void txn_subkey_set(struct txn *t, struct slice key, struct slice value)
{
	t->uses_types = true;
	change(t, &(struct change){
			  .key = key, .value = value, .kind = CHANGE_SET});
}

void txn_subkey_add(struct txn *t, struct slice key, struct slice value)
{
	const struct change c = {
		.key = key, .value = value, .kind = CHANGE_SET};

	if (txn_pace(t, 1 + value.len / PACE_UNIT_BYTES) || t->failed != 0)
		return;
	assert(t->writes.ndeferred == 0 || meets_deferred(&t->writes, key));
	t->failed = write_set_defer(&t->writes, &c);
}

void txn_subkey_delete(struct txn *t, struct slice key)
{
	change(t, &(struct change){.key = key, .kind = CHANGE_DELETE});
}

/* A hash of what the transaction knows, so that simulations can be replayed. */
uint64_t txn_begin_generation(struct txn *t, struct slice key)
{
	char room[OWNER_KEY_BYTES];
	uint64_t seed = t->version ^ (uint64_t)t->writes.n << 40;

	index_deferred(t);
	do
		seed = XXH3_64bits_withSeed(key.data, key.len, seed + 1);
	while (seed == 0 || txn_subkey_exists(t, owner_key(room, seed)));
	txn_subkey_set(t, txn_copy(t, owner_key(room, seed)), key);
	return seed;
}

/* Prepares a read of a range. False: txn.failed. Afterwards write_set.added is
 * NULL only if the transaction has no changes. */
static bool begin_range(struct txn *t, struct slice prefix)
{
	struct write_set *w = &t->writes;

	if (meets_deferred(w, prefix))
		index_deferred(t);
	if (can_get(t) && t->ops->subkeys->seek == NULL)
		(void)txn_pause(t);
	if (t->failed != 0 || w->n == 0 || w->added != NULL)
		return t->failed == 0;
	w->added = index_new();
	w->removed = w->added != NULL ? index_new() : NULL;
	if (w->removed == NULL)
		fail_memory(t);
	for (size_t i = 0; i < w->n && t->failed == 0; i++) {
		if (key_is_subkey(w->list[i].key))
			track(t, &w->list[i]);
		(void)txn_pace(t, 1);
	}
	if (t->failed != 0)
		write_set_release(w);
	return t->failed == 0;
}

/* ---- counts and ranks ---- */

static uint64_t count_in(struct txn *t, const struct index *ix,
			 const struct range *range)
{
	bool failed = false;
	uint64_t n = ix != NULL && index_count(ix) != 0
			     ? range_count(ix, range, &failed)
			     : 0;

	if (failed)
		fail_memory(t);
	return n;
}

uint64_t txn_subkey_count(struct txn *t, const struct range *range)
{
	uint64_t n;

	if (!begin_range(t, range->prefix))
		return 0;
	n = t->ops->subkeys->count(t, range) +
	    count_in(t, t->writes.added, range) -
	    count_in(t, t->writes.removed, range);
	return t->failed == 0 ? n : 0;
}

/* The entries of `added` or `removed` in a range, by position. */
struct changed {
	struct txn *txn;
	const struct index *ix;
	const struct range *range;
	uint64_t first, n;
	struct buf key;
};

static struct changed changed_in(struct txn *t, const struct index *ix,
				 const struct range *range)
{
	uint64_t n = count_in(t, ix, range);

	return (struct changed){
		t, ix, range, n != 0 ? range_rank(ix, range) : 0, n, {0}};
}

/* Valid until the next call. */
static struct slice changed_key(struct changed *c, uint64_t i)
{
	struct index_cursor cursor;

	index_seek_rank(c->ix, c->first + i, &cursor);
	index_cursor_key(&cursor, &c->key);
	if (buf_failed(&c->key))
		fail_memory(c->txn);
	return buf_slice(&c->key);
}

/* The committed keys of the range before entry i that are not deleted. */
static uint64_t kept_before(struct changed *c, uint64_t i)
{
	struct txn *t = c->txn;
	struct range front = *c->range;

	front.to = changed_key(c, i);
	if (t->failed != 0)
		return 0;
	return t->ops->subkeys->count(t, &front) -
	       (c->ix == t->writes.removed
			? i
			: count_in(t, t->writes.removed, &front));
}

/* All visible keys of the range before entry i of `added`. */
static uint64_t visible_before(struct changed *c, uint64_t i)
{
	return kept_before(c, i) + i;
}

/* The number of entries whose `rank`, which never decreases, is below `limit`.
 * Queues change at their ends, so those are tried first. */
static uint64_t changed_below(struct changed *c,
			      uint64_t (*rank)(struct changed *c, uint64_t i),
			      uint64_t limit)
{
	uint64_t low = 1, high = c->n - 1;

	if (c->n == 0 || rank(c, 0) >= limit)
		return 0;
	if (c->n == 1 || rank(c, high) < limit)
		return c->n;
	while (low < high) {
		uint64_t middle = low + (high - low) / 2;

		if (rank(c, middle) < limit)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* The committed key that has n before it, not counting deleted ones. */
static bool nth_kept(struct txn *t, const struct range *range, uint64_t n,
		     struct slice *key)
{
	struct changed removed = changed_in(t, t->writes.removed, range);

	n += changed_below(&removed, kept_before, n + 1);
	buf_release(&removed.key);
	return t->failed == 0 && t->ops->subkeys->nth(t, range, n, key);
}

bool txn_subkey_nth(struct txn *t, const struct range *range, uint64_t n,
		    struct slice *key)
{
	struct range forwards = *range;
	struct changed added;
	uint64_t before;
	bool found;

	*key = slice_of(NULL, 0);
	if (n > INT64_MAX || !begin_range(t, range->prefix))
		return false;
	forwards.reverse = false;
	added = changed_in(t, t->writes.added, &forwards);
	before = changed_below(&added, visible_before, n);
	found = before < added.n && visible_before(&added, before) == n;
	if (found)
		*key = txn_copy(t, changed_key(&added, before));
	else
		found = nth_kept(t, &forwards, n - before, key);
	buf_release(&added.key);
	return found && t->failed == 0;
}

/* ---- scans ---- */

/* Moves the cursor past the run of deleted keys in which it stands. The keys of
 * a run all have the same number of kept keys before them. */
static void skip_run(struct txn *t, const struct range *range)
{
	struct changed removed = changed_in(t, t->writes.removed, range);
	struct range front = *range;
	struct slice last;
	uint64_t kept;

	front.to = t->cursor.key;
	kept = kept_before(&removed, count_in(t, removed.ix, &front));
	last = changed_key(
		&removed,
		range->reverse
			? changed_below(&removed, kept_before, kept)
			: changed_below(&removed, kept_before, kept + 1) - 1);
	if (t->failed == 0) {
		t->cursor.ops->close(t);
		t->ops->subkeys->seek(t, range, last);
	}
	buf_release(&removed.key);
}

static bool added_is_next(const struct txn_cursor *c,
			  const struct range_walk *added)
{
	if (!c->valid || !added->inside)
		return added->inside;
	return (slice_cmp(buf_slice(&added->key), c->key) < 0) !=
	       added->range->reverse;
}

static void merge(struct txn *t, const struct range *range,
		  struct range_walk *added, txn_scan_fn *fn, void *arg)
{
	struct txn_cursor *c = &t->cursor;
	unsigned skips = 0;

	while (t->failed == 0 && c->failed == 0 && !txn_is_interrupted(t) &&
	       (c->valid || added->inside)) {
		bool is_added = added_is_next(c, added);
		struct slice key = is_added ? buf_slice(&added->key) : c->key;

		t->here = own_change(t, key);
		if (t->here != NULL && t->here->kind != CHANGE_SET)
			skips++;
		else if (t->failed == 0 && fn(arg, key))
			skips = 0;
		else
			break;
		if (is_added)
			range_next(added);
		else if (skips > SKIPS_MAX &&
			 index_count(t->writes.removed) > STEPPED_MAX)
			skip_run(t, range);
		else
			c->ops->next(t);
		(void)txn_pace(t, 1);
	}
}

void txn_subkey_scan(struct txn *t, const struct range *range,
		     struct slice after, txn_scan_fn *fn, void *arg)
{
	const struct change *here = t->here;
	struct txn_cursor outer = t->cursor;
	struct range_walk added = {0};

	if (!begin_range(t, range->prefix))
		return;
	if (t->writes.added != NULL)
		range_first(t->writes.added, &added, range, after);
	t->ops->subkeys->seek(t, range, after);
	merge(t, range, &added, fn, arg);
	t->cursor.ops->close(t);
	range_end(&added);
	if (added.failed)
		fail_memory(t);
	if (t->failed == 0)
		t->failed = t->cursor.failed;
	outer.checked = t->cursor.checked;
	t->cursor = outer;
	t->here = here;
}

bool txn_subkeys_from_snapshot(struct txn *t, uint64_t id)
{
	if (begin_range(t, slice_of(NULL, 0)))
		t->ops->subkeys->from_snapshot(t, id);
	return t->failed == 0;
}
