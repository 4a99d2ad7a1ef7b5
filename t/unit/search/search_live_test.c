/*
 * search_live_test.c - liveness bitmaps: saved, replayed, and built in steps.
 */
#include "check/simfs/simfs.h"
#include "search/engine.h"
#include "search/search.h"
#include "store/demand/demand.h"
#include "store/live/liveness.h"
#include "store/log_view.h"
#include "store/secondary.h"
#include "store_ask.h"
#include "test.h"

#include <stdlib.h>

#define DIR "/db"
#define KEYS 300u
#define STEP 8u
#define NEVER UINT64_MAX

enum mode { SERVER, WRITER, READER };

static struct simfs *sim;
static struct secondary *engine;
static uint64_t now, random_state, segment_size;
static struct {
	unsigned number; /* in its value */
	uint64_t end;	 /* it is live before this time */
} model[KEYS];

static unsigned lot(unsigned n)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 7;
	random_state ^= random_state << 17;
	return (unsigned)(random_state % n);
}

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static void open_store(enum mode mode)
{
	const struct search_options search = {.standalone = mode != SERVER,
					      .backlog = 1024};
	struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = segment_size,
		.segment_max = segment_size,
		.step = STEP,
		.create = true,
		.role = mode == READER	 ? STORE_READER
			: mode == SERVER ? STORE_SERVER
					 : STORE_WRITER,
	};

	CHECK_INT(search_new(&engine, &search), 0);
	o.secondary = engine;
	CHECK_INT(store_open(&s, DIR, &o), 0);
}

static void close_store(void)
{
	CHECK_INT(store_close(s), 0);
	search_free(engine);
}

static void reopen(enum mode mode)
{
	close_store();
	open_store(mode);
}

static const char *name_of(unsigned key)
{
	static char name[16];

	snprintf(name, sizeof(name), "k%03u", key);
	return name;
}

static void put_unsynced(unsigned key, uint64_t end)
{
	char text[64];

	model[key].end = end;
	snprintf(text, sizeof(text), "%u word", ++model[key].number);
	CHECK_INT(
		set_ttl(name_of(key), slice_str(text), end != NEVER ? end : 0),
		0);
}

static void put(unsigned key, uint64_t end)
{
	put_unsynced(key, end);
	CHECK_INT(store_sync(s), 0);
}

static void drop(unsigned key)
{
	model[key].end = 0;
	(void)del(name_of(key));
	CHECK_INT(store_sync(s), 0);
}

static void drop_ten(unsigned first)
{
	struct request req = {.op = OP_DELETE, .has_range = true};

	req.range.prefix = slice_of(name_of(first), 3);
	CHECK_INT(execute(&req).code, 0);
	CHECK_INT(store_sync(s), 0);
	for (unsigned key = first; key < first + 10; key++)
		model[key].end = 0;
}

static void begin(uint64_t segment, uint64_t end)
{
	now = 1000000;
	segment_size = segment;
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	open_store(SERVER);
	for (unsigned key = 0; key < KEYS; key++)
		put_unsynced(key, end);
	CHECK_INT(store_maintain(s), 0);
}

static void end(void)
{
	close_store();
	simfs_free(sim);
}

/* Totals that were saved or replayed are those of a new pass. */
static void check_totals(void)
{
	const struct live_snapshot snap = s->segs.live.snapshot;
	const struct live_totals *t = &s->segs.live.snapshot.totals;
	uint64_t keys = 0, ttls = 0;

	if (!snap.valid || snap.totals.state == TOTALS_UNKNOWN)
		return;
	for (unsigned key = 0; key < KEYS; key++) {
		keys += model[key].end > now;
		ttls += model[key].end > now && model[key].end != NEVER;
	}
	CHECK_INT(t->keys, keys);
	CHECK_INT(t->ttls, ttls);
	if (t->state != TOTALS_EXACT || !liveness_rebuild(s))
		return;
	CHECK_INT(t->live_bytes, snap.totals.live_bytes);
	CHECK_INT(t->tombstone_bytes, snap.totals.tombstone_bytes);
	s->segs.live.snapshot.replayed = snap.replayed;
	s->segs.live.snapshot.saved = snap.saved;
}

