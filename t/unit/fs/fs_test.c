/*
 * fs_test.c - the real file system: maps that outlive what they map, reads past
 * the cache, and a directory that is locked.
 */
#include "base/thread.h"
#include "fs/ballast.h"
#include "fs/fs.h"
#include "serve/os/worker.h"
#include "test.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define PAGE ((unsigned)getpagesize())
#define PAGE_MAX 65536u
#define PAGES 8u

static char dir[80];

static char *name_in(const char *name)
{
	static char path[2][128];
	static unsigned turn;
	char *p = path[turn++ % 2];

	snprintf(p, sizeof(path[0]), "%s/%s", dir, name);
	return p;
}

static void begin(void)
{
	snprintf(dir, sizeof(dir), "/tmp/fs_test.XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
}

static void end(void)
{
	char command[128];

	snprintf(command, sizeof(command), "rm -rf '%s'", dir);
	CHECK_INT(system(command), 0);
}

/* A file of PAGES pages; each byte of page i is 'a' + i. */
static struct file *letters(const char *name)
{
	static char page[PAGE_MAX];
	struct file *f;

	CHECK_INT(fs_open(fs_posix(), name_in(name), FS_WRITE | FS_CREATE, &f),
		  0);
	for (unsigned i = 0; i < PAGES; i++) {
		memset(page, 'a' + (int)i, PAGE);
		CHECK_INT(file_pwrite(f, page, PAGE, i * PAGE), 0);
	}
	return f;
}

static const char *map(struct file *f)
{
	const void *base;

	CHECK_INT(file_map(f, PAGES * PAGE, &base), 0);
	return base;
}

/* ---- maps ---- */

static void handle_myself(int number)
{
	(void)number;
	_exit(7);
}

/* What becomes of a process that touches a lost page of a map of its own, and
 * has one of ours as well. */
static int touch_foreign(void (*handler)(int))
{
	struct file *f = letters(handler == SIG_DFL ? "default" : "handled");
	pid_t child = fork();
	int status;

	if (child == 0) {
		int fd = open(name_in("foreign"), O_RDWR | O_CREAT, 0600);
		const volatile char *foreign =
			mmap(NULL, PAGE, PROT_READ, MAP_SHARED, fd, 0);

		signal(SIGBUS, handler);
		(void)map(f);
		_exit(foreign[0]);
	}
	CHECK(child > 0);
	CHECK(waitpid(child, &status, 0) == child);
	file_close(f);
	return status;
}

/* Before this process has a map, and so a handler, itself. */
static void other_faults_go_where_they_went_before(void)
{
	int status;

	begin();
	status = touch_foreign(SIG_DFL);
	CHECK(WIFSIGNALED(status));
	CHECK_INT(WTERMSIG(status), SIGBUS);
	status = touch_foreign(handle_myself);
	CHECK(WIFEXITED(status));
	CHECK_INT(WEXITSTATUS(status), 7);
	end();
}

static void a_page_that_is_lost_reads_as_zeros(void)
{
	uint64_t lost = fs_lost_pages();
	const char *base;
	struct file *f;

	begin();
	f = letters("f");
	base = map(f);
	CHECK_INT(truncate(name_in("f"), 3 * PAGE), 0);
	CHECK_INT(base[3 * PAGE - 1], 'c');
	CHECK_INT(fs_lost_pages(), lost);
	CHECK_INT(base[3 * PAGE], 0);
	CHECK_INT(base[PAGES * PAGE - 1], 0);
	CHECK_INT(base[3 * PAGE + 1], 0);
	CHECK_INT(fs_lost_pages(), lost + 2);
	CHECK_INT(base[0], 'a');
	file_unmap(f, base, PAGES * PAGE);
	file_close(f);
	end();
}

static void a_page_that_was_repaired_comes_back(void)
{
	static char page[PAGE_MAX];
	const char *base;
	struct file *f;

	begin();
	f = letters("f");
	base = map(f);
	CHECK_INT(truncate(name_in("f"), 3 * PAGE), 0);
	CHECK_INT(base[5 * PAGE + 7], 0);
	CHECK_INT(base[6 * PAGE], 0);
	memset(page, 'X', PAGE);
	CHECK_INT(file_pwrite(f, page, PAGE, 5 * PAGE), 0);
	CHECK_INT(base[5 * PAGE + 7], 0);
	CHECK_INT(file_remap(f, base, 5 * PAGE + 7, 1), 0);
	CHECK_INT(base[5 * PAGE + 7], 'X');
	/* From now on it shows what is written, as before. */
	CHECK_INT(file_pwrite(f, "Y", 1, 5 * PAGE + 7), 0);
	CHECK_INT(base[5 * PAGE + 7], 'Y');
	CHECK_INT(base[2 * PAGE], 'c');
	/* It does not reach what lies behind the map. */
	CHECK_INT(file_remap(f, base, 5 * PAGE, 3 * PAGE), 0);
	CHECK_INT(file_remap(f, base, 5 * PAGE, 3 * PAGE + 1), -EINVAL);
	file_unmap(f, base, PAGES * PAGE);
	file_close(f);
	end();
}

#define MANY 5000

static void thousands_of_maps_are_all_protected(void)
{
	static const char *base[MANY];
	struct file *f;

	begin();
	f = letters("f");
	for (int i = 0; i < MANY; i++)
		base[i] = map(f);
	CHECK_INT(truncate(name_in("f"), 0), 0);
	for (int i = 0; i < MANY; i += 7)
		CHECK_INT(base[i][(unsigned)i % PAGES * PAGE], 0);
	for (int i = 0; i < MANY; i++)
		file_unmap(f, base[i * 7 % MANY], PAGES * PAGE);
	file_close(f);
	end();
}

#define THREADS 8
#define ROUNDS 1500

/* Maps, reads what is there and what is not, and unmaps; returns NULL if all
 * was as it should be. */
static void *churn(void *arg)
{
	struct file *f = arg;
	const void *map[4];

	for (int i = 0; i < ROUNDS; i++) {
		for (unsigned k = 0; k < 4; k++)
			if (file_map(f, PAGES * PAGE, &map[k]) != 0)
				return arg;
		for (unsigned k = 0; k < 4; k++) {
			const volatile char *p = map[k];

			if (p[PAGE] != 'b' || p[(3 + k) * PAGE] != 0)
				return arg;
			file_unmap(f, map[k], PAGES * PAGE);
		}
	}
	return NULL;
}

static void threads_map_and_unmap_while_pages_are_lost(void)
{
	uint64_t lost = fs_lost_pages();
	pthread_t thread[THREADS];
	struct file *f;
	void *wrong = NULL, *r;

	begin();
	f = letters("f");
	CHECK_INT(truncate(name_in("f"), 3 * PAGE), 0);
	/* As the server starts its own, which leave all other signals alone. */
	for (int i = 0; i < THREADS; i++)
		CHECK_INT(thread_start(&thread[i], churn, f), 0);
	for (int i = 0; i < THREADS; i++) {
		CHECK_INT(pthread_join(thread[i], &r), 0);
		wrong = r != NULL ? r : wrong;
	}
	CHECK(wrong == NULL);
	CHECK_INT(fs_lost_pages(), lost + 4 * ROUNDS * THREADS);
	file_close(f);
	end();
}

/* ---- FS_DIRECT ---- */

/* Pages of the file that are in the page cache. file_map() would bring some. */
static unsigned cached(const char *name)
{
	int fd = open(name_in(name), O_RDONLY);
	void *base = mmap(NULL, PAGES * PAGE, PROT_READ, MAP_SHARED, fd, 0);
	unsigned char in_memory[PAGES];
	unsigned n = 0;

	CHECK(base != MAP_FAILED);
	CHECK_INT(mincore(base, PAGES * PAGE, in_memory), 0);
	for (unsigned i = 0; i < PAGES; i++)
		n += in_memory[i] & 1;
	munmap(base, PAGES * PAGE);
	close(fd);
	return n;
}

static void a_direct_read_leaves_the_cache_alone(void)
{
	static alignas(FS_DIRECT_ALIGN) char buf[(PAGES + 1) * PAGE_MAX];
	bool possible;
	struct file *f, *direct;
	int fd;

	begin();
	f = letters("f");
	CHECK_INT(file_pwrite(f, "odd", 3, PAGES * PAGE), 0);
	CHECK_INT(file_sync(f), 0);
	fd = open(name_in("f"), O_RDONLY | O_DIRECT);
	possible = fd >= 0;
	if (possible)
		close(fd);
	fd = open(name_in("f"), O_RDONLY);
	CHECK_INT(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
	close(fd);
	CHECK_INT(
		fs_open(fs_posix(), name_in("f"), FS_READ | FS_DIRECT, &direct),
		0);
	CHECK_INT(file_pread(direct, buf, sizeof(buf), 0), PAGES * PAGE + 3);
	CHECK_INT(buf[PAGES * PAGE - 1], 'a' + (int)PAGES - 1);
	CHECK(memcmp(buf + PAGES * PAGE, "odd", 3) == 0);
	CHECK_INT(file_pread(direct, buf, PAGE, 2 * PAGE), PAGE);
	CHECK_INT(buf[0], 'c');
	if (possible)
		CHECK_INT(cached("f"), 0);
	/* What is written through the cache is seen. */
	CHECK_INT(file_pwrite(f, "new", 3, 2 * PAGE), 0);
	CHECK_INT(file_pread(direct, buf, PAGE, 2 * PAGE), PAGE);
	CHECK(memcmp(buf, "newccc", 6) == 0);
	file_close(direct);
	file_close(f);
	end();
}

/* ---- locks ---- */

static int try_lock(const char *owner)
{
	struct fs *fs;
	int r = fs_lock(fs_posix(), dir, owner, FS_ALONE, &fs);

	if (r == 0)
		fs_unlock(fs);
	return r;
}

static void a_writer_is_alone_and_readers_share(void)
{
	struct fs *one, *two;

	begin();
	CHECK_INT(fs_lock(fs_posix(), dir, NULL, FS_ALONE, &one), 0);
	CHECK(access(name_in("lock"), F_OK) != 0);
	CHECK_INT(fs_lock(fs_posix(), dir, NULL, FS_ALONE, &two), 0);
	CHECK_INT(try_lock("me"), -EWOULDBLOCK);
	fs_unlock(one);
	fs_unlock(two);
	CHECK_INT(fs_lock(fs_posix(), dir, "me", FS_ALONE, &one), 0);
	CHECK_INT(try_lock("you"), -EWOULDBLOCK);
	CHECK_INT(try_lock(NULL), -EWOULDBLOCK);
	CHECK_INT(unlink(name_in("lock")), 0);
	CHECK_INT(try_lock("you"), -EWOULDBLOCK);
	CHECK_INT(try_lock(NULL), -EWOULDBLOCK);
	fs_unlock(one);
	CHECK_INT(try_lock("you"), 0);
	end();
}

/* On a network, another machine may see only the lock of the file. */
static void a_lock_of_the_file_alone_counts(void)
{
	int fd;

	begin();
	CHECK_INT(try_lock("me"), 0);
	fd = open(name_in("lock"), O_RDWR);
	CHECK_INT(flock(fd, LOCK_EX), 0);
	CHECK_INT(try_lock("me"), -EWOULDBLOCK);
	CHECK_INT(try_lock(NULL), -EWOULDBLOCK);
	close(fd);
	CHECK_INT(try_lock("me"), 0);
	end();
}

static void the_ballast_knows_what_it_has_lent_to_compaction(void)
{
	struct fs *fs = fs_posix();

	begin();
	CHECK(!ballast_has_lent(fs, dir, 1));
	CHECK_INT(ballast_fill(fs, dir, 0), 0);
	while (ballast_free(fs, dir, 0, BALLAST_LOG))
		CHECK(!ballast_has_lent(fs, dir, 1));
	CHECK(ballast_is_low(fs, dir));
	for (uint64_t lent = 1; lent <= 4; lent++) {
		CHECK(ballast_free(fs, dir, 0, BALLAST_COMPACTION));
		CHECK(ballast_has_lent(fs, dir, lent));
		CHECK(!ballast_has_lent(fs, dir, lent + 1));
	}
	CHECK(!ballast_free(fs, dir, 0, BALLAST_COMPACTION));
	CHECK(ballast_free(fs, dir, 0, BALLAST_STATE));
	CHECK_INT(ballast_fill(fs, dir, 0), 0);
	CHECK(!ballast_has_lent(fs, dir, 1));
	end();
}

static void a_locked_directory_is_followed_to_its_new_name(void)
{
	char moved[96], path[128];
	struct fs *fs;
	struct file *f;

	begin();
	CHECK_INT(fs_lock(fs_posix(), dir, "me", FS_ALONE, &fs), 0);
	snprintf(moved, sizeof(moved), "%s.moved", dir);
	CHECK_INT(rename(dir, moved), 0);
	CHECK_INT(mkdir(dir, 0700), 0);
	file_close(letters("a"));
	/* Nothing of this reaches the other one, which has the old name. */
	CHECK_INT(fs_open(fs, name_in("a"), FS_WRITE | FS_CREATE, &f), 0);
	file_close(f);
	CHECK_INT(fs_rename(fs, name_in("a"), name_in("b")), 0);
	CHECK_INT(fs_mkdir(fs, name_in("c")), 0);
	CHECK_INT(fs_sync_dir(fs, dir), 0);
	CHECK_INT(fs_unlink(fs, name_in("a")), -ENOENT);
	CHECK_INT(access(name_in("a"), F_OK), 0);
	CHECK(access(name_in("b"), F_OK) != 0);
	snprintf(path, sizeof(path), "%s/b", moved);
	CHECK_INT(access(path, F_OK), 0);
	CHECK_INT(try_lock("you"), 0);
	fs_unlock(fs);
	end();
	CHECK_INT(rename(moved, dir), 0);
	end();
}

TEST_MAIN(T(other_faults_go_where_they_went_before),
	  T(a_page_that_is_lost_reads_as_zeros),
	  T(a_page_that_was_repaired_comes_back),
	  T(thousands_of_maps_are_all_protected),
	  T_FULL(threads_map_and_unmap_while_pages_are_lost),
	  T(a_direct_read_leaves_the_cache_alone),
	  T(a_writer_is_alone_and_readers_share),
	  T(a_lock_of_the_file_alone_counts),
	  T(the_ballast_knows_what_it_has_lent_to_compaction),
	  T(a_locked_directory_is_followed_to_its_new_name))
