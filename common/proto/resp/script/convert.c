/*
 * convert.c - between replies and Lua values, by Redis's rules.
 */
#include "proto/resp/script/eval.h"

#include "proto/resp/resp_reply.h"

#include <math.h>

#define DEPTH_MAX 1000

/* Stack slots for one level of nesting. */
#define LEVEL_SLOTS 6

struct slice script_string(lua_State *lua, int index)
{
	struct slice s;

	s.data = lua_tolstring(lua, index, &s.len);
	return s;
}

/* Replaces the value on top by {name = value}. */
static void wrap(lua_State *lua, const char *name)
{
	lua_createtable(lua, 0, 1);
	lua_insert(lua, -2);
	lua_setfield(lua, -2, name);
}

void script_push_field(lua_State *lua, const char *name, struct slice text)
{
	lua_pushlstring(lua, text.data, text.len);
	wrap(lua, name);
}

bool script_get_field(lua_State *lua, const char *name, int type)
{
	lua_pushstring(lua, name);
	lua_rawget(lua, -2);
	if (lua_type(lua, -1) == type)
		return true;
	lua_pop(lua, 1);
	return false;
}

/* ---- replies to values ---- */

static void push_value(lua_State *lua, struct slice *rest);

static void push_aggregate(lua_State *lua, struct slice *rest, char type, int n)
{
	luaL_checkstack(lua, LEVEL_SLOTS, "the reply is nested too deeply");
	lua_createtable(lua, type == '*' ? n : 0, type == '*' ? 0 : n);
	for (int i = 1; i <= n; i++) {
		push_value(lua, rest);
		if (type == '*') {
			lua_rawseti(lua, -2, i);
			continue;
		}
		if (type == '%')
			push_value(lua, rest);
		else
			lua_pushboolean(lua, true);
		lua_rawset(lua, -3);
	}
	if (type != '*')
		wrap(lua, type == '%' ? "map" : "set");
}

/* The text begins with its format and a colon. */
static void push_verbatim(lua_State *lua, struct slice text)
{
	script_push_field(lua, "format", slice_of(text.data, 3));
	lua_pushlstring(lua, text.data + 4, text.len - 4);
	lua_setfield(lua, -2, "string");
	wrap(lua, "verbatim_string");
}

static void push_value(lua_State *lua, struct slice *rest)
{
	struct resp_reply r;
	ssize_t len = resp_reply_take_head(*rest, &r);

	if (len <= 0) {
		luaL_error(lua, "the command's reply is not valid RESP");
		return;
	}
	*rest = slice_of(rest->data + len, rest->len - (size_t)len);
	if (r.type == '_') {
		lua_pushnil(lua);
	} else if (r.null || r.type == '#') {
		lua_pushboolean(lua, !r.null && r.text.data[0] == 't');
	} else if (r.type == '+' || r.type == '-') {
		script_push_field(lua, r.type == '+' ? "ok" : "err", r.text);
	} else if (r.type == ':') {
		lua_pushnumber(lua, (double)r.number);
	} else if (r.type == ',') {
		lua_pushnumber(lua, strtod(r.text.data, NULL));
		wrap(lua, "double");
	} else if (r.type == '$') {
		lua_pushlstring(lua, r.text.data, r.text.len);
	} else if (r.type == '=') {
		push_verbatim(lua, r.text);
	} else {
		push_aggregate(lua, rest, r.type,
			       (int)(r.type == '%' ? r.number / 2 : r.number));
	}
}

void script_push_reply(lua_State *lua, struct slice reply)
{
	push_value(lua, &reply);
}

/* ---- values to replies ---- */

struct writer {
	lua_State *lua;
	struct eval *eval;
	struct buf *out;
	bool resp3; /* the client's protocol */
	int depth;
};

static void append_as_line(struct buf *out, struct slice text)
{
	size_t at = out->len;

	buf_append_slice(out, text);
	for (; at < out->len; at++)
		if (out->data[at] == '\r' || out->data[at] == '\n')
			out->data[at] = ' ';
	buf_append(out, "\r\n", 2);
}

void script_write_line(struct buf *out, char type, struct slice text)
{
	buf_append_char(out, type);
	append_as_line(out, text);
}

static void write_value(struct writer *w);

static void write_big_number(struct writer *w)
{
	struct slice digits = script_string(w->lua, -1);

	if (w->resp3)
		buf_append_char(w->out, '(');
	else
		buf_printf(w->out, "$%zu\r\n", digits.len);
	append_as_line(w->out, digits);
}

