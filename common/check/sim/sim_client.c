/*
 * sim_client.c - requests of clients of a simulated cluster, and the gates that
 * replies wait at: what sessions do in a server.
 */
#include "check/sim/sim_impl.h"

#include "base/bytes.h"
#include "base/err.h"
#include "check/sim/sim_pause.h"
#include "coord/primary/primary_requests.h"
#include "proto/json/json.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

/*
 * A command that adds one to a number, for clients of a simulated cluster: what
 * INCR is to a server, without a protocol.
 */
struct sim_command {
	struct txn_call call;
	struct slice key;
	struct slice raw; /* the request, as it travels */
};

/* Digits of 64 bits. */
#define NUMBER_MAX 24u

static int run(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct sim_command *c = (struct sim_command *)call;
	struct item item;
	char text[NUMBER_MAX] = "", *kept = txn_alloc(t, NUMBER_MAX);
	uint64_t n;

	if (slice_has_prefix(c->key, slice_str(SIM_HASH_PREFIX)))
		return sim_hash_command(t, c->key);
	if (kept == NULL)
		return err_set(KV_ENOMEM, "out of memory for counters");
	if (txn_get(t, c->key, &item) && item.value.len < sizeof(text))
		memcpy(text, item.value.data, item.value.len);
	n = strtoull(text, NULL, 10) + 1;
	snprintf(kept, NUMBER_MAX, "%llu", (unsigned long long)n);
	buf_append_str(out, kept);
	return txn_set(t, c->key, slice_str(kept), 0);
}

static void encode(const struct txn_call *call, struct buf *out)
{
	buf_append_slice(out, ((const struct sim_command *)call)->raw);
}

static void free_clone(struct txn_call *call)
{
	free(call);
}

/* The key is the end of `raw`. */
static struct txn_call *clone_call(struct txn_call *call, size_t *size)
{
	const struct sim_command *from = (struct sim_command *)call;
	struct sim_command *to = malloc(sizeof(*to) + from->raw.len);

	if (to == NULL)
		return NULL;
	*size += sizeof(*to) + from->raw.len;
	*to = *from;
	to->raw.data = memcpy(to + 1, from->raw.data, from->raw.len);
	to->key.data = to->raw.data + to->raw.len - to->key.len;
	return &to->call;
}

static void sim_command_init(struct sim_command *command, struct slice key,
			     struct slice raw)
{
	*command = (struct sim_command){
		.call = {.run = run,
			 .clone = clone_call,
			 .encode = encode,
			 .free = free_clone,
			 .protocol = FORWARD_RESP2,
			 .again = true},
		.key = key,
		.raw = raw,
	};
}

/*
 * How requests travel in a simulated cluster: in the JSON protocol behind an
 * envelope of what it does not say: whether the answer may be stale or any
 * node's, client and number, or an order.
 */

/* A request that was taken apart; it points into what it was, and to the
 * cluster's arena. Release `out`, where its command writes, once it was
 * submitted. */
struct sim_unpacked {
	struct request req;
	struct sim_command command;
	struct buf out;
};

#define CLIENT_SIZE 16u
/* What stands behind the envelope. */
enum { BODY_JSON, BODY_ORDER, BODY_COMMAND };
/* stale (1) and spreads (2), client, number, body */
#define ENVELOPE (1u + CLIENT_SIZE + 8u + 1u)
#define REPLY_MAX ((size_t)1 << 20)

static void append_text(struct buf *out, struct slice text)
{
	buf_append_char(out, (char)text.len);
	buf_append_slice(out, text);
}

static struct slice take_text(struct slice *from)
{
	size_t len = (unsigned char)from->data[0];
	struct slice text = slice_of(from->data + 1, len);

	from->data += 1 + len;
	from->len -= 1 + len;
	return text;
}

/* Appends to `out` a copy of a request that comes to this node. */
static void sim_pack(struct sim_node *n, const struct request *req,
		     struct buf *out)
{
	char head[ENVELOPE] = {(char)(req->stale_ok | req->spreads << 1)};

	if (req->once.client.len == CLIENT_SIZE)
		memcpy(head + 1, req->once.client.data, CLIENT_SIZE);
	put_le64(head + 1 + CLIENT_SIZE, req->once.number);
	head[ENVELOPE - 1] = req->op == OP_CLUSTER   ? BODY_ORDER
			     : req->op == OP_COMMAND ? BODY_COMMAND
						     : BODY_JSON;
	buf_append(out, head, sizeof(head));
	if (req->op == OP_COMMAND) {
		buf_append_slice(out, req->keys[0]);
	} else if (req->op == OP_CLUSTER) {
		buf_append_char(out, (char)req->order.kind);
		append_text(out, req->order.node);
		append_text(out, req->order.address);
	} else {
		json_request_write(out, req, sim_wall_ms(n));
		out->len--; /* its LF */
	}
	if (buf_failed(out))
		abort();
}

