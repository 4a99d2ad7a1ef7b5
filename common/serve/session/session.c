/*
 * session.c - the requests of a session: from its input through the
 * coordinator into its reply queue; see session.h. They are parsed outside the
 * gate where possible, and run inside; session_shared.c has plain lookups, and
 * session_io.c moves the bytes.
 *
 * A request takes a slot in the queue, and its reply comes to on_reply(),
 * during the call or later. A reply with nothing before it, and dependent on
 * nothing that is still being synced, goes straight into the output.
 */
#include "serve/session/session.h"

#include "base/clock.h"
#include "base/err.h"
#include "coord/coord.h"
#include "exec/reader.h"
#include "ops/ops.h"
#include "proto/json/json.h"
#include "proto/resp/channels.h"
#include "serve/loop/committer.h"
#include "serve/loop/late.h"
#include "serve/loop/threads.h"
#include "serve/metrics/http_session.h"
#include "serve/metrics/metrics.h"
#include "serve/metrics/timings_report.h"
#include "serve/node/node.h"
#include "serve/node/peer_session.h"
#include "serve/os/accounts.h"
#include "serve/session/blocked.h"
#include "serve/session/excess.h"
#include "serve/session/follower.h"
#include "serve/session/interim.h"
#include "serve/session/large.h"
#include "serve/session/pubsub.h"
#include "serve/session/request_log.h"
#include "serve/session/tracking.h"

#include <assert.h>

/* Enough for any token. */
#define STRANGER_MAX BUDGET_FREE

static void write_reply(struct session *s, struct buf *out,
			const struct reply *reply, struct slice tag)
{
	struct reply longer;
	uint64_t now = reply->nitems != 0 ? clock_wall_ms() : 0;

	if (reply->op == OP_INFO && reply->code == 0 && !reply->timings) {
		longer = *reply;
		server_info_extend(s->hub, &longer.info, &longer.ninfo);
		reply = &longer;
		if (s->pipeline.protocol == &protocol_http) {
			http_write_info(out, s->hub, reply, tag);
			return;
		}
	}
	s->pipeline.protocol->write_reply(out, reply, tag, now);
}

/* Appends a large reply without a copy, if it is all that `from` holds. */
static bool take_buffer(struct buf *out, struct buf *from, struct slice reply)
{
	if (reply.len <= BUDGET_REPLY_SMALL || from == NULL ||
	    reply.data != from->data || reply.len != from->len)
		return false;
	buf_append_buf(out, from);
	buf_clear(from);
	return true;
}

/* Appends the reply to `out`. A command has written it already, to the end of
 * req->out: if that is not `out`, it moves. */
static void put_reply(struct session *s, struct buf *out,
		      const struct request *req, const struct reply *reply,
		      struct slice tag)
{
	if (reply->code != 0 || s->pipeline.protocol->framed) {
		write_reply(s, out, reply, tag);
	} else if (req == NULL || req->op != OP_COMMAND) {
		if (!take_buffer(out, reply->holder, reply->encoded))
			write_reply(s, out, reply, tag);
	} else if (req->out != out && !take_buffer(out, req->out, reply->raw)) {
		buf_append_slice(out, reply->raw);
		out->failed |= req->out->failed; /* all after it would shift */
		req->out->len -= reply->raw.len;
	}
	if (s->cache != NULL)
		tracking_follow_reply(s, out);
}

/* Keeps a reply until it may leave; empties `encoded`. */
static void hold(struct session *s, struct reply_slot *slot,
		 const struct reply *reply, struct buf *encoded)
{
	struct reply_gate gate = {reply->after, reply->confirm,
				  reply->wrote || reply->code == KV_EUNKNOWN};

	if (!reply_slot_hold(slot, &gate, encoded)) {
		session_close(s); /* out of memory; it lets go of the slot */
		reply_slot_drop(slot);
	}
	buf_clear(encoded);
}

static void hold_reply(struct session *s, struct reply_slot *slot,
		       const struct request *req, const struct reply *reply)
{
	struct buf *held = &s->hub->buffers.scratch;

	put_reply(s, held, req, reply, reply_slot_tag(slot));
	if (s->hub->slow.limit_ns != 0)
		slow_hold(reply_slot_timed(slot), reply);
	hold(s, slot, reply, held);
}

