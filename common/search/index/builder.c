/*
 * builder.c - see builder.h.
 *
 * Words are numbered through a hash table and listed in the order of the text.
 * In the end the distinct words are sorted, and one counting sort puts all
 * occurrences in their order.
 */
#include "search/index/builder.h"

#include "base/algo/hash_index.h"
#include "base/algo/radix_sort.h"
#include "search/index/values.h"
#include "search/text/json_values.h"
#include "search/text/traits.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

/* From this many terms on, a radix sort is faster than qsort(). */
#define RADIX_MIN 512u

/* Arrays of this size grow only with the consent of the memory budget. */
#define LARGE_BYTES (4u << 20)

struct word {
	uint32_t text; /* offset in builder.text */
	uint32_t count;
	uint16_t frequency; /* in the current document */
	uint8_t len;
};

struct token {
	uint32_t word;
	uint32_t occurrence;
};

struct builder {
	const struct part_setup *setup;
	const struct log_view *view;
	struct stemmer *stemmer;
	struct buf extents, docs, holes; /* arrays of the structs */
	uint32_t ndocs, extent_first;
	uint64_t weight, left_out;
	uint64_t wants;
	uint64_t flags; /* of the part */
	struct json_values *json;
	struct buf key; /* of a JSON scalar */

	struct hash_index index; /* of `words` */
	struct word *words;
	uint32_t nwords;
	struct buf text;
	struct token *tokens;
	uint32_t ntokens, tokens_cap;
};

int builder_new(struct builder **out, const struct part_setup *setup,
		const struct log_view *view, uint64_t wants)
{
	struct builder *b = calloc(1, sizeof(*b));
	int r;

	if (b == NULL)
		return no_memory();
	b->json = malloc(sizeof(*b->json));
	r = b->json != NULL ? stemmer_new(&b->stemmer, setup->language)
			    : no_memory();
	if (r != 0) {
		builder_free(b);
		return r;
	}
	json_values_init(b->json);
	b->wants = wants;
	b->flags = ~wants & INDEX_WORDS;
	b->setup = setup;
	b->view = view;
	*out = b;
	return 0;
}

void builder_free(struct builder *b)
{
	if (b == NULL)
		return;
	stemmer_free(b->stemmer);
	buf_release(&b->extents);
	buf_release(&b->docs);
	buf_release(&b->holes);
	buf_release(&b->text);
	buf_release(&b->key);
	hash_index_release(&b->index);
	free(b->json);
	free(b->words);
	free(b->tokens);
	free(b);
}

bool builder_is_full(const struct builder *b)
{
	return chunk_is_full(b->ndocs, b->weight);
}

/* ---- reading values ---- */

/* What is added here needs about as much again when the part is written. */
static bool may_grow(const struct builder *b, size_t bytes)
{
	return bytes < LARGE_BYTES || b->setup->budget == NULL ||
	       2 * bytes <= memory_room(b->setup->budget);
}

static bool grow_words(struct builder *b)
{
	size_t n = b->nwords != 0 ? 2 * (size_t)b->nwords : 32;
	size_t bytes = n * (2 * sizeof(*b->index.slots) + sizeof(*b->words));
	struct word *words = may_grow(b, bytes)
				     ? reallocarray(b->words, n, sizeof(*words))
				     : NULL;

	if (words == NULL)
		return false;
	b->words = words;
	return hash_index_reserve(&b->index, n - b->nwords, NULL) == 0;
}

static struct slice text_of(const struct builder *b, uint32_t word)
{
	return slice_of(b->text.data + b->words[word].text, b->words[word].len);
}

