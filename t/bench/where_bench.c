/*
 * where_bench.c - filters over JSON orders, beside SQLite's json_extract().
 *
 *	where_bench DIR [RECORDS]
 *
 * Both run in this thread and return every key. SQLite has its table in memory,
 * first without an index and then with one for each query. Times are CPU time.
 * Then vector searches with filters: synthetic clusters, against an exact scan.
 */
#include "search_bench.h"

#include "base/random.h"
#include "txn/vector.h"

#include <math.h>
#include <stdcountof.h>

#define BATCH 1000u
#define RECORD_MAX 320u

#define DIMS 128u
#define CLUSTER 200u /* vectors, on average */
#define VECTOR_QUERIES 50u
#define TOP 10u

static unsigned records = 1000000;
static uint64_t random_state = 1;

static unsigned below(unsigned n)
{
	return (unsigned)random_below(&random_state, n);
}

/* ---- loading ---- */

static void write_order(unsigned i, char text[RECORD_MAX])
{
	static const char *const statuses[] = {"paid", "paid", "open",
					       "shipped"};
	unsigned total = below(100000), day = below(336), city = below(100);
	unsigned customer = below(records / 10), status = below(4);

	snprintf(text, RECORD_MAX,
		 "{\"id\":%u,\"customer\":{\"name\":\"Customer %u\",\"email\":"
		 "\"c%u@example.com\"},\"city\":\"City %u\",\"status\":\"%s\","
		 "\"total\":%u.%02u,\"date\":\"2026-%02u-%02u\",\"tags\":[\"t%"
		 "u\","
		 "\"t%u\"],\"note\":\"leave the parcel at door %u\"}",
		 i, customer, customer, city, statuses[status], total / 100,
		 total % 100, 1 + day / 28, 1 + day % 28, i % 7, i % 50,
		 i % 90);
}

/* Each path is equal to 0 in one of that many records. */
static void write_labels(unsigned i, char text[RECORD_MAX])
{
	snprintf(text, RECORD_MAX, "{\"m2\":%u,\"m100\":%u,\"m10000\":%u}",
		 i % 2, i % 100, i % 10000);
}

static void load(void (*write)(unsigned i, char *text), sqlite3_stmt *insert,
		 const float *vectors)
{
	static char keys[BATCH][24], texts[BATCH][RECORD_MAX];
	static char bytes[BATCH][VECTOR_BYTES_MAX];
	static struct change changes[BATCH];
	struct request req = {.op = OP_BULK_SET, .changes = changes};
	struct reply reply;

	for (unsigned i = 0; i < records; i++) {
		size_t n = req.nchanges++;

		snprintf(keys[n], sizeof(*keys), "order:%u", i);
		write(i, texts[n]);
		changes[n] = (struct change){.key = slice_str(keys[n]),
					     .value = slice_str(texts[n])};
		if (vectors != NULL &&
		    vector_from_floats(vectors + (size_t)i * DIMS, DIMS,
				       bytes[n], &changes[n].vector) != 0)
			die("cannot encode a vector");
		if (insert != NULL) {
			sqlite3_bind_text(insert, 1, keys[n], -1,
					  SQLITE_STATIC);
			sqlite3_bind_text(insert, 2, texts[n], -1,
					  SQLITE_STATIC);
			sqlite3_step(insert);
			sqlite3_reset(insert);
		}
		if (req.nchanges < BATCH && i + 1 < records)
			continue;
		store_execute(s, &req, &reply);
		if (reply.code != 0 || store_sync(s) != 0)
			die("cannot write");
		req.nchanges = 0;
	}
}

/* A server merges the index of a store that is only searched. */
static void build_index(const char *what, struct search_query query)
{
	double began = seconds();
	struct search_stats stats;

	for (unsigned i = 0; i < 100; i++)
		(void)search(&query);
	if (store_maintain(s) != 0)
		die("cannot merge the index");
	search_stats(engine, &stats);
	printf("index %s: %.1f s, %u parts, %.0f MB\n", what, seconds() - began,
	       (unsigned)stats.parts,
	       (double)(stats.disk + stats.memory) / 1e6);
}

/* ---- filters ---- */

struct row {
	const char *name;
	const char *where[2], *sort, *count_by;
	uint64_t limit;
	const char *select, *index;
};

#define AT(path) "json_extract(doc, '$." path "')"
#define KEYS "SELECT key FROM t WHERE "

