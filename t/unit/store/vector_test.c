/*
 * vector_test.c - vectors are stored with their keys, and have one dimension.
 */
#include "test.h"

#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store/access/dimension.h"
#include "store/log/store_log.h"
#include "store_ask_long.h"
#include "txn/vector.h"

#include <math.h>
#include <stdcountof.h>

#define MANY 1500u

static struct simfs *sim;
static struct store_options options;
static char numbers[VECTOR_BYTES_MAX + VECTOR_NUMBER_BYTES];

static void begin(struct store_options o)
{
	sim = simfs_new(64 << 20);
	options = o;
	options.fs = simfs_fs(sim);
	options.create = true;
	CHECK_INT(store_open(&s, "/db", &options), 0);
	for (size_t i = 0; i <= KV_VECTOR_MAX; i++)
		vector_put(numbers, i, (float)i + 0.5F);
}

static void reopen(void)
{
	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_open(&s, "/db", &options), 0);
}

static void end(void)
{
	struct store_check_report report;

	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_check("/db", simfs_fs(sim), &report), 0);
	simfs_free(sim);
}

static struct slice vector(size_t dims)
{
	return slice_of(numbers, dims * VECTOR_NUMBER_BYTES);
}

static int change(enum op op, const char *key, size_t dims)
{
	struct change c = {.key = slice_str(key),
			   .value = slice_str("odd"),
			   .vector = vector(dims),
			   .expires_ms = UINT64_C(4000000000000)};
	struct request req = {.op = op, .changes = &c, .nchanges = 1};

	return execute(&req).code;
}

static bool has_vector(const char *key, size_t dims)
{
	struct reply r = get(key);

	return r.code == 0 && r.items[0].found &&
	       slice_eq(r.items[0].vector, vector(dims));
}

static void a_vector_stays_until_the_value_changes(void)
{
	begin((struct store_options){0});
	CHECK_INT(change(OP_SET, "a", KV_VECTOR_MAX), 0);
	CHECK_INT(change(OP_SET, "b", KV_VECTOR_MAX), 0);
	CHECK_INT(change(OP_TOUCH, "a", 0), 0);
	reopen();
	CHECK(has("a", "odd") && has_vector("a", KV_VECTOR_MAX));
	CHECK_INT(count_all(), 2);
	CHECK_INT(set("a", "new"), 0);
	CHECK_INT(change(OP_APPEND, "b", 0), 0);
	CHECK(has_vector("a", 0) && has_vector("b", 0));
	end();
}

static void an_invalid_vector_stores_nothing(void)
{
	const float invalid[] = {NAN, INFINITY, 0.0F, -0.0F};

	begin((struct store_options){0});
	CHECK_INT(change(OP_SET, "a", KV_VECTOR_MAX + 1), KV_ETOOBIG);
	for (size_t i = 0; i < countof(invalid); i++) {
		vector_put(numbers, 0, invalid[i]);
		CHECK_INT(change(OP_SET, "a", 1), KV_EDATA);
	}
	CHECK(missing("a"));
	CHECK_INT(store_vector_dims(s), 0);
	end();
}

static void the_dimension_changes_only_when_no_key_has_a_vector(void)
{
	begin((struct store_options){0});
	CHECK_INT(set("other", "x"), 0);
	CHECK_INT(change(OP_SET, "doc:1", 3), 0);
	CHECK_INT(change(OP_SET, "a", 3), 0);
	reopen();
	CHECK_INT(change(OP_SET, "doc:1", 2), KV_EDATA);
	CHECK(strstr(err_text(), "2, but the store's vectors have 3") != NULL);
	CHECK(has_vector("doc:1", 3));
	CHECK_INT(del("doc:1"), 1);
	CHECK_INT(change(OP_SET, "doc:1", 2), KV_EDATA);
	CHECK_INT(set("a", "plain"), 0);
	CHECK_INT(change(OP_SET, "doc:1", 2), 0);
	CHECK_INT(store_vector_dims(s), 2);
	end();
}

/* The last of MANY keys gets `last_dims` numbers. */
static int set_in_steps(size_t dims, size_t last_dims, bool replace)
{
	static struct change list[MANY];
	static char keys[MANY][16];
	struct request req = {.op = OP_BULK_SET,
			      .changes = list,
			      .nchanges = MANY,
			      .range.prefix = slice_str("doc:"),
			      .has_range = replace};
	struct reply reply;

	for (unsigned i = 0; i < MANY; i++) {
		snprintf(keys[i], sizeof(keys[i]), "doc:%u", i);
		list[i] = (struct change){
			.key = slice_str(keys[i]),
			.vector = vector(i + 1 < MANY ? dims : last_dims),
		};
	}
	CHECK(long_begin(&req, &reply));
	while (!long_step(&reply))
		continue;
	return reply.code;
}

static void a_long_write_has_one_dimension(void)
{
	begin((struct store_options){.step = 100});
	CHECK_INT(set_in_steps(3, 4, false), KV_EDATA);
	CHECK_INT(count_all(), 0);
	CHECK_INT(set_in_steps(3, 3, false), 0);
	CHECK_INT(set_in_steps(4, 4, false), KV_EDATA);
	CHECK(has_vector("doc:7", 3));
	CHECK_INT(set_in_steps(4, 4, true), 0);
	reopen();
	CHECK(has_vector("doc:7", 4));
	CHECK_INT(store_vector_dims(s), 4);
	end();
}

static void a_snapshot_carries_vectors_and_their_dimension(void)
{
	struct store_import *import;
	struct store_snapshot *snapshot;
	struct buf items = {0};
	uint64_t index, term;

	begin((struct store_options){.replicated = true});
	CHECK_INT(store_log_lead(s, 1), 0);
	CHECK_INT(set("a", "plain"), 0);
	CHECK_INT(change(OP_SET, "b", 3), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, store_appended(s)), 0);
	CHECK_INT(store_snapshot_begin(s, &snapshot, &index, &term), 0);
	for (bool done = false; !done;)
		CHECK_INT(store_snapshot_next(s, snapshot, 4096, &items, &done),
			  0);
	store_snapshot_end(s, snapshot);
	CHECK_INT(store_close(s), 0);

	CHECK_INT(store_import_begin(&import, "/db", &options), 0);
	CHECK_INT(store_import_add(import, buf_slice(&items)), 0);
	CHECK_INT(store_import_finish(import, index, term), 0);
	store_import_free(import);
	buf_release(&items);
	CHECK_INT(store_import_switch("/db", options.fs), 0);
	CHECK_INT(store_open(&s, "/db", &options), 0);
	CHECK(has("a", "plain") && has_vector("b", 3));
	CHECK_INT(store_vector_dims(s), 3);
	end();
}

TEST_MAIN(T(a_vector_stays_until_the_value_changes),
	  T(an_invalid_vector_stores_nothing),
	  T(the_dimension_changes_only_when_no_key_has_a_vector),
	  T(a_snapshot_carries_vectors_and_their_dimension),
	  T(a_long_write_has_one_dimension))
