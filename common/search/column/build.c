/*
 * build.c - see build.h.
 *
 * A cache is always written whole, under a temporary name and without a sync.
 * One that covers most of a growing segment is left alone, so each byte of the
 * log is read only a few times.
 */
#include "search/column/build.h"

#include "base/thread.h"
#include "search/column/draft.h"
#include "search/index/part.h"
#include "search/query/log_scan.h"
#include "search/text/words.h"

#include <stdlib.h>
#include <sys/param.h>

/* A cache is rewritten when its segment has grown by this fraction. */
constexpr uint64_t GROWTH_SHARE = 4;

/* Without being asked, it caches this many members, if at most that fraction of
 * their values are distinct. A few columns of numbers, such as prices, may have
 * more. */
constexpr size_t CHOSEN_MAX = 64;
constexpr size_t NUMERIC_MAX = 4;
constexpr uint64_t DISTINCT_SHARE = 4;
constexpr uint64_t SAMPLE_ROWS = 16384;
/* Members that most rows lack must not make the cache as large as the log. */
constexpr uint64_t ITEM_BYTES_PER_COLUMN = 6;

constexpr unsigned THREADS_MAX = 4; /* each holds a cache in memory */
constexpr size_t SLOTS = 2 * COLUMNS_MAX;

struct cache_draft {
	const struct column_order *order;
	const struct view_segment *vs;
	struct view_reader reader;
	struct buf places, runs;
	struct buf absences; /* for each row, the code of a member it lacks */
	uint32_t nrows;
	size_t ncolumns, nnumeric;
	/* A member has been left out, so a new column could lack earlier rows.
	 */
	bool is_closed;
	struct column_draft columns[COLUMNS_MAX];
	struct column_draft *slots[SLOTS]; /* a hash table of them, by path */
	struct json_values json;
};

/* ---- rows ---- */

static struct column_draft **slot_of(struct cache_draft *d, uint64_t path)
{
	size_t i = path % SLOTS;

	while (d->slots[i] != nullptr && d->slots[i]->path != path)
		i = (i + 1) % SLOTS;
	return &d->slots[i];
}

static void add_column(struct cache_draft *d, uint64_t path, bool is_kept)
{
	struct column_draft **slot = slot_of(d, path);

	if (*slot != nullptr || d->ncolumns == COLUMNS_MAX)
		return;
	*slot = &d->columns[d->ncolumns++];
	**slot = (struct column_draft){.path = path, .is_kept = is_kept};
	for (size_t row = 0; row < MIN(d->nrows, d->absences.len); row++)
		column_draft_skip(*slot, (uint8_t)d->absences.data[row]);
}

static bool has_space_for_column(const struct cache_draft *d)
{
	return d->order->npaths == 0 && d->ncolumns < CHOSEN_MAX &&
	       d->ncolumns * ITEM_BYTES_PER_COLUMN * d->nrows <
		       d->reader.at - d->reader.from;
}

/* Returns the code for the members that the value lacks. */
static uint32_t add_members(struct cache_draft *d, struct slice value)
{
	struct json_values *v = &d->json;
	bool is_object;

	json_values_open(v, value);
	is_object = json_values_are_object(v);
	while (json_values_next(v)) {
		struct column_draft **slot = slot_of(d, v->path);

		d->is_closed |= *slot == nullptr && !has_space_for_column(d);
		if (*slot == nullptr && !d->is_closed)
			add_column(d, v->path, false);
		if (*slot == nullptr || (*slot)->is_dropped)
			continue;
		if (is_object)
			column_draft_add(*slot, d->nrows, v->text);
		else if (column_draft_rows(*slot) == d->nrows)
			column_draft_skip(*slot, CODE_UNREAD);
	}
	return is_object ? CODE_LACKING : CODE_NO_OBJECT;
}

static void add_key(struct cache_draft *d, struct slice key)
{
	const size_t most = MIN(key.len, RUN_BYTES - 1);
	uint8_t *run;
	size_t n = 0;

	if (d->nrows % RUN_ROWS == 0) {
		char first[RUN_BYTES] = {(char)most};

		memcpy(first + 1, key.data, most);
		buf_append(&d->runs, first, sizeof(first));
	}
	if (buf_failed(&d->runs))
		return;
	run = (uint8_t *)d->runs.data + d->runs.len - RUN_BYTES;
	if (*run == RUN_HAS_DATABASE || key_has_database(key)) {
		*run = RUN_HAS_DATABASE;
		return;
	}
	while (n < MIN(*run, most) && run[1 + n] == (uint8_t)key.data[n])
		n++;
	*run = (uint8_t)n;
}

/* False: the value cannot be read. The chunks of a long string lie elsewhere in
 * the log, so it is left to its item. */
