/*
 * convert.h - makes the items that compaction copies agree with the store's
 * setting of compression.
 */
#ifndef STORE_CONVERT_H
#define STORE_CONVERT_H

#include "store/store_internal.h"

/* Zeroed at first. Compaction's thread uses it. */
struct converter {
	struct compression_setting setting; /* version 0: it does nothing */
	struct dictionaries dictionaries;
	struct compressor compressor;
	struct decompressor decompressor;
	uint64_t may_grow; /* bytes */
	bool has_failed;
	struct buf item;
};

void converter_init(struct converter *v, struct store *s);
void converter_release(struct converter *v);

/* Returns the bytes to copy, `at` or others until the next call, and updates
 * the item. One that cannot be converted stays as it is. */
const char *converter_run(struct converter *v, const struct segment *from,
			  const char *at, struct stored_item *item);

#endif
