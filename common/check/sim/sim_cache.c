/*
 * sim_cache.c - a Redis client that caches the keys of the other clients.
 *
 * It reads them again and again on one connection. If a value differs from the
 * cached one, the invalidation must follow. After the storm, none is missing.
 */
#include "check/sim/sim_run_impl.h"

#include "check/sim/sim_impl.h"
#include "proto/resp/resp_reply.h"

#define STREAM 0xcac4e

static const char *const keys[SIM_CACHED] = {"k0", "k1", "b0", "t0"};

static void invalidate(struct sim_cache *c, const struct resp_reply *key)
{
	for (unsigned i = 0; i < SIM_CACHED; i++)
		if (key->null || slice_eq(key->text, slice_str(keys[i])))
			c->values[i] = (struct sim_cached){0};
}

static void take_value(struct sim_cache *c)
{
	const struct sim_op *op = c->read;
	struct sim_cached *v = &c->values[c->key];

	if (op == NULL || !op->done)
		return;
	c->read = NULL;
	if (op->code != 0)
		return;
	if (c->is_tracked)
		v->read = op;
	else if (v->read != NULL)
		v->is_stale |= !slice_eq(buf_slice(&v->read->text),
					 buf_slice(&op->text));
}

/* Its last element is a key or null. */
static void on_push(void *cache, struct slice push)
{
	struct resp_reply part = {0};

	take_value(cache);
	while (push.len != 0)
		push = slice_from(push,
				  (size_t)resp_reply_take_head(push, &part));
	invalidate(cache, &part);
}

static struct sim_op *send_words(struct sim_run *run, const char *const *words)
{
	return sim_command(run->net, run->cache.node, STREAM, words);
}

static void connect_anywhere(struct sim_run *run)
{
	run->cache = (struct sim_cache){.node = sim_any_node(run)};
	run->net->on_push = on_push;
	run->net->push_arg = &run->cache;
	send_words(run, (const char *[]){"HELLO", "3", NULL});
	send_words(run,
		   (const char *[]){"CLIENT", "TRACKING", "ON", "OPTIN", NULL});
}

/* Only a read for the cache is tracked: a second one could hide a fault. */
static void read_key(struct sim_run *run, unsigned key)
{
	bool is_cached = run->cache.values[key].read != NULL;

	sim_log(run->net, "cache %s %s on n%u", is_cached ? "checks" : "reads",
		keys[key], run->cache.node);
	send_words(run, (const char *[]){is_cached ? "READWRITE" : "READONLY",
					 NULL});
	if (!is_cached)
		send_words(run,
			   (const char *[]){"CLIENT", "CACHING", "YES", NULL});
	run->cache.key = key;
	run->cache.is_tracked = !is_cached;
	run->cache.read =
		send_words(run, (const char *[]){"GET", keys[key], NULL});
}

void sim_cache_step(struct sim_run *run)
{
	struct sim_cache *c = &run->cache;

	take_value(c);
	if (run->masterless || c->read != NULL || sim_run_draw(run, 32) != 0)
		return;
	if (!sim_is_connected(run->net, c->node, STREAM))
		connect_anywhere(run);
	read_key(run, (unsigned)sim_run_draw(run, SIM_CACHED));
}

bool sim_cache_finish(struct sim_run *run)
{
	struct sim_cache *c = &run->cache;

	take_value(c);
	if (!sim_is_connected(run->net, c->node, STREAM))
		return true;
	if (c->read == NULL && c->checked < SIM_CACHED)
		read_key(run, c->checked++);
	for (unsigned i = 0; i < SIM_CACHED; i++)
		if (c->values[i].is_stale)
			return false;
	if (c->read == NULL)
		sim_disconnect(run->net, c->node, STREAM);
	return false;
}
