/*
 * tracking.h - invalidates what Redis clients cache.
 *
 * A read's keys are noted before it runs, and it is never a stale read. So each
 * change that the reply lacks comes later in the loop's change stream. The
 * invalidation then follows all replies that are owed. Whenever a change may
 * have been missed, the client is told to flush its cache.
 *
 * hub.tracker exists only while a connection of that loop tracks keys.
 *
 * Threads: the hub's; inside the gate, except for tracking_end() and
 * tracking_turn().
 */
#ifndef SERVE_TRACKING_H
#define SERVE_TRACKING_H

#include "serve/session/session.h"

/* Creates hub.tracker. KV_EUSAGE: the server has no change stream. */
int tracking_open(struct hub *hub);

/* After each command: creates or ends session.cache, as the client has asked.
 */
void tracking_update(struct session *s);

/* For a session with a cache: before a batch of requests, before it submits a
 * command, and when one has written. */
void tracking_catch_up(struct session *s);
void tracking_note_request(struct session *s, struct request *req);
void tracking_note_write(struct session *s, const struct reply *reply);
/* Writes were rolled back, and others will get their versions. */
void tracking_forget_writes(struct session *s);

void tracking_end(struct session *s);
/* Once per iteration. */
void tracking_turn(struct hub *hub);
/* The loop has no sessions left. */
void tracking_close(struct hub *hub);

#endif
