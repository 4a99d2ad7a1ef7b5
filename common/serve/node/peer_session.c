/*
 * peer_session.c - see peer_session.h.
 *
 * The tag of a forwarded request is the head of the frame that it came in, and
 * behind it what its own protocol needs to answer: of a JSON request its id,
 * and of joined RESP writes the IDs of their other frames.
 */
#include "serve/node/peer_session.h"

#include "base/bytes.h"
#include "base/err.h"
#include "coord/primary/primary_requests.h"
#include "peer/peer.h"
#include "proto/json/json.h"
#include "proto/resp/receipt.h"
#include "proto/resp/resp.h"
#include "proto/resp/resp_reply.h"
#include "proto/resp/resp_wait.h"
#include "serve/node/node.h"
#include "txn/rights.h"

#include <stdlib.h>

/* A longer JSON request is parsed on another thread. */
#define AT_ONCE_MAX ((size_t)1 << 20)
/* A longer masterless frame is not copied. */
#define COPIED_MAX ((size_t)4 << 20)

struct peer_session {
	struct node *node; /* NULL: this server is in no cluster */
	struct parser *parser;
	uint64_t id;
	struct node_handshake handshake;
	struct node_inbound inbound;
	struct peer_shake shake;
	bool trusted;	/* the handshake has succeeded */
	size_t waiting; /* bytes of a frame that is not all there */
	struct resp_conn *resp[FORWARD_RESP3 + 1]; /* NULL: not needed yet */
	struct resp_conn *joins; /* the one whose writes were joined last */
	struct buf tag, out;
	struct rights *rights; /* of the last limited request; NULL: none yet */
};

static void *open_session(struct parser *parser, uint64_t id)
{
	struct peer_session *p = calloc(1, sizeof(*p));

	if (p == NULL)
		return NULL;
	p->node = parser->node;
	p->parser = parser;
	p->id = id;
	if (p->node != NULL) {
		peer_shake_listen(&p->shake, node_shake_ops(), p->node);
		node_begin_handshake(p->node, &p->handshake, id);
	}
	return p;
}

void peer_session_set_socket(void *own, const uv_handle_t *socket)
{
	((struct peer_session *)own)->inbound.socket = socket;
}

static size_t pause_session(void *own)
{
	struct peer_session *p = own;

	arena_empty(p->parser->json);
	return 0;
}

static void close_session(void *own)
{
	struct peer_session *p = own;

	node_end_handshake(p->node, &p->handshake);
	node_remove_inbound(&p->inbound);
	peer_shake_release(&p->shake);
	for (unsigned i = FORWARD_RESP2; i <= FORWARD_RESP3; i++)
		if (p->resp[i] != NULL)
			protocol_resp.close(p->resp[i]);
	buf_release(&p->tag);
	buf_release(&p->out);
	rights_free(p->rights);
	free(p);
}

/* ---- the handshake ---- */

static enum feed_result feed_shake(struct peer_session *p, struct feed *feed)
{
	struct slice input = feed->input;
	enum peer_shake_state state;

	buf_clear(&p->out);
	if (p->node == NULL) {
		peer_refusal_write(&p->out, KV_EPERM,
				   "this server is not a cluster node");
		feed->reply = buf_slice(&p->out);
		return FEED_LAST;
	}
	state = peer_shake_feed(&p->shake, &input, &p->out);
	feed->used = feed->input.len - input.len;
	feed->reply = buf_slice(&p->out);
	if (state == SHAKE_FAILED) {
		node_refused(p->node,
			     p->shake.has_hello ? &p->shake.other : NULL,
			     err_text());
		return FEED_LAST;
	}
	if (state == SHAKE_DONE) {
		p->trusted = true;
		node_add_inbound(p->node, &p->inbound, p->id,
				 p->shake.other.name);
		node_end_handshake(p->node, &p->handshake);
	}
	if (feed->reply.len != 0)
		return FEED_REPLY;
	return feed->used != 0 ? FEED_NOTHING : FEED_MORE;
}

/* ---- replies ---- */

static void peer_length_write(struct buf *out, uint64_t length)
{
	char bytes[8];

	put_le64(bytes, length);
	buf_append(out, bytes, sizeof(bytes));
}

/* See FRAME_FORWARDED. */
static void write_message(struct buf *out, const struct reply *reply)
{
	buf_append_str(out, reply->message != NULL ? reply->message
						   : kv_strerror(reply->code));
	if (cause_name(reply->cause) != NULL) {
		buf_append_char(out, '\0');
		buf_append_char(out, (char)reply->cause);
	} else if (reply->op == OP_BULK_SET && reply->code == KV_ECONDITION) {
		buf_append_char(out, '\0');
		peer_length_write(out, reply->count);
	}
}

