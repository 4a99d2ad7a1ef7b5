/*
 * scripts.c - the state that a server's scripts share, and their limits.
 *
 * A script blocks the event loop, and with it a leader's heartbeats. One script
 * gets half the election timeout. Once the scripts of an iteration have used a
 * slice, further ones wait for the next iteration. Those that cannot wait share
 * what is left of a slice plus one script's time.
 */
#include "proto/resp/script/eval.h"

#include "base/clock.h"
#include "txn/interrupt.h"

#include <sys/param.h>

#define TIME_MAX_MS 1000U
#define SLICE_MAX_MS 20U
#define MEMORY_MAX ((size_t)64 << 20)
#define REPLY_KEEP ((size_t)64 << 10)
#define NS_PER_MS UINT64_C(1000000)

static _Thread_local struct {
	bool counted;
	uint64_t spent_ns; /* of short scripts, only their CPU time */
	uint64_t elapsed_ns;
} iteration;

struct scripts *scripts_of(struct resp_shared *shared)
{
	struct scripts *s = shared->first->scripts;

	if (s != NULL)
		return s;
	s = calloc(1, sizeof(*s));
	if (s != NULL)
		s->sandbox = sandbox_new(redis_api_open);
	if (s == NULL || s->sandbox == NULL) {
		free(s);
		err_set(KV_ENOMEM, "out of memory for scripts");
		return NULL;
	}
	script_cache_init(&s->cache);
	shared->first->scripts = s;
	return s;
}

int scripts_configure(struct resp_shared *shared,
		      const struct script_options *options)
{
	struct scripts *s = scripts_of(shared);

	if (s == NULL)
		return KV_ENOMEM;
	s->options = *options;
	return 0;
}

void scripts_free(struct scripts *scripts)
{
	if (scripts == NULL)
		return;
	script_cache_clear(&scripts->cache);
	sandbox_free(scripts->sandbox);
	buf_release(&scripts->reply);
	free(scripts);
}

struct script_stats scripts_stats(const struct resp_shared *shared)
{
	const struct scripts *s = shared->first->scripts;

	if (s == NULL)
		return (struct script_stats){0};
	return (struct script_stats){
		.cached = s->cache.count,
		.cache_bytes = s->cache.lru[SCRIPT_EVALUATED].bytes +
			       s->cache.lru[SCRIPT_LOADED].bytes,
		.lua_bytes = sandbox_memory(s->sandbox),
	};
}

size_t script_memory_max(const struct resp_shared *shared)
{
	return shared->max != 0 ? MIN(shared->max, MEMORY_MAX) : MEMORY_MAX;
}

static uint64_t time_max_ns(const struct scripts *s)
{
	unsigned ms = s->options.election_ms / 2;

	return (ms != 0 ? MIN(ms, TIME_MAX_MS) : TIME_MAX_MS) * NS_PER_MS;
}

static uint64_t slice_ns(const struct scripts *s)
{
	return MIN(time_max_ns(s) / 4, SLICE_MAX_MS * NS_PER_MS);
}

void scripts_end_iteration(void)
{
	iteration.counted = true;
	iteration.spent_ns = iteration.elapsed_ns = 0;
}

bool scripts_should_yield(const struct scripts *scripts)
{
	return iteration.spent_ns >= slice_ns(scripts);
}

/* On a busy machine, many short scripts could outlast the election timeout. */
static uint64_t charged_ns(const struct scripts *s)
{
	return s->options.election_ms != 0 && scripts_should_yield(s)
		       ? MAX(iteration.spent_ns, iteration.elapsed_ns)
		       : iteration.spent_ns;
}

int scripts_run(struct eval *e, lua_CFunction fn)
{
	struct scripts *s = e->scripts;
	uint64_t budget = time_max_ns(s) + slice_ns(s);
	uint64_t charged = charged_ns(s), began = clock_monotonic_ns();
	struct sandbox_run run = {
		.fn = fn,
		.arg = e,
		.alarm = &txn_interrupt,
		.memory = script_memory_max(e->call->conn->shared),
	};
	int r;

	if (charged >= budget)
		return err_set(KV_ETOOBIG,
			       "consecutive scripts ran for more than %llu ms, "
			       "and this one was not started; try again with "
			       "fewer in one transaction",
			       (unsigned long long)(budget / NS_PER_MS));
	run.time_ns = MIN(time_max_ns(s), budget - charged);
	r = sandbox_run(s->sandbox, &run);
	txn_interrupt = false;
	if (iteration.counted) {
		iteration.spent_ns += run.used_ns;
		iteration.elapsed_ns += clock_monotonic_ns() - began;
	}
	buf_clear(&s->reply);
	buf_trim(&s->reply, REPLY_KEEP);
	return r;
}
