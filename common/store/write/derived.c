/*
 * derived.c - see derived.h.
 *
 * A search goes through the keys in order, for the first item that determines
 * the damaged one. No such item can appear behind it: a write that stores a
 * vector or moves a head replaces the system key, which ends the search. Only a
 * rollback can bring one back, and then it starts again.
 */
#include "store/write/derived.h"

#include "store/write/collect.h"
#include "txn/vector.h"

/* After a search that failed, or met a damaged head. */
#define RETRY_MS 60000u

enum finding { FOUND, ABSENT, UNFINISHED, FAILED };

/* `generation` is that of the head to find, or 0 for an item with a vector. */
static bool determines(const struct store *s, const struct stored_item *item,
		       uint64_t generation)
{
	if (generation != 0)
		return stored_generation(item) == generation;
	return item->vector.len != 0 &&
	       (item->expires_ms == 0 ||
		item->expires_ms > store_expiry_clock(s));
}

/* Continues after d->after, which becomes the last key examined. */
static enum finding search(struct store *s, struct derivation *d, size_t max,
			   struct stored_item *item)
{
	const struct range all = {0};
	enum finding result = ABSENT;
	struct range_walk w;
	size_t work = 0;

	range_first(s->keys.index, &w, &all, buf_slice(&d->after));
	for (; w.inside && result == ABSENT; range_next(&w)) {
		location l = index_cursor_location(&w.cursor);
		int r = d->generation == 0 || location_is_typed(l)
				? collect_read(s, &work, buf_slice(&w.key),
					       item)
				: KV_ENOTFOUND;

		d->met_damage = d->met_damage || r == KV_EDAMAGED;
		if (r == 0 && determines(s, item, d->generation))
			result = FOUND;
		else if (++work >= max)
			result = UNFINISHED;
		buf_clear(&d->after);
		buf_append_slice(&d->after, buf_slice(&w.key));
	}
	if (w.failed || buf_failed(&d->after))
		result = FAILED;
	range_end(&w);
	return result;
}

bool derived_find_dims(struct store *s, size_t max, size_t *dims)
{
	struct derivation d = {0};
	struct stored_item item = {0};
	enum finding result = search(s, &d, max, &item);

	buf_release(&d.after);
	*dims = result == FOUND ? vector_dims(item.vector) : 0;
	return result == FOUND || result == ABSENT;
}

/* `item` is NULL if there is none. */
static int write_dimension(struct store *s, const struct stored_item *item)
{
	char dims[4];
	const struct change change = {
		.key = slice_str(DIMENSION_KEY),
		.value = slice_of(dims, sizeof(dims)),
	};

	put_le32(dims, item != NULL ? (uint32_t)vector_dims(item->vector) : 0);
	return store_append(s, &change, 1);
}

static int write_owner(struct store *s, const struct derivation *d, bool found)
{
	char room[OWNER_KEY_BYTES];
	const struct change change = {
		.key = owner_key(room, d->generation),
		.value = buf_slice(&d->after),
	};

	if (found)
		return store_append(s, &change, 1);
	return d->met_damage ? KV_EDAMAGED
			     : collect_drop_range(s, d->generation);
}

static bool is_valid(const struct store *s, const struct derivation *d)
{
	char room[OWNER_KEY_BYTES];
	struct slice key = d->generation != 0 ? owner_key(room, d->generation)
					      : slice_str(DIMENSION_KEY);
	location l;

	return d->running && d->rollbacks == s->rollbacks &&
	       keydir_get(&s->keys, key, &l) && l == d->at;
}

/* Damaged keys take turns, so that one that cannot be rebuilt delays no other
 * for good. */
static bool begin(struct store *s, struct derivation *d)
{
	size_t n = store_damaged(s);

	d->running = false;
	for (size_t i = 0; i < n && !d->running; i++) {
		struct slice key = store_damaged_key(s, d->turn++ % n);
		bool is_due = key_is_owner(key)
				      ? store_now(s) >= d->retry_ms
				      : slice_eq(key, slice_str(DIMENSION_KEY));

		d->running = is_due && keydir_get(&s->keys, key, &d->at);
		d->generation = key_generation(key);
	}
	d->rollbacks = s->rollbacks;
	d->met_damage = false;
	buf_release(&d->after);
	return d->running;
}

bool derived_step(struct store *s)
{
	struct derivation *d = &s->derivation;
	struct stored_item item = {0};
	enum finding result;
	int r = KV_ENOMEM;

	if (s->health.ndamaged == 0 || !commit_is_local(s) ||
	    store_is_partial(s) || !collect_may_write(s) ||
	    !(is_valid(s, d) || begin(s, d)))
		return false;
	result = search(s, d, s->options.step, &item);
	if (result == UNFINISHED)
		return true;
	if (result != FAILED && d->generation != 0)
		r = write_owner(s, d, result == FOUND);
	else if (result != FAILED)
		r = write_dimension(s, result == FOUND ? &item : NULL);
	d->running = false;
	if (r != 0)
		d->retry_ms = store_now(s) + RETRY_MS;
	return r == 0;
}
