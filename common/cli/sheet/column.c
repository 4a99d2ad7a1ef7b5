/*
 * column.c - see column.h. Decisions rest on counts of traits, so a cell in the
 * last row weighs as much as one in the first.
 */
#include "cli/sheet/column.h"

#include "base/err.h"
#include "kv.h"
#include "search/text/cell.h"
#include "search/text/rules.h"

#include <arpa/inet.h>
#include <sys/param.h>

#define TRAIT(trait) (UINT64_C(1) << (trait))
#define TRAIT_IF(condition, trait) ((condition) ? TRAIT(trait) : 0)

/* The shortest international phone numbers and social security numbers. */
#define PHONE_DIGITS 7u
#define SERIAL_DIGITS 9u
/* A longer cell is a bit string or an identifier. */
#define NUMBER_LENGTH_MAX 63u
#define NUMBER_LETTERS_MAX 4u /* as in 1e3 USD */
/* A decimal comma may be a typo among more than this many cells like 1.200. */
#define OUTLIER_RATIO 4u
#define DOUBLE_DIGITS 15u
/* After this many cells of text without a date, none is looked for. */
#define UNDATED_MAX 256u

static_assert(CELL_TRAITS <= 64, "a cell's traits are bits of a word");

int sheet_type_parse(const char *arg, struct slice *column,
		     enum sheet_type *type)
{
	static const char *const names[] = {
		[SHEET_TEXT] = "text",
		[SHEET_NUMBER] = "number",
		[SHEET_POINT] = "decimal-point",
		[SHEET_COMMA] = "decimal-comma",
		[SHEET_DMY] = "dmy",
		[SHEET_MDY] = "mdy",
	};
	const char *equals = strrchr(arg, '=');

	for (*type = SHEET_TEXT; equals != NULL && *type <= SHEET_MDY; ++*type)
		if (strcmp(equals + 1, names[*type]) == 0) {
			*column = slice_of(arg, (size_t)(equals - arg));
			return 0;
		}
	return err_set(KV_EUSAGE,
		       "--type requires COLUMN=TYPE, where TYPE is text, "
		       "number, decimal-point, decimal-comma, dmy or mdy");
}

static bool is_declared_date(const struct sheet_column *c)
{
	return c->declared == SHEET_DMY || c->declared == SHEET_MDY;
}

static uint64_t count(const struct sheet_column *c, enum cell_trait trait)
{
	return c->seen[trait];
}

/* ---- observing ---- */

static bool is_address(struct slice cell)
{
	char text[INET_ADDRSTRLEN] = "";
	struct in_addr address;

	return cell.len < sizeof(text) &&
	       inet_pton(AF_INET, memcpy(text, cell.data, cell.len),
			 &address) == 1;
}

/* How many of a cell's bytes are of each kind. */
struct cell_census {
	size_t digits, upper, lower, dots, commas, joiners;
};

/* Each kind is counted in one byte of a word, for up to 255 bytes at a time. */
static struct cell_census census_of(struct slice cell)
{
	static const uint64_t ones[256] = {
		['0' ... '9'] = 1,	 ['A' ... 'Z'] = 1 << 8,
		['a' ... 'z'] = 1 << 16, ['.'] = 1 << 24,
		[','] = 1ull << 32,	 ['-'] = 1ull << 40,
		['_'] = 1ull << 40};
	struct cell_census n = {0};

	for (size_t i = 0; i < cell.len;) {
		uint64_t sum = 0;

		for (size_t end = MIN(i + 255, cell.len); i < end; i++)
			sum += ones[(unsigned char)cell.data[i]];
		n.digits += sum & 255;
		n.upper += sum >> 8 & 255;
		n.lower += sum >> 16 & 255;
		n.dots += sum >> 24 & 255;
		n.commas += sum >> 32 & 255;
		n.joiners += sum >> 40;
	}
	return n;
}

/* 0 if it is no date. */
static uint64_t date_traits(struct sheet_column *c, struct slice cell)
{
	char iso[2][DATE_TEXT_MAX];
	enum date_reading as[2], mdy, dmy;

	date_parse_both(&c->dates, cell, as, iso);
	mdy = as[0];
	dmy = as[1];
	if (dmy == DATE_NONE && mdy == DATE_NONE)
		return 0;
	return TRAIT(TRAIT_TEXT) | TRAIT(TRAIT_DATE) |
	       TRAIT_IF(mdy == DATE_NONE, TRAIT_DAY_FIRST) |
	       TRAIT_IF(dmy == DATE_NONE, TRAIT_MONTH_FIRST) |
	       TRAIT_IF(dmy == DATE_ORDERED && mdy == DATE_ORDERED &&
				strcmp(iso[0], iso[1]) != 0,
			TRAIT_EITHER_FIRST) |
	       TRAIT_IF(dmy == DATE_DOUBTFUL || mdy == DATE_DOUBTFUL,
			TRAIT_DOUBTFUL_DATE);
}

