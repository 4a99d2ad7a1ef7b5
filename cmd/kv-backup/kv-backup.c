/*
 * kv-backup - incremental backups and point-in-time restore.
 */
#include "kv-backup_parts.h"
#include "program.h"

#include "backup/report.h"
#include "backup/verify.h"
#include "base/clock.h"
#include "base/parse.h"
#include "cli/dump.h"
#include "cli/options.h"
#include "client/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#define HELP                                                                  \
	"usage: kv-backup [options] [--follow] [--keep DURATION] ARCHIVE\n"   \
	"       kv-backup --dump [--at TIME] [-p PREFIX] ARCHIVE\n"           \
	"       kv-backup --list | --verify | --log KEY ARCHIVE\n"            \
	"       kv-backup --prune --keep DURATION ARCHIVE\n"                  \
	"\n"                                                                  \
	"Backs a store up into the directory ARCHIVE: all of it the first "   \
	"time,\n"                                                             \
	"then only the changes. Restore with 'kv-backup --dump | kv-set "     \
	"--bulk'.\n"                                                          \
	"\n"                                                                  \
	"  -f, --follow           back up continuously, until SIGTERM\n"      \
	"      --interval SECONDS with --follow: time between files (1)\n"    \
	"      --base             copy all of the store again\n"              \
	"      --keep DURATION    then remove older states: 12h, '7 days'\n"  \
	"      --prune            only remove them, without a backup\n"       \
	"      --dump             print the latest state as a dump\n"         \
	"      --at TIME          the state at an ISO 8601 time, @SECONDS,\n" \
	"                         '10 minutes ago', or a position\n"          \
	"  -p, --prefix P         only the keys that begin with P\n"          \
	"      --db N             with --dump or --log: only Redis's "        \
	"database N\n"                                                        \
	"  -l, --list             print the times that can be restored\n"     \
	"      --log KEY          print each value of KEY, with its time\n"   \
	"  -j, --json             with --list or --log: print JSON lines\n"   \
	"      --verify           check every file\n" CLIENT_OPTIONS_HELP

#define SHORT_OPTIONS "flp:j" CLIENT_OPTIONS_SHORT

enum {
	OPT_INTERVAL = 256,
	OPT_BASE,
	OPT_KEEP,
	OPT_PRUNE,
	OPT_DUMP,
	OPT_AT,
	OPT_DB,
	OPT_LOG,
	OPT_VERIFY,
};

static const struct option long_options[] = {
	{"follow", no_argument, NULL, 'f'},
	{"interval", required_argument, NULL, OPT_INTERVAL},
	{"base", no_argument, NULL, OPT_BASE},
	{"keep", required_argument, NULL, OPT_KEEP},
	{"prune", no_argument, NULL, OPT_PRUNE},
	{"dump", no_argument, NULL, OPT_DUMP},
	{"at", required_argument, NULL, OPT_AT},
	{"db", required_argument, NULL, OPT_DB},
	{"prefix", required_argument, NULL, 'p'},
	{"list", no_argument, NULL, 'l'},
	{"log", required_argument, NULL, OPT_LOG},
	{"json", no_argument, NULL, 'j'},
	{"verify", no_argument, NULL, OPT_VERIFY},
	CLIENT_OPTIONS_LONG,
};

static int take_action(struct job *job, enum action action)
{
	if (job->action != BACK_UP)
		return err_set(KV_EUSAGE, "give only one of --dump, --list, "
					  "--log, --verify and --prune");
	job->action = action;
	return 0;
}

static int take_option(struct job *job, int letter)
{
	switch (letter) {
	case 'f':
		job->follow = true;
		return 0;
	case OPT_INTERVAL:
		return parse_seconds("--interval", optarg, &job->interval_ms);
	case OPT_BASE:
		job->new_base = true;
		return 0;
	case OPT_KEEP:
		job->prunes = true;
		return duration_parse("--keep", optarg, &job->keep);
	case OPT_PRUNE:
		return take_action(job, PRUNE);
	case OPT_DUMP:
		return take_action(job, DUMP);
	case OPT_AT:
		job->selects = true;
		return moment_parse("--at", optarg, clock_wall_ms() / 1000,
				    &job->at);
	case 'p':
		job->selects = true;
		job->prefix = slice_str(optarg);
		return 0;
	case OPT_DB:
		return database_choose(&job->database, optarg);
	case 'l':
		return take_action(job, LIST);
	case OPT_LOG:
		job->key = slice_str(optarg);
		return take_action(job, LOG);
	case 'j':
		job->json = true;
		return 0;
	case OPT_VERIFY:
		return take_action(job, VERIFY);
	default:
		return client_option(&job->where, letter, optarg);
	}
}

