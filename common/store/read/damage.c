/*
 * damage.c - live items that are not what once came in.
 *
 * Whoever meets one is told so, for that key alone; the store goes on. It
 * remembers the key, so that whoever has the item whole (another node, or the
 * page cache, when it was the disk that was looked at) can put it back: see
 * heal.c.
 */
#include "segment/walk.h"
#include "store/read/read.h"

#include <stdlib.h>

/* More are found again, by the next who reads them. */
#define DAMAGED_MAX 1024u

/* A step of store_rotate_damaged() passes so many keys, or reads so much. */
#define SWEEP_KEYS 65536u
#define SWEEP_BYTES (1u << 20)

/* What checking an index entry costs besides its item, in bytes. */
#define ENTRY_BYTES 128u

struct damaged {
	location at;
	struct slice key; /* a copy */
};

/* How far damage_search() has got in a segment's index. */
struct index_search {
	uint64_t number; /* of the segment */
	size_t block;
	size_t left; /* entries; 0: it has ended */
};

/* NULL if the segment has none. */
static struct index_search *search_of(const struct health *h,
				      const struct segment *seg)
{
	struct index_search *all = (void *)h->searches.data;

	for (size_t i = 0; i < h->searches.len / sizeof(*all); i++)
		if (all[i].number == seg->header.number)
			return &all[i];
	return NULL;
}

static bool is_searching(const struct health *h, const struct segment *seg)
{
	const struct index_search *x = search_of(h, seg);

	return x != NULL && x->left != 0 && seg->index != NULL &&
	       !seg->released;
}

static bool is_known(const struct health *h, location at)
{
	for (size_t i = 0; i < h->ndamaged; i++)
		if (h->damaged[i].at == at)
			return true;
	return false;
}

static bool has_known(const struct health *h, unsigned slot)
{
	for (size_t i = 0; i < h->ndamaged; i++)
		if (location_slot(h->damaged[i].at) == slot)
			return true;
	return false;
}

/* When it has no more such items, the segment may be compacted again. */
static void forget(struct store *s, size_t i)
{
	unsigned slot = location_slot(s->health.damaged[i].at);

	/* On demand, the key directory may no longer have the dictionaries. */
	if (!store_is_partial(s))
		compression_note(&s->compression, s->health.damaged[i].key);
	free((char *)(uintptr_t)s->health.damaged[i].key.data);
	memmove(&s->health.damaged[i], &s->health.damaged[i + 1],
		(--s->health.ndamaged - i) * sizeof(*s->health.damaged));
	if (s->segs.slots[slot] != NULL && !s->health.more_damaged &&
	    !is_searching(&s->health, s->segs.slots[slot]) &&
	    !has_known(&s->health, slot))
		s->segs.slots[slot]->damaged = false;
}

void damage_forget_all(struct health *h)
{
	while (h->ndamaged != 0)
		free((char *)(uintptr_t)h->damaged[--h->ndamaged].key.data);
	free(h->damaged);
	h->damaged = NULL;
	buf_release(&h->searches);
	buf_release(&h->sweep.after);
}

/* Whether it was not known before, and is now. */
static bool add(struct store *s, struct slice key, location at)
{
	char *copy;

	if (s->health.damaged == NULL)
		s->health.damaged =
			calloc(DAMAGED_MAX, sizeof(*s->health.damaged));
	s->health.more_damaged =
		s->health.more_damaged || s->health.ndamaged == DAMAGED_MAX;
	if (s->health.damaged == NULL || s->health.ndamaged == DAMAGED_MAX ||
	    is_known(&s->health, at))
		return false;
	copy = malloc(key.len);
	if (copy == NULL)
		return false;
	memcpy(copy, key.data, key.len);
	s->health.damaged[s->health.ndamaged++] =
		(struct damaged){.at = at, .key = slice_of(copy, key.len)};
	s->health.sweep.was_full |= s->health.ndamaged == DAMAGED_MAX;
	s->stats.damaged_items++;
	return true;
}

const char *damage_subject(struct slice key, char text[DAMAGE_SUBJECT_MAX])
{
	char name[KEY_TEXT_MAX];

	if (!key_is_dictionary(key))
		snprintf(text, DAMAGE_SUBJECT_MAX, "the value of '%s'",
			 key_text(key, name));
	else if (dictionary_key_id(key) == 0)
		return "a copy of the compression setting";
	else
		snprintf(text, DAMAGE_SUBJECT_MAX,
			 "a copy of the compression dictionary %08x",
			 dictionary_key_id(key));
	return text;
}

bool damage_was_skipped(const struct store *s, const struct segment *seg)
{
	return seg->part != NULL && s->log->skipped >= seg->part->first;
}

