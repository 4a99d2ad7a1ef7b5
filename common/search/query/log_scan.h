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

struct scan_range {
	unsigned slot;
	uint64_t from, to;
};

/* It lasts while the live items and the prefix of the queries stay the same. */
struct log_scan {
	struct slice prefixes; /* see index_wants_key() */
	struct buf ranges;
	unsigned passes; /* over them */

	/* The current document; HIT_NONE outside a visit. */
	uint64_t hit;
	struct slice key;
	struct json_values json;

	/* What select_scan() has found. */
	bool is_counted; /* `count` is that of the current query */
	uint64_t count;
	struct buf types;      /* that occur at the paths tested so far */
	struct buf conditions; /* that `hits` have met; empty: unknown */
	struct buf hits;

	/* Grouping has found that all documents have this; or PATH_ROOT. */
	uint64_t common_path, documents;

	/* What the last sort has found. */
	struct buf sorted; /* its path and conditions; empty: unknown */
	uint64_t nsorted;
	struct buf ends[2]; /* the first hits, ascending and descending */
};

/* `prefixes` are those of search_options, each after its length (8). */
bool index_wants_key(struct slice prefixes, struct slice key);
bool index_wants_item(struct slice prefixes, const struct stored_item *item);

static inline void scan_add_hit(struct buf *hits, uint64_t hit)
{
	char bytes[8];

	put_le64(bytes, hit);
	buf_append(hits, bytes, sizeof(bytes));
}

/* Calls `fn` for each document that the query may see, or only for `hits`
 * unless that is NULL. Returns its first result other than 0, KV_ENOMEM, or the
 * error of scope_cannot_read() or scope_check(). */
MUST_CHECK int scan_documents(const struct scope *s, const struct buf *hits,
			      int (*fn)(void *arg), void *arg);

#endif
