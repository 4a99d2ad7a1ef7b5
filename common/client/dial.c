/*
 * dial.c - see dial.h.
 *
 * One poll(2) loop drives all lookups and attempts. The next lookup or attempt
 * starts when the previous one has failed or has had its head start. An attempt
 * goes through the stages below without blocking; the first to pass them all
 * wins, and the others are closed before they have carried a request.
 */
#include "client/dial.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/lookup.h"
#include "base/secret.h"
#include "client/autostart.h"
#include "client/token.h"
#include "proto/json/json.h"

#include <assert.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

/* The head start of a lookup or connect(2), as RFC 8305 recommends; and of a
 * server that has accepted the connection and may only be busy. */
#define CONNECT_DELAY_MS 250u
#define ANSWER_DELAY_MS 500u

/* While others are pending, servers that failed are tried again after this
 * long, doubled each time: they may be restarting. */
#define RETRY_MS 500u

/* The reply to a token or ping is one short line. */
#define ANSWER_MAX ((size_t)64 << 10)

enum stage {
	STAGE_LOOKUP,
	STAGE_CONNECT,
	STAGE_TLS,
	STAGE_GREETING,
	STAGE_READY,
};

struct attempt {
	struct socket socket; /* not connected: the attempt has failed */
	enum stage stage;
	uint64_t stage_ms;		/* when it began */
	short events;			/* that it waits for */
	bool awaits_token, awaits_ping; /* their replies */
	struct buf in;
};

struct candidate {
	const struct address *address;
	const char *hint; /* see dial_options */
	bool begun;
	struct lookup *lookup; /* NULL: none is pending */
	struct lookup_result found;
	size_t started; /* attempts, one for each address found */
	struct attempt attempts[INET_LIST_MAX];
};

struct watch {
	struct candidate *candidate;
	struct attempt *attempt; /* NULL: the candidate's lookup */
};

struct race {
	const struct dial_options *o;
	struct candidate *candidates; /* in the order of preference */
	struct pollfd *fds;
	struct watch *watches; /* one for each of fds */
	uint64_t next_ms;      /* when the next lookup or attempt starts */
	uint64_t retry_ms, retry_delay_ms;
	uint64_t deadline_ms;
	bool over;
	struct attempt *winner;
	/* The winner's, or the one whose error is reported. */
	struct candidate *chosen;
	enum stage failed_in;
	int code;
	struct err_saved error;
};

/* ---- failures ---- */

static thread_local bool tls_rejected;

bool dial_take_tls_rejection(void)
{
	bool was = tls_rejected;

	tls_rejected = false;
	return was;
}

#define ADVICE " (use -a for another server, or -d for a store directory)"

static int cannot_reach(const struct candidate *c, const char *why)
{
	err_set(0, "cannot connect to '%s': %s; %s", c->address->text, why,
		c->hint != NULL ? c->hint
				: "is kv-serve running there?" ADVICE);
	return err_because(c->hint != NULL ? CAUSE_NONE : CAUSE_NO_SERVER,
			   KV_EUNREACHABLE);
}

void dial_drop_advice(struct err_saved *e)
{
	if (e->cause == CAUSE_NO_SERVER)
		e->text[strlen(e->text) - strlen(ADVICE)] = '\0';
}

static int tls_failed(const struct candidate *c, int code)
{
	struct err_saved why;

	err_save(&why);
	err_set(0, "cannot connect to '%s': %s", c->address->text, why.text);
	return err_because(why.cause, code);
}

static int lost(const struct candidate *c, int e)
{
	if (e == ETIMEDOUT)
		return err_set(KV_ETIMEOUT, "request to '%s' timed out",
			       c->address->text);
	return err_set(KV_EUNREACHABLE, "lost the connection to '%s': %s",
		       c->address->text, strerror(e));
}

static int timed_out(const struct candidate *c, enum stage stage)
{
	if (stage == STAGE_LOOKUP)
		return err_set(KV_EUNREACHABLE,
			       "cannot connect to '%s': name resolution timed "
			       "out; check DNS, or increase --timeout",
			       c->address->text);
	if (stage == STAGE_CONNECT)
		return cannot_reach(c, strerror(ETIMEDOUT));
	if (stage == STAGE_TLS)
		return err_set(KV_EUNREACHABLE,
			       "cannot connect to '%s': TLS handshake timed "
			       "out: is TLS enabled on the server? If so, "
			       "increase --timeout",
			       c->address->text);
	return lost(c, ETIMEDOUT);
}

/* Keeps a refusal, or else the error of the last server's attempt that got
 * furthest. */
