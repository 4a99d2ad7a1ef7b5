/*
 * space_test.c - the claims of store/space.c, for random fills of a disk: the
 * reserve is always there, and deleting or expiring keys makes room again.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <sys/param.h>

#define SEGMENT ((uint64_t)32 << 10)
#define KEYS_MAX 60000u
#define BATCH_MAX 4000u
#define HOUR_MS UINT64_C(3600000)

enum removal { SCATTERED, OLDEST, EXPIRY, REMOVALS };

struct trial {
	uint64_t disk;
	enum store_role role;
	enum removal removal;
	unsigned batch, key_len, value_len;
	bool compresses, keeps_history, has_neighbour;
};

static struct simfs *sim;
static struct trial trial;
static uint64_t now_ms;
static bool is_stored[KEYS_MAX];

static uint64_t read_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static void open_store(void)
{
	const struct store_options o = {
		.fs = simfs_fs(sim),
		.now_ms = read_now,
		.segment_min = SEGMENT,
		.segment_max = 16 * SEGMENT,
		.log_keep = trial.keeps_history ? trial.disk : 0,
		.compress = trial.compresses && trial.role == STORE_SERVER
				    ? STORE_COMPRESS_ON
				    : STORE_COMPRESS_KEEP,
		.role = trial.role,
		.create = true,
	};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

/* Keys differ early, so that an index saves nothing of them. */
static struct slice key_of(unsigned i, char *room)
{
	memset(room, 'k', trial.key_len);
	(void)snprintf(room, 9, "%08x", i * 2654435761u);
	room[8] = ':';
	return slice_of(room, trial.key_len);
}

/* A server's ticks and tasks, for as long as a write would wait. */
static void serve(void)
{
	struct store_task *task;

	(void)store_expire_step(s, 1000);
	(void)store_sync(s);
	while ((task = store_task_begin(s)) != NULL) {
		store_task_run(task);
		(void)store_task_end(s, task);
	}
	now_ms += 100;
}

static int try_write(const struct request *req)
{
	struct reply reply;

	store_execute(s, req, &reply);
	if (reply.code == 0)
		CHECK_INT(store_sync(s), 0); /* what is admitted fits */
	return reply.code;
}

/* As client/embedded.c or exec/executor.c does it. */
static int write_changes(const struct request *req)
{
	int r = try_write(req);

	if (trial.role == STORE_WRITER) {
		if (r == KV_EFULL) {
			(void)store_make_room(s);
			r = try_write(req);
		}
		store_keep_up(s);
		return r;
	}
	for (unsigned i = 0; r == KV_EFULL && store_awaits_room(s); i++) {
		CHECK(i < 1000);
		serve();
		r = try_write(req);
	}
	serve();
	return r;
}

static int change_keys(const unsigned *numbers, size_t n, bool deletes,
		       uint64_t ttl_ms)
{
	static struct change changes[BATCH_MAX];
	static char keys[BATCH_MAX][400], value[60000];
	const struct request req = {.op = deletes ? OP_DELETE : OP_BULK_SET,
				    .changes = changes,
				    .nchanges = n};
	int r;

	memset(value, 'v', trial.value_len);
	for (size_t i = 0; i < n; i++)
		changes[i] = (struct change){
			.kind = deletes ? CHANGE_DELETE : CHANGE_SET,
			.key = key_of(numbers[i], keys[i]),
			.value = slice_of(value, deletes ? 0 : trial.value_len),
			.expires_ms = ttl_ms != 0 ? now_ms + ttl_ms : 0,
		};
	r = write_changes(&req);
	if (r != KV_EFULL)
		CHECK_INT(r, 0);
	for (size_t i = 0; i < n && r == 0; i++)
		is_stored[numbers[i]] = !deletes;
	space_look(s);
	CHECK(s->space.sum.surplus >= -2 * (int64_t)s->space.sum.least);
	return r;
}

/* Adds absent keys until not even one fits. Returns how many are stored. */
static unsigned fill(uint64_t ttl_ms)
{
	static unsigned numbers[BATCH_MAX];
	unsigned next = 0, stored = 0;

	for (unsigned batch = trial.batch; batch != 0;) {
		unsigned at = next, n = 0;

		for (; n < batch; at++) {
			CHECK(at < KEYS_MAX);
			if (!is_stored[at])
				numbers[n++] = at;
		}
		if (change_keys(numbers, n, false, ttl_ms) == 0)
			next = at;
		else
			batch /= 4;
	}
	for (unsigned i = 0; i < KEYS_MAX; i++)
		stored += is_stored[i];
	return stored;
}

static void delete_part(uint64_t *seed, unsigned stored)
{
	unsigned chunk = 1 + (unsigned)random_below(
				     seed, SEGMENT / 2 / (trial.key_len + 32));
	uint64_t percent = 30 + random_below(seed, 71);
	static unsigned numbers[BATCH_MAX];
	size_t n = 0;

	for (unsigned i = 0; i < stored; i++) {
		if (trial.removal == OLDEST ? i < stored * percent / 100
					    : random_below(seed, 100) < percent)
			numbers[n++] = i;
		if (n == chunk || (n != 0 && i == stored - 1)) {
			CHECK_INT(change_keys(numbers, n, true, 0), 0);
			n = 0;
		}
	}
}

static void reopen(void)
{
	(void)store_maintain(s);
	CHECK_INT(store_close(s), 0);
	open_store();
}

