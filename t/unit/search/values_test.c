/*
 * values_test.c - the import, conditions, sorts, groups and summaries agree
 * about random columns, with and without an index.
 */
#include "base/random.h"
#include "check/simfs/simfs.h"
#include "cli/sheet/column.h"
#include "search/engine.h"
#include "store_ask.h"
#include "test.h"

#include <inttypes.h>
#include <time.h>

#define PICK(list) ((list)[draw(countof(list))])

constexpr unsigned ROWS = 24;
constexpr size_t CELL_MAX = 48;
constexpr int64_t BLANK = INT64_MAX;

/* What a search gave: a status, and a line for each hit. */
struct answer {
	int code;
	uint64_t total;
	char text[4096];
};

static struct searched_store {
	struct simfs *sim;
	struct secondary *engine;
	struct store *store;
} indexed, scanned;

/* The column under test. `meant` orders the cells as their author would. */
static struct row {
	char cell[CELL_MAX];
	int64_t meant;
} rows[ROWS];

static uint64_t seed;

static unsigned draw(unsigned n)
{
	return (unsigned)random_below(&seed, n);
}

/* ---- two stores ---- */

static void open_store(struct searched_store *x, bool standalone)
{
	const struct search_options search = {.standalone = standalone};
	struct store_options options = {.create = true};

	x->sim = simfs_new(64 << 20);
	CHECK(x->sim != nullptr);
	CHECK_INT(search_new(&x->engine, &search), 0);
	options.fs = simfs_fs(x->sim);
	options.secondary = x->engine;
	CHECK_INT(store_open(&x->store, "/db", &options), 0);
}

static void begin(void)
{
	open_store(&indexed, false);
	open_store(&scanned, true);
	engine_of(scanned.engine)->catalogs[CATALOG_MEMBERS].values_failed =
		true;
}

static void end(void)
{
	for (int i = 0; i < 2; i++) {
		struct searched_store *x = i == 0 ? &indexed : &scanned;

		CHECK_INT(store_close(x->store), 0);
		search_free(x->engine);
		simfs_free(x->sim);
	}
}

/* An empty `json` leaves the member out. */
static void put(unsigned row, struct slice json)
{
	char key[8], value[2 * CELL_MAX];

	(void)snprintf(key, sizeof(key), "%02u", row);
	(void)snprintf(value, sizeof(value), "{\"id\":%u%s%.*s}", row,
		       json.len != 0 ? ",\"x\":" : "", (int)json.len,
		       json.len != 0 ? json.data : "");
	for (int i = 0; i < 2; i++) {
		s = i == 0 ? indexed.store : scanned.store;
		CHECK_INT(set(key, value), 0);
		CHECK_INT(store_sync(s), 0);
	}
}

static void describe_hit(struct buf *out, const struct search_hit *hit)
{
	struct slice cells = hit->key;
	struct search_cell cell;

	if (hit->text == nullptr || hit->text->group == SEARCH_GROUP_NONE)
		buf_printf(out, "%.*s ", (int)cells.len, cells.data);
	else if (hit->text->group != SEARCH_GROUP_ROW)
		buf_printf(out, "%.0f %.*s\n", hit->score, (int)cells.len,
			   cells.len != 0 ? cells.data : "");
	else
		while (search_cell_take(&cells, &cell))
			if (cells.len == 0) /* the summary is last */
				buf_append_slice(out, cell.text);
}

static struct answer ask_store(struct store *store, struct search_query query)
{
	struct answer a = {};
	struct buf text = {};
	struct reply reply;

	s = store;
	reply = execute(
		&(struct request){.op = OP_SEARCH_FULL_TEXT, .search = &query});
	a.code = reply.code;
	for (size_t i = 0; a.code == 0 && i < reply.nhits; i++)
		describe_hit(&text, &reply.hits[i]);
	a.total = a.code == 0 ? (uint64_t)reply.count : 0;
	CHECK(text.len < sizeof(a.text));
	if (text.len != 0)
		memcpy(a.text, text.data, text.len);
	buf_release(&text);
	return a;
}

