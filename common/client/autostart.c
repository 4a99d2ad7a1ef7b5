/*
 * autostart.c - see autostart.h. Clients that start servers at the same time
 * need no coordination: one server gets the store's lock, and the others exit.
 */
#include "client/autostart.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/process.h"
#include "client/dir_server.h"
#include "fs/flags.h"
#include "peer/members.h"
#include "store/store.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* How long an explicit server that took over may stay away for a restart. It is
 * less than the third of the default lease in which a holder has to renew. */
#define RESTART_MS 2000u

/* Several times what an idle on-demand server needs to stop listening. */
#define YIELD_MS 250u

/* The server may still be opening a large store. */
#define EVICT_MS 60000u

static _Atomic enum {
	DISABLED,    /* also if the first server was an explicit one */
	UNCONNECTED, /* to DISABLED or ON_DEMAND */
	ON_DEMAND,   /* to REPLACED */
	REPLACED,    /* by an explicit server; to ON_DEMAND */
} state;
static _Atomic uint64_t missing_since_ms; /* the explicit server; or 0 */
static bool enabled; /* a forked child keeps its parent's state */

bool autostart_is_enabled(void)
{
	return enabled;
}

void autostart_enable(void)
{
	if (!enabled)
		state = UNCONNECTED;
	enabled = true;
}

bool autostart_is_used(void)
{
	return state == ON_DEMAND || state == REPLACED;
}

static bool has_file(int dir, const char *name)
{
	return faccessat(dir, name, F_OK, 0) == 0;
}

static bool is_clustered(int dir)
{
	return has_file(dir, "nodes") || has_file(dir, "kv.raft") ||
	       has_file(dir, "kv.pulse") || has_file(dir, "kv.rados");
}

static bool test_dir(const char *path, bool (*test)(int dir))
{
	int dir =
		path != NULL && autostart_is_used() ? dir_flags_open(path) : -1;
	bool result = dir >= 0 && test(dir);

	if (dir >= 0)
		close(dir);
	return result;
}

bool autostart_met_cluster(const char *dir)
{
	return test_dir(dir, is_clustered);
}

bool autostart_is_delayed(const char *dir)
{
	return test_dir(dir, dir_pauses_leases);
}

static bool may_start(int dir)
{
	uint64_t now = clock_monotonic_ms();

	if (state == REPLACED && missing_since_ms == 0)
		missing_since_ms = now;
	if (state == REPLACED && now < missing_since_ms + RESTART_MS)
		return false;
	if (dir_flag_is_up(dir, DIR_ON_DEMAND) ||
	    dir_flag_is_up(dir, DIR_WANTED))
		return false;
	/* A node has the last two even before its first start. */
	if (is_clustered(dir) || has_file(dir, "members") ||
	    has_file(dir, "secret"))
		return false;
	/* A store that was removed under a client stays removed. */
	return state == UNCONNECTED || has_file(dir, "kv.format");
}

/* Returns once the server listens or has failed. A failure arrives on its
 * standard output as "CODE TEXT", since the caller may be ignoring SIGCHLD. */
