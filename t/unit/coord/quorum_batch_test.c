/*
 * quorum_batch_test.c - a masterless cluster packs, sends and applies a large
 * batch in steps. Time here is virtual.
 */
#include "primary_cluster.h"

#include "check/sim/sim_impl.h"
#include "coord/quorum/quorum_impl.h"

#define STEP 20u
#define KEYS 1000u

static char names[KEYS][16];
static struct change changes[KEYS];

static bool all_count(struct sim_net *n, void *arg)
{
	unsigned members = *(unsigned *)arg;

	for (unsigned i = 1; i <= members; i++)
		if (quorum_reached(sim_quorum(n, i)) != members)
			return false;
	return true;
}

static void begin_masterless(unsigned members)
{
	begin_with((struct sim_options){.members = members,
					.masterless = true,
					.step = STEP,
					.segment_size = 2u << 20});
	CHECK(sim_run_until(net, all_count, &members, 5000));
	(void)leader();
	for (unsigned i = 1; i <= members; i++)
		sim_quorum(net, i)->limits.parcel_bytes = 4096;
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(names[i], sizeof(names[i]), "key%05u", i);
		changes[i] = (struct change){.key = slice_str(names[i]),
					     .value = slice_str("value")};
	}
}

static struct sim_op *begin_batch(unsigned node, enum op op, size_t n)
{
	return sim_submit(
		net, node,
		&(struct request){.op = op, .changes = changes, .nchanges = n});
}

static bool is_busy(struct sim_net *n, void *arg)
{
	return quorum_is_busy(sim_quorum(n, *(unsigned *)arg));
}

static void await_job(unsigned node)
{
	CHECK(sim_run_until(net, is_busy, &node, 5000));
}

static void info_overtakes_a_large_batch_on_every_node(void)
{
	begin_masterless(3);
	for (unsigned node = 1; node <= 3; node++) {
		struct sim_op *batch = begin_batch(1, OP_BULK_SET, KEYS);
		struct sim_op *info;

		await_job(node);
		info = sim_submit(net, node, &(struct request){.op = OP_INFO});
		CHECK_INT(outcome(info), 0);
		CHECK(is_busy(net, &node));
		CHECK_INT(outcome(batch), 0);
		sim_run_ms(net, 1000);
	}
	CHECK_INT(store_register_live(sim_store(net, 3)), KEYS);
	finish();
}

static void a_read_during_a_large_batch_sees_all_of_it(void)
{
	struct sim_op *batch;

	begin_masterless(3);
	batch = begin_batch(1, OP_BULK_SET, KEYS);
	await_job(2);
	CHECK(has(2, names[KEYS - 1], "value"));
	CHECK(has(3, names[0], "value"));
	CHECK_INT(outcome(batch), 0);
	finish();
}

static void a_few_large_values_are_a_large_batch(void)
{
	static const char value[4096];
	struct sim_op *batch;

	begin_masterless(3);
	changes[0].value = changes[1].value = slice_of(value, sizeof(value));
	batch = begin_batch(1, OP_BULK_SET, 2);
	await_job(1);
	CHECK_INT(outcome(batch), 0);
	finish();
}

struct packs {
	bool is_packing[3];
	unsigned count;
};

static bool node_3_has_all(struct sim_net *n, void *arg)
{
	struct packs *p = arg;

	for (unsigned i = 1; i <= 2; i++) {
		bool is_packing = sim_quorum(n, i)->job.batch != 0;

		p->count += is_packing && !p->is_packing[i];
		p->is_packing[i] = is_packing;
	}
	return store_register_live(sim_store(n, 3)) == KEYS;
}

static void many_readers_on_a_lagging_node_share_one_transfer(void)
{
	struct sim_op *reads[20];
	struct packs packs = {0};

	begin_masterless(3);
	sim_crash(net, 3, SIM_KILL);
	CHECK_INT(outcome(begin_batch(1, OP_BULK_SET, KEYS)), 0);
	sim_run_ms(net, 2000);
	CHECK_INT(sim_start(net, 3), 0);
	CHECK(sim_run_until(net, all_count, &(unsigned){3}, 5000));
	for (unsigned i = 0; i < 20; i++) {
		reads[i] = begin_get(3, names[i], false);
		sim_run_until(net, node_3_has_all, &packs, 1);
	}
	CHECK(sim_run_until(net, node_3_has_all, &packs, 5000));
	for (unsigned i = 0; i < 20; i++) {
		CHECK_INT(outcome(reads[i]), 0);
		CHECK(reads[i]->found);
	}
	CHECK(packs.count <= 2); /* each of the others may have been asked */
	finish();
}

