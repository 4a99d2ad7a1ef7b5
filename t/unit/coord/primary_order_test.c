/*
 * primary_order_test.c - a connection's pipelined requests take effect in the
 * order sent, whatever happens to the leader and the links.
 *
 * Request number N of a connection appends "N," to the connection's key, or
 * reads that key. So a value lists the writes in the order of their effect.
 */
#include "primary_cluster.h"

#include "coord/primary/primary_impl.h"

#define REQUESTS_MAX 1000u

struct connection {
	unsigned node;
	uint64_t started_ms; /* of the node: a restart ends the connection */
	uint64_t stream;
	char key[16];
	struct sim_op *ops[REQUESTS_MAX];
	unsigned sent;
};

static void connect_to(struct connection *c, unsigned node, unsigned id)
{
	*c = (struct connection){.node = node,
				 .started_ms =
					 sim_primary(net, node)->started_ms,
				 .stream = (uint64_t)id << STREAM_BITS};
	snprintf(c->key, sizeof(c->key), "log%u", id);
}

static struct sim_op *send_request(struct connection *c, struct request req)
{
	CHECK(c->sent < REQUESTS_MAX);
	req.source.stream = c->stream;
	c->ops[c->sent] = sim_submit(net, c->node, &req);
	return c->ops[c->sent++];
}

static struct sim_op *send_write(struct connection *c)
{
	char text[16];
	struct change change = {.key = slice_str(c->key)};

	snprintf(text, sizeof(text), "%u,", c->sent);
	change.value = slice_str(text);
	return send_request(c, (struct request){.op = OP_APPEND,
						.changes = &change,
						.nchanges = 1});
}

static struct sim_op *send_read(struct connection *c)
{
	struct slice key = slice_str(c->key);

	return send_request(
		c, (struct request){.op = OP_GET, .keys = &key, .nkeys = 1});
}

/* An idempotent write of the connection's key. `client` has 16 bytes. */
static struct sim_op *send_once(struct connection *c, const char *client,
				const char *value)
{
	struct change change = {.key = slice_str(c->key),
				.value = slice_str(value)};

	return send_request(c,
			    (struct request){.op = OP_SET,
					     .changes = &change,
					     .nchanges = 1,
					     .once.client = slice_str(client),
					     .once.number = c->sent + 1});
}

/* The value was read after the first `before` requests. It must list, in order,
 * all of their acknowledged writes, and besides only unknown ones. */
static void check_value(const struct connection *c, struct slice value,
			unsigned before)
{
	for (unsigned i = 0; i < before; i++) {
		const struct sim_op *op = c->ops[i];
		char text[16];
		size_t len = (size_t)snprintf(text, sizeof(text), "%u,", i);

		if (op->op != OP_APPEND)
			continue;
		if (!slice_has_prefix(value, slice_str(text))) {
			CHECK(op->code != 0);
			continue;
		}
		CHECK(op->code == 0 || op->code == KV_EUNKNOWN ||
		      op->code == KV_EUNREACHABLE);
		value = slice_of(value.data + len, value.len - len);
	}
	CHECK_SLICE(value, "");
}

/* Waits for all replies, and returns how many are errors. */
static unsigned check_order(const struct connection *c)
{
	unsigned errors = 0;
	struct sim_op *last;

	for (unsigned i = 0; i < c->sent; i++)
		errors += outcome(c->ops[i]) != 0;
	for (unsigned i = 0; i < c->sent; i++)
		if (c->ops[i]->op == OP_GET && c->ops[i]->code == 0)
			check_value(c, buf_slice(&c->ops[i]->value), i);
	sim_run_ms(net, 1000); /* a late write would arrive now */
	last = sim_get(net, leader(), c->key);
	CHECK_INT(last->code, 0);
	check_value(c, buf_slice(&last->value), c->sent);
	return errors;
}

/* Until all members know the leader and have agreed on the protocol. */
static void begin_settled(struct sim_options options)
{
	begin_with(options);
	set(leader(), "first", "1");
	sim_run_ms(net, 200);
}

