/*
 * sim_socket.c - connections between simulated nodes, and from clients to them.
 * See sim_wrap.h.
 *
 * A connection is a pair of sockets whose numbers differ in the last bit; a
 * node sees the number as a descriptor. Writes never block. What a node writes
 * to another is split into frames, so that each can be delayed, lost or
 * duplicated on its own. What it writes to a client arrives at once.
 */
#include "check/sim/sim_wrap.h"

#include "serve/loop/threads.h"
#include "serve/node/peer_dial.h"
#include "serve/node/peer_link.h"
#include "serve/node/peer_socket.h"
#include "serve/session/session.h"

#include <assert.h>

/* A cut link breaks after this long. */
#define CUT_BREAKS_US 1500000u
#define STALL_BREAKS_US 5000000u /* see peer_socket_set_timeout() */
#define PACKET_BYTES 16384u

struct peer_dial {
	TAILQ_ENTRY(peer_dial) next;
	struct peer_dial_events events;
	bool may_be_refused;	    /* else it waits until the peer is up */
	struct sim_node *from, *to; /* `to` is NULL if there is no such node */
	uint64_t at_us;		    /* UINT64_MAX: not started */
};

static struct sim_socket *other_end(const struct sim_socket *s)
{
	return s->net->sockets[s->fd ^ 1];
}

static struct sim_socket *socket_of(const uv_stream_t *stream)
{
	return sim_current->net->sockets[stream->u.fd];
}

static struct sim_socket *new_socket(struct sim_net *net, unsigned node)
{
	struct sim_socket *s = sim_new(sizeof(*s));

	*s = (struct sim_socket){
		.net = net, .node = node, .fd = (int)net->nsockets};
	net->sockets = sim_grow(net->sockets, &net->sockets_cap,
				net->nsockets + 1, sizeof(struct sim_socket *));
	net->sockets[net->nsockets++] = s;
	TAILQ_INSERT_TAIL(&net->nodes[node].sockets, s, open);
	return s;
}

struct sim_socket *sim_socket_connect(struct sim_node *from,
				      struct sim_node *to)
{
	struct sim_socket *s = new_socket(to->net, from->number);
	int fd = new_socket(to->net, to->number)->fd;

	sim_enter(to);
	to->hub->counts.sessions++;
	session_adopt(to->hub, (struct hub_arrival){fd, .is_unix = true});
	return s;
}

/* ---- receiving ---- */

static void wake(struct sim_socket *s)
{
	struct sim_node *n = &s->net->nodes[s->node];

	if (s->closed || s->is_ready)
		return;
	s->is_ready = true;
	TAILQ_INSERT_TAIL(&n->ready, s, ready);
	n->dirty = true;
}

void sim_socket_receive(struct sim_socket *s, struct slice bytes)
{
	if (s->closed || s->error != 0)
		return;
	if (bytes.len == 0)
		s->error = UV_EOF;
	buf_append_slice(&s->input, bytes);
	if (buf_failed(&s->input))
		abort();
	wake(s);
}

struct sim_socket *sim_socket_next_ready(struct sim_node *n)
{
	struct sim_socket *s = TAILQ_FIRST(&n->ready);

	if (s != NULL) {
		TAILQ_REMOVE(&n->ready, s, ready);
		s->is_ready = false;
	}
	return s;
}

static bool is_cut(const struct sim_socket *s)
{
	return s->net->links[other_end(s)->node][s->node].cut;
}

/* One read; the socket stays ready if that leaves something. */
static void read_socket(struct sim_socket *s)
{
	uv_stream_t *stream = s->stream;
	uv_buf_t to = {0};
	size_t n;

	if (s->input.len == 0) {
		if (s->error == 0)
			return;
		stream->flags = 0;
		stream->read_cb(stream, s->error, &to);
		return;
	}
	stream->alloc_cb((uv_handle_t *)stream, s->input.len, &to);
	n = MIN(s->input.len, to.len);
	memcpy(to.base, s->input.data, n);
	buf_consume(&s->input, n);
	if (s->input.len != 0 || s->error != 0)
		wake(s);
	stream->read_cb(stream, (ssize_t)n, &to);
}

