/*
 * kv-backup - incremental backups and point-in-time restore.
 */
#include "cli/program.h"
#include "kv-backup_parts.h"

#include "backup/report.h"
#include "backup/verify.h"
#include "base/clock.h"
#include "base/parse.h"
#include "cli/dump.h"
#include "cli/options.h"
#include "cli/prefix.h"
#include "client/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#define USAGE                                                                  \
	"usage: kv-backup [options] [--follow] [--keep DURATION] ARCHIVE\n"    \
	"       kv-backup [options] --restore [--at TIME] [-p P | --key KEY] " \
	"ARCHIVE\n"                                                            \
	"       kv-backup --dump [--at TIME] [-p P | --key KEY] ARCHIVE\n"     \
	"       kv-backup --list | --verify | --log KEY ARCHIVE\n"             \
	"       kv-backup --prune --keep DURATION ARCHIVE\n"                   \
	"\n"                                                                   \
	"Backs a store up into the directory ARCHIVE: all of it the first "    \
	"time,\n"                                                              \
	"then only the changes. The second example restores the latest "       \
	"state.\n"                                                             \
	"\nExamples:\n"                                                        \
	"  $ kv-backup archive\n"                                              \
	"  $ kv-backup -d copy --restore archive\n"

/* A plain number could be meant as days. */
static int take_keep(void *context, const char *text)
{
	struct job *job = context;
	uint64_t ms;
	int r = parse_duration("--keep", text, 0, 0, &ms);

	job->keep = (ms + 999) / 1000;
	return r;
}

static int take_moment(void *context, const char *text)
{
	struct job *job = context;

	return moment_parse("--at", text, clock_wall_ms() / 1000, &job->at);
}

static int take_name(struct job *job, const char *name, bool is_key)
{
	if (job->name.data != NULL && job->scope.is_key != is_key)
		return err_set(KV_EUSAGE,
			       "--key and --prefix are mutually exclusive");
	job->name = job->scope.prefix = slice_str(name);
	job->scope.is_key = is_key;
	return is_key ? client_check_key(job->name) : 0;
}

static int take_prefix(void *job, const char *prefix)
{
	return take_name(job, prefix, false);
}

static int take_key(void *job, const char *key)
{
	return take_name(job, key, true);
}

