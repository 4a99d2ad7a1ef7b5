/*
 * store_disk_test.c - an open store whose disk loses a part of a segment: what
 * lay there is damaged, and nothing else, and it can come back.
 *
 * A file that is cut short does what a bad sector does to whoever reads its
 * map: SIGBUS.
 */
#include "base/err.h"
#include "store/repair/scrub.h"
#include "store_ask.h"
#include "test.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define KEYS 1000u
/* Bytes that are left of the first segment, which is full. */
#define LOST_AT 40960

static char dir[] = "/tmp/store_disk_test.XXXXXX";

static int open_in(const char *path, bool read_only, struct store **out)
{
	struct store_options o = {
		.create = true,
		.role = read_only ? STORE_INSPECTOR : STORE_SERVER,
		.segment_min = 1 << 16,
		.segment_max = 1 << 16,
		.scrub_rate = UINT64_MAX,
	};

	return store_open(out, path, &o);
}

static int segment(unsigned number)
{
	char path[80];
	int fd;

	snprintf(path, sizeof(path), "%s/%016x.log", dir, number);
	fd = open(path, O_RDWR | O_CLOEXEC);
	CHECK(fd >= 0);
	return fd;
}

static void begin(void)
{
	char key[16];

	snprintf(dir, sizeof(dir), "/tmp/store_disk_test.XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
	CHECK_INT(open_in(dir, false, &s), 0);
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "key%04u", i);
		CHECK_INT(set(key, key), 0);
	}
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_maintain(s), 0);
}

static void end(void)
{
	char command[80];

	(void)store_close(s);
	s = NULL;
	snprintf(command, sizeof(command), "rm -rf '%s'*", dir);
	CHECK_INT(system(command), 0);
}

/* How many values cannot be read; the others must be right. */
static unsigned damaged(void)
{
	unsigned n = 0;
	char key[16];

	for (unsigned i = 0; i < KEYS; i++) {
		struct reply r;

		snprintf(key, sizeof(key), "key%04u", i);
		r = get(key);
		if (r.code == KV_EDAMAGED)
			n++;
		else
			CHECK(has(key, key));
	}
	return n;
}

static void heal_all(struct store *other)
{
	struct buf item = {0};

	while (store_damaged(s) != 0) {
		buf_clear(&item);
		CHECK_INT(
			store_item_bytes(other, store_damaged_key(s, 0), &item),
			0);
		CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	}
	buf_release(&item);
}

static void what_a_disk_loses_is_damaged_and_can_be_healed(void)
{
	char copy[96], command[256];
	struct store *other;
	int fd;

	begin();
	snprintf(copy, sizeof(copy), "%s.copy", dir);
	snprintf(command, sizeof(command), "cp -r '%s' '%s'", dir, copy);
	CHECK_INT(system(command), 0);
	CHECK_INT(open_in(copy, true, &other), 0);
	CHECK_INT(damaged(), 0);
	fd = segment(1);
	CHECK_INT(ftruncate(fd, LOST_AT), 0);
	close(fd);
	CHECK(damaged() > KEYS / 10);
	CHECK(has("key0000", "key0000"));
	CHECK_INT(set("new", "value"), 0);
	CHECK_INT(store_sync(s), 0);
	heal_all(other);
	CHECK_INT(damaged(), 0);
	CHECK_INT(store_close(other), 0);
	end();
}

/* Reads all of the store again. */
static void scrub(void)
{
	struct store_scrub *job;

	do
		job = store_scrub_begin(s);
	while (job == NULL); /* it waits a second after each pass */
	while (job != NULL) {
		store_scrub_run(job);
		store_scrub_end(s, job);
		job = store_scrub_begin(s);
	}
}

