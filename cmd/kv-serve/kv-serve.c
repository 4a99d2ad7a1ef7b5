/*
 * kv-serve - serve a store.
 */
#include "cli/program.h"
#include "cluster/local.h"
#include "kv-serve_demand.h"
#include "kv-serve_offline.h"
#include "kv-serve_options.h"
#include "kv-serve_stack.h"

#include "base/buf.h"
#include "base/input.h"
#include "base/text.h"
#include "client/autostart.h"
#include "fs/flags.h"
#include "serve/loop/users.h"
#include "serve/os/daemon.h"
#include "serve/os/supervisor.h"
#include "serve/server.h"

#include <bsd/string.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* How long -b keeps its caller waiting for DNS. */
#define BACKGROUND_RESOLVE_MS 30000u

/* The boot waits for a service that is starting, so it exits and is restarted.
 * At this pace it never reaches systemd's start limit. */
#define ADDRESS_WAIT_MS 20000u

struct job {
	struct hosts sentinel_hosts; /* with the address of a passed socket */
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
		r = daemon_detach(job->log_file);
		job->stamped = true;
		if (r != 0)
			return r;
		repeat_early(job);
		daemon_ready(&job->daemon);
	}
	if (job->options.ready_fd >= 0) {
		/* Nobody may be reading any more; that is their affair. */
		(void)!write(job->options.ready_fd, "\n", 1);
		close(job->options.ready_fd);
	}
	supervisor_tell("READY=1");
	return 0;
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
	const union inet_address *given = &job->sockets.address;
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
	/* The other nodes cannot reach a socket on loopback. */
	o->only_given = o->given_tcp != 0 &&
			(o->node == NULL || !inet_is_loopback(given));
	if (o->no_port || (o->only_given && o->sentinel_port == 0))
		return 0;
	r = hosts_resolve(&options->hosts, &wait, stopped);
	if (r == 0 && *stopped && options->background)
		return err_set(KV_EUNREACHABLE, "stopped before it was ready");
	job->sentinel_hosts = options->hosts;
	o->sentinel_hosts = &job->sentinel_hosts;
	if (r != 0 || *stopped)
		return r;
	if (!o->only_given) {
		options->node.options.loopback_only =
			options->node.own_host &&
			hosts_are_loopback(&options->hosts);
		if (o->given_tcp != 0 && inet_port(given) == o->port)
			r = hosts_leave_out(&options->hosts, given);
	}
	if (r != 0 || options->background || !supervisor_is_there())
		return r;
	wait.limit_ms = ADDRESS_WAIT_MS;
	return hosts_await(&options->hosts,
			   o->only_given ? (uint16_t)o->sentinel_port : o->port,
			   &wait, stopped);
}

static int open_server(struct job *job, struct server **server)
{
	struct supervisor_wait wait;
	int r;

	supervisor_wait_begin(&wait);
	r = demand_take_over(server, &job->options.server);
	supervisor_wait_end(&wait);
	if (r != 0 && supervisor_is_there() &&
	    err_cause() == CAUSE_READ_ONLY_FS)
		print_log(job, "the unit may write only to its own directory: "
			       "see \"A store on its own volume\" in "
			       "kv-admin(7)");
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

/* The files that SIGHUP reloads. */
static int check_files(const struct server_options *o)
{
	int r = server_check_files(o);

	return r != 0 ? program_fail(r) : 0;
}

/* A server that is not running is no failure, as with kv-cluster stop. */
static int stop(const char *dir)
{
	struct local cluster;
	int r;

	/* This also reaches one in another container. */
	if (dir_has_flag(dir, DIR_ON_DEMAND) && access(dir, W_OK) == 0 &&
	    autostart_evict(dir) >= 0 && !dir_has_flag(dir, DIR_ON_DEMAND))
		return 0;
	r = local_open(&cluster, dir) == 0
		    ? err_set(KV_EUSAGE,
			      "'%s' holds a cluster: use 'kv-cluster stop'",
			      dir)
		    : local_stop_server(dir);

	if (r == KV_ENOTFOUND)
		program_complain();
	return r == 0 || r == KV_ENOTFOUND ? 0 : program_fail(r);
}

static int serve_main(int argc, char **argv)
{
	struct job job = {0};
	struct serve_options *options = &job.options;
	int r, status;

	/* No fork: a service manager knows the server by its process ID. */
	init_without_children();
	program_prepare();
	serve_options_init(options);
	options->server.log = print_log;
	options->server.log_arg = &job;
	options->server.reopen_log = reopen_log;
	r = serve_options_read(options, argc, argv);
	if (r == 0)
		r = name_files(&job);
	if (r != 0)
		return program_fail(r);
	if (options->salvage)
		(void)autostart_evict(options->server.dir); /* until we exit */
	if (options->on_demand)
		status = demand_serve(&options->server, job.log_file);
	else if (options->hash_token)
		status = print_hash();
	else if (options->check_users != NULL)
		status = check_files(&(struct server_options){
			.users_file = options->check_users,
			.log = print_log,
			.log_arg = &job});
	else if (options->check_config)
		status = check_files(&options->server);
	else if (options->stop)
		status = stop(options->server.dir);
	else if (options->check)
		status = offline_check(options->server.dir);
	else if (options->salvage)
		status = offline_salvage(options->server.dir,
					 options->salvage_to);
	else if (options->last_write)
		status = offline_last_write(options->server.dir);
	else if (options->moved)
		status = offline_moved(options->server.dir);
	else if (options->survivor)
		status = offline_survivor(options->server.dir, options->force);
	else
		status = run(&job);
	free(job.pid_file_default);
	free(job.log_file);
	buf_release(&job.early);
	return status;
}

int main(int argc, char **argv)
{
	run_with_stack(serve_main, argc, argv);
}