/* `asked` is the head of the frame that the request came in. */
static void write_payload(struct buf *out, const struct reply *reply,
			  const struct frame *asked, uint64_t now_ms)
{
	size_t mark = out->len;

	if (reply->code != 0)
		write_message(out, reply);
	else if (reply->encoded.data != NULL)
		buf_append_slice(out, reply->encoded);
	else if (asked->forward.protocol == FORWARD_LENGTH)
		peer_length_write(out, reply->version);
	else if (asked->forward.protocol == FORWARD_JSON)
		json_reply_write(out, reply, asked->body, now_ms);
	else
		buf_append_slice(out, reply->raw);
	if (reply->op == OP_COMMAND && reply->code == 0 && reply->wrote &&
	    !wait_report_read(slice_from(buf_slice(out), mark),
			      &(struct wait_report){0}))
		receipt_set_version(out, mark, reply->version);
}

/* False: it is too large, and nothing was written. */
static bool write_frame(struct buf *out, const struct reply *reply,
			const struct frame *asked, uint64_t now_ms)
{
	struct frame answer = {.kind = FRAME_FORWARDED};
	size_t mark = out->len, len;
	char head[FRAME_HEAD_MAX];

	answer.forwarded.id = asked->forward.id;
	answer.forwarded.code = (uint64_t)reply->code;
	peer_frame_write(out, frame_head(&answer, head), slice_of(NULL, 0));
	write_payload(out, reply, asked, now_ms);
	if (buf_failed(out))
		return true;
	len = out->len - mark - PEER_FRAME_HEAD;
	if (len > PEER_FRAME_MAX)
		out->len = mark;
	else
		put_le32(out->data + mark, (uint32_t)len);
	return len <= PEER_FRAME_MAX;
}

/* A frame for each command: with its part of the reply, or with the error. */
static void write_joined(struct buf *out, const struct reply *reply,
			 struct frame *asked)
{
	struct slice ids = asked->body, rest = reply->raw;
	struct reply one = {.code = reply->code, .message = reply->message};

	for (;; ids = slice_from(ids, 8)) {
		ssize_t len = resp_reply_take(rest, &(struct resp_reply){0});

		out->failed |= reply->code == 0 && len <= 0; /* no memory */
		one.raw = slice_of(rest.data, len > 0 ? (size_t)len : 0);
		rest = slice_from(rest, one.raw.len);
		(void)write_frame(out, &one, asked, 0);
		if (ids.len == 0)
			break;
		asked->forward.id = get_le64(ids.data);
	}
}

static void write_reply(struct buf *out, const struct reply *reply,
			struct slice tag, uint64_t now_ms)
{
	static const struct reply too_large = {
		.code = KV_ETOOBIG,
		.message = "the reply is too large to forward; request less "
			   "data or connect to the leader"};
	struct frame asked = {0};

	(void)frame_read(tag, &asked);
	if (asked.forward.protocol != FORWARD_JSON && asked.body.len != 0)
		write_joined(out, reply, &asked);
	else if (!write_frame(out, reply, &asked, now_ms))
		(void)write_frame(out, &too_large, &asked, 0);
}

static void write_error(struct buf *out, int code, const char *message,
			struct slice tag)
{
	struct reply reply = {.code = code, .message = message};

	/* Refused before there was a request. */
	if (tag.len == 0)
		peer_refusal_write(out, code, message);
	else
		write_reply(out, &reply, tag, 0);
}

void peer_session_write_ticket(struct buf *out, uint64_t ticket)
{
	const struct frame frame = {.kind = FRAME_TICKET, .ticket = ticket};
	char head[FRAME_HEAD_MAX];

	peer_frame_write(out, frame_head(&frame, head), frame.body);
}

/* ---- forwarded requests ---- */

static enum feed_result parse_resp(struct peer_session *p,
				   enum forward_protocol protocol,
				   struct slice bytes, struct feed *feed)
{
	struct resp_conn **conn = &p->resp[protocol];
	enum feed_result result = FEED_ERROR;

	if (*conn == NULL)
		*conn = resp_open_forwarded(p->parser, p->id, protocol);
	if (*conn != NULL)
		result = resp_feed_forwarded(*conn, bytes, feed);
	feed->tag = slice_of(NULL, 0);
	if (result == FEED_REQUEST || result == FEED_REPLY)
		return result;
	feed->code = *conn == NULL
			     ? err_set(KV_ENOMEM, "out of memory")
			     : err_set(KV_EDATA, "invalid forwarded command");
	return FEED_ERROR;
}

