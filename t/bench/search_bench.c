/*
 * search_bench.c - how fast texts are indexed and found, in this process, by us
 * and by SQLite's FTS5.
 *
 *	search_bench FILE [copies [queries]]
 *
 * FILE has lines of a key, a text, the words that it explains, and the key of a
 * text that means about the same, with tabs between them. With copies, it is
 * stored so many times, under other keys. The queries are pairs of words that
 * stand in the same text, drawn at random. FTS5 gets the keys as an unindexed
 * column, for it is to return them, too. To the file `queries` goes what
 * LuceneBench.java asks.
 */
#include "search/text/words.h"

#include "search_bench.h"

#include <unistd.h>

#define QUERIES 2000u
#define ROUNDS 5u
#define BATCH 1000u
#define SAMPLE 1000u

struct line {
	struct slice key, text;
	struct slice words;   /* that the text explains; or empty */
	struct slice general; /* key of a text that means about the same */
};

static struct line *lines;
static size_t nlines;
static char queries[QUERIES][160];

static void report(const char *engine_name, const char *what, double value,
		   const char *unit)
{
	printf("%-6s %-34s %10.1f %s\n", engine_name, what, value, unit);
	fflush(stdout);
}

/* ---- the texts and the queries ---- */

static struct slice next_field(char **line)
{
	char *field = strsep(line, "\t\n");

	return slice_str(field != NULL ? field : "");
}

static void add_line(char *line, unsigned copy)
{
	struct line l = {.key = next_field(&line)};
	char *key;
	int n = asprintf(&key, copy != 0 ? "%.*s.%u" : "%.*s", (int)l.key.len,
			 l.key.data, copy);

	if ((nlines & (nlines - 1)) == 0)
		lines = reallocarray(lines, nlines ? 2 * nlines : 1,
				     sizeof(*lines));
	if (n < 0 || lines == NULL)
		die("out of memory");
	l.key = slice_of(key, (size_t)n);
	l.text = next_field(&line);
	l.words = next_field(&line);
	l.general = next_field(&line);
	lines[nlines++] = l;
}

static void read_lines(const char *path, unsigned copies)
{
	FILE *f = fopen(path, "r");
	size_t cap = 0;
	char *line = NULL;

	if (f == NULL)
		die(path);
	while (getline(&line, &cap, f) > 0)
		for (unsigned i = 0; i < copies; i++)
			add_line(strdup(line), i);
	free(line);
	fclose(f);
}

static void draw_queries(void)
{
	for (unsigned i = 0; i < QUERIES; i++) {
		struct slice text = lines[(size_t)rand() % nlines].text;
		unsigned n = 0, first, second;
		size_t len = 0;
		struct words w;

		for (words_begin(&w, text, NULL); words_next(&w);)
			n++;
		if (n < 2) {
			i--;
			continue;
		}
		first = (unsigned)rand() % n;
		second = (first + 1 + (unsigned)rand() % (n - 1)) % n;
		n = 0;
		for (words_begin(&w, text, NULL); words_next(&w); n++)
			if (n == first || n == second)
				len += (size_t)snprintf(
					queries[i] + len,
					sizeof(queries[i]) - len, "%s%.*s",
					len != 0 ? " " : "", (int)w.word.len,
					w.word.data);
	}
}

/* ---- ours ---- */

static void load(void)
{
	double began = seconds();

	for (size_t i = 0; i < nlines; i += BATCH) {
		struct change c[BATCH];
		struct request req = {.op = OP_BULK_SET, .changes = c};
		struct reply reply;

		for (; req.nchanges < BATCH && i + req.nchanges < nlines;
		     req.nchanges++)
			c[req.nchanges] = (struct change){
				.key = lines[i + req.nchanges].key,
				.value = lines[i + req.nchanges].text,
			};
		store_execute(s, &req, &reply);
		if (reply.code != 0)
			die("cannot write");
	}
	if (store_sync(s) != 0)
		die("cannot sync");
	report("kv", "texts stored", (double)nlines / (seconds() - began) / 1e3,
	       "k/s");
}

