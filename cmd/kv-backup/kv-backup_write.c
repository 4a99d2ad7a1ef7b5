/*
 * kv-backup_write.c - signals, and when to prune.
 *
 * A continuous backup prunes on a thread: rewriting a base takes longer than
 * the store may keep its log.
 */
#include "kv-backup_parts.h"
#include "program.h"

#include "backup/capture.h"
#include "backup/prune.h"
#include "base/clock.h"

#include <pthread.h>
#include <semaphore.h>
#include <sys/param.h>
#include <time.h>

#define INTERVAL_MS 1000u
#define PRUNE_EACH_MAX 600u /* seconds */

struct pruner {
	const struct job *job;
	pthread_t thread;
	sem_t ends;
};

static atomic_bool stop;

static void on_signal(int number)
{
	(void)number;
	stop = true;
}

/* A second signal ends the program at once. */
static void catch_signals(void)
{
	static const int ends[] = {SIGTERM, SIGINT};
	struct sigaction was,
		action = {.sa_handler = on_signal,
			  .sa_flags = (int)SA_RESETHAND | SA_RESTART};

	for (size_t i = 0; i < sizeof(ends) / sizeof(*ends); i++)
		if (sigaction(ends[i], NULL, &was) == 0 &&
		    was.sa_handler != SIG_IGN)
			sigaction(ends[i], &action, NULL);
}

static int prune_now(const struct job *job)
{
	struct archive a = job_archive(job);
	uint64_t now = clock_wall_ms() / 1000;
	int r = prune(&a, now - MIN(now, job->keep),
		      now - MIN(now, 2 * job->keep));

	archive_release(&a);
	return r;
}

static void *keep_pruning(void *arg)
{
	struct pruner *p = arg;
	struct timespec next;

	do {
		if (prune_now(p->job) != 0)
			program_complain();
		clock_gettime(CLOCK_MONOTONIC, &next);
		next.tv_sec +=
			(time_t)MIN(p->job->keep / 10 + 1, PRUNE_EACH_MAX);
	} while (sem_clockwait(&p->ends, CLOCK_MONOTONIC, &next) != 0);
	return NULL;
}

static int capture_and_prune(const struct job *job, struct archive *a,
			     const struct capture_options *o)
{
	struct pruner p = {.job = job};
	int r;

	sem_init(&p.ends, 0, 0);
	r = pthread_create(&p.thread, NULL, keep_pruning, &p);
	if (r != 0)
		return err_sys(r, "cannot start a thread");
	r = capture(a, o);
	sem_post(&p.ends);
	pthread_join(p.thread, NULL);
	sem_destroy(&p.ends);
	return r;
}

static int back_up(const struct job *job, struct archive *a)
{
	struct progress_line progress;
	const struct capture_options o = {
		.where = &job->where,
		.new_base = job->new_base,
		.follow = job->follow,
		.interval_ms =
			job->interval_ms != 0 ? job->interval_ms : INTERVAL_MS,
		.stop = &stop,
		.progress = &progress,
	};
	int r;

	progress_begin_quietly(&progress, STDERR_FILENO);
	if (job->follow)
		catch_signals();
	if (job->follow && job->prunes)
		return capture_and_prune(job, a, &o);
	r = capture(a, &o);
	archive_release(a);
	return r == 0 && job->prunes ? prune_now(job) : r;
}

int write_archive(const struct job *job)
{
	struct archive a = job_archive(job);
	bool is_new = access(a.dir, F_OK) != 0;
	int r = job->action == PRUNE ? archive_list_some(&a)
				     : archive_create(&a);
	int lock = r == 0 ? lock_for_writing(a.dir) : r;

	r = lock < 0 ? lock : archive_clean(&a);
	if (r == 0)
		r = archive_list(&a);
	if (r == 0)
		r = job->action == PRUNE ? prune_now(job) : back_up(job, &a);
	if (r != 0 && is_new && lock >= 0)
		(void)rmdir(a.dir); /* if it is empty */
	if (lock >= 0)
		close(lock);
	archive_release(&a);
	return r;
}
