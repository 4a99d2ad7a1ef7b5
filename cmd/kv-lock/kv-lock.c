/*
 * kv-lock - run a command while holding a lock.
 */
#include "cli/lock/holder.h"
#include "cli/program.h"
#include "client/client.h"
#include "txn/lock_name.h"

#define USAGE                                                                 \
	"usage: kv-lock [options] NAME [--] COMMAND [ARGUMENT...]\n"          \
	"       kv-lock [options] NAME -c 'SHELL COMMAND'\n"                  \
	"       kv-lock [options] --release NAME\n"                           \
	"       kv-lock [options] --list [PREFIX]\n"                          \
	"\n"                                                                  \
	"Waits for the lock NAME, runs COMMAND while holding it, and exits\n" \
	"with COMMAND's status. It works on a plain directory, too.\n"        \
	"\nExamples:\n"                                                       \
	"  $ kv-lock deploy echo deploying\n"                                 \
	"  $ kv-lock -n --hold 1h report echo sent\n"

struct job {
	struct holder holder;
	bool list, json, release, shares, has_slots;
	char *shell[4]; /* the command, with -c */
};

static void add_options(struct options *o, struct job *job)
{
	struct holder *h = &job->holder;
	const struct option_row rows[] = {
		{"ttl", 0, "SECONDS",
		 "lease duration: the lock expires this long after its last "
		 "renewal (10)",
		 .number = &h->lock.ttl_ms, .unit = OPTION_SECONDS},
		{"slots", 0, "N", "admit up to N holders at once (1)",
		 .given = &job->has_slots, .small = &h->slots, .min = 1,
		 .max = SLOTS_MAX},
		{"shared", 's', NULL,
		 "admit any number of holders that share it too",
		 .given = &job->shares},
		{"hold", 0, "SECONDS",
		 "nobody else gets the lock until this long after it was "
		 "acquired",
		 .number = &h->hold_ms, .unit = OPTION_SECONDS},
		{"release", 0, NULL,
		 "end the holds on NAME; a running command keeps its lock",
		 .given = &job->release},
		{"foreground", 0, NULL,
		 "leave COMMAND in the caller's process group, even without a "
		 "terminal",
		 .given = &h->foreground},
		{"quiet", 'q', NULL, "do not report that the lock is held",
		 .given = &h->quiet},
		{"list", 0, NULL, "list the held locks and their holders",
		 .given = &job->list},
		{"json", 'j', NULL,
		 "with --list: locks and jobs as JSON, with state, attempts, "
		 "last exit status and next try",
		 .given = &job->json},
		{0},
	};

	options_add(o, rows, job);
	holder_add_options(o, h, false);
	options_add_client(o, &h->where,
			   "store directory; a server starts on demand");
}

static int list(const struct job *job, const char *prefix)
{
	struct slice names = slice_str(prefix != NULL ? prefix : "");
	struct out out;
	kv *db = NULL;
	int r = lock_list_open(&db, &job->holder.where);

	out_init(&out, STDOUT_FILENO, "standard output");
	if (r == 0)
		r = job->json ? lock_list_jobs(db, names, LIST_JSON, 0, &out)
			      : lock_list(db, names, &out.buf);
	kv_close(db);
	return program_end(&out, r);
}

/* As in flock(1). */
static int use_shell(struct job *job, size_t n, char **operands)
{
	static char fallback[] = "/bin/sh", option[] = "-c";
	char *shell = getenv("SHELL");

	if (n != 3)
		return err_set(
			KV_EUSAGE,
			"%s requires exactly one argument: quote the command",
			operands[1]);
	job->shell[0] = shell != NULL && shell[0] != '\0' ? shell : fallback;
	job->shell[1] = option;
	job->shell[2] = operands[2];
	job->holder.argv = job->shell;
	return client_check_key(slice_str(operands[0]));
}

static int check_options(struct job *job, size_t n, char **operands)
{
	struct holder *h = &job->holder;
	bool dashes = n > 1 && strcmp(operands[1], "--") == 0;
	const char *why = NULL;

	if (job->release && (job->list || h->hold_ms != 0 || h->queue.endless))
		why = "--release cannot be combined with --list, --hold or "
		      "--wait";
	else if (job->release && n > 1)
		why = "--release takes one NAME and no COMMAND";
	else if (job->list && n > 1)
		why = "--list takes at most one PREFIX";
	else if (h->queue.endless && h->wait_ms == UINT64_MAX)
		why = "--wait requires SECONDS";
	else if (!job->list && n - dashes < (job->release ? 1 : 2))
		why = n == 0 ? "missing NAME" : "missing COMMAND";
	else if (job->json && !job->list)
		why = "--json requires --list";
	else if (h->hold_ms != 0 && job->list)
		why = "--hold cannot be combined with --list";
	else if (job->shares + job->has_slots + (job->list || job->release) > 1)
		why = "--shared, --slots, --list and --release are mutually "
		      "exclusive";
	if (why != NULL)
		return err_set(KV_EUSAGE, "%s", why);
	h->slots = job->shares ? SLOTS_ANY : h->slots;
	h->argv = operands + 1 + dashes;
	if (job->list)
		return 0;
	if (n > 1 && (strcmp(operands[1], "-c") == 0 ||
		      strcmp(operands[1], "--command") == 0))
		return use_shell(job, n, operands);
	if (!job->release && !dashes && operands[1][0] == '-')
		return err_set(
			KV_EUSAGE,
			"'%s' is not a command: options must come before NAME",
			operands[1]);
	return client_check_key(slice_str(operands[0]));
}

int main(int argc, char **argv)
{
	struct options o = {.usage = USAGE, .stops = true};
	struct job job = {0};
	struct holder *h = &job.holder;
	int r;

	program_begin();
	holder_init(h, argv);
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = check_options(&job, o.noperands, o.operands);
	if (r == 0)
		r = holder_check_options(h);
	if (r != 0)
		return program_fail(r);
	if (job.list)
		return list(&job, o.operands[0]);
	h->lock.name = slice_str(o.operands[0]);
	return job.release ? holder_end_hold(h) : holder_run(h);
}
