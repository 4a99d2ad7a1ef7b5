/*
 * reply_queue.c - see reply_queue.h.
 *
 * Slots keep the memory of their buffers while they rest in the pool, so that
 * a steady stream of small replies allocates nothing. A large reply is not
 * copied: its buffer changes hands, here and again on the way out.
 */
#include "serve/loop/reply_queue.h"

#include "base/algo/prefetch.h"
#include "serve/loop/timings.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

/* Above this a buffer is handed over instead of copied, and given back to the
 * system instead of resting in the pool. */
#define SLOT_KEEP 512u

/* Slots that rest: enough for the pipelines of a busy loop, 1 MiB at most. */
#define POOL_MAX 2048u

struct reply_slot {
	TAILQ_ENTRY(reply_slot) link;
	struct reply_queue *queue; /* NULL: let go of */
	struct reply_pool *pool;
	struct reply_gate gate;
	struct claim claim;
	struct timed timed;
	bool complete;
	_Atomic(enum presence) presence;
	struct buf tag;
	struct buf reply;
};

void reply_pool_init(struct reply_pool *pool)
{
	TAILQ_INIT(&pool->free);
	pool->nfree = 0;
	pool->orphans = (struct claims){0};
	pool->timings = NULL;
}

static void slot_free(struct reply_slot *slot)
{
	buf_release(&slot->tag);
	buf_release(&slot->reply);
	free(slot);
}

void reply_pool_release(struct reply_pool *pool)
{
	struct reply_slot *slot;

	while ((slot = TAILQ_FIRST(&pool->free)) != NULL) {
		TAILQ_REMOVE(&pool->free, slot, link);
		slot_free(slot);
	}
	pool->nfree = 0;
}

/* Deep pipelines use more slots than stay in the cache between two commits.
 * NULL is allowed. */
static void slot_prefetch(const struct reply_slot *slot)
{
	for (size_t at = 0; slot != NULL && at < sizeof(*slot) + 63; at += 64)
		cache_prefetch((const void *)((uintptr_t)slot + at));
}

static struct reply_slot *pool_get(struct reply_pool *pool)
{
	struct reply_slot *slot = TAILQ_FIRST(&pool->free);

	if (slot == NULL)
		return calloc(1, sizeof(*slot));
	TAILQ_REMOVE(&pool->free, slot, link);
	pool->nfree--;
	slot_prefetch(TAILQ_FIRST(&pool->free));
	return slot;
}

static void buf_rest(struct buf *b)
{
	buf_clear(b);
	buf_trim(b, SLOT_KEEP);
}

static void pool_put(struct reply_pool *pool, struct reply_slot *slot)
{
	if (pool->nfree >= POOL_MAX) {
		slot_free(slot);
		return;
	}
	buf_rest(&slot->tag);
	buf_rest(&slot->reply);
	TAILQ_INSERT_HEAD(&pool->free, slot, link);
	pool->nfree++;
}

void reply_queue_init(struct reply_queue *q, struct reply_pool *pool,
		      void *owner)
{
	*q = (struct reply_queue){.pool = pool, .owner = owner};
	TAILQ_INIT(&q->slots);
}

static void pop(struct reply_queue *q, struct reply_slot *slot)
{
	if (slot == q->last_held)
		q->last_held = TAILQ_PREV(slot, reply_slots, link);
	TAILQ_REMOVE(&q->slots, slot, link);
	q->count--;
	q->answered++;
	q->bytes -= slot->reply.len;
	pool_put(q->pool, slot);
}

void reply_queue_release(struct reply_queue *q)
{
	struct reply_slot *slot;

	while ((slot = TAILQ_FIRST(&q->slots)) != NULL) {
		if (slot->complete) {
			pop(q, slot);
			continue;
		}
		TAILQ_REMOVE(&q->slots, slot, link);
		q->count--;
		claim_move(&slot->claim, &q->pool->orphans);
		slot->queue = NULL;
		slot->presence = CLIENT_GONE;
	}
}

void reply_queue_end(struct reply_queue *q)
{
	struct reply_slot *slot;

	q->ended = true;
	TAILQ_FOREACH (slot, &q->slots, link)
		slot->presence = CLIENT_SHUT_DOWN;
}

struct reply_slot *reply_queue_push(struct reply_queue *q, struct slice tag)
{
	struct reply_slot *slot = pool_get(q->pool);

	if (slot == NULL)
		return NULL;
	buf_append_slice(&slot->tag, tag);
	if (buf_failed(&slot->tag)) {
		pool_put(q->pool, slot);
		return NULL;
	}
	cache_prefetch(slot->reply.data);
	slot->queue = q;
	slot->pool = q->pool;
	slot->gate = (struct reply_gate){0};
	slot->timed.n = 0;
	slot->timed.slow.session = NULL;
	slot->complete = false;
	atomic_store_explicit(&slot->presence,
			      q->ended ? CLIENT_SHUT_DOWN : CLIENT_CONNECTED,
			      memory_order_relaxed);
	TAILQ_INSERT_TAIL(&q->slots, slot, link);
	q->count++;
	return slot;
}

void reply_slot_claim(struct reply_slot *slot, const struct claim *claim)
{
	slot->claim = *claim;
	claim_add(&slot->queue->claims, &slot->claim);
}

const struct claim *reply_slot_claimed(const struct reply_slot *slot)
{
	return &slot->claim;
}

bool reply_queue_awaits(const struct reply_queue *q, enum op op)
{
	const struct reply_slot *slot;

	TAILQ_FOREACH (slot, &q->slots, link)
		if (!slot->complete && slot->timed.n != 0 &&
		    slot->timed.kinds[0] == op)
			return true;
	return false;
}

