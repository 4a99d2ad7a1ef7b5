/*
 * extreme.c - see extreme.h.
 */
#include "search/filter/extreme.h"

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
