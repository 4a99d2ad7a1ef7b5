/*
 * primary_snapshot_test.c - a node is resynchronised from a snapshot while
 * clients write and the leader compacts its log.
 */
#include "primary_cluster.h"

#define VALUE_BYTES 100000u
#define KEYS 60u /* six pieces of a snapshot */

static char value[VALUE_BYTES + 1];
static unsigned fetches, writes;

static void count_fetches(void *arg, const char *line)
{
	(void)arg;
	fetches += strstr(line, "fetching a snapshot") != NULL;
}

/* A tenth of a segment of garbage. */
static void churn(void)
{
	writes++;
	set(leader(), "churn", value);
	sim_run_ms(net, 20);
}

static uint64_t log_first(void)
{
	return store_log_first(sim_store(net, leader()));
}

/* Node `away` misses so much that it will need a snapshot. The links
 * are slow from then on. */
static unsigned begin_lagging(void)
{
	const struct sim_weather slow = {.delay_min = 50000,
					 .delay_max = 50000,
					 .flush_min = 100,
					 .flush_max = 100};
	unsigned away;
	char key[32];

	begin_with((struct sim_options){.members = 3,
					.segment_size = 1U << 20,
					.log_keep = 1U << 20,
					.file_max = 16U << 20,
					.log = count_fetches});
	memset(value, 'x', VALUE_BYTES);
	away = follower();
	sim_crash(net, away, SIM_POWER);
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "key%u", i);
		set(leader(), key, value);
	}
	for (writes = 0; log_first() == 1; churn())
		CHECK(writes < 1000);
	fetches = writes = 0;
	sim_weather(net, &slow);
	return away;
}

static bool has_installed(struct sim_net *n, void *node)
{
	const struct store *s = sim_store(n, *(unsigned *)node);

	return s != NULL && store_log_committed(s) > KEYS;
}

/* Starts the node, stalls it once it has installed its snapshot, and gives the
 * leader garbage and the time to compact it. Returns the snapshot's index. */
static uint64_t stall_after_transfer(unsigned node)
{
	uint64_t index = store_appended(sim_store(net, leader()));

	CHECK_INT(sim_start(net, node), 0);
	CHECK(sim_run_until(net, has_installed, &node, 5000));
	sim_pause(net, node);
	for (unsigned i = 0; i < 60; i++)
		churn();
	sim_run_ms(net, 15000);
	return index;
}

static void a_transfer_goes_on_while_clients_write(void)
{
	unsigned away = begin_lagging();

	CHECK_INT(sim_start(net, away), 0);
	while (!has_installed(net, &away)) {
		CHECK(writes < 100);
		churn();
	}
	CHECK_INT(fetches, 1);
	check_same(3);
	finish();
}

/* kv-cluster waits only while this figure grows. */
static void a_node_reports_how_much_of_a_snapshot_has_arrived(void)
{
	unsigned away = begin_lagging();

	CHECK_INT(sim_start(net, away), 0);
	while (strtoull(info(away, "incoming_bytes"), NULL, 10) < VALUE_BYTES) {
		CHECK(!has_installed(net, &away));
		sim_run_ms(net, 1);
	}
	CHECK(sim_run_until(net, has_installed, &away, 5000));
	CHECK_STR(info(away, "incoming_bytes"), "0");
	finish();
}

static void the_log_after_a_snapshot_is_retained_until_it_is_read(void)
{
	unsigned away = begin_lagging();
	uint64_t index = stall_after_transfer(away);

	CHECK(log_first() <= index + 1);
	sim_resume(net, away);
	check_same(3);
	CHECK_INT(fetches, 1);
	sim_run_ms(net, 20000);
	CHECK(log_first() > index + 1);
	finish();
}

static void nothing_is_retained_for_a_node_that_is_gone(void)
{
	unsigned away = begin_lagging();
	uint64_t index = stall_after_transfer(away);

	sim_crash(net, away, SIM_POWER);
	sim_run_ms(net, 30000);
	CHECK(log_first() > index + 1);
	CHECK_INT(sim_start(net, away), 0);
	check_same(3);
	finish();
}

/* Returns whether it answered. */
static bool check_stale_read(unsigned node)
{
	struct sim_op *op = begin_get(node, "key0", true);

	if (outcome(op) == 0)
		CHECK(op->found);
	else
		CHECK_INT(op->code, KV_EUNAVAILABLE);
	return op->code == 0;
}

static void check_stale_reads_during_repair(bool masterless)
{
	unsigned node, refused = 0;
	struct sim_op *repair;

	begin_with(
		(struct sim_options){.members = 3, .masterless = masterless});
	node = follower();
	sim_run_ms(net, 2000);
	set(node, "key0", "v");
	sim_run_ms(net, 2000);
	repair = sim_order(net, leader(), CLUSTER_REPAIR, node);
	for (unsigned ms = 0; !repair->done; ms++) {
		CHECK(ms < 20000);
		refused += !check_stale_read(node);
		sim_run_ms(net, 1);
	}
	CHECK_INT(repair->code, 0);
	CHECK(refused != 0);
	sim_run_ms(net, 500);
	CHECK(check_stale_read(node));

	sim_crash(net, node, SIM_POWER);
	sim_wipe(net, node);
	sim_partition(net, 1U << (node - 1));
	CHECK_INT(sim_start(net, node), 0);
	CHECK(!check_stale_read(node));
	finish();
}

static void an_erased_raft_node_answers_no_stale_read(void)
{
	check_stale_reads_during_repair(false);
}

static void an_erased_masterless_node_answers_no_stale_read(void)
{
	check_stale_reads_during_repair(true);
}

TEST_MAIN(T(a_transfer_goes_on_while_clients_write),
	  T(a_node_reports_how_much_of_a_snapshot_has_arrived),
	  T(the_log_after_a_snapshot_is_retained_until_it_is_read),
	  T_FULL(nothing_is_retained_for_a_node_that_is_gone),
	  T(an_erased_raft_node_answers_no_stale_read),
	  T(an_erased_masterless_node_answers_no_stale_read))
