/*
 * full.c - see full.h.
 */
#include "backup/full.h"

#include "backup/collections.h"
#include "base/clock.h"
#include "base/err.h"
#include "client/client.h"

#include <stdlib.h>

struct scan {
	struct volume volume;
	struct sorter sorter;
	struct part_numbers parts;
	struct progress_line *progress;
};

static int add_item(void *arg, const struct item *item)
{
	struct scan *s = arg;
	struct entry e = entry_from_item(item);

	if (++s->volume.summary.entries % 4096 == 0)
		progress_on_keys(s->progress, s->volume.summary.entries);
	return item->part ? collections_add(&s->sorter, &s->parts, item)
			  : sorter_add(&s->sorter, &e);
}

static int copy_all(struct archive *a, kv *db, struct scan *s)
{
	struct range all = {.whole = getenv("KV_TOKEN_FILE") != NULL};
	int r;

	s->sorter = (struct sorter){
		.pack = s->volume.pack,
		.max = a->sort_bytes,
		.fn = volume_add_run,
		.arg = &s->volume,
	};
	r = client_scan(db, &all, SCAN_EXACT, add_item, NULL, s);
	if (r == 0)
		r = sorter_flush(&s->sorter);
	sorter_release(&s->sorter);
	/* After the scan, so that it covers every generated key. */
	return r != 0 ? r : profile_floor(db, &s->volume.summary.floor);
}

int full_backup(struct recorder *r, kv *db, const struct profile *profile,
		const char *why, struct progress_line *progress)
{
	struct archive *a = r->archive;
	struct scan s = {.progress = progress};
	struct summary summary = {
		.kind = VOLUME_FULL,
		.number = r->last.number + 1,
		.id = profile->id,
		.until_ms = clock_wall_ms(),
	};
	int code = recorder_check_store(r, summary.id);

	if (summary.id == 0)
		summary.id = r->last.id;
	summary.first = summary.until_ms / 1000;
	if (code == 0)
		code = archive_begin(a, &summary, &s.volume);
	if (code == 0)
		code = copy_all(a, db, &s);
	if (code == 0)
		code = archive_commit(a, &s.volume);
	archive_abort(a, &s.volume);
	if (code != 0)
		return code;
	progress_erase(progress);
	err_set(0, "took a full backup (%s): %s", why, profile->guarantee);
	a->warn();
	return 0;
}
