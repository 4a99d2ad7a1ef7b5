/*
 * power_log_test.c - a replicated store survives power cuts at every point and
 * failures of every operation.
 */
#include "check/power/power_log.h"
#include "power_test.h"

static void no_entry_is_lost_at_any_cut_of_the_power(void)
{
	explore(power_explore_log,
		(struct power_options){.seed = 1,
				       .states = states_wanted(80000, 12000),
				       .no_faults = true});
}

static void no_entry_is_lost_when_any_operation_fails(void)
{
	explore(power_explore_log, (struct power_options){.seed = 1,
							  .steps = 120,
							  .no_cuts = true});
}

static void no_entry_is_lost_where_the_disk_fills_and_empties(void)
{
	explore(power_explore_log,
		(struct power_options){.seed = 1,
				       .steps = 500,
				       .limit = 4,
				       .states = states_wanted(40000, 10000),
				       .crowded = true,
				       .no_faults = true});
}

static void collections_stay_whole(void)
{
	struct power_options o = {.seed = 1,
				  .states = states_wanted(2000, 1000),
				  .limit = 2,
				  .collections = true,
				  .no_faults = true};

	explore(power_explore_log, o);
	o.crowded = true;
	o.steps = 120;
	explore(power_explore_log, o);
	explore(power_explore_log, (struct power_options){.seed = 1,
							  .steps = 50,
							  .collections = true,
							  .no_cuts = true});
}

/* This script comes to an import while a long write is not yet committed. */
static void a_snapshot_that_must_wait_is_no_failure(void)
{
	explore(power_explore_log, (struct power_options){.seed = 4,
							  .limit = 1,
							  .collections = true,
							  .no_faults = true});
}

static void compressed_values_keep_their_dictionaries(void)
{
	struct power_options o = {.seed = 1,
				  .states = states_wanted(2000, 1000),
				  .limit = 2,
				  .collections = true,
				  .compression = true,
				  .no_faults = true};

	explore(power_explore_log, o);
	o.crowded = true;
	o.steps = 120;
	explore(power_explore_log, o);
}

TEST_MAIN(T(compressed_values_keep_their_dictionaries),
	  T(collections_stay_whole), T(a_snapshot_that_must_wait_is_no_failure),
	  T(no_entry_is_lost_at_any_cut_of_the_power),
	  T(no_entry_is_lost_when_any_operation_fails),
	  T(no_entry_is_lost_where_the_disk_fills_and_empties))
