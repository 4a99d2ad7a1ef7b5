/*
 * primary_masterless.c - which lock requests the Raft group of a masterless
 * cluster refuses.
 *
 * Releases 0.3.0 and 0.4.0 refuse locks until they have met all members, or
 * find LOCKS_ENABLED_KEY in the log. A leader writes it for them, so that
 * holders keep their locks when such a node takes over.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "store/log/store_log.h"

#define LOCKS_ENABLED_KEY KEY_SYSTEM_PREFIX "locks"

/* The group's store is outside the server's memory limit. */
#define LOCKS_MAX 100000u
#define NAME_BYTES_MAX 1024u

int primary_admit_lock(struct primary *p, const struct request *req)
{
	static const struct change mark = {
		.key = {LOCKS_ENABLED_KEY, sizeof(LOCKS_ENABLED_KEY) - 1},
		.value = {"1", 1},
	};
	size_t max =
		p->options.locks_max != 0 ? p->options.locks_max : LOCKS_MAX;
	const struct leases *held = &p->locks.leases;
	struct slice value;

	if (!p->options.masterless || !op_is_about_locks(req->op) ||
	    req->op == OP_FLOOR)
		return 0;
	/* If this fails, the next request tries again. */
	if (store_system_get(p->store, mark.key, &value) == KV_ENOTFOUND)
		(void)store_log_propose(p->store, &mark, 1);
	if (req->op != OP_LOCK || req->token != 0)
		return 0;
	if (req->changes[0].key.len > NAME_BYTES_MAX)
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
