/*
 * backup_test.c - archives against a model: random histories, restored at
 * random points; power cuts, failing disks and damaged files.
 */
#include "backup_model.h"

#include "backup/prune.h"
#include "backup/verify.h"
#include "base/parse.h"

#include <stdcountof.h>

#define ALL UINT32_MAX
#define MUCH (64u << 20)

static struct moment draw_moment(void)
{
	if (below(2) == 0)
		return (struct moment){.kind = MOMENT_POSITION,
				       .value = states[below(nstates)].version};
	return (struct moment){.kind = MOMENT_TIME,
			       .value = START_MS / 1000 +
					below((now_ms - START_MS) / 1000 + 1)};
}

static void make_history(unsigned commits)
{
	for (unsigned i = 0; i < commits; i++) {
		live_on();
		if (below(20) == 0)
			CHECK_INT(back_up((unsigned)below(4),
					  below(3) == 0 ? 1 + (unsigned)below(6)
							: ALL),
				  0);
		if (below(60) == 0) {
			CHECK_INT(store_close(s), 0);
			open_store();
		}
	}
	CHECK_INT(back_up(0, ALL), 0);
}

static void every_point_is_restored_while_the_log_is_kept(void)
{
	for (uint64_t n = 1; n <= test_rounds(12); n++) {
		model_begin(n, MUCH);
		CHECK_INT(back_up(0, ALL), 0);
		make_history(200);
		for (int i = 0; i < 25; i++)
			CHECK_INT(check_restore(draw_moment(),
						below(2) ? slice_str("")
							 : key_of(below(12))),
				  0);
		CHECK_INT(verify_archive(&archive), 0);
		model_end();
	}
}

static void a_gap_is_refused_and_the_rest_is_right(void)
{
	unsigned restored = 0, refused = 0;

	for (uint64_t n = 101; n <= 112; n++) {
		model_begin(n, n % 2 * 100000);
		make_history(300);
		CHECK_INT(check_position(states[nstates - 1].version), 0);
		for (int i = 0; i < 25; i++) {
			int r = check_restore(draw_moment(), slice_str(""));

			CHECK(r == 0 || r == KV_EDATA);
			restored += r == 0;
			refused += r != 0;
		}
		model_end();
	}
	CHECK(restored > 30 && refused > 30);
}

static void pruning_keeps_every_state_from_the_cutoff_on(void)
{
	model_begin(7, MUCH);
	CHECK_INT(back_up(0, ALL), 0);
	for (int round = 0; round < 6; round++) {
		uint64_t cutoff;

		make_history(100);
		cutoff = now_ms / 1000 - 20;
		CHECK_INT(prune(&archive, 20), 0);
		for (uint64_t t = cutoff; t <= now_ms / 1000; t++)
			CHECK_INT(check_restore(
					  (struct moment){.kind = MOMENT_TIME,
							  .value = t},
					  slice_str("")),
				  0);
		CHECK_INT(verify_archive(&archive), 0);
	}
	CHECK_INT(check_position(states[nstates / 2].version), KV_EDATA);
	model_end();
}

static unsigned choose_version(void *arg, const struct simfs_piece *piece)
{
	(void)arg;
	return (unsigned)below(piece->versions);
}

/* Strikes at each operation in turn of a backup and a pruning. */
static void strike(struct simfs_fault fault)
{
	uint64_t before, last;
	bool struck = true;

	model_begin(11, MUCH);
	make_history(30);
	before = states[nstates - 1].version;
	for (int i = 0; i < 12; i++)
		live_on();
	last = states[nstates - 1].version;
	for (fault.nth = 1; struck; fault.nth++) {
		struct simfs *disk = simfs_clone(archive_disk), *after;
		int r, pruned;

		use_archive(disk);
		simfs_inject(disk, &fault);
		r = back_up(0, ALL);
		pruned = r == 0 ? prune(&archive, 0) : r;
		struck = simfs_fired(disk) != 0;
		CHECK(struck || pruned == 0);
		after = simfs_power_cycle(disk, choose_version, NULL);
		use_archive(after);
		CHECK_INT(check_position(r == 0 ? last : before), 0);
		CHECK_INT(verify_archive(&archive), 0);
		CHECK_INT(back_up(0, ALL), 0);
		CHECK_INT(check_position(last), 0);
		archive_release(&archive);
		simfs_free(after);
		simfs_free(disk);
	}
	CHECK(fault.nth > 20);
	model_end();
}

static void a_power_cut_at_any_step_loses_no_finished_backup(void)
{
	strike((struct simfs_fault){.kind = SIMFS_CUT, .only = SIMFS_CHANGES});
}

static void a_full_disk_at_any_step_leaves_the_archive_sound(void)
{
	strike((struct simfs_fault){.kind = SIMFS_FAIL,
				    .only = SIMFS_CHANGES,
				    .sticky = true,
				    .error = ENOSPC,
				    .written = 5});
}

static void verification_notices_a_change_in_any_byte(void)
{
	static const char path[] = "archive/000000000002.changes";
	uint64_t at = 0;

	model_begin(3, MUCH);
	CHECK_INT(back_up(0, ALL), 0);
	for (int i = 0; i < 6; i++)
		live_on();
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(archive_list(&archive), 0);
	CHECK_INT(archive.count, 3);
	CHECK_INT(fs_unlink(archive.fs, path), 0);
	CHECK_INT(check_position(states[nstates - 1].version), KV_EDAMAGED);
	CHECK_INT(verify_archive(&archive), KV_EDAMAGED);
	/* The next backup does not build on the missing file. */
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(check_position(states[nstates - 1].version), 0);
	for (; simfs_damage(archive_disk, "archive/000000000004.base", at, 1) ==
	       0;
	     at++) {
		CHECK_INT(verify_member(&archive, archive.members[2]) < 0,
			  true);
		CHECK(check_position(states[nstates - 1].version) < 0);
		CHECK_INT(simfs_damage(archive_disk,
				       "archive/000000000004.base", at, 1),
			  0);
	}
	CHECK(at > 200);
	model_end();
}

