/*
 * journal.h - the change log of a store: one object, whose omap has the pieces
 * (changes.h) of all buckets in one order. A position counts atomic writes.
 *
 *	h		the head
 *	l LAST N	a piece; LAST is the position of its last write
 *	r BUCKET	a receipt: see publisher.h
 *	w ID		the heartbeat of a front end: see relay.c
 *
 * Each change of the pieces expects the head and replaces it, so any number of
 * front ends can append and trim without a leader.
 *
 * Threads: that of the struct ceph. Functions that take one wait.
 */
#ifndef RADOS_JOURNAL_H
#define RADOS_JOURNAL_H

#include "coord/ceph/pool/changes.h"

#define JOURNAL_OBJECT LAYOUT_ROOT ".journal"
#define JOURNAL_NAME_SIZE 11u
#define JOURNAL_PIECE_LAST 0xffffu /* no piece has this N */

/* Stored as little-endian numbers, in this order. */
struct journal {
	uint64_t id;	   /* random; 0: the store has no journal */
	uint64_t is_ready; /* all buckets log their changes */
	uint64_t epoch;	   /* grows with each change of the head */
	uint64_t last;	   /* position */
	uint64_t trimmed;  /* the writes up to this position are gone */
	uint64_t packed;   /* and those up to this one are in large pieces */
	uint64_t pieces, loose; /* how many there are; and after `packed` */
	uint64_t bytes;
	uint64_t history; /* bytes to retain */
};

struct slice journal_name(char room[JOURNAL_NAME_SIZE], uint64_t last,
			  unsigned piece);
uint64_t journal_name_last(struct slice name);

/* Begins a call. A read always gets the head. */
struct ceph_call journal_call(enum ceph_verb verb);

/* The result of such a read. A missing journal is no error. */
int journal_result(const struct ceph_call *call, struct journal *j);

/* Has a write depend on `was`, and replace it by `next`, whose epoch is raised.
 */
void journal_guard(struct ceph_call *call, const struct journal *was,
		   struct journal *next);

/* What a piece counts for in journal.bytes. */
static inline uint64_t journal_weight(const struct entry *piece)
{
	return ENTRY_OVERHEAD + piece_bytes(piece);
}

int journal_read(struct ceph *ceph, struct journal *j);

struct journal_options {
	bool creates;
	bool sets_history; /* also of a journal that exists */
	uint64_t history;
};

/* Applies the options, and completes a creation that was interrupted. Buckets
 * that log are closed to release 0.2.0. */
int journal_open(struct layout *l, const struct journal_options *options,
		 struct journal *j);

/* Removes the oldest pieces beyond the history, but none after `limit`, and
 * packs small ones. KV_ECONDITION: another front end was faster. */
int journal_tidy(struct ceph *ceph, struct journal *j, uint64_t limit);

/* For garbage collection. A large object that existed before the call and is
 * not passed to `fn` is in no piece later, unless it was in an outbox. */
int journal_each_piece(struct ceph *ceph,
		       int (*fn)(void *arg, const struct entry *piece),
		       void *arg);

#endif
