/*
 * json_search.c - see json_search.h.
 */
#include "proto/json/json_search.h"

#include "base/err.h"
#include "proto/json/json_text.h"
#include "proto/json/json_vector.h"
#include "txn/query.h"
#include "txn/where.h"

#include <math.h>

#define HITS 10u /* if the request does not say how many */

static void write_hit(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags);

/* ---- requests ---- */

static int read_text(const struct json_fields *f, struct search_query *q)
{
	bool has_key = json_field_given(f, FIELD_KEY);
	bool has_query = json_field_given(f, FIELD_QUERY);
	bool has_vector = json_field_given(f, FIELD_VECTOR);
	int code;

	if (has_vector && (has_key || has_query != (q->kind == SEARCH_BOTH)))
		return err_set(KV_EDATA, "'vector' stands alone, or with both "
					 "'query' and 'hybrid'");
	if (q->kind == SEARCH_WORDS && !has_query && !search_filters(q))
		return err_set(KV_EDATA, "'query' is missing");
	if (q->kind != SEARCH_WORDS && !has_vector && has_query == has_key)
		return err_set(KV_EDATA, "a search takes exactly one of "
					 "'query', 'key' and 'vector'");
	if (has_key && q->kind == SEARCH_BOTH)
		return err_set(KV_EDATA,
			       "'hybrid' requires 'query', not 'key'");
	code = json_field_bytes(f, FIELD_QUERY, SEARCH_TEXT_MAX, &q->text);
	if (code == 0)
		code = json_field_vector(f, &q->near);
	if (code == 0)
		code = json_field_bytes(f, FIELD_FIELD, SEARCH_FIELD_MAX,
					&q->field);
	return code ? code : json_field_key(f, &q->like);
}

