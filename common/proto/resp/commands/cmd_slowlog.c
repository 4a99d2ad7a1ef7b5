/*
 * cmd_slowlog.c - SLOWLOG, over the slowest requests that kv-stat(1) shows.
 */
#include "base/number.h"
#include "proto/resp/families.h"
#include "proto/resp/resp_conn.h"

#define ENTRIES_BY_DEFAULT 10

struct listing {
	struct call *call;
	size_t n, max;
};

static void count_entry(void *arg, const struct resp_slow *e)
{
	(void)e;
	((struct listing *)arg)->n++;
}

static void write_entry(void *arg, const struct resp_slow *e)
{
	struct listing *l = arg;
	const struct rights *rights = l->call->conn->rights;
	struct buf *out = l->call->out;
	bool has_key =
		e->key.len != 0 &&
		(rights == NULL || rights_allow(rights, RIGHT_READ, e->key));

	if (l->n == l->max)
		return;
	l->n++;
	resp_array(out, 6);
	resp_integer(out, (int64_t)e->id);
	resp_integer(out, (int64_t)(e->ended_ms / 1000));
	resp_integer(out, (int64_t)e->took_us);
	resp_array(out, 1 + has_key);
	resp_bulk(out, e->name);
	if (has_key)
		resp_key(out, e->key);
	resp_bulk_str(out, e->client);
	resp_bulk_str(out, "");
}

static void list(struct listing *l, resp_slow_fn *fn)
{
	const struct resp_shared *shared = l->call->conn->shared;

	if (shared->host_ops != NULL)
		shared->host_ops->each_slow(shared->host, fn, l);
}

static void cmd_slowlog_get(struct call *c)
{
	int64_t max = ENTRIES_BY_DEFAULT;
	struct listing l = {.call = c};

	if (c->argc > 3) {
		resp_error(c->out, "ERR unknown subcommand or wrong number of "
				   "arguments for 'get'. Try SLOWLOG HELP.");
		return;
	}
	if (c->argc == 3 && (!int_from_text(c->argv[2], &max) || max < -1)) {
		resp_error(c->out,
			   "ERR count should be greater than or equal to -1");
		return;
	}
	l.max = (size_t)max;
	list(&l, write_entry);
	call_insert_array(c, c->mark, l.n);
}

static void cmd_slowlog_len(struct call *c)
{
	struct listing l = {.call = c};

	list(&l, count_entry);
	resp_integer(c->out, (int64_t)l.n);
}

static void cmd_slowlog_reset(struct call *c)
{
	const struct resp_shared *shared = c->conn->shared;

	if (shared->host_ops != NULL)
		shared->host_ops->clear_slow(shared->host);
	call_ok(c);
}

#define LOCAL (CMD_LOADING | CMD_STALE | CMD_LOCAL)

static const struct command slowlog_subcommands[] = {
	KEYLESS("slowlog|get", cmd_slowlog_get, -2, LOCAL | CMD_ADMIN,
		GROUP_SERVER, "2.2.12",
		"request_policy:all_nodes nondeterministic_output",
		"Return slow requests",
		"the ten slowest of the last five minutes, from 10 ms on, in "
		"any protocol; with the wait for the disk, and only the name "
		"and the first key"),
	KEYLESS("slowlog|help", cmd_help, 2, LOCAL, GROUP_SERVER, "6.2.0", "",
		"List the subcommands", NULL),
	KEYLESS("slowlog|len", cmd_slowlog_len, 2, LOCAL | CMD_ADMIN,
		GROUP_SERVER, "2.2.12",
		"request_policy:all_nodes response_policy:agg_sum "
		"nondeterministic_output",
		"Count the slow requests", NULL),
	KEYLESS("slowlog|reset", cmd_slowlog_reset, 2, LOCAL | CMD_ADMIN,
		GROUP_SERVER, "2.2.12",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Forget the slow requests", NULL),
	COMMANDS_END,
};

const struct command slowlog_commands[] = {
	CONTAINER("slowlog", -2, GROUP_SERVER, "2.2.12", "Slow requests",
		  slowlog_subcommands, ""),
	COMMANDS_END,
};
