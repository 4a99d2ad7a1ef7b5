/*
 * words_test.c - which words a value has, in every script and in JSON.
 */
#include "search/text/json_scan.h"
#include "search/text/snippet.h"
#include "search_store.h"

#include <stdcountof.h>

struct finding {
	const char *value, *query;
	bool found;
};

static void check_findings(const struct finding *cases, size_t n,
			   const char *language)
{
	struct search_options o = {.stem = language};

	begin_with(&o);
	for (size_t i = 0; i < n; i++) {
		set("k", cases[i].value);
		if ((*find(cases[i].query) != '\0') != cases[i].found)
			test_fail(__FILE__, __LINE__, "'%s' %s '%s'",
				  cases[i].query,
				  cases[i].found ? "does not find" : "finds",
				  cases[i].value);
	}
	end();
}

static void equivalent_forms_are_one_word(void)
{
	static const struct finding cases[] = {
		/* Decomposed Hangul, kana, Vietnamese */
		{"\u1112\u1161\u11a8\u1100\u116d", "\ud559\uad50", true},
		{"\ud559\uad50", "\u1112\u1161\u11a8\u1100\u116d", true},
		{"\u30cf\u309a\u30f3", "\u30d1\u30f3", true},
		{"\u30d1\u30f3", "\u30cf\u30f3", false},
		{"Vie\u0323\u0302t", "VI\u1ec6T", true},
		/* Half-width kana, a Kangxi radical, Lao and Thai ligatures */
		{"\uff76\uff9e\uff7d", "\u30ac\u30b9", true},
		{"\uff76\uff9e\uff7d", "\u30ab\u30b9", false},
		{"\u2f2d\u5ddd", "\u5c71\u5ddd", true},
		{"\u0edc\u0eb2", "\u0eab\u0e99\u0eb2", true},
		{"\u0e17\u0e33", "\u0e17\u0e4d\u0e32", true},
		/* Marks in either order; a nukta; a two-part vowel */
		{"\u0e01\u0e48\u0e38", "\u0e01\u0e38\u0e48", true},
		{"\u095b\u0930\u093e", "\u091c\u093c\u0930\u093e", true},
		{"\u0b95\u0bc6\u0bbe\u0b9f\u0bbf", "\u0b95\u0bca\u0b9f\u0bbf",
		 true},
		/* Signs that are spelled with letters */
		{"\u21167", "no 7", true},
		{"Java\u2122 beans", "\"java beans\"", true},
		{"20\u2103", "20\u00b0C", true},
		{"1\u00bd", "11", false},
		/* Invisible characters */
		{"key\u00adboard", "keyboard", true},
		{"\u0645\u06cc\u200c\u0631\u0648\u0645",
		 "\u0645\u06cc\u0631\u0648\u0645", true},
		{"\u0633\u0640\u0644\u0627\u0645", "\u0633\u0644\u0627\u0645",
		 true},
		{"\u845b\U000e0100\u57ce", "\u845b\u57ce", true},
	};

	check_findings(cases, countof(cases), NULL);
}

static void only_accents_are_removed(void)
{
	static const struct finding cases[] = {
		/* Devanagari, Bengali, Telugu, Sinhala, Thai, Lao, Thaana,
		   Cyrillic */
		{"\u0915\u093e\u092e", "\u0915\u092e", false},
		{"\u0915\u093e\u092e", "\u0915\u093e\u092e", true},
		{"\u0995\u09be\u09b2", "\u0995\u09b2", false},
		{"\u0c15\u0c3e\u0c32\u0c41", "\u0c15\u0c32\u0c41", false},
		{"\u0db8\u0dcf\u0dbd", "\u0db8\u0dbd", false},
		{"\u0e02\u0e49\u0e32\u0e27", "\u0e02\u0e48\u0e32\u0e27", false},
		{"\u0e9b\u0ec8\u0eb2", "\u0e9b\u0ec9\u0eb2", false},
		{"\u0784\u07a6\u0790\u07b0", "\u0784\u07a8\u0790\u07b0", false},
		{"\u043c\u043e\u0439", "\u043c\u043e\u0438", false},
		{"\u043c\u043e\u0438\u0306", "\u041c\u041e\u0419", true},
		/* Cyrillic stress and yo, Greek, Hebrew, Arabic */
		{"\u0437\u0430\u0301\u043c\u043e\u043a "
		 "\u0451\u043b\u043a\u0430",
		 "\u0437\u0430\u043c\u043e\u043a \u0435\u043b\u043a\u0430",
		 true},
		{"\u039f\u0394\u038c\u03a3", "\u03bf\u03b4\u03bf\u03c2", true},
		{"\u05e9\u05b8\u05c1\u05dc\u05d5\u05b9\u05dd",
		 "\u05e9\u05dc\u05d5\u05dd", true},
		{"\u0643\u064e\u062a\u064e\u0628\u064e", "\u0643\u062a\u0628",
		 true},
	};

	check_findings(cases, countof(cases), NULL);
}

