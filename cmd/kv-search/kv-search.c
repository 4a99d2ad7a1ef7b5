/*
 * kv-search - find values by what is in them.
 */
#include "cli/program.h"

#include "base/text.h"
#include "cli/hits.h"
#include "cli/options.h"
#include "cli/progress.h"
#include "cli/vector_file.h"
#include "client/client.h"
#include "hints.h"
#include "txn/query.h"
#include "txn/where.h"

#include <inttypes.h>
#include <stdio.h>

#define USAGE                                                                  \
	"usage: kv-search [options] QUERY...\n"                                \
	"       kv-search [options] --where CONDITION... [QUERY...]\n"         \
	"       kv-search [options] --similar TEXT... | --like KEY | --near "  \
	"FILE\n"                                                               \
	"\n"                                                                   \
	"Prints the keys whose values contain all words of QUERY, best match " \
	"first.\n"                                                             \
	"'-' reads the query from standard input.\n"                           \
	"\n"                                                                   \
	"  A OR B, A NOT B, -B, \"A PHRASE\", PRE*, ( )\n"                     \
	"\n"                                                                   \
	"A CONDITION tests a member of JSON values:\n"                         \
	"\n"                                                                   \
	"  city=York, 'total>100', user.email, '!paid'; also != < <= >=\n"

/* By likeness something is always found: the best are wanted. */
#define LIKE_LIMIT 10u

struct job {
	struct kv_options where;
	struct kv_search search;
	struct hit_printer printer;
	struct progress_line progress;
	struct buf text, vector;
	struct client_search what;
	const char *conditions[SEARCH_WHERE_MAX];
	struct slice prefix;
	struct record_choice formats;
	const char *like, *near;
	bool similar, count;
};