/* NULL: out of memory. */
static struct word *find_word(struct builder *b, struct slice text,
			      uint32_t hash)
{
	for (size_t probe = 0, i;
	     hash_index_next(&b->index, hash, &probe, &i);) {
		struct word *word = &b->words[i];

		if (word->len == text.len &&
		    bytes_equal(b->text.data + word->text, text.data,
				word->len))
			return word;
	}
	if (b->nwords == b->index.size / 2 && !grow_words(b))
		return NULL;
	b->words[b->nwords] = (struct word){.text = (uint32_t)b->text.len,
					    .len = (uint8_t)text.len};
	buf_append_slice(&b->text, text);
	if (buf_failed(&b->text))
		return NULL;
	hash_index_add(&b->index, hash, b->nwords);
	return &b->words[b->nwords++];
}

static bool grow_tokens(struct builder *b)
{
	uint32_t cap = b->tokens_cap != 0 ? 2 * b->tokens_cap : 64;
	struct token *more =
		may_grow(b, b->tokens_cap * sizeof(*more))
			? reallocarray(b->tokens, cap, sizeof(*more))
			: NULL;

	if (more == NULL)
		return false;
	b->tokens = more;
	b->tokens_cap = cap;
	return true;
}

static bool add_token(struct builder *b, struct word *word, uint32_t position)
{
	if (word->frequency == FREQUENCY_MAX)
		return true;
	if (b->ntokens == b->tokens_cap && !grow_tokens(b))
		return false;
	word->frequency++;
	word->count++;
	b->tokens[b->ntokens++] = (struct token){
		.word = (uint32_t)(word - b->words),
		.occurrence = b->ndocs << 16 | MIN(position, POSITION_LAST),
	};
	return true;
}

/* A member's term occurs at the first and the last word of its value. One with
 * no word that has a position occurs at 0, only to show that it exists. */
static bool add_member(struct builder *b, struct word *word, uint32_t first,
		       uint32_t last)
{
	if (first > last || first >= POSITION_LAST) {
		if (word->frequency != 0)
			return true;
		first = last = 0;
	}
	return add_token(b, word, first) && add_token(b, word, last);
}

static bool add_break(struct builder *b, uint32_t position)
{
	static const char text[8] = {BREAK_MARK};
	struct word *word =
		find_word(b, slice_of(text, 1), word_hash(slice_of(text, 1)));

	return word != NULL && add_token(b, word, position);
}

/* Counts them in *n. False: out of memory. */
static bool add_words(struct builder *b, struct words *w, uint32_t *n)
{
	for (const char *last = w->end; words_next(w);) {
		struct word *word = find_word(b, w->word, w->hash);

		if (word == NULL)
			return false;
		if (w->is_member) {
			if (!add_member(b, word, *n + 1 - w->member_words, *n))
				return false;
			continue;
		}
		if (!add_token(b, word, w->alias ? *n : ++*n) ||
		    (w->escaped && w->from - last > 1 &&
		     json_scan_separates(last, w->from) && !add_break(b, *n)))
			return false;
		last = w->at;
	}
	return true;
}

/* Unless the document has it `most` times. */
static bool add_value(struct builder *b, uint64_t path, struct slice key,
		      unsigned most)
{
	char room[WORD_MAX + 8] = {0};
	struct slice term = value_term(path, key, room);
	struct word *word = find_word(b, term, word_hash(term));

	return word != NULL &&
	       (word->frequency >= most || add_token(b, word, 1));
}

/* False: out of memory. */
static bool add_values(struct builder *b, struct slice json)
{
	struct json_values *v = b->json;

	if ((b->wants & INDEX_MEMBERS) == 0 && (b->flags & PART_HAS_JSON) != 0)
		return true;
	json_values_open(v, json);
	if (json_values_are_object(v)) {
		b->flags |= PART_HAS_JSON | (~b->wants & INDEX_MEMBERS);
		if ((b->wants & INDEX_MEMBERS) != 0 &&
		    !add_value(b, PATH_ROOT, slice_str(OBJECT_KEY), 1))
			return false;
	}
	while (json_values_next(v)) {
		char room[TRAITS_KEY_BYTES];
		struct slice key;

		b->flags |= PART_HAS_JSON | (~b->wants & INDEX_MEMBERS);
		if ((b->wants & index_member(v->path)) == 0)
			continue;
		if (!slice_eq(v->text, slice_str("\"\"")) &&
		    !add_value(b, v->path, slice_str(""), 2))
			return false;
		if (json_is_container(v->text))
			continue;
		b->key.len = 0;
		scalar_of_json(&b->key, v->text);
		key = buf_slice(&b->key);
		if (buf_failed(&b->key) || !add_value(b, v->path, key, 1) ||
		    !add_value(b, v->path,
			       traits_key(traits_of(key, v->text), room), 1))
			return false;
	}
	return true;
}

