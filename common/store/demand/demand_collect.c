/*
 * demand_collect.c - garbage collection of subkeys (write/collect.h) in a store
 * without a key directory. It reads the segments' indexes and loads no key.
 */
#include "store/demand/demand.h"
#include "store/write/collect.h"

static int read_merged(struct store *s, void *arg, struct slice key,
		       struct stored_item *item)
{
	struct segment *seg;
	struct index_entry e;
	uint64_t seq;
	int r = merge_find(&s->demand->merge, key, &seg, &e);

	(void)arg;
	if (r != 1 || (e.flags & ITEM_TOMBSTONE))
		return r < 0 ? r : KV_ENOTFOUND;
	return store_item_of(
		s, key,
		item_location(seg, e.offset, e.flags, e.expires_ms, e.size),
		item, &seq);
}

typedef void entry_fn(struct store *s, const struct index_entry *e, void *arg);

static int each_live(struct store *s, struct slice prefix, entry_fn *fn,
		     void *arg)
{
	struct merge *m = &s->demand->merge;
	struct segment *seg;
	struct index_entry e;
	int r = merge_seek(m, prefix);

	if (r != 0)
		return r;
	while ((r = merge_next(m, &seg, &e)) == 1 &&
	       slice_has_prefix(e.key, prefix))
		if (!(e.flags & ITEM_TOMBSTONE))
			fn(s, &e, arg);
	return r < 0 ? r : 0;
}

static void add_owner(struct store *s, const struct index_entry *e, void *arg)
{
	uint64_t generation = key_generation(e->key);

	(void)s;
	buf_append(arg, &generation, sizeof(generation));
}

static void add_garbage(struct store *s, const struct index_entry *e, void *arg)
{
	(void)arg;
	s->demand->garbage += e->size;
}

/* All are judged before the first write, which the merge would not see. */
static int collect_among(struct store *s, uint64_t *generations, size_t n)
{
	char room[SUBKEY_HEAD];
	size_t dead = 0;
	int r = 0;

	for (size_t i = 0; i < n && r == 0; i++) {
		if (collect_is_garbage(s, generations[i], read_merged, NULL) <=
		    0)
			continue;
		r = each_live(s, subkey_prefix(room, generations[i]),
			      add_garbage, NULL);
		generations[dead++] = generations[i];
	}
	s->demand->stale = s->demand->stale || dead != 0;
	for (size_t i = 0; i < dead && r == 0; i++)
		r = collect_drop_range(s, generations[i]);
	return r == 0 && dead != 0 ? store_sync(s) : r;
}

int demand_collect(struct store *s)
{
	struct buf list = s->collector.suspects;
	bool sweeps = !s->collector.swept;
	int r;

	if (!collect_is_due(s) || !commit_is_local(s) ||
	    !LIST_EMPTY(&s->history.views))
		return 0;
	s->collector = (struct collector){.swept = true};
	r = demand_restart(s);
	if (r == 0 && sweeps) {
		buf_clear(&list);
		r = each_live(s, slice_str(OWNER_PREFIX), add_owner, &list);
	}
	if (r == 0 && buf_failed(&list))
		r = err_set(KV_ENOMEM, "out of memory for deleted collections");
	if (r == 0)
		r = collect_among(s, (void *)list.data,
				  list.len / sizeof(uint64_t));
	if (r != 0)
		collect_request_sweep(s);
	buf_release(&list);
	return r;
}

int demand_log_expired(struct store *s)
{
	struct merge *m = &s->demand->merge;
	struct segment *seg;
	struct index_entry e;
	int r = demand_restart(s);

	if (r == 0)
		r = merge_seek(m, slice_of(NULL, 0));
	s->demand->stale = true;
	while (r == 0 && (r = merge_next(m, &seg, &e)) == 1) {
		const struct change c = {.key = e.key, .kind = CHANGE_EXPIRE};

		r = demand_must_log(s, &e) ? store_append(s, &c, 1) : 0;
		if (r == 0 && store_waiting(s) >= s->options.segment_min / 4)
			r = store_sync(s);
	}
	collect_request_sweep(s);
	return r == 0 ? demand_collect(s) : r;
}
