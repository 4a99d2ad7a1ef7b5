/*
 * verify.c - see verify.h.
 */
#include "backup/verify.h"

#include "backup/timeline.h"
#include "base/err.h"

struct check {
	struct archive *archive;
	/* Unless NULL, lost values count if no member from `later` up to `end`
	 * has repaired them. */
	const struct timeline *timeline;
	size_t later, end;
	uint64_t lost;
	bool is_intact; /* the file itself */
};

/* 1 if the run has that entry intact. */
static int find_intact(void *arg, struct run *run)
{
	const struct entry *lost = arg;
	struct run_reader reader;
	const struct entry *e = &reader.entry;
	int r;

	run_reader_init(&reader, run, lost->key);
	while ((r = run_reader_next(&reader)) == 1 &&
	       entry_compare(e, lost) < 0)
		continue;
	if (r == 1)
		r = entry_compare(e, lost) == 0 && !(e->flags & ENTRY_DAMAGED);
	run_reader_release(&reader);
	run_release(run);
	return r;
}

/* A file that cannot be read is reported in its own turn. */
static bool is_repaired(const struct check *c, struct entry *lost)
{
	bool found = false;

	for (size_t i = c->later; i < c->end && !found; i++) {
		struct volume v;

		if (!timeline_member(c->timeline, i)->has_repairs)
			continue;
		found = archive_read(c->archive, c->archive->members[i], &v) ==
				0 &&
			volume_each_run(&v, find_intact, lost) == 1;
		volume_release(&v);
	}
	return found;
}

static int verify_run(void *arg, struct run *run)
{
	struct check *c = arg;
	struct run_reader reader;
	struct buf payload = {0};
	int r;

	run_reader_init(&reader, run, slice_of(NULL, 0));
	while ((r = run_reader_next(&reader)) == 1 &&
	       (r = run_load(run, &reader.entry, &payload)) == 0)
		c->lost += c->timeline != NULL &&
			   (reader.entry.flags & ENTRY_DAMAGED) &&
			   !is_repaired(c, &reader.entry);
	run_reader_release(&reader);
	buf_release(&payload);
	run_release(run);
	return r;
}

static int check_member(struct check *c, struct archive_member m)
{
	struct volume v;
	int r = archive_read(c->archive, m, &v);

	if (r == 0)
		r = volume_each_run(&v, verify_run, c);
	c->is_intact = r == 0;
	if (r == 0 && c->lost != 0)
		r = err_set(KV_EDAMAGED,
			    "'%s' lacks values that were damaged in the store",
			    v.pack->path);
	volume_release(&v);
	return r;
}

int verify_member(struct archive *a, struct archive_member m)
{
	return check_member(&(struct check){.archive = a}, m);
}

/* `lacking` counts the members that are intact but lack values. */
static int verify_with_values(struct archive *a, const struct timeline *t,
			      size_t i, size_t *lacking)
{
	struct check c = {.archive = a, .timeline = t, .later = i + 1};
	int r;

	for (size_t n = 0; n < t->count && t->periods[n].base <= i; n++)
		c.end = t->periods[n].end;
	r = check_member(&c, a->members[i]);
	*lacking += c.is_intact && c.lost != 0;
	return r;
}

/* Whether timeline_read() has given err_text() as a reason. */
static bool is_reported(const struct timeline *t)
{
	for (size_t i = 0; i < t->count; i++)
		if (strcmp(t->periods[i].broken, err_text()) == 0)
			return true;
	return strcmp(t->broken, err_text()) == 0;
}

static int verify_undos(struct archive *a, size_t *faults)
{
	for (size_t i = 0; i < a->nundos; i++) {
		int r = a->undos[i].kind == MEMBER_UNDO
				? verify_member(a, a->undos[i])
				: 0;

		if (r != 0 && r != KV_EDAMAGED && r != KV_EIO)
			return r;
		if (r != 0)
			a->warn();
		*faults += r != 0;
	}
	return 0;
}

int verify_archive(struct archive *a)
{
	struct timeline t;
	size_t faults = 0, lacking = 0;
	int r = timeline_read(&t, a);

	for (size_t i = 0; r == 0 && i <= t.count; i++) {
		const char *why = i < t.count ? t.periods[i].broken : t.broken;

		if (why[0] == '\0')
			continue;
		err_set(0, "%s", why);
		a->warn();
		faults++;
	}
	for (size_t i = 0; r == 0 && i < a->count; i++) {
		r = verify_with_values(a, &t, i, &lacking);
		if (r != KV_EDAMAGED && r != KV_EIO)
			continue;
		if (!is_reported(&t))
			a->warn();
		faults++;
		r = 0;
	}
	timeline_release(&t);
	if (r == 0)
		r = verify_undos(a, &faults);
	if (r != 0 || faults == 0)
		return r;
	if (faults == lacking)
		return err_set(
			KV_EDAMAGED,
			"'%s' is intact, but lacks values in some states; once "
			"a backup succeeds, --keep can remove those states: "
			"see kv-troubleshooting(7)",
			a->dir);
	return err_set(
		KV_EDAMAGED,
		"'%s' is damaged: restore those files from a copy, or "
		"take a new base with --base and remove them with --keep",
		a->dir);
}
