/*
 * corpus.h - for tests of ranking: a store of random texts in several parts,
 * one of several chunks, and a model that scores every text by brute force.
 *
 * The words are w0, w1 and so on, in falling frequency. They have no relatives.
 */
#ifndef UNIT_CORPUS_H
#define UNIT_CORPUS_H

#include "base/random.h"
#include "search/engine.h"
#include "search_store.h"
#include "txn/rights.h"

#include <math.h>

#define DOCS 84000u
#define VOCABULARY 3000u
#define TEXT_WORDS 400u

struct text {
	unsigned n;
	const uint16_t *words;
	bool deleted;
};

static struct text texts[DOCS];
static unsigned having[VOCABULARY];
static double expected[DOCS]; /* the model's scores; 0: no result */
static uint64_t seed;

static inline struct text random_text(uint16_t *words, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		words[i] = (uint16_t)(pow(VOCABULARY, random_unit(&seed)) - 1);
	return (struct text){.n = n, .words = words};
}

/* Valid until the next call. */
static inline struct slice spell(struct text t)
{
	static char room[8 * TEXT_WORDS];
	size_t len = 0;

	for (unsigned i = 0; i < t.n; i++)
		len += (size_t)snprintf(room + len, sizeof(room) - len, "w%u ",
					t.words[i]);
	return slice_of(room, len);
}

/* "a:", "b:" or "c:", and the number. */
static inline const char *key_of(unsigned doc)
{
	static char key[16];

	snprintf(key, sizeof(key), "%c:%u", "abc"[doc % 3], doc);
	return key;
}

static inline unsigned doc_of(struct slice key)
{
	unsigned doc = 0;

	for (size_t i = 2; i < key.len; i++)
		doc = 10 * doc + (unsigned)(key.data[i] - '0');
	return doc;
}

static inline unsigned frequency(struct text t, unsigned word)
{
	unsigned n = 0;

	for (unsigned i = 0; i < t.n; i++)
		n += t.words[i] == word;
	return n;
}

/* The frequency of word i if that is its first occurrence; else 0. */
static inline unsigned frequency_at(struct text t, unsigned i)
{
	return frequency((struct text){.n = i, .words = t.words}, t.words[i])
		       ? 0
		       : frequency(t, t.words[i]);
}

static inline void write_texts(unsigned from, unsigned to)
{
	static uint16_t words[10 * DOCS];
	static size_t used;

	used = from != 0 ? used : 0;
	for (unsigned doc = from; doc < to; doc++) {
		unsigned n = doc % 500 == 0
				     ? TEXT_WORDS
				     : 1 + (unsigned)random_below(&seed, 12);

		texts[doc] = random_text(words + used, n);
		used += n;
		for (unsigned i = 0; i < n; i++)
			having[texts[doc].words[i]] +=
				frequency_at(texts[doc], i) != 0;
		CHECK_INT(set_ttl(key_of(doc), spell(texts[doc]), 0), 0);
	}
	CHECK_INT(store_sync(s), 0);
	CHECK_STR(find("nothing"), "");
}

/* Background work merges all parts of a store that is only searched. */
static inline void merge_parts(const struct catalog *catalog)
{
	for (unsigned i = 0; i < 10000 && catalog->parts[0]->nchunks < 2; i++) {
		struct store_task *task = store_task_begin(s);

		if (task != NULL) {
			store_task_run(task);
			CHECK_INT(store_task_end(s, task), 0);
		}
		CHECK_STR(find("nothing"), "");
	}
}

/* With segments so large that no compaction indexes a text twice. */
static inline void begin_store(void)
{
	static const struct search_options none;
	struct store_options o = {.segment_min = 16 << 20,
				  .segment_max = 16 << 20,
				  .create = true};

	sim = simfs_new(128 << 20);
	CHECK(sim != NULL);
	CHECK_INT(search_new(&engine, &none), 0);
	o.fs = simfs_fs(sim);
	o.secondary = engine;
	CHECK_INT(store_open(&s, "/db", &o), 0);
}

/* Deleted texts stay in the index, and in `having`. */
static inline void begin_corpus(void)
{
	const struct catalog *catalog;

	seed = 1;
	memset(having, 0, sizeof(having));
	begin_store();
	catalog = &engine_of(engine)->catalogs[CATALOG_WORDS];
	write_texts(0, DOCS - 2100);
	merge_parts(catalog);
	write_texts(DOCS - 2100, DOCS - 100);
	write_texts(DOCS - 100, DOCS);
	for (unsigned doc = 5; doc < DOCS; doc += 11) {
		CHECK_INT(del(key_of(doc)), 1);
		texts[doc].deleted = true;
	}
	CHECK_STR(find("nothing"), "");
	CHECK(catalog->n > 1 && catalog->parts[0]->nchunks > 1);
}

static inline bool may_be_found(const struct search_query *q, unsigned doc)
{
	struct slice key = slice_str(key_of(doc));

	return !texts[doc].deleted && slice_has_prefix(key, q->prefix) &&
	       (q->rights == NULL || rights_allow(q->rights, RIGHT_READ, key));
}

static inline bool is_close(double a, double b)
{
	return fabs(a - b) <= 2e-5 * fmax(a, b);
}

/* The hits have the expected scores, and no better text is missing. */
static inline struct search_result check_ranking(const struct search_query *q)
{
	struct search_result r;
	size_t results = 0;

	for (unsigned doc = 0; doc < DOCS; doc++)
		results += expected[doc] > 0;
	CHECK_INT(ask(q, &r).code, 0);
	CHECK_INT(r.nhits, results < q->limit ? results : q->limit);
	for (size_t i = 0; i < r.nhits; i++) {
		unsigned doc = doc_of(r.hits[i].key);

		CHECK(is_close(r.hits[i].score, expected[doc]));
		CHECK(i == 0 || r.hits[i].score <= r.hits[i - 1].score);
		expected[doc] = 0;
	}
	for (unsigned doc = 0; r.nhits != 0 && doc < DOCS; doc++)
		CHECK(expected[doc] <= r.hits[r.nhits - 1].score * 1.0001);
	return r;
}

#endif
