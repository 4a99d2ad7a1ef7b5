/*
 * eval.c - compiles and runs a script, and reports its errors as Redis does.
 */
#include "proto/resp/script/eval.h"
#include "txn/database.h"
#include "txn/pace.h"

#include <sys/param.h>

#define SHOWN_MAX 128U /* bytes of a wrong word in an error */

/* ---- the shebang ---- */

/* Takes the text up to the next separator, and skips that. */
static struct slice take_part(struct slice *rest, const char *separators)
{
	struct slice part = slice_of(rest->data, 0);
	size_t skip;

	while (part.len < rest->len &&
	       (part.data[part.len] == '\0' ||
		strchr(separators, part.data[part.len]) == NULL))
		part.len++;
	skip = MIN(part.len + 1, rest->len);
	*rest = slice_of(rest->data + skip, rest->len - skip);
	return part;
}

static bool refuse_part(struct call *c, const char *what, struct slice part)
{
	resp_error(c->out, "ERR %s: %.*s", what, (int)MIN(part.len, SHOWN_MAX),
		   part.data);
	return false;
}

/* The other flags are about states that this server does not have. */
static bool parse_flags(struct call *c, struct slice flags,
			struct script *script)
{
	while (flags.len != 0) {
		struct slice flag = take_part(&flags, ",");

		if (slice_eq(flag, slice_str("no-writes")))
			script->no_writes = true;
		else if (!slice_eq(flag, slice_str("allow-oom")) &&
			 !slice_eq(flag, slice_str("allow-stale")) &&
			 !slice_eq(flag, slice_str("no-cluster")) &&
			 !slice_eq(flag, slice_str("allow-cross-slot-keys")))
			return refuse_part(
				c, "Unexpected flag in script shebang", flag);
	}
	return true;
}

static bool parse_shebang(struct call *c, struct slice line,
			  struct script *script)
{
	static const char blanks[] = " \t\r";
	struct slice word = take_part(&line, blanks);

	if (!slice_eq(word, slice_str("#!lua")))
		return refuse_part(c, "Unexpected engine in script shebang",
				   word);
	while (line.len != 0) {
		word = take_part(&line, blanks);
		if (word.len == 0)
			continue;
		if (!slice_has_prefix(word, slice_str("flags=")))
			return refuse_part(c, "Unknown lua shebang option",
					   word);
		take_part(&word, "=");
		if (!parse_flags(c, word, script))
			return false;
	}
	return true;
}

bool script_parse(struct call *c, struct slice text, struct script *script)
{
	const char *end;

	*script = (struct script){.text = text, .body = text};
	if (text.len > SANDBOX_TEXT_MAX) {
		resp_error(c->out,
			   "ERR script too long: %zu bytes, the limit is %zu",
			   text.len, SANDBOX_TEXT_MAX);
		return false;
	}
	if (!slice_has_prefix(text, slice_str("#!")))
		return true;
	end = memchr(text.data, '\n', text.len);
	if (end == NULL) {
		resp_error(c->out, "ERR Invalid script shebang");
		return false;
	}
	/* The body keeps the line end, and so its line numbers. */
	text.len = (size_t)(end - text.data);
	script->body = slice_of(end, script->text.len - text.len);
	script->has_shebang = true;
	return parse_shebang(c, text, script);
}

/* ---- in the sandbox ---- */

static bool load(lua_State *lua, struct eval *e)
{
	if (sandbox_load(lua, e->script->body))
		return true;
	sandbox_shield(lua);
	resp_error(e->call->out,
		   "ERR Error compiling script (new function): %s",
		   lua_tostring(lua, -1));
	sandbox_unshield(lua);
	return false;
}

static int compile(lua_State *lua)
{
	load(lua, sandbox_arg(lua));
	return 0;
}

/* With `qualified`, they are keys that lose their database prefix. */
static void set_words(lua_State *lua, const char *name,
		      const struct slice *words, size_t n, bool qualified)
{
	lua_createtable(lua, (int)n, 0);
	for (size_t i = 0; i < n; i++) {
		struct slice word = words[i];

		if (qualified)
			(void)key_database(word, &word);
		lua_pushlstring(lua, word.data, word.len);
		lua_rawseti(lua, -2, (int)i + 1);
	}
	sandbox_set_global(lua, name);
}

