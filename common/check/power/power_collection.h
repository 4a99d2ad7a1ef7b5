/*
 * power_collection.h - collections in the workloads whose power is cut.
 *
 * The model knows a collection as the sum of its elements' hashes. Elements are
 * so large that a collection often crosses the limit of a packed one.
 */
#ifndef CHECK_POWER_COLLECTION_H
#define CHECK_POWER_COLLECTION_H

#include "check/power/power_workload.h"
#include "txn/txn.h"

/* A write that sets and deletes some fields of the hash at one key, or renames
 * it. A string at that key is replaced. */
struct collection_write {
	struct txn_call call; /* first */
	struct request req;   /* to be executed */
	struct buf out;
	struct workload *work;
	uint64_t *values;
};

/* Executing write->req changes `values`, which are those of a model state. */
void collection_write_init(struct collection_write *write, struct workload *w,
			   uint64_t *values);

/* What the model has for the typed item. If its length and its elements
 * disagree, txn.failed is set. */
uint64_t collection_hash(struct txn *t, const struct item *head);

/* Fails the workload if the store has subkeys that no head owns. */
bool collection_check_collected(struct workload *w);

#endif
