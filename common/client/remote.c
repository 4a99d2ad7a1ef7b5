/*
 * remote.c - requests as JSON lines over one connection, one at a time.
 *
 * The rule that everything here serves: with one address, a write of which any
 * byte has left is never sent again by itself, since nobody can tell whether
 * it was carried out; a read may be asked again while there is time. So before
 * each request an idle connection is looked at, because a server that was
 * restarted has closed it, and finding that out only by sending a write would
 * make its outcome unknown for no reason.
 *
 * Several addresses are the nodes of one cluster. Writes then carry a name of
 * the asker and a number, by which the cluster carries out each only once, so
 * that they too may be asked again: of the next node when one cannot be
 * reached, does not answer in its share of the time, or has no leader. A node
 * that hangs still takes connections, so each has to answer once before it is
 * trusted with a request, and who failed is not asked first again. A
 * masterless cluster does not remember such numbers. So what may have been
 * carried out already is marked (once.again), and refused there.
 *
 * Time-outs count silence, not length. While a request or a reply is moving,
 * the deadline moves along; and the more a server has been given, the longer it
 * may take to carry it out. Interim replies restart the timeout; see
 * follows_progress(). Attempts that were interrupted extend the deadline by the
 * time that they advanced, up to INTERRUPTIONS for each node. Of the others,
 * which would be refused again, only the longest does.
 *
 * A page of a scan is a read too. But if it continues a snapshot, which lives
 * in the server that began it, it is never asked for on another connection. A
 * distant server is asked for the following pages in advance. A request.next is
 * sent in advance too. Replies that nobody then asks for are discarded.
 */
#include "client/transport.h"

#include "base/algo/backoff.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/inet.h"
#include "client/autostart.h"
#include "client/dial.h"
#include "ops/ops.h"
#include "proto/json/json.h"
#include "types/part.h"

#include <assert.h>
#include <bsd/stdlib.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Buffers larger than this are given back rather than kept for the next. */
#define BUFFER_KEPT (4u << 20)

/* Between two rounds of nodes that had no answer. */
static const struct backoff pauses = {.next_ms = 10, .max_ms = 160};

/* A node of several is given this long to answer, or its share of the time;
 * longer than it keeps a request that waits for a leader. */
#define ANSWER_MS 1000u
/* A write that stops advancing leaves this much time for another node. The
 * first attempt may use up a default timeout, as on a slow disk; then this is
 * added. */
#define RETRY_MS 1300u

/* In a rolling restart, each node hands over and stops. */
#define INTERRUPTIONS 2u

/* A server that is slow and busy carries out so much of a request in a
 * millisecond: 8 MB a second. */
#define BYTES_PER_MS 8000u
#define ELEMENTS_PER_MS 40u /* of collections, however small they are */
#define DELETES_PER_MS 100u

/* A write by hash tags gets a millisecond for each. A front end that sends
 * interim replies needs that only until the first. */
#define FIRST_TAGS 2000u

/* Between two calls of transport.watch. */
#define WATCH_MS 100u

/* A shorter request leaves at once, and is replicated at once. */
#define SHORT_BYTES 8192u

/* Pages that are requested in advance, from this round-trip time on. They fill
 * the largest default TCP window. */
#define AHEAD_PAGES 8u
#define AHEAD_RTT_MS 5u

#define CLIENT_BYTES 16u

struct remote {
	struct transport transport;
	struct address_list addresses;
	size_t at; /* the address that is or was connected to */
	struct socket socket;
	struct cluster_identity cluster; /* with several addresses */
	struct buf out;
	struct buf in;
	size_t used;	     /* of `in`: replies that were handled */
	uint64_t timeout_ms; /* of the request, on all nodes together */
	uint64_t moved_ms;   /* when this attempt last advanced */
	uint64_t silence_ms; /* that a write gets after an interim reply */
	bool is_selective;   /* a read does not wait for a node that lags */
	bool is_unopened;    /* it has not tried to connect yet */
	bool is_sent;	     /* the request, in advance or while connecting */
	bool is_cut_off;     /* the last request was never acknowledged */
	unsigned rtt_ms;     /* of the last connection */
	bool lacks_next;     /* a server has had no buffers for CURSOR_NEXT */
	unsigned ahead;	     /* unread replies to requests sent in advance */
	bool has_next;	     /* the first of them continues the last reply */
	struct arena *arena;
	/* Who writes, and how many writes there were; with several addresses.
	 */
	char client[CLIENT_BYTES];
	uint64_t number;
};