/* Pushes nothing if it returns false. */
static bool write_verbatim(struct writer *w)
{
	lua_State *lua = w->lua;
	struct slice format, text;

	if (!script_get_field(lua, "verbatim_string", LUA_TTABLE))
		return false;
	if (!script_get_field(lua, "format", LUA_TSTRING)) {
		lua_pop(lua, 1);
		return false;
	}
	format = script_string(lua, -1);
	lua_insert(lua, -2);
	if (!script_get_field(lua, "string", LUA_TSTRING)) {
		lua_pop(lua, 2);
		return false;
	}
	text = script_string(lua, -1);
	if (!w->resp3) {
		resp_bulk(w->out, text);
		return true;
	}
	buf_printf(w->out, "=%zu\r\n%-3.3s:", text.len + 4, format.data);
	buf_append_slice(w->out, text);
	buf_append(w->out, "\r\n", 2);
	return true;
}

static void write_entries(struct writer *w, bool is_map)
{
	lua_State *lua = w->lua;
	size_t n = 0;

	for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1))
		n++;
	(is_map ? resp_map : resp_set)(w->out, n, w->resp3);
	lua_pushnil(lua);
	while (lua_next(lua, -2)) {
		lua_pushvalue(lua, -2);
		write_value(w);
		if (is_map)
			write_value(w);
		else
			lua_pop(lua, 1);
	}
}

/* An array ends before its first nil. */
static void write_array(struct writer *w)
{
	int n = -1;

	for (bool more = true; more; lua_pop(w->lua, 1)) {
		lua_rawgeti(w->lua, -1, ++n + 1);
		more = !lua_isnil(w->lua, -1);
		sandbox_poll(w->lua);
	}
	resp_array(w->out, (size_t)n);
	for (int i = 1; i <= n; i++) {
		lua_rawgeti(w->lua, -1, i);
		write_value(w);
	}
}

/* Leaves values on the stack. */
static void write_table(struct writer *w)
{
	lua_State *lua = w->lua;

	if (w->depth > DEPTH_MAX || !lua_checkstack(lua, LEVEL_SLOTS))
		resp_error(w->out, "ERR reached lua stack limit");
	else if (script_get_field(lua, "err", LUA_TSTRING))
		script_write_line(w->out, '-', script_string(lua, -1));
	else if (script_get_field(lua, "ok", LUA_TSTRING))
		script_write_line(w->out, '+', script_string(lua, -1));
	else if (script_get_field(lua, "double", LUA_TNUMBER))
		resp_double(w->out, lua_tonumber(lua, -1), w->resp3);
	else if (script_get_field(lua, "big_number", LUA_TSTRING))
		write_big_number(w);
	else if (script_get_field(lua, "map", LUA_TTABLE))
		write_entries(w, true);
	else if (script_get_field(lua, "set", LUA_TTABLE))
		write_entries(w, false);
	else if (!write_verbatim(w))
		write_array(w);
}

static void write_boolean(struct writer *w, bool value)
{
	if (w->eval->resp3 && w->resp3)
		buf_append_str(w->out, value ? "#t\r\n" : "#f\r\n");
	else if (w->eval->resp3 || value)
		resp_integer(w->out, value);
	else
		resp_null(w->out, w->resp3);
}

/* What does not fit is the lowest integer, as in Redis on x86-64. */
static int64_t truncate_number(double n)
{
	return fabs(n) < -(double)INT64_MIN ? (int64_t)n : INT64_MIN;
}

/* Tables may share their parts, so a small value can have a huge reply. */
static void check_limits(struct writer *w)
{
	struct call *c = w->eval->call;

	sandbox_poll(w->lua);
	if (!call_has_room(c, c->mark))
		sandbox_abort(w->lua,
			      err_set(KV_ETOOBIG,
				      "the script's reply is over the limit of "
				      "%zu bytes; the script was rolled back",
				      call_reply_max(c)));
}

/* Pops the value. */
static void write_value(struct writer *w)
{
	lua_State *lua = w->lua;
	int top = lua_gettop(lua);

	check_limits(w);
	w->depth++;
	switch (lua_type(lua, -1)) {
	case LUA_TSTRING:
		resp_bulk(w->out, script_string(lua, -1));
		break;
	case LUA_TNUMBER:
		resp_integer(w->out, truncate_number(lua_tonumber(lua, -1)));
		break;
	case LUA_TBOOLEAN:
		write_boolean(w, lua_toboolean(lua, -1));
		break;
	case LUA_TTABLE:
		write_table(w);
		break;
	default:
		resp_null(w->out, w->resp3);
	}
	w->depth--;
	lua_settop(lua, top - 1);
}

void script_write_result(lua_State *lua)
{
	struct eval *e = sandbox_arg(lua);
	struct writer w = {lua, e, e->call->out, e->call->resp3, 0};

	sandbox_shield(lua);
	write_value(&w);
	sandbox_unshield(lua);
}
