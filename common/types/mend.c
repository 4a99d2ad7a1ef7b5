/*
 * mend.c - see mend.h.
 */
#include "types/mend.h"

#include "types/group.h"
#include "types/list.h"
#include "types/map.h"
#include "types/zset.h"

#include <sys/param.h>

/* New IDs must be greater than those of the entries. */
static void mend_stream(struct collection *c)
{
	struct stream_state state = stream_state(c);
	struct pair newest;

	if (stream_end(c, true, &newest) &&
	    stream_id_cmp(stream_entry_id(newest.name), state.last) > 0)
		state.last = stream_entry_id(newest.name);
	state.added = MAX(state.added, c->count);
	if (state.added != stream_state(c).added ||
	    stream_id_cmp(state.last, stream_state(c).last) != 0)
		stream_set_state(c, state);
	group_mend(c);
}

void collection_mend(struct collection *c)
{
	bool is_map = c->type != TYPE_LIST && c->type != TYPE_STREAM;
	struct entries all = is_map ? map_entries(false) : (struct entries){0};
	struct stream_range ids;
	uint64_t count;

	if (c->type == TYPE_STREAM)
		all = *stream_range(&ids, STREAM_ID_MIN, STREAM_ID_MAX);
	count = collection_count(c, &all);
	if (count != c->count)
		collection_touch(c);
	c->count = count;
	if (c->type == TYPE_LIST)
		list_mend(c);
	else if (c->type == TYPE_STREAM)
		mend_stream(c);
	else if (c->type == TYPE_ZSET)
		zset_mend(c);
}
