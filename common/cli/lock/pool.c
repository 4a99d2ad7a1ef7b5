/*
 * pool.c - kv-queue work -P: several workers under one supervisor.
 *
 * Each worker is a process with its own connection, guard and reaper, so a job
 * that kills its worker harms no other. The workers have their own process
 * groups and get signals only from the supervisor; they die with it. When one
 * ends with an error, the others are drained.
 */
#include "cli/program.h"

#include "cli/lock/parts.h"
#include "cli/terminal.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

struct pool {
	struct each *each;
	int (*work)(void *arg);
	void *arg;
	sigset_t handled;	 /* by the supervisor */
	sigset_t mask;		 /* for the workers */
	bool drained;		 /* they have been signalled */
	pid_t pids[WORKERS_MAX]; /* 0: it has ended */
	unsigned alive;
	struct queue_meter meter;
	int status; /* of the first worker that ended with an error */
};

static void ignore(int sig)
{
	(void)sig;
}

/* These are for the running commands, and must not end an idle worker. Unlike
 * SIG_IGN, a handler is not inherited by the command. */
static void survive(int sig)
{
	const struct sigaction action = {
		.sa_handler = ignore,
		.sa_flags = SA_RESTART,
	};
	struct sigaction old;

	if (sigaction(sig, NULL, &old) == 0 && old.sa_handler != SIG_IGN)
		sigaction(sig, &action, NULL);
}

static int become_worker(struct pool *p, unsigned number, pid_t supervisor)
{
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != supervisor)
		return EXIT_FAILURE;
	setpgid(0, 0);
	meter_redirect(&p->meter);
	survive(SIGUSR1);
	survive(SIGUSR2);
	sigaddset(&p->mask, p->each->drain_signal); /* until it is caught */
	sigprocmask(SIG_SETMASK, &p->mask, NULL);
	p->each->number = number;
	return p->work(p->arg);
}

static void signal_workers(const struct pool *p, int sig)
{
	for (unsigned i = 0; i < p->each->workers; i++)
		if (p->pids[i] != 0)
			kill(p->pids[i], sig);
}

static void drain(struct pool *p, int status)
{
	if (p->status == 0)
		p->status = status;
	p->each->tally->draining = true;
	if (!p->drained)
		signal_workers(p, p->each->drain_signal);
	p->drained = true;
}

static void start(struct pool *p, unsigned number)
{
	pid_t supervisor = getpid(), pid = fork();

	if (pid == 0)
		_exit(become_worker(p, number, supervisor));
	if (pid < 0) {
		err_sys(errno, "cannot start a worker");
		program_complain();
		drain(p, STATUS_CANNOT);
		return;
	}
	p->pids[number] = pid;
	p->alive++;
}

/* A worker that was killed during a job is replaced. That job is in backoff or
 * dead, which limits how often this happens. A forwarded signal ends it for
 * good. */
static void on_exit_of(struct pool *p, unsigned number, int status)
{
	struct tally *tally = p->each->tally;
	bool was_busy = atomic_exchange(&tally->busy[number], false);
	int code = WIFSIGNALED(status) ? 128 + WTERMSIG(status)
				       : WEXITSTATUS(status);

	p->pids[number] = 0;
	p->alive--;
	if (WIFSIGNALED(status) && was_busy && !tally->draining &&
	    !sigismember(&p->handled, WTERMSIG(status))) {
		bool is_last = tally->is_last[number];
		bool halts = p->each->halts && (!p->each->has_tries || is_last);

		fprintf(stderr,
			"%s: a worker was killed by signal %d during a job%s\n",
			program_invocation_short_name, WTERMSIG(status),
			halts ? "" : ": starting another");
		tally->failed = code;
		tally->failures++;
		tally->given_up += is_last;
		tally->halted |= halts;
		if (halts)
			drain(p, 0);
		else
			start(p, number);
	} else if (code != 0 || tally->draining) {
		drain(p, code);
	}
}

static void reap(struct pool *p)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
		for (unsigned i = 0; i < p->each->workers; i++)
			if (p->pids[i] == pid)
				on_exit_of(p, i, status);
}

int pool_run(struct each *each, int (*work)(void *arg), void *arg)
{
	struct pool p = {.each = each, .work = work, .arg = arg};
	const struct timespec tick = {.tv_nsec = 200000000};
	int forwarded = 0, r = meter_begin(&p.meter, each);

	if (r != 0)
		return program_fail(r);
	each->tally = mmap(NULL, sizeof(*each->tally), PROT_READ | PROT_WRITE,
			   MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (each->tally == MAP_FAILED)
		return program_fail(err_sys(errno, "cannot start the workers"));
	tally_init(each->tally);
	(void)signal(SIGCHLD, SIG_DFL); /* SIG_IGN discards exit statuses */
	run_signals(&p.handled);
	sigaddset(&p.handled, each->drain_signal);
	sigprocmask(SIG_BLOCK, &p.handled, &p.mask);
	for (unsigned i = 0; i < each->workers && !each->tally->draining; i++)
		start(&p, i);
	while (p.alive != 0) {
		siginfo_t info;
		int sig = sigtimedwait(&p.handled, &info,
				       p.meter.line.fd >= 0 ? &tick : NULL);

		if (sig == SIGCHLD) {
			reap(&p);
		} else if (sig == each->drain_signal) {
			drain(&p, 0);
		} else if (sig > 0 && !terminal_is_ignored(&info)) {
			signal_workers(&p, sig);
			forwarded = sig;
		}
		meter_update(&p.meter, each);
	}
	if (each->shows_progress)
		meter_end(&p.meter, each);
	terminal_die_of(forwarded);
	if (each->is_batch) { /* another round may follow */
		survive(each->drain_signal);
		sigprocmask(SIG_SETMASK, &p.mask, NULL);
	}
	return p.status != 0 ? p.status : each_status(each);
}
