/*
 * index_node.c - searching, changing and building nodes; index_node.h draws it.
 */
#include "btree/index_node.h"

#include "base/bytes.h"

#include <assert.h>

/* What follows the head of a suffix. */
struct rest {
	size_t suffix_len;
	const char *data; /* of suffix_len - HEAD_BYTES bytes, if positive */
	struct long_key *block;
};

static struct long_key *block_at(const char *p)
{
	struct long_key *block;

	memcpy(&block, p + 1, sizeof(block));
	return block;
}

/* Of what the key has from byte `at` on. A short rest is the end of a load that
 * begins before it, so that nearly no key needs a loop. */
static inline uint32_t head_of(struct slice key, size_t at)
{
	size_t len = key.len - at, lacking;
	uint32_t head = 0;

	if (len >= HEAD_BYTES) {
		memcpy(&head, key.data + at, HEAD_BYTES);
		return be32toh(head);
	}
	lacking = HEAD_BYTES - len;
	if (key.len >= HEAD_BYTES) {
		memcpy(&head, key.data + key.len - HEAD_BYTES, HEAD_BYTES);
		return (uint32_t)((uint64_t)be32toh(head) << 8 * lacking);
	}
	for (; at < key.len; at++)
		head = head << 8 | (unsigned char)key.data[at];
	return (uint32_t)((uint64_t)head << 8 * lacking);
}

/* The sign of memcmp(), without a call for the short runs that most keys have.
 */
static inline int compare_bytes(const char *a, const char *b, size_t n)
{
	uint64_t x, y;

	if (n > 32)
		return memcmp(a, b, n);
	if (n < 8) {
		for (size_t i = 0; i < n; i++)
			if (a[i] != b[i])
				return (unsigned char)a[i] -
				       (unsigned char)b[i];
		return 0;
	}
	for (size_t i = 0; i + 8 < n; i += 8) {
		x = get_le64(a + i);
		y = get_le64(b + i);
		if (x != y)
			return __builtin_bswap64(x) < __builtin_bswap64(y) ? -1
									   : 1;
	}
	x = __builtin_bswap64(get_le64(a + n - 8));
	y = __builtin_bswap64(get_le64(b + n - 8));
	return (x > y) - (x < y);
}

static inline struct rest node_rest(const struct node *nd, unsigned i)
{
	size_t slot = node_slots(nd)[i];
	struct rest r = {.suffix_len = slot};
	const char *p;

	if (slot <= HEAD_BYTES)
		return r;
	p = node_at(nd, slot);
	if (*p != 0) {
		r.suffix_len = HEAD_BYTES + (unsigned char)*p;
		r.data = p + 1;
		return r;
	}
	r.block = block_at(p);
	r.suffix_len = r.block->len - nd->prefix_len;
	if (r.suffix_len > HEAD_BYTES)
		r.data = r.block->data + nd->prefix_len + HEAD_BYTES;
	return r;
}

/*
 * The order of two suffixes with equal heads. Where one of them ends within
 * the head, the other one has zeros there, so that the shorter is a prefix of
 * the longer.
 */
__attribute__((always_inline)) static inline int compare_rest(
	struct slice suffix, const struct node *nd, unsigned i)
{
	struct rest r = node_rest(nd, i);
	size_t n = suffix.len < r.suffix_len ? suffix.len : r.suffix_len;
	int c = n > HEAD_BYTES ? compare_bytes(suffix.data + HEAD_BYTES, r.data,
					       n - HEAD_BYTES)
			       : 0;

	return c != 0 ? c
		      : (suffix.len > r.suffix_len) -
				(suffix.len < r.suffix_len);
}

/* The first of n heads that is not below `head`, without a branch that the
 * processor would have to guess. */
static inline unsigned lower_bound(const head_t *heads, unsigned n,
				   uint32_t head)
{
	size_t step, at;

	if (n == 0)
		return 0;
	/* The first probe leaves a range whose length is a power of two. */
	step = (size_t)1 << (31 - __builtin_clz(n));
	at = (n - step) & (0 - (size_t)(heads[step - 1] < head));
	while ((step /= 2) != 0)
		at += step & (0 - (size_t)(heads[at + step - 1] < head));
	return (unsigned)at + (heads[at] < head);
}

