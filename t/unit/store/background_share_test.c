/*
 * background_share_test.c - sealing and compacting segments of many small items
 * fits in an eighth of the memory limit.
 */
#include "base/memory_budget.h"
#include "check/simfs/simfs.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <malloc.h>

#define LIMIT ((size_t)64 << 20)
#define KEYS 400000u
#define BATCH 1000u

static struct simfs *sim;
static struct memory_budget budget;

static void open_store(uint64_t segment_min)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.segment_min = segment_min,
		.create = true,
		.memory = &budget,
	};

	CHECK_INT(store_open(&s, "db", &o), 0);
}

/* Sets every key, in an order that is not theirs. */
static void write_keys(void)
{
	static struct change changes[BATCH];
	static char keys[BATCH][16];
	const struct request req = {
		.op = OP_BULK_SET, .changes = changes, .nchanges = BATCH};

	for (unsigned i = 0; i < KEYS; i++) {
		char *key = keys[i % BATCH];

		snprintf(key, sizeof(*keys), "%08u", i * 7919u % KEYS);
		changes[i % BATCH] = (struct change){.key = slice_str(key)};
		if ((i + 1) % BATCH != 0)
			continue;
		CHECK_INT(execute(&req).code, 0);
		CHECK_INT(store_sync(s), 0);
	}
}

/* The key directory and the simulated files are not on the heap. */
static size_t heap_bytes(void)
{
	struct mallinfo2 info = mallinfo2();

	return info.uordblks + info.hblkhd;
}

static void note_peak(void *arg, const struct simfs *disk,
		      const struct simfs_step *step)
{
	size_t *peak = arg, now = heap_bytes();

	(void)disk;
	(void)step;
	if (now > *peak)
		*peak = now;
}

static void check_background_work(uint64_t segment_min, uint64_t then)
{
	size_t before, peak = 0;

	memory_budget_init(&budget, LIMIT);
	sim = simfs_new(32u << 20);
	open_store(segment_min);
	write_keys();
	s->options.segment_min = then;
	before = heap_bytes();
	simfs_watch(sim, note_peak, &peak);
	CHECK_INT(store_maintain(s), 0);
	simfs_watch(sim, NULL, NULL);
	printf("# the heap grew by %zu KiB\n", (peak - before) >> 10);
	CHECK(peak <= before + LIMIT / 8);
	CHECK(s->segs.slots[0] == NULL || segment_sealed(s->segs.slots[0]));
	CHECK(then == segment_min || s->stats.released_segments != 0);
	CHECK_INT(store_close(s), 0);
	open_store(segment_min);
	CHECK_INT(count_all(), KEYS);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void a_large_segment_is_indexed_within_the_share(void)
{
	check_background_work(8u << 20, 8u << 20);
}

/* Segments count as small once new ones are much larger. */
static void small_segments_are_merged_within_the_share(void)
{
	check_background_work(1u << 20, 16u << 20);
}

TEST_MAIN(T_FULL(a_large_segment_is_indexed_within_the_share),
	  T(small_segments_are_merged_within_the_share))
