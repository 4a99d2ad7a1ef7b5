/*
 * peer_link.c - see peer_link.h. Each attempt has a socket of its own, `conn`,
 * which frees itself when it is closed.
 *
 * The node that dials decides whether the connection is encrypted, by where it
 * leads. So nobody between the two can talk them out of it.
 */
#include "serve/node/peer_link.h"

#include "base/algo/backoff.h"
#include "base/bytes.h"
#include "base/err.h"
#include "serve/node/peer_dial.h"
#include "serve/node/peer_socket.h"
#include "tls/tls.h"
#include "txn/request.h"

#include <bsd/stdlib.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

/* Nodes that start together begin to listen within milliseconds. */
#define BACKOFF_FIRST_MS 4u
#define BACKOFF_MIN_MS 50u
#define BACKOFF_MAX_MS 1000u
/* A lost link is dialled again at once, to see whether the peer has died, but
 * only once in this time. Refusals of the attempts that begin within it are
 * reported, however long they take to arrive. */
#define PROBE_MS 250u

/* From connecting to the end of the handshake. */
#define SHAKE_TIMEOUT_MS 5000u

#define READ_MIN ((size_t)256 << 10)
#define BUFFER_KEEP ((size_t)1 << 20)

/* Of a large frame, so much is encrypted and sent in one iteration. */
#define PART_BYTES ((size_t)1 << 20)

struct large_frame {
	STAILQ_ENTRY(large_frame) next;
	struct request_owner *owner;
	struct slice body; /* what is left of it */
	size_t head_len;   /* with the frame's length; 0: it was sent */
	char head[];
};

struct conn {
	uv_tcp_t tcp;
	uv_write_t write;
	struct peer_link *link; /* NULL: given up */
	struct peer_shake shake;
	struct tls *tls;      /* NULL: not encrypted */
	struct buf encrypted; /* as it was received */
	struct buf in, out, sending;
	size_t unsent; /* of `sending`, when peer_link_moves() was called */
	bool shaking, up, writing;
};

struct peer_link {
	uv_loop_t *loop;
	struct member to;
	struct peer_link_events events;
	uv_timer_t timer; /* to send more, or to give up */
	struct peer_dial *dial;
	struct conn *conn; /* NULL: none now */
	STAILQ_HEAD(, large_frame) large;
	struct backoff backoff;
	uint64_t dial_ms, probe_ends_ms;
	char complaint[ERR_TEXT_MAX]; /* the last one */
};

static void complain(struct peer_link *link, const char *why)
{
	if (link->events.log == NULL || strcmp(link->complaint, why) == 0)
		return;
	snprintf(link->complaint, sizeof(link->complaint), "%s", why);
	log_printf(link->events.log, link->events.arg,
		   "no link to '%s' at %s: %s", link->to.name, link->to.address,
		   why);
}

static void on_conn_closed(uv_handle_t *handle)
{
	struct conn *conn = handle->data;

	peer_shake_release(&conn->shake);
	tls_free(conn->tls);
	buf_release(&conn->encrypted);
	buf_release(&conn->in);
	buf_release(&conn->out);
	buf_release(&conn->sending);
	free(conn);
}

static void drop_conn(struct peer_link *link)
{
	struct conn *conn = link->conn;

	if (conn == NULL)
		return;
	link->conn = NULL;
	conn->link = NULL;
	uv_close((uv_handle_t *)&conn->tcp, on_conn_closed);
}

static void drop_large(struct peer_link *link)
{
	struct large_frame *f = STAILQ_FIRST(&link->large);

	STAILQ_REMOVE_HEAD(&link->large, next);
	request_owner_drop(f->owner);
	free(f);
}

/* Half of the pause at least, so that nodes that lost each other at one time
 * do not come back all at once. */
static void dial_later(struct peer_link *link)
{
	unsigned half = backoff_next(&link->backoff) / 2;
	unsigned pause_ms = half + arc4random_uniform(half + 1);

	uv_timer_stop(&link->timer);
	link->dial_ms = uv_now(link->loop) + pause_ms;
	peer_dial_start(link->dial, pause_ms);
}

