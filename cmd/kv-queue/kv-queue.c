/*
 * kv-queue - add, run, list, await, cancel and retry jobs.
 */
#include "kv-queue_add.h"
#include "kv-queue_cancel.h"
#include "kv-queue_retry.h"
#include "kv-queue_run.h"

#include "base/clock.h"
#include "base/parse.h"
#include "cli/database.h"
#include "cli/lock/census.h"
#include "cli/lock/holder.h"
#include "cli/program.h"
#include "cli/watch/watch.h"
#include "client/autostart.h"
#include "client/client.h"
#include "ops/job.h"
#include "txn/name.h"

#include <stdcountof.h>
#include <sys/param.h>

#define USAGE                                                                  \
	"usage: kv-queue run [options] PREFIX COMMAND [ARGUMENT...]\n"         \
	"       kv-queue add [options] PREFIX VALUE\n"                         \
	"       kv-queue add --lines [options] PREFIX\n"                       \
	"       kv-queue work [options] PREFIX COMMAND [ARGUMENT...]\n"        \
	"       kv-queue list [options] PREFIX\n"                              \
	"       kv-queue wait [options] PREFIX\n"                              \
	"       kv-queue cancel [options] PREFIX KEY...\n"                     \
	"       kv-queue retry [options] PREFIX [KEY...]\n"                    \
	"\n"                                                                   \
	"A queue is the keys that begin with PREFIX. run runs COMMAND once "   \
	"for each line\n"                                                      \
	"of its input, and takes the options of add and work. add stores "     \
	"VALUE, or\n"                                                          \
	"standard input (-), as the last job. work runs COMMAND with each "    \
	"job as its\n"                                                         \
	"input, and deletes the job if that succeeds. wait returns when the "  \
	"queue is\n"                                                           \
	"empty, and fails if it has dead letters. retry moves those back. "    \
	"cancel removes\n"                                                     \
	"jobs, and stops them. Options come before PREFIX. A plain directory " \
	"is enough.\n"                                                         \
	"\nExamples:\n"                                                        \
	"  $ seq 3 | kv-queue run -P 2 count: echo line {}\n"                  \
	"  $ kv-queue add mail: 'to ada' && kv-queue work mail: cat\n"

#define RESULTS_PREFIX "done:" /* before the queue's, for run */

struct job {
	struct holder holder;
	struct add_options add;
	char **rest; /* the operands after PREFIX */
	char dead[KV_KEY_MAX + sizeof(DEAD_PREFIX)]; /* the default of --dead */
	char results[KV_KEY_MAX + sizeof(RESULTS_PREFIX)];
	bool json, values, gives_up, has_results, resumes;
};

static int check_prefixes(const struct client_queue *q)
{
	const struct request take = {.range.prefix = q->prefix,
				     .job = {.tries = q->dead.len != 0,
					     .dead = q->dead,
					     .results = q->results}};

	return job_check_take(&take);
}

static int add(const struct job *job, struct out *out)
{
	const struct client_queue *q = &job->holder.queue;
	int r = check_prefixes(q);

	return r != 0 ? r
		      : add_jobs(job->holder.where, q, job->rest[0], &job->add,
				 out);
}

static int list(const struct job *job, struct out *out)
{
	kv *db = NULL;
	int r = lock_list_open(&db, &job->holder.where);

	/* A masterless cluster would list its locks, which are no jobs. */
	if (r == 0 && !autostart_is_used())
		r = lock_refuse_masterless(db, "job queues");
	if (r == 0)
		r = lock_list_jobs(
			db, job->holder.queue.prefix,
			LIST_QUEUE | (job->json ? LIST_JSON : 0) |
				(job->values ? LIST_VALUES : 0),
			job->holder.queue.nested ? 0 : job->holder.queue.issued,
			out);
	kv_close(db);
	return r;
}

struct queue_wait {
	struct queue_names queue;
	uint64_t letters;
};

