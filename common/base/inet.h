/*
 * inet.h - IPv4 and IPv6 socket addresses.
 */
#ifndef BASE_INET_H
#define BASE_INET_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

union inet_address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

#define INET_LIST_MAX 32u

struct inet_list {
	size_t count;
	union inet_address items[INET_LIST_MAX];
};

/* Parses a.b.c.d or an IPv6 address without brackets; the port is 0. */
bool inet_parse(union inet_address *a, const char *text);

/* The address without its port; returns `text`. */
const char *inet_format(const union inet_address *a,
			char text[INET6_ADDRSTRLEN]);

socklen_t inet_length(const union inet_address *a);
uint16_t inet_port(const union inet_address *a);
void inet_set_port(union inet_address *a, uint16_t port);

/* Ignores the ports. */
bool inet_same_host(const union inet_address *a, const union inet_address *b);

bool inet_is_loopback(const union inet_address *a);
bool inet_is_wildcard(const union inet_address *a);

/* Whether the address is one of this machine's. Sends nothing. */
bool inet_is_local(const union inet_address *a);

enum inet_flow {
	INET_IDLE,    /* nothing in flight, a closed window, or no TCP */
	INET_MOVING,  /* data is in flight, and no acknowledgement is overdue */
	INET_STALLED, /* none has come since a retransmission timeout */
};

enum inet_flow inet_flow(int fd);

#endif
