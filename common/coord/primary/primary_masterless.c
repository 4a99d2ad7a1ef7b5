/*
 * primary_masterless.c - which lock requests the Raft group of a masterless
 * cluster refuses.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "txn/lock_name.h"

/* The group's store is outside the server's memory limit. */
#define LOCKS_MAX 100000u
#define NAME_BYTES_MAX 1024u

int primary_admit_lock(struct primary *p, const struct request *req)
{
	size_t max =
		p->options.locks_max != 0 ? p->options.locks_max : LOCKS_MAX;
	const struct leases *held = &p->locks.leases;

	if (!p->options.masterless || req->op != OP_LOCK || req->token != 0)
		return 0;
	if (seat_read(req->changes[0].key).lock.len > NAME_BYTES_MAX)
		return err_set(KV_ETOOBIG,
			       "lock name too long: the limit is %u bytes in a "
			       "masterless cluster",
			       NAME_BYTES_MAX);
	if (held->count < max || lease_find(held, req->changes[0].key) != NULL)
		return 0;
	return err_set(
		KV_ENOMEM,
		"too many locks: a masterless cluster holds at most %zu; "
		"release some, or use a Raft cluster (--mode raft)",
		max);
}
