/*
 * search_fts_test.c - the same texts and queries for SQLite's FTS5 and for us:
 * the same documents must be found. The BM25 scores are the same but for the
 * idf, which FTS5 clamps.
 */
#include "check/simfs/simfs.h"
#include "search/search.h"
#include "search_ask.h"
#include "test.h"

#include <math.h>
#include <sqlite3.h>
#include <stdlib.h>

#define TEXTS 5000
#define WORDS 600
#define QUERIES 200

static struct simfs *sim;
static struct secondary *engine;
static sqlite3 *db;

/* Some words are in every second text, many in one or two. */
static const char *random_word(void)
{
	static char word[16];
	double u = (rand() + 1.0) / (RAND_MAX + 2.0);
	int n = (int)(WORDS * pow(u, 4));

	snprintf(word, sizeof(word), "%c%c%d", 'a' + n % 7, 'a' + n % 11, n);
	return word;
}

static void fill(void)
{
	sqlite3_stmt *insert;

	CHECK_INT(sqlite3_prepare_v2(db, "INSERT INTO t(rowid, x) VALUES(?, ?)",
				     -1, &insert, NULL),
		  SQLITE_OK);
	for (int i = 1; i <= TEXTS; i++) {
		char key[16], text[1024] = "";
		size_t len = 0;

		for (int n = 1 + rand() % 40; n > 0; n--)
			len += (size_t)snprintf(text + len, sizeof(text) - len,
						"%s%s", random_word(),
						rand() % 9 ? " " : ", ");
		snprintf(key, sizeof(key), "%d", i);
		CHECK_INT(set(key, text), 0);
		sqlite3_bind_int(insert, 1, i);
		sqlite3_bind_text(insert, 2, text, -1, SQLITE_TRANSIENT);
		CHECK_INT(sqlite3_step(insert), SQLITE_DONE);
		sqlite3_reset(insert);
	}
	sqlite3_finalize(insert);
}

static void begin(void)
{
	static const struct search_options none;
	struct store_options o = {.create = true};

	srand(7);
	sim = simfs_new(64 << 20);
	CHECK(sim != NULL);
	CHECK_INT(search_new(&engine, &none), 0);
	o.fs = simfs_fs(sim);
	o.secondary = engine;
	CHECK_INT(store_open(&s, "/db", &o), 0);
	CHECK_INT(sqlite3_open(":memory:", &db), SQLITE_OK);
	CHECK_INT(sqlite3_exec(db, "CREATE VIRTUAL TABLE t USING fts5(x)", NULL,
			       NULL, NULL),
		  SQLITE_OK);
	fill();
}

static void end(void)
{
	sqlite3_close(db);
	CHECK_INT(store_close(s), 0);
	search_free(engine);
	simfs_free(sim);
}

/* Fills in FTS5's scores, and returns how many texts match. */
static size_t ask_fts5(const char *query, double scores[TEXTS + 1])
{
	sqlite3_stmt *select;
	size_t n = 0;

	memset(scores, 0, (TEXTS + 1) * sizeof(*scores));
	CHECK_INT(sqlite3_prepare_v2(db,
				     "SELECT rowid, -bm25(t) FROM t WHERE t "
				     "MATCH ?",
				     -1, &select, NULL),
		  SQLITE_OK);
	sqlite3_bind_text(select, 1, query, -1, SQLITE_TRANSIENT);
	for (; sqlite3_step(select) == SQLITE_ROW; n++)
		scores[sqlite3_column_int(select, 0)] =
			sqlite3_column_double(select, 1);
	sqlite3_finalize(select);
	return n;
}

static void add_scores(const char *phrase, double sums[TEXTS + 1])
{
	static double scores[TEXTS + 1];
	double n = (double)ask_fts5(phrase, scores);
	double theirs = log((TEXTS - n + 0.5) / (n + 0.5));
	double ours = log((TEXTS + 1) / (n + 0.5));

	for (int i = 1; i <= TEXTS; i++)
		sums[i] += scores[i] * ours / (theirs > 0 ? theirs : 1e-6);
}

/* The scores must be those of the two phrases, which may be NULL. */
static void compare(const char *query, const char *first, const char *second)
{
	struct search_query q = {.text = slice_str(query), .limit = TEXTS};
	static double matches[TEXTS + 1], sums[TEXTS + 1];
	size_t n = ask_fts5(query, matches);
	struct search_result r;

	memset(sums, 0, sizeof(sums));
	if (first != NULL)
		add_scores(first, sums);
	if (second != NULL)
		add_scores(second, sums);
	CHECK_INT(ask(&q, &r).code, 0);
	for (size_t i = 0; i < r.nhits; i++) {
		double score = r.hits[i].score;
		char key[16];
		long row;

		snprintf(key, sizeof(key), "%.*s", (int)r.hits[i].key.len,
			 r.hits[i].key.data);
		row = strtol(key, NULL, 10);
		CHECK(i == 0 || score <= r.hits[i - 1].score);
		if (matches[row] == 0 ||
		    (first != NULL && fabs(score - sums[row]) > 1e-6 * score))
			test_fail(__FILE__, __LINE__,
				  "%s: text %ld has %g, not %g", query, row,
				  score, sums[row]);
	}
	if (r.nhits != n)
		test_fail(__FILE__, __LINE__, "%s finds %zu, not %zu", query,
			  r.nhits, n);
}

static void the_same_is_found_as_by_fts5(void)
{
	begin();
	for (int i = 0; i < QUERIES; i++) {
		char a[16], b[16], prefix[16], query[64];

		snprintf(a, sizeof(a), "%s", random_word());
		snprintf(b, sizeof(b), "%s", random_word());
		snprintf(prefix, sizeof(prefix), "%.*s*", 1 + i % 3, a);
		snprintf(query, sizeof(query), "%s %s", a, b);
		compare(query, a, b);
		snprintf(query, sizeof(query), "%s OR %s", a, b);
		compare(query, a, b);
		snprintf(query, sizeof(query), "%s NOT %s", a, b);
		compare(query, a, NULL);
		snprintf(query, sizeof(query), "\"%s %s\"", a, b);
		compare(query, query, NULL);
		snprintf(query, sizeof(query), "%s %s", prefix, b);
		compare(query, prefix, b);
		snprintf(query, sizeof(query),
			 "(%.2s* OR ab* AND ba12) AND aa0", a);
		compare(query, NULL, NULL);
	}
	end();
}

TEST_MAIN(T_FULL(the_same_is_found_as_by_fts5))
