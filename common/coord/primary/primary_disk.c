/*
 * primary_disk.c - when the disk hangs.
 *
 * A node is stalled while its log has waited STALL_MS for one sync. It must not
 * save kv.raft then, which would block the event loop. So it neither votes nor
 * campaigns, and when a new term begins it is suspended: it only listens, and
 * forwards requests to the leader, until the sync returns.
 *
 * A stalled leader can still commit, through the others' disks. It hands over
 * only if those are much faster than its own, because an election does not help
 * when all disks are slow. To find out, it appends an empty entry and times the
 * commit. With equally slow disks its own sync, which began earlier, ends
 * first.
 */
#include "coord/primary/primary_impl.h"

#include <sys/param.h>

#define STALL_MS 1000u
/* After the probe, the leader's sync gets this multiple of the probe's time. */
#define SLOWER_FACTOR 4u

static bool waits_for_sync(const struct primary *p)
{
	return p->store != NULL &&
	       (store_is_flushing(p->store) ||
		(store_waiting(p->store) != 0 && !store_is_in_steps(p->store)));
}

static bool is_stalled(struct primary *p)
{
	struct primary_disk *d = &p->disk;
	bool waits = waits_for_sync(p);

	if (!waits || !d->waits || store_durable(p->store) != d->durable)
		d->since_ms = p->now;
	d->waits = waits;
	d->durable = waits ? store_durable(p->store) : 0;
	return p->now >= d->since_ms + STALL_MS;
}

void primary_suspend(struct primary *p)
{
	if (p->disk.state != DISK_STALLED)
		return;
	p->disk.state = DISK_SUSPENDED;
	primary_say(p, "this node's disk is stalled: it will not vote or "
		       "replicate until the disk responds");
	raft_retire(p->core.raft, p->now);
	primary_pump(p);
}

static void recover(struct primary *p)
{
	bool suspended = p->disk.state == DISK_SUSPENDED;

	p->disk.state = DISK_OK;
	if (!suspended || p->state.loss != 0 || p->store_failed ||
	    p->phase == PRIMARY_DEAD)
		return;
	primary_say(p, "this node is participating in the cluster again");
	raft_rejoin(p->core.raft, p->now);
	primary_pump(p);
}

static void seek_faster_leader(struct primary *p)
{
	struct disk_probe *probe = &p->disk.probe;

	if (probe->index == 0) {
		if (primary_is_busy(p) ||
		    store_log_propose(p->store, NULL, 0) != 0)
			return;
		probe->index = store_appended(p->store);
		probe->began_ms = p->now;
	} else if (probe->yield_ms == 0) {
		uint64_t took = p->now - probe->began_ms;

		if (p->core.commit_to >= probe->index)
			probe->yield_ms = probe->began_ms +
					  MAX(STALL_MS, SLOWER_FACTOR * took);
	} else if (p->now >= probe->yield_ms) {
		*probe = (struct disk_probe){0};
		primary_yield(p, "stalled");
	}
}

void primary_mind_disk(struct primary *p)
{
	bool stalled = is_stalled(p), forwarded = p->replica.coord.forwards;

	/* The clients that wait for it see progress. */
	if (stalled && p->core.leads && store_flush_has_stepped(p->store))
		p->replica.coord.exec.advanced_ms = p->now;
	if (!stalled)
		recover(p);
	else if (p->disk.state == DISK_OK)
		p->disk.state = DISK_STALLED;
	if (stalled && p->core.leads && primary_takes_part(p) &&
	    !admin_hands_over(&p->admin))
		seek_faster_leader(p);
	else
		p->disk.probe = (struct disk_probe){0};
	p->replica.coord.forwards = stalled && !p->core.leads;
	if (p->replica.coord.forwards && !forwarded)
		p->events.progress(p->events.arg);
}
