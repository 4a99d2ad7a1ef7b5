/*
 * resp.c - a connection that speaks RESP: from its bytes to commands that run;
 * see resp.h.
 */
#include "proto/resp/dispatch/resp_join.h"
#include "proto/resp/notify.h"
#include "proto/resp/resp_conn.h"
#include "proto/resp/script/scripts.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* An MSET or DEL of more words is a bulk write: see request_is_bulk(). */
#define BULK_MIN 1000u

static bool is_bulk(const struct call *c)
{
	return c->argc > BULK_MIN && c->db == 0 &&
	       c->command->flags & CMD_BULK &&
	       (c->argc - 1) % (size_t)c->command->key_step == 0;
}

static void *open_conn(struct parser *parser, uint64_t id)
{
	struct resp_conn *conn = calloc(1, sizeof(*conn));

	if (conn == NULL)
		return NULL;
	conn->shared = parser->resp;
	conn->id = id;
	conn->parser.words_max = resp_words_max(conn->shared);
	conn->request.base = (struct txn_call){
		resp_run_request, .clone = resp_clone, .reach = resp_reach,
		.may_detach = resp_may_detach};
	return conn;
}

static size_t pause_conn(void *own)
{
	struct resp_conn *conn = own;
	struct ahead *a = &conn->shared->ahead;

	if (a->conn == conn)
		a->conn = NULL;
	return conn->queue_bytes + conn->watched_bytes +
	       resp_parser_rest(&conn->parser);
}

static void repeat(void *own)
{
	struct resp_conn *conn = own;

	conn->skip_reply = conn->request.silent && !conn->replies_off;
	conn->executes = false;
	conn->tracking.opts_next = conn->tracking.opts;
}

static void close_conn(void *own)
{
	struct resp_conn *conn = own;

	pause_conn(conn);
	multi_discard(conn);
	watch_forget(conn);
	conn_unsubscribe(conn);
	conn_stop_tracking(conn);
	free(conn->inbox);
	buf_release(&conn->subscribed);
	resp_parser_release(&conn->parser);
	free(conn->name);
	free(conn->lib_name);
	free(conn->lib_version);
	free(conn);
}

static bool sniff(struct slice head)
{
	unsigned char c = (unsigned char)head.data[0];

	return c == '*' || c == '$' || isalpha(c) || c < ' ';
}

/* ---- running ---- */

/* What the command made of it does not matter: see txn_call.reply_max. */
static int refuse_long(const struct txn_call *base)
{
	return err_set(KV_ETOOBIG,
		       "no buffer space for a reply of over %zu bytes: other "
		       "clients are not reading their replies; try again later",
		       base->reply_max);
}

/* A run that has failed or is repeated publishes nothing. */
static void forget_published(struct resp_shared *shared)
{
	if (shared->published.len != 0 || buf_failed(&shared->published))
		buf_clear(&shared->published);
}

/* Before a transaction that may write: sets call.events if the setting asks for
 * them. False: the call has failed or paused. */
static bool begin_events(struct call *c)
{
	struct resp_shared *server = c->conn->shared->first;
	unsigned classes = 0;
	bool stored = capability_has(server->can, CAN_NOTIFY) &&
		      notify_setting_get(c->txn, &classes);

	if (!call_done(c, c->txn->failed))
		return false;
	if (server->notify == NOTIFY_UNKNOWN)
		server->notify = stored ? NOTIFY_IN_USE : NOTIFY_UNSET;
	return !stored ||
	       call_done(c, events_begin(&c->events, c->txn, classes));
}

void resp_leader_changed(struct resp_shared *shared, bool leads)
{
	shared->redirects = shared->redis_cluster && !leads;
	shared->stranded = false;
	if (shared->first->notify == NOTIFY_UNSET)
		shared->first->notify = NOTIFY_UNKNOWN;
}

