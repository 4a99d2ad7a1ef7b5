/*
 * refs.c - see refs.h.
 *
 * The keys of a segment often begin alike ("user:00..."), so that their first
 * bytes order nothing. A ref's prefix is of the bytes behind what all of them
 * begin with: then two numbers nearly always decide, without a look at the
 * keys. The numbers are sorted byte by byte from the last on, which moves
 * nothing where all have the same byte. A long run that is equal after that,
 * such as the subkeys of a collection, is sorted in the same way by its next
 * bytes; a short one is compared in full. Both halves of the work read the
 * items in the order in which they lie in the segment, and only ties are looked
 * up elsewhere.
 */
#include "segment/refs.h"

#include "base/algo/radix_sort.h"
#include "base/err.h"
#include "segment/compress.h"
#include "segment/index_entry.h"
#include "segment/walk.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t key_prefix(struct slice key)
{
	uint64_t v = 0;

	if (key.len >= sizeof(v))
		return __builtin_bswap64(get_le64(key.data));
	for (size_t i = 0; i < key.len; i++)
		v |= (uint64_t)(unsigned char)key.data[i] << (56 - 8 * i);
	return v;
}

#define RECENT_HEADS 256u
#define REFS_MIN 1024u

struct collect {
	struct refs *refs;
	const struct segment *seg;
	struct slice first; /* key of all */
	size_t shared;	    /* bytes of it that all keys begin with */
	size_t *heads; /* by hash of the key: a place in the list, plus 1 */
	size_t most;   /* refs in the list */
	/* The keys to collect are in (after, until]; empty: no bound. */
	struct slice after, until;
};

static bool refs_grow(struct refs *refs)
{
	size_t cap = refs->cap ? 2 * refs->cap : REFS_MIN;
	struct ref *list = realloc(refs->list, cap * sizeof(*list));

	if (list == NULL)
		return false;
	refs->list = list;
	refs->cap = cap;
	return true;
}

static inline void note_shared(struct collect *c, struct slice key)
{
	size_t n = key.len < c->shared ? key.len : c->shared, same = 0;

	if (n < c->shared || !bytes_equal(key.data, c->first.data, n)) {
		while (same < n && key.data[same] == c->first.data[same])
			same++;
		c->shared = same;
	}
}

/* Each write to a collection rewrites its head, so half of all items may be
 * versions of a few keys. True: the item has replaced an earlier version in the
 * list. False: it must be appended. */
static bool replace_head(struct collect *c, const struct stored_item *item,
			 const char *at)
{
	size_t *slot = &c->heads[XXH3_64bits(item->key.data, item->key.len) %
				 RECENT_HEADS];
	struct stored_item old;

	if (*slot != 0) {
		struct ref *ref = &c->refs->list[*slot - 1];

		ref_item(c->refs, ref, &old);
		if (old.version <= item->version &&
		    slice_eq(old.key, item->key)) {
			ref->at = at;
			return true;
		}
	}
	*slot = c->refs->count + 1;
	return false;
}

static int refs_sort(struct refs *refs, size_t shared);

/* The list is full: frees a quarter of it, by dropping old versions and, if
 * that is not enough, the highest keys. */
static int narrow(struct collect *c)
{
	struct refs *refs = c->refs;
	size_t keep = c->most / 4 * 3;
	int r = refs_sort(refs, c->shared);

	memset(c->heads, 0, RECENT_HEADS * sizeof(*c->heads));
	if (r != 0 || refs->count <= keep)
		return r;
	refs->count = keep;
	refs->more = true;
	c->until = ref_key(refs, &refs->list[keep - 1]);
	return 0;
}

static int refs_add(void *arg, const struct stored_item *item, uint64_t offset)
{
	struct collect *c = arg;
	struct refs *refs = c->refs;
	struct compressed z;

	refs->items++;
	refs->index_bound += index_entry_max(item);
	refs->saved += item_plain_length(item) - item->value.len;
	/* The ID of a damaged item may be wrong, and the item may heal. */
	if (item->flags & ITEM_COMPRESSED)
		refs->dictionaries |=
			compressed_parse(item, &z) &&
					item_sound(c->seg->base + offset, item)
				? dictionary_bit(z.id)
				: UINT64_MAX;
	if (item->version > refs->version)
		refs->version = item->version;
	if (refs->count == c->most && narrow(c) != 0)
		return KV_ENOMEM;
	if ((c->until.len != 0 && slice_cmp(item->key, c->until) > 0) ||
	    (c->after.len != 0 && slice_cmp(item->key, c->after) <= 0))
		return 0;
	if (refs->count == refs->cap && !refs_grow(refs))
		return err_no_memory("sorting a segment");
	if (item->flags & ITEM_TYPED &&
	    replace_head(c, item, c->seg->base + offset))
		return 0;
	if (refs->count == 0) {
		c->first = item->key;
		c->shared = item->key.len;
	} else {
		note_shared(c, item->key);
	}
	refs->list[refs->count++].at = c->seg->base + offset;
	return 0;
}

/* Makes the prefixes those of the keys behind their first bytes. */
static void set_prefixes(const struct refs *refs, struct ref *run, size_t n,
			 size_t skip)
{
	for (size_t i = 0; i < n; i++) {
		struct slice key = ref_key(refs, &run[i]);

		run[i].prefix =
			key_prefix(slice_of(key.data + skip, key.len - skip));
	}
}

static uint64_t prefix_of(const void *ref)
{
	return ((const struct ref *)ref)->prefix;
}

static void sort_refs(struct ref *run, struct ref *spare, size_t n)
{
	radix_sort(run, spare, n, sizeof(*run), prefix_of);
}

/* A few other keys among the subkeys of a collection would cost them all eight
 * passes. So a prefix that most refs have is set apart first. */
