/*
 * coroutine.h - a function that runs a quantum of work at a time.
 *
 * It has a thread for its stack, but never runs at the same time as the caller
 * of coroutine_resume(). So it may use whatever that caller may, except for
 * thread-local state such as err_text(), and the order of events is
 * deterministic.
 */
#ifndef TXN_COROUTINE_H
#define TXN_COROUTINE_H

#include <stdbool.h>
#include <stddef.h>

/* Bytes that take about one unit of work to copy or unmap. */
#define COROUTINE_UNIT_BYTES 1024u

struct coroutine;

/* `run` starts with the first resume. 0, or KV_E... with err_text(). */
int coroutine_new(struct coroutine **out, void (*run)(void *arg), void *arg,
		  size_t quantum);

/* Runs it until it yields. True: it has returned, and has been freed. */
bool coroutine_resume(struct coroutine *c);

/* The one that this thread runs, or NULL. */
extern _Thread_local struct coroutine *coroutine_running;

void coroutine_spend_slow(size_t units);

/* Counts work, and yields when the quantum is used up. Outside a coroutine it
 * does nothing. Data that others use must be consistent at this point. */
static inline void coroutine_spend(size_t units)
{
	if (coroutine_running != NULL)
		coroutine_spend_slow(units);
}

#endif
