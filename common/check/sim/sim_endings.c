/*
 * sim_endings.c - scenarios that end a run, after its history
 * has been judged. They lose data, or need more calm than random faults leave.
 */
#include "check/sim/sim_documents.h"

#include "check/sim/sim_impl.h"
#include "store/log/store_log.h"

#include <stdio.h>

#define FILLER_BYTES 3000u
#define FILLERS_MAX 200u
#define GARBAGE_FILLERS 120u
#define IDLE_MS 16000u /* store/write/tidy.c has finished by then */
#define RETRY_MS 250u
#define RETRIES 120u
#define DAMAGED_MS 500u

static unsigned writable_node(struct sim_run *run)
{
	return MAX(sim_leader(run->net), 1);
}

/* The value is random, so that it takes space even if it is compressed. */
static int write_filler(struct sim_run *run, unsigned number)
{
	char key[SIM_NAME_MAX], value[FILLER_BYTES + 1] = "";

	snprintf(key, sizeof(key), "filler:%u", number);
	for (unsigned i = 0; i < FILLER_BYTES; i++)
		value[i] = (char)('#' + sim_run_draw(run, 56));
	return sim_set(run->net, writable_node(run), key, value)->code;
}

static void restart(struct sim_run *run, unsigned node)
{
	sim_log(run->net, "n%u is restarted", node);
	sim_crash(run->net, node, SIM_KILL);
	if (sim_start(run->net, node) != 0)
		sim_break(run->net, "n%u failed to start: %s", node,
			  err_text());
}

/* The log of a solo server is damaged under its readers. They may get errors,
 * and the server may refuse to start, but no answer may be wrong. */
static void damage_log(struct sim_run *run)
{
	int r = 0;

	run->faults.has_damaged_data = true;
	run->report->damages++;
	sim_damage_once(run, sim_disk(run->net, 1), SIM_LOG_FILE, NULL, NULL);
	for (unsigned ms = 0; ms < 2 * DAMAGED_MS && r == 0; ms++) {
		if (ms == DAMAGED_MS) {
			sim_log(run->net, "n1 is restarted");
			sim_crash(run->net, 1, SIM_KILL);
			r = sim_start(run->net, 1);
		}
		sim_documents_step(run);
		sim_run_ms(run->net, 1);
	}
	if (r != 0 && r != KV_EDAMAGED)
		sim_break(run->net, "n1 failed to start: %s", err_text());
}

/* Only n1 has served backups and subscribers. After much garbage, a long idle
 * time and the loss of n1, a backup must still continue its archive. */
static void fail_backup_over(struct sim_run *run)
{
	unsigned bases;

	sim_run_ms(run->net, 2000); /* the stores notice that there is space */
	sim_archive_finish(run);
	bases = run->documents->archiver.bases;
	for (unsigned i = 0; i < GARBAGE_FILLERS; i++)
		write_filler(run, 0);
	if (run->solo)
		restart(run, 1);
	sim_run_ms(run->net, IDLE_MS);
	if (!run->solo) {
		sim_crash(run->net, 1, SIM_KILL);
		run->stream_node = 2;
	}
	sim_archive_finish(run);
	if (run->documents->archiver.bases != bases)
		sim_break(run->net,
			  "the backup has a gap: n%u dropped its history",
			  run->stream_node);
}

/* Retries the request until it succeeds. */
static void insist(struct sim_run *run, const struct request *req,
		   const char *what)
{
	const struct sim_op *op = NULL;

	for (unsigned i = 0; i < RETRIES; i++) {
		op = sim_call(run->net, writable_node(run), req, 10000);
		if (op->done && op->code == 0)
			return;
		sim_run_ms(run->net, RETRY_MS);
	}
	sim_break(run->net, "%s on a full disk: %s", what, op->message);
}

/* Another program takes all free space on every disk. The leader can still be
 * restarted or replaced, and deleting the keys lets writes resume. */