static uint64_t text_traits(struct sheet_column *c, struct slice cell,
			    struct cell_census n)
{
	uint64_t date = 0;

	if (cell_is_placeholder(cell))
		return TRAIT(TRAIT_PLACEHOLDER);
	if (n.digits == 0)
		return TRAIT(TRAIT_TEXT);
	if (n.digits >= 3 && cell.len > n.digits &&
	    (count(c, TRAIT_DATE) != 0 ||
	     count(c, TRAIT_TEXT) - count(c, TRAIT_ISO_DATE) < UNDATED_MAX))
		date = date_traits(c, cell);
	if (date != 0)
		return date;
	return TRAIT(TRAIT_TEXT) |
	       TRAIT_IF(n.commas > 1 && n.digits + n.commas == cell.len,
			TRAIT_LIST) |
	       TRAIT_IF(n.dots > 1 && n.digits + n.dots == cell.len,
			TRAIT_CODE) |
	       TRAIT_IF(n.digits + n.upper + n.lower + n.joiners == cell.len ||
				(n.upper != 0 && n.lower == 0 &&
				 *cell.data != '#'),
			TRAIT_ARTICLE);
}

static bool descends(const struct cell_number *n)
{
	return n->integer.len != n->fraction.len
		       ? n->integer.len > n->fraction.len
		       : slice_cmp(n->integer, n->fraction) > 0;
}

/* Versions and lists join small integers, up to 39, by a point or comma. */
static uint64_t fraction_traits(const struct cell_number *n)
{
	struct slice f = n->fraction;

	if (n->sign != 0 || n->unit != NULL || n->separator != 0 || f.len > 2 ||
	    (f.len == 2 && f.data[0] > '3'))
		return TRAIT(TRAIT_QUANTITY) |
		       TRAIT_IF(f.len == 3 && f.data[2] != '0' &&
					n->unit == NULL,
				TRAIT_THOUSANDTHS);
	return TRAIT_IF(f.len == 2 && f.data[0] == '0', TRAIT_UNLISTED) |
	       TRAIT_IF(f.len != 0 && f.data[-1] == ',' && descends(n),
			TRAIT_DESCENT);
}

/* A list of rooms or codes of three digits reads as one number. */
static uint64_t list_traits(const struct cell_number *n, struct slice cell)
{
	bool ascends = n->separator == ',';

	if (n->integer.len != cell.len || n->digits % 3 != 0 ||
	    (!ascends && n->digits != 3))
		return 0;
	for (size_t i = 4; i < cell.len; i += 4) {
		if (cell.data[i] == '0' || cell.data[i - 1] != ',')
			return 0;
		ascends &= memcmp(cell.data + i - 4, cell.data + i, 3) < 0;
	}
	return TRAIT(TRAIT_TRIPLES) | TRAIT_IF(ascends, TRAIT_SERIES);
}

static uint64_t number_traits(const struct cell_number *n, struct slice cell)
{
	bool is_whole = n->fraction.len == 0 && n->unit == NULL;
	bool is_plain = is_whole && n->separator == 0;
	bool is_spaced = is_whole && n->separator == ' ';
	bool is_phone = (is_plain || is_spaced) && n->sign == '+' &&
			n->digits >= PHONE_DIGITS;
	bool has_letter = is_plain && n->sign == 0 && n->exponent.len != 0 &&
			  cell_is_digit(n->exponent.data[1]);

	return TRAIT(TRAIT_NUMBER) | TRAIT_IF(!is_plain, TRAIT_AMOUNT) |
	       TRAIT_IF(n->unit != NULL && *n->unit == '%', TRAIT_PERCENT) |
	       TRAIT_IF(is_plain && n->digits > DOUBLE_DIGITS, TRAIT_LONG) |
	       TRAIT_IF(is_plain && (n->sign == '(' ||
				     cell.data[cell.len - 1] == '-'),
			TRAIT_FOOTNOTE) |
	       TRAIT_IF(is_plain && n->sign == '+', TRAIT_PLUS) |
	       TRAIT_IF(is_plain && n->digits == 3, TRAIT_HUNDREDS) |
	       TRAIT_IF(is_plain && (n->digits > 3 || n->exponent.len != 0),
			TRAIT_UNGROUPED) |
	       TRAIT_IF(cell.len > NUMBER_LENGTH_MAX, TRAIT_CODE) |
	       TRAIT_IF(is_phone || (n->digits > 1 && *n->integer.data == '0'),
			TRAIT_CODE) |
	       TRAIT_IF(has_letter &&
				(n->digits > 1 || *n->exponent.data == 'E'),
			TRAIT_ARTICLE) |
	       TRAIT_IF(is_spaced && n->digits >= SERIAL_DIGITS, TRAIT_SERIAL) |
	       TRAIT_IF(n->separator == '.' && is_address(cell), TRAIT_ADDRESS);
}

