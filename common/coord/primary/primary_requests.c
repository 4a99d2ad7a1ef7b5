/*
 * primary_requests.c - see primary_requests.h.
 */
#include "coord/primary/primary_impl.h"

#include "base/err.h"
#include "exec/exec.h"
#include "ops/ops.h"
#include "txn/lock_name.h"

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

/* What kept it from being done may pass: it changed nothing, waits, and is
 * carried out again. False: the reply stands. */
static bool puts_off(struct primary *p, enum origin from,
		     const struct request *req, const struct reply *reply,
		     coord_reply_fn *fn, void *arg)
{
	bool mends = primary_may_mend(p, req, reply);
	bool may_rerun = request_may_rerun(req);
	struct pending *w = pending_of_call(fn, arg);

	if (!mends && !primary_seeks_room(p, reply))
		return false;
	if (from == FROM_CLIENT && !may_rerun)
		return false;
	if (w != NULL && !req->source.from_peer)
		primary_allow_retry(w);
	if (from == FROM_CLIENT)
		primary_wait(p, req, fn, arg);
	else if (!may_rerun || !primary_defer(p, req, fn, arg))
		request_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       mends ? "'%s' is restoring damaged data"
				     : "the disk of '%s' is full, and no other "
				       "node has become leader yet",
			       p->options.node);
	return true;
}

/* Notes what a leader's reply has to wait for. */
static void note_outcome(struct primary *p, const struct request *req,
			 struct reply *reply)
{
	uint64_t before = store_appended(p->store) - reply->wrote;

	if (req->op == OP_PING)
		reply->version = before; /* see FORWARD_LENGTH */
	if (req->op == OP_PING && req->wants_position)
		reply->after = before;
	if (reply->after <= before)
		reply->confirm = primary_note_read(p);
	if (req->once.client.len != 0 && !request_traits(req)->reads_only)
		reply->wrote = true;
}

void primary_conclude(struct primary *p, enum origin from,
		      const struct request *req, struct reply *reply,
		      coord_reply_fn *fn, void *arg)
{
	if (request_is_about_node(req)) {
		reply->after = 0; /* what it says of itself is nobody's fact */
	} else if (!reply->wrote && puts_off(p, from, req, reply, fn, arg)) {
		return;
	} else if (from != FROM_CATCH_UP && !request_is_stale_read(req)) {
		note_outcome(p, req, reply);
		locks_note_push(&p->locks, req, reply);
	} else if (!p->core.leads) {
		reply->after = 0; /* it sees what is committed, and no more */
		if (from != FROM_CATCH_UP) {
			reply->stale = true;
			reply->lag = primary_lag(p);
			reply->lag_ms = primary_lag_ms(p);
		}
	}
	if (req->op == OP_INFO && reply->code == 0)
		primary_reply_info(p, req, reply, fn, arg);
	else
		fn(arg, req, reply);
}

/* `waiting`: store_waiting() before the request. */
static void count_new_bytes(struct primary *p, size_t waiting)
{
	size_t now = store_waiting(p->store);

	if (now > waiting)
		p->core.new_bytes += now - waiting;
}

static void execute(struct primary *p, enum origin from,
		    const struct request *req, coord_reply_fn *fn, void *arg)
{
	size_t waiting = store_waiting(p->store);
	struct reply reply;

	if (!executor_run(&p->replica.coord.exec, p->store, req, &reply, fn,
			  arg))
		return;
	count_new_bytes(p, waiting);
	primary_conclude(p, from, req, &reply, fn, arg);
}

/* By what this node has applied. */
static void answer_here(struct primary *p, enum origin from,
			const struct request *req, coord_reply_fn *fn,
			void *arg)
{
	/* Behind is one thing; to miss what is there for want of a store is
	 * another. */
	if (p->state.loss != 0)
		request_refuse(req, fn, arg, KV_EUNAVAILABLE, "'%s' %s",
			       p->options.node,
			       health_text(primary_loss_state(p->state.loss)));
	else if (from != FROM_CATCH_UP && primary_check_copy(p) != 0)
		request_refuse(req, fn, arg, KV_EUNAVAILABLE, "%s", err_text());
	else
		execute(p, from, req, fn, arg);
}

void primary_run_lock(void *arg, const struct request *req, struct reply *reply)
{
	struct primary *p = arg;
	size_t waiting = store_waiting(p->store);

	store_execute(p->store, req, reply);
	count_new_bytes(p, waiting);
	/* Also of those that the store has, when a new leader looks them up. */
	if (!reply->wrote &&
	    (primary_may_mend(p, req, reply) || primary_seeks_room(p, reply)))
		*reply = (struct reply){
			.op = req->op,
			.code = KV_EUNAVAILABLE,
			.message = "the leader's disk is full or it is "
				   "restoring damaged data: try again",
		};
	note_outcome(p, req, reply);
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

void primary_mind_locks(struct primary *p)
{
	uint64_t term = p->core.leads ? p->core.term : 0;

	if (p->locks_term != term)
		primary_end_locks(p);
	p->locks_term = term;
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
	return !request_traits(req)->reads_only && !request_renews(req) &&
	       p->core.old_bytes + p->core.new_bytes >=
		       p->options.uncommitted_max;
}

static void push_back(struct primary *p, const struct request *req,
		      coord_reply_fn *fn, void *arg)
{
	if (!primary_defer(p, req, fn, arg))
		request_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "too many requests are waiting for a majority");
}

