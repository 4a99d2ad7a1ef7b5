/*
 * What a store reads from a cold disk: a lookup only its pages, and everything
 * that goes through a file in order large requests in place of page faults.
 */
#include "check/simfs/simfs.h"
#include "exec/exec.h"
#include "ops/level.h"
#include "salvage/salvage.h"
#include "store/repair/scrub.h"
#include "store/store.h"
#include "test.h"

#include <unistd.h>

#define SEGMENT ((uint64_t)4 << 20)
#define KEYS 40000u
#define VALUE 250u
#define PAGE ((uint64_t)sysconf(_SC_PAGESIZE))

static struct store *open_store(struct simfs *sim, bool on_demand)
{
	struct store_options options = {
		.fs = simfs_fs(sim),
		.create = !on_demand,
		.role = on_demand ? STORE_READER : STORE_SERVER,
		.scrub_rate = UINT64_MAX,
		.segment_min = SEGMENT,
		.segment_max = SEGMENT,
	};
	struct store *s;

	CHECK_INT(store_open(&s, "db", &options), 0);
	return s;
}

/* In an order that is not that of the numbers. */
static struct slice key_of(unsigned i, char key[32])
{
	snprintf(key, 32, "%08x-session", i * 2654435761u);
	return slice_str(key);
}

static void set(struct store *s, unsigned i, size_t size)
{
	static char value[1 << 20];
	char key[32];
	struct change c = {.kind = CHANGE_SET,
			   .key = key_of(i, key),
			   .value = slice_of(value, size)};
	struct reply reply;

	store_execute(
		s,
		&(struct request){.op = OP_SET, .changes = &c, .nchanges = 1},
		&reply);
	CHECK_INT(reply.code, 0);
}

static size_t get(struct store *s, unsigned i)
{
	char room[32];
	struct slice key = key_of(i, room);
	struct reply reply;

	store_execute(s,
		      &(struct request){.op = OP_GET, .keys = &key, .nkeys = 1},
		      &reply);
	CHECK_INT(reply.code, 0);
	return reply.items[0].value.len;
}

static struct simfs *filled(void)
{
	struct simfs *sim = simfs_new(2 * SEGMENT);
	struct store *s = open_store(sim, false);

	for (unsigned i = 0; i < KEYS; i++)
		set(s, i, VALUE);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	return sim;
}

/* At least `pages` were read, nearly all of them in large requests. */
static void check_sequential(const struct simfs *sim, uint64_t pages)
{
	struct simfs_reads reads = simfs_reads(sim);

	CHECK(reads.prefetched >= pages);
	CHECK(reads.faults * 8 <= reads.prefetched);
	CHECK(reads.requests * 8 <= reads.prefetched);
}

