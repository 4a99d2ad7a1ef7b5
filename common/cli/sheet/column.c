/*
 * column.c - see column.h. Decisions rest on counts of traits, so a cell in the
 * last row weighs as much as one in the first.
 */
#include "cli/sheet/column.h"

#include "base/err.h"
#include "cli/sheet/cell.h"
#include "kv.h"

#include <arpa/inet.h>
#include <math.h>
#include <sys/param.h>

#define TRAIT_IF(condition, trait) ((condition) ? 1u << (trait) : 0u)

/* The shortest international phone numbers and social security numbers. */
#define PHONE_DIGITS 7u
#define SERIAL_DIGITS 9u
/* A longer cell is a bit string or an identifier. */
#define NUMBER_LENGTH_MAX 63u
#define NUMBER_LETTERS_MAX 4u /* as in 1e3 USD */
/* A decimal comma may be a typo among more than this many cells like 1.200. */
#define OUTLIER_RATIO 4u
/* Among this many times as much text, a number is just a name, like 1984. */
#define NAMES_RATIO 4u
/* How far a displayed subtotal may be from the sum of the displayed cells. */
#define ROUNDING 0.002

_Static_assert(CELL_TRAITS <= 32, "a cell's traits are bits of an unsigned");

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

static bool has_dates(const struct sheet_column *c)
{
	return c->declared == SHEET_DMY || c->declared == SHEET_MDY;
}

static uint64_t count(const struct sheet_column *c, enum cell_trait trait)
{
	return c->seen[trait].count;
}

/* In a mixed column, spaces around a few numbers may be significant. */
static bool keeps_spaces(const struct sheet_column *c)
{
	return c->declared == SHEET_INFERRED && count(c, TRAIT_TEXT) != 0 &&
	       2 * count(c, TRAIT_PADDED) < count(c, TRAIT_NUMBER);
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

static unsigned text_traits(struct slice cell, struct cell_census n)
{
	char iso[CELL_DATE_MAX];
	bool dmy, mdy;

	if (n.digits == 0)
		return 1u << (cell_is_placeholder(cell) ? TRAIT_PLACEHOLDER
							: TRAIT_TEXT);
	dmy = cell_date_parse(cell, true, iso);
	mdy = *cell.data > '9' ? dmy : cell_date_parse(cell, false, iso);
	if (dmy || mdy)
		return 1u << TRAIT_TEXT | 1u << TRAIT_DATE |
		       TRAIT_IF(!mdy, TRAIT_DAY_FIRST) |
		       TRAIT_IF(!dmy, TRAIT_MONTH_FIRST);
	return 1u << TRAIT_TEXT |
	       TRAIT_IF(n.commas > 1 && n.digits + n.commas == cell.len,
			TRAIT_LIST) |
	       TRAIT_IF(n.dots > 1 && n.digits + n.dots == cell.len,
			TRAIT_CODE) |
	       TRAIT_IF(n.digits + n.upper + n.lower + n.joiners == cell.len ||
				(n.upper != 0 && n.lower == 0 &&
				 *cell.data != '#'),
			TRAIT_ARTICLE);
}

/* Versions and lists join small integers, up to 39, by a point or comma. */
static unsigned fraction_traits(const struct cell_number *n)
{
	struct slice f = n->fraction;

	if (n->sign != 0 || n->unit != NULL || n->separator != 0 || f.len > 2 ||
	    (f.len == 2 && (f.data[0] == '0' || f.data[0] > '3')))
		return 1u << TRAIT_QUANTITY |
		       TRAIT_IF(f.len == 3 && f.data[2] != '0' &&
					n->unit == NULL,
				TRAIT_THOUSANDTHS);
	return TRAIT_IF(f.len == 1, TRAIT_TENTHS) |
	       TRAIT_IF(f.len == 2 && f.data[1] == '0', TRAIT_VERSION);
}

/* A list of rooms or codes of three digits reads as one number. */
static unsigned list_traits(const struct cell_number *n, struct slice cell)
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
	return 1u << TRAIT_TRIPLES | TRAIT_IF(ascends, TRAIT_SERIES);
}