static unsigned nth_follower(unsigned n)
{
	return (leader() + n) % 3 + 1;
}

static void a_pipeline_through_a_follower_is_not_serialised(void)
{
	struct connection c;
	uint64_t before;

	begin_settled((struct sim_options){.members = 3});
	connect_to(&c, follower(), 1);
	before = store_appended(sim_store(net, leader()));
	sim_cut(net, leader(), c.node); /* no reply comes back */
	for (unsigned i = 0; i < 100; i++) {
		send_write(&c);
		send_read(&c);
	}
	sim_run_ms(net, 50);
	CHECK(store_appended(sim_store(net, leader())) == before + 100);
	sim_heal(net);
	CHECK_INT(check_order(&c), 0);
	finish();
}

/* One of the two followers is the next leader. */
static void a_write_to_a_silent_leader_is_unknown_and_never_takes_effect(void)
{
	struct connection c[2];
	unsigned old;

	begin_settled((struct sim_options){.members = 3});
	old = leader();
	for (unsigned i = 0; i < 2; i++) {
		connect_to(&c[i], nth_follower(i), i + 1);
		sim_cut(net, c[i].node, old);
		sim_cut(net, old, c[i].node);
		send_write(&c[i]);
	}
	(void)other_leader(old);
	sim_run_ms(net, 300);
	for (unsigned i = 0; i < 2; i++) {
		send_write(&c[i]);
		send_read(&c[i]);
	}
	sim_run_ms(net, 20);
	sim_heal(net);
	for (unsigned i = 0; i < 2; i++) {
		CHECK_INT(check_order(&c[i]), 1);
		CHECK_INT(c[i].ops[0]->code, KV_EUNKNOWN);
		CHECK(has(leader(), c[i].key, "1,"));
	}
	finish();
}

static void it_is_answered_as_soon_as_there_is_a_new_leader(void)
{
	struct connection stuck;
	unsigned old;

	begin_settled((struct sim_options){.members = 3});
	old = leader();
	connect_to(&stuck, follower(), 1);
	sim_pause(net, old);
	send_write(&stuck);
	(void)other_leader(old);
	sim_run_ms(net, 50);
	CHECK(stuck.ops[0]->done);
	send_write(&stuck);
	CHECK_INT(outcome(stuck.ops[0]), KV_EUNKNOWN);
	CHECK_INT(outcome(stuck.ops[1]), 0);
	sim_resume(net, old);
	CHECK_INT(check_order(&stuck), 1);
	finish();
}

static void a_transfer_of_leadership_keeps_the_order(void)
{
	struct connection c[3];
	struct sim_op *transfer;

	begin_settled((struct sim_options){.members = 3});
	for (unsigned i = 0; i < 3; i++)
		connect_to(&c[i], i + 1, i + 1);
	transfer = sim_order(net, leader(), CLUSTER_TRANSFER, follower());
	for (unsigned i = 0; i < 300; i++) {
		send_write(&c[i % 3]);
		sim_run_ms(net, i % 2);
	}
	CHECK_INT(outcome(transfer), 0);
	for (unsigned i = 0; i < 3; i++)
		CHECK_INT(check_order(&c[i]), 0);
	finish();
}

static void an_overloaded_leader_delays_the_whole_pipeline(void)
{
	struct connection c;

	begin_settled(
		(struct sim_options){.members = 3, .uncommitted_max = 2000});
	connect_to(&c, follower(), 1);
	for (unsigned i = 0; i < 40; i++) {
		for (unsigned j = 0; j < 2; j++)
			send_write(&c);
		send_read(&c);
		sim_run_ms(net, i / 30);
	}
	CHECK_INT(check_order(&c), 0);
	finish();
}

