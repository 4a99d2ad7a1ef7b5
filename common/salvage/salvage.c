/*
 * salvage.c - copies the newest intact item of each key that the scan has found
 * to a new store, and reports the keys that have lost a newer one.
 */
#include "salvage/salvage.h"

#include "exec/exec.h"
#include "ops/floor.h"
#include "salvage/salvage_collections.h"
#include "segment/prefix_tombstone.h"
#include "store/access/dimension.h"
#include "store/open/open.h"
#include "store/write/collect.h"
#include "store/write/compression.h"
#include "txn/vector.h"

#include <errno.h>
#include <stdlib.h>

#define BATCH 1000

struct salvage_copy {
	struct store *to;
	struct change batch[BATCH + 1]; /* a head comes with its owner record */
	size_t used, bytes;
	struct arena
		values;	 /* what the batch points to, outside the segments */
	size_t dims;	 /* of the vectors that are kept */
	bool floor_lost; /* a copy of the token floor */
};

/* By key, and then the item that recovery would take first. */
static int item_order(const void *a, const void *b)
{
	const struct found_item *x = a, *y = b;
	int c;

	if (x->prefix != y->prefix)
		return x->prefix < y->prefix ? -1 : 1;
	c = slice_cmp(x->item.key, y->item.key);
	if (c != 0)
		return c;
	if (x->item.version != y->item.version)
		return x->item.version > y->item.version ? -1 : 1;
	if (x->seg != y->seg)
		return x->seg->header.number > y->seg->header.number ? -1 : 1;
	return (x->offset < y->offset) - (x->offset > y->offset);
}

/* Compaction may have left a copy of a lost item in another segment. An item of
 * the same version in the same segment is an earlier write of one batch. */
static void use_copies(struct salvage *v)
{
	const struct found_item *end = v->items + v->nitems;

	for (struct found_item *f = v->items; f < end; f++)
		for (const struct found_item *copy = f + 1;
		     f->lost && copy < end &&
		     copy->item.version == f->item.version &&
		     slice_eq(copy->item.key, f->item.key);
		     copy++)
			if (copy->seg != copy[-1].seg && !copy->lost)
				*f = *copy;
}

/* `older`: what the key has instead, or NULL. */
static void say_lost_key(struct salvage *v, const struct stored_item *item,
			 const struct stored_item *older)
{
	char text[KEY_TEXT_MAX];
	unsigned long long version = item->version;

	key_text(item->key, text);
	if (older == NULL) {
		salvage_say(v, "key '%s': version %llu is lost", text, version);
		v->report->lost_keys++;
	} else {
		salvage_say(v,
			    "key '%s': version %llu is lost; the older version "
			    "%llu is "
			    "kept",
			    text, version, (unsigned long long)older->version);
		v->report->older_keys++;
	}
}

static void add_change(struct salvage_copy *c, struct change change)
{
	c->batch[c->used++] = change;
	c->bytes += change_bytes(&change);
}

static int put_batch(struct salvage_copy *c)
{
	int r = c->used == 0 ? 0 : store_append(c->to, c->batch, c->used);

	c->used = c->bytes = 0;
	if (r == 0)
		r = store_sync(c->to);
	arena_empty(&c->values);
	return r;
}

/* Of a head with subkeys: whether it is kept. If so, adds its owner record. */
static bool keep_collection(struct salvage *v, struct salvage_copy *c,
			    const struct found_item *head)
{
	char text[KEY_TEXT_MAX];
	const char *what =
		head_is_chunked(head->item.value) ? "string" : "collection";
	char *owner = arena_alloc(&c->values, 1, OWNER_KEY_BYTES);

	key_text(head->item.key, text);
	if (owner == NULL) {
		v->failed = -ENOMEM;
		return false;
	}
	if (!head->kept) {
		salvage_say(v, "key '%s': the %s is incomplete and is dropped",
			    text, what);
		v->report->lost_keys++;
		return false;
	}
	if (head->partial)
		salvage_say(v,
			    "key '%s': some elements are lost or have older "
			    "values; the others are kept",
			    text);
	else if (v->report->unnamed)
		salvage_say(
			v,
			"key '%s': the %s is kept, but may lack some changes",
			text, what);
	add_change(c, (struct change){
			      .kind = CHANGE_SET,
			      .key = owner_key(owner,
					       stored_generation(&head->item)),
			      .value = head->item.key,
		      });
	return true;
}

