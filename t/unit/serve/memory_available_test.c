/*
 * memory_available_test.c - the default memory limit, from made-up files of
 * /proc and /sys; and sizes on the command line.
 */
#include "base/parse.h"
#include "kv.h"
#include "serve/os/memory.h"
#include "test.h"

#include <ftw.h>
#include <stdcountof.h>
#include <sys/stat.h>

#define MIB(n) ((size_t)(n) << 20)
#define V2_MOUNT "30 23 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
#define V1_UNLIMITED "9223372036854771712\n"

static char root[64];

static void put(const char *name, const char *text)
{
	char path[256];
	FILE *f;

	CHECK(snprintf(path, sizeof(path), "%s/%s", root, name) > 0);
	for (char *p = path + strlen(root); (p = strchr(p + 1, '/')) != NULL;) {
		*p = '\0';
		(void)mkdir(path, 0700);
		*p = '/';
	}
	f = fopen(path, "we");
	CHECK(f != NULL && fputs(text, f) >= 0 && fclose(f) == 0);
}

/* With 1000 MiB. */
static void machine(const char *cgroup, const char *mountinfo)
{
	CHECK(snprintf(root, sizeof(root), "/tmp/memory_test.XXXXXX") > 0);
	CHECK(mkdtemp(root) != NULL);
	put("proc/meminfo", "MemTotal:        1024000 kB\nMemFree: 1 kB\n");
	put("proc/self/cgroup", cgroup);
	put("proc/self/mountinfo", mountinfo);
}

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

static void finish(void)
{
	CHECK_INT(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

static void without_a_lower_limit_the_machine_counts(void)
{
	machine("0::/a\n", V2_MOUNT);
	CHECK_INT(memory_available(root), MIB(1000));
	put("cg/a/memory.max", "max\n");
	put("cg/a/memory.high", "99999999999\n");
	CHECK_INT(memory_available(root), MIB(1000));
	finish();
}

static void v2_takes_the_lowest_of_all_ancestors(void)
{
	machine("0::/a/b/c\n", V2_MOUNT);
	put("cg/a/other/memory.max", "1048576\n");
	put("cg/a/b/c/memory.max", "524288000\n");
	CHECK_INT(memory_available(root), MIB(500));
	put("cg/a/memory.max", "419430400\n");
	CHECK_INT(memory_available(root), MIB(400));
	put("cg/a/b/memory.high", "314572800\n");
	CHECK_INT(memory_available(root), MIB(300));
	put("cg/memory.max", "209715200\n");
	CHECK_INT(memory_available(root), MIB(200));
	finish();
}

static void v1_uses_the_hierarchy_with_the_memory_controller(void)
{
	machine("5:cpu:/x\n4:blkio,memory:/a/b\n0::/\n", V2_MOUNT
		"31 23 0:27 / /cpu rw - cgroup cgroup rw,cpu\n"
		"32 23 0:28 / /m\\040n rw - cgroup cgroup rw,blkio,memory\n");
	put("cpu/a/b/memory.limit_in_bytes", "1048576\n");
	put("m n/a/b/memory.limit_in_bytes", V1_UNLIMITED);
	CHECK_INT(memory_available(root), MIB(1000));
	put("m n/a/memory.limit_in_bytes", "419430400\n");
	CHECK_INT(memory_available(root), MIB(400));
	finish();
}

static void a_container_sees_only_its_subtree(void)
{
	machine("4:memory:/docker/1/app\n",
		"31 23 0:28 /docker/10 /n rw - cgroup cgroup rw,memory\n"
		"32 23 0:28 /docker/1 /m rw - cgroup cgroup rw,memory\n");
	put("n/memory.limit_in_bytes", "1048576\n");
	put("m/memory.limit_in_bytes", "524288000\n");
	CHECK_INT(memory_available(root), MIB(500));
	put("m/app/memory.stat", "cache 1\nhierarchical_memory_limit "
				 "104857600\nhierarchical_memsw_limit 2\n");
	CHECK_INT(memory_available(root), MIB(100));
	finish();
}

static void malformed_files_are_ignored(void)
{
	machine("\n4\n4:memory\n0::/a\n",
		"\n - \n1 2 - cgroup2\n1 2 3 / /m - cgroup\n" V2_MOUNT);
	put("cg/a/memory.max", "");
	put("cg/a/memory.high", "-1\n");
	CHECK_INT(memory_available(root), MIB(1000));
	finish();
	CHECK(memory_available(root) > 0 && memory_available(root) < SIZE_MAX);
}

static void sizes_have_binary_suffixes(void)
{
	static const char *const bad[] = {
		"",	"M",   "1023", "-1G",	   " 1G",
		"1.5G", "1GB", "1X",   "8388608T", "18446744073709552640",
	};
	uint64_t n;

	CHECK(parse_size("size", "1024", 1024, &n) == 0 && n == 1024);
	CHECK(parse_size("size", "3k", 1024, &n) == 0 && n == 3072);
	CHECK(parse_size("size", "5M", 1024, &n) == 0 && n == MIB(5));
	CHECK(parse_size("size", "2T", 1024, &n) == 0 && n == UINT64_C(2)
									 << 40);
	for (size_t i = 0; i < countof(bad); i++)
		CHECK_INT(parse_size("size", bad[i], 1024, &n), KV_EUSAGE);
}

TEST_MAIN(T(without_a_lower_limit_the_machine_counts),
	  T(v2_takes_the_lowest_of_all_ancestors),
	  T(v1_uses_the_hierarchy_with_the_memory_controller),
	  T(a_container_sees_only_its_subtree), T(malformed_files_are_ignored),
	  T(sizes_have_binary_suffixes))
