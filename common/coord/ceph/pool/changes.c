/*
 * changes.c - see changes.h.
 *
 * A change: kind (1), key length (4), value length (4), version (8), expiry
 * time (8), commit time (8), the key and the value. Numbers are little-endian.
 * The kind has the bit LAST at the end of an atomic write.
 */
#include "coord/ceph/pool/changes.h"

#include "base/bytes.h"

#define HEADER 33u
#define VERSION_AT 9u
#define LAST 0x80u

/* Unless one change is larger. A subscriber holds a piece in memory. */
#define PIECE_MAX ((size_t)4 << 20)

/* Up to this size, changes are cut to fit the omap. An object of their own
 * costs two more writes: batches then ran at 0.64 of their rate, instead of
 * 0.83. */
#define SMALL_MAX ((size_t)512 << 10)

static_assert(KV_CHANGE_SET == 2 && KV_CHANGE_DELETE == 3 &&
		      KV_CHANGE_EXPIRE == 4,
	      "the numbers are stored");

void changes_append(struct buf *out, size_t *last,
		    const struct logged_change *c)
{
	char header[HEADER];

	if (out->len != 0 && !buf_failed(out) &&
	    get_le64(out->data + *last + VERSION_AT) == c->item.version)
		out->data[*last] =
			(char)((unsigned char)out->data[*last] & (LAST - 1));
	*last = out->len;
	header[0] = (char)(c->kind | LAST);
	put_le32(header + 1, (uint32_t)c->item.key.len);
	put_le32(header + 5, (uint32_t)c->item.value.len);
	put_le64(header + VERSION_AT, c->item.version);
	put_le64(header + 17, c->item.expires_ms);
	put_le64(header + 25, c->committed_ms);
	buf_append(out, header, HEADER);
	buf_append_slice(out, c->item.key);
	buf_append_slice(out, c->item.value);
}

bool changes_next(struct slice *bytes, struct logged_change *c)
{
	const char *p = bytes->data;
	uint64_t key_len, value_len;
	unsigned kind;

	if (bytes->len < HEADER)
		return false;
	kind = (unsigned char)p[0] & (LAST - 1);
	key_len = get_le32(p + 1);
	value_len = get_le32(p + 5);
	if (kind < KV_CHANGE_SET || kind > KV_CHANGE_EXPIRE || key_len == 0 ||
	    key_len + value_len > bytes->len - HEADER)
		return false;
	*c = (struct logged_change){
		.kind = (enum kv_change_kind)kind,
		.item = {.key = slice_of(p + HEADER, key_len),
			 .value = slice_of(p + HEADER + key_len, value_len),
			 .version = get_le64(p + VERSION_AT),
			 .expires_ms = get_le64(p + 17),
			 .found = true},
		.committed_ms = get_le64(p + 25),
		.is_last = ((unsigned char)p[0] & LAST) != 0,
	};
	bytes->data += HEADER + key_len + value_len;
	bytes->len -= HEADER + key_len + value_len;
	return true;
}

struct entry changes_cut_piece(struct slice *bytes)
{
	const struct slice all = *bytes;
	const size_t most =
		all.len <= SMALL_MAX ? LAYOUT_INLINE_MAX : PIECE_MAX;
	struct slice rest = all;
	struct logged_change c;
	uint64_t ends = 0;
	bool is_open = false;

	while (changes_next(&rest, &c) &&
	       (bytes->len == all.len || all.len - rest.len <= most)) {
		ends += c.is_last;
		is_open = !c.is_last;
		*bytes = rest;
	}
	return (struct entry){
		.kind = ENTRY_VALUE,
		.version = piece_version(ends, is_open),
		.value = slice_of(all.data, all.len - bytes->len),
	};
}

struct slice outbox_name(char room[OUTBOX_NAME_SIZE], uint64_t object_version,
			 uint64_t id, unsigned piece)
{
	room[0] = NAME_CHANGES;
	put_le64(room + 1, __builtin_bswap64(object_version));
	put_le64(room + 9, id);
	put_le16(room + 17, __builtin_bswap16((uint16_t)piece));
	return slice_of(room, OUTBOX_NAME_SIZE);
}
