/*
 * trim_test.c - trimmed segments on a real file system; see also trim.bats.
 */
#include "fs/blocks.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <ftw.h>
#include <limits.h>

#define SEGMENT (4u << 20)

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *at)
{
	(void)st, (void)type, (void)at;
	return remove(path);
}

/* Each segment ends nearly empty, and the next write makes it garbage. */
static void a_trimmed_segment_does_not_become_a_spare(void)
{
	static char value[SEGMENT / 5];
	struct store_options o = {
		.segment_min = SEGMENT, .segment_max = SEGMENT, .create = true};
	const char *tmp = getenv("TMPDIR");
	char dir[PATH_MAX];

	snprintf(dir, sizeof(dir), "%s/trim.XXXXXX",
		 tmp != NULL ? tmp : "/tmp");
	CHECK(mkdtemp(dir) != NULL);
	CHECK_INT(store_open(&s, dir, &o), 0);
	for (unsigned i = 0; s->stats.released_segments == 0; i++) {
		CHECK(i < 20);
		CHECK_INT(set_ttl("k", slice_of(value, sizeof(value)), 0), 0);
		CHECK_INT(store_maintain(s), 0);
		segment_set_full(s->segs.active);
	}
	/* Some file systems make holes of all zeros. */
	for (unsigned i = 0; i < s->space.nspares; i++)
		CHECK(!file_is_sparse(s->space.spares[i].file) ||
		      file_is_sparse(s->segs.active->file));
	CHECK_INT(store_close(s), 0);
	CHECK_INT(nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
}

TEST_MAIN(T(a_trimmed_segment_does_not_become_a_spare))
