/*
 * kv-bench_parts.h - the commands of kv-bench: each prints to `out` and on
 * standard error and returns 0 or a KV_E... that decides the exit status.
 */
#ifndef CMD_KV_BENCH_PARTS_H
#define CMD_KV_BENCH_PARTS_H

#include "bench/report.h"
#include "cli/out.h"
#include "cluster/kill_server.h"

#define BENCH_LIST_MAX 32

struct bench_list {
	uint64_t items[BENCH_LIST_MAX];
	size_t n;
};

enum bench_format { BENCH_TEXT, BENCH_JSON, BENCH_CSV, BENCH_HDR };

struct bench {
	int (*command)(struct bench *b, struct out *out);
	struct kv_options where;
	struct kill_server server; /* of our own, if pid is not 0 */
	bool temporary;		   /* it runs under workdir_run() */
	struct target target;
	struct values values;
	struct load_plan plan; /* one step of it, as the options say */
	struct bench_list clients, rates, sizes;
	uint64_t runs, writes;
	bool no_fill;
	enum bench_format format;
	const char *svg;   /* a file; NULL: none */
	bool service_time; /* the picture has it, too */
};

/* These return 0 or KV_E... with err_text(). */
int bench_check_plot(void);
int bench_plot(const char *path, const struct report *report);

/* The commands. */
int bench_tour(struct bench *b, struct out *out);
int bench_load(struct bench *b, struct out *out);
int bench_throughput(struct bench *b, struct out *out);

/* Between these two, a signal makes the command end early and remove its keys.
 * The second warns of that, and dies of a SIGHUP or SIGPIPE. */
void bench_catch_interrupt(struct bench *b);
void bench_report_interrupt(void);

#endif
