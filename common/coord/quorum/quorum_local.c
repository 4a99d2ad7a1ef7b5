/*
 * quorum_local.c - what this node has of a key, and the tags it gives out.
 *
 * Two numbers make tags unique. `high` is above all that this node ever gave
 * out or has in its store, and on disk before a tag comes near it: after a
 * crash the node goes on from there. Each member's number is part of its tags.
 *
 * A batch leaves a list of its keys behind (QUORUM_BATCH_PREFIX). Whatever
 * brings one of its items to another node brings all of them; where one of
 * these was written again by another batch, that one too. So no reader finds
 * half of a batch, although each key is a register of its own. The lists go
 * when everything up to their tag is purged: then all nodes have the batch.
 */
#include "coord/quorum/quorum_impl.h"

#include "base/algo/coroutine.h"
#include "base/bytes.h"
#include "store/log/store_log.h"
#include "store/memory.h"
#include "txn/key_map.h"

#include <assert.h>
#include <bsd/string.h>
#include <endian.h>
#include <stdlib.h>

/* So many tags are reserved at a time. */
#define HIGH_STEP ((uint64_t)1000000 << QUORUM_COUNTER_SHIFT)

#define STATE_NUMBERS 5u

struct slice quorum_batch_key(uint64_t tag, char room[QUORUM_BATCH_KEY_LEN])
{
	uint64_t be = htobe64(tag & ~(uint64_t)QUORUM_ENDED);

	memcpy(room, QUORUM_BATCH_PREFIX, QUORUM_BATCH_KEY_LEN - 8);
	memcpy(room + QUORUM_BATCH_KEY_LEN - 8, &be, 8);
	return slice_of(room, QUORUM_BATCH_KEY_LEN);
}

void quorum_put_batch(struct buf *out, uint64_t tag, struct slice keys)
{
	char room[QUORUM_BATCH_KEY_LEN];

	quorum_put_change(out, &(struct change){
				       .key = quorum_batch_key(tag, room),
				       .value = keys,
				       .kind = CHANGE_SET,
			       });
}

/* ---- tags ---- */

void quorum_note_tag(struct tag_clock *tags, uint64_t tag)
{
	if (tag > tags->highest)
		tags->highest = tag;
}

/* In their order on disk. */
static void list_state(struct quorum *q, uint64_t *numbers[STATE_NUMBERS])
{
	numbers[0] = &q->tags.high;
	numbers[1] = &q->marks.closed;
	numbers[2] = &q->marks.sealed;
	numbers[3] = &q->marks.purged;
	numbers[4] = &q->marks.pass;
}

/* One that was repaired has the same directory id, and another id. 0: it is not
 * known yet. */
static uint64_t disk_of(const struct member *m)
{
	return m->voter && m->dir_id != 0 ? m->id ^ m->dir_id : 0;
}

int quorum_remember(struct quorum *q)
{
	uint64_t *numbers[STATE_NUMBERS];
	char bytes[8 * (STATE_NUMBERS + 2 * MEMBERS_MAX)];
	char *at = bytes + 8 * STATE_NUMBERS;
	struct change c = {
		.key = slice_str(QUORUM_STATE_KEY),
		.kind = CHANGE_SET,
	};

	list_state(q, numbers);
	for (size_t i = 0; i < STATE_NUMBERS; i++)
		put_le64(bytes + 8 * i, *numbers[i]);
	if (q->tags.new_high != 0)
		put_le64(bytes, q->tags.new_high);
	for (unsigned i = 0; i < q->group.members.n; i++, at += 16) {
		put_le64(at, disk_of(&q->group.members.list[i]));
		put_le64(at + 8, q->links.peers[i].durable);
	}
	c.value = slice_of(bytes, (size_t)(at - bytes));
	q->links.told_ms = q->now;
	return store_register_mend(q->store, &c, 1);
}

struct peer_disks quorum_peer_disks(const struct quorum *q)
{
	struct peer_disks known = {0};

	for (unsigned i = 0; i < q->group.members.n; i++) {
		known.disk[i] = disk_of(&q->group.members.list[i]);
		known.durable[i] = q->links.peers[i].durable;
	}
	return known;
}

static void recall_peer(struct quorum *q, uint64_t disk, uint64_t durable)
{
	for (unsigned i = 0; i < q->group.members.n && disk != 0; i++)
		if (disk_of(&q->group.members.list[i]) == disk &&
		    durable > q->links.peers[i].durable)
			q->links.peers[i].durable = durable;
}

