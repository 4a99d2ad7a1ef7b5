/*
 * scope.h - what one search works on: a view of the store, and parts that cover
 * all of it. Nothing in it changes, so a search may run on any thread.
 */
#ifndef SEARCH_SCOPE_H
#define SEARCH_SCOPE_H

#include "search/index/live.h"
#include "search/query/doc_set.h"
#include "txn/query.h"
#include "txn/rights.h"

struct json_values;
struct log_scan;
struct stemmer;

struct scope {
	const struct search_query *query;
	const struct log_view *view;
	struct part **parts;
	struct alive **alive;	  /* for each part; or NULL there */
	struct doc_set *selected; /* for each part; NULL: all (select.h) */
	unsigned nparts;
	struct log_scan *scan;	  /* instead of parts (log_scan.h); or NULL */
	struct json_values *json; /* for filters: the last value read */
	uint64_t docs, words;	  /* in all parts, dead documents included */
	struct stemmer *stemmer;
	struct memory_budget *budget; /* or NULL */
	atomic_bool cancelled;
	const struct scope *parent; /* of a lane (lanes.h); or NULL */
};

/* A hit is a document of a part. Of equal scores, the lower hit comes first. */
static inline uint64_t hit_of(unsigned part, uint32_t chunk, uint32_t doc)
{
	return (uint64_t)part << 32 | chunk << 16 | doc;
}

#define HIT_NONE UINT64_MAX

/* 0, or KV_EUNAVAILABLE: call it about once per chunk, and give up if it fails.
 */
static inline int scope_check(const struct scope *s)
{
	return atomic_load_explicit(&s->cancelled, memory_order_relaxed) ||
			       (s->parent != NULL &&
				atomic_load_explicit(&s->parent->cancelled,
						     memory_order_relaxed))
		       ? err_set(KV_EUNAVAILABLE, "the search was cancelled")
		       : 0;
}

/* buf_reserve() within the memory budget; NULL comes with an error text. */
void *scope_reserve(const struct scope *s, struct buf *b, size_t more);

/* Whether the query's prefix and rights let the key be a result. */
static inline bool query_has_key(const struct search_query *q, struct slice key)
{
	return slice_has_prefix(key, q->prefix) &&
	       (!key_has_database(key) || key_has_database(q->prefix)) &&
	       (q->rights == NULL || rights_allow(q->rights, RIGHT_READ, key));
}

/* The answer depends on a value that is damaged: KV_EDAMAGED, or 0 if the query
 * skips those. The key is empty if it is not known. */
[[nodiscard]] int scope_cannot_read(const struct scope *s, struct slice key);

/* Whether no document of the chunk is selected. */
static inline bool scope_skips(const struct scope *s, unsigned part,
			       uint32_t chunk)
{
	return s->selected != NULL &&
	       doc_set_chunk(&s->selected[part], chunk).bits == NULL;
}

/* The documents of one chunk that may be results: selected, live, with the
 * query's prefix, readable by its user, and in a numbered database only if the
 * prefix is. Ask for them in their order. */
struct filter {
	const uint64_t *selected; /* NULL: all are */
	struct live live;
	const struct search_query *query; /* NULL: it asks for all keys */
};

/* False: the chunk can be skipped; it is damaged, or scope_skips() it. */
bool filter_open(struct filter *f, const struct scope *s, unsigned part,
		 uint32_t chunk);
bool filter_has_key(const struct filter *f, uint32_t doc);

static inline bool filter_selects(const struct filter *f, uint32_t doc)
{
	return f->selected == NULL || f->selected[doc / 64] >> doc % 64 & 1;
}

static inline bool filter_has(struct filter *f, uint32_t doc)
{
	return filter_selects(f, doc) && live_has(&f->live, doc) &&
	       (f->query == NULL || filter_has_key(f, doc));
}

/* Those of the documents 64 * word + i, for each bit i, that it has. */
static inline uint64_t filter_word(struct filter *f, uint32_t word,
				   uint64_t docs)
{
	uint64_t kept = 0;

	if (f->selected != NULL)
		docs &= f->selected[word];
	if (f->live.known != NULL && f->query == NULL)
		return docs & f->live.known[word];
	for (; docs != 0; docs &= docs - 1)
		if (filter_has(f, 64 * word + (uint32_t)__builtin_ctzll(docs)))
			kept |= docs & -docs;
	return kept;
}

/* The segment and offset of a hit's item; NULL: it is gone. */
const struct view_segment *hit_place(const struct scope *s, uint64_t hit,
				     uint64_t *offset);
struct slice hit_key(const struct scope *s, uint64_t hit);
/* Errors as view_value(). */
[[nodiscard]] int hit_item(const struct scope *s, uint64_t hit,
			   struct stored_item *item);
/* The same if its place and key are known. */
[[nodiscard]] int place_item(const struct view_segment *vs, uint64_t offset,
			     struct slice key, struct stored_item *item);
/* Its place and key will be needed soon. */
void hit_prefetch(const struct scope *s, uint64_t hit);
/* Sorted results lie all over the log, so each would wait for memory. */
void item_prefetch(const struct scope *s, uint64_t hit);
/* The hit of the item at that place; HIT_NONE: it is not indexed. */
uint64_t hit_at(const struct scope *s, unsigned slot, uint64_t offset);

#endif
