/*
 * thread.h - starts threads.
 */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <time.h>

/* The default depends on "ulimit -s", and is 2 MiB if that is unlimited. A
 * script at Lua's limit of nested calls needs a little more than that. */
#define THREAD_STACK_BYTES ((size_t)8 << 20)

/* Starts a thread that inherits the signal mask. 0 or an errno. */
static inline int thread_create(pthread_t *thread, void *(*run)(void *arg),
				void *arg)
{
	pthread_attr_t attr;
	int r = pthread_attr_init(&attr);

	if (r != 0)
		return r;
	r = pthread_attr_setstacksize(&attr, THREAD_STACK_BYTES);
	if (r == 0)
		r = pthread_create(thread, &attr, run, arg);
	pthread_attr_destroy(&attr);
	return r;
}

/* Starts a thread that leaves signals to the first loop's: here they would only
 * interrupt a sync. 0 or an errno. */
static inline int thread_start(pthread_t *thread, void *(*run)(void *arg),
			       void *arg)
{
	sigset_t all, before;
	int r;

	sigfillset(&all);
	/* It comes when a map cannot be read: see file_map(). */
	sigdelset(&all, SIGBUS);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	r = thread_create(thread, run, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return r;
}

/* How many processors this process may use. */
static inline unsigned thread_processors(void)
{
	cpu_set_t set;

	return sched_getaffinity(0, sizeof(set), &set) == 0
		       ? (unsigned)CPU_COUNT(&set)
		       : 1;
}

/* The pause of a thread that polls. True: `quit` was posted. */
static inline bool thread_await(sem_t *quit, unsigned ms)
{
	struct timespec until;
	long long ns;

	clock_gettime(CLOCK_MONOTONIC, &until);
	ns = until.tv_nsec + ms * 1000000LL;
	until.tv_sec += ns / 1000000000;
	until.tv_nsec = ns % 1000000000;
	return sem_clockwait(quit, CLOCK_MONOTONIC, &until) == 0;
}

#endif
