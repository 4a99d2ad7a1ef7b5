/*
 * redis_api.c - the table "redis" of a script. Errors have Redis's wording.
 */
#include "base/clock.h"
#include "base/shortest.h"
#include "proto/resp/script/eval.h"
#include "txn/database.h"
#include "txn/pace.h"

#include <math.h>
#include <stdcountof.h>
#include <sys/param.h>

#define REDIS_VERSION_NUM 0x070204
#define LOG_LINES_PER_SECOND 100U
#define LOG_PARTS_MAX 16

enum { LOG_DEBUG, LOG_VERBOSE, LOG_NOTICE, LOG_WARNING };
enum { REPL_NONE, REPL_AOF, REPL_REPLICA, REPL_ALL };

static int push_error(lua_State *lua, const char *text)
{
	script_push_field(lua, "err", slice_str(text));
	return 1;
}

static int raise_error(lua_State *lua, const char *text)
{
	push_error(lua, text);
	return lua_error(lua);
}

[[noreturn]] static void abort_script(lua_State *lua, struct eval *e, int code)
{
	e->aborted = true;
	sandbox_abort(lua, code);
}

/* ---- commands ---- */

/* Turns numbers into strings, with all their digits. Returns an error, or
 * NULL. */
static const char *check_arguments(lua_State *lua)
{
	int n = lua_gettop(lua);

	if (n == 0)
		return "ERR Please specify at least one argument for this "
		       "redis lib call";
	for (int i = 1; i <= n; i++) {
		char text[DOUBLE_TEXT_MAX];

		if (lua_type(lua, i) == LUA_TSTRING)
			continue;
		if (lua_type(lua, i) != LUA_TNUMBER)
			return "ERR Lua redis lib command arguments must be "
			       "strings or integers";
		lua_pushlstring(lua, text,
				shortest_text(text, lua_tonumber(lua, i)));
		lua_replace(lua, i);
	}
	return NULL;
}

/* Copies the arguments to the transaction, which outlives Lua's strings. */
static void copy_words(lua_State *lua, struct eval *e, struct call *c)
{
	size_t max = script_memory_max(c->conn->shared, e->is_long);
	size_t size = c->argc * sizeof(struct slice);
	struct slice *words;
	char *to;

	for (size_t i = 0; i < c->argc; i++)
		size += lua_objlen(lua, (int)i + 1);
	e->word_bytes += size;
	if (e->word_bytes > max)
		abort_script(lua, e,
			     err_set(KV_ETOOBIG,
				     "the script's commands have more than %zu "
				     "MiB; it was rolled back",
				     max >> 20));
	words = call_alloc(c, size);
	if (words == NULL)
		abort_script(lua, e, c->failed);
	to = (char *)(words + c->argc);
	for (size_t i = 0; i < c->argc; i++) {
		struct slice word = script_string(lua, (int)i + 1);

		words[i] = slice_of(to, word.len);
		to = mempcpy(to, word.data, word.len);
	}
	c->argv = words;
}

/* The call that the arguments describe; its command is NULL if it is unknown.
 * The caller is shielded. */
static struct call make_call(lua_State *lua, struct eval *e)
{
	struct call c = {
		.txn = e->call->txn,
		.out = &e->reply,
		.argc = (size_t)lua_gettop(lua),
		.conn = e->call->conn,
		.events = e->call->events,
		.db = e->db,
		.resp3 = e->resp3,
	};

	buf_clear(c.out);
	copy_words(lua, e, &c);
	c.command = command_find(c.conn->shared->lookup, c.argv[0]);
	if (c.command != NULL && c.command->subcommands != NULL && c.argc > 1)
		c.command = command_find_sub(c.command, c.argv[1]);
	return c;
}

/* The declared keys have the prefix of their database, and `key` gets its own.
 */
static bool has_declared_tag(const struct eval *e, struct slice key)
{
	if (e->db != 0)
		key = call_key_in(&(struct call){.txn = e->call->txn}, e->db,
				  key);
	for (size_t i = 0; i < e->nkeys; i++)
		if (slice_eq(key_tag(e->call->argv[3 + i]), key_tag(key)))
			return true;
	return false;
}

/* A transaction in Ceph sees only the buckets of the keys that its request
 * names. Other keys would seem not to exist. */
static bool is_out_of_reach(const struct eval *e, const struct call *c)
{
	struct txn_stats stats;
	size_t i;

	if (txn_has_types(c->txn) ||
	    !(c->command->flags & (CMD_READ | CMD_WRITE)))
		return false;
	txn_stats(c->txn, &stats);
	if (!stats.in_ceph)
		return false;
	i = call_next_key(c, 0);
	if (i == 0)
		return true;
	while (i != 0 && has_declared_tag(e, c->argv[i]))
		i = call_next_key(c, i);
	return i != 0;
}

