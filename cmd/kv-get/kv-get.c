/*
 * kv-get - print values.
 */
#include "kv-get_follow.h"
#include "program.h"

#include "base/parse.h"
#include "cli/database.h"
#include "cli/dump.h"
#include "cli/environment.h"
#include "cli/options.h"
#include "cli/print.h"
#include "client/client.h"
#include "client/open.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define HELP                                                                   \
	"usage: kv-get [options] KEY...\n"                                     \
	"       kv-get [options] --prefix P | --range FROM TO\n"               \
	"       kv-get [options] --prefix P --env [--exec COMMAND...]\n"       \
	"\n"                                                                   \
	"Prints the exact value of one KEY, or one record per line for "       \
	"several.\n"                                                           \
	"A hash, list, set, sorted set or stream is printed as JSON.\n"        \
	"\n"                                                                   \
	"  -p, --prefix P         all keys that begin with P ('': all)\n"      \
	"  -R, --range FROM TO    all keys with FROM <= key < TO\n"            \
	"  -k, --keys             print keys only\n"                           \
	"  -c, --count            print the number of keys\n"                  \
	"  -n, --limit N          at most N records\n"                         \
	"  -r, --reverse          in descending key order\n"                   \
	"  -H, --with-key         print a record even for a single KEY\n"      \
	"  -j, --json             print one JSON object per line\n"            \
	"  -0, --null             print KEY NUL VALUE NUL, unescaped\n"        \
	"      --default VALUE    print VALUE if the single KEY is missing\n"  \
	"      --dump             write a backup that kv-set --bulk "          \
	"restores\n"                                                           \
	"      --redis            with --dump: write commands for redis-cli "  \
	"--pipe\n"                                                             \
	"      --env              print the keys under P as shell variables\n" \
	"      --allow NAME       with --env: let a key set a protected "      \
	"variable\n"                                                           \
	"      --follow           print the current records, then stream "     \
	"changes\n"                                                            \
	"      --once             with --follow: exit when caught up\n"        \
	"      --after N          only changes after position N, or 'now'\n"   \
	"      --state FILE       resume from the position in FILE, and "      \
	"update it\n"                                                          \
	"      --exec COMMAND...  run COMMAND for changes, or with the "       \
	"variables;\n"                                                         \
	"                         must be the last option\n"                   \
	"      --print-ttl        print the remaining TTL of one KEY, in "     \
	"seconds\n"                                                            \
	"      --print-version    print the version of one KEY instead\n"      \
	"      --stale-ok         allow a stale read from any cluster node\n"  \
	"      --print-lag        report the replication lag of a stale "      \
	"read\n" DATABASE_OPTION_HELP CLIENT_OPTIONS_HELP

enum {
	OPT_PRINT_VERSION = 256,
	OPT_PRINT_TTL,
	OPT_DEFAULT,
	OPT_DUMP,
	OPT_REDIS,
	OPT_DB,
	OPT_ENV,
	OPT_ALLOW,
	OPT_FOLLOW,
	OPT_ONCE,
	OPT_AFTER,
	OPT_STATE,
	OPT_EXEC,
	OPT_STALE_OK,
	OPT_PRINT_LAG
};

struct job {
	struct kv_options where;
	struct range range;
	struct printer printer;
	bool has_range, count, dump, print_version, print_ttl, print_lag;
	bool formatted; /* a record even if it is one key's */
	bool follow, once, env, redis;
	struct database database;
	struct environment environment;
	const char *after, *state, *fallback;
	char **command; /* ends with NULL */
	int status;	/* of the command, if it ended us */
	char **keys;
	size_t nkeys;
};

#define SHORT_OPTIONS "p:R:kcn:rHj0" CLIENT_OPTIONS_SHORT

static const struct option long_options[] = {
	{"prefix", required_argument, NULL, 'p'},
	{"range", required_argument, NULL, 'R'},
	{"keys", no_argument, NULL, 'k'},
	{"count", no_argument, NULL, 'c'},
	{"limit", required_argument, NULL, 'n'},
	{"reverse", no_argument, NULL, 'r'},
	{"with-key", no_argument, NULL, 'H'},
	{"json", no_argument, NULL, 'j'},
	{"null", no_argument, NULL, '0'},
	{"default", required_argument, NULL, OPT_DEFAULT},
	{"dump", no_argument, NULL, OPT_DUMP},
	{"redis", no_argument, NULL, OPT_REDIS},
	{"db", required_argument, NULL, OPT_DB},
	{"env", no_argument, NULL, OPT_ENV},
	{"allow", required_argument, NULL, OPT_ALLOW},
	{"follow", no_argument, NULL, OPT_FOLLOW},
	{"once", no_argument, NULL, OPT_ONCE},
	{"after", required_argument, NULL, OPT_AFTER},
	{"state", required_argument, NULL, OPT_STATE},
	{"exec", required_argument, NULL, OPT_EXEC},
	{"print-version", no_argument, NULL, OPT_PRINT_VERSION},
	{"print-ttl", no_argument, NULL, OPT_PRINT_TTL},
	{"stale-ok", no_argument, NULL, OPT_STALE_OK},
	{"print-lag", no_argument, NULL, OPT_PRINT_LAG},
	CLIENT_OPTIONS_LONG,
};

