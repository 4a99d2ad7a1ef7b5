/*
 * timings.c - see timings.h.
 */
#include "serve/loop/timings.h"

#include "base/clock.h"

#include <string.h>

#define US UINT64_C(1000)
#define MS UINT64_C(1000000)

const uint64_t histogram_bounds_ns[HISTOGRAM_BOUNDS] = {
	25 * US,   50 * US,  100 * US,	250 * US,  500 * US,  1 * MS,
	2500 * US, 5 * MS,   10 * MS,	25 * MS,   50 * MS,   100 * MS,
	250 * MS,  500 * MS, 1000 * MS, 2500 * MS, 5000 * MS, 10000 * MS,
};

/* There is one writer: no need to lock the bus. */
static void add(_Atomic uint64_t *sum, uint64_t n)
{
	atomic_store_explicit(
		sum, atomic_load_explicit(sum, memory_order_relaxed) + n,
		memory_order_relaxed);
}

void histogram_add(struct histogram *h, uint64_t ns, uint64_t n)
{
	unsigned i = 0;

	while (i < HISTOGRAM_BOUNDS && ns > histogram_bounds_ns[i])
		i++;
	add(&h->counts[i], n);
	add(&h->sum_ns, ns * n);
}

void histogram_collect(struct histogram_sum *sum, const struct histogram *h)
{
	for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++) {
		uint64_t n = atomic_load_explicit(&h->counts[i],
						  memory_order_relaxed);

		sum->counts[i] += n;
		sum->count += n;
	}
	sum->ns += atomic_load_explicit(&h->sum_ns, memory_order_relaxed);
}

static void raise_to(_Atomic uint64_t *max, uint64_t n)
{
	if (n > atomic_load_explicit(max, memory_order_relaxed))
		atomic_store_explicit(max, n, memory_order_relaxed);
}

/* A later period compares greater, so it replaces what its slot had. */
void iterations_note(struct iterations *it, uint64_t took_ms, uint64_t now_ms)
{
	uint64_t period = now_ms / ITERATION_SLOT_MS;

	raise_to(&it->max_ms, took_ms);
	raise_to(&it->slots[period % ITERATION_SLOTS],
		 period << 32 | (uint32_t)took_ms);
}

uint64_t iterations_recent_ms(const struct iterations *it, uint64_t now_ms)
{
	uint64_t period = now_ms / ITERATION_SLOT_MS, max = 0;

	for (unsigned i = 0; i < ITERATION_SLOTS; i++) {
		uint64_t slot = atomic_load(&it->slots[i]);

		if ((slot >> 32) + ITERATION_SLOTS > period &&
		    (uint32_t)slot > max)
			max = (uint32_t)slot;
	}
	return max;
}

void timings_init(struct timings *t)
{
	*t = (struct timings){.stale = true};
}

void timings_tick(struct timings *t)
{
	uint64_t now = clock_monotonic_ns();

	while (t->nwhich != 0) {
		unsigned kind = t->which[--t->nwhich];

		histogram_add(&t->kinds[kind], now - t->now_ns,
			      t->answered[kind]);
		t->answered[kind] = 0;
	}
	t->now_ns = now;
	t->stale = false;
}

void timings_rest(struct timings *t)
{
	if (t->nwhich != 0)
		timings_tick(t);
	t->stale = true;
}

static void note(struct timings *t, unsigned char kind)
{
	if (t->answered[kind]++ == 0)
		t->which[t->nwhich++] = kind;
}

void timings_note(struct timings *t, const struct feed *feed)
{
	if (feed->kinds == NULL) {
		note(t, (unsigned char)feed->request.op);
		return;
	}
	for (unsigned i = 0; i < feed->count; i++)
		note(t, feed->kinds[i]);
}

void timings_begin(const struct timings *t, const struct feed *feed,
		   struct timed *timed)
{
	timed->began_ns = t->now_ns;
	timed->session = NULL;
	timed->n = feed->kinds != NULL ? feed->count : 1;
	if (feed->kinds != NULL)
		memcpy(timed->kinds, feed->kinds, timed->n);
	else
		timed->kinds[0] = (unsigned char)feed->request.op;
}

void timings_end(struct timings *t, const struct timed *timed, size_t told)
{
	if (timed->slow.session != NULL)
		t->slow_end(timed, told);
	timings_wake(t);
	if (t->now_ns - timed->began_ns >= SLOWEST_MIN_NS && timed->n != 0 &&
	    timed->session != NULL)
		t->slowest(timed, t->now_ns - timed->began_ns);
	for (unsigned i = 0; i < timed->n; i++) {
		if (timed->began_ns == t->now_ns)
			note(t, timed->kinds[i]);
		else
			histogram_add(&t->kinds[timed->kinds[i]],
				      t->now_ns - timed->began_ns, 1);
	}
}
