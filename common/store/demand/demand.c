/*
 * demand.c - a store that is opened for a few requests: keys come into the
 * index when they are asked for.
 *
 * Opening one for a single get must not cost what is stored in it. The
 * segments' own indexes are sorted, so a key is looked up in each of them
 * (merge.h), and the highest version counts. Only of a segment without an
 * index, the one that was written to last, the keys are sorted here.
 *
 * What a request names is brought in before it is executed; then everything
 * goes as in any store. Ranges are read from the indexes (demand_scan.c).
 * The subkeys of a collection are brought in together, at their first use.
 * Who asks for much else, or for what cannot be named, gets the whole index.
 * So does a search, unless the saved liveness bitmaps serve (live_replay.c).
 * All that was written must be on disk when the next request comes.
 */
#include "store/demand/demand.h"
#include "txn/typed.h"

#include <stdlib.h>

static void demand_release(struct demand *d)
{
	merge_end(&d->merge);
	buf_release(&d->known);
	index_free(d->generations);
	free(d->stream);
	free(d->segs);
	*d = (struct demand){.garbage = d->garbage, .stale = true};
}

void demand_end(struct store *s)
{
	if (s->demand == NULL)
		return;
	demand_release(s->demand);
	free(s->demand);
	s->demand = NULL;
}

static bool is_known(const struct demand *d, struct slice key)
{
	const char *at = d->known.data;

	for (size_t i = 0; i < d->nknown; i++) {
		uint64_t len = get_le64(at);

		if (slice_eq(slice_of(at + 8, len), key))
			return true;
		at += 8 + len;
	}
	return false;
}

static int note_known(struct store *s, struct slice key)
{
	struct demand *d = s->demand;
	char len[8];

	put_le64(len, key.len);
	if (buf_reserve(&d->known, sizeof(len) + key.len) == NULL)
		return err_no_memory("the index");
	buf_append(&d->known, len, sizeof(len));
	buf_append_slice(&d->known, key);
	d->nknown++;
	return 0;
}

/* An item that the segments' indexes tell of, in key order or not. */
static int store_learn(struct store *s, struct segment *seg,
		       const struct index_entry *e, bool in_order)
{
	location l =
		item_location(seg, e->offset, e->flags, e->expires_ms, e->size);
	uint64_t old;
	bool existed;
	int r;

	if (e->flags & ITEM_TOMBSTONE) {
		segment_add_tombstone(seg, location_size(l), e->version);
		return 0;
	}
	r = in_order ? index_load(keydir_index(&s->keys, e->key), e->key, l)
		     : index_put(keydir_index(&s->keys, e->key), e->key, l,
				 &existed, &old);
	if (r != 0)
		return err_set(r, "out of memory for the index");
	store_account(s, l, true);
	if (s->demand != NULL)
		s->demand->learned += location_size(l);
	if (!location_has_ttl(l))
		return 0;
	return in_order ? store_load_expiry(s, e->key, l, e->expires_ms)
			: expiry_put(s, e->key, l, e->expires_ms);
}

int store_build_index(struct store *s)
{
	struct segment **merged =
		calloc(s->segs.nslots + 1, sizeof(struct segment *));
	struct segment *seg;
	struct index_entry e;
	struct merge m;
	size_t n = 0;
	int r;

	if (merged == NULL)
		return err_set(KV_ENOMEM, "cannot open '%s': out of memory",
			       s->dir);
	SEGMENTS_FOREACH (one, &s->segs)
		if (!retention_replays(s) || segment_sealed(one))
			merged[n++] = one;
	r = merge_begin(&m, merged, n);
	if (r == 0)
		r = merge_seek(&m, slice_of(NULL, 0));
	while (r == 0 && (r = merge_next(&m, &seg, &e)) == 1) {
		r = store_learn(s, seg, &e, true);
		if (r == 0)
			r = store_limit_load(s);
	}
	if (r == 0 && (index_load_end(s->keys.index) != 0 ||
		       index_load_end(s->keys.system) != 0))
		r = err_set(KV_ENOMEM, "out of memory for the index");
	if (r == 0)
		r = store_finish_load(s);
	if (merge_newest(&m) > s->commit.version)
		s->commit.version = merge_newest(&m);
	merge_end(&m);
	free(merged);
	return r;
}

