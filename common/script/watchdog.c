/*
 * watchdog.c - see watchdog.h. The timer ticks in the thread's CPU time, and
 * each tick compares the monotonic clock with the deadline. It keeps running
 * between two scripts, until a tick finds none: to start and stop it would cost
 * a short script two system calls.
 */
#include "script/watchdog.h"

#include "base/clock.h"
#include "base/err.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define GRACE_NS 10000000L
#define TICK_NS 2000000L
/* Shorter work is charged its elapsed time, which needs no system call. */
#define BRIEF_NS 100000L

/* glibc has this name only from 2.41 on. */
#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

static thread_local struct {
	timer_t timer;
	bool has_timer;
	volatile uint64_t started_ns, limit_ns;
	/* The thread's CPU time: as it was last read, before this work began,
	 * and at its first tick, or 0. */
	volatile uint64_t cpu_ns, cpu_before_ns, cpu_first_ns;
	volatile sig_atomic_t is_armed, of_thread;
	watchdog_fn *volatile fn;
	void *volatile arg;
} watchdog;

static pthread_key_t cleanup;
static int install_error;

static uint64_t read_cpu(void)
{
	struct timespec t = {0};

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	watchdog.cpu_ns = (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
	return watchdog.cpu_ns;
}

static bool has_expired(void)
{
	uint64_t cpu = read_cpu();

	if (watchdog.cpu_first_ns == 0)
		watchdog.cpu_first_ns = cpu;
	return cpu - watchdog.cpu_first_ns >= GRACE_NS &&
	       (watchdog.of_thread
			? cpu
			: clock_monotonic_ns() - watchdog.started_ns) >=
		       watchdog.limit_ns;
}

static void on_signal(int number)
{
	int saved = errno;

	(void)number;
	if (watchdog.fn != NULL) {
		watchdog.fn(watchdog.arg, has_expired());
	} else if (watchdog.is_armed) {
		timer_settime(watchdog.timer, 0, &(struct itimerspec){0}, NULL);
		watchdog.is_armed = false;
	}
	errno = saved;
}

static void delete_timer(void *timer)
{
	timer_delete(*(timer_t *)timer);
}

/* With SA_NODEFER, a jump out of the handler need not restore the mask. */
static void install(void)
{
	struct sigaction action = {
		.sa_handler = on_signal,
		.sa_flags = SA_NODEFER | SA_RESTART,
	};

	install_error = sigaction(SIGVTALRM, &action, NULL) != 0
				? errno
				: pthread_key_create(&cleanup, delete_timer);
}

static int create_timer(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct sigevent event = {
		.sigev_notify = SIGEV_THREAD_ID,
		.sigev_signo = SIGVTALRM,
	};
	sigset_t set;

	pthread_once(&once, install);
	event.sigev_notify_thread_id = gettid();
	if (install_error != 0 ||
	    timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &watchdog.timer) != 0)
		return err_set(
			KV_ENOMEM, "cannot create a timer for scripts: %s",
			strerror(install_error != 0 ? install_error : errno));
	sigemptyset(&set);
	sigaddset(&set, SIGVTALRM);
	pthread_sigmask(SIG_UNBLOCK, &set, NULL);
	pthread_setspecific(cleanup, &watchdog.timer);
	watchdog.has_timer = true;
	return 0;
}

int watchdog_start(struct watchdog_limit limit, watchdog_fn *fn, void *arg)
{
	static const struct itimerspec when = {
		.it_value.tv_nsec = TICK_NS,
		.it_interval.tv_nsec = TICK_NS,
	};
	int r = watchdog.has_timer ? 0 : create_timer();

	if (r != 0)
		return r;
	watchdog.started_ns = clock_monotonic_ns();
	watchdog.limit_ns = limit.ns;
	watchdog.of_thread = limit.of_thread;
	watchdog.cpu_first_ns = 0;
	watchdog.arg = arg;
	watchdog.fn = fn; /* from here on no tick stops the timer */
	watchdog.cpu_before_ns =
		watchdog.is_armed ? watchdog.cpu_ns : read_cpu();
	if (watchdog.is_armed)
		return 0;
	watchdog.is_armed = timer_settime(watchdog.timer, 0, &when, NULL) == 0;
	if (watchdog.is_armed)
		return 0;
	watchdog.fn = NULL;
	return err_set(KV_ENOMEM, "cannot start the timer for scripts: %s",
		       strerror(errno));
}

uint64_t watchdog_stop(void)
{
	uint64_t elapsed, cpu;

	watchdog.fn = NULL;
	elapsed = clock_monotonic_ns() - watchdog.started_ns;
	if (elapsed < BRIEF_NS)
		return elapsed;
	cpu = read_cpu() - watchdog.cpu_before_ns;
	return cpu < elapsed && cpu < GRACE_NS ? cpu : elapsed;
}
