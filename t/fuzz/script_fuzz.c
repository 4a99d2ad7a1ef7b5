/*
 * script_fuzz.c - the decoders that scripts apply to stored or sent data:
 * cmsgpack, cjson and struct. What one decodes must encode and decode again.
 */
#include "script/sandbox.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char script[] =
	"local input = ...\n"
	"local ok, offset, value = pcall(cmsgpack.unpack_one, input)\n"
	"if ok then cmsgpack.unpack(cmsgpack.pack(value)) end\n"
	"pcall(cmsgpack.unpack, input)\n"
	"cjson.encode_invalid_numbers(true)\n"
	"ok, value = pcall(cjson.decode, input)\n"
	"if ok then cjson.decode(cjson.encode(value)) end\n"
	"pcall(function()\n"
	"  struct.pack(input, struct.unpack(input, input))\n"
	"  struct.size(input)\n"
	"end)\n";

static int decode(lua_State *lua)
{
	const struct slice *input = sandbox_arg(lua);

	if (!sandbox_load(lua, slice_str(script)))
		abort();
	lua_pushlstring(lua, input->data, input->len);
	/* A table that was a key at the depth limit is packed as nil. */
	if (lua_pcall(lua, 1, 0, 0) != 0 &&
	    strstr(lua_tostring(lua, -1), "table index is nil") == NULL)
		abort();
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct sandbox *sandbox;
	struct slice input = slice_of((const char *)data, size);
	struct sandbox_run run = {
		.fn = decode,
		.arg = &input,
		.time.ns = UINT64_C(10000000000),
		.memory = (size_t)64 << 20,
	};

	if (sandbox == NULL)
		sandbox = sandbox_new(NULL);
	if (sandbox == NULL || sandbox_run(sandbox, &run) != 0)
		abort();
	return 0;
}
