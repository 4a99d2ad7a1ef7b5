/*
 * value_pool_test.c - values edited within a transaction: they are right, and
 * memory does not grow with the number of edits.
 */
#include "base/err.h"
#include "base/memory_budget.h"
#include "test.h"
#include "txn/value_pool.h"

#define KEYS 12u
#define LEN_MAX 3000u

static struct arena arena;
static struct txn txn;
static char stored[1u << 20];

/* Only "stored" is committed. */
static bool get_stored(struct txn *t, struct slice key, struct item *item)
{
	(void)t;
	if (!slice_eq(key, slice_str("stored")))
		return false;
	*item = (struct item){.value = slice_of(stored, sizeof(stored))};
	return true;
}

static void begin(struct memory_budget *budget)
{
	static const struct txn_ops ops = {.get = get_stored};

	txn_end(&txn);
	arena_release(&arena);
	arena.budget = budget;
	txn_begin(&txn, &ops, &arena, 1, 1);
}

static struct slice value_of(const char *key)
{
	struct item item = {0};

	txn_get(&txn, slice_str(key), &item);
	return item.value;
}

static int write_at(const char *key, size_t offset, struct slice bytes)
{
	struct item old = {.value = value_of(key)};

	return value_pool_write_at(&txn, slice_str(key), &old, offset, bytes);
}

static int append(const char *key, const char *text)
{
	return write_at(key, value_of(key).len, slice_str(text));
}

static void copy(const char *from, const char *to)
{
	CHECK_INT(txn_set(&txn, slice_str(to), value_of(from), 0), 0);
}

static void appends_take_a_multiple_of_the_final_values(void)
{
	begin(NULL);
	for (unsigned i = 0; i < 50000; i++) {
		CHECK_INT(append("a", "0123456789"), 0);
		CHECK_INT(append("b", "0123456789"), 0);
	}
	CHECK_INT(value_of("a").len, 500000);
	CHECK(txn.allocated < (size_t)4 * 1000000);
}

static void edits_copy_a_stored_value_once(void)
{
	begin(NULL);
	for (unsigned i = 0; i < 10000; i++)
		CHECK_INT(write_at("stored", i, slice_str("x")), 0);
	CHECK(txn.allocated < sizeof(stored) + 4096);
	CHECK_INT(stored[0], 0);
}

static void renaming_and_copying_between_appends_copies_nothing(void)
{
	begin(NULL);
	for (unsigned i = 0; i < 50000; i++) {
		CHECK_INT(append("a", "0123456789"), 0);
		copy("a", "backup");
		copy("a", "b");
		CHECK_INT(txn_delete(&txn, slice_str("a")), 0);
		CHECK_INT(append("b", "0123456789"), 0);
		copy("b", "a");
	}
	CHECK_INT(value_of("backup").len, 999990);
	CHECK(txn.allocated < (size_t)4 * 1000000);
}

static void discarded_values_are_reused_until_too_much_was_copied(void)
{
	unsigned n = 0;
	int r = 0;

	begin(NULL);
	for (; n < 1000 && r == 0; n++) {
		copy("stored", "snapshot");
		r = write_at("stored", n, slice_str("x"));
	}
	CHECK_INT(r, KV_ENOMEM);
	CHECK(n > 256 && strstr(err_text(), "split it") != NULL);
	CHECK(txn.allocated < 3 * sizeof(stored));
}

static void a_refused_edit_changes_nothing(void)
{
	begin(NULL);
	CHECK_INT(append("a", "abc"), 0);
	CHECK_INT(value_pool_write_at(&txn, slice_str(""),
				      &(struct item){.value = value_of("a")}, 0,
				      slice_str("x")),
		  KV_EUSAGE);
	CHECK_SLICE(value_of("a"), "abc");
}

static void the_budget_limits_a_transaction(void)
{
	static struct memory_budget budget;

	memory_budget_init(&budget, MEMORY_LIMIT_MIN);
	begin(&budget);
	CHECK_INT(write_at("a", 9u << 20, slice_str("x")), 0);
	CHECK(memory_get(&budget, MEMORY_TRANSACTIONS) > 9u << 20);
	CHECK_INT(write_at("b", 9u << 20, slice_str("x")), KV_ENOMEM);
	CHECK(strstr(err_text(), "--max-memory") != NULL);
	begin(&budget);
	CHECK_INT(memory_get(&budget, MEMORY_TRANSACTIONS), 0);
	/* Its share is there even if nothing else is. */
	memory_set(&budget, MEMORY_KEYS, budget.limit);
	CHECK_INT(write_at("a", 1u << 20, slice_str("x")), 0);
	CHECK_INT(write_at("b", 1u << 20, slice_str("x")), KV_ENOMEM);
	begin(NULL);
}

static unsigned draw(unsigned n)
{
	static uint64_t state = 1;

	state = state * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(state >> 33) % n;
}

static void random_edits_agree_with_a_model(void)
{
	static const char names[KEYS][2] = {"a", "b", "c", "d", "e", "f",
					    "g", "h", "i", "j", "k", "l"};
	static struct {
		char bytes[LEN_MAX]; /* zeros after len */
		size_t len;
	} model[KEYS];

	begin(NULL);
	for (unsigned i = 0; i < 100000; i++) {
		unsigned k = draw(KEYS), from = draw(KEYS), what = draw(10);
		size_t at = what < 5 ? model[k].len
				     : draw((unsigned)model[k].len + 40);
		char bytes[30];
		size_t n = draw(sizeof(bytes));

		memset(bytes, (int)(i % 255 + 1), n);
		if (what == 9 || at + n > LEN_MAX) {
			CHECK_INT(txn_delete(&txn, slice_str(names[k])), 0);
			memset(&model[k], 0, sizeof(model[k]));
		} else if (what >= 7) {
			copy(names[from], names[k]);
			memmove(&model[k], &model[from], sizeof(model[k]));
		} else {
			CHECK_INT(write_at(names[k], at, slice_of(bytes, n)),
				  0);
			memcpy(model[k].bytes + at, bytes, n);
			if (at + n > model[k].len)
				model[k].len = at + n;
		}
		for (k = 0; k < KEYS; k++)
			CHECK(slice_eq(value_of(names[k]),
				       slice_of(model[k].bytes, model[k].len)));
	}
	CHECK(txn.allocated < 100000);
}

TEST_MAIN(T(appends_take_a_multiple_of_the_final_values),
	  T(edits_copy_a_stored_value_once),
	  T(renaming_and_copying_between_appends_copies_nothing),
	  T(discarded_values_are_reused_until_too_much_was_copied),
	  T(a_refused_edit_changes_nothing), T(the_budget_limits_a_transaction),
	  T(random_edits_agree_with_a_model))
