/*
 * What a store without a server must get rid of: expired keys, and segments
 * that came back with an older copy.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "store/access/access.h"
#include "store/compact/compaction.h"
#include "store/demand/demand.h"
#include "store/repair/scrub.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>
#include <sys/param.h>

#define SEGMENT_MIN 8192u
#define SEGMENT_MAX ((uint64_t)64 * SEGMENT_MIN)
#define LARGE 9000u /* does not fit in the smallest segment */
#define START_MS UINT64_C(1800000000000)
#define HOUR_MS UINT64_C(3600000)

static struct simfs *sim;
static uint64_t now_ms;

enum role { SERVER, WRITER, READER };

static uint64_t read_clock(void *arg)
{
	(void)arg;
	return now_ms;
}

static void open_as(enum role role)
{
	struct store_options options = {
		.fs = simfs_fs(sim),
		.now_ms = read_clock,
		.segment_min = SEGMENT_MIN,
		.segment_max = SEGMENT_MAX,
		.create = role != READER,
		.role = role == READER	 ? STORE_READER
			: role == SERVER ? STORE_SERVER
					 : STORE_WRITER,
	};

	CHECK_INT(store_open(&s, "db", &options), 0);
}

static void begin(void)
{
	simfs_free(sim);
	sim = simfs_new(0);
	now_ms = START_MS;
}

/* Returns the bytes that the segments' records take. */
static uint64_t leave(void)
{
	uint64_t used;

	CHECK_INT(store_maintain(s), 0);
	used = segments_used_bytes(&s->segs);
	CHECK_INT(store_close(s), 0);
	return used;
}

static const char *name_of(unsigned i)
{
	static char name[16];

	snprintf(name, sizeof(name), "key%07u", i);
	return name;
}

static const char *value_of(unsigned i, unsigned len)
{
	static char value[LARGE + 1];

	snprintf(value, sizeof(value), "%*u", (int)len, i);
	return value;
}

/* What one kv-set does. */
static uint64_t visit(unsigned key, unsigned len, uint64_t ttl_ms)
{
	open_as(WRITER);
	CHECK_INT(set_ttl(name_of(key), slice_str(value_of(key, len)),
			  ttl_ms != 0 ? now_ms + ttl_ms : 0),
		  0);
	return leave();
}

/* The peak size of a store that always has 20 live keys. */
static uint64_t run_cache(unsigned len, bool expires)
{
	uint64_t peak = 0;

	begin();
	for (unsigned i = 0; i < 1200; i++, now_ms += 1000) {
		uint64_t used =
			expires ? visit(i, len, 20000) : visit(i % 20, len, 0);

		peak = MAX(peak, used);
	}
	open_as(READER);
	CHECK_INT(count_all(), 20 - expires);
	for (unsigned i = 1181; expires && i < 1200; i++)
		CHECK(has(name_of(i), value_of(i, len)));
	CHECK_INT(store_close(s), 0);
	return peak;
}

static void a_cache_is_as_small_as_a_store_that_is_overwritten(void)
{
	for (unsigned len = 1000; len <= LARGE; len += LARGE - 1000) {
		CHECK(run_cache(len, true) <= 2 * run_cache(len, false));
	}
}

static void one_small_write_frees_what_expired_together(void)
{
	uint64_t used = 0;

	begin();
	for (unsigned i = 0; i < 200; i++)
		used = visit(i, LARGE, HOUR_MS);
	CHECK(used >= (uint64_t)200 * LARGE);
	now_ms += HOUR_MS - 1;
	CHECK(visit(1000, 1, 0) >= (uint64_t)200 * LARGE);
	now_ms += HOUR_MS / 4;
	CHECK(visit(1000, 1, 0) <= used / 10);
	open_as(READER);
	CHECK_INT(s->work.survey_ms, UINT64_MAX);
	CHECK_INT(count_all(), 1);
	CHECK_INT(store_close(s), 0);
}

/* Even keys have an older value among live keys, and a newer one that expires.
 */
