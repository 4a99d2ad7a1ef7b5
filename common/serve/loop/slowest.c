/*
 * slowest.c - see slowest.h.
 */
#include "serve/loop/slowest.h"

void slowest_init(struct slowest *s)
{
	*s = (struct slowest){.mutex = PTHREAD_MUTEX_INITIALIZER};
}

static void drop_old(struct slowest *s, uint64_t now_ns)
{
	size_t kept = 0;

	for (size_t i = 0; i < s->n; i++)
		if (s->entries[i].ended_ns + SLOWEST_AGE_NS > now_ns)
			s->entries[kept++] = s->entries[i];
	s->n = kept;
}

void slowest_add(struct slowest *s, const struct slow_entry *e)
{
	size_t at;

	pthread_mutex_lock(&s->mutex);
	drop_old(s, e->ended_ns);
	for (at = s->n; at > 0 && s->entries[at - 1].took_ns < e->took_ns; at--)
		if (at < SLOWEST_MAX)
			s->entries[at] = s->entries[at - 1];
	if (at < SLOWEST_MAX) {
		s->entries[at] = *e;
		s->entries[at].id = s->next_id++;
	}
	s->n += s->n < SLOWEST_MAX;
	pthread_mutex_unlock(&s->mutex);
}

void slowest_clear(struct slowest *s)
{
	pthread_mutex_lock(&s->mutex);
	s->n = 0;
	pthread_mutex_unlock(&s->mutex);
}

size_t slowest_read(struct slowest *s, uint64_t now_ns,
		    struct slow_entry out[SLOWEST_MAX])
{
	size_t n;

	pthread_mutex_lock(&s->mutex);
	drop_old(s, now_ns);
	n = s->n;
	memcpy(out, s->entries, n * sizeof(*out));
	pthread_mutex_unlock(&s->mutex);
	return n;
}
