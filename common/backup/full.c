/*
 * full.c - see full.h.
 */
#include "backup/full.h"

#include "backup/collections.h"
#include "base/err.h"
#include "cli/delays.h"
#include "client/client.h"

#include <stdlib.h>

struct scan {
	struct summary *summary;
	struct sorter *sorter;
	struct part_numbers parts;
	struct progress_line *progress;
	struct buf damaged;    /* the key of the last damaged item */
	struct buf collection; /* and of the last part */
};

/* A collection that lacks an element is stored as unfinished, so that a restore
 * reports it. */
static int add_part(struct scan *s, const struct item *item)
{
	struct item unfinished = *item;
	struct buf part = {0};
	int r;

	buf_clear(&s->collection);
	buf_append_slice(&s->collection, item->key);
	if (!slice_eq(item->key, buf_slice(&s->damaged)))
		return collections_add(s->sorter, &s->parts, item);
	buf_append_slice(&part, item->value);
	if (buf_failed(&part))
		return backup_no_memory();
	part_set_more(part.data);
	unfinished.value = buf_slice(&part);
	r = collections_add(s->sorter, &s->parts, &unfinished);
	buf_release(&part);
	return r;
}

static int add_item(void *arg, const struct item *item)
{
	struct scan *s = arg;
	struct entry e = entry_from_item(item);

	if (item->damaged) {
		s->summary->lost +=
			!slice_eq(item->key, buf_slice(&s->damaged));
		e = (struct entry){.key = item->key, .flags = ENTRY_DAMAGED};
		buf_clear(&s->damaged);
		buf_append_slice(&s->damaged, item->key);
	}
	if (buf_failed(&s->damaged) || buf_failed(&s->collection))
		return backup_no_memory();
	/* The entry would replace the collection's first part. */
	if (item->damaged && slice_eq(item->key, buf_slice(&s->collection)))
		return 0;
	if (++s->summary->entries % 4096 == 0)
		progress_on_keys(s->progress, s->summary->entries);
	return item->part && !item->damaged ? add_part(s, item)
					    : sorter_add(s->sorter, &e);
}

static int add_delays(struct scan *s, kv *db, const struct key_range *range)
{
	struct delays delays = {0};
	struct buf key = {0};
	int r = delays_read(&delays, db, range);
	size_t n;
	const struct delay *list = delays_list(&delays, &n);

	for (size_t i = 0; r == 0 && i < n; i++) {
		const struct entry e = records_delay_entry(&list[i], &key);

		s->summary->entries++;
		r = buf_failed(&key) ? backup_no_memory()
				     : sorter_add(s->sorter, &e);
	}
	buf_release(&key);
	delays_release(&delays);
	return r;
}

int full_copy(kv *db, const struct key_range *range, struct sorter *sorter,
	      struct summary *summary, struct progress_line *progress)
{
	const struct range keys = {range->prefix, range->from, range->to,
				   .whole = getenv("KV_TOKEN_FILE") != NULL};
	struct scan s = {summary, sorter, .progress = progress};
	int r = client_scan(db, &keys, SCAN_EXACT | SCAN_DAMAGED, add_item,
			    NULL, &s);

	if (r == 0)
		r = add_delays(&s, db, range);
	if (r == 0)
		r = sorter_flush(sorter);
	buf_release(&s.damaged);
	buf_release(&s.collection);
	/* After the scan, so that it covers every generated key. */
	return r != 0 ? r : profile_floor(db, &summary->floor);
}

int full_backup(struct recorder *r, kv *db, const struct profile *profile,
		const char *why, struct progress_line *progress)
{
	struct archive *a = r->archive;
	struct volume v = {0};
	struct sorter sorter;
	struct summary summary = {
		.kind = VOLUME_FULL,
		.number = r->last.number + 1,
		.id = profile->id,
		.from = r->replaced,
		.until_ms = a->now_ms(),
	};
	int code = recorder_check_store(r, summary.id);

	if (summary.id == 0)
		summary.id = r->last.id;
	summary.first = summary.until_ms / 1000;
	r->store_ms = profile->clock_ms;
	recorder_read_clocks(r, &summary);
	if (code == 0)
		code = archive_begin(a, &summary, &v);
	sorter = archive_sorter(a, &v);
	if (code == 0)
		code = full_copy(db, &(struct key_range){0}, &sorter,
				 &v.summary, progress);
	sorter_release(&sorter);
	summary = v.summary;
	if (code == 0)
		code = archive_commit(a, &v);
	archive_abort(a, &v);
	if (code != 0)
		return code;
	r->last = summary;
	progress_erase(progress);
	err_set(0, "took a full backup (%s): %s", why, profile->guarantee);
	a->warn();
	return 0;
}
