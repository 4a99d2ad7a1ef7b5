/*
 * replica.h - a coordinator that other nodes take part in: what its server, or
 * a simulation, needs to know of it, however the nodes agree.
 *
 * It has no socket, clock or thread. Frames (peer/frame.h), the time and the
 * outcome of flushes come in through calls; frames and news go out through
 * replica_events. So a simulation can run whole clusters in one process.
 *
 * Frames travel over links between two nodes. A link keeps their order. It may
 * lose frames only if it breaks, which is reported with replica_link_lost().
 *
 * Threads: that of the store's owner.
 */
#ifndef REPLICA_REPLICA_H
#define REPLICA_REPLICA_H

#include "coord/coord.h"
#include "peer/frame.h"
#include "peer/link_meter.h"
#include "raft/raft.h"

struct replica_events {
	/* Sends a frame to a member (best effort; false: there is no link now).
	 * The bytes are `head` followed by `body`, copied during the call. */
	bool (*send)(void *arg, const struct member *to, struct slice head,
		     struct slice body);
	/* The same for a large frame, whose body is not copied but
	 * kept through its owner. It travels apart from all other frames, in no
	 * order with them. NULL: use `send`. */
	bool (*send_large)(void *arg, const struct member *to,
			   struct slice head, struct slice body,
			   struct request_owner *owner);
	/* Sends a copy of a small frame past all data, best effort. */
	void (*send_control)(void *arg, const struct member *to,
			     struct slice head, struct slice body);
	/* Of the link to that member; or NULL. Not to be kept. */
	struct link_meter *(*meter)(void *arg, uint64_t id);
	/* coord->revealed or coord->confirmed has moved. */
	void (*progress)(void *arg);
	/* Every reply that was handed out and still waits for `revealed` or
	 * `confirmed` will not get what it waits for. Those that wrote are
	 * KV_EUNKNOWN, the others KV_EUNAVAILABLE. */
	void (*lost)(void *arg);
	/* Whom this node may have to talk to has changed (replica_peers()):
	 * keep links to all but this node. */
	void (*members)(void *arg, const struct members *members);
	/* Closes and reopens the store around `swap`, which puts another in its
	 * place; replica_set_store() follows, perhaps during the call. No flush
	 * or task may be under way (wait for them). Called by coord_turn()
	 * only, and until replica_set_store() the store is not used. */
	void (*replace_store)(void *arg, int (*swap)(void *swap_arg),
			      void *swap_arg);
	/* Calls `run` on another thread, and later `done` on this one, before
	 * the coordinator is freed. One job at a time. NULL for the Raft group
	 * of a masterless cluster. */
	void (*start_job)(void *arg, void (*run)(void *job),
			  void (*done)(void *job), void *job);
	/* The same for one more job, which may run beside that. */
	void (*start_side_job)(void *arg, void (*run)(void *job),
			       void (*done)(void *job), void *job);
	/* The machine's wall clock, in ms since 1970. */
	uint64_t (*wall_ms)(void *arg);
	/* See clock_follow(). */
	void (*follow_clock)(int64_t origin_ms, uint64_t doubt_ms);
	/* A sentence for the server's log. */
	void (*log)(void *arg, const char *line);
	void *arg;
};

struct replica {
	struct coord coord;
	const struct replica_ops *ops;
	/* Set by the owner: this node reaches a majority only over congested
	 * links, while the other nodes have one without it. */
	bool is_bypassed;
	size_t partial_bytes; /* the same: of a frame that is arriving */
};

/* See the functions below. All times are monotonic ms. */
struct replica_ops {
	void (*tick)(struct replica *r, uint64_t now_ms);
	bool (*step)(struct replica *r);
	uint64_t (*deadline)(const struct replica *r);
	void (*receive)(struct replica *r, uint64_t now_ms, struct slice frame,
			struct request_owner *owner);
	void (*hear)(struct replica *r, uint64_t now_ms, uint64_t id);
	void (*link_lost)(struct replica *r, uint64_t now_ms, uint64_t id);
	void (*set_store)(struct replica *r, struct store *store);
	void (*hello)(const struct replica *r, const char *to,
		      struct peer_hello *hello);
	int (*accept)(struct replica *r, const struct peer_hello *hello);
	const struct members *(*peers)(const struct replica *r);
	const struct members *(*status)(const struct replica *r,
					struct raft_status *status);
	void (*resign)(struct replica *r);
	bool (*resigns)(const struct replica *r);
};

/* ---- what happens ---- */

/* Call at replica_deadline() at the latest, and in each turn of the loop before
 * requests are submitted, as they come without the time. */
static inline void replica_tick(struct replica *r, uint64_t now_ms)
{
	r->ops->tick(r, now_ms);
}

/* One step of long work. Call it once per event-loop iteration, when replies
 * and frames have been sent. True: coord_turn() has to follow. */
static inline bool replica_step(struct replica *r)
{
	return r->ops->step(r);
}

static inline uint64_t replica_deadline(const struct replica *r)
{
	return r->ops->deadline(r);
}

/* A frame came over a link. Garbage is dropped. If it has an owner, it can be
 * kept without a copy. */
static inline void replica_receive(struct replica *r, uint64_t now_ms,
				   struct slice frame,
				   struct request_owner *owner)
{
	r->ops->receive(r, now_ms, frame, owner);
}

/* A part of a frame from that node came, or it took a part of one to it: so it
 * is alive, however long the frame. */
static inline void replica_hear(struct replica *r, uint64_t now_ms, uint64_t id)
{
	r->ops->hear(r, now_ms, id);
}

/* The link that this node sends to that member on is gone, and with it every
 * answer that was awaited on it. */
static inline void replica_link_lost(struct replica *r, uint64_t now_ms,
				     uint64_t id)
{
	r->ops->link_lost(r, now_ms, id);
}

/* After events.replace_store. NULL: it could not be opened again. */
static inline void replica_set_store(struct replica *r, struct store *store)
{
	r->ops->set_store(r, store);
}

/* ---- the handshake that a link begins with ---- */

/* What this node says to the node of that name, but for `nonce` and `to`. */
static inline void replica_hello(const struct replica *r, const char *to,
				 struct peer_hello *hello)
{
	r->ops->hello(r, to, hello);
}

/* Judges the other side's hello. 0, or why no link can be: KV_E... with
 * err_text(). Links belong to names: the id that a name has in replica_peers()
 * may be newer than the one in the hello. */
static inline int replica_accept(struct replica *r,
				 const struct peer_hello *hello)
{
	return r->ops->accept(r, hello);
}

/* ---- questions ---- */

/* Whom it may have to talk to: the members, or those it met while it joins; and
 * others whose messages show that it lags behind a change. */
static inline const struct members *replica_peers(const struct replica *r)
{
	return r->ops->peers(r);
}

/* How far it is, and the others as far as it knows. Returns the members in
 * force: none while it joins. */
static inline const struct members *replica_status(const struct replica *r,
						   struct raft_status *status)
{
	return r->ops->status(r, status);
}

/* The node is to end: hands over what only it can do, so that nobody has to
 * wait for an election. `resigns` is true as long as that is worth waiting for,
 * 4 s at most. Requests are held meanwhile. */
static inline void replica_resign(struct replica *r)
{
	r->ops->resign(r);
}

static inline bool replica_resigns(const struct replica *r)
{
	return r->ops->resigns(r);
}

#endif
