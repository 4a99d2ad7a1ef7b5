/*
 * scan.c - the snapshots that scan cursors name; see ops/scan.c.
 *
 * A snapshot is a view (view.h) of keys, one of subkeys, and the keys at which
 * its last few pages began, so that a page can be requested again. It ends
 * after SNAPSHOT_IDLE_MS without a request, or soon after its client has
 * disconnected. The least recently used one ends when there are too many.
 */
#include "base/clock.h"
#include "store/read/read.h"
#include "txn/typed.h"

#include <bsd/stdlib.h>
#include <stdlib.h>

#define SNAPSHOTS 16
#define SNAPSHOT_IDLE_MS 60000
#define SNAPSHOT_GRACE_MS 5000	  /* for a client to reconnect */
#define SNAPSHOT_LARGE (4u << 20) /* bytes */

struct snapshots {
	struct snapshot all[SNAPSHOTS];
	LIST_HEAD(, snapshot) private;
};

void snapshot_end(struct store *s, struct snapshot *snap)
{
	if (snap->id == 0)
		return;
	view_close(s, &snap->view);
	view_close(s, &snap->subkeys);
	if (snap->next.le_prev != NULL) {
		LIST_REMOVE(snap, next);
		free(snap);
		return;
	}
	for (unsigned i = 0; i < SNAPSHOT_PAGES; i++)
		buf_release(&snap->pages[i].after);
	*snap = (struct snapshot){0};
}

void snapshots_drop(struct store *s)
{
	struct snapshot *snap;

	s->rollbacks++;
	while (s->snapshots != NULL &&
	       (snap = LIST_FIRST(&s->snapshots->private)) != NULL)
		snap->lose(snap->arg);
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++)
		snapshot_end(s, &s->snapshots->all[i]);
}

uint64_t store_rollbacks(const struct store *s)
{
	return s->rollbacks;
}

void snapshots_expire(struct store *s)
{
	uint64_t now;

	if (s->snapshots == NULL || LIST_EMPTY(&s->history.views))
		return;
	now = clock_monotonic_ms();
	for (int i = 0; i < SNAPSHOTS; i++)
		if (s->snapshots->all[i].ends_ms < now)
			snapshot_end(s, &s->snapshots->all[i]);
}

void store_hang_up(struct store *s, uint64_t stream)
{
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++) {
		struct snapshot *snap = &s->snapshots->all[i];

		if (snap->id != 0 && stream_is_within(snap->stream, stream)) {
			snap->stream = 0;
			snap->ends_ms =
				clock_monotonic_ms() + SNAPSHOT_GRACE_MS;
		}
	}
}

bool store_has_scans(const struct store *s)
{
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++)
		if (s->snapshots->all[i].id != 0 &&
		    s->snapshots->all[i].stream != 0)
			return true;
	return false;
}

static void drop_large(struct store *s)
{
	for (int i = 0; s->snapshots != NULL && i < SNAPSHOTS; i++) {
		struct snapshot *snap = &s->snapshots->all[i];

		if (snap->id != 0 &&
		    view_memory(s, &snap->view) +
				    view_memory(s, &snap->subkeys) >
			    SNAPSHOT_LARGE)
			snapshot_end(s, snap);
	}
}

static bool has_table(struct store *s)
{
	if (s->snapshots == NULL)
		s->snapshots = calloc(1, sizeof(*s->snapshots));
	return s->snapshots != NULL;
}

static struct snapshot *free_snapshot(struct store *s)
{
	struct snapshot *oldest;

	if (!has_table(s))
		return NULL;
	oldest = &s->snapshots->all[0];
	for (int i = 1; i < SNAPSHOTS; i++)
		if (s->snapshots->all[i].ends_ms < oldest->ends_ms)
			oldest = &s->snapshots->all[i];
	snapshot_end(s, oldest);
	return oldest;
}

static struct snapshot *touch(struct snapshot *snap)
{
	snap->ends_ms = clock_monotonic_ms() + SNAPSHOT_IDLE_MS;
	return snap;
}

static int begin(struct store *s, struct snapshot *snap,
		 const struct range *range, uint64_t *id)
{
	const struct range subkeys = {.prefix = slice_str(SUBKEY_PREFIX)};
	int r;

	if (snap == NULL)
		return err_set(KV_ENOMEM, "out of memory for a scan");
	r = view_open(s, &snap->view, range, false, s->commit.applied);
	if (r != 0)
		return r;
	r = view_open(s, &snap->subkeys, &subkeys, true, s->commit.applied);
	if (r != 0) {
		view_close(s, &snap->view);
		return r;
	}
	snap->subkeys.ranks = true;
	/* Random: a cursor of another scan, or of before a restart, must not
	 * be taken for this one's. */
	arc4random_buf(&snap->id, sizeof(snap->id));
	*id = snap->id |= 1;
	touch(snap)->taken_ms = store_expiry_clock(s);
	snap->has_expired = s->keys.next_expiry_ms <= snap->taken_ms;
	return 0;
}

int snapshot_take(struct store *s, const struct range *range,
		  struct slice after, uint64_t max, uint64_t *id)
{
	struct snapshot *snap = free_snapshot(s);
	int r = begin(s, snap, range, id);

	if (r != 0)
		return r;
	snap->max = max;
	(void)snapshot_add_page(snap, after, 0);
	return 0;
}

int snapshot_take_private(struct store *s, void (*lose)(void *arg), void *arg,
			  struct snapshot **out)
{
	static const struct range all;
	struct snapshot *snap = has_table(s) ? calloc(1, sizeof(*snap)) : NULL;
	uint64_t id;
	int r = begin(s, snap, &all, &id);

	if (r != 0) {
		free(snap);
		return r;
	}
	snap->taken_ms = store_expired_to(s);
	snap->lose = lose;
	snap->arg = arg;
	LIST_INSERT_HEAD(&s->snapshots->private, snap, next);
	*out = snap;
	return 0;
}

bool snapshot_shows(const struct store *s, const struct snapshot *snap,
		    struct slice key, location l)
{
	struct stored_item item;
	uint64_t seq;

	if (l == UNDO_ABSENT || location_is_deleted(l))
		return false;
	return !location_has_ttl(l) || !snap->has_expired ||
	       store_item_of(s, key, l, &item, &seq) != 0 ||
	       item.expires_ms > snap->taken_ms;
}

bool snapshot_is_long(const struct store *s, const struct snapshot *snap,
		      uint64_t done)
{
	uint64_t keys = keydir_count(&s->keys);
	bool failed;

	return done >= keys / 200 && snap->max >= keys / 4 &&
	       range_count(s->keys.index, &snap->view.range, &failed) >=
		       keys / 4;
}

struct snapshot *snapshot_find(struct store *s, uint64_t id)
{
	if (s->snapshots == NULL)
		return NULL;
	for (int i = 0; i < SNAPSHOTS; i++)
		if (s->snapshots->all[i].id == id)
			return touch(&s->snapshots->all[i]);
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

size_t store_history_memory(const struct store *s)
{
	const struct view *v;
	size_t bytes = 0;

	LIST_FOREACH (v, &s->history.views, next)
		bytes += view_own_memory(v);
	return bytes;
}

void store_shed_history(struct store *s)
{
	struct deleted_range *range;

	drop_large(s);
	TAILQ_FOREACH (range, &s->history.ranges, next)
		if (range->state == RANGE_KEPT && !views_need(s, range))
			range->state = RANGE_FREEING;
}
