/*
 * request_log.c - see request_log.h. A disk that hangs makes thousands of
 * requests slow at once, and its log may be on that disk: so few of them are
 * logged in a second.
 */
#include "serve/session/request_log.h"

#include "base/clock.h"
#include "base/err.h"
#include "coord/coord.h"
#include "serve/loop/threads.h"
#include "serve/node/node.h"
#include "txn/rights.h"

#define LIBBSD_OPENBSD_VIS
#include <bsd/vis.h>
#include <stdcountof.h>
#include <stdio.h>

#define SLOW_LINES_MAX 10u /* a second */
#define MS UINT64_C(1000000)
#define SECOND (1000 * MS)

void slow_begin(struct session *s)
{
	struct slow *slow = &s->hub->slow;

	slow->now_ns = clock_monotonic_ns();
	if (s->pipeline.put_off_ns == 0)
		s->pipeline.put_off_ns = slow->now_ns;
}

void slow_note(struct session *s, const struct feed *feed, struct timed *timed)
{
	const struct request *req = &feed->request;
	/* On purpose. */
	bool waits =
		feed->may_block || (op_may_wait(req->op) && req->wait_ms != 0);

	timed->slow = (struct slow_request){
		.session = waits ? NULL : s,
		.came_ns = s->pipeline.put_off_ns,
		.begun_ns = s->hub->slow.now_ns,
		.asked = feed->used,
	};
	s->pipeline.put_off_ns = 0;
}

void slow_hold(struct timed *timed, const struct reply *reply)
{
	struct slow_request *r = &timed->slow;
	const struct hub *hub;

	if (r->session == NULL)
		return;
	hub = r->session->hub;
	r->done_ns = clock_monotonic_ns();
	if (coord_may_tell(hub->coord, reply->after, reply->confirm))
		r->waits = "waiting for earlier replies";
	else if (hub->node != NULL && !hub->coord->unordered)
		r->waits = "waiting for a majority";
	else
		r->waits = "waiting for the disk";
}

/* Whether there is to be another line in this second. */
static bool may_say_slow(struct slow *slow, uint64_t now)
{
	if (slow->second != now / SECOND) {
		if (slow->more != 0)
			log_printf(slow->log, slow->log_arg,
				   "%u more slow requests were not logged",
				   slow->more);
		slow->second = now / SECOND;
		slow->said = slow->more = 0;
	}
	if (slow->said < SLOW_LINES_MAX) {
		slow->said++;
		return true;
	}
	slow->more++;
	return false;
}

static void say_slow(const struct timed *timed, size_t told, uint64_t took,
		     uint64_t longest, const char *what)
{
	const struct slow_request *r = &timed->slow;
	const struct session *s = r->session;
	const char *protocol;
	struct slice op = request_kind_name(timed->kinds[0], &protocol);

	log_printf(
		s->hub->slow.log, s->hub->slow.log_arg,
		"slow: %s %.*s%s from %s took %llu ms, %llu of them %s; "
		"request %zu bytes, reply %zu bytes",
		protocol, (int)op.len, op.data, timed->n > 1 ? " and more" : "",
		transport_name(&s->transport), (unsigned long long)(took / MS),
		(unsigned long long)(longest / MS), what, r->asked, told);
}

/* What a node does until it has a reply. */
static const char *work_of(struct hub *hub)
{
	struct resp_cluster_facts facts = {.leads = true};

	if (hub->node != NULL)
		node_facts(hub->node, &facts);
	if (!facts.leads)
		return "waiting for the leader";
	return hub->coord->unordered ? "waiting for a majority" : "executing";
}

void slow_end(const struct timed *timed, size_t told)
{
	const struct slow_request *r = &timed->slow;
	uint64_t now = clock_monotonic_ns(), took = now - r->came_ns;
	uint64_t done = r->done_ns != 0 ? r->done_ns : now;
	struct {
		uint64_t ns;
		const char *what;
	} parts[] =
		{
			{done - r->begun_ns, NULL},
			{r->begun_ns - r->came_ns, "waiting to start"},
			{now - done, r->waits},
		},
	  *longest = parts;
	struct hub *hub = r->session->hub;

	if (took < hub->slow.limit_ns || !may_say_slow(&hub->slow, now))
		return;
	for (unsigned i = 1; i < countof(parts); i++)
		if (parts[i].ns > longest->ns)
			longest = &parts[i];
	say_slow(timed, told, took, longest->ns,
		 longest == parts ? work_of(hub) : longest->what);
}

/* ---- the slowest ---- */

static struct slice first_key(const struct request *req)
{
	if (req->op == OP_COMMAND)
		return req->call->key;
	if (req->op == OP_AUTH)
		return slice_of(NULL, 0); /* a token */
	if (req->nchanges != 0)
		return req->changes[0].key;
	return req->nkeys != 0 ? req->keys[0] : req->range.prefix;
}

void slowest_begin(struct session *s, const struct feed *feed,
		   struct timed *timed)
{
	if (feed->may_block || op_may_wait(feed->request.op))
		return;
	timed->session = s;
	key_start_set(&timed->key, first_key(&feed->request));
}

void slowest_end(const struct timed *timed, uint64_t took_ns)
{
	const struct session *s = timed->session;
	struct slow_entry e = {.ended_ns = timed->began_ns + took_ns,
			       .took_ns = took_ns,
			       .kind = timed->kinds[0],
			       .key = timed->key};

	snprintf(e.client, sizeof(e.client), "%s",
		 transport_name(&s->transport));
	slowest_add(&s->hub->threads->slowest, &e);
}

