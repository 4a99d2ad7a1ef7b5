/*
 * quorum_cold.c - keeps items that are not in the page cache from blocking the
 * event loop.
 *
 * Before an operation, a message or a range of anti-entropy reads items, those
 * that are on disk only are given to the fetcher (exec/fetch.h). The work
 * waits until they have been read, once; what was evicted again meanwhile
 * blocks.
 */
#include "coord/quorum/quorum_impl.h"

#include "exec/fetch.h"

/* Keys that are checked for one operation or message. */
#define KEYS_MAX 16384u

static void use_fetcher(struct quorum *q, struct progress *p)
{
	p->fetcher = &q->replica.coord.exec.fetcher;
}

/* False: nothing has to be fetched. */
static bool start(struct quorum *q, struct progress *p)
{
	if (p->fetch == NULL)
		return false;
	store_fetch_start(p);
	q->replica.coord.exec.due = true;
	return true;
}

static void check_pack(struct quorum *q, struct slice pack, struct progress *p)
{
	struct change c;

	for (size_t n = 0;
	     n < KEYS_MAX && pack.len != 0 && quorum_take_change(&pack, &c);
	     n++)
		(void)store_fetch_key(q->store, c.key, p);
}

static void check_questions(struct quorum *q, struct slice questions,
			    struct progress *p)
{
	struct slice key;
	uint64_t tag;

	for (size_t n = 0; n < KEYS_MAX && quorum_take_u64(&questions, &tag) &&
			   quorum_take_text(&questions, &key);
	     n++)
		(void)store_fetch_key(q->store, key, p);
}

bool quorum_fetch_range(struct quorum *q, const struct quorum_span *span,
			struct progress *p)
{
	use_fetcher(q, p);
	store_fetch_range(q->store, &span->range, span->after, span->keys,
			  span->bytes, p);
	return start(q, p);
}

/* ---- operations ---- */

bool quorum_op_is_cold(struct quorum *q, struct quorum_op *op)
{
	struct progress *p = &op->progress;

	if (op->is_fetched || q->store == NULL)
		return false;
	op->is_fetched = true;
	use_fetcher(q, p);
	for (size_t i = 0; i < op->nreadings && i < KEYS_MAX; i++)
		(void)store_fetch_key(q->store,
				      reading_key(op, &op->readings[i]), p);
	if (op->writes) /* it compares with the tags that it replaces */
		check_pack(q, buf_slice(&op->pack), p);
	return start(q, p);
}

static void resume_ops(struct quorum *q)
{
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_FETCHES]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if (!progress_is_ready(&op->progress))
			continue;
		progress_release(&op->progress);
		op->began_ms = q->now;
		quorum_move(q, op,
			    op->pages != NULL ? OP_NEXT_PAGE : OP_IS_NEW);
	}
}

/* ---- messages ---- */

bool quorum_message_is_cold(struct quorum *q, const struct inbound *m,
			    struct progress *p)
{
	struct slice payload = m->payload;
	struct quorum_span span;
	uint64_t previous;
	unsigned flags;

	if (m->kind == QUORUM_PAGE)
		return quorum_page_span(q, payload, &span) &&
		       quorum_fetch_range(q, &span, p);
	if (m->kind == QUORUM_COMPARE)
		return quorum_compare_span(payload, &span) &&
		       quorum_fetch_range(q, &span, p);
	use_fetcher(q, p);
	if (m->kind == QUORUM_ASK)
		check_questions(q, payload, p);
	else if (m->kind == QUORUM_STORE &&
		 quorum_take_store(&payload, &flags, &previous))
		check_pack(q, payload, p);
	return start(q, p);
}

void quorum_resume_cold(struct coord *c)
{
	struct quorum *q = (struct quorum *)c;

	resume_ops(q);
	executor_resume(&c->exec, q->now);
	quorum_inbox_resume(q);
}
