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
#include "client/follow.h"
#include "client/open.h"
#include "client/subscriber.h"
#include "proto/json/json.h"
#include "txn/database.h"
#include "types/part.h"

#include <errno.h>
#include <inttypes.h>
#include <time.h>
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
	bool is_open;	  /* the last line had a "+" */
	bool is_listing;  /* a reset has not reached its cursor yet */
	bool has_resumed; /* from a position, which a reset abandons */
	bool lacks_times; /* and that was reported */
	/* The last position, if it has not been printed. */
	struct buf skipped_cursor;
	uint64_t skipped;
	/* The whole history of one key: */
	bool is_history;
	bool is_current; /* the lines since the last gap give the key's state */
	uint64_t gap;	 /* changes up to this position may be missing */
	struct handler handler;
	struct state state;
	int status;
};

/* ---- lines ---- */

static void write_json(struct buf *out, const struct reply *change,
		       bool has_resumed)
{
	size_t from = out->len;

	buf_append_char(out, '{');
	json_change_write(out, change, clock_wall_ms());
	if (change->committed_ms != 0)
		buf_printf(out, ",\"committed_ms\":%" PRIu64,
			   change->committed_ms);
	if (has_resumed && change->change == KV_CHANGE_RESET)
		buf_append_str(out, ",\"resumed\":true");
	buf_append_str(out, "}\n");
	record_escape_json(out, from);
}

static void write_time(struct buf *out, uint64_t ms)
{
	time_t seconds = (time_t)(ms / 1000);
	char text[32];
	struct tm tm;
	bool is_known = ms != 0 && gmtime_r(&seconds, &tm) != NULL &&
			strftime(text, sizeof(text), "%FT%TZ", &tm) != 0;

	buf_printf(out, "%s\t", is_known ? text : "-");
}

