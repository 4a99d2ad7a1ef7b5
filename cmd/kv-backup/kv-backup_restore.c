/*
 * kv-backup_restore.c - makes a store equal to a state of the archive.
 *
 * A restore adds nothing to the archive's history, and depends on no earlier
 * run: it compares the state with the store, and writes the difference. So one
 * that was interrupted is completed by repeating it, as long as --at means the
 * same state.
 */
#include "cli/program.h"
#include "kv-backup_parts.h"

#include "backup/archived.h"
#include "backup/capture.h"
#include "backup/profile.h"
#include "backup/restore_note.h"
#include "base/clock.h"
#include "cli/load/replacement.h"
#include "cli/load/unchanged.h"
#include "cli/prefix.h"
#include "client/client.h"
#include "client/open.h"
#include "types/part.h"

#include <assert.h>
#include <inttypes.h>

/* They run in this order, unless a stage's comment names another. The store's
 * keys change only from WRITE_AT_ONCE on. */
enum restore_stage : uint8_t {
	FIND_STATE,
	OPEN_STORE,
	COMPARE,      /* a dry run is DONE after it */
	CHECK,	      /* the refusals */
	CREATE_STORE, /* back to OPEN_STORE if another program was first */
	SAVE_UNDO,
	WRITE_AT_ONCE, /* on to NAME_HEIR if that has worked */
	WRITE_IN_STEPS,
	NAME_HEIR,
	DONE,
};

/* What the store is to the archive. A copy of its own store counts as that. */
enum kinship : uint8_t {
	STORE_MISSING,
	STORE_OWN,
	STORE_OTHER,
	STORE_UNKNOWN, /* the user may not learn its ID */
};

/* The state's keys that have not expired since. */
struct state_records {
	struct archived *state;
	struct prefix_choice prefix;
	uint64_t now_ms; /* by the store's clock */
	uint64_t expired;
	sorted_record_fn *fn;
	void *arg;
};

struct restoration {
	const struct job *job;
	struct out *out;
	enum restore_stage next;
	struct archive archive;
	struct archived state;
	struct progress_line progress;

	kv *db;
	enum kinship kinship;
	struct profile profile; /* its clock is 0 if that is unknown */
	struct state_records records;
	struct difference difference;
	char range_end[KV_KEY_MAX];
};

static bool is_unwritable(int code)
{
	return code == KV_EPERM || code == KV_EFULL;
}

/* An undo without a prefix has that of its restore, and the same rule. */
static struct prefix_choice chosen_prefix(const struct restoration *x)
{
	const struct scope scope = x->state.scope;

	return (struct prefix_choice){
		scope.prefix, scope.any_suffix || scope.is_key, "use --key"};
}

/* ---- the state ---- */

static int find_state(struct restoration *x)
{
	int r = archive_list_some(&x->archive);

	/* A restore as root must not lock out the user who takes the backups.
	 */
	x->archive.owner = geteuid() == 0 ? archive_find_owner(&x->archive) : 0;
	if (r == 0)
		r = archived_open(&x->state, &x->archive, x->job->at,
				  x->job->scope);
	return r == KV_EDATA && err_cause() == CAUSE_NOT_ARCHIVED
		       ? advise_backup(x->job, r)
		       : r;
}

static int pass_record(void *arg, const struct item *item, uint64_t due_ms)
{
	struct state_records *s = arg;
	const struct change record = {
		.key = item->key,
		.value = item->value,
		.vector = item->vector,
		.expires_ms = item->expires_ms,
		.part = item->part,
		.due_ms = due_ms,
	};
	int r = prefix_check_key(s->prefix, item->key);

	if (r != 0 || item->expires_ms == 0 || item->expires_ms > s->now_ms)
		return r != 0 ? r : s->fn(s->arg, &record);
	s->expired += !change_is_continued(&record);
	return 0;
}

static int read_records(void *arg, sorted_record_fn *fn, void *fn_arg)
{
	struct state_records *s = arg;

	s->fn = fn;
	s->arg = fn_arg;
	s->expired = 0;
	return archived_read(s->state, pass_record, s);
}

/* ---- the store ---- */

static int identify(struct restoration *x)
{
	uint64_t id = 0;
	int r = profile_read(x->db, &x->profile);

	if (r == 0)
		r = capture_identify(x->db, &id);
	x->profile.id = id;
	x->kinship = r == KV_EPERM		       ? STORE_UNKNOWN
		     : id != 0 && id == x->state.owner ? STORE_OWN
						       : STORE_OTHER;
	return r == KV_EPERM ? 0 : r;
}

static int connect_store(struct restoration *x)
{
	struct kv_options where = x->job->where;

	where.read_only = x->job->dry_run;
	where.create = !x->job->dry_run;
	return kv_open(&x->db, &where);
}

