/*
 * kv-queue - add, run, list, await, cancel and retry jobs.
 */
#include "kv-queue_add.h"
#include "kv-queue_cancel.h"
#include "kv-queue_retry.h"

#include "base/clock.h"
#include "base/parse.h"
#include "cli/database.h"
#include "cli/lock/holder.h"
#include "cli/program.h"
#include "cli/watch/watch.h"
#include "client/autostart.h"
#include "client/client.h"
#include "ops/job.h"
#include "txn/name.h"

#include <assert.h>
#include <stdcountof.h>

#define USAGE                                                                 \
	"usage: kv-queue add [options] PREFIX VALUE\n"                        \
	"       kv-queue add --lines [options] PREFIX\n"                      \
	"       kv-queue work [options] PREFIX COMMAND [ARGUMENT...]\n"       \
	"       kv-queue list [options] PREFIX\n"                             \
	"       kv-queue wait [options] PREFIX\n"                             \
	"       kv-queue cancel [options] PREFIX KEY...\n"                    \
	"       kv-queue retry [options] PREFIX [KEY...]\n"                   \
	"\n"                                                                  \
	"A queue is the keys that begin with PREFIX. add stores VALUE, or "   \
	"standard\n"                                                          \
	"input (-), as its last job. work runs COMMAND with each job as its " \
	"input,\n"                                                            \
	"and deletes the job if that succeeds. retry moves dead letters "     \
	"back.\n"                                                             \
	"wait returns when the queue is empty. cancel removes jobs, and "     \
	"stops them.\n"                                                       \
	"Options come before PREFIX. It works on a plain directory, too.\n"   \
	"\nExamples:\n"                                                       \
	"  $ kv-queue add mail: 'to ada'\n"                                   \
	"  $ kv-queue work --tries 3 mail: cat\n"

#define DEAD "dead:"

struct job {
	struct holder holder;
	struct add_options add;
	char **rest;			      /* the operands after PREFIX */
	char dead[KV_KEY_MAX + sizeof(DEAD)]; /* the default of --dead */
	bool json, values, gives_up, has_results;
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

/* Only a store that has answered once is waited for. */
static int await(const struct job *job, struct out *out)
{
	const struct holder *h = &job->holder;
	uint64_t deadline_ms = h->no_wait ? 0 : h->wait_ms;
	struct kv_options where = h->where;
	kv *db = NULL;
	int r;

	(void)out;
	if (deadline_ms != UINT64_MAX)
		deadline_ms += clock_monotonic_ms();
	where.server_only = false;
	where.read_only = true;
	r = kv_open(&db, &where);
	if (r == 0)
		r = lock_refuse_masterless(db, "job queues");
	kv_close(db);
	return r != 0 ? r
		      : wait_for_no_strings(&where, h->queue.prefix,
					    h->queue.nested ? 0
							    : h->queue.issued,
					    deadline_ms);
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
	{"add", add, "VALUE", 2},	  {"work", NULL, "COMMAND", SIZE_MAX},
	{"list", list, NULL, 1},	  {"wait", await, NULL, 1},
	{"retry", retry, NULL, SIZE_MAX}, {"cancel", cancel, "KEY", SIZE_MAX},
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

static void add_queue_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"lines", 0, NULL,
		 "add: each line of standard input is a job; all or none",
		 .given = &job->add.lines, .commands = "add"},
		{"escapes", 0, NULL,
		 "add --lines: decode escapes, as kv-get prints them",
		 .given = &job->add.escapes, .commands = "add"},
		{"null", '0', NULL, "add --lines: jobs end with NUL",
		 .given = &job->add.nul, .commands = "add"},
		{"new", 0, NULL,
		 "add: skip values that are in the queue, are dead letters, or "
		 "have succeeded in --results",
		 .given = &job->add.only_new, .commands = "add"},
		{"delay", 0, "SECONDS", "add: no worker gets the job earlier",
		 .number = &job->add.delay_ms, .unit = OPTION_SECONDS,
		 .commands = "add"},
		{"ttl", 'x', "SECONDS", "add: the job expires after this time",
		 .number = &job->add.ttl_ms, .unit = OPTION_SECONDS, .min = 1,
		 .commands = "add"},
		{"json", 'j', NULL, "list: print one JSON object per line",
		 .given = &job->json, .commands = "list"},
		{"values", 'v', NULL, "list: also print the jobs' values",
		 .given = &job->values, .commands = "list"},
		{"nested", 0, NULL,
		 "every key that begins with PREFIX is a job, even one of "
		 "another queue",
		 .given = &job->holder.queue.nested,
		 .commands = "add work list wait retry cancel"},
		{0},
	};

	options_add(o, rows, job);
}

