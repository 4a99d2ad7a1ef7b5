/*
 * kv-serve - serve a store.
 */
#include "kv-serve_offline.h"
#include "kv-serve_options.h"
#include "program.h"

#include "base/buf.h"
#include "base/input.h"
#include "base/text.h"
#include "serve/loop/users.h"
#include "serve/os/daemon.h"
#include "serve/os/supervisor.h"
#include "serve/server.h"

#include <bsd/string.h>
#include <getopt.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define HELP                                                                   \
	"usage: kv-serve [options]\n"                                          \
	"       kv-serve --check [-d DIR]\n"                                   \
	"       kv-serve --salvage [-d DIR] --to NEWDIR\n"                     \
	"       kv-serve --check-users FILE\n"                                 \
	"       kv-serve --moved [-d DIR]\n"                                   \
	"       kv-serve --survivor [-d DIR]\n"                                \
	"\n"                                                                   \
	"Serves the store in DIR over TCP and a Unix socket.\n"                \
	"\n"                                                                   \
	"  -d, --dir DIR            store directory, created if missing "      \
	"(kv-data)\n"                                                          \
	"      --host HOST          listen on this address or name; may be "   \
	"repeated\n"                                                           \
	"                           (127.0.0.1)\n"                             \
	"      --port PORT          TCP port (65432); 0: any free port, "      \
	"none: no TCP\n"                                                       \
	"      --socket PATH        listen on this Unix socket "               \
	"(DIR/kv.sock)\n"                                                      \
	"      --master-name NAME   the name for Redis Sentinel clients "      \
	"(mymaster)\n"                                                         \
	"      --users FILE         users and their rights; reloaded on "      \
	"SIGHUP\n"                                                             \
	"      --hash-token         print the hash of the token on standard "  \
	"input\n"                                                              \
	"      --check-users FILE   validate a users file and exit\n"          \
	"      --allow-anyone       allow full access without "                \
	"authentication\n"                                                     \
	"      --tls-cert FILE      TLS certificate; reloaded on SIGHUP\n"     \
	"      --tls-key FILE       TLS private key\n"                         \
	"      --allow-plain        allow remote connections without TLS\n"    \
	"  -b, --background         run in the background; return when "       \
	"ready\n"                                                              \
	"      --pid-file PATH      write the process ID to PATH (with -b:\n"  \
	"                           DIR/kv-serve.pid)\n"                       \
	"      --ready-fd N         write a newline to descriptor N when "     \
	"ready\n"                                                              \
	"      --max-memory SIZE    memory limit, such as 4G (3/4 of the "     \
	"cgroup's or\n"                                                        \
	"                           the machine's); may lower the next "       \
	"defaults\n"                                                           \
	"      --max-line BYTES     maximum request size (268435456)\n"        \
	"      --max-clients N      maximum number of connections\n"           \
	"      --max-buffers BYTES  memory for incomplete requests, and the "  \
	"same for\n"                                                           \
	"                           unread replies (536870912)\n"              \
	"      --stall-timeout SECONDS  disconnect a client stalled "          \
	"mid-request (60)\n"                                                   \
	"      --slow-ms N          log requests that take more than N ms\n"   \
	"      --threads N          event loops, in solo mode only (1)\n"      \
	"      --sync-thread WHEN   sync on a separate thread: auto, never "   \
	"or always\n"                                                          \
	"      --scrub-rate BYTES   bytes per second to check for corruption " \
	"(4194304)\n"                                                          \
	"      --history BYTES      log retained for change streams "          \
	"(67108864)\n"                                                         \
	"      --search WHAT        keys to index for search: all, none or a " \
	"key\n"                                                                \
	"                           prefix; may be repeated (all; in Ceph, "   \
	"none)\n"                                                              \
	"      --stem LANGUAGE      match words by their stems\n"              \
	"      --dims N             approximate similarity: 16 to 1024 "       \
	"dimensions\n"                                                         \
	"      --vectors FILE       word embeddings: word2vec, GloVe or "      \
	"fastText\n"                                                           \
	"      --check              verify the store instead of serving it\n"  \
	"      --salvage            copy the intact data of a damaged store\n" \
	"      --to NEWDIR          destination of --salvage\n"                \
	"      --moved              declare that a stopped node was moved to " \
	"DIR\n"                                                                \
	"      --survivor           make the node in DIR its cluster's only "  \
	"member\n"                                                             \
	"      --debug-seed N       random seed for injected sync failures\n"  \
	"      --debug-rate PERCENT rate of injected sync failures (1)\n"      \
	"\n"                                                                   \
	"Cluster options:\n"                                                   \
	"\n"                                                                   \
	"      --node NAME          this node's name\n"                        \
	"      --mode MODE          solo, primary (Raft) or masterless\n"      \
	"      --members LIST       initial members: NAME=HOST:PORT,...\n"     \
	"      --cluster FILE       read the initial members from FILE, one "  \
	"per line\n"                                                           \
	"      --join               wait to be added to a cluster\n"           \
	"      --secret-file FILE   the cluster's shared secret "              \
	"(DIR/secret)\n"                                                       \
	"      --heartbeat MS       the leader's heartbeat interval (50)\n"    \
	"      --election-timeout MS  leader silence before an election "      \
	"(400)\n"                                                              \
	"      --allow-faults       accept admin commands that cut links, "    \
	"for tests\n"                                                          \
	"\n"                                                                   \
	"Ceph options:\n"                                                      \
	"\n"                                                                   \
	"      --rados POOL         serve the keys in POOL or "                \
	"POOL/NAMESPACE\n"                                                     \
	"      --ceph-conf FILE     Ceph configuration file\n"                 \
	"      --ceph-user NAME     authenticate as client.NAME (admin)\n"     \
	"      --buckets N          initial number of buckets in a new store " \
	"(8)\n"                                                                \
	"      --bucket-keys N      most keys in one hash tag (200000)\n"      \
	"      --change-log         record changes from now on, for "          \
	"subscribers\n"                                                        \
	"      --sweep SECONDS      garbage collection interval (600)\n"       \
	"\n"                                                                   \
	"  -h, --help               print this text\n"                         \
	"  -V, --version            print the version\n"

