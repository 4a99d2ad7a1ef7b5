/*
 * store_log_test.c - a store whose log is replicated: what its entries do, and
 * what a restart finds of them. On the simulated file system, where a restart
 * can lose what no sync has covered.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "segment/format.h"
#include "store/log/store_log.h"
#include "store_ask.h"
#include "test.h"

#include <stdlib.h>

static struct simfs *sim;
static uint64_t now_ms = 1700000000000;
static uint64_t keep;

static uint64_t fake_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static struct store_options options(void)
{
	return (struct store_options){
		.fs = simfs_fs(sim),
		.now_ms = fake_now,
		.segment_min = 16384,
		.segment_max = 16384,
		.create = true,
		.replicated = true,
		.log_keep = keep,
	};
}

static void open_store(void)
{
	struct store_options o = options();
	int r = store_open(&s, "db", &o);

	if (r != 0)
		printf("# %s\n", err_text());
	CHECK_INT(r, 0);
}

static void fresh(void)
{
	if (s != NULL)
		(void)store_close(s);
	simfs_free(sim);
	sim = simfs_new(0);
	keep = 0;
	open_store();
}

static void finish(void)
{
	(void)store_close(s);
	simfs_free(sim);
	s = NULL;
	sim = NULL;
}

/* The power goes, and everything that no sync has covered with it. */
static void power_cut(void)
{
	struct simfs *next = simfs_power_cycle(sim, NULL, NULL);

	CHECK(next != NULL);
	(void)store_close(s);
	simfs_free(sim);
	sim = next;
	open_store();
}

static void reopen(void)
{
	CHECK_INT(store_close(s), 0);
	open_store();
}

/* ---- what a follower is sent ---- */

static struct buf wire;

static void put_u32(uint32_t v)
{
	char bytes[4] = {(char)v, (char)(v >> 8), (char)(v >> 16),
			 (char)(v >> 24)};

	buf_append(&wire, bytes, sizeof(bytes));
}

static void put_u64(uint64_t v)
{
	put_u32((uint32_t)v);
	put_u32((uint32_t)(v >> 32));
}

/* The next entry, with one item, or with none for key "". */
static void wire_entry(uint64_t term, const char *key, const char *value)
{
	struct stored_item item = {
		.key = slice_str(key),
		.value = slice_str(value != NULL ? value : ""),
		.version = store_appended(s) + 1,
		.flags = value != NULL ? 0 : ITEM_TOMBSTONE,
	};
	uint32_t size = item.key.len != 0 ? (uint32_t)item_size(&item) : 0;

	buf_clear(&wire);
	put_u64(term);
	put_u32(size);
	put_u32(size != 0);
	if (size == 0)
		return;
	CHECK(buf_reserve(&wire, size) != NULL);
	item_encode(wire.data + wire.len, &item);
	buf_advance(&wire, size);
}

static int take_wire(void)
{
	struct slice bytes = buf_slice(&wire);
	int r = 0;

	while (r == 0 && bytes.len != 0) {
		struct store_log_entry e;

		r = store_log_entry_next(&bytes, &e);
		if (r == 0)
			r = store_log_append(s, &e);
	}
	return r;
}

static void follow_set(uint64_t term, const char *key, const char *value)
{
	wire_entry(term, key, value);
	CHECK_INT(take_wire(), 0);
}

/* A long value, so that a few dozen entries fill a segment. */
static void follow_padded(uint64_t term, const char *key)
{
	char value[700];

	memset(value, 'v', sizeof(value) - 1);
	value[sizeof(value) - 1] = '\0';
	follow_set(term, key, value);
	CHECK_INT(store_sync(s), 0);
}

static void follow_many(uint64_t term, unsigned n)
{
	char key[16];

	for (unsigned i = 0; i < n; i++) {
		snprintf(key, sizeof(key), "many%04u", i);
		follow_padded(term, key);
	}
}

static uint64_t term_of(uint64_t index)
{
	uint64_t term = 0;

	CHECK_INT(store_log_term(s, index, &term), 0);
	return term;
}

/* All entries can be read, one after the other, with these terms up to `last`.
 */
