/*
 * sandbox.c - see sandbox.h.
 *
 * Lua's hooks run only between instructions, and one instruction can take
 * minutes: a pattern that backtracks, a table whose keys collide. So a signal
 * enforces the time limit. The state may then be inconsistent, and is never
 * touched again: its blocks are on a list, and are freed without lua_close().
 */
#include "script/sandbox.h"

#include "base/err.h"
#include "base/memory_budget.h"
#include "script/libraries.h"
#include "script/support.h"

#include <setjmp.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

/* A state that has more than this part of the memory limit after a run, or
 * more than KEEP_MAX, is discarded. That also bounds the compiled scripts. */
#define KEEP_SHARE 4
#define KEEP_MAX ((size_t)16 << 20)

/* Blocks that are freed between two calls of sandbox_run.rest. */
#define BLOCKS_PER_PACE 4096u

/* What a block costs beyond its bytes, with malloc's own header. */
#define BLOCK_OVERHEAD 32U

/* Freed blocks of up to SPARE_SIZES steps are kept for reuse, SPARE_BYTES in
 * all. */
#define SPARE_STEP 16u
#define SPARE_SIZES 16u
#define SPARE_BYTES ((size_t)512 << 10)

struct block {
	LIST_ENTRY(block) link;
};

const bool built_with_lua = true;

struct sandbox {
	lua_CFunction open;
	lua_State *lua; /* NULL: the next run makes one */
	LIST_HEAD(, block) blocks;
	size_t memory;
	/* Of `blocks`, by size. Each begins with a pointer to the next. */
	void *spare[SPARE_SIZES + 1];
	size_t spare_bytes;
	struct scratch scratch;
	int environment, compiled; /* references in the registry */
	uint64_t run_id;
	struct sandbox_run *run;
	int failed;
	sigjmp_buf escape;
	volatile sig_atomic_t shielded, expired, ticked;
};

static struct sandbox *sandbox_of(lua_State *lua)
{
	void *s;

	lua_getallocf(lua, &s);
	return s;
}

static void set_shield(struct sandbox *s, bool on)
{
	atomic_signal_fence(memory_order_seq_cst);
	s->shielded = on;
	atomic_signal_fence(memory_order_seq_cst);
}

[[noreturn]] static void escape(struct sandbox *s)
{
	set_shield(s, true);
	siglongjmp(s->escape, 1);
}

/* The caller is shielded. */
static void take_tick(struct sandbox *s)
{
	s->ticked = false;
	if (s->expired)
		escape(s);
	if (s->failed == 0 && s->run->pace != NULL &&
	    (s->failed = s->run->pace(s->run->arg)) != 0)
		escape(s);
}

static void unshield(struct sandbox *s)
{
	if (s->ticked)
		take_tick(s);
	set_shield(s, false);
}

static void on_tick(void *arg, bool expired)
{
	struct sandbox *s = arg;

	s->expired |= expired;
	s->ticked = true;
	if (expired && s->run->alarm != NULL)
		*s->run->alarm = true;
	if (s->shielded)
		return;
	set_shield(s, true);
	unshield(s);
}

/* ---- memory ---- */

[[noreturn]] static void refuse_memory(struct sandbox *s)
{
	if (s->failed == 0)
		s->failed = err_set(KV_ETOOBIG,
				    "the script needs more than %zu MiB of "
				    "memory and was rolled back",
				    s->run->memory >> 20);
	escape(s);
}

static size_t cost(size_t size)
{
	return size != 0 ? size + BLOCK_OVERHEAD : 0;
}

static size_t steps(size_t size)
{
	return (size + SPARE_STEP - 1) / SPARE_STEP;
}

static void *reallocate(struct sandbox *s, void *data, size_t size)
{
	struct block *b = data != NULL ? (struct block *)data - 1 : NULL;
	struct block *moved = NULL;

	if (b != NULL)
		LIST_REMOVE(b, link);
	if (size != 0)
		moved = realloc(b, sizeof(*b) + size);
	if (moved == NULL)
		free(b);
	if (moved == NULL && size != 0)
		refuse_memory(s);
	if (moved == NULL)
		return NULL;
	LIST_INSERT_HEAD(&s->blocks, moved, link);
	return moved + 1;
}

