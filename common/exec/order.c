/*
 * order.c - see order.h. A change can let only two requests
 * start: the first of the stream, and the one after the change. So every
 * operation takes constant time, however deep the pipeline is.
 */
#include "exec/order.h"

#include <assert.h>
#include <stdlib.h>

struct order_stream {
	LIST_ENTRY(order_stream) link; /* unless the ID is 0 */
	uint64_t id;
	TAILQ_HEAD(order_entries, order_entry) entries; /* never empty */
	size_t under_way;				/* not HELD */
	bool stopped;
	/* Entry numbers: the last one appended, the last that may have run, and
	 * the last such write. */
	uint64_t appended, last_run, last_write;
};

static struct order_stream *find(const struct order_table *o, uint64_t id)
{
	struct order_stream *s;

	LIST_FOREACH (s, &o->buckets[id % ORDER_BUCKETS], link)
		if (s->id == id)
			break;
	return s;
}

struct order_entry *order_last(const struct order_table *o, uint64_t stream)
{
	struct order_stream *s = find(o, stream);

	return s != NULL ? TAILQ_LAST(&s->entries, order_entries) : NULL;
}

struct order_entry *order_previous(const struct order_entry *e)
{
	return TAILQ_PREV(e, order_entries, link);
}

bool order_may_follow(const struct order_entry *e)
{
	return e->state == ORDER_SENT && !e->stream->stopped;
}

bool order_append(struct order_table *o, struct order_entry *e, uint64_t stream,
		  bool writes)
{
	struct order_stream *s = find(o, stream);

	if (s == NULL) {
		s = malloc(sizeof(*s));
		if (s == NULL)
			return false;
		*s = (struct order_stream){.id = stream};
		TAILQ_INIT(&s->entries);
		if (stream != 0)
			LIST_INSERT_HEAD(&o->buckets[stream % ORDER_BUCKETS], s,
					 link);
	}
	*e = (struct order_entry){.stream = s,
				  .number = ++s->appended,
				  .state = ORDER_ACTIVE,
				  .writes = writes};
	TAILQ_INSERT_TAIL(&s->entries, e, link);
	s->under_way++;
	return true;
}

bool order_may_start(const struct order_entry *e)
{
	const struct order_entry *previous = order_previous(e);

	assert(e->state == ORDER_ACTIVE);
	return previous != NULL ? order_may_follow(previous)
				: e->stream->under_way == 1;
}

/* `next` comes after an entry that has changed; it may be NULL. */
static struct order_entry *release(struct order_stream *s,
				   struct order_entry *next)
{
	if (s->under_way == 0) {
		s->stopped = false;
		next = TAILQ_FIRST(&s->entries);
	} else if (next == NULL || next->state != ORDER_HELD ||
		   order_previous(next) == NULL ||
		   !order_may_follow(order_previous(next))) {
		return NULL;
	}
	assert(next->state == ORDER_HELD);
	next->state = ORDER_ACTIVE;
	s->under_way++;
	return next;
}

struct order_entry *order_set(struct order_entry *e, enum order_state state)
{
	struct order_stream *s = e->stream;

	if (e->state == state)
		return NULL;
	assert(e->state != ORDER_HELD && s->under_way != 0);
	s->stopped |= e->state == ORDER_SENT;
	s->under_way -= state == ORDER_HELD;
	e->state = state;
	return release(s, state == ORDER_HELD ? e : TAILQ_NEXT(e, link));
}

struct order_entry *order_remove(struct order_entry *e)
{
	struct order_stream *s = e->stream;
	struct order_entry *next = TAILQ_NEXT(e, link);

	s->under_way -= e->state != ORDER_HELD;
	TAILQ_REMOVE(&s->entries, e, link);
	e->stream = NULL;
	if (!TAILQ_EMPTY(&s->entries))
		return release(s, next);
	assert(s->under_way == 0);
	if (s->id != 0)
		LIST_REMOVE(s, link);
	free(s);
	return NULL;
}

void order_note_effect(const struct order_entry *e)
{
	struct order_stream *s = e->stream;

	if (s->last_run < e->number)
		s->last_run = e->number;
	if (e->writes && s->last_write < e->number)
		s->last_write = e->number;
}

bool order_is_overtaken(const struct order_entry *e)
{
	const struct order_stream *s = e->stream;

	return (e->writes ? s->last_run : s->last_write) > e->number;
}