int damage_note(struct store *s, struct slice key, location at)
{
	struct segment *seg = store_segment(s, at);
	char name[SEGMENT_NAME_MAX], text[DAMAGE_SUBJECT_MAX];
	struct stored_item item;
	bool is_missed = !segment_substitute(seg, location_offset(at), &item);

	seg->doubted = true;
	seg->damaged |= is_missed;
	/* The entry that set it heals as a whole. If that may have been tried,
	 * one search at the next tick serves all such items. */
	if (is_missed && add(s, key, at) && !segment_sealed(seg) &&
	    retention_heals(s) && s->log->damaged == 0) {
		if (damage_was_skipped(s, seg))
			seg->needs_rewrite = true;
		else
			log_search_damage(s, seg);
	}
	segment_name(name, seg->header.number, SEGMENT_LOG);
	return err_set(KV_EDAMAGED, "%s is damaged, in '%s' at offset %llu",
		       damage_subject(key, text), name,
		       (unsigned long long)location_offset(at));
}

/* Notes an item if it is live and damaged. */
static void look_at(struct store *s, const struct segment *seg,
		    struct slice key, uint64_t offset)
{
	struct stored_item item;
	uint64_t seq;
	location at;

	if (keydir_get(&s->keys, key, &at) && store_segment(s, at) == seg &&
	    location_offset(at) == offset &&
	    store_item_of(s, key, at, &item, &seq) != 0)
		(void)damage_note(s, key, at);
}

struct finder {
	struct store *s;
	const struct segment *seg;
};

static int find_item(void *arg, const struct stored_item *item, uint64_t at)
{
	const struct finder *f = arg;
	struct stored_item read;

	if (!store_item_is_intact(f->seg, at, &read))
		look_at(f->s, f->seg, item->key, at);
	return 0;
}

/* Spares most items a search of the key directory and of the index. */
static bool matches(const struct segment *seg, const struct index_entry *e)
{
	struct stored_item item;

	return e->offset < seg->durable &&
	       store_item_is_intact(seg, e->offset, &item) &&
	       item.version == e->version && slice_eq(item.key, e->key);
}

/* Continues a search for about `budget` bytes. It wraps around the index, so
 * that one which a full list has ended resumes where the damage is. */
static void search_index(struct store *s, struct segment *seg,
			 struct index_search *x, uint64_t budget)
{
	struct health *h = &s->health;
	struct index_reader reader;
	struct index_entry e;
	uint64_t work = 0;
	int r = 1;

	segment_index_resume(&reader, seg->index, x->block);
	while (x->left != 0 && h->ndamaged < DAMAGED_MAX && r >= 0) {
		if (reader.left == 0) {
			x->block = reader.block;
			if (work >= budget)
				return;
		}
		r = segment_index_next(&reader, &e);
		if (r == 0)
			segment_index_read(&reader, seg->index);
		if (r != 1)
			continue;
		if (!matches(seg, &e))
			look_at(s, seg, e.key, e.offset);
		work += ENTRY_BYTES + e.size;
		x->left--;
	}
	x->left = 0;
	seg->bad_index |= r < 0;
	if (h->ndamaged == DAMAGED_MAX) {
		seg->damaged = h->more_damaged = true;
		return;
	}
	x->block = 0;
	if (!h->more_damaged && !seg->bad_index)
		seg->damaged = has_known(h, seg->slot);
}

void damage_search(struct store *s, struct segment *seg)
{
	struct finder finder = {.s = s, .seg = seg};
	struct index_search fresh = {.number = seg->header.number}, *x;
	struct health *h = &s->health;
	bool is_running = is_searching(h, seg);
	struct walk w;

	seg->doubted = true;
	if (seg->index == NULL) {
		walk_begin(&w, seg, false);
		w.end = seg->durable;
		while (walk_next(&w) == 1 &&
		       walk_items(&w, find_item, &finder) == 0)
			;
		/* What follows heals with its entry. */
		log_search_damage(s, seg);
		return;
	}
	if (search_of(h, seg) == NULL)
		buf_append(&h->searches, &fresh, sizeof(fresh));
	x = search_of(h, seg);
	if (x == NULL) /* out of memory: it cannot pause */
		x = &fresh;
	x->left = segment_index_count(seg->index);
	if (is_running)
		return;
	if (h->ndamaged < DAMAGED_MAX)
		segment_prefetch(seg, 0, seg->durable);
	search_index(s, seg, x, x == &fresh ? UINT64_MAX : SWEEP_BYTES);
}

bool damage_search_step(struct store *s)
{
	struct health *h = &s->health;

	SEGMENTS_FOREACH (seg, &s->segs)
		if (is_searching(h, seg)) {
			search_index(s, seg, search_of(h, seg), SWEEP_BYTES);
			return true;
		}
	if (!h->more_damaged)
		buf_release(&h->searches);
	return false;
}

