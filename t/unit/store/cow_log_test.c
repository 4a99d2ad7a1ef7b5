/*
 * cow_log_test.c - a replicated log whose sync fails with ENOSPC: its unsynced
 * entries move to new segments, whether they are committed, applied or neither.
 */
#include "check/simfs/simfs.h"
#include "segment/format.h"
#include "store/log/store_log.h"
#include "store_ask.h"
#include "test.h"

#define SEGMENT 16384u
#define KEYS 60u /* their values fill more than two segments */

static const struct simfs_fault no_space = {
	.kind = SIMFS_FAIL,
	.nth = 1,
	.error = ENOSPC,
	.only = SIMFS_ONLY(SIMFS_SYNC),
};
static struct simfs *sim;
static uint64_t now_ms = 1700000000000;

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
		.replicated = true,
		.log_keep = UINT32_MAX,
	};

	CHECK_INT(store_open(&s, "db", &o), 0);
}

static const char *name_of(unsigned key)
{
	static char name[16];

	snprintf(name, sizeof(name), "key%02u", key);
	return name;
}

static const char *value_of(unsigned term)
{
	static char value[700];

	snprintf(value, sizeof(value), "%0690u", term);
	return value;
}

/* Leads in that term, and sets every key. Nothing is synced. */
static void write_term(unsigned term)
{
	CHECK_INT(store_log_lead(s, term), 0);
	for (unsigned key = 0; key < KEYS; key++)
		CHECK_INT(set(name_of(key), value_of(term)), 0);
}

static void check_values(unsigned term)
{
	for (unsigned key = 0; key < KEYS; key++)
		CHECK(has(name_of(key), value_of(term)));
}

/* Entry 1 is on disk. Term 2 is committed and term 3 is not; both wait. */
static void begin(void)
{
	sim = simfs_new(0);
	open_store();
	CHECK_INT(store_log_lead(s, 1), 0);
	CHECK_INT(set("first", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	write_term(2);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	store_log_follow(s);
	write_term(3);
	CHECK_INT(del("first"), 1);
}

static void fail_one_sync(void)
{
	struct store_flush *flush = store_flush_begin(s);
	const char *why;

	simfs_inject(sim, &no_space);
	store_flush_run(flush);
	CHECK_INT(store_flush_end(s, flush), 0);
	CHECK_INT(simfs_fired(sim), 1);
	CHECK_INT(store_failed(s, &why), 0);
	CHECK(store_is_full(s, &why));
	CHECK_INT(store_durable(s), 1);
}

/* Commits and seals all, cuts the power, and expects the values of `term`. */
static void end(unsigned term)
{
	uint64_t last = store_appended(s);
	struct simfs *next;

	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, last), 0);
	check_values(term);
	CHECK_INT(store_maintain(s), 0);
	next = simfs_power_cycle(sim, NULL, NULL);
	(void)store_close(s);
	simfs_free(sim);
	sim = next;
	open_store();
	CHECK_INT(store_appended(s), last);
	CHECK_INT(store_log_commit(s, last), 0);
	check_values(term);
	CHECK(term == 3 ? missing("first") : has("first", "1"));
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void read_log(struct buf *out)
{
	uint64_t last;

	CHECK_INT(store_log_read(s, 1, store_appended(s), SIZE_MAX, out, &last),
		  0);
	CHECK_INT(last, store_appended(s));
}

static void peers_are_sent_the_same_entries(void)
{
	struct buf before = {0}, after = {0};

	begin();
	read_log(&before);
	fail_one_sync();
	read_log(&after);
	CHECK(slice_eq(buf_slice(&before), buf_slice(&after)));
	check_values(3);
	buf_release(&before);
	buf_release(&after);
	end(3);
}

static void moved_entries_can_be_rolled_back_and_truncated(void)
{
	begin();
	fail_one_sync();
	store_log_follow(s);
	check_values(2);
	CHECK_INT(store_log_truncate(s, store_log_committed(s) + 1), 0);
	end(2);
}

static void entries_that_are_not_applied_move_too(void)
{
	begin();
	store_log_follow(s);
	fail_one_sync();
	check_values(2);
	end(3);
}

static void an_open_snapshot_follows_its_items(void)
{
	struct store_snapshot *snap;
	struct stored_item item;
	struct buf items = {0};
	uint64_t index, term;
	unsigned n = 0;
	bool done = false;

	begin();
	CHECK_INT(store_snapshot_begin(s, &snap, &index, &term), 0);
	fail_one_sync();
	while (!done)
		CHECK_INT(store_snapshot_next(s, snap, SEGMENT, &items, &done),
			  0);
	store_snapshot_end(s, snap);
	for (size_t at = 0; at < items.len; at += item.size) {
		CHECK(item_decode(items.data + at, items.len - at, &item));
		n += slice_eq(item.value, slice_str(value_of(2)));
	}
	CHECK_INT(n, KEYS);
	buf_release(&items);
	end(3);
}

static bool copied;

/* Fails the sync that follows the first write of a seal. */
static void fail_seal(void *arg, const struct simfs *disk,
		      const struct simfs_step *step)
{
	(void)arg;
	(void)disk;
	copied = copied || (step->op == SIMFS_RENAME && simfs_fired(sim) != 0 &&
			    strstr(step->path, ".log.tmp") != NULL);
	if (step->op == SIMFS_PWRITE && simfs_fired(sim) == 0 &&
	    step->off == SEGMENT_SEAL_AT)
		simfs_inject(sim, &no_space);
}

static void a_seal_whose_sync_failed_goes_into_a_copy(void)
{
	const char *why;

	begin();
	CHECK_INT(store_sync(s), 0);
	simfs_watch(sim, fail_seal, NULL);
	CHECK_INT(store_maintain(s), KV_EFULL);
	CHECK_INT(store_failed(s, &why), 0);
	now_ms += 2000; /* the retry backoff */
	CHECK_INT(store_maintain(s), 0);
	CHECK(copied);
	simfs_watch(sim, NULL, NULL);
	end(3);
}

static void note_copy(void *seen, const struct simfs *disk,
		      const struct simfs_step *step)
{
	(void)disk;
	if (step->op == SIMFS_RENAME &&
	    strcmp(step->to, "db/0000000000000001.log") == 0)
		*(bool *)seen = true;
}

static void a_file_whose_sync_failed_is_sealed_as_a_copy(void)
{
	bool seen = false;

	begin();
	fail_one_sync();
	simfs_watch(sim, note_copy, &seen);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK(seen);
	simfs_watch(sim, NULL, NULL);
	end(3);
}

static void entries_wait_for_a_directory_sync_that_found_no_space(void)
{
	struct simfs_fault fault = no_space;
	const char *why;

	begin();
	fault.only = SIMFS_ONLY(SIMFS_SYNC_DIR);
	fault.sticky = true;
	simfs_inject(sim, &fault);
	CHECK_INT(store_sync(s), KV_EFULL);
	CHECK_INT(store_failed(s, &why), 0);
	simfs_clear_faults(sim);
	now_ms += 3000;
	CHECK_INT(store_maintain(s), 0);
	end(3);
}

TEST_MAIN(T(entries_wait_for_a_directory_sync_that_found_no_space),
	  T(a_file_whose_sync_failed_is_sealed_as_a_copy),
	  T(a_seal_whose_sync_failed_goes_into_a_copy),
	  T(peers_are_sent_the_same_entries),
	  T(moved_entries_can_be_rolled_back_and_truncated),
	  T(entries_that_are_not_applied_move_too),
	  T(an_open_snapshot_follows_its_items))
