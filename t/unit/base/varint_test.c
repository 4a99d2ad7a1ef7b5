/*
 * varint_test.c - the bytes of varints, and input that is not one.
 */
#include "base/algo/varint.h"
#include "test.h"

static void the_lowest_bits_come_first(void)
{
	char bytes[VARINT_MAX];

	CHECK_INT(varint_put(bytes, 624485) - bytes, 3);
	CHECK(memcmp(bytes, "\xe5\x8e\x26", 3) == 0);
}

static void numbers_of_every_width_are_read_back(void)
{
	for (unsigned shift = 0; shift < 64; shift++) {
		uint64_t n = UINT64_MAX >> shift, got;
		char bytes[VARINT_MAX];
		const char *at = bytes, *end = varint_put(bytes, n);
		struct slice in = slice_of(bytes, (size_t)(end - bytes));

		CHECK(varint_take(&in, &got) && got == n && in.len == 0);
		if (n <= UINT32_MAX)
			CHECK(varint_take32(&at) == n && at == end);
	}
}

static void a_truncated_or_overlong_number_is_refused(void)
{
	char bytes[VARINT_MAX + 1] = {0};
	uint64_t n;

	memset(bytes, 128, VARINT_MAX);
	for (size_t len = 0; len <= sizeof(bytes); len++) {
		struct slice in = slice_of(bytes, len);

		CHECK(!varint_take(&in, &n) && in.len == len);
	}
}

TEST_MAIN(T(the_lowest_bits_come_first),
	  T(numbers_of_every_width_are_read_back),
	  T(a_truncated_or_overlong_number_is_refused))
