/*
 * query_fuzz.c - queries as anybody may type them, and texts of any kind.
 *
 * The first line is the query, each other line a text. What is found must be
 * among the texts; and if the query is nothing but words, it must be those
 * texts that have them all. Then the query's bytes overwrite some of the index,
 * which must not make a search read outside it.
 */
#include "base/err.h"
#include "search/filter/group.h"
#include "search/filter/order.h"
#include "search/filter/select.h"
#include "search/index/builder.h"
#include "search/query/answer.h"
#include "search/query/rank.h"
#include "search/text/snippet.h"
#include "txn/where.h"

#include <stdint.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void demand(bool condition)
{
	if (!condition)
		abort();
}

static struct slice next_line(struct slice *rest)
{
	const char *end = memchr(rest->data, '\n', rest->len);
	struct slice line = *rest;

	if (end == NULL) {
		rest->len = 0;
		return line;
	}
	line.len = (size_t)(end - line.data);
	*rest = slice_of(end + 1, rest->len - line.len - 1);
	return line;
}

static bool has_word(struct slice text, struct slice word)
{
	struct words w;

	for (words_begin_value(&w, text, NULL); words_next(&w);)
		if (slice_eq(w.word, word))
			return true;
	return false;
}

static bool has_all(struct slice text, struct slice query)
{
	struct words w;

	for (words_begin(&w, query, NULL); words_next(&w);)
		if (!has_word(text, w.word))
			return false;
	return true;
}

/* Small letters and blanks: neither operators nor phrases. */
static bool is_plain(struct slice query)
{
	for (size_t i = 0; i < query.len; i++)
		if (query.data[i] != ' ' &&
		    (query.data[i] < 'a' || query.data[i] > 'z'))
			return false;
	return true;
}

static void check_snippet(struct slice text, const struct expr *e)
{
	struct search_query q = {.mark = slice_str("["),
				 .unmark = slice_str("]")};
	struct buf out = {0};

	snippet(&out, text, e, &q);
	q.field = slice_str("a");
	snippet(&out, text, e, &q);
	for (size_t i = 0; i < out.len; i++)
		demand((unsigned char)out.data[i] >= ' ');
	buf_release(&out);
}

#define TEXTS_MAX 200u

static struct log_view *view_of_live_items(void)
{
	struct log_view *v = calloc(1, sizeof(*v) + sizeof(v->segments[0]));

	demand(v != NULL);
	v->n = 1;
	v->segments[0] = (struct view_segment){.view = v,
					       .number = 1,
					       .tail = 32 * TEXTS_MAX,
					       .format = FORMAT_VERSION};
	for (unsigned i = 0; i < TEXTS_MAX; i++)
		demand(live_bits_set(&v->segments[0].live, i, true));
	return v;
}

/* Document i is lines[i]. */
static struct part *build(const struct log_view *v, struct slice texts,
			  struct slice *lines)
{
	static const struct part_setup setup;
	struct builder *b;
	struct part *p;
	unsigned n = 0;

	demand(builder_new(&b, &setup, v, INDEX_WORDS | INDEX_MEMBERS) == 0);
	while (texts.len != 0 && n < TEXTS_MAX) {
		struct stored_item item = {.key = slice_str("k"),
					   .value = next_line(&texts)};

		if (!text_is_searchable(item.value))
			continue;
		demand(builder_add(b, &item, 32ull * n) == 0);
		lines[n++] = item.value;
	}
	demand(builder_end_extent(b, &(struct extent){.number = 1,
						      .to = 32 * TEXTS_MAX}) ==
	       0);
	demand(builder_finish(b, 0, &p) == 0);
	builder_free(b);
	return p;
}

/* Escapes in JSON are decoded, which has_all() does not do. */
static void check_hits(const struct top *top, const struct expr *e,
		       const struct slice *lines)
{
	const struct search_query *q = top->scope->query;
	bool found[TEXTS_MAX] = {0};

	for (size_t i = 0; i < top->n; i++) {
		demand(top->list[i].hit < top->scope->docs);
		found[top->list[i].hit] = true;
	}
	for (uint32_t d = 0; d < top->scope->docs; d++) {
		check_snippet(lines[d], e);
		if (is_plain(q->text) && !q->any && !q->fuzzy &&
		    memchr(lines[d].data, '\\', lines[d].len) == NULL)
			demand(found[d] == has_all(lines[d], q->text));
	}
}

