/*
 * quorum_expiry.c - deletes expired keys, on the node that leads the members.
 *
 * A read of an expired key has a majority store its tombstone (quorum_ask.c).
 * So this node reads the keys that are due by its time, in the order of the
 * expiry index: one operation per event-loop iteration, several in flight. An
 * operation grows with the keys that were given a TTL since the one before, so
 * expiry keeps up however many writes an iteration takes.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/clock.h"

#include <sys/param.h>

/* The pause when nothing is due, or when reading expired nothing. */
#define REST_MS 100u
#define RUNNING_MAX 4u
/* Of one operation: times quorum_limits.expiry_keys; keys and values. */
#define GROWTH_MAX 8u
#define BYTES_MAX ((size_t)2 << 20)

struct gathering {
	struct quorum_op *op;
	size_t keys_max, bytes;
};

static bool add_key(void *arg, const struct register_item *item)
{
	struct gathering *g = arg;

	g->op->text.failed |= quorum_op_reads(g->op, item->key) != 0;
	g->bytes += item->key.len + item->value.len + item->vector.len;
	return !buf_failed(&g->op->text) && g->op->nreadings < g->keys_max &&
	       g->bytes < BYTES_MAX;
}

static void on_read(void *arg, const struct request *req,
		    const struct reply *reply)
{
	struct quorum *q = arg;
	struct expiry *e = &q->expiry;

	(void)req;
	e->running--;
	/* No quorum, or this clock is ahead of the majority's. */
	if (reply->code != 0 || ++e->in_vain > RUNNING_MAX) {
		e->next_ms = q->now + REST_MS;
		buf_release(&e->cursor);
	}
}

uint64_t quorum_expiry_deadline(const struct quorum *q)
{
	const struct expiry *e = &q->expiry;
	/* A new pass would find the keys that are still being read. */
	unsigned most = e->cursor.len != 0 ? RUNNING_MAX : 1;

	return quorum_leads(q) && e->running < most ? e->next_ms : UINT64_MAX;
}

void quorum_expiry_turn(struct quorum *q)
{
	struct expiry *e = &q->expiry;
	size_t least = q->limits.expiry_keys;
	struct gathering g = {
		.keys_max = MIN(least + 2 * e->written, GROWTH_MAX * least)};

	if (q->now < quorum_expiry_deadline(q))
		return;
	g.op = quorum_op_new(q);
	if (g.op != NULL)
		store_register_due(q->store, clock_wall_ms(), &e->cursor,
				   add_key, &g);
	if (g.op == NULL || e->cursor.len == 0)
		e->next_ms = q->now + REST_MS;
	if (g.op == NULL)
		return;
	e->written = 0;
	if (g.op->nreadings == 0 || buf_failed(&g.op->text)) {
		quorum_op_free(q, g.op);
		return;
	}
	g.op->task = (struct task){.fn = on_read, .arg = q};
	e->running++;
	quorum_move(q, g.op, OP_IS_NEW);
}
