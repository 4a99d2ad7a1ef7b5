/*
 * follow.c - follows the changes of a store, on a connection of its own.
 *
 * When that is lost, or the server ends it, the next server of the list is
 * asked to go on behind the last change that one can go on from; so nothing is
 * left out. What came since, of an atomic write of which the end is missing,
 * comes once more.
 */
#include "client/follow.h"

#include "base/arena.h"
#include "base/clock.h"
#include "base/err.h"
#include "client/autostart.h"
#include "client/dial.h"
#include "client/transport.h"
#include "proto/json/json.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Between two rounds of servers that did not answer. */
#define PAUSE_MS 50

/* A server says something each second, if only an empty line. One that has not
 * for so long is gone, or hangs. */
#define SILENCE_MS 5000

struct following {
	const struct address_list *addresses;
	struct cluster_identity *cluster;
	size_t at;	  /* the server that is being asked */
	const char *name; /* its address */
	unsigned timeout_ms;
	struct slice prefix;
	struct buf after;
	client_change_fn *fn;
	void *arg;
	struct arena *arena;
	struct buf in;
	struct socket socket;
	const uint64_t *goal; /* see request.goal; or NULL */
	struct follow_options options;
	bool past_damage; /* ask for KV_CHANGE_DAMAGED */
	bool exact;	  /* see client_follow_exact() */
	bool heard;	  /* something has come on this connection */
	bool ended;	  /* `fn` wants no more */
};

static int lost(const struct following *f, int e)
{
	if (e == ENOMEM)
		return err_set(KV_ENOMEM, "out of memory for a change");
	if (e == ETIMEDOUT)
		return err_set(KV_ETIMEOUT, "'%s' stopped responding", f->name);
	return err_set(KV_EUNREACHABLE, "lost the connection to '%s': %s",
		       f->name, strerror(e));
}

/* The time `ms` from now, or the caller's deadline if that is earlier. */
static uint64_t deadline_in(const struct following *f, unsigned ms)
{
	uint64_t at = clock_monotonic_ms() + ms, until = f->options.until_ms;

	return until != 0 && until < at ? until : at;
}

static bool is_overdue(const struct following *f)
{
	return f->options.until_ms != 0 &&
	       clock_monotonic_ms() >= f->options.until_ms;
}

static int connect_any(struct following *f, uint64_t deadline_ms)
{
	struct dial_options o = {
		.servers = f->addresses->items,
		.count = f->addresses->count,
		.first = f->at,
		.protocol = DIAL_JSON,
		.deadline_ms = deadline_ms,
		.cluster = f->cluster,
	};
	int r = dial(&o, &f->socket, &f->at);

	f->name = o.servers[f->at].text;
	return r;
}

static int begin(struct following *f, uint64_t deadline_ms)
{
	struct request req = {
		.op = OP_FOLLOW,
		.range.prefix = f->prefix,
		.cursor = buf_slice(&f->after),
		.past_damage = f->past_damage,
		.wants_times = f->exact || f->options.times,
		.has_goal = f->goal != NULL,
		.goal = f->goal != NULL ? *f->goal : 0,
	};
	struct buf out = {0};
	size_t sent;
	int e;

	json_request_write(&out, &req, 0);
	e = buf_failed(&out) ? ENOMEM
			     : socket_send(&f->socket, buf_slice(&out),
					   deadline_ms, &sent);
	buf_release(&out);
	return e == 0 ? 0 : lost(f, e);
}

static int take_line(struct following *f, struct slice line, bool last)
{
	struct reply reply;
	int r;

	if (line.len == 0) {
		f->heard = true;
		r = f->fn(f->arg, NULL, last);
		f->ended = r != 0;
		return r;
	}
	r = json_reply_parse(f->arena, line, OP_FOLLOW,
			     f->exact ? 0 : clock_wall_ms(), &reply);
	if (r == 0 && reply.code != 0)
		r = err_set(reply.code, "%s", reply.message);
	if (r != 0)
		return r;
	f->heard = true;
	r = f->fn(f->arg, &reply, last);
	f->ended = r != 0;
	/* After a reset, only a new listing can complete an interrupted one. */
	if (reply.cursor.len != 0 || reply.change == KV_CHANGE_RESET) {
		buf_clear(&f->after);
		buf_append_slice(&f->after, reply.cursor);
	}
	return r;
}

