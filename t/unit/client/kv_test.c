/*
 * kv_test.c - the calls of kv.h that no program makes, on a directory.
 */
#include "base/clock.h"
#include "client/client.h"
#include "fs/flags.h"
#include "kv.h"
#include "test.h"

#include <stdlib.h>
#include <unistd.h>

static char dir[32];

static kv *begin(void)
{
	kv *db;

	snprintf(dir, sizeof(dir), "/tmp/kv_test.XXXXXX");
	CHECK(mkdtemp(dir) != NULL);
	CHECK_INT(
		kv_open(&db, &(struct kv_options){.dir = dir, .create = true}),
		0);
	return db;
}

static void end(kv *db)
{
	char command[64];

	kv_close(db);
	snprintf(command, sizeof(command), "rm -rf '%s'", dir);
	CHECK_INT(system(command), 0);
}

static uint64_t count(kv *db)
{
	const struct kv_range all = {0};
	uint64_t n = 0;

	CHECK_INT(kv_count(db, &all, &n), 0);
	return n;
}

static void a_prefix_is_deleted_and_nothing_else(void)
{
	const struct kv_pair pairs[] = {
		{.key = "a:1", .key_len = 3},
		{.key = "a:2", .key_len = 3},
		{.key = "b:1", .key_len = 3},
	};
	uint64_t deleted;
	void *value;
	size_t len;
	kv *db = begin();

	CHECK_INT(kv_ping(db), 0);
	CHECK_INT(kv_bulk_set(db, pairs, 3, NULL), 0);
	CHECK_INT(kv_delete_prefix(db, "a:", 2, &deleted), 0);
	CHECK_INT((int)deleted, 2);
	CHECK_INT((int)count(db), 1);
	CHECK_INT(kv_delete_prefix(db, "a:", 2, &deleted), 0);
	CHECK_INT((int)deleted, 0);
	CHECK_INT(kv_get(db, "", 0, &value, &len, NULL), KV_EUSAGE);
	CHECK_STR(kv_error_detail(), "a key must not be empty");
	CHECK_INT(kv_delete_prefix(db, "", 0, NULL), 0);
	CHECK_INT((int)count(db), 0);
	end(db);
}

/* A handle may stay open for long, and its snapshot would go stale. */
static void a_reader_gets_no_snapshot_beside_an_on_demand_server(void)
{
	kv *db = begin();
	int fd = dir_flags_open(dir);

	kv_close(db);
	CHECK(dir_flag_raise(fd, DIR_ON_DEMAND));
	CHECK_INT(kv_open(&db,
			  &(struct kv_options){.dir = dir, .read_only = true}),
		  0);
	CHECK(client_blocks_writers(db));
	close(fd);
	end(db);
}

static void a_client_waits_for_the_server_to_create_its_directory(void)
{
	const struct kv_options o = {
		.dir = "/dev/null/s", .server_only = true, .timeout_ms = 100};
	uint64_t began_ms = clock_monotonic_ms();
	kv *db;

	CHECK_INT(kv_open(&db, &o), KV_EUNREACHABLE);
	CHECK(clock_monotonic_ms() - began_ms >= o.timeout_ms / 2);
}

TEST_MAIN(T(a_reader_gets_no_snapshot_beside_an_on_demand_server),
	  T(a_client_waits_for_the_server_to_create_its_directory),
	  T(a_prefix_is_deleted_and_nothing_else))
