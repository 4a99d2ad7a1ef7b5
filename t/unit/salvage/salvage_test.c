/*
 * salvage_test.c - after any single damage, salvage keeps every write whose own
 * bytes are intact, and reports the others. KV_SALVAGE_SEEDS sets the seeds.
 */
#include "test.h"

#include "base/err.h"
#include "check/simfs/simfs.h"
#include "salvage/salvage.h"
#include "segment/prefix_tombstone.h"
#include "store/directory.h"
#include "store_ask.h"

#define KEYS 200u
#define BULK_MAX 30u
#define VALUE_MAX 300u
#define FILE_MAX (1u << 17)
#define PAGE 4096u
#define DAMAGES 25u /* of each store, one at a time */

static char keys[KEYS][8];
static unsigned model[KEYS]; /* the number of each key's write; 0: deleted */
static bool hit[KEYS];	     /* the damage has changed one of its items */
static unsigned random_state;
static struct store_salvage_report report;
static struct buf losses;

static unsigned below(size_t n)
{
	return (unsigned)((size_t)rand_r(&random_state) % n);
}

static struct slice value_of(unsigned key, unsigned write, char *room)
{
	snprintf(room, VALUE_MAX, "%u %*u", write, (int)(write * 37 % 280),
		 key);
	return slice_str(room);
}

static int open_store(struct simfs *disk, const char *dir, bool create)
{
	return store_open(&s, dir,
			  &(struct store_options){.fs = simfs_fs(disk),
						  .segment_min = 32768,
						  .segment_max = 32768,
						  .step = 4,
						  .create = create});
}

/* Sets, deletions, bulk writes that may name a key twice, prefix deletes. */
static void write_something(unsigned *writes)
{
	char values[BULK_MAX][VALUE_MAX];
	struct change changes[BULK_MAX];
	struct request req = {.op = OP_BULK_SET, .changes = changes};
	unsigned kind = below(40), k = below(KEYS);

	if (kind < 8) {
		CHECK_INT(del(keys[k]), model[k] != 0);
		model[k] = 0;
		return;
	}
	if (kind == 8) {
		req.has_range = true;
		req.range.prefix = slice_of(keys[k], 3);
		memset(&model[k - k % 10], 0, 10 * sizeof(*model));
	}
	req.nchanges = kind < 34 ? 1 : 1 + below(BULK_MAX);
	for (size_t i = 0; i < req.nchanges; i++, k = below(KEYS)) {
		model[k] = ++*writes;
		changes[i] = (struct change){
			.key = slice_str(keys[k]),
			.value = value_of(k, model[k], values[i]),
		};
	}
	CHECK_INT(execute(&req).code, 0);
}

/* A store that was closed, or killed after its last acknowledgement. */
static struct simfs *make_store(unsigned seed)
{
	struct simfs *disk = simfs_new(0), *killed;
	unsigned writes = 0;

	random_state = seed;
	memset(model, 0, sizeof(model));
	for (unsigned k = 0; k < KEYS; k++)
		snprintf(keys[k], sizeof(keys[k]), "k%03u", k);
	CHECK_INT(open_store(disk, "db", true), 0);
	for (unsigned n = 10 + below(below(2) ? 40 : 500); n > 0; n--) {
		write_something(&writes);
		if (below(4) != 0)
			continue;
		CHECK_INT(store_sync(s), 0);
		if (below(8) == 0)
			CHECK_INT(store_maintain(s), 0);
	}
	CHECK_INT(store_sync(s), 0);
	killed = seed % 2 ? simfs_clone(disk) : NULL;
	CHECK_INT(store_close(s), 0);
	if (killed == NULL)
		return disk;
	simfs_free(disk);
	return killed;
}

struct lottery {
	char name[64];
	unsigned tickets;
};

static void draw_file(void *arg, const char *name)
{
	struct lottery *l = arg;
	unsigned tickets = strstr(name, ".log") != NULL ? 8 : 1;

	l->tickets += tickets;
	if (below(l->tickets) < tickets)
		snprintf(l->name, sizeof(l->name), "%s", name);
}

/* Sets hit[] from a log file before and after. Returns where its records end.
 */
static size_t compare_items(const char *old, const char *new, size_t size,
			    size_t new_size)
{
	size_t at = SEGMENT_RECORDS_AT;
	struct segment_header h;
	struct stored_item item;
	struct record rec;
	uint32_t format;

	if (!segment_header_decode(old, &h, &format))
		return size;
	while (record_decode(old + at, size - at,
			     segment_seed(h.store_id, h.number), true, &rec)) {
		for (at += RECORD_HEADER; rec.count-- > 0; at += item.size) {
			CHECK(item_decode(old + at, size - at, &item));
			if (at + item.size <= new_size &&
			    memcmp(old + at, new + at, item.size) == 0)
				continue;
			if (is_prefix_tombstone(item.key))
				item.key = slice_of(
					item.key.data + item.key.len - 3, 3);
			for (unsigned k = 0; k < KEYS; k++)
				hit[k] |= slice_has_prefix(slice_str(keys[k]),
							   item.key);
		}
	}
	return at;
}

enum harm { FLIP, ZEROS, NOISE, TRUNCATE, REMOVE, HARMS };

