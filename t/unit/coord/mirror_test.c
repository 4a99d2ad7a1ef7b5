/*
 * mirror_test.c - searches through a mirror. Its upstream is a store in memory,
 * whose change stream can be held back or broken.
 */
#include "base/clock.h"
#include "check/simfs/simfs.h"
#include "coord/mirror/mirror.h"
#include "exec/search_job.h"
#include "search/search.h"
#include "store/follow.h"
#include "store_ask.h"
#include "test.h"
#include "txn/query.h"

#define FILE_MAX ((size_t)64 << 20)
#define HOUR_MS UINT64_C(3600000)

/* ---- the upstream: `s` of store_ask.h ---- */

static struct simfs *upstream_disk;
static uint64_t upstream_skew_ms;
static uint64_t position; /* of its last write */
static unsigned pings;
static bool is_held, is_broken;
static struct subscriber subscriber;
static void (*before_lookup)(void); /* once */

struct stream {
	struct subscription subscription;
	struct follow follow;
};

static uint64_t upstream_now(void *arg)
{
	(void)arg;
	return clock_wall_ms() + upstream_skew_ms;
}

static int stream_step(struct subscription *sub, struct follow_step *step)
{
	if (is_broken)
		return err_set(KV_EUNAVAILABLE, "the stream is broken");
	return is_held ? 0
		       : follow_step(s, &((struct stream *)sub)->follow, step);
}

static void stream_close(struct subscription *sub)
{
	follow_end(&((struct stream *)sub)->follow);
	free(sub);
	subscriber.wake = NULL;
}

static int upstream_subscribe(struct coord *c, const struct request *req,
			      const struct subscriber *who,
			      struct subscription **out)
{
	struct stream *stream = calloc(1, sizeof(*stream));

	(void)c;
	CHECK(stream != NULL);
	stream->subscription = (struct subscription){stream_step, stream_close};
	CHECK_INT(follow_begin(s, &stream->follow, 0, req->range.prefix,
			       req->cursor),
		  0);
	follow_set_goal(s, &stream->follow, req->goal);
	subscriber = *who;
	*out = &stream->subscription;
	return 0;
}

static void upstream_submit(struct coord *c, const struct request *req,
			    coord_reply_fn *fn, void *arg)
{
	void (*before)(void) = req->op == OP_COMMAND ? before_lookup : NULL;
	struct reply reply = {.op = req->op, .version = position};

	(void)c;
	if (before != NULL) {
		before_lookup = NULL;
		before();
	}
	pings += req->op == OP_PING;
	if (req->op == OP_COMMAND)
		reply = execute(req);
	fn(arg, req, &reply);
}

static void upstream_free(struct coord *c)
{
	(void)c;
}

static const struct capabilities upstream_capabilities;
static const struct coord_ops upstream_ops = {
	.capabilities = &upstream_capabilities,
	.submit = upstream_submit,
	.subscribe = upstream_subscribe,
	.free = upstream_free,
};
static struct coord upstream = {.ops = &upstream_ops};

static void change(struct change c)
{
	struct request req = {.op = c.kind == CHANGE_SET ? OP_SET : OP_DELETE,
			      .changes = &c,
			      .nchanges = 1};

	position = execute(&req).version;
	CHECK_INT(store_sync(s), 0);
}

static void put(const char *key, const char *value)
{
	change((struct change){.key = slice_str(key),
			       .value = slice_str(value)});
}

static void drop(const char *key)
{
	change((struct change){.key = slice_str(key), .kind = CHANGE_DELETE});
}

/* Keys k000, k001 and so on. Their scores are equal, so hits are in order. */
static void put_many(unsigned from, unsigned to, const char *value)
{
	char key[16];

	for (unsigned i = from; i < to; i++) {
		snprintf(key, sizeof(key), "k%03u", i);
		if (value != NULL)
			put(key, value);
		else
			drop(key);
	}
}

/* ---- the mirror, and a loop for it ---- */

static struct simfs *disk;
static struct secondary *engine;
static struct store *copy;
static struct search_queue *queue;
static struct coord *mirror;
static uint64_t ticked_ms;
static unsigned builds;

static void on_wake(void *arg, uint64_t delay_ms)
{
	(void)arg;
	(void)delay_ms;
}

static void on_log(void *arg, const char *line)
{
	(void)arg;
	builds += strcmp(line, "building the search index") == 0;
}

