/*
 * kv-queue_add.h - adds jobs to a queue, in one atomic write. Functions return
 * 0 or KV_E... with err_text().
 */
#ifndef CMD_KV_QUEUE_ADD_H
#define CMD_KV_QUEUE_ADD_H

#include "kv-queue_new.h"

#include "cli/out.h"

struct add_options {
	uint64_t delay_ms, ttl_ms;
	bool lines, nul, escapes, only_new, first;
};

/* Adds `value`, standard input if that is "-", or with `lines` each line of
 * standard input, and prints the keys. */
int add_jobs(struct kv_options where, const struct client_queue *queue,
	     const char *value, const struct add_options *how, struct out *out);

/* Its steps follow. */

struct new_jobs {
	struct buf prefix;  /* of their keys */
	struct buf values;  /* one after the other */
	struct buf changes; /* struct change */
	size_t n;
	/* Of the last push: */
	size_t added;
	struct buf made; /* see push_key() */
};

static inline struct change *new_jobs_list(const struct new_jobs *jobs)
{
	return (void *)jobs->changes.data;
}

/* Release the jobs in any case. */
int new_jobs_read(struct new_jobs *jobs, struct slice prefix, const char *value,
		  const struct add_options *how);
/* Without a choice, it adds all of them. */
int new_jobs_push(struct new_jobs *jobs, struct kv_options where,
		  const struct client_queue *queue,
		  const struct add_options *how,
		  const struct job_choice *choice);
void new_jobs_release(struct new_jobs *jobs);

#endif