static void check_keys(unsigned stored)
{
	char key[401] = "";

	CHECK_INT(count_all(), stored);
	for (unsigned i = 0; i < KEYS_MAX; i += 37) {
		(void)key_of(i, key);
		CHECK_INT(missing(key), !is_stored[i]);
	}
}

static void choose_trial(uint64_t *seed)
{
	static const unsigned key_lens[] = {10, 40, 400};
	static const unsigned value_lens[] = {20, 200, 3000, 60000};
	uint64_t rows;

	trial = (struct trial){
		.disk = (40 + random_below(seed, 60)) * SEGMENT,
		.role = random_below(seed, 2) ? STORE_WRITER : STORE_SERVER,
		.removal = (enum removal)random_below(seed, REMOVALS),
		.key_len = key_lens[random_below(seed, 3)],
		.value_len = value_lens[random_below(seed, 4)],
		.keeps_history = random_below(seed, 2),
		.has_neighbour = random_below(seed, 2),
	};
	trial.compresses = trial.value_len == 20 && random_below(seed, 2);
	/* From small chunks to an atomic write of half the disk. */
	rows = trial.disk / (ITEM_HEAD + trial.key_len + trial.value_len) >>
	       (1 + random_below(seed, 7));
	trial.batch = (unsigned)MIN(rows + 1, BATCH_MAX);
}

static void run_trial(uint64_t seed)
{
	unsigned first, second;

	choose_trial(&seed);
	memset(is_stored, 0, sizeof(is_stored));
	now_ms = 1700000000000;
	sim = simfs_new(0);
	simfs_share(sim);
	simfs_limit(sim, trial.disk);
	open_store();
	first = fill(trial.removal == EXPIRY ? HOUR_MS * 24 : 0);
	reopen();
	if (trial.has_neighbour) /* it takes all that is free */
		simfs_limit(sim, trial.disk - fs_room(s->fs, "/db"));
	if (trial.removal == EXPIRY) {
		now_ms += HOUR_MS * 48;
		memset(is_stored, 0, sizeof(is_stored));
		for (unsigned i = 0; i < 200 && trial.role == STORE_SERVER; i++)
			serve();
	} else {
		delete_part(&seed, first);
	}
	trial.batch = 1 + (unsigned)SEGMENT / 2 /
				  (ITEM_HEAD + trial.key_len + trial.value_len);
	second = fill(0);
	/* What is missing can only have gone to the reserve or the neighbour.
	 */
	CHECK(second + 2 >= first - (first / 8));
	reopen();
	check_keys(second);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void removing_keys_always_frees_the_disk(void)
{
	for (uint64_t seed = 1; seed <= test_rounds(120); seed++)
		run_trial(seed);
}

static void an_atomic_write_of_half_the_disk_is_refused_with_advice(void)
{
	static unsigned numbers[BATCH_MAX];

	trial = (struct trial){.disk = 100 * SEGMENT,
			       .role = STORE_WRITER,
			       .key_len = 10,
			       .value_len = 990};
	for (unsigned i = 0; i < BATCH_MAX; i++)
		numbers[i] = i;
	now_ms = 1700000000000;
	sim = simfs_new(0);
	simfs_limit(sim, trial.disk);
	open_store();
	CHECK_INT(change_keys(numbers, 1600, false, 0), KV_EFULL);
	CHECK(strstr(err_text(), " more is needed") != NULL);
	CHECK(strstr(err_text(), "--chunk") != NULL);
	CHECK_INT(change_keys(numbers, 1300, false, 0), 0);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static unsigned count_segments(void)
{
	unsigned n = 0;

	SEGMENTS_FOREACH (seg, &s->segs)
		n++;
	return n;
}

/* Rewriting the one segment with a dead item would give no inode back. */
static void without_inodes_the_sweep_begins_with_a_merge(void)
{
	static char value[4 * SEGMENT], name[16];
	struct change c = {.key = slice_str("large"),
			   .value = slice_of(value, sizeof(value))};
	const struct request req = {.op = OP_SET, .changes = &c, .nchanges = 1};
	unsigned key = 0, before;
	bool has_begun = false;

	trial = (struct trial){
		.role = STORE_SERVER, .key_len = 10, .value_len = 990};
	now_ms = 1700000000000;
	sim = simfs_new(0);
	simfs_share(sim);
	simfs_limit(sim, 1u << 30);
	open_store();
	/* A merge may be as large as the largest segment. */
	CHECK_INT(write_changes(&req), 0);
	for (; count_segments() < 6; key++)
		CHECK_INT(change_keys(&key, 1, false, 0), 0);
	CHECK_INT(change_keys(&(unsigned){40}, 1, true, 0), 0);
	simfs_exhaust_inodes(sim);
	space_look(s);
	c.value.len = trial.value_len;
	do {
		CHECK(key < KEYS_MAX);
		c.key = key_of(key++, name);
	} while (try_write(&req) == 0);
	before = count_segments();
	CHECK(space_is_wanted(s));
	for (unsigned i = 0; !has_begun || s->work.compaction != nullptr; i++) {
		struct store_task *task = store_task_begin(s);

		CHECK(i < 1000);
		has_begun |= s->work.compaction != nullptr;
		if (task != nullptr) {
			store_task_run(task);
			CHECK_INT(store_task_end(s, task), 0);
		}
		now_ms += 100;
	}
	CHECK(count_segments() < before);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

TEST_MAIN(T_FULL(removing_keys_always_frees_the_disk),
	  T(without_inodes_the_sweep_begins_with_a_merge),
	  T(an_atomic_write_of_half_the_disk_is_refused_with_advice))