/* The reply can be held: somebody wakes the hub when it may go. */
static bool has_to_wait(struct session *s, const struct reply *reply)
{
	struct hub *hub = s->hub;

	if (coord_may_tell(hub->coord, reply->after, reply->confirm))
		return false;
	if (hub->mailbox.awaits < reply->after)
		hub->mailbox.awaits = reply->after;
	committer_join(hub->committer, &s->pipeline.group);
	return true;
}

/* What is not from the store, the protocol may have been waiting for. */
static const struct reply *note_arrival(struct session *s,
					const struct request *req,
					const struct reply *reply,
					struct slice tag, struct reply *seen)
{
	if ((req != NULL && reply->code == 0) ||
	    s->pipeline.protocol->arrived == NULL)
		return reply;
	*seen = *reply;
	seen->encoded =
		s->pipeline.protocol->arrived(s->pipeline.own, reply, tag);
	return seen;
}

/* Counts the request that is being submitted, now that it has run or is
 * pending. Joined reads that have not run stay in the input. */
static inline void take_submitted(struct session *s)
{
	struct pipeline *p = &s->pipeline;
	struct timed *timed = reply_slot_timed(p->submitted);
	struct feed *feed = p->feed;
	struct hub *hub = s->hub;

	p->submitted = NULL;
	if (feed->count > 1)
		(void)p->protocol->settle(p->own, feed);
	hub->counts.requests += feed->count;
	committer_note(hub->committer, s->id, feed->count);
	if (feed->request.op == OP_SCAN)
		admin_log_note(s, &feed->request);
	timings_begin(&hub->timings, feed, timed);
	slowest_begin(s, feed, timed);
	if (hub->slow.limit_ns != 0)
		slow_note(s, feed, timed);
}

/* The request that is being submitted has failed. True: it stays in the input,
 * as single writes or until there is room for its reply. */
static bool has_to_repeat(struct session *s, const struct request *req,
			  const struct reply *reply)
{
	struct pipeline *p = &s->pipeline;

	if (req->joined)
		p->protocol->split(p->own, p->feed);
	else if (s->hub->tight && reply->code == KV_ETOOBIG &&
		 request_may_rerun(req))
		p->stall = STALL_ROOM;
	else
		return false;
	if (p->scan == p->submitted)
		p->scan = NULL;
	p->submitted = NULL;
	return true;
}

/* One that had to wait for a leader is there, but need not be kept. */
static const struct reply *keep_arrival(const struct session *s,
					const struct request *req,
					const struct reply *reply,
					struct reply *refusal)
{
	if (req != NULL || reply->budgeted || s->pipeline.protocol->framed ||
	    budget_has_room(s->hub->budget) ||
	    reply_size(reply) <= BUDGET_REPLY_SMALL)
		return reply;
	*refusal = (struct reply){
		.code = reply->wrote ? KV_EUNKNOWN : KV_EUNAVAILABLE,
		.message = "no buffer space for the reply: other clients are "
			   "not reading their replies; try again later",
	};
	return refusal;
}

static void await(struct session *s, struct reply_slot *slot, enum stall why)
{
	assert(s->pipeline.stall == STALL_NONE);
	s->pipeline.stall = why;
	s->pipeline.awaited = slot;
}

/* The session goes on after those that have waited meanwhile. Its reply leaves
 * together with the next ones. */
static void end_await(struct session *s)
{
	assert(s->pipeline.stall == STALL_PENDING ||
	       s->pipeline.stall == STALL_BLOCK);
	s->pipeline.stall = STALL_NONE;
	s->pipeline.awaited = NULL;
	if (s->pipeline.pumping || s->state != SESSION_OPEN)
		return;
	session_delist(s, SESSIONS_STALLED);
	session_enlist(s, SESSIONS_STALLED);
}

bool session_closes_for(const struct session *s, int code)
{
	return code == KV_EUNAVAILABLE && s->hub->node != NULL &&
	       node_has_sentinels(s->hub->node) &&
	       s->pipeline.protocol == &protocol_resp &&
	       s->pipeline.own != NULL && !resp_is_readonly(s->pipeline.own);
}

