/*
 * http_session.c - see http_session.h.
 *
 * A request is one for info; what becomes of the reply says its tag, a struct
 * ask.
 */
#include "serve/metrics/http_session.h"

#include "serve/loop/users.h"
#include "serve/metrics/accept.h"
#include "serve/node/node.h"
#include "txn/rights.h"

#include <arpa/inet.h>
#include <assert.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#define HEAD_MAX ((size_t)16 << 10)

enum page { PAGE_METRICS, PAGE_LIVE, PAGE_READY, PAGE_LEADER, NPAGES };

struct ask {
	unsigned char page;   /* enum page */
	unsigned char format; /* enum metrics_format */
	bool head_only;
	bool last; /* the connection is closed behind the reply */
};

struct http {
	const struct parser *parser;
	struct users *users;
	const char *host; /* the server's name for itself */
	bool is_rebound;  /* see is_own_name() */
	struct ask ask;
	struct accepted accepted;
	struct slice token; /* of the request under way; data is NULL: none */
	struct buf out;
};

static void *open_http(struct parser *parser, uint64_t id)
{
	struct http *h = calloc(1, sizeof(*h));

	(void)id;
	if (h == NULL)
		return NULL;
	h->parser = parser;
	h->users = parser->users;
	h->host = parser->host;
	return h;
}

static void close_http(void *own)
{
	struct http *h = own;

	buf_release(&h->out);
	free(h);
}

static size_t pause_http(void *own)
{
	(void)own;
	return 0;
}

static bool settle(void *own, struct feed *feed)
{
	(void)feed;
	return ((struct http *)own)->ask.last;
}

/* ---- replies ---- */

#define PLAIN "text/plain; charset=utf-8"
#define PROMETHEUS "text/plain; version=0.0.4; charset=utf-8"
#define OPEN_METRICS \
	"application/openmetrics-text; version=1.0.0; charset=utf-8"
#define LENGTH_DIGITS 10

/* Appends the head; returns where the body begins. Headers may follow the text
 * of `status`. */
static size_t begin_reply(struct buf *out, const char *status, const char *type,
			  const struct ask *ask)
{
	buf_printf(out,
		   "HTTP/1.1 %s\r\n"
		   "Content-Type: %s\r\n"
		   "Cache-Control: no-store\r\n"
		   "%s%s%s"
		   "Content-Length: %*s\r\n\r\n",
		   status, type,
		   strcmp(type, PLAIN) != 0 ? "Vary: Accept\r\n" : "",
		   strncmp(status, "401", 3) == 0
			   ? "WWW-Authenticate: Bearer\r\n"
			   : "",
		   ask->last ? "Connection: close\r\n" : "", LENGTH_DIGITS, "");
	return out->len;
}

/* The length goes where the head has room for it. */
static void end_reply(struct buf *out, size_t body, const struct ask *ask)
{
	char digits[LENGTH_DIGITS + 1];

	if (buf_failed(out))
		return;
	snprintf(digits, sizeof(digits), "%*zu", LENGTH_DIGITS,
		 out->len - body);
	memcpy(out->data + body - 4 - LENGTH_DIGITS, digits, LENGTH_DIGITS);
	if (ask->head_only)
		out->len = body;
}

static void write_plain(struct buf *out, const char *status, const char *text,
			const struct ask *ask)
{
	size_t body = begin_reply(out, status, PLAIN, ask);

	buf_printf(out, "%s\n", text);
	end_reply(out, body, ask);
}

static struct ask asked(struct slice tag)
{
	struct ask ask = {.last = true};

	if (tag.len == sizeof(ask))
		memcpy(&ask, tag.data, sizeof(ask));
	return ask;
}

static void write_error(struct buf *out, int code, const char *message,
			struct slice tag)
{
	struct ask ask = asked(tag);

	write_plain(out,
		    code == KV_EPERM ? "403 Forbidden"
				     : "503 Service Unavailable",
		    message, &ask);
}

static struct slice find_line(const struct reply *reply, const char *name)
{
	for (size_t i = 0; i < reply->ninfo; i++)
		if (strcmp(reply->info[i].name, name) == 0)
			return reply->info[i].text;
	return slice_of(NULL, 0);
}

static bool line_is(const struct reply *reply, const char *name,
		    const char *text)
{
	return slice_eq(find_line(reply, name), slice_str(text));
}

