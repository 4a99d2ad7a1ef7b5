/*
 * sandbox.h - a Lua 5.1 state for scripts that are not trusted.
 *
 * A script has no files and no bytecode, and cannot change what a later one
 * sees. Its run time and memory are limited. At a limit the sandbox jumps out
 * of whatever is running, even the middle of a library function, and discards
 * the state. So a C function that Lua calls must own no resource but Lua's
 * memory, and must be shielded while it uses anything else.
 *
 * Threads: one at a time.
 */
#ifndef SCRIPT_SANDBOX_H
#define SCRIPT_SANDBOX_H

#include "base/slice.h"
#include "script/watchdog.h"

#include <signal.h>
#include <stdint.h>

#ifdef KV_NO_LUA
typedef struct lua_State lua_State;
typedef int (*lua_CFunction)(lua_State *lua);
#else
#include <lauxlib.h>
#include <lua.h>
#endif

/* What error messages call a script. */
#define SANDBOX_CHUNK "user_script"

/* The longest text of a script. */
#define SANDBOX_TEXT_MAX ((size_t)1 << 20)

struct sandbox;

struct sandbox_run {
	lua_CFunction fn;
	void *arg;
	struct watchdog_limit time;
	/* Called with `arg` every few milliseconds, outside shields, and
	 * perhaps in a signal handler. It may block. An error code ends the
	 * run. May be NULL. */
	int (*pace)(void *arg);
	void (*rest)(void *arg);      /* the same, while the state is freed */
	size_t memory;		      /* of the whole state, with its garbage */
	volatile sig_atomic_t *alarm; /* set at the time limit; may be NULL */
	uint64_t used_ns;	      /* the result */
};

/* `open` may add globals to each new state, whose tables then become read-only;
 * it may be NULL. NULL: out of memory. */
struct sandbox *sandbox_new(lua_CFunction open);
void sandbox_free(struct sandbox *s); /* NULL is allowed */

size_t sandbox_memory(const struct sandbox *s);

/* Calls run.fn. Returns 0, or with err_text(): KV_ETOOBIG at a limit,
 * KV_ENOMEM, KV_EDATA if run.fn itself raises a Lua error, or the code given to
 * sandbox_abort(). */
int sandbox_run(struct sandbox *s, struct sandbox_run *run);

/* ---- during a run ---- */

void *sandbox_arg(lua_State *lua);

/* Pushes the script's function, which is compiled only once. False: it has
 * pushed an error message. */
bool sandbox_load(lua_State *lua, struct slice text);

/* Pops a value into a global variable, which the caller sets for each run. */
void sandbox_set_global(lua_State *lua, const char *name);

/* Ends the run with an error code; the script cannot catch that. */
[[noreturn]] void sandbox_abort(lua_State *lua, int code);

/* Between these two, the time limit and `pace` take effect only in
 * sandbox_poll(). Calls that allocate in Lua may still end the run. They do not
 * nest, and no Lua error may be raised in between. */
void sandbox_shield(lua_State *lua);
void sandbox_unshield(lua_State *lua);
void sandbox_poll(lua_State *lua);

/* ---- for the libraries in this folder ---- */

/* A buffer that counts as Lua's memory. A state has one, so its user must not
 * run Lua code. */
struct scratch {
	struct sandbox *owner;
	char *data;
	size_t len, cap;
};

/* Returns it empty. */
struct scratch *scratch_begin(lua_State *lua);
void scratch_grow(struct scratch *b, size_t more);

static inline void scratch_add(struct scratch *b, const void *data, size_t len)
{
	if (len >= b->cap - b->len)
		scratch_grow(b, len);
	memcpy(b->data + b->len, data, len);
	b->len += len;
}

static inline void scratch_add_byte(struct scratch *b, unsigned byte)
{
	scratch_add(b, &(unsigned char){(unsigned char)byte}, 1);
}

void scratch_push(lua_State *lua, const struct scratch *b);

/* Differs from run to run; libraries reset their settings when it changes. */
uint64_t sandbox_run_id(lua_State *lua);

#endif
