/*
 * chart.c - a gnuplot script for the picture of a load.
 *
 * Reads and writes have a row each, because a write waits for the disk. A row
 * shows latency by percentile, with a curve for each step, and with several
 * steps also latency against throughput. All axes are logarithmic; that of the
 * percentiles in 1/(1-p), so that the tail has as much room as the rest.
 */
#include "bench/report.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#define READS (1U << BENCH_GET | 1U << BENCH_SCAN)
#define CURVE_POINTS 120

/* In pixels. */
#define HEAD 118
#define ROW 390
#define PANEL 620
#define LINE 18

/* The palette goes from dark to light, so the order of the steps also shows to
 * colour-blind readers. */
static const char definitions[] =
	"set encoding utf8\n"
	"set micro\n"
	"set logscale xy\n"
	"set grid linetype 1 linecolor '#dddddd'\n"
	"set tics scale 0\n"
	"set format y '%.0s %cs'\n"
	"set palette defined (0 '#440154', 1 '#3b528b', 2 '#21918c',"
	" 3 '#5ec962', 4 '#f0b414')\n"
	"unset colorbox\n"
	"array names[3] = ['p50', 'p99', 'p99.9']\n"
	"array greys[3] = [0xb0b0b0, 0x707070, 0]\n";

static const char throughput_panel[] =
	"set xlabel 'throughput, operations per second'\n"
	"set xrange [slowest / 1.5:fastest * 1.5]\n"
	"set xtics () format '%.0s%c'\n"
	"do for [e = 0:8] { do for [m in '1 2 5'] {"
	" set xtics add (m * 10**e) } }\n"
	"plot for [i = 1:3] $rates using 1:i + 1 with linespoints pointtype 7"
	" pointsize 0.7 linewidth 2 linecolor rgb greys[i] title names[i]\n";

static const char percentile_panel[] =
	"set xlabel 'percentile of operations'\n"
	"set xrange [1:deepest]\n"
	"set xtics ('0%%' 1, '50%%' 2, '90%%' 10, '99%%' 100, '99.9%%' 1e3,"
	" '99.99%%' 1e4, '99.999%%' 1e5)\n";

struct chart {
	const struct report *report;
	struct buf *out;
	bool is_open, shows_service;
	double least, most; /* seconds */
	double deepest;	    /* 1/(1-p) */
};

/* gnuplot expands nothing between single quotes. Clears `text`. */
static void write_string(struct buf *out, struct buf *text)
{
	buf_append_char(out, '\'');
	for (size_t i = 0; i < text->len; i++) {
		unsigned char c = (unsigned char)text->data[i];

		if (c == '\'')
			buf_append_char(out, '\'');
		buf_append_char(out, (char)(c < ' ' ? ' ' : c));
	}
	buf_append_char(out, '\'');
	out->failed |= buf_failed(text);
	buf_clear(text);
}

static void write_headline(struct buf *out, int line, struct buf *text)
{
	buf_append_str(out, "set label ");
	write_string(out, text);
	buf_printf(out, " at screen 0.015, 1 - %d / height font ',%d'\n",
		   20 + (16 * line), line == 0 ? 15 : 11);
}

static void write_heading(struct buf *out, const struct report *r)
{
	const struct load_plan *plan = &r->steps[0].plan;
	struct buf text = {0};

	buf_printf(&text, "%s, %s", r->target->name, plan->wire->name);
	write_headline(out, 0, &text);
	report_write_work(&text, plan);
	write_headline(out, 1, &text);
	report_write_manner(&text, r);
	write_headline(out, 2, &text);
	buf_append_str(&text, r->target->durability);
	write_headline(out, 3, &text);
	buf_printf(&text, "%s, %u for this program; %s", r->machine.cpu,
		   r->machine.cpus, r->machine.kernel);
	write_headline(out, 4, &text);
	buf_printf(&text, "%s; seed %" PRIu64, r->target->file_system,
		   plan->seed);
	write_headline(out, 5, &text);
	buf_release(&text);
}

static double seconds_at(const struct hist *h, double percentile)
{
	return h->count != 0
		       ? fmax(1, (double)hist_percentile(h, percentile)) / 1e9
		       : (double)NAN;
}

/* What a client sees: the response time where there is one. */
static const struct hist *latency_of(const struct report_step *step,
				     const struct load_op *total)
{
	return report_is_open(step) ? &total->response : &total->service;
}

/* Returns the number of such operations, and makes the axes cover them. */
static uint64_t measure(struct chart *c, unsigned ops)
{
	uint64_t count = 0;

	for (size_t i = 0; i < c->report->nsteps; i++) {
		const struct report_step *step = &c->report->steps[i];
		struct load_op *total = load_total(step->all, ops);
		const struct hist *h;

		c->out->failed |= total == NULL;
		if (total == NULL)
			return 0;
		h = latency_of(step, total);
		count += h->count;
		c->least = fmin(
			c->least,
			seconds_at(c->shows_service ? &total->service : h, 0));
		c->most = fmax(c->most, seconds_at(h, 100));
		if (h->count >= 1000000)
			c->deepest = 1e5;
		free(total);
	}
	return count;
}

static void write_curve(const struct chart *c, const char *name, size_t step,
			const struct hist *h)
{
	double end = fmax(1, fmin(c->deepest, (double)h->count));

	buf_printf(c->out, "$%s%zu <<END\n", name, step);
	for (int i = 0; i < CURVE_POINTS; i++) {
		double x = pow(end, (double)i / (CURVE_POINTS - 1));

		buf_printf(c->out, "%g %g\n", x,
			   seconds_at(h, 100 - (100 / x)));
	}
	buf_append_str(c->out, "END\n");
}