static void an_overloaded_leader_renews_a_lease(void)
{
	struct change lock = {.key = slice_str("l"), .value = slice_str("me")};
	struct request req = {
		.op = OP_LOCK, .changes = &lock, .nchanges = 1, .ttl_ms = 5000};
	struct sim_op *op, *write;
	unsigned lead;

	begin_settled((struct sim_options){.members = 3, .uncommitted_max = 1});
	lead = leader();
	op = sim_submit(net, lead, &req);
	CHECK_INT(outcome(op), 0);
	req.token = op->version;
	for (unsigned node = 1; node <= 3; node++)
		sim_hang_disk(net, node, sim_now_us(net) + 100000);
	write = begin_set(lead, "overload", "1");
	sim_run_ms(net, 2);
	CHECK_INT(outcome(sim_submit(net, lead, &req)), 0);
	CHECK(!write->done);
	CHECK_INT(outcome(write), 0);
	finish();
}

static void a_write_waits_for_a_read_whose_value_heals(void)
{
	for (unsigned n = 0; n < 3; n++) {
		struct connection c;

		begin_settled((struct sim_options){.members = 3});
		connect_to(&c, n + 1, 1);
		set(leader(), c.key, "the old value");
		damage(leader(), "the old value");
		send_read(&c);
		send_once(&c, "sixteen bytes ab", "new");
		CHECK_INT(outcome(c.ops[0]), 0);
		CHECK_SLICE(buf_slice(&c.ops[0]->value), "the old value");
		CHECK_INT(outcome(c.ops[1]), 0);
		CHECK(has(c.node, c.key, "new"));
		finish();
	}
}

/* The leader has committed all that was sent, and its replies are lost. */
static void lose_replies(const struct connection *c)
{
	unsigned lead = leader();

	sim_cut(net, lead, c->node);
	sim_run_ms(net, 50);
	sim_break_link(net, lead, c->node);
	sim_heal(net);
}

static void a_read_is_not_retried_after_a_later_write(void)
{
	struct connection c;

	begin_settled((struct sim_options){.members = 3});
	connect_to(&c, follower(), 1);
	send_read(&c);
	send_write(&c);
	send_read(&c);
	lose_replies(&c);
	CHECK_INT(check_order(&c), 2);
	CHECK_INT(c.ops[0]->code, KV_EUNAVAILABLE);
	CHECK_INT(c.ops[1]->code, KV_EUNKNOWN);
	CHECK_SLICE(buf_slice(&c.ops[2]->value), "1,");
	finish();
}

static void numbered_writes_of_one_client_are_all_retried(void)
{
	struct connection c;

	begin_settled((struct sim_options){.members = 3});
	connect_to(&c, follower(), 1);
	send_once(&c, "sixteen bytes ab", "first");
	send_once(&c, "sixteen bytes ab", "second");
	sim_break_link(net, leader(), c.node);
	CHECK_INT(outcome(c.ops[0]), 0);
	CHECK_INT(outcome(c.ops[1]), 0);
	CHECK(has(c.node, c.key, "second"));
	finish();
}

/* Nobody knows whether the leader refused the first and applied the second. */
static void a_numbered_write_is_not_retried_after_another_clients(void)
{
	struct connection c;

	begin_settled((struct sim_options){.members = 3});
	connect_to(&c, follower(), 1);
	send_once(&c, "sixteen bytes ab", "first");
	send_once(&c, "sixteen bytes cd", "second");
	lose_replies(&c);
	CHECK_INT(outcome(c.ops[0]), KV_EUNKNOWN);
	CHECK_INT(outcome(c.ops[1]), 0);
	CHECK(has(c.node, c.key, "second"));
	finish();
}

static void an_unknown_write_in_the_leaders_queue_is_fenced_off(void)
{
	struct connection c;
	unsigned lead;

	begin_settled((struct sim_options){.members = 3, .uncommitted_max = 1});
	lead = leader();
	connect_to(&c, follower(), 1);
	sim_slow_down(net, lead, 5000);
	sim_slow_down(net, c.node, 5000);
	begin_set(lead, "overload", "1");
	send_write(&c);
	sim_run_ms(net, 4);
	CHECK(primary_has_pending(sim_primary(net, lead), PENDING_DEFERRED));
	sim_break_link(net, lead, c.node);
	CHECK_INT(outcome(c.ops[0]), KV_EUNKNOWN);
	sim_run_ms(net, 20);
	send_write(&c);
	CHECK_INT(check_order(&c), 1);
	finish();
}

