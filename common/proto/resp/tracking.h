/*
 * tracking.h - what a connection has asked for with CLIENT TRACKING. The server
 * sends the invalidations: see serve/session/tracking.h.
 */
#ifndef PROTO_RESP_TRACKING_H
#define PROTO_RESP_TRACKING_H

#include "txn/txn.h"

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
};

const struct resp_tracking *resp_tracking(const struct resp_conn *conn);

bool tracking_has_prefix(const struct resp_tracking *t, struct slice name);

/* Visits the keys that the client may cache of the reply to its current
 * request. An empty key stands for any that the command does not name. */
void resp_each_cached_key(const struct resp_conn *conn, reach_fn *fn,
			  void *arg);

/* Whether that request has a FLUSHALL or FLUSHDB, which NOLOOP must not hide.
 */
bool resp_flushes_keys(const struct resp_conn *conn);

#endif
