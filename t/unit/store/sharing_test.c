/*
 * Snapshots beside a writer, on the real file system. One side is paused or
 * killed before each of its system calls, while the other one runs.
 *
 * Round n sets "round" and one other key atomically. So the number of a round
 * determines all that a snapshot must hold.
 */
#include "base/err.h"
#include "exec/exec.h"
#include "store/store_internal.h"
#include "test.h"

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdcountof.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define KEYS 8u
#define VALUE 900u
#define SEGMENT 8192u
#define CHURN 40u /* rounds that replace every segment and reuse its file */

/* Shared with a writer that is killed. */
static struct {
	unsigned begun, synced, acknowledged;
	ino_t written_to; /* by the round that has begun */
} *rounds;

static char top[64], db[80];
static struct store *writer;
static unsigned countdown, failing_syncs, recycled;
static void (*interruption)(void);
static bool disk_is_full;

static void step(void)
{
	if (countdown != 0 && --countdown == 0)
		interruption();
}

static ino_t inode_of(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 ? st.st_ino : 0;
}

static int fail_with(int error)
{
	errno = error;
	return -1;
}

static struct slice value_of(unsigned round, char text[VALUE])
{
	memset(text, 'a' + (int)(round % 26), VALUE);
	snprintf(text, VALUE, "%u is the round", 1000000 + round);
	return slice_of(text, VALUE);
}

/* NOLINTBEGIN: the linker's names */
#define WRAP(type, name, ...)            \
	type __real_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__)

WRAP(int, openat, int dir, const char *name, int flags, mode_t mode)
{
	step();
	return __real_openat(dir, name, flags, mode);
}

/* A listing may miss both the files that come and those that go meanwhile. */
WRAP(struct dirent *, readdir, DIR *dir)
{
	struct dirent *entry = __real_readdir(dir);
	int error = errno;

	step();
	while (entry != NULL &&
	       faccessat(dirfd(dir), entry->d_name, F_OK, 0) != 0)
		entry = __real_readdir(dir);
	errno = error;
	return entry;
}

WRAP(int, closedir, DIR *dir)
{
	step();
	return __real_closedir(dir);
}

WRAP(int, fcntl, int fd, int command, void *arg)
{
	step();
	return __real_fcntl(fd, command, arg);
}

WRAP(int, madvise, void *at, size_t len, int advice)
{
	step();
	return __real_madvise(at, len, advice);
}

WRAP(ssize_t, pread, int fd, void *to, size_t len, off_t at)
{
	step();
	return __real_pread(fd, to, len, at);
}

WRAP(ssize_t, pwrite, int fd, const void *from, size_t len, off_t at)
{
	char text[VALUE];

	step();
	if (disk_is_full)
		return __real_pwrite(fd, from, len / 2, at), fail_with(ENOSPC);
	if (memmem(from, len, value_of(rounds->begun, text).data, VALUE))
		rounds->written_to = inode_of(fd);
	return __real_pwrite(fd, from, len, at);
}

WRAP(int, fdatasync, int fd)
{
	step();
	if (failing_syncs != 0)
		return failing_syncs--, fail_with(EIO);
	if (inode_of(fd) == rounds->written_to)
		rounds->synced = rounds->begun;
	return 0;
}

WRAP(int, fsync, int fd)
{
	step();
	return fd >= 0 ? 0 : -1;
}

WRAP(int, renameat, int dir, const char *from, int to_dir, const char *to)
{
	step();
	recycled += strstr(from, ".log") && strstr(to, "spare");
	return __real_renameat(dir, from, to_dir, to);
}

WRAP(int, unlinkat, int dir, const char *name, int flags)
{
	step();
	return __real_unlinkat(dir, name, flags);
}
/* NOLINTEND */

static int open_db(struct store **s, bool reads, enum fs_company company)
{
	const struct store_options options = {
		.segment_min = SEGMENT,
		.segment_max = SEGMENT,
		.create = true,
		.role = reads ? STORE_READER : STORE_SERVER,
		.company = company,
	};

	return store_open(s, db, &options);
}

/* ---- the writer ---- */

static void close_writer(void)
{
	if (writer != NULL)
		(void)store_close(writer);
	writer = NULL;
}

static int write_round(void)
{
	unsigned n = rounds->acknowledged + 1;
	char key = (char)('a' + n % KEYS), text[VALUE];
	struct change changes[] = {
		{.key = slice_of(&key, 1), .value = value_of(n, text)},
		{.key = slice_str("round"), .value = slice_of(&n, sizeof(n))},
	};
	struct reply reply;
	int r;

	if (writer == NULL)
		CHECK_INT(open_db(&writer, false, FS_BESIDE), 0);
	rounds->begun = n;
	rounds->written_to = 0;
	store_execute(writer,
		      &(struct request){.op = OP_BULK_SET,
					.changes = changes,
					.nchanges = 2},
		      &reply);
	r = reply.code != 0 ? reply.code : store_sync(writer);
	if (r == 0)
		rounds->acknowledged = n;
	return r;
}

