/*
 * identity.h - which cluster a server belongs to, so that clients and
 * kv-cluster can detect two clusters behind one address list.
 */
#ifndef CLIENT_IDENTITY_H
#define CLIENT_IDENTITY_H

#include "peer/health_state.h"
#include "peer/last_write.h"
#include "peer/members.h"
#include "txn/request.h"

struct cluster_identity {
	/* 0: none. It is a single server, or waits to be added or repaired. */
	uint64_t id;
	char node[MEMBER_NAME_MAX + 1];
	char leader[MEMBER_NAME_MAX + 1]; /* "": none */
	struct members members;
	/* Of a node that was removed; of a survivor when it began. Or zeros. */
	struct last_write last_write, survivor;
	enum health_state health; /* only from info */
};

/* From a reply to info, or to a ping with request.wants_identity. */
void identity_read(struct cluster_identity *out, const struct reply *reply);

/* Whether the two nodes serve different clusters. */
bool identities_conflict(const struct cluster_identity *a,
			 const struct cluster_identity *b);

/* Whether `a` was left out by a survivor in b's cluster, which lacks its
 * writes.
 */
bool identity_has_newer_writes(const struct cluster_identity *a,
			       const struct cluster_identity *b);

/* KV_EUNAVAILABLE, with a message that names the two addresses. */
int identity_error(const char *a, const char *b);

#endif
