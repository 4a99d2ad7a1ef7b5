/*
 * where_sqlite_test.c - seeded random documents and filters, for SQLite's JSON
 * functions and for us, while values change and the index is merged.
 */
#include "search_store.h"

#include "base/random.h"

#include <sqlite3.h>
#include <stdlib.h>

#define DOCS 3000u
#define QUERIES 60u /* in each round */

static sqlite3 *db;
static uint64_t seed;
static bool numeric; /* the current member has numbers, and else strings */

static unsigned below(unsigned n)
{
	return (unsigned)random_below(&seed, n);
}

/* ---- documents ---- */

static void add_number(struct buf *b)
{
	int n = (int)below(400) - 200;

	switch (below(5)) {
	case 0:
		buf_printf(b, "%.2f", n / 4.0);
		break;
	case 1:
		buf_printf(b, "%de%d", n / 20, (int)below(3));
		break;
	case 2: /* no double tells these apart */
		buf_printf(b, "%lld", 9007199254741000000LL + n / 10);
		break;
	default:
		buf_printf(b, "%d", n);
	}
}

/* Lengths are also around that of a term's head. */
static void add_string(struct buf *b)
{
	static const char *const letters[] = {"a",	 "b", "B",   " ",
					      "\\u00e9", "é", "\\\""};
	unsigned zeros = below(2) ? 0 : 43 + below(6);

	buf_printf(b, "\"s%.*d", (int)zeros, 0);
	for (unsigned n = below(4); n > 0; n--)
		buf_append_str(b, letters[below(7)]);
	buf_append_char(b, '"');
}

static void add_scalar(struct buf *b)
{
	if (numeric)
		add_number(b);
	else
		add_string(b);
}

static void add_array(struct buf *b)
{
	buf_append_char(b, '[');
	for (unsigned n = below(4); n > 0; n--) {
		add_scalar(b);
		buf_append_str(b, n > 1 ? ", " : "");
	}
	buf_append_char(b, ']');
}

static const char *const paths[] = {"n",    "s",	 "list",  "o.any",
				    "text", "o.\"any\"", "absent"};

static void make_doc(struct buf *b)
{
	static void (*const adders[])(struct buf *) = {add_number, add_string,
						       add_array};

	buf_printf(b, "{\"text\":\"w%u\"", below(20));
	if (below(10) == 0)
		buf_append_str(b, ",\"price\":\"n/a\"");
	else if (below(10) != 0)
		buf_printf(b, ",\"price\":%.2f", below(2000000) / 100.0 - 9000);
	for (unsigned i = 0; i < 3; i++) {
		if (below(10) == 0)
			continue;
		buf_printf(b, ",\"%s\" :", paths[i]);
		numeric = i != 1;
		adders[i](b);
	}
	buf_append_str(b, ",\"o\":{\"any\":");
	numeric = false;
	adders[1 + below(2)](b);
	buf_append_str(b, "}}");
	buf_append_char(b, '\0');
}

static void run_sql(struct buf *text, struct buf *rows)
{
	sqlite3_stmt *statement;
	int r;

	if (sqlite3_prepare_v2(db, text->data, (int)text->len, &statement,
			       NULL) != SQLITE_OK)
		test_fail(__FILE__, __LINE__, "%s", sqlite3_errmsg(db));
	while ((r = sqlite3_step(statement)) == SQLITE_ROW)
		buf_printf(rows, "%s\n", sqlite3_column_text(statement, 0));
	CHECK_INT(r, SQLITE_DONE);
	sqlite3_finalize(statement);
	buf_release(text);
}

static void change(unsigned i)
{
	struct buf doc = {0}, text = {0};
	char key[16];

	snprintf(key, sizeof(key), "%c:%u", "ab"[i % 2], i);
	if (below(10) == 0) {
		(void)del(key);
		buf_printf(&text, "DELETE FROM t WHERE k = '%s'", key);
	} else {
		make_doc(&doc);
		CHECK_INT(set(key, doc.data), 0);
		buf_printf(&text, "REPLACE INTO t VALUES('%s', '%s')", key,
			   doc.data);
	}
	run_sql(&text, NULL);
	buf_release(&doc);
}

