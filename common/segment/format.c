/*
 * format.c - see format.h. Checksums are XXH3 (64 bits) of xxHash: at memory
 * speed, and strong enough that a torn record passes once in 2^64.
 */
#include "segment/format.h"

#include "kv.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

static const char header_magic[8] = "kvlog\r\n";
static const char seal_magic[8] = "kvseal\n";
static const char open_magic[8] = "kvopen\n";

#define HEADER_SUMMED 80u
#define SEAL_SUMMED 48u

void segment_header_encode(char *block, const struct segment_header *h)
{
	memset(block, 0, SEGMENT_BLOCK);
	memcpy(block, header_magic, sizeof(header_magic));
	put_le32(block + 8, h->format != 0 ? h->format : FORMAT_DEFAULT);
	put_le32(block + 12, h->compacted ? 1 : 0);
	put_le64(block + 16, h->store_id);
	put_le64(block + 24, h->number);
	put_le64(block + 32, h->size);
	put_le64(block + 40, h->base_version);
	put_le64(block + 48, h->prev_number);
	put_le64(block + 56, h->prev_end);
	put_le64(block + 64, h->started_ms);
	put_le64(block + 72, h->compacted ? h->committed : h->base_term);
	put_le64(block + HEADER_SUMMED, XXH3_64bits(block, HEADER_SUMMED));
}

bool segment_header_decode(const char *block, struct segment_header *h,
			   uint32_t *format_version)
{
	*format_version = 0;
	if (memcmp(block, header_magic, sizeof(header_magic)) != 0 ||
	    get_le64(block + HEADER_SUMMED) !=
		    XXH3_64bits(block, HEADER_SUMMED))
		return false;
	*format_version = h->format = get_le32(block + 8);
	h->compacted = get_le32(block + 12) & 1;
	h->store_id = get_le64(block + 16);
	h->number = get_le64(block + 24);
	h->size = get_le64(block + 32);
	h->base_version = get_le64(block + 40);
	h->prev_number = get_le64(block + 48);
	h->prev_end = get_le64(block + 56);
	h->started_ms = get_le64(block + 64);
	h->base_term = h->compacted ? 0 : get_le64(block + 72);
	h->committed = h->compacted ? get_le64(block + 72) : 0;
	return h->format >= FORMAT_2 && h->format <= FORMAT_VERSION;
}

void segment_seal_encode(char *block, const struct segment_seal *s,
			 uint64_t seed)
{
	memset(block, 0, SEGMENT_BLOCK);
	memcpy(block, s->open ? open_magic : seal_magic, sizeof(seal_magic));
	put_le64(block + 8, s->end);
	put_le64(block + 16, s->records);
	put_le64(block + 24, s->sealed_ms);
	put_le64(block + 32, s->next);
	put_le64(block + 40, s->next_manifest);
	put_le64(block + SEAL_SUMMED,
		 XXH3_64bits_withSeed(block, SEAL_SUMMED, seed));
}

bool segment_seal_decode(const char *block, struct segment_seal *s,
			 uint64_t seed)
{
	s->open = memcmp(block, open_magic, sizeof(open_magic)) == 0;
	if ((!s->open && memcmp(block, seal_magic, sizeof(seal_magic)) != 0) ||
	    get_le64(block + SEAL_SUMMED) !=
		    XXH3_64bits_withSeed(block, SEAL_SUMMED, seed))
		return false;
	s->end = get_le64(block + 8);
	s->records = get_le64(block + 16);
	s->sealed_ms = get_le64(block + 24);
	s->next = get_le64(block + 32);
	s->next_manifest = get_le64(block + 40);
	return true;
}

uint64_t segment_seed(uint64_t store_id, uint64_t number)
{
	char bytes[16];

	put_le64(bytes, store_id);
	put_le64(bytes + 8, number);
	return XXH3_64bits(bytes, sizeof(bytes));
}

/* ---- records ---- */

void record_encode(char *at, const struct record *r, uint64_t digest)
{
	put_le64(at, digest);
	put_le32(at + 12, r->length);
	put_le64(at + 16, r->version);
	put_le64(at + 24, record_stamp(r));
	put_le32(at + 36, r->count);
}

void record_set_term(char *at, uint64_t term)
{
	put_le64(at + 24, term);
}

static uint64_t record_sum(const char *at, uint64_t seed, uint64_t digest)
{
	return XXH3_64bits_withSeed(at + 8, RECORD_HEADER - 8, seed ^ digest);
}

void record_seal(char *at, uint64_t seed, uint64_t synced)
{
	put_le32(at + 8, record_magic(seed));
	put_le32(at + 32, (uint32_t)(synced / RECORD_ALIGN));
	put_le64(at, record_sum(at, seed, get_le64(at)));
}

/* The digest of a record's items; false if they do not fill it. */
static bool digest_items(const char *at, uint64_t *digest)
{
	const char *item = at + RECORD_HEADER;
	uint64_t left = get_le32(at + 12);

	*digest = 0;
	for (uint32_t n = get_le32(at + 36); n > 0; n--) {
		struct stored_item decoded;

		if (!item_decode(item, left, &decoded))
			return false;
		*digest = item_digest(item, *digest);
		item += decoded.size;
		left -= decoded.size;
	}
	return left == 0;
}

void record_unseal(char *at)
{
	uint64_t digest;

	(void)digest_items(at, &digest); /* it was made by record_encode() */
	put_le64(at, digest);
}

bool record_head_sound(const char *head, uint64_t seed, uint64_t digest)
{
	return get_le64(head) == record_sum(head, seed, digest);
}

bool record_decode(const char *at, uint64_t room, uint64_t seed, bool verify,
		   struct record *r)
{
	uint64_t digest;