/* The old connection may still deliver it, in the same term. */
static void a_write_on_a_lost_link_is_fenced_off_by_the_next(void)
{
	struct request_fence late;
	struct connection c;
	struct primary *sender;

	begin_settled((struct sim_options){.members = 3});
	connect_to(&c, follower(), 1);
	sender = sim_primary(net, c.node);
	late = (struct request_fence){primary_mix(sender->options.seed) | 1,
				      (uint32_t)sender->core.term,
				      sender->requests.epoch};
	send_write(&c);
	lose_replies(&c);
	CHECK_INT(outcome(c.ops[0]), KV_EUNKNOWN);
	CHECK_INT(outcome(send_write(&c)), 0);
	CHECK_INT(sender->core.term, late.term);
	CHECK(!fences_admit(&sim_primary(net, leader())->requests.fences, &late,
			    late.term));
	finish();
}

static void an_unknown_write_from_an_earlier_term_is_fenced_off(void)
{
	struct connection c;
	unsigned old, heir;

	begin_settled((struct sim_options){.members = 3, .patience_ms = 200});
	old = leader();
	heir = nth_follower(1);
	connect_to(&c, nth_follower(0), 1);
	sim_cut(net, c.node, old);
	send_write(&c);
	CHECK_INT(outcome(sim_order(net, old, CLUSTER_TRANSFER, heir)), 0);
	CHECK_INT(outcome(c.ops[0]), KV_EUNKNOWN);
	CHECK_INT(outcome(send_write(&c)), 0);
	CHECK_INT(outcome(sim_order(net, heir, CLUSTER_TRANSFER, old)), 0);
	sim_heal(net);
	CHECK_INT(check_order(&c), 1);
	finish();
}

static void many_restarts_do_not_evict_a_busy_senders_epoch(void)
{
	struct fences fences = {0};
	const struct request_fence now = {1, 7, 2}, late = {1, 7, 1};

	for (uint64_t other = 2; other < 3 * FENCE_SENDERS; other++) {
		CHECK(fences_admit(&fences, &now, 7));
		CHECK(fences_admit(&fences,
				   &(struct request_fence){other, 7, 0}, 7));
		CHECK(!fences_admit(&fences, &late, 7));
	}
}

/* ---- seeded faults ---- */

#define CONNECTIONS 6u
#define SEEDS (test_is_quick() ? 30u : 150u)

static void inject_fault(void)
{
	unsigned node = 1 + (unsigned)sim_draw(net, 3);
	unsigned other = (node + (unsigned)sim_draw(net, 2)) % 3 + 1;
	unsigned lead = sim_leader(net) != 0 ? sim_leader(net) : node;

	switch (sim_draw(net, 6)) {
	case 0:
		sim_pause(net, lead);
		break;
	case 1:
		sim_partition(net, 1u << (lead - 1));
		break;
	case 2:
		sim_cut(net, node, other);
		break;
	case 3:
		sim_break_link(net, node, other);
		break;
	case 4:
		sim_crash(net, lead, SIM_POWER);
		CHECK_INT(sim_start(net, lead), 0);
		break;
	default:
		(void)sim_order(net, lead, CLUSTER_TRANSFER, node);
	}
}

static void end_faults(void)
{
	sim_heal(net);
	for (unsigned node = 1; node <= 3; node++)
		sim_resume(net, node);
}

static bool is_open(const struct connection *c)
{
	return sim_primary(net, c->node)->started_ms == c->started_ms;
}

static void send_burst(struct connection *c)
{
	for (uint64_t n = 1 + sim_draw(net, 6); n != 0; n--)
		if (sim_draw(net, 3) == 0)
			send_read(c);
		else
			send_write(c);
}