static int open_store(struct restoration *x)
{
	int r = x->db == nullptr && !open_is_new_store(&x->job->where)
			? connect_store(x)
			: 0;

	if (r == 0 && x->db != nullptr)
		r = identify(x);
	if (r == 0 && x->db != nullptr && !x->state.scope.is_key)
		r = prefix_check_store(chosen_prefix(x), x->db);
	if (r != KV_EDAMAGED)
		return r;
	return err_set(
		r,
		"%s; the store is damaged: restore into a new directory, "
		"or see kv-troubleshooting(7)",
		err_text());
}

static int print_verdict(void *out, enum verdict verdict, struct slice key)
{
	return verdict_print(out, verdict, key);
}

static uint64_t count_differences(const struct difference *d)
{
	return d->all.keys - d->verdicts[VERDICT_SAME] +
	       d->verdicts[VERDICT_DELETE];
}

static int compare(struct restoration *x)
{
	const struct job *job = x->job;
	struct difference *d = &x->difference;
	const bool is_local = x->db == nullptr || client_is_embedded(x->db);
	int r;

	x->records = (struct state_records){
		&x->state, chosen_prefix(x),
		.now_ms = is_local ? clock_wall_ms() : x->profile.clock_ms};
	difference_release(d);
	*d = (struct difference){{read_records, &x->records},
				 scope_range(x->state.scope, x->range_end),
				 &x->progress,
				 job->dry_run ? print_verdict : nullptr,
				 .arg = x->out};
	if (job->dry_run && x->db != nullptr && client_blocks_writers(x->db))
		out_hold(x->out);
	r = difference_find(d, x->db);
	if (r != 0)
		return r;
	if (d->is_unread && (job->dry_run || x->state.scope.is_key))
		return err_set(KV_EPERM, "permission denied: cannot read the "
					 "keys to compare them");
	if (job->name.data != nullptr && !d->is_unread &&
	    d->all.keys + x->records.expired + d->verdicts[VERDICT_DELETE] ==
		    0) {
		err_set(0, "neither the store nor that state has %s",
			job->scope.is_key ? "the key"
					  : "a key with the prefix");
		program_complain();
		return KV_ENOTFOUND;
	}
	if (job->dry_run)
		x->next = DONE;
	return job->dry_run && count_differences(d) != 0 ? KV_ENOTFOUND : 0;
}

/* ---- the refusals ---- */

/* Whether the store has nothing but the state's keys in the range, as after an
 * interrupted restore into a new one. */
static bool loses_nothing(const struct difference *d)
{
	return !d->is_unread && d->verdicts[VERDICT_CHANGE] == 0 &&
	       d->verdicts[VERDICT_DELETE] == 0;
}

static int stop_at_loss(void *, enum verdict verdict, struct slice)
{
	return verdict == VERDICT_CHANGE || verdict == VERDICT_DELETE;
}

/* The same for the whole store, whatever the restore covers. 1, 0 or KV_E... */
static int has_only_archived_keys(struct restoration *x)
{
	struct archived all;
	struct state_records records = {&all, .now_ms = x->records.now_ms};
	struct difference d = {{read_records, &records},
			       .progress = &x->progress,
			       .on_key = stop_at_loss};
	int r;

	if (!loses_nothing(&x->difference) || x->state.scope.prefix.len == 0)
		return loses_nothing(&x->difference);
	r = unchanged_prefix_is_vacant(x->db, slice_str(""));
	if (r != 0)
		return r;
	r = archived_open(&all, &x->archive, x->job->at, (struct scope){});
	if (r == 0)
		r = difference_find(&d, x->db);
	r = r < 0 && r != KV_EDAMAGED ? r : r == 0 && loses_nothing(&d);
	difference_release(&d);
	archived_close(&all);
	return r;
}

static int check_overwrite(struct restoration *x)
{
	const struct scope scope = x->state.scope;
	const char *which = scope.is_key	    ? "that key"
			    : scope.prefix.len != 0 ? "those with the prefix"
						    : "them all";
	int r;

	if (x->kinship == STORE_MISSING || x->kinship == STORE_OWN ||
	    x->job->force)
		return 0;
	r = has_only_archived_keys(x);
	if (r != 0)
		return r < 0 ? r : 0;
	if (x->kinship == STORE_UNKNOWN)
		return err_set(KV_EPERM,
			       "permission denied: the store has keys, and "
			       "checking that '%s' is its archive needs the "
			       "right 'admin': --force replaces %s, without an "
			       "undo",
			       x->archive.dir, which);
	return err_set(KV_EDATA,
		       "the store has keys, and '%s' is not its archive: "
		       "--force replaces %s, without an undo",
		       x->archive.dir, which);
}

static bool is_one_write(const struct restoration *x)
{
	const struct difference *d = &x->difference;

	return difference_is_small(d) &&
	       (d->changed.delayed == 0 || d->changed.keys == 1) &&
	       !(x->profile.in_ceph && d->spans_tags);
}

/* If a restore of several writes is interrupted, a backup may record its first
 * half. Its repetition must not take that for the state. */