struct timed *reply_slot_timed(struct reply_slot *slot)
{
	return &slot->timed;
}

void *reply_slot_owner(const struct reply_slot *slot)
{
	return slot->queue != NULL ? slot->queue->owner : NULL;
}

const _Atomic(enum presence) *reply_slot_presence(const struct reply_slot *slot)
{
	return &slot->presence;
}

struct reply_pool *reply_slot_pool(const struct reply_slot *slot)
{
	return slot->pool;
}

struct slice reply_slot_tag(const struct reply_slot *slot)
{
	return buf_slice(&slot->tag);
}

bool reply_slot_is_first(const struct reply_slot *slot)
{
	return slot->queue != NULL &&
	       (slot->queue->unordered ||
		TAILQ_FIRST(&slot->queue->slots) == slot);
}

/* Moves the slot ahead of all incomplete ones, so that thousands of idle lock
 * waiters are never scanned. */
static void overtake(struct reply_queue *q, struct reply_slot *slot)
{
	TAILQ_REMOVE(&q->slots, slot, link);
	if (q->last_held != NULL)
		TAILQ_INSERT_AFTER(&q->slots, q->last_held, slot, link);
	else
		TAILQ_INSERT_HEAD(&q->slots, slot, link);
	q->last_held = slot;
}

bool reply_slot_hold(struct reply_slot *slot, const struct reply_gate *gate,
		     struct buf *encoded)
{
	struct buf swap;

	if (buf_failed(encoded))
		return false;
	if (encoded->len <= SLOT_KEEP) {
		buf_append_slice(&slot->reply, buf_slice(encoded));
		if (buf_failed(&slot->reply))
			return false;
	} else {
		swap = slot->reply;
		slot->reply = *encoded;
		*encoded = swap;
	}
	slot->gate = *gate;
	slot->complete = true;
	claim_end(&slot->claim);
	slot->queue->bytes += slot->reply.len;
	if (slot->queue->unordered)
		overtake(slot->queue, slot);
	return true;
}

void reply_slot_drop(struct reply_slot *slot)
{
	claim_end(&slot->claim);
	if (slot->queue != NULL)
		pop(slot->queue, slot);
	else
		slot_free(slot);
}

static void move_reply(struct reply_slot *slot, struct buf *out)
{
	size_t len = slot->reply.len;

	out->failed |= slot->reply.failed; /* a gap would shift all others */
	if (len <= SLOT_KEEP) {
		buf_append_slice(out, buf_slice(&slot->reply));
		return;
	}
	buf_append_buf(out, &slot->reply);
	slot->queue->bytes -= len - slot->reply.len;
}

size_t reply_queue_take(struct reply_queue *q, const struct reply_gate *reached,
			struct buf *out)
{
	struct reply_slot *slot, *next;
	size_t taken = 0;

	for (slot = TAILQ_FIRST(&q->slots); slot != NULL; slot = next) {
		next = TAILQ_NEXT(slot, link);
		slot_prefetch(next);
		if (!slot->complete || !reply_gate_open(&slot->gate, reached))
			break;
		if (slot->timed.n != 0 && q->pool->timings != NULL)
			timings_end(q->pool->timings, &slot->timed,
				    slot->reply.len);
		move_reply(slot, out);
		pop(q, slot);
		taken++;
	}
	return taken;
}

/* A gate that never opens. */
#define WITHHELD UINT64_MAX

void reply_slot_withhold(struct reply_slot *slot)
{
	assert(slot->complete);
	slot->gate = (struct reply_gate){.after = WITHHELD};
	slot->queue->withholds = true;
}

void reply_queue_withhold_reads(struct reply_queue *q,
				const struct reply_gate *reached)
{
	struct reply_slot *slot;

	TAILQ_FOREACH (slot, &q->slots, link)
		if (slot->complete && !slot->gate.wrote &&
		    !reply_gate_open(&slot->gate, reached))
			reply_slot_withhold(slot);
}

bool reply_queue_settle_withheld(struct reply_queue *q)
{
	struct reply_slot *slot = TAILQ_FIRST(&q->slots), *last_write = NULL;
	struct reply_slot *other;

	assert(q->ended);
	if (slot == NULL || slot->gate.after != WITHHELD)
		return false;
	for (other = TAILQ_LAST(&q->slots, reply_slots); other != slot;
	     other = TAILQ_PREV(other, reply_slots, link)) {
		if (!other->complete)
			return false;
		if (other->gate.wrote && last_write == NULL)
			last_write = other;
	}
	for (; slot != last_write; slot = other) {
		other = TAILQ_NEXT(slot, link);
		if (last_write == NULL)
			pop(q, slot);
		else if (slot->gate.after == WITHHELD)
			slot->gate.after = 0;
	}
	return last_write != NULL;
}

void reply_queue_fail(struct reply_queue *q, const struct reply_gate *reached,
		      const struct reply_failure *wrote,
		      const struct reply_failure *other, reply_error_fn *fn)
{
	const struct reply_failure *failure;
	struct reply_slot *slot;

	TAILQ_FOREACH (slot, &q->slots, link) {
		if (!slot->complete || reply_gate_open(&slot->gate, reached))
			continue;
		failure = slot->gate.wrote ? wrote : other;
		q->bytes -= slot->reply.len;
		buf_rest(&slot->reply);
		/* Joined requests get an error each. A frame names them all. */
		for (unsigned i = 0;
		     i == 0 || (i < slot->timed.n && !q->unordered); i++)
			fn(&slot->reply, failure->code, failure->message,
			   buf_slice(&slot->tag));
		q->bytes += slot->reply.len;
		if (slot->gate.after != WITHHELD)
			slot->gate.after = slot->gate.confirm = 0;
	}
}
