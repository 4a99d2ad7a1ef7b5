/*
 * quorum_search_test.c - a masterless node answers a search only if it has all
 * acknowledged writes. Simulated stores have no index, so a get with
 * request.spreads takes the path of a search; the simulator checks its result.
 */
#include "primary_cluster.h"

#include "coord/quorum/quorum_impl.h"

#include <errno.h>

static struct sim_op *search(unsigned node)
{
	struct slice key = slice_str("k");
	struct request req = {
		.op = OP_GET, .keys = &key, .nkeys = 1, .spreads = true};

	return sim_call(net, node, &req, 5000);
}

static bool finds(unsigned node, const char *value)
{
	const struct sim_op *op = search(node);

	return op->done && op->code == 0 &&
	       strstr(op->text.data, "stale") == NULL &&
	       slice_eq(buf_slice(&op->value), slice_str(value));
}

static void finds_soon(unsigned node, const char *value)
{
	for (int tries = 0; !finds(node, value); tries++) {
		CHECK(tries < 50);
		sim_run_ms(net, 100);
	}
}

static void begin_masterless(uint64_t seed, unsigned members)
{
	begin_with((struct sim_options){
		.seed = seed, .members = members, .masterless = true});
	sim_run_ms(net, 3000);
	set(1, "k", "old");
}

static void every_node_sees_each_write_at_once(void)
{
	char value[8];

	begin_masterless(1, 3);
	for (unsigned i = 0; i < 100; i++) {
		snprintf(value, sizeof(value), "%u", i);
		set(1 + i % 3, "k", value);
		CHECK(finds(1 + i / 3 % 3, value));
	}
	sim_crash(net, 1, SIM_KILL);
	set(2, "k", "new");
	CHECK(finds(3, "new") && finds(2, "new"));
	finish();
}

/* Its links still seem to be up. */
static void a_node_that_was_just_isolated_refuses(void)
{
	begin_masterless(1, 3);
	sim_partition(net, 1u << 2);
	set(1, "k", "new");
	CHECK_INT(quorum_reached(sim_quorum(net, 3)), 3);
	CHECK_INT(search(3)->code, KV_EUNAVAILABLE);
	CHECK(finds(2, "new"));
	finish();
}

static void a_node_that_missed_a_write_refuses_until_it_has_it(void)
{
	begin_masterless(1, 3);
	sim_crash(net, 3, SIM_KILL);
	set(1, "k", "new");
	sim_crash(net, 1, SIM_KILL);
	CHECK_INT(sim_start(net, 3), 0);
	sim_run_ms(net, 200);
	CHECK(strstr(search(3)->message, "catching up") != NULL);
	finds_soon(3, "new");
	finds_soon(2, "new");
	finish();
}

static void inject_fault(unsigned members)
{
	unsigned node = 1 + (unsigned)sim_draw(net, members);

	switch (sim_draw(net, 8)) {
	case 0:
		sim_partition(net, 1u << (node - 1));
		break;
	case 1:
		sim_cut(net, node, node % members + 1);
		break;
	case 2:
		sim_crash(net, node, SIM_POWER);
		CHECK_INT(sim_start(net, node), 0);
		break;
	default:
		sim_heal(net);
		sim_run_ms(net, sim_draw(net, 2000));
	}
}

/* Values count upwards, so an older one is a smaller number. */
static unsigned search_through_faults(uint64_t seed, unsigned members)
{
	unsigned answered = 0;
	char value[8], acked[8] = "";

	begin_masterless(seed, members);
	set(1, "k", "000");
	for (unsigned i = 1; i < 40; i++) {
		const struct sim_op *op;

		inject_fault(members);
		snprintf(value, sizeof(value), "%03u", i);
		op = sim_set(net, 1 + (unsigned)sim_draw(net, members), "k",
			     value);
		if (op->done && op->code == 0)
			memcpy(acked, value, sizeof(value));
		op = search(1 + (unsigned)sim_draw(net, members));
		CHECK(op->done);
		if (op->code != 0)
			continue;
		answered++;
		CHECK(slice_cmp(buf_slice(&op->value), slice_str(acked)) >= 0);
	}
	sim_heal(net);
	sim_run_ms(net, 5000);
	set(1, "k", "end");
	for (unsigned node = 1; node <= members; node++)
		finds_soon(node, "end");
	finish();
	return answered;
}

static void no_fault_brings_an_overwritten_value_back(void)
{
	for (uint64_t seed = 1; seed <= test_rounds(20); seed++)
		CHECK(search_through_faults(seed, seed % 2 ? 3 : 5) != 0);
}

static bool found_difference(struct sim_net *n, void *q)
{
	(void)n;
	return ((struct quorum *)q)->sweep.ranges.differs;
}

static bool has_filled_all(struct sim_net *n, void *q)
{
	(void)n;
	return ((struct quorum *)q)->sweep.filled == 3;
}

static void a_pass_does_not_count_what_its_leader_rolled_back(void)
{
	const struct sim_weather slow = {.delay_min = 20000,
					 .delay_max = 20000,
					 .flush_min = 5000,
					 .flush_max = 5000};
	const struct simfs_fault full = {.kind = SIMFS_FAIL,
					 .nth = 1,
					 .only = SIMFS_ONLY(SIMFS_PWRITE),
					 .error = ENOSPC};
	struct change missed = {.key = slice_str("m"), .value = slice_str("v")};
	struct quorum *q;
	unsigned lead;

	begin_masterless(1, 2);
	lead = leader();
	q = sim_quorum(net, lead);
	missed.tag = sim_quorum(net, 1)->requests.last_tag;
	CHECK_INT(store_register_put(sim_store(net, 3 - lead), &missed, 1), 0);
	sim_weather(net, &slow);
	quorum_sweep_want(&q->sweep);
	CHECK(sim_run_until(net, found_difference, q, 20000));
	simfs_inject(sim_disk(net, lead), &full);
	q->sweep.filled = 0;
	CHECK(sim_run_until(net, has_filled_all, q, 20000));
	CHECK(store_rollbacks(q->store) != 0);
	CHECK_INT(store_register_live(q->store), 2);
	finish();
}

TEST_MAIN(T(a_pass_does_not_count_what_its_leader_rolled_back),
	  T(every_node_sees_each_write_at_once),
	  T(a_node_that_was_just_isolated_refuses),
	  T(a_node_that_missed_a_write_refuses_until_it_has_it),
	  T(no_fault_brings_an_overwritten_value_back))