static int check_repeatable(struct restoration *x, const char *why)
{
	struct moment at;
	unsigned choice;

	if (x->kinship == STORE_MISSING || x->kinship == STORE_OTHER ||
	    x->job->at.kind == MOMENT_UNDO ||
	    timeline_is_fixed(&x->state.history, x->job->at))
		return 0;
	timeline_fix(&x->archive, &x->state.point, &at, &choice);
	err_set(0,
		"%sthis restore takes several writes, and needs an --at with "
		"which it can be repeated",
		why);
	return advise_restore(x->job, at, choice, KV_EUSAGE);
}

static int check(struct restoration *x)
{
	int r = check_overwrite(x);

	if (r == 0 && !is_one_write(x))
		r = check_repeatable(x, "");
	if (r == 0 && x->records.expired != 0) {
		err_set(0,
			"warning: keys of that state have expired since "
			"(%" PRIu64 ")",
			x->records.expired);
		program_complain();
	}
	return r;
}

/* ---- the writes ---- */

static int create_store(struct restoration *x)
{
	int r;

	if (x->kinship != STORE_MISSING)
		return 0;
	r = connect_store(x);
	if (r == 0)
		r = unchanged_prefix_is_vacant(x->db, slice_str(""));
	if (r == 0)
		x->next = OPEN_STORE;
	return r == 1 ? identify(x) : r;
}

/* It lists the archive again, which the open state must not notice. */
static int save_keys(struct restoration *x, uint64_t *number)
{
	struct archive a = job_archive(x->job);
	struct archive_lock lock;
	char name[PATH_MAX];
	const struct undo_request req = {
		.db = x->db,
		.id = x->profile.id,
		.store = open_describe(&x->job->where, name),
		.scope = x->state.scope,
		.takes_damage = x->job->force,
		.progress = &x->progress,
	};
	int r = lock_for_undo(&lock, a.dir);

	a.owner = x->archive.owner;
	if (r == 0)
		r = archive_list(&a);
	if (r == 0)
		r = undo_save(&a, &req, number);
	unlock(&lock);
	archive_release(&a);
	return r;
}

static int save_undo(struct restoration *x)
{
	uint64_t number;
	bool can_force;
	int r;

	if (x->kinship != STORE_OWN)
		return 0;
	r = save_keys(x, &number);
	if (r == 0) {
		buf_printf(&x->out->buf, MOMENT_UNDO_MARK "%" PRIu64 "\n",
			   number);
		return out_flush(x->out);
	}
	can_force = r == KV_EDAMAGED || is_unwritable(r);
	err_set(r, "cannot save the present keys for an undo: %s%s", err_text(),
		can_force && !x->job->force ? "; --force restores anyway" : "");
	if (!can_force || !x->job->force)
		return r;
	program_complain();
	return 0;
}

static struct replacement replacement_for(struct restoration *x)
{
	return (struct replacement){x->db, &x->difference, x->state.floor,
				    .may_delete_first = true};
}

static int write_at_once(struct restoration *x)
{
	struct replacement replacement = replacement_for(x);
	int r;

	if (!is_one_write(x))
		return 0;
	r = replacement_write_at_once(&replacement);
	if (r == KV_EFULL)
		return check_repeatable(x, "the disk is full, so ");
	if (r == KV_ETOOBIG || r == KV_ENOMEM)
		return check_repeatable(
			x, "the server refuses a write of that size, so ");
	x->next = NAME_HEIR;
	return r;
}

static int write_in_steps(struct restoration *x)
{
	struct replacement replacement = replacement_for(x);
	int r = replacement_write_in_steps(&replacement);

	if (r == 0 || r == KV_EPERM || r == KV_EUSAGE)
		return r;
	return err_set(r,
		       "%s; the restore is incomplete: run the command again",
		       err_text());
}

/* A store in Ceph that was created again has the ID of the old one. */
static int name_heir(struct restoration *x)
{
	int r;

	if (x->profile.id == 0 || x->state.scope.prefix.len != 0 ||
	    !loses_nothing(&x->difference) ||
	    (x->kinship == STORE_OWN && !x->profile.in_ceph))
		return 0;
	r = restore_note_add_heir(&x->archive, x->profile.id);
	return is_unwritable(r) ? 0 : r;
}

int restore_archive(const struct job *job, struct out *out)
{
	static int (*const stages[DONE])(struct restoration *x) = {
		[FIND_STATE] = find_state,
		[OPEN_STORE] = open_store,
		[COMPARE] = compare,
		[CHECK] = check,
		[CREATE_STORE] = create_store,
		[SAVE_UNDO] = save_undo,
		[WRITE_AT_ONCE] = write_at_once,
		[WRITE_IN_STEPS] = write_in_steps,
		[NAME_HEIR] = name_heir,
	};
	struct restoration x = {job, out, FIND_STATE,
				.archive = job_archive(job)};
	struct archive_lock lock = lock_for_reading(job->archive);
	int r = 0;

	progress_begin_quietly(&x.progress, STDERR_FILENO);
	while (r == 0 && x.next != DONE) {
		assert(!job->dry_run || x.next <= COMPARE);
		r = stages[x.next++](&x);
	}
	kv_close(x.db);
	difference_release(&x.difference);
	archived_close(&x.state);
	unlock(&lock);
	archive_release(&x.archive);
	return r;
}
