/*
 * primary_requests.c - see primary_requests.h.
 */
#include "coord/primary/primary_impl.h"

#include "base/bytes.h"
#include "base/err.h"
#include "ops/ops.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- requests that are carried out here ---- */

/*
 * By a leader, or because they are about the node itself, or because they may
 * be stale.
 *
 * What a reply needs before it may leave: whatever it reveals must be committed
 * (reply.after, which the store knows), and the node must have led while it was
 * carried out. The latter is shown by the commit of an entry that was appended
 * after the request came in, or else by an exchange with a majority that began
 * after it (reply.confirm): one for all reads of a turn.
 */

static void primary_wait(struct primary *p, const struct request *req,
			 coord_reply_fn *fn, void *arg);
static void keep_paused(struct primary *p, enum origin from,
			const struct request *req, coord_reply_fn *fn,
			void *arg);
static bool waits_for_stream(struct primary *p, enum origin from,
			     const struct request *req, coord_reply_fn *fn,
			     void *arg);
static struct pending *join_stream(struct primary *p, enum origin from,
				   const struct request *req,
				   coord_reply_fn *fn, void *arg);

/* True if the store has paused the request, which is then seen to. */
static bool has_paused(struct primary *p, enum origin from,
		       const struct request *req, const struct reply *reply,
		       coord_reply_fn *fn, void *arg)
{
	if (!reply->paused)
		return false;
	if (req->progress->hand_over)
		keep_paused(p, from, req, fn, arg);
	else
		fn(arg, req, reply);
	return true;
}

void primary_refuse(const struct request *req, coord_reply_fn *fn, void *arg,
		    int code, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	struct reply reply = {.op = req->op, .code = code, .message = text};
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	fn(arg, req, &reply);
}

static void answer_local(struct primary *p, const struct request *req,
			 coord_reply_fn *fn, void *arg)
{
	struct reply reply;

	store_execute(p->store, req, &reply);
	/* What a node says of itself is nobody's fact. */
	reply.after = 0;
	if (req->op == OP_INFO && reply.code == 0)
		primary_reply_info(p, req, &reply, fn, arg);
	else
		fn(arg, req, &reply);
}

/* What kept it from being done may pass: it changed nothing, waits, and is
 * carried out again. False: the reply stands. */
static bool puts_off(struct primary *p, enum origin from,
		     const struct request *req, const struct reply *reply,
		     coord_reply_fn *fn, void *arg)
{
	bool mends = primary_may_mend(p, req, reply);

	if (!mends && !primary_seeks_room(p, reply))
		return false;
	if (from == FROM_CLIENT && req->op == OP_COMMAND && !req->call->again)
		return false;
	if (from != FROM_CLIENT)
		primary_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       mends ? "'%s' is restoring damaged data"
				     : "the disk of '%s' is full, and no other "
				       "node has become leader yet",
			       p->options.node);
	else
		primary_wait(p, req, fn, arg);
	return true;
}

/* By what this node has applied. */
static void answer_here(struct primary *p, enum origin from,
			const struct request *req, coord_reply_fn *fn,
			void *arg)
{
	struct reply reply;

	/* Behind is one thing; to miss what is there for want of a store is
	 * another. */
	if (p->state.loss != 0) {
		primary_refuse(req, fn, arg, KV_EUNAVAILABLE, "'%s' %s",
			       p->options.node,
			       primary_loss_text(p->state.loss));
		return;
	}
	store_execute(p->store, req, &reply);
	if (has_paused(p, from, req, &reply, fn, arg) ||
	    puts_off(p, from, req, &reply, fn, arg))
		return;
	if (!p->core.leads)
		reply.after = 0; /* it sees what is committed, and no more */
	if (!p->core.leads && from != FROM_CATCH_UP) {
		reply.stale = true;
		reply.lag = primary_lag(p);
		reply.lag_ms = primary_lag_ms(p);
	}
	fn(arg, req, &reply);
}

/* Notes what the reply has to wait for. `before`: how long the log was, and how
 * much was not on disk. */
struct before {
	uint64_t appended;
	size_t waiting;
};

static struct before begin(struct primary *p)
{
	return (struct before){
		store_appended(p->store),
		store_waiting(p->store),
	};
}

static void note_outcome(struct primary *p, const struct request *req,
			 struct reply *reply, struct before before)
{
	size_t now = store_waiting(p->store);

