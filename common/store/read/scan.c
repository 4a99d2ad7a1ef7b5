/*
 * scan.c - the snapshots that scan cursors name; see ops/scan.c.
 *
 * A snapshot is a view (view.h) and the keys at which its last few pages began,
 * so that a page can be requested again. It ends after SNAPSHOT_IDLE_MS without
 * a request, and the least recently used one ends when there are too many.
 */
#include "base/clock.h"
#include "store/read/read.h"

#include <bsd/stdlib.h>
#include <stdlib.h>

#define SNAPSHOTS 16
#define SNAPSHOT_IDLE_MS 60000
#define SNAPSHOT_LARGE (4u << 20) /* bytes */

struct snapshots {
	struct snapshot all[SNAPSHOTS];
};

void snapshot_end(struct store *s, struct snapshot *snap)
{
	if (snap->id == 0)
		return;
	view_close(s, &snap->view);
	for (unsigned i = 0; i < SNAPSHOT_PAGES; i++)
		buf_release(&snap->pages[i].after);
	*snap = (struct snapshot){0};
}

void snapshots_drop(struct store *s)
{
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++)
		snapshot_end(s, &s->snapshots->all[i]);
}

void snapshots_expire(struct store *s)
{
	uint64_t now;

	if (s->snapshots == NULL || LIST_EMPTY(&s->history.views))
		return;
	now = clock_monotonic_ms();
	for (int i = 0; i < SNAPSHOTS; i++)
		if (s->snapshots->all[i].used_ms + SNAPSHOT_IDLE_MS < now)
			snapshot_end(s, &s->snapshots->all[i]);
}

void snapshots_drop_large(struct store *s)
{
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++) {
		struct snapshot *snap = &s->snapshots->all[i];

		if (snap->view.before != NULL &&
		    index_memory(snap->view.before) > SNAPSHOT_LARGE)
			snapshot_end(s, snap);
	}
}

static struct snapshot *free_snapshot(struct store *s)
{
	struct snapshot *oldest;

	if (s->snapshots == NULL)
		s->snapshots = calloc(1, sizeof(*s->snapshots));
	if (s->snapshots == NULL)
		return NULL;
	oldest = &s->snapshots->all[0];
	for (int i = 1; i < SNAPSHOTS; i++)
		if (s->snapshots->all[i].used_ms < oldest->used_ms)
			oldest = &s->snapshots->all[i];
	snapshot_end(s, oldest);
	return oldest;
}

int snapshot_take(struct store *s, const struct range *range,
		  struct slice after, uint64_t max, uint64_t *id)
{
	struct snapshot *snap = free_snapshot(s);
	int r = snap != NULL ? view_open(s, &snap->view, range, false,
					 s->commit.applied)
			     : err_set(KV_ENOMEM, "out of memory for a scan");

	if (r != 0)
		return r;
	/* Random: a cursor of another scan, or of before a restart, must not
	 * be taken for this one's. */
	arc4random_buf(&snap->id, sizeof(snap->id));
	*id = snap->id |= 1;
	snap->used_ms = clock_monotonic_ms();
	snap->taken_ms = store_expiry_clock(s);
	snap->has_expired = s->keys.next_expiry_ms <= snap->taken_ms;
	snap->max = max;
	(void)snapshot_add_page(snap, after, 0);
	return 0;
}

struct snapshot *snapshot_find(struct store *s, uint64_t id)
{
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++) {
		struct snapshot *snap = &s->snapshots->all[i];

		if (snap->id == id) {
			snap->used_ms = clock_monotonic_ms();
			return snap;
		}
	}
	return NULL;
}

const struct snapshot_page *snapshot_page(struct snapshot *snap, uint64_t n)
{
	if (n >= snap->npages || snap->npages - n > SNAPSHOT_PAGES)
		return NULL;
	snap->npages = n + 1; /* the later ones may be cut differently now */
	return snap->pages[n % SNAPSHOT_PAGES].number == n
		       ? &snap->pages[n % SNAPSHOT_PAGES]
		       : NULL;
}

uint64_t snapshot_add_page(struct snapshot *snap, struct slice after,
			   uint64_t count)
{
	struct snapshot_page *page =
		&snap->pages[snap->npages % SNAPSHOT_PAGES];

	if (page->number < snap->npages)
		view_pass(&snap->view, buf_slice(&page->after));
	buf_clear(&page->after);
	buf_append_slice(&page->after, after);
	snap->view.failed = snap->view.failed || buf_failed(&page->after);
	page->count = count;
	page->number = snap->npages++;
	return page->number;
}