/* Both stores must give the same answer, or the same refusal. */
static struct answer ask(struct search_query query)
{
	/* A search for words that also filters completes the index. */
	const struct search_query words = {.text = slice_str("absent"),
					   .sort = slice_str("id")};
	struct answer a, b;

	query.limit = query.limit != 0 ? query.limit : 2 * ROWS;
	CHECK_INT(ask_store(indexed.store, words).code, 0);
	a = ask_store(indexed.store, query);
	b = ask_store(scanned.store, query);
	CHECK_INT(engine_of(scanned.engine)->catalogs[CATALOG_MEMBERS].n, 0);
	CHECK(a.code == 0 || a.code == KV_EDATA);
	if (a.code != b.code || a.total != b.total ||
	    strcmp(a.text, b.text) != 0)
		test_fail(__FILE__, __LINE__,
			  "'%.*s': the index gives %d '%s', and a scan %d '%s'",
			  query.nwhere != 0 ? (int)query.where->len : 0,
			  query.nwhere != 0 ? query.where->data : "", a.code,
			  a.text, b.code, b.text);
	return a;
}

static struct answer where(const char *op, const char *operand)
{
	char text[2 * CELL_MAX];
	struct slice condition;

	(void)snprintf(text, sizeof(text), "x%s%s", op, operand);
	condition = slice_str(text);
	return ask((struct search_query){.where = &condition, .nwhere = 1});
}

static struct answer sort(const char *order, uint64_t limit)
{
	return ask((struct search_query){.sort = slice_str(order),
					 .limit = limit});
}

static struct answer summarize(const char *summary)
{
	return ask((struct search_query){.summaries = slice_str(summary)});
}

static struct answer count_by(void)
{
	const struct answer a =
		ask((struct search_query){.count_by = slice_str("x")});
	unsigned long sum = 0;

	CHECK_INT(a.code, 0);
	for (const char *line = a.text; *line != '\0';
	     line = strchr(line, '\n') + 1)
		sum += strtoul(line, nullptr, 10);
	CHECK_INT(sum, ROWS);
	return a;
}

/* ---- columns whose meaning is known ---- */

