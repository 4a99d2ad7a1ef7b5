/*
 * beside_test.c - what an on-demand server does for the programs that read its
 * files: it indexes the active segment, and keeps the log that they ask for.
 */
#include "base/clock.h"
#include "store/store_internal.h"
#include "store/write/front.h"
#include "store_ask.h"
#include "test.h"

#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#define MIB (1u << 20)
#define IMPORT 250000u /* keys; see is_import() */

static char dir[64];
static uint64_t now_ms = 1800000000000;

static uint64_t read_clock(void *arg)
{
	(void)arg;
	return now_ms;
}

static void begin(uint64_t segment, uint64_t log_keep)
{
	const struct store_options o = {.now_ms = read_clock,
					.segment_min = segment,
					.segment_max = segment,
					.log_keep = log_keep,
					.company = FS_BESIDE,
					.create = true};

	snprintf(dir, sizeof(dir), "/dev/shm/kv-beside-XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
	CHECK_INT(store_open(&s, dir, &o), 0);
}

static struct store *snapshot(void)
{
	const struct store_options o = {.role = STORE_READER,
					.company = FS_BESIDE};
	struct store *reader;

	CHECK_INT(store_open(&reader, dir, &o), 0);
	return reader;
}

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *at)
{
	(void)st, (void)type, (void)at;
	return remove(path);
}

static void end_with_keys(uint64_t keys)
{
	struct store *server = s;

	s = snapshot();
	CHECK_INT(count_all(), keys);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_close(server), 0);
	CHECK_INT(nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
}

static void put(const char *key, size_t len)
{
	static const char value[MIB];

	CHECK_INT(set_ttl(key, slice_of(value, len), 0), 0);
	CHECK_INT(store_sync(s), 0);
}

/* ---- the index of the active segment ---- */

static bool is_indexed(void)
{
	const struct segment *seg = s->segs.active;

	return seg->front != NULL && segment_index_end(seg->front) == seg->tail;
}

/* `due_ms`: when the server may index again. */
static bool gets_indexed(uint64_t due_ms)
{
	s->work.front_ms = due_ms;
	CHECK_INT(store_maintain(s), 0);
	return is_indexed();
}

static void the_index_is_renewed_in_time_and_a_failure_keeps_the_old_one(void)
{
	const struct segment_index *old;
	char path[128];
	uint64_t before;

	begin(UINT64_C(8) * MIB, 0);
	put("a", MIB);
	CHECK(gets_indexed(0));
	old = s->segs.active->front;
	put("b", MIB);
	CHECK(!gets_indexed(UINT64_MAX));

	snprintf(path, sizeof(path), "%s/0000000000000001.idx", dir);
	CHECK(unlink(path) == 0 && mkdir(path, 0700) == 0);
	before = clock_monotonic_ms();
	CHECK(!gets_indexed(0) && s->segs.active->front == old);
	CHECK(s->work.front_ms >= before + 1000);
	CHECK_INT(rmdir(path), 0);
	CHECK(gets_indexed(0));
	end_with_keys(2);
}

static void import(void)
{
	static struct change changes[IMPORT];
	static uint32_t keys[IMPORT];

	for (uint32_t i = 0; i < IMPORT; i++) {
		keys[i] = htobe32(0x40000000 + i);
		changes[i].key = slice_of(&keys[i], sizeof(*keys));
	}
	CHECK_INT(execute(&(struct request){.op = OP_BULK_SET,
					    .changes = changes,
					    .nchanges = IMPORT})
			  .code,
		  0);
	CHECK_INT(store_sync(s), 0);
}

/* Two jobs would write the same file. */
static void an_import_is_indexed_at_once_unless_a_job_is_under_way(void)
{
	struct front_job job;

	begin(UINT64_C(32) * MIB, 0);
	put("a", 1);
	CHECK(front_begin(s, &job, s->segs.active, s->segs.active->durable));
	import();
	CHECK(s->segs.active->front == NULL);
	front_end(s, &job);
	import();
	CHECK(is_indexed());
	end_with_keys(IMPORT + 1);
}

/* ---- markers that a snapshot leaves after the server has started ---- */

#define SEGMENT 8192u

static void make_garbage(void)
{
	for (unsigned i = 0; i < 40; i++)
		put("k", 3000);
}

static bool has_all_history(void)
{
	return segments_numbered(&s->segs, 1) != NULL;
}

static void compaction_keeps_the_log_since_a_backup(void)
{
	for (int backed_up = 0; backed_up <= 1; backed_up++) {
		begin(SEGMENT, 0);
		make_garbage();
		CHECK(!backed_up || directory_add_marker(s, BACKUP_PREFIX, 1));
		CHECK_INT(store_maintain(s), 0);
		CHECK_INT(has_all_history(), backed_up);
		end_with_keys(1);
	}
}

static void an_idle_server_keeps_the_log_for_a_subscriber(void)
{
	for (int followed = 0; followed <= 1; followed++) {
		struct store *reader;

		begin(SEGMENT, MIB);
		make_garbage();
		reader = snapshot();
		if (followed)
			store_note_reader(reader);
		CHECK_INT(store_close(reader), 0);
		for (unsigned i = 0; i < 30; i++, now_ms += 1000) {
			(void)store_expire_step(s, 1);
			CHECK(!followed || !s->work.tidy.is_on);
			CHECK_INT(store_maintain(s), 0);
		}
		/* A server does not tidy up in a container's small /dev/shm. */
		CHECK_INT(has_all_history(), followed || s->space.tight);
		end_with_keys(1);
	}
}

TEST_MAIN(T(the_index_is_renewed_in_time_and_a_failure_keeps_the_old_one),
	  T_FULL(an_import_is_indexed_at_once_unless_a_job_is_under_way),
	  T(compaction_keeps_the_log_since_a_backup),
	  T(an_idle_server_keeps_the_log_for_a_subscriber))