	reply->wrote =
		reply->wrote || store_appended(p->store) != before.appended ||
		(!request_traits(req)->reads_only && req->once.client.len != 0);
	if (reply->after <= before.appended)
		reply->confirm = primary_note_read(p);
	if (now > before.waiting)
		p->core.new_bytes += now - before.waiting;
}

static void execute(struct primary *p, enum origin from,
		    const struct request *req, coord_reply_fn *fn, void *arg)
{
	struct before before = begin(p);
	struct reply reply;

	if (!primary_execute(p, req, &reply, fn, arg) ||
	    has_paused(p, from, req, &reply, fn, arg))
		return;
	before.appended += reply.expired;
	if (req->op == OP_PING)
		reply.version = before.appended; /* see FORWARD_LENGTH */
	if (req->op == OP_PING && req->wants_position)
		reply.after = before.appended;
	if (store_appended(p->store) == before.appended &&
	    puts_off(p, from, req, &reply, fn, arg))
		return;
	note_outcome(p, req, &reply, before);
	fn(arg, req, &reply);
}

void primary_run_lock(void *arg, const struct request *req, struct reply *reply)
{
	struct primary *p = arg;
	struct before before = begin(p);

	store_execute(p->store, req, reply);
	before.appended += reply->expired;
	/* Also of those that the store has, when a new leader looks them up. */
	if (store_appended(p->store) == before.appended &&
	    (primary_may_mend(p, req, reply) || primary_seeks_room(p, reply)))
		*reply = (struct reply){
			.op = req->op,
			.code = KV_EUNAVAILABLE,
			.message = "the leader's disk is full or it is "
				   "restoring damaged data: try again",
		};
	note_outcome(p, req, reply, before);
}

void primary_key_changed(void *arg, struct slice key)
{
	struct primary *p = arg;

	locks_key_changed(&p->locks, key);
	coord_key_changed(&p->replica.coord, key);
}

void primary_end_locks(struct primary *p)
{
	p->locks_term = 0;
	locks_end(&p->locks);
}

/* An older leader would neither count attempts nor delete their records. */
static bool all_keep_job_state(const struct primary *p)
{
	return primary_protocol(p) >= PROTOCOL_JOBS;
}

static bool needs_job_state(const struct request *req)
{
	return request_is_delayed(req) ||
	       (req->op == OP_TAKE && req->job.tries != 0);
}

void primary_mind_locks(struct primary *p)
{
	uint64_t term = p->core.leads ? p->core.term : 0;

	if (p->locks_term != term)
		primary_end_locks(p);
	p->locks_term = term;
	p->locks.durable = all_keep_job_state(p);
	if (term != 0 && p->store != NULL && primary_takes_part(p) &&
	    !primary_is_busy(p) && !admin_hands_over(&p->admin))
		locks_tick(&p->locks, p->now);
}

void primary_mind_queues(struct primary *p)
{
	if (p->core.leads && p->locks_term == p->core.term &&
	    p->store != NULL && primary_takes_part(p) && !primary_is_busy(p))
		locks_look(&p->locks, p->now);
}

static bool is_overloaded(const struct primary *p, const struct request *req)
{
	return !request_traits(req)->reads_only &&
	       p->core.old_bytes + p->core.new_bytes >=
		       p->options.uncommitted_max;
}

static void take_lock(struct primary *p, const struct request *req,
		      coord_reply_fn *fn, void *arg)
{
	if (p->locks_term != p->core.term)
		primary_mind_locks(p);
	p->locks.durable = all_keep_job_state(p);
	locks_submit(&p->locks, p->now, req, fn, arg);
}

/* An older leader would ignore the floor, and issue lower tokens again. */
static bool all_apply_floor(const struct primary *p)
{
	return primary_protocol(p) >= PROTOCOL_TOKEN_FLOOR;
}

static void lead(struct primary *p, enum origin from, const struct request *req,
		 coord_reply_fn *fn, void *arg)
{
	int r = primary_admit_lock(p, req);

	if (r != 0)
		primary_refuse(req, fn, arg, r, "%s", err_text());
	else if (req->op == OP_CLUSTER)
		primary_admin(p, req, fn, arg);
	else if (is_overloaded(p, req))
		primary_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "too many requests are waiting for a majority");
	else if (req->op == OP_RAISE_FLOOR && !all_apply_floor(p))
		primary_refuse(
			req, fn, arg, KV_EPROTO,
			"cannot raise the token floor: a member may run "
			"an older release; upgrade and start every node");
	else if (needs_job_state(req) && !all_keep_job_state(p))
		primary_refuse(
			req, fn, arg, KV_EPROTO,
			"cannot delay a job or limit its tries: a member may "
			"run an older release; upgrade and start every node");
	else if (locks_take(req))
		take_lock(p, req, fn, arg);
	else
		execute(p, from, req, fn, arg);
}

