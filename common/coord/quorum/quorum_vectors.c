/*
 * quorum_vectors.c - see quorum_vectors.h.
 */
#include "coord/quorum/quorum_vectors.h"

#include "coord/quorum/quorum_impl.h"
#include "store/access/dimension.h"

int quorum_admit_vectors(struct quorum *q, const struct request *req,
			 const struct write_set *writes)
{
	struct vector_use use = {0};
	int r;

	if (primary_protocol(q->group.primary) < PROTOCOL_VECTORS)
		return dimension_refuse_old_member();
	r = vector_use_add(&use, writes->list, writes->n);
	if (r != 0 || use.dims == 0 || q->store == NULL)
		return r;
	return dimension_check(q->store, req->has_range ? &req->range : NULL,
			       use);
}
