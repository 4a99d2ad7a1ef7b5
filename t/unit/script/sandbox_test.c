/*
 * sandbox_test.c - what a script cannot do: reach the system, affect a later
 * script, or exceed a limit.
 */

#include <stdcountof.h>
#ifdef KV_NO_LUA
int main(void)
{
	return puts("1..1\nok 1 # skip built without Lua") == EOF;
}
#else
#include "test.h"

#include "base/err.h"
#include "script/sandbox.h"

#define AMPLE_MS 20000U
#define SHORT_MS 10U
#define MEMORY ((size_t)16 << 20)

static struct sandbox *sandbox;
static char result[256];
static int marks;
static volatile sig_atomic_t alarm_flag;

static int host_abort(lua_State *lua)
{
	sandbox_shield(lua);
	sandbox_abort(lua, KV_EUNAVAILABLE);
}

static int host_mark(lua_State *lua)
{
	sandbox_shield(lua);
	marks++;
	sandbox_unshield(lua);
	return 0;
}

static int host_wait(lua_State *lua)
{
	sandbox_shield(lua);
	while (!alarm_flag)
		continue;
	marks++;
	sandbox_unshield(lua);
	return 0;
}

static int open_host(lua_State *lua)
{
	lua_pushcfunction(lua, host_wait);
	sandbox_set_global(lua, "wait");
	lua_pushcfunction(lua, host_abort);
	sandbox_set_global(lua, "abort");
	lua_pushcfunction(lua, host_mark);
	sandbox_set_global(lua, "mark");
	return 0;
}

static int call_script(lua_State *lua)
{
	const char *text;

	if (sandbox_load(lua, *(struct slice *)sandbox_arg(lua)))
		lua_pcall(lua, 0, 1, 0);
	text = lua_tostring(lua, -1);
	snprintf(result, sizeof(result), "%s", text != NULL ? text : "?");
	return 0;
}

static int run(const char *script, uint64_t ms)
{
	struct slice text = slice_str(script);
	struct sandbox_run r = {
		.fn = call_script,
		.arg = &text,
		.time.ns = ms * 1000000,
		.memory = MEMORY,
	};

	if (sandbox == NULL)
		sandbox = sandbox_new(open_host);
	return sandbox_run(sandbox, &r);
}

/* The script's result or error message. */
static const char *eval(const char *script)
{
	CHECK_INT(run(script, AMPLE_MS), 0);
	return result;
}

static void expect_part(const char *script, const char *text, const char *part)
{
	if (strstr(text, part) == NULL)
		test_fail(__FILE__, __LINE__, "%s: '%s' lacks '%s'", script,
			  text, part);
}

static void refused(const char *script, const char *message)
{
	expect_part(script, eval(script), message);
}

static void stopped(const char *script, uint64_t ms, const char *message)
{
	int r = run(script, ms);

	expect_part(script, r == KV_ETOOBIG ? err_text() : result, message);
	CHECK_STR(eval("return ('x'):upper()"), "X");
}

static void the_system_and_bytecode_are_out_of_reach(void)
{
	static const char *const names[] = {
		"os",	   "io",       "debug",	     "package",	 "require",
		"load",	   "loadfile", "loadstring", "dofile",	 "print",
		"getfenv", "setfenv",  "module",     "newproxy",
	};
	char script[64];

	for (size_t i = 0; i < countof(names); i++) {
		snprintf(script, sizeof(script), "return %s", names[i]);
		refused(script, "nonexistent global variable");
	}
	CHECK_STR(eval("return type(string.dump) .. type(('').dump)"),
		  "nilnil");
	refused("\033Lua", "bytecode");
}

static void shared_tables_cannot_be_changed(void)
{
	static const char *const scripts[] = {
		"x = 1",
		"string = 1",
		"_G.x = 1",
		"string.len = 1",
		"coroutine.x = 1",
		"rawset(_G, 'x', 1)",
		"rawset(math, 'pi', 3)",
		"table.insert(table, 1)",
		"setmetatable(bit, nil)",
		"getmetatable('').__index = {}",
		"getmetatable(cjson).__index = {}",
		"rawset(getmetatable(''), '__index', {})",
		"coroutine.wrap(function() x = 1 end)()",
	};

	for (size_t i = 0; i < countof(scripts); i++)
		refused(scripts[i], "Attempt to modify a readonly table");
	refused("return getmetatable('').__index.len", "attempt to index");
	refused("collectgarbage('stop')", "invalid option");
	refused("collectgarbage('setpause', 0)", "invalid option");
}

static void settings_and_seeds_last_for_one_run(void)
{
	char seeded[sizeof(result)];

	CHECK_STR(eval("cjson.encode_number_precision(2)"
		       "return cjson.encode(1/3)"),
		  "0.33");
	CHECK_STR(eval("return cjson.encode(1/3)"), "0.33333333333333");
	eval("math.randomseed(7) return math.random()");
	memcpy(seeded, result, sizeof(seeded));
	CHECK_STR(eval("math.randomseed(7) return math.random()"), seeded);
	eval("math.randomseed(7)");
	CHECK(strcmp(eval("return math.random()"), seeded) != 0);
}