static bool is_silent(int fd)
{
	struct pollfd p = {.fd = fd, .events = POLLIN};

	return poll(&p, 1, 0) == 0;
}

/* The lines that have come. */
static int take_lines(struct following *f)
{
	const char *at = f->in.data, *end = at + f->in.len, *lf;
	int r = 0;

	while (r == 0 && (lf = memchr(at, '\n', (size_t)(end - at))) != NULL) {
		r = take_line(f, slice_of(at, (size_t)(lf - at)),
			      lf + 1 == end && is_silent(f->socket.fd));
		at = lf + 1;
	}
	buf_consume(&f->in, (size_t)(at - f->in.data));
	return r;
}

/* Until the connection ends. The server has to answer within its share of the
 * time that is left once it is connected. */
static int follow_one(struct following *f, uint64_t deadline_ms)
{
	int e = 0, r = connect_any(f, deadline_ms);
	uint64_t now = clock_monotonic_ms();

	if (r != 0)
		return r;
	if (now < deadline_ms)
		deadline_ms = now + (deadline_ms - now) / f->addresses->count;
	buf_clear(&f->in);
	r = begin(f, deadline_ms);
	while (r == 0) {
		e = is_overdue(f)
			    ? ETIMEDOUT
			    : socket_receive(&f->socket, &f->in, deadline_ms);
		r = e == 0 ? take_lines(f) : lost(f, e);
		deadline_ms = deadline_in(f, SILENCE_MS);
	}
	socket_close(&f->socket);
	return r;
}

/* A refusal is reported even if the deadline cuts the next try short. */
static int follow_any(struct following *f)
{
	size_t n = f->addresses->count;
	uint64_t deadline_ms = 0;
	char why[ERR_TEXT_MAX] = "";
	bool refused = false;
	int r;

	for (size_t i = 0;; i++) {
		if (i == 0 || f->heard)
			deadline_ms = deadline_in(f, f->timeout_ms);
		f->heard = false;
		r = follow_one(f, deadline_ms);
		f->at = (f->at + 1) % n;
		if (f->ended || is_overdue(f) || !client_is_transient(r) ||
		    buf_failed(&f->after))
			return r;
		if (!f->heard && refused &&
		    (r == KV_ETIMEOUT || clock_monotonic_ms() >= deadline_ms))
			r = err_set(KV_EUNAVAILABLE, "%s", why);
		refused = !f->heard && r == KV_EUNAVAILABLE;
		snprintf(why, sizeof(why), "%s", err_text());
		if (autostart_is_delayed(f->addresses->items[0].dir))
			deadline_ms = deadline_in(f, f->timeout_ms);
		if (!f->heard && clock_monotonic_ms() + PAUSE_MS >= deadline_ms)
			return r;
		if (i % n == n - 1)
			poll(NULL, 0, PAUSE_MS);
	}
}

/* `f` has the callback and the options. */
static int follow(kv *db, const struct kv_follow *what, struct following f)
{
	int r;

	if (client_is_embedded(db))
		return err_set(KV_EUNAVAILABLE,
			       "change streams require a server: start one "
			       "with 'kv-serve -d DIR'");
	f.timeout_ms = client_timeout_ms(db);
	f.prefix = slice_of(what->prefix, what->prefix_len);
	f.addresses = remote_addresses(client_transport(db));
	f.cluster = remote_cluster(client_transport(db));
	f.arena = arena_new();
	if (f.arena == NULL)
		return err_set(KV_ENOMEM,
			       "out of memory for the change stream");
	if (what->after != NULL)
		buf_append_str(&f.after, what->after);
	r = follow_any(&f);
	arena_free(f.arena);
	buf_release(&f.after);
	buf_release(&f.in);
	return r;
}

int client_follow_all(kv *db, const struct kv_follow *what,
		      client_change_fn *fn, void *arg)
{
	return follow(
		db, what,
		(struct following){.fn = fn, .arg = arg, .past_damage = true});
}

int client_follow_exact(kv *db, const char *after, uint64_t goal,
			client_change_fn *fn, void *arg)
{
	const struct following f = {
		.fn = fn,
		.arg = arg,
		.goal = &goal,
		.past_damage = true,
		.exact = true,
	};

	return follow(db, &(struct kv_follow){.after = after}, f);
}

/* ---- catching up ---- */

