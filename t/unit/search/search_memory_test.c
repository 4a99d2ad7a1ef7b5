/*
 * search_memory_test.c - the search when memory runs out, at every step: what
 * it answers is right, or it says so; and the next search finds everything.
 */
#include "check/simfs/simfs.h"
#include "memory.h"
#include "search/engine.h"
#include "search_ask.h"
#include "test.h"

#include <stdcountof.h>

#define TEXTS 300

static struct simfs *sim;
static struct secondary *engine;

static void open_store(void)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.segment_min = 16384,
		.segment_max = 16384,
		.create = true,
		.secondary = engine,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

static void write_texts(const char *about)
{
	char key[16], text[64];

	for (int i = 0; i < TEXTS; i++) {
		snprintf(key, sizeof(key), "k%d", i);
		snprintf(text, sizeof(text), "number%d is about %s", i, about);
		CHECK_INT(set(key, text), 0);
	}
}

/* Whatever was asked, the answer is that there is no memory, or right. */
static void ask_all(const char *about)
{
	struct search_query queries[] = {
		{.text = slice_str(about), .limit = 3},
		{.text = slice_str("\"is about\" numb*"), .limit = TEXTS},
		{.text = slice_str("aboot (is OR was)"), .fuzzy = true},
		{.kind = SEARCH_SIMILAR, .text = slice_str(about), .limit = 9},
		{.kind = SEARCH_BOTH,
		 .text = slice_str(about),
		 .limit = 9,
		 .snippets = true},
	};

	for (size_t i = 0; i < countof(queries); i++) {
		struct search_result r;
		int code = ask(&queries[i], &r).code;

		if (code == KV_ENOMEM)
			continue;
		CHECK_INT(code, 0);
		if (queries[i].kind != SEARCH_SIMILAR)
			CHECK_INT(r.total, TEXTS);
	}
}

static void work(void)
{
	struct store_task *task = store_task_begin(s);

	if (task == NULL)
		return;
	store_task_run(task);
	(void)store_task_end(s, task);
}

/* With memory failing from the nth step on, or only there. False: it was never
 * so many steps. */
static bool try(unsigned long nth, bool sticky)
{
	struct search_options so = {.backlog = 2000, .stem = "english"};
	bool failed;

	sim = simfs_new(8 << 20);
	CHECK(sim != NULL);
	CHECK_INT(search_new(&engine, &so), 0);
	open_store();
	write_texts("nothing");
	CHECK_INT(store_sync(s), 0);
	memory_fail(nth, sticky);
	ask_all("nothing");
	failed = memory_restore();
	ask_all("nothing");
	write_texts("something");
	CHECK_INT(store_sync(s), 0);
	memory_fail(nth, sticky);
	for (int i = 0; i < 8; i++)
		work();
	ask_all("something");
	failed = memory_restore() || failed;
	for (int i = 0; i < 8; i++)
		work();
	CHECK_STR(find("nothing"), "");
	ask_all("something");
	memory_fail(nth, sticky);
	(void)store_close(s);
	failed = memory_restore() || failed;
	open_store();
	memory_fail(nth, sticky);
	ask_all("something");
	failed = memory_restore() || failed;
	ask_all("something");
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	simfs_free(sim);
	return failed;
}

static void every_step_may_lack_memory(void)
{
	long held = memory.held;

	for (int sticky = 0; sticky < 2; sticky++)
		for (unsigned long n = 1; try(n, sticky != 0); n += 1 + n / 64)
			;
	CHECK_INT(memory.held, held);
}

/* Row i is in group i % 3 and has the number i, so the groups are equally
 * large, and in the order of their names. Returns whether memory ran out. */
static bool sum_groups(uint64_t offset, unsigned long nth)
{
	static const char *const sums[] = {"14850.5", "14950", "15050"};
	struct slice any = slice_str("g");
	const struct search_query query = {.where = &any,
					   .nwhere = 1,
					   .count_by = any,
					   .sum = slice_str("n"),
					   .offset = offset,
					   .limit = UINT64_C(1) << 53};
	struct search_result r;
	bool failed;
	int code;

	memory_fail(nth, false);
	code = ask(&query, &r).code;
	failed = memory_restore();
	if (code == KV_ENOMEM && failed)
		return true;
	CHECK_INT(code, 0);
	CHECK_INT(r.nhits, 3 - offset);
	for (size_t i = 0; i < r.nhits; i++)
		CHECK(slice_eq(r.hits[i].text->value,
			       slice_str(sums[i + offset])));
	return failed;
}

static void sums_are_right_or_refused(void)
{
	static char filler[SECONDARY_LARGE / 8] = "\xff";
	char key[16], row[64];

	/* With `scans`, the log is large enough for two threads. */
	for (int scans = 0; scans < 2; scans++) {
		struct store_options o = {.create = true};

		sim = simfs_new(256 << 20);
		CHECK_INT(search_new(&engine,
				     &(struct search_options){.standalone =
								      scans}),
			  0);
		o.fs = simfs_fs(sim);
		o.secondary = engine;
		CHECK_INT(store_open(&s, "/db", &o), 0);
		for (int i = 0; i < TEXTS; i++) {
			snprintf(key, sizeof(key), "k%d", i);
			snprintf(row, sizeof(row), "{\"g\":%d,\"n\":%d%s}",
				 i % 3, i, i == 3 ? ".5" : "");
			CHECK_INT(set(key, row), 0);
		}
		for (int i = 0; i < 9 * scans; i++)
			CHECK_INT(set_ttl("filler",
					  slice_of(filler, sizeof(filler)), 0),
				  0);
		CHECK_INT(store_sync(s), 0);
		engine_of(engine)->catalogs[CATALOG_MEMBERS].values_failed =
			scans;
		CHECK(!sum_groups(0, 0));
		CHECK(!sum_groups(0, 0));
		CHECK_INT(engine_of(engine)->catalogs[CATALOG_MEMBERS].n == 0,
			  scans);
		for (uint64_t offset = 0; offset < 2; offset++) {
			unsigned long n = 0;

			do
				engine_of(engine)
					->catalogs[CATALOG_MEMBERS]
					.values_failed = scans;
			while (sum_groups(offset, ++n));
		}
		CHECK_INT(store_close(s), 0);
		search_free(engine);
		simfs_free(sim);
	}
}

TEST_MAIN(T_FULL(every_step_may_lack_memory), T_FULL(sums_are_right_or_refused))
