/*
 * memory_guard.c - see memory_guard.h.
 */
#include "serve/loop/memory_guard.h"

#include "base/clock.h"
#include "serve/loop/committer.h"
#include "serve/loop/threads.h"
#include "serve/os/memory.h"
#include "store/memory.h"

#define TICK_MS 100u

/* A trim takes time in proportion to the free blocks of a page or more, and it
 * locks the heap, so another thread could not do it without stopping the loop.
 * Frequent trims keep each one short. A slow one defers the next, so that they
 * take at most one part in TRIM_DUTY of the loop's time. */
#define TRIM_MS 1000u
#define TRIM_DUTY 200u

#define LOG_MS 10000u

bool memory_guard_update(const struct hub *hub)
{
	memory_set(hub->memory, MEMORY_BUFFERS,
		   budget_requests(hub->budget) + budget_replies(hub->budget));
	if (hub->store != NULL)
		store_report_memory(hub->store);
	(void)memory_is_exceeded(hub->memory);
	return hub->store != NULL && store_refuses_keys(hub->store);
}

static void trim(struct memory_guard *g, uint64_t now)
{
	uint64_t since = now - g->trimmed_ms, began;

	if ((since < TRIM_MS && !g->hub->memory->exceeded) ||
	    since * 1000000 < g->trim_ns * TRIM_DUTY)
		return;
	began = clock_monotonic_ns();
	allocator_trim();
	g->trim_ns = clock_monotonic_ns() - began;
	g->trimmed_ms = now;
}

static void log_change(struct memory_guard *g, bool refuses, uint64_t now)
{
	if (refuses == g->refuses ||
	    (g->logged_ms != 0 && now - g->logged_ms < LOG_MS))
		return;
	g->refuses = refuses;
	g->logged_ms = now;
	g->log(g->log_arg,
	       refuses ? "memory is nearly exhausted, and new keys are "
			 "refused: delete keys or raise --max-memory"
		       : "new keys are accepted again");
}

/* History gives way to keys and to the search index, before either is refused.
 */
static bool is_under_pressure(const struct memory_budget *m)
{
	size_t data =
		memory_get(m, MEMORY_KEYS) + memory_get(m, MEMORY_EXPIRIES) +
		memory_get(m, MEMORY_SEARCH) + memory_get(m, MEMORY_HISTORY);

	return m->exceeded || data > memory_data_max(m) - m->limit / 16;
}

static void on_tick(uv_timer_t *timer)
{
	struct memory_guard *g = timer->data;
	uint64_t now = uv_now(timer->loop);
	struct store *store = g->hub->store;
	bool refuses;

	trim(g, now);
	gate_enter(&g->hub->threads->gate);
	if (store != NULL)
		store_trim_memory(store);
	refuses = memory_guard_update(g->hub);
	if (store != NULL && (refuses || is_under_pressure(g->hub->memory)))
		store_shed_history(store);
	gate_leave(&g->hub->threads->gate);
	log_change(g, refuses, now);
}

void memory_guard_start(struct memory_guard *g, struct hub *hub,
			void (*log)(void *arg, const char *line), void *arg)
{
	*g = (struct memory_guard){.hub = hub, .log = log, .log_arg = arg};
	uv_timer_init(hub->loop, &g->timer);
	g->timer.data = g;
	uv_timer_start(&g->timer, on_tick, 0, TICK_MS);
}

void memory_guard_rest(struct memory_guard *g, bool rests)
{
	unsigned ms = rests ? RESTING_TICK_MS : TICK_MS;

	uv_timer_start(&g->timer, on_tick, ms, ms);
}

void memory_guard_stop(struct memory_guard *g)
{
	uv_close((uv_handle_t *)&g->timer, NULL);
}
