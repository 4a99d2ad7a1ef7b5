/*
 * kv-bench - measure how fast a server is.
 */
#include "cli/program.h"
#include "kv-bench_parts.h"

#include "base/err.h"
#include "base/parse.h"
#include "base/process.h"
#include "cli/options.h"
#include "cli/reaper.h"
#include "client/open.h"
#include "cluster/workdir.h"

#include <bsd/stdlib.h>
#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define USAGE                                                               \
	"usage: kv-bench [options]                run a short suite of "    \
	"workloads\n"                                                       \
	"       kv-bench load [options]           measure one workload in " \
	"detail\n"                                                          \
	"       kv-bench throughput --prepopulate N[,N...] [options]\n"     \
	"                                         measure writes against "  \
	"store size\n"                                                      \
	"\n"                                                                \
	"If no store is named, it loads the server at 127.0.0.1:65432.\n"   \
	"If none runs, or with no arguments, it starts a temporary one.\n"  \
	"\nExample:\n"                                                      \
	"  $ kv-bench load -d bench.kv --keys 1000 -n 500\n"

/* ---- options ---- */

/* What holds unless options say otherwise. */
static void bench_options_init(struct bench *b)
{
	*b = (struct bench){
		.values.size = 100,
		.plan = {.wire = &wire_resp,
			 .threads = 1,
			 .pipeline = 1,
			 .keys = 10000,
			 .batch = 10,
			 .warmup_ms = UINT64_MAX, /* the command decides */
			 .seed = arc4random()},
		.runs = 1,
		.writes = 5000,
	};
	(void)mix_parse(&b->plan.mix, "get:90,set:10");
}

/* "1,20,300"; each from min to max. */
static int parse_list(const char *what, const char *text, int64_t min,
		      int64_t max, struct bench_list *list)
{
	int r = 0;

	list->n = 0;
	for (const char *p = text; r == 0; p++) {
		size_t len = strcspn(p, ",");
		char item[24];

		if (list->n == BENCH_LIST_MAX)
			return err_set(KV_EUSAGE, "%s takes at most %d numbers",
				       what, BENCH_LIST_MAX);
		snprintf(item, sizeof(item), "%.*s", (int)len, p);
		r = parse_number(what, item, min, max, &list->items[list->n++]);
		p += len;
		if (*p == '\0')
			break;
	}
	return r;
}

static int take_protocol(void *b, const char *name)
{
	static const struct wire *const wires[] = {&wire_resp, &wire_json};

	for (size_t i = 0; i < 2; i++) {
		if (strcmp(name, wires[i]->name) == 0) {
			((struct bench *)b)->plan.wire = wires[i];
			return 0;
		}
	}
	return err_set(KV_EUSAGE,
		       "unknown protocol '%s': expected resp or json", name);
}

static int take_clients(void *b, const char *arg)
{
	return parse_list("--clients", arg, 1, LOAD_CLIENTS_MAX,
			  &((struct bench *)b)->clients);
}

static int take_rates(void *b, const char *arg)
{
	return parse_list("--rate", arg, 1, 1000000000,
			  &((struct bench *)b)->rates);
}

static int take_sizes(void *b, const char *arg)
{
	return parse_list("--prepopulate", arg, 0, 1000000000,
			  &((struct bench *)b)->sizes);
}

static int take_mix(void *b, const char *arg)
{
	return mix_parse(&((struct bench *)b)->plan.mix, arg);
}

static int take_dist(void *b, const char *arg)
{
	return bench_dist_parse(&((struct bench *)b)->plan.dist, arg);
}

static int take_workload(void *b, const char *arg)
{
	struct load_plan *plan = &((struct bench *)b)->plan;

	return mix_workload(&plan->mix, &plan->dist, arg);
}

static int take_json(void *b, const char *arg)
{
	(void)arg;
	((struct bench *)b)->format = BENCH_JSON;
	return 0;
}

static int take_csv(void *b, const char *arg)
{
	(void)arg;
	((struct bench *)b)->format = BENCH_CSV;
	return 0;
}

static int take_hdr(void *b, const char *arg)
{
	(void)arg;
	((struct bench *)b)->format = BENCH_HDR;
	return 0;
}

