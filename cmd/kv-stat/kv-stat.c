/*
 * kv-stat - show the health, load and latency of a store.
 */
#include "kv-stat_parts.h"

#include "cli/options.h"
#include "cli/program.h"
#include "cli/screen.h"
#include "client/open.h"

#include <poll.h>

#define USAGE                                                         \
	"usage: kv-stat [options]\n"                                  \
	"\n"                                                          \
	"Shows the health, load and slowest requests of a server, a " \
	"cluster or a\n"                                              \
	"directory. The exit status is 1 if there is a problem.\n"    \
	"\nExample:\n"                                                \
	"  $ kv-stat --json | jq .healthy\n"

struct job {
	struct nodes nodes;
	struct digest digest;
	struct style style;
	struct buf text;
	unsigned interval_ms;
	bool watch, json, has_interval;
};

static void add_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"watch", 'w', NULL, "update the screen until q is pressed",
		 .given = &job->watch},
		{"interval", 'i', "SECONDS",
		 "measure rates over this time (1 with --watch; otherwise "
		 "since "
		 "the start)",
		 .given = &job->has_interval, .small = &job->interval_ms,
		 .unit = OPTION_SECONDS, .min = 100, .max = 86400000},
		{"json", 'j', NULL, "print a JSON object on one line",
		 .given = &job->json},
		{0},
	};

	options_add(o, rows, job);
	options_add_client(o, &job->nodes.where, NULL);
}

static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value != NULL ? value : "";
}

static void choose_style(struct style *style)
{
	const char *locale = variable("LC_ALL");

	if (locale[0] == '\0')
		locale = variable("LC_CTYPE");
	if (locale[0] == '\0')
		locale = variable("LANG");
	style->unicode = strcasestr(locale, "utf-8") != NULL ||
			 strcasestr(locale, "utf8") != NULL;
	style->colour = isatty(STDOUT_FILENO) &&
			variable("NO_COLOR")[0] == '\0' &&
			strcmp(variable("TERM"), "dumb") != 0;
}

/* KV_ECONDITION: there is a problem. */
static int report(struct job *job, struct buf *out)
{
	struct digest *d = &job->digest;
	int r;

	digest_make(d, &job->nodes);
	if (job->watch)
		style_note(&job->style, d);
	if (job->json)
		print_json(out, d);
	else
		print_text(out, d, &job->style);
	r = d->problems.len != 0 ? KV_ECONDITION : 0;
	buf_release(&d->problems);
	buf_release(&d->warnings);
	return r;
}

/* Nodes that stop answering are shown as down. */
static int watch(struct job *job, struct out *out)
{
	struct screen screen = {.signals = -1};
	int r = job->json ? 0 : screen_begin(&screen, out);

	while (r == 0) {
		buf_clear(&job->text);
		(void)report(job, job->json ? &out->buf : &job->text);
		r = job->json ? out_flush(out)
			      : screen_show(&screen, &job->text);
		if (r != 0 || !screen_wait(&screen, job->interval_ms))
			break;
		(void)nodes_poll(&job->nodes);
	}
	screen_end(&screen);
	return r;
}

static int run(struct job *job, struct out *out)
{
	int r = nodes_poll(&job->nodes);

	if (r == 0 && job->watch)
		return watch(job, out);
	if (r == 0 && job->has_interval) {
		poll(NULL, 0, (int)job->interval_ms);
		r = nodes_poll(&job->nodes);
	}
	return r != 0 ? r : report(job, &out->buf);
}

int main(int argc, char **argv)
{
	static struct job job;
	struct options o = {.usage = USAGE};
	struct out out;
	int r;

	program_begin();
	open_prefer_servers(); /* it reports on them */
	job.nodes.where.read_only = true;
	job.interval_ms = 1000;
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	if (o.noperands != 0)
		return program_fail(err_set(
			KV_EUSAGE, "unexpected argument '%s': use -a or -d",
			o.operands[0]));
	choose_style(&job.style);
	out_init(&out, STDOUT_FILENO, "standard output");
	r = run(&job, &out);
	nodes_release(&job.nodes);
	buf_release(&job.text);
	return program_end(&out, r);
}
