/*
 * merge.c - see merge.h. A binary heap; the order compares the first 8 bytes
 * of the keys as one number before it looks at the keys themselves.
 */
#include "segment/merge.h"

#include "base/algo/heap.h"
#include "base/err.h"
#include "segment/walk.h"

#include <stdlib.h>

/* Index blocks that all runs together read ahead, and that each may. */
#define AHEAD_BLOCKS 8192u
#define AHEAD_MIN 4u

struct run {
	struct segment *seg;
	struct segment_index *index; /* NULL: it has none */
	uint64_t from; /* the records that it is of, if it has none */
	struct index_reader reader;
	struct refs refs; /* used if the segment has no (sound) index */
	bool by_refs, distrusts_index;
	bool walked;	 /* by merge_find() */
	bool saw_prefix; /* a prefix tombstone, on that walk */
	size_t next;
	bool reverse;
	/* In reverse, the rest of the block: each key, and its entry. */
	struct buf stack;
	struct index_entry head; /* the current entry */
};

/* Sorts the records, because there is no index of them, or a damaged one; that
 * has to be made again. */
static int read_segment(struct run *run)
{
	int r = segment_need_map(run->seg);

	run->distrusts_index = true;
	run->seg->bad_index = run->seg->bad_index || run->index != NULL;
	if (r == 0)
		r = refs_collect(&run->refs, run->seg, run->from);
	if (r == 0 && run->index == NULL) {
		run->seg->saved = run->refs.saved;
		run->seg->index_bound =
			run->refs.index_bound + segment_front_bound(run->seg);
	}
	run->by_refs = r == 0;
	return r;
}

/* Before the first look at its entries. */
static int run_need(struct run *run)
{
	int r;

	if (run->by_refs)
		return 0;
	if (run->index == NULL || run->distrusts_index)
		return read_segment(run);
	r = segment_need_map(run->seg);
	if (r == 0)
		r = segment_index_map(run->index, run->seg);
	return r == KV_EDAMAGED ? read_segment(run) : r;
}

/* To the first ref that is not before the key. */
static void seek_ref(struct run *run, struct slice key)
{
	size_t low = 0, high = run->refs.count;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (slice_cmp(ref_key(&run->refs, &run->refs.list[mid]), key) <
		    0)
			low = mid + 1;
		else
			high = mid;
	}
	run->next = low;
}

static void load_item(struct run *run, const struct stored_item *item,
		      uint64_t offset)
{
	run->head = (struct index_entry){
		.key = item->key,
		.prefix = key_prefix(item->key),
		.version = item->version,
		.expires_ms = item->expires_ms,
		.tag = item->tag,
		.offset = offset,
		.size = item->size,
		.flags = item->flags,
	};
}

static void load_ref(struct run *run)
{
	const struct ref *ref =
		&run->refs.list[run->reverse ? --run->next : run->next++];
	struct stored_item item;

	ref_item(&run->refs, ref, &item);
	load_item(run, &item, (uint64_t)(ref->at - run->seg->base));
}

/* Pushes the entries of the reader's block that are before `end`, if not empty.
 */
static int push_block(struct run *run, struct slice end)
{
	struct index_entry e;
	int r;

	while ((r = segment_index_next(&run->reader, &e)) == 1 &&
	       (end.len == 0 || slice_cmp(e.key, end) < 0)) {
		if (e.key.len <= INDEX_SHARED_MAX) /* see index_key_keep() */
			buf_append_slice(&run->stack, e.key);
		buf_append(&run->stack, &e, sizeof(e));
		if (run->reader.left == 0)
			break;
	}
	if (buf_failed(&run->stack))
		return err_no_memory("the index");
	return r < 0 ? r : 0;
}

static int run_load_previous(struct run *run)
{
	struct buf *stack = &run->stack;
	int r = 0;

	if (!run->by_refs && stack->len == 0 &&
	    segment_index_back(&run->reader))
		r = push_block(run, slice_of(NULL, 0));
	if (r == KV_EDAMAGED && (r = read_segment(run)) == 0)
		seek_ref(run, run->head.key);
	if (r != 0 || (run->by_refs ? run->next : stack->len) == 0)
		return r;
	if (run->by_refs) {
		load_ref(run);
		return 1;
	}
	stack->len -= sizeof(run->head);
	memcpy(&run->head, stack->data + stack->len, sizeof(run->head));
	if (run->head.key.len <= INDEX_SHARED_MAX) {
		stack->len -= run->head.key.len;
		run->head.key.data = stack->data + stack->len;
	}
	return 1;
}

