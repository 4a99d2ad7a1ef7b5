/*
 * partial_keys_test.c - two stores get the same random requests. One has all
 * keys in memory, and the other loads them as a program or an on-demand server.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "exec/exec.h"
#include "store/access/access.h"
#include "store/compact/reclaim.h"
#include "test.h"
#include "types/part.h"

#define KEYS 24000u
#define BATCH_MAX 1100u
#define NAME_BYTES 320u
#define HOUR_MS 3600000u

enum use { READER, WRITER, SERVER, USES };

static struct store *whole, *part;
static uint64_t seed = 1, now_ms = 1700000000000;
static bool has_subkeys;

static unsigned lot(unsigned n)
{
	return (unsigned)random_below(&seed, n);
}

static uint64_t read_clock(void *arg)
{
	(void)arg;
	return now_ms;
}

static struct store *open_store(struct simfs *disk, struct store_options o)
{
	struct store *s;

	o.fs = simfs_fs(disk);
	o.now_ms = read_clock;
	o.create = o.role != STORE_READER;
	o.segment_min = 32768;
	o.step = 8;
	CHECK_INT(store_open(&s, "s", &o), 0);
	return s;
}

/* Some are too long for an index to share their prefixes. */
static struct slice key_of(unsigned n, char name[NAME_BYTES])
{
	int len =
		snprintf(name, NAME_BYTES, "%05u%*s", n, n % 97 ? 0 : 300, "");

	return slice_of(name, (size_t)len);
}

static void compare_replies(const struct reply *a, const struct reply *b)
{
	CHECK_INT(b->code, a->code);
	CHECK_INT(b->count, a->count);
	CHECK_INT(b->nitems, a->nitems);
	for (size_t i = 0; i < a->nitems; i++) {
		CHECK_INT(b->items[i].found, a->items[i].found);
		CHECK_INT(b->items[i].part, a->items[i].part);
		CHECK(slice_eq(b->items[i].key, a->items[i].key));
		CHECK(slice_eq(b->items[i].value, a->items[i].value));
	}
}

/* Each store continues a scan with its own cursor, for up to three pages. */
static void compare(const struct request *req)
{
	struct request next[] = {*req, *req};
	struct buf cursors[2] = {0};
	struct reply replies[2];

	/* Another client's request may have been left half loaded. */
	if (part->serves && lot(4) == 0 && store_loads_for(part, req))
		return;
	for (unsigned page = 0; page < 3; page++) {
		store_execute(whole, &next[0], &replies[0]);
		store_execute(part, &next[1], &replies[1]);
		compare_replies(&replies[0], &replies[1]);
		if (req->op != OP_SCAN)
			break;
		CHECK_INT(replies[1].cursor.len != 0,
			  replies[0].cursor.len != 0);
		if (replies[0].cursor.len == 0)
			break;
		for (size_t i = 0; i < 2; i++) {
			buf_clear(&cursors[i]);
			buf_append_slice(&cursors[i], replies[i].cursor);
			next[i].cursor = buf_slice(&cursors[i]);
		}
	}
	buf_release(&cursors[0]);
	buf_release(&cursors[1]);
	if (!part->serves || lot(10) == 0)
		CHECK_INT(store_sync(part), 0);
}

static uint64_t draw_expiry(void)
{
	if (lot(9) != 0)
		return 0;
	return now_ms + (lot(4) != 0 ? 1 + lot(500) : HOUR_MS);
}

static void write_keys(unsigned first, unsigned span, unsigned n)
{
	static char names[BATCH_MAX][NAME_BYTES];
	static struct change changes[BATCH_MAX];

	for (unsigned i = 0; i < n; i++)
		changes[i] = (struct change){
			.key = key_of(first + lot(span), names[i]),
			.value = slice_of("123456789", 1 + lot(9)),
			.kind = lot(5) == 0 ? CHANGE_DELETE : CHANGE_SET,
			.expires_ms = draw_expiry(),
		};
	compare(&(struct request){
		.op = OP_BULK_SET, .changes = changes, .nchanges = n});
}