static void end_scan(struct pipeline *p, const struct reply *reply)
{
	p->scan = NULL;
	buf_release(&p->cursor);
	if (reply->code == 0)
		buf_append_slice(&p->cursor,
				 reply->encoded.len != 0
					 ? json_reply_cursor(reply->encoded)
					 : reply->cursor);
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct reply_slot *slot = arg;
	struct session *s = reply_slot_owner(slot);
	struct hub *hub = s != NULL ? s->hub : hub_of_slot(slot);
	struct reply refusal, seen, raised, bare;
	size_t mark;

	if (s != NULL && s->has_tracked && reply->code == 0)
		reply = tracking_take_receipt(s, req, reply, &bare);
	if (reply->op == OP_COMMAND && reply->code == 0 &&
	    reply->messages.len != 0) {
		buf_clear(hub->published);
		buf_append_slice(hub->published, reply->messages);
	}
	if (hub->published->len != 0)
		reply = pubsub_post(hub, reply, &raised);
	if (reply->stage == REPLY_INTERIM) {
		interim_send(s, slot, reply);
		return;
	}
	if (s == NULL ||
	    (reply->code != 0 && req != NULL && s->pipeline.submitted == slot &&
	     has_to_repeat(s, req, reply))) {
		reply_slot_drop(slot);
		return;
	}
	if (s->pipeline.submitted == slot)
		take_submitted(s);
	/* It has waited for room, or may hold the only copy of an element. */
	if (s->pipeline.awaited == slot)
		end_await(s);
	else
		reply = keep_arrival(s, req, reply, &refusal);
	reply = note_arrival(s, req, reply, reply_slot_tag(slot), &seen);
	if (s->pipeline.scan == slot)
		end_scan(&s->pipeline, reply);
	if (reply->code != 0 && reply_slot_timed(slot)->kinds[0] == OP_CLUSTER)
		admin_log_failed(s, reply);
	if (reply->code != 0 && session_closes_for(s, reply->code) &&
	    (s->state == SESSION_FINISHING || !node_is_led(hub->node))) {
		hold_reply(s, slot, req, reply);
		if (session_is_closing(s))
			return;
		reply_slot_withhold(slot);
		session_enlist(s, SESSIONS_DIRTY);
	} else if (!has_to_wait(s, reply) && reply_slot_is_first(slot)) {
		mark = s->transport.out.len;
		put_reply(s, &s->transport.out, req, reply,
			  reply_slot_tag(slot));
		if (req != NULL && !request_traits(req)->looks_up)
			slowest_answered(reply_slot_timed(slot));
		timings_end(&s->hub->timings, reply_slot_timed(slot),
			    s->transport.out.len - mark);
		reply_slot_drop(slot);
	} else {
		hold_reply(s, slot, req, reply);
	}
	if (s->pipeline.stall == STALL_REPLY)
		s->pipeline.stall = STALL_NONE;
	if (s->pipeline.protocol->settle != NULL &&
	    s->pipeline.protocol->settle(s->pipeline.own, NULL))
		session_finish(s);
	if (!s->pipeline.pumping && !session_is_closing(s)) {
		session_count_unsent(s); /* before the next request runs */
		session_enlist(s, SESSIONS_DIRTY);
	}
}

static struct reply_slot *push_slot(struct session *s, struct slice tag)
{
	struct reply_slot *slot = reply_queue_push(&s->pipeline.queue, tag);

	if (slot == NULL)
		session_close(s); /* out of memory */
	return slot;
}

/* A reply of the session's own, which depends on no write. */
static void answer(struct session *s, const struct feed *feed,
		   const struct reply *reply)
{
	struct reply_slot *slot;

	if (s->pipeline.queue.count == 0 || s->pipeline.queue.unordered)
		write_reply(s, &s->transport.out, reply, feed->tag);
	else if ((slot = push_slot(s, feed->tag)) != NULL)
		hold_reply(s, slot, NULL, reply);
}

static void refuse(struct session *s, const struct feed *feed)
{
	struct reply reply = {.code = feed->code,
			      .cause = err_cause(),
			      .message = err_text()};

	end_scan(&s->pipeline, &reply); /* it may have been one */
	answer(s, feed, &reply);
}

/* What is not about keys, and needs rights all the same; the rest is seen to by
 * the transaction. True: it is answered. */