void quorum_recall_peers(struct quorum *q, const struct peer_disks *known)
{
	struct register_item item;

	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		recall_peer(q, known->disk[i], known->durable[i]);
	if (store_register_get(q->store, slice_str(QUORUM_STATE_KEY), &item) !=
	    0)
		return;
	for (size_t at = 8 * STATE_NUMBERS; at + 16 <= item.value.len; at += 16)
		recall_peer(q, get_le64(item.value.data + at),
			    get_le64(item.value.data + at + 8));
}

int quorum_open_tags(struct quorum *q)
{
	uint64_t *numbers[STATE_NUMBERS];
	struct register_item item;
	int r = store_register_get(q->store, slice_str(QUORUM_STATE_KEY),
				   &item);
	bool lost;

	if (r != 0 && r != KV_ENOTFOUND && r != KV_EDAMAGED)
		return r;
	if (r == 0) {
		list_state(q, numbers);
		for (size_t i = 0; i < item.value.len / 8; i++)
			if (i < STATE_NUMBERS)
				*numbers[i] = get_le64(item.value.data + 8 * i);
		quorum_note_tag(&q->tags, q->tags.high);
		quorum_note_tag(&q->tags, q->marks.closed);
		quorum_mind_purged(q);
		return 0;
	}
	/* It was a member, but this store never was one's, or has lost what
	 * that had promised. */
	lost = store_appended(q->group.store) != 0;
	if (lost)
		primary_give_up(q->group.primary);
	r = quorum_remember(q);
	if (r == 0)
		r = store_sync(q->store);
	/* It gives out no tag before raise_high() has written this record. */
	return lost && r == KV_EFULL ? 0 : r;
}

/* Reserves more tags in time. What is appended after that is on disk only if
 * this is. */
static int raise_high(struct quorum *q)
{
	uint64_t before = q->tags.new_high;
	int r;

	if (q->tags.highest + HIGH_STEP / 2 <
	    (before != 0 ? before : q->tags.high))
		return 0;
	q->tags.new_high = q->tags.highest + HIGH_STEP;
	r = quorum_remember(q);
	if (r == 0)
		q->tags.new_high_seq = store_appended(q->store);
	else
		q->tags.new_high = before;
	return r;
}

void quorum_tags_stored(struct tag_clock *tags, struct store *store)
{
	if (tags->new_high == 0)
		return;
	if (tags->new_high_seq <= store_durable(store))
		tags->high = tags->new_high;
	else if (tags->new_high_seq <= store_appended(store))
		return;
	tags->new_high = 0; /* or it was taken back */
}

uint64_t quorum_issue(struct quorum *q, uint64_t seen)
{
	uint64_t writer, counter;

	assert(quorum_counts(q));
	writer = q->group.members.list[q->group.self].writer;
	quorum_note_tag(&q->tags, seen);
	(void)raise_high(q); /* or with the next one */
	counter = (q->tags.highest >> QUORUM_COUNTER_SHIFT) + 1;
	if ((counter + 1) << QUORUM_COUNTER_SHIFT > q->tags.high)
		return 0;
	q->tags.highest = counter << QUORUM_COUNTER_SHIFT | writer << 1;
	return q->tags.highest;
}

void quorum_count_durable(struct durability *disk, struct store *store)
{
	uint64_t durable = store_durable(store);

	/* What was reported as durable is never rolled back. */
	assert(disk->on_disk <= disk->half && disk->on_disk <= disk->written);
	if (disk->written_seq > store_appended(store)) { /* taken back */
		disk->written = disk->half = disk->on_disk;
		disk->written_seq = disk->half_seq = durable;
	}
	if (disk->written_seq <= durable)
		disk->on_disk = disk->written;
	else if (disk->half_seq <= durable)
		disk->on_disk = disk->half;
	else
		return;
	disk->half = disk->written;
	disk->half_seq = disk->written_seq;
}

void quorum_note_missed(struct quorum *q, uint64_t items)
{
	q->marks.missed += items;
	q->marks.missed_tag = q->tags.highest;
}

uint64_t quorum_count_missed(const struct quorum *q)
{
	return q->marks.missed + store_damaged(q->store);
}

void quorum_note_equal(struct watermarks *marks, uint64_t tag)
{
	if (tag > marks->equal)
		marks->equal = tag;
	if (tag >= marks->missed_tag)
		marks->missed = 0;
}

