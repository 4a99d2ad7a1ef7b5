/*
 * log_scan.h - reads the documents of a search that has no index from the log.
 *
 * Its scope has no parts. In a hit, the slot of a segment takes the place of
 * the part, and the item's offset divided by 8 that of the document.
 */
#ifndef SEARCH_LOG_SCAN_H
#define SEARCH_LOG_SCAN_H

#include "search/query/scope.h"
#include "search/text/json_values.h"

#define SCAN_SAMPLE 1000u

struct column_set;
struct hit_bits;

struct scan_range {
	unsigned slot;
	bool is_inside; /* `from` may be an item in a record */
	bool is_item;	/* it has only the item at `from` */
	bool is_cached; /* log_scan.columns has its rows */
	uint64_t from, to;
};

struct log_scan {
	struct slice prefixes; /* see index_wants_key() */
	struct buf ranges;
	const struct column_set *columns; /* see column/rows.h */
	const struct hit_bits *matches;	  /* of the query's words; or NULL */

	/* The current item; HIT_NONE outside a visit. In a cached row, the
	 * key's data are NULL, and only scope.json has the value. */
	uint64_t hit;
	struct slice key, value;
	bool has_vector;
	bool is_open; /* in scope.json */

	/* What select_scan() has found. */
	bool is_counted; /* `count` is that of the current query */
	uint64_t count;

	/* The first documents of the last pass. */
	struct buf sample;

	uint64_t stopped_at; /* the reader of the last range */
	bool has_skipped;    /* bytes that it could not read */
};

/* `prefixes` are those of search_options, each after its length (8). */
bool index_wants_key(struct slice prefixes, struct slice key);
bool index_wants_item(struct slice prefixes, const struct stored_item *item);

static inline bool scan_wants_sample(const struct log_scan *scan)
{
	return scan->sample.len < SCAN_SAMPLE * sizeof(uint64_t);
}

static inline void scan_add_sample(struct log_scan *scan, uint64_t hit)
{
	if (scan_wants_sample(scan))
		buf_append(&scan->sample, &hit, sizeof(hit));
}

/* Whether an index would have the current item. */
bool scan_is_document(const struct log_scan *scan);

/* Calls `fn` for each item that the query may see, or only for `hits`
 * unless that is NULL. Returns its first result other than 0, KV_ENOMEM, or the
 * error of scope_cannot_read() or scope_check(). */
[[nodiscard]] int scan_documents(const struct scope *s, const struct buf *hits,
				 int (*fn)(void *arg), void *arg);

/* The same for one item. */
[[nodiscard]] int scan_hit(const struct scope *s, uint64_t hit,
			   int (*fn)(void *arg), void *arg);

/* The same for one range, as part of a pass. */
[[nodiscard]] int scan_range(const struct scope *s, struct scan_range range,
			     int (*fn)(void *arg), void *arg);

#endif
