/*
 * A store's open files do not grow with its segments, and lack of descriptors
 * is never taken for damage. On the real file system.
 */
#include "exec/exec.h"
#include "salvage/salvage.h"
#include "store/store.h"
#include "test.h"

#include <fcntl.h>
#include <ftw.h>
#include <sys/resource.h>
#include <unistd.h>

#define SEGMENTS 100u
#define SEGMENT 8192u
#define VALUE 3000u /* one fills a segment */

static char top[64], db[80];
static struct rlimit original;

static int remove_one(const char *path, const struct stat *st, int kind,
		      struct FTW *at)
{
	(void)st;
	(void)kind;
	(void)at;
	return remove(path);
}

static void remove_tree(const char *path)
{
	nftw(path, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

static void clean_up(void)
{
	setrlimit(RLIMIT_NOFILE, &original);
	remove_tree(top);
}

/* Leaves the process exactly n more descriptors. */
static void allow(unsigned n)
{
	struct rlimit limit = original;
	int fd = 0;

	for (; n > 0; fd++)
		n -= fcntl(fd, F_GETFD) < 0;
	limit.rlim_cur = (rlim_t)fd;
	CHECK_INT(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static int ask(struct store *s, enum op op, unsigned i)
{
	static char value[VALUE];
	char name[16];
	struct change c = {.kind = CHANGE_SET, .value = slice_of(value, VALUE)};
	struct request req = {.op = op};
	struct reply reply;

	snprintf(name, sizeof(name), "key%u", i);
	c.key = slice_str(name);
	if (op == OP_SET)
		req = (struct request){.op = op, .changes = &c, .nchanges = 1};
	else
		req = (struct request){.op = op, .keys = &c.key, .nkeys = 1};
	store_execute(s, &req, &reply);
	if (op == OP_GET && reply.code == 0)
		CHECK_INT(reply.items[0].value.len, VALUE);
	return reply.code;
}

static int open_db(struct store **s, bool on_demand)
{
	struct store_options options = {.create = true,
					.role = on_demand ? STORE_WRITER
							  : STORE_SERVER,
					.segment_min = SEGMENT,
					.segment_max = SEGMENT};

	return store_open(s, db, &options);
}

/* Made once, with few descriptors. */
static void need_store(void)
{
	struct store *s;

	if (top[0] != '\0')
		return;
	CHECK_INT(getrlimit(RLIMIT_NOFILE, &original), 0);
	snprintf(top, sizeof(top), "/tmp/kv-descriptors-XXXXXX");
	CHECK(mkdtemp(top) != NULL);
	atexit(clean_up);
	snprintf(db, sizeof(db), "%s/db", top);
	allow(20);
	CHECK_INT(open_db(&s, false), 0);
	for (unsigned i = 0; i < SEGMENTS; i++) {
		CHECK_INT(ask(s, OP_SET, i), 0);
		CHECK_INT(store_maintain(s), 0);
	}
	CHECK_INT(store_close(s), 0);
}

static void many_segments_are_served_with_few_descriptors(void)
{
	struct store *s;

	need_store();
	allow(20);
	for (int on_demand = 0; on_demand < 2; on_demand++) {
		CHECK_INT(open_db(&s, on_demand), 0);
		for (unsigned i = 0; i < SEGMENTS; i++)
			CHECK_INT(ask(s, OP_GET, i), 0);
		CHECK_INT(ask(s, OP_SET, 0), 0);
		CHECK_INT(store_close(s), 0);
	}
}

static void checking_finds_no_damage_at_any_limit(void)
{
	struct store_check_report report;
	int r;

	need_store();
	for (unsigned n = 1; n <= 20; n++) {
		allow(n);
		r = store_check(db, NULL, &report);
		CHECK(r == 0 || r == KV_EFULL);
		CHECK_STR(report.damage, "");
	}
	CHECK_INT(r, 0);
	CHECK(report.segments >= SEGMENTS);
}

static void note_loss(void *arg, const char *line)
{
	printf("# %s\n", line);
	++*(unsigned *)arg;
}

static void salvaging_reports_no_loss_at_any_limit(void)
{
	struct store_salvage_report report;
	unsigned losses = 0;
	char to[80];
	int r = KV_EFULL;

	need_store();
	snprintf(to, sizeof(to), "%s/new", top);
	for (unsigned n = 1; n <= 20 && r != 0; n++) {
		allow(20);
		remove_tree(to);
		allow(n);
		r = store_salvage(db, to, NULL, note_loss, &losses, &report);
		CHECK(r == 0 || r == KV_EFULL);
		CHECK_INT(losses, 0);
	}
	CHECK_INT(r, 0);
	CHECK_INT(report.kept, SEGMENTS);
}

static struct file *make_file(unsigned i, char path[80])
{
	struct file *f;

	snprintf(path, 80, "%s/file%u", top, i);
	CHECK_INT(fs_open(fs_posix(), path, FS_WRITE | FS_CREATE, &f), 0);
	return f;
}

/* Makes the pool close every descriptor that it may. */
static void crowd_out(void)
{
	struct file *others[16];
	char path[80];

	for (unsigned i = 0; i < 16; i++) {
		others[i] = make_file(100 + i, path);
		file_unpin(others[i], path);
		CHECK_INT(unlink(path), 0);
	}
	for (unsigned i = 0; i < 16; i++)
		file_close(others[i]);
}

static void a_write_keeps_its_descriptor_until_it_is_synced(void)
{
	char path[80], byte;
	struct file *f;

	need_store();
	allow(20);
	f = make_file(0, path);
	file_unpin(f, path);
	crowd_out();
	CHECK_INT(file_pwrite(f, "x", 1, 0), 0);
	CHECK_INT(unlink(path), 0);
	crowd_out();
	CHECK_INT(file_sync(f), 0);
	crowd_out();
	CHECK_INT(file_pread(f, &byte, 1, 0), -ESTALE);
	file_close(f);
}

static void a_replaced_file_is_not_written_to(void)
{
	struct file *f, *other;
	char path[80], other_path[80];
	uint64_t size;

	need_store();
	allow(20);
	f = make_file(1, path);
	other = make_file(2, other_path);
	file_unpin(f, path);
	crowd_out();
	CHECK_INT(rename(other_path, path), 0);
	CHECK_INT(file_pwrite(f, "x", 1, 0), -ESTALE);
	CHECK_INT(file_size(other, &size), 0);
	CHECK_INT(size, 0);
	file_close(f);
	file_close(other);
}

TEST_MAIN(T(many_segments_are_served_with_few_descriptors),
	  T(checking_finds_no_damage_at_any_limit),
	  T(salvaging_reports_no_loss_at_any_limit),
	  T(a_write_keeps_its_descriptor_until_it_is_synced),
	  T(a_replaced_file_is_not_written_to))
