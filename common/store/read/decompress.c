/*
 * decompress.c - the reading side of store/compression.h.
 */
#include "store/read/read.h"

static void take_setting(struct compression_setting *s,
			 const struct stored_item *item)
{
	if (item->value.len >= 13 && item->version >= s->version)
		*s = (struct compression_setting){
			.on = item->value.data[0] != 0,
			.id = get_le32(item->value.data + 1),
			.since = get_le64(item->value.data + 5),
			.version = item->version,
		};
}

int compression_take(struct compression *c, const struct stored_item *item)
{
	uint32_t id = dictionary_key_id(item->key);
	int r = id != 0 ? dictionaries_add(&c->dictionaries, item->value) : 0;
	struct dictionary *d = dictionary_find(&c->dictionaries, id);

	if (id == 0)
		take_setting(&c->setting, item);
	if (d != NULL)
		d->version = item->version;
	return r;
}

/* False: try again later. */
static bool take_copy(struct store *s, uint32_t id)
{
	struct buf file = {0};
	struct stored_item item;
	bool done =
		!fs_is_exhausted(copy_read(s->fs, s->dir, COPY_ZSTD, 0, &file));

	for (struct slice rest = buf_slice(&file); copy_next(&rest, &item);)
		if (key_is_dictionary(item.key) &&
		    dictionary_key_id(item.key) == id)
			done = compression_take(&s->compression, &item) == 0;
	buf_release(&file);
	return done;
}

/* False: try again later. */
static bool take_key(struct store *s, struct slice key, location at)
{
	uint32_t id = dictionary_key_id(key);
	struct stored_item item;
	uint64_t seq;

	s->compression.has_keys = true;
	if (store_item_of(s, key, at, &item, &seq) == 0)
		return compression_take(&s->compression, &item) == 0;
	(void)damage_note(s, key, at);
	return id == 0 ||
	       dictionary_find(&s->compression.dictionaries, id) != NULL ||
	       take_copy(s, id);
}

void compression_load(struct store *s)
{
	const struct range range = {.prefix = slice_str(DICTIONARY_PREFIX)};
	struct compression *c = &s->compression;
	uint64_t listed = 0;
	struct range_walk w;

	c->is_current = true;
	c->has_keys = false;
	c->setting = (struct compression_setting){0};
	range_first(s->keys.system, &w, &range, range.from);
	for (; w.inside; range_next(&w)) {
		struct slice key = buf_slice(&w.key);
		unsigned slot;

		if (!key_is_dictionary(key))
			continue;
		if (!take_key(s, key, index_cursor_location(&w.cursor)))
			c->is_current = false;
		slot = dictionary_slot(&c->dictionaries,
				       dictionary_key_id(key));
		listed |= slot < DICTIONARY_SLOTS ? UINT64_C(1) << slot : 0;
	}
	if (w.failed)
		c->is_current = false;
	else
		dictionaries_keep(&c->dictionaries, listed);
	range_end(&w);
}

int store_decompress(struct store *s, struct stored_item *item, char *to)
{
	struct compression *c = compression_refresh(s);

	return item->flags & ITEM_COMPRESSED
		       ? item_decompress(&c->decompressor, &c->dictionaries,
					 item, to)
		       : 0;
}

uint64_t segment_dictionaries(const struct store *s, const struct segment *seg)
{
	const struct compression_setting *setting = &s->compression.setting;

	if (seg->format < FORMAT_4)
		return 0;
	if (seg->index != NULL)
		return segment_index_dictionaries(seg->index);
	if (seg->header.compacted ||
	    seg->header.base_version < setting->version)
		return UINT64_MAX;
	return setting->on ? dictionary_bit(setting->id) : 0;
}

uint64_t segment_saved_bytes(const struct segment *seg)
{
	if (seg->index != NULL)
		return segment_index_saved(seg->index);
	return seg->saved +
	       (seg->front != NULL ? segment_index_saved(seg->front) : 0);
}
