/*
 * draft.c - see draft.h.
 *
 * Scalars are numbered as they are first met. Writing sorts them by their keys,
 * and renumbers the rows.
 */
#include "search/column/draft.h"

#include "base/algo/radix_sort.h"
#include "search/text/json_values.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* A row with a longer token, or more of them, is left to its item. */
constexpr size_t TOKEN_MAX = 256;
constexpr size_t ROW_TOKENS_MAX = 256;

/* With this many values, a condition can select few rows. */
constexpr uint32_t POSTINGS_SCALARS = 32;

struct listed_token {
	uint32_t row, code;
};

void column_draft_release(struct column_draft *d)
{
	buf_release(&d->codes);
	buf_release(&d->list);
	buf_release(&d->texts);
	buf_release(&d->ends);
	hash_index_release(&d->index);
}

static struct slice nth_text(const struct buf *texts, const struct buf *ends,
			     size_t i)
{
	const uint32_t *end = (const uint32_t *)(const void *)ends->data + i;
	const uint32_t from = i != 0 ? end[-1] : 0;

	return slice_of(texts->data + from, *end - from);
}

static void end_text(const struct buf *texts, struct buf *ends)
{
	const uint32_t end = (uint32_t)texts->len;

	buf_append(ends, &end, sizeof(end));
}

static uint32_t code_of(struct column_draft *d, struct slice token)
{
	const uint32_t next = column_draft_scalars(d);
	uint32_t hash;

	if (json_is_container(token))
		return *token.data == '[' ? CODE_ARRAY : CODE_OBJECT;
	if (token.len > TOKEN_MAX)
		return CODE_UNREAD;
	hash = hash_index_hash(&d->index, token);
	for (size_t probe = 0, i; hash_index_next(&d->index, hash, &probe, &i);)
		if (slice_eq(token, nth_text(&d->texts, &d->ends, i)))
			return CODE_SCALARS + (uint32_t)i;
	buf_append_slice(&d->texts, token);
	end_text(&d->texts, &d->ends);
	if (buf_failed(&d->texts) || buf_failed(&d->ends) ||
	    hash_index_reserve(&d->index, 1, nullptr) != 0) {
		d->codes.failed = true;
		return CODE_UNREAD;
	}
	hash_index_add(&d->index, hash, next);
	return CODE_SCALARS + next;
}

static void list_token(struct column_draft *d, uint32_t row, uint32_t code)
{
	buf_append(&d->list, &(struct listed_token){row, code},
		   sizeof(struct listed_token));
}

static void add_further(struct column_draft *d, uint32_t row, uint32_t code)
{
	uint32_t *own = (uint32_t *)(void *)d->codes.data + row;
	const struct listed_token *list = (const void *)d->list.data;
	size_t n = d->list.len / sizeof(*list);

	if (*own == CODE_UNREAD || code == CODE_UNREAD ||
	    (n >= ROW_TOKENS_MAX && list[n - ROW_TOKENS_MAX].row == row)) {
		while (n != 0 && list[n - 1].row == row)
			n--;
		d->list.len = n * sizeof(*list);
		*own = CODE_UNREAD;
		return;
	}
	if (*own != CODE_SEVERAL)
		list_token(d, row, *own);
	list_token(d, row, code);
	*own = CODE_SEVERAL;
}

void column_draft_add(struct column_draft *d, uint32_t row, struct slice token)
{
	uint32_t code;

	if (buf_failed(&d->codes))
		return;
	assert(column_draft_rows(d) - row <= 1);
	code = code_of(d, token);
	if (column_draft_rows(d) == row)
		column_draft_skip(d, code);
	else
		add_further(d, row, code);
}

/* ---- writing ---- */

struct sorted_scalar {
	uint64_t head; /* the first bytes of its key */
	uint32_t number;
};

struct scalar_order {
	struct buf keys, ends;
	struct sorted_scalar *list;
	uint32_t *codes; /* the final code for each draft code */
	fact_set traits;
};

static uint64_t head_of(const void *scalar)
{
	return ((const struct sorted_scalar *)scalar)->head;
}

static int compare_scalars(const void *x, const void *y, void *arg)
{
	const struct sorted_scalar *a = x, *b = y;
	const struct scalar_order *o = arg;

	return slice_cmp(nth_text(&o->keys, &o->ends, a->number),
			 nth_text(&o->keys, &o->ends, b->number));
}

static bool make_keys(struct scalar_order *o, const struct column_draft *d)
{
	for (uint32_t i = 0; i < column_draft_scalars(d); i++) {
		const struct slice token = nth_text(&d->texts, &d->ends, i);
		struct slice key;
		uint64_t head = 0;

		scalar_of_json(&o->keys, token);
		end_text(&o->keys, &o->ends);
		if (buf_failed(&o->keys) || buf_failed(&o->ends))
			return false;
		key = nth_text(&o->keys, &o->ends, i);
		o->traits |= traits_of(key, token).bits;
		memcpy(&head, key.data, MIN(key.len, sizeof(head)));
		o->list[i] = (struct sorted_scalar){be64toh(head), i};
	}
	return true;
}

