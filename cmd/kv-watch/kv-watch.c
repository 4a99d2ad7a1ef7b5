/*
 * kv-watch - print changes as they happen.
 */
#include "cli/database.h"
#include "cli/options.h"
#include "cli/program.h"
#include "cli/watch/watch.h"

#define USAGE                                                             \
	"usage: kv-watch [options] [PREFIX] [--exec COMMAND...]\n"        \
	"\n"                                                              \
	"Prints the records whose keys begin with PREFIX, and then each " \
	"change.\n"                                                       \
	"\nExample:\n"                                                    \
	"  $ kv-watch --once --state seen.pos user:\n"

struct job {
	struct kv_options where;
	struct database database;
	struct follow_job follow;
	struct slice prefix;
	char **command;
	bool has_prefix;
};

static void add_options(struct options *o, struct job *job)
{
	struct follow_job *f = &job->follow;
	const struct option_row rows[] = {
		{"prefix", 'p', "P", "the same as PREFIX",
		 .given = &job->has_prefix, .slice = &job->prefix},
		{"key", 0, "KEY",
		 "only this key; its history with --once --after 0",
		 .given = &f->one_key, .slice = &job->prefix},
		{"times", 0, NULL, "print the time of each change",
		 .given = &f->times},
		{"after", 0, "N", "only changes after position N, or 'now'",
		 .text = &f->what.after},
		{"state", 0, "FILE",
		 "resume from the position in FILE, and update it",
		 .text = &f->state},
		{"once", 0, NULL, "exit when caught up", .given = &f->once},
		{"limit", 'n', "N", "exit after N changes", .number = &f->limit,
		 .min = 1},
		{"json", 'j', NULL, "print one JSON object per line",
		 .given = &f->json},
		{"exec", 0, "COMMAND...",
		 "run COMMAND with each group of changes as its input; must be "
		 "the last option",
		 .rest = &job->command},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

static int choose_keys(struct job *job, const struct options *o)
{
	size_t allowed = !job->has_prefix;
	int r;

	if (job->follow.one_key && (job->has_prefix || o->noperands != 0))
		return err_set(KV_EUSAGE,
			       "--key cannot be combined with a PREFIX");
	if (job->follow.one_key && job->prefix.len == 0)
		return err_set(KV_EUSAGE, "the key is empty");
	if (o->noperands > allowed)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': give one PREFIX, and "
			       "a command after --exec",
			       o->operands[allowed]);
	if (!job->has_prefix && !job->follow.one_key)
		job->prefix =
			slice_str(o->noperands != 0 ? o->operands[0] : "");
	r = database_prefix_of(&job->database, &job->prefix);
	job->follow.what.prefix = job->prefix.data;
	job->follow.what.prefix_len = job->prefix.len;
	job->follow.hides_database = job->database.chosen;
	return r;
}

int main(int argc, char **argv)
{
	struct job job = {.where.read_only = true};
	struct options o = {.usage = USAGE};
	struct out out;
	int status = 0, r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = choose_keys(&job, &o);
	if (r != 0)
		return program_fail(r);
	job.follow.command = job.command;
	out_init(&out, STDOUT_FILENO, "standard output");
	r = follow_changes(&job.where, &job.follow, &out, &status);
	r = program_end(&out, database_reword(&job.database, r));
	arena_release(&job.database.memory);
	return status != 0 ? status : r;
}
