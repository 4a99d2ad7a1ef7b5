/*
 * kv-edit - change values with compare-and-swap.
 */
#include "kv-edit_format.h"
#include "kv-edit_many.h"
#include "kv-edit_members.h"
#include "kv-edit_run.h"

#include "base/algo/backoff.h"
#include "cli/database.h"
#include "cli/key_list.h"
#include "cli/lines.h"
#include "cli/options.h"
#include "cli/program.h"
#include "cli/reaper.h"
#include "client/client.h"

#include <bsd/stdlib.h>
#include <poll.h>

#define USAGE                                                                 \
	"usage: kv-edit [options] KEY [COMMAND [ARGUMENT...]]\n"              \
	"       kv-edit [options] --set PATH=VALUE... KEY\n"                  \
	"       kv-edit [options] --keys-from FILE [COMMAND [ARGUMENT...]]\n" \
	"\n"                                                                  \
	"Passes the value through COMMAND, or opens it in $EDITOR, and "      \
	"stores the\n"                                                        \
	"result unless the key has changed meanwhile. COMMAND is then run "   \
	"again.\n"                                                            \
	"\nExample:\n"                                                        \
	"  $ kv-edit user:1 jq -c '.visits += 1'\n"

#define PAUSE_MAX_MS 500u

struct job {
	struct kv_options where;
	struct database database;
	struct slice key, fallback;
	char **filter; /* NULL: the editor */
	unsigned tries;
	bool has_fallback, exact, force, print, dry_run;
	struct member_edits members;
	const char *list; /* the file of --keys-from; or NULL */
	bool null, raw, escapes;

	kv *db;
	struct arena memory;
	struct item old; /* in `memory` */
	struct buf text; /* the new value */
	struct edit_many many;
	char file[PATH_MAX];
};

static int take_set(void *job, const char *arg)
{
	return member_edits_add(&((struct job *)job)->members, arg, true);
}

static int take_unset(void *job, const char *arg)
{
	return member_edits_add(&((struct job *)job)->members, arg, false);
}