static void write_data(const struct chart *c, unsigned ops)
{
	struct buf rates = {0};

	for (size_t i = 0; i < c->report->nsteps; i++) {
		const struct report_step *step = &c->report->steps[i];
		struct load_op *total = load_total(step->all, ops);
		const struct hist *h;

		c->out->failed |= total == NULL;
		if (total == NULL)
			break;
		h = latency_of(step, total);
		write_curve(c, "latency", i, h);
		write_curve(c, "service", i, &total->service);
		buf_printf(&rates, "%g %g %g %g\n",
			   fmax(1, load_rate(step->all)), seconds_at(h, 50),
			   seconds_at(h, 99), seconds_at(h, 99.9));
		free(total);
	}
	buf_append_str(c->out, "$rates <<END\n");
	buf_append_slice(c->out, buf_slice(&rates));
	buf_append_str(c->out, "END\n");
	c->out->failed |= buf_failed(&rates);
	buf_release(&rates);
}

static void plot_percentiles(const struct chart *c)
{
	size_t n = c->report->nsteps;
	struct buf title = {0};

	buf_printf(c->out, "%splot ", percentile_panel);
	for (size_t i = 0; i < n; i++) {
		const struct report_step *step = &c->report->steps[i];
		double colour = n > 1 ? (double)i / (double)(n - 1) : 0.25;

		if (c->shows_service && report_is_open(step))
			buf_printf(
				c->out,
				"$service%zu with lines linewidth 2 dashtype 2"
				" palette fraction %g notitle, ",
				i, colour);
		buf_printf(c->out,
			   "$latency%zu with lines linewidth 2"
			   " palette fraction %g title ",
			   i, colour);
		buf_printf(&title, "%s%s%.0f per second", step->label,
			   step->label[0] != '\0' ? ": " : "",
			   load_rate(step->all));
		if (step->all->unsent != 0)
			buf_printf(&title, ", %" PRIu64 " due but not sent",
				   step->all->unsent);
		write_string(c->out, &title);
		buf_append_str(c->out, i + 1 < n ? ", " : "");
	}
	if (c->shows_service)
		buf_append_str(c->out,
			       ", keyentry with lines linewidth 2 dashtype 2"
			       " linecolor 'black' title 'dashed: service time,"
			       " measured from sending'");
	buf_append_char(c->out, '\n');
	buf_release(&title);
}

/* The last row has the legend below it. */
static void place_panel(struct buf *out, int column, int row, bool is_last)
{
	int left = (column * PANEL) + 90, top = HEAD + 10 + (row * ROW);

	buf_printf(out,
		   "set lmargin at screen %d / width\n"
		   "set rmargin at screen %d / width\n"
		   "set tmargin at screen 1 - %d / height\n"
		   "set bmargin at screen 1 - %d / height\n"
		   "set key at screen %d / width, 1 - %d / height"
		   " left top Left reverse samplen 2\n",
		   left, left + 480, top, top + 320, left, top + ROW - 15);
	if (!is_last)
		buf_append_str(out, "unset key\n");
}

static void write_row(const struct chart *c, const char *name, unsigned ops,
		      int row, bool is_last)
{
	bool has_rates = c->report->nsteps > 1;

	write_data(c, ops);
	buf_printf(c->out, "set ylabel '%s: %s'\n", name,
		   c->is_open ? "response time" : "latency");
	if (has_rates) {
		place_panel(c->out, 0, row, is_last);
		buf_printf(c->out, "%sunset label\n", throughput_panel);
	}
	place_panel(c->out, has_rates, row, is_last);
	plot_percentiles(c);
	buf_append_str(c->out, "unset label\n");
}

void report_write_chart(struct buf *out, const struct report *r)
{
	struct chart c = {.report = r,
			  .out = out,
			  .least = 1e-3,
			  .most = 1e-6,
			  .deepest = 1e4};
	double slowest = INFINITY, fastest = 1;
	bool has_reads, has_writes;

	for (size_t i = 0; i < r->nsteps; i++) {
		c.is_open |= report_is_open(&r->steps[i]);
		slowest = fmin(slowest, fmax(1, load_rate(r->steps[i].all)));
		fastest = fmax(fastest, load_rate(r->steps[i].all));
	}
	c.shows_service = c.is_open && r->service_time;
	has_reads = measure(&c, READS) != 0;
	has_writes = measure(&c, ~READS) != 0 || !has_reads;
	buf_printf(out,
		   "width = %d.; height = %zu.\n"
		   "slowest = %f; fastest = %f; deepest = %f\n"
		   "set terminal svg size width, height font 'sans-serif,12'"
		   " noenhanced background 'white'\n"
		   "%sset yrange [%g:%g]\n"
		   "set multiplot\n",
		   r->nsteps > 1 ? 2 * PANEL : PANEL,
		   HEAD + (ROW * (size_t)(has_reads + has_writes)) +
			   (LINE * (r->nsteps + 2)),
		   slowest, fastest, c.deepest, definitions,
		   pow(10, floor(log10(fmin(c.least, c.most)))),
		   pow(10, ceil(log10(c.most) + 1e-9)));
	write_heading(out, r);
	if (has_reads)
		write_row(&c, "reads", READS, 0, !has_writes);
	if (has_writes)
		write_row(&c, "writes", ~READS, has_reads, true);
	buf_append_str(out, "unset multiplot\n");
}
