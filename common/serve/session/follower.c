/*
 * follower.c - see follower.h.
 */
#include "serve/session/follower.h"

#include "base/clock.h"
#include "proto/resp/notify.h"
#include "proto/resp/resp.h"
#include "serve/loop/scout.h"
#include "serve/node/node.h"
#include "serve/session/request_log.h"
#include "serve/session/session.h"
#include "store/feed.h"
#include "store/follow.h"
#include "store/log/store_log.h"
#include "txn/rights.h"

#include <stdlib.h>

#define TICK_MS 1000u

/* How often a follower is told that the position has moved, though nothing that
 * it follows has changed: so that the log still goes back to where it is. */
#define MARK_TICKS 10u

/* Of a node that has heard of no leader for so long, nobody knows how far
 * behind it is. */
#define LEADERLESS_TICKS 3u

/* After so many bytes for followers, the requests of others have their turn. */
#define TURN_MAX ((size_t)1 << 20)

struct follower {
	TAILQ_ENTRY(follower) next;
	struct session *session;
	struct follow follow;
	struct store_feed *feed;     /* instead, if the stream is raw */
	struct subscription *source; /* instead, if the coordinator has it */
	bool feed_has_more;
	struct buf prefix, tag;	     /* of the request */
	struct notifier notifier;    /* of a RESP connection */
	const struct rights *rights; /* during a step */
	bool is_placed; /* the stream has reached the position it began at */
	bool is_cut;
	bool is_parked;	 /* see scout.h */
	bool waits;	 /* until large replies may be made */
	bool has_begun;	 /* it was sent something */
	bool could_read; /* any key of the stream, when it began */
};

static void resume(struct follower *f)
{
	struct subscribers *subs = &f->session->hub->subscribers;

	if (!f->is_parked)
		return;
	f->is_parked = false;
	scout_resume(subs->scout, &f->follow, &f->notifier);
	TAILQ_REMOVE(&subs->parked, f, next);
	TAILQ_INSERT_TAIL(&subs->list, f, next);
	subs->nparked--;
	subs->due = true;
}

static void try_to_park(struct follower *f)
{
	struct subscribers *subs = &f->session->hub->subscribers;

	if (subs->scout == NULL)
		subs->scout = calloc(1, sizeof(*subs->scout));
	if (subs->scout == NULL ||
	    !scout_admits(subs->scout, &f->follow, &f->notifier,
			  subs->nparked == 0))
		return;
	f->is_parked = true;
	TAILQ_REMOVE(&subs->list, f, next);
	TAILQ_INSERT_TAIL(&subs->parked, f, next);
	subs->nparked++;
}

static void on_tick(uv_timer_t *timer)
{
	struct hub *hub = timer->data;
	bool led;

	hub_enter(hub);
	led = hub->node == NULL || node_is_led(hub->node);
	hub_leave(hub);
	hub->subscribers.leaderless = led ? 0 : hub->subscribers.leaderless + 1;
	hub->subscribers.marks = ++hub->subscribers.ticks % MARK_TICKS == 0;
	hub->subscribers.due = hub->subscribers.beats = true;
	if (atomic_load(&hub->subscribers.count) == 0)
		uv_timer_stop(timer);
}

/* The log also has other clients' IDs and the checksum seeds, which only a user
 * who can write could misuse. */
static int check_raw(const struct follower *f)
{
	struct session *s = f->session;
	const struct rights *rights = users_rights(s->hub->users, &s->login);

	if (rights != NULL && !rights->admin &&
	    (rights->keys[RIGHT_WRITE].n != 0 ||
	     !rights_cover(rights, RIGHT_READ, &(struct range){0})))
		return err_set(KV_EPERM,
			       "permission denied: reading the log requires "
			       "'admin', or 'r:' and no other right");
	return f->prefix.len == 0
		       ? 0
		       : err_set(KV_EDATA, "a raw stream takes no prefix");
}

static bool may_read_any(const struct follower *f, const struct rights *rights)
{
	const struct range range = {.prefix = buf_slice(&f->prefix)};
	struct range part;

	return rights == NULL || rights_part(rights, &range, 0, &part);
}

