/*
 * quorum_inbox.c - hands each received message to its handler. A message waits
 * if its items are not in the page cache (quorum_cold.c), if it needs a job, or
 * if a job has the store (quorum_job.c). That is safe, because messages may be
 * late or lost anyway.
 */
#include "coord/quorum/quorum_impl.h"

#include "coord/quorum/quorum_pages.h"
#include "exec/fetch.h"

#include <stdlib.h>

/* Of cold messages. Beyond it they block. */
#define COLD_MAX ((size_t)16 << 20)
/* Beyond this in the backlog, besides its first message, more are dropped. */
#define BACKLOG_MAX ((size_t)128 << 20)
/* Of the backlog that one iteration handles. */
#define TURN_BYTES ((size_t)256 << 10)

struct deferred {
	TAILQ_ENTRY(deferred) next;
	struct progress progress;
	struct inbound message;
	bool needs_job;
	char payload[];
};

static size_t size_of(const struct inbound *m)
{
	return sizeof(struct deferred) + m->payload.len;
}

/* NULL: out of memory. */
static struct deferred *add(struct deferred_list *list, const struct inbound *m)
{
	struct deferred *d = malloc(m->owner != NULL ? sizeof(*d) : size_of(m));

	if (d == NULL)
		return NULL;
	*d = (struct deferred){.message = *m};
	if (m->owner != NULL)
		m->owner->refs++;
	else
		d->message.payload.data =
			memcpy(d->payload, m->payload.data, m->payload.len);
	TAILQ_INSERT_TAIL(&list->all, d, next);
	list->bytes += size_of(m);
	return d;
}

static void drop(struct deferred_list *list, struct deferred *d)
{
	TAILQ_REMOVE(&list->all, d, next);
	list->bytes -= size_of(&d->message);
	progress_release(&d->progress);
	if (d->message.owner != NULL)
		request_owner_drop(d->message.owner);
	free(d);
}

static void clear(struct deferred_list *list)
{
	struct deferred *d, *after;

	for (d = TAILQ_FIRST(&list->all); d != NULL; d = after) {
		after = TAILQ_NEXT(d, next);
		drop(list, d);
	}
}

void quorum_inbox_init(struct inbox_queues *inbox)
{
	TAILQ_INIT(&inbox->cold.all);
	TAILQ_INIT(&inbox->backlog.all);
}

void quorum_inbox_clear(struct inbox_queues *inbox)
{
	clear(&inbox->cold);
	clear(&inbox->backlog);
}

/* ---- handling ---- */

/* Anti-entropy cannot tell in advance whether it will meet a large batch. */
static bool needs_job(const struct quorum *q, const struct inbound *m)
{
	struct slice rest = m->payload;
	uint64_t previous;
	unsigned flags;

	if (m->kind == QUORUM_STORE)
		return quorum_take_store(&rest, &flags, &previous) &&
		       quorum_pack_is_large(q, rest);
	if (m->kind == QUORUM_ASK || m->kind == QUORUM_ANSWER)
		return quorum_keys_are_many(q, rest.len);
	return m->kind == QUORUM_COMPARE ||
	       (m->kind == QUORUM_COMPARED && rest.len > 1);
}

/* False: nothing was done, because it needs a job. */
static bool handle(struct quorum *q, const struct inbound *m)
{
	struct slice payload = m->payload;
	unsigned refusal = 0;

	if (q->store == NULL || q->health.failed ||
	    primary_is_lost(q->group.primary))
		return true;
	if (!quorum_is_busy(q) && needs_job(q, m))
		return false;
	switch (m->kind) {
	case QUORUM_ASK:
		return quorum_asked(q, m->from, m->id, payload);
	case QUORUM_ANSWER:
		quorum_answered(q, m->from, m->id, &m->head, payload);
		break;
	case QUORUM_STORE:
		quorum_store_asked(q, m->from, m->id, payload);
		break;
	case QUORUM_REFUSED:
		if (!quorum_take_u8(&payload, &refusal))
			break;
		[[fallthrough]];
	case QUORUM_STORED:
		quorum_stored(q, m->from, m->id, refusal);
		break;
	case QUORUM_PAGE:
		quorum_page_asked(q, m->from, m->id, payload);
		break;
	case QUORUM_PAGED:
		quorum_paged(q, m->from, m->id, &m->head, payload);
		break;
	case QUORUM_CLOSE:
		quorum_close_asked(q, m->from, m->id, payload);
		break;
	case QUORUM_CLOSED:
		quorum_closed(&q->sweep, m->from, m->id);
		break;
	case QUORUM_COMPARE:
		quorum_compare_asked(q, m->from, m->id, payload);
		break;
	case QUORUM_COMPARED:
		quorum_compared(q, m->from, m->id, payload);
		break;
	case QUORUM_CHECK:
		quorum_check_asked(q, m->from, m->id);
		break;
	case QUORUM_CHECKED:
		quorum_checked(q, m->from, m->id, payload);
		break;
	case QUORUM_BEHIND:
		quorum_sweep_want(&q->sweep);
		break;
	case QUORUM_SWEPT:
		quorum_swept(q, payload);
		break;
	case QUORUM_BUSY:
	case QUORUM_WRITING:
	case QUORUM_MESSAGES:
		break;
	}
	return true;
}

static void deliver(struct quorum *q, const struct inbound *m)
{
	struct deferred_list *backlog = &q->inbox.backlog;
	const struct deferred *first = TAILQ_FIRST(&backlog->all);

	if (!quorum_is_busy(q) && first == NULL && handle(q, m))
		return;
	if (first == NULL ||
	    backlog->bytes - size_of(&first->message) <= BACKLOG_MAX)
		(void)add(backlog, m);
}

void quorum_inbox_add(struct quorum *q, const struct inbound *m)
{
	struct deferred_list *cold = &q->inbox.cold;
	struct progress p = {0};
	struct deferred *d;

	if (cold->bytes + size_of(m) <= COLD_MAX &&
	    quorum_message_is_cold(q, m, &p)) {
		d = add(cold, m);
		if (d != NULL) {
			d->progress = p;
			return;
		}
		progress_release(&p);
	}
	deliver(q, m);
}

void quorum_inbox_resume(struct quorum *q)
{
	struct deferred *d, *after;

	for (d = TAILQ_FIRST(&q->inbox.cold.all); d != NULL; d = after) {
		after = TAILQ_NEXT(d, next);
		if (!progress_is_ready(&d->progress))
			continue;
		deliver(q, &d->message);
		drop(&q->inbox.cold, d);
	}
}

/* ---- the backlog ---- */

void quorum_inbox_turn(struct quorum *q)
{
	struct deferred *d = TAILQ_FIRST(&q->inbox.backlog.all), *after;

	for (size_t bytes = 0; d != NULL && bytes < TURN_BYTES; d = after) {
		after = TAILQ_NEXT(d, next);
		bytes += size_of(&d->message);
		d->needs_job = d->needs_job || !handle(q, &d->message);
		if (d->needs_job)
			return;
		drop(&q->inbox.backlog, d);
	}
}

static int handle_in_job(struct quorum *q, void *arg)
{
	(void)handle(q, &((const struct deferred *)arg)->message);
	return 0;
}

static void handled(struct quorum *q, void *arg, int result)
{
	(void)result;
	drop(&q->inbox.backlog, arg);
}

bool quorum_inbox_begin_job(struct quorum *q)
{
	struct deferred *d = TAILQ_FIRST(&q->inbox.backlog.all);

	if (d == NULL || !d->needs_job)
		return false;
	quorum_job_start(q, handle_in_job, handled, d);
	return true;
}