static bool is_refused(struct session *s, struct feed *feed)
{
	const struct request *req = &feed->request;
	const struct rights *rights = req->rights;

	feed->code = 0;
	if (req->op == OP_AUTH) {
		if (s->hub->users != NULL &&
		    !users_login(s->hub->users, &s->login, "JSON",
				 (struct slice){0}, req->keys[0]))
			feed->code =
				err_set(KV_EPERM,
					"authentication failed: invalid token");
		answer(s, feed,
		       &(struct reply){.op = OP_AUTH,
				       .code = feed->code,
				       .message = err_text()});
		return true;
	}
	if (rights == NULL)
		return false;
	if (rights->text.len == 0 || req->op == OP_CLUSTER ||
	    req->debug_unreliable)
		feed->code = rights_check_admin(rights);
	if (feed->code == 0)
		return false;
	refuse(s, feed);
	if (req->op == OP_CLUSTER)
		admin_log_denied(s, req);
	return true;
}

void session_push(struct session *s)
{
	struct buf *pushed = &s->hub->buffers.scratch;
	struct reply_slot *slot;

	if (s->pipeline.queue.count == 0) {
		buf_append_slice(&s->transport.out, buf_slice(pushed));
		s->transport.out.failed |= pushed->failed;
	} else if ((slot = push_slot(s, slice_of(NULL, 0))) != NULL) {
		hold(s, slot, &(struct reply){0}, pushed);
	}
	buf_clear(pushed);
}

/* A reply that did not need the store keeps its place all the same, except for
 * a peer: an echo that waited for a commit would look like congestion. */
static void reply_now(struct session *s, const struct feed *feed)
{
	struct hub *hub = s->hub;
	struct reply_slot *slot;

	hub->counts.requests += !pipeline_is_peer(&s->pipeline);
	if (s->pipeline.queue.count == 0 || s->pipeline.queue.unordered) {
		buf_append_slice(&s->transport.out, feed->reply);
		if (feed->kinds != NULL)
			timings_note(&hub->timings, feed);
		return;
	}
	slot = push_slot(s, slice_of(NULL, 0));
	if (slot == NULL)
		return;
	if (feed->kinds != NULL)
		timings_begin(&hub->timings, feed, reply_slot_timed(slot));
	buf_append_slice(&hub->buffers.scratch, feed->reply);
	hold(s, slot, &(struct reply){0}, &hub->buffers.scratch);
}

static void follow(struct session *s, struct feed *feed)
{
	feed->code =
		capability_check(s->hub->coord->ops->capabilities, CAN_FOLLOW);
	if (feed->code == 0)
		feed->code = follower_begin(s, &feed->request, feed->tag);
	if (feed->code != 0)
		refuse(s, feed);
	if (feed->code == 0 && feed->reply.len != 0) {
		reply_now(s, feed);
	} else {
		s->hub->counts.requests++;
		timings_note(&s->hub->timings, feed);
	}
}

static void answer_timings(struct session *s, const struct feed *feed)
{
	struct reply reply = {.op = OP_INFO, .timings = true};
	struct arena memory = {0};

	reply.code = timings_report(s->hub, feed->rights, &memory, &reply);
	reply.message = err_text();
	answer(s, feed, &reply);
	arena_release(&memory);
}

/* Replaces CURSOR_NEXT. False: the scan waits for that, or is answered. */
static bool resolve_cursor(struct session *s, struct feed *feed)
{
	struct pipeline *p = &s->pipeline;

	if (p->protocol->framed ||
	    !slice_eq(feed->request.cursor, slice_str(CURSOR_NEXT)))
		return true;
	if (p->scan != NULL) {
		p->stall = STALL_REPLY;
		return false;
	}
	if (p->cursor.len == 0)
		feed->code = err_cause_set(CAUSE_BAD_CURSOR, KV_EDATA,
					   "invalid scan cursor: no scan of "
					   "this connection has a next page");
	else if (!budget_is_ample(s->hub->budget))
		feed->code =
			err_cause_set(CAUSE_BAD_CURSOR, KV_EDATA,
				      "invalid scan cursor: buffers are "
				      "too short for pipelined pages; use "
				      "the cursor from the previous reply");
	else
		feed->code = json_request_set_cursor(s->hub->parser->json,
						     &feed->request,
						     buf_slice(&p->cursor));
	if (feed->code != 0)
		refuse(s, feed);
	return feed->code == 0;
}

