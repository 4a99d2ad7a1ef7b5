/*
 * A store that is only ever opened on demand compacts itself, and is scanned,
 * counted and pruned without loading its keys.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <errno.h>
#include <stdcountof.h>

#define SEGMENT_MIN 8192u
#define SEGMENT_MAX ((uint64_t)64 * SEGMENT_MIN)
#define LARGE 9000u /* does not fit in the smallest segment */
#define VISITS 510u

static struct simfs *sim;
static uint64_t compacted; /* bytes, by all visits */

enum role { SERVER, WRITER, READER };

static void open_as(enum role role)
{
	struct store_options options = {
		.fs = simfs_fs(sim),
		.segment_min = SEGMENT_MIN,
		.segment_max = SEGMENT_MAX,
		.create = role != READER,
		.role = role == READER	 ? STORE_READER
			: role == SERVER ? STORE_SERVER
					 : STORE_WRITER,
	};

	CHECK_INT(store_open(&s, "db", &options), 0);
}

static void begin(void)
{
	simfs_free(sim);
	sim = simfs_new(0);
	compacted = 0;
}

static void leave(void)
{
	CHECK_INT(store_maintain(s), 0);
	compacted += s->stats.compacted_bytes;
	CHECK_INT(store_close(s), 0);
}

static char *name_of(unsigned i, char name[16])
{
	snprintf(name, 16, "key%07u", i);
	return name;
}

static const char *large_value(unsigned number)
{
	static char value[LARGE + 1];

	snprintf(value, sizeof(value), "%*u", (int)LARGE, number);
	return value;
}

static void visit(unsigned key, const char *value)
{
	char name[16];

	open_as(WRITER);
	if (value != NULL)
		CHECK_INT(set(name_of(key, name), value), 0);
	else
		CHECK_INT(del(name_of(key, name)), 1);
	CHECK_INT(store_maintain(s), 0);
	CHECK(s->demand != NULL && keydir_count(&s->keys) <= 1);
	leave();
}

static unsigned count_segments(void)
{
	unsigned n = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		n++;
	return n;
}

static void overwriting_a_large_value_leaves_little_garbage(void)
{
	begin();
	for (unsigned i = 0; i < VISITS; i++) {
		visit(0, large_value(i));
		open_as(READER);
		CHECK(count_segments() <= 10);
		CHECK(has("key0000000", large_value(i)));
		CHECK_INT(store_close(s), 0);
	}
	CHECK(compacted <= (uint64_t)VISITS * LARGE);
}

static void many_large_values_are_merged_and_reclaimed(void)
{
	char name[16];

	begin();
	for (unsigned i = 0; i < VISITS; i++)
		visit(i, large_value(i));
	CHECK(compacted <= (uint64_t)3 * VISITS * LARGE);
	open_as(SERVER);
	CHECK(count_segments() <= VISITS / 10);
	for (unsigned i = 0; i < VISITS; i++)
		CHECK(has(name_of(i, name), large_value(i)));
	CHECK_INT(store_close(s), 0);
	/* Deletions write little, and still make compaction due. */
	for (unsigned i = 0; i < VISITS; i++)
		if (i % 10 != 0)
			visit(i, NULL);
	open_as(SERVER);
	CHECK(segments_used_bytes(&s->segs) <= (uint64_t)VISITS * LARGE / 3);
	for (unsigned i = 0; i < VISITS; i++)
		CHECK(i % 10 != 0 ? missing(name_of(i, name))
				  : has(name_of(i, name), large_value(i)));
	CHECK_INT(store_close(s), 0);
}

static void a_program_that_keeps_writing_compacts_before_it_ends(void)
{
	struct store_task *task;

	begin();
	open_as(WRITER);
	for (unsigned i = 0; i < VISITS; i++) {
		CHECK_INT(set("key", large_value(i)), 0);
		CHECK_INT(store_sync(s), 0);
		while ((task = store_task_begin(s)) != NULL) {
			store_task_run(task);
			CHECK_INT(store_task_end(s, task), 0);
		}
		CHECK(segments_used_bytes(&s->segs) <= 2 * SEGMENT_MAX);
	}
	leave();
}