/* All that is left belongs to the command. What stood before the options is
 * still to be looked at, so the rest is kept apart. */
static int take_command(struct job *job, int *argc, char **argv)
{
	int n;

	if (strcmp(optarg, "--") == 0 && optind < *argc)
		optarg = argv[optind++];
	n = *argc - optind;
	job->command = calloc((size_t)n + 2, sizeof(*job->command));
	if (job->command == NULL)
		return err_set(KV_ENOMEM, "out of memory for the command");
	job->command[0] = optarg;
	for (int i = 0; i < n; i++)
		job->command[i + 1] = argv[optind + i];
	*argc = optind;
	return 0;
}

static int take_option(struct job *job, int letter, int argc, char **argv)
{
	switch (letter) {
	case 'p':
		job->range.prefix = slice_str(optarg);
		job->has_range = true;
		return 0;
	case 'R':
		if (optind == argc)
			return err_set(KV_EUSAGE,
				       "--range requires FROM and TO");
		job->range.from = slice_str(optarg);
		job->range.to = slice_str(argv[optind++]);
		job->has_range = true;
		return 0;
	case 'k':
		job->formatted = true;
		job->range.keys_only = true;
		job->printer.keys_only = true;
		return 0;
	case 'c':
		job->count = true;
		return 0;
	case 'n':
		return parse_number("--limit", optarg, 1, INT64_MAX,
				    &job->range.limit);
	case 'r':
		job->range.reverse = true;
		return 0;
	case 'H':
		job->formatted = true;
		return 0;
	case 'j':
	case '0':
		job->formatted = true;
		return record_choose_format(&job->printer.format, letter);
	case OPT_STALE_OK:
		job->where.stale_ok = true;
		return 0;
	case OPT_PRINT_LAG:
		job->print_lag = true;
		return 0;
	case OPT_DEFAULT:
		job->fallback = optarg;
		return 0;
	case OPT_DUMP:
		job->dump = true;
		return 0;
	case OPT_REDIS:
		job->redis = true;
		return 0;
	case OPT_DB:
		return database_choose(&job->database, optarg);
	case OPT_ENV:
		job->env = true;
		return 0;
	case OPT_ALLOW:
		return environment_allow(&job->environment, optarg);
	case OPT_FOLLOW:
		job->follow = true;
		return 0;
	case OPT_ONCE:
		job->once = true;
		return 0;
	case OPT_AFTER:
		job->after = optarg;
		return 0;
	case OPT_STATE:
		job->state = optarg;
		return 0;
	case OPT_PRINT_TTL:
		job->print_ttl = true;
		return 0;
	case OPT_PRINT_VERSION:
		job->print_version = true;
		return 0;
	default:
		return client_option(&job->where, letter, optarg);
	}
}

static int check_follow(const struct job *job)
{
	if (!job->follow)
		return job->once
			       ? err_set(KV_EUSAGE, "--once requires --follow")
			       : 0;
	if (job->nkeys != 0 || job->range.from.len != 0 ||
	    job->range.to.len != 0 || job->range.reverse ||
	    job->range.keys_only || job->count || job->dump ||
	    job->print_version || job->print_ttl || job->where.stale_ok ||
	    job->printer.format == RECORD_NUL)
		return err_set(
			KV_EUSAGE,
			"--follow can be combined only with --prefix, "
			"--once, --after, --state, --limit, --json and --exec");
	return 0;
}

static int check_env(const struct job *job)
{
	if (!job->env)
		return job->environment.allowed.len == 0
			       ? 0
			       : err_set(KV_EUSAGE, "--allow requires --env");
	if (job->nkeys != 0)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': --env takes --prefix "
			       "P, and a command after --exec",
			       job->keys[0]);
	if (job->range.from.len != 0 || job->range.to.len != 0 ||
	    job->range.reverse || job->range.limit != 0 || job->formatted ||
	    job->count || job->dump || job->follow)
		return err_set(KV_EUSAGE,
			       "--env can be combined only with --prefix, "
			       "--allow, --stale-ok and --exec");
	return job->has_range ? 0
			      : err_set(KV_EUSAGE, "--env requires --prefix");
}

