/*
 * stream_test.c - change streams that a Ceph cluster produces only by chance:
 * wrong clocks, repeated commits and interrupted listings.
 */
#include "backup/stream.h"
#include "backup_model.h"

#include <inttypes.h>

#define ORIGIN 0xabu
#define AT(seconds) (START_MS + UINT64_C(1000) * (seconds))

static struct recorder recorder;
static struct stream stream;

static void begin(void)
{
	archive_disk = simfs_new(16u << 20);
	use_archive(archive_disk);
	CHECK_INT(archive_create(&archive), 0);
	CHECK_INT(recorder_init(&recorder, &archive), 0);
	stream = (struct stream){
		.recorder = &recorder, .id = 1, .at.stamp = ORIGIN};
	now_ms = START_MS;
	warnings = 0;
}

static void end(void)
{
	CHECK_INT(warnings, 0);
	recorder_drop(&recorder);
	archive_release(&archive);
	simfs_free(archive_disk);
}

/* `text` is "KEY=VALUE", "KEY" for a deletion or "" for a reset. With a final
 * dot the change has a cursor. */
static void receive(uint64_t position, const char *text, uint64_t committed_ms)
{
	size_t key_len = strcspn(text, "=."), len = strcspn(text, ".");
	struct item item = {.key = slice_of(text, key_len)};
	struct reply change = {
		.op = OP_FOLLOW, .items = &item, .nitems = len != 0};
	struct recorder_step step;
	char cursor[40];

	change.version = position;
	change.committed_ms = committed_ms;
	change.change = len == 0 ? KV_CHANGE_RESET : KV_CHANGE_DELETE;
	if (key_len < len) {
		change.change = KV_CHANGE_SET;
		item.value = slice_of(text + key_len + 1, len - key_len - 1);
	}
	snprintf(cursor, sizeof(cursor), "%" PRIu64 ".%016x", position, ORIGIN);
	change.cursor = slice_str(text[len] == '.' ? cursor : "");
	CHECK_INT(stream_take(&stream, &change, now_ms, &step), 0);
	CHECK_INT(recorder_take(&recorder, &step), 0);
	if (recorder_is_full(&recorder))
		CHECK_INT(recorder_seal(&recorder, 0, 0), 0);
}

static int append_entry(void *out, const struct entry *e)
{
	buf_append_slice(out, e->key);
	buf_append_slice(out, e->value);
	return 0;
}

static bool state_is(struct moment at, const char *expected)
{
	struct merger m = archive_merger(&archive, ".");
	struct buf found = {0};
	struct timeline t;
	struct point p;
	bool same;

	CHECK_INT(archive_list_some(&archive), 0);
	CHECK_INT(timeline_read(&t, &archive), 0);
	CHECK_INT(timeline_find(&t, &archive, at, &p), 0);
	CHECK_INT(timeline_merge(&archive, &p, &m), 0);
	CHECK_INT(merger_run(&m, append_entry, &found), 0);
	same = slice_eq(buf_slice(&found), slice_str(expected));
	buf_release(&found);
	merger_release(&m);
	timeline_release(&t);
	return same;
}

static struct moment second(unsigned n)
{
	return (struct moment){.kind = MOMENT_TIME, .value = AT(n) / 1000};
}

static const struct moment latest = {.kind = MOMENT_LATEST};

static void a_base_is_the_state_at_the_end_of_its_listing(void)
{
	begin();
	archive.sort_bytes = 1; /* each change is a run */
	receive(7, "", 0);
	receive(7, "lost=1", 0);
	receive(8, "", 0);
	receive(9, "a=1", 0);
	receive(8, "a=2", 0);
	receive(9, "b=1", 0);
	receive(9, "b", 0);
	now_ms = AT(60);
	receive(10, "c=1.", 0);
	CHECK_INT(recorder.last.first, AT(60) / 1000);
	CHECK(state_is(second(60), "a2c1"));
	end();
}

static void commit_times_rise_and_are_not_in_the_future(void)
{
	begin();
	receive(1, "", 0);
	receive(1, "k=1.", 0);
	now_ms = AT(20);
	receive(2, "k=2.", AT(10));
	receive(3, "k=3.", START_MS / 2);
	receive(4, "k=4.", 2 * START_MS);
	now_ms = AT(40);
	receive(5, "k=5.", AT(30));
	CHECK_INT(recorder_seal(&recorder, now_ms, 0), 0);
	CHECK(state_is(second(9), "k1"));
	CHECK(state_is(second(10), "k3"));
	CHECK(state_is(second(29), "k4"));
	CHECK(state_is(second(30), "k5"));
	end();
}

static void part_of_a_commit_counts_only_when_it_is_repeated_whole(void)
{
	begin();
	receive(1, "", 0);
	receive(1, "a=1.", 0);
	receive(2, "b=1.", now_ms);
	receive(3, "a=2", now_ms);
	CHECK_INT(recorder_seal(&recorder, 0, 0), 0);
	CHECK(state_is(latest, "a1b1"));
	receive(3, "a=2", now_ms);
	receive(3, "b=2.", now_ms);
	CHECK_INT(recorder_seal(&recorder, 0, 0), 0);
	CHECK(state_is(latest, "a2b2"));
	end();
}

TEST_MAIN(T(a_base_is_the_state_at_the_end_of_its_listing),
	  T(commit_times_rise_and_are_not_in_the_future),
	  T(part_of_a_commit_counts_only_when_it_is_repeated_whole))
