/*
 * guard.c - see parts.h.
 *
 * A killed process cannot release its lock, and a server cannot tell a dead
 * client from a broken network. So the guard waits for a pipe to close, and
 * then releases the lock; a job whose command was running has failed. The
 * reaper (cli/reaper.h) holds that pipe open until it has ended the command's
 * descendants. In case the reaper was killed too, the closing of the pipe kills
 * the command's process group (F_SETOWN).
 *
 * A kernel timer kills kv-lock when the lease expires, even if it is stopped.
 */
#include "cli/program.h"

#include "base/process.h"
#include "cli/lock/parts.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/mman.h>

static void wait_a_moment(void)
{
	const struct timespec moment = {.tv_nsec = 1000000};

	nanosleep(&moment, NULL);
}

/* Returns when nobody of the group is left, or the lock's time is over. */
static void end_group(pid_t group, uint64_t ttl_ms)
{
	uint64_t until = lock_clock_ms() + ttl_ms;

	while (kill(-group, SIGKILL) == 0 && process_group_is_alive(group) &&
	       lock_clock_ms() < until)
		wait_a_moment();
}

int guard_leave(const struct board *board, kv *db,
		const struct client_lock *lock)
{
	uint64_t now = lock_clock_ms(), until = board->hold_ms;

	return now < until ? lock_leave_after(db, lock, until - now)
			   : lock_leave(db, lock);
}

static void give_back(const struct board *board, const struct kv_options *where,
		      const struct client_lock *lock, bool was_running)
{
	kv *db;

	if (kv_open(&db, where) != 0)
		return;
	if (was_running && board->hold_ms == 0)
		(void)lock_report_death(db, lock);
	else if (guard_leave(board, db, lock) == KV_EUSAGE)
		(void)lock_leave(db, lock); /* the server cannot hold it */
	kv_close(db);
}

static void watch(int fd, const struct board *board,
		  const struct kv_options *where,
		  const struct client_lock *lock)
{
	struct pollfd end = {.fd = fd};
	pid_t last;

	while (poll(&end, 1, -1) < 0 && errno == EINTR)
		;
	last = board->group;
	if (last == GUARD_NOTHING)
		return;
	if (last != GUARD_LOCK)
		end_group(last, lock->ttl_ms);
	give_back(board, where, lock, last != GUARD_LOCK);
}

/* The holder counts as alive until the guard has ended the command. */
static void close_all_but(int life_fd)
{
	for (int fd = STDOUT_FILENO; fd < life_fd; fd++)
		close(fd);
	closefrom(life_fd >= 0 ? life_fd + 1 : STDOUT_FILENO);
}

int guard_start(const struct kv_options *where, const struct client_lock *lock,
		struct guard *guard)
{
	struct sigevent kill_us = {
		.sigev_notify = SIGEV_SIGNAL,
		.sigev_signo = SIGKILL,
	};
	int ends[2];
	pid_t pid;

	guard->board = mmap(NULL, sizeof(*guard->board), PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (guard->board == MAP_FAILED || pipe2(ends, O_CLOEXEC) != 0)
		return err_sys(errno, "cannot start the lock watchdog");
	if (timer_create(CLOCK_BOOTTIME, &kill_us, &guard->timer) != 0 ||
	    fcntl(ends[0], F_SETSIG, SIGKILL) != 0 ||
	    fcntl(ends[0], F_SETFL, O_ASYNC) != 0)
		return err_sys(errno, "cannot start the lock watchdog");
	guard->fd = ends[0];
	guard->board->group = GUARD_LOCK;
	pid = fork();
	if (pid < 0)
		return err_sys(errno, "cannot start the lock watchdog");
	if (pid == 0) {
		/* Nobody is to wait for this process, nor to end it with the
		 * others. */
		setsid();
		signal(SIGTERM, SIG_IGN); /* from an outer kv-lock */
		if (dup2(ends[0], STDIN_FILENO) < 0)
			_exit(EXIT_FAILURE);
		close_all_but(guard->life_fd);
		program_begin();
		watch(STDIN_FILENO, guard->board, where, lock);
		_exit(EXIT_SUCCESS);
	}
	return 0;
}

void guard_tell(const struct guard *guard, pid_t what)
{
	fcntl(guard->fd, F_SETOWN, what > 0 ? -what : 0);
	guard->board->group = what;
}

void guard_until(const struct guard *guard, uint64_t when_ms)
{
	const struct itimerspec when = {
		.it_value.tv_sec = (time_t)(when_ms / 1000),
		.it_value.tv_nsec = (long)(when_ms % 1000) * 1000000,
	};

	timer_settime(guard->timer, TIMER_ABSTIME, &when, NULL);
}
