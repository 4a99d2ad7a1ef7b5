/*
 * collections.c - see collections.h.
 */
#include "backup/collections.h"

#include "base/err.h"
#include "txn/typed.h"
#include "types/export.h"

#define SUBKEY_MAX (SUBKEY_HEAD + ENTRY_NAME_MAX + 1u)

/* Each collection begins with a search through one block. */
#define SPOOL_BLOCK_BYTES (8u << 10)

int collections_add(struct sorter *s, struct part_numbers *n,
		    const struct item *item)
{
	struct entry e = entry_from_item(item);
	char key[SUBKEY_HEAD + 8], number[GENERATION_BYTES];
	struct buf first = {0};
	struct part p;
	int r;

	if (part_open(&p, item->value) && p.continued) {
		uint64_t index = htobe64(++n->part);

		(void)subkey_prefix(key, n->collection);
		memcpy(key + SUBKEY_HEAD, &index, sizeof(index));
		return sorter_add(
			s, &(struct entry){.key = slice_of(key, sizeof(key)),
					   .value = item->value});
	}
	put_le64(number, ++n->collection);
	buf_append(&first, number, sizeof(number));
	buf_append_slice(&first, item->value);
	e.value = buf_slice(&first);
	e.flags |= ENTRY_PARTS;
	r = buf_failed(&first) ? backup_no_memory() : sorter_add(s, &e);
	buf_release(&first);
	return r;
}

static struct slice first_part(struct slice value)
{
	struct slice number;

	return bytes_take(&value, GENERATION_BYTES, &number)
		       ? value
		       : slice_of(NULL, 0);
}

bool collections_describe(unsigned flags, struct slice value, struct part *p)
{
	if (flags & ENTRY_PARTS)
		return part_open(p, first_part(value));
	return item_part(&(struct item){.value = value,
					.typed = (flags & ENTRY_TYPED) != 0},
			 p);
}

/* ---- subkeys ---- */

static int add_subkey(void *writer, const struct entry *e)
{
	struct run_writer *w = writer;
	int r = run_writer_add(w, e);

	return r == 0 && w->block.len >= SPOOL_BLOCK_BYTES
		       ? run_writer_finish(w)
		       : r;
}

static int merge_subkeys(struct subkeys *s)
{
	struct archive *a = s->archive;
	struct merger m = archive_merger(a, a->spool_dir);
	struct pack *spool;
	int r = pack_create_temporary(&spool, &a->packer, a->fs, a->spool_dir);

	if (r != 0)
		return r;
	run_writer_init(&s->merged, spool);
	pack_drop(spool);
	s->is_merged = true;
	m.prefix = s->prefix.len != 0 ? s->prefix : slice_str(SUBKEY_PREFIX);
	r = timeline_merge(a, s->point, &m);
	if (r == 0)
		r = merger_run(&m, add_subkey, &s->merged);
	if (r == 0)
		r = run_writer_finish(&s->merged);
	merger_release(&m);
	return r != 0 ? r : run_list_blocks(&s->merged.run, &s->blocks);
}

void subkeys_release(struct subkeys *s)
{
	if (s->is_merged)
		run_writer_release(&s->merged);
	buf_release(&s->blocks);
	buf_release(&s->payload);
}

struct reading {
	struct subkeys *subkeys;
	struct item item;
	collections_part_fn *fn;
	void *arg;
	int result;
	bool ended, damaged;
};

