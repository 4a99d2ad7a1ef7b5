/*
 * primary_members_test.c - nodes that come, go, lose their data, lag behind,
 * and hand leadership over, in a simulated cluster.
 */
#include "primary_cluster.h"

static int order(unsigned node, enum cluster_order_kind kind, unsigned about)
{
	struct sim_op *op = sim_order(net, node, kind, about);
	int code = outcome(op);

	if (code != 0)
		printf("# order about n%u: %s\n", about, op->message);
	return code;
}

static void run_compaction(void)
{
	for (unsigned i = 0; i < 40; i++) {
		set_many("same", 200);
		sim_run_ms(net, 200);
	}
}

static bool is_trimmed(unsigned node)
{
	return store_log_first(sim_store(net, node)) > 1;
}

/* ---- snapshots ---- */

static void a_node_that_was_away_too_long_gets_a_snapshot(void)
{
	unsigned away;

	begin(3);
	set_many("k", 50);
	away = follower();
	sim_crash(net, away, SIM_POWER);
	run_compaction();
	CHECK(is_trimmed(leader()));
	CHECK_INT(sim_start(net, away), 0);
	check_same(3);
	CHECK(is_trimmed(away));
	/* And it is a full member again. */
	sim_crash(net, leader(), SIM_POWER);
	CHECK(has_many(leader(), "k", 50));
	set(away, "more", "1");
	finish();
}

static void a_snapshot_survives_lost_links(void)
{
	unsigned away;
	char key[32], *value = malloc(200001);

	begin_with((struct sim_options){.members = 3,
					.segment_size = 1 << 20,
					.log_keep = 1 << 20,
					.file_max = 16 << 20});
	memset(value, 'x', 200000);
	value[200000] = '\0';
	away = follower();
	sim_crash(net, away, SIM_POWER);
	for (unsigned i = 0; i < 60; i++) {
		snprintf(key, sizeof(key), "big%u", i % 30);
		set(leader(), key, value);
		sim_run_ms(net, 100);
	}
	CHECK(is_trimmed(leader()));
	CHECK_INT(sim_start(net, away), 0);
	/* Six pieces, and the link breaks all the time. */
	for (unsigned i = 0; i < 10; i++) {
		sim_run_ms(net, 3);
		sim_break_link(net, away, leader());
	}
	check_same(3);
	CHECK(has(away, "big29", value));
	free(value);
	finish();
}

static void a_node_killed_while_it_fetches_starts_again(void)
{
	unsigned away;

	begin(3);
	set_many("k", 50);
	away = follower();
	sim_crash(net, away, SIM_POWER);
	run_compaction();
	for (unsigned i = 0; i < 20; i++) {
		CHECK_INT(sim_start(net, away), 0);
		sim_run_ms(net, i);
		sim_crash(net, away, SIM_POWER);
	}
	CHECK_INT(sim_start(net, away), 0);
	check_same(3);
	finish();
}

/* ---- coming and going ---- */

static void a_node_is_added_and_votes(void)
{
	begin_with((struct sim_options){.members = 3, .nodes = 4});
	set_many("k", 20);
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_STR(info(4, "state"), "waiting to be added");
	CHECK_INT(order(leader(), CLUSTER_ADD, 4), 0);
	check_same(4);
	CHECK_STR(info(4, "state"), "ok");
	/* Three of four are needed now: with it there are three. */
	sim_crash(net, leader(), SIM_POWER);
	CHECK(has_many(leader(), "k", 20));
	set(4, "new", "1");
	/* It is still one of them after a restart. */
	sim_crash(net, 4, SIM_POWER);
	CHECK_INT(sim_start(net, 4), 0);
	set(4, "newer", "1");
	finish();
}

static void an_addition_that_nobody_follows_is_given_up(void)
{
	begin_with((struct sim_options){.members = 3, .nodes = 5});
	set_many("k", 20);
	CHECK_INT(order(leader(), CLUSTER_ADD, 4), KV_ETIMEOUT);
	/* Others may be given, and it may still come. */
	CHECK_INT(order(leader(), CLUSTER_ADD, 5), KV_ETIMEOUT);
	CHECK_INT(order(leader(), CLUSTER_REMOVE, 5), 0);
	CHECK_INT(sim_start(net, 4), 0);
	check_same(4);
	finish();
}

static void a_new_node_is_filled_by_a_snapshot(void)
{
	begin_with((struct sim_options){.members = 3, .nodes = 4});
	set_many("k", 50);
	run_compaction();
	CHECK(is_trimmed(leader()));
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(order(follower(), CLUSTER_ADD, 4), 0);
	check_same(4);
	CHECK(has_many(4, "k", 50));
	finish();
}

