/*
 * budget.c - see budget.h.
 */
#include "serve/loop/budget.h"

#include <stdint.h>

void budget_init(struct budget *b, void (*freed)(void *arg), void *arg)
{
	*b = (struct budget){.freed = freed, .arg = arg, .ceiling = SIZE_MAX};
	pthread_mutex_init(&b->lock, NULL);
	TAILQ_INIT(&b->growing);
}

void budget_set(struct budget *b, size_t max, size_t request_max)
{
	b->max = max;
	b->request_max = request_max;
}

void budget_release(struct budget *b)
{
	pthread_mutex_destroy(&b->lock);
}

/* All but the oldest leave room for the longest request, and all of them
 * together keep to the budget if it has had that room. */
static bool may_grow(const struct budget *b, const struct budget_claim *claim)
{
	const struct budget_claim *oldest = TAILQ_FIRST(&b->growing);
	size_t spared;

	if (claim == oldest)
		return true;
	spared = oldest->requests < b->request_max ? oldest->requests
						   : b->request_max;
	return b->requests - spared < b->max - b->request_max;
}

/* Those who wait look again, and say so again if they have to go on waiting. */
static void tell_freed(struct budget *b)
{
	if (atomic_exchange(&b->awaited, false))
		b->freed(b->arg);
}

bool budget_hold_request(struct budget *b, struct budget_claim *claim,
			 size_t held)
{
	size_t before = claim->requests;
	bool may = true;

	held = held > BUDGET_FREE ? held : 0;
	if (held == 0 && before == 0)
		return true;
	pthread_mutex_lock(&b->lock);
	if (before == 0)
		TAILQ_INSERT_TAIL(&b->growing, claim, next);
	if (held == 0)
		TAILQ_REMOVE(&b->growing, claim, next);
	b->requests += held - before;
	claim->requests = held;
	if (held < before)
		tell_freed(b);
	if (held != 0)
		may = may_grow(b, claim);
	if (!may)
		atomic_store(&b->awaited, true);
	pthread_mutex_unlock(&b->lock);
	return may;
}

void budget_hold_replies(struct budget *b, struct budget_claim *claim,
			 size_t held)
{
	size_t before = claim->replies;

	held = held > BUDGET_FREE ? held : 0;
	if (held == before)
		return;
	pthread_mutex_lock(&b->lock);
	atomic_fetch_add(&b->replies, held - before);
	claim->replies = held;
	if (held < before)
		tell_freed(b);
	pthread_mutex_unlock(&b->lock);
}

void budget_await(struct budget *b)
{
	pthread_mutex_lock(&b->lock);
	atomic_store(&b->awaited, true);
	if (budget_has_room(b)) /* since it was asked */
		tell_freed(b);
	pthread_mutex_unlock(&b->lock);
}

bool budget_is_awaited(const struct budget *b)
{
	return atomic_load(&b->awaited) || !budget_has_room(b);
}

size_t budget_requests(struct budget *b)
{
	size_t requests;

	pthread_mutex_lock(&b->lock);
	requests = b->requests;
	pthread_mutex_unlock(&b->lock);
	return requests;
}

size_t budget_replies(const struct budget *b)
{
	return atomic_load(&b->replies);
}
