/*
 * primary_resync_test.c - a member with an empty directory resynchronises
 * itself, and one with data does not. Each test runs in both modes.
 */
#include "primary_cluster.h"

#include "store/directory.h"

#define LOST "lost its data: to be repaired"

static bool is_voter(struct sim_net *n, void *node)
{
	return primary_check_copy(sim_primary(n, *(unsigned *)node)) == 0;
}

static bool is_learner(struct sim_net *n, void *node)
{
	unsigned lead = sim_leader(n);

	return lead != 0 && !sim_member(n, lead, *(unsigned *)node)->voter;
}

static void await_voter(unsigned node)
{
	CHECK(sim_run_until(net, is_voter, &node, 30000));
}

static void begin_in(bool masterless, unsigned members)
{
	begin_with((struct sim_options){.members = members,
					.nodes = members + 1,
					.masterless = masterless});
	for (unsigned i = 1; i <= members; i++)
		await_voter(i);
	set(1, "k", "old");
}

static void lose_disk(unsigned node)
{
	sim_crash(net, node, SIM_KILL);
	sim_wipe(net, node);
	CHECK_INT(sim_start(net, node), 0);
}

static void check_recovers(unsigned node, const char *value)
{
	struct sim_op *op;

	await_voter(node);
	sim_run_ms(net, 100);
	op = begin_get(node, "k", true);
	CHECK_INT(outcome(op), 0);
	CHECK(slice_eq(buf_slice(&op->value), slice_str(value)));
}

static void founders_and_joiners_recover_repeatedly(void)
{
	for (int masterless = 0; masterless < 2; masterless++) {
		begin_in(masterless, 2);
		CHECK_INT(sim_start(net, 3), 0);
		CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_ADD, 3)), 0);
		for (unsigned i = 0; i < 6; i++) {
			lose_disk(i % 3 + 1);
			check_recovers(i % 3 + 1, "old");
		}
		finish();
	}
}

static void two_of_five_wait_for_the_last_copy_of_a_write(void)
{
	for (int masterless = 0; masterless < 2; masterless++) {
		begin_in(masterless, 5);
		sim_crash(net, 4, SIM_KILL);
		sim_crash(net, 5, SIM_KILL);
		set(leader(), "k", "new");
		sim_crash(net, 3, SIM_KILL);
		lose_disk(1);
		lose_disk(2);
		CHECK_INT(sim_start(net, 4), 0);
		CHECK_INT(sim_start(net, 5), 0);
		sim_run_ms(net, 6000);
		CHECK_INT(outcome(begin_get(4, "k", false)), KV_EUNAVAILABLE);
		CHECK_INT(sim_start(net, 3), 0);
		check_recovers(1, "new");
		check_recovers(2, "new");
		finish();
	}
}

static void two_of_three_never_form_a_quorum(void)
{
	for (int masterless = 0; masterless < 2; masterless++) {
		unsigned lead;

		begin_in(masterless, 3);
		lead = leader();
		lose_disk(lead % 3 + 1);
		lose_disk((lead + 1) % 3 + 1);
		sim_run_ms(net, 10000);
		for (unsigned i = 1; i <= 3; i++) {
			CHECK(sim_member(net, lead, i)->voter);
			CHECK_INT(outcome(begin_set(i, "k", "new")),
				  KV_EUNAVAILABLE);
		}
		finish();
	}
}

static void resynchronisation_survives_a_crash_or_another_loss(void)
{
	for (unsigned i = 0; i < 24; i++) {
		unsigned node = 2, victim;

		begin_in(i % 2, 3);
		lose_disk(node);
		CHECK(sim_run_until(net, is_learner, &node, 10000));
		victim = i % 3 == 0 ? leader() : node;
		sim_run_ms(net, (uint64_t)i * 3);
		sim_crash(net, victim, SIM_POWER);
		if (i % 3 == 1)
			sim_wipe(net, victim);
		CHECK_INT(sim_start(net, victim), 0);
		check_recovers(node, "old");
		finish();
	}
}