static int run_request(struct txn_call *base, struct txn *t, struct buf *out,
		       bool *waits)
{
	struct resp_request *request = (struct resp_request *)base;
	struct call *c = &request->call;
	struct resp_counts before = c->conn->shared->counts;
	size_t mark = out->len;

	t->indivisible = c->command->flags & CMD_EXEC;
	c->txn = t;
	c->out = out;
	c->failed = 0;
	request->crowded = false;
	forget_published(c->conn->shared);
	c->events = NULL;
	if (!base->traits.reads_only &&
	    c->conn->shared->first->notify != NOTIFY_UNSET && !begin_events(c))
		return c->failed;
	if (request->group.kind != JOIN_READS)
		return join_run_writes(request);
	if (c->conn->attempt.ticket == 0)
		resp_run(c);
	else
		*waits = resp_run_attempt(c);
	if (t->paused) { /* the run that finishes is counted */
		c->conn->shared->counts = before;
		forget_published(c->conn->shared);
		return KV_EUNAVAILABLE;
	}
	if (c->events != NULL && c->failed == 0)
		call_done(c, events_end(c->events, t));
	if (request->silent && !*waits)
		out->len = mark;
	else if (request->count > 1 && c->failed == 0)
		join_run_reads(request, mark);
	if (base->reply_max != 0 &&
	    (request->crowded || out->len - mark > base->reply_max))
		return refuse_long(base);
	return c->failed;
}

int resp_run_request(struct txn_call *base, struct txn *t, struct buf *out)
{
	const struct call *c = &((struct resp_request *)base)->call;
	struct receipt_draft *receipt = &c->conn->tracking.receipt;
	bool waits = false;
	int r;

	receipt->reads.len = 0;
	r = run_request(base, t, out, &waits);
	if (receipt->ticket != 0 && r == 0 && !waits)
		receipt_write(c);
	return r;
}

static bool settle(void *own, struct feed *feed)
{
	struct resp_conn *conn = own;

	if (feed != NULL && conn->request.ran < conn->request.count)
		join_return_rest(conn, feed);
	if (conn->nqueued != 0 && !conn->multi)
		multi_discard(conn);
	return conn->closing;
}

static void split(void *own, struct feed *feed)
{
	resp_split_writes(own);
	join_return_rest(own, feed);
}

static void write_error(struct buf *out, int code, const char *message,
			struct slice tag)
{
	if (resp_tag_is_silent(tag))
		return;
	switch (code) {
	case KV_EREADONLY:
	case KV_EIO:
	case KV_EFULL:
		/* How Redis says that its log cannot be written. */
		resp_error(out, "MISCONF Errors writing to the AOF file: %s",
			   message);
		break;
	case KV_EDAMAGED:
		resp_error(out, "DAMAGED %s", message);
		break;
	case KV_ENOMEM:
		resp_error(out,
			   "OOM command not allowed when used memory > "
			   "'maxmemory'. %s",
			   message);
		break;
	case KV_EUNAVAILABLE:
		resp_error(out, "CLUSTERDOWN %s", message);
		break;
	case KV_EUNKNOWN:
		resp_error(out, "UNKNOWN %s", message);
		break;
	case KV_EPERM:
		resp_error(out, "NOPERM %s", message);
		break;
	default:
		resp_error(out, "ERR %s", message);
	}
}

static void write_reply(struct buf *out, const struct reply *reply,
			struct slice tag, uint64_t now_ms)
{
	(void)now_ms;
	if (reply->code != 0)
		write_error(out, reply->code, reply->message, tag);
	else if (reply->encoded.data == NULL)
		buf_append_slice(out, reply->raw);
	else if (!resp_tag_is_silent(tag))
		buf_append_slice(out, reply->encoded);
}

/* ---- what comes in ---- */

static bool begins_with(struct slice s, const char *text)
{
	size_t len = strlen(text);

	return s.len >= len && strncasecmp(s.data, text, len) == 0;
}

/* A page in a browser can make it send a request with a chosen body to any
 * local port; the lines in front of the body give it away. */
static bool looks_like_http(struct slice input)
{
	return begins_with(input, "POST ") || begins_with(input, "Host:");
}

/* "SET /key HTTP/1.1": a page in a browser can choose the first word too. */
static bool is_http_request(const struct resp_parser *p)
{
	return p->nwords > 1 &&
	       slice_has_prefix(p->words[p->nwords - 1], slice_str("HTTP/1."));
}

/* What has no body may be answered: see serve/metrics/http_session.h. */
static bool begins_as_http(const struct resp_conn *conn, struct slice input)
{
	return !conn->greeted &&
	       (begins_with(input, "GET /") || begins_with(input, "HEAD /"));
}

