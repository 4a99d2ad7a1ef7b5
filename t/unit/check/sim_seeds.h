/*
 * sim_seeds.h - simulated clusters in bad weather, one seed each: see
 * check/sim/sim_run.h.
 *
 * KV_SIM_SEEDS says how many seeds, KV_SIM_FIRST with which to begin.
 */
#ifndef T_SIM_SEEDS_H
#define T_SIM_SEEDS_H

#include "check/sim/sim_run.h"
#include "test.h"

#include <stdlib.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define SEEDS (test_is_quick() ? 20u : 100u)
#else
#define SEEDS (test_is_quick() ? 6u : 2000u)
#endif

/* A busy loop wakes a node eighty times a millisecond. Messages do not count,
 * because some runs send their entries in pieces of a few bytes. */
#define WAKEUPS_PER_MS_MAX 20u

static uint64_t number_from(const char *name, uint64_t otherwise)
{
	const char *text = getenv(name);

	return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

/* Whether something went wrong. */
static bool breaks(const struct sim_run_options *options)
{
	struct sim_run_report report;
	bool broken;

	CHECK_INT(sim_run(options, &report), 0);
	if (report.broken[0] == '\0' &&
	    report.wakeups > WAKEUPS_PER_MS_MAX * report.virtual_ms)
		snprintf(report.broken, sizeof(report.broken), "a node spins");
	broken = report.broken[0] != '\0';
	if (broken)
		printf("# seed %llu: %s\n", (unsigned long long)options->seed,
		       report.broken);
	sim_run_report_release(&report);
	return broken;
}

/* All keep what they promised. */
static void check_seeds(struct sim_run_options options)
{
	uint64_t first = number_from("KV_SIM_FIRST", 1);
	uint64_t n = number_from("KV_SIM_SEEDS", SEEDS), broken = 0;

	for (options.seed = first; options.seed < first + n; options.seed++) {
		broken += breaks(&options);
		if (broken != 0 && getenv("KV_FAIL_FAST") != NULL)
			break;
	}
	CHECK_INT(broken, 0);
}

/* The same seed gives the same run. */
static void check_repeats(struct sim_run_options options)
{
	for (options.seed = 1; options.seed <= test_rounds(12);
	     options.seed++) {
		struct sim_run_report once, again;

		CHECK_INT(sim_run(&options, &once), 0);
		CHECK_INT(sim_run(&options, &again), 0);
		CHECK(once.trace_hash == again.trace_hash);
		CHECK(once.steps == again.steps);
		CHECK(once.acked == again.acked);
		sim_run_report_release(&once);
		sim_run_report_release(&again);
	}
}

#endif
