/*
 * local.c - see local.h: the files, then the processes.
 */
#include "cluster/local.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/input.h"
#include "base/parse.h"
#include "base/process.h"
#include "cli/out.h"
#include "client/dir_server.h"
#include "client/open.h"
#include "client/transport.h"
#include "fs/fs.h"
#include "txn/request.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECRET_BYTES 32

static const char *const mode_names[] = {
	[LOCAL_PRIMARY] = "raft",
	[LOCAL_MASTERLESS] = "masterless",
	[LOCAL_SOLO] = "solo",
};

const char *local_mode_name(enum local_mode mode)
{
	return mode_names[mode];
}

bool local_mode_parse(const char *name, enum local_mode *mode)
{
	for (size_t i = 0; i < countof(mode_names); i++) {
		if (strcmp(name, mode_names[i]) == 0) {
			*mode = (enum local_mode)i;
			return true;
		}
	}
	return false;
}

static char *path_of(const char *dir, const char *name)
{
	char *path;

	if (asprintf(&path, "%s/%s", dir, name) >= 0)
		return path;
	err_set(KV_ENOMEM, "out of memory");
	return NULL;
}

char *local_path(const struct local *l, const char *name)
{
	return path_of(l->dir, name);
}

/* Writes a new file beside the old one and puts it in its place. */
static int write_file(const char *dir, const char *name, const struct buf *text)
{
	char *path = path_of(dir, name), *tmp = path_of(dir, "new.tmp");
	struct out out;
	int fd, r = KV_ENOMEM;

	if (path == NULL || tmp == NULL)
		goto done;
	fd = open(tmp, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0) {
		r = err_sys(errno, "cannot write '%s'", tmp);
		goto done;
	}
	out_init(&out, fd, tmp);
	r = out_put(&out, text->data, text->len);
	if (r == 0)
		r = out_close(&out);
	else
		(void)out_close(&out);
	if (r == 0 && rename(tmp, path) != 0)
		r = err_sys(errno, "cannot write '%s'", path);
done:
	free(path);
	free(tmp);
	return r;
}

static int write_members(const char *dir, const char *name,
			 const struct members *m)
{
	struct buf text;
	int r;

	buf_init(&text);
	for (unsigned i = 0; i < m->n; i++)
		buf_printf(&text, "%s=%s\n", m->list[i].name,
			   m->list[i].address);
	r = buf_failed(&text) ? err_set(KV_ENOMEM, "out of memory")
			      : write_file(dir, name, &text);
	buf_release(&text);
	return r;
}

static int write_mode(const char *dir, const char *mode)
{
	struct buf text;
	int r;

	buf_init(&text);
	buf_printf(&text, "%s\n", mode);
	r = buf_failed(&text) ? err_set(KV_ENOMEM, "out of memory")
			      : write_file(dir, "mode", &text);
	buf_release(&text);
	return r;
}

static int write_secret(const char *dir)
{
	unsigned char bytes[SECRET_BYTES];
	struct buf text;
	int r;

	arc4random_buf(bytes, sizeof(bytes));
	buf_init(&text);
	for (size_t i = 0; i < sizeof(bytes); i++)
		buf_printf(&text, "%02x", bytes[i]);
	buf_append_char(&text, '\n');
	r = buf_failed(&text) ? err_set(KV_ENOMEM, "out of memory")
			      : write_file(dir, "secret", &text);
	buf_release(&text);
	return r;
}

/* Keeps the first entry that an empty volume would not have. */
static void note_other(void *arg, const char *name)
{
	char *other = arg, shown[KEY_TEXT_MAX];

	if (other[0] == '\0' && !fs_is_volume_entry(name))
		snprintf(other, KEY_TEXT_MAX, "%s",
			 key_text(slice_str(name), shown));
}

