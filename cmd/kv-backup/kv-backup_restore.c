/*
 * kv-backup_restore.c - makes a store equal to a state of the archive.
 *
 * The state is dumped to a spool, which then replaces the prefix. The archive's
 * own store is backed up before that, so the restore can be undone. That backup
 * has a mistake in it, or is of a copy with the store's ID, so it must not
 * become the archive's default state: see RESTORE_NOTE_LATEST.
 */
#include "cli/program.h"
#include "kv-backup_parts.h"

#include "backup/capture.h"
#include "backup/report.h"
#include "backup/restore_note.h"
#include "backup/timeline.h"
#include "cli/load/bulk.h"
#include "client/client.h"
#include "client/open.h"

#include <inttypes.h>
#include <xxhash.h>

struct restoration {
	const struct job *job;
	struct archive archive;
	struct restore_note note, latest, earlier;
	bool exists, has_keys, has_prefix; /* the store */
	bool is_own, is_heir;
	bool is_unknown; /* the user may not learn the store's ID */
	bool lacks_log;	 /* ... or read its log */
	bool has_latest; /* that note exists */
	bool resumes;
	bool has_note; /* an archive that cannot be written gets none */
	int dump;
};

/* ---- the store ---- */

static int find_key(kv *db, struct slice prefix, bool *found)
{
	const struct request any = {
		.op = OP_SCAN,
		.has_range = true,
		.range = {.prefix = prefix, .limit = 1, .keys_only = true}};
	struct reply reply = {0};
	int r = client_ask(db, &any, &reply);

	*found = r == 0 && (reply.nitems != 0 || reply.cursor.len != 0);
	return r;
}

static int examine_store(struct restoration *x, bool creates)
{
	struct kv_options where = x->job->where;
	kv *db = NULL;
	int r;

	where.read_only = !creates;
	where.create = creates;
	r = kv_open(&db, &where);
	if (r == 0)
		r = find_key(db, slice_str(""), &x->has_keys);
	if (r == 0)
		r = find_key(db, x->job->prefix, &x->has_prefix);
	if (r == 0) {
		r = capture_identify(db, &x->note.store, &x->lacks_log);
		x->is_unknown = r == KV_EPERM;
		r = x->is_unknown ? 0 : r;
	}
	kv_close(db);
	x->exists = r == 0;
	if (r == KV_EDAMAGED)
		return err_set(r,
			       "%s; the store is damaged: restore into a new "
			       "directory, or see kv-troubleshooting(7)",
			       err_text());
	return r;
}

static int load(const struct restoration *x, uint64_t *count)
{
	const struct job *job = x->job;
	const struct bulk_options o = {
		.input = {.format = INPUT_DUMP,
			  .has_format = true,
			  .warn = program_complain},
		.replace = job->prefix.len != 0 ? job->prefix.data : "",
		.force = true,
		.is_literal = true,
		.progress_fd = STDERR_FILENO,
	};
	struct kv_options where = job->where;

	where.read_only = false;
	if (lseek(x->dump, 0, SEEK_SET) != 0)
		return err_sys(errno, "cannot read the dump");
	return bulk_load_fd(&where, x->dump, "the dump", &o, count);
}

/* ---- the archive ---- */

typedef int timeline_fn(struct restoration *x, const struct timeline *t);

static int with_timeline(struct restoration *x, timeline_fn *fn)
{
	struct archive_lock lock = lock_for_reading(x->archive.dir);
	struct timeline t = {0};
	int r = archive_list_some(&x->archive);

	if (r == 0)
		r = timeline_read(&t, &x->archive);
	if (r == 0 && t.count == 0)
		r = timeline_find(&t, &x->archive, x->job->at,
				  &(struct point){0});
	if (r == 0)
		r = fn(x, &t);
	timeline_release(&t);
	unlock(&lock);
	return r;
}

static int find_owner(struct restoration *x, const struct timeline *t)
{
	uint64_t id = timeline_member(t, t->periods[t->count - 1].end - 1)->id;

	x->is_own = x->exists && id != 0 && id == x->note.store;
	/* A restore as root must not lock out the user who takes the backups.
	 */
	x->archive.owner = geteuid() == 0 ? archive_find_owner(&x->archive) : 0;
	x->has_latest = restore_note_read_latest(&x->archive, &x->latest);
	x->is_heir =
		x->exists && restore_note_is_heir(&x->archive, x->note.store);
	return 0;
}

