/*
 * room_test.c - a store on a disk that is full, or gets no more files: what is
 * refused, what is not, and that it passes.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store/repair/scrub.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>

#define SEGMENT 16384u
#define VALUE 700u
#define SECOND 1000u

static struct simfs *sim;
static uint64_t now_ms;

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static void open_store(void)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = SEGMENT,
		.segment_max = SEGMENT,
		.create = true,
		.scrub_rate = UINT64_MAX,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

static void begin(uint64_t disk)
{
	now_ms = 1700000000000;
	sim = simfs_new(0);
	CHECK(sim != NULL);
	simfs_limit(sim, disk);
	open_store();
}

static void end(void)
{
	CHECK_INT(store_close(s), 0);
	CHECK_INT(simfs_in_use(sim), 0);
	simfs_free(sim);
	s = NULL;
	sim = NULL;
}

/* What a server does in that time: upkeep, and some more a second later. */
static void pass(uint64_t ms)
{
	while (ms != 0) {
		uint64_t step = ms < SECOND / 2 ? ms : SECOND / 2;
		struct store_task *task;

		CHECK_INT(store_sync(s), 0);

		while ((task = store_task_begin(s)) != NULL) {
			store_task_run(task);
			(void)store_task_end(s, task);
		}
		now_ms += step;
		ms -= step;
	}
}

static const char *name_of(unsigned key)
{
	static char name[16];

	snprintf(name, sizeof(name), "key%05u", key);
	return name;
}

/* The code of the write, or else of its sync; and some upkeep after it. */
static int put(unsigned key, size_t len)
{
	static char value[SEGMENT * 8];
	const char *why;
	int r;

	memset(value, 'a' + (int)(key % 26), len);
	r = set_ttl(name_of(key), slice_of(value, len), 0);
	if (r == 0)
		r = store_sync(s);
	CHECK_INT(store_failed(s, &why), 0);
	pass(1);
	return r;
}

static bool is_whole(unsigned key, size_t len)
{
	struct reply r = get(name_of(key));

	return r.code == 0 && r.items[0].found && r.items[0].value.len == len &&
	       r.items[0].value.data[len - 1] == (char)('a' + key % 26);
}

/* Sets key after key until one is refused; how many were not. */
static unsigned fill(void)
{
	unsigned n = 0;
	int r;

	while ((r = put(n, VALUE)) == 0)
		n++;
	CHECK_INT(r, KV_EFULL);
	CHECK(missing(name_of(n)));
	return n;
}

static bool is_full(void)
{
	const char *why;

	return store_is_full(s, &why);
}

/* ---- tests ---- */

static void a_full_disk_refuses_what_grows_and_nothing_else(void)
{
	unsigned n;

	begin(40 * SEGMENT);
	n = fill();
	CHECK(strstr(err_text(), "/db") != NULL);
	CHECK(is_full());
	/* Most of the disk was of use. */
	CHECK(n > 24 * SEGMENT / (VALUE + 64));
	for (unsigned key = 0; key < n; key++)
		CHECK(is_whole(key, VALUE));
	for (unsigned key = 0; key < n; key += 2) {
		CHECK_INT(del(name_of(key)), 1);
		CHECK_INT(store_sync(s), 0);
		pass(1);
	}
	pass(2 * SECOND);
	CHECK(!is_full());
	for (unsigned key = 0; key < n / 2; key += 2)
		CHECK_INT(put(key, VALUE), 0);
	for (unsigned key = 0; key < n; key++)
		CHECK(key % 2 == 0 && key >= n / 2 ? missing(name_of(key))
						   : is_whole(key, VALUE));
	end();
}

/* Others have filled the disk to the last byte. */
static void room_can_be_made_where_none_is_left(void)
{
	unsigned n;

	begin(60 * SEGMENT);
	CHECK_INT(store_close(s), 0);
	simfs_share(sim);
	open_store();
	n = fill();
	simfs_limit(sim, 60 * SEGMENT - fs_room(simfs_fs(sim), "/"));
	for (unsigned key = 0; key < n; key++) {
		if (key % 3 != 0)
			CHECK_INT(del(name_of(key)), 1);
		if (key % 50 == 0)
			pass(1);
	}
	pass(2 * SECOND);
	for (unsigned key = 0; key < n / 3; key++)
		if (key % 3 != 0)
			CHECK_INT(put(key, VALUE), 0);
	end();
}

static void room_that_others_make_is_noticed(void)
{
	unsigned n;

	begin(20 * SEGMENT);
	n = fill();
	pass(5 * SECOND);
	CHECK_INT(put(n, VALUE), KV_EFULL);
	simfs_limit(sim, 40 * SEGMENT);
	pass(2 * SECOND);
	CHECK_INT(put(n, VALUE), 0);
	CHECK(!is_full());
	end();
}

/* Nobody's small write suffers from a large one. */
static void a_value_that_is_too_large_is_refused_alone(void)
{
	begin(40 * SEGMENT);
	CHECK_INT(put(1, VALUE), 0);
	CHECK_INT(put(2, SEGMENT), 0);
	simfs_limit(sim, 12 * SEGMENT);
	CHECK_INT(put(3, 7 * SEGMENT), KV_EFULL);
	CHECK(!is_full());
	CHECK_INT(put(4, VALUE), 0);
	CHECK(missing(name_of(3)));
	end();
}