/* Why a script cannot run the command, or NULL. */
static const char *refusal(const struct eval *e, const struct call *c)
{
	const struct command *command = c->command;

	if (command == NULL)
		return "Unknown Redis command called from script";
	if (command->run == NULL || !command_takes(command, c->argc))
		return "Wrong number of args calling Redis command from script";
	if (command->flags & (CMD_NOSCRIPT | CMD_SPREADS))
		return "This Redis command is not allowed from script";
	if (e->read_only && command->flags & (CMD_WRITE | CMD_MAY_WRITE))
		return "Write commands are not allowed from read-only scripts.";
	if (is_out_of_reach(e, c))
		return "in Ceph mode, a script can use only the keys in KEYS "
		       "and others with their hash tags";
	return NULL;
}

/* SELECT leaves the connection as it is. */
static void select_database(struct eval *e, struct call *c)
{
	int64_t db;

	if (!call_int(c, 1, &db))
		return;
	if (db < 0 || db >= DATABASES) {
		resp_error(c->out, "ERR DB index is out of range");
		return;
	}
	e->db = (unsigned)db;
	call_ok(c);
}

static void run_nested(const struct eval *e, struct call *c)
{
	bool holds = e->is_long && !command_is_paced(c->command);

	if (holds)
		coroutine_hold(true);
	resp_run_nested(c);
	receipt_note_reads(c);
	if (holds)
		coroutine_hold(false);
	if (e->may_be_long && c->failed == 0 && txn_pace(c->txn, 1))
		c->failed = c->txn->failed;
}

static void run_command(lua_State *lua, struct eval *e)
{
	struct call c = make_call(lua, e);
	const char *why = refusal(e, &c);

	e->ran = false;
	if (why != NULL)
		resp_error(c.out, "ERR %s", why);
	else if (c.command->flags & CMD_SELECTS)
		select_database(e, &c);
	else if ((e->ran = conn_may_run(&c)))
		run_nested(e, &c);
	if (c.txn->paused)
		c.failed = KV_EUNAVAILABLE;
	else if (c.failed == 0 && buf_failed(c.out))
		c.failed = txn_no_memory();
	if (c.failed != 0)
		abort_script(lua, e, c.failed);
}

/* Pushes the reply; false if that is an error. */
static bool push_call(lua_State *lua)
{
	struct eval *e = sandbox_arg(lua);
	const char *error = check_arguments(lua);

	if (error != NULL) {
		push_error(lua, error);
		return false;
	}
	sandbox_shield(lua);
	run_command(lua, e);
	sandbox_unshield(lua);
	lua_settop(lua, 0);
	script_push_reply(lua, buf_slice(&e->reply));
	return e->reply.data[0] != '-';
}

static int redis_call(lua_State *lua)
{
	return push_call(lua) ? 1 : lua_error(lua);
}

static int redis_pcall(lua_State *lua)
{
	push_call(lua);
	return 1;
}

/* As the transaction would decide; see note_use() in call.c. */
static bool may_use_keys(struct call *c)
{
	const struct rights *rights = c->txn->rights;
	bool writes = c->command->flags & CMD_WRITE;
	bool reads = !writes ||
		     c->command->key_flags & KEY_SPECS(KEY_ACCESS, KEY_ACCESS);

	for (size_t i = 0; rights != NULL && (i = call_next_key(c, i)) != 0;) {
		struct slice key = c->argv[i];

		if (c->db != 0)
			key = call_key_in(&(struct call){.txn = c->txn}, c->db,
					  key);
		if ((reads && !rights_allow(rights, RIGHT_READ, key)) ||
		    (writes && !rights_allow(rights, RIGHT_WRITE, key)))
			return false;
	}
	return true;
}

static int redis_acl_check_cmd(lua_State *lua)
{
	const char *error = check_arguments(lua);
	struct call c;
	bool allowed;

	if (error != NULL)
		return raise_error(lua, error);
	sandbox_shield(lua);
	c = make_call(lua, sandbox_arg(lua));
	allowed = c.command != NULL && conn_may_run(&c) && may_use_keys(&c);
	sandbox_unshield(lua);
	if (c.command == NULL)
		return raise_error(
			lua,
			"ERR Invalid command passed to redis.acl_check_cmd()");
	lua_pushboolean(lua, allowed);
	return 1;
}

/* ---- the other functions ---- */

static bool has_one_string(lua_State *lua)
{
	return lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING;
}

static int redis_status_reply(lua_State *lua)
{
	if (!has_one_string(lua))
		return push_error(lua, "ERR wrong number or type of arguments");
	script_push_field(lua, "ok", script_string(lua, 1));
	return 1;
}

/* The first of several words is the error code. */
static int redis_error_reply(lua_State *lua)
{
	const char *text;
	size_t len;

	if (!has_one_string(lua))
		return push_error(lua, "ERR wrong number or type of arguments");
	text = lua_tostring(lua, 1);
	text += *text == '-';
	if (strchr(text, ' ') == NULL)
		text = lua_pushfstring(lua, "ERR %s", text);
	len = strlen(text);
	while (text[len - 1] == '\r' || text[len - 1] == '\n')
		len--;
	script_push_field(lua, "err", slice_of(text, len));
	return 1;
}

static int redis_sha1hex(lua_State *lua)
{
	struct script_sha sha;

	if (lua_gettop(lua) != 1)
		return raise_error(lua, "ERR wrong number of arguments");
	sha = script_sha_of(script_string(lua, 1));
	lua_pushstring(lua, sha.hex);
	return 1;
}

