/*
 * vanished.h - closes the connections of clients that acknowledge nothing.
 *
 * TCP keepalive finds only idle ones. TCP_USER_TIMEOUT would also disconnect a
 * client that is alive and does not read.
 */
#ifndef SERVE_VANISHED_H
#define SERVE_VANISHED_H

#include "serve/session/session.h"

/* Something is sent to a client on another machine. */
void vanished_watch(struct session *s);

#endif
