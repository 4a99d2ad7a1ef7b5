/*
 * strings.h - parts of strings, at a cost that follows the part.
 *
 * A string becomes chunked (chunks.h) with the first write that would leave
 * CHUNKED_MIN of its bytes unchanged, and stays so until it is replaced. Where
 * the back end cannot store chunks, or has no memory for their keys, a write
 * stores the whole value.
 *
 * Bytes that were read from chunks last until txn_return_lent().
 */
#ifndef TXN_STRINGS_H
#define TXN_STRINGS_H

#include "txn/chunks.h"
#include "txn/txn.h"

#define CHUNKED_MIN (16u << 10)

/* As txn_get(), but a chunked string is left as its head. Use item_length() and
 * the functions below on it. */
static inline bool txn_get_string(struct txn *t, struct slice key,
				  struct item *item)
{
	return txn_get_any(t, key, item) &&
	       (!item_is_collection(item) || txn_refuse_type(t, key));
}

/* What the string has of the `len` bytes at `offset`. Empty if txn.failed. */
struct slice txn_read_at(struct txn *t, const struct item *string,
			 size_t offset, size_t len);

/* Replaces the head of a chunked string by its value. False: txn.failed. */
bool txn_load_string(struct txn *t, struct item *item);

/*
 * Writes `bytes` at `offset` of the key's string; a gap is filled with zeros.
 * `old` is what txn_get_string() has just returned for the key, or has an empty
 * value; its expiry time is used. The result must not be longer than
 * KV_VALUE_MAX. Errors as txn_set(), or of reading a chunk; KV_ENOMEM if the
 * result would be too long to read within the memory limit.
 */
int txn_write_at(struct txn *t, struct slice key, const struct item *old,
		 size_t offset, struct slice bytes);

#endif
