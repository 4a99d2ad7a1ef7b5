/*
 * kv-search - find values by what is in them.
 */
#include "program.h"

#include "base/parse.h"
#include "base/text.h"
#include "cli/hits.h"
#include "cli/options.h"
#include "cli/progress.h"
#include "cli/vector_file.h"
#include "client/client.h"
#include "txn/query.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>

#define HELP                                                                   \
	"usage: kv-search [options] QUERY...\n"                                \
	"       kv-search [options] --similar TEXT... | --like KEY | --near "  \
	"FILE\n"                                                               \
	"\n"                                                                   \
	"Prints the keys whose values contain all words of QUERY, best match " \
	"first.\n"                                                             \
	"'-' reads the query from standard input.\n"                           \
	"\n"                                                                   \
	"  A OR B, A NOT B, -B, \"A PHRASE\", PRE*, ( )\n"                     \
	"\n"                                                                   \
	"      --any              match any of the words\n"                    \
	"      --fuzzy            tolerate typos\n"                            \
	"      --field NAME       search only this member of JSON values\n"    \
	"      --similar          find the values most similar to TEXT\n"      \
	"      --like KEY         find the values most similar to that of "    \
	"KEY\n"                                                                \
	"      --near FILE        find the vectors nearest to a JSON array\n"  \
	"      --hybrid           combine full-text and similarity ranking\n"  \
	"  -p, --prefix P         only keys that begin with P\n"               \
	"  -n, --limit N          at most N results (all; 10 for "             \
	"similarity)\n"                                                        \
	"      --offset N         skip the first N results\n"                  \
	"  -c, --count            print the number of matches\n"               \
	"  -s, --scores           also print the scores\n"                     \
	"  -v, --values           also print the values\n"                     \
	"      --snippet          also print an excerpt with the matching "    \
	"words\n"                                                              \
	"  -j, --json             print one JSON object per line\n"            \
	"  -0, --null             print KEY NUL, for xargs -0\n"               \
	"      --stale-ok         allow a stale read from any cluster "        \
	"node\n" CLIENT_OPTIONS_HELP

#define SHORT_OPTIONS "p:n:csvj0" CLIENT_OPTIONS_SHORT

enum {
	OPT_ANY = 256,
	OPT_FUZZY,
	OPT_SIMILAR,
	OPT_LIKE,
	OPT_NEAR,
	OPT_FIELD,
	OPT_HYBRID,
	OPT_OFFSET,
	OPT_SNIPPET,
	OPT_STALE_OK,
};

static const struct option long_options[] = {
	{"any", no_argument, NULL, OPT_ANY},
	{"fuzzy", no_argument, NULL, OPT_FUZZY},
	{"similar", no_argument, NULL, OPT_SIMILAR},
	{"like", required_argument, NULL, OPT_LIKE},
	{"near", required_argument, NULL, OPT_NEAR},
	{"field", required_argument, NULL, OPT_FIELD},
	{"hybrid", no_argument, NULL, OPT_HYBRID},
	{"prefix", required_argument, NULL, 'p'},
	{"limit", required_argument, NULL, 'n'},
	{"offset", required_argument, NULL, OPT_OFFSET},
	{"count", no_argument, NULL, 'c'},
	{"scores", no_argument, NULL, 's'},
	{"values", no_argument, NULL, 'v'},
	{"snippet", no_argument, NULL, OPT_SNIPPET},
	{"json", no_argument, NULL, 'j'},
	{"null", no_argument, NULL, '0'},
	{"stale-ok", no_argument, NULL, OPT_STALE_OK},
	CLIENT_OPTIONS_LONG,
};

/* By likeness something is always found: the best are wanted. */
#define LIKE_LIMIT 10u

struct job {
	struct kv_options where;
	struct kv_search search;
	struct hit_printer printer;
	struct progress_line progress;
	struct buf text, vector;
	struct slice field;
	const char *like, *near;
	bool similar, count;
};

