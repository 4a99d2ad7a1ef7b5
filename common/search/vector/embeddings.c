/*
 * embeddings.c - see embeddings.h.
 *
 * Signed feature hashing (Weinberger et al., 2009): each feature, a word or
 * three letters of it, has a sign in each dimension, given by bits of its hash.
 * Everything is then compared with everything: a million texts of 64 dimensions
 * are 64 MB, which a processor reads in some milliseconds. Graphs over the
 * vectors (HNSW) were not five times faster at the same recall, and take
 * minutes to build.
 */
#include "search/vector/embeddings.h"

#include "search/text/word_vectors.h"
#include "search/vector/products.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

/* Counters that estimate how many documents of a chunk have a word. */
#define COUNTERS (1u << 18)

/* Words after this many bytes are ignored. */
#define TEXT_MAX (256 << 10)

/* The word itself counts like so many of its groups of letters. */
#define WORD_WEIGHT 2

/* Of a word that no text has: it has only letters in common with others. */
#define UNKNOWN_WEIGHT 0.35f

void embedder_describe(const struct embedder *x, struct buf *out)
{
	if (x->meanings != NULL)
		buf_printf(out, "vectors %u %016" PRIx64, x->dims,
			   word_vectors_checksum(x->meanings));
	else if (x->dims != 0)
		buf_printf(out, "hashed %u", x->dims);
}

/* ---- words ---- */

static uint64_t mix(uint64_t x)
{
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
	x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
	return x ^ (x >> 31);
}

/* Counts, for each dimension, the features whose sign is positive there: a byte
 * each, so that eight of them are one addition. */
static void add_feature(uint64_t *counts, unsigned dims, uint64_t hash)
{
	for (unsigned i = 0; i < dims; i += 64) {
		uint64_t signs = mix(hash + i);

		for (unsigned j = 0; j < 8 && i + 8 * j < dims; j++) {
			uint64_t byte = signs >> 8 * j & 0xff;
			uint64_t bits = byte * 0x0101010101010101u &
					0x8040201008040201u;

			counts[(i + 8 * j) / 8] +=
				(bits + 0x7f7f7f7f7f7f7f7fu) >> 7 &
				0x0101010101010101u;
		}
	}
}

/* Of letters only, where nobody has said what words mean. */
static void hashed_vector(float *restrict v, unsigned dims, struct slice word)
{
	uint64_t counts[SEARCH_DIMS_MAX / 8] = {0};
	const uint8_t *positive = (const uint8_t *)counts;
	char text[WORD_MAX + 2] = " ";
	size_t len = word.len + 2;
	int32_t square = 0, features = WORD_WEIGHT + (int32_t)len - 2;
	float scale;

	memcpy(text + 1, word.data, word.len);
	text[len - 1] = ' ';
	for (unsigned i = 0; i < WORD_WEIGHT; i++)
		add_feature(counts, dims, mix(word_hash(word) + 1ull));
	for (size_t i = 0; i + 3 <= len; i++) {
		uint64_t letters = (uint64_t)(unsigned char)text[i] << 16 |
				   (uint64_t)(unsigned char)text[i + 1] << 8 |
				   (unsigned char)text[i + 2];

		add_feature(counts, dims, mix(letters << 32));
	}
	for (unsigned i = 0; i < dims; i++) {
		int32_t sum = 2 * positive[i] - features;

		square += sum * sum;
	}
	scale = square != 0 ? 1 / sqrtf((float)square) : 0;
	for (unsigned i = 0; i < dims; i++)
		v[i] = (float)(2 * positive[i] - features) * scale;
}

/* The vector of the word, of length 1; zeros: it has none. */
static void word_vector(const struct embedder *e, struct slice word,
			uint32_t hash, float *v)
{
	if (e->meanings != NULL)
		(void)word_vectors_get(e->meanings, word, hash, v);
	else
		hashed_vector(v, e->dims, word);
}

/* `dims` is a multiple of 16, which lets compilers use wide registers. */
static void add_scaled(float *restrict to, const float *restrict v,
		       unsigned dims, float weight)
{
	for (unsigned i = 0; i < dims; i += 16)
		for (unsigned j = 0; j < 16; j++)
			to[i + j] += weight * v[i + j];
}

/* The text is not cut short, which would make JSON invalid. */
static bool next_word(struct words *w, struct slice text)
{
	while (words_next(w))
		if (!w->is_member)
			return w->from - text.data < TEXT_MAX;
	return false;
}

/* The heavier the fewer documents have it. */
static float weight_of(uint64_t docs, uint64_t having)
{
	return logf(1 + (float)docs / (1 + (float)having));
}

/* ---- documents ---- */

static uint32_t padded(uint32_t n)
{
	return (n + PRODUCTS - 1) / PRODUCTS * PRODUCTS;
}

static int read_text(const struct attached_doc *doc, struct slice *text)
{
	struct stored_item item;
	int r = view_item(doc->segment, 8ull * doc->at, &item)
			? view_value(doc->segment, &item)
			: KV_EDAMAGED;

	*text = r == 0 && (!(doc->flags & DOC_VECTOR) ||
			   text_is_searchable(item.value))
			? item.value
			: slice_of("", 0);
	return r == KV_EDAMAGED ? err_set(r, "a value is damaged") : r;
}

/* Returns 1 / its length. */
static float quantise(int8_t *to, const float *sum, unsigned dims)
{
	float most = 0;
	int32_t square = 0;

	for (unsigned i = 0; i < dims; i++)
		most = fmaxf(most, fabsf(sum[i]));
	for (unsigned i = 0; i < dims; i++) {
		to[i] = (int8_t)(most > 0 ? lrintf(sum[i] / most * 127) : 0);
		square += to[i] * to[i];
	}
	return square != 0 ? 1 / sqrtf((float)square) : 0;
}

