/*
 * query.c - see query.h.
 */
#include "txn/query.h"

#include "txn/vector.h"
#include "txn/where.h"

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

int search_sort_path(const struct search_query *q, struct where_word *path,
		     bool *descending)
{
	*descending = slice_has_prefix(q->sort, slice_str("-"));
	return where_parse_path(slice_from(q->sort, *descending), path);
}

static int check_order(const struct search_query *q)
{
	struct where_word path;
	bool descending;

	if (q->kind != SEARCH_WORDS)
		return err_set(KV_EUSAGE,
			       "a similarity search cannot be sorted "
			       "or counted by a member");
	if (q->count_by.data == NULL)
		return search_sort_path(q, &path, &descending);
	if (q->sort.data != NULL || q->values || q->snippets)
		return err_set(KV_EUSAGE,
			       "counting by a member cannot be combined "
			       "with sorting, values or snippets");
	return where_parse_path(q->count_by, &path);
}

int search_check_query(const struct search_query *q)
{
	struct where where;
	int r = q->field.data != NULL ? check_field(q) : 0;

	if (q->nwhere > SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	for (size_t i = 0; i < q->nwhere && r == 0; i++)
		r = where_parse(q->where[i], &where);
	if (r == 0 && (q->sort.data != NULL || q->count_by.data != NULL))
		r = check_order(q);
	return r == 0 && q->near.data != NULL ? check_near(q) : r;
}
