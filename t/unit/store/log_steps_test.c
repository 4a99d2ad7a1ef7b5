/*
 * log_steps_test.c - long entries of a replicated log: written, sent, applied
 * and rolled back with bounded work in each step, and atomic for lookups.
 */
#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store/log/store_log.h"
#include "store_ask_long.h"
#include "test.h"

#define STEP 4u
#define MANY 60u
#define PIECE 100u
#define NOW 1700000000000u

static struct simfs *sim;
static struct store *leader, *follower;
static unsigned changed; /* keys, since the last look */

static uint64_t read_now(void *arg)
{
	(void)arg;
	return NOW;
}

static void count_change(void *arg, struct slice key)
{
	(void)arg;
	(void)key;
	changed++;
}

/* A short entry may begin just before the work of a step is used up. */
static void check_step(void)
{
	CHECK(changed < 2 * STEP);
	changed = 0;
}

static struct store *open_store(const char *dir)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = 16384,
		.segment_max = 16384,
		.step = STEP,
		.create = true,
		.replicated = true,
	};
	struct store *opened;

	CHECK_INT(store_open(&opened, dir, &o), 0);
	store_watch(opened, count_change, NULL);
	return opened;
}

static void begin(void)
{
	sim = simfs_new(1 << 20);
	CHECK(sim != NULL);
	follower = open_store("/follower");
	s = leader = open_store("/leader");
	CHECK_INT(store_log_lead(leader, 1), 0);
}

static void end(void)
{
	CHECK_INT(store_close(leader), 0);
	CHECK_INT(store_close(follower), 0);
	simfs_free(sim);
}

/* ---- writes of k0, k1, ... ---- */

static char names[MANY][8];
static struct change c[MANY];

/* NULL: deletes them. */
static struct request bulk(const char *value)
{
	for (unsigned i = 0; i < MANY; i++) {
		snprintf(names[i], sizeof(names[i]), "k%u", i);
		c[i] = (struct change){
			.key = slice_str(names[i]),
			.kind = value != NULL ? CHANGE_SET : CHANGE_DELETE,
			.value = slice_str(value != NULL ? value : ""),
		};
	}
	return (struct request){.op = value != NULL ? OP_BULK_SET : OP_DELETE,
				.changes = c,
				.nchanges = MANY};
}

/* All keys have the value, or are absent, and the replies need not wait. */
static void check_all(const char *value)
{
	for (unsigned i = 0; i < MANY; i++) {
		CHECK(value != NULL ? has(names[i], value) : missing(names[i]));
		CHECK_INT(get(names[i]).after, 0);
	}
}

/* Until the store has its result, all keys have the value `before`. */
static struct reply run(const struct request *req, const char *before)
{
	struct reply reply;

	changed = 0;
	CHECK(long_begin(req, &reply));
	while (!long_step(&reply)) {
		check_step();
		check_all(before);
	}
	check_step();
	return reply;
}

static void commit_all(void)
{
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
}

static void write_all(const char *value, const char *before)
{
	struct request req = bulk(value);
	struct reply reply = run(&req, before);

	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.count, MANY);
	check_all(before);
	commit_all();
	CHECK(!store_is_in_steps(s));
	check_all(value);
}

static int send_entry(uint64_t index)
{
	struct store_log_cursor cursor = {.index = index};
	struct store_log_stage stage = {0};
	struct buf piece = {0};
	int r = 0;

	while (r == 0 && store_log_staged(&stage) == NULL) {
		buf_clear(&piece);
		r = store_log_piece(leader, &cursor, PIECE, &piece);
		CHECK(piece.len <= PIECE);
		if (r == 0)
			CHECK_INT(
				store_log_stage_add(&stage, buf_slice(&piece)),
				0);
	}
	if (r == 0)
		r = store_log_append(follower, store_log_staged(&stage));
	store_log_stage_release(&stage);
	buf_release(&piece);
	return r;
}

static void send_all(void)
{
	while (store_appended(follower) < store_appended(leader))
		CHECK_INT(send_entry(store_appended(follower) + 1), 0);
	CHECK_INT(store_sync(follower), 0);
	s = follower;
	changed = 0;
}

