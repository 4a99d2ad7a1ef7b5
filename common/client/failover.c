/*
 * failover.c - see failover.h.
 *
 * The directory is opened for one request at a time. Left open, it would keep
 * out the server that other programs need.
 */
#include "client/failover.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/autostart.h"
#include "client/open.h"
#include "fs/flags.h"
#include "ops/ops.h"

#include <bsd/stdlib.h>
#include <stdio.h>
#include <unistd.h>

/* The request itself may be what kills the servers. */
#define SERVERS_MAX 20u

struct call {
	struct failover *failover;
	const struct transport *origin;
	struct kv_options where;
	struct request req;
	struct reply *reply;
	bool dropped;	  /* by the last server */
	bool by_server;	  /* the last answer is an on-demand server's */
	bool may_be_done; /* a server has dropped a write that it got */
};

static int ask(struct call *c, struct transport *t)
{
	struct request req = c->req;
	int r;

	/* In this process, only a retry needs its number. */
	if (transport_is_embedded(t) && !c->may_be_done)
		req.once.client.len = 0;
	*c->reply = (struct reply){0};
	r = t->ops->ask(t, &req, clock_monotonic_ms() + c->where.timeout_ms,
			c->reply);
	c->by_server = t->on_demand;
	c->dropped = r == KV_EUNREACHABLE || (r == KV_EUNKNOWN && t->was_reset);
	c->may_be_done |= r == KV_EUNKNOWN;
	return r;
}

static int ask_and_close(struct call *c, struct transport *t)
{
	char why[ERR_TEXT_MAX];
	struct reply reply;
	int r = op_searches(c->req.op) ? c->origin->add_index(t) : 0;

	if (r == 0)
		r = ask(c, t);
	reply = *c->reply;
	if (r == 0 && !reply_clone(c->reply, &reply, &c->failover->memory)) {
		r = err_no_memory("the reply");
		c->may_be_done = request_is_write(&c->req);
	}
	snprintf(why, sizeof(why), "%s", err_text());
	t->ops->close(t);
	return err_set(r, "%s", why);
}

static int ask_next(struct call *c)
{
	struct transport *t;
	int r = open_transport(&t, &c->where);

	c->dropped = false;
	return r == 0 ? ask_and_close(c, t) : r;
}

/* If the directory cannot be opened, the server's result stands. */
static int ask_directory(struct call *c, int result)
{
	const struct embedded_options options = {
		.lock_timeout_ms = c->where.timeout_ms,
	};
	int wanted = c->where.read_only ? -1 : autostart_evict(c->where.dir);
	struct transport *t;
	int r = c->where.read_only ? open_snapshot(&t, c->where.dir)
				   : embedded_open(&t, c->where.dir, &options);

	if (wanted >= 0)
		close(wanted);
	c->by_server = false;
	return r == 0 ? ask_and_close(c, t) : result;
}

static bool hit_server_limit(const struct call *c)
{
	int code = c->reply->code;

	return c->by_server &&
	       (code == KV_ENOMEM || code == KV_ETOOBIG || code == KV_EFULL) &&
	       dir_has_flag(c->where.dir,
			    code == KV_EFULL ? DIR_LIMITED : DIR_ON_DEMAND);
}

/* A server of our own also serves our later writes. */
static bool replaces_server(const struct call *c)
{
	return !c->where.read_only && c->reply->code != KV_ETOOBIG &&
	       autostart_replace(c->where.dir);
}

/* The server may be frozen with its container. kv-stat is to report that. */
static bool is_stalled_read(const struct call *c, int r)
{
	return r == KV_ETIMEOUT && c->where.read_only &&
	       !c->where.server_only && c->req.op != OP_INFO &&
	       dir_has_flag(c->where.dir, DIR_ON_DEMAND);
}

/* The store remembers a write's number only for a while. */
static int retry(struct call *c, int r, uint64_t began_ms)
{
	bool replaced = false;

	for (unsigned n = 1; n < SERVERS_MAX; n++) {
		if (c->may_be_done &&
		    clock_wall_ms() > began_ms + REQUEST_CLIENT_MS / 2)
			break;
		if (!c->dropped && (r != 0 || !hit_server_limit(c)))
			break;
		if (c->dropped ||
		    (!replaced && (replaced = replaces_server(c))))
			r = ask_next(c);
		else if (c->where.server_only)
			break;
		else
			r = ask_directory(c, r);
	}
	return is_stalled_read(c, r) ? ask_directory(c, r) : r;
}

/* Whether the store has looked for an earlier attempt, and decided. */
static bool is_verdict(int code)
{
	return code == 0 || code == KV_ECONDITION || code == KV_ENOTFOUND ||
	       code == KV_EDATA;
}

int failover_ask(struct failover *f, struct transport *t,
		 const struct kv_options *where, const struct request *req,
		 struct reply *reply)
{
	struct call c = {f, t, *where, *req, .reply = reply};
	struct arena last = f->memory; /* the request may point into it */
	uint64_t began_ms = clock_wall_ms();
	char why[ERR_TEXT_MAX / 2];
	int r;

	f->memory = (struct arena){0};
	c.where.create = false;
	c.where.read_only |= request_traits(req)->reads_only;
	c.where.server_only |= req->lock.len != 0;
	if (request_is_write(req) && req->once.client.len == 0) {
		if (f->writes++ == 0)
			arc4random_buf(f->client, sizeof(f->client));
		c.req.once.client = slice_of(f->client, sizeof(f->client));
		c.req.once.number = f->writes;
	}
	r = ask(&c, t);
	if (!request_needs_connection(req))
		r = retry(&c, r, began_ms);
	arena_release(&last);
	/* It may be the record of our last write that is damaged. */
	if (r == 0 && reply->code == KV_EDAMAGED)
		f->writes = 0;
	if (!c.may_be_done || r == KV_EUNKNOWN ||
	    (r == 0 && is_verdict(reply->code)))
		return r;
	snprintf(why, sizeof(why), "%s", r != 0 ? err_text() : reply->message);
	return err_set(KV_EUNKNOWN,
		       "the write may or may not have been applied: the server "
		       "ended, and the retry failed: %s",
		       why);
}

void failover_release(struct failover *f)
{
	arena_release(&f->memory);
}
