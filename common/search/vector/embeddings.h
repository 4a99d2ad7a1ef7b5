/*
 * embeddings.h - texts as dense vectors, for --dims and --vectors.
 *
 * The vector of a word is the one that the user gave (word_vectors.h), or else
 * is hashed from the word and its trigrams. That of a text is the sum of its
 * words', weighted by their rarity. They are attached to each chunk with 8 bits
 * per dimension.
 */
#ifndef SEARCH_EMBEDDINGS_H
#define SEARCH_EMBEDDINGS_H

#include "search/index/writer.h"
#include "search/query/top.h"

struct word_vectors;

struct embedder {
	unsigned dims;		       /* 0: there are no embeddings */
	struct word_vectors *meanings; /* NULL: words are hashed */
};

/* Appends a text that differs whenever the embeddings would. */
void embedder_describe(const struct embedder *x, struct buf *out);

/* Appends ATTACH_EMBEDDINGS. The setup's attach_arg is a struct embedder. */
int embeddings_attach(const struct part_setup *setup,
		      const struct attached_doc *docs, uint32_t n,
		      struct buf *out);

/* Adds the documents whose cosine with the text is above 0, but for `except`.
 */
[[nodiscard]] int embeddings_search(const struct scope *s,
				    const struct embedder *x, struct slice text,
				    uint64_t except, struct top *top);

#endif
