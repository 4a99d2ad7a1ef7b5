/*
 * job.h - the durable state of a job: its attempts, how the last one ended, and
 * when to give up.
 *
 * The state is a system key beside the job's lock (lock.c), and is written in
 * the same transaction. It names the version of the job that it describes, so
 * any write to the job's key makes it stale at once. Stale state never affects
 * a job; the coordinator deletes it in the background (coord/locks.h).
 *
 * The state of a running job outlives the job's key, unless the job is
 * cancelled. So its worker recognises that by a lock with neither.
 *
 * These functions ignore the transaction's rights. Those that return bool set
 * txn.failed on error.
 */
#ifndef OPS_JOB_H
#define OPS_JOB_H

#include "txn/txn.h"

struct job_state {
	uint64_t version;  /* of the job's key */
	uint32_t attempts; /* times it was taken */
	uint32_t failures;
	enum job_end
		last;	/* the last failure; JOB_RELEASED: none, or unknown */
	uint8_t status; /* with JOB_EXITED */
	bool running;	/* the job's lock is that of an attempt */
	/* From the last take, whose rights were checked: */
	uint32_t tries;	    /* 0: no limit */
	uint32_t queue_len; /* of the prefix that `dead` replaces */
	struct slice dead;  /* without `tries`, see job_move() */
	/* The key of its result, which a dead letter keeps; or empty. */
	struct slice result;
};

#define JOB_BACKOFF_FIRST_MS 1000u
#define JOB_BACKOFF_MAX_MS 300000u
#define JOB_BACKOFF_LIMIT_MS INT64_C(31536000000) /* a year */

/* A worker chooses its own backoff by ending its name as a holder with this and
 * "FIRST,MAX" in ms. The lock stores that name, so the choice also applies when
 * the lease expires, on any leader. */
#define JOB_BACKOFF_MARK ";backoff="

/* The backoff after failure number `n`, which doubles each time. */
uint64_t job_backoff_ms(struct slice holder, uint64_t n);

/* Empty, with txn.failed, if there is no memory. */
struct slice job_state_key(struct txn *t, struct slice name);

static inline bool job_state_marks_letter(const struct job_state *s)
{
	return s->attempts == 0 && s->last != JOB_RELEASED;
}

/* False: there is none, and *s is zeroed. */
bool job_state_read(struct txn *t, struct slice name, struct job_state *s);
int job_state_write(struct txn *t, struct slice name,
		    const struct job_state *s);
/* For jobs that this transaction writes. */
int job_states_create(struct txn *t, const struct change *jobs, size_t n);
int job_state_delete(struct txn *t, struct slice name);

enum job_match {
	JOB_DELETED, /* or txn.failed */
	JOB_REPLACED,
	JOB_SAME,
	JOB_DAMAGED, /* its version is unknown */
};

/* Compares the job's key with the state. *job is set if it can be read. */
enum job_match job_find(struct txn *t, struct slice name,
			const struct job_state *s, struct item *job);

/* Whether a take may name this limit and these prefixes. KV_EUSAGE,
 * KV_ETOOBIG, KV_EPERM. */
int job_check_take(const struct request *take);

static inline bool job_is_spent(const struct job_state *s)
{
	return s->tries != 0 && s->failures >= s->tries;
}

/* Moves the job below its dead-letter prefix, where its state has only the last
 * failure and the result's key. If the worker died, `dead` is the job's old
 * key, because queues may share a prefix. No key is overwritten: *moved is the
 * new one. */
int job_move(struct txn *t, struct slice name, const struct job_state *s,
	     const struct item *job, struct slice *moved);

/* Sets s->result for a job that this take hands out. KV_ETOOBIG. */
int job_name_result(struct txn *t, const struct request *take,
		    struct slice name, struct job_state *s);

/* For a job that leaves its queue in this transaction: stores its result, if
 * the state names one. That is the request's, or else has what is known here.
 * `lock` is that of the attempt, or empty. If another job's result or other
 * data has that key, the state's gets a serial number. KV_EPERM. */
struct lock_facts;
int job_store_result(struct txn *t, const struct request *req,
		     struct job_state *s, const struct item *job,
		     const struct lock_facts *lock);

/* Deletes the job, and the state of its running attempt. Counts it if there was
 * either. This one does check the rights. */
int job_cancel(struct txn *t, struct slice name, uint64_t *cancelled);

/* KV_ECONDITION if the job, or with `is_prefix` one below it, is running or has
 * to wait. Under another key it would start at once. */
int job_check_idle(struct txn *t, struct slice name, bool is_prefix);

/* ---- listing: job_list.c ---- */

/* The most names in one reply. */
#define JOB_LIST_PAGE 1000u

/* OP_LOCKS with JOB_LIST, JOB_NAMES, JOB_RESULTS or JOB_DEATHS. kv-protocol(7)
 * describes the values. */
int job_list(struct txn *t, const struct request *req, struct reply *reply);

/* job_census.c: OP_LOCKS with JOB_CENSUS. KV_EPERM. */
int job_census(struct txn *t, const struct request *req, struct reply *reply);

#endif