static void *resize(struct sandbox *s, void *data, size_t old, size_t size)
{
	size_t max = s->run->memory, n;

	if (size > old && (size > max || s->memory + (size - old) > max))
		refuse_memory(s);
	s->memory += cost(size) - cost(old);
	n = steps(data != NULL ? old : size);
	if (data == NULL && n <= SPARE_SIZES && s->spare[n] != NULL) {
		data = s->spare[n];
		s->spare[n] = *(void **)data;
		s->spare_bytes -= cost(n * SPARE_STEP);
		return data;
	}
	if (!SANITIZED && data != NULL && size == 0 && n <= SPARE_SIZES &&
	    s->spare_bytes + cost(n * SPARE_STEP) <= SPARE_BYTES) {
		*(void **)data = s->spare[n];
		s->spare[n] = data;
		s->spare_bytes += cost(n * SPARE_STEP);
		return NULL;
	}
	return reallocate(s, data, SANITIZED ? size : steps(size) * SPARE_STEP);
}

/* It never fails, so a script cannot catch a lack of memory. */
static void *allocate(void *arg, void *data, size_t old, size_t size)
{
	struct sandbox *s = arg;
	bool shielded = s->shielded;

	set_shield(s, true);
	data = resize(s, data, old, size);
	if (!shielded)
		unshield(s);
	return data;
}

/* `run` may be NULL. */
static void discard_state(struct sandbox *s, const struct sandbox_run *run)
{
	struct block *b = LIST_FIRST(&s->blocks);

	for (unsigned n = 1; b != NULL; n++) {
		struct block *next = LIST_NEXT(b, link);

		free(b);
		b = next;
		if (n % BLOCKS_PER_PACE == 0 && run != NULL &&
		    run->rest != NULL)
			run->rest(run->arg);
	}
	LIST_INIT(&s->blocks);
	s->lua = NULL;
	s->memory = s->spare_bytes = 0;
	memset(s->spare, 0, sizeof(s->spare));
	s->scratch = (struct scratch){.owner = s};
}

struct scratch *scratch_begin(lua_State *lua)
{
	struct scratch *b = &sandbox_of(lua)->scratch;

	b->len = 0;
	return b;
}

void scratch_push(lua_State *lua, const struct scratch *b)
{
	lua_pushlstring(lua, b->len != 0 ? b->data : "", b->len);
}

void scratch_grow(struct scratch *b, size_t more)
{
	size_t cap = b->len + b->len / 2 + more + 256;

	b->data = allocate(b->owner, b->data, b->cap, cap);
	b->cap = cap;
}

/* ---- runs ---- */

struct sandbox *sandbox_new(lua_CFunction open)
{
	struct sandbox *s = calloc(1, sizeof(*s));

	if (s != NULL) {
		s->open = open;
		s->scratch.owner = s;
		s->shielded = true;
	}
	return s;
}

void sandbox_free(struct sandbox *s)
{
	if (s != NULL)
		discard_state(s, NULL);
	free(s);
}

size_t sandbox_memory(const struct sandbox *s)
{
	return s->memory;
}

static int open_state(lua_State *lua)
{
	struct sandbox *s = sandbox_of(lua);

#ifdef KV_LUA_STATIC
	long_strings_check(lua);
#endif
	globals_open(lua);
	if (s->open != NULL)
		s->open(lua);
	readonly_seal(lua);
	s->environment = luaL_ref(lua, LUA_REGISTRYINDEX);
	lua_newtable(lua);
	s->compiled = luaL_ref(lua, LUA_REGISTRYINDEX);
	return 0;
}

/* False: the state is not to be used again. */
__attribute__((noinline)) static bool call_lua(struct sandbox *s)
{
	int status = 0;

	unshield(s);
	if (s->lua == NULL) {
		s->lua = lua_newstate(allocate, s);
		status = lua_cpcall(s->lua, open_state, NULL);
	}
	if (status == 0)
		status = lua_cpcall(s->lua, s->run->fn, NULL);
	set_shield(s, true);
	if (status != 0 && s->failed == 0) {
		s->failed = err_set(KV_EDATA, "%s",
				    lua_type(s->lua, -1) == LUA_TSTRING
					    ? lua_tostring(s->lua, -1)
					    : "unknown error in a script");
		return false;
	}
	lua_settop(s->lua, 0);
	lua_sethook(s->lua, NULL, 0, 0);
	return true;
}

