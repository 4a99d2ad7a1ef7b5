/*
 * clocks_test.c - archives of stores that are rolled back, and whose clocks or
 * backup hosts' clocks are wrong.
 */
#include "backup_model.h"

#include "backup/prune.h"

#include <stdcountof.h>

#define ALL UINT32_MAX
#define MUCH (64u << 20)
#define DAY_MS INT64_C(86400000)
#define WEEK (UINT64_C(7) * 86400)
#define NEVER UINT64_MAX
#define SECONDS 400u

static int read_value(void *out, const struct entry *e)
{
	*(uint64_t *)out = e->value.len;
	return 0;
}

/* The length of the only value in that state, or the first if it is ambiguous;
 * 0 if it is refused. */
static uint64_t restored(struct moment at)
{
	struct merger m = archive_merger(&archive, ".");
	struct timeline t;
	struct point p;
	uint64_t len = 0;

	archive.choice = 0;
	CHECK_INT(archive_list(&archive), 0);
	CHECK_INT(timeline_read(&t, &archive), 0);
	if (timeline_find(&t, &archive, at, &p) == KV_EUSAGE) {
		archive.choice = 1;
		warnings++;
	}
	if (timeline_find(&t, &archive, at, &p) == 0) {
		CHECK_INT(timeline_merge(&archive, &p, &m), 0);
		CHECK_INT(merger_run(&m, read_value, &len), 0);
	}
	merger_release(&m);
	timeline_release(&t);
	return len;
}

static uint64_t at_time(uint64_t time_ms)
{
	return restored(
		(struct moment){.kind = MOMENT_TIME, .value = time_ms / 1000});
}

static uint64_t at_position(uint64_t version)
{
	return restored(
		(struct moment){.kind = MOMENT_POSITION, .value = version});
}

static void write_length(size_t len)
{
	char value[1000] = "";

	memset(value, 'x', len);
	CHECK_INT(set("k", value), 0);
	CHECK_INT(store_sync(s), 0);
}

/* Leaves the store on a copy of `disk`. */
static void roll_back_to(const struct simfs *disk)
{
	CHECK_INT(store_close(s), 0);
	simfs_free(store_disk);
	store_disk = simfs_clone(disk);
	open_store();
}

/* `said` has what each second restored when it was first in the past. */
static void check_past(uint64_t said[SECONDS])
{
	for (uint64_t i = 0; i < SECONDS; i++) {
		uint64_t time_ms = START_MS + (i * 1000);
		uint64_t now = at_time(time_ms);

		if (said[i] != 0)
			CHECK_INT(now, said[i]);
		if (time_ms < now_ms && now != 0)
			said[i] = now;
	}
}

static void a_past_time_keeps_its_state_whatever_goes_back(void)
{
	for (uint64_t n = 1; n <= 8; n++) {
		uint64_t said[SECONDS] = {0};
		struct simfs *copy;

		model_begin(n, MUCH);
		now_ms += 100000;
		write_length(1);
		CHECK_INT(store_close(s), 0);
		copy = simfs_clone(store_disk);
		open_store();
		for (size_t len = 2; len < 30; len++) {
			now_ms += 1000 * (1 + below(9));
			if (below(6) == 0)
				now_ms -= 1000 * below(30);
			if (below(8) == 0)
				roll_back_to(copy);
			if (below(4) != 0)
				write_length(len);
			now_ms += 1000 * below(4);
			if (below(2) == 0)
				continue;
			CHECK_INT(back_up(0, ALL), 0);
			check_past(said);
		}
		simfs_free(copy);
		model_end();
	}
}

static void a_rolled_back_store_claims_no_time_before_its_backup(void)
{
	struct simfs *copy;

	model_begin(1, MUCH);
	write_length(1);
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(store_close(s), 0);
	copy = simfs_clone(store_disk);
	open_store();
	now_ms = START_MS + 10000;
	write_length(2);
	now_ms = START_MS + 20000;
	CHECK_INT(back_up(0, ALL), 0);
	roll_back_to(copy);
	now_ms = START_MS + 30000;
	CHECK_INT(back_up(0, ALL), 0);
	now_ms = START_MS + 40000;
	write_length(3);
	CHECK_INT(back_up(0, ALL), 0);

	CHECK_INT(at_time(START_MS + 25000), 0);
	CHECK_INT(at_time(START_MS + 35000), 1);
	CHECK_INT(prune(&archive, 25), 0);
	CHECK_INT(at_time(START_MS + 15000), 2);
	CHECK_INT(warnings, 0);
	CHECK_INT(at_position(2), 2);
	CHECK_INT(warnings, 1);
	CHECK_INT(prune(&archive, 5), 0);
	CHECK_INT(at_time(START_MS + 15000), 0);
	CHECK_INT(at_time(START_MS + 40000), 3);
	simfs_free(copy);
	model_end();
}