static int begin_merge(struct store *s)
{
	struct demand *d = s->demand;
	size_t n = 0;
	int r;

	d->segs = calloc(s->segs.nslots + 1, sizeof(struct segment *));
	if (d->segs == NULL)
		return err_no_memory("the index");
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (seg->file != NULL)
			d->segs[n++] = seg;
		if (seg->index != NULL)
			d->entries += segment_index_count(seg->index);
	}
	r = merge_begin(&d->merge, d->segs, n);
	if (r == 0 && merge_newest(&d->merge) > s->commit.version)
		s->commit.version = merge_newest(&d->merge);
	d->version = s->commit.version;
	d->written = s->stats.written_bytes;
	d->stale = r != 0;
	return r;
}

static int bring_prefix(struct store *s, struct slice prefix);

/* Once, because the key directory is emptied now and then. */
static int load_compression(struct store *s)
{
	char room[DICTIONARY_KEY_BYTES];
	struct segment *seg;
	struct index_entry e;
	int r = s->segs.format < FORMAT_4
			? 0
			: merge_find(&s->demand->merge,
				     dictionary_key(room, 0, 0), &seg, &e);

	if (r == 1)
		r = bring_prefix(s, slice_str(DICTIONARY_PREFIX));
	compression_load(s);
	s->compression.is_current = true;
	return r;
}

int demand_begin(struct store *s)
{
	int r;

	s->demand = calloc(1, sizeof(*s->demand));
	s->collector.swept = true; /* a sweep reads more than was asked for */
	r = s->demand == NULL ? err_no_memory("the index") : begin_merge(s);
	return r != 0 ? r : load_compression(s);
}

uint64_t demand_garbage(const struct store *s)
{
	const struct demand *d = s->demand;
	uint64_t all = d->learned + s->stats.written_bytes - d->written;
	uint64_t live = segments_live_bytes(&s->segs);

	return d->garbage + (d->segs != NULL && all > live ? all - live : 0);
}

/* Leaves no key, no account and no merge. */
static int forget_keys(struct store *s)
{
	/* The deletion of an expired key may wait to be written. What cannot be
	 * is taken back. */
	int r = TAILQ_EMPTY(&s->commit.groups) ? 0 : store_sync(s);

	if (r != 0 && !TAILQ_EMPTY(&s->commit.groups))
		return r;
	s->demand->garbage = demand_garbage(s);
	demand_release(s->demand);
	if (!TAILQ_EMPTY(&s->history.ranges))
		snapshots_drop(s);
	history_clear(&s->history);
	if (!keydir_clear(&s->keys))
		return err_no_memory("the index");
	SEGMENTS_FOREACH (seg, &s->segs)
		seg->live = seg->tombstones = 0;
	return 0;
}

int demand_restart(struct store *s)
{
	int r = forget_keys(s);

	return r == 0 ? begin_merge(s) : r;
}

void demand_expire_entry(const struct store *s, struct index_entry *e)
{
	struct stored_item tombstone = {.key = e->key,
					.flags = ITEM_TOMBSTONE | ITEM_EXPIRED};

	if (!demand_has_expired(s, e) || (e->flags & ITEM_TYPED))
		return;
	e->flags = tombstone.flags;
	e->size = (uint32_t)item_size(&tombstone);
	e->expires_ms = 0;
}

int demand_account(struct store *s, bool exact)
{
	struct demand *d = s->demand;
	bool has_expired_heads = false;
	struct segment *seg;
	struct index_entry e;
	int r = demand_restart(s);

	if (r != 0)
		return r;
	r = merge_seek(&d->merge, slice_of(NULL, 0));
	while (r == 0 && exact && (r = merge_next(&d->merge, &seg, &e)) == 1) {
		uint64_t size;

		demand_expire_entry(s, &e);
		has_expired_heads |= demand_has_expired(s, &e);
		size = location_size(item_location(seg, e.offset, e.flags,
						   e.expires_ms, e.size));
		if (e.flags & ITEM_TOMBSTONE)
			segment_add_tombstone(seg, size, e.version);
		else
			seg->live += size;
		r = 0;
	}
	if (exact) {
		d->garbage = 0;
	} else {
		SEGMENTS_FOREACH (one, &s->segs)
			one->live = one->tail - SEGMENT_RECORDS_AT;
	}
	demand_release(d);
	d->has_expired_heads = has_expired_heads;
	return r;
}

static int look_up(struct store *s, struct slice key)
{
	struct segment *seg;
	struct index_entry e;
	int r = merge_find(&s->demand->merge, key, &seg, &e);

	return r == 1 ? store_learn(s, seg, &e, false) : r;
}

int demand_prepare(struct store *s)
{
	int r = s->demand->stale ? demand_restart(s) : 0;

	s->demand->interrupted = true;
	return r;
}

