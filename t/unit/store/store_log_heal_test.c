/*
 * store_log_heal_test.c - entries of a replicated log that are damaged on this
 * disk and whole on another one.
 */
#include "base/err.h"
#include "check/power/power_log_script.h"
#include "check/simfs/simfs.h"
#include "segment/format.h"
#include "segment/segment.h"
#include "store/log/store_log.h"
#include "store/store_internal.h"
#include "test.h"

#include <errno.h>
#include <stdlib.h>

#define ENTRIES 40u

static struct simfs *sim, *sim_2;
static struct store *s, *other;

static struct store *open_in(struct simfs *where)
{
	struct store *out;

	CHECK_INT(workload_open(&log_script_kind, where, &out), 0);
	return out;
}

/* Two nodes with the same log, nothing of it committed. */
static void begin(void)
{
	char value[900];

	memset(value, 'v', sizeof(value));
	sim = simfs_new(0);
	CHECK(sim != NULL);
	s = open_in(sim);
	for (unsigned i = 0; i < ENTRIES; i++) {
		CHECK_INT(log_script_append(s, 1 + i / 15, i % MODEL_KEYS,
					    slice_of(value, 100 + 20 * i)),
			  0);
		if (i % 3 == 0)
			CHECK_INT(store_sync(s), 0);
	}
	CHECK_INT(store_sync(s), 0);
	sim_2 = simfs_clone(sim);
	CHECK(sim_2 != NULL);
	other = open_in(sim_2);
}

static void end(void)
{
	(void)store_close(s);
	(void)store_close(other);
	simfs_free(sim);
	simfs_free(sim_2);
}

static void damage(unsigned segment, uint64_t at, unsigned char mask)
{
	char *path = segment_path(WORKLOAD_DIR, segment, SEGMENT_LOG);

	CHECK(path != NULL);
	CHECK_INT(simfs_damage(sim, path, at, mask), 0);
	free(path);
}

/* All entries, as they travel. */
static int read_all(struct store *from, struct buf *out)
{
	uint64_t last;

	buf_clear(out);
	return store_log_read(from, 1, ENTRIES, SIZE_MAX / 2, out, &last);
}

/* Asks the other node until all is whole, as a coordinator would; how often. */
static unsigned heal(void)
{
	struct buf mine = {0}, whole = {0}, some = {0};
	unsigned asked = 0;
	uint64_t last;

	CHECK_INT(read_all(other, &whole), 0);
	while (read_all(s, &mine) != 0) {
		uint64_t index = store_log_damaged(s);

		CHECK(index != 0 && asked++ < 2 * ENTRIES);
		buf_clear(&some);
		CHECK_INT(store_log_read(other, index, ENTRIES, 2000, &some,
					 &last),
			  0);
		CHECK_INT(store_log_heal(s, index, buf_slice(&some)), 0);
	}
	CHECK(slice_eq(buf_slice(&mine), buf_slice(&whole)));
	CHECK_INT(store_log_damaged(s), 0);
	buf_release(&mine);
	buf_release(&whole);
	buf_release(&some);
	return asked;
}

/* Each byte of the records, in steps: heads, keys and values. */
static void a_flipped_byte_heals(void)
{
	unsigned healed = 0;

	begin();
	for (uint64_t at = SEGMENT_RECORDS_AT; at < 14000; at += 29) {
		damage(1, at, (unsigned char)(1u << at % 8));
		healed += heal();
	}
	CHECK(healed > 200);
	/* It lasts, and what is written is a record like any other. */
	CHECK_INT(store_close(s), 0);
	s = open_in(sim);
	CHECK_INT(heal(), 0);
	CHECK_INT(store_appended(s), ENTRIES);
	end();
}

static void a_lost_page_heals(void)
{
	begin();
	for (uint64_t at = 4096 + 2000; at < 4096 + 6096; at++)
		damage(2, at, (unsigned char)(at * 7 | 1));
	CHECK(heal() >= 1);
	end();
}

static void an_entry_that_healed_without_space_is_not_acknowledged(void)
{
	const struct simfs_fault full = {.kind = SIMFS_FAIL,
					 .nth = 1,
					 .only = SIMFS_ONLY(SIMFS_SYNC),
					 .error = ENOSPC};

	begin();
	damage(1, SEGMENT_RECORDS_AT + RECORD_HEADER + 60, 1);
	CHECK_INT(heal(), 1);
	simfs_inject(sim, &full);
	CHECK_INT(store_sync_healed(s), 0);
	CHECK_INT(store_log_lacks(s), 1);
	CHECK_INT(store_log_commit(s, 1), 0);
	CHECK_INT(store_log_lacks(s), 0);
	end();
}

