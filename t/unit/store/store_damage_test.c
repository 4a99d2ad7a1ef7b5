/*
 * store_damage_test.c - a store whose files are not what was written: every bit
 * flipped, every file gone. It may say so; it must never answer wrongly.
 *
 * KV_DAMAGE_STRIDE=1 flips every bit there is; by default one in 101.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "segment/format.h"
#include "store/access/access.h"
#include "store/repair/scrub.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>
#include <stdlib.h>

#define KEYS 40u
#define DIR "/db"
#define BASE_MS 1000000u

static struct simfs *sim;
static uint64_t now;
static unsigned current[KEYS]; /* which value each key has; 0: none */

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static int open_in(struct simfs *where, bool read_only, struct store **out)
{
	struct store_options o = {
		.fs = simfs_fs(where),
		.now_ms = read_now,
		.segment_min = 8192,
		.segment_max = 16384,
		.create = true,
		.role = read_only ? STORE_INSPECTOR : STORE_SERVER,
		.scrub_rate = UINT64_MAX, /* as fast as it can */
	};

	return store_open(out, DIR, &o);
}

static char *key_name(unsigned key, char name[16])
{
	snprintf(name, 16, "key%02u", key);
	return name;
}

/* Values of many lengths, each of them once. */
static struct slice value_of(unsigned key, unsigned number)
{
	static char text[512];
	size_t len = (key * 37 + number * 101) % 400 + 8;

	snprintf(text, sizeof(text), "%03u.%03u", key, number);
	memset(text + 7, 'a' + (int)(number % 26), len - 7);
	return slice_of(text, len);
}

static void put(unsigned key, unsigned number, uint64_t expires_ms)
{
	char name[16];

	CHECK_INT(
		set_ttl(key_name(key, name), value_of(key, number), expires_ms),
		0);
	current[key] = number;
}

/* Values overwritten, deleted, expired, in batches; sealed, compacted and
 * active segments. */
