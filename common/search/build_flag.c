/*
 * build_flag.c - one reader of a directory builds the index, and the others
 * wait.
 *
 * The builder raises a flag (fs/flags.h) whose position is the current time,
 * and moves it after each step. Only recent flags count, so a builder that is
 * stopped loses its lease. This only saves work: two that build at once, or an
 * older release, get the same answers.
 *
 * A search that only filters never waits.
 */
#include "base/clock.h"
#include "fs/flags.h"
#include "fs/sharing.h"
#include "search/engine.h"

#include <poll.h>

#define LEASE_MS 1000 /* a step takes about 50 ms */
#define POLL_MS 10
#define TIMES (DIR_INDEXERS / 2)

static off_t flag_now(void)
{
	return DIR_INDEXERS + (off_t)(clock_wall_ms() % TIMES);
}

bool build_flag_is_up(const struct engine *e)
{
	return dir_flags_find(fs_flags(e->setup.home.fs), flag_now() - LEASE_MS,
			      2 * (off_t)LEASE_MS) > 0;
}

static void move_flag(int dir, off_t flag)
{
	if (dir_flag_raise(dir, flag) && flag % TIMES != 0)
		dir_flags_lower(dir, flag - flag % TIMES, flag % TIMES);
}

void build_flag_renew(const struct engine *e)
{
	if (e->has_build_flag)
		move_flag(fs_flags(e->setup.home.fs), flag_now());
}

static bool waits(const struct engine *e, const struct search_query *q)
{
	return e->wait_until_ms != NULL && !search_only_filters(q) &&
	       clock_monotonic_ms() < *e->wait_until_ms && build_flag_is_up(e);
}

int build_flag_take(struct engine *e, const struct search_query *q)
{
	const struct secondary_home *home = &e->setup.home;

	if (waits(e, q)) {
		while (waits(e, q) && poll(NULL, 0, POLL_MS) == 0)
			if (e->progress != NULL)
				e->progress(e->progress_arg, 0, 0);
		e->wanted = false; /* or closing would merge old files */
		return err_set(KV_ELOCKED, "the search index has changed");
	}
	e->has_build_flag =
		home->is_snapshot && engine_may_write(e, e->batch) &&
		faccessat(fs_flags(home->fs), ".", W_OK, AT_EACCESS) == 0;
	build_flag_renew(e);
	return 0;
}

void build_flag_end(struct engine *e)
{
	if (!e->has_build_flag)
		return;
	jobs_wind_up(e);
	dir_flags_lower(fs_flags(e->setup.home.fs), DIR_INDEXERS, DIR_INDEXERS);
	e->has_build_flag = false;
}
