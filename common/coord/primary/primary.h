/*
 * primary.h - the coordinator of a node in a primary-secondary cluster: the
 * consensus core (raft.h), the replicated log (store_log.h) and the traffic
 * between nodes put together.
 *
 * As leader it executes a request at once on its own store; the reply leaves
 * when what it reveals is committed and, of reads, when a majority has
 * confirmed the leadership after the read came in. As follower it forwards the
 * request to the leader (one that may be stale is executed here, on what is
 * committed) and hands the leader's reply on. Without a leader requests wait,
 * patience_ms at most: then they are KV_EUNAVAILABLE. A write that was on its
 * way when the leader was lost is KV_EUNKNOWN.
 *
 * On disk, beside the store: DIR/kv.raft (term, vote, own id, cluster id),
 * replaced atomically and synced before anything that follows from it is said.
 * The membership is a system key (KEY_SYSTEM_PREFIX "members"), so
 * that it is an entry of the log and part of snapshots; the first leader writes
 * it, each change replaces it.
 *
 * Who may vote. Consensus holds as long as no node forgets what it has said. A
 * node whose directory is lost, and that comes back under its name with an
 * empty one, looks like a new one; did its vote count, acknowledged writes
 * could be lost. So a node draws a number when its directory is made, the
 * directory id, and the membership has those of all voters. Every message has
 * its sender's, and a reply counts only if it is the one that the receiver's
 * membership lists (raft_internal.h has why that is enough). So a node may vote
 * whatever its own log says of it, and must: it may be a voter without having
 * the entry yet.
 *
 * That rests on all having begun with one list, in the entry that the first
 * leader writes. Before there is that entry, a candidate counts with the
 * directory ids that it met itself, and others may have met others. So until
 * then a node neither votes nor campaigns before it has met all of the first
 * members, none of which had voted or stored anything when they met. One that
 * came in another's place, after that one had voted, finds somebody who has
 * voted already; so it helps to elect nobody who lacks that entry.
 *
 * Hence a new cluster begins once all of its first members have met; from then
 * on a majority will do. A node that finds itself listed with another directory
 * id, or its log gone, has lost its data: it follows (which harms nobody) but
 * never votes, says so in its log and in info, and waits for repair.
 *
 * If all first members return empty, they found a second cluster; see
 * primary_founding.c.
 *
 * An old copy of a directory has the directory id of the original, but not its
 * files' identity, or else not what others remember (primary_state.h,
 * primary_handshake.c). A node that finds that out keeps silent in the same
 * way.
 *
 * Repair puts a learner of that name into the member's place, in one entry.
 * That gives the node a new id, and one that is addressed by a later id than
 * its own, of its own name, empties itself first: it starts again as a node
 * that has said nothing. Only as a learner, though: a voter of that id has said
 * something, and the node is an old copy of it. The leader sees to a repair by
 * itself if the data was only damaged, or the node is empty (primary_heal.c).
 *
 * Threads: that of the store's owner.
 */
#ifndef REPLICA_PRIMARY_H
#define REPLICA_PRIMARY_H

#include "coord/replica.h"
#include "fs/fs.h"
#include "peer/health_state.h"
#include "peer/last_write.h"

struct primary;

