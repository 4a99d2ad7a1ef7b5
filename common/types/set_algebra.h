/*
 * set_algebra.h - union, intersection and difference of sets and sorted sets.
 *
 * A set is a map (map.h) without values; as an operand, its members have the
 * score 1. Operands are only read, one at a time, so a key may be named twice.
 * Results are in the transaction's memory and in no particular order. They stay
 * valid when an operand changes. An error is left in txn.failed.
 */
#ifndef TYPES_SET_ALGEBRA_H
#define TYPES_SET_ALGEBRA_H

#include "types/zset.h"

enum set_operation { SET_UNION, SET_INTERSECTION, SET_DIFFERENCE };

enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX };

struct operand {
	struct slice key;
	enum value_type type; /* TYPE_SET or TYPE_ZSET */
	uint64_t count;
	double weight;
	size_t place; /* in the list, before it is reordered */
};

struct combination {
	enum set_operation operation;
	enum aggregate aggregate;
	struct operand *operands; /* are reordered */
	size_t n;		  /* at least 1 */
	bool scores;	/* false: the result's scores are not needed */
	uint64_t limit; /* an intersection may stop there; 0: none */
};

/* A union visits all members, an intersection those of the smallest operand,
 * and a difference those of the first, and at most as many of each other. */
struct scores set_combine(struct txn *t, const struct combination *how);

/* Replaces the key's value by a set or a sorted set, and may reorder the
 * members. False: txn.failed. */
bool members_store(struct txn *t, struct slice key, enum value_type type,
		   struct scores m);

#endif
