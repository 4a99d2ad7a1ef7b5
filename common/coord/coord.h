/*
 * coord.h - who decides a request.
 *
 * A session submits a request and is called back with the reply; whether one
 * store answers alone, a leader asks a majority, or a quorum votes is the
 * coordinator's affair. The callback may come before coord_submit() returns.
 *
 * A reply may hang on two things that are still to happen, and must not leave
 * before both have:
 *
 *	reply.after	what it reveals can no longer be undone:
 *			coord->revealed has reached this
 *	reply.confirm	whoever answered was entitled to:
 *			coord->confirmed has reached this
 *
 * Both only grow, save when the coordinator says (replica_events.lost) that
 * what hangs on them will not happen.
 *
 * The loop calls coord_turn() once a turn, after all input has been handled and
 * before what was written is flushed, and coord_flushed() after each flush.
 *
 * Threads: a coordinator belongs to the thread that owns the store.
 */
#ifndef REPLICA_COORD_H
#define REPLICA_COORD_H

#include "base/err.h"
#include "coord/waiters.h"
#include "exec/executor.h"
#include "txn/capability.h"

struct coord;
struct follow_step;

/* A change stream that the coordinator reads from elsewhere; store/follow.h
 * describes the changes. */
struct subscription {
	/* As follow_step(), but it never blocks. If it returns 0 without `more`
	 * or `waits`, call it again after the subscriber has been woken. */
	int (*step)(struct subscription *s, struct follow_step *step);
	void (*close)(struct subscription *s);
};

struct subscriber {
	/* From coord_turn() or coord_tick(); it must only schedule a step. */
	void (*wake)(void *arg);
	void *arg;
	/* Its client is told at once that the stream is open, so "now" may be a
	 * little earlier, but not later. */
	bool is_confirmed;
};

struct coord_ops {
	const struct capabilities *capabilities;
	void (*submit)(struct coord *c, const struct request *req,
		       coord_reply_fn *fn, void *arg);
	/* Advice on what will be submitted next: see store_hint(). NULL: no
	 * use for it. */
	void (*hint)(struct coord *c, const struct slice *keys, size_t n,
		     bool values);
	/* See above; NULL: nothing to do. `failed`: 0 or why the flush and with
	 * it the store failed. */
	void (*turn)(struct coord *c);
	/* What time brings, about ten times a second. NULL: nothing, or it is
	 * told otherwise (replica.h). */
	void (*tick)(struct coord *c, uint64_t now_ms);
	/* The server is to end: nobody is kept waiting for a lock any more. */
	void (*end_waits)(struct coord *c);
	void (*flushed)(struct coord *c, int failed);
	/* Runs the paused requests that it keeps, as far as they are ready.
	 * Called once per iteration after exec.due was set or a fetch has
	 * ended. NULL: it keeps none. */
	void (*resume)(struct coord *c);
	/* A client has disconnected: see request_source.stream. Its paused
	 * reads and snapshots end. May be NULL. */
	void (*hang_up)(struct coord *c, uint64_t stream);
	/* Opens the stream that an OP_FOLLOW asks for; close it before the
	 * coordinator is freed. NULL: changes are read from the store. */
	int (*subscribe)(struct coord *c, const struct request *req,
			 const struct subscriber *who,
			 struct subscription **out);
	/* Sends a batch of published messages to the other servers. False: not
	 * now; the loop is woken later. NULL: serve/node/ does that, if anyone.
	 */
	bool (*publish)(struct coord *c, struct slice batch);
	/* Whether a proxy should choose this server among those of its store.
	 * For any thread. NULL: it is the only one, or serve/node/ knows. */
	bool (*poll_leader)(struct coord *c);
	void (*free)(struct coord *c);
};

struct coord {
	const struct coord_ops *ops;
	uint64_t revealed;
	uint64_t confirmed;
	struct executor exec;
	/* A long write is being applied: only reads may run meanwhile, and not
	 * all of them (store_holds_up()). */
	bool busy;
	/* Too much is on its way to other nodes: further writes must wait. */
	bool congested;
	/* Writes go to another node, and must not wait for this one's disk. */
	bool forwards;
	/* The last tick left work: the next one should follow at once. */
	bool backlog;
	bool rests; /* it needs no tick before the next request */
	/* Requests that are under way at once may take effect in any order:
	 * whoever wants one to come after another waits for its reply. */
	bool unordered;
	/* Woken by changes of the local store; set by the event loop.
	 * May be NULL. */
	struct waiters *watchers;
};