/* Copies the keys, as whoever asked would. */
static uint64_t ask(const char *words, uint64_t limit, enum search_kind kind)
{
	struct search_result r = search(&(struct search_query){
		.text = slice_str(words),
		.limit = limit,
		.kind = kind,
	});
	static char keys[1u << 16];
	size_t len = 0;

	for (size_t i = 0; i < r.nhits; i++) {
		struct slice key = r.hits[i].key;

		if (len + key.len > sizeof(keys))
			len = 0;
		memcpy(keys + len, key.data, key.len);
		len += key.len;
	}
	return r.nhits;
}

/* Of each query its words, how many texts it finds, and the sum of the hashes
 * of their keys. */
static void write_queries(const char *path)
{
	FILE *f = fopen(path, "w");

	if (f == NULL)
		die(path);
	for (unsigned i = 0; i < QUERIES; i++) {
		struct search_result r = search(&(struct search_query){
			.text = slice_str(queries[i]),
			.limit = UINT64_MAX,
		});
		uint32_t sum = 0;

		for (size_t j = 0; j < r.nhits; j++) {
			uint32_t hash = 0;

			for (size_t k = 0; k < r.hits[j].key.len; k++)
				hash = 31 * hash +
				       (unsigned char)r.hits[j].key.data[k];
			sum += hash;
		}
		fprintf(f, "%s\t%zu\t%u\n", queries[i], r.nhits, sum);
	}
	if (fclose(f) != 0)
		die(path);
}

static double ask_all(uint64_t limit, const char *format, uint64_t *hits)
{
	double began = 0;

	for (unsigned round = 0; round <= ROUNDS; round++) {
		if (round == 1) /* the first one is to warm up */
			began = seconds();
		*hits = 0;
		for (unsigned i = 0; i < QUERIES; i++) {
			char query[200];

			snprintf(query, sizeof(query), format, queries[i]);
			*hits += ask(query, limit, SEARCH_WORDS);
		}
	}
	return (seconds() - began) / ROUNDS / QUERIES * 1e6;
}

static double ask_similar(void)
{
	double began = seconds();

	for (unsigned i = 0; i < 100; i++)
		(void)ask(queries[i], 10, SEARCH_SIMILAR);
	return (seconds() - began) / 100 * 1e3;
}

static void measure_ours(void)
{
	struct search_stats stats;
	double began = seconds();
	uint64_t hits;

	(void)ask("warm", 10, SEARCH_WORDS);
	report("kv", "texts indexed",
	       (double)nlines / (seconds() - began) / 1e3, "k/s");
	/* A server merges the index of a store that is only searched. */
	for (unsigned i = 0; i < 100; i++)
		(void)ask("warm", 10, SEARCH_WORDS);
	if (store_maintain(s) != 0)
		die("cannot merge the index");
	search_stats(engine, &stats);
	report("kv", "index in memory", (double)stats.memory / 1e6, "MB");
	report("kv", "index on disk", (double)stats.disk / 1e6, "MB");
	report("kv", "parts of the index", (double)stats.parts, "");
	report("kv", "AND, all hits", ask_all(UINT64_MAX, "%s", &hits), "us");
	report("kv", "AND, hits a query", (double)hits / QUERIES, "");
	report("kv", "AND, only counted", ask_all(0, "%s", &hits), "us");
	report("kv", "AND, top 10", ask_all(10, "%s", &hits), "us");
	report("kv", "phrase, top 10", ask_all(10, "\"%s\"", &hits), "us");
	report("kv", "similar, top 10", ask_similar(), "ms");
}

/* How often the right text is among the ten best, of SAMPLE random ones: that
 * of the words, or the more general one of a text. */
static double recall(enum search_kind kind, bool general)
{
	unsigned found = 0, asked = 0;

	while (asked < SAMPLE) {
		const struct line *l = &lines[(size_t)rand() % nlines];
		struct slice right = general ? l->general : l->key;
		struct search_result r;
		size_t rank = 0;

		if (right.len == 0 || l->words.len == 0)
			continue;
		asked++;
		r = search(&(struct search_query){
			.kind = kind,
			.text = general ? l->text : l->words,
			.any = true,
			.limit = 11,
		});
		for (size_t i = 0; i < r.nhits && rank < 10; i++) {
			/* The text that was asked with does not count. */
			rank += !general || !slice_eq(r.hits[i].key, l->key);
			if (slice_eq(r.hits[i].key, right)) {
				found++;
				break;
			}
		}
	}
	return (double)found / SAMPLE;
}