/* Whether entry i, whose head is the suffix's, is that suffix and all of it is
 * in the head: nearly always, if keys are numbered. */
static inline bool is_whole(const struct node *nd, unsigned i,
			    struct slice suffix)
{
	return suffix.len <= HEAD_BYTES && node_slots(nd)[i] == suffix.len;
}

/* Among the entries from `low` on that share the head. */
static unsigned search_ties(const struct node *nd, unsigned low, uint32_t head,
			    struct slice suffix, bool *found)
{
	const head_t *heads = node_heads(nd);
	unsigned high = low + 1;

	if (high < nd->n && heads[high] == head)
		high = heads[nd->n - 1] == head
			       ? nd->n
			       : low + lower_bound(heads + low, nd->n - low,
						   head + 1);
	while (low < high) {
		unsigned mid = low + (high - low) / 2;
		int c = compare_rest(suffix, nd, mid);

		if (c == 0) {
			*found = true;
			return mid;
		}
		if (c < 0)
			high = mid;
		else
			low = mid + 1;
	}
	return low;
}

unsigned node_guess(const struct node *nd, struct slice key)
{
	if (key.len < nd->prefix_len)
		return 0;
	return lower_bound(node_heads(nd), nd->n, head_of(key, nd->prefix_len));
}

/* Compares with the prefix; of a key that has it all, *suffix gets the rest. */
static inline int compare_prefix(const struct node *nd, struct slice key,
				 struct slice *suffix)
{
	size_t n = nd->prefix_len;

	if (key.len < n) {
		/* What an empty key points to may not be compared. */
		int c = key.len != 0
				? memcmp(key.data, node_prefix(nd), key.len)
				: 0;

		return c != 0 ? c : -1;
	}
	*suffix = slice_of(key.data + n, key.len - n);
	return compare_bytes(key.data, node_prefix(nd), n);
}

int node_compare(const struct node *nd, unsigned i, struct slice key)
{
	struct slice suffix;
	int c = compare_prefix(nd, key, &suffix);
	uint32_t head;

	if (c != 0)
		return c;
	head = head_of(key, nd->prefix_len);
	if (head != node_heads(nd)[i])
		return head < node_heads(nd)[i] ? -1 : 1;
	return compare_rest(suffix, nd, i);
}

unsigned node_search(const struct node *nd, struct slice key, bool *found)
{
	struct slice suffix;
	int c = compare_prefix(nd, key, &suffix);
	uint32_t head;
	unsigned at;

	*found = false;
	if (c != 0)
		return c < 0 ? 0 : nd->n;
	head = head_of(key, nd->prefix_len);
	at = lower_bound(node_heads(nd), nd->n, head);
	if (at == nd->n || node_heads(nd)[at] != head)
		return at;
	if (is_whole(nd, at, suffix)) {
		*found = true;
		return at;
	}
	return search_ties(nd, at, head, suffix, found);
}

__attribute__((noinline)) static bool find_among_ties(const struct node *nd,
						      struct slice key,
						      unsigned *at)
{
	struct slice suffix;
	bool found = false;

	if (compare_prefix(nd, key, &suffix) == 0)
		*at = search_ties(nd, *at, node_heads(nd)[*at], suffix, &found);
	return found;
}

bool node_find(const struct node *nd, struct slice key, unsigned *at)
{
	size_t n = nd->prefix_len;

	if (*at == nd->n || key.len < n ||
	    node_heads(nd)[*at] != head_of(key, n))
		return false;
	if (!is_whole(nd, *at, slice_of(key.data + n, key.len - n)))
		return find_among_ties(nd, key, at);
	return bytes_equal(key.data, node_prefix(nd), n);
}

void node_entry(const struct node *nd, unsigned i, struct held *out)
{
	struct rest r = node_rest(nd, i);
	size_t prefix_len = nd->prefix_len;
	uint32_t head;

	out->e.value = node_values(nd)[i];
	out->e.block = r.block;
	if (r.block != NULL) {
		out->e.key = slice_of(r.block->data, r.block->len);
		return;
	}
	bytes_copy(out->space, node_prefix(nd), prefix_len);
	head = htobe32(node_heads(nd)[i]);
	memcpy(out->space + prefix_len, &head,
	       r.suffix_len < HEAD_BYTES ? r.suffix_len : HEAD_BYTES);
	if (r.suffix_len > HEAD_BYTES)
		bytes_copy(out->space + prefix_len + HEAD_BYTES, r.data,
			   r.suffix_len - HEAD_BYTES);
	out->e.key = slice_of(out->space, prefix_len + r.suffix_len);
}

