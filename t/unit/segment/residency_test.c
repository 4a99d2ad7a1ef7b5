/*
 * Residency, prefetching and fetching of a segment's pages.
 */
#include "check/simfs/simfs.h"
#include "segment/segment.h"
#include "test.h"

#include <unistd.h>

#define PAGE ((uint64_t)sysconf(_SC_PAGESIZE))
#define PAGES 16

static struct segment *evicted_segment(struct simfs *sim)
{
	struct segment *seg =
		segment_new(&(struct segment_header){.size = PAGES * PAGE});

	CHECK_INT(fs_open(simfs_fs(sim), "f", FS_WRITE | FS_CREATE, &seg->file),
		  0);
	CHECK_INT(file_pwrite(seg->file, "x", 1, PAGES * PAGE - 1), 0);
	CHECK_INT(segment_map(seg), 0);
	CHECK(segment_is_resident(seg, 0, PAGES * PAGE));
	simfs_evict(sim);
	return seg;
}

static void only_the_requested_pages_are_read(void)
{
	struct simfs *sim = simfs_new(0);
	struct segment *seg = evicted_segment(sim);

	CHECK(!segment_is_resident(seg, PAGE, 1));
	segment_prefetch(seg, 2 * PAGE - 1, 2);
	segment_fetch(seg, 5 * PAGE, PAGE);
	CHECK(segment_is_resident(seg, PAGE, 2 * PAGE));
	CHECK(segment_is_resident(seg, 5 * PAGE, PAGE));
	CHECK(!segment_is_resident(seg, PAGE, 2 * PAGE + 1));
	CHECK_INT(simfs_reads(sim).prefetched, 3);
	CHECK_INT(simfs_reads(sim).requests, 2);
	CHECK_INT(simfs_reads(sim).faults, 0);
	segment_free(seg);
	simfs_free(sim);
}

static void reading_an_evicted_page_counts_one_fault(void)
{
	struct simfs *sim = simfs_new(0);
	struct segment *seg = evicted_segment(sim);
	const volatile char *last = seg->base + PAGES * PAGE - 1;

	CHECK_INT(last[0], 'x');
	CHECK_INT(last[-1], 0);
	CHECK_INT(simfs_reads(sim).faults, 1);
	CHECK(segment_is_resident(seg, PAGES * PAGE - 1, 1));
	segment_free(seg);
	simfs_free(sim);
}

static void bytes_beyond_the_map_count_as_resident(void)
{
	struct simfs *sim = simfs_new(0);
	struct segment *seg = evicted_segment(sim);

	CHECK(segment_is_resident(seg, PAGES * PAGE, PAGE));
	segment_fetch(seg, PAGES * PAGE - 1, UINT64_MAX);
	CHECK_INT(simfs_reads(sim).prefetched, 1);
	segment_free(seg);
	simfs_free(sim);
}

TEST_MAIN(T(only_the_requested_pages_are_read),
	  T(reading_an_evicted_page_counts_one_fault),
	  T(bytes_beyond_the_map_count_as_resident))
