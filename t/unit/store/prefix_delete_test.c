/*
 * prefix_delete_test.c - prefix tombstones, counts and snapshots against a
 * model, under compaction, rollbacks, failed syncs and restarts; and the work
 * and memory that they take.
 */
#include "../btree/index_verify.h"
#include "check/simfs/simfs.h"
#include "ops/ops.h"
#include "salvage/salvage.h"
#include "store/follow.h"
#include "store/log/log.h"
#include "store_ask_long.h"
#include "test.h"

#define KEYS 256u /* four letters of a to d */
#define VERSIONS 1500u
#define FUTURE 1900000000000u
#define NOW 1800000000000u

typedef uint16_t state[KEYS]; /* each key's value; 0: absent; odd: has a TTL */

static struct simfs *sim;
static struct store_options options;
static uint64_t random_state, now, term;
static state truth[VERSIONS + 1]; /* by version */
static uint64_t version;

static uint64_t draw(uint64_t n)
{
	random_state =
		random_state * 6364136223846793005u + 1442695040888963407u;
	return (random_state >> 33) % n;
}

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static void open_store(void)
{
	CHECK_INT(store_open(&s, "/db", &options), 0);
	if (!options.replicated)
		return;
	CHECK_INT(store_log_lead(s, ++term), 0);
}

static void begin(struct store_options o)
{
	sim = simfs_new(64 << 20);
	options = o;
	options.fs = simfs_fs(sim);
	options.now_ms = read_now;
	options.create = true;
	now = NOW;
	version = 0;
	open_store();
}

static void end(void)
{
	struct store_check_report report;

	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_check("/db", simfs_fs(sim), &report), 0);
	simfs_free(sim);
}

static void commit(void)
{
	CHECK_INT(store_sync(s), 0);
	if (options.replicated)
		CHECK_INT(store_log_commit(s, store_appended(s)), 0);
}

static bool run_task(void)
{
	struct store_task *task = store_task_begin(s);

	if (task == NULL)
		return false;
	store_task_run(task);
	CHECK_INT(store_task_end(s, task), 0);
	return true;
}

static struct reply delete_prefix(struct slice prefix)
{
	return execute(&(struct request){
		.op = OP_DELETE, .range.prefix = prefix, .has_range = true});
}

static uint64_t count_prefix(struct slice prefix)
{
	struct reply reply = execute(&(struct request){
		.op = OP_COUNT, .range.prefix = prefix, .has_range = true});

	CHECK_INT(reply.code, 0);
	return reply.count;
}

/* ---- the model ---- */

static struct slice key_of(unsigned k)
{
	static char names[KEYS][5];

	for (unsigned i = 0; i < 4; i++)
		names[k][i] = (char)('a' + (k >> (6 - 2 * i) & 3));
	return slice_of(names[k], 4);
}

static unsigned number_of(struct slice key)
{
	unsigned k = 0;

	CHECK_INT(key.len, 4);
	for (unsigned i = 0; i < 4; i++)
		k = k << 2 | (unsigned)(key.data[i] - 'a');
	return k;
}

static uint16_t value_of(struct slice value)
{
	return (uint16_t)strtoul(value.data, NULL, 10);
}

static struct slice any_prefix(void)
{
	return slice_of(key_of((unsigned)draw(KEYS)).data,
			draw(12) == 0 ? 0 : 1 + draw(3));
}

static uint64_t model_count(const state st, struct slice prefix)
{
	uint64_t n = 0;

	for (unsigned k = 0; k < KEYS; k++)
		n += st[k] != 0 && slice_has_prefix(key_of(k), prefix);
	return n;
}

static void check_keys(void)
{
	for (unsigned k = 0; k < KEYS; k++) {
		struct reply r = get(key_of(k).data);

		CHECK_INT(r.code, 0);
		CHECK_INT(r.items[0].found ? value_of(r.items[0].value) : 0,
			  truth[version][k]);
	}
}

