/*
 * readonly.c - keeps scripts from changing what they share.
 *
 * Lua has no read-only tables. A script sees an empty proxy for each shared
 * table, and the functions that bypass a metatable refuse proxies.
 */
#include "script/libraries.h"

static int refuse_change(lua_State *lua)
{
	return luaL_error(lua, "Attempt to modify a readonly table");
}

static int refuse_unknown(lua_State *lua)
{
	const char *name = lua_tostring(lua, 2);

	return luaL_error(
		lua,
		"Script attempted to access nonexistent global variable '%s'",
		name != NULL ? name : "?");
}

/* For a function that changes its first argument. */
static int guard_change(lua_State *lua)
{
	if (luaL_getmetafield(lua, 1, "__newindex")) {
		if (lua_tocfunction(lua, -1) == refuse_change)
			return refuse_change(lua);
		lua_pop(lua, 1);
	}
	return globals_call_guarded(lua);
}

/* Replaces the table on top by a proxy. getmetatable() of that returns the
 * value at `mask`. */
static void make_proxy(lua_State *lua, int mask)
{
	lua_newtable(lua);
	lua_createtable(lua, 0, 3);
	lua_pushvalue(lua, -3);
	lua_setfield(lua, -2, "__index");
	lua_pushcfunction(lua, refuse_change);
	lua_setfield(lua, -2, "__newindex");
	lua_pushvalue(lua, mask);
	lua_setfield(lua, -2, "__metatable");
	lua_setmetatable(lua, -2);
	lua_replace(lua, -2);
}

/* table.remove() and table.sort() do nothing to an empty table. */
static void guard_functions(lua_State *lua)
{
	lua_pushvalue(lua, LUA_GLOBALSINDEX);
	globals_guard(lua, "rawset", guard_change);
	globals_guard(lua, "setmetatable", guard_change);
	lua_getglobal(lua, "table");
	globals_guard(lua, "insert", guard_change);
	lua_pop(lua, 2);
}

static void seal_libraries(lua_State *lua, int mask)
{
	lua_pushnil(lua);
	while (lua_next(lua, LUA_GLOBALSINDEX)) {
		if (lua_istable(lua, -1)) {
			make_proxy(lua, mask);
			lua_pushvalue(lua, -2);
			lua_pushvalue(lua, -2);
			lua_rawset(lua, LUA_GLOBALSINDEX);
		}
		lua_pop(lua, 1);
	}
}

void readonly_seal(lua_State *lua)
{
	int mask = lua_gettop(lua) + 1;

	guard_functions(lua);
	lua_pushboolean(lua, false);
	lua_newtable(lua);
	make_proxy(lua, mask);
	lua_replace(lua, mask);
	seal_libraries(lua, mask);

	lua_pushliteral(lua, "");
	lua_getmetatable(lua, -1);
	lua_pushvalue(lua, mask);
	lua_setfield(lua, -2, "__metatable");
	lua_settop(lua, mask);

	lua_createtable(lua, 0, 1);
	lua_pushcfunction(lua, refuse_unknown);
	lua_setfield(lua, -2, "__index");
	lua_setmetatable(lua, LUA_GLOBALSINDEX);

	lua_pushvalue(lua, LUA_GLOBALSINDEX);
	make_proxy(lua, mask);
	lua_pushvalue(lua, -1);
	lua_setglobal(lua, "_G");
	lua_replace(lua, mask);
}
