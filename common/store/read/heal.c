/*
 * heal.c - replaces a damaged item by an intact copy.
 *
 * A plain item is the same wherever it lies, so it is overwritten in place, and
 * neither the index nor any other record has to know.
 *
 * The bytes of a compressed item depend on the release of zstd and on each
 * node's compaction. Unless they can be reproduced, the plain item becomes a
 * substitute (segment.h), which serves reads until compaction has written it to
 * a new segment. Readers of the log's bytes see the damage until then.
 */
#include "base/memory_budget.h"
#include "segment/segment_writer.h"
#include "store/read/read.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* Whether that is the item which once lay there: its version is the one in the
 * segment's index; where there is none yet, or a damaged one, what is left of
 * the item has to tell. *size is the size that it had, or 0 if unknown. */
static bool belongs(struct segment *seg, uint64_t at, const char *bytes,
		    const struct stored_item *item, uint32_t *size)
{
	const char *left = seg->base + at;
	struct index_entry e;
	int found = KV_EDAMAGED;

	if (seg->index != NULL) {
		found = segment_index_find(seg->index, item->key, &e);
		seg->bad_index = seg->bad_index || found < 0;
	}
	*size = found == 1 ? e.size : 0;
	if (found < 0)
		return get_le64(left) == get_le64(bytes) ||
		       get_le64(left + 16) == item->version;
	return found == 1 && e.offset == at && e.version == item->version;
}

/* A page that cannot be read can only be written as a whole. What else it had
 * is lost already, and damaged for itself. */
static int write_pages(const struct segment *seg, struct slice item,
		       uint64_t at)
{
	uint64_t page = FS_DIRECT_ALIGN;
	uint64_t from = at & ~(page - 1);
	uint64_t to = (at + item.len + page - 1) & ~(page - 1);
	char *pages = malloc(to - from);
	int r;

	if (pages == NULL)
		return -ENOMEM;
	memcpy(pages, seg->base + from, to - from);
	memcpy(pages + (at - from), item.data, item.len);
	r = file_pwrite(seg->file, pages, to - from, from);
	free(pages);
	return r;
}

int store_mend(struct store *s, struct segment *seg, uint64_t at,
	       uint64_t version, struct slice bytes)
{
	int r = file_pwrite(seg->file, bytes.data, bytes.len, at);

	/* The file could not be reopened: there is nothing to sync. */
	seg->mended = seg->mended || (r != -ESTALE && !fs_is_exhausted(r));
	seg->unlinked = seg->unlinked || r == -ESTALE;
	if (r == -EIO)
		r = write_pages(seg, bytes, at);
	/* Readers have zeros in the place of pages that could not be read. */
	if (r == 0 && !bytes_equal(seg->base + at, bytes.data, bytes.len))
		r = file_remap(seg->file, seg->base, at, bytes.len);
	seg->replaced++;
	s->health.mended_version = MAX(s->health.mended_version, version);
	if (s->collector.retry_ms != 0) /* it may have met this damage */
		s->collector.retry_ms = 1;
	return r == 0 ? 0
		      : err_sys(-r, "cannot repair segment %llu of '%s'",
				(unsigned long long)seg->header.number, s->dir);
}

/* Zeros, and on disk, for the file may become a spare. */
static int restore_length(const struct segment *seg)
{
	uint64_t size;
	int r = file_size(seg->file, &size);

	if (r == 0)
		r = fill_zeros(seg->file, size, seg->header.size);
	return r == 0 ? file_remap(seg->file, seg->base, 0, seg->mapped) : r;
}

/* The entries heal first: a file of full length that ends in zeros would pass
 * for one with a torn write. */
void store_restore_lengths(struct store *s)
{
	bool left = false;

	if (!s->health.any_cut || s->commit.flush != NULL ||
	    store_log_damaged(s) != 0)
		return;
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (!seg->cut)
			continue;
		seg->cut = restore_length(seg) != 0;
		left = left || seg->cut;
	}
	s->health.any_cut = left;
}

int store_item_bytes(struct store *s, struct slice key, struct buf *out)
{
	struct stored_item item;
	uint64_t seq;
	location at;

	if (!keydir_get(&s->keys, key, &at))
		return KV_ENOTFOUND;
	if (store_item_of(s, key, at, &item, &seq) != 0)
		return damage_note(s, key, at);
	/* Another leader may give this version to another value. */
	if (item.version > s->commit.agreed)
		return KV_ENOTFOUND;
	/* The other store may have dropped its dictionary. */
	if (item.flags & ITEM_COMPRESSED &&
	    store_decompress(s, &item, NULL) == 0) {
		item_append(out, &item);
	} else {
		buf_append(out, item.key.data - item_header_size(item.flags),
			   item.size);
	}
	return buf_failed(out) ? err_set(KV_ENOMEM,
					 "cannot repair a value: out of memory")
			       : 0;
}

/* Compresses a plain item with the dictionary that its remains name. True if
 * they prove that `out` has the original bytes. */