/* Sets n keys, after deleting the prefix if there is one. */
static void write_keys(unsigned n, const struct slice *prefix)
{
	static char values[KEYS][200];
	static struct change changes[KEYS];
	struct request req = {.op = n != 0 ? OP_BULK_SET : OP_DELETE,
			      .changes = changes,
			      .nchanges = n,
			      .has_range = prefix != NULL};
	bool may_be_long = !options.replicated && draw(2) == 0;
	uint16_t *next = truth[version + 1];
	unsigned first = (unsigned)draw(KEYS);
	struct reply reply;

	memcpy(next, truth[version], sizeof(state));
	for (unsigned k = 0; prefix != NULL && k < KEYS; k++)
		if (slice_has_prefix(key_of(k), req.range.prefix = *prefix))
			next[k] = 0;
	for (unsigned i = 0; i < n; i++) {
		unsigned k = (first + 3 * i) % KEYS;

		next[k] = (uint16_t)(1 + draw(60000));
		snprintf(values[i], sizeof(values[i]), "%-*u",
			 (int)(6 + draw(190)), next[k]);
		changes[i] = (struct change){
			.key = key_of(k),
			.value = slice_str(values[i]),
			.expires_ms = next[k] % 2 != 0 ? FUTURE + draw(2) : 0};
	}
	if (!may_be_long)
		reply = execute(&req);
	else if (long_begin(&req, &reply))
		while (!long_step(&reply))
			if (s->commit.steps != NULL && draw(16) == 0)
				check_keys();
	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.count,
		  n != 0 ? n : model_count(truth[version], *prefix));
	version += reply.count != 0;
	CHECK_INT(s->commit.version, version);
}

/* ---- readers that stay open across writes ---- */

static struct scan {
	struct request req;
	struct buf cursor; /* empty: no scan is open */
	state expected, seen;
	unsigned finished;
} scan;

static void scan_page(void)
{
	struct reply reply;

	if (scan.cursor.len == 0) {
		scan.req = (struct request){
			.op = OP_SCAN,
			.has_range = true,
			.range = {.prefix = slice_of("b", draw(2)),
				  .reverse = draw(2) == 0},
			.reply_max = 1500};
		memset(scan.seen, 0, sizeof(state));
		for (unsigned k = 0; k < KEYS; k++)
			scan.expected[k] =
				slice_has_prefix(key_of(k),
						 scan.req.range.prefix)
					? truth[version][k]
					: 0;
	}
	scan.req.cursor = buf_slice(&scan.cursor);
	reply = execute(&scan.req);
	if (scan.cursor.len != 0 && reply.cursor.len != 0 && draw(4) == 0)
		reply = execute(&scan.req); /* the reply was lost */
	CHECK_INT(reply.code, 0);
	for (size_t i = 0; i < reply.nitems; i++) {
		unsigned k = number_of(reply.items[i].key);

		CHECK_INT(scan.seen[k], 0);
		scan.seen[k] = value_of(reply.items[i].value);
	}
	scan.finished += scan.cursor.len != 0 && reply.cursor.len == 0;
	buf_clear(&scan.cursor);
	buf_append_slice(&scan.cursor, reply.cursor);
	if (reply.cursor.len == 0)
		CHECK(memcmp(scan.seen, scan.expected, sizeof(state)) == 0);
}

static struct {
	struct store_snapshot *snap;
	uint64_t index;
	state seen;
	unsigned finished;
} peer;

static void peer_piece(void)
{
	struct stored_item item;
	struct buf out = {0};
	uint64_t its_term;
	bool done;

	if (peer.snap == NULL) {
		CHECK_INT(store_snapshot_begin(s, &peer.snap, &peer.index,
					       &its_term),
			  0);
		memset(peer.seen, 0, sizeof(state));
	}
	CHECK_INT(store_snapshot_next(s, peer.snap, 2000, &out, &done), 0);
	for (size_t at = 0; at < out.len; at += item.size) {
		CHECK(item_decode(out.data + at, out.len - at, &item));
		peer.seen[number_of(item.key)] = value_of(item.value);
	}
	buf_release(&out);
	if (!done)
		return;
	CHECK(memcmp(peer.seen, truth[peer.index], sizeof(state)) == 0);
	store_snapshot_end(s, peer.snap);
	peer.snap = NULL;
	peer.finished++;
}

