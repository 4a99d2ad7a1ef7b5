/*
 * overlap_test.c - flushes that are under way at once. The power-cut tests draw
 * their orders at random; these are the ones that matter.
 */
#include "check/simfs/simfs.h"
#include "salvage/salvage.h"
#include "store/write/write.h"
#include "store_ask.h"
#include "test.h"

static struct simfs *sim;

static void open_store(void)
{
	const struct store_options options = {
		.fs = simfs_fs(sim), .create = true, .segment_min = 64 << 10};

	CHECK_INT(store_open(&s, "/d", &options), 0);
}

static void start(void)
{
	sim = simfs_new(0);
	open_store();
	CHECK_INT(set("first", "0"), 0);
	CHECK_INT(store_sync(s), 0);
}

static void stop(void)
{
	(void)store_close(s);
	simfs_free(sim);
}

/* Continues on `disk`, a state that the current one could be found in. */
static void restart_on(struct simfs *disk)
{
	stop();
	sim = disk;
	open_store();
	CHECK_INT(store_damaged(s), 0);
}

static void cut_power(void)
{
	restart_on(simfs_power_cycle(sim, NULL, NULL));
}

static struct store_flush *flush_key(const char *key)
{
	struct store_flush *job;

	CHECK_INT(set(key, key), 0);
	job = store_is_flushing(s) ? store_flush_overlap(s, 0)
				   : store_flush_begin(s);
	CHECK(job != NULL);
	return job;
}

static int complete(struct store_flush *job)
{
	store_flush_run(job);
	return store_flush_end(s, job);
}

static void fail_next(enum simfs_op op, int error)
{
	simfs_inject(sim, &(struct simfs_fault){.kind = SIMFS_FAIL,
						.only = SIMFS_ONLY(op),
						.nth = 1,
						.error = error});
}

static void flushes_take_effect_in_the_order_of_the_log(void)
{
	struct store_flush *a, *b, *c;
	uint64_t before;

	start();
	before = store_durable(s);
	a = flush_key("a");
	b = flush_key("b");
	c = flush_key("c");
	CHECK_INT(complete(c), 0);
	CHECK_INT(store_durable(s), before);
	CHECK_INT(complete(a), 0);
	CHECK_INT(store_durable(s), before + 1);
	CHECK_INT(complete(b), 0);
	CHECK_INT(store_durable(s), before + 3);
	CHECK(!store_is_flushing(s) && store_waiting(s) == 0);
	cut_power();
	CHECK(has("a", "a") && has("b", "b") && has("c", "c"));
	stop();
}

static void a_gap_ends_the_log_and_is_no_damage(void)
{
	struct store_flush *a;
	struct simfs *killed;

	start();
	a = flush_key("a");
	CHECK_INT(complete(flush_key("b")), 0);
	killed = simfs_clone(sim);
	CHECK_INT(complete(a), 0);
	restart_on(killed);
	/* It takes just the place of "a", so that "b" would follow it. */
	CHECK_INT(complete(flush_key("c")), 0);
	cut_power();
	CHECK(has("first", "0") && has("c", "c"));
	CHECK(missing("a") && missing("b"));
	stop();
}

static void expect_torn(void *arg, const char *line)
{
	(void)arg;
	CHECK(strstr(line, "never acknowledged") != NULL);
}

static void salvage_ends_the_log_at_a_gap_too(void)
{
	struct store_salvage_report report = {0};
	struct store_flush *a;
	struct simfs *killed;

	start();
	a = flush_key("a");
	CHECK_INT(complete(flush_key("first")), 0);
	killed = simfs_clone(sim);
	CHECK_INT(complete(a), 0);
	stop();
	sim = killed;
	CHECK_INT(store_salvage("/d", "/to", simfs_fs(sim), expect_torn, NULL,
				&report),
		  0);
	CHECK_INT(report.losses, 1);
	CHECK_INT(store_open(&s, "/to",
			     &(struct store_options){.fs = simfs_fs(sim)}),
		  0);
	CHECK(has("first", "0") && missing("a"));
	stop();
}

static void the_mark_covers_what_is_acknowledged(void)
{
	struct segment_seal mark;
	struct store_flush *a;

	start();
	a = flush_key("a");
	CHECK_INT(complete(flush_key("b")), 0);
	CHECK_INT(complete(a), 0);
	store_read_mark(s, &mark);
	CHECK_INT(mark.end, s->segs.active->tail);
	stop();
}

static void the_mark_reveals_a_lost_segment_after_a_power_cut(void)
{
	struct simfs *cut;
	struct store *other;

	start();
	segment_set_full(s->segs.active);
	CHECK_INT(complete(flush_key("a")), 0);
	cut = simfs_power_cycle(sim, NULL, NULL);
	CHECK_INT(fs_unlink(simfs_fs(cut), "/d/0000000000000002.log"), 0);
	CHECK_INT(store_open(&other, "/d",
			     &(struct store_options){.fs = simfs_fs(cut)}),
		  KV_EDAMAGED);
	simfs_free(cut);
	stop();
}

static void recovery_counts_each_record_once(void)
{
	struct store_flush *a, *b;

	start();
	a = flush_key("a");
	b = flush_key("b");
	CHECK_INT(complete(a), 0);
	CHECK_INT(complete(flush_key("c")), 0); /* it vouches for "a" only */
	CHECK_INT(complete(b), 0);
	cut_power();
	CHECK_INT(segments_numbered(&s->segs, 1)->records, 4);
	stop();
}

