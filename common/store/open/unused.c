/*
 * unused.c - frees what a closed store can do without, so that it can be opened
 * or quarantined on a full disk. Nothing that a salvage could use is touched.
 */
#include "store/secondary.h"
#include "store/store_internal.h"

#include "base/bytes.h"

#include <stdlib.h>

/* For the Raft state and an empty store, with a margin for btrfs, which reports
 * some megabytes as free when it is full. */
#define ROOM_ENOUGH ((uint64_t)16 << 20)

#define PIECE (64u << 10)

/* Zeros beyond this many at the end of one segment stay. */
#define TAIL_MAX ((uint64_t)64 << 20)

static bool is_disposable(const char *name)
{
	uint64_t n;

	return spare_name_parse(name, &n) || segment_name_is_cache(name) ||
	       strcmp(name, STORE_SEARCH_FILE) == 0 ||
	       strcmp(name, STORE_LIVE_FILE) == 0 ||
	       numbered_name_parse(name, STORE_SEARCH_PREFIX, &n);
}

/* Where the whole pieces of zeros at the end of the file begin. */
static uint64_t find_zeros(struct file *f, uint64_t size, char *piece)
{
	uint64_t from = size;

	while (from > PIECE && size - from < TAIL_MAX) {
		uint64_t at = (from - 1) / PIECE * PIECE;
		size_t n = (size_t)(from - at);

		if (file_pread(f, piece, n, at) != (ssize_t)n ||
		    !bytes_all_zero(piece, n))
			break;
		from = at;
	}
	return from;
}

static bool punch_zeros(struct fs *fs, const char *dir, const char *name)
{
	char *piece = malloc(PIECE);
	uint64_t size = 0, from = 0;
	bool freed = false;
	struct file *f;

	if (piece != NULL && directory_open(fs, dir, name, FS_WRITE, &f) == 0) {
		if (file_size(f, &size) == 0)
			from = find_zeros(f, size, piece);
		freed = from < size && file_punch(f, from, size - from) == 0;
		file_close(f);
	}
	free(piece);
	return freed;
}

bool store_free_unused(struct fs *fs, const char *dir, bool damaged)
{
	struct buf names = {0}; /* each with its NUL */
	enum segment_file kind;
	bool freed = false;
	uint64_t n;

	if (fs_room(fs, dir) >= ROOM_ENOUGH)
		return false;
	if (directory_list(fs, dir, &names) != 0)
		buf_clear(&names);
	NAMES_FOREACH (name, &names) {
		if (is_disposable(name))
			freed |= directory_unlink(fs, dir, name) == 0;
		else if (damaged && segment_name_parse(name, &n, &kind) &&
			 kind == SEGMENT_LOG)
			freed |= punch_zeros(fs, dir, name);
	}
	buf_release(&names);
	if (fs_is_shared(fs) &&
	    ballast_free(fs, dir, UINT64_MAX, BALLAST_STATE))
		freed = true;
	/* Some file systems reuse blocks only after the next commit. */
	if (freed)
		(void)fs_sync_dir(fs, dir);
	return freed;
}
