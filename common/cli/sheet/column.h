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
	TRAIT_TENTHS,	       /* 1.9 */
	TRAIT_VERSION,	       /* 1.10 */
	TRAIT_QUANTITY, /* -1.5, 1.05 or 1,75: unlike a version or a list */
	TRAIT_LIST,	/* 1,2,3 */
	TRAIT_TRIPLES,	/* 306 or 305,101 */
	TRAIT_SERIES,	/* 203,204,205 */
	TRAIT_PLUS,	/* +44 */
	TRAIT_AMOUNT,	/* has a fraction, digit groups or a unit */
	TRAIT_EXPONENT, /* 1E3 or 12e3 */
	TRAIT_SERIAL,	/* 123 456 789 */
	TRAIT_ADDRESS,	/* 192.168.100.200 */
	TRAIT_FOOTNOTE, /* (1) or 2- */
	TRAIT_PADDED,
	TRAIT_UNIT,
	TRAIT_OTHER_UNIT,  /* than the column's first */
	TRAIT_OTHER_WIDTH, /* than its first number */
	TRAIT_PLACEHOLDER,
	TRAIT_TEXT,    /* neither a number, a placeholder nor empty */
	TRAIT_CODE,    /* 007, +4930123456 or 1.2.3 */
	TRAIT_ARTICLE, /* B200 or 12E3: a code, except among amounts */
	TRAIT_ISO_DATE,
	TRAIT_DATE,	   /* other than ISO 8601 */
	TRAIT_MONTH_FIRST, /* 12/31/2026 */
	TRAIT_DAY_FIRST,
	TRAIT_NOT_DATE, /* in a column that was declared as dates */
	CELL_TRAITS,
};

/* The cells with a trait, and the start of the first. */
struct cell_tally {
	uint64_t count, line;
	char cell[48];
};

/* Starts as zeros, except for `declared`. */
struct sheet_column {
	enum sheet_type declared;
	struct cell_tally seen[CELL_TRAITS];
	const char *unit;
	size_t width;
	struct column_sum {
		double first, last, all, group;
	} sums[2];	    /* with a decimal point, and with a comma */
	uint64_t last_line; /* with a number */
	char mark; /* the decision: the decimal mark, or 0 for no numbers */
};

/* Something to warn of. */
struct sheet_doubt {
	size_t column;
	const struct cell_tally *cells;
	const char *what; /* continues a sentence that begins with the cell */
	const char *type, *other_type; /* that decide */
};

struct sheet {
	struct sheet_column *columns; /* the caller's */
	size_t n;
	char delimiter;
	void (*report)(void *arg, const struct sheet_doubt *doubt);
	void *arg;
};

void sheet_column_observe(struct sheet_column *c, struct slice cell,
			  uint64_t line);
void sheet_decide(const struct sheet *s);

/* Whether the first or last row, on `line`, has the sums of the others. */
bool sheet_has_sums(const struct sheet *s, uint64_t line);

/* While observing: whether the row on `line` has a sum of the rows before it in
 * its group. The caller says where groups begin. */
bool sheet_has_subtotals(const struct sheet *s, uint64_t line);
void sheet_begin_group(const struct sheet *s);

enum cell_result { CELL_IS_TEXT, CELL_IS_MISSING, CELL_CONVERTED };

/* Appends a JSON value only with CELL_CONVERTED. */
enum cell_result sheet_column_convert(const struct sheet_column *c,
				      struct slice cell, struct buf *json);

#endif