static void unpack_command(struct slice raw, struct slice key,
			   struct sim_unpacked *u)
{
	sim_command_init(&u->command, key, raw);
	u->req = (struct request){
		.op = OP_COMMAND, .call = &u->command.call, .out = &u->out};
}

static void unpack_order(struct slice from, struct request *req)
{
	*req = (struct request){.op = OP_CLUSTER};
	req->order.kind = (enum cluster_order_kind)from.data[0];
	from.data++;
	from.len--;
	req->order.node = take_text(&from);
	req->order.address = take_text(&from);
}

/* Takes apart what sim_pack() made. */
static void sim_unpack(struct sim_node *n, struct slice raw,
		       struct sim_unpacked *u)
{
	static const char nobody[CLIENT_SIZE];
	struct slice rest = slice_of(raw.data + ENVELOPE, raw.len - ENVELOPE);
	struct request *req = &u->req;
	struct slice id;

	buf_init(&u->out);
	if (raw.data[ENVELOPE - 1] == BODY_ORDER)
		unpack_order(rest, req);
	else if (raw.data[ENVELOPE - 1] == BODY_COMMAND)
		unpack_command(raw, rest, u);
	else if (json_request_parse(n->net->arena, rest, sim_wall_ms(n), req,
				    &id) != 0)
		abort();
	req->stale_ok = raw.data[0] & 1;
	req->spreads = raw.data[0] & 2;
	req->once.client = slice_of(raw.data + 1, CLIENT_SIZE);
	if (slice_eq(req->once.client, slice_of(nobody, CLIENT_SIZE)))
		req->once.client.len = 0;
	req->once.number = get_le64(raw.data + 1 + CLIENT_SIZE);
	req->source.raw = raw;
	req->reply_max = REPLY_MAX;
}

/* ---- operations ---- */

#define CALL_MS 10000u

/* The op comes first: what is handed out is the same address. */
struct client_op {
	struct sim_op op;
	struct sim_node *node;
	struct buf raw;
	struct buf key; /* masterless: of a get */
};

/* ---- replies ---- */

static void finish(struct sim_net *net, struct sim_op *op, int code,
		   const char *message)
{
	op->done = true;
	op->code = code;
	op->ended_us = net->now_us;
	sim_mark(net, (uint64_t)code, XXH64(op->text.data, op->text.len, 0));
	snprintf(op->message, sizeof(op->message), "%s", message);
	if (op->on_done != NULL)
		op->on_done(op->arg, op);
}

static void take_reply(struct sim_node *n, struct sim_op *op, struct slice line)
{
	struct reply reply;
	int r;

	buf_append_slice(&op->text, line);
	buf_append_char(&op->text, '\0');
	if (line.len != 0 && line.data[line.len - 1] == '\n')
		line.len--;
	if (op->op == OP_COMMAND) {
		op->count = strtoull(op->text.data, NULL, 10);
		finish(n->net, op, 0, "");
		return;
	}
	/* Info is for the eye. */
	r = op->op == OP_INFO ? 0
			      : json_reply_parse(n->net->arena, line, op->op,
						 sim_wall_ms(n), &reply);
	if (op->op == OP_INFO || r != 0) {
		finish(n->net, op, r, r != 0 ? err_text() : "");
		return;
	}
	if (n->quorum != NULL)
		sim_see(n->net, op, buf_slice(&((struct client_op *)op)->key),
			&reply);
	for (size_t i = 0; i < reply.nitems; i++)
		if (reply.items[i].damaged) {
			finish(n->net, op, KV_EDAMAGED, "a value is damaged");
			return;
		}
	op->version = reply.version;
	op->token = reply.version;
	op->count = reply.count;
	if (reply.nitems != 0) {
		op->found = reply.items[0].found;
		buf_append_slice(&op->value, reply.items[0].value);
		op->version = reply.items[0].version;
	}
	if (op->op == OP_PUSH || op->op == OP_UNLOCK)
		buf_append_slice(&op->key, reply.made);
	else if (op->op == OP_TAKE && reply.nitems != 0)
		buf_append_slice(&op->key, reply.items[0].key);
	if (reply.nitems > 1) {
		op->found_2 = reply.items[1].found;
		buf_append_slice(&op->value_2, reply.items[1].value);
	}
	finish(n->net, op, reply.code, reply.code != 0 ? reply.message : "");
}

static void fail_op(struct sim_node *n, struct sim_op *op, int code,
		    const char *message)
{
	finish(n->net, op, code, message);
}

