/*
 * writer.h - writes a part in one pass and in bounded memory: first extents and
 * documents, then terms in their order.
 *
 * The first error sticks in `result`, and later calls do nothing.
 */
#ifndef SEARCH_WRITER_H
#define SEARCH_WRITER_H

#include "search/index/live.h"
#include "search/index/output.h"
#include "search/index/postings.h"

/* A document of the chunk whose attachments are being made. */
struct attached_doc {
	const struct view_segment *segment; /* for view_item() */
	uint32_t at;
	uint8_t flags;
};

/* What all parts of an index have in common. It does not change while any
 * thread builds one. */
struct part_setup {
	struct secondary_home home;
	_Atomic uint64_t *ids;	      /* the next number of a file */
	struct memory_budget *budget; /* or NULL */
	const char *language;	      /* for stemmer_new() */
	struct slice signature, attached_with;
	/* Appends an attachment of a chunk, or nothing. Called on any thread.
	 * KV_EDAMAGED: a document cannot be read. May be NULL. */
	int (*attach)(const struct part_setup *setup, enum attachment kind,
		      const struct attached_doc *docs, uint32_t n,
		      struct buf *out);
	void *attach_arg;
};

/* A chunk takes no more documents once their weights reach this, which bounds
 * the memory and time for any one chunk. */
#define CHUNK_WEIGHT (4u << 20)

static inline uint64_t doc_weight(const struct doc *d)
{
	return d->words + d->key.len / 2 + (d->flags & DOC_VECTOR ? 128 : 0);
}

static inline bool chunk_is_full(uint32_t docs, uint64_t weight)
{
	return docs == CHUNK_DOCS || weight >= CHUNK_WEIGHT;
}

enum { WRITER_COLUMNS = 7 };

struct writer {
	int result;
	const struct part_setup *setup;
	uint64_t flags; /* of the part; the caller sets them */
	struct output output;
	struct buf extents, chunks, holes; /* arrays of the structs */

	/* The chunk that is being filled. */
	struct buf columns[WRITER_COLUMNS];
	struct buf attached; /* an array of struct attached_doc */
	uint32_t docs;
	uint64_t weight;

	/* The dictionary block that is being filled, and its last term. */
	struct buf block, index, scratch;
	uint32_t block_terms;
	uint64_t block_postings, block_key;
	char last[WORD_MAX];
	size_t last_len;
	uint64_t terms;

	struct term term; /* the one that is being written */
};

/* Writes to memory, unless output_to_file() is called next. */
void writer_init(struct writer *w, const struct part_setup *setup);
void writer_release(struct writer *w);

/* The next documents belong to this extent. Its `first` and `words` are
 * ignored.
 */
void writer_extent(struct writer *w, const struct extent *x);
/* That extent has a hole. */
void writer_hole(struct writer *w, uint64_t from, uint64_t to);
/* Returns the document's number. The segment is needed until writer_end_docs().
 */
uint32_t writer_doc(struct writer *w, const struct doc *d,
		    const struct view_segment *segment);
void writer_end_docs(struct writer *w);

/* The occurrences of the next term in one chunk after another, then its text. A
 * term without any is left out. */
void writer_occurrences(struct writer *w, uint32_t chunk, const uint32_t *list,
			uint32_t n);
void writer_term(struct writer *w, struct slice text);

[[nodiscard]] int writer_finish(struct writer *w, uint64_t order,
				struct part **out);

#endif
