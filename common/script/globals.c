/*
 * globals.c - Lua's standard libraries, reduced to what is safe.
 */
#include "script/libraries.h"

#include "base/clock.h"
#include "base/random.h"

#include <lualib.h>
#include <math.h>
#include <stdcountof.h>

/* The matcher recurses for each quantifier and parenthesis, without a limit of
 * its own. */
#define PATTERN_DEPTH_MAX 1000U

void globals_guard(lua_State *lua, const char *name, lua_CFunction guard)
{
	lua_getfield(lua, -1, name);
	lua_pushcclosure(lua, guard, 1);
	lua_setfield(lua, -2, name);
}

/* In the guard's frame, so that errors name the caller's line. No guarded
 * function has upvalues. */
int globals_call_guarded(lua_State *lua)
{
	return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* ---- base ---- */

/* Lua's own overflows on a huge range (CVE-2025-46817). */
static int guard_unpack(lua_State *lua)
{
	int64_t first, last;

	luaL_checktype(lua, 1, LUA_TTABLE);
	first = luaL_optint(lua, 2, 1);
	last = luaL_optint(lua, 3, (int)lua_objlen(lua, 1));
	if (last - first >= LUAI_MAXCSTACK)
		return luaL_error(lua, "too many results to unpack");
	return globals_call_guarded(lua);
}

/* The other options would outlast the script. */
static int guard_collectgarbage(lua_State *lua)
{
	static const char *const options[] = {"collect", "count", "step", NULL};

	luaL_checkoption(lua, 1, "collect", options);
	return globals_call_guarded(lua);
}

/* An error {err = text} is caught as that text. */
static int guard_pcall(lua_State *lua)
{
	int n = globals_call_guarded(lua);

	if (!lua_toboolean(lua, 1) && lua_istable(lua, -1)) {
		lua_pushliteral(lua, "err");
		lua_rawget(lua, -2);
		if (lua_isstring(lua, -1))
			lua_replace(lua, -2);
		else
			lua_pop(lua, 1);
	}
	return n;
}

static bool is_offered(const char *name)
{
	static const char *const names[] = {
		"_VERSION", "assert",	"collectgarbage", "coroutine",
		"error",    "gcinfo",	"getmetatable",	  "ipairs",
		"next",	    "pairs",	"pcall",	  "rawequal",
		"rawget",   "rawset",	"select",	  "setmetatable",
		"tonumber", "tostring", "type",		  "unpack",
		"xpcall",
	};

	for (size_t i = 0; i < countof(names); i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return false;
}

static void push_library(lua_State *lua, lua_CFunction open)
{
	lua_pushcfunction(lua, open);
	lua_call(lua, 0, 1);
}

static void open_base(lua_State *lua)
{
	push_library(lua, luaopen_base);
	lua_pushnil(lua);
	while (lua_next(lua, LUA_GLOBALSINDEX)) {
		lua_pop(lua, 1);
		if (!is_offered(lua_tostring(lua, -1))) {
			lua_pushvalue(lua, -1);
			lua_pushnil(lua);
			lua_rawset(lua, LUA_GLOBALSINDEX);
		}
	}
	lua_pushvalue(lua, LUA_GLOBALSINDEX);
	globals_guard(lua, "unpack", guard_unpack);
	globals_guard(lua, "collectgarbage", guard_collectgarbage);
	globals_guard(lua, "pcall", guard_pcall);
}

/* ---- string ---- */

static int guard_pattern(lua_State *lua)
{
	size_t len = 0, depth = 0;
	const char *pattern = lua_tolstring(lua, 2, &len);

	for (size_t i = 0; len > PATTERN_DEPTH_MAX && i < len; i++) {
		if (pattern[i] == '\0')
			break;
		depth += strchr("?*+-()", pattern[i]) != NULL;
	}
	if (depth > PATTERN_DEPTH_MAX)
		return luaL_error(lua, "pattern too complex");
	return globals_call_guarded(lua);
}

static int guard_find(lua_State *lua)
{
	return lua_toboolean(lua, 4) ? globals_call_guarded(lua)
				     : guard_pattern(lua);
}

static void open_string(lua_State *lua)
{
	push_library(lua, luaopen_string);
	globals_guard(lua, "find", guard_find);
	globals_guard(lua, "match", guard_pattern);
	globals_guard(lua, "gmatch", guard_pattern);
	globals_guard(lua, "gfind", guard_pattern);
	globals_guard(lua, "gsub", guard_pattern);
	lua_pushnil(lua);
	lua_setfield(lua, -2, "dump");
}

/* ---- math ---- */

struct generator {
	uint64_t run_id, state;
};

/* Each run has a new seed, which owes nothing to the one before. */
static uint64_t *generator_state(lua_State *lua)
{
	struct generator *g = lua_touserdata(lua, lua_upvalueindex(1));

	if (g->run_id != sandbox_run_id(lua)) {
		g->run_id = sandbox_run_id(lua);
		g->state = random_mix(clock_monotonic_ns()) ^ g->run_id;
	}
	return &g->state;
}

static int math_random(lua_State *lua)
{
	double unit = random_unit(generator_state(lua)), low, high;
	int n = lua_gettop(lua);

	if (n > 2)
		return luaL_error(lua, "wrong number of arguments");
	if (n == 0) {
		lua_pushnumber(lua, unit);
		return 1;
	}
	low = n == 2 ? trunc(luaL_checknumber(lua, 1)) : 1;
	high = trunc(luaL_checknumber(lua, n));
	luaL_argcheck(lua, low <= high, n, "interval is empty");
	lua_pushnumber(lua, floor(unit * (high - low + 1)) + low);
	return 1;
}

static int math_randomseed(lua_State *lua)
{
	*generator_state(lua) = (uint64_t)luaL_checkinteger(lua, 1);
	return 0;
}

static void open_math(lua_State *lua)
{
	push_library(lua, luaopen_math);
	memset(lua_newuserdata(lua, sizeof(struct generator)), 0,
	       sizeof(struct generator));
	lua_pushvalue(lua, -1);
	lua_pushcclosure(lua, math_random, 1);
	lua_setfield(lua, -3, "random");
	lua_pushcclosure(lua, math_randomseed, 1);
	lua_setfield(lua, -2, "randomseed");
}

void globals_open(lua_State *lua)
{
	int top = lua_gettop(lua);

	open_base(lua);
	open_string(lua);
	open_math(lua);
	push_library(lua, luaopen_table);
	push_library(lua, bit_open);
	push_library(lua, cjson_open);
	lua_setglobal(lua, "cjson");
	push_library(lua, cmsgpack_open);
	lua_setglobal(lua, "cmsgpack");
	push_library(lua, struct_open);
	lua_setglobal(lua, "struct");
	lua_settop(lua, top);
}