static void note_failure(struct race *r, struct candidate *c, enum stage stage,
			 int code)
{
	r->next_ms = 0;
	r->over = r->over ||
		  (code == KV_EPERM && err_cause() != CAUSE_NOT_ADMITTED);
	if (code != KV_EPERM && (r->code == KV_EPERM || c < r->chosen ||
				 (c == r->chosen && stage < r->failed_in)))
		return;
	r->chosen = c;
	r->failed_in = stage;
	r->code = code;
	err_save(&r->error);
}

static void attempt_close(struct attempt *a)
{
	socket_close(&a->socket);
	buf_release(&a->in);
}

/* ---- the stages of an attempt ---- */

/* Whether a server that accepts but does not answer could be passed over. The
 * addresses of localhost are one machine. */
static bool has_alternative(const struct race *r, const struct candidate *c)
{
	return r->o->count > 1 ||
	       (c->found.addresses.count > 1 &&
		strcasecmp(c->address->host, "localhost") != 0);
}

static const char *ping_of(const struct race *r, const struct candidate *c)
{
	if (r->o->cluster != NULL)
		return "{\"op\":\"ping\",\"info\":true}\n";
	if (!has_alternative(r, c))
		return "";
	return r->o->protocol == DIAL_RESP ? "*1\r\n$4\r\nPING\r\n"
					   : "{\"op\":\"ping\"}\n";
}

/* The token, a ping and the first request share a round trip. */
static int greet(const struct race *r, const struct candidate *c,
		 struct attempt *a)
{
	struct buf out = {0};
	int code = token_request(&a->socket, c->address->text,
				 r->o->protocol == DIAL_RESP, &out);
	const struct slice parts[] = {buf_slice(&out), slice_str(ping_of(r, c)),
				      r->o->request};
	size_t sent;
	int e = 0;

	a->awaits_token = parts[0].len != 0;
	a->awaits_ping = parts[1].len != 0;
	a->events = a->awaits_token || a->awaits_ping ? POLLIN : 0;
	/* The send buffer is empty, so this does not wait. */
	for (size_t i = 0; i < 3 && code == 0 && e == 0; i++)
		e = socket_send(&a->socket, parts[i], r->deadline_ms, &sent);
	secret_release(&out);
	/* A server that closes the connection may have said why. */
	return e == 0 || e == EPIPE || e == ECONNRESET ? code : lost(c, e);
}

static int begin_stage(const struct race *r, const struct candidate *c,
		       struct attempt *a)
{
	if (a->stage == STAGE_TLS && c->address->encrypted) {
		int code = socket_encrypt(&a->socket, c->address->host,
					  r->o->certificate, r->o->key);

		a->events = POLLOUT;
		return code == 0 ? 0 : tls_failed(c, code);
	}
	if (a->stage == STAGE_GREETING && r->o->protocol != DIAL_RAW)
		return greet(r, c, a);
	return 0;
}

/* A refusal is an answer too, unless the server closes the connection with it.
 * `known` may be NULL. */
static int take_pong(struct cluster_identity *known, const struct candidate *c,
		     struct slice line)
{
	struct cluster_identity found = {0};
	struct arena *arena = arena_new();
	struct reply reply;
	int code = 0;

	if (arena == NULL)
		return lost(c, ENOMEM);
	if (json_reply_parse(arena, line, OP_INFO, 0, &reply) == 0) {
		if (reply.code == 0)
			identity_read(&found, &reply);
		else if (reply.cause == CAUSE_NOT_ADMITTED ||
			 reply.cause == CAUSE_NEEDS_TLS)
			code = err_cause_set(reply.cause, reply.code,
					     "'%s': %s", c->address->text,
					     reply.message);
	}
	arena_free(arena);
	if (code != 0 || known == NULL)
		return code;
	if (known->id == 0)
		*known = found;
	if (found.id == 0 || found.id == known->id)
		return 0;
	return err_set(KV_EUNAVAILABLE,
		       "'%s' belongs to a different cluster than the one that "
		       "this client has used: correct the address list, or see "
		       "kv-troubleshooting(7)",
		       c->address->text);
}

/* `line` has its line end. */
static int take_answer(const struct race *r, const struct candidate *c,
		       struct attempt *a, struct slice line)
{
	if (a->awaits_token) {
		a->awaits_token = false;
		return token_check(c->address->text,
				   r->o->protocol == DIAL_RESP, line);
	}
	a->awaits_ping = false;
	line.len--;
	return r->o->protocol == DIAL_JSON ? take_pong(r->o->cluster, c, line)
					   : 0;
}

