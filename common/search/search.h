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
 * An engine does nothing until the store is first searched, unless an option
 * says that it will be. From then on store_task_* indexes new values, and a
 * search indexes what is left. The index is kept in files in the store's
 * directory, but for a bounded part in memory that is saved when the store is
 * closed.
 *
 * Threads: as the store's. An engine serves one store at a time; it may be
 * given to the next one when that is closed.
 */
#ifndef SEARCH_SEARCH_H
#define SEARCH_SEARCH_H

#include "search/text/limits.h"
#include "store/secondary.h"

struct search_options {
	/* Only values of keys that begin with one of these are found; none:
	 * all. Copied. */
	const char *const *prefixes;
	size_t nprefixes;
	/* Similarity uses hashed embeddings of SEARCH_DIMS_MIN to _MAX
	 * dimensions; 0: the exact cosine of words, or `vectors`. */
	unsigned dims;
	/* A file of word vectors (word_vectors.h), which says how many
	 * dimensions there are; or NULL. Read once. */
	const char *vectors;
	/* A language: words with the same stem are the same then (stem.h).
	 * NULL: none, or with `keeps_stem` the one that the store was last
	 * indexed in. Copied. */
	const char *stem;
	bool keeps_stem;
	/* Index before the first search; the options above imply it. */
	bool eager;
	/* Leave the index files alone until the first search: they may have
	 * been built with other options. */
	bool lazy;
	/* For a process without a server: merges parts in place instead of
	 * relying on background work. */
	bool standalone;
	/* Up to this monotonic time, a search waits for another process that
	 * builds the index, and then fails with KV_ELOCKED. May be NULL. */
	const uint64_t *wait_until_ms;
	/* Called during a search that has much to index first, on its thread,
	 * with bytes of the log. May be NULL. */
	void (*progress)(void *arg, uint64_t done, uint64_t total);
	void *progress_arg;
	/* Bytes of the log that a search may be left to read; 0: 1 MiB, which
	 * takes it some 10 ms. */
	uint64_t backlog;
};

/* KV_EUSAGE (dims out of range, or with `vectors`; an empty prefix; a language
 * without stems), KV_ENOMEM, or what is wrong with the file of vectors. */
int search_new(struct secondary **out, const struct search_options *options);
void search_free(struct secondary *engine); /* NULL is allowed */

/* Saves options.stem now instead of in the background, if it can. */
void search_save_settings(struct secondary *engine);

/* What the engine knows of the store, as far as it has read it. */
struct search_stats {
	uint64_t values;       /* that can be found */
	uint64_t words;	       /* distinct ones, summed over the parts */
	uint64_t left_out;     /* values that are not UTF-8 */
	uint64_t waiting;      /* bytes of the log that are still to be read */
	uint64_t read;	       /* ... that were, since the store was opened */
	uint64_t memory, disk; /* bytes */
	uint64_t parts;
	bool suspended; /* it cannot go on for lack of memory or disk space */
};
void search_stats(struct secondary *engine, struct search_stats *stats);

/* Verifies the index's files in a store's directory, which may be in use, and
 * appends a line to `damage` for each one that is damaged. KV_EIO, KV_ENOMEM.
 */
[[nodiscard]] int search_check(struct fs *fs, const char *dir,
			       struct buf *damage);

#endif
