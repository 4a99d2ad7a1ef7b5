/*
 * Requests that pause and resume: the work of each run, what it reads from
 * disk, and what it sees of writes between runs.
 */
#include "base/memory_budget.h"
#include "check/simfs/simfs.h"
#include "exec/long_txn.h"
#include "proto/resp/resp_conn.h"
#include "store/read/read.h"
#include "store_ask.h"
#include "test.h"
#include "txn/rights.h"

#include <stdcountof.h>

#define KEYS 10000
#define STEP (PROGRESS_STEP / 4) /* a run takes four of the store's steps */

static struct simfs *sim;
static struct fetcher fetcher;
static struct progress progress;
static struct long_txns long_txns;
static struct long_txn *long_txn;
static struct request *kept;
static struct parser parser;
static void *conn;
static struct buf input, output;
static uint64_t now;
static const struct rights *rights;

/* Of the last request. */
static unsigned runs;
static uint64_t most_work, most_expired;
static void (*between_runs)(void);

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now;
}

static const char *key_of(int i)
{
	static char key[16];

	snprintf(key, sizeof(key), "k%05d", i);
	return key;
}

/* Each key has its number as its value, in 200 digits. */
static void begin(uint64_t expires_ms)
{
	char value[256];

	sim = simfs_new(0);
	now = 1000;
	CHECK_INT(store_open(&s, "d",
			     &(struct store_options){.fs = simfs_fs(sim),
						     .create = true,
						     .step = STEP,
						     .now_ms = read_now}),
		  0);
	for (int i = 0; i < KEYS; i++) {
		snprintf(value, sizeof(value), "%0200d", i);
		CHECK_INT(set_ttl(key_of(i), slice_str(value), expires_ms), 0);
	}
	CHECK_INT(store_sync(s), 0);
	fetcher = (struct fetcher){0};
	progress = (struct progress){.fetcher = &fetcher};
	long_txns_init(&long_txns);
	between_runs = NULL;
	rights = NULL;
	parser.resp = resp_shared_new();
	conn = protocol_resp.open(&parser, 1);
}

static void end_request(void)
{
	progress_release(&progress);
	long_txn_free(long_txn);
	request_free(kept);
	long_txn = NULL;
	kept = NULL;
}

static void finish(void)
{
	end_request();
	CHECK(LIST_EMPTY(&s->history.views));
	protocol_resp.close(conn);
	resp_shared_free(parser.resp);
	fetcher_release(&fetcher);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
	buf_release(&input);
	buf_release(&output);
}

static struct reply run_in_place(struct request *req)
{
	struct reply reply;
	size_t size = 0;

	req->progress = &progress;
	req->rights = rights;
	progress.spent = 0;
	if (store_execute_short(s, req, &reply))
		return reply;
	kept = request_clone(req, &size);
	long_txn = long_txn_new(&long_txns, kept, &fetcher);
	return reply;
}

static struct reply step(struct request *req)
{
	uint64_t before = long_txn_work(long_txn);
	struct reply reply = {.stage = REPLY_INTERIM};

	if (long_txn_step(long_txn, s, &reply) == LONG_STEP_DONE &&
	    req->op == OP_COMMAND)
		buf_append_slice(req->out, reply.raw);
	progress.spent = long_txn_work(long_txn);
	progress.spent -= before < progress.spent ? before : 0;
	return reply;
}

static struct reply run_once(struct request *req)
{
	uint64_t expired = s->stats.expired_keys;
	struct reply reply = long_txn != NULL ? step(req) : run_in_place(req);

	runs++;
	if (most_work < progress.spent)
		most_work = progress.spent;
	if (most_expired < s->stats.expired_keys - expired)
		most_expired = s->stats.expired_keys - expired;
	return reply;
}

/* As a server does. The reply lives until the next request. */
static struct reply run(struct request *req)
{
	struct reply reply;
	struct fetch *job;

