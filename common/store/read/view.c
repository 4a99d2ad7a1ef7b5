/*
 * view.c - see view.h.
 *
 * A key without an entry in view.before has not been written since the view was
 * opened. So it is in at most one place, the key directory or a newer deleted
 * range, and a walk is a merge of those with `before` on top.
 */
#include "store/read/view.h"

#include <assert.h>
#include <stdlib.h>

const struct view live_keys = {.seq = UINT64_MAX};
const struct view live_system = {.seq = UINT64_MAX, .system = true};

static struct index *live_index(const struct store *s, const struct view *v)
{
	return v->system ? s->keys.system : s->keys.index;
}

int view_open(struct store *s, struct view *v, const struct range *range,
	      bool system, uint64_t seq)
{
	*v = (struct view){.seq = seq, .system = system, .range = *range};
	buf_append_slice(&v->bounds, range->prefix);
	buf_append_slice(&v->bounds, range->from);
	buf_append_slice(&v->bounds, range->to);
	if (buf_failed(&v->bounds)) {
		buf_release(&v->bounds);
		return err_set(KV_ENOMEM, "out of memory for a snapshot");
	}
	v->range.prefix.data = v->bounds.data;
	if (v->bounds.len != 0) {
		v->range.from.data = v->range.prefix.data + range->prefix.len;
		v->range.to.data = v->range.from.data + range->from.len;
	}
	LIST_INSERT_HEAD(&s->history.views, v, next);
	return 0;
}

void view_close(struct store *s, struct view *v)
{
	LIST_REMOVE(v, next);
	history_discard(&s->history, v->before);
	history_discard(&s->history, v->created);
	history_discard(&s->history, v->deleted);
	buf_release(&v->bounds);
	buf_release(&v->passed);
}

static int order(const struct range *range, struct slice a, struct slice b)
{
	return range->reverse ? slice_cmp(b, a) : slice_cmp(a, b);
}

/* False: out of memory. */
static bool set_member(struct index **set, struct slice key, bool is_member)
{
	location unused;
	bool existed;

	if (!is_member) {
		if (*set != NULL)
			(void)index_delete(*set, key, &unused);
		return true;
	}
	if (*set == NULL)
		*set = index_new();
	return *set != NULL && index_put(*set, key, 0, &existed, &unused) == 0;
}

static void note_rank(const struct store *s, struct view *v, struct slice key,
		      location then)
{
	location l;
	bool exists = index_get(s->keys.system, key, &l);

	v->failed |= then == UNDO_ABSENT
			     ? !set_member(&v->created, key, exists)
			     : !set_member(&v->deleted, key, !exists);
}

void view_record(struct store *s, struct view *v, struct slice key,
		 location before, uint64_t seq)
{
	location l;
	bool existed;

	if (v->failed || key_is_system(key) != v->system ||
	    !range_contains(&v->range, key) ||
	    (v->passed.len != 0 &&
	     order(&v->range, key, buf_slice(&v->passed)) <= 0))
		return;
	if (v->watched != NULL && index_get(v->watched, key, &l))
		v->has_changed = true;
	if (v->before == NULL)
		v->before = index_new();
	if (v->before != NULL && index_get(v->before, key, &l)) {
		before = l;
	} else {
		if (before == UNDO_ABSENT &&
		    history_get(&s->history, key, v->seq, seq, &l) != NULL)
			before = l;
		v->failed =
			v->before == NULL ||
			index_put(v->before, key, before, &existed, &l) != 0;
	}
	if (v->ranks)
		note_rank(s, v, key, before);
}

void views_undo(struct store *s, struct slice key)
{
	struct view *v;
	location then;

	LIST_FOREACH (v, &s->history.views, next)
		if (v->ranks && v->before != NULL &&
		    index_get(v->before, key, &then))
			note_rank(s, v, key, then);
}

bool view_get(const struct store *s, const struct view *v, struct slice key,
	      location *l)
{
	if ((v->before == NULL || !index_get(v->before, key, l)) &&
	    history_get(&s->history, key, v->seq, UINT64_MAX, l) == NULL &&
	    !index_get_near(live_index(s, v), key, l))
		return false;
	return *l != UNDO_ABSENT && !location_is_deleted(*l);
}

void view_pass(struct view *v, struct slice key)
{
	buf_clear(&v->passed);
	buf_append_slice(&v->passed, key);
	if (buf_failed(&v->passed)) /* then it records more than it needs */
		buf_release(&v->passed);
}

bool views_reach(const struct store *s, uint64_t seq)
{
	const struct view *v;

	LIST_FOREACH (v, &s->history.views, next)
		if (v->seq <= seq)
			return true;
	return false;
}