/* Returns its traits, or 0 if it is no number. */
static uint64_t observe_number(struct sheet_column *c, struct slice cell,
			       bool has_marks, uint64_t line)
{
	struct cell_number as[2];
	const struct cell_number *n;
	bool fits[2], is_ambiguous;

	fits[0] = fits[1] = cell_number_parse(cell, '.', &as[0]);
	if (has_marks)
		fits[1] = cell_number_parse(cell, ',', &as[1]);
	else
		as[1] = as[0];
	if (!fits[0] && !fits[1])
		return 0;
	n = &as[!fits[0]];
	is_ambiguous = fits[0] && fits[1] && as[0].digits != as[1].digits;
	for (size_t i = 0; i < 2; i++)
		c->value[i] = fits[i] ? cell_number_value(&as[i]) : 0;
	if (is_ambiguous && n->separator == 0 && c->ambiguous.line == 0) {
		c->ambiguous.line = line;
		memcpy(c->ambiguous.cell, cell.data,
		       MIN(cell.len, sizeof(c->ambiguous.cell) - 1));
	}
	if (fits[0] && n->fraction.len != 0 && count(c, TRAIT_QUANTITY) == 0)
		value_profile_add(&c->decimals, traits_of_decimals(cell, true));
	if (c->width == 0)
		c->width = cell.len;
	if (c->unit == NULL)
		c->unit = n->unit;
	return number_traits(n, cell) | fraction_traits(n) |
	       list_traits(n, cell) | TRAIT_IF(!fits[1], TRAIT_POINT) |
	       TRAIT_IF(!fits[0], TRAIT_COMMA) |
	       TRAIT_IF(is_ambiguous, TRAIT_AMBIGUOUS) |
	       TRAIT_IF(is_ambiguous && n->separator == 0,
			TRAIT_AMBIGUOUS_POINT) |
	       TRAIT_IF(n->unit != NULL && n->unit != c->unit,
			TRAIT_OTHER_UNIT) |
	       TRAIT_IF(cell.len != c->width, TRAIT_OTHER_WIDTH);
}

static uint64_t observe_cell(struct sheet_column *c, struct slice cell,
			     uint64_t line)
{
	struct time_span unused;
	struct cell_census n;
	uint64_t traits = 0;

	if (notation_time(cell, &unused))
		return TRAIT(TRAIT_TEXT) | TRAIT(TRAIT_ISO_DATE);
	n = census_of(cell);
	if (n.digits != 0 && n.upper + n.lower <= NUMBER_LETTERS_MAX)
		traits = observe_number(c, cell, n.dots + n.commas != 0, line);
	return traits != 0 ? traits : text_traits(c, cell, n);
}

void sheet_column_observe(struct sheet_column *c, struct slice cell,
			  uint64_t line)
{
	c->value[0] = c->value[1] = 0;
	cell = cell_trim(cell);
	if (cell.len == 0 || c->declared == SHEET_TEXT ||
	    (is_declared_date(c) && count(c, TRAIT_DATE) != 0))
		return;
	if (is_declared_date(c)) {
		char iso[DATE_TEXT_MAX];
		struct time_span unused;

		if (notation_time(cell, &unused) ||
		    date_parse(&c->dates, cell, c->declared == SHEET_DMY,
			       iso) != DATE_NONE)
			c->seen[TRAIT_DATE]++;
		else
			c->seen[TRAIT_TEXT] += !cell_is_placeholder(cell);
		return;
	}
	for (uint64_t traits = observe_cell(c, cell, line); traits != 0;
	     traits &= traits - 1)
		c->seen[__builtin_ctzll(traits)]++;
}

/* ---- deciding ---- */

static bool is_unlike_lists(const struct sheet_column *c)
{
	return count(c, TRAIT_QUANTITY) + count(c, TRAIT_UNLISTED) != 0;
}

