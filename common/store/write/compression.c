/*
 * compression.c - see compression.h.
 */
#include "store/write/compression.h"

#include "store/write/collect.h"

/* Each compaction decompresses about a segment's size, and offsets have a
 * limit.
 */
#define GROWN_MAX ((uint64_t)1 << 30)

void store_compress(struct store *s, struct stored_item *item)
{
	struct compression *c = compression_refresh(s);

	if (!c->setting.on || item->value.len < COMPRESS_MIN ||
	    item->value.len > COMPRESS_MAX || !item_may_compress(item))
		return;
	c->offered_bytes += item->value.len;
	(void)item_compress(&c->compressor,
			    dictionary_find(&c->dictionaries, c->setting.id),
			    item);
	c->stored_bytes += item->value.len;
}

static struct slice encode_setting(const struct compression_setting *s,
				   char room[COMPRESSION_SETTING_BYTES])
{
	memset(room, 0, COMPRESSION_SETTING_BYTES);
	room[0] = (char)s->on;
	put_le32(room + 1, s->id);
	put_le64(room + 5, s->since);
	return slice_of(room, COMPRESSION_SETTING_BYTES);
}

int compression_set(struct store *s, bool on, struct slice dictionary,
		    bool converts)
{
	const struct compression_setting setting = {
		.on = on,
		.id = dictionary.len != 0 ? dictionary_id(dictionary) : 0,
		.since = converts ? s->commit.version + 1
			 : on	  ? compression_refresh(s)->setting.since
				  : 0,
	};
	char keys[4][DICTIONARY_KEY_BYTES], value[COMPRESSION_SETTING_BYTES];
	struct change changes[4];
	size_t n = 0;

	for (unsigned copy = 0; copy < 2; copy++) {
		changes[n++] = (struct change){
			.key = dictionary_key(keys[copy], copy, 0),
			.value = encode_setting(&setting, value)};
		if (dictionary.len != 0)
			changes[n++] = (struct change){
				.key = dictionary_key(keys[2 + copy], copy,
						      setting.id),
				.value = dictionary};
	}
	return store_append(s, changes, n);
}

bool compression_is_settled(struct store *s)
{
	const struct compression *c = compression_refresh(s);

	return c->is_current && c->setting.version <= commit_version_settled(s);
}

bool segment_needs_converting(struct store *s, const struct segment *seg)
{
	const struct compression_setting *setting = &s->compression.setting;

	if (!compression_is_settled(s) || setting->version == 0 ||
	    store_is_partial(s) || seg->tail == SEGMENT_RECORDS_AT)
		return false;
	if (setting->on)
		return seg->header.base_version < setting->since;
	return segment_dictionaries(s, seg) != 0 && !s->space.tight &&
	       !seg->resists && seg->tail < GROWN_MAX;
}

uint64_t compression_signature(struct store *s)
{
	const struct compression *c = compression_refresh(s);

	if (!c->has_keys || !compression_is_settled(s))
		return 0;
	return segment_seed(2 * c->setting.version + c->has_proposal,
			    dictionaries_bits(&c->dictionaries));
}

/* Appends the item of a key_is_dictionary() from memory, if it is known. */
static void append_key(const struct compression *c, struct slice key,
		       struct buf *out)
{
	uint32_t id = dictionary_key_id(key);
	const struct dictionary *d = dictionary_find(&c->dictionaries, id);
	char setting[COMPRESSION_SETTING_BYTES];
	struct stored_item item = {.key = key};

	if (d != NULL) {
		item.value = slice_of(d->bytes, d->len);
		item.version = d->version;
	} else if (id == 0 && c->setting.version != 0) {
		item.value = encode_setting(&c->setting, setting);
		item.version = c->setting.version;
	}
	if (item.value.len != 0)
		item_append(out, &item);
}

