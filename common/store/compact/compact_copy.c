/*
 * compact_copy.c - the COPY phase of a compaction; see compact.c.
 *
 * The victims' indexes say where the newest item of each key is; what else lies
 * in a victim is not even looked at. An item is verified before it is copied.
 * If it is damaged and has no substitute, it stays, and so does its segment.
 */
#include "store/compact/compaction.h"

#include "base/algo/prefetch.h"
#include "segment/prefix_tombstone.h"
#include "store/demand/demand.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#define SEARCH_KEYS 16384u /* that compact_find_live() looks at in one step */

/* Entries that are known to be superfluous take none of the owner's time. */
#define SKIPS_PER_ITEM 8u

/* So many items are on their way from memory while one is copied. */
#define ITEMS_AHEAD 8u

/* ---- reading ---- */

/* An index that cannot tell does not say no. */
static bool may_hide(const struct index_entry *tombstone,
		     const struct segment_index *ix,
		     struct index_reader *finger)
{
	struct index_reader reader;
	struct index_entry e;
	struct slice prefix;
	int r;

	if (!is_prefix_tombstone(tombstone->key)) {
		r = segment_index_find_next(finger, ix, tombstone->key, &e);
		return r < 0 || (r == 1 && !(e.flags & ITEM_TOMBSTONE));
	}
	prefix = tombstone_prefix(tombstone->key);
	if (segment_index_seek(&reader, ix, prefix) != 0)
		return true;
	while ((r = segment_index_next(&reader, &e)) == 1 &&
	       slice_has_prefix(e.key, prefix))
		if (e.version < tombstone->version &&
		    !(e.flags & ITEM_TOMBSTONE) && prefix_covers(prefix, e.key))
			return true;
	return r < 0;
}

/* Whether a tombstone still hides something in a segment other than its own.
 * Other victims count: the order in which the files of several vanish in a
 * crash is not known. But then it will be superfluous when they are gone. */
static bool tombstone_needed(struct compaction *c, const struct index_entry *e)
{
	bool needed = false;

	for (size_t i = 0; i < c->nothers; i++) {
		const struct segment *seg = c->others[i];

		if (seg == c->victims[c->victim] || seg == c->out ||
		    seg->header.base_version >= e->version)
			continue;
		if (seg->index != NULL &&
		    !may_hide(e, seg->index, &c->fingers[i]))
			continue;
		needed = true;
		if (!seg->victim)
			return true;
	}
	c->out_tombstones_due = c->out_tombstones_due || needed;
	return needed;
}

/* Items are copied in the order of their keys, which is none on disk. */
static void load_victim(struct compaction *c)
{
	const struct segment *seg = c->victims[c->victim];

	if (c->loaded > c->victim)
		return;
	c->loaded = c->victim + 1;
	if (c->dense[c->victim])
		segment_load(seg, 0, seg->tail);
}

/* All of a chunk is of one victim. */
static int read_chunk(struct store *s, struct compaction *c)
{
	const struct segment *seg = c->victims[c->victim];
	uint64_t bytes = 0;
	int r = 1;

	c->nchunk = 0;
	c->chunk_victim = c->victim;
	for (size_t i = 0; i < c->nothers; i++)
		c->fingers[i].ix = NULL;
	for (size_t n = 0; n < SKIPS_PER_ITEM * c->step &&
			   c->nchunk < c->step && bytes < c->step_bytes;
	     n++) {
		struct chunk_item *ci = &c->chunk[c->nchunk];

		r = segment_index_next(&c->reader, &ci->entry);
		if (r != 1)
			break;
		if (store_is_partial(s))
			demand_expire_entry(s, &ci->entry);
		if (ci->entry.flags & ITEM_TOMBSTONE
			    ? !tombstone_needed(c, &ci->entry)
			    : c->dead[c->victim])
			continue;
		ci->at = item_location(seg, ci->entry.offset, ci->entry.flags,
				       ci->entry.expires_ms, ci->entry.size);
		ci->entry.key =
			index_key_keep(ci->entry.key, c->keys[c->nchunk]);
		ci->wanted = true;
		bytes += ci->entry.size;
		c->nchunk++;
	}
	c->bad_index = r == KV_EDAMAGED;
	if (r != 0)
		return r == 1 ? 0 : r;
	if (++c->victim == c->nvictims)
		c->source = ALL_READ;
	else
		segment_index_read(&c->reader, c->victims[c->victim]->index);
	return 0;
}