/* What goes with what. --keys and --count alone mean the whole store. */
static int check_options(struct job *job)
{
	if (!job->follow && (job->after != NULL || job->state != NULL ||
			     (job->command != NULL && !job->env)))
		return err_set(KV_EUSAGE,
			       "--after, --state and --exec require --follow; "
			       "--exec also works with --env");
	if (job->nkeys == 0 &&
	    (job->range.keys_only || job->count || job->dump || job->follow))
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
	    (job->range.keys_only || job->count || job->range.limit != 0 ||
	     job->range.reverse || job->printer.format == RECORD_NUL))
		return err_set(KV_EUSAGE, "--dump can be combined only with "
					  "--prefix and --range");
	if ((job->print_version || job->print_ttl) && job->nkeys != 1)
		return err_set(KV_EUSAGE, "%s requires exactly one KEY",
			       job->print_ttl ? "--print-ttl"
					      : "--print-version");
	if (job->fallback != NULL &&
	    (job->nkeys != 1 || job->formatted || job->dump ||
	     job->print_version || job->print_ttl))
		return err_set(KV_EUSAGE,
			       "--default requires exactly one KEY and no "
			       "option that changes the output");
	if (job->print_lag && !job->where.stale_ok)
		return err_set(KV_EUSAGE, "--print-lag requires --stale-ok");
	if (job->redis && (!job->dump || job->formatted))
		return err_set(KV_EUSAGE,
			       "--redis requires --dump and no other format");
	return check_follow(job);
}

static int select_database(struct job *job)
{
	int r = 0;

	if (job->follow || job->env)
		r = database_prefix_of(&job->database, &job->range.prefix);
	else if (job->has_range)
		r = database_range(&job->database, &job->range);
	for (size_t i = 0; r == 0 && i < job->nkeys; i++)
		r = database_key(&job->database, &job->keys[i]);
	job->printer.hides_database = job->database.chosen;
	if (database_is_0(&job->database))
		job->printer.scan_flags = SCAN_DATABASE_0;
	return r;
}

static int follow(struct job *job)
{
	const struct follow_job changes = {
		.what = {.prefix = job->range.prefix.data,
			 .prefix_len = job->range.prefix.len,
			 .after = job->after},
		.limit = job->range.limit,
		.json = job->printer.format == RECORD_JSON,
		.once = job->once,
		.hides_database = job->database.chosen,
		.state = job->state,
		.command = job->command,
	};
	int r = job->command != NULL ? open_tell_others(&job->where) : 0;

	return r != 0 ? r
		      : follow_changes(&job->printer.db, &changes,
				       &job->printer.out, &job->status);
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

	if (job->follow || job->env || !job->has_range)
		return false;
	if (job->count || job->dump)
		return job->count || !isatty(STDOUT_FILENO);
	return fstat(STDOUT_FILENO, &st) == 0 && S_ISREG(st.st_mode);
}

static int run(struct job *job)
{
	struct printer *p = &job->printer;
	int r = 0;

	for (size_t i = 0; r == 0 && i < job->nkeys; i++)
		r = client_check_key(slice_str(job->keys[i]));
	job->where.server_only = job->follow && !job->once;
	if (r == 0)
		r = kv_open(&p->db, &job->where);
	/* kv-set accepts empty input, but refuses a dump that is cut off. */
	if (r != 0 && job->dump && !job->redis)
		buf_append_str(&p->out.buf, DUMP_FIRST_LINE);
	if (r != 0)
		return r;
	if (client_is_embedded(p->db))
		out_hold(&p->out);
	progress_begin_quietly(&p->progress,
			       shows_progress(job) ? STDERR_FILENO : -1);
	if (job->follow)
		r = follow(job);
	else if (job->env)
		r = environment_read(&job->environment, p->db,
				     job->range.prefix);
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
	if (p->db != NULL && (job->print_lag || client_lag(p->db).unknown) &&
	    (r == 0 || r == KV_ENOTFOUND))
		print_lag(client_lag(p->db));
	kv_close(p->db);
	return r;
}

/* Prints the variables, or becomes the command. The store is closed by now, so
 * the command can open it. Returns the exit status. */
static int run_with_env(struct job *job)
{
	struct out *out = &job->printer.out;
	char **inherited = environ;
	sigset_t mask;
	int r = run(job);

	if (r == KV_ENOTFOUND)
		program_complain();
	if (r == 0 && job->command == NULL)
		r = environment_write(&job->environment, isatty(out->fd),
				      &out->buf);
	if (r != 0 || job->command == NULL)
		return program_end(out, r);
	sigprocmask(SIG_SETMASK, NULL, &mask);
	environ = job->environment.merged;
	r = program_become(job->command, -1, &mask);
	environ = inherited;
	return r;
}

int main(int argc, char **argv)
{
	struct job job = {.where.read_only = true};
	int letter, r = 0;

	program_begin();
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = letter == OPT_EXEC ? take_command(&job, &argc, argv)
				       : take_option(&job, letter, argc, argv);
	}
	job.keys = argv + optind;
	job.nkeys = (size_t)(argc - optind);
	if (r == 0)
		r = check_env(&job);
	if (r == 0)
		r = check_options(&job);
	if (r == 0)
		r = select_database(&job);
	out_init(&job.printer.out, STDOUT_FILENO, "standard output");
	if (r != 0)
		r = program_fail(r);
	else if (job.env)
		r = run_with_env(&job);
	else
		r = program_end(&job.printer.out, run(&job));
	environment_release(&job.environment);
	arena_release(&job.database.memory);
	free(job.command);
	return job.status != 0 ? job.status : r;
}