/* Without an error, the subscriber would take its copy to be up to date. */
static int check_revoked(const struct follower *f)
{
	if (f->rights == NULL || (f->could_read ? may_read_any(f, f->rights)
						: f->rights->text.len != 0))
		return 0;
	return err_set(KV_EPERM, "permission denied: the user's right to read "
				 "these keys was revoked");
}

static void on_news(void *arg)
{
	((struct hub *)arg)->subscribers.due = true;
}

static int subscribe(struct hub *hub, struct follower *f,
		     const struct request *req)
{
	bool only_changes = f->session->pipeline.protocol->only_changes;
	const struct subscriber who = {on_news, hub, only_changes};
	struct request own = *req;

	own.past_damage |= only_changes;
	return hub->coord->ops->subscribe(hub->coord, &own, &who, &f->source);
}

static int begin(struct hub *hub, struct follower *f, const struct request *req)
{
	uint64_t id = hub->node != NULL ? node_cluster_id(hub->node) : 0;

	if (buf_failed(&f->prefix) || buf_failed(&f->tag))
		return err_no_memory("a change stream");
	/* An empty stream would pass for an empty range. A Redis subscriber may
	 * be there for published messages. */
	if (!f->could_read && !req->raw &&
	    !f->session->pipeline.protocol->only_changes)
		return rights_refuse_range(req->rights, RIGHT_READ,
					   &req->range);
	if (hub->coord->ops->subscribe != NULL)
		return subscribe(hub, f, req);
	if (hub->node != NULL && node_check_copy(hub->node) != 0)
		return KV_EUNAVAILABLE;
	if (hub->store == NULL)
		return err_set(KV_EUNAVAILABLE,
			       "the node is being resynchronised");
	if (req->raw) {
		int r = check_raw(f);

		return r != 0 ? r
			      : feed_open(&f->feed, hub->store, id,
					  req->cursor);
	}
	return follow_begin(hub->store, &f->follow, id, buf_slice(&f->prefix),
			    req->cursor);
}

int follower_begin(struct session *s, const struct request *req,
		   struct slice tag)
{
	struct hub *hub = s->hub;
	struct follower *f = s->follower;
	int r;

	if (f != NULL) {
		resume(f);
		buf_clear(&f->tag);
		buf_append_slice(&f->tag, tag);
		return buf_failed(&f->tag) ? err_no_memory("a change stream")
					   : 0;
	}
	f = calloc(1, sizeof(*f));
	if (f == NULL)
		return err_no_memory("a change stream");
	f->session = s;
	buf_append_slice(&f->prefix, req->range.prefix);
	buf_append_slice(&f->tag, tag);
	f->could_read = may_read_any(f, req->rights);
	r = begin(hub, f, req);
	if (r == 0 || r == KV_EPERM)
		admin_log_follow(s, req, r != 0);
	if (r == 0 && req->has_goal && !req->raw && f->source == NULL)
		follow_set_goal(hub->store, &f->follow, req->goal);
	f->follow.wants_times = req->wants_times;
	f->follow.past_damage =
		s->pipeline.protocol->only_changes || req->past_damage;
	if (s->pipeline.protocol->only_changes)
		f->follow.system_prefix = slice_str(NOTIFY_PREFIX);
	f->notifier = (struct notifier){CLASSES_DEFAULT, UINT64_MAX};
	TAILQ_INSERT_TAIL(&hub->subscribers.list, f, next);
	atomic_fetch_add(&hub->subscribers.count, 1);
	s->follower = f;
	if (r != 0) {
		follower_end(s);
		return r;
	}
	hub->subscribers.due = true;
	if (!uv_is_active((uv_handle_t *)&hub->subscribers.timer))
		uv_timer_start(&hub->subscribers.timer, on_tick, TICK_MS,
			       TICK_MS);
	return 0;
}

void follower_end(struct session *s)
{
	struct subscribers *subs = &s->hub->subscribers;
	struct follower *f = s->follower;

	if (f == NULL)
		return;
	resume(f);
	s->follower = NULL;
	TAILQ_REMOVE(&subs->list, f, next);
	if (atomic_fetch_sub(&subs->count, 1) == 1 && subs->scout != NULL) {
		follow_end(&subs->scout->follow);
		free(subs->scout);
		subs->scout = NULL;
	}
	if (f->source != NULL)
		f->source->close(f->source);
	follow_end(&f->follow);
	feed_close(f->feed, s->hub->store);
	buf_release(&f->prefix);
	buf_release(&f->tag);
	free(f);
}

