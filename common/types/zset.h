/*
 * zset.h - sorted sets: members ordered by score, then by their bytes.
 *
 * A member has two entries in the collection. One is in a map (map.h), with the
 * score as its value. The other gives the order, and is named
 *
 *	ZSET_TAG, score (8), member
 *
 * Scores are encoded so that memcmp() orders them. Ranks and counts thus come
 * from the index, and a range is read from names alone.
 *
 * The name holds at most ZSET_MEMBER_ORDERED bytes of a member. A longer one
 * continues with a 128-bit hash, and the entry's value is the whole member. So
 * members that share their score and that many bytes are in hash order.
 *
 * A score is never NaN, and -0 is stored as 0. These functions maintain
 * collection.count, and cost O(log n) for each member that they touch.
 */
#ifndef TYPES_ZSET_H
#define TYPES_ZSET_H

#include "types/map.h"

#define ZSET_TAG "z"
#define ZSET_MEMBER_ORDERED 1024u
#define ZSET_NAME_MAX (1u + 8u + ZSET_MEMBER_ORDERED + 16u)

struct scores {
	struct scored *list;
	size_t n;
};

/* By score, then by member. */
void members_sort(struct txn *t, struct scores m);

/* Adds the members to an empty sorted set, and may reorder them; see
 * collection_fill(). */
void zset_fill(struct collection *z, struct scores m);

/* collection_fill_from() for all entries of a sorted set. */
void zset_copy(struct collection *to, struct collection *from);

bool zset_score(struct collection *z, struct slice member, double *score);

/* Adds the member or changes its score. True if it is new. */
bool zset_put(struct collection *z, struct slice member, double score);

/* The same if the old score is known; NULL: the member is new. */
void zset_update(struct collection *z, struct scored e, const double *old);

/* True if the member was there. */
bool zset_delete(struct collection *z, struct slice member);

/* Deletes distinct members that were read with their scores. */
void zset_delete_members(struct collection *z, struct scores m);

/* The number of members before this one; false: it is absent. */
bool zset_rank(struct collection *z, struct slice member, uint64_t *rank);

/* All members in ascending order, for collection_scan() and zset_decode(). */
struct entries zset_entries(void);

/* The member points into `name` or `value`. */
struct scored zset_decode(struct slice name, struct slice value);

/* The score that is a value of the map. */
double zset_decode_score(struct slice value);

/* ---- ranges ---- */

struct zset_name {
	size_t len;
	char bytes[ZSET_NAME_MAX + 1];
};

/* The first `count` members from `from` up, or if `reverse` is set, from below
 * `to` down. It is valid until the sorted set changes. */
struct zset_range {
	uint64_t count;
	bool reverse; /* false at first; may be set before zset_range_limit() */
	struct zset_name from, to; /* empty: no bound */
};

struct score_bound {
	double score;
	bool exclusive;
};

struct member_bound {
	enum { BOUND_LOWEST, BOUND_MEMBER, BOUND_HIGHEST } kind;
	struct slice member;
	bool exclusive;
};

void zset_range_all(const struct collection *z, struct zset_range *r);
void zset_range_by_score(struct collection *z, struct score_bound min,
			 struct score_bound max, struct zset_range *r);

/* Meaningful if the members' bytes are in the same order as their scores.
 * O(log^2 n) unless all scores are equal. */
void zset_range_by_member(struct collection *z, struct member_bound min,
			  struct member_bound max, struct zset_range *r);

/* Skips `offset` members and keeps at most `count`. Once for a range. */
void zset_range_limit(struct collection *z, struct zset_range *r,
		      uint64_t offset, uint64_t count);

/* The caller stops after range.count entries. They point into the range. */
struct entries zset_range_entries(const struct zset_range *r);

/* In the transaction's memory. Empty if it fails. */
struct scores zset_range_read(struct collection *z, const struct zset_range *r);

/* The range is not reversed. Visits its members or the others, whichever are
 * fewer. */
void zset_range_delete(struct collection *z, const struct zset_range *r);

/* For collection_mend(): makes the order list exactly the map's members. */
void zset_mend(struct collection *z);

#endif
