/*
 * job_state_test.c - durable attempts, dead letters and delays in the lock
 * table, over a real store. Both clocks are the test's, and work is counted.
 */
#include "base/clock.h"
#include "check/simfs/simfs.h"
#include "coord/locks.h"
#include "exec/exec.h"
#include "ops/job.h"
#include "store/store.h"
#include "test.h"

#include <stdio.h>

#define TTL 10000u
#define OVER (TTL + 500u)
#define HOUR 3600000u
#define MANY 100000
/* Of one call into the table, with any number of jobs. */
#define WORK_MAX 3000u

static struct simfs *sim;
static struct store *store;
static struct locks locks;
static uint64_t now, wall;
static uint64_t work, most_work, all_work;
static uint32_t tries; /* of each take */

static struct {
	bool came;
	int code;
	char key[64];
	uint64_t count, version, token;
} answer;

static uint64_t wall_ms(void *arg)
{
	(void)arg;
	return wall;
}

static void run(void *arg, const struct request *req, struct reply *reply)
{
	uint64_t examined;

	(void)arg;
	store_execute(store, req, reply);
	examined = 1 + reply->nitems + (req->op == OP_TAKE ? reply->count : 0);
	work += examined;
	all_work += examined;
	most_work = work > most_work ? work : most_work;
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct slice key = slice_str("");

	(void)arg;
	(void)req;
	answer.came = true;
	answer.code = reply->code;
	answer.count = reply->count;
	answer.token = reply->version;
	if (reply->nitems != 0) {
		key = reply->items[0].key;
		answer.version = reply->items[0].version;
	} else if (reply->op != OP_TAKE && reply->made.len != 0) {
		key = reply->made;
	}
	snprintf(answer.key, sizeof(answer.key), "%.*s", (int)key.len,
		 key.data);
}

static void tick(void)
{
	work = 0;
	locks_tick(&locks, now);
}

static void pass(uint64_t ms)
{
	now += ms;
	wall += ms;
	do
		tick();
	while (locks_have_work(&locks));
}

static const char *submit(struct request req, struct change change)
{
	req.changes = &change;
	req.nchanges = 1;
	answer.came = false;
	work = 0;
	locks_submit(&locks, now, &req, on_reply, NULL);
	while (!answer.came)
		tick();
	return answer.key;
}

static const char *take(const char *who)
{
	return submit(
		(struct request){.op = OP_TAKE,
				 .range.prefix = slice_str("j:"),
				 .ttl_ms = TTL,
				 .job.tries = tries,
				 .job.dead = slice_str(tries ? "d:" : "")},
		(struct change){.value = slice_str(who)});
}

#define CHECK_TAKES(who, key, attempt)                  \
	do {                                            \
		CHECK_STR(take(who), (key));            \
		CHECK_INT(answer.count + 1, (attempt)); \
	} while (0)

static const char *release(const char *key, enum job_end end, uint64_t ttl_ms)
{
	return submit((struct request){.op = OP_UNLOCK,
				       .ttl_ms = ttl_ms,
				       .job = {.end = end, .status = 3}},
		      (struct change){.key = slice_str(key),
				      .value = slice_str("a")});
}

static void finish(const char *key, uint64_t version)
{
	submit((struct request){.op = OP_UNLOCK},
	       (struct change){.key = slice_str(key),
			       .value = slice_str("a"),
			       .condition = KV_IF_VERSION,
			       .if_version = version});
}

static void delay(uint64_t delay_ms, uint64_t ttl_ms)
{
	submit((struct request){.op = OP_PUSH, .delay_ms = delay_ms},
	       (struct change){.key = slice_str("j:"),
			       .expires_ms = ttl_ms != 0 ? wall + ttl_ms : 0});
	CHECK_INT(answer.code, 0);
}

static struct reply execute(struct request req)
{
	struct reply reply;

	store_execute(store, &req, &reply);
	CHECK_INT(reply.code, 0);
	return reply;
}

static void set(const char *key)
{
	struct change change = {.key = slice_str(key)};

	execute((struct request){
		.op = OP_SET, .changes = &change, .nchanges = 1});
}

static void delete_prefix(const char *prefix)
{
	execute((struct request){.op = OP_DELETE,
				 .has_range = true,
				 .range.prefix = slice_str(prefix)});
	CHECK_INT(store_sync(store), 0);
	CHECK_INT(store_maintain(store), 0);
}

static uint64_t keys(const char *prefix)
{
	return execute((struct request){.op = OP_COUNT,
					.range.prefix = slice_str(prefix)})
		.count;
}

static void check_nothing_is_left(void)
{
	const struct request all = {.op = OP_LOCKS, .job.action = JOB_LIST};

	pass(100);
	CHECK_INT(execute(all).nitems, 0);
	CHECK_INT(locks.leases.count, 0);
	CHECK_INT(locks.leases.states, 0);
}

