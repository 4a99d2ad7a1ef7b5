/*
 * quorum_growth_test.c - ranges, expiry and batches of a masterless cluster do
 * bounded work per event-loop iteration. Time here is virtual.
 */
#include "primary_cluster.h"

#include "coord/quorum/quorum_pages.h"
#include "exec/fetch.h"

#define PAGE_BYTES 512u
/* An item of a page takes 25 bytes besides its key. */
#define PAGE_KEYS (PAGE_BYTES / (25 + sizeof("k00000") - 1) + 1)
#define WALL_START_MS 1750000000000u

static unsigned members;
static uint64_t counter;

static bool all_count(struct sim_net *n, void *arg)
{
	(void)arg;
	for (unsigned i = 1; i <= members; i++)
		if (quorum_reached(sim_quorum(n, i)) != members)
			return false;
	return true;
}

static void begin_masterless(unsigned n)
{
	members = n;
	counter = 1000;
	begin_with((struct sim_options){
		.members = n, .masterless = true, .segment_size = 2u << 20});
	CHECK(sim_run_until(net, all_count, NULL, 5000));
	(void)leader();
	for (unsigned i = 1; i <= n; i++)
		sim_quorum(net, i)->limits.page_bytes = PAGE_BYTES;
}

static void put_key(struct buf *pack, unsigned i, struct change c)
{
	char key[16];

	snprintf(key, sizeof(key), "k%05u", i);
	c.key = slice_str(key);
	quorum_put_change(pack, &c);
}

static void plant_pack(unsigned node, const struct buf *pack)
{
	uint64_t seq = 0;

	CHECK_INT(quorum_take(sim_quorum(net, node), buf_slice(pack),
			      QUORUM_BY_SWEEP, &seq),
		  0);
}

/* Keys `from` to `to`, without that, into the stores of all that are up. */
static void plant(unsigned from, unsigned to, struct change c)
{
	struct buf pack = {0};

	c.tag = ++counter << QUORUM_COUNTER_SHIFT;
	for (unsigned i = from; i < to; i++)
		put_key(&pack, i, c);
	for (unsigned node = 1; node <= members; node++)
		if (sim_is_up(net, node))
			plant_pack(node, &pack);
	buf_release(&pack);
}

static const struct change live = {.kind = CHANGE_SET};
static const struct change tombstone = {.kind = CHANGE_DELETE};

/* What the one range operation of node 1 does from step to step. */
struct watch {
	struct sim_op *op;
	unsigned position, most; /* in keys; the largest advance */
	size_t window;		 /* the most that it has held */
	bool went_back;
};

static bool watch_step(struct sim_net *n, void *arg)
{
	const struct op_list *ops = sim_quorum(n, 1)->requests.ops;
	const struct quorum_op *op = TAILQ_FIRST(&ops[OP_PAGES]);
	struct watch *w = arg;
	char key[16] = "";
	unsigned at;

	if (op == NULL)
		op = TAILQ_FIRST(&ops[OP_NEXT_PAGE]);
	if (op == NULL || op->pages->last.len == 0)
		return w->op->done;
	memcpy(key, op->pages->last.data, op->pages->last.len);
	at = (unsigned)strtoul(key + 1, NULL, 10);
	w->went_back |= at < w->position;
	if (at > w->position + w->most)
		w->most = at - w->position;
	w->position = at;
	if (op->pages->count > w->window && !op->pages->goal.counts)
		w->window = op->pages->count;
	return false;
}

static struct watch run_watched(struct request req)
{
	struct watch w = {0};

	req.has_range = true;
	w.op = sim_submit(net, 1, &req);
	CHECK(sim_run_until(net, watch_step, &w, 60000));
	CHECK(!w.went_back);
	return w;
}

static void slow_links(uint32_t delay_us)
{
	sim_weather(net, &(struct sim_weather){.delay_min = delay_us,
					       .delay_max = delay_us,
					       .flush_min = 1000,
					       .flush_max = 1000});
}

