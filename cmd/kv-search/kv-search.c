/*
 * kv-search - find values by what is in them.
 */
#include "cli/program.h"

#include "arguments.h"
#include "hints.h"
#include "proto/json/json.h"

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
	return table_print_group(&job->table, sum);
}

static int print_group(void *arg, const struct kv_group *group)
{
	return print_sum(arg, &(struct kv_sum){.group = *group});
}

static int print_row(void *arg, struct slice cells)
{
	struct search_command *job = arg;

	progress_erase(&job->progress);
	return table_print_row(&job->table, cells);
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

static int ignore_sum(void *, const struct kv_sum *)
{
	return 0;
}

#define UNKNOWN_COLUMNS 2

static int find_columns(void *arg, const struct kv_hit *hit)
{
	struct table *t = &((struct search_command *)arg)->table;

	if (hit != NULL)
		return table_find_columns(t, hit);
	return table_lacks(t) != NULL ? UNKNOWN_COLUMNS : 0;
}

/* No match has the member. If no other value has it either, the store refuses
 * to add it up, and suggests a name. */
static int check_column(const struct search_command *job, kv *db,
			const struct table_column *c)
{
	const struct kv_search one = {.prefix = job->search.prefix,
				      .prefix_len = job->search.prefix_len,
				      .limit = 1};
	struct client_search what = {.options = &one, .nwhere = 1};
	struct buf exists = {0};
	const char *condition;
	uint64_t total = 0;
	int r;

	if (c->path.quote != 0 || c->path.has_quoted_names)
		return 0;
	json_write_string(&exists, c->path.text);
	buf_append_char(&exists, '\0');
	condition = exists.data;
	what.where = &condition;
	r = buf_failed(&exists) ? err_no_memory("the columns")
				: client_search(db, &what, NULL, NULL, &total);
	if (r == 0 && total == 0) {
		what = (struct client_search){.options = &one,
					      .sum = c->path.text,
					      .on_sum = ignore_sum};
		r = client_search(db, &what, NULL, NULL, NULL);
	}
	buf_release(&exists);
	return r;
}

static int note_members(void *arg, const struct kv_hit *hit)
{
	return all_members_note(arg, slice_of(hit->value, hit->value_len));
}

/* The header needs the members of all rows, so they are read twice. */
static int expand_star(struct search_command *job, kv *db)
{
	struct all_members *all = &job->table.all;
	int r = client_search(db, &job->what, note_members, all, NULL);

	if (r == KV_EDAMAGED) /* it is met again */
		r = 0;
	if (r == 0 && all->n == 0 && all->values != 0)
		return err_set(KV_EDATA, "--columns '*' needs JSON objects "
					 "with members: use --values");
	return r != 0 ? r : table_expand_star(&job->table);
}

static int search(struct search_command *job, kv *db, uint64_t *total)
{
	struct client_search *what = &job->what;
	int r;

	if (client_search_groups(what))
		what->on_row = print_row;
	if (what->sum.data != NULL)
		what->on_sum = print_sum;
	else if (what->count_by.data != NULL)
		what->on_group = print_group;
	progress_begin(&job->progress, STDERR_FILENO, 0);
	client_on_progress(db, show_progress, &job->progress);
	r = job->table.has_star ? expand_star(job, db) : 0;
	if (r == 0 && job->table.ncolumns == 0 && job->table.has_star)
		return KV_ENOTFOUND;
	what->preview = table_lacks(&job->table) != NULL ? find_columns : NULL;
	if (r == 0)
		r = client_search(db, what, job->count ? NULL : print_hit, job,
				  total);
	if (r == UNKNOWN_COLUMNS) {
		struct table_column *c;

		for (r = 0; r == 0 && (c = table_lacks(&job->table)) != NULL;
		     c->seen = true)
			r = check_column(job, db, c);
		what->preview = NULL;
		if (r == 0)
			r = client_search(db, what, print_hit, job, total);
	}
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
	/* Counting all matches would rule out an early stop. */
	r = search(job, db,
		   job->count || (s->offset != 0 && isatty(STDERR_FILENO))
			   ? &total
			   : NULL);
	if (r == 0)
		table_print_header(&job->table);
	client_on_progress(db, NULL, NULL);
	if (r == 0 && job->count)
		buf_printf(&p->out.buf, "%" PRIu64 "\n", total);
	else if (r == 0 && p->printed == 0)
		r = KV_ENOTFOUND;
	if ((r == 0 || r == KV_ENOTFOUND) && isatty(STDERR_FILENO)) {
		hint_at_where(&job->what);
		if (p->printed == 0 && total == 0)
			hint_at_miss(db, &job->what);
	}
	kv_close(db);
	return r;
}

int main(int argc, char **argv)
{
	struct search_command job = {.where.read_only = true};
	int r;

	program_begin();
	r = arguments_parse(&job, argc, argv);
	if (r == 0 && (job.count || job.what.field.len != 0))
		r = hint_refuse_comparison(&job.what);
	out_init(&job.printer.out, STDOUT_FILENO, "standard output");
	r = r != 0 ? program_fail(r) : program_end(&job.printer.out, run(&job));
	arguments_release(&job);
	return r;
}