static void expect_moved(uint64_t durable)
{
	CHECK_INT(store_durable(s), durable);
	CHECK(segments_numbered(&s->segs, 1)->failed);
	CHECK_INT(store_sync(s), 0);
	cut_power();
	CHECK(has("a", "a") && has("b", "b"));
	stop();
}

static void a_failed_sync_fails_the_later_ones(void)
{
	struct store_flush *a, *b;

	start();
	a = flush_key("a");
	b = flush_key("b");
	fail_next(SIMFS_SYNC, EIO);
	CHECK_INT(complete(a), 0);
	CHECK_INT(set("c", "c"), 0);
	CHECK(store_flush_overlap(s, 0) == NULL);
	CHECK_INT(complete(b), 0);
	expect_moved(1);
}

static void a_failed_sync_spares_those_that_were_done(void)
{
	struct store_flush *a, *b;

	start();
	a = flush_key("a");
	b = flush_key("b");
	store_flush_run(a);
	fail_next(SIMFS_SYNC, EIO);
	CHECK_INT(complete(b), 0);
	CHECK_INT(store_flush_end(s, a), 0);
	expect_moved(2);
}

static void run_failing(void *job)
{
	fail_next(SIMFS_SYNC, EIO);
	store_flush_run(job);
}

static void a_later_sync_does_not_hide_the_loss_of_earlier_pages(void)
{
	struct store_flush *a, *b;

	start();
	a = flush_key("a");
	b = flush_key("b");
	simfs_before_sync(sim, run_failing, b);
	CHECK_INT(complete(a), 0);
	CHECK_INT(store_flush_end(s, b), 0);
	expect_moved(1);
}

/* Alone, it would be refused, and the next write would take its place. */
static void a_write_without_space_ends_the_file_if_others_follow(void)
{
	struct store_flush *a, *b;

	start();
	a = flush_key("a");
	b = flush_key("b");
	fail_next(SIMFS_PWRITE, ENOSPC);
	CHECK_INT(complete(a), 0);
	CHECK_INT(complete(b), 0);
	expect_moved(1);
}

static void a_store_that_fails_rolls_back_only_what_has_no_flush(void)
{
	struct store_flush *a, *b;

	start();
	a = flush_key("a");
	b = flush_key("b");
	CHECK_INT(set("c", "c"), 0);
	store_fail(s, KV_EIO, "in the background");
	CHECK_INT(store_appended(s), 3);
	CHECK_INT(complete(b), 0);
	CHECK_INT(complete(a), 0);
	CHECK_INT(store_durable(s), 3);
	CHECK(has("b", "b") && missing("c"));
	stop();
}

static void some_flushes_have_to_wait(void)
{
	struct store_flush *jobs[FLUSHES_MAX];

	start();
	for (unsigned i = 0; i < FLUSHES_MAX; i++)
		jobs[i] = flush_key("k");
	CHECK_INT(set("k", "one too many"), 0);
	CHECK(store_flush_overlap(s, 0) == NULL);
	CHECK_INT(complete(jobs[0]), 0);
	CHECK(store_flush_overlap(s, 1000) == NULL);
	store_drain_flushes(s);
	CHECK(store_flush_overlap(s, 0) == NULL);
	for (unsigned i = 1; i < FLUSHES_MAX; i++)
		CHECK_INT(complete(jobs[i]), 0);

	jobs[0] = flush_key("k");
	jobs[1] = flush_key("k");
	segment_set_full(s->segs.active);
	CHECK_INT(set("k", "in the next segment"), 0);
	CHECK(store_flush_overlap(s, 0) == NULL);
	CHECK_INT(complete(jobs[0]), 0);
	CHECK_INT(complete(jobs[1]), 0);
	jobs[0] = store_flush_begin(s);
	CHECK_INT(set("k", "before that has its name"), 0);
	CHECK(store_flush_overlap(s, 0) == NULL);
	CHECK_INT(complete(jobs[0]), 0);
	stop();
}

static void a_node_overlaps_its_flushes(void)
{
	struct store_flush *a, *b;

	sim = simfs_new(0);
	CHECK_INT(store_open(&s, "/d",
			     &(struct store_options){.fs = simfs_fs(sim),
						     .create = true,
						     .replicated = true}),
		  0);
	CHECK_INT(store_log_lead(s, 1), 0);
	CHECK_INT(complete(flush_key("first")), 0);
	a = flush_key("a");
	CHECK_INT(set("b", "b"), 0);
	b = store_flush_overlap(s, 0);
	CHECK(b != NULL);
	CHECK_INT(complete(b), 0);
	CHECK_INT(complete(a), 0);
	CHECK_INT(store_durable(s), store_appended(s));
	stop();
}

TEST_MAIN(T(flushes_take_effect_in_the_order_of_the_log),
	  T(a_gap_ends_the_log_and_is_no_damage),
	  T(salvage_ends_the_log_at_a_gap_too),
	  T(the_mark_covers_what_is_acknowledged),
	  T(the_mark_reveals_a_lost_segment_after_a_power_cut),
	  T(recovery_counts_each_record_once),
	  T(a_failed_sync_fails_the_later_ones),
	  T(a_failed_sync_spares_those_that_were_done),
	  T(a_later_sync_does_not_hide_the_loss_of_earlier_pages),
	  T(a_write_without_space_ends_the_file_if_others_follow),
	  T(a_store_that_fails_rolls_back_only_what_has_no_flush),
	  T(some_flushes_have_to_wait), T(a_node_overlaps_its_flushes))