/* The key of the entry stands in the victim. */
static void take_live(struct store *s, struct compaction *c, struct slice key,
		      location at)
{
	struct stored_item item;
	uint64_t seq;

	if (store_item_of(s, key, at, &item, &seq) != 0) {
		(void)damage_note(s, key, at);
		c->damaged[0] = true;
		return;
	}
	c->chunk[c->nchunk++] = (struct chunk_item){
		.entry = {.key = item.key,
			  .version = item.version,
			  .offset = location_offset(at),
			  .size = item.size},
		.at = at,
	};
}

/* The next chunk of an opaque victim, by the owner. */
static void compact_find_live(struct store *s, struct compaction *c)
{
	static const struct range all = {.limit = 0};
	struct range_walk w;

	range_first(c->source == SEARCH_SYSTEM ? s->keys.system : s->keys.index,
		    &w, &all, buf_slice(&c->last_key));
	for (unsigned n = 1; w.inside; range_next(&w), n++) {
		location at = index_cursor_location(&w.cursor);

		if (store_segment(s, at) == c->victims[0])
			take_live(s, c, buf_slice(&w.key), at);
		if (c->nchunk == CHUNK_ITEMS || n == SEARCH_KEYS)
			break;
	}
	/* Without memory the victim stays, as if it were damaged. */
	c->damaged[0] |= w.failed;
	buf_release(&c->last_key);
	if (w.inside) {
		c->last_key = w.key;
		return;
	}
	range_end(&w);
	c->source = c->source == SEARCH_INDEX ? SEARCH_SYSTEM : ALL_READ;
}

/* ---- writing ---- */

/* The index has all there is to a tombstone: it is made again if it is damaged,
 * or stands for an expired item. NULL: it is none, or there is no memory. */
static char *remake_tombstone(const struct index_entry *e,
			      struct stored_item *item)
{
	const struct stored_item was = {
		.key = e->key,
		.version = e->version,
		.expires_ms = e->expires_ms,
		.tag = e->tag,
		.flags = e->flags,
	};
	char *bytes = NULL;

	if ((e->flags & ITEM_TOMBSTONE) && item_size(&was) == e->size)
		bytes = malloc(e->size);
	if (bytes != NULL) {
		item_encode(bytes, &was);
		(void)item_decode(bytes, e->size, item);
	}
	return bytes;
}

static int copy_item(struct compaction *c, const struct chunk_item *ci)
{
	const struct index_entry *e = &ci->entry;
	const struct segment *seg = c->victims[c->chunk_victim];
	const char *at = seg->base + e->offset;
	struct stored_item item;
	char *remade = NULL;
	uint64_t offset;
	location to;
	int r;

	if (!item_decode(at, MIN(e->size, seg->tail - e->offset), &item) ||
	    item.version != e->version || !slice_eq(item.key, e->key) ||
	    !item_sound(at, &item) || segment_is_foreign(seg)) {
		remade = remake_tombstone(e, &item);
		at = remade != NULL ? remade
				    : segment_substitute(seg, e->offset, &item);
		if (at == NULL) {
			c->damaged[c->chunk_victim] = true;
			return 0;
		}
	}
	at = converter_run(&c->converter, seg, at, &item);
	r = segment_writer_add(&c->writer, at, &item, &offset);
	free(remade);
	if (r != 0)
		return r;
	to = item_location(c->out, offset, item.flags, item.expires_ms,
			   item.size);
	if (!(item.flags & ITEM_TOMBSTONE)) {
		struct move move = {ci->at, to};

		buf_append(&c->moves, &move, sizeof(move));
		return buf_failed(&c->moves) ? -ENOMEM : 0;
	}
	c->out_tombstones += location_size(to);
	if (item.version > c->out_tombstone_newest)
		c->out_tombstone_newest = item.version;
	return 0;
}

/* Starts the reads of all wanted items, unless the first and the last suggest
 * that the victim is in the page cache. */
static void prefetch_chunk(const struct compaction *c)
{
	const struct segment *seg = c->victims[c->chunk_victim];
	const struct index_entry *first = NULL, *last = NULL;

	for (size_t i = 0; i < c->nchunk; i++) {
		if (!c->chunk[i].wanted)
			continue;
		last = &c->chunk[i].entry;
		if (first == NULL)
			first = last;
	}
	if (first == NULL ||
	    (segment_is_resident(seg, first->offset, first->size) &&
	     segment_is_resident(seg, last->offset, last->size)))
		return;
	for (size_t i = 0; i < c->nchunk; i++)
		if (c->chunk[i].wanted)
			segment_prefetch(seg, c->chunk[i].entry.offset,
					 c->chunk[i].entry.size);
}

