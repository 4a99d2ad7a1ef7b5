/*
 * node_job.c - see node_job.h. A job is freed when the loop has seen its end,
 * which may be after node_job_finish().
 */
#include "serve/node/node_job.h"

#include <stdlib.h>

struct node_job {
	uv_work_t work;
	uv_sem_t ran;
	struct node_job **slot; /* NULL: it has been finished */
	void (*run)(void *arg), (*done)(void *arg);
	void *arg;
};

static void on_job(uv_work_t *work)
{
	struct node_job *job = work->data;

	job->run(job->arg);
	uv_sem_post(&job->ran);
}

void node_job_finish(struct node_job **slot)
{
	struct node_job *job = *slot;

	if (job == NULL)
		return;
	uv_sem_wait(&job->ran);
	*slot = NULL;
	job->slot = NULL;
	job->done(job->arg);
}

static void after_job(uv_work_t *work, int status)
{
	struct node_job *job = work->data;

	(void)status; /* nobody cancels it */
	if (job->slot != NULL)
		node_job_finish(job->slot);
	uv_sem_destroy(&job->ran);
	free(job);
}

void node_job_start(uv_loop_t *loop, struct node_job **slot,
		    void (*run)(void *arg), void (*done)(void *arg), void *arg)
{
	struct node_job *job = *slot == NULL ? malloc(sizeof(*job)) : NULL;

	if (job != NULL)
		*job = (struct node_job){.work.data = job,
					 .slot = slot,
					 .run = run,
					 .done = done,
					 .arg = arg};
	if (job == NULL || uv_sem_init(&job->ran, 0) != 0) {
		free(job);
		run(arg);
		done(arg);
		return;
	}
	*slot = job;
	uv_queue_work(loop, &job->work, on_job, after_job);
}