static void disconnect(struct remote *r)
{
	socket_close(&r->socket);
	r->ahead = 0;
}

static const char *server_name(const struct remote *r)
{
	return r->addresses.items[r->at].text;
}

/* From now on another one is asked first. */
static void leave_node(struct remote *r)
{
	disconnect(r);
	r->at = (r->at + 1) % r->addresses.count;
}

static int connect_any(struct remote *r, uint64_t deadline_ms)
{
	struct dial_options o = {
		.servers = r->addresses.items,
		.count = r->addresses.count,
		.first = r->at,
		.protocol = DIAL_JSON,
		.deadline_ms = deadline_ms,
		.cluster = remote_cluster((struct transport *)r),
		.allows_distance = r->transport.is_patient && r->is_unopened,
		.request = slice_of(r->out.data, r->is_sent ? r->out.len : 0),
		.reply = &r->in,
	};
	bool checks = o.cluster != NULL && r->cluster.id == 0;
	int code = dial(&o, &r->socket, &r->at);

	r->is_unopened = false;
	if (code == 0)
		r->rtt_ms = socket_rtt_ms(&r->socket);
	if (code != 0 || !checks)
		return code;
	code = dial_check_others(&o, r->at);
	if (code != 0) {
		r->cluster.id = 0;
		disconnect(r);
	}
	return code;
}

bool request_is_write(const struct request *req)
{
	const struct traits *traits = request_traits(req);

	return !traits->reads_only && !traits->repeats && req->op != OP_CLUSTER;
}

static uint64_t now_for(const struct request *req)
{
	return req->exact_deadlines ? 0 : clock_wall_ms();
}

/* A scan's cursor that only names a key is valid anywhere; see ops/scan.c. */
bool request_needs_connection(const struct request *req)
{
	return req->cursor.len != 0 &&
	       (req->op != OP_SCAN || req->cursor.data[0] != 'k');
}

/* Whether asking twice is no different from asking once. */
static bool may_repeat(const struct request *req)
{
	if (request_needs_connection(req) || req->op == OP_CLUSTER)
		return false;
	return !request_is_write(req) || req->once.client.len != 0;
}

/* Its time grows with the store, not with its own size. */
static bool may_take_long(const struct request *req)
{
	if (req->op == OP_DELETE || req->op == OP_BULK_SET ||
	    req->op == OP_RENAME)
		return req->has_range || req->per_tag;
	return req->op == OP_COUNT || req->op == OP_SCAN ||
	       op_searches(req->op);
}

/* For locks, a timeout only says when a server counts as unreachable. */
static bool is_patient(const struct remote *r, const struct request *req)
{
	return r->transport.is_patient || op_may_wait(req->op) ||
	       req->op == OP_UNLOCK;
}

/* A timeout that the user has set yields only to the request's own work. */
static bool follows_progress(const struct remote *r, const struct request *req)
{
	return is_patient(r, req) || may_take_long(req) ||
	       r->out.len >= SHORT_BYTES;
}

/* Waits for events on the socket: 0, or ETIMEDOUT, or another errno. The time
 * until a request or reply moves on is added to *deadline_ms. `sent` is for
 * transport.watch. */
static int await(struct remote *r, short events, uint64_t *deadline_ms,
		 size_t sent)
{
	const struct transport *t = &r->transport;
	struct pollfd p = {.fd = r->socket.fd, .events = events};
	size_t queued =
		sent >= SHORT_BYTES ? socket_undelivered(&r->socket) : 0;
	uint64_t now = clock_monotonic_ms(), moved = now;
	int n = 0;

	while (n <= 0 && now < *deadline_ms) {
		uint64_t longest =
			t->watch != NULL || queued != 0 ? WATCH_MS : INT32_MAX;
		size_t before = queued;

		n = poll(&p, 1, (int)MIN(*deadline_ms - now, longest));
		if (n < 0 && errno != EINTR)
			return errno;
		if (t->watch != NULL)
			t->watch(t->watch_arg, sent, r->out.len);
		if (r->socket.fd < 0)
			return ECANCELED;
		if (queued != 0)
			queued = socket_undelivered(&r->socket);
		now = clock_monotonic_ms();
		if (queued < before ||
		    (queued != 0 && inet_flow(p.fd) == INET_MOVING) ||
		    (n > 0 && (events == POLLOUT || r->in.len != 0))) {
			*deadline_ms += now - moved;
			r->moved_ms = moved = now;
		}
	}
	return n > 0 ? 0 : ETIMEDOUT;
}

