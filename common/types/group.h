/*
 * group.h - the consumer groups of a stream.
 *
 * They are records in the stream's collection, after its entries: a name begins
 * with 16 bytes of 0xff and the kind. kv-store(5) has the rest. Errors are left
 * in txn.failed.
 */
#ifndef TYPES_GROUP_H
#define TYPES_GROUP_H

#include "types/stream.h"

/* Bytes of the name of a group or a consumer. */
#define GROUP_NAME_MAX 512u
#define ENTRIES_READ_UNKNOWN (-1)

/* The letters are stored. A record comes after those that it refers to. */
enum group_kind {
	KIND_GROUP = 'g',
	KIND_CONSUMER = 'h',
	KIND_PENDING =
		'p', /* an entry that was delivered, and not acknowledged */
	KIND_OWNED = 'q', /* the index of those by consumer */
};

struct group_record {
	enum group_kind kind;
	struct slice group, consumer;
	struct stream_id id; /* of a group: the last one delivered */
	uint64_t time_ms; /* when a consumer was seen, or an entry delivered */
	int64_t count;	  /* of a group: entries read; else deliveries */
};

struct group_bytes {
	char name[ENTRY_NAME_MAX], value[24 + GROUP_NAME_MAX];
};

static inline bool group_names_fit(const struct group_record *r)
{
	return r->group.len <= GROUP_NAME_MAX &&
	       r->consumer.len <= GROUP_NAME_MAX;
}

/* The names must fit. */
struct pair group_encode(const struct group_record *r,
			 struct group_bytes *room);
/* False: it is malformed. The names point into the pair. */
bool group_decode(struct pair p, struct group_record *r);

/* Whether an entry of a stream's collection is one of these records; and one of
 * KIND_OWNED, which follow from the others. */
bool group_owns(struct slice name);
bool group_is_index(struct slice name);

/* Fills in the record that its kind, its names and, if it is pending, its ID
 * denote. False: there is none. */
bool group_get(struct collection *c, struct group_record *r);

/* Adds or replaces it. KV_ETOOBIG: a name is too long. */
void group_put(struct collection *c, const struct group_record *r);

/* Deletes a record that group_get() has filled in, with all that refer to it.
 */
void group_delete(struct collection *c, const struct group_record *r);

/* The records of a kind: all groups, those of one group, or with KIND_OWNED the
 * pending entries of one consumer. */
uint64_t group_count(struct collection *c, const struct group_record *which);

#define GROUP_BATCH 16u

/* Visits such records in order, pending ones from which.id on. The last one
 * that it has returned may be changed or deleted. */
struct group_cursor {
	struct collection *c;
	enum group_kind kind;
	size_t prefix_len, n, next;
	struct pair batch[GROUP_BATCH];
};

void group_seek(struct group_cursor *g, struct collection *c,
		const struct group_record *which);
bool group_next(struct group_cursor *g, struct group_record *r);

/* The pending entry of the group with the highest ID; false: there is none. */
bool group_last_pending(struct collection *c, struct slice group,
			struct stream_id *id);

/* Moves the group to the entry that it delivers next. `first` is the ID of the
 * stream's oldest entry. */
void group_advance(const struct collection *c, struct stream_id first,
		   struct group_record *group, struct stream_id id);

/* The entries that it has not read; false: deletions make that unknown. */
bool group_lag(const struct collection *c, struct stream_id first,
	       const struct group_record *group, int64_t *lag);

/* After a salvage: makes the records agree with each other and with the head.
 */
void group_mend(struct collection *c);

#endif
