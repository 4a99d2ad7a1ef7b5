/*
 * register_test.c - a store of registers, on the simulated file system: what it
 * keeps of its keys, and that its readers see none of those that were deleted.
 */
#include "store/register.h"

#include "base/err.h"
#include "check/simfs/simfs.h"
#include "salvage/salvage.h"
#include "search/search.h"
#include "search_ask.h"
#include "test.h"

#include <errno.h>
#include <stdlib.h>

static struct simfs *sim;
static struct secondary *engine; /* NULL: none */
static uint64_t now_ms = 1700000000000;

static uint64_t fake_now(void *arg)
{
	(void)arg;
	return now_ms;
}

static struct store_options options(void)
{
	return (struct store_options){
		.fs = simfs_fs(sim),
		.now_ms = fake_now,
		.segment_min = 16384,
		.segment_max = 16384,
		.create = true,
		.registers = true,
		.secondary = engine,
	};
}

static void open_store(void)
{
	struct store_options o = options();
	int r = store_open(&s, "db", &o);

	if (r != 0)
		printf("# %s\n", err_text());
	CHECK_INT(r, 0);
}

static void finish(void)
{
	if (s != NULL)
		(void)store_close(s);
	simfs_free(sim);
	s = NULL;
	sim = NULL;
}

static void fresh(void)
{
	finish();
	sim = simfs_new(0);
	open_store();
}

static void reopen(void)
{
	CHECK_INT(store_close(s), 0);
	open_store();
}

static void power_cut(void)
{
	struct simfs *next = simfs_power_cycle(sim, NULL, NULL);

	CHECK(next != NULL);
	(void)store_close(s);
	simfs_free(sim);
	sim = next;
	open_store();
}

/* ---- short words ---- */

static int write_tag(const char *key, const char *value, uint64_t tag,
		     uint64_t expires_ms)
{
	struct change c = {
		.kind = value != NULL ? CHANGE_SET : CHANGE_DELETE,
		.key = slice_str(key),
		.value = slice_str(value != NULL ? value : ""),
		.tag = tag,
		.expires_ms = expires_ms,
	};

	return store_register_put(s, &c, 1);
}

static void put(const char *key, const char *value, uint64_t tag)
{
	CHECK_INT(write_tag(key, value, tag, 0), 0);
}

/* "value@tag", "-@tag" if it was deleted, or "" */
static const char *held(const char *key)
{
	static char text[64];
	struct register_item item;
	int r = store_register_get(s, slice_str(key), &item);

	if (r == KV_ENOTFOUND)
		return "";
	if (r != 0)
		return err_text();
	snprintf(text, sizeof(text), "%.*s@%llu",
		 item.deleted ? 1 : (int)item.value.len,
		 item.deleted ? "-" : item.value.data,
		 (unsigned long long)item.tag);
	return text;
}

struct told {
	char text[256];
	unsigned most;
};

static bool tell(void *arg, const struct register_item *item)
{
	struct told *t = arg;
	size_t len = strlen(t->text);

	snprintf(t->text + len, sizeof(t->text) - len, "%s%.*s%s%llu",
		 len != 0 ? " " : "", (int)item->key.len, item->key.data,
		 item->deleted ? "-" : "=", (unsigned long long)item->tag);
	return --t->most != 0;
}

static const char *walk(const char *prefix, const char *after, bool reverse,
			unsigned most)
{
	static struct told t;
	struct range range = {.prefix = slice_str(prefix), .reverse = reverse};

	t = (struct told){.most = most};
	CHECK_INT(store_register_walk(s, &range, slice_str(after), tell, &t),
		  0);
	return t.text;
}

static const char *due(uint64_t at, unsigned most)
{
	static struct told t;
	struct buf cursor = {0};

	t = (struct told){.most = most};
	store_register_due(s, at, &cursor, tell, &t);
	buf_release(&cursor);
	return t.text;
}

static const char *scan(void)
{
	static char text[256];
	struct request req = {.op = OP_SCAN};
	struct reply r = execute(&req);
	size_t len = 0;

	text[0] = '\0';
	CHECK_INT(r.code, 0);
	for (size_t i = 0; i < r.nitems; i++)
		len += (size_t)snprintf(text + len, sizeof(text) - len,
					"%s%.*s@%llu", i != 0 ? " " : "",
					(int)r.items[i].key.len,
					r.items[i].key.data,
					(unsigned long long)r.items[i].version);
	return text;
}

