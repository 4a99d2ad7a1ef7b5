/*
 * kv-cluster_run.c - kv-cluster run: a temporary cluster for one command.
 *
 * The reaper's child starts the nodes and then becomes the command. So every
 * node is a descendant of the reaper, also one that the command restarts, and
 * the reaper ends them and removes the directory even if this process is
 * killed. The ports stay reserved throughout, for nodes that are down.
 */
#include "cli/program.h"
#include "kv-cluster_parts.h"

#include "cli/reaper.h"

#include <bsd/stdlib.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

struct run {
	struct cluster_job *job;
	struct ports ports;
	char *dir;	  /* absolute */
	sigset_t signals; /* that are blocked and waited for */
	sigset_t mask;	  /* as it was before */
};

/* Only the reaper's child creates the directory, so that a SIGKILL cannot leave
 * it behind. The name is unguessable, and so cannot be taken meanwhile. */
static int name_directory(struct run *run)
{
	const char *named = getenv("TMPDIR");
	const char *tmp = named != NULL && named[0] != '\0' ? named : "/tmp";
	char *parent = realpath(tmp, NULL);
	int r = 0;

	if (parent == NULL ||
	    asprintf(&run->dir, "%s/kv-cluster.%08x%08x", parent, arc4random(),
		     arc4random()) < 0) {
		run->dir = NULL;
		r = err_sys(errno,
			    "cannot create a temporary directory in '%s' "
			    "(TMPDIR)",
			    tmp);
	}
	free(parent);
	return r;
}

/* KV_DIR would conflict with KV_ADDR. */
static int set_environment(const struct run *run)
{
	if (setenv("KV_ADDR", run->job->addresses, 1) != 0 ||
	    setenv("KV_CLUSTER", run->dir, 1) != 0 || unsetenv("KV_DIR") != 0)
		return err_sys(errno, "cannot set the environment");
	return 0;
}

/* In the reaper's child. */
static int start_and_become(void *arg)
{
	struct run *run = arg;
	int r;

	sigprocmask(SIG_SETMASK, &run->mask, NULL);
	unsetenv("KV_TOKEN_FILE"); /* it is meant for another server */
	if (mkdir(run->dir, 0700) == 0)
		r = cluster_create(run->job, &run->ports, NULL);
	else
		r = err_sys(errno, "cannot create '%s' in TMPDIR", run->dir);
	if (r == 0)
		r = set_environment(run);
	if (r != 0)
		return program_fail(r);
	return program_become(run->job->command, -1, &run->mask);
}

/* A node is still running only if an unrelated process restarted it. */
static void clean_up(void *arg)
{
	const struct run *run = arg;
	struct local local;

	if (access(run->dir, F_OK) != 0)
		return;
	if (local_open(&local, run->dir) == 0 &&
	    local_stop(&local, LOCAL_ALL, SIGKILL, run->job->timeout_ms,
		       NULL) != 0)
		program_complain();
	if (local_remove_tree(run->dir) != 0)
		program_complain();
}

static void block_signals(struct run *run)
{
	static const int signals[] = {SIGCHLD, SIGHUP,	SIGINT,	 SIGQUIT,
				      SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};

	sigemptyset(&run->signals);
	for (size_t i = 0; i < sizeof(signals) / sizeof(*signals); i++)
		sigaddset(&run->signals, signals[i]);
	sigprocmask(SIG_BLOCK, &run->signals, &run->mask);
}

/* The command is in our process group, so it gets a terminal's signals too.
 * Only the hangup of a terminal goes to the session leader alone. */
static void forward_signal(const struct run *run, struct reaper *reaper)
{
	siginfo_t info;
	int sig = sigwaitinfo(&run->signals, &info);

	if (sig <= 0 || sig == SIGCHLD)
		return;
	if (info.si_code != SI_KERNEL || sig == SIGALRM ||
	    (sig == SIGHUP && getsid(0) == getpid()))
		reaper_forward_signal(reaper, sig);
}

/* Returns the command's status, as from waitpid(). */
static int supervise(struct run *run)
{
	const struct reaper_command command = {
		.name = run->job->command[0],
		.exec = start_and_become,
		.arg = run,
		.clean_up = clean_up,
	};
	struct reaper reaper;
	enum reaper_event event = reaper_start(&reaper, &command) == 0
					  ? REAPER_IDLE
					  : REAPER_FAILED;

	while (event == REAPER_IDLE || event == REAPER_CHANGED) {
		event = reaper_poll(&reaper);
		if (event == REAPER_IDLE)
			forward_signal(run, &reaper);
	}
	if (event == REAPER_FAILED)
		program_complain();
	if (event == REAPER_FAILED || reaper.killed)
		clean_up(run);
	return event == REAPER_FAILED ? W_EXITCODE(STATUS_CANNOT, 0)
				      : reaper.status;
}

/* A shell ends its script on ^C only if the command died of SIGINT. */
static int die_of(int sig)
{
	sigset_t set;

	prctl(PR_SET_DUMPABLE, 0); /* keep the command's core file */
	(void)signal(sig, SIG_DFL);
	(void)raise(sig);
	sigemptyset(&set);
	sigaddset(&set, sig);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
	return 128 + sig;
}

int cluster_run(struct cluster_job *job)
{
	struct run run = {.job = job};
	int r = ports_choose(&run.ports, cluster_size(job),
			     (unsigned)job->port);
	int status = 0;

	block_signals(&run);
	if (r == 0)
		r = name_directory(&run);
	job->dir = run.dir;
	if (r == 0)
		status = supervise(&run);
	ports_release(&run.ports);
	job->dir = NULL;
	free(run.dir);
	if (r != 0)
		return program_fail(r);
	return WIFSIGNALED(status) ? die_of(WTERMSIG(status))
				   : WEXITSTATUS(status);
}
