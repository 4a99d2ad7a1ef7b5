/*
 * rules.c - see rules.h.
 */
#include "search/text/rules.h"

#include <stdcountof.h>

constexpr unsigned EQUALITY = USE_EQUAL | USE_UNEQUAL;
constexpr unsigned ORDER = USE_SORT | USE_EXTREME;

constexpr fact_set TEXT = SHOWS_FIGURE | SHOWS_WORD;
constexpr fact_set TYPED = SHOWS_NUMBER | SHOWS_TIME;
/* An import makes these, and leaves out the blanks among them. */
constexpr fact_set CONVERTED = SHOWS_BARE | SHOWS_TIME;
constexpr fact_set MISSING = SHOWS_NULL | SHOWS_EMPTY | SHOWS_PLACEHOLDER;
constexpr fact_set FIGURES = SHOWS_BAND | SHOWS_MINUTES | SHOWS_SECONDS |
			     SHOWS_UNIT | SHOWS_ODD_FIGURE;
constexpr fact_set DISORDER = SHOWS_TIME | SHOWS_DIGITS | SEVERAL_UNITS;

static const char two_readings[] = "the value has two readings here";
static const char two_members[] =
	"a condition cannot compare two members; print both with --columns, or "
	"quote the value if it is text";
static const char left_out[] =
	"an import leaves out empty cells and placeholders among numbers or "
	"dates; write ! and the member's name to find where it is missing, or "
	"match text with ~";