static void a_single_node_grows_to_three(void)
{
	begin_with((struct sim_options){.members = 1, .nodes = 3});
	set_many("k", 20);
	for (unsigned i = 2; i <= 3; i++) {
		CHECK_INT(sim_start(net, i), 0);
		CHECK_INT(order(1, CLUSTER_ADD, i), 0);
	}
	sim_crash(net, 1, SIM_POWER);
	CHECK(has_many(other_leader(1), "k", 20));
	finish();
}

static void a_removed_node_disturbs_nobody(void)
{
	unsigned gone, lead;
	uint64_t term;
	struct raft_status status;

	begin(5);
	set(leader(), "a", "1");
	lead = leader();
	gone = follower();
	CHECK_INT(order(gone, CLUSTER_REMOVE, gone), 0);
	raft_status(primary_core(sim_primary(net, lead)), &status);
	term = status.term;
	sim_run_ms(net, 5000);
	raft_status(primary_core(sim_primary(net, lead)), &status);
	CHECK_INT(status.term, term);
	CHECK_INT(sim_leader(net), lead);
	CHECK_INT(status.npeers, 4);
	set(lead, "b", "1");
	finish();
}

static void a_leader_is_not_removed(void)
{
	begin(3);
	CHECK_INT(order(leader(), CLUSTER_REMOVE, leader()), KV_ECONDITION);
	CHECK_INT(order(leader(), CLUSTER_ADD, 1), KV_ECONDITION);
	finish();
}

static void leadership_is_handed_over(void)
{
	unsigned old, target;
	struct sim_op *ops[20];

	begin(3);
	set(leader(), "a", "1");
	old = leader();
	target = follower();
	for (unsigned i = 0; i < 20; i++)
		ops[i] = begin_set(1 + i % 3, "b", "1");
	CHECK_INT(order(old, CLUSTER_TRANSFER, target), 0);
	CHECK_INT(leader(), target);
	for (unsigned i = 0; i < 20; i++)
		CHECK_INT(outcome(ops[i]), 0);
	/* To itself is no work. */
	CHECK_INT(order(old, CLUSTER_TRANSFER, target), 0);
	finish();
}

static void leadership_is_not_handed_to_a_node_that_is_away(void)
{
	unsigned old, target;

	begin(3);
	old = leader();
	target = follower();
	sim_crash(net, target, SIM_KILL);
	CHECK_INT(order(old, CLUSTER_TRANSFER, target), KV_EUNAVAILABLE);
	CHECK_INT(leader(), old);
	set(old, "a", "1");
	finish();
}

static bool is_free_to_end(struct sim_net *n, void *arg)
{
	const unsigned *node = arg;

	return !replica_resigns(sim_replica(n, *node));
}

static void a_leader_that_is_to_end_hands_over(void)
{
	struct sim_op *ops[20];
	unsigned old;

	begin(3);
	set(leader(), "a", "1");
	old = leader();
	for (unsigned i = 0; i < 20; i++)
		ops[i] = begin_set(1 + i % 3, "b", "1");
	replica_resign(sim_replica(net, old));
	CHECK(replica_resigns(sim_replica(net, old)));
	CHECK(sim_run_until(net, is_free_to_end, &old, 100));
	CHECK(!primary_leads(sim_primary(net, old)));
	/* Sooner than anybody could have missed it. */
	CHECK(sim_run_until(net, there_is_a_leader, &old, 50));
	for (unsigned i = 0; i < 20; i++)
		CHECK_INT(outcome(ops[i]), 0);
	finish();
}

static void a_leader_that_is_to_end_waits_for_nobody_in_vain(void)
{
	unsigned old;

	begin(3);
	set(leader(), "a", "1");
	old = leader();
	/* It has not noticed yet that they are away. */
	for (unsigned i = 1; i <= 3; i++)
		if (i != old)
			sim_crash(net, i, SIM_KILL);
	replica_resign(sim_replica(net, old));
	CHECK(sim_run_until(net, is_free_to_end, &old, 4000));
	/* A follower has nothing to hand over. */
	CHECK_INT(sim_start(net, old % 3 + 1), 0);
	replica_resign(sim_replica(net, old % 3 + 1));
	CHECK(!replica_resigns(sim_replica(net, old % 3 + 1)));
	finish();
}

/* ---- lost data ---- */

