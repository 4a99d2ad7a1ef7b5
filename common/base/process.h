/*
 * process.h - find and signal processes through /proc.
 *
 * A scan is not atomic: a process that forks meanwhile can be missed, so repeat
 * it where that matters. Nothing is found if /proc is not mounted or belongs to
 * another PID namespace.
 */
#ifndef BASE_PROCESS_H
#define BASE_PROCESS_H

#include <signal.h>
#include <sys/types.h>

/* Whether /proc shows the caller's PID namespace. */
bool process_can_scan(void);

/* Unlike kill(2) with signal 0, this does not count zombies. */
bool process_group_is_alive(pid_t group);

/* Of a state in /proc/PID/stat. Only such a process is to be sent SIGCONT,
 * which also discards the SIGSTOP of a tracer that is attaching. LeakSanitizer
 * is one, at exit, and then waits for ever. */
static inline bool process_is_stopped(char state)
{
	return state == 'T' || state == 't';
}

/* Sends `sig` to those of the caller's descendants that `selects` returns true
 * for, parents first; SIGCONT only to those that are stopped. NULL selects all.
 * False: there is no /proc to scan. */
bool process_signal_descendants(int sig,
				bool (*selects)(const void *arg, pid_t pid,
						pid_t group),
				const void *arg);
/* Whether an ancestor sent the signal with that function. */
bool process_is_tree_signal(const siginfo_t *info);

/* Sends SIGKILL to the caller's descendants. Unless `oldest` is 0, children
 * older than that process are spared, with their descendants. Returns whether
 * a live process was signalled. */
bool process_kill_descendants(pid_t oldest);

/* Whether the name of its command matches, with FNM_EXTMATCH. */
bool process_is_named(pid_t pid, const char *pattern);

/* Whether all processes in the caller's cgroup (v2) run its executable. False
 * if that is not known. */
bool process_cgroup_has_no_other_program(void);

/* Whether it has a hard limit on memory or file size, or few descriptors. */
bool process_is_limited(void);

/* For a process that has inherited a system call filter, which may kill it for
 * any call that its parent does not make. From now on process_is_filtered()
 * says whether there is one, so that optional calls can be left out. */
void process_respect_filter(void);
bool process_is_filtered(void);

/* The path of the kv-serve beside this program, or else in PATH; to be freed.
 * KV_EUNAVAILABLE: there is none. */
int process_find_server(char **path);

#endif
