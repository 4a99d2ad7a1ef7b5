/*
 * long_txn_test.c - transactions that run as coroutines: what others see and
 * may do between their steps, and what becomes of them when something
 * intervenes.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "exec/long_txn.h"
#include "store/log/store_log.h"
#include "store/store_internal.h"
#include "store/write/flush.h"
#include "store/write/steps.h"
#include "store_ask.h"
#include "test.h"
#include "txn/strings.h"
#include "types/map.h"

#include <stdcountof.h>
#include <stdlib.h>

#define STEP 16u
#define FIELDS 200u
#define NOW 1700000000000u

static struct simfs *sim;
static uint64_t now;
static struct long_txns all;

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

static bool always(const struct txn_call *call)
{
	(void)call;
	return true;
}

/* It also uses "brief" and "done", which it does not declare. */
static enum reach reach(const struct txn_call *call, reach_fn *fn, void *arg)
{
	(void)call;
	fn(arg, slice_str("from"));
	fn(arg, slice_str("to"));
	return REACH_KEYS;
}

struct run {
	struct command command;
	struct buf out;
	struct request req;
	struct long_txn *txn;
	bool applies, done;
	struct reply reply;
};

static void prepare(struct run *r, command_fn *fn, bool reads_only)
{
	*r = (struct run){.command = {{.run = run_command,
				       .reach = reach,
				       .may_detach = always,
				       .traits.reads_only = reads_only,
				       .again = true},
				      fn}};
	r->req = (struct request){
		.op = OP_COMMAND, .call = &r->command.call, .out = &r->out};
}

static int at_once(command_fn *fn)
{
	struct run r;

	prepare(&r, fn, false);
	r.reply = execute(&r.req);
	buf_release(&r.out);
	return r.reply.code;
}

static void start(struct run *r, command_fn *fn, bool reads_only)
{
	prepare(r, fn, reads_only);
	CHECK(!store_execute_short(s, &r->req, &r->reply));
	CHECK_INT(r->out.len, 0);
	r->txn = long_txn_new(&all, &r->req, NULL);
	CHECK(r->txn != NULL);
}

static void commit(void)
{
	CHECK_INT(store_sync(s), 0);
	if (s->log != NULL)
		CHECK_INT(store_log_commit(s, store_appended(s)), 0);
}

static struct store_flush *flushing;

/* False: it is done. */
static bool step(struct run *r)
{
	enum long_step next;

	if (r->done)
		return false;
	next = long_txn_step(r->txn, s, &r->reply);
	r->applies |= next == LONG_STEP_APPLIES;
	r->done = next == LONG_STEP_DONE;
	if (r->applies && !r->done && store_log_hides(s)) {
		long_txn_end_apply(r->txn, &r->reply);
		r->done = true;
	}
	if (next == LONG_STEP_WAITS && flushing == NULL &&
	    !store_is_in_steps(s))
		commit();
	return !r->done;
}

/* False: it has ended within that many steps. */
static bool run_for(struct run *r, unsigned steps)
{
	while (steps-- != 0)
		if (!step(r))
			return false;
	return true;
}

static void release(struct run *r)
{
	long_txn_free(r->txn);
	buf_release(&r->out);
}

