/*
 * sim_test.c - simulated clusters in bad weather.
 */
#include "sim_seeds.h"

static void clusters_in_bad_weather_keep_what_they_promised(void)
{
	check_seeds((struct sim_run_options){.masterless = false});
}

static void the_same_seed_gives_the_same_run(void)
{
	check_repeats((struct sim_run_options){.masterless = false});
}

static void another_seed_gives_another_run(void)
{
	struct sim_run_options a = {.seed = 1}, b = {.seed = 7};
	struct sim_run_report one, other;

	CHECK_INT(sim_run(&a, &one), 0);
	CHECK_INT(sim_run(&b, &other), 0);
	CHECK(one.trace_hash != other.trace_hash);
	sim_run_report_release(&one);
	sim_run_report_release(&other);
}

TEST_MAIN(T_FULL(the_same_seed_gives_the_same_run),
	  T(another_seed_gives_another_run),
	  T(clusters_in_bad_weather_keep_what_they_promised))