void damage_find(struct store *s, struct segment *seg)
{
	if (seg->index != NULL && s->health.ndamaged < DAMAGED_MAX)
		segment_load(seg, SEGMENT_RECORDS_AT, seg->durable);
	damage_search(s, seg);
	if (is_searching(&s->health, seg))
		search_index(s, seg, search_of(&s->health, seg), UINT64_MAX);
}

static void find_entry(const struct store *s, const struct segment *seg)
{
	if (seg->part != NULL && s->log->damaged == 0 &&
	    !damage_was_skipped(s, seg))
		log_search_damage(s, seg);
}

void damage_in_scan(struct store *s, struct slice key, location at)
{
	struct segment *seg = store_segment(s, at);
	uint64_t offset = location_offset(at), found = s->stats.damaged_items;
	struct stored_item left;
	location live;

	if (keydir_get(&s->keys, key, &live) && live == at)
		(void)damage_note(s, key, at);
	else if (!segment_sealed(seg))
		find_entry(s, seg);
	/* Damage that has destroyed a key has probably hit other items too. */
	if (s->stats.damaged_items != found && seg->index != NULL &&
	    !(item_decode(seg->base + offset, seg->durable - offset, &left) &&
	      slice_eq(left.key, key)))
		damage_search(s, seg);
}

void damage_in_log(struct store *s, const struct segment *seg, struct slice key,
		   uint64_t offset)
{
	if (!retention_heals(s))
		return;
	look_at(s, seg, key, offset);
	find_entry(s, seg);
}

/* An item is sound again. Its deadline may have passed while that could not be
 * read: see store_expire(). */
static void take_back(struct store *s, size_t i, const struct stored_item *item)
{
	if (!location_has_ttl(s->health.damaged[i].at) ||
	    expiry_put(s, item->key, s->health.damaged[i].at,
		       item->expires_ms) == 0)
		forget(s, i);
}

void damage_passed(struct store *s, struct segment *seg, uint64_t from,
		   uint64_t to)
{
	struct stored_item item;
	uint64_t seq;

	if (from == to ||
	    file_remap(seg->file, seg->base, from, to - from) != 0)
		return;
	for (size_t i = s->health.ndamaged; i-- > 0;) {
		location at = s->health.damaged[i].at;

		if (store_segment(s, at) == seg &&
		    location_offset(at) >= from && location_offset(at) < to &&
		    store_item_of(s, s->health.damaged[i].key, at, &item,
				  &seq) == 0)
			take_back(s, i, &item);
	}
}

int damage_at(struct store *s, location at)
{
	struct segment *seg = store_segment(s, at);
	uint64_t offset = location_offset(at);
	struct stored_item left;
	location live;

	if (is_known(&s->health, at) || segment_substitute(seg, offset, &left))
		return KV_EDAMAGED;
	if (s->health.ndamaged == DAMAGED_MAX) {
		seg->damaged = s->health.more_damaged = true;
		return KV_EDAMAGED;
	}
	if (item_decode(seg->base + offset, seg->durable - offset, &left) &&
	    keydir_get(&s->keys, left.key, &live) && live == at)
		return damage_note(s, left.key, at);
	damage_find(s, seg);
	if (is_known(&s->health, at) || !segment_sealed(seg))
		return KV_EDAMAGED;
	/* Whose it is cannot be found out. */
	seg->damaged = seg->damaged || seg->bad_index;
	return seg->bad_index ? KV_EDAMAGED : KV_ENOTFOUND;
}

static struct slice noted_key(const struct health *h, const struct segment *seg,
			      uint64_t offset)
{
	for (size_t i = 0; i < h->ndamaged; i++)
		if (location_slot(h->damaged[i].at) == seg->slot &&
		    location_offset(h->damaged[i].at) == offset)
			return h->damaged[i].key;
	return slice_of(NULL, 0);
}

struct slice damage_key(struct store *s, struct segment *seg, uint64_t offset)
{
	struct slice key = noted_key(&s->health, seg, offset);
	struct stored_item left;

	if (key.len != 0 || s->health.ndamaged == DAMAGED_MAX)
		return key;
	if (item_decode(seg->base + offset, seg->durable - offset, &left))
		look_at(s, seg, left.key, offset);
	key = noted_key(&s->health, seg, offset);
	if (key.len != 0)
		return key;
	damage_find(s, seg);
	return noted_key(&s->health, seg, offset);
}

void damage_forget_sound(struct store *s)
{
	struct stored_item item;
	uint64_t seq;

	for (size_t i = store_damaged(s); i-- > 0;)
		if (store_item_of(s, s->health.damaged[i].key,
				  s->health.damaged[i].at, &item, &seq) == 0)
			take_back(s, i, &item);
}