/* Whether its cells are numbers, if their decimal mark can be found. */
static bool has_numbers(const struct sheet_column *c)
{
	uint64_t numbers = count(c, TRAIT_NUMBER);
	uint64_t percents = count(c, TRAIT_PERCENT);

	if (numbers == 0 || numbers < count(c, TRAIT_TEXT) ||
	    count(c, TRAIT_CODE) != 0 || count(c, TRAIT_OTHER_UNIT) != 0 ||
	    (percents != 0 && percents != numbers))
		return false;
	/* Among amounts, these are amounts or stray text. */
	if (count(c, TRAIT_AMOUNT) == 0 &&
	    (count(c, TRAIT_ARTICLE) != 0 || count(c, TRAIT_FOOTNOTE) != 0 ||
	     count(c, TRAIT_LONG) != 0))
		return false;
	return (count(c, TRAIT_LIST) == 0 || is_unlike_lists(c)) &&
	       numbers != count(c, TRAIT_ADDRESS) &&
	       numbers != count(c, TRAIT_PLUS) &&
	       (numbers != count(c, TRAIT_SERIAL) ||
		count(c, TRAIT_OTHER_WIDTH) != 0);
}

/* The decimal mark that the column itself shows; or 0. */
static char own_mark(const struct sheet_column *c)
{
	if (c->declared == SHEET_POINT || c->declared == SHEET_COMMA)
		return c->declared == SHEET_POINT ? '.' : ',';
	if (count(c, TRAIT_COMMA) > count(c, TRAIT_POINT))
		return ',';
	return count(c, TRAIT_POINT) != 0 ? '.' : '\0';
}

/* Sets c->mark, and returns whether it is beyond doubt. `point` and `comma` say
 * which marks the sheet's columns show. On conflicting evidence from other
 * columns, a cell like 1.200 keeps the meaning that it has in JSON. */
static bool choose_mark(struct sheet_column *c, char delimiter, bool point,
			bool comma)
{
	char usual = delimiter == ';' ? ',' : '.';
	uint64_t dotted = count(c, TRAIT_AMBIGUOUS_POINT);
	uint64_t others = count(c, TRAIT_AMBIGUOUS) - dotted;
	uint64_t points = count(c, TRAIT_POINT), commas = count(c, TRAIT_COMMA);
	bool is_ungrouped = count(c, TRAIT_UNGROUPED) != 0;
	/* Programs write three decimals in every cell. With semicolons, round
	 * figures alone are more likely thousands. */
	bool is_fixed =
		dotted == count(c, TRAIT_NUMBER) &&
		(delimiter == ',' ||
		 (!comma && !point && count(c, TRAIT_THOUSANDTHS) != 0));

	c->mark = own_mark(c);
	if (c->declared == SHEET_POINT || c->declared == SHEET_COMMA)
		return true;
	if (c->mark == '.')
		return commas == 0 && ((usual == '.' && !comma) ||
				       others + (comma ? dotted : 0) <= points);
	if (c->mark == ',' && usual == ',' && !point)
		return points == 0 && dotted <= OUTLIER_RATIO * commas;
	if (c->mark == ',')
		return points == 0 && dotted + others <= commas;
	if (others == 0 && (point || is_fixed || (is_ungrouped && !comma)))
		c->mark = '.';
	else if (point != comma)
		c->mark = point ? '.' : ',';
	else
		c->mark = usual;
	/* With three decimals, 58,209 would hardly stand beside 650. */
	if (delimiter == ',' && !comma && dotted == 0 && !is_ungrouped &&
	    count(c, TRAIT_HUNDREDS) != 0 &&
	    count(c, TRAIT_TRIPLES) != count(c, TRAIT_NUMBER))
		return true;
	if (point == comma || is_fixed)
		return is_fixed && !comma && delimiter == ',';
	if (is_ungrouped && (c->mark == ',' ? dotted : others) != 0)
		return false;
	return c->mark == usual || delimiter == '\t';
}

/* Whether it may have lists, like 101,102 or 1,2, or versions, like 1.10. */
static bool is_doubtful(const struct sheet_column *c, char delimiter)
{
	if (c->mark == '.' && count(c, TRAIT_AMOUNT) != 0 &&
	    (count(c, TRAIT_SERIES) == count(c, TRAIT_AMOUNT) ||
	     (count(c, TRAIT_TRIPLES) == count(c, TRAIT_NUMBER) &&
	      count(c, TRAIT_OTHER_WIDTH) != 0)))
		return true;
	if (c->mark == '.')
		return count(c, TRAIT_QUANTITY) == 0 &&
		       rule_find(USE_IMPORT, value_profile_facts(&c->decimals))
				       ->treatment == TREAT_AS_TEXT;
	return delimiter == ',' && count(c, TRAIT_COMMA) != 0 &&
	       !is_unlike_lists(c) && count(c, TRAIT_DESCENT) == 0;
}