static void add_options(struct options *o, struct job *job, bool *actions)
{
	const struct option_row rows[] = {
		{"follow", 'f', NULL, "back up continuously, until SIGTERM",
		 .given = &job->follow},
		{"interval", 0, "SECONDS",
		 "with --follow: time between files (1)",
		 .number = &job->interval_ms, .unit = OPTION_SECONDS, .min = 1},
		{"base", 0, NULL, "copy all of the store again",
		 .given = &job->new_base},
		{"keep", 0, "DURATION",
		 "then remove older states: 12h, '7 days'",
		 .given = &job->prunes, .take = take_keep},
		{"prune", 0, NULL, "only remove them, without a backup",
		 .given = &actions[PRUNE]},
		{"restore", 0, NULL,
		 "make the store equal to the latest state, and print the "
		 "--at that undoes that",
		 .given = &actions[RESTORE]},
		{"force", 0, NULL,
		 "with --restore, also as -f: replace the keys of another "
		 "store",
		 .given = &job->force},
		{"dry-run", 0, NULL,
		 "with --restore: list the keys that would change; exit 1 if "
		 "any",
		 .given = &job->dry_run},
		{"dump", 0, NULL, "print the latest state as a dump",
		 .given = &actions[DUMP]},
		{"at", 0, "TIME",
		 "the state at an ISO 8601 time, @SECONDS, '10 minutes ago', "
		 "a position, or undo:N",
		 .given = &job->selects, .take = take_moment},
		{"choice", 0, "N",
		 "which of the listed states, if TIME has several",
		 .small = &job->choice, .min = 1},
		{"prefix", 'p', "P", "only the keys that begin with P",
		 .given = &job->selects, .take = take_prefix},
		{"any-suffix", 0, NULL, ANY_SUFFIX_HELP,
		 .given = &job->scope.any_suffix},
		{"key", 0, "KEY", "only this key", .given = &job->selects,
		 .take = take_key},
		{"list", 'l', NULL, "print the times that can be restored",
		 .given = &actions[LIST]},
		{"log", 0, "KEY", "print each value of KEY, with its time",
		 .given = &actions[LOG], .slice = &job->key},
		{"json", 'j', NULL, "with --list or --log: print JSON lines",
		 .given = &job->json},
		{"verify", 0, NULL, "check every file",
		 .given = &actions[VERIFY]},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

static int read_options(struct options *o, struct job *job, int argc,
			char **argv)
{
	bool actions[VERIFY + 1] = {0};

	add_options(o, job, actions);
	options_parse(o, argc, argv);
	for (enum action action = PRUNE; action <= VERIFY; action++) {
		if (actions[action] && job->action != BACK_UP)
			return err_set(
				KV_EUSAGE,
				"give only one of --restore, --dump, --list, "
				"--log, --verify and --prune");
		if (actions[action])
			job->action = action;
	}
	/* The letter of --follow has its usual meaning here. */
	if (job->action == RESTORE && job->follow) {
		for (int i = 1; i < argc; i++)
			if (strncmp(argv[i], "--fol", 5) == 0)
				return err_set(KV_EUSAGE,
					       "--follow cannot be combined "
					       "with --restore");
		job->force = true;
		job->follow = false;
	}
	return 0;
}

static int check_job(const struct job *job, size_t operands)
{
	const char *why = NULL;

	if (operands != 1)
		why = "expected one operand, the archive's directory";
	else if (job->action == RESTORE ? job->new_base : job->force)
		why = "--force requires --restore, which excludes --base";
	else if (job->action != BACK_UP && job->action != RESTORE &&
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
	else if (job->selects && job->action != DUMP && job->action != RESTORE)
		why = "--at, --key and --prefix require --restore or --dump";
	else if (job->action != RESTORE &&
		 (job->dry_run || job->scope.any_suffix))
		why = "--dry-run and --any-suffix require --restore";
	else if (job->scope.any_suffix && job->at.kind != MOMENT_UNDO &&
		 (job->name.data == NULL || job->scope.is_key))
		why = "--any-suffix requires --prefix";
	else if (job->action == RESTORE && job->name.data != NULL &&
		 job->name.len == 0)
		why = "the prefix is empty: omit it to restore all keys";
	else if (job->choice != 0 && job->at.kind == MOMENT_LATEST)
		why = "--choice requires --at";
	else if (job->database.chosen && job->action != DUMP &&
		 job->action != LOG && job->action != RESTORE)
		why = "--db requires --restore, --dump or --log";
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
	return (struct archive){
		.fs = fs_posix(),
		.dir = job->archive,
		.spool_dir = spool_directory(),
		.sort_bytes = SORTER_BYTES,
		.fan_in = MERGER_FAN_IN,
		.now_ms = clock_wall_ms,
		.boot = boot_id(),
		.choice = job->choice,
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
		r = report_dump(&a, job->at, job->scope, out);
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
	struct options o = {.usage = USAGE};
	int r;

	program_begin();
	r = read_options(&o, &job, argc, argv);
	if (r == 0)
		r = check_job(&job, o.noperands);
	if (r == 0)
		r = moment_choose(&job.at, &job.choice);
	job.scope.database_0 =
		job.action == DUMP && database_is_0(&job.database);
	if (r == 0 && !job.scope.database_0)
		r = database_prefix_of(&job.database,
				       job.action == LOG ? &job.key
							 : &job.scope.prefix);
	if (r != 0)
		return options_fail(&o, r);
	job.archive = o.operands[0];
	out_init(&out, STDOUT_FILENO, "standard output");
	if (job.action == DUMP)
		out_write_ahead(&out, DUMP_BEGIN);
	if (job.action == BACK_UP || job.action == PRUNE)
		r = write_archive(&job);
	else if (job.action == RESTORE)
		r = restore_archive(&job, &out);
	else
		r = read_archive(&job, &out);
	arena_release(&job.database.memory);
	/* kv-set accepts empty input, but refuses a truncated dump. */
	if (r != 0 && job.action == DUMP && out.buf.data == NULL)
		buf_append_str(&out.buf, DUMP_FIRST_LINE);
	return program_end(&out, r);
}