size_t node_key_len(const struct node *nd, unsigned i, bool *outside)
{
	struct rest r = node_rest(nd, i);

	*outside = r.block != NULL;
	return nd->prefix_len + r.suffix_len;
}

size_t node_live(const struct node *nd)
{
	return arrays_end(nd->prefix_len, nd->n) + (NODE_SIZE - nd->heap) -
	       nd->dead;
}

/* ---- changing a node in place ---- */

/* Makes room for one entry at `at` in the arrays, the last array first. */
static void open_gap(struct node *nd, unsigned at)
{
	head_t *heads = node_heads(nd);
	value_t *values = node_values(nd), *new_values;
	slot_t *slots = node_slots(nd), *new_slots;
	size_t behind = nd->n - (size_t)at;

	nd->n++;
	new_values = node_values(nd);
	new_slots = node_slots(nd);
	memmove(new_values + at + 1, values + at, behind * sizeof(*values));
	if (new_values != values)
		memmove(new_values, values, at * sizeof(*values));
	memmove(new_slots + at + 1, slots + at, behind * sizeof(*slots));
	memmove(new_slots, slots, at * sizeof(*slots));
	memmove(heads + at + 1, heads + at, behind * sizeof(*heads));
}

static void close_gap(struct node *nd, unsigned at)
{
	head_t *heads = node_heads(nd);
	value_t *values = node_values(nd), *new_values;
	slot_t *slots = node_slots(nd), *new_slots;
	size_t behind = nd->n - (size_t)at - 1;

	nd->n--;
	new_values = node_values(nd);
	new_slots = node_slots(nd);
	memmove(heads + at, heads + at + 1, behind * sizeof(*heads));
	memmove(new_slots, slots, at * sizeof(*slots));
	memmove(new_slots + at, slots + at + 1, behind * sizeof(*slots));
	if (new_values != values)
		memmove(new_values, values, at * sizeof(*values));
	memmove(new_values + at, values + at + 1, behind * sizeof(*values));
}

/* Writes entry i, whose place in the arrays is there and whose key begins with
 * the prefix, and pushes its rest on the heap, which has room. */
static void node_write(struct node *nd, unsigned i, const struct entry *e)
{
	const char *suffix = e->key.data + nd->prefix_len;
	size_t len = e->key.len - nd->prefix_len;
	size_t need = heap_bytes(e->key.len, e->block != NULL, nd->prefix_len);
	char *p;

	node_heads(nd)[i] = head_of(e->key, nd->prefix_len);
	node_values(nd)[i] = e->value;
	if (need == 0) {
		node_slots(nd)[i] = (uint16_t)len;
		return;
	}
	nd->heap = (uint16_t)(nd->heap - need);
	node_slots(nd)[i] = nd->heap;
	p = node_at(nd, nd->heap);
	if (e->block != NULL) {
		*p = 0;
		memcpy(p + 1, &e->block, sizeof(e->block));
	} else {
		*p = (char)(unsigned char)(len - HEAD_BYTES);
		memcpy(p + 1, suffix + HEAD_BYTES, len - HEAD_BYTES);
	}
}

/* The same with entry j of a node whose prefix is equally long. */
static void node_copy(struct node *nd, unsigned i, const struct node *from,
		      unsigned j)
{
	size_t slot = node_slots(from)[j];

	node_heads(nd)[i] = node_heads(from)[j];
	node_values(nd)[i] = node_values(from)[j];
	if (slot > HEAD_BYTES) {
		const char *p = node_at(from, slot);
		size_t need = *p ? 1u + (unsigned char)*p : ENTRY_OUTSIDE;

		slot = nd->heap - need;
		nd->heap = (uint16_t)slot;
		bytes_copy(node_at(nd, slot), p, need);
	}
	node_slots(nd)[i] = (uint16_t)slot;
}