static void add_options(struct options *o, struct job *job)
{
	const struct option_row rows[] = {
		{"set", 0, "PATH=VALUE",
		 "set this member of the JSON value; repeatable",
		 .take = take_set, .repeats = true},
		{"unset", 0, "PATH", "remove this member; repeatable",
		 .take = take_unset, .repeats = true},
		{"keys-from", 0, "FILE",
		 "change the keys in FILE ('-': standard input), all or none",
		 .text = &job->list, .reads_input = true},
		{"null", '0', NULL, "those keys are unescaped and end with NUL",
		 .given = &job->null},
		{"raw", 0, NULL, "take the lines of FILE literally",
		 .given = &job->raw},
		{"escapes", 0, NULL,
		 "decode their escapes, even if they look unintended",
		 .given = &job->escapes},
		{"dry-run", 0, NULL,
		 "only print each key that would change, with its old and new "
		 "value",
		 .given = &job->dry_run},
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

static int fall_back(struct job *job)
{
	char text[KEY_TEXT_MAX];

	if (!job->old.found && !job->has_fallback)
		return err_set(KV_ENOTFOUND, "there is no key '%s'%s",
			       key_text(job->old.key, text),
			       job->list == NULL ? "; --default creates it"
						 : "");
	if (!job->old.found)
		job->old = (struct item){.key = job->old.key,
					 .value = job->fallback};
	return 0;
}

static int read_value(struct job *job)
{
	int r = connect_once(job);

	arena_empty(&job->memory);
	if (r == 0)
		r = client_get_string(job->db, job->key, &job->memory,
				      &job->old);
	return r != 0 ? r : fall_back(job);
}

static bool ends_line(struct slice s)
{
	return s.len != 0 && s.data[s.len - 1] == '\n';
}

static int transform(struct job *job)
{
	struct err_saved why;
	int r;

	if (job->members.n != 0) {
		r = member_edits_apply(&job->members, job->old.value,
				       &job->text);
		return r != 0 ? r : client_check_value(buf_slice(&job->text));
	}
	/* Others may need the directory, and an idle connection may time out.
	 */
	if (job->filter == NULL ||
	    (job->db != NULL && client_is_embedded(job->db))) {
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
	struct change c = edit_change(&job->old, buf_slice(&job->text));
	struct request req = {.op = OP_SET,
			      .changes = &c,
			      .nchanges = 1,
			      .exact_deadlines = true};
	struct reply reply;
	int r;

	if (c.kind == CHANGE_NOTHING)
		return 0;
	r = connect_once(job);
	return r != 0 ? r : client_ask(job->db, &req, &reply);
}

static int edit_listed(void *arg, const struct item *old, struct slice *value)
{
	struct job *job = arg;
	int r;

	job->old = *old;
	r = fall_back(job);
	if (r == 0)
		r = transform(job);
	*value = buf_slice(&job->text);
	return r;
}

static int edit_once(struct job *job)
{
	int r = job->list != NULL ? many_prepare(&job->many) : read_value(job);

	if (r == 0 && job->list == NULL)
		r = transform(job);
	if (r == 0)
		r = member_edits_check(&job->members);
	if (r != 0 || job->dry_run)
		return r;
	return job->list != NULL ? many_write(&job->many) : write_value(job);
}

static bool uses_editor(const struct job *job)
{
	return job->filter == NULL && job->members.n == 0;
}

static int edit(struct job *job)
{
	struct backoff pause = {4, PAUSE_MAX_MS};
	char text[KEY_TEXT_MAX];

	for (unsigned tries = 1;; tries++) {
		int r = edit_once(job);

		if (r != KV_ECONDITION)
			return r;
		if (tries == job->tries && job->list != NULL)
			return err_set(r, "other clients kept changing the "
					  "keys: nothing was changed");
		if (uses_editor(job) || tries == job->tries)
			return err_set(r, "'%s' was changed by another client",
				       key_text(job->key, text));
		poll(NULL, 0, (int)arc4random_uniform(backoff_next(&pause)));
	}
}

static int check_options(const struct job *job)
{
	const char *why = NULL;

	if (job->filter != NULL && job->members.n != 0)
		why = job->list != NULL
			      ? "--keys-from with --set or --unset takes no "
				"KEY or COMMAND"
			      : "--set and --unset take one KEY and no "
				"COMMAND; for several keys, use --keys-from";
	else if (uses_editor(job) && (job->list != NULL || job->dry_run))
		why = "--keys-from and --dry-run require --set, --unset or a "
		      "COMMAND";
	else if (job->null + job->raw + job->escapes > (job->list != NULL))
		why = "--null, --raw and --escapes require --keys-from, and "
		      "exclude each other";
	else if (job->print && (job->dry_run || job->list != NULL))
		why = "--print cannot be combined with --dry-run or "
		      "--keys-from";
	return why != NULL ? err_set(KV_EUSAGE, "%s", why) : 0;
}

/* Before the store is opened, which their producer may need. */
static int read_list(struct job *job)
{
	unsigned format = LINES_FIRST_COLUMN | (job->raw ? LINES_RAW : 0) |
			  (job->escapes ? 0 : LINES_UNSTATED);
	int r;

	job->many =
		(struct edit_many){&job->where, &job->db, .edit = edit_listed,
				   .arg = job, .keeps_olds = job->dry_run};
	r = keys_read(&job->many.keys, job->list,
		      job->null ? LINES_NUL : format, job->database.number,
		      &job->where);
	many_begin(&job->many);
	return r;
}

static int take_operands(struct job *job, const struct options *o)
{
	char **rest = o->operands + (job->list == NULL);
	int r;

	if (o->noperands == 0 && job->list == NULL)
		return err_set(KV_EUSAGE, "missing KEY");
	rest += *rest != NULL && strcmp(*rest, "--") == 0;
	if (*rest != NULL && **rest == '-')
		return err_set(KV_EUSAGE,
			       "'%s' is not a command: options come before KEY",
			       *rest);
	job->filter = *rest != NULL ? rest : NULL;
	job->where.create = job->has_fallback && !job->dry_run;
	job->where.read_only = job->dry_run;
	r = check_options(job);
	if (r != 0 || job->list != NULL)
		return r != 0 ? r : read_list(job);
	job->key = slice_str(o->operands[0]);
	r = client_check_key(job->key);
	return r != 0 ? r : database_copy_key(&job->database, &job->key);
}

static int print_change(const struct job *job, struct out *out,
			const struct change *c, struct slice old)
{
	struct slice key = c->key;

	if (c->kind == CHANGE_NOTHING)
		return 0;
	if (job->database.chosen)
		(void)key_database(key, &key);
	record_escape(&out->buf, key);
	buf_append_char(&out->buf, '\t');
	record_escape(&out->buf,
		      c->condition == KV_IF_ABSENT ? slice_str("") : old);
	buf_append_char(&out->buf, '\t');
	record_escape(&out->buf, c->value);
	buf_append_char(&out->buf, '\n');
	return out_step(out);
}

static int print_changes(const struct job *job, struct out *out)
{
	const struct edit_many *m = &job->many;
	int r = 0;

	if (job->list == NULL) {
		const struct change c =
			edit_change(&job->old, buf_slice(&job->text));

		return print_change(job, out, &c, job->old.value);
	}
	for (size_t i = 0; r == 0 && i < m->changes.count; i++)
		r = print_change(job, out, &m->changes.changes[i],
				 m->olds.changes[i].value);
	return r;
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
	if (uses_editor(job) && slice_eq(job->old.value, buf_slice(&job->text)))
		program_log("", program_invocation_short_name,
			    "the editor exited without a change. If its window "
			    "is still open, edits there will not be stored: "
			    "make it wait, as in VISUAL='code --wait'");
	out_init(&out, STDOUT_FILENO, "standard output");
	if (job->print)
		buf_append_slice(&out.buf, buf_slice(&job->text));
	if (job->print && !ends_line(buf_slice(&job->text)))
		buf_append_char(&out.buf, '\n');
	return program_end(&out, job->dry_run ? print_changes(job, &out) : 0);
}

static int run(void *arg)
{
	struct job *job = arg;
	int r = database_reword(&job->database, edit(job));

	client_close_after_import(job->db);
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
		r = program_fail(r);
	else if (job.filter != NULL)
		r = reaper_exit_status(
			reaper_run(job.filter[0], run, NULL, &job));
	else
		r = run(&job);
	many_release(&job.many);
	member_edits_release(&job.members);
	arena_release(&job.database.memory);
	return r;
}
