/*
 * feed.c - see feed.h.
 *
 * Segments are read with pread, not through their maps: the bytes go straight
 * to the output, and a program that copies a store stays small.
 *
 * A node of a cluster verifies what it sends, but only in order to start
 * healing it: the reader notices the damage too, and asks again.
 */
#include "store/feed.h"

#include "store/demand/demand.h"
#include "store/log/chain.h"
#include "txn/typed.h"

#include <errno.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* How long a node may take to receive a position that it does not have. */
#define PATIENCE_MS 3000u
/* How long compaction waits for the reader of a base. */
#define LEASE_MS 60000u

enum phase {
	SEEKS,	/* for the record of `at` */
	AWAITS, /* compaction to pause, so that a base can begin */
	COPIES, /* the segments of a base */
	TAILS,
	FETCHES, /* one item */
};

/* See send_guard(). */
enum guard { GUARD_NONE, GUARD_DUE, GUARD_BEGUN, GUARD_SENT };

struct extent {
	uint64_t number, end;
};

struct store_feed {
	enum phase phase;
	enum guard guard;
	uint64_t id, run;
	uint64_t patience_ms;
	uint64_t written; /* stats.written_bytes when it was last current */
	struct feed_position at; /* follows the last record that was begun */
	uint64_t number, offset; /* the next byte to read; number 0: unknown */
	uint64_t left;		 /* bytes of a long record still to be sent */
	bool hinted;		 /* the search began at at.offset */
	bool holds;		 /* it counts in history.bases */
	uint32_t dictionaries[DICTIONARY_SLOTS]; /* IDs that were sent */
	/* Of a base: its segments in order, and the last record to take. */
	struct buf extents;
	size_t copied;
	uint64_t limit;
	struct extent log_end;
	uint64_t version; /* of the store */
};

/* Bytes of a segment, read into the output. */
struct window {
	const struct segment *seg;
	uint64_t end; /* of the segment */
	char *bytes;
	size_t len;
	size_t used;   /* to be sent */
	bool at_limit; /* the next record is not committed */
	bool has_damage;
};

/* Records above it could still be rolled back, or need a dictionary that is not
 * applied. */
static uint64_t committed(const struct store *s)
{
	if (commit_is_local(s))
		return UINT64_MAX;
	return MIN(commit_version_settled(s), s->commit.durable);
}

/* The store's version, whether or not the log still has its record. */
static uint64_t end_version(const struct store *s)
{
	return commit_is_local(s)
		       ? MAX(s->commit.found_version, s->commit.last_version)
		       : committed(s);
}

static int damaged(const struct segment *seg, uint64_t offset)
{
	char name[SEGMENT_NAME_MAX];

	segment_name(name, seg->header.number, SEGMENT_LOG);
	return err_set(KV_EDAMAGED,
		       "'%s' is damaged at offset %" PRIu64
		       "; run 'kv-serve --check' for details",
		       name, offset);
}

static int read_window(const struct store *s, const struct store_feed *f,
		       struct window *w)
{
	uint64_t rest = w->end - f->offset;
	ssize_t n;

	w->len = rest < FEED_BYTES ? rest : FEED_BYTES;
	if (rest > FEED_BYTES && w->seg->base != NULL && s->duties.writes)
		segment_prefetch_window(w->seg, f->offset, w->len);
	n = file_pread(w->seg->file, w->bytes, w->len, f->offset);
	/* Compaction is removing the file. Its map outlasts that task. */
	if (n == -ESTALE && w->seg->base != NULL) {
		memcpy(w->bytes, w->seg->base + f->offset, w->len);
		return 0;
	}
	if (n < 0)
		return err_sys((int)-n, "cannot read a segment of '%s'",
			       s->dir);
	return (size_t)n == w->len ? 0 : damaged(w->seg, f->offset + (size_t)n);
}

/* The header at w->used. 0: the window ends before it; 1; KV_EDAMAGED. */
static int next_header(const struct store_feed *f, const struct window *w,
		       struct record *rec)
{
	uint64_t offset = f->offset + w->used;

	if (w->used + RECORD_HEADER > w->len)
		return w->used == 0 ? damaged(w->seg, offset) : 0;
	return record_decode(w->bytes + w->used, w->end - offset, w->seg->seed,
			     false, rec)
		       ? 1
		       : damaged(w->seg, offset);
}

