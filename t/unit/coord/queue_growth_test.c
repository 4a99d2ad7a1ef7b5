/*
 * queue_growth_test.c - the work of the lock table with many locked jobs,
 * counted in store requests and in the jobs and locks that they examine.
 */
#include "base/random.h"
#include "btree/index.h"
#include "check/simfs/simfs.h"
#include "coord/locks.h"
#include "exec/exec.h"
#include "store/store.h"
#include "test.h"

#include <stdio.h>
#include <stdlib.h>

#define JOBS 20000
#define TTL 3600000u
#define BACKOFF 100000u
/* Of one call into the table, with any number of jobs. */
#define WORK_MAX 3000u
#define NO_JOB (-1)

static struct simfs *sim;
static struct store *store;
static struct locks locks;
static uint64_t now;
static uint64_t work, most_work; /* of the last call, and of any */
static uint64_t all_work;

static struct {
	bool came;
	int code, job;
	uint64_t count, version;
} answer;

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
	char number[8] = "";

	(void)arg;
	(void)req;
	CHECK(!answer.came);
	answer.came = true;
	answer.code = reply->code;
	answer.count = reply->count;
	answer.job = NO_JOB;
	if (reply->op != OP_TAKE || reply->nitems == 0)
		return;
	memcpy(number, reply->items[0].key.data + 2, 6);
	answer.job = (int)strtol(number, NULL, 10);
	answer.version = reply->items[0].version;
}

static void tick(void)
{
	work = 0;
	locks_tick(&locks, now);
}

static void pass(uint64_t ms)
{
	now += ms;
	do
		tick();
	while (locks_have_work(&locks));
}

static void submit(const struct request *req)
{
	answer.came = false;
	work = 0;
	locks_submit(&locks, now, req, on_reply, NULL);
}

static void await(void)
{
	while (!answer.came) {
		CHECK(locks_have_work(&locks));
		now++;
		tick();
	}
}

static struct slice job_key(int job)
{
	static char key[16];

	return slice_of(key, (size_t)snprintf(key, sizeof(key), "j:%06d", job));
}

static void change_job(int job, bool set)
{
	struct change change = {
		.key = job_key(job),
		.kind = set ? CHANGE_SET : CHANGE_DELETE,
	};
	struct request req = {
		.op = set ? OP_SET : OP_DELETE,
		.changes = &change,
		.nchanges = 1,
	};
	struct reply reply;

	store_execute(store, &req, &reply);
	CHECK_INT(reply.code, 0);
}

/* OP_TAKE, or OP_UNLOCK of the whole queue. */
static void ask_queue(enum op op, const char *who)
{
	struct change change = {.value = slice_str(who)};

	submit(&(struct request){
		.op = op,
		.range.prefix = slice_str("j:"),
		.changes = &change,
		.nchanges = 1,
		.ttl_ms = op == OP_TAKE ? TTL : 0,
	});
}

static int take(const char *who)
{
	ask_queue(OP_TAKE, who);
	await();
	return answer.job;
}

static void ask_job(enum op op, const char *who, int job, uint64_t ttl_ms)
{
	struct change change = {.key = job_key(job), .value = slice_str(who)};

	submit(&(struct request){
		.op = op, .changes = &change, .nchanges = 1, .ttl_ms = ttl_ms});
	CHECK(answer.came && answer.code == 0);
}

static void begin(int failed_jobs)
{
	struct store_options options = {.create = true};

	sim = simfs_new(0);
	CHECK(sim != NULL);
	options.fs = simfs_fs(sim);
	CHECK_INT(store_open(&store, "s", &options), 0);
	now = 1000000;
	most_work = 0;
	locks_init(&locks, run, NULL);
	store_watch(store, locks_key_changed, &locks);
	for (int i = 0; i < failed_jobs; i++) {
		change_job(i, true);
		CHECK_INT(take("a"), i);
		ask_job(OP_UNLOCK, "a", i, BACKOFF);
	}
}

static void end(void)
{
	CHECK(most_work <= WORK_MAX);
	locks_end(&locks);
	CHECK_INT(store_close(store), 0);
	simfs_free(sim);
}

/* The work of taking and finishing 100 new jobs. */
static uint64_t work_of_100_jobs(void)
{
	CHECK_INT(take("a"), NO_JOB);
	pass(100); /* job states are loaded once */
	all_work = 0;
	for (int i = JOBS; i < JOBS + 100; i++) {
		change_job(i, true);
		CHECK_INT(take("a"), i);
		change_job(i, false);
		ask_job(OP_UNLOCK, "a", i, 0);
		pass(100);
	}
	return all_work;
}

static void failed_jobs_do_not_make_a_take_cost_more(void)
{
	uint64_t with_none;

	begin(0);
	with_none = work_of_100_jobs();
	end();
	begin(JOBS);
	CHECK(work_of_100_jobs() <= with_none + 10);
	CHECK_INT(take("a"), NO_JOB);
	CHECK_INT(answer.code, KV_ECONDITION);
	CHECK(work <= 5);
	end();
}

