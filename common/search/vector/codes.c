/*
 * codes.c - see codes.h.
 *
 * Any point near the mean serves as well as the mean, so it comes from a sample
 * and the vectors are read in one pass.
 */
#include "search/vector/codes.h"

#include "search/vector/rotation.h"
#include "search/vector/scan.h"

#include <math.h>
#include <stdlib.h>

#define HEADER 8u

/* Its error adds 1 / SAMPLE to the squared norm of a code. */
#define SAMPLE 128u

/* In encoder.dims_of. */
#define NOT_READ 0
#define DONE UINT16_MAX

typedef int32_t lane_bits __attribute__((vector_size(sizeof(lanes))));

struct encoder {
	const struct attached_doc *docs;
	uint32_t ndocs;
	uint16_t *dims_of; /* each document's vector */
	struct buf *out;
	bool damaged; /* a vector could not be read */

	/* The group that is being written. */
	unsigned dims, rotated;
	struct rotation *rotation; /* NULL: too few documents for codes */
	float *mean;
	struct buf members;
	uint32_t n;
};

/* ---- writing ---- */

/* Empty if it is damaged. Notes the dimension. */
static struct slice read_vector(struct encoder *e, uint32_t doc)
{
	const struct attached_doc *d = &e->docs[doc];
	uint64_t offset = 8ull * d->at;
	struct stored_item item;

	if (!view_item(d->segment, offset, &item) || item.vector.len == 0 ||
	    item.vector.len > VECTOR_BYTES_MAX) {
		e->dims_of[doc] = DONE;
		e->damaged = true;
		return slice_of(NULL, 0);
	}
	if (offset < d->segment->durable)
		segment_read_ahead(d->segment->seg, offset, item.size);
	e->dims_of[doc] = (uint16_t)vector_dims(item.vector);
	return item.vector;
}

static bool may_be_member(const struct encoder *e, uint32_t doc)
{
	return e->dims_of[doc] == NOT_READ || e->dims_of[doc] == e->dims;
}

static bool read_member(struct encoder *e, uint32_t doc, struct slice *vector)
{
	if (!may_be_member(e, doc))
		return false;
	*vector = read_vector(e, doc);
	return e->dims_of[doc] == e->dims;
}

/* Of about SAMPLE among the `most` documents that may be members. */
static void write_mean(struct encoder *e, uint32_t most)
{
	uint32_t stride = (most + SAMPLE - 1) / SAMPLE, seen = 0, summed = 0;
	struct slice vectors[LANES];
	unsigned n = 0;

	for (uint32_t doc = 0; doc < e->ndocs; doc++) {
		const lanes *x;

		if (!may_be_member(e, doc) || seen++ % stride != 0 ||
		    !read_member(e, doc, &vectors[n]) || ++n < LANES)
			continue;
		x = rotation_apply(e->rotation, vectors, n);
		for (unsigned i = 0; i < e->rotated; i++)
			e->mean[i] += x[i][0] + x[i][1] + x[i][2] + x[i][3];
		summed += n;
		n = 0;
	}
	for (unsigned i = 0; i < e->rotated; i++) {
		char bytes[VECTOR_NUMBER_BYTES];

		e->mean[i] = summed != 0 ? e->mean[i] / (float)summed : 0;
		vector_put(bytes, 0, e->mean[i]);
		buf_append(e->out, bytes, sizeof(bytes));
	}
}

static void put_number(char *numbers, size_t i, float x)
{
	put_le16(numbers + 2 * i,
		 (uint16_t)fminf(x / CODE_UNIT + 0.5f, UINT16_MAX));
}

/* Fills LANES codes of the block, from `first` on. */
static void encode(const struct encoder *e, const lanes *x, char *block,
		   unsigned first)
{
	lanes square = {0}, sum = {0};
	char *bytes = block + first;

	for (unsigned i = 0; i < e->rotated; i += 8, bytes += BLOCK_CODES) {
		lane_bits signs = {0};

#pragma GCC unroll 8
		for (unsigned j = 0; j < 8; j++) {
			lanes r = x[i + j] - e->mean[i + j];

			signs |= (r > 0) & (int32_t)(1u << j);
			square += r * r;
			sum += (lanes)((lane_bits)r & INT32_MAX);
		}
		for (unsigned j = 0; j < LANES; j++)
			bytes[j] = (char)signs[j];
	}
	for (unsigned j = 0; j < LANES; j++) {
		float scale = sum[j] > 0 ? square[j] / sum[j] : 0;

		put_number(block + block_norms(e->rotated), first + j,
			   sqrtf(square[j]));
		put_number(block + block_scales(e->rotated), first + j,
			   scale * sqrtf((float)e->rotated));
	}
}

