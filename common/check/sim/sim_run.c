/*
 * sim_run.c - see sim_run.h: a run from its seed to its verdict.
 */
#include "check/sim/sim_run_impl.h"

#include "base/clock.h"
#include "base/err.h"
#include "check/sim/sim_documents.h"
#include "check/sim/sim_impl.h"
#include "search/search.h"
#include "store/log/store_log.h"
#include "store/register.h"

#include <stdio.h>
#include <sys/param.h>

#define PIECE_BYTES 8u
#define SNAPSHOT_PIECE_BYTES 256u /* a transfer takes many round trips */
#define SEGMENT_SIZE 16384u
#define GROUP_LOG_BYTES 8192u
#define FILE_MAX (1u << 20) /* a record can hold all of a stream */
#define HISTORY_BYTES (1u << 20)
#define SEARCH_BACKLOG 4096u /* so that the index has files */
#define PATIENCE_MS 1000u
#define REST_MS 30000u
/* The snapshot of an abandoned scan holds up compaction for this long. */
#define SCAN_LEASE_MS 60000u
/* Steps of a storm between looking at what the nodes have applied. */
#define AUDIT_STEPS 400u
#define DISTANCE_EVERY 19u /* seeds */

/* ---- conditions ---- */

static bool somebody_leads(struct sim_net *net, void *arg)
{
	unsigned leader = sim_leader(net);
	struct raft_status status;

	(void)arg;
	if (leader == 0)
		return false;
	raft_status(primary_core(sim_primary(net, leader)), &status);
	return status.can_read;
}

static bool cache_is_current(struct sim_net *net, void *arg)
{
	(void)net;
	return sim_cache_finish(arg);
}

static bool nothing_is_to_be_repaired(struct sim_net *net, void *arg)
{
	(void)net;
	sim_progress_write(arg);
	return sim_faults_repair(arg);
}

/* To replace a damaged segment may take writes that follow: so clients go on.
 */
static bool nothing_is_damaged(struct sim_net *net, void *arg)
{
	(void)net;
	sim_progress_write(arg);
	if (sim_faults_mend(arg))
		return true;
	sim_load_step(arg);
	return false;
}

static bool locks_are_free(struct sim_net *net, void *arg)
{
	(void)net;
	return sim_locks_finish(arg);
}

static bool all_catch_up(struct sim_net *net, void *arg)
{
	(void)net;
	sim_progress_write(arg);
	return sim_progress_caught_up(arg);
}

static bool hung_leader_is_replaced(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;

	sim_progress_write(run);
	return somebody_leads(net, NULL) && sim_leader(net) != run->faults.hung;
}

static bool pipelines_are_answered(struct sim_net *net, void *arg)
{
	(void)net;
	return sim_pipelines_check(arg);
}

static bool backup_is_current(struct sim_net *net, void *arg)
{
	(void)net;
	return sim_backup_finish(arg);
}

static bool subkeys_are_collected(struct sim_net *net, void *arg)
{
	(void)net;
	return sim_collections_finish(arg);
}

/* All members hold all of the leader's log, and have applied it. */
static bool all_agree(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;
	unsigned leader = sim_leader(net);
	uint64_t last;

	if (leader == 0)
		return false;
	last = store_appended(sim_log_store(net, leader));
	for (unsigned i = 1; i <= run->nodes; i++) {
		const struct member *m = sim_member(net, leader, i);

		if (m != NULL &&
		    (!m->voter || sim_log_store(net, i) == NULL ||
		     store_log_committed(sim_log_store(net, i)) != last))
			return false;
	}
	return true;
}

/* Each member keeps the majority's time, so two differ by twice the tolerance
 * at most, and by what their measurements missed. */
static bool times_agree(struct sim_net *net, void *arg)
{
	constexpr uint64_t MEASURING_MS = 500;
	const struct sim_run *run = arg;
	const unsigned leader = sim_leader(net);
	uint64_t earliest = UINT64_MAX, latest = 0;

	if (leader == 0)
		return false;
	for (unsigned i = 1; i <= run->nodes; i++) {
		if (sim_member(net, leader, i) == NULL)
			continue;
		earliest = MIN(earliest, sim_server_ms(&net->nodes[i]));
		latest = MAX(latest, sim_server_ms(&net->nodes[i]));
	}
	return latest <= earliest + 2 * CLOCK_TOLERANCE_MS + MEASURING_MS;
}

/* Of a masterless cluster: each key is the same everywhere, and what was
 * deleted is forgotten. */
