/*
 * hosts_resolve.c - see hosts.h.
 *
 * Signals are read from a signalfd(2), so that they stop the server in order.
 * The supervisor's start timeout is not extended: a name that never resolves
 * must not hold up the boot for ever.
 */
#include "serve/os/hosts.h"

#include "base/algo/backoff.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/lookup.h"
#include "serve/os/supervisor.h"

#include <ctype.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <unistd.h>

/* A lookup that takes this long is reported. */
#define SLOW_MS 1000u

/* Between two looks for an address. */
#define ADDRESS_MS 250u

/* An unchanged reason for waiting is logged again after this long. */
#define REPEAT_MS 60000u

struct waiter {
	const struct hosts_wait *options;
	uint64_t deadline_ms;
	int signals;
	bool stopped;
	sigset_t mask;		 /* to be restored */
	const char *name, *goal; /* what it waits for */
	const char *why; /* it was last reported to wait; NULL: it was not */
	uint64_t reported_ms;
};

static void say(const struct waiter *w, const char *line)
{
	w->options->log(w->options->log_arg, line);
}

static void report(struct waiter *w, const char *why)
{
	static const char status[] = "STATUS=";
	uint64_t now = clock_monotonic_ms();
	char line[ERR_TEXT_MAX];

	if (w->why != NULL && strcmp(why, w->why) == 0 &&
	    now - w->reported_ms < REPEAT_MS)
		return;
	w->why = why;
	w->reported_ms = now;
	snprintf(line, sizeof(line), "%swaiting for '%s' to %s: %s", status,
		 w->name, w->goal, why);
	supervisor_tell(line);
	say(w, line + strlen(status));
}

static bool is_over(const struct waiter *w)
{
	return w->stopped || clock_monotonic_ms() >= w->deadline_ms;
}

static void take_signal(struct waiter *w)
{
	struct signalfd_siginfo info;

	if (read(w->signals, &info, sizeof(info)) != sizeof(info))
		return;
	w->stopped = true;
	supervisor_tell("STOPPING=1");
	say(w, info.ssi_signo == SIGTERM ? "stopping on SIGTERM"
					 : "stopping on SIGINT");
}

/* Whether fd (-1: none) became readable within `ms`. */
static bool await(struct waiter *w, int fd, uint64_t ms)
{
	struct pollfd fds[] = {{fd, POLLIN, 0}, {w->signals, POLLIN, 0}};
	uint64_t now = clock_monotonic_ms();

	if (now < w->deadline_ms &&
	    poll(fds, 2, (int)MIN(ms, w->deadline_ms - now)) > 0)
		take_signal(w);
	return !w->stopped && fds[0].revents != 0;
}

/* False: the wait ended before the lookup did. */
static bool look_up(struct waiter *w, struct lookup_result *result)
{
	struct lookup *l = lookup_begin(w->name, result);

	if (l == NULL)
		return true;
	while (!await(w, lookup_fd(l), SLOW_MS)) {
		if (w->why == NULL && !w->stopped)
			report(w, "no answer from the resolver");
		if (is_over(w)) {
			lookup_abandon(l);
			return false;
		}
	}
	lookup_finish(l, result);
	return true;
}

/* No DNS record will appear for "db:7000" or "a,b". */
static bool may_be_name(const char *name)
{
	for (const char *p = name; *p != '\0'; p++)
		if (!isalnum((unsigned char)*p) && strchr("._-", *p) == NULL)
			return false;
	return name[0] != '\0';
}

/* At boot, the record may still have to be registered, or a VPN to come up. */
static bool is_final(const struct waiter *w, const struct lookup_result *result)
{
	return !may_be_name(w->name) ||
	       (result->status == LOOKUP_UNKNOWN && !supervisor_is_there());
}

static int resolve(struct waiter *w, struct inet_list *addresses)
{
	struct lookup_result result;
	struct backoff pause = {.next_ms = 100, .max_ms = 2000};

	while (look_up(w, &result)) {
		if (result.status == LOOKUP_FOUND) {
			*addresses = result.addresses;
			if (w->why != NULL)
				supervisor_tell("STATUS=");
			return 0;
		}
		if (is_final(w, &result))
			return err_set(KV_EUSAGE, "cannot resolve '%s': %s",
				       w->name, result.error);
		report(w, result.error);
		(void)await(w, -1, backoff_next(&pause));
		if (is_over(w))
			break;
	}
	if (w->stopped)
		return 0;
	return err_set(
		KV_EUNREACHABLE,
		"gave up waiting for '%s' to resolve: %s; check the name "
		"and DNS, or give --host an address",
		w->name, w->why);
}

static int begin_wait(struct waiter *w, const struct hosts_wait *wait,
		      const char *goal)
{
	sigset_t stop;

	*w = (struct waiter){
		.options = wait, .deadline_ms = UINT64_MAX, .goal = goal};
	if (wait->limit_ms != 0)
		w->deadline_ms = clock_monotonic_ms() + wait->limit_ms;
	sigemptyset(&stop);
	sigaddset(&stop, SIGTERM);
	sigaddset(&stop, SIGINT);
	w->signals = signalfd(-1, &stop, SFD_CLOEXEC | SFD_NONBLOCK);
	if (w->signals < 0)
		return err_sys(errno, "cannot watch for signals");
	pthread_sigmask(SIG_BLOCK, &stop, &w->mask);
	return 0;
}

/* True: a signal has ended it. */
static bool end_wait(struct waiter *w)
{
	pthread_sigmask(SIG_SETMASK, &w->mask, NULL);
	close(w->signals);
	return w->stopped;
}

int hosts_resolve(struct hosts *h, const struct hosts_wait *wait, bool *stopped)
{
	struct waiter w;
	int r = begin_wait(&w, wait, "resolve");

	if (r != 0)
		return r;
	for (size_t i = 0; i < h->count && r == 0 && !w.stopped; i++) {
		w.name = h->names[i];
		w.why = NULL;
		r = resolve(&w, &h->addresses[i]);
	}
	*stopped = end_wait(&w);
	return r;
}

int hosts_await(const struct hosts *h, uint16_t port,
		const struct hosts_wait *wait, bool *stopped)
{
	struct host_sockets trial;
	struct waiter w;
	int r = begin_wait(&w, wait, "appear");

	if (r != 0)
		return r;
	while ((r = hosts_listen(h, port, NULL, NULL, &trial)) != 0 &&
	       trial.absent != NULL && !is_over(&w)) {
		w.name = trial.absent;
		report(&w, "this machine does not have that address");
		(void)await(&w, -1, ADDRESS_MS);
	}
	while (trial.count != 0)
		close(trial.fds[--trial.count]);
	if (w.why != NULL)
		supervisor_tell("STATUS=");
	*stopped = end_wait(&w);
	return *stopped ? 0 : r;
}

bool hosts_are_loopback(const struct hosts *h)
{
	for (size_t i = 0; i < h->count; i++)
		for (size_t k = 0; k < h->addresses[i].count; k++)
			if (!inet_is_loopback(&h->addresses[i].items[k]))
				return false;
	return true;
}
