/*
 * primary_failure_test.c - in both cluster modes, a majority serves within
 * seconds, and without one requests fail in time. Time here is virtual.
 */
#include "primary_cluster.h"

#include "check/sim/sim_impl.h"
#include "coord/primary/primary_impl.h"

#define DAY_MS INT64_C(86400000)

static bool takes_a_write(struct sim_net *n, void *node)
{
	const struct sim_op *op = sim_set(n, *(unsigned *)node, "probe", "1");

	return op->done && op->code == 0;
}

static void check_served(unsigned node, uint64_t within_ms)
{
	uint64_t began_us = sim_now_us(net);

	CHECK(sim_run_until(net, takes_a_write, &node, within_ms));
	CHECK(sim_now_us(net) - began_us <= within_ms * 1000);
}

static void begin_at_distance(struct sim_options options, unsigned rtt_ms)
{
	struct sim_weather far;

	begin_with(options);
	check_served(1, 10000);
	set(1, "key", "value");
	far = net->weather;
	far.delay_min = far.delay_max = rtt_ms * 500;
	far.bytes_per_ms = 1250;
	sim_weather(net, &far);
	sim_run_ms(net, 10000);
}

static void lose_quorum(bool masterless, unsigned rtt_ms, bool kills)
{
	struct change c = {.key = slice_str("a"), .value = slice_str("1")};
	const struct request req = {.op = OP_SET,
				    .changes = &c,
				    .nchanges = 1,
				    .wants_progress = true};
	struct sim_op *op;

	begin_at_distance(
		(struct sim_options){.members = 5, .masterless = masterless},
		rtt_ms);
	for (unsigned node = 3; node <= 5 && kills; node++)
		sim_crash(net, node, SIM_KILL);
	if (!kills)
		sim_partition(net, 0x3);
	sim_run_ms(net, 5000);
	op = sim_submit(net, 1, &req);
	CHECK(sim_run_until(net, op_is_done, op, 1000));
	CHECK_INT(op->code, KV_EUNAVAILABLE);
	CHECK_INT(op->interims, 0);
	finish();
}

static void without_a_quorum_a_write_fails_and_reports_no_progress(void)
{
	for (unsigned rtt_ms = 2; rtt_ms <= 302; rtt_ms += 150)
		for (unsigned i = 0; i < 4; i++)
			lose_quorum(i % 2, rtt_ms, i / 2);
}

static void a_leader_whose_large_frames_are_lost_is_replaced(void)
{
	static char large[4000];

	memset(large, 'x', sizeof(large) - 1);
	for (unsigned rtt_ms = 2; rtt_ms <= 202; rtt_ms += 100) {
		unsigned bad, good;

		begin_at_distance((struct sim_options){.members = 3}, rtt_ms);
		bad = leader();
		good = follower();
		for (unsigned to = 1; to <= 3; to++)
			net->links[bad][to].mtu = 1400;
		(void)begin_set(bad, "large", large);
		check_served(good, 3000 + 16 * rtt_ms);
		CHECK(leader() != bad);
		finish();
	}
}

/* After an outage, TCP resumes later on some connections than on others. */
static void a_new_leader_does_not_count_an_earlier_stall(void)
{
	unsigned old, heir;
	uint64_t began_us;

	begin_at_distance((struct sim_options){.members = 3}, 2);
	old = leader();
	heir = follower();
	CHECK_INT(outcome(sim_order(net, old, CLUSTER_TRANSFER, heir)), 0);
	began_us = sim_now_us(net);
	while (primary_leads(sim_primary(net, heir))) {
		struct primary *p = sim_primary(net, heir);

		for (unsigned to = 1; to <= 3; to++) {
			struct link_meter *m =
				primary_meter(p, sim_member(net, heir, to)->id);

			if (m != NULL) {
				m->stalled_ms = p->now - 3000;
				m->probed_ms = p->now;
			}
		}
		sim_run_ms(net, 1);
		CHECK(sim_now_us(net) - began_us < 2000000);
	}
	CHECK(sim_now_us(net) - began_us > 500000);
	finish();
}

