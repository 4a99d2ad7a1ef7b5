/*
 * live_file.c - STORE_LIVE_FILE: the liveness bitmaps, for the next process
 * that opens the store on demand.
 *
 *	0	magic and version (8), checksum from byte 16 to the end of the
 *		rows (8), rows (8), last and next expiry time (8, 8)
 *	40	struct live_totals (5 times 8)
 *	80	a row for each segment with records: number (8), end (8),
 *		offset and checksum of the last record (8, 8), words of the
 *		bitmap (8), their checksum (8)
 *		the bitmaps, in the order of the rows
 *
 * Checksums are seeded with the store's id. A record names the run that wrote
 * it, so the last one identifies all before it. The file is not synced: if it
 * is torn, the keys are loaded.
 *
 * The stores of cluster nodes are never opened on demand, and have no file.
 */
#include "segment/walk.h"
#include "store/live/liveness.h"
#include "store/secondary.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#define MAGIC "kvlive\0\2"
#define SUMMED_FROM 16u
#define HEADER 80u
#define ROW 48u

static uint64_t checksum(const struct store *s, const void *bytes, size_t size)
{
	return XXH3_64bits_withSeed(bytes, size, s->ident.id);
}

/* ---- loading ---- */

static bool read_all(struct file *f, void *to, size_t size, uint64_t at)
{
	return file_pread(f, to, size, at) == (ssize_t)size;
}

static bool bind_row(struct store *s, const char *row, struct live_extent *x)
{
	struct segment *seg = segments_numbered(&s->segs, get_le64(row));
	struct record record;

	*x = (struct live_extent){.number = get_le64(row),
				  .end = get_le64(row + 8),
				  .last = get_le64(row + 16)};
	if (seg == NULL || seg->live_bits != NULL || x->end > seg->durable ||
	    x->last < SEGMENT_RECORDS_AT || x->last >= x->end ||
	    segment_need_map(seg) != 0)
		return false;
	x->slot = seg->slot;
	return record_decode(seg->base + x->last, x->end - x->last, seg->seed,
			     false, &record) &&
	       get_le64(seg->base + x->last) == get_le64(row + 24) &&
	       x->last + RECORD_HEADER + record.length == x->end;
}

static bool load_bitmap(struct store *s, struct file *f, const char *row,
			uint64_t *at)
{
	uint64_t nwords = get_le64(row + 32), size = nwords * sizeof(uint64_t);
	struct live_extent x;
	struct live_bits *b;

	if (!bind_row(s, row, &x) ||
	    nwords > live_bit(FORMAT_VERSION, x.end) / 64 + 1)
		return false;
	buf_append(&s->segs.live.snapshot.extents, &x, sizeof(x));
	b = s->segs.slots[x.slot]->live_bits = live_bits_new(nwords);
	if (b == NULL || !read_all(f, b->words, size, *at) ||
	    checksum(s, b->words, size) != get_le64(row + 40))
		return false;
	for (uint64_t i = 0; i < nwords; i++)
		b->words[i] = le64toh(b->words[i]);
	*at += size;
	return true;
}

static bool load_from(struct store *s, struct file *f)
{
	struct live_snapshot *snap = &s->segs.live.snapshot;
	char header[HEADER], *table;
	uint64_t size, at;
	bool ok;

	if (!read_all(f, header, HEADER, 0) || memcmp(header, MAGIC, 8) != 0 ||
	    get_le64(header + 16) > s->segs.nslots)
		return false;
	at = size = HEADER + ROW * get_le64(header + 16);
	table = malloc(size);
	ok = table != NULL && read_all(f, table, size, 0) &&
	     memcmp(table, header, HEADER) == 0 &&
	     checksum(s, table + SUMMED_FROM, size - SUMMED_FROM) ==
		     get_le64(header + 8);
	for (uint64_t row = HEADER; ok && row < size; row += ROW)
		ok = load_bitmap(s, f, table + row, &at);
	free(table);
	snap->last_expiry_ms = get_le64(header + 24);
	snap->next_expiry_ms = get_le64(header + 32);
	snap->totals = (struct live_totals){
		(enum totals_state)MIN(get_le64(header + 40), TOTALS_EXACT),
		get_le64(header + 48), get_le64(header + 56),
		get_le64(header + 64), get_le64(header + 72)};
	return ok && !buf_failed(&snap->extents);
}

