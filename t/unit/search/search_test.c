/*
 * search_test.c - what a query finds.
 */
#include "search_store.h"

#include <stdcountof.h>
#include <time.h>
#include <unistd.h>

static void all_words_must_be_there(void)
{
	begin();
	three_documents();
	CHECK_STR(find("python programming"), "doc1");
	CHECK_STR(find("python"), "doc1 doc3");
	CHECK_STR(find("cobol"), "");
	CHECK_STR(find("python cobol"), "");
	end();
}

static void any_word_is_enough_if_that_is_asked(void)
{
	struct search_query q = {
		.text = slice_str("python programming"),
		.limit = 10,
		.any = true,
	};

	begin();
	three_documents();
	CHECK_STR(found_by(&q), "doc1 doc2 doc3");
	q.text = slice_str("python programming -java");
	CHECK_STR(found_by(&q), "doc1 doc3");
	end();
}

static void the_language_of_queries(void)
{
	static const struct {
		const char *query, *found;
	} cases[] = {
		{"java OR learning", "doc2 doc3"},
		{"python NOT machine", "doc1"},
		{"python -machine", "doc1"},
		{"\"machine learning\"", "doc3"},
		{"\"learning machine\"", ""},
		{"\"programming language\" OR tutorial", "doc1 doc2"},
		{"prog*", "doc1 doc2"},
		{"\"java prog*\"", "doc2"},
		{"(java OR machine) (tutorial OR learning)", "doc2 doc3"},
		{"python AND language", "doc1"},
		{"-python", "doc2"},
		{"NOT (java OR machine)", "doc1"},
		{"machine-learning", "doc3"},
		{"learning-machine", ""},
		/* One dash right before a word excludes it. */
		{"--python", "doc1 doc3"},
		{"language --python", "doc1"},
		{"python -> machine", "doc3"},
		{"python NOT -> machine", "doc1"},
		{"language ---machine-learning", ""},
		/* Nothing is an error. */
		{"\"machine learning", "doc3"},
		{"((python", "doc1 doc3"},
		{"python))) language", "doc1"},
		{"python OR", "doc1 doc3"},
		{"OR python", "doc1 doc3"},
		{"python NOT", "doc1 doc3"},
		{"python - language ! ? * ' \\ +", "doc1"},
		{"", ""},
		{"OR", ""},
		{"*", ""},
		{"\"", ""},
		{"()", ""},
		{"--", ""},
	};

	begin();
	three_documents();
	for (size_t i = 0; i < countof(cases); i++) {
		const char *found = find(cases[i].query);

		if (strcmp(found, cases[i].found) != 0)
			test_fail(__FILE__, __LINE__,
				  "'%s' finds \"%s\", not \"%s\"",
				  cases[i].query, found, cases[i].found);
	}
	set("state", "Portland or Salem");
	CHECK_STR(find("OR"), "state");
	end();
}

static void words_are_the_same_however_they_are_written(void)
{
	begin();
	set("a", "Das Caf\u00e9 hat ge\u00f6ffnet");
	set("b", "\u30d1\u30fc\u30bd\u30f3\u5165\u9580 \u6771\u4eac\u90fd");
	set("c", "\uff21\uff22\uff23 \ufb01ne x\u00b2");
	set("d", "cafe\u0301");
	CHECK_STR(find("cafe"), "d a");
	CHECK_STR(find("CAF\u00c9"), "d a");
	CHECK_STR(find("geoffnet"), "a");
	CHECK_STR(find("\u6771\u4eac"), "b");
	CHECK_STR(find("\u4eac\u6771"), "");
	CHECK_STR(find("abc fine x2"), "c");
	set("e", "\u0141\u00d3D\u0179 \u00d8resund \u00e6ther Stra\u00dfe");
	set("f", "\u00deing \u0110akovo \u0126al \u0131l\u0131k c\u0153ur");
	CHECK_STR(find("lodz oresund aether strasse"), "e");
	CHECK_STR(find("\u0142\u00f3d\u017a \u00f8resund"), "e");
	CHECK_STR(find("thing dakovo hal ilik coeur"), "f");
	end();
}

static void typos_are_forgiven_if_that_is_asked(void)
{
	struct search_query q = {.limit = 10, .fuzzy = true};
	static const struct {
		const char *query, *found;
	} cases[] = {
		{"pyhton", "doc1 doc3"},
		{"jaba", "doc2"},
		{"jav", "doc2"},
		{"javaa", "doc2"},
		{"porgramimng", "doc1 doc2"},
		{"pithan", ""},
		{"tutoriel", "doc2"},
		{"xx", ""},
	};

	begin();
	three_documents();
	for (size_t i = 0; i < countof(cases); i++) {
		q.text = slice_str(cases[i].query);
		CHECK_STR(found_by(&q), cases[i].found);
	}
	end();
}

