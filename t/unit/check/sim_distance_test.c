/*
 * sim_distance_test.c - simulated clusters on slow links.
 */
#include "check/sim/sim_run.h"
#include "coord/primary/primary_impl.h"
#include "coord/primary_cluster.h"

static void check_mode(bool masterless)
{
	for (uint64_t seed = 1; seed <= test_rounds(20); seed++) {
		const struct sim_run_options options = {
			.seed = seed, .masterless = masterless};
		struct sim_run_report report = {.members = seed % 3 ? 3 : 5};

		CHECK_INT(sim_run_distance(&options, &report), 0);
		if (report.broken[0] != '\0')
			printf("# seed %u: %s\n", (unsigned)seed,
			       report.broken);
		CHECK(report.broken[0] == '\0');
	}
}

static void slow_is_not_dead_in_raft_mode(void)
{
	check_mode(false);
}

static void slow_is_not_dead_in_masterless_mode(void)
{
	check_mode(true);
}

/* Or a follower would never repeat a request that the commit depends on. */
static void a_write_that_awaits_its_commit_is_not_congestion(void)
{
	struct sim_op *write;
	struct primary *p;
	unsigned node;

	begin(3);
	node = follower();
	set(node, "a", "1");
	sim_run_ms(net, 2000);
	p = sim_primary(net, node);
	for (unsigned i = 1; i <= 3; i++)
		sim_hang_disk(net, i, sim_now_us(net) + 600000);
	write = begin_set(node, "a", "2");
	sim_run_ms(net, 10);
	for (unsigned i = 0; i < 4; i++) {
		struct link_meter *meter = primary_meter(p, p->core.leader);
		uint64_t sent_ms = p->now;

		CHECK(link_in_transit(meter, p->now, sent_ms));
		sim_run_ms(net, 120);
		CHECK(!link_in_transit(meter, p->now, sent_ms));
		CHECK(!link_is_congested(meter, p->now) && !write->done);
	}
	CHECK_INT(outcome(write), 0);
	finish();
}

TEST_MAIN(T(a_write_that_awaits_its_commit_is_not_congestion),
	  T_FULL(slow_is_not_dead_in_raft_mode),
	  T_FULL(slow_is_not_dead_in_masterless_mode))