	end_request();
	runs = 0;
	most_work = most_expired = 0;
	while ((reply = run_once(req)).stage != REPLY_FINAL) {
		CHECK(runs < 10000);
		while ((job = fetch_begin(&fetcher)) != NULL) {
			CHECK(reply.stage != REPLY_PAUSED ||
			      !progress_is_ready(&progress));
			fetch_run(job);
			fetch_end(&fetcher, job);
		}
		CHECK(progress_is_ready(&progress));
		if (between_runs != NULL && reply.stage != REPLY_LONG)
			between_runs();
	}
	/* A page of a scan is bounded by its size. */
	if (req->op != OP_SCAN && s->options.step == STEP)
		CHECK(most_work <= 2 * PROGRESS_STEP + 1);
	return reply;
}

/* Runs the command in `input`. */
static const char *run_input(void)
{
	struct feed feed = {.input = buf_slice(&input), .max = 1 << 24};

	buf_clear(&output);
	if (protocol_resp.feed(conn, &feed) == FEED_REQUEST) {
		feed.request.out = &output;
		CHECK_INT(run(&feed.request).code, 0);
		protocol_resp.settle(conn, &feed);
	}
	protocol_resp.pause(conn);
	buf_clear(&input);
	buf_append_char(&output, '\0');
	return output.data;
}

static const char *say(const char *line)
{
	buf_printf(&input, "%s\r\n", line);
	return run_input();
}

static const char *say_with_all_keys(const char *command)
{
	resp_array(&input, 1 + KEYS);
	resp_bulk_str(&input, command);
	for (int i = 0; i < KEYS; i++)
		resp_bulk_str(&input, key_of(i));
	return run_input();
}

static bool begins(const char *text, const char *with)
{
	return slice_has_prefix(slice_str(text), slice_str(with));
}

static void overwrite_last_key(void)
{
	CHECK_INT(set(key_of(KEYS - 1), "new"), 0);
}

static void change_last_keys(void)
{
	overwrite_last_key();
	del(key_of(KEYS - 2));
	CHECK_INT(set("later", "new"), 0);
}

static void overwrite_after_the_snapshot(void)
{
	if (long_txn != NULL)
		overwrite_last_key();
}

static void delete_all(void)
{
	CHECK_INT(execute(&(struct request){.op = OP_DELETE, .has_range = true})
			  .code,
		  0);
}

static void evict(void)
{
	simfs_evict(sim);
}

static void lose_snapshots_once(void)
{
	change_last_keys();
	snapshots_drop(s);
	between_runs = NULL;
}

static void keys_is_of_one_moment(void)
{
	begin(0);
	between_runs = change_last_keys;
	CHECK(begins(say("KEYS *"), "*10000\r\n$6\r\nk00000\r\n"));
	CHECK(runs >= KEYS / PROGRESS_STEP);
	CHECK(strstr(output.data, "k09999") && !strstr(output.data, "later"));
	between_runs = delete_all;
	CHECK_STR(say("KEYS *ter"), "*1\r\n$5\r\nlater\r\n");
	finish();
}

static void keys_starts_over_without_its_snapshot(void)
{
	begin(0);
	between_runs = lose_snapshots_once;
	CHECK_STR(say("KEYS ?????"), "*1\r\n$5\r\nlater\r\n");
	finish();
}

static void a_cancelled_read_frees_its_snapshot(void)
{
	struct feed feed = {.input = slice_str("KEYS *\r\n"), .max = 100};

	begin(0);
	CHECK_INT(protocol_resp.feed(conn, &feed), FEED_REQUEST);
	feed.request.out = &output;
	CHECK(run_once(&feed.request).stage == REPLY_LONG);
	CHECK(run_once(&feed.request).stage != REPLY_FINAL);
	CHECK(long_txns_held(&long_txns) > 0 && !LIST_EMPTY(&s->history.views));
	finish();
}

static void listing_keys_reads_nothing_from_disk(void)
{
	begin(5000);
	evict();
	CHECK(begins(say("KEYS *"), "*10000\r\n"));
	CHECK(strstr(say("SCAN 0 COUNT 100000"), "k09999"));
	CHECK(begins(say("RANDOMKEY"), "$6\r\nk"));
	CHECK_INT(simfs_reads(sim).faults + simfs_reads(sim).prefetched, 0);
	finish();
}

