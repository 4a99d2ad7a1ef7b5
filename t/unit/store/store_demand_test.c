/*
 * store_demand_test.c - a store that reads only what it is asked for, next to
 * one that reads all: they answer alike.
 */
#include "check/simfs/simfs.h"
#include "store/store_internal.h"
#include "store_ask.h"
#include "test.h"

#include <stdlib.h>

#define KEYS 400u
#define DIR "/db"

static struct simfs *sim;
static uint64_t random_state = 88172645463325252u;
static unsigned current[KEYS]; /* the number of each key's value; 0: none */

static unsigned lot(unsigned n)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 7;
	random_state ^= random_state << 17;
	return (unsigned)(random_state % n);
}

static void open_store(bool on_demand, bool read_only)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.segment_min = 8192,
		.segment_max = 8192,
		.create = true,
		.role = on_demand
				? (read_only ? STORE_READER : STORE_WRITER)
				: (read_only ? STORE_INSPECTOR : STORE_SERVER),
	};

	CHECK_INT(store_open(&s, DIR, &o), 0);
}

static void close_store(void)
{
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	s = NULL;
}

static char *name_of(unsigned key, char name[16])
{
	snprintf(name, 16, "k%02u.%02u", key / 20, key % 20);
	return name;
}

static char *text_of(unsigned number, char text[64])
{
	snprintf(text, 64, "value %u %s", number, "xxxxxxxxxxxxxxxxxxxxxxxxx");
	return text;
}

static void write_one(unsigned number)
{
	unsigned key = lot(KEYS);
	char name[16], text[64];

	name_of(key, name);
	if (lot(4) != 0) {
		CHECK_INT(set(name, text_of(number, text)), 0);
		current[key] = number;
	} else {
		CHECK_INT(del(name), current[key] != 0);
		current[key] = 0;
	}
	CHECK_INT(store_sync(s), 0);
}

static void read_one(unsigned key)
{
	char name[16], text[64];

	name_of(key, name);
	if (current[key] != 0)
		CHECK(has(name, text_of(current[key], text)));
	else
		CHECK(missing(name));
}

/* The keys that begin with "kNN.", up to a limit. */
static void scan_some(unsigned group, uint64_t limit)
{
	char prefix[16], name[16];
	struct request req = {.op = OP_SCAN, .has_range = true};
	struct reply r;
	size_t at = 0;

	snprintf(prefix, sizeof(prefix), "k%02u.", group);
	req.range.prefix = slice_str(prefix);
	req.range.limit = limit;
	r = execute(&req);
	CHECK_INT(r.code, 0);
	for (unsigned key = group * 20; key < group * 20 + 20; key++) {
		if (current[key] == 0 || (limit != 0 && at == limit))
			continue;
		CHECK(at < r.nitems);
		CHECK(slice_eq(r.items[at++].key,
			       slice_str(name_of(key, name))));
	}
	CHECK_INT(r.nitems, at);
}

