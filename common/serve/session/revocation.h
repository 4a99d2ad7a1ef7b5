/*
 * revocation.h - applies a reloaded users file to the clients that are waiting.
 *
 * A request keeps the rights that it arrived with, also on the leader, and may
 * wait for hours. So when a user's rights change, a blocked Redis command fails
 * with NOPERM, and a connection that waits for a lock or a job is closed: its
 * client reconnects and asks again. The subscribers of a removed user are
 * closed too. Change streams check their rights at each step; see follower.c.
 *
 * Threads: the hub's loop, outside the gate.
 */
#ifndef SERVE_REVOCATION_H
#define SERVE_REVOCATION_H

#include "serve/loop/hub.h"

/* Call it in every event-loop iteration. */
void revocation_turn(struct hub *hub);

#endif
