/*
 * token.h - tells a server who asks.
 *
 * A token stands in a file, and the file's name in KV_TOKEN_FILE: what is on a
 * command line or in the environment, others can see.
 */
#ifndef CLIENT_TOKEN_H
#define CLIENT_TOKEN_H

#include "client/socket.h"

/*
 * Writes the first request of a connection that is to speak RESP, or else JSON;
 * nothing if there is no KV_TOKEN_FILE. Free it with secret_release(). `server`
 * is for messages. KV_EPERM: the connection leads to another machine and is not
 * encrypted, or others may read the file; or as secret_read().
 */
int token_request(const struct socket *s, const char *server, bool resp,
		  struct buf *request);

/* Checks the reply line. KV_EPERM: the server does not know the token;
 * KV_EPROTO. */
int token_check(const char *server, bool resp, struct slice reply);

#endif