static void submit(struct session *s, struct feed *feed)
{
	struct hub *hub = s->hub;
	struct pipeline *p = &s->pipeline;
	struct request *req = &feed->request;
	struct claim claim = {0};
	struct reply_slot *slot;
	struct task to;

	req->rights = feed->rights;
	if ((req->rights != NULL || req->op == OP_AUTH) && is_refused(s, feed))
		return;
	if (req->op == OP_FOLLOW && !p->protocol->framed) {
		follow(s, feed);
		return;
	}
	if (req->wants_timings) {
		answer_timings(s, feed);
		return;
	}
	if (hub->slow.limit_ns != 0)
		slow_begin(s);
	if (req->op != OP_COMMAND)
		interim_begin(s, feed);
	else if (s->cache != NULL)
		tracking_note_request(s, req);
	if ((req->op == OP_SCAN && !resolve_cursor(s, feed)) ||
	    session_puts_off(s, req, &claim))
		return;

	hub_limit_reply(hub, req, hub->tight);
	if (req->op == OP_COMMAND)
		req->out = p->protocol->framed	 ? &hub->buffers.command
			   : p->queue.count == 0 ? &s->transport.out
						 : &hub->buffers.scratch;
	slot = push_slot(s, feed->tag);
	if (slot == NULL)
		return;
	req->joined = feed->joined_writes;
	req->progress = &p->progress;
	req->source.presence = reply_slot_presence(slot);
	req->source.claim = claim.is_queued ? reply_slot_claimed(slot) : NULL;
	req->source.stream =
		session_stream(s) | req->source.stream % (1u << STREAM_BITS);
	if (request_traits(req)->reads_only && !request_traits(req)->looks_up &&
	    !feed->may_block)
		p->scanned = true;
	if (req->op == OP_CLUSTER)
		admin_log_note(s, req);
	if (req->op == OP_SCAN && !p->protocol->framed)
		p->scan = slot;

	p->submitted = slot;
	p->feed = feed;
	to = (struct task){.fn = on_reply, .arg = slot};
	if (feed->may_block && !p->protocol->framed)
		await(s, slot, STALL_BLOCK);
	if ((feed->may_block || op_may_wait(req->op)) &&
	    !late_redirect(hub, &to))
		request_refuse(req, to.fn, to.arg, KV_ENOMEM, "out of memory");
	else if (feed->may_block)
		blocked_submit(s, req, to.fn, to.arg);
	else if (req->op != OP_CLUSTER || hub->node == NULL ||
		 !node_takes_command(hub->node, req, to.fn, to.arg))
		coord_submit(hub->coord, req, to.fn, to.arg);

	if (p->submitted != NULL && !session_is_closing(s)) { /* no reply yet */
		assert(!req->joined);
		take_submitted(s);
		reply_slot_claim(slot, &claim);
		if (p->awaited == NULL && session_pending(s) != NULL)
			await(s, slot, STALL_PENDING);
	}
	/* Of joined requests, which did not become pending. */
	if (p->progress.paused || p->progress.fetch != NULL)
		progress_release(&p->progress);
	if (p->protocol->framed)
		buf_clear(&hub->buffers.command);
}

void session_tell(struct session *s, uint64_t after)
{
	struct buf *told = &s->hub->buffers.scratch, empty = s->transport.out;
	struct reply gate = {.after = after};
	struct reply_slot *slot;

	if (told->len == 0 && !buf_failed(told))
		return;
	if (!has_to_wait(s, &gate)) {
		s->transport.out = *told;
		*told = empty;
		return;
	}
	slot = push_slot(s, slice_of(NULL, 0));
	if (slot != NULL)
		hold(s, slot, &gate, told);
}

void session_refuse(struct session *s, int code)
{
	hub_enter(s->hub);
	refuse(s, &(struct feed){.code = code});
	hub_leave(s->hub);
	session_finish(s);
}

/* The first of these that takes what a connection begins with is spoken on it.
 */
static const struct protocol *const protocols[] = {
	&protocol_peer,
	&protocol_resp,
	&protocol_json,
};

