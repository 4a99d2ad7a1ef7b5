/*
 * kv-serve_demand.c - see kv-serve_demand.h. Each side raises its own flag
 * before it tests the other's, so at least one of them sees the other.
 */
#include "kv-serve_demand.h"
#include "cli/program.h"

#include "base/clock.h"
#include "exec/exec.h"
#include "fs/fs.h"
#include "serve/os/daemon.h"
#include "fs/flags.h"
#include "store/register.h"
#include "store/store.h"

#include <grp.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>

/* The server may still be opening a large store. */
#define EVICT_MS 60000u

/* Nobody rotates the log of a server that cron starts every minute. */
#define LOG_MAX (1 << 20)

/* Attributes of the directory, in decimal: the last explicit server's
 * --history, and when an on-demand server created the store. Both are optional,
 * because not every file system stores attributes. */
#define HISTORY_ATTRIBUTE "user.kv.history"
#define CREATED_ATTRIBUTE "user.kv.created"
#define ATTRIBUTE_MAX 24

/* An older store without keys may be in use for its locks. */
#define PLACEHOLDER_SECONDS 3600u

static bool get_attribute(int dir, const char *name, uint64_t *value)
{
	char text[ATTRIBUTE_MAX] = "";

	if (fgetxattr(dir, name, text, sizeof(text) - 1) <= 0)
		return false;
	*value = strtoull(text, NULL, 10);
	return true;
}

static void set_attribute(int dir, const char *name, uint64_t value)
{
	char text[ATTRIBUTE_MAX];

	(void)snprintf(text, sizeof(text), "%" PRIu64, value);
	fsetxattr(dir, name, text, strlen(text), 0);
}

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

static int open_on_demand(struct server **out, struct server_options *o)
{
	int r, fd = dir_flags_open(o->dir);
	bool creates;

	if (fd < 0 || !dir_flag_raise(fd, DIR_ON_DEMAND) ||
	    (o->dir[0] == '/' && chdir("/") != 0))
		return err_sys(errno, "cannot lock '%s'", o->dir);
	if (dir_flag_is_up(fd, DIR_WANTED))
		return err_set(KV_ELOCKED, "another server is starting");
	o->keeps_history |= get_attribute(fd, HISTORY_ATTRIBUTE, &o->history);
	creates = faccessat(fd, "kv.format", F_OK, 0) != 0;
	o->demand_fd = fd;
	r = become_owner(fd, o->dir);
	if (r == 0)
		r = server_open(out, o);
	if (r == 0 && creates)
		set_attribute(fd, CREATED_ATTRIBUTE, (uint64_t)time(NULL));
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
	umask(077); /* until the socket gets the directory's permissions */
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

int demand_evict(const char *dir)
{
	uint64_t end = clock_monotonic_ms() + EVICT_MS;
	int fd = dir_flags_open(dir);

	if (fd >= 0 && dir_flag_raise(fd, DIR_WANTED))
		while (dir_flag_is_up(fd, DIR_ON_DEMAND) &&
		       clock_monotonic_ms() < end)
			poll(NULL, 0, LOCK_RETRY_MS);
	return fd;
}

/* A subscriber that resumed from a position above 0 would miss the first
 * changes of the next store. */
static bool is_unused(const char *dir, const struct store_options *options)
{
	struct reply reply;
	struct store *store;
	bool unused;

	if (store_open(&store, dir, options) != 0)
		return false;
	store_execute(store, &(struct request){.op = OP_COUNT}, &reply);
	unused = reply.code == 0 && reply.count == 0 &&
		 (store_register_version(store) == 0 ||
		  !store_has_readers(store));
	return store_close(store) == 0 && unused;
}

/* A client that comes before the first start of a node or a front end creates a
 * solo store. This deletes it; in any doubt, it stays and server_open()
 * refuses. */
static int discard_placeholder(int fd, const struct server_options *o)
{
	struct store_options options = {.lock_timeout_ms = 1000};
	uint64_t created;
	int r = 0;

	if (!get_attribute(fd, CREATED_ATTRIBUTE, &created) ||
	    (uint64_t)time(NULL) - created > PLACEHOLDER_SECONDS ||
	    store_lock(&options.fs, o->dir, &options) != 0)
		return 0;
	if (is_unused(o->dir, &options)) {
		o->log(o->log_arg, "warning: discarding the solo store that a "
				   "client created: it has no keys, and its "
				   "locks were not shared with other servers");
		r = store_destroy(options.fs, o->dir);
	}
	fs_unlock(options.fs);
	return r;
}

int demand_take_over(struct server **out, const struct server_options *o)
{
	bool created;
	int fd, r = 0;

	if (o->dir == NULL)
		return server_open(out, o);
	/* The flag needs the directory. server_open() reports a failure. */
	created = fs_mkdir(fs_posix(), o->dir) == 0;
	fd = demand_evict(o->dir);
	if (fd < 0)
		return server_open(out, o);
	if (o->node != NULL || o->rados != NULL)
		r = discard_placeholder(fd, o);
	fremovexattr(fd, CREATED_ATTRIBUTE);
	if (r == 0)
		r = server_open(out, o);
	if (r == 0 && o->keeps_history)
		set_attribute(fd, HISTORY_ATTRIBUTE, o->history);
	else if (r == 0)
		fremovexattr(fd, HISTORY_ATTRIBUTE);
	else if (created)
		rmdir(o->dir); /* only if it is still empty */
	close(fd);
	return r;
}
