/*
 * process.c - see process.h.
 *
 * Ancestry comes from /proc/PID/stat, because /proc/PID/task/TID/children is a
 * kernel option.
 */
#include "base/process.h"

#include "base/buf.h"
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
#include <sys/stat.h>
#include <unistd.h>

/* Field numbers of /proc/PID/stat in proc(5). */
enum { FIELD_PARENT = 4, FIELD_GROUP = 5, FIELD_START = 22 };

/* Bounds the walk up the tree. Deeper processes are found by a later scan, once
 * their ancestors have exited. */
#define DEPTH_MAX 1024
/* The value that sigqueue(3) sends: "kv". */
#define TREE_SIGNAL 0x6b76

struct process {
	pid_t pid, parent, group;
	long long start; /* in clock ticks since boot */
	bool alive, stopped;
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
	at += 3;
	for (int i = FIELD_PARENT; i <= FIELD_START; i++)
		fields[i] = strtoll(at, &at, 10);
	p->pid = pid;
	p->parent = (pid_t)fields[FIELD_PARENT];
	p->group = (pid_t)fields[FIELD_GROUP];
	p->start = fields[FIELD_START];
	return true;
}

bool process_can_scan(void)
{
	char self[16] = "";

	return readlink("/proc/self", self, sizeof(self) - 1) >= 0 &&
	       strtol(self, NULL, 10) == getpid();
}

static DIR *open_proc(void)
{
	return process_can_scan() ? opendir("/proc") : NULL;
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

bool process_group_is_alive(pid_t group)
{
	DIR *proc = open_proc();
	struct process p;
	bool found = false;

	if (proc == NULL)
		return false;
	while (!found && next_process(proc, &p))
		found = p.group == group && p.alive;
	closedir(proc);
	return found;
}

static int compare_ages(const void *a, const void *b)
{
	return is_older(b, a) - is_older(a, b);
}

bool process_signal_descendants(int sig,
				bool (*selects)(const void *arg, pid_t pid,
						pid_t group),
				const void *arg)
{
	DIR *proc = open_proc();
	struct buf list = {0};
	struct process p;

	if (proc == NULL)
		return false;
	/* List first, to spare what a signal handler starts for its cleanup. */
	while (next_process(proc, &p))
		if ((sig != SIGCONT || p.stopped) &&
		    (selects == NULL || selects(arg, p.pid, p.group)) &&
		    is_descendant(p, NULL))
			buf_append(&list, &p, sizeof(p));
	closedir(proc);
	/* A shell would start its next command if its child died first. */
	if (list.len != 0)
		qsort(list.data, list.len / sizeof(p), sizeof(p), compare_ages);
	for (size_t at = 0; at < list.len; at += sizeof(p)) {
		memcpy(&p, list.data + at, sizeof(p));
		sigqueue(p.pid, sig, (union sigval){.sival_int = TREE_SIGNAL});
	}
	buf_release(&list);
	return true;
}

bool process_is_tree_signal(const siginfo_t *info)
{
	return info->si_code == SI_QUEUE &&
	       info->si_value.sival_int == TREE_SIGNAL;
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

static bool runs_this_program(long pid)
{
	char path[32];
	struct stat own, other;

	(void)snprintf(path, sizeof(path), "/proc/%ld/exe", pid);
	return stat("/proc/self/exe", &own) == 0 && stat(path, &other) == 0 &&
	       own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

bool process_cgroup_has_no_other_program(void)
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
		if (!runs_this_program(strtol(at, &at, 10)))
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
