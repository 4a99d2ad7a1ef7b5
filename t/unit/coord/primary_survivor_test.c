/*
 * primary_survivor_test.c - n1 is made the survivor, and n2 and n3 return with
 * their old data. Time here is virtual.
 */
#include "primary_cluster.h"

#include "coord/primary/primary_impl.h"

static void stop_all(void)
{
	begin_with((struct sim_options){.members = 3, .nodes = 4});
	set(leader(), "key", "old");
	check_same(3);
	sim_run_ms(net, 100);
	for (unsigned node = 1; node <= 3; node++)
		sim_crash(net, node, SIM_STOP);
}

static void start_survivor(void)
{
	stop_all();
	CHECK_INT(primary_survived(SIM_DIR, simfs_fs(sim_disk(net, 1))), 0);
	CHECK_INT(sim_start(net, 1), 0);
}

static void start_the_others(void)
{
	CHECK_INT(sim_start(net, 2), 0);
	CHECK_INT(sim_start(net, 3), 0);
}

static bool one_of_them_leads(struct sim_net *n, void *arg)
{
	(void)arg;
	return primary_leads(sim_primary(n, 2)) ||
	       primary_leads(sim_primary(n, 3));
}

static void check_expelled(void)
{
	CHECK(!sim_run_until(net, one_of_them_leads, NULL, 5000));
	for (unsigned node = 2; node <= 3; node++) {
		CHECK(primary_is_removed(sim_primary(net, node)));
		CHECK_INT(sim_set(net, node, "key", "lost")->code,
			  KV_EUNAVAILABLE);
	}
	finish();
}

static void a_survivor_expels_them_before_it_leads(void)
{
	start_survivor();
	start_the_others();
	check_expelled();
}

static void a_survivor_expels_them_as_a_follower(void)
{
	start_survivor();
	CHECK_INT(leader(), 1);
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(outcome(sim_order(net, 1, CLUSTER_ADD, 4)), 0);
	CHECK_INT(outcome(sim_order(net, 1, CLUSTER_TRANSFER, 4)), 0);
	start_the_others();
	check_expelled();
}

static void they_wait_for_a_survivor_that_answers_late(void)
{
	start_survivor();
	CHECK_INT(leader(), 1);
	sim_pause(net, 1);
	start_the_others();
	CHECK(!sim_run_until(net, one_of_them_leads, NULL, 250));
	sim_resume(net, 1);
	check_expelled();
}

static struct peer_hello old_hello(void)
{
	struct peer_hello hello;

	CHECK_INT(sim_start(net, 2), 0);
	replica_hello(sim_replica(net, 2), "n1", &hello);
	sim_crash(net, 2, SIM_STOP);
	return hello;
}

static void a_node_of_an_older_release_is_expelled(void)
{
	struct peer_hello hello;

	start_survivor();
	CHECK_INT(leader(), 1);
	hello = old_hello();
	hello.protocol = PROTOCOL_HIGHEST - 1;
	CHECK_INT(replica_accept(sim_replica(net, 1), &hello), KV_ENOTFOUND);
	finish();
}

static void a_node_whose_name_was_given_to_another_is_expelled(void)
{
	struct peer_hello hello;

	start_survivor();
	CHECK_INT(leader(), 1);
	hello = old_hello();
	CHECK_INT(sim_start(net, 2), 0);
	CHECK_INT(outcome(sim_order(net, 1, CLUSTER_ADD, 2)), 0);
	set(2, "key", "new");
	CHECK_INT(replica_accept(sim_replica(net, 1), &hello), KV_ENOTFOUND);
	finish();
}

static void a_node_is_expelled_even_if_the_survivor_accepts_it(void)
{
	struct peer_hello hello;

	start_survivor();
	replica_hello(sim_replica(net, 1), "n2", &hello);
	sim_crash(net, 1, SIM_STOP);
	CHECK_INT(sim_start(net, 2), 0);
	CHECK_INT(replica_accept(sim_replica(net, 2), &hello), 0);
	CHECK(primary_is_removed(sim_primary(net, 2)));
	finish();
}

static void an_empty_node_is_not_taken_for_an_old_one(void)
{
	struct peer_hello hello;

	start_survivor();
	CHECK_INT(leader(), 1);
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(outcome(sim_order(net, 1, CLUSTER_ADD, 4)), 0);
	sim_wipe(net, 2);
	hello = old_hello();
	CHECK_INT(hello.term, 0);
	CHECK_INT(replica_accept(sim_replica(net, 4), &hello), 0);
	finish();
}

/* The rest have no survivor: elections alone can put terms that far apart. */
static void skip_terms(unsigned node)
{
	struct fs *fs = simfs_fs(sim_disk(net, node));
	struct primary_state state;

	CHECK_INT(primary_state_load(&state, fs, SIM_DIR), 0);
	state.term += SURVIVOR_TERMS;
	CHECK_INT(primary_state_save(&state, fs, SIM_DIR), 0);
}

static void a_member_that_has_missed_many_terms_returns(void)
{
	stop_all();
	for (unsigned node = 2; node <= 3; node++)
		skip_terms(node);
	start_the_others();
	set(leader(), "key", "new");
	CHECK_INT(sim_start(net, 1), 0);
	check_same(3);
	CHECK(!primary_is_removed(sim_primary(net, 1)));
	CHECK(has(1, "key", "new"));
	finish();
}

static void a_follower_that_lags_accepts_a_member_it_does_not_know(void)
{
	struct peer_hello hello;

	stop_all();
	start_the_others();
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_ADD, 4)), 0);
	replica_hello(sim_replica(net, 4), "n1", &hello);
	skip_terms(1);
	CHECK_INT(sim_start(net, 1), 0);
	CHECK_INT(replica_accept(sim_replica(net, 1), &hello), 0);
	finish();
}

TEST_MAIN(T(a_survivor_expels_them_before_it_leads),
	  T(a_survivor_expels_them_as_a_follower),
	  T(they_wait_for_a_survivor_that_answers_late),
	  T(a_node_of_an_older_release_is_expelled),
	  T(a_node_whose_name_was_given_to_another_is_expelled),
	  T(a_node_is_expelled_even_if_the_survivor_accepts_it),
	  T(an_empty_node_is_not_taken_for_an_old_one),
	  T(a_member_that_has_missed_many_terms_returns),
	  T(a_follower_that_lags_accepts_a_member_it_does_not_know))
