/*
 * struct.c - binary records for scripts, with the formats of Lua's struct
 * library; kv-lua(7) lists them.
 */
#include "script/libraries.h"

#include <ctype.h>
#include <endian.h>
#include <limits.h>

#define INTEGER_BYTES_MAX 32U
#define ALIGN_DEFAULT 8U

struct format {
	lua_State *lua;
	const char *at;
	bool big_endian;
	size_t align_max;
	/* The current field: i (signed), I (unsigned), f, d, x, c or s. */
	char kind;
	size_t size; /* 0: it depends on the data */
};

static struct format format_of(lua_State *lua)
{
	return (struct format){
		.lua = lua,
		.at = luaL_checkstring(lua, 1),
		.big_endian = BYTE_ORDER == BIG_ENDIAN,
		.align_max = 1,
	};
}

static size_t take_count(struct format *f, size_t absent)
{
	uint64_t n = 0;

	if (!isdigit((unsigned char)*f->at))
		return absent;
	while (isdigit((unsigned char)*f->at)) {
		n = n * 10 + (uint64_t)(*f->at++ - '0');
		if (n > INT_MAX)
			luaL_error(f->lua, "integral size overflow");
	}
	return n;
}

static void take_control(struct format *f, char c)
{
	if (c == '<' || c == '>' || c == '=') {
		f->big_endian = c == '=' ? BYTE_ORDER == BIG_ENDIAN : c == '>';
	} else if (c == '!') {
		f->align_max = take_count(f, ALIGN_DEFAULT);
		if (f->align_max == 0 || f->align_max & (f->align_max - 1))
			luaL_error(f->lua, "alignment %d is not a power of 2",
				   (int)f->align_max);
	} else if (c != ' ') {
		luaL_argerror(f->lua, 1,
			      lua_pushfstring(f->lua,
					      "invalid format option '%c'", c));
	}
}

/* False at the end of the format. */
static bool next_field(struct format *f)
{
	static const char letters[] = "bBhHlLTiIfdxcs";
	static const char kinds[] = "iIiIiIIiIfdxcs";
	static const unsigned char sizes[] = {1, 1, 2, 2, 8, 8, 8,
					      4, 4, 4, 8, 1, 1, 0};
	const char *letter;

	while ((letter = strchr(letters, *f->at)) == NULL)
		take_control(f, *f->at++);
	if (*letter == '\0')
		return false;
	f->at++;
	f->kind = kinds[letter - letters];
	f->size = sizes[letter - letters];
	if (strchr("iIc", *letter) != NULL)
		f->size = take_count(f, f->size);
	if (f->kind != 'c' && f->size > INTEGER_BYTES_MAX)
		luaL_error(f->lua,
			   "integral size %d is larger than limit of %d",
			   (int)f->size, (int)INTEGER_BYTES_MAX);
	return true;
}

/* Bytes before the field if `offset` bytes precede it. */
static size_t padding(const struct format *f, size_t offset)
{
	size_t align = f->size < f->align_max ? f->size : f->align_max;

	if (align == 0 || f->kind == 'c')
		return 0;
	return (align - (offset & (align - 1))) & (align - 1);
}

/* Where byte i of a number is, counted from the least significant. */
static size_t place(const struct format *f, size_t i)
{
	return f->big_endian ? f->size - 1 - i : i;
}

union number_bits {
	float single;
	uint32_t single_bits;
	double wide;
	uint64_t bits;
};

static uint64_t to_bits(const struct format *f, double n)
{
	if (f->kind == 'f')
		return (union number_bits){.single = (float)n}.single_bits;
	if (f->kind == 'd')
		return (union number_bits){.wide = n}.bits;
	if (n >= 0 && n < 0x1p64)
		return (uint64_t)n;
	return (uint64_t)(n < 0 && n > (double)INT64_MIN ? (int64_t)n
							 : INT64_MIN);
}

static double from_bits(const struct format *f, uint64_t bits)
{
	uint64_t sign;

	if (f->kind == 'f')
		return (union number_bits){.single_bits = (uint32_t)bits}
			.single;
	if (f->kind == 'd')
		return (union number_bits){.bits = bits}.wide;
	if (f->kind == 'I' || f->size == 0)
		return (double)bits;
	sign = (uint64_t)1 << (f->size < 8 ? 8 * f->size - 1 : 63);
	return (double)(int64_t)((bits ^ sign) - sign);
}