static void add_common_options(struct options *o, struct bench *b)
{
	struct load_plan *plan = &b->plan;
	const struct option_row rows[] = {
		{"protocol", 'p', "NAME",
		 "resp, or json (kv-serve only) (resp)", .take = take_protocol},
		{"clients", 'c', "N[,N...]",
		 "connections (load 50, throughput 1)", .take = take_clients,
		 .commands = "load throughput"},
		{"pipeline", 'P', "N", "requests in flight per connection (1)",
		 .small = &plan->pipeline, .min = 1, .max = LOAD_PIPELINE_MAX},
		{"threads", 'T', "N", "client threads (1)",
		 .small = &plan->threads, .min = 1, .max = LOAD_THREADS_MAX},
		{"keys", 0, "N", "size of the key space (10000)",
		 .number = &plan->keys, .min = 1, .max = 1000000000,
		 .commands = "load tour"},
		{"value-size", 0, "BYTES", "size of a value (100)",
		 .bytes = &b->values.size, .unit = OPTION_SIZE, .min = 1,
		 .max = KV_VALUE_MAX},
		{"duration", 0, "SECONDS",
		 "how long to measure (load 10, suite 1)",
		 .number = &plan->duration_ms, .unit = OPTION_SECONDS, .min = 1,
		 .commands = "load tour"},
		{"seed", 's', "N", "random seed, to repeat a run",
		 .number = &plan->seed},
		{"json", 'j', NULL, "print one JSON object", .take = take_json,
		 .commands = "load tour"},
		{"csv", 0, NULL, "print a row for each measurement",
		 .take = take_csv, .commands = "load tour"},
		{.help = "\nthroughput:"},
		{"prepopulate", 0, "LIST", "numbers of keys to preload",
		 .take = take_sizes, .commands = "throughput"},
		{"writes", 0, "N", "writes to measure at each size (5000)",
		 .number = &b->writes, .min = 1, .max = 1000000000,
		 .commands = "throughput"},
		{0},
	};

	options_add(o, rows, b);
}

static void add_load_options(struct options *o, struct bench *b)
{
	struct load_plan *plan = &b->plan;
	struct option_row rows[] = {
		{.help = "\nload:"},
		{"mix", 0, "OP:N[,...]",
		 "weights of get, set, insert, rmw, delete, bulk and scan "
		 "(get:90,set:10)",
		 .take = take_mix},
		{"dist", 0, "NAME", "uniform, zipf or latest (uniform)",
		 .take = take_dist},
		{"workload", 0, "NAME", "YCSB workload A, B, C, D or F",
		 .take = take_workload},
		{"batch", 0, "N", "keys per bulk write or delete (10)",
		 .small = &plan->batch, .min = 1, .max = LOAD_BATCH_MAX},
		{"rate", 0, "N[,N...]", "open loop: N requests per second",
		 .take = take_rates},
		{"requests", 'n', "N", "stop after N requests",
		 .number = &plan->requests, .min = 1},
		{"warmup", 0, "SECONDS", "unmeasured warm-up time (1)",
		 .number = &plan->warmup_ms, .unit = OPTION_SECONDS},
		{"runs", 0, "N", "measure N times (1)", .number = &b->runs,
		 .min = 1, .max = 1000},
		{"no-fill", 0, NULL, "do not preload the keys",
		 .given = &b->no_fill},
		{"verify", 0, NULL, "verify each value that is read",
		 .given = &plan->verify},
		{"hdr", 0, NULL, "print percentile tables", .take = take_hdr},
		{"svg", 0, "FILE", "plot latency and throughput",
		 .text = &b->svg, .selects = true},
		{"service-time", 0, NULL,
		 "also plot service time, measured from sending",
		 .given = &b->service_time},
		{.help = ""},
		{0},
	};

	for (struct option_row *row = rows; row->help != NULL; row++)
		row->commands = "load";
	options_add(o, rows, b);
}

/* ---- a server for the time of a run ---- */

static int start(struct bench *b)
{
	const char *dir =
		b->where.dir != NULL ? b->where.dir : getenv("KV_DIR");
	char *path = NULL, *log = NULL;
	int r = process_find_server(&path);

	if (r == 0 && mkdir(dir, 0777) != 0 && errno != EEXIST)
		r = err_sys(errno, "cannot create '%s'", dir);
	if (r == 0 && asprintf(&log, "%s/kv-serve.log", dir) < 0)
		r = err_set(KV_ENOMEM, "out of memory");
	if (r == 0)
		r = kill_server_start(&b->server, path, dir, 1, log);
	if (r == 0)
		r = kill_server_ready(&b->server);
	free(path);
	free(log);
	return r;
}

static bool is_set(const char *variable)
{
	const char *value = getenv(variable);

	return value != NULL && value[0] != '\0';
}

/* With options, a server at the default address still counts as named. */
static bool names_store(const struct bench *b, bool is_bare)
{
	kv *db = NULL;
	int r;

	if (b->where.address != NULL || b->where.dir != NULL ||
	    is_set("KV_ADDR") || is_set("KV_DIR"))
		return true;
	r = is_bare ? KV_EUNREACHABLE : kv_open(&db, &b->where);
	kv_close(db);
	return r != KV_EUNREACHABLE;
}

/* If the directory has no server, the kv-serve beside this program is started
 * for the time of the run. */
