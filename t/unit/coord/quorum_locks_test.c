/*
 * quorum_locks_test.c - locks in a masterless cluster: what its Raft group must
 * do for them, and what it must not do to reads and writes.
 */
#include "primary_cluster.h"

#include "coord/quorum/quorum_impl.h"
#include "store/directory.h"

#define LOG_BYTES 8192U
#define TTL_MS 600000U

static void begin_group(struct sim_options options)
{
	options.members = 3;
	options.masterless = true;
	options.jobs = true;
	options.group_log_bytes = LOG_BYTES;
	begin_with(options);
	(void)leader();
}

static struct sim_op *ask(unsigned node, enum op op, const char *name,
			  const char *holder)
{
	struct change c = {.key = slice_str(name), .value = slice_str(holder)};
	struct request req = {
		.op = op,
		.changes = &c,
		.nchanges = 1,
		.ttl_ms = op == OP_LOCK ? TTL_MS : 0,
	};

	return sim_submit(net, node, &req);
}

/* Returns the token. */
static uint64_t lock(unsigned node, const char *name, const char *holder)
{
	struct sim_op *op = ask(node, OP_LOCK, name, holder);

	CHECK_INT(outcome(op), 0);
	return op->version;
}

/* Takes and releases a lock `times` times; each token must exceed *last. */
static void cycle(unsigned node, unsigned times, uint64_t *last)
{
	while (times-- > 0) {
		uint64_t token = lock(node, "cycled", "me");

		CHECK(token > *last);
		*last = token;
		CHECK_INT(outcome(ask(node, OP_UNLOCK, "cycled", "me")), 0);
	}
}

static bool node_leads(struct sim_net *n, void *arg)
{
	return there_is_a_leader(n, NULL) && sim_leader(n) == *(unsigned *)arg;
}

/* Clients cannot ask a masterless cluster for this. */
static void make_leader(unsigned node)
{
	for (int i = 0; i < 20 && leader() != node; i++) {
		unsigned old = leader();

		sim_resign(net, old);
		(void)other_leader(old);
		sim_crash(net, old, SIM_STOP);
		CHECK_INT(sim_start(net, old), 0);
		(void)sim_run_until(net, node_leads, &node, 1000);
	}
	CHECK_INT(leader(), node);
}

static void a_lock_is_granted_only_once_a_majority_has_it(void)
{
	struct sim_op *op;
	unsigned old;

	begin_group((struct sim_options){0});
	old = leader();
	(void)lock(old, "other", "me");
	sim_partition(net, 1U << (old - 1));
	op = ask(old, OP_LOCK, "name", "first");
	CHECK_INT(outcome(op), KV_EUNKNOWN);
	(void)lock(other_leader(old), "name", "second");
	finish();
}

static void a_deposed_leader_renews_no_lock(void)
{
	unsigned old;

	begin_group((struct sim_options){0});
	old = leader();
	(void)lock(old, "name", "me");
	sim_partition(net, 1U << (old - 1));
	CHECK_INT(outcome(ask(old, OP_LOCK, "name", "me")), KV_EUNAVAILABLE);
	finish();
}

static void keys_are_written_while_locks_wait_for_an_election(void)
{
	struct sim_op *op;
	unsigned node;

	begin_group((struct sim_options){.patience_ms = 5000});
	node = follower();
	set(node, "k", "before");
	sim_crash(net, leader(), SIM_KILL);
	op = ask(node, OP_LOCK, "name", "me");
	set(node, "k", "during");
	CHECK(has(node, "k", "during"));
	CHECK_INT(sim_leader(net), 0);
	CHECK(!op->done);
	CHECK_INT(outcome(op), 0);
	finish();
}

static void count_file(void *arg, const char *name)
{
	(void)name;
	++*(unsigned *)arg;
}

static const char *numbered(unsigned i)
{
	static char name[16];

	snprintf(name, sizeof(name), "lock%u", i);
	return name;
}

/* The locks that stay held keep a segment from being compacted, which also has
 * old grants of those that change hands. */
static void the_log_stays_bounded(void)
{
	uint64_t last = 0;

	begin_group((struct sim_options){0});
	(void)lock(1, "kept", "me");
	for (unsigned i = 0; i < 200; i++)
		(void)lock(1, numbered(i), "me");
	cycle(1, 200, &last);
	for (unsigned i = 0; i < 5000; i++) {
		const char *name = numbered(i % 20 * 10);

		(void)lock(1, name, "me");
		CHECK_INT(outcome(ask(1, OP_UNLOCK, name, "me")), 0);
	}
	for (unsigned i = 1; i <= 3; i++) {
		const struct store *log = sim_log_store(net, i);
		unsigned files = 0;

		CHECK(store_appended(log) > 10000);
		CHECK(store_appended(log) - store_log_first(log) < 400);
		CHECK_INT(fs_list(simfs_fs(sim_disk(net, i)),
				  "/d/" QUORUM_MEMBERS_DIR, count_file, &files),
			  0);

		CHECK(files < 60);
	}
	CHECK_INT(outcome(ask(2, OP_LOCK, "kept", "you")), KV_ECONDITION);
	finish();
}