static void words_are_found_without_spaces(void)
{
	static const struct finding cases[] = {
		/* Thai, Lao, Khmer, Myanmar, Tibetan, Javanese, Korean */
		{"\u0e41\u0e21\u0e27\u0e01\u0e34\u0e19\u0e1b\u0e25\u0e32",
		 "\u0e01\u0e34\u0e19", true},
		{"\u0e41\u0e21\u0e27\u0e01\u0e34\u0e19\u0e1b\u0e25\u0e32",
		 "\u0e01\u0e31\u0e19", false},
		{"\u0e82\u0ec9\u0ead\u0e8d\u0e81\u0eb4\u0e99\u0ec0\u0e82\u0ebb"
		 "\u0ec9\u0eb2",
		 "\u0e81\u0eb4\u0e99", true},
		{"\u1781\u17d2\u1789\u17bb\u17c6\u1789\u17c9\u17b6\u17c6\u1794"
		 "\u17b6\u1799",
		 "\u1794\u17b6\u1799", true},
		{"\u1011\u1019\u1004\u103a\u1038\u1005\u102c\u1038\u101e\u100a"
		 "\u103a",
		 "\u1005\u102c\u1038", true},
		{"\u0f56\u0f7c\u0f51\u0f0b\u0f66\u0f90\u0f51",
		 "\u0f66\u0f90\u0f51", true},
		{"\ua9b2\ua9a4\ua995\ua9ab\ua98f", "\ua995\ua9ab", true},
		{"\ud559\uad50\uc5d0\uc11c", "\ud559\uad50", true},
		{"\ud559\uad50\uc5d0\uc11c", "\ud558\uad50", false},
		{"\ud559\uad50\uc5d0\uc11c", "\uad50\ud559", false},
		{"iPhone\u3092\u8cb7\u3046", "iphone", true},
	};

	check_findings(cases, countof(cases), NULL);
}

static void punctuation_in_a_query(void)
{
	static const struct finding cases[] = {
		{"red or blue", "blue,red", true},
		{"red or blue", "blue;red", true},
		{"red or blue", "blue\uff0cred", true},
		{"red or blue", "blue\u060cre*", true},
		{"red", "blue,red", false},
		{"red", "blue, OR, red", false},
		{"1 of 000", "1,000", false},
		{"1,000", "1,000", true},
		{"[1,-2]", "1,-2", true},
	};

	check_findings(cases, countof(cases), NULL);
}

static void names_keep_their_signs_and_parts(void)
{
	static const struct finding cases[] = {
		{"F# notes", "f#", true},
		{"F# notes", "c#", false},
		{"C notes", "c++", false},
		{"C++17 notes", "c++", true},
		{"C++ notes", "\"c notes\"", true},
		{"\uff23\uff0b\uff0b", "c++", true},
		{"page#top", "\"page top\"", true},
		{"a+b", "\"a b\"", true},
		{"we don\u2019t know", "\"we dont know\"", true},
		{"we dont know", "don't", true},
		{"Ann's book", "\"ann book\"", true},
		{"l'\u00e9cole", "ecole", true},
		{"'quoted' text", "\"quoted text\"", true},
		{"\u043c\u02bc\u044f\u0442\u0430", "\u043c'\u044f\u0442\u0430",
		 true},
		{"v3.4.5", "3.4.5", true},
		{"v3.4.5", "v3", true},
		{"3.4.5", "V3.4", true},
		{"v8 engine", "8", false},
		/* Emoji: with a skin tone, a variation selector, flags */
		{"ok\U0001f44d\U0001f3fdgo", "\U0001f44d", true},
		{"ok\U0001f44d\U0001f3fdgo", "\U0001f44e", false},
		{"\u2764\ufe0f", "\u2764", true},
		{"\U0001f1e9\U0001f1ea\U0001f1f8\U0001f1ea",
		 "\U0001f1f8\U0001f1ea", true},
		{"\U0001f1e9\U0001f1ea\U0001f1f8\U0001f1ea",
		 "\U0001f1ea\U0001f1f8", false},
	};

	check_findings(cases, countof(cases), NULL);
}