static void a_node_that_lost_its_data_does_not_vote(void)
{
	unsigned lead, wiped, third;

	begin(3);
	lead = leader();
	wiped = lead % 3 + 1;
	third = wiped % 3 + 1;
	sim_crash(net, third, SIM_POWER);
	set(lead, "a", "1");
	/* Only two have it, and one of them forgets. */
	sim_crash(net, wiped, SIM_KILL);
	sim_wipe(net, wiped);
	sim_crash(net, lead, SIM_KILL);
	CHECK_INT(sim_start(net, wiped), 0);
	CHECK_INT(sim_start(net, third), 0);
	sim_run_ms(net, 5000);
	CHECK_INT(sim_leader(net), 0);
	/* Those who know are a majority again. */
	CHECK_INT(sim_start(net, lead), 0);
	CHECK(has(leader(), "a", "1"));
	sim_run_ms(net, 1000);
	CHECK_STR(info(wiped, "state"), "ok");
	finish();
}

static void a_node_that_lost_its_data_is_repaired(void)
{
	unsigned lead, wiped;

	begin(3);
	set_many("k", 20);
	lead = leader();
	wiped = follower();
	sim_crash(net, wiped, SIM_KILL);
	sim_wipe(net, wiped);
	CHECK_INT(sim_start(net, wiped), 0);
	sim_run_ms(net, 1000);
	CHECK_STR(info(wiped, "state"), "lost its data: to be repaired");
	CHECK_INT(order(wiped, CLUSTER_REPAIR, wiped), 0);
	CHECK_STR(info(wiped, "state"), "ok");
	check_same(3);
	sim_crash(net, lead, SIM_POWER);
	CHECK(has_many(other_leader(lead), "k", 20));
	set(wiped, "b", "1");
	/* For good. */
	sim_crash(net, wiped, SIM_POWER);
	CHECK_INT(sim_start(net, wiped), 0);
	CHECK_INT(sim_start(net, lead), 0);
	check_same(3);
	finish();
}

static void a_sound_node_can_be_repaired_too(void)
{
	unsigned node;

	begin(3);
	set_many("k", 50);
	node = follower();
	run_compaction();
	CHECK_INT(order(leader(), CLUSTER_REPAIR, node), 0);
	check_same(3);
	CHECK_STR(info(node, "state"), "ok");
	finish();
}

/* Its old leader has a new member in its place, but nobody else knows. */
static void a_node_that_was_to_be_replaced_can_lead(void)
{
	unsigned old, next;

	begin(3);
	set(leader(), "a", "1");
	check_same(3);
	old = leader();
	next = follower();
	sim_partition(net, 1u << (old - 1));
	(void)sim_order(net, old, CLUSTER_REPAIR, next);
	sim_run_ms(net, 20);
	if (other_leader(old) != next)
		CHECK_INT(order(sim_leader(net), CLUSTER_TRANSFER, next), 0);
	sim_heal(net);
	set(next, "a", "2");
	check_same(3);
	CHECK_STR(info(old, "state"), "ok");
	finish();
}

static void a_node_killed_while_it_is_emptied_goes_on(void)
{
	for (unsigned ms = 1; ms < 60; ms += 4) {
		struct sim_op *op;
		unsigned node;

		begin_with((struct sim_options){.members = 3, .seed = ms});
		set_many("k", 20);
		node = follower();
		op = sim_order(net, leader(), CLUSTER_REPAIR, node);
		sim_run_ms(net, ms);
		sim_crash(net, node, SIM_POWER);
		CHECK_INT(sim_start(net, node), 0);
		CHECK_INT(outcome(op), 0);
		check_same(3);
		finish();
	}
}

static void a_node_that_fails_to_empty_itself_starts_again(void)
{
	const struct simfs_fault fault = {
		.kind = SIMFS_FAIL,
		.only = SIMFS_ONLY(SIMFS_MKDIR),
		.nth = 1,
		.error = 5,
	};
	struct sim_op *op;
	unsigned node;

	begin(3);
	set_many("k", 20);
	node = follower();
	simfs_inject(sim_disk(net, node), &fault);
	op = sim_order(net, leader(), CLUSTER_REPAIR, node);
	sim_run_ms(net, 500);
	CHECK(simfs_fired(sim_disk(net, node)) == 1);
	CHECK_STR(info(node, "state"), "failed");
	sim_crash(net, node, SIM_KILL);
	CHECK_INT(sim_start(net, node), 0);
	CHECK_INT(outcome(op), 0);
	check_same(3);
	finish();
}

static void an_order_is_answered_when_its_node_stops(void)
{
	struct sim_op *op;
	unsigned lead, other;

	begin(3);
	lead = leader();
	other = follower();
	sim_crash(net, other, SIM_KILL);
	op = sim_order(net, lead, CLUSTER_REPAIR, other);
	sim_run_ms(net, 200);
	CHECK(!op->done);
	sim_crash(net, lead, SIM_KILL);
	CHECK(op->done);
	CHECK_INT(op->code, KV_EUNREACHABLE);
	finish();
}

