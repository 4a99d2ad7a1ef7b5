/*
 * rows.c - see rows.h.
 */
#include "search/column/rows.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

/* Reading this many items from the disk costs as much as their segment. */
constexpr uint32_t SCATTERED_READS = 1024;

/* ---- the caches of a search ---- */

static struct column_file *open_with_members(const struct column_set *set,
					     const struct secondary_home *home,
					     const struct view_segment *vs)
{
	struct column_file *f = vs->doubted || vs->base == nullptr
					? nullptr
					: column_file_open(home, vs);

	if (f == nullptr ||
	    column_file_serves(f, set->prefix, set->paths.list, set->paths.n))
		return f;
	column_file_close(f);
	return nullptr;
}

void column_set_open(struct column_set *set, const struct secondary_home *home,
		     const struct log_view *view, struct log_scan *scan)
{
	const struct scan_range *old = (const void *)scan->ranges.data;
	const size_t n = scan->ranges.len / sizeof(*old);
	struct buf ranges = {};

	set->nslots = view->n;
	if (view->damage.len != 0 ||
	    buf_reserve(&ranges, 2 * scan->ranges.len) == nullptr)
		return;
	for (size_t i = 0; i < n; i++) {
		struct scan_range head = old[i], rest = old[i];
		struct column_file *f =
			head.from == SEGMENT_RECORDS_AT
				? open_with_members(set, home,
						    &view->segments[head.slot])
				: nullptr;

		if (f != nullptr && set->files == nullptr)
			set->files = (struct column_file **)calloc(
				set->nslots, sizeof(*set->files));
		if (f != nullptr && set->files != nullptr) {
			set->files[head.slot] = f;
			head.is_cached = true;
			head.to = rest.from = f->end;
			buf_append(&ranges, &head, sizeof(head));
		} else {
			column_file_close(f);
		}
		if (rest.from < rest.to)
			buf_append(&ranges, &rest, sizeof(rest));
	}
	buf_release(&scan->ranges);
	scan->ranges = ranges;
	scan->columns = set;
}

void column_set_close(struct column_set *set, const struct secondary_home *home,
		      const struct log_view *view, struct log_scan *scan)
{
	struct scan_range *ranges = (void *)scan->ranges.data;

	for (size_t i = 0; i < scan->ranges.len / sizeof(*ranges); i++)
		ranges[i].is_cached = false;
	for (unsigned i = 0; set->files != nullptr && i < set->nslots; i++) {
		char *path = set->files[i] != nullptr &&
					     set->files[i]->is_damaged &&
					     home->writable
				     ? segment_path(home->dir,
						    view->segments[i].number,
						    SEGMENT_COLUMNS)
				     : nullptr;

		if (path != nullptr)
			(void)fs_unlink(home->fs, path);
		free(path);
		column_file_close(set->files[i]);
	}
	free((void *)set->files);
	set->files = nullptr;
}

/* ---- listing rows ---- */

enum share : uint8_t { SEES_NONE, SEES_SOME, SEES_ALL };

/* Which keys of that row's run the query may see, as far as their prefix shows.
 */
static enum share share_at(const struct column_rows *rows, uint32_t row)
{
	const struct scope *s = rows->scope;
	struct slice common;

	if (!column_file_run_meets(rows->file, row, s->query->prefix))
		return SEES_NONE;
	/* Rights and indexed ranges are prefixes too. */
	return column_file_run(rows->file, row, &common) &&
			       query_has_key(s->query, common) &&
			       index_wants_key(s->scan->prefixes, common)
		       ? SEES_ALL
		       : SEES_SOME;
}

static void list_live(struct column_rows *rows, uint32_t from, uint32_t to)
{
	const struct view_segment *vs =
		&rows->scope->view->segments[rows->range.slot];
	const uint64_t span = live_span(vs->format) / RECORD_ALIGN;
	const unsigned shift = (unsigned)__builtin_ctzll(span);
	const struct live_bits *live = vs->live;
	const char *places = rows->file->places;
	uint32_t *list = rows->list + rows->n;

	for (uint32_t row = from; row < to; row++) {
		*list = row;
		list += live_bits_test(live, get_le32(places + (4ULL * row)) >>
						     shift);
	}
	rows->n = (size_t)(list - rows->list);
}

static int keep_row(void *arg)
{
	*(bool *)arg = true;
	return 0;
}