/* Small hashes are packed into one value, and large ones have subkeys. */
static void write_hash(struct slice key)
{
	struct change c = {
		.key = key, .part = true, .expires_ms = draw_expiry()};
	struct buf hash = {0};

	part_begin(&hash, &(struct part){.type = TYPE_HASH});
	for (unsigned n = has_subkeys && lot(2) != 0 ? 150 : 3; n > 0; n--) {
		struct slice field = slice_of((char *)&n, sizeof(n));

		part_add(&hash, TYPE_HASH,
			 &(struct element){.name = field, .value = field});
	}
	c.value = buf_slice(&hash);
	compare(&(struct request){
		.op = OP_BULK_SET, .changes = &c, .nchanges = 1});
	buf_release(&hash);
}

static void report(struct store *s, struct txn_stats *stats)
{
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(reclaim_all(s), 0);
	(void)store_expire(s, SIZE_MAX);
	store_report(s, stats);
}

static void compare_statistics(void)
{
	struct txn_stats a, b;
	int r = 1;

	while (part->demand != NULL && r == 1)
		r = demand_census_step(part);
	CHECK(r >= 0);
	report(whole, &a);
	report(part, &b);
	CHECK_INT(b.keys, a.keys);
	CHECK_INT(b.keys_with_ttl, a.keys_with_ttl);
	/* Subkeys are live until collected, which each does in its own time. */
	if (!has_subkeys)
		CHECK_INT(b.live_bytes, a.live_bytes);
}

/* Any combination of a prefix, bounds, a limit and a direction. */
static struct range draw_range(unsigned first, char names[3][NAME_BYTES])
{
	struct range range = {.reverse = lot(2), .keys_only = lot(4) == 0};

	if (lot(2) != 0)
		range.limit = 1 + lot(lot(2) != 0 ? 3 : 30);
	range.prefix = key_of(first + lot(300), names[0]);
	range.prefix.len = range.limit != 0 ? lot(5) : 3 + lot(2);
	if (lot(2) != 0)
		range.from = key_of(first + lot(300), names[1]);
	if (lot(2) != 0)
		range.to = key_of(first + lot(600), names[2]);
	if (range.from.len != 0 && range.to.len != 0 && lot(2) != 0)
		range.prefix.len = 0;
	return range;
}

static void ask_for_an_overlong_key(unsigned first)
{
	static char name[KV_KEY_MAX + 1];
	struct slice key = slice_of(name, sizeof(name));

	key_of(first, name);
	compare(&(struct request){.op = OP_GET, .keys = &key, .nkeys = 1});
	compare(&(struct request){.op = OP_SCAN, .range.prefix = key});
	compare(&(struct request){.op = OP_SCAN,
				  .range = {slice_of(name, 4), .from = key}});
}

/* Within 300 keys, so that requests overlap. */
static void request_near(unsigned first, enum use use)
{
	char names[3][NAME_BYTES];
	struct request req = {.op = OP_SCAN,
			      .has_range = true,
			      .range = draw_range(first, names)};
	struct slice key;

	switch (lot(use == READER ? 5 : 10)) {
	case 0:
		key = key_of(first + lot(300), names[0]);
		req = (struct request){.op = OP_GET, .keys = &key, .nkeys = 1};
		break;
	case 1:
	case 2:
	case 3:
		break;
	case 4:
		req.op = OP_COUNT;
		req.range.limit = 0;
		break;
	case 5:
		req.op = OP_DELETE;
		req.range = (struct range){
			.prefix = slice_of(names[0], 3 + lot(2))};
		break;
	case 6:
		write_hash(key_of(first + lot(300), names[0]));
		return;
	case 7: /* a listing of folders, which a reader leaves to its client */
		req.wants_sizes = true;
		req.separators = slice_str("5");
		req.range = (struct range){slice_of(names[0], 3),
					   .limit = 1 + lot(9)};
		break;
	default:
		write_keys(first, 300, 1 + lot(40));
		return;
	}
	compare(&req);
}

