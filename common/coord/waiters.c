/*
 * waiters.c - see waiters.h.
 */
#include "coord/waiters.h"

#include "ops/floor.h"

#include "btree/index.h"

#include <assert.h>
#include <stdlib.h>

void waiters_init(struct waiters *t)
{
	*t = (struct waiters){0};
	TAILQ_INIT(&t->all);
	TAILQ_INIT(&t->woken);
}

static struct wait_queue *queue_at(uint64_t entry)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): all that it can hold */
	return (struct wait_queue *)(uintptr_t)entry;
}

struct wait_queue *waiters_find(const struct waiters *t, enum wait_kind kind,
				struct slice key)
{
	uint64_t entry;

	return t->by_key[kind] != NULL &&
			       index_get(t->by_key[kind], key, &entry)
		       ? queue_at(entry)
		       : NULL;
}

static struct wait_queue *add_queue(struct waiters *t, enum wait_kind kind,
				    struct slice key)
{
	struct wait_queue *q = calloc(1, sizeof(*q) + key.len);
	uint64_t old;
	bool existed;

	if (t->by_key[kind] == NULL)
		t->by_key[kind] = index_new();
	if (q == NULL || t->by_key[kind] == NULL ||
	    index_put(t->by_key[kind], key, (uintptr_t)q, &existed, &old) !=
		    0) {
		free(q);
		return NULL;
	}
	q->kind = kind;
	q->number = ++t->last_number;
	q->key = slice_of(memcpy(q + 1, key.data, key.len), key.len);
	TAILQ_INIT(&q->waiters);
	TAILQ_INSERT_TAIL(&t->all, q, all);
	return q;
}

struct wait_queue *waiters_get(struct waiters *t, enum wait_kind kind,
			       struct slice key)
{
	struct wait_queue *q = waiters_find(t, kind, key);

	return q != NULL ? q : add_queue(t, kind, key);
}

struct waiter *waiters_add(struct waiters *t, enum wait_kind kind,
			   struct slice key, struct waiter *instead,
			   const struct request *req, coord_reply_fn *fn,
			   void *arg)
{
	struct wait_queue *q;
	struct waiter *w = instead != NULL ? instead : calloc(1, sizeof(*w));
	struct task task = {.fn = fn, .arg = arg};

	if (w == NULL || task_keep(&task, req) != 0 ||
	    (q = waiters_get(t, kind, key)) == NULL) {
		task_release(&task);
		if (instead == NULL)
			free(w);
		return NULL;
	}
	assert(w->task.fn == NULL);
	task_release(&w->task);
	w->task = task;
	if (instead == NULL)
		TAILQ_INSERT_TAIL(&q->waiters, w, next);
	t->count++;
	return w;
}

void waiters_answer(struct waiters *t, struct waiter *w,
		    const struct reply *reply)
{
	t->count -= w->task.fn != NULL;
	task_reply(&w->task, reply);
}

void waiters_remove(struct waiters *t, struct wait_queue *q, struct waiter *w,
		    const struct reply *reply)
{
	TAILQ_REMOVE(&q->waiters, w, next);
	waiters_answer(t, w, reply);
	task_release(&w->task);
	free(w);
}

void waiters_prune(struct waiters *t, struct wait_queue *q)
{
	uint64_t old;

	if (!TAILQ_EMPTY(&q->waiters) || q->cursor != NULL)
		return;
	if (q->is_woken)
		TAILQ_REMOVE(&t->woken, q, woken);
	TAILQ_REMOVE(&t->all, q, all);
	index_delete(t->by_key[q->kind], q->key, &old);
	free(q);
}

