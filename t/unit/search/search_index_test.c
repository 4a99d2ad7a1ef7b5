/*
 * search_index_test.c - the index on disk: many chunks and files against a
 * model, what a store pays that is never searched, and searches that overlap
 * writes, merges and compaction.
 */
#include "base/random.h"
#include "search_store.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>

#define DOCS 150000u
#define LETTERS 10u
#define LENGTH_MAX 12u

/* Each word is a letter and "x"; half of all are the first. */
static struct text {
	uint8_t n; /* 0: deleted */
	uint8_t words[LENGTH_MAX];
} texts[DOCS];
static uint64_t seed = 1;

static void write_doc(unsigned i)
{
	char key[16], value[80];
	struct text *t = &texts[i];
	int len = 0;

	t->n = (uint8_t)(1 + random_below(&seed, LENGTH_MAX));
	for (unsigned j = 0; j < t->n; j++) {
		t->words[j] = (uint8_t)__builtin_ctzll(random_next(&seed) |
						       1u << (LETTERS - 1));
		len += snprintf(value + len, sizeof(value) - (size_t)len,
				"%cx ", 'a' + t->words[j]);
	}
	snprintf(value + len, sizeof(value) - (size_t)len, "id%u", i);
	snprintf(key, sizeof(key), "%u", i);
	CHECK_INT(set(key, value), 0);
}

static bool has_phrase(const struct text *t, const char *letters)
{
	size_t n = strlen(letters);

	for (size_t at = 0; at + n <= t->n; at++) {
		size_t same = 0;

		while (same < n && 'a' + t->words[at + same] == letters[same])
			same++;
		if (same == n)
			return true;
	}
	return false;
}

static const struct {
	const char *query, *needs, *also, *lacks;
} cases[] = {
	{"ax", "a", "a", "z"},
	{"ax bx", "a", "b", "z"},
	{"jx ax", "j", "a", "z"},
	{"gx hx", "g", "h", "z"},
	{"cx -ax", "c", "c", "a"},
	{"\"ax ax ax\"", "aaa", "a", "z"},
	{"\"ax jx\" bx", "aj", "b", "z"},
	{"\"hx ax bx\"", "hab", "a", "z"},
	{"\"bx c*\"", "bc", "b", "z"},
	{"id* hx", "h", "h", "z"},
};

static bool matches(size_t c, const struct text *t)
{
	return has_phrase(t, cases[c].needs) && has_phrase(t, cases[c].also) &&
	       !has_phrase(t, cases[c].lacks);
}

static const struct text *text_of(struct slice key)
{
	unsigned n = 0;

	for (size_t i = 0; i < key.len; i++)
		n = 10 * n + (unsigned)(key.data[i] - '0');
	CHECK(n < DOCS);
	return &texts[n];
}

/* All hits are right, and the best ten are the first of them. */
static void check_case(size_t c)
{
	struct search_query q = {.text = slice_str(cases[c].query),
				 .limit = UINT64_MAX};
	struct search_result r;
	struct ranked_text {
		const struct text *text;
		double score;
	} best[10];
	size_t n = 0;

	for (unsigned i = 0; i < DOCS; i++)
		n += matches(c, &texts[i]);
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, n);
	CHECK_INT(r.nhits, n);
	CHECK(n >= 10);
	for (size_t i = 0; i < n; i++) {
		CHECK(matches(c, text_of(r.hits[i].key)));
		CHECK(i == 0 || r.hits[i - 1].score >= r.hits[i].score);
		if (i < 10)
			best[i] = (struct ranked_text){text_of(r.hits[i].key),
						       r.hits[i].score};
	}
	q.limit = 10;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, n);
	for (size_t i = 0; i < 10; i++)
		CHECK(text_of(r.hits[i].key) == best[i].text &&
		      r.hits[i].score == best[i].score);
}

static void check_cases(void)
{
	for (size_t c = 0; c < countof(cases); c++)
		check_case(c);
	CHECK_STR(find("id149999"), texts[149999].n != 0 ? "149999" : "");
	CHECK_STR(find("id150000"), "");
}

static struct search_stats stats_now(void)
{
	struct search_stats stats;