/* The next entry into run->head: 1; 0: there is none; KV_E... */
static int run_load(struct run *run)
{
	int r;

	if (run->reverse)
		return run_load_previous(run);
	if (!run->by_refs) {
		struct slice last = run->head.key;

		r = segment_index_next(&run->reader, &run->head);
		if (r != KV_EDAMAGED)
			return r;
		r = read_segment(run);
		if (r != 0)
			return r;
		seek_ref(run, last);
		if (run->next != run->refs.count &&
		    slice_eq(ref_key(&run->refs, &run->refs.list[run->next]),
			     last))
			run->next++; /* it had been handed out */
	}
	if (run->next == run->refs.count)
		return 0;
	load_ref(run);
	return 1;
}

static int run_seek(struct run *run, struct slice key)
{
	int r = run_need(run);

	run->head.key = slice_of(NULL, 0);
	run->reverse = false;
	if (r == 0 && !run->by_refs &&
	    segment_index_seek(&run->reader, run->index, key) != 0)
		r = read_segment(run);
	if (run->by_refs)
		seek_ref(run, key);
	return r;
}

static int run_seek_before(struct run *run, struct slice key)
{
	int r = run_seek(run, key);

	run->reverse = true;
	run->head.key = key;
	buf_clear(&run->stack);
	if (r == 0 && !run->by_refs) {
		segment_index_resume(
			&run->reader, run->index,
			key.len != 0 ? run->reader.begun
				     : segment_index_blocks(run->index) - 1);
		r = push_block(run, key);
		if (r == KV_EDAMAGED && (r = read_segment(run)) == 0)
			seek_ref(run, key);
	}
	if (key.len == 0)
		run->next = run->refs.count;
	return r;
}

/* Of keys whose first 8 bytes are equal, as those of one table often are. */
static int compare_rest(struct slice a, struct slice b)
{
	if (a.len < 16 || b.len < 16 ||
	    get_le64(a.data + 8) == get_le64(b.data + 8))
		return slice_cmp(a, b);
	return key_prefix(slice_from(a, 8)) < key_prefix(slice_from(b, 8)) ? -1
									   : 1;
}

/* Order of two heads: key, then newest first. */
static int run_order(const struct run *a, const struct run *b)
{
	int c;

	if (a->head.prefix != b->head.prefix)
		return (a->head.prefix < b->head.prefix) != a->reverse ? -1 : 1;
	c = compare_rest(a->head.key, b->head.key);
	if (c != 0)
		return a->reverse ? -c : c;
	if (a->head.version != b->head.version)
		return a->head.version > b->head.version ? -1 : 1;
	/* Copies of one item: either will do, but always the same one. */
	return a->seg->header.number > b->seg->header.number ? -1 : 1;
}

static bool comes_first(const void *a, const void *b)
{
	return run_order(*(struct run *const *)a, *(struct run *const *)b) < 0;
}

/* Moves the first run on to its next entry. */
static int heap_advance(struct merge *m)
{
	int r = run_load(m->heap[0]);

	if (r == 0)
		m->heap[0] = m->heap[--m->nheap];
	if (m->nheap > 1)
		heap_sift_down(m->heap, m->nheap, sizeof(struct run *), 0,
			       comes_first);
	return r < 0 ? r : 0;
}

static int add_run(struct merge *m, struct segment *seg,
		   struct segment_index *index, uint64_t from)
{
	struct run *run = &m->runs[m->nruns++];

	run->seg = seg;
	run->index = index != NULL ? segment_index_hold(index) : NULL;
	run->from = from;
	/* Of one that is not sealed, opening knows the highest version. */
	return index == NULL && segment_sealed(seg) ? read_segment(run) : 0;
}

uint64_t merge_newest(const struct merge *m)
{
	uint64_t newest = 0;

	for (size_t i = 0; i < m->nruns; i++) {
		const struct run *run = &m->runs[i];
		uint64_t version = run->index != NULL
					   ? segment_index_version(run->index)
					   : run->refs.version;

		if (version > newest)
			newest = version;
	}
	return newest;
}