/* A search finds exactly the live values. True: no keys had to be loaded. */
static bool finds_the_model(void)
{
	const struct search_query query = {.text = slice_str("word"),
					   .limit = 2 * (uint64_t)KEYS,
					   .values = true};
	struct reply reply = execute(
		&(struct request){.op = OP_SEARCH_FULL_TEXT, .search = &query});
	bool seen[KEYS] = {0};

	CHECK_INT(reply.code, 0);
	for (size_t i = 0; i < reply.nhits; i++) {
		const struct search_hit *hit = &reply.hits[i];
		unsigned key = 0;
		char text[64];

		CHECK_INT(hit->key.len, 4);
		for (size_t at = 1; at < 4; at++)
			key = 10 * key + (unsigned)(hit->key.data[at] - '0');
		CHECK(key < KEYS);
		snprintf(text, sizeof(text), "%u word", model[key].number);
		CHECK(slice_eq(hit->text->value, slice_str(text)));
		CHECK(!seen[key]);
		seen[key] = true;
	}
	for (unsigned key = 0; key < KEYS; key++)
		CHECK_INT(seen[key], model[key].end > now);
	check_totals();
	if (s->duties.is_program) {
		CHECK_INT(store_sync(s), 0);
		store_raise_expiry_floor(s);
	}
	return s->demand != NULL;
}

/* The next search uses the bitmaps that this one has built. */
static void filter_without_keys(void)
{
	const struct search_query query = {.sort = slice_str("n")};
	const struct request req = {.op = OP_SEARCH_FULL_TEXT,
				    .search = &query};

	reopen(READER);
	CHECK_INT(execute(&req).code, 0);
	store_raise_expiry_floor(s);
	CHECK(finds_the_model());
}

/* Whether a reader can use the saved bitmaps. It never loads the keys. */
static bool makes_no_pass(void)
{
	bool restored = liveness_restore(s);

	CHECK(finds_the_model());
	return restored;
}

static bool next_reader_makes_no_pass(void)
{
	reopen(READER);
	return makes_no_pass();
}

static struct file *open_saved(void)
{
	struct file *f = NULL;

	return fs_open(simfs_fs(sim), DIR "/" STORE_LIVE_FILE, FS_WRITE, &f) ==
			       0
		       ? f
		       : NULL;
}

static void a_store_that_was_never_searched_saves_nothing(void)
{
	begin(16384, NEVER);
	CHECK(!s->segs.live.tracked);
	reopen(WRITER);
	put(1, NEVER);
	reopen(READER);
	CHECK(open_saved() == NULL);
	CHECK(store_owns_file(STORE_LIVE_FILE));
	end();
}

static void a_second_search_makes_no_pass(void)
{
	begin(16384, NEVER);
	CHECK(!next_reader_makes_no_pass());
	CHECK(next_reader_makes_no_pass());
	reopen(SERVER);
	for (unsigned key = 0; key < KEYS; key += 2)
		put(key, NEVER);
	(void)finds_the_model();
	CHECK(next_reader_makes_no_pass());
	end();
}

static void a_few_writes_are_replayed(void)
{
	begin(16384, NEVER);
	(void)finds_the_model();
	reopen(WRITER);
	put(0, NEVER);
	drop(1);
	put(KEYS - 1, now + 10);
	drop(KEYS - 2);
	CHECK(finds_the_model());
	drop(0);
	put(1, NEVER);
	CHECK(finds_the_model());
	put(2, NEVER);
	CHECK(next_reader_makes_no_pass());
	now += 10;
	CHECK(!makes_no_pass());
	CHECK(next_reader_makes_no_pass());
	reopen(WRITER);
	drop_ten(20);
	CHECK(!next_reader_makes_no_pass());
	CHECK(next_reader_makes_no_pass());
	end();
}

static void a_census_from_the_totals_reports_what_a_server_does(void)
{
	static char large[SECONDARY_LARGE];

	begin(1 << 20, NEVER);
	CHECK_INT(set_ttl("large", slice_of(large, sizeof(large)), 0), 0);
	for (unsigned key = 0; key < 20; key += 4) {
		struct txn_stats want, got;

		put(key, now + 1000);
		put(key + 1, NEVER);
		drop(key + 2);
		store_report(s, &want);
		reopen(READER);
		liveness_take_census(s);
		CHECK(s->demand->census.is_done);
		store_report(s, &got);
		CHECK_INT(got.keys, want.keys);
		CHECK_INT(got.keys_with_ttl, want.keys_with_ttl);
		CHECK_INT(got.live_bytes, want.live_bytes);
		CHECK_INT(got.tombstone_bytes, want.tombstone_bytes);
		reopen(SERVER);
	}
	end();
}

