/*
 * merge.c - see merge.h.
 *
 * Documents keep their order, so a term's occurrences are those of the inputs,
 * one after another, renumbered.
 */
#include "search/index/merge.h"

#include <stdlib.h>

/* Work in one step, in occurrences; a term counts as TERM_WORK of them. */
#define STEP_WORK (4u << 20)
#define TERM_WORK 16u

#define DROPPED UINT32_MAX

struct input {
	struct part *part;
	uint32_t *numbers; /* the new one of each document, or DROPPED */
	struct term_cursor terms;
	uint64_t key; /* term_key() of that term */
};

struct part_merge {
	struct writer writer;
	const struct log_view *view; /* NULL: the documents are written */
	struct input inputs[MERGE_INPUTS];
	unsigned n;

	/* The next documents to copy. */
	unsigned input;
	uint32_t chunk, extent;

	/* Occurrences of the current term in that chunk of the output. */
	struct buf pending;
	uint32_t pending_chunk;
	struct buf decoded;
	uint64_t work;
};

int part_merge_new(struct part_merge **out, const struct part_setup *setup,
		   struct part *const *inputs, unsigned n,
		   const struct log_view *view)
{
	struct part_merge *m = calloc(1, sizeof(*m));

	if (m == NULL)
		return no_memory();
	writer_init(&m->writer, setup);
	m->view = view;
	m->n = n;
	for (unsigned i = 0; i < n; i++) {
		m->inputs[i].part = inputs[i];
		m->writer.flags |= inputs[i]->flags;
		/* Damage since its first use must not get a new checksum. */
		part_distrust(inputs[i]);
	}
	*out = m;
	return 0;
}

int part_merge_to_file(struct part_merge *m)
{
	const struct part_setup *setup = m->writer.setup;
	uint64_t size = 0;
	int r;

	for (unsigned i = 0; i < m->n; i++)
		size += m->inputs[i].part->size;
	r = output_to_file(&m->writer.output, &setup->home, setup->ids, size);
	if (r != 0)
		output_release(&m->writer.output);
	return r;
}

bool part_merge_needs_view(const struct part_merge *m)
{
	return m->view != NULL;
}

void part_merge_free(struct part_merge *m)
{
	if (m == NULL)
		return;
	for (unsigned i = 0; i < m->n; i++)
		free(m->inputs[i].numbers);
	writer_release(&m->writer);
	buf_release(&m->pending);
	buf_release(&m->decoded);
	free(m);
}

/* ---- documents ---- */

/* Copies the extents that begin at or before that document. */
static void copy_extents(struct part_merge *m, const struct part *p,
			 uint32_t doc)
{
	const struct hole *holes = (const void *)p->holes.data;

	for (; m->extent < p->nextents && p->extents[m->extent].first <= doc;
	     m->extent++) {
		struct extent x = p->extents[m->extent];
		const struct view_segment *vs = extent_segment(m->view, &x);

		if (vs == NULL)
			continue;
		if (p->id == 0 && x.record != 0)
			x.checksum = get_le64(vs->base + x.record);
		writer_extent(&m->writer, &x);
		for (size_t i = 0; i < p->holes.len / sizeof(*holes); i++)
			if (holes[i].extent == m->extent)
				writer_hole(&m->writer, holes[i].from,
					    holes[i].to);
	}
}

/* Returns its new number. Attachments are made from the log again, so a
 * document that needs one and cannot be read becomes a hole. */
static uint32_t copy_doc(struct part_merge *m, const struct doc *doc,
			 const struct view_segment *vs)
{
	bool embeds = m->writer.setup->attached_with.len != 0;
	uint64_t offset = 8ull * doc->at;
	struct stored_item item;

	if (live_is_over(vs, offset, (doc->flags & DOC_EXPIRES) != 0))
		return DROPPED;
	if (!embeds && !(doc->flags & DOC_VECTOR))
		return writer_doc(&m->writer, doc, vs);
	if (!view_item(vs, offset, &item) ||
	    (embeds && view_value(vs, &item) != 0)) {
		writer_hole(&m->writer, offset, offset + 1);
		return DROPPED;
	}
	if (offset < vs->durable)
		segment_read_ahead(vs->seg, offset, item.size);
	return writer_doc(&m->writer, doc, vs);
}

static void copy_chunk(struct part_merge *m, struct input *in)
{
	struct part *p = in->part;
	const struct chunk *chunk = &p->chunks[m->chunk];
	uint32_t *numbers = in->numbers + chunk->before;
	struct live live;
	struct doc doc;

	part_prefetch(p, chunk->columns.at, chunk->columns.size);
	if (!live_open(&live, p, m->chunk, m->view, NULL))
		return;
	for (uint32_t d = 0;
	     d < chunk->docs && columns_doc(&live.columns, d, &doc); d++) {
		const struct view_segment *vs = live_segment(&live, d);

		copy_extents(m, p, m->chunk << 16 | d);
		numbers[d] = copy_doc(m, &doc, vs);
		m->work += TERM_WORK + doc_weight(&doc) / 2;
	}
}