void quorum_note_purged(struct quorum *q, uint64_t tag)
{
	uint64_t before = q->marks.purged;

	if (tag <= q->marks.purged)
		return;
	q->marks.purged = tag;
	if (quorum_remember(q) != 0)
		q->marks.purged = before;
	quorum_note_tag(&q->tags, tag);
}

void quorum_mind_purged(struct quorum *q)
{
	if (q->group.self != MEMBERS_MAX && !quorum_is_voter(&q->group))
		q->marks.purged = 0;
}

/* ---- items ---- */

int quorum_look(struct quorum *q, struct slice key, struct register_item *item)
{
	int r = store_register_get(q->store, key, item);

	if (r != 0 && r != KV_ENOTFOUND)
		return r;
	if (r == KV_ENOTFOUND)
		*item = (struct register_item){.key = key, .deleted = true};
	if (item->deleted && item->tag < q->marks.purged)
		item->tag = q->marks.purged;
	return 0;
}

/* Keys whose items are to be in a pack. */
struct packing {
	struct quorum *q;
	struct buf *out;
	uint64_t *seq;
	struct packed *packed;
};

/* More than a parcel of values is packed like a large batch, whether or not
 * they belong to one. The item that crosses the limit gives it its tag. */
static int count_value(struct packing *p, const struct register_item *item)
{
	size_t limit = p->q->limits.parcel_bytes;
	size_t before = p->packed->value_bytes;
	uint64_t tag = item->tag & ~(uint64_t)QUORUM_ENDED;

	p->packed->value_bytes += item->value.len;
	if (before > limit || p->packed->value_bytes <= limit)
		return 0;
	if (tag == p->q->job.fresh && !p->packed->by_sweep)
		return KV_EUNAVAILABLE;
	if (!quorum_is_busy(p->q))
		return KV_ETOOBIG;
	p->q->job.batch = tag;
	return 0;
}

static int pack_key(struct packing *p, struct slice key, uint64_t *tag)
{
	struct register_item item;
	struct change c;
	int r = quorum_look(p->q, key, &item);

	*tag = item.tag;
	if (r == 0 && p->packed != NULL)
		r = count_value(p, &item);
	if (r != 0 || item.tag == 0)
		return r;
	c = (struct change){
		.key = item.key,
		.value = item.value,
		.vector = item.vector,
		.expires_ms = item.expires_ms,
		.tag = item.tag,
		.kind = item.deleted ? CHANGE_DELETE : CHANGE_SET,
	};
	quorum_put_change(p->out, &c);
	if (item.seq > *p->seq)
		*p->seq = item.seq;
	return 0;
}

static uint32_t hash_of(const struct packed *p, uint64_t tag)
{
	return hash_index_hash(&p->index, slice_of(&tag, sizeof(tag)));
}

bool packed_has(const struct packed *p, uint64_t tag)
{
	size_t probe = 0, place;

	while (p->n != 0 &&
	       hash_index_next(&p->index, hash_of(p, tag), &probe, &place))
		if (place < p->n && p->batches[place] == tag)
			return true;
	return false;
}

static int add_batch(struct packed *p, uint64_t tag)
{
	if (p->n == p->cap) {
		size_t cap = 2 * p->cap + 8;
		uint64_t *more = reallocarray(p->batches, cap, sizeof(*more));

		if (more == NULL)
			return err_set(KV_ENOMEM, "out of memory for a batch");
		p->batches = more;
		p->cap = cap;
	}
	if (hash_index_reserve(&p->index, 1, NULL) != 0)
		return KV_ENOMEM;
	hash_index_add(&p->index, hash_of(p, tag), p->n);
	p->batches[p->n++] = tag;
	return 0;
}

void packed_release(struct packed *packed)
{
	free(packed->batches);
	hash_index_release(&packed->index);
	*packed = (struct packed){0};
}

/* Queues the batch with that tag, if it is one and the message lacks it. */
static int find_batch(struct packing *p, uint64_t tag)
{
	struct packed *packed = p->packed;
	char room[QUORUM_BATCH_KEY_LEN];
	struct register_item list;
	int r;

	tag &= ~(uint64_t)QUORUM_ENDED;
	if (tag == 0 || packed_has(packed, tag))
		return 0;
	if (tag == packed->damaged)
		return KV_EDAMAGED;
	r = store_register_get(p->q->store, quorum_batch_key(tag, room), &list);
	if (r != 0)
		return r == KV_ENOTFOUND ? 0 : r;
	packed->key_bytes += list.value.len;
	if (tag == p->q->job.fresh && !packed->by_sweep)
		return KV_EUNAVAILABLE;
	if (!quorum_is_busy(p->q) &&
	    quorum_keys_are_many(p->q, packed->key_bytes))
		return KV_ETOOBIG;
	if (quorum_keys_are_many(p->q, list.value.len))
		p->q->job.batch = tag;
	return add_batch(packed, tag);
}

