/*
 * part.h - an immutable inverted index of some stretches of the log, in memory
 * or in a mapped file. The bytes are the same:
 *
 *	chunks       the documents, column by column
 *	terms        postings (postings.h) and dictionary blocks (terms.h)
 *	block index  of the dictionary
 *	checksums    4 bytes for each 4 KiB of the above; only in a file
 *	directory    counts, signatures, extents, chunks and the two halves of
 *	             the flags, 8 bytes each
 *	trailer      the directory's size (4), version (4), checksum (8), magic
 *
 * A document is one value. Its number is its chunk in the upper 16 bits and its
 * place there in the lower ones; queries work one chunk at a time.
 *
 * Opening verifies only the directory. Every other read calls part_need()
 * first. After damage, readers find nothing and part_is_damaged() is true, so
 * check that before using what they found. They never read outside the part,
 * whatever its bytes are.
 *
 * Threads: any may read a part. The fields marked "owner" belong to the thread
 * that owns the store.
 */
#ifndef SEARCH_PART_H
#define SEARCH_PART_H

#include "base/memory_budget.h"
#include "search/index/coding.h"
#include "search/text/limits.h"
#include "store/secondary.h"

#define PART_MAGIC "kvsearch"
#define PART_VERSION 4u
#define PART_TRAILER 24u
#define PART_BLOCK 4096u
/* Readers may look this far beyond what they have checked. */
#define PART_SLACK 128u

#define CHUNK_DOCS 65536u
#define CHUNK_SET (CHUNK_DOCS / 64) /* words of a set of its documents */

/* A stretch of a segment that has been indexed, in the terms of view_reader. */
struct extent {
	uint64_t number; /* of the segment */
	uint64_t from, to;
	uint64_t record;   /* the last one in it */
	uint64_t checksum; /* of that record; only in a file */
	uint64_t words;	   /* of its documents */
	uint64_t left_out; /* values that are not UTF-8 */
	uint32_t first;	   /* the documents from here to the next extent's */
	bool damaged;	   /* it has holes, so it holds only in this process */
	/* The segment in this process. EXTENT_VOID: there is none. */
	unsigned slot, epoch;
};

#define EXTENT_VOID UINT32_MAX

/* A stretch of an extent in which values may lack their documents, because they
 * could not be read. See indexer.c. */
struct hole {
	uint32_t extent; /* its index in the part */
	uint64_t from, to;
};

/* Data about a chunk that layers above keep in the part. */
enum attachment { ATTACH_EMBEDDINGS, ATTACH_VECTORS, ATTACHMENTS };

struct region {
	uint32_t at, size;
};

struct chunk {
	uint32_t docs;
	uint32_t before;       /* documents in earlier chunks */
	struct region columns; /* see struct columns */
	struct region attached[ATTACHMENTS];
};

/* What a part can index: the words, and the values of members (values.h).
 * Members whose paths share a bit are indexed together. */
#define INDEX_WORDS UINT64_C(1)
#define INDEX_MEMBERS (~UINT64_C(3))

static inline uint64_t index_member(uint64_t path)
{
	return UINT64_C(4) << path % 62;
}

/* The flags of a part are what it lacks of those. One without this flag has
 * no value with members, and so lacks none. */
#define PART_HAS_JSON UINT64_C(2)

struct alive;

struct part {
	const char *bytes;
	uint64_t size;
	uint32_t data_size; /* up to the checksums */
	uint64_t id;	    /* of its file; 0: it is in memory */
	uint64_t order;	    /* among the parts; decides between equal scores */
	uint64_t store_id;
	struct slice signature;	    /* how values were turned into terms */
	struct slice attached_with; /* how the attachments were made */
	uint64_t flags;
	uint64_t docs, words, terms;
	struct region blocks; /* the dictionary's block index */
	struct extent *extents;
	uint32_t nextents;
	struct chunk *chunks;
	uint32_t nchunks;
	struct buf holes; /* in the order of their extents; not in the file */

	char *allocated; /* the bytes, if they are in memory */
	struct file *file;
	const char *mapped;
	_Atomic uint64_t *bitmap;  /* a bit for each verified block of that */
	_Atomic uint64_t *checked; /* the same; NULL: `bytes` are in memory */
	_Atomic uint64_t nchecked; /* how often a block was verified */
	/* A verified copy of the file, or NULL; see verify.c. */
	_Atomic(char *) copy;
	atomic_bool damaged;
	struct memory_budget *budget; /* that counts its bytes; or NULL */

	unsigned refs;	     /* owner */
	bool copied;	     /* owner: a search was told to make `copy` */
	bool merging;	     /* owner */
	double most_live;    /* owner; see plan.c */
	struct alive *alive; /* owner; see live.h */
	struct part *next;   /* owner */
};

/* Takes over allocated bytes, also when it fails. KV_ENOMEM, KV_EDAMAGED. */
[[nodiscard]] int part_of_memory(struct part **out, char *bytes, size_t size,
				 struct memory_budget *budget);
/* Takes over the file, also when it fails. KV_EDAMAGED: it is not a part of
 * this version; KV_EIO, KV_ENOMEM. All extents are void at first. */
[[nodiscard]] int part_of_file(struct part **out, struct file *file,
			       uint64_t id);
/* Unmapping a deleted file is slow. NULL is allowed. */
void part_free(struct part *p);

