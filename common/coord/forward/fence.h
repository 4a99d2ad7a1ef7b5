/*
 * fence.h - fencing of forwarded requests that arrive late.
 *
 * A follower that loses its leader or the link to it reports the writes in
 * flight as KV_EUNKNOWN, and their clients go on. Such a write may still lie in
 * a socket buffer or in the leader's queue, and must not run after later ones.
 *
 * So each forwarded request carries a fencing token: the term, and an epoch
 * that its sender raises whenever it gives up on requests. A leader refuses the
 * request in another term, and once it has seen a higher epoch of that sender.
 *
 * Threads: the coordinator's.
 */
#ifndef COORD_FORWARD_FENCE_H
#define COORD_FORWARD_FENCE_H

#include "base/buf.h"
#include "peer/frame.h"
#include "txn/request.h"

/* An addition to enum forward_protocol. The body begins with the request's own
 * protocol (1 byte), the sender (8), the term (4) and the epoch (4). */
#define FORWARD_FENCED 7u

/* A node is a new sender after each restart. */
#define FENCE_SENDERS (4 * (size_t)MEMBERS_MAX)

/* The most recent senders. Empty if zeroed. */
struct fences {
	struct fence_sender {
		uint64_t id;
		uint64_t used; /* by `clock` */
		uint32_t epoch;
	} senders[FENCE_SENDERS];
	uint64_t clock;
};

/* Makes a FRAME_FORWARD a fenced one. `body` is the start of its body. */
void fence_wrap(struct frame *f, const struct request_fence *fence,
		struct buf *body);

/* The reverse. A frame without a whole token stays as it is, and yields a token
 * whose sender is 0. */
struct request_fence fence_unwrap(struct frame *f);

/* Whether a request with this token may run in this term. */
bool fences_admit(struct fences *fences, const struct request_fence *fence,
		  uint64_t term);

#endif