/* The other node has seen who asks; many requests in a row are one user's. */
static int take_rights(struct peer_session *p, struct slice *bytes,
		       uint64_t *protocol)
{
	struct rights *rights;
	struct slice text;
	int r;

	if (!frame_take_rights(bytes, protocol, &text))
		return err_set(KV_EDATA, "truncated forwarded request");
	if (p->rights != NULL && slice_eq(p->rights->text, text))
		return 0;
	r = rights_new(&rights, text);
	if (r != 0)
		return r;
	rights_free(p->rights);
	p->rights = rights;
	return 0;
}

/* Takes the rights off `asked`. */
static enum feed_result parse_forwarded(struct peer_session *p,
					struct frame *asked, struct feed *feed)
{
	uint64_t *protocol = &asked->forward.protocol;
	enum feed_result result = FEED_ERROR;
	bool limited = *protocol == FORWARD_LIMITED;

	feed->code = limited ? take_rights(p, &asked->body, protocol) : 0;
	feed->rights = limited ? p->rights : NULL;
	feed->request = (struct request){0};
	feed->tag = slice_of(NULL, 0);
	feed->count = 1;
	if (feed->code != 0)
		return FEED_ERROR;
	if (*protocol == FORWARD_RESP2 || *protocol == FORWARD_RESP3) {
		result = parse_resp(p, (enum forward_protocol) * protocol,
				    asked->body, feed);
	} else if (*protocol == FORWARD_LENGTH) {
		feed->request.op = OP_PING;
		result = FEED_REQUEST;
	} else if (*protocol != FORWARD_JSON) {
		feed->code = err_set(
			KV_EDATA, "forwarded request uses an unknown protocol");
	} else if (asked->body.len > AT_ONCE_MAX) {
		result = FEED_LARGE;
	} else {
		feed->code = json_request_parse(p->parser->json, asked->body,
						feed->now_ms, &feed->request,
						&feed->tag);
		result = feed->code == 0 ? FEED_REQUEST : FEED_ERROR;
	}
	feed->request.source.from_peer = true;
	return result;
}

/* Joins the writes in the next frames to the request, while they are of the
 * same client. `first` is its frame, with only the fence and rights as the
 * body.
 */
static void join_frames(struct peer_session *p, const struct frame *first,
			struct feed *feed)
{
	struct slice input = slice_from(feed->input, feed->used), bytes;
	struct frame next;
	char id[8];

	while (peer_next(&input, PEER_FRAME_MAX, &bytes) == PEER_FRAME &&
	       bytes.data[0] == FRAME_FORWARD && frame_read(bytes, &next) &&
	       (next.forward.id ^ first->forward.id) >> FORWARD_STREAM_SHIFT ==
		       0 &&
	       next.forward.protocol == first->forward.protocol &&
	       slice_has_prefix(next.body, first->body) &&
	       resp_join_forwarded(p->joins,
				   slice_from(next.body, first->body.len),
				   feed)) {
		put_le64(id, next.forward.id);
		buf_append(&p->tag, id, sizeof(id));
		feed->used = feed->input.len - input.len;
	}
}

static enum feed_result feed_forward(struct peer_session *p,
				     struct frame *asked, struct feed *feed)
{
	uint64_t stream = p->id << STREAM_BITS |
			  asked->forward.id >> FORWARD_STREAM_SHIFT;
	struct frame wrapper = *asked;
	const struct request_fence fence = fence_unwrap(asked);
	enum feed_result result;
	char head[FRAME_HEAD_MAX];

	if (asked->forward.protocol == FORWARD_HANG_UP) {
		coord_hang_up(&node_replica(p->node)->coord, stream);
		return FEED_NOTHING;
	}
	result = parse_forwarded(p, asked, feed);
	feed->request.source.stream = stream;
	feed->request.source.fence = fence;
	buf_clear(&p->tag);
	buf_append_slice(&p->tag, frame_head(asked, head));
	buf_append_slice(&p->tag, feed->tag);
	if (result == FEED_REQUEST && feed->request.op == OP_COMMAND) {
		p->joins = p->resp[asked->forward.protocol];
		wrapper.body.len -= asked->body.len;
		if (resp_begin_writes(p->joins, feed))
			join_frames(p, &wrapper, feed);
	}
	if (buf_failed(&p->tag))
		return FEED_CLOSE;
	feed->tag = buf_slice(&p->tag);
	if (result == FEED_REPLY) {
		buf_clear(&p->out);
		write_reply(
			&p->out,
			&(struct reply){.op = OP_COMMAND, .raw = feed->reply},
			feed->tag, feed->now_ms);
		feed->reply = buf_slice(&p->out);
	}
	return result;
}

