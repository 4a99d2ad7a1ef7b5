/*
 * kv-serve_demand.c - see kv-serve_demand.h. Each side raises its own flag
 * before it tests the other's, so at least one of them sees the other.
 */
#include "kv-serve_demand.h"
#include "cli/program.h"

#include "base/process.h"
#include "client/autostart.h"
#include "client/open.h"
#include "cluster/placeholder.h"
#include "fs/flags.h"
#include "fs/turn.h"
#include "serve/os/daemon.h"
#include "store/history_size.h"
#include "store/store.h"

#include <grp.h>
#include <stdcountof.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>

/* Nobody rotates the log of a server that cron starts every minute. */
#define LOG_MAX (1 << 20)

static void append_log(void *path, const char *line)
{
	int fd = fs_open_log(path);
	char stamp[32] = "", text[8 * ERR_TEXT_MAX];
	time_t now = time(NULL);
	struct stat st;
	struct tm tm;

	if (fd < 0)
		return;
	if (gmtime_r(&now, &tm) != NULL)
		(void)strftime(stamp, sizeof(stamp), "%FT%TZ ", &tm);
	if (fstat(fd, &st) == 0 && st.st_size < LOG_MAX)
		dprintf(fd, "%skv-serve: %s\n", stamp,
			message_escape(text, sizeof(text), line));
	close(fd);
}

/* Root serves another user's store as that user, who can then stop the server;
 * unless root may not change its IDs, as in some containers, or that user
 * cannot reach the store by this path. */
static int become_owner(int fd, const char *dir)
{
	gid_t group = getegid();
	struct stat st;
	bool reachable;

	if (geteuid() != 0 || fstat(fd, &st) != 0 || st.st_uid == 0 ||
	    setgroups(0, NULL) != 0 || setgid(st.st_gid) != 0)
		return 0;
	reachable = setresuid(st.st_uid, 0, 0) == 0 &&
		    access(dir, R_OK | W_OK | X_OK) == 0;
	if (setgid(reachable ? st.st_gid : group) != 0 ||
	    setuid(reachable ? st.st_uid : 0) != 0)
		return err_sys(errno, "cannot become the owner of '%s'", dir);
	return 0;
}

/* The limits of the client that started us were not meant for the others. For
 * the hard ones, see client/autostart.h and client/failover.h. */
static void shed_limits(int dir)
{
	static const unsigned resources[] = {
		RLIMIT_AS,    RLIMIT_CPU,    RLIMIT_DATA,
		RLIMIT_FSIZE, RLIMIT_NOFILE, RLIMIT_NPROC,
	};
	struct rlimit limit;

	for (size_t i = 0; i < countof(resources); i++) {
		if (getrlimit(resources[i], &limit) != 0)
			continue;
		limit.rlim_cur = limit.rlim_max;
		(void)setrlimit(resources[i], &limit);
	}
	process_respect_filter();
	if (process_is_limited())
		(void)dir_flag_raise(dir, DIR_LIMITED);
}

/* In a sticky directory, another user's stale socket cannot be removed. Clients
 * find the other name in DIR/lock. */
static const char *choose_socket(int dir, const char *path)
{
	static char own[PATH_MAX];
	struct stat in, st;

	if (fstat(dir, &in) != 0 || !(in.st_mode & S_ISVTX) ||
	    fstatat(dir, STORE_SOCKET, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
	    st.st_uid == geteuid() || in.st_uid == geteuid())
		return NULL;
	snprintf(own, sizeof(own), "%s/" STORE_SOCKET ".%u", path, geteuid());
	return own;
}

static void recall_history(struct server_options *o)
{
	if (!o->keeps_history)
		o->keeps_history = history_size_recall(o->dir, &o->history);
}

static int open_on_demand(struct server **out, struct server_options *o)
{
	int r, fd = dir_flags_open(o->dir);
	bool creates;

	if (fd < 0 || !dir_flag_raise(fd, DIR_ON_DEMAND) ||
	    (o->dir[0] == '/' && chdir("/") != 0))
		return err_sys(errno, "cannot lock '%s'", o->dir);
	if (dir_flag_is_up(fd, DIR_WANTED))
		return err_set(KV_ELOCKED, "another server is starting");
	recall_history(o);
	creates = faccessat(fd, "kv.format", F_OK, 0) != 0;
	o->demand_fd = fd;
	shed_limits(fd);
	r = become_owner(fd, o->dir);
	if (o->socket == NULL)
		o->socket = choose_socket(fd, o->dir);
	if (r == 0)
		r = server_open(out, o);
	if (r == 0 && creates)
		placeholder_mark(fd);
	/* Not a store: clients would retry KV_EUNREACHABLE in vain. */
	return r == KV_EUNREACHABLE ? KV_EUNAVAILABLE : r;
}

int demand_serve(struct server_options *o, char *log_file)
{
	struct server *server = NULL;
	bool is_parent = false;
	struct daemon daemon;
	int r, closed, status = 0;
	sigset_t none;

	o->no_port = true;
	o->log = append_log;
	o->log_arg = log_file;
	o->reopen_log = NULL;
	(void)signal(SIGPIPE, SIG_IGN);
	(void)signal(SIGHUP, SIG_IGN);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	unsetenv("NOTIFY_SOCKET"); /* it is the client's */
	r = daemon_split(&daemon, -1, &is_parent, &status);
	if (is_parent) /* a client retries if the server was killed */
		return r == 0 ? status : program_fail(r);
	if (r == 0)
		r = open_on_demand(&server, o);
	if (r == 0)
		r = daemon_detach(NULL);
	if (r != 0) {
		dprintf(STDOUT_FILENO, "%d %s\n", r, err_text());
		return err_exit_status(r);
	}
	daemon_ready(&daemon);
	r = server_run(server);
	closed = server_close(server);
	if (closed != 0)
		append_log(log_file, err_text());
	return err_exit_status(r != 0 ? r : closed);
}

/* A program may compact the store before it closes it. */
static void await_program(const char *dir)
{
	struct turn turn;

	turn_begin(&turn, dir, false, open_timeout_ms(&(struct kv_options){}));
	while (dir_has_flag(dir, DIR_EMBEDDED) && turn_wait(&turn))
		;
	turn_end(&turn);
}

int demand_take_over(struct server **out, struct server_options *o)
{
	bool created;
	int fd, r = 0;

	if (o->dir == NULL)
		return server_open(out, o);
	/* The flag needs the directory. server_open() reports a failure. */
	created = fs_mkdir(fs_posix(), o->dir) == 0;
	fd = autostart_evict(o->dir);
	if (fd < 0)
		return server_open(out, o);
	await_program(o->dir);
	recall_history(o);
	if (o->node != NULL || o->rados != NULL)
		r = placeholder_discard(o->dir);
	if (r == 1)
		o->log(o->log_arg, PLACEHOLDER_WARNING);
	placeholder_unmark(fd);
	if (r >= 0)
		r = server_open(out, o);
	if (r == 0 && o->keeps_history)
		history_size_remember(o->dir, o->history);
	if (r != 0 && created)
		rmdir(o->dir); /* only if it is still empty */
	close(fd);
	return r;
}
