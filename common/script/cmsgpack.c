/*
 * cmsgpack.c - MessagePack for scripts, with the interface and messages of
 * lua-cmsgpack, which Debian does not have.
 */
#include "script/libraries.h"

#include <float.h>
#include <math.h>

/* Deeper tables are packed as nil, which also ends cycles. */
#define PACK_DEPTH_MAX 16
#define UNPACK_DEPTH_MAX 1000

/* First bytes. Those with a width are followed by the wider ones. */
enum {
	MP_FIXMAP = 0x80,
	MP_FIXARRAY = 0x90,
	MP_FIXSTR = 0xa0,
	MP_NIL = 0xc0,
	MP_FALSE = 0xc2,
	MP_TRUE = 0xc3,
	MP_BIN8 = 0xc4,
	MP_FLOAT = 0xca,
	MP_DOUBLE = 0xcb,
	MP_UINT8 = 0xcc,
	MP_INT8 = 0xd0,
	MP_STR8 = 0xd9,
	MP_ARRAY16 = 0xdc,
	MP_MAP16 = 0xde,
	MP_NEGATIVE = 0xe0,
};

union single_bits {
	float value;
	uint32_t bits;
};

union double_bits {
	double value;
	uint64_t bits;
};

/* ---- packing ---- */

static void put(struct scratch *out, unsigned type, uint64_t n, unsigned bytes)
{
	scratch_add_byte(out, type);
	while (bytes-- != 0)
		scratch_add_byte(out, (unsigned)(n >> 8 * bytes));
}

/* The narrowest of the types from `type` on, which has `bytes` bytes, that
 * holds `magnitude`. */
static void put_narrowest(struct scratch *out, unsigned type, unsigned bytes,
			  uint64_t n, uint64_t magnitude)
{
	for (; bytes < 8 && magnitude >> 8 * bytes != 0; bytes *= 2)
		type++;
	put(out, type, n, bytes);
}

static void put_integer(struct scratch *out, int64_t n)
{
	uint64_t bits = (uint64_t)n;

	if (n >= -32 && n < 128)
		scratch_add_byte(out, (unsigned)bits);
	else if (n > 0)
		put_narrowest(out, MP_UINT8, 1, bits, bits);
	else
		put_narrowest(out, MP_INT8, 1, bits, ~bits << 1);
}

static void put_number(struct scratch *out, double n)
{
	if (n >= (double)INT64_MIN && n < -(double)INT64_MIN && n == floor(n))
		put_integer(out, (int64_t)n);
	else if (isinf(n) || (fabs(n) <= FLT_MAX && (double)(float)n == n))
		put(out, MP_FLOAT, (union single_bits){(float)n}.bits, 4);
	else
		put(out, MP_DOUBLE, (union double_bits){n}.bits, 8);
}

static void put_string(lua_State *lua, struct scratch *out)
{
	size_t len;
	const char *text = lua_tolstring(lua, -1, &len);

	if (len < 32)
		scratch_add_byte(out, MP_FIXSTR | (unsigned)len);
	else
		put_narrowest(out, MP_STR8, 1, len, len);
	scratch_add(out, text, len);
}

/* Counts the entries of the table on top. True if its keys are 1 to *n. */
static bool is_array(lua_State *lua, unsigned *n)
{
	double max = 0;

	lua_pushnil(lua);
	for (*n = 0; lua_next(lua, -2); ++*n) {
		double key = lua_type(lua, -2) == LUA_TNUMBER
				     ? lua_tonumber(lua, -2)
				     : 0;

		max = key >= 1 && key == floor(key) ? fmax(max, key) : INFINITY;
		lua_pop(lua, 1);
	}
	return max == *n;
}

static void put_value(lua_State *lua, struct scratch *out, int depth);

static void put_table(lua_State *lua, struct scratch *out, int depth)
{
	unsigned n;
	bool array;

	luaL_checkstack(lua, 4, "in cmsgpack.pack");
	array = is_array(lua, &n);
	if (n < 16)
		scratch_add_byte(out, (array ? MP_FIXARRAY : MP_FIXMAP) | n);
	else
		put_narrowest(out, array ? MP_ARRAY16 : MP_MAP16, 2, n, n);
	if (array) {
		for (unsigned i = 1; i <= n; i++) {
			lua_rawgeti(lua, -1, (int)i);
			put_value(lua, out, depth);
		}
		return;
	}
	lua_pushnil(lua);
	while (lua_next(lua, -2)) {
		lua_pushvalue(lua, -2);
		put_value(lua, out, depth);
		put_value(lua, out, depth);
	}
}

/* Pops the value. */
static void put_value(lua_State *lua, struct scratch *out, int depth)
{
	int type = lua_type(lua, -1);

	if (type == LUA_TSTRING)
		put_string(lua, out);
	else if (type == LUA_TNUMBER)
		put_number(out, lua_tonumber(lua, -1));
	else if (type == LUA_TBOOLEAN)
		scratch_add_byte(out,
				 lua_toboolean(lua, -1) ? MP_TRUE : MP_FALSE);
	else if (type == LUA_TTABLE && depth < PACK_DEPTH_MAX)
		put_table(lua, out, depth + 1);
	else
		scratch_add_byte(out, MP_NIL);
	lua_pop(lua, 1);
}

static int pack(lua_State *lua)
{
	struct scratch *out = scratch_begin(lua);
	int n = lua_gettop(lua);

	if (n == 0)
		return luaL_argerror(lua, 0, "MessagePack pack needs input.");
	for (int i = 1; i <= n; i++) {
		lua_pushvalue(lua, i);
		put_value(lua, out, 0);
	}
	scratch_push(lua, out);
	return 1;
}