static void only_some_keys_are_searched(void)
{
	static const char *const prefixes[] = {"a:", "b:"};
	struct search_options o = {.prefixes = prefixes, .nprefixes = 2};
	struct search_query q = {
		.text = slice_str("x"),
		.limit = 10,
		.prefix = slice_str("b:"),
	};

	begin_with(&o);
	set("a:1", "x");
	set("b:1", "x");
	set("c:1", "x");
	CHECK_STR(find("x"), "a:1 b:1");
	CHECK_STR(found_by(&q), "b:1");
	end();
}

static void hits_come_in_pages(void)
{
	struct search_query q = {.text = slice_str("x"), .limit = 3};
	struct search_result r;
	char key[8];

	begin();
	for (int i = 0; i < 10; i++) {
		snprintf(key, sizeof(key), "k%d", i);
		set(key, "x");
	}
	CHECK_STR(found_by(&q), "k0 k1 k2");
	q.offset = 9;
	CHECK_STR(found_by(&q), "k9");
	q.offset = 10;
	CHECK_STR(found_by(&q), "");
	q.offset = UINT64_MAX;
	CHECK_STR(found_by(&q), "");
	q.offset = 0;
	q.limit = 0;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, 10);
	CHECK_INT(r.nhits, 0);
	q.limit = UINT64_MAX;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.nhits, 10);
	end();
}

#define MANY 6000u

static uint64_t random_state = 1;

static uint64_t random_u64(void)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 7;
	random_state ^= random_state << 17;
	return random_state;
}

/* Asks for all hits, and for as many but not for all there could be: the one
 * answer is made from groups, the other one by sorting. */
static void check_all(const char *query)
{
	static struct search_hit hits[MANY];
	static char keys[MANY][8];
	struct search_query q = {.text = slice_str(query), .limit = MANY - 1};
	struct search_result r;
	size_t n;

	CHECK_INT(ask(&q, &r).code, 0);
	CHECK(r.nhits > 0 && r.nhits < MANY);
	CHECK_INT(r.total, r.nhits);
	n = r.nhits;
	for (size_t i = 0; i < n; i++) {
		hits[i] = r.hits[i];
		memcpy(keys[i], r.hits[i].key.data, r.hits[i].key.len);
		hits[i].key.data = keys[i];
	}
	q.limit = UINT64_MAX;
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, n);
	CHECK_INT(r.nhits, n);
	for (size_t i = 0; i < n; i++) {
		CHECK(slice_eq(r.hits[i].key, hits[i].key));
		CHECK(r.hits[i].score >= hits[i].score &&
		      r.hits[i].score <= hits[i].score);
	}
}

/* Words that are in nearly all texts, up to 20 times, and rarer ones; a few
 * texts are long. */
static void write_texts(unsigned from, unsigned to)
{
	char key[12], text[2048];

	for (unsigned i = from; i < to; i++) {
		unsigned words = random_u64() % 100 == 0 ? 300 : 12;
		size_t len = 0;

		for (unsigned j = 0; j < words; j++)
			len += (size_t)snprintf(
				text + len, sizeof(text) - len, "%c ",
				'a' + __builtin_ctzll(random_u64() | 1u << 9));
		snprintf(key, sizeof(key), "k%u", i);
		CHECK_INT(set(key, text), 0);
	}
}

static void all_hits_come_in_the_order_of_the_best_ones(void)
{
	static const char *const queries[] = {
		"a",
		"b a",
		"a a b",
		"f a",
		"i h",
		"a*",
		"\"a b\"",
		"a OR i",
		"b -c",
		"a b c d e f",
		"g i",
		"nope OR h",
		"a b a b a b a b",
		"a (i OR h) -g",
	};

	begin();
	write_texts(0, MANY / 2);
	for (int round = 0; round < 3; round++) {
		for (size_t i = 0; i < countof(queries); i++)
			check_all(queries[i]);
		if (round == 0)
			write_texts(MANY / 4, MANY);
		if (round == 1)
			reopen();
	}
	end();
}

static const char *snippet_of(const char *key, const char *value,
			      const char *words, bool fuzzy)
{
	static char text[1024];
	struct search_query q = {
		.text = slice_str(words),
		.limit = 1,
		.fuzzy = fuzzy,
		.snippets = true,
		.mark = slice_str("["),
		.unmark = slice_str("]"),
	};
	struct search_result r;

	CHECK_INT(set(key, value), 0);
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.nhits, 1);
	snprintf(text, sizeof(text), "%.*s", (int)r.hits[0].text->snippet.len,
		 r.hits[0].text->snippet.data);
	return text;
}

