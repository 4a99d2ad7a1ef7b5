/*
 * kv-backup_write.c - signals, and when to prune.
 *
 * A continuous backup prunes on a thread: rewriting a base takes longer than
 * the store may keep its log.
 */
#include "base/thread.h"
#include "cli/program.h"
#include "kv-backup_parts.h"

#include "backup/capture.h"
#include "backup/prune.h"
#include "backup/restore_note.h"
#include "backup/staging.h"

#include <dirent.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdcountof.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#define INTERVAL_MS 1000u
#define PRUNE_EACH_MAX 600u /* seconds */
#define NAME_DIGITS 12u	    /* at the start of a file name in an archive */

struct pruner {
	const struct job *job;
	pthread_t thread;
	sem_t ends;
};

static atomic_bool follows, stop;
static const char *_Atomic locked_dir; /* NULL: the archive is not ours */

/* As archive_clean(), but async-signal-safe. An undo file is a restore's. */
static void remove_temporary_files(const char *path)
{
	alignas(struct dirent64) char entries[4096];
	int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	const struct dirent64 *e;
	ssize_t n;

	if (dir < 0)
		return;
	while ((n = getdents64(dir, entries, sizeof(entries))) > 0) {
		for (ssize_t at = 0; at < n; at += e->d_reclen) {
			const char *suffix;

			e = (const void *)(entries + at);
			suffix = strrchr(e->d_name, '.');
			if (strspn(e->d_name, "0123456789abcdef") >=
				    NAME_DIGITS &&
			    suffix != NULL &&
			    strcmp(suffix, ARCHIVE_TEMPORARY) == 0 &&
			    strstr(e->d_name, ".undo") == NULL)
				unlinkat(dir, e->d_name, 0);
		}
	}
	close(dir);
}

/* The first SIGINT or SIGTERM lets a continuous backup finish its file. */
static void on_signal(int sig)
{
	const char *archive = locked_dir, *staging = staging_last_dir;

	if (follows && (sig == SIGINT || sig == SIGTERM) &&
	    !atomic_exchange(&stop, true))
		return;
	if (archive != NULL)
		remove_temporary_files(archive);
	if (staging != NULL) {
		remove_temporary_files(staging);
		rmdir(staging); /* unless it holds a base of the archive */
	}
	(void)signal(sig, SIG_DFL);
	(void)raise(sig);
}

static void catch_signals(void)
{
	static const int ends[] = {SIGHUP, SIGINT, SIGPIPE, SIGTERM};
	struct sigaction was,
		action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

	for (size_t i = 0; i < countof(ends); i++)
		if (sigaction(ends[i], NULL, &was) == 0 &&
		    was.sa_handler != SIG_IGN)
			sigaction(ends[i], &action, NULL);
}

static int prune_now(const struct job *job)
{
	struct archive a = job_archive(job);
	int r = staging_resume(&a);

	if (r == 0)
		r = prune(&a, job->keep);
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
	r = thread_start(&p.thread, keep_pruning, &p);
	if (r != 0)
		return err_sys(r, "cannot start a thread");
	r = capture(a, o);
	sem_post(&p.ends);
	pthread_join(p.thread, NULL);
	sem_destroy(&p.ends);
	return r;
}

/* Sets *heir if the store is one that the archive was restored into. */
static int find_heir(const struct job *job, const struct archive *a,
		     uint64_t *heir)
{
	uint64_t id = 0;
	kv *db = NULL;
	int r;

	if (!restore_notes_have_heir(a))
		return 0;
	r = kv_open(&db, &job->where);
	if (r == 0 && (r = capture_identify(db, &id)) == KV_EPERM)
		r = 0;
	kv_close(db);
	if (r == 0 && restore_note_is_heir(a, id))
		*heir = id;
	return r;
}

static int capture_as(const struct job *job, struct archive *a,
		      const struct capture_options *o)
{
	return job->follow && job->prunes ? capture_and_prune(job, a, o)
					  : capture(a, o);
}

static int back_up(const struct job *job, struct archive *a)
{
	struct progress_line progress;
	struct capture_options o = {
		.where = &job->where,
		.new_base = job->new_base,
		.follow = job->follow,
		.interval_ms =
			job->interval_ms != 0 ? job->interval_ms : INTERVAL_MS,
		.stop = &stop,
		.progress = &progress,
	};
	uint64_t heir = 0;
	int r;

	progress_begin_quietly(&progress, STDERR_FILENO);
	r = archive_list(a);
	if (r == 0)
		r = find_heir(job, a, &heir);
	if (r == 0)
		r = capture_as(job, a, &o);
	/* Only this shows whether a store in Ceph was created again. */
	if (r == KV_EDATA && err_cause() == CAUSE_OTHER_STORE && heir != 0) {
		o.heir = heir;
		r = capture_as(job, a, &o);
	}
	archive_release(a);
	return r;
}

/* Whether it has removed anything. It leaves err_text() as it is. */
static bool prune_after_failure(const struct job *job, struct archive *a)
{
	char why[ERR_TEXT_MAX];
	uint64_t before;
	bool removed;

	snprintf(why, sizeof(why), "%s", err_text());
	before = archive_list(a) == 0 ? a->pruned : UINT64_MAX;
	if (prune_now(job) != 0)
		program_complain();
	removed = archive_list(a) == 0 && a->pruned > before;
	err_set(0, "%s", why);
	return removed;
}

/* Neither a full disk nor a damaged value may keep it from pruning. */
static int back_up_and_prune(const struct job *job, struct archive *a)
{
	int r;

	do
		r = back_up(job, a);
	while (r == KV_EFULL && prune_after_failure(job, a));
	if (r == KV_EDAMAGED)
		(void)prune_after_failure(job, a);
	return r == 0 && !job->follow ? prune_now(job) : r;
}

static int write_locked(const struct job *job, struct archive *a)
{
	int r = archive_clean(a);

	if (r == 0)
		r = staging_resume(a);
	if (r != 0)
		return r;
	if (job->action == PRUNE)
		return prune_now(job);
	follows = job->follow;
	if (follows && (r = archive_list(a)) == 0)
		r = restore_note_limit_latest(a);
	if (r == 0)
		r = job->prunes ? back_up_and_prune(job, a) : back_up(job, a);
	return r != 0 ? r : restore_note_remove_latest(a);
}

int write_archive(const struct job *job)
{
	struct archive a = job_archive(job);
	bool is_new = access(a.dir, F_OK) != 0;
	int r = job->action == PRUNE ? archive_list_some(&a)
				     : archive_create(&a);
	struct archive_lock lock = {-1, -1};

	if (r == 0)
		r = lock_for_writing(&lock, a.dir);
	if (r == 0) {
		locked_dir = a.dir;
		catch_signals();
		r = write_locked(job, &a);
		locked_dir = NULL;
		if (r != 0 && is_new)
			remove_unused(&lock, &a);
	}
	unlock(&lock);
	archive_release(&a);
	return r;
}
