/*
 * salvage_collections.c - which collections can be salvaged.
 *
 * A collection needs a head, if only an older one. It keeps the subkeys that
 * remain, and is mended after the copy. Owner records are made from the heads.
 * A chunked string is one value, and is dropped at any sign of a lost part.
 */
#include "salvage/salvage_collections.h"

#include "exec/exec.h"
#include "store/write/collect.h"
#include "types/mend.h"

#include <stdlib.h>
#include <sys/param.h>

struct found {
	struct found_item *first, *end;
};

/* The newest item of the first key that is not before `key`. */
static struct found_item *seek(struct found all, struct slice key)
{
	while (all.first < all.end) {
		struct found_item *middle =
			all.first + (all.end - all.first) / 2;

		if (slice_cmp(middle->item.key, key) < 0)
			all.first = middle + 1;
		else
			all.end = middle;
	}
	return all.first;
}

static struct found with_prefix(struct found all, struct slice prefix)
{
	struct found some = {seek(all, prefix), seek(all, prefix)};

	while (some.end != all.end &&
	       slice_has_prefix(some.end->item.key, prefix))
		some.end++;
	return some;
}

/* The newest item of a chunk; one of version 0 if there is none. */
static struct stored_item chunk_at(struct found chunks,
				   const struct stored_item *head, size_t index)
{
	char room[CHUNK_KEY_BYTES];
	const struct found_item *f =
		seek(chunks, chunk_key(room, stored_generation(head), index));

	return f != chunks.end ? f->item : (struct stored_item){0};
}

/* Whether the chunks lack a write between two successive heads. */
static bool lacks_write(const struct salvage *v, struct found chunks,
			const struct stored_item *old,
			const struct stored_item *now)
{
	uint64_t n =
		chunked_overwrites(now->value) - chunked_overwrites(old->value);
	struct slice log = slice_from(now->value, CHUNKED_HEAD), replaced, next;
	size_t len = chunked_length(old->value), offset;
	bool spans_gap = MAX(old->version + 1, v->lost_oldest) <=
			 MIN(now->version - 1, v->lost_newest);
	bool is_one_overwrite = n == 1 && len == chunked_length(now->value) &&
				old->expires_ms == now->expires_ms;

	for (; n != 0 && chunked_take_undo(&log, &offset, &replaced); n--)
		for (size_t i = offset / CHUNK_BYTES;
		     i < chunk_count(offset + replaced.len); i++)
			if (chunk_at(chunks, now, i).version <= old->version)
				return true;
	if (!spans_gap || is_one_overwrite)
		return false;
	/* An append into the next chunk also writes the former last one. */
	next = chunk_at(chunks, now, len / CHUNK_BYTES + 1).value;
	return n != 0 || (next.len != 0 && next.data[0] != 0 &&
			  chunk_at(chunks, now, len / CHUNK_BYTES).version <=
				  old->version);
}

static bool string_is_whole(const struct salvage *v,
			    const struct found_item *head, struct found chunks)
{
	const struct found_item *f, *newer = NULL;
	uint64_t torn = 0, oldest = UINT64_MAX;
	size_t n = 0;

	if (head->partial || !found_is_newest(v, head))
		return false;
	for (f = head;
	     f < v->items + v->nitems && (f == head || !found_is_newest(v, f));
	     f++) {
		if (stored_generation(&f->item) !=
		    stored_generation(&head->item))
			continue;
		if (f->torn)
			torn = MAX(torn, f->item.version);
		if (f->lost || !head_is_chunked(f->item.value))
			continue;
		if (newer != NULL && v->report->unnamed &&
		    lacks_write(v, chunks, &f->item, &newer->item))
			return false;
		newer = f;
	}
	for (f = chunks.first; f != chunks.end; f++) {
		if (f->item.version > head->item.version)
			return false;
		if (f->torn)
			torn = MAX(torn, f->item.version);
		if (found_is_newest(v, f) && !found_is_deletion(f)) {
			oldest = MIN(oldest, f->item.version);
			n++;
		}
	}
	/* A torn write may have replaced any chunk that is older. */
	return torn <= oldest &&
	       n == chunk_count(chunked_length(head->item.value));
}

