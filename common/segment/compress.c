/*
 * compress.c - see compress.h.
 *
 * A frame's header (RFC 8878) would add a tenth to a small value. It is cut
 * off, and another is put in front for reading.
 */
#include "segment/compress.h"

#include "base/algo/varint.h"
#include "segment/zstd/libzstd.h"

/* Repair makes an item again with it, so it is as good as part of the format.
 */
#define LEVEL 1

#define FRAME_HEADER_MAX 18u
#define OWN_HEADER_MAX (COMPRESS_HEAD + 4u + 4u)
/* Magic, a descriptor for a single segment, and its size (4). */
#define FRAME_HEADER 9u
#define DESCRIPTOR 0xa0

#define BUFFER_KEEP (256u << 10)

/* Of 64 random bytes, 57 are distinct, with a deviation of 2.3. Text has up to
 * about 45. */
#define SAMPLE_BYTES 64u
#define DISTINCT_RANDOM 50u

static size_t head_bytes(const struct stored_item *item)
{
	return item->flags & ITEM_TYPED ? COMPRESS_HEAD : 0;
}

bool compressed_parse(const struct stored_item *item, struct compressed *out)
{
	struct slice id;
	uint64_t len;

	out->blocks = item->value;
	if (!(item->flags & ITEM_COMPRESSED) ||
	    !bytes_take(&out->blocks, head_bytes(item), &out->head) ||
	    !bytes_take(&out->blocks, 4, &id) ||
	    !varint_take(&out->blocks, &len))
		return false;
	out->id = get_le32(id.data);
	out->len = len;
	return len > out->head.len && len <= COMPRESS_MAX;
}

bool item_has_dictionary(const struct stored_item *item,
			 const struct dictionaries *set)
{
	struct compressed c;

	return !compressed_parse(item, &c) || c.id == 0 ||
	       dictionary_find(set, c.id) != NULL;
}

/* Empties the buffer, and makes room in it. */
static char *reuse(struct buf *b, size_t size)
{
	if (b->failed || (b->cap > BUFFER_KEEP && size <= BUFFER_KEEP))
		buf_release(b);
	b->len = 0;
	return buf_reserve(b, size);
}

/* ---- writing ---- */

/* A tenth of the cost of finding out. */
static bool looks_random(struct slice value)
{
	size_t stride = value.len / SAMPLE_BYTES;
	unsigned char seen[256] = {0};
	unsigned distinct = 0;

	for (size_t i = 0; i < SAMPLE_BYTES && stride != 0; i++) {
		unsigned char byte = (unsigned char)value.data[i * stride];

		distinct += !seen[byte];
		seen[byte] = 1;
	}
	return distinct >= DISTINCT_RANDOM;
}

static bool prepare(struct compressor *c, const struct dictionary *d)
{
	if (c->context == NULL && zstd_load() == 0)
		c->context = zstd.ZSTD_createCCtx();
	if (c->context == NULL || d == NULL ||
	    (c->encoder != NULL && c->id == d->id))
		return c->context != NULL;
	zstd.ZSTD_freeCDict(c->encoder);
	c->encoder = zstd.ZSTD_createCDict(d->bytes, d->len, LEVEL);
	c->id = d->id;
	return c->encoder != NULL;
}

static size_t frame_header_bytes(const char *frame)
{
	unsigned descriptor = (unsigned char)frame[4];
	unsigned single = descriptor >> 5 & 1, size = descriptor >> 6;

	return 6 - single + ((1u << (descriptor & 3)) >> 1) +
	       (size != 0 ? 1u << size : single);
}

bool item_compress(struct compressor *c, const struct dictionary *d,
		   struct stored_item *item)
{
	size_t head = head_bytes(item), room, n, skip;
	struct stored_item small = *item;
	char own[OWN_HEADER_MAX], *frame, *end;
	struct slice rest;

	if (item->value.len < head + COMPRESS_MIN ||
	    item->value.len > COMPRESS_MAX)
		return false;
	rest = slice_from(item->value, head);
	room = rest.len + FRAME_HEADER_MAX;
	if (looks_random(rest) || !prepare(c, d) ||
	    (frame = reuse(&c->value, OWN_HEADER_MAX + room)) == NULL)
		return false;
	frame += OWN_HEADER_MAX;
	n = d != NULL ? zstd.ZSTD_compress_usingCDict(c->context, frame, room,
						      rest.data, rest.len,
						      c->encoder)
		      : zstd.ZSTD_compressCCtx(c->context, frame, room,
					       rest.data, rest.len, LEVEL);
	if (n > room) /* an error */
		return false;
	end = mempcpy(own, item->value.data, head);
	put_le32(end, d != NULL ? d->id : 0);
	end = varint_put(end + 4, item->value.len);
	skip = frame_header_bytes(frame);
	small.value.len = (size_t)(end - own) + n - skip;
	small.value.data =
		memcpy(frame + skip - (end - own), own, (size_t)(end - own));
	small.flags |= ITEM_COMPRESSED;
	if (item_size(&small) >= item_size(item))
		return false;
	*item = small;
	return true;
}

void compressor_release(struct compressor *c)
{
	if (c->context != NULL) {
		zstd.ZSTD_freeCDict(c->encoder);
		zstd.ZSTD_freeCCtx(c->context);
	}
	buf_release(&c->value);
	*c = (struct compressor){0};
}

/* ---- reading ---- */

static int invalid(void)
{
	return err_set(KV_EDAMAGED, "a compressed value is invalid");
}

int item_decompress(struct decompressor *d, const struct dictionaries *set,
		    struct stored_item *item, char *to)
{
	const struct dictionary *dictionary;
	struct compressed c;
	size_t len;
	char *frame;

	if (!compressed_parse(item, &c))
		return invalid();
	dictionary = dictionary_find(set, c.id);
	if (dictionary == NULL && c.id != 0)
		return err_set(KV_EDAMAGED,
			       "a value needs the compression dictionary %08x, "
			       "which is damaged or missing",
			       c.id);
	if (d->context == NULL && zstd_load() != 0)
		return KV_EUNAVAILABLE;
	if (d->context == NULL)
		d->context = zstd.ZSTD_createDCtx();
	if (to == NULL)
		to = reuse(&d->value, c.len);
	frame = reuse(&d->frame, FRAME_HEADER + c.blocks.len);
	if (d->context == NULL || to == NULL || frame == NULL)
		return err_set(KV_ENOMEM, "out of memory for a value");
	len = c.len - c.head.len;
	put_le32(frame, ZSTD_MAGICNUMBER);
	frame[4] = (char)DESCRIPTOR;
	put_le32(frame + 5, (uint32_t)len);
	memcpy(frame + FRAME_HEADER, c.blocks.data, c.blocks.len);
	if (zstd.ZSTD_decompress_usingDDict(
		    d->context, mempcpy(to, c.head.data, c.head.len), len,
		    frame, FRAME_HEADER + c.blocks.len,
		    dictionary != NULL ? dictionary->decoder : NULL) != len)
		return invalid();
	item->value = slice_of(to, c.len);
	item->flags &= ~(unsigned)ITEM_COMPRESSED;
	return 0;
}

void decompressor_release(struct decompressor *d)
{
	if (d->context != NULL)
		zstd.ZSTD_freeDCtx(d->context);
	buf_release(&d->frame);
	buf_release(&d->value);
	d->context = NULL;
}
