/*
 * interim.h - interim replies, for requests with request.wants_progress. They
 * tell a client that the server is slow and not dead.
 *
 * A long operation reports its own progress. A request that waits behind a long
 * write, a congested link or the parser gets its last report again, for as long
 * as those advance. It is marked as stale if other nodes would answer sooner.
 */
#ifndef SERVE_INTERIM_H
#define SERVE_INTERIM_H

#include "serve/session/session.h"

/* Before each request is submitted, put off, or parsed on another thread. */
void interim_begin(struct session *s, const struct feed *feed);

/* It is dropped if it would overtake a reply or pile up. `s` may be NULL. */
void interim_send(struct session *s, const struct reply_slot *slot,
		  const struct reply *reply);

#endif