void sim_sockets_poll(void)
{
	struct sim_socket *s;

	while ((s = sim_socket_next_ready(sim_current)) != NULL)
		if (s->stream->flags == HANDLE_ACTIVE &&
		    (!is_cut(s) || s->error == UV_ECONNRESET))
			read_socket(s);
}

/* ---- sending ---- */

static bool may_suffer(char kind)
{
	return kind == FRAME_RAFT || kind == FRAME_FETCH ||
	       kind == FRAME_CHUNK || kind == FRAME_QUORUM;
}

static void transmit_at_rate(struct sim_socket *s, struct slice bytes)
{
	const struct sim_weather *w = &s->net->weather;

	do {
		size_t n = MIN(bytes.len, PACKET_BYTES);
		uint64_t delay_us =
			sim_between(s->net, w->delay_min, w->delay_max);

		if (sim_chance(s->net, w->retransmit))
			delay_us *= 3;
		s->sent_us = MAX(s->sent_us, s->net->now_us) +
			     n * 1000 / w->bytes_per_ms;
		s->last_us = MAX(s->last_us, s->sent_us + delay_us);
		sim_deliver_at(other_end(s), slice_of(bytes.data, n),
			       s->last_us);
		bytes = slice_from(bytes, n);
	} while (bytes.len != 0);
}

static void transmit(struct sim_socket *s, struct slice bytes, bool in_order)
{
	struct sim_net *net = s->net;
	uint64_t at_us = net->now_us + sim_between(net, net->weather.delay_min,
						   net->weather.delay_max);
	size_t mtu = net->links[s->node][other_end(s)->node].mtu;

	if (s->stalled_us == 0 && mtu != 0 && bytes.len > mtu)
		s->stalled_us = net->now_us;
	if (s->stalled_us != 0 && bytes.len != 0)
		return;
	if (net->weather.bytes_per_ms != 0) {
		transmit_at_rate(s, bytes);
		return;
	}
	at_us = MAX(at_us, in_order ? s->last_us : s->handshake_us);
	if (in_order)
		s->last_us = at_us;
	sim_deliver_at(other_end(s), bytes, at_us);
}

static void send_frame(struct sim_socket *s, struct slice bytes)
{
	const struct sim_weather *w = &s->net->weather;
	char kind = bytes.data[PEER_FRAME_HEAD];

	if (!may_suffer(kind)) {
		transmit(s, bytes, true);
		if (kind >= FRAME_HELLO)
			s->handshake_us = s->last_us;
	} else if (!sim_chance(s->net, w->drop)) {
		transmit(s, bytes, !w->reorder);
		if (sim_chance(s->net, w->duplicate))
			transmit(s, bytes, !w->reorder);
	}
}

static void send_frames(struct sim_socket *s, struct slice bytes)
{
	struct slice rest, frame;

	s->net->bytes_sent += bytes.len;
	s->net->data_sent += bytes.len >= PACKET_BYTES ? bytes.len : 0;
	if (s->last_us == 0 && slice_has_prefix(bytes, slice_str(PEER_MAGIC))) {
		transmit(s, slice_str(PEER_MAGIC), true);
		bytes = slice_of(bytes.data + PEER_MAGIC_LEN,
				 bytes.len - PEER_MAGIC_LEN);
	}
	for (rest = bytes; rest.len != 0; bytes = rest) {
		/* Only the link for large requests writes parts of frames. */
		s->is_bulk = s->is_bulk || peer_next(&rest, PEER_FRAME_MAX,
						     &frame) != PEER_FRAME;
		if (s->is_bulk) {
			transmit(s, bytes, true);
			return;
		}
		send_frame(s, slice_of(bytes.data, bytes.len - rest.len));
	}
}

/* An idle server reads the request at once, or else a part of it or nothing:
 * then it finds the rest together with the next one. */
void sim_socket_send(struct sim_socket *s, struct slice bytes)
{
	struct sim_net *net = s->net;
	struct sim_socket *to = other_end(s);
	struct sim_node *n = &net->nodes[to->node];
	bool polls = !n->paused && n->busy_us <= net->now_us &&
		     n->loop.due_us > net->now_us + 1;
	size_t first = polls ? bytes.len : 0;

	assert(n->up);
	if (net->weather.split && polls)
		first = sim_draw(net, 2) == 0 ? 0 : sim_draw(net, bytes.len);
	if (first != 0) {
		sim_socket_receive(to, slice_of(bytes.data, first));
		sim_enter(n);
		sim_sockets_poll();
	}
	if (first != bytes.len)
		sim_socket_receive(
			to, slice_of(bytes.data + first, bytes.len - first));
}

