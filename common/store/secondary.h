/*
 * secondary.h - what a store does for a secondary index, which is kept by a
 * layer above it (search/).
 *
 * The store does not know what is indexed. The index reads the log after the
 * writes, through views (log_view.h), and identifies an item by its position.
 * The store keeps a bit for each live item, so whatever was overwritten,
 * deleted, moved by compaction or rolled back is right at once, and the index
 * may hold any number of dead items.
 *
 * Threads: the owner's, except where noted.
 */
#ifndef STORE_SECONDARY_H
#define STORE_SECONDARY_H

#include "store/store.h"
#include "txn/query.h"

struct secondary;
struct secondary_search;
struct segment;

/* From search_end(): the search has to begin again. */
#define SECONDARY_AGAIN 1

struct secondary_ops {
	/* The store was opened, or is about to be closed. No job or search is
	 * under way then. */
	void (*attach)(struct secondary *x, struct store *s);
	void (*detach)(struct secondary *x);

	/* Background work, as in store_task_begin(); NULL: there is none. While
	 * the store is `busy` with writes, optional work can wait. job_run()
	 * may run on any thread. */
	void *(*job_begin)(struct secondary *x, bool busy);
	void (*job_run)(struct secondary *x, void *job);
	int (*job_end)(struct secondary *x, void *job);

	/* The next piece of a pass over the index's files, as a job; NULL: the
	 * pass has ended. It reads about *bytes past the page cache. Its end is
	 * KV_EDAMAGED if it has found something, which is then rebuilt. */
	void *(*scrub_begin)(struct secondary *x, uint64_t *bytes);

	/* A search for words is coming that also filters. */
	void (*expect_filter)(struct secondary *x);
	/* Whether a search for words should wait for background work first. */
	bool (*lags)(struct secondary *x);

	/*
	 * A search sees the store as it is in search_begin(), which takes
	 * little time. search_run() does the work, on any thread and beside
	 * jobs and other searches. The query must outlive the search, and the
	 * result lives until search_free(). A search that has not run can be
	 * freed.
	 */
	int (*search_begin)(struct secondary *x,
			    const struct search_query *query,
			    struct secondary_search **out);
	void (*search_run)(struct secondary_search *search);
	int (*search_end)(struct secondary_search *search,
			  struct search_result *result);
	void (*search_free)(struct secondary_search *search);
	/* Makes search_run() return soon. Any thread. */
	void (*search_cancel)(struct secondary_search *search);
};

/* The first member of an index. */
struct secondary {
	const struct secondary_ops *ops;
};

/* The table of segments by slot, with holes. Skip SEGMENT_FORMING ones. */
struct segment *const *store_segments(const struct store *s, unsigned *n);

uint64_t store_id(const struct store *s);

struct search_file {
	uint64_t id; /* the number in its name */
	struct fs_identity identity;
};

/* Where the index may keep files. Any thread may use a copy of this while the
 * index is attached. */
struct secondary_home {
	struct fs *fs;
	const char *dir;
	uint64_t store_id;
	uint64_t reserve; /* disk space that it must leave to the store, */
	const _Atomic uint64_t *need; /* or this, if it is more; may be NULL */
	bool writable;		      /* false: it must not even try */
	bool is_snapshot;	      /* then it may use only these files: */
	const struct search_file *files;
	size_t nfiles;
};

static inline uint64_t secondary_reserve(const struct secondary_home *home)
{
	uint64_t need = home->need != NULL ? *home->need : 0;

	return need > home->reserve ? need : home->reserve;
}

struct secondary_home store_secondary_home(const struct store *s);

/* The names of those files: one with settings, and others with 16 hexadecimal
 * digits after the prefix. Either may have the suffix ".tmp". */
#define STORE_SEARCH_FILE "kv.search"
#define STORE_SEARCH_PREFIX "search."

/* The store's own file of liveness bitmaps. */
#define STORE_LIVE_FILE "kv.live"

/* Brings the liveness bitmaps up to date, until the store is called again. An
 * expired item is not live. KV_ENOMEM. */
[[nodiscard]] int store_know_live(struct store *s);

/* Whether that would take little time. From the first call on, background work
 * sees to it. */
bool store_prepare_live(struct store *s);

/* Bytes of the log whose reading is worth avoiding. */
#define SECONDARY_LARGE ((uint64_t)8 << 20)

bool store_is_large(const struct store *s);
/* Bytes of the log, since it was opened. */
uint64_t store_written_bytes(const struct store *s);
/* Whether STORE_SEARCH_FILE exists. */
bool store_has_word_index(const struct store *s);

/* Whether only a few items count as live, because the search can find no
 * others. It must then use those alone, and keep nothing. */
bool store_is_narrowed(const struct store *s);
/* Where they are. False: there are only `i`. */
bool store_narrowed_item(const struct store *s, size_t i, unsigned *slot,
			 uint64_t *offset);

/* Changes whenever an item has become live or dead. */
uint64_t store_live_changes(const struct store *s);

/* Whether items of the segment may yet become live: the copies of a compaction
 * that is not complete, and uncommitted entries of a replicated log. */
bool store_awaits_items(const struct store *s, const struct segment *seg);

/* After store_know_live(): where the live item of a key is. KV_ENOTFOUND,
 * KV_EDAMAGED. */
[[nodiscard]] int store_locate(struct store *s, struct slice key,
			       unsigned *slot, uint64_t *offset);

#endif