static uint64_t read_bytes;

static void count_reads(void *arg, const struct simfs *sim,
			const struct simfs_step *step)
{
	(void)arg;
	(void)sim;
	read_bytes += step->op == SIMFS_PREAD ? step->len : 0;
}

static void an_increment_reads_only_the_changes(void)
{
	model_begin(5, MUCH);
	make_history(400);
	CHECK_INT(set("first", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(back_up(0, ALL), 0);
	CHECK_INT(set("second", "2"), 0);
	CHECK_INT(store_sync(s), 0);
	simfs_watch(store_disk, count_reads, NULL);
	CHECK_INT(back_up(0, ALL), 0);
	CHECK(read_bytes > 0 && read_bytes < 400);
	model_end();
}

static void a_clock_that_was_far_ahead_hides_no_later_state(void)
{
	uint64_t real;

	model_begin(9, MUCH);
	CHECK_INT(back_up(0, ALL), 0);
	real = now_ms;
	skew_ms = 86400000;
	now_ms += (uint64_t)skew_ms;
	CHECK_INT(set("early", "1"), 0);
	CHECK_INT(del("early"), 1);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(back_up(0, ALL), 0);
	now_ms = real + 1000;
	skew_ms = 0;
	make_history(50);
	for (size_t i = 1; i < nstates; i++)
		CHECK_INT(
			check_restore((struct moment){.kind = MOMENT_TIME,
						      .value = states[i].time},
				      slice_str("")),
			0);
	model_end();
}

static uint64_t time_of(const char *text)
{
	struct moment m;

	CHECK_INT(moment_parse("--at", text, 1000000, &m), 0);
	CHECK_INT(m.kind, MOMENT_TIME);
	return m.value;
}

static void times_are_read_in_their_usual_forms(void)
{
	static const char *const bad[] = {
		"",
		"@",
		"10 minutes",
		"ten minutes ago",
		"2026-02-30",
		"2026-13-01",
		"1 month ago",
		"2026-03-01T25:00",
		"-5",
		"12x",
		"@-1",
		"2026-03-01T12:00Zulu",
	};
	struct moment m;

	setenv("TZ", "XXX-2", 1);
	CHECK_INT(time_of("2026-03-01T12:00:00Z"), 1772366400);
	CHECK_INT(time_of("2026-03-01 13:30:00,5+01:30"), 1772366400);
	CHECK_INT(time_of("20260301T070000-0500"), 1772366400);
	CHECK_INT(time_of("2026-03-01 14:00"), 1772366400);
	CHECK_INT(time_of("2026-03-01"), 1772366400 - 14 * 3600);
	CHECK_INT(time_of("@1772366400.75"), 1772366400);
	CHECK_INT(time_of("10 minutes ago"), 1000000 - 600);
	CHECK_INT(time_of("1 hour 30s ago"), 1000000 - 3630);
	CHECK_INT(time_of("-2d"), 1000000 - 172800);
	CHECK_INT(moment_parse("--at", "42.00000000000000ff", 0, &m), 0);
	CHECK(m.kind == MOMENT_POSITION && m.value == 42);
	for (size_t i = 0; i < countof(bad); i++)
		CHECK_INT(moment_parse("--at", bad[i], 0, &m), KV_EUSAGE);
}

static void a_capital_m_is_refused_where_it_may_mean_months(void)
{
	static const char *const ambiguous[] = {"6M", "6 M", "1d6M", "6M1d"};
	static const struct {
		const char *text;
		uint64_t seconds;
	} clear[] = {
		{"6m", 360},	 {"6MIN", 360},	 {"6 Minutes", 360},
		{"1H30M", 5400}, {"2M30S", 150}, {"1W1D", 691200},
	};
	struct moment m;
	uint64_t ms;

	for (size_t i = 0; i < countof(ambiguous); i++) {
		CHECK_INT(parse_duration("--keep", ambiguous[i], 0, 0, &ms),
			  KV_EUSAGE);
		CHECK(strstr(err_text(), "6min for minutes or 186d") != NULL);
	}
	CHECK_INT(moment_parse("--at", "6M ago", 0, &m), KV_EUSAGE);
	CHECK_INT(moment_parse("--at", "-6M", 0, &m), KV_EUSAGE);
	CHECK(strstr(err_text(), "6min") != NULL);
	for (size_t i = 0; i < countof(clear); i++) {
		CHECK_INT(parse_duration("--keep", clear[i].text, 0, 0, &ms),
			  0);
		CHECK_INT(ms / 1000, clear[i].seconds);
	}
}

TEST_MAIN(T(every_point_is_restored_while_the_log_is_kept),
	  T_FULL(a_gap_is_refused_and_the_rest_is_right),
	  T_FULL(pruning_keeps_every_state_from_the_cutoff_on),
	  T(a_power_cut_at_any_step_loses_no_finished_backup),
	  T(a_full_disk_at_any_step_leaves_the_archive_sound),
	  T(verification_notices_a_change_in_any_byte),
	  T(an_increment_reads_only_the_changes),
	  T(a_clock_that_was_far_ahead_hides_no_later_state),
	  T(times_are_read_in_their_usual_forms),
	  T(a_capital_m_is_refused_where_it_may_mean_months))