static void too_many_open_files_pass(void)
{
	struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.nth = 1,
		.sticky = true,
		.error = EMFILE,
		.only = SIMFS_ONLY(SIMFS_OPEN) | SIMFS_ONLY(SIMFS_CREATE),
	};
	unsigned n;

	begin(0);
	CHECK_INT(put(9999, VALUE), 0);
	simfs_inject(sim, &fault);
	n = fill();
	CHECK(n > 10);
	pass(3 * SECOND);
	CHECK_INT(put(n, VALUE), KV_EFULL);
	CHECK(strstr(err_text(), "Too many open files") != NULL);
	simfs_clear_faults(sim);
	CHECK(is_whole(n - 1, VALUE));
	pass(2 * SECOND);
	for (unsigned i = 0; i < 50; i++)
		CHECK_INT(put(n + i, VALUE), 0);
	end();
}

/* A quota, say: what waits shares the fate of the segment it is in. */
static void what_was_not_foreseen_is_taken_back(void)
{
	struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.nth = 1,
		.error = EDQUOT,
		.only = SIMFS_ONLY(SIMFS_CREATE),
	};
	uint64_t before;

	begin(0);
	CHECK_INT(put(1, VALUE), 0);
	CHECK_INT(set("kept", "as it was"), 0);
	CHECK_INT(store_sync(s), 0);
	before = store_durable(s);
	simfs_inject(sim, &fault);
	CHECK_INT(set("new", "x"), 0);
	CHECK_INT(set("kept", "changed"), 0);
	CHECK_INT(put(2, SEGMENT), KV_EFULL);
	CHECK_INT(store_durable(s), before + 2);
	CHECK_INT(store_appended(s), before + 2);
	CHECK(has("new", "x"));
	CHECK(has("kept", "changed"));
	CHECK(missing(name_of(2)));
	CHECK(!is_full());
	CHECK_INT(del("kept"), 1);
	CHECK_INT(put(2, VALUE), 0);
	CHECK_INT(put(2, SEGMENT), 0);
	CHECK_INT(store_close(s), 0);
	open_store();
	CHECK(is_whole(2, SEGMENT));
	CHECK(missing("kept"));
	end();
}

/* The file whose sync failed may hold the write: the store has to stop. */
static void a_write_that_cannot_move_after_a_failed_sync_is_not_refused(void)
{
	struct simfs_fault sync = {.kind = SIMFS_FAIL,
				   .only = SIMFS_ONLY(SIMFS_SYNC),
				   .nth = 1,
				   .error = EIO};
	struct simfs_fault create = {.kind = SIMFS_FAIL,
				     .only = SIMFS_ONLY(SIMFS_CREATE),
				     .nth = 1,
				     .sticky = true,
				     .error = EMFILE};
	const char *why;

	begin(0);
	CHECK_INT(set("first", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(set("second", "2"), 0);
	simfs_inject(sim, &sync);
	simfs_inject(sim, &create);
	CHECK(store_sync(s) != 0);
	CHECK(store_failed(s, &why) != 0);
	simfs_clear_faults(sim);
	(void)store_close(s);
	open_store();
	CHECK(has("first", "1"));
	end();
}

static void a_store_opens_on_a_full_disk(void)
{
	struct simfs *next;
	unsigned n;

	begin(20 * SEGMENT);
	n = fill();
	simfs_limit(sim, 1);
	next = simfs_power_cycle(sim, NULL, NULL);
	CHECK(next != NULL);
	(void)store_close(s);
	simfs_free(sim);
	sim = next;
	open_store();
	for (unsigned key = 0; key < n; key++)
		CHECK(is_whole(key, VALUE));
	CHECK_INT(put(n, SEGMENT), KV_EFULL);
	CHECK_INT(del(name_of(0)), 1);
	CHECK_INT(store_sync(s), 0);
	end();
}

static void a_full_segment_that_is_lost_is_replaced_on_a_small_disk(void)
{
	struct store_scrub *job;

	begin(64 * SEGMENT);
	for (unsigned key = 0; key < 12; key++)
		CHECK_INT(put(key, 3970), 0);
	CHECK_INT(fs_unlink(simfs_fs(sim), "/db/0000000000000001.log"), 0);
	while ((job = store_scrub_begin(s)) != NULL) {
		store_scrub_run(job);
		store_scrub_end(s, job);
	}
	pass(SECOND);
	CHECK_INT(store_close(s), 0);
	open_store();
	for (unsigned key = 0; key < 12; key++)
		CHECK(is_whole(key, 3970));
	end();
}

static void a_program_frees_garbage_for_a_large_write(void)
{
	static const char large[500 << 10];
	const uint64_t disk = 8 << 20;
	struct store_options o = {.now_ms = read_now, .role = STORE_WRITER};

	begin(disk);
	CHECK_INT(store_close(s), 0);
	simfs_share(sim);
	o.fs = simfs_fs(sim);
	CHECK_INT(store_open(&s, "/db", &o), 0);
	for (unsigned i = 0; i < 40; i++)
		CHECK_INT(put(1, SEGMENT), 0);
	simfs_limit(sim, disk - fs_room(o.fs, "/db") + 4 * SEGMENT);
	now_ms += 10 * SECOND;
	CHECK_INT(set_ttl("large", slice_of(large, sizeof(large)), 0),
		  KV_EFULL);
	(void)store_make_room(s);
	CHECK_INT(set_ttl("large", slice_of(large, sizeof(large)), 0), 0);
	CHECK(is_whole(1, SEGMENT));
	end();
}

TEST_MAIN(T(a_program_frees_garbage_for_a_large_write),
	  T(a_full_segment_that_is_lost_is_replaced_on_a_small_disk),
	  T(a_full_disk_refuses_what_grows_and_nothing_else),
	  T(room_can_be_made_where_none_is_left),
	  T(room_that_others_make_is_noticed),
	  T(a_value_that_is_too_large_is_refused_alone),
	  T(too_many_open_files_pass), T(what_was_not_foreseen_is_taken_back),
	  T(a_write_that_cannot_move_after_a_failed_sync_is_not_refused),
	  T(a_store_opens_on_a_full_disk))
