/*
 * hosts_listen.c - see hosts.h.
 *
 * Linux refuses two listeners on one port whose addresses overlap. So an
 * address is left to the wildcard of its family if that is listed too, and "::"
 * takes IPv4 connections only if no IPv4 address is listed.
 */
#include "serve/os/hosts.h"

#include "base/err.h"
#include "serve/os/listener.h"

#include <errno.h>
#include <ifaddrs.h>
#include <string.h>
#include <unistd.h>

/* How often a port that the kernel chose may turn out to be in use on another
 * address. */
#define PORT_TRIES 16

struct binding {
	const struct hosts *hosts;
	uint16_t port;
	struct host_sockets *sockets;
	union inet_address bound[INET_LIST_MAX]; /* of each socket */
	int errors[HOSTS_MAX][INET_LIST_MAX];	 /* errno of each address */
};

/* The listed wildcard of that family; NULL: none. */
static const union inet_address *find_wildcard(const struct hosts *h,
					       int family)
{
	for (size_t i = 0; i < h->count; i++)
		for (size_t k = 0; k < h->addresses[i].count; k++) {
			const union inet_address *a = &h->addresses[i].items[k];

			if (a->any.sa_family == family && inet_is_wildcard(a))
				return a;
		}
	return NULL;
}

static bool lists_ipv4(const struct hosts *h)
{
	for (size_t i = 0; i < h->count; i++)
		for (size_t k = 0; k < h->addresses[i].count; k++)
			if (h->addresses[i].items[k].any.sa_family == AF_INET)
				return true;
	return h->split_family == AF_INET;
}

static int add_interfaces(struct inet_list *list, int family)
{
	struct ifaddrs *all;

	if (getifaddrs(&all) != 0)
		return err_sys(errno, "cannot list this machine's addresses");
	for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
		int kind = i->ifa_addr != NULL ? i->ifa_addr->sa_family : 0;
		union inet_address a = {.any.sa_family = (sa_family_t)kind};

		if (kind != AF_INET && kind != AF_INET6)
			continue;
		memcpy(&a, i->ifa_addr, inet_length(&a));
		if (inet_is_loopback(&a) ||
		    (kind == AF_INET6 &&
		     IN6_IS_ADDR_LINKLOCAL(&a.v6.sin6_addr)))
			continue;
		if (kind == family && list->count < INET_LIST_MAX)
			list->items[list->count++] = a;
	}
	freeifaddrs(all);
	return 0;
}

int hosts_leave_out(struct hosts *h, const union inet_address *taken)
{
	int family = taken->any.sa_family, r = 0;
	bool dual_stack = !lists_ipv4(h);

	for (size_t i = 0; i < h->count && r == 0; i++) {
		struct inet_list *list = &h->addresses[i];
		bool covers = false;
		size_t kept = 0;

		for (size_t k = 0; k < list->count; k++) {
			const union inet_address a = list->items[k];
			bool same = a.any.sa_family == family;

			covers |= inet_is_wildcard(&a) && (same || dual_stack);
			if (!inet_same_host(&a, taken) &&
			    !(same && inet_is_wildcard(&a)))
				list->items[kept++] = a;
		}
		list->count = kept;
		if (covers) {
			h->split_family = family;
			r = add_interfaces(list, family);
		}
	}
	return r;
}

/* 0 or an errno. Sets the port of *a if it is 0. */
static int open_socket(int fd, union inet_address *a, int v6_only)
{
	socklen_t len = inet_length(a);
	int one = 1;

	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) != 0)
		return errno;
	if (a->any.sa_family == AF_INET6 &&
	    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &v6_only,
		       sizeof(v6_only)) != 0)
		return errno;
	if (bind(fd, &a->any, len) != 0 || listen(fd, LISTENER_BACKLOG) != 0 ||
	    getsockname(fd, &a->any, &len) != 0)
		return errno;
	return 0;
}

