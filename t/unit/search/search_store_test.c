/*
 * search_store_test.c - the search and the life of a store: what is gone, taken
 * back, moved, kept and damaged.
 */
#include "store/log_view.h"

#include "search_store.h"
#include "store/log/store_log.h"

#include <errno.h>
#include <pthread.h>
#include <stdcountof.h>
#include <stdlib.h>

static void what_is_gone_is_not_found(void)
{
	begin();
	three_documents();
	CHECK_STR(find("python"), "doc1 doc3");
	set("doc1", "ruby");
	CHECK_STR(find("python"), "doc3");
	CHECK_STR(find("ruby"), "doc1");
	del("doc3");
	CHECK_STR(find("python"), "");
	set_ttl("doc4", slice_str("python"), now + 500);
	CHECK_STR(find("python"), "doc4");
	now += 501;
	CHECK_STR(find("python"), "");
	set("doc4", "python again");
	CHECK_STR(find("python"), "doc4");
	end();
}

/* Nobody removes anything then. */
static void what_has_expired_is_not_found_in_a_store_to_be_read(void)
{
	struct store_options o = {
		.now_ms = read_now,
		.role = STORE_INSPECTOR,
	};

	begin();
	set("a", "word");
	set_ttl("b", slice_str("word"), now + 500);
	set_ttl("c", slice_str("word"), now + 5000);
	CHECK_INT(store_close(s), 0);
	o.fs = simfs_fs(sim);
	o.secondary = engine;
	CHECK_INT(store_open(&s, "/db", &o), 0);
	CHECK_STR(find("word"), "a b c");
	now += 501;
	CHECK_STR(find("word"), "a c");
	now += 5000;
	CHECK_STR(find("word"), "a");
	end();
}

/* Sweeps while writes wait, which then fail: what they replaced is back. */
static void what_a_failed_write_replaced_is_found_again(void)
{
	struct search_options o = {.backlog = 1, .eager = true};
	struct simfs_fault broken = {
		.only = SIMFS_ONLY(SIMFS_SYNC),
		.nth = 1,
		.sticky = true,
		.error = EIO,
	};
	struct store_task *task;
	char key[8];

	begin_with(&o);
	for (int i = 0; i < 6; i++) {
		snprintf(key, sizeof(key), "k%d", i);
		set(key, "old");
		CHECK_INT(store_maintain(s), 0);
	}
	set("k6", "old");
	CHECK_INT(store_sync(s), 0);
	/* There are three small parts; the next one has them made one. */
	for (int i = 0; i < 6; i += 2) {
		snprintf(key, sizeof(key), "k%d", i);
		set(key, "new");
	}
	while ((task = store_task_begin(s)) != NULL) {
		store_task_run(task);
		CHECK_INT(store_task_end(s, task), 0);
	}
	simfs_inject(sim, &broken);
	CHECK(store_sync(s) != 0);
	simfs_clear_faults(sim);
	CHECK_STR(find("new"), "");
	CHECK_STR(find("old"), "k0 k1 k2 k3 k4 k5 k6");
	CHECK(store_close(s) != 0);
	open_store();
	end();
}

static unsigned live_items(enum view_kind kind, const char *value)
{
	struct log_view *v;
	unsigned n = 0;

	CHECK_INT(log_view_open(&v, s, kind), 0);
	for (unsigned i = 0; i < v->n; i++) {
		const struct view_segment *vs = &v->segments[i];
		struct stored_item item;
		struct view_reader r;
		uint64_t at;

		if (vs->seg == NULL)
			continue;
		view_reader_begin(&r, vs, SEGMENT_RECORDS_AT, 0, vs->durable);
		while (view_reader_next(&r, &item, &at))
			n += view_is_live(vs, at) &&
			     slice_eq(item.value, slice_str(value));
	}
	log_view_close(v);
	return n;
}

static void the_indexer_keeps_an_item_until_its_replacement_is_durable(void)
{
	begin();
	set("k", "old");
	CHECK_INT(store_sync(s), 0);
	set("k", "new");
	CHECK_INT(live_items(VIEW_KEEP, "old"), 1);
	CHECK_INT(live_items(VIEW_NOW, "old"), 0);
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(live_items(VIEW_KEEP, "old"), 0);
	end();
}

static void a_reply_waits_for_all_that_it_depends_on(void)
{
	struct search_query q = {.text = slice_str("python"), .limit = 10};
	struct search_result r;

	begin();
	three_documents();
	CHECK(ask(&q, &r).after == store_appended(s));
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(ask(&q, &r).after, 0);
	del("doc1");
	CHECK(ask(&q, &r).after == store_appended(s));
	end();
}

