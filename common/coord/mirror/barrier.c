/*
 * barrier.c - see barrier.h.
 */
#include "coord/mirror/barrier.h"

#include "base/clock.h"

#include <sys/param.h>

#define NS_PER_MS UINT64_C(1000000)

/* The pause is this many times as long as the request took. It has a limit,
 * because an outage says nothing about the cost. */
#define PAUSE_FACTOR 3u
#define PAUSE_MAX_NS (500 * NS_PER_MS)

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct barrier *b = arg;
	uint64_t now = clock_monotonic_ns();
	uint64_t took = now - b->sent_ns;

	(void)req;
	b->is_out = false;
	b->next_ns = now + MIN(PAUSE_FACTOR * took, PAUSE_MAX_NS);
	b->fn(b->arg, b->sent, reply);
	b->events->wake(b->events->arg, 0);
}

uint64_t barrier_want(struct barrier *b)
{
	b->wanted = b->sent + 1;
	b->events->wake(b->events->arg, 0);
	return b->wanted;
}

void barrier_resume(struct barrier *b)
{
	const struct request req = {.op = OP_PING, .wants_position = true};
	uint64_t now;

	if (b->is_out || b->wanted <= b->sent)
		return;
	now = clock_monotonic_ns();
	if (now < b->next_ns) {
		b->events->wake(b->events->arg,
				(b->next_ns - now) / NS_PER_MS + 1);
		return;
	}
	b->sent++;
	b->sent_ns = now;
	b->is_out = true;
	coord_submit(b->upstream, &req, on_reply, b);
}
