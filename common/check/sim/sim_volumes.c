/*
 * sim_volumes.c - an ending in which all founders start without their volumes,
 * found a second cluster and write to it. Then the volumes return one by one.
 * From the first of them on, no node may serve the second cluster, and in the
 * end each volume must hold what it held.
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"

#include <stdio.h>

#define REBOOT_MS 3000u /* longer than a clock is behind */
#define MEET_MS 200u
#define WRITES_MAX 300u /* enough to need a snapshot */
#define SECOND_PREFIX "second:"

static void start_node(struct sim_run *run, unsigned node)
{
	if (sim_start(run->net, node) != 0)
		sim_break(run->net, "n%u failed to start: %s", node,
			  err_text());
}

static bool takes_a_write(struct sim_net *net, void *arg)
{
	char key[SIM_NAME_MAX], value[200];
	struct sim_run *run = arg;
	unsigned serial = (unsigned)run->load.serial++;
	const struct sim_op *op;

	snprintf(key, sizeof(key), SECOND_PREFIX "%u", serial % 8);
	snprintf(value, sizeof(value), "%0190u", serial);
	op = sim_set(net, 1, key, value);
	return op->done && op->code == 0;
}

static bool all_serve(struct sim_net *net, void *arg)
{
	const struct sim_run *run = arg;
	bool all = true;

	for (unsigned i = 1; i <= run->members; i++) {
		const struct sim_op *op = sim_get(net, i, SIM_CONSTANT_KEY);

		if (op->done && op->code == 0 && !op->found)
			sim_break(net, "n%u serves a second founding", i);
		all = all && op->found;
	}
	return all;
}

void sim_found_again(struct sim_run *run)
{
	struct sim_net *net = run->net;
	unsigned first = (unsigned)sim_run_draw(run, run->members);

	sim_log(net, "all nodes restart without their volumes");
	for (unsigned i = 1; i <= run->nodes; i++)
		sim_crash(net, i, SIM_KILL);
	sim_run_ms(net, REBOOT_MS);
	for (unsigned i = 1; i <= run->members; i++) {
		sim_unmount(net, i);
		start_node(run, i);
	}
	for (uint64_t n = 1 + sim_run_draw(run, WRITES_MAX); n != 0; n--)
		sim_await(run, takes_a_write, "no second cluster was founded");
	sim_run_ms(net, MEET_MS);
	for (unsigned i = 0; i < run->members && sim_broken(net) == NULL; i++) {
		unsigned node = 1 + (first + i) % run->members;

		sim_log(net, "n%u gets its volume back", node);
		sim_crash(net, node, SIM_KILL);
		sim_mount(net, node);
		start_node(run, node);
		sim_run_ms(net, MEET_MS);
		(void)all_serve(net, run);
	}
	sim_await(run, all_serve, "the first cluster did not return");
	for (unsigned i = 1; i <= run->members && sim_broken(net) == NULL; i++)
		if (sim_digest_of(net, i, SECOND_PREFIX) != 0)
			sim_break(net, "n%u took keys of a second founding", i);
}