static int run_server(char *path, char *dir)
{
	char *argv[] = {path, (char[]){"--on-demand"}, (char[]){"-d"}, dir,
			NULL};
	char report[ERR_TEXT_MAX] = "", *text = report;
	posix_spawn_file_actions_t actions;
	int ends[2], e, code = 0;
	pid_t pid = 0;

	if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
		return err_sys(errno, "cannot run '%s'", path);
	posix_spawn_file_actions_init(&actions);
	e = posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
	if (e == 0)
		e = posix_spawn_file_actions_adddup2(&actions, ends[1],
						     STDERR_FILENO);
	if (e == 0)
		e = posix_spawn(&pid, path, &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	while (e == 0 && waitpid(pid, NULL, 0) < 0 && errno == EINTR)
		;
	if (read(ends[0], report, sizeof(report) - 1) > 0)
		code = (int)strtol(report, &text, 10);
	close(ends[0]);
	close(ends[1]);
	if (e != 0)
		return err_sys(e, "cannot run '%s'", path);
	if (report[0] == '\0')
		return 0;
	text += strspn(text, " ");
	return err_set(code >= 0 || code == KV_ELOCKED ? KV_EUNREACHABLE : code,
		       "cannot start a server: %.*s", (int)strcspn(text, "\n"),
		       text);
}

static int start(const struct address *a)
{
	char *path;
	int r;

	/* Its owner's server may be about to start. */
	if (access(a->dir, W_OK) != 0)
		return err_set(KV_EUNREACHABLE,
			       "no server is running for '%s', and none can be "
			       "started: %s",
			       a->dir, strerror(errno));
	if (!a->upgrades && store_needs_upgrade(a->dir))
		return err_set(KV_EUNREACHABLE,
			       "'%s' has an older format: upgrade it with "
			       "'kv-serve -d DIR'",
			       a->dir);
	if (process_find_server(&path) != 0)
		return KV_EUNREACHABLE; /* err_text() says more */
	r = run_server(path, a->dir);
	free(path);
	return r;
}

/* Whether to wait for an explicit server that is taking over. That has a limit,
 * because a busy on-demand server may stay for long. */
static bool may_yield(int dir)
{
	uint64_t now = clock_monotonic_ms();

	if (!dir_flag_is_up(dir, DIR_WANTED) ||
	    !dir_flag_is_up(dir, DIR_ON_DEMAND))
		return false;
	if (missing_since_ms == 0)
		missing_since_ms = now;
	return now < missing_since_ms + YIELD_MS;
}

/* A server without the flag is explicit, or was killed a moment ago. In that
 * case DIR/lock has no owner, or the connection has ended. */
static bool is_explicit(const char *dir, int fd)
{
	char *address = NULL;
	bool result = !dir_has_flag(dir, DIR_ON_DEMAND) &&
		      store_find_server(dir, &address) == 0 &&
		      address != NULL &&
		      poll(&(struct pollfd){.fd = fd}, 1, 0) == 0;

	free(address);
	return result;
}

static void note_server(const char *dir, int fd)
{
	missing_since_ms = 0;
	if (!is_explicit(dir, fd))
		state = ON_DEMAND;
	else
		state = autostart_is_used() ? REPLACED : DISABLED;
}

/* A local cluster has replaced the store; see cluster/placeholder.h. */
static int connect_node(const char *dir, uint64_t deadline_ms, int *fd)
{
	struct members nodes;
	char path[PATH_MAX];
	int r = KV_EUNREACHABLE;

	snprintf(path, sizeof(path), "%s/nodes", dir);
	if (members_read(&nodes, path) != 0)
		return r;
	for (unsigned i = 0; i < nodes.n && r == KV_EUNREACHABLE; i++) {
		snprintf(path, sizeof(path), "%s/%s", dir, nodes.list[i].name);
		r = dir_server_connect(path, deadline_ms, fd);
	}
	return r;
}

static int connect_unlimited(const struct address *a, uint64_t deadline_ms,
			     int *fd)
{
	int r = dir_server_connect(a->dir, deadline_ms, fd);

	if (r != 0 || state == DISABLED || !(a->needs_server || a->writes) ||
	    !dir_has_flag(a->dir, DIR_LIMITED) || process_is_limited())
		return r;
	close(*fd);
	*fd = -1;
	(void)autostart_replace(a->dir);
	return dir_server_connect(a->dir, deadline_ms, fd);
}

int autostart_connect(const struct address *a, uint64_t deadline_ms, int *fd)
{
	int dir, r = connect_unlimited(a, deadline_ms, fd);

	if (state == DISABLED || !a->needs_server)
		return r;
	if (r != 0 && a->creates && state == UNCONNECTED &&
	    mkdir(a->dir, 0700) != 0 && errno != EEXIST)
		return err_set(
			r, "cannot create '%s': %s%s", a->dir, strerror(errno),
			errno == ENOENT ? STORE_HOW_TO_CREATE_PARENTS : "");
	dir = dir_flags_open(a->dir);
	if (dir < 0)
		return r == 0 ? 0
			      : err_set(r, "cannot open the store '%s': %s%s",
					a->dir, strerror(errno),
					errno == ENOENT ? STORE_HOW_TO_CREATE
							: "");
	if (r == KV_EUNREACHABLE && may_start(dir) && (r = start(a)) == 0)
		r = dir_server_connect(a->dir, deadline_ms, fd);
	/* A script that has just started an explicit server expects its port
	 * and its users, so that server wins a tie. */
	if (r == 0 && state == UNCONNECTED && may_yield(dir)) {
		close(*fd);
		*fd = -1;
		r = err_set(KV_EUNREACHABLE, "a server for '%s' is starting",
			    a->dir);
	}
	if (r == 0)
		note_server(a->dir, *fd);
	else if (a->is_adopted && has_file(dir, "nodes"))
		r = connect_node(a->dir, deadline_ms, fd);
	close(dir);
	return r;
}

bool autostart_adopt(struct address *a, int fd)
{
	if (a->dir == NULL || (!autostart_is_used() && is_explicit(a->dir, fd)))
		return false;
	if (state == UNCONNECTED)
		state = ON_DEMAND;
	a->needs_server = a->is_adopted = true;
	return true;
}

int autostart_evict(const char *dir)
{
	uint64_t end = clock_monotonic_ms() + EVICT_MS;
	int fd = dir_flags_open(dir);

	if (fd >= 0 && dir_flag_raise(fd, DIR_WANTED))
		while (dir_flag_is_up(fd, DIR_ON_DEMAND) &&
		       clock_monotonic_ms() < end)
			poll(NULL, 0, LOCK_RETRY_MS);
	return fd;
}

bool autostart_start(const char *dir)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s", dir);
	return state != DISABLED && start(&(struct address){.dir = path}) == 0;
}

/* Our own flag keeps the other clients from starting a server first. */
bool autostart_replace(const char *dir)
{
	int fd = state != DISABLED ? autostart_evict(dir) : -1;
	bool started;

	if (fd < 0)
		return false;
	(void)dir_flag_raise(fd, DIR_ON_DEMAND);
	dir_flags_lower(fd, DIR_WANTED, 1);
	started = autostart_start(dir);
	close(fd);
	return started;
}
