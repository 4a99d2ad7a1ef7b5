/*
 * kv-queue_new.h - finds what has become of jobs with given values, for add
 * --new and run.
 */
#ifndef CMD_KV_QUEUE_NEW_H
#define CMD_KV_QUEUE_NEW_H

#include "base/arena.h"
#include "client/lock.h"
#include "txn/request.h"

/* Keeps others from adding new jobs until new_jobs_end(). */
struct new_jobs_turn {
	struct client_lock
		lock; /* not held where the directory's lock does that */
	struct buf name, holder;
};

/* Opens the store, and waits for the turn. 0 or KV_E... with err_text(). Call
 * new_jobs_end() and kv_close() in any case. */
int new_jobs_begin(struct new_jobs_turn *turn, kv **db, struct kv_options where,
		   struct slice prefix);

void new_jobs_end(struct new_jobs_turn *turn, kv *db);

/* What the store has of one value. */
struct job_fate {
	bool is_repeat; /* of an earlier one, which has the rest */
	bool is_queued, is_dead;
	bool has_result, has_succeeded;
	bool worker_died; /* by its last result, as is the status */
	unsigned status;
	uint64_t queued_as; /* a hash of what follows the queue's prefix */
};

/* Starts as zeros. */
struct job_survey {
	struct job_fate *fates; /* one for each value */
	struct buf stranger;	/* describes a job with another value, if any */
	struct buf remains;	/* the results and dead letters of the values */
	struct arena keys;
};

/* It renews the turn, unless that is NULL. Errors as above. Release the survey
 * in any case. */
int job_survey_take(struct job_survey *survey, kv *db,
		    struct new_jobs_turn *turn,
		    const struct client_queue *queue, const struct change *jobs,
		    size_t n);
void job_survey_release(struct job_survey *survey);

struct job_choice {
	/* Is asked once about each distinct value. One that is in the queue is
	 * not added again. */
	bool (*is_to_run)(void *arg, size_t i, const struct job_fate *fate);
	void *arg;
	/* The results and dead letters of those are deleted, and the queue must
	 * have no other jobs. */
	bool replaces;
};

/* Appends the jobs to be added (struct change), and the keys to be deleted
 * (struct slice), which borrow from the survey. KV_EDATA: there are other jobs.
 */
int job_survey_choose(const struct job_survey *survey,
		      const struct job_choice *choice,
		      const struct change *jobs, size_t n, struct buf *added,
		      struct buf *deleted);

#endif
