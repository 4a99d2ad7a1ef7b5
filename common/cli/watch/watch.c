/*
 * watch.c - prints changes, or hands them to a
 * command.
 *
 * What has come is gathered until there is no more for the moment, and it ends
 * where one can go on. Then it is printed, or the command runs with it; and
 * when that went well the position is saved. So each change is handled once at
 * least, whenever this program or the machine is stopped. The command begins
 * only when all that it is run for has happened: one that looks at the store
 * itself, and never reads its input, misses nothing either.
 */
#include "cli/watch/watch.h"
#include "cli/program.h"

#include "base/clock.h"
#include "base/err.h"
#include "client/client.h"
#include "client/open.h"
#include "proto/json/json.h"
#include "txn/database.h"
#include "types/part.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

/* What the callback returns when there were enough, or the command has failed;
 * no code of the library. */
#define ENOUGH 1

struct following {
	const struct follow_job *job;
	struct out *out;  /* for what is printed, or the command's input */
	uint64_t changes; /* so far */
	bool embedded;	  /* nothing is handled until the store is closed */
	bool damaged;	  /* a corrupt value was reported */
	bool news;	  /* there is something to be handled */
	struct buf due;	  /* the cursor to be saved then; empty: not yet */
	struct handler handler;
	struct state state;
	int status;
};

/* ---- lines ---- */

static void write_json(struct buf *out, const struct reply *change)
{
	size_t from = out->len;

	buf_append_char(out, '{');
	json_change_write(out, change, clock_wall_ms());
	buf_append_str(out, "}\n");
	record_escape_json(out, from);
}

static void write_line(struct buf *out, const struct reply *change,
		       bool hides_database)
{
	const struct item *item = change->items;
	struct part part;
	bool is_collection =
		change->change == KV_CHANGE_SET && item_part(item, &part);

	buf_append_u64(out, change->version);
	if (change->cursor.len == 0)
		buf_append_char(out, '+');
	buf_append_char(out, '\t');
	buf_append_str(out, is_collection ? "collection"
					  : change_name(change->change));
	if (change->nitems != 0) {
		struct slice key = item->key;

		if (hides_database)
			(void)key_database(item->key, &key);
		buf_append_char(out, '\t');
		record_escape(out, key);
	}
	if (is_collection) {
		buf_printf(out, "\t%s\t%" PRIu64, type_name(part.type),
			   part.count);
	} else if (change->change == KV_CHANGE_SET) {
		buf_append_char(out, '\t');
		record_escape(out, item->value);
	}
	buf_append_char(out, '\n');
}

/* ---- what has come ---- */

/* Runs the command with what was gathered, of which nothing is left then. */
static int run(struct following *f)
{
	int fd = f->out->fd;

	if (lseek(fd, 0, SEEK_SET) < 0)
		return err_sys(errno, "cannot read %s", f->out->name);
	f->status = handler_run(&f->handler, fd);
	if (f->status != 0)
		return ENOUGH;
	if (ftruncate(fd, 0) != 0 || lseek(fd, 0, SEEK_SET) < 0)
		return err_sys(errno, "cannot write %s", f->out->name);
	return 0;
}

/* All that has come is to be handled. */
static int handle(struct following *f)
{
	const struct follow_job *job = f->job;
	int r = out_flush(f->out);

	handler_hold(&f->handler);
	if (r == 0 && job->command != NULL && f->news)
		r = run(f);
	if (r == 0 && job->state != NULL)
		r = state_save(&f->state, buf_slice(&f->due));
	handler_release(&f->handler);
	f->news = false;
	buf_clear(&f->due);
	return r;
}

/* Nothing has come for a moment. Perhaps it was not known then that the last
 * change was the last; and nobody may be there any more to read the next. */
static int on_pause(struct following *f)
{
	int r = f->due.len != 0 ? handle(f) : 0;

	if (r != 0 || f->job->command != NULL)
		return r;
	r = out_flush(f->out);
	if (r == 0 && !out_is_read(f->out))
		raise(SIGPIPE);
	return r == 0 ? f->out->failed : r;
}