static struct {
	struct follow follow;
	state seen;
	unsigned resets, deletions;
} subscriber;

static size_t on_change(void *arg, const struct reply *reply)
{
	(void)arg;
	if (reply->change == KV_CHANGE_RESET) {
		memset(subscriber.seen, 0, sizeof(state));
		subscriber.resets++;
	} else if (reply->change != KV_CHANGE_NONE) {
		subscriber.seen[number_of(reply->items->key)] =
			reply->change == KV_CHANGE_SET
				? value_of(reply->items->value)
				: 0;
	}
	if (reply->cursor.len != 0)
		CHECK(memcmp(subscriber.seen, truth[reply->version],
			     sizeof(state)) == 0);
	return 64;
}

static bool follow_some(size_t max, follow_fn *fn)
{
	struct follow_step step = {.max = max, .value_max = SIZE_MAX, .fn = fn};

	CHECK_INT(follow_step(s, &subscriber.follow, &step), 0);
	return step.more;
}

static void subscribe(void)
{
	commit();
	CHECK_INT(follow_begin(s, &subscriber.follow, 0, slice_str(""),
			       slice_str("")),
		  0);
	while (follow_some(1000, on_change))
		continue;
	subscriber.resets--;
}

static void end_readers(void)
{
	follow_end(&subscriber.follow);
	store_snapshot_end(s, peer.snap);
	peer.snap = NULL;
	buf_release(&scan.cursor);
}

/* ---- random histories ---- */

/* The accounts are those that recovery computes. */
static void reopen(void)
{
	uint64_t live, ttls = 0;

	commit();
	end_readers();
	while (history_is_unsettled(&s->history))
		CHECK(run_task());
	live = segments_live_bytes(&s->segs);
	for (unsigned k = 0; k < KEYS; k++)
		ttls += truth[version][k] % 2;
	CHECK_INT(index_count(s->keys.expiries), ttls);
	CHECK(index_verify(s->keys.index) == NULL);
	CHECK_INT(store_close(s), 0);
	if (!options.replicated) {
		options.role = STORE_WRITER;
		open_store();
		check_keys();
		CHECK_INT(store_close(s), 0);
		options.role = STORE_SERVER;
	}
	open_store();
	check_keys();
	commit();
	while (history_is_unsettled(&s->history))
		CHECK(run_task());
	CHECK_INT(segments_live_bytes(&s->segs), live);
	subscribe();
}

static void delete_beside_a_task(struct slice prefix)
{
	struct store_task *task = store_task_begin(s);

	if (task == NULL)
		return;
	if (draw(2) == 0) {
		write_keys(0, &prefix);
		commit();
	}
	(void)store_reclaim_beside_task(s);
	store_task_run(task);
	(void)store_reclaim_beside_task(s);
	CHECK_INT(store_task_end(s, task), 0);
}

static void roll_back(void)
{
	CHECK_INT(store_sync(s), 0);
	if (store_log_committed(s) != version)
		buf_clear(&scan.cursor);
	store_log_follow(s);
	version = store_log_committed(s);
	CHECK_INT(store_log_truncate(s, version + 1), 0);
	CHECK_INT(store_log_lead(s, ++term), 0);
	check_keys();
	write_keys(1, NULL); /* which makes the truncation durable */
}

static void fail_a_sync(void)
{
	/* A segment that has failed does not stay for subscribers. */
	if (store_waiting(s) == 0 || options.log_keep != 0)
		return;
	store_inject_sync_failure(s);
	commit();
	buf_clear(&scan.cursor);
	check_keys();
}

static void do_something(void)
{
	struct slice prefix = any_prefix();
	uint64_t lot = draw(40);

	if (lot < 8)
		write_keys(1 + (unsigned)draw(draw(3) == 0 ? 80 : 4), NULL);
	else if (lot < 11)
		write_keys(draw(3) == 0 ? (unsigned)draw(20) : 0, &prefix);
	else if (lot < 15)
		commit();
	else if (lot < 17)
		delete_beside_a_task(prefix);
	else if (lot < 23)
		for (uint64_t n = draw(12); n > 0 && run_task(); n--)
			continue;
	else if (lot < 29)
		scan_page();
	else if (lot < 33 && options.replicated)
		peer_piece();
	else if (lot < 37)
		(void)follow_some(1 + draw(3000), on_change);
	else if (lot < 38)
		CHECK_INT(count_prefix(prefix),
			  model_count(truth[version], prefix));
	else if (lot < 39)
		options.replicated ? roll_back() : fail_a_sync();
	else if (draw(6) == 0)
		reopen();
}

