/*
 * demand_faults_test.c - a store that loads its keys on demand meets damage and
 * failed reads late, within a request. That request fails or is answered
 * correctly, and the keys that it could not load are not taken for absent.
 */
#include "search/engine.h"
#include "store/access/access.h"
#include "store/demand/demand.h"
#include "subkeys_ask.h"

#include <errno.h>
#include <stdcountof.h>

#define KEYS 1200u
#define HASH "k0600"
#define MEMBERS 200u
#define SEGMENT 32768u
#define FIRST "/db/0000000000000001"

enum role { READER, WRITER, SERVER, ROLES };

static struct simfs *image;
static struct secondary *engine;
static char names[KEYS][8];

static int set_once(void)
{
	struct change c = {.key = slice_str(names[KEYS - 1]),
			   .value = slice_str("x")};

	return execute(&(struct request){.op = OP_SET,
					 .changes = &c,
					 .nchanges = 1,
					 .once = {slice_str("a client's name."),
						  .number = 1}})
		.code;
}

/* Each segment has keys from the whole range. A key is its own value. */
static void make_image(void)
{
	for (unsigned i = 0; i < KEYS; i++)
		snprintf(names[i], sizeof(*names), "k%04u", i);
	begin((struct store_options){.segment_min = SEGMENT,
				     .segment_max = SEGMENT});
	CHECK_INT(set_once(), 0);
	for (unsigned i = 0; i < KEYS; i++)
		CHECK_INT(set(names[i * 7 % KEYS], names[i * 7 % KEYS]), 0);
	CHECK_INT(del(HASH), 1);
	CHECK_INT(fill(HASH, 0, MEMBERS), 0);
	CHECK_INT(store_maintain(s), 0);
	CHECK_INT(store_close(s), 0);
	image = sim;
}

static void open_copy(enum role role)
{
	sim = simfs_clone(image);
	options.fs = simfs_fs(sim);
	options.step = 8;
	options.role = role == READER	? STORE_READER
		       : role == WRITER ? STORE_WRITER
					: STORE_DEMAND_SERVER;
	CHECK_INT(search_new(&engine,
			     &(struct search_options){.standalone = true}),
		  0);
	open_store();
	store_attach(s, engine);
	if (role == SERVER)
		CHECK_INT(store_serve(s), 0);
	CHECK(store_is_partial(s));
}

static void close_copy(void)
{
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	simfs_free(sim);
}

/* ---- requests: each returns its error, or checks its answer ---- */

static int get_one(void)
{
	struct reply r = get("k0700");

	CHECK(r.code != 0 || r.items[0].found);
	return r.code;
}

/* The size of the hash takes a lookup, which interrupts the scan. */
static int scan(uint64_t limit, bool reverse)
{
	struct reply r = execute(
		&(struct request){.op = OP_SCAN,
				  .range = {.limit = limit, .reverse = reverse},
				  .wants_sizes = true});

	CHECK(r.code != 0 || r.nitems == (limit != 0 ? limit : KEYS));
	for (size_t i = 0; r.code == 0 && i < r.nitems; i++)
		CHECK(slice_eq(r.items[i].key,
			       slice_str(names[reverse ? KEYS - 1 - i : i])));
	return r.code;
}

static int scan_all(void)
{
	return scan(0, false);
}

static int scan_backwards(void)
{
	return scan(900, true);
}

static void get_and_count(struct txn *t)
{
	struct item item;
	bool found = txn_get(t, slice_str("k0700"), &item);
	uint64_t n = txn_count(t, &(struct range){.prefix = slice_str("k11")});

	CHECK(t->failed != 0 || (found && n == 100));
}

static int read_unnamed_keys(void)
{
	subject = "";
	return run_as(get_and_count, true, NULL).code;
}

static int read_hash(void)
{
	int r;

	subject = HASH;
	r = run_as(see_members, true, NULL).code;
	CHECK(r != 0 || members_seen == MEMBERS);
	return r;
}

static int count_statistics(void)
{
	struct txn_stats stats;
	int r = execute(&(struct request){.op = OP_INFO}).code;

	store_report(s, &stats);
	CHECK(r != 0 || stats.keys == KEYS);
	return r;
}

static int filter(void)
{
	struct slice where = slice_str("!member");
	struct search_query query = {.where = &where, .nwhere = 1};
	struct reply r = execute(
		&(struct request){.op = OP_SEARCH_FULL_TEXT, .search = &query});

	CHECK(r.code != 0 || r.count == KEYS - 1);
	return r.code;
}

static int repeat_write(void)
{
	uint64_t before = store_version(s);
	int r = set_once();

	CHECK_INT(store_version(s), before);
	return r;
}

