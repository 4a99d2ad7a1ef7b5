/*
 * locks_test.c - the table of who waits for which lock, by a clock of the
 * test's own, over a real store.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "coord/locks.h"
#include "exec/exec.h"
#include "store/store.h"
#include "test.h"

#include <stdio.h>

#define TTL 10000u
#define WAIT 3000u
/* Not earlier than after its time, and not much later. */
#define OVER (TTL + 500u)
#define BACKOFF 2000u /* more than that of a first failure */

static struct simfs *sim;
static struct store *store;
static struct locks locks;
static uint64_t now;
static char told[256];	 /* who was answered, and how */
static uint64_t version; /* of the job that was handed out last */

/* A new leader's disk has damaged what it looks up, and heals. */
static bool is_healing;
static bool is_damaged; /* and nobody has it whole yet */

static unsigned runs; /* requests that the table has made of the store */

static void run(void *arg, const struct request *req, struct reply *reply)
{
	(void)arg;
	runs++;
	store_execute(store, req, reply);
	for (size_t i = 0; is_damaged && i < reply->nitems; i++)
		reply->items[i].damaged = true;
	if (is_healing)
		*reply = (struct reply){.op = req->op, .code = KV_EUNAVAILABLE};
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	size_t len = strlen(told);

	(void)req;
	if (reply->op == OP_TAKE && reply->nitems != 0) {
		const struct item *job = reply->items;

		version = job->version;
		snprintf(told + len, sizeof(told) - len, "%s:%.*s=%.*s/%d ",
			 (const char *)arg, (int)job->key.len, job->key.data,
			 (int)job->value.len, job->value.data,
			 (int)reply->count);
		return;
	}
	snprintf(told + len, sizeof(told) - len, "%s:%s ", (const char *)arg,
		 reply->code != 0	? err_name(reply->code)
		 : reply->op == OP_TAKE ? "none"
					: "yes");
}

static _Atomic(enum presence) presence[128]; /* by the client's first letter */

static void ask(enum op op, const char *who, uint64_t wait_ms, uint64_t token)
{
	struct change change = {.key = slice_str("l"), .value = slice_str(who)};
	struct request req = {
		.op = op,
		.changes = &change,
		.nchanges = 1,
		.ttl_ms = op == OP_LOCK ? TTL : 0,
		.wait_ms = wait_ms,
		.source.presence = &presence[(int)who[0]],
		.token = token,
	};

	locks_submit(&locks, now, &req, on_reply, (void *)(uintptr_t)who);
}

static void pass(uint64_t ms)
{
	now += ms;
	locks_tick(&locks, now);
}

#define CHECK_TOLD(expected)                 \
	do {                                 \
		CHECK_STR(told, (expected)); \
		told[0] = '\0';              \
	} while (0)

static void begin(void)
{
	struct store_options options = {.create = true};

	sim = simfs_new(0);
	CHECK(sim != NULL);
	options.fs = simfs_fs(sim);
	CHECK_INT(store_open(&store, "s", &options), 0);
	now = 1000000;
	told[0] = '\0';
	presence['b'] = CLIENT_CONNECTED;
	locks_init(&locks, run, NULL);
	store_watch(store, locks_key_changed, &locks);
}

static void end(void)
{
	locks_end(&locks);
	CHECK_INT(locks.waiters.count, 0);
	CHECK_INT(store_close(store), 0);
	simfs_free(sim);
}

static void those_who_wait_keep_their_order(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	ask(OP_LOCK, "b", WAIT, 0);
	ask(OP_LOCK, "c", WAIT, 0);
	ask(OP_LOCK, "d", WAIT, 0);
	CHECK_TOLD("a:yes ");
	/* They are told to ask again, in whatever order. */
	pass(WAIT);
	CHECK_TOLD("b:CONDITION c:CONDITION d:CONDITION ");
	ask(OP_LOCK, "d", WAIT, 0);
	ask(OP_LOCK, "c", WAIT, 0);
	ask(OP_LOCK, "b", WAIT, 0);
	ask(OP_UNLOCK, "a", 0, 0);
	CHECK_TOLD("a:yes b:yes ");
	ask(OP_UNLOCK, "c", 0, 0); /* gives up */
	CHECK_TOLD("c:CONDITION c:yes ");
	ask(OP_UNLOCK, "b", 0, 0);
	CHECK_TOLD("b:yes d:yes ");
	end();
}