static void make_store(void)
{
	char name[16];

	now = BASE_MS;
	sim = simfs_new(0);
	CHECK(sim != NULL);
	memset(current, 0, sizeof(current));
	CHECK_INT(open_in(sim, false, &s), 0);
	for (unsigned n = 1; n <= 8; n++) {
		for (unsigned key = 0; key < KEYS; key += n)
			put(key, n, key % 5 == 0 ? BASE_MS + 5000 : 0);
		CHECK_INT(store_sync(s), 0);
		if (n % 3 == 0) {
			CHECK_INT(del(key_name(n, name)), 1);
			current[n] = 0;
		}
		CHECK_INT(store_maintain(s), 0);
	}
	put(1, 9, BASE_MS + 10);
	now += 20;
	current[1] = 0;
	CHECK_INT(store_expire(s, 10), 1);
	put(2, 9, 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	s = NULL;
}

static void end(void)
{
	if (s != NULL)
		CHECK_INT(store_close(s), 0);
	s = NULL;
	simfs_free(sim);
}

/* ---- what is answered ---- */

static unsigned right, refused;

static void read_one(unsigned key)
{
	char name[16];
	struct reply r = get(key_name(key, name));

	if (r.code != 0) {
		CHECK_INT(r.code, KV_EDAMAGED);
		CHECK(strstr(r.message, name) != NULL);
		refused++;
		return;
	}
	CHECK_INT(r.items[0].found, current[key] != 0);
	if (current[key] != 0)
		CHECK(slice_eq(r.items[0].value, value_of(key, current[key])));
	right++;
}

/* The keys that are there, in their order; of damaged ones the place counts. */
static void scan(void)
{
	struct request req = {.op = OP_SCAN, .has_range = true};
	struct reply r = execute(&req);
	char name[16];
	size_t at = 0;

	CHECK_INT(r.code, 0);
	for (unsigned key = 0; key < KEYS; key++) {
		const struct item *item = &r.items[at];

		if (current[key] == 0)
			continue;
		CHECK(at++ < r.nitems);
		if (item->damaged)
			continue;
		CHECK(slice_eq(item->key, slice_str(key_name(key, name))));
		CHECK(slice_eq(item->value, value_of(key, current[key])));
	}
	CHECK_INT(at, r.nitems);
}

static void read_all(void)
{
	for (unsigned key = 0; key < KEYS; key++)
		read_one(key);
	scan();
}

/* ---- bits ---- */

struct names {
	char list[64][64];
	unsigned n;
};

static void note_name(void *arg, const char *name)
{
	struct names *names = arg;

	if (strstr(name, ".log") != NULL || strstr(name, ".idx") != NULL ||
	    strcmp(name, "kv.format") == 0)
		snprintf(names->list[names->n++], 64, DIR "/%s", name);
}

static void list_files(struct names *names)
{
	names->n = 0;
	CHECK_INT(fs_list(simfs_fs(sim), DIR, note_name, names), 0);
	CHECK(names->n >= 3 && names->n < 64);
}

/* Where the bytes of a file end that have a meaning. The last record of a store
 * that was closed only vouches for those before it; nothing vouches for it. */
static uint64_t meaning_end(const char *path)
{
	struct file *f;
	uint64_t size;
	char c = 0;

	CHECK_INT(fs_open(simfs_fs(sim), path, FS_READ, &f), 0);
	CHECK_INT(file_size(f, &size), 0);
	if (strstr(path, ".log") != NULL) {
		while (size > SEGMENT_RECORDS_AT &&
		       file_pread(f, &c, 1, size - 1) == 1 && c == 0)
			size--;
		/* One that is closed ends with a record without items. */
		size = (size + 7) / 8 * 8 - RECORD_HEADER;
	}
	file_close(f);
	return size;
}

static uint64_t stride(void)
{
	const char *text = getenv("KV_DAMAGE_STRIDE");

	return text != NULL ? strtoull(text, NULL, 10) : 101;
}

/* Called with one bit of one file flipped. */
static void each_flip(void (*fn)(void))
{
	struct names names;
	uint64_t flips = 0;

	list_files(&names);
	right = refused = 0;
	for (unsigned i = 0; i < names.n; i++) {
		uint64_t bits = 8 * meaning_end(names.list[i]);

		for (uint64_t bit = flips % stride(); bit < bits;
		     bit += stride()) {
			uint8_t mask = (uint8_t)(1u << bit % 8);

			CHECK_INT(
				simfs_damage(sim, names.list[i], bit / 8, mask),
				0);
			fn();
			CHECK_INT(
				simfs_damage(sim, names.list[i], bit / 8, mask),
				0);
			flips++;
		}
	}
	printf("# %llu bits flipped: %u answers were right, %u refused\n",
	       (unsigned long long)flips, right, refused);
	CHECK(flips > 1000);
}

static void check_and_read(void)
{
	struct store_check_report report;
	int r = store_check(DIR, simfs_fs(sim), &report);

	CHECK(r == KV_EDAMAGED || r == KV_EFORMAT);
	r = open_in(sim, true, &s);
	if (r != 0) {
		CHECK(r == KV_EDAMAGED || r == KV_EFORMAT);
		return;
	}
	read_all();
	CHECK_INT(store_close(s), 0);
	s = NULL;
}

static void a_flipped_bit_is_found_and_never_served(void)
{
	struct store_check_report report;

	make_store();
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	each_flip(check_and_read);
	CHECK(refused > 0);
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	end();
}

static void a_bit_that_flips_under_a_server_is_never_served(void)
{
	make_store();
	CHECK_INT(open_in(sim, true, &s), 0);
	each_flip(read_all);
	CHECK(refused > 0);
	end();
}

/* ---- the store goes on, and heals ---- */

static struct store *other; /* has the same, whole */

/* Flips a bit of the text, in each file that holds it. */
static void damage_text(struct slice value)
{
	struct names names;
	static char bytes[1 << 16];

	list_files(&names);
	for (unsigned i = 0; i < names.n; i++) {
		struct file *f;
		const char *at;
		ssize_t n;

		CHECK_INT(fs_open(simfs_fs(sim), names.list[i], FS_READ, &f),
			  0);
		n = file_pread(f, bytes, sizeof(bytes), 0);
		file_close(f);
		at = memmem(bytes, (size_t)n, value.data, value.len);
		if (at != NULL)
			CHECK_INT(simfs_damage(sim, names.list[i],
					       (uint64_t)(at - bytes) + 3, 1),
				  0);
	}
}

static void damage_value(unsigned key)
{
	damage_text(value_of(key, current[key]));
}

/* Puts a sound item of the same size in the place of that of key11, as a block
 * does that was meant for somewhere else. */
static void misplace(const char *key, uint64_t newer_by)
{
	struct stored_item item;
	struct segment *seg;
	char bytes[1024];
	uint64_t seq;
	location at;

	CHECK_INT(store_look_up(s, slice_str("key11"), &at, &item, &seq), 0);
	seg = store_segment(s, at);
	item.key = slice_str(key);
	item.version += newer_by;
	item_encode(bytes, &item);
	CHECK_INT(file_pwrite(seg->file, bytes, item.size, location_offset(at)),
		  0);
}

/* One that was never stored. */
static void make_item(unsigned key, unsigned number, struct buf *out)
{
	char name[16];
	struct stored_item item = {
		.key = slice_str(key_name(key, name)),
		.value = value_of(key, number),
		.version = 1000000,
	};

	buf_clear(out);
	CHECK(buf_reserve(out, item_size(&item)) != NULL);
	item_encode(out->data, &item);
	buf_advance(out, item_size(&item));
}

static void what_is_damaged_can_be_healed_overwritten_and_deleted(void)
{
	struct simfs *copy;
	struct buf item = {0};
	char name[16];

	make_store();
	copy = simfs_clone(sim);
	CHECK(copy != NULL);
	CHECK_INT(open_in(copy, true, &other), 0);
	CHECK_INT(open_in(sim, false, &s), 0);
	damage_value(7);
	damage_value(8);
	damage_value(11);
	CHECK_INT(get("key07").code, KV_EDAMAGED);
	CHECK_INT(get("key08").code, KV_EDAMAGED);
	CHECK_INT(get("key11").code, KV_EDAMAGED);
	CHECK_INT(store_damaged(s), 3);
	CHECK(slice_eq(store_damaged_key(s, 0), slice_str("key07")));
	CHECK_INT(store_item_bytes(s, slice_str("key07"), &item), KV_EDAMAGED);

	/* Another item does not fit in its place, nor does a damaged one. */
	CHECK_INT(store_item_bytes(other, slice_str("key09"), &item),
		  current[9] ? 0 : KV_ENOTFOUND);
	if (item.len != 0)
		CHECK_INT(store_heal(s, buf_slice(&item)), KV_ENOTFOUND);
	buf_clear(&item);
	CHECK_INT(store_item_bytes(other, slice_str("key07"), &item), 0);
	item.data[item.len / 2] ^= 1;
	CHECK_INT(store_heal(s, buf_slice(&item)), KV_EDATA);
	item.data[item.len / 2] ^= 1;
	/* A page that cannot be read can only be written as a whole. */
	simfs_inject(sim, &(struct simfs_fault){
				  .kind = SIMFS_FAIL,
				  .only = SIMFS_ONLY(SIMFS_PWRITE),
				  .nth = 1,
				  .error = EIO,
			  });
	CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	CHECK_INT(store_damaged(s), 2);
	read_one(7);

	/* Nor does another version of the same key and length. */
	make_item(11, current[11] + 400, &item);
	CHECK_INT(store_heal(s, buf_slice(&item)), KV_ENOTFOUND);
	CHECK_INT(get("key11").code, KV_EDAMAGED);

	put(8, 77, 0);
	CHECK_INT(store_damaged(s), 1);
	CHECK_INT(del(key_name(11, name)), 1);
	current[11] = 0;
	CHECK_INT(store_damaged(s), 0);
	refused = 0;
	read_all();
	CHECK_INT(refused, 0);
	CHECK_INT(store_maintain(s), 0);
	buf_release(&item);
	CHECK_INT(store_close(other), 0);
	simfs_free(copy);
	end();
}

static uint64_t info(const char *name)
{
	struct request req = {.op = OP_INFO};
	struct reply r = execute(&req);
	char text[32];

	for (size_t i = 0; i < r.ninfo; i++) {
		if (strcmp(r.info[i].name, name) != 0)
			continue;
		snprintf(text, sizeof(text), "%.*s", (int)r.info[i].text.len,
			 r.info[i].text.data);
		return strtoull(text, NULL, 10);
	}
	return UINT64_MAX;
}

/* Changes bytes all over each segment's index, but for its header. */
static void damage_indexes(void)
{
	struct names names;

	list_files(&names);
	for (unsigned i = 0; i < names.n; i++) {
		struct file *f;
		uint64_t size;

		if (strstr(names.list[i], ".idx") == NULL)
			continue;
		CHECK_INT(fs_open(simfs_fs(sim), names.list[i], FS_READ, &f),
			  0);
		CHECK_INT(file_size(f, &size), 0);
		file_close(f);
		for (uint64_t at = 100; at < size; at += 50)
			CHECK_INT(simfs_damage(sim, names.list[i], at, 1), 0);
	}
}

static void a_damaged_index_keeps_nothing_from_healing(void)
{
	struct simfs *copy;
	char name[16];
	struct buf item = {0};

	make_store();
	copy = simfs_clone(sim);
	CHECK(copy != NULL);
	CHECK_INT(open_in(copy, true, &other), 0);
	CHECK_INT(open_in(sim, false, &s), 0);
	damage_indexes();
	for (unsigned key = 0; key < KEYS; key++) {
		if (current[key] == 0)
			continue;
		damage_value(key);
		CHECK_INT(get(key_name(key, name)).code, KV_EDAMAGED);
		make_item(key, current[key] + 400, &item);
		CHECK_INT(store_heal(s, buf_slice(&item)), KV_ENOTFOUND);
		buf_clear(&item);
		CHECK_INT(store_item_bytes(other, slice_str(name), &item), 0);
		CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	}
	CHECK_INT(store_maintain(s), 0);
	refused = 0;
	read_all();
	CHECK_INT(refused, 0);
	buf_release(&item);
	CHECK_INT(store_close(other), 0);
	simfs_free(copy);
	end();
}

static void a_damaged_index_is_made_again_for_compaction(void)
{
	struct store_check_report report;
	int r = KV_EDAMAGED;

	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	damage_indexes();
	for (unsigned n = 20; n < 40; n++) {
		for (unsigned key = 0; key < KEYS; key += 2)
			put(key, n, 0);
		(void)store_maintain(s);
	}
	/* What failed is tried again, and may meet the next one. */
	for (unsigned i = 0; i < 4 && r != 0; i++) {
		now += 1000;
		r = store_maintain(s);
	}
	CHECK_INT(r, 0);
	CHECK(info("segments") < 8);
	refused = 0;
	read_all();
	CHECK_INT(refused, 0);
	/* The segments that were too full to be compacted. */
	for (unsigned key = 0; key < KEYS; key++)
		put(key, 40, 0);
	for (unsigned i = 0; i < 4; i++, now += 1000)
		r = store_maintain(s);
	CHECK_INT(r, 0);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	end();
}

/* It takes no part of such a page, only all of it. */
static void a_page_that_cannot_be_read_is_written_whole(void)
{
	struct simfs_fault fault = {.kind = SIMFS_FAIL,
				    .only = SIMFS_ONLY(SIMFS_PWRITE),
				    .nth = 1,
				    .error = EIO};
	struct buf item = {0};
	struct simfs *copy;

	make_store();
	copy = simfs_clone(sim);
	CHECK(copy != NULL);
	CHECK_INT(open_in(copy, true, &other), 0);
	CHECK_INT(open_in(sim, false, &s), 0);
	damage_value(7);
	CHECK_INT(get("key07").code, KV_EDAMAGED);
	CHECK_INT(store_item_bytes(other, slice_str("key07"), &item), 0);
	simfs_inject(sim, &fault);
	CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	CHECK_INT(simfs_fired(sim), 1);
	refused = 0;
	read_all();
	CHECK_INT(refused, 0);
	buf_release(&item);
	CHECK_INT(store_close(other), 0);
	simfs_free(copy);
	end();
}

static void scrub_all(void)
{
	uint64_t passes = info("scrub_passes");

	while (info("scrub_passes") == passes) {
		struct store_scrub *job = store_scrub_begin(s);

		if (job == NULL)
			continue; /* the pass has ended */
		store_scrub_run(job);
		store_scrub_end(s, job);
	}
}

static void a_scrub_finds_what_nobody_asked_for(void)
{
	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	scrub_all();
	CHECK_INT(info("scrub_last_found"), 0);
	CHECK_INT(info("scrub_last_ms"), now);
	damage_value(7);
	damage_value(13);
	CHECK_INT(info("damaged_items"), 0);
	scrub_all();
	CHECK(info("scrub_last_found") >= 1);
	CHECK_INT(info("damaged_items"), 2);
	CHECK_INT(info("scrub_mended"), 0);
	refused = 0;
	read_all();
	CHECK_INT(refused, 2);
	end();
}

/* The scrub reads 1 MiB at a time. One of these layouts ends a read between an
 * item's fixed header and its expiry time; "make sanitize" sees an over-read.
 */
static void a_scrub_reads_headers_that_span_two_reads(void)
{
	static const char filler[128];

	now = BASE_MS;
	for (size_t shift = 0; shift < sizeof(filler); shift += 8) {
		struct store_options o = {
			.now_ms = read_now,
			.segment_min = 2 << 20,
			.segment_max = 2 << 20,
			.create = true,
			.scrub_rate = UINT64_MAX,
		};

		sim = simfs_new(0);
		CHECK(sim != NULL);
		o.fs = simfs_fs(sim);
		CHECK_INT(store_open(&s, DIR, &o), 0);
		CHECK_INT(set_ttl("first", slice_of(filler, shift), 0), 0);
		for (unsigned i = 0; i < 30000; i++)
			CHECK_INT(set_ttl("key", slice_str("v"), now + 1), 0);
		CHECK_INT(store_sync(s), 0);
		scrub_all();
		CHECK_INT(info("scrub_last_found"), 0);
		end();
	}
}

/* Compaction replaces it although no other segment has followed. */
static void writes_continue_after_the_active_segment_is_deleted(void)
{
	struct store_check_report report;
	uint64_t number;
	char path[64];

	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	put(3, 10, 0);
	CHECK_INT(store_sync(s), 0);
	number = s->segs.active->header.number;
	snprintf(path, sizeof(path), DIR "/%016llx.log",
		 (unsigned long long)number);
	CHECK_INT(fs_unlink(simfs_fs(sim), path), 0);
	scrub_all();
	CHECK_INT(store_maintain(s), 0);
	CHECK(segments_numbered(&s->segs, number) == NULL);
	CHECK(s->segs.active == NULL);
	put(4, 10, 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	CHECK_INT(open_in(sim, false, &s), 0);
	refused = 0;
	read_all();
	CHECK_INT(refused, 0);
	end();
}

/* Nobody can give back what was overwritten. */
static void what_is_damaged_but_dead_goes_with_its_segment(void)
{
	struct store_check_report report;
	char name[16];

	make_store();
	for (unsigned key = 0; key < KEYS; key++) {
		unsigned live = current[key];

		for (current[key] = 1; current[key] <= 8; current[key]++)
			if (current[key] != live)
				damage_value(key);
		current[key] = live;
	}
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), KV_EDAMAGED);
	CHECK_INT(open_in(sim, false, &s), 0);
	for (unsigned i = 0; i < 4 * KEYS; i++) { /* the segment gets full */
		CHECK_INT(set(key_name(99, name), "a value that is replaced"),
			  0);
		CHECK_INT(store_sync(s), 0);
	}
	CHECK_INT(store_maintain(s), 0);
	scrub_all();
	CHECK_INT(info("damaged_items"), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	CHECK_STR(report.damage, "");
	end();
}

/* Has all sealed segments replaced, and calls fn before the nth step. False:
 * there were not so many. */
static bool replace_segments(unsigned n, void (*fn)(void))
{
	struct store_task *task;
	unsigned steps = 0;

	for (unsigned i = 0; i < s->segs.nslots; i++)
		if (s->segs.slots[i] != NULL &&
		    segment_sealed(s->segs.slots[i]))
			s->segs.slots[i]->spoiled = true;
	while ((task = store_task_begin(s)) != NULL) {
		CHECK(steps < 1000);
		if (++steps == n)
			fn();
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
	}
	return steps >= n;
}

static void overwrite(void)
{
	CHECK_INT(set("key11", "new"), 0);
}

static void what_was_overwritten_meanwhile_keeps_no_segment(void)
{
	bool more = true;

	for (unsigned n = 1; more; n++) {
		make_store();
		damage_value(11);
		CHECK_INT(open_in(sim, false, &s), 0);
		more = replace_segments(n, overwrite);
		CHECK_INT(store_damaged(s), more ? 0 : 1);
		for (unsigned i = 0; i < s->segs.nslots && more; i++)
			CHECK(s->segs.slots[i] == NULL ||
			      !s->segs.slots[i]->damaged);
		end();
	}
}

/* All records of the newest segment, which compaction has just written. */
static void damage_newest(void)
{
	struct names names;
	const char *newest = "";

	list_files(&names);
	for (unsigned i = 0; i < names.n; i++)
		if (strstr(names.list[i], ".log") != NULL &&
		    strcmp(names.list[i], newest) > 0)
			newest = names.list[i];
	for (uint64_t at = SEGMENT_RECORDS_AT; at < meaning_end(newest); at++)
		CHECK_INT(simfs_damage(sim, newest, at, 0xff), 0);
}

static bool has_a_place(unsigned key)
{
	char name[16];
	struct slice k = slice_str(key_name(key, name));
	location at;

	return !keydir_get(&s->keys, k, &at) || store_segment(s, at) != NULL;
}

static void a_copy_that_is_damaged_at_once_loses_no_key(void)
{
	bool more = true;

	for (unsigned n = 1; more; n++) {
		make_store();
		CHECK_INT(open_in(sim, false, &s), 0);
		more = replace_segments(n, damage_newest);
		for (unsigned key = 0; key < KEYS; key++) {
			CHECK(has_a_place(key));
			read_one(key);
		}
		end();
	}
}

/* Compaction leaves such where nothing was live: they say what went. */
static const char *empty_segment(struct names *names)
{
	list_files(names);
	for (unsigned i = 0; i < names->n; i++) {
		struct file *f;
		uint64_t size;

		CHECK_INT(fs_open(simfs_fs(sim), names->list[i], FS_READ, &f),
			  0);
		CHECK_INT(file_size(f, &size), 0);
		file_close(f);
		if (size == SEGMENT_RECORDS_AT)
			return names->list[i];
	}
	return NULL;
}

static void the_head_of_an_empty_segment_is_mended(void)
{
	struct store_check_report report;
	struct names names;

	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	for (unsigned i = 0; i < 1000 && empty_segment(&names) == NULL; i++) {
		CHECK_INT(set("one", "a value that is soon replaced"), 0);
		CHECK_INT(store_maintain(s), 0);
	}
	CHECK(empty_segment(&names) != NULL);
	CHECK_INT(simfs_damage(sim, empty_segment(&names), 1024 + 100, 1), 0);
	scrub_all();
	CHECK_INT(info("scrub_mended"), 1);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	end();
}

static void a_head_that_cannot_be_mended_is_left_to_compaction(void)
{
	struct simfs_fault full = {.kind = SIMFS_FAIL,
				   .only = SIMFS_ONLY(SIMFS_PWRITE),
				   .nth = 1,
				   .error = ENOSPC};
	struct store_check_report report;
	struct names names;
	bool for_good;

	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	for (unsigned i = 0; i < 1000 && empty_segment(&names) == NULL; i++) {
		CHECK_INT(set("one", "a value that is soon replaced"), 0);
		CHECK_INT(store_maintain(s), 0);
	}
	CHECK_INT(simfs_damage(sim, empty_segment(&names), 1024 + 100, 1), 0);
	simfs_inject(sim, &full);
	scrub_all();
	CHECK_INT(info("scrub_mended"), 0);
	CHECK(store_may_not_open(s, &for_good));
	for (unsigned i = 0; i < 100 && store_may_not_open(s, &for_good); i++) {
		CHECK_INT(set("one", "a value that is soon replaced"), 0);
		CHECK_INT(store_maintain(s), 0);
	}
	CHECK(!store_may_not_open(s, &for_good));
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	end();
}

/* The disk hands out a wrong bit, of which the page cache knows nothing. */
static void a_scrub_mends_what_the_page_cache_has_whole(void)
{
	struct simfs_fault fault = {
		.kind = SIMFS_FLIP,
		.only = SIMFS_ONLY(SIMFS_PREAD),
	};
	struct store_check_report report;
	unsigned found = 0;

	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	for (fault.bit = 1000; fault.bit < 8 * 12000; fault.bit += 997) {
		fault.nth = 1 + fault.bit % 3;
		simfs_inject(sim, &fault);
		scrub_all();
		simfs_clear_faults(sim);
		CHECK_INT(info("damaged_items"), 0);
		found += info("scrub_last_found") != 0;
	}
	CHECK(found > 20);
	CHECK_INT(info("scrub_mended"), found);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
	end();
}

static void an_item_of_another_key_is_neither_served_nor_copied(void)
{
	struct stored_item item;
	uint64_t seq;
	location at;

	for (unsigned way = 0; way < 4; way++) {
		make_store();
		CHECK_INT(open_in(sim, false, &s), 0);
		CHECK(index_get(s->keys.index, slice_str("key11"), &at));
		misplace("key13", 0);
		if (way == 0)
			CHECK_INT(store_item_of(s, slice_str("key11"), at,
						&item, &seq),
				  KV_EDAMAGED);
		else if (way == 1)
			scan();
		else if (way == 2)
			(void)replace_segments(0, NULL);
		CHECK_INT(store_damaged(s), way == 1 || way == 2);
		CHECK_INT(get("key11").code, KV_EDAMAGED);
		read_all();
		end();
	}
}

static void another_version_of_the_key_is_found_by_a_scrub(void)
{
	make_store();
	CHECK_INT(open_in(sim, false, &s), 0);
	misplace("key11", 1);
	scrub_all();
	CHECK_INT(get("key11").code, KV_EDAMAGED);
	end();
}

/* Sealed or not. What was deleted in it stays deleted. */
static void a_segment_without_any_index_is_replaced(void)
{
	struct store_check_report report;

	for (unsigned sealed = 0; sealed < 2; sealed++) {
		make_store();
		CHECK_INT(open_in(sim, false, &s), 0);
		CHECK_INT(del("key11"), 1);
		current[11] = 0;
		CHECK_INT(set("struck", "1"), 0);
		for (unsigned n = 0; n < (sealed ? 28 : 2); n++)
			put(12 + n, 20, 0);
		CHECK_INT(store_maintain(s), 0);
		damage_text(slice_str("struck"));
		scrub_all();
		(void)store_maintain(s); /* it finds that none can be made */
		CHECK_INT(store_maintain(s), 0);
		CHECK_INT(store_damaged(s), 1);
		CHECK_INT(del("struck"), 1);
		CHECK_INT(store_damaged(s), 0);
		now += 1000;
		CHECK_INT(store_maintain(s), 0);
		CHECK_INT(store_close(s), 0);
		CHECK_INT(store_check(DIR, simfs_fs(sim), &report), 0);
		CHECK_INT(open_in(sim, false, &s), 0);
		refused = 0;
		read_all();
		CHECK_INT(refused, 0);
		end();
	}
}

/* ---- files ---- */

/* Removes each segment in turn, and then puts it back. */
static void lose_each_segment(void)
{
	struct names names;
	unsigned lost = 0;

	list_files(&names);
	for (unsigned i = 0; i < names.n; i++) {
		struct simfs *copy;
		struct store *again;
		int r;

		if (strstr(names.list[i], "kv.format") != NULL)
			continue;
		copy = simfs_clone(sim);
		CHECK(copy != NULL);
		CHECK_INT(fs_unlink(simfs_fs(copy), names.list[i]), 0);
		r = open_in(copy, true, &again);
		if (r == 0)
			CHECK_INT(store_close(again), 0);
		if (strstr(names.list[i], ".log") != NULL) {
			if (r != KV_EDAMAGED)
				printf("# not missed: %s\n", names.list[i]);
			CHECK_INT(r, KV_EDAMAGED);
			lost++;
		} else {
			CHECK_INT(r, 0);
		}
		simfs_free(copy);
	}
	CHECK(lost > 0);
}

static void a_lost_segment_is_missed(void)
{
	make_store();
	lose_each_segment();
	/* And as the store goes on. */
	for (unsigned n = 10; n < 40; n++) {
		CHECK_INT(open_in(sim, false, &s), 0);
		for (unsigned key = n % 3; key < KEYS; key += 1 + n % 7)
			put(key, n, 0);
		CHECK_INT(store_maintain(s), 0);
		CHECK_INT(store_close(s), 0);
		s = NULL;
		lose_each_segment();
	}
	end();
}

/* Whichever file the next owner does without, key11 is there or missed. */
static void lose_each_file_but_no_key(void)
{
	struct store *running = s;
	struct names names;

	list_files(&names);
	for (unsigned i = 0; i < names.n; i++) {
		struct simfs *copy = simfs_clone(sim);

		CHECK(copy != NULL);
		CHECK_INT(fs_unlink(simfs_fs(copy), names.list[i]), 0);
		if (open_in(copy, true, &s) == 0) {
			read_one(11);
			CHECK_INT(store_close(s), 0);
		}
		simfs_free(copy);
	}
	s = running;
}

/* For it is damaged, or overwritten by what is not on disk yet. */
static void a_segment_is_missed_whose_item_was_not_copied(void)
{
	for (unsigned damaged = 0; damaged < 2; damaged++) {
		make_store();
		if (damaged)
			damage_value(11);
		CHECK_INT(open_in(sim, false, &s), 0);
		if (!damaged)
			overwrite();
		(void)replace_segments(0, NULL);
		lose_each_file_but_no_key();
		end();
	}
}

static void a_store_without_any_of_its_segments_is_not_a_new_one(void)
{
	struct store *again;
	struct names names;

	make_store();
	list_files(&names);
	for (unsigned i = 0; i < names.n; i++)
		if (strstr(names.list[i], "kv.format") == NULL)
			CHECK_INT(fs_unlink(simfs_fs(sim), names.list[i]), 0);
	CHECK_INT(store_forget_mark(DIR, simfs_fs(sim)), 0);
	CHECK_INT(open_in(sim, true, &again), KV_EDAMAGED);
	end();
}

/* As when files are copied while the store is in use. */
static void a_segment_that_is_older_than_its_index_is_noticed(void)
{
	static const char zeros[200];
	struct names names;
	unsigned tried = 0;

	make_store();
	list_files(&names);
	for (unsigned i = 0; i < names.n; i++) {
		uint64_t end;
		struct simfs *copy;
		struct file *f;
		int r;

		if (strstr(names.list[i], ".log") == NULL)
			continue;
		end = meaning_end(names.list[i]);
		copy = simfs_clone(sim);
		CHECK(copy != NULL);
		CHECK_INT(fs_open(simfs_fs(copy), names.list[i], FS_WRITE, &f),
			  0);
		CHECK_INT(file_pwrite(f, zeros, sizeof(zeros),
				      end - sizeof(zeros)),
			  0);
		file_close(f);
		/* If the last record still begins there, its items tell. */
		r = open_in(copy, true, &s);
		if (r == 0) {
			struct store_check_report report;

			read_all(); /* they may all be dead */
			CHECK_INT(store_close(s), 0);
			s = NULL;
			r = store_check(DIR, simfs_fs(copy), &report);
		}
		CHECK_INT(r, KV_EDAMAGED);
		simfs_free(copy);
		tried++;
	}
	CHECK(tried > 1);
	end();
}

/* Only the file of that name is put back, while nobody has the store open. */
static void put_back(struct simfs *from, struct simfs *to, const char *path)
{
	static char bytes[16384];
	struct file *f;
	ssize_t n;

	CHECK_INT(fs_open(simfs_fs(from), path, FS_READ, &f), 0);
	n = file_pread(f, bytes, sizeof(bytes), 0);
	CHECK(n > 0);
	file_close(f);
	CHECK_INT(fs_open(simfs_fs(to), path, FS_WRITE, &f), 0);
	CHECK_INT(file_pwrite(f, bytes, (size_t)n, 0), 0);
	file_close(f);
}

/* Of a store whose owner was killed: no record behind the last tells of it. */
static void an_older_copy_of_the_newest_segment_is_noticed(void)
{
	static const char newest[] = DIR "/0000000000000001.log";
	struct store_check_report report;
	struct simfs *older, *killed;
	struct store *again;

	now = BASE_MS;
	sim = simfs_new(0);
	CHECK(sim != NULL);
	CHECK_INT(open_in(sim, false, &s), 0);
	CHECK_INT(set("a", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	older = simfs_clone(sim);
	CHECK_INT(set("b", "2"), 0);
	CHECK_INT(store_sync(s), 0);
	killed = simfs_clone(sim);
	CHECK(older != NULL && killed != NULL);
	put_back(sim, killed, newest);
	CHECK_INT(store_check(DIR, simfs_fs(killed), &report), 0);
	put_back(older, killed, newest);
	CHECK_INT(store_check(DIR, simfs_fs(killed), &report), KV_EDAMAGED);
	CHECK_INT(open_in(killed, false, &again), KV_EDAMAGED);
	simfs_free(older);
	simfs_free(killed);
	end();
}

static void a_store_of_one_segment_is_missed_too(void)
{
	struct store *again;

	now = BASE_MS;
	sim = simfs_new(0);
	CHECK(sim != NULL);
	CHECK_INT(open_in(sim, false, &s), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(open_in(sim, false, &s), 0); /* empty: nothing is missing */
	CHECK_INT(set("a", "1"), 0);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(fs_unlink(simfs_fs(sim), DIR "/0000000000000001.log"), 0);
	CHECK_INT(open_in(sim, false, &again), KV_EDAMAGED);
	end();
}

/* Gives the only item of the first record another version, and both the right
 * checksums. */
static void forge_version(uint64_t seed, uint64_t version)
{
	struct fs *fs = simfs_fs(sim);
	char b[8192], copy[256], *at = b + SEGMENT_RECORDS_AT;
	struct stored_item item;
	struct record rec;
	struct file *f;

	CHECK_INT(fs_open(fs, DIR "/0000000000000001.log", FS_WRITE, &f), 0);
	CHECK_INT(file_pread(f, b, sizeof(b), 0), sizeof(b));
	CHECK(record_decode(at, 4096, seed, true, &rec) && rec.count == 1);
	memcpy(copy, at + RECORD_HEADER, rec.length);
	CHECK(item_decode(copy, rec.length, &item));
	item.version = version;
	item_encode(at + RECORD_HEADER, &item);
	record_encode(at, &rec, item_digest(at + RECORD_HEADER, 0));
	record_seal(at, seed, rec.synced);
	CHECK_INT(file_pwrite(f, b, sizeof(b), 0), 0);
	CHECK_INT(file_sync(f), 0);
	file_close(f);
}

static void no_version_is_followed_by_zero(void)
{
	static const uint64_t versions[] = {UINT64_MAX, UINT64_MAX - 1, 1000};
	struct store *again;

	now = BASE_MS;
	for (size_t i = 0; i < 3; i++) {
		uint64_t seed;

		sim = simfs_new(0);
		CHECK(sim != NULL);
		CHECK_INT(open_in(sim, false, &s), 0);
		CHECK_INT(set("a", "1"), 0);
		seed = segment_seed(s->ident.id, 1);
		CHECK_INT(store_close(s), 0);
		forge_version(seed, versions[i]);
		CHECK_INT(open_in(sim, false, &again),
			  versions[i] == 1000 ? 0 : KV_EDAMAGED);
		if (versions[i] == 1000)
			CHECK_INT(store_close(again), 0);
		s = NULL;
		simfs_free(sim);
	}
}

static void a_scan_leaves_the_search_for_more_damage_to_the_tick(void)
{
	enum { ITEMS = 1500 };
	static const char value[4000];
	struct store_options o = {.segment_min = 4u << 20,
				  .segment_max = 4u << 20,
				  .create = true};
	const char *const hit[] = {"0000", "0900"};
	unsigned steps = 0;
	char key[8];
	location at;

	sim = simfs_new(0);
	o.fs = simfs_fs(sim);
	CHECK_INT(store_open(&s, DIR, &o), 0);
	for (unsigned i = 0; i < ITEMS; i++) {
		snprintf(key, sizeof(key), "%04u", i);
		CHECK_INT(set_ttl(key, slice_of(value, sizeof(value)), 0), 0);
	}
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_maintain(s), 0);
	for (unsigned i = 0; i < 2; i++) {
		CHECK(keydir_get(&s->keys, slice_str(hit[i]), &at));
		CHECK_INT(simfs_damage(sim, DIR "/0000000000000001.log",
				       location_offset(at) + ITEM_HEAD, 0x40),
			  0);
	}
	CHECK(execute(&(struct request){.op = OP_SCAN, .range.limit = 1})
		      .items[0]
		      .damaged);
	CHECK_INT(store_damaged(s), 1);
	while (store_expire_step(s, 1))
		steps++;
	CHECK(steps > 1);
	CHECK_INT(store_damaged(s), 2);
	end();
}

TEST_MAIN(T(a_flipped_bit_is_found_and_never_served),
	  T(a_bit_that_flips_under_a_server_is_never_served),
	  T(what_is_damaged_can_be_healed_overwritten_and_deleted),
	  T(a_damaged_index_keeps_nothing_from_healing),
	  T(a_damaged_index_is_made_again_for_compaction),
	  T(a_page_that_cannot_be_read_is_written_whole),
	  T(a_scrub_finds_what_nobody_asked_for),
	  T(a_scrub_reads_headers_that_span_two_reads),
	  T(writes_continue_after_the_active_segment_is_deleted),
	  T(what_is_damaged_but_dead_goes_with_its_segment),
	  T(what_was_overwritten_meanwhile_keeps_no_segment),
	  T(a_copy_that_is_damaged_at_once_loses_no_key),
	  T(the_head_of_an_empty_segment_is_mended),
	  T(a_head_that_cannot_be_mended_is_left_to_compaction),
	  T(a_scrub_mends_what_the_page_cache_has_whole),
	  T(a_segment_without_any_index_is_replaced),
	  T(an_item_of_another_key_is_neither_served_nor_copied),
	  T(another_version_of_the_key_is_found_by_a_scrub),
	  T(a_scan_leaves_the_search_for_more_damage_to_the_tick),
	  T(a_lost_segment_is_missed),
	  T(a_segment_is_missed_whose_item_was_not_copied),
	  T(a_store_without_any_of_its_segments_is_not_a_new_one),
	  T(a_segment_that_is_older_than_its_index_is_noticed),
	  T(an_older_copy_of_the_newest_segment_is_noticed),
	  T(a_store_of_one_segment_is_missed_too),
	  T(no_version_is_followed_by_zero))