static void a_count_that_advances_does_not_time_out(void)
{
	struct watch w;

	begin_masterless(3);
	plant(0, 3000, live);
	slow_links(10000);
	w = run_watched((struct request){.op = OP_COUNT});
	CHECK_INT(w.op->code, 0);
	CHECK_INT(w.op->count, 3000);
	CHECK(w.op->ended_us - w.op->began_us >
	      2000 * (uint64_t)sim_quorum(net, 1)->options.patience_ms);
	CHECK(w.most <= PAGE_KEYS);
	finish();
}

static void a_count_that_is_stuck_times_out(void)
{
	struct request req = {.op = OP_COUNT, .has_range = true};
	struct sim_op *op;
	uint64_t cut_us;

	begin_masterless(3);
	plant(0, 3000, live);
	slow_links(10000);
	op = sim_submit(net, 1, &req);
	sim_run_ms(net, 1500);
	CHECK(!op->done);
	sim_partition(net, 1u);
	cut_us = sim_now_us(net);
	CHECK_INT(outcome(op), KV_EUNAVAILABLE);
	CHECK(op->ended_us - cut_us < 1000000);
	finish();
}

/* Slower than the interval at which the question is repeated. */
static void late_answers_to_a_page_count(void)
{
	begin_masterless(3);
	plant(0, 40, live);
	slow_links(130000);
	CHECK_INT(run_watched((struct request){.op = OP_COUNT}).op->count, 40);
	finish();
}

static void late_answers_to_a_round_count_in_the_end(void)
{
	begin_masterless(3);
	set(1, "k", "v");
	slow_links(50000);
	CHECK(has(1, "k", "v"));
	finish();
}

static void a_single_node_takes_a_page_per_iteration(void)
{
	struct watch w;

	begin_masterless(1);
	plant(0, 3000, live);
	w = run_watched((struct request){.op = OP_COUNT});
	CHECK_INT(w.op->count, 3000);
	CHECK(w.position > 2900 && w.most <= 2 * PAGE_KEYS);
	finish();
}

static void a_scan_crosses_tombstones_a_page_at_a_time(void)
{
	struct watch w;

	begin_masterless(3);
	sim_crash(net, 3, SIM_KILL); /* nothing is purged */
	plant(0, 3000, tombstone);
	set(1, "k03000", "last");
	w = run_watched((struct request){.op = OP_SCAN});
	CHECK(w.op->found);
	CHECK(w.position > 2900 && w.most <= PAGE_KEYS);
	CHECK_INT(w.window, 0);
	finish();
}

static void a_prefix_delete_over_the_limit_is_refused_at_the_limit(void)
{
	const struct request all = {.op = OP_DELETE,
				    .range.prefix = slice_str("k")};
	const struct request some = {.op = OP_DELETE,
				     .range.prefix = slice_str("k000")};
	struct watch w;

	begin_masterless(3);
	sim_quorum(net, 1)->limits.delete_keys = 100;
	plant(0, 3000, live);
	w = run_watched(all);
	CHECK_INT(w.op->code, KV_ETOOBIG);
	CHECK(w.position <= 100 + PAGE_KEYS);
	CHECK_INT(store_register_live(sim_store(net, 1)), 3000);
	w = run_watched(some);
	CHECK_INT(w.op->code, 0);
	CHECK_INT(w.op->count, 100);
	CHECK_INT(store_register_live(sim_store(net, 1)), 2900);
	finish();
}

struct expiring {
	uint64_t live, most;
};

static bool all_have_expired(struct sim_net *n, void *arg)
{
	uint64_t now = store_register_live(sim_store(n, sim_leader(n)));
	struct expiring *e = arg;

	if (e->live - now > e->most)
		e->most = e->live - now;
	e->live = now;
	return store_register_live(sim_store(n, 1)) +
		       store_register_live(sim_store(n, 2)) +
		       store_register_live(sim_store(n, 3)) ==
	       0;
}