static int make_dir(const char *dir)
{
	char other[KEY_TEXT_MAX] = "";
	int r;

	if (mkdir(dir, 0700) == 0)
		return 0;
	if (errno != EEXIST)
		return err_sys(errno, "cannot create '%s'", dir);
	r = fs_list(fs_posix(), dir, note_other, other);
	if (r != 0 || other[0] != '\0')
		return err_set(KV_EUSAGE,
			       "'%s' already exists and is not a cluster "
			       "directory (%s%s%s): specify another with -d",
			       dir, r != 0 ? "" : "it contains '",
			       r != 0 ? strerror(-r) : other,
			       r != 0 ? "" : "'");
	/* It will hold the secret. A mount point cannot be replaced, and may
	 * belong to somebody else. */
	if (rmdir(dir) == 0 && mkdir(dir, 0700) != 0 && errno != EEXIST)
		return err_sys(errno, "cannot create '%s'", dir);
	return 0;
}

/* Of two processes that create a cluster in one directory, one succeeds. */
static int claim_dir(const char *dir)
{
	char *path = path_of(dir, "secret");
	int fd, r = 0;

	if (path == NULL)
		return KV_ENOMEM;
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd >= 0)
		close(fd);
	else if (errno == EEXIST || errno == ENOENT) /* see make_dir() */
		r = err_set(KV_EUSAGE,
			    "another process is creating a cluster in '%s'",
			    dir);
	else
		r = err_sys(errno, "cannot write '%s'", path);
	free(path);
	return r;
}

static int remove_entry(const char *path, const struct stat *st, int type,
			struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path) == 0 || errno == ENOENT ? 0 : -1;
}

int local_remove_tree(const char *path)
{
	if (nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) !=
		    0 &&
	    errno != ENOENT)
		return err_sys(errno, "cannot remove '%s'", path);
	return 0;
}

static int remove_named(const char *dir, const char *name)
{
	char *path = path_of(dir, name);
	int r = path != NULL ? local_remove_tree(path) : KV_ENOMEM;

	free(path);
	return r;
}

int local_add_option(struct buf *options, const char *option)
{
	static const char *const own[] = {
		"dir",	"port", "node",	 "members", "cluster", "mode",
		"join", "stop", "check", "help",    "version"};
	size_t name = strcspn(option, "= ");

	if (strncmp(option, "--", 2) != 0 || name == 2 ||
	    strchr(option, '\n') != NULL)
		return err_set(KV_EUSAGE,
			       "invalid --option '%s': expected one long "
			       "option of kv-serve, such as --max-memory=1G",
			       option);
	for (size_t i = 0; i < countof(own); i++)
		if (slice_eq(slice_of(option + 2, name - 2), slice_str(own[i])))
			return err_set(KV_EUSAGE,
				       "--%s cannot be passed to the nodes",
				       own[i]);
	if (slice_eq(slice_of(option, name), slice_str("--users")) &&
	    getenv("KV_TOKEN_FILE") == NULL)
		return err_set(KV_EUSAGE,
			       "with --users, authentication is required: set "
			       "KV_TOKEN_FILE to an admin's token");
	buf_printf(options, "%.*s%s%s\n", (int)name, option,
		   option[name] != '\0' ? "=" : "",
		   option + name + (option[name] != '\0'));
	return buf_failed(options) ? err_set(KV_ENOMEM, "out of memory") : 0;
}

int local_save_options(const struct local *l, const struct buf *options)
{
	return options->len != 0 ? write_file(l->dir, "options", options) : 0;
}

int local_destroy(const struct local *l)
{
	static const char *const files[] = {"cluster", "nodes",	  "mode",
					    "options", "new.tmp", "secret"};
	int r = 0;

	for (unsigned i = 0; r == 0 && i < l->nodes.n; i++)
		r = remove_named(l->dir, l->nodes.list[i].name);
	for (size_t i = 0; r == 0 && i < countof(files); i++)
		r = remove_named(l->dir, files[i]);
	return r;
}