/* If so, primary_step() has the paused requests resumed later. */
static bool is_blocked(struct primary *p, const struct request *req)
{
	bool blocked = primary_blocks(p, req);

	p->requests.blocked = p->requests.blocked || blocked;
	return blocked;
}

static void primary_dispatch(struct primary *p, enum origin from,
			     const struct request *req, coord_reply_fn *fn,
			     void *arg)
{
	const struct traits *traits = request_traits(req);
	/* A forwarded ping asks for the length of the log: FORWARD_LENGTH. */
	bool local = traits->local && req->op != OP_PING;
	bool here =
		from == FROM_CATCH_UP || (req->stale_ok && traits->reads_only);
	bool leads = p->core.leads && !admin_hands_over(&p->admin) &&
		     (from != FROM_CLIENT || !requests_wait(&p->requests));

	if (req->op == OP_PING && from == FROM_CLIENT && !req->wants_position)
		fn(arg, req, &(struct reply){.op = OP_PING});
	else if (p->phase == PRIMARY_DEAD && !local)
		/* Whoever forwarded it will find another leader. */
		primary_refuse(req, fn, arg,
			       from != FROM_CLIENT ? KV_EUNAVAILABLE : KV_EIO,
			       "'%s' has stopped participating in the cluster; "
			       "see its log",
			       p->options.node);
	else if (p->store == NULL && (local || here))
		primary_refuse(
			req, fn, arg, KV_EUNAVAILABLE,
			"this node's store is being replaced by a snapshot");
	else if (local)
		answer_local(p, req, fn, arg);
	else if (p->requests.paused != 0 &&
		 waits_for_stream(p, from, req, fn, arg))
		return;
	else if ((here || leads) && is_blocked(p, req))
		(void)join_stream(p, from, req, fn, arg);
	else if (here)
		answer_here(p, from, req, fn, arg);
	else if (leads)
		lead(p, from, req, fn, arg);
	else if (from != FROM_CLIENT)
		primary_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "'%s' is not the leader", p->options.node);
	else
		primary_wait(p, req, fn, arg);
}

void primary_submit(struct coord *c, const struct request *req,
		    coord_reply_fn *fn, void *arg)
{
	primary_dispatch((struct primary *)c,
			 req->source.from_peer ? FROM_QUEUE : FROM_CLIENT, req,
			 fn, arg);
}

/* ---- requests that are forwarded, or wait ---- */

/* Bytes of requests that wait or are on their way. */
#define PENDING_MAX ((size_t)256 << 20)
#define HEALING_RETRY_MS 500u

struct pending {
	struct task task;
	TAILQ_ENTRY(pending) next;
	enum pending_state state;
	uint64_t id;
	uint64_t leader; /* whom it was sent to; 0: it is carried out here */
	uint64_t deadline_ms; /* unless it is sent */
	bool repeats;	      /* it may be asked twice */
	bool is_lock;	      /* the answer may take its time */
	bool spreads;	      /* it is to be answered here, */
	uint64_t index;	      /* PENDING_BEHIND: when this is applied */
	/* Done once however often it is asked for; and it was asked for before,
	 * so that nothing but an answer to it says what became of it. */
	bool once, repeated;
	struct primary *primary;
	bool in_use; /* its request is: execute_pending() frees it */
	bool may_pause;
	/* From PENDING_PAUSED on: */
	struct progress progress;
	size_t held; /* by its progress, as counted in task.size */
	bool paused_again;
	bool caught_up; /* it was PENDING_BEHIND, and is answered here */
	bool queued;	/* after an earlier request of its stream */
	bool final;	/* it is not for this node to find another leader */
	uint64_t term;	/* in which it paused */
	uint64_t round; /* in which it ran last */
};

void requests_init(struct requests *r)
{
	for (unsigned i = 0; i < PENDING_STATES; i++)
		TAILQ_INIT(&r->lists[i]);
}

static uint64_t stream_of(const struct pending *w)
{
	return w->task.req->source.stream;
}

/* Never 0, which is the forwarding node itself. */
static uint64_t forward_stream(uint64_t stream)
{
	uint64_t tag = (stream >> STREAM_BITS) % ((1u << STREAM_BITS) - 1) + 1;

	return tag << FORWARD_STREAM_SHIFT;
}