static bool is_position(const struct store *s, const struct segment *seg,
			const struct record *rec)
{
	return !seg->header.compacted && commit_counts(s, rec->count);
}

static bool is_sound(const struct window *w, uint64_t size)
{
	const char *record = w->bytes + w->used;
	struct record rec;

	return record_decode(record, size, w->seg->seed, true, &rec) &&
	       record_values_sound(record);
}

static void check_guard(struct store_feed *f, const struct window *w)
{
	if (f->guard == GUARD_NONE && w->len != 0 && w->seg->format >= FORMAT_4)
		f->guard = GUARD_DUE;
}

/*
 * kv-backup 0.3.0 would archive items of format 4, which it cannot restore, and
 * its request is the same as that of 0.4.0. So before a position covers such a
 * segment, the feed sends a dictionary of one byte, which no record uses, and a
 * position without records. 0.3.0 knows no dictionaries: it finds a record
 * incomplete at a position, and fails with a protocol error.
 */
static int send_guard(struct store_feed *f, struct window *w,
		      struct feed_header *h)
{
	w->bytes[w->used++] = '\0';
	h->flags = FEED_DICTIONARY;
	f->guard = f->phase == TAILS && f->left == 0 ? GUARD_BEGUN : GUARD_SENT;
	return 0;
}

/* Takes whole records up to that version, or a piece of one long record. */
static int take_records(const struct store *s, struct store_feed *f,
			struct window *w, uint64_t limit)
{
	struct record rec = {0};
	int r = 0;

	while (f->left == 0 && (r = next_header(f, w, &rec)) == 1) {
		uint64_t size = RECORD_HEADER + (uint64_t)rec.length;

		w->at_limit = !w->seg->header.compacted && rec.version > limit;
		/* The reader cannot verify a record that is not sent. Entries
		 * are consecutive, so the one before it must have reached the
		 * limit. */
		if (w->at_limit && (f->offset + w->used == SEGMENT_RECORDS_AT
					    ? w->seg->header.base_version
					    : f->at.version) < limit)
			return damaged(w->seg, f->offset + w->used);
		if (w->at_limit || (w->used != 0 && size > w->len - w->used))
			break;
		if (is_position(s, w->seg, &rec))
			f->at = (struct feed_position){
				rec.version, record_stamp(&rec), f->number,
				f->offset + w->used};
		if (size > w->len) {
			f->left = size;
			break;
		}
		w->has_damage |= !commit_is_local(s) && !is_sound(w, size);
		w->used += size;
	}
	if (f->left != 0) {
		w->used = f->left < w->len ? f->left : w->len;
		f->left -= w->used;
	}
	f->offset += w->used;
	return r < 0 ? r : 0;
}

static void stand_at(struct store_feed *f, uint64_t number, uint64_t offset)
{
	f->number = number;
	f->offset = offset;
}

static int overtaken(void)
{
	return err_set(KV_EUNAVAILABLE,
		       "compaction removed a segment during the backup: the "
		       "store's disk is nearly full, or the backup stalled");
}

/* ---- a base ---- */

static void hold_segments(struct store_feed *f, struct store *s)
{
	s->history.bases += !f->holds;
	s->history.base_lease_ms = store_now(s) + LEASE_MS;
	f->holds = true;
}

static void release_segments(struct store_feed *f, struct store *s)
{
	s->history.bases -= f->holds;
	f->holds = false;
}

/* A task that is under way may be removing its victims. */
static bool is_compacting(const struct store *s)
{
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->victim && s->work.task != NULL)
			return true;
	return false;
}

static int by_number(const void *a, const void *b)
{
	uint64_t x = ((const struct extent *)a)->number;
	uint64_t y = ((const struct extent *)b)->number;

	return (x > y) - (x < y);
}

static int begin_base(struct store_feed *f, struct store *s,
		      struct feed_header *h)
{
	const struct segment *last;

