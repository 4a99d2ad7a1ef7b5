/*
 * expiry_floor_test.c - expired keys stay expired when the clock steps back
 * between programs that open a store without a server.
 */
#include "store_ask.h"
#include "test.h"

#include "check/simfs/simfs.h"

#include <errno.h>

enum role { READER, WRITER, SERVER };

static struct simfs *disk;
static uint64_t now;

static uint64_t read_clock(void *arg)
{
	(void)arg;
	return now;
}

/* Each opening follows a power cut. */
static void reopen(enum role role, uint64_t at)
{
	struct simfs *next = simfs_power_cycle(disk, NULL, NULL);
	const struct store_options options = {
		.fs = simfs_fs(next),
		.now_ms = read_clock,
		.create = true,
		.role = role == READER	 ? STORE_READER
			: role == SERVER ? STORE_SERVER
					 : STORE_WRITER,
	};

	if (s != NULL)
		(void)store_close(s);
	simfs_free(disk);
	disk = next;
	now = at;
	CHECK_INT(store_open(&s, "store", &options), 0);
}

static void store_until(const char *key, uint64_t expires_ms)
{
	CHECK_INT(set_ttl(key, slice_str("v"), expires_ms), 0);
	CHECK_INT(store_sync(s), 0);
}

/* Leaves a reader that has seen "a" expire, and has not looked at "b". */
static void begin(void)
{
	if (s != NULL)
		(void)store_close(s);
	s = NULL;
	simfs_free(disk);
	disk = simfs_new(0);
	reopen(WRITER, 1000);
	store_until("a", 2000);
	store_until("b", 3000);
	reopen(READER, 9000);
	CHECK(missing("a"));
}

static void no_later_opening_sees_the_key(void)
{
	begin();
	store_raise_expiry_floor(s);
	for (enum role role = READER; role <= SERVER; role++) {
		reopen(role, 1000);
		CHECK(missing("a"));
		CHECK(has("b", "v"));
		CHECK_INT(count_all(), 1);
	}
}

static void a_key_written_after_the_step_gets_its_whole_ttl(void)
{
	for (enum role role = WRITER; role <= SERVER; role++) {
		begin();
		store_raise_expiry_floor(s);
		reopen(role, 2500);
		now = 1000;
		store_until("c", 1500);
		reopen(READER, 1400);
		CHECK(has("c", "v"));
		CHECK(missing("a"));
	}
}

static void count_floor(void *count, const char *name)
{
	*(int *)count += strncmp(name, "expired.", 8) == 0;
}

static void a_higher_floor_replaces_the_lower(void)
{
	int floors = 0;

	begin();
	store_raise_expiry_floor(s);
	CHECK(missing("b"));
	store_raise_expiry_floor(s);
	CHECK_INT(fs_list(simfs_fs(disk), "store", count_floor, &floors), 0);
	CHECK_INT(floors, 1);
	reopen(READER, 1000);
	CHECK_INT(count_all(), 0);
}

static void on_a_read_only_disk_it_holds_until_the_store_is_closed(void)
{
	const struct simfs_fault fault = {.only = SIMFS_CHANGES,
					  .nth = 1,
					  .sticky = true,
					  .error = EROFS};

	begin();
	simfs_inject(disk, &fault);
	store_raise_expiry_floor(s);
	now = 1000;
	CHECK(missing("a"));
}

TEST_MAIN(T(no_later_opening_sees_the_key),
	  T(a_key_written_after_the_step_gets_its_whole_ttl),
	  T(a_higher_floor_replaces_the_lower),
	  T(on_a_read_only_disk_it_holds_until_the_store_is_closed))