/* The list of a queued batch and all its keys. */
static int pack_members(struct packing *p, uint64_t tag)
{
	char room[QUORUM_BATCH_KEY_LEN];
	struct register_item list;
	struct buf copy = {0}; /* the store's moves between steps */
	struct slice keys, key;
	uint64_t next;
	int r = store_register_get(p->q->store, quorum_batch_key(tag, room),
				   &list);

	if (r != 0)
		return r;
	quorum_put_batch(p->out, tag, list.value);
	buf_append_slice(&copy, list.value);
	p->out->failed |= copy.failed;
	keys = buf_slice(&copy);
	while (r == 0 && quorum_take_text(&keys, &key)) {
		size_t before = p->out->len;

		r = pack_key(p, key, &next);
		if (r == 0)
			r = find_batch(p, next);
		if (r == 0)
			r = coroutine_spend(1 + (p->out->len - before) /
							COROUTINE_UNIT_BYTES);
	}
	buf_release(&copy);
	return r;
}

/* The batch with that tag, if it is one, and those that overwrote its keys. A
 * chain of these can be too long for recursion. */
static int pack_batch(struct packing *p, uint64_t tag)
{
	size_t first = p->packed->n;
	int r = find_batch(p, tag);

	for (size_t i = first; r == 0 && i < p->packed->n; i++)
		r = pack_members(p, p->packed->batches[i]);
	if (r == KV_EDAMAGED && p->packed->n > first)
		p->packed->damaged = p->packed->batches[first];
	return r;
}

int quorum_pack(struct quorum *q, struct slice key, struct packed *packed,
		struct buf *out, uint64_t *seq)
{
	struct packing p = {.q = q, .out = out, .seq = seq, .packed = packed};
	size_t before = out->len, batches = packed->n;
	/* It may come with its batch. An answer needs it in its own place. */
	uint64_t tag =
		packed->by_sweep ? store_register_peek(q->store, key) : 0;
	int r = pack_batch(&p, tag);

	if (r == 0 && !packed_has(packed, tag))
		r = pack_key(&p, key, &tag);
	if (r == 0)
		r = pack_batch(&p, tag);
	if (r == 0 && buf_failed(out))
		r = err_set(KV_ENOMEM, "out of memory for a batch");
	if (r != 0) { /* no half ones */
		out->len = before;
		packed->n = batches;
	}
	return r;
}

int quorum_pack_bare(struct quorum *q, struct slice key, struct buf *out,
		     uint64_t *seq)
{
	struct packing p = {.q = q, .out = out, .seq = seq};
	uint64_t tag;

	return pack_key(&p, key, &tag);
}

/* ---- taking what others have ---- */

struct taking {
	struct quorum *q;
	unsigned flags;
	uint64_t *seq;
	struct change *list;
	size_t n, cap;
	struct hash_index map;
	size_t verified; /* bytes, by the last change */
	bool any;	 /* of clients' keys */
};

static int add_change(struct taking *t, const struct change *c)
{
	struct change *more;
	size_t at;

	if (t->n == t->cap) {
		t->cap = t->cap != 0 ? 2 * t->cap : 4;
		more = reallocarray(t->list, t->cap, sizeof(*more));
		if (more == NULL)
			return KV_ENOMEM;
		t->list = more;
	}
	/* Batches that overlap bring a key twice, and not always the same. */
	if (t->n != 0) {
		if (key_map_reserve(&t->map, 2) != 0)
			return KV_ENOMEM;
		if (t->n == 1)
			key_map_add(&t->map, t->list, 0);
		if (key_map_find(&t->map, t->list, c->key, &at)) {
			if (c->tag > t->list[at].tag)
				t->list[at] = *c;
			return 0;
		}
	}
	t->list[t->n] = *c;
	if (t->n != 0)
		key_map_add(&t->map, t->list, t->n);
	t->n++;
	return 0;
}

void quorum_note_damage(struct quorum *q)
{
	if (q->health.damage_found == store_damage_found(q->store))
		return;
	q->health.damage_found = store_damage_found(q->store);
	q->health.damaged_max = q->tags.highest | QUORUM_ENDED;
}