/* Sends the request line; *sent says how much of it left. 0 or errno. */
static int send_line(struct remote *r, uint64_t *deadline_ms, size_t *sent)
{
	int e = 0;

	while (*sent < r->out.len && e == 0) {
		ssize_t n =
			socket_write(&r->socket, slice_of(r->out.data + *sent,
							  r->out.len - *sent));
		if (n >= 0)
			*sent += (size_t)n;
		else if (errno == EAGAIN)
			e = await(r, POLLOUT, deadline_ms, *sent);
		else
			e = errno;
	}
	return e;
}

/* Reads up to the end of the next line; 0 and *line without it, or errno. */
static int receive_line(struct remote *r, uint64_t *deadline_ms,
			struct slice *line)
{
	size_t seen = 0;
	const char *end;

	if (r->used != 0) {
		r->in.len -= r->used;
		memmove(r->in.data, r->in.data + r->used, r->in.len);
		r->used = 0;
	}
	while (seen == r->in.len || (end = memchr(r->in.data + seen, '\n',
						  r->in.len - seen)) == NULL) {
		/* The reply is never there at once: look only when it is. */
		int e = await(r, POLLIN, deadline_ms, r->out.len);
		ssize_t n;

		if (e != 0)
			return e;
		seen = r->in.len;
		n = socket_read(&r->socket, &r->in);
		if (n == 0)
			return ECONNRESET;
		if (n < 0 && errno != EAGAIN)
			return errno;
	}
	*line = slice_of(r->in.data, (size_t)(end - r->in.data));
	r->used = line->len + 1;
	return 0;
}

static uint64_t time_left(uint64_t deadline_ms)
{
	uint64_t now = clock_monotonic_ms();

	return deadline_ms > now ? deadline_ms - now : 0;
}

/* Reads the final reply. 0 and the result of parsing it in *code, or errno. */
static int receive_reply(struct remote *r, const struct request *req,
			 uint64_t *deadline_ms, struct reply *reply, int *code)
{
	const struct transport *t = &r->transport;
	/* A write that has advanced on one node is of no use on the next. */
	uint64_t silence_ms =
		request_is_write(req) ? r->silence_ms : time_left(*deadline_ms);
	struct slice line;
	int e;

	while ((e = receive_line(r, deadline_ms, &line)) == 0) {
		*code = json_reply_parse(r->arena, line, req->op, now_for(req),
					 reply);
		if (*code != 0 || reply->stage == REPLY_FINAL)
			break;
		if (follows_progress(r, req) &&
		    !(reply->stale && r->is_selective)) {
			r->moved_ms = clock_monotonic_ms();
			*deadline_ms =
				MAX(*deadline_ms, r->moved_ms + silence_ms);
		}
		if (t->progress != NULL && reply->count != 0)
			t->progress(t->progress_arg, reply->count);
	}
	return e;
}

/* Keeps AHEAD_PAGES requests for further pages under way. 0 or errno. */
static int ask_ahead(struct remote *r, const struct request *req,
		     uint64_t deadline_ms)
{
	struct request next = *req;
	struct buf lines = {0};
	size_t sent;
	int e;

	if (r->rtt_ms < AHEAD_RTT_MS || r->lacks_next ||
	    r->out.len >= SHORT_BYTES)
		return 0;
	next.cursor = slice_str(CURSOR_NEXT);
	for (; r->ahead < AHEAD_PAGES; r->ahead++)
		json_request_write(&lines, &next, now_for(req));
	e = buf_failed(&lines) ? ENOMEM
			       : socket_send(&r->socket, buf_slice(&lines),
					     deadline_ms, &sent);
	buf_release(&lines);
	return e;
}

/* Empties the input, with the replies that nobody wants any more. 0 or errno.
 */
