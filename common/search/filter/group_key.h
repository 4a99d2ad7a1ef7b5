/*
 * group_key.h - the keys of the groups that a document belongs to.
 *
 * The key of a group by one member is the key of its value (text/scalar.h). By
 * several, it is a tuple of such keys, which sorts as they do.
 */
#ifndef SEARCH_GROUP_KEY_H
#define SEARCH_GROUP_KEY_H

#include "search/filter/member.h"

/* Release it in any case. */
struct group_keys {
	const struct scope *scope;
	const struct where_list *by;
	uint64_t paths[WHERE_ORDER_MAX];
	uint32_t joins; /* bit i: 5.00 counts as 5 in member i */
	uint32_t seen;	/* a document had a scalar there */

	/* The current document. */
	uint64_t hit;
	size_t member;
	struct buf values[WHERE_ORDER_MAX], tuple, room;
};

void group_keys_release(struct group_keys *k);

/* By one member, the key of the objects in which it is blank, null or absent.
 */
struct slice group_blank_key(void);
/* Whether it is that key, or by several members its equivalent. */
bool group_is_blank(const struct group_keys *k, struct slice key);
/* Whether a value belongs there. */
bool group_lacks_value(struct slice key, enum where_function function);

/* Visits the keys of the document in scope.json; some may repeat. With several
 * members, these are all combinations of their values, and one that is blank is
 * empty. KV_EDATA: a value is no date. KV_ETOOBIG: it has too many.
 */
[[nodiscard]] int group_keys_visit(struct group_keys *k, uint64_t hit,
				   member_key_fn *fn, void *arg);

/* Takes the first member's key from that of a group. It may be in k->room. */
struct slice group_keys_take(struct group_keys *k, struct slice *key);

/* A spelling has a group of its own, because 1.10 may be a version. This is the
 * key without one that has only zeros after the point. */
struct slice whole_number(struct slice key);

#endif
