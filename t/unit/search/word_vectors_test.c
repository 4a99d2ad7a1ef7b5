/*
 * word_vectors_test.c - the formats of files with word vectors.
 */
#include "base/err.h"
#include "search/text/word_vectors.h"
#include "test.h"

#include <stdcountof.h>
#include <unistd.h>

#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

#define ONE "\0\0\x80\x3f"
#define HALF "\0\0\0\x3f"
#define ZERO "\0\0\0\0"
/* Just above 1, with a digit, a newline and a space among its bytes. */
#define ODD_ONE "5\n\x80\x3f"
#define ODD_HALF " \0\0\x3f"
#define NOT_A_NUMBER "\0\0\xc0\x7f"

/* Reads from a pipe. */
static int load(struct slice contents, uint64_t *checksum)
{
	struct word_vectors *v;
	char path[32];
	int fds[2], r;

	CHECK_INT(pipe(fds), 0);
	CHECK_INT(write(fds[1], contents.data, contents.len), contents.len);
	close(fds[1]);
	snprintf(path, sizeof(path), "/dev/fd/%d", fds[0]);
	r = word_vectors_read(&v, path, NULL);
	close(fds[0]);
	if (r == 0) {
		*checksum = word_vectors_checksum(v);
		word_vectors_free(v);
	}
	return r;
}

static uint64_t checksum_of(struct slice contents)
{
	uint64_t checksum = 0;

	CHECK_INT(load(contents, &checksum), 0);
	return checksum;
}

static void every_format_gives_the_same_vectors(void)
{
	const struct slice files[] = {
		BYTES("2 2\ncar 1 0\ntree 0.5 1"),
		BYTES("car 1 0\n\ntree 0.5 1\n\n \n"),
		BYTES("\xef\xbb\xbf"
		      "car 1 0 \r\ntree\t0.5\t1\r\n\r\n"),
		BYTES("\xef\xbb\xbf"
		      "2 2\r\ncar 1 0\r\ntree 0.5 1\r\n"),
		BYTES("2 2\ncar " ONE ZERO "\ntree " ODD_HALF ONE "\n"),
		BYTES("2 2\ncar " ODD_ONE ZERO "tree " HALF ONE),
		BYTES("3 2\n</s> " ONE ONE "\ncar " ONE ZERO
		      "\ntree " HALF ONE),
	};
	uint64_t expected = checksum_of(BYTES("car 1 0\ntree 0.5 1\n"));

	for (size_t i = 0; i < countof(files); i++)
		if (checksum_of(files[i]) != expected)
			test_fail(__FILE__, __LINE__, "file %zu differs", i);
	CHECK(checksum_of(BYTES("car 1 0\ntree 0.4 1\n")) != expected);
	CHECK(checksum_of(BYTES("cat 1 0\ntree 0.5 1\n")) != expected);
}

static void bad_files_are_refused(void)
{
	const struct {
		struct slice contents;
		const char *error;
	} cases[] = {
		{BYTES("2 2\ncar " ONE ZERO "\ntree " HALF), "vector 2 of 2"},
		{BYTES("2 2\ncar " ONE ZERO "\n"), "vector 2 of 2"},
		{BYTES("1 2\ncar " ONE NOT_A_NUMBER), "vector 1 of 1"},
		{BYTES("1 2\ncar " ONE ZERO "tree " ONE ONE), "data after 1"},
		{BYTES("1 5000\ncar " ONE), "5000 dimensions"},
		{BYTES("1 2\ncar 1 x\n"), "line 2"},
		{BYTES("car 1 0\n\ntree 1\n"), "line 3"},
		{BYTES("\0\0\0"), "line 1"},
		{BYTES("0 2\n\n"), "no word vectors"},
	};
	uint64_t checksum;

	for (size_t i = 0; i < countof(cases); i++) {
		CHECK_INT(load(cases[i].contents, &checksum), KV_EDATA);
		if (strstr(err_text(), cases[i].error) == NULL)
			test_fail(__FILE__, __LINE__, "%zu: %s", i, err_text());
	}
}

TEST_MAIN(T(every_format_gives_the_same_vectors), T(bad_files_are_refused))