static void decide_dates(struct sheet_column *c)
{
	bool dmy = count(c, TRAIT_DAY_FIRST) != 0;
	bool mdy = count(c, TRAIT_MONTH_FIRST) != 0;

	c->has_dates = is_declared_date(c) ||
		       2 * (count(c, TRAIT_ISO_DATE) + count(c, TRAIT_DATE)) >
			       count(c, TRAIT_TEXT) + count(c, TRAIT_NUMBER);
	c->day_first = c->declared == SHEET_DMY || dmy;
	c->converts_dates =
		is_declared_date(c) ||
		(c->has_dates && count(c, TRAIT_DATE) != 0 &&
		 count(c, TRAIT_DOUBTFUL_DATE) == 0 &&
		 (dmy != mdy || (!dmy && count(c, TRAIT_EITHER_FIRST) == 0)));
}

const struct sheet_column *sheet_decide(struct sheet_column *columns, size_t n,
					char delimiter)
{
	bool point = false, comma = false, point_in_text = false;

	for (struct sheet_column *c = columns; c < columns + n; c++) {
		point_in_text |=
			own_mark(c) == '.' && count(c, TRAIT_CODE) == 0;
		if (c->declared == SHEET_TEXT || is_declared_date(c) ||
		    (c->declared == SHEET_INFERRED && !has_numbers(c))) {
			decide_dates(c);
			continue;
		}
		c->mark = '.';
		point |= own_mark(c) == '.';
		comma |= own_mark(c) == ',';
	}
	point |= point_in_text && !comma && delimiter == ';';
	for (struct sheet_column *c = columns; c < columns + n; c++) {
		uint64_t dotted = count(c, TRAIT_AMBIGUOUS_POINT);
		bool is_sure = c->mark == 0 ||
			       choose_mark(c, delimiter, point, comma) ||
			       count(c, TRAIT_AMBIGUOUS) == 0;

		/* As text, 1.200 would still be read as 1.2. */
		if (!is_sure && dotted != 0 && c->mark == ',')
			return c;
		if (c->declared == SHEET_INFERRED && c->mark != 0 &&
		    ((!is_sure && count(c, TRAIT_AMBIGUOUS) != dotted) ||
		     is_doubtful(c, delimiter)))
			c->mark = 0;
	}
	return NULL;
}

bool sheet_column_follow(struct sheet_column *c, struct slice cell)
{
	const uint64_t ambiguous = count(c, TRAIT_AMBIGUOUS);
	struct cell_number unused;

	sheet_column_observe(c, cell, 1);
	if (is_declared_date(c))
		decide_dates(c);
	if (c->declared == SHEET_TEXT || is_declared_date(c))
		return true;
	c->mark = own_mark(c);
	if (count(c, TRAIT_AMBIGUOUS) != ambiguous &&
	    c->declared == SHEET_NUMBER)
		return (count(c, TRAIT_POINT) == 0) !=
		       (count(c, TRAIT_COMMA) == 0);
	if (c->declared == SHEET_NUMBER)
		c->mark = cell_number_parse(cell_trim(cell), '.', &unused)
				  ? '.'
				  : ',';
	return true;
}

bool sheet_column_misfits(const struct sheet_column *c)
{
	return c->declared != SHEET_INFERRED && count(c, TRAIT_TEXT) != 0 &&
	       count(c, is_declared_date(c) ? TRAIT_DATE : TRAIT_NUMBER) == 0;
}

/* ---- converting ---- */

enum cell_result sheet_column_convert(struct sheet_column *c, struct slice cell,
				      struct buf *json)
{
	char iso[DATE_TEXT_MAX];
	struct time_span unused;
	struct cell_number n;

	if (c->mark == 0 && !c->has_dates)
		return CELL_IS_TEXT;
	cell = cell_trim(cell);
	if (cell.len == 0 || cell_is_placeholder(cell))
		return CELL_IS_MISSING;
	if (c->mark != 0 && cell_number_parse(cell, c->mark, &n)) {
		cell_number_write(json, &n);
		return CELL_CONVERTED;
	}
	if (!c->converts_dates || notation_time(cell, &unused) ||
	    date_parse(&c->dates, cell, c->day_first, iso) == DATE_NONE)
		return CELL_IS_TEXT;
	buf_append_char(json, '"');
	buf_append_str(json, iso);
	buf_append_char(json, '"');
	return CELL_CONVERTED;
}
