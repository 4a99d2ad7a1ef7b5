/*
 * request_log.h - the requests that get a line in the server's log.
 *
 * Slow log: requests that take longer than an administrator wants to see are
 * logged: what they were, for whom, and what took the time. Never what they
 * hold.
 *
 * Off (hub->slow.limit_ns is 0), it costs a branch for each request; on, it
 * reads the clock for each.
 *
 *	slow_begin()	it is looked at, and begins or is put off
 *	slow_note()	it has begun; its reply comes or came
 *	slow_hold()	the reply is there, and waits
 *	slow_end()	it leaves
 *
 * Audit log: the user and address of each admin command, including failed and
 * denied ones, of each scan that begins to read everything, and of each backup
 * and subscriber. Admin commands that run are always logged in full; see
 * audit.h for the other entries.
 *
 * A command that another node hands on stands in that one's log.
 *
 * Threads: that of the session's loop; the audit log inside the gate, except
 * for admin_log_turn().
 */
#ifndef SERVE_REQUEST_LOG_H
#define SERVE_REQUEST_LOG_H

#include "serve/session/session.h"

void slow_begin(struct session *s);
void slow_note(struct session *s, const struct feed *feed, struct timed *timed);
void slow_hold(struct timed *timed, const struct reply *reply);
/* The reply has so many bytes. */
void slow_end(const struct timed *timed, size_t told);

/* The same for the list in loop/slowest.h, which is always kept. `timed` has
 * just begun. */
void slowest_begin(struct session *s, const struct feed *feed,
		   struct timed *timed);
void slowest_end(const struct timed *timed, uint64_t took_ns);
/* It has run in place, since the loop last read the clock. */
void slowest_answered(struct timed *timed);

/* The request is about to be carried out, or was; whatever it is. */
void admin_log_note(const struct session *s, const struct request *req);
/* An admin command will not be: whoever asks may not give any. */
void admin_log_denied(const struct session *s, const struct request *req);
/* An admin command that was noted has failed. */
void admin_log_failed(struct session *s, const struct reply *reply);
/* An OP_FOLLOW has begun, or was denied. */
void admin_log_follow(const struct session *s, const struct request *req,
		      bool is_denied);
/* Logs the counts that are due. Call it in every event-loop iteration. */
void admin_log_turn(struct hub *hub);

#endif
