/*
 * search_job_test.c - searches that pause their requests, and run as jobs.
 */
#include "exec/fetch.h"
#include "exec/search_job.h"
#include "proto/json/json.h"
#include "search_store.h"
#include "store/log/store_log.h"

static struct search_queue *queue;

struct client {
	struct progress progress;
	struct search_query query;
	struct reply reply;
};

static void attach_queue(void)
{
	queue = search_queue_new();
	CHECK(queue != NULL);
	search_queue_set_store(queue, s);
}

static void catch_up(void)
{
	for (unsigned i = 0; store_search_lags(s, false); i++) {
		CHECK(i < 100);
		CHECK_INT(store_maintain(s), 0);
	}
}

static void begin_indexed(void)
{
	begin();
	three_documents();
	catch_up();
	attach_queue();
}

static void finish(void)
{
	CHECK(search_queue_is_empty(queue));
	search_queue_free(queue);
	end();
}

static struct client client_for(const char *words)
{
	return (struct client){
		.query = {.text = slice_str(words), .limit = 10000}};
}

static bool pauses(struct client *c)
{
	c->reply = execute(&(struct request){.op = OP_SEARCH_FULL_TEXT,
					     .search = &c->query,
					     .progress = &c->progress});
	return c->reply.stage == REPLY_PAUSED;
}

static void run_job(void)
{
	struct search_job *job = search_queue_next(queue);

	CHECK(job != NULL);
	search_job_run(job);
	search_job_end(job);
}

/* The request's last run. */
static uint64_t total_of(struct client *c)
{
	CHECK(progress_is_ready(&c->progress));
	CHECK(!pauses(c));
	CHECK_INT(c->reply.code, 0);
	progress_release(&c->progress);
	return c->reply.count;
}

static uint64_t total_after_restart(struct client *c)
{
	catch_up();
	CHECK(progress_is_ready(&c->progress));
	CHECK(pauses(c));
	run_job();
	return total_of(c);
}

static void a_search_sees_the_instant_when_it_began(void)
{
	char words[] = "python";
	struct client c = client_for(words);
	uint64_t seen;

	begin_indexed();
	CHECK_INT(set("doc4", "python"), 0);
	seen = store_appended(s);
	CHECK(pauses(&c));
	CHECK(!progress_is_ready(&c.progress));
	memset(words, 'x', strlen(words));
	CHECK_INT(set("doc5", "python"), 0);
	run_job();
	CHECK_INT(total_of(&c), 3);
	CHECK_INT(c.reply.after, seen);
	finish();
}

static void a_search_waits_for_the_index_and_reports_progress(void)
{
	struct client c = client_for("word");
	char key[16];

	begin_with(&(struct search_options){.backlog = 1024});
	for (unsigned i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set(key, "a word"), 0);
	}
	CHECK_INT(store_sync(s), 0);
	attach_queue();
	CHECK(pauses(&c));
	CHECK(c.progress.done != 0);
	CHECK(search_queue_lags(queue));
	CHECK(!search_queue_admit(queue));
	CHECK(!progress_is_ready(&c.progress));
	search_queue_tick(queue, 4096);
	CHECK(progress_is_ready(&c.progress));
	CHECK(pauses(&c));
	CHECK_INT(c.progress.done, 4096);
	CHECK(search_queue_next(queue) == NULL);
	catch_up();
	CHECK(search_queue_admit(queue));
	CHECK_INT(total_after_restart(&c), 2000);
	finish();
}

static void further_searches_wait_in_order_without_a_view(void)
{
	struct client c[SEARCH_SLOTS + 2];
	struct client *third = &c[SEARCH_SLOTS], *last = third + 1;

	begin_indexed();
	for (struct client *one = c; one <= last; one++) {
		*one = client_for("python");
		if (one != last)
			CHECK(pauses(one));
	}
	CHECK(!search_queue_admit(queue));
	for (unsigned i = 0; i < SEARCH_SLOTS; i++)
		run_job();
	CHECK(pauses(last));
	CHECK(search_queue_next(queue) == NULL);
	CHECK_INT(del("doc1"), 1);
	CHECK(search_queue_admit(queue));
	for (unsigned i = 0; i < SEARCH_SLOTS; i++)
		CHECK_INT(total_of(&c[i]), 2);
	CHECK_INT(total_after_restart(third), 1);
	CHECK_INT(total_after_restart(last), 1);
	finish();
}