/* The attempt, or what was up, has come to an end. */
static void give_up(struct peer_link *link, const char *why)
{
	bool loses = peer_link_is_up(link) || !STAILQ_EMPTY(&link->large);
	bool probes = peer_link_is_up(link) &&
		      uv_now(link->loop) >= link->probe_ends_ms;

	while (!STAILQ_EMPTY(&link->large))
		drop_large(link);
	if (link->conn != NULL && !link->conn->up)
		peer_dial_demote(link->dial);
	drop_conn(link);
	complain(link, why);
	if (probes) {
		link->probe_ends_ms = uv_now(link->loop) + PROBE_MS;
		link->backoff.next_ms = 1;
	}
	dial_later(link);
	if (loses)
		link->events.lost(link->events.arg, link);
}

static void on_timeout(uv_timer_t *timer)
{
	give_up(timer->data, "timed out");
}

/* ---- sending ---- */

static void on_more(uv_timer_t *timer)
{
	peer_link_flush(timer->data);
}

static void on_written(uv_write_t *req, int status)
{
	struct conn *conn = req->data;

	conn->writing = false;
	buf_clear(&conn->sending);
	buf_trim(&conn->sending, BUFFER_KEEP);
	if (conn->link == NULL)
		return;
	if (status < 0)
		give_up(conn->link, uv_strerror(status));
	else if (STAILQ_EMPTY(&conn->link->large))
		peer_link_flush(conn->link);
	else /* libuv may call back for one write after another */
		uv_timer_start(&conn->link->timer, on_more, 1, 0);
}

/* The kernel took only `sent` bytes: the rest goes when it has room. */
static int send_later(struct conn *conn, struct buf *out, size_t sent)
{
	struct buf swap = conn->sending;
	uv_buf_t rest;

	conn->sending = *out;
	*out = swap;
	rest.base = conn->sending.data + sent;
	rest.len = conn->sending.len - sent;
	conn->write.data = conn;
	conn->writing = true;
	return uv_write(&conn->write, (uv_stream_t *)&conn->tcp, &rest, 1,
			on_written);
}

/* What is to be sent. Nothing can be said before the two sides of TLS have
 * agreed; if that fails for want of memory, so has the buffer. */
static struct buf *encrypt(struct conn *conn)
{
	if (tls_is_ready(conn->tls) && conn->out.len != 0 &&
	    !buf_failed(&conn->out)) {
		(void)tls_send(conn->tls, buf_slice(&conn->out));
		buf_clear(&conn->out);
		buf_trim(&conn->out, BUFFER_KEEP);
	}
	return tls_output(conn->tls);
}

static void add_part(struct peer_link *link, struct buf *out)
{
	struct large_frame *f = STAILQ_FIRST(&link->large);
	size_t n = f->body.len < PART_BYTES ? f->body.len : PART_BYTES;

	buf_append(out, f->head, f->head_len);
	buf_append(out, f->body.data, n);
	f->head_len = 0;
	f->body = slice_of(f->body.data + n, f->body.len - n);
	if (f->body.len == 0)
		drop_large(link);
	/* The kernel may take it at once, and then nothing wakes the loop. */
	uv_timer_start(&link->timer, on_more, 1, 0);
}

void peer_link_flush(struct peer_link *link)
{
	struct conn *conn = link->conn;
	struct buf *out;
	uv_buf_t all;
	int n;

	if (conn == NULL || conn->writing)
		return;
	if (conn->up && !STAILQ_EMPTY(&link->large))
		add_part(link, &conn->out);
	out = conn->tls != NULL ? encrypt(conn) : &conn->out;
	if (buf_failed(&conn->out) || buf_failed(out)) {
		give_up(link, "out of memory");
		return;
	}
	if (out->len == 0)
		return;
	all.base = out->data;
	all.len = out->len;
	n = uv_try_write((uv_stream_t *)&conn->tcp, &all, 1);
	if (n == UV_EAGAIN)
		n = 0;
	if (n >= 0 && (size_t)n < out->len)
		n = send_later(conn, out, (size_t)n);
	else if (n >= 0)
		buf_clear(out);
	if (n < 0)
		give_up(link, uv_strerror(n));
	else if (!conn->writing)
		buf_trim(out, BUFFER_KEEP);
}

bool peer_link_moves(struct peer_link *link)
{
	struct conn *conn = link->conn;
	size_t unsent, before;

	if (conn == NULL)
		return false;
	unsent = conn->writing ? uv_stream_get_write_queue_size(
					 (uv_stream_t *)&conn->tcp)
			       : 0;
	before = conn->unsent;
	conn->unsent = unsent;
	return unsent < before;
}