static void fill_disks(struct sim_run *run)
{
	const struct request delete = {.op = OP_DELETE,
				       .range.prefix = slice_str(""),
				       .has_range = true};
	struct change c = {.key = slice_str(SIM_DOCUMENT_PREFIX),
			   .value = slice_str("after the deletion")};
	unsigned n = 0;

	while (n < FILLERS_MAX / 4)
		write_filler(run, n++);
	sim_run_ms(run->net, 2000);
	for (unsigned i = 1; i <= run->nodes; i++)
		sim_fill_disk(run, i, SIMFS_IN_PLACE, 0);
	while (n < FILLERS_MAX && write_filler(run, n) == 0)
		n++;
	for (unsigned i = 1; i <= run->nodes; i++)
		sim_fill_disk(run, i, SIMFS_IN_PLACE, 0);
	restart(run, writable_node(run));
	insist(run, &delete, "keys cannot be deleted");
	insist(run,
	       &(struct request){.op = OP_SET, .changes = &c, .nchanges = 1},
	       "writes did not resume after all keys were deleted");
}

/* Whether all members have the leader's data. Meanwhile, only one of them at a
 * time may have been erased. */
static bool all_have_caught_up(struct sim_net *net, void *arg)
{
	const struct sim_run *run = arg;
	const unsigned leader = sim_leader(net);
	unsigned erased = 0;
	bool are_current = leader != 0;

	for (unsigned i = 1; leader != 0 && i <= run->nodes; i++) {
		const struct member *m = sim_member(net, leader, i);
		const struct store *store = sim_store(net, i);

		if (m == nullptr)
			continue;
		erased += !m->voter;
		are_current &= m->voter && store != nullptr &&
			       store_log_committed(store) ==
				       store_appended(sim_store(net, leader));
	}
	if (erased > 1)
		sim_break(net, "%u full followers were erased at once", erased);
	return are_current;
}

/* A minority of the nodes have smaller disks, which fill up. When deletions
 * have made the data fit, they catch up without any further space. */
static void fill_followers(struct sim_run *run)
{
	char prefix[] = "filler:1";
	const struct request delete = {.op = OP_DELETE,
				       .range.prefix = slice_str(prefix),
				       .has_range = true};
	unsigned n = 0, leader, followers[SIM_NODES_MAX], count = 0;

	while (n < 2 * FILLERS_MAX)
		write_filler(run, n++);
	sim_run_ms(run->net, 2000); /* the stores renew their reserves */
	sim_await(run, all_have_caught_up, "the fillers were not replicated");
	leader = writable_node(run);
	for (unsigned i = 1; i <= run->nodes; i++)
		if (i != leader && sim_member(run->net, leader, i) != nullptr)
			followers[count++] = i;
	for (unsigned i = 0; i < count / 2; i++)
		sim_fill_disk(run, followers[i], SIMFS_IN_PLACE, 0);
	/* The reserve of a follower takes the first of these. */
	while (n < 3 * FILLERS_MAX)
		write_filler(run, n++);
	for (const char *digit = "1245"; *digit != '\0'; digit++) {
		prefix[strlen(prefix) - 1] = *digit;
		insist(run, &delete, "keys cannot be deleted");
	}
	sim_await(run, all_have_caught_up, "a full follower did not catch up");
	sim_audit(run->net);
}

void sim_run_ending(struct sim_run *run)
{
	unsigned node = writable_node(run);

	if (run->documents == NULL && sim_run_draw(run, 8) == 0)
		sim_found_again(run);
	if (run->documents == NULL || run->masterless)
		return;
	if (!run->faults.has_damaged_data)
		sim_salvage(run, node);
	if (run->stream_node != 0)
		fail_backup_over(run);
	else if (run->net->options.ballast && sim_run_draw(run, 4) == 0)
		fill_disks(run);
	else if (run->solo)
		damage_log(run);
	else if (run->net->options.ballast)
		fill_followers(run);
}