static int is_empty(void *arg, kv *db)
{
	struct queue_wait *w = arg;
	enum queue_state state;
	int r = queue_examine(db, &w->queue, &state);

	w->letters = 0;
	if (r == 0 && state == QUEUE_HAS_ONLY_LETTERS)
		r = queue_count_letters(db, &w->queue, &w->letters);
	if (state ==
	    QUEUE_HAS_ONLY_LETTERS) /* they may have been retried since */
		w->letters = MAX(w->letters, 1);
	if (r == KV_EPERM && w->queue.dead.len != 0) {
		struct err_saved why;

		err_save(&why);
		err_set(r, "%s; --ignore-dead does not read dead letters",
			why.text);
	}
	return r != 0 ? r : state != QUEUE_HAS_JOBS;
}

/* Only a store that has answered once is waited for. */
static int await(const struct job *job, struct out *out)
{
	const struct holder *h = &job->holder;
	uint64_t deadline_ms = h->no_wait ? 0 : h->wait_ms;
	struct queue_wait w = {.queue = queue_with_nested(&h->queue)};
	struct kv_options where = h->where;
	kv *db = NULL;
	int r;

	(void)out;
	if (h->no_wait || h->each.ignores_dead)
		w.queue.dead.len = 0;
	if (deadline_ms != UINT64_MAX)
		deadline_ms += clock_monotonic_ms();
	where.server_only = false;
	where.read_only = true;
	r = kv_open(&db, &where);
	if (r == 0)
		r = lock_refuse_masterless(db, "job queues");
	kv_close(db);
	if (r == 0)
		r = wait_for_prefix(&where, w.queue.prefix, is_empty, &w,
				    deadline_ms);
	if (r != 0 || w.letters == 0)
		return r;
	r = queue_refuse_letters(&w.queue, w.letters);
	program_complain();
	return r;
}

static int retry(const struct job *job, struct out *out)
{
	const struct client_queue *q = &job->holder.queue;
	kv *db = NULL;
	int r = check_prefixes(q);

	if (r == 0)
		r = kv_open(&db, &job->holder.where);
	if (r == 0)
		r = database_check_prefix(db, q->dead);
	if (r == 0)
		r = retry_jobs(db, q, job->rest, out);
	kv_close(db);
	return r;
}

static int cancel(const struct job *job, struct out *out)
{
	kv *db = NULL;
	int r = kv_open(&db, &job->holder.where);

	(void)out;
	if (r == 0)
		r = cancel_jobs(db, &job->holder.queue, job->rest);
	kv_close(db);
	return r;
}

static const struct subcommand {
	const char *name;
	int (*run)(const struct job *job, struct out *out); /* NULL: a worker */
	const char *needs; /* after PREFIX; or NULL */
	size_t operands_max;
} commands[] = {
	{"add", add, "VALUE", 2},
	{"work", NULL, "COMMAND", SIZE_MAX},
	{"list", list, NULL, 1},
	{"wait", await, NULL, 1},
	{"retry", retry, NULL, SIZE_MAX},
	{"cancel", cancel, "KEY", SIZE_MAX},
	{"run", NULL, "COMMAND", SIZE_MAX},
};

static const struct subcommand *find_command(const char *name)
{
	for (size_t i = 0; name != NULL && i < countof(commands); i++)
		if (strcmp(name, commands[i].name) == 0)
			return &commands[i];
	return NULL;
}

static int take_backoff(void *context, const char *text)
{
	struct job *job = context;

	return holder_set_backoff(&job->holder, text);
}

static int take_status(void *context, const char *text)
{
	struct job *job = context;
	uint64_t status;
	int r = parse_number("--give-up-on", text, 1, UINT8_MAX, &status);

	if (r == 0)
		job->holder.each.gives_up_on[status] = true;
	return r;
}

static int take_rate(void *context, const char *text)
{
	struct job *job = context;

	return rate_parse(text, &job->holder.each.interval_ns);
}