static int delete_many(void)
{
	struct change changes[100];
	struct reply r;

	for (size_t i = 0; i < countof(changes); i++)
		changes[i] = (struct change){.kind = CHANGE_DELETE,
					     .key = slice_str(names[i * 11])};
	r = execute(&(struct request){.op = OP_DELETE,
				      .changes = changes,
				      .nchanges = countof(changes)});
	CHECK(r.code != 0 || r.count == countof(changes));
	return r.code;
}

static int (*const requests[])(void) = {
	get_one,    scan_all,	      scan_backwards, read_unnamed_keys,
	read_hash,  count_statistics, filter,	      repeat_write,
	delete_many};

static size_t requests_of(enum role role)
{
	return countof(requests) - (role == READER ? 2 : 0);
}

/* ---- faults ---- */

/* False: the request ended before the fault. */
static bool fail_map(enum role role, int (*request)(void), uint64_t nth)
{
	bool fired;
	int r;

	open_copy(role);
	simfs_inject(sim, &(struct simfs_fault){.only = SIMFS_ONLY(SIMFS_MAP),
						.nth = nth,
						.error = ENOMEM});
	r = request();
	fired = simfs_fired(sim) != 0;
	simfs_clear_faults(sim);
	if (r != 0) {
		CHECK(fired && r == KV_ENOMEM);
		CHECK_INT(request(), 0);
	}
	close_copy();
	return fired;
}

/* A server maps all files when it starts. */
static void a_request_can_be_repeated_after_any_map_fails(void)
{
	make_image();
	for (enum role role = READER; role < SERVER; role++)
		for (size_t i = 0; i < requests_of(role); i++)
			for (uint64_t n = 1; fail_map(role, requests[i], n);)
				n++;
	simfs_free(image);
}

/* A program compacts when it closes a store that it has written to. */
static void keys_that_failed_to_load_survive_compaction(void)
{
	make_image();
	open_copy(WRITER);
	simfs_inject(sim, &(struct simfs_fault){.only = SIMFS_ONLY(SIMFS_MAP),
						.nth = 1,
						.error = ENOMEM});
	CHECK_INT(count_statistics(), KV_ENOMEM);
	CHECK_INT(store_maintain(s), 0);
	reopen();
	CHECK_INT(count_all(), KEYS);
	close_copy();
	simfs_free(image);
}

/* At that many sixteenths of its size. */
static void damage_index(unsigned part)
{
	uint64_t size = segment_index_bytes(s->segs.slots[0]->index);

	CHECK_INT(simfs_damage(sim, FIRST ".idx", size * part / 16, 1), 0);
}

/* The index cannot be made again from such a segment. */
static void damage_log(void)
{
	CHECK_INT(simfs_damage(sim, FIRST ".log", SEGMENT_RECORDS_AT, 1), 0);
}

static void meet_damage(enum role role, int (*request)(void), unsigned part)
{
	int r;

	open_copy(role);
	damage_index(part);
	CHECK_INT(request(), 0);
	close_copy();

	open_copy(role);
	damage_index(part);
	damage_log();
	r = request();
	if (r != 0) {
		CHECK_INT(r, KV_EDAMAGED);
		r = request();
		CHECK(r == 0 || r == KV_EDAMAGED);
	}
	close_copy();
}

static void a_damaged_index_fails_a_request_only_with_a_damaged_log(void)
{
	make_image();
	for (enum role role = READER; role < ROLES; role++)
		for (size_t i = 0; i < requests_of(role); i++)
			for (unsigned part = 1; part < 16; part++)
				meet_damage(role, requests[i], part);
	simfs_free(image);
}

/* ---- when a server loads all keys ---- */

static bool loads_all(void)
{
	while (store_load_step(s))
		continue;
	return !store_is_partial(s);
}

static void write_a_segment(void)
{
	static char value[SEGMENT / 4];

	for (unsigned i = 0; i < 5; i++)
		CHECK_INT(set_ttl(names[i], slice_of(value, sizeof(value)), 0),
			  0);
	commit();
}

static void let_keys_expire(void)
{
	s->work.survey_ms = now;
}

static void run_out_of_space(void)
{
	s->space.tight = true;
	s->space.sum.surplus = 0;
}

static void read_a_damaged_value(void)
{
	const struct segment *seg = s->segs.slots[0];
	const char *at = memmem(seg->base, seg->durable, "k0700", 5);

	CHECK(at != NULL);
	CHECK_INT(
		simfs_damage(sim, FIRST ".log", (uint64_t)(at - seg->base), 1),
		0);
	CHECK(!has("k0700", "k0700"));
}

