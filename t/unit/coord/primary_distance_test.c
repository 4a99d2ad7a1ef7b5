/*
 * primary_distance_test.c - elections among Raft nodes that are far apart.
 * Time here is virtual.
 */
#include "primary_cluster.h"

#include "check/sim/sim_impl.h"

static uint64_t leader_term(void)
{
	struct raft_status status;

	raft_status(primary_core(sim_primary(net, leader())), &status);
	return status.term;
}

static void kill_leaders(unsigned members, unsigned rtt_ms)
{
	struct sim_weather far;

	begin_with((struct sim_options){.members = members});
	set(leader(), "key", "old");
	far = net->weather;
	far.delay_min = far.delay_max = rtt_ms * 500;
	sim_weather(net, &far);
	for (unsigned round = 0; round < 4; round++) {
		unsigned dead, asked;
		uint64_t term, killed_us;

		sim_run_ms(net, 10000);
		term = leader_term();
		dead = leader();
		asked = follower();
		sim_crash(net, dead, SIM_KILL);
		killed_us = sim_now_us(net);
		sim_run_ms(net, rtt_ms * 3 / 4);
		set(asked, "key", "new");
		/* 4.5 round trips, and those of a forwarded write */
		CHECK(sim_now_us(net) - killed_us <=
		      (7 * rtt_ms + 50) * UINT64_C(1000));
		CHECK_INT(leader_term(), term + 1);
		CHECK_INT(sim_start(net, dead), 0);
	}
	finish();
}

static void one_election_replaces_a_killed_leader_and_a_write_waits(void)
{
	for (unsigned rtt_ms = 60; rtt_ms <= 300; rtt_ms += 120) {
		kill_leaders(3, rtt_ms);
		kill_leaders(5, rtt_ms);
	}
}

TEST_MAIN(T(one_election_replaces_a_killed_leader_and_a_write_waits))