static void leave_expired_keys(void)
{
	begin();
	open_as(WRITER);
	for (unsigned i = 0; i < 24; i++)
		CHECK_INT(set(name_of(i), value_of(i, i % 2 ? 600 : 1)), 0);
	for (unsigned i = 0; i < 24; i += 2)
		CHECK_INT(set_ttl(name_of(i), slice_str(value_of(i, LARGE)),
				  now_ms + 1),
			  0);
	CHECK_INT(store_close(s), 0);
	now_ms += 1000;
}

static void check_odd_keys(enum role role)
{
	open_as(role);
	for (unsigned i = 0; i < 24; i++)
		CHECK(i % 2 ? has(name_of(i), value_of(i, 600))
			    : missing(name_of(i)));
	CHECK_INT(store_close(s), 0);
}

static unsigned choose_at_random(void *state, const struct simfs_piece *piece)
{
	return (unsigned)random_below(state, piece->versions);
}

static void freeing_an_expired_key_never_revives_its_older_value(void)
{
	struct simfs_fault cut = {.kind = SIMFS_CUT, .only = SIMFS_CHANGES};
	struct simfs *start;

	leave_expired_keys();
	start = sim;
	for (bool fired = true; fired;) {
		struct simfs *used = sim = simfs_clone(start);
		uint64_t state = ++cut.nth;

		open_as(WRITER);
		simfs_inject(sim, &cut);
		(void)store_make_room(s);
		fired = simfs_fired(sim) != 0;
		CHECK(fired || segments_used_bytes(&s->segs) < 4 * LARGE);
		simfs_clear_faults(sim);
		(void)store_close(s);
		sim = simfs_power_cycle(used, choose_at_random, &state);
		check_odd_keys(READER);
		check_odd_keys(SERVER);
		simfs_free(sim);
		simfs_free(used);
	}
	sim = start;
}

/* Each tombstone would take a version. */
static void a_writer_logs_nothing_for_a_subscriber(void)
{
	uint64_t before;

	leave_expired_keys();
	open_as(WRITER);
	CHECK(directory_add_marker(s, READERS_PREFIX, 1));
	CHECK_INT(store_close(s), 0);
	open_as(WRITER);
	before = store_version(s);
	(void)store_make_room(s);
	CHECK_INT(store_version(s), before);
	CHECK(leave() < (uint64_t)4 * LARGE);
	check_odd_keys(READER);
}

static void a_writer_that_has_loaded_all_keys_frees_the_expired_ones(void)
{
	leave_expired_keys();
	open_as(WRITER);
	CHECK_INT(demand_all(s), 0);
	CHECK(leave() < (uint64_t)4 * LARGE);
	check_odd_keys(READER);
}

static void a_reader_reports_no_expired_key(void)
{
	struct txn_stats stats;

	leave_expired_keys();
	CHECK_INT(store_open(&s, "db",
			     &(struct store_options){.fs = simfs_fs(sim),
						     .now_ms = read_clock,
						     .role = STORE_INSPECTOR}),
		  0);
	store_report(s, &stats);
	CHECK_INT(stats.keys, 12);
	CHECK_INT(stats.keys_with_ttl, 0);
	CHECK(stats.live_bytes < LARGE);
	CHECK_INT(store_close(s), 0);
}

#define KEYS 16u

/* lens[i] is the length of key i's value, or 0 if it is deleted. */
static void write_at_random(uint64_t *seed, unsigned lens[KEYS])
{
	unsigned key = (unsigned)random_below(seed, KEYS);

	lens[key] = random_below(seed, 3) == 0
			    ? 0
			    : 10 + (unsigned)random_below(seed, LARGE - 10);
	if (lens[key] == 0)
		(void)del(name_of(key));
	else
		CHECK_INT(set(name_of(key), value_of(key, lens[key])), 0);
}

static void change_at_random(uint64_t *seed, unsigned lens[KEYS])
{
	open_as(random_below(seed, 8) == 0 ? SERVER : WRITER);
	write_at_random(seed, lens);
	(void)leave();
}

static void check_keys(enum role role, const unsigned lens[KEYS])
{
	open_as(role);
	for (unsigned i = 0; i < KEYS; i++)
		CHECK(lens[i] != 0 ? has(name_of(i), value_of(i, lens[i]))
				   : missing(name_of(i)));
	CHECK_INT(store_close(s), 0);
}