static void locks_and_tokens_survive_a_snapshot_and_a_power_cut(void)
{
	uint64_t last = 0, kept, end;
	unsigned away;

	begin_group((struct sim_options){0});
	away = follower();
	end = store_appended(sim_log_store(net, away));
	sim_crash(net, away, SIM_KILL);
	kept = lock(leader(), "kept", "me");
	cycle(leader(), 500, &last);
	CHECK(store_log_first(sim_log_store(net, leader())) > end + 1);
	CHECK_INT(sim_start(net, away), 0);
	sim_run_ms(net, 2000);
	make_leader(away);
	CHECK(lock(away, "kept", "me") == kept);
	cycle(away, 1, &last);

	for (unsigned i = 1; i <= 3; i++)
		sim_crash(net, i, SIM_POWER);
	for (unsigned i = 1; i <= 3; i++)
		CHECK_INT(sim_start(net, i), 0);
	CHECK_INT(outcome(ask(leader(), OP_LOCK, "kept", "you")),
		  KV_ECONDITION);
	cycle(leader(), 1, &last);
	finish();
}

/* With an older list, it could form a quorum with a node that was removed. */
static void a_restarted_node_does_not_go_back_to_an_older_member_list(void)
{
	uint64_t last = 0, list;

	begin_group((struct sim_options){.nodes = 4});
	cycle(1, 200, &last);
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(outcome(sim_order(net, 1, CLUSTER_ADD, 4)), 0);
	sim_run_ms(net, 500);
	list = sim_quorum(net, 2)->group.list;
	sim_crash(net, 2, SIM_KILL);
	sim_partition(net, 1U << 1);
	CHECK_INT(sim_start(net, 2), 0);
	sim_run_ms(net, 500);
	CHECK_INT(sim_quorum(net, 2)->group.list, list);
	/* As after a crash before it had saved that the list is committed. */
	CHECK_INT(directory_remove_markers(sim_log_store(net, 2),
					   COMMITTED_PREFIX, UINT64_MAX),
		  0);
	sim_crash(net, 2, SIM_KILL);
	CHECK_INT(sim_start(net, 2), 0);
	sim_run_ms(net, 500);
	CHECK(store_log_committed(sim_log_store(net, 2)) != 0);
	CHECK(store_log_committed(sim_log_store(net, 2)) < list);
	CHECK_INT(sim_quorum(net, 2)->group.list, 0);
	sim_heal(net);
	sim_run_ms(net, 2000);
	CHECK_INT(sim_quorum(net, 2)->group.list, list);
	finish();
}

/* It has not met the member that is down. */
static void a_node_that_joined_while_one_was_down_serves_locks(void)
{
	uint64_t last = 0;

	begin_group((struct sim_options){.nodes = 5});
	cycle(1, 1, &last);
	CHECK_INT(sim_start(net, 4), 0);
	CHECK_INT(outcome(sim_order(net, 1, CLUSTER_ADD, 4)), 0);
	sim_crash(net, 3, SIM_KILL);
	CHECK_INT(sim_start(net, 5), 0);
	CHECK_INT(outcome(sim_order(net, leader(), CLUSTER_ADD, 5)), 0);
	for (int i = 0; i < 50 && leader() != 5; i++) {
		unsigned old = leader();

		sim_crash(net, old, SIM_KILL);
		(void)other_leader(old);
		CHECK_INT(sim_start(net, old), 0);
		sim_run_ms(net, 1000);
	}
	CHECK_INT(leader(), 5);
	CHECK_INT(primary_protocol(sim_primary(net, 5)), PROTOCOL_HIGHEST);
	cycle(5, 1, &last);
	finish();
}

static void at_the_limit_only_new_locks_are_refused(void)
{
	begin_group((struct sim_options){.locks_max = 2});
	(void)lock(1, "a", "me");
	(void)lock(2, "b", "me");
	CHECK_INT(outcome(ask(3, OP_LOCK, "c", "me")), KV_ENOMEM);
	CHECK_INT(outcome(ask(3, OP_LOCK, "a", "you")), KV_ECONDITION);
	(void)lock(3, "a", "me");
	CHECK_INT(outcome(ask(1, OP_UNLOCK, "a", "me")), 0);
	(void)lock(3, "c", "me");
	finish();
}

TEST_MAIN(T(a_lock_is_granted_only_once_a_majority_has_it),
	  T(a_deposed_leader_renews_no_lock),
	  T(keys_are_written_while_locks_wait_for_an_election),
	  T_FULL(the_log_stays_bounded),
	  T(locks_and_tokens_survive_a_snapshot_and_a_power_cut),
	  T(a_restarted_node_does_not_go_back_to_an_older_member_list),
	  T(a_node_that_joined_while_one_was_down_serves_locks),
	  T(at_the_limit_only_new_locks_are_refused))
