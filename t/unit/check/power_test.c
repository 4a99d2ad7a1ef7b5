/*
 * power_test.c - the store survives power cuts at every point and failures of
 * every operation.
 */
#include "power_test.h"
#include "check/simfs/simfs.h"
#include "store_ask.h"

#include <errno.h>

static void nothing_is_lost_at_any_cut_of_the_power(void)
{
	explore(power_explore,
		(struct power_options){.seed = 1,
				       .states = states_wanted(100000, 30000),
				       .no_faults = true});
}

static void nothing_is_lost_when_any_operation_fails(void)
{
	explore(power_explore, (struct power_options){.seed = 1,
						      .steps = 80,
						      .no_cuts = true});
}

static void nothing_is_lost_where_the_disk_fills_and_empties(void)
{
	explore(power_explore,
		(struct power_options){.seed = 1,
				       .steps = 400,
				       .limit = 8,
				       .states = states_wanted(40000, 10000),
				       .crowded = true,
				       .no_faults = true});
}

#define LONG 10000 /* of these a segment holds one */

static int open_store(struct simfs *sim)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.segment_min = 1 << 14,
		.segment_max = 1 << 14,
		.create = true,
	};

	return store_open(&s, "/db", &o);
}

static void write_long(const char *key)
{
	static char value[LONG];

	CHECK_INT(set_ttl(key, slice_of(value, LONG), 0), 0);
}

/* Whatever a cut of the power leaves, the key is there, or never is. */
static void expect_after_cuts(const struct simfs *sim, const char *key,
			      bool there)
{
	struct simfs_cut cut;
	struct simfs_walk w;
	const unsigned *choice;

	CHECK_INT(simfs_cut_init(&cut, sim), 0);
	CHECK_INT(simfs_walk_init(&w, &cut, 64, 1), 0);
	while ((choice = simfs_walk_next(&w)) != NULL) {
		struct simfs *next = simfs_restart(&cut, choice);

		CHECK_INT(open_store(next), 0);
		CHECK(missing(key) == !there);
		CHECK_INT(store_close(s), 0);
		simfs_free(next);
	}
	simfs_walk_release(&w);
	simfs_cut_release(&cut);
}

static void a_write_whose_file_may_lose_its_name_does_not_come_and_go(void)
{
	struct simfs_fault fault = {.kind = SIMFS_FAIL,
				    .only = SIMFS_ONLY(SIMFS_SYNC_DIR),
				    .nth = 1,
				    .sticky = true,
				    .error = EIO};
	struct simfs *sim = simfs_new(0);
	struct store *opened;

	CHECK_INT(open_store(sim), 0);
	write_long("first");
	CHECK_INT(store_close(s), 0);
	CHECK_INT(open_store(sim), 0);
	simfs_inject(sim, &fault);
	write_long("second");
	CHECK(store_sync(s) != 0);
	CHECK(store_close(s) != 0);
	CHECK(open_store(sim) != 0);
	simfs_clear_faults(sim);
	CHECK_INT(open_store(sim), 0);
	opened = s;
	expect_after_cuts(sim, "second", !missing("second"));
	CHECK_INT(store_close(opened), 0);
	simfs_free(sim);
}

static void expect_kept(void *arg, const struct simfs *sim,
			const struct simfs_step *step)
{
	struct store *opened = s;

	(void)arg;
	(void)step;
	expect_after_cuts(sim, "kept", true);
	s = opened;
}

/* Compaction renames a segment to a spare, and fails to sync the directory. */
static void a_spare_is_not_reused_while_it_may_get_its_old_name_back(void)
{
	struct simfs_fault fault = {.kind = SIMFS_FAIL,
				    .only = SIMFS_ONLY(SIMFS_SYNC_DIR),
				    .error = EIO};
	/* It begins a segment, and leaves it too empty to prepare a spare. */
	static const char little[3000];
	bool fired = true;

	for (fault.nth = 1; fired; fault.nth++) {
		struct simfs *sim = simfs_new(0);

		CHECK_INT(open_store(sim), 0);
		for (int i = 0; i < 6; i++)
			write_long("kept");
		CHECK_INT(set_ttl("kept", slice_of(little, sizeof(little)), 0),
			  0);
		CHECK_INT(store_sync(s), 0);
		simfs_inject(sim, &fault);
		(void)store_maintain(s);
		fired = simfs_fired(sim) != 0;
		simfs_clear_faults(sim);
		(void)store_close(s);
		CHECK_INT(open_store(sim), 0);
		simfs_watch(sim, expect_kept, NULL);
		for (int i = 0; i < 3; i++)
			write_long("other");
		CHECK_INT(store_close(s), 0);
		simfs_free(sim);
	}
}

static void collections_stay_whole(void)
{
	struct power_options o = {.seed = 1,
				  .states = states_wanted(2000, 1000),
				  .limit = 2,
				  .collections = true,
				  .no_faults = true};

	explore(power_explore, o);
	o.crowded = true;
	o.steps = 120;
	explore(power_explore, o);
	explore(power_explore, (struct power_options){.seed = 1,
						      .steps = 30,
						      .collections = true,
						      .no_cuts = true});
}

static void compressed_values_keep_their_dictionaries(void)
{
	struct power_options o = {.seed = 1,
				  .states = states_wanted(2000, 1000),
				  .limit = 2,
				  .collections = true,
				  .compression = true,
				  .no_faults = true};

	explore(power_explore, o);
	o.crowded = true;
	o.steps = 120;
	explore(power_explore, o);
}

TEST_MAIN(T(compressed_values_keep_their_dictionaries),
	  T(collections_stay_whole), T(nothing_is_lost_at_any_cut_of_the_power),
	  T(nothing_is_lost_when_any_operation_fails),
	  T(nothing_is_lost_where_the_disk_fills_and_empties),
	  T(a_write_whose_file_may_lose_its_name_does_not_come_and_go),
	  T(a_spare_is_not_reused_while_it_may_get_its_old_name_back))