/* In a cluster others may take the writes that this node cannot store. */
static void write_ready(struct buf *out, const struct reply *reply,
			const struct ask *ask)
{
	bool clustered = find_line(reply, "quorum").len != 0;
	const char *what = NULL, *why = "";
	size_t body;

	if (line_is(reply, "disk_stalled", "1")) {
		what = "the disk is stalled: a sync or write is hanging; "
		       "milliseconds so far:";
		why = "disk_wait_ms";
	} else if (line_is(reply, "synchronised", "0")) {
		what = "not synchronised with the cluster; this node:";
		why = "state";
	} else if (clustered && !line_is(reply, "quorum", "1")) {
		what = "no quorum: a majority of the nodes is unreachable; "
		       "this node:";
		why = "state";
	} else if (!clustered && line_is(reply, "read_only", "1")) {
		what = "the store is read-only:";
		why = "read_only_reason";
	} else if (line_is(reply, "pool_failed", "1")) {
		what = "the pool does not accept writes:";
		why = "pool_failed_reason";
	} else if (!clustered && line_is(reply, "full", "1")) {
		what = "the store is full:";
		why = "full_reason";
	}
	if (what == NULL) {
		/* A header, because scripts compare the body with "ready". */
		write_plain(out,
			    line_is(reply, "failures_tolerated", "0")
				    ? "200 OK\r\nKv-Warning: the cluster "
				      "cannot survive another failure"
				    : "200 OK",
			    "ready", ask);
		return;
	}
	body = begin_reply(out, "503 Service Unavailable", PLAIN, ask);
	buf_printf(out, "%s ", what);
	buf_append_slice(out, find_line(reply, why));
	buf_append_char(out, '\n');
	end_reply(out, body, ask);
}

void http_write_info(struct buf *out, const struct hub *hub,
		     const struct reply *reply, struct slice tag)
{
	struct ask ask = asked(tag);
	size_t body;

	if (ask.page == PAGE_READY) {
		write_ready(out, reply, &ask);
	} else {
		body = begin_reply(out, "200 OK",
				   ask.format == METRICS_OPEN ? OPEN_METRICS
							      : PROMETHEUS,
				   &ask);
		metrics_write(out, hub, reply, ask.format);
		end_reply(out, body, &ask);
	}
}

static void write_reply(struct buf *out, const struct reply *reply,
			struct slice tag, uint64_t now_ms)
{
	(void)now_ms;
	assert(reply->code != 0);
	write_error(out, reply->code, reply->message, tag);
}

/* ---- requests ---- */

static bool take_word(struct slice *text, const char *word)
{
	size_t len = strlen(word);

	if (!slice_has_prefix(*text, slice_of(word, len)))
		return false;
	text->data += len;
	text->len -= len;
	return true;
}

/* "GET /metrics HTTP/1.1", maybe with a query, which changes nothing. False: it
 * is not for us. */
static bool read_first(struct http *h, struct slice line)
{
	static const char *const pages[] = {
		[PAGE_METRICS] = "/metrics",
		[PAGE_LIVE] = "/livez",
		[PAGE_READY] = "/readyz",
		[PAGE_LEADER] = "/leader",
	};
	struct ask ask = {0};

	ask.head_only = take_word(&line, "HEAD ");
	if (!ask.head_only && !take_word(&line, "GET "))
		return false;
	while (!take_word(&line, pages[ask.page]))
		if (++ask.page == NPAGES)
			return false;
	if (take_word(&line, "?"))
		while (line.len != 0 && *line.data != ' ') {
			line.data++;
			line.len--;
		}
	if (!take_word(&line, " "))
		return false;
	ask.last = slice_eq(line, slice_str("HTTP/1.0"));
	h->ask = ask;
	return ask.last || slice_eq(line, slice_str("HTTP/1.1"));
}

/* `hosts` are separated by spaces. */
static bool is_listed(const char *hosts, const char *name)
{
	while (hosts != NULL && *hosts != '\0') {
		size_t len = strcspn(hosts, " ");

		if (field_is(slice_of(hosts, len), name))
			return true;
		hosts += len + (hosts[len] == ' ');
	}
	return false;
}

/* What the page of a stranger shows in a browser on this machine can ask this
 * server, too, if its own name was made to lead here (DNS rebinding). Then that
 * name stands in Host. */
static bool is_own_name(const struct http *h, struct slice host)
{
	const char *colon = memchr(host.data, ':', host.len);
	char name[HOST_NAME_MAX + 1], own[HOST_NAME_MAX + 1] = "";
	struct in_addr address;

	if (host.len == 0 || host.data[0] == '[') /* a number of IPv6 */
		return true;
	if (colon != NULL)
		host.len = (size_t)(colon - host.data);
	if (host.len >= sizeof(name))
		return false;
	memcpy(name, host.data, host.len);
	name[host.len] = '\0';
	(void)!gethostname(own, sizeof(own) - 1);
	return inet_pton(AF_INET, name, &address) == 1 ||
	       strcasecmp(name, "localhost") == 0 ||
	       strcasecmp(name, own) == 0 || is_listed(h->host, name);
}

