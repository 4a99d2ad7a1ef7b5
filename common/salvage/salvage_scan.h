/*
 * salvage_scan.h - finds the items of a damaged store, and reports the files
 * and byte ranges that cannot be read.
 */
#ifndef SALVAGE_SCAN_H
#define SALVAGE_SCAN_H

#include "base/arena.h"
#include "salvage/salvage.h"
#include "segment/segment.h"
#include "store/copies.h"

struct found_item {
	struct stored_item item;
	uint64_t prefix; /* of the key, for sorting */
	const struct segment *seg;
	uint32_t offset; /* in units of RECORD_ALIGN */
	bool lost;	 /* its value cannot be read */
	bool torn; /* its write may have had items that cannot be identified */
	bool kept; /* a head or subkey of a collection that is copied */
	bool partial; /* a head that is known to have lost subkeys */
};

struct salvage {
	struct store *from; /* locked, but never recovered */
	store_lost_fn *lost;
	void *arg;
	struct store_salvage_report *report;

	/* The result of the scan, which the caller releases. */
	struct found_item *items;
	size_t nitems, items_cap;
	struct buf copies[COPY_KINDS];
	/* Versions of logged writes that may be lost whole; 0, 0: none. */
	uint64_t lost_oldest, lost_newest;
	struct arena keys;   /* of lost items */
	uint64_t expired_ms; /* the expiry floor */
	int failed;	     /* -errno: out of memory or descriptors */
};

[[nodiscard]] int salvage_scan(struct salvage *v);

/* Reports one loss. */
void salvage_say(struct salvage *v, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

static inline bool found_is_deletion(const struct found_item *f)
{
	return (f->item.flags & ITEM_TOMBSTONE) ||
	       item_is_deletion(f->item.flags, f->item.expires_ms);
}

static inline bool found_has_expired(const struct salvage *v,
				     const struct found_item *f)
{
	return f->item.expires_ms != 0 && f->item.expires_ms <= v->expired_ms;
}

/* The rest needs the items sorted by key, newest first. */

static inline bool found_is_newest(const struct salvage *v,
				   const struct found_item *f)
{
	return f == v->items || !slice_eq(f[-1].item.key, f->item.key);
}

/* The newest intact value of the key whose items begin at `f`, or NULL. A
 * deletion counts whether it can be read or not. */
static inline struct found_item *found_value(const struct salvage *v,
					     struct found_item *f)
{
	while (f->lost && !found_is_deletion(f))
		if (++f == v->items + v->nitems || found_is_newest(v, f))
			return NULL;
	return found_is_deletion(f) ? NULL : f;
}

#endif