static bool all_is_swept(struct sim_net *net, void *arg)
{
	struct sim_run *run = arg;
	unsigned leader = sim_leader(net);

	if (leader == 0)
		return false;
	for (unsigned i = 1; i <= run->nodes; i++)
		if (sim_member(net, leader, i) != NULL &&
		    store_register_deleted(sim_store(net, i)) != 0)
			return false;
	for (unsigned i = 1; i <= run->nodes; i++)
		if (sim_member(net, leader, i) != NULL &&
		    sim_digest(net, i) != sim_digest(net, leader))
			return false;
	return true;
}

static bool all_have_constant(struct sim_net *net, void *arg)
{
	const struct sim_run *run = arg;

	for (unsigned i = 1; i <= run->members; i++)
		if (sim_digest(net, i) == 0 ||
		    store_durable(sim_store(net, i)) !=
			    store_appended(sim_store(net, i)))
			return false;
	return true;
}

static void await_within(struct sim_run *run, unsigned ms,
			 sim_condition *condition, const char *what)
{
	if (sim_broken(run->net) == NULL &&
	    !sim_run_until(run->net, condition, run, ms))
		sim_break(run->net,
			  "%s within %u s after fault injection ended", what,
			  ms / 1000);
}

void sim_await(struct sim_run *run, sim_condition *condition, const char *what)
{
	await_within(run, REST_MS, condition, what);
}

/* ---- a run ---- */

/* Every solo run has documents, and one run of a cluster in seven. */
static void plan_documents(struct sim_run *run, struct sim_options *o)
{
	static const char *const prefix = SIM_DOCUMENT_PREFIX;
	static const struct search_options search[] = {
		{.backlog = SEARCH_BACKLOG},
		{.backlog = SEARCH_BACKLOG,
		 .prefixes = &prefix,
		 .nprefixes = 1},
	};
	uint64_t variant = o->solo ? o->seed : o->seed / 7;

	if (!o->solo && o->seed % 7 != 5)
		return;
	o->search = &search[variant / 4 % 2];
	/* A run without it is as one that has used it up. */
	o->ballast = variant % 2 == 0;
	o->compresses = variant % 3 == 1;
	if (variant % 11 == 2 && !o->masterless) {
		run->stream_node = 1;
		o->log_keep = HISTORY_BYTES;
		/* As leader, n1 would turn it off, which purges the history. */
		o->compresses &= o->solo;
	}
}

static int begin(struct sim_run *run, const struct sim_run_options *o)
{
	struct sim_options options = {
		.seed = o->seed,
		.masterless = o->masterless,
		.solo = o->solo,
		.patience_ms = PATIENCE_MS,
		.segment_size = SEGMENT_SIZE,
		.file_max = FILE_MAX,
		.miss_every = o->seed % 5 == 0 ? 3 : 0,
		.unique_values = true,
		.collections = !o->masterless && o->seed % 7 == 3,
		.compresses = o->seed % 14 == 3,
		.overlaps = o->seed % 11 % 2 != 0,
		.log = o->log,
		.log_arg = o->log_arg,
	};

	run->masterless = o->masterless;
	run->members = o->members != 0 ? o->members : o->seed % 3 == 0 ? 5 : 3;
	run->nodes = run->members + (o->seed % 2 == 0);
	run->solo = o->solo;
	if (o->solo)
		run->members = run->nodes = 1;
	plan_documents(run, &options);
	/* Any write of two changes is long then, and may travel in pieces. */
	if (!o->masterless && o->seed / 2 % 2 != 0) {
		options.step = 1;
		options.piece_bytes = o->seed / 4 % 2 != 0 ? PIECE_BYTES : 0;
	}
	run->progress.is_fast = !o->masterless && o->seed / 8 % 4 == 0;
	if (run->progress.is_fast)
		options.piece_bytes = SNAPSHOT_PIECE_BYTES;
	if (o->masterless) {
		options.jobs = o->seed / 2 % 2 != 0;
		options.group_log_bytes = GROUP_LOG_BYTES;
		options.step = o->seed / 4 % 2;
	}
	options.members = run->members;
	options.nodes = run->nodes;
	run->report->members = run->members;
	run->net = sim_net_new(&options);
	if (run->net == NULL)
		return KV_ENOMEM;
	for (unsigned i = run->members + 1; i <= run->nodes; i++)
		if (sim_start(run->net, i) != 0)
			return KV_ENOMEM;
	if (options.search != NULL)
		sim_documents_begin(run);
	if (!o->solo)
		sim_await(run, somebody_leads, "no leader was elected");
	(void)sim_set(run->net, 1, SIM_CONSTANT_KEY, "constant");
	sim_await(run, all_have_constant, "the first write was not replicated");
	run->first_write = store_appended(sim_store(run->net, 1));
	return sim_load_begin(run);
}

