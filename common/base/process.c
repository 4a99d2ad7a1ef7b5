/*
 * process.c - see process.h.
 *
 * Ancestry comes from /proc/PID/stat, because /proc/PID/task/TID/children is a
 * kernel option.
 */
#include "base/process.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

/* Field numbers of /proc/PID/stat in proc(5). */
enum { FIELD_PARENT = 4, FIELD_GROUP = 5, FIELD_FLAGS = 9, FIELD_START = 22 };
#define FLAG_NO_EXEC 0x40 /* it has forked, and executed nothing */

/* Bounds the walk up the tree. Deeper processes are found by a later scan, once
 * their ancestors have exited. */
#define DEPTH_MAX 1024
/* For a shell to start the rest of a pipeline, and to begin waiting. */
#define SETTLE_MS 100u

struct process {
	pid_t pid, parent, group;
	long long start; /* in clock ticks since boot */
	bool alive, stopped, busy, has_executed;
};

/* The start of a file, with a NUL; empty if it cannot be read. */
static void read_text(const char *path, char *text, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, text, size - 1) : 0;

	if (fd >= 0)
		close(fd);
	text[n > 0 ? n : 0] = '\0';
}

static bool read_process(pid_t pid, struct process *p)
{
	long long fields[FIELD_START + 1];
	char path[32], text[1024], *at;

	(void)snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	read_text(path, text, sizeof(text));
	at = strrchr(text, ')'); /* the name can contain any character */
	if (at == NULL || strlen(at) < 3)
		return false;
	p->alive = at[2] != 'Z' && at[2] != 'X';
	p->stopped = process_is_stopped(at[2]);
	p->busy = at[2] == 'R' || at[2] == 'D';
	at += 3;
	for (int i = FIELD_PARENT; i <= FIELD_START; i++)
		fields[i] = strtoll(at, &at, 10);
	p->pid = pid;
	p->parent = (pid_t)fields[FIELD_PARENT];
	p->group = (pid_t)fields[FIELD_GROUP];
	p->has_executed = !(fields[FIELD_FLAGS] & FLAG_NO_EXEC);
	p->start = fields[FIELD_START];
	return true;
}

static DIR *open_proc(void)
{
	char self[16] = "";

	if (readlink("/proc/self", self, sizeof(self) - 1) < 0 ||
	    strtol(self, NULL, 10) != getpid())
		return NULL;
	return opendir("/proc");
}

static bool next_process(DIR *proc, struct process *p)
{
	const struct dirent *entry;

	while ((entry = readdir(proc)) != NULL) {
		pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

		if (pid > 0 && read_process(pid, p))
			return true;
	}
	return false;
}

static bool is_older(const struct process *a, const struct process *b)
{
	return a->start != b->start ? a->start < b->start : a->pid < b->pid;
}

static bool is_descendant(struct process p, const struct process *oldest)
{
	pid_t self = getpid();

	for (int depth = 0; depth < DEPTH_MAX; depth++) {
		if (p.parent == self)
			return oldest == NULL || !is_older(&p, oldest);
		if (p.parent <= 1 || !read_process(p.parent, &p))
			break;
	}
	return false;
}

bool process_is_descendant(pid_t pid)
{
	struct process p;

	return read_process(pid, &p) && is_descendant(p, NULL);
}

static bool group_has_member(pid_t group, bool busy)
{
	DIR *proc = open_proc();
	struct process p;
	bool found = false;

	if (proc == NULL)
		return false;
	while (!found && next_process(proc, &p))
		found = p.group == group && (busy ? p.busy : p.alive);
	closedir(proc);
	return found;
}

bool process_group_is_alive(pid_t group)
{
	return group_has_member(group, false);
}

bool process_group_is_busy(pid_t group)
{
	return group_has_member(group, true);
}

/* Repeats `look` while it returns -1, for "not known yet". */
static int settle(int (*look)(const char *), const char *pattern)
{
	uint64_t end = clock_monotonic_ms() + SETTLE_MS;
	int found;

	while ((found = look(pattern)) < 0 && clock_monotonic_ms() < end)
		usleep(1000);
	return found;
}

static bool is_ancestor_or_self(pid_t pid)
{
	struct process p = {.parent = getpid()};

	while (p.parent != pid && read_process(p.parent, &p))
		continue;
	return p.parent == pid;
}

static int find_neighbour(const char *pattern)
{
	DIR *proc = open_proc();
	struct process p;
	int found = read_process(getppid(), &p) && p.busy ? -1 : 0;

	if (proc == NULL)
		return -1;
	while (found != 1 && next_process(proc, &p)) {
		if (p.group != getpgrp() || !p.alive ||
		    is_ancestor_or_self(p.pid) || is_descendant(p, NULL))
			continue;
		if (!p.has_executed && (p.busy || found < 0))
			found = -1;
		else if (process_is_named(p.pid, pattern))
			found = 1;
	}
	closedir(proc);
	return found;
}

int process_find_neighbour(const char *pattern)
{
	return settle(find_neighbour, pattern);
}

