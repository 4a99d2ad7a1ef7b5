/*
 * undo.c - see undo.h. The scope and the store's name are entries of the file,
 * under system keys.
 */
#include "backup/undo.h"

#include "backup/full.h"
#include "backup/moment.h"
#include "base/clock.h"
#include "base/err.h"

#include <inttypes.h>
#include <stdlib.h>

#define FACTS KEY_SYSTEM_PREFIX "undo:"
#define FACT_ANY_SUFFIX FACTS "any-suffix"
#define FACT_KEY FACTS "key"
#define FACT_PREFIX FACTS "prefix"
#define FACT_STORE FACTS "store"

static int add_fact(struct sorter *s, const char *key, struct slice value)
{
	return sorter_add(
		s, &(struct entry){.key = slice_str(key), .value = value});
}

static int fill(struct archive *a, const struct undo_request *req,
		struct volume *v)
{
	char room[KV_KEY_MAX];
	const struct key_range range = scope_range(req->scope, room);
	struct sorter sorter = archive_sorter(a, v);
	int r = add_fact(&sorter, FACT_STORE, slice_str(req->store));

	if (r == 0)
		r = add_fact(&sorter,
			     req->scope.is_key	     ? FACT_KEY
			     : req->scope.any_suffix ? FACT_ANY_SUFFIX
						     : FACT_PREFIX,
			     req->scope.prefix);
	if (r == 0)
		r = full_copy(req->db, &range, &sorter, &v->summary,
			      req->progress);
	sorter_release(&sorter);
	progress_erase(req->progress);
	if (r != 0 || v->summary.lost == 0)
		return r;
	err_set(0, "the store has damaged values (%" PRIu64 ")",
		v->summary.lost);
	if (!req->takes_damage)
		return KV_EDAMAGED;
	err_set(0, "warning: %s, which the undo lacks", err_text());
	a->warn();
	return 0;
}

int undo_save(struct archive *a, const struct undo_request *req,
	      uint64_t *number)
{
	const uint64_t now_ms = a->now_ms();
	const struct summary summary = {
		.kind = VOLUME_UNDO,
		.number =
			a->nundos != 0 ? a->undos[a->nundos - 1].number + 1 : 1,
		.id = req->id,
		.first = now_ms / 1000,
		.until_ms = now_ms,
		.written = {now_ms, now_ms},
		.boot = a->boot,
		.uptime_ms = clock_monotonic_ms(),
	};
	struct volume v = {};
	/* A restore that was killed may have left it. */
	int r = archive_remove(
		a, (struct archive_member){summary.number, MEMBER_UNDO},
		ARCHIVE_TEMPORARY);

	if (r == 0)
		r = archive_begin(a, &summary, &v);
	if (r == 0)
		r = fill(a, req, &v);
	if (r == 0)
		r = archive_commit(a, &v);
	archive_abort(a, &v);
	*number = summary.number;
	return r;
}

static int take_fact(void *arg, const struct entry *e)
{
	struct undo *u = arg;

	u->scope.is_key |= slice_eq(e->key, slice_str(FACT_KEY));
	u->scope.any_suffix |= slice_eq(e->key, slice_str(FACT_ANY_SUFFIX));
	buf_append_slice(slice_eq(e->key, slice_str(FACT_STORE)) ? &u->store
								 : &u->prefix,
			 e->value);
	u->scope.prefix = buf_slice(&u->prefix);
	return buf_failed(&u->store) || buf_failed(&u->prefix)
		       ? backup_no_memory()
		       : 0;
}

static int read_facts(struct undo *u)
{
	struct archive *a = &u->archive;
	struct merger m = archive_merger(a, a->spool_dir);
	struct volume v;
	int r = archive_read(a, a->members[0], &v);

	u->summary = v.summary;
	m.prefix = slice_str(FACTS);
	if (r == 0) {
		u->bytes = v.pack->size;
		r = volume_each_run(&v, merger_add, &m);
	}
	if (r == 0)
		r = merger_run(&m, take_fact, u);
	merger_release(&m);
	volume_release(&v);
	return r;
}

int undo_open(struct undo *u, const struct archive *a, uint64_t number)
{
	struct archive *view = &u->archive;
	size_t i = 0;

	*u = (struct undo){.archive = *a};
	view->packer = (struct packer){};
	view->members = view->undos = nullptr;
	view->count = view->nundos = 0;
	while (i < a->nundos && (a->undos[i].number != number ||
				 a->undos[i].kind != MEMBER_UNDO))
		i++;
	if (i == a->nundos)
		return err_set(KV_EDATA,
			       "cannot restore " MOMENT_UNDO_MARK "%" PRIu64
			       ": '%s' does not have that state",
			       number, a->dir);
	view->members = malloc(sizeof(*view->members));
	if (view->members == nullptr)
		return backup_no_memory();
	view->members[view->count++] = a->undos[i];
	view->pruned = number;
	return read_facts(u);
}

void undo_close(struct undo *u)
{
	archive_release(&u->archive);
	buf_release(&u->store);
	buf_release(&u->prefix);
}

/* A marker keeps the last number from being used again. On a disk that is too
 * full for it, the file goes first. */
static int remove_last(const struct archive *a, struct archive_member m)
{
	const struct archive_member marker = {m.number, MEMBER_UNDO_PRUNED};
	int r = archive_mark(a, marker);

	if (r != 0 && r != KV_EFULL)
		return r;
	r = archive_remove(a, m, "");
	return r != 0 ? r : archive_mark(a, marker);
}

/* A file that this user cannot read stays, and is no reason to fail. */
static bool is_old(struct archive *a, struct archive_member m,
		   uint64_t until_ms)
{
	struct summary s;

	return archive_summary(a, m, &s) == 0 && s.written.host_ms <= until_ms;
}

int undo_prune(struct archive *a, uint64_t until_ms)
{
	int r = 0;

	if (a->nundos == 0 || (a->is_read != nullptr && a->is_read(a)))
		return 0;
	for (size_t i = 0; r == 0 && i < a->nundos; i++) {
		const struct archive_member m = a->undos[i];
		const bool is_last = m.number == a->undos[a->nundos - 1].number;

		if (m.kind == MEMBER_UNDO ? !is_old(a, m, until_ms) : is_last)
			continue;
		r = is_last ? remove_last(a, m) : archive_remove(a, m, "");
	}
	return r;
}
