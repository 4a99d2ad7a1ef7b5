/*
 * column.h - infers the type of a spreadsheet column from all its cells, in
 * constant memory, and converts them. kv-formats(5) states the rules.
 *
 * Call sheet_column_observe() for every cell, sheet_decide() once, and then
 * sheet_column_convert() for every cell.
 */
#ifndef SHEET_COLUMN_H
#define SHEET_COLUMN_H

#include "base/buf.h"
#include "search/text/date.h"
#include "search/text/traits.h"

enum sheet_type {
	SHEET_INFERRED,
	SHEET_TEXT,
	SHEET_NUMBER, /* with an inferred decimal mark */
	SHEET_POINT,
	SHEET_COMMA,
	SHEET_DMY,
	SHEET_MDY,
};

/* Splits COLUMN=TYPE. 0, or KV_EUSAGE with err_text(). */
int sheet_type_parse(const char *arg, struct slice *column,
		     enum sheet_type *type);

/* What a cell shows about its column. It may have several traits. */
enum cell_trait {
	TRAIT_NUMBER,
	TRAIT_POINT,	       /* 1.5 */
	TRAIT_COMMA,	       /* 1,5 */
	TRAIT_AMBIGUOUS,       /* 1.200 or 1,200 */
	TRAIT_AMBIGUOUS_POINT, /* 1.200 */
	TRAIT_THOUSANDTHS,     /* 1.125, but not 1.120 */
	TRAIT_UNGROUPED,       /* 1200 or 1e-05 */
	TRAIT_QUANTITY,	       /* -1.5 or 1,75: unlike a version or a list */
	TRAIT_UNLISTED,	       /* 1,05: unlike a list */
	TRAIT_DESCENT,	       /* 7,4: lists ascend */
	TRAIT_HUNDREDS,	       /* 650 */
	TRAIT_LIST,	       /* 1,2,3 */
	TRAIT_TRIPLES,	       /* 306 or 305,101 */
	TRAIT_SERIES,	       /* 203,204,205 */
	TRAIT_PLUS,	       /* +44 */
	TRAIT_AMOUNT,	       /* has a fraction, digit groups or a unit */
	TRAIT_SERIAL,	       /* 123 456 789 */
	TRAIT_ADDRESS,	       /* 192.168.100.200 */
	TRAIT_FOOTNOTE,	       /* (1) or 2- */
	TRAIT_LONG,	       /* more digits than a double holds */
	TRAIT_PERCENT,
	TRAIT_OTHER_UNIT,  /* than the column's first */
	TRAIT_OTHER_WIDTH, /* than its first number */
	TRAIT_PLACEHOLDER,
	TRAIT_TEXT,    /* neither a number, a placeholder nor empty */
	TRAIT_CODE,    /* 007, +4930123456 or 1.2.3 */
	TRAIT_ARTICLE, /* B200 or 12E3: a code, except among amounts */
	TRAIT_ISO_DATE,
	TRAIT_DATE,	    /* in another notation */
	TRAIT_EITHER_FIRST, /* 1/2/2026 */
	TRAIT_MONTH_FIRST,  /* 12/31/2026 */
	TRAIT_DAY_FIRST,
	TRAIT_DOUBTFUL_DATE,
	CELL_TRAITS,
};

/* Starts as zeros, except for `declared`. */
struct sheet_column {
	enum sheet_type declared;
	uint64_t seen[CELL_TRAITS];
	struct value_profile decimals; /* as a search would see their text */
	const char *unit;
	size_t width;
	struct date_reader dates;
	struct {
		uint64_t line;
		char cell[48];
	} ambiguous; /* the first with TRAIT_AMBIGUOUS_POINT */

	/* The last cell, with a decimal point and with a comma; or zeros. */
	double value[2];

	/* The decision. */
	char mark; /* the decimal mark, or 0 for no numbers */
	bool has_dates, converts_dates, day_first;
};

void sheet_column_observe(struct sheet_column *c, struct slice cell,
			  uint64_t line);

/* Returns a column whose `ambiguous` cell may be a thousand times what it is in
 * JSON, and that needs a declared type; or NULL. */
const struct sheet_column *sheet_decide(struct sheet_column *columns, size_t n,
					char delimiter);

/* Instead of those two, for a column with a declared type whose later cells are
 * not known yet. False: the cell's decimal mark is in doubt. */
bool sheet_column_follow(struct sheet_column *c, struct slice cell);

/* Whether it has cells, and none of its declared type. */
bool sheet_column_misfits(const struct sheet_column *c);

enum cell_result { CELL_IS_TEXT, CELL_IS_MISSING, CELL_CONVERTED };

/* Appends a JSON value only with CELL_CONVERTED. */
enum cell_result sheet_column_convert(struct sheet_column *c, struct slice cell,
				      struct buf *json);

#endif