static int finish(struct run *r)
{
	CHECK(!run_for(r, 100000));
	release(r);
	return r->reply.code;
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

static void count_source(struct txn *t, struct buf *out)
{
	struct collection c;
	struct slice value;
	unsigned n = 0;

	(void)collection_open(&c, t, slice_str("from"), TYPE_HASH);
	for (unsigned i = 0; i < FIELDS; i++)
		n += map_get(&c, slice_of(&i, sizeof(i)), &value);
	buf_printf(out, "%u", n);
}

/* In place, so that the changes cannot be written ahead. */
static void overwrite(struct txn *t, struct buf *out)
{
	struct collection c;

	(void)out;
	(void)collection_open(&c, t, slice_str("from"), TYPE_HASH);
	for (unsigned i = 0; i < FIELDS; i++)
		(void)map_put(&c, slice_of(&i, sizeof(i)), slice_str("new"));
	(void)collection_save(&c);
	if (t->failed == 0)
		t->failed = txn_set(t, slice_str("done"), slice_str("yes"), 0);
}

static void check_copied(bool copied)
{
	CHECK_INT(at_once(count_copy), 0);
	CHECK_INT(found, copied ? FIELDS : 0);
	CHECK(copied ? has("done", "yes") : missing("done"));
}

static void begin(bool replicated)
{
	now = NOW;
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	open_store(replicated);
	long_txns_init(&all);
	if (replicated) {
		CHECK_INT(store_log_lead(s, 1), 0);
	}
	CHECK_INT(at_once(fill), 0);
}

static void end(void)
{
	CHECK(TAILQ_EMPTY(&all.reads) && TAILQ_EMPTY(&all.writes));
	CHECK(LIST_EMPTY(&s->history.views));
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static bool blocks_set(const char *key)
{
	struct change c = {.key = slice_str(key)};

	return long_txns_block(
		&all,
		&(struct request){.op = OP_SET, .changes = &c, .nchanges = 1});
}

/* ---- tests ---- */

static void it_takes_steps_and_then_shows_at_once(void)
{
	unsigned steps = 0;
	struct run r;

	begin(false);
	start(&r, copy, false);
	for (; step(&r); steps++)
		CHECK(missing("done") && missing("to") && !r.applies);
	CHECK(steps >= FIELDS / STEP);
	CHECK(r.reply.code == 0 && r.reply.wrote);
	CHECK_INT(r.reply.after, store_appended(s));
	CHECK(slice_eq(r.reply.raw, slice_str("copied")));
	CHECK(slice_eq(r.reply.messages, slice_str("news")));
	release(&r);
	check_copied(true);
	end();
}

static void a_long_last_record_is_applied_in_steps(void)
{
	struct run r;

	begin(false);
	start(&r, overwrite, false);
	while (step(&r))
		CHECK_INT(missing("done"), store_appended(s) == 1);
	CHECK(r.applies && r.reply.wrote);
	CHECK(slice_eq(r.reply.messages, slice_str("news")));
	CHECK(has("done", "yes"));
	release(&r);
	end();
}

static enum reach reach_copy(const struct txn_call *call, reach_fn *fn,
			     void *arg)
{
	(void)call;
	fn(arg, slice_str("to"));
	return REACH_KEYS;
}

static void rank_copy(struct txn *t, struct buf *out)
{
	struct collection c;

	(void)out;
	(void)collection_open(&c, t, slice_str("to"), TYPE_HASH);
	found = (unsigned)collection_count(&c, &(struct entries){0});
}

static bool holds_up_scan(const char *prefix)
{
	return store_holds_up(
		s, &(struct request){.op = OP_SCAN,
				     .range.prefix = slice_str(prefix)});
}

/* A short read and a long one, neither of which waits for a commit. */
static void check_reads_of_copy(void)
{
	struct run r;

	prepare(&r, rank_copy, true);
	r.command.call.traits.names_keys = true;
	r.command.call.reach = reach_copy;
	CHECK(!store_holds_up(s, &r.req) && !holds_up_scan("to"));
	CHECK_INT(execute(&r.req).after, 0);
	CHECK_INT(found, FIELDS);
	if (steps_hidden(s) == NULL)
		return;
	r.command.fn = count_copy;
	r.txn = long_txn_new(&all, &r.req, NULL);
	CHECK_INT(finish(&r), 0);
	CHECK(r.reply.after == 0 && found == FIELDS && missing("done"));
}

static void only_reads_of_its_own_keys_wait_for_a_large_record(void)
{
	for (int replicated = 0; replicated < 2; replicated++) {
		struct run r, own;

		begin(replicated);
		CHECK_INT(at_once(copy), 0);
		del("done");
		commit();
		prepare(&own, count_source, true);
		own.command.call.traits.names_keys = true;
		start(&r, overwrite, false);
		while (!r.applies)
			CHECK(step(&r));
		while (step(&r) && steps_hidden(s) != NULL) {
			check_reads_of_copy();
			CHECK(store_holds_up(s, &own.req) &&
			      holds_up_scan("fr"));
		}
		CHECK_INT(finish(&r), 0);
		check_reads_of_copy();
		end();
	}
}

static void a_bulk_write_reserves_keys_only_if_it_reads(void)
{
	static struct change c[FIELDS * 8];

	begin(false);
	for (unsigned i = 0; i < FIELDS * 8; i++)
		c[i].key = slice_str(i == 0 ? "first" : "rest");
	for (int reads = 0; reads < 2; reads++) {
		struct run r = {.req = {.op = OP_BULK_SET,
					.changes = c,
					.nchanges = FIELDS * 8}};

		c[0].condition = reads ? KV_IF_PRESENT : KV_ALWAYS;
		r.txn = long_txn_new(&all, &r.req, NULL);
		CHECK(step(&r) && !r.applies);
		CHECK_INT(blocks_set("other"), reads);
		del("first");
		CHECK_INT(finish(&r), reads ? KV_ECONDITION : 0);
		CHECK_INT(missing("first"), reads);
	}
	end();
}

static void bulk_writes_wait_for_a_write_that_has_started_over(void)
{
	struct change c = {.key = slice_str("to")};
	struct run bulk = {
		.req = {.op = OP_BULK_SET, .changes = &c, .nchanges = 1}};
	struct run r;

	begin(false);
	start(&r, copy, false);
	CHECK(run_for(&r, 2));
	CHECK_INT(set("to", "in its way"), 0);
	CHECK(step(&r));
	bulk.txn = long_txn_new(&all, &bulk.req, NULL);
	CHECK(run_for(&bulk, 100));
	CHECK_INT(finish(&r), 0);
	CHECK_INT(finish(&bulk), 0);
	end();
}

#define CHUNKED 900000u

static void write_end(struct txn *t, size_t offset, const char *byte)
{
	struct item item;

	if (t->failed == 0 && txn_get_any(t, slice_str("big"), &item))
		t->failed = txn_write_at(t, slice_str("big"), &item, offset,
					 slice_str(byte));
}

static void write_both_ends(struct txn *t, struct buf *out)
{
	write_end(t, 0, "b");
	overwrite(t, out);
	write_end(t, CHUNKED - 1, "b");
}

static void split_into_chunks(struct txn *t, struct buf *out)
{
	(void)out;
	write_end(t, CHUNKED - 1, "a");
}

static void a_lookup_sees_no_chunk_of_a_hidden_record(void)
{
	for (int replicated = 0; replicated < 2; replicated++) {
		struct run r;

		begin(replicated);
		CHECK_INT(set("big", "a"), 0);
		CHECK_INT(at_once(split_into_chunks), 0);
		commit();
		start(&r, write_both_ends, false);
		while (!r.applies)
			CHECK(step(&r));
		while (step(&r) && steps_hidden(s) != NULL) {
			const char *value = get("big").items[0].value.data;

			CHECK(value[0] == 'a' && value[CHUNKED - 1] == 'a');
		}
		CHECK_INT(finish(&r), 0);
		end();
	}
}

static void a_failure_changes_and_publishes_nothing(void)
{
	struct run r;

	begin(false);
	start(&r, copy_and_fail, false);
	CHECK(!run_for(&r, 1000));
	CHECK_INT(r.reply.code, KV_EDATA);
	CHECK(strcmp(r.reply.message, "too late") == 0);
	CHECK_INT(r.reply.raw.len + r.reply.messages.len, 0);
	release(&r);
	check_copied(false);
	end();
}

static void a_read_blocks_nobody_and_keeps_its_snapshot(void)
{
	struct run r;

	begin(false);
	start(&r, count_source, true);
	CHECK(step(&r));
	CHECK(!blocks_set("from") && !store_is_in_steps(s));
	del("from");
	do
		CHECK_INT(store_sync(s) | store_maintain(s), 0);
	while (step(&r));
	CHECK(slice_eq(r.reply.raw, slice_str("200")));
	release(&r);
	end();
}

static void a_write_blocks_only_its_keys(void)
{
	struct run r;

	begin(false);
	start(&r, copy, false);
	while (step(&r)) {
		CHECK(blocks_set("from") && blocks_set("to"));
		CHECK(!blocks_set("other"));
		CHECK_INT(set("other", "v"), 0);
	}
	CHECK_INT(finish(&r), 0);
	CHECK(!blocks_set("to"));
	check_copied(true);
	end();
}

static bool blocks_prefix_delete(const char *prefix)
{
	return long_txns_block(
		&all, &(struct request){.op = OP_DELETE,
					.has_range = true,
					.range.prefix = slice_str(prefix)});
}

static void a_prefix_delete_waits_only_if_it_covers_a_key(void)
{
	struct run r;

	begin(false);
	start(&r, copy, false);
	CHECK(run_for(&r, 2));
	CHECK(blocks_prefix_delete("t") && blocks_prefix_delete(""));
	CHECK(!blocks_prefix_delete("other"));
	CHECK_INT(finish(&r), 0);
	end();
}

static void only_a_second_conflict_blocks_all_writes(void)
{
	struct run r, script;

	begin(false);
	prepare(&script, copy, false);
	script.command.call.reach = NULL;
	start(&r, copy, false);
	for (unsigned conflicts = 0; conflicts < 3; conflicts++) {
		CHECK(run_for(&r, 2));
		CHECK_INT(long_txns_block(&all, &script.req), conflicts >= 1);
		CHECK_INT(blocks_set("other"), conflicts == 2);
		CHECK_INT(set("to", "in its way"), 0);
	}
	CHECK_INT(finish(&r), 0);
	check_copied(true);
	end();
}

static unsigned copying;

static void copy_with_memory_for_one(struct txn *t, struct buf *out)
{
	copying++;
	copy(t, out);
	if (copying > 1 && t->failed == 0)
		t->failed = txn_no_memory();
	copying--;
}

static enum reach reach_nothing(const struct txn_call *call, reach_fn *fn,
				void *arg)
{
	(void)call;
	(void)fn;
	(void)arg;
	return REACH_KEYS;
}

static void a_write_without_memory_beside_others_runs_alone(void)
{
	struct run r[3];

	begin(false);
	for (unsigned i = 0; i < 3; i++) {
		start(&r[i], copy_with_memory_for_one, false);
		r[i].command.call.reach = reach_nothing;
	}
	for (unsigned running = 3; running != 0;) {
		running = 0;
		for (unsigned i = 0; i < 3; i++) {
			if (r[i].txn == NULL || step(&r[i])) {
				running += r[i].txn != NULL;
				continue;
			}
			CHECK_INT(finish(&r[i]), 0);
			r[i].txn = NULL;
		}
	}
	end();
}

static void outlast_a_key(struct txn *t, struct buf *out)
{
	struct item item;

	(void)out;
	CHECK(txn_get(t, slice_str("brief"), &item));
	now += 1000;
	CHECK(txn_get(t, slice_str("brief"), &item));
}

static void no_key_expires_within_a_transaction(void)
{
	begin(false);
	CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
	CHECK_INT(at_once(outlast_a_key), 0);
	CHECK(missing("brief"));
	end();
}

static uint64_t marks;

static void watch_absent_keys(struct txn *t, struct buf *out)
{
	(void)out;
	marks = 0;
	for (unsigned i = 0; i < 100; i++)
		marks += txn_mark(t, slice_of(&i, sizeof(i)));
}

static void new_elements_do_not_touch_a_watched_key(void)
{
	uint64_t before;

	begin(false);
	CHECK_INT(at_once(watch_absent_keys), 0);
	before = marks;
	for (unsigned i = 0; i < 20; i++)
		CHECK_INT(at_once(fill), 0);
	CHECK_INT(at_once(watch_absent_keys), 0);
	CHECK(marks == before);
	end();
}

/* The copy writes back what it has read of "brief". */
static void a_write_that_it_has_not_blocked_is_not_lost(void)
{
	bool running = true;

	for (unsigned steps = 0; running; steps++) {
		struct run r;

		begin(false);
		CHECK_INT(set("brief", "old"), 0);
		start(&r, copy, false);
		running = run_for(&r, steps);
		CHECK_INT(set("brief", "new"), 0);
		CHECK_INT(finish(&r), 0);
		CHECK(has("brief", "new"));
		check_copied(true);
		end();
	}
}

static void a_key_that_has_expired_does_not_come_back(void)
{
	bool running = true;

	for (unsigned steps = 0; running; steps++) {
		struct run r;
		bool was_gone;

		begin(false);
		CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
		start(&r, copy, false);
		running = run_for(&r, steps);
		now += 1000;
		was_gone = missing("brief");
		CHECK_INT(finish(&r), 0);
		CHECK_INT(missing("brief"), was_gone);
		end();
	}
}

static void overwrite_and_read(struct txn *t, struct buf *out)
{
	struct item item;

	(void)txn_get(t, slice_str("brief"), &item);
	overwrite(t, out);
}

static bool get_waits(const char *name)
{
	struct slice key = slice_str(name);

	return store_postpones_expiry(
		s, &(struct request){.op = OP_GET, .keys = &key, .nkeys = 1});
}

static void expire_at_each_step(command_fn *fn, bool replicated)
{
	bool running = true;

	for (unsigned steps = 0; running; steps++) {
		struct run r;

		begin(replicated);
		CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
		CHECK_INT(set_ttl("later", slice_str("v"), NOW + 5000), 0);
		start(&r, fn, false);
		running = run_for(&r, steps);
		now += 1000;
		CHECK(!get_waits("later"));
		CHECK(get_waits("brief") ? replicated || fn != overwrite
					 : missing("brief"));
		CHECK_INT(finish(&r), 0);
		commit();
		CHECK(!get_waits("brief") && missing("brief"));
		end();
	}
}

static void an_expired_key_is_not_read_beside_it(void)
{
	expire_at_each_step(overwrite, false);
	expire_at_each_step(overwrite, true);
	expire_at_each_step(overwrite_and_read, false);
}

static void writes_to_the_same_keys_run_in_order(void)
{
	struct run r[LONG_TXNS_MAX + 2];
	size_t n = countof(r), done = 0;

	begin(false);
	for (size_t i = 0; i < n; i++)
		start(&r[i], copy, false);
	while (done < n) {
		for (size_t i = n; i-- > done + 1;)
			CHECK(step(&r[i]));
		if (!step(&r[done]))
			CHECK_INT(finish(&r[done++]), 0);
	}
	check_copied(true);
	end();
}

/* The hash lies in the group that is flushed, or fails to be. */
static void flush_between_any_two_steps(bool fails)
{
	bool running = true;

	for (unsigned steps = 0; running && steps < 100; steps++) {
		struct run r;

		begin(false);
		if (fails)
			store_inject_sync_failure(s);
		flushing = store_flush_begin(s);
		CHECK(flushing != NULL);
		start(&r, copy, false);
		running = run_for(&r, steps);
		store_flush_run(flushing);
		CHECK_INT(store_flush_end(s, flushing), 0);
		flushing = NULL;
		CHECK_INT(finish(&r), 0);
		CHECK_INT(store_close(s), 0);
		open_store(false);
		check_copied(true);
		end();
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

static void the_collector_spares_what_is_written_ahead(void)
{
	struct run r;

	begin(false);
	start(&r, copy, false);
	while (step(&r))
		CHECK_INT(store_sync(s) | store_maintain(s), 0);
	CHECK_INT(finish(&r), 0);
	CHECK_INT(store_sync(s) | store_maintain(s), 0);
	check_copied(true);
	end();
}

static void cancel_at_any_step(bool restarts)
{
	bool running = true, wrote_ahead = false;

	for (unsigned steps = 0; running; steps++) {
		uint64_t subkeys;
		struct run r;

		begin(false);
		subkeys = index_count(s->keys.system);
		start(&r, copy, false);
		running = run_for(&r, steps);
		wrote_ahead |= running && index_count(s->keys.system) > subkeys;
		release(&r);
		if (restarts) {
			CHECK_INT(store_close(s), 0);
			open_store(false);
		}
		CHECK_INT(store_sync(s) | store_maintain(s), 0);
		check_copied(!running);
		if (running)
			CHECK_INT(index_count(s->keys.system), subkeys);
		end();
	}
	CHECK(wrote_ahead);
}

static void a_cancelled_write_is_collected(void)
{
	cancel_at_any_step(false);
}

static void an_unfinished_write_is_collected_after_a_restart(void)
{
	cancel_at_any_step(true);
}

static void on_a_leader_it_waits_for_a_mass_expiry(void)
{
	struct run r;
	char key[16];

	begin(true);
	for (unsigned i = 0; i < 1000; i++) {
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set_ttl(key, slice_str("v"), NOW + 5), 0);
	}
	CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
	start(&r, copy, false);
	now += 1000;
	CHECK_INT(finish(&r), 0);
	commit();
	CHECK(has("done", "yes") && missing("brief"));
	end();
}

static void step_down_at_any_step(command_fn *fn)
{
	bool running = true;

	for (unsigned steps = 0; running; steps++) {
		struct run r;

		begin(true);
		commit();
		start(&r, fn, false);
		running = run_for(&r, steps);
		store_log_step_down(s);
		while (!store_log_is_settled(s))
			CHECK_INT(store_log_unwind(s), 0);
		CHECK_INT(finish(&r), running ? KV_EUNAVAILABLE : 0);
		CHECK(missing("done") && missing("to"));
		end();
	}
}

static void a_leader_may_step_down_at_any_step(void)
{
	step_down_at_any_step(copy);
	step_down_at_any_step(overwrite);
}

static bool holds_job(uint64_t token)
{
	struct change c = {.key = slice_str("q:a"),
			   .value = slice_str("worker")};

	return execute(&(struct request){.op = OP_LOCK,
					 .changes = &c,
					 .nchanges = 1,
					 .ttl_ms = 1000,
					 .token = token})
		       .code == 0;
}

/* Returns the token. */
static uint64_t end_delay_and_take(void)
{
	struct change delay = {.key = slice_str("q:a")};
	struct change worker = {.value = slice_str("worker")};
	struct reply reply;

	CHECK_INT(execute(&(struct request){.op = OP_UNLOCK,
					    .changes = &delay,
					    .nchanges = 1})
			  .count,
		  1);
	reply = execute(&(struct request){.op = OP_TAKE,
					  .range.prefix = slice_str("q:"),
					  .changes = &worker,
					  .nchanges = 1,
					  .ttl_ms = 1000});
	CHECK_INT(reply.nitems, 1);
	return reply.version;
}

static void a_job_that_is_taken_during_a_long_edit_keeps_its_lock(void)
{
	static struct change edits[2000];
	static char keys[countof(edits)][8];
	bool has_applied = false;

	for (unsigned steps = 0; !has_applied; steps++) {
		struct run r = {.req = {.op = OP_BULK_SET,
					.changes = edits,
					.nchanges = countof(edits)}};
		uint64_t token;

		sim = simfs_new(0);
		now = NOW;
		long_txns_init(&all);
		open_store(false);
		for (size_t i = 0; i < countof(edits); i++) {
			snprintf(keys[i], sizeof(keys[i]), "k%zu", i);
			edits[i] = (struct change){
				.key = slice_str(i == 0 ? "q:a" : keys[i]),
				.value = slice_str("v")};
		}
		edits->due_ms = NOW + 1000;
		edits->if_version =
			execute(&(struct request){.op = OP_PUSH,
						  .changes = edits,
						  .nchanges = 1,
						  .delay_ms = DELAY_UNTIL_DUE})
				.version;
		edits->condition = KV_IF_VERSION;
		CHECK(!store_execute_short(s, &r.req, &r.reply));
		r.txn = long_txn_new(&all, &r.req, NULL);
		CHECK(r.txn != NULL);
		for (unsigned i = 0; i < steps && !r.applies && step(&r); i++)
			continue;
		has_applied = r.applies || r.done;
		token = has_applied ? 0 : end_delay_and_take();
		while (step(&r))
			continue;
		CHECK_INT(r.reply.code, 0);
		CHECK(has_applied || holds_job(token));
		long_txn_free(r.txn);
		CHECK_INT(store_close(s), 0);
		simfs_free(sim);
	}
}

TEST_MAIN(T(a_job_that_is_taken_during_a_long_edit_keeps_its_lock),
	  T(it_takes_steps_and_then_shows_at_once),
	  T(only_reads_of_its_own_keys_wait_for_a_large_record),
	  T(a_bulk_write_reserves_keys_only_if_it_reads),
	  T(bulk_writes_wait_for_a_write_that_has_started_over),
	  T(a_lookup_sees_no_chunk_of_a_hidden_record),
	  T(a_long_last_record_is_applied_in_steps),
	  T(a_failure_changes_and_publishes_nothing),
	  T(a_read_blocks_nobody_and_keeps_its_snapshot),
	  T(a_write_blocks_only_its_keys),
	  T(a_prefix_delete_waits_only_if_it_covers_a_key),
	  T(only_a_second_conflict_blocks_all_writes),
	  T(a_write_without_memory_beside_others_runs_alone),
	  T(no_key_expires_within_a_transaction),
	  T(new_elements_do_not_touch_a_watched_key),
	  T(a_write_that_it_has_not_blocked_is_not_lost),
	  T(a_key_that_has_expired_does_not_come_back),
	  T(an_expired_key_is_not_read_beside_it),
	  T(writes_to_the_same_keys_run_in_order),
	  T(what_it_has_read_survives_a_flush),
	  T(what_it_has_read_survives_a_failed_sync),
	  T(the_collector_spares_what_is_written_ahead),
	  T(a_cancelled_write_is_collected),
	  T(an_unfinished_write_is_collected_after_a_restart),
	  T(on_a_leader_it_waits_for_a_mass_expiry),
	  T(a_leader_may_step_down_at_any_step))
