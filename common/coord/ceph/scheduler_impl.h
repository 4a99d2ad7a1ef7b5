/*
 * scheduler_impl.h - scheduler.c owns the jobs that wait, and round.c those
 * that run.
 */
#ifndef RADOS_SCHEDULER_IMPL_H
#define RADOS_SCHEDULER_IMPL_H

#include "coord/ceph/census.h"
#include "coord/ceph/scheduler.h"
#include "exec/driver.h"

#include <sys/queue.h>

/* A request until it is answered. */
struct job {
	struct task task;
	STAILQ_ENTRY(job) next;
	size_t nkeys;	  /* that the request names, and that are read first */
	struct slice tag; /* of all its keys; empty: several, or not known */
	uint64_t hash;	  /* of the tag */
	bool writes, is_alone;
	uint64_t retried_ms; /* when it first had to begin anew; 0: never */
	uint64_t arrived_ms; /* of a request.once; else 0 */
	struct buf missed;   /* see struct attempt */
	size_t size;
	/* While it is in a round */
	struct round *round;
	struct drive drive;
	struct reply *reply; /* waits for the round's write */
	/* One tag's part of a request.per_tag has this instead of a clone. */
	bool is_part;
	struct request part[];
};

STAILQ_HEAD(jobs, job);

/* Jobs that wait for a round. */
struct lane {
	STAILQ_ENTRY(lane) next;
	bool is_listed; /* among those that are due, or paused */
	bool is_paused;
	struct jobs jobs;
	struct bucket *bucket; /* NULL: for jobs without a tag */
	unsigned rounds, rounds_max;
	/* Since when the bucket has been frozen with this epoch */
	uint64_t frozen_ms, frozen_epoch;
	struct growth growth;
	bool owes_alert;
	uint64_t alerted_ms, ticket; /* of its last alert */
};

STAILQ_HEAD(lanes, lane);

struct scheduler {
	struct rados_events events;
	struct layout *layout;
	struct keeper *keeper;
	const struct probe *probe;
	scheduler_round_fn *round_ended;
	void *arg;
	/* Besides those of the buckets: for keys of several tags; for ranges
	 * and whatever else needs a round of its own. */
	struct lane spread, lone;
	struct lanes due, paused;
	STAILQ_HEAD(rounds, round) yielded; /* until the next turn */
	struct jobs parked; /* reads whose clients have no room for the reply */
	size_t nparked;
	struct driver driver;
	uint64_t version; /* the highest that was given out here */
	size_t waiting_bytes;
	uint64_t rounds, retries, failures;
	bool is_closing;
};

/* The first; NULL: none. */
static inline struct job *jobs_take(struct jobs *jobs)
{
	struct job *job = STAILQ_FIRST(jobs);

	if (job != NULL)
		STAILQ_REMOVE_HEAD(jobs, next);
	return job;
}

/* ---- scheduler.c ---- */

/* These take a job that is in no list. */

void scheduler_add_job(struct scheduler *r, struct job *job);
void scheduler_free_job(struct scheduler *r, struct job *job);
void scheduler_queue(struct scheduler *r, struct job *job, bool in_front);
void scheduler_park(struct scheduler *r, struct job *job);
/* It fails with `why` if it has been tried for too long. */
void scheduler_retry(struct scheduler *r, struct job *job, const char *why);
void scheduler_fail_job(struct scheduler *r, struct job *job, int code,
			const char *why);

void scheduler_fail_jobs(struct scheduler *r, struct jobs *jobs, int code,
			 const char *why);
/* It may be able to begin a round. */
void scheduler_make_due(struct scheduler *r, struct lane *lane);
/* Whether its client can take a reply. True for a request without a client. */
bool scheduler_has_room(const struct scheduler *r, const struct job *job,
			bool is_next);

/* ---- round.c ---- */

extern const struct driver_ops round_driver_ops;

/* With the first jobs of the lane, which has one at least. */
void round_begin(struct scheduler *r, struct lane *lane);
void round_continue_all(struct scheduler *r);

#endif
