/*
 * long_strings.c - makes Lua hash all bytes of a string.
 *
 * Lua 5.1 interns every string, and hashes at most 32 of its bytes. Documents
 * of one length that differ in a short ID then share a bucket, and a script
 * that reads them takes quadratic time. LuaJIT avoids that, but orders its
 * tables at random, so that cjson.encode() would no longer be repeatable.
 *
 * So the Makefile links Lua's archive with its luaS_newlstr() wrapped. The
 * hash is Lua's own without the stride, which gives tables the order that they
 * have in Redis. The structs are the beginnings of private ones of Lua 5.1.5,
 * the last release of 5.1. A shared Lua cannot be wrapped, and keeps its hash.
 */
#include "script/libraries.h"

#include <assert.h>
#include <string.h>

static_assert(LUA_VERSION_NUM == 501, "the layout of Lua's objects");

#define HASHED_WHOLE 31u /* by Lua itself */
#define WHITES 3u	 /* the collector's two colours, in `marks` */

struct lua_string {
	struct lua_string *next;
	unsigned char type, marks, keyword;
	unsigned hash;
	size_t len;
	alignas(8) char bytes[];
};

struct lua_globals {
	struct lua_string **buckets;
	unsigned strings;
	int nbuckets;
	lua_Alloc allocate;
	void *allocate_arg;
	unsigned char white; /* that of live objects */
};

struct lua_thread {
	void *next;
	unsigned char type, marks, status;
	void *top, *base;
	struct lua_globals *globals;
};

struct lua_string *lua_intern_sampled(
	lua_State *lua, const char *bytes,
	size_t len) __asm__("__real_luaS_newlstr");
struct lua_string *lua_intern(lua_State *lua, const char *bytes,
			      size_t len) __asm__("__wrap_luaS_newlstr");
void *luaM_realloc_(lua_State *lua, void *block, size_t old, size_t size);
void luaS_resize(lua_State *lua, int nbuckets);

struct lua_string *lua_intern(lua_State *lua, const char *bytes, size_t len)
{
	struct lua_globals *g = ((struct lua_thread *)lua)->globals;
	struct lua_string **bucket, *s;
	unsigned hash = (unsigned)len;

	if (len <= HASHED_WHOLE)
		return lua_intern_sampled(lua, bytes, len);
	for (size_t i = len; i-- > 0;)
		hash ^= (hash << 5) + (hash >> 2) + (unsigned char)bytes[i];
	bucket = &g->buckets[hash & ((unsigned)g->nbuckets - 1)];
	for (s = *bucket; s != NULL; s = s->next) {
		if (s->hash != hash || s->len != len ||
		    memcmp(s->bytes, bytes, len) != 0)
			continue;
		/* The sweep that is under way must not free it. */
		if (s->marks & ~g->white & WHITES)
			s->marks ^= WHITES;
		return s;
	}
	s = luaM_realloc_(lua, NULL, 0, sizeof(*s) + len + 1);
	*s = (struct lua_string){*bucket, LUA_TSTRING, g->white & WHITES,
				 0,	  hash,	       len};
	*(char *)mempcpy(s->bytes, bytes, len) = '\0';
	*bucket = s;
	if (++g->strings > (unsigned)g->nbuckets && g->nbuckets < 1 << 30)
		luaS_resize(lua, 2 * g->nbuckets);
	return s;
}

void long_strings_check(lua_State *lua)
{
	const struct lua_globals *g = ((struct lua_thread *)lua)->globals;
	const struct lua_string *s = lua_intern_sampled(lua, "check", 5);

	assert(g->allocate == lua_getallocf(lua, NULL));
	assert(s->type == LUA_TSTRING && s->len == 5 &&
	       strcmp(s->bytes, "check") == 0);
	assert((s->marks & WHITES) == (g->white & WHITES));
	assert(g->buckets[s->hash & ((unsigned)g->nbuckets - 1)] == s);
}