static void both_answer_alike(void)
{
	struct simfs *disks[] = {simfs_new(0), simfs_new(0)};

	whole = open_store(disks[0], (struct store_options){0});
	part = open_store(disks[1], (struct store_options){0});
	for (unsigned i = 0; i < 20; i++)
		write_keys(0, KEYS, BATCH_MAX);
	for (unsigned round = 0; round < test_rounds(60); round++) {
		unsigned first = lot(KEYS);
		enum use use = round % USES;

		if (!part->serves)
			CHECK_INT(store_maintain(part), 0);
		CHECK_INT(store_close(part), 0);
		now_ms += 50;
		part = open_store(
			disks[1],
			(struct store_options){
				.role = use == READER	? STORE_READER
					: use == WRITER ? STORE_WRITER
							: STORE_DEMAND_SERVER});
		if (use == SERVER)
			CHECK_INT(store_serve(part), 0);
		if (use == WRITER)
			write_keys(0, KEYS, BATCH_MAX);
		CHECK(store_is_partial(part));
		while (use == SERVER && lot(200) != 0)
			CHECK(demand_census_step(part) >= 0);
		ask_for_an_overlong_key(lot(KEYS));
		for (unsigned i = 0; i < 40; i++)
			request_near(first, use);
		if (use == SERVER) {
			compare_statistics();
			now_ms += 50;
			compare_statistics();
			if (lot(2) == 0)
				CHECK_INT(demand_all(part), 0);
			compare_statistics();
		}
	}
	CHECK_INT(store_close(whole), 0);
	CHECK_INT(store_close(part), 0);
	simfs_free(disks[0]);
	simfs_free(disks[1]);
}

static void both_answer_alike_with_large_hashes(void)
{
	has_subkeys = true;
	both_answer_alike();
	has_subkeys = false;
}

static void serve_again(struct simfs *disk)
{
	CHECK_INT(store_close(part), 0);
	part = open_store(disk,
			  (struct store_options){.role = STORE_DEMAND_SERVER});
	CHECK_INT(store_serve(part), 0);
	CHECK(store_is_partial(part));
}

static struct txn_stats count_keys(void)
{
	struct txn_stats stats;
	int r;

	do
		r = demand_census_step(part);
	while (r == 1);
	CHECK_INT(r, 0);
	report(part, &stats);
	return stats;
}

/* The first thing that it knows is a system key, a tombstone, or a deletion. */
static void a_server_counts_its_only_known_key_once(void)
{
	struct simfs *disk = simfs_new(0);
	struct change system = {.key = slice_str(KEY_SYSTEM_PREFIX "x"),
				.expires_ms = now_ms + HOUR_MS};
	struct change key = {0};
	struct txn_stats before;
	char name[NAME_BYTES];
	struct reply reply;

	part = open_store(disk, (struct store_options){0});
	CHECK_INT(store_append(part, &system, 1), 0);
	for (unsigned i = 0; i <= KEYS; i++) {
		key.key = key_of(i % KEYS, name);
		key.kind = i < KEYS ? CHANGE_SET : CHANGE_DELETE;
		CHECK_INT(store_append(part, &key, 1), 0);
	}
	CHECK_INT(store_maintain(part), 0);
	serve_again(disk);
	before = count_keys();
	CHECK_INT(before.keys, KEYS - 1);
	CHECK_INT(before.keys_with_ttl, 0);

	serve_again(disk);
	CHECK_INT(demand_key(part, system.key), 0);
	CHECK_INT(count_keys().live_bytes, before.live_bytes);

	serve_again(disk);
	CHECK_INT(demand_range(part, &(struct range){.prefix = key.key}), 0);
	CHECK_INT(count_keys().tombstone_bytes, before.tombstone_bytes);

	serve_again(disk);
	key.key = key_of(1, name);
	store_execute(part,
		      &(struct request){
			      .op = OP_DELETE, .changes = &key, .nchanges = 1},
		      &reply);
	CHECK_INT(count_keys().keys, KEYS - 2);
	CHECK_INT(store_close(part), 0);
	simfs_free(disk);
}

TEST_MAIN(T(both_answer_alike), T(both_answer_alike_with_large_hashes),
	  T(a_server_counts_its_only_known_key_once))
