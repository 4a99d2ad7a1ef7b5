/*
 * demand_keys.c - loads keys from the merge into the key directory.
 *
 * A key is known if it is in the key directory, was deleted from it, or lies in
 * a loaded range. Every write makes its key known. For any other key the merge
 * is therefore right, however old it is, and loading needs no sync.
 */
#include "segment/key_filter.h"
#include "store/demand/demand.h"
#include "store/memory.h"
#include "txn/typed.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* Entries of one step, in those of store_options.step. */
#define STEP_FACTOR 8u

/* A key that expires sooner may be gone when the request reaches it. */
#define REQUEST_MS 60000u

enum { RANGE_ENDS, RANGE_BEGINS };

static bool is_in_loaded_range(const struct demand *d, struct slice key)
{
	struct index_cursor cur;
	uint64_t bound;

	if (index_count(d->ranges) == 0)
		return false;
	if (index_get(d->ranges, key, &bound))
		return bound == RANGE_BEGINS;
	index_seek_before(d->ranges, key, &cur);
	return cur.valid && index_cursor_location(&cur) == RANGE_BEGINS;
}

static bool has_key(struct index *ix, struct slice key)
{
	uint64_t value;

	return index_count(ix) != 0 && index_get_near(ix, key, &value);
}

static bool is_known(const struct store *s, struct slice key)
{
	return has_key(keydir_index(&s->keys, key), key) ||
	       has_key(s->keys.removed, key) ||
	       is_in_loaded_range(s->demand, key);
}

static bool knows_any_key(const struct store *s)
{
	return index_count(s->keys.index) != 0 ||
	       index_count(s->keys.system) != 0 ||
	       index_count(s->keys.removed) != 0 ||
	       index_count(s->demand->ranges) != 0;
}

/* `n` is 1, or -1 to take the entry out again. */
static void count(struct census *c, const struct segment *seg,
		  const struct index_entry *e, uint64_t n)
{
	uint64_t size = location_size(item_location(seg, e->offset, e->flags,
						    e->expires_ms, e->size));

	if (e->flags & ITEM_TOMBSTONE) {
		c->tombstone_bytes += n * size;
	} else if (e->expires_ms == 0 || e->expires_ms > c->clock_ms) {
		c->live_bytes += n * size;
		c->keys += n * !key_is_system(e->key);
		c->ttls += n * (e->expires_ms != 0 && !key_is_system(e->key));
	}
}

static int load_entry(struct store *s, struct segment *seg,
		      const struct index_entry *e)
{
	struct census *c = &s->demand->census;
	int r = store_learn(s, seg, e, false);

	if (r == 0 &&
	    (c->is_done || slice_cmp(e->key, buf_slice(&c->next)) < 0))
		count(c, seg, e, (uint64_t)-1);
	return r;
}

int demand_key(struct store *s, struct slice key)
{
	struct segment *seg;
	struct index_entry e;
	int r;

	if (s->demand == NULL || key.len == 0 || key.len > KV_KEY_MAX)
		return 0;
	r = demand_prepare(s);
	if (r != 0 || is_known(s, key))
		return r;
	r = merge_find(&s->demand->merge, key, &seg, &e);
	/* A tombstone enters the accounts only once, with its range. */
	return r == 1 && !(e.flags & ITEM_TOMBSTONE) ? load_entry(s, seg, &e)
						     : MIN(r, 0);
}

/* ---- passes ---- */

typedef int entry_fn(struct store *s, struct segment *seg,
		     const struct index_entry *e);

/* One step over the unknown keys from *next on, in the range and before `limit`
 * unless that is empty. *next becomes the first key that it did not pass, or
 * empty. 1: the range may have more. */
static int pass(struct store *s, const struct range *range, struct buf *next,
		struct slice limit, entry_fn *fn)
{
	size_t left = (size_t)STEP_FACTOR * s->options.step;
	struct merge *m = &s->demand->merge;
	struct index_entry e = {0};
	struct segment *seg;
	/* It passes each key once, so those that it loads do not count. */
	bool knows_any = knows_any_key(s);
	int r = buf_failed(next) ? err_no_memory("the index")
				 : merge_seek(m, buf_slice(next));