/* ---- tests ---- */

static void a_deleted_key_keeps_its_tag_until_it_is_purged(void)
{
	struct register_item item;

	fresh();
	CHECK_STR(held("a"), "");
	put("a", "1", 10);
	CHECK_STR(held("a"), "1@10");
	CHECK_INT(store_register_get(s, slice_str("a"), &item), 0);
	CHECK(item.seq > store_durable(s));
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_register_get(s, slice_str("a"), &item), 0);
	CHECK(item.seq <= store_durable(s));
	put("a", NULL, 21);
	put("b", NULL, 5);
	CHECK_STR(held("a"), "-@21");
	CHECK_INT(store_register_live(s), 0);
	CHECK_INT(store_register_deleted(s), 2);
	reopen();
	CHECK_STR(held("a"), "-@21");
	CHECK_INT(store_register_deleted(s), 2);
	put("a", NULL, 0);
	CHECK_STR(held("a"), "");
	CHECK_INT(store_register_deleted(s), 1);
	reopen();
	CHECK_STR(held("a"), "");
	CHECK_STR(held("b"), "-@5");
	put("b", "2", 7);
	CHECK_INT(store_register_live(s), 1);
	CHECK_INT(store_register_deleted(s), 0);
	finish();
}

static void readers_see_no_deleted_key(void)
{
	struct search_options words = {0};

	CHECK_INT(search_new(&engine, &words), 0);
	fresh();
	put("a", "word", 1);
	put("b", "word", 2);
	put("c", "word", 3);
	put("d", NULL, 4);
	CHECK_STR(find("word"), "a b c");
	put("b", NULL, 12);
	CHECK(missing("b"));
	CHECK(missing("d"));
	CHECK(get("b").after > store_durable(s));
	CHECK_INT(get("a").items[0].version, 1);
	CHECK_INT(count_all(), 2);
	CHECK_STR(scan(), "a@1 c@3");
	CHECK_STR(find("word"), "a c");
	reopen();
	CHECK_INT(count_all(), 2);
	CHECK_STR(scan(), "a@1 c@3");
	CHECK_STR(find("word"), "a c");
	finish();
	search_free(engine);
	engine = NULL;
}

static void nobody_else_writes(void)
{
	fresh();
	put("a", "1", 1);
	CHECK_INT(set("a", "2"), KV_EUNAVAILABLE);
	CHECK_INT(del("a"), 0);
	CHECK(has("a", "1"));
	finish();
}

static void a_walk_tells_of_deleted_keys_too(void)
{
	fresh();
	put("a", "1", 1);
	put("ba", NULL, 2);
	put("bb", "3", 3);
	put("bc", NULL, 4);
	put("c", "5", 5);
	put(KEY_SYSTEM_PREFIX "x", "mine", 0);
	CHECK_STR(held(KEY_SYSTEM_PREFIX "x"), "mine@0");
	CHECK_STR(walk("", "", false, 99), "a=1 ba-2 bb=3 bc-4 c=5");
	CHECK_STR(walk("", "", true, 99), "c=5 bc-4 bb=3 ba-2 a=1");
	CHECK_STR(walk("b", "ba", false, 99), "bb=3 bc-4");
	CHECK_STR(walk("b", "bc", true, 99), "bb=3 ba-2");
	CHECK_STR(walk("", "a", false, 2), "ba-2 bb=3");
	finish();
}

static void an_end_is_for_the_cluster_to_say(void)
{
	fresh();
	CHECK_INT(write_tag("late", "1", 1, now_ms + 3000), 0);
	CHECK_INT(write_tag("soon", "1", 2, now_ms + 1000), 0);
	CHECK_INT(write_tag("over", "1", 3, now_ms + 500), 0);
	put("ever", "1", 4);
	put("gone", NULL, 5);
	CHECK_STR(due(now_ms, 9), "");
	put("over", "2", 13);
	CHECK_STR(due(now_ms + 1000, 9), "soon=2");
	CHECK_STR(due(now_ms + 5000, 1), "soon=2");
	now_ms += 5000;
	CHECK_INT(store_expire(s, 100), 0);
	CHECK(missing("soon"));
	CHECK_INT(count_all(), 2);
	CHECK_STR(due(now_ms, 9), "soon=2 late=1");
	CHECK_STR(held("soon"), "1@2");
	put("soon", NULL, 22);
	reopen();
	CHECK_STR(due(now_ms, 9), "late=1");
	put("late", NULL, 21);
	CHECK_STR(due(UINT64_MAX, 9), "");
	CHECK_INT(store_register_deleted(s), 3);
	CHECK_INT(count_all(), 2);
	finish();
}

