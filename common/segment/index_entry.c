/*
 * index_entry.c - see index_entry.h.
 */
#include "segment/index_entry.h"

#include "base/algo/varint.h"
#include "segment/prefix_tombstone.h"
#include "segment/refs.h"

#include <sys/param.h>

#define FIXED_BYTES 20u

/* Where the next item lies if the segment is in the order of its keys. */
static uint64_t next_unit(const struct index_coder *c)
{
	return (c->last.offset + c->last.size) / RECORD_ALIGN;
}

/* ---- writing ---- */

static char *put_difference(char *to, uint64_t n, uint64_t from)
{
	uint64_t d = n - from;

	return varint_put(to, d << 1 ^ -(d >> 63));
}

static char *put_fixed(const struct index_entry *e, char *to)
{
	put_le32(to, (uint32_t)e->key.len | e->flags << 24);
	put_le32(to + 4, e->size / RECORD_ALIGN);
	put_le32(to + 8, (uint32_t)(e->offset / RECORD_ALIGN));
	put_le64(to + 12, e->version);
	to += FIXED_BYTES;
	if (e->flags & ITEM_TTL) {
		put_le64(to, e->expires_ms);
		to += 8;
	}
	if (e->flags & ITEM_TAG) {
		put_le64(to, e->tag);
		to += 8;
	}
	return mempcpy(to, e->key.data, e->key.len);
}

char *index_entry_put(struct index_coder *c, const struct index_entry *e,
		      char *to)
{
	size_t shared = 0, most = MIN(e->key.len, c->last.key.len);

	if (!c->is_compact)
		return put_fixed(e, to);
	if (e->key.len > INDEX_SHARED_MAX || is_prefix_tombstone(e->key))
		most = 0;
	while (shared < most && e->key.data[shared] == c->last.key.data[shared])
		shared++;
	*to++ = (char)e->flags;
	*to++ = (char)shared;
	to = varint_put(to, e->key.len - shared);
	to = varint_put(to, e->size / RECORD_ALIGN);
	to = put_difference(to, e->offset / RECORD_ALIGN, next_unit(c));
	to = put_difference(to, e->version, c->last.version);
	if (e->flags & ITEM_TTL) {
		to = put_difference(to, e->expires_ms, c->expires_ms);
		c->expires_ms = e->expires_ms;
	}
	if (e->flags & ITEM_TAG) {
		to = put_difference(to, e->tag, c->tag);
		c->tag = e->tag;
	}
	c->last = *e;
	return mempcpy(to, e->key.data + shared, e->key.len - shared);
}

/* ---- reading ---- */

static bool take_difference(struct slice *in, uint64_t *n)
{
	uint64_t d;

	if (!varint_take(in, &d))
		return false;
	*n += d >> 1 ^ -(d & 1);
	return true;
}

static bool take_le64(struct slice *in, uint64_t *n)
{
	struct slice bytes;

	if (!bytes_take(in, 8, &bytes))
		return false;
	*n = get_le64(bytes.data);
	return true;
}

/* What precedes an entry's key; sizes and offsets in units. */
struct entry_head {
	uint64_t shared, rest, size, offset;
};

static bool take_fixed(struct index_coder *c, struct slice *in,
		       struct entry_head *h)
{
	struct slice b;

	if (!bytes_take(in, FIXED_BYTES, &b))
		return false;
	*h = (struct entry_head){0, get_le32(b.data) & 0xffffff,
				 get_le32(b.data + 4), get_le32(b.data + 8)};
	c->last.flags = get_le32(b.data) >> 24;
	c->last.version = get_le64(b.data + 12);
	return (!(c->last.flags & ITEM_TTL) || take_le64(in, &c->expires_ms)) &&
	       (!(c->last.flags & ITEM_TAG) || take_le64(in, &c->tag));
}

static bool take_compact(struct index_coder *c, struct slice *in,
			 struct entry_head *h)
{
	struct slice b;

	if (!bytes_take(in, 2, &b))
		return false;
	c->last.flags = (unsigned char)b.data[0];
	h->shared = (unsigned char)b.data[1];
	h->offset = next_unit(c);
	return varint_take(in, &h->rest) && varint_take(in, &h->size) &&
	       take_difference(in, &h->offset) &&
	       take_difference(in, &c->last.version) &&
	       (!(c->last.flags & ITEM_TTL) ||
		take_difference(in, &c->expires_ms)) &&
	       (!(c->last.flags & ITEM_TAG) || take_difference(in, &c->tag));
}

static bool take_head(struct index_coder *c, struct slice *in,
		      struct entry_head *h)
{
	return (c->is_compact ? take_compact(c, in, h)
			      : take_fixed(c, in, h)) &&
	       h->size <= UINT32_MAX / RECORD_ALIGN && h->offset <= UINT32_MAX;
}

bool index_entry_take(struct index_coder *c, struct slice *in)
{
	struct index_entry *e = &c->last;
	struct entry_head h;
	struct slice rest;

	if (!take_head(c, in, &h) || !bytes_take(in, h.rest, &rest) ||
	    h.shared > e->key.len ||
	    (h.shared != 0 && h.shared + rest.len > INDEX_SHARED_MAX) ||
	    slice_cmp(slice_from(e->key, h.shared), rest) >= 0)
		return false;
	if (h.shared != 0) {
		if (e->key.data != c->key)
			memcpy(c->key, e->key.data, h.shared);
		memcpy(c->key + h.shared, rest.data, rest.len);
	}
	e->key = h.shared != 0 ? slice_of(c->key, h.shared + rest.len) : rest;
	e->prefix = key_prefix(e->key);
	e->size = (uint32_t)h.size * RECORD_ALIGN;
	e->offset = h.offset * RECORD_ALIGN;
	e->expires_ms = e->flags & ITEM_TTL ? c->expires_ms : 0;
	e->tag = e->flags & ITEM_TAG ? c->tag : 0;
	return h.shared == 0 || !is_prefix_tombstone(e->key);
}

struct slice index_entry_first_key(unsigned format, struct slice in)
{
	struct index_coder c;
	struct entry_head h;

	index_coder_begin(&c, format);
	if (!take_head(&c, &in, &h))
		return slice_of(NULL, 0);
	return slice_of(in.data, MIN(in.len, h.rest));
}
