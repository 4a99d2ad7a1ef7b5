/*
 * parallel.c - see parallel.h.
 */
#include "cluster/parallel.h"

#include "base/thread.h"

#define THREADS_MAX 16u

struct calls {
	void (*fn)(void *arg, size_t i);
	void *arg;
	size_t n;
	_Atomic size_t next;
};

static void *run(void *arg)
{
	struct calls *c = arg;
	size_t i;

	while ((i = c->next++) < c->n)
		c->fn(c->arg, i);
	return NULL;
}

void parallel_for(size_t n, void (*fn)(void *arg, size_t i), void *arg)
{
	struct calls calls = {.fn = fn, .arg = arg, .n = n};
	pthread_t threads[THREADS_MAX];
	size_t started = 0;

	while (started + 1 < n && started < THREADS_MAX &&
	       thread_start(&threads[started], run, &calls) == 0)
		started++;
	run(&calls);
	while (started != 0)
		pthread_join(threads[--started], NULL);
}
