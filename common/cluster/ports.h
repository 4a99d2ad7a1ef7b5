/*
 * ports.h - the loopback ports of a local cluster.
 *
 * Every node must know all ports before it starts, so they are chosen first and
 * protected until the nodes listen. Initialise a struct ports with zeros, and
 * release it after a failure too. Its descriptors are closed on exec.
 */
#ifndef CLUSTER_PORTS_H
#define CLUSTER_PORTS_H

#include "peer/members.h"

struct ports {
	unsigned n, nfds;
	uint16_t numbers[MEMBERS_MAX];
	int fds[MEMBERS_MAX];
};

/* Chooses n consecutive ports from `first`, or, if that is 0, any free ones.
 * Until the release the kernel assigns the latter to no other socket, but
 * kv-serve can listen on them. */
int ports_choose(struct ports *p, unsigned n, unsigned first);

/* Locks the ports against other processes that start nodes on them, so that one
 * of two such starts gets all ports. Advisory: it continues without a lock that
 * it cannot get within the timeout. Does nothing for reserved ports. */
void ports_lock(struct ports *p, unsigned timeout_ms);

/* The same for the ports of existing nodes. */
void ports_lock_members(struct ports *p, const struct members *members,
			unsigned timeout_ms);

/* KV_EUSAGE if a server cannot listen on one of them. */
int ports_check(const struct ports *p);

void ports_release(struct ports *p);

#endif
