/*
 * writer.c - see writer.h. part.c and terms.c read what this writes.
 */
#include "search/index/writer.h"

#include <stdcountof.h>
#include <sys/param.h>

enum { LENGTHS, AT, WORDS, SCALES, FLAGS, KEY_ENDS, KEYS };

/* Closer holes are joined, which bounds their memory. */
#define HOLE_DISTANCE (16u << 10)

#define COUNT(buf, type) ((uint32_t)((buf).len / sizeof(type)))
#define ITEMS(buf, type) ((type *)(void *)(buf).data)

void writer_init(struct writer *w, const struct part_setup *setup)
{
	*w = (struct writer){.setup = setup};
}

static void release_columns(struct writer *w)
{
	for (int i = 0; i < WRITER_COLUMNS; i++)
		buf_release(&w->columns[i]);
	buf_release(&w->attached);
}

void writer_release(struct writer *w)
{
	output_release(&w->output);
	release_columns(w);
	buf_release(&w->extents);
	buf_release(&w->chunks);
	buf_release(&w->holes);
	buf_release(&w->block);
	buf_release(&w->index);
	buf_release(&w->scratch);
}

static void check(struct writer *w, const struct buf *b)
{
	if (w->result == 0 && buf_failed(b))
		w->result = no_memory();
}

static void drain(struct writer *w)
{
	if (w->result == 0)
		w->result = output_drain(&w->output);
	if (w->result == 0 && output_offset(&w->output) > INT32_MAX)
		w->result = err_set(KV_ETOOBIG,
				    "a file of the search index is too large");
}

static uint32_t offset(const struct writer *w)
{
	return (uint32_t)output_offset(&w->output);
}

static void append_32(struct buf *b, uint32_t n)
{
	char bytes[4];

	put_le32(bytes, n);
	buf_append(b, bytes, sizeof(bytes));
}

static void append_64(struct buf *b, uint64_t n)
{
	char bytes[8];

	put_le64(bytes, n);
	buf_append(b, bytes, sizeof(bytes));
}

/* ---- documents ---- */

static uint32_t next_doc(const struct writer *w)
{
	return COUNT(w->chunks, struct chunk) << 16 | w->docs;
}

static struct extent *last_extent(const struct writer *w)
{
	uint32_t n = COUNT(w->extents, struct extent);

	return n != 0 ? &ITEMS(w->extents, struct extent)[n - 1] : NULL;
}

void writer_extent(struct writer *w, const struct extent *x)
{
	struct extent *last = last_extent(w), added = *x;

	if (last != NULL && last->number == x->number && last->to == x->from &&
	    last->damaged == x->damaged) {
		last->to = x->to;
		last->record = x->record;
		last->checksum = x->checksum;
		last->left_out += x->left_out;
		return;
	}
	added.first = next_doc(w);
	added.words = 0;
	buf_append(&w->extents, &added, sizeof(added));
	check(w, &w->extents);
}

void writer_hole(struct writer *w, uint64_t from, uint64_t to)
{
	struct hole added = {COUNT(w->extents, struct extent) - 1, from, to};
	uint32_t n = COUNT(w->holes, struct hole);
	struct hole *last =
		n != 0 ? &ITEMS(w->holes, struct hole)[n - 1] : NULL;

	if (w->result != 0)
		return;
	last_extent(w)->damaged = true;
	if (last != NULL && last->extent == added.extent &&
	    last->from <= from && from <= last->to + HOLE_DISTANCE)
		last->to = MAX(last->to, to);
	else
		buf_append(&w->holes, &added, sizeof(added));
	check(w, &w->holes);
}

static struct region attach(struct writer *w, enum attachment kind)
{
	static const char zeros[8];
	struct region r;

	buf_append(&w->output.bytes, zeros, -offset(w) % 8);
	r.at = offset(w);
	if (w->result == 0 && w->setup->attach != NULL &&
	    (w->flags & INDEX_WORDS) == 0) /* filters need none */
		w->result = w->setup->attach(
			w->setup, kind, ITEMS(w->attached, struct attached_doc),
			w->docs, &w->output.bytes);
	r.size = offset(w) - r.at;
	drain(w);
	return r;
}

