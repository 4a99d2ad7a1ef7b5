/*
 * cmd_connection.c - the connection itself: greeting, leaving, starting anew.
 */
#include "base/number.h"
#include "proto/resp/resp_conn.h"
#include "txn/database.h"

#include <stdlib.h>

bool conn_set_text(char **text, struct slice value)
{
	char *copy = NULL;

	if (value.len != 0) {
		copy = strndup(value.data, value.len);
		if (copy == NULL)
			return false;
	}
	free(*text);
	*text = copy;
	return true;
}

/* Among what it is told of, it has to look like that. */
static void write_pong(struct call *c)
{
	resp_array(c->out, 2);
	resp_bulk_str(c->out, "pong");
	resp_bulk(c->out, c->argc == 2 ? c->argv[1] : slice_of("", 0));
}

void cmd_ping(struct call *c)
{
	if (c->argc > 2)
		call_arity_error(c);
	else if (!c->resp3 && conn_is_subscribed(c->conn))
		write_pong(c);
	else if (c->argc == 2)
		resp_bulk(c->out, c->argv[1]);
	else
		resp_status(c->out, "PONG");
}

void cmd_echo(struct call *c)
{
	resp_bulk(c->out, c->argv[1]);
}

void cmd_quit(struct call *c)
{
	c->conn->closing = true;
	call_ok(c);
}

/* Some clients go on after the refusal as if they were in database 0, where
 * their FLUSHDB empties what others keep. Closing the connection does not stop
 * them: phpredis connects again without a word. So the connection stays, and
 * does nothing until it asks for a database that there is. */
static void refuse_database(struct call *c)
{
	c->conn->no_database = true;
	resp_error(c->out, "ERR DB index is out of range");
}

static bool is_database(int64_t db)
{
	return db >= 0 && db < DATABASES;
}

void cmd_select(struct call *c)
{
	int64_t db;

	if (!call_int(c, 1, &db))
		return;
	if (!is_database(db)) {
		refuse_database(c);
		return;
	}
	c->conn->no_database = false;
	c->conn->db = (unsigned)db;
	call_ok(c);
}

/* The refused SELECT has spoilt it, so neither runs anything. */
static bool ends_transaction(const struct call *c)
{
	return c->conn->multi && c->conn->spoilt &&
	       c->command->flags & CMD_ENDS_MULTI;
}

bool conn_has_database(struct call *c)
{
	bool selects = c->command->flags & CMD_SELECTS;
	int64_t db;

	/* What is queued behind a wrong one must not run in another database.
	 */
	if (selects && c->conn->multi && int_from_text(c->argv[1], &db)) {
		if (!is_database(db)) {
			refuse_database(c);
			return false;
		}
		c->conn->queue_db = (unsigned)db;
	}
	if (!c->conn->no_database || selects || ends_transaction(c) ||
	    c->command->flags & CMD_NO_AUTH)
		return true;
	resp_error(c->out, "NOPERM this connection selected a database that "
			   "does not exist; set the client's database to 0, or "
			   "another up to 15");
	return false;
}

bool conn_takes(struct call *c)
{
	uint64_t flags = c->command->flags;

	/* What it is told of keeps its form, so HELLO has to wait. */
	if (!conn_is_subscribed(c->conn) ||
	    (c->resp3 && !(flags & CMD_SETS_PROTOCOL)) ||
	    command_subscribes(c->command) || flags & CMD_SUBSCRIBED)
		return true;
	resp_error(c->out,
		   "ERR Can't execute '%s': only (P|S)SUBSCRIBE / "
		   "(P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in "
		   "this context",
		   c->command->name);
	return false;
}

static enum login_result login(struct call *c, struct slice name,
			       struct slice token)
{
	const struct resp_shared *shared = c->conn->shared;

	return shared->host_ops != NULL && c->conn->login != NULL
		       ? shared->host_ops->login(shared->host, c->conn->login,
						 name, token, &c->conn->rights)
		       : LOGIN_NOT_ASKED;
}

/* Clients that were given a password alone say that they are "default": the
 * token tells who it is. */
static bool authenticate(struct call *c, struct slice name, struct slice token)
{
	bool is_default = slice_eq(name, slice_str("default"));

	switch (login(c, is_default ? slice_of(NULL, 0) : name, token)) {
	case LOGIN_DONE:
		return true;
	case LOGIN_NOT_ASKED:
		if (is_default)
			return true;
		break;
	case LOGIN_WRONG:
		break;
	}
	resp_error(c->out,
		   "WRONGPASS invalid username-password pair or user is "
		   "disabled.");
	return false;
}

