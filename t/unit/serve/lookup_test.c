/*
 * lookup_test.c - lookups, and a server's wait for them, against a mock
 * getaddrinfo(3). A name is a list of addresses separated by spaces, "again"
 * for a temporary failure, or "hang", which waits for a semaphore.
 */
#include "base/err.h"
#include "base/lookup.h"
#include "serve/os/hosts.h"
#include "test.h"

#include <dirent.h>
#include <netdb.h>
#include <poll.h>
#include <sched.h>
#include <semaphore.h>
#include <sys/wait.h>
#include <unistd.h>

static sem_t entered, may_answer;

struct answer {
	struct addrinfo info;
	union inet_address address;
};

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *name, const char *port,
		const struct addrinfo *hints, struct addrinfo **out)
{
	char text[512], *rest = text, *word;
	union inet_address address;
	int e = EAI_NONAME;

	(void)port;
	(void)hints;
	if (strcmp(name, "again") == 0)
		return EAI_AGAIN;
	if (strcmp(name, "hang") == 0) {
		sem_post(&entered);
		sem_wait(&may_answer);
	}
	snprintf(text, sizeof(text), "%s", name);
	while ((word = strsep(&rest, " ")) != NULL &&
	       inet_parse(&address, word)) {
		struct answer *a = calloc(1, sizeof(*a));

		if (a == NULL)
			abort();
		a->address = address;
		a->info.ai_family = address.any.sa_family;
		a->info.ai_addr = &a->address.any;
		a->info.ai_addrlen = inet_length(&address);
		*out = &a->info;
		out = &a->info.ai_next;
		e = 0;
	}
	return e;
}

void freeaddrinfo(struct addrinfo *list)
{
	for (struct addrinfo *next; list != NULL; list = next) {
		next = list->ai_next;
		free(list);
	}
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */

static int count_descriptors(void)
{
	DIR *dir = opendir("/proc/self/fd");
	int n = 0;

	CHECK(dir != NULL);
	while (readdir(dir) != NULL)
		n++;
	closedir(dir);
	return n;
}

static void families_alternate_without_duplicates(void)
{
	static const char *const expected[] = {"::1", "10.0.0.1", "::2",
					       "10.0.0.2", "::3"};
	struct lookup_result result;
	struct lookup *l =
		lookup_begin("::1 ::2 ::1 ::3 10.0.0.1 10.0.0.2", &result);
	struct pollfd p = {.events = POLLIN};
	char text[INET6_ADDRSTRLEN];

	CHECK(l != NULL);
	p.fd = lookup_fd(l);
	CHECK_INT(poll(&p, 1, -1), 1);
	lookup_finish(l, &result);
	CHECK_INT(result.status, LOOKUP_FOUND);
	CHECK_INT(result.addresses.count, 5);
	for (size_t i = 0; i < 5; i++)
		CHECK_STR(inet_format(&result.addresses.items[i], text),
			  expected[i]);
}

static void a_long_answer_keeps_both_families(void)
{
	struct lookup_result result;
	char name[512];
	int len = 0;

	for (int i = 1; i <= 50; i++)
		len += snprintf(name + len, sizeof(name) - (size_t)len, "::%d ",
				i);
	snprintf(name + len, sizeof(name) - (size_t)len, "10.0.0.1");
	lookup_now(name, &result);
	CHECK_INT(result.addresses.count, INET_LIST_MAX);
	CHECK_INT(result.addresses.items[1].any.sa_family, AF_INET);
}

static bool child_can_look_up(void)
{
	struct lookup_result result;
	pid_t child = fork();
	int status;

	if (child == 0) {
		struct lookup *l = lookup_begin("::1 ::2", &result);

		if (l != NULL)
			lookup_finish(l, &result);
		_exit(result.status != LOOKUP_FOUND);
	}
	CHECK_INT(waitpid(child, &status, 0), child);
	return status == 0;
}

static void abandoned_lookups_are_bounded_and_free_themselves(void)
{
	int descriptors = count_descriptors();
	struct lookup_result result;
	struct lookup *l;

	CHECK_INT(sem_init(&entered, 0, 0), 0);
	CHECK_INT(sem_init(&may_answer, 0, 0), 0);
	for (int i = 0; i < LOOKUP_ABANDONED_MAX; i++) {
		l = lookup_begin("hang", &result);
		CHECK(l != NULL);
		sem_wait(&entered);
		lookup_abandon(l);
	}
	CHECK(lookup_begin("hang", &result) == NULL);
	CHECK_INT(result.status, LOOKUP_FAILED);
	CHECK(lookup_begin("10.0.0.1", &result) == NULL);
	CHECK_INT(result.status, LOOKUP_FOUND);
	/* qemu-user aborts if the child of several threads starts another. */
	CHECK(getenv("KV_TEST_EMULATED") != NULL || child_can_look_up());
	for (int i = 0; i < LOOKUP_ABANDONED_MAX; i++)
		sem_post(&may_answer);
	while (count_descriptors() != descriptors)
		sched_yield();
	while ((l = lookup_begin("unknown", &result)) == NULL)
		sched_yield();
	lookup_finish(l, &result);
	CHECK_INT(result.status, LOOKUP_UNKNOWN);
}

static void count_line(void *lines, const char *line)
{
	(void)line;
	++*(int *)lines;
}

static void a_limited_wait_ends_as_unreachable(void)
{
	static struct hosts hosts = {.count = 2, .names = {"::1", "again"}};
	int lines = 0;
	struct hosts_wait wait = {
		.limit_ms = 50, .log = count_line, .log_arg = &lines};
	bool stopped;

	CHECK_INT(hosts_resolve(&hosts, &wait, &stopped), KV_EUNREACHABLE);
	CHECK(strstr(err_text(), "gave up waiting for 'again'") != NULL);
	CHECK_INT(lines, 1);
	CHECK(!stopped);
}

TEST_MAIN(T(families_alternate_without_duplicates),
	  T(a_long_answer_keeps_both_families),
	  T(abandoned_lookups_are_bounded_and_free_themselves),
	  T(a_limited_wait_ends_as_unreachable))
