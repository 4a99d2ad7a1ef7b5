/*
 * query.c - see query.h.
 */
#include "txn/query.h"

#include "txn/vector.h"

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

int search_check_query(const struct search_query *q)
{
	int r = q->field.data != NULL ? check_field(q) : 0;

	return r == 0 && q->near.data != NULL ? check_near(q) : r;
}
