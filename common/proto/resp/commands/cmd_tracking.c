/*
 * cmd_tracking.c - CLIENT TRACKING and its relatives; see tracking.h.
 */
#include "base/bytes.h"
#include "proto/resp/resp_conn.h"

/* Each change is compared with all of them. */
#define PREFIX_BYTES_MAX 16384u

static const char *const mode_names[] = {[TRACKING_OPTIN] = "optin",
					 [TRACKING_OPTOUT] = "optout",
					 [TRACKING_BCAST] = "bcast"};

struct resp_tracking *resp_tracking(struct resp_conn *conn)
{
	return &conn->tracking;
}

void conn_stop_tracking(struct resp_conn *conn)
{
	buf_release(&conn->tracking.prefixes);
	buf_release(&conn->tracking.receipt.reads);
	conn->tracking = (struct resp_tracking){0};
}

/* ---- prefixes ---- */

static bool next_prefix(struct slice *list, struct slice *prefix)
{
	struct slice len;

	return bytes_take(list, 4, &len) &&
	       bytes_take(list, get_le32(len.data), prefix);
}

bool tracking_has_prefix(const struct resp_tracking *t, struct slice name)
{
	struct slice list = buf_slice(&t->prefixes), prefix;

	while (next_prefix(&list, &prefix))
		if (slice_has_prefix(name, prefix))
			return true;
	return false;
}

size_t tracking_count_prefixes(const struct resp_tracking *t)
{
	struct slice list = buf_slice(&t->prefixes), prefix;
	size_t n = 0;

	while (next_prefix(&list, &prefix))
		n++;
	return n;
}

/* Unlike in Redis, prefixes may overlap. False: there is no room. */
static bool add_prefix(struct resp_tracking *t, struct slice prefix)
{
	char len[4];

	if (tracking_has_prefix(t, prefix))
		return true;
	if (t->prefixes.len + sizeof(len) + prefix.len > PREFIX_BYTES_MAX)
		return false;
	put_le32(len, (uint32_t)prefix.len);
	buf_append(&t->prefixes, len, sizeof(len));
	buf_append_slice(&t->prefixes, prefix);
	return true;
}

/* ---- commands ---- */

/* Returns the error, or NULL. */
static const char *read_options(const struct call *c, struct resp_tracking *t)
{
	bool has_prefix = false;

	for (size_t i = 3; i < c->argc; i++) {
		enum tracking_mode mode = TRACKING_OPTIN;

		while (mode <= TRACKING_BCAST &&
		       !word_is(c->argv[i], mode_names[mode]))
			mode++;
		if (mode <= TRACKING_BCAST) {
			if (t->mode != TRACKING_READS && t->mode != mode)
				return "BCAST, OPTIN and OPTOUT exclude each "
				       "other";
			t->mode = mode;
		} else if (word_is(c->argv[i], "noloop")) {
			t->noloop = true;
		} else if (word_is(c->argv[i], "redirect")) {
			return "REDIRECT is not supported; use RESP3 and take "
			       "invalidations on the connection that reads";
		} else if (!word_is(c->argv[i], "prefix") || ++i == c->argc) {
			return "syntax error";
		} else if (i > PREFIX_BYTES_MAX / 4 ||
			   !add_prefix(t, c->argv[i])) {
			return "too many prefixes: the limit is 16 KiB";
		} else {
			has_prefix = true;
		}
	}
	if (t->mode != TRACKING_BCAST && has_prefix)
		return "PREFIX option requires BCAST mode to be enabled";
	if (t->mode == TRACKING_BCAST && !has_prefix) {
		buf_clear(&t->prefixes);
		(void)add_prefix(t, slice_str(""));
	}
	return buf_failed(&t->prefixes) ? "out of memory" : NULL;
}

static const char *check_start(const struct call *c, enum tracking_mode mode)
{
	const struct resp_shared *shared = c->conn->shared;
	enum tracking_mode old = c->conn->tracking.mode;

	if (old != TRACKING_OFF && old != mode)
		return "turn tracking off before you switch its mode";
	if (!c->resp3)
		return "client tracking requires RESP3: send HELLO 3 first";
	if (c->conn->is_sentinel) /* it has no keys to report */
		return NULL;
	if (shared->host_ops == NULL)
		return "client tracking requires a server";
	return shared->host_ops->prepare_tracking(shared->host) != 0
		       ? err_text()
		       : NULL;
}