static bool reproduce(struct store *s, location at, struct stored_item item,
		      struct buf *out)
{
	const struct segment *seg = store_segment(s, at);
	const char *left = seg->base + location_offset(at);
	uint64_t room = seg->durable - location_offset(at);
	size_t id_at = item_header_size(item.flags) + item.key.len +
		       (item.flags & ITEM_TYPED ? COMPRESS_HEAD : 0);
	struct compression *c = compression_refresh(s);

	if (id_at + 4 > room ||
	    !item_compress(
		    &c->compressor,
		    dictionary_find(&c->dictionaries, get_le32(left + id_at)),
		    &item))
		return false;
	item_append(out, &item);
	return !buf_failed(out) && out->len <= room &&
	       item_is_remnant(left, buf_slice(out));
}

static int substitute(struct store *s, struct segment *seg, uint64_t at,
		      const struct stored_item *item)
{
	size_t used = 0;

	SEGMENTS_FOREACH (other, &s->segs)
		used += other->substitute_bytes;
	s->health.too_damaged =
		used >
		MAX(memory_background_max(s->options.memory), COMPRESS_MAX);
	if (s->health.too_damaged || !segment_add_substitute(seg, at, item))
		return err_set(KV_ENOMEM,
			       "cannot repair a value: out of memory");
	seg->needs_rewrite = true;
	return 0;
}

/* For a segment without an index. A location rounds large sizes up, which can
 * hide what compression has saved. */
static bool has_size(const struct segment *seg, location l,
		     const struct stored_item *item)
{
	unsigned code = location_size_code(item->size);

	return location_size(code) == location_size(l) &&
	       (seg->format < FORMAT_4 || code >> LOCATION_MANTISSA == 0 ||
		get_le32(seg->base + location_offset(l) + 8) ==
			item->value.len);
}

/* KV_ENOTFOUND: it is another item. */
static int mend(struct store *s, location l, struct slice bytes,
		struct stored_item item)
{
	struct segment *seg = store_segment(s, l);
	uint64_t at = location_offset(l);
	struct buf original = {0};
	uint32_t size;
	bool same = belongs(seg, at, bytes.data, &item, &size);
	int r;

	/* Compression shrinks an item, so one of this size was plain too. */
	if (same && !seg->failed && !(item.flags & ITEM_COMPRESSED) &&
	    item.size <= seg->durable - at &&
	    (size != 0 ? item.size == size : has_size(seg, l, &item)))
		return store_mend(s, seg, at, item.version, bytes);
	if (seg->format < FORMAT_4 || (!same && size != 0) ||
	    store_decompress(s, &item, NULL) != 0)
		return KV_ENOTFOUND;
	if (!seg->failed && reproduce(s, l, item, &original))
		r = store_mend(s, seg, at, item.version, buf_slice(&original));
	else if (same && item.version <= s->commit.agreed)
		r = substitute(s, seg, at, &item);
	else
		r = KV_ENOTFOUND;
	buf_release(&original);
	return r;
}

void damage_rewrite_step(struct store *s)
{
	SEGMENTS_FOREACH (seg, &s->segs) {
		if (!seg->needs_rewrite)
			continue;
		/* While peers have the entry, they have its original bytes. */
		if (seg->part != NULL && store_log_damaged(s) == 0)
			log_search_damage(s, seg);
		if (seg->part != NULL && store_log_damaged(s) != 0 &&
		    !damage_was_skipped(s, seg))
			continue;
		seg->needs_rewrite = false;
		if (seg->substitutes == NULL && !seg->unsyncable)
			continue;
		seg->outdated = true;
		if (retention_heals(s) &&
		    (retention_needs(s, seg) ||
		     (seg->part != NULL && !damage_was_skipped(s, seg))))
			continue;
		/* Compaction finds out again what else is damaged. */
		seg->damaged = false;
		seg->spoiled = true;
		seg->failed |= !segment_sealed(seg);
		segment_set_full(seg);
	}
}

int store_heal(struct store *s, struct slice bytes)
{
	struct stored_item item;
	struct segment *seg;
	location at;
	int r;

	if (!item_decode(bytes.data, bytes.len, &item) ||
	    item.size != bytes.len || !item_sound(bytes.data, &item))
		return err_set(KV_EDATA, "cannot repair a value: the "
					 "replacement is also damaged");
	if (!s->duties.writes || !keydir_get(&s->keys, item.key, &at) ||
	    !damage_is_listed(s, at))
		return KV_ENOTFOUND;
	r = mend(s, at, bytes, item);
	if (r != 0)
		return r;
	s->stats.healed_items++;
	seg = store_segment(s, at);
	seg->broken = false;
	damage_forget(s, at);
	/* Its entry may be whole again. */
	if (retention_heals(s) && !segment_sealed(seg) && !seg->needs_rewrite)
		s->log->damaged = 0;
	/* It may have gone while its deadline could not be read. */
	return location_has_ttl(at)
		       ? expiry_put(s, item.key, at, item.expires_ms)
		       : 0;
}
