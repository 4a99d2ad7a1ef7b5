/*
 * lookup.c - see lookup.h.
 *
 * getaddrinfo(3) has no timeout and cannot be cancelled, so each lookup runs it
 * on a thread of its own. The thread touches only its struct lookup, which the
 * last of the two sides to let go of it frees. A finished lookup's thread is
 * joined, so a single-threaded program is single-threaded again.
 *
 * Numeric addresses bypass getaddrinfo(3), which reads several files first: a
 * client program lives for about a millisecond.
 */
#include "base/lookup.h"

#include "base/thread.h"

#include <dlfcn.h>
#include <link.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

struct lookup {
	pthread_t thread;
	int done;	      /* an eventfd */
	atomic_bool released; /* by the thread, or by lookup_abandon() */
	struct lookup_result result;
	char host[];
};

static atomic_int abandoned;

static void add_distinct(struct inet_list *list, const struct addrinfo *ai)
{
	union inet_address a = {0};

	if (ai->ai_addrlen > sizeof(a) || list->count == INET_LIST_MAX)
		return;
	memcpy(&a, ai->ai_addr, ai->ai_addrlen);
	for (size_t i = 0; i < list->count; i++)
		if (inet_same_host(&a, &list->items[i]))
			return;
	list->items[list->count++] = a;
}

static void interleave(struct inet_list *out, const struct addrinfo *found)
{
	struct inet_list families[2] = {0};

	for (const struct addrinfo *ai = found; ai != NULL; ai = ai->ai_next)
		add_distinct(&families[ai->ai_family != found->ai_family], ai);
	for (size_t i = 0; i < INET_LIST_MAX; i++)
		for (size_t f = 0; f < 2; f++)
			if (i < families[f].count && out->count < INET_LIST_MAX)
				out->items[out->count++] = families[f].items[i];
}

static bool is_numeric(const char *host, struct lookup_result *result)
{
	result->status = LOOKUP_FOUND;
	result->error = NULL;
	result->addresses.count = inet_parse(result->addresses.items, host);
	return result->addresses.count != 0;
}

void lookup_now(const char *host, struct lookup_result *result)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
	int e;

	if (is_numeric(host, result))
		return;
	e = getaddrinfo(host, NULL, &hints, &found);
	if (e != 0) {
		bool unknown = e == EAI_NONAME || e == EAI_NODATA ||
			       e == EAI_ADDRFAMILY;

		result->status = unknown ? LOOKUP_UNKNOWN : LOOKUP_FAILED;
		result->error = gai_strerror(e);
		return;
	}
	interleave(&result->addresses, found);
	freeaddrinfo(found);
}

static void lookup_free(struct lookup *l)
{
	if (l->done >= 0)
		close(l->done);
	free(l);
}

static void release(struct lookup *l)
{
	if (!atomic_exchange(&l->released, true))
		return;
	lookup_free(l);
	atomic_fetch_sub(&abandoned, 1);
}

static void *run(void *arg)
{
	struct lookup *l = arg;

	lookup_now(l->host, &l->result);
	(void)eventfd_write(l->done, 1);
	release(l);
	return NULL;
}

static struct lookup *fail(struct lookup_result *result, const char *why)
{
	result->status = LOOKUP_FAILED;
	result->error = why;
	return NULL;
}

struct lookup *lookup_begin(const char *host, struct lookup_result *result)
{
	size_t size = strlen(host) + 1;
	struct lookup *l;

	if (is_numeric(host, result))
		return NULL;
	if (atomic_load(&abandoned) >= LOOKUP_ABANDONED_MAX)
		return fail(result, "too many name lookups are unanswered");
	l = calloc(1, sizeof(*l) + size);
	if (l == NULL)
		return fail(result, "out of memory");
	memcpy(l->host, host, size);
	l->done = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (l->done >= 0 && thread_start(&l->thread, run, l) == 0)
		return l;
	lookup_free(l);
	return fail(result, "cannot start a thread to resolve the name");
}

int lookup_fd(const struct lookup *l)
{
	return l->done;
}

void lookup_finish(struct lookup *l, struct lookup_result *result)
{
	pthread_join(l->thread, NULL);
	*result = l->result;
	lookup_free(l);
}

static void forget_parents_threads(void)
{
	atomic_store(&abandoned, 0);
}

/* An abandoned thread returns into this code, so dlclose(3) must not unmap the
 * shared object that contains it. */
static void prepare_to_abandon(void)
{
	struct link_map *object;
	Dl_info info;

	if (dladdr1(&abandoned, &info, (void **)&object, RTLD_DL_LINKMAP) !=
		    0 &&
	    object->l_name[0] != '\0')
		(void)dlopen(object->l_name,
			     RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
	pthread_atfork(NULL, NULL, forget_parents_threads);
}

void lookup_abandon(struct lookup *l)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, prepare_to_abandon);
	pthread_detach(l->thread);
	atomic_fetch_add(&abandoned, 1);
	release(l);
}