int merge_begin(struct merge *m, struct segment **segs, size_t n)
{
	/* One that is not full may have two runs. */
	size_t most = 2 * n + 1;
	int r = 0;

	*m = (struct merge){.runs = calloc(most, sizeof(*m->runs)),
			    .heap = calloc(most, sizeof(struct run *))};
	if (m->runs == NULL || m->heap == NULL)
		return err_set(KV_ENOMEM,
			       "cannot open the store: out of memory");
	for (size_t i = 0; i < n && r == 0; i++) {
		struct segment *seg = segs[i];
		uint64_t from = SEGMENT_RECORDS_AT;

		if (seg->front != NULL) {
			r = add_run(m, seg, seg->front, from);
			from = segment_index_end(seg->front);
		}
		if (r == 0)
			r = add_run(m, seg, seg->index, from);
	}
	return r;
}

void merge_end(struct merge *m)
{
	for (size_t i = 0; i < m->nruns; i++) {
		struct segment *seg = m->runs[i].seg;

		refs_release(&m->runs[i].refs);
		buf_release(&m->runs[i].stack);
		segment_index_close(m->runs[i].index);
		if (seg->bad_index && !seg->sealing) {
			segment_index_close(seg->index);
			segment_index_close(seg->front);
			seg->index = seg->front = NULL;
		}
	}
	prefix_set_release(&m->prefixes);
	buf_release(&m->missing);
	free(m->runs);
	free(m->heap);
	*m = (struct merge){0};
}

static bool may_have_prefixes(const struct run *run)
{
	if (run->by_refs)
		return true;
	return run->index != NULL ? segment_index_has_prefixes(run->index)
				  : !run->walked || run->saw_prefix;
}

static int add_prefixes(struct merge *m, struct run *run)
{
	int r = run_seek(run, slice_str(PREFIX_TOMBSTONE));

	while (r == 0 && (r = run_load(run)) == 1 &&
	       is_prefix_tombstone(run->head.key))
		r = prefix_set_add(&m->prefixes, run->head.key,
				   run->head.version);
	return r < 0 ? r : 0;
}

/* Moves the runs. */
static int load_prefixes(struct merge *m)
{
	int r = 0;

	if (m->prefixes_known)
		return 0;
	prefix_set_release(&m->prefixes);
	for (size_t i = 0; i < m->nruns && r == 0; i++)
		if (may_have_prefixes(&m->runs[i]))
			r = add_prefixes(m, &m->runs[i]);
	prefix_set_sort(&m->prefixes);
	m->prefixes_known = r == 0;
	return r;
}

static bool is_deleted(const struct merge *m, const struct index_entry *e)
{
	return m->prefixes.list.len != 0 &&
	       e->version < prefix_set_version(&m->prefixes, e->key);
}

static int seek(struct merge *m, struct slice key, bool reverse)
{
	int r = load_prefixes(m);

	m->nheap = 0;
	m->reverse = reverse;
	if (r != 0)
		return r;
	for (size_t i = 0; i < m->nruns; i++) {
		struct run *run = &m->runs[i];

		r = reverse ? run_seek_before(run, key) : run_seek(run, key);
		if (run->reader.window > AHEAD_BLOCKS / m->nruns + AHEAD_MIN)
			run->reader.window =
				AHEAD_BLOCKS / m->nruns + AHEAD_MIN;
		if (r == 0)
			r = run_load(run);
		if (r < 0)
			return r;
		if (r == 1)
			m->heap[m->nheap++] = run;
	}
	heap_build(m->heap, m->nheap, sizeof(struct run *), comes_first);
	m->mapped = true;
	return 0;
}

int merge_seek(struct merge *m, struct slice key)
{
	return seek(m, key, false);
}

int merge_seek_before(struct merge *m, struct slice key)
{
	return seek(m, key, true);
}

struct wanted {
	struct run *run;
	struct slice key;
	bool found;
};