static int check_job(const struct job *job, int operands)
{
	const char *why = NULL;

	if (operands != 1)
		why = "expected one operand, the archive's directory";
	else if (job->action != BACK_UP &&
		 (job->where.address != NULL || job->where.dir != NULL ||
		  job->follow || job->new_base))
		why = "-a, -d, --follow and --base are only for taking a "
		      "backup";
	else if (job->interval_ms != 0 && !job->follow)
		why = "--interval requires --follow";
	else if (job->action == PRUNE && !job->prunes)
		why = "--prune requires --keep";
	else if (job->prunes && job->action != BACK_UP && job->action != PRUNE)
		why = "--keep requires a backup or --prune";
	else if (job->selects && job->action != DUMP)
		why = "--at and --prefix require --dump";
	else if (job->database.chosen && job->action != DUMP &&
		 job->action != LOG)
		why = "--db requires --dump or --log";
	else if (job->json && job->action != LIST && job->action != LOG)
		why = "--json requires --list or --log";
	if (why != NULL)
		return err_set(KV_EUSAGE, "%s", why);
	return job->action == LOG ? client_check_key(job->key) : 0;
}

/* A hash of the kernel's boot ID; 0 if it is not available. */
static uint64_t boot_id(void)
{
	char id[37] = "";
	FILE *f = fopen("/proc/sys/kernel/random/boot_id", "re");

	if (f == NULL)
		return 0;
	(void)!fread(id, 1, sizeof(id) - 1, f);
	(void)fclose(f);
	return id[0] == '\0' ? 0 : XXH3_64bits(id, strlen(id));
}

struct archive job_archive(const struct job *job)
{
	const char *spool_dir = getenv("TMPDIR");

	return (struct archive){
		.fs = fs_posix(),
		.dir = job->archive,
		.spool_dir = spool_dir != NULL && spool_dir[0] != '\0'
				     ? spool_dir
				     : "/var/tmp",
		.sort_bytes = SORTER_BYTES,
		.fan_in = MERGER_FAN_IN,
		.now_ms = clock_wall_ms,
		.boot = boot_id(),
		.warn = program_complain,
		.is_read = has_readers,
	};
}

static int read_archive(const struct job *job, struct out *out)
{
	struct archive a = job_archive(job);
	struct archive_lock lock = lock_for_reading(a.dir);
	int r = archive_list_some(&a);

	if (r == 0 && job->action == DUMP)
		r = report_dump(&a, job->at, job->prefix,
				database_is_0(&job->database), out);
	else if (r == 0 && job->action == LIST)
		r = report_periods(&a, job->json, out);
	else if (r == 0 && job->action == LOG)
		r = report_key(&a, job->key, job->json, out);
	else if (r == 0)
		r = verify_archive(&a);
	unlock(&lock);
	archive_release(&a);
	return r;
}

int main(int argc, char **argv)
{
	struct job job = {.where.read_only = true};
	struct out out;
	int letter, r = 0;

	program_begin();
	while (r == 0 && (letter = program_option(argc, argv, SHORT_OPTIONS,
						  long_options)) != -1) {
		if (letter == 'h')
			return program_print(HELP);
		if (letter == 'V')
			return program_version();
		r = take_option(&job, letter);
	}
	if (r == 0)
		r = check_job(&job, argc - optind);
	if (r == 0 && !database_is_0(&job.database))
		r = database_prefix_of(&job.database, job.action == LOG
							      ? &job.key
							      : &job.prefix);
	if (r != 0)
		return program_fail(r);
	job.archive = argv[optind];
	out_init(&out, STDOUT_FILENO, "standard output");
	r = job.action == BACK_UP || job.action == PRUNE
		    ? write_archive(&job)
		    : read_archive(&job, &out);
	arena_release(&job.database.memory);
	/* kv-set accepts empty input, but refuses a truncated dump. */
	if (r != 0 && job.action == DUMP && out.buf.data == NULL)
		buf_append_str(&out.buf, DUMP_FIRST_LINE);
	return program_end(&out, r);
}
