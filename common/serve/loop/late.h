/*
 * late.h - replies that come while another connection's request is carried out:
 * a lock is handed on when somebody frees it.
 *
 * With several event loops that may happen on another loop than the one whose
 * session waits. Then the reply is kept until that loop has woken.
 *
 * Threads: inside the gate.
 */
#ifndef SERVE_LATE_H
#define SERVE_LATE_H

#include "coord/coord.h"

struct hub;

/* Changes the task's callback so that any loop may call it, once. False: out of
 * memory. */
bool late_redirect(struct hub *hub, struct task *task);

/* The hub was woken: tells the replies that have come for its sessions. */
void late_take(struct hub *hub);

/* Writes after `kept` were rolled back: replies that depend on them become
 * this error, before their sequence numbers are reused. */
void late_roll_back(struct hub *hub, uint64_t kept, int code, const char *why);

#endif