/* Copies that file of the older disk, unless `sim` has a newer one. */
static void keep_file(void *older, const char *name)
{
	static char bytes[2 * SEGMENT_MAX];
	struct file *from, *to;
	char path[64];
	uint64_t size;

	snprintf(path, sizeof(path), "db/%s", name);
	if (fs_open(simfs_fs(sim), path, FS_WRITE | FS_CREATE, &to) == -EEXIST)
		return;
	CHECK_INT(fs_open(simfs_fs(older), path, FS_READ, &from), 0);
	CHECK_INT(file_size(from, &size), 0);
	CHECK(size <= sizeof(bytes));
	CHECK_INT(file_pread(from, bytes, size, 0), size);
	CHECK_INT(file_pwrite(to, bytes, size, 0), 0);
	file_close(from);
	file_close(to);
}

static void a_copy_over_older_copies_is_the_newer_store(void)
{
	for (uint64_t round = 1; round <= 40; round++) {
		struct simfs *copy = NULL, *original;
		unsigned lens[KEYS] = {0};
		uint64_t seed = round;

		begin();
		original = sim;
		for (unsigned i = 0; i < 10; i++) {
			for (uint64_t n = random_below(&seed, 1 + round) + 1;
			     n != 0; n--)
				change_at_random(&seed, lens);
			sim = simfs_copy(original, NULL);
			if (copy != NULL)
				CHECK_INT(fs_list(simfs_fs(copy), "db",
						  keep_file, copy),
					  0);
			simfs_free(copy);
			copy = simfs_clone(sim);
			if (i % 3 == 2)
				CHECK_INT(
					store_forget_mark("db", simfs_fs(sim)),
					0);
			check_keys(READER, lens);
			check_keys(i % 2 ? WRITER : SERVER, lens);
			check_keys(READER, lens);
			simfs_free(sim);
			sim = original;
		}
		simfs_free(copy);
	}
}

static bool has_keys(const unsigned lens[KEYS])
{
	for (unsigned i = 0; i < KEYS; i++)
		if (!(lens[i] != 0 ? has(name_of(i), value_of(i, lens[i]))
				   : missing(name_of(i))))
			return false;
	return true;
}

static int try_to_open(void)
{
	return store_open(&s, "db",
			  &(struct store_options){.fs = simfs_fs(sim),
						  .now_ms = read_clock});
}

/* Small values keep the log in one segment while others are compacted. */
static void an_older_copy_over_a_store_is_one_of_them_or_refused(void)
{
	unsigned refused = 0;

	for (uint64_t round = 1; round <= test_rounds(1500); round++) {
		unsigned before[KEYS] = {0}, after[KEYS];
		struct simfs *newer, *older;
		uint64_t seed = round;
		int r;

		begin();
		for (uint64_t n = random_below(&seed, 30) + 1; n != 0; n--)
			change_at_random(&seed, before);
		older = simfs_copy(sim, NULL);
		memcpy(after, before, sizeof(after));
		open_as(round % 2 ? WRITER : SERVER);
		for (uint64_t n = random_below(&seed, 12) + 1; n != 0; n--) {
			unsigned key = (unsigned)random_below(&seed, KEYS);

			if (round % 3 == 0)
				write_at_random(&seed, after);
			else
				CHECK_INT(set(name_of(key),
					      value_of(key, after[key] = 10)),
					  0);
			CHECK_INT(store_sync(s), 0);
		}
		(void)store_make_room(s);
		(void)leave();
		newer = sim;
		sim = older;
		CHECK_INT(fs_list(simfs_fs(newer), "db", keep_file, newer), 0);
		simfs_free(newer);
		r = try_to_open();
		CHECK(r == 0 || r == KV_EFORMAT || r == KV_EDAMAGED);
		CHECK(r != 0 || has_keys(before) || has_keys(after));
		CHECK(r != 0 || store_close(s) == 0);
		refused += r != 0;
	}
	CHECK(refused != 0);
}