/* How long -b keeps its caller waiting for DNS. */
#define BACKGROUND_RESOLVE_MS 30000u

struct job {
	struct serve_options options;
	struct daemon daemon;
	char *pid_file_default, *log_file;
	bool stamped; /* log lines begin with the time */
	/* In the background: what was said before there was a log file to say
	 * it in, each line with its NUL. Whoever started the server may not
	 * have kept it. */
	struct buf early;
	struct supervisor_sockets sockets;
};

static void print_log(void *arg, const char *line)
{
	struct job *job = arg;
	char stamp[32] = "";
	time_t now = time(NULL);
	struct tm tm;

	if (job->stamped && gmtime_r(&now, &tm) != NULL)
		strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ ", &tm);
	else if (job->options.background)
		buf_append(&job->early, line, strlen(line) + 1);
	program_log(stamp, "kv-serve", line);
}

static void repeat_early(struct job *job)
{
	const struct buf *early = &job->early;

	if (!buf_failed(early))
		for (size_t at = 0; at < early->len;
		     at += strlen(early->data + at) + 1)
			print_log(job, early->data + at);
	buf_release(&job->early);
}

/* The files whose names follow from the directory. */
static int name_files(struct job *job)
{
	const char *dir = job->options.server.dir;

	if (dir == NULL)
		return 0;
	if (asprintf(&job->pid_file_default, "%s/kv-serve.pid", dir) < 0 ||
	    asprintf(&job->log_file, "%s/kv-serve.log", dir) < 0)
		return err_set(KV_ENOMEM, "out of memory");
	if (job->options.background && job->options.pid_file == NULL)
		job->options.pid_file = job->pid_file_default;
	return 0;
}

/* On a full disk the server goes without the one that nobody asked for: its
 * number stands in the store's lock file, too. */
static int write_pid_file(struct job *job)
{
	const char *path = job->options.pid_file;
	int r = path != NULL ? pid_file_write(path) : 0;

	if (r != KV_EFULL || path != job->pid_file_default)
		return r;
	print_log(job, err_text());
	return 0;
}

static int announce(struct job *job, struct server *server)
{
	char line[4096];
	int r = write_pid_file(job);

	if (r != 0)
		return r;
	snprintf(line, sizeof(line), "listening on %s", server_address(server));
	print_log(job, line);
	if (job->options.background) {
		r = daemon_ready(&job->daemon, job->log_file);
		job->stamped = true;
		if (r == 0)
			repeat_early(job);
	}
	if (r == 0 && job->options.ready_fd >= 0) {
		/* Nobody may be reading any more; that is their affair. */
		(void)!write(job->options.ready_fd, "\n", 1);
		close(job->options.ready_fd);
	}
	if (r == 0)
		supervisor_tell("READY=1");
	return r;
}

static void reopen_log(void *arg)
{
	struct job *job = arg;

	if (!job->options.background)
		return;
	print_log(job, daemon_log_to(job->log_file) == 0 ? "log file reopened"
							 : err_text());
}

/* Takes the sockets that were passed, if any, and resolves the hosts. This
 * comes before the fork of -b, so that the caller can interrupt the wait. */
