/*
 * pattern_test.c - shell patterns against fnmatch(3).
 */
#include "base/random.h"
#include "search/text/pattern.h"
#include "test.h"

#include <bsd/string.h>
#include <fnmatch.h>
#include <stdcountof.h>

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
	return pattern_matches(slice_str(pattern), slice_str(text));
}

static void random_patterns_match_as_in_the_shell(void)
{
	char pattern[TEXT_BYTES], text[TEXT_BYTES];
	uint64_t seed = 1;
	int found = 0;

	for (int i = 0; i < 200000; i++) {
		draw(&seed, atoms, countof(atoms), pattern);
		draw(&seed, letters, countof(letters), text);
		found += matches(pattern, text);
		if (matches(pattern, text) != (fnmatch(pattern, text, 0) == 0))
			test_fail(__FILE__, __LINE__, "'%s' on '%s'", pattern,
				  text);
	}
	CHECK(found > 5000);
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

TEST_MAIN(T(random_patterns_match_as_in_the_shell),
	  T(a_character_may_have_several_bytes))