static void note_insertion(struct node *nd, unsigned at)
{
	nd->up = at == nd->last + 1u ? (uint8_t)(nd->up + (nd->up < 255)) : 0;
	nd->down = at == nd->last ? (uint8_t)(nd->down + (nd->down < 255)) : 0;
	nd->last = (uint16_t)at;
}

static bool admit_rebuilt(struct node *nd, unsigned at, const struct entry *e)
{
	struct node old;
	struct source src = {.left = &old, .extra = e, .extra_at = at};

	/* Only a longer prefix could still help then: too rare to look. */
	if (node_live(nd) - nd->prefix_len + ENTRY_FIXED > NODE_SIZE)
		return false;
	old = *nd;
	if (!source_fits(&src, 0, nd->n + 1u))
		return false;
	node_build(nd, &src, 0, nd->n + 1u);
	return true;
}

/* A new root begins empty and would keep its empty prefix until it is full: all
 * heads the same, if all keys begin alike. So each time that it has doubled it
 * gets the prefix that its keys allow. */
static void renew_prefix(struct node *nd)
{
	struct node old = *nd;
	struct source src = {.left = &old};

	node_build(nd, &src, 0, old.n);
}

bool node_admit(struct node *nd, unsigned at, const struct entry *e)
{
	size_t need;

	if (e->key.len < nd->prefix_len ||
	    !bytes_equal(e->key.data, node_prefix(nd), nd->prefix_len)) {
		if (!admit_rebuilt(nd, at, e))
			return false;
	} else {
		need = heap_bytes(e->key.len, e->block != NULL, nd->prefix_len);
		if (arrays_end(nd->prefix_len, nd->n + 1u) + need > nd->heap) {
			if (!admit_rebuilt(nd, at, e))
				return false;
		} else {
			open_gap(nd, at);
			node_write(nd, at, e);
		}
	}
	note_insertion(nd, at);
	if (nd->level > 0 && (nd->n & (nd->n - 1u)) == 0)
		renew_prefix(nd);
	return true;
}

struct long_key *node_remove(struct node *nd, unsigned i)
{
	struct rest r = node_rest(nd, i);
	size_t slot = node_slots(nd)[i];
	size_t freed = heap_bytes(nd->prefix_len + r.suffix_len,
				  r.block != NULL, nd->prefix_len);

	if (slot == nd->heap)
		nd->heap = (uint16_t)(nd->heap + freed);
	else
		nd->dead = (uint16_t)(nd->dead + freed);
	close_gap(nd, i);
	if (nd->n == 0) {
		nd->heap = NODE_SIZE;
		nd->dead = 0;
	}
	return r.block;
}

/* ---- nodes built out of the entries of others ---- */

/*
 * This is what splits, merges, balancing and compaction share. The entries come
 * as one run, whoever held them before; each new node gets the longest prefix
 * that its own part of the run allows.
 */

unsigned source_count(const struct source *src)
{
	return src->left->n + (src->right != NULL ? src->right->n : 0u) +
	       (src->extra != NULL);
}

/* Finds entry i: in a node at *i, or NULL for the extra one. */
static inline const struct node *locate(const struct source *src, unsigned *i)
{
	if (src->extra != NULL) {
		if (*i == src->extra_at)
			return NULL;
		*i -= *i > src->extra_at;
	}
	if (*i < src->left->n)
		return src->left;
	*i -= src->left->n;
	return src->right;
}

void held_set(struct held *out, const struct entry *e)
{
	out->e = *e;
	if (e->block == NULL) {
		memcpy(out->space, e->key.data, e->key.len);
		out->e.key.data = out->space;
	}
}

void source_entry(const struct source *src, unsigned i, struct held *out)
{
	const struct node *nd = locate(src, &i);

	if (nd != NULL)
		node_entry(nd, i, out);
	else
		held_set(out, src->extra);
}

static size_t shared_len(struct slice a, struct slice b)
{
	size_t n = a.len < b.len ? a.len : b.len;
	size_t i = 0;

	while (i < n && a.data[i] == b.data[i])
		i++;
	return i;
}

/* Heap bytes of entry i in a node with that prefix. */
static inline size_t entry_heap(const struct source *src, unsigned i,
				size_t prefix_len)
{
	const struct node *nd = locate(src, &i);
	struct rest r;

	if (nd == NULL)
		return heap_bytes(src->extra->key.len,
				  src->extra->block != NULL, prefix_len);
	r = node_rest(nd, i);
	return heap_bytes(nd->prefix_len + r.suffix_len, r.block != NULL,
			  prefix_len);
}

