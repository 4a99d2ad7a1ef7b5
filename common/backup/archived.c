/*
 * archived.c - see archived.h.
 */
#include "backup/archived.h"

#include "backup/records.h"
#include "backup/restore_note.h"
#include "base/err.h"
#include "txn/typed.h"

#include <inttypes.h>
#include <limits.h>
#include <sys/param.h>

/* Ends a merge. It differs from any result of the caller's function. */
enum { PAST_SCOPE = INT_MAX };

static int add_delay(void *arg, const struct entry *e)
{
	struct archived *s = arg;
	const struct delay delay = {slice_from(e->key, strlen(LOCK_KEY_PREFIX)),
				    e->expires_ms, e->version};

	return delay.due_ms > s->point.time_ms ? delays_add(&s->delays, delay)
					       : 0;
}

static int merge(struct archived *s, struct slice prefix, merger_entry_fn *fn,
		 void *arg)
{
	struct merger m = archive_merger(s->source, s->source->spool_dir);
	int r;

	m.prefix = prefix;
	r = timeline_merge(s->source, &s->point, &m);
	if (r == 0)
		r = merger_run(&m, fn, arg);
	merger_release(&m);
	return r;
}

static int read_delays(struct archived *s)
{
	struct buf locks = {};
	const struct entry first = records_delay_entry(
		&(struct delay){.key = s->scope.prefix}, &locks);
	int r = buf_failed(&locks) ? backup_no_memory()
				   : merge(s, first.key, add_delay, s);

	buf_release(&locks);
	return r;
}

static int find_undo(struct archived *s, struct archive *a, uint64_t number)
{
	char text[KEY_TEXT_MAX];
	int r = undo_open(&s->undo, a, number);

	s->source = &s->undo.archive;
	if (r != 0)
		return r;
	if (scope_includes(s->scope, s->undo.scope)) {
		s->scope.prefix = s->undo.scope.prefix;
		s->scope.is_key = s->undo.scope.is_key;
		s->scope.any_suffix |= s->undo.scope.any_suffix;
	}
	if (!scope_includes(s->undo.scope, s->scope))
		return err_set(KV_EDATA,
			       MOMENT_UNDO_MARK "%" PRIu64
						" has only the %s '%s'",
			       number, s->undo.scope.is_key ? "key" : "prefix",
			       key_text(s->undo.scope.prefix, text));
	r = timeline_read(&s->saved, s->source);
	s->floor = MAX(s->floor, s->saved.floor);
	return r != 0 ? r
		      : timeline_find(&s->saved, s->source,
				      (struct moment){.kind = MOMENT_LATEST},
				      &s->point);
}

int archived_open(struct archived *s, struct archive *a, struct moment at,
		  struct scope scope)
{
	const struct timeline *t = &s->history;
	int r;

	*s = (struct archived){.scope = scope, .source = a};
	r = timeline_read(&s->history, a);
	if (r != 0)
		return r;
	if (t->count != 0)
		s->owner = timeline_member(t, t->periods[t->count - 1].end - 1)
				   ->id;
	s->floor = t->floor;
	r = at.kind == MOMENT_UNDO
		    ? find_undo(s, a, at.value)
		    : timeline_find(t, a, restore_note_resolve(a, at),
				    &s->point);
	s->subkeys = (struct subkeys){.archive = s->source, .point = &s->point};
	return r != 0 ? r : read_delays(s);
}

void archived_close(struct archived *s)
{
	subkeys_release(&s->subkeys);
	delays_release(&s->delays);
	timeline_release(&s->saved);
	undo_close(&s->undo);
	timeline_release(&s->history);
	*s = (struct archived){};
}

struct state_reader {
	struct archived *state;
	archived_item_fn *fn;
	void *arg;
	struct buf string;
	uint64_t damaged;
	char damaged_key[KEY_TEXT_MAX];
};

static int pass_part(void *arg, const struct item *item)
{
	const struct state_reader *x = arg;

	return x->fn(x->arg, item, 0);
}

static int pass_entry(void *arg, const struct entry *e)
{
	struct state_reader *x = arg;
	struct archived *s = x->state;
	struct item item = {
		.key = e->key,
		.value = e->value,
		.vector = e->vector,
		.expires_ms = e->expires_ms,
		.found = true,
	};
	bool intact = !(e->flags & ENTRY_DAMAGED), is_string = true;
	int r = 0;

	if (s->scope.is_key && e->key.len != s->scope.prefix.len)
		return PAST_SCOPE;
	if ((e->expires_ms != 0 && e->expires_ms <= s->point.time_ms) ||
	    key_is_system(e->key) ||
	    (s->scope.database_0 && key_has_database(e->key)))
		return 0;
	if (collections_is_chunked(e->flags, e->value)) {
		r = collections_read_string(&s->subkeys, e->value, &x->string,
					    &intact);
		item.value = buf_slice(&x->string);
	} else if (e->flags & (ENTRY_TYPED | ENTRY_PARTS)) {
		r = collections_read(&s->subkeys, e, pass_part, x, &intact);
		is_string = false;
	}
	if (r == 0 && intact && is_string)
		r = x->fn(x->arg, &item,
			  delays_find(&s->delays, e->key, e->version));
	if (!intact && x->damaged++ == 0)
		key_text(e->key, x->damaged_key);
	return r;
}

int archived_read(struct archived *s, archived_item_fn *fn, void *arg)
{
	struct state_reader x = {s, fn, .arg = arg};
	int r = merge(s, s->scope.prefix, pass_entry, &x);

	buf_release(&x.string);
	if (r != 0 && r != PAST_SCOPE)
		return r;
	return x.damaged == 0
		       ? 0
		       : err_set(KV_EDAMAGED,
				 "that state lacks values that were damaged in "
				 "the store (%" PRIu64
				 "), such as that of '%s'",
				 x.damaged, x.damaged_key);
}
