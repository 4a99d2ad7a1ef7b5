/*
 * primary_clock_test.c - keys expire by the time of the majority, whichever
 * node leads.
 */
#include "primary_cluster.h"

#include "base/clock.h"
#include "check/sim/sim_impl.h"
#include "coord/primary/primary_impl.h"

#define HOUR_MS INT64_C(3600000)
#define TTL_MS 40000u
#define SEEDS 24u

/* The client runs on that node, and sends the time that is left. */
static void set_expiring(unsigned node, const char *key)
{
	struct change c = {
		.key = slice_str(key),
		.value = slice_str("1"),
		.expires_ms = sim_wall_ms(&net->nodes[node]) + TTL_MS,
	};
	const struct request req = {.op = OP_SET, .changes = &c, .nchanges = 1};

	CHECK_INT(sim_call(net, node, &req, 3000)->code, 0);
}

static void make_leader(unsigned node)
{
	for (unsigned i = 0; i < 20 && leader() != node; i++) {
		(void)outcome(sim_order(net, leader(), CLUSTER_TRANSFER, node));
		sim_run_ms(net, 200);
	}
	CHECK_INT(leader(), node);
}

static void restart(unsigned node)
{
	sim_crash(net, node, SIM_KILL);
	CHECK_INT(sim_start(net, node), 0);
}

static void check_lifetimes(uint64_t began_us)
{
	uint64_t passed_ms = (sim_now_us(net) - began_us) / 1000;

	CHECK(passed_ms < TTL_MS - 5000);
	sim_run_ms(net, TTL_MS - 5000 - (unsigned)passed_ms);
	CHECK(has(leader(), "before", "1"));
	CHECK(has(leader(), "after", "1"));
	sim_run_ms(net, 10000 + (unsigned)passed_ms);
	CHECK(has(leader(), "before", NULL));
	CHECK(has(leader(), "after", NULL));
}

static void one_wrong_clock_changes_no_lifetime(void)
{
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		unsigned wrong, other;
		uint64_t began_us;

		begin_with((struct sim_options){.members = seed % 3 ? 3 : 5,
						.seed = seed + 1});
		wrong = seed & 1 ? leader() : follower();
		other = (wrong % 3) + 1;
		sim_run_ms(net, 500);
		began_us = sim_now_us(net);
		set_expiring(leader(), "before");
		sim_skew(net, wrong, seed & 2 ? 2 * HOUR_MS : -2 * HOUR_MS);
		if (seed & 4)
			restart(wrong);
		make_leader(wrong);
		if (seed & 8)
			sim_crash(net, other, SIM_KILL);
		set_expiring(leader(), "after");
		if (seed & 8)
			CHECK_INT(sim_start(net, other), 0);
		make_leader(other);
		check_lifetimes(began_us);
		finish();
	}
}

/* At once after its start, a node may not have heard the other clocks. */
static void one_wrong_masterless_clock_changes_no_lifetime(void)
{
	for (unsigned seed = 0; seed < 8; seed++) {
		struct change c = {.key = slice_str("after"),
				   .value = slice_str("1")};
		const struct request req = {
			.op = OP_SET, .changes = &c, .nchanges = 1};
		unsigned wrong, refusals = 0;
		uint64_t began_us;

		begin_with((struct sim_options){
			.members = 3, .masterless = true, .seed = seed + 1});
		wrong = seed & 1 ? leader() : follower();
		sim_run_ms(net, 3000);
		began_us = sim_now_us(net);
		set_expiring(wrong, "before");
		sim_skew(net, wrong, seed & 2 ? 2 * HOUR_MS : -2 * HOUR_MS);
		if (seed & 4)
			restart(wrong);
		do
			c.expires_ms = sim_wall_ms(&net->nodes[wrong]) + TTL_MS;
		while (sim_call(net, wrong, &req, 3000)->code != 0 &&
		       ++refusals < 3);
		CHECK(refusals <= (seed & 4 ? 1 : 0));
		sim_run_ms(net, 2000);
		CHECK(llabs(strtoll(info(wrong == leader() ? follower() : wrong,
					 "clock_ahead_ms"),
				    NULL, 10)) > HOUR_MS);
		check_lifetimes(began_us);
		finish();
	}
}

