/*
 * kv-get - print values.
 */
#include "cli/program.h"
#include "cli/watch/watch.h"

#include "base/clock.h"
#include "cli/database.h"
#include "cli/dump.h"
#include "cli/options.h"
#include "cli/print.h"
#include "client/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define USAGE                                                             \
	"usage: kv-get [options] KEY...\n"                                \
	"       kv-get [options] --prefix P | --range FROM TO\n"          \
	"       ... | kv-get [options] -\n"                               \
	"\n"                                                              \
	"Prints the exact value of one KEY, or one record per line for "  \
	"several.\n"                                                      \
	"'-' reads keys from a pipe or file. A collection is printed as " \
	"JSON.\n"                                                         \
	"\nExamples:\n"                                                   \
	"  $ kv-get colour\n"                                             \
	"  $ kv-get --prefix user:\n"

struct job {
	struct kv_options where;
	struct range range;
	struct printer printer;
	struct record_choice formats;
	bool has_range, count, dump, print_version, print_ttl, print_lag;
	bool formatted; /* a record even if it is one key's */
	bool redis;
	bool waits;
	uint64_t wait_ms;
	bool reads_keys; /* from standard input */
	struct database database;
	const char *fallback;
	char **keys;
	size_t nkeys;
};

static void add_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"prefix", 'p', "P", "all keys that begin with P ('': all)",
		 .given = &job->has_range, .slice = &job->range.prefix},
		{"range", 'R', "FROM TO", "all keys with FROM <= key < TO",
		 .given = &job->has_range, .slice = &job->range.from,
		 .second = &job->range.to},
		{"keys", 'k', NULL, "print keys only",
		 .given = &job->range.keys_only},
		{"values", 'v', NULL, "print values only, unescaped",
		 .given = &job->printer.values_only},
		{"count", 'c', NULL, "print the number of keys",
		 .given = &job->count},
		{"limit", 'n', "N", "at most N records",
		 .number = &job->range.limit, .min = 1},
		{"reverse", 'r', NULL, "in descending key order",
		 .given = &job->range.reverse},
		{"with-key", 'H', NULL, "print a record even for a single KEY",
		 .given = &job->formatted},
		{"json", 'j', NULL, "print one JSON object per line",
		 .given = &job->formats.json},
		{"null", '0', NULL, "print KEY NUL VALUE NUL, unescaped",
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
		{"default", 0, "VALUE",
		 "print VALUE if the single KEY is missing",
		 .text = &job->fallback},
		{"wait", 0, "DURATION",
		 "wait up to this long for the KEYs to exist",
		 .given = &job->waits, .number = &job->wait_ms,
		 .unit = OPTION_SECONDS},
		{"dump", 0, NULL, "write a backup that kv-set --bulk restores",
		 .given = &job->dump},
		{"redis", 0, NULL,
		 "with --dump: write commands for redis-cli --pipe",
		 .given = &job->redis},
		{"print-ttl", 0, NULL,
		 "print the remaining TTL of one KEY, in seconds",
		 .given = &job->print_ttl},
		{"print-version", 0, NULL,
		 "print the version of one KEY instead",
		 .given = &job->print_version},
		{"stale-ok", 0, NULL,
		 "allow a stale read from any cluster node",
		 .given = &job->where.stale_ok},
		{"print-lag", 0, NULL,
		 "report the replication lag of a stale read",
		 .given = &job->print_lag},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

/* "-" is a key after "--", and where no keys can come from. */
static bool means_input(const struct options *o)
{
	struct stat st;

	for (size_t i = 0; i < o->noperands; i++)
		if (strcmp(o->operands[i], "-") == 0)
			return !o->has_dashes &&
			       fstat(STDIN_FILENO, &st) == 0 &&
			       !S_ISCHR(st.st_mode);
	return false;
}

static int choose_output(struct job *job, const struct options *o)
{
	struct printer *p = &job->printer;
	const struct record_choice *f = &job->formats;

	job->keys = o->operands;
	job->nkeys = o->noperands;
	job->reads_keys = means_input(o);
	if (job->reads_keys && (job->nkeys != 1 || job->fallback != NULL ||
				job->print_version || job->print_ttl))
		return err_set(KV_EUSAGE,
			       "keys from standard input cannot be combined "
			       "with KEY, --default or --print-...; write "
			       "'-- -' for the key '-'");
	p->keys_only = job->range.keys_only;
	job->formatted |=
		p->keys_only || p->values_only || f->json || f->null || f->csv;
	if (p->values_only && (p->keys_only || f->json || f->csv))
		return err_set(KV_EUSAGE, "--values cannot be combined with "
					  "--keys, --json or --csv");
	if ((p->values_only || f->csv) &&
	    (job->count || job->dump || job->print_version || job->print_ttl))
		return err_set(KV_EUSAGE,
			       "--values and --csv cannot be combined with "
			       "--count, --dump or --print-...");
	p->has_bom = f->bom;
	return record_choose_format(f, &p->format);
}

/* What goes with what. --keys and --count alone mean the whole store. */
static int check_options(struct job *job)
{
	if (job->nkeys == 0 &&
	    (job->range.keys_only || job->count || job->dump))
		job->has_range = true;
	if (job->nkeys == 0 && !job->has_range)
		return err_set(KV_EUSAGE, "missing KEY, --prefix or --range");
	if (job->nkeys != 0 && job->has_range)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': KEY cannot be "
			       "combined with --prefix or --range",
			       job->keys[0]);
	if (job->nkeys != 0 &&
	    (job->count || job->range.limit != 0 || job->range.reverse))
		return err_set(KV_EUSAGE, "--count, --limit and --reverse "
					  "require --prefix or --range");
	if (job->dump &&
	    (job->nkeys != 0 || job->range.keys_only || job->count ||
	     job->range.limit != 0 || job->range.reverse ||
	     job->printer.format == RECORD_NUL))
		return err_set(KV_EUSAGE, "--dump can be combined only with "
					  "--prefix and --range");
	if ((job->print_version || job->print_ttl) && job->nkeys != 1)
		return err_set(KV_EUSAGE, "%s requires exactly one KEY",
			       job->print_ttl ? "--print-ttl"
					      : "--print-version");
	if (job->fallback != NULL && (job->nkeys != 1 || job->formatted ||
				      job->print_version || job->print_ttl))
		return err_set(KV_EUSAGE,
			       "--default requires exactly one KEY and no "
			       "option that changes the output");
	if (job->waits &&
	    (job->nkeys == 0 || job->reads_keys || job->where.stale_ok))
		return err_set(KV_EUSAGE,
			       "--wait requires KEY arguments, and cannot be "
			       "combined with --stale-ok");
	if (job->print_lag && !job->where.stale_ok)
		return err_set(KV_EUSAGE, "--print-lag requires --stale-ok");
	if (job->redis && (!job->dump || job->formatted))
		return err_set(KV_EUSAGE,
			       "--redis requires --dump and no other format");
	return 0;
}