static void add_options(struct options *o, struct job *job)
{
	struct holder *h = &job->holder;
	const struct option_row rows[] = {
		{.help = "\nwork (wait has -n and -w):"},
		{"arg", 0, NULL,
		 "pass the job as the last ARGUMENT, or for {}; {.} has no "
		 "extension, {/} no directory, {/.} neither",
		 .given = &h->each.as_argument, .commands = "work"},
		{"embed", 0, NULL,
		 "as --arg, and allow {} beside spaces, quotes or parentheses",
		 .given = &h->each.embeds, .commands = "work"},
		{"stdin", 0, NULL,
		 "pass the job as input, and leave {} to COMMAND",
		 .given = &h->each.as_input, .commands = "work"},
		{"progress", 0, NULL,
		 "show progress on a terminal, and print a summary",
		 .given = &h->each.shows_progress, .commands = "work"},
		{"results", 0, "PREFIX",
		 "record each finished job as JSON, with its status and output",
		 .given = &job->has_results, .slice = &h->queue.results,
		 .commands = "add work retry"},
		{"time-limit", 0, "SECONDS",
		 "end an attempt after this time; it fails with status 124",
		 .number = &h->each.limit_ms, .unit = OPTION_SECONDS, .min = 1,
		 .commands = "work"},
		{"group", 0, NULL,
		 "print each job's output in one piece when it ends",
		 .given = &h->each.groups, .commands = "work"},
		{"halt", 0, NULL,
		 "start no job after one was given up, or without --tries has "
		 "failed",
		 .given = &h->each.halts, .commands = "work"},
		{"give-up-on", 0, "STATUS",
		 "do not retry a job that exits with STATUS; may be repeated",
		 .given = &job->gives_up, .take = take_status, .repeats = true,
		 .commands = "work"},
		{"replace", 'I', "STRING",
		 "as --arg, with STRING as the only placeholder",
		 .given = &h->each.as_argument, .text = &h->each.placeholder,
		 .commands = "work"},
		{"lease", 0, "SECONDS",
		 "a job is free this long after its worker's last renewal (10)",
		 .number = &h->lock.ttl_ms, .unit = OPTION_SECONDS, .min = 1000,
		 .commands = "work"},
		{"backoff", 0, "SECONDS[,MAX]",
		 "retry a failed job after this time, doubling up to MAX "
		 "(1,5m)",
		 .take = take_backoff, .repeats = true, .commands = "work"},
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

static void choose_dead_letters(struct job *job, const char *prefix,
				bool reads_them)
{
	struct client_queue *q = &job->holder.queue;

	job->holder.each.has_tries = q->limit != 0;
	if (job->gives_up && q->limit == 0)
		q->limit = JOB_TRIES_MAX;
	snprintf(job->dead, sizeof(job->dead), DEAD "%s", prefix);
	if (q->dead.len == 0 && (q->limit != 0 || reads_them))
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
	if (job->add.nul && !job->add.lines)
		return err_set(KV_EUSAGE, "--null requires --lines");
	if (job->add.escapes && (!job->add.lines || job->add.nul))
		return err_set(KV_EUSAGE,
			       "--escapes requires --lines without --null");
	for (size_t i = 1; command->run != NULL && i < o->noperands; i++)
		if (options_check_operand(o, o->operands[i], "PREFIX") != 0)
			return KV_EUSAGE;
	if (job->add.lines && o->noperands > 1 &&
	    strcmp(o->operands[1], "-") != 0)
		return err_set(KV_EUSAGE,
			       "unexpected argument '%s': --lines reads "
			       "standard input",
			       o->operands[1]);
	if (o->noperands == 1 && command->needs != NULL && !job->add.lines)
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
	choose_dead_letters(job, o->operands[0],
			    command->run == retry || job->add.only_new);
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

/* Whether the name and a separator are a queue with jobs. After a colon or
 * slash any string counts, and elsewhere a number: img-17, but not
 * img-2026.txt. */
static bool has_jobs_after(kv *db, struct slice name, char separator)
{
	char from[KV_KEY_MAX + 1];
	const struct client_queue q = {.prefix = slice_of(from, name.len + 1),
				       .nested = true};
	struct buf key = {0};
	bool found;

	assert(name.len < KV_KEY_MAX);
	memcpy(from, name.data, name.len);
	from[name.len] = separator;
	found = queue_find_key(db, &q, true, &key) == 0 &&
		(separator == ':' || separator == '/' ||
		 name_trailing_digits(buf_slice(&key)) ==
			 key.len - q.prefix.len);
	buf_release(&key);
	return found;
}

static bool has_own_jobs(kv *db, struct slice name, uint64_t issued)
{
	const struct client_queue q = {.prefix = name, .issued = issued};
	struct buf key = {0};
	int r = queue_find_key(db, &q, true, &key);

	buf_release(&key);
	return r == 0;
}

/* "mail" for the queue "mail:" would seem to be empty. `name` is the queue's,
 * or that of its dead letters. A store that cannot be read is left to the
 * subcommand. */
static int examine_name(struct holder *h, struct slice name)
{
	struct kv_options where = h->where;
	struct reply reply;
	kv *db = NULL;
	int r = 0;

	if (h->queue.nested || !name_is_bare(name) || name.len >= KV_KEY_MAX)
		return 0;
	where.server_only = false;
	where.read_only = true;
	if (kv_open(&db, &where) != 0)
		return 0;
	if (client_ask(db, &(struct request){.op = OP_FLOOR}, &reply) == 0)
		h->queue.issued = reply.count;
	for (const char *c = ":/.-_"; r == 0 && *c != '\0'; c++)
		if (has_jobs_after(db, name, *c) &&
		    !has_own_jobs(db, name, h->queue.issued))
			r = err_set(KV_EUSAGE,
				    "'%s' does not include the keys of '%s%c': "
				    "write the separator if they are the jobs, "
				    "or else give the queue another name",
				    name.data, name.data, *c);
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
		return program_fail(err_set(
			KV_EUSAGE,
			"expected add, work, list, wait, cancel or retry"));
	r = check_options(&job, command, &o);
	if (r == 0 && command->run != add)
		r = examine_name(&job.holder,
				 command->run == retry
					 ? job.holder.queue.dead
					 : job.holder.queue.prefix);
	if (r != 0)
		return program_fail(r);
	if (command->run == NULL) {
		job.holder.lock.queue = &job.holder.queue;
		job.holder.argv = job.rest;
		return holder_run(&job.holder);
	}
	out_init(&out, STDOUT_FILENO, "standard output");
	return program_end(&out, command->run(&job, &out));
}