static int redis_setresp(lua_State *lua)
{
	struct eval *e = sandbox_arg(lua);
	double version = trunc(lua_tonumber(lua, 1));

	if (lua_gettop(lua) != 1)
		return raise_error(
			lua, "ERR redis.setresp() requires one argument.");
	if (version != 2 && version != 3)
		return raise_error(lua, "ERR RESP version must be 2 or 3.");
	e->resp3 = version == 3;
	return 0;
}

static bool may_log(struct scripts *s)
{
	uint64_t second = clock_monotonic_ms() / 1000;

	if (second != s->log_second)
		s->log_lines = 0;
	s->log_second = second;
	return s->options.log != NULL && s->log_lines++ < LOG_LINES_PER_SECOND;
}

/* Escapes the text, so that it cannot forge a line of the log. */
static void write_log(struct scripts *s, struct slice text)
{
	char line[LOG_PARTS_MAX * KEY_TEXT_MAX] = "script: ";
	size_t len = strlen(line);

	for (size_t at = 0;
	     at < text.len && len + KEY_TEXT_MAX < sizeof(line);) {
		size_t n = MIN(text.len - at, KEY_TEXT_SHOWN);

		/* A part does not end inside a UTF-8 character. */
		for (int i = 0; i < 3 && at + n < text.len &&
				(text.data[at + n] & 0xc0) == 0x80;
		     i++)
			n--;
		len += strlen(
			key_text(slice_of(text.data + at, n), line + len));
		at += n;
	}
	s->options.log(s->options.log_arg, line);
}

static int redis_log(lua_State *lua)
{
	struct eval *e = sandbox_arg(lua);
	int n = lua_gettop(lua);
	luaL_Buffer text;
	double level;

	if (n < 2)
		return raise_error(
			lua, "ERR redis.log() requires two arguments or more.");
	if (!lua_isnumber(lua, 1))
		return raise_error(
			lua,
			"ERR First argument must be a number (log level).");
	level = trunc(lua_tonumber(lua, 1));
	if (!(level >= (int)LOG_DEBUG && level <= (int)LOG_WARNING))
		return raise_error(lua, "ERR Invalid debug level.");
	if (level < (int)LOG_NOTICE)
		return 0;
	luaL_buffinit(lua, &text);
	for (int i = 2; i <= n; i++) {
		struct slice part = script_string(lua, i);

		if (part.data != NULL && i > 2)
			luaL_addstring(&text, " ");
		luaL_addlstring(&text, part.data, part.len);
	}
	luaL_pushresult(&text);
	sandbox_shield(lua);
	if (may_log(e->scripts))
		write_log(e->scripts, script_string(lua, -1));
	sandbox_unshield(lua);
	return 0;
}

/* Effects are always replicated, all of them. */
static int redis_replicate_commands(lua_State *lua)
{
	lua_pushboolean(lua, true);
	return 1;
}

static int redis_set_repl(lua_State *lua)
{
	double flags;

	if (lua_gettop(lua) != 1)
		return raise_error(
			lua, "ERR redis.set_repl() requires one argument.");
	flags = trunc(lua_tonumber(lua, 1));
	if (!(flags >= (int)REPL_NONE && flags <= (int)REPL_ALL))
		return raise_error(
			lua, "ERR Invalid replication flags. Use REPL_AOF, "
			     "REPL_REPLICA, REPL_ALL or REPL_NONE.");
	return 0;
}

int redis_api_open(lua_State *lua)
{
	static const luaL_Reg functions[] = {
		{"call", redis_call},
		{"pcall", redis_pcall},
		{"acl_check_cmd", redis_acl_check_cmd},
		{"error_reply", redis_error_reply},
		{"status_reply", redis_status_reply},
		{"sha1hex", redis_sha1hex},
		{"setresp", redis_setresp},
		{"log", redis_log},
		{"replicate_commands", redis_replicate_commands},
		{"set_repl", redis_set_repl},
		{NULL, NULL},
	};
	static const struct {
		const char *name;
		int value;
	} constants[] = {
		{"LOG_DEBUG", LOG_DEBUG},
		{"LOG_VERBOSE", LOG_VERBOSE},
		{"LOG_NOTICE", LOG_NOTICE},
		{"LOG_WARNING", LOG_WARNING},
		{"REPL_NONE", REPL_NONE},
		{"REPL_AOF", REPL_AOF},
		{"REPL_REPLICA", REPL_REPLICA},
		{"REPL_SLAVE", REPL_REPLICA},
		{"REPL_ALL", REPL_ALL},
		{"REDIS_VERSION_NUM", REDIS_VERSION_NUM},
	};

	lua_newtable(lua);
	luaL_register(lua, NULL, functions);
	for (size_t i = 0; i < countof(constants); i++) {
		lua_pushinteger(lua, constants[i].value);
		lua_setfield(lua, -2, constants[i].name);
	}
	lua_pushliteral(lua, REDIS_VERSION);
	lua_setfield(lua, -2, "REDIS_VERSION");
	sandbox_set_global(lua, "redis");
	return 0;
}
