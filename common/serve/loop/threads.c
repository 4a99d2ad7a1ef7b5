/*
 * threads.c - see threads.h.
 *
 * Connections are dealt out rather than left to the loops to take: whichever
 * loop is awake would take all that come at once, and the kernel's own choice
 * between sockets of one port is by a hash, uneven for a few clients, and does
 * not exist for Unix sockets.
 */
#include "serve/loop/threads.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/thread.h"
#include "coord/coord.h"
#include "proto/resp/resp.h"
#include "proto/resp/script/scripts.h"
#include "serve/loop/late.h"
#include "serve/os/listener.h"
#include "serve/os/standby.h"
#include "serve/os/worker.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* libuv's idle time metric would cost a second poll in each iteration. */
static void on_check(uv_check_t *check)
{
	struct loop_thread *m = check->data;

	hub_note_wake(&m->hub);
}

static void end_iteration(struct loop_thread *m)
{
	uint64_t now = clock_monotonic_ms(), woke = m->hub.woke_ms;

	if (woke != 0 && now > woke)
		iterations_note(&m->iterations, now - woke, now);
	m->hub.woke_ms = 0;
}

static void on_prepare(uv_prepare_t *prepare)
{
	struct loop_thread *m = prepare->data;
	struct threads *threads = m->hub.threads;
	bool done;

	threads->turn_ended(threads->arg, &m->hub);
	timings_rest(&m->hub.timings);
	buffers_trim(&m->hub.buffers);
	resp_shared_trim(m->hub.parser->resp, BUFFERS_KEEP);
	scripts_end_iteration();
	end_iteration(m);
	if (!m->hub.draining || m == threads->members || m->call.run != NULL)
		return;
	gate_enter(&threads->gate);
	done = m->hub.counts.sessions == 0 &&
	       (m->hub.mailbox.order == HUB_CLOSE ||
		!executor_serves(&m->hub.coord->exec, &m->hub));
	if (done)
		threads->running--;
	gate_leave(&threads->gate);
	if (!done)
		return;
	uv_stop(&m->loop);
	uv_async_send(&threads->members[0].hub.mailbox.wake); /* to notice it */
}

static int open_member(struct threads *threads, struct loop_thread *m,
		       const struct hub_ops *ops)
{
	int r = uv_loop_init(&m->loop);

	if (r != 0)
		return err_sys(-r, "cannot start an event loop");
	m->has_loop = true;
	r = hub_init(&m->hub, threads, &m->loop, ops);
	if (r != 0)
		return r;
	m->has_hub = true;
	gate_add_reader(&threads->gate, &m->hub.gate_reader);
	uv_prepare_init(&m->loop, &m->prepare);
	m->prepare.data = m;
	uv_prepare_start(&m->prepare, on_prepare);
	uv_check_init(&m->loop, &m->check);
	m->check.data = m;
	uv_check_start(&m->check, on_check);
	if (m != threads->members)
		resp_shared_join(m->hub.parser->resp,
				 threads->members[0].hub.parser->resp);
	return 0;
}

void threads_wake(struct threads *threads)
{
	for (unsigned i = 0; i < threads->n; i++)
		uv_async_send(&threads_hub(threads, i)->mailbox.wake);
}

static void on_budget_freed(void *arg)
{
	threads_wake(arg);
}

