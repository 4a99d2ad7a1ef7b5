/*
 * sim_ranges.c - a client of a masterless cluster that counts and deletes
 * prefixes, in three seeds of eight.
 *
 * These runs lower the nodes' limits, so that a few keys take several pages,
 * exceed an atomic delete and need several expiry operations. The client is the
 * only writer of its prefix, so it knows every count. After a write with an
 * unknown outcome it takes a new prefix.
 */
#include "check/sim/sim_run_impl.h"

#include "check/sim/sim_impl.h"
#include "coord/quorum/quorum_impl.h"

#include <stdio.h>

static const struct quorum_limits limits = {.page_bytes = 64,
					    .parcel_bytes = 256,
					    .delete_keys = 5,
					    .expiry_keys = 1,
					    .range_keys = 8};

/* Prefixes that are left behind make every scan longer. */
#define GENERATIONS 12u
#define TTL_MAX_MS 300u

enum step { FILL, DELETE_ONE, COUNT, DELETE_ALL, COUNT_AGAIN, STEPS };

static void begin_generation(struct sim_ranges *r)
{
	r->generation++;
	r->step = FILL;
}

static void ask(struct sim_run *run, struct sim_ranges *r)
{
	char prefix[SIM_NAME_MAX], names[SIM_RANGE_KEYS][2 * SIM_NAME_MAX];
	struct change changes[SIM_RANGE_KEYS];
	struct request req = {.op = OP_COUNT};
	unsigned node = sim_any_node(run);
	uint64_t expires_ms = 0;

	if (r->step == FILL) {
		r->keys = 2 + (unsigned)sim_run_draw(run, SIM_RANGE_KEYS - 1);
		r->expire = sim_run_draw(run, 4) == 0;
	}
	if (r->step == FILL && r->expire)
		expires_ms = sim_wall_ms(&run->net->nodes[node]) + 1 +
			     sim_run_draw(run, TTL_MAX_MS);
	snprintf(prefix, sizeof(prefix), "r%u:", r->generation);
	for (unsigned i = 0; i < SIM_RANGE_KEYS; i++) {
		snprintf(names[i], sizeof(names[i]), "%s%u", prefix, i);
		changes[i] = (struct change){.key = slice_str(names[i]),
					     .value = slice_str(names[i]),
					     .expires_ms = expires_ms};
	}
	if (r->step == FILL || r->step == DELETE_ONE) {
		req.op = r->step == FILL ? OP_BULK_SET : OP_DELETE;
		req.changes = changes;
		req.nchanges = r->step == FILL ? r->keys : 1;
	} else {
		req.op = r->step == DELETE_ALL ? OP_DELETE : OP_COUNT;
		req.range.prefix = slice_str(prefix);
		req.has_range = true;
	}
	sim_log(run->net, "range client asks n%u: step %u of %s", node, r->step,
		prefix);
	r->op = sim_submit(run->net, node, &req);
}

static void judge(struct sim_run *run, struct sim_ranges *r,
		  const struct sim_op *op)
{
	bool too_many = r->step == DELETE_ALL && r->keys > limits.delete_keys;

	if (too_many != (op->code == KV_ETOOBIG))
		sim_break(run->net, "n%u %s the deletion of %u keys", op->node,
			  too_many ? "accepted" : "refused", r->keys);
	else if (r->step >= COUNT && !too_many && op->count != r->keys)
		sim_break(run->net, "n%u found %llu keys in r%u:, not %u",
			  op->node, (unsigned long long)op->count,
			  r->generation, r->keys);
	if (r->step == DELETE_ONE)
		r->keys--;
	if (r->step == DELETE_ALL && !too_many)
		r->keys = 0;
	/* Nobody knows when they expire: that is for the nodes' own checks. */
	if (++r->step == STEPS || r->expire)
		begin_generation(r);
}

void sim_ranges_step(struct sim_run *run)
{
	struct sim_ranges *r = &run->ranges;
	const struct sim_op *op = r->op;

	if (!run->masterless || run->net->options.seed % 8 < 5)
		return;
	for (unsigned i = 1; i <= run->nodes; i++)
		if (sim_quorum(run->net, i) != NULL)
			sim_quorum(run->net, i)->limits = limits;
	if (op != NULL && !op->done)
		return;
	r->op = NULL;
	if (op == NULL) {
		if (r->generation < GENERATIONS && sim_run_draw(run, 20) == 0)
			ask(run, r);
	} else if (op->code == 0 || op->code == KV_ETOOBIG) {
		judge(run, r, op);
	} else if (op->op != OP_COUNT && op->code != KV_EUNAVAILABLE) {
		begin_generation(r);
	}
}
