/*
 * elements.h - what the commands of all collection types share: opening a
 * collection, replies with many elements, cursors and random picks.
 */
#ifndef PROTO_RESP_ELEMENTS_H
#define PROTO_RESP_ELEMENTS_H

#include "proto/resp/events.h"
#include "types/collection.h"

/* collection_open(), which also counts a hit or a miss for a read. */
bool call_open(struct call *c, struct collection *coll, struct slice key,
	       enum value_type type);

/* For call_save(). */
bool elements_save(struct call *c, struct collection *coll, const char *event);

/* collection_save(), which also reports the event if anything has changed, and
 * that the key was created or deleted. */
static inline bool call_save(struct call *c, struct collection *coll,
			     const char *event)
{
	return c->events == NULL ? collection_save(coll)
				 : elements_save(c, coll, event);
}

/* Reports that a key was replaced by a collection of `count` elements.
 * `existed` is from call_key_existed(). */
void call_stored(struct call *c, struct slice key, enum value_type type,
		 bool existed, uint64_t count, const char *event);

/* Appends one element of a reply. */
typedef void element_fn(struct buf *out, struct slice name, struct slice value,
			bool resp3);

/* Appends the first `count` of these entries; the caller has written the
 * array's header. It fails the call rather than write fewer. */
void elements_reply(struct call *c, struct collection *coll,
		    const struct entries *which, uint64_t count,
		    element_fn *write);

/* False if the reply has reached its limit; the call has then failed. */
bool elements_have_room(struct call *c);

/* How a map's (types/map.h) members appear in a reply. */
struct map_reply {
	/* Appends the value after its member; NULL: members only. */
	void (*value)(struct buf *out, struct slice value, bool resp3);
};

/* HSCAN, SSCAN and ZSCAN. */
void elements_scan(struct call *c, enum value_type type,
		   const struct map_reply *how);

/* HRANDFIELD, SRANDMEMBER and ZRANDMEMBER without a count. */
void elements_random_one(struct call *c, enum value_type type);

/* The count of HRANDFIELD and its like; false: the error has been written. */
bool elements_random_count(struct call *c, size_t i, bool with_values,
			   int64_t *count);

/* Replies with `count` distinct random members, or with -count that may repeat.
 */
void elements_random(struct call *c, struct collection *coll, int64_t count,
		     const struct map_reply *how);

/* Passes `count` distinct random members of a map to `fn`, with their values if
 * `values` is set. The count is from 1 to collection.count. */
void elements_sample(struct call *c, struct collection *coll, uint64_t count,
		     bool values, entry_fn *fn, void *arg);

/* A uniform random number below n, which must not be 0. */
uint64_t elements_pick(uint64_t n);

#endif
