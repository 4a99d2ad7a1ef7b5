/*
 * paused.h - requests that the store has paused (txn/progress.h).
 *
 * The session stalls, so its later requests keep their order. The request stays
 * in the input and is parsed again. A peer's session must not stall, so it
 * hands its requests over to the coordinator.
 *
 * Threads: the hub's loop, inside the gate unless noted.
 */
#ifndef SERVE_PAUSED_H
#define SERVE_PAUSED_H

#include "serve/session/session.h"

/* The request that was fed last has paused. */
void paused_stall(struct session *s, const struct feed *feed);

/* Discards the progress of the request, which is over or starts again. */
void paused_forget(struct session *s);

/* The client has gone: cancels its reads and releases its snapshots. */
void paused_hang_up(struct session *s);

/* Whether the client has closed the connection, and not only its sending side.
 * Over TCP, only a reset shows that. Outside the gate. */
bool paused_client_is_gone(const struct session *s);

/* Once per iteration, outside the gate: ends the stalls that are over, and
 * starts fetches. */
void paused_resume(struct hub *hub);

#endif