/* Encodes the last n members. */
static void write_codes(struct encoder *e, const struct slice *vectors,
			unsigned n)
{
	size_t size = block_size(e->rotated);
	unsigned first = (e->n - n) % BLOCK_CODES;

	if (e->rotation == NULL || n == 0)
		return;
	if (first == 0) {
		char *block = buf_reserve(e->out, size);

		if (block == NULL)
			return;
		memset(block, 0, size);
		buf_advance(e->out, size);
	}
	if (!buf_failed(e->out))
		encode(e, rotation_apply(e->rotation, vectors, n),
		       e->out->data + e->out->len - size, first);
}

static void write_members(struct encoder *e)
{
	struct slice vectors[LANES];

	e->n = 0;
	buf_clear(&e->members);
	for (uint32_t doc = 0; doc < e->ndocs; doc++) {
		char bytes[2];

		if (!read_member(e, doc, &vectors[e->n % LANES]))
			continue;
		e->dims_of[doc] = DONE;
		put_le16(bytes, (uint16_t)doc);
		buf_append(&e->members, bytes, sizeof(bytes));
		if (++e->n % LANES == 0)
			write_codes(e, vectors, LANES);
	}
	write_codes(e, vectors, e->n % LANES);
}

static int fill_group(struct encoder *e, uint32_t most)
{
	static const char header[HEADER];
	size_t at = e->out->len;

	buf_append(e->out, header, HEADER);
	if (e->rotation != NULL)
		write_mean(e, most);
	write_members(e);
	if (buf_failed(e->out) || buf_failed(&e->members))
		return no_memory();
	put_le32(e->out->data + at, e->dims);
	put_le32(e->out->data + at + 4, e->n);
	if (e->n < BLOCK_CODES)
		e->out->len = at + HEADER;
	if (e->n != e->ndocs)
		buf_append_slice(e->out, buf_slice(&e->members));
	return buf_failed(e->out) ? no_memory() : 0;
}

static int write_group(struct encoder *e, unsigned dims)
{
	uint32_t most = 0;
	int r;

	e->dims = dims;
	e->rotated = rotated_dims(dims);
	e->rotation = NULL;
	for (uint32_t doc = 0; doc < e->ndocs; doc++)
		most += may_be_member(e, doc);
	if (most < BLOCK_CODES)
		return fill_group(e, most);
	e->rotation = rotation_new(dims);
	e->mean = calloc(e->rotated, sizeof(*e->mean));
	r = e->rotation != NULL && e->mean != NULL ? fill_group(e, most)
						   : no_memory();
	free(e->rotation);
	free(e->mean);
	return r;
}

int codes_write(const struct attached_doc *docs, uint32_t n, struct buf *out)
{
	struct encoder e = {.docs = docs, .ndocs = n, .out = out};
	uint32_t first = 0;
	int r = 0;

	while (first < n && !(docs[first].flags & DOC_VECTOR))
		first++;
	if (first == n)
		return 0;
	e.dims_of = calloc(n, sizeof(*e.dims_of));
	if (e.dims_of == NULL)
		return no_memory();
	for (uint32_t doc = 0; doc < n; doc++)
		if (!(docs[doc].flags & DOC_VECTOR))
			e.dims_of[doc] = DONE;
	for (uint32_t doc = first; doc < n && r == 0; doc++) {
		if (e.dims_of[doc] == NOT_READ)
			(void)read_vector(&e, doc);
		if (e.dims_of[doc] != DONE)
			r = write_group(&e, e.dims_of[doc]);
	}
	buf_release(&e.members);
	free(e.dims_of);
	return r == 0 && e.damaged ? err_set(KV_EDAMAGED, "a vector is damaged")
				   : r;
}

/* ---- reading ---- */

bool codes_next(struct slice *rest, uint32_t chunk_docs, struct code_group *g)
{
	size_t blocks = 0, docs, size;

	if (rest->len < HEADER)
		return false;
	*g = (struct code_group){.dims = get_le32(rest->data),
				 .n = get_le32(rest->data + 4)};
	if (g->dims == 0 || g->dims > KV_VECTOR_MAX || g->n > chunk_docs)
		return false;
	if (g->n >= BLOCK_CODES) {
		g->mean = slice_of(rest->data + HEADER,
				   rotated_dims(g->dims) * VECTOR_NUMBER_BYTES);
		blocks = (g->n + BLOCK_CODES - 1) / BLOCK_CODES *
			 block_size(rotated_dims(g->dims));
	}
	docs = HEADER + g->mean.len + blocks;
	size = docs + (g->n != chunk_docs ? 2 * (size_t)g->n : 0);
	if (size > rest->len)
		return false;
	if (blocks != 0)
		g->blocks = g->mean.data + g->mean.len;
	if (g->n != chunk_docs)
		g->docs = rest->data + docs;
	*rest = slice_of(rest->data + size, rest->len - size);
	return true;
}
