/*
 * salvage_collections.c - which collections can be salvaged.
 *
 * A collection that is known to have lost an item is dropped. The others may
 * have lost some that cannot be identified, so they are mended after the copy.
 */
#include "salvage/salvage_collections.h"

#include "exec/exec.h"
#include "store/write/collect.h"
#include "types/mend.h"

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

/* The newest item of the key, if that is a readable value; else NULL. */
static struct found_item *find_sound(struct found all, struct slice key)
{
	struct found_item *f = seek(all, key);

	return f != all.end && slice_eq(f->item.key, key) && !f->lost &&
			       !(f->item.flags & ITEM_TOMBSTONE)
		       ? f
		       : NULL;
}

static struct found with_prefix(struct found all, struct slice prefix)
{
	struct found some = {seek(all, prefix), seek(all, prefix)};

	while (some.end != all.end &&
	       slice_has_prefix(some.end->item.key, prefix))
		some.end++;
	return some;
}

static bool is_newest(struct found some, const struct found_item *f)
{
	return f == some.first || !slice_eq(f[-1].item.key, f->item.key);
}

static void mark(struct found all, struct found_item *owner)
{
	uint64_t generation = key_generation(owner->item.key);
	struct found_item *head = find_sound(all, owner->item.value);
	char room[SUBKEY_HEAD];
	struct found subkeys;

	if (head == NULL || stored_generation(&head->item) != generation)
		return;
	subkeys = with_prefix(all, subkey_prefix(room, generation));
	for (struct found_item *f = subkeys.first; f != subkeys.end; f++)
		if (f->lost && !(f->item.flags & ITEM_TOMBSTONE) &&
		    is_newest(subkeys, f))
			return;
	for (struct found_item *f = subkeys.first; f != subkeys.end; f++)
		f->complete = is_newest(subkeys, f);
	head->complete = owner->complete = true;
}

void salvage_mark_collections(struct found_item *items, size_t n)
{
	struct found all = {items, items + n};
	struct found owners = with_prefix(all, slice_str(OWNER_PREFIX));

	for (struct found_item *f = owners.first; f != owners.end; f++)
		if (find_sound(owners, f->item.key) == f)
			mark(all, f);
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
	if (t->failed != KV_EDAMAGED)
		return t->failed;
	t->failed = 0;
	m->changed = true;
	return txn_delete(t, m->key);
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