/* The query as a condition, and as an order. No value can be read, so a filter
 * may fail. */
static void filter(struct scope *s)
{
	const struct search_query *words = s->query;
	struct slice where[] = {words->text, slice_str("!a")};
	struct search_query q = {.where = where,
				 .nwhere = 1 + words->text.len % 2,
				 .alternatives = 2,
				 .limit = 3,
				 .skip_damaged = true};
	struct where_order order;
	struct top top = {.scope = s, .max = q.limit};
	struct answer answer = {0};

	s->query = &q;
	if (words->fuzzy && words->any)
		q.sum = slice_str("a");
	if (words->fuzzy)
		q.count_by = slice_str("a");
	else
		q.sort = slice_str(words->any ? "a" : "-a");
	if (!words->fuzzy && where_parse_order(words->text, &order) == 0 &&
	    order.n > 1)
		q.sort = words->text;
	if (select_documents(s) == 0) {
		select_results(s);
		(void)(words->fuzzy ? group_selected(s, &answer)
				    : order_selected(&top));
	}
	answer_release(&answer);
	top_release(&top);
	select_release(s);
	s->query = words;
}

/* Without `lines`, any result will do. */
static void search(struct part *p, const struct log_view *v,
		   const struct search_query *q, const struct slice *lines)
{
	struct alive *alive = NULL;
	struct scope s = {.query = q,
			  .view = v,
			  .parts = &p,
			  .alive = &alive,
			  .nparts = 1,
			  .docs = p->docs,
			  .words = p->words};
	struct top top = {.scope = &s, .max = SIZE_MAX};
	struct answer answer = {0};
	struct every every;
	uint64_t total;
	struct expr e;

	demand(every_init(&every, &s) == 0);
	if (expr_parse(&e, q->text, q->any, q->fuzzy, NULL) == 0 &&
	    e.root != EXPR_NONE) {
		demand(rank_words(&s, &e, &top, NULL, &total) == 0);
		demand(rank_words(&s, &e, NULL, &every, &total) == 0);
		demand(answer_every(&answer, &every) == 0);
		if (lines != NULL) {
			demand(!part_is_damaged(p) && top.n == total &&
			       every.n == total);
			check_hits(&top, &e, lines);
		}
	}
	filter(&s);
	demand(lines == NULL || !part_is_damaged(p));
	answer_release(&answer);
	every_release(&every);
	top_release(&top);
	expr_release(&e);
}

static void search_damaged(const struct part *sound, const struct log_view *v,
			   const struct search_query *q)
{
	char *bytes = malloc(sound->size);
	struct part *p;

	demand(bytes != NULL);
	memcpy(bytes, sound->bytes, sound->size);
	for (size_t i = 0; i + 1 < q->text.len && sound->data_size != 0; i += 8)
		bytes[(unsigned char)q->text.data[i] *
		      (size_t)sound->data_size / 256] ^= q->text.data[i + 1];
	demand(part_of_memory(&p, bytes, sound->size, NULL) == 0);
	search(p, v, q, NULL);
	part_free(p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *copy =
		malloc(size + 1); /* so that reading behind it is noticed */
	struct log_view *v = view_of_live_items();
	struct slice texts, lines[TEXTS_MAX];
	struct search_query q = {0};
	struct part *p;

	demand(copy != NULL);
	memcpy(copy, data, size);
	texts = slice_of(copy, size);
	q.text = next_line(&texts);
	p = build(v, texts, lines);
	for (int i = 0; i < 4; i++) {
		q.any = i & 1;
		q.fuzzy = i & 2;
		search(p, v, &q, lines);
		search_damaged(p, v, &q);
	}
	part_free(p);
	live_bits_release(v->segments[0].live);
	free(v);
	free(copy);
	return 0;
}
