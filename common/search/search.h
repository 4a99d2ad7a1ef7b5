/*
 * search.h - full text and similarity search over what a store holds.
 *
 * Whoever opens a store makes an engine and gives it to the store:
 *
 *	struct search_options so = {0};
 *	struct store_options o = {...};
 *	int r = search_new(&o.secondary, &so);
 *
 *	r = store_open(&s, dir, &o);
 *	...
 *	store_close(s);
 *	search_free(o.secondary);
 *
 * From then on txn_search() of a transaction works (txn/query.h says how to
 * ask, and what the language is); without an engine it is KV_EUSAGE, and the
 * store does nothing for it.
 *
 * A search sees all that was written before it, deletions and expiries
 * included, and its reply waits until that is durable, as any reply does. It
 * does not see the changes of its own transaction: where there are some, it is
 * KV_EUSAGE.
 *
 * The words of new values are read in the background, by store_task_*. A
 * search reads what is left by itself: after a million writes without any
 * background work that takes a second. When a store that may be written is
 * closed, what was read is kept beside it, in kv.search, for the next time.
 *
 * Under a memory limit (store_options.memory), an index that does not fit
 * beside the keys is dropped, and searches are KV_ENOMEM until it would.
 *
 * Threads: as the store's. An engine serves one store at a time; it may be
 * given to the next one when that is closed.
 */
#ifndef SEARCH_SEARCH_H
#define SEARCH_SEARCH_H

#include "store/secondary.h"

struct search_options {
	/* Only values of keys that begin with one of these are found; none:
	 * all. Copied. */
	const char *const *prefixes;
	size_t nprefixes;
	unsigned dims; /* of vectors, SEARCH_DIMS_MIN to _MAX; 0: 64 */
	/* A file of word vectors (word_vectors.h), which says how many
	 * dimensions there are; NULL: words are near each other if they look
	 * alike. Read once. */
	const char *vectors;
	/* A language: words with the same stem are the same then (stem.h).
	 * NULL: none, or with `keeps_stem` that of the index which was kept
	 * with the store. Copied. */
	const char *stem;
	bool keeps_stem;
	/* Bytes of the log that a search may be left to read; 0: 1 MiB, which
	 * takes it some 10 ms. */
	uint64_t backlog;
};

#define SEARCH_DIMS_MIN 16u
#define SEARCH_DIMS_MAX 1024u

/* KV_EUSAGE (dims out of range, or with `vectors`; an empty prefix; a language
 * without stems), KV_ENOMEM, or what is wrong with the file of vectors. */
int search_new(struct secondary **out, const struct search_options *options);
void search_free(struct secondary *engine); /* NULL is allowed */

/* What the engine knows of the store, as far as it has read it. */
struct search_stats {
	uint64_t values;   /* that can be found */
	uint64_t words;	   /* different ones */
	uint64_t left_out; /* values that are not UTF-8 */
	uint64_t waiting;  /* bytes of the log that are still to be read */
	uint64_t read;	   /* ... that were, since the store was opened */
	uint64_t memory;   /* bytes */
	bool suspended;	   /* it does not fit in memory */
};
void search_stats(struct secondary *engine, struct search_stats *stats);

#endif