static void run_histories(bool replicated, uint64_t log_keep)
{
	uint64_t released = 0;

	subscriber.resets = scan.finished = peer.finished = 0;
	for (uint64_t seed = 1; seed <= 4; seed++) {
		random_state = seed;
		begin((struct store_options){.segment_min = 16384,
					     .segment_max = 65536,
					     .step = 2,
					     .log_keep = log_keep,
					     .replicated = replicated});
		subscribe();
		while (version < VERSIONS - 2) {
			uint64_t before = s->stats.released_segments;

			do_something();
			released += s->stats.released_segments > before;
		}
		reopen();
		end_readers();
		end();
	}
	CHECK(scan.finished > 20);
	CHECK(peer.finished > 20 || !replicated);
	CHECK(released > 20 || log_keep > 1);
}

static void a_solo_store_matches_the_model(void)
{
	run_histories(false, 0);
}

static void a_raft_store_matches_the_model(void)
{
	run_histories(true, 1);
}

static void a_subscriber_within_the_history_is_never_reset(void)
{
	for (int replicated = 0; replicated < 2; replicated++) {
		run_histories(replicated, 1 << 30);
		CHECK_INT(subscriber.resets, 0);
	}
}

/* ---- work and memory ---- */

#define MANY 100000u

static void load(const char *prefix, unsigned n, uint64_t expires_ms)
{
	for (unsigned i = 0; i < n; i++) {
		char key[64];

		snprintf(key, sizeof(key), "%s%08x-%032u", prefix,
			 i * 2654435761u, i);
		CHECK_INT(set_ttl(key, slice_str("value"), expires_ms), 0);
	}
	commit();
}

static uint64_t notified;

static void note_key(void *arg, struct slice key)
{
	(void)arg;
	notified += !key_is_system(key);
}

static void a_large_delete_is_one_small_record_and_is_reclaimed_in_steps(void)
{
	uint64_t written, changes, disk;
	size_t memory;

	begin((struct store_options){0});
	load("keep:", 100, FUTURE);
	load("session:", MANY, FUTURE);
	written = s->stats.written_bytes;
	changes = index_changes(s->keys.index);
	memory = index_memory(s->keys.index);
	disk = segments_used_bytes(&s->segs);
	store_watch(s, note_key, NULL);
	notified = 0;

	CHECK_INT(delete_prefix(slice_str("session:")).count, MANY);
	CHECK(s->stats.written_bytes - written < 100);
	CHECK(index_changes(s->keys.index) - changes < 5);
	CHECK_INT(count_all(), 100);
	commit();
	for (bool more = true; more;) {
		uint64_t keys = notified, ttls = index_count(s->keys.expiries);

		more = run_task();
		CHECK(notified - keys <= 8 * STORE_STEP);
		CHECK(ttls - index_count(s->keys.expiries) <= 8 * STORE_STEP);
	}
	CHECK_INT(notified, MANY);
	CHECK_INT(index_count(s->keys.expiries), 100);
	CHECK(index_memory(s->keys.index) < memory / 2);
	CHECK(segments_used_bytes(&s->segs) < disk / 4);
	end();
}

static void a_task_that_waits_for_the_disk_does_not_hold_memory(void)
{
	struct store_task *task;
	size_t memory;

	begin((struct store_options){0});
	load("session:", 4 * MANY, 0);
	task = store_task_begin(s);
	CHECK(task != NULL);
	memory = index_memory(s->keys.index);
	CHECK_INT(delete_prefix(slice_str("session:")).count, 4 * MANY);
	s->options.log_keep = 1;
	commit();
	while (store_reclaim_beside_task(s))
		continue;
	CHECK(TAILQ_EMPTY(&s->history.ranges));
	CHECK(index_memory(s->keys.index) < memory / 2);
	store_task_run(task);
	CHECK_INT(store_task_end(s, task), 0);
	end();
}

