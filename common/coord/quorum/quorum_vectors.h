/*
 * quorum_vectors.h - the checks of a masterless write that has vectors.
 */
#ifndef QUORUM_VECTORS_H
#define QUORUM_VECTORS_H

#include "txn/txn.h"

struct quorum;

/* KV_EPROTO until all members read vectors. KV_EDATA if their dimension is not
 * the one that this node knows; two nodes may accept different first ones. */
int quorum_admit_vectors(struct quorum *q, const struct request *req,
			 const struct write_set *writes);

#endif
