/*
 * name_test.c - which keys a name covers, and which are a queue's jobs.
 */
#include "test.h"

#include "txn/name.h"

#include <stdcountof.h>

#define FIRST "0000000000000001"
#define RESTORED "1800000000000000"

static const struct {
	const char *name, *rest;
	bool covered, job;
} rows[] = {
	{"job", "", true, true},
	{"job", "17", true, true},
	{"job", FIRST, true, true},
	{"job", FIRST FIRST, true, true},
	{"job", "~" FIRST, true, true},
	{"job", LAST_CHARACTER FIRST, true, true},
	{"job", "17." FIRST, true, true},
	{"job", FIRST "." FIRST "." FIRST, true, true},
	{"job", "-config", false, false},
	{"job", "less", false, false},
	{"job", "~old", false, false},
	{"job", ":" FIRST, false, false},
	{"job", "1.bak", false, false},
	{"job1", "0" FIRST, false, false},
	{"gr\xc3\xb6\xc3\x9f", "e", false, false},
	{"job\xe2\x86\x92", "a", true, true},
	{"job\xff", "a", true, true},
	{"", "a:" FIRST, true, true},
	{"q:", FIRST, true, true},
	{"q:", "~" FIRST, true, true},
	{"q:", "!urgent", true, true},
	{"q:", "!urgent." FIRST, true, true},
	{"q:", "user:17", true, true},
	{"q:", "name" FIRST, true, true},
	{"q:", "ada-" RESTORED, true, true},
	{"q:", "at:" RESTORED "000", true, true},
	{"q:", "sub:" FIRST, true, false},
	{"q:", "sub/" FIRST FIRST, true, false},
	{"q:", "sub:~" FIRST, true, false},
	{"q:", "sub:" RESTORED, true, false},
	{"q:", "sub:" FIRST "." FIRST, true, false},
	{"q.", "sub." FIRST, true, false},
	{"q.", FIRST "." FIRST, true, true},
};

#define ROWS countof(rows)

static struct slice key_of(size_t i, char key[128])
{
	(void)snprintf(key, 128, "%s%s", rows[i].name, rows[i].rest);
	return slice_str(key);
}

static void names_cover_their_own_keys(void)
{
	for (size_t i = 0; i < ROWS; i++) {
		char text[128];
		struct slice name = slice_str(rows[i].name),
			     key = key_of(i, text);

		CHECK_INT(100 * i + name_covers(name, key, ISSUED_UNKNOWN),
			  100 * i + rows[i].covered);
		CHECK_INT(100 * i + name_has_job(name, key, ISSUED_UNKNOWN),
			  100 * i + rows[i].job);
	}
}

static void a_scan_skips_no_job(void)
{
	for (size_t i = 0; i < ROWS; i++) {
		char text[128], other[128];
		struct slice range =
			rows[i].job
				? slice_of(NULL, 0)
				: name_foreign_range(slice_str(rows[i].name),
						     key_of(i, text));

		for (size_t k = 0; range.len != 0 && k < ROWS; k++)
			CHECK(!rows[k].job ||
			      strcmp(rows[k].name, rows[i].name) != 0 ||
			      !slice_has_prefix(key_of(k, other), range));
	}
	CHECK(slice_eq(
		name_foreign_range(slice_str("job"), slice_str("job2:x")),
		slice_str("job2:")));
	CHECK(slice_eq(
		name_foreign_range(slice_str("q:"), slice_str("q:a:" FIRST)),
		slice_str("q:a:0000000000")));
}

TEST_MAIN(T(names_cover_their_own_keys), T(a_scan_skips_no_job))