static void a_store_is_searched_after_it_was_opened(void)
{
	begin();
	three_documents();
	del("doc2");
	reopen();
	CHECK_STR(find("programming"), "doc1");
	set("doc5", "programming");
	CHECK_STR(find("programming"), "doc5 doc1");
	end();
}

/* ---- what is kept for the next time ---- */

static void write_much(void)
{
	char key[16], text[64];

	for (int i = 0; i < 200; i++) {
		snprintf(key, sizeof(key), "k%d", i);
		snprintf(text, sizeof(text), "number%d of %d words", i, i % 5);
		set(key, i % 7 ? text : "\u00e4rger");
	}
}

/* All is found, and nothing twice; returns how much of the log was read. */
static uint64_t read_for(const char *words, int total)
{
	struct search_query q = {.text = slice_str(words)};
	struct search_stats stats;
	struct search_result r;

	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, total);
	search_stats(engine, &stats);
	return stats.read;
}

static void write_without_search(void)
{
	struct store_options plain = {.fs = simfs_fs(sim)};

	CHECK_INT(store_close(s), 0);
	CHECK_INT(store_open(&s, "/db", &plain), 0);
	set("more", "of it");
	set("again", "words");
	CHECK_INT(store_maintain(s), 0);
	reopen();
}

static void what_was_read_is_not_read_again(void)
{
	struct search_options o = {.backlog = 100};

	begin_with(&o);
	write_much();
	CHECK(read_for("words", 171) > 10000);
	reopen();
	CHECK_INT(read_for("words", 171), 0);
	CHECK_STR(find("number9"), "k9");
	CHECK_STR(find("\"of 4 words\" number9"), "k9");
	CHECK_INT(read_for("arger", 29), 0);
	set("k9", "nothing");
	del("k8");
	set("k10", "words");
	CHECK(read_for("words", 169) < 300);
	reopen();
	set("more", "words");
	CHECK(read_for("words", 170) < 200);
	write_without_search();
	(void)read_for("words", 170);
	CHECK_STR(find("it"), "more");
	end();
}

/* ---- memory ---- */

static uint64_t space_used(void)
{
	struct search_stats stats;

	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_maintain(s), 0);
	search_stats(engine, &stats);
	return stats.memory + stats.disk;
}

/* `n` words that no other text has. */
static void another_language_reads_all_again(void)
{
	struct search_options o = {.backlog = 1, .stem = "german"};
	struct search_stats stats;

	begin_with(&o);
	set("a", "Die H\xc3\xa4user");
	CHECK_STR(find("Haus"), "a"); /* the accent went after the ending */
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	for (int i = 0; i < 3; i++) {
		o.stem = i == 0 ? "german" : i == 1 ? "ru" : NULL;
		o.keeps_stem = i == 2;
		CHECK_INT(search_new(&engine, &o), 0);
		open_store();
		CHECK_STR(find("Haus"), i == 0 ? "a" : "");
		search_stats(engine, &stats);
		CHECK_INT(stats.read != 0, i == 1);
		set("b", "\xd0\xba\xd0\xbd\xd0\xb8\xd0\xb3\xd0\xb8");
		CHECK_STR(find("\xd0\xba\xd0\xbd\xd0\xb8\xd0\xb3\xd0\xb0"),
			  i == 0 ? "" : "b");
		CHECK_INT(store_close(s), 0);
		search_free(engine);
	}
	engine = NULL;
	open_store();
	end();
}

static void set_new_words(const char *key, int n)
{
	static unsigned next;
	struct buf text = {0};

	for (int i = 0; i < n; i++)
		buf_printf(&text, "w%u ", next++);
	buf_append_char(&text, '\0');
	CHECK_INT(set(key, text.data), 0);
	buf_release(&text);
}

static void a_few_large_values_that_died_take_no_space(void)
{
	struct search_options o = {.backlog = 100};
	uint64_t one;

	begin_with(&o);
	set("small", "word");
	set_new_words("key", 20000);
	CHECK_STR(find("word"), "small");
	one = space_used();
	CHECK(one > 100000);
	for (int i = 0; i < 40; i++) {
		set_new_words("key", 20000);
		CHECK_STR(find("word"), "small");
		CHECK(space_used() < 4 * one);
	}
	del("key");
	CHECK_STR(find("word"), "small");
	CHECK(space_used() < one / 10);
	end();
}