static uint64_t forward_id(const struct pending *w)
{
	return forward_stream(stream_of(w)) |
	       w->id << STREAM_BITS >> STREAM_BITS;
}

/* The first request of the stream from `w` on, or NULL. */
static struct pending *next_of_stream(struct pending *w, uint64_t stream)
{
	while (w != NULL && stream_of(w) != stream)
		w = TAILQ_NEXT(w, next);
	return w;
}

/* Takes it out of its list. The next one of a paused stream may then run. */
static void delist(struct requests *r, struct pending *w)
{
	if (w->state >= PENDING_PAUSED) {
		struct pending *after =
			next_of_stream(TAILQ_NEXT(w, next), stream_of(w));

		if (after != NULL && !w->queued)
			after->queued = false;
		r->paused--;
	}
	TAILQ_REMOVE(&r->lists[w->state], w, next);
}

static void move(struct requests *r, struct pending *w, enum pending_state to)
{
	delist(r, w);
	TAILQ_INSERT_TAIL(&r->lists[to], w, next);
	w->state = to;
}

static void free_pending(struct pending *w)
{
	store_progress_end(w->primary->store, &w->progress);
	task_release(&w->task);
	free(w);
}

/* Answers it, and forgets it. */
static void finish(struct pending *w, const struct reply *reply)
{
	struct requests *r = &w->primary->requests;

	delist(r, w);
	r->bytes -= w->task.size;
	if (r->largest <= w->task.size)
		r->largest = 0;
	task_reply(&w->task, reply);
	if (!w->in_use)
		free_pending(w);
}

static void fail(struct pending *w, int code, const char *message)
{
	struct reply reply = {.code = code, .message = message};

	if (w->repeated) {
		reply.code = KV_EUNKNOWN;
		reply.message =
			"write outcome unknown: the leader was lost before it "
			"replied, and no other leader could confirm the write";
	}
	finish(w, &reply);
}

/* A leader that has asked a peer for damaged data retries when the answer comes
 * or the round ends. Repeating a long read meanwhile would delay that answer
 * until it timed out. */
static uint64_t retry_delay_ms(const struct primary *p)
{
	return p->core.leads && p->heal.busy && !p->heal.rests
		       ? HEALING_RETRY_MS
		       : PRIMARY_RETRY_MS;
}

/* Into its place among those that wait. */
static void put_back(struct pending *w)
{
	struct requests *r = &w->primary->requests;
	struct pending_list *waiting = &r->lists[PENDING_WAITS];
	struct pending *before = TAILQ_LAST(waiting, pending_list);

	delist(r, w);
	w->state = PENDING_WAITS;
	w->caught_up = false;
	while (before != NULL && before->id > w->id)
		before = TAILQ_PREV(before, pending_list, next);
	if (before != NULL)
		TAILQ_INSERT_AFTER(waiting, before, w, next);
	else
		TAILQ_INSERT_HEAD(waiting, w, next);
	r->retry_ms = w->primary->now + retry_delay_ms(w->primary);
}

/* The one who was asked has answered. */
static void take_reply(struct pending *w, const struct reply *reply)
{
	if (reply->code == KV_EUNAVAILABLE && !w->final &&
	    w->primary->now < w->deadline_ms) {
		store_progress_end(w->primary->store, &w->progress);
		if (w->state != PENDING_MENDS) /* else it waits for more */
			put_back(w);
	} else if (reply->code != 0 && w->repeated) {
		fail(w, reply->code, NULL);
	} else {
		finish(w, reply);
	}
}

/* ---- out ---- */

static void on_executed(void *arg, const struct request *req,
			const struct reply *reply)
{
	(void)req;
	take_reply(arg, reply);
}

/* Here, as this node leads now. Mostly, the reply comes during the call, while
 * the request is still in use. */
static void execute_pending(struct primary *p, enum origin from,
			    struct pending *w)
{
	bool pauses =
		w->may_pause && (w->state == PENDING_SENT ||
				 w->state >= PENDING_PAUSED || w->caught_up);

	w->task.req->progress = pauses ? &w->progress : NULL;
	w->in_use = true;
	w->paused_again = false;
	if (task_cancel_if_abandoned(&w->task))
		finish(w, &(struct reply){0});
	else
		primary_dispatch(p, from, task_request(&w->task), on_executed,
				 w);
	w->in_use = false;
	p->requests.work += w->progress.spent;
	if (w->task.fn == NULL) {
		free_pending(w);
	} else if (w->state >= PENDING_PAUSED && !w->paused_again) {
		move(&p->requests, w, PENDING_SENT); /* it waits for a lock */
	}
}