static bool add_row(struct cache_draft *d, struct stored_item *item,
		    uint64_t offset)
{
	uint32_t absence = CODE_UNREAD;
	char place[4];

	if ((item->flags & ITEM_TYPED) == 0) {
		if ((item->flags & ITEM_COMPRESSED) != 0 &&
		    view_value(d->vs, item) != 0)
			return false;
		if (text_is_searchable(item->value))
			absence = add_members(d, item->value);
		else if (item->vector.len != 0)
			absence = CODE_NO_OBJECT;
		else
			return true;
	}
	for (struct column_draft *c = d->columns; c < d->columns + d->ncolumns;
	     c++)
		if (!c->is_dropped && column_draft_rows(c) == d->nrows)
			column_draft_skip(c, absence);
	add_key(d, item->key);
	put_le32(place, (uint32_t)(offset / RECORD_ALIGN));
	buf_append(&d->places, place, sizeof(place));
	buf_append_char(&d->absences, (char)absence);
	d->nrows++;
	return true;
}

static bool is_numeric(const struct column_draft *c)
{
	return memchr(c->texts.data, '"', c->texts.len) == nullptr;
}

/* Among n random values of d distinct ones, about n * n / 2d repeat. So a
 * unique member shows long before it has that many values. */
static bool has_more_values(const struct column_draft *c, uint64_t most)
{
	const uint64_t n = column_draft_rows(c),
		       distinct = column_draft_scalars(c);

	return distinct > most || (distinct >= SAMPLE_ROWS && distinct <= n &&
				   4 * most * (n - distinct + 1) < n * n);
}

/* Drops the columns that have too many values for the rows that the whole
 * segment is likely to have. False: the work should end. */
static bool review(struct cache_draft *d)
{
	const struct view_reader *r = &d->reader;
	const struct memory_budget *budget = d->order->scope->budget;
	const uint64_t rows = d->nrows * (r->to - r->from) / (r->at - r->from);
	size_t bytes = d->places.cap;

	for (struct column_draft *c = d->columns; c < d->columns + d->ncolumns;
	     c++) {
		if (!c->is_kept && has_more_values(c, rows / DISTINCT_SHARE)) {
			c->is_kept = d->nnumeric < NUMERIC_MAX && is_numeric(c);
			c->is_dropped = !c->is_kept;
			d->nnumeric += c->is_kept;
		}
		if (c->is_dropped)
			column_draft_release(c);
		bytes += c->codes.cap + c->list.cap + c->texts.cap +
			 (c->index.size * sizeof(*c->index.slots));
	}
	/* Writing needs as much again. */
	return d->ncolumns != 0 && scope_check(d->order->scope) == 0 &&
	       (budget == nullptr || memory_grants(budget, 0, 2 * bytes));
}

static bool read_rows(struct cache_draft *d)
{
	struct view_reader *r = &d->reader;
	struct stored_item item;
	uint64_t offset;

	view_reader_begin(r, d->vs, SEGMENT_RECORDS_AT, 0, d->vs->durable);
	for (uint32_t items = 1; r->at < r->to; items++) {
		const bool is_found = view_reader_next(r, &item, &offset);

		if (r->skipped_to != 0 ||
		    (is_found && index_wants_item(slice_str(""), &item) &&
		     !add_row(d, &item, offset)) ||
		    (items % RUN_ROWS == 0 && !review(d)))
			return false;
	}
	return r->record != 0 && !d->vs->doubted && review(d) &&
	       !buf_failed(&d->places) && !buf_failed(&d->runs) &&
	       !buf_failed(&d->absences);
}

/* ---- the file ---- */

static bool append_zeros(struct buf *b, size_t n)
{
	char *to = buf_reserve(b, n);

	if (to == nullptr)
		return false;
	memset(to, 0, n);
	buf_advance(b, n);
	return true;
}

static bool append_checksums(struct buf *b, uint64_t seed)
{
	const size_t nblocks = (b->len / COLUMN_BLOCK) + 1;

	if (!append_zeros(b, (nblocks * (COLUMN_BLOCK + 4)) - b->len))
		return false;
	for (size_t i = 0; i < nblocks; i++)
		put_le32(b->data + (nblocks * COLUMN_BLOCK) + (4 * i),
			 part_block_checksum(b->data + (i * COLUMN_BLOCK),
					     COLUMN_BLOCK, seed, i));
	return true;
}

static bool encode(struct cache_draft *d, struct buf *b)
{
	size_t n = 0, entry = COLUMN_HEADER;

	for (size_t i = 0; i < d->ncolumns; i++)
		n += !d->columns[i].is_dropped;
	if (!append_zeros(b, COLUMN_HEADER + (n * COLUMN_ENTRY)))
		return false;
	put_le64(b->data, get_le64(COLUMN_MAGIC));
	put_le64(b->data + 8, d->reader.to);
	put_le64(b->data + 16, d->reader.record);
	put_le64(b->data + 24, get_le64(d->vs->base + d->reader.record));
	put_le64(b->data + 32, d->nrows);
	put_le64(b->data + 40, n);
	buf_append_slice(b, buf_slice(&d->runs));
	buf_append_slice(b, buf_slice(&d->places));
	for (size_t i = 0; i < d->ncolumns; i++) {
		if (d->columns[i].is_dropped)
			continue;
		if (!column_draft_write(&d->columns[i], b, entry))
			return false;
		column_draft_release(&d->columns[i]);
		entry += COLUMN_ENTRY;
	}
	return append_checksums(b, d->vs->seg->seed);
}

