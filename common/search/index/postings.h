/*
 * postings.h - the documents that have a term, how often, and where.
 *
 * A term has one container for each chunk that it occurs in: a header, a sparse
 * or a dense body, and the bit-packed positions of all occurrences.
 *
 * The header has the chunk, documents, occurrences - documents and the size of
 * the body as varints, then the bits per position (1). A sparse body has blocks
 * of 128 documents: bits per gap (1), bits per frequency (1), then each gap and
 * frequency - 1, bit-packed. A dense body has a bitmap of the documents, up to
 * two more with the bits of min(frequency, 4) - 1, and the postings of higher
 * frequencies.
 *
 * In memory, a posting is document << 16 | frequency, and an occurrence is
 * document << 16 | position, both within one chunk. Positions begin with 1.
 * Words after the 65,534th have POSITION_LAST: a search for a phrase reads
 * such a value.
 */
#ifndef SEARCH_POSTINGS_H
#define SEARCH_POSTINGS_H

#include "search/index/terms.h"

#define POSITION_LAST 65535u
#define FREQUENCY_MAX 65535u /* further occurrences are not indexed */

#define SPARSE_BLOCK 128u
#define SPARSE_MAX (CHUNK_DOCS / 32) /* postings in a sparse container */
#define DENSE_FREQUENCY 4u	     /* the highest that the bitmaps can hold */

static inline bool postings_are_dense(uint32_t n, uint32_t chunk_docs)
{
	return n >= 64 && n >= (chunk_docs + 31) / 32;
}

struct dense {
	const char *docs, *low, *high; /* read with dense_word() */
	const char *higher;	       /* postings, in order */
	uint32_t nhigher;
	uint32_t nwords;
};

static inline uint64_t dense_word(const char *bitmap, uint32_t i)
{
	return get_le64(bitmap + 8ull * i);
}

uint32_t dense_higher(const struct dense *d, uint32_t doc);

/* Of a document that has the term: its frequency, or DENSE_FREQUENCY for more.
 */
static inline uint32_t dense_at_least(const struct dense *d, uint32_t doc)
{
	return 1 + (uint32_t)(dense_word(d->low, doc / 64) >> doc % 64 & 1) +
	       2 * (uint32_t)(dense_word(d->high, doc / 64) >> doc % 64 & 1);
}

static inline uint32_t dense_frequency(const struct dense *d, uint32_t doc)
{
	uint32_t n = dense_at_least(d, doc);

	return n < DENSE_FREQUENCY ? n : dense_higher(d, doc);
}

/* The same, faster, for documents in their order. *at is 0 at first. */
static inline uint32_t dense_frequency_from(const struct dense *d, uint32_t doc,
					    uint32_t *at)
{
	uint32_t n = dense_at_least(d, doc);

	for (; n == DENSE_FREQUENCY && *at < d->nhigher; ++*at) {
		uint32_t posting = get_le32(d->higher + 4ull * *at);

		if (posting >> 16 >= doc)
			return posting >> 16 == doc ? posting & 0xffff : n;
	}
	return n;
}

/* A cursor over the containers of a term. The fields describe the current one.
 */
struct postings {
	uint32_t chunk; /* POSTINGS_END: there are no more */
	uint32_t docs, occurrences;

	struct part *part;
	struct term term;
	uint32_t body, body_size; /* the positions follow */
	unsigned position_bits;
	uint32_t next;
	char single[8];
};

#define POSTINGS_END UINT32_MAX

void postings_open(struct postings *p, struct part *part, struct term term);
void postings_next(struct postings *p);

/* Moves forward to that chunk; false: the term does not occur in it. */
static inline bool postings_seek(struct postings *p, uint32_t chunk)
{
	while (p->chunk < chunk)
		postings_next(p);
	return p->chunk == chunk;
}

/* The documents of a container: a list of postings, or bitmaps. */
struct hits {
	uint32_t n;
	const uint32_t *list; /* NULL: see `dense` */
	struct dense dense;
};

/* A sparse container is decoded into `room`, which holds p->docs postings or
 * SPARSE_MAX, whichever is less. */
struct hits postings_hits(struct postings *p, uint32_t *room);

/* Decodes all postings or occurrences; `to` holds p->docs or p->occurrences of
 * them. They return how many there are. */
uint32_t postings_list(struct postings *p, uint32_t *to);
uint32_t postings_occurrences(struct postings *p, uint32_t *to);

/* The first of list[from..n) that is not below x, or n. It looks nearby first.
 */
static inline uint32_t list_skip(const uint32_t *list, uint32_t n,
				 uint32_t from, uint32_t x)
{
	uint32_t step = 1, to = from;

	while (to < n && list[to] < x) {
		from = to + 1;
		to += step;
		step *= 2;
	}
	if (to > n)
		to = n;
	while (from < to) {
		uint32_t middle = from + (to - from) / 2;

		if (list[middle] < x)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

/* The positions of a container's term in documents that are visited in order.
 */
struct positions {
	uint32_t n; /* in the current document */

	struct postings *postings;
	const char *bytes;
	unsigned bits;
	struct hits hits;
	uint32_t at;	 /* a posting, or a word of the bitmaps */
	uint32_t higher; /* the next of dense.higher */
	uint64_t before; /* occurrences before those */
	uint64_t first;	 /* of the current document */
};

/* `room` is as in postings_hits(). */
void positions_open(struct positions *w, struct postings *p, uint32_t *room);
/* False: the document does not have the term. */
bool positions_seek(struct positions *w, uint32_t doc);

static inline uint32_t positions_get(const struct positions *w, uint32_t i)
{
	return packed_get(w->bytes, w->first + i, w->bits);
}

/* Appends a container with these occurrences, which are sorted; returns in how
 * many documents they are. `scratch` is reused between calls. */
uint32_t postings_encode(struct buf *out, struct buf *scratch, uint32_t chunk,
			 uint32_t chunk_docs, const uint32_t *list, uint32_t n);

#endif
