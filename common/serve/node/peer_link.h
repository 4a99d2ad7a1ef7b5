/*
 * peer_link.h - the connection on which this node sends to another: dials,
 * shakes hands, and when it is lost dials again, a while later each time.
 *
 * Frames are gathered and sent by one write a turn of the loop, in order. They
 * are lost together with the connection and only so.
 *
 * Threads: that of the loop.
 */
#ifndef SERVE_PEER_LINK_H
#define SERVE_PEER_LINK_H

#include "base/inet.h"
#include "peer/members.h"
#include "peer/peer.h"

#include <uv.h>

/* Bytes that wait to be sent above which frames are dropped: the other side is
 * too slow for more to be of use to it. */
#define PEER_LINK_QUEUE_MAX ((size_t)64 << 20)

struct peer_link;
struct request_owner;
struct tls_secret;

struct peer_link_events {
	const struct peer_shake_ops *shake;
	void *shake_arg;
	/* Encrypts traffic to other machines; must outlive the link. */
	const struct tls_secret *secret;
	unsigned redial_ms; /* the longest pause between attempts; 0: 1 s */
	/* A frame came back. */
	void (*frame)(void *arg, struct peer_link *link, struct slice frame);
	/* It was up and is so no more, or large frames are lost. */
	void (*lost)(void *arg, struct peer_link *link);
	/* Soon after that, its port has refused a connection; called for each.
	 */
	void (*refused)(void *arg, struct peer_link *link);
	/* The peer leads in that term, and refuses this node as no member. */
	void (*removed)(void *arg, struct peer_link *link, uint64_t term);
	/* The peer's host was resolved; this happens at each dial. */
	void (*resolved)(void *arg, struct peer_link *link,
			 const struct inet_list *addresses);
	/* What an administrator should know: once, until it changes. */
	void (*log)(void *arg, const char *line);
	void *arg;
};

/* Begins to dial. NULL: out of memory. */
struct peer_link *peer_link_new(uv_loop_t *loop, const struct member *to,
				const struct peer_link_events *events);
/* Another link to the same peer, which logs nothing. */
struct peer_link *peer_link_clone(const struct peer_link *link);

const struct member *peer_link_member(const struct peer_link *link);
size_t peer_link_queued(const struct peer_link *link); /* unsent bytes */
bool peer_link_is_up(const struct peer_link *link);
bool peer_link_is_stalled(const struct peer_link *link);

/* False: it is not up, or has too much to send. */
bool peer_link_send(struct peer_link *link, struct slice head,
		    struct slice body);

/* Sends a frame without copying it whole: `body` is read a part at a time, and
 * a reference to its owner is held until then. The link need not be up yet. It
 * must not be used for other frames meanwhile. False: too large, or out of
 * memory. */
bool peer_link_send_large(struct peer_link *link, struct slice head,
			  struct slice body, struct request_owner *owner);
bool peer_link_has_large(const struct peer_link *link);

/* Whether the kernel has taken more of what waits since the last call: then the
 * other side reads. */
bool peer_link_moves(struct peer_link *link);

/* The peer has dialled in. If this link is down or stuck, its host name may
 * have a new address: dials again without waiting for a timeout. */
void peer_link_hurry(struct peer_link *link);

/* Gives the kernel what has been gathered. */
void peer_link_flush(struct peer_link *link);

/* Frees it when the loop has closed its handles; reports nothing more. */
void peer_link_close(struct peer_link *link);

#endif