/* ---- ending ---- */

void sim_socket_close(struct sim_socket *s)
{
	struct sim_node *n = &s->net->nodes[s->node];

	assert(!s->closed);
	s->closed = true;
	TAILQ_REMOVE(&n->sockets, s, open);
	if (s->is_ready)
		TAILQ_REMOVE(&n->ready, s, ready);
	buf_release(&s->input);
	if (other_end(s)->node == 0)
		sim_socket_receive(other_end(s), slice_of(NULL, 0));
	else if (s->error == 0 || s->error == UV_EOF)
		transmit(s, slice_of(NULL, 0), true);
}

/* What has arrived over a cut link has not arrived yet, and is lost. */
static void reset(struct sim_socket *s)
{
	if (is_cut(s))
		buf_clear(&s->input);
	s->error = UV_ECONNRESET;
	wake(s);
}

void sim_break_link(struct sim_net *net, unsigned a, unsigned b)
{
	struct sim_socket *s;

	TAILQ_FOREACH (s, &net->nodes[a].sockets, open)
		if (other_end(s)->node == b) {
			reset(s);
			reset(other_end(s));
		}
}

void sim_heal(struct sim_net *net)
{
	struct sim_socket *s;

	for (unsigned i = 1; i <= net->options.nodes; i++)
		TAILQ_FOREACH (s, &net->nodes[i].sockets, open)
			if (is_cut(s))
				wake(s);
	memset(net->links, 0, sizeof(net->links));
}

/* ---- libuv's streams ---- */

WRAP(int, uv_pipe_init, uv_loop_t *loop, uv_pipe_t *pipe, int ipc)
{
	assert(ipc == 0);
	sim_handle_init(loop, pipe, UV_NAMED_PIPE);
	return 0;
}

WRAP(int, uv_tcp_init, uv_loop_t *loop, uv_tcp_t *tcp)
{
	sim_handle_init(loop, tcp, UV_TCP);
	return 0;
}

static int open_stream(uv_stream_t *stream, int fd)
{
	stream->u.fd = fd;
	socket_of(stream)->stream = stream;
	return 0;
}

WRAP(int, uv_pipe_open, uv_pipe_t *pipe, uv_file fd)
{
	return open_stream((uv_stream_t *)pipe, fd);
}

WRAP(int, uv_tcp_open, uv_tcp_t *tcp, uv_os_sock_t fd)
{
	return open_stream((uv_stream_t *)tcp, fd);
}

WRAP(int, uv_tcp_nodelay, uv_tcp_t *tcp, int on)
{
	assert(tcp->type == UV_TCP && on);
	return 0;
}

/* Keeps the server from making system calls with it. */
WRAP(int, uv_fileno, const uv_handle_t *handle, uv_os_fd_t *fd)
{
	(void)handle;
	*fd = -1;
	return UV_EBADF;
}

WRAP(bool, peer_socket_is_stalled, const uv_handle_t *socket)
{
	struct sim_socket *s = socket_of((const uv_stream_t *)socket);

	if (s->stalled_us != 0 &&
	    s->net->now_us >= s->stalled_us + STALL_BREAKS_US) {
		reset(s);
		reset(other_end(s));
	}
	return s->stalled_us != 0;
}

WRAP(int, uv_read_start, uv_stream_t *stream, uv_alloc_cb alloc, uv_read_cb fn)
{
	struct sim_socket *s = socket_of(stream);

	stream->flags |= HANDLE_ACTIVE;
	stream->alloc_cb = alloc;
	stream->read_cb = fn;
	if (s->input.len != 0 || s->error != 0)
		wake(s);
	return 0;
}

WRAP(int, uv_read_stop, uv_stream_t *stream)
{
	stream->flags &= HANDLE_CLOSING;
	return 0;
}

