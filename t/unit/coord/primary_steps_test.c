/*
 * primary_steps_test.c - long writes and slow links in a simulated cluster.
 *
 * A step takes simulated time here, so a write of MANY keys lasts for several
 * election timeouts.
 */
#include "primary_cluster.h"

#include "coord/primary/primary_impl.h"

#include <sys/param.h>

#define STEP 8u
#define MANY 4800u
#define LOOKUP_MAX_US 50000u

static char names[MANY][8];

static void begin_stepping(void)
{
	begin_with((struct sim_options){
		.members = 3, .step = STEP, .piece_bytes = 256});
	set(leader(), "k0", "old");
	check_same(3);
}

static struct request on_stream(uint64_t stream, enum op op)
{
	return (struct request){.op = op,
				.source.stream = stream << STREAM_BITS};
}

static struct sim_op *begin_bulk(unsigned node, const char *value)
{
	static struct change c[MANY];
	struct request req = on_stream(1, OP_BULK_SET);

	for (unsigned i = 0; i < MANY; i++) {
		snprintf(names[i], sizeof(names[i]), "k%u", i);
		c[i] = (struct change){.key = slice_str(names[i]),
				       .value = slice_str(value)};
	}
	req.changes = c;
	req.nchanges = MANY;
	return sim_submit(net, node, &req);
}

/* Of the first key and the last. */
static struct sim_op *begin_lookup(unsigned node, uint64_t stream, bool stale)
{
	struct slice keys[] = {slice_str("k0"), slice_str(names[MANY - 1])};
	struct request req = on_stream(stream, OP_MGET);

	req.keys = keys;
	req.nkeys = 2;
	req.stale_ok = stale;
	return sim_submit(net, node, &req);
}

/* Whether it shows the whole write; it must be that or none of it. */
static bool shows_write(struct sim_op *op)
{
	CHECK_INT(outcome(op), 0);
	CHECK(slice_eq(buf_slice(&op->value),
		       slice_str(op->found_2 ? "new" : "old")));
	return op->found_2;
}

static bool is_applied(unsigned node, const struct sim_op *write)
{
	return write->done &&
	       store_log_committed(sim_store(net, node)) >= write->version;
}

static uint64_t term_of(unsigned node)
{
	return sim_primary(net, node)->core.term;
}

static void lookups_go_on_and_nobody_is_elected(void)
{
	unsigned lead, other, lookups = 0;
	struct sim_op *write;
	uint64_t term;

	begin_stepping();
	lead = leader();
	other = follower();
	term = term_of(lead);
	write = begin_bulk(other, "new");
	for (; !is_applied(other, write); lookups++) {
		bool stale = lookups % 3 == 2, acked = write->done;
		struct sim_op *op =
			begin_lookup(lookups % 3 == 0 ? lead : other, 2, stale);

		CHECK(shows_write(op) || !acked || stale);
		CHECK(op->ended_us - op->began_us <= LOOKUP_MAX_US);
		/* Its reply is not queued in front of the others. */
		CHECK(!store_log_hides(sim_store(net, lead)) ||
		      primary_has_pending(sim_primary(net, lead),
					  PENDING_APPLIES));
		sim_run_ms(net, 5);
	}
	CHECK_INT(write->code, 0);
	CHECK(write->ended_us - write->began_us > 1600000);
	CHECK(lookups > 100);
	CHECK_INT(term_of(lead), term);
	CHECK(sim_primary(net, lead)->pieces.begun >= 2);
	check_same(3);
	finish();
}

struct backlog {
	unsigned node;
	uint64_t applied, goal;
	uint64_t most; /* entries applied in one iteration */
};

static bool has_caught_up(struct sim_net *n, void *arg)
{
	struct backlog *b = arg;
	uint64_t applied = store_log_committed(sim_store(n, b->node));

	b->most = MAX(b->most, applied - b->applied);
	b->applied = applied;
	return applied >= b->goal;
}

static void a_follower_applies_a_backlog_step_by_step(void)
{
	struct backlog b = {0};

	begin_with((struct sim_options){
		.members = 3, .step = STEP, .log_keep = 1 << 20});
	set(leader(), "k", "first");
	check_same(3);
	b.node = follower();
	b.applied = store_log_committed(sim_store(net, b.node));
	sim_pause(net, b.node);
	for (unsigned i = 0; i < 2000; i++)
		(void)begin_set(leader(), "k", "v");
	set(leader(), "k", "last");
	b.goal = store_appended(sim_store(net, leader()));
	sim_resume(net, b.node);
	CHECK(sim_run_until(net, has_caught_up, &b, 60000));
	CHECK(b.most > STEP && b.most <= (uint64_t)32 * STEP);
	check_same(3);
	finish();
}