static int read_answer(const struct race *r, const struct candidate *c,
		       struct attempt *a)
{
	ssize_t n = socket_read(&a->socket, &a->in);

	if (n < 0)
		return errno == EAGAIN ? 0 : lost(c, errno);
	if (n == 0)
		return lost(c, ECONNRESET);
	while (a->awaits_token || a->awaits_ping) {
		const char *end = memchr(a->in.data, '\n', a->in.len);
		size_t len;
		int code;

		if (end == NULL)
			return a->in.len < ANSWER_MAX ? 0 : lost(c, EPROTO);
		len = (size_t)(end + 1 - a->in.data);
		code = take_answer(r, c, a, slice_of(a->in.data, len));
		if (code != 0)
			return code;
		buf_consume(&a->in, len);
	}
	a->events = 0;
	return 0;
}

static int end_connect(const struct candidate *c, struct attempt *a)
{
	int fd = a->socket.fd, e = 0, one = 1;
	socklen_t len = sizeof(e);

	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &e, &len) != 0)
		e = errno;
	if (e != 0)
		return cannot_reach(c, strerror(e));
	/* A request is one send: holding back its tail only costs time. */
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	a->events = 0;
	return 0;
}

/* Handles an event. Clears a->events when the stage is complete. */
static int continue_stage(const struct race *r, const struct candidate *c,
			  struct attempt *a)
{
	int code;

	if (a->stage == STAGE_CONNECT)
		return end_connect(c, a);
	if (a->stage != STAGE_TLS)
		return read_answer(r, c, a);
	code = socket_handshake(&a->socket, &a->events);
	return code == 0 ? 0 : tls_failed(c, code);
}

/* ---- scheduling ---- */

static size_t unstarted(const struct candidate *c)
{
	return c->begun ? c->found.addresses.count - c->started : 1;
}

/* An equal share of the time left for the current attempt and each later one.
 */
static uint64_t share_ms(const struct race *r, uint64_t now)
{
	size_t n = 1;

	for (size_t i = 0; i < r->o->count; i++)
		n += unstarted(&r->candidates[i]);
	return (MAX(r->deadline_ms, now) - now) / n;
}

static void give_head_start(struct race *r, uint64_t delay_ms)
{
	uint64_t now = clock_monotonic_ms(), share = share_ms(r, now);

	r->next_ms = now + MIN(delay_ms, share);
}

/* At the end of each stage. */
static void note_distance(struct race *r, struct attempt *a)
{
	uint64_t more_ms;

	if (a->stage == STAGE_TLS && a->socket.tls != NULL)
		a->socket.handshake_ms =
			(unsigned)(clock_monotonic_ms() - a->stage_ms);
	if (!r->o->allows_distance)
		return;
	more_ms = (uint64_t)DIAL_TRIPS * socket_rtt_ms(&a->socket);
	r->deadline_ms = MAX(r->deadline_ms, r->o->deadline_ms + more_ms);
}

/* Takes the result of a step, and goes on until the attempt has to wait. */
static void advance(struct race *r, struct candidate *c, struct attempt *a,
		    int code)
{
	bool has_connected = a->stage == STAGE_CONNECT && a->events == 0;

	while (code == 0 && a->events == 0 && a->stage != STAGE_READY) {
		note_distance(r, a);
		a->stage++;
		code = begin_stage(r, c, a);
		a->stage_ms = clock_monotonic_ms();
	}
	if (code != 0) {
		note_failure(r, c, a->stage, code);
		attempt_close(a);
	} else if (a->stage == STAGE_READY) {
		r->over = true;
		r->winner = a;
		r->chosen = c;
	} else if (has_connected) {
		give_head_start(r, ANSWER_DELAY_MS);
	}
}

/* This blocks, but only while the server's backlog is full. */
static int connect_unix(const struct race *r, const struct candidate *c,
			int *fd)
{
	uint64_t now = clock_monotonic_ms(), until = now + share_ms(r, now);
	int e;

	if (c->address->dir != NULL)
		return autostart_connect(c->address, until, fd);
	e = socket_connect_unix(c->address->path, until, fd);
	if (e == ENAMETOOLONG)
		return cannot_reach(c, "the path is too long for a socket");
	return e == 0 ? 0 : cannot_reach(c, strerror(e));
}