	if (room < RECORD_HEADER || get_le32(at + 8) != record_magic(seed))
		return false;
	r->length = get_le32(at + 12);
	if (r->length > room - RECORD_HEADER || r->length % RECORD_ALIGN != 0)
		return false;
	if (verify && (!digest_items(at, &digest) ||
		       !record_head_sound(at, seed, digest)))
		return false;
	r->version = get_le64(at + 16);
	r->term = stamp_term(get_le64(at + 24));
	r->time = stamp_time(get_le64(at + 24));
	r->synced = (uint64_t)get_le32(at + 32) * RECORD_ALIGN;
	r->count = get_le32(at + 36);
	return true;
}

bool record_values_sound(const char *at)
{
	const char *item = at + RECORD_HEADER;
	uint64_t left = get_le32(at + 12);

	for (uint32_t n = get_le32(at + 36); n > 0; n--) {
		struct stored_item decoded;

		if (!item_decode(item, left, &decoded) ||
		    !item_sound(item, &decoded))
			return false;
		item += decoded.size;
		left -= decoded.size;
	}
	return true;
}

/* ---- items ---- */

#define VECTOR_LENGTH_MAX (KV_VECTOR_MAX * sizeof(float))

/* The flags that add no field to the header. */
#define PLAIN_FLAGS (ITEM_FLAGS & ~(ITEM_TTL | ITEM_TAG | ITEM_VECTOR))

static size_t padded(size_t n)
{
	return (n + RECORD_ALIGN - 1) & ~(size_t)(RECORD_ALIGN - 1);
}

size_t item_size(const struct stored_item *item)
{
	if (item->key.len > KV_KEY_MAX || item->value.len > KV_VALUE_MAX ||
	    item->vector.len > VECTOR_LENGTH_MAX)
		return 0;
	return padded(item_header_size(item->flags) + item->key.len +
		      item_payload(item));
}

static uint64_t item_sum(const char *at, size_t size)
{
	return XXH3_64bits(at + 8, size - 8);
}

size_t item_encode(char *at, const struct stored_item *item)
{
	size_t size = padded(item_header_size(item->flags) + item->key.len +
			     item_payload(item));
	char *p = at + ITEM_HEAD;

	put_le64(at + size - RECORD_ALIGN, 0); /* the padding */
	put_le32(at + 8, (uint32_t)item->value.len);
	put_le32(at + 12, (uint32_t)item->key.len | item->flags << 24);
	put_le64(at + 16, item->version);
	if (item->flags & ITEM_TTL) {
		put_le64(p, item->expires_ms);
		p += 8;
	}
	if (item->flags & ITEM_TAG) {
		put_le64(p, item->tag);
		p += 8;
	}
	if (item->flags & ITEM_VECTOR) {
		put_le32(p, (uint32_t)item->vector.len);
		p += 4;
		memcpy(p + item->key.len + item->value.len, item->vector.data,
		       item->vector.len);
	}
	memcpy(p, item->key.data, item->key.len);
	p += item->key.len;
	if (item->value.len != 0)
		memcpy(p, item->value.data, item->value.len);
	put_le64(at, item_sum(at, size));
	return size;
}

/* Completes an item that was decoded as if it had no vector. */
__attribute__((noinline)) static bool decode_vector(const char *at,
						    uint64_t room,
						    struct stored_item *item)
{
	const char *vector = item->value.data + item->value.len;
	size_t len = get_le32(item->key.data - 4);
	size_t size = padded((size_t)(vector - at) + len);

	if (len == 0 || len > VECTOR_LENGTH_MAX || len % sizeof(float) != 0 ||
	    size > room)
		return false;
	item->vector = slice_of(vector, len);
	item->size = (uint32_t)size;
	return true;
}

/* The fields that every item has. Its header has `head` bytes. */
static inline bool decode_plain(const char *at, uint64_t room, size_t head,
				struct stored_item *item)
{
	uint32_t vlen = get_le32(at + 8), klen = get_le32(at + 12) & 0xffffff;
	size_t size = padded(head + klen + vlen);

	if (klen == 0 || klen > KV_KEY_MAX || vlen > KV_VALUE_MAX ||
	    size > room)
		return false;
	item->version = get_le64(at + 16);
	item->expires_ms = item->tag = 0;
	item->key = slice_of(at + head, klen);
	item->value = slice_of(at + head + klen, vlen);
	item->vector = slice_of(NULL, 0);
	item->size = (uint32_t)size;
	return true;
}

bool item_decode(const char *at, uint64_t room, struct stored_item *item)
{
	unsigned flags;

	if (room < ITEM_HEAD)
		return false;
	item->flags = flags = get_le32(at + 12) >> 24;
	if ((flags & ~(unsigned)PLAIN_FLAGS) == 0)
		return decode_plain(at, room, ITEM_HEAD, item);
	if ((flags & ~(unsigned)ITEM_FLAGS) != 0 ||
	    !decode_plain(at, room, item_header_size(flags), item))
		return false;
	if (flags & ITEM_TTL)
		item->expires_ms = get_le64(at + 24);
	if (flags & ITEM_TAG)
		item->tag = get_le64(at + (flags & ITEM_TTL ? 32 : 24));
	return !(flags & ITEM_VECTOR) || decode_vector(at, room, item);
}

bool item_sound(const char *at, const struct stored_item *item)
{
	return get_le64(at) == item_sum(at, item->size);
}

__attribute__((flatten)) bool item_decode_sound(const char *at, uint64_t room,
						struct stored_item *item)
{
	return item_decode(at, room, item) && item_sound(at, item);
}

uint64_t item_digest(const char *at, uint64_t before)
{
	uint32_t klen = get_le32(at + 12);

	return XXH3_64bits_withSeed(
		at, item_header_size(klen >> 24) + (klen & 0xffffff), before);
}