/* The attachment has the scales, then the vectors. */
static int embed(const struct embedder *e, const struct attached_doc *docs,
		 uint32_t n, struct stemmer *stemmer, uint32_t *counts,
		 char *to)
{
	int8_t *bytes = (int8_t *)to + 4ull * padded(n);
	struct slice text;
	struct words w;
	int r = 0;

	for (uint32_t i = 0; i < n && r == 0; i++) {
		r = read_text(&docs[i], &text);
		for (words_begin_value(&w, text, stemmer); next_word(&w, text);)
			counts[w.hash % COUNTERS]++;
	}
	for (uint32_t i = 0; i < n && r == 0; i++) {
		float sum[SEARCH_DIMS_MAX], v[SEARCH_DIMS_MAX], scale;

		r = read_text(&docs[i], &text);
		memset(sum, 0, e->dims * sizeof(*sum));
		for (words_begin_value(&w, text, stemmer);
		     next_word(&w, text);) {
			word_vector(e, w.word, w.hash, v);
			add_scaled(sum, v, e->dims,
				   weight_of(n, counts[w.hash % COUNTERS]));
		}
		scale = quantise(bytes + (size_t)i * e->dims, sum, e->dims);
		memcpy(to + 4ull * i, &scale, sizeof(scale));
	}
	return r;
}

int embeddings_attach(const struct part_setup *setup,
		      const struct attached_doc *docs, uint32_t n,
		      struct buf *out)
{
	const struct embedder *e = setup->attach_arg;
	size_t size = (size_t)padded(n) * (4 + e->dims);
	struct stemmer *stemmer = NULL;
	uint32_t *counts;
	char *to;
	int r;

	if (e->dims == 0)
		return 0;
	to = buf_reserve(out, size);
	counts = calloc(COUNTERS, sizeof(*counts));
	r = stemmer_new(&stemmer, setup->language);
	if (r == 0 && to != NULL && counts != NULL) {
		memset(to, 0, size);
		r = embed(e, docs, n, stemmer, counts, to);
		buf_advance(out, size);
	} else if (r == 0) {
		r = no_memory();
	}
	stemmer_free(stemmer);
	free(counts);
	return r;
}

/* ---- searching ---- */

/* The vector of the query in 14 bits, and 1 / its length. */
struct target {
	int16_t bytes[SEARCH_DIMS_MAX];
	float scale;
	unsigned dims;
	uint64_t except;
};

static bool make_target(const struct scope *s, const struct embedder *e,
			struct slice text, struct target *target)
{
	float sum[SEARCH_DIMS_MAX] = {0}, v[SEARCH_DIMS_MAX];
	float most = 0, square = 0;
	struct words w;

	for (words_begin_value(&w, text, s->stemmer); next_word(&w, text);) {
		uint64_t having = 0;

		for (unsigned i = 0; i < s->nparts; i++)
			having += terms_find(s->parts[i], w.word).docs;
		word_vector(e, w.word, w.hash, v);
		add_scaled(sum, v, e->dims,
			   having != 0 ? weight_of(s->docs, having)
				       : UNKNOWN_WEIGHT);
	}
	for (unsigned i = 0; i < e->dims; i++) {
		most = fmaxf(most, fabsf(sum[i]));
		square += sum[i] * sum[i];
	}
	for (unsigned i = 0; i < e->dims && most > 0; i++)
		target->bytes[i] = (int16_t)lrintf(sum[i] / most * 8191);
	target->scale = most / 8191 / sqrtf(square);
	return most > 0;
}

static void search_chunk(const struct scope *s, unsigned part, uint32_t chunk,
			 const struct target *target, struct top *top)
{
	struct slice a =
		part_attachment(s->parts[part], chunk, ATTACH_EMBEDDINGS);
	uint32_t n = s->parts[part]->chunks[chunk].docs;
	const float *scales = (const void *)a.data;
	const int8_t *bytes;
	struct filter f;

	if (a.len != (size_t)padded(n) * (4 + target->dims) ||
	    !filter_open(&f, s, part, chunk))
		return;
	bytes = (const int8_t *)(scales + padded(n));
	for (uint32_t d = 0; d < n; d += PRODUCTS) {
		double least = top->n < top->max ? 0 : top->list[0].score;
		float scores[PRODUCTS];
		uint32_t above = products_above(
			target->bytes, bytes + (size_t)d * target->dims,
			target->dims, scales + d, (float)least / target->scale,
			scores);

		for (; above != 0; above &= above - 1) {
			uint32_t i = (uint32_t)__builtin_ctz(above);
			double score = scores[i] * target->scale;
			uint64_t hit = hit_of(part, chunk, d + i);

			if (d + i < n && top_wants(top, score) &&
			    hit != target->except && filter_has(&f, d + i))
				top_add(top, score, hit);
		}
	}
}

int embeddings_search(const struct scope *s, const struct embedder *x,
		      struct slice text, uint64_t except, struct top *top)
{
	struct target target = {.dims = x->dims, .except = except};
	int r = 0;

	if (top->max == 0 || !make_target(s, x, text, &target))
		return 0;
	for (unsigned i = 0; i < s->nparts; i++)
		for (uint32_t c = 0; c < s->parts[i]->nchunks && r == 0; c++) {
			search_chunk(s, i, c, &target, top);
			r = scope_check(s);
		}
	return r;
}
