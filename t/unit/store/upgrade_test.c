/*
 * upgrade_test.c - the upgrade from store format 1 under power cuts, I/O errors
 * and full disks. The stores are those that the first release wrote
 * (t/releases); upgrade.bats compares their contents with that release's.
 */
#include "test.h"

#include "base/err.h"
#include "check/simfs/simfs.h"
#include "exec/exec.h"
#include "segment/format.h"
#include "store/log/store_log.h"

#include <errno.h>
#include <limits.h>
#include <xxhash.h>

#define DIR "store"
#define STATES_PER_CUT 6u

static struct {
	char source[PATH_MAX];
	struct simfs *disk;
	bool replicated;
	uint64_t bytes;	   /* of its files */
	uint64_t contents; /* digest(), in format 1 */
} fixture;

static void write_at(const char *name, int flags, struct slice bytes,
		     uint64_t offset)
{
	struct fs *fs = simfs_fs(fixture.disk);
	char path[PATH_MAX];
	struct file *f;

	snprintf(path, sizeof(path), DIR "/%s", name);
	CHECK_INT(fs_open(fs, path, FS_WRITE | flags, &f), 0);
	CHECK_INT(file_pwrite(f, bytes.data, bytes.len, offset), 0);
	CHECK_INT(file_sync(f), 0);
	CHECK_INT(fs_sync_dir(fs, DIR), 0);
	file_close(f);
}

/* *arg: without the spares, whose space would be enough for the upgrade. */
static void copy_file(void *arg, const char *name)
{
	static char bytes[4 << 20];
	char path[2 * PATH_MAX];
	struct file *f;
	ssize_t n;

	if (*(bool *)arg && strncmp(name, "spare.", 6) == 0)
		return;
	snprintf(path, sizeof(path), "%s/%s", fixture.source, name);
	CHECK_INT(fs_open(fs_posix(), path, FS_READ, &f), 0);
	n = file_pread(f, bytes, sizeof(bytes), 0);
	file_close(f);
	CHECK(n > 0 && (size_t)n < sizeof(bytes));
	write_at(name, FS_CREATE, slice_of(bytes, (size_t)n), 0);
	fixture.bytes += (uint64_t)n;
}

static int open_store(struct store **s, struct simfs *disk, bool read_only)
{
	const struct store_options options = {
		.fs = simfs_fs(disk),
		.role = read_only ? STORE_INSPECTOR : STORE_SERVER,
		.replicated = fixture.replicated,
	};

	return store_open(s, DIR, &options);
}

static void mix(uint64_t *sum, struct slice bytes, uint64_t number)
{
	*sum = XXH3_64bits_withSeed(bytes.data, bytes.len, *sum + number);
}

static void mix_span(void *sum, uint64_t first, uint64_t term)
{
	mix(sum, slice_of(&first, sizeof(first)), term);
}

/* Of all records with their versions and expiry times, and of the Raft log. */
static uint64_t digest(struct simfs *disk)
{
	struct reply reply;
	struct store *s;
	uint64_t sum = 0;

	if (open_store(&s, disk, true) != 0)
		test_fail(__FILE__, __LINE__, "%s", err_text());
	if (fixture.replicated) {
		mix_span(&sum, store_log_committed(s), store_appended(s));
		(void)store_log_spans(s, mix_span, &sum);
		CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	}
	store_execute(s, &(struct request){.op = OP_SCAN, .reply_max = 4 << 20},
		      &reply);
	CHECK_INT(reply.code, 0);
	CHECK_INT(reply.nitems, 36);
	for (size_t i = 0; i < reply.nitems; i++) {
		mix(&sum, reply.items[i].key, reply.items[i].version);
		mix(&sum, reply.items[i].value, reply.items[i].expires_ms);
	}
	CHECK_INT(store_close(s), 0);
	return sum;
}

static void load(const char *name, bool replicated)
{
	const char *build = getenv("BUILD");

	simfs_free(fixture.disk);
	fixture.disk = simfs_new(0);
	fixture.replicated = replicated;
	fixture.bytes = 0;
	snprintf(fixture.source, sizeof(fixture.source),
		 "%s/t/releases/ae979d9/%s", build != NULL ? build : "build",
		 name);
	CHECK_INT(fs_mkdir(simfs_fs(fixture.disk), DIR), 0);
	CHECK_INT(fs_sync_dir(simfs_fs(fixture.disk), "."), 0);
	CHECK_INT(fs_list(fs_posix(), fixture.source, copy_file, &replicated),
		  0);
	if (replicated) {
		/* As if killed before this seal: only the header of the next
		 * segment says where this one ends. */
		static const char zeros[SEGMENT_BLOCK];

		write_at("0000000000000005.log", 0,
			 slice_of(zeros, sizeof(zeros)), SEGMENT_SEAL_AT);
	}
	fixture.contents = digest(fixture.disk);
}