static void a_server_loads_all_keys_to_compact_or_repair(void)
{
	static void (*const reasons[])(void) = {
		write_a_segment, let_keys_expire, run_out_of_space,
		read_a_damaged_value};

	make_image();
	for (size_t i = 0; i < countof(reasons); i++) {
		open_copy(SERVER);
		CHECK(!loads_all());
		reasons[i]();
		CHECK(loads_all());
		CHECK_INT(count_all(), KEYS);
		close_copy();
	}
	simfs_free(image);
}

static void a_server_that_cannot_load_all_keys_stops_trying(void)
{
	make_image();
	open_copy(SERVER);
	damage_index(8);
	damage_log();
	let_keys_expire();
	CHECK(!loads_all());
	damage_log(); /* undoes it */
	CHECK(!loads_all());
	CHECK_INT(scan_all(), 0);
	close_copy();
	simfs_free(image);
}

static enum reach reach_all(const struct txn_call *call, reach_fn *fn,
			    void *arg)
{
	(void)call;
	(void)fn;
	(void)arg;
	return REACH_ALL;
}

/* The number of keys in memory after a server has prepared for the request. */
static uint64_t loaded_for(struct request req)
{
	uint64_t n;

	open_copy(SERVER);
	while (store_loads_for(s, &req))
		continue;
	n = keydir_count(&s->keys);
	close_copy();
	return n;
}

static void a_server_loads_in_steps_for_what_may_take_long(void)
{
	static char large[SEGMENT + 1];
	struct txn_call call = {.reach = reach_subject};
	const struct request command = {.op = OP_COMMAND, .call = &call};
	const struct range one = {slice_str("k0"), .limit = 1};

	make_image();
	CHECK_INT(loaded_for((struct request){.op = OP_SCAN, .range = one}), 2);
	CHECK_INT(loaded_for((struct request){
			  .op = OP_SCAN, .range = one, .samples = true}),
		  1000);
	CHECK_INT(loaded_for((struct request){.op = OP_COUNT,
					      .range.prefix = slice_str("k0")}),
		  1000);
	CHECK_INT(loaded_for((struct request){.op = OP_BULK_SET}), 0);
	CHECK_INT(loaded_for((struct request){
			  .op = OP_BULK_SET,
			  .source.raw = slice_of(large, sizeof(large))}),
		  KEYS);
	CHECK_INT(loaded_for(command), KEYS);
	call.reach = reach_all;
	CHECK_INT(loaded_for(command), KEYS);
	call.traits = (struct traits){.local = true};
	CHECK_INT(loaded_for(command), 0);
	call.traits = (struct traits){.never_pauses = true};
	CHECK_INT(loaded_for(command), 0);
	simfs_free(image);
}

/* ---- the expiry floor ---- */

/* A reader sees a key expire. Then the store is opened, and the clock steps
 * back. */
static void step_back(enum role role)
{
	make_image();
	open_store();
	CHECK_INT(set_ttl("brief", slice_str("v"), NOW + 10), 0);
	options.role = STORE_INSPECTOR;
	reopen();
	now = NOW + 10;
	CHECK(missing("brief"));
	store_raise_expiry_floor(s);
	CHECK_INT(store_close(s), 0);
	open_copy(role);
	simfs_free(image);
	now = NOW;
}

static void a_server_replaces_the_floor_without_a_sync(void)
{
	step_back(SERVER);
	CHECK(missing("brief"));
	CHECK(store_durable(s) < store_appended(s));
	CHECK_INT(set_ttl("new", slice_str("v"), NOW + 5), 0);
	CHECK(has("new", "v"));
	close_copy();
}

static void a_program_removes_the_floor_on_a_full_disk_too(void)
{
	step_back(WRITER);
	simfs_inject(sim,
		     &(struct simfs_fault){.only = SIMFS_ONLY(SIMFS_PWRITE),
					   .nth = 1,
					   .sticky = true,
					   .error = ENOSPC});
	CHECK_INT(get_one(), 0);
	CHECK(simfs_fired(sim) != 0);
	CHECK_INT(s->keys.expiry_floor, 0);
	simfs_clear_faults(sim);
	close_copy();
}

TEST_MAIN(T(a_request_can_be_repeated_after_any_map_fails),
	  T(keys_that_failed_to_load_survive_compaction),
	  T_FULL(a_damaged_index_fails_a_request_only_with_a_damaged_log),
	  T(a_server_loads_all_keys_to_compact_or_repair),
	  T(a_server_that_cannot_load_all_keys_stops_trying),
	  T(a_server_loads_in_steps_for_what_may_take_long),

	  T(a_server_replaces_the_floor_without_a_sync),
	  T(a_program_removes_the_floor_on_a_full_disk_too))