/* Keys 0 to 11 in a segment each; then the even ones are deleted, and key 1 is
 * overwritten. Nothing has been compacted. */
static void leave_garbage(void)
{
	char name[16];

	begin();
	open_as(WRITER);
	for (unsigned i = 0; i < 12; i++)
		CHECK_INT(set(name_of(i, name), large_value(i)), 0);
	for (unsigned i = 0; i < 12; i += 2)
		CHECK_INT(del(name_of(i, name)), 1);
	CHECK_INT(set(name_of(1, name), large_value(100)), 0);
	CHECK_INT(store_close(s), 0);
}

static void check_survivors(void)
{
	char name[16];

	for (unsigned i = 0; i < 12; i++)
		CHECK(i % 2 == 0 ? missing(name_of(i, name))
				 : has(name_of(i, name),
				       large_value(i == 1 ? 100 : i)));
}

static unsigned choose_at_random(void *state, const struct simfs_piece *piece)
{
	return (unsigned)random_below(state, piece->versions);
}

/* False: maintenance ended before the fault. */
static bool maintain_with(const struct simfs *start, struct simfs_fault fault)
{
	struct simfs *used = sim = simfs_clone(start);
	uint64_t state = fault.nth;
	bool fired;

	open_as(WRITER);
	simfs_inject(sim, &fault);
	(void)store_maintain(s);
	fired = simfs_fired(sim) != 0;
	CHECK(fired || s->stats.released_segments >= 8);
	simfs_clear_faults(sim);
	if (fault.kind == SIMFS_FAIL)
		check_survivors();
	(void)store_close(s);
	for (unsigned i = 0; i < 4; i++) {
		sim = simfs_power_cycle(used, choose_at_random, &state);
		open_as(i % 2 == 0 ? SERVER : READER);
		check_survivors();
		CHECK_INT(store_close(s), 0);
		simfs_free(sim);
	}
	simfs_free(used);
	sim = NULL;
	return fired;
}

static void compaction_survives_a_power_cut_or_failure_at_any_operation(void)
{
	static const struct simfs_fault faults[] = {
		{.kind = SIMFS_CUT, .only = SIMFS_CHANGES},
		{.kind = SIMFS_FAIL, .error = EIO},
		{.kind = SIMFS_FAIL, .error = EMFILE},
	};
	struct simfs *start;

	leave_garbage();
	start = sim;
	for (size_t i = 0; i < countof(faults); i++) {
		struct simfs_fault fault = faults[i];

		for (fault.nth = 1; maintain_with(start, fault);)
			fault.nth++;
	}
	simfs_free(start);
}

#define KEYS 120000u
#define BATCH 2000u

static uint64_t change_batch(enum op op, unsigned first, unsigned step)
{
	static struct change changes[BATCH];
	static char names[BATCH][16];
	struct reply reply;

	for (unsigned i = 0; i < BATCH; i++) {
		struct slice key =
			slice_str(name_of(first + i * step, names[i]));

		changes[i] = op == OP_BULK_SET
				     ? (struct change){.key = key, .value = key}
				     : (struct change){.kind = CHANGE_DELETE,
						       .key = key};
	}
	reply = execute(&(struct request){
		.op = op, .changes = changes, .nchanges = BATCH});
	CHECK_INT(reply.code, 0);
	CHECK_INT(store_sync(s), 0);
	return reply.count;
}

/* Each batch has keys from the whole range. */
static void fill(void)
{
	begin();
	open_as(SERVER);
	for (unsigned i = 0; i < KEYS / BATCH; i++)
		change_batch(OP_BULK_SET, i, KEYS / BATCH);
	CHECK_INT(del("key0000001"), 1);
	CHECK_INT(set_ttl("key0000002", slice_str("expired"), 1), 0);
	leave();
}

