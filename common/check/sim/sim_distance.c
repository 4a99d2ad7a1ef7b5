/*
 * sim_distance.c - slow is not dead.
 *
 * A cluster with default options runs on links with round trips of up to
 * 300 ms, rates down to 10 Mbit/s and packet loss, but without faults. One
 * client saturates the links, while others use every node. No request may fail,
 * no renewal may wait behind the data, no election may happen, and nothing may
 * be sent twice.
 */
#include "check/sim/sim_run_impl.h"

#include "base/err.h"
#include "check/sim/sim_impl.h"

#include <stdio.h>

#define LOAD_BYTES ((size_t)5 << 20)
#define LOAD_WRITES_MAX 256u
#define LOAD_STREAM 1u
#define LEASE_MS 10000u
#define STEP_MS 100u
#define CALM_MS 4000u
#define LIMIT_MS 120000u

enum use { USE_RENEW, USE_SET, USE_GET, USE_COUNT, USE_DELETE, USES };

struct distance {
	struct sim_net *net;
	struct sim_op *uses[SIM_NODES_MAX + 1][USES];
	uint64_t tokens[SIM_NODES_MAX + 1];
	struct sim_op *load[LOAD_WRITES_MAX];
	unsigned nload, loaded;
};

static struct sim_op *begin_use(struct distance *d, unsigned node, enum use use)
{
	static const enum op ops[USES] = {OP_LOCK, OP_SET, OP_GET, OP_COUNT,
					  OP_DELETE};
	const char key[] = {'k', (char)('0' + node)};
	struct change c = {.key = slice_of(key, sizeof(key)),
			   .value = slice_str("v")};
	const struct request req = {
		.op = ops[use],
		.changes = &c,
		.nchanges = 1,
		.keys = &c.key,
		.nkeys = 1,
		.range.prefix = slice_str(use == USE_COUNT ? "k" : ""),
		.ttl_ms = LEASE_MS,
		.token = d->tokens[node],
	};

	return sim_submit(d->net, node, &req);
}

static bool is_done(struct sim_net *net, void *arg)
{
	const struct sim_op *op = arg;

	if (op->done && op->code != 0)
		sim_break(net,
			  "on slow links, a request (%d) to n%u failed: %s",
			  op->op, op->node, op->message);
	return op->done;
}

static void step(struct distance *d)
{
	for (unsigned n = 1; n <= d->net->options.nodes; n++) {
		struct sim_op **uses = d->uses[n];

		for (enum use u = 0; u < USES; u++)
			if (uses[u] == NULL || is_done(d->net, uses[u]))
				uses[u] = begin_use(d, n, u);
		if (sim_now_us(d->net) - uses[USE_RENEW]->began_us >
		    LEASE_MS * UINT64_C(1000) / 3)
			sim_break(d->net, "a renewal at n%u waits behind data",
				  n);
	}
	while (d->loaded < d->nload && is_done(d->net, d->load[d->loaded]))
		d->loaded++;
	sim_run_ms(d->net, STEP_MS);
}

static void begin_load(struct distance *d)
{
	unsigned node = 1 + (unsigned)sim_draw(d->net, d->net->options.nodes);
	char *value = sim_new(LOAD_BYTES), key[SIM_NAME_MAX];
	struct change c = {0};
	const struct request req = {.op = OP_SET,
				    .changes = &c,
				    .nchanges = 1,
				    .source.stream = LOAD_STREAM};

	memset(value, 'v', LOAD_BYTES);
	d->nload = LOAD_WRITES_MAX >> 2 * sim_draw(d->net, 5);
	sim_log(d->net, "n%u gets %u large writes", node, d->nload);
	for (unsigned i = 0; i < d->nload; i++) {
		snprintf(key, sizeof(key), "load:%u", i);
		c.key = slice_str(key);
		c.value = slice_of(value, LOAD_BYTES / d->nload);
		d->load[i] = sim_submit(d->net, node, &req);
	}
	free(value);
}

static void slow_links_down(struct sim_net *net)
{
	struct sim_weather w = net->weather;

	w.delay_min = 1000 + 37250 * (uint32_t)sim_draw(net, 5);
	w.delay_max = w.delay_min + 1000;
	w.bytes_per_ms = sim_draw(net, 4) != 0 ? 1250 : 12500;
	w.retransmit = 100 * (uint32_t)sim_draw(net, 2);
	sim_log(net, "links: %u us, %u bytes/ms, %u of 10000 packets lost",
		w.delay_min, w.bytes_per_ms, w.retransmit);
	sim_weather(net, &w);
}

static void run(struct distance *d)
{
	struct sim_net *net = d->net;
	/* A Raft follower sends the load to the leader first. */
	unsigned copies = net->options.nodes - net->options.masterless;
	uint64_t ms = 0;
	size_t leaders;

	sim_run_ms(net, CALM_MS);
	for (unsigned n = 1; n <= net->options.nodes; n++) {
		struct sim_op *lock = begin_use(d, n, USE_RENEW);

		sim_run_until(net, is_done, lock, LIMIT_MS);
		d->tokens[n] = lock->version;
	}
	leaders = net->nleaders;
	slow_links_down(net);
	for (; ms < CALM_MS; ms += STEP_MS)
		step(d);
	begin_load(d);
	for (; d->loaded < d->nload && ms < LIMIT_MS && sim_broken(net) == NULL;
	     ms += STEP_MS)
		step(d);
	for (uint64_t end = ms + CALM_MS; ms < end; ms += STEP_MS)
		step(d);
	if (d->loaded < d->nload)
		sim_break(net, "on slow links, a write did not finish");
	if (net->nleaders != leaders)
		sim_break(net, "slow links caused an election");
	if (net->data_sent > copies * (LOAD_BYTES + LOAD_BYTES / 20))
		sim_break(net, "on slow links, the load was sent %.1f times",
			  (double)net->data_sent / LOAD_BYTES);
}

int sim_run_distance(const struct sim_run_options *o,
		     struct sim_run_report *report)
{
	const struct sim_options options = {
		.seed = o->seed,
		.masterless = o->masterless,
		.members = report->members,
		.nodes = report->members,
		.segment_size = 2 * LOAD_BYTES,
		.file_max = 4 * LOAD_BYTES,
		.log = o->log,
		.log_arg = o->log_arg,
	};
	struct distance d = {.net = sim_net_new(&options)};

	if (d.net == NULL)
		return KV_ENOMEM;
	run(&d);
	if (sim_broken(d.net) != NULL)
		snprintf(report->broken, sizeof(report->broken), "%s",
			 sim_broken(d.net));
	sim_net_free(d.net);
	return 0;
}
