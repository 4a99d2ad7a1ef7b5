/*
 * search_job.c - a transaction's search of the secondary index.
 */
#include "store/exec/txn_internal.h"
#include "store/secondary.h"

void store_forget_search(struct store *s)
{
	if (s->search != NULL)
		s->secondary->ops->search_free(s->search);
	s->search = NULL;
}

static int search_in_place(struct store *s, const struct search_query *query,
			   struct search_result *result)
{
	const struct secondary_ops *ops = s->secondary->ops;
	int r = SECONDARY_AGAIN;

	while (r == SECONDARY_AGAIN) {
		store_forget_search(s);
		r = ops->search_begin(s->secondary, query, &s->search);
		if (r != 0)
			return r;
		ops->search_run(s->search);
		r = ops->search_end(s->search, result);
	}
	return r;
}

int txn_do_search(struct txn *t, const struct search_query *query,
		  struct search_result *result)
{
	struct store_txn *x = txn_of(t);
	struct secondary *index = x->s->secondary;

	*result = (struct search_result){0};
	if (index == NULL)
		return err_set(KV_EUSAGE, "search is disabled; start the "
					  "server with --search all");
	if (t->writes.n != 0)
		return err_set(
			KV_EUSAGE,
			"cannot search after a write in the same transaction; "
			"search before or after the transaction");
	/* What is not among the hits may be missing for any write. */
	txn_depends(x, x->s->commit.applied);
	return search_in_place(x->s, query, result);
}