/* During each background task in turn, one of which seals that segment. */
static void a_heal_without_space_does_not_fail_a_seal(void)
{
	const struct simfs_fault full = {.kind = SIMFS_FAIL,
					 .nth = 1,
					 .only = SIMFS_ONLY(SIMFS_SYNC),
					 .error = ENOSPC};
	unsigned retried = 0;

	for (unsigned nth = 0; retried == 0; nth++) {
		struct store_check_report report;

		begin();
		CHECK_INT(store_log_commit(s, ENTRIES), 0);
		for (unsigned i = 0; i <= nth; i++) {
			struct store_task *task = store_task_begin(s);

			CHECK(task != NULL);
			if (i == nth) {
				damage(1,
				       SEGMENT_RECORDS_AT + RECORD_HEADER + 60,
				       1);
				CHECK_INT(heal(), 1);
				simfs_inject(sim, &full);
				CHECK_INT(store_sync_healed(s), 0);
			}
			store_task_run(task);
			retried += store_task_end(s, task) == KV_EFULL;
		}
		s->work.task_failed_ms[TASK_SEAL] = 0;
		CHECK_INT(store_maintain(s), 0);
		CHECK(segments_numbered(&s->segs, 1)->former_file != NULL);
		CHECK_INT(store_close(s), 0);
		CHECK_INT(store_check(WORKLOAD_DIR, simfs_fs(sim), &report), 0);
		s = open_in(sim);
		end();
	}
}

/* Before anybody asks for it, or counts on it. */
static void opening_finds_entries_that_are_damaged(void)
{
	begin();
	CHECK_INT(store_close(s), 0);
	damage(1, SEGMENT_RECORDS_AT + RECORD_HEADER + 60, 1);
	s = open_in(sim);
	CHECK_INT(store_log_damaged(s), 1);
	CHECK_INT(heal(), 1);
	end();
}

static void what_is_damaged_takes_effect_when_it_has_healed(void)
{
	begin();
	CHECK_INT(store_log_commit(s, 3), 0);
	damage(1, SEGMENT_RECORDS_AT + 8, 1); /* has taken effect already */
	for (uint64_t at = 3000; at < 3400; at += 8)
		damage(1, SEGMENT_RECORDS_AT + at, 1);
	CHECK_INT(store_log_commit(s, ENTRIES), KV_EDAMAGED);
	CHECK(store_log_committed(s) >= 3);
	CHECK_INT(store_log_lead(s, 9), KV_EDAMAGED);
	heal();
	CHECK_INT(store_log_lead(s, 9), 0);
	store_log_follow(s);
	CHECK_INT(store_log_commit(s, ENTRIES), 0);
	end();
}

static void a_segment_is_sealed_when_it_has_healed(void)
{
	struct store_check_report report;

	begin();
	damage(1, SEGMENT_RECORDS_AT + 8, 1);
	CHECK_INT(store_log_commit(s, ENTRIES), KV_EDAMAGED);
	heal();
	CHECK_INT(store_log_commit(s, ENTRIES), 0);
	damage(1, SEGMENT_RECORDS_AT + 16, 1);
	CHECK_INT(store_maintain(s), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 1);
	heal();
	CHECK_INT(store_close(s), 0);
	s = open_in(sim);
	CHECK_INT(store_log_commit(s, ENTRIES), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_check(WORKLOAD_DIR, simfs_fs(sim), &report), 0);
	s = open_in(sim);
	end();
}

static void only_the_same_entry_is_taken(void)
{
	struct buf whole = {0}, wrong = {0};
	uint64_t last;

	begin();
	damage(1, SEGMENT_RECORDS_AT + 8, 1);
	CHECK_INT(read_all(s, &wrong), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 1);
	CHECK_INT(store_log_read(other, 1, 1, 1, &whole, &last), 0);
	buf_append_slice(&wrong, buf_slice(&whole));
	wrong.data[0]++; /* of another term */
	CHECK_INT(store_log_heal(s, 1, buf_slice(&wrong)), KV_ENOTFOUND);
	CHECK_INT(store_log_heal(s, ENTRIES + 1, buf_slice(&whole)),
		  KV_ENOTFOUND);
	CHECK_INT(store_log_heal(s, 2, buf_slice(&whole)), KV_EDAMAGED);
	buf_clear(&wrong);
	buf_append_slice(&wrong, buf_slice(&whole));
	wrong.data[wrong.len / 2] ^= 1;
	CHECK_INT(store_log_heal(s, 1, buf_slice(&wrong)), KV_EDATA);
	CHECK_INT(store_log_damaged(s), 1);
	CHECK_INT(store_log_heal(s, 1, buf_slice(&whole)), 0);
	CHECK_INT(store_log_damaged(s), 0);
	buf_release(&whole);
	buf_release(&wrong);
	end();
}

