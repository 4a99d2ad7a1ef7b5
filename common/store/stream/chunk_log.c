/*
 * chunk_log.c - see chunk_log.h.
 *
 * The segments' own indexes cannot replace it: they list only the newest item
 * of a key. They serve for chunks that are older than the history.
 */
#include "store/chunk_log.h"

#include "store/access/access.h"
#include "store/log/chain.h"
#include "txn/chunks.h"

#include <sys/param.h>

#define OFFSET_BITS 32u
/* A step takes about a millisecond. Values are skipped, but cost page faults.
 */
#define STEP_BYTES (4u << 20)
#define ITEM_BYTES 512u

void chunk_log_release(struct chunk_log *c)
{
	index_free(c->places);
	*c = (struct chunk_log){0};
}

/* Reads one item, or ends the record. False: damage, or no memory. */
static bool read_next(struct chunk_log *c, const struct store *s,
		      const struct segment *seg, uint64_t *work)
{
	const char *head = seg->base + c->at;
	struct stored_item item;
	struct record rec;
	uint64_t end, old;
	bool existed;

	if (!record_decode(head, seg->durable - c->at, seg->seed, false, &rec))
		return false;
	end = c->at + RECORD_HEADER + rec.length;
	c->item = MAX(c->item, c->at + RECORD_HEADER);
	if (c->item == end) {
		if (!record_head_sound(head, seg->seed, c->digest))
			return false;
		if (commit_counts(s, rec.count))
			c->version = rec.version;
		c->at = end;
		c->item = c->digest = 0;
		return true;
	}
	if (!item_decode(seg->base + c->item, end - c->item, &item))
		return false;
	segment_read_ahead(seg, c->item, item.size);
	if (chunk_index(item.key) != SIZE_MAX &&
	    (index_memory_used(c->places) >
		     memory_background_max(s->options.memory) ||
	     index_put(c->places, item.key, c->number << OFFSET_BITS | c->item,
		       &existed, &old) != 0))
		return false;
	c->digest = item_digest(seg->base + c->item, c->digest);
	c->item += item.size;
	*work += item.size;
	return true;
}

/* What precedes a gap is forgotten: newer chunks may lie in the gap. */
static struct segment *next_segment(struct chunk_log *c, const struct store *s)
{
	const struct segment *next = chain_next(s, c->number);

	if (c->places == NULL ||
	    !chain_continues(next, c->version, c->number, c->at)) {
		index_free(c->places);
		c->places = index_new();
		c->first = next->header.number;
	}
	c->number = next->header.number;
	c->at = SEGMENT_RECORDS_AT;
	c->item = c->digest = 0;
	return s->segs.slots[next->slot];
}

int chunk_log_advance(struct chunk_log *c, struct store *s,
		      const struct segment *to, uint64_t offset)
{
	struct segment *seg;

	if (c->built == 0 || segments_numbered(&s->segs, c->built) == NULL) {
		chunk_log_release(c);
		c->built = to->header.number;
	}
	seg = segments_numbered(&s->segs, c->number);
	for (uint64_t work = 0; work < STEP_BYTES; work += ITEM_BYTES) {
		if (seg == to && c->at > offset)
			return 0;
		if (seg != NULL && c->places != NULL && c->at < seg->durable &&
		    (seg->base != NULL || segment_need_map(seg) == 0) &&
		    read_next(c, s, seg, &work))
			continue;
		if (c->number >= to->header.number)
			return KV_ENOTFOUND;
		seg = next_segment(c, s);
	}
	return 1;
}

static int read_chunk(struct store *s, const struct segment *seg,
		      uint64_t offset, struct slice key,
		      struct stored_item *chunk)
{
	const char *at = seg->base + offset;

	if (!item_decode(at, seg->durable - offset, chunk) ||
	    !item_sound(at, chunk) || !slice_eq(chunk->key, key) ||
	    (chunk->flags & ITEM_TOMBSTONE)) {
		damage_in_log(s, seg, key, offset);
		return err_set(KV_EDAMAGED, "a chunk of a value is damaged");
	}
	return 0;
}

/* The newest item of the chunk up to c->version. Clears *is_certain if
 * compaction may have removed a newer one. */
static int find_chunk(const struct chunk_log *c, struct store *s,
		      struct slice key, struct stored_item *chunk,
		      bool *is_certain)
{
	const struct segment *found = NULL;
	struct index_entry e, newest = {0};
	uint64_t place, seq;
	int r;

	if (index_get(c->places, key, &place))
		found = segments_numbered(&s->segs, place >> OFFSET_BITS);
	if (found != NULL)
		return read_chunk(s, found, (uint32_t)place, key, chunk);
	r = store_find_system(s, key, &place, chunk, &seq);
	if (r == 0 ? chunk->version <= c->version : r != KV_ENOTFOUND)
		return r;
	*is_certain = c->version >=
		      MAX(s->history.compacted_at, s->commit.found_version);
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (seg->state == SEGMENT_FORMING ||
		    (!seg->header.compacted && seg->header.number >= c->first))
			continue;
		r = seg->index != NULL && seg->base != NULL
			    ? segment_index_look_up(seg->index, seg, key, &e)
			    : KV_ENOTFOUND;
		if (r < 0)
			*is_certain = false;
		if (r == 1 && e.version <= c->version &&
		    e.version > newest.version) {
			newest = e;
			found = seg;
		}
	}
	return found != NULL ? read_chunk(s, found, newest.offset, key, chunk)
			     : KV_ENOTFOUND;
}

int chunk_log_value(const struct chunk_log *c, struct store *s,
		    struct slice head, struct buf *out)
{
	size_t len = chunked_length(head);
	char room[CHUNK_KEY_BYTES];

	if (buf_reserve(out, len) == NULL)
		return err_set(KV_ENOMEM, "out of memory for a value");
	for (size_t i = 0; i < chunk_count(len); i++) {
		struct slice key = chunk_key(room, head_generation(head), i);
		struct stored_item chunk;
		bool is_certain = true;
		int r = find_chunk(c, s, key, &chunk, &is_certain);

		if (r == 0)
			r = store_decompress(s, &chunk, NULL);
		if (r != 0)
			return r;
		/* Appends never change a full chunk. */
		if (!is_certain && !(chunked_only_grew(head) &&
				     chunk.value.len == CHUNK_BYTES))
			return KV_ENOTFOUND;
		chunk_copy(out->data, 0, len, i, chunk.value);
	}
	buf_advance(out, len);
	return 0;
}
