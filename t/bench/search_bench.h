/*
 * search_bench.h - a store and an SQLite database in this process, for
 * search_bench.c and where_bench.c.
 */
#ifndef BENCH_SEARCH_BENCH_H
#define BENCH_SEARCH_BENCH_H

#include "base/err.h"
#include "exec/exec.h"
#include "search/search.h"
#include "txn/txn.h"

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static const char *dir;
static struct store *s;
static struct secondary *engine;
static sqlite3 *db;

static inline void die(const char *what)
{
	fprintf(stderr, "search_bench: %s: %s\n", what, err_text());
	exit(1);
}

/* Of this thread's processor time: others may use the machine, too. */
static inline double seconds(void)
{
	struct timespec t;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static inline void open_store(void)
{
	const char *dims = getenv("DIMS");
	struct search_options so = {
		.dims = dims != NULL ? (unsigned)strtoul(dims, NULL, 10) : 0,
	};
	struct store_options o = {.create = true};

	if (search_new(&engine, &so) != 0)
		die("cannot make an engine");
	o.secondary = engine;
	if (store_open(&s, dir, &o) != 0)
		die("cannot open a store");
}

static inline void close_store(void)
{
	if (store_close(s) != 0)
		die("cannot close the store");
	search_free(engine);
}

struct search_call {
	struct txn_call call;
	struct search_query query;
	struct search_result result;
};

static inline int run_search(struct txn_call *call, struct txn *t,
			     struct buf *out)
{
	struct search_call *c = (struct search_call *)call;

	(void)out;
	return txn_search(t, &c->query, &c->result);
}

static inline struct search_result search(const struct search_query *query)
{
	struct buf out = {0};
	struct search_call c = {
		.call = {.run = run_search, .traits.reads_only = true},
		.query = *query,
	};
	struct request req = {.op = OP_COMMAND, .call = &c.call, .out = &out};
	struct reply reply;

	store_execute(s, &req, &reply);
	if (reply.code != 0)
		die("cannot search");
	return c.result;
}

static inline void sql(const char *text)
{
	if (sqlite3_exec(db, text, NULL, NULL, NULL) != SQLITE_OK) {
		fprintf(stderr, "search_bench: %s\n", sqlite3_errmsg(db));
		exit(1);
	}
}

#endif