static void check_log(uint64_t last)
{
	struct buf out = {0};
	uint64_t got;

	CHECK_INT(store_appended(s), last);
	for (uint64_t i = store_log_first(s); i <= last; i++) {
		struct store_log_entry e;
		struct slice bytes;

		buf_clear(&out);
		CHECK_INT(store_log_read(s, i, i, 1, &out, &got), 0);
		CHECK_INT(got, i);
		bytes = buf_slice(&out);
		CHECK_INT(store_log_entry_next(&bytes, &e), 0);
		CHECK_INT(bytes.len, 0);
		CHECK_INT(e.term, term_of(i));
	}
	buf_release(&out);
}

/* ---- tests ---- */

static void a_new_log_is_empty(void)
{
	uint64_t term = 9;

	fresh();
	CHECK_INT(store_log_first(s), 1);
	CHECK_INT(store_appended(s), 0);
	CHECK_INT(store_log_committed(s), 0);
	CHECK_INT(store_log_term(s, 0, &term), 0);
	CHECK_INT(term, 0);
	CHECK_INT(store_log_term(s, 1, &term), KV_ENOTFOUND);
	finish();
}

static void a_follower_shows_what_is_committed(void)
{
	fresh();
	follow_set(1, "a", "1");
	follow_set(1, "b", "2");
	CHECK_INT(store_appended(s), 2);
	CHECK(missing("a"));
	CHECK_INT(store_log_commit(s, 1), 0);
	CHECK(has("a", "1"));
	CHECK(missing("b"));
	CHECK_INT(get("a").after, 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_durable(s), 2);
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK(has("b", "2"));
	CHECK_INT(store_log_commit(s, 3), KV_EUSAGE);
	CHECK_INT(set("c", "3"), KV_EUNAVAILABLE);
	finish();
}

static void a_leader_shows_all_and_waits_for_the_others(void)
{
	struct reply r;

	fresh();
	CHECK_INT(store_log_lead(s, 3), 0);
	CHECK_INT(store_log_propose(s, NULL, 0), 0);
	CHECK_INT(set("a", "1"), 0);
	r = get("a");
	CHECK(r.items[0].found);
	CHECK_INT(r.after, 2);
	CHECK_INT(r.items[0].version, 2);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(get("a").after, 2);
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK_INT(get("a").after, 0);
	CHECK_INT(del("a"), 1);
	CHECK_INT(get("a").after, 3);
	CHECK_INT(store_log_commit(s, 3), 0);
	CHECK_INT(get("a").after, 0);
	CHECK_INT(term_of(3), 3);
	check_log(3);
	finish();
}

static void a_deposed_leader_takes_back(void)
{
	fresh();
	CHECK_INT(store_log_lead(s, 1), 0);
	CHECK_INT(set("a", "1"), 0);
	CHECK_INT(set("b", "1"), 0);
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK_INT(set("a", "2"), 0);
	CHECK_INT(set("a", "3"), 0);
	CHECK_INT(del("b"), 1);
	CHECK_INT(set("c", "1"), 0);
	CHECK_INT(del("c"), 1);
	store_log_follow(s);
	CHECK(has("a", "1"));
	CHECK(has("b", "1"));
	CHECK(missing("c"));
	CHECK_INT(get("c").after, 0);
	CHECK_INT(count_all(), 2);
	CHECK_INT(store_appended(s), 7);
	/* Leading again, it all has effect again. */
	CHECK_INT(store_log_lead(s, 2), 0);
	CHECK(has("a", "3"));
	CHECK(missing("b"));
	CHECK_INT(get("a").after, 4);
	CHECK_INT(store_log_commit(s, 7), 0);
	CHECK_INT(get("a").after, 0);
	store_log_follow(s);
	CHECK(has("a", "3"));
	finish();
}

static void entries_survive_a_restart_and_wait_to_be_committed(void)
{
	fresh();
	follow_set(1, "a", "1");
	follow_set(2, "a", "2");
	CHECK_INT(store_log_commit(s, 1), 0);
	CHECK_INT(store_sync(s), 0);
	follow_set(2, "a", "3");
	power_cut();
	CHECK_INT(store_appended(s), 2);
	CHECK_INT(store_durable(s), 2);
	CHECK_INT(store_log_committed(s), 0);
	CHECK(missing("a"));
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK(has("a", "2"));
	CHECK_INT(term_of(1), 1);
	CHECK_INT(term_of(2), 2);
	check_log(2);
	reopen();
	check_log(2);
	finish();
}