/* Returns the number of requests that succeeded. */
static unsigned run_seed(uint64_t seed)
{
	static struct connection c[CONNECTIONS];
	unsigned succeeded = 0;

	begin_settled((struct sim_options){
		.seed = seed,
		.members = 3,
		.patience_ms = seed % 2 == 0 ? 200 : 0,
		.uncommitted_max = seed % 3 == 0 ? 1000 : 0,
		.miss_every = seed % 5 < 2 ? 3 : 0,
	});
	for (unsigned i = 0; i < CONNECTIONS; i++)
		connect_to(&c[i], i % 3 + 1, i + 1);
	for (unsigned step = 0; step < 160; step++) {
		struct connection *next = &c[sim_draw(net, CONNECTIONS)];

		if (is_open(next))
			send_burst(next);
		sim_run_ms(net, sim_draw(net, sim_draw(net, 4) == 0 ? 150 : 2));
		if (step % 40 == 0)
			end_faults();
		if (sim_draw(net, 20) == 0)
			inject_fault();
	}
	end_faults();
	for (unsigned i = 0; i < CONNECTIONS; i++)
		succeeded += c[i].sent - check_order(&c[i]);
	finish();
	return succeeded;
}

/* KV_ORDER_SEEDS=N runs more of them; SIM_TRACE=1 names each. */
static void pipelines_keep_their_order_under_random_faults(void)
{
	const char *wanted = getenv("KV_ORDER_SEEDS");
	uint64_t seeds = wanted != NULL ? strtoull(wanted, NULL, 10) : SEEDS;
	uint64_t succeeded = 0;

	for (uint64_t seed = 1; seed <= seeds; seed++) {
		if (getenv("SIM_TRACE") != NULL)
			printf("# seed %llu\n", (unsigned long long)seed);
		succeeded += run_seed(seed);
	}
	CHECK(succeeded > 100 * seeds);
}

static unsigned awaited_buckets(unsigned node)
{
	unsigned used = 0;

	for (unsigned i = 0; i < AWAITED_BUCKETS; i++)
		used += !LIST_EMPTY(
			&sim_primary(net, node)->requests.awaited[i]);
	return used;
}

/* With a bucket each, none is examined for another request's reply. */
static void replies_overtake_waiters_without_a_scan(void)
{
	enum { WAITERS = 20 };
	char holder[8];
	struct change lock = {.key = slice_str("lock")};
	const struct request req = {.op = OP_LOCK,
				    .changes = &lock,
				    .nchanges = 1,
				    .ttl_ms = 60000,
				    .wait_ms = 3000};
	unsigned node;

	begin(3);
	node = follower();
	set(node, "k", "v");
	for (unsigned i = 0; i <= WAITERS; i++) {
		snprintf(holder, sizeof(holder), "%u", i);
		lock.value = slice_str(holder);
		(void)sim_submit(net, node, &req);
	}
	sim_run_ms(net, 500);
	CHECK(has(node, "k", "v"));
	CHECK_INT(awaited_buckets(node), WAITERS);
	sim_crash(net, leader(), SIM_KILL);
	sim_run_ms(net, 10000);
	CHECK_INT(awaited_buckets(node), 0);
	finish();
}

TEST_MAIN(T(replies_overtake_waiters_without_a_scan),
	  T(a_pipeline_through_a_follower_is_not_serialised),
	  T(a_write_to_a_silent_leader_is_unknown_and_never_takes_effect),
	  T(it_is_answered_as_soon_as_there_is_a_new_leader),
	  T(a_transfer_of_leadership_keeps_the_order),
	  T(an_overloaded_leader_delays_the_whole_pipeline),
	  T(an_overloaded_leader_renews_a_lease),
	  T(a_write_waits_for_a_read_whose_value_heals),
	  T(a_read_is_not_retried_after_a_later_write),
	  T(numbered_writes_of_one_client_are_all_retried),
	  T(a_numbered_write_is_not_retried_after_another_clients),
	  T(an_unknown_write_in_the_leaders_queue_is_fenced_off),
	  T(a_write_on_a_lost_link_is_fenced_off_by_the_next),
	  T(an_unknown_write_from_an_earlier_term_is_fenced_off),
	  T(many_restarts_do_not_evict_a_busy_senders_epoch),
	  T(pipelines_keep_their_order_under_random_faults))