const struct protocol *session_sniff(struct slice input)
{
	size_t i = 0;

	while (!protocols[i]->sniff(input))
		i++;
	return protocols[i];
}

static bool is_on_sentinel_port(const struct session *s)
{
	const char *ends = s->transport.ends, *port;

	if (s->hub->place.sentinel_port == 0 || ends == NULL)
		return false;
	port = strrchr(ends + strlen(ends) + 1, ':');
	return port != NULL &&
	       strtoul(port + 1, NULL, 10) == s->hub->place.sentinel_port;
}

static bool open_protocol(struct session *s)
{
	s->pipeline.own = s->pipeline.protocol->open(s->hub->parser, s->id);
	if (s->pipeline.own == NULL) /* out of memory */
		session_close(s);
	else if (s->pipeline.protocol == &protocol_resp &&
		 is_on_sentinel_port(s))
		resp_set_sentinel(s->pipeline.own);
	else if (s->pipeline.protocol == &protocol_peer)
		peer_session_set_socket(s->pipeline.own,
					&s->transport.io.handle);
	return s->pipeline.own != NULL;
}

/* Chooses the protocol by the first byte that is no line end; false: there is
 * none yet, or the client may not speak here. */
static bool choose_protocol(struct session *s, struct slice *input)
{
	struct pipeline *p = &s->pipeline;
	const char *why = NULL;

	while (input->len != 0 &&
	       (input->data[0] == '\n' || input->data[0] == '\r')) {
		input->data++;
		input->len--;
	}
	if (input->len == 0)
		return false;
	enum cause cause;

	if (s->seen.is_excess) {
		excess_answer(s, *input);
		return false;
	}
	p->protocol =
		is_on_sentinel_port(s) ? &protocol_resp : session_sniff(*input);
	p->queue.unordered = p->protocol->framed;
	/* Nodes prove themselves. */
	if (s->transport.origin == TRANSPORT_REMOTE && !p->protocol->framed)
		why = hub_refuses_far(s->hub, s->transport.tls != NULL);
	cause = why != NULL && !s->hub->options.only_near ? CAUSE_NEEDS_TLS
							  : CAUSE_NOT_ADMITTED;
	if (s->transport.origin == TRANSPORT_LOCAL && !p->protocol->framed &&
	    s->hub->options.accounts != NULL) {
		/* Probes and metrics reveal no keys. */
		enum http_start http =
			is_on_sentinel_port(s) ? HTTP_NO : http_sniff(*input);

		if (http == HTTP_NO)
			why = accounts_refuse(s->hub->options.accounts,
					      s->account);
		else
			p->protocol = http == HTTP_YES ? &protocol_http : NULL;
		if (p->protocol == NULL)
			return false;
	}
	if (why != NULL) {
		if (http_sniff(*input) == HTTP_YES)
			http_write_refusal(&s->transport.out, *input, KV_EPERM,
					   why);
		else
			p->protocol->write_reply(
				&s->transport.out,
				&(struct reply){.code = KV_EPERM,
						.cause = cause,
						.message = why},
				slice_of(NULL, 0), 0);
		session_finish(s);
		return false;
	}
	return open_protocol(s);
}

static void speak_http(struct session *s)
{
	s->pipeline.protocol->close(s->pipeline.own);
	s->pipeline.protocol = &protocol_http;
	open_protocol(s);
}

/* Small replies are made also while there is no room; but not many for somebody
 * who does not fetch them. */
static size_t unsent_max(const struct session *s)
{
	return session_may_reply(s) ? SESSION_UNSENT_MAX
				    : budget_reply_small(s->hub->budget);
}

static bool is_stalled(const struct session *s)
{
	switch (s->pipeline.stall) {
	case STALL_QUEUE:
		return s->pipeline.queue.count >= UNORDERED_MAX;
	case STALL_ROOM:
		return !session_may_reply(s);
	case STALL_STORE:
		return hub_is_busy(s->hub);
	case STALL_LINKS:
		return s->hub->coord->congested;
	default:
		return true;
	}
}