/* Returns whether the file still exists. */
static bool damage(struct fs *fs, char *story, size_t story_max)
{
	static char old[FILE_MAX], new[FILE_MAX];
	enum harm harm = below(2) ? FLIP : below(HARMS);
	size_t size, new_size, at, len = 512u << below(5);
	struct lottery file = {0};
	struct file *f;

	CHECK_INT(fs_list(fs, "db", draw_file, &file), 0);
	CHECK_INT(directory_open(fs, "db", file.name, FS_READ, &f), 0);
	memset(old, 0, PAGE);
	size = (size_t)file_pread(f, old, FILE_MAX, 0);
	file_close(f);
	CHECK(size < FILE_MAX - 2 * PAGE);
	memcpy(new, old, size);
	at = below(compare_items(old, old, size, size) + 1);
	if (harm == FLIP)
		new[at] = (char)(new[at] ^ 1 << below(8));
	for (size_t i = 0; i < len && (harm == ZEROS || harm == NOISE); i++)
		new[at - at % 512 + i] = (char)(harm == NOISE ? below(256) : 0);
	new_size = harm == REMOVE ? 0 : harm == TRUNCATE ? at : size;
	memset(hit, 0, sizeof(hit));
	if (strstr(file.name, ".log") != NULL)
		compare_items(old, new, size, new_size);
	CHECK_INT(harm == REMOVE ? directory_unlink(fs, "db", file.name)
				 : directory_replace(fs, "db", file.name, new,
						     new_size),
		  0);
	snprintf(story, story_max, "harm %d to %s at %zu (%zu)", harm,
		 file.name, at, len);
	return harm != REMOVE;
}

static void note_loss(void *arg, const char *line)
{
	buf_printf(arg, "# %s\n", line);
}

static int salvage(struct simfs *disk)
{
	int r;

	buf_clear(&losses);
	r = store_salvage("db", "new", simfs_fs(disk), note_loss, &losses,
			  &report);
	buf_append(&losses, "", 1);
	return r;
}

static void check_salvaged(struct simfs *disk, unsigned seed, const char *story)
{
	CHECK_INT(open_store(disk, "new", false), 0);
	CHECK_INT(count_all(), report.kept);
	for (unsigned k = 0; k < KEYS; k++) {
		struct reply r = get(keys[k]);
		char room[VALUE_MAX];
		unsigned write = 0;

		CHECK_INT(r.code, 0);
		if (r.items[0].found) {
			write = (unsigned)strtoul(r.items[0].value.data, NULL,
						  10);
			CHECK(slice_eq(r.items[0].value,
				       value_of(k, write, room)));
		}
		if (write != model[k] &&
		    !(hit[k] &&
		      (report.unnamed || strstr(losses.data, keys[k]) != NULL)))
			test_fail(__FILE__, __LINE__,
				  "seed %u, %s: %s has write %u, not %u\n%s",
				  seed, story, keys[k], write, model[k],
				  losses.data);
	}
	CHECK_INT(store_close(s), 0);
}

static void damage_costs_only_the_writes_that_it_hits(void)
{
	const char *given = getenv("KV_SALVAGE_SEEDS");
	unsigned seeds = given != NULL ? (unsigned)strtoul(given, NULL, 10)
				       : test_rounds(60);

	for (unsigned seed = 1; seed <= seeds; seed++) {
		struct simfs *sound = make_store(seed);

		for (unsigned i = 0; i <= DAMAGES; i++) {
			struct simfs *disk = simfs_clone(sound);
			char story[160] = "no damage";
			bool has_all = i == 0 || damage(simfs_fs(disk), story,
							sizeof(story));

			if (salvage(disk) == 0)
				check_salvaged(disk, seed, story);
			else
				CHECK_STR(err_text(),
					  "'db' contains no segments");
			CHECK(!has_all ||
			      strstr(losses.data, "is missing\n") == NULL);
			CHECK(i != 0 || report.losses == 0);
			simfs_free(disk);
		}
		simfs_free(sound);
	}
}

static unsigned any_version(void *arg, const struct simfs_piece *piece)
{
	(void)arg;
	return below(piece->versions);
}

static void an_interrupted_salvage_is_refused_and_can_be_repeated(void)
{
	struct simfs *sound = make_store(2);
	unsigned refused = 0;

	for (unsigned step = 1, fired = 1; fired; step++) {
		struct simfs *disk = simfs_clone(sound), *after;

		simfs_inject(disk, &(struct simfs_fault){.kind = SIMFS_CUT,
							 .only = SIMFS_CHANGES,
							 .nth = step});
		CHECK(salvage(disk) == 0 || simfs_fired(disk) != 0);
		fired = simfs_fired(disk) != 0;
		after = simfs_power_cycle(disk, any_version, NULL);
		if (open_store(after, "new", false) == 0) {
			CHECK_INT(store_close(s), 0);
		} else {
			refused += strstr(err_text(), "did not finish") != NULL;
			CHECK_INT(salvage(after), 0);
		}
		CHECK_INT(report.losses, 0);
		check_salvaged(after, step, "a power cut");
		simfs_free(after);
		simfs_free(disk);
	}
	CHECK(refused > 10);
	simfs_free(sound);
}

static void a_log_file_inside_a_damaged_value_adds_no_keys(void)
{
	static const char log[] = "0000000000000001.log";
	static char file[2 * PAGE];
	struct simfs *disk = simfs_new(0);

	CHECK_INT(open_store(disk, "other", true), 0);
	CHECK_INT(set("foreign", "v"), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(directory_read(simfs_fs(disk), "other", log, file,
				 sizeof(file)),
		  0);
	CHECK_INT(open_store(disk, "db", true), 0);
	CHECK_INT(set_ttl("8 bytes:", slice_of(file, sizeof(file)), 0), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(simfs_damage(disk, "db/0000000000000001.log",
			       SEGMENT_RECORDS_AT + RECORD_HEADER + ITEM_HEAD,
			       1),
		  0);
	CHECK_INT(salvage(disk), 0);
	CHECK(report.kept == 0 && report.unnamed);
	simfs_free(disk);
}

TEST_MAIN(T(damage_costs_only_the_writes_that_it_hits),
	  T(an_interrupted_salvage_is_refused_and_can_be_repeated),
	  T(a_log_file_inside_a_damaged_value_adds_no_keys))