/* The transaction's own reads would not be tracked. */
bool tracking_prepare(struct call *c)
{
	if (c->conn->multi)
		resp_error(c->out,
			   "ERR Command not allowed inside a transaction");
	return !c->conn->multi;
}

void cmd_client_tracking(struct call *c)
{
	struct resp_tracking t = {.mode = TRACKING_READS};
	bool on = word_is(c->argv[2], "on");
	const char *error = "syntax error";

	buf_append_slice(&t.prefixes, buf_slice(&c->conn->tracking.prefixes));
	if (on || word_is(c->argv[2], "off"))
		error = read_options(c, &t);
	if (error == NULL && on)
		error = check_start(c, t.mode);
	if (error == NULL) {
		conn_stop_tracking(c->conn);
		call_ok(c);
	} else {
		resp_error(c->out, "ERR %s", error);
	}
	if (error == NULL && on)
		c->conn->tracking = t;
	else
		buf_release(&t.prefixes);
}

/* A transaction is tracked as a whole, so a NO within it is ignored. */
bool caching_prepare(struct call *c)
{
	struct resp_tracking *t = &c->conn->tracking;
	bool yes = word_is(c->argv[2], "yes");

	if (t->mode == TRACKING_OFF) {
		resp_error(c->out,
			   "ERR CLIENT CACHING can be called only when the "
			   "client is in tracking mode with OPTIN or "
			   "OPTOUT mode enabled");
	} else if (!yes && !word_is(c->argv[2], "no")) {
		call_syntax_error(c);
	} else if (t->mode != (yes ? TRACKING_OPTIN : TRACKING_OPTOUT)) {
		resp_error(
			c->out,
			"ERR CLIENT CACHING %s is only valid when tracking is "
			"enabled in %s mode.",
			yes ? "YES" : "NO", yes ? "OPTIN" : "OPTOUT");
	} else {
		t->opts_next |= yes || !c->conn->multi;
		return true;
	}
	return false;
}

void tracking_begin_command(const struct call *c)
{
	struct resp_tracking *t = &c->conn->tracking;
	const struct command *command = c->command;

	t->opts = t->opts_next;
	if (c->conn->multi ? command != NULL && command->flags & CMD_ENDS_MULTI
			   : !word_is(c->argv[0], "multi") &&
				     !word_is(c->argv[0], "client"))
		t->opts_next = false;
}

void cmd_client_getredir(struct call *c)
{
	resp_integer(c->out, c->conn->tracking.mode != TRACKING_OFF ? 0 : -1);
}

void cmd_client_trackinginfo(struct call *c)
{
	const struct resp_tracking *t = &c->conn->tracking;
	const char *flags[4] = {t->mode != TRACKING_OFF ? "on" : "off"};
	struct slice list = buf_slice(&t->prefixes), prefix;
	size_t n = 1;

	if (mode_names[t->mode] != NULL)
		flags[n++] = mode_names[t->mode];
	if (t->opts_next)
		flags[n++] = t->mode == TRACKING_OPTIN ? "caching-yes"
						       : "caching-no";
	if (t->noloop)
		flags[n++] = "noloop";
	resp_map(c->out, 3, c->resp3);
	resp_bulk_str(c->out, "flags");
	resp_set(c->out, n, c->resp3);
	for (size_t i = 0; i < n; i++)
		resp_bulk_str(c->out, flags[i]);
	resp_bulk_str(c->out, "redirect");
	cmd_client_getredir(c);
	resp_bulk_str(c->out, "prefixes");
	resp_array(c->out, tracking_count_prefixes(t));
	while (next_prefix(&list, &prefix))
		resp_bulk(c->out, prefix);
}

/* ---- the keys of a request ---- */

bool resp_each_cached_key(const struct resp_conn *conn, reach_fn *fn, void *arg)
{
	const struct call *c = &conn->request.call;
	bool has_script = command_is_eval(c->command);

	if (conn->tracking.opts != (conn->tracking.mode == TRACKING_OPTIN))
		return false;
	command_each_read_key(c->command, c->argv, c->argc, fn, arg);
	for (size_t i = 0; c->command->flags & CMD_EXEC && i < conn->nqueued;
	     i++) {
		const struct queued *q = conn->queue[i];

		command_each_read_key(q->command, q->argv, q->argc, fn, arg);
		has_script |= command_is_eval(q->command);
	}
	return has_script;
}