static struct slice plain_value(struct salvage *v, struct arena *values,
				struct stored_item item)
{
	struct compression *c = &v->from->compression;
	char *to;

	if (!(item.flags & ITEM_COMPRESSED))
		return item.value;
	to = arena_alloc(values, 1, item_plain_length(&item));
	if (to == NULL ||
	    item_decompress(&c->decompressor, &c->dictionaries, &item, to) != 0)
		v->failed = -ENOMEM; /* it has been tried before */
	return item.value;
}

/* Loads the dictionaries, gives the new store the same setting, and counts what
 * cannot be decompressed as lost. */
static int take_compression(struct salvage *v, struct store *to)
{
	struct compression *c = &v->from->compression;
	const struct dictionary *d;
	int r = 0;

	for (size_t i = 0; i < v->nitems && (r == 0 || r == KV_EDAMAGED); i++)
		if (key_is_dictionary(v->items[i].item.key) &&
		    !v->items[i].lost)
			r = compression_take(c, &v->items[i].item);
	for (size_t i = 0; i < v->nitems && (r == 0 || r == KV_EDAMAGED); i++) {
		struct stored_item item = v->items[i].item;

		if (v->items[i].lost || !(item.flags & ITEM_COMPRESSED))
			continue;
		r = item_decompress(&c->decompressor, &c->dictionaries, &item,
				    NULL);
		v->items[i].lost = r != 0;
	}
	if (r != 0 && r != KV_EDAMAGED)
		return r;
	d = dictionary_find(&c->dictionaries, c->setting.id);
	return !c->setting.on
		       ? 0
		       : compression_set(to, true,
					 d != NULL ? slice_of(d->bytes, d->len)
						   : slice_str(""),
					 false);
}

/* Copies the key whose items begin at `newest`. */
static void copy_key(struct salvage *v, struct salvage_copy *c,
		     struct found_item *newest)
{
	const struct found_item *f = found_value(v, newest);
	struct slice key = newest->item.key;

	if (key_is_dictionary(key) ||
	    (key_generation(key) != 0 && !newest->kept))
		return;
	if (f != NULL && stored_generation(&f->item) != 0 &&
	    !found_has_expired(v, f) && !keep_collection(v, c, f))
		return;
	if (newest->lost && !found_is_deletion(newest) && !key_is_subkey(key)) {
		say_lost_key(v, &newest->item, f != NULL ? &f->item : NULL);
		c->floor_lost |= slice_eq(key, slice_str(FLOOR_KEY));
	} else if (f != NULL && f->partial) {
		v->report->older_keys++;
	}
	if (f == NULL || found_has_expired(v, f))
		return;
	if (item_payload(&f->item) > FS_DIRECT_ALIGN && f->seg->file != NULL)
		file_prefetch(f->seg->file, f->item.value.data,
			      item_payload(&f->item));
	add_change(c, (struct change){
			      .kind = CHANGE_SET,
			      .key = key,
			      .value = plain_value(v, &c->values, f->item),
			      .vector = f->item.vector,
			      .expires_ms = f->item.expires_ms,
			      .typed = (f->item.flags & ITEM_TYPED) != 0,
		      });
	if (f->item.vector.len != 0)
		c->dims = vector_dims(f->item.vector);
	v->report->kept += !key_is_system(key);
}