static bool has_disk_space(const struct secondary_home *home, uint64_t size)
{
	return fs_room(home->fs, home->dir) >= size + secondary_reserve(home);
}

/* Compaction deletes a segment's log before its other files. So if the log is
 * still there afterwards, the cache cannot be left behind. */
static void save(const struct secondary_home *home, uint64_t number,
		 struct slice bytes)
{
	char *path = segment_path(home->dir, number, SEGMENT_COLUMNS);
	char *log = segment_path(home->dir, number, SEGMENT_LOG);
	struct file *f;

	if (path != nullptr && log != nullptr &&
	    has_disk_space(home, bytes.len) &&
	    fs_replace_begin(home->fs, path, &f, nullptr) == 0) {
		if (file_pwrite(f, bytes.data, bytes.len, 0) != 0)
			fs_replace_abort(home->fs, path, f);
		else if (fs_replace_lazily(home->fs, path, f) == 0 &&
			 fs_identify(home->fs, log, &(struct fs_identity){}) !=
				 0)
			(void)fs_unlink(home->fs, path);
	}
	free(path);
	free(log);
}

static void build_segment(const struct column_order *order,
			  const struct view_segment *vs)
{
	struct cache_draft *d = calloc(1, sizeof(*d));
	const uint64_t lost_pages = fs_lost_pages();
	struct column_file *old;
	struct buf bytes = {};

	if (d == nullptr)
		return;
	d->order = order;
	d->vs = vs;
	for (size_t i = 0; i < order->npaths; i++)
		add_column(d, order->paths[i], true);
	old = column_file_open(order->home, vs);
	for (size_t i = 0; old != nullptr && i < old->ncolumns; i++)
		add_column(d, old->columns[i].path, true);
	column_file_close(old);
	if (read_rows(d) && encode(d, &bytes) && lost_pages == fs_lost_pages())
		save(order->home, vs->number, buf_slice(&bytes));
	for (size_t i = 0; i < d->ncolumns; i++)
		column_draft_release(&d->columns[i]);
	buf_release(&d->places);
	buf_release(&d->runs);
	buf_release(&d->absences);
	buf_release(&bytes);
	free(d);
}

/* ---- segments ---- */

static bool is_due(const struct column_order *order,
		   const struct view_segment *vs)
{
	struct column_file *f;
	bool is_good;

	if (vs->seg == nullptr || vs->doubted ||
	    vs->durable < SEGMENT_RECORDS_AT + order->least)
		return false;
	f = column_file_open(order->home, vs);
	is_good =
		f != nullptr &&
		vs->durable - f->end < MAX(order->least, f->end / GROWTH_SHARE);
	is_good = is_good && column_file_serves(f, order->prefix, order->paths,
						order->npaths);
	column_file_close(f);
	return !is_good;
}

struct build_queue {
	const struct column_order *order;
	unsigned *slots;
	size_t n;
	atomic_size_t next;
};

static void *work(void *arg)
{
	struct build_queue *q = arg;
	struct log_view *view = log_view_fork(q->order->scope->view);

	for (size_t i; view != nullptr && (i = q->next++) < q->n;) {
		const struct view_segment *vs = &view->segments[q->slots[i]];

		if (scope_check(q->order->scope) == 0 &&
		    has_disk_space(q->order->home, vs->durable))
			build_segment(q->order, vs);
	}
	log_view_free_fork(view);
	return nullptr;
}

static int newest_first(const void *x, const void *y, void *arg)
{
	const struct view_segment *all =
		((const struct build_queue *)arg)->order->scope->view->segments;
	const uint64_t a = all[*(const unsigned *)x].number;
	const uint64_t b = all[*(const unsigned *)y].number;

	return (a < b) - (a > b);
}

/* Returns the bytes to read. */
static uint64_t fill_queue(struct build_queue *q)
{
	const struct log_view *view = q->order->scope->view;
	uint64_t bytes = 0;
	size_t n = 0;

	for (unsigned slot = 0; slot < view->n; slot++)
		if (is_due(q->order, &view->segments[slot]))
			q->slots[n++] = slot;
	qsort_r(q->slots, n, sizeof(*q->slots), newest_first, q);
	while (q->n < n &&
	       view->segments[q->slots[q->n]].durable <= q->order->most - bytes)
		bytes += view->segments[q->slots[q->n++]].durable;
	return bytes;
}

void column_build(const struct column_order *order)
{
	const struct log_view *view = order->scope->view;
	struct build_queue q = {.order = order};
	pthread_t helpers[THREADS_MAX - 1];
	size_t wanted = 1, n = 0;

	if (!order->home->writable || view->damage.len != 0 ||
	    (q.slots = calloc(view->n + 1ULL, sizeof(*q.slots))) == nullptr)
		return;
	if (fill_queue(&q) >= SECONDARY_LARGE)
		wanted = MIN(MIN(q.n, THREADS_MAX), thread_processors());
	while (n + 1 < wanted && thread_start(&helpers[n], work, &q) == 0)
		n++;
	work(&q);
	while (n != 0)
		pthread_join(helpers[--n], nullptr);
	free(q.slots);
}
