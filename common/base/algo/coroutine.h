/*
 * coroutine.h - a function that runs a quantum of work at a time.
 *
 * It has a thread for its stack, but never runs at the same time as the caller
 * of coroutine_resume(). So it may use whatever that caller may, except for
 * thread-local state such as err_text(), and the order of events is
 * deterministic.
 */
#ifndef BASE_COROUTINE_H
#define BASE_COROUTINE_H

#include <stddef.h>

/* Bytes that take about one unit of work to copy or unmap; and to write to
 * new memory, where page faults take most of the time. */
#define COROUTINE_UNIT_BYTES 1024u
#define COROUTINE_UNIT_NEW_BYTES 256u

#define COROUTINE_YIELDED 1

struct coroutine;

/* `run` starts with the first resume. Both return 0, or KV_E... with
 * err_text(). */
int coroutine_new(struct coroutine **out, int (*run)(void *arg), void *arg);

/* Runs *c for that many units of work. COROUTINE_YIELDED, or the result of
 * `run`: then it has been freed, and *c is NULL. */
int coroutine_resume(struct coroutine **c, size_t quantum);

/* Runs *c to its end without further yields, and frees it. *c may be NULL. */
void coroutine_cancel(struct coroutine **c);

/* The one that this thread runs, or NULL. */
extern thread_local struct coroutine *coroutine_running;

/* Within a coroutine. Data that others use must be consistent at this point.
 * 0, or KV_EUNAVAILABLE if it is cancelled. */
int coroutine_yield(void);

/* While it is held, the running coroutine, if any, does not yield. */
void coroutine_hold(bool held);

int coroutine_spend_slow(size_t units);

/* Counts work, and yields when the quantum is used up. Outside a coroutine it
 * does nothing. */
static inline int coroutine_spend(size_t units)
{
	return coroutine_running != NULL ? coroutine_spend_slow(units) : 0;
}

#endif
