/*
 * sim_masterless_test.c - simulated masterless clusters in bad weather. A storm
 * is shorter than in sim_test.c: coming to rest takes its time.
 */
#include "sim_seeds.h"

#define STEPS 2000u

static void masterless_clusters_in_bad_weather_keep_what_they_promised(void)
{
	check_seeds(
		(struct sim_run_options){.masterless = true, .steps = STEPS});
}

static void the_same_seed_gives_the_same_run(void)
{
	check_repeats((struct sim_run_options){.masterless = true});
}

TEST_MAIN(T_FULL(the_same_seed_gives_the_same_run),
	  T(masterless_clusters_in_bad_weather_keep_what_they_promised))
