/*
 * sim_pipelines.c - clients that pipeline, and the order of their requests.
 *
 * Each connection has a key of its own, of one kind, and sends writes and reads
 * of it in bursts. A write stores its position in the connection. So a read
 * must return the last write before it that is known to have taken effect, or a
 * write between the two whose outcome is unknown.
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"
#include "check/sim/sim_impl.h"
#include "script/support.h"
#include "txn/vector.h"

#include <stdcountof.h>
#include <stdio.h>

#define WORDS_MAX 8u
#define BURST_MAX 8u
#define PAUSE_US 500000u

/* In commands, K stands for the key and V for the value. */
struct sim_key_kind {
	const char *name;
	const char *write[WORDS_MAX], *read[WORDS_MAX]; /* empty: JSON */
	bool has_vector;
	bool has_companion; /* a write to another key, to be joined */
	unsigned in_multi;  /* how often a transaction repeats the write */
};

/* A masterless cluster has the first few. The last needs Lua. */
#define MASTERLESS_KINDS 3u

static const struct sim_key_kind kinds[] = {
	{.name = "JSON"},
	{"vector", .has_vector = true},
	{"string", .write = {"SET", "K", "V"}, .read = {"GET", "K"},
	 .has_companion = true},
	{"transaction", {"SET", "K", "V"}, {"GET", "K"}, .in_multi = 1},
	{"long transaction", {"SET", "K", "V"}, {"GET", "K"}, .in_multi = 64},
	{"hash", .write = {"HSET", "K", "f", "V"}, .read = {"HGET", "K", "f"}},
	{"sorted set", .write = {"ZADD", "K", "V", "m"},
	 .read = {"ZSCORE", "K", "m"}},
	{"blocking list", .write = {"LPUSH", "K", "V"},
	 .read = {"BLMOVE", "K", "K", "LEFT", "LEFT", "0.05"}},
	{"script",
	 .write = {"EVAL", "redis.call('set', KEYS[1], ARGV[1])", "1", "K",
		   "V"},
	 .read = {"EVAL", "return redis.call('get', KEYS[1])", "1", "K"}},
};

/* ---- requests ---- */

static struct sim_op *send_json(struct sim_net *net,
				const struct sim_pipeline *p, const char *value)
{
	char vector[VECTOR_NUMBER_BYTES];
	struct slice key = slice_str(p->key);
	struct change c = {.key = key};
	struct request req = {
		.op = OP_GET, .keys = &key, .nkeys = 1, .source.stream = p->id};

	if (value == NULL)
		return sim_submit(net, p->node, &req);
	c.value = slice_str(value);
	vector_put(vector, 0, (float)p->sent);
	c.vector = slice_of(vector, p->kind->has_vector ? sizeof(vector) : 0);
	req.op = OP_SET;
	req.changes = &c;
	req.nchanges = 1;
	return sim_submit(net, p->node, &req);
}

static struct sim_op *send_resp(struct sim_net *net,
				const struct sim_pipeline *p, const char *value)
{
	const char *const *form = value ? p->kind->write : p->kind->read;
	const char *words[WORDS_MAX] = {0};
	char companion[sizeof(p->key) + 1];

	for (size_t i = 0; form[i] != NULL; i++)
		words[i] = strcmp(form[i], "K") == 0   ? p->key
			   : strcmp(form[i], "V") == 0 ? value
						       : form[i];
	snprintf(companion, sizeof(companion), "%s+", p->key);
	if (value != NULL && p->kind->has_companion)
		(void)sim_command(
			net, p->node, p->id,
			(const char *[]){"SET", companion, value, NULL});
	if (value == NULL || p->kind->in_multi == 0)
		return sim_command(net, p->node, p->id, words);
	(void)sim_command(net, p->node, p->id, (const char *[]){"MULTI", NULL});
	for (unsigned i = 0; i < p->kind->in_multi; i++)
		(void)sim_command(net, p->node, p->id, words);
	return sim_command(net, p->node, p->id, (const char *[]){"EXEC", NULL});
}

static void send_one(struct sim_run *run, struct sim_pipeline *p, bool writes)
{
	char text[SIM_NAME_MAX], *value = writes ? text : NULL;

	snprintf(text, sizeof(text), "%u", ++p->sent);
	sim_log(run->net, "pipeline %s asks n%u: %s %u (%s)", p->key, p->node,
		writes ? "write" : "read", p->sent, p->kind->name);
	p->requests[p->sent].writes = writes;
	p->requests[p->sent].op = p->kind->write[0] == NULL
					  ? send_json(run->net, p, value)
					  : send_resp(run->net, p, value);
}