static void a_request_that_does_not_return_loses_its_slot(void)
{
	struct client c[SEARCH_SLOTS + 1], *last = &c[SEARCH_SLOTS];

	begin();
	three_documents();
	attach_queue();
	for (struct client *one = c; one <= last; one++) {
		*one = client_for("python");
		CHECK(pauses(one));
	}
	catch_up();
	CHECK(search_queue_admit(queue));
	CHECK(!search_queue_admit(queue));
	search_queue_tick(queue, 0);
	search_queue_tick(queue, 0);
	CHECK(search_queue_admit(queue));
	CHECK_INT(total_after_restart(last), 2);
	for (unsigned i = 0; i < SEARCH_SLOTS; i++)
		CHECK_INT(total_after_restart(&c[i]), 2);
	finish();
}

static void a_running_job_outlives_its_request(void)
{
	struct client c = client_for("python");
	struct search_job *job;

	begin_indexed();
	CHECK(pauses(&c));
	job = search_queue_next(queue);
	progress_release(&c.progress);
	CHECK(!search_queue_is_empty(queue));
	search_job_run(job);
	search_job_end(job);
	finish();
}

static void a_search_starts_over_in_a_new_store(void)
{
	struct client c = client_for("python");
	struct search_job *job;

	begin_indexed();
	CHECK(pauses(&c));
	job = search_queue_next(queue);
	search_queue_interrupt(queue);
	search_job_run(job);
	search_job_end(job);
	CHECK(pauses(&c));
	run_job();
	search_queue_set_store(queue, NULL);
	reopen();
	search_queue_set_store(queue, s);
	CHECK_INT(del("doc1"), 1);
	CHECK_INT(total_after_restart(&c), 1);
	finish();
}

static void a_closed_queue_refuses_and_its_requests_may_end_later(void)
{
	struct client c = client_for("python"), late = c;

	begin_indexed();
	CHECK(pauses(&c));
	CHECK(pauses(&late));
	search_queue_close(queue);
	CHECK(search_queue_next(queue) == NULL);
	CHECK(progress_is_ready(&c.progress));
	CHECK(!pauses(&c));
	CHECK_INT(c.reply.code, KV_EUNAVAILABLE);
	progress_release(&c.progress);
	search_queue_free(queue);
	end();
	progress_release(&late.progress);
}

static void begin_leading(void)
{
	struct store_options o = {.segment_min = 16384,
				  .segment_max = 65536,
				  .replicated = true,
				  .create = true};

	sim = simfs_new(64 << 20);
	CHECK_INT(search_new(&engine, &(struct search_options){0}), 0);
	o.fs = simfs_fs(sim);
	o.secondary = engine;
	CHECK_INT(store_open(&s, "/db", &o), 0);
	CHECK_INT(store_log_lead(s, 1), 0);
	three_documents();
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	catch_up();
	attach_queue();
}

static void a_write_that_was_rolled_back_is_not_revealed(void)
{
	struct client c = client_for("python");
	uint64_t lost;

	begin_leading();
	CHECK_INT(set("lost", "python"), 0);
	lost = store_appended(s);
	CHECK(pauses(&c));
	run_job();
	store_log_follow(s);
	CHECK_INT(store_log_truncate(s, lost), 0);
	CHECK_INT(total_after_restart(&c), 2);
	finish();
}

static void a_refused_write_is_not_revealed(void)
{
	static char value[65536];
	struct client c = client_for("python");

	begin_indexed();
	CHECK_INT(store_sync(s), 0);
	memset(value, ' ', sizeof(value) - 1);
	CHECK_INT(set("lost", memcpy(value, "python", 6)), 0);
	CHECK(pauses(&c));
	run_job();
	simfs_limit(sim, 1);
	CHECK_INT(store_sync(s), KV_EFULL);
	simfs_limit(sim, 64 << 20);
	CHECK_INT(total_after_restart(&c), 2);
	finish();
}

