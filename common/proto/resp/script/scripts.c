/*
 * scripts.c - the state that a server's scripts share, and their limits.
 *
 * A script starts in place. If it is slow or meets a limit there, it starts
 * over as a long transaction (exec/long_txn.h), which yields at the watchdog's
 * ticks.
 *
 * Masterless clusters and Ceph have none. There a script blocks the event loop,
 * so it gets half the election timeout at most.
 *
 * Once the scripts of an iteration have used a slice, further ones wait for the
 * next. Those that cannot wait share what is left of a slice plus one script's
 * time.
 */
#include "proto/resp/script/eval.h"

#include "base/clock.h"
#include "txn/pace.h"

#include <sys/param.h>

#define TIME_MAX_MS 1000U
#define SLICE_MAX_MS 20U
#define MEMORY_MAX ((size_t)64 << 20)
#define LONG_MEMORY_MAX ((size_t)512 << 20)
#define REPLY_KEEP ((size_t)64 << 10)
#define NS_PER_MS UINT64_C(1000000)

static thread_local struct {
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
	if (s == NULL) {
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

void scripts_flush(struct scripts *scripts)
{
	script_cache_clear(&scripts->cache);
	for (int i = 0; i < 2; i++) {
		sandbox_free(scripts->idle[i]);
		scripts->idle[i] = NULL;
	}
}

void scripts_free(struct scripts *scripts)
{
	if (scripts == NULL)
		return;
	scripts_flush(scripts);
	buf_release(&scripts->spare_reply);
	free(scripts);
}

static size_t memory_of(const struct sandbox *sandbox)
{
	return sandbox != NULL ? sandbox_memory(sandbox) : 0;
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
		.lua_bytes = memory_of(s->idle[0]) + memory_of(s->idle[1]) +
			     s->long_bytes,
	};
}

size_t script_memory_max(const struct resp_shared *shared, bool is_long)
{
	size_t max = is_long ? LONG_MEMORY_MAX : MEMORY_MAX;

	return shared->max != 0 ? MIN(shared->max, max) : max;
}

static uint64_t timeout_ns(const struct scripts *s)
{
	unsigned ms = s->options.timeout_ms;

	return (ms != 0 ? ms : SCRIPT_TIMEOUT_MS) * NS_PER_MS;
}

/* In place. */
static uint64_t time_max_ns(const struct scripts *s)
{
	unsigned ms = s->options.election_ms / 2;

	return MIN((ms != 0 ? MIN(ms, TIME_MAX_MS) : TIME_MAX_MS) * NS_PER_MS,
		   timeout_ns(s));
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

static int pace(void *arg)
{
	struct txn *t = ((struct eval *)arg)->call->txn;

	return txn_pace(t, PACE_UNITS) ? t->failed : 0;
}

static int run_in_place(struct eval *e, struct sandbox_run *run)
{
	struct scripts *s = e->scripts;
	uint64_t budget = time_max_ns(s) + slice_ns(s);
	uint64_t charged = charged_ns(s), began = clock_monotonic_ns();
	int r;

	if (charged >= budget)
		return err_set(KV_ETOOBIG,
			       "consecutive scripts ran for more than %llu ms, "
			       "and this one was not started; try again with "
			       "fewer in one transaction",
			       (unsigned long long)(budget / NS_PER_MS));
	run->time.ns = MIN(time_max_ns(s), budget - charged);
	run->pace = e->may_be_long ? pace : NULL;
	r = sandbox_run(e->sandbox, run);
	if (iteration.counted) {
		iteration.spent_ns += run->used_ns;
		iteration.elapsed_ns += clock_monotonic_ns() - began;
	}
	return r;
}

static void count_bytes(struct eval *e, size_t bytes)
{
	e->scripts->long_bytes += bytes - e->counted_bytes;
	e->counted_bytes = bytes;
}

/* Long runs share their memory limit. After KV_ENOMEM, one runs again alone. */
static int pace_long(void *arg)
{
	struct eval *e = arg;
	size_t max = script_memory_max(e->call->conn->shared, true);

	count_bytes(e, sandbox_memory(e->sandbox));
	if (e->scripts->long_bytes > MAX(max, e->counted_bytes))
		return err_set(KV_ENOMEM,
			       "the running scripts need more than %zu MiB of "
			       "memory; this one was rolled back",
			       max >> 20);
	return pace(e);
}

static void rest(void *arg)
{
	(void)arg;
	(void)coroutine_spend(PROGRESS_STEP);
}

/* Its thread has run nothing but this attempt of the transaction. */
static int run_long(struct eval *e, struct sandbox_run *run)
{
	int r;

	run->time = (struct watchdog_limit){timeout_ns(e->scripts), true};
	run->pace = pace_long;
	run->rest = rest;
	r = sandbox_run(e->sandbox, run);
	count_bytes(e, 0);
	return r;
}

int scripts_run(struct eval *e, lua_CFunction fn)
{
	struct scripts *s = e->scripts;
	struct sandbox **idle = &s->idle[e->is_long];
	struct sandbox_run run = {
		.fn = fn,
		.arg = e,
		.alarm = &txn_interrupt,
		.memory = script_memory_max(e->call->conn->shared, e->is_long),
	};
	int r;

	e->sandbox = *idle != NULL ? *idle : sandbox_new(redis_api_open);
	if (e->sandbox == NULL)
		return err_set(KV_ENOMEM, "out of memory for scripts");
	*idle = NULL;
	e->reply = s->spare_reply;
	buf_init(&s->spare_reply);
	r = e->is_long ? run_long(e, &run) : run_in_place(e, &run);
	txn_interrupt = false;
	sandbox_free(*idle);
	*idle = e->sandbox;
	buf_clear(&e->reply);
	buf_trim(&e->reply, REPLY_KEEP);
	buf_release(&s->spare_reply);
	s->spare_reply = e->reply;
	return r;
}