static void note_key(struct input *in)
{
	const struct term_cursor *c = &in->terms;

	if (!c->valid)
		return;
	in->key = be64toh(htole64(get_le64(c->room)));
	if (c->text.len < 8)
		in->key &= ~(UINT64_MAX >> 8 * c->text.len);
}

static void begin_terms(struct part_merge *m)
{
	writer_end_docs(&m->writer);
	m->view = NULL;
	for (unsigned i = 0; i < m->n; i++) {
		terms_seek(&m->inputs[i].terms, m->inputs[i].part,
			   slice_of("", 0));
		note_key(&m->inputs[i]);
	}
}

static int copy_docs(struct part_merge *m)
{
	struct input *in = &m->inputs[m->input];

	if (in->numbers == NULL)
		in->numbers = calloc(in->part->docs + 1, sizeof(*in->numbers));
	if (in->numbers == NULL)
		return no_memory();
	if (m->chunk < in->part->nchunks) {
		copy_chunk(m, in);
		m->chunk++;
		return part_is_damaged(in->part) ? KV_EDAMAGED : 0;
	}
	copy_extents(m, in->part, UINT32_MAX);
	m->chunk = m->extent = 0;
	if (++m->input == m->n)
		begin_terms(m);
	return 0;
}

/* ---- terms ---- */

static void flush_pending(struct part_merge *m)
{
	writer_occurrences(&m->writer, m->pending_chunk,
			   (const void *)m->pending.data,
			   (uint32_t)(m->pending.len / sizeof(uint32_t)));
	m->pending.len = 0;
}

static int copy_container(struct part_merge *m, const struct input *in,
			  struct postings *p)
{
	const uint32_t *numbers =
		in->numbers + in->part->chunks[p->chunk].before;
	size_t size = (size_t)p->occurrences * sizeof(uint32_t);
	uint32_t *list = (void *)buf_reserve(&m->decoded, size), n;

	if (list == NULL || buf_reserve(&m->pending, size) == NULL)
		return no_memory();
	n = postings_occurrences(p, list);
	for (uint32_t i = 0; i < n; i++) {
		uint32_t doc = numbers[list[i] >> 16];
		uint32_t occurrence = doc << 16 | (list[i] & 0xffff);

		if (doc == DROPPED)
			continue;
		if (doc >> 16 != m->pending_chunk) {
			flush_pending(m);
			m->pending_chunk = doc >> 16;
		}
		memcpy(m->pending.data + m->pending.len, &occurrence,
		       sizeof(occurrence));
		m->pending.len += sizeof(occurrence);
	}
	m->work += n;
	return 0;
}

static int compare_inputs(const struct input *a, const struct input *b)
{
	if (a->key != b->key)
		return a->key < b->key ? -1 : 1;
	return slice_cmp(a->terms.text, b->terms.text);
}

/* The inputs that have the lowest term, in their order. */
static unsigned find_lowest(struct part_merge *m, struct input **lowest)
{
	unsigned n = 0;

	for (struct input *in = m->inputs; in < m->inputs + m->n; in++) {
		int order;

		if (!in->terms.valid)
			continue;
		order = n != 0 ? compare_inputs(in, lowest[0]) : 0;
		if (order < 0)
			n = 0;
		if (order <= 0)
			lowest[n++] = in;
	}
	return n;
}

static int copy_term(struct part_merge *m, struct input *const *lowest,
		     unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		struct term term = lowest[i]->terms.term;
		struct postings p;

		if (term.size > 16 * PART_BLOCK)
			part_prefetch(lowest[i]->part, term.at, term.size);
		for (postings_open(&p, lowest[i]->part, term);
		     p.chunk != POSTINGS_END; postings_next(&p))
			if (copy_container(m, lowest[i], &p) != 0)
				return KV_ENOMEM;
	}
	flush_pending(m);
	writer_term(&m->writer, lowest[0]->terms.text);
	for (unsigned i = 0; i < n; i++) {
		terms_next(&lowest[i]->terms);
		note_key(lowest[i]);
		m->work += TERM_WORK;
	}
	return 0;
}

int part_merge_step(struct part_merge *m, struct part **out)
{
	struct input *lowest[MERGE_INPUTS];
	uint64_t order = UINT64_MAX;
	unsigned n = 1;
	int r = 0;

	*out = NULL;
	for (m->work = 0; m->work < STEP_WORK && n != 0 && r == 0;) {
		if (m->view != NULL)
			r = copy_docs(m);
		else if ((n = find_lowest(m, lowest)) != 0)
			r = copy_term(m, lowest, n);
		if (r == 0)
			r = m->writer.result;
	}
	for (unsigned i = 0; i < m->n; i++) {
		if (part_is_damaged(m->inputs[i].part))
			return err_set(KV_EDAMAGED,
				       "the search index is damaged");
		if (m->inputs[i].part->order < order)
			order = m->inputs[i].part->order;
	}
	return r != 0 || n != 0 ? r : writer_finish(&m->writer, order, out);
}