static void end_chunk(struct writer *w)
{
	static const char zeros[64];
	struct chunk c = {.docs = w->docs, .columns.at = offset(w)};

	buf_append(&w->columns[LENGTHS], zeros,
		   columns_padded(w->docs) - w->docs);
	for (int i = 0; i < WRITER_COLUMNS; i++) {
		check(w, &w->columns[i]);
		buf_append_slice(&w->output.bytes, buf_slice(&w->columns[i]));
		buf_clear(&w->columns[i]);
	}
	c.columns.size = offset(w) - c.columns.at;
	check(w, &w->attached);
	for (int i = 0; i < ATTACHMENTS; i++)
		c.attached[i] = attach(w, (enum attachment)i);
	buf_clear(&w->attached);
	buf_append(&w->chunks, &c, sizeof(c));
	check(w, &w->chunks);
	w->docs = 0;
	w->weight = 0;
}

uint32_t writer_doc(struct writer *w, const struct doc *d,
		    const struct view_segment *segment)
{
	struct attached_doc attached = {segment, d->at, d->flags};
	uint32_t number = next_doc(w);

	if (w->result != 0)
		return number;
	buf_append_char(&w->columns[LENGTHS], (char)MIN(d->words, UINT8_MAX));
	append_32(&w->columns[AT], d->at);
	append_32(&w->columns[WORDS], d->words);
	append_32(&w->columns[SCALES], float_bits(d->scale));
	buf_append_char(&w->columns[FLAGS], (char)d->flags);
	buf_append_slice(&w->columns[KEYS], d->key);
	append_32(&w->columns[KEY_ENDS], (uint32_t)w->columns[KEYS].len);
	buf_append(&w->attached, &attached, sizeof(attached));
	last_extent(w)->words += d->words;
	w->weight += doc_weight(d);
	if (chunk_is_full(++w->docs, w->weight))
		end_chunk(w);
	return number;
}

void writer_end_docs(struct writer *w)
{
	if (w->docs != 0 && w->result == 0)
		end_chunk(w);
	release_columns(w);
	w->block_postings = offset(w);
}

/* ---- terms ---- */

static void put_container(struct writer *w, uint32_t chunk,
			  const uint32_t *list, uint32_t n)
{
	uint32_t before = offset(w);

	w->term.docs += postings_encode(
		&w->output.bytes, &w->scratch, chunk,
		ITEMS(w->chunks, struct chunk)[chunk].docs, list, n);
	w->term.size += offset(w) - before;
	check(w, &w->scratch);
	drain(w);
}

/* A first single occurrence is held back, as it may be the only one. */
void writer_occurrences(struct writer *w, uint32_t chunk, const uint32_t *list,
			uint32_t n)
{
	struct term *t = &w->term;

	if (n == 0 || w->result != 0)
		return;
	if (t->docs == 0 && n == 1) {
		*t = (struct term){.docs = 1,
				   .doc = chunk << 16 | list[0] >> 16,
				   .position = list[0] & 0xffff};
		return;
	}
	if (t->docs == 1 && t->size == 0) {
		uint32_t held = t->doc << 16 | t->position;

		t->docs = 0;
		put_container(w, t->doc >> 16, &held, 1);
	}
	put_container(w, chunk, list, n);
}

static void end_block(struct writer *w)
{
	uint32_t at = offset(w);

	append_64(&w->index, w->block_key);
	append_32(&w->index, at);
	varint_append(&w->output.bytes, (uint32_t)w->block.len);
	varint_append(&w->output.bytes, (uint32_t)(at - w->block_postings));
	buf_append_slice(&w->output.bytes, buf_slice(&w->block));
	buf_clear(&w->block);
	drain(w);
	w->block_postings = offset(w);
	w->block_terms = 0;
	w->last_len = 0;
}

