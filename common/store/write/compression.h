/*
 * compression.h - the writing side of store/compression.h.
 */
#ifndef STORE_WRITE_COMPRESSION_H
#define STORE_WRITE_COMPRESSION_H

#include "store/write/write.h"

/* Compresses an item for the segment, if the store does so. Its value then
 * lasts until the next call. */
void store_compress(struct store *s, struct stored_item *item);

/* Appends the setting, and the dictionary unless that is empty. `converts`: all
 * older segments are to be converted. */
[[nodiscard]] int compression_set(struct store *s, bool on,
				  struct slice dictionary, bool converts);

/* Writes what is due, repairs damaged copies, and drops unused dictionaries. */
void compression_step(struct store *s);

/* Appends the contents of the copy file (store/copies.h): the setting, the
 * dictionaries, and the proposed one with version 0. KV_EDAMAGED. */
[[nodiscard]] int compression_copy(const struct compression *c,
				   struct buf *out);
/* A hash of those contents; 0 if there are none, or they are not committed. */
uint64_t compression_signature(struct store *s);

/* Whether the setting can no longer be rolled back. */
bool compression_is_settled(struct store *s);

/* Whether the segment is worth compacting for the setting alone. */
bool segment_needs_converting(struct store *s, const struct segment *seg);

void compression_release(struct compression *c);

#endif