	s->demand->interrupted = true;
	while (r == 0 && (r = merge_next(m, &seg, &e)) == 1) {
		if (limit.len != 0 && slice_cmp(e.key, limit) >= 0) {
			r = 0;
			break;
		}
		if (left-- == 0 || !range_contains(range, e.key))
			break;
		r = knows_any && is_known(s, e.key) ? 0 : fn(s, seg, &e);
	}
	if (r < 0)
		return r;
	buf_clear(next);
	buf_append_slice(next, r == 1 ? e.key : limit);
	if (buf_failed(next))
		return err_no_memory("the index");
	return next->len != 0 && range_contains(range, buf_slice(next));
}

/* The first gap between loaded ranges from that key on. False: there is none.
 */
static bool find_gap(const struct demand *d, struct slice key, struct buf *from,
		     struct buf *to)
{
	struct index_cursor cur;
	uint64_t bound;

	index_seek(d->ranges, key, &cur);
	if (index_get(d->ranges, key, &bound))
		index_next(&cur);
	buf_append_slice(from, key);
	if (is_in_loaded_range(d, key)) {
		if (!cur.valid)
			return false;
		index_cursor_key(&cur, from);
		index_next(&cur);
	}
	if (cur.valid)
		index_cursor_key(&cur, to);
	return true;
}

/* Bounds alternate, so two ranges that meet lose the bound between them. */
static int mark_loaded(struct index *ranges, struct slice from, struct slice to)
{
	uint64_t old;
	bool joins_left = index_get(ranges, from, &old), existed;

	assert(to.len == 0 || slice_cmp(from, to) < 0);
	if (!joins_left &&
	    index_put(ranges, from, RANGE_BEGINS, &existed, &old) != 0)
		return err_no_memory("the index");
	if (to.len != 0 && !index_delete(ranges, to, &old) &&
	    index_put(ranges, to, RANGE_ENDS, &existed, &old) != 0) {
		if (!joins_left)
			(void)index_delete(ranges, from, &old);
		return err_no_memory("the index");
	}
	if (joins_left)
		(void)index_delete(ranges, from, &old);
	return 0;
}

int demand_range_until(struct store *s, const struct range *range,
		       struct buf *next)
{
	struct buf from = {0}, to = {0};
	struct range wide = *range;
	struct slice start;
	int r = s->demand != NULL ? demand_prepare(s) : 0;

	if (s->demand == NULL || r != 0)
		return r;
	/* A bound must be a possible key. */
	wide.prefix.len = MIN(wide.prefix.len, KV_KEY_MAX);
	wide.from.len = MIN(wide.from.len, KV_KEY_MAX);
	start = range_start(&wide);
	if (!find_gap(s->demand, start.len != 0 ? start : slice_of("", 1),
		      &from, &to))
		r = 0;
	else if (buf_failed(&from) || buf_failed(&to))
		r = err_no_memory("the index");
	else if (range_contains(&wide, buf_slice(&from))) {
		buf_append_slice(next, buf_slice(&from));
		r = pass(s, &wide, next, buf_slice(&to), load_entry);
		if (r >= 0 && mark_loaded(s->demand->ranges, buf_slice(&from),
					  buf_slice(next)) != 0)
			r = KV_ENOMEM;
	}
	buf_release(&from);
	buf_release(&to);
	return r == 1 && store_refuses_keys(s) ? err_no_memory("the index") : r;
}

int demand_range_step(struct store *s, const struct range *range)
{
	struct buf next = {0};
	int r = demand_range_until(s, range, &next);

	buf_release(&next);
	return r;
}

int demand_range(struct store *s, const struct range *range)
{
	int r;

	do
		r = demand_range_step(s, range);
	while (r == 1);
	return r;
}

