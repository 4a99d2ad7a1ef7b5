/*
 * search.c - both kinds of search, by words and by likeness.
 */
#include "ops/ops.h"
#include "txn/query.h"

int op_search(struct txn *t, const struct request *req, struct reply *reply)
{
	struct search_query query = *req->search;
	struct search_result found;
	size_t total = 0;
	int r;

	query.reply_max = req->reply_max;
	r = txn_search(t, &query, &found);
	if (r != 0)
		return r;
	for (size_t i = 0; i < found.nhits && found.encoded == NULL; i++)
		total += search_hit_size(&found.hits[i]);
	if (req->reply_max != 0 && total > req->reply_max)
		return search_refuse_reply(req->reply_max);
	reply->hits = found.hits;
	reply->nhits = found.nhits;
	reply->encoded_hits = found.encoded;
	reply->count = found.total;
	return 0;
}
