/*
 * restore.h - the steps of loading a dump other than storing its records.
 * Functions return 0 or KV_E... with err_text().
 */
#ifndef CLIENT_RESTORE_H
#define CLIENT_RESTORE_H

#include "base/buf.h"
#include "cli/batch.h"
#include "proto/json/json_range.h"

/* Bytes of a dump that are one write. The smallest --max-memory allows it. */
#define PIECE_BYTES (1u << 20)

/* Other writes wait while the server stores elements, so a write has few. */
#define PIECE_ELEMENTS 4000u

struct restore {
	kv *db;
	uint64_t floor;	    /* of the store; 0: not asked yet */
	struct buf done;    /* the last key of the previous piece */
	bool per_tag;	    /* the store has refused a write without it */
	bool never_divides; /* a request that is too long is KV_ETOOBIG */
	const char
		*hung; /* a front end that may still apply a write; or NULL */
};

/* Durably raises the store's token floor (ops/floor.h). */
int restore_raise_floor(struct restore *r, uint64_t floor);

/* Fails if the store cannot hold a collection. It writes nothing to the key. */
int restore_check_types(struct restore *r, struct slice key);

/* Whether the record's key ends with a serial number. */
bool restore_may_conflict(const struct change *c);

/* KV_EDATA if the store has generated such a key of the batch for another
 * value. Raise the floor first. */
int restore_check_conflicts(struct restore *r, const struct batch *batch);

/* As client_ask(), for a write that need not be atomic. In Ceph it is made tag
 * by tag, and repeated on the next address if its outcome is unknown. */
int restore_write(struct restore *r, struct request *req, struct reply *reply);

/* The same for a deletion of keys, which is divided if the disk is full. */
int restore_delete(struct restore *r, struct request *req, struct reply *reply);

/* The same for the dump's records. Unless `never_divides`, a request that is
 * too long for the server is divided, and a string is appended in pieces.
 * Delayed jobs follow in writes of their own. */
int restore_store(struct restore *r, struct request *req, struct reply *reply);

/* After the last write. KV_EUNKNOWN: one of them may yet be applied again. */
int restore_check_end(const struct restore *r);

/* For each piece of a sorted dump, in order: deletes the keys of the range
 * that lie between its keys or before them; and if it is the last, after them.
 */
int restore_delete_others(struct restore *r, const struct key_range *range,
			  const struct batch *piece, bool last);

void restore_release(struct restore *r);

#endif