static int connect_inet(const struct candidate *c, union inet_address to,
			struct attempt *a)
{
	int fd = socket(to.any.sa_family,
			SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	a->socket.fd = fd;
	a->events = POLLOUT;
	inet_set_port(&to, (uint16_t)strtoul(c->address->port, NULL, 10));
	if (fd < 0 || (connect(fd, &to.any, inet_length(&to)) != 0 &&
		       errno != EINPROGRESS))
		return cannot_reach(c, strerror(errno));
	return 0;
}

static bool is_unix(const struct address *a)
{
	return a->dir != NULL || a->path != NULL;
}

static void start_attempt(struct race *r, struct candidate *c)
{
	size_t i = c->started++;
	struct attempt *a = &c->attempts[i];

	*a = (struct attempt){.socket = SOCKET_NONE, .stage = STAGE_CONNECT};
	give_head_start(r, CONNECT_DELAY_MS);
	advance(r, c, a,
		is_unix(c->address)
			? connect_unix(r, c, &a->socket.fd)
			: connect_inet(c, c->found.addresses.items[i], a));
}

static void end_lookup(struct race *r, struct candidate *c)
{
	if (c->lookup != NULL)
		lookup_finish(c->lookup, &c->found);
	c->lookup = NULL;
	if (c->found.status == LOOKUP_FOUND)
		start_attempt(r, c);
	else
		note_failure(r, c, STAGE_LOOKUP,
			     err_set(KV_EUNREACHABLE,
				     "cannot connect to '%s': %s; check the "
				     "name and DNS",
				     c->address->text, c->found.error));
}

static void start_lookup(struct race *r, struct candidate *c)
{
	const struct address *a = c->address;

	c->begun = true;
	if (is_unix(a) || r->o->resolved != NULL) {
		c->found.addresses.count = 1;
		if (r->o->resolved != NULL)
			c->found.addresses.items[0] = *r->o->resolved;
	} else if (strcasecmp(a->host, "localhost") == 0) {
		/* It comes from /etc/hosts, faster than a thread starts. */
		lookup_now(a->host, &c->found);
	} else {
		c->lookup = lookup_begin(a->host, &c->found);
	}
	if (c->lookup == NULL)
		end_lookup(r, c);
	else
		give_head_start(r, CONNECT_DELAY_MS);
}

static struct candidate *next_candidate(const struct race *r)
{
	for (size_t i = 0; i < r->o->count; i++)
		if (unstarted(&r->candidates[i]) != 0)
			return &r->candidates[i];
	return NULL;
}

static bool has_failed(const struct candidate *c)
{
	for (size_t i = 0; i < c->started; i++)
		if (c->attempts[i].socket.fd >= 0)
			return false;
	return c->lookup == NULL && unstarted(c) == 0;
}

static void retry_failed(struct race *r, uint64_t now)
{
	for (size_t i = 0; i < r->o->count; i++) {
		struct candidate *c = &r->candidates[i];

		if (has_failed(c))
			*c = (struct candidate){.address = c->address};
	}
	r->retry_delay_ms *= 2;
	r->retry_ms = now + r->retry_delay_ms;
}

static void watch(struct race *r, size_t i, struct candidate *c,
		  struct attempt *a)
{
	r->watches[i] = (struct watch){c, a};
	if (a != NULL)
		r->fds[i] = (struct pollfd){a->socket.fd, a->events, 0};
	else
		r->fds[i] = (struct pollfd){lookup_fd(c->lookup), POLLIN, 0};
}

/* Fills fds and watches with what is pending; returns how many. */
static size_t watch_pending(struct race *r)
{
	size_t n = 0;

	assert(r->candidates != NULL);
	for (size_t i = 0; i < r->o->count; i++) {
		struct candidate *c = &r->candidates[i];

		if (c->lookup != NULL)
			watch(r, n++, c, NULL);
		for (size_t k = 0; k < c->started; k++)
			if (c->attempts[k].socket.fd >= 0)
				watch(r, n++, c, &c->attempts[k]);
	}
	return n;
}

static void handle_events(struct race *r, size_t n, uint64_t wait_ms)
{
	if (poll(r->fds, n, (int)MIN(wait_ms, INT32_MAX)) < 0 &&
	    errno != EINTR) {
		r->code = err_sys(errno, "cannot wait for a connection");
		err_save(&r->error);
		r->over = true;
	}
	for (size_t i = 0; i < n && !r->over; i++) {
		struct candidate *c = r->watches[i].candidate;
		struct attempt *a = r->watches[i].attempt;

		if (r->fds[i].revents != 0 && a != NULL)
			advance(r, c, a, continue_stage(r, c, a));
		else if (r->fds[i].revents != 0)
			end_lookup(r, c);
	}
}

static void time_out(struct race *r, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const struct watch *w = &r->watches[i];
		enum stage stage =
			w->attempt != NULL ? w->attempt->stage : STAGE_LOOKUP;

		note_failure(r, w->candidate, stage,
			     timed_out(w->candidate, stage));
	}
	r->over = true;
}