/* Also resets the frequencies for the next document. */
static float end_doc(struct builder *b, uint32_t first_token)
{
	float square = 0;

	for (uint32_t i = first_token; i < b->ntokens; i++) {
		struct word *word = &b->words[b->tokens[i].word];
		float weight = word->frequency;

		if (weight != 0 &&
		    (unsigned char)b->text.data[word->text] <= VALUE_MARK)
			weight = 0;
		else if (weight > 1)
			weight = 1 + logf(weight);
		square += weight * weight;
		word->frequency = 0;
	}
	return square > 0 ? 1 / sqrtf(square) : 0;
}

static int cannot_index(const struct builder *b, const struct stored_item *item)
{
	char key[KEY_TEXT_MAX];

	if (b->setup->budget == NULL)
		return no_memory();
	return err_set(
		KV_ENOMEM,
		"cannot search: indexing the value of '%s' needs more than "
		"--max-memory, which is %zu MiB; raise it, delete the key, or "
		"index other keys with --search PREFIX",
		key_text(item->key, key), memory_mib(b->setup->budget->limit));
}

int builder_add(struct builder *b, const struct stored_item *item,
		uint64_t offset)
{
	struct doc doc = {
		.key = item->key,
		.at = (uint32_t)(offset / 8),
		.flags = (item->flags & ITEM_TTL ? DOC_EXPIRES : 0) |
			 (item->vector.len != 0 ? DOC_VECTOR : 0),
	};
	uint32_t first_token = b->ntokens;
	struct slice text = item->value;
	struct words w;
	bool ok;

	if (!text_is_searchable(text)) {
		b->left_out++;
		if (item->vector.len == 0)
			return 0;
		text.len = 0;
	}
	if (b->wants & INDEX_WORDS) {
		words_begin_value(&w, text, b->stemmer);
		ok = add_words(b, &w, &doc.words) &&
		     (!w.escaped || add_values(b, text));
	} else {
		ok = add_values(b, text);
	}
	if (!ok)
		return cannot_index(b, item);
	doc.scale = end_doc(b, first_token);
	buf_append(&b->docs, &doc, sizeof(doc));
	b->ndocs++;
	b->weight += doc_weight(&doc);
	return buf_failed(&b->docs) ? no_memory() : 0;
}

void builder_add_hole(struct builder *b, uint64_t from, uint64_t to)
{
	struct hole h = {(uint32_t)(b->extents.len / sizeof(struct extent)),
			 from, to};

	buf_append(&b->holes, &h, sizeof(h));
}

int builder_end_extent(struct builder *b, const struct extent *x)
{
	struct extent ended = *x;

	ended.first = b->extent_first;
	ended.left_out = b->left_out;
	buf_append(&b->extents, &ended, sizeof(ended));
	b->extent_first = b->ndocs;
	b->left_out = 0;
	return buf_failed(&b->extents) || buf_failed(&b->holes) ? no_memory()
								: 0;
}

/* ---- sorting the words ---- */

struct sorted {
	uint64_t key;
	uint32_t word;
};

static int compare_words(const void *x, const void *y, void *arg)
{
	const struct sorted *a = x, *b = y;

	if (a->key != b->key)
		return a->key < b->key ? -1 : 1;
	return slice_cmp(text_of(arg, a->word), text_of(arg, b->word));
}