/* Copies what is wanted of the chunk. */
static int write_chunk(struct compaction *c, uint64_t *bytes)
{
	const char *base = c->victims[c->chunk_victim]->base;
	int r = 0;

	prefetch_chunk(c);
	for (size_t i = 0; i < c->nchunk && r == 0; i++) {
		if (i + ITEMS_AHEAD < c->nchunk &&
		    c->chunk[i + ITEMS_AHEAD].wanted)
			cache_prefetch(base +
				       c->chunk[i + ITEMS_AHEAD].entry.offset);
		if (!c->chunk[i].wanted)
			continue;
		r = copy_item(c, &c->chunk[i]);
		*bytes += c->chunk[i].entry.size;
	}
	return r;
}

/* Without a key directory: decides which items of the chunk are live. */
static int judge_chunk(struct compaction *c)
{
	int r = 0;

	if (c->merge.runs == NULL) {
		r = merge_begin(&c->merge, c->others, c->nothers);
		if (r == 0)
			r = merge_seek(&c->merge, slice_of(NULL, 0));
	}
	for (size_t i = 0; i < c->nchunk && r >= 0; i++) {
		struct chunk_item *ci = &c->chunk[i];

		if (ci->entry.flags & ITEM_TOMBSTONE)
			continue;
		r = merge_is_newest(&c->merge, c->victims[c->chunk_victim],
				    &ci->entry);
		ci->wanted = r == 1;
	}
	return r < 0 ? r : 0;
}

/* Sleeps as long as the bytes should take at the rate that was asked for; on
 * the thread that does the copying, never on the owner's. */
static void pace(const struct store *s, uint64_t bytes)
{
	uint64_t ns;
	struct timespec t;

	if (s->options.compact_rate == 0)
		return;
	ns = bytes * 1000000000u / s->options.compact_rate;
	t.tv_sec = (time_t)(ns / 1000000000u);
	t.tv_nsec = (long)(ns % 1000000000u);
	nanosleep(&t, NULL);
}

/* Writes what is wanted of the last chunk, reads the next. On any thread. */
int compact_copy_run(struct store *s, struct compaction *c)
{
	uint64_t bytes = 0;
	int r = write_chunk(c, &bytes);

	if (r != 0)
		return err_sys(-r, "cannot write '%s'", c->out_tmp);
	pace(s, bytes);
	c->nchunk = 0;
	if (c->source != ALL_READ)
		load_victim(c);
	r = c->source == VICTIM_INDEX ? read_chunk(s, c) : 0;
	return r == 0 && store_is_partial(s) ? judge_chunk(c) : r;
}

/* Asks the key directory which of at most CHUNK_ITEMS items are live. */
static void judge_items(struct store *s, struct chunk_item *items, size_t count)
{
	struct index_place places[CHUNK_ITEMS];
	struct slice keys[CHUNK_ITEMS];
	struct chunk_item *values[CHUNK_ITEMS];
	size_t n = 0;

	for (size_t i = 0; i < count; i++) {
		if (items[i].entry.flags & ITEM_TOMBSTONE)
			continue;
		values[n] = &items[i];
		keys[n++] = items[i].entry.key;
	}
	find_keys(s, keys, n, places);
	for (size_t i = 0; i < n; i++)
		values[i]->wanted = is_at(&places[i], values[i]->at);
}

void compact_copy_end(struct store *s, struct compaction *c)
{
	if (c->source == SEARCH_INDEX || c->source == SEARCH_SYSTEM)
		compact_find_live(s, c);
	for (size_t i = 0; i < c->nchunk && !store_is_partial(s);
	     i += CHUNK_ITEMS)
		judge_items(s, c->chunk + i, MIN(c->nchunk - i, CHUNK_ITEMS));
	if (c->source != ALL_READ || c->nchunk != 0)
		return;
	/* They keep what could not be copied. */
	for (size_t i = 0; i < c->nvictims; i++)
		c->victims[i]->revived |= c->damaged[i];
	merge_end(&c->merge);
	c->phase = FINISH;
	s->work.awaited = s->commit.applied;
}