struct primary_options {
	struct fs *fs; /* NULL: fs_posix() */
	const char *dir;
	const char *node;	       /* this node's name */
	const char *address;	       /* where the others reach it */
	const struct members *members; /* the first ones; NULL: it joins */
	/* Must be another one each time that a node is started, and on each
	 * node. */
	uint64_t seed;
	unsigned heartbeat_ms, election_ms; /* 0: as in raft.h */
	unsigned patience_ms;		    /* 0: 900 */
	/* Bytes proposed but not committed, above which writes are refused as
	 * KV_EUNAVAILABLE; 0: 64 MiB. */
	size_t uncommitted_max;
	/* Of a large entry or a snapshot on its way; 0: 256 KiB and 1 MiB. */
	size_t piece_bytes;
	/* It keeps only the members and locks of a masterless cluster; see
	 * quorum.h. Tests and simulations lower the next two; 0: default. */
	bool masterless;
	uint64_t group_log_bytes; /* of a segment, and of the retained log */
	size_t locks_max;	  /* held at once */
	/* Whether that learner may become a voter now; with 0, whether a voter
	 * may be taken out. NULL: at any time. */
	bool (*may_change)(void *arg, uint64_t id);
	/* What else belongs to the node is so damaged that it could not start
	 * again: it is to be filled anew. NULL: nothing else does. */
	bool (*is_crippled)(void *arg);
	/* The id of that store, and how much it has on disk for good. */
	uint64_t (*holdings)(void *arg, uint64_t *store_id);
	struct store *(*data)(void *arg); /* that store */
	/* Begins or goes on to empty it. True: that is done, and on disk. */
	bool (*empty)(void *arg);
	/* The state to report to the members (coord/health.h). */
	enum health_state (*health)(void *arg);
	void *arg; /* of these callbacks */
};

/*
 * The store must be open with store_options.replicated and stays the caller's.
 * Errors: KV_EUSAGE: the members do not name this node, or were changed to name
 * no other although it has peers; KV_EDAMAGED: kv.raft is damaged, and no
 * members are given to begin with; KV_EFORMAT: it is of another version;
 * KV_EIO, KV_ENOMEM.
 */
int primary_new(struct primary **out, struct store *store,
		const struct primary_options *options,
		const struct replica_events *events, uint64_t now_ms);
/* Its coordinator is freed with coord_free(). */
struct replica *primary_replica(struct primary *p);

/*
 * For a node whose store does not open because it is damaged: moves the store's
 * files to DIR/damaged-N, whose path goes to `path`. The node can then be
 * started with an empty store; it has no vote until it is repaired. Nothing is
 * deleted. `fs` is the directory's, from store_lock(). KV_EUSAGE: it is not a
 * node's; otherwise as primary_new().
 */
int primary_quarantine(const char *dir, struct fs *fs, char *path, size_t size);

/*
 * What a person knows of the directory of a node that is stopped; nobody may
 * hold it. KV_EUSAGE: it is not a node's; KV_ECONDITION: that cannot be;
 * otherwise as primary_new().
 *
 * moved: it was copied to where it is now after the node was stopped, and the
 * old place is gone. The node goes on with its promises.
 *
 * survived: too many of the other members are gone for ever, or have lost their
 * data. What this one has is what there is: when it is started it is the only
 * member, and leads; others can be added then.
 */
int primary_moved(const char *dir, struct fs *fs);
int primary_survived(const char *dir, struct fs *fs);

/* Whether the node was stopped before it had been added or repaired completely.
 * False also if that cannot be read. */
bool primary_was_unsynced(const char *dir, struct fs *fs);

/* Of the store with a node's keys, whose log ends with that entry. */
struct last_write primary_write_at(const struct store *s, bool masterless,
				   uint64_t entry);

/* ---- questions ---- */

bool primary_leads(const struct primary *p);

/* It has just founded a cluster alone. Requests wait, while the members of an
 * earlier cluster have time to supersede it. */
#define PRIMARY_FOUNDING_MS 300u
bool primary_is_founding(const struct primary *p);

/* Another founding lists it too, so it must refuse requests. The second
 * function returns KV_EUNAVAILABLE with the text for that. */
bool primary_is_contested(const struct primary *p);
int primary_refuse_contested(const struct primary *p);
/* Changes when links may lead to another founding: all must then be closed. */
unsigned primary_link_epoch(const struct primary *p);

/* Answers a client's ping. */
void primary_reply_ping(struct primary *p, const struct request *req,
			coord_reply_fn *fn, void *arg);

/* It knows that something is damaged or lost on its disk, and not yet replaced.
 */
bool primary_is_damaged(const struct primary *p);
/* Some damage is known that not all peers have been asked to repair yet. */
bool primary_is_healing(const struct primary *p);
/* It neither votes nor leads until it is repaired: its disk is not the one that
 * made its promises, or has forgotten some. */