/* ---- unpacking ---- */

struct reader {
	lua_State *lua;
	const char *at;
	size_t left;
};

static const char *take_bytes(struct reader *r, uint64_t n)
{
	if (n > r->left)
		luaL_error(r->lua, "Missing bytes in input.");
	r->at += n;
	r->left -= n;
	return r->at - n;
}

static uint64_t take_unsigned(struct reader *r, unsigned bytes)
{
	const char *at = take_bytes(r, bytes);
	uint64_t n = 0;

	for (unsigned i = 0; i < bytes; i++)
		n = n << 8 | (unsigned char)at[i];
	return n;
}

static double take_signed(struct reader *r, unsigned bytes)
{
	uint64_t sign = (uint64_t)1 << (8 * bytes - 1);

	return (double)(int64_t)((take_unsigned(r, bytes) ^ sign) - sign);
}

static double take_float(struct reader *r, bool wide)
{
	uint64_t bits = take_unsigned(r, wide ? 8 : 4);
	union double_bits as_double = {.bits = bits};
	union single_bits as_single = {.bits = (uint32_t)bits};

	return wide ? as_double.value : as_single.value;
}

static void take_string(struct reader *r, uint64_t len)
{
	lua_pushlstring(r->lua, take_bytes(r, len), len);
}

static void take_value(struct reader *r, int depth);

/* The count is not trusted: the table grows as its elements arrive. */
static void take_table(struct reader *r, uint64_t n, bool is_map, int depth)
{
	if (depth == UNPACK_DEPTH_MAX)
		luaL_error(r->lua, "Input is nested too deeply.");
	lua_newtable(r->lua);
	for (uint64_t i = 1; i <= n; i++) {
		if (is_map)
			take_value(r, depth + 1);
		else
			lua_pushnumber(r->lua, (double)i);
		take_value(r, depth + 1);
		lua_rawset(r->lua, -3);
	}
}

/* A value whose first byte is only its type. */
static void take_typed(struct reader *r, unsigned type, int depth)
{
	lua_State *lua = r->lua;

	if (type == MP_NIL)
		lua_pushnil(lua);
	else if (type == MP_FALSE || type == MP_TRUE)
		lua_pushboolean(lua, type == MP_TRUE);
	else if (type == MP_FLOAT || type == MP_DOUBLE)
		lua_pushnumber(lua, take_float(r, type == MP_DOUBLE));
	else if (type - MP_UINT8 < 4)
		lua_pushnumber(
			lua, (double)take_unsigned(r, 1U << (type - MP_UINT8)));
	else if (type - MP_INT8 < 4)
		lua_pushnumber(lua, take_signed(r, 1U << (type - MP_INT8)));
	else if (type - MP_STR8 < 3)
		take_string(r, take_unsigned(r, 1U << (type - MP_STR8)));
	else if (type - MP_BIN8 < 3)
		take_string(r, take_unsigned(r, 1U << (type - MP_BIN8)));
	else if (type >= MP_ARRAY16)
		take_table(r, take_unsigned(r, type % 2 == 0 ? 2 : 4),
			   type >= MP_MAP16, depth);
	else
		luaL_error(lua, "Bad data format in input.");
}

static void take_value(struct reader *r, int depth)
{
	unsigned type = (unsigned)take_unsigned(r, 1);

	luaL_checkstack(r->lua, 4,
			"too many return values at once; use unpack_one or "
			"unpack_limit instead.");
	if (type < MP_FIXMAP)
		lua_pushnumber(r->lua, type);
	else if (type >= MP_NEGATIVE)
		lua_pushnumber(r->lua, (int)type - 256);
	else if (type < MP_FIXSTR)
		take_table(r, type & 15, type < MP_FIXARRAY, depth);
	else if (type < MP_NIL)
		take_string(r, type & 31);
	else
		take_typed(r, type, depth);
}

/* Returns the values from `offset` on. Unless all are wanted, the offset of the
 * next one comes first, or -1 at the end. */
static int unpack_some(lua_State *lua, lua_Integer limit, lua_Integer offset)
{
	struct reader r = {.lua = lua};
	size_t len;
	bool all = limit == 0 && offset == 0;
	int n = 0;

	r.at = luaL_checklstring(lua, 1, &len);
	r.left = len;
	if (offset < 0 || limit < 0)
		return luaL_error(lua,
				  "Invalid request to unpack with offset of %f "
				  "and limit of %f.",
				  (double)offset, (double)limit);
	if ((size_t)offset > len)
		return luaL_error(
			lua, "Start offset %f greater than input length %f.",
			(double)offset, (double)len);
	take_bytes(&r, (size_t)offset);
	lua_settop(lua, 1);
	for (; r.left != 0 && (all || n < limit); n++)
		take_value(&r, 0);
	if (all)
		return n;
	lua_pushnumber(lua, r.left != 0 ? (double)(len - r.left) : -1);
	lua_replace(lua, 1);
	return n + 1;
}

static int unpack(lua_State *lua)
{
	return unpack_some(lua, 0, 0);
}

static int unpack_one(lua_State *lua)
{
	return unpack_some(lua, 1, luaL_optinteger(lua, 2, 0));
}

static int unpack_limit(lua_State *lua)
{
	return unpack_some(lua, luaL_checkinteger(lua, 2),
			   luaL_optinteger(lua, 3, 0));
}

int cmsgpack_open(lua_State *lua)
{
	static const luaL_Reg functions[] = {
		{"pack", pack},
		{"unpack", unpack},
		{"unpack_one", unpack_one},
		{"unpack_limit", unpack_limit},
		{NULL, NULL},
	};

	lua_newtable(lua);
	luaL_register(lua, NULL, functions);
	return 1;
}