struct names {
	char paths[64][48];
	unsigned n;
};

static void note_part(void *arg, const char *name)
{
	struct names *names = arg;

	if (strncmp(name, "search.", 7) != 0)
		return;
	CHECK(names->n < 64);
	snprintf(names->paths[names->n++], sizeof(names->paths[0]), "/db/%s",
		 name);
}

static struct names list_parts(struct simfs *fs)
{
	struct names names = {0};

	CHECK_INT(fs_list(simfs_fs(fs), "/db", note_part, &names), 0);
	CHECK(names.n != 0);
	return names;
}

static uint64_t size_of(struct simfs *fs, const char *path)
{
	uint64_t size;
	struct file *f;

	CHECK_INT(fs_open(simfs_fs(fs), path, FS_READ, &f), 0);
	CHECK_INT(file_size(f, &size), 0);
	file_close(f);
	return size;
}

static void copy_parts(struct simfs *from, struct simfs *to)
{
	struct names names = list_parts(from);

	for (unsigned i = 0; i < names.n; i++) {
		uint64_t size = size_of(from, names.paths[i]);
		struct buf bytes = {0};
		struct file *f;

		CHECK_INT(fs_open(simfs_fs(from), names.paths[i], FS_READ, &f),
			  0);
		CHECK(buf_reserve(&bytes, size) != NULL);
		CHECK_INT(file_pread(f, bytes.data, size, 0), size);
		file_close(f);
		CHECK_INT(fs_replace(simfs_fs(to), "/db", names.paths[i],
				     bytes.data, size),
			  0);
		buf_release(&bytes);
	}
}

static void what_was_read_of_another_log_does_not_count(void)
{
	struct search_options o = {.backlog = 10};
	struct store_options plain = {0};
	struct simfs *older;

	begin_with(&o);
	set("a", "first");
	CHECK_STR(find("first"), "a");
	CHECK_INT(store_close(s), 0);
	older = simfs_clone(sim);
	CHECK(older != NULL);
	open_store();
	set("b", "second one");
	CHECK_STR(find("second"), "b");
	CHECK_INT(store_close(s), 0);
	plain.fs = simfs_fs(older);
	CHECK_INT(store_open(&s, "/db", &plain), 0);
	set("c", "second try");
	set("d", "more than there was");
	CHECK_INT(store_close(s), 0);
	copy_parts(sim, older);
	simfs_free(sim);
	sim = older;
	open_store();
	CHECK_STR(find("second"), "c");
	CHECK_STR(find("one"), "");
	CHECK_STR(find("first"), "a");
	end();
}

static void what_has_healed_is_found_once(void)
{
	struct buf item = {0};

	begin();
	set("a", "some word");
	set("b", "word");
	CHECK_INT(store_sync(s), 0);
	for (int i = 0; i < 20; i++)
		CHECK_STR(find("word"), "b a");
	CHECK_INT(store_item_bytes(s, slice_str("a"), &item), 0);
	damage_text("some word");
	CHECK_INT(get("a").code, KV_EDAMAGED);
	CHECK_INT(store_heal(s, buf_slice(&item)), 0);
	CHECK_STR(find("word"), "b a");
	CHECK_STR(find("some"), "a");
	buf_release(&item);
	end();
}

static void a_damaged_file_is_made_anew(void)
{
	struct search_options o = {.backlog = 10000};
	struct names names;
	struct simfs *sound;
	uint64_t size;

	begin_with(&o);
	write_much();
	(void)read_for("words", 171);
	CHECK_INT(store_close(s), 0);
	sound = sim;
	names = list_parts(sim);
	CHECK_INT(names.n, 1);
	size = size_of(sim, names.paths[0]);
	for (uint64_t at = 0; at < size; at += size - at < 500 ? 3 : 97) {
		sim = simfs_clone(sound);
		CHECK(sim != NULL);
		CHECK_INT(simfs_damage(sim, names.paths[0], at,
				       (unsigned char)(1 << at % 8)),
			  0);
		open_store();
		(void)read_for("words", 171);
		CHECK_STR(find("\"of 4 words\" number9"), "k9");
		/* Only the padding before the directory is never read. */
		CHECK(read_for("n* OR a*", 200) > 10000 || size - at < 500);
		CHECK_INT(store_close(s), 0);
		simfs_free(sim);
	}
	sim = sound;
	open_store();
	end();
}

/* ---- power cuts ---- */

#define STATES 24 /* that are tried of what each cut may leave */

