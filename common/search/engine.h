/*
 * engine.h - the inside of a search engine, for the files of search/ only.
 *
 *	search.c    options, and the engine's life
 *	catalog.c   which parts there are, and what they do not cover
 *	load.c	    the files that an earlier process left
 *	indexer.c   reads gaps of the log into new parts
 *	filter_path.c whether a filter reads the log or the index
 *	build_flag.c one of a directory's readers builds it
 *	plan.c	    which parts to merge
 *	jobs.c	    background work
 *	verify.c    finds damage in the files
 *	searching.c the life of one search; find.c: its answer
 *	text/	    words, stems, queries and snippets
 *	index/	    the format of a part: reading, building, merging
 *	query/	    matching and ranking
 *	column/	    caches of JSON members, for filters that read the log
 *	filter/	    conditions, order and groups by JSON members
 *	vector/	    dense vectors
 *
 * There are two indexes, each with its own catalog. One has the words, and all
 * members or none. If it has none, filters use the other, which has only the
 * members that they name, or a pass over the log. So a filter never has the
 * words indexed again.
 *
 * Only the store's owner changes the engine. Jobs and searches take references
 * to immutable parts and a view when they begin, and run on any thread. When
 * they end, they hand new parts to the catalog. There are no locks.
 */
#ifndef SEARCH_ENGINE_H
#define SEARCH_ENGINE_H

#include "base/cause.h"
#include "search/catalog.h"
#include "search/column/rows.h"
#include "search/index/builder.h"
#include "search/index/merge.h"
#include "search/query/log_scan.h"
#include "search/search.h"
#include "search/vector/embeddings.h"

struct merge_job;

enum { CATALOG_WORDS, CATALOG_MEMBERS, CATALOGS };

#define CATALOGS_FOREACH(c, e)                              \
	for (typeof (&(e)->catalogs[0])(c) = (e)->catalogs; \
	     (c) < (e)->catalogs + CATALOGS; (c)++)

struct engine {
	struct secondary secondary;

	/* The options. */
	struct buf prefixes; /* each after its length (8) */
	struct embedder embedder;
	char *language; /* NULL: words are not stemmed */
	bool keeps_stem, standalone;
	bool lazy;
	const uint64_t *wait_until_ms;
	uint64_t backlog;
	void (*progress)(void *arg, uint64_t done, uint64_t total);
	void *progress_arg;

	bool wanted; /* a catalog wants something */
	bool loaded; /* from then on, the next four do not change */
	struct part_setup setup;
	struct buf signature, attached_with;
	uint64_t batch; /* bytes of the log in a new part */
	bool noted;	/* STORE_SEARCH_FILE is up to date */
	_Atomic uint64_t ids;
	_Atomic uint64_t
		read; /* bytes of the log, since the store was opened */

	struct store *store; /* NULL while detached */
	struct catalog catalogs[CATALOGS];
	uint64_t asked;	  /* members, by filters: see filter_path.c */
	unsigned filters; /* that it has run, up to a limit */
	struct merge_job *merges[2]; /* of parts in memory, and of files */
	bool working;		     /* a job is under way */
	bool has_build_flag;
	unsigned turn;
	bool stalled;	  /* background indexing has run out of memory */
	bool skips_dead;  /* since a search ran out of it: see indexer.c */
	uint64_t awaited; /* `read`, when waiting searches may begin; or 0 */
	unsigned catching_up; /* searches that index much themselves */
	uint64_t lost_pages; /* fs_lost_pages(), when parts were last trusted */
	unsigned repeats;    /* searches in a row that met damage */
	uint64_t scrub_id;   /* of the file that is next; 0: the settings */
	uint64_t scrub_at;   /* in that file */

	/* Searches and their hits since store_live_changes() was `changes`. */
	uint64_t changes, quiet_searches, quiet_hits;
};

static inline struct engine *engine_of(struct secondary *x)
{
	return (struct engine *)x;
}

/* A search indexes at most this many times e->backlog before it had better wait
 * for background work. */
#define BACKLOG_LAG 8u

/* ---- search.c ---- */

/* Adds to what the catalog wants, and removes the parts that lack it. */
void engine_want(struct engine *e, struct catalog *c, uint64_t more);
void engine_want_words(struct engine *e);
/* Whether STORE_SEARCH_FILE should exist. */
static inline bool engine_wants_words(const struct engine *e)
{
	return e->catalogs[CATALOG_WORDS].wants != 0;
}

static inline bool engine_words_have_members(const struct engine *e)
{
	return (catalog_wants(&e->catalogs[CATALOG_WORDS]) & INDEX_MEMBERS) !=
	       0;
}

/* Prunes both catalogs, and empties that of members if it has no use. */
void engine_prune(struct engine *e);

/* Whether parts in memory have used up their share of the budget. Any thread.
 */
bool engine_is_full(const struct engine *e);
/* Whether there is disk space for a part of that size. Any thread. */
bool engine_may_write(const struct engine *e, uint64_t size);
/* Verifies files again if the disk has failed to deliver a page since. */
void engine_distrust(struct engine *e);

