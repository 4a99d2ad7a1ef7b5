/*
 * copy_job.h - keeps the files of store/copies.h in step with the log, as
 * background work, and heals the log from them.
 *
 * A job compares one file with what it should hold, and replaces it if they
 * differ. One is due after opening, after a change, after each pass of the
 * scrub, when damage was found, and when the file has disappeared.
 */
#ifndef STORE_COPY_JOB_H
#define STORE_COPY_JOB_H

#include "store/store.h"

struct copy_job;

/* NULL: none is due. */
struct copy_job *copy_job_begin(struct store *s, uint64_t now_ms);
/* Any thread. A full disk is no error: the job is repeated. */
[[nodiscard]] int copy_job_run(struct copy_job *job);
void copy_job_end(struct store *s, struct copy_job *job);

#endif
