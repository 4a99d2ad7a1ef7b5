/*
 * derived_test.c - damaged system keys that a store without replicas rebuilds
 * or expires by itself.
 */
#include "store/access/dimension.h"
#include "subkeys_ask.h"

#define MEMBERS 100u
#define STEP 16u

static void damage(const struct index *ix, const char *from)
{
	struct index_cursor cursor;
	struct stored_item item;
	const struct segment *seg;
	struct buf key = {0}, bytes = {0};
	uint64_t seq;
	char byte;

	commit();
	index_seek(ix, slice_str(from), &cursor);
	index_cursor_key(&cursor, &key);
	seg = store_segment(s, index_cursor_location(&cursor));
	CHECK_INT(store_item(s, index_cursor_location(&cursor), &item, &seq),
		  0);
	byte = (char)~item.value.data[0];
	CHECK_INT(file_pwrite(seg->file, &byte, 1,
			      (uint64_t)(item.value.data - seg->base)),
		  0);
	CHECK_INT(store_item_bytes(s, buf_slice(&key), &bytes), KV_EDAMAGED);
	buf_release(&key);
}

static void settle(void)
{
	for (int i = 0; i < 2; i++) {
		while (store_expire_step(s, STEP))
			commit();
		commit();
	}
}

static void begin_with_keys(void)
{
	char key[16];

	begin((struct store_options){.step = STEP});
	for (unsigned i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set(key, "v"), 0);
	}
}

static void end_undamaged(void)
{
	CHECK_INT(store_damaged(s), 0);
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static int set_vector(const char *key, size_t dims)
{
	static const float numbers[] = {1, 2, 3};
	struct change c = {
		.key = slice_str(key),
		.value = slice_str("v"),
		.vector = slice_of(numbers, dims * sizeof(*numbers)),
	};

	return execute(&(struct request){
			       .op = OP_SET, .changes = &c, .nchanges = 1})
		.code;
}

static void the_dimension_is_found_beyond_what_a_write_examines(void)
{
	begin_with_keys();
	CHECK_INT(set_vector("v1", 3), 0);
	damage(s->keys.system, DIMENSION_KEY);
	CHECK_INT(set_vector("v2", 2), KV_EDAMAGED);
	settle();
	CHECK_INT(set_vector("v2", 2), KV_EDATA);
	CHECK_INT(set_vector("v2", 3), 0);
	end_undamaged();
}

static void without_vectors_any_dimension_is_accepted(void)
{
	begin_with_keys();
	CHECK_INT(set_vector("v1", 3), 0);
	CHECK_INT(del("v1"), 1);
	damage(s->keys.system, DIMENSION_KEY);
	settle();
	CHECK_INT(set_vector("v2", 2), 0);
	end_undamaged();
}

static void an_owner_record_is_rebuilt_from_its_head(void)
{
	begin_with_keys();
	CHECK_INT(fill("z", 0, MEMBERS), 0);
	damage(s->keys.system, OWNER_PREFIX);
	settle();
	CHECK_INT(store_damaged(s), 0);
	CHECK_INT(members("z"), MEMBERS);
	CHECK_INT(del("z"), 1);
	settle();
	CHECK_INT(index_count(s->keys.system), 0);
	end_undamaged();
}

static void rename_to_front(struct txn *t)
{
	struct item head;

	CHECK(txn_get_any(t, slice_str("z"), &head));
	item_move(t, &head, slice_str("a"));
	CHECK_INT(txn_delete(t, slice_str("z")), 0);
}

static void a_head_that_moves_during_the_search_keeps_its_subkeys(void)
{
	begin_with_keys();
	CHECK_INT(fill("z", 0, MEMBERS), 0);
	damage(s->keys.system, OWNER_PREFIX);
	CHECK(derived_step(s));
	CHECK_INT(run(rename_to_front), 0);
	settle();
	CHECK_INT(members("a"), MEMBERS);
	end_undamaged();
}

static void subkeys_stay_while_a_damaged_head_may_be_theirs(void)
{
	begin_with_keys();
	CHECK_INT(fill("z", 0, MEMBERS), 0);
	damage(s->keys.system, OWNER_PREFIX);
	damage(s->keys.index, "z");
	settle();
	CHECK_INT(index_count(s->keys.system), MEMBERS + 1);
	CHECK_INT(del("z"), 1);
	now += 3600000;
	settle();
	CHECK_INT(index_count(s->keys.system), 0);
	end_undamaged();
}

static void a_damaged_record_of_an_idempotent_write_expires(void)
{
	struct change c = {.key = slice_str("k"), .value = slice_str("v")};
	const struct request req = {
		.op = OP_SET,
		.changes = &c,
		.nchanges = 1,
		.once = {.client = slice_str("0123456789abcdef"), .number = 1},
	};

	begin((struct store_options){0});
	CHECK_INT(execute(&req).code, 0);
	damage(s->keys.system, KEY_SYSTEM_PREFIX "once:");
	CHECK_INT(execute(&req).code, KV_EDAMAGED);
	now += REQUEST_CLIENT_MS;
	settle();
	CHECK_INT(execute(&req).code, 0);
	end_undamaged();
}

TEST_MAIN(T(the_dimension_is_found_beyond_what_a_write_examines),
	  T(without_vectors_any_dimension_is_accepted),
	  T(an_owner_record_is_rebuilt_from_its_head),
	  T(a_head_that_moves_during_the_search_keeps_its_subkeys),
	  T(subkeys_stay_while_a_damaged_head_may_be_theirs),
	  T(a_damaged_record_of_an_idempotent_write_expires))
