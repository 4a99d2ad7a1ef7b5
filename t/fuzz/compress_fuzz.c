/*
 * compress_fuzz.c - compressed values, and the entries of a compact index.
 *
 * The input is tried as a dictionary, as a stored value and as a block of
 * entries. As a plain value, it must come back unchanged.
 */
#include "segment/compress.h"
#include "segment/index_entry.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static void try_value(struct slice bytes, unsigned flags,
		      const struct dictionaries *set)
{
	struct stored_item item = {.value = bytes,
				   .flags = flags | ITEM_COMPRESSED};
	size_t len = item_plain_length(&item);
	struct decompressor d = {0};
	struct compressor c = {0};

	if (item_decompress(&d, set, &item, NULL) == 0)
		demand(item.value.len == len && len <= COMPRESS_MAX);
	item = (struct stored_item){.value = bytes, .flags = flags};
	if (item_compress(&c, set->slots[0], &item))
		demand(item.value.len < bytes.len &&
		       item_decompress(&d, set, &item, NULL) == 0);
	demand(slice_eq(item.value, bytes) && item.flags == flags);
	compressor_release(&c);
	decompressor_release(&d);
}

static void try_entries(struct slice bytes)
{
	struct index_coder coder;
	struct buf last = {0};

	(void)index_entry_first_key(FORMAT_4, bytes);
	index_coder_begin(&coder, FORMAT_4);
	while (index_entry_take(&coder, &bytes)) {
		demand(slice_cmp(buf_slice(&last), coder.last.key) < 0);
		buf_clear(&last);
		buf_append_slice(&last, coder.last.key);
	}
	buf_release(&last);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct slice bytes = slice_of(data, size);
	struct dictionaries set = {0};

	try_entries(bytes);
	try_value(bytes, 0, &set);
	if (dictionaries_add(&set, slice_of(data, size / 2)) == 0)
		try_value(bytes, ITEM_TYPED, &set);
	dictionaries_keep(&set, 0);
	return 0;
}
