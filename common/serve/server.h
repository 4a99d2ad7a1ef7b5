/*
 * server.h - the life of a server: a store, a coordinator, listeners and an
 * event loop, put together, run, and taken down again.
 *
 *	r = server_open(&server, &options);   listening from here on
 *	r = server_run(server);               until SIGTERM or SIGINT
 *	r = server_close(server);
 *
 * Threads: all calls from one thread; server_open() may start others. The
 * process should ignore SIGPIPE and SIGXFSZ. Errors: 0 or KV_E... with
 * err_text().
 */
#ifndef SERVE_SERVER_H
#define SERVE_SERVER_H

#include "serve/loop/committer.h"

#include <stddef.h>
#include <stdint.h>

struct hosts;
struct node_options;
struct rados_options;
struct search_options;
struct server;
struct store_options;

#define SERVER_MAX_LINE ((size_t)256 << 20)
#define SERVER_MAX_BUFFERS ((size_t)512 << 20)

struct server_options {
	const char *dir; /* of the store; made if missing */
	/* To listen on; resolved, unless no_port or only_given. */
	const struct hosts *hosts;
	uint16_t port; /* 0: a free one */
	const struct hosts *sentinel_hosts;
	unsigned sentinel_port; /* 0: none */
	bool no_port;		/* there is no TCP listener */
	/* Who may do what: see users.h; read again on SIGHUP. NULL: everybody
	 * everything, but only from this machine unless allow_anyone, and only
	 * the accounts of os/accounts.h unless allow_local. */
	const char *users_file;
	bool allow_anyone, allow_local;
	/* Files with the certificate and its key: see tls.h; read again on
	 * SIGHUP. NULL: connections are not encrypted, and so come from this
	 * machine only unless allow_plain. */
	const char *tls_certificate, *tls_key;
	bool allow_plain;
	const char *master_name; /* for SENTINEL; NULL: RESP_MASTER_NAME */
	/* HOST or HOST:PORT, for SENTINEL without Raft; NULL: the socket's. */
	const char *announce;
	const char *socket; /* path; NULL: kv.sock in dir */
	/* That listen already, at these places; 0: none. See supervisor.h. */
	int given_tcp, given_socket;
	bool only_given; /* given_tcp replaces the hosts */
	/* Of `dir`, if a client started the server (on_demand.h); or 0. */
	int demand_fd;
	/* See base/memory_budget.h; 0: three quarters of what the system
	 * allows. The rest is for the page cache and page tables. */
	size_t max_memory;
	/* Bytes of one request; 0: SERVER_MAX_LINE, or less if memory is short.
	 */
	size_t max_line;
	size_t max_clients; /* 0: as many as descriptors allow */
	/* Bytes of unfinished requests, and of unread replies: see budget.h.
	 * Not below max_line; 0: SERVER_MAX_BUFFERS or twice max_line, or less
	 * if memory is short. */
	size_t max_buffers;
	uint64_t stall_ms; /* patience with clients that fall silent; 0: 60 s */
	/* Requests that take longer are logged; 0: none are. */
	uint64_t slow_ns;
	unsigned script_ms; /* see script_options */
	unsigned threads;   /* event loops; 0: 1 */
	enum committer_mode sync_mode;
	/* See store_options. */
	uint64_t scrub_rate, scrub_period_ms;
	bool compresses, decompresses, keeps_history;
	uint64_t history; /* bytes of changes kept for followers */
	/* What is indexed for searches; NULL: nothing. */
	const struct search_options *search;
	uint64_t debug_seed;		 /* see coord.h */
	uint32_t debug_rate;		 /* millionths */
	const struct node_options *node; /* NULL: it serves its store alone */
	/* Not NULL: the keys are in Ceph. Then `dir` may be NULL, unless
	 * there is a `search`. */
	const struct rados_options *rados;
	/* Told what an administrator should know, a short line at a time,
	 * without a newline; perhaps on another thread, once server_run() was
	 * called. */
	void (*log)(void *arg, const char *line);
	void *log_arg;
	/* On SIGHUP, with log_arg: the log may have been moved. NULL: no need.
	 */
	void (*reopen_log)(void *arg);
};

/* Replaces a max_memory or max_line of 0 by its default. */
void server_options_complete(struct server_options *options);

int server_open(struct server **out, const struct server_options *options);

/* For the simulator: a server without listeners, signal handlers or a memory
 * guard, whose store is opened with `store`. The caller runs the hub's loop,
 * and passes connections to session_adopt(). */
int server_open_embedded(struct server **out,
			 const struct server_options *options,
			 const struct store_options *store);
struct hub *server_hub(const struct server *server);

/* "127.0.0.1:65432, [::1]:65432 and /path/kv.sock" */
const char *server_address(const struct server *server);

/* Serves until a signal ends it: then takes no more connections and requests,
 * and sends the replies to those that it has taken, for at most 5 seconds. */
int server_run(struct server *server);

/* Syncs and closes the store, removes the socket, frees everything. The result
 * is that of the last write. */
int server_close(struct server *server);

/* Reads the users, the certificate and a node's secret, as a server would. */
int server_check_files(const struct server_options *options);

#endif