void waiters_end(struct waiters *t, const struct reply *reply)
{
	struct wait_queue *q, *next_queue;
	struct waiter *w, *after;

	for (q = TAILQ_FIRST(&t->all); q != NULL; q = next_queue) {
		next_queue = TAILQ_NEXT(q, all);
		for (w = TAILQ_FIRST(&q->waiters); w != NULL; w = after) {
			after = TAILQ_NEXT(w, next);
			waiters_remove(t, q, w, reply);
		}
		job_cursor_free(q->cursor);
		free(q);
	}
	assert(t->count == 0);
	for (int kind = 0; kind < WAIT_KINDS; kind++)
		index_free(t->by_key[kind]);
	waiters_init(t);
}

/* Inserts the queue by age among those that follow `mark` in the woken list. */
static void wake(struct waiters *t, struct wait_queue *q,
		 const struct wait_queue *mark)
{
	struct wait_queue *before = TAILQ_LAST(&t->woken, wait_queues);

	if (q == NULL || q->is_woken || TAILQ_EMPTY(&q->waiters))
		return;
	q->is_woken = true;
	while (before != mark && before != NULL && before->number > q->number)
		before = TAILQ_PREV(before, wait_queues, woken);
	if (before != NULL)
		TAILQ_INSERT_AFTER(&t->woken, before, q, woken);
	else
		TAILQ_INSERT_HEAD(&t->woken, q, woken);
}

/* A shorter prefix of the key in the tree is also a prefix of the key's
 * predecessor there. So each step shortens the key to what the two share. */
static void wake_prefixes(struct waiters *t, enum wait_kind kind,
			  struct slice changed, const struct wait_queue *mark)
{
	struct slice key = changed;
	struct index_cursor before;

	while (key.len != 0 && t->by_key[kind] != NULL) {
		struct wait_queue *q = waiters_find(t, kind, key);
		struct slice other;
		size_t n = 0;

		if (q != NULL && (kind == WAIT_PREFIX ||
				  name_has_job(key, changed, FLOOR_DEFAULT))) {
			if (q->cursor != NULL)
				job_cursor_mark(q->cursor, changed);
			wake(t, q, mark);
		}
		index_seek_before(t->by_key[kind], key, &before);
		if (!before.valid)
			break;
		other = queue_at(index_cursor_location(&before))->key;
		while (n < other.len && other.data[n] == key.data[n])
			n++;
		key.len = n;
	}
}

void waiters_wake(struct waiters *t, struct slice key)
{
	const struct wait_queue *mark = TAILQ_LAST(&t->woken, wait_queues);
	struct wait_queue *exact = waiters_find(t, WAIT_KEY, key);

	if (exact != NULL)
		exact->changes++;
	wake(t, exact, mark);
	wake_prefixes(t, WAIT_PREFIX, key, mark);
	wake_prefixes(t, WAIT_JOBS, key, mark);
}

void waiters_wake_queue(struct waiters *t, struct wait_queue *q)
{
	wake(t, q, TAILQ_LAST(&t->woken, wait_queues));
}

void waiters_wake_all(struct waiters *t)
{
	struct wait_queue *q;

	TAILQ_FOREACH (q, &t->all, all) {
		if (q->cursor != NULL)
			job_cursor_rewind(q->cursor, slice_of(NULL, 0));
		q->changes++;
		waiters_wake_queue(t, q);
	}
}

void waiters_key_changed(struct waiters *t, struct slice key)
{
	if (key.len != 0)
		waiters_wake(t, key);
	else
		waiters_wake_all(t);
}

struct wait_queue *waiters_take_woken(struct waiters *t)
{
	struct wait_queue *q = TAILQ_FIRST(&t->woken);

	if (q != NULL) {
		TAILQ_REMOVE(&t->woken, q, woken);
		q->is_woken = false;
	}
	return q;
}

void waiters_serve(struct waiters *t, uint64_t now_ms, waiters_serve_fn *serve,
		   void *arg)
{
	struct wait_queue *q;
	size_t n = 0;

	/* Serving changes keys, and so wakes queues for the next time. */
	TAILQ_FOREACH (q, &t->woken, woken)
		n++;
	while (n-- > 0 && (q = waiters_take_woken(t)) != NULL)
		serve(arg, q, now_ms);
}