static void scan_finds_a_forgotten_cursor_in_steps(void)
{
	char line[64] = "SCAN ";

	begin(0);
	CHECK(sscanf(say("SCAN 0 COUNT 9998 MATCH *x"), "*2 $%*d %40s",
		     line + 5) == 1);
	CHECK(runs >= 9998 / PROGRESS_STEP);
	scan_cursors_free(parser.resp->cursors);
	parser.resp->cursors = scan_cursors_new();
	CHECK_STR(say(line), "*2\r\n$1\r\n0\r\n*2\r\n$6\r\nk09998\r\n"
			     "$6\r\nk09999\r\n");
	CHECK(runs >= 9998 / PROGRESS_STEP);
	CHECK(begins(say("SCAN 12345"), "-ERR invalid cursor"));
	finish();
}

static void a_glob_pauses_within_one_key(void)
{
	static char key[3002], line[1024] = "KEYS a*";

	begin(0);
	memset(key, 'a', 3000);
	memset(line + 7, 'a', 1000);
	line[1007] = 'b';
	CHECK_INT(set(key, ""), 0);
	key[3000] = 'b';
	CHECK_INT(set(key, ""), 0);
	between_runs = delete_all;
	CHECK(begins(say(line), "*1\r\n$3001\r\n"));
	CHECK(runs > 20);
	finish();
}

static void lcs_is_the_same_in_steps(void)
{
	static char a[1500], b[1200];
	struct buf whole = {0};

	begin(0);
	for (size_t i = 0; i < sizeof(a) - 1; i++)
		a[i] = b[i % (sizeof(b) - 1)] = (char)('a' + i * i % 7);
	CHECK_INT(set("a", a) | set("b", b), 0);
	s->options.step = 1 << 20;
	buf_append_str(&whole, say("LCS a b IDX"));
	CHECK_INT(runs, 1);
	s->options.step = STEP;
	buf_append_char(&whole, '\0');
	between_runs = delete_all;
	CHECK_STR(say("LCS a b IDX"), whole.data);
	CHECK(runs > 5);
	buf_release(&whole);
	finish();
}

static void many_lookups_are_atomic(void)
{
	begin(0);
	between_runs = change_last_keys;
	CHECK(begins(say_with_all_keys("MGET"), "*10000\r\n$200\r\n"));
	CHECK_INT(output.len, 8 + KEYS * 208 + 1);
	CHECK(runs >= KEYS / PROGRESS_STEP);
	between_runs = delete_all;
	CHECK_STR(say_with_all_keys("EXISTS"), ":9999\r\n");
	CHECK(runs >= KEYS / PROGRESS_STEP);
	finish();
}

static void a_long_mget_is_fetched_in_steps(void)
{
	static char names[KEYS][8];
	static struct slice keys[KEYS];
	struct request req = {.op = OP_MGET, .keys = keys, .nkeys = KEYS};
	struct reply reply;

	begin(0);
	for (int i = 0; i < KEYS; i++)
		keys[i] = slice_of(memcpy(names[i], key_of(i), 6), 6);
	evict();
	between_runs = overwrite_after_the_snapshot;
	reply = run(&req);
	CHECK(runs >= KEYS / PROGRESS_STEP && runs < 30);
	CHECK_INT(simfs_reads(sim).faults, 0);
	CHECK_INT(reply.nitems, KEYS);
	for (int i = 0; i < KEYS; i++) {
		CHECK(slice_eq(reply.items[i].key, keys[i]));
		CHECK_INT(reply.items[i].value.len, 200);
		CHECK(!memcmp(reply.items[i].value.data + 195, names[i] + 1,
			      5));
	}
	finish();
}