static void sort_by_prefix(struct ref *run, struct ref *spare, size_t n)
{
	uint64_t common = run[n / 2].prefix;
	size_t below = 0, same = 0, at[3];

	for (size_t i = 0; i < n; i++) {
		below += run[i].prefix < common;
		same += run[i].prefix == common;
	}
	if (same <= n / 2) {
		sort_refs(run, spare, n);
		return;
	}
	at[0] = 0;
	at[1] = below;
	at[2] = below + same;
	for (size_t i = 0; i < n; i++)
		spare[at[(run[i].prefix >= common) +
			 (run[i].prefix > common)]++] = run[i];
	memcpy(run, spare, n * sizeof(*run));
	sort_refs(run, spare, below);
	sort_refs(run + below + same, spare, n - below - same);
}

/* Of equal prefixes: by key; of one key the newest first, which is the later in
 * the file if the version is the same (one batch may name a key twice). */
static int ref_order(const void *a, const void *b, void *refs)
{
	const struct ref *x = a, *y = b;
	struct stored_item i, j;
	int c;

	ref_item(refs, x, &i);
	ref_item(refs, y, &j);
	c = slice_cmp(i.key, j.key);
	if (c != 0)
		return c;
	if (i.version != j.version)
		return i.version > j.version ? -1 : 1;
	return (x->at < y->at) - (x->at > y->at);
}

/* Equal prefixes: orders them in full, and keeps the first of each key. */
static size_t keep_newest_of(struct refs *refs, struct ref *run, size_t n)
{
	size_t kept = 1;

	qsort_r(run, n, sizeof(*run), ref_order, refs);
	for (size_t i = 1; i < n; i++)
		if (!slice_eq(ref_key(refs, &run[kept - 1]),
			      ref_key(refs, &run[i])))
			run[kept++] = run[i];
	return kept;
}

/* Ties are sorted by their next bytes if they are this many, this often. */
#define RUN_MIN 64u
#define DEPTH_MAX 4u

struct sort {
	struct refs *refs;
	struct ref *spare; /* as long as the list */
};

static size_t sort_run(const struct sort *s, struct ref *list, size_t count,
		       size_t shared, unsigned depth);

static size_t sort_ties(const struct sort *s, struct ref *run, size_t n,
			unsigned depth)
{
	struct collect c = {.first = ref_key(s->refs, run)};
	size_t longest = 0;

	if (n < RUN_MIN || depth == DEPTH_MAX)
		return keep_newest_of(s->refs, run, n);
	c.shared = c.first.len;
	for (size_t i = 0; i < n; i++) {
		struct slice key = ref_key(s->refs, &run[i]);

		note_shared(&c, key);
		longest = key.len > longest ? key.len : longest;
	}
	if (longest != c.shared)
		return sort_run(s, run, n, c.shared, depth + 1);
	for (size_t i = 1; i < n; i++) /* they are all one key */
		if (ref_order(&run[i], run, s->refs) < 0)
			run[0] = run[i];
	return 1;
}

/* Sorts keys that agree in their first `shared` bytes. The newest item of each
 * comes to the front; returns their number. */
static size_t sort_run(const struct sort *s, struct ref *list, size_t count,
		       size_t shared, unsigned depth)
{
	size_t kept = 0, n;

	set_prefixes(s->refs, list, count, shared);
	sort_by_prefix(list, s->spare, count);
	for (size_t i = 0; i < count; i += n) {
		struct ref *run = &list[i];

		for (n = 1; i + n < count; n++)
			if (run[n].prefix != run->prefix)
				break;
		if (n == 1) {
			list[kept++] = *run;
			continue;
		}
		memmove(&list[kept], run, n * sizeof(*run));
		kept += sort_ties(s, &list[kept], n, depth);
	}
	return kept;
}

static int refs_sort(struct refs *refs, size_t shared)
{
	struct sort s = {refs, malloc(refs->count * sizeof(*s.spare))};

	if (s.spare == NULL)
		return err_no_memory("sorting a segment");
	refs->count = sort_run(&s, refs->list, refs->count, shared, 0);
	free(s.spare);
	return 0;
}

/* Every item up to the end of the segment. */
static int read_all(struct collect *c, uint64_t from)
{
	struct walk w;
	int r;

	walk_begin(&w, c->seg, true);
	w.at = from;
	while ((r = walk_next(&w)) == 1) {
		c->refs->records++;
		c->refs->last = w.here;
		r = walk_items(&w, refs_add, c);
		if (r != 0)
			break;
	}
	return r;
}

static int collect(struct refs *refs, const struct segment *seg, uint64_t from,
		   struct slice after, size_t most)
{
	size_t heads[RECENT_HEADS] = {0};
	struct collect c = {.refs = refs,
			    .seg = seg,
			    .heads = heads,
			    .most = most,
			    .after = after};
	int r;

	*refs = (struct refs){.format = seg->format};
	r = read_all(&c, from);
	if (r == 0 && refs->count != 0)
		r = refs_sort(refs, c.shared);
	if (r != 0)
		refs_release(refs);
	return r;
}

int refs_collect(struct refs *refs, const struct segment *seg, uint64_t from)
{
	return collect(refs, seg, from, slice_of(NULL, 0), SIZE_MAX);
}

int refs_collect_some(struct refs *refs, const struct segment *seg,
		      struct slice after, size_t memory)
{
	/* The sort needs a second list. */
	size_t most = memory / (2 * sizeof(struct ref));

	return collect(refs, seg, SEGMENT_RECORDS_AT, after,
		       most > REFS_MIN ? most : REFS_MIN);
}

void refs_release(struct refs *refs)
{
	free(refs->list);
	*refs = (struct refs){0};
}
