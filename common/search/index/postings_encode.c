/*
 * postings_encode.c - writes containers; see postings.h.
 */
#include "search/index/postings.h"

#include <sys/param.h>

static void put_sparse(struct buf *out, const uint32_t *postings, uint32_t docs)
{
	uint32_t next = 0;

	for (uint32_t from = 0; from < docs; from += SPARSE_BLOCK) {
		uint32_t n = MIN(docs - from, SPARSE_BLOCK), gaps = 0, more = 0;
		uint32_t packed[SPARSE_BLOCK];
		unsigned gap_bits;

		for (uint32_t i = 0; i < n; i++) {
			packed[i] = (postings[from + i] >> 16) - next;
			next = (postings[from + i] >> 16) + 1;
			gaps |= packed[i];
			more |= (postings[from + i] & 0xffff) - 1;
		}
		gap_bits = bits_of(gaps);
		for (uint32_t i = 0; i < n; i++)
			packed[i] |= ((postings[from + i] & 0xffff) - 1)
				     << gap_bits;
		buf_append_char(out, (char)gap_bits);
		buf_append_char(out, (char)bits_of(more));
		packed_append(out, packed, n, gap_bits + bits_of(more));
	}
}

static void put_dense(struct buf *out, const uint32_t *postings, uint32_t docs,
		      uint32_t chunk_docs)
{
	size_t size = columns_padded(chunk_docs) / 8;
	unsigned char *bitmaps =
		(unsigned char *)buf_reserve(out, 3 * size + 4ull * docs);
	size_t end = 3 * size;
	uint32_t used = 0;

	if (bitmaps == NULL)
		return;
	memset(bitmaps, 0, end);
	for (uint32_t i = 0; i < docs; i++) {
		uint32_t doc = postings[i] >> 16, n = postings[i] & 0xffff;
		uint32_t code = MIN(n, DENSE_FREQUENCY) - 1;

		bitmaps[doc / 8] |= (unsigned char)(1u << doc % 8);
		if (code == 0)
			continue;
		bitmaps[size + doc / 8] |=
			(unsigned char)((code & 1) << doc % 8);
		bitmaps[2 * size + doc / 8] |=
			(unsigned char)(code >> 1 << doc % 8);
		used |= code;
		if (n > DENSE_FREQUENCY) {
			put_le32(bitmaps + end, postings[i]);
			end += 4;
		}
	}
	buf_advance(out, used > 1 ? end : (used + 1) * size);
}

/* The header has the size of the body, so the body is moved up behind it. */
static void insert_header(struct buf *out, size_t body, const char *header,
			  size_t size)
{
	if (buf_reserve(out, size) == NULL)
		return;
	memmove(out->data + body + size, out->data + body, out->len - body);
	memcpy(out->data + body, header, size);
	buf_advance(out, size);
}

uint32_t postings_encode(struct buf *out, struct buf *scratch, uint32_t chunk,
			 uint32_t chunk_docs, const uint32_t *list, uint32_t n)
{
	uint32_t *postings = (void *)buf_reserve(
		scratch, sizeof(*postings) * MIN(n, CHUNK_DOCS));
	uint32_t docs = 0, positions = 1;
	char header[4 * VARINT_MAX + 1], *at = header;
	size_t body = out->len;

	if (postings == NULL)
		return 0;
	for (uint32_t i = 0; i < n; i++) {
		if (i == 0 || list[i] >> 16 != list[i - 1] >> 16)
			postings[docs++] = list[i] & 0xffff0000u;
		postings[docs - 1]++;
		positions |= list[i] & 0xffff;
	}
	if (postings_are_dense(docs, chunk_docs))
		put_dense(out, postings, docs, chunk_docs);
	else
		put_sparse(out, postings, docs);
	at = varint_put(at, chunk);
	at = varint_put(at, docs);
	at = varint_put(at, n - docs);
	at = varint_put(at, (uint32_t)(out->len - body));
	*at++ = (char)bits_of(positions);
	insert_header(out, body, header, (size_t)(at - header));
	packed_append(out, list, n, bits_of(positions));
	return docs;
}
