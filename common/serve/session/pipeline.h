/*
 * pipeline.h - the requests of a connection: the protocol that parses them, why
 * the next one waits, and the replies that are owed. It knows no socket.
 *
 * Threads: its loop's. Other loops read `protocol` and `own` inside the gate.
 */
#ifndef SERVE_PIPELINE_H
#define SERVE_PIPELINE_H

#include "proto/protocol.h"
#include "serve/loop/reply_queue.h"
#include "txn/progress.h"

/* Requests under way where they take effect in any order; each is compared with
 * those that follow. */
#define UNORDERED_MAX 256u

/* Why the next request is not taken. This is backpressure: it has not begun,
 * and stays in the input, where the budget counts it. */
enum stall {
	STALL_NONE,
	STALL_PARSE,   /* it is being parsed on another thread */
	STALL_PENDING, /* the one before it is: see session_pending() */
	STALL_BLOCK,   /* the one before it may block: see blocked.h */
	/* With these it has been looked at, and is fed again. */
	STALL_REPLY, /* it must not overtake an earlier one */
	STALL_QUEUE, /* holds UNORDERED_MAX replies */
	STALL_ROOM,  /* for its reply */
	STALL_STORE, /* is busy */
	STALL_LINKS, /* see coord.congested */
	STALL_POLL,  /* a blocked client goes first; until the hub wakes */
};

/* Of a request in SESSIONS_PATIENT; see interim.h. */
struct interim {
	uint64_t answered; /* reply_queue.answered when it came */
	uint64_t due_ms;
	uint64_t count; /* that was reported last */
};

struct pipeline {
	const struct protocol *protocol; /* NULL until the first byte */
	void *own;			 /* the protocol's */
	struct large *large;	  /* what stood before the input; or NULL */
	struct progress progress; /* of runs in place; inside the gate */
	bool scanned;		  /* a snapshot may be kept for it */
	const struct reply_slot *scan; /* the last OP_SCAN, until its reply */
	struct buf cursor;	       /* of that reply: see CURSOR_NEXT */
	struct reply_queue queue;
	struct interim interim;
	uint64_t group; /* the last that it waited for; see commit_delay.h */
	uint64_t put_off_ns; /* since when the next request waits: slow log */
	bool pumping;	     /* handling input: the end of it sends */
	enum stall stall;
	const struct reply_slot *awaited; /* STALL_PENDING or STALL_BLOCK */
	/* The request that is being submitted, until it has been counted. */
	struct reply_slot *submitted;
	struct feed *feed;
};

/* Whether it is another node's. */
static inline bool pipeline_is_peer(const struct pipeline *p)
{
	return p->protocol != NULL && p->protocol->framed;
}

#endif
