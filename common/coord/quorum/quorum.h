/*
 * quorum.h - the coordinator of a node in a masterless cluster: all nodes are
 * equal, and a majority decides each read and each write of a key.
 *
 * The node that a client asks coordinates the request. Each key is an atomic
 * register with many writers (Attiya, Bar-Noy, Dolev 1995; Lynch, Shvartsman
 * 1997). A write learns the highest tag of a majority, takes a higher one, and
 * is acknowledged when a majority has the item on disk. A read asks a majority
 * for its newest item, and sees to it that a majority has that before it
 * answers. kv-internals(7) has the reasons, and what follows for batches,
 * deadlines and deletions.
 *
 * A plain register cannot decide by its own value: conditions, increments and
 * whatever else writes a key that it has read are KV_EUSAGE. Requests with
 * stale_ok are answered from this node's store. So are searches, once a
 * majority has shown that it lacks no acknowledged write.
 *
 * Too few nodes to begin with: KV_EUNAVAILABLE, and nothing was done. Too few
 * answers to a write: KV_EUNKNOWN; it may or may not happen.
 *
 * The data is in a store of registers (store/register.h). Who the members are
 * is a matter of consensus: DIR/members holds a small replicated store, and
 * this coordinator drives a struct primary over it. So links, handshakes,
 * directory ids, lost disks and admin commands are what they are in primary.h.
 * Reads and writes need no leader; they use the last committed members.
 *
 * That store also holds the locks and the token floor, so lock requests need
 * its leader. No write to a register can be atomic with a lock: fenced writes
 * and job queues are KV_EUSAGE.
 *
 * Threads: that of the store's owner.
 */
#ifndef REPLICA_QUORUM_H
#define REPLICA_QUORUM_H

#include "coord/primary/primary.h"

struct quorum;

/* Where a node keeps the members and the locks, below its directory. */
#define QUORUM_MEMBERS_DIR "members"

/* The store must be open with store_options.registers and stays the caller's;
 * fs has the directory locked. Errors as of primary_new(). */
int quorum_new(struct quorum **out, struct store *store,
	       const struct primary_options *options,
	       const struct replica_events *events, uint64_t now_ms);
/* Its coordinator is freed with coord_free(). */
struct replica *quorum_replica(struct quorum *q);

/* As primary_quarantine(). */
int quorum_quarantine(const char *dir, struct fs *fs, char *path, size_t size);
/* The same for the list of members, where quorum_new() is KV_EDAMAGED. */
int quorum_quarantine_members(const char *dir, struct fs *fs, char *path,
			      size_t size);

/* Where a masterless node that is stopped keeps what it has promised: that is
 * for primary_moved() and primary_survived(). To be freed. KV_EUSAGE: `dir` is
 * no such node's. */
int quorum_members_dir(const char *dir, struct fs *fs, char **members);

/* ---- questions ---- */

struct quorum_status {
	unsigned members, majority;
	unsigned reached;   /* members that answer, this node included */
	uint64_t keys;	    /* here */
	uint64_t deleted;   /* here: deletions that are still remembered */
	uint64_t to_repair; /* keys that some node lacks, as far as is known */
	uint64_t sweeps;    /* complete comparisons of all nodes */
	uint64_t highest;   /* tag seen or given out */
	uint64_t purged;    /* deletions up to this tag are forgotten */
};
void quorum_status(const struct quorum *q, struct quorum_status *status);

/* It counts for nothing until it is repaired. */
bool quorum_is_lost(const struct quorum *q);

/* The members' own coordinator. */
struct primary *quorum_members(struct quorum *q);

extern const struct capabilities quorum_capabilities;

#endif