static int select_database(struct job *job)
{
	int r = 0;

	if (job->has_range)
		r = database_range(&job->database, &job->range);
	for (size_t i = 0; r == 0 && i < job->nkeys; i++)
		r = database_key(&job->database, &job->keys[i]);
	job->printer.hides_database = job->database.chosen;
	if (database_is_0(&job->database))
		job->printer.scan_flags = SCAN_DATABASE_0;
	return r;
}

static void print_lag(struct client_lag lag)
{
	if (!lag.stale)
		fprintf(stderr, "kv-get: no lag: the leader answered\n");
	else if (lag.unknown)
		fprintf(stderr, "kv-get: lag unknown: one node answered "
				"without a quorum\n");
	else
		fprintf(stderr,
			"kv-get: lag: at least %" PRIu64
			" entries, last contact with the leader %" PRIu64
			" ms ago\n",
			lag.entries, lag.heard_ms);
}

/* `fallback`, unless NULL, stands in for the value of a missing key. */
static int print_value_or(struct printer *p, struct slice key,
			  const char *fallback)
{
	int r = print_value(p, key);

	if (r != KV_ENOTFOUND || fallback == NULL)
		return r;
	buf_append_str(&p->out.buf, fallback);
	if (isatty(p->out.fd))
		buf_append_char(&p->out.buf, '\n');
	return 0;
}