/* Each operation takes 16 to 128 keys here: with a pause after each, 2,000
 * would take seconds. */
static void expiry_does_not_pause_while_keys_are_due(void)
{
	struct expiring e = {.live = 2000};
	struct change c = live;

	begin_masterless(3);
	sim_quorum(net, leader())->limits.expiry_keys = 16;
	c.expires_ms = WALL_START_MS + sim_now_us(net) / 1000 + 100;
	plant(0, 2000, c);
	CHECK(sim_run_until(net, all_have_expired, &e, 1000));
	CHECK(e.most <= 128);
	finish();
}

/* Its keys are due by its own clock only. */
static void expiry_pauses_while_the_clock_is_ahead(void)
{
	struct change c = live;
	struct quorum *q;
	uint64_t before;

	begin_masterless(3);
	q = sim_quorum(net, leader());
	q->limits.expiry_keys = 4;
	c.expires_ms = WALL_START_MS + sim_now_us(net) / 1000 + 60000;
	plant(0, 2000, c);
	sim_skew(net, leader(), 120000);
	sim_run_ms(net, 500);
	before = q->requests.last_id;
	sim_run_ms(net, 1000);
	CHECK(q->requests.last_id - before < 150);
	CHECK_INT(store_register_live(q->store), 2000);
	finish();
}

/* Batch i has the keys i and i + 1. */
static void plant_chain(unsigned node, unsigned n)
{
	struct buf pack = {0}, keys = {0};
	char key[16];

	for (unsigned i = 0; i < n; i++) {
		struct change c = {.tag = ++counter << QUORUM_COUNTER_SHIFT};

		buf_clear(&keys);
		for (unsigned k = i; k <= i + 1; k++) {
			snprintf(key, sizeof(key), "k%05u", k);
			quorum_put_text(&keys, slice_str(key));
			put_key(&pack, k, c);
		}
		quorum_put_batch(&pack, c.tag, buf_slice(&keys));
	}
	plant_pack(node, &pack);
	buf_release(&pack);
	buf_release(&keys);
}

static int idle(struct quorum *q, void *arg)
{
	(void)q;
	(void)arg;
	return 0;
}

static void idle_done(struct quorum *q, void *arg, int result)
{
	(void)result;
	(void)idle(q, arg);
}

static void each_batch_of_a_chain_is_packed_once(void)
{
	const struct slice first = slice_str("k00000");
	struct quorum *q;
	struct packed packed = {0};
	struct buf pack = {0};
	size_t items = 0;
	struct slice rest;
	struct change c;
	uint64_t seq = 0;

	begin_masterless(1);
	plant_chain(1, 10000);
	q = sim_quorum(net, 1);
	CHECK_INT(quorum_pack(q, first, &packed, &pack, &seq), KV_ETOOBIG);
	quorum_job_start(q, idle, idle_done, NULL);
	CHECK_INT(quorum_pack(q, first, &packed, &pack, &seq), 0);
	for (rest = buf_slice(&pack); quorum_take_change(&rest, &c);)
		items++;
	CHECK_INT(packed.n, 10000);
	CHECK_INT(items, 1 + 3 * 10000);
	packed_release(&packed);
	buf_release(&pack);
	finish();
}

static bool compares(struct sim_net *n, void *arg)
{
	const struct sweep *s = &sim_quorum(n, sim_leader(n))->sweep;

	(void)arg;
	return s->phase == SWEEP_COMPARES && s->ranges.slots[0].id != 0;
}

