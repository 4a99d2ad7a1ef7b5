/*
 * progress.c - see progress.h, and txn_suspend() in txn.h.
 */
#include "txn/txn.h"

#include <stdlib.h>

static void forget_request(struct progress *p)
{
	*p = (struct progress){
		.fetcher = p->fetcher,
		.hand_over = p->hand_over,
		.spent = p->spent,
	};
}

void progress_release(struct progress *p)
{
	if (p->state != NULL)
		p->release(p->state);
	free(p->state);
	forget_request(p);
}

void progress_move(struct progress *to, struct progress *from)
{
	*to = *from;
	forget_request(from);
}

bool txn_resume(struct txn *t, void *state, size_t size)
{
	struct progress *p = t->progress;

	t->resumable = txn_may_suspend(t);
	if (!t->resumable || p->state == NULL)
		return false;
	memcpy(state, p->state, size);
	free(p->state);
	p->state = NULL;
	p->held = 0;
	return true;
}

int txn_keep(struct txn *t, const struct suspension *s)
{
	struct progress *p = t->progress;

	p->state = malloc(s->size);
	if (p->state == NULL)
		return txn_no_memory();
	memcpy(p->state, s->state, s->size);
	p->release = s->release;
	p->held = s->held;
	return 0;
}

bool txn_suspend(struct txn *t, const struct suspension *s)
{
	if (!t->paused || !txn_may_suspend(t) ||
	    (t->ops->freeze != NULL && !t->ops->freeze(t, s->range)))
		return false;
	t->failed = txn_keep(t, s);
	t->paused = t->failed == 0;
	if (!t->paused)
		return false;
	t->progress->done += s->advance;
	if (s->advance != 0)
		t->progress->fetches = 0;
	(void)txn_pause(t);
	return true;
}

void txn_get_ahead(struct txn *t, const struct slice *keys, size_t n)
{
	struct item item;

	for (size_t i = 0; i < n; i++) {
		if (t->ops->freeze != NULL && t->work >= PROGRESS_STEP)
			break;
		txn_charge(t,
			   txn_get_any(t, keys[i], &item) ? item.value.len : 0);
	}
	(void)txn_pause(t);
}