static void a_new_key_that_has_expired_is_replayed_and_stays_expired(void)
{
	begin(16384, NEVER);
	(void)finds_the_model();
	reopen(WRITER);
	put(1, now + 10);
	close_store();
	now += 10;
	open_store(READER);
	CHECK(makes_no_pass());
	model[1].end = 0;
	now -= 5;
	reopen(READER);
	CHECK_INT(store_expiry_clock(s), now + 5);
	CHECK(makes_no_pass());
	end();
}

/* Beside a writer, a reader saves the bitmaps but no floor. */
static void saved_bitmaps_hide_no_key_before_its_expiry(void)
{
	begin(16384, NEVER);
	put(1, now + 10);
	reopen(READER);
	now += 10;
	CHECK(liveness_rebuild(s));
	reopen(READER);
	CHECK(liveness_restore(s));
	now -= 1;
	CHECK(!next_reader_makes_no_pass());
	end();
}

static void a_reader_that_keeps_making_passes_loads_the_keys(void)
{
	unsigned passes = 0;

	begin(16384, NEVER);
	for (unsigned key = 0; key < 20; key++)
		put(key, now + 1 + key);
	reopen(READER);
	for (; passes < 20 && finds_the_model(); passes++)
		now++;
	CHECK(passes > 1 && passes < 20);
	end();
}

static void a_search_by_key_loads_only_that_key(void)
{
	struct search_query query = {
		.kind = SEARCH_SIMILAR, .like = slice_str("k007"), .limit = 1};
	const struct request req = {.op = OP_SEARCH_EMBEDDING,
				    .search = &query};

	begin(16384, NEVER);
	drop(8);
	(void)finds_the_model();
	reopen(READER);
	CHECK_INT(execute(&req).nhits, 1);
	query.like = slice_str("k008");
	CHECK_INT(execute(&req).code, KV_ENOTFOUND);
	CHECK(s->demand != NULL);
	end();
}

static void damage_to_any_byte_of_the_file_is_noticed(void)
{
	begin(16384, NEVER);
	(void)finds_the_model();
	for (uint64_t at = 0, size = 1; at < size; at++) {
		struct file *f;
		char byte;

		reopen(READER);
		f = open_saved();
		CHECK(f != NULL);
		CHECK_INT(file_size(f, &size), 0);
		CHECK_INT(file_pread(f, &byte, 1, at), 1);
		byte ^= 4;
		CHECK_INT(file_pwrite(f, &byte, 1, at), 0);
		file_close(f);
		CHECK(!makes_no_pass());
	}
	CHECK(next_reader_makes_no_pass());
	end();
}

/* As when a backup is restored over a store, and is then written to. */
static void the_file_of_another_history_is_not_used(void)
{
	char before[512];
	struct segment *seg;
	struct file *f;
	uint64_t number, at;

	begin(1 << 20, NEVER);
	reopen(WRITER);
	seg = s->segs.active;
	number = seg->header.number;
	at = seg->tail;
	memcpy(before, seg->base + at, sizeof(before));
	(void)del("k001");
	CHECK_INT(store_sync(s), 0);
	model[1].end = 0;
	(void)finds_the_model();
	close_store();

	CHECK_INT(number, 1);
	CHECK_INT(fs_open(simfs_fs(sim), DIR "/0000000000000001.log", FS_WRITE,
			  &f),
		  0);
	CHECK_INT(file_pwrite(f, before, sizeof(before), at), 0);
	file_close(f);
	CHECK_INT(store_forget_mark(DIR, simfs_fs(sim)), 0);
	model[1].end = NEVER;
	open_store(WRITER);
	drop(2);
	CHECK(!next_reader_makes_no_pass());
	end();
}

static bool run_task(void)
{
	struct store_task *task = store_task_begin(s);

	if (task == NULL)
		return false;
	store_task_run(task);
	CHECK_INT(store_task_end(s, task), 0);
	return true;
}

static void act(enum mode mode)
{
	unsigned what = mode == READER ? 0 : lot(100);

	if (what < 15)
		(void)finds_the_model();
	else if (what < 55)
		put(lot(KEYS), NEVER);
	else if (what < 62)
		put(lot(KEYS), now + lot(40));
	else if (what < 80)
		drop(lot(KEYS));
	else if (what < 81)
		drop_ten(10 * lot(KEYS / 10));
	else if (what < 84)
		now += lot(10);
	else if (what < 86)
		CHECK_INT(store_maintain(s), 0);
	else if (store_search_lags(s, false) || what < 95)
		(void)run_task();
}