static void a_snippet_shows_the_words(void)
{
	char text[1024] = "";

	begin();
	CHECK_STR(snippet_of("a", "machine learning\nwith python.",
			     "learn* python", false),
		  "machine [learning] with [python].");
	CHECK_STR(snippet_of("a", "\n  if (x)\n\t\treturn  0;\n", "return",
			     false),
		  "if (x) [return] 0;");
	CHECK_STR(snippet_of("a", "Python (the snake)", "pyhton", true),
		  "[Python] (the snake)");
	for (int i = 0; i < 100; i++)
		snprintf(text + strlen(text), sizeof(text) - strlen(text),
			 "%s%d ", i == 20 || i == 60 || i == 63 ? "hit" : "w",
			 i == 20 || i == 63 ? 1
			 : i == 60	    ? 2
					    : i);
	CHECK_STR(snippet_of("a", text, "hit1 hit2", false),
		  "... w56 w57 w58 w59 [hit2] w61 w62 [hit1] w64 w65 w66 w67 "
		  "w68 w69 w70 w71 w72 w73 w74 w75 w76 w77 w78 w79 ...");
	end();
}

static void what_is_asked_too_much_is_refused(void)
{
	static char many[SEARCH_TEXT_MAX + 1];
	struct search_query q = {.text = slice_of(many, sizeof(many))};

	begin();
	three_documents();
	memset(many, ' ', sizeof(many));
	CHECK_STR(found_by(&q),
		  "error: query too long: the limit is 1048576 bytes");
	for (size_t i = 0; i < sizeof(many); i += 2)
		many[i] = 'x';
	q.text.len--;
	CHECK_STR(found_by(&q),
		  "error: too many words in the query: the limit is 1024");
	for (size_t i = 0; i < 100; i += 3)
		memcpy(many + i, "x* ", 3);
	q.text.len = 100;
	CHECK_STR(found_by(&q),
		  "error: too many prefix (*) or fuzzy words in the query: "
		  "the limit is 32");
	for (size_t i = 0; i < sizeof(many); i++)
		many[i] = "-(-(-(-(-(-(-(x)))))))"[i % 22];
	q.text.len = sizeof(many) - 1;
	CHECK_STR(found_by(&q), "error: too many phrases and groups in the "
				"query: the limit is 4096");
	memset(many, '(', sizeof(many));
	CHECK_STR(found_by(&q), "");
	memset(many, 0xff, sizeof(many));
	CHECK_STR(found_by(&q), "");
	end();
}

/* What takes a time that grows with the square of the length would take
 * minutes; the rest some 50 ms each. */
static void no_text_takes_long_to_read(void)
{
	static const char *const texts[] = {
		"-",	"(",	 ")",	 "\"",	 "*",	 ".",	     "- ",
		"-(",	"(-",	 "()",	 "\"-",	 "-\"",	 "-. ",	     "(*",
		"OR ",	"OR(",	 "(OR ", "NOT ", "NOT(", "AND ",     "ANDOR",
		"(-a)", "-(-(a", "a",	 "a-",	 "\xff", "\xcc\x81", "\xc3\xa9",
	};
	static char many[SEARCH_TEXT_MAX];
	struct search_query q = {.text = slice_of(many, sizeof(many))};
	clock_t begun = clock();

	begin();
	three_documents();
	for (size_t i = 0; i < countof(texts); i++) {
		size_t len = strlen(texts[i]);

		for (size_t j = 0; j < sizeof(many); j++)
			many[j] = texts[i][j % len];
		(void)found_by(&q);
	}
	CHECK(clock() - begun < 20 * CLOCKS_PER_SEC);
	end();
}

static void values_that_are_no_text_are_left_out_and_counted(void)
{
	struct search_stats stats;

	begin();
	set("a", "word \xff\x01");
	set("b", "word");
	CHECK_STR(find("word"), "b");
	search_stats(engine, &stats);
	CHECK_INT(stats.left_out, 1);
	CHECK_INT(stats.values, 1);
	CHECK_INT(stats.waiting, 0);
	end();
}

static void a_store_without_an_engine_says_so(void)
{
	begin();
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	engine = NULL;
	open_store();
	CHECK_STR(find("word"), "error: search is disabled; start the "
				"server with --search all");
	end();
}