static void a_range_of_anti_entropy_is_bounded_in_bytes(void)
{
	static char value[256 << 10];
	struct change c = {.value = slice_of(value, sizeof(value))};
	struct sweep *s;

	begin_masterless(3);
	for (unsigned i = 0; i < 12; i++)
		plant(i, i + 1, c);
	s = &sim_quorum(net, leader())->sweep;
	quorum_sweep_want(s);
	CHECK(sim_run_until(net, compares, NULL, 10000));
	CHECK(slice_eq(buf_slice(&s->ranges.slots[0].to), slice_str("k00007")));
	finish();
}

static void a_scan_over_very_many_tombstones_replies_with_a_cursor(void)
{
	struct watch w;

	begin_masterless(3);
	sim_crash(net, 3, SIM_KILL);
	plant(0, 6000, tombstone);
	w = run_watched((struct request){.op = OP_SCAN});
	CHECK_INT(w.op->code, 0);
	CHECK(strstr(w.op->text.data, "\"items\":[],\"cursor\":\"k") != NULL);
	CHECK(w.position < 5000);
	finish();
}

static void a_stale_count_crosses_tombstones_a_page_at_a_time(void)
{
	struct watch w;

	begin_masterless(3);
	sim_crash(net, 2, SIM_KILL);
	sim_crash(net, 3, SIM_KILL);
	plant(0, 9000, tombstone);
	plant(9000, 9010, live);
	w = run_watched((struct request){.op = OP_COUNT,
					 .range.prefix = slice_str("k"),
					 .stale_ok = true});
	CHECK_INT(w.op->code, 0);
	CHECK_INT(w.op->count, 10);
	CHECK(strstr(w.op->text.data, "\"stale\":true") != NULL);
	CHECK(w.position > 8900 && w.most <= 2 * PAGE_KEYS);
	finish();
}

/* What a server's hub does with its threads. */
static bool fetch_until_done(struct sim_net *n, void *arg)
{
	for (unsigned i = 1; i <= members && sim_is_up(n, i); i++) {
		struct coord *c = &sim_replica(n, i)->coord;
		struct fetch *job;

		while ((job = fetch_begin(&c->exec.fetcher)) != NULL) {
			fetch_run(job);
			fetch_end(&c->exec.fetcher, job);
		}
		coord_resume(c);
	}
	return op_is_done(n, arg);
}

/* Large values put the keys into different pages. */
static void begin_cold(unsigned node)
{
	static char value[8192];
	const struct change large = {.value = slice_of(value, sizeof(value))};
	struct register_item item;

	begin_masterless(3);
	plant(0, 20, large);
	set(1, "cold", "value");
	plant(20, 40, large);
	sim_run_ms(net, 10000);
	simfs_evict(sim_disk(net, node));
	/* Every read looks at the segment's first page. */
	CHECK_INT(store_register_get(sim_store(net, node), slice_str("k00000"),
				     &item),
		  0);
}

/* A node cannot be stopped while its pages are evicted. */
static void finish_cold(void)
{
	struct simfs *other = simfs_new(0);

	simfs_evict(other);
	simfs_free(other);
	finish();
}

static void a_cold_key_holds_up_no_other(void)
{
	struct sim_op *cold;

	begin_cold(1);
	set(2, "new", "value");
	cold = begin_get(1, "cold", false);
	CHECK(has(1, "new", "value"));
	CHECK(!cold->done);
	CHECK(sim_run_until(net, fetch_until_done, cold, 800));
	CHECK(cold->found);
	finish_cold();
}

/* Node 1 coordinates, and needs node 2. */
static void run_cold(unsigned node, const struct request *req)
{
	struct sim_op *op;
	uint64_t faults;

	begin_cold(node);
	faults = simfs_reads(sim_disk(net, node)).faults;
	sim_crash(net, 3, SIM_KILL);
	op = sim_submit(net, 1, req);
	CHECK(sim_run_until(net, fetch_until_done, op, 800));
	CHECK_INT(op->code, 0);
	CHECK(simfs_reads(sim_disk(net, node)).prefetched != 0);
	CHECK_INT(simfs_reads(sim_disk(net, node)).faults, faults);
	finish_cold();
}

