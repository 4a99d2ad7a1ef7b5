/*
 * register.c - see register.h.
 *
 * A deleted register is an item like any other but for its end, which is long
 * past (ITEM_DELETED_MS): so it moves, is compacted and recovered like them,
 * and whoever hides what has expired hides it. Its location says what it is,
 * for those who only count, and it is not among the keys that wait for their
 * end.
 */
#include "store/register.h"
#include "base/algo/coroutine.h"
#include "segment/walk.h"
#include "store/access/access.h"
#include "store/access/dimension.h"
#include "store/write/steps.h"

#include <assert.h>
#include <stdlib.h>

struct wanted {
	uint64_t offset;
	uint64_t tag, version;
};

static int take_tag(void *arg, const struct stored_item *item, uint64_t offset)
{
	struct wanted *wanted = arg;

	if (offset == wanted->offset)
		*wanted = (struct wanted){offset, item->tag, item->version};
	return offset == wanted->offset;
}

/* Of an item that is damaged. The segment's index has it, or else the head of
 * its record, which has a checksum of its own. */
static struct wanted find_tag(const struct store *s, struct slice key,
			      location l)
{
	struct wanted wanted = {location_offset(l), STORE_TAG_LOST, 0};
	const struct segment *seg = store_segment(s, l);
	struct index_entry e;
	struct walk w;

	if (seg->index != NULL &&
	    segment_index_find(seg->index, key, &e) == 1 &&
	    e.offset == wanted.offset)
		return (struct wanted){e.offset, e.tag, e.version};
	walk_begin(&w, seg, true);
	w.end = seg->durable;
	while (walk_next(&w) == 1)
		if (wanted.offset < w.at &&
		    walk_items(&w, take_tag, &wanted) != 0)
			break;
	return wanted;
}

/* What lies there. KV_EDAMAGED, without a text: but for its tag. A deletion is
 * whole as long as that is known. */
static int read_register(struct store *s, struct slice key, location l,
			 struct register_item *item)
{
	bool deleted = location_is_deleted(l);
	struct stored_item stored;
	uint64_t seq;

	if (store_item_of(s, key, l, &stored, &seq) != 0 ||
	    store_decompress(s, &stored, NULL) != 0) {
		*item = (struct register_item){
			.key = key,
			.tag = find_tag(s, key, l).tag,
			.deleted = deleted,
		};
		return deleted && item->tag != STORE_TAG_LOST ? 0 : KV_EDAMAGED;
	}
	*item = (struct register_item){
		.key = stored.key,
		.value = stored.value,
		.vector = stored.vector,
		.tag = stored.tag,
		.expires_ms = stored.expires_ms,
		.seq = seq,
		.is_temporary = stored.value.data ==
				s->compression.decompressor.value.data,
	};
	if (deleted) {
		item->deleted = true;
		item->expires_ms = 0;
		item->value = slice_of(NULL, 0);
	}
	return 0;
}

int store_register_get(struct store *s, struct slice key,
		       struct register_item *item)
{
	location l;

	if (key.len == 0 || !keydir_get(&s->keys, key, &l))
		return KV_ENOTFOUND;
	return read_register(s, key, l, item) == 0 ? 0 : damage_note(s, key, l);
}

uint64_t store_register_peek(struct store *s, struct slice key)
{
	struct stored_item item;
	location l;

	return keydir_get(&s->keys, key, &l) && store_item_peek(s, l, &item)
		       ? item.tag
		       : 0;
}

uint64_t store_register_size(struct store *s, struct slice key)
{
	location l;

	return keydir_get(&s->keys, key, &l) ? location_size(l) : 0;
}

static int append(struct store *s, const struct change *changes, size_t n)
{
	struct stepped_write w = {changes, n, .is_admitted = true};
	int r;

	assert(!store_is_in_steps(s));
	if (coroutine_running == NULL || n <= s->options.step)
		return store_append(s, changes, n);
	coroutine_hold(true); /* the caller has compared the tags */
	r = steps_plan(s, &w);
	coroutine_hold(false);
	if (r == 0)
		r = steps_begin(s, &w);
	if (r != 0)
		return r;
	while (!steps_take(s))
		(void)coroutine_yield(); /* if it is cancelled, all at once */
	return steps_end(s);
}