static void damage_first_segment(unsigned node)
{
	for (uint64_t at = 4096 + 48; at < 4096 + 400; at += 8)
		CHECK_INT(simfs_damage(sim_disk(net, node),
				       "/d/0000000000000001.log", at, 0xff),
			  0);
}

static bool is_ok(struct sim_net *n, void *arg)
{
	(void)n;
	return strcmp(info(*(unsigned *)arg, "state"), "ok") == 0;
}

/* And then is carried out by whichever of them leads, also for itself. */
static void an_order_waits_for_a_leader(void)
{
	struct sim_op *ops[3];

	begin(3);
	for (unsigned i = 0; i < 3; i++)
		ops[i] = sim_order(net, i + 1, CLUSTER_TRANSFER, i % 2 + 2);
	for (unsigned i = 0; i < 3; i++)
		CHECK_INT(outcome(ops[i]), 0);
	finish();
}

static void a_damaged_store_is_put_aside_and_refilled(void)
{
	char path[64];
	unsigned node;
	int r;

	begin(3);
	set_many("k", 50);
	set(leader(), "later", "1"); /* vouches for what it follows */
	node = follower();
	check_same(3);
	sim_run_ms(net, 20); /* on its disk, too */
	sim_crash(net, node, SIM_KILL);
	damage_first_segment(node);
	sim_trust(net, node, false);
	r = sim_start(net, node);
	CHECK_INT(r, KV_EDAMAGED);
	CHECK_INT(primary_quarantine("/d", simfs_fs(sim_disk(net, node)), path,
				     sizeof(path)),
		  0);
	CHECK_STR(path, "/d/damaged-1");
	CHECK_INT(sim_start(net, node), 0);
	CHECK_STR(info(node, "state"),
		  "has damaged data: to be resynchronised");
	/* After it was started again, too. */
	sim_crash(net, node, SIM_KILL);
	CHECK_INT(sim_start(net, node), 0);
	CHECK_STR(info(node, "state"),
		  "has damaged data: to be resynchronised");
	CHECK(sim_run_until(net, is_ok, &node, 10000));
	check_same(3);
	finish();
}

/* ---- beginning ---- */

static void a_cluster_begins_when_all_members_have_met(void)
{
	begin(3);
	for (unsigned i = 1; i <= 3; i++)
		sim_crash(net, i, SIM_KILL);
	for (unsigned i = 1; i <= 3; i++)
		sim_wipe(net, i);
	CHECK_INT(sim_start(net, 1), 0);
	CHECK_INT(sim_start(net, 2), 0);
	sim_run_ms(net, 3000);
	CHECK_INT(sim_leader(net), 0);
	CHECK_STR(info(1, "state"), "waiting for the other members");
	CHECK_INT(sim_start(net, 3), 0);
	set(leader(), "a", "1");
	/* From now on two are enough. */
	for (unsigned i = 1; i <= 3; i++)
		sim_crash(net, i, SIM_KILL);
	CHECK_INT(sim_start(net, 1), 0);
	CHECK_INT(sim_start(net, 3), 0);
	CHECK(has(leader(), "a", "1"));
	finish();
}

static struct peer_hello hello_of(unsigned node)
{
	struct peer_hello hello;

	replica_hello(sim_replica(net, node), "", &hello);
	return hello;
}

static void an_older_release_comes_too_late(void)
{
	struct peer_hello hello;

	begin(3);
	sim_run_ms(net, 1000);
	for (unsigned i = 1; i <= 3; i++)
		CHECK_INT(primary_protocol(sim_primary(net, i)),
			  PROTOCOL_HIGHEST);
	hello = hello_of(follower());
	hello.protocol = PROTOCOL_HIGHEST - 1;
	CHECK_INT(replica_accept(sim_replica(net, leader()), &hello), KV_EPERM);
	CHECK(strstr(err_text(), "too old") != NULL);
	finish();
}

static void the_protocol_is_learnt_while_a_member_is_down(void)
{
	unsigned wiped;

	begin_with((struct sim_options){.members = 5, .nodes = 6});
	sim_run_ms(net, 1000);
	sim_crash(net, 5, SIM_KILL);
	wiped = other_leader(5) % 4 + 1;
	CHECK_INT(sim_start(net, 6), 0);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_ADD, 6)), 0);
	CHECK_INT(primary_protocol(sim_primary(net, 6)), PROTOCOL_HIGHEST);
	sim_crash(net, wiped, SIM_KILL);
	sim_wipe(net, wiped);
	CHECK_INT(sim_start(net, wiped), 0);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_REPAIR, wiped)), 0);
	CHECK_INT(primary_protocol(sim_primary(net, wiped)), PROTOCOL_HIGHEST);
	finish();
}