static void reconnect(struct sim_run *run, struct sim_pipeline *p)
{
	size_t n = run->masterless ? MASTERLESS_KINDS
				   : countof(kinds) - !built_with_lua;

	if (p->id != 0)
		sim_disconnect(run->net, p->node, p->id);
	*p = (struct sim_pipeline){0};
	p->id = ++run->load.serial;
	p->node = sim_any_node(run);
	p->kind = &kinds[sim_run_draw(run, n)];
	snprintf(p->key, sizeof(p->key), SIM_PIPELINE_PREFIX "%llu",
		 (unsigned long long)p->id);
}

/* ---- replies ---- */

static bool may_have_written(const struct sim_pipeline *p, uint64_t i)
{
	int code = p->requests[i].op->code;

	return p->requests[i].writes &&
	       (code == 0 || code == KV_EUNKNOWN || code == KV_EUNREACHABLE);
}

static void check_read(struct sim_run *run, struct sim_pipeline *p,
		       const struct sim_op *op)
{
	char text[SIM_NAME_MAX];
	uint64_t seen;

	snprintf(text, sizeof(text), "%.*s", (int)op->value.len,
		 op->found ? op->value.data : "");
	seen = strtoull(text, NULL, 10);
	if (seen < p->applied || seen >= p->checked ||
	    (op->found && (seen == 0 || !may_have_written(p, seen))))
		sim_break(run->net,
			  "requests of a connection to n%u took effect out of "
			  "order: read %u of %s returned '%s' after write %llu",
			  p->node, p->checked, p->key, text,
			  (unsigned long long)p->applied);
	else if (op->found && p->kind->has_vector &&
		 op->vector_first != (float)seen)
		sim_break(run->net, "n%u returned %s with the wrong vector",
			  p->node, p->key);
	p->applied = seen;
}

static void check_next(struct sim_run *run, struct sim_pipeline *p)
{
	const struct sim_op *op = p->requests[++p->checked].op;

	sim_log(run->net, "pipeline %s: %u %s %s", p->key, p->checked,
		err_name(op->code), op->message);
	if (op->code == KV_EDATA)
		sim_break(run->net, "n%u refused a valid request: %s", p->node,
			  op->message);
	if (op->code != 0)
		return;
	if (!p->requests[p->checked].writes) {
		check_read(run, p, op);
		return;
	}
	/* Only JSON replies have versions. */
	if (op->version < p->version)
		sim_break(run->net,
			  "requests of a connection to n%u took effect out of "
			  "order: write %u of %s has an older version",
			  p->node, p->checked, p->key);
	p->applied = p->checked;
	p->version = op->version;
}

bool sim_pipelines_check(struct sim_run *run)
{
	bool all = true;

	for (unsigned i = 0; i < SIM_PIPELINES; i++) {
		struct sim_pipeline *p = &run->pipelines[i];

		while (p->checked < p->sent &&
		       p->requests[p->checked + 1].op->done)
			check_next(run, p);
		all = all && p->checked == p->sent;
	}
	return all;
}

static void serve(struct sim_run *run, struct sim_pipeline *p)
{
	if (p->next_us > sim_now_us(run->net))
		return;
	if (p->id == 0 || p->sent + BURST_MAX > SIM_PIPELINE_MAX ||
	    !sim_is_connected(run->net, p->node, p->id)) {
		if (p->checked < p->sent)
			return;
		reconnect(run, p);
	}
	for (uint64_t n = 1 + sim_run_draw(run, BURST_MAX - 1); n != 0; n--)
		send_one(run, p, sim_run_draw(run, 3) != 0);
	send_one(run, p, false);
	/* Mostly soon, so that bursts overlap with retries of earlier ones. */
	p->next_us = sim_now_us(run->net) +
		     sim_run_draw(run, 1 + sim_run_draw(run, PAUSE_US));
}

void sim_pipelines_step(struct sim_run *run)
{
	(void)sim_pipelines_check(run);
	for (unsigned i = 0; i < SIM_PIPELINES; i++)
		serve(run, &run->pipelines[i]);
}
