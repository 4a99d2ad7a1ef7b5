/*
 * arguments.c - see arguments.h.
 */
#include "arguments.h"

#include "base/text.h"
#include "cli/options.h"
#include "cli/vector_file.h"

#include <unistd.h>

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
	"  city=York, 'total>100', 'item~oak*', user.email, '!paid'; also != " \
	"!~ < <= >=\n"                                                         \
	"\nExamples:\n"                                                        \
	"  $ kv-search --values ada\n"                                         \
	"  $ kv-search -p user: --where city=York\n"

/* By likeness something is always found: the best are wanted. */
#define LIKE_LIMIT 10u

static bool has_filter(const struct client_search *what)
{
	return what->nwhere != 0 || what->sort.data != NULL ||
	       client_search_groups(what);
}

static int take_condition(void *context, const char *arg)
{
	struct search_command *job = context;
	struct where where;

	if (job->what.nwhere == SEARCH_WHERE_MAX)
		return search_refuse_conditions();
	job->conditions[job->what.nwhere++] = arg;
	return where_parse(slice_str(arg), &where);
}

static int take_alternative(void *context, const char *arg)
{
	struct search_command *job = context;
	size_t n = job->what.nwhere;

	if (n == 0)
		return err_set(KV_EUSAGE, "--or must follow a --where");
	if (n < SEARCH_WHERE_MAX)
		job->what.alternatives |= UINT32_C(1) << n;
	return take_condition(job, arg);
}

static int take_then(void *context, const char *arg)
{
	struct search_command *job = context;
	struct where_order order;

	buf_printf(&job->then, ",%s", arg);
	return job->what.sort.data != NULL
		       ? where_parse_order(slice_str(arg), &order)
		       : err_set(KV_EUSAGE, "--then must follow --sort");
}

static int take_summary(struct search_command *job,
			enum where_function function, const char *arg)
{
	struct where_word path;
	int r = where_parse_path(slice_str(arg), &path);

	job->nsummaries++;
	buf_printf(&job->summaries, ",%s(%s)", where_function_name(function),
		   arg);
	return r;
}

static int take_sum(void *job, const char *arg)
{
	return take_summary(job, WHERE_SUM, arg);
}

static int take_avg(void *job, const char *arg)
{
	return take_summary(job, WHERE_AVG, arg);
}

static int take_min(void *job, const char *arg)
{
	return take_summary(job, WHERE_MIN, arg);
}

static int take_max(void *job, const char *arg)
{
	return take_summary(job, WHERE_MAX, arg);
}

static int take_columns(void *context, const char *arg)
{
	return table_add_columns(&((struct search_command *)context)->table,
				 arg);
}

static void add_query_options(struct options *o, struct search_command *job)
{
	struct kv_search *s = &job->search;
	const struct option_row rows[] = {
		{"any", 0, NULL, "match any of the words", .given = &s->any},
		{"fuzzy", 0, NULL, "tolerate typos", .given = &s->fuzzy},
		{"field", 0, "NAME", "search only this member of JSON values",
		 .slice = &job->what.field},
		{"where", 'w', "CONDITION",
		 "only JSON values that meet it; repeatable",
		 .take = take_condition, .repeats = true},
		{"or", 0, "CONDITION",
		 "an alternative to the condition before it",
		 .take = take_alternative, .repeats = true},
		{"sort", 0, "[-]PATH",
		 "order by this member or text(PATH); '-': descending",
		 .slice = &job->what.sort},
		{"then", 0, "[-]PATH", "order ties by this member; repeatable",
		 .take = take_then, .repeats = true},
		{"count-by", 0, "PATH,...",
		 "print each value of these members, and its count; also "
		 "year(PATH), month(PATH) or day(PATH)",
		 .slice = &job->what.count_by},
		{"sum", 0, "PATH",
		 "print the sum of this member; also with --count-by",
		 .slice = &job->what.sum, .take = take_sum, .repeats = true},
		{"avg", 0, "PATH", "likewise, its average", .take = take_avg,
		 .repeats = true},
		{"min", 0, "PATH", "likewise, its least number, date or text",
		 .take = take_min, .repeats = true},
		{"max", 0, "PATH", "likewise, its greatest", .take = take_max,
		 .repeats = true},
		{"columns", 0, "PATH,...",
		 "print these members; " WHERE_KEY
		 " is the key, and * all members",
		 .take = take_columns, .repeats = true},
		{"similar", 0, NULL, "find the values most similar to TEXT",
		 .given = &job->similar},
		{"like", 0, "KEY",
		 "find the values most similar to that of KEY",
		 .given = &s->like_key, .text = &job->like},
		{"near", 0, "FILE", "find the vectors nearest to a JSON array",
		 .text = &job->near, .reads_input = true},
		{"hybrid", 0, NULL, "combine full-text and similarity ranking",
		 .given = &s->hybrid},
		{"prefix", 'p', "P", "only keys that begin with P",
		 .slice = &job->prefix},
		{"limit", 'n', "N",
		 "at most N results (all; 10 for similarity)",
		 .number = &s->limit, .min = 1},
		{"offset", 0, "N", "skip the first N results",
		 .number = &s->offset},
		{0},
	};

	options_add(o, rows, job);
}

