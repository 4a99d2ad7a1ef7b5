/*
 * hub.h - one event loop's share of the server: its sessions, what they have
 * in common, and the lists that say which of them wait for what.
 *
 * Nothing in it is global: each loop of a server has a hub of its own, and all
 * of them serve one store; see threads.h.
 *
 * Threads: a hub and its sessions belong to the loop's thread. What others may
 * look at, and change to tell the hub something, is kept inside the gate.
 */
#ifndef SERVE_HUB_H
#define SERVE_HUB_H

#include "base/err.h"
#include "coord/coord.h"
#include "exec/task.h"
#include "proto/protocol.h"
#include "serve/loop/audit.h"
#include "serve/loop/budget.h"
#include "serve/loop/buffers.h"
#include "serve/loop/reply_queue.h"
#include "serve/loop/timings.h"
#include "serve/loop/tracked_keys.h"
#include "serve/os/gate.h"
#include "txn/request.h"
#include "txn/txn.h"

#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

struct budget;
struct committer;
struct coord;
struct hub;
struct memory_budget;
struct node;
struct session;
struct store;
struct store_reader;
struct threads;
struct tls_server;
struct users;
struct late;
TAILQ_HEAD(session_list, session);
STAILQ_HEAD(late_list, late);
TAILQ_HEAD(follower_list, follower);

/* Bytes not durable yet: then it takes no more writes. Less under a small
 * memory limit. */
#define HUB_STORE_MAX ((size_t)64 << 20)

struct hub_options {
	size_t max_line;    /* bytes of one request */
	size_t max_reply;   /* bytes of the values in one reply */
	size_t max_waiting; /* see HUB_STORE_MAX */
	size_t max_clients; /* connections above are refused; excess.h */
	uint64_t stall_ms;  /* patience with silent clients; quota.h */
	struct accounts
		*accounts;   /* of local clients; NULL: all are admitted */
	bool only_near;	     /* requests from other machines are refused */
	bool only_encrypted; /* those that are not are refused from there */
};

/* Where the server is to be found; what is not known is NULL or 0. */
struct hub_place {
	const char *host, *socket, *dir;
	unsigned port, sentinel_port;
	const char *announce; /* see server_options */
	uint64_t started_ms;  /* of the monotonic clock */
};

struct hub_counts {
	uint64_t accepted; /* connections, ever */
	uint64_t refused;
	uint64_t timed_out; /* closed by us: see quota.h */
	uint64_t requests;
	size_t sessions; /* those that have not quite arrived, too */
	size_t excess;	 /* of those: past max_clients, and not closed yet */
};

/* What a hub is told by the others; each includes those before. */
enum hub_order {
	HUB_SERVE,
	/* To take no more requests; clients' connections close when they have
	 * sent what they owe. Those of other nodes stay, for the last writes
	 * need them. */
	HUB_DRAIN,
	HUB_CLOSE, /* see hub_close_all() */
};

/* A connection that was accepted on another loop. */
struct hub_arrival {
	int fd;
	bool is_unix;
};

/* What other threads leave for a hub, and when they wake it. Inside the gate,
 * except for `wake`. */
struct mailbox {
	uv_async_t wake;       /* to be sent by anybody: see to all this */
	uint64_t awaits;       /* wake it until this is reached */
	enum hub_order order;  /* not below what it is doing */
	bool condemns;	       /* some session of its is condemned */
	struct buf arrivals;   /* an array of struct hub_arrival */
	struct late_list late; /* see late.h */
	/* What replies above this number tell was taken back, and why: to be
	 * seen to before anything else, for the numbers are given out again. */
	uint64_t kept;
	int lost_code;
	char lost_why[ERR_TEXT_MAX];
};

/* As of the last time that the hub was inside the gate. */
struct hub_view {
	struct reply_gate reached;
	size_t waiting; /* bytes that are not on disk */
	bool busy;
	bool inside; /* it is now: the rest is out of date */
};

enum session_list_id {
	SESSIONS_OWED,	  /* replies wait in their queues */
	SESSIONS_STALLED, /* do not read on for now */
	SESSIONS_DIRTY,	  /* have output that is to be sent */
	SESSIONS_WATCHED, /* wait for their clients */
	SESSIONS_EXCESS,  /* past max_clients, oldest first */
	SESSIONS_PATIENT, /* may get interim replies */
	SESSIONS_UNACKED, /* see vanished.c */
	SESSION_LISTS
};

struct session_lists {
	struct session_list all; /* changed inside the gate only */
	struct session_list lists[SESSION_LISTS];
	uv_timer_t patience; /* looks after the watched ones */
	uv_timer_t excess;   /* expires the oldest excess one */
	uv_timer_t interim;  /* for the patient ones */
	uv_timer_t unacked;
	size_t connections_max; /* what the limit on open files allows */
	unsigned nput_off;	/* dirty ones whose output can wait */
	bool progress;		/* see hub_progress() */
};

/* See follower.h. */
struct subscribers {
	struct follower_list list, parked;
	size_t nparked;
	struct scout *scout;	/* see scout.h; or NULL */
	uint64_t users_reading; /* at its last step */
	_Atomic size_t count;	/* for any thread; a word of its own */
	uint64_t reached;	/* up to where they were looked after */
	bool due, marks, beats;
	unsigned ticks, leaderless; /* seconds */
	uv_timer_t timer;
};

enum isolation {
	ISOLATE_SUBSCRIBERS,
	ISOLATE_ACTIVE, /* also RESP clients that wait for a reply */
	ISOLATE_ALL,	/* all RESP clients */
};