static void requests_fetch_their_values_at_once(void)
{
	static const char *const lines[][2] = {
		{"GET k05000", "$200"},
		{"MGET k00100 k02000 nothing k09000", "*4"},
		{"APPEND k03000 x", ":201"},
		{"DEL k04000 k04500 k04800 k04900 k04950", ":5"},
		{"SET k06000 x NX", "$-1"},
		{"SET k07000 x", "+OK"}, /* reads the old TTL */
	};

	begin(5000);
	for (size_t i = 0; i < countof(lines); i++) {
		evict();
		CHECK(begins(say(lines[i][0]), lines[i][1]));
		CHECK_INT(runs, 2);
		CHECK_INT(simfs_reads(sim).faults, 0);
		CHECK(simfs_reads(sim).prefetched <= 12);
	}
	finish();
}

static void exec_waits_before_it_begins(void)
{
	begin(0);
	evict();
	say("MULTI");
	say("APPEND k03000 x");
	say("STRLEN k08000");
	CHECK_STR(say("EXEC"), "*2\r\n:201\r\n:200\r\n");
	CHECK_INT(runs, 2);
	CHECK_INT(simfs_reads(sim).faults, 0);
	finish();
}

static void a_queue_on_disk_is_fetched_in_large_parts(void)
{
	static struct memory_budget memory;
	unsigned pauses = 0;

	begin(0);
	memory_budget_init(&memory, (size_t)1 << 30);
	s->options.memory = &memory;
	for (int i = 0; i < 1000; i++) {
		buf_printf(&input, "LPUSH q %0400d\r\n", i);
		run_input();
	}
	CHECK_INT(store_sync(s), 0);
	evict();
	for (int i = 0; i < 1000; i++) {
		CHECK(begins(say("LPOP q"), "$400"));
		pauses += runs - 1;
	}
	CHECK(pauses > 0 && pauses < 20); /* it has over 100 pages */
	finish();
}

static void eviction_does_not_starve_a_read(void)
{
	begin(0);
	evict();
	between_runs = evict;
	CHECK(begins(say("GET k05000"), "$200"));
	CHECK_INT(runs, 4);
	finish();
}

static void misses_are_noticed_after_a_long_calm(void)
{
	char line[32];

	begin(0);
	say_with_all_keys("EXISTS");
	say_with_all_keys("EXISTS");
	fetcher.miss_every = UINT32_MAX; /* counts the checks */
	say_with_all_keys("EXISTS");
	CHECK(fetcher.checks < KEYS / 50);
	evict();
	for (int i = 0; i < KEYS; i += 40) {
		snprintf(line, sizeof(line), "GET %s", key_of(i));
		say(line);
	}
	CHECK(simfs_reads(sim).faults < 80);
	finish();
}

/* The number of keys in all pages. */
static size_t scan_all(struct request req)
{
	char cursor[64];
	size_t n = 0;

	do {
		struct reply reply = run(&req);

		CHECK_INT(reply.code, 0);
		for (size_t i = 0; i < reply.nitems; i++)
			CHECK(reply.items[i].value.data != NULL);
		n += reply.nitems;
		req.cursor = slice_of(cursor, reply.cursor.len);
		if (req.cursor.len != 0)
			memcpy(cursor, reply.cursor.data, reply.cursor.len);
	} while (req.cursor.len != 0);
	return n;
}

static void pages_of_a_scan_are_fetched_whole(void)
{
	begin(5000);
	evict();
	CHECK_INT(scan_all((struct request){.op = OP_SCAN}), KEYS);
	CHECK_INT(runs, 2);
	CHECK_INT(simfs_reads(sim).faults, 0);
	finish();
}

static void a_scan_of_keys_reads_no_large_value(void)
{
	static char value[64 << 10];
	struct request req = {
		.op = OP_SCAN,
		.range = {.prefix = {"large", 5}, .keys_only = true}};
	struct reply reply;
	uint64_t version;

	begin(0);
	CHECK_INT(set_ttl("large", slice_of(value, sizeof(value)), 7000), 0);
	version = get("large").items[0].version;
	for (int i = 0; i < 100; i++) /* so that its segment is sealed */
		CHECK_INT(set_ttl(key_of(i), slice_of(value, sizeof(value)), 0),
			  0);
	CHECK_INT(store_sync(s) | store_maintain(s), 0);
	evict();
	reply = run(&req);
	CHECK_INT(reply.nitems, 1);
	CHECK_INT(reply.items[0].version, version);
	CHECK_INT(reply.items[0].expires_ms, 7000);
	CHECK_INT(simfs_reads(sim).prefetched, 0);
	CHECK(simfs_reads(sim).faults < sizeof(value) / 4096);
	finish();
}