	search_stats(engine, &stats);
	return stats;
}

static void settle(void)
{
	CHECK_INT(store_maintain(s), 0);
}

static void open_large(void)
{
	struct store_options o = {.fs = simfs_fs(sim),
				  .segment_max = 1 << 20,
				  .create = true,
				  .secondary = engine};

	CHECK_INT(store_open(&s, "/db", &o), 0);
}

static void many_chunks_and_files_match_the_model(void)
{
	sim = simfs_new(256 << 20);
	CHECK(sim != NULL);
	CHECK_INT(
		search_new(&engine, &(struct search_options){.backlog = 16384}),
		0);
	open_large();
	for (unsigned i = 0; i < DOCS; i++)
		write_doc(i);
	CHECK_INT(store_sync(s), 0);
	check_cases(); /* the search builds the index */
	CHECK(stats_now().parts > 8 &&
	      stats_now().memory < stats_now().disk / 8);
	for (int i = 0; i < 100; i++)
		CHECK_STR(find("id7"), "7");
	settle();
	CHECK(stats_now().parts <= 3);
	check_cases();
	for (unsigned i = 0; i < DOCS; i++) {
		char key[16];

		snprintf(key, sizeof(key), "%u", i);
		if (i % 5 == 0) {
			write_doc(i);
		} else if (i % 5 != 1 && i != 7) {
			del(key);
			texts[i].n = 0;
		}
	}
	check_cases();
	settle();
	CHECK(stats_now().values < DOCS * 3 / 4);
	check_cases();
	CHECK_INT(store_close(s), 0);
	open_large();
	check_cases();
	CHECK(stats_now().read < 16384);
	end();
}

static void count_file(void *arg, const char *name)
{
	*(unsigned *)arg += strstr(name, "search") != NULL;
}

static unsigned search_files(void)
{
	unsigned n = 0;

	CHECK_INT(fs_list(simfs_fs(sim), "/db", count_file, &n), 0);
	return n;
}

static void write_some(const char *text)
{
	char key[16];

	for (unsigned i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set(key, text), 0);
	}
}

static uint64_t count(const char *words)
{
	struct search_query q = {.text = slice_str(words)};
	struct search_result r;

	CHECK_INT(ask(&q, &r).code, 0);
	return r.total;
}

static void only_a_store_that_was_searched_has_an_index(void)
{
	const struct search_options o = {.backlog = 1000};

	begin_with(&o);
	write_some("first");
	settle();
	CHECK_INT(stats_now().read, 0);
	reopen();
	CHECK_INT(search_files(), 0);
	CHECK_INT(count("first"), 2000);
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	CHECK_INT(search_new(&engine, &o), 0);
	open_store();
	write_some("second");
	settle();
	CHECK(stats_now().read > 0 && stats_now().waiting < 1000);
	end();
}

/* By then its parts are merged and its segments deleted. */
static void a_search_sees_the_store_as_it_was_when_it_began(void)
{
	const struct search_query q = {
		.text = slice_str("first"), .limit = 5000, .values = true};
	struct secondary_search *search;
	struct search_result r;

	begin_with(&(struct search_options){.backlog = 1000, .eager = true});
	write_some("first");
	settle();
	CHECK_INT(set("unsynced", "first"), 0);
	CHECK_INT(engine->ops->search_begin(engine, &q, &search), 0);
	for (int i = 0; i < 4; i++) {
		write_some("second");
		settle();
	}
	CHECK_INT(count("first"), 1);
	engine->ops->search_run(search);
	CHECK_INT(engine->ops->search_end(search, &r), 0);
	CHECK_INT(r.nhits, 2001);
	for (size_t i = 0; i < r.nhits; i++)
		CHECK(slice_eq(r.hits[i].text->value, slice_str("first")));
	engine->ops->search_free(search);
	CHECK_INT(count("first"), 1);
	CHECK_INT(count("second"), 2000);
	end();
}

