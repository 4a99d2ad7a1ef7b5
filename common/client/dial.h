/*
 * dial.h - connects to the first of several servers that is ready for requests.
 *
 * All addresses of all servers are tried in order, with staggered attempts that
 * overlap, as in RFC 8305. The deadline covers name resolution too.
 */
#ifndef CLIENT_DIAL_H
#define CLIENT_DIAL_H

#include "base/cause.h"
#include "base/inet.h"
#include "client/address.h"
#include "client/identity.h"
#include "client/socket.h"

/* With JSON or RESP the token, if any, is sent, and each of several servers has
 * to answer a ping: the kernel accepts connections for a process that hangs. */
enum dial_protocol {
	DIAL_RAW, /* nothing is sent, except for the TLS handshake */
	DIAL_JSON,
	DIAL_RESP,
};

struct dial_options {
	const struct address *servers;
	size_t count; /* at least 1 */
	size_t first; /* the order wraps around from this server */
	enum dial_protocol protocol;
	uint64_t deadline_ms; /* monotonic */
	/* Used instead of resolving a host; NULL: none. */
	const union inet_address *resolved;
	/* Ends the message if nothing listens. NULL: it asks about kv-serve. */
	const char *hint;
	const char *certificate, *key; /* the client's, for TLS; or NULL */
	/* With DIAL_JSON; or NULL. Receives the server's identity, if it has
	 * one. If this names a cluster already, servers of others are passed
	 * over. */
	struct cluster_identity *cluster;
	/* The deadline moves by DIAL_TRIPS round trips, once one is known. */
	bool allows_distance;
	/* A short read that is sent with the token, perhaps to several servers.
	 * What has come of its reply is appended to `reply`. */
	struct slice request;
	struct buf *reply;
};

/* TCP, TLS, the first request, and two for a lost packet. */
#define DIAL_TRIPS 5u

/*
 * 0, a close-on-exec connection in *s, and the server's index in *at. On
 * failure *s is SOCKET_NONE, and the error is that of the last server in the
 * order: mostly KV_EUNREACHABLE, or KV_ETIMEOUT if it accepted the connection
 * and did not answer. KV_EPERM (see token.h) from any server ends all attempts,
 * unless it only concerns this client's account or address.
 */
int dial(const struct dial_options *o, struct socket *s, size_t *at);

/* True, once, if this thread's last dial() reached a server, but either side
 * rejected the TLS handshake. kv.h has only KV_EUNREACHABLE for that. */
bool dial_take_tls_rejection(void);

/* With CAUSE_NO_SERVER, cuts the advice to use -a or -d off the text. */
void dial_drop_advice(struct err_saved *e);

/* After the first dial() with o->cluster: asks the servers after `at` that may
 * be no members, briefly. KV_EUNAVAILABLE if one serves another cluster. */
int dial_check_others(const struct dial_options *o, size_t at);

#endif