static void trouble_that_passes_is_over_after_a_scrub(void)
{
	static char bytes[1 << 20];
	unsigned lost;
	ssize_t len;
	int fd;

	begin();
	fd = segment(1);
	len = pread(fd, bytes, sizeof(bytes), 0);
	CHECK(len > LOST_AT);
	CHECK_INT(ftruncate(fd, LOST_AT), 0);
	lost = damaged();
	CHECK(lost > KEYS / 10);
	scrub();
	CHECK_INT(damaged(), lost);
	CHECK_INT(pwrite(fd, bytes, (size_t)len, 0), len);
	close(fd);
	/* Nobody has told the map. */
	CHECK_INT(damaged(), lost);
	scrub();
	CHECK_INT(store_damaged(s), 0);
	CHECK_INT(damaged(), 0);
	end();
}

static void what_is_written_where_a_page_was_lost_can_be_read(void)
{
	int fd;

	begin();
	fd = segment(2);
	CHECK_INT(ftruncate(fd, 4096), 0);
	close(fd);
	CHECK(damaged() > 0);
	CHECK_INT(set("new", "value"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK(has("new", "value"));
	end();
}

static void cut_spare(void *arg, const char *name)
{
	char path[80];

	if (strncmp(name, "spare.", 6) != 0)
		return;
	snprintf(path, sizeof(path), "%s/%s", dir, name);
	CHECK_INT(truncate(path, 8192), 0);
	++*(unsigned *)arg;
}

/* Else its end would lie behind the map, and what is written there is read in
 * somebody else's memory. */
static void a_spare_that_was_cut_short_becomes_a_whole_segment(void)
{
	unsigned spares = 0;
	char key[16];

	begin();
	for (unsigned i = 0; i < KEYS && spares == 0; i++) {
		snprintf(key, sizeof(key), "key%04u", i);
		CHECK_INT(set(key, key), 0);
		CHECK_INT(store_maintain(s), 0);
		CHECK_INT(fs_list(fs_posix(), dir, cut_spare, &spares), 0);
	}
	CHECK(spares > 0);
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "key%04u", i);
		CHECK_INT(set(key, key), 0);
	}
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(damaged(), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(open_in(dir, false, &s), 0);
	CHECK_INT(damaged(), 0);
	end();
}

struct segments {
	unsigned count, newest;
};

static void note_segment(void *arg, const char *name)
{
	struct segments *all = arg;
	unsigned number;
	int end = 0;

	if (sscanf(name, "%16x.log%n", &number, &end) != 1 ||
	    end != (int)strlen(name))
		return;
	all->count++;
	if (number > all->newest)
		all->newest = number;
}

static struct segments segments(void)
{
	struct segments all = {0};

	CHECK_INT(fs_list(fs_posix(), dir, note_segment, &all), 0);
	return all;
}

/* Compaction asks the copies which keys they are of: those that cannot tell
 * still count on the old segments. */
static void what_was_copied_from_stays_if_the_copy_is_lost(void)
{
	struct segments before, after;
	struct store_task *task;
	unsigned copy = 0;
	char key[16];

	begin();
	for (unsigned i = 0; i < 3 * KEYS; i++) {
		snprintf(key, sizeof(key), "key%04u", i % (KEYS - 50));
		CHECK_INT(set(key, key), 0);
	}
	CHECK_INT(store_sync(s), 0);
	before = segments();
	while ((task = store_task_begin(s)) != NULL) {
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
		after = segments();
		if (copy == 0 && after.newest > before.newest) {
			int fd = segment(after.newest);

			CHECK_INT(ftruncate(fd, 4096), 0);
			close(fd);
			copy = after.newest;
			before = after;
		}
		/* They may go when they were copied once more. */
		if (after.newest == copy)
			CHECK_INT(after.count, before.count);
	}
	CHECK(copy != 0);
	CHECK_INT(damaged(), 0);
	end();
}

TEST_MAIN(T(what_a_disk_loses_is_damaged_and_can_be_healed),
	  T(trouble_that_passes_is_over_after_a_scrub),
	  T(what_is_written_where_a_page_was_lost_can_be_read),
	  T(a_spare_that_was_cut_short_becomes_a_whole_segment),
	  T(what_was_copied_from_stays_if_the_copy_is_lost))