int local_create(const char *dir, enum local_mode mode,
		 const struct ports *ports)
{
	struct members m = {0};
	struct buf text;
	int r;

	buf_init(&text);
	for (unsigned i = 0; i < ports->n; i++)
		buf_printf(&text, "%sn%u=127.0.0.1:%u", i != 0 ? "," : "",
			   i + 1, ports->numbers[i]);
	buf_append_char(&text, '\0');
	r = buf_failed(&text) ? err_set(KV_ENOMEM, "out of memory")
			      : members_parse(&m, text.data);
	buf_release(&text);
	if (r == 0)
		r = ports_check(ports);
	if (r == 0)
		r = make_dir(dir);
	if (r == 0)
		r = claim_dir(dir);
	if (r != 0)
		return r;
	r = write_secret(dir);
	if (r == 0)
		r = write_mode(dir, local_mode_name(mode));
	if (r == 0)
		r = write_members(dir, "nodes", &m);
	/* Last, for it is what makes the directory a cluster's. */
	if (r == 0)
		r = write_members(dir, "cluster", &m);
	if (r != 0)
		(void)local_destroy(&(struct local){.dir = dir});
	return r;
}

/* The secret is the one file that is never replaced. */
int local_lock(const struct local *l, unsigned timeout_ms)
{
	uint64_t deadline = clock_monotonic_ms() + timeout_ms;
	char *path = local_path(l, "secret");
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;

	free(path);
	while (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0) {
		if (errno != EWOULDBLOCK || clock_monotonic_ms() >= deadline) {
			close(fd);
			return -1;
		}
		poll(NULL, 0, LOCK_RETRY_MS);
	}
	return fd;
}

static int read_members(const struct local *l, const char *name,
			struct members *m)
{
	char *path = local_path(l, name);
	int r = path == NULL ? KV_ENOMEM : members_read(m, path);

	free(path);
	return r;
}

static int read_mode(struct local *l)
{
	char *path = local_path(l, "mode"), mode[16] = "";
	FILE *f = path != NULL ? fopen(path, "re") : NULL;

	if (f != NULL && fscanf(f, "%15s", mode) != 1)
		mode[0] = '\0';
	if (f != NULL)
		fclose(f);
	free(path);
	if (!local_mode_parse(mode, &l->mode))
		l->mode = LOCAL_PRIMARY;
	return path != NULL ? 0 : KV_ENOMEM;
}

int local_open(struct local *l, const char *dir)
{
	char *path = path_of(dir, "cluster");
	bool there = path != NULL && access(path, F_OK) == 0;
	int r;

	*l = (struct local){.dir = dir};
	free(path);
	if (path == NULL)
		return KV_ENOMEM;
	if (!there)
		return err_set(KV_ENOTFOUND,
			       "no cluster in '%s': create one with "
			       "'kv-cluster start', or give a running node's "
			       "address with -a or its directory with -d",
			       dir);
	r = read_members(l, "cluster", &l->first);
	if (r == 0)
		r = read_members(l, "nodes", &l->nodes);
	return r != 0 ? r : read_mode(l);
}

int local_add(struct local *l, const char *name, const char *address)
{
	struct members more = l->nodes;
	struct member m = {.voter = true};
	const struct member *there;
	int r = member_check_name(name);

	if (r == 0)
		r = member_check_address(address);
	if (r != 0)
		return r;
	if (members_find_name(&l->first, name) != NULL)
		return err_set(KV_EUSAGE,
			       "'%s' was the name of an initial member: choose "
			       "another",
			       name);
	there = members_find_name(&more, name);
	if (there != NULL && strcmp(there->address, address) != 0)
		return err_set(KV_EUSAGE,
			       "node '%s' already exists at %s: remove it "
			       "first, or choose another name",
			       name, there->address);
	if (there != NULL)
		return 0; /* an earlier try got that far */
	memcpy(m.name, name, strlen(name) + 1);
	memcpy(m.address, address, strlen(address) + 1);
	r = members_add(&more, &m);
	if (r == 0)
		r = write_members(l->dir, "nodes", &more);
	if (r == 0)
		l->nodes = more;
	return r;
}

int local_move(struct local *l, const struct member *to)
{
	struct members moved = l->nodes;
	int r = members_move(&moved, to);

	if (r == 0)
		r = write_members(l->dir, "nodes", &moved);
	if (r == 0)
		l->nodes = moved;
	return r;
}

