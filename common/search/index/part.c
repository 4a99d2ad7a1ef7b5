/*
 * part.c - see part.h.
 */
#include "search/index/part.h"

#include "search/index/hash_avx2.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

/* Verifying more than this is worth one large read. */
#define PREFETCH_MIN (4 * PART_BLOCK)

/* ---- the directory ---- */

struct source {
	const char *at, *end;
	bool bad;
};

static uint64_t take(struct source *s, uint64_t max)
{
	uint64_t n;

	if (s->end - s->at < 8) {
		s->bad = true;
		return 0;
	}
	n = get_le64(s->at);
	s->at += 8;
	s->bad = s->bad || n > max;
	return s->bad ? 0 : n;
}

static uint32_t take_32(struct source *s)
{
	return (uint32_t)take(s, UINT32_MAX);
}

/* How many things of at least that size follow. */
static uint32_t take_count(struct source *s, uint64_t size)
{
	return (uint32_t)take(s, (uint64_t)MAX(s->end - s->at - 8, 0) / size);
}

static struct slice take_text(struct source *s)
{
	uint32_t len = take_count(s, 1);

	s->at += len;
	return slice_of(s->at - len, len);
}

static struct region take_region(struct source *s, const struct part *p)
{
	struct region r = {.at = (uint32_t)take(s, p->data_size)};

	r.size = (uint32_t)take(s, p->data_size - r.at);
	return r;
}

static void take_extent(struct source *s, struct part *p, uint32_t i)
{
	struct extent *x = &p->extents[i];

	x->number = take(s, UINT64_MAX);
	x->from = take(s, UINT64_MAX);
	x->to = take(s, UINT64_MAX);
	x->record = take(s, x->to);
	x->checksum = take(s, UINT64_MAX);
	x->words = take(s, UINT64_MAX);
	x->left_out = take(s, UINT64_MAX);
	x->first = take_32(s);
	x->damaged = take(s, 1) != 0;
	x->slot = EXTENT_VOID;
	if (x->from >= x->to ||
	    (i == 0 ? x->first != 0 : x->first < x[-1].first))
		s->bad = true;
	p->words += x->words;
}

static void take_chunk(struct source *s, struct part *p, struct chunk *c)
{
	c->docs = (uint32_t)take(s, CHUNK_DOCS);
	c->before = (uint32_t)p->docs;
	c->columns = take_region(s, p);
	for (int i = 0; i < ATTACHMENTS; i++)
		c->attached[i] = take_region(s, p);
	if (c->docs == 0 ||
	    c->columns.size < columns_padded(c->docs) + 17ull * c->docs)
		s->bad = true;
	p->docs += c->docs;
}

static uint64_t block_count(const struct part *p)
{
	return (p->data_size + (uint64_t)PART_BLOCK - 1) / PART_BLOCK;
}

static int take_directory(struct part *p, struct source *s)
{
	uint64_t before = (uint64_t)(s->at - p->bytes);

	p->data_size = take_32(s);
	if (p->data_size + (p->id != 0 ? 4 * block_count(p) : 0) + PART_SLACK >
	    before)
		return KV_EDAMAGED;
	p->order = take(s, UINT64_MAX);
	p->store_id = take(s, UINT64_MAX);
	p->terms = take(s, UINT64_MAX);
	p->blocks = take_region(s, p);
	p->signature = take_text(s);
	p->attached_with = take_text(s);
	p->nextents = take_count(s, 8);
	p->nchunks = take_count(s, 8);
	p->extents = calloc(p->nextents + 1ull, sizeof(*p->extents));
	p->chunks = calloc(p->nchunks + 1ull, sizeof(*p->chunks));
	if (p->extents == NULL || p->chunks == NULL)
		return no_memory();
	for (uint32_t i = 0; i < p->nextents; i++)
		take_extent(s, p, i);
	for (uint32_t i = 0; i < p->nchunks; i++)
		take_chunk(s, p, &p->chunks[i]);
	/* Those of other releases may end earlier. */
	for (unsigned shift = 0; shift < 64 && s->at != s->end; shift += 32)
		p->flags |= (uint64_t)take_32(s) << shift;
	return s->bad || p->nchunks >= CHUNK_DOCS ||
			       (p->nextents == 0 && p->nchunks != 0)
		       ? KV_EDAMAGED
		       : 0;
}

