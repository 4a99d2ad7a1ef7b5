/*
 * merger.c - see merger.h.
 *
 * A heap yields the entries in order, so the first of a key is its newest. A
 * deleted prefix comes before all keys that it covers, and a stack holds those
 * that cover the current key.
 */
#include "backup/file/merger.h"

#include "base/algo/heap.h"
#include "txn/typed.h"

#include <stdlib.h>

struct input {
	struct run run;
	unsigned level; /* how often its entries have been merged */
};

/* Keys with the first `len` bytes of the current one are deleted below that
 * version. */
struct cover {
	size_t len;
	uint64_t version;
};

struct pass {
	const struct merger *merger;
	bool keeps_deletions; /* older runs are not part of it */
	struct run_reader *readers, **heap;
	size_t count; /* in the heap */
	struct buf key, covers, payload;
	bool has_entry, has_cover; /* `key` has had its newest of that kind */
};

static struct input *inputs_of(const struct merger *m, size_t *n)
{
	*n = m->inputs.len / sizeof(struct input);
	return (void *)m->inputs.data;
}

/* Of equal entries, that of the later run. */
static bool comes_first(const void *x, const void *y)
{
	const struct run_reader *a = *(struct run_reader *const *)x;
	const struct run_reader *b = *(struct run_reader *const *)y;
	int order = entry_compare(&a->entry, &b->entry);

	return order != 0 ? order < 0 : a > b;
}

/* To the next entry that concerns the merge: 1, 0 at the end, or KV_E... */
static int advance(const struct merger *m, struct run_reader *reader)
{
	const struct entry *e = &reader->entry;
	int r;

	while ((r = run_reader_next(reader)) == 1) {
		bool wanted = slice_has_prefix(e->key, m->prefix);

		if (!wanted && slice_cmp(e->key, m->prefix) > 0)
			return 0;
		if (e->version <= m->limit &&
		    (wanted || ((e->flags & ENTRY_PREFIX) &&
				slice_has_prefix(m->prefix, e->key))))
			break;
	}
	return r;
}

static struct cover top_cover(const struct pass *p)
{
	struct cover c = {0};

	if (p->covers.len != 0)
		memcpy(&c, p->covers.data + p->covers.len - sizeof(c),
		       sizeof(c));
	return c;
}

/* A prefix of clients' keys does not cover subkeys. */
static bool is_covered(const struct pass *p, const struct entry *e)
{
	struct cover c = top_cover(p);

	return e->version < c.version &&
	       (c.len >= strlen(SUBKEY_PREFIX) || !key_is_subkey(e->key));
}

/* Whether the entry decides about its key or prefix. */
static bool is_newest(struct pass *p, const struct entry *e)
{
	size_t shared = keys_shared(buf_slice(&p->key), e->key);
	bool *had = e->flags & ENTRY_PREFIX ? &p->has_cover : &p->has_entry;

	if (shared != e->key.len || shared != p->key.len) {
		while (top_cover(p).len > shared)
			p->covers.len -= sizeof(struct cover);
		p->key.len = shared;
		buf_append(&p->key, e->key.data + shared, e->key.len - shared);
		p->has_entry = p->has_cover = false;
	}
	if (*had)
		return false;
	*had = true;
	if (is_covered(p, e))
		return false;
	if (e->flags & ENTRY_PREFIX)
		buf_append(&p->covers, &(struct cover){e->key.len, e->version},
			   sizeof(struct cover));
	return true;
}