void follower_cut(struct follower *f)
{
	if (f == NULL || f->session->pipeline.queue.count == 0)
		return;
	f->is_cut = true;
	resume(f);
}

static void on_notification(void *arg, struct slice channel,
			    struct slice message)
{
	struct follower *f = arg;

	resp_write_notification(&f->session->hub->buffers.scratch,
				buf_slice(&f->tag), channel, message);
}

static size_t on_change(void *arg, const struct reply *reply)
{
	struct follower *f = arg;
	const struct session *s = f->session;
	struct buf *out = &s->hub->buffers.scratch;
	size_t mark = out->len;
	bool expires;

	f->is_placed = true;
	if (f->is_cut)
		return 0;
	if (s->pipeline.protocol->only_changes) {
		f->is_cut = !resp_notify(&f->notifier, reply, f->rights,
					 on_notification, f);
		/* Reading events is work, even if none is sent. */
		return out->len - mark +
		       (reply->nitems != 0 && key_is_system(reply->items->key)
				? reply->items->value.len
				: 0);
	}
	/* The clock is needed to say how long something has to live. */
	expires = reply->nitems != 0 && reply->items->expires_ms != 0;
	s->pipeline.protocol->write_reply(out, reply, buf_slice(&f->tag),
					  expires ? clock_wall_ms() : 0);
	return out->len - mark;
}

/* A chunk, after a line with its length. Few large chunks cost writers less
 * than one for each commit. */
static int read_raw(struct hub *hub, struct follower *f,
		    struct follow_step *step)
{
	struct buf *out = &hub->buffers.scratch, line = {0};
	struct reply head = {.op = OP_COUNT};
	int r;

	if (!f->feed_has_more && f->has_begun && !hub->subscribers.beats &&
	    !feed_has_backlog(f->feed, hub->store))
		return 0;
	r = check_raw(f);
	if (r == 0)
		r = feed_step(f->feed, hub->store, out, &step->more);
	if (r != 0)
		return r;
	f->feed_has_more = step->more;
	step->told = head.count = out->len;
	f->session->pipeline.protocol->write_reply(&line, &head,
						   buf_slice(&f->tag), 0);
	if (!buf_failed(&line) && buf_reserve(out, line.len) != NULL) {
		memmove(out->data + line.len, out->data, out->len);
		memcpy(out->data, line.data, line.len);
		buf_advance(out, line.len);
	} else {
		buf_clear(out);
		r = err_no_memory("a change stream");
	}
	buf_release(&line);
	return r;
}

/* From its first position on, the stream brings the setting's changes. */
static void read_notify_setting(struct hub *hub, struct follower *f)
{
	struct slice value;

	f->notifier.classes = CLASSES_DEFAULT;
	if (store_system_get(hub->store, slice_str(NOTIFY_SETTING_KEY),
			     &value) == 0)
		(void)classes_parse(value, &f->notifier.classes);
}

/* Its log no longer follows the cluster's, although it may have a leader. */
static bool needs_repair(const struct hub *hub)
{
	return hub->node != NULL && node_is_lost(hub->node);
}

static bool may_heal(void *arg)
{
	const struct follower *f = arg;
	const struct node *node = f->session->hub->node;

	return node != NULL && node_is_healing(node);
}

static int read_on(struct hub *hub, struct follower *f,
		   struct follow_step *step)
{
	if (f->source != NULL)
		return f->source->step(f->source, step);
	if (needs_repair(hub))
		return err_set(KV_EUNAVAILABLE,
			       "this node needs repair: use another node");
	if (hub->subscribers.leaderless >= LEADERLESS_TICKS)
		return err_set(KV_EUNAVAILABLE,
			       "this node has had no leader for %u s",
			       LEADERLESS_TICKS);
	if (hub->store == NULL)
		return err_set(KV_EUNAVAILABLE,
			       "the node is being resynchronised");
	if (!f->is_placed && f->session->pipeline.protocol->only_changes)
		read_notify_setting(hub, f);
	return f->feed != NULL ? read_raw(hub, f, step)
			       : follow_step(hub->store, &f->follow, step);
}

