/*
 * claims.h - which requests of a connection may be under way at the same time.
 *
 * A request has a claim until it is answered. The next one stays in the input
 * while a claim is in its way. This covers the requests that do not stay in the
 * FIFO of order.h until they take effect.
 *
 * Threads: the connection's loop.
 */
#ifndef EXEC_CLAIMS_H
#define EXEC_CLAIMS_H

#include "txn/request.h"

#include <sys/queue.h>

enum claim_mode {
	CLAIMS_LOCAL,	  /* requests take effect as they are submitted */
	CLAIMS_FORWARDED, /* ... but not all on the same node or link */
	CLAIMS_UNORDERED, /* in any order */
	CLAIMS_QUEUED,	  /* ... and the coordinator honours source.claim */
};

enum claim_kind {
	CLAIM_PLAIN,
	CLAIM_LARGE,  /* it is forwarded on a link of its own */
	CLAIM_SEARCH, /* a follower answers it, perhaps much later */
	CLAIM_LOCK,   /* the lock table runs others while it waits */
	CLAIM_KINDS
};

struct claim {
	struct claims *of; /* NULL: it is not in force */
	LIST_ENTRY(claim) next;
	enum claim_kind kind;
	/* Hashes of its key and hash tag; 0: none, UINT64_MAX: many, or any. */
	uint64_t key, tag;
	bool writes;
	bool is_queued; /* admitted, although another is in its way */
};

/* Those of one connection. Empty if zeroed. */
struct claims {
	LIST_HEAD(, claim) keyed;
	size_t counts[CLAIM_KINDS];
	size_t total;
};

bool claims_admit_slow(const struct claims *all, enum claim_mode mode,
		       const struct request *req, struct claim *claim);

/* Whether the request may start. If so, *claim, which was zero, describes it.
 */
static inline bool claims_admit(const struct claims *all, enum claim_mode mode,
				const struct request *req, struct claim *claim)
{
	return (mode == CLAIMS_LOCAL && all->total == 0 &&
		req->op == OP_COMMAND) ||
	       claims_admit_slow(all, mode, req, claim);
}

/* Whether an earlier claim is still in the way of a queued one. */
bool claim_is_blocked(const struct claim *claim);

void claim_add(struct claims *all, struct claim *claim);
/* Ends it, unless a queued claim may be waiting for it. */
void claim_move(struct claim *claim, struct claims *to);
void claim_end_slow(struct claim *claim);

static inline void claim_end(struct claim *claim)
{
	if (claim->of != NULL)
		claim_end_slow(claim);
}

#endif
