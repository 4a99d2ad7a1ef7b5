/*
 * write_set_test.c - a transaction reads its own writes, over a back end that
 * holds the keys b, d and f.
 */
#include "test.h"

#include "txn/txn.h"

static const char stored[] = "bdf";
static struct arena arena;
static struct txn txn;
static ptrdiff_t at, step;

static bool get(struct txn *t, struct slice key, struct item *item)
{
	(void)t;
	*item = (struct item){.key = key, .value = slice_str("old")};
	return key.len == 1 && strchr(stored, key.data[0]) != NULL;
}

static void next(struct txn *t)
{
	at += step;
	t->cursor.valid = at >= 0 && at < 3;
	if (t->cursor.valid)
		t->cursor.key = slice_of(stored + at, 1);
}

static void item_here(struct txn *t, struct item *item)
{
	CHECK(get(t, t->cursor.key, item));
}

static void seek(struct txn *t, const struct range *range, struct slice after)
{
	static const struct txn_cursor_ops ops = {next, item_here, NULL, NULL};

	(void)after;
	t->cursor = (struct txn_cursor){.ops = &ops};
	step = range->reverse ? -1 : 1;
	at = range->reverse ? 3 : -1;
	next(t);
}

static uint64_t now_ms(struct txn *t)
{
	(void)t;
	return 1000;
}

static void begin(void)
{
	static const struct txn_ops ops = {.get = get,
					   .seek = seek,
					   .count = txn_count_by_scan,
					   .now_ms = now_ms};

	txn_begin(&txn, &ops, &arena, 1, 7);
}

static void end(void)
{
	txn_end(&txn);
	arena_release(&arena);
}

static bool list_one(void *arg, struct slice key)
{
	struct item item;

	txn_here(&txn, &item);
	buf_printf(arg, "%.*s=%.*s ", (int)key.len, key.data,
		   (int)item.value.len, item.value.data);
	return true;
}

static void check_scan(bool reverse, const char *expected)
{
	struct buf list = {0};

	CHECK_INT(txn_scan(&txn, &(struct range){.reverse = reverse},
			   slice_of(NULL, 0), list_one, &list),
		  0);
	CHECK(slice_eq(buf_slice(&list), slice_str(expected)));
	buf_release(&list);
}

static void gets_scans_and_counts_see_the_changes(void)
{
	struct item item;

	begin();
	CHECK_INT(txn_set(&txn, slice_str("a"), slice_str("1"), 0), 0);
	CHECK_INT(txn_set(&txn, slice_str("d"), slice_str("2"), 0), 0);
	CHECK_INT(txn_delete(&txn, slice_str("b")), 0);
	check_scan(false, "a=1 d=2 f=old ");
	CHECK_INT(txn_set(&txn, slice_str("g"), slice_str("3"), 0), 0);
	CHECK_INT(txn_set(&txn, slice_str("f"), slice_str("expired"), 999), 0);
	check_scan(true, "g=3 d=2 a=1 ");
	CHECK_INT(txn_count(&txn, &(struct range){0}), 3);
	CHECK(!txn_get(&txn, slice_str("b"), &item));
	CHECK(!txn_get(&txn, slice_str("f"), &item));
	CHECK(txn_get(&txn, slice_str("d"), &item));
	CHECK_INT(item.version, 7);
	end();
}

static void an_adopted_list_is_left_as_it_was(void)
{
	struct change list[20];

	begin();
	for (size_t i = 0; i < 20; i++)
		list[i] = (struct change){
			.key = slice_of(&"xy"[i % 2], 1),
			.value = slice_str(i < 18 ? "early" : "last")};
	CHECK_INT(txn_change(&txn, list, 20), 0);
	CHECK(txn.writes.list == list);
	CHECK_INT(txn_set(&txn, slice_str("y"), slice_str("new"), 0), 0);
	CHECK_SLICE(list[19].value, "last");
	check_scan(false, "b=old d=old f=old x=last y=new ");
	CHECK_INT(write_set_deduplicate(&txn.writes), 0);
	CHECK_INT(txn.writes.n, 2);
	check_scan(false, "b=old d=old f=old x=last y=new ");
	end();
}

static void a_system_key_cannot_be_deleted(void)
{
	begin();
	CHECK_INT(txn_delete(&txn, slice_str(KEY_SYSTEM_PREFIX "floor")),
		  KV_EUSAGE);
	CHECK_INT(txn.writes.n, 0);
	end();
}

TEST_MAIN(T(gets_scans_and_counts_see_the_changes),
	  T(an_adopted_list_is_left_as_it_was),
	  T(a_system_key_cannot_be_deleted))