static void pack_number(struct format *f, struct scratch *out, int arg)
{
	uint64_t bits = to_bits(f, luaL_checknumber(f->lua, arg));
	unsigned char bytes[INTEGER_BYTES_MAX];

	for (size_t i = 0; i < f->size; i++, bits >>= 8)
		bytes[place(f, i)] = (unsigned char)bits;
	scratch_add(out, bytes, f->size);
}

static void pack_string(struct format *f, struct scratch *out, int arg)
{
	size_t len;
	const char *text = luaL_checklstring(f->lua, arg, &len);

	luaL_argcheck(f->lua, len >= f->size, arg, "string too short");
	scratch_add(out, text, f->size != 0 ? f->size : len + (f->kind == 's'));
}

static int pack(lua_State *lua)
{
	struct format f = format_of(lua);
	struct scratch *out = scratch_begin(lua);
	int arg = 2;

	while (next_field(&f)) {
		for (size_t n = padding(&f, out->len); n != 0; n--)
			scratch_add_byte(out, 0);
		if (f.kind == 'x')
			scratch_add_byte(out, 0);
		else if (f.kind == 'c' || f.kind == 's')
			pack_string(&f, out, arg++);
		else
			pack_number(&f, out, arg++);
	}
	scratch_push(lua, out);
	return 1;
}

/* Of "c0": the number before it, which is popped. */
static size_t take_length(lua_State *lua)
{
	double n;

	if (lua_gettop(lua) == 2 || !lua_isnumber(lua, -1))
		luaL_error(lua, "format 'c0' needs a previous size");
	n = lua_tonumber(lua, -1);
	lua_pop(lua, 1);
	return n >= 0 && n < INT_MAX ? (size_t)n : SIZE_MAX;
}

/* Pushes the field that `data` begins with, and returns its size. */
static size_t unpack_field(struct format *f, struct slice data)
{
	size_t size = f->size;
	uint64_t bits = 0;

	if (f->kind == 'c' && size == 0)
		size = take_length(f->lua);
	luaL_argcheck(f->lua, size <= data.len, 2, "data string too short");
	if (f->kind == 's') {
		size = strnlen(data.data, data.len);
		if (size == data.len)
			luaL_error(f->lua, "unfinished string in data");
		lua_pushlstring(f->lua, data.data, size++);
	} else if (f->kind == 'c') {
		lua_pushlstring(f->lua, data.data, size);
	} else if (f->kind != 'x') {
		for (size_t i = size; i-- != 0;)
			bits = bits << 8 |
			       (unsigned char)data.data[place(f, i)];
		lua_pushnumber(f->lua, from_bits(f, bits));
	}
	return size;
}

static int unpack(lua_State *lua)
{
	struct format f = format_of(lua);
	size_t len, at;
	const char *data = luaL_checklstring(lua, 2, &len);
	lua_Integer first = luaL_optinteger(lua, 3, 1);

	luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
	at = (size_t)first - 1;
	lua_settop(lua, 2);
	while (next_field(&f)) {
		at += padding(&f, at);
		luaL_argcheck(lua, at <= len, 2, "data string too short");
		luaL_checkstack(lua, 4, "too many results");
		at += unpack_field(&f, slice_of(data + at, len - at));
	}
	lua_pushnumber(lua, (double)at + 1);
	return lua_gettop(lua) - 2;
}

static int size(lua_State *lua)
{
	struct format f = format_of(lua);
	size_t total = 0;

	while (next_field(&f)) {
		luaL_argcheck(lua, f.kind != 's', 1,
			      "option 's' has no fixed size");
		luaL_argcheck(lua, f.kind != 'c' || f.size != 0, 1,
			      "option 'c0' has no fixed size");
		total += padding(&f, total) + f.size;
	}
	lua_pushnumber(lua, (double)total);
	return 1;
}

int struct_open(lua_State *lua)
{
	static const luaL_Reg functions[] = {
		{"pack", pack},
		{"unpack", unpack},
		{"size", size},
		{NULL, NULL},
	};

	lua_newtable(lua);
	luaL_register(lua, NULL, functions);
	return 1;
}