static unsigned number_traits(const struct cell_number *n, struct slice cell)
{
	bool is_whole = n->fraction.len == 0 && n->unit == NULL;
	bool is_plain = is_whole && n->separator == 0;
	bool is_spaced = is_whole && n->separator == ' ';
	bool is_phone = (is_plain || is_spaced) && n->sign == '+' &&
			n->digits >= PHONE_DIGITS;
	bool has_letter = is_plain && n->sign == 0 && n->exponent.len != 0 &&
			  cell_is_digit(n->exponent.data[1]);

	return 1u << TRAIT_NUMBER | TRAIT_IF(!is_plain, TRAIT_AMOUNT) |
	       TRAIT_IF(n->unit != NULL, TRAIT_UNIT) |
	       TRAIT_IF(is_plain && (n->sign == '(' ||
				     cell.data[cell.len - 1] == '-'),
			TRAIT_FOOTNOTE) |
	       TRAIT_IF(is_plain && n->sign == '+', TRAIT_PLUS) |
	       TRAIT_IF(is_plain && (n->digits > 3 || n->exponent.len != 0),
			TRAIT_UNGROUPED) |
	       TRAIT_IF(cell.len > NUMBER_LENGTH_MAX, TRAIT_CODE) |
	       TRAIT_IF(is_phone || (n->digits > 1 && *n->integer.data == '0'),
			TRAIT_CODE) |
	       TRAIT_IF(has_letter && n->digits > 1, TRAIT_ARTICLE) |
	       TRAIT_IF(has_letter &&
				(n->digits > 1 || *n->exponent.data == 'E'),
			TRAIT_EXPONENT) |
	       TRAIT_IF(is_spaced && n->digits >= SERIAL_DIGITS, TRAIT_SERIAL) |
	       TRAIT_IF(n->separator == '.' && is_address(cell), TRAIT_ADDRESS);
}

