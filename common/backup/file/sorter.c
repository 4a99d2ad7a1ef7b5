/*
 * sorter.c - see sorter.h.
 *
 * Keys often share long prefixes, and comparing them through pointers misses
 * the CPU's caches. So they are sorted by radix, on 8 bytes at a time that are
 * kept beside the pointer.
 */
#include "backup/file/sorter.h"

#include "base/algo/prefetch.h"

#include <endian.h>
#include <stdlib.h>

/* Fewer are sorted by comparison; so is what shares a longer prefix. */
#define RADIX_FROM 32u
#define RADIX_DEPTH_MAX 128u

struct ref {
	uint64_t word;	     /* of the key, big-endian */
	uint32_t entry, key; /* offsets in sorter.bytes */
	uint32_t key_len;
};

static struct entry entry_at(const struct buf *bytes, const struct ref *ref)
{
	struct slice in =
		slice_of(bytes->data + ref->entry, bytes->len - ref->entry);
	struct entry e;
	size_t shared;

	(void)entry_take(&in, &e, &shared);
	return e;
}

static int compare_refs(const void *a, const void *b, void *bytes)
{
	const struct ref *x = a, *y = b;
	struct entry first, second;
	int order;

	if (x->word != y->word)
		return x->word < y->word ? -1 : 1;
	first = entry_at(bytes, x);
	second = entry_at(bytes, y);
	order = entry_compare(&first, &second);
	return order != 0 ? order
			  : (x->entry < y->entry) - (x->entry > y->entry);
}

/* Keys are padded with zeros. False: all have ended. */
static bool load_words(const struct buf *bytes, struct ref *refs, size_t n,
		       size_t depth)
{
	bool any = false;

	for (size_t i = 0; i < n; i++) {
		size_t len = refs[i].key_len;
		uint64_t word = 0;

		if (len >= depth + sizeof(word))
			memcpy(&word, bytes->data + refs[i].key + depth,
			       sizeof(word));
		else if (len > depth)
			memcpy(&word, bytes->data + refs[i].key + depth,
			       len - depth);
		refs[i].word = be64toh(word);
		any |= len > depth;
	}
	return any;
}

/* The first byte of the words, from the left, that differs; 8: none does. */
static unsigned first_difference(const struct ref *refs, size_t n)
{
	uint64_t differ = 0;

	for (size_t i = 1; i < n; i++)
		differ |= refs[i].word ^ refs[0].word;
	return differ != 0 ? (unsigned)__builtin_clzll(differ) / 8 : 8;
}

/* Groups them in place by one byte; ends[b] is where that group ends. */
static void distribute(struct ref *refs, size_t n, unsigned shift,
		       uint32_t ends[256])
{
	uint32_t next[256], sum = 0;

	memset(ends, 0, sizeof(next));
	for (size_t i = 0; i < n; i++)
		ends[refs[i].word >> shift & 255]++;
	for (unsigned b = 0; b < 256; b++) {
		next[b] = sum;
		ends[b] = sum += ends[b];
	}
	for (unsigned b = 0; b < 256; b++) {
		while (next[b] < ends[b]) {
			struct ref ref = refs[next[b]];
			uint32_t to = next[ref.word >> shift & 255]++;

			if ((ref.word >> shift & 255) != b) {
				refs[next[b]] = refs[to];
				refs[to] = ref;
			}
		}
	}
}

/* The keys are equal before `depth`, where their words were taken. */
static void sort_refs(struct buf *bytes, struct ref *refs, size_t n,
		      size_t depth)
{
	uint32_t ends[256], from = 0;
	unsigned byte = first_difference(refs, n);

	while (byte == 8 && depth < RADIX_DEPTH_MAX) {
		depth += 8;
		if (!load_words(bytes, refs, n, depth))
			break;
		byte = first_difference(refs, n);
	}
	if (byte == 8 || n < RADIX_FROM) {
		qsort_r(refs, n, sizeof(*refs), compare_refs, bytes);
		return;
	}
	distribute(refs, n, 56 - 8 * byte, ends);
	for (unsigned b = 0; b < 256; from = ends[b++])
		if (ends[b] - from > 1)
			sort_refs(bytes, refs + from, ends[b] - from, depth);
}

static int hand_over(struct sorter *s, struct run_writer *w, int r)
{
	if (r == 0)
		r = run_writer_finish(w);
	if (r == 0 && w->run.index.len != 0) {
		r = s->fn(s->arg, &w->run);
		w->run = (struct run){0};
	}
	run_writer_release(w);
	return r;
}

/* Prefixes get a run of their own, so that readers can seek in the other. */
int sorter_flush(struct sorter *s)
{
	struct ref *refs = (void *)s->refs.data;
	size_t n = s->refs.len / sizeof(*refs);
	struct run_writer keys, prefixes;
	struct entry last = {0};
	int r = 0;

	if (n == 0)
		return 0;
	(void)load_words(&s->bytes, refs, n, 0);
	sort_refs(&s->bytes, refs, n, 0);
	run_writer_init(&keys, s->pack);
	run_writer_init(&prefixes, s->pack);
	for (size_t i = 0; i < n && r == 0; i++) {
		struct entry e = entry_at(&s->bytes, &refs[i]);

		if (i + 8 < n)
			cache_prefetch(s->bytes.data + refs[i + 8].entry);
		if (i == 0 || e.version != last.version ||
		    entry_compare(&e, &last) != 0)
			r = run_writer_add(
				e.flags & ENTRY_PREFIX ? &prefixes : &keys, &e);
		last = e;
	}
	buf_clear(&s->bytes);
	buf_clear(&s->refs);
	return hand_over(s, &prefixes, hand_over(s, &keys, r));
}

static int add_alone(struct sorter *s, const struct entry *e)
{
	struct run_writer w;

	run_writer_init(&w, s->pack);
	return hand_over(s, &w, run_writer_add(&w, e));
}

int sorter_add(struct sorter *s, const struct entry *e)
{
	size_t size = e->key.len + entry_payload(e) + 64;
	struct ref ref = {.key_len = (uint32_t)e->key.len};
	int r = s->bytes.len + 2 * s->refs.len + size > s->max ? sorter_flush(s)
							       : 0;

	if (r != 0)
		return r;
	if (size > s->max)
		return add_alone(s, e);
	ref.entry = (uint32_t)s->bytes.len;
	entry_append(&s->bytes, e, 0);
	ref.key = (uint32_t)(s->bytes.len - entry_payload(e) - e->key.len);
	buf_append(&s->refs, &ref, sizeof(ref));
	return buf_failed(&s->bytes) || buf_failed(&s->refs)
		       ? backup_no_memory()
		       : 0;
}

void sorter_release(struct sorter *s)
{
	buf_release(&s->bytes);
	buf_release(&s->refs);
}