/* The calls from a hub up to its sessions; see session/hub_sessions.h. */
struct hub_ops {
	void (*init)(struct hub *hub);
	uv_async_cb woken; /* of mailbox.wake, whose data is the hub */
	/* Turns what waits for more than this into errors, everywhere. */
	void (*fail_waiting)(struct hub *hub, struct reply_gate reached,
			     const struct reply_failure *wrote,
			     const struct reply_failure *other);
	/* Closes the connection with that number soon. */
	void (*doom)(struct hub *hub, uint64_t id);
	/* See blocked_ticket(). */
	void (*ticket)(struct hub *hub, uint64_t connection, uint64_t ticket);
	/* Another node leads, or none; or the link to the leader was lost. */
	void (*leader_changed)(struct hub *hub);
	/* The node has had no leader for a while: disconnects subscribers, and
	 * more clients if the cluster has Sentinel clients. */
	void (*isolated)(struct hub *hub, enum isolation whom);
};

struct hub {
	const struct hub_ops *ops;
	uv_loop_t *loop;
	struct threads *threads;      /* not owned */
	struct budget *budget;	      /* of all loops */
	struct memory_budget *memory; /* not owned */
	struct store *store;	      /* not owned; inside the gate */
	struct coord *coord;	      /* not owned; inside the gate */
	struct committer *committer;  /* not owned */
	struct node *node;	      /* not owned; NULL: not in a cluster */
	struct users *users; /* not owned; NULL: everybody; inside the gate */
	struct tls_server *tls;	  /* not owned; NULL: none; inside the gate */
	struct server_info *info; /* not owned; inside the gate */
	struct hub_options options;
	struct hub_place place;
	struct hub_view view;
	_Atomic uint64_t received, sent; /* bytes of its sessions */
	struct hub_counts counts;	 /* inside the gate */
	struct mailbox mailbox;
	/* For lookups beside other loops. */
	struct store_reader *reader;
	struct gate_reader gate_reader;
	/* Those that the committer has not heard of, and the session that made
	 * them; 0: several did. */
	uint64_t shared_reads, shared_by;
	/* Shared by the sessions */
	struct parser *parser;
	struct buf *published;	    /* see resp_published() */
	struct inbox_list *inboxes; /* see resp_inboxes() */
	struct reply_pool pool;
	struct timings timings;
	uint64_t woke_ms; /* see hub_note_wake(); 0: not noted yet */
	struct slow slow;
	struct audit audit;  /* the first hub's serves all; inside the gate */
	uint64_t users_seen; /* see revocation.h */
	struct buffers buffers;
	struct session_lists sessions;
	struct subscribers subscribers;
	_Atomic(struct tracker *) tracker; /* see session/tracking.h; or NULL */
	struct tracked_keys tracked;
	bool draining;
	bool leads;	 /* as of the last hub_ops.leader_changed */
	bool tight;	 /* the request at hand may have a small reply only */
	uv_timer_t poll; /* see hub_poll() */
	TAILQ_HEAD(, large) larges; /* see large.h */
	bool is_parsing;	    /* the first of them */
};

/* Its connections that count towards max_clients. Inside the gate. */
static inline size_t hub_clients(const struct hub *hub)
{
	return hub->counts.sessions - hub->counts.excess;
}

/* 0 or KV_E... with err_text(). The pointers of the caller and its options are
 * filled in by the caller afterwards. */
int hub_init(struct hub *hub, struct threads *threads, uv_loop_t *loop,
	     const struct hub_ops *ops);

/* Lets go of the loop, which has to run once more. */
void hub_detach(struct hub *hub);

/* All sessions must be gone and the loop closed. */
void hub_release(struct hub *hub);

/* The hub's loop is between these when it uses the store, the coordinator and
 * what is shared with other hubs. */
void hub_enter(struct hub *hub);
void hub_leave(struct hub *hub);

/* How far things are, as far as is known: what decides which replies may
 * leave. */
struct reply_gate hub_reached(const struct hub *hub);

/* Whether writes had better wait: too much is not on disk yet or in the outbox,
 * or a long one is under way. */
bool hub_is_busy(const struct hub *hub);

/* Wakes the hub within a millisecond. On its loop. */
void hub_poll(struct hub *hub);

/* The coordinator's numbers have moved: noted until hub_turn(). */
void hub_progress(struct hub *hub);

/* The hub that a slot's request came through, also after its session ended. */
struct hub *hub_of_slot(const struct reply_slot *slot);

/* What replies wait for now will not happen: they become errors. */
void hub_lost(struct hub *hub);

/* Notes when this iteration began: libuv reads the clock when its poll returns.
 * Call it before uv_update_time(). */
static inline void hub_note_wake(struct hub *hub)
{
	if (hub->woke_ms == 0)
		hub->woke_ms = uv_now(hub->loop);
}

/* Sets the most that the reply may hold. Any one value can be read, unless
 * buffers are `tight`. */
static inline void hub_limit_reply(const struct hub *hub, struct request *req,
				   bool tight)
{
	size_t max = request_reply_max(req->op);

	if (req->op != OP_GET && max > hub->options.max_reply)
		max = hub->options.max_reply;
	req->reply_max = tight ? budget_reply_small(hub->budget) : max;
	req->reply_strict = tight;
	if (req->op == OP_COMMAND)
		req->call->reply_max = tight ? req->reply_max : 0;
}

/* Whether requests run on its store alone. */
static inline bool hub_is_solo(const struct hub *hub)
{
	return hub->node == NULL && !hub->coord->unordered;
}

/* Why clients on other machines get nothing on such a connection; or NULL. */
const char *hub_refuses_far(const struct hub *hub, bool encrypted);

#endif
