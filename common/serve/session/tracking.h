/*
 * tracking.h - invalidates what Redis clients cache.
 *
 * A read's keys are noted before it runs, and it is never a stale read. So each
 * change that the reply lacks comes later in the loop's change stream. The
 * invalidation then follows all replies that are owed. Whenever a change may
 * have been missed, the client is told to flush its cache.
 *
 * Scripts and a client's own writes are handled when their reply comes, from
 * its receipt (proto/resp/receipt.h). The stream then skips that write for the
 * writer. If the stream is first, its invalidations wait for the receipt.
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
 * command, and after each reply that it appends to `out`. */
void tracking_catch_up(struct session *s);
void tracking_note_request(struct session *s, struct request *req);
void tracking_follow_reply(struct session *s, struct buf *out);
/* For a session that has ever had a cache. Returns `reply`, or in *bare a copy
 * without its receipt. */
const struct reply *tracking_take_receipt(struct session *s,
					  const struct request *req,
					  const struct reply *reply,
					  struct reply *bare);
/* Writes were rolled back, and others will get their versions. */
void tracking_forget_writes(struct session *s);

void tracking_end(struct session *s);
/* Once per iteration. */
void tracking_turn(struct hub *hub);
/* The loop has no sessions left. */
void tracking_close(struct hub *hub);

#endif