static bool sort_scalars(struct scalar_order *o, const struct column_draft *d)
{
	const uint32_t n = column_draft_scalars(d);

	o->list = reallocarray(nullptr, (2ULL * n) + 1, sizeof(*o->list));
	o->codes = calloc((size_t)n + CODE_SCALARS, sizeof(*o->codes));
	if (o->list == nullptr || o->codes == nullptr || !make_keys(o, d))
		return false;
	radix_sort(o->list, o->list + n, n, sizeof(*o->list), head_of);
	for (uint32_t from = 0, to = 0; from < n; from = to) {
		while (to < n && o->list[to].head == o->list[from].head)
			to++;
		if (to - from > 1)
			qsort_r(o->list + from, to - from, sizeof(*o->list),
				compare_scalars, o);
	}
	for (uint32_t i = 0; i < CODE_SCALARS; i++)
		o->codes[i] = i;
	for (uint32_t i = 0; i < n; i++)
		o->codes[CODE_SCALARS + o->list[i].number] = CODE_SCALARS + i;
	return true;
}

/* Returns the number of irregular rows. `to` has space for all of it. */
static uint32_t encode(const struct column_draft *d,
		       const struct scalar_order *o, unsigned width, char *to)
{
	const uint32_t *codes = (const void *)d->codes.data;
	const struct listed_token *list = (const void *)d->list.data;
	const uint32_t n = column_draft_scalars(d);
	uint32_t nirregular = 0, end = 0;

	for (uint32_t row = 0; row < column_draft_rows(d); row++, to += width) {
		put_le32(to, o->codes[codes[row]]);
		nirregular += !code_is_plain(codes[row]);
	}
	for (size_t i = 0; i < d->list.len / sizeof(*list); i++, to += 8) {
		put_le32(to, list[i].row);
		put_le32(to + 4, o->codes[list[i].code]);
	}
	put_le32(to, 0);
	for (uint32_t i = 0; i < n; i++) {
		const struct slice text =
			nth_text(&d->texts, &d->ends, o->list[i].number);

		memcpy(to + (4 * (n + 1ULL)) + end, text.data, text.len);
		end += (uint32_t)text.len;
		put_le32(to + (4 * (i + 1ULL)), end);
	}
	return nirregular;
}

/* Calls `fn` for each token of each row that has postings. */
static inline void each_posting(
	const struct column_draft *d, const struct scalar_order *o,
	void (*fn)(void *arg, uint32_t code, uint32_t row), void *arg)
{
	const uint32_t *codes = (const void *)d->codes.data;
	const struct listed_token *list = (const void *)d->list.data;

	for (uint32_t row = 0; row < column_draft_rows(d); row++)
		if (codes[row] >= CODE_SCALARS || codes[row] == CODE_UNREAD)
			fn(arg, o->codes[codes[row]], row);
	for (size_t i = 0; i < d->list.len / sizeof(*list); i++)
		if (list[i].code >= CODE_SCALARS)
			fn(arg, o->codes[list[i].code], list[i].row);
}

struct postings_writer {
	uint32_t *next; /* for each code, a count; then the place of its next
			   row */
	char *rows;
	unsigned width;
};

static void count_posting(void *arg, uint32_t code, uint32_t)
{
	((struct postings_writer *)arg)->next[code]++;
}

static void put_posting(void *arg, uint32_t code, uint32_t row)
{
	const struct postings_writer *w = arg;
	char *to = w->rows + ((size_t)w->next[code]++ * w->width);

	for (unsigned i = 0; i < w->width; i++)
		to[i] = (char)(row >> (8 * i));
}

static bool append_postings(const struct column_draft *d,
			    const struct scalar_order *o, struct buf *file)
{
	const size_t nbounds = CODE_SCALARS + column_draft_scalars(d) + 1ULL;
	struct postings_writer w = {calloc(nbounds, sizeof(*w.next)),
				    .width = code_width(column_draft_rows(d))};
	const size_t most = column_draft_rows(d) +
			    (d->list.len / sizeof(struct listed_token));
	char *to = buf_reserve(file, (4 * nbounds) + (most * w.width) + 4);
	uint32_t total = 0;

	if (w.next == nullptr || to == nullptr) {
		free(w.next);
		return false;
	}
	each_posting(d, o, count_posting, &w);
	for (size_t code = 0; code < nbounds; code++) {
		const uint32_t count = w.next[code];

		put_le32(to + (4 * code), w.next[code] = total);
		total += count;
	}
	w.rows = to + (4 * nbounds);
	each_posting(d, o, put_posting, &w);
	put_le32(w.rows + ((size_t)total * w.width), 0);
	buf_advance(file, (4 * nbounds) + ((size_t)total * w.width) + 4);
	free(w.next);
	return true;
}

bool column_draft_write(const struct column_draft *d, struct buf *file,
			size_t entry)
{
	const uint32_t ncodes = CODE_SCALARS + column_draft_scalars(d);
	const unsigned width = code_width(ncodes);
	const size_t size = ((size_t)column_draft_rows(d) * width) +
			    d->list.len + 4 + d->ends.len + d->texts.len;
	struct scalar_order o = {};
	bool ok = !buf_failed(&d->codes) && !buf_failed(&d->list) &&
		  sort_scalars(&o, d) && buf_reserve(file, size) != nullptr;

	if (ok) {
		char *e = file->data + entry;

		put_le64(e, d->path);
		put_le64(e + 8, file->len);
		put_le32(e + 16, ncodes);
		put_le32(e + 20,
			 (uint32_t)(d->list.len / sizeof(struct listed_token)));
		put_le32(e + 24, encode(d, &o, width, file->data + file->len));
		put_le32(e + 28, (uint32_t)o.traits);
		buf_advance(file, size);
	}
	if (ok && column_draft_scalars(d) >= POSTINGS_SCALARS) {
		put_le64(file->data + entry + 32, file->len);
		ok = append_postings(d, &o, file);
	}
	buf_release(&o.keys);
	buf_release(&o.ends);
	free(o.list);
	free(o.codes);
	return ok;
}
