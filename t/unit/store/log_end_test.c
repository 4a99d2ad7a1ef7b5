/*
 * log_end_test.c - readers of a log whose newest segments were compacted.
 */
#include "check/simfs/simfs.h"
#include "store/feed.h"
#include "store/follow.h"
#include "store/log/chain.h"
#include "store_ask.h"
#include "test.h"

static void write_value(const char *key, size_t len)
{
	static const char zeros[12000];
	struct change c = {.key = slice_str(key),
			   .value = slice_of(zeros, len)};
	struct request req = {.op = OP_SET, .changes = &c, .nchanges = 1};

	CHECK_INT(execute(&req).code, 0);
	CHECK_INT(store_sync(s), 0);
}

/* Returns the version at which the feed is current, and advances the cursor. */
static uint64_t read_feed(char cursor[FEED_CURSOR_MAX])
{
	struct store_feed *feed = NULL;
	struct feed_header h = {0};
	struct buf chunk = {0};

	CHECK_INT(feed_open(&feed, s, 0, slice_str(cursor)), 0);
	for (bool more = true; more; buf_clear(&chunk)) {
		CHECK_INT(feed_step(feed, s, &chunk, &more), 0);
		feed_header_decode(chunk.data, &h);
	}
	CHECK(h.flags & FEED_CURRENT);
	feed_cursor(&h.at, cursor);
	feed_close(feed, s);
	buf_release(&chunk);
	return h.at.version;
}

static size_t count_change(void *counts, const struct reply *reply)
{
	((unsigned *)counts)[reply->change]++;
	return 1;
}

static void a_reader_notices_that_the_end_of_the_log_is_gone(void)
{
	struct simfs *disk = simfs_new(0);
	struct store_options o = {.fs = simfs_fs(disk),
				  .segment_min = 16384,
				  .segment_max = 16384,
				  .create = true};
	unsigned counts[KV_CHANGE_DAMAGED + 1] = {0};
	char cursor[FEED_CURSOR_MAX] = "";
	struct follow f;

	CHECK_INT(store_open(&s, "store", &o), 0);
	write_value("old", 12000);
	CHECK_INT(read_feed(cursor), 1);
	for (unsigned i = 0; i < 44; i++)
		write_value("new", 1000);
	/* What a failed sync does. */
	s->segs.active->failed = true;
	segment_set_full(s->segs.active);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_open(&s, "store", &o), 0);
	CHECK_INT(chain_newest(s)->header.base_version, 0);

	CHECK_INT(read_feed(cursor), 45);
	CHECK_INT(follow_begin(s, &f, 0, slice_str(""), slice_str("1")), 0);
	for (unsigned i = 0; i < 10; i++) {
		struct follow_step step = {.max = 1u << 20,
					   .value_max = SIZE_MAX,
					   .fn = count_change,
					   .arg = counts};

		CHECK_INT(follow_step(s, &f, &step), 0);
	}
	CHECK_INT(counts[KV_CHANGE_RESET], 1);
	CHECK_INT(counts[KV_CHANGE_SET], 2);
	CHECK_INT(f.version, 45);
	follow_end(&f);
	CHECK_INT(store_close(s), 0);
	simfs_free(disk);
}

TEST_MAIN(T(a_reader_notices_that_the_end_of_the_log_is_gone))
