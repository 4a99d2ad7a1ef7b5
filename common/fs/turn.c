/*
 * turn.c - see turn.h.
 *
 * A writer that has to wait takes a ticket: a flag above those of the others.
 * Each short period of time has its own range of tickets, and a writer keeps
 * raising its own in the current and the next one. So one that is stopped or
 * frozen drops out of the queue, and returns to its place when it resumes.
 */
#include "fs/turn.h"

#include "base/clock.h"
#include "fs/flags.h"

#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PERIOD_MS 250u
#define TICKETS ((off_t)1 << 32) /* of a period */

/* A turn takes at least this long. */
#define PAUSE_MIN_US 300u
#define PAUSE_MAX_US 20000u
/* The pause grows by this much for each millisecond without progress. */
#define PAUSE_GROWTH_US 50u

/* A server may take this long to open a large store. */
#define OPENING_MAX_MS 90000u

/* The first flag of the current period, or of a later one. */
static off_t period_after(uint64_t periods)
{
	uint64_t n = clock_wall_ms() / PERIOD_MS + periods;

	return DIR_TICKETS + (off_t)(n % (DIR_TICKETS / TICKETS)) * TICKETS;
}

/* Any ticket from `first` to before `end`; or 0. */
static off_t find_ticket(int dir, off_t first, off_t end)
{
	off_t period = period_after(0);
	off_t flag = first < end
			     ? dir_flags_find(dir, period + first, end - first)
			     : 0;

	return flag >= period + first ? flag - period : 0;
}

static void raise_ticket(struct turn *t)
{
	off_t period = period_after(0), last = 0;

	if (t->ticket == 0)
		do
			t->ticket = last + 1;
		while ((last = find_ticket(t->dir, t->ticket, TICKETS)) != 0);
	if (t->period == period)
		return;
	t->period = period;
	dir_flags_lower(t->dir, DIR_TICKETS, period - DIR_TICKETS + 1);
	(void)dir_flag_raise(t->dir, period + t->ticket);
	(void)dir_flag_raise(t->dir, period_after(1) + t->ticket);
}

static bool server_comes_first(int dir)
{
	return dir_flag_is_up(dir, DIR_ON_DEMAND) ||
	       dir_flag_is_up(dir, DIR_WANTED);
}

/* Every writer puts its process ID into DIR/lock. */
static bool has_new_owner(struct turn *t)
{
	uint64_t before = t->owner_ns;
	struct stat st;

	/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions) */
	if (fstatat(t->dir, "lock", &st, AT_SYMLINK_NOFOLLOW) == 0)
		t->owner_ns = (uint64_t)st.st_mtim.tv_sec * 1000000000u +
			      (uint64_t)st.st_mtim.tv_nsec;
	return before != 0 && t->owner_ns != before;
}

void turn_begin(struct turn *t, const char *dir, bool writes,
		unsigned timeout_ms)
{
	uint64_t now = clock_monotonic_ms();

	*t = (struct turn){
		.path = dir,
		.dir = dir != NULL && writes ? dir_flags_open(dir) : -1,
		.writes = writes,
		.timeout_ms = timeout_ms,
		.began_ms = now,
		.deadline_ms = now + timeout_ms,
	};
}

bool turn_has_come(struct turn *t)
{
	off_t other;

	if (!t->writes)
		return true;
	other = find_ticket(t->dir, 1, t->ticket != 0 ? t->ticket : TICKETS);
	t->ahead = other != 0 ? MAX(t->ticket - other, 1) : 0;
	return other == 0 && !server_comes_first(t->dir);
}

bool turn_wait(struct turn *t)
{
	uint64_t now = clock_monotonic_ms(), pause_us;

	if (t->dir < 0 && t->path != NULL)
		t->dir = dir_flags_open(t->path);
	if ((t->writes && has_new_owner(t)) ||
	    (now < t->began_ms + OPENING_MAX_MS &&
	     dir_flag_is_up(t->dir, DIR_OPENING)))
		t->deadline_ms = now + t->timeout_ms;
	if (now >= t->deadline_ms)
		return false;
	if (t->writes)
		raise_ticket(t);
	pause_us = PAUSE_MIN_US * (1 + 2 * (uint64_t)t->ahead) +
		   PAUSE_GROWTH_US * (now + t->timeout_ms - t->deadline_ms);
	usleep((useconds_t)MIN(pause_us, PAUSE_MAX_US));
	return true;
}

void turn_end(struct turn *t)
{
	if (t->dir >= 0)
		close(t->dir);
}

bool turn_is_awaited(const char *dir)
{
	struct turn t;
	bool awaited;

	turn_begin(&t, dir, true, 0);
	awaited = !turn_has_come(&t);
	turn_end(&t);
	return awaited;
}
