/*
 * trim_test.c - trimmed segments on a real file system; see also trim.bats.
 */
#include "fs/blocks.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SEGMENT (4u << 20)

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *at)
{
	(void)st, (void)type, (void)at;
	return remove(path);
}

static char dir[PATH_MAX];
static bool next_sync_fails;

/* Replaces the C library's. */
int fdatasync(int fildes)
{
	if (!next_sync_fails)
		return (int)syscall(SYS_fdatasync, fildes);
	next_sync_fails = false;
	errno = EIO;
	return -1;
}

static void open_new(struct store_options o)
{
	const char *tmp = getenv("TMPDIR");

	snprintf(dir, sizeof(dir), "%s/trim.XXXXXX",
		 tmp != NULL ? tmp : "/tmp");
	CHECK(mkdtemp(dir) != NULL);
	o.create = true;
	CHECK_INT(store_open(&s, dir, &o), 0);
}

/* Each segment ends nearly empty, and the next write makes it garbage. */
static void a_trimmed_segment_does_not_become_a_spare(void)
{
	static char value[SEGMENT / 5];

	open_new((struct store_options){.segment_min = SEGMENT,
					.segment_max = SEGMENT});
	for (unsigned i = 0; s->stats.released_segments == 0; i++) {
		CHECK(i < 20);
		CHECK_INT(set_ttl("k", slice_of(value, sizeof(value)), 0), 0);
		CHECK_INT(store_maintain(s), 0);
		segment_set_full(s->segs.active);
	}
	/* Some file systems make holes of all zeros. */
	for (unsigned i = 0; i < s->spares.n; i++)
		CHECK(!file_is_sparse(s->spares.list[i].file) ||
		      file_is_sparse(s->segs.active->file));
	CHECK_INT(store_close(s), 0);
	CHECK_INT(nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
}

enum trouble { TIGHT_SPACE, FAILED_SYNC };

/* Whether closing frees the end of a large, nearly empty segment. */
static bool closing_trims(enum trouble trouble)
{
	struct stat before, after;
	char path[PATH_MAX + 32];

	open_new((struct store_options){.segment_min = 2 * SEGMENT,
					.segment_max = 2 * SEGMENT,
					.role = STORE_WRITER});
	CHECK_INT(set("k", "v"), 0);
	CHECK_INT(store_sync(s), 0);
	snprintf(path, sizeof(path), "%s/0000000000000001.log", dir);
	CHECK_INT(stat(path, &before), 0);
	s->space.tight = trouble == TIGHT_SPACE;
	next_sync_fails = trouble == FAILED_SYNC;
	CHECK(store_close(s) == 0 || trouble == FAILED_SYNC);
	CHECK(!next_sync_fails);
	CHECK_INT(stat(path, &after), 0);
	CHECK_INT(nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
	return after.st_blocks < before.st_blocks / 2;
}

/* trim.bats shows that it does otherwise, where the file system can. */
static void closing_does_not_trim_on_a_tight_or_failing_disk(void)
{
	CHECK(!closing_trims(TIGHT_SPACE));
	CHECK(!closing_trims(FAILED_SYNC));
}

TEST_MAIN(T(a_trimmed_segment_does_not_become_a_spare),
	  T(closing_does_not_trim_on_a_tight_or_failing_disk))