struct catching_up {
	client_change_fn *fn;
	void *arg;
	uint64_t goal;
	struct buf cursor; /* of the last change */
	bool done;
};

static int until_goal(void *arg, const struct reply *change, bool last)
{
	struct catching_up *c = arg;
	int r = 0;

	if (change == NULL)
		return c->fn(c->arg, NULL, last);
	if (change->change != KV_CHANGE_NONE || change->cursor.len == 0 ||
	    !slice_eq(change->cursor, buf_slice(&c->cursor)))
		r = c->fn(c->arg, change, last);
	buf_clear(&c->cursor);
	buf_append_slice(&c->cursor, change->cursor);
	c->done = r == 0 && change->cursor.len != 0 &&
		  change->change == KV_CHANGE_NONE &&
		  change->version >= c->goal;
	return c->done ? 1 : r;
}

/* The node that serves the stream may lag, so the leader names the goal. */
static int ask_goal(kv *db, uint64_t *goal)
{
	const struct request req = {.op = OP_PING, .wants_position = true};
	struct reply reply;
	int r = client_ask(db, &req, &reply);

	if (r == 0)
		*goal = reply.version;
	return r;
}

int client_follow(kv *db, const struct kv_follow *what,
		  const struct follow_options *options, client_change_fn *fn,
		  void *arg)
{
	struct catching_up c = {.fn = fn, .arg = arg};
	struct following f = {
		.fn = fn, .arg = arg, .options = *options, .past_damage = true};
	int r;

	if (!options->once)
		return follow(db, what, f);
	if (client_is_embedded(db)) {
		const struct request req = {
			.op = OP_FOLLOW,
			.range.prefix =
				slice_of(what->prefix, what->prefix_len),
			.cursor = slice_str(what->after != NULL ? what->after
								: ""),
			.wants_times = options->times,
			.past_damage = true,
		};

		r = embedded_follow(client_transport(db), &req, until_goal, &c);
	} else {
		f.fn = until_goal;
		f.arg = &c;
		f.goal = &c.goal;
		r = ask_goal(db, &c.goal);
		if (r == 0)
			r = follow(db, what, f);
	}
	buf_release(&c.cursor);
	return c.done ? 0 : r;
}

/* ---- the public calls ---- */

struct caller {
	kv_change_fn *fn;
	void *arg;
};

static int tell_caller(void *arg, const struct reply *reply, bool last)
{
	const struct caller *caller = arg;
	struct kv_change change = {0};
	char cursor[64];

	(void)last;
	if (reply == NULL)
		return 0;
	change.kind = reply->change;
	change.position = reply->version;
	if (reply->cursor.len != 0 && reply->cursor.len < sizeof(cursor)) {
		memcpy(cursor, reply->cursor.data, reply->cursor.len);
		cursor[reply->cursor.len] = '\0';
		change.cursor = cursor;
	}
	if (reply->nitems != 0) {
		const struct item *item = reply->items;
		uint64_t now = clock_wall_ms();

		change.key = item->key.data;
		change.key_len = item->key.len;
		change.value = item->value.data;
		change.value_len = item->value.len;
		change.version = item->version;
		if (item->expires_ms != 0)
			change.ttl_ms = item->expires_ms > now
						? item->expires_ms - now
						: 1;
	}
	/* For a caller that knows only strings, the key holds none. */
	if (change.kind == KV_CHANGE_SET && reply->nitems != 0 &&
	    reply->items->part) {
		change.kind = KV_CHANGE_DELETE;
		change.value = NULL;
		change.value_len = change.version = change.ttl_ms = 0;
	}
	return caller->fn(caller->arg, &change);
}

static int follow_for(kv *db, const struct kv_follow *what, bool past_damage,
		      struct caller caller)
{
	static const struct kv_follow all;
	const struct following f = {
		.fn = tell_caller,
		.arg = &caller,
		.past_damage = past_damage,
	};

	return follow(db, what != NULL ? what : &all, f);
}

int kv_follow(kv *db, const struct kv_follow *what, kv_change_fn *fn, void *arg)
{
	return follow_for(db, what, false, (struct caller){fn, arg});
}

int kv_follow_all(kv *db, const struct kv_follow *what, kv_change_fn *fn,
		  void *arg)
{
	return follow_for(db, what, true, (struct caller){fn, arg});
}
