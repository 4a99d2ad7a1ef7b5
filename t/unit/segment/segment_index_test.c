/*
 * segment_index_test.c - the index of a segment by itself: what it finds, and
 * what it says when it is damaged.
 */
#include "check/simfs/simfs.h"
#include "segment/key_filter.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <stdcountof.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define DIR "/db"
#define KEYS 3000u

static struct simfs *sim;
static const struct segment *seg;
static unsigned format = FORMAT_3;
static uint64_t seed; /* of its checksums */

/* Every other number is a key; some are long, and one fills a block. */
static struct slice key_of(unsigned i, char text[6000])
{
	size_t len = (size_t)snprintf(text, 32, "%08u", i);

	if (i == 1000)
		memset(text + len, 'x', 5000);
	return slice_of(text, i == 1000 ? len + 5000 : len);
}

static void begin(void)
{
	struct store_options o = {.fs = NULL, .create = true};
	struct store_task *task;
	char text[6000];

	sim = simfs_new(0);
	CHECK(sim != NULL);
	o.fs = simfs_fs(sim);
	o.segment_min = o.segment_max = 1 << 18;
	CHECK_INT(store_open(&s, DIR, &o), 0);
	s->segs.format = format;
	for (unsigned i = 0; i < 2 * KEYS; i += 2) {
		struct change c = {.key = key_of(i, text),
				   .value = slice_of(text, 60),
				   .expires_ms = i % 6 == 0 ? UINT64_MAX : 0};
		struct request req = {
			.op = OP_SET, .changes = &c, .nchanges = 1};

		CHECK_INT(execute(&req).code, 0);
	}
	CHECK_INT(store_sync(s), 0);
	while ((task = store_task_begin(s)) != NULL) {
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
	}
	seg = s->segs.slots[0];
	CHECK(seg->index != NULL);
	seed = seg->seed;
}

