/*
 * sim_client.c - the clients' side of connections to a simulated cluster:
 * requests become JSON or RESP bytes, and replies are matched with them in
 * order.
 */
#include "check/sim/sim_wrap.h"

#include "base/err.h"
#include "proto/json/json.h"
#include "proto/resp/resp_reply.h"
#include "proto/resp/resp_write.h"
#include "txn/vector.h"

#include <assert.h>
#include <stdcountof.h>

#define CALL_MS 10000u

/* The op comes first: what is handed out is the same address. */
struct client_op {
	struct sim_op op;
	struct buf key; /* of a get */
	STAILQ_ENTRY(client_op) next;
};

struct sim_connection {
	unsigned node;
	uint64_t stream;
	bool is_resp;
	STAILQ_HEAD(, client_op) waiting;
};

/* ---- replies ---- */

static void finish(struct sim_net *net, struct sim_op *op, int code,
		   const char *message)
{
	op->done = true;
	op->code = code;
	op->ended_us = net->now_us;
	sim_mark(net, (uint64_t)code, sim_hash(buf_slice(&op->text)));
	snprintf(op->message, sizeof(op->message), "%s", message);
}

static void take_json(struct sim_net *net, struct client_op *c,
		      struct slice line)
{
	struct sim_op *op = &c->op;
	struct reply reply;

	if (json_reply_parse(net->arena, line, op->op,
			     sim_wall_ms(&net->nodes[op->node]), &reply) != 0) {
		sim_break(net, "n%u: %s", op->node, err_text());
		finish(net, op, KV_EPROTO, err_text());
		return;
	}
	if (net->options.masterless && net->nodes[op->node].volume == NULL)
		sim_see(net, op, buf_slice(&c->key), &reply);
	for (size_t i = 0; i < reply.nitems; i++)
		if (reply.items[i].damaged) {
			finish(net, op, KV_EDAMAGED, "a value is damaged");
			return;
		}
	op->version = reply.version;
	op->token = reply.version;
	op->count = reply.count;
	if (reply.nitems != 0) {
		op->found = reply.items[0].found;
		buf_append_slice(&op->value, reply.items[0].value);
		op->version = reply.items[0].version;
		if (reply.items[0].vector.len != 0)
			op->vector_first = vector_get(reply.items[0].vector, 0);
	}
	if (op->op == OP_PUSH || op->op == OP_UNLOCK)
		buf_append_slice(&op->key, reply.made);
	else if (op->op == OP_TAKE && reply.nitems != 0)
		buf_append_slice(&op->key, reply.items[0].key);
	if (reply.nitems > 1) {
		op->found_2 = reply.items[1].found;
		buf_append_slice(&op->value_2, reply.items[1].value);
	}
	finish(net, op, reply.code, reply.code != 0 ? reply.message : "");
}

static int code_of(struct slice error)
{
	static const struct {
		const char *word;
		int code;
	} codes[] = {
		{"UNKNOWN ", KV_EUNKNOWN},
		{"CLUSTERDOWN ", KV_EUNAVAILABLE},
		{"MISCONF ", KV_EREADONLY},
		{"DAMAGED ", KV_EDAMAGED},
	};

	for (size_t i = 0; i < countof(codes); i++)
		if (slice_has_prefix(error, slice_str(codes[i].word)))
			return codes[i].code;
	return KV_EDATA;
}

static void take_resp(struct sim_net *net, struct sim_op *op,
		      const struct resp_reply *reply)
{
	if (reply->type == '-') {
		finish(net, op, code_of(reply->text), op->text.data + 1);
		op->message[strcspn(op->message, "\r")] = '\0';
		return;
	}
	op->found = !reply->null;
	op->count = (uint64_t)reply->number;
	if (op->found)
		buf_append_slice(&op->value, reply->text);
	finish(net, op, 0, "");
}

/* False: the socket's input holds no complete reply. */
static bool take_reply(struct sim_socket *s)
{
	struct sim_connection *conn = s->connection;
	struct client_op *c = STAILQ_FIRST(&conn->waiting);
	struct slice in = buf_slice(&s->input);
	struct resp_reply reply;
	const char *end;
	ssize_t n;

	if (in.len == 0)
		return false;
	if (c != NULL && c->op.op == OP_FOLLOW) {
		buf_append_slice(&c->op.text, in);
		buf_clear(&s->input);
		return false;
	}
	if (conn->is_resp) {
		n = resp_reply_take(in, &reply);
	} else {
		end = memchr(in.data, '\n', in.len);
		n = end != NULL ? end + 1 - in.data : 0;
	}
	if (n >= 0 && *in.data == '>' && s->net->on_push != NULL) {
		if (n != 0)
			s->net->on_push(s->net->push_arg,
					slice_of(in.data, (size_t)n));
		buf_consume(&s->input, (size_t)n);
		return n != 0;
	}
	if (n < 0 || c == NULL)
		sim_break(s->net, "n%u sent a malformed or unrequested reply",
			  conn->node);
	if (n <= 0 || c == NULL)
		return false;
	if (slice_has_prefix(in, slice_str("{\"progress\":"))) {
		c->op.interims++;
		buf_consume(&s->input, (size_t)n);
		return true;
	}
	STAILQ_REMOVE_HEAD(&conn->waiting, next);
	buf_append(&c->op.text, in.data, (size_t)n);
	buf_append_char(&c->op.text, '\0');
	if (conn->is_resp)
		take_resp(s->net, &c->op, &reply);
	else
		take_json(s->net, c, slice_of(in.data, (size_t)n - 1));
	buf_consume(&s->input, (size_t)n);
	return true;
}

