/*
 * kv-bench_load.c - kv-bench load, kv-bench throughput; and kv-bench without a
 * command: each kind of work, with one client and with many.
 */
#include "kv-bench_parts.h"

#include "cli/program.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>

/* ---- filling, measuring, printing: the same for all commands ---- */

/* Keys that are stored, or removed, in one request: as many as make some
 * 64 KiB, so that no reply takes long. */
#define FILL_BATCH 100u
#define FILL_BYTES 65536u
#define FILL_CLIENTS 8u
#define FILL_PIPELINE 4u

static volatile sig_atomic_t interrupted;

static void on_interrupt(int sig)
{
	interrupted = sig;
}

/* A second SIGINT or SIGTERM ends the program at once, except under a reaper,
 * which repeats a signal that was sent to the process group. */
void bench_catch_interrupt(struct bench *b)
{
	struct sigaction action = {
		.sa_handler = on_interrupt,
		.sa_flags = b->temporary ? 0 : (int)SA_RESETHAND};

	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	if (signal(SIGHUP, SIG_IGN) != SIG_IGN)
		signal(SIGHUP, on_interrupt);
	if (signal(SIGPIPE, SIG_IGN) != SIG_IGN)
		signal(SIGPIPE, on_interrupt);
	b->plan.stop = &interrupted;
}

void bench_report_interrupt(void)
{
	int sig = interrupted;

	if (sig != 0 && sig != SIGPIPE)
		program_log("", program_invocation_short_name,
			    "interrupted: the results are incomplete");
	if (sig != 0) {
		signal(sig, SIG_DFL);
		raise(sig);
	}
}

/* SIGINT has come: the commands end early and print what they have. */
static bool bench_interrupted(void)
{
	return interrupted != 0;
}