/* Only the middle key of the write has a deadline. */
static void a_mixed_write_awaits_the_masterless_time(void)
{
	struct change changes[] = {
		{.key = slice_str("abiding"), .value = slice_str("1")},
		{.key = slice_str("expiring"), .value = slice_str("1")},
		{.key = slice_str("lasting"), .value = slice_str("1")},
	};
	const struct request req = {
		.op = OP_BULK_SET, .changes = changes, .nchanges = 3};
	struct sim_op *op;
	unsigned slow;

	begin_with((struct sim_options){.members = 3, .masterless = true});
	slow = follower();
	sim_run_ms(net, 3000);
	sim_skew(net, slow, -2 * HOUR_MS);
	sim_partition(net, 1u << (slow - 1));
	restart(slow);
	sim_run_ms(net, 100);
	changes[1].expires_ms = sim_wall_ms(&net->nodes[slow]) + TTL_MS;
	op = sim_submit(net, slow, &req);
	sim_run_ms(net, 100);
	sim_heal(net);
	if (outcome(op) != 0) {
		changes[1].expires_ms = sim_wall_ms(&net->nodes[slow]) + TTL_MS;
		CHECK_INT(outcome(sim_submit(net, slow, &req)), 0);
	}
	sim_run_ms(net, 2000);
	CHECK(has(leader(), "expiring", "1"));
	CHECK(has(leader(), "lasting", "1"));
	finish();
}

/* The third node is down, and neither has ever heard its clock. */
static void the_log_decides_between_two_clocks(void)
{
	for (unsigned i = 0; i < 4; i++) {
		uint64_t began_us;

		begin(3);
		began_us = sim_now_us(net);
		set_expiring(leader(), "before");
		check_same(3);
		for (unsigned node = 1; node <= 3; node++)
			sim_crash(net, node, SIM_KILL);
		sim_skew(net, 1, i & 1 ? 2 * HOUR_MS : -2 * HOUR_MS);
		CHECK_INT(sim_start(net, 1), 0);
		CHECK_INT(sim_start(net, 2), 0);
		make_leader(1 + (i / 2));
		CHECK(llabs((int64_t)(sim_server_ms(&net->nodes[leader()]) -
				      sim_wall_ms(&net->nodes[2]))) <=
		      CLOCK_TOLERANCE_MS);
		set_expiring(leader(), "after");
		CHECK_INT(sim_start(net, 3), 0);
		if (i & 1) { /* the other clock might have stood still */
			sim_run_ms(net, TTL_MS / 2);
			CHECK(has(leader(), "before", "1"));
			sim_run_ms(net, TTL_MS);
			CHECK(has(leader(), "before", NULL));
			CHECK(has(leader(), "after", "1"));
		} else {
			check_lifetimes(began_us);
		}
		finish();
	}
}

static void a_clock_that_stood_still_shortens_no_ttl(void)
{
	for (unsigned first = 1; first <= 2; first++) {
		begin(3);
		set_expiring(leader(), "before");
		check_same(3);
		for (unsigned node = 1; node <= 3; node++)
			sim_crash(net, node, SIM_KILL);
		sim_skew(net, 1, HOUR_MS);
		sim_skew(net, 3, HOUR_MS);
		CHECK_INT(sim_start(net, 1), 0);
		CHECK_INT(sim_start(net, 2), 0);
		make_leader(first);
		set_expiring(leader(), "after");
		CHECK_INT(sim_start(net, 3), 0);
		sim_run_ms(net, TTL_MS - 5000);
		CHECK(has(leader(), "after", "1"));
		sim_run_ms(net, 10000);
		CHECK(has(leader(), "after", NULL));
		finish();
	}
}

/* Nodes 1 and 2 agree, but neither has ever heard the third clock. */
static void a_clock_that_leaves_an_agreement_is_wrong(void)
{
	for (unsigned i = 0; i < 4; i++) {
		uint64_t began_us;

		begin(3);
		began_us = sim_now_us(net);
		set_expiring(leader(), "before");
		sim_crash(net, 3, SIM_KILL);
		restart(1);
		restart(2);
		make_leader(1 + (i / 2));
		sim_run_ms(net, 3000);
		sim_skew(net, 1, i & 1 ? 2 * HOUR_MS : -2 * HOUR_MS);
		sim_run_ms(net, 3000);
		set_expiring(leader(), "after");
		check_lifetimes(began_us);
		finish();
	}
}

/* Node 1 has heard the third clock. Node 2 restarts without it. */
static void the_node_that_remembers_the_third_clock_leads(void)
{
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		uint64_t began_us;

		begin_with(
			(struct sim_options){.members = 3, .seed = seed + 1});
		sim_run_ms(net, 3000);
		make_leader(seed & 2 ? 1 : 2);
		began_us = sim_now_us(net);
		set_expiring(leader(), "before");
		sim_crash(net, 3, SIM_KILL);
		sim_skew(net, 1 + (seed & 1), 2 * HOUR_MS);
		sim_crash(net, 2, SIM_KILL);
		sim_run_ms(net, 3000);
		CHECK_INT(sim_start(net, 2), 0);
		set_expiring(2, "after");
		check_lifetimes(began_us);
		finish();
	}
}