int local_remove(struct local *l, const char *name)
{
	struct members less = {0};
	int r;

	for (unsigned i = 0; i < l->nodes.n; i++)
		if (strcmp(l->nodes.list[i].name, name) != 0)
			less.list[less.n++] = l->nodes.list[i];
	r = write_members(l->dir, "nodes", &less);
	if (r == 0)
		l->nodes = less;
	return r;
}

int local_find(const struct local *l, const char *name,
	       const struct member **node)
{
	struct buf names;
	int r;

	*node = members_find_name(&l->nodes, name);
	if (*node != NULL)
		return 0;
	buf_init(&names);
	for (unsigned i = 0; i < l->nodes.n; i++)
		buf_printf(&names, "%s%s", i != 0 ? ", " : "",
			   l->nodes.list[i].name);
	buf_append_char(&names, '\0');
	r = err_set(KV_EUSAGE, "no node '%s' in '%s'; its nodes are: %s", name,
		    l->dir, buf_failed(&names) ? "others" : names.data);
	buf_release(&names);
	return r;
}

/*
 * The processes of a local cluster.
 *
 * A node is started as anybody would start it: "kv-serve -b", which returns
 * when it serves. Its pid file may be left over from a process that was killed,
 * or have been copied from another node: it is believed only while the store's
 * lock is held and that process has the directory open. The lock file has the
 * number too, while the pid file is missing: early, late, or on a full disk.
 */

#define COMPLAINT_MAX 4096
#define END_POLL_MS 2
/* From locking a store to writing the lock file. */
#define IDENTIFY_MS 1000
/* Until init reaps a node, kill(2) still finds it. Some never do. */
#define REAP_MS 20

/* The number at the beginning of the file; 0: none. */
static pid_t read_pid(const char *dir, const char *name)
{
	char *path = path_of(dir, name), text[32] = "";
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	int64_t n = 0;

	free(path);
	if (fd < 0)
		return 0;
	if (read(fd, text, sizeof(text) - 1) > 0)
		n = strtoll(text, NULL, 10);
	close(fd);
	return n > 1 && n <= INT32_MAX ? (pid_t)n : 0;
}

/* A server has its directory, also while it ends. */
static bool is_held(const char *dir)
{
	char *address = NULL;
	bool held = embedded_find_server(dir, &address) == 0 && address != NULL;

	free(address);
	return held;
}

static bool exists(pid_t pid)
{
	return kill(pid, 0) == 0 || errno == EPERM;
}

static pid_t read_owner(const char *dir, const char *name)
{
	pid_t pid = read_pid(dir, name);

	return pid != 0 && exists(pid) && !dir_server_rules_out(dir, pid) ? pid
									  : 0;
}

pid_t local_pid(const struct local *l, const struct member *node)
{
	char *dir = local_path(l, node->name);
	pid_t pid = 0;

	if (dir != NULL && is_held(dir)) {
		pid = read_owner(dir, "kv-serve.pid");
		if (pid == 0)
			pid = read_owner(dir, "lock");
	}
	free(dir);
	return pid;
}

/* The state letter of proc(5); NUL if it cannot be read. */
static char process_state(pid_t pid)
{
	char path[64], text[512];
	const char *end;
	ssize_t n = 0;
	int fd;

	snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0) {
		n = read(fd, text, sizeof(text) - 1);
		close(fd);
	}
	text[n > 0 ? n : 0] = '\0';
	/* "PID (name) STATE ...", and a name may have brackets in it. */
	end = strrchr(text, ')');
	return end != NULL && end[1] == ' ' ? end[2] : '\0';
}

bool local_is_paused(const struct local *l, const struct member *node)
{
	pid_t pid = local_pid(l, node);

	return pid != 0 && process_state(pid) == 'T';
}

#define OPTIONS_BYTES 16384u
#define ARGUMENTS_MAX 128u

/* One node on its way up. */
struct start {
	const struct member *node;
	enum local_mode mode;
	pid_t pid;
	int said; /* what it says, if it fails */
	char *dir, *cluster, *secret;
	char *host, *port;  /* of one that joins or is solo; else NULL */
	struct buf options; /* DIR/options */
};