/* Of the same version the last one counts. */
static int compare_item(void *arg, const struct stored_item *item,
			uint64_t offset)
{
	struct wanted *w = arg;

	w->run->saw_prefix |= is_prefix_tombstone(item->key);
	if (slice_eq(item->key, w->key) &&
	    (!w->found || item->version >= w->run->head.version)) {
		load_item(w->run, item, offset);
		w->found = true;
	}
	return 0;
}

/* Looks at all items, which for one key is cheaper than to sort them. */
static int run_walk(struct run *run, struct slice key)
{
	struct wanted wanted = {.run = run, .key = key};
	struct walk w;
	int r;

	run->walked = true;
	walk_begin(&w, run->seg, true);
	w.at = run->from;
	while ((r = walk_next(&w)) == 1) {
		r = walk_items(&w, compare_item, &wanted);
		if (r != 0)
			return r;
	}
	return r == 0 ? wanted.found : r;
}

/* The run's item of that key into run->head: 1; 0: it has none; KV_E... */
static int run_find(struct run *run, struct slice key, bool mapped)
{
	int r;

	if (!run->by_refs && run->index == NULL && !run->walked)
		return run_walk(run, key);
	if (!run->distrusts_index && run->index != NULL) {
		r = mapped ? segment_index_find(run->index, key, &run->head)
			   : segment_index_look_up(run->index, run->seg, key,
						   &run->head);
		if (r >= 0)
			return r;
	}
	r = run_seek(run, key);
	if (r == 0)
		r = run_load(run);
	return r == 1 ? slice_eq(run->head.key, key) : r;
}

/* As merge_find(). If *seg is not NULL, *e is known to be its item of the key,
 * and segments with only older items are passed over. */
static int find(struct merge *m, struct slice key, struct segment **seg,
		struct index_entry *e)
{
	struct run known = {.seg = *seg, .head = *e};
	const struct run *newest = *seg != NULL ? &known : NULL;
	int r;

	m->nheap = 0;
	for (size_t i = 0; i < m->nruns; i++) {
		struct run *run = &m->runs[i];

		if (known.seg != NULL &&
		    (run->seg == known.seg ||
		     (run->index != NULL &&
		      segment_index_version(run->index) < e->version)))
			continue;
		r = run_find(run, key, m->mapped);
		if (r < 0)
			return r;
		if (r == 1 && (newest == NULL || run_order(run, newest) < 0))
			newest = run;
	}
	if (newest == NULL)
		return 0;
	*seg = newest->seg;
	*e = newest->head;
	e->key = key;
	r = load_prefixes(m);
	return r != 0 ? r : !is_deleted(m, e);
}

int merge_find(struct merge *m, struct slice key, struct segment **seg,
	       struct index_entry *e)
{
	int r;

	*seg = NULL;
	*e = (struct index_entry){0};
	/* A write of a new key asks twice, and a second lookup sorts the
	 * records that have no index. */
	if (slice_eq(key, buf_slice(&m->missing)))
		return 0;
	r = find(m, key, seg, e);
	if (r == 0) {
		buf_clear(&m->missing);
		buf_append_slice(&m->missing, key);
	}
	if (r != 1)
		return r;
	r = segment_need_map(*seg);
	return r == 0 ? 1 : r;
}

int merge_is_newest(struct merge *m, struct segment *seg,
		    const struct index_entry *e)
{
	struct segment *found = seg;
	struct index_entry newest = *e;
	int r = find(m, e->key, &found, &newest);

	return r == 1 ? found == seg : r;
}

static int next_key(struct merge *m, struct segment **seg,
		    struct index_entry *e)
{
	int r;

	if (m->nheap == 0)
		return 0;
	*seg = m->heap[0]->seg;
	*e = m->heap[0]->head;
	e->key = index_key_keep(e->key, m->key);
	r = heap_advance(m);
	/* Older ones of the same key are passed over. */
	while (r == 0 && m->nheap != 0 &&
	       m->heap[0]->head.prefix == e->prefix &&
	       compare_rest(m->heap[0]->head.key, e->key) == 0)
		r = heap_advance(m);
	return r == 0 ? 1 : r;
}

int merge_next(struct merge *m, struct segment **seg, struct index_entry *e)
{
	int r;

	do
		r = next_key(m, seg, e);
	while (r == 1 && is_deleted(m, e));
	return r;
}