/* Drops the items that a prefix tombstone deletes, readable or not. */
static int apply_prefix_tombstones(struct salvage *v)
{
	struct prefix_set set = {0};
	size_t kept = 0;
	int r = 0;

	for (size_t i = 0; i < v->nitems && r == 0; i++)
		if (is_prefix_tombstone(v->items[i].item.key))
			r = prefix_set_add(&set, v->items[i].item.key,
					   v->items[i].item.version);
	prefix_set_sort(&set);
	for (size_t i = 0; i < v->nitems; i++)
		if (v->items[i].item.version >=
		    prefix_set_version(&set, v->items[i].item.key))
			v->items[kept++] = v->items[i];
	v->nitems = kept;
	prefix_set_release(&set);
	return r;
}

static int write_all(struct salvage *v, struct salvage_copy *c)
{
	struct store *to = c->to;
	int r = apply_prefix_tombstones(v);

	/* Versions go on from the highest seen, and so do fencing tokens. */
	for (size_t i = 0; i < v->nitems; i++)
		if (v->items[i].item.version > to->commit.version &&
		    v->items[i].item.version < VERSION_MAX / 2)
			to->commit.version = v->items[i].item.version;
	if (r == 0)
		r = take_compression(v, to);
	if (r != 0 || v->nitems == 0)
		return r;
	qsort(v->items, v->nitems, sizeof(*v->items), item_order);
	use_copies(v);
	r = salvage_mark_collections(v);
	for (size_t i = 0; i < v->nitems && r == 0; i++) {
		if (found_is_newest(v, &v->items[i]))
			copy_key(v, c, &v->items[i]);
		if (v->failed)
			return err_sys(-v->failed, "cannot salvage '%s'",
				       v->from->dir);
		if (c->used >= BATCH || c->bytes > KV_VALUE_MAX)
			r = put_batch(c);
	}
	return r == 0 ? put_batch(c) : r;
}

/* What was derived from items that may be lost. */

static int mend_collections(struct salvage *v, struct store *to)
{
	char text[KEY_TEXT_MAX];
	int r = 0;

	for (size_t i = 0; i < v->nitems && r == 0; i++) {
		struct slice key = v->items[i].item.key;
		bool changed = false;

		if (v->items[i].kept && !key_is_subkey(key))
			r = salvage_mend_collection(to, key, &changed);
		if (r == 0 && changed)
			salvage_say(v,
				    "key '%s': the collection has lost "
				    "changes; it is "
				    "rebuilt from the elements that remain",
				    key_text(key, text));
	}
	return r;
}

static int mend_dimension(struct store *to, size_t dims)
{
	const struct vector_use use = {dims, slice_str("")};
	char value[DIMENSION_VALUE_MAX];
	struct change change;

	if (dims == 0 || store_vector_dims(to) == dims ||
	    !dimension_update(to, use, value, &change))
		return 0;
	return store_append(to, &change, 1);
}

/* The lost writes may include the floor, or the highest versions. */
static int mend_floor(struct store *to)
{
	const struct request req = {
		.op = OP_RAISE_FLOOR,
		.floor = floor_after_loss(store_now(to)),
	};
	struct reply reply;

	store_execute(to, &req, &reply);
	return reply.code;
}

static int fill(struct salvage *v, const char *dir,
		const struct store_options *options)
{
	struct salvage_copy c = {0};
	int r = store_open(&c.to, dir, options);

	if (r != 0)
		return r;
	r = write_all(v, &c);
	if (r == 0)
		r = mend_collections(v, c.to);
	if (r == 0)
		r = mend_dimension(c.to, c.dims);
	if (r == 0 && (c.floor_lost || v->report->unnamed))
		r = mend_floor(c.to);
	if (r == 0)
		r = store_sync(c.to);
	if (r == 0) /* writes the indexes and the files of store/copies.h */
		r = store_maintain(c.to);
	if (r == 0)
		r = store_close(c.to);
	else
		(void)store_close(c.to); /* the first error is returned */
	arena_release(&c.values);
	return r;
}

/* The directories. */