static void write_amount(char *cell, int64_t cents, const char *format)
{
	const char group = format[0], mark = format[1];
	int n = snprintf(cell, CELL_MAX, "%s", format + 2);

	if (cents >= 100'000)
		n += snprintf(cell + n, 16, "%d%c%03d", (int)(cents / 100'000),
			      group, (int)(cents / 100 % 1000));
	else
		n += snprintf(cell + n, 16, "%d", (int)(cents / 100));
	(void)snprintf(cell + n, 8, "%c%02d", mark, (int)(cents % 100));
}

static void write_day(char *cell, int64_t day, const char *format)
{
	const time_t seconds = (time_t)(20'400 + day) * 86'400;
	struct tm tm;

	CHECK(gmtime_r(&seconds, &tm) != nullptr);
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
	CHECK(strftime(cell, CELL_MAX, format, &tm) != 0);
}

static void write_whole(char *cell, int64_t n, const char *unit)
{
	(void)snprintf(cell, CELL_MAX, "%d%s", (int)n, unit);
}

static void write_band(char *cell, int64_t n, const char *dash)
{
	if (n == 24)
		(void)snprintf(cell, CELL_MAX, "120+");
	else
		(void)snprintf(cell, CELL_MAX, "%d%s%d", 5 * (int)n, dash,
			       (5 * (int)n) + 4);
}

static void write_clock(char *cell, int64_t n, const char *seconds)
{
	(void)snprintf(cell, CELL_MAX, "%d:%02d%s", (int)n / 60, (int)n % 60,
		       seconds);
}

static const struct notation {
	void (*write)(char *cell, int64_t meant, const char *format);
	const char *format;
	unsigned range;
	enum { NUMBERS, DATES, FIGURES } kind;
	const char *exponent; /* makes a number's `meant` its stored value */
} notations[] = {
	{write_whole, "", 3000, NUMBERS, ""},
	{write_whole, "%", 100, NUMBERS, ""},
	{write_amount, ",.", 900'000, NUMBERS, "e-2"},
	{write_amount, ",.$", 900'000, NUMBERS, "e-2"},
	{write_amount, ".,", 900'000, NUMBERS, "e-2"},
	{write_amount, " ,€", 900'000, NUMBERS, "e-2"},
	{write_day, "%F", 400, DATES, nullptr},
	{write_day, "%m/%d/%Y", 400, DATES, nullptr},
	{write_day, "%d/%m/%Y", 400, DATES, nullptr},
	{write_day, "%d.%m.%Y", 400, DATES, nullptr},
	{write_day, "%d %b %Y", 400, DATES, nullptr},
	{write_whole, " stone", 200, FIGURES, nullptr},
	{write_band, "-", 25, FIGURES, nullptr},
	{write_clock, "", 1440, FIGURES, nullptr},
	{write_clock, ":00", 1440, FIGURES, nullptr},
};

static void make_column(const struct notation *n)
{
	for (unsigned i = 0; i < ROWS; i++) {
		rows[i] = (struct row){.meant = draw(n->range)};
		if (i > 12 && draw(4) == 0) {
			rows[i].meant = BLANK;
			if (n->kind != FIGURES && draw(2) == 0)
				memcpy(rows[i].cell, "N/A", 4);
		} else if (i > 12 && draw(3) == 0) {
			rows[i] = rows[draw(i)];
		} else {
			n->write(rows[i].cell, rows[i].meant, n->format);
		}
	}
}

static void import_column(void)
{
	static struct sheet_column column;

	column = (struct sheet_column){};
	for (unsigned i = 0; i < ROWS; i++)
		sheet_column_observe(&column, slice_str(rows[i].cell), i);
	CHECK(sheet_decide(&column, 1, '\t') == nullptr);
	for (unsigned i = 0; i < ROWS; i++) {
		struct buf json = {};

		if (sheet_column_convert(&column, slice_str(rows[i].cell),
					 &json) == CELL_IS_TEXT)
			buf_printf(&json, "\"%s\"", rows[i].cell);
		put(i, buf_slice(&json));
		buf_release(&json);
	}
}

static bool is_met(const char *op, int64_t value, int64_t bound)
{
	return value == bound  ? strchr(op, '=') != nullptr && *op != '!'
	       : value < bound ? *op == '<' || *op == '!'
			       : *op == '>' || *op == '!';
}

/* A day like 01/02/2026 may be refused, but no other cell of the column. */
static void check_condition(const struct notation *n, const char *op,
			    const struct row *bound)
{
	const struct answer a = where(op, bound->cell);
	char expected[(3 * ROWS) + 1] = "";

	if (a.code != 0 && n->kind == DATES && bound->cell[2] == '/' &&
	    strtol(bound->cell, nullptr, 10) <= 12 &&
	    strtol(bound->cell + 3, nullptr, 10) <= 12)
		return;
	for (unsigned i = 0; i < ROWS; i++)
		if (rows[i].meant == BLANK
			    ? n->kind == FIGURES && *op == '!'
			    : is_met(op, rows[i].meant, bound->meant))
			(void)snprintf(expected + strlen(expected), 4, "%02u ",
				       i);
	if (a.code != 0 || strcmp(a.text, expected) != 0)
		test_fail(__FILE__, __LINE__, "x%s%s gives %d '%s', not '%s'",
			  op, bound->cell, a.code, a.text, expected);
}

/* Returns the first row. */
static const struct row *check_order(bool descending)
{
	const struct answer a = sort(descending ? "-x" : "x", 0);
	const struct answer top = sort(descending ? "-x" : "x", 3);
	const struct row *last = nullptr;

	CHECK_INT(a.code, 0);
	CHECK_INT(strlen(a.text), 3 * ROWS);
	for (size_t i = 0; i < ROWS; i++) {
		const struct row *row =
			&rows[strtoul(a.text + (3 * i), nullptr, 10)];

		if (last != nullptr && row->meant == last->meant)
			CHECK(last < row || row->meant == BLANK);
		else if (last != nullptr && row->meant != BLANK)
			CHECK(last->meant != BLANK &&
			      (last->meant > row->meant) == descending);
		last = row;
	}
	CHECK(strlen(top.text) == 9 && strncmp(top.text, a.text, 9) == 0);
	return &rows[strtoul(a.text, nullptr, 10)];
}

/* The summary, typed into a condition, finds the rows of that cell. */
static void check_extreme(const char *summary, const struct row *row)
{
	const struct answer a = summarize(summary);
	struct answer found;
	unsigned expected = 0;

	CHECK_INT(a.code, 0);
	found = where("=", a.text);
	for (unsigned i = 0; i < ROWS; i++)
		expected += rows[i].meant == row->meant;
	CHECK_INT(found.total, expected);
	CHECK_INT(rows[strtoul(found.text, nullptr, 10)].meant, row->meant);
}

static void check_groups(void)
{
	const struct answer a = count_by();
	unsigned blanks = 0;

	for (unsigned i = 0; i < ROWS; i++)
		blanks += rows[i].meant == BLANK;
	for (const char *line = a.text; *line != '\0';
	     line = strchr(line, '\n') + 1) {
		char name[CELL_MAX], *rest;
		const unsigned long count = strtoul(line, &rest, 10);

		(void)snprintf(name, sizeof(name), "%.*s",
			       (int)strcspn(rest + 1, "\n"), rest + 1);
		if (*name == '\0')
			CHECK(count == blanks && strcmp(rest, " \n") == 0);
		else
			CHECK_INT(where("=", name).total, count);
	}
}

static void check_sum(const struct notation *n)
{
	char expected[CELL_MAX];
	int64_t sum = 0;

	if (n->kind != NUMBERS) {
		CHECK_INT(summarize("sum(x)").code, KV_EDATA);
		return;
	}
	for (unsigned i = 0; i < ROWS; i++)
		sum += rows[i].meant != BLANK ? rows[i].meant : 0;
	(void)snprintf(expected, sizeof(expected), "%" PRId64 "%s", sum,
		       n->exponent);
	CHECK(strtod(summarize("sum(x)").text, nullptr) ==
	      strtod(expected, nullptr));
}

static void an_imported_column_means_the_same_to_every_operation(void)
{
	static const char *const operators[] = {"=",  "!=", "<",
						"<=", ">",  ">="};

	begin();
	for (unsigned round = 0; round < test_rounds(120); round++) {
		const struct notation *n =
			&notations[round % countof(notations)];

		seed = round + 1;
		make_column(n);
		import_column();
		for (unsigned i = 0; i < 12; i++)
			check_condition(
				n, operators[i % (n->kind == FIGURES ? 2 : 6)],
				&rows[i]);
		check_extreme("min(x)", check_order(false));
		check_extreme("max(x)", check_order(true));
		check_groups();
		check_sum(n);
	}
	end();
}

/* ---- columns of any mixture ---- */

static const char *const families[][8] = {
	{"5", "1200", "0.05", "1.2", "84500", "84.5", "-3", "1.659"},
	{"\"5\"", "\"05\"", "\"5.00\"", "\"007\"", "\"7\"", "\"1.200\"", "2026",
	 "\"4000\""},
	{"\"3.9\"", "\"3.10\"", "\"3.1\"", "\"3.05\"", "\"22.04\"", "\"8.10\"",
	 "\"8.9\"", "3.10"},
	{"\"2026-01-02\"", "\"2026-02-01\"", "\"2026-01-15T23:30-05:00\"",
	 "\"2026-03\"", "\"2025-12-31 09:30\"", "\"4000-01\"", "\"2026-01-15\"",
	 "\"2026-02-01T00:00Z\""},
	{"\"01/02/2026\"", "\"01/15/2026\"", "\"1,200\"", "\"$5\"", "\"5%\"",
	 "\"1,659\"", "\"4 kg\"", "\"500 g\""},
	{"\"5-9\"", "\"10-19\"", "\"90+\"", "\"8:30\"", "\"09:30\"",
	 "\"09:30:00\"", "\"12 kg\"", "\"1:05:00\""},
	{"\"York\"", "\"id\"", "\"a|b\"", "\"Area 51\"", "\"Unknown\"",
	 "\"today\"", "\"TRUE\"", "true"},
	{"", "\"\"", "null", "\"N/A\"", "\"-\"", "\"null\"", "false", ""},
};

static void draw_operand(char *operand)
{
	const char *json = PICK(PICK(families));
	const int len = (int)strlen(json);

	if (*json == '"' && draw(5) != 0)
		(void)snprintf(operand, CELL_MAX, "%.*s", len - 2, json + 1);
	else
		(void)snprintf(operand, CELL_MAX, "%s", len != 0 ? json : "0");
}

/* Where both are answered, each row with the member meets exactly one. */
static void check_opposites(const char *op, const char *opposite,
			    const char *operand, unsigned present)
{
	const struct answer a = where(op, operand),
			    b = where(opposite, operand);

	if (a.code != 0 || b.code != 0)
		return;
	for (const char *key = a.text; *key != '\0'; key += 3)
		CHECK(memmem(b.text, strlen(b.text), key, 3) == nullptr);
	if (*op != '<' && a.total + b.total != present)
		test_fail(__FILE__, __LINE__, "x%s%s gives '%s' and '%s'", op,
			  operand, a.text, b.text);
}

static void any_mixture_gets_one_answer_and_loses_no_row(void)
{
	begin();
	for (unsigned round = 0; round < test_rounds(200); round++) {
		const char *pool[6];
		unsigned present = 0, npool, family[2];

		seed = round + 1;
		npool = 2 + draw(countof(pool) - 1);
		family[0] = draw(countof(families) - 1);
		family[1] = draw(2) ? countof(families) - 1
				    : draw(countof(families));
		for (unsigned i = 0; i < npool; i++)
			pool[i] = PICK(families[family[i % 3 == 2]]);
		for (unsigned i = 0; i < ROWS; i++) {
			const char *json = pool[i == 0 ? 0 : draw(npool)];

			put(i, slice_str(json));
			present += *json != '\0';
		}
		for (unsigned i = 0; i < 12; i++) {
			char operand[CELL_MAX];

			draw_operand(operand);
			if (*operand == '\0' || strcmp(operand, "\"\"") == 0)
				continue;
			check_opposites("=", "!=", operand, present);
			check_opposites("~", "!~", operand, present);
			check_opposites("<", ">=", operand, present);
			check_opposites("<=", ">", operand, present);
		}
		for (int i = 0; i < 2; i++) {
			const struct answer all = sort(i ? "-x" : "x", 0);
			const struct answer top = sort(i ? "-x" : "x", 2);

			CHECK_INT(top.code, all.code);
			CHECK(strncmp(top.text, all.text, 6) == 0);
			/* An extreme is never more certain than the order. */
			CHECK(summarize(i ? "max(x)" : "min(x)").code != 0 ||
			      all.code == 0);
		}
		(void)count_by();
		(void)summarize("sum(x)");
	}
	end();
}

TEST_MAIN(T(an_imported_column_means_the_same_to_every_operation),
	  T(any_mixture_gets_one_answer_and_loses_no_row))