/* Whatever is there is found, and nothing else. */
static void check_restarted(struct simfs *restarted)
{
	struct simfs *before = sim;

	sim = restarted;
	open_store();
	for (int i = 0; i < 12; i++) {
		char key[8], text[16];

		snprintf(key, sizeof(key), "k%d", i);
		snprintf(text, sizeof(text), "text%d", i);
		CHECK_STR(find(text), has(key, text) ? key : "");
	}
	CHECK_INT(store_close(s), 0);
	simfs_free(sim);
	sim = before;
}

/* The states that were found at each operation, to be looked at later. */
struct cuts {
	struct simfs *states[4000];
	size_t n;
};

static void cut_here(void *arg, const struct simfs *here,
		     const struct simfs_step *step)
{
	struct cuts *cuts = arg;
	struct simfs_cut cut;
	struct simfs_walk w;
	const unsigned *choice;

	if (!(SIMFS_ONLY(step->op) & SIMFS_CHANGES) ||
	    simfs_cut_init(&cut, here) != 0)
		return;
	if (simfs_walk_init(&w, &cut, STATES, step->number) == 0) {
		while ((choice = simfs_walk_next(&w)) != NULL &&
		       cuts->n < countof(cuts->states))
			cuts->states[cuts->n++] = simfs_restart(&cut, choice);
		simfs_walk_release(&w);
	}
	simfs_cut_release(&cut);
}

static void a_power_cut_leaves_nothing_that_misleads(void)
{
	struct search_options o = {.backlog = 10};
	static struct cuts cuts;
	char key[8], text[16];

	begin_with(&o);
	CHECK_INT(store_close(s), 0);
	simfs_watch(sim, cut_here, &cuts);
	for (int i = 0; i < 12; i++) {
		if (i % 4 == 0)
			open_store();
		snprintf(key, sizeof(key), "k%d", i);
		snprintf(text, sizeof(text), "text%d", i);
		set(key, text);
		CHECK_STR(find(text), key);
		if (i % 4 == 3)
			CHECK_INT(store_close(s), 0);
	}
	simfs_watch(sim, NULL, NULL);
	CHECK(cuts.n > 100);
	while (cuts.n != 0)
		check_restarted(cuts.states[--cuts.n]);
	open_store();
	end();
}

/* ---- a replicated log ---- */

static void open_replicated(void)
{
	struct store_options o = {
		.fs = simfs_fs(sim),
		.create = true,
		.replicated = true,
		.secondary = engine,
	};

	CHECK_INT(store_open(&s, "/log", &o), 0);
}

static void what_is_not_agreed_on_can_be_taken_back(void)
{
	struct search_query q = {.text = slice_str("new"), .limit = 10};
	struct search_result r;

	begin();
	CHECK_INT(store_close(s), 0);
	open_replicated();
	CHECK_INT(store_log_lead(s, 1), 0);
	set("a", "old");
	set("b", "old");
	CHECK_INT(store_log_commit(s, 2), 0);
	set("a", "new");
	CHECK_INT(ask(&q, &r).after, 3);
	CHECK_STR(find("old"), "b");
	/* Another one leads, and does not have the entry. */
	store_log_follow(s);
	CHECK_STR(find("old"), "a b");
	CHECK_STR(find("new"), "");
	CHECK_INT(store_log_truncate(s, 3), 0);
	CHECK_INT(store_log_lead(s, 2), 0);
	set("b", "two");
	CHECK_STR(find("new"), "");
	CHECK_STR(find("two"), "b");
	CHECK_STR(find("old"), "a");
	CHECK_INT(store_sync(s), 0);
	CHECK_INT(store_log_commit(s, 3), 0);
	CHECK_INT(store_close(s), 0);
	open_replicated();
	CHECK_STR(find("two"), "");
	CHECK_INT(store_log_commit(s, 3), 0);
	CHECK_STR(find("two"), "b");
	end();
}

/* ---- a long life, next to a model ---- */

#define KEYS 300
#define WORDS 12

static int values[KEYS]; /* a set of words; -1: none */

static void write_one(int k)
{
	char key[8], value[128] = "";
	size_t len = 0;

	snprintf(key, sizeof(key), "k%d", k);
	if (rand() % 4 == 0) {
		del(key);
		values[k] = -1;
		return;
	}
	values[k] = rand() % (1 << WORDS);
	for (int i = 0; i < WORDS; i++)
		if (values[k] >> i & 1)
			len += (size_t)snprintf(value + len,
						sizeof(value) - len, "word%c ",
						'a' + i);
	CHECK_INT(set(key, value), 0);
}