static void add_queue_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"resume", 0, NULL, "run: skip the lines that have succeeded",
		 .given = &job->resumes, .commands = "run"},
		{"lines", 0, NULL,
		 "add: each line of standard input is a job; all or none",
		 .given = &job->add.lines, .commands = "add run"},
		{"escapes", 0, NULL,
		 "add --lines: decode escapes, as kv-get prints them",
		 .given = &job->add.escapes, .commands = "add run"},
		{"null", '0', NULL, "add --lines: jobs end with NUL",
		 .given = &job->add.nul, .commands = "add run"},
		{"new", 0, NULL,
		 "add: skip values that are in the queue, are dead letters, or "
		 "have succeeded in --results",
		 .given = &job->add.only_new, .commands = "add"},
		{"first", 0, NULL, "add: put the jobs before those that wait",
		 .given = &job->add.first, .commands = "add run"},
		{"delay", 0, "SECONDS", "add: no worker gets the job earlier",
		 .number = &job->add.delay_ms, .unit = OPTION_SECONDS,
		 .commands = "add run"},
		{"ttl", 'x', "SECONDS", "add: the job expires after this time",
		 .number = &job->add.ttl_ms, .unit = OPTION_SECONDS, .min = 1,
		 .commands = "add run"},
		{"json", 'j', NULL, "list: print one JSON object per line",
		 .given = &job->json, .commands = "list"},
		{"values", 'v', NULL, "list: also print the jobs' values",
		 .given = &job->values, .commands = "list"},
		{"nested", 0, NULL,
		 "every key that begins with PREFIX is a job, even one of "
		 "another queue",
		 .given = &job->holder.queue.nested,
		 .commands = "add work run list wait retry cancel"},
		{0},
	};

	options_add(o, rows, job);
}

static void add_options(struct options *o, struct job *job)
{
	struct holder *h = &job->holder;
	const struct option_row rows[] = {
		{.help = "\nwork (wait has -n, -w, --dead and --ignore-dead):"},
		{"arg", 0, NULL,
		 "pass the job as the last ARGUMENT, or for {}; {.} has no "
		 "extension, {/} no directory, {/.} neither",
		 .given = &h->each.as_argument, .commands = "work run"},
		{"embed", 0, NULL,
		 "as --arg, and allow {} beside spaces, quotes or parentheses",
		 .given = &h->each.embeds, .commands = "work run"},
		{"stdin", 0, NULL,
		 "pass the job as input, and leave {} to COMMAND",
		 .given = &h->each.as_input, .commands = "work run"},
		{"progress", 0, NULL,
		 "show progress on a terminal, and print a summary",
		 .given = &h->each.shows_progress, .commands = "work run"},
		{"results", 0, "PREFIX",
		 "record each finished job as JSON, with its status and output",
		 .given = &job->has_results, .slice = &h->queue.results,
		 .commands = "add work run retry"},
		{"time-limit", 0, "SECONDS",
		 "end an attempt after this time; it fails with status 124",
		 .number = &h->each.limit_ms, .unit = OPTION_SECONDS, .min = 1,
		 .commands = "work run"},
		{"group", 0, NULL,
		 "print each job's output in one piece when it ends",
		 .given = &h->each.groups, .commands = "work run"},
		{"halt", 0, NULL,
		 "start no job after one was given up, or without --tries has "
		 "failed",
		 .given = &h->each.halts, .commands = "work run"},
		{"give-up-on", 0, "STATUS",
		 "do not retry a job that exits with STATUS; may be repeated",
		 .given = &job->gives_up, .take = take_status, .repeats = true,
		 .commands = "work run"},
		{"replace", 'I', "STRING",
		 "as --arg, with STRING as the only placeholder",
		 .given = &h->each.as_argument, .text = &h->each.placeholder,
		 .commands = "work run"},
		{"lease", 0, "SECONDS",
		 "a job is free this long after its worker's last renewal (10)",
		 .number = &h->lock.ttl_ms, .unit = OPTION_SECONDS, .min = 1000,
		 .commands = "work run"},
		{"rate", 0, "N/DURATION",
		 "start at most N jobs in this time, evenly spaced, as in 5/s",
		 .take = take_rate, .repeats = true, .commands = "work run"},
		{"ignore-dead", 0, NULL,
		 "do not fail for dead letters that others have left",
		 .given = &h->each.ignores_dead, .commands = "work wait"},
		{"backoff", 0, "SECONDS[,MAX]",
		 "retry a failed job after this time, doubling up to MAX "
		 "(1,5m)",
		 .take = take_backoff, .repeats = true, .commands = "work run"},
		{0},
	};
	const struct option_row gap[] = {
		{.help = "                         (dead:PREFIX)\n"}, {0}};

	add_queue_options(o, job);
	options_add(o, rows, job);
	holder_add_options(o, h, true);
	options_add(o, gap, job);
	options_add_client(o, &h->where,
			   "store directory; a server starts on demand");
}