static void a_restarted_masterless_node_needs_no_leader(void)
{
	unsigned node;
	struct sim_op *op;

	begin_at_distance(
		(struct sim_options){.members = 3, .masterless = true}, 2);
	node = follower();
	sim_crash(net, node, SIM_POWER);
	sim_cut(net, node, leader());
	sim_cut(net, leader(), node);
	CHECK_INT(sim_start(net, node), 0);
	check_served(node, 2000);
	for (unsigned i = 1; i <= 3; i++)
		sim_crash(net, i, SIM_POWER);
	CHECK_INT(sim_start(net, node), 0);
	op = begin_get(node, "key", true);
	CHECK_INT(outcome(op), 0);
	CHECK(op->found);
	finish();
}

/* The nodes boot without their volumes, and then n1 gets its own back. */
static void found_in_the_past(bool masterless, bool is_written)
{
	begin_at_distance(
		(struct sim_options){.members = 3, .masterless = masterless},
		2);
	for (unsigned node = 1; node <= 3; node++)
		sim_crash(net, node, SIM_KILL);
	for (unsigned node = 1; node <= 3; node++) {
		sim_unmount(net, node);
		sim_skew(net, node, -30 * DAY_MS);
		CHECK_INT(sim_start(net, node), 0);
	}
	sim_run_ms(net, 5000);
	if (is_written)
		check_served(2, 5000);
	sim_crash(net, 1, SIM_KILL);
	for (unsigned node = 1; node <= (is_written ? 1 : 3); node++)
		sim_skew(net, node, 0);
	sim_mount(net, 1);
	CHECK_INT(sim_start(net, 1), 0);
	sim_run_ms(net, 3000);
	CHECK(strstr(info(1, "state"), "second") == NULL);
	for (unsigned node = 1; node <= 3; node++)
		CHECK_INT(sim_get(net, node, "key")->code, KV_EUNAVAILABLE);
	for (unsigned node = 2; node <= 3; node++) {
		sim_crash(net, node, SIM_KILL);
		sim_mount(net, node);
		CHECK_INT(sim_start(net, node), 0);
	}
	check_served(1, 10000);
	CHECK(has(1, "key", "value"));
	finish();
}

static void a_slow_clock_does_not_keep_a_second_founding_serving(void)
{
	for (unsigned i = 0; i < 4; i++)
		found_in_the_past(i % 2, i / 2);
}

static void a_fast_clock_does_not_stop_the_first_founding(void)
{
	for (unsigned masterless = 0; masterless <= 1; masterless++) {
		begin_at_distance(
			(struct sim_options){.members = 3,
					     .masterless = masterless},
			2);
		for (unsigned node = 1; node <= 3; node++)
			sim_crash(net, node, SIM_KILL);
		for (unsigned node = 1; node <= 3; node++) {
			sim_unmount(net, node);
			sim_skew(net, node, 30 * DAY_MS);
			CHECK_INT(sim_start(net, node), 0);
		}
		check_served(3, 10000);
		for (unsigned node = 1; node <= 2; node++) {
			sim_crash(net, node, SIM_KILL);
			sim_skew(net, node, 0);
			sim_mount(net, node);
		}
		for (unsigned node = 1; node <= 2; node++)
			CHECK_INT(sim_start(net, node), 0);
		sim_run_ms(net, 8000);
		CHECK(has(1, "key", "value"));
		CHECK_INT(sim_get(net, 3, "key")->code, KV_EUNAVAILABLE);
		finish();
	}
}

TEST_MAIN(T(a_new_leader_does_not_count_an_earlier_stall),
	  T(a_fast_clock_does_not_stop_the_first_founding),
	  T(without_a_quorum_a_write_fails_and_reports_no_progress),
	  T(a_leader_whose_large_frames_are_lost_is_replaced),
	  T(a_restarted_masterless_node_needs_no_leader),
	  T(a_slow_clock_does_not_keep_a_second_founding_serving))