	hold_segments(f, s);
	f->limit = committed(s);
	if (is_compacting(s))
		return 0;
	buf_clear(&f->extents);
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->state != SEGMENT_FORMING && !seg->released &&
		    seg->durable > SEGMENT_RECORDS_AT && seg->file != NULL &&
		    (seg->header.compacted ||
		     seg->header.base_version < f->limit))
			buf_append(&f->extents,
				   &(struct extent){seg->header.number,
						    seg->durable},
				   sizeof(struct extent));
	if (buf_failed(&f->extents))
		return err_set(KV_ENOMEM, "out of memory for a backup");
	if (f->extents.len != 0)
		qsort(f->extents.data, f->extents.len / sizeof(struct extent),
		      sizeof(struct extent), by_number);
	last = chain_find(s, f->limit);
	f->log_end = (struct extent){last != NULL ? last->header.number : 0,
				     SEGMENT_RECORDS_AT};
	f->version = end_version(s);
	f->at = (struct feed_position){0};
	f->copied = f->left = f->number = 0;
	f->phase = COPIES;
	f->guard = GUARD_NONE;
	h->flags = FEED_BASE_BEGINS;
	return 0;
}

static void end_base(struct store_feed *f, struct store *s,
		     struct feed_header *h)
{
	if (f->at.version < f->version)
		f->at = (struct feed_position){.version = f->version};
	stand_at(f, f->log_end.number, f->log_end.end);
	release_segments(f, s);
	buf_release(&f->extents);
	f->phase = TAILS;
	h->flags = FEED_BASE_ENDS | FEED_POSITION;
}

static int copy_base(struct store_feed *f, struct store *s, struct window *w,
		     struct feed_header *h)
{
	struct extent x;
	int r;

	if (f->copied * sizeof(x) == f->extents.len) {
		if (f->guard == GUARD_DUE)
			return send_guard(f, w, h);
		end_base(f, s, h);
		return 0;
	}
	hold_segments(f, s);
	memcpy(&x, f->extents.data + f->copied * sizeof(x), sizeof(x));
	if (f->number != x.number)
		stand_at(f, x.number, SEGMENT_RECORDS_AT);
	w->seg = segments_numbered(&s->segs, x.number);
	w->end = x.end;
	if (w->seg == NULL || w->seg->released)
		return overtaken();
	if (w->end > w->seg->durable)
		w->end = w->seg->durable;
	r = f->offset < w->end ? read_window(s, f, w) : 0;
	if (r == 0 && w->len != 0)
		r = take_records(s, f, w, f->limit);
	if (r == 0)
		check_guard(f, w);
	if (x.number == f->log_end.number)
		f->log_end.end = f->offset;
	f->copied += w->at_limit || f->offset >= w->end;
	return r;
}

/* ---- the log ---- */

/* The position is not in the log. A node may be about to receive it. */
static void miss(struct store_feed *f, const struct store *s, bool may_come)
{
	f->number = 0;
	if (!may_come || commit_is_local(s) || store_now(s) >= f->patience_ms)
		f->phase = AWAITS;
}

/* An empty record takes a version, but is no position. True: the segment has no
 * other records up to the one that is sought. */
static bool begins_empty(struct store_feed *f, const struct store *s,
			 const struct segment *seg, struct window *w)
{
	struct record rec = {0};
	int r = 0;

	stand_at(f, seg->header.number, SEGMENT_RECORDS_AT);
	w->seg = seg;
	w->end = seg->durable;
	if (!commit_is_local(s) || seg->released || w->end <= f->offset ||
	    f->at.version > end_version(s) || read_window(s, f, w) != 0)
		return false;
	while ((r = next_header(f, w, &rec)) == 1 && !is_position(s, seg, &rec))
		w->used += RECORD_HEADER + (size_t)rec.length;
	w->used = 0;
	return r == 1 ? rec.version > f->at.version
		      : r == 0 && rec.version == f->at.version;
}

/* A position without a record is where a segment begins, or will begin. */
static void seek_start(struct store_feed *f, const struct store *s,
		       struct window *w)
{
	const struct segment *seg = chain_find(s, f->at.version);

	if (seg != NULL && seg->header.base_version == f->at.version) {
		stand_at(f, seg->header.number, SEGMENT_RECORDS_AT);
		f->phase = TAILS;
	} else if (f->at.version == end_version(s) &&
		   (seg == NULL || segment_full(seg))) {
		if (seg != NULL)
			stand_at(f, seg->header.number, seg->durable);
		f->phase = TAILS;
	} else if (seg != NULL && begins_empty(f, s, seg, w)) {
		f->phase = TAILS;
	} else {
		miss(f, s, false);
	}
}