static int on_change(void *arg, const struct reply *change, bool last)
{
	struct following *f = arg;
	const struct follow_job *job = f->job;
	bool whole, enough;
	int r;

	if (change == NULL)
		return on_pause(f);
	if (change->change == KV_CHANGE_DAMAGED && change->nitems != 0) {
		(void)client_damaged(change->items);
		program_complain();
		f->damaged = true;
	}
	whole = change->cursor.len != 0;
	/* The command gets an "at" only as the end of an atomic write. */
	if (job->command == NULL || change->change != KV_CHANGE_NONE ||
	    (f->news && f->due.len == 0)) {
		if (job->json)
			write_json(&f->out->buf, change);
		else
			write_line(&f->out->buf, change, job->hides_database);
		f->news = true;
	}
	f->changes += change->nitems != 0;
	buf_clear(&f->due);
	buf_append_slice(&f->due, change->cursor);
	/* What is to be remembered must end where one can go on. */
	enough = job->limit != 0 && f->changes >= job->limit &&
		 (whole || (job->state == NULL && job->command == NULL));
	if (whole && (last || enough) && !f->embedded)
		r = handle(f);
	else
		r = last && job->command == NULL ? out_flush(f->out)
						 : out_step(f->out);
	return r == 0 && enough ? ENOUGH : r;
}

/* The command may need the store, and a slow reader must not block writers. */
static int catch_up(kv **db, const struct kv_follow *what, struct following *f)
{
	int r;

	f->embedded = client_is_embedded(*db);
	r = client_follow_once(*db, what, on_change, f);
	if (f->embedded) {
		kv_close(*db);
		*db = NULL;
		out_unhold(f->out);
	}
	if ((r == 0 || (r == ENOUGH && f->embedded)) && f->due.len != 0)
		r = handle(f);
	return r == 0 ? ENOUGH : r;
}

static int follow(kv **db, struct following *f)
{
	struct kv_follow what = f->job->what;
	struct buf position = {0};
	int r = 0;

	if (f->job->state != NULL)
		r = state_open(&f->state,
			       slice_of(what.prefix, what.prefix_len),
			       &position);
	if (position.len != 0)
		what.after = position.data;
	if (r == 0)
		r = f->job->once ? catch_up(db, &what, f)
				 : client_follow_all(*db, &what, on_change, f);
	state_close(&f->state);
	buf_release(&position);
	buf_release(&f->due);
	if (r == ENOUGH && f->damaged && f->status == 0)
		f->status = err_exit_status(KV_EDAMAGED);
	return r == ENOUGH ? 0 : r;
}

static int follow_open(kv **db, const struct follow_job *job, struct out *out,
		       int *status)
{
	struct following f = {
		.job = job,
		.out = out,
		.handler.argv = job->command,
		.state = {.path = job->state,
			  .timeout_ms = client_timeout_ms(*db),
			  .fd = -1},
	};
	struct out input;
	int r;

	if (job->command == NULL) {
		r = follow(db, &f);
		*status = f.status;
		return r;
	}
	r = spool_open("the changes");
	if (r < 0)
		return r;
	out_init(&input, r, "the changes");
	f.out = &input;
	r = follow(db, &f);
	buf_clear(&input.buf); /* what was not handled comes again */
	(void)!out_close(&input);
	*status = f.status;
	return r;
}

int follow_changes(const struct kv_options *where, const struct follow_job *job,
		   struct out *out, int *status)
{
	struct kv_options o = *where;
	kv *db = NULL;
	int r;

	o.server_only = !job->once;
	r = kv_open(&db, &o);
	if (r == 0 && client_is_embedded(db))
		out_hold(out);
	if (r == 0 && job->command != NULL)
		r = open_tell_others(&o);
	if (r == 0)
		r = follow_open(&db, job, out, status);
	kv_close(db);
	return r;
}