/* Sends what is new, or some of it: then *more. Returns how much. */
static size_t step(struct follower *f, bool *more)
{
	struct session *s = f->session;
	struct hub *hub = s->hub;
	const struct protocol *protocol = s->pipeline.protocol;
	struct buf *out = &hub->buffers.scratch;
	struct follow_step step = {
		.max = FOLLOWER_STEP,
		.value_max =
			session_may_reply(s) ? SIZE_MAX : BUDGET_REPLY_SMALL,
		.mark = hub->subscribers.marks,
		.fn = on_change,
		.may_heal = may_heal,
		.arg = f,
		.waits = f->waits,
	};
	int r;

	if (s->state != SESSION_OPEN || s->pipeline.queue.count != 0 ||
	    transport_unsent(&s->transport) != 0)
		return 0; /* session_send() comes back to it */
	if (f->is_cut) {
		session_finish(s);
		return 0;
	}
	/* One change may be many messages to it. */
	if (protocol->only_changes && !session_may_reply(s)) {
		budget_await(hub->budget);
		return 0;
	}
	hub_enter(hub);
	step.rights = f->rights = users_rights(hub->users, &s->login);
	r = check_revoked(f);
	if (r == 0 && (!f->waits || session_may_reply(s)))
		r = read_on(hub, f, &step);
	/* Clients of Redis connect again when they are disconnected. */
	if (r != 0 && !protocol->only_changes)
		protocol->write_error(out, r, err_text(), buf_slice(&f->tag));
	else if (out->len == 0 && !protocol->only_changes &&
		 (hub->subscribers.beats || !f->has_begun))
		buf_append_char(out, '\n');
	f->has_begun = true;
	if (r == 0 && protocol->only_changes && f->source == NULL &&
	    f->is_placed && !f->is_cut && !step.waits && !step.more)
		try_to_park(f);
	session_tell(s, step.after);
	hub_leave(hub);
	/* A peer's answer or a tick wakes the loop. */
	hub->subscribers.due |= step.heals;
	f->waits = step.waits && !step.heals;
	if (f->waits)
		budget_await(hub->budget);
	if (r != 0 || f->is_cut)
		session_finish(s);
	else if (s->transport.out.len != 0 || s->pipeline.queue.count != 0)
		session_send(s); /* or waits until it may */
	*more = *more || (r == 0 && step.more);
	return step.told;
}

static void on_concerned(void *arg, const struct inbox *in)
{
	struct session *s = in->owner;

	if (s != NULL && s->hub == arg && s->follower != NULL)
		resume(s->follower);
}

/* Parked followers find the reason for a failure themselves. */
static void step_scout(struct hub *hub, bool *more)
{
	struct subscribers *subs = &hub->subscribers;
	uint64_t reading;

	hub_enter(hub);
	reading = hub->users != NULL ? users_reading(hub->users) : 0;
	if (hub->store == NULL || subs->leaderless >= LEADERLESS_TICKS ||
	    needs_repair(hub) || reading != subs->users_reading ||
	    !scout_step(subs->scout, hub->store,
			resp_channels(hub->parser->resp), on_concerned, hub,
			more))
		while (subs->nparked != 0)
			resume(TAILQ_FIRST(&subs->parked));
	subs->users_reading = reading;
	hub_leave(hub);
}

void followers_turn(struct hub *hub)
{
	struct subscribers *subs = &hub->subscribers;
	uint64_t reached = hub_reached(hub).after;
	size_t left = atomic_load(&subs->count);
	bool more = false;
	size_t told = 0;

	if (left == 0 || (reached == subs->reached && !subs->due))
		return;
	if (subs->nparked != 0)
		step_scout(hub, &more);
	left -= subs->nparked;
	subs->reached = reached;
	subs->due = false;
	for (; left != 0 && told < TURN_MAX; left--) {
		struct follower *f = TAILQ_FIRST(&subs->list);

		if (f == NULL) /* a step may end it */
			continue;
		TAILQ_REMOVE(&subs->list, f, next);
		TAILQ_INSERT_TAIL(&subs->list, f, next);
		told += step(f, &more);
	}
	if (left == 0)
		subs->marks = subs->beats = false;
	/* Others have their turn first, but the loop is not to sleep. */
	if (left != 0 || more) {
		subs->due = true;
		uv_async_send(&hub->mailbox.wake);
	}
}