int demand_first_keys(struct store *s, const struct range *range)
{
	struct merge *m = &s->demand->merge;
	uint64_t living = 0, passed = 0;
	struct index_entry e;
	struct segment *seg;
	location at;
	int r = demand_seek(s, range, slice_of(NULL, 0));

	while (r == 0 && living <= range->limit &&
	       (r = merge_next(m, &seg, &e)) == 1 &&
	       range_contains(range, e.key)) {
		if (++passed > DEMAND_KEYS_MAX)
			return 1;
		r = e.flags & ITEM_TOMBSTONE || is_known(s, e.key)
			    ? 0
			    : load_entry(s, seg, &e);
		/* One that was rewritten may have any TTL. */
		living += index_get(s->keys.index, e.key, &at) &&
			  at == item_location(seg, e.offset, e.flags,
					      e.expires_ms, e.size) &&
			  (e.expires_ms == 0 ||
			   e.expires_ms > store_expiry_clock(s) + REQUEST_MS);
	}
	return MIN(r, 0);
}

int demand_listed(struct store *s, const struct change *list, size_t n)
{
	size_t lines = key_filter_lines(n);
	char *filter = calloc(lines, KEY_FILTER_LINE);
	struct index_entry e;
	struct segment *seg;
	int r;

	if (filter == NULL)
		return err_no_memory("the index");
	for (size_t i = 0; i < n; i++)
		key_filter_add(filter, lines, list[i].key, 0);
	key_filter_seal(filter, lines, 0);
	r = merge_seek(&s->demand->merge, slice_of(NULL, 0));
	while (r == 0 && (r = merge_next(&s->demand->merge, &seg, &e)) == 1) {
		size_t i = key_filter_place(lines, e.key, 0);
		const char *line = filter + i * KEY_FILTER_LINE;

		r = 0;
		if (key_filter_may_have(line, i, e.key, 0) &&
		    !(e.flags & ITEM_TOMBSTONE) && !is_known(s, e.key))
			r = load_entry(s, seg, &e);
	}
	free(filter);
	return r;
}

static int load_if_expiring(struct store *s, struct segment *seg,
			    const struct index_entry *e)
{
	return e->flags & ITEM_TTL ? load_entry(s, seg, e) : 0;
}

int demand_expiring_step(struct store *s, struct slice prefix, struct buf *next)
{
	if (next->len == 0)
		buf_append_slice(next, prefix);
	return pass(s, &(struct range){.prefix = prefix}, next,
		    slice_of(NULL, 0), load_if_expiring);
}

static int count_entry(struct store *s, struct segment *seg,
		       const struct index_entry *e)
{
	count(&s->demand->census, seg, e, 1);
	return 0;
}

void census_reset(struct census *c)
{
	buf_release(&c->next);
	*c = (struct census){0};
}

int demand_census_step(struct store *s)
{
	struct census *c = &s->demand->census;
	int r;

	if (c->is_done)
		return 0;
	if (c->clock_ms == 0)
		c->clock_ms = store_expiry_clock(s);
	r = pass(s, &(struct range){0}, &c->next, slice_of(NULL, 0),
		 count_entry);
	c->is_done = r == 0;
	if (r < 0)
		census_reset(c);
	return r;
}

/* ---- collections ---- */

int demand_generation(struct store *s, uint64_t generation)
{
	char prefix[SUBKEY_HEAD], owner[OWNER_KEY_BYTES];
	int r = demand_range(s, &(struct range){.prefix = subkey_prefix(
							prefix, generation)});

	return r != 0 || !s->duties.writes
		       ? r
		       : demand_key(s, owner_key(owner, generation));
}

void demand_trim_subkeys(struct store *s, uint64_t keep)
{
	const struct slice none = {0};
	char prefix[SUBKEY_HEAD];
	struct index *cut;
	bool failed = false;

	if (s->duties.writes ||
	    index_count(s->keys.system) <= DEMAND_LOAD_MAX ||
	    range_count(s->keys.system,
			&(struct range){.prefix = subkey_prefix(prefix, keep)},
			&failed) != 0 ||
	    index_cut(s->demand->ranges, none, none, &cut) != 0)
		return;
	index_free(cut);
	if (index_cut(s->keys.system, slice_str(SUBKEY_PREFIX),
		      slice_str(SUBKEYS_END), &cut) == 0)
		index_free(cut);
}
