/*
 * cow_test.c - a store on a full copy-on-write disk, where overwriting a
 * preallocated segment fails with ENOSPC at the write or at the sync.
 */
#include "base/err.h"
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "store_ask.h"
#include "test.h"

#define SEGMENT 16384u
#define KEYS 40u
#define SECOND 1000u

static struct simfs *sim;
static uint64_t now_ms;
static bool on_demand;
static char failed_file[64]; /* whose sync has failed */

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static void open_store(struct simfs *disk)
{
	struct store_options o = {
		.fs = simfs_fs(disk),
		.now_ms = read_now,
		.segment_min = SEGMENT,
		.segment_max = SEGMENT,
		.create = true,
		.role = on_demand ? STORE_WRITER : STORE_SERVER,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

/* Background work, for that long. */
static void pass(uint64_t ms)
{
	for (uint64_t end = now_ms + ms; now_ms <= end; now_ms += SECOND / 2) {
		struct store_task *task;

		while ((task = store_task_begin(s)) != NULL) {
			store_task_run(task);
			(void)store_task_end(s, task);
		}
	}
}

static const char *name_of(unsigned key)
{
	static char name[16];

	snprintf(name, sizeof(name), "key%u", key);
	return name;
}

static const char *value_of(unsigned n)
{
	static char value[700];

	snprintf(value, sizeof(value), "%0690u", n);
	return value;
}

static int sync_store(void)
{
	const char *why;
	int r = store_sync(s);

	CHECK_INT(store_failed(s, &why), 0);
	return r;
}

static int put(unsigned key, unsigned n)
{
	int r = set(name_of(key), value_of(n));

	return r != 0 ? r : sync_store();
}

static void leave_free(uint64_t bytes)
{
	simfs_limit(sim, UINT64_MAX);
	simfs_limit(sim, UINT64_MAX - fs_room(simfs_fs(sim), "/") + bytes);
}

static void begin(enum simfs_cow mode)
{
	now_ms = 1700000000000;
	sim = simfs_new(0);
	CHECK(sim != NULL);
	simfs_copy_on_write(sim, mode);
	if (!on_demand)
		simfs_share(sim);
	leave_free(1000 * (uint64_t)SEGMENT);
	open_store(sim);
	for (unsigned key = 0; key < KEYS; key++) {
		CHECK_INT(put(key, 1), 0);
		pass(0);
	}
}

static void end(void)
{
	CHECK_INT(store_close(s), 0);
	CHECK_INT(simfs_in_use(sim), 0);
	simfs_free(sim);
	on_demand = false;
}

static bool is_full(void)
{
	const char *why;

	return store_is_full(s, &why);
}

static void delete_and_recover(void)
{
	CHECK(is_full());
	CHECK(has(name_of(0), value_of(1)));
	for (unsigned key = 1; key < 10; key++) {
		CHECK_INT(del(name_of(key)), 1);
		CHECK_INT(sync_store(), 0);
		leave_free(0); /* others take what was freed */
	}
	CHECK_INT(put(0, 3), KV_EFULL);
	simfs_limit(sim, 0);
	pass(2 * SECOND);
	CHECK(!is_full());
	CHECK_INT(put(KEYS, 1), 0);
	CHECK_INT(store_close(s), 0);
	open_store(sim);
	for (unsigned key = 0; key <= KEYS; key++)
		CHECK(key >= 1 && key < 10 ? missing(name_of(key))
					   : has(name_of(key), value_of(1)));
	end();
}

static void a_failed_overwrite_is_a_full_disk(void)
{
	begin(SIMFS_COW_AT_WRITE);
	leave_free(SIMFS_SECTOR); /* part of the record is written */
	CHECK_INT(put(0, 2), KV_EFULL);
	CHECK(strstr(err_text(), "No space left") != NULL);
	pass(3 * SECOND);
	delete_and_recover();
}

static void a_deletion_is_not_refused_for_a_set_in_its_group(void)
{
	begin(SIMFS_COW_AT_WRITE);
	leave_free(0);
	CHECK_INT(set(name_of(0), value_of(1)), 0);
	CHECK_INT(del(name_of(1)), 1);
	CHECK_INT(sync_store(), 0);
	CHECK(missing(name_of(1)));
	CHECK_INT(put(0, 2), KV_EFULL);
	end();
}

/* The first sync fails; nothing may touch its file afterwards. */
static void watch_failed_file(void *arg, const struct simfs *disk,
			      const struct simfs_step *step)
{
	bool *armed = arg;

	(void)disk;
	if (step->op != SIMFS_SYNC && step->op != SIMFS_PWRITE)
		return;
	CHECK(strcmp(step->path, failed_file) != 0);
	if (*armed && step->op == SIMFS_SYNC) {
		snprintf(failed_file, sizeof(failed_file), "%s", step->path);
		*armed = false;
	}
}

static void a_file_whose_sync_found_no_space_is_left_alone(void)
{
	bool armed = true;

	begin(SIMFS_COW_AT_SYNC);
	leave_free(0);
	simfs_watch(sim, watch_failed_file, &armed);
	CHECK_INT(put(0, 1), 0); /* in a new segment, on the ballast */
	CHECK(!armed);
	CHECK(is_full());
	CHECK_INT(del(name_of(1)), 1);
	CHECK_INT(sync_store(), 0);
	simfs_limit(sim, 0);
	pass(2 * SECOND);
	CHECK_INT(put(1, 2), 0);
	end();
}

static void without_a_ballast_a_spare_makes_space_for_deletions(void)
{
	on_demand = true;
	begin(SIMFS_COW_AT_WRITE);
	leave_free(0);
	CHECK_INT(put(0, 2), KV_EFULL);
	CHECK_INT(del(name_of(1)), 1);
	CHECK_INT(sync_store(), 0);
	end();
}

/* ---- random fillings, with a power cut after every write ---- */

/* By key: the values that a restart may find, as bits; 0 is none. */
static uint64_t allowed[KEYS];

static unsigned pick(void *arg, const struct simfs_piece *piece)
{
	return (unsigned)(random_next(arg) % piece->versions);
}

static bool is_allowed(unsigned key)
{
	for (unsigned n = 0; n < 64; n++)
		if ((allowed[key] >> n & 1) != 0 &&
		    (n == 0 ? missing(name_of(key))
			    : has(name_of(key), value_of(n))))
			return true;
	return false;
}

static void check_restart(uint64_t *seed, bool keep_all)
{
	struct simfs *next = keep_all ? simfs_clone(sim)
				      : simfs_power_cycle(sim, pick, seed);
	struct store *running = s;

	CHECK(next != NULL);
	simfs_limit(next, 0);
	open_store(next);
	for (unsigned key = 0; key < KEYS; key++)
		CHECK(is_allowed(key));
	CHECK_INT(store_close(s), 0);
	simfs_free(next);
	s = running;
}

/* One group of sets to `n`, or of deletions if that is 0. */
static int write_group(unsigned first, unsigned count, unsigned n)
{
	uint64_t seq[KEYS] = {0};
	int r;

	for (unsigned key = first; key < first + count; key++) {
		uint64_t before = store_appended(s);

		if (n == 0)
			(void)del(name_of(key));
		else
			(void)set(name_of(key), value_of(n));
		if (store_appended(s) != before)
			seq[key] = store_appended(s);
	}
	r = sync_store();
	CHECK(r == 0 || r == KV_EFULL || r == KV_EUNKNOWN);
	for (unsigned key = first; key < first + count; key++) {
		if (seq[key] != 0 && seq[key] <= store_durable(s))
			allowed[key] = (uint64_t)1 << n;
		else if (seq[key] != 0 && r == KV_EUNKNOWN)
			allowed[key] |= (uint64_t)1 << n;
	}
	return r;
}

static void refused_writes_never_return_and_others_stay(void)
{
	unsigned refused = 0, unknown = 0;

	for (uint64_t round = 0; round < 40; round++) {
		uint64_t seed = round;

		on_demand = round % 4 >= 2;
		begin(round % 2 ? SIMFS_COW_AT_SYNC : SIMFS_COW_AT_WRITE);
		for (unsigned key = 0; key < KEYS; key++)
			allowed[key] = 2;
		for (unsigned n = 2; n < 40; n++) {
			uint64_t x = random_next(&seed);
			int r;

			leave_free(x % 4 == 0 ? 20 * (uint64_t)SEGMENT
					      : (x >> 8) % 3000);
			pass((x >> 24) % 3 * SECOND);
			r = write_group((unsigned)(x >> 32) % (KEYS - 8),
					1 + (unsigned)(x >> 44) % 8,
					(x >> 52) % 3 == 0 ? 0 : n);
			refused += r == KV_EFULL;
			unknown += r == KV_EUNKNOWN;
			check_restart(&seed, n % 2 != 0);
		}
		simfs_limit(sim, 0);
		pass(3 * SECOND);
		CHECK_INT(put(0, 1), 0);
		end();
	}
	CHECK(refused != 0 && unknown != 0);
}

static void a_segment_whose_name_cannot_be_synced_does_not_fail_the_store(void)
{
	uint64_t seed = 1;
	unsigned n;
	int r = 0;

	begin(SIMFS_IN_PLACE);
	for (unsigned key = 0; key < KEYS; key++)
		allowed[key] = 2;
	simfs_inject(sim, &(struct simfs_fault){
				  .kind = SIMFS_FAIL,
				  .only = SIMFS_ONLY(SIMFS_SYNC_DIR),
				  .nth = 1,
				  .sticky = true,
				  .error = ENOSPC,
			  });
	for (n = 2; r == 0 && n < 60; n++)
		r = write_group(0, 1, n);
	CHECK_INT(r, KV_EUNKNOWN);
	/* It would fit in the segment before. */
	CHECK_INT(write_group(1, 1, 0), KV_EFULL);
	for (unsigned i = 0; i < 20; i++)
		check_restart(&seed, i == 0);
	simfs_clear_faults(sim);
	pass(3 * SECOND);
	CHECK_INT(write_group(1, 1, 0), 0);
	CHECK_INT(write_group(0, 1, n), 0);
	for (unsigned i = 0; i < 20; i++)
		check_restart(&seed, i == 0);
	end();
}

TEST_MAIN(T(a_failed_overwrite_is_a_full_disk),
	  T(a_deletion_is_not_refused_for_a_set_in_its_group),
	  T(a_file_whose_sync_found_no_space_is_left_alone),
	  T(without_a_ballast_a_spare_makes_space_for_deletions),
	  T_FULL(refused_writes_never_return_and_others_stay),
	  T(a_segment_whose_name_cannot_be_synced_does_not_fail_the_store))
