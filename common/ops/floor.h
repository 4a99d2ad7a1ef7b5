/*
 * floor.h - keeps fencing tokens and generated keys increasing across a dump
 * and restore.
 *
 * Both are serial numbers: the version of the write that issues one, plus a
 * base. The base is 0 until a dump is loaded; then it is at least the dump's
 * floor, a number that no serial number of the dumped store exceeds. Versions
 * themselves cannot be raised, because in a cluster they are Raft log indexes.
 *
 * These functions ignore the transaction's rights, except for op_raise_floor().
 */
#ifndef OPS_FLOOR_H
#define OPS_FLOOR_H

#include "txn/name.h"
#include "txn/txn.h"
#include "txn/typed.h"

#define FLOOR_SPARE_KEY KEY_SYSTEM_PREFIX "spare-floor"

/* The lowest floor of any store, assumed for dumps and servers that report
 * none: three years of 10,000 writes a second. */
#define FLOOR_DEFAULT UINT64_C(1000000000000)

/* A dump's floor is rounded up by one to two steps. It rarely changes between
 * dumps, and there is space for four million successive restores. */
#define FLOOR_STEP UINT64_C(1000000000)

/* Leaves 7 * 10^12 serial numbers below 2^53, which a double holds exactly. */
#define FLOOR_MAX UINT64_C(9000000000000000)

/* These keys are never deleted, so their absence reveals no write. */
static inline bool key_is_floor(struct slice key)
{
	return slice_eq(key, slice_str(FLOOR_KEY)) ||
	       slice_eq(key, slice_str(FLOOR_SPARE_KEY));
}

/* A new base is at least the time in microseconds, so that a second restore of
 * one dump starts above what the first has issued. 0 if the clock is absurd. */
uint64_t floor_clock_base(uint64_t wall_ms);

/* Stands in for a floor that is lost. It is above any that came from the clock
 * or from a dump, unless a client had raised it days ahead of the clock. */
uint64_t floor_after_loss(uint64_t wall_ms);

/* Issues the serial number of this transaction, which must write. Not within a
 * scan. 0 or KV_E... */
int floor_issue(struct txn *t, uint64_t *serial);

/* The fencing token of the held lock with this version. Sets txn.failed on
 * error. */
uint64_t floor_token(struct txn *t, uint64_t version);

/* reply.count is the floor for a dump of this store. */
int op_floor(struct txn *t, const struct request *req, struct reply *reply);

/* The same number; ISSUED_UNKNOWN in Ceph. Sets txn.failed on error. */
uint64_t floor_issued(struct txn *t);

/* Whether the client may raise the floor that far. KV_ETOOBIG, KV_EPERM. */
int floor_check_raise(const struct request *req);

/* Later serial numbers exceed request.floor. Idempotent. It replaces a damaged
 * floor that has no other copy. KV_ETOOBIG, KV_EPERM. */
int op_raise_floor(struct txn *t, const struct request *req,
		   struct reply *reply);

#endif