static void race_step(struct race *r)
{
	uint64_t now = clock_monotonic_ms(), deadline = r->deadline_ms;
	struct candidate *next = next_candidate(r);
	uint64_t due = next != NULL ? r->next_ms : r->retry_ms;
	size_t n = watch_pending(r);

	if (now >= deadline || (n == 0 && next == NULL))
		time_out(r, n);
	else if (now < due && n != 0)
		handle_events(r, n, MIN(due, deadline) - now);
	else if (next == NULL)
		retry_failed(r, now);
	else if (next->begun)
		start_attempt(r, next);
	else
		start_lookup(r, next);
}

static void race_run(struct race *r)
{
	const struct dial_options *o = r->o;

	for (size_t i = 0; i < o->count; i++) {
		r->candidates[i].address =
			&o->servers[(o->first + i) % o->count];
		r->candidates[i].hint = o->hint;
	}
	r->chosen = r->candidates;
	r->retry_delay_ms = RETRY_MS;
	r->retry_ms = clock_monotonic_ms() + RETRY_MS;
	start_lookup(r, r->candidates);
	while (!r->over)
		race_step(r);
}

static int race_end(struct race *r, struct socket *s, size_t *at)
{
	if (r->winner != NULL) {
		*s = r->winner->socket;
		r->winner->socket = SOCKET_NONE;
		if (r->o->request.len != 0)
			buf_append_slice(r->o->reply,
					 buf_slice(&r->winner->in));
	}
	for (size_t i = 0; i < r->o->count; i++) {
		struct candidate *c = &r->candidates[i];

		if (c->lookup != NULL)
			lookup_abandon(c->lookup);
		for (size_t k = 0; k < c->started; k++)
			attempt_close(&c->attempts[k]);
	}
	*at = (size_t)(r->chosen->address - r->o->servers);
	tls_rejected = r->winner == NULL && r->failed_in == STAGE_TLS &&
		       r->code == KV_EPROTO;
	if (tls_rejected)
		r->code = KV_EUNREACHABLE;
	return r->winner != NULL ? 0 : err_restore(r->code, &r->error);
}

int dial(const struct dial_options *o, struct socket *s, size_t *at)
{
	struct race r = {
		.o = o,
		.deadline_ms = o->deadline_ms,
		.candidates = calloc(o->count, sizeof(*r.candidates)),
		.fds = calloc(o->count, INET_LIST_MAX * sizeof(*r.fds)),
		.watches = calloc(o->count, INET_LIST_MAX * sizeof(*r.watches)),
	};
	int code;

	*s = SOCKET_NONE;
	*at = o->first;
	if (r.candidates != NULL && r.fds != NULL && r.watches != NULL) {
		race_run(&r);
		code = race_end(&r, s, at);
	} else {
		code = err_sys(ENOMEM, "cannot connect to '%s'",
			       o->servers[o->first].text);
	}
	free(r.watches);
	free(r.fds);
	free(r.candidates);
	return code;
}

static bool is_member(const struct members *members, const struct address *a)
{
	const char *text = a->text + (a->encrypted ? strlen(ADDRESS_TLS) : 0);

	for (unsigned i = 0; i < members->n; i++)
		if (strcmp(members->list[i].address, text) == 0)
			return true;
	return false;
}

int dial_check_others(const struct dial_options *o, size_t at)
{
	const struct members *members = &o->cluster->members;

	if (o->cluster->id == 0)
		return 0;
	for (size_t i = at + 1; i < o->count; i++) {
		uint64_t now = clock_monotonic_ms();
		/* Servers that hang must leave time for the request. */
		uint64_t share = (MAX(o->deadline_ms, now) - now) / o->count;
		struct cluster_identity other = {0};
		const struct dial_options one = {
			.servers = &o->servers[i],
			.count = 1,
			.protocol = DIAL_JSON,
			.deadline_ms = now + MIN(share, CONNECT_DELAY_MS),
			.cluster = &other,
		};
		struct socket s;

		if (is_member(members, one.servers) ||
		    dial(&one, &s, &(size_t){0}) != 0)
			continue;
		socket_close(&s);
		if (identities_conflict(o->cluster, &other))
			return identity_error(o->servers[at].text,
					      one.servers->text);
	}
	return 0;
}