/* Returns its traits, or 0 if it is no number. */
static unsigned observe_number(struct sheet_column *c, struct slice cell,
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
	for (size_t i = 0; i < 2; i++) {
		c->sums[i].last = fits[i] ? cell_number_value(&as[i]) : 0;
		c->sums[i].all += c->sums[i].last;
		c->sums[i].group += c->sums[i].last;
		if (count(c, TRAIT_NUMBER) == 0)
			c->sums[i].first = c->sums[i].last;
	}
	c->last_line = line;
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

static unsigned observe_cell(struct sheet_column *c, struct slice cell,
			     uint64_t line)
{
	struct cell_census n;
	unsigned traits = 0;

	if (cell_is_iso_date(cell)) /* but 1234-56 is a code */
		return 1u << TRAIT_TEXT |
		       TRAIT_IF(*cell.data <= '2' &&
					memcmp(cell.data + 5, "12", 2) <= 0,
				TRAIT_ISO_DATE);
	n = census_of(cell);
	if (n.digits != 0 && n.upper + n.lower <= NUMBER_LETTERS_MAX)
		traits = observe_number(c, cell, n.dots + n.commas != 0, line);
	return traits != 0 ? traits : text_traits(cell, n);
}

void sheet_column_observe(struct sheet_column *c, struct slice cell,
			  uint64_t line)
{
	char iso[CELL_DATE_MAX];
	size_t len = cell.len;
	unsigned traits;

	cell = cell_trim(cell);
	if (cell.len == 0 || c->declared == SHEET_TEXT)
		return;
	if (has_dates(c))
		traits = TRAIT_IF(
			!cell_is_iso_date(cell) && !cell_is_placeholder(cell) &&
				!cell_date_parse(cell, c->declared == SHEET_DMY,
						 iso),
			TRAIT_NOT_DATE);
	else
		traits = observe_cell(c, cell, line);
	if (traits & 1u << TRAIT_NUMBER)
		traits |= TRAIT_IF(cell.len != len, TRAIT_PADDED);
	for (; traits != 0; traits &= traits - 1) {
		struct cell_tally *t = &c->seen[__builtin_ctz(traits)];

		if (t->count++ == 0) {
			t->line = line;
			memcpy(t->cell, cell.data,
			       MIN(cell.len, sizeof(t->cell) - 1));
		}
	}
}

bool sheet_has_subtotals(const struct sheet *s, uint64_t line)
{
	for (size_t i = 0; i < 2 * s->n; i++) {
		const struct column_sum *sum = &s->columns[i / 2].sums[i % 2];

		if (s->columns[i / 2].last_line == line &&
		    fabs(sum->group - 2 * sum->last) <
			    ROUNDING * fabs(sum->last))
			return true;
	}
	return false;
}

void sheet_begin_group(const struct sheet *s)
{
	for (size_t i = 0; i < 2 * s->n; i++)
		s->columns[i / 2].sums[i % 2].group = 0;
}

/* ---- deciding ---- */

/* Reports the first cell with the trait, if there is one. */
static void doubt(const struct sheet *s, const struct sheet_column *c,
		  enum cell_trait trait, const char *what)
{
	struct sheet_doubt d = {(size_t)(c - s->columns), &c->seen[trait], what,
				"number", "text"};
	bool dmy = count(c, TRAIT_DAY_FIRST) != 0;
	bool mdy = count(c, TRAIT_MONTH_FIRST) != 0;

	if (trait == TRAIT_COMMA && c->mark == ',') {
		d.type = "decimal-comma";
	} else if (trait == TRAIT_POINT || trait == TRAIT_COMMA ||
		   trait == TRAIT_AMBIGUOUS) {
		d.type = "decimal-point";
		d.other_type = "decimal-comma";
	} else if (trait == TRAIT_DATE || trait == TRAIT_NOT_DATE) {
		d.type = mdy && !dmy ? "mdy" : "dmy";
		d.other_type = mdy == dmy ? "mdy" : "text";
	}
	if (count(c, trait) != 0)
		s->report(s->arg, &d);
}

#define IS_CODE "looks like a code, so the column is stored as text"

static bool infer_numbers(const struct sheet *s, const struct sheet_column *c)
{
	uint64_t numbers = count(c, TRAIT_NUMBER), texts = count(c, TRAIT_TEXT);
	bool has_one_width = count(c, TRAIT_OTHER_WIDTH) == 0;

	if (numbers <= texts)
		doubt(s, c, TRAIT_DATE,
		      "is a date that will not compare or sort unless it is "
		      "converted to YYYY-MM-DD");
	if (NAMES_RATIO * numbers < texts)
		return false;
	if (numbers == count(c, TRAIT_ADDRESS) &&
	    (numbers == 0 || count(c, TRAIT_CODE) != 0))
		return false;
	if (count(c, TRAIT_CODE) != 0) {
		if (!has_one_width || texts != 0 || count(c, TRAIT_AMOUNT) != 0)
			doubt(s, c, TRAIT_CODE, IS_CODE);
	} else if (count(c, TRAIT_ARTICLE) != 0 &&
		   count(c, TRAIT_AMOUNT) == 0) {
		doubt(s, c, TRAIT_ARTICLE, IS_CODE);
	} else if (count(c, TRAIT_LIST) != 0 && count(c, TRAIT_QUANTITY) == 0) {
		doubt(s, c, TRAIT_LIST,
		      "looks like a list, so the column is stored as text");
	} else if (numbers == count(c, TRAIT_ADDRESS) ||
		   numbers == count(c, TRAIT_PLUS) ||
		   (numbers == count(c, TRAIT_SERIAL) && has_one_width)) {
		doubt(s, c, TRAIT_NUMBER, IS_CODE);
	} else if (numbers < texts) {
		doubt(s, c, TRAIT_NUMBER,
		      "is stored as text, like most cells of the column");
	} else if (count(c, TRAIT_OTHER_UNIT) != 0) {
		doubt(s, c, TRAIT_OTHER_UNIT,
		      "has a different unit, so the column is stored as text");
	} else {
		doubt(s, c, TRAIT_TEXT,
		      "is text among numbers: it sorts above them, and "
		      "< and > miss it");
		if (keeps_spaces(c))
			doubt(s, c, TRAIT_PADDED,
			      "has spaces around it, and is stored as text");
		doubt(s, c, TRAIT_PLACEHOLDER, "is read as no value");
		doubt(s, c, TRAIT_UNIT, "is stored without its unit");
		doubt(s, c, TRAIT_EXPONENT,
		      "is read as a number, but may be a code");
		doubt(s, c, TRAIT_FOOTNOTE, "is read as a negative number");
		return true;
	}
	return false;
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
static bool choose_mark(const struct sheet *s, struct sheet_column *c,
			bool point, bool comma)
{
	char usual = s->delimiter == ';' ? ',' : '.';
	uint64_t dotted = count(c, TRAIT_AMBIGUOUS_POINT);
	uint64_t others = count(c, TRAIT_AMBIGUOUS) - dotted;
	uint64_t points = count(c, TRAIT_POINT), commas = count(c, TRAIT_COMMA);
	bool is_ungrouped = count(c, TRAIT_UNGROUPED) != 0;
	/* Programs write three decimals in every cell. With semicolons, round
	 * figures alone are more likely thousands. */
	bool is_fixed =
		dotted == count(c, TRAIT_NUMBER) &&
		(s->delimiter == ',' ||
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
	if (point == comma || is_fixed)
		return is_fixed && !comma && s->delimiter == ',' && s->n > 1;
	if (is_ungrouped && (c->mark == ',' ? dotted : others) != 0)
		return false;
	return c->mark == usual || s->delimiter == '\t';
}

static void report_numbers(const struct sheet *s, const struct sheet_column *c,
			   bool is_sure)
{
	if (!is_sure)
		doubt(s, c, TRAIT_AMBIGUOUS,
		      c->mark == '.' ? "is ambiguous: taking '.' for decimals "
				       "and ',' for thousands"
				     : "is ambiguous: taking ',' for decimals "
				       "and '.' for thousands");
	doubt(s, c, c->mark == '.' ? TRAIT_COMMA : TRAIT_POINT,
	      "does not fit the column's decimal mark, and is stored as text");
	/* Only SHEET_NUMBER asks for stray text to be dropped. */
	if (c->declared != SHEET_INFERRED &&
	    (c->declared != SHEET_NUMBER ||
	     count(c, TRAIT_NUMBER) < count(c, TRAIT_TEXT)))
		doubt(s, c, TRAIT_TEXT,
		      "is not a number, and is left out (remove any unit "
		      "first)");
	if (c->declared == SHEET_INFERRED && c->mark == '.' &&
	    (is_sure || count(c, TRAIT_AMBIGUOUS) == 0) &&
	    (count(c, TRAIT_SERIES) == count(c, TRAIT_AMOUNT) ||
	     (count(c, TRAIT_TRIPLES) == count(c, TRAIT_NUMBER) &&
	      count(c, TRAIT_OTHER_WIDTH) != 0)))
		doubt(s, c, TRAIT_AMOUNT,
		      "is read as one number, but may be a list");
	if (c->declared != SHEET_INFERRED || count(c, TRAIT_QUANTITY) != 0)
		return;
	if (c->mark == '.' && count(c, TRAIT_TENTHS) != 0)
		doubt(s, c, TRAIT_VERSION,
		      "is read as a number, but may be a version");
	if (c->mark == ',' && s->delimiter == ',')
		doubt(s, c, TRAIT_COMMA,
		      "is read as a number, but may be a list");
}

void sheet_decide(const struct sheet *s)
{
	bool point = false, comma = false, point_in_text = false;

	for (struct sheet_column *c = s->columns; c < s->columns + s->n; c++) {
		doubt(s, c, TRAIT_NOT_DATE,
		      "is not a date in that order, and is stored unchanged");
		point_in_text |=
			own_mark(c) == '.' && count(c, TRAIT_CODE) == 0;
		if (c->declared == SHEET_TEXT || has_dates(c) ||
		    (c->declared == SHEET_INFERRED && !infer_numbers(s, c)))
			continue;
		c->mark = '.';
		point |= own_mark(c) == '.';
		comma |= own_mark(c) == ',';
	}
	point |= point_in_text && !comma && s->delimiter == ';';
	for (struct sheet_column *c = s->columns; c < s->columns + s->n; c++)
		if (c->mark != 0)
			report_numbers(s, c, choose_mark(s, c, point, comma));
}

/* Columns of years or averages have no sums, so a third of all suffices. Few
 * or small numbers add up by chance. */
bool sheet_has_sums(const struct sheet *s, uint64_t line)
{
	size_t numbers = 0, sums = 0;

	for (const struct sheet_column *c = s->columns; c < s->columns + s->n;
	     c++) {
		const struct column_sum *sum = &c->sums[c->mark == ','];
		double value = line == c->last_line ? sum->last : sum->first;

		if (c->mark == 0 || (line != c->last_line &&
				     line != c->seen[TRAIT_NUMBER].line))
			continue;
		numbers++;
		sums += count(c, TRAIT_NUMBER) > 3 && fabs(value) > 20 &&
			fabs(sum->all - 2 * value) < 1e-9 * fabs(value);
	}
	return sums != 0 && 3 * sums >= numbers;
}

/* ---- converting ---- */

static bool has_mostly_dates(const struct sheet_column *c)
{
	return 2 * (count(c, TRAIT_ISO_DATE) + count(c, TRAIT_DATE)) >
	       count(c, TRAIT_TEXT) + count(c, TRAIT_NUMBER);
}

enum cell_result sheet_column_convert(const struct sheet_column *c,
				      struct slice cell, struct buf *json)
{
	char iso[CELL_DATE_MAX];
	struct cell_number n;
	struct slice text;

	if (c->mark == 0 && !has_dates(c) && !has_mostly_dates(c))
		return CELL_IS_TEXT;
	text = cell_trim(cell);
	if (text.len == 0 || cell_is_placeholder(text))
		return CELL_IS_MISSING;
	if (has_dates(c)) {
		if (!cell_date_parse(text, c->declared == SHEET_DMY, iso))
			return CELL_IS_TEXT;
		buf_printf(json, "\"%s\"", iso);
		return CELL_CONVERTED;
	}
	if (c->mark == 0)
		return CELL_IS_TEXT;
	if (!cell_number_parse(text, c->mark, &n))
		return c->declared == SHEET_INFERRED ||
				       cell_number_parse(
					       text, c->mark == '.' ? ',' : '.',
					       &n)
			       ? CELL_IS_TEXT
			       : CELL_IS_MISSING;
	if (text.len != cell.len && keeps_spaces(c))
		return CELL_IS_TEXT;
	cell_number_write(json, &n);
	return CELL_CONVERTED;
}
