/*
 * link_meter.c - see link_meter.h.
 */
#include "peer/link_meter.h"

#include <sys/param.h>

#define PROBE_MS 50u
#define PROBE_IDLE_MS 1000u
#define PROBE_BYTES 16384u

/* Less than a request waits for a peer, so that a failure is noticed no later
 * for it. The round trips allow for TCP's retransmissions. */
#define SILENCE_MS 700u
#define SILENCE_TRIPS 4u

static uint64_t delivered_ms(const struct link_meter *m)
{
	return MIN(m->echoed_ms[LANE_DATA], m->echoed_ms[LANE_RETURN]);
}

static bool is_overdue(const struct link_meter *m, uint64_t since_ms,
		       uint64_t now)
{
	return since_ms != 0 &&
	       now >= since_ms + SILENCE_MS +
			       (uint64_t)SILENCE_TRIPS * link_rtt_ms(m);
}

static bool echoes(const struct link_meter *m, uint64_t now)
{
	return m->sampled_ms != 0 && !is_overdue(m, m->silent_ms, now);
}

uint64_t link_next_probe_ms(const struct link_meter *m, uint64_t now)
{
	bool active = m->is_awaited || m->behind_ms != 0 ||
		      m->stalled_ms != 0 || m->bytes >= PROBE_BYTES;

	return m->probed_ms +
	       (active && echoes(m, now) ? PROBE_MS : PROBE_IDLE_MS);
}

void link_note_probe(struct link_meter *m, uint64_t now, bool stalled)
{
	if (!stalled || m->stalled_ms == 0)
		m->stalled_ms = stalled ? now : 0;
	m->probed_ms = now;
	m->bytes = 0;
	m->is_awaited = false;
	if (m->silent_ms == 0)
		m->silent_ms = now;
}

/* Samples do not overlap in time, so a pause of either node spoils only one. */
static void take_sample(struct link_meter *m, uint64_t now, uint64_t probed_ms)
{
	if (probed_ms <= m->sampled_ms)
		return;
	m->samples[m->nsamples++ % LINK_SAMPLES] = (unsigned)(now - probed_ms);
	m->sampled_ms = now;
}

void link_note_echo(struct link_meter *m, uint64_t now, enum lane lane,
		    uint64_t probed_ms)
{
	uint64_t *first = &m->echoed_ms[LANE_CONTROL]; /* of any lane */

	if (probed_ms > m->probed_ms) /* of an earlier process */
		return;
	if (probed_ms > *first) {
		*first = probed_ms;
		m->silent_ms = probed_ms == m->probed_ms ? 0 : now;
		take_sample(m, now, probed_ms);
	}
	m->echoed_ms[lane] = MAX(m->echoed_ms[lane], probed_ms);
	if (delivered_ms(m) == *first)
		m->behind_ms = 0;
	else if (m->behind_ms == 0)
		m->behind_ms = now;
}

unsigned link_rtt_ms(const struct link_meter *m)
{
	unsigned least = m != NULL ? m->samples[0] : 0;

	for (unsigned i = 1; m != NULL && i < LINK_SAMPLES; i++)
		least = MIN(least, m->samples[i]);
	return least;
}

bool link_is_stalled(const struct link_meter *m, uint64_t since_ms)
{
	return m != NULL && m->stalled_ms != 0 &&
	       is_overdue(m, MAX(m->stalled_ms, since_ms), m->probed_ms);
}

bool link_is_alive(const struct link_meter *m, uint64_t now)
{
	return m != NULL && echoes(m, now) && !link_is_stalled(m, 0);
}

bool link_is_congested(const struct link_meter *m, uint64_t now)
{
	return link_is_alive(m, now) && m->behind_ms != 0 &&
	       now >= m->behind_ms + PROBE_MS;
}

bool link_in_transit(struct link_meter *m, uint64_t now, uint64_t sent_ms)
{
	if (!link_is_alive(m, now) || delivered_ms(m) > sent_ms)
		return false;
	m->is_awaited = true;
	return true;
}