static bool has_all_keys(struct sim_net *n, void *node)
{
	return store_register_live(sim_store(n, *(unsigned *)node)) == KEYS;
}

/* The keys fill 63 ranges. Each batch has one from every `stride`. */
static void catch_up_from_afar(unsigned batch, unsigned stride)
{
	static const char value[1000];
	const unsigned rtt_ms = 200;
	struct sim_weather far;
	uint64_t sent;
	unsigned away;

	begin_masterless(3);
	away = leader() % 3 + 1;
	sim_crash(net, away, SIM_KILL);
	for (unsigned i = 0; i < KEYS; i++) {
		changes[i % batch] = (struct change){
			.key = slice_str(names[i * stride % KEYS]),
			.value = slice_of(value, sizeof(value))};
		if (i % batch == batch - 1)
			CHECK_INT(outcome(begin_batch(leader(), OP_BULK_SET,
						      batch)),
				  0);
	}
	far = net->weather;
	far.delay_min = far.delay_max = rtt_ms * 500;
	sim_weather(net, &far);
	sim_run_ms(net, 5000);
	sim_quorum(net, leader())->limits.range_keys = 2;
	sent = net->data_sent;
	CHECK_INT(sim_start(net, away), 0);
	CHECK(sim_run_until(net, has_all_keys, &away, 63 * rtt_ms));
	sim_run_ms(net, 5000);
	CHECK(net->data_sent - sent < KEYS * sizeof(value) * 6 / 5);
	finish();
}

static void a_distant_node_catches_up_on_several_ranges_at_once(void)
{
	catch_up_from_afar(4, 1);
}

static void a_batch_that_spans_those_ranges_is_sent_once(void)
{
	catch_up_from_afar(5, 17);
}

/* They are no batch, and the node cannot know their size. */
static void large_values_that_a_node_missed_are_packed_once(void)
{
	static const char value[2048];
	struct packs packs = {0};
	struct sim_op *op;

	begin_masterless(3);
	sim_crash(net, 3, SIM_KILL);
	for (unsigned i = 10; i-- > 0;) {
		changes[0] = (struct change){
			.key = slice_str(names[i]),
			.value = slice_of(value, sizeof(value))};
		CHECK_INT(outcome(begin_batch(1, OP_BULK_SET, 1)), 0);
	}
	sim_run_ms(net, 2000);
	CHECK_INT(sim_start(net, 3), 0);
	for (unsigned i = 1; i <= 2; i++)
		sim_quorum(net, i)->sweep.rest_ms =
			sim_quorum(net, i)->now + 9000;
	CHECK(sim_run_until(net, all_count, &(unsigned){3}, 5000));
	CHECK_INT(store_register_live(sim_store(net, 3)), 0);
	/* Slower than the first round waits. */
	sim_weather(net, &(struct sim_weather){.delay_min = 35000,
					       .delay_max = 35000});
	op = begin_batch(3, OP_DELETE, 10);
	for (unsigned ms = 0; ms < 10000 && !op->done; ms++)
		sim_run_until(net, node_3_has_all, &packs, 1);
	CHECK_INT(outcome(op), 0);
	CHECK_INT(op->count, 10);
	CHECK(packs.count >= 1 && packs.count <= 2);
	finish();
}

static bool are_complete(struct sim_net *n, void *arg)
{
	unsigned complete = 0;

	for (unsigned i = 1; i <= 5; i++)
		complete += store_register_live(sim_store(n, i)) == KEYS / 10;
	return complete >= *(unsigned *)arg;
}

static void one_pass_brings_a_large_batch_to_two_nodes(void)
{
	unsigned lead;

	begin_masterless(5);
	lead = leader();
	for (unsigned i = 0; i < 2; i++)
		sim_crash(net, (lead + i) % 5 + 1, SIM_KILL);
	CHECK_INT(outcome(begin_batch(lead, OP_BULK_SET, KEYS / 10)), 0);
	sim_run_ms(net, 2000);
	for (unsigned i = 0; i < 2; i++)
		CHECK_INT(sim_start(net, (lead + i) % 5 + 1), 0);
	/* No pass begins until both have been heard. */
	sim_quorum(net, lead)->sweep.rest_ms =
		sim_quorum(net, lead)->now + 3000;
	CHECK(sim_run_until(net, are_complete, &(unsigned){4}, 5000));
	CHECK(sim_run_until(net, are_complete, &(unsigned){5}, 100));
	finish();
}

static bool has_sent(struct sim_net *n, void *arg)
{
	return quorum_large_write(sim_quorum(n, *(unsigned *)arg)) != 0;
}

