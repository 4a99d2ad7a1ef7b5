/*
 * primary_room_test.c - nodes whose disks are full: as long as enough others
 * have room, no client hears of it.
 */
#include "primary_cluster.h"

#include "fs/ballast.h"
#include "store/store_internal.h"

#include <string.h>

/* Leaves so many bytes free on the node's disk. */
static void fill(unsigned node, uint64_t left)
{
	struct simfs *disk = sim_disk(net, node);

	simfs_limit(disk, UINT64_MAX);
	simfs_limit(disk, UINT64_MAX - fs_room(simfs_fs(disk), "/") + left);
}

/* The outcome of a write of some size. */
static int write_at(unsigned node, unsigned number)
{
	static char value[8000];
	char key[16];

	memset(value, 'v', sizeof(value) - 1);
	snprintf(key, sizeof(key), "key%u", number);
	return outcome(begin_set(node, key, value));
}

static void a_full_leader_refuses_nothing_that_others_have_room_for(void)
{
	const uint64_t low = 512u << 20;
	unsigned lead;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	for (unsigned node = 1; node <= 3; node++)
		fill(node, low);
	set_many("before", 2000); /* something is kept back by then */
	sim_run_ms(net, 1000);
	for (unsigned round = 0; round < 10; round++) {
		lead = leader();
		fill(lead, round * 8000);
		for (unsigned i = 0; i < 100; i++)
			CHECK_INT(write_at(lead, round * 100 + i), 0);
		CHECK(other_leader(lead) != lead);
		fill(lead, low);
		sim_run_ms(net, 2000); /* it looks once a second */
		check_same(3);
	}
	finish();
}

static void without_room_on_a_majority_it_is_refused_at_once(void)
{
	unsigned i = 0, lead;
	int r = 0;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	set_many("before", 2000);
	sim_run_ms(net, 1000);
	lead = leader();
	for (unsigned node = 1; node <= 3; node++)
		fill(node, 0);
	while (r == 0 && i < 1000)
		r = write_at(lead, i++);
	CHECK_INT(r, KV_EFULL);
	finish();
}

/* Or its next term would refuse writes without waiting for compaction. */
static void a_leader_that_steps_down_forgets_that_it_refused_writes(void)
{
	unsigned i = 0, lead;
	char heir[16];

	begin_with((struct sim_options){.members = 3, .ballast = true});
	set_many("before", 2000);
	sim_run_ms(net, 1000);
	lead = leader();
	for (unsigned node = 1; node <= 3; node++)
		fill(node, 0);
	while (write_at(lead, i) == 0)
		CHECK(i++ < 1000);
	sim_run_ms(net, 1500);
	lead = leader();
	CHECK(sim_store(net, lead)->space.refuses[0] != '\0');
	(void)snprintf(heir, sizeof(heir), "n%u", follower());
	CHECK_INT(
		sim_call(net, lead,
			 &(struct request){.op = OP_CLUSTER,
					   .order = {.kind = CLUSTER_TRANSFER,
						     .node = slice_str(heir)}},
			 5000)
			->code,
		0);
	sim_run_ms(net, 1000);
	CHECK(leader() != lead);
	CHECK_STR(sim_store(net, lead)->space.refuses, "");
	finish();
}

/* It cannot write down the new term, and so not take part; nor does it go on as
 * the leader that it was. */
static void a_leader_that_cannot_write_its_promises_leads_no_more(void)
{
	unsigned lead, other;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	set(leader(), "a", "1");
	lead = leader();
	fill(lead, 0);
	/* It hears of the new term before it has missed the others. */
	for (unsigned i = 1; i <= 3; i++)
		sim_cut(net, lead, i);
	other = other_leader(lead);
	sim_heal(net);
	for (unsigned i = 0; i < 50; i++) {
		(void)begin_set(lead, "b", "1");
		sim_run_ms(net, 1);
	}
	set(other, "c", "1");
	simfs_limit(sim_disk(net, lead), 0);
	check_same(3);
	finish();
}

/* Entries that were written in part wait, or give way to the next leader's. */
static void copy_on_write_fails_no_node(enum simfs_cow mode)
{
	begin_with((struct sim_options){.members = 3, .ballast = true});
	set_many("before", 2000);
	sim_run_ms(net, 1000);
	for (unsigned round = 0; round < 12; round++) {
		unsigned lead = leader();
		unsigned full = round % 2 ? lead : lead % 3 + 1;

		simfs_copy_on_write(sim_disk(net, full), mode);
		fill(full, round * 3000);
		for (unsigned i = 0; i < 40; i++)
			(void)write_at(lead, i);
		CHECK_INT(write_at(leader(), 40), 0);
		simfs_limit(sim_disk(net, full), 0);
		sim_run_ms(net, 3000);
		check_same(3);
	}
	finish();
}

static void a_full_copy_on_write_disk_fails_no_node(void)
{
	copy_on_write_fails_no_node(SIMFS_COW_AT_WRITE);
}

static void a_sync_that_finds_no_space_fails_no_node(void)
{
	copy_on_write_fails_no_node(SIMFS_COW_AT_SYNC);
}

