/*
 * local.c - see local.h: the files, then the processes.
 */
#include "cluster/local.h"

#include "base/err.h"
#include "base/input.h"
#include "base/parse.h"
#include "cli/out.h"
#include "client/dir_server.h"
#include "client/transport.h"
#include "fs/fs.h"
#include "txn/request.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECRET_BYTES 32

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
	if (rmdir(dir) == 0 && mkdir(dir, 0700) != 0)
		return err_sys(errno, "cannot create '%s'", dir);
	return 0;
}

/* Looks before anything is made: the next try may be with another port. */
static int check_port(unsigned port)
{
	struct sockaddr_in at = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1, e = 0;

	if (fd < 0)
		return err_sys(errno, "cannot check port %u", port);
	/* As the server does: a port that was just left is free. */
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
	    bind(fd, (struct sockaddr *)&at, sizeof(at)) != 0)
		e = errno;
	close(fd);
	return e == 0 ? 0
		      : err_set(KV_EUSAGE,
				"port %u is not available: %s; choose another "
				"with --port",
				port, strerror(e));
}

int local_create(const char *dir, bool masterless, unsigned nodes,
		 unsigned port)
{
	struct members m = {0};
	struct buf text;
	int r;

	if (port + nodes - 1 > UINT16_MAX)
		return err_set(KV_EUSAGE,
			       "%u nodes starting at port %u would need ports "
			       "above 65535",
			       nodes, port);
	buf_init(&text);
	for (unsigned i = 0; i < nodes; i++)
		buf_printf(&text, "%sn%u=127.0.0.1:%u", i != 0 ? "," : "",
			   i + 1, port + i);
	buf_append_char(&text, '\0');
	r = buf_failed(&text) ? err_set(KV_ENOMEM, "out of memory")
			      : members_parse(&m, text.data);
	buf_release(&text);
	for (unsigned i = 0; r == 0 && i < nodes; i++)
		r = check_port(port + i);
	if (r == 0)
		r = make_dir(dir);
	if (r == 0)
		r = write_secret(dir);
	if (r == 0)
		r = write_mode(dir, masterless ? "masterless" : "primary");
	if (r == 0)
		r = write_members(dir, "nodes", &m);
	/* Last, for it is what makes the directory a cluster's. */
	if (r == 0)
		r = write_members(dir, "cluster", &m);
	return r;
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
	l->masterless = strcmp(mode, "masterless") == 0;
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
		return err_set(
			KV_ENOTFOUND,
			"no cluster in '%s': create one with "
			"'kv-cluster start', or name a running node with -a",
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
 * lock is held and that process has the directory open.
 */

#define COMPLAINT_MAX 4096
#define END_POLL_MS 5

static pid_t read_pid(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct buf text;
	int64_t n = 0;

	if (fd < 0)
		return 0;
	buf_init(&text);
	if (input_read_all(fd, path, 64, &text) == 0) {
		buf_append_char(&text, '\0');
		if (!buf_failed(&text))
			n = strtoll(text.data, NULL, 10);
	}
	close(fd);
	buf_release(&text);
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

pid_t local_pid(const struct local *l, const struct member *node)
{
	char *dir = local_path(l, node->name), *file = NULL;
	pid_t pid = 0;

	if (dir != NULL && asprintf(&file, "%s/kv-serve.pid", dir) < 0)
		file = NULL;
	if (file != NULL)
		pid = read_pid(file);
	if (pid != 0 && (!is_held(dir) || kill(pid, 0) != 0 ||
			 dir_server_rules_out(dir, pid)))
		pid = 0;
	free(file);
	free(dir);
	return pid;
}

bool local_is_paused(const struct local *l, const struct member *node)
{
	pid_t pid = local_pid(l, node);
	char path[64], text[512];
	const char *end;
	ssize_t n = 0;
	int fd;

	if (pid == 0)
		return false;
	snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0) {
		n = read(fd, text, sizeof(text) - 1);
		close(fd);
	}
	text[n > 0 ? n : 0] = '\0';
	/* "PID (name) STATE ...", and a name may have brackets in it. */
	end = strrchr(text, ')');
	return end != NULL && strncmp(end, ") T", 3) == 0;
}

/* One node on its way up. */
struct start {
	const struct member *node;
	const char *mode;
	pid_t pid;
	int said; /* what it says, if it fails */
	char *dir, *cluster, *secret;
	char *host, *port; /* of one that joins; else NULL */
};

/* What it says goes to `said`. 0 or an errno. */
static int spawn_server(const char *server, struct start *s, int said)
{
	bool joins = s->port != NULL;
	const char *argv[] = {
		"kv-serve",
		"-b",
		"-d",
		s->dir,
		"--mode",
		s->mode,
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

	posix_spawn_file_actions_t actions;
	int e = posix_spawn_file_actions_init(&actions);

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

static int start_one(const struct local *l, const char *server, struct start *s)
{
	int fds[2], e;

	s->dir = local_path(l, s->node->name);
	s->cluster = local_path(l, "cluster");
	s->secret = local_path(l, "secret");
	if (s->dir == NULL || s->cluster == NULL || s->secret == NULL)
		return KV_ENOMEM;
	if (members_find_name(&l->first, s->node->name) == NULL &&
	    split_address(s) != 0)
		return KV_ENOMEM;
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
			.mode = l->masterless ? "masterless" : "primary",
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

int local_await_end(const struct local *l, const struct member *node,
		    unsigned timeout_ms)
{
	char *dir = local_path(l, node->name);
	unsigned waited = 0;
	int r = dir != NULL ? 0 : err_set(KV_ENOMEM, "out of memory");

	/* Not our child: nothing tells of its end but its lock. Its pid file
	 * goes before it has written all that it keeps. */
	for (; r == 0 && is_held(dir); waited += END_POLL_MS) {
		if (waited >= timeout_ms)
			r = err_set(KV_ETIMEOUT,
				    "node '%s' has not exited after %u seconds",
				    node->name, timeout_ms / 1000);
		else
			poll(NULL, 0, END_POLL_MS);
	}
	free(dir);
	return r;
}
