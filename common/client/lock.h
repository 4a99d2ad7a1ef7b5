/*
 * lock.h - the client's side of locks: see kv-protocol(7) for what a server
 * does with them.
 *
 * Threads: those of the kv that is used.
 */
#ifndef CLIENT_LOCK_H
#define CLIENT_LOCK_H

#include "base/buf.h"
#include "base/slice.h"
#include "kv.h"

/* Keys that begin with the prefix, each of which is a job. */
struct client_queue {
	struct slice prefix;
	bool nested;	      /* see job_options.nested */
	uint64_t issued;      /* see name_covers() */
	bool endless;	      /* no job is no end: others will come */
	uint32_t limit;	      /* after this many failures; 0: never, */
	struct slice dead;    /* a job moves to this prefix */
	struct slice results; /* the prefix of its result; empty: none */
	/* Gets the result whenever a request of lock_take() got no job; may be
	 * NULL. */
	void (*before_wait)(kv *db, int result);
	/* The one that was taken; there is a NUL behind both. */
	struct buf key, value;
	uint64_t version;
	uint64_t tries;	    /* so often it was taken before, and not done */
	bool wants_renewal; /* see job_outcome */
	struct buf result; /* for the report of its end; see ops/job_result.h */
	bool is_gone;	   /* lock_fail_job() has found it deleted */
	/* When the report of its end asked for the next one, which lock_take()
	 * has yet to fetch; 0: it did not. */
	uint64_t asked_ms;
};

struct client_lock {
	/* Not empty: the locks are those of the jobs, and `name` is that of the
	 * one that was taken. */
	struct client_queue *queue;
	struct slice name;   /* for a shared lock, the seat: txn/lock_name.h */
	struct slice holder; /* no two that ask may have the same */
	uint64_t ttl_ms;
	uint64_t token;	  /* 0: not held */
	uint64_t from_ms; /* of lock_clock_ms(): its time runs from then on */
	/* Called once if lock_take() has to wait; err_text() says for whom. May
	 * be NULL. */
	void (*on_held)(void);
};

/* A clock that also runs while the machine is suspended. */
uint64_t lock_clock_ms(void);

/* "HOST PID RANDOM", with tabs, for client_lock.holder. KV_ENOMEM. */
int lock_name_holder(struct buf *out);

/* KV_EUSAGE on a masterless cluster, which does not support `what`. */
int lock_refuse_masterless(kv *db, const char *what);

/* Asks for the lock, and for at most wait_ms again until it is free; 0: once.
 * KV_ECONDITION: the text says who holds it. KV_ENOTFOUND: the queue is empty.
 * KV_EUNREACHABLE: no server has answered for patience_ms. It has two thirds of
 * its time at least. */
int lock_take(kv *db, struct client_lock *lock, uint64_t wait_ms,
	      uint64_t patience_ms);

/* The holder has its full time again. KV_ECONDITION: it has lost the lock. */
int lock_renew(kv *db, struct client_lock *lock);
/* The same, but it leaves a server that hangs in time to ask another. */
int lock_keep(kv *db, struct client_lock *lock);

/* Whether the job that is held has been cancelled. False after an error. */
bool lock_job_is_cancelled(kv *db, const struct client_lock *lock);

/* Gives the lock back, or the place among those who wait. Of a queue: all that
 * this holder has of it. */
int lock_leave(kv *db, const struct client_lock *lock);

/* The same, but nobody gets the lock for so long. */
int lock_leave_after(kv *db, const struct client_lock *lock, uint64_t ms);

/* The same for a holder that has died: its jobs have failed. */
int lock_report_death(kv *db, const struct client_lock *lock);

/* Ends all holds that lock_leave_after() has left, for any client.
 * KV_ECONDITION: the lock is not on hold, and the text says why. */
int lock_end_hold(kv *db, const struct client_lock *lock);

/* The job is done, and its key goes in the step that frees the lock. With
 * `takes_next`, the first request of the next lock_take() is pipelined after
 * this one, and shares its sync; see client_queue.asked_ms.
 * KV_EUNREACHABLE: no server has answered for the kv's timeout. */
int lock_end_job(kv *db, const struct client_lock *lock, bool takes_next);

/* The job has failed with this exit status. It is offered again after pause_ms,
 * or has been moved to the key *dead, which is valid until the next call on the
 * kv. Errors as above. */
int lock_fail_job(kv *db, const struct client_lock *lock, uint8_t status,
		  bool gives_up, uint64_t pause_ms, struct slice *dead);

/* As client_ask() for a write that may be repeated. It outlasts an outage of up
 * to the kv's timeout. */
struct request;
int lock_insist(kv *db, const struct request *req);

/* What a push does besides adding jobs. */
struct push_options {
	uint64_t delay_ms;     /* no worker gets them earlier */
	bool is_first;	       /* their prefix ends with FIRST_MARK */
	struct slice *deleted; /* keys */
	size_t ndeleted;
	const struct client_lock *fence; /* or NULL */
};

/* As kv_push(). Each job has the queue's prefix as its key. *key is the new
 * key, from which push_key() derives those of several jobs. It is valid until
 * the next call on the kv. */
struct change;
int lock_push_jobs(kv *db, struct change *jobs, size_t n,
		   const struct kv_write *write, const struct push_options *how,
		   struct slice *key);

#endif
