/*
 * hosts.h - the hosts that a server listens on: resolves them at startup,
 * waiting for DNS if need be, and binds their addresses.
 */
#ifndef SERVE_HOSTS_H
#define SERVE_HOSTS_H

#include "base/inet.h"

#define HOSTS_MAX 16u

struct hosts {
	size_t count;
	const char *names[HOSTS_MAX];	       /* names or numeric addresses */
	struct inet_list addresses[HOSTS_MAX]; /* from hosts_resolve() */
	int split_family; /* of a wildcard that hosts_leave_out() replaced */
};

typedef void hosts_log_fn(void *arg, const char *line);

struct hosts_wait {
	uint64_t limit_ms; /* 0: none */
	hosts_log_fn *log;
	void *log_arg;
};

/*
 * Retries temporary failures, and reports them to the log and the supervisor.
 * SIGTERM and SIGINT end the wait: then *stopped is set and the result is 0. To
 * be called while the process has no other threads; on success it has none.
 * KV_EUSAGE: a name does not exist, and no supervisor has started the server;
 * KV_EUNREACHABLE: the limit has passed.
 */
int hosts_resolve(struct hosts *h, const struct hosts_wait *wait,
		  bool *stopped);

/* Waits likewise until the machine has the addresses. Fails
 * at once if hosts_listen() would for another reason, such as a taken port. */
int hosts_await(const struct hosts *h, uint16_t port,
		const struct hosts_wait *wait, bool *stopped);

bool hosts_are_loopback(const struct hosts *h);

/* Another socket has that loopback address, so it is taken out. A wildcard that
 * covers it gives way to the addresses that the machine has now. */
int hosts_leave_out(struct hosts *h, const union inet_address *taken);

/* Listening sockets, all on one port; the caller closes them. */
struct host_sockets {
	size_t count;
	int fds[INET_LIST_MAX + 1]; /* the caller may add one */
	const char
		*absent; /* after a failure: a host that this machine lacks */
};

/*
 * Listens on all addresses; port 0 picks one that is free on all of them. Each
 * host needs one address at least. Its addresses that this machine lacks, and
 * those that fail once it has one, are skipped with a warning. So is "::" on a
 * kernel without IPv6, if 0.0.0.0 is listed too.
 * 0, or KV_E... with err_text() and no sockets. `log` may be NULL.
 */
int hosts_listen(const struct hosts *h, uint16_t port, hosts_log_fn *log,
		 void *log_arg, struct host_sockets *out);

/* Listens on the machine's addresses of h->split_family on which the port is
 * still free. */
void hosts_listen_late(const struct hosts *h, uint16_t port,
		       struct host_sockets *out);

#endif