/* "Name: value". False: there is a body, which nobody needs here. */
static bool read_field(struct http *h, struct slice line)
{
	const char *colon = memchr(line.data, ':', line.len);
	struct slice name, value;

	if (colon == NULL)
		return false;
	name = slice_of(line.data, (size_t)(colon - line.data));
	value = slice_trim(slice_of(colon + 1, line.len - name.len - 1));
	if (field_is(name, "Content-Length"))
		return slice_eq(value, slice_str("0"));
	if (field_is(name, "Host") && !is_own_name(h, value))
		h->is_rebound = true;
	if (field_is(name, "Accept"))
		accepted_add(&h->accepted, value);
	if (field_is(name, "Connection") && field_is(value, "close"))
		h->ask.last = true;
	if (field_is(name, "Authorization") && value.len > 7 &&
	    strncasecmp(value.data, "Bearer ", 7) == 0)
		h->token = slice_trim(slice_of(value.data + 7, value.len - 7));
	return !field_is(name, "Transfer-Encoding");
}

/* The next line, without its end; false: it is not all there. */
static bool take_line(struct slice *input, struct slice *line)
{
	const char *end = memchr(input->data, '\n', input->len);

	if (end == NULL)
		return false;
	*line = slice_of(input->data, (size_t)(end - input->data));
	input->len -= line->len + 1;
	input->data = end + 1;
	if (line->len != 0 && end[-1] == '\r')
		line->len--;
	return true;
}

/* Each request says for itself who asks. */
static bool may_see(const struct http *h, struct login *login)
{
	const struct rights *rights;

	if (h->users == NULL)
		return true;
	if (!users_login(h->users, login, "HTTP", slice_of(NULL, 0), h->token))
		return false;
	rights = users_rights(h->users, login);
	return rights == NULL || rights->text.len != 0 ||
	       (login->is_near && !login->has_token);
}

static enum feed_result answer(struct http *h, struct feed *feed)
{
	const struct login *from = feed->login;
	bool rebound = h->is_rebound && from->is_near && !from->is_trusted &&
		       !from->is_encrypted;
	bool denied = rebound ||
		      (h->ask.page == PAGE_METRICS && !may_see(h, feed->login));

	h->ask.format = (unsigned char)accepted_choose(&h->accepted);
	feed->tag = slice_of(&h->ask, sizeof(h->ask));
	if (!denied && h->ask.page != PAGE_LIVE && h->ask.page != PAGE_LEADER) {
		feed->rights = NULL;
		feed->request = (struct request){.op = OP_INFO};
		feed->count = 1;
		return FEED_REQUEST;
	}
	buf_clear(&h->out);
	if (rebound)
		write_plain(&h->out, "403 Forbidden",
			    "unknown name in the Host header: use an IP "
			    "address, localhost, this machine's name or the "
			    "name given to --host",
			    &h->ask);
	else if (denied)
		write_plain(&h->out, "401 Unauthorized",
			    "authentication required: send 'Authorization: "
			    "Bearer TOKEN'",
			    &h->ask);
	else if (h->ask.page == PAGE_LIVE)
		write_plain(&h->out, "200 OK", "alive", &h->ask);
	else if (h->parser->node != NULL ? node_is_leader(h->parser->node)
					 : coord_poll_leader(h->parser->coord))
		write_plain(&h->out, "200 OK", "leader", &h->ask);
	else
		write_plain(&h->out, "503 Service Unavailable",
			    "not the leader", &h->ask);
	feed->reply = buf_slice(&h->out);
	return h->ask.last ? FEED_LAST : FEED_REPLY;
}

/* Nothing is said to what is not for us; but what came before is answered. */
static enum feed_result refuse(struct feed *feed)
{
	feed->reply = slice_of(NULL, 0);
	return FEED_LAST;
}

static enum feed_result feed_http(void *own, struct feed *feed)
{
	struct http *h = own;
	struct slice rest = feed->input, line;

	h->token = slice_of(NULL, 0);
	h->is_rebound = false;
	h->accepted = (struct accepted){};
	if (take_line(&rest, &line)) {
		if (!read_first(h, line))
			return refuse(feed);
		while (take_line(&rest, &line)) {
			if (line.len == 0) {
				feed->used = feed->input.len - rest.len;
				return answer(h, feed);
			}
			if (!read_field(h, line))
				return refuse(feed);
		}
	}
	return feed->input.len < HEAD_MAX ? FEED_MORE : refuse(feed);
}

enum http_start http_sniff(struct slice input)
{
	static const char *const starts[] = {"GET /", "HEAD /"};

	for (size_t i = 0; i < countof(starts); i++) {
		if (slice_has_prefix(input, slice_str(starts[i])))
			return HTTP_YES;
		if (slice_has_prefix(slice_str(starts[i]), input))
			return HTTP_UNDECIDED;
	}
	return HTTP_NO;
}

void http_write_refusal(struct buf *out, struct slice input, int code,
			const char *message)
{
	struct ask ask = {.head_only = take_word(&input, "HEAD "),
			  .last = true};

	write_error(out, code, message, slice_of(&ask, sizeof(ask)));
}

const struct protocol protocol_http = {
	.open = open_http,
	.close = close_http,
	.settle = settle,
	.pause = pause_http,
	.feed = feed_http,
	.write_reply = write_reply,
	.write_error = write_error,
};