/* If the last file is damaged, the default state stays an error. */
static int find_latest(struct restoration *x, const struct timeline *t)
{
	const struct archive *a = &x->archive;
	struct point p;
	int r = timeline_find(t, &x->archive,
			      (struct moment){.kind = MOMENT_LATEST}, &p);

	x->latest = (struct restore_note){
		.store = RESTORE_NOTE_LATEST,
		.command = x->note.command,
		.at = {.kind = MOMENT_FILE,
		       .value = a->members[a->count - 1].number}};
	if (r == 0)
		x->latest.at = timeline_pin(a, &p);
	return r == KV_EDAMAGED && x->job->at_text != NULL ? 0 : r;
}

/* The note covers any file while they are written, and then only these. */
static int back_up_aside(struct restoration *x)
{
	struct archive *a = &x->archive;
	struct err_saved why;
	int r, noted;

	x->latest.heir_of = 0;
	r = restore_note_write(a, &x->latest);
	if (r != 0)
		return r;
	r = write_archive(x->job, a->owner);
	err_save(&why);
	noted = archive_list_some(a);
	if (noted == 0) {
		x->latest.heir_of = a->members[a->count - 1].number;
		noted = restore_note_write(a, &x->latest);
	}
	return r != 0 ? err_restore(r, &why) : noted;
}

static int pin(struct restoration *x, const struct timeline *t)
{
	struct point p;
	int r;

	if (x->note.at.kind == MOMENT_FILE)
		return 0;
	r = timeline_find(t, &x->archive,
			  restore_note_resolve(&x->archive, x->job->at), &p);
	if (r == 0)
		x->note.at = timeline_pin(&x->archive, &p);
	return r;
}

static int name_undo(struct restoration *x, const struct timeline *t)
{
	if (x->note.undo[0] == '\0')
		timeline_name_latest(t, &x->archive, x->note.undo);
	return 0;
}

static int dump(struct restoration *x, const struct timeline *t)
{
	struct out out;
	int r = pin(x, t);

	if (r != 0)
		return r;
	x->dump = spool_open("the dump");
	if (x->dump < 0)
		return x->dump;
	out_init(&out, x->dump, "a file in $TMPDIR");
	r = report_dump(&x->archive, x->note.at, x->job->prefix, false, &out);
	if (r == 0)
		r = out_flush(&out);
	buf_release(&out.buf);
	return r;
}

static bool is_unwritable(int code)
{
	return code == KV_EPERM || code == KV_EFULL;
}

static int write_note(struct restoration *x)
{
	int r = restore_note_write(&x->archive, &x->note);

	x->has_note = r == 0;
	return is_unwritable(r) && (!x->is_own || x->job->force) ? 0 : r;
}

/* ---- the steps ---- */

static uint64_t hash_command(const struct job *job)
{
	const char *at = job->at_text != NULL ? job->at_text : "";

	return XXH3_64bits_withSeed(
		       job->prefix.data, job->prefix.len,
		       XXH3_64bits_withSeed(at, strlen(at), job->choice)) |
	       1;
}

/* Whether the options still mean the state that the note names. A position or
 * a file always does. */
static int has_same_state(struct restoration *x, const struct timeline *t)
{
	const struct moment *then = &x->earlier.at;
	struct moment now;
	struct point p;

	if (x->job->at.kind != MOMENT_LATEST)
		return x->job->at.kind != MOMENT_TIME ||
		       x->job->at.value == then->time_ms / 1000;
	if (timeline_find(t, &x->archive,
			  restore_note_resolve(&x->archive, x->job->at),
			  &p) != 0)
		return 0;
	now = timeline_pin(&x->archive, &p);
	return now.version == then->version && now.time_ms == then->time_ms;
}

static int refuse_other_state(const struct restoration *x, const char *time)
{
	char file[TIME_TEXT_MAX];

	snprintf(file, sizeof(file), MOMENT_FILE_MARK "%" PRIu64,
		 x->earlier.at.value);
	return err_set(KV_EDATA,
		       "a restore to the state of %s was interrupted, and this "
		       "command now means a later one: complete it with --at "
		       "%s, or %s",
		       time, x->job->at.kind == MOMENT_TIME ? time : file,
		       x->job->at_text == NULL
			       ? "take the last backup with --at now"
			       : "name another state");
}

/* After an ordinary backup, a later state may be half restored, or the work of
 * a week since. Stores of unknown ID share one note, so it permits nothing. */
static int resume(struct restoration *x)
{
	char time[TIME_TEXT_MAX];
	int same;

	if (!restore_note_read(&x->archive, x->note.store, &x->earlier) ||
	    x->earlier.command != x->note.command)
		return 0;
	same = with_timeline(x, has_same_state);
	if (same < 0)
		return same;
	time_text(x->earlier.at.time_ms / 1000, time);
	if (x->note.store == 0 ||
	    (x->is_own &&
	     !(x->has_latest && (same || x->job->at_text != NULL))))
		return same ? 0 : refuse_other_state(x, time);
	x->note = x->earlier;
	x->resumes = true;
	err_set(0, "completing an interrupted restore to the state of %s",
		time);
	program_complain();
	return 0;
}

