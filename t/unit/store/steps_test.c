/*
 * steps_test.c - long writes: what others see between their steps, and what
 * becomes of them when something comes in between.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store_ask_long.h"
#include "test.h"

#include <errno.h>
#include <stdlib.h>

#define STEP 4u
#define NOW 1700000000000u

static struct simfs *sim;

static uint64_t read_now(void *arg)
{
	(void)arg;
	return NOW;
}

static void open_store(void)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = 1 << 20,
		.segment_max = 1 << 20,
		.step = STEP,
		.create = true,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

static void begin(void)
{
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	open_store();
}

static void end(void)
{
	CHECK_INT(store_close(s), 0);
	s = NULL;
	simfs_free(sim);
}

/* ---- a write of k0, k1, ... with a value that all have ---- */

#define MANY 30u

static char names[MANY][16];
static struct change c[MANY];

/* Up to where the store begins to apply it. */
static void begin_bulk(const char *value, unsigned n)
{
	static struct request req = {.op = OP_BULK_SET, .changes = c};
	struct reply reply;

	req.nchanges = n;
	memset(c, 0, sizeof(c));
	for (unsigned i = 0; i < n; i++) {
		snprintf(names[i], sizeof(names[i]), "k%u", i);
		c[i].key = slice_str(names[i]);
		c[i].value = slice_str(value);
	}
	CHECK(long_begin(&req, &reply));
	while (!store_is_in_steps(s))
		CHECK(!long_step(&reply));
}

/* Every key has that value; NULL: none is there. */
static void check_all(const char *value, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		CHECK(value != NULL ? has(names[i], value) : missing(names[i]));
}

static void between_steps_all_is_as_it_was(void)
{
	struct reply reply;
	unsigned steps = 0;

	begin();
	begin_bulk("one", MANY);
	do {
		check_all(NULL, MANY);
		steps++;
	} while (!long_step(&reply));
	CHECK_INT(steps, (MANY + STEP - 1) / STEP);
	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.count, MANY);
	CHECK_INT(reply.after, store_appended(s));
	CHECK(!store_is_in_steps(s));
	check_all("one", MANY);
	begin_bulk("two", MANY);
	while (!long_step(&reply))
		check_all("one", MANY);
	check_all("two", MANY);
	end();
}

static void keys_that_were_hinted_at_are_as_they_were_too(void)
{
	struct slice keys[MANY];
	struct reply reply;

	begin();
	begin_bulk("one", MANY);
	while (!long_step(&reply))
		;
	begin_bulk("two", MANY);
	for (unsigned i = 0; i < MANY; i++)
		keys[i] = slice_str(names[i]);
	for (bool over = false; !over; over = long_step(&reply)) {
		struct request req = {
			.op = OP_MGET, .keys = keys, .nkeys = MANY};
		struct reply r;

		store_hint(s, keys, MANY, true);
		r = execute(&req);
		for (unsigned i = 0; i < MANY; i++)
			CHECK(slice_eq(r.items[i].value, slice_str("one")));
	}
	end();
}

static bool holds_up_count(const char *prefix, const char *from, const char *to)
{
	struct request req = {.op = OP_COUNT};

	req.range.prefix = slice_str(prefix);
	req.range.from = slice_str(from);
	req.range.to = slice_str(to);
	return store_holds_up(s, &req);
}

static void a_range_waits_only_if_the_write_has_reached_it(void)
{
	struct reply reply;

	begin();
	begin_bulk("one", MANY);
	CHECK(!holds_up_count("", "", ""));
	CHECK(!long_step(&reply)); /* k0 to k3 */
	CHECK(holds_up_count("", "", "") && holds_up_count("k", "", ""));
	CHECK(holds_up_count("k0", "", "") && holds_up_count("k3", "", ""));
	CHECK(holds_up_count("", "k3", "") && holds_up_count("", "", "k00"));
	CHECK(!holds_up_count("j", "", "") && !holds_up_count("k4", "", ""));
	CHECK(!holds_up_count("k", "k4", "") && !holds_up_count("", "", "k0"));
	long_end();
	end();
}

static void a_key_may_come_more_than_once(void)
{
	struct change twice[STEP * 2];
	struct request req = {
		.op = OP_BULK_SET, .changes = twice, .nchanges = STEP * 2};
	struct reply reply;
	char values[STEP * 2][4];

	begin();
	CHECK_INT(set("a", "old"), 0);
	for (unsigned i = 0; i < STEP * 2; i++) {
		snprintf(values[i], sizeof(values[i]), "%u", i);
		twice[i] = (struct change){
			.key = slice_str(i % 2 == 0 ? "a" : "b"),
			.value = slice_str(values[i]),
			.expires_ms = i < STEP ? NOW + 1000 : 0,
		};
	}
	CHECK(long_begin(&req, &reply));
	while (!long_step(&reply))
		CHECK(has("a", "old") && missing("b"));
	CHECK(has("a", "6") && has("b", "7"));
	end();
}

