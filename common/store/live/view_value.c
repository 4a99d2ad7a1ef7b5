/*
 * view_value.c - the value of an item in a view of the log; see log_view.h.
 *
 * A view has no key directory. So the chunks of a string are looked up in the
 * segments' indexes, and in a list of the chunks that no index covers yet, made
 * on first use. Of each, the newest that is not newer than the head counts. A
 * head for which that is the wrong one can never be live again.
 *
 * The list also covers a segment whose index is damaged. If the log is damaged
 * where the list is made from it, a newer chunk may be missing from the list.
 * Then only the liveness bitmaps can confirm the choice.
 */
#include "store/log_view.h"

#include "segment/segment_index.h"
#include "store/write/write.h"
#include "txn/chunks.h"

#include <stdlib.h>

/* A chunk, the head of a chunked string, or a dictionary. */
struct chunk_place {
	struct slice key;
	uint64_t version, offset;
	const struct view_segment *segment;
};

static int compare_places(const void *a, const void *b)
{
	const struct chunk_place *x = a, *y = b;
	int order = slice_cmp(x->key, y->key);

	return order != 0
		       ? order
		       : (x->version > y->version) - (x->version < y->version);
}

static void list_unindexed(struct buf *list, const struct view_segment *vs)
{
	struct chunk_place p = {.segment = vs};
	struct view_reader reader;
	struct stored_item item;

	view_reader_begin(&reader, vs,
			  vs->index != NULL && !vs->bad_index
				  ? segment_index_end(vs->index)
				  : SEGMENT_RECORDS_AT,
			  0, UINT64_MAX);
	while (view_reader_next(&reader, &item, &p.offset)) {
		vs->view->values.skipped |= reader.skipped_to != 0;
		p.key = item.key;
		p.version = item.version;
		if (stored_is_chunked(&item) ||
		    chunk_index(p.key) != SIZE_MAX || key_is_dictionary(p.key))
			buf_append(list, &p, sizeof(p));
	}
	vs->view->values.skipped |= reader.skipped_to != 0;
}