WRAP(int, uv_try_write, uv_stream_t *stream, const uv_buf_t bufs[], unsigned n)
{
	struct sim_socket *s = socket_of(stream);
	struct slice bytes = slice_of(bufs->base, bufs->len);

	assert(n == 1 && bytes.len != 0);
	if (s->error == UV_ECONNRESET)
		return UV_EPIPE;
	if (other_end(s)->node == 0)
		sim_socket_receive(other_end(s), bytes);
	else
		send_frames(s, bytes);
	return (int)bytes.len;
}

/* Frames are checked when the coordinator sends them, because its state may
 * change before they are written. */
static void check_frame(const struct peer_link *link, struct slice head,
			struct slice body)
{
	struct sim_node *from = sim_current;
	struct sim_node *to = sim_find(from->net, peer_link_member(link)->name);

	if (from->up && to != NULL) {
		if (from->volume == NULL) {
			sim_promise(from, head);
			sim_check_tags(from, to, head, body);
		}
	}
}

WRAP(bool, peer_link_send, struct peer_link *link, struct slice head,
     struct slice body)
{
	check_frame(link, head, body);
	return __real_peer_link_send(link, head, body);
}

WRAP(bool, peer_link_send_large, struct peer_link *link, struct slice head,
     struct slice body, struct request_owner *owner)
{
	check_frame(link, head, body);
	return __real_peer_link_send_large(link, head, body, owner);
}

/* ---- dialling: it waits until the other node can be reached ---- */

WRAP(struct peer_dial *, peer_dial_new, uv_loop_t *loop, const char *address,
     const struct peer_dial_events *events)
{
	struct sim_net *net = sim_current->net;
	struct peer_dial *d = sim_new(sizeof(*d));

	(void)loop;
	*d = (struct peer_dial){
		.events = *events, .from = sim_current, .at_us = UINT64_MAX};
	/* A node has its port on every host, so its address can be updated. */
	for (unsigned i = 1; i <= net->options.nodes; i++)
		if (strcmp(strrchr(net->nodes[i].address, ':'),
			   strrchr(address, ':')) == 0)
			d->to = &net->nodes[i];
	TAILQ_INSERT_TAIL(&net->dials, d, next);
	return d;
}

WRAP(void, peer_dial_start, struct peer_dial *d, uint64_t delay_ms)
{
	d->may_be_refused = delay_ms < 4;
	d->at_us = d->from->net->now_us + delay_ms * 1000;
}

WRAP(void, peer_dial_demote, struct peer_dial *d)
{
	(void)d;
}

WRAP(void, peer_dial_close, struct peer_dial *d)
{
	TAILQ_REMOVE(&d->from->net->dials, d, next);
	free(d);
}

static bool gets_answer(const struct sim_net *net, const struct peer_dial *d)
{
	uint64_t trip_us = 2 * (uint64_t)net->weather.delay_min;

	return d->at_us <= net->now_us && d->to != NULL &&
	       (d->to->up ? !d->to->paused
			  : d->may_be_refused &&
				    d->at_us + trip_us <= net->now_us) &&
	       !d->from->paused &&
	       !net->links[d->from->number][d->to->number].cut &&
	       !net->links[d->to->number][d->from->number].cut;
}

void sim_sockets_tick(struct sim_net *net)
{
	struct peer_dial *d;

	for (unsigned a = 1; a <= net->options.nodes; a++)
		for (unsigned b = 1; b <= net->options.nodes; b++)
			if (net->links[a][b].cut &&
			    net->links[a][b].cut_us + CUT_BREAKS_US <=
				    net->now_us)
				sim_break_link(net, a, b);
	TAILQ_FOREACH (d, &net->dials, next) {
		union inet_address to = {.v4.sin_family = AF_INET};
		int fd;

		if (!gets_answer(net, d))
			continue;
		d->at_us = UINT64_MAX;
		if (!d->to->up) {
			sim_enter(d->from);
			d->events.failed(d->events.arg, "connection refused",
					 true);
			return; /* that may have closed dials */
		}
		fd = sim_socket_connect(d->from, d->to)->fd;
		to.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK); /* no TLS */
		sim_enter(d->from);
		d->events.connected(d->events.arg, fd, &to);
	}
}
