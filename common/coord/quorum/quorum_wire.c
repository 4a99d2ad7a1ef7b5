/*
 * quorum_wire.c - see quorum_wire.h.
 */
#include "coord/quorum/quorum_wire.h"

#include "base/bytes.h"
#include "txn/vector.h"

#define CHANGE_TAG_AT 17u
/* The kind of a CHANGE_SET that has a vector. */
#define KIND_VECTOR 0x10u

void quorum_head_put(char *to, const struct quorum_head *h)
{
	const uint64_t numbers[] = {h->wall_ms, h->highest, h->equal,
				    h->purged,	h->missed,  h->deleted,
				    h->durable, h->told};

	for (unsigned i = 0; i < QUORUM_HEAD / 8; i++)
		put_le64(to + (size_t)8 * i, numbers[i]);
}

static bool quorum_take_bytes(struct slice *from, size_t len,
			      struct slice *bytes)
{
	if (from->len < len)
		return false;
	*bytes = slice_of(from->data, len);
	from->data += len;
	from->len -= len;
	return true;
}

bool quorum_take_u8(struct slice *from, unsigned *v)
{
	struct slice bytes;

	if (!quorum_take_bytes(from, 1, &bytes))
		return false;
	*v = (unsigned char)bytes.data[0];
	return true;
}

bool quorum_take_u32(struct slice *from, uint32_t *v)
{
	struct slice bytes;

	if (!quorum_take_bytes(from, 4, &bytes))
		return false;
	*v = get_le32(bytes.data);
	return true;
}

bool quorum_take_u64(struct slice *from, uint64_t *v)
{
	struct slice bytes;

	if (!quorum_take_bytes(from, 8, &bytes))
		return false;
	*v = get_le64(bytes.data);
	return true;
}

bool quorum_take_text(struct slice *from, struct slice *text)
{
	uint32_t len;

	return quorum_take_u32(from, &len) &&
	       quorum_take_bytes(from, len, text);
}

bool quorum_take_head(struct slice *from, struct quorum_head *h)
{
	return quorum_take_u64(from, &h->wall_ms) &&
	       quorum_take_u64(from, &h->highest) &&
	       quorum_take_u64(from, &h->equal) &&
	       quorum_take_u64(from, &h->purged) &&
	       quorum_take_u64(from, &h->missed) &&
	       quorum_take_u64(from, &h->deleted) &&
	       quorum_take_u64(from, &h->durable) &&
	       quorum_take_u64(from, &h->told);
}

bool quorum_take_message(struct slice *from, enum quorum_message *kind,
			 uint64_t *id, struct slice *payload)
{
	uint32_t len;
	unsigned k;

	if (!quorum_take_u8(from, &k) || !quorum_take_u64(from, id) ||
	    !quorum_take_u32(from, &len) ||
	    !quorum_take_bytes(from, len, payload))
		return false;
	*kind = (enum quorum_message)k;
	return k != 0 && k < QUORUM_MESSAGES;
}

/* Kind (1), lengths of key and value (4 each), deadline (8), tag (8), both.
 * With KIND_VECTOR, the vector's length (4) and the vector follow. */
bool quorum_take_change(struct slice *from, struct change *c)
{
	uint32_t klen, vlen;
	unsigned kind;

	if (!quorum_take_u8(from, &kind) ||
	    (kind > CHANGE_DELETE && kind != KIND_VECTOR) ||
	    !quorum_take_u32(from, &klen) || !quorum_take_u32(from, &vlen) ||
	    !quorum_take_u64(from, &c->expires_ms) ||
	    !quorum_take_u64(from, &c->tag) ||
	    !quorum_take_bytes(from, klen, &c->key) ||
	    !quorum_take_bytes(from, vlen, &c->value))
		return false;
	c->vector = slice_of(NULL, 0);
	c->typed = c->part = false;
	if (kind == KIND_VECTOR) {
		if (!quorum_take_text(from, &c->vector) ||
		    vector_check(c->vector) != 0)
			return false;
		kind = CHANGE_SET;
	}
	c->kind = (enum change_kind)kind;
	return klen != 0 && klen <= KV_KEY_MAX && vlen <= KV_VALUE_MAX &&
	       key_is_system(c->key) == (c->tag == 0) &&
	       (kind == CHANGE_SET || vlen == 0);
}

void quorum_put_u8(struct buf *out, unsigned v)
{
	buf_append_char(out, (char)v);
}

void quorum_put_u32(struct buf *out, uint32_t v)
{
	char bytes[4];

	put_le32(bytes, v);
	buf_append(out, bytes, sizeof(bytes));
}

void quorum_put_u64(struct buf *out, uint64_t v)
{
	char bytes[8];

	put_le64(bytes, v);
	buf_append(out, bytes, sizeof(bytes));
}

void quorum_put_text(struct buf *out, struct slice text)
{
	quorum_put_u32(out, (uint32_t)text.len);
	buf_append_slice(out, text);
}

void quorum_put_change(struct buf *out, const struct change *c)
{
	quorum_put_u8(out, c->vector.len != 0 ? KIND_VECTOR : c->kind);
	quorum_put_u32(out, (uint32_t)c->key.len);
	quorum_put_u32(out, (uint32_t)c->value.len);
	quorum_put_u64(out, c->expires_ms);
	quorum_put_u64(out, c->tag);
	buf_append_slice(out, c->key);
	buf_append_slice(out, c->value);
	if (c->vector.len != 0)
		quorum_put_text(out, c->vector);
}

void quorum_set_tag(char *at, uint64_t tag)
{
	put_le64(at + CHANGE_TAG_AT, tag);
}

size_t quorum_begin_message(struct buf *out, enum quorum_message kind,
			    uint64_t id)
{
	quorum_put_u8(out, kind);
	quorum_put_u64(out, id);
	quorum_put_u32(out, 0);
	return out->len;
}

void quorum_end_message(struct buf *out, size_t begun)
{
	if (!buf_failed(out))
		put_le32(out->data + begun - 4, (uint32_t)(out->len - begun));
}

void quorum_store_head(char *to, uint64_t id, unsigned flags, size_t size)
{
	to[0] = QUORUM_STORE;
	put_le64(to + 1, id);
	put_le32(to + 9, (uint32_t)(1 + size));
	to[13] = (char)flags;
}