bool conn_has_users(struct call *c)
{
	return login(c, slice_of(NULL, 0), slice_of("", 0)) != LOGIN_NOT_ASKED;
}

void cmd_auth(struct call *c)
{
	struct slice name = c->argc == 3 ? c->argv[1] : slice_str("default");

	if (c->argc > 3)
		call_syntax_error(c);
	else if (c->argc == 2 && !conn_has_users(c))
		resp_error(c->out,
			   "ERR AUTH <password> called without any password "
			   "configured for the default user. Are you sure your "
			   "configuration is correct?");
	else if (authenticate(c, name, c->argv[c->argc - 1]))
		call_ok(c);
}

static bool hello_options(struct call *c, size_t *name)
{
	*name = 0;
	for (size_t i = 2; i < c->argc; i++) {
		size_t more = c->argc - 1 - i;

		if (word_is(c->argv[i], "auth") && more >= 2) {
			if (!authenticate(c, c->argv[i + 1], c->argv[i + 2]))
				return false;
			i += 2;
		} else if (word_is(c->argv[i], "setname") && more >= 1) {
			*name = ++i;
			if (!client_name_is_valid(c, c->argv[i]))
				return false;
		} else {
			resp_error(c->out,
				   "ERR Syntax error in HELLO option '%.*s'",
				   (int)(c->argv[i].len & 0xffff),
				   c->argv[i].data);
			return false;
		}
	}
	return true;
}

static bool hello_version(struct call *c, int64_t *version)
{
	*version = c->conn->resp3 ? 3 : 2;
	if (c->argc == 1)
		return true;
	if (!int_from_text(c->argv[1], version)) {
		resp_error(c->out, "ERR Protocol version is not an integer or "
				   "out of range");
		return false;
	}
	if (*version < 2 || *version > 3) {
		resp_error(c->out, "NOPROTO unsupported protocol version");
		return false;
	}
	if (*version == 2 && c->conn->tracking.mode != TRACKING_OFF) {
		resp_error(c->out, "ERR client tracking requires RESP3");
		return false;
	}
	return true;
}

void cmd_hello(struct call *c)
{
	struct resp_conn *conn = c->conn;
	struct resp_cluster_facts cluster;
	int64_t version;
	size_t name;

	if (!hello_version(c, &version) || !hello_options(c, &name))
		return;
	if (conn->rights != NULL && conn->rights->text.len == 0) {
		resp_error(
			c->out,
			"NOAUTH HELLO must be called with the client already "
			"authenticated, otherwise the HELLO AUTH <user> "
			"<pass> option can be used to authenticate the "
			"client and select the RESP protocol version at the "
			"same time");
		return;
	}
	if (name != 0 && !conn_set_text(&conn->name, c->argv[name])) {
		call_fail(c, err_set(KV_ENOMEM,
				     "out of memory for the client name"));
		return;
	}
	conn->resp3 = version == 3;
	call_cluster(c, &cluster);
	resp_map(c->out, 7, conn->resp3);
	resp_bulk_str(c->out, "server");
	resp_bulk_str(c->out, "redis");
	resp_bulk_str(c->out, "version");
	resp_bulk_str(c->out, REDIS_VERSION);
	resp_bulk_str(c->out, "proto");
	resp_integer(c->out, version);
	resp_bulk_str(c->out, "id");
	resp_integer(c->out, (int64_t)conn->id);
	resp_bulk_str(c->out, "mode");
	resp_bulk_str(c->out, conn_server_mode(conn));
	resp_bulk_str(c->out, "role");
	resp_bulk_str(c->out, cluster.clustered && !cluster.leads ? "replica"
								  : "master");
	resp_bulk_str(c->out, "modules");
	resp_array(c->out, 0);
}

void cmd_reset(struct call *c)
{
	struct resp_conn *conn = c->conn;

	multi_discard(conn);
	watch_forget(conn);
	conn_unsubscribe(conn);
	conn_stop_tracking(conn);
	(void)login(c, slice_of(NULL, 0), slice_of(NULL, 0));
	conn_set_text(&conn->name, slice_of(NULL, 0));
	conn->resp3 = false;
	conn->db = 0;
	conn->replies_off = conn->skip_reply = false;
	conn->no_evict = conn->no_touch = conn->readonly = conn->no_database =
		false;
	resp_status(c->out, "RESET");
}