static void a_snapshot_outlives_its_client_briefly(void)
{
	struct request req = {.op = OP_SCAN,
			      .source.stream = 3u << STREAM_BITS};
	struct snapshot *snap;
	uint64_t ends_ms, id;

	begin(0);
	req.source.stream |= 7;
	id = strtoull(run(&req).cursor.data + 1, NULL, 16);
	snap = snapshot_find(s, id);
	ends_ms = snap->ends_ms;
	store_hang_up(s, req.source.stream + 1);
	CHECK_INT(snap->ends_ms, ends_ms);
	store_hang_up(s, 3u << STREAM_BITS);
	CHECK(snap->ends_ms < ends_ms - 30000);
	snapshots_expire(s);
	CHECK(snapshot_find(s, id) == snap && snap->ends_ms >= ends_ms);
	snapshots_drop(s);
	finish();
}

static void a_mass_expiry_is_removed_in_steps(void)
{
	static const char *const lines[][2] = {
		{"DBSIZE", ":1\r\n"},
		{"KEYS *", "*1\r\n$1\r\nz\r\n"},
		{"SCAN 0", "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nz\r\n"},
		{"RANDOMKEY", "$1\r\nz\r\n"},
	};

	for (size_t i = 0; i < countof(lines); i++) {
		begin(5000);
		CHECK_INT(set("z", "1"), 0);
		now = 5000;
		CHECK_STR(say(lines[i][0]), lines[i][1]);
		CHECK(most_expired <= 600);
		finish();
	}
}

static void a_request_removes_the_expired_keys_that_it_meets(void)
{
	struct request scan = {.op = OP_SCAN, .range.prefix = {"k099", 4}};
	location l;

	begin(5000);
	now = 5000;
	CHECK_STR(say("GET k09000"), "$-1\r\n");
	CHECK_INT(runs, 1);
	CHECK(!keydir_get(&s->keys, slice_str("k09000"), &l));
	CHECK_INT(scan_all(scan), 0);
	CHECK(!keydir_get(&s->keys, slice_str("k09950"), &l));
	CHECK(s->stats.expired_keys < 120);
	finish();
}

static void randomkey_keeps_to_the_rights(void)
{
	struct rights *limited;
	unsigned seen = 0;

	begin(0);
	CHECK_INT(rights_new(&limited, slice_str("u r:k012 r:k087")), 0);
	rights = limited;
	for (int i = 0; i < 64; i++) {
		say("RANDOMKEY");
		seen |= begins(output.data, "$6\r\nk012")   ? 1
			: begins(output.data, "$6\r\nk087") ? 2
							    : 4;
	}
	CHECK_INT(seen, 3);
	rights_free(limited);
	finish();
}

TEST_MAIN(T(keys_is_of_one_moment), T(keys_starts_over_without_its_snapshot),
	  T(a_cancelled_read_frees_its_snapshot),
	  T(listing_keys_reads_nothing_from_disk),
	  T(scan_finds_a_forgotten_cursor_in_steps),
	  T(a_glob_pauses_within_one_key), T(lcs_is_the_same_in_steps),
	  T(many_lookups_are_atomic), T(a_long_mget_is_fetched_in_steps),
	  T(requests_fetch_their_values_at_once),
	  T(exec_waits_before_it_begins), T(eviction_does_not_starve_a_read),
	  T(a_queue_on_disk_is_fetched_in_large_parts),
	  T(misses_are_noticed_after_a_long_calm),
	  T(pages_of_a_scan_are_fetched_whole),
	  T(a_scan_of_keys_reads_no_large_value),
	  T(a_snapshot_outlives_its_client_briefly),
	  T(a_mass_expiry_is_removed_in_steps),
	  T(a_request_removes_the_expired_keys_that_it_meets),
	  T(randomkey_keeps_to_the_rights))