static int upgrade(struct simfs *disk)
{
	struct store *s;
	int r = open_store(&s, disk, false);

	return r == 0 ? store_close(s) : r;
}

static void check_whole(struct simfs *disk)
{
	struct store_check_report report;

	CHECK(digest(disk) == fixture.contents);
	if (store_check(DIR, simfs_fs(disk), &report) != 0)
		test_fail(__FILE__, __LINE__, "%s", err_text());
}

/* The store is whole as it is, and after a completed upgrade. Frees the disk.
 */
static void check_recovers(struct simfs *disk)
{
	char text[12] = "";
	struct simfs *later;
	struct file *f;

	check_whole(disk);
	CHECK_INT(upgrade(disk), 0);
	later = simfs_power_cycle(disk, NULL, NULL);
	check_whole(later);
	CHECK_INT(fs_open(simfs_fs(later), DIR "/kv.format", FS_READ, &f), 0);
	CHECK_INT(file_pread(f, text, sizeof(text) - 1, 0), 11);
	file_close(f);
	CHECK_STR(text, "kv-store 3\n");
	simfs_free(later);
	simfs_free(disk);
}

static void cut_power(void *arg, const struct simfs *disk,
		      const struct simfs_step *step)
{
	const unsigned *choice;
	struct simfs_walk walk;
	struct simfs_cut cut;

	if (!(SIMFS_ONLY(step->op) & SIMFS_CHANGES))
		return;
	++*(unsigned *)arg;
	CHECK_INT(simfs_cut_init(&cut, disk), 0);
	CHECK_INT(simfs_walk_init(&walk, &cut, STATES_PER_CUT, step->number),
		  0);
	while ((choice = simfs_walk_next(&walk)) != NULL)
		check_recovers(simfs_restart(&cut, choice));
	simfs_walk_release(&walk);
	simfs_cut_release(&cut);
}

static void cut_at_each_step(void)
{
	unsigned cuts = 0;

	simfs_watch(fixture.disk, cut_power, &cuts);
	CHECK_INT(upgrade(fixture.disk), 0);
	simfs_watch(fixture.disk, NULL, NULL);
	CHECK(cuts > 30);
}

static void fail_each_step(int error)
{
	struct simfs_fault fault = {.only = SIMFS_CHANGES, .error = error};

	for (bool fired = true; fired;) {
		struct simfs *disk = simfs_clone(fixture.disk);

		fault.nth++;
		simfs_inject(disk, &fault);
		/* A node would quarantine its store for that. */
		CHECK(upgrade(disk) != KV_EDAMAGED);
		fired = simfs_fired(disk) != 0;
		simfs_clear_faults(disk);
		check_recovers(disk);
	}
	CHECK(fault.nth > 30);
}

static void a_store_survives_a_power_cut_at_each_step(void)
{
	load("solo", false);
	cut_at_each_step();
}

static void a_node_survives_a_power_cut_at_each_step(void)
{
	load("primary/n1", true);
	cut_at_each_step();
}

static void a_store_survives_running_out_of_space_at_each_step(void)
{
	load("solo", false);
	fail_each_step(ENOSPC);
}

static void a_node_survives_an_io_error_at_each_step(void)
{
	load("primary/n1", true);
	fail_each_step(EIO);
}

static void too_little_space_is_refused_before_any_change(void)
{
	uint64_t before, limit, refusals = 0;
	int r = KV_EFULL;

	load("primary/n1", true);
	before = simfs_digest(fixture.disk);
	for (limit = fixture.bytes; r == KV_EFULL; limit += 32768) {
		CHECK(limit < fixture.bytes * 3 / 2);
		CHECK(simfs_digest(fixture.disk) == before);
		simfs_limit(fixture.disk, limit);
		r = upgrade(fixture.disk);
		refusals += r == KV_EFULL;
	}
	CHECK_INT(r, 0);
	CHECK(refusals > 0);
	check_whole(fixture.disk);
}

static void a_damaged_value_is_refused_before_any_change(void)
{
	uint64_t before;

	load("primary/n1", true);
	write_at("0000000000000003.log", 0, slice_str("x"), 20000);
	before = simfs_digest(fixture.disk);
	CHECK_INT(upgrade(fixture.disk), KV_EDAMAGED);
	CHECK(simfs_digest(fixture.disk) == before);
}

TEST_MAIN(T_FULL(a_store_survives_a_power_cut_at_each_step),
	  T_FULL(a_node_survives_a_power_cut_at_each_step),
	  T(a_store_survives_running_out_of_space_at_each_step),
	  T_FULL(a_node_survives_an_io_error_at_each_step),
	  T(too_little_space_is_refused_before_any_change),
	  T(a_damaged_value_is_refused_before_any_change))