/* ---- queries ---- */

struct both {
	struct search_query query;
	struct buf conditions[3], from; /* the latter is SQL */
	struct slice where[3];
	char word[8], sort[48];
};

static void add_condition(struct both *b, const char *path)
{
	static const char *const operators[] = {"=",  "!=", "<",
						"<=", ">",  ">="};
	struct buf *ours = &b->conditions[b->query.nwhere], operand = {0};
	unsigned op = below(8);
	bool is_alternative = b->query.nwhere != 0 && below(2);

	b->query.alternatives |= (uint32_t)is_alternative << b->query.nwhere;
	buf_append_str(&b->from, is_alternative ? " OR" : ") AND (");
	if (op >= 6) {
		buf_printf(ours, "%s%s", op == 6 ? "!" : "", path);
		buf_printf(&b->from, " json_extract(doc, '$.%s') IS %s NULL",
			   path, op == 6 ? "" : "NOT");
	} else {
		numeric = path == paths[0] || path == paths[2];
		add_scalar(&operand);
		buf_append_char(&operand, '\0');
		buf_printf(ours, "%s%s%s", path, operators[op], operand.data);
		buf_printf(&b->from,
			   " EXISTS (SELECT 1 FROM json_each(doc, '$.%s') "
			   "WHERE "
			   "(%d OR (type = 'text') = %d) AND "
			   "value %s json_extract('[%s]', '$[0]'))",
			   path, op == 1, operand.data[0] == '"', operators[op],
			   operand.data);
	}
	b->where[b->query.nwhere++] = buf_slice(ours);
	buf_release(&operand);
}

static void make_query(struct both *b)
{
	const char *path = paths[below(4)];

	*b = (struct both){.query = {.where = b->where, .limit = DOCS}};
	buf_append_str(&b->from, " WHERE (1");
	for (unsigned n = below(4); n > 0; n--)
		add_condition(b, below(2) ? path : paths[below(7)]);
	buf_append_char(&b->from, ')');
	if (below(4) == 0) {
		snprintf(b->word, sizeof(b->word), "w%u", below(20));
		b->query.text = slice_str(b->word);
		buf_printf(&b->from, " AND json_extract(doc, '$.text') = '%s'",
			   b->word);
	}
	if (below(4) == 0) {
		b->query.prefix = slice_str("a:");
		buf_append_str(&b->from, " AND k LIKE 'a:%'");
	}
	if (below(2)) {
		b->query.limit = 1 + below(20);
		b->query.offset = below(2) ? 0 : below(300);
	}
	buf_append_char(&b->from, '\0');
}

/* SQLite adds cents, which are exact. */
static void add_sum(struct both *b, const char *by, struct buf *text)
{
	b->query.sum = slice_str("price");
	buf_printf(text, "SELECT printf('%%s %%d %%d %%d %%d', "
			 "iif(typeof(g) = 'text', g, ''), count(*), "
			 "total(round(p * 100)), total(typeof(p) = 'real'), "
			 "total(typeof(p) = 'text')) FROM (SELECT DISTINCT k, "
			 "json_extract(doc, '$.price') p, ");
	if (below(3) == 0) {
		buf_printf(text, "'' g FROM t %s)", b->from.data);
		return;
	}
	b->query.count_by = slice_str(by);
	buf_printf(text,
		   "e.value g FROM t LEFT JOIN json_each(doc, '$.%s') e %s) "
		   "GROUP BY g ORDER BY g IS NULL, count(*) DESC, g",
		   by, b->from.data);
}

static void add_order(struct both *b, struct buf *text)
{
	buf_printf(text, "SELECT k FROM t %s ORDER BY ", b->from.data);
	for (unsigned n = 1 + below(3); n > 0; n--) {
		const char *path = paths[below(6)];
		size_t at = strlen(b->sort);
		bool descending = below(2);

		snprintf(b->sort + at, sizeof(b->sort) - at, "%s%s%s",
			 descending ? "-" : "", path, n > 1 ? "," : "");
		buf_printf(text,
			   "(SELECT %s(value) FROM json_each(doc, '$.%s')) "
			   "%s NULLS LAST, ",
			   descending ? "max" : "min", path,
			   descending ? "DESC" : "");
	}
	buf_append_char(text, 'k');
	b->query.sort = slice_str(b->sort);
}