static bool overlaps(const struct deleted_range *range, struct slice prefix)
{
	return slice_has_prefix(range->prefix, prefix) ||
	       slice_has_prefix(prefix, range->prefix);
}

static bool needs(const struct view *v, const struct deleted_range *range)
{
	return v->system == range->subkeys && range->seq > v->seq &&
	       range->keys != NULL && overlaps(range, v->range.prefix);
}

size_t view_own_memory(const struct view *v)
{
	return (v->before != NULL ? index_memory(v->before) : 0) +
	       (v->created != NULL ? index_memory(v->created) : 0) +
	       (v->deleted != NULL ? index_memory(v->deleted) : 0);
}

size_t view_memory(const struct store *s, const struct view *v)
{
	size_t bytes = view_own_memory(v);
	const struct deleted_range *range;

	TAILQ_FOREACH (range, &s->history.ranges, next)
		bytes += needs(v, range) ? range->bytes : 0;
	return bytes;
}

bool views_need(const struct store *s, const struct deleted_range *range)
{
	const struct view *v;

	LIST_FOREACH (v, &s->history.views, next)
		if (needs(v, range))
			return true;
	return false;
}

/* ---- changes since it was opened ---- */

bool view_is_current(const struct store *s, const struct view *v)
{
	const struct deleted_range *range;

	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (needs(v, range))
			return false;
	return v->before == NULL && !v->failed && !v->has_changed;
}

void view_watch(struct view *v, const struct index *keys, struct slice key)
{
	location l;

	v->watched = keys;
	v->has_changed |= v->before != NULL && index_get(v->before, key, &l);
}

static uint64_t count_in(const struct index *ix, const struct range *range,
			 bool *failed)
{
	bool fails = false;
	uint64_t n = ix != NULL ? range_count(ix, range, &fails) : 0;

	*failed |= fails;
	return n;
}

bool view_watch_has_changed(const struct store *s, const struct view *v)
{
	const struct deleted_range *range;
	bool failed = v->failed;

	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (needs(v, range) &&
		    count_in(v->watched,
			     &(struct range){.prefix = range->prefix},
			     &failed) != 0)
			return true;
	return v->has_changed || failed;
}

/* ---- counts and ranks ---- */

/* A generation is deleted as a whole, so it lies in one index. */
static const struct index *index_of(const struct store *s, const struct view *v,
				    struct slice prefix)
{
	const struct deleted_range *range;

	if (is_live_view(v))
		return live_index(s, v);
	assert(v->ranks);
	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (needs(v, range) && slice_has_prefix(prefix, range->prefix))
			return range->keys;
	return s->keys.system;
}

bool view_count(const struct store *s, const struct view *v,
		const struct range *range, uint64_t *n)
{
	bool failed = v->failed;

	*n = count_in(index_of(s, v, range->prefix), range, &failed) +
	     count_in(v->deleted, range, &failed) -
	     count_in(v->created, range, &failed);
	return !failed;
}

static bool key_at(const struct index *ix, uint64_t rank, struct buf *key)
{
	struct index_cursor cursor;

	index_seek_rank(ix, rank, &cursor);
	index_cursor_key(&cursor, key);
	return !buf_failed(key);
}

/* Searches the range's keys in `ix` for the last one that has at most n keys of
 * the view before it. True: it has exactly n, and is in the view. */
static bool search_rank(const struct store *s, const struct view *v,
			const struct index *ix, const struct range *range,
			uint64_t n, struct buf *key, bool *failed)
{
	uint64_t low = 0, high = count_in(ix, range, failed), rank = 0;
	uint64_t first = high != 0 ? range_rank(ix, range) : 0;
	struct range front = *range;
	location l;

	while (low < high && !*failed) {
		uint64_t middle = low + (high - low) / 2, before = 0;

		*failed = !key_at(ix, first + middle, key);
		front.to = buf_slice(key);
		*failed = *failed || !view_count(s, v, &front, &before);
		if (before <= n) {
			low = middle + 1;
			rank = before;
		} else {
			high = middle;
		}
	}
	if (low == 0 || rank != n || *failed)
		return false;
	*failed = !key_at(ix, first + low - 1, key);
	return !*failed && view_get(s, v, buf_slice(key), &l);
}

bool view_nth(const struct store *s, const struct view *v,
	      const struct range *range, uint64_t n, struct buf *key)
{
	const struct index *ix = index_of(s, v, range->prefix);
	bool failed = v->failed, found;

	assert(!range->reverse);
	if (count_in(v->created, range, &failed) == 0 &&
	    count_in(v->deleted, range, &failed) == 0) {
		n += range_rank(ix, range);
		found = n < index_count(ix);
		failed |= found && !key_at(ix, n, key);
		found = found && range_contains(range, buf_slice(key));
	} else {
		found = search_rank(s, v, ix, range, n, key, &failed) ||
			search_rank(s, v, v->deleted, range, n, key, &failed);
	}
	if (!found)
		buf_clear(key);
	return !failed;
}