/* The tag that the key's damaged item counts with against a change. It was
 * acknowledged, too: only itself or what is newer may take its place, but for a
 * node that does not count and is filled. */
static uint64_t rank_damaged(struct quorum *q, const struct change *c,
			     uint64_t tag)
{
	size_t known;

	if (!quorum_is_voter(&q->group))
		return 0;
	if (store_register_heal(q->store, c))
		return c->tag;
	known = store_damaged(q->store);
	quorum_note_damage(q);
	while (tag == STORE_TAG_LOST && c->tag > q->health.damaged_max &&
	       known-- > 0)
		if (slice_eq(store_damaged_key(q->store, known), c->key))
			return q->health.damaged_max;
	return tag;
}

static int take_list(struct taking *t, const struct change *c)
{
	uint64_t be;

	if (c->key.len != QUORUM_BATCH_KEY_LEN ||
	    !slice_has_prefix(c->key, slice_str(QUORUM_BATCH_PREFIX)))
		return KV_EDATA;
	memcpy(&be, c->key.data + c->key.len - 8, 8);
	if (quorum_is_busy(t->q) && quorum_keys_are_many(t->q, c->value.len))
		t->q->job.batch = be64toh(be);
	return add_change(t, c);
}

static int take_one(struct taking *t, const struct change *c)
{
	struct quorum *q = t->q;
	struct register_item have;
	int r;

	if (key_is_system(c->key))
		return take_list(t, c);
	quorum_note_tag(&q->tags, c->tag);
	r = quorum_look(q, c->key, &have);
	t->verified = have.value.len;
	if (r == 0 && have.seq > *t->seq)
		*t->seq = have.seq;
	/* Others may have been told that there is nothing with such a tag, and
	 * have forgotten what was deleted before it. */
	if (t->flags & QUORUM_FIRST_HAND && c->tag <= q->marks.closed &&
	    c->tag != have.tag)
		return QUORUM_IS_CLOSED;
	if (r == KV_EDAMAGED)
		have.tag = rank_damaged(q, c, have.tag);
	/* It can neither take it, nor say that it has something newer. */
	if (have.tag == STORE_TAG_LOST)
		return QUORUM_IS_FULL;
	if (c->tag < have.tag || (c->tag == have.tag && r == 0))
		return 0;
	if (!(t->flags & QUORUM_BY_SWEEP) && c->kind == CHANGE_SET &&
	    c->tag <= q->marks.sealed && c->tag != have.tag)
		return QUORUM_IS_CLOSED;
	t->any = true;
	q->expiry.written += c->expires_ms != 0;
	return add_change(t, c);
}

/* The others go on writing while this node's disk hangs. What it refuses then
 * is repaired by anti-entropy. */
static bool is_backlogged(const struct quorum *q)
{
	const struct memory_budget *m = store_memory_budget(q->store);

	return m != NULL && store_waiting(q->store) > m->limit / 2;
}

int quorum_take(struct quorum *q, struct slice pack, unsigned flags,
		uint64_t *seq)
{
	struct taking t = {.q = q,
			   .flags = flags,
			   .seq = seq,
			   .map.seed = q->group.dir_id};
	struct change c;
	int r = 0;

	while (r == 0 && pack.len != 0) {
		r = quorum_take_change(&pack, &c) ? take_one(&t, &c) : KV_EDATA;
		if (r == 0)
			r = coroutine_spend(1 +
					    t.verified / COROUTINE_UNIT_BYTES);
	}
	if (r == 0 && t.any && is_backlogged(q))
		r = err_set(KV_ENOMEM, "too many writes wait for the disk");
	if (r == 0 && t.any) {
		r = raise_high(q);
		if (r == 0)
			r = flags & QUORUM_FIRST_HAND
				    ? store_register_put(q->store, t.list, t.n)
				    : store_register_mend(q->store, t.list,
							  t.n);
	}
	if (r == 0 && t.any) {
		*seq = store_appended(q->store);
		q->disk.written = store_register_version(q->store);
		q->disk.written_seq = *seq;
		q->sweep.brought += (flags & QUORUM_BY_SWEEP) != 0;
	}
	q->health.has_found_full = r == KV_EFULL;
	if (r == KV_EFULL) {
		strlcpy(q->health.full_why, err_text(), ERR_TEXT_MAX);
		quorum_note_refused(q);
	}
	free(t.list);
	hash_index_release(&t.map);
	return r == 0 || r == QUORUM_IS_CLOSED || r == KV_EDATA
		       ? r
		       : QUORUM_IS_FULL;
}
