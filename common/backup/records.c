/*
 * records.c - see records.h.
 */
#include "backup/records.h"

#include "backup/file/pack.h"
#include "base/err.h"
#include "cli/delays.h"
#include "ops/ops.h"
#include "segment/prefix_tombstone.h"
#include "txn/typed.h"

static int damaged(void)
{
	return err_set(KV_EDAMAGED, "a record of the store is damaged; run "
				    "'kv-serve --check' for details");
}

int records_decoder_add(struct records_decoder *d, struct slice bytes)
{
	struct dictionaries *set = &d->dictionaries;

	if (set->used == UINT64_MAX &&
	    dictionary_find(set, dictionary_id(bytes)) == NULL)
		dictionaries_keep(
			set, ~(UINT64_C(1) << d->oldest++ % DICTIONARY_SLOTS));
	return dictionaries_add(set, bytes);
}

void records_decoder_release(struct records_decoder *d)
{
	dictionaries_keep(&d->dictionaries, 0);
	decompressor_release(&d->decompressor);
}

struct entry records_delay_entry(const struct delay *delay, struct buf *key)
{
	buf_clear(key);
	buf_append_str(key, LOCK_KEY_PREFIX);
	buf_append_slice(key, delay->key);
	return (struct entry){.key = buf_slice(key),
			      .version = delay->version,
			      .expires_ms = delay->due_ms,
			      .flags = ENTRY_TTL};
}

/* A backoff or a hold also has no holder, but not the version of a job. */
static int take_delay(const char *at, const struct stored_item *item,
		      struct entry *out)
{
	struct lock_facts lock;

	if (item->flags & ITEM_TOMBSTONE || !item_sound(at, item))
		return 0;
	lock = lock_read(item->value);
	if (lock.holder.len != 0)
		return 0;
	*out = (struct entry){.key = item->key,
			      .version = item->version,
			      .expires_ms = lock.since_ms + lock.ttl_ms,
			      .flags = ENTRY_TTL};
	return 1;
}

int records_entry(struct records_decoder *d, const char *at,
		  struct stored_item *item, struct entry *out)
{
	struct entry e = {.key = item->key, .version = item->version};

	if (is_prefix_tombstone(item->key)) {
		e.key = tombstone_prefix(item->key);
		e.flags = ENTRY_DELETED | ENTRY_PREFIX;
	} else if (records_is_delay(item->key)) {
		return take_delay(at, item, out);
	} else if (key_is_system(item->key) && !key_is_subkey(item->key)) {
		return 0;
	} else if (item->flags & ITEM_TOMBSTONE) {
		e.flags = ENTRY_DELETED |
			  (item->flags & ITEM_EXPIRED ? ENTRY_EXPIRED : 0);
	} else {
		int r = item_sound(at, item) ? 0 : KV_EDAMAGED;

		if (r == 0 && item->flags & ITEM_COMPRESSED)
			r = item_decompress(&d->decompressor, &d->dictionaries,
					    item, NULL);
		if (r != 0 && r != KV_EDAMAGED)
			return r;
		e.expires_ms = item->expires_ms;
		e.flags = e.expires_ms != 0 ? ENTRY_TTL : 0;
		if (r == 0) {
			e.value = item->value;
			e.vector = item->vector;
			e.flags |= e.vector.len != 0 ? ENTRY_VECTOR : 0;
			e.flags |= item->flags & ITEM_TYPED ? ENTRY_TYPED : 0;
		} else {
			e.flags |= ENTRY_DAMAGED;
		}
	}
	*out = e;
	return 1;
}

/* Takes a header or an item off `in`. 1, 0 if it is incomplete, or KV_E... */
static int take_one(struct record_parser *p, uint64_t seed, struct slice *in)
{
	struct stored_item item;
	struct slice bytes;
	struct entry e;
	int r = 0;

	if (!p->in_record) {
		if (!bytes_take(in, RECORD_HEADER, &bytes))
			return 0;
		memcpy(p->head, bytes.data, RECORD_HEADER);
		if (!record_decode(p->head, UINT64_MAX, seed, false,
				   &p->record))
			return damaged();
		p->items = p->record.count;
		p->bytes = p->record.length;
		p->digest = 0;
	} else {
		size_t room = in->len < p->bytes ? in->len : p->bytes;

		if (!item_decode(in->data, room, &item))
			return room == p->bytes || room > RECORDS_ITEM_MAX
				       ? damaged()
				       : 0;
		p->digest = item_digest(in->data, p->digest);
		r = records_entry(&p->decoder, in->data, &item, &e);
		if (r == 1)
			r = p->on_entry(p->arg, &e);
		*in = slice_of(in->data + item.size, in->len - item.size);
		p->items--;
		p->bytes -= item.size;
	}
	p->in_record = p->items != 0 && p->bytes != 0;
	if (r == 0 && !p->in_record)
		r = p->items == 0 && p->bytes == 0 &&
				    record_head_sound(p->head, seed, p->digest)
			    ? p->on_record(p->arg, &p->record)
			    : damaged();
	return r != 0 ? r : 1;
}

int records_parse(struct record_parser *p, uint64_t seed, struct slice bytes)
{
	bool continues = p->held.len != 0;
	int r = 0;

	if (continues) {
		buf_append_slice(&p->held, bytes);
		bytes = buf_slice(&p->held);
	}
	while (bytes.len != 0 && (r = take_one(p, seed, &bytes)) == 1)
		continue;
	if (!continues)
		buf_append_slice(&p->held, bytes);
	else if (bytes.len != p->held.len)
		buf_consume(&p->held, p->held.len - bytes.len);
	if (buf_failed(&p->held))
		return backup_no_memory();
	buf_trim(&p->held, 1u << 20);
	return r < 0 ? r : 0;
}

void records_reset(struct record_parser *p)
{
	buf_release(&p->held);
	p->in_record = false;
}