static void a_full_leader_hands_over_while_an_addition_waits(void)
{
	const struct request add = {
		.op = OP_CLUSTER,
		.order = {.kind = CLUSTER_ADD,
			  .node = slice_str("absent"),
			  .address = slice_str("127.0.0.1:9")}};
	struct sim_op *adding;
	unsigned lead;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	lead = leader();
	fill(lead, 512u << 20);
	set_many("before", 2000);
	adding = sim_submit(net, lead, &add);
	sim_run_ms(net, 1000);
	CHECK(!adding->done);
	fill(lead, 0);
	for (unsigned i = 0; i < 100; i++)
		CHECK_INT(write_at(lead, i), 0);
	CHECK(leader() != lead);
	CHECK_INT(outcome(adding), KV_EUNKNOWN);
	finish();
}

static int write_large(unsigned node)
{
	static char value[600000];

	memset(value, 'v', sizeof(value) - 1);
	return outcome(begin_set(node, "large", value));
}

/* The first `nodes` from the leader on have space for small writes only. */
static unsigned begin_nearly_full(unsigned nodes)
{
	unsigned lead;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	set_many("before", 2000);
	sim_run_ms(net, 3000);
	lead = leader();
	for (unsigned i = 0; i < nodes; i++)
		fill((lead + i - 1) % 3 + 1, 400000);
	sim_run_ms(net, 2000);
	CHECK_INT(write_at(lead, 0), 0);
	CHECK_INT(leader(), lead);
	return lead;
}

static void a_leader_hands_over_for_a_write_that_only_the_others_can_take(void)
{
	unsigned lead = begin_nearly_full(1);

	CHECK_INT(write_large(lead), 0);
	CHECK(leader() != lead);
	finish();
}

static void a_write_that_fits_nowhere_changes_the_leader_once(void)
{
	unsigned lead = begin_nearly_full(3);
	long term = strtol(info(lead, "term"), NULL, 10);

	CHECK_INT(write_large(lead), KV_EFULL);
	CHECK_INT(write_at(lead, 1), 0);
	CHECK_INT(strtol(info(leader(), "term"), NULL, 10), term + 1);
	finish();
}

static void exhaust_inodes(void)
{
	for (unsigned node = 1; node <= 3; node++)
		simfs_exhaust_inodes(sim_disk(net, node));
}

/* Deletes every `stride`th of 50 keys. */
static int delete_some(unsigned first, unsigned stride)
{
	char names[50][16];
	struct change changes[50];
	const struct request req = {
		.op = OP_DELETE, .changes = changes, .nchanges = 50};

	for (unsigned i = 0; i < 50; i++) {
		snprintf(names[i], sizeof(names[i]), "k%u",
			 first + (i * stride));
		changes[i] = (struct change){.kind = CHANGE_DELETE,
					     .key = slice_str(names[i])};
	}
	return outcome(sim_submit(net, leader(), &req));
}

static int write_small(unsigned number)
{
	static char value[200];
	char key[16];

	memset(value, 'v', sizeof(value) - 1);
	snprintf(key, sizeof(key), "k%u", number);
	return outcome(begin_set(leader(), key, value));
}

/* Compaction waits for entries to be durable, and those need a new segment. */
static void deleting_frees_inodes_while_a_node_is_down(void)
{
	for (uint64_t seed = 4; seed <= 36; seed += 4) {
		unsigned n = 0;

		begin_with((struct sim_options){.seed = seed,
						.members = 3,
						.ballast = true,
						.jobs = true,
						.segment_max = 1u << 20});
		for (; n < 1500; n++)
			CHECK_INT(write_small(n), 0);
		sim_run_ms(net, 1000);
		sim_crash(net, follower(), SIM_KILL);
		exhaust_inodes();
		for (unsigned end = n + 1000; n < end && write_small(n) == 0;)
			n++;
		exhaust_inodes();
		for (unsigned i = 0; i < 4; i++)
			for (unsigned first = 0; first < n; first += 200)
				CHECK_INT(delete_some(first + i, 4), 0);
		for (unsigned i = 0, refused = 0; i < 500; i++) {
			while (write_small(i) != 0) {
				CHECK(++refused < 10);
				sim_run_ms(net, 1000);
			}
		}
		finish();
	}
}

static bool is_without_obstacle(void)
{
	return *info(leader(), "repair_obstacle") == '\0';
}

static void delete_keys(unsigned from, unsigned to)
{
	for (unsigned n = from; n < to; n++) {
		struct change c = {.kind = CHANGE_DELETE};
		char key[16];

		snprintf(key, sizeof(key), "key%u", n);
		c.key = slice_str(key);
		CHECK_INT(sim_call(net, leader(),
				   &(struct request){.op = OP_DELETE,
						     .changes = &c,
						     .nchanges = 1},
				   3000)
				  ->code,
			  0);
	}
}

