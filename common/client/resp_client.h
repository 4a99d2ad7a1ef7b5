/*
 * resp_client.h - asks a server in RESP, one command at a time: for tools that
 * have to see it as clients of Redis do, or that measure Redis itself.
 */
#ifndef CLIENT_RESP_CLIENT_H
#define CLIENT_RESP_CLIENT_H

#include "client/socket.h"
#include "proto/resp/resp_reply.h"

struct resp_client {
	const char *name;     /* of the server, for messages; the caller's */
	struct socket socket; /* from dial() */
	struct buf out, in;
};

void resp_client_close(struct resp_client *c);

/*
 * Sends words that stand between single blanks, as in "CONFIG GET dir". The
 * reply lives until the next call; it may be an error of the server's.
 *
 * Without a reply by the deadline (monotonic ms) the connection is closed and
 * nobody knows what came of the command: KV_ETIMEOUT, KV_EUNREACHABLE,
 * KV_EPROTO or KV_ENOMEM, with err_text().
 */
int resp_client_ask(struct resp_client *c, const char *command,
		    uint64_t deadline_ms, struct resp_reply *reply);

#endif