static int find_addresses(struct job *job, bool *stopped)
{
	struct serve_options *options = &job->options;
	struct server_options *o = &options->server;
	struct hosts_wait wait = {
		.limit_ms = options->background ? BACKGROUND_RESOLVE_MS : 0,
		.log = print_log,
		.log_arg = job,
	};
	int r = options->background ? 0
				    : supervisor_take_sockets(&job->sockets);

	if (r != 0)
		return r;
	o->given_tcp = job->sockets.tcp;
	o->given_socket = job->sockets.local;
	if (o->given_tcp != 0)
		o->no_port = false;
	if (o->given_socket != 0)
		o->socket = job->sockets.path;
	if (o->no_port || o->given_tcp != 0)
		return 0;
	r = hosts_resolve(&options->hosts, &wait, stopped);
	if (r == 0 && *stopped && options->background)
		return err_set(KV_EUNREACHABLE, "stopped before it was ready");
	options->node.options.loopback_only =
		options->node.own_host && hosts_are_loopback(&options->hosts);
	return r;
}

static int open_server(struct job *job, struct server **server)
{
	struct supervisor_wait wait;
	int r;

	supervisor_wait_begin(&wait);
	r = server_open(server, &job->options.server);
	supervisor_wait_end(&wait);
	return r;
}

static int serve(struct job *job)
{
	struct server *server;
	char text[ERR_TEXT_MAX] = "";
	int r = open_server(job, &server), closed;

	if (r != 0)
		return r;
	r = announce(job, server);
	if (r == 0)
		r = server_run(server);
	if (r != 0)
		snprintf(text, sizeof(text), "%s", err_text());
	if (job->options.pid_file != NULL)
		pid_file_remove(job->options.pid_file);
	closed = server_close(server);
	if (r != 0)
		return err_set(r, "%s", text);
	return closed;
}

static int run(struct job *job)
{
	bool is_parent = false, stopped = false;
	int r, status = 0;

	signal(SIGPIPE, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	r = find_addresses(job, &stopped);
	if (r == 0 && job->options.background)
		r = daemon_split(&job->daemon, job->options.ready_fd,
				 &is_parent, &status);
	if (r == 0 && is_parent)
		return status;
	if (r == 0 && !stopped)
		r = serve(job);
	if (r == 0)
		print_log(job, "stopped");
	else if (job->stamped)
		print_log(job, err_text());
	return r == 0 ? 0 : job->stamped ? err_exit_status(r) : program_fail(r);
}

/* For the users file. */
static int print_hash(void)
{
	char hash[TOKEN_HASH_MAX + 1];
	struct buf token = {0};
	int r = input_read_all(STDIN_FILENO, "standard input",
			       4 * (TOKEN_MAX + 3), &token);

	if (r == 0)
		r = text_convert(&token, "the token");
	if (r == 0)
		r = users_hash(buf_slice(&token), hash);
	buf_release(&token);
	if (r != 0)
		return program_fail(r);
	strlcat(hash, "\n", sizeof(hash));
	return program_print(hash);
}

/* Before a server is told to read it again. */
static int check_users(struct job *job)
{
	struct users *users;
	int r = users_open(&users, job->options.check_users, print_log, job);

	if (r != 0)
		return program_fail(r);
	users_close(users);
	return 0;
}

int main(int argc, char **argv)
{
	struct job job = {0};
	struct serve_options *options = &job.options;
	int letter, r = 0, status;

	/* No fork: a service manager knows the server by its process ID. */
	init_without_children();
	program_prepare();
	serve_options_init(options);
	options->server.log = print_log;
	options->server.log_arg = &job;
	options->server.reopen_log = reopen_log;
	while (r == 0 &&
	       (letter = program_option(argc, argv, SERVE_OPTIONS_SHORT,
					serve_options_long)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = serve_option_take(options, letter, optarg);
	}
	if (r == 0 && optind < argc)
		r = err_set(KV_EUSAGE, "unexpected argument '%s'",
			    argv[optind]);
	if (r == 0)
		r = serve_options_check(options);
	if (r == 0)
		r = name_files(&job);
	if (r != 0)
		return program_fail(r);
	if (options->hash_token)
		status = print_hash();
	else if (options->check_users != NULL)
		status = check_users(&job);
	else if (options->check)
		status = offline_check(options->server.dir);
	else if (options->salvage)
		status = offline_salvage(options->server.dir,
					 options->salvage_to);
	else if (options->moved)
		status = offline_moved(options->server.dir);
	else if (options->survivor)
		status = offline_survivor(options->server.dir);
	else
		status = run(&job);
	free(job.pid_file_default);
	free(job.log_file);
	buf_release(&job.early);
	return status;
}