static void cold_items_are_fetched_before_they_are_read(void)
{
	struct change c = {.key = slice_str("cold"), .value = slice_str("2")};
	const struct request requests[] = {
		{.op = OP_GET, .keys = &c.key, .nkeys = 1},
		{.op = OP_SET, .changes = &c, .nchanges = 1},
		{.op = OP_COUNT, .has_range = true},
	};

	for (unsigned node = 1; node <= 2; node++)
		for (size_t i = 0; i < 3; i++)
			run_cold(node, &requests[i]);
}

static bool is_mid_pass(struct sim_net *n, void *arg)
{
	const struct quorum *q = sim_quorum(n, *(unsigned *)arg);

	return q->sweep.phase == SWEEP_COMPARES &&
	       q->sweep.ranges.last.len != 0 &&
	       (q->sweep.members & ~q->group.voters) != 0;
}

static void a_repair_goes_on_after_a_member_has_stalled(void)
{
	unsigned lead, node;
	struct sim_op *repair;
	uint64_t pass;

	begin_masterless(3);
	plant(0, 20000, (struct change){.value = slice_str("v")});
	lead = leader();
	node = follower();
	repair = sim_order(net, lead, CLUSTER_REPAIR, node);
	CHECK(sim_run_until(net, is_mid_pass, &lead, 20000));
	pass = sim_quorum(net, lead)->sweep.last_pass;
	sim_pause(net, node);
	sim_run_ms(net, 3000);
	sim_resume(net, node);
	CHECK_INT(outcome(repair), 0);
	CHECK_INT(sim_quorum(net, lead)->sweep.last_pass, pass);
	CHECK_INT(store_register_live(sim_store(net, node)), 20000);
	finish();
}

static bool is_filled(struct sim_net *n, void *arg)
{
	const struct quorum *q = arg;

	(void)n;
	return q->sweep.filled == quorum_everyone(&q->group);
}

/* Returns the leader, whose last pass has left that node out. */
static struct quorum *sweep_without(unsigned node)
{
	struct quorum *q = sim_quorum(net, leader());

	sim_crash(net, node, SIM_KILL);
	sim_run_ms(net, 5000);
	quorum_sweep_want(&q->sweep);
	sim_run_ms(net, 5000);
	CHECK(!is_filled(net, q));
	return q;
}

static void one_pass_brings_a_returning_member_the_latest_writes(void)
{
	struct quorum *q;
	unsigned node;

	begin_masterless(3);
	node = follower();
	q = sweep_without(node);
	plant(0, 100, live);
	sim_start(net, node);
	CHECK(sim_run_until(net, is_filled, q, 5000));
	CHECK_INT(store_register_live(sim_store(net, node)), 100);
	finish();
}

static void a_returning_member_ends_the_pause_after_a_long_pass(void)
{
	struct quorum *q;
	unsigned node;

	begin_masterless(3);
	node = follower();
	q = sweep_without(node);
	q->sweep.rest_ms = q->now + 60000;
	sim_start(net, node);
	CHECK(sim_run_until(net, is_filled, q, 5000));
	finish();
}

static bool rests(struct sim_net *n, void *arg)
{
	(void)n;
	return ((const struct quorum *)arg)->sweep.phase == SWEEP_RESTS;
}

/* The leader has no keys, so its first range is all of them. The keys that it
 * gets then shorten that range. */
static void a_pass_covers_the_rest_of_a_shortened_range(void)
{
	struct change c = {.kind = CHANGE_SET};
	struct buf pack = {0};
	struct quorum *q;

	begin_masterless(3);
	q = sim_quorum(net, leader());
	CHECK(sim_run_until(net, is_filled, q, 5000));
	q->limits.range_keys = 2;
	for (unsigned i = 0; i < 100; i++) {
		c.tag = ++counter << QUORUM_COUNTER_SHIFT;
		put_key(&pack, i, c);
	}
	plant_pack(follower(), &pack);
	buf_release(&pack);
	quorum_sweep_want(&q->sweep);
	CHECK(sim_run_until(net, compares, NULL, 10000));
	CHECK(sim_run_until(net, rests, q, 10000));
	for (unsigned node = 1; node <= 3; node++)
		CHECK_INT(store_register_live(sim_store(net, node)), 100);
	finish();
}