/* A replica takes any vector, and notes its dimension for later checks. */
static int put_with_vectors(struct store *s, const struct change *changes,
			    size_t n, struct vector_use use)
{
	char value[DIMENSION_VALUE_MAX];
	struct change dimension, *all;
	int r;

	if (!dimension_update(s, use, value, &dimension))
		return append(s, changes, n);
	all = reallocarray(NULL, n + 1, sizeof(*all));
	if (all == NULL)
		return err_set(KV_ENOMEM, "out of memory for a write");
	memcpy(all, changes, n * sizeof(*all));
	all[n] = dimension;
	r = append(s, all, n + 1);
	free(all);
	return r;
}

int store_register_put(struct store *s, const struct change *changes, size_t n)
{
	struct vector_use use = {0};

	for (size_t i = 0; i < n; i++)
		store_note_tag(s, changes[i].key, changes[i].tag);
	if (vector_use_add(&use, changes, n) != 0)
		use.prefix.len = 0; /* not all keys were examined */
	return use.dims != 0 ? put_with_vectors(s, changes, n, use)
			     : append(s, changes, n);
}

int store_register_mend(struct store *s, const struct change *changes, size_t n)
{
	int r;

	s->space.is_mending = true;
	r = store_register_put(s, changes, n);
	s->space.is_mending = false;
	return r;
}

bool store_register_heal(struct store *s, const struct change *c)
{
	struct stored_item item;
	struct wanted was;
	const char *left;
	bool same, lost;
	char *bytes;
	size_t size;
	location l;

	if (!keydir_get(&s->keys, c->key, &l))
		return false;
	left = store_segment(s, l)->base + location_offset(l);
	was = find_tag(s, c->key, l);
	lost = was.tag == STORE_TAG_LOST;
	same = was.tag == c->tag;
	change_item(c, lost ? get_le64(left + 16) : was.version, &item);
	size = item_size(&item);
	if (!same &&
	    (!lost || size > store_segment(s, l)->durable - location_offset(l)))
		return false;
	bytes = malloc(size);
	if (bytes == NULL)
		return same;
	item_encode(bytes, &item);
	same = same || item_is_remnant(left, slice_of(bytes, size));
	if (same)
		(void)store_heal(s, slice_of(bytes, size));
	free(bytes);
	return same;
}

uint64_t store_register_version(const struct store *s)
{
	return s->commit.version;
}

uint64_t store_register_highest(const struct store *s)
{
	return s->highest_tag;
}

int store_register_walk(struct store *s, const struct range *range,
			struct slice after, store_register_fn *fn, void *arg)
{
	struct range_walk w;
	bool more = true, failed;

	for (range_first(keydir_index(&s->keys, range->prefix), &w, range,
			 after);
	     more && w.inside; range_next(&w)) {
		location l = index_cursor_location(&w.cursor);
		struct register_item item;

		if (read_register(s, buf_slice(&w.key), l, &item) != 0) {
			(void)damage_note(s, buf_slice(&w.key), l);
			item.tag = 0;
		}
		more = fn(arg, &item);
	}
	failed = w.failed;
	range_end(&w);
	return failed ? err_set(KV_ENOMEM, "cannot read '%s': out of memory",
				s->dir)
		      : 0;
}

bool store_register_any(struct store *s, struct slice prefix)
{
	const struct range range = {.prefix = prefix};
	struct range_walk w;
	bool any;

	range_first(keydir_index(&s->keys, prefix), &w, &range, range.from);
	any = w.inside || w.failed;
	range_end(&w);
	return any;
}

void store_register_due(struct store *s, uint64_t now_ms, struct buf *cursor,
			store_register_fn *fn, void *arg)
{
	bool from_start = cursor->len == 0, more = true;
	uint64_t first = UINT64_MAX, expires_ms;
	struct register_item item;
	struct slice key;
	location l;

	if (from_start && now_ms < s->keys.next_expiry_ms)
		return;
	while (more &&
	       store_expiry_next(s, now_ms, cursor, &key, &l, &expires_ms)) {
		if (first == UINT64_MAX)
			first = expires_ms;
		more = read_register(s, key, l, &item) != 0 || fn(arg, &item);
	}
	if (more)
		buf_release(cursor);
	if (from_start)
		s->keys.next_expiry_ms =
			first != UINT64_MAX ? first : expires_ms;
}

uint64_t store_register_live(const struct store *s)
{
	return keydir_count(&s->keys);
}

uint64_t store_register_deleted(const struct store *s)
{
	return s->keys.deleted;
}