static void unknown_command(struct call *c)
{
	char args[160];
	size_t at = 0;

	args[0] = '\0';
	for (size_t i = 1; i < c->argc && at < 128; i++)
		at += (size_t)snprintf(args + at, sizeof(args) - at, "'%.*s' ",
				       (int)(c->argv[i].len < 128 - at
						     ? c->argv[i].len
						     : 128 - at),
				       c->argv[i].data);
	resp_error(c->out,
		   "ERR unknown command '%.*s', with args beginning with: %s",
		   (int)(c->argv[0].len < 128 ? c->argv[0].len : 128),
		   c->argv[0].data, args);
}

static void unknown_subcommand(struct call *c, const struct command *command)
{
	char name[32];
	size_t i;

	for (i = 0; command->name[i] != '\0' && i + 1 < sizeof(name); i++)
		name[i] = (char)toupper((unsigned char)command->name[i]);
	name[i] = '\0';
	resp_error(c->out, "ERR unknown subcommand '%.*s'. Try %s HELP.",
		   (int)(c->argv[1].len < 128 ? c->argv[1].len : 128),
		   c->argv[1].data, name);
}

/* Finds the subcommand, if there are such; false: there is no such command, or
 * it does not take so many words, and the error has been written. */
static bool check_command(struct call *c)
{
	const struct command *command = c->command;

	if (command == NULL ||
	    (c->conn->is_sentinel && !sentinel_has_command(command))) {
		unknown_command(c);
		return false;
	}
	if (command->subcommands != NULL && c->argc > 1) {
		c->command = command_find_sub(command, c->argv[1]);
		if (c->command == NULL) {
			unknown_subcommand(c, command);
			return false;
		}
	}
	if (command_takes(c->command, c->argc) && c->command->run != NULL)
		return true;
	if (c->command->flags & CMD_EXEC)
		multi_refuse_exec(c);
	else
		call_arity_error(c);
	return false;
}

static enum feed_result local_reply(struct resp_conn *conn, struct feed *feed)
{
	bool silent = conn->replies_off || conn->request.silent;

	feed->reply = buf_slice(&conn->shared->reply);
	if (silent)
		feed->reply.len = 0;
	if (conn->closing)
		return FEED_LAST;
	return feed->reply.len != 0 ? FEED_REPLY : FEED_NOTHING;
}

/* What can be done without the store. */
static enum feed_result run_local(struct resp_conn *conn, struct feed *feed)
{
	enum feed_result result;

	resp_run(&conn->request.call);
	result = local_reply(conn, feed);
	/* Confirmations of subscriptions are pushes, not replies. */
	if (command_subscribes(conn->request.call.command)) {
		feed->reply = buf_slice(&conn->shared->reply);
		result = FEED_REPLY;
	}
	feed->follows = conn_follows(conn);
	feed->inbox = conn->inbox;
	if (!conn->subscribes)
		return result;
	conn->subscribes = false;
	feed->request.op = OP_FOLLOW;
	feed->request.cursor = slice_str("now");
	feed->tag = buf_slice(&conn->subscribed);
	return FEED_REQUEST;
}

/* Puts the keys into their database. A forwarded command has been through this
 * on its own node. False: the reply has been written. */
static bool prepare(struct call *c)
{
	struct buf *words = &c->conn->shared->words;
	size_t size;

	if (c->conn->forwards)
		return true;
	if (c->command->prepare != NULL && !c->command->prepare(c))
		return false;
	size = call_qualified_size(c);
	if (size == 0)
		return true;
	buf_clear(words);
	if (buf_reserve(words, size) == NULL) {
		resp_error(c->out, "OOM command not allowed: out of memory");
		return false;
	}
	call_qualify(c, words->data);
	return true;
}

/* The error has been written. EXEC ends its transaction, even if refused. */
static enum feed_result refuse(struct call *c, struct feed *feed)
{
	struct resp_conn *conn = c->conn;

	call_count_error(c);
	if (c->command != NULL && c->command->flags & CMD_EXEC && conn->multi) {
		multi_discard(conn);
		watch_forget(conn);
	}
	conn->spoilt = conn->spoilt || conn->multi;
	return local_reply(conn, feed);
}

