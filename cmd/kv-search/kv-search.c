/*
 * kv-search - find values by what is in them.
 */
#include "cli/program.h"

#include "arguments.h"
#include "hints.h"

#include <inttypes.h>
#include <stdio.h>

static void show_progress(void *arg, uint64_t bytes)
{
	char text[64];

	snprintf(text, sizeof(text),
		 "building the search index: %" PRIu64 " MiB", bytes >> 20);
	progress_say(arg, text);
}

static int print_hit(void *arg, const struct kv_hit *hit)
{
	struct search_command *job = arg;

	progress_erase(&job->progress);
	return job->table.ncolumns != 0 ? table_print_hit(&job->table, hit)
					: hit_print(&job->printer, hit);
}

static int print_sum(void *arg, const struct kv_sum *sum)
{
	struct search_command *job = arg;

	progress_erase(&job->progress);
	if (job->printer.printed < SAMPLE_GROUPS)
		sample_group(&job->answer.groups, &sum->group);
	job->answer.grouped += sum->group.count;
	job->answer.summed += sum->summed;
	job->answer.skipped += sum->skipped;
	return table_print_group(&job->table, sum);
}

static int print_group(void *arg, const struct kv_group *group)
{
	return print_sum(arg, &(struct kv_sum){.group = *group});
}

/* Pages would come from different snapshots, so they are the user's choice. */
static int explain_reply_limit(void)
{
	return err_set(
		KV_ETOOBIG,
		"%s: --columns fetches whole values, so split the search "
		"with --where or --prefix, or page with --limit and "
		"--offset while nothing writes",
		err_text());
}

static int search(struct search_command *job, kv *db, uint64_t *total)
{
	struct client_search *what = &job->what;
	int r;

	if (what->sum.data != NULL)
		what->on_sum = print_sum;
	else if (what->count_by.data != NULL)
		what->on_group = print_group;
	progress_begin(&job->progress, STDERR_FILENO, 0);
	client_on_progress(db, show_progress, &job->progress);
	r = client_search(db, what, job->count ? NULL : print_hit, job, total);
	progress_erase(&job->progress);
	if (kv_search_was_stale(db))
		fprintf(stderr, "kv-search: stale answer: the node may lack "
				"recent writes\n");
	if (r == KV_ETOOBIG && job->table.ncolumns != 0 && !job->table.values &&
	    err_cause() == CAUSE_REPLY_LIMIT)
		return explain_reply_limit();
	return r;
}

static int run(struct search_command *job)
{
	struct kv_search *s = &job->search;
	struct hit_printer *p = &job->printer;
	uint64_t total = 0;
	kv *db;
	int r = kv_open(&db, &job->where);

	if (r != 0)
		return r;
	if (client_blocks_writers(db))
		out_hold(&p->out);
	if (s->snippets && p->format == RECORD_LINES && isatty(p->out.fd)) {
		s->mark = HIT_MARK;
		s->unmark = HIT_UNMARK;
	}
	r = search(job, db, &total);
	if (r == 0) {
		table_print_header(&job->table);
		job->answer.matches =
			total != 0 || job->table.sums ? total : p->printed;
		job->answer.db = db;
		job->answer.progress = &job->progress;
		warn_about_query(&job->answer);
	}
	client_on_progress(db, NULL, NULL);
	if (r == 0 && job->count)
		buf_printf(&p->out.buf, "%" PRIu64 "\n", total);
	else if (r == 0 && p->printed == 0)
		r = KV_ENOTFOUND;
	if (r == 0 || r == KV_ENOTFOUND) {
		bool is_watched = isatty(STDERR_FILENO);

		if (is_watched || job->what.field.len != 0)
			hint_at_where(&job->what);
		if (is_watched && p->printed == 0 && total == 0 &&
		    job->answer.nwarnings == 0)
			hint_at_miss(db, &job->what);
	}
	kv_close(db);
	return r;
}

int main(int argc, char **argv)
{
	struct search_command job = {
		.where.read_only = true,
		.answer = {.what = &job.what, .table = &job.table}};
	int r;

	program_begin();
	r = arguments_parse(&job, argc, argv);
	out_init(&job.printer.out, STDOUT_FILENO, "standard output");
	r = r != 0 ? program_fail(r) : program_end(&job.printer.out, run(&job));
	arguments_release(&job);
	return r;
}