static void measure_quality(void)
{
	static const char *const names[] = {"words", "similar", "both"};

	for (int kind = SEARCH_WORDS; kind <= SEARCH_BOTH; kind++)
		printf("recall@10 by %-8s the more general text %.3f, the text "
		       "of some words %.3f\n",
		       names[kind], recall((enum search_kind)kind, true),
		       recall((enum search_kind)kind, false));
}

/* The next owner finds the index as it was. */
static void measure_reopening(void)
{
	double began = seconds();

	close_store();
	report("kv", "closed, the index written", (seconds() - began) * 1e3,
	       "ms");
	began = seconds();
	open_store();
	report("kv", "opened", (seconds() - began) * 1e3, "ms");
	began = seconds();
	(void)ask("warm", 10, SEARCH_WORDS);
	report("kv", "first search", (seconds() - began) * 1e3, "ms");
	close_store();
}

/* ---- FTS5 ---- */

static double ask_fts5(const char *statement)
{
	sqlite3_stmt *select;
	double began = seconds();

	if (sqlite3_prepare_v2(db, statement, -1, &select, NULL) != SQLITE_OK)
		die(sqlite3_errmsg(db));
	for (unsigned i = 0; i < QUERIES; i++) {
		sqlite3_bind_text(select, 1, queries[i], -1, SQLITE_STATIC);
		while (sqlite3_step(select) == SQLITE_ROW)
			(void)sqlite3_column_text(select, 0);
		sqlite3_reset(select);
	}
	sqlite3_finalize(select);
	return (seconds() - began) / QUERIES * 1e6;
}

static void measure_fts5(void)
{
	double began = seconds();
	sqlite3_stmt *insert;

	if (sqlite3_open(":memory:", &db) != SQLITE_OK)
		die("cannot open SQLite");
	sql("CREATE VIRTUAL TABLE t USING fts5(key UNINDEXED, x); BEGIN");
	(void)sqlite3_prepare_v2(db, "INSERT INTO t VALUES(?, ?)", -1, &insert,
				 NULL);
	for (size_t i = 0; i < nlines; i++) {
		sqlite3_bind_text(insert, 1, lines[i].key.data,
				  (int)lines[i].key.len, SQLITE_STATIC);
		sqlite3_bind_text(insert, 2, lines[i].text.data,
				  (int)lines[i].text.len, SQLITE_STATIC);
		sqlite3_step(insert);
		sqlite3_reset(insert);
	}
	sqlite3_finalize(insert);
	sql("COMMIT");
	report("fts5", "texts indexed",
	       (double)nlines / (seconds() - began) / 1e3, "k/s");
	report("fts5", "AND, all hits",
	       ask_fts5("SELECT key FROM t WHERE t MATCH ?"), "us");
	report("fts5", "AND, top 10",
	       ask_fts5("SELECT key FROM t WHERE t MATCH ? ORDER BY rank "
			"LIMIT 10"),
	       "us");
	sqlite3_close(db);
}

int main(int argc, char **argv)
{
	static char template[] = "/tmp/search_bench.XXXXXX";
	char command[64];

	if (argc < 2) {
		fprintf(stderr,
			"usage: search_bench FILE [copies [queries]]\n");
		return 2;
	}
	read_lines(argv[1],
		   argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 1);
	draw_queries();
	dir = mkdtemp(template);
	if (dir == NULL)
		die("cannot make a directory");
	open_store();
	load();
	measure_ours();
	if (argc > 3)
		write_queries(argv[3]);
	if (lines[0].words.len != 0)
		measure_quality();
	measure_reopening();
	snprintf(command, sizeof(command), "rm -rf %s", dir);
	(void)!system(command);
	if (getenv("ONLY_KV") == NULL)
		measure_fts5();
	return 0;
}