enum feed_result resp_start(struct resp_conn *conn, struct feed *feed,
			    const struct command *command,
			    const struct slice *words, size_t nwords)
{
	struct resp_request *request = &conn->request;
	struct call *c = &request->call;

	*c = (struct call){
		.out = &conn->shared->reply,
		.command = command,
		.argv = words,
		.argc = nwords,
		.conn = conn,
		.db = conn->multi && !conn->forwards ? conn->queue_db
						     : conn->db,
		.resp3 = conn->resp3,
	};
	buf_clear(c->out);
	request->silent = conn->skip_reply;
	request->count = request->ran = feed->count = 1;
	request->group.kind = JOIN_READS;
	conn->skip_reply = false;
	conn->rights = feed->rights;
	conn->login = feed->login;
	if (!feed->follows && conn->subscribed.len != 0)
		conn_stop_following(conn);
	if (conn->tracking.mode != TRACKING_OFF)
		tracking_begin_command(c);
	if (!check_command(c) || !conn_may_run(c) || !conn_has_database(c) ||
	    !conn_takes(c) ||
	    (conn->shared->redirects && call_is_redirected(c)) ||
	    ((c->db != 0 || c->command->prepare != NULL) && !prepare(c)))
		return refuse(c, feed);
	conn->last = c->command;
	if (conn->multi && !(c->command->flags & CMD_IN_MULTI)) {
		multi_queue(c);
		feed->kinds = NULL;
		return local_reply(conn, feed);
	}
	if (c->command->flags & CMD_LOCAL)
		return run_local(conn, feed);
	request->silent = request->silent || conn->replies_off;
	request->base.protocol = conn->resp3 ? FORWARD_RESP3 : FORWARD_RESP2;
	request->base.traits = (struct traits){
		.reads_only = c->command->flags & CMD_READ,
		.looks_up = command_looks_up(c->command),
		.names_keys = !(c->command->flags &
				(CMD_SCRIPTING | CMD_SPREADS | CMD_EXISTENCE)),
		.only_publishes = c->command->flags & CMD_NO_DATA,
	};
	request->base.bulk_words = is_bulk(c) ? c->argc - 1 : 0;
	/* EXEC ends the transaction of the connection, come what may. */
	request->base.again = !(c->command->flags & CMD_EXEC);
	conn->executes = !request->base.again;
	if (!(c->command->flags & (CMD_READ | CMD_WRITE | CMD_MAY_WRITE)))
		resp_classify(request);
	feed->request.op = OP_COMMAND;
	feed->request.call = &request->base;
	request->base.key =
		c->command->first_key > 0 &&
				c->argc > (size_t)c->command->first_key
			? c->argv[c->command->first_key]
			: slice_of(NULL, 0);
	feed->request.stale_ok =
		conn->readonly && request->base.traits.reads_only;
	feed->request.spreads = c->command->flags & CMD_SPREADS;
	feed->may_block = c->command->flags & CMD_BLOCKING &&
			  (!conn->forwards || conn->attempt.ticket != 0);
	/* Only the leader knows whose turn it is. */
	feed->request.stale_ok &= !feed->may_block;
	feed->tag = resp_tag(request);
	return FEED_REQUEST;
}

/* The words are there: does what they say, or has it done. */
enum feed_result resp_dispatch(struct resp_conn *conn, struct feed *feed,
			       const struct command *command,
			       const struct slice *words, size_t nwords)
{
	if (command != NULL)
		resp_set_kind(conn, feed, command);
	return resp_start(conn, feed, command, words, nwords);
}

static enum feed_result protocol_error(struct resp_conn *conn,
				       struct feed *feed)
{
	struct buf *out = &conn->shared->reply;

	buf_clear(out);
	resp_error(out, "ERR %s", conn->shared->error);
	feed->reply = buf_slice(out);
	conn->closing = true;
	return FEED_LAST;
}