bool primary_is_lost(const struct primary *p);
/* 0 if its store is a copy of the cluster's, if perhaps an old one: it has
 * applied the entry that made it a voter, and knows of no removal. Otherwise
 * KV_EUNAVAILABLE with err_text(). */
int primary_check_copy(const struct primary *p);
/* The cluster's commit index. False: the leader has not been heard lately. */
bool primary_knows_commit(const struct primary *p, uint64_t *index);
/* It leads, and the committed members do not include that node. */
bool primary_has_removed(const struct primary *p, const char *name);
/* It has been without a leader for longer than an election takes. */
bool primary_lacks_quorum(const struct primary *p);
/* The leader of that term has refused it as no member. */
void primary_note_removal(struct primary *p, uint64_t term);
/* Saves that the member list at that index is committed; best effort. */
void primary_save_commit(struct primary *p, uint64_t index);
/* See raft_peer_gone(). */
void primary_note_gone(struct primary *p, uint64_t now_ms, uint64_t id);
bool primary_is_removed(const struct primary *p);

/* HEALTH_OK, or what keeps it from taking part fully. */
enum health_state primary_health(const struct primary *p);
/* Adds member_states, cluster_size, failures_tolerated and a few more. */
struct info_lines;
void primary_add_health(struct primary *p, struct info_lines *l);
/* Adds by at least how much this node's clock is ahead of the leader's, unless
 * it leads or does not know. */
void primary_add_clock(struct primary *p, struct info_lines *l);

/* How this node's clock compares with the majority's; see primary_clock.h. */
enum clock_standing : uint8_t {
	CLOCK_UNCHECKED,
	CLOCK_AGREES,
	CLOCK_OVERRULED,
};
enum clock_standing primary_clock_standing(const struct primary *p);

/* The members in force, as far as this node knows: none while it joins. */
const struct members *primary_members(const struct primary *p);

/* The members as of the last change that is committed, and the entry that it
 * was; 0: they are the first ones, who have not agreed on anything yet. */
const struct members *primary_committed_members(const struct primary *p,
						uint64_t *index);
/* Whether the members in force are committed, and so cannot be rolled back. */
bool primary_list_is_committed(const struct primary *p);
uint64_t primary_cluster_id(const struct primary *p); /* 0: not known yet */
/* What it writes for other nodes and in its files: peer/frame.h. */
unsigned primary_protocol(const struct primary *p);
/* Its own id and directory id. */
uint64_t primary_id(const struct primary *p, uint64_t *dir_id);

/* What belongs to this node besides the log is lost: it neither votes nor leads
 * until the leader has put it in its own place as a new member. */
void primary_give_up(struct primary *p);

/* Requests that the Raft group of a masterless cluster serves. */
static inline bool op_is_about_locks(enum op op)
{
	return op == OP_LOCK || op == OP_UNLOCK || op == OP_LOCKS ||
	       op == OP_FLOOR || op == OP_RAISE_FLOOR;
}

uint64_t primary_lock_waiters(const struct primary *p);

/* What the core says of itself, for tests and simulations. */
const struct raft *primary_core(const struct primary *p);

/*
 * OP_CLUSTER requests come through coord_submit() like all others and are
 * answered when what they ask for is done:
 *
 *	CLUSTER_ADD	 the node is a voter (a learner until it has caught up)
 *	CLUSTER_REMOVE	 committed; not the leader itself (KV_ECONDITION)
 *	CLUSTER_UPDATE	 the new address is committed
 *	CLUSTER_TRANSFER the node leads
 *	CLUSTER_REPAIR	 replaced by a learner, emptied, filled and a voter;
 *			 KV_EDAMAGED: no node has all that it is to be filled
 * with
 *
 * One at a time (KV_EUNAVAILABLE). A learner whose leader changes is promoted
 * by the next one.
 *
 * info has of a node: mode, node, node_id, cluster_id, protocol, state, role,
 * term, leader, leader_address, quorum, last_index, commit_index,
 * applied_index, durable_index, lag, lag_ms, members; of a leader how far its
 * members are, of others clock_ahead_ms, by how much their clock is ahead of
 * the leader's.
 */

extern const struct capabilities primary_capabilities;

#endif