static void begin(uint32_t limit)
{
	struct store_options options = {.create = true, .now_ms = wall_ms};

	sim = simfs_new((size_t)256 << 20);
	CHECK(sim != NULL);
	options.fs = simfs_fs(sim);
	now = 1000000;
	wall = UINT64_C(1800000000000);
	CHECK_INT(store_open(&store, "s", &options), 0);
	most_work = 0;
	tries = limit;
	locks_init(&locks, run, NULL);
	store_watch(store, locks_key_changed, &locks);
}

static void end(void)
{
	CHECK(most_work <= WORK_MAX);
	locks_end(&locks);
	CHECK_INT(store_close(store), 0);
	simfs_free(sim);
}

static void an_attempt_is_counted_once_and_a_new_leader_knows_it(void)
{
	begin(0);
	set("j:1");
	CHECK_TAKES("a", "j:1", 1);
	CHECK_TAKES("a", "j:1", 1); /* the answer was lost */
	locks_end(&locks);
	CHECK_TAKES("a", "j:1", 1);
	release("j:1", JOB_RELEASED, 0);
	locks_end(&locks);
	CHECK_TAKES("a", "j:1", 2);
	finish("j:1", answer.version);
	check_nothing_is_left();
	end();
}

static void renew(const char *key)
{
	submit((struct request){.op = OP_LOCK,
				.ttl_ms = TTL,
				.token = answer.token},
	       (struct change){.key = slice_str(key), .value = slice_str("a")});
	CHECK_INT(answer.code, 0);
}

static void a_take_that_may_not_have_arrived_is_forgiven_once(void)
{
	for (unsigned restarts = 0; restarts < 2; restarts++) {
		begin(1);
		set("j:1");
		CHECK_TAKES("a", "j:1", 1);
		if (restarts != 0)
			locks_end(&locks);
		pass(100);
		pass(OVER);
		pass(1000);
		CHECK_TAKES("a", "j:1", 2);
		pass(OVER);
		CHECK_INT(keys("d:1"), 1);
		end();
	}
}

static void a_renewal_shows_that_the_job_has_arrived(void)
{
	begin(1);
	set("j:1");
	CHECK_TAKES("a", "j:1", 1);
	renew("j:1");
	pass(OVER);
	CHECK_INT(keys("d:1"), 1);
	end();
}

static void an_expired_lease_is_a_failure_and_the_last_one_moves_the_job(void)
{
	begin(3);
	set("j:1");
	for (uint64_t attempt = 1; attempt < 3; attempt++) {
		CHECK_TAKES("a", "j:1", attempt);
		renew("j:1");
		pass(OVER);
		pass(attempt * 1000 - 100);
		CHECK_STR(take("b"), "");
		pass(100);
	}
	CHECK_TAKES("a", "j:1", 3);
	locks_end(&locks); /* the limit is stored too */
	pass(100);
	pass(OVER);
	CHECK_INT(keys("j:"), 0);
	CHECK_INT(keys("d:1"), 1);
	delete_prefix("d:");
	check_nothing_is_left();
	end();
}

static void a_repeated_report_and_an_interruption_use_up_no_try(void)
{
	begin(2);
	set("j:1");
	take("a");
	release("j:1", JOB_EXITED, 0);
	release("j:1", JOB_EXITED, 0);
	pass(1000);
	take("a");
	release("j:1", JOB_RELEASED, 0);
	CHECK_TAKES("a", "j:1", 3);
	CHECK_STR(release("j:1", JOB_EXITED, 0), "d:1");
	end();
}

static void a_late_success_ends_the_backoff(void)
{
	begin(0);
	set("j:1");
	take("a");
	pass(OVER);
	finish("j:1", answer.version);
	CHECK_INT(keys(""), 0);
	check_nothing_is_left();
	end();
}

static void a_job_that_is_written_again_starts_over(void)
{
	begin(2);
	set("j:1");
	take("a");
	release("j:1", JOB_EXITED, HOUR);
	set("j:1");
	CHECK_TAKES("a", "j:1", 1);
	release("j:1", JOB_EXITED, 0);
	pass(1000);
	CHECK_TAKES("a", "j:1", 2);
	set("j:1"); /* while its last attempt runs */
	pass(100);
	CHECK_STR(release("j:1", JOB_EXITED, HOUR), "");
	CHECK_TAKES("a", "j:1", 1);
	end();
}

static void fill_the_disk(void)
{
	static const char value[4096];
	char key[32];
	struct change change = {.value = slice_of(value, sizeof(value))};
	struct request req = {.op = OP_SET, .changes = &change, .nchanges = 1};
	struct reply reply = {0};

	simfs_limit(sim, (uint64_t)16 << 20);
	for (int i = 0; reply.code == 0 || change.value.len != 0; i++) {
		if (reply.code != 0)
			change.value.len /= 2;
		snprintf(key, sizeof(key), "fill%d", i);
		change.key = slice_str(key);
		store_execute(store, &req, &reply);
		CHECK_INT(store_sync(store), 0);
	}
	CHECK_INT(reply.code, KV_EFULL);
}