static void a_disk_that_was_not_mounted_is_kept_when_it_returns(void)
{
	for (int masterless = 0; masterless < 2; masterless++) {
		begin_in(masterless, 3);
		sim_run_ms(net, 100);
		sim_crash(net, 3, SIM_STOP);
		sim_back_up(net, 3);
		lose_disk(3);
		check_recovers(3, "old");
		sim_crash(net, 3, SIM_STOP);
		sim_restore(net, 3, SIM_DISK);
		CHECK_INT(sim_start(net, 3), 0);
		sim_run_ms(net, 10000);
		CHECK_STR(info(3, "state"),
			  "went back to an older state: to be repaired");
		finish();
	}
}

static void a_disk_that_returns_during_resynchronisation_is_kept(void)
{
	for (unsigned i = 0; i < 4; i++) {
		unsigned node = 3, lead;

		begin_in(i & 1, 3);
		sim_run_ms(net, 100);
		sim_crash(net, node, SIM_STOP);
		sim_back_up(net, node);
		lose_disk(node);
		CHECK(sim_run_until(net, is_learner, &node, 10000));
		sim_crash(net, node, SIM_KILL);
		sim_run_ms(net, 100);
		if (i & 2) { /* the next leader has only the log to go by */
			lead = leader();
			sim_crash(net, lead, SIM_KILL);
			CHECK_INT(sim_start(net, lead), 0);
		}
		sim_restore(net, node, SIM_DISK);
		CHECK_INT(sim_start(net, node), 0);
		sim_run_ms(net, 10000);
		CHECK_STR(info(node, "state"),
			  "went back to an older state: to be repaired");
		CHECK_INT(
			outcome(sim_order(net, leader(), CLUSTER_REPAIR, node)),
			0);
		check_recovers(node, "old");
		finish();
	}
}

/* A listing may skip files if they are removed meanwhile. */
static int unlink_member_files(struct fs *fs)
{
	struct buf names = {0};
	int r = directory_list(fs, "/d/members", &names);

	NAMES_FOREACH (name, &names)
		CHECK_INT(directory_unlink(fs, "/d/members", name), 0);
	buf_release(&names);
	return r;
}

static void data_without_raft_state_waits_for_repair(void)
{
	for (int masterless = 0; masterless < 2; masterless++) {
		struct fs *fs;

		begin_in(masterless, 3);
		sim_run_ms(net, 100);
		sim_crash(net, 3, SIM_STOP);
		sim_back_up(net, 3);
		sim_restore(net, 3, SIM_DISK); /* it may forget its term */
		fs = simfs_fs(sim_disk(net, 3));
		CHECK_INT(masterless ? unlink_member_files(fs)
				     : fs_unlink(fs, "/d/kv.raft"),
			  0);
		CHECK_INT(sim_start(net, 3), 0);
		sim_run_ms(net, 10000);
		CHECK_STR(info(3, "state"), LOST);
		finish();
	}
}

static void repair_and_remove_succeed_at_any_moment(void)
{
	for (unsigned i = 0; i < 32; i++) {
		bool removes = i & 2;
		unsigned node;

		begin_in(i & 1, 3);
		node = follower();
		lose_disk(node);
		sim_run_ms(net, 1800 + (uint64_t)i * 25);
		CHECK_INT(outcome(sim_order(net, leader(),
					    removes ? CLUSTER_REMOVE
						    : CLUSTER_REPAIR,
					    node)),
			  0);
		if (removes)
			CHECK(sim_member(net, leader(), node) == NULL);
		else
			check_recovers(node, "old");
		finish();
	}
}

TEST_MAIN(T(founders_and_joiners_recover_repeatedly),
	  T(two_of_five_wait_for_the_last_copy_of_a_write),
	  T(two_of_three_never_form_a_quorum),
	  T_FULL(resynchronisation_survives_a_crash_or_another_loss),
	  T(a_disk_that_was_not_mounted_is_kept_when_it_returns),
	  T(a_disk_that_returns_during_resynchronisation_is_kept),
	  T(data_without_raft_state_waits_for_repair),
	  T_FULL(repair_and_remove_succeed_at_any_moment))
