/*
 * store_fuzz.c - the files of a store, with anything in them. Most damage ends
 * at a checksum; here those are made right, so that what is behind them is
 * tried.
 *
 * The first byte says what the rest is: the items of a segment's only record,
 * a block of its index, its manifest, or what is changed in an index of several
 * blocks that was right; and whether the store is first opened for a few
 * requests or as a server does. That may be refused, but not because of an
 * index. If it is not, every key can be asked for, the store can be written to
 * and put in order, and it opens again.
 */
#include "items.h"

#include "check/simfs/simfs.h"
#include "exec/exec.h"
#include "segment/key_filter.h"
#include "segment/manifest.h"
#include "segment/segment.h"
#include "segment/segment_index.h"
#include "segment/segment_writer.h"
#include "store/store.h"
#include "store/store_internal.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define DIR "/db"
#define ID 7u
#define ON_DEMAND 128u /* in the first byte */
#define KEYS 48u       /* of the index of several blocks */
#define KEY_LEN 200u
#define BLOCKS_MAX 8u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static void write_file(struct simfs *sim, const char *path, const void *bytes,
		       size_t len)
{
	demand(fs_replace(simfs_fs(sim), DIR, path, bytes, len) == 0);
}

static void write_format(struct simfs *sim)
{
	char text[FORMAT_TEXT_MAX];

	demand(fs_mkdir(simfs_fs(sim), DIR) == 0);
	write_file(sim, DIR "/kv.format", text,
		   directory_format(&(struct identity){.id = ID}, 1, text));
}

/* A sealed segment with one record of these items. */
static void write_segment(struct simfs *sim, const char *items, size_t len,
			  const char *manifest)
{
	uint64_t seed = segment_seed(ID, 1);
	size_t room = (len + 7) / 8 * 8;
	struct segment_header header = {
		.store_id = ID,
		.number = 1,
		.size = SEGMENT_RECORDS_AT + RECORD_HEADER + room,
		.compacted = true,
	};
	struct segment_seal seal = {.end = header.size, .records = 1};
	struct record record = {.length = (uint32_t)room, .version = 9};
	struct manifest m = {.number = 1};
	char *file = calloc(1, header.size);
	char *at = file + SEGMENT_RECORDS_AT;
	uint64_t digest = 0, left = room;
	struct stored_item item;

	demand(file != NULL);
	memcpy(at + RECORD_HEADER, items, len);
	record.count = items_sum(at + RECORD_HEADER, room);
	for (uint32_t i = 0; i < record.count; i++) {
		const char *p = at + RECORD_HEADER + (room - left);

		demand(item_decode(p, left, &item));
		digest = item_digest(p, digest);
		left -= item.size;
	}
	record_encode(at, &record, digest);
	record_seal(at, seed, SEGMENT_RECORDS_AT);
	segment_header_encode(file, &header);
	segment_seal_encode(file + SEGMENT_SEAL_AT, &seal, seed);
	manifest_encode(file + SEGMENT_MANIFEST_AT, &m, seed);
	if (manifest != NULL)
		memcpy(file + SEGMENT_MANIFEST_AT, manifest, MANIFEST_SIZE);
	write_file(sim, DIR "/0000000000000001.log", file, header.size);
	free(file);
}

static void sum(char *at, size_t from, size_t len, size_t to)
{
	put_le64(at + to,
		 XXH3_64bits_withSeed(at + from, len, segment_seed(ID, 1)));
}

/* The only record: the place of its header, its checksum and its end. */
static void name_last_record(struct simfs *sim, char *header)
{
	struct file *log;

	demand(fs_open(simfs_fs(sim), DIR "/0000000000000001.log", FS_READ,
		       &log) == 0);
	put_le64(header + 56, SEGMENT_RECORDS_AT);
	demand(file_pread(log, header + 64, 8, SEGMENT_RECORDS_AT) == 8);
	file_close(log);
}

/* One block with anything in it, as the index of the segment above. */
static void write_index(struct simfs *sim, const uint8_t *data, size_t size,
			uint64_t end)
{
	uint32_t count = size > 0 ? data[0] : 0;
	size_t len = (size + 7) / 8 * 8, lines = key_filter_lines(count);
	size_t total = 104 + 16 + len + KEY_FILTER_LINE * lines + 8;
	char *file = calloc(1, total);

	demand(file != NULL);
	memcpy(file + 120, data, size);
	put_le32(file + 104 + 8, (uint32_t)len);
	put_le32(file + 104 + 12, count);
	sum(file, 104 + 8, 8 + len, 104);
	put_le32(file + total - 8, 13); /* the block is at 104 */
	memcpy(file, "kvindex", 8);
	put_le64(file + 8, 1);
	put_le64(file + 16, end);
	put_le64(file + 24, count);
	put_le64(file + 32, total);
	put_le64(file + 40, 1);
	put_le64(file + 48, 9);
	name_last_record(sim, file);
	sum(file, total - 8, 8, 72);
	put_le64(file + 80, lines); /* damaged: they hide nothing */
	sum(file, 0, 96, 96);
	write_file(sim, DIR "/0000000000000001.idx", file, total);
	free(file);
}