static void constant_prefix_deletes_do_not_starve_compaction(void)
{
	begin((struct store_options){
		.step = 2, .segment_min = 16384, .segment_max = 65536});
	for (unsigned i = 0; i < 3000; i++) {
		load("session:", 3, 0);
		CHECK_INT(delete_prefix(slice_str("session:")).count, 3);
		commit();
		for (int n = 0; n < 2; n++)
			(void)run_task();
	}
	CHECK(s->stats.released_segments != 0);
	end();
}

static void a_few_ttls_among_many_are_found_by_their_items(void)
{
	begin((struct store_options){.step = 20, .log_keep = 1 << 20});
	load("keep:", 20000, FUTURE);
	load("session:", 100, FUTURE);
	CHECK_INT(delete_prefix(slice_str("session:")).count, 100);
	load("session:", 10, FUTURE);
	CHECK_INT(store_maintain(s), 0);
	CHECK(!TAILQ_FIRST(&s->history.ranges)->walks_expiries);
	CHECK_INT(index_count(s->keys.expiries), 20010);
	end();
}

static void a_key_that_is_due_during_a_rollback_still_expires(void)
{
	begin((struct store_options){.step = 2, .replicated = true});
	load("session:", 10, NOW + 5);
	CHECK_INT(delete_prefix(slice_str("session:")).count, 10);
	now += 10;
	CHECK_INT(store_expire(s, 100), 0);
	store_log_follow(s);
	CHECK_INT(store_log_truncate(s, 11), 0);
	CHECK_INT(store_log_lead(s, ++term), 0);
	CHECK_INT(store_expire(s, 100), 10);
	end();
}

static void a_count_leaves_out_expired_keys_that_are_not_removed(void)
{
	begin((struct store_options){0});
	load("a:", 50, NOW + 5);
	load("b:", 20, NOW + 5);
	load("b:x", 100, NOW + 50);
	CHECK_INT(store_close(s), 0);
	options.role = STORE_INSPECTOR;
	open_store();
	now += 10;
	CHECK_INT(count_prefix(slice_str("a:")), 0);
	CHECK_INT(count_prefix(slice_str("b:")), 100);
	CHECK_INT(count_all(), 100);
	end();
}

static void a_snapshot_holds_only_what_changes_and_skips_in_steps(void)
{
	struct request req = {
		.op = OP_SCAN, .has_range = true, .reply_max = 10000};
	struct buf cursor = {0};
	struct reply reply;
	size_t seen = 0, short_pages = 0;

	begin((struct store_options){0});
	load("a:", 1000, 0);
	load("z:", 1000, 0);
	do {
		req.cursor = buf_slice(&cursor);
		reply = execute(&req);
		CHECK_INT(reply.code, 0);
		seen += reply.nitems;
		short_pages += reply.nitems == 0;
		buf_clear(&cursor);
		buf_append_slice(&cursor, reply.cursor);
		if (req.cursor.len != 0)
			continue;
		CHECK_INT(store_history_memory(s), 0);
		load("m:", MANY, 0);
		CHECK(store_history_memory(s) > MANY);
	} while (cursor.len != 0);
	CHECK_INT(seen, 2000);
	CHECK(short_pages >= 4);
	CHECK_INT(store_history_memory(s), 0);
	buf_release(&cursor);
	end();
}

static size_t count_change(void *arg, const struct reply *reply)
{
	(void)arg;
	subscriber.resets += reply->change == KV_CHANGE_RESET;
	subscriber.deletions += reply->change == KV_CHANGE_DELETE;
	return 1;
}

static void follow_after(const char *prefix, const char *position)
{
	subscriber.resets = subscriber.deletions = 0;
	CHECK_INT(follow_begin(s, &subscriber.follow, 0, slice_str(prefix),
			       slice_str(position)),
		  0);
	for (bool more = true; more;) {
		unsigned before = subscriber.deletions;

		more = follow_some(SIZE_MAX, count_change);
		CHECK(subscriber.deletions - before < 10000);
	}
	follow_end(&subscriber.follow);
}