/* The answer to a request that another node forwarded. */
static void answer_forward(struct sim_node *n, const struct sim_held *h)
{
	struct sim_node *to = &n->net->nodes[h->origin];
	struct slice bytes = buf_slice(&h->bytes);
	const struct frame answer = {
		.kind = FRAME_FORWARDED,
		.forwarded = {h->id, (uint64_t)h->code},
	};
	char room[FRAME_HEAD_MAX];

	if (n->net->links[n->number][h->origin].number == h->link)
		(void)sim_send(n, to, frame_head(&answer, room), bytes);
}

/* ---- gates ---- */

static void leave(struct sim_node *n, struct sim_held *h)
{
	if (h->op != NULL && h->code != 0)
		fail_op(n, h->op, h->code, h->bytes.data);
	else if (h->op != NULL)
		take_reply(n, h->op, buf_slice(&h->bytes));
	else
		answer_forward(n, h);
	buf_release(&h->bytes);
	free(h);
}

/* Takes out of the list those that may leave, or never will, and lets them go.
 * Never: all if the leadership was lost, and what hangs on writes after `kept`.
 */
static void release(struct sim_node *n, bool lost, uint64_t kept)
{
	struct sim_held *ready = NULL, **tail = &ready, **at = &n->held, *h;
	static const char why[] =
		"the data that the request read was rolled back";

	while ((h = *at) != NULL) {
		bool may = coord_may_tell(&n->replica->coord, h->after,
					  h->confirm);

		if (!may && !lost && h->after <= kept) {
			at = &h->next;
			continue;
		}
		if (!may) {
			h->code = h->wrote ? KV_EUNKNOWN : KV_EUNAVAILABLE;
			buf_clear(&h->bytes);
			buf_append(&h->bytes, why, sizeof(why));
		}
		*at = h->next;
		h->next = NULL;
		*tail = h;
		tail = &h->next;
	}
	n->held_tail = at;
	while ((h = ready) != NULL) {
		ready = h->next;
		leave(n, h);
	}
}

void sim_progress(struct sim_node *n)
{
	release(n, false, UINT64_MAX);
}

void sim_lost(struct sim_node *n)
{
	release(n, true, 0);
}

void sim_take_back(struct sim_node *n)
{
	release(n, false, store_appended(n->store));
}

/* The node is gone, and with it all connections. */
void sim_drop_held(struct sim_node *n)
{
	struct sim_held *h;

	while ((h = n->held) != NULL) {
		n->held = h->next;
		if (h->op != NULL)
			fail_op(n, h->op, KV_EUNREACHABLE, "connection lost");
		buf_release(&h->bytes);
		free(h);
	}
	n->held_tail = &n->held;
}

/* A request that another node forwarded. */
struct forward {
	struct sim_node *node;
	unsigned origin;
	uint64_t id;
	uint64_t link; /* it came on, and its answer goes on */
};

static void pass(struct sim_node *n, const struct reply *reply,
		 struct sim_op *op, const struct forward *f)
{
	struct sim_held *h = calloc(1, sizeof(*h));
	char length[8];

	if (h == NULL)
		abort();
	h->after = reply->after;
	h->confirm = reply->confirm;
	h->wrote = reply->wrote;
	h->op = op;
	if (f != NULL) {
		h->origin = f->origin;
		h->id = f->id;
		h->link = f->link;
	}
	if (reply->code != 0) {
		h->code = reply->code;
		buf_append_str(&h->bytes,
			       reply->message != NULL ? reply->message : "");
		buf_append_char(&h->bytes, '\0');
	} else if (reply->encoded.len != 0) {
		buf_append_slice(&h->bytes, reply->encoded);
	} else if (reply->op == OP_COMMAND) {
		buf_append_slice(&h->bytes, reply->raw);
	} else if (f != NULL && reply->op == OP_PING) {
		put_le64(length, reply->version);
		buf_append(&h->bytes, length, sizeof(length));
	} else {
		json_reply_write(&h->bytes, reply, slice_of(NULL, 0),
				 sim_wall_ms(n));
	}
	if (buf_failed(&h->bytes))
		abort();
	if (coord_may_tell(&n->replica->coord, h->after, h->confirm)) {
		leave(n, h);
		return;
	}
	*n->held_tail = h;
	n->held_tail = &h->next;
}

static void on_client_reply(void *arg, const struct request *req,
			    const struct reply *reply)
{
	struct client_op *c = arg;

	(void)req;
	if (c->node->up)
		pass(c->node, reply, &c->op, NULL);
	else if (!c->op.done)
		fail_op(c->node, &c->op, KV_EUNREACHABLE, "connection lost");
}

