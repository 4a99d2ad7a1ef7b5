/*
 * session_io.c - the life cycle of a session, and what it does on events of its
 * socket: accepting, reading, stalling, timing out, closing; see session.h.
 *
 * Short output waits until the input of all sessions has been handled. A client
 * of many connections then wakes up once to many replies, and not once for
 * each; and where it has to share a processor with us, it does not push us
 * aside in the middle. Long output is worth a system call at once, while it is
 * in cache.
 */
#include "serve/session/session.h"

#include "base/clock.h"
#include "proto/resp/channels.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"
#include "serve/session/blocked.h"
#include "serve/session/excess.h"
#include "serve/session/follower.h"
#include "serve/session/tracking.h"
#include "tls/tls.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

/* What the hub keeps of its buffer for decrypted input. */
#define PLAIN_KEEP (2 * BUFFERS_READ_SIZE)

static void end_silent(struct session *s, bool sends)
{
	hub_enter(s->hub);
	s->hub->counts.timed_out++;
	hub_leave(s->hub);
	if (sends && s->pipeline.protocol != NULL &&
	    quota_is_unfinished(&s->quota, &s->transport))
		session_refuse(s, err_set(KV_ETIMEOUT,
					  "timed out waiting for the rest of "
					  "the request: send it again or raise "
					  "--stall-timeout"));
	else
		session_close(s);
}

static void on_look(uv_timer_t *timer)
{
	struct hub *hub = timer->data;
	struct session_list *watched = &hub->sessions.lists[SESSIONS_WATCHED];
	uint64_t now = clock_monotonic_ms();
	struct session *s, *next;

	for (s = TAILQ_FIRST(watched); s != NULL; s = next) {
		enum quota_verdict verdict =
			quota_check(&s->quota, &s->transport, hub->budget,
				    hub->options.stall_ms, now);

		next = TAILQ_NEXT(s, links[SESSIONS_WATCHED]);
		if (verdict == QUOTA_IDLE || pipeline_is_peer(&s->pipeline))
			session_delist(s, SESSIONS_WATCHED);
		else if (verdict != QUOTA_IN_TIME)
			end_silent(s, verdict == QUOTA_SLOW_SENDER);
	}
	if (TAILQ_EMPTY(watched))
		uv_timer_stop(timer);
}

static void watch(struct session *s)
{
	uv_timer_t *timer = &s->hub->sessions.patience;
	uint64_t every = s->hub->options.stall_ms / QUOTA_IF_AWAITED / 2 + 1;

	if (session_is_listed(s, SESSIONS_WATCHED) || session_is_closing(s) ||
	    s->seen.is_excess)
		return;
	quota_start(&s->quota, &s->transport, clock_monotonic_ms());
	session_enlist(s, SESSIONS_WATCHED);
	if (!uv_is_active((uv_handle_t *)timer))
		uv_timer_start(timer, on_look, every, every);
}

/* Counts what it has of a request that is not complete. False: it has to wait
 * before it takes more of it. */
static inline bool may_grow(struct session *s)
{
	struct quota *q = &s->quota;
	size_t held = s->transport.in.len + q->kept + s->transport.partial;
	bool may;

	if (((held | q->claim.requests) == 0 && !q->is_stranger) ||
	    pipeline_is_peer(&s->pipeline))
		return true;
	may = budget_hold_request(s->hub->budget, &q->claim,
				  q->is_stranger ? 0 : held);
	if (quota_is_unfinished(q, &s->transport) || q->is_stranger)
		watch(s);
	return may;
}

void session_count_unsent(struct session *s)
{
	const struct transport *t = &s->transport;
	size_t held = s->pipeline.queue.bytes + t->out.len + t->plain.len +
		      t->sending.len;

	if ((held <= BUDGET_FREE && s->quota.claim.replies == 0) ||
	    pipeline_is_peer(&s->pipeline))
		return;
	budget_hold_replies(s->hub->budget, &s->quota.claim, held);
	if (s->quota.claim.replies != 0)
		watch(s);
}

/* Nobody will handle it. */
static void drop_input(struct session *s)
{
	session_drop_large(s);
	buf_release(&s->transport.in);
	s->quota.kept = 0;
	may_grow(s);
}

/* The client has gone: cancels its reads and releases its snapshots. */
static void hang_up(struct session *s)
{
	if (s->pipeline.scanned)
		coord_hang_up(s->hub->coord, session_stream(s));
	s->pipeline.scanned = false;
}

