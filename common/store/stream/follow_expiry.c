/*
 * follow_expiry.c - expiries that are not in the log.
 *
 * A program without a server frees expired strings without logging them, and
 * knows nothing of subscribers. Instead a cursor holds the earliest expiry time
 * of the keys that its subscriber has. Once that has passed:
 *
 *  - A server logs the expiries, and the cursor's time moves on with it.
 *  - A program reports the expired entries that the segments' indexes have.
 *  - If compaction may have dropped such entries, the stream resets.
 */
#include "store/stream/follow_impl.h"

#include "segment/merge.h"
#include "store/live/liveness.h"

#include <stdlib.h>

void follow_note_expiry(const struct store *s, struct follow *f,
			const struct follow_event *e)
{
	if (e->item != NULL && e->item->expires_ms != 0)
		f->due_ms = MIN(f->due_ms, e->item->expires_ms);
	/* Keys that expire earlier have durable tombstones. */
	if (follow_logs_expiry(s) &&
	    (!store_is_partial(s) || f->has_expiring) &&
	    s->commit.applied == s->commit.durable && !store_is_in_steps(s))
		f->due_ms = MAX(f->due_ms, s->keys.next_expiry_ms);
}

bool follow_may_miss_expiry(const struct store *s, const struct follow *f)
{
	return commit_is_local(s) && f->due_ms <= s->history.freed_ms &&
	       f->version <= s->history.freed_version;
}

static void report(struct follow *f, struct follow_step *step,
		   const struct index_entry *e)
{
	const struct stored_item item = {.key = e->key, .version = f->version};

	follow_tell(f, step,
		    &(struct follow_event){.kind = KV_CHANGE_EXPIRE,
					   .at = f->version,
					   .term = f->term,
					   .time = e->expires_ms / 1000,
					   .item = &item,
					   .more = true});
}

static int report_merged(struct merge *m, struct follow *f,
			 struct follow_step *step, uint64_t now_ms)
{
	struct keydir *keys = &step->store->keys;
	uint64_t next_ms = UINT64_MAX;
	struct index_entry e;
	struct segment *seg;
	int r = merge_seek(m, f->prefix);

	while (r == 0 && (r = merge_next(m, &seg, &e)) == 1 &&
	       slice_has_prefix(e.key, f->prefix)) {
		r = 0;
		if (!(e.flags & ITEM_TTL) || e.expires_ms < f->due_ms ||
		    !follow_sees(f, step, e.key))
			continue;
		if (e.expires_ms > now_ms) {
			next_ms = MIN(next_ms, e.expires_ms);
			continue;
		}
		keys->reported_ms = MAX(keys->reported_ms, e.expires_ms);
		report(f, step, &e);
	}
	if (r < 0)
		return r;
	f->due_ms = next_ms;
	return 0;
}

/* It takes one step, since a program has nobody else to serve. */
int follow_report_expired(struct store *s, struct follow *f,
			  struct follow_step *step)
{
	uint64_t now_ms = store_expiry_clock(s);
	struct segment **list;
	struct merge m;
	size_t n = 0;
	int r;

	if (follow_logs_expiry(s) || f->due_ms > now_ms)
		return 0;
	if (liveness_nothing_expires(s, f->due_ms)) {
		f->due_ms = UINT64_MAX;
		return 0;
	}
	list = calloc(s->segs.nslots + 1, sizeof(struct segment *));
	if (list == NULL)
		return err_no_memory("the expired keys");
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->file != NULL)
			list[n++] = seg;
	r = merge_begin(&m, list, n);
	if (r == 0)
		r = report_merged(&m, f, step, now_ms);
	merge_end(&m);
	free((void *)list);
	return r;
}
