/*
 * coroutine.c - see coroutine.h. A thread costs two context switches per
 * quantum. Unlike swapcontext(3), it can be resumed from any thread, and
 * sanitizers and debuggers understand it.
 */
#include "txn/coroutine.h"

#include "base/err.h"
#include "base/thread.h"

#include <assert.h>
#include <semaphore.h>
#include <stdlib.h>

struct coroutine {
	void (*run)(void *arg);
	void *arg;
	size_t quantum, left;
	bool returned;
	pthread_t thread;
	sem_t resumed, yielded;
};

_Thread_local struct coroutine *coroutine_running;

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
	c->run(c->arg);
	c->returned = true;
	sem_post(&c->yielded);
	return NULL;
}

static void destroy(struct coroutine *c)
{
	sem_destroy(&c->resumed);
	sem_destroy(&c->yielded);
	free(c);
}

int coroutine_new(struct coroutine **out, void (*run)(void *arg), void *arg,
		  size_t quantum)
{
	struct coroutine *c = malloc(sizeof(*c));
	int r;

	if (c == NULL)
		return err_set(KV_ENOMEM, "out of memory for a thread");
	*c = (struct coroutine){.run = run, .arg = arg, .quantum = quantum};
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

bool coroutine_resume(struct coroutine *c)
{
	assert(coroutine_running != c);
	c->left = c->quantum;
	sem_post(&c->resumed);
	await(&c->yielded);
	if (!c->returned)
		return false;
	pthread_join(c->thread, NULL);
	destroy(c);
	return true;
}

void coroutine_spend_slow(size_t units)
{
	struct coroutine *c = coroutine_running;

	if (units < c->left) {
		c->left -= units;
		return;
	}
	sem_post(&c->yielded);
	await(&c->resumed);
}
