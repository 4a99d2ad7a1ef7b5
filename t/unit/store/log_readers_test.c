/*
 * log_readers_test.c - subscribers and backups, while the log changes under
 * them.
 */
#include "check/simfs/simfs.h"
#include "store/access/access.h"
#include "store/feed.h"
#include "store/follow.h"
#include "store_ask.h"
#include "test.h"
#include "txn/strings.h"

#include <errno.h>
#include <sys/param.h>
#include <xxhash.h>

#define SEGMENT 65536u
#define WRITES 400u
#define STRINGS 3u
#define LONGEST 60000u

static struct store_options options;
static uint64_t random_state;

static size_t draw(size_t below)
{
	random_state = XXH3_64bits(&random_state, sizeof(random_state));
	return random_state % below;
}

static void open_new(struct fs *fs, const char *dir, uint64_t segments_kept)
{
	options = (struct store_options){.fs = fs,
					 .create = true,
					 .segment_min = SEGMENT,
					 .segment_max = SEGMENT,
					 .log_keep = segments_kept * SEGMENT};
	CHECK_INT(store_open(&s, dir, &options), 0);
}

static void reopen(void)
{
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_open(&s, "/db", &options), 0);
}

struct string_write {
	struct txn_call call;
	struct slice key, bytes;
	size_t offset;
};

static int run_write(struct txn_call *call, struct txn *t, struct buf *out)
{
	const struct string_write *w = (void *)call;
	struct item old = {0};

	(void)out;
	(void)txn_get_string(t, w->key, &old);
	return txn_write_at(t, w->key, &old, w->offset, w->bytes);
}

/* The hash of the value after each write, and how far the subscriber is. */
static struct {
	uint64_t hashes[WRITES];
	size_t written, seen, resets;
	bool lists;
} model;

static size_t check_change(void *arg, const struct reply *r)
{
	(void)arg;
	if (r->change == KV_CHANGE_RESET) {
		model.resets++;
		model.seen = model.written;
		model.lists = true;
	} else if (r->change == KV_CHANGE_SET && !model.lists) {
		struct slice value = r->items->value;

		CHECK(model.seen < model.written);
		CHECK(XXH3_64bits(value.data, value.len) ==
		      model.hashes[model.seen++]);
	}
	model.lists &= r->cursor.len == 0;
	return 1;
}

static void catch_up(struct follow *f)
{
	struct follow_step step = {
		.fn = check_change, .max = 5, .value_max = SIZE_MAX};

	do
		CHECK_INT(follow_step(s, f, &step), 0);
	while (step.more || f->open);
	CHECK_INT(model.seen, model.written);
}

/* The first string only grows. */
static void write_at_random(size_t lengths[STRINGS])
{
	static char bytes[3000];
	size_t i = draw(STRINGS);
	const char key[] = {(char)('a' + i), '\0'};
	struct string_write w = {{.run = run_write},
				 slice_str(key),
				 slice_of(bytes, 1 + draw(sizeof(bytes))),
				 0};
	struct buf out = {0};
	struct request req = {.op = OP_COMMAND, .call = &w.call, .out = &out};
	struct slice value;

	if (lengths[i] > LONGEST || draw(60) == 0) {
		CHECK_INT(del(key), lengths[i] != 0);
		lengths[i] = 0;
	}
	memset(bytes, (int)draw(256), sizeof(bytes));
	w.offset = i == 0 ? lengths[i] : draw(LONGEST / 2);
	lengths[i] = MAX(lengths[i], w.offset + w.bytes.len);
	CHECK_INT(execute(&req).code, 0);
	value = get(key).items[0].value;
	model.hashes[model.written++] = XXH3_64bits(value.data, value.len);
	(void)store_expire_step(s, 1000);
	CHECK_INT(store_sync(s), 0);
}

/* Returns the number of resets. */
static size_t subscribe(uint64_t seed, uint64_t segments_kept, bool lags)
{
	struct simfs *sim = simfs_new(0);
	size_t lengths[STRINGS] = {0};
	struct follow f;

	memset(&model, 0, sizeof(model));
	random_state = seed;
	open_new(simfs_fs(sim), "/db", segments_kept);
	CHECK_INT(follow_begin(s, &f, 0, slice_str(""), slice_str("0")), 0);
	while (model.written < WRITES) {
		bool reads = draw(15) == 0;

		write_at_random(lengths);
		if (reads)
			catch_up(&f);
		if (reads || lags)
			CHECK_INT(store_maintain(s), 0);
	}
	catch_up(&f);
	follow_end(&f);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
	return model.resets;
}

static void a_subscriber_gets_every_value_within_the_history(void)
{
	for (uint64_t seed = 0; seed < 3; seed++)
		CHECK_INT(subscribe(seed, 1000, true), 0);
}

