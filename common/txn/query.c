/*
 * query.c - see query.h.
 */
#include "txn/query.h"

#include "base/algo/varint.h"
#include "txn/vector.h"
#include "txn/where.h"

#include <xxhash.h>

void search_text_seal(struct search_text *text)
{
	text->checksum = XXH3_64bits(text->value.data, text->value.len);
}

bool search_text_has_changed(const struct search_text *text)
{
	return text != NULL && text->checksum != 0 &&
	       text->checksum != XXH3_64bits(text->value.data, text->value.len);
}

void search_cell_append(struct buf *row, struct search_cell cell)
{
	varint_append(row, cell.text.len << 2 | cell.kind);
	buf_append_slice(row, cell.text);
}

bool search_cell_take(struct slice *row, struct search_cell *cell)
{
	uint64_t head;

	if (!varint_take(row, &head) || head >> 2 > row->len)
		return false;
	*cell = (struct search_cell){head & 3, slice_of(row->data, head >> 2)};
	*row = slice_from(*row, cell->text.len);
	return true;
}

int search_parse_groups(const struct search_query *q, struct where_list *by,
			struct where_list *summaries)
{
	int r = where_parse_groups(q->count_by, by);

	if (r != 0 || q->sum.data == NULL)
		return r != 0 ? r
			      : where_parse_summaries(q->summaries, summaries);
	if (q->summaries.data != NULL)
		return err_set(KV_EUSAGE,
			       "give either a sum or a list of summaries");
	summaries->n = 1;
	summaries->items[0].function = WHERE_SUM;
	return where_parse_path(q->sum, &summaries->items[0].path);
}

bool search_has_rows(const struct search_query *q)
{
	struct where_list by;

	return q->summaries.data != NULL ||
	       (where_parse_groups(q->count_by, &by) == 0 && by.n != 0 &&
		(by.n > 1 || by.items[0].function != WHERE_PLAIN));
}

static int check_field(const struct search_query *q)
{
	if (q->kind != SEARCH_WORDS)
		return err_set(KV_EUSAGE,
			       "a field applies only to full-text search");
	if (q->field.len == 0)
		return err_set(KV_EUSAGE, "a field name must not be empty");
	if (q->field.len > SEARCH_FIELD_MAX)
		return err_set(KV_ETOOBIG,
			       "a field name may have at most %u bytes",
			       SEARCH_FIELD_MAX);
	if (q->text.len == 0 && search_filters(q))
		return err_set(KV_EUSAGE,
			       "a field requires words to search for");
	return 0;
}

static int check_near(const struct search_query *q)
{
	if (q->kind == SEARCH_WORDS || q->like.len != 0 ||
	    (q->kind == SEARCH_SIMILAR && q->text.len != 0))
		return err_set(KV_EUSAGE, "a vector can be combined only with "
					  "the text of a hybrid search");
	return vector_check(q->near);
}

static int check_order(const struct search_query *q)
{
	bool sums = q->sum.data != NULL || q->summaries.data != NULL;
	struct where_list by, summaries;
	struct where_order order;

	if (q->kind != SEARCH_WORDS)
		return err_set(KV_EUSAGE, "a similarity search cannot be %s",
			       sums ? "summed"
				    : "sorted or counted by a member");
	if (!search_groups(q))
		return where_parse_order(q->sort, &order);
	if (q->sort.data != NULL || q->values || q->snippets)
		return err_set(KV_EUSAGE,
			       "%s cannot be combined with sorting, values or "
			       "snippets",
			       q->summaries.data != NULL ? "a summary"
			       : sums ? "a sum"
				      : "counting by a member");
	return search_parse_groups(q, &by, &summaries);
}

bool search_is_in_key_order(const struct search_query *q)
{
	return search_only_filters(q) && !search_groups(q) &&
	       (q->sort.data == NULL ||
		slice_eq(q->sort, slice_str(WHERE_KEY_ORDER)));
}

int search_check_query(const struct search_query *q)
{
	struct where where;
	int r = q->field.data != NULL ? check_field(q) : 0;

	if (q->nwhere > SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	if (search_is_alternative(q, 0))
		return err_set(KV_EUSAGE,
			       "an alternative must follow a condition");
	for (size_t i = 0; i < q->nwhere && r == 0; i++)
		r = where_parse(q->where[i], &where);
	if (r == 0 && (q->sort.data != NULL || search_groups(q)))
		r = check_order(q);
	return r == 0 && q->near.data != NULL ? check_near(q) : r;
}
