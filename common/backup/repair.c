/*
 * repair.c - see repair.h.
 *
 * Each value is requested from one node after the other. A node that has it
 * damaged starts to heal it then, so one address of a cluster is enough.
 */
#include "backup/repair.h"

#include "backup/timeline.h"
#include "base/clock.h"
#include "base/err.h"
#include "client/feed.h"

#include <assert.h>
#include <poll.h>

#define RETRY_MS 20

/* Why a feed or the merge was ended. */
enum { RECEIVED = 1, STOPPED };

struct repair {
	const struct repair_options *options;
	struct volume volume;
	struct sorter sorter;
	struct buf cursor, item;
	struct records_decoder decoder;
	size_t source;	      /* the server to ask first */
	uint64_t deadline_ms; /* for healing; 0: nothing awaits that */
};

static int on_chunk(void *arg, const struct feed_header *h, struct slice bytes)
{
	struct repair *r = arg;

	if (h == NULL)
		return 0;
	if (h->flags == FEED_DICTIONARY)
		return records_decoder_add(&r->decoder, bytes);
	if (h->id != r->volume.summary.id ||
	    (h->flags != 0 && h->flags != FEED_ITEM_ENDS) ||
	    r->item.len > RECORDS_ITEM_MAX)
		return err_set(KV_EPROTO, "the store's log stream is invalid");
	buf_append_slice(&r->item, bytes);
	if (buf_failed(&r->item))
		return backup_no_memory();
	return h->flags == FEED_ITEM_ENDS ? RECEIVED : 0;
}

/* KV_ENOTFOUND: that server has no such version of the key. */
static int fetch_from(struct repair *r, size_t source, const struct entry *lost,
		      struct entry *out)
{
	struct stored_item item;
	int code;

	buf_clear(&r->item);
	code = client_feed(r->options->db, buf_slice(&r->cursor), source,
			   on_chunk, r);
	if (code < 0)
		return code;
	if (r->item.len == 0 ||
	    !item_decode(r->item.data, r->item.len, &item) ||
	    records_entry(&r->decoder, r->item.data, &item, out) != 1 ||
	    !slice_eq(out->key, lost->key) || out->version != lost->version ||
	    (out->flags & ENTRY_DELETED))
		return KV_ENOTFOUND;
	return out->flags & ENTRY_DAMAGED ? KV_EDAMAGED : 0;
}

/* Values that never heal share one period of patience. */
static bool await_healing(struct repair *r)
{
	uint64_t now = clock_monotonic_ms();

	if (r->deadline_ms == 0)
		r->deadline_ms = now + r->options->patience_ms;
	return now < r->deadline_ms && poll(NULL, 0, RETRY_MS) == 0;
}

static bool fetch(struct repair *r, const struct entry *lost, struct entry *out)
{
	size_t sources = client_feed_sources(r->options->db);
	bool may_heal;

	do {
		may_heal = false;
		for (size_t i = 0; i < sources; i++) {
			int code = fetch_from(r, r->source + i, lost, out);

			if (code == 0) {
				r->source += i;
				r->deadline_ms = 0;
				return true;
			}
			may_heal |= code == KV_EDAMAGED;
		}
	} while (may_heal && await_healing(r));
	return false;
}

static int on_entry(void *arg, const struct entry *e)
{
	struct repair *r = arg;
	struct summary *s = &r->volume.summary;
	struct entry intact;

	if (r->options->stop != NULL && *r->options->stop)
		return STOPPED;
	if (!(e->flags & ENTRY_DAMAGED) ||
	    (e->expires_ms != 0 && e->expires_ms <= s->until_ms))
		return 0;
	buf_clear(&r->cursor);
	feed_key_cursor(e->key, &r->cursor);
	if (buf_failed(&r->cursor))
		return backup_no_memory();
	if (r->options->db == NULL || !fetch(r, e, &intact)) {
		s->lost++;
		return 0;
	}
	s->entries = ++s->repairs;
	return sorter_add(&r->sorter, &intact);
}

static int scan_latest(struct archive *a, struct repair *r)
{
	struct merger m = archive_merger(a, a->dir);
	struct timeline t = {0};
	struct point p;
	int code = archive_list(a);

	if (code == 0)
		code = timeline_read(&t, a);
	if (code == 0)
		code = timeline_find(
			&t, a, (struct moment){.kind = MOMENT_LATEST}, &p);
	if (code == 0)
		code = timeline_merge(a, &p, &m);
	if (code == 0)
		code = merger_run(&m, on_entry, r);
	merger_release(&m);
	timeline_release(&t);
	return code;
}

static struct summary summary_after(const struct summary *last)
{
	return (struct summary){
		.kind = VOLUME_CHANGES,
		.number = last->number + 1,
		.id = last->id,
		.from = last->to.version,
		.from_stamp = last->to.stamp,
		.to = last->to,
		.until_ms = last->until_ms,
		.floor = last->floor,
		.written = last->written,
		.boot = last->boot,
		.uptime_ms = last->uptime_ms,
	};
}

int repair_archive(struct recorder *r, const struct repair_options *o)
{
	struct archive *a = r->archive;
	struct summary s = summary_after(&r->last);
	struct repair job = {.options = o};
	int code;

	assert(r->continues && r->volume.pack == NULL);
	code = archive_begin(a, &s, &job.volume);
	job.sorter = (struct sorter){
		.pack = job.volume.pack,
		.max = a->sort_bytes,
		.fn = volume_add_run,
		.arg = &job.volume,
	};
	if (code == 0)
		code = scan_latest(a, &job);
	if (code == 0)
		code = sorter_flush(&job.sorter);
	s = job.volume.summary;
	if (code == 0 && (s.repairs != 0 || s.lost != r->last.lost)) {
		code = archive_commit(a, &job.volume);
		if (code == 0) {
			r->last = s;
			r->repaired += s.repairs;
		}
	}
	archive_abort(a, &job.volume);
	sorter_release(&job.sorter);
	buf_release(&job.cursor);
	buf_release(&job.item);
	records_decoder_release(&job.decoder);
	return code == STOPPED ? 0 : code;
}
