/*
 * codes.h - the ATTACH_VECTORS attachment: 1-bit codes of a chunk's vectors.
 *
 * It has one group for each dimension. There is more than one only while the
 * index still has dead vectors from before the store's dimension changed.
 *
 *	header		dimensions (4), vectors (4)
 *	mean		of the rotated unit vectors (4 for each dimension)
 *	blocks		see scan.h
 *	documents	of the vectors, ascending (2 each); omitted if every
 *			document of the chunk is in the group
 *
 * A group of less than one block has neither mean nor blocks: they would be
 * larger than its codes, and its vectors are quickly read.
 */
#ifndef SEARCH_CODES_H
#define SEARCH_CODES_H

#include "search/index/writer.h"

/* Appends the attachment; nothing if no document has a vector. KV_ENOMEM. */
[[nodiscard]] int codes_write(const struct attached_doc *docs, uint32_t n,
			      struct buf *out);

struct code_group {
	unsigned dims;
	uint32_t n;
	struct slice mean;
	const char *blocks; /* NULL: there are no codes */
	const char *docs;   /* NULL: vector i is that of document i */
};

/* Takes the next group from an attachment of a chunk with that many documents.
 * False at the end, and if it is malformed: *rest is not empty then. */
bool codes_next(struct slice *rest, uint32_t chunk_docs, struct code_group *g);

/* The caller must check it against the chunk's number of documents. */
static inline uint32_t code_doc(const struct code_group *g, uint32_t i)
{
	return g->docs != NULL ? get_le16(g->docs + 2ull * i) : i;
}

#endif