/* Notes the keys of a command, which the store will be told of. */
static size_t note_keys(struct ahead *a, size_t n,
			const struct ahead_command *c)
{
	const struct command *command = c->command;
	size_t i = 0;

	/* Most commands have one key, after their name. */
	if (command->last_key == 1 && command->keys_counted_at == 0) {
		if (n < AHEAD_KEYS && c->nwords > 1 &&
		    c->words[1].len - 1 < KV_KEY_MAX)
			a->keys[n++] = c->words[1];
		return n;
	}
	while (n < AHEAD_KEYS &&
	       (i = command_next_key(command, c->words, c->nwords, i)) != 0)
		if (c->words[i].len - 1 < KV_KEY_MAX)
			a->keys[n++] = c->words[i];
	return n;
}

/* Reads the commands at the front of the input that are whole, up to a bound.
 */
static void look_ahead(struct resp_conn *conn, const struct feed *feed)
{
	const struct command_lookup *lookup = conn->shared->lookup;
	struct ahead *a = &conn->shared->ahead;
	struct ahead_command *c = a->list, *end = c + AHEAD_COMMANDS;
	struct slice rest = feed->input, *words = a->words;
	size_t room = AHEAD_WORDS, nkeys = 0;
	uint64_t flags = 0;

	for (; c < end && rest.len != 0; c++) {
		c->used = resp_parse_whole(rest, feed->max, words, room,
					   &c->nwords);
		if (c->used == 0)
			break;
		c->words = words;
		c->command = command_find(lookup, words[0]);
		if (c->command != NULL) {
			nkeys = note_keys(a, nkeys, c);
			flags |= c->command->flags;
		}
		words += c->nwords;
		room -= c->nwords;
		rest.data += c->used;
		rest.len -= c->used;
	}
	a->conn = conn;
	a->at = feed->input.data;
	a->next = 0;
	a->n = (unsigned)(c - a->list);
	a->nkeys = nkeys;
	a->reads = flags & CMD_READ;
}

/* The next command that was read ahead; false: there is none. */
static bool take_ahead(struct resp_conn *conn, struct feed *feed,
		       enum feed_result *next)
{
	struct ahead *a = &conn->shared->ahead;
	const struct ahead_command *c;

	if (a->conn != conn || a->next == a->n || a->at != feed->input.data)
		look_ahead(conn, feed);
	if (a->next == a->n)
		return false;
	if (a->nkeys > 1) {
		feed->hints = a->keys;
		feed->nhints = a->nkeys;
		feed->hint_values = a->reads;
		a->nkeys = 0;
	}
	c = &a->list[a->next++];
	a->at += c->used;
	feed->used = c->used;
	*next = resp_dispatch(conn, feed, c->command, c->words, c->nwords);
	if (*next == FEED_REQUEST && a->next != a->n)
		join_ahead(conn, feed);
	return true;
}

/* A command that is not all there, or a line, or something wrong. */
static enum feed_result feed_slowly(struct resp_conn *conn, struct feed *feed)
{
	struct resp_parser *p = &conn->parser;
	bool is_line = feed->input.data[0] != '*' && p->left == 0;

	switch (resp_parse(p, feed->input, feed->max, &feed->used,
			   conn->shared->error)) {
	case RESP_PARSE_MORE:
		return FEED_MORE;
	case RESP_PARSE_COMMAND:
		if (p->nwords == 0)
			return FEED_NOTHING;
		if (is_line && is_http_request(p))
			return FEED_CLOSE;
		conn->greeted = true;
		return resp_dispatch(
			conn, feed,
			command_find(conn->shared->lookup, p->words[0]),
			p->words, p->nwords);
	case RESP_PARSE_ERROR:
		break;
	case RESP_PARSE_NOMEM:
		snprintf(conn->shared->error, ERR_TEXT_MAX, "out of memory");
		break;
	}
	return protocol_error(conn, feed);
}

static enum feed_result feed_conn(void *own, struct feed *feed)
{
	struct resp_conn *conn = own;
	enum feed_result next;

	if (conn->asked)
		return FEED_WAIT;
	if (feed->input.data[0] == '*' && conn->parser.left == 0) {
		conn->greeted = true;
		if (take_ahead(conn, feed, &next))
			return next;
	} else if (begins_as_http(conn, feed->input)) {
		return FEED_HTTP;
	} else if (looks_like_http(feed->input)) {
		return FEED_CLOSE;
	}
	return feed_slowly(conn, feed);
}

static enum ahead_kind next_ahead(const void *own)
{
	const struct resp_conn *conn = own;
	const struct ahead *a = &conn->shared->ahead;