/* Passes the subkeys whose names begin with `tag` to `fn`. */
static int each_subkey(struct reading *r, uint64_t generation, struct slice tag,
		       entry_fn *fn, void *arg)
{
	struct subkeys *s = r->subkeys;
	char room[SUBKEY_MAX];
	struct slice prefix = subkey_prefix(room, generation);
	struct run_reader reader;
	struct entry *e = &reader.entry;
	int code = s->is_merged ? 0 : merge_subkeys(s);

	if (code != 0)
		return code;
	if (tag.len != 0)
		memcpy(room + prefix.len, tag.data, tag.len);
	prefix.len += tag.len;
	run_reader_seek(&reader, &s->merged.run, &s->blocks, prefix);
	while ((code = run_reader_next(&reader)) == 1) {
		if (slice_cmp(e->key, prefix) < 0)
			continue;
		if (!slice_has_prefix(e->key, prefix))
			break;
		if (e->flags & ENTRY_DAMAGED) {
			r->damaged = true;
			continue;
		}
		code = run_load(reader.run, e, &s->payload);
		if (code != 0 || !fn(arg,
				     slice_of(e->key.data + SUBKEY_HEAD,
					      e->key.len - SUBKEY_HEAD),
				     e->value))
			break;
	}
	run_reader_release(&reader);
	return code < 0 ? code : 0;
}

/* ---- chunked strings ---- */

struct joining {
	char *bytes;
	size_t len, next;
};

static bool join_chunk(void *arg, struct slice name, struct slice chunk)
{
	struct joining *j = arg;

	if (chunk_index(slice_of(name.data - SUBKEY_HEAD,
				 SUBKEY_HEAD + name.len)) != j->next ||
	    j->next == chunk_count(j->len))
		return false;
	chunk_copy(j->bytes, 0, j->len, j->next++, chunk);
	return true;
}

int collections_read_string(struct subkeys *s, struct slice head,
			    struct buf *out, bool *intact)
{
	struct joining j = {.len = chunked_length(head)};
	struct reading r = {.subkeys = s};
	int code;

	buf_clear(out);
	j.bytes = buf_reserve(out, j.len + 1);
	if (j.bytes == NULL)
		return backup_no_memory();
	code = each_subkey(&r, head_generation(head), slice_str(""), join_chunk,
			   &j);
	*intact = j.next == chunk_count(j.len);
	buf_advance(out, *intact ? j.len : 0);
	return code;
}

/* ---- parts ---- */

static bool pass_on(void *arg, struct slice part, struct slice next)
{
	struct reading *r = arg;

	(void)next;
	r->item.value = part;
	r->ended = item_is_last(&r->item);
	r->result = r->fn(r->arg, &r->item);
	return r->result == 0;
}

static bool pass_stored(void *arg, struct slice name, struct slice part)
{
	return pass_on(arg, part, name);
}

static int read_parts(struct reading *r, struct slice value)
{
	struct slice first = first_part(value), none = {0};
	struct part p;

	if (!part_open(&p, first) || !pass_on(r, first, none) || r->ended)
		return 0;
	return each_subkey(r, get_le64(value.data), none, pass_stored, r);
}

static int read_typed(struct reading *r, struct slice value)
{
	const struct item head = {
		.key = r->item.key, .value = value, .typed = true};
	struct txn t = {0};
	struct exporter x;
	int code = 0;

	if (!export_begin(&x, &t, &head, slice_of(NULL, 0), pass_on, r))
		return 0;
	if (x.collection.generation == 0)
		collection_scan(&x.collection, &x.entries, export_entry, &x);
	else
		code = each_subkey(r, x.collection.generation, x.entries.prefix,
				   export_entry, &x);
	if (code != 0)
		x.stopped = true;
	(void)export_end(&x);
	return code != 0 ? code : t.failed;
}

int collections_read(struct subkeys *s, const struct entry *head,
		     collections_part_fn *fn, void *arg, bool *intact)
{
	struct reading r = {
		.subkeys = s,
		.item = {.key = head->key,
			 .expires_ms = head->expires_ms,
			 .found = true,
			 .part = true},
		.fn = fn,
		.arg = arg,
	};
	int code = head->flags & ENTRY_PARTS ? read_parts(&r, head->value)
					     : read_typed(&r, head->value);

	*intact = r.ended && !r.damaged;
	return code != 0 ? code : r.result;
}