static int callers_sleep_in(const char *functions)
{
	struct process p = {.parent = getppid()};
	char path[32], text[64];

	while (read_process(p.parent, &p) && p.group == getpgrp()) {
		(void)snprintf(path, sizeof(path), "/proc/%d/wchan",
			       (int)p.pid);
		read_text(path, text, sizeof(text));
		if (fnmatch(functions, text, FNM_EXTMATCH) != 0)
			return p.busy || text[0] == '0' ? -1 : 0;
	}
	return 1;
}

bool process_callers_wait(void)
{
	return settle(callers_sleep_in, "*@(do_wait|pipe_|sigsuspend)*") > 0;
}

void process_terminate_descendants(pid_t spared_group)
{
	DIR *proc = open_proc();
	struct buf list = {0};
	struct process p;

	if (proc == NULL)
		return;
	/* List first, to spare what a signal handler starts for its cleanup. */
	while (next_process(proc, &p))
		if ((spared_group == 0 || p.group != spared_group) &&
		    is_descendant(p, NULL))
			buf_append(&list, &p, sizeof(p));
	closedir(proc);
	for (size_t at = 0; at < list.len; at += sizeof(p)) {
		memcpy(&p, list.data + at, sizeof(p));
		sigqueue(p.pid, SIGTERM, (union sigval){0});
		if (p.stopped)
			kill(p.pid, SIGCONT);
	}
	buf_release(&list);
}

bool process_kill_descendants(pid_t oldest)
{
	struct process p, first = {0};
	bool found = false;
	DIR *proc;

	if (oldest != 0 && !read_process(oldest, &first))
		return false;
	proc = open_proc();
	if (proc == NULL)
		return false;
	/* Zombies too: their other threads may still run. */
	while (next_process(proc, &p))
		if (is_descendant(p, &first) && kill(p.pid, SIGKILL) == 0)
			found = found || p.alive;
	closedir(proc);
	return found;
}

/* 1: "DIR/kv-serve" can be run. 0: it cannot. Or KV_ENOMEM. */
static int try_dir(const char *dir, size_t len, char **path)
{
	if (asprintf(path, "%.*s/kv-serve", (int)len, dir) < 0)
		return err_set(KV_ENOMEM, "out of memory");
	if (access(*path, X_OK) == 0)
		return 1;
	free(*path);
	return 0;
}

int process_find_server(char **path)
{
	char self[4096];
	ssize_t n = readlink("/proc/self/exe", self, sizeof(self));
	const char *slash = n > 0 ? memrchr(self, '/', (size_t)n) : NULL;
	const char *dirs = getenv("PATH");
	int r = slash != NULL ? try_dir(self, (size_t)(slash - self), path) : 0;

	while (r == 0 && dirs != NULL && *dirs != '\0') {
		size_t len = strcspn(dirs, ":");

		r = try_dir(dirs, len, path);
		dirs += len + (dirs[len] == ':');
	}
	if (r == 1)
		return 0;
	*path = NULL;
	return r != 0 ? r
		      : err_set(KV_EUNAVAILABLE,
				"cannot find kv-serve in this program's "
				"directory or in PATH");
}

bool process_is_named(pid_t pid, const char *pattern)
{
	char path[32], text[32];

	(void)snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
	read_text(path, text, sizeof(text));
	text[strcspn(text, "\n")] = '\0';
	return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

bool process_cgroup_has_only(const char *name)
{
	static const char *const mounts[] = {"", "/unified"}; /* of systemd */
	char groups[PATH_MAX] = "\n", path[PATH_MAX], pids[512] = "", *at;
	const char *group;

	read_text("/proc/self/cgroup", groups + 1, sizeof(groups) - 1);
	group = strstr(groups, "\n0::");
	for (size_t i = 0; group != NULL && i < 2 && pids[0] == '\0'; i++) {
		(void)snprintf(path, sizeof(path),
			       "/sys/fs/cgroup%s%.*s/cgroup.procs", mounts[i],
			       (int)strcspn(group + 4, "\n"), group + 4);
		read_text(path, pids, sizeof(pids));
	}
	for (at = pids; *at != '\0'; at += strspn(at, "\n"))
		if (!process_is_named((pid_t)strtol(at, &at, 10), name))
			return false;
	return at != pids;
}

static bool is_below(unsigned resource, rlim_t ample)
{
	struct rlimit limit;

	return getrlimit(resource, &limit) == 0 && limit.rlim_max < ample;
}

bool process_is_limited(void)
{
	return is_below(RLIMIT_AS, RLIM_INFINITY) ||
	       is_below(RLIMIT_DATA, RLIM_INFINITY) ||
	       is_below(RLIMIT_FSIZE, RLIM_INFINITY) ||
	       is_below(RLIMIT_NOFILE, 1024);
}

static bool filtered;

void process_respect_filter(void)
{
	filtered = prctl(PR_GET_SECCOMP) > 0;
}

bool process_is_filtered(void)
{
	return filtered;
}
