/*
 * summary.c - see summary.h.
 */
#include "search/filter/summary.h"

#include "search/filter/names.h"

#include <stdlib.h>

static bool adds(const struct group_summary *y)
{
	return y->item.function == WHERE_SUM || y->item.function == WHERE_AVG;
}

static struct group_summary fresh(const struct scope *s, struct where_item item,
				  uint64_t path, enum treatment order)
{
	return (struct group_summary){
		item,
		{.scope = s, .name = item.path.text, .path = path},
		{.scope = s,
		 .path = path,
		 .greatest = item.function == WHERE_MAX,
		 .order = order},
	};
}

static struct group_summary emptied(const struct group_summary *y,
				    const struct scope *s)
{
	return fresh(s, y->item, y->total.path, y->extremes.order);
}

int summaries_init(struct summaries *x, const struct scope *s,
		   const struct where_list *items)
{
	int r = 0;

	*x = (struct summaries){.list = calloc(items->n + 1, sizeof(*x->list))};
	if (x->list == NULL)
		return no_memory();
	for (; r == 0 && x->n < items->n; x->n++) {
		uint64_t path;

		r = member_resolve(s, items->items[x->n].path, &path);
		x->list[x->n] =
			fresh(s, items->items[x->n], path, TREAT_AS_KEYS);
	}
	return r;
}

int summaries_fork(struct summaries *x, const struct summaries *from,
		   const struct scope *s)
{
	*x = (struct summaries){.list = calloc(from->n + 1, sizeof(*x->list))};
	if (x->list == NULL)
		return no_memory();
	for (; x->n < from->n; x->n++)
		x->list[x->n] = emptied(&from->list[x->n], s);
	return 0;
}

void summaries_clear(struct summaries *x)
{
	for (struct group_summary *y = x->list; y != x->list + x->n; y++) {
		total_release(&y->total);
		extremes_release(&y->extremes);
		*y = emptied(y, y->total.scope);
	}
}

void summaries_release(struct summaries *x)
{
	if (x->list != NULL)
		summaries_clear(x);
	free(x->list);
}

int summaries_read(struct summaries *x, uint64_t hit)
{
	int r = 0;

	for (struct group_summary *y = x->list; r == 0 && y != x->list + x->n;
	     y++) {
		struct json_values *v = y->total.scope->json;

		r = adds(y) ? total_read(&y->total, hit, v)
			    : extremes_read(&y->extremes, hit, v);
	}
	return r;
}

int summaries_take(struct summaries *x, struct summaries *from, size_t group)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i < x->n; i++) {
		struct group_summary *y = &x->list[i], *other = &from->list[i];

		r = adds(y) ? total_take(&y->total, &other->total, group)
			    : extremes_take(&y->extremes, &other->extremes,
					    group);
	}
	return r;
}

int summaries_add(struct summaries *x, size_t group)
{
	int r = 0;

	for (struct group_summary *y = x->list; r == 0 && y != x->list + x->n;
	     y++)
		r = adds(y) ? total_add(&y->total, group)
			    : extremes_add(&y->extremes, group);
	return r;
}

int summaries_add_rows(struct summaries *x, const struct column_rows *rows,
		       struct row_groups groups)
{
	int r = 0;

	for (struct group_summary *y = x->list; r == 0 && y != x->list + x->n;
	     y++)
		r = adds(y) ? total_add_rows(&y->total, rows, groups)
			    : extremes_add_rows(&y->extremes, rows, groups);
	return r;
}

void summaries_join(struct summaries *x, const struct summaries *from)
{
	for (size_t i = 0; i < x->n; i++) {
		struct group_summary *y = &x->list[i];
		const struct group_summary *other = &from->list[i];

		y->total.has_member |= other->total.has_member;
		y->extremes.has_member |= other->extremes.has_member;
		mixture_join(&y->extremes.mixture, &other->extremes.mixture);
	}
}

int summaries_judge(struct summaries *x)
{
	int verdict = 0;

	for (struct group_summary *y = x->list; y != x->list + x->n; y++) {
		struct extremes *e = &y->extremes;
		int r;

		if (adds(y) || e->order != TREAT_AS_KEYS)
			continue;
		r = mixture_judge(&e->mixture, e->scope, y->item.path,
				  USE_EXTREME, &e->order);
		if (r != 0)
			return r;
		if (e->order != TREAT_AS_KEYS)
			verdict = SUMMARIES_AGAIN;
	}
	return verdict;
}

int summaries_require(const struct summaries *x)
{
	int r = 0;

	for (const struct group_summary *y = x->list;
	     r == 0 && y != x->list + x->n; y++)
		if (!y->total.has_member && !y->extremes.has_member)
			r = names_require(y->total.scope, y->item.path,
					  y->total.path);
	return r;
}

static void append_cell(struct buf *row, enum search_cell_kind kind,
			const struct buf *text)
{
	search_cell_append(row, (struct search_cell){kind, buf_slice(text)});
	row->failed |= buf_failed(text);
}

void cell_of_key(struct buf *row, struct slice key, struct buf *room)
{
	room->len = 0;
	if (key.len == 0 || !scalar_write(room, key))
		append_cell(row, CELL_MISSING, room);
	else
		append_cell(row,
			    scalar_is_string(key) ? CELL_STRING : CELL_LITERAL,
			    room);
}

int summaries_write(struct summaries *x, size_t group, struct buf *row,
		    struct buf *room)
{
	int r = 0;

	for (struct group_summary *y = x->list; r == 0 && y != x->list + x->n;
	     y++) {
		if (!adds(y)) {
			cell_of_key(row, extremes_of(&y->extremes, group),
				    room);
			continue;
		}
		room->len = 0;
		r = total_write(&y->total, group, y->item.function == WHERE_AVG,
				room, &(struct exact_sum){0});
		append_cell(row, room->len != 0 ? CELL_LITERAL : CELL_MISSING,
			    room);
	}
	return r;
}