/* Slow disks keep the write unfinished. */
static void anti_entropy_does_not_fence_a_large_write_in_transit(void)
{
	unsigned lead, writer;
	struct sim_op *batch;
	uint64_t tag;

	begin_masterless(3);
	lead = leader();
	writer = follower();
	batch = begin_batch(writer, OP_BULK_SET, KEYS);
	CHECK(sim_run_until(net, has_sent, &writer, 5000));
	sim_weather(net, &(struct sim_weather){.delay_min = 100,
					       .delay_max = 100,
					       .flush_min = 2500000,
					       .flush_max = 2500000});
	tag = quorum_large_write(sim_quorum(net, writer));
	sim_run_ms(net, 1200);
	quorum_sweep_restart(sim_quorum(net, lead));
	sim_run_ms(net, 1200);
	CHECK(!batch->done);
	CHECK(sim_quorum(net, lead)->marks.closed < tag);
	CHECK_INT(outcome(batch), 0);
	finish();
}

struct windows {
	struct sim_op *op;
	size_t largest;
};

static bool watch_windows(struct sim_net *n, void *arg)
{
	const struct round *r = TAILQ_FIRST(&sim_quorum(n, 1)->requests.rounds);
	struct windows *w = arg;

	if (r != NULL && TAILQ_FIRST(&r->ops)->nreadings > w->largest)
		w->largest = TAILQ_FIRST(&r->ops)->nreadings;
	return w->op->done;
}

static void a_long_list_of_keys_is_deleted_a_window_at_a_time(void)
{
	struct windows w = {0};

	begin_masterless(3);
	CHECK_INT(outcome(begin_batch(2, OP_BULK_SET, KEYS / 2)), 0);
	/* Whole windows repeat earlier keys, or name none that exists. */
	for (unsigned i = 100; i < 200; i++)
		changes[i].key = changes[0].key;
	w.op = begin_batch(1, OP_DELETE, KEYS);
	CHECK(sim_run_until(net, watch_windows, &w, 20000));
	CHECK_INT(w.op->code, 0);
	CHECK_INT(w.op->count, KEYS / 2 - 100);
	CHECK_INT(w.largest, STEP);
	CHECK(has(3, names[0], NULL));
	CHECK(has(3, names[150], "value"));
	CHECK(has(3, names[KEYS / 2 - 1], NULL));
	finish();
}

static void large_values_are_deleted_a_few_at_a_time(void)
{
	static char value[100 << 10];
	struct windows w = {0};

	begin_masterless(3);
	arc4random_buf(value, sizeof(value));
	for (unsigned i = 0; i < 9; i++)
		changes[i].value = slice_of(value, sizeof(value));
	CHECK_INT(outcome(begin_batch(2, OP_BULK_SET, 9)), 0);
	sim_run_ms(net, 1000);
	w.op = begin_batch(1, OP_DELETE, 10);
	CHECK(sim_run_until(net, watch_windows, &w, 20000));
	CHECK_INT(w.op->code, 0);
	CHECK_INT(w.op->count, 9);
	CHECK_INT(w.largest, 2);
	CHECK(has(3, names[0], NULL));
	CHECK(has(3, names[8], NULL));
	finish();
}

static bool has_new_tag(struct sim_net *n, void *arg)
{
	return sim_quorum(n, 1)->requests.last_tag != *(uint64_t *)arg;
}

/* Only node 1 has stored the first attempt, of `n` keys. */
static void retry_deletion(const struct request *req, size_t n)
{
	struct sim_op *op;

	begin_masterless(3);
	CHECK_INT(outcome(begin_batch(1, OP_BULK_SET, n)), 0);
	sim_run_ms(net, 1000);
	op = begin_batch(1, OP_DELETE, n);
	CHECK(sim_run_until(net, has_new_tag,
			    &(uint64_t){sim_quorum(net, 1)->requests.last_tag},
			    5000));
	sim_crash(net, 2, SIM_KILL);
	sim_crash(net, 3, SIM_KILL);
	CHECK_INT(outcome(op), KV_EUNKNOWN);
	CHECK_INT(store_register_live(sim_store(net, 1)), 0);
	CHECK_INT(sim_start(net, 2), 0);
	for (unsigned i = 1; i <= 2; i++)
		sim_quorum(net, i)->sweep.rest_ms = UINT64_MAX;
	CHECK(sim_run_until(net, all_count, &(unsigned){2}, 5000));
	CHECK_INT(store_register_live(sim_store(net, 2)), n);
	op = sim_submit(net, 1, req);
	CHECK_INT(outcome(op), 0);
	CHECK_INT(op->count, 0);
	sim_crash(net, 1, SIM_KILL);
	CHECK_INT(sim_start(net, 3), 0);
	sim_run_ms(net, 2000);
	CHECK(has(3, names[0], NULL));
	CHECK(has(2, names[n - 1], NULL));
	finish();
}

