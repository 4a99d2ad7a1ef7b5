/*
 * shared_locks_test.c - requests for one shared lock get what a simple model
 * grants them, in the same order.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "coord/locks.h"
#include "exec/exec.h"
#include "store/store.h"
#include "test.h"
#include "txn/lock_name.h"

#include <sys/param.h>

constexpr size_t CLIENTS = 8;
constexpr uint64_t LONG_MS = 1'000'000;

static struct client {
	char name[16];
	unsigned slots;
	/* By the model: */
	enum { IDLE, WAITS, HOLDS, ON_HOLD } state;
	uint64_t arrival;
	/* By the replies: */
	uint64_t token;
} clients[CLIENTS];

static struct store *store;
static struct locks locks;
static uint64_t seed, now, serial;

static void run(void *arg, const struct request *req, struct reply *reply)
{
	(void)arg;
	store_execute(store, req, reply);
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct client *c = arg;

	(void)req;
	CHECK(reply->code == 0 || reply->code == KV_ECONDITION);
	if (reply->op == OP_LOCK && reply->code == 0)
		c->token = reply->version;
}

static void ask(struct client *c, struct request req)
{
	char room[1 + SEAT_SUFFIX_BYTES];
	struct change change = {.value = slice_str(c->name)};

	change.key = seat_name((struct seat){slice_str("l"), c->slots},
			       change.value, room);
	req.changes = &change;
	req.nchanges = 1;
	locks_submit(&locks, now, &req, on_reply, c);
}

static bool is_admitted(const struct client *newcomer)
{
	unsigned holders = 1, tolerated = newcomer->slots;

	for (const struct client *c = clients; c < clients + CLIENTS; c++)
		if (c->state >= HOLDS) {
			holders++;
			tolerated = MIN(tolerated, c->slots);
		}
	return holders <= tolerated;
}

static struct client *first_waiter(void)
{
	struct client *first = nullptr;

	for (struct client *c = clients; c < clients + CLIENTS; c++)
		if (c->state == WAITS &&
		    (first == nullptr || c->arrival < first->arrival))
			first = c;
	return first;
}

static void arrive(struct client *c)
{
	static const unsigned choices[] = {1, 2, 3, 3, 4, SLOTS_ANY, SLOTS_ANY};
	const bool waits = random_below(&seed, 4) != 0;

	*c = (struct client){
		.slots = choices[random_below(&seed, countof(choices))],
		.arrival = ++serial};
	(void)snprintf(c->name, sizeof(c->name), "c%u", (unsigned)serial);
	c->state = first_waiter() == nullptr && is_admitted(c) ? HOLDS
		   : waits				       ? WAITS
							       : IDLE;
	ask(c, (struct request){.op = OP_LOCK,
				.ttl_ms = LONG_MS,
				.wait_ms = waits ? LONG_MS : 0});
}

static void leave(struct client *c)
{
	const bool holds_on = c->state == HOLDS && random_below(&seed, 4) == 0;

	ask(c, (struct request){.op = OP_UNLOCK,
				.ttl_ms = holds_on ? LONG_MS : 0,
				.job.action = c->state == ON_HOLD ? JOB_END_HOLD
								  : JOB_PLAIN});
	c->state = holds_on ? ON_HOLD : IDLE;
}

/* Those who wait ask the new leader again, in their order. */
static void change_leader(void)
{
	struct client *waiting[CLIENTS], *c;
	size_t n = 0;

	for (; (c = first_waiter()) != nullptr; waiting[n++] = c) {
		ask(c, (struct request){.op = OP_UNLOCK});
		c->state = IDLE;
	}
	locks_end(&locks);
	for (size_t i = 0; i < n; i++) {
		waiting[i]->state = WAITS;
		ask(waiting[i], (struct request){.op = OP_LOCK,
						 .ttl_ms = LONG_MS,
						 .wait_ms = LONG_MS});
	}
}

static bool may_write(const struct client *c)
{
	struct change change = {.key = slice_str("k"), .value = slice_str("v")};
	struct reply reply;

	store_execute(store,
		      &(struct request){.op = OP_SET,
					.changes = &change,
					.nchanges = 1,
					.lock = slice_str("l"),
					.token = c->token},
		      &reply);
	return reply.code == 0;
}

static void compare(void)
{
	for (struct client *c;
	     (c = first_waiter()) != nullptr && is_admitted(c);)
		c->state = HOLDS;
	locks_tick(&locks, ++now);
	for (struct client *c = clients; c < clients + CLIENTS; c++) {
		CHECK(c->state != HOLDS || c->token != 0);
		CHECK(c->state != WAITS || c->token == 0);
		CHECK(c->token == 0 || may_write(c) == (c->state == HOLDS));
	}
}

static struct simfs *set_up(void)
{
	struct simfs *sim = simfs_new(0);

	CHECK(sim != nullptr);
	CHECK_INT(store_open(&store, "s",
			     &(struct store_options){.fs = simfs_fs(sim),
						     .create = true}),
		  0);
	locks_init(&locks, run, nullptr);
	store_watch(store, locks_key_changed, &locks);
	memset(clients, 0, sizeof(clients));
	return sim;
}

static void tear_down(struct simfs *sim)
{
	locks_end(&locks);
	CHECK_INT(store_close(store), 0);
	simfs_free(sim);
}

static void grants_follow_the_one_rule_in_order_of_arrival(void)
{
	for (unsigned round = 1; round <= test_rounds(20); round++) {
		struct simfs *sim = set_up();

		seed = round;
		for (unsigned step = 0; step < 500; step++) {
			struct client *c =
				&clients[random_below(&seed, CLIENTS)];

			if (random_below(&seed, 50) == 0)
				change_leader();
			else if (c->state == IDLE)
				arrive(c);
			else
				leave(c);
			compare();
		}
		for (struct client *c; (c = first_waiter()) != nullptr;)
			leave(c);
		tear_down(sim);
	}
}

static void wait_for_lock(struct client *c, uint64_t wait_ms)
{
	ask(c, (struct request){
		       .op = OP_LOCK, .ttl_ms = LONG_MS, .wait_ms = wait_ms});
}

/* A long wait consists of many requests, and readers could starve the writer if
 * they got in between two of them. */
static void readers_do_not_pass_a_writer_that_has_yet_to_ask_again(void)
{
	constexpr uint64_t SHORT_MS = 100;
	struct client first = {"first", .slots = SLOTS_ANY};
	struct client second = {"second", .slots = SLOTS_ANY};
	struct client writer = {"writer", .slots = 1};
	struct client late = {"late", .slots = SLOTS_ANY};
	struct simfs *sim = set_up();

	wait_for_lock(&first, 0);
	wait_for_lock(&second, 0);
	wait_for_lock(&writer, SHORT_MS);
	wait_for_lock(&late, LONG_MS);
	locks_tick(&locks, now += SHORT_MS);
	ask(&first, (struct request){.op = OP_UNLOCK});
	CHECK(late.token == 0);
	wait_for_lock(&writer, LONG_MS);
	ask(&second, (struct request){.op = OP_UNLOCK});
	CHECK(writer.token != 0 && late.token == 0);
	ask(&writer, (struct request){.op = OP_UNLOCK});
	CHECK(late.token != 0);
	tear_down(sim);
}

TEST_MAIN(T(grants_follow_the_one_rule_in_order_of_arrival),
	  T(readers_do_not_pass_a_writer_that_has_yet_to_ask_again))