static void searches_match_a_model_across_reopening(void)
{
	unsigned restored = 0, released = 0;

	for (unsigned seed = 1; seed <= 4; seed++) {
		random_state = seed * 88172645463325252u;
		begin(seed % 2 != 0 ? 8192 : 32768, NEVER);
		for (unsigned round = 0; round < 300; round++) {
			enum mode mode = lot(6) == 0 ? SERVER : WRITER;

			reopen(mode);
			for (unsigned n = lot(lot(8) == 0 ? 150 : 8); n != 0;
			     n--)
				act(mode);
			released += s->stats.released_segments != 0;
			if (lot(2) == 0)
				restored += next_reader_makes_no_pass();
			else if (round % 4 == 0)
				filter_without_keys();
		}
		end();
	}
	CHECK(restored > 200);
	CHECK(released > 20);
}

/* Runs background work until searches need not wait. No task may change more
 * bits than that. */
static void catch_up(uint64_t most, void (*between)(void))
{
	while (store_search_lags(s, false)) {
		uint64_t before = store_live_changes(s);

		CHECK(run_task());
		CHECK(store_live_changes(s) - before <= most);
		if (between != NULL)
			between();
	}
}

static void write_some(void)
{
	put(lot(KEYS), NEVER);
	drop(lot(KEYS));
}

static void the_bitmaps_are_built_in_steps_beside_writes(void)
{
	uint64_t before;

	random_state = 1234567;
	begin(1 << 20, NEVER);
	catch_up(10 * (uint64_t)STEP, write_some);
	before = store_live_changes(s);
	(void)finds_the_model();
	CHECK_INT(store_live_changes(s), before);
	end();
}

static void expiry_is_swept_in_steps_and_once(void)
{
	uint64_t before;

	begin(1 << 20, 1000100);
	catch_up(10 * (uint64_t)STEP, NULL);
	(void)finds_the_model();
	for (int pass = 0; pass < 3; pass++) {
		now = pass == 1 ? 1000099 : 1000100;
		CHECK(store_search_lags(s, false));
		catch_up(STEP, NULL);
		before = store_live_changes(s);
		CHECK_INT(store_know_live(s), 0);
		CHECK(store_live_changes(s) - before <= 2 * (uint64_t)STEP);
		SEGMENTS_FOREACH (seg, &s->segs)
			CHECK_INT(segment_is_live(seg, SEGMENT_RECORDS_AT +
							       RECORD_HEADER),
				  pass == 1);
	}
	put(5, now + 50);
	CHECK(!liveness_lags(s));
	(void)finds_the_model();
	end();
}

static bool has_bit(unsigned key)
{
	location l;

	CHECK_INT(store_know_live(s), 0);
	CHECK(keydir_get(&s->keys, slice_str(name_of(key)), &l));
	return segment_is_live(store_segment(s, l), location_offset(l));
}

static void an_expired_item_stays_dead_when_it_is_moved_or_written(void)
{
	begin(8192, 1000100);
	for (unsigned key = 0; key < KEYS; key++)
		if (key % 10 != 0)
			drop(key);
	CHECK(has_bit(0));
	now = 1000100;
	CHECK(!has_bit(0));
	CHECK_INT(store_maintain(s), 0);
	CHECK(s->stats.compacted_bytes != 0);
	for (unsigned key = 0; key < KEYS; key += 10)
		CHECK(!has_bit(key));
	now -= 10;
	put(1, now + 5);
	now += 10;
	CHECK(!has_bit(1));
	end();
}

/* Whether compaction has written live items that the keys do not lead to yet.
 */
static bool copies_wait(void)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->victim && seg->live != 0)
			return s->segs.output->has_copies;
	return false;
}

/* The victim's items stay live, but the next owner takes their copies. */
static void a_rollback_during_compaction_loses_no_hit(void)
{
	const struct segment *output;

	begin(8192, NEVER);
	for (unsigned key = 0; key < KEYS; key++)
		if (key % 3 != 0)
			drop(key);
	while (!copies_wait())
		CHECK(run_task());
	output = s->segs.output;
	for (unsigned key = 0; key < KEYS; key += 3)
		CHECK_INT(del(name_of(key)), 1);
	while (run_task())
		continue;
	store_take_back(s);
	while (s->work.compaction != NULL)
		CHECK(run_task());
	CHECK(store_awaits_items(s, output));
	(void)finds_the_model();
	(void)next_reader_makes_no_pass();
	reopen(SERVER);
	(void)finds_the_model();
	end();
}