static void write_line(struct buf *out, const struct reply *change,
		       const struct follow_job *job)
{
	const struct item *item = change->items;
	struct part part;
	bool is_collection =
		change->change == KV_CHANGE_SET && item_part(item, &part);

	buf_append_u64(out, change->version);
	if (change->cursor.len == 0)
		buf_append_char(out, '+');
	buf_append_char(out, '\t');
	if (job->times)
		write_time(out, change->committed_ms);
	buf_append_str(out, is_collection ? "collection"
					  : change_name(change->change));
	if (change->nitems != 0) {
		struct slice key = item->key;

		if (job->hides_database)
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

static void write_change(struct following *f, const struct reply *change)
{
	if (f->job->json)
		write_json(&f->out->buf, change, f->has_resumed);
	else
		write_line(&f->out->buf, change, f->job);
	f->news = true;
	f->is_open = change->cursor.len == 0;
	f->is_listing |= change->change == KV_CHANGE_RESET;
	if (f->job->times && change->nitems != 0 && change->committed_ms == 0 &&
	    !f->is_listing && !f->lacks_times) {
		f->lacks_times = true;
		err_set(0, "warning: some changes have no time: an older "
			   "release wrote them, or runs on the server");
		program_complain();
	}
	f->is_listing &= f->is_open;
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
	struct reply position;
	bool whole, enough, is_other;
	int r;

	if (change == NULL)
		return on_pause(f);
	whole = change->cursor.len != 0;
	if (change->change == KV_CHANGE_RESET ||
	    (change->change == KV_CHANGE_NONE && !whole)) {
		f->gap = change->version;
		f->is_current = change->change == KV_CHANGE_RESET;
	}
	/* Of a longer key, only the position matters. */
	is_other = job->one_key && change->nitems != 0 &&
		   change->items->key.len != job->what.prefix_len;
	if (is_other) {
		position = (struct reply){.version = change->version,
					  .cursor = change->cursor};
		change = &position;
	}
	f->is_current |= change->nitems != 0;
	if (change->change == KV_CHANGE_DAMAGED && change->nitems != 0) {
		struct item named = *change->items;

		if (job->hides_database)
			(void)key_database(named.key, &named.key);
		(void)client_damaged(&named);
		program_complain();
		f->damaged = true;
	}
	buf_clear(&f->skipped_cursor);
	/* A command or a history gets an "at" only to end an atomic write. */
	if (change->change != KV_CHANGE_NONE || (whole && f->is_open)) {
		write_change(f, change);
	} else if (job->command == NULL && !f->is_history) {
		f->skipped = change->version;
		if (is_other)
			buf_append_slice(&f->skipped_cursor, change->cursor);
		else
			write_change(f, change);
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

static int subscribe(kv *db, const struct kv_follow *what, struct following *f)
{
	const struct follow_options options = {.once = f->job->once,
					       .times = f->job->times};

	return client_follow(db, what, &options, on_change, f);
}

/* All that the log retains of one key; and its record, if that is older. */
static int read_history(kv *db, struct kv_follow what, struct following *f)
{
	uint64_t gap;
	int r;

	what.after = "oldest";
	r = subscribe(db, &what, f);
	gap = f->gap;
	if (r == 0 && gap != 0 && !f->is_current) {
		what.after = NULL;
		r = subscribe(db, &what, f);
		f->gap = gap;
	}
	return r;
}

static void report_history(const struct following *f)
{
	if (f->gap != 0)
		err_set(0,
			"the history ends at position %" PRIu64
			": changes up to there may be missing (see --history "
			"in kv-serve(1))",
			f->gap);
	else
		err_set(0, "the history is complete: it goes back to the "
			   "store's first write");
	program_complain();
}

/* The command may need the store, and a slow reader must not block writers. */
static int catch_up(kv **db, const struct kv_follow *what, struct following *f)
{
	int r;

	subscriber_request_history(*db);
	f->embedded = client_is_embedded(*db);
	f->is_history = f->job->one_key && what->after != NULL &&
			strcmp(what->after, "0") == 0;
	r = f->is_history ? read_history(*db, *what, f)
			  : subscribe(*db, what, f);
	if (r == 0 && f->skipped_cursor.len != 0)
		write_change(f, &(struct reply){.version = f->skipped,
						.cursor = buf_slice(
							&f->skipped_cursor)});
	if (f->embedded) {
		kv_close(*db);
		*db = NULL;
		out_unhold(f->out);
	}
	if ((r == 0 || (r == ENOUGH && f->embedded)) && f->due.len != 0)
		r = handle(f);
	if (r >= 0 && f->is_history &&
	    (f->gap != 0 || (f->job->times && f->job->limit == 0)))
		report_history(f);
	return r == 0 ? ENOUGH : r;
}

static int follow(kv **db, struct following *f)
{
	struct kv_follow what = f->job->what;
	struct buf position = {0};
	int r = 0;

	if (f->job->state != NULL)
		r = state_open(&f->state,
			       slice_of(what.prefix,
					what.prefix_len + f->job->one_key),
			       &position);
	if (position.len != 0)
		what.after = position.data;
	f->has_resumed = what.after != NULL;
	if (r == 0)
		r = f->job->once ? catch_up(db, &what, f)
				 : subscribe(*db, &what, f);
	state_close(&f->state);
	buf_release(&position);
	buf_release(&f->due);
	buf_release(&f->skipped_cursor);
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
	(void)out_close(&input);
	*status = f.status;
	return r;
}

/* A stream silently omits what the user may not read. Other errors of the read,
 * such as a damaged value, do not concern the stream. */
static int check_readable(kv *db, struct slice key)
{
	const struct request req = {.op = OP_GET, .keys = &key, .nkeys = 1};
	struct reply reply;
	int r = client_check_key(key);

	return r == 0 && client_ask(db, &req, &reply) == KV_EPERM ? KV_EPERM
								  : r;
}

int follow_changes(const struct kv_options *where, const struct follow_job *job,
		   struct out *out, int *status)
{
	struct kv_options o = *where;
	kv *db = NULL;
	int r;

	o.server_only = !job->once;
	o.create = !job->once; /* the first writer may come later */
	r = kv_open(&db, &o);
	if (r == 0 && job->one_key)
		r = check_readable(
			db, slice_of(job->what.prefix, job->what.prefix_len));
	if (r == 0 && client_blocks_writers(db))
		out_hold(out);
	if (r == 0 && job->command != NULL)
		r = open_tell_others(&o);
	if (r == 0)
		r = follow_open(&db, job, out, status);
	kv_close(db);
	return r;
}
