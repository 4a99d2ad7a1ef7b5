/*
 * blocked_wait.h - what blocked.c and blocked_turns.c share; see blocked.h.
 *
 * A struct wait is either a client's, or on a leader stands for that of a
 * follower's client: then its session is the follower's.
 */
#ifndef SERVE_BLOCKED_WAIT_H
#define SERVE_BLOCKED_WAIT_H

#include "coord/waiters.h"
#include "serve/session/blocked.h"

enum wait_state {
	WAIT_IDLE,
	WAIT_DUE,    /* in blocked.due */
	WAIT_CALLED, /* in blocked.called: its follower was sent the ticket */
	WAIT_TRYING, /* an attempt is under way */
};

struct place {
	struct waiter link;
	struct wait_queue *queue;
	struct wait *wait;
	uint64_t seen; /* queue.changes at its last turn */
};

struct wait {
	uint64_t connection; /* the follower's; 0: it is a client's */
	uint64_t ticket;
	struct blocked *table;
	struct session *session; /* NULL: it has closed */
	struct task task;	 /* only a client's has a request */
	TAILQ_ENTRY(wait) all, turn;
	enum wait_state state;
	enum unblock ending; /* when its attempt has found nothing */
	bool has_blocked;
	bool is_remote;	   /* its places are on the leader */
	bool is_woken;	   /* during its attempt */
	bool in_use;	   /* by wait_attempt(), which frees it */
	uint64_t until_ms; /* of its timeout or its turn; UINT64_MAX: never */
	uint64_t group;	   /* see resp_call_group() */
	struct buf timeout_reply;
	unsigned poll_ms; /* 0: it waits for keys */
	struct place *places;
	size_t nplaces;
};

TAILQ_HEAD(wait_list, wait);

/* What a session has from its first blocking command on. */
struct session_waits {
	uv_timer_t timer;
	struct wait *wait; /* a client's; or NULL */
};

struct blocked {
	struct coord *coord;
	struct waiters keys;
	struct wait_queue *serving; /* it is not pruned meanwhile */
	bool is_drained;	    /* an attempt has found that key absent */
	void *by_ticket;	    /* tsearch(3) */
	struct wait_list all, due, called;
	_Atomic size_t nwaits;
	size_t nblocked;
	int ntrying; /* attempts under way */
	uint64_t last_ticket;
	unsigned attempts; /* since blocked_refill() */
};

/* ---- blocked.c ---- */

struct wait *wait_find(struct blocked *b, uint64_t connection, uint64_t ticket);
void wait_set_state(struct wait *w, enum wait_state state);

/* Submits a client's command. False: the wait is over, and freed. */
bool wait_attempt(struct wait *w);

/* Answers and frees it, or does so after the attempt that is under way. */
void wait_end(struct wait *w, enum unblock how);

/* Asks the socket: the client's loop may not have seen the end of the
 * connection yet, or not be reading. */
bool wait_client_has_gone(const struct wait *w);

/* To the follower whose client it is. */
void wait_send_ticket(struct wait *w);

/* Starts the session's timer, for that time at the latest. On its loop. */
void wait_arm(struct session *s, uint64_t until_ms);

/* ---- blocked_turns.c ---- */

/* Has a client's wait make another attempt soon. */
void wait_retry(struct wait *w);

void wait_on_timer(uv_timer_t *timer);

#endif