/* The path of a part's file, plus a suffix; NULL: out of memory. */
char *part_path(const struct secondary_home *home, uint64_t id,
		const char *suffix);
void part_unlink(const struct secondary_home *home, uint64_t id);

uint32_t part_block_checksum(const char *bytes, size_t size, uint64_t id,
			     uint64_t block);
uint64_t part_directory_checksum(const char *bytes, size_t size, uint64_t id);

/* Marks the part as damaged, and returns false. */
bool part_fail(struct part *p);
[[nodiscard]] bool part_check(struct part *p, uint64_t at, uint64_t size);

static inline bool part_is_damaged(const struct part *p)
{
	return atomic_load(&p->damaged);
}

/* Whether these bytes exist and have the right checksums. */
static inline bool part_need(struct part *p, uint64_t at, uint64_t size)
{
	uint64_t block = at / PART_BLOCK;

	if (at + size > p->data_size)
		return part_fail(p);
	if (p->checked == NULL)
		return true;
	if (at % PART_BLOCK + size <= PART_BLOCK &&
	    atomic_load_explicit(&p->checked[block / 64],
				 memory_order_relaxed) >>
			    block % 64 &
		    1)
		return true;
	return part_check(p, at, size);
}

/* Every block is verified again at its next use. */
void part_distrust(struct part *p);

/* Whether `size` bytes that were read from the part's file are intact. `at` is
 * a multiple of PART_BLOCK, and so is `size` unless they reach the end. */
bool part_is_intact(const struct part *p, const char *bytes, uint64_t at,
		    uint64_t size);

/* Starts reading these bytes from the disk. */
void part_prefetch(struct part *p, uint64_t at, uint64_t size);

/* ---- documents ---- */

enum doc_flags {
	DOC_EXPIRES = 1,
	DOC_VECTOR = 2, /* its item has a vector */
};

struct doc {
	struct slice key;
	uint32_t at; /* offset of its item in the segment / 8 */
	uint32_t words;
	/* 1 / the length of its vector of term weights, 1 + ln(frequency); 0 if
	 * it has no words. */
	float scale;
	uint8_t flags;
};

/*
 * The columns of a chunk, in this order: lengths (1 byte per document, padded
 * to a multiple of 64), at (4), words (4), scale (4), flags (1), the end of
 * each key (4), keys.
 */
struct columns {
	struct part *part;
	uint32_t docs;
	const uint8_t *lengths; /* words, or 255 for more; verified */
	/* Offsets in the part. */
	uint32_t at, words, scales, flags, key_ends, keys;
	uint32_t keys_verified; /* bytes; see columns_verify_keys() */
};

static inline uint32_t columns_padded(uint32_t docs)
{
	return (docs + 63) / 64 * 64;
}

/* For all but `lengths`. In the following, `doc` is below c->docs. */
static inline void columns_locate(struct columns *c, struct part *p,
				  uint32_t chunk)
{
	uint32_t docs = p->chunks[chunk].docs,
		 begin = p->chunks[chunk].columns.at;
	uint32_t at = begin + columns_padded(docs);

	*c = (struct columns){
		.part = p,
		.docs = docs,
		.lengths = (const uint8_t *)p->bytes + begin,
		.at = at,
		.words = at + 4 * docs,
		.scales = at + 8 * docs,
		.flags = at + 12 * docs,
		.key_ends = at + 13 * docs,
		.keys = at + 17 * docs,
	};
}

/* Also verifies `lengths`. False: it is damaged. */
[[nodiscard]] bool columns_open(struct columns *c, struct part *p,
				uint32_t chunk);

static inline uint32_t columns_at(const struct columns *c, uint32_t doc)
{
	uint64_t at = c->at + 4ull * doc;

	return part_need(c->part, at, 4) ? get_le32(c->part->bytes + at) : 0;
}

static inline uint32_t columns_words(const struct columns *c, uint32_t doc)
{
	uint64_t at = c->words + 4ull * doc;

	if (c->lengths[doc] < UINT8_MAX)
		return c->lengths[doc];
	return part_need(c->part, at, 4) ? get_le32(c->part->bytes + at) : 0;
}

static inline struct slice columns_key(const struct columns *c, uint32_t doc)
{
	uint64_t at = c->key_ends + 4ull * doc;
	uint32_t from, size;

	if (c->keys_verified == 0 && !part_need(c->part, at - 4, 8))
		return slice_of("", 0);
	from = doc != 0 ? get_le32(c->part->bytes + at - 4) : 0;
	size = get_le32(c->part->bytes + at) - from;
	return (uint64_t)from + size < c->keys_verified ||
			       part_need(c->part, (uint64_t)c->keys + from,
					 size)
		       ? slice_of(c->part->bytes + c->keys + from, size)
		       : slice_of("", 0);
}

/* Makes columns_key() faster, by reading all keys of the chunk now. */
void columns_verify_keys(struct columns *c, uint32_t chunk);

/* The whole column, for get_float(); NULL: it is damaged. */
const char *columns_scales(const struct columns *c);
/* False: it is damaged. */
[[nodiscard]] bool columns_doc(const struct columns *c, uint32_t doc,
			       struct doc *out);

/* Verified; empty if there is none, or it is damaged. It is 8-byte aligned. */
struct slice part_attachment(struct part *p, uint32_t chunk,
			     enum attachment kind);

/* The extent that has the document. */
const struct extent *part_extent(const struct part *p, uint32_t doc);

#endif
