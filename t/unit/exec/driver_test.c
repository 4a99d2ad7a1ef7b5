/*
 * driver_test.c - exec/driver.h, with a mode that has one key.
 */
#include "exec/driver.h"

#include "test.h"

#include <stdio.h>

struct call {
	struct task task;
	struct drive drive;
	uint64_t work; /* before it needs the key */
	bool is_fetched, fails;
	unsigned runs;
	uint64_t count;
	char message[ERR_TEXT_MAX];
};

static uint64_t count(struct txn *t, const struct range *range)
{
	struct txn_run *run = (struct txn_run *)t;
	struct call *c = (struct call *)run->task;

	(void)range;
	c->runs++;
	if (txn_pace(t, c->work))
		return 0;
	if (!c->is_fetched) {
		run_miss(run);
		if (!run_await(run))
			return 0;
	}
	if (c->fails)
		t->failed = err_set(KV_EDAMAGED, "the key is damaged");
	return 1;
}

static bool begin(struct txn_run *run)
{
	static const struct txn_ops ops = {.count = count, .pace = run_pace};

	txn_begin(&run->txn, &ops, &run->memory, 0, 0);
	run->may_detach = true;
	return true;
}

static void fetch(struct txn_run *run)
{
	struct call *c = (struct call *)run->task;

	c->is_fetched |= c->drive.stage == DRIVE_FETCHES;
}

static void commit(struct txn_run *run)
{
	struct call *c = (struct call *)run->task;

	c->count = run->reply.count;
	if (run->reply.code == 0)
		return;
	CHECK(run->reply.message == err_text());
	snprintf(c->message, sizeof(c->message), "%s", run->reply.message);
}

static const struct driver_ops ops = {.size = sizeof(struct txn_run),
				      .begin = begin,
				      .fetch = fetch,
				      .commit = commit};
static struct driver driver = {.ops = &ops};

static enum drive_stage advance(struct call *c)
{
	static struct request req = {.op = OP_COUNT};

	c->task.req = &req;
	CHECK_INT(driver_advance(&driver, &c->task, &c->drive, NULL), 0);
	return c->drive.stage;
}

static void a_short_request_runs_again_after_a_miss(void)
{
	struct call c = {0};

	CHECK_INT(advance(&c), DRIVE_FETCHES);
	CHECK_INT(advance(&c), DRIVE_COMMITS);
	CHECK_INT(c.runs, 2);
	CHECK_INT(c.count, 1);
}

static void a_long_request_continues_after_a_miss(void)
{
	struct call c = {.work = PROGRESS_STEP};

	CHECK_INT(advance(&c), DRIVE_YIELDS); /* in place */
	CHECK_INT(advance(&c), DRIVE_YIELDS);
	CHECK_INT(advance(&c), DRIVE_FETCHES);
	CHECK_INT(advance(&c), DRIVE_COMMITS);
	CHECK_INT(c.runs, 2);
	CHECK_INT(c.count, 1);
}

static void the_error_of_a_long_request_outlives_its_thread(void)
{
	struct call c = {
		.drive.is_long = true, .is_fetched = true, .fails = true};

	CHECK_INT(advance(&c), DRIVE_COMMITS);
	CHECK(strcmp(c.message, "the key is damaged") == 0);
}

static void long_requests_wait_for_a_free_coroutine(void)
{
	static struct call calls[100];
	size_t n = 0;

	for (;; n++) {
		CHECK(n < 100);
		calls[n].drive.is_long = true;
		if (advance(&calls[n]) == DRIVE_YIELDS)
			break;
	}
	CHECK_INT(calls[n].runs, 0);
	driver_cancel(&driver, &calls[0].drive);
	CHECK_INT(advance(&calls[n]), DRIVE_FETCHES);
	for (size_t i = 0; i <= n; i++) {
		driver_cancel(&driver, &calls[i].drive);
		CHECK_INT(calls[i].count, 0);
	}
	CHECK_INT(driver.coroutines, 0);
}

TEST_MAIN(T(a_short_request_runs_again_after_a_miss),
	  T(a_long_request_continues_after_a_miss),
	  T(the_error_of_a_long_request_outlives_its_thread),
	  T(long_requests_wait_for_a_free_coroutine))
