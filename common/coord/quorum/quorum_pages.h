/*
 * quorum_pages.h - ranges of keys, fetched page by page from a majority.
 *
 * Each node of a majority sends what it has from a key on. The newest item of
 * each key counts. A page ends where the first of them had to stop.
 *
 * A page is bounded in bytes sent, tombstones included, and in bytes read. An
 * operation starts at most one page per event-loop iteration, and each page
 * restarts its timeout. The live keys gather in a window. The operation runs
 * again when the window has reached its goal; what it no longer seeks is then
 * dropped.
 */
#ifndef REPLICA_QUORUM_PAGES_H
#define REPLICA_QUORUM_PAGES_H

#include "coord/quorum/quorum_impl.h"

struct page_part {
	struct buf items; /* changes, deletions too, in order */
	bool more;	  /* it has others behind them */
	uint64_t wall_ms;
};

/* What to fetch before the operation runs again. */
struct page_goal {
	uint64_t keys;	/* live ones; 0: one page */
	size_t bytes;	/* or of their keys and values */
	unsigned pages; /* or this many; the range then ends early. 0: any */
	bool counts;	/* how many keys, and not which */
	bool values;
	bool sizes;    /* each value is replaced by its size (8) */
	bool is_local; /* a stale read: this node alone decides */
	bool deletes;  /* it fails if the goal is reached before the end */
	bool repairs; /* a key is omitted only once a majority has its tombstone
		       */
};

struct pages {
	struct pages *next; /* of another range that the operation wants */
	struct range range; /* its texts are in `text` */
	struct buf text;
	struct page_goal goal;
	struct quorum *q;
	size_t held; /* its share of requests.scan_bytes */
	/* The window: the live keys after `start`, up to `last` */
	struct buf items; /* changes, in order */
	struct buf start, last;
	size_t unused; /* bytes of `items` before all seeks of this run */
	uint64_t count;
	size_t bytes;
	unsigned fetched; /* pages */
	bool complete;
	bool lacks_values; /* this node does, so the peers send theirs */
	/* The page that is being fetched */
	size_t size, peer_size; /* bytes asked for: here, and of peers */
	unsigned from;
	bool own_is_durable; /* this node's part was, when it was read */
	bool is_repairing;   /* op.readings are keys that it omits */
	struct page_part parts[MEMBERS_MAX];
};

static inline bool pages_are_used_up(const struct pages *p)
{
	return p->goal.pages != 0 && p->fetched >= p->goal.pages;
}

/* The operation wants that range. 0 or KV_ENOMEM. */
[[nodiscard]] int pages_want(struct quorum_op *op, const struct range *range,
			     struct slice after, const struct page_goal *goal);
/* The window of that range that has `after` becomes the first of op.pages.
 * NULL: there is none. */
struct pages *pages_find(struct quorum_op *op, const struct range *range,
			 struct slice after, bool counts);
/* Its items after that key. */
struct slice pages_seek(struct pages *p, struct slice after);
void pages_free(struct pages *p); /* all of them; NULL is allowed */

/* Fetches pages of the first until its goal; quorum_resume() follows. */
void quorum_fetch_pages(struct quorum *q, struct quorum_op *op);
/* Continues with a page whose omitted keys have been read. */
void quorum_page_repaired(struct quorum *q, struct quorum_op *op);
/* Starts the next page, or the next run, of a bounded number of operations. */
void quorum_turn_pages(struct quorum *q);
void quorum_page_asked(struct quorum *q, unsigned from, uint64_t id,
		       struct slice payload);
void quorum_paged(struct quorum *q, unsigned from, uint64_t id,
		  const struct quorum_head *head, struct slice payload);
void quorum_tick_pages(struct quorum *q);
void quorum_restart_pages(struct quorum *q);

#endif