static void take_lock(struct primary *p, const struct request *req,
		      coord_reply_fn *fn, void *arg)
{
	if (p->locks_term != p->core.term)
		primary_mind_locks(p);
	locks_submit(&p->locks, p->now, req, fn, arg);
}

/* An older leader would overlook a seat, and leave a job that was put first. */
static int check_protocol(const struct primary *p, const struct request *req)
{
	const char *what =
		req->op == OP_LOCK && name_is_seat(req->changes[0].key)
			? "a shared lock"
		: req->op == OP_PUSH && req->is_first ? "putting jobs first"
						      : nullptr;

	return what == nullptr || primary_protocol(p) >= PROTOCOL_SHARING
		       ? 0
		       : err_set(KV_EUSAGE,
				 "%s requires release 0.10.0 on all nodes of "
				 "the cluster",
				 what);
}

static void lead(struct primary *p, enum origin from, const struct request *req,
		 coord_reply_fn *fn, void *arg)
{
	int r = check_protocol(p, req);

	if (r == 0)
		r = primary_admit_lock(p, req);
	if (r != 0)
		request_refuse(req, fn, arg, r, "%s", err_text());
	else if (req->op == OP_CLUSTER)
		primary_admin(p, req, fn, arg);
	else if (is_overloaded(p, req))
		push_back(p, req, fn, arg);
	else if (locks_take(req))
		take_lock(p, req, fn, arg);
	else
		execute(p, from, req, fn, arg);
}

bool request_is_stale_read(const struct request *req)
{
	return req->stale_ok && request_traits(req)->reads_only;
}

bool request_is_about_node(const struct request *req)
{
	return request_traits(req)->local && req->op != OP_PING;
}

static void block(struct primary *p, const struct request *req,
		  coord_reply_fn *fn, void *arg)
{
	p->requests.blocked |= primary_is_busy(p); /* see primary_steps.c */
	(void)executor_keep(&p->replica.coord.exec, req, PENDING_BLOCKED, fn,
			    arg);
}

/* A store that fails rolls back its uncommitted entries, which the followers
 * may still commit. The node steps down only when the sync in progress has
 * ended. */
static bool takes_requests(const struct primary *p, enum origin from)
{
	const char *why;

	return p->core.leads && store_failed(p->store, &why) == 0 &&
	       !admin_hands_over(&p->admin) && p->now >= p->founding_ms &&
	       (from != FROM_CLIENT || !primary_has_pending(p, PENDING_WAITS));
}

void primary_dispatch(struct primary *p, enum origin from,
		      const struct request *req, coord_reply_fn *fn, void *arg)
{
	bool local = request_is_about_node(req);
	bool here = from == FROM_CATCH_UP || request_is_stale_read(req);
	bool leads = takes_requests(p, from);

	if (req->op == OP_PING && from == FROM_CLIENT && !req->wants_position)
		primary_reply_ping(p, req, fn, arg);
	else if (p->phase == PRIMARY_DEAD && !local)
		/* Whoever forwarded it will find another leader. */
		request_refuse(req, fn, arg,
			       from != FROM_CLIENT ? KV_EUNAVAILABLE : KV_EIO,
			       "'%s' has stopped participating in the cluster; "
			       "see its log",
			       p->options.node);
	else if (p->store == NULL && (local || here))
		request_refuse(
			req, fn, arg, KV_EUNAVAILABLE,
			"this node's store is being replaced by a snapshot");
	else if (local)
		execute(p, from, req, fn, arg);
	else if (primary_is_contested(p))
		request_refuse(req, fn, arg, primary_refuse_contested(p), "%s",
			       err_text());
	else if (!fences_admit(&p->requests.fences, &req->source.fence,
			       p->core.term))
		request_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "the leader or the link to it has changed; try "
			       "again");
	else if (primary_must_queue(p, req, fn))
		primary_queue(p, req, fn, arg);
	else if ((here || leads) && primary_blocks(p, req))
		block(p, req, fn, arg);
	else if (here)
		answer_here(p, from, req, fn, arg);
	else if (leads)
		lead(p, from, req, fn, arg);
	else if (from != FROM_CLIENT)
		request_refuse(req, fn, arg, KV_EUNAVAILABLE,
			       "'%s' is not the leader", p->options.node);
	else if (p->members.removed)
		request_refuse(req, fn, arg, primary_check_copy(p), "%s",
			       err_text());
	else
		primary_wait(p, req, fn, arg);
}