static void a_subscriber_sees_each_deletion_or_after_a_restart_a_reset(void)
{
	begin((struct store_options){.log_keep = 64 << 20});
	load("session:", 30000, 0);
	CHECK_INT(delete_prefix(slice_str("sess")).count, 30000);
	CHECK_INT(store_maintain(s), 0);
	follow_after("", "30000");
	CHECK_INT(subscriber.deletions, 30000);
	CHECK_INT(subscriber.resets, 0);

	CHECK_INT(store_close(s), 0);
	open_store();
	follow_after("session:", "30000");
	CHECK_INT(subscriber.resets, 1);
	follow_after("other:", "30000");
	CHECK_INT(subscriber.resets, 0);
	end();
}

static int clear_between_writes(struct txn_call *call, struct txn *t,
				struct buf *out)
{
	static const struct range all;
	uint64_t deleted = 0;
	struct item item;

	(void)call;
	(void)out;
	CHECK_INT(txn_set(t, slice_str("before"), slice_str("1"), 0), 0);
	CHECK_INT(txn_set(t, slice_str("both"), slice_str("1"), 0), 0);
	CHECK_INT(txn_delete(t, slice_str("old")), 0);
	CHECK_INT(op_delete_range(t, &all, &deleted), 0);
	CHECK_INT(deleted, 11);
	CHECK(t->clears);
	CHECK(!txn_get(t, slice_str("before"), &item));
	CHECK(!txn_get(t, slice_str("older"), &item));
	CHECK_INT(txn_set(t, slice_str("both"), slice_str("2"), 0), 0);
	CHECK_INT(txn_count(t, &all), 1);
	return 0;
}

static void a_transaction_keeps_only_what_it_wrote_after_the_delete(void)
{
	struct txn_call call = {.run = clear_between_writes};
	struct buf out = {0};

	begin((struct store_options){.step = 2});
	load("k", 8, 0);
	CHECK_INT(set("old", "0"), 0);
	CHECK_INT(set("older", "0"), 0);
	CHECK_INT(execute(&(struct request){
				  .op = OP_COMMAND, .call = &call, .out = &out})
			  .code,
		  0);
	for (int i = 0; i < 2; i++) {
		CHECK_INT(count_all(), 1);
		CHECK(has("both", "2"));
		CHECK_INT(store_close(s), 0);
		open_store();
	}
	end();
}

static void ignore_loss(void *arg, const char *line)
{
	(void)arg;
	(void)line;
}

static void salvage_does_not_bring_deleted_keys_back(void)
{
	struct store_salvage_report report;

	begin((struct store_options){.step = 2});
	load("keep:", 7, 0);
	load("session:", 100, 0);
	CHECK_INT(delete_prefix(slice_str("session:")).count, 100);
	load("session:", 3, 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_salvage("/db", "/new", simfs_fs(sim), ignore_loss, NULL,
				&report),
		  0);
	CHECK_INT(report.kept, 10);
	CHECK_INT(report.losses, 0);
	simfs_free(sim);
}

TEST_MAIN(T_FULL(a_solo_store_matches_the_model),
	  T_FULL(a_raft_store_matches_the_model),
	  T_FULL(a_subscriber_within_the_history_is_never_reset),
	  T(a_large_delete_is_one_small_record_and_is_reclaimed_in_steps),
	  T_FULL(a_task_that_waits_for_the_disk_does_not_hold_memory),
	  T(constant_prefix_deletes_do_not_starve_compaction),
	  T(a_few_ttls_among_many_are_found_by_their_items),
	  T(a_key_that_is_due_during_a_rollback_still_expires),
	  T(a_count_leaves_out_expired_keys_that_are_not_removed),
	  T(a_snapshot_holds_only_what_changes_and_skips_in_steps),
	  T(a_subscriber_sees_each_deletion_or_after_a_restart_a_reset),
	  T(a_transaction_keeps_only_what_it_wrote_after_the_delete),
	  T(salvage_does_not_bring_deleted_keys_back))
