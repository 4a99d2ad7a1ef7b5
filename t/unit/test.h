/*
 * test.h - the whole harness of the unit tests: each program holds a list of
 * named tests, prints TAP, and exits 1 if one failed. A failed CHECK names its
 * line and ends the test that it stands in.
 *
 *	static void a_missing_key_is_not_found(void) { CHECK(...); }
 *	TEST_MAIN(T(a_missing_key_is_not_found), T(...))
 *
 * With arguments, only the tests whose names contain one of them run. In the
 * quick tier (see t/run), those listed with T_FULL() do not, and in the tier
 * "rest" only they do.
 */
#ifndef UNIT_TEST_H
#define UNIT_TEST_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct test {
	const char *name;
	void (*run)(void);
	bool full_only;
};

static inline bool test_tier_is(const char *name)
{
	const char *tier = getenv("KV_TEST_TIER");

	return tier != NULL && strcmp(tier, name) == 0;
}

static bool test_is_sample;

/* For a test that does less in the quick tier. The tier "rest" repeats it. */
static inline bool test_is_quick(void)
{
	test_is_sample = test_tier_is("quick");
	return test_is_sample;
}

/* How many of n seeds or random rounds this tier runs. */
static inline unsigned test_rounds(unsigned n)
{
	return test_is_quick() ? (n + 3) / 4 : n;
}

static jmp_buf test_failed;

[[noreturn]] __attribute__((format(printf, 3, 4))) static inline void test_fail(
	const char *file, int line, const char *fmt, ...)
{
	va_list ap;

	printf("# %s:%d: ", file, line);
	va_start(ap, fmt);
	vprintf(fmt, ap);
	va_end(ap);
	printf("\n");
	longjmp(test_failed, 1);
}

#define CHECK(condition)                                                 \
	do {                                                             \
		if (!(condition))                                        \
			test_fail(__FILE__, __LINE__, "%s", #condition); \
	} while (0)

#define CHECK_INT(actual, expected)                                           \
	do {                                                                  \
		long long test_a = (long long)(actual);                       \
		long long test_e = (long long)(expected);                     \
		if (test_a != test_e)                                         \
			test_fail(__FILE__, __LINE__, "%s is %lld, not %lld", \
				  #actual, test_a, test_e);                   \
	} while (0)

#define CHECK_STR(actual, expected)                                            \
	do {                                                                   \
		const char *test_a = (actual);                                 \
		const char *test_e = (expected);                               \
		if (strcmp(test_a, test_e) != 0)                               \
			test_fail(__FILE__, __LINE__,                          \
				  "%s is \"%s\", not \"%s\"", #actual, test_a, \
				  test_e);                                     \
	} while (0)

/* A slice against a string literal. */
#define CHECK_SLICE(s, text) \
	CHECK(slice_eq(s, slice_of(text, sizeof(text) - 1)))

static bool test_wanted(const char *name, int argc, char **argv)
{
	if (argc < 2)
		return true;
	for (int i = 1; i < argc; i++)
		if (strstr(name, argv[i]) != NULL)
			return true;
	return false;
}

static int test_main(const struct test *tests, int n, int argc, char **argv)
{
	volatile int failed = 0, number = 0;

	setvbuf(stdout, NULL, _IOLBF, 0);
	for (volatile int i = 0; i < n; i++) {
		if (!test_wanted(tests[i].name, argc, argv) ||
		    test_tier_is(tests[i].full_only ? "quick" : "rest"))
			continue;
		number++;
		if (setjmp(test_failed) == 0) {
			tests[i].run();
			printf("ok %d %s\n", number, tests[i].name);
		} else {
			failed++;
			printf("not ok %d %s\n", number, tests[i].name);
			/* For t/mutants one failure is enough. */
			if (getenv("KV_FAIL_FAST") != NULL)
				break;
		}
	}
	printf("%s1..%d\n", test_is_sample ? "# sample\n" : "", number);
	return failed != 0 || (argc > 1 && number == 0);
}

#define T(function) {.name = #function, .run = function}
#define T_FULL(function) {.name = #function, .run = function, .full_only = true}

#define TEST_MAIN(...)                                                    \
	int main(int argc, char **argv)                                   \
	{                                                                 \
		static const struct test tests[] = {__VA_ARGS__};         \
		return test_main(tests, (int)countof(tests), argc, argv); \
	}

#endif