static int begin(struct restoration *x)
{
	const struct kv_options *where = &x->job->where;
	int r = open_is_new_store(where) ? 0 : examine_store(x, false);

	x->note.command = hash_command(x->job);
	if (r == 0)
		r = with_timeline(x, find_owner);
	return r == 0 && x->exists ? resume(x) : r;
}

/* A full backup adds no earlier state, and its gap would keep others from
 * adding one. So it is not taken for a restore that must fail. */
static int pin_without_log(struct restoration *x)
{
	int r = with_timeline(x, pin);

	if (r != KV_EDATA || err_cause() != CAUSE_NOT_ARCHIVED)
		return r;
	return err_set(r,
		       "%s. That backup must be taken by an admin or a user "
		       "with just 'r:': yours would leave a gap",
		       err_text());
}

/* A store in Ceph that was created again has the ID of the old one. */
static int save_present(struct restoration *x)
{
	struct err_saved why;
	bool can_force;
	int r = x->has_latest ? 0 : with_timeline(x, find_latest);

	if (r != 0)
		return r;
	r = back_up_aside(x);
	err_save(&why);
	if (r == KV_EDATA && why.cause == CAUSE_OTHER_STORE) {
		x->is_own = false;
		return 0;
	}
	can_force = r == KV_EDAMAGED || is_unwritable(r);
	if (r != 0 && !(can_force && x->job->force))
		return err_set(r, "cannot back up the present state: %s%s",
			       why.text,
			       can_force ? "; --force restores anyway" : "");
	if (r != 0)
		program_complain();
	return is_unwritable(r) ? 0 : with_timeline(x, name_undo);
}

static int refuse_overwrite(const struct restoration *x)
{
	const char *which =
		x->job->prefix.len != 0 ? "those with the prefix" : "them all";

	if (x->is_unknown)
		return err_set(KV_EPERM,
			       "permission denied: the store has keys, and "
			       "backing them up to '%s' first needs the right "
			       "'admin': --force replaces %s, without a backup",
			       x->archive.dir, which);
	return err_set(KV_EDATA,
		       "the store has keys, and '%s' is not its archive: "
		       "--force replaces %s, without a backup",
		       x->archive.dir, which);
}

/* It changes no key. */
static int prepare(struct restoration *x)
{
	int r = begin(x);

	if (r == 0 && x->is_own && x->lacks_log &&
	    x->job->at.kind != MOMENT_LATEST)
		r = pin_without_log(x);
	if (r == 0 && x->is_own)
		r = save_present(x);
	if (r == 0 && !x->is_own && x->has_keys && !x->resumes &&
	    !x->job->force)
		return refuse_overwrite(x);
	if (r == 0)
		r = with_timeline(x, dump);
	if (r == 0 && !x->exists)
		r = examine_store(x, true);
	if (r == 0 && !x->is_own && x->note.store != 0 &&
	    (x->is_heir || (!x->has_keys && x->job->prefix.len == 0)))
		x->note.heir_of =
			x->archive.members[x->archive.count - 1].number;
	return r != 0 ? r : write_note(x);
}

static int finish(struct restoration *x)
{
	if (!x->has_note)
		return 0;
	x->note.command = 0;
	return x->note.heir_of != 0
		       ? write_note(x)
		       : restore_note_remove(&x->archive, x->note.store);
}

/* For a restore that has not touched the store. */
static int withdraw(struct restoration *x, int code)
{
	struct err_saved why;

	err_save(&why);
	if (x->has_note && !x->resumes &&
	    restore_note_remove(&x->archive, x->note.store) != 0)
		program_complain();
	return err_restore(code, &why);
}

int restore_archive(const struct job *job, struct out *out)
{
	struct restoration x = {
		.job = job, .archive = job_archive(job), .dump = -1};
	int r = prepare(&x);
	uint64_t count = 0;

	if (r == 0 && x.note.undo[0] != '\0') {
		buf_printf(&out->buf, "%s\n", x.note.undo);
		r = out_flush(out);
	}
	if (r != 0 || (r = load(&x, &count)) == KV_EUSAGE || r == KV_EPERM)
		r = withdraw(&x, r);
	if (r == 0)
		r = finish(&x);
	if (r == 0 && job->prefix.len != 0 && count == 0 && !x.has_prefix &&
	    !x.resumes)
		r = err_set(KV_ENOTFOUND,
			    "neither the store nor that state has "
			    "a key with the prefix");
	if (x.dump >= 0)
		close(x.dump);
	archive_release(&x.archive);
	return r;
}
