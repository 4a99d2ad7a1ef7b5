/*
 * on_demand.c - see on_demand.h.
 */
#include "serve/on_demand.h"

#include "base/clock.h"
#include "base/process.h"
#include "coord/coord.h"
#include "fs/flags.h"
#include "serve/session/session.h"
#include "store/store.h"

#include <sys/param.h>
#include <sys/stat.h>

#define TICK_MS 50u
#define UNIT_TICKS 5u

/* Shorter than an older kv-serve waits for the lock. A store that is slow to
 * open stays open for longer. */
#define IDLE_MIN_MS 500u
#define IDLE_MAX_MS 90000u
#define IDLE_PER_OPEN 10u

/* For clients that have connected to send their request. Subscribers and lock
 * holders stay longer, and then reconnect. */
#define HANDOVER_MS 200u

/* A load or a dump cannot move to the next server, so it delays the handover:
 * at first with new clients admitted, then without. An explicit server waits
 * for a minute. */
#define BUSY_LISTEN_MS 30000u
#define BUSY_MAX_MS 50000u
/* A unit that stops waits less for requests, which clients repeat. */
#define STOP_MS 2000u

/* Closing a listener resets the connections in its backlog, whose clients could
 * not tell whether their write was applied. After shutdown(2), Linux refuses
 * new connections and still hands out those. */
static void stop_listening(struct on_demand *d)
{
	int listening, fd;

	if (!d->listener->open ||
	    uv_fileno(&d->listener->io.handle, &listening) != 0)
		return;
	shutdown(listening, SHUT_RD);
	while ((fd = accept4(listening, NULL, NULL,
			     SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0) {
		d->hub->counts.sessions++;
		session_adopt(d->hub, (struct hub_arrival){fd, true});
	}
	listener_close(d->listener);
}

void on_demand_leave(struct on_demand *d)
{
	if (d->leaving)
		return;
	d->leaving = true;
	d->leaving_since_ms = clock_monotonic_ms();
	d->due_ms = d->leaving_since_ms + HANDOVER_MS;
}

static bool frees_nothing(void *arg)
{
	(void)arg;
	return false;
}

/* Listens again if a client has arrived at the very end of the idle time. */
static bool keep_listening(struct on_demand *d)
{
	struct listener *l = d->listener;
	struct stat st;

	if (l->open)
		return lstat(l->path, &st) == 0 && st.st_ino == l->inode;
	if (fstat(d->dir, &st) != 0 || st.st_nlink == 0 ||
	    listener_open_unix(l, d->hub->loop, 0, l->path, frees_nothing,
			       l->fn, l->arg) != 0)
		return false;
	fs_adopt(l->path);
	return true;
}

/* Whether stopping would cut a request or a scan short. */
static bool is_busy(const struct on_demand *d, uint64_t waited)
{
	const struct hub *hub = d->hub;
	const struct session *s;

	if (waited >= STOP_MS && !dir_flag_is_up(d->dir, DIR_WANTED))
		return store_has_scans(hub->store);
	TAILQ_FOREACH (s, &hub->sessions.all, all)
		if (s->pipeline.stall != STALL_BLOCK &&
		    (s->pipeline.stall != STALL_NONE ||
		     quota_is_unfinished(&s->quota, &s->transport)))
			return true;
	return store_has_scans(hub->store);
}

static void hand_over(struct on_demand *d)
{
	uint64_t now = clock_monotonic_ms();
	uint64_t waited = now - d->leaving_since_ms;
	bool busy = waited < BUSY_MAX_MS && is_busy(d, waited);

	if (busy || d->listener->open)
		d->due_ms = now + HANDOVER_MS;
	if (!busy || waited >= BUSY_LISTEN_MS || !keep_listening(d))
		stop_listening(d);
	if (now >= d->due_ms)
		d->stop(d->listener->arg);
}

/* A unit has stopped only when its cgroup is empty. A server that started after
 * the unit's SIGTERM would keep it from that while others use the store. */
static bool outlives_unit(struct on_demand *d)
{
	return ++d->ticks % UNIT_TICKS == 0 &&
	       process_cgroup_has_no_other_program();
}

static void on_tick(uv_timer_t *timer)
{
	struct on_demand *d = timer->data;
	const struct hub_counts *counts = &d->hub->counts;
	uint64_t now = clock_monotonic_ms();
	const char *why;

	if (d->leaving || dir_flag_is_up(d->dir, DIR_WANTED) ||
	    outlives_unit(d) || !keep_listening(d) ||
	    store_failed(d->hub->store, &why) != 0) {
		on_demand_leave(d);
		hand_over(d);
	} else if (counts->sessions != 0 || counts->accepted != d->accepted ||
		   solo_has_holders(d->hub->coord)) {
		d->accepted = counts->accepted;
		d->due_ms = now + d->idle_ms;
	} else if (now >= d->due_ms) {
		stop_listening(d);
	}
	if (!d->listener->open && counts->sessions == 0)
		d->stop(d->listener->arg);
}

void on_demand_start(struct on_demand *d, uint64_t open_ms)
{
	uint64_t now = clock_monotonic_ms();

	/* Ends the holds and delays that ran out while no server did. The first
	 * request arrives before the first tick. */
	hub_enter(d->hub);
	do
		coord_tick(d->hub->coord, now);
	while (d->hub->coord->backlog);
	hub_leave(d->hub);
	d->idle_ms = MAX(open_ms * IDLE_PER_OPEN, IDLE_MIN_MS);
	d->idle_ms = MIN(d->idle_ms, IDLE_MAX_MS);
	d->due_ms = clock_monotonic_ms() + d->idle_ms;
	uv_timer_init(d->hub->loop, &d->timer);
	d->timer.data = d;
	uv_timer_start(&d->timer, on_tick, TICK_MS, TICK_MS);
}
