/*
 * locks.h - who waits for which lock, and how long its holder still has.
 *
 * That a lock is held is in the store (ops/lock.c). All that is here is in the
 * memory of the one who decides requests, and counts elapsed time. Who begins
 * to decide knows nothing of it and grants each holder its full time again,
 * unless fs/holders.h knows better; those who wait ask again.
 *
 * A request for a lock that another has stays open: it is answered when its
 * turn comes, or after wait_ms with KV_ECONDITION. Its place is kept for a
 * moment then, for the same holder to ask again.
 *
 * A request for a shared lock (txn/lock_name.h) does not join its holders while
 * an earlier one waits, so none waits for ever.
 *
 * Whoever wants a job of a queue (OP_TAKE) waits in the same manner: until one
 * is free or, with KV_IF_PRESENT, until none is left.
 *
 * The reply to a take may never arrive, so its attempt is not held against the
 * job until the holder has renewed the lock. A worker with a limit of tries is
 * asked to do that at once, since a renewal writes nothing.
 *
 * A delay or backoff is stored with its start, so it ends at the same
 * wall-clock time on every future leader. A job with state (ops/job.h) stays
 * in the table even while it is free: when its key changes, the state is
 * checked, and deleted if it is stale. A new leader checks all state once.
 *
 * A damaged lock cannot be renewed, and ends with its lease. If the table does
 * not know that, only an unlock ends it, whichever holder it names. But clients
 * also unlock what they have asked for in vain, so those do not count.
 *
 * Each call does a bounded amount of work. What is left (loading the store's
 * locks, expiring leases, searching for a job, releasing a holder's locks)
 * continues in locks_tick(), and its request is answered from there.
 *
 * Threads: those of the coordinator that it is a part of.
 */
#ifndef REPLICA_LOCKS_H
#define REPLICA_LOCKS_H

#include "coord/leases.h"
#include "coord/waiters.h"

#define LOCKS_REFUSED_MAX 1024u
#define LOCKS_PUSH_MAX DUE_JOBS_MAX

struct locks {
	/* Carries a request out on the store, at once. */
	void (*run)(void *arg, const struct request *req, struct reply *reply);
	void *arg;
	struct holders *holders; /* of an on-demand server; else NULL */
	struct leases leases;	 /* held, or jobs that were tried */
	struct waiters waiters;	 /* for a lock by name, for a job by prefix */
	bool known;		 /* those that the store has are in the table */
	bool damaged; /* some could not be read: each tick looks again */
	bool closed;  /* nobody is to wait any more */
	bool loading; /* the first pass over the store's locks is under way */
	bool loaded;  /* it has ended */
	bool backlog; /* the last tick left leases that are due */
	bool states_known; /* all jobs with state are in the table */
	bool stalled; /* checking state has failed: wait for the next look */
	struct buf states_from; /* the name at which loading them continues */
	struct buf load_from;	/* the name at which a pass continues */
	struct task_list departures;	     /* unfinished unlocks by prefix */
	STAILQ_HEAD(, delayed_jobs) delayed; /* not in the table yet */
	uint64_t requests;		     /* so far */
	size_t budget; /* work that this call may still do */
	uint64_t look_ms;
	/* No dead worker's job was given up after this version; 0: unknown. */
	uint64_t deaths_until;
	/* Hashes of the last holders that were refused a damaged lock. */
	uint32_t refused[LOCKS_REFUSED_MAX];
	uint64_t refusals;
};

void locks_init(struct locks *l,
		void (*run)(void *arg, const struct request *req,
			    struct reply *reply),
		void *arg);

static inline bool locks_take(const struct request *req)
{
	return req->op == OP_LOCK || req->op == OP_UNLOCK ||
	       req->op == OP_TAKE ||
	       (req->op == OP_LOCKS && req->job.action == JOB_DEATHS) ||
	       (request_is_delayed(req) && req->nchanges <= LOCKS_PUSH_MAX);
}

/* Such a request. Time is monotonic, in ms. */
void locks_submit(struct locks *l, uint64_t now_ms, const struct request *req,
		  coord_reply_fn *fn, void *arg);

/* A push of more delayed jobs runs like any other write, perhaps as a long one.
 * This takes its reply, and ignores those of other requests. */
void locks_note_push(struct locks *l, const struct request *req,
		     const struct reply *reply);

/* For store_watch(), with the struct locks as its argument. An empty key stands
 * for any number of keys. */
void locks_key_changed(void *arg, struct slice key);

/* After a flush: serves the waiters that changes have woken. */
void locks_look(struct locks *l, uint64_t now_ms);

/* After a rollback, which may have restored locks that have no lease. */
static inline void locks_reload(struct locks *l)
{
	l->damaged = true;
	l->states_known = false;
	l->deaths_until = 0;
}

/* Several times a second: frees locks whose time is over. */
void locks_tick(struct locks *l, uint64_t now_ms);

static inline bool locks_check_states(const struct locks *l)
{
	return l->loaded && !l->stalled &&
	       (!l->states_known || !LIST_EMPTY(&l->leases.suspects));
}

/* Whether work is left, so that the next tick should come at once. */
static inline bool locks_have_work(const struct locks *l)
{
	return l->loading || l->backlog || !STAILQ_EMPTY(&l->departures) ||
	       !STAILQ_EMPTY(&l->delayed) || !TAILQ_EMPTY(&l->waiters.woken) ||
	       locks_check_states(l);
}

/* Somebody else decides from now on, or nobody: who waits is told to ask again
 * (KV_EUNAVAILABLE), and all is forgotten. */
void locks_end(struct locks *l);

#endif
