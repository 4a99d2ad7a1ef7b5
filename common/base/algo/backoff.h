/*
 * backoff.h - pauses between retries that double up to a limit.
 *
 *	struct backoff pause = {.next_ms = 10, .max_ms = 160};
 *
 *	while (attempt() != 0)
 *		poll(NULL, 0, (int)backoff_next(&pause));
 */
#ifndef BASE_BACKOFF_H
#define BASE_BACKOFF_H

struct backoff {
	unsigned next_ms, max_ms;
};

static inline unsigned backoff_next(struct backoff *b)
{
	unsigned ms = b->next_ms;

	b->next_ms = ms < b->max_ms / 2 ? 2 * ms : b->max_ms;
	return ms;
}

#endif