bool peer_link_has_large(const struct peer_link *link)
{
	return !STAILQ_EMPTY(&link->large);
}

bool peer_link_is_up(const struct peer_link *link)
{
	return link->conn != NULL && link->conn->up;
}

size_t peer_link_queued(const struct peer_link *link)
{
	const struct conn *conn = link->conn;
	size_t n = conn != NULL ? conn->out.len + conn->sending.len : 0;
	const struct large_frame *f;

	STAILQ_FOREACH (f, &link->large, next)
		n += f->body.len;
	return n;
}

bool peer_link_send(struct peer_link *link, struct slice head,
		    struct slice body)
{
	struct conn *conn = link->conn;

	if (conn == NULL || !conn->up || head.len + body.len > PEER_FRAME_MAX ||
	    conn->out.len + conn->sending.len > PEER_LINK_QUEUE_MAX)
		return false;
	peer_frame_write(&conn->out, head, body);
	return true;
}

bool peer_link_send_large(struct peer_link *link, struct slice head,
			  struct slice body, struct request_owner *owner)
{
	struct large_frame *f;

	if (head.len + body.len > PEER_FRAME_MAX)
		return false;
	f = malloc(sizeof(*f) + PEER_FRAME_HEAD + head.len);
	if (f == NULL)
		return false;
	f->owner = owner;
	owner->refs++;
	f->body = body;
	f->head_len = PEER_FRAME_HEAD + head.len;
	put_le32(f->head, (uint32_t)(head.len + body.len));
	memcpy(f->head + PEER_FRAME_HEAD, head.data, head.len);
	STAILQ_INSERT_TAIL(&link->large, f, next);
	if (peer_link_is_up(link))
		uv_timer_start(&link->timer, on_more, 0, 0);
	return true;
}

/* ---- receiving ---- */

static void handshake(struct peer_link *link, struct slice *input)
{
	struct conn *conn = link->conn;
	uint64_t term;
	bool removed;

	switch (peer_shake_feed(&conn->shake, input, &conn->out)) {
	case SHAKE_MORE:
		break;
	case SHAKE_FAILED:
		removed = conn->shake.removed;
		term = conn->shake.other.term;
		give_up(link, err_text());
		if (removed)
			link->events.removed(link->events.arg, link, term);
		return;
	case SHAKE_DONE:
		conn->shaking = false;
		conn->up = true;
		link->backoff.next_ms = BACKOFF_MIN_MS;
		link->complaint[0] = '\0';
		uv_timer_stop(&link->timer);
		break;
	}
	peer_link_flush(link);
}

static void handle_input(struct peer_link *link, struct slice *input)
{
	struct conn *conn = link->conn;
	struct slice frame;

	if (conn->shaking)
		handshake(link, input);
	while (link->conn == conn && conn->up) {
		switch (peer_next(input, PEER_FRAME_MAX, &frame)) {
		case PEER_MORE:
			return;
		case PEER_BAD:
			give_up(link, "received an invalid frame");
			return;
		case PEER_FRAME:
			link->events.frame(link->events.arg, link, frame);
			break;
		}
	}
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct conn *conn = handle->data;
	struct buf *in = conn->tls != NULL ? &conn->encrypted : &conn->in;

	(void)suggested;
	buf->base = buf_reserve(in, READ_MIN);
	buf->len = buf->base != NULL ? in->cap - in->len : 0;
}

/* False: the connection is given up. */
static bool decrypt(struct conn *conn, struct slice bytes)
{
	if (tls_receive(conn->tls, bytes, &conn->in) != 0) {
		give_up(conn->link, err_text());
		return false;
	}
	peer_link_flush(conn->link);
	return conn->link != NULL;
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct conn *conn = stream->data;
	struct slice input;

	if (conn->link == NULL || n == 0)
		return;
	if (n < 0) {
		give_up(conn->link, n == UV_EOF
					    ? "connection closed by the peer"
					    : uv_strerror((int)n));
		return;
	}
	if (conn->tls == NULL)
		buf_advance(&conn->in, (size_t)n);
	else if (!decrypt(conn, slice_of(buf->base, (size_t)n)))
		return;
	input = buf_slice(&conn->in);
	handle_input(conn->link, &input);
	buf_consume(&conn->in, conn->in.len - input.len);
	if (conn->in.len == 0)
		buf_trim(&conn->in, BUFFER_KEEP);
}

