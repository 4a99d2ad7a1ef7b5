/*
 * reader_test.c - shared lookups answer the plain case, and decline all that
 * store_execute() would wait for, note or remove.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "exec/fetch.h"
#include "exec/reader.h"
#include "store_ask.h"
#include "test.h"

static struct simfs *sim;
static struct store_reader *reader;
static struct fetcher fetcher;
static struct reply reply;
static uint64_t now_ms;

static uint64_t fake_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static void fresh(void)
{
	struct store_options o = {.now_ms = fake_now, .create = true};

	sim = simfs_new(0);
	o.fs = simfs_fs(sim);
	now_ms = 1800000000000;
	fetcher = (struct fetcher){.hits = 1u << 20};
	reader = store_reader_new();
	CHECK_INT(store_open(&s, "db", &o), 0);
	CHECK_INT(set("a", "precious"), 0);
	CHECK_INT(store_sync(s), 0);
}

static void finish(void)
{
	store_reader_free(reader);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static bool answers(const char *name)
{
	static struct slice key;
	struct request req = {.op = OP_GET, .keys = &key, .nkeys = 1};

	key = slice_str(name);
	store_reader_hint(reader, s, &key, 1, true);
	return store_reader_execute(reader, s, &fetcher, &req, &reply);
}

static void durable_values_and_missing_keys_are_answered(void)
{
	fresh();
	CHECK(answers("a") && reply.after == 0);
	CHECK_SLICE(reply.items[0].value, "precious");
	CHECK(answers("b") && !reply.items[0].found);
	CHECK(!store_reader_execute(reader, s, &fetcher,
				    &(struct request){.op = OP_COUNT}, &reply));
	finish();
}

static void what_a_crash_could_undo_is_declined(void)
{
	fresh();
	CHECK_INT(set("b", "new"), 0);
	CHECK(!answers("b") && answers("a"));
	CHECK_INT(del("a"), 1);
	CHECK(!answers("a"));
	CHECK_INT(store_sync(s), 0);
	CHECK(answers("b") && reply.items[0].found);
	CHECK(answers("a") && !reply.items[0].found);
	finish();
}

static void an_expired_key_is_declined(void)
{
	fresh();
	CHECK_INT(set_ttl("b", slice_str("v"), now_ms + 10), 0);
	CHECK_INT(store_sync(s), 0);
	now_ms += 9;
	CHECK(answers("b") && reply.items[0].expires_ms == now_ms + 1);
	now_ms++;
	CHECK(!answers("b"));
	finish();
}

static void a_damaged_value_is_declined(void)
{
	/* Within the value, after the headers of record and item. */
	const uint64_t offset = 4096 + 40 + 24 + 3;

	fresh();
	CHECK_INT(simfs_damage(sim, "db/0000000000000001.log", offset, 1), 0);
	CHECK(!answers("a"));
	CHECK_INT(get("a").code, KV_EDAMAGED);
	finish();
}

static void a_value_on_disk_is_left_to_a_fetch(void)
{
	fresh();
	simfs_evict(sim);
	fetcher.skip = 60;
	CHECK(!answers("a"));
	CHECK_INT(simfs_reads(sim).faults, 0);
	store_reader_hand_over(reader, &fetcher);
	CHECK_INT(fetcher.skip, 0);
	finish();
}

TEST_MAIN(T(durable_values_and_missing_keys_are_answered),
	  T(what_a_crash_could_undo_is_declined), T(an_expired_key_is_declined),
	  T(a_damaged_value_is_declined), T(a_value_on_disk_is_left_to_a_fetch))