/* Each of these completes the write, and builds on it. */
static void whatever_else_is_asked_finds_it_complete(void)
{
	struct reply reply;

	begin();
	for (unsigned what = 0; what < 4; what++) {
		char value[2] = {(char)('0' + what), '\0'};

		begin_bulk(value, MANY);
		CHECK(!long_step(&reply));
		if (what == 0)
			CHECK_INT(count_all(), MANY);
		else if (what == 1)
			CHECK_INT(set("k7", "mine"), 0);
		else if (what == 2)
			CHECK_INT(del("k7"), 1);
		else
			CHECK_INT(store_sync(s), 0);
		CHECK(has("k8", value));
		CHECK(what == 1	  ? has("k7", "mine")
		      : what == 2 ? missing("k7")
				  : has("k7", value));
		CHECK(long_step(&reply));
		CHECK_INT(reply.code, 0);
	}
	end();
}

static void it_is_not_flushed_before_it_is_complete(void)
{
	struct store_flush *job;
	struct reply reply;

	begin();
	begin_bulk("one", MANY);
	do {
		CHECK(store_flush_begin(s) == NULL);
		CHECK(store_task_begin(s) == NULL);
	} while (!long_step(&reply));
	job = store_flush_begin(s);
	CHECK(job != NULL);
	store_flush_run(job);
	CHECK_INT(store_flush_end(s, job), 0);
	CHECK_INT(store_durable(s), reply.after);
	end();
}

static void a_sync_that_fails_meanwhile_does_no_harm(void)
{
	struct store_flush *job;
	struct reply reply;

	begin();
	CHECK_INT(set("first", "1"), 0);
	store_inject_sync_failure(s);
	job = store_flush_begin(s);
	CHECK(job != NULL);
	begin_bulk("one", MANY);
	CHECK(!long_step(&reply));
	store_flush_run(job);
	CHECK_INT(store_flush_end(s, job), 0);
	CHECK(long_step(&reply));
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_close(s), 0);
	open_store();
	CHECK(has("first", "1"));
	check_all("one", MANY);
	end();
}

/* What was written before it has no room, and it comes after that. */
static void without_room_it_is_refused_with_the_rest(void)
{
	struct simfs_fault full = {
		.kind = SIMFS_FAIL, .nth = 1, .sticky = true, .error = ENOSPC};
	struct store_flush *job;
	struct reply reply;
	const char *why;

	begin();
	CHECK_INT(set("first", "1"), 0);
	job = store_flush_begin(s);
	CHECK(job != NULL);
	begin_bulk("one", MANY);
	CHECK(!long_step(&reply));
	simfs_inject(sim, &full);
	store_flush_run(job);
	simfs_clear_faults(sim);
	CHECK_INT(store_flush_end(s, job), KV_EFULL);
	CHECK_INT(store_failed(s, &why), 0);
	CHECK(long_step(&reply));
	CHECK_INT(reply.code, KV_EFULL);
	CHECK(!reply.wrote);
	CHECK(missing("first"));
	check_all(NULL, MANY);
	end();
}

static void it_is_refused_if_the_store_fails_meanwhile(void)
{
	struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.only = SIMFS_ONLY(SIMFS_SYNC),
		.nth = 1,
		.sticky = true,
		.error = EIO,
	};
	struct store_flush *job;
	struct reply reply;

	begin();
	CHECK_INT(set("first", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(set("second", "2"), 0);
	job = store_flush_begin(s);
	begin_bulk("one", MANY);
	CHECK(!long_step(&reply));
	simfs_inject(sim, &fault);
	store_flush_run(job);
	if (store_flush_end(s, job) == 0)
		CHECK(store_sync(s) != 0);
	CHECK(long_step(&reply));
	CHECK_INT(reply.code, KV_EREADONLY);
	CHECK(has("first", "1"));
	check_all(NULL, MANY);
	(void)store_close(s);
	simfs_free(sim);
}

static void freeing_completes_it(void)
{
	struct reply reply;

	begin();
	begin_bulk("one", MANY);
	CHECK(!long_step(&reply));
	long_end();
	CHECK_INT(store_close(s), 0);
	open_store();
	check_all("one", MANY);
	end();
}

TEST_MAIN(T(between_steps_all_is_as_it_was),
	  T(keys_that_were_hinted_at_are_as_they_were_too),
	  T(a_range_waits_only_if_the_write_has_reached_it),
	  T(a_key_may_come_more_than_once),
	  T(whatever_else_is_asked_finds_it_complete),
	  T(it_is_not_flushed_before_it_is_complete),
	  T(a_sync_that_fails_meanwhile_does_no_harm),
	  T(without_room_it_is_refused_with_the_rest),
	  T(it_is_refused_if_the_store_fails_meanwhile),
	  T(freeing_completes_it))
