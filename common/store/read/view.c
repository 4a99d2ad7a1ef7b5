/*
 * view.c - see view.h.
 *
 * A key without an entry in view.before has not been written since the view was
 * opened. So it is in at most one place, the key directory or a newer deleted
 * range, and a walk is a merge of those with `before` on top.
 */
#include "store/read/view.h"

#include <stdlib.h>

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
	buf_release(&v->bounds);
	buf_release(&v->passed);
}

static int order(const struct range *range, struct slice a, struct slice b)
{
	return range->reverse ? slice_cmp(b, a) : slice_cmp(a, b);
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
	if (v->before == NULL)
		v->before = index_new();
	if (v->before != NULL && index_get(v->before, key, &l))
		return;
	if (before == UNDO_ABSENT &&
	    history_get(&s->history, key, v->seq, seq, &l) != NULL)
		before = l;
	v->failed = v->before == NULL ||
		    index_put(v->before, key, before, &existed, &l) != 0;
}

bool view_get(const struct store *s, const struct view *v, struct slice key,
	      location *l)
{
	if ((v->before == NULL || !index_get(v->before, key, l)) &&
	    history_get(&s->history, key, v->seq, UINT64_MAX, l) == NULL &&
	    !index_get(v->system ? s->keys.system : s->keys.index, key, l))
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

static bool needs(const struct view *v, const struct deleted_range *range)
{
	return v->system == range->subkeys && range->seq > v->seq &&
	       range->keys != NULL &&
	       (slice_has_prefix(range->prefix, v->range.prefix) ||
		slice_has_prefix(v->range.prefix, range->prefix));
}

size_t view_memory(const struct store *s, const struct view *v)
{
	size_t bytes = v->before != NULL ? index_memory(v->before) : 0;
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

static void settle(struct view_walk *w)
{
	const struct range_walk *first = compare(&w->changed, w->sources) <= 0
						 ? &w->changed
						 : w->sources;

	w->failed = w->failed || w->changed.failed || buf_failed(&w->after);
	w->inside = first->inside && !w->failed;
	if (w->inside) {
		w->key = buf_slice(&first->key);
		w->at = index_cursor_location(&first->cursor);
	}
}

static void add_source(struct view_walk *w, const struct view *v,
		       const struct index *ix)
{
	struct range_walk *source = &w->sources[w->nsources++];

	range_first(ix, source, &v->range, buf_slice(&w->after));
	w->failed = w->failed || source->failed;
}

void view_first(const struct store *s, const struct view *v,
		struct view_walk *w, struct slice after)
{
	const struct deleted_range *range;
	size_t n = 1;

	TAILQ_FOREACH (range, &s->history.ranges, next)
		n += needs(v, range);
	*w = (struct view_walk){.sources = calloc(n, sizeof(*w->sources))};
	buf_append_slice(&w->after, after);
	w->failed = v->failed || w->sources == NULL;
	if (w->failed)
		return;
	add_source(w, v, v->system ? s->keys.system : s->keys.index);
	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (needs(v, range))
			add_source(w, v, range->keys);
	qsort(w->sources, n, sizeof(*w->sources), compare_sources);
	if (v->before != NULL)
		range_first(v->before, &w->changed, &v->range, after);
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

void view_next(struct view_walk *w)
{
	struct slice key;

	buf_clear(&w->after);
	buf_append_slice(&w->after, w->key);
	key = buf_slice(&w->after);
	if (w->changed.inside && slice_eq(buf_slice(&w->changed.key), key))
		range_next(&w->changed);
	while (w->sources->inside && slice_eq(buf_slice(&w->sources->key), key))
		advance_first_source(w);
	settle(w);
}

void view_end(struct view_walk *w)
{
	for (size_t i = 0; i < w->nsources; i++)
		range_end(&w->sources[i]);
	free(w->sources);
	range_end(&w->changed);
	buf_release(&w->after);
}
