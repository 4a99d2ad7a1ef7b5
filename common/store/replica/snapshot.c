/*
 * snapshot.c - all that is committed, as of one index, for another node.
 *
 * It is two views (read/view.h): the clients' keys, then the system keys. Where
 * the index shows what is not committed yet, the undo entries tell what was
 * there before. So nothing has to be waited for.
 */
#include "store/replica/replica.h"

#include <stdlib.h>

#define SNAPSHOTS_MAX 4u
#define VIEWS 2u

struct store_snapshot {
	struct view views[VIEWS];
	unsigned open, finished;
	struct buf after; /* the last key that was read of the current one */
};

static int record_pending(struct store *s, struct view *v)
{
	const struct store_log *log = s->log;

	for (size_t i = 0; i < log->nundo; i++) {
		const struct undo *u = &log->undo[log->undo_head + i];
		struct stored_item item;
		uint64_t seq;

		if (store_item(s, u->now, &item, &seq) != 0 &&
		    log_item_head(s, u->now, &item) != 0)
			return damage_at(s, u->now);
		view_record(s, v, item.key, u->before, item.version);
	}
	return v->failed ? err_no_memory("a snapshot") : 0;
}

static int open_views(struct store *s, struct store_snapshot *snap)
{
	static const struct range all;
	int r = 0;

	while (r == 0 && snap->open < VIEWS) {
		struct view *v = &snap->views[snap->open];

		r = view_open(s, v, &all, snap->open == 1, s->commit.agreed);
		if (r != 0)
			break;
		snap->open++;
		r = record_pending(s, v);
	}
	return r;
}

int store_snapshot_begin(struct store *s, struct store_snapshot **out,
			 uint64_t *index, uint64_t *term)
{
	struct store_snapshot *snap;
	int r = log_settle(s);

	if (r == 0 && s->log->snapshots == SNAPSHOTS_MAX)
		r = err_set(KV_EUNAVAILABLE, "too many open snapshots");
	if (r == 0 && s->commit.steps != NULL)
		r = err_set(KV_EUNAVAILABLE, "a large write is in progress");
	if (r == 0)
		r = store_log_term(s, s->commit.agreed, term);
	if (r != 0)
		return r;
	snap = calloc(1, sizeof(*snap));
	if (snap == NULL)
		return err_no_memory("a snapshot");
	s->log->snapshots++;
	r = open_views(s, snap);
	if (r != 0) {
		store_snapshot_end(s, snap);
		return r;
	}
	*index = s->commit.agreed;
	*out = snap;
	return 0;
}

/* Appends the walk's item; 0 or KV_E... */
static int add_item(struct store *s, const struct view_walk *w, struct buf *out,
		    size_t room)
{
	struct stored_item item;
	size_t before = out->len;
	uint64_t seq;

	if (store_item_of(s, w->key, w->at, &item, &seq) != 0)
		return damage_at(s, w->at);
	if (item.size > room)
		return KV_ETOOBIG;
	/* With its checksum, as it lies in the log. */
	buf_append(out, item.key.data - item_header_size(item.flags),
		   item.size);
	if (!buf_failed(out))
		return 0;
	out->failed = false;
	out->len = before;
	return err_no_memory("a snapshot");
}

/* Reads on in the current view, until `out` has grown by `max` since `from`. */
static int read_view(struct store *s, struct store_snapshot *snap, size_t from,
		     size_t max, struct buf *out)
{
	struct view *v = &snap->views[snap->finished];
	unsigned skipped = 0;
	struct view_walk w;
	int r = 0;

	view_first(s, v, &w, &v->range, buf_slice(&snap->after));
	while (w.inside && skipped < VIEW_SKIP_MAX && out->len - from < max) {
		if (w.at == UNDO_ABSENT)
			skipped++;
		else
			r = add_item(s, &w, out,
				     out->len == from
					     ? SIZE_MAX
					     : max - (out->len - from));
		if (r != 0)
			break;
		view_next(&w);
	}
	buf_release(&snap->after);
	if (w.failed) {
		v->failed = true;
		r = err_no_memory("a snapshot");
	} else if (w.inside) {
		snap->after = w.after;
		w.after = (struct buf){0};
		view_pass(v, buf_slice(&snap->after));
	} else {
		snap->finished++;
	}
	view_end(&w);
	return r;
}

int store_snapshot_next(struct store *s, struct store_snapshot *snap,
			size_t max, struct buf *out, bool *done)
{
	size_t before = out->len;
	int r = 0;

	for (unsigned i = snap->finished;
	     r == 0 && i < VIEWS && i == snap->finished; i++)
		r = read_view(s, snap, before, max, out);
	*done = snap->finished == VIEWS;
	/* What stopped it may be told next time. */
	return out->len != before ? 0 : r;
}

void store_snapshot_end(struct store *s, struct store_snapshot *snap)
{
	if (snap == NULL)
		return;
	s->log->snapshots--;
	while (snap->open > 0)
		view_close(s, &snap->views[--snap->open]);
	buf_release(&snap->after);
	free(snap);
}
