/*
 * extreme.c - see extreme.h.
 */
#include "search/filter/extreme.h"

#include <stdlib.h>
#include <sys/param.h>

/* A group's key in extremes.keys. It moves to the end when it has outgrown its
 * space, which then at least doubles. */
struct extreme_slot {
	size_t at;
	uint32_t len, space;
};

static bool beats(const struct extremes *e, struct slice key, struct slice best)
{
	int order = slice_cmp(key, best);

	return key.len != 0 &&
	       (best.len == 0 || (e->greatest ? order > 0 : order < 0));
}

int extremes_read(struct extremes *e, uint64_t hit, struct json_values *v)
{
	e->current.len = 0;
	for (json_values_rewind(v); json_values_find(v, e->path);) {
		struct slice json = v->text, key;

		if (json_is_container(json))
			continue;
		e->has_member = true;
		e->room.len = 0;
		mixture_append_key(&e->room, e->order, json);
		if (buf_failed(&e->room))
			return no_memory();
		key = buf_slice(&e->room);
		if (e->order == TREAT_AS_KEYS)
			mixture_add(&e->mixture, key, json, hit);
		if (*key.data != SCALAR_NULL && *key.data != SCALAR_BLANK &&
		    beats(e, key, buf_slice(&e->current))) {
			struct buf best = e->room;

			e->room = e->current;
			e->current = best;
		}
	}
	return 0;
}

struct slice extremes_of(const struct extremes *e, size_t group)
{
	const struct extreme_slot *slots = (const void *)e->slots.data;

	return group < e->slots.len / sizeof(*slots) && slots[group].len != 0
		       ? slice_of(e->keys.data + slots[group].at,
				  slots[group].len)
		       : slice_str("");
}

int extremes_add(struct extremes *e, size_t group)
{
	struct slice key = buf_slice(&e->current);
	struct extreme_slot *slot;

	if (!beats(e, key, extremes_of(e, group)))
		return 0;
	while (e->slots.len <= group * sizeof(*slot)) {
		if (scope_reserve(e->scope, &e->slots, sizeof(*slot)) == NULL)
			return KV_ENOMEM;
		buf_append(&e->slots, &(struct extreme_slot){0}, sizeof(*slot));
	}
	slot = (struct extreme_slot *)(void *)e->slots.data + group;
	if (key.len > slot->space) {
		slot->space += (uint32_t)key.len;
		slot->at = e->keys.len;
		if (scope_reserve(e->scope, &e->keys, slot->space) == NULL)
			return KV_ENOMEM;
		e->keys.len += slot->space;
	}
	slot->len = (uint32_t)key.len;
	memcpy(e->keys.data + slot->at, key.data, key.len);
	return 0;
}

static int add_code(struct extremes *e, const struct column_rows *rows,
		    const struct column *c, uint32_t code, uint32_t group)
{
	int r;

	rows_open_token(rows, c, code);
	r = extremes_read(e, e->scope->scan->hit, e->scope->json);
	return r != 0 || group == GROUP_NONE ? r : extremes_add(e, group);
}

/* For a column whose codes are in the order that is meant. */
static int add_best_codes(struct extremes *e, const struct column_rows *rows,
			  const struct column c, struct row_groups groups)
{
	const char types[] = {SCALAR_NULL + 1, SCALAR_BLANK};
	const uint32_t from = column_seek(&c, slice_of(types, 1), &e->room);
	const uint32_t to = column_seek(&c, slice_of(types + 1, 1), &e->room);
	/* A rank is higher for a better code, and 0 for none. */
	const uint32_t flip = e->greatest ? 0 : UINT32_MAX;
	uint32_t *ranks = rows_calloc(rows, groups.n, sizeof(*ranks));
	int r = ranks != NULL && !buf_failed(&e->room) ? 0 : no_memory();

	for (size_t i = 0; r == 0 && i < rows->n; i++) {
		const uint32_t code = column_code(&c, rows->list[i]);
		const uint32_t group = groups.list[i];

		if (code >= from && code < to && group != GROUP_NONE)
			ranks[group] = MAX(ranks[group], code ^ flip);
	}
	for (uint32_t group = 0; r == 0 && group < groups.n; group++)
		if (ranks[group] != 0)
			r = add_code(e, rows, &c, ranks[group] ^ flip, group);
	free(ranks);
	return r;
}

int extremes_add_rows(struct extremes *e, const struct column_rows *rows,
		      struct row_groups groups)
{
	const struct column *c = column_find(rows->file, e->path);
	int r = 0;

	if (e->order == TREAT_AS_KEYS &&
	    mixture_add_column(&e->mixture, c->traits))
		return add_best_codes(e, rows, *c, groups);
	for (size_t i = 0; r == 0 && i < rows->n; i++)
		r = add_code(e, rows, c, column_code(c, rows->list[i]),
			     groups.list[i]);
	return r;
}

int extremes_take(struct extremes *e, const struct extremes *from, size_t group)
{
	e->current.len = 0;
	buf_append_slice(&e->current, extremes_of(from, group));
	return buf_failed(&e->current) ? no_memory() : 0;
}

void extremes_release(struct extremes *e)
{
	buf_release(&e->slots);
	buf_release(&e->keys);
	buf_release(&e->current);
	buf_release(&e->room);
}
