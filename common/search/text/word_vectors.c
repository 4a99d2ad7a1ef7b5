/*
 * word_vectors.c - see word_vectors.h. Each number takes 8 bits.
 *
 * Vectors that were learned together lean to one side, which makes texts look
 * alike that are not. So what they have in common is taken off (Mu and
 * Viswanath, "All-but-the-Top", 2018).
 */
#include "search/text/word_vectors.h"

#include "base/algo/hash_index.h"
#include "base/err.h"
#include "search/text/limits.h"
#include "search/text/word_file.h"
#include "search/text/words.h"

#include <math.h>
#include <stdlib.h>
#include <xxhash.h>

struct word_vectors {
	struct buf words;  /* each after its length (1) */
	struct buf starts; /* uint32_t: where each word's text is in `words` */
	struct hash_index index;
	uint32_t n;
	unsigned dims;	  /* a multiple of 16 */
	unsigned given;	  /* in the file */
	struct buf bytes; /* `dims` of each word, in the order of the terms */
	uint64_t checksum;
	float mean[SEARCH_DIMS_MAX];
};

void word_vectors_free(struct word_vectors *v)
{
	if (v == NULL)
		return;
	buf_release(&v->words);
	buf_release(&v->starts);
	hash_index_release(&v->index);
	buf_release(&v->bytes);
	free(v);
}

unsigned word_vectors_dims(const struct word_vectors *v)
{
	return v->dims;
}

uint64_t word_vectors_checksum(const struct word_vectors *v)
{
	return v->checksum;
}

static struct slice word_at(const struct word_vectors *v, size_t number)
{
	const uint32_t *starts = (const void *)v->starts.data;
	const char *text = v->words.data + starts[number];

	return slice_of(text, (unsigned char)text[-1]);
}

static bool find(const struct word_vectors *v, struct slice word, uint32_t hash,
		 size_t *number)
{
	for (size_t probe = 0;
	     hash_index_next(&v->index, hash, &probe, number);)
		if (slice_eq(word_at(v, *number), word))
			return true;
	return false;
}

static bool add_word(struct word_vectors *v, const struct words *w)
{
	uint32_t start = (uint32_t)v->words.len + 1;

	buf_append(&v->starts, &start, sizeof(start));
	buf_append_char(&v->words, (char)w->word.len);
	buf_append_slice(&v->words, w->word);
	if (buf_failed(&v->starts) || buf_failed(&v->words) ||
	    hash_index_reserve(&v->index, 1, NULL) != 0)
		return false;
	hash_index_add(&v->index, w->hash, v->n++);
	return true;
}

static int add_numbers(struct word_vectors *v, const float *numbers)
{
	char *to = buf_reserve(&v->bytes, v->dims);
	float most = 0;

	if (to == NULL)
		return err_set(KV_ENOMEM, "out of memory for word vectors");
	for (unsigned i = 0; i < v->given; i++)
		most = fmaxf(most, fabsf(numbers[i]));
	for (unsigned i = 0; i < v->dims; i++)
		to[i] = i < v->given && most > 0
				? (char)lrintf(numbers[i] / most * 127)
				: 0;
	buf_advance(&v->bytes, v->dims);
	return 0;
}

struct loading {
	struct word_vectors *vectors;
	struct stemmer *stemmer;
};

static int add_entry(void *arg, struct slice word, const float *numbers,
		     unsigned n)
{
	const struct loading *l = arg;
	struct word_vectors *v = l->vectors;
	struct words w;
	size_t known;

	v->given = n;
	v->dims = (n + 15) / 16 * 16;
	words_begin(&w, word, l->stemmer);
	if (!words_next(&w) || w.from != word.data ||
	    w.at != word.data + word.len || find(v, w.word, w.hash, &known))
		return 0;
	if (!add_word(v, &w))
		return err_set(KV_ENOMEM, "out of memory for word vectors");
	return add_numbers(v, numbers);
}

/* Adds the vector of a term, of length 1; false: it has none. */
static bool add_unit(const struct word_vectors *v, size_t term, float *to)
{
	const signed char *from =
		(const signed char *)v->bytes.data + term * v->dims;
	int32_t square = 0;

	for (unsigned i = 0; i < v->dims; i++)
		square += from[i] * from[i];
	for (unsigned i = 0; i < v->dims && square != 0; i++)
		to[i] += (float)from[i] / sqrtf((float)square);
	return square != 0;
}

static void learn_mean(struct word_vectors *v)
{
	for (uint32_t i = 0; i < v->n; i++)
		(void)add_unit(v, i, v->mean);
	for (unsigned i = 0; i < v->dims; i++)
		v->mean[i] /= (float)v->n;
}

int word_vectors_read(struct word_vectors **out, const char *path,
		      struct stemmer *stemmer)
{
	struct word_vectors *v = calloc(1, sizeof(*v));
	struct loading loading = {v, stemmer};
	int r;

	if (v == NULL)
		return err_set(KV_ENOMEM, "out of memory for word vectors");
	r = word_file_read(path, add_entry, &loading);
	if (r == 0 && v->n != 0)
		learn_mean(v);
	if (r != 0) {
		word_vectors_free(v);
		return r;
	}
	v->checksum =
		XXH3_64bits_withSeed(v->bytes.data, v->bytes.len,
				     XXH3_64bits(v->words.data, v->words.len));
	*out = v;
	return 0;
}

bool word_vectors_get(const struct word_vectors *v, struct slice word,
		      uint32_t hash, float *to)
{
	size_t number;
	float square = 0;

	memset(to, 0, v->dims * sizeof(*to));
	if (!find(v, word, hash, &number) || !add_unit(v, number, to))
		return false;
	for (unsigned i = 0; i < v->dims; i++) {
		to[i] -= v->mean[i];
		square += to[i] * to[i];
	}
	for (unsigned i = 0; i < v->dims && square > 0; i++)
		to[i] /= sqrtf(square);
	return square > 0;
}