int compression_copy(const struct compression *c, struct buf *out)
{
	struct stored_item proposal = {.value = buf_slice(&c->proposal)};
	char key[DICTIONARY_KEY_BYTES];

	if (c->setting.version == 0)
		return KV_EDAMAGED;
	if (c->setting.on || c->dictionaries.used != 0)
		append_key(c, dictionary_key(key, 0, 0), out);
	/* Not in the order of the slots, which differs after reopening. */
	for (unsigned bit = 0; bit < DICTIONARY_SLOTS; bit++)
		for (unsigned i = 0; i < DICTIONARY_SLOTS; i++) {
			const struct dictionary *d = c->dictionaries.slots[i];

			if (d != NULL && dictionary_bit(d->id) >> bit == 1)
				append_key(c, dictionary_key(key, 0, d->id),
					   out);
		}
	if (c->setting.on && proposal.value.len != 0) {
		proposal.key =
			dictionary_key(key, 0, dictionary_id(proposal.value));
		item_append(out, &proposal);
	}
	return 0;
}

static void write_due(struct store *s)
{
	const struct copy_state *copy = &s->work.copies[COPY_ZSTD];
	struct compression *c = compression_refresh(s);
	bool wanted = s->options.compress == STORE_COMPRESS_ON;
	struct slice proposal = buf_slice(&c->proposal);
	/* Values that have no dictionary yet gain most from the first. */
	bool converts = c->setting.id == 0 || c->proposal_converts;

	if (s->options.compress != STORE_COMPRESS_KEEP &&
	    c->setting.on != wanted) {
		(void)compression_set(s, wanted, slice_str(""), false);
		return;
	}
	/* No value may depend on a dictionary that only one file has. */
	if (!c->has_proposal || copy->failed ||
	    copy->signature != compression_signature(s))
		return;
	/* Compaction never takes the active segment. */
	if (converts && s->segs.active != NULL && !s->space.tight)
		segment_set_full(s->segs.active);
	if (c->setting.on && compression_set(s, true, proposal, converts) != 0)
		return;
	c->has_proposal = false;
	buf_release(&c->proposal);
}

/* Puts a damaged copy back from memory. True: it did. */
static bool heal_key(struct store *s, struct slice key)
{
	struct buf bytes = {0};
	bool healed;

	append_key(&s->compression, key, &bytes);
	healed = bytes.len != 0 && store_heal(s, buf_slice(&bytes)) == 0;
	buf_release(&bytes);
	return healed;
}

static void heal_copies(struct store *s)
{
	for (size_t i = 0; i < s->health.ndamaged; i++) {
		struct slice key = store_damaged_key(s, i);

		if (key_is_dictionary(key) && heal_key(s, key)) {
			(void)store_sync_healed(s);
			return;
		}
	}
}

/* Its segments are rewritten, because it has fragments of deleted values. */
static void drop(struct store *s, uint32_t id)
{
	char room[DICTIONARY_KEY_BYTES];
	location at;

	for (unsigned copy = 0; copy < 2; copy++) {
		if (!index_delete(s->keys.system,
				  dictionary_key(room, copy, id), &at))
			continue;
		store_account(s, at, false);
		store_segment(s, at)->outdated = true;
	}
	s->compression.is_current = false;
	s->work.tidy.was_written = true;
}

/* A snapshot for another node, or a compaction, may still need any. */
static void drop_unused(struct store *s)
{
	const struct compression *c = &s->compression;
	uint64_t unused = dictionaries_bits(&c->dictionaries) &
			  ~dictionary_bit(c->setting.id);

	if (unused == 0 || c->setting.version == 0 ||
	    s->work.compaction != NULL || !LIST_EMPTY(&s->history.views) ||
	    store_is_in_steps(s) || !compression_is_settled(s))
		return;
	SEGMENTS_FOREACH (seg, &s->segs)
		unused &= ~segment_dictionaries(s, seg);
	for (unsigned i = 0; i < DICTIONARY_SLOTS && unused != 0; i++)
		if (c->dictionaries.slots[i] != NULL &&
		    unused & dictionary_bit(c->dictionaries.slots[i]->id))
			drop(s, c->dictionaries.slots[i]->id);
}

void compression_step(struct store *s)
{
	if (!s->duties.writes || s->health.failed != 0 || store_is_partial(s) ||
	    !compression_refresh(s)->is_current)
		return;
	if (!store_is_flushing(s))
		heal_copies(s);
	drop_unused(s);
	if (collect_may_write(s) && !store_is_in_steps(s))
		write_due(s);
}

void compression_release(struct compression *c)
{
	dictionaries_keep(&c->dictionaries, 0);
	compressor_release(&c->compressor);
	decompressor_release(&c->decompressor);
	buf_release(&c->proposal);
}
