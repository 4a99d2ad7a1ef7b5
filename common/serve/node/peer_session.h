/*
 * peer_session.h - a connection that another node has dialled: the protocol
 * between nodes.
 *
 * After the handshake (peer/peer.h) it carries frames. What concerns the
 * consensus goes to the node at once; a request that the other node forwards
 * goes the way of every request, through the session, and its reply comes back
 * in a frame that says which request it answers.
 *
 * Threads: those of the loop that the node lives on.
 */
#ifndef SERVE_PEER_SESSION_H
#define SERVE_PEER_SESSION_H

#include "peer/frame.h"
#include "proto/protocol.h"

#include <uv.h>

/* Its `own` is a struct peer_session. Where the parser has no node, whoever
 * dials is told that this server is in no cluster. */
extern const struct protocol protocol_peer;

/* Call it after open(). */
void peer_session_set_socket(void *own, const uv_handle_t *socket);

/* Appends the frame that gives a follower's blocked client its turn. */
void peer_session_write_ticket(struct buf *out, uint64_t ticket);

#endif
