/*
 * capability.h - what a coordinator supports. Each declares a table, and
 * everything that a mode lacks is refused here, with KV_EUSAGE.
 *
 * A test compares the tables with FEATURES BY MODE in kv-consistency(7).
 */
#ifndef TXN_CAPABILITY_H
#define TXN_CAPABILITY_H

#include "txn/request.h"

enum capability {
	CAN_LOCK,	 /* locks and the token floor */
	CAN_SHARE,	 /* locks with several holders */
	CAN_QUEUE,	 /* job queues; requires CAN_LOCK */
	CAN_FENCE,	 /* fenced writes; requires CAN_LOCK */
	CAN_TOUCH,	 /* change a TTL without the value */
	CAN_CONDITION,	 /* writes that depend on a stored value */
	CAN_FOLLOW,	 /* change streams */
	CAN_SEARCH,	 /* full-text and similarity search */
	CAN_VECTOR,	 /* a vector stored with a key */
	CAN_TYPES,	 /* hashes, lists, sets, sorted sets and streams */
	CAN_NOTIFY,	 /* a keyspace event for each command */
	CAN_PICK,	 /* a random key */
	CAN_ADMINISTER,	 /* cluster commands */
	CAN_TRANSFER,	 /* transfer of the leadership */
	CAN_INJECT,	 /* injected sync failures */
	CAN_USE_THREADS, /* several event loops */
	CAPABILITIES
};

struct capabilities {
	/* The error message for each that is missing; NULL: supported. */
	const char *refusal[CAPABILITIES];
};

#define REFUSE_ADMINISTER "this server is not a cluster node"
#define REFUSE_INJECT "debug_unreliable requires a solo server"
#define REFUSE_NOTIFY "per-command keyspace events require solo or Raft mode"
#define REFUSE_NODE_THREADS \
	"a cluster node has one event loop: --threads requires --mode solo"

/* 0, or KV_EUSAGE with err_text(). A NULL table supports everything. */
int capability_check(const struct capabilities *c, enum capability which);

static inline bool capability_has(const struct capabilities *c,
				  enum capability which)
{
	return c == NULL || c->refusal[which] == NULL;
}

/* capability_check() for all that the request is known to need before it runs.
 */
int capability_check_request(const struct capabilities *c,
			     const struct request *req);

#endif
