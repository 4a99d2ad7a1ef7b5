/*
 * inet.c - see inet.h.
 */
#include "base/inet.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

static bool is_v4(const union inet_address *a)
{
	return a->any.sa_family == AF_INET;
}

bool inet_parse(union inet_address *a, const char *text)
{
	memset(a, 0, sizeof(*a));
	if (inet_pton(AF_INET, text, &a->v4.sin_addr) == 1)
		a->any.sa_family = AF_INET;
	else if (inet_pton(AF_INET6, text, &a->v6.sin6_addr) == 1)
		a->any.sa_family = AF_INET6;
	return a->any.sa_family != AF_UNSPEC;
}

const char *inet_format(const union inet_address *a,
			char text[INET6_ADDRSTRLEN])
{
	if (is_v4(a))
		inet_ntop(AF_INET, &a->v4.sin_addr, text, INET6_ADDRSTRLEN);
	else
		inet_ntop(AF_INET6, &a->v6.sin6_addr, text, INET6_ADDRSTRLEN);
	return text;
}

socklen_t inet_length(const union inet_address *a)
{
	return is_v4(a) ? sizeof(a->v4) : sizeof(a->v6);
}

uint16_t inet_port(const union inet_address *a)
{
	return ntohs(is_v4(a) ? a->v4.sin_port : a->v6.sin6_port);
}

void inet_set_port(union inet_address *a, uint16_t port)
{
	if (is_v4(a))
		a->v4.sin_port = htons(port);
	else
		a->v6.sin6_port = htons(port);
}

bool inet_same_host(const union inet_address *a, const union inet_address *b)
{
	if (a->any.sa_family != b->any.sa_family)
		return false;
	if (is_v4(a))
		return a->v4.sin_addr.s_addr == b->v4.sin_addr.s_addr;
	return IN6_ARE_ADDR_EQUAL(&a->v6.sin6_addr, &b->v6.sin6_addr) &&
	       a->v6.sin6_scope_id == b->v6.sin6_scope_id;
}

bool inet_is_loopback(const union inet_address *a)
{
	return is_v4(a) ? ntohl(a->v4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET
			: IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr);
}

bool inet_is_wildcard(const union inet_address *a)
{
	return is_v4(a) ? a->v4.sin_addr.s_addr == htonl(INADDR_ANY)
			: IN6_IS_ADDR_UNSPECIFIED(&a->v6.sin6_addr);
}

/* The route to a local address has that address as its source. */
bool inet_is_local(const union inet_address *a)
{
	union inet_address source = {0};
	socklen_t len = sizeof(source);
	bool local;
	int fd;

	if (inet_is_loopback(a) || inet_is_wildcard(a))
		return true;
	fd = socket(a->any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	local = connect(fd, &a->any, inet_length(a)) == 0 &&
		getsockname(fd, &source.any, &len) == 0 &&
		inet_same_host(a, &source);
	close(fd);
	return local;
}

static bool is_queued(int fd)
{
	int n;

	return ioctl(fd, TIOCOUTQ, &n) == 0 && n != 0;
}

/* Of tcpi_snd_wnd, which Linux has since 5.4 and libc's header may lack. */
#define SEND_WINDOW_WORD 57

enum inet_flow inet_flow(int fd)
{
	union {
		uint32_t words[SEND_WINDOW_WORD + 1];
		struct tcp_info info;
	} u = {0};
	socklen_t len = sizeof(u);

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &u, &len) != 0)
		return INET_IDLE;
	/* Data beyond a window that has shrunk is repeated, and not counted. */
	if (len == sizeof(u) && u.words[SEND_WINDOW_WORD] == 0)
		return INET_IDLE;
	if (u.info.tcpi_unacked != 0)
		return u.info.tcpi_retransmits == 0 ? INET_MOVING
						    : INET_STALLED;
	/* What a local firewall drops is never in flight. TCP then backs off as
	 * it does for a receiver whose window is closed. */
	return u.info.tcpi_backoff != 0 && is_queued(fd) &&
			       u.words[SEND_WINDOW_WORD] >= u.info.tcpi_snd_mss
		       ? INET_STALLED
		       : INET_IDLE;
}