static void write_rounds(unsigned n)
{
	while (n-- != 0) {
		CHECK_INT(write_round(), 0);
		writer->work.tidy.is_busy = true; /* it then reuses its files */
		CHECK_INT(store_maintain(writer), 0);
	}
}

static void append(void)
{
	write_rounds(1);
}

static void append_and_exit(void)
{
	append();
	close_writer();
}

static void compact(void)
{
	write_rounds(CHURN / 4);
}

static void churn(void)
{
	write_rounds(CHURN);
}

static void fail_a_sync(void)
{
	append();
	failing_syncs = 1;
	append();
}

/* The record is in the file, but was never synced. */
static void fail_for_good(void)
{
	append();
	failing_syncs = 2;
	CHECK(write_round() != 0);
	failing_syncs = 0;
}

static void fill_the_disk(void)
{
	append();
	disk_is_full = true;
	CHECK(write_round() != 0);
	disk_is_full = false;
}

static void (*const actions[])(void) = {
	append,	     append_and_exit, compact,
	fail_a_sync, fail_for_good,   fill_the_disk,
};

#define ACTIONS countof(actions)

/* ---- readers ---- */

struct reading {
	struct store *store;
	unsigned least, most; /* round */
};

static struct reading begin_reading(void)
{
	struct reading x = {.least = rounds->acknowledged};
	int r = open_db(&x.store, true, FS_BESIDE);

	if (r == KV_ELOCKED) /* it was interrupted, which happens once */
		r = open_db(&x.store, true, FS_BESIDE);
	if (r != 0)
		test_fail(__FILE__, __LINE__, "%s", err_text());
	x.most = rounds->synced;
	return x;
}

static struct slice value_at(struct store *s, struct slice key)
{
	struct reply reply;

	store_execute(s,
		      &(struct request){.op = OP_GET, .keys = &key, .nkeys = 1},
		      &reply);
	CHECK_INT(reply.code, 0);
	CHECK(reply.items[0].value.len != 0 && !reply.items[0].damaged);
	return reply.items[0].value;
}

static void finish_reading(struct reading x)
{
	char text[VALUE];
	struct reply reply;
	unsigned round;

	memcpy(&round, value_at(x.store, slice_str("round")).data,
	       sizeof(round));
	CHECK(round >= x.least);
	CHECK(round <= x.most);
	for (unsigned n = round; n > round - KEYS; n--) {
		char key = (char)('a' + n % KEYS);

		CHECK(slice_eq(value_at(x.store, slice_of(&key, 1)),
			       value_of(n, text)));
	}
	store_execute(x.store,
		      &(struct request){.op = OP_COUNT, .has_range = true},
		      &reply);
	CHECK_INT(reply.count, KEYS + 1);
	CHECK_INT(store_close(x.store), 0);
}

/* ---- tests ---- */

static int remove_one(const char *path, const struct stat *st, int kind,
		      struct FTW *at)
{
	(void)st;
	(void)kind;
	(void)at;
	return remove(path);
}

