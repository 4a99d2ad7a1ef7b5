/*
 * job_result.h - the JSON record of a finished job; see kv-queue(1).
 *
 * The worker writes it. If the worker has died, the server does.
 */
#ifndef OPS_JOB_RESULT_H
#define OPS_JOB_RESULT_H

#include "base/buf.h"

#include <xxhash.h>

/* Of the job, and of each stream. */
#define JOB_RESULT_TEXT_MAX ((size_t)64 << 10)
/* The status of a job that is killed with its worker. */
#define JOB_RESULT_DIED 137u

struct job_result {
	struct slice key, job;
	unsigned status;
	uint64_t attempts;
	uint64_t started_ms; /* 0: unknown, and so is the duration */
	uint64_t elapsed_ms;
	struct slice holder;	/* of the lock; it begins with the host */
	struct slice output[2]; /* standard output and error */
	bool truncated, worker_died;
};

void job_result_write(struct buf *out, const struct job_result *result);

/* Identifies a job by its value. */
static inline XXH128_hash_t job_digest(struct slice job)
{
	return XXH3_128bits(job.data, job.len);
}

/* Whether both values are results of jobs with one key. */
bool job_results_share_key(struct slice a, struct slice b);

struct job_summary {
	struct slice key;
	XXH128_hash_t digest;
	unsigned status;
	bool worker_died;
	struct buf key_text, job_text; /* the caller releases these */
};

/* False if `value` is no result. Otherwise summary->key is valid as long as
 * `value`, and until the next call. Check buf_failed(). */
bool job_result_read(struct slice value, struct job_summary *summary);

#endif