/* ---- jobs.c ---- */

struct job {
	void (*run)(struct job *job);
	int (*end)(struct engine *e, struct job *job); /* frees it */
	int result;
	struct err_saved why;
};

/* Keeps the result, and this thread's error text. */
void job_note(struct job *job, int result);
/* Returns that result, with its text. */
int job_result(const struct job *job);

/* NULL: there is nothing to do. */
struct job *jobs_next(struct engine *e, bool busy);
/* Runs the merges that are due, here and now. */
void jobs_merge_in_place(struct engine *e);
/* Abandons merges, and saves the parts that are in memory. */
void jobs_wind_up(struct engine *e);

/* ---- load.c ---- */

/* Its end sets e->loaded. NULL comes with an error text. */
struct job *load_begin(struct engine *e);
/* Writes STORE_SEARCH_FILE, if that is possible. Any thread. */
void load_note_settings(const struct engine *e);
/* Whether that file can be read, and is not what was written. Any thread. */
bool load_settings_are_damaged(const struct secondary_home *home);

/* ---- verify.c ---- */

/* Puts finished copies of files to use, and frees those that memory is too
 * short for. Returns the bytes that are left for more. */
uint64_t verify_update_copies(struct engine *e);
/* A part that is worth a copy, or NULL. */
struct part *verify_choose_copy(const struct catalog *c, uint64_t room);
/* Makes that copy. Any thread, with a reference, after part.copied was set. */
void verify_copy(struct part *p);
/* See secondary_ops.scrub_begin. */
struct job *verify_next(struct engine *e, uint64_t *bytes);

/* ---- indexer.c ---- */

struct indexer {
	struct engine *engine;
	const struct log_view *view;
	struct buf gaps; /* from catalog_gaps(), at the time of the view */
	size_t next;
	uint64_t order;
	uint64_t wants; /* see catalog.wants */
	bool skips_dead;
	bool is_narrow; /* each gap is one item */
	uint64_t read;
};

/* KV_ENOMEM. Release it in any case. */
[[nodiscard]] int indexer_init(struct indexer *x, struct engine *e,
			       struct catalog *c, const struct log_view *view);
/* The same for the words of the few items that a narrowed store has. */
[[nodiscard]] int indexer_init_narrow(struct indexer *x, struct engine *e,
				      const struct log_view *view);
void indexer_release(struct indexer *x);
/* Indexes the next batch. *out is NULL if nothing was left. Any thread. */
[[nodiscard]] int indexer_next(struct indexer *x, struct part **out);
/* Fails with scope_cannot_read() if the part lacks a damaged value that the
 * search could find. If all that it lacks is readable by now, the part is
 * marked as damaged, to be built again. Any thread. */
[[nodiscard]] int indexer_check_holes(const struct engine *e,
				      const struct scope *s, struct part *p);

/* ---- filter_path.c ---- */

enum filter_path { FILTER_INDEX, FILTER_PASS, FILTER_CACHE_AND_PASS };

/* Whether this process runs enough filters to pay for an index of members. */
bool filter_path_wants_index(const struct engine *e);
/* Also lists the members whose column caches a pass could use, if any. */
enum filter_path filter_path_choose(struct engine *e, struct catalog *c,
				    const struct search_query *q,
				    struct column_paths *paths);
/* Appends the scan_ranges of a pass. KV_ENOMEM. */
[[nodiscard]] int filter_path_list_ranges(struct store *store,
					  struct buf *ranges);

/* ---- build_flag.c ---- */

/* By another process. Any thread. */
bool build_flag_is_up(const struct engine *e);
/* Before a search indexes much. KV_ELOCKED: see wait_until_ms. */
[[nodiscard]] int build_flag_take(struct engine *e,
				  const struct search_query *q);
void build_flag_renew(const struct engine *e);
/* Saves the index, so that nobody waits while the results are read. */
void build_flag_end(struct engine *e);

/* ---- plan.c ---- */

struct plan {
	struct catalog *catalog;	   /* set by the caller */
	struct part *inputs[MERGE_INPUTS]; /* in the catalog's order */
	unsigned n;
	bool to_file;
};

/* Parts in memory are written to a file once they have this many batches'
 * bytes.
 */
#define SPILL_BATCHES 4u

/* Whether a merge is due: of at least `least` parts of similar size, or one
 * that frees memory or disk space. */
bool plan_memory(const struct engine *e, unsigned least, struct plan *plan);
bool plan_files(const struct engine *e, unsigned least, struct plan *plan);
/* Whether parts in memory are worth saving before the store is closed. */
bool plan_save(const struct engine *e, struct plan *plan);

/* ---- searching.c: see secondary_ops ---- */

void searching_expect_filter(struct secondary *x);
bool searching_lags(struct secondary *x);
int searching_begin(struct secondary *x, const struct search_query *query,
		    struct secondary_search **out);
void searching_run(struct secondary_search *search);
int searching_end(struct secondary_search *search,
		  struct search_result *result);
void searching_free(struct secondary_search *search);
void searching_cancel(struct secondary_search *search);

#endif