static uint64_t whom_to_ask(const struct primary *p)
{
	if (p->core.leads)
		return admin_hands_over(&p->admin) ? 0 : p->state.id;
	return p->core.leader != p->state.id ? p->core.leader : 0;
}

/* Sends the request in its own protocol, behind the rights if it has any. */
static bool send_request(struct primary *p, const struct pending *w)
{
	struct frame frame = {.kind = FRAME_FORWARD,
			      .forward = {forward_id(w), FORWARD_LENGTH}};
	const struct request *req = w->task.req;
	struct buf body = {0};
	bool sent;

	if (w->spreads)
		return primary_send(p, w->leader, &frame);
	frame.forward.protocol = req->op == OP_COMMAND
					 ? req->call->protocol & ~FORWARD_FLAGS
					 : FORWARD_JSON;
	if (req->rights != NULL) {
		frame_put_rights(&body, (unsigned)frame.forward.protocol,
				 req->rights->text);
		frame.forward.protocol = FORWARD_LIMITED;
	}
	if (req->op == OP_COMMAND)
		req->call->encode(req->call, &body);
	frame.body = buf_slice(&body);
	sent = !buf_failed(&body) &&
	       (req->op == OP_COMMAND
			? primary_send(p, w->leader, &frame)
			: primary_send_request(p, w->leader, &frame,
					       &req->source));
	buf_release(&body);
	return sent;
}

/* Why a command is not to be sent to that leader; NULL: it is. */
static const struct reply *objection(struct primary *p, const struct pending *w,
				     uint64_t leader)
{
	static const struct reply gone = {
		.code = KV_EUNAVAILABLE,
		.message = "the connection is closing",
	};
	static const struct reply too_old = {
		.code = KV_EPROTO,
		.message = "the leader runs an older release, which lacks this "
			   "command or database; upgrade every node",
	};
	const struct request *req = w->task.req;
	unsigned flags = req->op == OP_COMMAND ? req->call->protocol : 0;
	const struct handshake *met;

	if (flags & FORWARD_IF_CONNECTED &&
	    request_presence(req) != CLIENT_CONNECTED)
		return &gone;
	if (!(flags & FORWARD_NEEDS_TYPES) || leader == p->state.id ||
	    primary_protocol(p) >= PROTOCOL_COMMANDS)
		return NULL;
	met = primary_handshake_of(p, leader);
	return met != NULL && met->protocol < PROTOCOL_COMMANDS ? &too_old
								: NULL;
}

static void forward(struct primary *p, struct pending *w, uint64_t leader)
{
	const struct reply *refusal = objection(p, w, leader);

	move(&p->requests, w, PENDING_SENT);
	w->leader = leader != p->state.id ? leader : 0;
	if (refusal != NULL)
		finish(w, refusal);
	else if (leader == p->state.id)
		execute_pending(p, FROM_QUEUE, w);
	else if (!send_request(p, w))
		put_back(w);
}

/* Something may have healed since. */
static void go_on_here(struct primary *p)
{
	struct pending *w, *after;

	for (w = TAILQ_FIRST(&p->requests.lists[PENDING_MENDS]);
	     w != NULL && !primary_is_busy(p); w = after) {
		after = TAILQ_NEXT(w, next);
		execute_pending(p, FROM_QUEUE, w);
	}
}

void primary_drain(struct primary *p)
{
	struct requests *r = &p->requests;
	struct pending *w;

	r->at_once = false;
	r->retry_ms = 0;
	if (p->phase == PRIMARY_DEAD)
		return;
	go_on_here(p);
	while ((w = TAILQ_FIRST(&r->lists[PENDING_WAITS])) != NULL &&
	       r->retry_ms == 0) {
		uint64_t leader = whom_to_ask(p);

		if (leader != 0)
			forward(p, w, leader); /* or it is put back */
		else
			r->retry_ms = p->now + PRIMARY_RETRY_MS;
	}
	if (w == NULL)
		r->retry_ms = UINT64_MAX;
}

void primary_catch_up(struct primary *p)
{
	struct requests *r = &p->requests;
	struct pending *w, *after;

	for (w = TAILQ_FIRST(&r->lists[PENDING_BEHIND]);
	     w != NULL && p->store != NULL && !primary_is_busy(p); w = after) {
		after = TAILQ_NEXT(w, next);
		if (w->index > store_log_committed(p->store))
			continue;
		w->spreads = false; /* if it fails here, the leader may do it */
		w->caught_up = true;
		execute_pending(p, FROM_CATCH_UP, w);
	}
}