static void open_mirror(const char *const *prefixes, size_t nprefixes)
{
	struct store_options o = {.fs = simfs_fs(disk),
				  .segment_min = 16384,
				  .segment_max = 65536,
				  .create = true};
	struct mirror_options m = {.prefixes = prefixes,
				   .nprefixes = nprefixes,
				   .events = {on_wake, on_log, NULL}};

	CHECK_INT(search_new(&engine, &(struct search_options){.eager = true}),
		  0);
	o.secondary = engine;
	CHECK_INT(mirror_open_store(&copy, "", &o, &m.events), 0);
	queue = search_queue_new();
	CHECK(queue != NULL);
	search_queue_set_store(queue, copy);
	m.store = copy;
	CHECK_INT(mirror_new(&mirror, &upstream, &m), 0);
}

static void close_mirror(void)
{
	coord_free(mirror);
	search_queue_free(queue);
	CHECK_INT(store_close(copy), 0);
	search_free(engine);
}

static void open_upstream(void)
{
	struct store_options o = {
		.now_ms = upstream_now, .log_keep = FILE_MAX, .create = true};

	upstream_disk = simfs_new(FILE_MAX);
	CHECK(upstream_disk != NULL);
	o.fs = simfs_fs(upstream_disk);
	CHECK_INT(store_open(&s, "/db", &o), 0);
	position = 0;
}

static void close_upstream(void)
{
	CHECK_INT(store_close(s), 0);
	simfs_free(upstream_disk);
}

static void begin(void)
{
	is_held = is_broken = false;
	upstream_skew_ms = pings = builds = 0;
	ticked_ms = clock_monotonic_ms();
	open_upstream();
	disk = simfs_new(FILE_MAX);
	CHECK(disk != NULL);
	open_mirror(NULL, 0);
}

static void end(void)
{
	close_mirror();
	simfs_free(disk);
	close_upstream();
}

/* One iteration. Its tick is late enough for every retry. */
static void turn(void)
{
	struct search_job *job;

	if (subscriber.wake != NULL)
		subscriber.wake(subscriber.arg);
	coord_resume(mirror);
	coord_flushed(mirror, store_sync(copy));
	(void)store_maintain(copy);
	(void)search_queue_admit(queue);
	while ((job = search_queue_next(queue)) != NULL) {
		search_job_run(job);
		search_job_end(job);
	}
	coord_tick(mirror, ticked_ms += HOUR_MS);
}

/* ---- searches ---- */

struct answer {
	bool is_done, stale;
	int code;
	enum cause cause;
	uint64_t total, lag, lag_ms;
	size_t nhits;
	char text[ERR_TEXT_MAX]; /* "key=value[snippet] ...", or the error */
};

static void describe(struct buf *out, const struct search_hit *hit)
{
	buf_printf(out, "%s%.*s", out->len != 0 ? " " : "", (int)hit->key.len,
		   hit->key.data);
	if (hit->text != NULL && hit->text->value.data != NULL)
		buf_printf(out, "=%.*s", (int)hit->text->value.len,
			   hit->text->value.data);
	if (hit->text != NULL && hit->text->snippet.data != NULL)
		buf_printf(out, "[%.*s]", (int)hit->text->snippet.len,
			   hit->text->snippet.data);
}

static void on_reply(void *arg, const struct request *req,
		     const struct reply *reply)
{
	struct answer *a = arg;
	struct buf text = {0};

	(void)req;
	*a = (struct answer){.is_done = true,
			     .stale = reply->stale,
			     .code = reply->code,
			     .cause = reply->cause,
			     .total = reply->count,
			     .lag = reply->lag,
			     .lag_ms = reply->lag_ms,
			     .nhits = reply->nhits};
	for (size_t i = 0; i < reply->nhits; i++)
		describe(&text, &reply->hits[i]);
	buf_append_char(&text, '\0');
	snprintf(a->text, sizeof(a->text), "%s",
		 reply->code != 0 ? reply->message : text.data);
	buf_release(&text);
}

static void submit(struct answer *a, struct search_query query, bool stale_ok)
{
	struct request req = {.op = OP_SEARCH_FULL_TEXT,
			      .search = &query,
			      .stale_ok = stale_ok};

	*a = (struct answer){0};
	coord_submit(mirror, &req, on_reply, a);
}

