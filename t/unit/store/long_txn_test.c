/*
 * long_txn_test.c - transactions that run as coroutines: what lookups see
 * between their steps, and what becomes of them when something intervenes.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store/fetch.h"
#include "store/log/store_log.h"
#include "store/write/flush.h"
#include "store_ask.h"
#include "test.h"
#include "types/map.h"

#include <stdlib.h>

#define STEP 16u
#define FIELDS 200u
#define NOW 1700000000000u

static struct simfs *sim;
static uint64_t now;
static struct progress *progress; /* of the requests; NULL: they cannot pause */

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static void open_store(bool replicated)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = 1 << 20,
		.segment_max = 1 << 20,
		.step = STEP,
		.create = true,
		.replicated = replicated,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

/* ---- commands ---- */

typedef void command_fn(struct txn *t, struct buf *out);

struct command {
	struct txn_call call;
	command_fn *fn;
};

static int run_command(struct txn_call *call, struct txn *t, struct buf *out)
{
	((struct command *)call)->fn(t, out);
	if (t->messages != NULL)
		buf_append_str(t->messages, "news");
	return 0;
}

static struct txn_call *clone_command(struct txn_call *call, size_t *size)
{
	struct command *clone = malloc(sizeof(*clone));

	*size += sizeof(*clone);
	if (clone != NULL)
		*clone = *(struct command *)call;
	return (struct txn_call *)clone;
}

static void free_command(struct txn_call *call)
{
	free(call);
}

static bool always(const struct txn_call *call)
{
	(void)call;
	return true;
}

enum how { AT_ONCE, IN_STEPS, IF_SHORT };

static struct reply submit(command_fn *fn, enum how how)
{
	struct command command = {{.run = run_command,
				   .clone = clone_command,
				   .free = free_command,
				   .may_detach = always,
				   .again = true},
				  fn};
	struct buf out = {0};
	struct request req = {.op = OP_COMMAND,
			      .call = &command.call,
			      .out = &out,
			      .progress = progress,
			      .in_steps = how == IN_STEPS};
	struct reply reply;

	if (how == IF_SHORT)
		reply.unfinished = !store_execute_short(s, &req, &reply);
	else
		reply = execute(&req);
	CHECK(!reply.unfinished || out.len == 0);
	buf_release(&out);
	return reply;
}

static void fill(struct txn *t, struct buf *out)
{
	struct collection c;

	(void)out;
	collection_replace(&c, t, slice_str("from"), TYPE_HASH);
	for (unsigned i = 0; i < FIELDS; i++)
		(void)map_put(&c, slice_of(&i, sizeof(i)),
			      slice_of(&i, sizeof(i)));
	(void)collection_save(&c);
}

/* Copies the hash, and makes a key that expires permanent. */
static void copy(struct txn *t, struct buf *out)
{
	struct item item;

	buf_append_str(out, "copied");
	if (txn_get_any(t, slice_str("from"), &item))
		item_copy(t, &item, slice_str("to"));
	if (t->failed == 0 && txn_get(t, slice_str("brief"), &item))
		t->failed = txn_set_item(t, slice_str("brief"), &item, 0);
	if (t->failed == 0)
		t->failed = txn_set(t, slice_str("done"), slice_str("yes"), 0);
}

static void copy_and_fail(struct txn *t, struct buf *out)
{
	copy(t, out);
	if (t->failed == 0)
		t->failed = err_set(KV_EDATA, "too late");
}

static unsigned found;

static void count_copy(struct txn *t, struct buf *out)
{
	struct collection c;
	struct slice value;

	(void)out;
	found = 0;
	(void)collection_open(&c, t, slice_str("to"), TYPE_HASH);
	for (unsigned i = 0; i < FIELDS; i++)
		found += map_get(&c, slice_of(&i, sizeof(i)), &value) &&
			 slice_eq(value, slice_of(&i, sizeof(i)));
}

static void check_copied(bool copied)
{
	CHECK_INT(submit(count_copy, AT_ONCE).code, 0);
	CHECK_INT(found, copied ? FIELDS : 0);
	CHECK(copied ? has("done", "yes") : missing("done"));
}

static void begin(bool replicated)
{
	now = NOW;
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	open_store(replicated);
	if (replicated) {
		store_log_allow_prefixes(s);
		CHECK_INT(store_log_lead(s, 1), 0);
	}
	CHECK_INT(submit(fill, AT_ONCE).code, 0);
}