static void a_dump_loads_no_keys_and_prefetches_its_values(void)
{
	struct request req = {
		.op = OP_SCAN, .has_range = true, .reply_max = 100000};
	struct buf cursor = {0};
	unsigned next = 0;
	char name[16];

	fill();
	open_as(READER);
	simfs_evict(sim);
	do {
		struct reply reply;

		req.cursor = buf_slice(&cursor);
		reply = execute(&req);
		CHECK_INT(reply.code, 0);
		for (size_t i = 0; i < reply.nitems; i++) {
			CHECK(slice_eq(reply.items[i].value,
				       slice_str(name_of(next, name))));
			next += next == 0 ? 3 : 1;
		}
		buf_clear(&cursor);
		buf_append_slice(&cursor, reply.cursor);
	} while (cursor.len != 0);
	CHECK_INT(next, KEYS);
	CHECK(simfs_reads(sim).faults * 4 < simfs_reads(sim).prefetched);
	CHECK_INT(count_all(), KEYS - 2);
	CHECK(s->demand != NULL && keydir_count(&s->keys) == 0);
	buf_release(&cursor);
	CHECK_INT(store_close(s), 0);
}

static void deleting_many_keys_loads_only_those(void)
{
	fill();
	open_as(WRITER);
	CHECK_INT(change_batch(OP_DELETE, 10, 1), BATCH);
	CHECK_INT(change_batch(OP_DELETE, 10 + BATCH / 2, 1), BATCH / 2);
	CHECK(missing("key0000010"));
	CHECK(has("key0000009", "key0000009"));
	CHECK_INT(count_all(), KEYS - 2 - BATCH * 3 / 2);
	CHECK(s->demand != NULL && keydir_count(&s->keys) <= BATCH);
	leave();
}

static void a_scan_keeps_its_snapshot_across_large_writes(void)
{
	struct request req = {.op = OP_SCAN,
			      .range.prefix = slice_str("key0001"),
			      .reply_max = 1000};
	struct buf cursor = {0};
	struct reply reply;
	size_t seen;

	fill();
	open_as(WRITER);
	reply = execute(&req);
	seen = reply.nitems;
	buf_append_slice(&cursor, reply.cursor);
	CHECK_INT(change_batch(OP_DELETE, 10, 1), BATCH);
	CHECK_INT(del("key0050000"), 1);
	change_batch(OP_BULK_SET, 1500, 1);
	CHECK(s->demand != NULL);
	req.cursor = buf_slice(&cursor);
	req.reply_max = 0;
	CHECK_INT(seen + execute(&req).nitems, 1000);
	buf_release(&cursor);
	leave();
}

static uint64_t delete_prefix(const char *prefix)
{
	struct reply reply = execute(&(struct request){
		.op = OP_DELETE,
		.range.prefix = slice_str(prefix),
		.has_range = true,
	});

	CHECK_INT(reply.code, 0);
	CHECK_INT(store_sync(s), 0);
	return reply.count;
}

static void deleting_a_prefix_loads_no_keys_and_frees_the_space(void)
{
	uint64_t before;

	fill();
	open_as(WRITER);
	before = segments_used_bytes(&s->segs);
	CHECK(has("key0000003", "key0000003"));
	CHECK_INT(delete_prefix("key01000"), 100);
	CHECK_INT(delete_prefix("key00"), 100000 - 2);
	CHECK(missing("key0000003") && missing("key0100003"));
	CHECK_INT(set("key0000004", "again"), 0);
	CHECK(s->demand != NULL && keydir_count(&s->keys) == 1);
	leave();
	open_as(SERVER);
	CHECK(segments_used_bytes(&s->segs) < before / 3);
	CHECK_INT(count_all(), KEYS - 100100 + 1);
	CHECK(has("key0000004", "again") && has("key0100100", "key0100100"));
	CHECK_INT(store_close(s), 0);
}

TEST_MAIN(T(overwriting_a_large_value_leaves_little_garbage),
	  T(many_large_values_are_merged_and_reclaimed),
	  T(a_program_that_keeps_writing_compacts_before_it_ends),
	  T_FULL(compaction_survives_a_power_cut_or_failure_at_any_operation),
	  T(a_dump_loads_no_keys_and_prefetches_its_values),
	  T(deleting_many_keys_loads_only_those),
	  T(a_scan_keeps_its_snapshot_across_large_writes),
	  T_FULL(deleting_a_prefix_loads_no_keys_and_frees_the_space))
