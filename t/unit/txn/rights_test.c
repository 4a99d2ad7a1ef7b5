/*
 * rights_test.c - what rights say, and that a transaction keeps to them: what a
 * user sees is what is left of everything when the rest is crossed out.
 */
#include "txn/rights.h"

#include "base/err.h"
#include "check/simfs/simfs.h"
#include "store_ask.h"
#include "test.h"

#include <stdcountof.h>
#include <stdlib.h>

static struct rights *rights;

static void take(const char *text)
{
	rights_free(rights);
	rights = NULL;
	CHECK_INT(rights_new(&rights, slice_str(text)), 0);
}

static bool may(enum right right, const char *key)
{
	return rights_allow(rights, right, slice_str(key));
}

static void prefixes_say_what_may_be_read_and_written(void)
{
	take("deploy rw:app: r:config:  w:log:");
	CHECK_STR(rights->name, "deploy");
	CHECK(may(RIGHT_READ, "app:1") && may(RIGHT_WRITE, "app:1"));
	CHECK(may(RIGHT_READ, "config:") && !may(RIGHT_WRITE, "config:"));
	CHECK(!may(RIGHT_READ, "log:1") && may(RIGHT_WRITE, "log:1"));
	CHECK(!may(RIGHT_READ, "app") && !may(RIGHT_READ, "b"));
	CHECK_INT(rights_check_admin(rights), KV_EPERM);
	take("root admin");
	CHECK(may(RIGHT_READ, "any") && !may(RIGHT_WRITE, "any"));
	CHECK_INT(rights_check_admin(rights), 0);
	take("odd rw:a\\040b\\134 r:");
	CHECK(may(RIGHT_WRITE, "a b\\c") && !may(RIGHT_WRITE, "a b"));
	CHECK(may(RIGHT_READ, ""));
}

static void what_is_no_right_is_refused_and_named(void)
{
	static const char *const wrong[] = {
		"u read:a", "u r",     "u rr:a",   "u x:a",  "u wrw:a",
		"u :a",	    "u Admin", "u r:a\\M", "u! r:a", " r:a",
	};
	struct rights *r = NULL;

	for (size_t i = 0; i < countof(wrong); i++) {
		CHECK_INT(rights_new(&r, slice_str(wrong[i])), KV_EDATA);
		CHECK(strlen(err_text()) > 10);
	}
	CHECK(r == NULL);
}

/* ---- through a store ---- */

#define LETTERS "ab:"
#define LONGEST 4

static const char *random_word(size_t least)
{
	static char words[8][LONGEST + 1];
	static unsigned next;
	char *word = words[next++ % 8];
	size_t len = least + (size_t)rand() % (LONGEST + 1 - least);

	for (size_t i = 0; i < len; i++)
		word[i] = LETTERS[rand() % 3];
	word[len] = '\0';
	return word;
}

static void take_random(void)
{
	char text[200];
	int len = snprintf(text, sizeof(text), "u");

	for (int i = rand() % 5; i > 0; i--)
		len += snprintf(text + len, sizeof(text) - (size_t)len,
				" %s:%s",
				(const char *[]){"r", "w", "rw"}[rand() % 3],
				random_word(0));
	take(text);
}

static struct range random_range(void)
{
	return (struct range){
		.prefix = slice_str(rand() % 2 ? "" : random_word(0)),
		.from = slice_str(rand() % 2 ? "" : random_word(0)),
		.to = slice_str(rand() % 2 ? "" : random_word(0)),
		.limit = rand() % 2 ? 0 : 1 + (uint64_t)rand() % 9,
		.reverse = rand() % 2,
	};
}

struct seen {
	size_t n;
	char keys[200][LONGEST + 1];
};

/* All pages; only what `filter` may read. */
static void scan(const struct range *range, const struct rights *own,
		 const struct rights *filter, size_t page, struct seen *seen)
{
	char cursor[64] = "";
	struct reply r;

	*seen = (struct seen){0};
	do {
		struct request req = {
			.op = OP_SCAN,
			.range = *range,
			.rights = own,
			.reply_max = page,
			.cursor = slice_str(cursor),
		};

		r = execute(&req);
		CHECK_INT(r.code, 0);
		for (size_t i = 0; i < r.nitems; i++)
			if (filter == NULL ||
			    rights_allow(filter, RIGHT_READ, r.items[i].key))
				snprintf(seen->keys[seen->n++], LONGEST + 1,
					 "%.*s", (int)r.items[i].key.len,
					 r.items[i].key.data);
		CHECK(r.cursor.len < sizeof(cursor));
		snprintf(cursor, sizeof(cursor), "%.*s", (int)r.cursor.len,
			 r.cursor.data);
	} while (r.cursor.len != 0 && range->limit == 0);
}

static void compare(void)
{
	static struct seen ours, theirs;
	struct range range = random_range(), all;
	struct request count = {.op = OP_COUNT, .rights = rights};

	take_random();
	all = range;
	all.limit = 0;
	scan(&all, NULL, rights, 0, &theirs);
	count.rights = rights;
	count.range = range;
	CHECK_INT(execute(&count).count, theirs.n);
	scan(&range, rights, NULL, range.limit == 0 ? 10 : 0, &ours);
	if (range.limit != 0 && theirs.n > range.limit)
		theirs.n = range.limit;
	CHECK_INT(ours.n, theirs.n);
	for (size_t i = 0; i < ours.n; i++)
		CHECK_STR(ours.keys[i], theirs.keys[i]);
	/* All of it, or nothing. */
	range.whole = true;
	count.range = range;
	CHECK(execute(&count).code ==
	      (rights_cover(rights, RIGHT_READ, &range) ? 0 : KV_EPERM));
}