static void supersede_a_founder(bool masterless)
{
	struct peer_hello member;
	struct sim_op *write;

	begin_with(
		(struct sim_options){.members = 1, .masterless = masterless});
	sim_crash(net, 1, SIM_KILL);
	sim_wipe(net, 1);
	CHECK_INT(sim_start(net, 1), 0);
	write = begin_set(1, "k", "v");
	sim_run_ms(net, PRIMARY_FOUNDING_MS / 2);
	member = hello_of(1);
	member.cluster_id ^= 1;
	member.id = member_id("n2", 1);
	memcpy(member.to, member.name, sizeof(member.to));
	snprintf(member.name, sizeof(member.name), "n2");
	CHECK_INT(replica_accept(sim_replica(net, 1), &member), 0);
	CHECK_INT(outcome(write), KV_EUNAVAILABLE);
	finish();
}

static void a_wiped_founder_is_superseded_before_its_first_write(void)
{
	supersede_a_founder(false);
	supersede_a_founder(true);
}

static void hellos_of_strangers_are_refused(void)
{
	struct peer_hello hello;
	struct replica *r;

	begin(3);
	r = sim_replica(net, leader());
	hello = hello_of(follower());
	CHECK_INT(replica_accept(r, &hello), 0);
	hello.cluster_id++;
	CHECK_INT(replica_accept(r, &hello), KV_EPERM);
	hello = hello_of(leader());
	CHECK_INT(replica_accept(r, &hello), KV_EPERM); /* its own name */
	hello = hello_of(follower());
	snprintf(hello.name, sizeof(hello.name), "n9");
	CHECK_INT(replica_accept(r, &hello), KV_EPERM);
	snprintf(hello.name, sizeof(hello.name), "no name");
	CHECK_INT(replica_accept(r, &hello), KV_EPERM);
	hello = hello_of(follower());
	hello.id = member_id("n9", 0);
	CHECK_INT(replica_accept(r, &hello), KV_EPERM);
	finish();
}

/* The returning node knows the leader under its old id, and replaces its link
 * to it just after it has forwarded the write. */
static void a_write_is_answered_when_its_link_is_replaced(void)
{
	unsigned repaired, absent;
	struct sim_op *op;

	begin(5);
	repaired = leader() % 5 + 1;
	absent = repaired % 5 + 1;
	check_same(5);
	sim_crash(net, absent, SIM_KILL);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_REPAIR, repaired)),
		  0);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_TRANSFER, repaired)),
		  0);
	CHECK_INT(sim_start(net, absent), 0);
	op = begin_set(absent, "a", "1");
	CHECK(outcome(op) == 0 || op->code == KV_EUNKNOWN);
	finish();
}

TEST_MAIN(T(a_write_is_answered_when_its_link_is_replaced),
	  T(a_node_that_was_away_too_long_gets_a_snapshot),
	  T(a_snapshot_survives_lost_links),
	  T(a_node_killed_while_it_fetches_starts_again),
	  T(a_node_is_added_and_votes),
	  T(an_addition_that_nobody_follows_is_given_up),
	  T(a_new_node_is_filled_by_a_snapshot),
	  T(a_single_node_grows_to_three), T(a_removed_node_disturbs_nobody),
	  T(a_leader_is_not_removed), T(leadership_is_handed_over),
	  T(leadership_is_not_handed_to_a_node_that_is_away),
	  T(a_leader_that_is_to_end_hands_over),
	  T(a_leader_that_is_to_end_waits_for_nobody_in_vain),
	  T(a_node_that_lost_its_data_does_not_vote),
	  T(a_node_that_lost_its_data_is_repaired),
	  T(a_sound_node_can_be_repaired_too),
	  T(a_node_that_was_to_be_replaced_can_lead),
	  T(a_node_killed_while_it_is_emptied_goes_on),
	  T(a_node_that_fails_to_empty_itself_starts_again),
	  T(an_order_is_answered_when_its_node_stops),
	  T(an_order_waits_for_a_leader),
	  T(a_damaged_store_is_put_aside_and_refilled),
	  T(a_cluster_begins_when_all_members_have_met),
	  T(an_older_release_comes_too_late),
	  T(a_wiped_founder_is_superseded_before_its_first_write),
	  T(the_protocol_is_learnt_while_a_member_is_down),
	  T(hellos_of_strangers_are_refused))