static void await(const struct answer *a)
{
	uint64_t deadline = clock_monotonic_ms() + 60000;

	while (!a->is_done) {
		CHECK(clock_monotonic_ms() < deadline);
		turn();
	}
}

static const struct answer *ask(struct search_query query, bool stale_ok)
{
	static struct answer a;

	submit(&a, query, stale_ok);
	await(&a);
	return &a;
}

static struct search_query words(const char *text, uint64_t limit)
{
	return (struct search_query){.text = slice_str(text), .limit = limit};
}

static const char *find(const char *text)
{
	return ask(words(text, UINT64_MAX), false)->text;
}

/* Brings the copy up to date, and then lets no change reach it. */
static void hold(void)
{
	CHECK_INT(ask(words("", 0), false)->code, 0);
	is_held = true;
}

/* ---- tests ---- */

static void a_search_waits_for_the_writes_before_it(void)
{
	struct answer a;
	unsigned before;

	begin();
	put("a", "apple");
	hold();
	put("b", "apple");
	before = pings;
	submit(&a, words("apple", 10), false);
	while (pings == before)
		turn();
	for (unsigned i = 0; i < 20; i++)
		turn();
	CHECK(!a.is_done);
	is_held = false;
	await(&a);
	CHECK_STR(a.text, "a b");
	CHECK(!a.stale);
	end();
}

static void searches_that_arrive_together_share_one_ping(void)
{
	static struct answer all[300];

	begin();
	put("a", "apple");
	for (size_t i = 0; i < 300; i++)
		submit(&all[i], words("apple", 10), false);
	for (size_t i = 0; i < 300; i++) {
		await(&all[i]);
		CHECK_STR(all[i].text, "a");
	}
	CHECK_INT(pings, 1);
	end();
}

static void a_stale_search_drops_what_is_deleted_expired_or_overwritten(void)
{
	struct search_query q = words("apple", 10);
	const struct answer *a;

	begin();
	put("deleted", "apple");
	put("overwritten", "apple one");
	put("rewritten", "apple");
	change((struct change){.key = slice_str("expired"),
			       .value = slice_str("apple"),
			       .expires_ms = clock_wall_ms() + HOUR_MS});
	hold();
	drop("deleted");
	put("overwritten", "apple two");
	put("rewritten", "apple");
	upstream_skew_ms = 2 * HOUR_MS;
	a = ask(q, true);
	CHECK_STR(a->text, "rewritten");
	CHECK_INT(a->total, 1);
	CHECK(a->stale);
	q.snippets = true;
	CHECK_STR(ask(q, true)->text, "rewritten[apple]");
	q.values = true;
	CHECK_STR(ask(q, true)->text, "rewritten=apple[apple]");
	end();
}

static void dropped_hits_are_replaced_up_to_the_limit(void)
{
	const struct answer *a;

	begin();
	put_many(0, 900, "apple");
	hold();
	put_many(1, 600, NULL);
	a = ask(words("apple", 3), true);
	CHECK_STR(a->text, "k000 k600 k601");
	CHECK_INT(a->total, 301);
	CHECK_INT(ask(words("apple", UINT64_MAX), true)->nhits, 301);
	put_many(600, 900, NULL);
	CHECK_STR(ask(words("apple", 3), true)->text, "k000");
	end();
}

static void write_during_the_search(void)
{
	drop("a");
	put("b", "apple two");
}

static void a_key_that_is_overwritten_during_a_search_is_still_found(void)
{
	struct search_query q = words("apple", 10);

	begin();
	put("a", "apple one");
	put("b", "apple one");
	q.values = true;
	before_lookup = write_during_the_search;
	CHECK_STR(ask(q, false)->text, "b=apple one");
	CHECK_STR(ask(q, false)->text, "b=apple two");
	end();
}

static void a_stale_reply_reports_the_measured_lag(void)
{
	struct answer waiting;
	unsigned before;

	begin();
	is_held = true;
	CHECK(ask(words("apple", 1), true)->lag_ms == UINT64_MAX);
	is_held = false;
	hold();
	CHECK_INT(ask(words("apple", 1), true)->lag_ms, 0);
	put_many(0, 7, "apple");
	before = pings;
	submit(&waiting, words("apple", 1), false);
	while (pings == before)
		turn();
	CHECK_INT(ask(words("apple", 1), true)->lag, 7);
	is_held = false;
	await(&waiting);
	CHECK_INT(ask(words("apple", 1), true)->lag, 0);
	end();
}