static void what_does_not_fit_is_taken_back(void)
{
	struct change c[400];
	static char keys[400][16];
	int r = 0;

	fresh();
	put("a", "old", 1);
	put("b", NULL, 2);
	CHECK_INT(store_sync(s), 0);
	simfs_limit(sim, 1);
	put("a", NULL, 11);
	put("b", "new", 12);
	for (unsigned i = 0; i < 400; i++) {
		snprintf(keys[i], sizeof(keys[i]), "key%u", i);
		c[i] = (struct change){.kind = CHANGE_DELETE,
				       .key = slice_str(keys[i]),
				       .tag = 20 + i};
	}
	for (unsigned i = 0; i < 9 && r == 0; i++) {
		r = store_register_put(s, c, 400);
		if (r == 0)
			r = store_sync(s);
	}
	CHECK_INT(r, KV_EFULL);
	simfs_limit(sim, 0);
	CHECK_INT(store_register_live(s) + store_register_deleted(s),
		  strcmp(held("key1"), "") == 0 ? 2 : 402);
	reopen();
	CHECK_INT(store_register_live(s) + store_register_deleted(s),
		  strcmp(held("key1"), "") == 0 ? 2 : 402);
	finish();
}

static void damage_is_told_of(void)
{
	static const char big[] = "a value that is long enough to be hit";
	struct register_item item;

	fresh();
	put("a", big, 1);
	put("b", NULL, 2);
	put("c", "1", 3);
	CHECK_INT(store_sync(s), 0);
	/* The records lie one behind the other: a's value, and b's tag. */
	CHECK_INT(simfs_damage(sim, "db/0000000000000001.log",
			       4096 + 40 + 32 + 8, 1),
		  0);
	CHECK_INT(simfs_damage(sim, "db/0000000000000001.log",
			       4096 + 40 + 72 + 40 + 32, 1),
		  0);
	CHECK_INT(store_register_get(s, slice_str("a"), &item), KV_EDAMAGED);
	CHECK(item.tag == 1);
	CHECK_INT(store_register_get(s, slice_str("b"), &item), KV_EDAMAGED);
	CHECK(item.tag == STORE_TAG_LOST);
	CHECK_STR(walk("", "", false, 9), "a=0 b-0 c=3");
	CHECK_INT(count_all(), 2);
	put("b", NULL, 12);
	put("a", NULL, 11);
	CHECK_STR(walk("", "", false, 9), "a-11 b-12 c=3");
	CHECK_INT(store_register_live(s), 1);
	CHECK_INT(store_register_deleted(s), 2);
	finish();
}

static void a_directory_is_of_one_kind(void)
{
	struct store_options o;
	struct store_check_report report;
	struct store *other;

	fresh();
	put("a", "1", 1);
	put("b", NULL, 2);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	o = options();
	o.registers = false;
	CHECK_INT(store_open(&other, "db", &o), KV_EFORMAT);
	CHECK(strstr(err_text(), "masterless") != NULL);
	o.replicated = true;
	CHECK_INT(store_open(&other, "db", &o), KV_EFORMAT);
	CHECK_INT(store_check("db", simfs_fs(sim), &report), 0);
	CHECK_INT(report.items, 2);
	CHECK_INT(report.live, 1);
	o.replicated = false;
	CHECK_INT(store_open(&other, "plain", &o), 0);
	CHECK_INT(store_close(other), 0);
	o.registers = true;
	CHECK_INT(store_open(&other, "plain", &o), KV_EFORMAT);
	finish();
}

static void lose(void *arg, const char *line)
{
	(void)arg;
	printf("# %s\n", line);
}