/* False: it is damaged. */
static bool find_directory(const struct part *p, struct source *directory)
{
	const char *trailer;
	uint32_t size;

	if (p->size < PART_TRAILER)
		return false;
	trailer = p->bytes + p->size - PART_TRAILER;
	size = get_le32(trailer);
	if (memcmp(trailer + 16, PART_MAGIC, 8) != 0 ||
	    get_le32(trailer + 4) != PART_VERSION ||
	    size > p->size - PART_TRAILER ||
	    get_le64(trailer + 8) !=
		    part_directory_checksum(trailer - size, size, p->id))
		return false;
	*directory = (struct source){trailer - size, trailer, false};
	return true;
}

static int read_directory(struct part *p)
{
	struct source directory;

	return find_directory(p, &directory) ? take_directory(p, &directory)
					     : KV_EDAMAGED;
}

/* ---- opening ---- */

static int opened(struct part **out, struct part *p, int r)
{
	if (r == 0)
		*out = p;
	else
		part_free(p);
	return r == KV_EDAMAGED ? err_set(r, "the search index is damaged") : r;
}

int part_of_memory(struct part **out, char *bytes, size_t size,
		   struct memory_budget *budget)
{
	struct part *p = malloc(sizeof(*p));

	if (p == NULL) {
		free(bytes);
		return no_memory();
	}
	*p = (struct part){.bytes = bytes,
			   .allocated = bytes,
			   .size = size,
			   .budget = budget};
	if (budget != NULL)
		memory_add(budget, MEMORY_SEARCH, size);
	return opened(out, p, read_directory(p));
}

static int map_file(struct part *p)
{
	const void *bytes = NULL;
	int r = file_size(p->file, &p->size);

	if (r == 0 && p->size < PART_TRAILER)
		return KV_EDAMAGED;
	if (r == 0)
		r = file_map(p->file, p->size, &bytes);
	if (r != 0)
		return err_sys(-r, "cannot map a file of the search index");
	p->bytes = p->mapped = bytes;
	r = read_directory(p);
	if (r != 0)
		return r;
	p->checked = p->bitmap =
		calloc(block_count(p) / 64 + 1, sizeof(*p->checked));
	return p->checked != NULL ? 0 : no_memory();
}

int part_of_file(struct part **out, struct file *file, uint64_t id)
{
	struct part *p = malloc(sizeof(*p));

	if (p == NULL) {
		file_close(file);
		return no_memory();
	}
	*p = (struct part){.file = file, .id = id};
	return opened(out, p, map_file(p));
}

void part_free(struct part *p)
{
	if (p == NULL)
		return;
	if (p->budget != NULL)
		memory_add(p->budget, MEMORY_SEARCH, -p->size);
	free(p->allocated);
	if (p->mapped != NULL)
		file_unmap(p->file, p->mapped, p->size);
	file_close(p->file);
	free(p->bitmap);
	free(p->copy);
	free(p->extents);
	free(p->chunks);
	buf_release(&p->holes);
	free(p);
}

char *part_path(const struct secondary_home *home, uint64_t id,
		const char *suffix)
{
	char *path;

	return asprintf(&path, "%s/" STORE_SEARCH_PREFIX "%016" PRIx64 "%s",
			home->dir, id, suffix) < 0
		       ? NULL
		       : path;
}

/* A file that stays is recognised as obsolete when the index is next loaded. */
void part_unlink(const struct secondary_home *home, uint64_t id)
{
	char *path = home->writable ? part_path(home, id, "") : NULL;

	if (path != NULL)
		(void)fs_unlink(home->fs, path);
	free(path);
}

/* ---- verification ---- */

uint32_t part_block_checksum(const char *bytes, size_t size, uint64_t id,
			     uint64_t block)
{
	uint64_t seed = id << 20 ^ block;

#ifdef HAS_HASH_AVX2
	if (__builtin_cpu_supports("avx2"))
		return (uint32_t)hash_avx2(bytes, size, seed);
#endif
	return (uint32_t)XXH3_64bits_withSeed(bytes, size, seed);
}

uint64_t part_directory_checksum(const char *bytes, size_t size, uint64_t id)
{
	return XXH3_64bits_withSeed(bytes, size, id);
}

bool part_fail(struct part *p)
{
	atomic_store(&p->damaged, true);
	return false;
}

static bool block_is_intact(const struct part *p, const char *bytes,
			    uint64_t block)
{
	size_t size = MIN(PART_BLOCK, p->data_size - block * PART_BLOCK);

	return part_block_checksum(bytes, size, p->id, block) ==
	       get_le32(p->bytes + p->data_size + 4 * block);
}