static int discard_replies(struct remote *r, uint64_t *deadline_ms)
{
	static const struct request scan = {.op = OP_SCAN};
	struct reply reply;
	int e = 0, code;

	for (; r->ahead != 0 && e == 0; r->ahead--)
		e = receive_reply(r, &scan, deadline_ms, &reply, &code);
	buf_clear(&r->in);
	buf_trim(&r->in, BUFFER_KEPT);
	r->used = 0;
	return e;
}

/* Says what an exchange that failed with `e` means to the one who asked. */
static int no_reply(struct remote *r, const struct request *req, int e,
		    bool sent)
{
	const char *name = server_name(r);
	const char *why = e == ETIMEDOUT ? "request timed out" : strerror(e);

	if (e == ENOMEM)
		why = "out of memory for the reply";
	if (request_is_write(req) && sent)
		return err_set(KV_EUNKNOWN,
			       "'%s': %s; the write may or may not have been "
			       "applied: check before retrying",
			       name, why);
	if (e == ETIMEDOUT)
		return err_set(KV_ETIMEOUT,
			       "request to '%s' timed out; try again or "
			       "increase --timeout",
			       name);
	if (e == ENOMEM)
		return err_sys(e, "cannot receive the reply from '%s'", name);
	return err_set(KV_EUNREACHABLE, "lost the connection to '%s': %s%s",
		       name, why,
		       req->cursor.len != 0 ? " in the middle of a scan" : "");
}

/* One request and its reply on the open connection. *again: it failed in a way
 * that allows the same request to be sent on another connection. *deadline_ms
 * moves. */
static int round_trip(struct remote *r, const struct request *req,
		      uint64_t *deadline_ms, struct reply *reply, bool *again)
{
	size_t sent = r->is_sent ? r->out.len : 0;
	int e = r->is_sent ? 0 : discard_replies(r, deadline_ms), code = 0;

	if (e == 0)
		e = send_line(r, deadline_ms, &sent);
	if (e == 0 && req->reads_ahead)
		e = ask_ahead(r, req, *deadline_ms);
	r->is_sent = false;
	/* A server that refuses a request half-way says why before it goes. */
	if (e == 0 || e == EPIPE || e == ECONNRESET) {
		int received = receive_reply(r, req, deadline_ms, reply, &code);

		e = received == 0 || e == 0 ? received : e;
	}
	if (e != 0) {
		r->is_cut_off = e == ETIMEDOUT && r->transport.is_patient &&
				r->addresses.items[r->at].host != NULL &&
				socket_undelivered(&r->socket) >= sent;
		*again = e != ENOMEM && !request_needs_connection(req) &&
			 (sent == 0 || may_repeat(req)) &&
			 (e != ETIMEDOUT || r->addresses.count > 1 ||
			  r->is_cut_off);
		if (e == ETIMEDOUT && sent == r->out.len)
			r->transport.hung = server_name(r);
		r->transport.was_reset = e == ECONNRESET || e == EPIPE;
		code = no_reply(r, req, e, sent != 0);
		leave_node(r);
		return code;
	}
	r->ahead += req->next != NULL;
	r->has_next = code == 0 && reply->code == 0 &&
		      (req->next != NULL ||
		       (req->reads_ahead && reply->cursor.len != 0));
	if (sent < r->out.len || code != 0)
		disconnect(r);
	if (code != 0 && request_is_write(req))
		return err_set(KV_EUNKNOWN,
			       "invalid reply from '%s'; the write may or may "
			       "not have been applied",
			       server_name(r));
	return code;
}

/* The same, and again with its own cursor if the server cannot read ahead. */
static int exchange(struct remote *r, const struct request *req,
		    uint64_t *deadline_ms, struct reply *reply, bool *again)
{
	int code = round_trip(r, req, deadline_ms, reply, again);

	if (code != 0 || reply->code == 0 || r->ahead == 0 ||
	    reply->cause != CAUSE_BAD_CURSOR)
		return code;
	r->lacks_next = true;
	return round_trip(r, req, deadline_ms, reply, again);
}

/* Whether the reply leaves hope that another node, or the same one a little
 * later, has a better one. */