static int take_condition(void *context, const char *arg)
{
	struct job *job = context;
	struct where where;

	if (job->what.nwhere == SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	job->conditions[job->what.nwhere++] = arg;
	return where_parse(slice_str(arg), &where);
}

static void add_options(struct options *o, struct job *job)
{
	struct kv_search *s = &job->search;
	const struct option_row rows[] = {
		{"any", 0, NULL, "match any of the words", .given = &s->any},
		{"fuzzy", 0, NULL, "tolerate typos", .given = &s->fuzzy,
		 .abbreviation = 1},
		{"field", 0, "NAME", "search only this member of JSON values",
		 .slice = &job->what.field, .selects = true},
		{"where", 'w', "CONDITION",
		 "only JSON values that meet it; repeatable",
		 .take = take_condition},
		{"sort", 0, "[-]PATH", "order by this member; '-': descending",
		 .slice = &job->what.sort, .selects = true},
		{"count-by", 0, "PATH",
		 "print each value of this member, and its count",
		 .slice = &job->what.count_by, .selects = true},
		{"similar", 0, NULL, "find the values most similar to TEXT",
		 .given = &job->similar},
		{"like", 0, "KEY",
		 "find the values most similar to that of KEY",
		 .given = &s->like_key, .text = &job->like, .selects = true},
		{"near", 0, "FILE", "find the vectors nearest to a JSON array",
		 .text = &job->near, .selects = true},
		{"hybrid", 0, NULL, "combine full-text and similarity ranking",
		 .given = &s->hybrid},
		{"prefix", 'p', "P", "only keys that begin with P",
		 .slice = &job->prefix, .selects = true},
		{"limit", 'n', "N",
		 "at most N results (all; 10 for similarity)",
		 .number = &s->limit, .min = 1, .selects = true},
		{"offset", 0, "N", "skip the first N results",
		 .number = &s->offset, .selects = true},
		{"count", 'c', NULL, "print the number of matches",
		 .given = &job->count, .abbreviation = 1},
		{"scores", 's', NULL, "also print the scores",
		 .given = &job->printer.scores},
		{"values", 'v', NULL, "also print the values",
		 .given = &s->values},
		{"snippet", 0, NULL,
		 "also print an excerpt with the matching words",
		 .given = &s->snippets},
		{"json", 'j', NULL, "print one JSON object per line",
		 .given = &job->formats.json},
		{"null", '0', NULL, "print KEY NUL, for xargs -0",
		 .given = &job->formats.null, .abbreviation = 1},
		{"stale-ok", 0, NULL,
		 "allow a stale read from any cluster node",
		 .given = &job->where.stale_ok},
		{0},
	};

	options_add(o, rows, job);
	options_add_client(o, &job->where, NULL);
}

static bool has_filter(const struct job *job)
{
	return job->what.nwhere != 0 || job->what.sort.data != NULL ||
	       job->what.count_by.data != NULL;
}

/* What goes with what. */
static int check_options(struct job *job, size_t nwords)
{
	struct kv_search *s = &job->search;
	bool near_only = job->near != NULL && !s->hybrid;
	int ways = job->similar + s->like_key + s->hybrid + near_only;

	if (job->near != NULL && (job->similar || s->like_key))
		return err_set(KV_EUSAGE, "--near cannot be combined with "
					  "--similar or --like");
	if (near_only && nwords != 0)
		return err_set(KV_EUSAGE, "--near FILE takes a query only with "
					  "--hybrid");
	if (ways != 0 && job->what.field.data != NULL)
		return err_set(KV_EUSAGE,
			       "--field applies only to full-text search");
	if (ways > 1)
		return err_set(KV_EUSAGE, "--similar, --like and --hybrid are "
					  "mutually exclusive");
	if (s->like_key && nwords != 0)
		return err_set(KV_EUSAGE,
			       "--like KEY cannot be combined with a query");
	if (!s->like_key && !near_only && nwords == 0 &&
	    (ways != 0 || !has_filter(job) || job->what.field.data != NULL))
		return err_set(KV_EUSAGE, "missing QUERY");
	if (job->count && job->what.count_by.data != NULL)
		return err_set(KV_EUSAGE,
			       "--count and --count-by are mutually exclusive");
	if (ways != 0 && (s->any || s->fuzzy || job->count))
		return err_set(KV_EUSAGE, "--any, --fuzzy and --count apply "
					  "only to full-text search");
	if (ways != 0) {
		job->what.similar = true;
		job->printer.scores = true;
		if (s->limit == 0)
			s->limit = LIKE_LIMIT;
	}
	s->prefix = job->prefix.data;
	s->prefix_len = job->prefix.len;
	return record_choose_format(&job->formats, &job->printer.format);
}

/* The words, with a blank between; or what standard input has. */
static int take_text(struct job *job, char **words, size_t nwords)
{
	bool from_input = nwords == 1 && strcmp(words[0], "-") == 0;

	if (from_input && job->near != NULL && strcmp(job->near, "-") == 0)
		return err_set(KV_EUSAGE, "the query and the vector cannot "
					  "both come from standard input");
	if (from_input)
		return text_read_all(STDIN_FILENO, "standard input",
				     SEARCH_TEXT_MAX, &job->text);
	for (size_t i = 0; i < nwords; i++) {
		if (i != 0)
			buf_append_char(&job->text, ' ');
		buf_append_str(&job->text, words[i]);
	}
	if (job->like != NULL)
		buf_append_str(&job->text, job->like);
	return buf_failed(&job->text) ? err_set(KV_ENOMEM, "out of memory") : 0;
}

static void show_progress(void *arg, uint64_t bytes)
{
	char text[64];

	snprintf(text, sizeof(text),
		 "building the search index: %" PRIu64 " MiB", bytes >> 20);
	progress_say(arg, text);
}

static int print_hit(void *arg, const struct kv_hit *hit)
{
	struct job *job = arg;

	progress_erase(&job->progress);
	return hit_print(&job->printer, hit);
}

static int print_group(void *arg, const struct kv_group *group)
{
	struct job *job = arg;

	progress_erase(&job->progress);
	return hit_print_group(&job->printer, group);
}

static int search(struct job *job, kv *db, uint64_t *total)
{
	struct client_search *what = &job->what;
	int r;

	what->options = &job->search;
	what->where = job->conditions;
	what->text = buf_slice(&job->text);
	if (job->near != NULL)
		what->near = buf_slice(&job->vector);
	if (what->count_by.data != NULL)
		what->on_group = print_group;
	progress_begin(&job->progress, STDERR_FILENO, 0);
	client_on_progress(db, show_progress, &job->progress);
	r = client_search(db, what, job->count ? NULL : print_hit, job, total);
	client_on_progress(db, NULL, NULL);
	progress_erase(&job->progress);
	if (kv_search_was_stale(db))
		fprintf(stderr, "kv-search: stale answer: the node may lack "
				"recent writes\n");
	return r;
}

static int run(struct job *job)
{
	struct kv_search *s = &job->search;
	struct hit_printer *p = &job->printer;
	uint64_t total = 0;
	kv *db;
	int r = kv_open(&db, &job->where);

	if (r != 0)
		return r;
	if (client_is_embedded(db))
		out_hold(&p->out);
	if (s->snippets && p->format == RECORD_LINES && isatty(p->out.fd)) {
		s->mark = HIT_MARK;
		s->unmark = HIT_UNMARK;
	}
	r = search(job, db, &total);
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

/* After --field NAME, getopt_long(3) would only call -5 an unknown option. */
static int check_negative(int argc, char **argv)
{
	for (int i = 3; i < argc; i++)
		if (strcmp(argv[i - 2], "--field") == 0 && argv[i][0] == '-' &&
		    strcmp(argv[i], "-0") != 0 &&
		    where_was_meant(slice_str(argv[i])))
			return err_set(
				KV_EUSAGE,
				"--field searches for words, and does not "
				"compare; use --where, as in --where temp=-5");
	return 0;
}

int main(int argc, char **argv)
{
	struct job job = {.where.read_only = true};
	struct options o = {.usage = USAGE};
	int r;

	program_begin();
	r = check_negative(argc, argv);
	if (r != 0)
		return program_fail(r);
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = check_options(&job, o.noperands);
	if (r == 0)
		r = take_text(&job, o.operands, o.noperands);
	if (r == 0 && job.near != NULL)
		r = vector_file_read(job.near, &job.vector);
	if (r != 0) {
		buf_release(&job.vector);
		buf_release(&job.text);
		return program_fail(r);
	}
	out_init(&job.printer.out, STDOUT_FILENO, "standard output");
	r = run(&job);
	buf_release(&job.vector);
	buf_release(&job.text);
	return program_end(&job.printer.out, r);
}