static int bench_server_start(struct bench *b)
{
	return open_has_servers(&b->where) ? 0 : start(b);
}

static void bench_server_end(struct bench *b)
{
	if (b->server.pid != 0) {
		kill_server_signal(&b->server, SIGTERM);
		kill_server_wait(&b->server);
	}
}

/* ---- commands ---- */

static const struct command {
	const char *name;
	int (*run)(struct bench *b, struct out *out);
	uint64_t clients; /* if none are asked for; 0: the command decides */
	uint64_t duration_ms;
} commands[] = {
	{"load", bench_load, 50, 10000},
	{"throughput", bench_throughput, 1, 0},
};

static const struct command tour = {"tour", bench_tour, 0, 1000};

/* The first word, if it is not an option. */
static int find_command(int argc, char **argv, const struct command **command)
{
	*command = &tour;
	if (argc < 2 || argv[1][0] == '-')
		return 0;
	for (size_t i = 0; i < countof(commands); i++) {
		if (strcmp(argv[1], commands[i].name) == 0) {
			*command = &commands[i];
			return 0;
		}
	}
	return err_set(KV_EUSAGE,
		       "unknown command '%s': expected load or throughput, or "
		       "none for the suite",
		       argv[1]);
}

/* What goes with what, and what the command has of its own. */
static int check_options(struct bench *b, const struct command *command)
{
	struct load_plan *plan = &b->plan;

	if (b->clients.n == 0 && command->clients != 0) {
		b->clients.items[0] = command->clients;
		b->clients.n = 1;
	}
	for (size_t i = 0; i < b->clients.n; i++)
		if (b->clients.items[i] < plan->threads)
			return err_set(
				KV_EUSAGE,
				"%u threads require at least as many clients",
				plan->threads);
	if (command->run == bench_throughput && b->sizes.n == 0)
		return err_set(KV_EUSAGE, "throughput requires --prepopulate");
	if (command->run == bench_throughput && b->clients.n != 1)
		return err_set(KV_EUSAGE,
			       "throughput takes a single value for --clients");
	/* A number of requests ends a run, unless both are asked for. */
	if (plan->duration_ms == 0 && plan->requests == 0)
		plan->duration_ms = command->duration_ms;
	if (plan->requests != 0 && plan->warmup_ms == UINT64_MAX)
		plan->warmup_ms = 0;
	if (plan->warmup_ms == UINT64_MAX)
		plan->warmup_ms = command->run == bench_load ? 1000 : 0;
	return 0;
}

/* Finds the server, starting one if need be, and runs the command. Returns the
 * exit status. */
static int run(struct bench *b)
{
	struct out out;
	size_t size = b->values.size;
	int r = values_init(&b->values, size);

	if (r == 0)
		r = bench_server_start(b);
	if (r == 0)
		r = target_open(&b->target, &b->where);
	if (r == 0 && b->plan.wire == &wire_json && !b->target.is_kv)
		r = err_set(KV_EPROTO,
			    "%s at '%s' does not support the JSON protocol: "
			    "use --protocol resp",
			    b->target.name, target_address(&b->target));
	b->plan.target = &b->target;
	b->plan.values = &b->values;
	out_init(&out, STDOUT_FILENO, "standard output");
	bench_catch_interrupt(b);
	if (r == 0)
		r = b->command(b, &out);
	target_release(&b->target);
	bench_server_end(b);
	values_release(&b->values);
	r = program_end(&out, r);
	bench_report_interrupt();
	return r;
}

static int run_in_workdir(const struct workdir *w)
{
	struct bench *b = w->arg;

	b->where.dir = w->path;
	b->temporary = true;
	return run(b);
}

int main(int argc, char **argv)
{
	struct bench b;
	const struct command *command;
	/* /tmp is often in memory, where a sync costs nothing. */
	struct workdir w = {.fallback = spool_directory(),
			    .run = run_in_workdir,
			    .arg = &b};
	struct options o = {.usage = USAGE, .overrides = true};
	int r;

	program_begin();
	bench_options_init(&b);
	r = find_command(argc, argv, &command);
	if (r != 0)
		return program_fail(r);
	o.command = command->name;
	o.has_command = command != &tour;
	add_common_options(&o, &b);
	add_load_options(&o, &b);
	options_add_client(&o, &b.where, NULL);
	options_parse(&o, argc, argv);
	if (o.noperands != 0)
		r = err_set(KV_EUSAGE, "unexpected argument '%s'",
			    o.operands[0]);
	if (r == 0)
		r = check_options(&b, command);
	if (r == 0 && b.svg != NULL)
		r = bench_check_plot();
	if (r != 0)
		return program_fail(r);
	b.command = command->run;
	return names_store(&b, argc == 1) ? run(&b)
					  : reaper_exit_status(workdir_run(&w));
}
