/*
 * catalog.h - the parts of an index, and what of the log they leave uncovered.
 *
 * There is no manifest: each part lists the extents that it covers. An extent
 * holds as long as its segment has those bytes, and those that hold never
 * overlap. So any part can be dropped, and its extents are indexed again.
 *
 * Threads: the store's owner.
 */
#ifndef SEARCH_CATALOG_H
#define SEARCH_CATALOG_H

#include "search/index/live.h"

/* Zeroed at first, but for the store. */
struct catalog {
	struct store *store;
	struct part **parts; /* by part.order */
	unsigned n, cap;
	uint64_t next_order;
	uint64_t wants; /* INDEX_WORDS, and index_member() bits */
	/* For lack of memory. Only a search that needs them tries again. */
	bool values_failed;
	struct part *trash; /* files that wait to be deleted and unmapped */
};

/* Frees the parts; their files stay. Empty the trash first. */
void catalog_release(struct catalog *c);

/* Takes a reference. False: it overlaps another part, or out of memory. */
bool catalog_add(struct catalog *c, struct part *p);
/* Replaces the parts by the one that was merged from them, unless one of them
 * has been removed meanwhile. */
void catalog_replace(struct catalog *c, struct part *const *old, unsigned n,
		     struct part *merged);

static inline uint64_t catalog_wants(const struct catalog *c)
{
	return c->values_failed ? c->wants & INDEX_WORDS : c->wants;
}

/* Removes all parts, and wants nothing. */
void catalog_clear(struct catalog *c);

/* Removes the parts that are damaged, lack something that is wanted, or have
 * no extent that holds. */
void catalog_prune(struct catalog *c);

/* Drops a reference to a part, in the catalog or not. */
void catalog_put(struct catalog *c, struct part *p);

/* The segment of an extent; NULL: it no longer holds. */
const struct segment *catalog_segment(const struct catalog *c,
				      const struct extent *x);
/* How many extents of the part hold. */
uint32_t catalog_holding(const struct catalog *c, const struct part *p);

/* Bytes of the log that no part covers: all, and those that are durable. */
struct backlog {
	uint64_t bytes, durable;
};

struct backlog catalog_backlog(const struct catalog *c);

/* The arguments of view_reader_begin() for such bytes. */
struct gap {
	unsigned slot;
	uint64_t from, record, to;
};

/* Appends all gaps, the oldest first. KV_ENOMEM. */
[[nodiscard]] int catalog_gaps(const struct catalog *c, struct buf *gaps);

#endif