static void a_rollback_restores_a_large_value_that_was_skipped(void)
{
	static char large[16 << 10];
	const struct search_query query = {.text = slice_str("large"),
					   .limit = 10};
	const struct request req = {.op = OP_SEARCH_FULL_TEXT,
				    .search = &query};

	begin(1 << 20, NEVER);
	engine_of(engine)->skips_dead = true;
	memset(large, ' ', sizeof(large));
	(void)mempcpy(large, "large", 5);
	CHECK_INT(set_ttl("a", slice_of(large, sizeof(large)), 0), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(del("a"), 1);
	CHECK_INT(execute(&req).nhits, 0);
	store_take_back(s);
	CHECK_INT(execute(&req).nhits, 1);
	(void)finds_the_model();
	end();
}

static void a_view_does_not_examine_a_large_pending_write(void)
{
	struct log_view *view;
	uint64_t before;

	begin(1 << 20, NEVER);
	(void)finds_the_model();
	for (unsigned key = 0; key < KEYS; key++)
		put_unsynced(key, NEVER);
	before = store_live_changes(s);
	CHECK_INT(log_view_open(&view, s, VIEW_KEEP), 0);
	CHECK_INT(store_live_changes(s), before);
	CHECK(!view->segments[0].settled);
	log_view_close(view);
	end();
}

static void a_search_waits_for_a_large_flush_but_not_for_ever(void)
{
	static char large[9 << 20];

	begin(1 << 20, NEVER);
	catch_up(UINT64_MAX, NULL);
	CHECK_INT(set_ttl("a", slice_of(large, sizeof(large)), 0), 0);
	CHECK(store_search_lags(s, false));
	CHECK(views_lag(s));
	CHECK_INT(store_sync(s), 0);
	CHECK(!views_lag(s));
	CHECK_INT(set_ttl("a", slice_of(large, sizeof(large)), 0), 0);
	(void)views_lag(s);
	CHECK(!views_lag(s));
	end();
}

static void a_deleted_segment_is_unmapped_by_background_work(void)
{
	struct log_view *view;

	begin(8192, NEVER);
	CHECK_INT(log_view_open(&view, s, VIEW_NOW), 0);
	for (unsigned i = 0; i < 4 * KEYS; i++)
		put(i % KEYS, NEVER);
	CHECK_INT(store_maintain(s), 0);
	log_view_close(view);
	CHECK(s->segs.live.orphans.len != 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(s->segs.live.orphans.len, 0);
	end();
}

static void *endless_begin(struct secondary *x, bool busy)
{
	(void)busy;
	return x;
}

static void endless_run(struct secondary *x, void *job)
{
	CHECK(x == job);
}

static int endless_end(struct secondary *x, void *job)
{
	return x == job ? 0 : KV_EUSAGE;
}

static void endless_indexing_does_not_starve_compaction(void)
{
	static const struct secondary_ops ops = {.job_begin = endless_begin,
						 .job_run = endless_run,
						 .job_end = endless_end};
	struct secondary endless = {&ops};

	begin(8192, NEVER);
	for (unsigned i = 0; i < 4 * KEYS; i++)
		put(i % KEYS, NEVER);
	s->secondary = &endless;
	s->stats.released_segments = 0;
	for (unsigned i = 0; i < 500; i++)
		CHECK(run_task());
	CHECK(s->stats.released_segments != 0);
	s->secondary = engine;
	end();
}

TEST_MAIN(T(a_store_that_was_never_searched_saves_nothing),
	  T(a_second_search_makes_no_pass), T(a_few_writes_are_replayed),
	  T(a_census_from_the_totals_reports_what_a_server_does),
	  T(a_new_key_that_has_expired_is_replayed_and_stays_expired),
	  T(saved_bitmaps_hide_no_key_before_its_expiry),
	  T(a_reader_that_keeps_making_passes_loads_the_keys),
	  T(a_search_by_key_loads_only_that_key),
	  T(damage_to_any_byte_of_the_file_is_noticed),
	  T(the_file_of_another_history_is_not_used),
	  T(searches_match_a_model_across_reopening),
	  T(the_bitmaps_are_built_in_steps_beside_writes),
	  T(expiry_is_swept_in_steps_and_once),
	  T(an_expired_item_stays_dead_when_it_is_moved_or_written),
	  T(a_rollback_during_compaction_loses_no_hit),
	  T(a_rollback_restores_a_large_value_that_was_skipped),
	  T(a_view_does_not_examine_a_large_pending_write),
	  T(a_search_waits_for_a_large_flush_but_not_for_ever),
	  T(a_deleted_segment_is_unmapped_by_background_work),
	  T(endless_indexing_does_not_starve_compaction))