bool liveness_load(struct store *s)
{
	struct live_snapshot *snap = &s->segs.live.snapshot;
	struct file *f;

	liveness_forget(s);
	if (codec_is_old(s->ident.format) ||
	    directory_open(s->fs, s->dir, STORE_LIVE_FILE, FS_READ, &f) != 0)
		return false;
	snap->valid = snap->saved = load_from(s, f);
	file_close(f);
	return snap->valid;
}

/* ---- a snapshot of bitmaps that follow the accounts ---- */

static bool find_last_record(const struct segment *seg, uint64_t *last)
{
	const struct segment_index *ix = live_index_of(seg);
	struct walk w;
	int r;

	walk_begin(&w, seg, false);
	if (ix != NULL) {
		w.here = segment_index_last(ix);
		w.at = segment_index_end(ix);
	}
	do
		r = walk_next(&w);
	while (r == 1);
	*last = w.here;
	return r == 0;
}

/* The time of an entry of the expiry index; `none` at the end. */
static bool expiry_at(const struct index_cursor *cur, uint64_t none,
		      uint64_t *ms)
{
	struct buf entry = {0};
	uint64_t be = htobe64(none);
	bool ok;

	if (cur->valid)
		index_cursor_key(cur, &entry);
	ok = !buf_failed(&entry);
	if (cur->valid && ok)
		memcpy(&be, entry.data, sizeof(be));
	buf_release(&entry);
	*ms = be64toh(be);
	return ok;
}

bool liveness_list_extents(struct store *s)
{
	struct live_snapshot *snap = &s->segs.live.snapshot;

	SEGMENTS_FOREACH (seg, &s->segs) {
		struct live_extent x = {.number = seg->header.number,
					.end = seg->tail,
					.slot = seg->slot};

		if (seg->state == SEGMENT_FORMING ||
		    seg->tail == SEGMENT_RECORDS_AT)
			continue;
		if (seg->base == NULL || seg->has_copies ||
		    seg->durable != seg->tail ||
		    !find_last_record(seg, &x.last))
			return false;
		buf_append(&snap->extents, &x, sizeof(x));
	}
	return !buf_failed(&snap->extents);
}

/* The accounts still have the keys that have expired or are being reclaimed,
 * and tombstones that later ones have replaced. */
static struct live_totals totals_of_accounts(const struct store *s)
{
	struct live_totals t = {
		.state = TOTALS_EXACT,
		.keys = keydir_count(&s->keys),
		.ttls = index_count(s->keys.expiries) - s->keys.system_expiries,
		.live_bytes = segments_live_bytes(&s->segs),
	};

	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->tombstones != 0)
			t.state = TOTALS_OF_KEYS;
	if (s->segs.live.snapshot.last_expiry_ms != 0 ||
	    !TAILQ_EMPTY(&s->history.ranges))
		t.state = TOTALS_UNKNOWN;
	return t;
}

static bool take_snapshot(struct store *s)
{
	struct live_snapshot *snap = &s->segs.live.snapshot;
	uint64_t be = htobe64(s->segs.live.to_ms + 1);
	struct index_cursor last, next;

	index_seek_before(s->keys.expiries, slice_of(&be, sizeof(be)), &last);
	index_seek(s->keys.expiries, slice_of(&be, sizeof(be)), &next);
	if (!expiry_at(&last, 0, &snap->last_expiry_ms))
		return false;
	snap->totals = totals_of_accounts(s);
	return expiry_at(&next, UINT64_MAX, &snap->next_expiry_ms) &&
	       liveness_list_extents(s);
}

/* ---- saving ---- */

