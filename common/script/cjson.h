/*
 * cjson.h - JSON for scripts, with the interface and messages of lua-cjson 2.1.
 *
 * That library cannot be used in the sandbox: it allocates outside Lua's limit,
 * exits when that fails, and overflows on large input (CVE-2022-24834).
 */
#ifndef SCRIPT_CJSON_H
#define SCRIPT_CJSON_H

#include "script/sandbox.h"

enum cjson_invalid { CJSON_REFUSE, CJSON_ALLOW, CJSON_AS_NULL };

struct cjson_settings {
	uint64_t run_id;
	int sparse_convert, sparse_ratio, sparse_safe;
	int encode_depth, decode_depth;
	int precision;
	int keep_buffer;		    /* has no effect */
	int encode_invalid, decode_invalid; /* enum cjson_invalid */
};

/* Both convert the value on top of the stack, and push the result. */
void cjson_encode(lua_State *lua, const struct cjson_settings *settings);
void cjson_decode(lua_State *lua, const struct cjson_settings *settings);

#endif