static bool is_passing(const struct reply *reply)
{
	return reply->code == KV_EUNAVAILABLE || reply->code == KV_EUNKNOWN;
}

static void pause_until(uint64_t when_ms)
{
	uint64_t now = clock_monotonic_ms();

	if (when_ms > now)
		poll(NULL, 0, (int)(when_ms - now));
}

/* The node knows that nobody will ever tell, or that too few nodes can be
 * reached, and every address was tried. */
static bool is_last_word(const struct reply *reply, bool tried_all)
{
	return reply->final && (reply->code == KV_EUNKNOWN || tried_all);
}

/* From now on the request says that it may have been carried out. */
static void mark_again(struct remote *r, const struct request *req)
{
	struct request marked = *req;

	marked.once.again = true;
	buf_clear(&r->out);
	json_request_write(&r->out, &marked, now_for(req));
}

/* The shortest timeout that can work at this distance. */
static uint64_t distance_ms(const struct remote *r, const struct request *req)
{
	return is_patient(r, req) ? (uint64_t)DIAL_TRIPS * r->rtt_ms : 0;
}

/* How much longer than others it may take. */
static uint64_t extra_ms(const struct remote *r, const struct request *req)
{
	size_t tags = req->per_tag ? req->nchanges : 0, elements = 0;

	for (size_t i = 0; i < req->nchanges; i++)
		elements += change_elements(&req->changes[i]);
	return r->out.len / BYTES_PER_MS + elements / ELEMENTS_PER_MS +
	       (req->op == OP_DELETE ? req->nchanges / DELETES_PER_MS : 0) +
	       (op_may_wait(req->op) ? req->wait_ms : 0) +
	       (req->wants_progress ? MIN(tags, FIRST_TAGS) : tags);
}

static uint64_t answer_ms(const struct remote *r)
{
	return ANSWER_MS + 2 * (uint64_t)r->rtt_ms;
}

static uint64_t share_of(const struct remote *r, uint64_t deadline_ms)
{
	uint64_t now = clock_monotonic_ms();
	uint64_t left = deadline_ms > now ? deadline_ms - now : 0;
	uint64_t share = left / r->addresses.count;

	share = MAX(share, answer_ms(r));
	return now + (share < left ? share : left);
}

/* Connecting leaves the node time to answer. */
static uint64_t connect_by(const struct remote *r, uint64_t deadline_ms)
{
	uint64_t share = share_of(r, deadline_ms);

	return share + ANSWER_MS < deadline_ms ? deadline_ms - ANSWER_MS
					       : share;
}

/* Of one server: asks again only where the connection was the trouble. */
static int ask_once(struct remote *r, const struct request *req,
		    uint64_t deadline_ms, struct reply *reply)
{
	bool again = true;
	int code = 0;

	for (int i = 0; i <= 1 && again && code != KV_EUNKNOWN; i++) {
		again = false;
		/* A firewall may have forgotten only that connection. */
		if (i != 0 && r->is_cut_off)
			deadline_ms = clock_monotonic_ms() + ANSWER_MS +
				      distance_ms(r, req);
		if (r->socket.fd < 0) {
			code = connect_any(r, deadline_ms);
			if (r->transport.on_demand) /* we may have started it */
				deadline_ms =
					clock_monotonic_ms() + r->timeout_ms;
		}
		if (r->socket.fd >= 0)
			code = exchange(r, req, &deadline_ms, reply, &again);
	}
	return code;
}

/* What is not available was not carried out, and may be a moment later: a node
 * keeps a request for less than an election can take. */
static int ask_one(struct remote *r, const struct request *req,
		   uint64_t deadline_ms, struct reply *reply)
{
	struct backoff pause = pauses;

	for (;;) {
		int code = ask_once(r, req, deadline_ms, reply);

		if (code != 0 || reply->code != KV_EUNAVAILABLE ||
		    reply->final || request_needs_connection(req) ||
		    req->op == OP_CLUSTER ||
		    clock_monotonic_ms() + pause.next_ms + answer_ms(r) >
			    deadline_ms)
			return code;
		disconnect(r); /* it may have been refused as a whole */
		pause_until(clock_monotonic_ms() + backoff_next(&pause));
	}
}

/* An earlier try may have been carried out: a later one that got nowhere must
 * not make it look as if nothing had happened. Nor does it hide why a node has
 * refused the request. */
