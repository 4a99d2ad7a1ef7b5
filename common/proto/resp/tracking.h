/*
 * tracking.h - what a connection has asked for with CLIENT TRACKING. The server
 * sends the invalidations: see serve/session/tracking.h.
 */
#ifndef PROTO_RESP_TRACKING_H
#define PROTO_RESP_TRACKING_H

#include "proto/resp/receipt.h"

struct resp_conn;

enum tracking_mode {
	TRACKING_OFF,
	TRACKING_READS,
	TRACKING_OPTIN,
	TRACKING_OPTOUT,
	TRACKING_BCAST,
};

struct resp_tracking {
	enum tracking_mode mode;
	bool noloop;
	/* CLIENT CACHING applies to the next command, and to the current one.
	 */
	bool opts_next, opts;
	struct buf prefixes; /* each after its length, in 4 bytes */
	struct receipt_draft receipt;
};

struct resp_tracking *resp_tracking(struct resp_conn *conn);

bool tracking_has_prefix(const struct resp_tracking *t, struct slice name);

size_t tracking_count_prefixes(const struct resp_tracking *t);

/* Visits the keys that the client may cache of the reply to its current
 * request. An empty key stands for any that the command does not name. True:
 * it may also cache those that the receipt reports as read. */
bool resp_each_cached_key(const struct resp_conn *conn, reach_fn *fn,
			  void *arg);

#endif