/* One flush under way, entries in several segments behind it. */
static void entries_that_wait_are_truncated_without_a_trace(void)
{
	struct store_flush *job;
	char value[5000]; /* three fill a segment */

	memset(value, 'x', sizeof(value) - 1);
	value[sizeof(value) - 1] = '\0';
	fresh();
	follow_set(1, "a", "1");
	job = store_flush_begin(s);
	for (int i = 0; i < 8; i++)
		follow_set(1, "b", value);
	CHECK(store_is_flushing(s));
	CHECK_INT(store_log_truncate(s, 9), KV_EUSAGE);
	store_flush_run(job);
	CHECK_INT(store_flush_end(s, job), 0);
	for (uint64_t last = 8; last >= 1; last--) {
		CHECK_INT(store_log_truncate(s, last + 1), 0);
		CHECK_INT(store_appended(s), last);
		CHECK_INT(store_durable(s), 1);
		check_log(last);
		if (last % 3 == 0) {
			follow_set(2, "c", "1");
			check_log(last + 1);
			CHECK_INT(store_log_truncate(s, last + 1), 0);
		}
	}
	CHECK_INT(store_waiting(s), 0);
	follow_set(3, "c", "2");
	CHECK_INT(store_sync(s), 0);
	power_cut();
	check_log(2);
	CHECK_INT(term_of(2), 3);
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK(has("c", "2"));
	CHECK(missing("b"));
	finish();
}

static void truncated_entries_are_replaced(void)
{
	fresh();
	follow_set(1, "a", "1");
	follow_set(1, "a", "2");
	follow_set(1, "a", "3");
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, 1), 0);
	CHECK_INT(store_log_truncate(s, 1), KV_EUSAGE); /* committed */
	CHECK_INT(store_log_truncate(s, 2), 0);
	CHECK_INT(store_appended(s), 1);
	CHECK_INT(store_durable(s), 1);
	check_log(1);
	follow_set(2, "b", "1");
	CHECK_INT(term_of(2), 2);
	CHECK_INT(store_sync(s), 0);
	power_cut();
	CHECK_INT(store_appended(s), 2);
	CHECK_INT(term_of(2), 2);
	CHECK_INT(store_log_commit(s, 2), 0);
	CHECK(has("a", "1"));
	CHECK(has("b", "1"));
	check_log(2);
	finish();
}

static void truncation_reaches_back_over_segments(void)
{
	fresh();
	follow_many(1, 100); /* five segments */
	CHECK_INT(store_log_commit(s, 10), 0);
	CHECK_INT(store_log_truncate(s, 15), 0);
	check_log(14);
	follow_many(2, 30);
	check_log(44);
	CHECK_INT(store_log_truncate(s, 12), 0);
	follow_set(3, "last", "one");
	CHECK_INT(store_sync(s), 0);
	power_cut();
	CHECK_INT(term_of(11), 1);
	CHECK_INT(term_of(12), 3);
	check_log(12);
	CHECK_INT(store_log_commit(s, 12), 0);
	CHECK(has("last", "one"));
	CHECK_INT(count_all(), 12);
	finish();
}

static void sealing_and_compaction_keep_to_what_is_committed(void)
{
	fresh();
	keep = 1;
	reopen();
	for (unsigned round = 0; round < 6; round++)
		follow_many(1, 60);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_log_first(s), 1); /* nothing is committed */
	CHECK_INT(store_log_commit(s, 300), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK(store_log_first(s) > 100);
	CHECK(store_log_first(s) < 301);
	CHECK_INT(term_of(store_log_first(s) - 1), 1);
	check_log(360);
	CHECK_INT(count_all(), 60);
	power_cut();
	CHECK(store_log_committed(s) > 100);
	CHECK(store_log_committed(s) <= 300);
	CHECK_INT(count_all(), 60);
	CHECK_INT(store_log_commit(s, 360), 0);
	CHECK_INT(count_all(), 60);
	check_log(360);
	finish();
}

/* Compaction copies a key whose deletion is in the log, but not agreed on yet.
 * Another one must not take that for a deletion from before the copy. */