static char *put_entry(const struct writer *w, char *to, struct slice text)
{
	size_t shared = 0, suffix;

	while (shared < w->last_len && shared < text.len &&
	       w->last[shared] == text.data[shared])
		shared++;
	suffix = text.len - shared;
	if (shared < 16 && suffix < 16 && suffix != 0) {
		*to++ = (char)(shared << 4 | suffix);
	} else {
		*to++ = 0;
		*to++ = (char)shared;
		*to++ = (char)suffix;
	}
	to = mempcpy(to, text.data + shared, suffix);
	if (w->term.size != 0)
		return varint_put(varint_put(to, w->term.docs), w->term.size);
	*to++ = 0;
	return varint_put(varint_put(to, w->term.doc), w->term.position);
}

void writer_term(struct writer *w, struct slice text)
{
	char *to = buf_reserve(&w->block, 4 + WORD_MAX + 2 * VARINT_MAX);

	check(w, &w->block);
	if (w->term.docs == 0 || w->result != 0)
		return;
	if (w->block_terms == 0)
		w->block_key = term_key(text);
	buf_advance(&w->block, (size_t)(put_entry(w, to, text) - to));
	memcpy(w->last, text.data, text.len);
	w->last_len = text.len;
	w->term = (struct term){0};
	w->terms++;
	if (++w->block_terms == TERMS_PER_BLOCK)
		end_block(w);
}

/* ---- the directory ---- */

static void append_region(struct buf *b, struct region r)
{
	append_64(b, r.at);
	append_64(b, r.size);
}

static void append_text(struct buf *b, struct slice text)
{
	append_64(b, text.len);
	buf_append_slice(b, text);
}

static void append_extent(struct buf *b, const struct extent *x)
{
	const uint64_t numbers[] = {x->number,	 x->from,     x->to,
				    x->record,	 x->checksum, x->words,
				    x->left_out, x->first,    x->damaged};

	for (size_t i = 0; i < countof(numbers); i++)
		append_64(b, numbers[i]);
}

static void append_directory(struct buf *b, const struct writer *w,
			     uint64_t order, struct region blocks)
{
	append_64(b, offset(w));
	append_64(b, order);
	append_64(b, w->setup->home.store_id);
	append_64(b, w->terms);
	append_region(b, blocks);
	append_text(b, w->setup->signature);
	append_text(b, w->setup->attached_with);
	append_64(b, COUNT(w->extents, struct extent));
	append_64(b, COUNT(w->chunks, struct chunk));
	for (uint32_t i = 0; i < COUNT(w->extents, struct extent); i++)
		append_extent(b, &ITEMS(w->extents, struct extent)[i]);
	for (uint32_t i = 0; i < COUNT(w->chunks, struct chunk); i++) {
		const struct chunk *c = &ITEMS(w->chunks, struct chunk)[i];

		append_64(b, c->docs);
		append_region(b, c->columns);
		for (int j = 0; j < ATTACHMENTS; j++)
			append_region(b, c->attached[j]);
	}
	append_64(b, w->flags & UINT32_MAX);
	append_64(b, w->flags >> 32);
}

int writer_finish(struct writer *w, uint64_t order, struct part **out)
{
	struct buf directory = {0};
	struct region blocks;

	if (w->block_terms != 0 && w->result == 0)
		end_block(w);
	blocks = (struct region){offset(w), (uint32_t)w->index.len};
	check(w, &w->index);
	buf_append_slice(&w->output.bytes, buf_slice(&w->index));
	drain(w);
	append_directory(&directory, w, order, blocks);
	check(w, &directory);
	if (w->result == 0)
		w->result = output_finish(&w->output, buf_slice(&directory),
					  w->setup->budget, out);
	buf_release(&directory);
	for (uint32_t i = 0; w->result == 0 && i < (*out)->nextents; i++) {
		(*out)->extents[i].slot =
			ITEMS(w->extents, struct extent)[i].slot;
		(*out)->extents[i].epoch =
			ITEMS(w->extents, struct extent)[i].epoch;
	}
	if (w->result == 0) {
		(*out)->holes = w->holes;
		buf_init(&w->holes);
	}
	return w->result;
}
