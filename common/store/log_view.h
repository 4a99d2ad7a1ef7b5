/*
 * log_view.h - a consistent snapshot of the log and of which items in it are
 * live, for a secondary index (secondary.h) to read on any thread.
 *
 * A view costs a few words per segment. It keeps its segments mapped, even
 * after compaction has deleted them, and shares their liveness bitmaps until
 * the store changes one.
 *
 * Threads: the store's owner opens and closes a view; one thread at a time
 * reads it.
 * Close all views before the store.
 */
#ifndef STORE_LOG_VIEW_H
#define STORE_LOG_VIEW_H

#include "base/arena.h"
#include "segment/compress.h"
#include "segment/segment.h"
#include "store/store.h"

enum view_kind {
	/* The durable log, without liveness. */
	VIEW_LOG,
	/* The durable log. Items that a rollback would restore count as live,
	 * or else no segment is `settled`. */
	VIEW_KEEP,
	/* What a read would see now, including writes that are not durable. */
	VIEW_NOW,
};

struct view_segment {
	struct segment *seg; /* NULL: the slot is empty */
	struct log_view *view;
	struct segment_index *index; /* of its first records; or NULL */
	uint64_t number;	     /* never reused */
	unsigned epoch; /* changes when bytes in the segment are replaced */
	unsigned format;
	const char *base; /* of the bytes before `durable` */
	uint64_t durable;
	char *pending; /* VIEW_NOW: a copy of the bytes from there to `tail` */
	uint64_t tail;
	struct live_bits *live; /* NULL: no item is live */
	bool settled; /* no dead item can become live, unless it has a TTL */
	uint64_t min_version; /* of its items */

	/* What readers have found. */
	bool doubted;	 /* as in struct segment */
	bool bad_index;	 /* `index` is damaged */
	bool new_damage; /* of a live item that is not in log_view.damage */
};

/* See view_value.c. */
struct view_values {
	struct buf last, unindexed;
	bool skipped; /* `unindexed` may lack damaged items */
	struct arena kept;
	struct dictionaries dictionaries;
	struct decompressor decompressor;
};

struct log_view {
	struct store *store; /* for its owner only */
	enum view_kind kind;
	bool has_system_bits; /* the bitmaps also hold for system keys */
	struct buf damage; /* VIEW_NOW: the damaged items that the store knew */
	uint64_t changes;  /* store_live_changes() */
	uint64_t committed; /* no version up to this can be rolled back */
	struct view_values values;
	bool has_databases; /* false: no key is in a numbered database */
	unsigned n;
	struct view_segment segments[]; /* by slot */
};

/* KV_ENOMEM, or the error of mapping a segment. */
[[nodiscard]] int log_view_open(struct log_view **out, struct store *s,
				enum view_kind kind);
void log_view_close(struct log_view *v); /* NULL is allowed */

/* The same snapshot for another thread, to be freed before the view is closed.
 * What its readers find is not reported. NULL: out of memory. */
struct log_view *log_view_fork(const struct log_view *v);
void log_view_free_fork(struct log_view *fork); /* NULL is allowed */
/* Whether its readers have met damage. */
bool log_view_met_damage(const struct log_view *fork);

/* Reports the damage that readers have met to the store, so that it can heal.
 * Only the store's owner may call it. With `load_keys`, a store that was opened
 * on demand loads its keys for that. 1: a new view would know more than this
 * one; 0; or the error of loading. */
[[nodiscard]] int log_view_report(struct log_view *v, bool load_keys);

static inline bool view_is_live(const struct view_segment *vs, uint64_t offset)
{
	return live_bits_test(vs->live, live_bit(vs->format, offset));
}

/* The end of what can be read. */
static inline uint64_t view_readable(const struct view_segment *vs)
{
	return vs->pending != NULL ? vs->tail : vs->durable;
}

/* Reads and verifies the item at that offset. False: it is damaged, or beyond
 * view_readable(). Its slices live as long as the view. */
[[nodiscard]] bool view_item(const struct view_segment *vs, uint64_t offset,
			     struct stored_item *item);
/* The same for the item that has the liveness bit of *offset, which becomes
 * exact. False: only item->key is set, and is empty unless the store knew it.
 */
[[nodiscard]] bool view_live_item(const struct view_segment *vs,
				  uint64_t *offset, struct stored_item *item);

/* Gives an item the value that clients see, if the log has it in another form.
 * That value lasts until the next call for the view. KV_ENOMEM,
 * KV_EUNAVAILABLE; KV_EDAMAGED, without a text, also if a chunk or a dictionary
 * is missing. */
[[nodiscard]] int view_value(const struct view_segment *vs,
			     struct stored_item *item);
/* Makes such a value last as long as the view. KV_ENOMEM. */
[[nodiscard]] int view_keep_value(const struct view_segment *vs,
				  struct slice *value);
void view_values_release(struct view_values *values);

/* True only if the head of a chunked string can never be live again. */
bool view_is_superseded(const struct view_segment *vs,
			const struct stored_item *head);

/* Reads the items of a segment in order. */
struct view_reader {
	const struct view_segment *segment;
	uint64_t at;	    /* the next item or record */
	uint64_t record;    /* the last record that was entered; 0: none */
	uint64_t items_end; /* of that record */
	uint64_t to;
	uint64_t from, fetched_to; /* what the disk was asked for */
	/* What the last view_reader_next() could not read; 0, 0: nothing. */
	uint64_t skipped_from, skipped_to;
};

/* Continues where a reader had that `at` and `record`; SEGMENT_RECORDS_AT and 0
 * are the start. Stops at `to` or at view_readable(). */
void view_reader_begin(struct view_reader *r, const struct view_segment *vs,
		       uint64_t at, uint64_t record, uint64_t to);
/* The same where an item or a record begins, or a reader has stopped. */
void view_reader_begin_inside(struct view_reader *r,
			      const struct view_segment *vs, uint64_t at,
			      uint64_t to);
/* Where the first durable live item from `at` on seems to begin; or `to`. Only
 * a reader that stops exactly there proves it. */
uint64_t view_guess_item(const struct view_segment *vs, uint64_t at,
			 uint64_t to);
/* The next undamaged item; false at the end. After damage it resumes at the
 * next record or live item. */
[[nodiscard]] bool view_reader_next(struct view_reader *r,
				    struct stored_item *item, uint64_t *offset);

#endif
