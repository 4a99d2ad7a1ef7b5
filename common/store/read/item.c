/*
 * item.c - reads an item at its location, and verifies it.
 *
 * Where the disk did not deliver a page, the segment's map shows zeros until
 * file_remap() lets it try again. A single bad sector takes up to PART_SIZE
 * with it at first, which then can be read but for its own page. So each part
 * is tried a second time, once, for a dying disk may take seconds to answer;
 * and after that when a scrub has found it whole.
 */
#include "store/read/read.h"

#define PART_SIZE ((uint64_t)2 << 20)

/* A larger item is prefetched, in place of a page fault for each page. The
 * system call costs little next to its checksum. */
#define LARGE_ITEM (32u << 10)

/* An item cannot be read: true if it may be worth another try. */
__attribute__((cold, noinline)) static bool damage_ask_disk(struct segment *seg,
							    location at)
{
	uint64_t from = location_offset(at) & ~(PART_SIZE - 1);
	uint64_t to = location_offset(at) + location_size(at) + PART_SIZE;
	/* More parts than bits share them: some get no second try. */
	uint64_t bit = (uint64_t)1 << (from / PART_SIZE % 64);

	if (fs_lost_pages() == 0 || (seg->asked & bit))
		return false;
	seg->asked |= bit;
	if (to > seg->mapped)
		to = seg->mapped;
	return file_remap(seg->file, seg->base, from, to - from) == 0;
}

/* The segment's index has the last item of each key in it. */
__attribute__((cold)) static bool fits_index(const struct segment *seg,
					     uint64_t at,
					     const struct stored_item *item)
{
	struct index_entry e;
	int found = seg->index != NULL
			    ? segment_index_find(seg->index, item->key, &e)
			    : KV_ENOTFOUND;

	if (found != 1)
		return found < 0;
	return e.offset == at ? e.version == item->version : e.offset > at;
}

static inline bool is_intact(const struct segment *seg, uint64_t at,
			     struct stored_item *item)
{
	if (!codec_item(seg->format, seg->base + at, seg->durable - at, item))
		return false;
	if (item->size > LARGE_ITEM)
		segment_prefetch(seg, at, item->size);
	/* A recycled file may still have what it held before where a disk lost
	 * a write: that is sound, but too old. */
	return codec_item_sound(seg->format, seg->base + at, item) &&
	       (item->version > seg->header.base_version ||
		seg->header.compacted) &&
	       !segment_is_foreign(seg);
}

static inline bool read_item(const struct segment *seg, uint64_t at,
			     struct stored_item *item)
{
	return is_intact(seg, at, item) &&
	       (!seg->doubted || fits_index(seg, at, item));
}

bool store_item_is_intact(const struct segment *seg, uint64_t at,
			  struct stored_item *item)
{
	return is_intact(seg, at, item);
}

bool store_item_at_once(const struct segment *seg, uint64_t at,
			struct stored_item *item)
{
	return !seg->doubted && read_item(seg, at, item);
}

int store_item(const struct store *s, location l, struct stored_item *item,
	       uint64_t *seq)
{
	struct segment *seg = store_segment(s, l);
	uint64_t at = location_offset(l);
	const struct group *g;

	if (at < seg->durable) {
		*seq = 0;
		if (!read_item(seg, at, item) &&
		    !(damage_ask_disk(seg, l) && read_item(seg, at, item)) &&
		    segment_substitute(seg, at, item) == NULL)
			return segment_damaged(seg, at, NULL);
		if (item->version > s->commit.agreed)
			*seq = item->version;
		return 0;
	}
	g = pipeline_find(&s->commit, seg, at);
	if (g != NULL) {
		(void)item_decode(g->bytes.data + (at - g->base),
				  group_end(g) - at, item);
		*seq = commit_wait_for(s, g, item->version);
		return 0;
	}
	/* Only what lies in a segment is ever indexed; should that fail, it is
	 * an error for one key. */
	return segment_damaged(seg, at, NULL);
}

int store_item_of(const struct store *s, struct slice key, location l,
		  struct stored_item *item, uint64_t *seq)
{
	int r = store_item(s, l, item, seq);

	if (r != 0 || (item->key.len == key.len &&
		       bytes_equal(item->key.data, key.data, key.len)))
		return r;
	return segment_damaged(store_segment(s, l), location_offset(l), NULL);
}

bool store_item_peek(const struct store *s, location l,
		     struct stored_item *item)
{
	const struct segment *seg = store_segment(s, l);
	uint64_t at = location_offset(l), seq;

	if (at >= seg->durable)
		return store_item(s, l, item, &seq) == 0;
	return codec_item(seg->header.format, seg->base + at, seg->durable - at,
			  item);
}

void item_append(struct buf *out, const struct stored_item *item)
{
	char *to = buf_reserve(out, item_size(item));

	if (to != NULL)
		buf_advance(out, item_encode(to, item));
}

int expiry_check(const struct store *s, const struct expiry_entry *e,
		 struct stored_item *item)
{
	uint64_t seq;
	location live;

	*item = (struct stored_item){0};
	if (e->seg == NULL || location_offset(e->at) >= e->seg->tail)
		return KV_ENOTFOUND;
	if (store_item(s, e->at, item, &seq) != 0)
		return KV_EDAMAGED;
	return item->expires_ms == e->ms &&
			       keydir_get(&s->keys, item->key, &live) &&
			       live == e->at
		       ? 0
		       : KV_ENOTFOUND;
}
