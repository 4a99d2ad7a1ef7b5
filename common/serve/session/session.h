/*
 * session.h - one connection: reads requests, submits them, and sends the
 * replies in order.
 *
 * All requests that one read brings are handled before one write sends what
 * can be sent. Memory is bounded: a session stops reading while too much waits
 * in its reply queue or for the peer to take it, or while the store has too
 * much that is not durable yet. A reply that has begun is always finished, so
 * that one of SESSION_REPLY_MAX can come on top. What all sessions hold
 * together, and for how long one may hold it in silence, is bounded as well:
 * see budget.h and quota.h.
 *
 * A session frees itself; nobody keeps a pointer to one across a call that may
 * close it, save through the hub's lists.
 */
#ifndef SERVE_SESSION_H
#define SERVE_SESSION_H

#include "serve/loop/hub.h"
#include "serve/loop/users.h"
#include "serve/os/accounts.h"
#include "serve/session/pipeline.h"
#include "serve/session/quota.h"
#include "serve/session/transport.h"

/* Where a session stops reading. */
#define SESSION_UNSENT_MAX ((size_t)1 << 20) /* bytes of output */
/* The same for another node, where what the cluster lives on comes in as well:
 * it stops only if the node takes nothing at all. */
#define SESSION_PEER_UNSENT_MAX ((size_t)256 << 20)
#define SESSION_SLOTS_MAX 10000u	   /* replies owed */
#define SESSION_HELD_MAX ((size_t)4 << 20) /* bytes of replies held */

/* What is between a connection and other loops than its own. Members that they
 * use are kept apart, here and in its parts: a compiler may read members that
 * stand side by side as one word. */
struct session_seen {
	/* Written by its loop, read on any. */
	_Atomic size_t input, input_free, output, replies;
	/* Another loop wants it closed. Inside the gate. */
	bool condemned;
	bool is_excess; /* see excess.h; set inside the gate, when it begins */
};

/* A session only moves down this list. */
enum session_state {
	SESSION_OPEN,
	SESSION_FINISHING, /* no more input will be handled */
	SESSION_CLOSING,   /* uv_close() was called */
};

struct session {
	struct transport transport;
	struct pipeline pipeline;
	struct quota quota;
	struct hub *hub;
	uint64_t id;
	struct account account; /* if hub_options.accounts has to admit it */
	enum session_state state;
	bool doomed;		   /* somebody wants it closed */
	struct follower *follower; /* it follows; or NULL */
	struct inbox *inbox; /* the protocol's; NULL: it has never subscribed */
	struct client_cache *cache;  /* see tracking.h; or NULL */
	bool has_tracked;	     /* its replies may have receipts */
	struct session_waits *waits; /* see blocked.h; inside the gate */
	struct session_seen seen;
	struct login login; /* inside the gate */
	TAILQ_ENTRY(session) all;
	TAILQ_ENTRY(session) links[SESSION_LISTS]; /* tqe_prev NULL: unlisted */
};

static inline bool session_is_closing(const struct session *s)
{
	return s->state == SESSION_CLOSING;
}

/* See request_source.stream. */
static inline uint64_t session_stream(const struct session *s)
{
	return s->id << STREAM_BITS;
}

static inline bool session_is_listed(const struct session *s,
				     enum session_list_id list)
{
	return s->links[list].tqe_prev != NULL;
}

/* Appends it to one of the hub's lists, unless it is there already. */
static inline void session_enlist(struct session *s, enum session_list_id list)
{
	if (!session_is_listed(s, list))
		TAILQ_INSERT_TAIL(&s->hub->sessions.lists[list], s,
				  links[list]);
}

static inline void session_delist(struct session *s, enum session_list_id list)
{
	if (!session_is_listed(s, list))
		return;
	TAILQ_REMOVE(&s->hub->sessions.lists[list], s, links[list]);
	s->links[list].tqe_prev = NULL;
}

/* Accepts a connection that waits on `listener`; closes it again if that
 * fails. The hub has counted it already. */
void session_accept(struct hub *hub, uv_stream_t *listener);

/* The same for one that was accepted elsewhere. */
void session_adopt(struct hub *hub, struct hub_arrival arrival);

/* Handles input that is there as far as limits allow, sends, and sees to it
 * that reading goes on or stops. May close the session. */
void session_pump(struct session *s);

/* Moves what may leave into the output and sends it. May close it. */
void session_release(struct session *s);

/* Whether a node that has lost its leader closes this connection instead of
 * replying with that error. A Sentinel client then sends the command to the new
 * leader, whereas it would pass CLUSTERDOWN on to its program. */
bool session_closes_for(const struct session *s, int code);

/* Takes no more input and closes when all replies are sent. */
void session_finish(struct session *s);

void session_close(struct session *s);

/* Closes it soon: the caller may be anybody. */
void session_doom(struct session *s);

/* Writes down what is to be seen of it at this moment. */
void session_show(struct session *s);

/* Says err_text() in the place of a reply, and finishes. */
void session_refuse(struct session *s, int code);

/* ---- between the files of this folder ---- */

/* The protocol of a connection that begins with these bytes, one at least. HTTP
 * begins as RESP. */
const struct protocol *session_sniff(struct slice input);

/* Handles requests at the front of `input` and moves it on. False if a limit
 * ended it and not the input. */
bool session_handle(struct session *s, struct slice *input);

/* Answers the lookups that the protocol has read ahead, beside other loops.
 * False: the next request has to be handled inside the gate. */
bool session_handle_shared(struct session *s, struct feed *feed,
			   struct slice *input);

/* Takes what is in hub->buffers.scratch, to be sent when `after` is revealed.
 * Nothing else waits to be sent. Inside the gate. */
void session_tell(struct session *s, uint64_t after);

/* The same for what is to follow the replies that are owed. */
void session_push(struct session *s);

/* Whether the request is to be fed again later: when the store is less busy,
 * or what it must not overtake is done. Sets *claim to the keys it uses. */
bool session_puts_off(struct session *s, const struct request *req,
		      struct claim *claim);

/* A client's last request, if it is pending on the local store; else NULL. The
 * next ones then stay in the input, which bounds the clones. Inside the gate.
 */
struct pending *session_pending(const struct session *s);

/* Once per iteration, outside the gate: runs the hub's pending requests that
 * are ready, and starts fetches. */
void sessions_resume(struct hub *hub);

/* Whether the client has closed the connection, and not only its sending side.
 * Over TCP, only a reset shows that. */
bool session_client_is_gone(const struct session *s);

/* Counts the replies that wait for the client towards the budget. */
void session_count_unsent(struct session *s);

/* Sends as much of the output as the kernel takes, in one call; the rest goes
 * when it can. Closes the session if it is finished and nothing is left. */
void session_send(struct session *s);

/* The request that was too large to be read at once will not be handled. */
void session_drop_large(struct session *s);

/* Whether a limit keeps it from taking the next request. */
bool session_is_full(const struct session *s);

/* Finds out whether it is a stranger; inside the gate. */
void session_note_login(struct session *s);

/* Whether a reply of any length may be made for it. */
static inline bool session_may_reply(const struct session *s)
{
	return budget_has_room(s->hub->budget) ||
	       pipeline_is_peer(&s->pipeline);
}

/* Lets the commands that come through the hub ask about the server and its
 * connections. */
void clients_init(struct hub *hub);

/* ---- vanished.c ---- */

/* Something is sent to a client on another machine. */
void vanished_watch(struct session *s);

#endif