/* A write that changes nothing is not remembered, and would be done when an
 * old leader comes to it late: so only what always writes. */
static bool is_done_once(const struct request *req)
{
	return req->once.client.len != 0 && !request_has_conditions(req) &&
	       (req->op == OP_SET || req->op == OP_PUSH ||
		(req->op == OP_BULK_SET && req->nchanges != 0 &&
		 req->changes[0].kind == CHANGE_SET));
}

/* NULL: it has been refused. */
static struct pending *pending_new(struct primary *p, const struct request *req,
				   enum pending_state state, coord_reply_fn *fn,
				   void *arg)
{
	struct pending *w;

	if (p->requests.bytes - p->requests.largest > PENDING_MAX) {
		primary_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "too many requests are waiting for a leader");
		return NULL;
	}
	w = calloc(1, sizeof(*w));
	if (w == NULL || task_keep(&w->task, req) != 0) {
		primary_refuse(req, fn, arg, KV_ENOMEM, "out of memory");
		free(w);
		return NULL;
	}
	w->id = ++p->requests.next_id;
	w->state = state;
	w->may_pause = req->progress != NULL;
	w->progress.fetcher = &p->replica.coord.fetcher;
	w->progress.hand_over = true;
	w->deadline_ms = p->now + p->options.patience_ms;
	w->repeats =
		request_traits(req)->reads_only || request_traits(req)->repeats;
	w->is_lock = op_may_wait(req->op);
	w->spreads = req->spreads && p->state.loss == 0;
	w->once = is_done_once(req);
	w->task.fn = fn;
	w->task.arg = arg;
	w->primary = p;
	p->requests.bytes += w->task.size;
	if (p->requests.largest < w->task.size)
		p->requests.largest = w->task.size;
	TAILQ_INSERT_TAIL(&p->requests.lists[w->state], w, next);
	return w;
}

/* Waits, and then is forwarded, or carried out here. */
static void primary_wait(struct primary *p, const struct request *req,
			 coord_reply_fn *fn, void *arg)
{
	bool alone = !requests_wait(&p->requests);
	struct pending *w = pending_new(
		p, req, request_stays(req) ? PENDING_MENDS : PENDING_WAITS, fn,
		arg);

	if (w != NULL && alone && w->state == PENDING_WAITS)
		primary_drain(p);
}

/* ---- requests that have paused ---- */

/* Work of all paused requests in one iteration, and the least that a run counts
 * as. */
#define RESUME_WORK (2 * PROGRESS_TURN)
#define RUN_WORK 16u

static enum pending_state paused_list(uint64_t stream)
{
	return (enum pending_state)(PENDING_PAUSED +
				    stream % (PENDING_STATES - PENDING_PAUSED));
}

/* Appends the request to its stream. NULL: it has been refused. */
static struct pending *join_stream(struct primary *p, enum origin from,
				   const struct request *req,
				   coord_reply_fn *fn, void *arg)
{
	struct pending *w = arg;

	if (fn != on_executed) {
		w = pending_new(p, req, PENDING_SENT, fn, arg);
		if (w == NULL)
			return NULL;
		w->final = from != FROM_CLIENT || req->stale_ok;
	}
	w->paused_again = true;
	if (w->state < PENDING_PAUSED) {
		move(&p->requests, w, paused_list(stream_of(w)));
		p->requests.paused++;
		w->term = p->core.term;
		w->queued = false;
	}
	return w;
}

static void keep_paused(struct primary *p, enum origin from,
			const struct request *req, coord_reply_fn *fn,
			void *arg)
{
	struct pending *w = join_stream(p, from, req, fn, arg);
	struct requests *r = &p->requests;

	p->replica.coord.due = true;
	if (w == NULL) {
		store_progress_end(p->store, req->progress);
		return;
	}
	if (req->progress != &w->progress)
		progress_move(&w->progress, req->progress);
	w->task.size += w->progress.held - w->held;
	r->bytes += w->progress.held - w->held;
	w->held = w->progress.held;
	if (w->held != 0 && r->bytes - w->held > PENDING_MAX)
		fail(w, KV_ENOMEM,
		     "too many large replies are being built; try again later");
	else if (w->progress.done != 0)
		task_progress(&w->task, w->progress.done, p->now);
}

