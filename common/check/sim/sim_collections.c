/*
 * sim_collections.c - a client of a Raft cluster that grows, shrinks, replaces
 * and deletes a hash, in one seed of seven. It also edits a chunked string.
 *
 * Most of its commands are scripts that first check the hash against its
 * length. The others are long transactions in a run with short steps. The
 * audit compares the subkeys of all nodes with the log. At the end the hash is
 * deleted, and no subkey may remain.
 */
#include "check/sim/sim_run_impl.h"

#include "check/sim/sim_impl.h"
#include "script/support.h"
#include "txn/typed.h"

#include <stdcountof.h>
#include <stdio.h>

#define KEY "hash:0"
#define COPY "hash:1"
#define STRING "hash:2"
#define FIELDS 70u /* more than a packed hash has */

/* Two values of 700 bytes fit in a packed collection. */
static const char script[] =
	"local key, what, n = KEYS[1], ARGV[1], tonumber(ARGV[2])\n"
	"if #redis.call('hvals', key) ~= redis.call('hlen', key) then\n"
	"  return redis.error_reply('the hash has lost elements')\n"
	"end\n"
	"if what == 'replace' or what == 'delete' then\n"
	"  redis.call('del', key, KEYS[2], KEYS[3])\n"
	"end\n"
	"local s = redis.call('get', KEYS[3]) or ''\n"
	"if s:sub(1, 8) ~= s:sub(-8) then\n"
	"  return redis.error_reply('the string is torn')\n"
	"end\n"
	"for _, at in ipairs{math.max(#s + 700, 17000), 0} do\n"
	"  redis.call('setrange', KEYS[3], at, ('%08d'):format(n))\n"
	"end\n"
	"for i = n, what == 'delete' and 0 or n + 2 do\n"
	"  if what == 'shrink' then redis.call('hdel', key, i % 8)\n"
	"  else redis.call('hset', key, i % 8, n .. ('.'):rep(700)) end\n"
	"end";

static void ask(struct sim_run *run, const char *what)
{
	char serial[SIM_NAME_MAX];
	unsigned node = sim_any_node(run);

	snprintf(serial, sizeof(serial), "%llu",
		 (unsigned long long)++run->load.serial);
	sim_log(run->net, "hash client asks n%u: %s", node, what);
	run->hash_op =
		sim_command(run->net, node, 0,
			    (const char *[]){"EVAL", script, "3", KEY, COPY,
					     STRING, what, serial, NULL});
}

static void ask_long(struct sim_run *run)
{
	char names[FIELDS][SIM_NAME_MAX];
	const char *fill[2 + 2 * FIELDS + 1] = {"HSET", KEY};
	const char *const *commands[] = {
		fill,
		(const char *[]){"COPY", KEY, COPY, "REPLACE", NULL},
		(const char *[]){"COPY", COPY, KEY, "REPLACE", NULL},
		(const char *[]){"HVALS", KEY, NULL},
	};
	uint64_t which = sim_run_draw(run, countof(commands));
	unsigned node = sim_any_node(run);

	for (unsigned i = 0; i < FIELDS; i++) {
		snprintf(names[i], sizeof(names[i]), "%u", i);
		fill[2 + 2 * i] = fill[3 + 2 * i] = names[i];
	}
	sim_log(run->net, "hash client asks n%u: %s", node, commands[which][0]);
	run->hash_op = sim_command(run->net, node, 0, commands[which]);
}

static bool is_idle(struct sim_run *run)
{
	const struct sim_op *op = run->hash_op;

	if (op != NULL && op->done && op->code == KV_EDATA)
		sim_break(run->net, "asking n%u: %s", op->node, op->message);
	return op == NULL || op->done;
}

void sim_collections_step(struct sim_run *run)
{
	static const char *const choices[] = {"grow", "grow", "shrink",
					      "replace", "delete"};

	if (!run->net->options.collections || !is_idle(run) ||
	    sim_run_draw(run, 20) != 0)
		return;
	if (sim_run_draw(run, 2) == 0 || !built_with_lua)
		ask_long(run);
	else
		ask(run, choices[sim_run_draw(run, countof(choices))]);
}

bool sim_collections_finish(struct sim_run *run)
{
	const struct sim_model *m = &run->net->model;
	bool has_head = false, has_subkeys = false;

	if (!run->net->options.collections || m->unknown)
		return true;
	if (!is_idle(run))
		return false;
	for (size_t i = 0; i < m->nlive; i++) {
		struct slice key = buf_slice(&m->live[i].key);

		if (m->live[i].hash == 0)
			continue;
		has_head =
			has_head || slice_has_prefix(key, slice_str("hash:"));
		has_subkeys = has_subkeys || key_generation(key) != 0;
	}
	if (has_head && sim_run_draw(run, 20) == 0)
		run->hash_op =
			sim_command(run->net, sim_any_node(run), 0,
				    (const char *[]){"DEL", KEY, COPY, STRING,
						     SIM_STREAM, NULL});
	return !has_head && !has_subkeys;
}