static int add_condition(const struct json_list *l, const struct json_value *v,
			 bool is_alternative, struct search_query *q)
{
	if (v->type != '"')
		return json_refuse(&l->place, KV_EDATA,
				   "a condition must be a string");
	if (q->nwhere == SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	q->alternatives |= (uint32_t)is_alternative << q->nwhere;
	return json_text(l->outer->arena, v, &q->where[q->nwhere++]);
}

static int read_where(const struct json_fields *f, struct search_query *q)
{
	struct json_list l;
	int code = json_list_begin(&l, f, FIELD_WHERE);

	if (code != 0)
		return code;
	if (l.n > SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	q->where = arena_alloc(f->arena, SEARCH_WHERE_MAX, sizeof(*q->where));
	if (q->where == NULL)
		return json_no_memory();
	for (size_t i = 0; code == 0 && i < l.n; i++) {
		struct json_value member, alternative;
		struct json_list inner = {0};

		json_list_next(&l, &member);
		if (member.type != '[' || member.n == 0) {
			code = add_condition(&l, &member, false, q);
			continue;
		}
		json_read_value(&inner.reader, &member);
		for (size_t j = 0; code == 0 && j < member.n; j++) {
			json_list_next(&inner, &alternative);
			code = add_condition(&l, &alternative, j != 0, q);
		}
	}
	return code;
}

static int read_filters(const struct json_fields *f, struct search_query *q)
{
	int code = json_field_given(f, FIELD_WHERE) ? read_where(f, q) : 0;

	if (code == 0)
		code = json_field_bytes(f, FIELD_CALENDAR, WHERE_BYTES_MAX,
					&q->calendar);
	if (code == 0)
		code = json_field_bytes(f, FIELD_SUM, WHERE_BYTES_MAX, &q->sum);
	if (code == 0)
		code = json_field_bytes(f, FIELD_SUMMARIES, WHERE_BYTES_MAX,
					&q->summaries);
	if (q->summaries.len == 0)
		q->summaries.data = NULL;
	if (code == 0)
		code = json_field_bytes(f, FIELD_SORT, WHERE_BYTES_MAX + 1,
					&q->sort);
	return code ? code
		    : json_field_bytes(f, FIELD_COUNT_BY, WHERE_BYTES_MAX,
				       &q->count_by);
}

/* Which hits. */
static int read_choice(const struct json_fields *f, struct search_query *q)
{
	int code = json_field_bytes(f, FIELD_PREFIX, KV_KEY_MAX, &q->prefix);

	if (code == 0)
		code = json_field_count(f, FIELD_LIMIT, &q->limit);
	if (code == 0)
		code = json_field_count(f, FIELD_TOP_K, &q->limit);
	if (code == 0)
		code = json_field_count(f, FIELD_OFFSET, &q->offset);
	if (code == 0)
		code = json_field_bool(f, FIELD_ANY, &q->any);
	return code ? code : json_field_bool(f, FIELD_FUZZY, &q->fuzzy);
}

/* What is told of them. */
static int read_shown(const struct json_fields *f, struct search_query *q)
{
	int code = json_field_bool(f, FIELD_VALUES, &q->values);

	if (code == 0)
		code = json_field_bool(f, FIELD_SKIP_DAMAGED, &q->skip_damaged);
	if (code == 0)
		code = json_field_bool(f, FIELD_SNIPPETS, &q->snippets);
	if (code == 0)
		code = json_field_bytes(f, FIELD_MARK, SEARCH_MARK_MAX,
					&q->mark);
	return code ? code
		    : json_field_bytes(f, FIELD_UNMARK, SEARCH_MARK_MAX,
				       &q->unmark);
}

int json_search_read(const struct json_fields *f, struct request *req)
{
	struct search_query *q = arena_alloc(f->arena, 1, sizeof(*q));
	bool hybrid = false;
	int code;

	if (q == NULL)
		return json_no_memory();
	*q = (struct search_query){
		.limit = HITS,
		.encoder.write = write_hit,
		.mark = slice_str(SEARCH_MARK),
		.unmark = slice_str(SEARCH_UNMARK),
	};
	req->search = q;
	req->spreads = true;
	code = json_field_bool(f, FIELD_HYBRID, &hybrid);
	if (req->op == OP_SEARCH_EMBEDDING)
		q->kind = hybrid ? SEARCH_BOTH : SEARCH_SIMILAR;
	if (code == 0)
		code = read_filters(f, q);
	if (code == 0)
		code = read_text(f, q);
	if (code == 0)
		code = read_choice(f, q);
	return code ? code : read_shown(f, q);
}

static void write_member(struct buf *out, const char *name, struct slice s)
{
	buf_append_char(out, ',');
	json_write_bytes(out, name, s);
}

static void write_count(struct buf *out, const char *name, uint64_t n)
{
	buf_printf(out, ",\"%s\":", name);
	buf_append_u64(out, n);
}

static void write_filters(struct buf *out, const struct search_query *q)
{
	for (size_t i = 0; i < q->nwhere; i++) {
		bool follows = search_is_alternative(q, i);
		bool continues = search_is_alternative(q, i + 1);

		buf_append_str(out, i == 0 ? ",\"where\":[" : ",");
		if (continues && !follows)
			buf_append_char(out, '[');
		json_write_string(out, q->where[i]);
		if (follows && !continues)
			buf_append_char(out, ']');
	}
	if (q->nwhere != 0)
		buf_append_char(out, ']');
	if (q->calendar.len != 0)
		write_member(out, "calendar", q->calendar);
	if (q->sort.data != NULL)
		write_member(out, "sort", q->sort);
	if (q->count_by.data != NULL)
		write_member(out, "count_by", q->count_by);
	if (q->sum.data != NULL)
		write_member(out, "sum", q->sum);
	if (q->summaries.data != NULL)
		write_member(out, "summaries", q->summaries);
}

void json_search_write(struct buf *out, const struct request *req)
{
	const struct search_query *q = req->search;
	bool words = q->kind == SEARCH_WORDS;

	if (q->like.len != 0)
		write_member(out, "key", q->like);
	else if (q->near.len == 0 || q->kind == SEARCH_BOTH)
		write_member(out, "query", q->text);
	if (q->near.len != 0) {
		LITERAL(out, ",\"vector\":");
		json_vector_write(out, q->near);
	}
	if (q->field.len != 0) {
		LITERAL(out, ",\"field\":");
		json_write_string(out, q->field);
	}
	write_filters(out, q);
	write_count(out, words ? "limit" : "top_k", q->limit);
	if (q->offset != 0)
		write_count(out, "offset", q->offset);
	if (q->prefix.len != 0)
		write_member(out, "prefix", q->prefix);
	if (q->kind == SEARCH_BOTH)
		LITERAL(out, ",\"hybrid\":true");
	if (q->any)
		LITERAL(out, ",\"any\":true");
	if (q->fuzzy)
		LITERAL(out, ",\"fuzzy\":true");
	if (q->skip_damaged)
		LITERAL(out, ",\"skip_damaged\":true");
	if (q->values)
		LITERAL(out, ",\"values\":true");
	if (!q->snippets)
		return;
	LITERAL(out, ",\"snippets\":true");
	write_member(out, "mark", q->mark);
	write_member(out, "unmark", q->unmark);
}

/* ---- replies ---- */

static void write_text(struct buf *out, const struct search_text *text)
{
	if (text->value.data != NULL)
		write_member(out, "value", text->value);
	if (text->snippet.data != NULL)
		write_member(out, "snippet", text->snippet);
	if (text->damaged)
		LITERAL(out, ",\"damaged\":true");
}

static void write_scalar(struct buf *out, const char *name, struct slice value,
			 bool is_string)
{
	if (is_string || value.len > JSON_NUMBER_MAX)
		json_write_bytes(out, name, value);
	else
		buf_printf(out, "\"%s\":%.*s", name, (int)value.len,
			   value.data);
}

void json_sum_write(struct buf *out, const struct kv_sum *sum)
{
	const struct kv_group *g = &sum->group;

	buf_append_char(out, '{');
	if (g->value != NULL) {
		write_scalar(out, "value", slice_of(g->value, g->value_len),
			     g->is_string);
		buf_append_char(out, ',');
	}
	LITERAL(out, "\"count\":");
	buf_append_u64(out, g->count);
	if (sum->sum != NULL) {
		buf_append_char(out, ',');
		write_scalar(out, "sum", slice_of(sum->sum, sum->sum_len),
			     false);
		write_count(out, "summed", sum->summed);
		write_count(out, "skipped", sum->skipped);
	}
	buf_append_char(out, '}');
}

void json_cell_write(struct buf *out, const struct search_cell *cell)
{
	if (cell->kind == CELL_MISSING) {
		LITERAL(out, "null");
	} else if (cell->kind == CELL_LITERAL &&
		   cell->text.len <= JSON_NUMBER_MAX) {
		buf_append_slice(out, cell->text);
	} else if (cell->text.len == 0 || json_is_text(cell->text)) {
		json_write_string(out, cell->text);
	} else {
		buf_append_char(out, '{');
		json_write_bytes(out, "value", cell->text);
		buf_append_char(out, '}');
	}
}

static void write_row(struct buf *out, struct slice row)
{
	struct search_cell cell;

	for (const char *before = "{\"row\":["; search_cell_take(&row, &cell);
	     before = ",") {
		buf_append_str(out, before);
		json_cell_write(out, &cell);
	}
	LITERAL(out, "]}");
}

static void write_hit(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags)
{
	(void)flags;
	if (!first)
		buf_append_char(out, ',');
	if (hit->text != NULL && hit->text->group == SEARCH_GROUP_ROW) {
		write_row(out, hit->key);
		return;
	}
	if (hit->text != NULL && hit->text->group != SEARCH_GROUP_NONE) {
		struct kv_sum sum = search_hit_sum(hit);

		json_sum_write(out, &sum);
		return;
	}
	buf_append_char(out, '{');
	json_write_bytes(out, "key", hit->key);
	buf_printf(out, ",\"score\":%.6g", hit->score);
	if (hit->text != NULL)
		write_text(out, hit->text);
	buf_append_char(out, '}');
}

void json_hits_write(struct buf *out, const struct reply *reply)
{
	if (reply->op == OP_SEARCH_FULL_TEXT)
		write_count(out, "total", reply->count);
	LITERAL(out, ",\"results\":[");
	if (reply->encoded_hits != NULL)
		buf_append_buf(out, reply->encoded_hits);
	else
		for (size_t i = 0; i < reply->nhits; i++)
			write_hit(out, &reply->hits[i], i == 0, 0);
	buf_append_char(out, ']');
}

static int read_text_of(const struct json_fields *f, struct search_hit *hit)
{
	struct search_text *text = arena_alloc(f->arena, 1, sizeof(*text));
	int code;

	if (text == NULL)
		return json_no_memory();
	*text = (struct search_text){0};
	hit->text = text;
	code = json_field_bytes(f, FIELD_VALUE, SIZE_MAX, &text->value);
	if (code == 0)
		code = json_field_bool(f, FIELD_DAMAGED, &text->damaged);
	return code ? code
		    : json_field_bytes(f, FIELD_SNIPPET, SIZE_MAX,
				       &text->snippet);
}

static int read_hit(const struct json_fields *f, struct search_hit *hit)
{
	const field_set required =
		FIELD_BIT(FIELD_KEY) | FIELD_BIT(FIELD_SCORE);
	int code = json_fields_only(f, ~(field_set)0, required, "");

	*hit = (struct search_hit){.score = NAN};
	if (code == 0 && f->at[FIELD_SCORE].type == '0')
		code = json_number(&f->at[FIELD_SCORE], &hit->score);
	if (code == 0 && !isfinite(hit->score))
		code = json_refuse(&f->place, KV_EDATA,
				   "'score' must be a number");
	if (code == 0)
		code = json_field_bytes(f, FIELD_KEY, SIZE_MAX, &hit->key);
	if (code == 0 && (json_field_given(f, FIELD_VALUE) ||
			  json_field_given(f, FIELD_SNIPPET) ||
			  json_field_given(f, FIELD_DAMAGED)))
		code = read_text_of(f, hit);
	return code;
}

static int read_scalar(const struct json_fields *f, enum json_field field,
		       struct slice *out)
{
	if (!json_field_given(f, field) || f->at[field].type == '"')
		return json_field_bytes(f, field, SIZE_MAX, out);
	*out = f->at[field].text;
	return 0;
}

/* A long one comes as a string. */
static bool is_number(struct slice text)
{
	return json_check_syntax(text) == 0 &&
	       strchr("-0123456789", text.data[0]) != NULL;
}

static int read_group(const struct json_fields *f, struct search_hit *hit)
{
	struct search_text *text = arena_alloc(f->arena, 1, sizeof(*text));
	field_set required =
		json_field_given(f, FIELD_SUM)
			? FIELD_BIT(FIELD_SUMMED) | FIELD_BIT(FIELD_SKIPPED)
			: FIELD_BIT(FIELD_VALUE);
	int code = json_fields_only(f, ~(field_set)0, required, "");
	uint64_t count = 0;

	if (text == NULL)
		return json_no_memory();
	*text = (struct search_text){.group = SEARCH_GROUP_ALL};
	if (json_field_given(f, FIELD_VALUE))
		text->group = f->at[FIELD_VALUE].type == '"'
				      ? SEARCH_GROUP_STRING
				      : SEARCH_GROUP_LITERAL;
	if (code == 0)
		code = json_field_count(f, FIELD_COUNT, &count);
	*hit = (struct search_hit){slice_str(""), (double)count, text};
	if (code == 0)
		code = json_field_count(f, FIELD_SUMMED, &text->summed);
	if (code == 0)
		code = json_field_count(f, FIELD_SKIPPED, &text->skipped);
	if (code == 0)
		code = read_scalar(f, FIELD_SUM, &text->value);
	if (code == 0 && json_field_given(f, FIELD_SUM) &&
	    !is_number(text->value))
		code = json_refuse(&f->place, KV_EDATA,
				   "'sum' must be a number");
	return code ? code : read_scalar(f, FIELD_VALUE, &hit->key);
}

static int read_cell(struct json_list *l, struct buf *row)
{
	struct search_cell cell = {CELL_STRING, slice_str("")};
	struct json_fields f;
	struct json_value v;
	int code = 0;

	json_list_next(l, &v);
	if (v.type == '"') {
		code = json_text(l->outer->arena, &v, &cell.text);
	} else if (v.type == '{') {
		code = json_list_fields(l, &v, &f);
		if (code == 0)
			code = json_field_bytes(&f, FIELD_VALUE, SIZE_MAX,
						&cell.text);
	} else {
		cell = v.type == 'n'
			       ? (struct search_cell){CELL_MISSING, cell.text}
			       : (struct search_cell){CELL_LITERAL, v.text};
	}
	search_cell_append(row, cell);
	return code;
}

static int read_row(const struct json_fields *f, struct search_hit *hit)
{
	static const struct search_text text = {.group = SEARCH_GROUP_ROW};
	struct buf row = {0};
	struct json_list l;
	int code = json_list_begin(&l, f, FIELD_ROW);
	char *bytes;

	for (size_t i = 0; code == 0 && i < l.n; i++)
		code = read_cell(&l, &row);
	bytes = arena_alloc(f->arena, 1, row.len + 1);
	if (bytes == NULL || buf_failed(&row))
		code = json_no_memory();
	else if (row.len != 0)
		memcpy(bytes, row.data, row.len);
	*hit = (struct search_hit){.key = slice_of(bytes, row.len),
				   .text = &text};
	buf_release(&row);
	return code;
}

int json_hits_read(const struct json_fields *f, struct reply *reply)
{
	struct json_value member;
	struct json_fields hit;
	struct json_list l;
	int code = json_fields_only(f, ~(field_set)0, FIELD_BIT(FIELD_RESULTS),
				    "");

	if (code == 0)
		code = json_field_count(f, FIELD_TOTAL, &reply->count);
	if (code == 0)
		code = json_list_begin(&l, f, FIELD_RESULTS);
	if (code != 0)
		return code;
	reply->hits = arena_alloc(f->arena, l.n, sizeof(*reply->hits));
	if (reply->hits == NULL)
		return json_no_memory();
	for (; code == 0 && reply->nhits < l.n; reply->nhits++) {
		json_list_next(&l, &member);
		code = json_list_fields(&l, &member, &hit);
		if (code == 0 && json_field_given(&hit, FIELD_ROW))
			code = read_row(&hit, &reply->hits[reply->nhits]);
		else if (code == 0 && json_field_given(&hit, FIELD_COUNT))
			code = read_group(&hit, &reply->hits[reply->nhits]);
		else if (code == 0)
			code = read_hit(&hit, &reply->hits[reply->nhits]);
	}
	return code;
}
