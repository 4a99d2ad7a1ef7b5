/*
 * sim_distance_test.c - simulated clusters on slow links.
 */
#include "check/sim/sim_run.h"
#include "test.h"

static void check_mode(bool masterless)
{
	for (uint64_t seed = 1; seed <= test_rounds(20); seed++) {
		const struct sim_run_options options = {
			.seed = seed, .masterless = masterless};
		struct sim_run_report report = {.members = seed % 3 ? 3 : 5};

		CHECK_INT(sim_run_distance(&options, &report), 0);
		if (report.broken[0] != '\0')
			printf("# seed %u: %s\n", (unsigned)seed,
			       report.broken);
		CHECK(report.broken[0] == '\0');
	}
}

static void slow_is_not_dead_in_raft_mode(void)
{
	check_mode(false);
}

static void slow_is_not_dead_in_masterless_mode(void)
{
	check_mode(true);
}

TEST_MAIN(T(slow_is_not_dead_in_raft_mode),
	  T(slow_is_not_dead_in_masterless_mode))