static size_t bytes_with(const struct source *src, unsigned from, unsigned to,
			 size_t prefix_len)
{
	size_t bytes = arrays_end(prefix_len, to - from);

	for (unsigned i = from; i < to; i++)
		bytes += entry_heap(src, i, prefix_len);
	return bytes;
}

/* What all the entries from <= i < to begin with, of which there is at least
 * one: they are in order, so it is what the first and the last share. */
static size_t shared_prefix(const struct source *src, unsigned from,
			    unsigned to, struct held *first)
{
	struct held last;
	size_t len;

	source_entry(src, from, first);
	source_entry(src, to - 1, &last);
	len = shared_len(first->e.key, last.e.key);
	return len < NODE_PREFIX_MAX ? len : NODE_PREFIX_MAX;
}

/*
 * The prefix for a node of these entries, and the size that it comes to. The
 * longest is the best for searching, but can take more room than it saves,
 * where the suffixes are short or outside. When that is too much, it is what
 * the entries had before: so a part of a node always fits.
 */
static size_t choose_prefix(const struct source *src, unsigned from,
			    unsigned to, struct held *first, size_t *bytes)
{
	size_t len = shared_prefix(src, from, to, first);
	size_t before = src->left->prefix_len;

	*bytes = bytes_with(src, from, to, len);
	if (src->right != NULL && src->right->prefix_len < before)
		before = src->right->prefix_len;
	if (*bytes <= NODE_SIZE || before >= len)
		return len;
	*bytes = bytes_with(src, from, to, before);
	return before;
}

size_t source_bytes(const struct source *src, unsigned from, unsigned to)
{
	struct held first;
	size_t bytes = NODE_HEADER;

	if (from < to)
		(void)choose_prefix(src, from, to, &first, &bytes);
	return bytes;
}

bool source_fits(const struct source *src, unsigned from, unsigned to)
{
	return source_bytes(src, from, to) <= NODE_SIZE;
}

void source_cut(const struct source *src, unsigned parts, unsigned *cuts)
{
	unsigned count = source_count(src), cut = 0;
	size_t total = 0, sum = 0, prefix_len;
	struct held first;

	prefix_len = shared_prefix(src, 0, count, &first);
	for (unsigned i = 0; i < count; i++)
		total += ENTRY_FIXED + entry_heap(src, i, prefix_len);
	for (unsigned i = 0; i < count && cut < parts - 1; i++) {
		size_t size = ENTRY_FIXED + entry_heap(src, i, prefix_len);

		/* The entry that lies across the border goes to the side
		 * where most of it lies. */
		if ((sum + size / 2) * parts >= total * (cut + 1))
			cuts[cut++] = i;
		sum += size;
	}
	while (cut < parts - 1)
		cuts[cut++] = count;
}

void held_shorten(struct held *h, struct slice below)
{
	h->e.key.len = shared_len(below, h->e.key) + 1;
	h->e.block = NULL;
}

void source_separator(const struct source *src, unsigned m, struct held *left,
		      struct held *out)
{
	source_entry(src, m - 1, left);
	source_entry(src, m, out);
	held_shorten(out, left->e.key);
}

void node_build(struct node *nd, const struct source *src, unsigned from,
		unsigned to)
{
	struct held one;
	size_t bytes;

	nd->n = (uint16_t)(to - from);
	nd->heap = NODE_SIZE;
	nd->dead = 0;
	nd->prefix_len = 0;
	if (from == to)
		return;
	nd->prefix_len = (uint8_t)choose_prefix(src, from, to, &one, &bytes);
	assert(bytes <= NODE_SIZE);
	memcpy(node_prefix(nd), one.e.key.data, nd->prefix_len);
	for (unsigned i = from; i < to; i++) {
		unsigned j = i;
		const struct node *old = locate(src, &j);

		if (old != NULL && old->prefix_len == nd->prefix_len) {
			node_copy(nd, i - from, old, j);
		} else {
			source_entry(src, i, &one);
			node_write(nd, i - from, &one.e);
		}
	}
}
