/*
 * job_cost_test.c - the work of a program on a plain directory: the index
 * entries that it decodes, the records that it sorts, the bytes that it writes.
 */
#include "check/simfs/simfs.h"
#include "fs/ballast.h"
#include "segment/refs.h"
#include "store/demand/demand.h"
#include "store/write/front.h"
#include "store_ask.h"
#include "test.h"

#define SEGMENT_MIN ((uint64_t)8 << 10)
#define VALUE_MAX (300u << 10)

static struct simfs *sim;
static uint64_t decoded, sorts, written;

#define WRAP(type, name, ...)                      \
	typeof(name) __real_##name, __wrap_##name; \
	type __wrap_##name(__VA_ARGS__)

WRAP(bool, index_entry_take, struct index_coder *c, struct slice *in)
{
	decoded++;
	return __real_index_entry_take(c, in);
}

WRAP(int, refs_collect, struct refs *refs, const struct segment *seg,
     uint64_t from)
{
	sorts++;
	return __real_refs_collect(refs, seg, from);
}

static void count_write(void *arg, const struct simfs *fs,
			const struct simfs_step *step)
{
	(void)arg;
	(void)fs;
	written += step->op == SIMFS_PWRITE ? step->len : 0;
}

static void begin(void)
{
	simfs_free(sim);
	sim = simfs_new(0);
	simfs_watch(sim, count_write, NULL);
}

/* 0: segments of the default size. */
static void open_as(enum store_role role, uint64_t segment_min)
{
	struct store_options options = {.fs = simfs_fs(sim),
					.segment_min = segment_min,
					.create = role != STORE_READER,
					.role = role};

	CHECK_INT(store_open(&s, "db", &options), 0);
	decoded = sorts = written = 0;
}

/* Returns the bytes that it has compacted. */
static uint64_t leave(void)
{
	uint64_t compacted;

	CHECK_INT(store_maintain(s), 0);
	compacted = s->stats.compacted_bytes;
	CHECK_INT(store_close(s), 0);
	return compacted;
}

static char *name_of(unsigned i, char name[16])
{
	snprintf(name, 16, "key%07u", i);
	return name;
}

static void set_sized(unsigned key, size_t len)
{
	static const char value[VALUE_MAX];
	char name[16];

	CHECK_INT(set_ttl(name_of(key, name), slice_of(value, len), 0), 0);
	CHECK_INT(store_sync(s), 0);
}

static void fill(unsigned keys)
{
	char name[16];

	begin();
	open_as(STORE_SERVER, 0);
	for (unsigned i = 0; i < keys; i++)
		CHECK_INT(set(name_of(i, name), "v"), 0);
	(void)leave();
}

#define MANY_KEYS (DEMAND_LOAD_MAX + 10000)
#define LISTED (MANY_KEYS / 5)