static void ask_sqlite(struct both *b, struct buf *rows)
{
	const char *path = paths[below(6)];
	struct buf text = {0};

	if (below(5) == 0) {
		add_sum(b, path, &text);
	} else if (below(4) == 0) {
		b->query.count_by = slice_str(path);
		buf_printf(
			&text,
			"SELECT iif(e.type = 'text', e.value, '') || ' ' || "
			"count(DISTINCT k) FROM t LEFT JOIN "
			"json_each(doc, '$.%s') e %s GROUP BY e.value ORDER BY "
			"e.value IS NULL, count(DISTINCT k) DESC, e.value",
			path, b->from.data);
	} else if (below(2) && b->query.nwhere != 0 && b->query.text.len == 0) {
		buf_printf(&text, "SELECT k FROM t %s ORDER BY k",
			   b->from.data);
	} else {
		add_order(b, &text);
	}
	buf_printf(&text, " LIMIT %u OFFSET %u", (unsigned)b->query.limit,
		   (unsigned)b->query.offset);
	run_sql(&text, rows);
	buf_printf(&text, "SELECT count(*) FROM t %s", b->from.data);
	run_sql(&text, rows);
}

static void ask_us(const struct search_query *q, struct buf *rows)
{
	struct search_result r;

	CHECK_INT(ask(q, &r).code, 0);
	for (const struct search_hit *h = r.hits; h < r.hits + r.nhits; h++) {
		if (h->text == NULL || h->text->group == SEARCH_GROUP_STRING)
			buf_append_slice(rows, h->key);
		if (h->text != NULL)
			buf_printf(rows, " %.0f", h->score);
		if (h->text != NULL && q->sum.data != NULL) {
			char sum[32];

			snprintf(sum, sizeof(sum), "%.*se2",
				 (int)h->text->value.len, h->text->value.data);
			buf_printf(rows, " %.17g %d %d", strtod(sum, NULL),
				   (int)h->text->summed, (int)h->text->skipped);
		}
		buf_append_char(rows, '\n');
	}
	buf_printf(rows, "%u\n", (unsigned)r.total);
}

static void compare(void)
{
	struct buf ours = {0}, theirs = {0};
	struct both b;

	make_query(&b);
	ask_sqlite(&b, &theirs);
	ask_us(&b.query, &ours);
	if (!slice_eq(buf_slice(&ours), buf_slice(&theirs)))
		test_fail(__FILE__, __LINE__,
			  "the results differ: sort '%s', %s", b.sort,
			  b.from.data);
	for (unsigned i = 0; i < 3; i++)
		buf_release(&b.conditions[i]);
	buf_release(&b.from);
	buf_release(&ours);
	buf_release(&theirs);
}

static void filters_agree_with_sqlite(void)
{
	for (unsigned n = 1; n <= 4; n++) {
		seed = n;
		begin_with(
			&(struct search_options){.backlog = n % 2 ? 0 : 8192});
		CHECK_INT(sqlite3_open(":memory:", &db), SQLITE_OK);
		CHECK_INT(sqlite3_exec(db, "CREATE TABLE t(k PRIMARY KEY, doc)",
				       NULL, NULL, NULL),
			  SQLITE_OK);
		for (unsigned i = 0; i < DOCS; i++)
			change(i);
		(void)find("w1"); /* an index without values comes first */
		for (unsigned round = 0; round < 4; round++) {
			for (unsigned i = 0; i < QUERIES; i++)
				compare();
			for (unsigned i = 0; i < DOCS / 4; i++)
				change(below(DOCS));
			CHECK_INT(store_sync(s), 0);
			if (round == 1)
				reopen();
			else
				CHECK_INT(store_maintain(s), 0);
		}
		sqlite3_close(db);
		end();
	}
}

TEST_MAIN(T_FULL(filters_agree_with_sqlite))
