/*
 * link_meter_test.c - see peer/link_meter.h.
 */
#include "peer/link_meter.h"
#include "test.h"

static struct link_meter meter;
static uint64_t now;

/* Returns when it was sent. Lanes above `last` do not echo it. */
static uint64_t probe(unsigned rtt_ms, enum lane last)
{
	uint64_t sent = now += 100;

	link_note_probe(&meter, sent, false);
	now += rtt_ms;
	for (enum lane l = LANE_CONTROL; l <= last; l++)
		link_note_echo(&meter, now, l, sent);
	return sent;
}

static void begin(unsigned rtt_ms)
{
	meter = (struct link_meter){0};
	for (unsigned i = 0; i < LINK_SAMPLES; i++)
		probe(rtt_ms, LANE_RETURN);
}

static void a_pause_does_not_count_as_distance(void)
{
	begin(80);
	probe(5000, LANE_RETURN);
	CHECK_INT(link_rtt_ms(&meter), 80);
}

static void a_congested_link_is_alive_until_its_data_arrives(void)
{
	uint64_t sent, last = 0;

	begin(80);
	sent = now;
	for (unsigned i = 0; i < 1000; i++)
		last = probe(80, LANE_CONTROL);
	link_note_echo(&meter, now, LANE_DATA, last);
	CHECK(link_is_congested(&meter, now));
	CHECK(link_in_transit(&meter, now, sent));
	link_note_echo(&meter, now, LANE_RETURN, last);
	CHECK(!link_is_congested(&meter, now));
	CHECK(!link_in_transit(&meter, now, sent));
}

static void nothing_is_in_transit_to_a_silent_peer(void)
{
	begin(0);
	link_note_probe(&meter, ++now, false);
	CHECK(link_in_transit(&meter, now + 100, now));
	CHECK(!link_in_transit(&meter, now + 800, now));
	CHECK(!link_in_transit(&(struct link_meter){0}, now, now));
	CHECK(!link_in_transit(NULL, now, now));
}

TEST_MAIN(T(a_pause_does_not_count_as_distance),
	  T(a_congested_link_is_alive_until_its_data_arrives),
	  T(nothing_is_in_transit_to_a_silent_peer))