static void add_output_options(struct options *o, struct search_command *job)
{
	struct kv_search *s = &job->search;
	const struct option_row rows[] = {
		{"count", 'c', NULL, "print the number of matches",
		 .given = &job->count},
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
		 .given = &job->formats.null},
		{"csv", 0, NULL,
		 "print CSV that is safe to open in a spreadsheet",
		 .given = &job->formats.csv},
		{"exact", 0, NULL,
		 "with --csv: keep formulas and control characters",
		 .given = &job->formats.exact},
		{"bom", 0, NULL,
		 "with --csv: begin with a byte order mark, for Excel",
		 .given = &job->formats.bom},
		{"stale-ok", 0, NULL,
		 "allow a stale read from any cluster node",
		 .given = &job->where.stale_ok},
		{0},
	};

	options_add(o, rows, job);
	options_add_client(o, &job->where, NULL);
}

/* What goes with what. */
static int check_options(struct search_command *job, size_t nwords)
{
	struct kv_search *s = &job->search;
	bool near_only = job->near != NULL && !s->hybrid;
	int ways = job->similar + s->like_key + s->hybrid + near_only;

	if (job->table.ncolumns != 0 && nwords == 0 && ways == 0 &&
	    !has_filter(&job->what))
		job->what.sort = slice_str(WHERE_KEY_ORDER);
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
	    (ways != 0 || !has_filter(&job->what) ||
	     job->what.field.data != NULL))
		return err_set(KV_EUSAGE, "missing QUERY");
	if (job->count && job->what.count_by.data != NULL)
		return err_set(KV_EUSAGE,
			       "--count and --count-by are mutually exclusive");
	if (ways != 0 && (s->any || s->fuzzy || job->count))
		return err_set(KV_EUSAGE, "--any, --fuzzy and --count apply "
					  "only to full-text search");
	if (ways != 0) {
		job->what.similar = true;
		job->printer.scores |= job->table.ncolumns == 0;
		if (s->limit == 0)
			s->limit = LIKE_LIMIT;
	}
	s->prefix = job->prefix.data;
	s->prefix_len = job->prefix.len;
	return record_choose_format(&job->formats, &job->printer.format);
}

static int choose_table(struct search_command *job)
{
	const struct client_search *what = &job->what;
	const struct search_query groups = {.count_by = what->count_by,
					    .sum = what->sum,
					    .summaries = what->summaries};
	struct table *t = &job->table;

	t->printer = &job->printer;
	t->has_bom = job->formats.bom;
	if (job->count &&
	    (job->nsummaries != 0 || t->ncolumns != 0 || job->formats.csv))
		return err_set(
			KV_EUSAGE,
			"--count cannot be combined with "
			"--sum, --avg, --min, --max, --columns or --csv");
	if (t->ncolumns != 0 && search_groups(&groups))
		return err_set(KV_EUSAGE,
			       "--columns cannot be combined with "
			       "--count-by, --sum, --avg, --min or --max");
	if (search_groups(&groups))
		return search_parse_groups(&groups, &t->by, &t->summaries);
	t->scores = job->printer.scores;
	t->values = job->search.values;
	t->snippets = job->search.snippets;
	job->search.values |= t->ncolumns != 0;
	return t->ncolumns == 0 && job->formats.csv
		       ? table_add_columns(t, WHERE_KEY)
		       : 0;
}

/* The words, with a blank between; or what standard input has. */
static int take_text(struct search_command *job, char **words, size_t nwords)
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

int arguments_parse(struct search_command *job, int argc, char **argv)
{
	struct client_search *what = &job->what;
	struct options o = {.usage = USAGE, .reads_input = true};
	int r = check_negative(argc, argv);

	if (r != 0)
		return r;
	add_query_options(&o, job);
	add_output_options(&o, job);
	options_parse(&o, argc, argv);
	if (buf_failed(&job->summaries))
		return err_no_memory("the summaries");
	if (job->nsummaries > (what->sum.data != NULL)) {
		what->sum = slice_of(NULL, 0);
		what->summaries = slice_from(buf_slice(&job->summaries), 1);
	}
	r = check_options(job, o.noperands);
	if (r == 0)
		r = choose_table(job);
	if (r == 0)
		r = take_text(job, o.operands, o.noperands);
	if (r == 0 && job->near != NULL)
		r = vector_file_read(job->near, &job->vector);
	if (job->then.len != 0) {
		buf_append_slice(&job->order, what->sort);
		buf_append_slice(&job->order, buf_slice(&job->then));
		what->sort = buf_slice(&job->order);
	}
	if (buf_failed(&job->then) || buf_failed(&job->order))
		return err_set(KV_ENOMEM, "out of memory");
	what->options = &job->search;
	what->where = job->conditions;
	what->text = buf_slice(&job->text);
	if (job->near != NULL)
		what->near = buf_slice(&job->vector);
	return r;
}

void arguments_release(struct search_command *job)
{
	table_release(&job->table);
	buf_release(&job->order);
	buf_release(&job->summaries);
	buf_release(&job->then);
	buf_release(&job->vector);
	buf_release(&job->text);
}
