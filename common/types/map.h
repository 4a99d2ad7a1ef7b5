/*
 * map.h - members with values, in a collection: the fields of a hash, the
 * members of a set, and a sorted set's scores by member.
 *
 * An entry's name is MAP_TAG, the member's position, and a byte 0 and the
 * member. The position is a 32-bit hash, which also serves as a scan cursor
 * that needs no state. Names are held in memory, so a member of more than
 * MAP_MEMBER_INLINE bytes is named by a byte 1 and a 128-bit hash, and stored
 * in front of the value, after its length (4).
 *
 * These functions maintain collection.count.
 */
#ifndef TYPES_MAP_H
#define TYPES_MAP_H

#include "types/collection.h"

#define MAP_TAG "m"
#define MAP_MEMBER_INLINE 128u

uint32_t map_position(struct slice member);

bool map_get(struct collection *c, struct slice member, struct slice *value);
bool map_has(struct collection *c, struct slice member);

/* True if the member is new. */
bool map_put(struct collection *c, struct slice member, struct slice value);

struct scored {
	struct slice member;
	double score;
};

/* Puts at least one member into an empty map; see collection_fill(). The values
 * are the eight bytes from `value_of`, or empty if that is NULL. */
void map_fill(struct collection *c, const struct scored *list, size_t n,
	      uint64_t (*value_of)(double score));

/* True if the member was there. */
bool map_delete(struct collection *c, struct slice member);

/* All entries of the map; without `values`, enough to know the members. */
struct entries map_entries(bool values);

/* The member and the value of an entry. A short member points into `name`. */
struct pair map_decode(struct slice name, struct slice stored);

/* The member and value with n < count others before it; false: txn.failed. */
bool map_nth(struct collection *c, uint64_t n, bool values, struct pair *pair);

/* Passes about `count` members and their values to `fn`, from the cursor on,
 * which is 0 at first. If `fn` returns false, the page ends as soon as it can.
 * Returns the next cursor, or 0 at the end. */
uint64_t map_scan(struct collection *c, uint64_t cursor, uint64_t count,
		  bool values, entry_fn *fn, void *arg);

#endif