/* The message handler: notes the line, and returns the error as a string. */
static int on_error(lua_State *lua)
{
	struct eval *e = sandbox_arg(lua);
	lua_Debug where = {0};

	for (int level = 1;
	     where.currentline <= 0 && lua_getstack(lua, level, &where);
	     level++)
		lua_getinfo(lua, "l", &where);
	e->error_line = where.currentline;
	if (lua_istable(lua, 1)) {
		if (!script_get_field(lua, "err", LUA_TSTRING))
			lua_pushliteral(lua, "ERR unknown error");
		return 1;
	}
	lua_pushliteral(lua, "ERR ");
	if (lua_isstring(lua, 1))
		lua_pushvalue(lua, 1);
	else if (lua_isboolean(lua, 1))
		lua_pushstring(lua, lua_toboolean(lua, 1) ? "true" : "false");
	else
		lua_pushstring(lua, luaL_typename(lua, 1));
	lua_concat(lua, 2);
	return 1;
}

static bool is_error_of_last_command(const struct eval *e, struct slice error)
{
	const struct buf *reply = &e->reply;

	return e->ran && reply->len > 3 && reply->data[0] == '-' &&
	       slice_eq(error, slice_of(reply->data + 1, reply->len - 3));
}

static void write_error(lua_State *lua, const struct eval *e)
{
	struct script_sha sha = script_sha_of(e->script->text);

	e->call->counted = is_error_of_last_command(e, script_string(lua, -1));
	lua_pushfstring(lua, " script: %s, on @" SANDBOX_CHUNK ":%d.", sha.hex,
			e->error_line);
	lua_concat(lua, 2);
	sandbox_shield(lua);
	script_write_line(e->call->out, '-', script_string(lua, -1));
	sandbox_unshield(lua);
}

static int run(lua_State *lua)
{
	struct eval *e = sandbox_arg(lua);
	const struct call *c = e->call;
	int status;

	lua_pushcfunction(lua, on_error);
	if (!load(lua, e))
		return 0;
	set_words(lua, "KEYS", c->argv + 3, e->nkeys, c->db != 0);
	set_words(lua, "ARGV", c->argv + 3 + e->nkeys, c->argc - 3 - e->nkeys,
		  false);
	status = lua_pcall(lua, 0, 1, -2);
	if (e->aborted)
		return 0;
	if (status == 0)
		script_write_result(lua);
	else
		write_error(lua, e);
	return 0;
}

/* ---- outside ---- */

bool script_compile(struct call *c, const struct script *script)
{
	struct eval e = {
		.scripts = scripts_of(c->conn->shared),
		.call = c,
		.script = script,
	};
	size_t mark = c->out->len;

	return call_done(c, e.scripts != NULL ? scripts_run(&e, compile)
					      : KV_ENOMEM) &&
	       c->out->len == mark;
}

/* A few commands such as COPY can make a record that takes long to commit. */
static int check_writes(const struct eval *e, size_t first)
{
	const struct write_set *w = &e->call->txn->writes;
	size_t max = script_memory_max(e->call->conn->shared, e->is_long);
	size_t bytes = 0;

	for (size_t i = first; i < w->n; i++)
		bytes += w->list[i].key.len + w->list[i].value.len;
	return bytes <= max ? 0
			    : err_set(KV_ETOOBIG,
				      "the script writes more than %zu MiB and "
				      "was rolled back",
				      max >> 20);
}

void script_eval(struct call *c, const struct script *script, size_t nkeys,
		 bool read_only)
{
	struct eval e = {
		.scripts = scripts_of(c->conn->shared),
		.call = c,
		.script = script,
		.nkeys = nkeys,
		.read_only = read_only,
		.may_be_long = txn_has_types(c->txn),
		.is_long = txn_has_types(c->txn) && coroutine_running != NULL,
		.db = c->db,
	};
	size_t first_write = c->txn->writes.n;

	if (e.scripts == NULL) {
		call_fail(c, KV_ENOMEM);
		return;
	}
	if (!c->nested && c->txn->progress != NULL &&
	    scripts_should_yield(e.scripts)) {
		call_fail(c, txn_pause(c->txn));
		return;
	}
	c->txn->indivisible = true;
	if (call_done(c, scripts_run(&e, run)))
		call_done(c, check_writes(&e, first_write));
	if (c->failed == KV_ETOOBIG && e.may_be_long && !e.is_long &&
	    txn_pace(c->txn, PACE_LONG))
		c->failed = c->txn->failed;
	/* A limit fails all of MULTI, even if this script has not written;
	 * resp_run() would make KV_ETOOBIG just one of its replies. */
	if (c->nested && c->failed == KV_ETOOBIG)
		c->failed = KV_ETIMEOUT;
}