static struct simfs *begin(void)
{
	struct store_options o = {.create = true};
	struct simfs *sim = simfs_new(64 << 20);

	CHECK(sim != NULL);
	o.fs = simfs_fs(sim);
	CHECK_INT(store_open(&s, "/db", &o), 0);
	return sim;
}

static void end(struct simfs *sim)
{
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
}

static void ranges_show_what_may_be_read(void)
{
	struct simfs *sim = begin();

	srand(1);
	for (int i = 0; i < 100; i++)
		CHECK_INT(set(random_word(1), "v"), 0);
	for (int i = 0; i < 20000; i++)
		compare();
	end(sim);
}

static int write_as(enum op op, const char *key, enum kv_condition condition)
{
	struct change c = {
		.key = slice_str(key),
		.value = slice_str("1"),
		.kind = op == OP_DELETE ? CHANGE_DELETE : CHANGE_SET,
		.condition = condition,
	};
	struct request req = {
		.op = op,
		.rights = rights,
		.changes = &c,
		.nchanges = 1,
	};

	return execute(&req).code;
}

static void whoever_may_only_write_learns_no_value(void)
{
	struct simfs *sim = begin();
	struct slice key = slice_str("w1");
	struct request req = {.op = OP_GET, .keys = &key, .nkeys = 1};

	take("u w:w r:r");
	req.rights = rights;
	CHECK_INT(write_as(OP_SET, "w1", KV_ALWAYS), 0);
	CHECK_INT(write_as(OP_SET, "w1", KV_IF_ABSENT), KV_ECONDITION);
	CHECK_INT(write_as(OP_APPEND, "w1", KV_ALWAYS), 0);
	CHECK_INT(write_as(OP_TOUCH, "w1", KV_ALWAYS), 0);
	CHECK_INT(write_as(OP_ADD, "w1", KV_ALWAYS), KV_EPERM);
	CHECK_INT(execute(&req).code, KV_EPERM);
	req.op = OP_MGET;
	CHECK_INT(execute(&req).code, KV_EPERM);
	CHECK(has("w1", "11"));
	CHECK_INT(write_as(OP_SET, "r1", KV_ALWAYS), KV_EPERM);
	CHECK_INT(write_as(OP_DELETE, "r1", KV_ALWAYS), KV_EPERM);
	CHECK_STR(err_text(), "permission denied: 'u' may not write 'r1'");
	CHECK(missing("r1"));
	CHECK_INT(write_as(OP_DELETE, "w1", KV_ALWAYS), 0);
	CHECK(missing("w1"));
	end(sim);
}

static void a_condition_takes_no_right_to_write_its_key(void)
{
	struct simfs *sim = begin();
	struct change changes[] = {
		{.key = slice_str("r1"),
		 .kind = CHANGE_NOTHING,
		 .condition = KV_IF_PRESENT},
		{.key = slice_str("w1"), .value = slice_str("1")},
	};
	struct request req = {
		.op = OP_BULK_SET, .changes = changes, .nchanges = 2};

	CHECK_INT(set("r1", "1"), 0);
	take("u w:w r:r");
	req.rights = rights;
	CHECK_INT(execute(&req).code, 0);
	CHECK(has("w1", "1"));
	changes[0].key = slice_str("x1");
	CHECK_INT(execute(&req).code, KV_EPERM);
	/* To replace keys is to write them. */
	changes[0].key = slice_str("r1");
	req.has_range = true;
	req.range.prefix = slice_str("r");
	CHECK_INT(execute(&req).code, KV_EPERM);
	CHECK(has("r1", "1"));
	end(sim);
}

static void a_batch_with_one_forbidden_key_changes_nothing(void)
{
	struct simfs *sim = begin();
	struct change changes[] = {
		{.key = slice_str("a1"), .value = slice_str("1")},
		{.key = slice_str("b1"), .value = slice_str("1")},
	};
	struct request req = {
		.op = OP_BULK_SET, .changes = changes, .nchanges = 2};
	struct request range = {.op = OP_DELETE, .has_range = true};

	take("u rw:a");
	req.rights = range.rights = rights;
	CHECK_INT(execute(&req).code, KV_EPERM);
	CHECK_INT(count_all(), 0);
	req.rights = NULL;
	CHECK_INT(execute(&req).code, 0);
	CHECK_INT(execute(&range).code, KV_EPERM);
	CHECK_INT(count_all(), 2);
	range.range.prefix = slice_str("a");
	CHECK_INT(execute(&range).code, 0);
	CHECK(missing("a1") && has("b1", "1"));
	end(sim);
}

static void the_script_right_does_not_travel(void)
{
	take("script script rw:script");
	CHECK(rights->scripts);
	CHECK_SLICE(rights->text, "script        rw:script");
	take("u admin rw:");
	CHECK(!rights->scripts);
}

TEST_MAIN(T(prefixes_say_what_may_be_read_and_written),
	  T(what_is_no_right_is_refused_and_named),
	  T(the_script_right_does_not_travel), T(ranges_show_what_may_be_read),
	  T(whoever_may_only_write_learns_no_value),
	  T(a_condition_takes_no_right_to_write_its_key),
	  T(a_batch_with_one_forbidden_key_changes_nothing))