static void what_follows_on_a_connection_sees_the_write(void)
{
	for (unsigned forwarded = 0; forwarded < 2; forwarded++) {
		struct change c = {.key = slice_str("k1"),
				   .value = slice_str("last")};
		struct request later = on_stream(2, OP_SET);
		struct sim_op *write, *lookup, *small;
		unsigned node;

		begin_stepping();
		node = forwarded ? follower() : leader();
		write = begin_bulk(node, "new");
		lookup = begin_lookup(node, 1, false);
		while (!primary_is_busy(sim_primary(net, sim_leader(net))))
			sim_run_ms(net, 1);
		later.changes = &c;
		later.nchanges = 1;
		small = sim_submit(net, node, &later);
		CHECK(shows_write(begin_lookup(node, 2, false)));
		CHECK(shows_write(lookup));
		CHECK_INT(outcome(write), 0);
		CHECK_INT(outcome(small), 0);
		CHECK(has(node, "k1", "last"));
		finish();
	}
}

static void a_leader_that_is_cut_off_at_any_time_applies_all_or_nothing(void)
{
	for (unsigned ms = 100; ms < 3000; ms += 400) {
		struct sim_op *write;
		unsigned old;
		bool shown;

		begin_stepping();
		old = leader();
		write = begin_bulk(old, "new");
		sim_run_ms(net, ms);
		sim_partition(net, 1u << (old - 1));
		(void)other_leader(old);
		sim_heal(net);
		(void)outcome(write);
		check_same(3);
		shown = shows_write(begin_lookup(old, 2, true));
		CHECK(write->code == KV_EUNKNOWN ||
		      shown == (write->code == 0));
		finish();
	}
}

static void a_new_leader_completes_the_entry_in_one_term(void)
{
	unsigned old, next;
	uint64_t term;

	begin_stepping();
	old = leader();
	CHECK_INT(outcome(begin_bulk(old, "new")), 0);
	sim_crash(net, old, SIM_KILL);
	while ((next = sim_leader(net)) == 0)
		sim_run_ms(net, 1);
	term = term_of(next);
	CHECK(sim_primary(net, next)->core.rising);
	CHECK(shows_write(begin_lookup(next, 2, false)));
	CHECK_INT(term_of(next), term);
	finish();
}

static void leadership_is_transferred_after_the_write(void)
{
	struct sim_op *write;
	unsigned old, heir;

	begin_stepping();
	old = leader();
	heir = follower();
	sim_slow_down(net, heir, 100000);
	write = begin_bulk(old, "new");
	CHECK_INT(outcome(sim_order(net, old, CLUSTER_TRANSFER, heir)), 0);
	CHECK_INT(outcome(write), 0);
	CHECK_INT(leader(), heir);
	finish();
}

/* ---- slow links ---- */

static void delay_frames(uint32_t ms)
{
	sim_weather(net, &(struct sim_weather){.delay_min = ms * 1000,
					       .delay_max = ms * 1000,
					       .flush_min = 100,
					       .flush_max = 100});
}

static bool has_healed(struct sim_net *n, void *arg)
{
	return !primary_is_damaged(sim_primary(n, *(unsigned *)arg));
}

static void a_value_heals_over_a_slow_link(void)
{
	unsigned node;

	begin(3);
	set(leader(), "a", "the value of a");
	check_same(3);
	node = follower();
	delay_frames(150);
	damage(node, "the value of a");
	(void)sim_digest(net, node);
	CHECK(!has_healed(net, &node));
	CHECK(sim_run_until(net, has_healed, &node, 1000));
	finish();
}

static void a_snapshot_arrives_over_a_slow_link(void)
{
	struct sim_op *add;

	begin_with((struct sim_options){.members = 1, .nodes = 2});
	for (unsigned i = 0; i < 6; i++)
		set_many("k", 1000);
	sim_run_ms(net, 5000);
	CHECK(store_log_first(sim_store(net, 1)) > 1);
	CHECK_INT(sim_start(net, 2), 0);
	delay_frames(300);
	add = sim_order(net, 1, CLUSTER_ADD, 2);
	CHECK_INT(outcome(add), 0);
	check_same(2);
	finish();
}

