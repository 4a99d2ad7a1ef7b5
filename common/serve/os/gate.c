/*
 * gate.c - see gate.h. What is done inside takes microseconds, less than
 * sleeping and being woken: so the lock is one that tries a while first.
 *
 * A reader raises its flag and then looks at `taken`; a writer does the
 * reverse. With sequential consistency at least one sees the other, and the
 * reader yields.
 */
#include "serve/os/gate.h"

#include <sched.h>

/* A reader that takes longer has probably lost its processor. */
#define SPINS 4096u

void gate_init(struct gate *gate, bool open)
{
	pthread_mutexattr_t kind;

	*gate = (struct gate){.open = open};
	pthread_mutexattr_init(&kind);
	pthread_mutexattr_settype(&kind, PTHREAD_MUTEX_ADAPTIVE_NP);
	pthread_mutex_init(&gate->lock, &kind);
	pthread_mutexattr_destroy(&kind);
}

void gate_release(struct gate *gate)
{
	pthread_mutex_destroy(&gate->lock);
}

void gate_add_reader(struct gate *gate, struct gate_reader *reader)
{
	reader->next = gate->readers;
	gate->readers = reader;
}

void gate_lock(struct gate *gate)
{
	pthread_mutex_lock(&gate->lock);
	atomic_store(&gate->taken, true);
	for (const struct gate_reader *r = gate->readers; r != NULL;
	     r = r->next)
		for (unsigned spins = 0; atomic_load(&r->inside); spins++)
			if (spins >= SPINS)
				sched_yield();
}

void gate_enter_shared(struct gate *gate, struct gate_reader *reader)
{
	atomic_store(&reader->inside, true);
	if (!atomic_load(&gate->taken))
		return;
	atomic_store(&reader->inside, false);
	pthread_mutex_lock(&gate->lock);
	atomic_store(&reader->inside, true);
	pthread_mutex_unlock(&gate->lock);
}