static uint64_t key_of(const void *sorted)
{
	return ((const struct sorted *)sorted)->key;
}

/* The words share their first `at` bytes, as the values of one path do. */
/* NOLINTNEXTLINE(misc-no-recursion): WORD_MAX bounds it */
static void sort_from(struct builder *b, struct sorted *list,
		      struct sorted *spare, uint32_t n, size_t at)
{
	for (uint32_t i = 0; i < n; i++) {
		struct slice text = text_of(b, list[i].word);

		list[i].key = term_key(slice_from(text, MIN(at, text.len)));
	}
	if (n < RADIX_MIN || at >= WORD_MAX) {
		qsort_r(list, n, sizeof(*list), compare_words, b);
		return;
	}
	radix_sort(list, spare, n, sizeof(*list), key_of);
	for (uint32_t from = 0, to; from < n; from = to) {
		for (to = from + 1; to < n && list[to].key == list[from].key;)
			to++;
		if (to - from > 1)
			sort_from(b, list + from, spare, to - from,
				  at + sizeof(list->key));
	}
}

/* NULL: out of memory. */
static struct sorted *sort_words(struct builder *b)
{
	uint32_t n = b->nwords;
	struct sorted *list = reallocarray(NULL, 2ull * n + 1, sizeof(*list));

	if (list == NULL)
		return NULL;
	for (uint32_t i = 0; i < n; i++)
		list[i].word = i;
	sort_from(b, list, list + n, n, 0);
	return list;
}

/* ---- writing ---- */

static void write_docs(const struct builder *b, struct writer *w)
{
	const struct extent *extents = (const void *)b->extents.data;
	const struct doc *docs = (const void *)b->docs.data;
	const struct hole *holes = (const void *)b->holes.data;
	size_t n = b->extents.len / sizeof(*extents), h = 0;

	for (size_t i = 0; i < n; i++) {
		uint32_t end = i + 1 < n ? extents[i + 1].first : b->ndocs;

		writer_extent(w, &extents[i]);
		for (;
		     h < b->holes.len / sizeof(*holes) && holes[h].extent == i;
		     h++)
			writer_hole(w, holes[h].from, holes[h].to);
		for (uint32_t d = extents[i].first; d < end; d++)
			writer_doc(w, &docs[d],
				   &b->view->segments[extents[i].slot]);
	}
	writer_end_docs(w);
}

/* A word's count becomes the start of its occurrences, and then their end. */
static void write_terms(struct builder *b, struct writer *w,
			const struct sorted *sorted, uint32_t *occurrences)
{
	uint32_t at = 0;

	for (uint32_t i = 0; i < b->nwords; i++) {
		struct word *word = &b->words[sorted[i].word];

		at += word->count;
		word->count = at - word->count;
	}
	for (uint32_t i = 0; i < b->ntokens; i++)
		occurrences[b->words[b->tokens[i].word].count++] =
			b->tokens[i].occurrence;
	at = 0;
	for (uint32_t i = 0; i < b->nwords; i++) {
		uint32_t end = b->words[sorted[i].word].count;

		writer_occurrences(w, 0, occurrences + at, end - at);
		writer_term(w, text_of(b, sorted[i].word));
		at = end;
	}
}

int builder_finish(struct builder *b, uint64_t order, struct part **out)
{
	struct sorted *sorted;
	uint32_t *occurrences;
	struct writer w;
	int r;

	hash_index_release(&b->index);
	sorted = sort_words(b);
	occurrences =
		reallocarray(NULL, b->ntokens + 1ull, sizeof(*occurrences));
	writer_init(&w, b->setup);
	w.flags = b->flags;
	if (sorted != NULL && occurrences != NULL) {
		write_docs(b, &w);
		write_terms(b, &w, sorted, occurrences);
		r = writer_finish(&w, order, out);
	} else {
		r = no_memory();
	}
	writer_release(&w);
	free(occurrences);
	free(sorted);
	return r;
}