static void a_deletion_outlives_copies_that_a_follower_made(void)
{
	fresh();
	keep = 1;
	reopen();
	follow_set(1, "gone", "1");
	for (char key[] = "a"; key[0] <= 'c'; key[0]++)
		follow_padded(1, key);
	for (unsigned i = 0; i < 5; i++)
		follow_many(1, 20);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	wire_entry(1, "gone", NULL);
	CHECK_INT(take_wire(), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK(has("gone", "1"));
	for (unsigned i = 0; i < 5; i++)
		follow_many(1, 20);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK(missing("gone"));
	CHECK_INT(store_maintain(s), 0);
	reopen();
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK(missing("gone"));
	finish();
}

/* The deletion has an index that an entry of the old leader had when that node
 * copied the key. */
static void a_deletion_outlives_copies_that_a_deposed_leader_made(void)
{
	uint64_t last;

	fresh();
	keep = 1;
	reopen();
	follow_set(1, "gone", "1");
	for (char key[] = "a"; key[0] <= 'c'; key[0]++)
		follow_padded(1, key);
	for (unsigned i = 0; i < 5; i++)
		follow_many(1, 20);
	last = store_appended(s);
	CHECK_INT(store_log_commit(s, last), 0);
	CHECK_INT(store_log_lead(s, 2), 0);
	CHECK_INT(set("lost", "1"), 0);
	CHECK_INT(store_maintain(s), 0);
	store_log_follow(s);
	CHECK_INT(store_log_truncate(s, last + 1), 0);
	follow_set(3, "gone", NULL);
	for (unsigned i = 0; i < 5; i++)
		follow_many(3, 20);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK_INT(store_maintain(s), 0);
	reopen();
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK(missing("gone"));
	finish();
}

/* Compaction leaves out what a leader has overwritten; when that is taken back,
 * the segment with the old value must not go. */
static void what_is_taken_back_during_compaction_is_still_there(void)
{
	uint64_t last;

	fresh();
	keep = 1;
	reopen();
	follow_set(1, "k", "old");
	for (unsigned round = 0; round < 4; round++)
		follow_many(1, 60);
	last = store_appended(s);
	CHECK_INT(store_log_commit(s, last), 0);
	CHECK_INT(store_log_lead(s, 2), 0);
	CHECK_INT(set("k", "new"), 0);
	/* As far as it goes: it waits for that entry to be committed. */
	CHECK_INT(store_maintain(s), 0);
	CHECK(store_log_first(s) > 1);
	store_log_follow(s);
	CHECK(has("k", "old"));
	CHECK_INT(store_log_truncate(s, last + 1), 0);
	follow_many(3, 3);
	CHECK_INT(store_log_commit(s, last + 3), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK(has("k", "old"));
	power_cut();
	CHECK(has("k", "old"));
	CHECK_INT(store_log_commit(s, last + 3), 0);
	CHECK(has("k", "old"));
	CHECK_INT(count_all(), 61);
	finish();
}

static void a_failed_sync_ends_writing_and_hides_what_is_not_committed(void)
{
	const char *why;

	fresh();
	CHECK_INT(store_log_lead(s, 1), 0);
	CHECK_INT(set("a", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(set("b", "1"), 0);
	CHECK_INT(set("c", "1"), 0);
	CHECK_INT(store_log_commit(s, 2), 0); /* the others have it */
	store_inject_sync_failure(s);
	CHECK(store_sync(s) != 0);
	CHECK(store_failed(s, &why) != 0);
	CHECK_INT(store_waiting(s), 0); /* a server that stops would wait */
	CHECK(has("a", "1"));
	CHECK(has("b", "1"));
	CHECK(missing("c"));
	CHECK_INT(set("d", "1"), KV_EREADONLY);
	CHECK_INT(store_log_lead(s, 2), KV_EREADONLY);
	power_cut();
	CHECK_INT(store_appended(s), 1);
	finish();
}

/* Another node's clock may be slower, and it may lead next. */
static void a_leader_says_that_a_key_expired_once_it_is_in_the_log(void)
{
	static char lease[8000], value[1000];

	memset(lease, 'l', sizeof(lease) - 1);
	memset(value, 'v', sizeof(value) - 1);
	fresh();
	CHECK_INT(store_log_lead(s, 1), 0);
	CHECK_INT(set_ttl(lease, slice_str("1"), now_ms + 1000), 0);
	CHECK_INT(store_sync(s), 0);
	simfs_limit(sim, 1);
	while (set("k", value) == 0)
		;
	now_ms += 2000;
	CHECK_INT(store_expire(s, 1), 0);
	CHECK(has(lease, "1"));
	CHECK_INT(count_all(), 2);
	simfs_limit(sim, 0);
	now_ms += 2000;
	CHECK(missing(lease));
	CHECK_INT(count_all(), 1);
	finish();
}

static void background_expiry_waits_for_the_followers(void)
{
	char key[] = "k0";
	uint64_t stored;

	fresh();
	CHECK_INT(store_log_lead(s, 1), 0);
	for (; key[1] <= '9'; key[1]++)
		CHECK_INT(set_ttl(key, slice_str("1"), now_ms + 1000), 0);
	stored = store_appended(s);
	now_ms += 2000;
	for (int i = 0; i < 5; i++)
		CHECK(store_expire_step(s, 3));
	CHECK_INT(store_appended(s), stored + 6);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, stored + 6), 0);
	CHECK(store_expire_step(s, 3));
	CHECK(!store_expire_step(s, 3));
	CHECK_INT(store_appended(s), stored + 10);
	finish();
}

static void the_two_kinds_of_store_are_not_mixed_up(void)
{
	struct store_options o;
	struct store *other;
	struct store_check_report report;

	fresh();
	follow_set(1, "a", "1");
	CHECK_INT(store_close(s), 0);
	s = NULL;
	o = options();
	o.replicated = false;
	CHECK_INT(store_open(&other, "db", &o), KV_EFORMAT);
	CHECK_INT(store_check("db", simfs_fs(sim), &report), 0);
	CHECK_INT(report.records, 1);
	CHECK_INT(store_open(&other, "solo", &o), 0);
	CHECK_INT(store_close(other), 0);
	o.replicated = true;
	CHECK_INT(store_open(&other, "solo", &o), KV_EFORMAT);
	open_store();
	finish();
}

/* A byte of the last entry is lost between two owners, the first of whom was
 * killed: what comes of opening. */
static int open_without_the_last(bool marked)
{
	struct store_options o;
	struct store *again;
	struct simfs *left;
	int r;

	fresh();
	follow_set(1, "a", "1");
	CHECK_INT(store_sync(s), 0);
	follow_set(1, "b", "2");
	CHECK_INT(store_sync(s), 0);
	left = simfs_clone(sim);
	CHECK(left != NULL);
	if (!marked) /* as a power cut may leave it */
		CHECK_INT(store_forget_mark("db", simfs_fs(left)), 0);
	CHECK_INT(simfs_damage(left, "db/0000000000000001.log",
			       SEGMENT_RECORDS_AT + RECORD_HEADER + 32 + 44, 1),
		  0);
	o = options();
	o.fs = simfs_fs(left);
	r = store_open(&again, "db", &o);
	if (r == 0) {
		CHECK_INT(store_appended(again), 1);
		CHECK_INT(store_close(again), 0);
	}
	simfs_free(left);
	finish();
	return r;
}

static void what_was_synced_last_is_known(void)
{
	CHECK_INT(open_without_the_last(false), 0); /* a torn write */
	CHECK_INT(open_without_the_last(true), KV_EDAMAGED);
}

TEST_MAIN(T(a_new_log_is_empty), T(a_follower_shows_what_is_committed),
	  T(a_leader_shows_all_and_waits_for_the_others),
	  T(a_deposed_leader_takes_back),
	  T(entries_survive_a_restart_and_wait_to_be_committed),
	  T(entries_that_wait_are_truncated_without_a_trace),
	  T(truncated_entries_are_replaced),
	  T(truncation_reaches_back_over_segments),
	  T(sealing_and_compaction_keep_to_what_is_committed),
	  T(a_deletion_outlives_copies_that_a_follower_made),
	  T(a_deletion_outlives_copies_that_a_deposed_leader_made),
	  T(what_is_taken_back_during_compaction_is_still_there),
	  T(a_failed_sync_ends_writing_and_hides_what_is_not_committed),
	  T(a_leader_says_that_a_key_expired_once_it_is_in_the_log),
	  T(background_expiry_waits_for_the_followers),
	  T(the_two_kinds_of_store_are_not_mixed_up),
	  T(what_was_synced_last_is_known))
