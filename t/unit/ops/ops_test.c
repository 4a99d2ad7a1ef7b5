/*
 * ops_test.c - operations on a store, as JSON and the client library ask for
 * them. What they share with RESP is compared with Redis in t/redis.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "ops/ops.h"
#include "store_ask_long.h"
#include "test.h"

static struct simfs *sim;
static uint64_t now_ms;

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static void begin(void)
{
	struct store_options o = {
		.now_ms = read_now,
		.segment_min = 1 << 20,
		.segment_max = 1 << 20,
		.step = 4,
		.create = true,
	};

	now_ms = 1700000000000;
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	o.fs = simfs_fs(sim);
	CHECK_INT(store_open(&s, "/db", &o), 0);
}

static void end(void)
{
	CHECK_INT(store_close(s), 0);
	s = NULL;
	simfs_free(sim);
}

/* ---- one key ---- */

static struct change change;
static struct request req;

static struct reply add(const char *key, int64_t by)
{
	change = (struct change){.key = slice_str(key)};
	req = (struct request){
		.op = OP_ADD, .changes = &change, .nchanges = 1, .by = by};
	return execute(&req);
}

static struct reply append(const char *key, const char *more)
{
	change = (struct change){.key = slice_str(key),
				 .value = slice_str(more)};
	req = (struct request){
		.op = OP_APPEND, .changes = &change, .nchanges = 1};
	return execute(&req);
}

static void what_is_not_there_counts_as_nothing(void)
{
	begin();
	CHECK_INT(add("n", 5).sum, 5);
	CHECK_INT(add("n", -7).sum, -2);
	CHECK(has("n", "-2"));
	CHECK_INT(append("s", "ab").count, 2);
	CHECK_INT(append("s", "").count, 2);
	CHECK_INT(append("s", "c").count, 3);
	CHECK(has("s", "abc"));
	end();
}

static void what_cannot_be_added_to_stays_as_it_is(void)
{
	begin();
	set("word", "one");
	CHECK_INT(add("word", 1).code, KV_EDATA);
	CHECK(has("word", "one"));
	set("most", "9223372036854775807");
	CHECK_INT(add("most", 1).code, KV_EDATA);
	CHECK(has("most", "9223372036854775807"));
	CHECK_INT(add("most", INT64_MIN).sum, -1);
	CHECK_INT(add("", 1).code, KV_EUSAGE);
	end();
}

static void a_touch_moves_the_deadline_alone(void)
{
	struct request touch = {
		.op = OP_TOUCH, .changes = &change, .nchanges = 1};

	begin();
	change = (struct change){.key = slice_str("a"),
				 .expires_ms = now_ms + 10};
	CHECK_INT(execute(&touch).count, 0);
	CHECK_INT(store_appended(s), 0);
	set("a", "1");
	CHECK_INT(execute(&touch).count, 1);
	CHECK(get("a").items[0].expires_ms == now_ms + 10);
	CHECK(has("a", "1"));
	now_ms += 10;
	CHECK(missing("a"));
	end();
}

/* As for a counter of requests a minute. */
static void a_deadline_is_set_once_and_kept(void)
{
	begin();
	CHECK_INT(add("n", 1).code, 0);
	CHECK(get("n").items[0].expires_ms == 0);
	change = (struct change){.key = slice_str("hits"),
				 .expires_ms = now_ms + 60000};
	CHECK_INT(execute(&req).sum, 1);
	now_ms += 59999;
	change.expires_ms = now_ms + 60000;
	CHECK_INT(execute(&req).sum, 2);
	CHECK_INT(append("hits", "0").count, 2);
	now_ms++;
	CHECK(missing("hits"));
	CHECK_INT(execute(&req).count, 1);
	end();
}

static void a_condition_holds_them_back(void)
{
	begin();
	set("n", "1");
	(void)add("n", 1);
	req.changes[0].condition = KV_IF_ABSENT;
	CHECK_INT(execute(&req).code, KV_ECONDITION);
	req.changes[0].condition = KV_IF_VERSION;
	req.changes[0].if_version = get("n").items[0].version;
	CHECK_INT(execute(&req).sum, 3);
	CHECK_INT(execute(&req).code, KV_ECONDITION);
	(void)append("s", "x");
	req.changes[0].condition = KV_IF_ABSENT;
	CHECK_INT(execute(&req).code, KV_ECONDITION);
	CHECK(has("n", "3"));
	CHECK(has("s", "x"));
	end();
}

static void asked_for_again_they_are_done_once(void)
{
	struct reply first, second;

	begin();
	(void)add("n", -3);
	req.once.client = slice_str("0123456789abcdef");
	req.once.number = 1;
	first = execute(&req);
	second = execute(&req);
	CHECK_INT(first.sum, -6);
	CHECK_INT(second.sum, -6);
	CHECK(first.version == second.version);
	CHECK(has("n", "-6"));
	(void)append("s", "x");
	req.once.client = slice_str("0123456789abcdef");
	req.once.number = 2;
	CHECK_INT(execute(&req).count, 2);
	CHECK_INT(execute(&req).count, 2);
	CHECK(has("s", "xx"));
	end();
}

/* ---- many keys ---- */

static char names[10][4];

static void set_many(void)
{
	for (int i = 0; i < 10; i++) {
		snprintf(names[i], sizeof(names[i]), "k%d", i);
		set(names[i], "v");
	}
}

/* A list has steps, and a prefix one tombstone; both answer as a delete. */
static void a_long_delete_says_what_it_deleted(void)
{
	struct change c[10] = {0};
	struct request many = {.op = OP_DELETE, .changes = c, .nchanges = 10};
	struct request range = {.op = OP_DELETE,
				.range.prefix = slice_str("k"),
				.has_range = true};
	struct request *const ways[] = {&many, &range};
	struct reply reply;

	begin();
	for (int i = 0; i < 2; i++) {
		set_many();
		for (int k = 0; k < 10; k++)
			c[k] = (struct change){.key = slice_str(names[k]),
					       .kind = CHANGE_DELETE};
		CHECK_INT(long_begin(ways[i], &reply), ways[i] == &many);
		CHECK_INT(has("k0", "v"), ways[i] == &many);
		while (ways[i] == &many && !long_step(&reply))
			;
		CHECK_INT(reply.op, OP_DELETE);
		CHECK_INT(reply.code, 0);
		CHECK_INT(reply.count, 10);
		CHECK(reply.version != 0);
		CHECK_INT(count_all(), 0);
	}
	end();
}

static void of_a_key_that_comes_twice_the_last_value_counts(void)
{
	struct change c[] = {
		{.key = slice_str("a"), .value = slice_str("1")},
		{.key = slice_str("b"), .value = slice_str("1")},
		{.key = slice_str("a"), .value = slice_str("2")},
	};
	struct request bulk = {.op = OP_BULK_SET, .changes = c, .nchanges = 3};

	begin();
	CHECK_INT(execute(&bulk).count, 3);
	CHECK(has("a", "2"));
	CHECK(has("b", "1"));
	end();
}

TEST_MAIN(T(what_is_not_there_counts_as_nothing),
	  T(what_cannot_be_added_to_stays_as_it_is),
	  T(a_touch_moves_the_deadline_alone),
	  T(a_deadline_is_set_once_and_kept), T(a_condition_holds_them_back),
	  T(asked_for_again_they_are_done_once),
	  T(a_long_delete_says_what_it_deleted),
	  T(of_a_key_that_comes_twice_the_last_value_counts))
