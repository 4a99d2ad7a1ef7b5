/*
 * run.c - see run.h.
 *
 * A merge holds one block of each run, so blocks are small and large values
 * stay outside them.
 */
#include "backup/file/run.h"

#include "base/algo/varint.h"
#include "kv.h"

#define BLOCK_BYTES (60u << 10)
#define INLINE_MAX (32u << 10)
#define BLOCK_MAX (256u << 10)
#define INDEXED_KEY_MAX 48u

void run_release(struct run *run)
{
	pack_drop(run->pack);
	buf_release(&run->index);
	*run = (struct run){0};
}

void run_writer_init(struct run_writer *w, struct pack *pack)
{
	*w = (struct run_writer){.run.pack = pack_hold(pack)};
}

void run_writer_release(struct run_writer *w)
{
	run_release(&w->run);
	buf_release(&w->block);
	buf_release(&w->first_key);
	buf_release(&w->last_key);
	buf_release(&w->payload);
}

static struct slice indexed_part(struct slice key)
{
	return slice_of(key.data,
			key.len < INDEXED_KEY_MAX ? key.len : INDEXED_KEY_MAX);
}

int run_writer_finish(struct run_writer *w)
{
	struct buf *index = &w->run.index;
	struct frame_ref ref;
	int r;

	if (buf_failed(&w->block) || buf_failed(&w->first_key))
		return backup_no_memory();
	if (w->block.len == 0)
		return 0;
	r = pack_put(w->run.pack, buf_slice(&w->block), &ref);
	if (r != 0)
		return r;
	varint_append(index, ref.offset);
	varint_append(index, ref.size);
	varint_append(index, ref.sum);
	varint_append(index, w->first_key.len);
	buf_append_slice(index, buf_slice(&w->first_key));
	buf_clear(&w->block);
	buf_clear(&w->first_key);
	buf_clear(&w->last_key);
	return buf_failed(index) ? backup_no_memory() : 0;
}

static int put_large(struct run_writer *w, struct entry *e)
{
	struct slice bytes = e->value;
	int r;

	if (e->vector.len != 0) {
		buf_append_slice(&w->payload, e->value);
		buf_append_slice(&w->payload, e->vector);
		if (buf_failed(&w->payload))
			return backup_no_memory();
		bytes = buf_slice(&w->payload);
	}
	e->flags |= ENTRY_LARGE;
	r = pack_put(w->run.pack, bytes, &e->large);
	buf_release(&w->payload);
	return r;
}

int run_writer_add(struct run_writer *w, const struct entry *e)
{
	size_t shared = keys_shared(buf_slice(&w->last_key), e->key);
	struct entry stored = *e;
	int r = entry_payload(e) > INLINE_MAX ? put_large(w, &stored) : 0;

	if (r != 0)
		return r;
	if (w->block.len == 0)
		buf_append_slice(&w->first_key, indexed_part(e->key));
	entry_append(&w->block, &stored, shared);
	w->run.has_prefixes |= (e->flags & ENTRY_PREFIX) != 0;
	buf_clear(&w->last_key);
	buf_append_slice(&w->last_key, e->key);
	return w->block.len >= BLOCK_BYTES ? run_writer_finish(w) : 0;
}

static bool take_block(struct slice *index, struct frame_ref *ref,
		       struct slice *first_key)
{
	uint64_t len;

	return varint_take(index, &ref->offset) &&
	       varint_take(index, &ref->size) &&
	       varint_take(index, &ref->sum) && varint_take(index, &len) &&
	       bytes_take(index, len, first_key);
}

void run_reader_init(struct run_reader *r, const struct run *run,
		     struct slice from)
{
	struct slice rest = buf_slice(&run->index), here = rest, key;
	struct frame_ref ref;

	*r = (struct run_reader){.run = run, .blocks = rest};
	while (!run->has_prefixes && take_block(&rest, &ref, &key) &&
	       slice_cmp(key, indexed_part(from)) < 0) {
		r->blocks = here;
		here = rest;
	}
}

/* For each block, the index from there on. */
int run_list_blocks(const struct run *run, struct buf *list)
{
	struct slice rest = buf_slice(&run->index), here = rest, key;
	struct frame_ref ref;

	for (; take_block(&rest, &ref, &key); here = rest)
		buf_append(list, &here, sizeof(here));
	return buf_failed(list) ? backup_no_memory() : 0;
}

void run_reader_seek(struct run_reader *r, const struct run *run,
		     const struct buf *list, struct slice from)
{
	const struct slice *blocks = (const void *)list->data;
	size_t low = 0, high = list->len / sizeof(*blocks);

	*r = (struct run_reader){.run = run, .blocks = buf_slice(&run->index)};
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		struct slice rest = blocks[middle], key;
		struct frame_ref ref;

		if (take_block(&rest, &ref, &key) &&
		    slice_cmp(key, indexed_part(from)) < 0) {
			r->blocks = blocks[middle];
			low = middle + 1;
		} else {
			high = middle;
		}
	}
}

void run_reader_release(struct run_reader *r)
{
	buf_release(&r->block);
	buf_release(&r->key);
}

static int next_block(struct run_reader *r)
{
	struct frame_ref ref;
	struct slice key;
	int code;

	if (!take_block(&r->blocks, &ref, &key))
		return pack_damaged(r->run->pack, r->offset);
	code = pack_get(r->run->pack, &ref, BLOCK_MAX, &r->block);
	r->offset = ref.offset;
	r->entries = buf_slice(&r->block);
	buf_clear(&r->key);
	return code;
}

int run_reader_next(struct run_reader *r)
{
	size_t shared;

	if (r->entries.len == 0) {
		int code;

		if (r->blocks.len == 0)
			return 0;
		code = next_block(r);
		if (code != 0)
			return code;
	}
	if (!entry_take(&r->entries, &r->entry, &shared) || shared > r->key.len)
		return pack_damaged(r->run->pack, r->offset);
	r->key.len = shared;
	buf_append_slice(&r->key, r->entry.key);
	r->entry.key = buf_slice(&r->key);
	return buf_failed(&r->key) ? backup_no_memory() : 1;
}

int run_load(const struct run *run, struct entry *e, struct buf *room)
{
	int r;

	if (!(e->flags & ENTRY_LARGE))
		return 0;
	r = pack_get(run->pack, &e->large, entry_payload(e), room);
	if (r != 0)
		return r;
	if (room->len != entry_payload(e))
		return pack_damaged(run->pack, e->large.offset);
	e->value.data = room->data;
	e->vector.data = room->data + e->value.len;
	e->flags &= ~(unsigned)ENTRY_LARGE;
	return 0;
}