static bool waits_for_stream(struct primary *p, enum origin from,
			     const struct request *req, coord_reply_fn *fn,
			     void *arg)
{
	uint64_t stream = req->source.stream;
	struct pending *w = arg;

	if ((fn == on_executed && w->state != PENDING_SENT) ||
	    next_of_stream(TAILQ_FIRST(&p->requests.lists[paused_list(stream)]),
			   stream) == NULL)
		return false;
	w = join_stream(p, from, req, fn, arg);
	if (w != NULL)
		w->queued = true;
	return true;
}

static void resume_one(struct primary *p, struct pending *w)
{
	static const struct reply lost = {
		.code = KV_EUNAVAILABLE,
		.message = "the leader has changed; try again",
	};
	const struct request_source *source = &w->task.req->source;

	w->deadline_ms = p->now + p->options.patience_ms;
	/* Without the link, the peer may have sent later requests elsewhere. */
	if ((w->term != p->core.term && !w->task.req->stale_ok &&
	     !w->caught_up) ||
	    (source->from_peer && request_presence(w->task.req) == CLIENT_GONE))
		take_reply(w, &lost);
	else
		execute_pending(p, w->caught_up ? FROM_CATCH_UP : FROM_QUEUE,
				w);
}

/* The first request of the list that may run in this round. A reply can change
 * any list, so the search starts over each time. */
static struct pending *next_ready(struct requests *r, unsigned list)
{
	struct pending *w;

	TAILQ_FOREACH (w, &r->lists[list], next)
		if (!w->queued && w->round != r->round &&
		    progress_is_ready(&w->progress) &&
		    !is_blocked(w->primary, w->task.req))
			break;
	return w;
}

/* Moves a stream's requests to the end of their list. */
static void requeue(struct pending_list *list, uint64_t stream)
{
	struct pending_list moved = TAILQ_HEAD_INITIALIZER(moved);
	struct pending *w, *after;

	for (w = next_of_stream(TAILQ_FIRST(list), stream); w != NULL;
	     w = after) {
		after = next_of_stream(TAILQ_NEXT(w, next), stream);
		TAILQ_REMOVE(list, w, next);
		TAILQ_INSERT_TAIL(&moved, w, next);
	}
	TAILQ_CONCAT(list, &moved, next);
}

void primary_resume_paused(struct coord *c)
{
	const unsigned lists = PENDING_STATES - PENDING_PAUSED;
	struct primary *p = (struct primary *)c;
	struct requests *r = &p->requests;
	bool had_write = p->steps.writes;
	struct pending *w;

	r->round++;
	r->work = 0;
	for (unsigned i = 0; i < lists && r->paused != 0; i++) {
		unsigned list = PENDING_PAUSED + (r->last_list + 1) % lists;

		r->last_list = list - PENDING_PAUSED;
		while ((w = next_ready(r, list)) != NULL) {
			if (r->work >= RESUME_WORK) {
				c->due = true;
				return;
			}
			w->round = r->round;
			w->progress.spent = 0;
			r->work += RUN_WORK;
			resume_one(p, w);
			if (had_write || !p->steps.writes)
				continue;
			/* After this long write, all others go first. */
			requeue(&r->lists[list], p->steps.stream);
			c->due = true;
			return;
		}
	}
}

static void cancel_reads(struct primary *p, uint64_t stream)
{
	struct pending *w, *after;

	for (unsigned i = PENDING_PAUSED; i < PENDING_STATES; i++)
		for (w = TAILQ_FIRST(&p->requests.lists[i]); w != NULL;
		     w = after) {
			after = TAILQ_NEXT(w, next);
			if (stream_is_within(stream_of(w), stream) &&
			    request_traits(w->task.req)->reads_only)
				fail(w, KV_ETIMEOUT,
				     "the client has disconnected");
		}
	p->replica.coord.due |= p->requests.paused != 0;
}

void primary_hang_up(struct coord *c, uint64_t stream)
{
	struct primary *p = (struct primary *)c;
	struct frame gone = {
		.kind = FRAME_FORWARD,
		.forward = {forward_stream(stream), FORWARD_HANG_UP},
	};

	if (p->requests.paused != 0)
		cancel_reads(p, stream);
	if (p->store != NULL)
		store_hang_up(p->store, stream);
	if (!p->core.leads && p->core.leader != 0 &&
	    stream % (1u << STREAM_BITS) == 0 &&
	    primary_protocol(p) >= PROTOCOL_HANG_UP)
		(void)primary_send(p, p->core.leader, &gone);
}

/* ---- what becomes of them ---- */