static int commit_step(uint64_t index)
{
	size_t work = store_step_size(s);
	int r = store_log_commit_some(s, index, &work);

	check_step();
	return r;
}

static void replay(const char *before)
{
	uint64_t index = store_log_committed(s) + 1;

	while (store_log_committed(s) < index) {
		check_all(before);
		CHECK_INT(commit_step(index), 0);
	}
}

static void roll_back(void)
{
	struct reply reply;

	changed = 0;
	store_log_step_down(s);
	while (!store_log_is_settled(s)) {
		CHECK_INT(store_log_unwind(s), 0);
		check_step();
	}
	if (long_one != NULL && long_applies) {
		CHECK(long_step(&reply));
		CHECK_INT(reply.code, KV_EUNAVAILABLE);
	}
	long_end();
	CHECK(!store_is_in_steps(s));
}

/* ---- a leader ---- */

static void a_write_is_hidden_until_it_is_committed(void)
{
	begin();
	write_all("one", NULL);
	write_all("two", "one");
	write_all(NULL, "two");
	end();
}

static void a_failed_condition_stores_nothing(void)
{
	struct request req;
	struct reply reply;

	begin();
	write_all("one", NULL);
	req = bulk("two");
	c[MANY - 3].condition = KV_IF_ABSENT;
	reply = run(&req, "one");
	CHECK_INT(reply.code, KV_ECONDITION);
	CHECK_INT(reply.count, MANY - 3);
	CHECK_INT(store_appended(s), 1);
	check_all("one");
	end();
}

static void a_key_that_is_deleted_twice_counts_once(void)
{
	struct request req;

	begin();
	write_all("one", NULL);
	req = bulk(NULL);
	c[MANY - 1].key = c[0].key;
	c[MANY - 2].key = slice_str("absent");
	CHECK_INT(run(&req, "one").count, MANY - 2);
	commit_all();
	CHECK_INT(count_all(), 2);
	end();
}

static void deleting_nothing_appends_nothing(void)
{
	struct request req;
	struct reply reply;

	begin();
	req = bulk(NULL);
	reply = run(&req, NULL);
	CHECK(reply.code == 0 && reply.count == 0 && !reply.wrote);
	CHECK_INT(store_appended(s), 0);
	end();
}

static void a_repeated_write_is_done_once(void)
{
	struct request req;
	struct reply again;

	begin();
	req = bulk("one");
	req.once = (struct request_once){slice_str("0123456789abcdef"), 7, 0};
	CHECK_INT(run(&req, NULL).version, 1);
	commit_all();
	again = long_execute(&req);
	CHECK(!again.wrote && again.version == 1 && again.count == MANY);
	CHECK_INT(store_appended(s), 1);
	end();
}

static void a_refused_retry_keeps_its_earlier_copy_from_taking_effect(void)
{
	struct request req;

	begin();
	req = bulk("one");
	c[7].condition = KV_IF_PRESENT;
	req.once = (struct request_once){slice_str("0123456789abcdef"), 7, 1};
	CHECK_INT(long_execute(&req).code, KV_ECONDITION);
	CHECK_INT(set("k7", "now"), 0);
	req.once.again = false;
	CHECK_INT(long_execute(&req).code, KV_ECONDITION);
	CHECK_INT(count_all(), 1);
	end();
}

static void a_range_is_replaced_atomically(void)
{
	struct request req;

	begin();
	write_all("one", NULL);
	req = bulk("two");
	req.nchanges = MANY / 2;
	req.range.prefix = slice_str("k");
	req.has_range = true;
	CHECK_INT(run(&req, "one").count, MANY / 2);
	commit_all();
	CHECK_INT(count_all(), MANY / 2);
	send_all();
	replay(NULL);
	replay("one");
	CHECK(has("k0", "two") && missing(names[MANY - 1]));
	end();
}

/* ---- a follower ---- */

static void a_follower_applies_long_entries_in_steps(void)
{
	begin();
	write_all("one", NULL);
	write_all("two", "one");
	write_all(NULL, "two");
	CHECK_INT(store_sync(leader), 0);
	send_all();
	replay(NULL);
	replay("one");
	replay("two");
	check_all(NULL);
	end();
}