static void json_escapes_are_decoded(void)
{
	static const struct finding cases[] = {
		{"{\"a\": \"K\\u00f6ln\"}", "k\u00f6ln", true},
		{"[\"\\u4eac\\u90fd\"]", "\u4eac\u90fd", true},
		{"\"left\\tright\"", "right", true},
		{"[\"\\ud83c\\udf55\"]", "\U0001f355", true},
		{"[\"\\uD840\\uDC0B\"]", "\U0002000b", true},
		{"[\"a\\ud83cb \\udf55c\"]", "\"a b c\"", true},
		{"[\"C\\u002B\\u002B\"]", "c++", true},
		{"[\"C:\\\\new\"]", "new", true},
		{"[\"a\\/b\\\"c\"]", "\"a b c\"", true},
		{"\ufeff[NaN, -1.5e+3, {}, \"a\\nb\"]", "b", true},
		{"{\"a\":1}\012{\"a\":\"x\\ny\"}\012", "y", true},
		/* Not JSON */
		{"C:\\new", "new", true},
		{"[INFO] C:\\new", "new", true},
		{"[\"C:\\new\\dir\"]", "new", true},
		{"{\"a\": \"\\new\"", "new", true},
		{"\"a\" \\new", "new", true},
		{"{\"a\":\"\\new\",}", "new", true},
		{"[\"\\new\"}", "new", true},
	};

	check_findings(cases, countof(cases), NULL);
}

static void stems_are_taken_from_composed_words(void)
{
	static const struct finding cases[] = {
		{"se\u0301curite\u0301", "s\u00e9curit\u00e9s", true},
		{"s\u00e9curit\u00e9", "se\u0301curite\u0301", true},
		{"l'\u00e9cole", "\u00e9coles", true},
	};

	check_findings(cases, countof(cases), "french");
}

static void all_spaces_separate_the_words_of_a_query(void)
{
	static const char *const spaces[] = {
		"\302\205", "\u00a0", "\u1680", "\u2003", "\u2009",
		"\u200b",   "\u2028", "\u202f", "\u205f", "\u3000",
	};
	char query[64];

	begin();
	set("k", "red or blue");
	for (size_t i = 0; i < countof(spaces); i++) {
		snprintf(query, sizeof(query), "blue%sred", spaces[i]);
		CHECK_STR(find(query), "k");
		snprintf(query, sizeof(query), "red%sOR%sgreen", spaces[i],
			 spaces[i]);
		CHECK_STR(find(query), "k");
		snprintf(query, sizeof(query), "red%s-blue", spaces[i]);
		CHECK_STR(find(query), "");
	}
	end();
}

static const char *find_in(const char *field, const char *text)
{
	struct search_query q = {
		.text = slice_str(text),
		.field = slice_str(field),
		.limit = 10,
	};

	return found_by(&q);
}

static void a_field_is_one_member(void)
{
	static const struct {
		const char *field, *query;
		bool found;
	} cases[] = {
		{"title", "red", true},
		{"title", "\"its red\"", true},
		{"title", "it", true},
		{"title", "fox", true},
		{"title", "title", false},
		{"title", "ann", false},
		{"title", "\"fox none\"", false},
		{"none", "none", false},
		{"user", "ann", true},
		{"user.name", "ann", true},
		{"user.name", "42", false},
		{"user.age", "42", true},
		{"tags", "one two", true},
		{"rows.x", "first last", true},
		{"rows.x", "middle", false},
		{"rows", "middle", true},
		{"gr\u00f6\u00dfe", "big", true},
	};

	begin();
	set("k",
	    "{\"title\":\"it's red, {a}: \\\"fox\\\"\",\"none\":[],"
	    "\"user\": {\"name\": \"Ann\", \"age\": 42},"
	    "\"tags\":[\"one\",[\"two\"]],"
	    "\"rows\":[{\"x\":\"first\",\"y\":\"middle\"},{\"x\":\"last\"}],"
	    "\"gr\\u00f6\\u00dfe\":\"big\"}");
	set("text", "title: red fox");
	for (size_t i = 0; i < countof(cases); i++)
		if (strcmp(find_in(cases[i].field, cases[i].query),
			   cases[i].found ? "k" : "") != 0)
			test_fail(__FILE__, __LINE__, "'%s' in '%s'",
				  cases[i].query, cases[i].field);
	CHECK(strstr(find_in("name", "ann"), "'user.name'?") != NULL);
	CHECK(strstr(find_in("Title", "red"), "'title'?") != NULL);
	end();
}