static void a_place_is_lost_if_nobody_asks_again(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	ask(OP_LOCK, "b", WAIT, 0);
	pass(WAIT);
	ask(OP_LOCK, "c", TTL, 0);
	pass(2000);
	CHECK_TOLD("a:yes b:CONDITION ");
	ask(OP_UNLOCK, "a", 0, 0);
	CHECK_TOLD("a:yes c:yes ");
	end();
}

static void who_was_refused_gets_the_lock_only_if_he_asks_again(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	ask(OP_LOCK, "b", WAIT, 0);
	pass(WAIT);
	CHECK_TOLD("a:yes b:CONDITION ");
	ask(OP_LOCK, "c", WAIT, 0);
	ask(OP_UNLOCK, "a", 0, 0);
	CHECK_TOLD("a:yes c:yes ");
	ask(OP_LOCK, "d", WAIT, 0);
	ask(OP_LOCK, "b", WAIT, 0); /* in time: before d */
	ask(OP_UNLOCK, "c", 0, 0);
	CHECK_TOLD("c:yes b:yes ");
	end();
}

static void a_holder_has_its_time_and_no_more(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	pass(TTL - 1);
	ask(OP_LOCK, "a", 0, 1); /* renews it */
	ask(OP_LOCK, "b", 2 * TTL, 0);
	pass(TTL);
	CHECK_TOLD("a:yes a:yes ");
	pass(OVER - TTL);
	CHECK_TOLD("b:yes ");
	ask(OP_LOCK, "a", 0, 1);
	CHECK_TOLD("a:CONDITION ");
	end();
}

static void get_after_the_full_time(void)
{
	ask(OP_LOCK, "b", 2 * TTL, 0);
	pass(TTL);
	CHECK_TOLD("");
	pass(OVER - TTL);
	CHECK_TOLD("b:yes ");
}

static void whoever_decides_next_grants_the_full_time_again(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	ask(OP_LOCK, "b", TTL, 0);
	pass(TTL - 1);
	locks_end(&locks);
	CHECK_TOLD("a:yes b:UNAVAILABLE ");
	get_after_the_full_time();
	end();
}

static void a_lock_that_cannot_be_read_at_first_ends_all_the_same(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	locks_end(&locks);
	CHECK_TOLD("a:yes ");
	is_healing = true;
	ask(OP_LOCK, "b", 2 * TTL, 0);
	CHECK_TOLD("b:UNAVAILABLE ");
	is_healing = false;
	get_after_the_full_time();
	end();
}

static void a_renewal_writes_nothing(void)
{
	uint64_t before;

	begin();
	ask(OP_LOCK, "a", 0, 0);
	before = store_appended(store);
	ask(OP_LOCK, "a", 0, 0);
	ask(OP_LOCK, "a", 0, 1);
	CHECK_TOLD("a:yes a:yes a:yes ");
	CHECK(store_appended(store) == before);
	end();
}

/* ---- queues ---- */

static void set_job(const char *key, const char *value)
{
	struct change change = {
		.key = slice_str(key),
		.value = slice_str(value),
		.kind = value[0] != '\0' ? CHANGE_SET : CHANGE_DELETE,
	};
	struct request req = {
		.op = value[0] != '\0' ? OP_SET : OP_DELETE,
		.changes = &change,
		.nchanges = 1,
	};
	struct reply reply;

	store_execute(store, &req, &reply);
	CHECK_INT(reply.code, 0);
	locks_look(&locks, now);
}

static void take(const char *who, uint64_t wait_ms, enum kv_condition condition)
{
	struct change change = {
		.value = slice_str(who),
		.condition = condition,
	};
	struct request req = {
		.op = OP_TAKE,
		.range.prefix = slice_str("j:"),
		.changes = &change,
		.nchanges = 1,
		.ttl_ms = TTL,
		.wait_ms = wait_ms,
		.source.presence = &presence[(int)who[0]],
	};

	locks_submit(&locks, now, &req, on_reply, (void *)(uintptr_t)who);
}

/* `key` NULL: all that he has. */
static void give_back(const char *who, const char *key, uint64_t done,
		      uint64_t pause_ms)
{
	struct change change = {
		.value = slice_str(who),
		.condition = done != 0 ? KV_IF_VERSION : KV_ALWAYS,
		.if_version = done,
	};
	struct request req = {
		.op = OP_UNLOCK,
		.changes = &change,
		.nchanges = 1,
		.ttl_ms = pause_ms,
	};

	if (key != NULL)
		change.key = slice_str(key);
	else
		req.range.prefix = slice_str("j:");
	locks_submit(&locks, now, &req, on_reply, (void *)(uintptr_t)who);
	locks_look(&locks, now);
}