static bool check_block(struct part *p, uint64_t block)
{
	if (!block_is_intact(p, p->bytes + block * PART_BLOCK, block))
		return part_fail(p);
	atomic_fetch_add_explicit(&p->nchecked, 1, memory_order_relaxed);
	atomic_fetch_or_explicit(&p->checked[block / 64], 1ull << block % 64,
				 memory_order_relaxed);
	return true;
}

/* The first block from there on that is not verified. */
static uint64_t skip_checked(const struct part *p, uint64_t block, uint64_t end)
{
	while (block < end) {
		uint64_t unchecked =
			~atomic_load_explicit(&p->checked[block / 64],
					      memory_order_relaxed) >>
			block % 64;

		if (unchecked != 0)
			return block + (uint64_t)__builtin_ctzll(unchecked);
		block = block / 64 * 64 + 64;
	}
	return end;
}

bool part_check(struct part *p, uint64_t at, uint64_t size)
{
	uint64_t end = (at + size + PART_BLOCK - 1) / PART_BLOCK;
	uint64_t block = skip_checked(p, at / PART_BLOCK, end);

	if (block < end && (end - block) * PART_BLOCK > PREFETCH_MIN)
		part_prefetch(p, block * PART_BLOCK,
			      (end - block) * PART_BLOCK);
	for (; block < end; block = skip_checked(p, block + 1, end))
		if (!check_block(p, block))
			return false;
	return true;
}

void part_distrust(struct part *p)
{
	for (uint64_t i = 0; p->checked != NULL && i <= block_count(p) / 64;
	     i++)
		atomic_store_explicit(&p->checked[i], 0, memory_order_relaxed);
}

/* What follows the data is verified in the map, and compared with that. */
bool part_is_intact(const struct part *p, const char *bytes, uint64_t at,
		    uint64_t size)
{
	static const char slack[PART_SLACK];
	uint64_t end = at + size, rest = MAX(at, p->data_size);
	struct source directory;

	for (uint64_t i = at; i < MIN(end, p->data_size); i += PART_BLOCK)
		if (!block_is_intact(p, bytes + (i - at), i / PART_BLOCK))
			return false;
	if (rest < end &&
	    memcmp(bytes + (rest - at), p->bytes + rest, end - rest) != 0)
		return false;
	return end < p->size ||
	       (find_directory(p, &directory) &&
		memcmp(directory.at - PART_SLACK, slack, PART_SLACK) == 0);
}

void part_prefetch(struct part *p, uint64_t at, uint64_t size)
{
	if (p->checked != NULL && at < p->size)
		file_prefetch(p->file, p->bytes + at, MIN(size, p->size - at));
}

/* ---- documents ---- */

bool columns_open(struct columns *c, struct part *p, uint32_t chunk)
{
	columns_locate(c, p, chunk);
	return part_need(p, p->chunks[chunk].columns.at,
			 columns_padded(c->docs));
}

void columns_verify_keys(struct columns *c, uint32_t chunk)
{
	struct region all = c->part->chunks[chunk].columns;
	uint32_t end = all.at + all.size;

	if (part_need(c->part, c->key_ends, end - c->key_ends))
		c->keys_verified = end - c->keys;
}

const char *columns_scales(const struct columns *c)
{
	return part_need(c->part, c->scales, 4ull * c->docs)
		       ? c->part->bytes + c->scales
		       : NULL;
}

bool columns_doc(const struct columns *c, uint32_t doc, struct doc *out)
{
	struct part *p = c->part;

	if (!part_need(p, c->scales + 4ull * doc, 4) ||
	    !part_need(p, c->flags + doc, 1))
		return false;
	*out = (struct doc){
		.key = columns_key(c, doc),
		.at = columns_at(c, doc),
		.words = columns_words(c, doc),
		.scale = get_float(p->bytes + c->scales + 4ull * doc),
		.flags = (uint8_t)p->bytes[c->flags + doc],
	};
	return !part_is_damaged(p);
}

struct slice part_attachment(struct part *p, uint32_t chunk,
			     enum attachment kind)
{
	struct region r = p->chunks[chunk].attached[kind];

	if (r.size == 0 || !part_need(p, r.at, r.size) ||
	    (r.at % 8 != 0 && !part_fail(p)))
		return slice_of(NULL, 0);
	return slice_of(p->bytes + r.at, r.size);
}

const struct extent *part_extent(const struct part *p, uint32_t doc)
{
	uint32_t from = 0, to = p->nextents;

	while (to - from > 1) {
		uint32_t middle = from + (to - from) / 2;

		if (p->extents[middle].first <= doc)
			from = middle;
		else
			to = middle;
	}
	return &p->extents[from];
}
