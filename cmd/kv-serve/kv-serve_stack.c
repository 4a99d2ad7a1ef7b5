/*
 * kv-serve_stack.c - see kv-serve_stack.h. "ulimit -s" lowers the hard limit
 * too, so the main thread's stack cannot be enlarged. Another thread takes its
 * place.
 */
#include "kv-serve_stack.h"

#include "base/thread.h"
#include "cli/program.h"

#include <sys/resource.h>

struct main_call {
	int (*run)(int argc, char **argv);
	int argc;
	char **argv;
	sigset_t mask;
};

static void *call_main(void *arg)
{
	const struct main_call *call = arg;

	pthread_sigmask(SIG_SETMASK, &call->mask, NULL);
	exit(call->run(call->argc, call->argv));
}

/* 0 or an errno. */
static int set_default_stack(void)
{
	pthread_attr_t attr;
	int e = pthread_attr_init(&attr);

	if (e != 0)
		return e;
	e = pthread_attr_setstacksize(&attr, THREAD_STACK_BYTES);
	if (e == 0)
		e = pthread_setattr_default_np(&attr);
	pthread_attr_destroy(&attr);
	return e;
}

void run_with_stack(int (*run)(int argc, char **argv), int argc, char **argv)
{
	struct main_call call = {.run = run, .argc = argc, .argv = argv};
	struct rlimit limit = {0};
	pthread_t thread;
	sigset_t all;
	int e = getrlimit(RLIMIT_STACK, &limit) == 0 ? set_default_stack()
						     : errno;

	if (e == 0 && limit.rlim_cur >= THREAD_STACK_BYTES)
		exit(run(argc, argv));
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &call.mask);
	/* Before version 1.45, libuv gives its workers stacks of this size, or
	 * of 2 MiB if it is too small for any thread. */
	limit.rlim_cur = 0;
	(void)setrlimit(RLIMIT_STACK, &limit); /* they run no scripts */
	if (e == 0)
		e = thread_create(&thread, call_main, &call);
	if (e == 0)
		e = pthread_join(thread, NULL);
	exit(program_fail(err_sys(e, "cannot allocate a stack")));
}
