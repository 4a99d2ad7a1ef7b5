/*
 * sim_progress.c - liveness under load, once faults have stopped.
 *
 * A client goes on writing while the cluster recovers. In one Raft seed of four
 * it is fast and links are slow, so that the log is compacted during a snapshot
 * transfer.
 */
#include "check/sim/sim_run_impl.h"

#include "base/bytes.h"
#include "check/sim/sim_impl.h"
#include "store/secondary.h"

#define STREAM (UINT64_MAX - 1)
#define FAST_PAUSE_US 3000u
#define FAST_BYTES 900u
#define FAST_BURST 8u /* pipelined */
#define PAUSE_US 50000u
/* A member has caught up if it commits a new entry within this time. */
#define ROUND_US 500000u

void sim_progress_begin(struct sim_run *run)
{
	struct sim_weather slow_links = run->net->weather;

	slow_links.delay_min = 2000;
	slow_links.delay_max = 6000;
	if (run->progress.is_fast)
		sim_weather(run->net, &slow_links);
}

static struct sim_op *send_write(struct sim_run *run, unsigned node, unsigned i)
{
	char key[] = {'w', (char)('0' + i)}, value[FAST_BYTES];
	size_t len = run->progress.is_fast ? sizeof(value) : sizeof(uint64_t);
	struct change c = {.key = slice_of(key, sizeof(key)),
			   .value = slice_of(value, len)};
	const struct request req = {.op = OP_SET,
				    .changes = &c,
				    .nchanges = 1,
				    .source.stream = STREAM};

	memset(value, '.', len);
	put_le64(value, ++run->load.serial);
	return sim_submit(run->net, node, &req);
}

void sim_progress_write(struct sim_run *run)
{
	struct sim_progress *p = &run->progress;
	unsigned node;

	if (p->next_us > sim_now_us(run->net) ||
	    (p->op != NULL && !p->op->done))
		return;
	p->acked += p->op != NULL && p->op->code == 0;
	p->next_us =
		sim_now_us(run->net) + (p->is_fast ? FAST_PAUSE_US : PAUSE_US);
	node = sim_leader(run->net);
	if (node == 0)
		node = sim_any_node(run);
	for (unsigned i = 0; i < (p->is_fast ? FAST_BURST : 1); i++)
		p->op = send_write(run, node, i);
}

/* A member that lives on one snapshot after another does not catch up. */
static bool follows_log(struct sim_run *run, unsigned node)
{
	const struct sim_progress *p = &run->progress;
	const struct store *log = sim_log_store(run->net, node);

	return log != NULL && store_id(log) == p->log_ids[node] &&
	       store_log_committed(log) >= p->goal;
}

static void begin_round(struct sim_run *run, unsigned leader)
{
	struct sim_progress *p = &run->progress;

	p->round_end_us = sim_now_us(run->net) + ROUND_US;
	p->acked = 0;
	/* Clients' writes do not reach the log of a masterless cluster. */
	p->goal = store_appended(sim_log_store(run->net, leader)) +
		  !run->masterless;
	for (unsigned i = 1; i <= run->nodes; i++) {
		const struct store *log = sim_log_store(run->net, i);

		p->log_ids[i] = log != NULL ? store_id(log) : 0;
	}
}

/* Of masterless nodes: anti-entropy has repaired keys that nobody writes now.
 */
static bool has_same_keys(struct sim_run *run, unsigned node, unsigned leader)
{
	return sim_digest_of(run->net, node, SIM_PIPELINE_PREFIX) ==
	       sim_digest_of(run->net, leader, SIM_PIPELINE_PREFIX);
}

bool sim_progress_caught_up(struct sim_run *run)
{
	struct sim_progress *p = &run->progress;
	unsigned leader = sim_leader(run->net);

	if (leader == 0)
		return false;
	if (p->round_end_us <= sim_now_us(run->net))
		begin_round(run, leader);
	if (p->acked == 0)
		return false;
	for (unsigned i = 1; i <= run->nodes; i++) {
		const struct member *m = sim_member(run->net, leader, i);

		if (m != NULL && (!m->voter || !follows_log(run, i)))
			return false;
	}
	p->acked = 0; /* the comparison is slow: once per write */
	for (unsigned i = 1; run->masterless && i <= run->nodes; i++)
		if (sim_member(run->net, leader, i) != NULL &&
		    !has_same_keys(run, i, leader))
			return false;
	return true;
}