/* It is add --lines --new, and then work --arg --tries 1 --results. */
static void set_batch_defaults(struct job *job, const char *prefix)
{
	struct holder *h = &job->holder;

	h->each.as_argument |= !h->each.as_input;
	h->each.groups |= h->each.workers > 1;
	h->each.shows_progress |= isatty(STDERR_FILENO);
	h->queue.limit = MAX(h->queue.limit, 1);
	snprintf(job->results, sizeof(job->results), RESULTS_PREFIX "%s",
		 prefix);
	if (!job->has_results)
		h->queue.results = slice_str(job->results);
}

static void choose_dead_letters(struct job *job, const char *prefix,
				bool uses_them)
{
	struct client_queue *q = &job->holder.queue;

	job->holder.each.has_tries = q->limit != 0;
	if (job->gives_up && q->limit == 0)
		q->limit = JOB_TRIES_MAX;
	snprintf(job->dead, sizeof(job->dead), DEAD_PREFIX "%s", prefix);
	if (q->dead.len == 0 && uses_them)
		q->dead = slice_str(job->dead);
}

static int check_options(struct job *job, const struct subcommand *command,
			 const struct options *o)
{
	const struct client_queue *q = &job->holder.queue;

	if (o->noperands == 0 || o->operands[0][0] == '\0')
		return err_set(KV_EUSAGE, "missing PREFIX");
	if (job->has_results && q->results.len == 0)
		return err_set(KV_EUSAGE,
			       "--results requires a non-empty prefix");
	if (command->run == add && !job->add.only_new &&
	    (job->has_results || q->dead.len != 0 || q->nested))
		return err_set(KV_EUSAGE, "add takes --results, --dead and "
					  "--nested only with --new");
	if (job->add.first && name_is_bare(slice_str(o->operands[0])))
		return err_set(KV_EUSAGE, "--first requires a PREFIX that ends "
					  "with a separator, such as ':'");
	if (job->holder.each.is_batch && q->endless &&
	    job->holder.wait_ms == UINT64_MAX)
		return err_set(KV_EUSAGE, "run takes --wait only with SECONDS");
	if (job->add.nul && !job->add.lines)
		return err_set(KV_EUSAGE, "--null requires --lines");
	if (job->add.escapes && (!job->add.lines || job->add.nul))
		return err_set(KV_EUSAGE,
			       "--escapes requires --lines without --null");
	for (size_t i = 1; command->run != NULL && i < o->noperands; i++)
		if (options_check_operand(o, o->operands[i], "PREFIX") != 0)
			return KV_EUSAGE;
	if (command->run == add && job->add.lines && o->noperands > 1 &&
	    strcmp(o->operands[1], "-") != 0)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': --lines reads "
			       "standard input",
			       o->operands[1]);
	if (o->noperands == 1 && command->needs != NULL &&
	    !(command->run == add && job->add.lines))
		return err_set(KV_EUSAGE, "missing %s", command->needs);
	if (o->noperands > command->operands_max)
		return err_set(
			KV_EUSAGE,
			"unexpected argument '%s': options come before PREFIX",
			o->operands[command->operands_max]);
	if (job->add.ttl_ms != 0 && job->add.ttl_ms <= job->add.delay_ms)
		return err_set(KV_EUSAGE,
			       "--ttl must be longer than --delay, or the job "
			       "expires before it can run");
	job->holder.queue.prefix = slice_str(o->operands[0]);
	job->rest = o->operands + 1;
	if (job->holder.each.is_batch)
		set_batch_defaults(job, o->operands[0]);
	choose_dead_letters(job, o->operands[0],
			    command->run != add || job->add.only_new);
	if (command->run != NULL)
		return 0;
	job->rest += strcmp(job->rest[0], "--") == 0 && job->rest[1] != NULL;
	if (job->rest[0][0] == '-')
		return err_set(
			KV_EUSAGE,
			"'%s' is not a command: options come before PREFIX",
			job->rest[0]);
	job->holder.each.as_argument |= job->holder.each.embeds;
	if (arguments_check(&job->holder.each, job->rest) != 0)
		return KV_EUSAGE;
	return holder_check_options(&job->holder);
}

