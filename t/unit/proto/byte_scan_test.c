/*
 * byte_scan_test.c - text that is searched 16 bytes at a time is written as by
 * plain loops. Each input has its own allocation, so that a sanitizer sees a
 * read past its end.
 */
#include "plain_escape.h"
#include "test.h"

#include <stdcountof.h>
#include <stdlib.h>

static void check(const char *text, size_t len)
{
	unsigned char *copy = malloc(len + (len == 0));

	CHECK(copy != NULL);
	memcpy(copy, text, len);
	CHECK(escapes_as_plain_loops(copy, len));
	free(copy);
}

static void each_byte_is_found_at_each_place(void)
{
	char text[50];

	for (size_t len = 0; len <= sizeof(text); len++)
		for (size_t at = 0; at < len; at++)
			for (unsigned c = 0; c < 256; c++) {
				memset(text, 'a', len);
				text[at] = (char)c;
				check(text, len);
			}
}

static void so_are_mixtures(void)
{
	static const char *const pieces[] = {
		"\"",
		"\\",
		"a",
		"plain text of some length",
		"\n",
		"\1",
		"\177",
		"\xc3\xa9",
		"\xc2\x85",
		"\xc2\xa0",
		"\xe2\x82\xac",
		"\xf0\x9f\x98\x80",
		"\xef\xbf\xbf",
		"\xf4\x8f\xbf\xbf",
		"\xed\xa0\x80",
		"\xe0\x80\x80",
		"\xe2\x82",
		"\xf4\x90\x80\x80",
	};
	unsigned short seed[3] = {1, 2, 3};
	struct buf text = {0};

	check("", 0);
	for (unsigned i = 0; i < test_rounds(20000); i++) {
		long kinds = 1 + i % countof(pieces);

		buf_clear(&text);
		for (long n = nrand48(seed) % 90; n >= 0; n--)
			buf_append_str(&text, pieces[nrand48(seed) % kinds]);
		check(text.data, text.len);
	}
	buf_release(&text);
}

TEST_MAIN(T(each_byte_is_found_at_each_place), T(so_are_mixtures))