static const struct row rows[] = {
	{"one id",
	 {"id=77777"},
	 .select = KEYS AT("id") " = 77777",
	 .index = AT("id")},
	{"one customer",
	 {"customer.email=c777@example.com"},
	 .select = KEYS AT("customer.email") " = 'c777@example.com'",
	 .index = AT("customer.email")},
	{"a city",
	 {"city=City 7"},
	 .select = KEYS AT("city") " = 'City 7'",
	 .index = AT("city")},
	{"totals, narrow",
	 {"total>=500", "total<501"},
	 .select = KEYS AT("total") " >= 500 AND " AT("total") " < 501",
	 .index = AT("total")},
	{"totals, wide",
	 {"total>900"},
	 .select = KEYS AT("total") " > 900",
	 .index = AT("total")},
	{"a month",
	 {"date>=2026-03", "date<2026-04"},
	 .select =
		 KEYS AT("date") " >= '2026-03' AND " AT("date") " < '2026-04'",
	 .index = AT("date")},
	{"a city and totals",
	 {"city=City 7", "total>100"},
	 .select = KEYS AT("city") " = 'City 7' AND " AT("total") " > 100",
	 .index = AT("city") ", " AT("total")},
	{"top 10 of a status",
	 {"status=paid"},
	 "-total",
	 .limit = 10,
	 .select = KEYS AT("status") " = 'paid' ORDER BY " AT(
		 "total") " DESC LIMIT 10",
	 .index = AT("status") ", " AT("total")},
	{"count by status", .count_by = "status",
	 .select = "SELECT " AT("status") ", count(*) FROM t GROUP BY 1",
	 .index = AT("status")},
};

static struct slice optional(const char *text)
{
	return text != NULL ? slice_str(text) : slice_of(NULL, 0);
}

static size_t run_ours(const struct row *row)
{
	struct slice where[] = {optional(row->where[0]),
				optional(row->where[1])};

	return search(&(struct search_query){
			      .where = where,
			      .nwhere = (size_t)(row->where[0] != NULL) +
					(row->where[1] != NULL),
			      .sort = optional(row->sort),
			      .count_by = optional(row->count_by),
			      .limit =
				      row->limit != 0 ? row->limit : UINT64_MAX,
		      })
		.nhits;
}

static sqlite3_stmt *statement;

static size_t run_theirs(const struct row *row)
{
	size_t n = 0;

	(void)row;
	while (sqlite3_step(statement) == SQLITE_ROW)
		n += sqlite3_column_text(statement, 0) != NULL;
	sqlite3_reset(statement);
	return n;
}

/* Microseconds, of the last of doubling rounds. */
static double measure(size_t (*run)(const struct row *row),
		      const struct row *row, size_t hits)
{
	for (unsigned n = 1;; n *= 2) {
		double began = seconds();

		for (unsigned i = 0; i < n; i++)
			if (run(row) != hits)
				die("the results differ");
		if (seconds() - began > 0.2)
			return (seconds() - began) / n * 1e6;
	}
}

static double measure_sqlite(const struct row *row, size_t hits)
{
	double us;

	if (sqlite3_prepare_v2(db, row->select, -1, &statement, NULL) !=
	    SQLITE_OK)
		die(sqlite3_errmsg(db));
	us = measure(run_theirs, row, hits);
	sqlite3_finalize(statement);
	return us;
}

static void compare(const struct row *row)
{
	size_t hits = run_ours(row);
	/* One round may include the one-time copying of a busy index. */
	double ours = fmin(measure(run_ours, row, hits),
			   measure(run_ours, row, hits));
	double scan = measure_sqlite(row, hits), indexed;
	char create[256];

	snprintf(create, sizeof(create), "CREATE INDEX i ON t(%s)", row->index);
	sql(create);
	indexed = measure_sqlite(row, hits);
	sql("DROP INDEX i");
	printf("%-20s %7zu %9.1f %9.0f %9.1f %9.0f %7.2f\n", row->name, hits,
	       ours, scan, indexed, scan / ours, ours / indexed);
	fflush(stdout);
}

static void measure_filters(void)
{
	struct slice any = slice_str("id=0");
	sqlite3_stmt *insert;

	if (sqlite3_open(":memory:", &db) != SQLITE_OK)
		die("cannot open SQLite");
	sql("CREATE TABLE t(key TEXT, doc TEXT); BEGIN");
	(void)sqlite3_prepare_v2(db, "INSERT INTO t VALUES(?, ?)", -1, &insert,
				 NULL);
	load(write_order, insert, NULL);
	sqlite3_finalize(insert);
	sql("COMMIT");
	build_index("for words", (struct search_query){.text = slice_str("x")});
	build_index("for filters too",
		    (struct search_query){.text = slice_str("x"),
					  .where = &any,
					  .nwhere = 1});
	printf("%-20s %7s %9s %9s %9s %9s %7s\n", "us", "hits", "kv", "scan",
	       "index", "scan/kv", "kv/index");
	for (size_t i = 0; i < countof(rows); i++)
		compare(&rows[i]);
	puts("bars, for equality and range: scan/kv >= 30, kv/index <= 2");
	sqlite3_close(db);
}