static inline void coord_key_changed(struct coord *c, struct slice key)
{
	if (c->watchers == NULL || TAILQ_EMPTY(&c->watchers->all))
		return;
	waiters_key_changed(c->watchers, key);
	c->exec.has_woken |= !TAILQ_EMPTY(&c->watchers->woken);
}

static inline void coord_submit(struct coord *c, const struct request *req,
				coord_reply_fn *fn, void *arg)
{
	/* A command checks what it needs as it runs. */
	int r = req->op == OP_COMMAND
			? 0
			: capability_check_request(c->ops->capabilities, req);

	if (r == 0)
		c->ops->submit(c, req, fn, arg);
	else
		request_refuse(req, fn, arg, r, "%s", err_text());
}

static inline struct coord *coord_of(struct executor *e)
{
	return (struct coord *)((char *)e - offsetof(struct coord, exec));
}

/* For executor_ops.start, where a pending request stays on this node. */
static inline void coord_resubmit(struct pending *w)
{
	const struct request *req = pending_enter(w);

	if (req != NULL)
		coord_submit(coord_of(w->executor), req, pending_on_reply, w);
	(void)pending_leave(w);
}

static inline void coord_hint(struct coord *c, const struct slice *keys,
			      size_t n, bool values)
{
	if (c->ops->hint != NULL)
		c->ops->hint(c, keys, n, values);
}

static inline void coord_turn(struct coord *c)
{
	if (c->ops->turn != NULL)
		c->ops->turn(c);
}

static inline void coord_tick(struct coord *c, uint64_t now_ms)
{
	if (c->exec.awaits_sweep) {
		c->exec.awaits_sweep = false;
		executor_unblock(&c->exec);
		c->exec.due = true;
	}
	if (c->ops->tick != NULL)
		c->ops->tick(c, now_ms);
}

static inline void coord_end_waits(struct coord *c)
{
	if (c->ops->end_waits != NULL)
		c->ops->end_waits(c);
}

static inline void coord_flushed(struct coord *c, int failed)
{
	if (c->ops->flushed != NULL)
		c->ops->flushed(c, failed);
}

static inline void coord_resume(struct coord *c)
{
	if (c->ops->resume != NULL)
		c->ops->resume(c);
}

static inline void coord_hang_up(struct coord *c, uint64_t stream)
{
	if (c->ops->hang_up != NULL)
		c->ops->hang_up(c, stream);
}

static inline bool coord_publish(struct coord *c, struct slice batch)
{
	return c->ops->publish == NULL || c->ops->publish(c, batch);
}

static inline bool coord_poll_leader(struct coord *c)
{
	return c->ops->poll_leader == NULL || c->ops->poll_leader(c);
}

static inline void coord_free(struct coord *c)
{
	if (c == NULL)
		return;
	fetcher_release(&c->exec.fetcher);
	c->ops->free(c);
}

/* Whether a reply may leave now. */
static inline bool coord_may_tell(const struct coord *c, uint64_t after,
				  uint64_t confirm)
{
	return after <= c->revealed && confirm <= c->confirmed;
}

struct store;

struct solo_options {
	/* A write that asks for it (debug_unreliable) has the sync of its group
	 * fail with this probability, in millionths, drawn from a generator
	 * that the seed determines. Seed and rate are shown by info. */
	uint64_t debug_seed;
	uint32_t debug_rate;
	struct holders *holders; /* see fs/holders.h; or NULL */
};

/* One store alone: every request is applied locally. The store stays the
 * caller's. NULL: out of memory. */
struct coord *solo_new(struct store *store, const struct solo_options *options);

/* Whether a client may hold a lock. Its lease runs only while a server does. */
bool solo_has_holders(const struct coord *c);

extern const struct capabilities solo_capabilities;

#endif