static void a_broken_stream_fails_searches_and_resumes_at_its_cursor(void)
{
	begin();
	put("a", "apple");
	CHECK_STR(find("apple"), "a");
	is_broken = true;
	put("b", "apple");
	CHECK_STR(find("apple"),
		  "the search index cannot be updated: the stream is broken");
	is_broken = false;
	turn();
	turn();
	CHECK_STR(find("apple"), "a b");
	CHECK_INT(builds, 1);
	end();
}

static void a_restart_resumes_and_other_prefixes_rebuild(void)
{
	static const char *const prefixes[] = {"doc:", "dog:"};

	begin();
	put("doc:1", "apple");
	put("door", "apple");
	CHECK_STR(find("apple"), "doc:1 door");
	close_mirror();
	put("dog:1", "apple");
	open_mirror(NULL, 0);
	CHECK_STR(find("apple"), "doc:1 door dog:1");
	CHECK_INT(builds, 1);
	close_mirror();
	open_mirror(prefixes, 2);
	CHECK_STR(find("apple"), "doc:1 dog:1");
	close_mirror();
	open_mirror(prefixes, 1);
	CHECK_STR(find("apple"), "doc:1");
	CHECK_INT(builds, 3);
	end();
}

static void a_copy_of_another_store_is_replaced(void)
{
	begin();
	put_many(0, 50, "apple");
	hold();
	is_held = false;
	close_mirror();
	close_upstream();
	open_upstream();
	put("new", "apple");
	open_mirror(NULL, 0);
	CHECK_INT(ask(words("apple", 0), false)->total, 1);
	end();
}

static void a_full_disk_loses_no_change(void)
{
	char value[2000];

	snprintf(value, sizeof(value), "apple %1900s", "");
	begin();
	put("a", "pear");
	CHECK_STR(find("pear"), "a");
	simfs_limit(disk, 1);
	put_many(0, 500, value);
	CHECK_INT(ask(words("apple", 0), false)->code, KV_EUNAVAILABLE);
	simfs_limit(disk, UINT64_MAX);
	while (ask(words("apple", 0), false)->code == KV_EUNAVAILABLE)
		continue;
	CHECK_INT(ask(words("apple", 0), false)->total, 500);
	CHECK_INT(builds, 1);
	end();
}

/* By that cause, a client knows to ask for smaller pages. */
static void a_reply_over_the_limit_is_refused_with_its_cause(void)
{
	static char value[4096] = "apple";
	struct search_query query = words("apple", 1);
	const struct request req = {.op = OP_SEARCH_FULL_TEXT,
				    .search = &query,
				    .reply_max = sizeof(value) / 2};
	struct answer a = {};

	begin();
	memset(value + strlen(value), ' ', sizeof(value) - sizeof("apple"));
	put("a", value);
	query.values = true;
	coord_submit(mirror, &req, on_reply, &a);
	await(&a);
	CHECK_INT(a.code, KV_ETOOBIG);
	CHECK_INT(a.cause, CAUSE_REPLY_LIMIT);
	end();
}

static void waiting_searches_fail_when_the_server_stops(void)
{
	struct answer current, stale;

	begin();
	put("a", "apple");
	submit(&current, words("apple", 1), false);
	submit(&stale, words("apple", 1), true);
	coord_resume(mirror);
	end();
	CHECK_STR(current.text, "the server is stopping");
	CHECK_STR(stale.text, "the server is stopping");
}

TEST_MAIN(T(a_search_waits_for_the_writes_before_it),
	  T(searches_that_arrive_together_share_one_ping),
	  T(a_stale_search_drops_what_is_deleted_expired_or_overwritten),
	  T(dropped_hits_are_replaced_up_to_the_limit),
	  T(a_key_that_is_overwritten_during_a_search_is_still_found),
	  T(a_stale_reply_reports_the_measured_lag),
	  T(a_broken_stream_fails_searches_and_resumes_at_its_cursor),
	  T(a_restart_resumes_and_other_prefixes_rebuild),
	  T(a_copy_of_another_store_is_replaced),
	  T(a_full_disk_loses_no_change),
	  T(a_reply_over_the_limit_is_refused_with_its_cause),
	  T(waiting_searches_fail_when_the_server_stops))
