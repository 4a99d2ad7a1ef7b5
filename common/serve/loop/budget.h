/*
 * budget.h - the memory that the connections of a server share for what is
 * under way: requests that have not come in full, and replies that clients have
 * not fetched. Each of the two may take as much as the budget says.
 *
 * Only connections that hold more than BUDGET_FREE are counted. So a small
 * request takes no lock here and is never held up by large ones.
 *
 * Requests cannot block each other. The one that has been growing for the
 * longest may always go on; all others together leave room for a request of the
 * greatest length. They wait until there is more, and one of them is the oldest
 * next. The session sees to it that no request stays the oldest in silence.
 *
 * Replies cannot be stopped half-way. While those that wait to be fetched take
 * up the budget, only replies of up to BUDGET_REPLY_SMALL are made. Many
 * connections can hold much even so: beyond the ceiling, which follows from the
 * memory limit, replies are made only up to BUDGET_REPLY_TINY.
 *
 * Threads: any. A claim belongs to one of them at a time.
 */
#ifndef SERVE_BUDGET_H
#define SERVE_BUDGET_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/queue.h>

#define BUDGET_FREE ((size_t)64 << 10)
#define BUDGET_SPARE ((size_t)16 << 20)
#define BUDGET_REPLY_SMALL ((size_t)256 << 10)
#define BUDGET_REPLY_TINY ((size_t)16 << 10)

/* What one connection holds, as far as it counts; all zero at first. */
struct budget_claim {
	size_t requests, replies;
	TAILQ_ENTRY(budget_claim) next;
};

struct budget {
	pthread_mutex_t lock;
	size_t request_max;
	size_t requests;
	TAILQ_HEAD(, budget_claim) growing; /* the oldest first */
	/* There is more room again, and somebody waits for it. Called on any
	 * thread, with the lock held. */
	void (*freed)(void *arg);
	void *arg;
	/* What follows is read by all loops for each batch of requests, and
	 * written rarely: it has a cache line of its own. */
	char apart[64];
	size_t max;
	size_t ceiling; /* of replies; the owner may lower it from SIZE_MAX */
	_Atomic size_t replies;
	atomic_bool awaited;
};

/* `max` is not below request_max, the greatest length of a request. */
void budget_init(struct budget *b, void (*freed)(void *arg), void *arg);
void budget_set(struct budget *b, size_t max, size_t request_max);
void budget_release(struct budget *b);

/* The connection now holds so many bytes of a request that is not complete.
 * False: it must not take more of it until there is room. */
bool budget_hold_request(struct budget *b, struct budget_claim *claim,
			 size_t held);

/* The same of replies that were not fetched, which nobody can refuse. */
void budget_hold_replies(struct budget *b, struct budget_claim *claim,
			 size_t held);

/* Whether replies of any length may be made. */
static inline bool budget_has_room(const struct budget *b)
{
	return atomic_load_explicit(&b->replies, memory_order_relaxed) < b->max;
}

/* Whether there is room for replies that their clients do not await yet. */
static inline bool budget_is_ample(const struct budget *b)
{
	return atomic_load_explicit(&b->replies, memory_order_relaxed) +
		       BUDGET_SPARE <
	       b->max / 2;
}

/* The longest reply that may be made while there is no room. */
static inline size_t budget_reply_small(const struct budget *b)
{
	return atomic_load_explicit(&b->replies, memory_order_relaxed) <
			       b->ceiling
		       ? BUDGET_REPLY_SMALL
		       : BUDGET_REPLY_TINY;
}

/* Somebody waits until budget_has_room(). */
void budget_await(struct budget *b);

/* Whether anybody waits for what others hold. */
bool budget_is_awaited(const struct budget *b);

/* Bytes that are held now. */
size_t budget_requests(struct budget *b);
size_t budget_replies(const struct budget *b);

#endif
