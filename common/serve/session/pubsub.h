/*
 * pubsub.h - moves published messages: from a transaction into the outbox, from
 * there to the inboxes of this node and to the other nodes, and from an inbox
 * to its connection. See proto/resp/channels.h and serve/loop/outbox.h.
 *
 * Threads: the hub's loop, inside the gate unless a function says otherwise.
 */
#ifndef SERVE_PUBSUB_H
#define SERVE_PUBSUB_H

#include "serve/session/session.h"

/* Posts what the command that has just run has published, unless it has failed.
 * Returns the reply to give, which may be *raised. */
const struct reply *pubsub_post(struct hub *hub, const struct reply *reply,
				struct reply *raised);

/* Writes all of the session's messages, before its next request can change what
 * it is subscribed to. */
void pubsub_flush(struct session *s);

/* Once per iteration, outside the gate. The amount of work is bounded. */
void pubsub_turn(struct hub *hub);

#endif
