/*
 * eval.h - one run of a script, for the files of this folder.
 */
#ifndef PROTO_RESP_SCRIPT_EVAL_H
#define PROTO_RESP_SCRIPT_EVAL_H

#include "proto/resp/resp_conn.h"
#include "proto/resp/script/cache.h"
#include "proto/resp/script/scripts.h"
#include "script/sandbox.h"

struct scripts {
	struct script_options options;
	/* By eval.is_long; or NULL. A run takes one out, because it may yield.
	 */
	struct sandbox *idle[2];
	size_t long_bytes; /* of the sandboxes of long runs */
	struct buf spare_reply;
	uint64_t log_second;
	unsigned log_lines; /* in that second */
	struct script_cache cache;
};

struct script {
	struct slice text;
	struct slice body; /* without the shebang */
	bool has_shebang, no_writes;
};

/* The sandbox's argument. */
struct eval {
	struct scripts *scripts;
	struct call *call;
	const struct script *script;
	size_t nkeys;
	bool read_only;
	bool may_be_long;
	bool is_long; /* it runs in a long transaction, and yields */
	struct sandbox *sandbox;
	size_t counted_bytes; /* of it, in scripts.long_bytes */
	struct buf reply;     /* of its last command */
	unsigned db;	      /* see SELECT */
	bool resp3;	      /* see redis.setresp() */
	size_t word_bytes;    /* that its commands have taken */
	bool aborted;
	bool ran; /* the reply is from a command, not a refusal */
	int error_line;
};

/* ---- scripts.c ---- */

/* NULL: out of memory, with err_text(). */
struct scripts *scripts_of(struct resp_shared *shared);

/* Empties the cache, and frees the idle sandboxes. */
void scripts_flush(struct scripts *scripts);

/* The limit on a script's memory, and separately on what it writes. */
size_t script_memory_max(const struct resp_shared *shared, bool is_long);

/* Whether other work should come before the next script. */
bool scripts_should_yield(const struct scripts *scripts);

/* sandbox_run() within the limits. */
int scripts_run(struct eval *e, lua_CFunction fn);

/* ---- eval.c; false: the error has been written, or the call has failed ----
 */

bool script_parse(struct call *c, struct slice text, struct script *script);
bool script_compile(struct call *c, const struct script *script);

/* The keys begin at word 3. */
void script_eval(struct call *c, const struct script *script, size_t nkeys,
		 bool read_only);

/* ---- redis_api.c ---- */

/* Sets the global variable redis. */
int redis_api_open(lua_State *lua);

/* ---- convert.c ---- */

/* Pushes the value of a reply that a command of this server has written. */
void script_push_reply(lua_State *lua, struct slice reply);

/* Pushes {name = text}. */
void script_push_field(lua_State *lua, const char *name, struct slice text);

/* Pushes the field of the table on top if it has that type, without
 * metamethods. */
bool script_get_field(lua_State *lua, const char *name, int type);

/* The string at that index. */
struct slice script_string(lua_State *lua, int index);

/* Appends the value on top to the call's reply. */
void script_write_result(lua_State *lua);

/* Appends a reply of one line; line ends in the text become spaces. */
void script_write_line(struct buf *out, char type, struct slice text);

#endif