static void a_snapshot_begins_between_two_long_writes(void)
{
	struct sim_op *add;
	unsigned writes = 0;

	begin_with(
		(struct sim_options){.members = 1, .nodes = 2, .step = STEP});
	for (unsigned i = 0; i < 6; i++)
		set_many("k", 1000);
	sim_run_ms(net, 5000);
	CHECK(store_log_first(sim_store(net, 1)) > 1);
	CHECK_INT(sim_start(net, 2), 0);
	add = sim_order(net, 1, CLUSTER_ADD, 2);
	for (; sim_primary(net, 1)->snapshots.begun == 0; writes++) {
		CHECK(writes < 3);
		CHECK_INT(outcome(begin_bulk(1, "new")), 0);
	}
	CHECK_INT(outcome(add), 0);
	check_same(2);
	finish();
}

static struct sim_op *last_write;

static void keep_writing(void)
{
	if (last_write == NULL || last_write->done)
		last_write = begin_bulk(sim_leader(net), "new");
}

static bool adds_between_writes(struct sim_net *n, void *order)
{
	keep_writing();
	return op_is_done(n, order);
}

static bool recovers_between_writes(struct sim_net *n, void *node)
{
	keep_writing();
	return !primary_is_lost(sim_primary(n, *(unsigned *)node));
}

static void a_damaged_node_is_replaced_between_long_writes(void)
{
	unsigned node;

	begin_with((struct sim_options){.members = 3, .step = STEP * 32});
	last_write = NULL;
	node = follower();
	sim_trust(net, node, false);
	keep_writing();
	primary_give_up(sim_primary(net, node));
	CHECK(sim_run_until(net, recovers_between_writes, &node, 3000));
	finish();
}

static void a_learner_is_promoted_between_long_writes(void)
{
	struct sim_op *order;

	begin_with((struct sim_options){
		.members = 3, .nodes = 4, .step = STEP * 32});
	last_write = NULL;
	CHECK_INT(sim_start(net, 4), 0);
	order = sim_order(net, leader(), CLUSTER_ADD, 4);
	CHECK(sim_run_until(net, adds_between_writes, order, 3000));
	CHECK_INT(order->code, 0);
	finish();
}

static void a_key_that_expires_meanwhile_is_not_read(void)
{
	static const char *const words[] = {"SET", "brief", "v",
					    "PX",  "1000",  NULL};
	struct sim_op *write;

	begin_stepping();
	CHECK_INT(outcome(sim_command(net, leader(), 0, words)), 0);
	write = begin_bulk(leader(), "new");
	sim_run_ms(net, 1000);
	CHECK(primary_is_busy(sim_primary(net, leader())));
	CHECK(has(follower(), "brief", NULL));
	CHECK_INT(outcome(write), 0);
	finish();
}

static void lookups_go_on_while_delayed_jobs_are_added(void)
{
	static struct change jobs[2 * LOCKS_PUSH_MAX];
	struct request push = on_stream(1, OP_PUSH);
	struct sim_op *write;
	unsigned lookups = 0;

	begin_stepping();
	push.changes = jobs;
	push.delay_ms = 60000;
	while (push.nchanges < 2 * LOCKS_PUSH_MAX)
		jobs[push.nchanges++].key = slice_str("job:");
	for (write = sim_submit(net, leader(), &push); !write->done; lookups++)
		CHECK(has(leader(), "k0", "old"));
	CHECK_INT(write->code, 0);
	CHECK(lookups > 20);
	sim_run_ms(net, 200);
	CHECK_INT(sim_primary(net, leader())->locks.leases.count,
		  push.nchanges);
	finish();
}

TEST_MAIN(T(a_key_that_expires_meanwhile_is_not_read),
	  T(lookups_go_on_while_delayed_jobs_are_added),
	  T(a_damaged_node_is_replaced_between_long_writes),
	  T(a_learner_is_promoted_between_long_writes),
	  T(a_snapshot_begins_between_two_long_writes),
	  T(a_follower_applies_a_backlog_step_by_step),
	  T(lookups_go_on_and_nobody_is_elected),
	  T(what_follows_on_a_connection_sees_the_write),
	  T(a_leader_that_is_cut_off_at_any_time_applies_all_or_nothing),
	  T(a_new_leader_completes_the_entry_in_one_term),
	  T(leadership_is_transferred_after_the_write),
	  T(a_value_heals_over_a_slow_link),
	  T(a_snapshot_arrives_over_a_slow_link))