static void each_choice_is_a_state_of_its_own(void)
{
	const struct moment at = {.kind = MOMENT_POSITION, .value = 2};
	struct simfs *copy;
	struct timeline t;
	struct point p;

	model_begin(1, MUCH);
	write_length(1);
	CHECK_INT(store_close(s), 0);
	copy = simfs_clone(store_disk);
	open_store();
	now_ms = START_MS + 10000;
	write_length(2);
	CHECK_INT(back_up(0, ALL), 0);
	roll_back_to(copy);
	now_ms = START_MS + 20000;
	write_length(3);
	CHECK_INT(back_up(0, ALL), 0);

	CHECK_INT(archive_list(&archive), 0);
	CHECK_INT(timeline_read(&t, &archive), 0);
	for (archive.choice = 1; archive.choice <= 2; archive.choice++) {
		struct merger m = archive_merger(&archive, ".");
		uint64_t len = 0;

		CHECK_INT(timeline_find(&t, &archive, at, &p), 0);
		CHECK_INT(timeline_merge(&archive, &p, &m), 0);
		CHECK_INT(merger_run(&m, read_value, &len), 0);
		CHECK_INT(len, archive.choice + 1);
		merger_release(&m);
	}
	CHECK_INT(timeline_find(&t, &archive, at, &p), KV_EUSAGE);
	archive.choice = 0;
	timeline_release(&t);
	simfs_free(copy);
	model_end();
}

static void a_base_without_a_stamp_is_no_second_history(void)
{
	struct recorder_step step = {0};
	struct recorder rec;

	model_begin(1, MUCH);
	write_length(1);
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(archive_list(&archive), 0);
	CHECK_INT(recorder_init(&rec, &archive), 0);
	step.header = (struct feed_header){.flags = FEED_BASE_BEGINS,
					   .id = rec.last.id,
					   .now_ms = now_ms,
					   .at.version = 1};
	CHECK_INT(recorder_take(&rec, &step), 0);
	step.header.flags = FEED_BASE_ENDS | FEED_POSITION;
	CHECK_INT(recorder_take(&rec, &step), 0);
	CHECK_INT(recorder_seal(&rec, now_ms, 0), 0);
	recorder_drop(&rec);
	CHECK_INT(at_position(1), 1);
	CHECK_INT(warnings, 0);
	model_end();
}

/* Adds an empty file that ends `lag_ms` ago. A cluster's archive from 0.5.0
 * can have one after its base. */
static void add_lagging_file(uint64_t lag_ms)
{
	struct recorder rec;
	struct summary next;
	struct volume v = {0};

	CHECK_INT(archive_list(&archive), 0);
	CHECK_INT(recorder_init(&rec, &archive), 0);
	next = rec.last;
	next.kind = VOLUME_CHANGES;
	next.number++;
	next.from = next.to.version;
	next.from_stamp = next.to.stamp;
	next.first = next.entries = 0;
	next.until_ms = now_ms - lag_ms;
	CHECK_INT(archive_begin(&archive, &next, &v), 0);
	CHECK_INT(archive_commit(&archive, &v), 0);
	archive_abort(&archive, &v);
	recorder_drop(&rec);
}

static void a_lagging_file_hides_no_write_and_is_no_clock_change(void)
{
	for (uint64_t lag_ms = 1; lag_ms <= 10000; lag_ms *= 100) {
		model_begin(1, MUCH);
		write_length(1);
		now_ms = START_MS + 20000;
		CHECK_INT(back_up(0, ALL), 0);
		add_lagging_file(lag_ms);
		write_length(2);
		now_ms += 1000;
		write_length(3);
		CHECK_INT(back_up(0, ALL), 0);

		CHECK_INT(at_time(START_MS + 15000), 1);
		CHECK_INT(at_time(START_MS + 20000), 2);
		CHECK_INT(at_time(START_MS + 21000), 3);
		CHECK_INT(warnings, 0);
		model_end();
	}
}

/* Its stamp is older than two backups that lack it. */
static void a_slow_commit_is_restored_from_its_own_time_on(void)
{
	model_begin(1, MUCH);
	archive.boot = 1;
	write_length(1);
	for (int i = 0; i < 3; i++, now_ms += 10000)
		CHECK_INT(back_up(0, ALL), 0);
	now_ms = START_MS + 5000;
	write_length(2);
	now_ms = START_MS + 30000;
	CHECK_INT(back_up(0, ALL), 0);

	CHECK_INT(at_time(START_MS + 4000), 1);
	for (uint64_t ms = 5000; ms <= 30000; ms += 1000)
		CHECK_INT(at_time(START_MS + ms), 2);
	CHECK_INT(warnings, 0);
	model_end();
}

static void a_commit_after_the_clock_went_back_changes_no_earlier_time(void)
{
	model_begin(1, MUCH);
	archive.boot = 1;
	write_length(1);
	now_ms = START_MS + 100000;
	CHECK_INT(back_up(0, ALL), 0);
	now_ms = START_MS + 5000;
	write_length(2);
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(at_time(START_MS + 50000), 1);
	model_end();
}

static void back_up_at(uint64_t ms)
{
	now_ms = START_MS + ms;
	CHECK_INT(back_up(0, ALL), 0);
}

static void write_at(uint64_t ms, size_t len)
{
	now_ms = START_MS + ms;
	write_length(len);
}

/* It is not slow if it is older than the commit before it; and after a reboot,
 * the uptime says nothing about the clock. */