bool session_is_full(const struct session *s)
{
	const struct pipeline *p = &s->pipeline;
	size_t unsent = transport_unsent(&s->transport);

	if (pipeline_is_peer(p)
		    ? unsent >= SESSION_PEER_UNSENT_MAX
		    : p->queue.count >= SESSION_SLOTS_MAX ||
			      p->queue.bytes >= SESSION_HELD_MAX ||
			      (unsent != 0 && unsent >= unsent_max(s)))
		return true;
	return p->stall != STALL_NONE && is_stalled(s);
}

void session_note_login(struct session *s)
{
	const struct rights *rights = NULL;

	if (!pipeline_is_peer(&s->pipeline))
		rights = users_rights(s->hub->users, &s->login);
	s->quota.is_stranger = rights != NULL && rights->text.len == 0;
}

/* How long its next request may be, with these rights. */
static size_t request_max(const struct session *s, const struct rights *rights)
{
	size_t max = s->hub->options.max_line;

	if (pipeline_is_peer(&s->pipeline) || rights == NULL ||
	    rights->text.len != 0)
		return max;
	return max < STRANGER_MAX ? max : STRANGER_MAX;
}

/* Another node's, which will find who leads next. */
static void refuse_late(struct session *s, struct feed *feed)
{
	feed->code = err_set(KV_EUNAVAILABLE, "the node is stopping");
	refuse(s, feed);
}

static void act(struct session *s, struct feed *feed, enum feed_result result)
{
	switch (result) {
	case FEED_REQUEST:
		if (s->hub->draining)
			refuse_late(s, feed);
		else
			submit(s, feed);
		break;
	case FEED_ERROR:
		refuse(s, feed);
		if (s->follower != NULL) /* the last that it is told */
			session_finish(s);
		break;
	case FEED_REPLY:
		reply_now(s, feed);
		break;
	case FEED_LAST:
		if (feed->reply.len != 0)
			reply_now(s, feed);
		session_finish(s);
		break;
	case FEED_CLOSE:
		session_close(s);
		break;
	case FEED_NOTHING:
	case FEED_MORE:
	case FEED_WAIT:
	case FEED_LARGE:
	case FEED_KEEP:
	case FEED_HTTP:
		break;
	}
}

/* The request that was fed last was not carried out: it will be once more. */
static bool is_fed_again(const struct pipeline *p)
{
	return p->stall >= STALL_REPLY;
}

void session_drop_large(struct session *s)
{
	if (s->pipeline.large != NULL)
		large_end(s->pipeline.large);
	s->pipeline.large = NULL;
}

/* False: it has to wait. */
static bool handle_large(struct session *s)
{
	struct large *l = s->pipeline.large;
	enum feed_result result;
	struct feed *feed;

	if (session_is_full(s))
		return false;
	feed = large_feed(l, &result);
	s->hub->tight = !session_may_reply(s);
	s->pipeline.stall = STALL_NONE;
	s->pipeline.large = NULL;
	act(s, feed, result);
	if (is_fed_again(&s->pipeline)) {
		s->pipeline.large = l;
		return false;
	}
	large_end(l);
	return true;
}

/* Whether the next requests can be parsed outside the gate. */
static bool may_read_ahead(const struct session *s)
{
	const struct pipeline *p = &s->pipeline;

	return hub_is_solo(s->hub) && p->protocol != NULL &&
	       p->protocol->read_ahead != NULL && p->large == NULL &&
	       s->follower == NULL && s->cache == NULL &&
	       !s->quota.is_stranger && s->state == SESSION_OPEN &&
	       !session_is_full(s);
}

