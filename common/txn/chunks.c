/*
 * chunks.c - see chunks.h.
 */
#include "txn/chunks.h"

#include <endian.h>
#include <sys/param.h>

#define CHUNK_TAG '\xfe'
#define OVERWRITES_AT (CHUNKED_HEAD - 8u)
#define UNDO_HEAD 6u

struct slice chunk_key(char room[CHUNK_KEY_BYTES], uint64_t generation,
		       size_t index)
{
	uint32_t name = htobe32((uint32_t)index);

	(void)subkey_prefix(room, generation);
	room[SUBKEY_HEAD] = CHUNK_TAG;
	memcpy(room + SUBKEY_HEAD + 1, &name, sizeof(name));
	return slice_of(room, CHUNK_KEY_BYTES);
}

size_t chunk_index(struct slice key)
{
	uint32_t name;

	if (key.len != CHUNK_KEY_BYTES || !key_is_subkey(key) ||
	    key.data[SUBKEY_HEAD] != CHUNK_TAG)
		return SIZE_MAX;
	memcpy(&name, key.data + SUBKEY_HEAD + 1, sizeof(name));
	return be32toh(name);
}

void chunk_copy(char *to, size_t offset, size_t len, size_t index,
		struct slice chunk)
{
	size_t start = index * CHUNK_BYTES, from = MAX(start, offset);
	size_t end = MIN(start + CHUNK_BYTES, offset + len);
	size_t stored = MAX(from, MIN(end, start + chunk.len));

	if (from < stored)
		memcpy(to + (from - offset), chunk.data + (from - start),
		       stored - from);
	if (stored < end)
		memset(to + (stored - offset), 0, end - stored);
}

/* Takes an entry off the undo log; false: it has no whole one. */
bool chunked_take_undo(struct slice *log, size_t *offset, struct slice *bytes)
{
	struct slice head;

	if (!bytes_take(log, UNDO_HEAD, &head))
		return false;
	*offset = get_le32(head.data);
	return bytes_take(log, get_le16(head.data + 4), bytes);
}

/* Appends the whole entries that fit. */
static char *keep_undo(char *to, const char *end, struct slice log)
{
	struct slice rest = log, bytes;
	size_t kept = 0, offset;

	while (chunked_take_undo(&rest, &offset, &bytes) &&
	       log.len - rest.len <= (size_t)(end - to))
		kept = log.len - rest.len;
	return mempcpy(to, log.data, kept);
}

struct slice chunked_head(char room[CHUNKED_HEAD_MAX], struct slice old,
			  uint64_t generation, size_t len, size_t offset,
			  struct slice replaced)
{
	char *at = room + CHUNKED_HEAD;

	memset(room, 0, CHUNKED_HEAD);
	put_le64(room + 1, generation);
	put_le64(room + TYPED_HEAD, len);
	if (old.len == 0)
		return slice_of(room, CHUNKED_HEAD);
	put_le64(room + OVERWRITES_AT,
		 get_le64(old.data + OVERWRITES_AT) + (replaced.len != 0));
	if (UNDO_HEAD + replaced.len > CHUNK_UNDO_MAX)
		return slice_of(room, CHUNKED_HEAD);
	if (replaced.len != 0) {
		put_le32(at, (uint32_t)offset);
		put_le16(at + 4, (uint16_t)replaced.len);
		at = mempcpy(at + UNDO_HEAD, replaced.data, replaced.len);
	}
	at = keep_undo(at, room + CHUNKED_HEAD_MAX,
		       slice_from(old, CHUNKED_HEAD));
	return slice_of(room, (size_t)(at - room));
}

uint64_t chunked_overwrites(struct slice head)
{
	return get_le64(head.data + OVERWRITES_AT);
}

bool chunked_only_grew(struct slice head)
{
	return get_le64(head.data + OVERWRITES_AT) == 0;
}

bool chunked_roll_back(char *bytes, struct slice now, struct slice old)
{
	struct slice log = slice_from(now, CHUNKED_HEAD), replaced;
	size_t len = chunked_length(old), offset;

	for (uint64_t n = get_le64(now.data + OVERWRITES_AT) -
			  get_le64(old.data + OVERWRITES_AT);
	     n != 0; n--) {
		if (!chunked_take_undo(&log, &offset, &replaced))
			return false;
		if (bytes != NULL && offset < len)
			memcpy(bytes + offset, replaced.data,
			       MIN(replaced.len, len - offset));
	}
	return len <= chunked_length(now);
}