/* Passes the records of a window. False: the one that is sought is not there.
 */
static bool pass_records(struct store_feed *f, const struct store *s,
			 struct window *w)
{
	struct record rec = {0};
	int r;

	while ((r = next_header(f, w, &rec)) == 1) {
		bool counts = is_position(s, w->seg, &rec);

		if (counts && rec.version >= f->at.version) {
			if (rec.version != f->at.version ||
			    record_stamp(&rec) != f->at.stamp)
				return false;
			/* A damaged length could lead past the next records. */
			if (RECORD_HEADER + (size_t)rec.length <=
				    w->len - w->used &&
			    !record_decode(w->bytes + w->used, w->len - w->used,
					   w->seg->seed, true, &rec))
				return false;
			f->at.segment = f->number;
			f->at.offset = f->offset + w->used;
			f->phase = TAILS;
		}
		w->used += RECORD_HEADER + (size_t)rec.length;
		if (f->phase == TAILS)
			break;
	}
	f->offset += w->used;
	return r >= 0 && (f->phase == TAILS || f->offset < w->end);
}

static int seek(struct store_feed *f, const struct store *s, struct window *w)
{
	bool found;
	int r;

	if (f->at.version > committed(s)) {
		miss(f, s, true);
		return 0;
	}
	if (f->at.stamp == 0 || f->at.version == 0) {
		seek_start(f, s, w);
		return 0;
	}
	w->seg = chain_find(s, f->at.version - 1);
	if (w->seg == NULL || w->seg->released) {
		miss(f, s, false);
		return 0;
	}
	w->end = w->seg->durable;
	if (f->number != w->seg->header.number) {
		f->hinted = f->at.segment == w->seg->header.number &&
			    f->at.offset > SEGMENT_RECORDS_AT &&
			    f->at.offset < w->end;
		stand_at(f, w->seg->header.number,
			 f->hinted ? f->at.offset : SEGMENT_RECORDS_AT);
	}
	r = read_window(s, f, w);
	found = r == 0 && pass_records(f, s, w);
	w->used = 0;
	if (!found && f->hinted)
		f->at.segment = f->number = 0;
	else if (!found)
		miss(f, s, false);
	return r == KV_EDAMAGED ? 0 : r;
}

/* Sets w->seg to the segment with the next bytes, if there are any. False: one
 * is missing. */
static bool find_bytes(struct store_feed *f, const struct store *s,
		       struct window *w)
{
	const struct segment *seg = segments_numbered(&s->segs, f->number);

	if (seg == NULL || seg->released || f->offset >= seg->durable) {
		seg = chain_next(s, f->number);
		if (seg == NULL)
			return !chain_lost_end(s, f->at.version);
		if (seg->released ||
		    !chain_continues(seg, f->at.version, f->number, f->offset))
			return false;
		stand_at(f, seg->header.number, SEGMENT_RECORDS_AT);
	}
	w->seg = seg;
	w->end = seg->durable;
	return true;
}

static int tail(struct store_feed *f, const struct store *s, struct window *w,
		struct feed_header *h)
{
	uint64_t number = f->number;
	bool whole = find_bytes(f, s, w);
	int r = 0;

	if (f->left != 0 && (w->seg == NULL || f->number != number))
		return overtaken();
	if (!whole) {
		miss(f, s, false);
		return 0;
	}
	if (f->guard == GUARD_BEGUN) {
		f->guard = GUARD_SENT;
		h->flags = FEED_POSITION;
		return 0;
	}
	if (w->seg != NULL)
		r = read_window(s, f, w);
	if (r == 0)
		check_guard(f, w);
	if (f->guard == GUARD_DUE)
		return send_guard(f, w, h);
	if (w->seg != NULL && r == 0)
		r = take_records(s, f, w, committed(s));
	if (r != 0 || f->left != 0)
		return r;
	h->flags = FEED_POSITION;
	if (w->seg == NULL || w->at_limit ||
	    (w->seg == s->segs.active && f->offset == w->end)) {
		h->flags |= FEED_CURRENT;
		f->written = s->stats.written_bytes;
	}
	return 0;
}

