/*
 * postings.c - reads containers; see postings.h.
 */
#include "search/index/postings.h"

#include <sys/param.h>

#define HEADER_MIN 5u

static const char no_bits[CHUNK_DOCS / 8];

/* ---- containers ---- */

static uint32_t chunk_docs(const struct postings *p)
{
	return p->part->chunks[p->chunk].docs;
}

static bool is_single(const struct postings *p)
{
	return p->term.size == 0;
}

static bool read_header(struct postings *p, uint32_t least_chunk)
{
	struct part *part = p->part;
	const char *at = part->bytes + p->next;
	uint64_t occurrences, end;

	if (!part_need(part, p->next, HEADER_MIN))
		return false;
	p->chunk = varint_take32(&at);
	p->docs = varint_take32(&at);
	occurrences = (uint64_t)p->docs + varint_take32(&at);
	p->body_size = varint_take32(&at);
	p->position_bits = (unsigned char)*at++;
	p->body = (uint32_t)(at - part->bytes);
	end = (uint64_t)p->body + p->body_size +
	      packed_size(occurrences, p->position_bits);
	if (!part_need(part, p->next, p->body - p->next) ||
	    p->chunk < least_chunk || p->chunk >= part->nchunks ||
	    p->docs == 0 || p->docs > chunk_docs(p) || p->position_bits == 0 ||
	    p->position_bits > 16 || occurrences > UINT32_MAX ||
	    end > (uint64_t)p->term.at + p->term.size || end > part->data_size)
		return part_fail(part);
	p->occurrences = (uint32_t)occurrences;
	p->next = (uint32_t)end;
	return true;
}

void postings_open(struct postings *p, struct part *part, struct term term)
{
	*p = (struct postings){.part = part, .term = term, .next = term.at};
	if (term.size != 0) {
		if (!read_header(p, 0))
			p->chunk = POSTINGS_END;
		return;
	}
	p->chunk = term.doc >> 16;
	p->docs = p->occurrences = 1;
	p->position_bits = 16;
	put_le16(p->single, (uint16_t)term.position);
	if (term.docs == 0 || ((p->chunk >= part->nchunks ||
				(term.doc & 0xffff) >= chunk_docs(p) ||
				term.position > POSITION_LAST) &&
			       !part_fail(part)))
		p->chunk = POSTINGS_END;
}

void postings_next(struct postings *p)
{
	if (is_single(p) || p->chunk == POSTINGS_END ||
	    p->next == p->term.at + p->term.size ||
	    !read_header(p, p->chunk + 1))
		p->chunk = POSTINGS_END;
}

/* ---- documents ---- */

static bool read_sparse(struct postings *p, uint32_t *to)
{
	const char *at = p->part->bytes + p->body, *end = at + p->body_size;
	uint32_t next = 0; /* the lowest document that may follow */

	for (uint32_t left = p->docs; left != 0;) {
		uint32_t n = MIN(left, SPARSE_BLOCK), gap_mask;
		unsigned gap_bits = (unsigned char)at[0];
		unsigned width = gap_bits + (unsigned char)at[1];

		at += 2;
		if (gap_bits > 16 || width - gap_bits > 16 ||
		    end - at < (ptrdiff_t)packed_size(n, width))
			return false;
		gap_mask = (1u << gap_bits) - 1;
		for (uint32_t i = 0; i < n; i++) {
			uint32_t packed = packed_get(at, i, width);

			next += packed & gap_mask;
			to[i] = next++ << 16 |
				(((packed >> gap_bits) + 1) & 0xffff);
		}
		at += packed_size(n, width);
		to += n;
		left -= n;
	}
	return next <= chunk_docs(p);
}

static bool read_dense(struct postings *p, struct dense *d)
{
	const char *at = p->part->bytes + p->body;
	uint32_t docs = chunk_docs(p), size = columns_padded(docs) / 8;
	uint32_t bitmaps = MIN(p->body_size / size, 3);

	*d = (struct dense){
		.docs = at,
		.low = bitmaps > 1 ? at + size : no_bits,
		.high = bitmaps > 2 ? at + 2ull * size : no_bits,
		.higher = at + (size_t)bitmaps * size,
		.nhigher = (p->body_size - bitmaps * size) / 4,
		.nwords = size / 8,
	};
	return bitmaps != 0 &&
	       (docs % 64 == 0 || dense_word(at, docs / 64) >> docs % 64 == 0);
}

struct hits postings_hits(struct postings *p, uint32_t *room)
{
	struct hits h = {.n = p->docs, .list = room};