static void a_commit_that_may_not_be_slow_changes_no_earlier_time(void)
{
	for (unsigned reboots = 0; reboots <= 1; reboots++) {
		model_begin(1, MUCH);
		archive.boot = 1;
		write_at(10000, 1);
		back_up_at(20000);
		archive.boot += reboots;
		write_at(reboots ? 12000 : 5000, 2);
		back_up_at(30000);
		CHECK_INT(at_time(START_MS + 15000), 1);
		model_end();
	}
}

/* The abandoned history ends at the same version as the copy, or a later one.
 */
static void a_slow_commit_changes_no_time_of_an_abandoned_history(void)
{
	for (int same_version = 0; same_version <= 1; same_version++) {
		struct simfs *copy;

		model_begin(1, MUCH);
		archive.boot = 1;
		write_at(0, 1);
		CHECK_INT(store_close(s), 0);
		copy = simfs_clone(store_disk);
		open_store();
		write_at(1000, 2);
		back_up_at(20000);
		roll_back_to(copy);
		if (same_version)
			write_at(2000, 3);
		back_up_at(30000);
		write_at(10000, 4);
		back_up_at(40000);
		CHECK_INT(at_time(START_MS + 15000), 2);
		simfs_free(copy);
		model_end();
	}
}

/* A write and a pruned backup each day. From day 10 up to day `end` the clocks
 * are off by these many days. */
static void keep_a_week(int64_t store_off, int64_t host_off, uint64_t end)
{
	model_begin(1, MUCH);
	for (uint64_t day = 1; day <= 30; day++) {
		bool is_wrong = day >= 10 && day < end;

		now_ms = START_MS + (day * DAY_MS);
		now_ms += is_wrong ? (uint64_t)(store_off * DAY_MS) : 0;
		skew_ms = is_wrong ? (store_off - host_off) * DAY_MS : 0;
		write_length(day);
		CHECK_INT(back_up(0, ALL), 0);
		CHECK_INT(prune(&archive, WEEK), 0);
		for (uint64_t age = 0; age <= 7 && age < day; age++)
			CHECK_INT(at_position(day - age), day - age);
	}
	CHECK_INT(at_position(22), 0);
	model_end();
}

static void one_wrong_clock_removes_nothing_young_and_pruning_goes_on(void)
{
	static const uint64_t ends[] = {11, 20, NEVER};

	for (size_t i = 0; i < countof(ends); i++) {
		keep_a_week(0, 365, ends[i]);
		keep_a_week(0, -365, ends[i]);
		keep_a_week(365, 0, ends[i]);
		keep_a_week(-365, 0, ends[i]);
	}
}

static void a_shared_clock_that_was_set_back_removes_nothing_young(void)
{
	keep_a_week(-365, -365, 13);
	keep_a_week(-365, -365, NEVER);
}

static void a_store_whose_clock_began_behind_keeps_its_history(void)
{
	model_begin(1, MUCH);
	skew_ms = -365 * DAY_MS;
	for (size_t len = 1; len <= 3; len++) {
		write_length(len);
		CHECK_INT(back_up(0, ALL), 0);
		now_ms += 1000;
	}
	now_ms -= (uint64_t)skew_ms;
	skew_ms = 0;
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(prune(&archive, WEEK), 0);
	CHECK_INT(at_position(1), 1);

	skew_ms = -365 * DAY_MS;
	CHECK_INT(prune(&archive, WEEK), 0);
	CHECK_INT(at_position(1), 1);
	model_end();
}

static void a_jump_of_a_shared_clock_without_a_write_is_not_counted(void)
{
	model_begin(1, MUCH);
	write_length(1);
	CHECK_INT(back_up(0, ALL), 0);
	write_length(2);
	CHECK_INT(back_up(0, ALL), 0);
	write_length(3);
	now_ms += 365 * DAY_MS;
	for (int day = 0; day < 10; day++) {
		CHECK_INT(at_position(1), day <= 7);
		CHECK_INT(back_up(0, ALL), 0);
		CHECK_INT(prune(&archive, WEEK), 0);
		now_ms += DAY_MS;
	}
	model_end();
}

TEST_MAIN(T(a_past_time_keeps_its_state_whatever_goes_back),
	  T(a_rolled_back_store_claims_no_time_before_its_backup),
	  T(each_choice_is_a_state_of_its_own),
	  T(a_base_without_a_stamp_is_no_second_history),
	  T(a_lagging_file_hides_no_write_and_is_no_clock_change),
	  T(a_slow_commit_is_restored_from_its_own_time_on),
	  T(a_commit_after_the_clock_went_back_changes_no_earlier_time),
	  T(a_commit_that_may_not_be_slow_changes_no_earlier_time),
	  T(a_slow_commit_changes_no_time_of_an_abandoned_history),
	  T(one_wrong_clock_removes_nothing_young_and_pruning_goes_on),
	  T(a_shared_clock_that_was_set_back_removes_nothing_young),
	  T(a_store_whose_clock_began_behind_keeps_its_history),
	  T(a_jump_of_a_shared_clock_without_a_write_is_not_counted))
