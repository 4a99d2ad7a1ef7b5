/*
 * copy.c - item_copy() of collection.h. Entries whose names imply an empty
 * value are copied from the index alone.
 */
#include "types/collection.h"

#include "txn/subkeys.h"
#include "types/map.h"
#include "types/zset.h"

void item_copy(struct txn *t, const struct item *from, struct slice to)
{
	struct collection source, copy;
	struct item whole = *from;

	if (!item_is_collection(from) || head_generation(from->value) == 0) {
		if (txn_load_string(t, &whole))
			item_move(t, &whole, to);
		return;
	}
	if (!collection_of(&source, t, from))
		return;
	collection_replace(&copy, t, to, source.type);
	copy.expires_ms = source.expires_ms;
	memcpy(copy.state, source.state, sizeof(copy.state));
	collection_expect(&copy, source.count);
	copy.generation = txn_begin_generation(t, to);
	if (source.type == TYPE_ZSET)
		zset_copy(&copy, &source);
	else if (source.type == TYPE_SET)
		collection_fill_from(&copy, &source, map_entries(false));
	else
		collection_fill_from(&copy, &source, (struct entries){0});
	copy.count = source.count;
	(void)collection_save(&copy);
}
