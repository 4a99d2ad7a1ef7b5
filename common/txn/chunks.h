/*
 * chunks.h - the layout of a chunked string: a large one that is written in
 * part. strings.h reads and writes it in a transaction.
 *
 * It is a typed item (typed.h) of type 0, whose head is
 *
 *	0 (1), generation (8), length (8), 0 (1), overwrites (8), undo log
 *
 * Every CHUNK_BYTES of the string are one subkey, without its trailing zeros.
 *
 * The log has only the chunks that a write changed, but subscribers get whole
 * values. So the head counts the writes that replaced bytes, and keeps what the
 * last ones replaced, newest first: offset (4), length (2), bytes.
 */
#ifndef TXN_CHUNKS_H
#define TXN_CHUNKS_H

#include "txn/typed.h"

#define CHUNK_BYTES 2048u
#define CHUNK_KEY_BYTES (SUBKEY_HEAD + 5u)
#define CHUNK_UNDO_MAX 512u
#define CHUNKED_HEAD_MAX (CHUNKED_HEAD + CHUNK_UNDO_MAX)

static inline bool item_is_chunked(const struct item *item)
{
	return item->typed && head_is_chunked(item->value);
}

static inline bool item_is_collection(const struct item *item)
{
	return item->typed && !head_is_chunked(item->value);
}

static inline size_t chunked_length(struct slice head)
{
	return get_le64(head.data + TYPED_HEAD);
}

/* Of a string in either form. */
static inline size_t item_length(const struct item *item)
{
	return item_is_chunked(item) ? chunked_length(item->value)
				     : item->value.len;
}

static inline size_t chunk_count(size_t len)
{
	return (len + CHUNK_BYTES - 1) / CHUNK_BYTES;
}

struct slice chunk_key(char room[CHUNK_KEY_BYTES], uint64_t generation,
		       size_t index);

/* SIZE_MAX if the key is not of that form. */
size_t chunk_index(struct slice key);

/* Copies what a chunk has of the `len` bytes at `offset` of its string. `to` is
 * where those bytes go. */
void chunk_copy(char *to, size_t offset, size_t len, size_t index,
		struct slice chunk);

/* The head after a write; `old` is empty for a new generation. `replaced` were
 * at `offset`; its data is not read if it is longer than CHUNK_UNDO_MAX. */
struct slice chunked_head(char room[CHUNKED_HEAD_MAX], struct slice old,
			  uint64_t generation, size_t len, size_t offset,
			  struct slice replaced);

uint64_t chunked_overwrites(struct slice head);

/* Takes the newest entry off an undo log, with the bytes that were replaced.
 * False: there is none. */
bool chunked_take_undo(struct slice *log, size_t *offset, struct slice *bytes);

/* Whether no write up to that head has replaced bytes. */
bool chunked_only_grew(struct slice head);

/* `bytes` are the first chunked_length(old) of the string with the head `now`.
 * Makes them the value with the head `old`; false: that is no longer known.
 * With `bytes` NULL it only checks. */
bool chunked_roll_back(char *bytes, struct slice now, struct slice old);

#endif