	if (is_single(p)) {
		room[0] = p->term.doc << 16 | 1;
		return h;
	}
	if (postings_are_dense(p->docs, chunk_docs(p)))
		h.list = NULL;
	if (part_need(p->part, p->body, p->body_size) &&
	    (h.list != NULL ? read_sparse(p, room) : read_dense(p, &h.dense)))
		return h;
	part_fail(p->part);
	return (struct hits){.list = room};
}

static uint32_t higher_at(const struct dense *d, uint32_t i)
{
	return get_le32(d->higher + 4ull * i);
}

uint32_t dense_higher(const struct dense *d, uint32_t doc)
{
	uint32_t from = 0, to = d->nhigher;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;
		uint32_t posting = higher_at(d, middle);

		if (posting >> 16 == doc)
			return posting & 0xffff;
		if (posting >> 16 < doc)
			from = middle + 1;
		else
			to = middle;
	}
	return DENSE_FREQUENCY;
}

uint32_t postings_list(struct postings *p, uint32_t *to)
{
	struct hits h = postings_hits(p, to);
	uint32_t n = 0, higher = 0;

	if (h.list != NULL)
		return h.n;
	for (uint32_t i = 0; i < h.dense.nwords; i++) {
		for (uint64_t docs = dense_word(h.dense.docs, i);
		     docs != 0 && n < h.n; docs &= docs - 1) {
			uint32_t doc = 64 * i + (uint32_t)__builtin_ctzll(docs);

			to[n++] = doc << 16 |
				  dense_frequency_from(&h.dense, doc, &higher);
		}
	}
	return n;
}

/* ---- positions ---- */

static bool need_positions(struct postings *p)
{
	uint32_t at = p->body + p->body_size;

	return is_single(p) || part_need(p->part, at, p->next - at);
}

/* A term that occurs once has its position in the cursor. */
static const char *position_bytes(const struct postings *p)
{
	return is_single(p) ? p->single
			    : p->part->bytes + p->body + p->body_size;
}

/* The postings are decoded to the end of the list, and expanded from there. */
uint32_t postings_occurrences(struct postings *p, uint32_t *to)
{
	uint32_t *postings = to + (p->occurrences - p->docs);
	uint32_t docs = postings_list(p, postings), n = 0;
	const char *positions = position_bytes(p);
	unsigned bits = p->position_bits;

	if (!need_positions(p))
		return 0;
	for (uint32_t i = 0; i < docs; i++) {
		uint32_t doc = postings[i] & 0xffff0000u;
		uint64_t end = (uint64_t)n + (postings[i] & 0xffff);

		if (end > p->occurrences - p->docs + i + 1ull)
			return part_fail(p->part);
		for (; n < end; n++)
			to[n] = doc | packed_get(positions, n, bits);
	}
	return n;
}

void positions_open(struct positions *w, struct postings *p, uint32_t *room)
{
	*w = (struct positions){.postings = p,
				.bytes = position_bytes(p),
				.bits = p->position_bits,
				.hits = {.list = room}};
	if (need_positions(p))
		w->hits = postings_hits(p, room);
}

static inline uint32_t occurrences_in(const struct dense *d, uint32_t i,
				      uint64_t mask)
{
	return count_bits(dense_word(d->docs, i) & mask) +
	       count_bits(dense_word(d->low, i) & mask) +
	       2 * count_bits(dense_word(d->high, i) & mask);
}

static bool seek_dense(struct positions *w, uint32_t doc)
{
	const struct dense *d = &w->hits.dense;

	if ((dense_word(d->docs, doc / 64) >> doc % 64 & 1) == 0)
		return false;
	for (; w->at < doc / 64; w->at++)
		w->before += occurrences_in(d, w->at, UINT64_MAX);
	for (; w->higher < d->nhigher && higher_at(d, w->higher) >> 16 < doc;
	     w->higher++)
		w->before +=
			(higher_at(d, w->higher) & 0xffff) - DENSE_FREQUENCY;
	w->first = w->before + occurrences_in(d, w->at, (1ull << doc % 64) - 1);
	w->n = dense_frequency_from(d, doc, &w->higher);
	return true;
}

static bool seek_sparse(struct positions *w, uint32_t doc)
{
	const struct hits *h = &w->hits;

	for (; w->at < h->n && h->list[w->at] >> 16 < doc; w->at++)
		w->before += h->list[w->at] & 0xffff;
	if (w->at == h->n || h->list[w->at] >> 16 != doc)
		return false;
	w->first = w->before;
	w->n = h->list[w->at] & 0xffff;
	return true;
}

bool positions_seek(struct positions *w, uint32_t doc)
{
	if (!(w->hits.list != NULL ? seek_sparse(w, doc) : seek_dense(w, doc)))
		return false;
	return w->first + w->n <= w->postings->occurrences ||
	       part_fail(w->postings->part);
}
