/*
 * sheet_test.c - renders known numbers and dates in each convention, and reads
 * them back through the CSV reader.
 */
#include "base/random.h"
#include "cli/load/reader.h"
#include "search/text/cell.h"
#include "search/text/date.h"
#include "test.h"

#include <stdcountof.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define PICK(array) (&(array)[random_below(&seed, countof(array))])

static const struct convention {
	const char *separator;
	char mark;
	size_t group; /* digits, except in the last */
} conventions[] = {
	{"", '.', 3},	    {"", ',', 3},	{",", '.', 3},
	{".", ',', 3},	    {" ", ',', 3},	{" ", '.', 3},
	{"\u00a0", ',', 3}, {"\u202f", ',', 3}, {"'", '.', 3},
	{"\u2019", '.', 3}, {",", '.', 2},
};

static const struct affix {
	const char *before, *after;
} signs[] = {{"-", ""}, {"\u2212", ""}, {"", "-"}, {"(", ")"}};
static const struct affix units[] = {{"", ""},	   {" ", " "},	    {"$", ""},
				     {"CHF ", ""}, {"", "\u00a0€"}, {"", "%"}};

static uint64_t seed = 1;

static void render(struct buf *csv, struct buf *json,
		   const struct convention *c, const struct affix *unit,
		   size_t decimals)
{
	const struct affix *sign =
		random_below(&seed, 3) == 0 ? PICK(signs) : NULL;
	char room[DIGITS_MAX];
	uint64_t bits = random_next(&seed);
	struct slice digits = u64_digits(bits >> random_below(&seed, 64), room);

	buf_printf(csv, "\"%s%s", sign != NULL ? sign->before : "",
		   unit->before);
	buf_append_str(json, sign != NULL ? ",\"n\":-" : ",\"n\":");
	buf_append_slice(json, digits);
	for (size_t left = digits.len; left-- != 0;) {
		buf_append_char(csv, digits.data[digits.len - left - 1]);
		if (left >= 3 && (left - 3) % c->group == 0)
			buf_append_str(csv, c->separator);
	}
	if (decimals != 0) {
		buf_append_char(csv, c->mark);
		buf_append_char(json, '.');
	}
	for (; decimals != 0; decimals--) {
		char digit = (char)('0' + random_below(&seed, 10));

		buf_append_char(csv, digit);
		buf_append_char(json, digit);
	}
	buf_printf(csv, "%s%s\"", unit->after, sign != NULL ? sign->after : "");
}

static void check_sheet(struct slice csv, struct slice expected)
{
	const struct reader_options options = {
		.format = INPUT_CSV, .key_column = "id", .force = true};
	int fd = memfd_create("sheet", 0), r;
	struct reader *reader;
	struct change c;

	CHECK(pwrite(fd, csv.data, csv.len, 0) == (ssize_t)csv.len);
	CHECK_INT(reader_open(&reader, fd, "f", &options), 0);
	while ((r = reader_next(reader, &c)) == 1) {
		CHECK(expected.len != 0);
		if (!slice_eq(c.value, slice_str(expected.data)))
			test_fail(__FILE__, __LINE__, "%.*s", (int)csv.len,
				  csv.data);
		expected = slice_from(expected, c.value.len + 1);
	}
	CHECK_INT(r, 0);
	CHECK(expected.len == 0);
	reader_close(reader);
	close(fd);
}

static void numbers_read_back_in_every_convention(void)
{
	for (unsigned round = 0; round < test_rounds(3000); round++) {
		const struct convention *c = PICK(conventions);
		const struct affix *unit = PICK(units);
		char delimiter = ",;\t"[round % 3];
		size_t rows = 1 + random_below(&seed, 12);
		struct buf csv = {0}, json = {0};

		buf_printf(&csv, "id%cn\n", delimiter);
		for (size_t i = 0; i < rows; i++) {
			buf_printf(&csv, "%zu%c", i, delimiter);
			buf_printf(&json, "{\"id\":%zu", i);
			if (i % 2 == 0) /* these show the decimal mark */
				render(&csv, &json, c, unit, 2);
			else if (random_below(&seed, 6) != 0)
				render(&csv, &json, c, unit,
				       3 * random_below(&seed, 2));
			buf_append_char(&csv, '\n');
			buf_append(&json, "}", sizeof("}"));
		}
		check_sheet(buf_slice(&csv), buf_slice(&json));
		buf_release(&csv);
		buf_release(&json);
	}
}

static void malformed_numbers_fit_neither_mark(void)
{
	static const char *const cells[] = {
		"1,2,3", "1,200 000", "1234,567.8", "12 34", "0 123",
		"1.",	 "1e",	      "--1",	    "(1",    "1)",
		"$1%",	 "$",	      "1-2",	    "10+",   "1.20.000"};
	struct cell_number n;

	for (size_t i = 0; i < countof(cells); i++) {
		CHECK(!cell_number_parse(slice_str(cells[i]), '.', &n));
		CHECK(!cell_number_parse(slice_str(cells[i]), ',', &n));
	}
}

#define CHECK_DATE(format, day_first, iso_format)                       \
	do {                                                            \
		strftime(cell, sizeof(cell), format, &tm);              \
		strftime(expected, sizeof(expected), iso_format, &tm);  \
		CHECK(date_parse(&r, slice_str(cell), day_first, iso)); \
		CHECK_STR(iso, expected);                               \
	} while (0)

static void dates_read_back_in_every_convention(void)
{
	struct date_reader r = {0};
	char cell[64], expected[DATE_TEXT_MAX], iso[DATE_TEXT_MAX];

	for (unsigned round = 0; round < test_rounds(1000); round++) {
		time_t time = (time_t)random_below(&seed, INT32_MAX);
		struct tm tm;

		gmtime_r(&time, &tm);
		CHECK_DATE("%d.%m.%Y %R", true, "%F %R:00");
		CHECK_DATE("%m/%d/%Y %r", false, "%F %T");
		CHECK_DATE("%Y/%m/%d", true, "%F");
		CHECK_DATE("%B %e, %Y", true, "%F");
		CHECK_DATE("%d-%b-%Y", false, "%F");
		CHECK_DATE("%a, %d %b %Y %T +0200", true, "%F %T+0200");
		CHECK_DATE("%A, %B %d, %Y %l:%M %p", true, "%F %R:00");
		CHECK_DATE("%a %b %e %T UTC %Y", true, "%F %T");
		CHECK_DATE("%d/%b/%Y:%T -0500", true, "%F %T-0500");
		CHECK_DATE("%d/%m/%Y %T.25 GMT", true, "%F %T.25Z");
		CHECK_DATE("%a %b %d %T -0330 %Y", true, "%F %T-0330");
		CHECK_DATE("%b %Y", true, "%Y-%m");
	}
	CHECK(!date_parse(&r, slice_str("29.02.2026"), true, iso));
	CHECK(!date_parse(&r, slice_str("1 Mar 2026 10:00 IST"), true, iso));
}

TEST_MAIN(T(numbers_read_back_in_every_convention),
	  T(malformed_numbers_fit_neither_mark),
	  T(dates_read_back_in_every_convention))