static void a_copy_of_a_killed_writer_opens_over_an_older_copy(void)
{
	bool was_killed = true;

	for (uint64_t nth = 1; was_killed; nth++) {
		struct simfs *older, *original;
		unsigned lens[KEYS] = {0};
		uint64_t seed = 1;

		begin();
		original = sim;
		change_at_random(&seed, lens);
		change_at_random(&seed, lens);
		older = simfs_copy(sim, NULL);
		for (unsigned i = 0; i < 100; i++)
			change_at_random(&seed, lens);
		open_as(WRITER);
		simfs_inject(sim, &(struct simfs_fault){.kind = SIMFS_CUT,
							.only = SIMFS_CHANGES,
							.nth = nth});
		for (unsigned i = 0;
		     i < 8 && set("churn", value_of(i, LARGE)) == 0; i++)
			(void)store_sync(s);
		(void)store_close(s);
		was_killed = simfs_fired(sim) != 0;
		sim = simfs_copy(original, NULL);
		CHECK_INT(fs_list(simfs_fs(older), "db", keep_file, older), 0);
		check_keys(WRITER, lens);
		simfs_free(older);
		simfs_free(original);
	}
}

/* Its seal can be lost, while the write that made an item garbage is not yet
 * durable. */
static void a_victim_without_a_seal_is_kept_after_a_crash(void)
{
	static const char zeros[SEGMENT_BLOCK];
	struct store_task *task;
	struct simfs *used;
	uint64_t number;
	struct file *f;

	begin();
	open_as(SERVER);
	CHECK_INT(set("precious", "acknowledged"), 0);
	number = s->segs.active->header.number;
	for (unsigned i = 0; i < 40; i++)
		CHECK_INT(set("churn", value_of(i, 4000)), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(set("precious", "never synced"), 0);
	while ((task = store_task_begin(s)) != NULL) {
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
	}
	CHECK(segments_numbered(&s->segs, number)->victim);
	f = segments_numbered(&s->segs, number)->file;
	CHECK_INT(file_pwrite(f, zeros, sizeof(zeros), SEGMENT_SEAL_AT), 0);
	used = sim;
	sim = simfs_copy(used, NULL);
	CHECK_INT(store_close(s), 0);
	simfs_free(used);
	open_as(SERVER);
	CHECK(has("precious", "acknowledged"));
	CHECK_INT(store_close(s), 0);
}

static void a_victim_is_not_obsolete_before_its_compaction_has_removed_it(void)
{
	struct simfs *used;
	uint64_t number;

	begin();
	open_as(SERVER);
	CHECK_INT(set("churn", "1"), 0);
	number = s->segs.active->header.number;
	for (unsigned i = 0; i < 40; i++)
		CHECK_INT(set("churn", value_of(i, 4000)), 0);
	CHECK_INT(store_sync(s), 0);
	while (!segments_numbered(&s->segs, number)->victim ||
	       !segment_sealed(s->segs.output)) {
		struct store_task *task = store_task_begin(s);

		CHECK(task != NULL);
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
	}
	used = sim;
	sim = simfs_copy(used, NULL);
	CHECK_INT(store_close(s), 0);
	simfs_free(used);
	open_as(SERVER);
	CHECK(segments_numbered(&s->segs, number) != NULL);
	CHECK_INT(store_close(s), 0);
}

static void check_keys_after_a_kill(const unsigned lens[KEYS])
{
	struct simfs *used = sim;
	struct store *server = s;

	sim = simfs_copy(used, NULL);
	check_keys(WRITER, lens);
	simfs_free(sim);
	sim = used;
	s = server;
}

/* Every other compaction cannot remove its victims. */
static void maintain_with_faults(uint64_t *seed)
{
	const struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.only = SIMFS_ONLY(SIMFS_UNLINK) | SIMFS_ONLY(SIMFS_RENAME),
		.error = EIO,
		.nth = 1,
		.sticky = true,
	};
	struct store_task *task;

	while ((task = store_task_begin(s)) != NULL) {
		bool fails = s->work.compaction != NULL &&
			     s->work.compaction->phase == RELEASE &&
			     random_below(seed, 2) == 0;

		if (fails)
			simfs_inject(sim, &fault);
		store_task_run(task);
		simfs_clear_faults(sim);
		CHECK(store_task_end(s, task) == 0 || fails);
	}
}