static void a_new_leader_finds_the_first_free_job_in_steps(void)
{
	begin(JOBS);
	change_job(JOBS, true);
	change_job(JOBS + 1, true);
	CHECK_INT(take("b"), JOBS);
	locks_end(&locks);
	ask_queue(OP_TAKE, "a");
	CHECK(!answer.came);
	await();
	CHECK_INT(answer.job, JOBS + 1);
	CHECK_INT(take("b"), JOBS); /* its answer was lost */
	CHECK(work <= 10);
	locks_end(&locks);
	ask_queue(OP_TAKE, "c");
	locks_end(&locks);
	CHECK(answer.came && answer.code == KV_EUNAVAILABLE);
	CHECK_INT(take("c"), NO_JOB);
	CHECK_INT(answer.code, KV_ECONDITION);
	end();
}

static void backoffs_that_end_together_are_served_in_order(void)
{
	begin(JOBS);
	pass(BACKOFF + 1000);
	all_work = 0;
	for (int i = 0; i < JOBS; i++) {
		CHECK_INT(take("a"), i);
		CHECK_INT(answer.count, 1);
		ask_job(OP_UNLOCK, "a", i, BACKOFF);
	}
	CHECK(all_work < (uint64_t)10 * JOBS);
	for (int i = 0; i < JOBS; i++)
		change_job(i, false);
	pass(BACKOFF + 1000);
	pass(TTL);
	CHECK_INT(locks.leases.count, 0);
	CHECK(TAILQ_EMPTY(&locks.waiters.all));
	end();
}

static void many_new_jobs_before_the_locked_ones_keep_their_order(void)
{
	const struct wait_queue *q;

	begin(0);
	for (int i = JOBS; i < JOBS + 50; i++) {
		change_job(i, true);
		ask_job(OP_LOCK, "b", i, TTL);
	}
	CHECK_INT(take("a"), NO_JOB);
	for (int i = 0; i < 5000; i++)
		change_job(i * 7919 % 5000, true);
	q = waiters_find(&locks.waiters, WAIT_JOBS, slice_str("j:"));
	CHECK(index_count(q->cursor->marks) < 2000);
	for (int i = 0; i < 5000; i++) {
		CHECK_INT(take("a"), i);
		ask_job(OP_UNLOCK, "a", i, BACKOFF);
	}
	end();
}

static void a_change_of_unnamed_keys_restarts_the_search(void)
{
	begin(100);
	store_watch(store, NULL, NULL);
	change_job(3, true);
	locks_key_changed(&locks, slice_of(NULL, 0));
	CHECK_INT(take("a"), 3);
	end();
}

static void an_unlock_by_prefix_works_in_steps(void)
{
	begin(0);
	for (int i = 0; i < JOBS; i++)
		ask_job(OP_LOCK, i == 7 ? "b" : "a", i, TTL);
	ask_queue(OP_UNLOCK, "b");
	CHECK(answer.came && answer.count == 1 && work == 1);
	locks_end(&locks);
	ask_queue(OP_UNLOCK, "a");
	CHECK(!answer.came);
	/* What the holder acquires after that request stays. */
	ask_job(OP_LOCK, "a", JOBS, TTL);
	answer.came = false;
	await();
	CHECK_INT(answer.count, JOBS - 1);
	CHECK_INT(locks.leases.count, 1);
	end();
}

enum state { ABSENT, FREE, HELD, FAILED };

static int first_free(const enum state *jobs, int n)
{
	for (int i = 0; i < n; i++)
		if (jobs[i] == FREE)
			return i;
	return NO_JOB;
}

static void takes_agree_with_a_model(void)
{
	enum { N = 400 };
	static enum state jobs[N];
	uint64_t random = 1;
	char who[16];

	begin(0);
	for (int step = 0; step < 30000; step++) {
		int job = (int)(random_next(&random) % N);
		uint64_t dice = random_next(&random) % 1000;

		if (dice < 500) {
			snprintf(who, sizeof(who), "w%d", step);
			job = first_free(jobs, N);
			CHECK_INT(take(who), job);
			if (job != NO_JOB)
				jobs[job] = HELD;
		} else if (dice == 500) {
			locks_end(&locks);
		} else if (jobs[job] != HELD) {
			change_job(job, true);
			jobs[job] = FREE;
		} else {
			jobs[job] = dice < 600	 ? ABSENT
				    : dice < 700 ? FREE
						 : FAILED;
			if (jobs[job] == ABSENT)
				change_job(job, false);
			ask_job(OP_UNLOCK, "", job,
				jobs[job] == FAILED ? TTL : 0);
		}
	}
	end();
}

TEST_MAIN(T(failed_jobs_do_not_make_a_take_cost_more),
	  T(a_new_leader_finds_the_first_free_job_in_steps),
	  T_FULL(backoffs_that_end_together_are_served_in_order),
	  T(many_new_jobs_before_the_locked_ones_keep_their_order),
	  T(a_change_of_unnamed_keys_restarts_the_search),
	  T(an_unlock_by_prefix_works_in_steps), T(takes_agree_with_a_model))