static void storm(struct sim_run *run, uint64_t steps)
{
	uint64_t end = sim_steps(run->net) + steps, audit = 0;

	sim_faults_begin(run);
	while (sim_steps(run->net) < end && sim_broken(run->net) == NULL) {
		sim_faults_step(run);
		sim_load_step(run);
		sim_pipelines_step(run);
		sim_backup_step(run);
		sim_ranges_step(run);
		sim_collections_step(run);
		sim_groups_step(run);
		sim_cache_step(run);
		sim_documents_step(run);
		sim_run_ms(run->net, 1);
		if (sim_steps(run->net) >= audit) {
			sim_audit(run->net);
			audit = sim_steps(run->net) + AUDIT_STEPS;
		}
	}
}

/* With all else in order, a leader whose disk hangs must hand over. */
static void hang_leader(struct sim_run *run)
{
	unsigned leader = sim_leader(run->net);

	if (sim_broken(run->net) != NULL)
		return;
	sim_log(run->net, "n%u's disk hangs", leader);
	run->faults.hung = leader;
	sim_hang_disk(run->net, leader, UINT64_MAX);
	sim_await(run, hung_leader_is_replaced,
		  "a leader with a hung disk was not replaced");
	sim_hang_disk(run->net, leader, 0);
	run->progress.round_end_us = 0;
	sim_await(run, all_catch_up,
		  "a node did not catch up after a hung disk");
}

static void recover_cluster(struct sim_run *run)
{
	sim_progress_begin(run);
	sim_await(run, somebody_leads, "no leader was elected");
	sim_await(run, nothing_is_to_be_repaired, "a node was not repaired");
	await_within(run, SCAN_LEASE_MS + REST_MS, nothing_is_damaged,
		     "a node still had damaged data");
	sim_await(run, all_catch_up, "a node did not catch up under load");
	if (!run->masterless && sim_run_draw(run, 16) == 0)
		hang_leader(run);
}

static int come_to_rest(struct sim_run *run)
{
	sim_faults_end(run);
	if (!run->solo)
		recover_cluster(run);
	sim_await(run, pipelines_are_answered, "a request was not answered");
	sim_await(run, cache_is_current, "a cached value was not invalidated");
	sim_await(run, locks_are_free, "locks and jobs were not all released");
	sim_await(run, subkeys_are_collected, "subkeys were not deleted");
	sim_await(run, backup_is_current, "the change stream did not catch up");
	sim_documents_finish(run);
	if (!run->solo) {
		sim_await(run, times_agree, "the members kept different times");
		sim_await(run, all_agree, "the members did not agree");
	}
	if (run->masterless)
		sim_await(run, all_is_swept,
			  "the members' data did not converge");
	if (sim_broken(run->net) == NULL)
		sim_audit(run->net);
	return sim_broken(run->net) == NULL ? sim_load_judge(run) : 0;
}

static void take_report(struct sim_run *run)
{
	struct sim_run_report *report = run->report;
	const char *broken = sim_broken(run->net);

	report->steps = sim_steps(run->net);
	report->wakeups = run->net->wakeups;
	report->virtual_ms = sim_now_us(run->net) / 1000;
	report->trace_hash = sim_trace_hash(run->net);
	if (broken != NULL)
		snprintf(report->broken, sizeof(report->broken), "%s", broken);
}

int sim_run(const struct sim_run_options *options,
	    struct sim_run_report *report)
{
	struct sim_run run = {.report = report};
	int r;

	*report = (struct sim_run_report){0};
	r = begin(&run, options);
	if (r == 0) {
		storm(&run, options->steps != 0 ? options->steps
			    : options->solo	? SIM_SOLO_STEPS
						: SIM_RUN_STEPS);
		r = sim_broken(run.net) == NULL ? come_to_rest(&run) : 0;
	}
	if (r == 0 && sim_broken(run.net) == NULL)
		sim_run_ending(&run);
	if (run.net != NULL)
		take_report(&run);
	sim_documents_end(&run);
	sim_load_end(&run);
	sim_net_free(run.net);
	if (r == 0 && report->broken[0] == '\0' && !options->solo &&
	    options->seed % DISTANCE_EVERY == 0)
		r = sim_run_distance(options, report);
	return r;
}

void sim_run_report_release(struct sim_run_report *report)
{
	buf_release(&report->details);
}
