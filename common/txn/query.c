/*
 * query.c - see query.h.
 */
#include "txn/query.h"

#include "kv.h"

#include <math.h>

int search_check_vector(struct slice vector)
{
	size_t dims = vector.len / sizeof(float);
	bool zero = true;

	if (dims == 0 || vector.len % sizeof(float) != 0)
		return err_set(KV_EDATA, "a vector must consist of at least "
					 "one 32-bit floating-point number");
	if (dims > SEARCH_NEAR_MAX)
		return search_refuse_dims();
	for (size_t i = 0; i < dims; i++) {
		float x = search_vector_at(vector, i);

		if (!isfinite(x))
			return err_set(KV_EDATA,
				       "element %zu of the vector is NaN, "
				       "infinite or too large for 32 bits",
				       i + 1);
		zero = zero && x == 0;
	}
	return zero ? err_set(KV_EDATA, "a vector must not be all zeros") : 0;
}

int search_refuse_dims(void)
{
	return err_set(KV_ETOOBIG, "a vector may have at most %u numbers",
		       SEARCH_NEAR_MAX);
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
	return 0;
}

static int check_near(const struct search_query *q)
{
	if (q->kind == SEARCH_WORDS || q->like.len != 0 ||
	    (q->kind == SEARCH_SIMILAR && q->text.len != 0))
		return err_set(KV_EUSAGE, "a vector can be combined only with "
					  "the text of a hybrid search");
	return search_check_vector(q->near);
}

int search_check_query(const struct search_query *q)
{
	int r = q->field.data != NULL ? check_field(q) : 0;

	return r == 0 && q->near.data != NULL ? check_near(q) : r;
}