static void end(void)
{
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

/* False: it has ended within that many steps. */
static bool copy_for(unsigned steps, struct reply *reply)
{
	CHECK(submit(copy, IN_STEPS).detached);
	for (; steps != 0; steps--)
		if (store_step(s, reply))
			return false;
	return true;
}

static struct reply finish(void)
{
	struct reply reply;

	while (!store_step(s, &reply))
		CHECK(missing("done"));
	return reply;
}

/* ---- tests ---- */

static void it_takes_steps_and_then_shows_at_once(void)
{
	struct reply reply;

	begin(false);
	CHECK(copy_for(FIELDS / STEP, &reply));
	reply = finish();
	CHECK(reply.code == 0 && reply.wrote);
	CHECK_INT(reply.after, store_appended(s));
	CHECK(slice_eq(reply.raw, slice_str("copied")));
	CHECK(slice_eq(reply.messages, slice_str("news")));
	check_copied(true);
	end();
}

static void a_caller_without_steps_may_decline_it(void)
{
	begin(false);
	CHECK(submit(copy, IF_SHORT).unfinished);
	CHECK(!store_is_in_steps(s));
	check_copied(false);
	end();
}

static void a_failure_changes_and_publishes_nothing(void)
{
	struct reply reply;

	begin(false);
	CHECK(submit(copy_and_fail, IN_STEPS).detached);
	reply = finish();
	CHECK_INT(reply.code, KV_EDATA);
	CHECK(strcmp(reply.message, "too late") == 0);
	CHECK_INT(reply.raw.len + reply.messages.len, 0);
	check_copied(false);
	end();
}

/* The hash lies in the group that is flushed, or fails to be. */
static void flush_between_any_two_steps(bool fails)
{
	for (unsigned steps = 0;; steps++) {
		struct store_flush *job;
		struct reply reply;
		bool running;
		void *memory;

		begin(false);
		if (fails)
			store_inject_sync_failure(s);
		job = store_flush_begin(s);
		CHECK(job != NULL);
		running = copy_for(steps, &reply);
		store_flush_run(job);
		memory = store_flush_take_memory(job);
		CHECK_INT(store_flush_end(s, job), 0);
		free(memory);
		CHECK_INT(running ? finish().code : reply.code, 0);
		CHECK_INT(store_close(s), 0);
		open_store(false);
		check_copied(true);
		end();
		if (!running)
			return;
	}
}

static void what_it_has_read_survives_a_flush(void)
{
	flush_between_any_two_steps(false);
}

static void what_it_has_read_survives_a_failed_sync(void)
{
	flush_between_any_two_steps(true);
}

/* Else a client could see the key expire, and come back. */
static void no_key_expires_meanwhile(void)
{
	struct reply reply;

	begin(false);
	CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
	CHECK_INT(set_ttl("other", slice_str("v"), NOW + 10), 0);
	CHECK(copy_for(1, &reply));
	now += 1000;
	while (!store_step(s, &reply))
		CHECK(has("brief", "v"));
	CHECK(has("brief", "v") && missing("other"));
	end();
}

/* It could meet them, and would take them for alive. */
static void on_a_leader_it_waits_for_a_mass_expiry(void)
{
	struct progress own = {0};
	struct reply reply;
	char key[16];

	begin(true);
	for (unsigned i = 0; i < 1000; i++) {
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set_ttl(key, slice_str("v"), NOW + 5), 0);
	}
	CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
	now += 1000;
	progress = &own;
	while ((reply = submit(copy, IN_STEPS)).paused)
		continue;
	progress = NULL;
	store_progress_end(s, &own);
	CHECK(reply.detached);
	CHECK_INT(finish().code, 0);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK(has("done", "yes") && missing("brief"));
	end();
}

static void a_leader_may_step_down_at_any_step(void)
{
	bool running = true;

	for (unsigned steps = 0; running; steps++) {
		struct reply reply;

		begin(true);
		CHECK_INT(store_sync(s), 0);
		CHECK_INT(store_log_commit(s, store_appended(s)), 0);
		running = copy_for(steps, &reply);
		store_log_step_down(s);
		while (!store_log_is_settled(s))
			CHECK_INT(store_log_unwind(s), 0);
		CHECK_INT(store_step(s, &reply), running);
		CHECK_INT(reply.code, running ? KV_EUNAVAILABLE : 0);
		CHECK_INT(store_appended(s), running ? 1 : 2);
		CHECK(missing("done") && missing("to"));
		end();
	}
}

static void closing_the_store_completes_it(void)
{
	struct reply reply;

	begin(false);
	CHECK(copy_for(3, &reply));
	CHECK_INT(store_close(s), 0);
	open_store(false);
	check_copied(true);
	end();
}

TEST_MAIN(T(it_takes_steps_and_then_shows_at_once),
	  T(a_caller_without_steps_may_decline_it),
	  T(a_failure_changes_and_publishes_nothing),
	  T(what_it_has_read_survives_a_flush),
	  T(what_it_has_read_survives_a_failed_sync),
	  T(no_key_expires_meanwhile),
	  T(on_a_leader_it_waits_for_a_mass_expiry),
	  T(a_leader_may_step_down_at_any_step),
	  T(closing_the_store_completes_it))