static void who_is_gone_gets_nothing(void)
{
	const char *b = "b";

	begin();
	set_job("j:1", "x");
	ask(OP_LOCK, "a", 0, 0);
	take("a", 0, KV_ALWAYS);
	ask(OP_LOCK, b, TTL, 0);
	take(b, TTL, KV_ALWAYS);
	ask(OP_LOCK, "c", TTL, 0);
	take("c", TTL, KV_ALWAYS);
	CHECK_TOLD("a:yes a:j:1=x/0 ");
	presence['b'] = CLIENT_SHUT_DOWN;
	ask(OP_UNLOCK, "a", 0, 0);
	CHECK_TOLD("a:yes c:yes ");
	give_back("a", "j:1", 0, 0);
	CHECK_TOLD("a:yes c:j:1=x/1 ");
	/* Nor is he counted for longer. */
	pass(100);
	CHECK_TOLD("b:CONDITION b:CONDITION ");
	CHECK_INT(locks.waiters.count, 0);
	end();
}

static void each_job_is_for_one_and_the_first_comes_first(void)
{
	begin();
	set_job("i", "x");
	set_job("j:2", "two");
	set_job("j:1", "one");
	set_job("k", "x");
	take("a", 0, KV_IF_PRESENT);
	take("b", 0, KV_IF_PRESENT);
	take("c", 0, KV_IF_PRESENT);
	CHECK_TOLD("a:j:1=one/0 b:j:2=two/0 c:CONDITION ");
	take("a", 0, KV_IF_PRESENT); /* the answer was lost */
	give_back("a", "j:1", version, 0);
	take("a", 0, KV_IF_PRESENT);
	CHECK_TOLD("a:j:1=one/0 a:yes a:CONDITION ");
	end();
}

static void who_waits_for_jobs_gets_them_in_turn(void)
{
	begin();
	take("a", TTL, KV_ALWAYS);
	take("b", TTL, KV_ALWAYS);
	take("c", TTL, KV_IF_PRESENT);
	CHECK_TOLD("c:none ");
	set_job("j:1", "x");
	set_job("j:2", "y");
	CHECK_TOLD("a:j:1=x/0 b:j:2=y/0 ");
	take("c", TTL, KV_IF_PRESENT);
	take("d", TTL, KV_ALWAYS);
	take("e", TTL, KV_IF_PRESENT);
	give_back("b", "j:2", version, 0);
	CHECK_TOLD("b:yes ");
	set_job("j:1", ""); /* by anybody */
	CHECK_TOLD("c:none e:none ");
	CHECK_INT(locks.waiters.count, 1);
	end();
	CHECK_TOLD("d:UNAVAILABLE ");
}

static void a_job_that_fails_rests_and_is_counted(void)
{
	begin();
	set_job("j:1", "x");
	take("a", 0, KV_ALWAYS);
	give_back("a", "j:1", 0, 4000);
	take("a", TTL, KV_IF_PRESENT);
	pass(3900);
	CHECK_TOLD("a:j:1=x/0 a:yes ");
	pass(200);
	locks_look(&locks, now);
	CHECK_TOLD("a:j:1=x/1 ");
	end();
}

static void a_job_that_was_set_again_is_another_one(void)
{
	begin();
	set_job("j:1", "x");
	take("a", 0, KV_ALWAYS);
	set_job("j:1", "y");
	take("b", 0, KV_ALWAYS);
	give_back("a", "j:1", version, 0);
	take("b", 0, KV_ALWAYS);
	CHECK_TOLD("a:j:1=x/0 b:CONDITION a:yes b:j:1=y/0 ");
	end();
}

static void a_job_that_failed_and_was_set_again_does_not_rest(void)
{
	begin();
	set_job("j:1", "x");
	take("a", 0, KV_ALWAYS);
	give_back("a", "j:1", 0, 4000);
	take("a", 0, KV_ALWAYS);
	take("b", TTL, KV_ALWAYS);
	CHECK_TOLD("a:j:1=x/0 a:yes a:CONDITION ");
	set_job("j:1", "y");
	take("a", 0, KV_ALWAYS);
	CHECK_TOLD("b:j:1=y/0 a:CONDITION ");
	/* It has its full time, not what was left of the pause. */
	pass(4300);
	take("a", 0, KV_ALWAYS);
	CHECK_TOLD("a:CONDITION ");
	end();
}