static void mark(const struct salvage *v, struct found_item *head)
{
	struct found all = {v->items, v->items + v->nitems};
	uint64_t generation = stored_generation(&head->item);
	char room[OWNER_KEY_BYTES];
	struct found owner = with_prefix(all, owner_key(room, generation));
	struct found subkeys =
		with_prefix(all, subkey_prefix(room, generation));

	/* A lost write has removed the head, and the subkeys are collected. */
	if (found_has_expired(v, head) ||
	    (owner.first != owner.end && found_is_deletion(owner.first)))
		return;
	for (struct found_item *f = subkeys.first; f != subkeys.end; f++)
		if (f->lost && !found_is_deletion(f) && found_is_newest(v, f))
			head->partial = true;
	if (head_is_chunked(head->item.value) &&
	    !string_is_whole(v, head, subkeys))
		return;
	for (struct found_item *f = subkeys.first; f != subkeys.end; f++)
		f->kept = true;
	head->kept = true;
}

/* An owner record is written with a head, and so names one that the scan could
 * not identify. */
static void report_headless(struct salvage *v)
{
	struct found all = {v->items, v->items + v->nitems};
	struct found owners = with_prefix(all, slice_str(OWNER_PREFIX));
	char text[KEY_TEXT_MAX];

	for (struct found_item *f = owners.first; f != owners.end; f++) {
		struct slice key = f->item.value;
		struct found_item *head;
		bool has_older;

		if (!found_is_newest(v, f) || found_value(v, f) != f)
			continue;
		head = seek(all, key);
		has_older = head != all.end && slice_eq(head->item.key, key);
		if (has_older && (head->lost ||
				  stored_generation(&head->item) ==
					  key_generation(f->item.key) ||
				  head->item.version >= f->item.version))
			continue;
		has_older = has_older && !found_is_deletion(head);
		salvage_say(v,
			    "key '%s': its head is lost, and with it all "
			    "elements%s",
			    key_text(key, text),
			    has_older ? "; an older value is kept" : "");
		*(has_older ? &v->report->older_keys : &v->report->lost_keys) +=
			1;
	}
}

struct found_head {
	uint64_t generation, version;
	struct found_item *found;
};

static int head_order(const void *a, const void *b)
{
	const struct found_head *x = a, *y = b;

	if (x->generation != y->generation)
		return x->generation < y->generation ? -1 : 1;
	return (x->version < y->version) - (x->version > y->version);
}

int salvage_mark_collections(struct salvage *v)
{
	struct found_head *heads;
	struct buf list = {0};
	size_t n;

	for (struct found_item *f = v->items; f < v->items + v->nitems; f++) {
		struct found_head head = {0};

		if (found_is_newest(v, f))
			head.found = found_value(v, f);
		if (head.found == NULL)
			continue;
		head.generation = stored_generation(&head.found->item);
		head.version = head.found->item.version;
		if (head.generation != 0)
			buf_append(&list, &head, sizeof(head));
	}
	if (buf_failed(&list)) {
		buf_release(&list);
		return err_set(KV_ENOMEM, "cannot salvage: out of memory");
	}
	heads = (void *)list.data;
	n = list.len / sizeof(*heads);
	if (n != 0)
		qsort(heads, n, sizeof(*heads), head_order);
	/* A lost RENAME leaves two heads of a generation. The newer gets it. */
	for (size_t i = 0; i < n; i++)
		if (i == 0 || heads[i].generation != heads[i - 1].generation)
			mark(v, heads[i].found);
	buf_release(&list);
	if (v->report->unnamed)
		report_headless(v);
	return 0;
}

struct mend_call {
	struct txn_call call;
	struct slice key;
	bool changed;
};

/* The copy may have given the chunks higher versions than their head. */
static int mend_string(struct mend_call *m, struct txn *t, struct item *head)
{
	struct item whole = *head;

	if (txn_load_string(t, &whole))
		return txn_set_item(t, m->key, &whole, head->expires_ms);
	return t->failed;
}

static int run_mend(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct mend_call *m = (struct mend_call *)call;
	struct collection c;
	struct item head;

	(void)out;
	if (!txn_get_any(t, m->key, &head))
		return t->failed;
	if (item_is_chunked(&head))
		return mend_string(m, t, &head);
	if (collection_of(&c, t, &head)) {
		c.key = m->key;
		collection_mend(&c);
		m->changed = c.changed;
		(void)collection_save(&c);
	}
	return t->failed;
}

int salvage_mend_collection(struct store *to, struct slice key, bool *changed)
{
	struct mend_call m = {.call.run = run_mend, .key = key};
	struct buf out = {0};
	struct reply reply;

	store_execute(to,
		      &(struct request){
			      .op = OP_COMMAND, .call = &m.call, .out = &out},
		      &reply);
	*changed = m.changed;
	return reply.code == 0 && reply.version != 0 ? store_sync(to)
						     : reply.code;
}
