/*
 * cjson_encode.c - Lua values to JSON; see cjson.h.
 */
#include "script/cjson.h"

#include <limits.h>
#include <math.h>

struct encoder {
	lua_State *lua;
	const struct cjson_settings *settings;
	struct scratch *out;
};

static void add_text(struct encoder *e, const char *text)
{
	scratch_add(e->out, text, strlen(text));
}

static void refuse(struct encoder *e, int index, const char *why)
{
	luaL_error(e->lua, "Cannot serialise %s: %s",
		   luaL_typename(e->lua, index), why);
}

static void add_escape(struct encoder *e, unsigned char c)
{
	static const char special[] = "\"\\/\b\f\n\r\t";
	static const char letters[] = "\"\\/bfnrt", hex[] = "0123456789abcdef";
	const char *at = c != 0 ? strchr(special, c) : NULL;

	if (at != NULL)
		scratch_add(e->out, (char[]){'\\', letters[at - special]}, 2);
	else
		scratch_add(
			e->out,
			(char[]){'\\', 'u', '0', '0', hex[c >> 4], hex[c & 15]},
			6);
}

static void add_string(struct encoder *e, int index)
{
	size_t len, done = 0;
	const char *text = lua_tolstring(e->lua, index, &len);

	scratch_add_byte(e->out, '"');
	for (size_t i = 0; i < len; i++) {
		unsigned char c = (unsigned char)text[i];

		if (c >= ' ' && c != '"' && c != '\\' && c != '/' && c != 127)
			continue;
		scratch_add(e->out, text + done, i - done);
		add_escape(e, c);
		done = i + 1;
	}
	scratch_add(e->out, text + done, len - done);
	scratch_add_byte(e->out, '"');
}

static void add_number(struct encoder *e, int index)
{
	double n = lua_tonumber(e->lua, index);
	char text[32];

	if (!isfinite(n) && e->settings->encode_invalid == CJSON_REFUSE) {
		refuse(e, index, "must not be NaN or Inf");
	} else if (!isfinite(n) &&
		   e->settings->encode_invalid == CJSON_AS_NULL) {
		add_text(e, "null");
	} else if (isnan(n)) {
		add_text(e, "nan");
	} else {
		snprintf(text, sizeof(text), "%.*g", e->settings->precision, n);
		add_text(e, text);
	}
}

/* The largest key of the table on top if that is an array, else 0. */
static int array_length(struct encoder *e)
{
	const struct cjson_settings *s = e->settings;
	lua_State *lua = e->lua;
	double max = 0, items = 0;

	lua_pushnil(lua);
	while (lua_next(lua, -2)) {
		double key = lua_type(lua, -2) == LUA_TNUMBER
				     ? lua_tonumber(lua, -2)
				     : 0;

		if (key < 1 || key >= INT_MAX || key != floor(key)) {
			lua_pop(lua, 2);
			return 0;
		}
		max = fmax(max, key);
		items++;
		lua_pop(lua, 1);
	}
	if (s->sparse_ratio == 0 || max <= items * s->sparse_ratio ||
	    max <= s->sparse_safe)
		return (int)max;
	if (!s->sparse_convert)
		refuse(e, -1, "excessively sparse array");
	return 0;
}

static void add_value(struct encoder *e, int depth);

static void add_array(struct encoder *e, int length, int depth)
{
	for (int i = 1; i <= length; i++) {
		scratch_add_byte(e->out, i == 1 ? '[' : ',');
		lua_rawgeti(e->lua, -1, i);
		add_value(e, depth);
		lua_pop(e->lua, 1);
	}
	scratch_add_byte(e->out, ']');
}

static void add_object(struct encoder *e, int depth)
{
	lua_State *lua = e->lua;

	scratch_add_byte(e->out, '{');
	lua_pushnil(lua);
	for (bool first = true; lua_next(lua, -2); first = false) {
		if (!first)
			scratch_add_byte(e->out, ',');
		if (lua_type(lua, -2) == LUA_TSTRING) {
			add_string(e, -2);
		} else if (lua_type(lua, -2) == LUA_TNUMBER) {
			scratch_add_byte(e->out, '"');
			add_number(e, -2);
			scratch_add_byte(e->out, '"');
		} else {
			refuse(e, -2, "table key must be a number or string");
		}
		scratch_add_byte(e->out, ':');
		add_value(e, depth);
		lua_pop(lua, 1);
	}
	scratch_add_byte(e->out, '}');
}

static void add_table(struct encoder *e, int depth)
{
	int length;

	if (depth > e->settings->encode_depth || !lua_checkstack(e->lua, 6))
		luaL_error(e->lua, "Cannot serialise, excessive nesting (%d)",
			   depth);
	length = array_length(e);
	if (length != 0)
		add_array(e, length, depth);
	else
		add_object(e, depth);
}

static void add_value(struct encoder *e, int depth)
{
	switch (lua_type(e->lua, -1)) {
	case LUA_TSTRING:
		add_string(e, -1);
		break;
	case LUA_TNUMBER:
		add_number(e, -1);
		break;
	case LUA_TBOOLEAN:
		add_text(e, lua_toboolean(e->lua, -1) ? "true" : "false");
		break;
	case LUA_TTABLE:
		add_table(e, depth + 1);
		break;
	case LUA_TNIL:
	case LUA_TLIGHTUSERDATA: /* cjson.null is the only one */
		add_text(e, "null");
		break;
	default:
		refuse(e, -1, "type not supported");
	}
}

void cjson_encode(lua_State *lua, const struct cjson_settings *settings)
{
	struct encoder e = {lua, settings, scratch_begin(lua)};

	add_value(&e, 0);
	scratch_push(lua, e.out);
}