static void compare_with_model(void)
{
	int set_of_words = rand() % (1 << WORDS) & rand() & rand(), n = 0;
	struct search_query q = {.limit = KEYS};
	struct search_result r;
	char query[128] = "";
	size_t len = 0;

	set_of_words |= 1 << rand() % WORDS;
	for (int i = 0; i < WORDS; i++)
		if (set_of_words >> i & 1)
			len += (size_t)snprintf(query + len,
						sizeof(query) - len, "word%c ",
						'a' + i);
	q.text = slice_str(query);
	CHECK_INT(ask(&q, &r).code, 0);
	for (int k = 0; k < KEYS; k++)
		n += values[k] != -1 &&
		     (values[k] & set_of_words) == set_of_words;
	CHECK_INT(r.total, n);
	CHECK_INT(r.nhits, n);
	for (size_t i = 0; i < r.nhits; i++) {
		char key[8];
		int k;

		snprintf(key, sizeof(key), "%.*s", (int)r.hits[i].key.len,
			 r.hits[i].key.data);
		k = (int)strtol(key + 1, NULL, 10);
		CHECK((values[k] & set_of_words) == set_of_words);
	}
}

static void *run_task(void *task)
{
	store_task_run(task);
	return NULL;
}

/* On another thread, while the owner searches. */
static void work_beside(struct store_task *task)
{
	pthread_t thread;

	CHECK_INT(pthread_create(&thread, NULL, run_task, task), 0);
	for (int i = 0; i < 3; i++)
		compare_with_model();
	CHECK_INT(pthread_join(thread, NULL), 0);
}

/* Writes, background work in pieces, failed syncs and new starts. */
static void a_long_life_matches_the_model(void)
{
	struct search_options o = {.backlog = 4096};

	begin_with(&o);
	srand(1);
	memset(values, 0xff, sizeof(values));
	for (int i = 0; i < 30000; i++) {
		struct store_task *task;

		write_one(rand() % KEYS);
		if (rand() % 20 == 0)
			compare_with_model();
		if (rand() % 500 == 0)
			store_inject_sync_failure(s);
		if (rand() % 10 == 0)
			CHECK_INT(store_sync(s), 0);
		if (rand() % 4 == 0 && (task = store_task_begin(s)) != NULL) {
			if (rand() % 2 == 0)
				work_beside(task);
			else
				store_task_run(task);
			CHECK_INT(store_task_end(s, task), 0);
		}
		if (rand() % 3000 == 0) {
			reopen();
			compare_with_model(); /* reads what was kept */
		}
	}
	end();
}

static void heads_and_other_databases_are_not_found(void)
{
	struct change head = {.key = slice_str("head"),
			      .value = slice_of("\1\0\0\0\0\0\0\0\0 word", 14),
			      .typed = true};
	struct search_query query = {.text = slice_str("word"),
				     .prefix = slice_str(DATABASE_PREFIX "01:"),
				     .limit = 10};

	begin();
	CHECK_INT(execute(&(struct request){.op = OP_SET,
					    .changes = &head,
					    .nchanges = 1})
			  .code,
		  0);
	CHECK_INT(set("a", "word"), 0);
	CHECK_INT(set(DATABASE_PREFIX "01:b", "word"), 0);
	CHECK_INT(set(DATABASE_PREFIX "02:c", "word"), 0);
	CHECK_STR(find("word"), "a");
	CHECK_STR(found_by(&query), DATABASE_PREFIX "01:b");
	query.prefix = slice_str("\xff");
	CHECK_STR(found_by(&query), "");
	end();
}

TEST_MAIN(T(heads_and_other_databases_are_not_found),
	  T(what_is_gone_is_not_found),
	  T(what_has_expired_is_not_found_in_a_store_to_be_read),
	  T(what_a_failed_write_replaced_is_found_again),
	  T(the_indexer_keeps_an_item_until_its_replacement_is_durable),
	  T(a_reply_waits_for_all_that_it_depends_on),
	  T(a_store_is_searched_after_it_was_opened),
	  T(what_was_read_is_not_read_again),
	  T(another_language_reads_all_again),
	  T_FULL(a_few_large_values_that_died_take_no_space),
	  T(what_was_read_of_another_log_does_not_count),
	  T(what_has_healed_is_found_once), T(a_damaged_file_is_made_anew),
	  T(a_power_cut_leaves_nothing_that_misleads),
	  T(what_is_not_agreed_on_can_be_taken_back),
	  T(a_long_life_matches_the_model))
