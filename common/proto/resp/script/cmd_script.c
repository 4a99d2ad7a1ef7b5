/*
 * cmd_script.c - EVAL and its variants, and SCRIPT.
 *
 * The cache belongs to the node that the client is connected to. That node
 * turns EVALSHA into EVAL before the command is queued or forwarded, so the
 * leader needs no cache, and a change of leader loses nothing.
 */
#include "proto/resp/families.h"
#include "proto/resp/script/eval.h"

/* Each of the cache's two lists gets this part of a script's memory limit. */
#define CACHE_SHARE 8

static void refuse_unknown(struct call *c)
{
	resp_error(c->out, "NOSCRIPT No matching script. Please use EVAL.");
}

static bool find_script(struct call *c, struct slice sha, struct slice *text)
{
	struct scripts *s = c->conn->shared->first->scripts;

	return s != NULL && script_cache_find(&s->cache, sha, text);
}

/* False: the error has been written, or the call has failed. */
static bool add_script(struct call *c, const struct script_sha *sha,
		       struct slice text, enum script_origin origin)
{
	struct resp_shared *shared = c->conn->shared;
	struct script script;

	if (!script_parse(c, text, &script) || !script_compile(c, &script))
		return false;
	if (script_cache_add(&shared->first->scripts->cache, sha, text, origin,
			     script_memory_max(shared, false) / CACHE_SHARE))
		return true;
	return call_done(c, err_set(KV_ENOMEM, "out of memory for a script"));
}

/* ---- on the client's node ---- */

/* Errors are left for the command to report when it runs. */
static void try_to_add(struct call *c, struct slice text,
		       enum script_origin origin)
{
	struct script_sha sha;
	struct slice known;

	if (text.len > SANDBOX_TEXT_MAX)
		return;
	sha = script_sha_of(text);
	if (find_script(c, slice_str(sha.hex), &known))
		return;
	(void)add_script(c, &sha, text, origin);
	buf_clear(c->out);
	c->failed = 0;
}

static bool prepare_eval(struct call *c)
{
	try_to_add(c, c->argv[1], SCRIPT_EVALUATED);
	return true;
}

static bool prepare_evalsha(struct call *c)
{
	struct resp_shared *shared = c->conn->shared;
	struct slice text, *words;

	if (!find_script(c, c->argv[1], &text)) {
		if (!c->conn->multi)
			refuse_unknown(c);
		return c->conn->multi; /* EXEC reports it */
	}
	buf_clear(&shared->prepared);
	buf_append(&shared->prepared, c->argv, c->argc * sizeof(*c->argv));
	if (buf_failed(&shared->prepared)) {
		resp_error(c->out, "OOM command not allowed: out of memory");
		return false;
	}
	words = (struct slice *)shared->prepared.data;
	words[0] = slice_str(c->command->flags & CMD_READ ? "eval_ro" : "eval");
	words[1] = text;
	c->argv = words;
	c->command = command_find(shared->lookup, words[0]);
	return true;
}

/* An EVALSHA that is queued after it needs the script now. */
static bool prepare_load(struct call *c)
{
	if (c->conn->multi)
		try_to_add(c, c->argv[2], SCRIPT_LOADED);
	return true;
}

/* ---- commands ---- */

static void cmd_eval(struct call *c)
{
	bool read_only = c->command->flags & CMD_READ;
	struct script script;
	int64_t nkeys;

	if (!call_int(c, 2, &nkeys))
		return;
	if (nkeys < 0)
		resp_error(c->out, "ERR Number of keys can't be negative");
	else if ((uint64_t)nkeys > c->argc - 3)
		resp_error(c->out, "ERR Number of keys can't be greater than "
				   "number of args");
	else if (!script_parse(c, c->argv[1], &script))
		return;
	else if (!read_only || !script.has_shebang || script.no_writes)
		script_eval(c, &script, (size_t)nkeys,
			    read_only || script.no_writes);
	else if (script_compile(c, &script))
		resp_error(c->out, "ERR Can not execute a script with write "
				   "flag using *_ro command.");
}