static void a_result_of_an_earlier_term_is_not_used(void)
{
	struct client c = client_for("python");

	begin_leading();
	CHECK(pauses(&c));
	run_job();
	store_log_follow(s);
	CHECK_INT(store_log_lead(s, 3), 0);
	CHECK_INT(del("doc1"), 1);
	CHECK_INT(total_after_restart(&c), 1);
	finish();
}

static void write_dot(struct buf *out, const struct search_hit *hit, bool first,
		      unsigned flags)
{
	(void)hit;
	buf_append_char(out, first ? (char)flags : '.');
}

static void many_hits_are_encoded_by_the_job(void)
{
	struct buf out = {0};
	const char *hits;
	struct client c = client_for("word");
	char key[16];

	begin_indexed();
	for (unsigned i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set(key, "word"), 0);
	}
	CHECK_INT(store_sync(s), 0);
	catch_up();
	c.query.encoder = (struct hit_encoder){write_dot, '!'};
	CHECK(pauses(&c));
	run_job();
	CHECK(!progress_is_ready(&c.progress));
	run_job();
	CHECK(!pauses(&c));
	CHECK_INT(c.reply.encoded_hits->len, 2000);
	CHECK(memcmp(c.reply.encoded_hits->data, "!..", 3) == 0);

	/* The reply takes them as they are, and another run does without. */
	hits = c.reply.encoded_hits->data;
	buf_append_str(&out, "an earlier reply");
	json_reply_write(&out, &c.reply, slice_str("7"), 0);
	CHECK(memchr(out.data, '!', out.len) == hits);
	buf_release(&out);
	CHECK(!pauses(&c));
	CHECK(c.reply.encoded_hits == NULL && c.reply.nhits == 2000);
	progress_release(&c.progress);
	finish();
}

static void damage_that_is_gone_before_the_reply_fails_no_search(void)
{
	struct client c = client_for("python");

	begin_indexed();
	CHECK_INT(set("doc4", "python, fragile"), 0);
	CHECK_INT(store_sync(s), 0);
	damage_text("fragile");
	for (unsigned i = 0; i < 2; i++) { /* the first run reports the key */
		CHECK(pauses(&c));
		run_job();
	}
	CHECK_INT(set("doc4", "python, intact"), 0);
	CHECK_INT(total_after_restart(&c), 3);
	finish();
}

static void write_value(struct buf *out, const struct search_hit *hit,
			bool first, unsigned flags)
{
	(void)first;
	(void)flags;
	buf_append_slice(out, hit->text->value);
}

static void damage_after_a_search_does_not_reach_its_reply(void)
{
	static char value[8000];

	memset(value, ' ', sizeof(value) - 1);
	value[0] = 'x';
	for (unsigned encodes = 0; encodes < 2; encodes++) {
		struct client c = client_for("x");
		unsigned damaged = 0;

		begin_indexed();
		CHECK_INT(set("z", "x, fragile"), 0);
		for (char key[] = "a"; *key < 'j'; (*key)++)
			CHECK_INT(set(key, value), 0);
		CHECK_INT(store_sync(s), 0);
		c.query.values = true;
		c.query.encoder.write = encodes ? write_value : NULL;
		CHECK(pauses(&c));
		run_job();
		damage_text("fragile");
		while (pauses(&c))
			run_job();
		for (size_t i = 0; i < c.reply.nhits; i++)
			damaged += c.reply.hits[i].text->damaged;
		CHECK(c.reply.code == KV_EDAMAGED || damaged == 1);
		progress_release(&c.progress);
		finish();
	}
}

TEST_MAIN(T(damage_after_a_search_does_not_reach_its_reply),
	  T(a_search_sees_the_instant_when_it_began),
	  T(a_search_waits_for_the_index_and_reports_progress),
	  T(further_searches_wait_in_order_without_a_view),
	  T(a_request_that_does_not_return_loses_its_slot),
	  T(a_running_job_outlives_its_request),
	  T(a_search_starts_over_in_a_new_store),
	  T(a_closed_queue_refuses_and_its_requests_may_end_later),
	  T(a_write_that_was_rolled_back_is_not_revealed),
	  T(a_refused_write_is_not_revealed),
	  T(a_result_of_an_earlier_term_is_not_used),
	  T(damage_that_is_gone_before_the_reply_fails_no_search),
	  T(many_hits_are_encoded_by_the_job))