static void similar_texts_are_found(void)
{
	struct search_query q = {
		.kind = SEARCH_SIMILAR,
		.text = slice_str("coding in python"),
		.limit = 2,
	};
	struct search_result r;

	begin();
	CHECK_STR(found_by(&q), "");
	three_documents();
	CHECK_STR(found_by(&q), "doc1 doc3");
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK(r.hits[0].score <= 1 && r.hits[0].score >= r.hits[1].score);
	q.text = slice_str("java programming tutorial");
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK(r.hits[0].score > 0.99 && r.hits[0].score < 1.01);
	set("doc4", "java programming tutorials");
	q.like = slice_str("doc2");
	q.limit = 1;
	CHECK_STR(found_by(&q), "doc4");
	del("doc4");
	CHECK(strcmp(found_by(&q), "doc4") != 0);
	q.like = slice_str("doc5");
	CHECK_STR(found_by(&q), "error: key 'doc5' not found");
	q.like = slice_str("");
	q.text = slice_str("?");
	CHECK_STR(found_by(&q), "");
	q.text = slice_str("python");
	q.limit = 0;
	CHECK_STR(found_by(&q), "");
	q.limit = 1000000;
	CHECK_INT(ask(&q, &r).code, 0);
	end();
}

static const char *vectors_of(const char *text)
{
	static char path[32];
	FILE *f;

	snprintf(path, sizeof(path), "/tmp/search_test.%d", (int)getpid());
	f = fopen(path, "w");
	CHECK(f != NULL);
	fputs(text, f);
	CHECK_INT(fclose(f), 0);
	return path;
}

static void words_may_be_given_a_meaning(void)
{
	struct search_options o = {
		.vectors = vectors_of("4 3\n"
				      "car 1 0 0.1\nAutomobile .9 0 0\n"
				      "tree 0 1 0\nnew-york 1 1 1\n"
				      "forest 0 -0.9e0 0\nforest 0 1 0\n"),
	};
	struct search_query q = {
		.kind = SEARCH_SIMILAR,
		.text = slice_str("an automobile"),
		.limit = 10,
	};

	begin_with(&o);
	set("a", "a tree");
	set("b", "my car");
	CHECK_STR(found_by(&q), "b");
	q.text = slice_str("forest");
	CHECK_STR(found_by(&q), "");
	q.text = slice_str("unheard of");
	CHECK_STR(found_by(&q), "");
	end();
	CHECK_INT(unlink(o.vectors), 0);
}

static void bad_vectors_are_refused_with_their_line(void)
{
	static const struct {
		const char *text, *error;
	} cases[] = {
		{"a 1 2 3\nb 1 2\n",
		 "invalid word vector on line 2 of '%s': expected a word and 3 "
		 "numbers"},
		{"2 3\na 1 2 3\nb 1 2 x\n",
		 "invalid word vector on line 3 of '%s': expected a word and 3 "
		 "numbers"},
		{"a 1 2 3\nb\n", "invalid word vector on line 2 of '%s': "
				 "expected a word and 3 numbers"},
		{"a 1 nan 3\n", "invalid word vector on line 1 of '%s': "
				"expected a word and 3 numbers"},
		{"", "'%s' has no word vectors"},
		{NULL, "cannot open '%s': No such file or directory"},
	};

	for (size_t i = 0; i < countof(cases); i++) {
		const char *text = cases[i].text;
		struct search_options o = {
			.vectors = vectors_of(text != NULL ? text : ""),
		};
		char expected[256];

		if (text == NULL)
			CHECK_INT(unlink(o.vectors), 0);
		snprintf(expected, sizeof(expected), cases[i].error, o.vectors);
		CHECK(search_new(&engine, &o) != 0);
		CHECK_STR(err_text(), expected);
		(void)unlink(o.vectors);
	}
}

static void both_ways_of_searching_make_one_list(void)
{
	struct search_query q = {
		.kind = SEARCH_BOTH,
		.text = slice_str("python programming"),
		.limit = 10,
		.any = true,
	};
	struct search_result r;

	begin();
	three_documents();
	CHECK_INT(ask(&q, &r).code, 0);
	CHECK_INT(r.total, 3);
	CHECK_INT(r.nhits, 3);
	CHECK(slice_eq(r.hits[0].key, slice_str("doc1")));
	CHECK(r.hits[0].score > r.hits[1].score);
	end();
}

TEST_MAIN(T(all_words_must_be_there), T(any_word_is_enough_if_that_is_asked),
	  T(the_language_of_queries),
	  T(words_are_the_same_however_they_are_written),
	  T(typos_are_forgiven_if_that_is_asked),
	  T(only_some_keys_are_searched), T(hits_come_in_pages),
	  T(all_hits_come_in_the_order_of_the_best_ones),
	  T(a_snippet_shows_the_words), T(what_is_asked_too_much_is_refused),
	  T_FULL(no_text_takes_long_to_read),
	  T(values_that_are_no_text_are_left_out_and_counted),
	  T(a_store_without_an_engine_says_so), T(similar_texts_are_found),
	  T(words_may_be_given_a_meaning),
	  T(bad_vectors_are_refused_with_their_line),
	  T(both_ways_of_searching_make_one_list))
