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

	if (!txn_may_suspend(t) || p->state == NULL)
		return false;
	memcpy(state, p->state, size);
	free(p->state);
	p->state = NULL;
	p->held = 0;
	return true;
}

bool txn_suspend(struct txn *t, const void *state, size_t size,
		 void (*release)(void *state), size_t held)
{
	struct progress *p = t->progress;

	if (!t->paused || !txn_may_suspend(t))
		return false;
	p->state = malloc(size);
	if (p->state == NULL) {
		t->paused = false;
		t->failed = txn_no_memory();
		return false;
	}
	memcpy(p->state, state, size);
	p->release = release;
	p->held = held;
	return true;
}