static void hang_up(struct sim_socket *s)
{
	struct client_op *c;

	STAILQ_FOREACH (c, &s->connection->waiting, next)
		finish(s->net, &c->op, KV_EUNREACHABLE, "connection lost");
	free(s->connection);
	sim_socket_close(s);
}

void sim_read_replies(struct sim_net *net)
{
	struct sim_socket *s;

	while ((s = sim_socket_next_ready(net->nodes)) != NULL) {
		while (take_reply(s))
			;
		if (s->error != 0)
			hang_up(s);
	}
}

/* ---- requests ---- */

/* A stream has one protocol, except for stream 0. */
static struct sim_socket *find_connection(struct sim_net *net, unsigned node,
					  uint64_t stream, bool is_resp)
{
	struct sim_socket *s;

	TAILQ_FOREACH (s, &net->nodes->sockets, open) {
		const struct sim_connection *c = s->connection;

		if (c->node == node && c->stream == stream &&
		    (stream != 0 ||
		     (c->is_resp == is_resp && STAILQ_EMPTY(&c->waiting))))
			break;
	}
	return s;
}

bool sim_is_connected(struct sim_net *net, unsigned node, uint64_t stream)
{
	return find_connection(net, node, stream, false) != NULL;
}

void sim_disconnect(struct sim_net *net, unsigned node, uint64_t stream)
{
	struct sim_socket *s = find_connection(net, node, stream, false);

	if (s != NULL)
		hang_up(s);
}

static struct sim_socket *connect_to(struct sim_net *net, unsigned node,
				     uint64_t stream, bool is_resp)
{
	struct sim_socket *s = find_connection(net, node, stream, is_resp);
	struct sim_connection *conn;

	assert(s == NULL || s->connection->is_resp == is_resp);
	if (s != NULL)
		return s;
	s = sim_socket_connect(net->nodes, &net->nodes[node]);
	s->connection = conn = sim_new(sizeof(*conn));
	*conn = (struct sim_connection){
		.node = node, .stream = stream, .is_resp = is_resp};
	STAILQ_INIT(&conn->waiting);
	return s;
}

/* Releases `bytes`. */
static struct sim_op *send_request(struct sim_net *net, unsigned node,
				   const struct request *req, struct buf *bytes)
{
	struct client_op *c = sim_new(sizeof(*c));
	struct sim_socket *s;

	if (buf_failed(bytes))
		abort();
	c->op = (struct sim_op){.op = req->op,
				.node = node,
				.began_us = net->now_us,
				.next = net->ops};
	net->ops = &c->op;
	if (req->op == OP_GET)
		buf_append_slice(&c->key, req->keys[0]);
	if (net->nodes[node].up) {
		s = connect_to(net, node, req->source.stream,
			       req->op == OP_COMMAND);
		STAILQ_INSERT_TAIL(&s->connection->waiting, c, next);
		sim_socket_send(s, buf_slice(bytes));
	} else {
		finish(net, &c->op, KV_EUNREACHABLE, "the node is down");
	}
	buf_release(bytes);
	return &c->op;
}

/* A get with this id takes the path of a search through the cluster, so that
 * the history judges that path too: see request.spreads. */
#define SEARCH_ID "\"as a search\""

WRAP(int, json_request_parse, struct arena *a, struct slice line,
     uint64_t now_ms, struct request *req, struct slice *id)
{
	int r = __real_json_request_parse(a, line, now_ms, req, id);

	if (r == 0 && slice_eq(*id, slice_str(SEARCH_ID)))
		req->spreads = true;
	return r;
}

struct sim_op *sim_submit(struct sim_net *net, unsigned node,
			  const struct request *req)
{
	struct buf line = {0};

	json_request_write(&line, req, sim_wall_ms(&net->nodes[node]));
	if (req->spreads) {
		line.len -= strlen("}\n");
		buf_append_str(&line, ",\"id\":" SEARCH_ID "}\n");
	}
	return send_request(net, node, req, &line);
}

struct sim_op *sim_command(struct sim_net *net, unsigned node, uint64_t stream,
			   const char *const *words)
{
	const struct request req = {.op = OP_COMMAND, .source.stream = stream};
	struct buf bytes = {0};
	size_t n = 0;

	while (words[n] != NULL)
		n++;
	resp_array(&bytes, n);
	for (size_t i = 0; i < n; i++)
		resp_bulk_str(&bytes, words[i]);
	return send_request(net, node, &req, &bytes);
}

/* The nodes are down, so the connections are closed. */
void sim_free_clients(struct sim_net *net)
{
	struct sim_op *op;

	assert(TAILQ_EMPTY(&net->nodes->sockets));
	while ((op = net->ops) != NULL) {
		net->ops = op->next;
		buf_release(&op->value);
		buf_release(&op->value_2);
		buf_release(&op->text);
		buf_release(&op->key);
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
	return sim_command(net, node, 0, (const char *[]){"INCR", key, NULL});
}

struct sim_op *sim_order(struct sim_net *net, unsigned node,
			 enum cluster_order_kind kind, unsigned about)
{
	const struct sim_node *n = &net->nodes[about];
	struct request req = {
		.op = OP_CLUSTER,
		.order = {.kind = kind, .node = slice_str(n->name)},
	};
	char alias[MEMBER_ADDRESS_MAX + 1];

	if (kind == CLUSTER_ADD)
		req.order.address = slice_str(n->address);
	if (kind == CLUSTER_UPDATE) {
		snprintf(alias, sizeof(alias), "127.0.0.%u%s",
			 1 + (unsigned)(net->now_us % 3),
			 strrchr(n->address, ':'));
		req.order.address = slice_str(alias);
	}
	return sim_submit(net, node, &req);
}