	if (a->conn != conn || a->next == a->n)
		return AHEAD_NONE;
	return join_is_quick_read(&a->list[a->next]) && !conn->multi &&
			       conn->nqueued == 0 && !conn->skip_reply &&
			       !conn->replies_off && !conn->no_database &&
			       !conn->is_sentinel
		       ? AHEAD_LOOKUP
		       : AHEAD_OTHER;
}

static enum ahead_kind read_ahead(void *own, struct feed *feed)
{
	struct resp_conn *conn = own;

	if (conn->asked || feed->input.data[0] != '*' || conn->parser.left != 0)
		return AHEAD_NONE;
	if (next_ahead(conn) == AHEAD_NONE)
		look_ahead(conn, feed);
	return next_ahead(conn);
}

const struct protocol protocol_resp = {
	.only_changes = true,
	.sniff = sniff,
	.open = open_conn,
	.close = close_conn,
	.arrived = resp_arrived,
	.settle = settle,
	.repeat = repeat,
	.split = split,
	.pause = pause_conn,
	.feed = feed_conn,
	.read_ahead = read_ahead,
	.ahead = next_ahead,
	.write_reply = write_reply,
	.write_error = write_error,
};

/* ---- what the connections of a loop share ---- */

struct resp_shared *resp_shared_new(void)
{
	struct resp_shared *shared = calloc(1, sizeof(*shared));

	if (shared == NULL)
		return NULL;
	shared->first = shared;
	shared->table = command_table();
	shared->lookup = command_lookup_new(command_table());
	shared->cursors = scan_cursors_new();
	shared->channels = channels_new();
	shared->sentinel_channels = channels_new();
	shared->master_name = RESP_MASTER_NAME;
	TAILQ_INIT(&shared->inboxes.ready);
	if (shared->channels == NULL || shared->sentinel_channels == NULL ||
	    shared->lookup == NULL || shared->cursors == NULL) {
		resp_shared_free(shared);
		return NULL;
	}
	return shared;
}

void resp_shared_free(struct resp_shared *shared)
{
	if (shared == NULL)
		return;
	command_lookup_free(shared->lookup);
	if (shared->first == shared)
		scan_cursors_free(shared->cursors);
	channels_free(shared->channels);
	channels_free(shared->sentinel_channels);
	buf_release(&shared->published);
	scripts_free(shared->scripts);
	free(shared->idle);
	buf_release(&shared->reply);
	buf_release(&shared->prepared);
	buf_release(&shared->words);
	free(shared);
}

void resp_shared_set_clustered(struct resp_shared *shared, bool on)
{
	shared->clustered = on;
}

void resp_shared_set_redis_cluster(struct resp_shared *shared, bool on,
				   bool redirect)
{
	shared->redis_cluster = shared->redirects = on;
	shared->redirects_all = redirect;
}

void resp_shared_set_capabilities(struct resp_shared *shared,
				  const struct capabilities *capabilities)
{
	shared->can = capabilities;
}

void resp_shared_set_master_name(struct resp_shared *shared, const char *name)
{
	shared->master_name = name;
}

struct inbox_list *resp_inboxes(struct resp_shared *shared)
{
	return &shared->inboxes;
}

struct buf *resp_published(struct resp_shared *shared)
{
	return &shared->published;
}

void resp_set_sentinel(struct resp_conn *conn)
{
	conn->is_sentinel = conn->asks_sentinel = true;
}

bool resp_is_sentinel(const struct resp_conn *conn)
{
	return conn->is_sentinel;
}

bool resp_is_readonly(const struct resp_conn *conn)
{
	return conn->readonly;
}

void resp_set_stranded(struct resp_conn *conn, bool on)
{
	conn->stranded = on;
}

void resp_strand_all(struct resp_shared *shared)
{
	shared->stranded = true;
}

void resp_shared_set_host(struct resp_shared *shared,
			  const struct resp_host_ops *ops, void *host)
{
	shared->host_ops = ops;
	shared->host = host;
}

void resp_shared_join(struct resp_shared *shared, struct resp_shared *first)
{
	scan_cursors_free(shared->cursors);
	shared->cursors = first->cursors;
	shared->first = first;
	shared->next = first->next;
	first->next = shared;
}
