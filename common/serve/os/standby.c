/*
 * standby.c - see standby.h.
 *
 * While calls are made the standby polls, so they cost no system call. The loop
 * changes hands by these transitions only:
 *
 *	OWNED -> LENT		the owner begins a call
 *	LENT -> OWNED		the call has returned in time
 *	LENT -> TAKEN		the standby has seen the same call twice
 *	TAKEN -> RECALLED	the call has returned, and the owner waits
 *	RECALLED -> OWNED	the standby has finished its iteration
 */
#include "serve/os/standby.h"

#include "base/err.h"
#include "base/thread.h"

#include <assert.h>
#include <stdlib.h>

/* A slow call delays other clients by at most twice this. */
#define POLL_MS 15u
#define SLEEP_MS 3600000u

enum loan { OWNED, LENT, TAKEN, RECALLED };

struct standby {
	pthread_t thread;
	sem_t wake;
	pthread_mutex_t lock; /* of the rest */
	pthread_cond_t returned;
	enum loan state;
	uv_loop_t *loop;
	uint64_t calls;
	bool sleeps, quits;
};

/* With the lock held. */
static void take_over(struct standby *s)
{
	uv_loop_t *loop = s->loop;

	s->state = TAKEN;
	while (s->state == TAKEN) {
		pthread_mutex_unlock(&s->lock);
		uv_run(loop, UV_RUN_ONCE);
		pthread_mutex_lock(&s->lock);
	}
	assert(s->state == RECALLED);
	s->state = OWNED;
	pthread_cond_signal(&s->returned);
}

static void *thread_main(void *arg)
{
	struct standby *s = arg;
	uint64_t seen = 0;

	for (bool quits = false; !quits;) {
		unsigned ms;

		pthread_mutex_lock(&s->lock);
		s->sleeps = s->state == OWNED && s->calls == seen;
		if (s->state == LENT && s->calls == seen)
			take_over(s);
		seen = s->calls;
		quits = s->quits;
		ms = quits ? 0 : s->sleeps ? SLEEP_MS : POLL_MS;
		pthread_mutex_unlock(&s->lock);
		(void)thread_await(&s->wake, ms);
	}
	return NULL;
}

void standby_call(struct standby *s, uv_async_t *wake, void (*run)(void *arg),
		  void *arg)
{
	pthread_mutex_lock(&s->lock);
	assert(s->state == OWNED);
	s->state = LENT;
	s->loop = wake->loop;
	s->calls++;
	if (s->sleeps)
		sem_post(&s->wake);
	s->sleeps = false;
	pthread_mutex_unlock(&s->lock);
	run(arg);
	pthread_mutex_lock(&s->lock);
	if (s->state == LENT) {
		s->state = OWNED;
	} else {
		s->state = RECALLED;
		uv_async_send(wake);
	}
	while (s->state != OWNED)
		pthread_cond_wait(&s->returned, &s->lock);
	pthread_mutex_unlock(&s->lock);
}

static void destroy(struct standby *s)
{
	pthread_cond_destroy(&s->returned);
	pthread_mutex_destroy(&s->lock);
	sem_destroy(&s->wake);
	free(s);
}

int standby_new(struct standby **out)
{
	struct standby *s = calloc(1, sizeof(*s));
	int r;

	if (s == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	sem_init(&s->wake, 0, 0);
	pthread_mutex_init(&s->lock, NULL);
	pthread_cond_init(&s->returned, NULL);
	r = thread_start(&s->thread, thread_main, s);
	if (r != 0) {
		destroy(s);
		return err_sys(r, "cannot start a thread");
	}
	*out = s;
	return 0;
}

void standby_free(struct standby *s)
{
	if (s == NULL)
		return;
	pthread_mutex_lock(&s->lock);
	s->quits = true;
	pthread_mutex_unlock(&s->lock);
	sem_post(&s->wake);
	pthread_join(s->thread, NULL);
	destroy(s);
}