static int take_first(struct pass *p, merger_entry_fn *fn, void *arg)
{
	struct run_reader *reader = p->heap[0];
	struct entry *e = &reader->entry;
	bool newest = is_newest(p, e);
	int r = 0;

	if (buf_failed(&p->key) || buf_failed(&p->covers))
		return backup_no_memory();
	if (newest && (p->keeps_deletions || !(e->flags & ENTRY_DELETED))) {
		r = run_load(reader->run, e, &p->payload);
		if (r == 0)
			r = fn(arg, e);
	}
	if (r != 0)
		return r;
	r = advance(p->merger, reader);
	if (r == 0)
		p->heap[0] = p->heap[--p->count];
	if (r >= 0 && p->count > 1)
		heap_sift_down(p->heap, p->count, sizeof(struct run_reader *),
			       0, comes_first);
	return r < 0 ? r : 0;
}

static int merge(struct pass *p, const struct input *inputs, size_t n,
		 merger_entry_fn *fn, void *arg)
{
	int r = 0;

	p->readers = calloc(n + 1, sizeof(*p->readers));
	p->heap = calloc(n + 1, sizeof(struct run_reader *));
	if (p->readers == NULL || p->heap == NULL) {
		free(p->readers);
		free(p->heap);
		return backup_no_memory();
	}
	for (size_t i = 0; i < n && r >= 0; i++) {
		run_reader_init(&p->readers[i], &inputs[i].run,
				p->merger->prefix);
		r = advance(p->merger, &p->readers[i]);
		if (r == 1)
			p->heap[p->count++] = &p->readers[i];
	}
	r = r < 0 ? r : 0;
	heap_build(p->heap, p->count, sizeof(struct run_reader *), comes_first);
	while (r == 0 && p->count != 0)
		r = take_first(p, fn, arg);
	for (size_t i = 0; i < n; i++)
		run_reader_release(&p->readers[i]);
	free(p->readers);
	free(p->heap);
	buf_release(&p->key);
	buf_release(&p->covers);
	buf_release(&p->payload);
	return r;
}

static int add_to_run(void *writer, const struct entry *e)
{
	return run_writer_add(writer, e);
}

/* Replaces the last runs by one: those of the lowest level, and at least a
 * quarter of all. So each entry is merged a logarithmic number of times. */
static int collapse(struct merger *m)
{
	size_t n;
	struct input *inputs = inputs_of(m, &n);
	size_t first = n - (n + 7) / 4;
	struct pass p = {.merger = m, .keeps_deletions = true};
	struct run_writer w;
	struct pack *spool;
	int r = pack_create_temporary(&spool, m->packer, m->fs, m->spool_dir);

	if (r != 0)
		return r;
	/* The first is usually a base, and much larger than the others. */
	while (first > 1 && inputs[first - 1].level == inputs[first].level)
		first--;
	run_writer_init(&w, spool);
	pack_drop(spool);
	r = merge(&p, inputs + first, n - first, add_to_run, &w);
	if (r == 0)
		r = run_writer_finish(&w);
	if (r == 0) {
		for (size_t i = first; i < n; i++)
			run_release(&inputs[i].run);
		inputs[first].run = w.run;
		inputs[first].level++;
		w.run = (struct run){0};
		m->inputs.len = (first + 1) * sizeof(*inputs);
	}
	run_writer_release(&w);
	return r;
}

int merger_add(void *merger, struct run *run)
{
	struct merger *m = merger;
	int r = m->inputs.len / sizeof(struct input) >= m->fan_in ? collapse(m)
								  : 0;

	if (r == 0)
		buf_append(&m->inputs, &(struct input){.run = *run},
			   sizeof(struct input));
	if (r == 0 && buf_failed(&m->inputs))
		r = backup_no_memory();
	if (r != 0)
		run_release(run);
	return r;
}

int merger_run(struct merger *m, merger_entry_fn *fn, void *arg)
{
	struct pass p = {.merger = m};
	size_t n;
	const struct input *inputs = inputs_of(m, &n);

	return merge(&p, inputs, n, fn, arg);
}

void merger_release(struct merger *m)
{
	size_t n;
	struct input *inputs = inputs_of(m, &n);

	for (size_t i = 0; i < n; i++)
		run_release(&inputs[i].run);
	buf_release(&m->inputs);
}