struct salvage_listing {
	struct buf names; /* of the store's files, each with its NUL */
	bool unfinished, importing;
};

static void note_file(void *arg, const char *name)
{
	struct salvage_listing *l = arg;

	l->importing |= strcmp(name, IMPORT_MARKER) == 0;
	if (strcmp(name, SALVAGE_MARKER) == 0)
		l->unfinished = true;
	else if (store_owns_file(name))
		buf_append(&l->names, name, strlen(name) + 1);
}

static int list_files(const struct store *s, struct salvage_listing *l)
{
	int r = fs_list(s->fs, s->dir, note_file, l);

	if (r == 0 && buf_failed(&l->names))
		r = -ENOMEM;
	return r == 0 ? 0 : err_sys(-r, "cannot read '%s'", s->dir);
}

static int check_source(const struct store *from)
{
	struct salvage_listing l = {0};
	int r = list_files(from, &l);

	buf_release(&l.names);
	if (r == 0 && l.unfinished)
		return store_refuse_unfinished(from->dir);
	if (r == 0 && l.importing)
		return err_set(KV_EFORMAT,
			       "'%s' has a pending snapshot import; start the "
			       "node once to finish it",
			       from->dir);
	return r;
}

static int check_empty(const char *dir, const struct store_options *options)
{
	struct store *s;
	bool empty;
	int r = store_open(&s, dir, options);

	if (r != 0)
		return r;
	empty = keydir_count(&s->keys) == 0;
	r = store_close(s);
	return empty ? r : err_set(KV_EUSAGE, "'%s' is not empty", dir);
}

/* `target` only holds the lock. The marker keeps every program from opening the
 * new store until it is complete, and lets the next salvage start over. */
static int salvage_into(struct salvage *v, struct store *target)
{
	const struct store_options options = {
		.fs = target->fs, .create = true, .salvaging = true};
	struct salvage_listing l = {0};
	struct file *marker = NULL;
	int r = list_files(target, &l);

	if (r == 0 && l.names.len != 0)
		r = l.unfinished ? directory_remove(target, &l.names)
				 : check_empty(target->dir, &options);
	buf_release(&l.names);
	if (r != 0)
		return r;
	r = directory_open(target->fs, target->dir, SALVAGE_MARKER,
			   FS_WRITE | (l.unfinished ? 0 : FS_CREATE), &marker);
	if (r == 0)
		r = file_sync(marker);
	file_close(marker);
	if (r == 0)
		r = fs_sync_dir(target->fs, target->dir);
	if (r != 0)
		return err_sys(-r, "cannot write in '%s'", target->dir);
	r = fill(v, target->dir, &options);
	if (r != 0)
		return r;
	r = directory_unlink(target->fs, target->dir, SALVAGE_MARKER);
	if (r == 0)
		r = fs_sync_dir(target->fs, target->dir);
	return r == 0 ? 0 : err_sys(-r, "cannot finish '%s'", target->dir);
}

int store_salvage(const char *dir, const char *to_dir, struct fs *fs,
		  store_lost_fn *lost, void *arg,
		  struct store_salvage_report *report)
{
	struct store_options from = {.fs = fs, .role = STORE_INSPECTOR};
	struct store_options create = {.fs = fs, .create = true};
	struct salvage v = {.lost = lost, .arg = arg, .report = report};
	struct store *target;
	int r;

	*report = (struct store_salvage_report){0};
	r = store_open_unread(&v.from, dir, &from);
	if (r != 0)
		return r;
	r = check_source(v.from);
	if (r == 0)
		r = salvage_scan(&v);
	if (r == 0)
		r = store_open_unread(&target, to_dir, &create);
	if (r == 0) {
		r = salvage_into(&v, target);
		(void)store_close(target); /* it has written nothing */
	}
	free(v.items);
	for (unsigned i = 0; i < COPY_KINDS; i++)
		buf_release(&v.copies[i]);
	arena_release(&v.keys);
	(void)store_close(v.from);
	return r;
}