static void a_backlog_of_short_entries_takes_steps_too(void)
{
	begin();
	(void)bulk("one");
	for (unsigned i = 0; i < MANY; i++)
		CHECK_INT(set(names[i], "one"), 0);
	send_all();
	while (store_log_committed(s) < MANY)
		CHECK_INT(commit_step(MANY), 0);
	check_all("one");
	end();
}

static void a_damaged_entry_is_not_sent(void)
{
	static char bytes[16384];
	const char *path = "/leader/0000000000000001.log", *at;
	struct file *f;

	begin();
	write_all("needle", NULL);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(fs_open(simfs_fs(sim), path, FS_READ, &f), 0);
	CHECK_INT(file_pread(f, bytes, sizeof(bytes), 0), sizeof(bytes));
	file_close(f);
	at = memmem(bytes, sizeof(bytes), "k50needle", 9);
	CHECK(at != NULL);
	CHECK_INT(simfs_damage(sim, path, (uint64_t)(at + 5 - bytes), 1), 0);
	CHECK_INT(send_entry(1), KV_EDAMAGED);
	CHECK_INT(store_log_damaged(s), 1);
	end();
}

/* ---- a change of leader ---- */

static void a_write_is_rolled_back_from_any_step(void)
{
	struct reply reply;

	begin();
	write_all("one", NULL);
	for (unsigned steps = 0; steps <= 2 * MANY / STEP; steps++) {
		struct request req = bulk(steps % 2 == 0 ? "two" : NULL);

		CHECK(long_begin(&req, &reply));
		for (unsigned i = 0; i < steps && long_one != NULL; i++)
			(void)long_step(&reply);
		roll_back();
		check_all("one");
		CHECK_INT(store_log_truncate(s, 2), 0);
		CHECK_INT(store_log_lead(s, 2 + steps), 0);
	}
	end();
}

/* The segment that was planned for it followed an entry that is truncated. */
static void a_rolled_back_write_leaves_no_segment(void)
{
	static char value[400];
	struct request req;
	struct reply reply;

	begin();
	CHECK_INT(set("first", "1"), 0);
	CHECK_INT(store_sync(s), 0);
	commit_all();
	CHECK_INT(set("second", "2"), 0);
	memset(value, 'v', sizeof(value) - 1);
	req = bulk(value);
	CHECK(long_begin(&req, &reply));
	for (changed = 0; changed == 0;)
		CHECK(!long_step(&reply));
	roll_back();
	CHECK_INT(store_log_truncate(s, 2), 0);
	CHECK_INT(store_log_lead(s, 2), 0);
	CHECK_INT(set("third", "3"), 0);
	CHECK_INT(store_close(s), 0);
	s = leader = open_store("/leader");
	commit_all();
	CHECK(has("first", "1") && missing("second") && has("third", "3"));
	end();
}

static void a_new_leader_applies_its_log_in_steps(void)
{
	begin();
	write_all("one", NULL);
	write_all("two", "one");
	send_all();
	replay(NULL);
	for (unsigned most = 1;; most += 3) {
		unsigned steps = 0;

		do {
			size_t work = store_step_size(s);

			CHECK_INT(store_log_lead_some(s, 2, &work), 0);
			check_step();
		} while (++steps < most && !store_log_is_settled(s));
		if (store_log_is_settled(s))
			break;
		roll_back();
		check_all("one");
	}
	commit_all();
	check_all("two");
	end();
}

TEST_MAIN(T(a_write_is_hidden_until_it_is_committed),
	  T(a_failed_condition_stores_nothing),
	  T(a_key_that_is_deleted_twice_counts_once),
	  T(deleting_nothing_appends_nothing), T(a_repeated_write_is_done_once),
	  T(a_refused_retry_keeps_its_earlier_copy_from_taking_effect),
	  T(a_range_is_replaced_atomically),
	  T(a_follower_applies_long_entries_in_steps),
	  T(a_backlog_of_short_entries_takes_steps_too),
	  T(a_damaged_entry_is_not_sent),
	  T(a_write_is_rolled_back_from_any_step),
	  T(a_rolled_back_write_leaves_no_segment),
	  T(a_new_leader_applies_its_log_in_steps))