/* ---- dialling ---- */

static void begin_handshake(struct peer_link *link, bool encrypted)
{
	struct conn *conn = link->conn;

	uv_tcp_nodelay(&conn->tcp, 1);
	peer_socket_set_timeout((uv_handle_t *)&conn->tcp);
	if (encrypted &&
	    tls_connect_shared(&conn->tls, link->events.secret) != 0) {
		give_up(link, err_text());
		return;
	}
	conn->shaking = true;
	peer_shake_dial(&conn->shake, link->events.shake,
			link->events.shake_arg, link->to.name, &conn->out);
	if (uv_read_start((uv_stream_t *)&conn->tcp, on_alloc, on_read) != 0)
		give_up(link, "out of memory");
	else
		peer_link_flush(link);
}

static void on_connected(void *arg, int fd, const union inet_address *to)
{
	struct peer_link *link = arg;
	struct conn *conn = calloc(1, sizeof(*conn));
	int r = conn != NULL ? uv_tcp_init(link->loop, &conn->tcp) : UV_ENOMEM;

	if (r == 0) {
		conn->link = link;
		conn->tcp.data = conn;
		link->conn = conn;
		r = uv_tcp_open(&conn->tcp, fd);
	} else {
		free(conn);
	}
	if (r != 0) {
		close(fd);
		give_up(link, uv_strerror(r));
		return;
	}
	uv_timer_start(&link->timer, on_timeout, SHAKE_TIMEOUT_MS, 0);
	/* Nobody can listen to what stays on this machine. */
	begin_handshake(link, !inet_is_loopback(to));
}

static void on_resolved(void *arg, const struct inet_list *addresses)
{
	struct peer_link *link = arg;

	link->events.resolved(link->events.arg, link, addresses);
}

static void on_dial_failed(void *arg, const char *why, bool refused)
{
	struct peer_link *link = arg;

	if (refused && link->dial_ms < link->probe_ends_ms)
		link->events.refused(link->events.arg, link);
	give_up(link, why);
}

static void on_link_closed(uv_handle_t *handle)
{
	free(handle->data);
}

struct peer_link *peer_link_new(uv_loop_t *loop, const struct member *to,
				const struct peer_link_events *events)
{
	struct peer_link *link = calloc(1, sizeof(*link));
	const struct peer_dial_events dial_events = {
		.resolved = on_resolved,
		.connected = on_connected,
		.failed = on_dial_failed,
		.arg = link,
	};

	if (link == NULL)
		return NULL;
	link->dial = peer_dial_new(loop, to->address, &dial_events);
	if (link->dial == NULL) {
		free(link);
		return NULL;
	}
	link->loop = loop;
	link->to = *to;
	link->events = *events;
	link->backoff = (struct backoff){BACKOFF_FIRST_MS, BACKOFF_MAX_MS};
	if (events->redial_ms != 0)
		link->backoff.max_ms = events->redial_ms;
	STAILQ_INIT(&link->large);
	uv_timer_init(loop, &link->timer);
	link->timer.data = link;
	peer_dial_start(link->dial, 0);
	return link;
}

struct peer_link *peer_link_clone(const struct peer_link *link)
{
	struct peer_link_events events = link->events;

	events.log = NULL;
	return peer_link_new(link->loop, &link->to, &events);
}

bool peer_link_is_stalled(const struct peer_link *link)
{
	return link->conn != NULL &&
	       peer_socket_is_stalled((uv_handle_t *)&link->conn->tcp);
}

void peer_link_hurry(struct peer_link *link)
{
	if (link->conn == NULL)
		peer_dial_start(link->dial, BACKOFF_FIRST_MS);
	else if (peer_link_is_stalled(link))
		uv_timer_start(&link->timer, on_timeout, 0, 0);
}

const struct member *peer_link_member(const struct peer_link *link)
{
	return &link->to;
}

void peer_link_close(struct peer_link *link)
{
	while (!STAILQ_EMPTY(&link->large))
		drop_large(link);
	drop_conn(link);
	peer_dial_close(link->dial);
	uv_close((uv_handle_t *)&link->timer, on_link_closed);
}