int demand_get(struct store *s, struct slice key)
{
	int r;

	if (s->demand == NULL)
		return 0;
	r = demand_prepare(s);
	if (r != 0 || key.len == 0 || key_generation(key) != 0 ||
	    is_known(s->demand, key))
		return r;
	if (s->demand->nknown >= DEMAND_KEYS_MAX)
		return demand_all(s);
	r = look_up(s, key);
	/* Where there is none, there is none next time. */
	return r == 0 ? note_known(s, key) : r;
}

/* Passes all items with the prefix to the key directory. */
static int bring_prefix(struct store *s, struct slice prefix)
{
	struct merge *m = &s->demand->merge;
	struct segment *seg;
	struct index_entry e;
	int r = merge_seek(m, prefix);

	while (r == 0 && (r = merge_next(m, &seg, &e)) == 1)
		r = slice_has_prefix(e.key, prefix)
			    ? store_learn(s, seg, &e, false)
			    : 1;
	return r < 0 ? r : 0;
}

int demand_generation(struct store *s, uint64_t generation)
{
	struct demand *d = s->demand;
	char prefix[SUBKEY_HEAD], room[OWNER_KEY_BYTES];
	struct slice owner = owner_key(room, generation);
	uint64_t old;
	bool existed;
	int r;

	if (d->generations == NULL)
		d->generations = index_new();
	if (d->generations == NULL ||
	    index_put(d->generations, owner, 0, &existed, &old) != 0)
		return err_no_memory("the index");
	if (existed)
		return 0;
	d->interrupted = true;
	r = bring_prefix(s, subkey_prefix(prefix, generation));
	if (r == 0 && !s->options.read_only)
		r = bring_prefix(s, owner);
	d->stale = d->stale || r != 0;
	return r;
}

void demand_trim_subkeys(struct store *s, uint64_t keep)
{
	struct demand *d = s->demand;
	char room[OWNER_KEY_BYTES];
	struct index *subkeys;
	uint64_t value;

	if (!s->options.read_only || d->generations == NULL ||
	    index_count(s->keys.system) <= DEMAND_LOAD_MAX ||
	    index_get(d->generations, owner_key(room, keep), &value) ||
	    index_cut(s->keys.system, slice_str(SUBKEY_PREFIX),
		      slice_str(SUBKEYS_END), &subkeys) != 0)
		return;
	index_free(subkeys);
	index_free(d->generations);
	d->generations = NULL;
}

bool demand_prunes(const struct store *s, size_t n)
{
	return s->demand->entries > DEMAND_LOAD_MAX &&
	       s->demand->nknown + n > DEMAND_KEYS_MAX;
}

int demand_only(struct store *s, const struct change *changes, size_t n)
{
	location at;
	int r = s->demand->nknown != 0 ? demand_restart(s) : 0;

	if (r == 0)
		r = merge_seek(&s->demand->merge, slice_of(NULL, 0));
	s->demand->stale = true; /* they are not noted as known */
	for (size_t i = 0; i < n && r == 0; i++)
		if (changes[i].key.len != 0 &&
		    !keydir_get(&s->keys, changes[i].key, &at))
			r = look_up(s, changes[i].key);
	return r;
}

int demand_range(struct store *s, const struct range *range)
{
	struct demand *d = s->demand;
	uint64_t living = 0, n = 0;
	struct segment *seg;
	struct index_entry e;
	location at;
	int r = merge_seek(&d->merge, range_start(range));

	while (r == 0 && (range->limit == 0 || living <= range->limit) &&
	       (r = merge_next(&d->merge, &seg, &e)) == 1 &&
	       range_contains(range, e.key)) {
		if (++n == DEMAND_KEYS_MAX || d->nknown >= DEMAND_KEYS_MAX)
			return demand_all(s);
		r = 0;
		if (key_generation(e.key) != 0) /* see demand_generation() */
			continue;
		if (!is_known(d, e.key) &&
		    (r = store_learn(s, seg, &e, false)) == 0)
			r = note_known(s, e.key);
		living += keydir_get(&s->keys, e.key, &at) &&
			  (e.expires_ms == 0 ||
			   e.expires_ms > store_expiry_clock(s));
	}
	return r < 0 ? r : 0;
}

/* Everything, as any other store has it. */
int demand_all(struct store *s)
{
	int r = forget_keys(s);

	if (r != 0)
		return r;
	demand_end(s);
	liveness_forget(s);
	return store_build_index(s);
}