/* It holds entries in memory that it could not write. */
static void a_full_follower_keeps_its_copy_while_the_data_does_not_fit(void)
{
	static char value[200000];
	char id[32], key[16];
	unsigned small;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	small = follower();
	memset(value, 'v', sizeof(value) - 1);
	for (unsigned n = 0; n < 60; n++) {
		if (n == 20) {
			check_same(3);
			fill(small, 0);
		}
		snprintf(key, sizeof(key), "key%u", n);
		CHECK_INT(outcome(begin_set(leader(), key, value)), 0);
	}
	snprintf(id, sizeof(id), "%s", info(small, "node_id"));
	delete_keys(0, 28);
	sim_run_ms(net, 15000);
	CHECK(strstr(info(leader(), "repair_obstacle"), "more disk space"));
	CHECK_STR(info(small, "node_id"), id);
	finish();
}

/* The follower lacks few entries, but has no room even for those. */
static void a_full_follower_is_copied_anew_when_that_is_safe(void)
{
	char id[32];
	unsigned small, other, n = 0;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	small = follower();
	other = 6 - small - leader();
	for (; n < 1000; n++)
		CHECK_INT(write_at(leader(), n), 0);
	check_same(3);
	fill(small, 0);
	for (; n < 1200; n++)
		CHECK_INT(write_at(leader(), n), 0);
	snprintf(id, sizeof(id), "%s", info(small, "node_id"));
	sim_run_ms(net, 15000);
	CHECK(strstr(info(leader(), "repair_obstacle"), "more disk space"));
	CHECK_STR(info(small, "node_id"), id);
	delete_keys(0, 500);
	sim_crash(net, other, SIM_KILL);
	sim_run_ms(net, 15000);
	CHECK_STR(info(small, "node_id"), id);
	CHECK_INT(sim_start(net, other), 0);
	sim_run_ms(net, 15000);
	check_same(3);
	CHECK(is_without_obstacle());
	finish();
}

/* The data fits by the time that the follower first asks. */
static void a_full_follower_waits_for_a_current_majority(void)
{
	unsigned small, other;
	char id[32];

	begin_with((struct sim_options){.members = 3, .ballast = true});
	small = follower();
	other = 6 - small - leader();
	for (unsigned n = 0; n < 1000; n++)
		CHECK_INT(write_at(leader(), n), 0);
	check_same(3);
	snprintf(id, sizeof(id), "%s", info(small, "node_id"));
	fill(small, 0);
	for (unsigned n = 1000; n < 1200; n++)
		CHECK_INT(write_at(leader(), n), 0);
	delete_keys(0, 500);
	sim_run_ms(net, 1000);
	sim_crash(net, other, SIM_KILL);
	sim_run_ms(net, 15000);
	CHECK(strstr(info(leader(), "repair_obstacle"), "2 other nodes"));
	CHECK_STR(info(small, "node_id"), id);
	CHECK_INT(sim_start(net, other), 0);
	sim_run_ms(net, 15000);
	check_same(3);
	finish();
}

static void an_erasure_may_use_the_last_reserve_but_a_snapshot_may_not(void)
{
	unsigned small;

	begin_with((struct sim_options){.members = 3, .ballast = true});
	small = follower();
	for (unsigned n = 0; n < 1000; n++)
		CHECK_INT(write_at(leader(), n), 0);
	check_same(3);
	fill(small, 0);
	for (unsigned n = 1000; n < 1200; n++)
		CHECK_INT(write_at(leader(), n), 0);
	sim_run_ms(net, 15000);
	(void)ballast_free(simfs_fs(sim_disk(net, small)), SIM_DIR, UINT64_MAX,
			   BALLAST_COMPACTION);
	fill(small, 0);
	store_import_claim(sim_store(net, small), 1);
	CHECK_INT(fs_room(simfs_fs(sim_disk(net, small)), SIM_DIR), 0);
	store_import_claim(sim_store(net, small), 0);
	CHECK(fs_room(simfs_fs(sim_disk(net, small)), SIM_DIR) != 0);
	finish();
}

TEST_MAIN(T_FULL(an_erasure_may_use_the_last_reserve_but_a_snapshot_may_not),
	  T_FULL(a_full_follower_is_copied_anew_when_that_is_safe),
	  T_FULL(a_full_follower_keeps_its_copy_while_the_data_does_not_fit),
	  T_FULL(a_full_follower_waits_for_a_current_majority),
	  T_FULL(a_leader_hands_over_for_a_write_that_only_the_others_can_take),
	  T_FULL(a_write_that_fits_nowhere_changes_the_leader_once),
	  T_FULL(deleting_frees_inodes_while_a_node_is_down),
	  T(a_full_leader_hands_over_while_an_addition_waits),
	  T(a_full_copy_on_write_disk_fails_no_node),
	  T(a_sync_that_finds_no_space_fails_no_node),
	  T_FULL(a_full_leader_refuses_nothing_that_others_have_room_for),
	  T(a_leader_that_steps_down_forgets_that_it_refused_writes),
	  T(without_room_on_a_majority_it_is_refused_at_once),
	  T(a_leader_that_cannot_write_its_promises_leads_no_more))