static int drop_unseen(struct column_rows *rows, size_t from)
{
	const size_t n = rows->n;
	int r = 0;

	rows->n = from;
	for (size_t i = from; i < n && r == 0; i++) {
		bool is_seen = false;

		r = rows_read(rows, rows->list[i], keep_row, &is_seen);
		rows->list[rows->n] = rows->list[i];
		rows->n += is_seen;
	}
	return r;
}

/* The first row whose item begins at that offset or later. */
static uint32_t row_at(const struct column_rows *rows, uint64_t offset)
{
	uint32_t from = 0, to = rows->file->nrows;

	while (from < to) {
		const uint32_t middle = from + ((to - from) / 2);

		if (column_file_load(rows->file, middle, middle + 1) &&
		    (uint64_t)RECORD_ALIGN * (uint32_t)rows_hit(rows, middle) <
			    offset)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

int rows_begin(struct column_rows *rows, const struct scope *s,
	       struct scan_range range)
{
	const struct column_set *set = s->scan->columns;

	*rows = (struct column_rows){
		.scope = s, .range = range, .file = set->files[range.slot]};
	if (!column_file_meets(rows->file, set->prefix))
		return 0;
	rows->from = row_at(rows, range.from);
	rows->end = MAX(rows->from, row_at(rows, range.to));
	for (; rows->ncolumns < set->paths.n; rows->ncolumns++)
		rows->columns[rows->ncolumns] = column_find(
			rows->file, set->paths.list[rows->ncolumns]);
	return scope_check(s);
}

static int clear_list(struct column_rows *rows, size_t most)
{
	rows->n = 0;
	rows->list = scope_reserve(rows->scope, &rows->memory,
				   (most + 1) * sizeof(*rows->list));
	return rows->list != nullptr ? 0 : KV_ENOMEM;
}

static bool load(const struct column_rows *rows, uint32_t from, uint32_t to)
{
	bool is_sound = column_file_load(rows->file, from, to);

	for (size_t i = 0; is_sound && i < rows->ncolumns; i++)
		is_sound = column_load(rows->columns[i], from, to);
	return is_sound;
}

/* Appends rows of one run. */
static int list_in_run(struct column_rows *rows, enum share share,
		       uint32_t from, uint32_t to)
{
	const size_t before = rows->n;

	if (share == SEES_NONE)
		return 0;
	if (!load(rows, from, to))
		return KV_EDAMAGED;
	list_live(rows, from, to);
	return share == SEES_SOME ? drop_unseen(rows, before) : 0;
}

int rows_list(struct column_rows *rows, uint32_t to)
{
	struct log_scan *scan = rows->scope->scan;
	int r = clear_list(rows, to - rows->from);

	if (to - rows->from > RUN_ROWS)
		column_file_prefetch(rows->file, rows->columns, rows->ncolumns,
				     rows->from, to);
	for (uint32_t next; r == 0 && rows->from < to; rows->from = next) {
		next = MIN((rows->from / RUN_ROWS + 1) * RUN_ROWS, to);
		r = list_in_run(rows, share_at(rows, rows->from), rows->from,
				next);
	}
	for (size_t i = 0; i < rows->n && scan_wants_sample(scan); i++)
		if (rows->list[i] >= rows->sampled)
			scan_add_sample(scan, rows_hit(rows, rows->list[i]));
	rows->sampled = MAX(rows->sampled, to);
	return r;
}

int rows_list_marked(struct column_rows *rows, const uint64_t *bits)
{
	const uint32_t first = rows->from / 64, end = (rows->end + 63) / 64;
	size_t most = 0;
	int r;

	for (uint32_t i = first; i < end; i++)
		most += bits[i] != 0 ? (size_t)__builtin_popcountll(bits[i])
				     : 0;
	r = clear_list(rows, most);
	for (uint32_t i = first; r == 0 && i < end; i++) {
		const enum share share =
			bits[i] != 0 ? share_at(rows, 64 * i) : SEES_NONE;

		for (uint64_t word = bits[i]; r == 0 && word != 0;
		     word &= word - 1) {
			const uint32_t row =
				(64 * i) + (uint32_t)__builtin_ctzll(word);

			if (row >= rows->from && row < rows->end)
				r = list_in_run(rows, share, row, row + 1);
		}
	}
	return r;
}

int rows_end(struct column_rows *rows, int r)
{
	rows->scope->scan->hit = HIT_NONE;
	buf_release(&rows->memory);
	return rows->file->is_damaged || log_view_met_damage(rows->scope->view)
		       ? KV_EDAMAGED
		       : r;
}

void *rows_calloc(const struct column_rows *rows, size_t n, size_t size)
{
	const struct memory_budget *budget = rows->scope->budget;
	void *memory = budget == nullptr || memory_grants(budget, 0, n * size)
			       ? calloc(n + 1, size)
			       : nullptr;

	if (memory == nullptr)
		no_memory();
	return memory;
}

uint32_t *rows_count_codes(const struct column_rows *rows,
			   const struct column *c)
{
	uint32_t *counts = rows_calloc(rows, c->ncodes, sizeof(*counts));
	const struct column column = *c;

	for (size_t i = 0; counts != nullptr && i < rows->n; i++)
		counts[column_code(&column, rows->list[i])]++;
	return counts;
}

/* ---- documents ---- */

static void prefetch_from(const struct column_rows *rows, uint32_t row)
{
	uint64_t offset;
	const struct view_segment *vs =
		hit_place(rows->scope, rows_hit(rows, row), &offset);

	if (offset < rows->range.to)
		segment_prefetch(vs->seg, offset, rows->range.to - offset);
}

void rows_prefetch(const struct column_rows *rows)
{
	if (rows->n >= SCATTERED_READS)
		prefetch_from(rows, rows->list[0]);
}

int rows_read(struct column_rows *rows, uint32_t row, int (*fn)(void *arg),
	      void *arg)
{
	if (++rows->reads == 4 * SCATTERED_READS)
		prefetch_from(rows, row);
	return scan_hit(rows->scope, rows_hit(rows, row), fn, arg);
}

static void open_empty(const struct column_rows *rows, uint32_t row,
		       bool is_object)
{
	struct log_scan *scan = rows->scope->scan;

	scan->hit = rows_hit(rows, row);
	scan->key = (struct slice){};
	scan->value = slice_str("");
	scan->is_open = true;
	json_values_assemble(rows->scope->json, is_object);
}

void rows_open_token(const struct column_rows *rows, const struct column *c,
		     uint32_t code)
{
	assert(code_is_plain(code));
	/* Any row will do, and the place of this one is verified. */
	open_empty(rows, rows->list[0] & ROW_MASK, code != CODE_NO_OBJECT);
	if (code >= CODE_ARRAY)
		(void)json_values_put(rows->scope->json, c->path,
				      column_token(c, code));
}

/* False: the item has to be read. */
static bool add_member(struct column_rows *rows, size_t i, uint32_t row)
{
	const struct column *c = rows->columns[i];
	struct json_values *json = rows->scope->json;
	uint32_t code = column_code(c, row);

	if (code == CODE_NO_OBJECT) /* then the row has no tokens at all */
		json_values_assemble(json, false);
	if (code != CODE_SEVERAL)
		return code < CODE_ARRAY
			       ? code != CODE_UNREAD
			       : json_values_put(json, c->path,
						 column_token(c, code));
	rows->cursors[i] = column_seek_row(c, rows->cursors[i], row);
	for (uint32_t at = rows->cursors[i]; column_listed(c, at, row, &code);
	     at++)
		if (!json_values_put(json, c->path, column_token(c, code)))
			return false;
	return true;
}

int rows_visit(struct column_rows *rows, uint32_t row, int (*fn)(void *arg),
	       void *arg)
{
	if (row < rows->cursors_row)
		memset(rows->cursors, 0, sizeof(rows->cursors));
	rows->cursors_row = row;
	open_empty(rows, row, true);
	for (size_t i = 0; i < rows->ncolumns; i++)
		if (!add_member(rows, i, row))
			return rows_read(rows, row, fn, arg);
	return fn(arg);
}

int rows_divert(struct column_rows *rows, uint64_t path, int (*fn)(void *arg),
		void *arg)
{
	const struct column *c = column_find(rows->file, path);
	const size_t n = rows->n;
	int r = 0;

	if (c->nirregular == 0)
		return 0;
	rows->n = 0;
	for (size_t i = 0; i < n && r == 0; i++) {
		const uint32_t row = rows->list[i];

		if (code_is_plain(column_code(c, row)))
			rows->list[rows->n++] = row;
		else
			r = rows_visit(rows, row, fn, arg);
	}
	return r;
}