static int take_option(struct job *job, int letter)
{
	struct kv_search *s = &job->search;

	switch (letter) {
	case OPT_ANY:
		s->any = true;
		return 0;
	case OPT_FUZZY:
		s->fuzzy = true;
		return 0;
	case OPT_SIMILAR:
		job->similar = true;
		return 0;
	case OPT_LIKE:
		job->like = optarg;
		s->like_key = true;
		return 0;
	case OPT_NEAR:
		job->near = optarg;
		return 0;
	case OPT_FIELD:
		job->field = slice_str(optarg);
		return 0;
	case OPT_HYBRID:
		s->hybrid = true;
		return 0;
	case 'p':
		s->prefix = optarg;
		s->prefix_len = strlen(optarg);
		return 0;
	case 'n':
		return parse_number("--limit", optarg, 1, INT64_MAX, &s->limit);
	case OPT_OFFSET:
		return parse_number("--offset", optarg, 0, INT64_MAX,
				    &s->offset);
	case 'c':
		job->count = true;
		return 0;
	case 's':
		job->printer.scores = true;
		return 0;
	case 'v':
		s->values = true;
		return 0;
	case OPT_SNIPPET:
		s->snippets = true;
		return 0;
	case 'j':
	case '0':
		return record_choose_format(&job->printer.format, letter);
	case OPT_STALE_OK:
		job->where.stale_ok = true;
		return 0;
	default:
		return client_option(&job->where, letter, optarg);
	}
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
	if (ways != 0 && job->field.data != NULL)
		return err_set(KV_EUSAGE,
			       "--field applies only to full-text search");
	if (ways > 1)
		return err_set(KV_EUSAGE, "--similar, --like and --hybrid are "
					  "mutually exclusive");
	if (s->like_key && nwords != 0)
		return err_set(KV_EUSAGE,
			       "--like KEY cannot be combined with a query");
	if (!s->like_key && !near_only && nwords == 0)
		return err_set(KV_EUSAGE, "missing QUERY");
	if (ways != 0 && (s->any || s->fuzzy || s->offset || job->count))
		return err_set(KV_EUSAGE,
			       "--any, --fuzzy, --offset and --count apply "
			       "only to full-text search");
	if (ways != 0) {
		job->similar = true;
		job->printer.scores = true;
		if (s->limit == 0)
			s->limit = LIKE_LIMIT;
	}
	return 0;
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

static int take_snippet(void *arg, const struct kv_hit *hit)
{
	record_escape(arg, slice_of(hit->key, hit->key_len));
	buf_append_str(arg, ": ");
	hit_show_snippet(arg, hit);
	return 0;
}

/* Says to a person what a typo may have hidden. */
static void suggest(const struct job *job, kv *db)
{
	struct kv_search again = job->search;
	const struct client_search what = {.options = &again,
					   .text = buf_slice(&job->text),
					   .field = job->field};
	struct buf first = {0};
	uint64_t total;

	again.fuzzy = again.snippets = true;
	again.limit = 1;
	again.mark = HIT_MARK;
	again.unmark = HIT_UNMARK;
	if (client_search(db, &what, take_snippet, &first, &total) == 0 &&
	    total != 0)
		fprintf(stderr,
			"kv-search: no matches; --fuzzy finds %" PRIu64
			"; the best is %.*s\n",
			total, (int)first.len, first.data);
	buf_release(&first);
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

static int search(struct job *job, kv *db, uint64_t *total)
{
	struct client_search what = {.options = &job->search,
				     .text = buf_slice(&job->text),
				     .field = job->field,
				     .similar = job->similar};
	int r;

	if (job->near != NULL)
		what.near = buf_slice(&job->vector);
	progress_begin(&job->progress, STDERR_FILENO, 0);
	client_on_progress(db, show_progress, &job->progress);
	r = client_search(db, &what, job->count ? NULL : print_hit, job, total);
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
	if (r == KV_ENOTFOUND && !job->similar && !s->fuzzy && total == 0 &&
	    isatty(STDERR_FILENO))
		suggest(job, db);
	kv_close(db);
	return r;
}

int main(int argc, char **argv)
{
	struct job job = {.where.read_only = true};
	int letter, r = 0;
	size_t nwords;

	program_begin();
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = take_option(&job, letter);
	}
	nwords = (size_t)(argc - optind);
	if (r == 0)
		r = check_options(&job, nwords);
	if (r == 0)
		r = take_text(&job, argv + optind, nwords);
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