/* Does something to each of the keys, in order, and demands that it worked. */
static int each_key(const struct bench *b, enum bench_op op, uint64_t first,
		    uint64_t n, const char *doing)
{
	struct load_plan plan = {
		.target = &b->target,
		.wire = b->plan.wire,
		.values = &b->values,
		.threads = 1,
		.clients = FILL_CLIENTS,
		.pipeline = FILL_PIPELINE,
		.dist = BENCH_SEQUENTIAL,
		.first_key = first,
		.keys = n,
		.batch = FILL_BATCH,
		.seed = b->plan.seed,
		.stop = op == BENCH_BULK ? &interrupted : NULL,
	};
	struct load_result *result = load_result_new();
	int r;

	if (op == BENCH_BULK && b->values.size > FILL_BYTES / FILL_BATCH)
		plan.batch = b->values.size < FILL_BYTES
				     ? FILL_BYTES / (unsigned)b->values.size
				     : 1;
	if (b->target.in_ceph) {
		plan.pipeline *= plan.batch;
		plan.batch = 1;
	}
	plan.mix.weights[op] = plan.mix.total = 1;
	if (result == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	r = n == 0 ? 0 : load_run(&plan, result);
	if (r == 0 && result->errors.n > 0)
		r = err_set(result->lost > 0 ? KV_EUNREACHABLE : KV_EIO,
			    "%s the keys failed: %s", doing,
			    result->errors.items[0].detail);
	load_result_free(result);
	return r;
}

/* Stores, or removes, the keys from `first` on, `n` of them. */
static int bench_fill(const struct bench *b, uint64_t first, uint64_t n)
{
	return each_key(b, BENCH_BULK, first, n, "storing");
}

static int bench_clear(const struct bench *b, uint64_t n)
{
	return each_key(b, BENCH_DELETE, 0, n, "removing");
}

static void show_step(const char *label, uint64_t run)
{
	if (isatty(STDERR_FILENO))
		fprintf(stderr, "\r%s, run %" PRIu64 " ...\x1b[K\r", label,
			run + 1);
}

static void hide_step(void)
{
	if (isatty(STDERR_FILENO))
		fputs("\r\x1b[K", stderr);
}

/* Measures a plan once, or so many times, as a step of the report. */
static int bench_step(const struct load_plan *plan, const char *label,
		      uint64_t runs, struct report *report)
{
	struct report_step *step = report_add_step(report, plan, label);
	int r = 0;

	if (step == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	for (uint64_t i = 0; r == 0 && i < runs && !bench_interrupted(); i++) {
		struct load_result *result = load_result_new();

		if (result == NULL)
			return err_set(KV_ENOMEM, "out of memory");
		show_step(label[0] != '\0' ? label : "load", i);
		r = load_run(plan, result);
		hide_step();
		if (r == 0)
			r = report_add_run(step, result);
		if (r != 0)
			load_result_free(result);
		else if (result->lost > 0)
			break; /* the next run would only not connect */
	}
	return r;
}

/* Prints in the form that the options ask for, `table` instead of the text for
 * people, and draws the picture. */
static int bench_print(const struct bench *b, const struct report *report,
		       bool table, struct out *out)
{
	switch (b->format) {
	case BENCH_JSON:
		report_write_json(&out->buf, report);
		break;
	case BENCH_CSV:
		report_write_csv(&out->buf, report);
		break;
	case BENCH_HDR:
		report_write_hdr(&out->buf, report);
		break;
	default:
		if (table)
			report_write_table(&out->buf, report,
					   isatty(STDOUT_FILENO));
		else
			report_write_text(&out->buf, report);
	}
	return b->svg != NULL ? bench_plot(b->svg, report) : 0;
}

/* What the numbers say about the server, as a result with err_text(): 0,
 * KV_EDAMAGED, KV_EUNREACHABLE, KV_ETIMEOUT or KV_EIO. */
static int bench_verdict(const struct report *report)
{
	uint64_t wrong = 0, errors = 0, lost = 0, timeouts = 0;

	for (size_t i = 0; i < report->nsteps; i++) {
		const struct load_result *r = report->steps[i].all;

		for (int op = 0; op < BENCH_OPS; op++)
			wrong += r->ops[op].wrong;
		errors += load_errors_total(r);
		lost += r->lost;
		timeouts += r->timeouts;
	}
	if (wrong > 0)
		return err_set(KV_EDAMAGED,
			       "%" PRIu64
			       " reads returned a wrong or missing value",
			       wrong);
	if (lost > 0)
		return err_set(KV_EUNREACHABLE,
			       "%" PRIu64 " connections to '%s' were lost",
			       lost, target_address(report->target));
	if (timeouts > 0)
		return err_set(KV_ETIMEOUT, "%" PRIu64 " requests timed out",
			       timeouts);
	if (errors > 0)
		return err_set(KV_EIO, "%" PRIu64 " requests failed", errors);
	return 0;
}

/* ---- load ---- */

/* What tells this step from the others; nothing if there is only one. */
static void name_step(const struct bench *b, uint64_t clients, uint64_t rate,
		      char label[REPORT_LABEL_MAX])
{
	int n = 0;

	label[0] = '\0';
	if (b->clients.n > 1)
		n = snprintf(label, REPORT_LABEL_MAX, "%" PRIu64 " client%s",
			     clients, clients == 1 ? "" : "s");
	if (b->rates.n > 1)
		snprintf(label + n, REPORT_LABEL_MAX - (size_t)n,
			 "%srate %" PRIu64, n > 0 ? ", " : "", rate);
}

static int step(struct bench *b, uint64_t clients, uint64_t rate,
		struct report *report)
{
	struct load_plan plan = b->plan;
	char label[REPORT_LABEL_MAX];

	name_step(b, clients, rate, label);
	plan.clients = (unsigned)clients;
	plan.rate = (double)rate;
	return bench_step(&plan, label, b->runs, report);
}

static bool goes_on(const struct report *report)
{
	return !bench_interrupted() &&
	       (report->nsteps == 0 ||
		report->steps[report->nsteps - 1].all->lost == 0);
}

int bench_load(struct bench *b, struct out *out)
{
	size_t rates = b->rates.n > 0 ? b->rates.n : 1;
	struct report report;
	int r = 0, verdict;

	report_init(&report, &b->target);
	report.service_time = b->service_time;
	if (!b->no_fill)
		r = bench_fill(b, 0, b->plan.keys);
	for (size_t c = 0; r == 0 && c < b->clients.n; c++) {
		for (size_t i = 0; r == 0 && i < rates; i++) {
			if (report.nsteps > 0 && !goes_on(&report))
				break;
			r = step(b, b->clients.items[c],
				 b->rates.n > 0 ? b->rates.items[i] : 0,
				 &report);
		}
	}
	if (r == 0)
		r = bench_print(b, &report, false, out);
	verdict = r == 0 ? bench_verdict(&report) : r;
	report_release(&report);
	return verdict;
}

/* ---- the tour ---- */

static const struct stop {
	const char *name, *mix;
	unsigned batch;
} stops[] = {
	{"set", "set", 1},
	{"get", "get", 1},
	{"mixed", "get:90,set:10", 1},
	{"bulk of 10", "bulk", 10},
	{"scan of 100", "scan", 1},
};

static const unsigned crowds[] = {1, 50};

static int visit(const struct bench *b, const struct stop *stop,
		 unsigned clients, struct report *report)
{
	struct load_plan plan = b->plan;
	char label[REPORT_LABEL_MAX];

	if (b->target.in_ceph && stop->batch > 1)
		return 0;
	snprintf(label, sizeof(label), "%s, %u client%s", stop->name, clients,
		 clients == 1 ? "" : "s");
	plan.clients = clients;
	plan.threads = clients < plan.threads ? clients : plan.threads;
	plan.batch = stop->batch;
	(void)mix_parse(&plan.mix, stop->mix);
	return bench_step(&plan, label, 1, report);
}

int bench_tour(struct bench *b, struct out *out)
{
	struct report report;
	int r = bench_fill(b, 0, b->plan.keys), cleared;

	report_init(&report, &b->target);
	for (size_t i = 0; i < countof(stops); i++)
		for (size_t c = 0; r == 0 && c < 2 && goes_on(&report); c++)
			r = visit(b, &stops[i], crowds[c], &report);
	if (r == 0 && report.nsteps > 0)
		r = bench_print(b, &report, true, out);
	if (r == 0)
		r = bench_verdict(&report);
	if (r != KV_EUNREACHABLE) {
		cleared = bench_clear(b, b->plan.keys);
		r = r != 0 ? r : cleared;
	}
	report_release(&report);
	return r;
}

/*
 * kv-bench throughput: do writes slow down when there is more in the store?
 */

static uint64_t most_keys(const struct bench *b)
{
	uint64_t most = 0;

	for (size_t i = 0; i < b->sizes.n; i++)
		if (b->sizes.items[i] > most)
			most = b->sizes.items[i];
	return most + b->writes;
}

/* On standard error, because the form of the output is fixed. */
static void print_facts(const struct bench *b, const struct load_plan *plan)
{
	struct report report;
	struct buf text;

	report_init(&report, &b->target);
	buf_init(&text);
	if (report_add_step(&report, plan, "") != NULL)
		report_write_facts(&text, &report, "");
	fwrite(text.data, 1, text.len, stderr);
	buf_release(&text);
	report_release(&report);
}

static void print_head(const struct bench *b, struct out *out)
{
	buf_printf(&out->buf,
		   "Write throughput vs pre-populated dataset size\n"
		   "data_file=%s writes_per_round=%" PRIu64 "\n\n"
		   "prepopulated_keys,writes_per_sec\n",
		   b->target.dir[0] != '\0' ? b->target.dir
					    : target_address(&b->target),
		   b->writes);
}

/* New keys, each once, on top of the `size` that are there. */
static int measure(const struct bench *b, struct load_plan *plan, uint64_t size,
		   struct out *out)
{
	struct report report;
	int r;

	report_init(&report, &b->target);
	plan->first_key = size;
	plan->keys = b->writes;
	r = bench_step(plan, "", 1, &report);
	if (r == 0)
		r = bench_verdict(&report);
	if (r == 0 && !bench_interrupted()) {
		buf_printf(&out->buf, "%" PRIu64 ",%.1f\n", size,
			   load_rate(report.steps[0].all));
		r = out_flush(out);
	}
	report_release(&report);
	return r;
}

/* An empty store at first, whatever an earlier run has left behind. */
static int prepare(struct bench *b)
{
	uint64_t keys;
	int r = bench_clear(b, most_keys(b));

	if (r != 0)
		return r;
	r = target_count_keys(&b->target, &keys);
	if (r == 0 && keys > 0)
		fprintf(stderr,
			"%s: the store already holds %" PRIu64
			" other keys, which add to its size\n",
			program_invocation_short_name, keys);
	return r;
}

int bench_throughput(struct bench *b, struct out *out)
{
	struct load_plan plan = b->plan;
	int r, cleared;

	plan.mix = (struct bench_mix){.total = 1};
	plan.mix.weights[BENCH_SET] = 1;
	plan.dist = BENCH_SEQUENTIAL;
	plan.clients = (unsigned)b->clients.items[0];
	plan.duration_ms = 0;
	print_facts(b, &plan);
	r = prepare(b);
	if (r == 0)
		print_head(b, out);
	for (size_t i = 0; r == 0 && i < b->sizes.n; i++) {
		uint64_t size = b->sizes.items[i];

		if (i > 0)
			r = bench_clear(b, most_keys(b));
		if (r == 0)
			r = bench_fill(b, 0, size);
		if (bench_interrupted())
			break;
		if (r == 0)
			r = measure(b, &plan, size, out);
	}
	if (r != KV_EUNREACHABLE) {
		cleared = bench_clear(b, most_keys(b));
		r = r != 0 ? r : cleared;
	}
	return r;
}
