/*
 * convert.c - see convert.h.
 */
#include "store/compact/convert.h"

#include "store/write/compression.h"

void converter_init(struct converter *v, struct store *s)
{
	if (!compression_is_settled(s))
		return;
	v->setting = s->compression.setting;
	v->may_grow = !s->space.tight ? s->options.segment_max : 0;
	dictionaries_share(&v->dictionaries, &s->compression.dictionaries);
}

void converter_release(struct converter *v)
{
	dictionaries_keep(&v->dictionaries, 0);
	compressor_release(&v->compressor);
	decompressor_release(&v->decompressor);
	buf_release(&v->item);
}

static bool decompress(struct converter *v, struct stored_item *item)
{
	int r = item_decompress(&v->decompressor, &v->dictionaries, item, NULL);

	v->has_failed |= r != 0;
	return r == 0;
}

/* A value changes only if it shrinks: a dictionary may be for other data. */
static bool convert(struct converter *v, const struct segment *from,
		    struct stored_item *item)
{
	struct compressed c;
	bool is_compressed = compressed_parse(item, &c);
	size_t before = item->value.len;

	if (!v->setting.on) {
		if (!is_compressed || v->may_grow == 0 || !decompress(v, item))
			return false;
		v->may_grow -= c.len < v->may_grow ? c.len : v->may_grow;
		return true;
	}
	return from->header.base_version < v->setting.since &&
	       item_may_compress(item) &&
	       (!is_compressed ||
		(c.id != v->setting.id && decompress(v, item))) &&
	       item_compress(&v->compressor,
			     dictionary_find(&v->dictionaries, v->setting.id),
			     item) &&
	       item->value.len < before;
}

const char *converter_run(struct converter *v, const struct segment *from,
			  const char *at, struct stored_item *item)
{
	struct stored_item other = *item;
	char *bytes;

	if (v->setting.version == 0 || !convert(v, from, &other))
		return at;
	bytes = buf_reserve(&v->item, item_size(&other));
	if (bytes == NULL)
		return at;
	(void)item_decode(bytes, item_encode(bytes, &other), item);
	return bytes;
}