static void on_closed(uv_handle_t *handle)
{
	struct session *s = handle->data;
	struct hub *hub = s->hub;

	for (unsigned i = 0; i < SESSION_LISTS; i++)
		assert(!session_is_listed(s, i));
	/* Others may be looking at it. */
	hub_enter(hub);
	TAILQ_REMOVE(&hub->sessions.all, s, all);
	if (TAILQ_EMPTY(&hub->sessions.all))
		tracking_close(hub);
	hub->counts.sessions--;
	hub->counts.excess -= s->seen.is_excess;
	hang_up(s);
	blocked_release(s);
	if (s->inbox != NULL)
		inbox_clear(s->inbox);
	hub_leave(hub);
	if (s->pipeline.own != NULL)
		s->pipeline.protocol->close(s->pipeline.own);
	session_drop_large(s);
	transport_release(&s->transport);
	budget_hold_request(hub->budget, &s->quota.claim, 0);
	budget_hold_replies(hub->budget, &s->quota.claim, 0);
	free(s);
}

void session_close(struct session *s)
{
	if (session_is_closing(s))
		return;
	s->state = SESSION_CLOSING;
	reply_queue_release(&s->pipeline.queue);
	buf_release(&s->pipeline.cursor);
	for (unsigned i = 0; i < SESSION_LISTS; i++)
		session_delist(s, i);
	follower_end(s);
	tracking_end(s);
	uv_close(&s->transport.io.handle, on_closed);
}

/* Whether the output goes at the end of the turn; not if it keeps memory of a
 * larger one until then. */
static bool put_off(struct session *s)
{
	const struct transport *t = &s->transport;

	if (t->out.len == 0 || t->out.len > BUFFERS_SPARE_MAX ||
	    t->out.cap > BUFFERS_KEEP || t->sending.len != 0 ||
	    session_is_closing(s) ||
	    s->hub->sessions.nput_off == BUFFERS_SPARES)
		return false;
	s->hub->sessions.nput_off++;
	session_enlist(s, SESSIONS_DIRTY);
	return true;
}

void session_show(struct session *s)
{
	const struct transport *t = &s->transport;
	struct session_seen *seen = &s->seen;

	atomic_store_explicit(&seen->input, t->in.len, memory_order_relaxed);
	atomic_store_explicit(&seen->input_free, t->in.cap - t->in.len,
			      memory_order_relaxed);
	atomic_store_explicit(&seen->output, transport_unsent(t),
			      memory_order_relaxed);
	atomic_store_explicit(&seen->replies, s->pipeline.queue.count,
			      memory_order_relaxed);
}

static void on_written(uv_write_t *req, int status)
{
	struct session *s = req->handle->data;

	buf_release(&s->transport.sending);
	if (session_is_closing(s))
		return;
	if (status < 0) {
		session_close(s);
		return;
	}
	if (session_is_listed(s, SESSIONS_STALLED))
		session_pump(s);
	else
		session_send(s);
	session_show(s);
}

/* Only this loop writes it, so there is no need to lock the bus. */
static void count_bytes(_Atomic uint64_t *total, uint64_t n)
{
	atomic_store_explicit(
		total, atomic_load_explicit(total, memory_order_relaxed) + n,
		memory_order_relaxed);
}

void session_send(struct session *s)
{
	struct transport *t = &s->transport;
	uint64_t given = t->given;

	if (session_is_closing(s))
		return;
	if ((t->out.len != 0 || buf_failed(&t->out) || t->tls != NULL) &&
	    !transport_send(t, on_written)) {
		session_close(s);
		return;
	}
	count_bytes(&s->hub->sent, t->given - given);
	buffers_return(t->buffers, &t->out);
	session_count_unsent(s);
	if (t->origin == TRANSPORT_REMOTE)
		vanished_watch(s);
	s->hub->subscribers.due |= s->follower != NULL;
	if (s->pipeline.queue.count == 1 && s->pipeline.awaited != NULL) {
		session_delist(s, SESSIONS_OWED);
		return;
	}
	if (s->pipeline.queue.count != 0) {
		session_enlist(s, SESSIONS_OWED);
		return;
	}
	session_delist(s, SESSIONS_OWED);
	if (s->state == SESSION_FINISHING && transport_unsent(t) == 0) {
		transport_shutdown(t);
		session_close(s);
	}
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf);

static void set_reading(struct session *s, bool on)
{
	if (on != (s->transport.input == TRANSPORT_READING) &&
	    !transport_toggle_reading(&s->transport, on_read))
		session_close(s);
}

/* Handles input and sends, in turns: what has been sent makes room for more.
 * Ends when the input is used up or a limit holds; then this is true. */
static bool handle_input(struct session *s, struct slice *input)
{
	bool used_up, full;

	do {
		buffers_borrow(&s->hub->buffers, &s->transport.out);
		s->pipeline.pumping = true;
		used_up = session_handle(s, input);
		s->pipeline.pumping = false;
		if (!put_off(s))
			session_send(s);
		if (session_is_closing(s))
			return false;
		full = session_is_full(s);
	} while (!used_up && !full);
	return full;
}