static void the_time_limit_reaches_into_libraries(void)
{
	static const char *const scripts[] = {
		"while true do end",
		"while true do pcall(function() while true do end end) end",
		"coroutine.wrap(function() while true do end end)()",
		"xpcall(error, function() while true do end end)",
		"while true do mark() end",
		"('a'):rep(300):find('.-.-.-.-.-.-.-.-b')",
		"('a'):rep(300):gsub('a*a*a*a*a*a*a*b', '')",
		"('a'):rep(2e6):find(('a'):rep(1e6) .. 'b', 1, true)",
		"string.rep('', 2^31 - 1)",
		"table.insert({}, -2^31 + 1, 0)",
	};

	for (size_t i = 0; i < countof(scripts); i++)
		stopped(scripts[i], SHORT_MS, "ran for more than 10 ms");
}

#define SHARED_TREE \
	"local t = ('x'):rep(999) for i = 1, 15 do t = {t, t, t} end "

static void the_memory_limit_reaches_into_libraries(void)
{
	static const char *const scripts[] = {
		"local s = 'x' while true do s = s .. s end",
		"while true do pcall(string.rep, ('x'):rep(999), 2^30) end",
		"local t while true do t = {t} end",
		SHARED_TREE "cjson.encode(t)",
		SHARED_TREE "cmsgpack.pack(t)",
		("local s, t = ('x'):rep(1e6), {} "
		 "for i = 1, 99 do t[i] = s end table.concat(t)"),
		"cjson.decode('[' .. ('[],'):rep(1e6) .. '1]')",
	};

	for (size_t i = 0; i < countof(scripts); i++)
		stopped(scripts[i], AMPLE_MS, "more than 16 MiB");
	CHECK(sandbox_memory(sandbox) < MEMORY / 16);
}

static void recursion_ends_in_an_error(void)
{
	refused("local function f() return 1 + f() end f()", "stack overflow");
	refused("local function f() ('x'):gsub('x', f) end f()",
		"C stack overflow");
	refused("local function f() coroutine.wrap(f)() end f()",
		"user_script");
	refused("('a'):rep(3e5):match(('a?'):rep(3e5))", "pattern too complex");
	refused("cjson.decode_max_depth(1e6) cjson.decode(('['):rep(1e6))",
		"too many nested");
	refused("local t = {} t[1] = t cjson.encode(t)", "excessive nesting");
	refused("cmsgpack.unpack(('\\145'):rep(1e6))", "nested too deeply");
}

static void extreme_arguments_are_harmless(void)
{
	refused("unpack({}, 0, 2^31 - 1)", "too many results");
	refused("unpack({}, -2^31, 2^31 - 1)", "too many results");
	CHECK_STR(eval("return select('#', unpack({}, 2^31 - 1, 2^31 - 1))"),
		  "1");
	CHECK_STR(eval("return bit.tohex(255, -2^31)"), "000000FF");
	refused("struct.pack('>I2147483648', 1)", "integral size overflow");
	refused("struct.unpack('bc0', '\\255x')", "data string too short");
	refused("struct.unpack('b', 'x', 2^40)", "data string too short");
	refused("cmsgpack.unpack(('\\1'):rep(1e4))", "too many return values");
	refused("cmsgpack.unpack('\\221\\255\\255\\255\\255')",
		"Missing bytes");
}

static void an_abort_cannot_be_caught(void)
{
	static const char *const scripts[] = {
		"abort() mark()",
		"pcall(abort) mark()",
		"pcall(abort) while true do end",
		"xpcall(abort, mark) mark()",
		"coroutine.wrap(function() pcall(abort) mark() end)() mark()",
	};

	marks = 0;
	for (size_t i = 0; i < countof(scripts); i++)
		CHECK_INT(run(scripts[i], AMPLE_MS), KV_EUNAVAILABLE);
	CHECK_INT(marks, 0);
	eval("mark()");
	CHECK_INT(marks, 1);
}

static void the_alarm_tells_shielded_code_of_the_time_limit(void)
{
	struct slice text = slice_str("wait() mark()");
	struct sandbox_run r = {
		.fn = call_script,
		.arg = &text,
		.time.ns = 1,
		.memory = MEMORY,
		.alarm = &alarm_flag,
	};

	eval("return 1");
	marks = 0;
	CHECK_INT(sandbox_run(sandbox, &r), KV_ETOOBIG);
	CHECK_INT(marks, 1);
}

static void an_abort_keeps_the_compiled_scripts(void)
{
	CHECK_INT(run("abort()", AMPLE_MS), KV_EUNAVAILABLE);
	CHECK(sandbox_memory(sandbox) != 0);
	CHECK_STR(eval("return 1"), "1");
}

TEST_MAIN(T(the_system_and_bytecode_are_out_of_reach),
	  T(shared_tables_cannot_be_changed),
	  T(settings_and_seeds_last_for_one_run),
	  T(the_time_limit_reaches_into_libraries),
	  T(the_memory_limit_reaches_into_libraries),
	  T(recursion_ends_in_an_error), T(extreme_arguments_are_harmless),
	  T(the_alarm_tells_shielded_code_of_the_time_limit),
	  T(an_abort_cannot_be_caught), T(an_abort_keeps_the_compiled_scripts))
#endif