int threads_open(struct threads *threads, unsigned n, const struct hub_ops *ops,
		 void (*turn_ended)(void *arg, struct hub *hub), void *arg)
{
	int r = 0;

	*threads = (struct threads){.turn_ended = turn_ended, .arg = arg};
	gate_init(&threads->gate, n == 1);
	slowest_init(&threads->slowest);
	budget_init(&threads->budget, on_budget_freed, threads);
	threads->members = calloc(n, sizeof(*threads->members));
	if (threads->members == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	while (r == 0 && threads->n < n)
		r = open_member(threads, &threads->members[threads->n++], ops);
	return r;
}

struct hub *threads_hub(const struct threads *threads, unsigned i)
{
	return &threads->members[i].hub;
}

void threads_block(struct hub *hub, const struct blocking_call *call)
{
	struct loop_thread *m =
		(void *)((char *)hub - offsetof(struct loop_thread, hub));

	assert(m->call.run == NULL);
	m->call = *call;
	uv_stop(&m->loop);
}

/* uv_run() is not reentrant, so blocking calls are made outside it. */
static void run_loop(struct loop_thread *m)
{
	for (;;) {
		struct blocking_call call;

		uv_run(&m->loop, UV_RUN_DEFAULT);
		call = m->call;
		if (call.run == NULL)
			return;
		standby_call(m->hub.threads->standby, &m->hub.mailbox.wake,
			     call.run, call.arg);
		m->call.run = NULL;
		call.done(call.arg, &m->hub);
	}
}

void threads_run(struct threads *threads)
{
	run_loop(threads->members);
}

static void *thread_main(void *arg)
{
	run_loop(arg);
	return NULL;
}

int threads_start(struct threads *threads)
{
	int r = standby_new(&threads->standby);

	if (r != 0)
		return r;
	for (unsigned i = 1; i < threads->n && r == 0; i++) {
		struct loop_thread *m = &threads->members[i];

		r = thread_start(&m->thread, thread_main, m);
		if (r != 0)
			break;
		m->has_thread = true;
		gate_enter(&threads->gate);
		threads->running++;
		gate_leave(&threads->gate);
	}
	return r == 0 ? 0 : err_sys(r, "cannot start a thread");
}

static struct hub *least_busy(const struct threads *threads)
{
	struct hub *least = threads_hub(threads, 0);

	for (unsigned i = 1; i < threads->n; i++)
		if (threads_hub(threads, i)->counts.sessions <
		    least->counts.sessions)
			least = threads_hub(threads, i);
	return least;
}

static void on_taken(uv_handle_t *handle)
{
	free(handle);
}

/* The connection's descriptor, off this loop; -1 if that fails. */
static int take_descriptor(uv_stream_t *listener, bool is_unix)
{
	union socket_handle *io = malloc(sizeof(*io));
	uv_os_fd_t fd;
	int copy = -1;

	if (io == NULL)
		return -1;
	if (is_unix)
		uv_pipe_init(listener->loop, &io->pipe, 0);
	else
		uv_tcp_init(listener->loop, &io->tcp);
	if (uv_accept(listener, &io->stream) == 0 &&
	    uv_fileno(&io->handle, &fd) == 0)
		copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	uv_close(&io->handle, on_taken);
	return copy;
}

/* Inside the gate. False: out of memory. */
static bool post_arrival(struct mailbox *mailbox, struct hub_arrival arrival)
{
	size_t len = mailbox->arrivals.len;

	buf_append(&mailbox->arrivals, &arrival, sizeof(arrival));
	mailbox->arrivals.failed = false; /* the next one may fit */
	return mailbox->arrivals.len != len;
}

/* Gives the connection to the hub, which has counted it already. */
static void send_over(struct hub *hub, uv_stream_t *listener)
{
	bool is_unix = uv_handle_get_type((uv_handle_t *)listener) != UV_TCP;
	int fd = take_descriptor(listener, is_unix);
	struct hub_arrival arrival = {.fd = fd, .is_unix = is_unix};
	bool given;

	gate_enter(&hub->threads->gate);
	given = fd >= 0 && post_arrival(&hub->mailbox, arrival);
	if (!given)
		hub->counts.sessions--;
	gate_leave(&hub->threads->gate);
	if (given)
		uv_async_send(&hub->mailbox.wake);
	else if (fd >= 0)
		close(fd);
}

bool threads_accept(struct threads *threads, uv_stream_t *listener)
{
	struct hub *hub;

	gate_enter(&threads->gate);
	hub = least_busy(threads);
	hub->counts.sessions++;
	gate_leave(&threads->gate);
	if (hub == threads_hub(threads, 0))
		return true;
	send_over(hub, listener);
	return false;
}

void threads_order(struct threads *threads, enum hub_order order)
{
	gate_enter(&threads->gate);
	for (unsigned i = 0; i < threads->n; i++)
		threads_hub(threads, i)->mailbox.order = order;
	gate_leave(&threads->gate);
	threads_wake(threads);
}

void threads_take_back(struct threads *threads, uint64_t kept, int code,
		       const char *why)
{
	outbox_drop(&threads->outbox, &(struct reply_gate){.after = kept});
	for (unsigned i = 0; i < threads->n; i++) {
		struct hub *hub = threads_hub(threads, i);

		late_roll_back(hub, kept, code, why);
		if (kept >= hub->mailbox.kept)
			continue;
		hub->mailbox.kept = kept;
		hub->mailbox.lost_code = code;
		snprintf(hub->mailbox.lost_why, ERR_TEXT_MAX, "%s", why);
	}
}

void threads_committed(struct threads *threads, struct hub *hub)
{
	assert(hub->view.inside);
	for (unsigned i = 0; i < threads->n; i++) {
		struct hub *other = threads_hub(threads, i);

		if (other != hub &&
		    (other->mailbox.awaits != 0 || other->tracker != NULL ||
		     atomic_load(&other->subscribers.count) != 0))
			uv_async_send(&other->mailbox.wake);
	}
}

bool threads_is_done(struct threads *threads)
{
	bool done;

	gate_enter(&threads->gate);
	done = threads->running == 0 &&
	       threads_hub(threads, 0)->counts.sessions == 0;
	gate_leave(&threads->gate);
	return done;
}

struct hub_counts threads_counts(const struct threads *threads)
{
	struct hub_counts sum = {0};

	for (unsigned i = 0; i < threads->n; i++) {
		const struct hub *hub = threads_hub(threads, i);

		sum.accepted += hub->counts.accepted;
		sum.refused += hub->counts.refused;
		sum.timed_out += hub->counts.timed_out;
		sum.requests += hub->counts.requests;
		sum.sessions += hub_clients(hub);
	}
	return sum;
}

struct histogram_sum threads_requests(const struct threads *threads,
				      unsigned kind)
{
	struct histogram_sum sum = {0};

	for (unsigned i = 0; i < threads->n; i++)
		histogram_collect(
			&sum, &threads_hub(threads, i)->timings.kinds[kind]);
	return sum;
}

void threads_longest(const struct threads *threads, uint64_t *max_ms,
		     uint64_t *recent_ms)
{
	uint64_t now = clock_monotonic_ms();

	*max_ms = *recent_ms = 0;
	for (unsigned i = 0; i < threads->n; i++) {
		const struct iterations *it = &threads->members[i].iterations;
		uint64_t recent = iterations_recent_ms(it, now);
		uint64_t max = atomic_load(&it->max_ms);

		*max_ms = max > *max_ms ? max : *max_ms;
		*recent_ms = recent > *recent_ms ? recent : *recent_ms;
	}
}

void threads_stop(struct threads *threads)
{
	for (unsigned i = 1; i < threads->n; i++) {
		struct loop_thread *m = &threads->members[i];

		if (!m->has_thread)
			continue;
		gate_enter(&threads->gate);
		m->hub.mailbox.order = HUB_CLOSE;
		gate_leave(&threads->gate);
		uv_async_send(&m->hub.mailbox.wake);
		pthread_join(m->thread, NULL);
		m->has_thread = false;
	}
	standby_free(threads->standby);
	threads->standby = NULL;
}

static void close_member(struct loop_thread *m)
{
	if (m->has_hub) {
		uv_close((uv_handle_t *)&m->prepare, NULL);
		uv_close((uv_handle_t *)&m->check, NULL);
		hub_detach(&m->hub);
	}
	if (m->has_loop) {
		uv_run(&m->loop, UV_RUN_DEFAULT);
		uv_loop_close(&m->loop);
	}
}

void threads_close(struct threads *threads)
{
	if (threads->members == NULL)
		return;
	for (unsigned i = 0; i < threads->n; i++)
		close_member(&threads->members[i]);
}

void threads_release(struct threads *threads)
{
	if (threads->members == NULL)
		return;
	/* The others use what the first one has. */
	for (unsigned i = threads->n; i-- > 0;)
		if (threads->members[i].has_hub)
			hub_release(&threads->members[i].hub);
	outbox_drop(&threads->outbox, NULL);
	free(threads->members);
	budget_release(&threads->budget);
	gate_release(&threads->gate);
}
