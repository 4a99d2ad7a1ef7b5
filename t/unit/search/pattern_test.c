/*
 * pattern_test.c - shell patterns against fnmatch(3).
 */
#include "base/random.h"
#include "search/text/pattern.h"
#include "test.h"

#include <bsd/string.h>
#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>

#define PARTS_MAX 6U
#define TEXT_BYTES 100

static const char *const letters[] = {"a", "b", "C", "1", "-", "]", "*"};
static const char *const atoms[] = {"a",
				    "b",
				    "-",
				    "*",
				    "*",
				    "?",
				    "\\*",
				    "[a-b]",
				    "[!a]",
				    "[]1]",
				    "[a-]",
				    "[[:upper:]]",
				    "[^[:digit:]b]"};

static void draw(uint64_t *seed, const char *const *parts, size_t n,
		 char text[TEXT_BYTES])
{
	*text = '\0';
	for (uint64_t i = random_below(seed, PARTS_MAX + 1); i != 0; i--)
		strlcat(text, parts[random_below(seed, n)], TEXT_BYTES);
}

static bool matches(const char *pattern, const char *text)
{
	struct pattern *p = pattern_compile(slice_str(pattern));
	const bool is_match = pattern_matches(p, slice_str(text));

	free(p);
	return is_match;
}

static void random_patterns_match_as_in_the_shell(void)
{
	char pattern[TEXT_BYTES], text[TEXT_BYTES];
	uint64_t seed = 1;
	int found = 0;

	for (int i = 0; i < 50000; i++) {
		draw(&seed, atoms, countof(atoms), pattern);
		draw(&seed, letters, countof(letters), text);
		found += matches(pattern, text);
		if (matches(pattern, text) != (fnmatch(pattern, text, 0) == 0))
			test_fail(__FILE__, __LINE__, "'%s' on '%s'", pattern,
				  text);
	}
	CHECK(found > 1250);
}

static void a_character_may_have_several_bytes(void)
{
	CHECK(matches("Z?rich", "Z\u00fcrich"));
	CHECK(!matches("Z??rich", "Z\u00fcrich"));
	CHECK(matches("[\u0430-\u044f][[:upper:]]", "\u0431\u00c9"));
	CHECK(matches("a?b", "a\xff"
			     "b"));
	CHECK(matches("[a", "[a"));
}

/* The positions of a long pattern take several words. */
static void long_patterns_match_as_in_the_shell(void)
{
	static const char *const elements[] = {"a", "?", "[!b]", "*a", "*"};
	char pattern[PATTERN_MAX + 1], text[PATTERN_MAX];
	uint64_t seed = 1;
	int found = 0;

	for (int i = 0; i < 1000; i++) {
		const size_t n = random_below(&seed, PATTERN_MAX / 4);
		const size_t len = n + random_below(&seed, 3);
		const size_t kinds = i % 2 ? countof(elements) : 3;

		*pattern = '\0';
		for (size_t j = 0; j < n; j++)
			strlcat(pattern, elements[random_below(&seed, kinds)],
				sizeof(pattern));
		memset(text, 'a', len);
		text[random_below(&seed, len + 1)] = 'b';
		text[len] = '\0';
		found += matches(pattern, text);
		if (matches(pattern, text) != (fnmatch(pattern, text, 0) == 0))
			test_fail(__FILE__, __LINE__, "'%s' on '%s'", pattern,
				  text);
	}
	CHECK(found > 200 && found < 800);
}

/* A matcher that goes back, or looks for the bracket's end each time, would
 * need a million steps for each character. */
static void unclosed_brackets_are_characters(void)
{
	static char pattern[PATTERN_MAX + 1], text[100'000];

	memset(pattern, '[', PATTERN_MAX);
	pattern[0] = '*';
	pattern[PATTERN_MAX - 1] = 'x';
	memset(text, '[', sizeof(text) - 1);
	CHECK(!matches(pattern, text));
	text[sizeof(text) - 2] = 'x';
	CHECK(matches(pattern, text));
	CHECK(matches("[[:alpha:]", "[p"));
}

TEST_MAIN(T(random_patterns_match_as_in_the_shell),
	  T(long_patterns_match_as_in_the_shell),
	  T(unclosed_brackets_are_characters),
	  T(a_character_may_have_several_bytes))