static void end(void)
{
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static unsigned unsure;

/* Looks for every step-th of the keys that are there and those between; how
 * many it could not tell of. */
static unsigned find_some(unsigned step)
{
	unsigned there = (unsigned)segment_index_count(seg->index);
	unsigned damaged = 0;
	struct index_reader finger = {.ix = NULL};
	struct index_entry e;
	char text[6000];

	for (unsigned i = 0; i < 2 * there + 2; i += step) {
		struct slice key = key_of(i, text);
		int unmapped = segment_index_look_up(seg->index, seg, key, &e);
		int r;

		/* That one may have to leave it to the other. */
		CHECK(unmapped == KV_EDAMAGED ||
		      unmapped == (i % 2 == 0 && i < 2 * there));
		if (unmapped == 1)
			CHECK(slice_eq(e.key, key) && e.version == i / 2 + 1);
		unsure += unmapped == KV_EDAMAGED;
		r = segment_index_find_next(&finger, seg->index, key, &e);
		CHECK(r == KV_EDAMAGED || r == (i % 2 == 0 && i < 2 * there));
		CHECK(r != 1 ||
		      (slice_eq(e.key, key) && e.version == i / 2 + 1));
		damaged += r == KV_EDAMAGED;
		r = segment_index_find(seg->index, key, &e);
		if (r == KV_EDAMAGED) {
			damaged++;
			continue;
		}
		CHECK_INT(r, i % 2 == 0 && i < 2 * there);
		if (r == 1)
			CHECK(slice_eq(e.key, key) && e.version == i / 2 + 1);
	}
	return damaged;
}

static void every_key_is_found_and_no_other(void)
{
	begin();
	CHECK(segment_index_count(seg->index) > 1000);
	CHECK_INT(segment_index_version(seg->index),
		  segment_index_count(seg->index));
	unsure = 0;
	CHECK_INT(find_some(1), 0);
	/* The long key, and one in a hundred that lies between two blocks. */
	CHECK(unsure < 10);
	CHECK_INT(find_some(7) + find_some(301), 0);
	end();
}

/* It keeps most of the others from being searched for. */
static void the_filter_knows_most_that_are_not_there(void)
{
	unsigned passed = 0;
	char text[6000];

	begin();
	CHECK(segment_index_filter_is_sound(seg->index));
	for (unsigned i = 1; i < 20000; i += 2)
		passed += segment_index_may_have(seg->index, key_of(i, text));
	CHECK(passed < 300);
	end();
}

static void a_damaged_block_says_so_and_misleads_nobody(void)
{
	char *path = segment_path(DIR, 1, SEGMENT_INDEX);
	uint64_t bytes;
	unsigned said = 0;

	begin();
	CHECK(path != NULL);
	bytes = segment_index_bytes(seg->index);
	/* Header and directory are verified when it is opened. */
	for (uint64_t at = 104; at < bytes - 8 * (bytes / 3000); at += 11) {
		CHECK_INT(simfs_damage(sim, path, at, 0x41), 0);
		said += find_some(97) != 0;
		CHECK_INT(simfs_damage(sim, path, at, 0x41), 0);
	}
	CHECK(said > 100);
	free(path);
	end();
}

/* ---- wrong, with right checksums ---- */

static void sum(char *at, const char *from, size_t len)
{
	put_le64(at, XXH3_64bits_withSeed(from, len, seed));
}

/* Changes a byte of an entry in the middle of the second block. */
static void forge(const char *path, size_t field, char change)
{
	struct fs *fs = simfs_fs(sim);
	struct file *f;
	uint64_t size;
	char *b, *block, *at;

	CHECK_INT(fs_open(fs, path, FS_READ, &f), 0);
	CHECK_INT(file_size(f, &size), 0);
	b = malloc(size);
	CHECK(b != NULL);
	CHECK_INT(file_pread(f, b, size, 0), (long)size);
	file_close(f);
	block = b + 8 * (size_t)get_le32(b + size - 8 * get_le64(b + 40) + 8);
	at = block + 16;
	for (unsigned i = 0; i < 20; i++)
		at += 20 + (at[3] & ITEM_TTL ? 8u : 0u) +
		      (get_le32(at) & 0xffffff);
	at[field] ^= change;
	sum(block, block + 8, 8 + get_le32(block + 8));
	CHECK_INT(fs_replace(fs, DIR, path, b, size), 0);
	free(b);
}

static size_t count_items(bool on_demand)
{
	struct store_options o = {.fs = simfs_fs(sim),
				  .role = on_demand ? STORE_READER
						    : STORE_SERVER};
	struct request req = {.op = OP_SCAN, .has_range = true};
	struct reply r;
	size_t n;

	req.range.limit = 900; /* not so many that all is read at once */
	CHECK_INT(store_open(&s, DIR, &o), 0);
	r = execute(&req);
	CHECK_INT(r.code, 0);
	n = r.nitems;
	for (size_t i = 0; i < n; i++) {
		char text[6000];

		CHECK(slice_eq(r.items[i].key, key_of(2 * (unsigned)i, text)));
	}
	if (!on_demand)
		CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	return n;
}

/* The segment has the last word: the index is made again from it. */
static void an_entry_that_cannot_be_true_is_not_believed(void)
{
	static const struct {
		size_t field; /* offset in the entry */
		char change;
	} forged[] = {
		{0, 1},	      /* the key's length */
		{7, 0x40},    /* the item's size */
		{11, 0x40},   /* its place: behind the end */
		{19, 0x40},   /* its version */
		{20, 0x40},   /* the key: behind all others */
		{20, 0x10},   /* in front of them */
		{20, '\x80'}, /* no digit */
	};
	char *path = segment_path(DIR, 1, SEGMENT_INDEX);
	struct store_check_report report = {0};

	CHECK(path != NULL);
	for (size_t i = 0; i < countof(forged); i++) {
		begin();
		CHECK_INT(store_close(s), 0);
		forge(path, forged[i].field, forged[i].change);
		CHECK_INT(count_items(true), 900);
		CHECK_INT(count_items(false), 900);
		CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
		simfs_free(sim);
	}
	free(path);
}

static void a_line_of_a_filter_hides_no_key_of_another_line(void)
{
	char filter[2 * KEY_FILTER_LINE] = {0};

	key_filter_seal(filter, 2, 7);
	CHECK(!key_filter_may_have(filter, 0, slice_str("key"), 7));
	CHECK(key_filter_may_have(filter, 1, slice_str("key"), 7));
	key_filter_seal(filter, 1, 6); /* as older releases did with seed 7 */
	CHECK(key_filter_is_sound(filter, 0, 7));
}

static void write_index(size_t memory, struct buf *out)
{
	char *path = segment_path(DIR, seg->header.number, SEGMENT_INDEX);
	struct fs *fs = simfs_fs(sim);
	uint64_t records, size;
	struct file *f;

	CHECK_INT(segment_index_write(fs, DIR, seg, memory, &records), 0);
	CHECK_INT(records, seg->records);
	CHECK_INT(fs_open(fs, path, FS_READ, &f), 0);
	CHECK_INT(file_size(f, &size), 0);
	CHECK_INT(file_pread(f, buf_reserve(out, size), size, 0), size);
	buf_advance(out, size);
	file_close(f);
	free(path);
}

/* Scattered keys, most of them overwritten, for an index of over 1 MiB. */
static void the_index_is_the_same_however_little_memory_it_gets(void)
{
	struct store_options o = {.create = true, .segment_min = 8 << 20};
	struct buf at_once = {0}, in_passes = {0};
	char key[256];

	sim = simfs_new(o.segment_min);
	o.fs = simfs_fs(sim);
	CHECK_INT(store_open(&s, DIR, &o), 0);
	for (unsigned i = 0; i < 20000; i++) {
		snprintf(key, sizeof(key), "%0200u", i * 7919 % 7000);
		CHECK_INT(set(key, "v"), 0);
	}
	CHECK_INT(store_sync(s), 0);
	seg = s->segs.slots[0];
	write_index(SIZE_MAX, &at_once);
	write_index(0, &in_passes);
	CHECK(at_once.len > FS_SYNC_BYTES);
	CHECK(slice_eq(buf_slice(&at_once), buf_slice(&in_passes)));
	buf_release(&at_once);
	buf_release(&in_passes);
	end();
}

static void a_compact_index_is_smaller_and_as_sure(void)
{
	format = FORMAT_4;
	begin();
	CHECK(segment_index_bytes(seg->index) <
	      16 * segment_index_count(seg->index));
	end();
	every_key_is_found_and_no_other();
	a_damaged_block_says_so_and_misleads_nobody();
	format = FORMAT_3;
}

TEST_MAIN(T_FULL(a_compact_index_is_smaller_and_as_sure),
	  T(the_index_is_the_same_however_little_memory_it_gets),
	  T(a_line_of_a_filter_hides_no_key_of_another_line),
	  T(every_key_is_found_and_no_other),
	  T(the_filter_knows_most_that_are_not_there),
	  T_FULL(a_damaged_block_says_so_and_misleads_nobody),
	  T(an_entry_that_cannot_be_true_is_not_believed))