/* What it says goes to `said`. 0 or an errno. */
static int spawn_server(const char *server, struct start *s, int said)
{
	bool joins = s->port != NULL;
	const char *solo[] = {"kv-serve", "-b",	    "-d",    s->dir, "--host",
			      s->host,	  "--port", s->port, NULL};
	const char *member[] = {
		"kv-serve",
		"-b",
		"-d",
		s->dir,
		"--mode",
		local_mode_name(s->mode),
		"--node",
		s->node->name,
		"--secret-file",
		s->secret,
		"--allow-faults",
		joins ? "--join" : "--cluster",
		joins ? "--host" : s->cluster,
		joins ? s->host : NULL,
		"--port",
		s->port,
		NULL,
	};
	const char **own = s->mode == LOCAL_SOLO ? solo : member;
	const char *argv[ARGUMENTS_MAX + 1] = {0};
	posix_spawn_file_actions_t actions;
	char *rest = s->options.data;
	size_t n = 0;
	int e;

	while (*own != NULL)
		argv[n++] = *own++;
	while (rest != NULL && *rest != '\0' && n < ARGUMENTS_MAX)
		argv[n++] = strsep(&rest, "\n");
	e = n < ARGUMENTS_MAX ? posix_spawn_file_actions_init(&actions) : E2BIG;
	if (e != 0)
		return e;
	e = posix_spawn_file_actions_adddup2(&actions, said, STDOUT_FILENO);
	if (e == 0)
		e = posix_spawn_file_actions_adddup2(&actions, said,
						     STDERR_FILENO);
	if (e == 0)
		e = posix_spawn(&s->pid, server, &actions, NULL,
				(char *const *)(uintptr_t)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	return e;
}

/* Host and port of "host:port", "[host]:port". */
static int split_address(struct start *s)
{
	const char *address = s->node->address;
	const char *colon = strrchr(address, ':');
	bool bracketed = address[0] == '[';

	s->host = strndup(address + bracketed,
			  (size_t)(colon - address) - 2 * bracketed);
	s->port = strdup(colon + 1);
	return s->host != NULL && s->port != NULL
		       ? 0
		       : err_set(KV_ENOMEM, "out of memory");
}

static int read_options(const struct local *l, struct buf *options)
{
	char *path = local_path(l, "options");
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1, r = 0;

	if (fd >= 0) {
		r = input_read_all(fd, path, OPTIONS_BYTES, options);
		buf_append_char(options, '\0');
		close(fd);
	} else if (errno != ENOENT) {
		r = err_sys(errno, "cannot read the options in '%s'", l->dir);
	}
	free(path);
	return r == 0 && buf_failed(options)
		       ? err_set(KV_ENOMEM, "out of memory")
		       : r;
}

static int start_one(const struct local *l, const char *server, struct start *s)
{
	const struct member *first =
		members_find_name(&l->first, s->node->name);
	int fds[2], e;

	s->dir = local_path(l, s->node->name);
	s->cluster = local_path(l, "cluster");
	s->secret = local_path(l, "secret");
	if (s->dir == NULL || s->cluster == NULL || s->secret == NULL)
		return KV_ENOMEM;
	if ((l->mode == LOCAL_SOLO || first == NULL ||
	     strcmp(first->address, s->node->address) != 0) &&
	    split_address(s) != 0)
		return KV_ENOMEM;
	e = read_options(l, &s->options);
	if (e != 0)
		return e;
	if (pipe2(fds, O_CLOEXEC) != 0)
		return err_sys(errno, "cannot create a pipe");
	e = spawn_server(server, s, fds[1]);
	close(fds[1]);
	s->said = fds[0];
	return e == 0 ? 0 : err_sys(e, "cannot run '%s'", server);
}

/* The last line that the node said, without the name of the program. */
static const char *complaint(struct buf *said)
{
	static const char prefix[] = "kv-serve: ";
	char *last, *hint;

	while (said->len != 0 && said->data[said->len - 1] == '\n')
		said->len--;
	buf_append_char(said, '\0');
	if (buf_failed(said) || said->len == 1)
		return "no error message";
	hint = strstr(said->data, "\ntry '");
	if (hint != NULL)
		*hint = '\0';
	last = strrchr(said->data, '\n');
	last = last != NULL ? last + 1 : said->data;
	return strncmp(last, prefix, sizeof(prefix) - 1) == 0
		       ? last + sizeof(prefix) - 1
		       : last;
}

static int await_one(struct start *s)
{
	struct buf said;
	int status = 0, r = 0;

	buf_init(&said);
	if (input_read_all(s->said, "the server", COMPLAINT_MAX, &said) != 0)
		buf_clear(&said);
	while (waitpid(s->pid, &status, 0) < 0 && errno == EINTR)
		;
	if (!WIFEXITED(status) || WEXITSTATUS(status) != 0)
		r = err_set(KV_EIO, "node '%s' failed to start: %s",
			    s->node->name, complaint(&said));
	buf_release(&said);
	return r;
}

static void start_release(struct start *s)
{
	if (s->said >= 0)
		close(s->said);
	free(s->dir);
	free(s->cluster);
	free(s->secret);
	free(s->host);
	free(s->port);
	buf_release(&s->options);
}

int local_start(const struct local *l, const char *server, unsigned which)
{
	struct start starts[MEMBERS_MAX];
	char text[ERR_TEXT_MAX] = "";
	unsigned n = 0;
	int r = 0;

	for (unsigned i = 0; i < l->nodes.n && r == 0; i++) {
		if (!(which >> i & 1) || local_pid(l, &l->nodes.list[i]) != 0)
			continue;
		starts[n] = (struct start){
			.node = &l->nodes.list[i],
			.mode = l->mode,
			.said = -1,
		};
		r = start_one(l, server, &starts[n++]);
	}
	if (r != 0)
		snprintf(text, sizeof(text), "%s", err_text());
	for (unsigned i = 0; i < n; i++) {
		int one = starts[i].pid > 0 ? await_one(&starts[i]) : 0;

		if (one != 0 && r == 0) {
			r = one;
			snprintf(text, sizeof(text), "%s", err_text());
		}
		start_release(&starts[i]);
	}
	return r == 0 ? 0 : err_set(r, "%s", text);
}

int local_signal(const struct local *l, const struct member *node, int sig)
{
	pid_t pid = local_pid(l, node);

	if (pid == 0)
		return err_set(KV_ECONDITION, "node '%s' is not running",
			       node->name);
	if (kill(pid, sig) != 0)
		return err_sys(errno, "cannot signal node '%s'", node->name);
	return 0;
}

int local_pause(const struct local *l, const struct member *node,
		unsigned timeout_ms)
{
	int r = local_signal(l, node, SIGSTOP);

	/* On a busy machine it may run for a moment more. */
	for (unsigned waited = 0;
	     r == 0 && waited < timeout_ms && local_pid(l, node) != 0 &&
	     !local_is_paused(l, node);
	     waited += END_POLL_MS)
		poll(NULL, 0, END_POLL_MS);
	return r;
}

/* One node on its way down. */
struct stop {
	const struct member *node;
	char *dir;
	pid_t pid; /* once it was signalled */
};

/* Signals the node if it runs. A server that has locked the store cannot be
 * identified for a moment; one in another PID namespace never can. */
static int stop_signal(const struct local *l, struct stop *s, int sig)
{
	uint64_t deadline = clock_monotonic_ms() + IDENTIFY_MS;
	bool is_stopped;
	pid_t pid;

	if (access(s->dir, R_OK | X_OK) != 0)
		return errno == ENOENT || errno == ENOTDIR
			       ? 0
			       : err_sys(errno, "cannot inspect node '%s'",
					 s->node->name);
	while ((pid = local_pid(l, s->node)) == 0) {
		if (!is_held(s->dir))
			return 0;
		if (clock_monotonic_ms() >= deadline)
			return err_set(
				KV_ECONDITION,
				"cannot signal node '%s': it is running, "
				"but its process is unknown; find it "
				"with lslocks(8)",
				s->node->name);
		poll(NULL, 0, END_POLL_MS);
	}
	is_stopped = process_is_stopped(process_state(pid));
	if (kill(pid, sig) != 0 && errno != ESRCH)
		return err_sys(errno, "cannot signal node '%s'", s->node->name);
	if (is_stopped)
		kill(pid, SIGCONT);
	s->pid = pid;
	return 0;
}

/* The main thread is a zombie before the last thread has closed the files. */
static bool has_exited(const struct local *l, const struct stop *s)
{
	pid_t successor;

	if (!exists(s->pid))
		return true;
	if (process_state(s->pid) != 'Z')
		return false;
	successor = local_pid(l, s->node);
	return successor != 0 ? successor != s->pid : !is_held(s->dir);
}

/* It is not our child, so this polls. */
static int stop_await(const struct local *l, const struct stop *s,
		      uint64_t deadline, unsigned timeout_ms)
{
	while (!has_exited(l, s)) {
		if (clock_monotonic_ms() >= deadline)
			return err_set(
				KV_ETIMEOUT,
				"node '%s' has not exited after %u seconds",
				s->node->name, timeout_ms / 1000);
		poll(NULL, 0, END_POLL_MS);
	}
	return 0;
}

/* All are signalled first, or the remaining ones would elect new leaders. */
int local_stop(const struct local *l, unsigned which, int sig,
	       unsigned timeout_ms, unsigned *stopped)
{
	uint64_t deadline = clock_monotonic_ms() + timeout_ms;
	struct stop stops[MEMBERS_MAX] = {0};
	char why[ERR_TEXT_MAX] = "";
	unsigned n = l->nodes.n, done = 0;
	int r = 0, one;

	for (unsigned i = 0; i < n; i++) {
		struct stop *s = &stops[i];

		if (!(which >> i & 1))
			continue;
		s->node = &l->nodes.list[i];
		s->dir = local_path(l, s->node->name);
		one = s->dir != NULL ? stop_signal(l, s, sig) : KV_ENOMEM;
		if (one != 0 && r == 0) {
			r = one;
			snprintf(why, sizeof(why), "%s", err_text());
		}
	}
	for (unsigned i = 0; i < n; i++) {
		if (stops[i].pid == 0)
			continue;
		one = stop_await(l, &stops[i], deadline, timeout_ms);
		done |= one == 0 ? 1u << i : 0;
		if (one != 0 && r == 0) {
			r = one;
			snprintf(why, sizeof(why), "%s", err_text());
		}
	}
	deadline = clock_monotonic_ms() + REAP_MS;
	for (unsigned i = 0; i < n; i++) {
		while ((done >> i & 1) && exists(stops[i].pid) &&
		       clock_monotonic_ms() < deadline)
			poll(NULL, 0, END_POLL_MS);
		free(stops[i].dir);
	}
	if (stopped != NULL)
		*stopped = done;
	return r == 0 ? 0 : err_set(r, "%s", why);
}

int local_stop_server(const char *dir)
{
	const struct local l = {.dir = dir,
				.nodes = {.n = 1, .list[0].name = "."}};
	pid_t pid = local_pid(&l, l.nodes.list);
	char *address = NULL;
	const struct kv_options where = {.dir = dir};
	int r = open_find_server(&where, &address);

	free(address);
	if (r != 0)
		return r;
	if (address == NULL && pid != 0)
		return err_set(
			KV_ELOCKED,
			"process %d has '%s' open, but does not serve it",
			(int)pid, dir);
	if (address == NULL)
		return err_set(KV_ENOTFOUND, "no server is running in '%s'",
			       dir);
	if (pid == 0)
		return err_set(KV_EUNREACHABLE,
			       "cannot find the process that serves '%s': it "
			       "may belong to another user or container",
			       dir);
	return local_stop(&l, LOCAL_ALL, SIGTERM, UINT_MAX, NULL);
}
