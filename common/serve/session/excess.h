/*
 * excess.h - connections past --max-clients.
 *
 * The error must be in the client's protocol, which only its first bytes show,
 * after the handshake if it uses TLS. So such a session reads that far, but
 * never carries out a request and does not count as a client. The time that it
 * may wait, and the number that wait, are bounded; one that is still silent
 * then gets the error in JSON.
 */
#ifndef SERVE_EXCESS_H
#define SERVE_EXCESS_H

#include "serve/session/session.h"

void excess_init(struct hub *hub);

/* Starts the wait. May close this session or an older excess one. */
void excess_begin(struct session *s);

/* Writes the error and finishes, unless `input`, its first plain bytes, is too
 * short to show the protocol. */
void excess_answer(struct session *s, struct slice input);

/* Ends the wait: sends the error if it can, and closes. Outside the gate. */
void excess_close(struct session *s);

#endif