/* A segment of many items, and its index as the store makes it: into `file`,
 * whose length is returned. */
static size_t make_index(struct simfs *sim, char *file, size_t room)
{
	char items[KEYS * (ITEM_HEAD + KEY_LEN)], key[KEY_LEN];
	struct segment_index *ix;
	struct segment *seg;
	uint64_t size, records;
	struct file *f;

	memset(key, 'k', sizeof(key));
	for (unsigned i = 0; i < KEYS; i++) {
		struct stored_item item = {.key = slice_of(key, KEY_LEN),
					   .version = i + 1};

		key[1] = (char)('0' + i);
		item_encode(items + i * (ITEM_HEAD + KEY_LEN), &item);
	}
	write_segment(sim, items, sizeof(items), NULL);
	demand(segment_open(simfs_fs(sim), DIR, 1, ID, false, &seg) == 0);
	demand(segment_make_index(simfs_fs(sim), DIR, seg, &records, &ix) == 0);
	segment_index_close(ix);
	segment_free(seg);
	demand(fs_open(simfs_fs(sim), DIR "/0000000000000001.idx", FS_READ,
		       &f) == 0);
	demand(file_size(f, &size) == 0 && size <= room);
	demand(file_pread(f, file, size, 0) == (ssize_t)size);
	file_close(f);
	return size;
}

/* Each three bytes of the input change one of the index: where (2), how (1). */
static void write_changed_index(struct simfs *sim, const uint8_t *data,
				size_t size)
{
	char file[4 * KEYS * KEY_LEN];
	size_t total = make_index(sim, file, sizeof(file));
	size_t n = get_le64(file + 40), rows = total - 8 * n, at[BLOCKS_MAX];

	demand(n > 2 && n <= BLOCKS_MAX);
	for (size_t i = 0; i < n; i++)
		at[i] = 8 * (size_t)get_le32(file + rows + 8 * i);
	for (; size >= 3; data += 3, size -= 3)
		file[(data[0] + 256u * data[1]) % total] ^= (char)data[2];
	for (size_t i = 0; i < n; i++) {
		size_t len = get_le32(file + at[i] + 8);

		if (len <= total - at[i] - 16)
			sum(file, at[i] + 8, 8 + len, at[i]);
	}
	sum(file, rows, total - rows, 72);
	sum(file, 0, 80, 80);
	write_file(sim, DIR "/0000000000000001.idx", file, total);
}

static void write_any(struct simfs *sim, const uint8_t *data, size_t size)
{
	static const char pair[] = "\0\0\0\0\0\0\0\0\1\0\0\0\1\0\0\0"
				   "\5\0\0\0\0\0\0\0kv\0\0\0\0\0\0";
	char manifest[MANIFEST_SIZE] = {0};

	switch (data[0] % 4) {
	case 0:
		write_segment(sim, (const char *)data + 1, size - 1, NULL);
		break;
	case 1:
		write_segment(sim, pair, 32, NULL);
		write_index(sim, data + 1, size - 1,
			    SEGMENT_RECORDS_AT + RECORD_HEADER + 32);
		break;
	case 2:
		memcpy(manifest + 8, data + 1,
		       size - 1 < sizeof(manifest) - 8 ? size - 1
						       : sizeof(manifest) - 8);
		sum(manifest, 8, MANIFEST_SIZE - 8, 0);
		write_segment(sim, pair, 32, manifest);
		break;
	case 3:
		write_changed_index(sim, data + 1, size - 1);
		break;
	}
}

static void ask(struct store *s, enum op op, struct change *c)
{
	struct slice key = slice_str("k");
	struct request req = {.op = op,
			      .keys = &key,
			      .nkeys = 1,
			      .changes = c,
			      .nchanges = c != NULL,
			      .has_range = op == OP_SCAN};
	struct reply reply;

	store_execute(s, &req, &reply);
}

static int open_store(struct simfs *sim, bool on_demand, struct store **s)
{
	struct store_options o = {.fs = simfs_fs(sim),
				  .segment_min = 8192,
				  .segment_max = 8192,
				  .role = on_demand ? STORE_WRITER
						    : STORE_SERVER};

	return store_open(s, DIR, &o);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct change c = {.key = slice_str("k"), .value = slice_str("new")};
	struct store_check_report report;
	struct simfs *sim;
	struct store *s;

	if (size == 0 || size > 4096)
		return 0;
	sim = simfs_new(1 << 20);
	demand(sim != NULL);
	write_format(sim);
	write_any(sim, data, size);
	demand(store_check(DIR, simfs_fs(sim), &report) <= 0);
	for (unsigned i = 0; i < 2; i++) {
		bool on_demand = (data[0] & ON_DEMAND) != 0;

		if (open_store(sim, on_demand == (i == 0), &s) != 0) {
			/* An index can be made again. */
			demand(data[0] % 4 != 1 && data[0] % 4 != 3);
			break;
		}
		ask(s, OP_GET, NULL);
		ask(s, OP_SCAN, NULL);
		ask(s, OP_INFO, NULL);
		ask(s, OP_SET, &c);
		(void)store_maintain(s);
		(void)store_close(s);
	}
	simfs_free(sim);
	return 0;
}