static void failed_removals_and_a_backward_clock_are_no_second_copy(void)
{
	for (uint64_t round = 1; round <= test_rounds(100); round++) {
		unsigned lens[KEYS] = {0};
		uint64_t seed = round;

		begin();
		open_as(SERVER);
		for (unsigned i = 0; i < 200; i++) {
			now_ms -= HOUR_MS;
			write_at_random(&seed, lens);
			CHECK_INT(store_sync(s), 0);
			maintain_with_faults(&seed);
			check_keys_after_a_kill(lens);
		}
		CHECK(simfs_fired(sim) != 0);
		CHECK_INT(store_close(s), 0);
	}
}

/* Writes a segment that has only this key, and returns its number. */
static uint64_t write_segment(unsigned key)
{
	CHECK_INT(set(name_of(key), value_of(key, 4000)), 0);
	CHECK_INT(store_sync(s), 0);
	segment_set_full(s->segs.active);
	return s->segs.active->header.number;
}

/* A crash can leave the mark one segment behind. Any more means that an older
 * copy has overwritten it. */
static void a_mark_two_segments_behind_reveals_a_second_copy(void)
{
	for (unsigned behind = 1; behind <= 2; behind++) {
		struct simfs *older;
		uint64_t garbage;

		begin();
		open_as(SERVER);
		garbage = write_segment(0);
		(void)write_segment(1);
		older = simfs_copy(sim, NULL);
		for (unsigned i = 0; i < behind; i++)
			(void)write_segment(0);
		segments_numbered(&s->segs, garbage)->outdated = true;
		CHECK_INT(store_maintain(s), 0);
		CHECK(segments_numbered(&s->segs, garbage) == NULL);
		CHECK_INT(store_close(s), 0);
		CHECK_INT(store_forget_mark("db", simfs_fs(sim)), 0);
		CHECK_INT(fs_list(simfs_fs(older), "db", keep_file, older), 0);
		simfs_free(older);
		CHECK_INT(try_to_open(), behind == 1 ? 0 : KV_EFORMAT);
		CHECK(s == NULL || store_close(s) == 0);
	}
}

/* The gaps between the numbers make 700 of them too many for a manifest. */
static void segments_that_a_full_manifest_omits_are_kept(void)
{
	begin();
	open_as(SERVER);
	for (unsigned i = 0; i < 700; i++) {
		s->segs.next_number += 1u << 28;
		s->segs.settled = s->segs.manifest; /* as compaction does */
		(void)write_segment(i);
	}
	CHECK_INT(store_close(s), 0);
	open_as(WRITER);
	CHECK_INT(count_all(), 700);
	CHECK_INT(store_close(s), 0);
}

/* What an on-demand server does before its first request. */
static int start_to_serve(unsigned step)
{
	const struct store_options options = {
		.fs = simfs_fs(sim),
		.now_ms = read_clock,
		.segment_min = SEGMENT_MIN,
		.segment_max = SEGMENT_MAX,
		.scrub_rate = UINT64_MAX,
		.step = step,
		.role = STORE_DEMAND_SERVER,
	};
	int r;

	s = NULL;
	r = store_open(&s, "db", &options);
	return r == 0 ? store_serve(s) : r;
}