static void a_retried_prefix_deletion_repairs_the_tombstones_it_skips(void)
{
	struct request req = {.op = OP_DELETE,
			      .has_range = true,
			      .range.prefix = slice_str("key")};

	retry_deletion(&req, 2);
	retry_deletion(&req, KEYS);
	/* What kv-del --chunk sends. */
	req.op = OP_SCAN;
	req.range.whole = req.range.keys_only = true;
	retry_deletion(&req, KEYS);
}

#define LARGE_KEYS 16u /* fewer than a step */

static void store_large_values(void)
{
	static char value[100000];

	begin_masterless(3);
	memset(value, 'x', sizeof(value) - 1);
	for (unsigned i = 0; i < LARGE_KEYS; i++)
		set(1, names[i], value);
	sim_run_ms(net, 3000);
}

static void large_values_are_replaced_in_a_job(void)
{
	struct sim_op *batch;

	store_large_values();
	batch = begin_batch(1, OP_BULK_SET, LARGE_KEYS);
	await_job(1);
	CHECK_INT(outcome(batch), 0);
	finish();
}

static bool has_op_in(struct sim_net *n, void *state)
{
	return !TAILQ_EMPTY(
		&sim_quorum(n, 1)->requests.ops[*(enum op_state *)state]);
}

static void large_values_are_read_in_steps_but_as_of_one_time(void)
{
	const char *words[LARGE_KEYS * 12 + 2] = {"EXISTS"};
	struct sim_op *read;

	store_large_values();
	for (unsigned i = 0; i < LARGE_KEYS * 12; i++)
		words[i + 1] = names[i % LARGE_KEYS];
	for (unsigned deletes = 0; deletes <= 1; deletes++) {
		read = sim_command(net, 1, 0, words);
		CHECK(sim_run_until(net, has_op_in,
				    &(enum op_state){OP_FETCHES}, 1000));
		CHECK(sim_run_until(net, has_op_in,
				    &(enum op_state){OP_NEXT_PAGE}, 9000));
		if (deletes) {
			const char *const del[] = {"DEL", names[0], NULL};

			sim_pause(net, 1);
			CHECK_INT(outcome(sim_command(net, 2, 0, del)), 0);
			sim_resume(net, 1);
		}
		CHECK_INT(outcome(read), 0);
		CHECK_INT(read->count, (LARGE_KEYS - deletes) * 12);
	}
	finish();
}

static void a_new_member_list_keeps_what_peers_have_confirmed(void)
{
	struct quorum *q;
	unsigned down, here;
	uint64_t list, durable;

	begin_masterless(3);
	sim_run_ms(net, 5000);
	here = leader();
	down = here % 3 + 1;
	q = sim_quorum(net, here);
	q->links.told_ms = q->now; /* nothing saves it meanwhile */
	q->sweep.next_ms = q->now + 500;
	CHECK_INT(outcome(begin_batch(here, OP_BULK_SET, 2)), 0);
	sim_run_ms(net, 20);
	sim_crash(net, down, SIM_KILL);
	while (sim_now_us(net) % 3 == 0) /* or the address would be the same */
		sim_run_ms(net, 1);
	list = q->group.list;
	durable = q->links.peers[down - 1].durable;
	CHECK_INT(outcome(sim_order(net, here, CLUSTER_UPDATE, down)), 0);
	sim_run_ms(net, 20);
	CHECK(q->group.list != list && durable != 0);
	CHECK_INT(q->links.peers[down - 1].durable, durable);
	finish();
}

TEST_MAIN(T(a_new_member_list_keeps_what_peers_have_confirmed),
	  T(large_values_are_replaced_in_a_job),
	  T(large_values_are_read_in_steps_but_as_of_one_time),
	  T(a_retried_prefix_deletion_repairs_the_tombstones_it_skips),
	  T(info_overtakes_a_large_batch_on_every_node),
	  T(a_read_during_a_large_batch_sees_all_of_it),
	  T(a_few_large_values_are_a_large_batch),
	  T(one_pass_brings_a_large_batch_to_two_nodes),
	  T(a_distant_node_catches_up_on_several_ranges_at_once),
	  T(a_batch_that_spans_those_ranges_is_sent_once),
	  T(many_readers_on_a_lagging_node_share_one_transfer),
	  T(anti_entropy_does_not_fence_a_large_write_in_transit),
	  T(a_long_list_of_keys_is_deleted_a_window_at_a_time),
	  T(large_values_that_a_node_missed_are_packed_once),
	  T(large_values_are_deleted_a_few_at_a_time))