static void on_forward_reply(void *arg, const struct request *req,
			     const struct reply *reply)
{
	struct forward *f = arg;

	(void)req;
	if (f->node->up)
		pass(f->node, reply, NULL, f);
	free(f);
}

/* ---- requests ---- */

static void submit(struct sim_node *n, struct sim_unpacked *u,
		   coord_reply_fn *fn, void *arg)
{
	sim_pause_submit(n, &u->req, n->net->options.miss_every, fn, arg);
	buf_release(&u->out);
	n->dirty = true;
}

static void execute(struct sim_node *n, struct slice packed, uint64_t stream,
		    coord_reply_fn *fn, void *arg)
{
	struct sim_unpacked u;

	sim_unpack(n, packed, &u);
	u.req.source.from_peer = true;
	u.req.source.stream = stream;
	submit(n, &u, fn, arg);
}

void sim_carry_out(struct sim_node *n, unsigned origin, struct slice frame)
{
	struct forward *f = calloc(1, sizeof(*f));
	struct frame asked;
	uint64_t stream;

	if (f == NULL || !frame_read(frame, &asked))
		abort();
	*f = (struct forward){n, origin, asked.forward.id,
			      n->net->links[n->number][origin].number};
	stream = (UINT32_MAX - (uint64_t)origin) << STREAM_BITS |
		 asked.forward.id >> FORWARD_STREAM_SHIFT;
	if (asked.forward.protocol == FORWARD_LENGTH)
		coord_submit(&n->replica->coord,
			     &(struct request){.op = OP_PING,
					       .source.from_peer = true,
					       .source.stream = stream},
			     on_forward_reply, f);
	else
		execute(n, asked.body, stream, on_forward_reply, f);
}

struct sim_op *sim_submit(struct sim_net *net, unsigned node,
			  const struct request *req)
{
	struct sim_node *n = &net->nodes[node];
	struct client_op *c = calloc(1, sizeof(*c));
	struct sim_unpacked u;

	if (c == NULL)
		abort();
	c->node = n;
	c->op.op = req->op;
	c->op.node = node;
	c->op.began_us = net->now_us;
	c->op.next = net->ops;
	net->ops = &c->op;
	if (req->op == OP_GET)
		buf_append_slice(&c->key, req->keys[0]);
	if (!n->up) {
		fail_op(n, &c->op, KV_EUNREACHABLE, "the node is down");
		return &c->op;
	}
	sim_pack(n, req, &c->raw);
	/* Answers that leave now are taken apart in the same arena. */
	replica_tick(n->replica, sim_node_ms(n));
	sim_unpack(n, buf_slice(&c->raw), &u);
	u.req.source.stream = req->source.stream;
	submit(n, &u, on_client_reply, c);
	return &c->op;
}

void sim_free_ops(struct sim_net *net)
{
	struct sim_op *op;

	while ((op = net->ops) != NULL) {
		net->ops = op->next;
		buf_release(&op->value);
		buf_release(&op->value_2);
		buf_release(&op->text);
		buf_release(&op->key);
		buf_release(&((struct client_op *)op)->raw);
		buf_release(&((struct client_op *)op)->key);
		free(op);
	}
}

static bool is_done(struct sim_net *net, void *arg)
{
	(void)net;
	return ((struct sim_op *)arg)->done;
}

struct sim_op *sim_call(struct sim_net *net, unsigned node,
			const struct request *req, uint64_t ms)
{
	struct sim_op *op = sim_submit(net, node, req);

	(void)sim_run_until(net, is_done, op, ms);
	return op;
}

struct sim_op *sim_set(struct sim_net *net, unsigned node, const char *key,
		       const char *value)
{
	struct change c = {.key = slice_str(key), .value = slice_str(value)};
	struct request req = {.op = OP_SET, .changes = &c, .nchanges = 1};

	return sim_call(net, node, &req, CALL_MS);
}

struct sim_op *sim_get(struct sim_net *net, unsigned node, const char *key)
{
	struct slice k = slice_str(key);
	struct request req = {.op = OP_GET, .keys = &k, .nkeys = 1};

	return sim_call(net, node, &req, CALL_MS);
}

struct sim_op *sim_increment(struct sim_net *net, unsigned node,
			     const char *key)
{
	struct slice k = slice_str(key);
	struct request req = {.op = OP_COMMAND, .keys = &k, .nkeys = 1};

	return sim_submit(net, node, &req);
}

struct sim_op *sim_order(struct sim_net *net, unsigned node,
			 enum cluster_order_kind kind, unsigned about)
{
	const struct sim_node *n = &net->nodes[about];
	struct request req = {
		.op = OP_CLUSTER,
		.order = {.kind = kind,
			  .node = slice_str(n->name),
			  .address = slice_str(n->address)},
	};

	return sim_submit(net, node, &req);
}