static void deleting_a_fifth_takes_one_pass_and_loads_few_others(void)
{
	static struct change list[LISTED];
	static char names[LISTED][16];
	struct request req = {
		.op = OP_DELETE, .changes = list, .nchanges = LISTED};

	fill(MANY_KEYS);
	for (unsigned i = 0; i < LISTED; i++)
		list[i] = (struct change){
			.kind = CHANGE_DELETE,
			.key = slice_str(
				name_of(i * 7919 % LISTED * 5, names[i]))};
	open_as(STORE_WRITER, 0);
	CHECK_INT(del("key0000005"), 1);
	(void)leave();
	/* The pass must not undo the writes of its own program. */
	open_as(STORE_WRITER, 0);
	CHECK_INT(set("key0000015", "new"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(del("key0000010"), 1);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(execute(&req).count, LISTED - 2);
	CHECK(decoded < (uint64_t)3 * MANY_KEYS);
	CHECK(store_is_partial(s) && keydir_count(&s->keys) < LISTED / 10);
	CHECK_INT(store_sync(s), 0);
	CHECK(missing("key0000015") && has("key0000016", "v"));
	CHECK_INT(count_all(), MANY_KEYS - LISTED);
	(void)leave();
}

/* A range that ends in a numbered database cannot be streamed. */
static void deleting_a_large_range_loads_all_keys_in_one_pass(void)
{
	const struct request req = {
		.op = OP_DELETE,
		.range = {.prefix = slice_str("key00"),
			  .to = slice_str(DATABASE_PREFIX "01:")},
		.has_range = true};

	fill(MANY_KEYS);
	open_as(STORE_WRITER, 0);
	CHECK_INT(execute(&req).count, 100000);
	CHECK(!store_is_partial(s));
	(void)leave();
}

static void writing_a_new_key_sorts_nothing(void)
{
	begin();
	open_as(STORE_WRITER, 0);
	CHECK_INT(set("old", "1"), 0);
	(void)leave();
	open_as(STORE_WRITER, 0);
	CHECK_INT(set("new", "2"), 0);
	CHECK_INT(sorts, 0);
	CHECK_INT(store_sync(s), 0);
	CHECK(has("new", "2") && has("old", "1") && missing("ne"));
	(void)leave();
}

/* What so many programs write, for each byte of their values. */
static double write_each(unsigned programs, size_t len)
{
	uint64_t all = 0;

	begin();
	for (unsigned i = 0; i < programs; i++) {
		open_as(STORE_WRITER, 0);
		set_sized(i, len);
		(void)leave();
		all += i != 0 ? written : 0;
	}
	return (double)all / (double)((programs - 1) * len);
}

static void only_small_writes_get_zero_filled_segments(void)
{
	CHECK(write_each(10, 300 << 10) < 1.2);
	CHECK(write_each(60, 30 << 10) > 1.8);
}

static unsigned count_segments(void)
{
	unsigned n = 0;

	open_as(STORE_READER, SEGMENT_MIN);
	SEGMENTS_FOREACH (seg, &s->segs)
		n++;
	CHECK_INT(store_close(s), 0);
	return n;
}

static void a_small_write_does_not_copy_an_import(void)
{
	begin();
	open_as(STORE_SERVER, SEGMENT_MIN);
	for (unsigned i = 0; i < 12; i++)
		set_sized(i, 6 * SEGMENT_MIN);
	CHECK_INT(leave(), 0);
	CHECK(count_segments() >= 10);
	open_as(STORE_WRITER, SEGMENT_MIN);
	CHECK_INT(set("a", "1"), 0);
	CHECK_INT(leave(), 0);
}

/* Every program opens each segment. */
static void programs_leave_few_segments(void)
{
	for (size_t len = SEGMENT_MIN; len < 8 * SEGMENT_MIN;
	     len += 2 * SEGMENT_MIN) {
		begin();
		for (unsigned i = 0; i < 100; i++) {
			open_as(STORE_WRITER, SEGMENT_MIN);
			set_sized(i, len);
			(void)leave();
			CHECK(count_segments() <= 16);
		}
	}
}

static void a_segment_fits_large_records_unless_space_is_tight(void)
{
	uint64_t size, need;

	begin();
	open_as(STORE_SERVER, SEGMENT_MIN);
	set_sized(0, VALUE_MAX);
	size = store_segment_size(s, 0);
	need = size / 8 * 3;
	CHECK(need > SEGMENT_MIN && !s->space.tight);
	CHECK(store_segment_size(s, need) >= 2 * need);
	CHECK(store_segment_size(s, need) < size);
	CHECK_INT(store_segment_size(s, SEGMENT_MIN / 10 * 9), size);
	s->space.tight = true;
	CHECK_INT(store_segment_size(s, need), size);
	(void)leave();
}

/* Leaves the store open, with 3 MB in an active segment that has no index. */
static void write_unindexed(enum store_role role)
{
	begin();
	simfs_share(sim);
	open_as(role, 4 << 20);
	for (unsigned i = 0; i < 10; i++)
		set_sized(i, VALUE_MAX);
	s->space.resizes = true;
}

static void a_front_index_saves_ballast_until_the_next_write(void)
{
	struct front_job job;
	uint64_t unindexed;

	write_unindexed(STORE_WRITER);
	s->segs.active->index_bound = 3 << 20; /* as with long keys */
	unindexed = space_wants_ballast(s, false);
	CHECK(front_begin(s, &job, s->segs.active, s->segs.active->durable));
	front_run(s, &job);
	front_end(s, &job);
	CHECK(space_wants_ballast(s, false) < unindexed / 2);
	set_sized(0, 1);
	CHECK(space_wants_ballast(s, false) >= unindexed);
	(void)leave();
}

static void closing_does_not_enlarge_the_ballast(void)
{
	uint64_t before;

	write_unindexed(STORE_WRITER);
	before = ballast_size(simfs_fs(sim), "db");
	CHECK_INT(store_close(s), 0);
	CHECK_INT(ballast_size(simfs_fs(sim), "db"), before);
}

static void closing_keeps_a_ballast_of_the_right_size(void)
{
	begin();
	simfs_share(sim);
	open_as(STORE_WRITER, 0);
	set_sized(0, 1);
	s->space.resizes = true;
	(void)leave();
	CHECK(ballast_size(simfs_fs(sim), "db") > 0);
}

TEST_MAIN(T(deleting_a_fifth_takes_one_pass_and_loads_few_others),
	  T(deleting_a_large_range_loads_all_keys_in_one_pass),
	  T(writing_a_new_key_sorts_nothing),
	  T(only_small_writes_get_zero_filled_segments),
	  T(a_small_write_does_not_copy_an_import),
	  T(programs_leave_few_segments),
	  T(a_segment_fits_large_records_unless_space_is_tight),
	  T(a_front_index_saves_ballast_until_the_next_write),
	  T(closing_does_not_enlarge_the_ballast),
	  T(closing_keeps_a_ballast_of_the_right_size))
