/*
 * cjson.c - the table cjson and its settings, which last for one run.
 */
#include "script/cjson.h"

#include "script/libraries.h"

#include <limits.h>

/* Also the default. It bounds the C stack. */
#define DEPTH_MAX 1000

static struct cjson_settings *settings(lua_State *lua)
{
	struct cjson_settings *s = lua_touserdata(lua, lua_upvalueindex(1));

	if (s->run_id != sandbox_run_id(lua))
		*s = (struct cjson_settings){
			.run_id = sandbox_run_id(lua),
			.sparse_ratio = 2,
			.sparse_safe = 10,
			.encode_depth = DEPTH_MAX,
			.decode_depth = DEPTH_MAX,
			.precision = 14,
			.keep_buffer = true,
			.decode_invalid = CJSON_ALLOW,
		};
	return s;
}

static int encode(lua_State *lua)
{
	luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
	cjson_encode(lua, settings(lua));
	return 1;
}

static int decode(lua_State *lua)
{
	luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
	cjson_decode(lua, settings(lua));
	return 1;
}

/* Pads the arguments of a setting's function to n. */
static struct cjson_settings *take_arguments(lua_State *lua, int n)
{
	luaL_argcheck(lua, lua_gettop(lua) <= n, n + 1,
		      "found too many arguments");
	lua_settop(lua, n);
	return settings(lua);
}

/* Sets *value unless the argument is nil, and pushes it. */
static int number_option(lua_State *lua, int arg, int *value, int min, int max)
{
	if (!lua_isnil(lua, arg)) {
		lua_Integer n = luaL_checkinteger(lua, arg);

		if (n < min || n > max)
			luaL_argerror(lua, arg,
				      lua_pushfstring(lua,
						      "expected integer "
						      "between %d and %d",
						      min, max));
		*value = (int)n;
	}
	lua_pushinteger(lua, *value);
	return 1;
}

static int switch_option(lua_State *lua, int *value, bool takes_null)
{
	const char *const names[] = {"off", "on", takes_null ? "null" : NULL,
				     NULL};

	if (lua_isboolean(lua, 1))
		*value = lua_toboolean(lua, 1);
	else if (!lua_isnil(lua, 1))
		*value = luaL_checkoption(lua, 1, NULL, names);
	if (*value == CJSON_AS_NULL)
		lua_pushliteral(lua, "null");
	else
		lua_pushboolean(lua, *value);
	return 1;
}

static int depth_option(lua_State *lua, int *depth)
{
	number_option(lua, 1, depth, 1, INT_MAX);
	if (*depth > DEPTH_MAX)
		*depth = DEPTH_MAX;
	lua_pushinteger(lua, *depth);
	return 1;
}

static int encode_sparse_array(lua_State *lua)
{
	struct cjson_settings *s = take_arguments(lua, 3);

	switch_option(lua, &s->sparse_convert, false);
	number_option(lua, 2, &s->sparse_ratio, 0, INT_MAX);
	number_option(lua, 3, &s->sparse_safe, 0, INT_MAX);
	return 3;
}

static int encode_max_depth(lua_State *lua)
{
	return depth_option(lua, &take_arguments(lua, 1)->encode_depth);
}

static int decode_max_depth(lua_State *lua)
{
	return depth_option(lua, &take_arguments(lua, 1)->decode_depth);
}

static int encode_number_precision(lua_State *lua)
{
	return number_option(lua, 1, &take_arguments(lua, 1)->precision, 1, 14);
}

static int encode_keep_buffer(lua_State *lua)
{
	return switch_option(lua, &take_arguments(lua, 1)->keep_buffer, false);
}

static int encode_invalid_numbers(lua_State *lua)
{
	return switch_option(lua, &take_arguments(lua, 1)->encode_invalid,
			     true);
}

static int decode_invalid_numbers(lua_State *lua)
{
	return switch_option(lua, &take_arguments(lua, 1)->decode_invalid,
			     false);
}

int cjson_open(lua_State *lua)
{
	static const luaL_Reg functions[] = {
		{"encode", encode},
		{"decode", decode},
		{"encode_sparse_array", encode_sparse_array},
		{"encode_max_depth", encode_max_depth},
		{"decode_max_depth", decode_max_depth},
		{"encode_number_precision", encode_number_precision},
		{"encode_keep_buffer", encode_keep_buffer},
		{"encode_invalid_numbers", encode_invalid_numbers},
		{"decode_invalid_numbers", decode_invalid_numbers},
		{"new", cjson_open},
		{NULL, NULL},
	};

	lua_newtable(lua);
	memset(lua_newuserdata(lua, sizeof(struct cjson_settings)), 0,
	       sizeof(struct cjson_settings));
	luaL_openlib(lua, NULL, functions, 1);
	lua_pushlightuserdata(lua, NULL);
	lua_setfield(lua, -2, "null");
	lua_pushliteral(lua, "cjson");
	lua_setfield(lua, -2, "_NAME");
	lua_pushliteral(lua, "2.1.0");
	lua_setfield(lua, -2, "_VERSION");
	return 1;
}