/* What is left of the input has been kept: reads on, or waits. */
static void go_on(struct session *s, bool full)
{
	if (session_is_closing(s))
		return;
	if (s->state == SESSION_FINISHING) {
		drop_input(s);
		return;
	}
	full = !may_grow(s) || full;
	/* It reads on to see the client leave, until another request comes. */
	if (s->pipeline.stall == STALL_BLOCK) {
		session_delist(s, SESSIONS_STALLED);
		set_reading(s, s->transport.in.len == 0);
		return;
	}
	if (full)
		session_enlist(s, SESSIONS_STALLED);
	else
		session_delist(s, SESSIONS_STALLED);
	/* Also if it was woken for too little. */
	if (full && s->pipeline.stall == STALL_ROOM)
		budget_await(s->hub->budget);
	if (!full && s->transport.tls != NULL &&
	    tls_has_ended(s->transport.tls))
		session_finish(s);
	else
		set_reading(s, !full);
}

void session_pump(struct session *s)
{
	struct slice input = buf_slice(&s->transport.in);
	bool full;

	if (session_is_closing(s))
		return;
	full = handle_input(s, &input);
	buf_consume(&s->transport.in, s->transport.in.len - input.len);
	if (s->transport.in.len == 0)
		buf_release(&s->transport.in);
	go_on(s, full);
}

/* Handles input that was read into memory of the hub, and keeps what is left.
 */
static void take_input(struct session *s, struct slice input)
{
	bool full = handle_input(s, &input);

	buf_append_slice(&s->transport.in, input);
	if (buf_failed(&s->transport.in))
		session_close(s);
	go_on(s, full);
}

/* In plain text, which a client that waits for TLS can show. */
static void refuse_tls(struct session *s)
{
	protocol_json.write_error(
		&s->transport.out, KV_EUSAGE,
		"this server has no certificate: connect without TLS, or start "
		"it with --tls-cert and --tls-key",
		slice_of(NULL, 0));
	session_finish(s);
}

static bool begin_tls(struct session *s)
{
	struct hub *hub = s->hub;
	bool can;

	hub_enter(hub);
	can = hub->tls != NULL;
	if (can)
		s->transport.tls = tls_accept(hub->tls);
	s->login.is_encrypted = s->transport.tls != NULL;
	hub_leave(hub);
	if (!can)
		refuse_tls(s);
	else if (s->transport.tls == NULL) /* out of memory */
		session_close(s);
	return s->transport.tls != NULL;
}

/* The same as take_input() for what is encrypted; the first bytes begin it. */
static void decrypt(struct session *s, struct slice bytes)
{
	struct transport *t = &s->transport;
	struct buf *plain = t->in.len != 0 ? &t->in : &s->hub->buffers.plain;
	int r;

	if (t->tls == NULL && !begin_tls(s))
		return;
	r = tls_receive(t->tls, bytes, plain);
	t->partial = tls_unfinished(t->tls);
	if (r != 0)
		session_finish(s);
	else if (plain == &t->in)
		session_pump(s);
	else
		take_input(s, buf_slice(plain));
	buf_clear(&s->hub->buffers.plain);
	buf_trim(&s->hub->buffers.plain, PLAIN_KEEP);
}

static bool is_encrypted(const struct session *s, const char *data, ssize_t n)
{
	return s->transport.tls != NULL || (s->pipeline.protocol == NULL &&
					    n > 0 && data[0] == TLS_FIRST_BYTE);
}

/* The session stays until its replies have come, but its reads need not run. */
static void hang_up_if_gone(struct session *s)
{
	if (!s->pipeline.scanned || s->pipeline.queue.count == 0 ||
	    !session_client_is_gone(s))
		return;
	hub_enter(s->hub);
	hang_up(s);
	hub_leave(s->hub);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct session *s = stream->data;

	atomic_store_explicit(&s->transport.heard_ms, uv_now(s->hub->loop),
			      memory_order_relaxed);
	if (s->hub->node != NULL)
		node_wake(s->hub->node);
	if (n > 0)
		count_bytes(&s->hub->received, (uint64_t)n);
	if (n == UV_EOF) {
		s->transport.input = TRANSPORT_EOF;
		hang_up_if_gone(s);
		if (s->seen.is_excess)
			excess_close(s);
		session_finish(s);
	} else if (n < 0) {
		session_close(s);
	} else if (is_encrypted(s, buf->base, n)) {
		decrypt(s, slice_of(buf->base, (size_t)n));
	} else if (buf->base != s->hub->buffers.read) {
		buf_advance(&s->transport.in, (size_t)n);
		session_pump(s);
	} else if (n > 0) {
		take_input(s, slice_of(buf->base, (size_t)n));
	}
	session_show(s);
}

