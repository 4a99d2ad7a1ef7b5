/*
 * primary_masterless.c - which lock requests the Raft group of a masterless
 * cluster refuses.
 *
 * An older release serves no locks, so every holder would lose its lock when
 * such a node became leader. Locks therefore wait until all members are known
 * to be upgraded. A node learns that from handshakes, but one that joins while
 * a member is down cannot, and leaders before PROTOCOL_ANNOUNCEMENTS do not
 * announce it. So the first leader that knows it writes it to the log.
 *
 * Reading the token floor is never refused: dumps must work during an upgrade.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "store/log/store_log.h"

#define LOCKS_ENABLED_KEY KEY_SYSTEM_PREFIX "locks"

/* The group's store is outside the server's memory limit. */
#define LOCKS_MAX 100000u
#define NAME_BYTES_MAX 1024u

static bool needs_upgrade(const struct primary *p, const struct request *req)
{
	return p->options.masterless && op_is_about_locks(req->op) &&
	       req->op != OP_FLOOR;
}

int primary_check_releases(const struct primary *p, const struct request *req)
{
	const struct members *list;

	if (!needs_upgrade(p, req) ||
	    primary_protocol(p) >= PROTOCOL_MASTERLESS_LOCKS)
		return 0;
	list = primary_members(p);
	for (unsigned i = 0; i < list->n; i++) {
		const char *name = list->list[i].name;
		const struct handshake *met = primary_handshake(p, name);

		if (met != NULL && met->protocol < PROTOCOL_MASTERLESS_LOCKS)
			return err_set(KV_EPROTO,
				       "cannot use locks in this masterless "
				       "cluster: '%s' runs an older release; "
				       "upgrade every node",
				       name);
	}
	return 0;
}

static int enable_locks(struct primary *p)
{
	const struct change mark = {.key = slice_str(LOCKS_ENABLED_KEY),
				    .value = slice_str("1")};
	struct slice value;

	if (store_system_get(p->store, mark.key, &value) != KV_ENOTFOUND)
		return 0;
	if (primary_protocol(p) < PROTOCOL_MASTERLESS_LOCKS)
		return err_set(KV_EPROTO,
			       "cannot use locks in this masterless cluster: a "
			       "member may run an older release; upgrade and "
			       "start every node");
	/* If this fails, the next request tries again. */
	(void)store_log_propose(p->store, &mark, 1);
	return 0;
}

static int check_limits(const struct primary *p, const struct request *req)
{
	size_t max =
		p->options.locks_max != 0 ? p->options.locks_max : LOCKS_MAX;
	const struct leases *held = &p->locks.leases;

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

int primary_admit_lock(struct primary *p, const struct request *req)
{
	int r;

	if (!needs_upgrade(p, req))
		return 0;
	r = enable_locks(p);
	return r != 0 ? r : check_limits(p, req);
}