/* The first unindexed place that is not before `from`, and their end. */
static const struct chunk_place *seek_unindexed(struct log_view *v,
						struct chunk_place from,
						const struct chunk_place **end)
{
	struct buf *list = &v->values.unindexed;
	const struct chunk_place *low, *high;

	if (list->data == NULL && buf_reserve(list, 1) != NULL) {
		for (unsigned i = 0; i < v->n; i++)
			if (v->segments[i].seg != NULL)
				list_unindexed(list, &v->segments[i]);
		qsort(list->data, list->len / sizeof(from), sizeof(from),
		      compare_places);
	}
	low = (const void *)list->data;
	*end = high = (const void *)(list->data + list->len);
	while (low < high) {
		const struct chunk_place *middle = low + (high - low) / 2;

		if (compare_places(middle, &from) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

bool view_is_superseded(const struct view_segment *vs,
			const struct stored_item *head)
{
	const struct chunk_place after = {head->key, head->version + 1, 0, vs};
	const struct chunk_place *p, *end;
	struct index_entry e;

	if (vs->index != NULL &&
	    segment_index_find(vs->index, head->key, &e) == 1 &&
	    e.version > head->version && e.version <= vs->view->committed)
		return true;
	p = seek_unindexed(vs->view, after, &end);
	return p != end && slice_eq(p->key, head->key) &&
	       p->version <= vs->view->committed;
}

/* A follower's log may have a dictionary that the store has not applied. */
static int find_dictionaries(struct log_view *v)
{
	const struct chunk_place first = {.key = slice_str(DICTIONARY_PREFIX)};
	const struct chunk_place *end, *p = seek_unindexed(v, first, &end);
	struct dictionaries *set = &v->values.dictionaries;
	struct stored_item item;
	int r = 0;

	for (; p != end && key_is_dictionary(p->key) && r != KV_ENOMEM; p++)
		if (dictionary_key_id(p->key) != 0 &&
		    dictionary_find(set, dictionary_key_id(p->key)) == NULL &&
		    view_item(p->segment, p->offset, &item))
			r = dictionaries_add(set, item.value);
	return r;
}

static int decompress(struct log_view *v, struct stored_item *item)
{
	struct view_values *values = &v->values;
	int r = item_has_dictionary(item, &values->dictionaries)
			? 0
			: find_dictionaries(v);

	if (r != KV_ENOMEM && item->flags & ITEM_COMPRESSED)
		r = item_decompress(&values->decompressor,
				    &values->dictionaries, item, NULL);
	return r;
}

struct choice {
	struct slice prefix;
	uint64_t version;
	struct chunk_place *places;
	size_t n;
};

/* False: it is not of the generation. */
static bool consider(const struct choice *c, struct chunk_place p)
{
	size_t i = chunk_index(p.key);

	if (!slice_has_prefix(p.key, c->prefix))
		return false;
	if (i < c->n && p.version <= c->version &&
	    (p.version > c->places[i].version ||
	     (p.version == c->places[i].version &&
	      view_is_live(p.segment, p.offset))))
		c->places[i] = p;
	return true;
}

static void choose_chunks(struct log_view *v, const struct choice *c)
{
	const struct chunk_place *p, *end;
	struct index_reader reader;
	struct index_entry e;

	for (struct view_segment *vs = v->segments; vs < v->segments + v->n;
	     vs++) {
		int r;

		if (vs->index == NULL || vs->bad_index)
			continue;
		r = segment_index_seek(&reader, vs->index, c->prefix);
		while (r >= 0 && (r = segment_index_next(&reader, &e)) == 1 &&
		       consider(c, (struct chunk_place){e.key, e.version,
							e.offset, vs}))
			continue;
		vs->bad_index = r < 0;
		if (vs->bad_index)
			buf_release(&v->values.unindexed);
	}
	p = seek_unindexed(v, (struct chunk_place){.key = c->prefix}, &end);
	while (p != end && consider(c, *p))
		p++;
}

/* Whether the live chunks are this head's, or newer than it. */
static bool bits_confirm(const struct log_view *v,
			 const struct stored_item *head)
{
	return v->has_system_bits &&
	       (v->kind == VIEW_NOW || head->version <= v->committed);
}

static int read_chunked(struct log_view *v, struct stored_item *item)
{
	size_t len = chunked_length(item->value);
	char prefix[SUBKEY_HEAD];
	struct choice c = {subkey_prefix(prefix, head_generation(item->value)),
			   item->version, NULL, chunk_count(len)};
	char *bytes = buf_reserve(&v->values.last, len + 1);
	int r = 0;

	c.places = calloc(c.n + 1, sizeof(*c.places));
	if (c.places != NULL)
		choose_chunks(v, &c);
	if (bytes == NULL || c.places == NULL ||
	    buf_failed(&v->values.unindexed)) {
		free(c.places);
		return err_set(KV_ENOMEM, "cannot search: out of memory");
	}
	for (size_t i = 0; i < c.n && r == 0; i++) {
		const struct chunk_place *p = &c.places[i];
		char key[CHUNK_KEY_BYTES];
		struct stored_item chunk;

		if (p->segment == NULL ||
		    (v->values.skipped && p->version != item->version &&
		     !(bits_confirm(v, item) &&
		       view_is_live(p->segment, p->offset))) ||
		    !view_item(p->segment, p->offset, &chunk) ||
		    chunk.version != p->version ||
		    !slice_eq(
			    chunk.key,
			    chunk_key(key, head_generation(item->value), i)) ||
		    (chunk.flags & ITEM_TOMBSTONE))
			r = KV_EDAMAGED;
		else if ((r = decompress(v, &chunk)) == 0)
			chunk_copy(bytes, 0, len, i, chunk.value);
	}
	free(c.places);
	if (r != 0)
		return r;
	item->value = slice_of(bytes, len);
	item->flags &= ~(unsigned)ITEM_TYPED;
	return 0;
}

int view_value(const struct view_segment *vs, struct stored_item *item)
{
	return stored_is_chunked(item) ? read_chunked(vs->view, item)
				       : decompress(vs->view, item);
}

int view_keep_value(const struct view_segment *vs, struct slice *value)
{
	struct log_view *v = vs->view;
	char *copy;

	if (value->len == 0 ||
	    (value->data != v->values.last.data &&
	     value->data != v->values.decompressor.value.data))
		return 0;
	copy = arena_alloc(&v->values.kept, 1, value->len);
	if (copy == NULL)
		return err_set(KV_ENOMEM, "cannot search: out of memory");
	value->data = memcpy(copy, value->data, value->len);
	return 0;
}

void view_values_release(struct view_values *values)
{
	buf_release(&values->last);
	buf_release(&values->unindexed);
	arena_release(&values->kept);
	dictionaries_keep(&values->dictionaries, 0);
	decompressor_release(&values->decompressor);
}