void slowest_answered(struct timed *timed)
{
	uint64_t took_ns = clock_monotonic_ns() - timed->began_ns;

	if (timed->session != NULL && took_ns >= SLOWEST_MIN_NS)
		slowest_end(timed, took_ns);
	timed->session = NULL;
}

/* ---- the audit log ---- */

static struct audit *audit_of(const struct hub *hub)
{
	return &threads_hub(hub->threads, 0)->audit;
}

/* NULL: the client has not authenticated. */
static const char *user_of(const struct rights *rights)
{
	return rights != NULL && rights->text.len != 0 ? rights->name : NULL;
}

static bool admit(const struct session *s, const struct rights *rights,
		  const char *kind)
{
	return audit_admit(audit_of(s->hub), kind, user_of(rights),
			   transport_name(&s->transport));
}

/* What was sent may hold anything, and must not look like other lines: `whom`
 * is printable. */
static void say(const struct session *s, const struct rights *rights,
		const char *what, const char *whom, const char *how)
{
	const struct slow *log = &s->hub->slow;
	bool named = user_of(rights) != NULL;

	log_printf(log->log, log->log_arg, "%s%s: %s %s%s%s%s", what, whom, how,
		   named ? "'" : "", named ? rights->name : "",
		   named ? "' at " : "", transport_name(&s->transport));
}

static void note_command(const struct session *s, const struct request *req,
			 const char *how)
{
	static const char *const names[] = {
		[CLUSTER_ADD] = "add node ",
		[CLUSTER_REMOVE] = "remove node ",
		[CLUSTER_TRANSFER] = "transfer leadership to ",
		[CLUSTER_REPAIR] = "repair node ",
		[CLUSTER_UPDATE] = "change the address of ",
		[CLUSTER_CUT] = "cut links to ",
	};
	const struct cluster_order *order = &req->order;
	bool cuts = order->kind == CLUSTER_CUT;
	char text[KEY_TEXT_MAX];

	if (cuts && order->nodes.len == 0)
		say(s, req->rights, "heal links", "", how);
	else
		say(s, req->rights, names[order->kind],
		    key_text(cuts ? order->nodes : order->node, text), how);
}

static const char *outcome(bool is_denied)
{
	return is_denied ? "denied to" : "requested by";
}

/* Only the first page counts. A scan with a limit samples the store. */
static void note_scan(const struct session *s, const struct request *req)
{
	const struct range *r = &req->range;
	bool is_denied = req->rights != NULL && r->whole &&
			 !rights_cover(req->rights, RIGHT_READ, r);

	if (r->keys_only || r->limit != 0 ||
	    (r->prefix.len | r->from.len | r->to.len | req->cursor.len) != 0)
		return;
	if (admit(s, req->rights,
		  is_denied ? "denied reads of all keys" : "reads of all keys"))
		say(s, req->rights, "read all keys and values", "",
		    outcome(is_denied));
}

void admin_log_note(const struct session *s, const struct request *req)
{
	if (pipeline_is_peer(&s->pipeline))
		return;
	if (req->op == OP_CLUSTER)
		note_command(s, req, "requested by");
	if (req->op == OP_SCAN)
		note_scan(s, req);
}

void admin_log_denied(const struct session *s, const struct request *req)
{
	if (admit(s, req->rights, "denied admin commands"))
		note_command(s, req, "denied to");
}

void admin_log_failed(struct session *s, const struct reply *reply)
{
	const char *why = reply->message != NULL ? reply->message
						 : kv_strerror(reply->code);
	const struct rights *rights;
	char text[4 * ERR_TEXT_MAX];

	if (pipeline_is_peer(&s->pipeline))
		return;
	rights = users_rights(s->hub->users, &s->login);
	if (!admit(s, rights, "failed admin commands"))
		return;
	strvisx(text, why, strnlen(why, ERR_TEXT_MAX - 1), VIS_CSTYLE | VIS_NL);
	say(s, rights, "admin command failed: ", text, "requested by");
}

void admin_log_follow(const struct session *s, const struct request *req,
		      bool is_denied)
{
	const char *kind = "subscriptions to all keys";
	const char *what = "subscribe to all keys and values";
	char key[KEY_TEXT_MAX], prefix[KEY_TEXT_MAX + 2] = "";

	if (s->pipeline.protocol->only_changes) {
		kind = "subscriptions to keyspace notifications";
		what = "subscribe to keyspace notifications";
	} else if (req->raw) {
		kind = is_denied ? "denied backups" : "backups";
		what = "back up all keys and values";
	} else if (req->range.prefix.len != 0) {
		kind = "subscriptions to a prefix";
		what = "subscribe to keys and values with prefix ";
		(void)snprintf(prefix, sizeof(prefix), "'%s'",
			       key_text(req->range.prefix, key));
	}
	if (admit(s, req->rights, kind))
		say(s, req->rights, what, prefix, outcome(is_denied));
}

/* An idle server stops before its first hub has begun to drain. That hub's
 * orders come from its own thread. */
static bool is_stopping(const struct hub *hub)
{
	return hub->draining || (hub == threads_hub(hub->threads, 0) &&
				 hub->mailbox.order != HUB_SERVE);
}

static void flush(struct hub *hub, struct audit *audit)
{
	if (!audit_is_due(audit, is_stopping(hub)))
		return;
	hub_enter(hub);
	audit_flush(audit, hub->slow.log, hub->slow.log_arg);
	hub_leave(hub);
}

void admin_log_turn(struct hub *hub)
{
	flush(hub, audit_of(hub));
	if (hub->users != NULL)
		flush(hub, users_audit(hub->users));
}