static void salvage_finds_what_was_not_deleted(void)
{
	struct store_salvage_report report;
	struct store_options o;

	fresh();
	put("a", "1", 1);
	put("b", "2", 2);
	put("b", NULL, 12);
	CHECK_INT(store_close(s), 0);
	s = NULL;
	CHECK_INT(
		store_salvage("db", "new", simfs_fs(sim), lose, NULL, &report),
		0);
	CHECK_INT(report.kept, 1);
	CHECK_INT(report.losses, 0);
	o = options();
	o.registers = false;
	CHECK_INT(store_open(&s, "new", &o), 0);
	CHECK(has("a", "1"));
	CHECK(missing("b"));
	finish();
}

/* ---- a model ---- */

#define KEYS 200u

static struct {
	uint64_t tag; /* 0: nothing */
	bool deleted;
} model[KEYS];

static bool compare(void *arg, const struct register_item *item)
{
	unsigned *at = arg;
	char key[8];

	while (*at < KEYS && model[*at].tag == 0)
		++*at;
	CHECK(*at < KEYS);
	snprintf(key, sizeof(key), "k%03u", *at);
	CHECK(slice_eq(item->key, slice_str(key)));
	CHECK_INT(item->tag, model[*at].tag);
	CHECK_INT(item->deleted, model[*at].deleted);
	CHECK(item->deleted || item->value.len == item->tag % 300);
	++*at;
	return true;
}

static void check_model(void)
{
	struct range all = {0};
	uint64_t live = 0, deleted = 0;
	unsigned at = 0;

	for (unsigned i = 0; i < KEYS; i++) {
		live += model[i].tag != 0 && !model[i].deleted;
		deleted += model[i].deleted;
	}
	CHECK_INT(store_register_walk(s, &all, slice_str(""), compare, &at), 0);
	while (at < KEYS && model[at].tag == 0)
		at++;
	CHECK_INT(at, KEYS);
	CHECK_INT(store_register_live(s), live);
	CHECK_INT(store_register_deleted(s), deleted);
	CHECK_INT(count_all(), live);
}

static void write_some(uint64_t *tag)
{
	static char keys[8][8], zeros[300];
	struct change c[8];
	size_t n = 1 + (size_t)rand() % 8;
	unsigned first = (unsigned)rand() % KEYS;

	for (unsigned i = 0; i < n; i++) {
		unsigned key = (first + 17 * i) % KEYS,
			 what = (unsigned)rand() % 10;

		snprintf(keys[i], sizeof(keys[i]), "k%03u", key);
		++*tag;
		c[i] = (struct change){
			.kind = what < 6 ? CHANGE_SET : CHANGE_DELETE,
			.key = slice_str(keys[i]),
			.tag = what < 9 ? *tag : 0,
			.expires_ms = what == 0 ? now_ms + 1000000 : 0,
		};
		if (what < 6)
			c[i].value = slice_of(zeros, *tag % 300);
		model[key].tag = c[i].tag;
		model[key].deleted = what >= 6 && what < 9;
	}
	CHECK_INT(store_register_put(s, c, n), 0);
}

static void all_that_happens_to_a_store_keeps_them(void)
{
	uint64_t tag = 0;

	fresh();
	memset(model, 0, sizeof(model));
	srand(1);
	for (unsigned i = 0; i < 6000; i++) {
		write_some(&tag);
		if (rand() % 20 == 0)
			store_inject_sync_failure(s);
		if (rand() % 4 == 0)
			CHECK_INT(store_sync(s), 0);
		if (rand() % 40 == 0)
			CHECK_INT(store_maintain(s), 0);
		if (rand() % 100 != 0)
			continue;
		check_model();
		CHECK_INT(store_sync(s), 0);
		if (rand() % 2)
			power_cut();
		else
			reopen();
		check_model();
	}
	finish();
}

TEST_MAIN(T(a_deleted_key_keeps_its_tag_until_it_is_purged),
	  T(readers_see_no_deleted_key), T(nobody_else_writes),
	  T(a_walk_tells_of_deleted_keys_too),
	  T(an_end_is_for_the_cluster_to_say),
	  T(what_does_not_fit_is_taken_back), T(damage_is_told_of),
	  T(a_directory_is_of_one_kind), T(salvage_finds_what_was_not_deleted),
	  T(all_that_happens_to_a_store_keeps_them))