static struct pending *find(struct requests *r, enum pending_state state,
			    uint64_t id)
{
	struct pending *w;

	/* Answers come about in the order of the questions. */
	TAILQ_FOREACH (w, &r->lists[state], next)
		if (forward_id(w) == id)
			break;
	return w;
}

void primary_forwarded(struct primary *p, const struct frame *f)
{
	struct reply reply = {.code = (int)f->forwarded.code};
	char text[ERR_TEXT_MAX];
	struct pending *w = find(&p->requests, PENDING_SENT, f->forwarded.id);

	if (w == NULL)
		w = find(&p->requests, PENDING_ORPHANED, f->forwarded.id);
	/* A former leader may answer when the request waits for a lock here. */
	if (w == NULL || w->leader == 0)
		return;
	if (w->spreads && reply.code == 0) {
		w->index =
			f->body.len == 8 ? get_le64(f->body.data) : UINT64_MAX;
		w->deadline_ms = p->now + p->options.patience_ms;
		move(&p->requests, w, PENDING_BEHIND);
		return;
	}
	if (reply.code == 0)
		reply.encoded = f->body;
	snprintf(text, sizeof(text), "%.*s",
		 reply.code != 0 ? (int)f->body.len : 0, f->body.data);
	reply.message = text;
	take_reply(w, &reply);
}

void primary_orphan(struct primary *p, uint64_t leader, bool link_lost)
{
	struct pending *w, *after;

	for (w = TAILQ_FIRST(&p->requests.lists[PENDING_SENT]); w != NULL;
	     w = after) {
		after = TAILQ_NEXT(w, next);
		if (w->leader != leader)
			continue;
		w->deadline_ms = p->now + p->options.patience_ms;
		w->repeated = w->once;
		if (w->repeats || w->once)
			put_back(w);
		else
			move(&p->requests, w, PENDING_ORPHANED);
	}
	for (w = TAILQ_FIRST(&p->requests.lists[PENDING_ORPHANED]);
	     w != NULL && link_lost; w = after) {
		after = TAILQ_NEXT(w, next);
		if (w->leader == leader)
			fail(w, KV_EUNKNOWN,
			     "the leader was lost before it replied: the write "
			     "may or may not have been applied");
	}
}

static void expire(struct primary *p, enum pending_state state, int code,
		   const char *why)
{
	struct pending *w, *after;

	for (w = TAILQ_FIRST(&p->requests.lists[state]); w != NULL; w = after) {
		after = TAILQ_NEXT(w, next);
		if (w->deadline_ms <= p->now)
			fail(w, code, why);
	}
}

void primary_expire_pending(struct primary *p)
{
	if (!primary_advances(p))
		expire(p, PENDING_BEHIND, KV_EUNAVAILABLE,
		       "this node is too far behind the leader: try again or "
		       "use another node");
	expire(p, PENDING_MENDS, KV_EUNAVAILABLE,
	       "this node is still restoring damaged data: try again or use "
	       "another node");
	/* A leader that hands over completes its long write first. */
	if (!p->core.leads || !primary_advances(p))
		expire(p, PENDING_WAITS, KV_EUNAVAILABLE,
		       whom_to_ask(p) != 0
			       ? "timed out waiting for the leader: try again"
			       : "no leader was found in time: a majority of "
				 "the nodes "
				 "are unreachable or need repair, or a new "
				 "cluster "
				 "still waits for all its members");
	expire(p, PENDING_ORPHANED, KV_EUNKNOWN,
	       "the leader changed before it replied: the write may or may not "
	       "have been applied");
}

void primary_fail_pending(struct primary *p, int code, const char *why)
{
	struct pending *w;

	for (unsigned i = 0; i < PENDING_STATES; i++)
		while ((w = TAILQ_FIRST(&p->requests.lists[i])) != NULL)
			fail(w,
			     i == PENDING_SENT || i == PENDING_ORPHANED
				     ? KV_EUNKNOWN
				     : code,
			     why);
}

/* Searches too: one that this node gave up would go to the leader. */
static bool may_wait_long(const struct pending *w)
{
	return (w->is_lock && w->state == PENDING_SENT) || w->task.req->spreads;
}

void primary_end_lock_waits(struct primary *p)
{
	struct pending *w, *after;

	for (unsigned i = 0; i < PENDING_STATES; i++)
		for (w = TAILQ_FIRST(&p->requests.lists[i]); w != NULL;
		     w = after) {
			after = TAILQ_NEXT(w, next);
			if (may_wait_long(w))
				fail(w, KV_EUNAVAILABLE,
				     "the server is stopping");
		}
}
