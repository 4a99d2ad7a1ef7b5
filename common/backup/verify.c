/*
 * verify.c - see verify.h.
 */
#include "backup/verify.h"

#include "backup/timeline.h"
#include "base/err.h"

/* `count` is of the entries whose values the store had lost. */
static int verify_run(void *count, struct run *run)
{
	struct run_reader reader;
	struct buf payload = {0};
	int r;

	run_reader_init(&reader, run, slice_of(NULL, 0));
	while ((r = run_reader_next(&reader)) == 1 &&
	       (r = run_load(run, &reader.entry, &payload)) == 0)
		*(uint64_t *)count += (reader.entry.flags & ENTRY_DAMAGED) != 0;
	run_reader_release(&reader);
	buf_release(&payload);
	run_release(run);
	return r;
}

int verify_member(struct archive *a, struct member m)
{
	struct volume v;
	uint64_t lost = 0;
	int r = archive_read(a, m, &v);

	if (r == 0)
		r = volume_each_run(&v, verify_run, &lost);
	if (r == 0 && lost != 0)
		r = err_set(KV_EDAMAGED,
			    "'%s' lacks values that were damaged in the store",
			    v.pack->path);
	volume_release(&v);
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

int verify_archive(struct archive *a)
{
	struct timeline t;
	size_t faults = 0;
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
		r = verify_member(a, a->members[i]);
		if (r != KV_EDAMAGED && r != KV_EIO)
			continue;
		if (!is_reported(&t))
			a->warn();
		faults++;
		r = 0;
	}
	timeline_release(&t);
	if (r != 0 || faults == 0)
		return r;
	return err_set(
		KV_EDAMAGED,
		"'%s' is damaged: restore those files from a copy, or "
		"take a new base with --base and remove them with --keep",
		a->dir);
}