/* What is behind it heals, and it is missed again if it gets worse. */
static void an_entry_that_nobody_has_is_skipped(void)
{
	struct buf some = {0}, whole = {0};
	uint64_t last;

	begin();
	CHECK_INT(store_log_read(other, 1, 2, SIZE_MAX / 2, &whole, &last), 0);
	damage(1, SEGMENT_RECORDS_AT + RECORD_HEADER + 100, 1); /* a value */
	CHECK_INT(read_all(s, &some), KV_EDAMAGED);
	CHECK_INT(store_log_skip(s), KV_EUNAVAILABLE);
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK_INT(store_log_skip(s), 0);
	CHECK_INT(store_log_skipped(s), 1);
	CHECK_INT(read_all(s, &some), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 0);
	damage(1, SEGMENT_RECORDS_AT + 2 * RECORD_HEADER + 150, 1);
	CHECK_INT(store_log_read(s, 2, 3, 1, &some, &last), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 2);
	buf_clear(&some);
	CHECK_INT(store_log_read(other, 2, 3, 1, &some, &last), 0);
	CHECK_INT(store_log_heal(s, 2, buf_slice(&some)), 0);
	CHECK_INT(store_log_damaged(s), 0);
	damage(1, SEGMENT_RECORDS_AT + RECORD_HEADER + 2, 1); /* a head */
	CHECK_INT(read_all(s, &some), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 1);
	CHECK_INT(store_log_skip(s), KV_EDAMAGED);
	CHECK_INT(store_log_heal(s, 1, buf_slice(&whole)), 0);
	CHECK_INT(heal(), 0);
	buf_release(&some);
	buf_release(&whole);
	end();
}

static void read_snapshot(struct store *from, size_t max, struct buf *out)
{
	struct store_snapshot *snap;
	uint64_t index, term;
	bool done = false;

	CHECK_INT(store_snapshot_begin(from, &snap, &index, &term), 0);
	while (!done) {
		int r = store_snapshot_next(from, snap, max, out, &done);

		if (r == KV_EDAMAGED)
			heal();
		else
			CHECK_INT(r, 0);
	}
	store_snapshot_end(from, snap);
}

static void a_snapshot_goes_on_when_it_has_healed(void)
{
	struct buf mine = {0}, whole = {0};

	begin();
	CHECK_INT(store_log_commit(s, ENTRIES), 0);
	CHECK_INT(store_log_commit(other, ENTRIES), 0);
	for (uint64_t at = 1000; at < 11000; at += 1300)
		damage(1, SEGMENT_RECORDS_AT + at, 1);
	read_snapshot(s, 3000, &mine);
	read_snapshot(other, SIZE_MAX, &whole);
	CHECK(slice_eq(buf_slice(&mine), buf_slice(&whole)));
	buf_release(&mine);
	buf_release(&whole);
	end();
}

/* What is sealed is in the index; its entries are for peers only. */
static void check_terms(const struct store *store)
{
	uint64_t term;

	for (uint64_t i = store_log_first(store); i <= ENTRIES; i++) {
		CHECK_INT(store_log_term(store, i, &term), 0);
		CHECK_INT(term, 1 + (i - 1) / 15);
	}
}

static void a_log_begins_behind_what_cannot_be_read(void)
{
	uint64_t first;

	begin();
	CHECK_INT(store_log_commit(s, ENTRIES), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	s = open_in(sim);
	first = store_log_first(s);
	CHECK_INT(store_close(s), 0);
	/* Of each segment each part of the first record's head. */
	for (unsigned i = 0; i < 8 * 4; i++) {
		struct simfs *copy = simfs_clone(sim);
		unsigned n = 1 + i % 4;
		char *path = segment_path(WORKLOAD_DIR, 1 + i / 4, SEGMENT_LOG);
		struct store *again;

		CHECK(copy != NULL && path != NULL);
		if (simfs_damage(copy, path, SEGMENT_RECORDS_AT + 8 * n, 2) ==
			    0 &&
		    workload_open(&log_script_kind, copy, &again) == 0) {
			CHECK(store_log_first(again) >= first);
			CHECK_INT(store_appended(again), ENTRIES);
			check_terms(again);
			CHECK_INT(store_close(again), 0);
		}
		simfs_free(copy);
		free(path);
	}
	s = open_in(sim);
	end();
}

/* The next entry would be sought among the unsynced ones. */
static void a_length_that_reaches_the_end_of_the_segment_is_damage(void)
{
	const uint64_t at = SEGMENT_RECORDS_AT + 12;
	const struct segment *seg;
	struct buf out = {0};
	uint64_t mask, last;

	begin();
	seg = segments_numbered(&s->segs, 1);
	mask = get_le32(seg->base + at) ^
	       (seg->durable - SEGMENT_RECORDS_AT - RECORD_HEADER);
	damage(1, at, (unsigned char)mask);
	damage(1, at + 1, (unsigned char)(mask >> 8));
	CHECK_INT(store_log_read(s, 2, 2, 1000, &out, &last), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 1);
	CHECK_INT(heal(), 1);
	buf_release(&out);
	end();
}

TEST_MAIN(T(a_length_that_reaches_the_end_of_the_segment_is_damage),
	  T(a_flipped_byte_heals), T(a_lost_page_heals),
	  T(opening_finds_entries_that_are_damaged),
	  T(what_is_damaged_takes_effect_when_it_has_healed),
	  T(a_segment_is_sealed_when_it_has_healed),
	  T(an_entry_that_healed_without_space_is_not_acknowledged),
	  T(a_heal_without_space_does_not_fail_a_seal),
	  T(only_the_same_entry_is_taken),
	  T(an_entry_that_nobody_has_is_skipped),
	  T(a_snapshot_goes_on_when_it_has_healed),
	  T(a_log_begins_behind_what_cannot_be_read))