static void a_cancelled_search_indexes_nothing(void)
{
	const struct search_query q = {.text = slice_str("first")};
	struct secondary_search *search;
	struct search_result r;

	begin();
	write_some("first");
	CHECK_INT(engine->ops->search_begin(engine, &q, &search), 0);
	engine->ops->search_cancel(search);
	engine->ops->search_run(search);
	CHECK_INT(engine->ops->search_end(search, &r), KV_EUNAVAILABLE);
	engine->ops->search_free(search);
	CHECK_INT(stats_now().read, 0);
	CHECK_INT(count("first"), 2000);
	end();
}

static void an_index_that_cannot_be_written_still_answers(void)
{
	const struct simfs_fault broken = {
		.only = SIMFS_CHANGES, .nth = 1, .sticky = true, .error = EIO};

	begin_with(&(struct search_options){.backlog = 1000});
	write_some("first");
	settle();
	simfs_inject(sim, &broken);
	CHECK_INT(count("first"), 2000);
	CHECK_INT(stats_now().disk, 0);
	simfs_clear_faults(sim);
	settle();
	CHECK(stats_now().disk > stats_now().memory);
	CHECK_INT(count("first"), 2000);
	end();
}

static void note_part(void *arg, const char *name)
{
	if (strncmp(name, "search.", 7) == 0)
		snprintf(arg, 64, "/db/%s", name);
}

/* Changes the key "k1234" to "K1234". */
static void damage_a_key(const char *path)
{
	static char bytes[1 << 20];
	const char *at;
	struct file *f;
	ssize_t n;

	CHECK_INT(fs_open(simfs_fs(sim), path, FS_READ, &f), 0);
	n = file_pread(f, bytes, sizeof(bytes), 0);
	file_close(f);
	CHECK(n > 0);
	at = memmem(bytes, (size_t)n, "k1234k", 6);
	CHECK(at != NULL);
	CHECK_INT(simfs_damage(sim, path, (uint64_t)(at - bytes), 0x20), 0);
}

static void damage_after_first_use_reaches_no_result_and_no_merge(void)
{
	const struct search_query all = {.text = slice_str("first"),
					 .limit = 5000};
	struct search_query one = all;
	struct search_result r;
	char key[16], path[64] = "";

	begin_with(&(struct search_options){.backlog = 100000});
	write_some("first");
	CHECK_INT(count("first"), 2000);
	reopen();
	CHECK_INT(fs_list(simfs_fs(sim), "/db", note_part, path), 0);
	for (unsigned i = 0; i < 2000; i++) {
		snprintf(key, sizeof(key), "m%u", i);
		CHECK_INT(set(key, "second"), 0);
	}
	CHECK_INT(count("second"), 2000);
	reopen();
	CHECK_INT(ask(&all, &r).code, 0);
	damage_a_key(path);
	CHECK(slice_eq(r.hits[1234].key, slice_str("k1234")));
	CHECK_INT(stats_now().parts, 2);
	for (unsigned i = 0; i < 100; i++) /* which makes a merge due */
		CHECK_INT(count("second"), 2000);
	settle();
	reopen();
	one.prefix = slice_str("k1234");
	CHECK_STR(found_by(&one), "k1234");
	end();
}

static void words_beyond_the_last_position_are_found(void)
{
	struct buf text = {0};

	begin();
	buf_append_str(&text, "at the start ");
	for (unsigned i = 0; i < 70000; i++)
		buf_append_str(&text, "many ");
	buf_append(&text, "very end", sizeof("very end"));
	CHECK_INT(set("long", text.data), 0);
	buf_release(&text);
	for (int i = 0; i < 2; i++) {
		CHECK_STR(find("end very many"), "long");
		CHECK_STR(find("\"start many many\""), "long");
		CHECK_STR(find("\"very end\""), "long");
		CHECK_STR(find("\"end very\""), "");
		reopen();
	}
	end();
}

TEST_MAIN(T_FULL(many_chunks_and_files_match_the_model),
	  T(only_a_store_that_was_searched_has_an_index),
	  T(a_search_sees_the_store_as_it_was_when_it_began),
	  T(a_cancelled_search_indexes_nothing),
	  T(an_index_that_cannot_be_written_still_answers),
	  T(damage_after_first_use_reaches_no_result_and_no_merge),
	  T(words_beyond_the_last_position_are_found))