static void two_clocks_of_five_outvote_a_later_one(void)
{
	for (unsigned first = 1; first <= 2; first++) {
		uint64_t began_us;

		begin(5);
		began_us = sim_now_us(net);
		set_expiring(leader(), "before");
		check_same(5);
		for (unsigned node = 1; node <= 5; node++)
			sim_crash(net, node, SIM_KILL);
		sim_skew(net, 1, 2 * HOUR_MS);
		for (unsigned node = 1; node <= 3; node++)
			CHECK_INT(sim_start(net, node), 0);
		make_leader(first);
		set_expiring(first, "after");
		check_lifetimes(began_us);
		finish();
	}
}

/* The clock falls behind, but not behind the log, and is then corrected. */
static void one_slow_clock_of_two_shortens_no_ttl(void)
{
	for (unsigned first = 1; first <= 2; first++) {
		uint64_t began_us;

		begin(2);
		make_leader(first);
		sim_run_ms(net, TTL_MS);
		sim_skew(net, 1, -(int64_t)TTL_MS / 2);
		sim_run_ms(net, 3000);
		began_us = sim_now_us(net);
		set_expiring(first, "before");
		sim_skew(net, 1, 0);
		sim_run_ms(net, 3000);
		set_expiring(first, "after");
		check_lifetimes(began_us);
		finish();
	}
}

/* When a clock runs fast, so does the monotonic one: only its peer sees it. */
static void clocks_that_drift_apart_leave_doubt(void)
{
	struct primary *p;

	begin(2);
	p = sim_primary(net, 1);
	sim_run_ms(net, 5000);
	for (int64_t ahead_ms = 300; ahead_ms <= 3000; ahead_ms += 300) {
		sim_skew(net, 2, ahead_ms);
		sim_run_ms(net, 3000);
	}
	CHECK(p->clocks.is_in_doubt);
	sim_skew(net, 2, 0);
	sim_run_ms(net, 3000);
	CHECK(!p->clocks.is_in_doubt);
	finish();
}

static void clocks_that_all_disagree_keep_one_time(void)
{
	uint64_t began_us;

	begin(3);
	for (unsigned node = 1; node <= 3; node++)
		sim_skew(net, node, node * HOUR_MS);
	sim_run_ms(net, 3000);
	began_us = sim_now_us(net);
	make_leader(1);
	set_expiring(1, "before");
	make_leader(3);
	set_expiring(3, "after");
	check_lifetimes(began_us);
	finish();
}

static void a_vote_counts_only_if_the_voters_clock_is_known(void)
{
	struct raft_message vote = {.kind = RAFT_VOTE_REPLY};
	struct primary *p;
	unsigned node;

	begin(3);
	sim_run_ms(net, 3000);
	node = follower();
	p = sim_primary(net, node);
	vote.from = sim_member(net, node, leader())->id;
	sim_enter(&net->nodes[node]);
	CHECK(!primary_awaits_clock(p, &vote));
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		p->clocks.peers[i].is_known = false;
	CHECK(primary_awaits_clock(p, &vote));
	vote.refused = true;
	CHECK(!primary_awaits_clock(p, &vote));
	finish();
}

/* Its round trip is longer than the difference between the clocks. */
static void a_slow_answer_settles_no_time(void)
{
	struct frame answer = {.kind = FRAME_TIME};
	struct peer_clock *c;
	struct primary *p;

	begin(2);
	sim_run_ms(net, 10000);
	p = sim_primary(net, 1);
	c = &p->clocks.peers[0];
	CHECK(c->is_known);
	sim_enter(&net->nodes[1]);
	p->clocks.settled_ms = 0;
	c->is_known = false;
	answer.time.asked_ms = (p->now - 8000) << 8; /* in slot 0 */
	answer.time.wall_ms = sim_wall_ms(&net->nodes[1]) - 1000;
	primary_clock_told(p, &answer);
	CHECK(c->is_known);
	CHECK_INT(p->clocks.settled_ms, 0);
	sim_run_ms(net, 3000);
	CHECK(p->clocks.settled_ms != 0);
	finish();
}

TEST_MAIN(T_FULL(one_wrong_clock_changes_no_lifetime),
	  T_FULL(one_wrong_masterless_clock_changes_no_lifetime),
	  T_FULL(a_mixed_write_awaits_the_masterless_time),
	  T(the_log_decides_between_two_clocks),
	  T(a_clock_that_stood_still_shortens_no_ttl),
	  T(a_clock_that_leaves_an_agreement_is_wrong),
	  T_FULL(the_node_that_remembers_the_third_clock_leads),
	  T(two_clocks_of_five_outvote_a_later_one),
	  T(one_slow_clock_of_two_shortens_no_ttl),
	  T(clocks_that_drift_apart_leave_doubt),
	  T(a_vote_counts_only_if_the_voters_clock_is_known),
	  T(a_slow_answer_settles_no_time),
	  T(clocks_that_all_disagree_keep_one_time))