/* Under a bare name, the dead letter of mail:-17 looks like a job of another
 * queue. */
static bool has_own_keys(kv *db, const struct client_queue *q,
			 const struct subcommand *command)
{
	struct queue_names names = queue_with_nested(q);
	struct buf key = {0};
	uint64_t letters = 0;
	const bool has_job = command->run != retry &&
			     queue_find_key(db, &names, true, &key) == 0;

	buf_release(&key);
	if (has_job || (command->run != retry && command->run != list))
		return has_job;
	if (command->run == list) /* of any queue */
		names = (struct queue_names){.dead = q->prefix,
					     .issued = q->issued};
	return queue_count_letters(db, &names, &letters) == 0 && letters != 0;
}

/* "mail" for the queue "mail:" would seem to be empty. That also holds for
 * the name of its dead letters. A store that cannot be read is left to the
 * subcommand. */
static int examine_name(struct holder *h, const struct subcommand *command)
{
	const struct slice name =
		command->run == retry ? h->queue.dead : h->queue.prefix;
	struct kv_options where = h->where;
	struct reply reply;
	kv *db = NULL;
	char separator;
	int r = 0;

	if (h->queue.nested || !name_is_bare(name) || name.len >= KV_KEY_MAX)
		return 0;
	where.server_only = false;
	where.read_only = true;
	if (kv_open(&db, &where) != 0)
		return 0;
	if (client_ask(db, &(struct request){.op = OP_FLOOR}, &reply) == 0)
		h->queue.issued = reply.count;
	separator = queue_find_separator(db, name);
	if (separator != '\0' && !has_own_keys(db, &h->queue, command))
		r = err_set(KV_EUSAGE,
			    "'%s' does not include the keys of '%s%c': "
			    "write the separator if they are the jobs, "
			    "or else give the queue another name",
			    name.data, name.data, separator);
	kv_close(db);
	return r;
}

int main(int argc, char **argv)
{
	const struct subcommand *command = find_command(argv[argc > 0]);
	struct options o = {.usage = USAGE, .stops = true};
	struct job job = {0};
	struct out out;
	int r;

	program_begin();
	holder_init(&job.holder, argv);
	job.holder.queue.issued = ISSUED_UNKNOWN;
	o.command = command != NULL ? command->name : NULL;
	o.has_command = command != NULL;
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	if (command == NULL)
		return program_fail(err_set(KV_EUSAGE,
					    "expected run, add, work, list, "
					    "wait, cancel or retry"));
	job.holder.each.is_batch = strcmp(command->name, "run") == 0;
	job.add.lines |= job.holder.each.is_batch;
	r = check_options(&job, command, &o);
	if (r == 0 && command->run != add)
		r = examine_name(&job.holder, command);
	if (r != 0)
		return program_fail(r);
	if (command->run == NULL) {
		job.holder.lock.queue = &job.holder.queue;
		job.holder.argv = job.rest;
		return job.holder.each.is_batch
			       ? run_batch(&job.holder, &job.add, job.resumes)
			       : holder_run(&job.holder);
	}
	out_init(&out, STDOUT_FILENO, "standard output");
	return program_end(&out, command->run(&job, &out));
}