static void long_paths_stay_distinct(void)
{
	char value[256], path[128];

	begin();
	for (int len = 50; len < 70; len++) {
		snprintf(value, sizeof(value),
			 "{\"%0*d\":{\"a\":\"red\",\"b\":\"blue\"}}", len, 0);
		set("k", value);
		snprintf(path, sizeof(path), "%0*d.b", len, 0);
		CHECK_STR(find_in(path, "blue"), "k");
		CHECK_STR(find_in(path, "red"), "");
	}
	end();
}

static uint32_t members_when_nested(uint32_t depth)
{
	struct buf value = {0};
	struct words w;
	uint32_t members = 0;

	for (uint32_t i = 0; i < depth; i++)
		buf_append_str(&value, "{\"a\":");
	buf_append_char(&value, '1');
	for (uint32_t i = 0; i < depth; i++)
		buf_append_char(&value, '}');
	for (words_begin_value(&w, buf_slice(&value), NULL); words_next(&w);)
		members += w.is_member;
	buf_release(&value);
	return members;
}

static void depth_is_bounded(void)
{
	CHECK_INT(members_when_nested(3), 3);
	CHECK_INT(members_when_nested(JSON_NESTING_MAX), JSON_PATH_NAMES_MAX);
	CHECK_INT(members_when_nested(JSON_NESTING_MAX + 1), 0);
}

static void snippets_show_decoded_text(void)
{
	static const struct {
		const char *value, *query, *shown;
	} cases[] = {
		{"{\"a\":\"K\\u00f6ln\\n\\u001b\\u009b\\u202ex\"}", "koln",
		 "{\"a\":\"<K\u00f6ln> x\"}"},
		{"C:\\new", "new", "C:\\<new>"},
		{"Ann's book", "ann", "<Ann's> book"},
		{"\ud559\uad50\uc5d0\uc11c", "\ud559\uad50",
		 "<\ud559\uad50>\uc5d0\uc11c"},
		{"\u00bd cup", "1", "<\u00bd> cup"},
	};
	struct search_query q = {.mark = slice_str("<"),
				 .unmark = slice_str(">")};

	for (size_t i = 0; i < countof(cases); i++) {
		struct buf out = {0};
		struct expr e;

		CHECK_INT(expr_parse(&e, slice_str(cases[i].query), false,
				     false, NULL),
			  0);
		snippet(&out, slice_str(cases[i].value), &e, &q);
		buf_append_char(&out, '\0');
		CHECK_STR(out.data, cases[i].shown);
		buf_release(&out);
		expr_release(&e);
	}
}

static void the_fingerprint_follows_the_stems(void)
{
	uint64_t english, en, porter;

	CHECK_INT(stemmer_fingerprint("english", &english), 0);
	CHECK_INT(stemmer_fingerprint("en", &en), 0);
	CHECK_INT(stemmer_fingerprint("porter", &porter), 0);
	CHECK(english == en);
	CHECK(english != porter);
}

TEST_MAIN(T(equivalent_forms_are_one_word), T(only_accents_are_removed),
	  T(words_are_found_without_spaces), T(punctuation_in_a_query),
	  T(names_keep_their_signs_and_parts), T(json_escapes_are_decoded),
	  T(stems_are_taken_from_composed_words),
	  T(all_spaces_separate_the_words_of_a_query), T(a_field_is_one_member),
	  T(long_paths_stay_distinct), T(depth_is_bounded),
	  T(snippets_show_decoded_text), T(the_fingerprint_follows_the_stems))