/* The rest of feed_forward(), for a large JSON request. */
static enum feed_result read_large(struct arena *a, struct feed *feed)
{
	const struct request_source source = feed->request.source;
	struct slice input = feed->input, bytes, rights, id = {0};
	char head[FRAME_HEAD_MAX], *tag;
	struct frame asked;
	size_t len;

	(void)peer_next(&input, PEER_FRAME_MAX, &bytes);
	(void)frame_read(bytes, &asked);
	(void)fence_unwrap(&asked);
	if (asked.forward.protocol == FORWARD_LIMITED)
		(void)frame_take_rights(&asked.body, &asked.forward.protocol,
					&rights);
	feed->code = json_request_parse(a, asked.body, feed->now_ms,
					&feed->request, &id);
	feed->request.source.from_peer = true;
	feed->request.source.stream = source.stream;
	feed->request.source.fence = source.fence;
	len = frame_head(&asked, head).len;
	tag = arena_alloc(a, len + id.len, 1);
	if (tag == NULL)
		return FEED_CLOSE;
	memcpy(tag, head, len);
	if (id.len != 0)
		memcpy(tag + len, id.data, id.len);
	feed->tag = slice_of(tag, len + id.len);
	return feed->code == 0 ? FEED_REQUEST : FEED_ERROR;
}

/* ---- frames ---- */

static enum feed_result feed_frame(struct peer_session *p, struct feed *feed)
{
	struct slice input = feed->input, bytes;
	enum peer_next next = peer_next(&input, PEER_FRAME_MAX, &bytes);
	struct frame frame;

	node_note_input(p->node, &p->inbound);
	if (p->waiting != 0)
		node_replica(p->node)->partial_bytes =
			next == PEER_MORE ? input.len : 0;
	if (next == PEER_MORE) {
		if (input.len > p->waiting)
			node_hear(p->node, &p->shake.other);
		p->waiting = input.len;
		return FEED_MORE;
	}
	p->waiting = 0;
	if (next == PEER_BAD) {
		node_refused(p->node, &p->shake.other,
			     "received an invalid frame");
		return FEED_CLOSE;
	}
	feed->used = feed->input.len - input.len;
	if (node_is_cut(p->node, p->shake.other.name))
		return FEED_NOTHING;
	buf_clear(&p->out);
	if (node_measure(p->node, p->shake.other.name, bytes, &p->out)) {
		feed->reply = buf_slice(&p->out);
		return feed->reply.len != 0 ? FEED_REPLY : FEED_NOTHING;
	}
	/* It dials again, and the refusal tells it. */
	if (bytes.data[0] == FRAME_RAFT &&
	    node_has_removed(p->node, p->shake.other.name))
		return FEED_CLOSE;
	if (bytes.data[0] == FRAME_QUORUM && bytes.len > COPIED_MAX)
		return FEED_KEEP;
	if (bytes.data[0] != FRAME_FORWARD)
		node_receive(p->node, p->id, bytes, NULL);
	else if (frame_read(bytes, &frame))
		return feed_forward(p, &frame, feed);
	return FEED_NOTHING;
}

static void keep_frame(void *own, struct slice input,
		       struct request_owner *owner)
{
	struct peer_session *p = own;
	struct slice bytes;

	(void)peer_next(&input, PEER_FRAME_MAX, &bytes);
	node_receive(p->node, p->id, bytes, owner);
}

static enum feed_result feed_session(void *own, struct feed *feed)
{
	struct peer_session *p = own;

	return p->trusted ? feed_frame(p, feed) : feed_shake(p, feed);
}

static bool settle(void *own, struct feed *feed)
{
	struct peer_session *p = own;

	(void)feed;
	for (unsigned i = FORWARD_RESP2; i <= FORWARD_RESP3; i++)
		if (p->resp[i] != NULL)
			protocol_resp.settle(p->resp[i], NULL);
	return false;
}

static void split(void *own, struct feed *feed)
{
	resp_split_writes(((struct peer_session *)own)->joins);
	feed->used = 0;
}

const struct protocol protocol_peer = {
	.framed = true,
	.sniff = peer_sniff,
	.open = open_session,
	.close = close_session,
	.settle = settle,
	.split = split,
	.pause = pause_session,
	.feed = feed_session,
	.read_large = read_large,
	.keep = keep_frame,
	.write_reply = write_reply,
	.write_error = write_error,
};