static int give_up(const struct remote *r, int code, bool unsure,
		   const char *refusal)
{
	if (unsure)
		return err_set(
			KV_EUNKNOWN,
			"none of %zu nodes confirmed the write in time; it may "
			"or may not have been applied: check before "
			"retrying%s%s",
			r->addresses.count, refusal[0] != '\0' ? "; " : "",
			refusal);
	return refusal[0] != '\0' &&
			       (code == KV_ETIMEOUT || code == KV_EUNREACHABLE)
		       ? err_set(code, "%s", refusal)
		       : code;
}

/* Of the nodes of a cluster, round and round while there is time. */
static int ask_any(struct remote *r, const struct request *req,
		   uint64_t deadline_ms, struct reply *reply)
{
	struct backoff pause = pauses;
	uint64_t base_ms = deadline_ms;
	size_t interruptions = INTERRUPTIONS * r->addresses.count;
	char refusal[ERR_TEXT_MAX / 2] = "";
	bool unsure = false;
	int code;

	for (size_t tries = 1;; tries++) {
		bool again = false, passing;
		bool is_free = tries == 1 && r->transport.is_patient;
		uint64_t began, until, kept = is_free ? 0 : RETRY_MS;

		code = 0;
		if (r->socket.fd < 0)
			code = connect_any(r, connect_by(r, deadline_ms));
		if (r->socket.fd < 0)
			return give_up(r, code, unsure, refusal);
		began = r->moved_ms = clock_monotonic_ms();
		until = may_repeat(req) ? share_of(r, deadline_ms)
					: deadline_ms;
		until += extra_ms(r, req);
		r->silence_ms =
			MAX(time_left(until),
			    time_left(deadline_ms - MIN(deadline_ms, kept)));
		r->is_selective = request_traits(req)->reads_only &&
				  may_repeat(req) &&
				  tries <= r->addresses.count / 2;
		code = exchange(r, req, &until, reply, &again);
		deadline_ms = MAX(deadline_ms, base_ms + r->moved_ms - began);
		if (is_free && r->transport.hung != NULL)
			deadline_ms = MAX(deadline_ms,
					  clock_monotonic_ms() + RETRY_MS);
		if (interruptions != 0 &&
		    (code != 0 || reply->code == KV_EUNKNOWN)) {
			interruptions--;
			base_ms += r->moved_ms - began;
		}
		if (code == 0 && reply->code == KV_EUNAVAILABLE)
			snprintf(refusal, sizeof(refusal), "%s",
				 reply->message);
		passing = code == 0 && is_passing(reply);
		if (passing && is_last_word(reply, tries >= r->addresses.count))
			return code;
		if (passing)
			again = may_repeat(req);
		if (!unsure && !request_traits(req)->repeats &&
		    (code == KV_EUNKNOWN ||
		     (passing && reply->code == KV_EUNKNOWN))) {
			unsure = true;
			mark_again(r, req);
		}
		/* A last try that is cut short would leave a write's outcome
		 * unknown for nothing. */
		if (!again || buf_failed(&r->out) ||
		    clock_monotonic_ms() + pause.next_ms + ANSWER_MS >
			    deadline_ms)
			return give_up(r, code,
				       unsure && (code != 0 || passing),
				       refusal);
		if (passing)
			leave_node(r);
		if (tries % r->addresses.count != 0)
			continue;
		pause_until(clock_monotonic_ms() + backoff_next(&pause));
	}
}

/* Of a handle that was opened lazily. *deadline_ms moves by the time taken. */
static int connect_first(struct remote *r, const struct request *req,
			 uint64_t *deadline_ms)
{
	uint64_t began = clock_monotonic_ms();
	int code;

	r->is_sent =
		request_traits(req)->reads_only && r->out.len < SHORT_BYTES;
	code = connect_any(r, *deadline_ms);
	r->is_sent &= code == 0;
	*deadline_ms += clock_monotonic_ms() - began;
	return code;
}

static bool asks_for_progress(const struct remote *r, const struct request *req)
{
	/* Such a server may have to count the keys. */
	bool counts = req->op == OP_INFO && r->transport.on_demand;

	return (!request_traits(req)->local || counts) && req->op != OP_CLUSTER;
}