static void chunks_from_before_the_history_are_found(void)
{
	for (uint64_t seed = 0; seed < 3; seed++)
		CHECK_INT(subscribe(seed, 1, false), 0);
}

static void compaction_causes_resets_but_no_wrong_value(void)
{
	size_t resets = 0;

	for (uint64_t seed = 0; seed < 30; seed++)
		resets += subscribe(seed, 1 + seed % 4, true);
	CHECK(resets != 0);
}

static size_t count_damaged(void *damaged, const struct reply *r)
{
	*(size_t *)damaged += r->change == KV_CHANGE_DAMAGED;
	CHECK(r->change != KV_CHANGE_SET ||
	      slice_eq(r->items->value, slice_str("value")));
	return 1;
}

static void a_value_is_verified_in_the_step_that_reports_it(void)
{
	struct change changes[3];
	struct request req = {
		.op = OP_BULK_SET, .changes = changes, .nchanges = 3};
	size_t damaged = 0;
	struct follow_step step = {.fn = count_damaged,
				   .arg = &damaged,
				   .max = 1,
				   .value_max = SIZE_MAX};
	struct simfs *sim = simfs_new(0);
	struct segment *seg;
	struct follow f;
	const char *value;

	open_new(simfs_fs(sim), "/db", 1);
	for (size_t i = 0; i < 3; i++)
		changes[i] = (struct change){.key = slice_of(&"abc"[i], 1),
					     .value = slice_str("value")};
	CHECK_INT(execute(&req).code, 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(follow_begin(s, &f, 0, slice_str(""), slice_str("0")), 0);
	f.past_damage = true;
	CHECK_INT(follow_step(s, &f, &step), 0);
	seg = s->segs.active;
	value = memmem(seg->base + f.held, seg->durable - f.held, "value", 5);
	CHECK_INT(file_pwrite(seg->file, "X", 1, (uint64_t)(value - seg->base)),
		  0);
	CHECK_INT(file_sync(seg->file), 0);
	while (step.more)
		CHECK_INT(follow_step(s, &f, &step), 0);
	CHECK_INT(damaged, 1);
	follow_end(&f);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void a_store_that_could_not_note_readers_has_some(void)
{
	struct simfs *sim = simfs_new(0);

	open_new(simfs_fs(sim), "/db", 1);
	CHECK_INT(set("k", "v"), 0);
	reopen();
	CHECK(!store_has_readers(s));
	CHECK_INT(directory_unlink(s->fs, s->dir, STORE_SCRUB_FILE), 0);
	reopen();
	CHECK(store_has_readers(s));
	CHECK_INT(directory_replace(s->fs, s->dir, STORE_SCRUB_FILE, "", 0), 0);
	reopen();
	CHECK(store_has_readers(s));
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void remove_file(void *dir, const char *name)
{
	CHECK_INT(directory_unlink(fs_posix(), dir, name), 0);
}

/* It has more segments than idle descriptors. */
static void a_feed_reads_a_segment_that_is_being_removed(void)
{
	static const char filler[SEGMENT / 2];
	struct store_feed *feed;
	struct buf out = {0};
	const char *tmp = getenv("TMPDIR");
	char dir[PATH_MAX];

	snprintf(dir, sizeof(dir), "%s/kv-feed.XXXXXX", tmp ? tmp : "/tmp");
	CHECK(mkdtemp(dir) != NULL);
	open_new(NULL, dir, 1000);
	CHECK_INT(set("k", "the first value"), 0);
	for (unsigned i = 0; i < 40; i++) {
		CHECK_INT(set_ttl("k", slice_of(filler, sizeof(filler)), 0), 0);
		CHECK_INT(store_maintain(s), 0);
	}
	CHECK_INT(segment_unlink(s->fs, s->dir, 1), 0);
	CHECK_INT(file_pread(segments_numbered(&s->segs, 1)->file, &(char){0},
			     1, 0),
		  -ESTALE);
	CHECK_INT(feed_open(&feed, s, 0, slice_str("0.0.0.0")), 0);
	for (bool more = true; more;)
		CHECK_INT(feed_step(feed, s, &out, &more), 0);
	CHECK(memmem(out.data, out.len, "the first value", 15) != NULL);
	feed_close(feed, s);
	buf_release(&out);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(fs_list(fs_posix(), dir, remove_file, dir), 0);
	CHECK_INT(remove(dir), 0);
}

TEST_MAIN(T(a_subscriber_gets_every_value_within_the_history),
	  T(chunks_from_before_the_history_are_found),
	  T_FULL(compaction_causes_resets_but_no_wrong_value),
	  T(a_value_is_verified_in_the_step_that_reports_it),
	  T(a_store_that_could_not_note_readers_has_some),
	  T(a_feed_reads_a_segment_that_is_being_removed))