/* Writes a segment's bitmap at *at, and fills in its row. */
static bool save_bitmap(struct store *s, struct file *f,
			const struct live_extent *x, char *row, uint64_t *at)
{
	const struct segment *seg = live_extent_segment(s, x);
	const struct live_bits *b = seg != NULL ? seg->live_bits : NULL;
	uint64_t nwords = b != NULL ? b->nwords : 0;
	char *bytes;
	bool ok;

	while (nwords != 0 && b->words[nwords - 1] == 0)
		nwords--;
	bytes = seg != NULL ? malloc(8 * nwords + 1) : NULL;
	if (bytes == NULL)
		return false;
	for (uint64_t i = 0; i < nwords; i++)
		put_le64(bytes + 8 * i, b->words[i]);
	put_le64(row, x->number);
	put_le64(row + 8, x->end);
	put_le64(row + 16, x->last);
	put_le64(row + 24, get_le64(seg->base + x->last));
	put_le64(row + 32, nwords);
	put_le64(row + 40, checksum(s, bytes, 8 * nwords));
	ok = nwords == 0 || file_pwrite(f, bytes, 8 * nwords, *at) == 0;
	*at += 8 * nwords;
	free(bytes);
	return ok;
}

static bool save_to(struct store *s, struct file *f)
{
	const struct live_snapshot *snap = &s->segs.live.snapshot;
	size_t n;
	const struct live_extent *extents = live_extents(s, &n);
	uint64_t size = HEADER + ROW * n, at = size;
	char *table = malloc(size);
	bool ok = table != NULL;

	for (size_t i = 0; i < n && ok; i++)
		ok = save_bitmap(s, f, &extents[i], table + HEADER + ROW * i,
				 &at);
	if (ok) {
		put_le64(table, get_le64(MAGIC));
		put_le64(table + 16, n);
		put_le64(table + 24, snap->last_expiry_ms);
		put_le64(table + 32, snap->next_expiry_ms);
		put_le64(table + 40, snap->totals.state);
		put_le64(table + 48, snap->totals.keys);
		put_le64(table + 56, snap->totals.ttls);
		put_le64(table + 64, snap->totals.live_bytes);
		put_le64(table + 72, snap->totals.tombstone_bytes);
		put_le64(table + 8,
			 checksum(s, table + SUMMED_FROM, size - SUMMED_FROM));
		ok = file_pwrite(f, table, size, 0) == 0;
	}
	free(table);
	return ok;
}

/* Readers that save at the same time may rename each other's unfinished file,
 * which fails its checksums until it is complete. */
static void replace_file(struct store *s)
{
	char *path = directory_path(s->dir, STORE_LIVE_FILE);
	struct file *f;

	if (path != NULL && fs_replace_begin(s->fs, path, &f, NULL) == 0) {
		if (save_to(s, f))
			(void)fs_replace_lazily(s->fs, path, f);
		else
			fs_replace_abort(s->fs, path, f);
	}
	free(path);
}

/* Then building the bitmaps adds little to its time, and the next search would
 * have to build them. */
static bool has_imported(const struct store *s)
{
	return s->duties.is_program &&
	       s->stats.written_bytes >= SECONDARY_LARGE &&
	       s->stats.written_bytes >= segments_used_bytes(&s->segs) / 4;
}

void liveness_save(struct store *s)
{
	const struct liveness *v = &s->segs.live;
	struct secondary_home home = store_secondary_home(s);

	if (!home.writable || s->ident.replicated || s->ident.registers ||
	    s->health.failed != 0 || s->health.incomplete)
		return;
	if (has_imported(s) &&
	    (store_is_partial(s) ? !liveness_rebuild_to_save(s)
				 : store_know_live(s) != 0))
		return;
	if (!v->tracked && (!v->snapshot.valid || v->snapshot.saved))
		return;
	/* Closing does not wait for a long walk or sweep. */
	if (v->tracked &&
	    (liveness_lags(s) || store_know_live(s) != 0 || !take_snapshot(s)))
		return;
	if (fs_room(s->fs, s->dir) >=
	    secondary_reserve(&home) +
		    live_bit(FORMAT_VERSION, segments_used_bytes(&s->segs)) / 8)
		replace_file(s);
}