static void a_get_reads_only_its_pages(void)
{
	struct simfs *sim = filled();
	struct store *s = open_store(sim, false);

	CHECK_INT(get(s, 0), VALUE);
	simfs_evict(sim);
	for (unsigned i = 0; i < 100; i++)
		CHECK_INT(get(s, i * 397), VALUE);
	CHECK(simfs_reads(sim).faults + simfs_reads(sim).prefetched <= 2 * 100);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void a_large_value_is_read_with_one_request(void)
{
	struct simfs *sim = simfs_new(2 * SEGMENT);
	struct store *s = open_store(sim, false);

	set(s, 1, 1 << 20);
	CHECK_INT(store_sync(s), 0);
	simfs_evict(sim);
	CHECK_INT(get(s, 1), 1 << 20);
	CHECK_INT(simfs_reads(sim).requests, 1);
	CHECK(simfs_reads(sim).faults <= 2);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

/* Returns the number of items. */
static size_t scan(struct store *s)
{
	struct request req = {.op = OP_SCAN, .has_range = true};
	struct buf cursor = {0};
	struct reply reply;
	size_t n = 0;

	do {
		req.cursor = buf_slice(&cursor);
		store_execute(s, &req, &reply);
		CHECK_INT(reply.code, 0);
		n += reply.nitems;
		buf_clear(&cursor);
		buf_append_slice(&cursor, reply.cursor);
	} while (cursor.len != 0);
	buf_release(&cursor);
	return n;
}

static struct simfs *filled_in_key_order(void)
{
	static char value[VALUE];
	struct simfs *sim = simfs_new(2 * SEGMENT);
	struct store *s = open_store(sim, false);

	for (unsigned i = 0; i < KEYS; i++) {
		struct change c = {.kind = CHANGE_SET,
				   .value = slice_of(value, VALUE)};
		struct reply reply;
		char key[32];

		snprintf(key, sizeof(key), "log:%08u", i);
		c.key = slice_str(key);
		store_execute(s,
			      &(struct request){.op = OP_SET,
						.changes = &c,
						.nchanges = 1},
			      &reply);
		CHECK_INT(reply.code, 0);
	}
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	return sim;
}

static void a_scan_of_a_log_in_key_order_reads_ahead(void)
{
	struct simfs *sim = filled_in_key_order();
	struct store *s = open_store(sim, true);

	simfs_evict(sim);
	CHECK_INT(scan(s), KEYS);
	check_sequential(sim, KEYS * VALUE / PAGE / 2);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static int ask(void *s, const struct request *req, struct reply *reply)
{
	store_execute(s, req, reply);
	return reply->code;
}

static int count_keys(void *keys, const struct level_entry *e)
{
	*(uint64_t *)keys += e->keys;
	return 0;
}

static void a_listing_reads_only_the_values_that_it_samples(void)
{
	uint64_t keys = 0;
	struct simfs *sim = filled_in_key_order();
	struct store *s = open_store(sim, true);

	simfs_evict(sim);
	CHECK_INT(level_read(&(struct level){.separators = slice_str(":"),
					     .ask = ask,
					     .source = s,
					     .fn = count_keys,
					     .arg = &keys}),
		  0);
	CHECK_INT(keys, KEYS);
	CHECK(simfs_reads(sim).prefetched < KEYS * VALUE / PAGE / 3);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void opening_reads_ahead(void)
{
	struct simfs *sim = filled();
	struct store *s;

	simfs_evict(sim);
	s = open_store(sim, false);
	check_sequential(sim, (uint64_t)KEYS * 32 / PAGE);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void checking_reads_ahead(void)
{
	struct simfs *sim = filled();
	struct store_check_report report;

	simfs_evict(sim);
	CHECK_INT(store_check("db", simfs_fs(sim), &report), 0);
	check_sequential(sim, (uint64_t)KEYS * VALUE / PAGE);
	simfs_free(sim);
}

static void nothing_is_lost(void *arg, const char *line)
{
	(void)arg;
	CHECK_STR(line, "");
}

static void salvaging_reads_ahead(void)
{
	struct simfs *sim = filled();
	struct store_salvage_report report;

	simfs_evict(sim);
	CHECK_INT(store_salvage("db", "new", simfs_fs(sim), nothing_is_lost,
				NULL, &report),
		  0);
	CHECK_INT(report.kept, KEYS);
	check_sequential(sim, (uint64_t)KEYS * VALUE / PAGE);
	simfs_free(sim);
}

/* The page cache is emptied before and after each job, so that only what the
 * job itself has read can help its end. */
static void background_work_never_faults_on_the_owner(void)
{
	struct simfs *sim = filled();
	struct store *s = open_store(sim, false);
	struct store_task *task;
	unsigned tasks = 0;

	for (unsigned i = 0; i < KEYS; i++)
		if (i % 4 != 0)
			set(s, i, 8);
	CHECK_INT(store_sync(s), 0);
	for (simfs_evict(sim); (task = store_task_begin(s)) != NULL;
	     simfs_evict(sim)) {
		uint64_t faults;

		CHECK_INT(simfs_reads(sim).faults, 0);
		store_task_run(task);
		faults = simfs_reads(sim).faults;
		CHECK(faults <= 16);
		CHECK_INT(store_task_end(s, task), 0);
		CHECK_INT(simfs_reads(sim).faults, faults);
		tasks++;
	}
	CHECK(tasks > 50);
	CHECK_INT(get(s, 0), VALUE);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void the_owner_does_not_wait_for_a_segment_that_scrub_found_damaged(void)
{
	struct simfs *sim = filled();
	struct store *s = open_store(sim, false);
	struct store_scrub *job;
	struct simfs_reads before;

	CHECK_INT(simfs_damage(sim, "db/0000000000000001.log", 4096 + 200, 1),
		  0);
	simfs_evict(sim);
	job = store_scrub_begin(s);
	CHECK(job != NULL);
	store_scrub_run(job);
	before = simfs_reads(sim);
	(void)store_scrub_end(s, job);
	CHECK_INT(simfs_reads(sim).faults, before.faults);
	CHECK(simfs_reads(sim).prefetched - before.prefetched <= 1);
	CHECK_INT(store_damaged(s), 1);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

TEST_MAIN(T(a_get_reads_only_its_pages),
	  T(a_large_value_is_read_with_one_request), T(opening_reads_ahead),
	  T(a_scan_of_a_log_in_key_order_reads_ahead),
	  T(a_listing_reads_only_the_values_that_it_samples),
	  T(checking_reads_ahead), T(salvaging_reads_ahead),
	  T(background_work_never_faults_on_the_owner),
	  T(the_owner_does_not_wait_for_a_segment_that_scrub_found_damaged))