static void a_job_that_cannot_be_moved_backs_off_and_never_runs_again(void)
{
	begin(1);
	set("j:1");
	take("a");
	fill_the_disk();
	CHECK_STR(release("j:1", JOB_EXITED, 0), "");
	CHECK_INT(answer.code, 0);
	CHECK_INT(keys("j:1"), 1);
	simfs_limit(sim, 0);
	wall += HOUR;
	delete_prefix("fill");
	set("j:2");
	pass(1000);
	CHECK_TAKES("a", "j:2", 1);
	CHECK_INT(keys("d:1"), 1);
	finish("j:2", answer.version);
	delete_prefix("d:");
	check_nothing_is_left();
	end();
}

static void a_delayed_job_waits_for_its_whole_delay(void)
{
	begin(0);
	delay(HOUR, 0);
	pass(HOUR - 100);
	CHECK_STR(take("a"), "");
	pass(200);
	CHECK(take("a")[0] == 'j');
	end();
}

static void a_delay_continues_under_a_new_leader(void)
{
	begin(0);
	delay(HOUR, 0);
	pass(HOUR / 2);
	locks_end(&locks);
	pass(100);
	pass(HOUR / 2 - 200);
	CHECK_STR(take("a"), "");
	pass(100);
	CHECK(take("a")[0] == 'j');
	CHECK_INT(answer.count, 0);
	end();
}

static void a_delay_starts_at_the_later_of_two_clocks(void)
{
	begin(0);
	clock_follow(0, HOUR);
	delay(1000, 0);
	clock_follow(0, 0);
	locks_end(&locks);
	wall += HOUR;
	pass(100);
	CHECK_STR(take("a"), "");
	pass(1000);
	CHECK(take("a")[0] == 'j');
	end();
}

static void a_clock_that_went_back_does_not_extend_a_delay(void)
{
	begin(0);
	delay(1000, 0);
	locks_end(&locks);
	wall -= HOUR;
	pass(100);
	pass(1000);
	CHECK(take("a")[0] == 'j');
	end();
}

static void add_jobs_in_each_state(void)
{
	set("j:1");
	take("a");
	release("j:1", JOB_EXITED, HOUR);
	set("j:2");
	take("a");
	release("j:2", JOB_RELEASED, 0);
	for (int i = 0; i < 3000; i++)
		delay(HOUR, 0);
	pass(100);
	CHECK_INT(locks.leases.states, 3002);
}

static void no_state_outlives_its_job(void)
{
	begin(0);
	add_jobs_in_each_state();
	delete_prefix("j:");
	check_nothing_is_left();

	add_jobs_in_each_state();
	locks_end(&locks); /* as if no server were running */
	delete_prefix("j:");
	check_nothing_is_left();

	delay(HOUR, 1000);
	pass(2000);
	CHECK_INT(keys(""), 0);
	check_nothing_is_left();
	end();
}

/* The work of taking and finishing 100 new jobs. */
static uint64_t work_of_100_jobs(void)
{
	all_work = 0;
	for (int i = 0; i < 100; i++) {
		set("j:new");
		CHECK_TAKES("a", "j:new", 1);
		finish("j:new", answer.version);
		pass(100);
	}
	return all_work;
}

/* Half of them have failed, and half are delayed. */
static void add_many_waiting_jobs(void)
{
	char key[32];

	for (int i = 0; i < MANY / 2; i++) {
		snprintf(key, sizeof(key), "j:-%06d", i);
		set(key);
		CHECK_TAKES("a", key, 1);
		release(key, JOB_EXITED, HOUR);
	}
	for (int i = 0; i < MANY / 2; i++)
		delay(HOUR, 0);
}

static void waiting_jobs_do_not_make_a_take_cost_more(void)
{
	uint64_t with_none;

	begin(5);
	pass(100);
	with_none = work_of_100_jobs();
	add_many_waiting_jobs();
	pass(HOUR / 2); /* no worker comes for long */
	CHECK(work_of_100_jobs() <= with_none + 10);
	/* A new leader passes them once, in steps of WORK_MAX. */
	locks_end(&locks);
	all_work = 0;
	CHECK_STR(take("a"), "");
	pass(100);
	CHECK(all_work < (uint64_t)5 * MANY);
	CHECK(work_of_100_jobs() <= with_none + 10);
	end();
}

TEST_MAIN(T(an_attempt_is_counted_once_and_a_new_leader_knows_it),
	  T(a_take_that_may_not_have_arrived_is_forgiven_once),
	  T(a_renewal_shows_that_the_job_has_arrived),
	  T(an_expired_lease_is_a_failure_and_the_last_one_moves_the_job),
	  T(a_repeated_report_and_an_interruption_use_up_no_try),
	  T(a_late_success_ends_the_backoff),
	  T(a_job_that_is_written_again_starts_over),
	  T(a_job_that_cannot_be_moved_backs_off_and_never_runs_again),
	  T(a_delayed_job_waits_for_its_whole_delay),
	  T(a_delay_continues_under_a_new_leader),
	  T(a_delay_starts_at_the_later_of_two_clocks),
	  T(a_clock_that_went_back_does_not_extend_a_delay),
	  T(no_state_outlives_its_job),
	  T_FULL(waiting_jobs_do_not_make_a_take_cost_more))