/* ---- walking ---- */

/* Below 0 if a is to be read first; one that has ended is last. */
static int compare(const struct range_walk *a, const struct range_walk *b)
{
	if (!a->inside || !b->inside)
		return (int)b->inside - (int)a->inside;
	return order(a->range, buf_slice(&a->key), buf_slice(&b->key));
}

static int compare_sources(const void *a, const void *b)
{
	return compare(a, b);
}

static inline void settle(struct view_walk *w)
{
	const struct range_walk *first = w->sources;

	if (w->changed.inside && compare(&w->changed, first) <= 0)
		first = &w->changed;
	w->inside = first->inside && !w->failed;
	if (w->inside) {
		w->key = buf_slice(&first->key);
		w->at = index_cursor_location(&first->cursor);
	}
}

static void add_source(struct view_walk *w, const struct index *ix,
		       struct slice after)
{
	struct range_walk *source = &w->sources[w->nsources++];

	range_first(ix, source, w->range, after);
	w->failed |= source->failed;
}

/* Adds what the key directory no longer has. */
static void add_history(struct view_walk *w, struct slice after)
{
	const struct view *v = w->view;
	const struct deleted_range *range;
	struct range_walk *list;
	size_t n = 1;

	buf_append_slice(&w->after, after);
	if (v->before != NULL)
		range_first(v->before, &w->changed, w->range, after);
	TAILQ_FOREACH (range, &w->s->history.ranges, next)
		n += needs(v, range) && overlaps(range, w->range->prefix);
	list = calloc(n, sizeof(*list));
	w->failed |= v->failed || w->changed.failed || buf_failed(&w->after) ||
		     list == NULL;
	if (list == NULL)
		return;
	list[0] = w->only;
	w->sources = list;
	TAILQ_FOREACH (range, &w->s->history.ranges, next)
		if (needs(v, range) && overlaps(range, w->range->prefix))
			add_source(w, range->keys, after);
	qsort(list, n, sizeof(*list), compare_sources);
}

void view_first(const struct store *s, const struct view *v,
		struct view_walk *w, const struct range *range,
		struct slice after)
{
	*w = (struct view_walk){
		.s = s, .view = v, .range = range, .sources = &w->only};
	w->changes = index_changes(live_index(s, v));
	add_source(w, live_index(s, v), after);
	if (!is_live_view(v))
		add_history(w, after);
	settle(w);
}

/* Ranges rarely interleave, so the first source usually stays first. */
static void advance_first_source(struct view_walk *w)
{
	struct range_walk *list = w->sources;

	range_next(list);
	w->failed = w->failed || list->failed;
	for (size_t i = 1;
	     i < w->nsources && compare(&list[i - 1], &list[i]) > 0; i++) {
		struct range_walk later = list[i - 1];

		list[i - 1] = list[i];
		list[i] = later;
	}
}

__attribute__((noinline)) static void resume(struct view_walk *w)
{
	struct buf key = {0};

	buf_append_slice(&key, w->key);
	view_end(w);
	view_first(w->s, w->view, w, w->range, buf_slice(&key));
	w->failed |= buf_failed(&key);
	buf_release(&key);
}

__attribute__((noinline)) static void advance_all(struct view_walk *w)
{
	struct slice key;

	buf_clear(&w->after);
	buf_append_slice(&w->after, w->key);
	key = buf_slice(&w->after);
	if (w->changed.inside && slice_eq(buf_slice(&w->changed.key), key))
		range_next(&w->changed);
	while (w->sources->inside && slice_eq(buf_slice(&w->sources->key), key))
		advance_first_source(w);
	w->failed |= w->changed.failed || buf_failed(&w->after);
}

/* Whatever changes a view or its deleted ranges also changes the index. */
void view_next(struct view_walk *w)
{
	assert(w->inside);
	if (w->changes != index_changes(live_index(w->s, w->view))) {
		resume(w);
	} else if (is_live_view(w->view)) {
		range_next(&w->only);
		w->failed = w->only.failed;
	} else {
		advance_all(w);
	}
	settle(w);
}

void view_end(struct view_walk *w)
{
	for (size_t i = 0; i < w->nsources; i++)
		range_end(&w->sources[i]);
	if (w->sources != &w->only)
		free(w->sources);
	range_end(&w->changed);
	buf_release(&w->after);
}
