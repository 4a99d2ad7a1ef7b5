/*
 * store_limit_test.c - a store under a memory limit, where the rest of the
 * process takes the memory; and loading expiry times.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store/memory.h"
#include "store_ask_long.h"
#include "test.h"

static struct memory_budget budget;
static struct simfs *disk;
static uint64_t now;

static uint64_t read_clock(void *arg)
{
	(void)arg;
	return now;
}

static void open_store(void)
{
	struct store_options o = {
		.fs = simfs_fs(disk),
		.now_ms = read_clock,
		.create = true,
		.memory = &budget,
		.must_fit = true,
	};

	CHECK_INT(store_open(&s, "s", &o), 0);
}

static void fresh(void)
{
	now = 1000;
	memory_budget_init(&budget, MEMORY_LIMIT_MIN);
	disk = simfs_new((size_t)16 << 20);
	CHECK(disk != NULL);
	open_store();
}

static void finish(void)
{
	CHECK_INT(store_close(s), 0);
	CHECK_INT(memory_get(&budget, MEMORY_TRANSACTIONS), 0);
	simfs_free(disk);
}

static void other_uses_hold_back_new_keys_only_while_they_last(void)
{
	fresh();
	CHECK_INT(set("old", "1"), 0);
	CHECK_INT(set("other", "1"), 0);
	memory_set(&budget, MEMORY_BUFFERS, budget.limit + 1);
	CHECK(memory_is_exceeded(&budget));
	CHECK_INT(set("new", "1"), KV_ENOMEM);
	CHECK(strstr(err_text(), "--max-memory") != NULL);
	CHECK(missing("new") && store_refuses_keys(s));
	CHECK_INT(set("old", "2"), 0);
	CHECK_INT(del("other"), 1);
	memory_set(&budget, MEMORY_BUFFERS, 0);
	CHECK_INT(set("new", "1"), 0);
	finish();
}

static int replace_with(unsigned n)
{
	static struct change changes[3 * STORE_STEP];
	static char keys[3 * STORE_STEP][16];
	struct request req = {.op = OP_BULK_SET,
			      .changes = changes,
			      .nchanges = n,
			      .has_range = true,
			      .range.prefix = slice_str("k")};

	for (unsigned i = 0; i < n; i++) {
		CHECK(snprintf(keys[i], sizeof(*keys), "k%u.%u", n, i) > 0);
		changes[i] = (struct change){.key = slice_str(keys[i]),
					     .value = slice_str("v")};
	}
	return long_execute(&req).code;
}

/* The other keys take more than half of the share for data. */
static void a_long_write_may_replace_keys_while_other_uses_fill_memory(void)
{
	char key[1024];

	fresh();
	for (unsigned i = 0; i < 8000; i++) {
		CHECK(snprintf(key, sizeof(key), "%-1000u", i) > 0);
		CHECK_INT(set(key, "v"), 0);
	}
	CHECK_INT(replace_with(3 * STORE_STEP), 0);
	memory_set(&budget, MEMORY_BUFFERS, budget.limit + 1);
	CHECK(memory_is_exceeded(&budget));
	CHECK_INT(replace_with(2 * STORE_STEP), 0);
	CHECK_INT(replace_with(2 * STORE_STEP + 1), KV_ENOMEM);
	CHECK_INT(count_all(), 8000 + 2 * STORE_STEP);
	finish();
}

static void the_search_index_does_not_displace_keys(void)
{
	fresh();
	memory_set(&budget, MEMORY_SEARCH, budget.limit);
	memory_set(&budget, MEMORY_BUFFERS, 1);
	CHECK(!memory_is_exceeded(&budget));
	CHECK_INT(set("new", "1"), 0);
	finish();
}

static void each_key_keeps_its_expiry_time_when_loaded(void)
{
	enum { KEYS = 6000, TIMES = 30 };
	char key[16];

	fresh();
	for (unsigned i = 0; i < KEYS; i++) {
		uint64_t at = i % 2 != 0 ? 2000 + i / 2 * 7 % TIMES : 0;

		CHECK(snprintf(key, sizeof(key), "k%u", i) > 0);
		CHECK_INT(set_ttl(key, slice_str("v"), at), 0);
	}
	CHECK_INT(store_close(s), 0);
	open_store();
	for (now = 2000; now < 2000 + TIMES; now++)
		CHECK_INT(store_expire(s, KEYS), KEYS / 2 / TIMES);
	CHECK_INT(count_all(), KEYS / 2);
	finish();
}

/* Each hundred shares an expiry time, and has keys from all over the range. */
static void a_store_filled_with_expiring_keys_opens_in_no_more_memory(void)
{
	char key[64];
	size_t before;
	unsigned n = 0;

	fresh();
	for (int r = 0; r == 0; n += r == 0) {
		CHECK(n < 1000003);
		CHECK(snprintf(key, sizeof(key), "%049llu",
			       n * 7919ull % 1000003) > 0);
		r = set_ttl(key, slice_str("v"), 5000 + n / 100);
		CHECK(r == 0 || r == KV_ENOMEM);
		if (n % 10000 == 0)
			CHECK_INT(store_maintain(s), 0);
	}
	before = memory_get(&budget, MEMORY_EXPIRIES);
	CHECK_INT(store_close(s), 0);
	open_store();
	CHECK_INT(count_all(), n);
	store_report_memory(s);
	CHECK(memory_get(&budget, MEMORY_EXPIRIES) <= before);
	finish();
}

TEST_MAIN(T(other_uses_hold_back_new_keys_only_while_they_last),
	  T(a_long_write_may_replace_keys_while_other_uses_fill_memory),
	  T(the_search_index_does_not_displace_keys),
	  T(each_key_keeps_its_expiry_time_when_loaded),
	  T_FULL(a_store_filled_with_expiring_keys_opens_in_no_more_memory))
