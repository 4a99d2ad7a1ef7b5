/*
 * coroutine.c - see coroutine.h. A thread costs two context switches per
 * quantum. Unlike swapcontext(3), it can be resumed from any thread, and
 * sanitizers and debuggers understand it.
 */
#include "base/algo/coroutine.h"

#include "base/cause.h"
#include "base/thread.h"

#include <assert.h>
#include <semaphore.h>
#include <stdlib.h>

struct coroutine {
	int (*run)(void *arg);
	void *arg;
	size_t left; /* of the quantum */
	bool cancelled, held;
	int result;
	struct err_saved why;
	pthread_t thread;
	sem_t resumed, yielded;
};

thread_local struct coroutine *coroutine_running;

static void await(sem_t *s)
{
	while (sem_wait(s) != 0)
		continue; /* a signal handler has run */
}

static void *thread_main(void *arg)
{
	struct coroutine *c = arg;

	await(&c->resumed);
	coroutine_running = c;
	c->result = c->run(c->arg);
	assert(c->result <= 0);
	err_save(&c->why);
	sem_post(&c->yielded);
	return NULL;
}

static void destroy(struct coroutine *c)
{
	sem_destroy(&c->resumed);
	sem_destroy(&c->yielded);
	free(c);
}

int coroutine_new(struct coroutine **out, int (*run)(void *arg), void *arg)
{
	struct coroutine *c = malloc(sizeof(*c));
	int r;

	if (c == NULL)
		return err_set(KV_ENOMEM, "out of memory for a thread");
	*c = (struct coroutine){
		.run = run, .arg = arg, .result = COROUTINE_YIELDED};
	sem_init(&c->resumed, 0, 0);
	sem_init(&c->yielded, 0, 0);
	r = thread_start(&c->thread, thread_main, c);
	if (r != 0) {
		destroy(c);
		(void)err_sys(r, "cannot start a thread");
		return KV_ENOMEM;
	}
	*out = c;
	return 0;
}

static int switch_to(struct coroutine *c)
{
	assert(coroutine_running != c);
	sem_post(&c->resumed);
	await(&c->yielded);
	if (c->result != COROUTINE_YIELDED)
		pthread_join(c->thread, NULL);
	return c->result;
}

int coroutine_resume(struct coroutine **c, size_t quantum)
{
	int r;

	(*c)->left = quantum;
	r = switch_to(*c);
	if (r == COROUTINE_YIELDED)
		return r;
	if (r != 0)
		(void)err_restore(r, &(*c)->why);
	destroy(*c);
	*c = NULL;
	return r;
}

void coroutine_cancel(struct coroutine **c)
{
	if (*c == NULL)
		return;
	(*c)->cancelled = true;
	(*c)->left = 0;
	(void)switch_to(*c);
	destroy(*c);
	*c = NULL;
}

int coroutine_yield(void)
{
	struct coroutine *c = coroutine_running;

	if (!c->cancelled && !c->held) {
		sem_post(&c->yielded);
		await(&c->resumed);
	}
	return c->cancelled ? KV_EUNAVAILABLE : 0;
}

void coroutine_hold(bool held)
{
	if (coroutine_running != NULL)
		coroutine_running->held = held;
}

int coroutine_spend_slow(size_t units)
{
	struct coroutine *c = coroutine_running;

	if (units >= c->left)
		return coroutine_yield();
	c->left -= units;
	return 0;
}
