/*
 * changes.h - the format of logged changes.
 *
 * A write to a bucket adds its changes to that bucket's outbox in the same
 * operation. They are stored in pieces, each the value of one entry. A
 * publisher (publisher.h) later moves the pieces to the journal (journal.h).
 *
 * The name of a piece in the outbox begins with the object version that its
 * writer read. A write that depends on another has read a higher one, so names
 * are in causal order, although writers share no counter.
 *
 * The entry's version holds a number and a flag: see piece_version().
 */
#ifndef RADOS_CHANGES_H
#define RADOS_CHANGES_H

#include "coord/ceph/pool/layout.h"

#define CHANGES_PREFIX slice_of("l", 1)
#define OUTBOX_NAME_SIZE 19u

struct logged_change {
	enum kv_change_kind kind;
	struct item item;
	uint64_t committed_ms;
	bool is_last; /* of its atomic write; set by changes_next() */
};

/* *last is where the last change in `out` begins. If that has the same version,
 * the new one continues its atomic write. */
void changes_append(struct buf *out, size_t *last,
		    const struct logged_change *c);

/* Removes the first change, which points into the bytes. False: there is none,
 * or it is malformed. */
bool changes_next(struct slice *bytes, struct logged_change *c);

/* Removes a piece for the outbox from bytes that changes_append() has made. */
struct entry changes_cut_piece(struct slice *bytes);

struct slice outbox_name(char room[OUTBOX_NAME_SIZE], uint64_t object_version,
			 uint64_t id, unsigned piece);

/* In an outbox, `number` counts the atomic writes that end in the piece. In the
 * journal it is the position of the first one that the piece has a part of.
 * `is_open`: the last one continues in the next piece. */
static inline uint64_t piece_version(uint64_t number, bool is_open)
{
	return number << 1 | is_open;
}

static inline uint64_t piece_number(const struct entry *piece)
{
	return piece->version >> 1;
}

static inline bool piece_is_open(const struct entry *piece)
{
	return (piece->version & 1) != 0;
}

static inline uint64_t piece_bytes(const struct entry *piece)
{
	return piece->kind == ENTRY_LARGE ? piece->large.len : piece->value.len;
}

#endif
