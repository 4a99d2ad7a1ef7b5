/*
 * sim_solo_test.c - a simulated solo server under fault injection.
 */
#include "sim_seeds.h"

static void a_solo_server_gives_no_wrong_answer(void)
{
	check_seeds((struct sim_run_options){.solo = true});
}

static void the_same_seed_gives_the_same_run(void)
{
	check_repeats((struct sim_run_options){.solo = true});
}

TEST_MAIN(T_FULL(the_same_seed_gives_the_same_run),
	  T(a_solo_server_gives_no_wrong_answer))
