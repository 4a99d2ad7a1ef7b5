/*
 * terms.c - see terms.h.
 */
#include "search/index/terms.h"

/* A cursor that has passed this many bytes reads as many ahead. */
#define READ_AHEAD (256u << 10)

static uint32_t block_count(const struct part *p)
{
	return p->blocks.size / TERM_INDEX_ENTRY;
}

/* NULL: it is damaged. */
static const char *index_entry(struct part *p, uint32_t block)
{
	uint64_t at = p->blocks.at + (uint64_t)block * TERM_INDEX_ENTRY;

	return part_need(p, at, TERM_INDEX_ENTRY) ? p->bytes + at : NULL;
}

static bool enter_block(struct term_cursor *c)
{
	struct part *p = c->part;
	const char *entry =
		c->block < block_count(p) ? index_entry(p, c->block++) : NULL;
	uint32_t at, size;

	if (entry == NULL)
		return false;
	at = get_le32(entry + 8);
	if (c->prefetched == 0) {
		c->prefetched = at + (uint64_t)READ_AHEAD / 8;
	} else if (at > c->prefetched) {
		part_prefetch(p, at, 2ull * READ_AHEAD);
		c->prefetched = at + (uint64_t)READ_AHEAD;
	}
	if (!part_need(p, at, 2))
		return false;
	c->at = p->bytes + at;
	size = varint_take32(&c->at);
	c->postings = at - varint_take32(&c->at);
	if (!part_need(p, at, (uint64_t)(c->at - p->bytes - at) + size))
		return false;
	c->end = c->at + size;
	c->text.len = 0;
	return true;
}

static bool read_entry(struct term_cursor *c)
{
	const char *at = c->at;
	uint32_t shared = (unsigned char)*at >> 4, suffix = *at & 15;

	if (*at++ == 0) {
		shared = (unsigned char)*at++;
		suffix = (unsigned char)*at++;
	}
	if (shared > c->text.len || shared + suffix > WORD_MAX)
		return part_fail(c->part);
	if (suffix <= 16)
		memcpy(c->room + shared, at, 16);
	else
		memcpy(c->room + shared, at, suffix);
	at += suffix;
	c->shared = shared;
	c->text = slice_of(c->room, shared + suffix);
	c->term.docs = varint_take32(&at);
	if (c->term.docs == 0) {
		c->term = (struct term){.docs = 1, .doc = varint_take32(&at)};
		c->term.position = varint_take32(&at);
	} else {
		c->term.size = varint_take32(&at);
		c->term.at = c->postings;
		c->postings += c->term.size;
	}
	c->at = at;
	return at <= c->end || part_fail(c->part);
}

void terms_next(struct term_cursor *c)
{
	c->valid = (c->at < c->end || enter_block(c)) && read_entry(c);
}

void terms_seek_block(struct term_cursor *c, struct part *p, uint32_t block)
{
	c->part = p;
	c->block = block;
	c->at = c->end = p->bytes;
	c->prefetched = c->shared = 0;
	terms_next(c);
}

static bool begins_after(struct term_cursor *c, struct part *p, uint32_t block,
			 struct slice text, uint64_t key)
{
	const char *entry = index_entry(p, block);

	if (entry == NULL || get_le64(entry) != key)
		return entry == NULL || get_le64(entry) > key;
	terms_seek_block(c, p, block);
	return !c->valid || slice_cmp(c->text, text) > 0;
}

/* Keeps how many bytes of the text the cursor's term has, so that most terms
 * are passed without a comparison. */
static void skip_lower(struct term_cursor *c, struct slice text)
{
	size_t same = 0;

	for (; c->valid; terms_next(c)) {
		if (c->shared > same)
			continue;
		same = c->shared;
		while (same < c->text.len && same < text.len &&
		       c->room[same] == text.data[same])
			same++;
		if (same == text.len ||
		    (same < c->text.len &&
		     (unsigned char)c->room[same] >
			     (unsigned char)text.data[same]))
			return;
	}
}

void terms_seek(struct term_cursor *c, struct part *p, struct slice text)
{
	uint32_t from = 0, to = block_count(p);
	uint64_t key = term_key(text);

	while (to - from > 1) {
		uint32_t middle = from + (to - from) / 2;

		if (begins_after(c, p, middle, text, key))
			to = middle;
		else
			from = middle;
	}
	terms_seek_block(c, p, from);
	skip_lower(c, text);
}

struct term terms_find(struct part *p, struct slice text)
{
	struct term_cursor c;

	terms_seek(&c, p, text);
	return c.valid && slice_eq(c.text, text) ? c.term : (struct term){0};
}