/* `only_ahead`: it ends with the requests that were read ahead. */
static bool handle(struct session *s, struct feed *feed, struct slice *input,
		   bool only_ahead)
{
	enum feed_result result;

	s->hub->tight = !session_may_reply(s);
	feed->joins_writes = !s->hub->coord->unordered && !s->hub->tight &&
			     !s->hub->draining;
	if (s->cache != NULL)
		tracking_catch_up(s);
	while (input->len != 0 && s->state == SESSION_OPEN) {
		if (session_is_full(s))
			return false;
		s->pipeline.stall = STALL_NONE;
		if (s->pipeline.protocol == NULL && !choose_protocol(s, input))
			break;
		if (!s->pipeline.protocol->framed)
			feed->rights = users_rights(s->hub->users, &s->login);
		feed->max = request_max(s, feed->rights);
		feed->input = *input;
		feed->used = 0;
		feed->hints = NULL;
		feed->kinds = NULL;
		feed->may_block = feed->joined_writes = false;
		feed->has_blocked = blocked_has_waits(s->hub->threads->blocked);
		feed->follows = s->follower != NULL;
		if (s->inbox != NULL && s->inbox->backlog != 0)
			pubsub_flush(s);
		result = s->pipeline.protocol->feed(s->pipeline.own, feed);
		if (feed->inbox != NULL) {
			s->inbox = feed->inbox;
			s->inbox->owner = s;
		}
		if (!feed->follows)
			follower_end(s);
		if (result == FEED_MORE)
			break;
		if (result == FEED_HTTP) {
			speak_http(s);
			continue;
		}
		if (result == FEED_WAIT) {
			s->pipeline.stall = STALL_REPLY;
			return false;
		}
		if (result == FEED_KEEP) {
			if (!large_hand_over(s, feed, input))
				session_close(s);
			continue;
		}
		if (result == FEED_LARGE) {
			interim_begin(s, feed);
			if (!large_begin(s, feed, input))
				session_close(s);
			return false;
		}
		if (feed->hints != NULL)
			coord_hint(s->hub->coord, feed->hints, feed->nhints,
				   feed->hint_values);
		act(s, feed, result);
		if (s->hub->tracker != NULL)
			tracking_update(s);
		if (is_fed_again(&s->pipeline)) {
			if (s->pipeline.protocol->repeat != NULL)
				s->pipeline.protocol->repeat(s->pipeline.own);
			return false;
		}
		input->data += feed->used;
		input->len -= feed->used;
		if (!TAILQ_EMPTY(&s->hub->coord->watchers->woken) ||
		    (result != FEED_REQUEST &&
		     blocked_has_waits(s->hub->threads->blocked)))
			(void)blocked_serve(s->hub);
		if (only_ahead &&
		    s->pipeline.protocol->ahead(s->pipeline.own) == AHEAD_NONE)
			break;
	}
	return true;
}

static bool handle_alone(struct session *s, struct feed *feed,
			 struct slice *input, bool only_ahead)
{
	struct hub *hub = s->hub;
	const struct pending *w;
	bool used_up;

	hub_enter(hub);
	store_reader_hand_over(hub->reader, &hub->coord->exec.fetcher);
	if (hub->shared_reads != 0)
		committer_note(hub->committer, hub->shared_by,
			       hub->shared_reads);
	hub->shared_reads = 0;
	used_up = (s->pipeline.large == NULL || handle_large(s)) &&
		  handle(s, feed, input, only_ahead);
	if (s->pipeline.own != NULL)
		s->quota.kept = s->pipeline.protocol->pause(s->pipeline.own);
	if (s->pipeline.large != NULL)
		s->quota.kept += large_size(s->pipeline.large);
	if (s->pipeline.stall == STALL_PENDING &&
	    (w = session_pending(s)) != NULL && w->progress.paused)
		s->quota.kept += w->task.size;
	session_note_login(s);
	committer_start_early(hub->committer);
	hub_leave(s->hub);
	return used_up;
}

bool session_handle(struct session *s, struct slice *input)
{
	const struct protocol *protocol = s->pipeline.protocol;
	struct feed feed = {
		.max = s->hub->options.max_line,
		.at_once = hub_is_solo(s->hub),
		.now_ms = clock_wall_ms() + clock_doubt_ms(),
		.login = &s->login,
	};

	timings_wake(&s->hub->timings);
	s->pipeline.progress.spent = 0;
	while (input->len != 0 && may_read_ahead(s)) {
		enum ahead_kind next;

		feed.input = *input;
		feed.follows = false;
		next = protocol->read_ahead(s->pipeline.own, &feed);
		if (next == AHEAD_NONE)
			break;
		if (next == AHEAD_LOOKUP &&
		    session_handle_shared(s, &feed, input)) {
			if (input->len != 0)
				continue;
			s->quota.kept = protocol->pause(s->pipeline.own);
			return true;
		}
		if (!handle_alone(s, &feed, input, true))
			return false;
		if (input->len == 0)
			return true;
	}
	return handle_alone(s, &feed, input, false);
}
