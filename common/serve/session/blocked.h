/*
 * blocked.h - clients that wait in BLPOP, XREAD BLOCK and their like.
 *
 * A wait belongs to the node that the client is connected to. It has the
 * command and the timeout, and it submits each attempt like any other request
 * (proto/resp/resp_wait.h), right after checking that the client is still
 * there. Between attempts nothing can consume an element for it.
 *
 * The node that runs the attempts keeps the order: each wait has a place in the
 * queue of each of its keys, and a change of a key gives the places their turn
 * one by one. When it is the turn of a follower's client, the leader sends that
 * follower the wait's ticket and holds the queue until the attempt has come. So
 * a follower that is cut off takes nothing. After a change of leader, all waits
 * try again and get new places.
 *
 * Threads: inside the gate, unless a function says otherwise. Any loop may run
 * the attempts of any other's clients.
 */
#ifndef SERVE_BLOCKED_H
#define SERVE_BLOCKED_H

#include "serve/session/session.h"

/* One for the server. It watches the coordinator's keys, and is freed after
 * the coordinator. NULL: out of memory. */
struct blocked *blocked_new(struct coord *coord);
void blocked_free(struct blocked *b); /* NULL is allowed */

/* As coord_submit(), for a command that may block. */
void blocked_submit(struct session *s, const struct request *req,
		    coord_reply_fn *fn, void *arg);

/* Runs the attempts that are due, up to a limit. True if there were any. */
bool blocked_serve(struct hub *hub);

/* The same at the end of an iteration, outside the gate. */
bool blocked_turn(struct hub *hub);

/* The hub was woken: blocked_serve() may work up to its limit again. */
void blocked_refill(struct hub *hub);

/* Whether an attempt is under way; one that is long takes several iterations.
 * The second: whether the request would overtake it. */
bool blocked_is_trying(const struct blocked *b);
bool blocked_goes_first(const struct blocked *b, const struct request *req);

/* Whether there is any wait. Any thread, also outside the gate. */
bool blocked_has_waits(const struct blocked *b);

/* Of this server's own clients. */
size_t blocked_count(const struct blocked *b);
bool blocked_is_waiting(const struct session *s);

enum unblock {
	UNBLOCK_NONE,
	UNBLOCK_TIMEOUT,
	UNBLOCK_ERROR,	  /* CLIENT UNBLOCK ... ERROR */
	UNBLOCK_RIGHTS,	  /* those of its user have changed */
	UNBLOCK_STOPPING, /* no reply: clients reconnect only after a close */
};

/* Ends the client's wait, if it has one. An attempt that is under way still
 * delivers what it finds. */
void blocked_end(struct session *s, enum unblock how);

/* The same from within a command: it ends in the next blocked_serve(). */
void blocked_end_soon(struct session *s, enum unblock how);

/* The connection has closed. On its loop. */
void blocked_release(struct session *s);

/* From another node. On connection 0, the link to the leader: it is this wait's
 * turn. On any other: that follower's wait has ended. */
void blocked_ticket(struct hub *hub, uint64_t connection, uint64_t ticket);

/* The leader has changed, or the link to it was lost. */
void blocked_start_over(struct hub *hub);

#endif
