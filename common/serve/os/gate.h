/*
 * gate.h - the lock on the store, and on all else that the event loops of a
 * server have in common.
 *
 * A loop goes in once for many requests, and never waits for the disk, the
 * network or another gate inside. A server with one loop has nobody to keep
 * out: its gate costs a branch.
 *
 * "Inside the gate" means alone. Loops that change nothing in common may also
 * share it; they then write only to a flag of their own, so that no cache line
 * moves between them.
 *
 * Threads: any. It is not recursive.
 */
#ifndef SERVE_GATE_H
#define SERVE_GATE_H

#include <pthread.h>
#include <stdatomic.h>

/* One thread's. Zeroed at first. */
struct gate_reader {
	atomic_bool inside;
	struct gate_reader *next;
};

struct gate {
	pthread_mutex_t lock;
	bool open;	   /* nobody is kept out */
	atomic_bool taken; /* somebody has the lock, to be alone */
	struct gate_reader *readers;
};

/* `open`: only one thread will ever come. */
void gate_init(struct gate *gate, bool open);
void gate_release(struct gate *gate);

/* Before any other thread uses the gate. */
void gate_add_reader(struct gate *gate, struct gate_reader *reader);

void gate_lock(struct gate *gate);

static inline void gate_enter(struct gate *gate)
{
	if (!gate->open)
		gate_lock(gate);
}

static inline void gate_leave(struct gate *gate)
{
	if (gate->open)
		return;
	atomic_store_explicit(&gate->taken, false, memory_order_release);
	pthread_mutex_unlock(&gate->lock);
}

void gate_enter_shared(struct gate *gate, struct gate_reader *reader);

static inline void gate_leave_shared(struct gate_reader *reader)
{
	atomic_store_explicit(&reader->inside, false, memory_order_release);
}

#endif