static void cmd_script_load(struct call *c)
{
	struct script_sha sha = script_sha_of(c->argv[2]);

	if (add_script(c, &sha, c->argv[2], SCRIPT_LOADED)) {
		resp_bulk_str(c->out, sha.hex);
	} else if (c->failed != 0) {
		c->failed = 0;
		resp_error(c->out, "ERR %s", err_text());
	}
}

static void cmd_script_exists(struct call *c)
{
	struct slice text;

	resp_array(c->out, c->argc - 2);
	for (size_t i = 2; i < c->argc; i++)
		resp_integer(c->out, find_script(c, c->argv[i], &text));
}

static void cmd_script_flush(struct call *c)
{
	struct scripts *s = c->conn->shared->first->scripts;

	if (c->argc > 3 || (c->argc == 3 && !word_is(c->argv[2], "sync") &&
			    !word_is(c->argv[2], "async"))) {
		resp_error(c->out,
			   "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
		return;
	}
	if (s != NULL)
		scripts_flush(s);
	call_ok(c);
}

static void cmd_script_kill(struct call *c)
{
	resp_error(c->out, "NOTBUSY No scripts in execution right now.");
}

static const struct command script_subcommands[] = {
	KEYLESS("script|exists", cmd_script_exists, -3,
		CMD_NOSCRIPT | CMD_LOCAL | CMD_SCRIPTING, GROUP_SCRIPTING,
		"2.6.0",
		"request_policy:all_shards response_policy:agg_logical_and",
		"Return which scripts are in this node's cache", NULL),
	KEYLESS("script|flush", cmd_script_flush, -2,
		CMD_NOSCRIPT | CMD_LOCAL | CMD_SCRIPTING, GROUP_SCRIPTING,
		"2.6.0",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Empty this node's script cache", NULL),
	KEYLESS("script|help", cmd_help, 2, CMD_LOADING | CMD_STALE | CMD_LOCAL,
		GROUP_SCRIPTING, "5.0.0", "", "List the subcommands", NULL),
	KEYLESS("script|kill", cmd_script_kill, 2,
		CMD_NOSCRIPT | CMD_BUSY | CMD_LOCAL | CMD_SCRIPTING,
		GROUP_SCRIPTING, "2.6.0",
		"request_policy:all_shards response_policy:one_succeeded",
		"Stop the running script",
		"always NOTBUSY, because the time limit stops a script"),
	KEYLESS("script|load", cmd_script_load, 3,
		CMD_NOSCRIPT | CMD_STALE | CMD_LOCAL | CMD_SCRIPTING,
		GROUP_SCRIPTING, "2.6.0",
		"request_policy:all_nodes response_policy:all_succeeded",
		"Add a script to this node's cache", NULL,
		.prepare = prepare_load),
	COMMANDS_END,
};

#define EVAL(name, run, prepare_, flags, key_flags, since, summary)            \
	COMMAND(name, run, -3,                                                 \
		(flags) | CMD_NOSCRIPT | CMD_STALE | CMD_SKIP_MONITOR |        \
			CMD_OPTIONAL_KEYS | CMD_SCRIPTING,                     \
		0, 0, 0, key_flags, GROUP_SCRIPTING, since, "", summary, NULL, \
		.keys_counted_at = 2, .prepare = (prepare_))

const struct command script_commands[] = {
	EVAL("eval", cmd_eval, prepare_eval, CMD_MAY_WRITE, RW_ACCESS_UPDATE,
	     "2.6.0", "Run a Lua script"),
	EVAL("eval_ro", cmd_eval, prepare_eval, CMD_READ, RO_ACCESS, "7.0.0",
	     "Run a Lua script that only reads"),
	EVAL("evalsha", refuse_unknown, prepare_evalsha, CMD_MAY_WRITE,
	     RW_ACCESS_UPDATE, "2.6.0", "Run a cached Lua script"),
	EVAL("evalsha_ro", refuse_unknown, prepare_evalsha, CMD_READ, RO_ACCESS,
	     "7.0.0", "Run a cached Lua script that only reads"),
	CONTAINER("script", -2, GROUP_SCRIPTING, "2.6.0",
		  "Manage the script cache", script_subcommands, "debug"),
	COMMANDS_END,
};