/* ---- one item ---- */

static int find_item(struct store_feed *f, struct store *s, struct slice key)
{
	struct stored_item item;
	uint64_t seq;
	location at;
	int r = demand_key(s, key);

	if (r != 0 || !keydir_get(&s->keys, key, &at))
		return r;
	/* The bytes are sent from the file, which a substitute is not in yet.
	 */
	if (store_item_of(s, key, at, &item, &seq) != 0 ||
	    (location_offset(at) < store_segment(s, at)->durable &&
	     !store_item_is_intact(store_segment(s, at), location_offset(at),
				   &item)))
		return damage_note(s, key, at);
	stand_at(f, store_segment(s, at)->header.number, location_offset(at));
	f->left = item.size;
	return 0;
}

static int fetch(struct store_feed *f, const struct store *s, struct window *w,
		 struct feed_header *h)
{
	int r = 0;

	if (f->left != 0) {
		w->seg = segments_numbered(&s->segs, f->number);
		if (w->seg == NULL || w->seg->released)
			return overtaken();
		w->end = f->offset + f->left;
		if (w->end > w->seg->durable)
			return err_set(KV_EUNAVAILABLE,
				       "the value is not on disk yet");
		r = read_window(s, f, w);
		w->used = w->len;
		f->offset += w->len;
		f->left -= w->len;
	}
	h->flags = f->left == 0 ? FEED_ITEM_ENDS : 0;
	return r;
}

/* ---- feeds ---- */

static int invalid_cursor(void)
{
	return err_set(KV_EDATA, "invalid cursor for a raw stream");
}

static int begin_fetch(struct store_feed *f, struct store *s,
		       struct slice cursor)
{
	struct buf key = {0}, again = {0};
	int r;

	for (size_t i = strlen(FEED_KEY_CURSOR);
	     i + 1 < cursor.len && key.len < KV_KEY_MAX + SUBKEY_HEAD; i += 2) {
		const char hex[] = {cursor.data[i], cursor.data[i + 1], '\0'};

		buf_append_char(&key, (char)strtoul(hex, NULL, 16));
	}
	feed_key_cursor(buf_slice(&key), &again);
	f->phase = FETCHES;
	if (buf_failed(&key) || buf_failed(&again))
		r = err_set(KV_ENOMEM, "out of memory for a backup");
	else if (key.len == 0 || !slice_eq(cursor, buf_slice(&again)))
		r = invalid_cursor();
	else
		r = find_item(f, s, buf_slice(&key));
	buf_release(&key);
	buf_release(&again);
	return r;
}

static int parse_cursor(struct slice after, struct feed_position *p)
{
	uint64_t *fields[] = {&p->version, &p->stamp, &p->segment, &p->offset};
	char text[FEED_CURSOR_MAX], again[FEED_CURSOR_MAX], *at = text;

	snprintf(text, sizeof(text), "%.*s", (int)after.len, after.data);
	for (size_t i = 0; i < countof(fields); i++) {
		*fields[i] = strtoull(at, &at, 16);
		at += *at == '.';
	}
	feed_cursor(p, again);
	return slice_eq(after, slice_str(again)) ? 0 : invalid_cursor();
}

void feed_note_backup(struct store *s, uint64_t version)
{
	if (s->history.backed_up == version + 1)
		return;
	s->history.backed_up = version + 1;
	(void)directory_move_marker(s, BACKUP_PREFIX, version + 1);
}

int feed_open(struct store_feed **out, struct store *s, uint64_t id,
	      struct slice after)
{
	struct store_feed *f;
	struct feed_position at = {0};
	bool names_key = slice_has_prefix(after, slice_str(FEED_KEY_CURSOR));
	int r = after.len != 0 && !names_key ? parse_cursor(after, &at) : 0;