void session_doom(struct session *s)
{
	s->doomed = true;
	if (!session_is_closing(s))
		session_enlist(s, SESSIONS_DIRTY);
}

void session_release(struct session *s)
{
	struct reply_gate reached;

	if (s->doomed)
		session_close(s);
	else if (s->pipeline.queue.withholds && s->state == SESSION_OPEN)
		session_finish(s);
	if (session_is_closing(s))
		return;
	reached = hub_reached(s->hub);
	buffers_borrow(&s->hub->buffers, &s->transport.out);
	reply_queue_take(&s->pipeline.queue, &reached, &s->transport.out);
	while (s->pipeline.queue.withholds &&
	       reply_queue_settle_withheld(&s->pipeline.queue))
		reply_queue_take(&s->pipeline.queue, &reached,
				 &s->transport.out);
	session_send(s);
	if (session_is_listed(s, SESSIONS_STALLED))
		session_pump(s);
	session_show(s);
}

static void end_block(struct session *s)
{
	struct hub *hub = s->hub;
	bool inside = hub->view.inside;

	if (!inside)
		hub_enter(hub);
	blocked_end(s, hub->draining ? UNBLOCK_STOPPING : UNBLOCK_TIMEOUT);
	if (!inside)
		hub_leave(hub);
}

void session_finish(struct session *s)
{
	if (session_is_closing(s))
		return;
	s->state = SESSION_FINISHING;
	reply_queue_end(&s->pipeline.queue);
	if (s->pipeline.stall == STALL_BLOCK)
		end_block(s);
	if (session_is_closing(s))
		return;
	session_delist(s, SESSIONS_STALLED);
	set_reading(s, false);
	if (!s->pipeline.pumping) /* else it is being read */
		drop_input(s);
	session_send(s);
}

/* NULL: out of memory. */
static struct session *session_new(struct hub *hub, bool is_unix)
{
	struct session *s = calloc(1, sizeof(*s));

	if (s == NULL || transport_init(&s->transport, hub->loop, &hub->buffers,
					is_unix) != 0) {
		hub_enter(hub);
		hub->counts.sessions--;
		hub_leave(hub);
		free(s);
		return NULL;
	}
	s->hub = hub;
	s->pipeline.progress.fetcher = &hub->coord->exec.fetcher;
	s->login.is_trusted = is_unix;
	s->transport.io.handle.data = s;
	reply_queue_init(&s->pipeline.queue, &hub->pool, s);
	return s;
}

/* The stream is open, or `failed` to be. */
static void begin(struct session *s, bool failed)
{
	struct hub *hub = s->hub;
	bool full;

	if (!failed) {
		transport_connected(&s->transport, hub->place.socket);
		s->login.is_near = s->transport.origin != TRANSPORT_REMOTE;
		s->login.from = s->transport.ends;
		if (s->transport.origin == TRANSPORT_LOCAL &&
		    hub->options.accounts != NULL)
			s->account = accounts_learn(hub->options.accounts,
						    s->transport.fd);
	}
	hub_enter(hub);
	s->id = ++hub->threads->next_id;
	TAILQ_INSERT_TAIL(&hub->sessions.all, s, all);
	full = threads_counts(hub->threads).sessions > hub->options.max_clients;
	hub->counts.accepted += !failed;
	hub->counts.refused += !failed && full;
	hub->counts.excess += full;
	s->seen.is_excess = full;
	session_note_login(s);
	hub_leave(hub);
	if (failed) {
		session_close(s);
		return;
	}
	set_reading(s, true);
	may_grow(s);
	if (full)
		excess_begin(s);
}

void session_accept(struct hub *hub, uv_stream_t *listener)
{
	bool is_unix = uv_handle_get_type((uv_handle_t *)listener) != UV_TCP;
	struct session *s = session_new(hub, is_unix);

	if (s != NULL)
		begin(s, uv_accept(listener, &s->transport.io.stream) != 0);
}

void session_adopt(struct hub *hub, struct hub_arrival arrival)
{
	struct session *s = session_new(hub, arrival.is_unix);
	int r = -1;

	if (s != NULL && arrival.is_unix)
		r = uv_pipe_open(&s->transport.io.pipe, arrival.fd);
	else if (s != NULL)
		r = uv_tcp_open(&s->transport.io.tcp, arrival.fd);
	if (r != 0)
		close(arrival.fd);
	if (s != NULL)
		begin(s, r != 0);
}