/* clang-format off */
static const struct value_rule rules[] = {
/* An import keeps versions as they are written. */
{USE_IMPORT, SHOWS_VERSIONS, 0, 0, TREAT_AS_TEXT, nullptr},
{USE_IMPORT, SHOWS_TENTHS | SHOWS_TENS, 0, SHOWS_HUNDREDTHS, TREAT_AS_TEXT,
 nullptr},

/* No value equals the operand, but one equals its other reading. */
{EQUALITY, FOUND_SECOND, ASKS_COMMA_GROUP | ASKS_POINT_GROUP | ASKS_PERCENT,
 FOUND_FIRST, TREAT_AS_MISTAKE, two_readings},
{EQUALITY, FOUND_SECOND | ASKS_WHOLE, 0, FOUND_FIRST, TREAT_AS_MISTAKE,
 "the member has that number only with other leading zeros; write the value "
 "so, or quote it to compare text"},
{EQUALITY, FOUND_SECOND | ASKS_QUOTED, CONVERTED, FOUND_FIRST, TREAT_AS_MISTAKE,
 "the member has that value only as a number or a date; leave out the quotes, "
 "or match text with ~"},

/* The values show the other reading, and it would change the answer. */
{USE_RANGE, FOUND_SECOND | ASKS_COMMA_GROUP | SHOWS_THOUSANDTHS, 0, 0,
 TREAT_AS_MISTAKE, two_readings},
{USE_RANGE, FOUND_SECOND | ASKS_COMMA_GROUP | SHOWS_DECIMALS, 0, SHOWS_THOUSAND,
 TREAT_AS_MISTAKE, two_readings},
{USE_RANGE, FOUND_SECOND | ASKS_POINT_GROUP | SHOWS_THOUSAND, 0,
 SHOWS_THOUSANDTHS, TREAT_AS_MISTAKE, two_readings},
{USE_RANGE, FOUND_SECOND | ASKS_PERCENT | SHOWS_FRACTION, 0, 0,
 TREAT_AS_MISTAKE, two_readings},
{EQUALITY | USE_RANGE, FOUND_SECOND | ASKS_EITHER_DAY, 0, 0, TREAT_AS_MISTAKE,
 two_readings},

/* The values may be of another kind than they seem. */
{EQUALITY, ASKS_VERSION | FOUND_VERSIONS, 0, FOUND_AMOUNTS, TREAT_AS_MISTAKE,
 "the member has numbers with and without trailing zeros, like versions; quote "
 "a version, or give an amount to >= and <= with three decimals"},
{USE_RANGE, ASKS_VERSION | FOUND_VERSIONS, 0, FOUND_AMOUNTS, TREAT_AS_MISTAKE,
 "the member has numbers with and without trailing zeros, like versions; match "
 "versions with ~, or write an amount with three decimals"},
{EQUALITY, ASKS_YEAR | FOUND_IN_YEAR, SHOWS_NUMBER | SHOWS_FIGURE, 0,
 TREAT_AS_MISTAKE,
 "the member has numbers or codes, and values like dates in that year; quote "
 "the value to find only the number, or match a pattern with ~"},
{EQUALITY, ASKS_DATE | SHOWS_NUMBER, 0, SHOWS_TIME | TEXT, TREAT_AS_MISTAKE,
 "the member has numbers, and no dates"},

/* The condition asks for what an import has removed. */
{USE_EQUAL, ASKS_BLANK | FOUND_LACKING, CONVERTED, 0, TREAT_AS_MISTAKE,
 left_out},
{USE_EQUAL, ASKS_NULL | FOUND_LACKING, CONVERTED, FOUND_FIRST, TREAT_AS_MISTAKE,
 left_out},
{USE_PATTERN, SHOWS_TIME, 0, FOUND_FIRST | SHOWS_NUMBER | SHOWS_BOOLEAN | TEXT,
 TREAT_AS_MISTAKE,
 "the member has only dates like 2026-03-31, which this pattern cannot match; "
 "write a period, as in day=2026-03"},

/* The condition means something that kv cannot evaluate. */
{USE_RANGE, ASKS_WORD | FOUND_NEIGHBOUR, 0, SHOWS_WORD, TREAT_AS_MISTAKE,
 two_members},
{USE_RANGE, ASKS_WORD | SHOWS_NUMBER, 0, SHOWS_WORD, TREAT_AS_MISTAKE,
 "the member has numbers, and the value is a word; write a number"},
{EQUALITY, ASKS_WORD | FOUND_NEIGHBOUR, TYPED, FOUND_FIRST | FOUND_LONE_WORD,
 TREAT_AS_MISTAKE, two_members},
{USE_PATTERN, ASKS_BAR, 0, SHOWS_BAR, TREAT_AS_MISTAKE,
 "a bar in a pattern is only a bar, and no value has one; give each alternative "
 "its own condition with --or"},

/* Values of one kind are in the order of their keys. */
{ORDER, SHOWS_VERSIONS, 0, MOSTLY_WORDS, TREAT_AS_MISTAKE,
 "it has numbers with and without trailing zeros, like versions; pipe versions "
 "into 'sort -V', or import amounts with --type"},
{ORDER, 0, 0, TEXT | SHOWS_TIME, TREAT_AS_KEYS, nullptr},
{ORDER, 0, 0, TEXT | SHOWS_NUMBER, TREAT_AS_KEYS, nullptr},
{ORDER, 0, 0, TYPED | SHOWS_FIGURE | SHOWS_PLACEHOLDER, TREAT_AS_KEYS, nullptr},
/* Among names, 1984 and None are names. */
{ORDER, MOSTLY_WORDS, 0, 0, TREAT_AS_TEXT, nullptr},
{USE_SORT, 0, 0, SHOWS_FIGURE | SHOWS_DIGITS | SHOWS_TIME, TREAT_WORDS_LAST,
 nullptr},
{USE_SORT, 0, 0, SHOWS_FIGURE | SHOWS_DIGITS | SHOWS_NUMBER, TREAT_WORDS_LAST,
 nullptr},
/* Among codes, 4711 is a code. */
{ORDER, SHOWS_WORD | SHOWS_CODE, 0, 0, TREAT_AS_TEXT, nullptr},
{ORDER, 0, 0, SEVERAL_SHAPES | TYPED, TREAT_AS_KEYS, nullptr},
{ORDER, 0, 0, SEVERAL_SHAPES, TREAT_AS_TEXT, nullptr},
/* A word can be last, but is neither the least nor the greatest. */
{USE_EXTREME, SHOWS_WORD, 0, 0, TREAT_AS_MISTAKE, nullptr},
{ORDER, SHOWS_BAND, 0, DISORDER | (FIGURES & ~SHOWS_BAND), TREAT_AS_FIGURES,
 nullptr},
{ORDER, SHOWS_MINUTES, 0, DISORDER | SHOWS_NUMBER | (FIGURES & ~SHOWS_MINUTES),
 TREAT_AS_FIGURES, nullptr},
{ORDER, SHOWS_SECONDS, 0, DISORDER | SHOWS_NUMBER | (FIGURES & ~SHOWS_SECONDS),
 TREAT_AS_FIGURES, nullptr},
{ORDER, SHOWS_UNIT, 0, DISORDER | SHOWS_NUMBER | (FIGURES & ~SHOWS_UNIT),
 TREAT_AS_FIGURES, nullptr},
{ORDER, 0, 0, 0, TREAT_AS_MISTAKE, nullptr},

/* Single values */
{USE_GROUP, 0, SHOWS_NULL | SHOWS_EMPTY, 0, TREAT_AS_MISSING, nullptr},
{USE_SUM | USE_DATE_PART, 0, MISSING, 0, TREAT_AS_MISSING, nullptr},
{USE_SUM, 0, 0, SHOWS_NUMBER, TREAT_AS_MISTAKE, nullptr},
{USE_DATE_PART, 0, 0, SHOWS_TIME, TREAT_AS_MISTAKE, nullptr},

{~0U, 0, 0, 0, TREAT_AS_KEYS, nullptr},
};
/* clang-format on */

const struct value_rule *rule_find(enum value_use use, fact_set facts)
{
	const struct value_rule *r = rules;

	while ((r->uses & use) == 0 || (r->all & ~facts) != 0 ||
	       (r->any != 0 && (r->any & facts) == 0) || (r->none & facts) != 0)
		r++;
	return r;
}

fact_set rules_pending(enum value_use use, fact_set facts, fact_set absent)
{
	fact_set pending = 0;

	for (const struct value_rule *r = rules; r < rules + countof(rules);
	     r++)
		if ((r->uses & use) != 0 && (r->all & absent) == 0 &&
		    (r->any == 0 || (r->any & ~absent) != 0) &&
		    (r->none & facts) == 0)
			pending |= r->all | r->none |
				   ((r->any & facts) == 0 ? r->any : 0);
	return pending & ~facts & ~absent;
}