static void clean_up(void)
{
	countdown = 0;
	close_writer();
	nftw(top, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

/* A store with some segments, and its writer. */
static void set_up(void)
{
	if (rounds == NULL) {
		rounds = mmap(NULL, sizeof(*rounds), PROT_READ | PROT_WRITE,
			      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
		CHECK(rounds != MAP_FAILED && atexit(clean_up) == 0);
	}
	clean_up();
	snprintf(top, sizeof(top), "/dev/shm/kv-sharing-XXXXXX");
	CHECK(mkdtemp(top) != NULL);
	snprintf(db, sizeof(db), "%s/db", top);
	memset(rounds, 0, sizeof(*rounds));
	write_rounds(2 * KEYS + 1);
	recycled = 0;
}

static unsigned stride(void)
{
	return test_is_quick() ? 13 : 1;
}

static void a_reader_is_paused_at_each_step(void)
{
	for (size_t i = 0; i < 2 * ACTIONS; i++) {
		unsigned n = 0;

		do {
			set_up();
			if (i >= ACTIONS)
				close_writer();
			interruption = actions[i % ACTIONS];
			countdown = n += stride();
			finish_reading(begin_reading());
		} while (countdown == 0);
		CHECK(n > 20);
	}
}

static void churn_and_exit(void)
{
	churn();
	close_writer();
}

/* It must not take the missing files for damage, and lock writers out. */
static void a_reader_starts_over_if_the_segments_change(void)
{
	struct reading x;

	for (unsigned n = 1;; n += stride()) {
		set_up();
		interruption = churn_and_exit;
		countdown = n;
		x = begin_reading();
		if (countdown != 0)
			break;
		append();
		finish_reading(x);
	}
	countdown = 0;
	finish_reading(x);
}

static struct reading late;

/* The write in progress may yet fail, so the reader must not adopt it. */
static void begin_late(void)
{
	unsigned synced = rounds->synced;

	late = begin_reading();
	late.most = synced;
}

static void a_writer_is_paused_at_each_step(void)
{
	for (size_t i = 0; i <= ACTIONS; i++)
		for (unsigned n = 1;; n += stride()) {
			set_up();
			if (i == ACTIONS) { /* in its first write */
				close_writer();
				CHECK_INT(open_db(&writer, false, FS_BESIDE),
					  0);
			}
			interruption = begin_late;
			countdown = n;
			actions[i % ACTIONS]();
			if (countdown != 0)
				break;
			close_writer();
			churn();
			CHECK(recycled != 0);
			finish_reading(late);
		}
}

static void die(void)
{
	_exit(9);
}

static void compact_until_step(unsigned n)
{
	interruption = die;
	countdown = n;
	if (setjmp(test_failed) != 0)
		_exit(1);
	compact();
	_exit(recycled == 0);
}

static void a_writer_is_killed_at_each_step(void)
{
	int status;

	for (unsigned n = 1;; n += stride()) {
		struct reading before, after;

		set_up();
		close_writer();
		before = begin_reading();
		if (fork() == 0)
			compact_until_step(n);
		CHECK(wait(&status) > 0);
		after = begin_reading();
		churn();
		finish_reading(before);
		finish_reading(after);
		if (status != W_EXITCODE(9, 0))
			break;
	}
	CHECK_INT(status, 0);
}

static void a_reader_with_few_descriptors_maps_the_segments(void)
{
	struct rlimit before, few;
	struct reading x;

	set_up();
	CHECK_INT(getrlimit(RLIMIT_NOFILE, &before), 0);
	few = (struct rlimit){35, before.rlim_max};
	CHECK_INT(setrlimit(RLIMIT_NOFILE, &few), 0);
	x = begin_reading();
	CHECK_INT(setrlimit(RLIMIT_NOFILE, &before), 0);
	churn();
	finish_reading(x);
}

static void a_reader_outlasts_the_lock_file_and_a_server(void)
{
	for (int deletes = 0; deletes <= 1; deletes++) {
		struct reading x;
		struct store *s;
		char path[100];

		set_up();
		close_writer();
		x = begin_reading();
		snprintf(path, sizeof(path), "%s/lock", db);
		CHECK(!deletes || unlink(path) == 0);
		CHECK_INT(open_db(&writer, false, FS_AFTER), 0);
		CHECK_INT(open_db(&s, true, FS_BESIDE), KV_ELOCKED);
		churn();
		finish_reading(x);
	}
}

/* That is how earlier releases lock. */
static void those_who_lock_alone_wait_and_are_waited_for(void)
{
	struct store *s, *other;
	struct reading x;

	set_up();
	CHECK_INT(open_db(&s, true, FS_ALONE), KV_ELOCKED);
	close_writer();
	x = begin_reading();
	CHECK_INT(open_db(&s, false, FS_ALONE), KV_ELOCKED);
	finish_reading(x);
	for (int reads = 0; reads <= 1; reads++) {
		CHECK_INT(open_db(&s, reads, FS_ALONE), 0);
		CHECK_INT(open_db(&other, !reads, FS_BESIDE), KV_ELOCKED);
		CHECK_INT(store_close(s), 0);
	}
}

static void a_writer_spares_the_temporary_files_of_readers(void)
{
	struct reading x;
	char path[128];

	set_up();
	close_writer();
	x = begin_reading();
	snprintf(path, sizeof(path), "%s/search.%016d.tmp", db, 1);
	CHECK_INT(mknod(path, S_IFREG | 0600, 0), 0);
	append_and_exit();
	CHECK_INT(access(path, F_OK), 0);
	finish_reading(x);
	append_and_exit();
	CHECK_INT(access(path, F_OK), -1);
}

static void a_server_erases_the_renewal_note_on_a_full_disk_too(void)
{
	char path[100], mark = 0;
	struct fs *locked;
	int fd;

	set_up();
	close_writer();
	snprintf(path, sizeof(path), "%s/lock", db);
	fd = open(path, O_RDWR);
	CHECK_INT(pwrite(fd, "note", 4, FS_NOTE_AT), 4);
	disk_is_full = true;
	CHECK_INT(fs_lock(fs_posix(), db, "server", FS_AFTER, &locked), 0);
	disk_is_full = false;
	CHECK(pread(fd, &mark, 1, FS_NOTE_AT) >= 0);
	CHECK_INT(mark, 0);
	fs_unlock(locked);
	close(fd);
}

TEST_MAIN(T(a_reader_is_paused_at_each_step),
	  T(a_reader_starts_over_if_the_segments_change),
	  T(a_writer_is_paused_at_each_step),
	  T(a_writer_is_killed_at_each_step),
	  T(a_reader_with_few_descriptors_maps_the_segments),
	  T(a_reader_outlasts_the_lock_file_and_a_server),
	  T(those_who_lock_alone_wait_and_are_waited_for),
	  T(a_writer_spares_the_temporary_files_of_readers),
	  T(a_server_erases_the_renewal_note_on_a_full_disk_too))