/* Peers are first asked for as many keys as fit in this node's page: one. */
static void a_scan_of_large_values_crosses_the_tombstones_of_peers(void)
{
	static char large[20000];
	struct change c = {.kind = CHANGE_DELETE};
	struct buf pack = {0};
	struct sim_op *scan;
	struct quorum *q;
	uint64_t first_id;

	begin_masterless(3);
	memset(large, 'x', sizeof(large) - 1);
	set(1, "~1", large);
	set(1, "~2", large);
	sim_run_ms(net, 1000);
	for (unsigned i = 0; i < 1000; i++) {
		c.tag = (counter += 1u << 20) << QUORUM_COUNTER_SHIFT;
		put_key(&pack, i, c);
	}
	plant_pack(2, &pack);
	plant_pack(3, &pack);
	buf_release(&pack);
	q = sim_quorum(net, 1);
	q->limits.page_bytes = sizeof(large);
	first_id = quorum_new_id(&q->requests);
	scan = sim_submit(net, 1,
			  &(struct request){.op = OP_SCAN, .has_range = true});
	CHECK_INT(outcome(scan), 0);
	CHECK(strstr(scan->text.data, "~2") != NULL);
	CHECK(quorum_new_id(&q->requests) - first_id < 100); /* pages */
	finish();
}

static void a_scan_fetches_a_value_that_is_newer_on_the_peers(void)
{
	struct sim_op *scan;

	begin_masterless(3);
	set(1, "a", "older");
	set(1, "b", "older");
	sim_run_ms(net, 1000);
	sim_crash(net, 1, SIM_KILL);
	set(2, "b", "newer");
	CHECK_INT(sim_start(net, 1), 0);
	CHECK(has(1, "a", "older"));
	scan = sim_submit(net, 1,
			  &(struct request){.op = OP_SCAN, .has_range = true});
	CHECK_INT(outcome(scan), 0);
	CHECK(strstr(scan->text.data, "older") != NULL);
	CHECK(strstr(scan->text.data, "newer") != NULL);
	finish();
}

TEST_MAIN(T(a_scan_fetches_a_value_that_is_newer_on_the_peers),
	  T(a_scan_of_large_values_crosses_the_tombstones_of_peers),
	  T(a_repair_goes_on_after_a_member_has_stalled),
	  T(a_pass_covers_the_rest_of_a_shortened_range),
	  T(one_pass_brings_a_returning_member_the_latest_writes),
	  T(a_returning_member_ends_the_pause_after_a_long_pass),
	  T(a_stale_count_crosses_tombstones_a_page_at_a_time),
	  T(a_scan_over_very_many_tombstones_replies_with_a_cursor),
	  T(a_cold_key_holds_up_no_other),
	  T(cold_items_are_fetched_before_they_are_read),
	  T(a_count_that_advances_does_not_time_out),
	  T(a_count_that_is_stuck_times_out), T(late_answers_to_a_page_count),
	  T(late_answers_to_a_round_count_in_the_end),
	  T(a_single_node_takes_a_page_per_iteration),
	  T(a_scan_crosses_tombstones_a_page_at_a_time),
	  T(a_prefix_delete_over_the_limit_is_refused_at_the_limit),
	  T(expiry_does_not_pause_while_keys_are_due),
	  T(expiry_pauses_while_the_clock_is_ahead),
	  T(each_batch_of_a_chain_is_packed_once),
	  T(a_range_of_anti_entropy_is_bounded_in_bytes))
