/*
 * kv-edit - change a value with compare-and-swap.
 */
#include "kv-edit_format.h"
#include "kv-edit_run.h"

#include "base/algo/backoff.h"
#include "cli/database.h"
#include "cli/options.h"
#include "cli/program.h"
#include "cli/reaper.h"
#include "client/client.h"

#include <bsd/stdlib.h>
#include <poll.h>

#define USAGE                                                               \
	"usage: kv-edit [options] KEY [COMMAND [ARGUMENT...]]\n"            \
	"\n"                                                                \
	"Passes the value through COMMAND, or opens it in $EDITOR, and "    \
	"stores the\n"                                                      \
	"result unless the key has changed meanwhile. COMMAND is then run " \
	"again.\n"                                                          \
	"\nExample:\n"                                                      \
	"  $ kv-edit user:1 jq -c '.visits += 1'\n"

#define PAUSE_MAX_MS 500u

struct job {
	struct kv_options where;
	struct database database;
	struct slice key, fallback;
	char **filter; /* NULL: the editor */
	unsigned tries;
	bool has_fallback, exact, force, print;

	kv *db;
	struct arena memory;
	struct item old; /* in `memory` */
	struct buf text; /* the new value */
	char file[PATH_MAX];
};

static void add_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"default", 0, "VALUE",
		 "start from VALUE if the key is missing",
		 .given = &job->has_fallback, .slice = &job->fallback},
		{"print", 0, NULL, "print the new value", .given = &job->print},
		{"exact", 0, NULL, "keep a newline that was added at the end",
		 .given = &job->exact},
		{"force", 0, NULL,
		 "store a result that is no longer valid JSON",
		 .given = &job->force},
		{"tries", 0, "N", "run COMMAND at most N times (1000)",
		 .small = &job->tries, .min = 1},
		{0},
	};

	options_add(o, rows, job);
	options_add_database(o, &job->database);
	options_add_client(o, &job->where, NULL);
}

static int connect_once(struct job *job)
{
	return job->db == NULL ? kv_open(&job->db, &job->where) : 0;
}

static int read_value(struct job *job)
{
	char text[KEY_TEXT_MAX];
	int r = connect_once(job);

	arena_empty(&job->memory);
	if (r == 0)
		r = client_get_string(job->db, job->key, &job->memory,
				      &job->old);
	if (r != 0)
		return r;
	if (!job->old.found && !job->has_fallback)
		return err_set(KV_ENOTFOUND,
			       "there is no key '%s'; --default creates it",
			       key_text(job->key, text));
	if (!job->old.found)
		job->old = (struct item){.value = job->fallback};
	return 0;
}

static bool ends_line(struct slice s)
{
	return s.len != 0 && s.data[s.len - 1] == '\n';
}

static int transform(struct job *job)
{
	struct err_saved why;
	int r;

	/* Others may need the directory, and an idle connection may time out.
	 */
	if (job->filter == NULL || client_is_embedded(job->db)) {
		kv_close(job->db);
		job->db = NULL;
	}
	buf_clear(&job->text);
	r = job->filter != NULL
		    ? run_filter(job->filter, job->old.value, &job->text)
		    : run_editor(job->key, job->old.value, &job->text,
				 job->file, &job->force);
	if (r != 0)
		return r;
	if (!job->exact && !ends_line(job->old.value))
		job->text.len -= ends_line(buf_slice(&job->text));
	if (job->text.len == 0 && job->old.value.len != 0)
		return err_set(KV_EDATA,
			       "the result is empty: nothing was changed");
	r = client_check_value(buf_slice(&job->text));
	if (r != 0 || job->force ||
	    !format_breaks_json(job->old.value, buf_slice(&job->text)))
		return r;
	err_save(&why);
	return err_set(KV_EDATA,
		       "%s; nothing was changed (--force stores it anyway)",
		       why.text);
}

static int write_value(struct job *job)
{
	const struct item *old = &job->old;
	struct change c = {
		job->key,
		buf_slice(&job->text),
		old->vector,
		old->expires_ms,
		.condition = old->found ? KV_IF_VERSION : KV_IF_ABSENT,
		.if_version = old->version,
	};
	struct request req = {.op = OP_SET,
			      .changes = &c,
			      .nchanges = 1,
			      .exact_deadlines = true};
	struct reply reply;
	int r;

	if (old->found ? slice_eq(c.value, old->value) : c.value.len == 0)
		return 0;
	r = connect_once(job);
	return r != 0 ? r : client_ask(job->db, &req, &reply);
}

static int edit(struct job *job)
{
	struct backoff pause = {4, PAUSE_MAX_MS};
	char text[KEY_TEXT_MAX];

	for (unsigned tries = 1;; tries++) {
		int r = read_value(job);

		if (r == 0)
			r = transform(job);
		if (r == 0)
			r = write_value(job);
		if (r != KV_ECONDITION)
			return r;
		if (job->filter == NULL || tries == job->tries)
			return err_set(r, "'%s' was changed by another client",
				       key_text(job->key, text));
		poll(NULL, 0, (int)arc4random_uniform(backoff_next(&pause)));
	}
}

static int take_operands(struct job *job, const struct options *o)
{
	char **rest = o->operands + 1;
	int r;

	if (o->noperands == 0)
		return err_set(KV_EUSAGE, "missing KEY");
	rest += *rest != NULL && strcmp(*rest, "--") == 0;
	if (*rest != NULL && **rest == '-')
		return err_set(KV_EUSAGE,
			       "'%s' is not a command: options come before KEY",
			       *rest);
	job->filter = *rest != NULL ? rest : NULL;
	job->key = slice_str(o->operands[0]);
	job->where.create = job->has_fallback;
	r = client_check_key(job->key);
	return r != 0 ? r : database_copy_key(&job->database, &job->key);
}

static int finish(struct job *job, int r)
{
	struct out out;

	if (r != 0)
		program_complain();
	if (r != 0 && job->file[0] != '\0') {
		err_set(0, "the edited text is in %s", job->file);
		program_complain();
	}
	if (r != 0)
		return r > 0 ? r : err_exit_status(r);
	if (job->file[0] != '\0')
		unlink(job->file);
	if (job->filter == NULL &&
	    slice_eq(job->old.value, buf_slice(&job->text)))
		program_log("", program_invocation_short_name,
			    "the editor exited without a change. If its window "
			    "is still open, edits there will not be stored: "
			    "make it wait, as in VISUAL='code --wait'");
	out_init(&out, STDOUT_FILENO, "standard output");
	if (job->print)
		buf_append_slice(&out.buf, buf_slice(&job->text));
	if (job->print && !ends_line(buf_slice(&job->text)))
		buf_append_char(&out.buf, '\n');
	return program_end(&out, 0);
}

static int run(void *arg)
{
	struct job *job = arg;
	int r = edit(job);

	kv_close(job->db);
	r = finish(job, r);
	buf_release(&job->text);
	arena_release(&job->memory);
	return r;
}

int main(int argc, char **argv)
{
	struct options o = {.usage = USAGE, .stops = true};
	struct job job = {.tries = 1000};
	int r;

	program_begin();
	add_options(&o, &job);
	options_parse(&o, argc, argv);
	r = take_operands(&job, &o);
	if (r != 0)
		return program_fail(r);
	r = job.filter != NULL ? reaper_exit_status(reaper_run(job.filter[0],
							       run, NULL, &job))
			       : run(&job);
	arena_release(&job.database.memory);
	return r;
}