static int remote_ask(struct transport *t, const struct request *req,
		      uint64_t deadline_ms, struct reply *reply)
{
	struct remote *r = (struct remote *)t;
	bool cluster = r->addresses.count > 1;
	struct request named = *req;
	int code;

	if (cluster && request_is_write(req) && req->once.client.len == 0) {
		named.once.client = slice_of(r->client, sizeof(r->client));
		named.once.number = ++r->number;
	}
	t->hung = NULL;
	t->was_reset = false;
	named.wants_progress = asks_for_progress(r, req);
	buf_clear(&r->out);
	json_request_write(&r->out, &named, now_for(req));
	if (req->next != NULL) {
		assert(request_traits(req)->repeats &&
		       request_traits(req->next)->repeats);
		json_request_write(&r->out, req->next, now_for(req->next));
	}
	if (buf_failed(&r->out))
		return err_sys(ENOMEM, "cannot build the request");
	r->is_sent = r->ahead != 0 && r->has_next &&
		     (req->reads_ahead || req->was_next);
	if (r->is_sent)
		r->ahead--;
	else if (discard_replies(r, &deadline_ms) != 0 ||
		 (r->socket.fd >= 0 && socket_is_stale(&r->socket)))
		disconnect(r);
	if (r->is_unopened && (code = connect_first(r, req, &deadline_ms)) != 0)
		return code;
	deadline_ms =
		MAX(deadline_ms, clock_monotonic_ms() + distance_ms(r, req));
	deadline_ms += extra_ms(r, &named);
	r->silence_ms = r->timeout_ms = time_left(deadline_ms);
	if (r->socket.fd < 0 && request_needs_connection(req))
		return no_reply(r, req, ECONNRESET, false);
	code = cluster ? ask_any(r, &named, deadline_ms, reply)
		       : ask_one(r, &named, deadline_ms, reply);
	/* It may be the record of this client's last write that is damaged. */
	if (code == 0 && reply->code == KV_EDAMAGED)
		arc4random_buf(r->client, sizeof(r->client));
	buf_clear(&r->out);
	buf_trim(&r->out, BUFFER_KEPT);
	return code;
}

static void remote_close(struct transport *t)
{
	struct remote *r = (struct remote *)t;

	disconnect(r);
	arena_free(r->arena);
	buf_release(&r->in);
	buf_release(&r->out);
	address_list_release(&r->addresses);
	free(r);
}

void remote_hang_up(struct transport *t)
{
	disconnect((struct remote *)t);
}

const struct address_list *remote_addresses(const struct transport *t)
{
	return &((const struct remote *)t)->addresses;
}

struct cluster_identity *remote_cluster(struct transport *t)
{
	struct remote *r = (struct remote *)t;

	return r->addresses.count > 1 ? &r->cluster : NULL;
}

int remote_open(struct transport **out, const char *address,
		uint64_t deadline_ms)
{
	struct address_list list;
	int r = address_list_parse(&list, address);

	return r != 0 ? r : remote_open_list(out, &list, deadline_ms);
}

int remote_open_list(struct transport **out, struct address_list *list,
		     uint64_t deadline_ms)
{
	static const struct transport_ops ops = {
		.ask = remote_ask,
		.close = remote_close,
	};
	struct remote *r = calloc(1, sizeof(*r));
	int code;

	if (r == NULL) {
		code = err_sys(ENOMEM, "cannot open '%s'", list->items[0].text);
		address_list_release(list);
		return code;
	}
	r->transport.ops = &ops;
	r->socket = SOCKET_NONE;
	arc4random_buf(r->client, sizeof(r->client));
	r->addresses = *list;
	r->arena = arena_new();
	if (r->arena == NULL) {
		code = err_sys(ENOMEM, "cannot open '%s'", server_name(r));
		goto fail;
	}
	r->is_unopened = true;
	code = deadline_ms != 0 ? connect_any(r, deadline_ms) : 0;
	if (code != 0)
		goto fail;
	r->transport.on_demand =
		r->addresses.count == 1 && !r->is_unopened &&
		autostart_adopt(&r->addresses.items[r->at], r->socket.fd);
	*out = &r->transport;
	return 0;
fail:
	remote_close(&r->transport);
	return code;
}