/* It has obsolete segments to remove and expired keys to compact. */
static void a_server_that_meets_an_error_while_it_starts_loses_nothing(void)
{
	struct simfs *older, *start;

	leave_expired_keys();
	older = simfs_copy(sim, NULL);
	open_as(SERVER);
	CHECK_INT(store_expire(s, 100), 12);
	CHECK_INT(store_maintain(s), 0);
	for (unsigned i = 0; i < 24; i += 2)
		CHECK_INT(set_ttl(name_of(i), slice_str(value_of(i, LARGE)),
				  now_ms + 1),
			  0);
	CHECK_INT(store_close(s), 0);
	open_as(WRITER);
	CHECK(directory_add_marker(s, SURVEY_PREFIX, now_ms += 1000));
	CHECK_INT(store_close(s), 0);
	CHECK_INT(fs_list(simfs_fs(older), "db", keep_file, older), 0);
	start = sim;
	for (unsigned step = 0; step <= 1; step++) { /* all keys, or none */
		struct simfs_fault fault = {.kind = SIMFS_FAIL, .error = EIO};

		for (bool fired = true; fired;) {
			int r;

			sim = simfs_clone(start);
			fault.nth++;
			simfs_inject(sim, &fault);
			r = start_to_serve(step);
			CHECK(s == NULL || s->serves == (r == 0));
			fired = simfs_fired(sim) != 0;
			simfs_clear_faults(sim);
			CHECK(r == 0 || fired);
			CHECK(r != 0 || has(name_of(1), value_of(1, 600)));
			CHECK(s == NULL || store_close(s) == 0 || fired);
			CHECK_INT(simfs_in_use(sim), 0);
			check_odd_keys(SERVER);
			simfs_free(sim);
		}
	}
	sim = start;
	simfs_free(older);
}

static void scrub_a_pass(void)
{
	struct store_scrub *job;

	s->scrub.next_ms = 0;
	while ((job = store_scrub_begin(s)) != NULL) {
		store_scrub_run(job);
		(void)store_scrub_end(s, job);
	}
}

/* Only with all keys does it know what is to be saved from that file. */
static void a_server_loads_all_keys_if_a_file_is_removed_or_cut(void)
{
	const char *path = "db/0000000000000001.log";

	for (int is_cut = 0; is_cut <= 1; is_cut++) {
		begin();
		open_as(SERVER);
		for (unsigned i = 0; i < 8; i++)
			CHECK_INT(set(name_of(i), value_of(i, 3000)), 0);
		(void)leave();
		CHECK_INT(start_to_serve(1), 0);
		scrub_a_pass();
		CHECK(s->scrub.passes == 1 && !store_load_step(s));
		CHECK(s->demand != NULL && has(name_of(0), value_of(0, 3000)));
		CHECK_INT(is_cut ? simfs_cut_short(sim, path, SEGMENT_MIN - 1)
				 : fs_unlink(s->fs, path),
			  0);
		scrub_a_pass();
		while (store_load_step(s))
			continue;
		CHECK(s->demand == NULL);
		scrub_a_pass();
		(void)leave();
		open_as(READER);
		for (unsigned i = 0; i < 8; i++)
			CHECK(has(name_of(i), value_of(i, 3000)));
		CHECK_INT(store_close(s), 0);
	}
}

/* Salvage and quarantine would leave them behind. */
static void markers_are_files_of_the_store(void)
{
	CHECK(store_owns_file(SURVEY_PREFIX "00000000000000ff"));
	CHECK(store_owns_file(REMOVED_PREFIX "00000000000000ff"));
	CHECK(!store_owns_file(SURVEY_PREFIX "txt"));
}

TEST_MAIN(T(a_mark_two_segments_behind_reveals_a_second_copy),
	  T(segments_that_a_full_manifest_omits_are_kept),
	  T(a_server_that_meets_an_error_while_it_starts_loses_nothing),
	  T(a_server_loads_all_keys_if_a_file_is_removed_or_cut),
	  T(markers_are_files_of_the_store),
	  T_FULL(failed_removals_and_a_backward_clock_are_no_second_copy),
	  T(a_victim_is_not_obsolete_before_its_compaction_has_removed_it),
	  T_FULL(a_cache_is_as_small_as_a_store_that_is_overwritten),
	  T(one_small_write_frees_what_expired_together),
	  T(freeing_an_expired_key_never_revives_its_older_value),
	  T(a_writer_that_has_loaded_all_keys_frees_the_expired_ones),
	  T(a_writer_logs_nothing_for_a_subscriber),
	  T(a_reader_reports_no_expired_key),
	  T_FULL(an_older_copy_over_a_store_is_one_of_them_or_refused),
	  T_FULL(a_copy_over_older_copies_is_the_newer_store),
	  T_FULL(a_copy_of_a_killed_writer_opens_over_an_older_copy),
	  T(a_victim_without_a_seal_is_kept_after_a_crash))
