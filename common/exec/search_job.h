/*
 * search_job.h - searches that run away from the event loop.
 *
 * With a queue attached to the store, a search pauses its request
 * (txn/progress.h). It waits until one of SEARCH_SLOTS is free and, unless it
 * only filters, the index has caught up, takes its view of the store, and
 * becomes a job:
 *
 *	job = search_queue_next(q);	owner
 *	search_job_run(job);		any thread
 *	search_job_end(job);		owner: its request may run again
 *
 * A job with a large result is handed out a second time, to encode the hits.
 * progress_release() cancels a search. After a rollback or a change of
 * leadership or of the store, it starts over.
 *
 * Threads: the store's owner, except where noted.
 */
#ifndef STORE_SEARCH_JOB_H
#define STORE_SEARCH_JOB_H

#include <stdint.h>

#define SEARCH_SLOTS 2u

struct search_job;
struct search_queue;
struct store;

struct search_queue *search_queue_new(void); /* NULL: out of memory */
/* No job may be running. Paused requests may be ended later. */
void search_queue_free(struct search_queue *q);

/* Leaves its store, which can then be closed, for another or NULL. No job may
 * be running. */
void search_queue_set_store(struct search_queue *q, struct store *s);

/* Gives free slots to waiting requests. True: one of them may run again. */
bool search_queue_admit(struct search_queue *q);

/* Whether requests wait for the store's background work. */
bool search_queue_lags(const struct search_queue *q);

/* To be called several times a second. Lets every paused request run once, to
 * report `indexed` bytes as its progress and to notice a disconnected client.
 */
void search_queue_tick(struct search_queue *q, uint64_t indexed);
bool search_queue_is_empty(const struct search_queue *q);

/* Makes running jobs end soon. Their searches start over. */
void search_queue_interrupt(struct search_queue *q);
/* The same, but all searches fail with KV_EUNAVAILABLE from now on. */
void search_queue_close(struct search_queue *q);

/* NULL: no job is ready to run. */
struct search_job *search_queue_next(struct search_queue *q);
void search_job_run(struct search_job *job);
void search_job_end(struct search_job *job);

#endif