/* ---- vectors ---- */

/* Unit vectors: the records', then the queries'. */
static float *make_vectors(void)
{
	size_t n = (size_t)records + VECTOR_QUERIES;
	float *all = calloc(n, DIMS * sizeof(*all));

	for (size_t i = 0; all != NULL && i < n; i++) {
		uint64_t centre = (uint64_t)below(records / CLUSTER + 1) << 32;
		float *v = all + i * DIMS, square = 0;

		for (unsigned j = 0; j < DIMS; j++) {
			v[j] = (float)(random_below(&centre, 2001) +
				       below(2001)) -
			       2000;
			square += v[j] * v[j];
		}
		for (unsigned j = 0; j < DIMS; j++)
			v[j] /= sqrtf(square);
	}
	if (all == NULL)
		die("out of memory");
	return all;
}

/* How many of the hits are as near as the TOPth of the records that pass. */
static unsigned count_right(const float *vectors, const float *query,
			    unsigned modulus, unsigned passing,
			    struct search_result r)
{
	float best[TOP + 1];
	unsigned right = 0;

	for (unsigned i = 0; i < TOP; i++)
		best[i] = -1;
	for (size_t i = 0; i < records; i++) {
		unsigned at = TOP;
		float dot = 0;

		if (i % modulus >= passing)
			continue;
		for (unsigned j = 0; j < DIMS; j++)
			dot += query[j] * vectors[i * DIMS + j];
		for (; at > 0 && best[at - 1] < dot; at--)
			best[at] = best[at - 1];
		best[at] = dot;
	}
	for (size_t i = 0; i < r.nhits; i++)
		right += r.hits[i].score >= best[TOP - 1] - 1e-6;
	return right;
}

static void measure_near(const float *vectors, const char *condition,
			 unsigned modulus, unsigned passing)
{
	struct slice where = optional(condition);
	struct search_query q = {.kind = SEARCH_SIMILAR,
				 .where = &where,
				 .nwhere = condition != NULL,
				 .limit = TOP};
	char bytes[VECTOR_BYTES_MAX];
	unsigned right = 0;
	double began = 0;

	for (unsigned i = 0; i < 5 * VECTOR_QUERIES; i++) {
		const float *query =
			vectors + ((size_t)records + i % VECTOR_QUERIES) * DIMS;
		struct search_result r;

		if (i == VECTOR_QUERIES)
			began = seconds();
		if (vector_from_floats(query, DIMS, bytes, &q.near) != 0)
			die("cannot encode a vector");
		r = search(&q);
		if (i < VECTOR_QUERIES)
			right += count_right(vectors, query, modulus, passing,
					     r);
	}
	printf("%-20s %6.2f%% %9.3f %9.2f\n",
	       condition != NULL ? condition : "none",
	       100.0 * passing / modulus, (double)right / TOP / VECTOR_QUERIES,
	       (seconds() - began) / (4 * VECTOR_QUERIES) * 1e3);
	fflush(stdout);
}

static void measure_vectors(void)
{
	struct slice any = slice_str("m10000=0");
	float *vectors = make_vectors();

	load(write_labels, NULL, vectors);
	build_index("with vectors",
		    (struct search_query){.text = slice_str("x"),
					  .where = &any,
					  .nwhere = 1});
	printf("%-20s %7s %9s %9s\n", "filter", "passes", "recall@10", "ms");
	measure_near(vectors, NULL, 1, 1);
	measure_near(vectors, "m2=0", 2, 1);
	measure_near(vectors, "m100<50", 100, 50);
	measure_near(vectors, "m100=0", 100, 1);
	measure_near(vectors, "m10000<100", 10000, 100);
	measure_near(vectors, "m10000=0", 10000, 1);
	puts("bars: recall >= 0.98, and no slower than without a filter");
	free(vectors);
}

static void in_store(const char *parent, const char *name, void (*run)(void))
{
	static char path[4096];

	snprintf(path, sizeof(path), "%s/%s", parent, name);
	dir = path;
	open_store();
	run();
	close_store();
}

int main(int argc, char **argv)
{
	if (argc > 2)
		records = (unsigned)strtoul(argv[2], NULL, 10);
	if (argc < 2 || records < BATCH) {
		fprintf(stderr, "usage: where_bench DIR [RECORDS]\n");
		return 2;
	}
	in_store(argv[1], "orders", measure_filters);
	in_store(argv[1], "vectors", measure_vectors);
	return 0;
}