static bool enter(struct sandbox *s)
{
	if (sigsetjmp(s->escape, 0) != 0)
		return false;
	return call_lua(s);
}

int sandbox_run(struct sandbox *s, struct sandbox_run *run)
{
	bool intact;

	s->run = run;
	s->run_id++;
	s->expired = s->ticked = false;
	run->used_ns = 0;
	s->failed = watchdog_start(run->time, on_tick, s);
	if (s->failed != 0)
		return s->failed;
	intact = enter(s);
	run->used_ns = watchdog_stop();
	if (!intact && s->failed == 0)
		s->failed = err_set(
			KV_ETOOBIG,
			"the script ran for more than %llu ms and was rolled "
			"back; do less in one call",
			(unsigned long long)(run->time.ns / 1000000));
	if (!intact || s->memory > MIN(run->memory / KEEP_SHARE, KEEP_MAX))
		discard_state(s, run);
	return s->failed;
}

void *sandbox_arg(lua_State *lua)
{
	return sandbox_of(lua)->run->arg;
}

uint64_t sandbox_run_id(lua_State *lua)
{
	return sandbox_of(lua)->run_id;
}

void sandbox_shield(lua_State *lua)
{
	struct sandbox *s = sandbox_of(lua);

	if (s->failed != 0)
		escape(s);
	set_shield(s, true);
}

void sandbox_unshield(lua_State *lua)
{
	unshield(sandbox_of(lua));
}

void sandbox_poll(lua_State *lua)
{
	struct sandbox *s = sandbox_of(lua);

	if (s->ticked)
		take_tick(s);
}

static void on_instruction(lua_State *lua, lua_Debug *where)
{
	(void)where;
	escape(sandbox_of(lua));
}

/* Transactions pause often in some modes. A Lua error keeps the state and its
 * compiled scripts; only a script that catches the error loses them. */
void sandbox_abort(lua_State *lua, int code)
{
	struct sandbox *s = sandbox_of(lua);

	s->failed = code;
	if (lua != s->lua)
		escape(s);
	lua_sethook(lua, on_instruction, LUA_MASKCOUNT, 1);
	unshield(s);
	lua_settop(lua, 0);
	lua_pushnil(lua);
	lua_error(lua);
	escape(s);
}

/* ---- scripts ---- */

static bool compile(lua_State *lua, struct slice text)
{
	static const char name[] = "@" SANDBOX_CHUNK;
	int status;

	if (text.len != 0 && text.data[0] == LUA_SIGNATURE[0]) {
		lua_pushliteral(lua, SANDBOX_CHUNK ":1: bytecode is refused");
		return false;
	}
	/* The parser does not protect this string from the garbage collector
	 * (CVE-2025-49844). */
	lua_pushstring(lua, name);
	status = luaL_loadbuffer(lua, text.data, text.len, name);
	lua_remove(lua, -2);
	return status == 0;
}

bool sandbox_load(lua_State *lua, struct slice text)
{
	struct sandbox *s = sandbox_of(lua);
	int compiled = lua_gettop(lua) + 1, key = compiled + 1;
	bool loaded = true;

	if (text.len > SANDBOX_TEXT_MAX) {
		lua_pushfstring(lua, "a script has at most %d bytes",
				(int)SANDBOX_TEXT_MAX);
		return false;
	}
	lua_rawgeti(lua, LUA_REGISTRYINDEX, s->compiled);
	lua_pushlstring(lua, text.len != 0 ? text.data : "", text.len);
	lua_pushvalue(lua, key);
	lua_rawget(lua, compiled);
	if (lua_isnil(lua, -1) && (loaded = compile(lua, text))) {
		lua_rawgeti(lua, LUA_REGISTRYINDEX, s->environment);
		lua_setfenv(lua, -2);
		lua_pushvalue(lua, key);
		lua_pushvalue(lua, -2);
		lua_rawset(lua, compiled);
	}
	lua_replace(lua, compiled);
	lua_settop(lua, compiled);
	return loaded;
}

void sandbox_set_global(lua_State *lua, const char *name)
{
	lua_setfield(lua, LUA_GLOBALSINDEX, name);
}