	if (r != 0)
		return r;
	if (codec_is_old(s->ident.format) || s->ident.registers)
		return err_set(KV_EUSAGE, "the store has no commit times");
	if (s->segs.format < FORMAT_3 ||
	    (!commit_is_local(s) && s->log->last_term > STAMP_TERM_MAX))
		return err_set(KV_EUSAGE, "the cluster records commit times "
					  "only when all nodes are upgraded");
	f = calloc(1, sizeof(*f));
	if (f == NULL)
		return err_set(KV_ENOMEM, "out of memory for a backup");
	*f = (struct store_feed){
		.phase = after.len != 0 ? SEEKS : AWAITS,
		.id = id != 0 ? id : s->ident.id,
		.run = s->commit.run,
		.patience_ms = store_now(s) + PATIENCE_MS,
		.at = at,
	};
	store_note_reader(s);
	if (store_is_snapshot(s) && s->history.backed_up == 0)
		feed_note_backup(s, end_version(s)); /* writers do not wait */
	r = names_key ? begin_fetch(f, s, after) : 0;
	if (r == 0)
		*out = f;
	else
		free(f);
	return r;
}

void feed_close(struct store_feed *f, struct store *s)
{
	if (f == NULL)
		return;
	if (s != NULL && s->commit.run == f->run)
		release_segments(f, s);
	buf_release(&f->extents);
	free(f);
}

/* It leaves err_text() as it is. */
static void start_healing(struct store *s, const struct window *w)
{
	char why[ERR_TEXT_MAX];
	struct segment *seg;

	if (commit_is_local(s) || w->seg == NULL)
		return;
	snprintf(why, sizeof(why), "%s", err_text());
	seg = s->segs.slots[w->seg->slot];
	damage_search(s, seg);
	if (seg->index != NULL)
		log_search_damage(s, seg);
	err_set(0, "%s", why);
}

/* Appends a dictionary that the reader lacks; false: there is none. */
static bool send_dictionary(struct store_feed *f, struct store *s,
			    struct feed_header *h, struct buf *out)
{
	const struct dictionaries *set = &compression_refresh(s)->dictionaries;

	for (uint64_t left = set->used; left != 0; left &= left - 1) {
		int slot = __builtin_ctzll(left);
		const struct dictionary *d = set->slots[slot];

		if (f->dictionaries[slot] == d->id)
			continue;
		f->dictionaries[slot] = d->id;
		h->flags = FEED_DICTIONARY;
		feed_header_encode(out->data + out->len, h);
		buf_advance(out, FEED_HEADER);
		buf_append(out, d->bytes, d->len);
		return true;
	}
	return false;
}

int feed_step(struct store_feed *f, struct store *s, struct buf *out,
	      bool *more)
{
	char *chunk = buf_reserve(out, FEED_HEADER + FEED_BYTES);
	struct feed_header h = {.id = f->id, .now_ms = store_expiry_clock(s)};
	struct window w = {0};
	enum phase phase = f->phase;
	int r;

	if (f->run != s->commit.run)
		return err_set(KV_EUNAVAILABLE,
			       "the node was resynchronised from a snapshot");
	if (chunk == NULL)
		return err_set(KV_ENOMEM, "out of memory for a backup");
	*more = send_dictionary(f, s, &h, out);
	if (*more)
		return 0;
	w.bytes = chunk + FEED_HEADER;
	r = phase == SEEKS    ? seek(f, s, &w)
	    : phase == AWAITS ? begin_base(f, s, &h)
	    : phase == COPIES ? copy_base(f, s, &w, &h)
	    : phase == TAILS  ? tail(f, s, &w, &h)
			      : fetch(f, s, &w, &h);
	if (r == KV_EDAMAGED || w.has_damage)
		start_healing(s, &w);
	if (r != 0)
		return r;
	h.seed = w.seg != NULL ? w.seg->seed : 0;
	h.at = f->at;
	if (h.flags & FEED_BASE_BEGINS)
		h.at.version = f->version;
	feed_header_encode(chunk, &h);
	buf_advance(out, FEED_HEADER + w.used);
	*more = !(h.flags & (FEED_CURRENT | FEED_ITEM_ENDS)) &&
		!(phase == AWAITS && f->phase == AWAITS) &&
		!(f->phase == SEEKS && f->at.version > committed(s));
	return 0;
}

bool feed_has_backlog(const struct store_feed *f, const struct store *s)
{
	if (f->phase == FETCHES)
		return f->left != 0;
	return f->phase != TAILS ||
	       s->stats.written_bytes - f->written >= FEED_BYTES;
}
