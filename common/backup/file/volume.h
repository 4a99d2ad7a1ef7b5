/*
 * volume.h - one file of an archive: runs, a directory of them with the commit
 * times, and a summary at the end. kv-backup(5) describes the format.
 *
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef BACKUP_VOLUME_H
#define BACKUP_VOLUME_H

#include "backup/file/sorter.h"
#include "store/feed.h"

/* The highest version. It adds only VOLUME_UNDO, so the files of the history
 * keep the one before, and the last release can still restore them. */
#define ARCHIVE_FORMAT 4u
#define HISTORY_FORMAT 3u

enum volume_kind {
	VOLUME_BASE = 1,    /* all keys at position `to` */
	VOLUME_CHANGES = 2, /* the commits after `from`, up to `to` */
	VOLUME_FULL = 3,    /* all keys from a scan; it has no position */
	VOLUME_UNDO = 4,    /* the same, outside the history: see undo.h */
};

/* Readings of the store's clock and of the backup host's. Either may be wrong.
 */
struct clocks {
	uint64_t store_ms, host_ms;
};

struct summary {
	uint64_t kind;
	uint64_t number; /* in the archive */
	uint64_t id;	 /* of the store; 0: unknown */
	/* A base or full backup has in `from` the ID of the store that its own
	 * was restored from, if it is the first of that one; or 0. */
	uint64_t from, from_stamp;
	struct feed_position to;
	uint64_t first;	   /* its earliest time, in seconds; 0: no commits */
	uint64_t until_ms; /* the store was at `to` then */
	uint64_t floor;	   /* see ops/floor.h */
	uint64_t entries;
	struct frame_ref directory;

	/* The extension. In a file of format 1, which has none, both
	 * clocks read until_ms and `lost` is 1. */
	struct clocks written;
	uint64_t boot, uptime_ms; /* of the host then; 0: unknown */
	uint64_t lost;	  /* unless 0, the state at `to` may lack values */
	uint64_t repairs; /* values that earlier files lack; see repair.h */
};

/* The commits after the previous span, up to `last`, were made in one second.
 */
struct span {
	uint64_t last, time;
};

/* An open file. Release it after a failure too. */
struct volume {
	struct pack *pack;
	struct summary summary;
	struct buf spans; /* of struct span */
	struct buf directory;
	struct slice runs; /* reading: the rest of the directory */
};

void volume_release(struct volume *v);

static inline const struct span *volume_spans(const struct volume *v, size_t *n)
{
	*n = v->spans.len / sizeof(struct span);
	return (const void *)v->spans.data;
}

/* The span that has the version; NULL: none. */
const struct span *volume_span(const struct volume *v, uint64_t version);

/* Writing: set `pack`, add runs (a sorter_run_fn) and commits in order, fill in
 * the summary, and finish, which syncs the file. */
[[nodiscard]] int volume_add_run(void *volume, struct run *run);
void volume_add_commit(struct volume *v, uint64_t version, uint64_t time);
[[nodiscard]] int volume_finish(struct volume *v);

/* Reading: set `pack`, and read the summary; then perhaps the directory; then
 * perhaps the runs. KV_EFORMAT: a later release wrote it. */
[[nodiscard]] int volume_read_summary(struct volume *v);
[[nodiscard]] int volume_read_directory(struct volume *v);
[[nodiscard]] int volume_each_run(struct volume *v, sorter_run_fn *fn,
				  void *arg);

#endif