static void a_job_that_is_done_too_late_is_done_if_nobody_has_it(void)
{
	begin();
	set_job("j:1", "x");
	take("a", 0, KV_ALWAYS);
	pass(OVER);
	give_back("a", "j:1", version, 0);
	take("b", 0, KV_IF_PRESENT);
	CHECK_TOLD("a:j:1=x/0 a:yes b:none ");
	set_job("j:1", "y");
	take("a", 0, KV_ALWAYS);
	pass(OVER);
	pass(BACKOFF);
	take("b", 0, KV_ALWAYS);
	give_back("a", "j:1", version, 0);
	give_back("b", NULL, 0, 0);
	take("b", 0, KV_ALWAYS);
	CHECK_TOLD("a:j:1=y/0 b:j:1=y/1 a:yes b:yes b:j:1=y/2 ");
	end();
}

static void who_leaves_the_queue_has_nothing_of_it(void)
{
	begin();
	set_job("j:1", "x");
	take("a", 0, KV_ALWAYS);
	take("b", TTL, KV_ALWAYS);
	take("c", TTL, KV_ALWAYS);
	give_back("b", NULL, 0, 0);
	CHECK_TOLD("a:j:1=x/0 b:CONDITION b:yes ");
	give_back("a", NULL, 0, 0);
	CHECK_TOLD("a:yes c:j:1=x/1 ");
	end();
}

static void who_waits_behind_many_that_failed_is_served_at_once(void)
{
	char key[16];

	begin();
	for (int i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "j:%04d", i);
		set_job(key, "x");
		take("a", 0, KV_ALWAYS);
		give_back("a", key, 0, 2 * TTL);
		told[0] = '\0';
	}
	take("b", TTL, KV_ALWAYS);
	set_job("j:new", "x");
	CHECK_TOLD("b:j:new=x/0 ");
	end();
}

static void a_write_to_another_key_costs_a_waiter_nothing(void)
{
	begin();
	take("a", TTL, KV_ALWAYS);
	pass(100); /* job states are loaded once */
	runs = 0;
	set_job("i", "no job");
	pass(100);
	CHECK_INT(runs, 0);
	set_job("j:1", "x");
	CHECK_TOLD("a:j:1=x/0 ");
	end();
}

static void a_job_is_free_when_the_time_of_its_worker_is_over(void)
{
	begin();
	set_job("j:1", "x");
	take("a", 0, KV_ALWAYS);
	take("b", 2 * TTL, KV_IF_PRESENT);
	pass(TTL);
	locks_look(&locks, now);
	CHECK_TOLD("a:j:1=x/0 ");
	pass(OVER - TTL);
	CHECK_TOLD("");
	pass(BACKOFF);
	locks_look(&locks, now);
	CHECK_TOLD("b:j:1=x/1 ");
	end();
}

static void a_lock_that_heals_late_still_ends(void)
{
	begin();
	ask(OP_LOCK, "a", 0, 0);
	locks_end(&locks);
	is_damaged = true;
	pass(TTL);
	is_damaged = false;
	pass(TTL);
	pass(OVER);
	ask(OP_LOCK, "b", 0, 0);
	CHECK_TOLD("a:yes b:yes ");
	end();
}

TEST_MAIN(T(a_lock_that_heals_late_still_ends),
	  T(each_job_is_for_one_and_the_first_comes_first),
	  T(who_waits_for_jobs_gets_them_in_turn),
	  T(a_lock_that_cannot_be_read_at_first_ends_all_the_same),
	  T(a_job_that_fails_rests_and_is_counted),
	  T(a_job_that_was_set_again_is_another_one),
	  T(a_job_that_failed_and_was_set_again_does_not_rest),
	  T(a_job_that_is_done_too_late_is_done_if_nobody_has_it),
	  T(who_leaves_the_queue_has_nothing_of_it),
	  T(who_waits_behind_many_that_failed_is_served_at_once),
	  T(a_write_to_another_key_costs_a_waiter_nothing),
	  T(a_job_is_free_when_the_time_of_its_worker_is_over),
	  T(those_who_wait_keep_their_order),
	  T(a_place_is_lost_if_nobody_asks_again),
	  T(who_was_refused_gets_the_lock_only_if_he_asks_again),
	  T(who_is_gone_gets_nothing), T(a_holder_has_its_time_and_no_more),
	  T(whoever_decides_next_grants_the_full_time_again),
	  T(a_renewal_writes_nothing))