/* 0 or an errno. */
static int listen_on(struct binding *b, const union inet_address *address)
{
	int family = address->any.sa_family, fd, e;
	const union inet_address *wildcard = find_wildcard(b->hosts, family);
	union inet_address a = wildcard != NULL ? *wildcard : *address;
	struct host_sockets *s = b->sockets;

	for (size_t i = 0; i < s->count; i++)
		if (inet_same_host(&a, &b->bound[i]))
			return 0;
	if (s->count == INET_LIST_MAX)
		return EMFILE;
	fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return errno;
	inet_set_port(&a, s->count != 0 ? inet_port(&b->bound[0]) : b->port);
	e = open_socket(fd, &a, wildcard != NULL && lists_ipv4(b->hosts));
	if (e != 0) {
		close(fd);
		return e;
	}
	b->bound[s->count] = a;
	s->fds[s->count++] = fd;
	return 0;
}

/* 0 or an errno. */
static int listen_on_host(struct binding *b, size_t host)
{
	const struct inet_list *list = &b->hosts->addresses[host];
	bool listens = false;

	for (size_t k = 0; k < list->count; k++) {
		int e = b->errors[host][k] = listen_on(b, &list->items[k]);
		bool lacks = e == EADDRNOTAVAIL || e == EAFNOSUPPORT;

		listens = listens || e == 0;
		if ((!listens && !lacks) || (e == EADDRINUSE && b->port == 0))
			return e;
	}
	if (b->errors[host][0] == EAFNOSUPPORT &&
	    &list->items[0] == find_wildcard(b->hosts, AF_INET6) &&
	    find_wildcard(b->hosts, AF_INET) != NULL)
		return 0;
	return listens ? 0 : b->errors[host][0];
}

/* 0, or an errno and the host that failed. */
static int listen_on_all(struct binding *b, size_t *host)
{
	int e = 0;

	for (size_t i = 0; i < b->hosts->count && e == 0; i++) {
		*host = i;
		e = listen_on_host(b, i);
	}
	while (e != 0 && b->sockets->count != 0)
		close(b->sockets->fds[--b->sockets->count]);
	return e;
}

static void warn_of_skipped(const struct binding *b, hosts_log_fn *log,
			    void *log_arg)
{
	const struct hosts *h = b->hosts;
	char text[INET6_ADDRSTRLEN];

	for (size_t i = 0; i < h->count; i++)
		for (size_t k = 0; k < h->addresses[i].count; k++) {
			if (b->errors[i][k] == 0)
				continue;
			(void)err_sys(
				b->errors[i][k],
				"warning: not listening on address %s of '%s'",
				inet_format(&h->addresses[i].items[k], text),
				h->names[i]);
			log(log_arg, err_text());
		}
}

int hosts_listen(const struct hosts *h, uint16_t port, hosts_log_fn *log,
		 void *log_arg, struct host_sockets *out)
{
	struct binding b = {.hosts = h, .port = port, .sockets = out};
	size_t host = 0;
	int e, tries = 0;

	out->count = 0;
	do
		e = listen_on_all(&b, &host);
	while (e == EADDRINUSE && port == 0 && ++tries < PORT_TRIES);
	out->absent = e == EADDRNOTAVAIL ? h->names[host] : NULL;
	if (e != 0)
		return err_sys(e, "cannot listen on '%s' port %u",
			       h->names[host], port);
	if (log != NULL)
		warn_of_skipped(&b, log, log_arg);
	return 0;
}

void hosts_listen_late(const struct hosts *h, uint16_t port,
		       struct host_sockets *out)
{
	struct binding b = {.hosts = h, .port = port, .sockets = out};
	struct inet_list list = {0};

	out->count = 0;
	if (add_interfaces(&list, h->split_family) == 0)
		for (size_t i = 0; i < list.count; i++)
			(void)listen_on(&b, &list.items[i]);
}