bool store_may_not_open(const struct store *s, bool *for_good)
{
	bool lacks = s->health.too_damaged;

	*for_good = lacks;
	SEGMENTS_FOREACH (seg, &s->segs) {
		lacks = lacks || seg->spoiled || seg->cut;
		*for_good = *for_good ||
			    (seg->spoiled && (retention_needs(s, seg) ||
					      segment_is_foreign(seg) ||
					      (seg->unlinked && seg->damaged)));
		if (!segment_sealed(seg) ||
		    (seg->index != NULL && !seg->bad_index))
			continue;
		lacks = true;
		/* Entries of the log heal, and then it can be made. */
		*for_good = *for_good || (seg->broken && seg->part == NULL);
	}
	return lacks;
}

uint64_t store_damage_found(const struct store *s)
{
	return s->stats.damaged_items;
}

/* Overwritten, deleted or moved since: it harms nobody any more. */
static bool is_live(const struct store *s, const struct damaged *d)
{
	location at;

	return keydir_get(&s->keys, d->key, &at) && at == d->at;
}

void damage_find_anew(struct store *s, struct segment *seg)
{
	seg->damaged = has_known(&s->health, seg->slot);
	damage_find(s, seg);
	/* A full list has ended the search. */
	if (s->health.ndamaged == DAMAGED_MAX)
		seg->damaged = s->health.more_damaged = true;
}

/* There were more than can be known at a time. */
static void look_again(struct store *s)
{
	s->health.more_damaged = false;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->damaged && seg->index != NULL && !seg->bad_index)
			damage_search(s, seg);
		else if (seg->damaged)
			damage_find_anew(s, seg);
}

size_t store_damaged(struct store *s)
{
	for (size_t i = s->health.ndamaged; i-- > 0;)
		if (!is_live(s, &s->health.damaged[i]))
			forget(s, i);
	if (s->health.ndamaged == 0 && s->health.more_damaged)
		look_again(s);
	return s->health.ndamaged;
}

/* True if the item is damaged, and has been added to the list. */
static bool rotate_in(struct store *s, struct slice key, location at)
{
	const struct segment *seg = store_segment(s, at);
	struct stored_item item;
	uint64_t seq;

	if (location_offset(at) >= seg->durable ||
	    (store_item_is_intact(seg, location_offset(at), &item) &&
	     slice_eq(item.key, key)) ||
	    store_item_of(s, key, at, &item, &seq) == 0 ||
	    is_known(&s->health, at))
		return false;
	if (s->health.ndamaged == DAMAGED_MAX)
		forget(s, 0);
	return add(s, key, at);
}

void store_rotate_damaged(struct store *s)
{
	static const struct range all;
	struct health *h = &s->health;
	struct damage_sweep *sweep = &h->sweep;
	uint64_t found = s->stats.damaged_items, bytes = 0;
	unsigned keys = 0, added = 0;
	struct range_walk w;

	if (!h->more_damaged || s->commit.steps != NULL)
		return;
	range_first(sweep->in_system ? s->keys.system : s->keys.index, &w, &all,
		    buf_slice(&sweep->after));
	for (; w.inside; range_next(&w)) {
		location at = index_cursor_location(&w.cursor);

		if (store_segment(s, at)->damaged) {
			added += rotate_in(s, buf_slice(&w.key), at);
			bytes += location_size(at);
		}
		if (++keys == SWEEP_KEYS || bytes >= SWEEP_BYTES ||
		    added == DAMAGED_MAX)
			break;
	}
	/* Requests wait for new damage, and these may have been listed before.
	 * Masterless nodes rely on the count to bound the items' tags. */
	if (!s->ident.registers)
		s->stats.damaged_items = found;
	buf_release(&sweep->after);
	if (w.inside) {
		sweep->after = w.key;
		return;
	}
	sweep->was_full |= w.failed;
	range_end(&w);
	sweep->in_system = !sweep->in_system;
	if (sweep->in_system)
		return;
	h->more_damaged = sweep->was_full;
	sweep->was_full = h->ndamaged == DAMAGED_MAX;
	SEGMENTS_FOREACH (seg, &s->segs)
		if (seg->damaged && !h->more_damaged)
			seg->damaged = has_known(h, seg->slot);
}

struct slice store_damaged_key(const struct store *s, size_t i)
{
	return s->health.damaged[i].key;
}

bool damage_is_listed(const struct store *s, location at)
{
	return is_known(&s->health, at);
}

void damage_forget(struct store *s, location at)
{
	for (size_t i = s->health.ndamaged; i-- > 0;)
		if (s->health.damaged[i].at == at)
			forget(s, i);
}