/* Progress must not mix with records on the terminal, or with a pager's. */
static bool shows_progress(const struct job *job)
{
	struct stat st;

	if (!job->has_range)
		return false;
	if (job->count || job->dump)
		return job->count || !isatty(STDOUT_FILENO);
	return fstat(STDOUT_FILENO, &st) == 0 && S_ISREG(st.st_mode);
}

/* Nothing was found. A script may expect that, and silence. */
static void hint_at_pattern(const struct job *job)
{
	struct slice prefix = job->range.prefix;
	bool has_star =
		prefix.len != 0 && memchr(prefix.data, '*', prefix.len) != NULL;

	for (size_t i = 0; i < job->nkeys; i++)
		has_star |= strchr(job->keys[i], '*') != NULL;
	if (has_star && isatty(STDOUT_FILENO))
		program_log("", program_invocation_short_name,
			    "no such key, and '*' is not a wildcard: use "
			    "--prefix P for all keys that begin with P");
}

static int run(struct job *job)
{
	struct printer *p = &job->printer;
	int r = 0;

	if (job->redis)
		print_commands_begin(p);
	else if (job->dump)
		out_write_ahead(&p->out, DUMP_BEGIN);
	for (size_t i = 0; r == 0 && i < job->nkeys; i++)
		r = client_check_key(slice_str(job->keys[i]));
	p->opens_lazily = job->nkeys != 0;
	if (r == 0 && !job->reads_keys)
		r = print_open(p, &job->where);
	/* kv-set accepts empty input, but refuses a dump that is cut off. */
	if (r != 0 && job->dump)
		buf_append_str(&p->out.buf, job->redis ? "*" : DUMP_FIRST_LINE);
	if (r != 0)
		return r;
	progress_begin_quietly(&p->progress,
			       shows_progress(job) ? STDERR_FILENO : -1);
	if (job->reads_keys)
		r = print_listed(p, &job->where, job->database.number);
	else if (job->count)
		r = print_count(p, &job->range);
	else if (job->redis)
		r = print_commands(p, &job->range);
	else if (job->dump)
		r = print_dump(p, &job->range);
	else if (job->has_range)
		r = print_range(p, &job->range);
	else if (job->print_version)
		r = print_version(p, slice_str(job->keys[0]));
	else if (job->print_ttl)
		r = print_ttl(p, slice_str(job->keys[0]));
	else if (job->nkeys == 1 && !job->formatted)
		r = print_value_or(p, slice_str(job->keys[0]), job->fallback);
	else
		r = print_keys(p, job->keys, job->nkeys);
	progress_erase(&p->progress);
	if (r == KV_ENOTFOUND && p->printed == 0)
		hint_at_pattern(job);
	if (p->db != NULL && (job->print_lag || client_lag(p->db).unknown) &&
	    (r == 0 || r == KV_ENOTFOUND))
		print_lag(client_lag(p->db));
	kv_close(p->db);
	return r;
}

/* If the keys are gone again when they are read, the wait continues. */
static int wait_and_run(struct job *job)
{
	uint64_t deadline_ms = clock_monotonic_ms() + job->wait_ms;
	int r;

	do {
		r = 0;
		buf_clear(&job->printer.out.buf);
		for (size_t i = 0; r == 0 && i < job->nkeys; i++)
			r = wait_for_key(&job->where, slice_str(job->keys[i]),
					 deadline_ms);
		if (r == 0)
			r = run(job);
	} while (r == KV_ENOTFOUND && job->printer.printed == 0 &&
		 clock_monotonic_ms() < deadline_ms);
	return r;
}

int main(int argc, char **argv)
{
	struct job job = {.where.read_only = true};
	struct options o = {.usage = USAGE, .reads_input = true};
	struct out *out = &job.printer.out;
	int r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = choose_output(&job, &o);
	if (r == 0)
		r = check_options(&job);
	if (r == 0)
		r = select_database(&job);
	out_init(out, STDOUT_FILENO, "standard output");
	if (r != 0)
		r = options_fail(&o, r);
	else
		r = program_end(out,
				database_reword(&job.database,
						job.waits ? wait_and_run(&job)
							  : run(&job)));
	arena_release(&job.database.memory);
	return r;
}
