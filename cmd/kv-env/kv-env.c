/*
 * kv-env - run a command with stored keys as its environment.
 */
#include "kv-env_watch.h"

#include "cli/database.h"
#include "cli/options.h"
#include "cli/prefix.h"
#include "cli/program.h"

#define USAGE                                                                  \
	"usage: kv-env [options] -p PREFIX... [[--] COMMAND [ARGUMENT...]]\n"  \
	"\n"                                                                   \
	"Runs COMMAND with a variable for each key under the prefixes: with\n" \
	"-p app:, the key app:db:host becomes DB_HOST. Without a COMMAND, "    \
	"it\n"                                                                 \
	"prints them for a shell to evaluate.\n"                               \
	"\nExample:\n"                                                         \
	"  $ kv-env -p app: printenv PORT\n"

#define PREFIXES_MAX 64u

struct job {
	struct kv_options where;
	struct database database;
	struct environment environment;
	struct supervision supervision;
	struct slice prefixes[PREFIXES_MAX];
	size_t nprefixes;
	bool watch, has_watch_option, any_suffix;
};

static int take_prefix(void *context, const char *prefix)
{
	struct job *job = context;

	if (job->nprefixes == PREFIXES_MAX)
		return err_set(KV_EUSAGE, "at most %u prefixes are allowed",
			       PREFIXES_MAX);
	job->prefixes[job->nprefixes++] = slice_str(prefix);
	return 0;
}

static int take_allowed(void *context, const char *name)
{
	return environment_allow(&((struct job *)context)->environment, name);
}

static void add_options(struct options *o, struct job *job)
{
	struct supervision *s = &job->supervision;
	const struct option_row rows[] = {
		{"prefix", 'p', "P",
		 "use the keys that begin with P; may be repeated, and later "
		 "ones win",
		 .take = take_prefix, .repeats = true},
		{"any-suffix", 0, NULL, ANY_SUFFIX_HELP,
		 .given = &job->any_suffix},
		{"keep-case", 'k', NULL, "do not convert names to upper case",
		 .given = &job->environment.keeps_case},
		{"allow", 0, "NAME",
		 "let a key set a protected variable, such as PATH or "
		 "'GIT_AUTHOR_*'",
		 .take = take_allowed, .repeats = true},
		{"watch", 'w', NULL, "restart COMMAND when a variable changes",
		 .given = &job->watch},
		{"interval", 0, "SECONDS",
		 "with --watch: time between checks (1)",
		 .given = &job->has_watch_option, .small = &s->interval_ms,
		 .unit = OPTION_SECONDS, .min = 1},
		{"grace", 0, "SECONDS",
		 "with --watch: time from SIGTERM to SIGKILL (10)",
		 .given = &job->has_watch_option, .small = &s->grace_ms,
		 .unit = OPTION_SECONDS},
		{"stale-ok", 0, NULL,
		 "allow a stale read from any cluster node",
		 .given = &job->where.stale_ok},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

static int check_options(struct job *job, bool has_command)
{
	int r = 0;

	if (job->nprefixes == 0)
		return err_set(KV_EUSAGE, "missing -p PREFIX");
	if (job->watch && !has_command)
		return err_set(KV_EUSAGE, "--watch requires a COMMAND");
	if (job->has_watch_option && !job->watch)
		return err_set(KV_EUSAGE,
			       "--interval and --grace require --watch");
	for (size_t i = 0; r == 0 && !job->any_suffix && i < job->nprefixes;
	     i++)
		r = environment_check_prefix(job->prefixes[i]);
	for (size_t i = 0; r == 0 && i < job->nprefixes; i++)
		r = database_prefix_of(&job->database, &job->prefixes[i]);
	return r;
}

/* It closes the store again, so that the command can open it. */
static int read_variables(void *arg)
{
	struct job *job = arg;
	kv *db = NULL;
	int r = kv_open(&db, &job->where);

	if (r == 0)
		r = environment_read(&job->environment, db, job->prefixes,
				     job->nprefixes);
	kv_close(db);
	return database_reword(&job->database, r);
}

int main(int argc, char **argv)
{
	struct job job = {
		.where.read_only = true,
		.supervision = {&job.environment, read_variables, &job,
				.interval_ms = 1000, .grace_ms = 10000},
	};
	struct options o = {.usage = USAGE, .stops = true};
	struct out out;
	int r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	job.supervision.command = o.noperands != 0 ? o.operands : NULL;
	out_init(&out, STDOUT_FILENO, "standard output");
	r = check_options(&job, o.noperands != 0);
	if (r != 0)
		r = program_fail(r);
	else if ((r = read_variables(&job)) == 0 && job.watch)
		r = supervise(&job.supervision);
	else
		r = environment_use(&job.environment, r,
				    job.supervision.command, &out);
	environment_release(&job.environment);
	arena_release(&job.database.memory);
	return r;
}