static void it_answers_as_one_that_reads_all(void)
{
	unsigned number = 0, living = 0;

	sim = simfs_new(0);
	CHECK(sim != NULL);
	for (unsigned round = 0; round < 400; round++) {
		open_store(round % 5 != 0, false);
		for (unsigned i = lot(round % 7 == 0 ? 60 : 4); i > 0; i--)
			write_one(++number);
		read_one(lot(KEYS));
		scan_some(lot(20), lot(6));
		write_one(++number);
		read_one(lot(KEYS));
		if (round % 11 == 0) {
			living = 0;
			for (unsigned key = 0; key < KEYS; key++)
				living += current[key] != 0;
			CHECK_INT(count_all(), living);
		}
		close_store();
	}
	open_store(true, true);
	for (unsigned key = 0; key < KEYS; key++)
		read_one(key);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

/* Whoever is told that a key has expired has its deletion written. */
static void a_deletion_that_waits_is_there_when_all_is_read(void)
{
	struct request req = {.op = OP_COUNT, .has_range = true};
	struct slice old = slice_str("old");
	struct reply reply;

	sim = simfs_new(1 << 20);
	open_store(false, false);
	CHECK_INT(set("k", "1"), 0);
	CHECK_INT(set_ttl("old", slice_str("1"), 1), 0);
	close_store();
	open_store(true, false);
	store_execute(s,
		      &(struct request){.op = OP_GET, .keys = &old, .nkeys = 1},
		      &reply);
	CHECK_INT(reply.code, 0);
	store_execute(s, &req, &reply);
	CHECK_INT(reply.code, 0);
	CHECK_INT((int)reply.count, 1);
	close_store();
	simfs_free(sim);
}

/* ---- what it costs ---- */

static unsigned done[SIMFS_NOPS]; /* since begin_count() */

static void count_op(void *arg, const struct simfs *fs,
		     const struct simfs_step *step)
{
	(void)arg;
	(void)fs;
	done[step->op]++;
}

static void begin_count(void)
{
	memset(done, 0, sizeof(done));
	simfs_watch(sim, count_op, NULL);
}

/* Many segments, and a last one that is not full. */
static void fill(void)
{
	char name[16], text[64];

	sim = simfs_new(1 << 20);
	CHECK(sim != NULL);
	open_store(false, false);
	for (unsigned i = 0; i < 20 * KEYS; i++)
		CHECK_INT(set(name_of(i % KEYS, name), text_of(i, text)), 0);
	close_store();
	open_store(true, false);
	CHECK_INT(set("last", "1"), 0);
	close_store();
}

static void a_write_waits_for_the_disk_once(void)
{
	fill();
	begin_count();
	open_store(true, false);
	CHECK_INT(set("k00.01", "new"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(done[SIMFS_SYNC], 1);
	CHECK_INT(done[SIMFS_SYNC_DIR], 0);
	open_store(false, true);
	CHECK(has("k00.01", "new"));
	CHECK(has("last", "1"));
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void a_get_maps_only_what_has_the_key(void)
{
	unsigned segments = 0;
	char text[64];

	fill();
	begin_count();
	open_store(true, true);
	for (unsigned i = 0; i < s->segs.nslots; i++)
		segments += s->segs.slots[i] != NULL;
	CHECK(segments > 5);
	CHECK(has("k01.00", text_of(19 * KEYS + 20, text)));
	CHECK_INT(store_close(s), 0);
	/* The last segment, and the one with the key. */
	CHECK_INT(done[SIMFS_MAP], 2);
	simfs_free(sim);
}

/* Sealing a segment takes the index that its last owner has left. */
static void an_index_is_made_once(void)
{
	struct store_options o = {.create = true};
	struct fs_identity before, after;
	struct slice value;
	char *big = calloc(1, 100000);
	struct fs *fs;

	CHECK(big != NULL);
	value = slice_of(big, 100000);
	sim = simfs_new(16 << 20);
	CHECK(sim != NULL);
	o.fs = fs = simfs_fs(sim);
	o.segment_min = o.segment_max = 8 << 20;
	CHECK_INT(store_open(&s, DIR, &o), 0);
	for (unsigned i = 0; i < 20; i++)
		CHECK_INT(
			set_ttl((char[]){'a', (char)('a' + i), '\0'}, value, 0),
			0);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(fs_identify(fs, DIR "/0000000000000001.idx", &before), 0);
	CHECK_INT(store_open(&s, DIR, &o), 0);
	CHECK_INT(set("b", "1"), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK(segment_sealed(s->segs.slots[0]) &&
	      s->segs.slots[0]->index != NULL);
	CHECK_INT(s->segs.slots[0]->records, 20);
	CHECK_INT(store_close(s), 0);
	CHECK_INT(fs_identify(fs, DIR "/0000000000000001.idx", &after), 0);
	CHECK(fs_same(&before, &after));
	free(big);
	simfs_free(sim);
}

TEST_MAIN(T(it_answers_as_one_that_reads_all),
	  T(a_deletion_that_waits_is_there_when_all_is_read),
	  T(a_write_waits_for_the_disk_once),
	  T(a_get_maps_only_what_has_the_key), T(an_index_is_made_once))
