/*
 * quorum_compare.c - anti-entropy for one range of keys: what two nodes have in
 * it, and how each gets what only the other has. See quorum_sweep.h.
 */
#include "coord/quorum/quorum_impl.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

/* Another node may have this many times the keys and bytes of a range. */
#define RANGE_MORE 2u
/* Bytes of what is newer: the rest goes with the next comparison. */
#define LACKS_MAX (SWEEP_RANGE_BYTES + SWEEP_RANGE_BYTES / 4)
/* Lists of batches that are dropped at a time. */
#define LISTS_MAX 4096u

enum compare_flags {
	COMPARE_LIST = 1,
	COMPARE_NO_PULL = 2, /* the answer brings no items */
};
/* The higher bits of the flags are the number of the range's slot. */
#define SLOT_SHIFT 4u

/* ---- what this node has ---- */

struct reckoning {
	struct quorum *q;
	uint64_t fence;
	struct slice end; /* the last key; empty: all that follow */
	size_t room;	  /* for so many, */
	size_t bytes;	  /* and for so many bytes of keys and values */
	uint64_t hash;	  /* of the items up to the fence, in any order */
	bool more;	  /* there was no room: it ends with `last` */
	struct buf last;
	struct buf *list; /* NULL, or all: see put_entry() */
	struct buf old;	  /* keys of what is to be forgotten */
	size_t nold;
};

struct entry {
	uint64_t tag;
	bool deleted;
	struct slice key;
};

static void put_entry(struct buf *out, const struct register_item *item)
{
	quorum_put_u64(out, item->tag);
	quorum_put_u8(out, item->deleted);
	quorum_put_text(out, item->key);
}

static bool take_entry(struct slice *from, struct entry *e)
{
	unsigned deleted;

	if (!quorum_take_u64(from, &e->tag) ||
	    !quorum_take_u8(from, &deleted) || !quorum_take_text(from, &e->key))
		return false;
	e->deleted = deleted != 0;
	return e->key.len != 0 && !key_is_system(e->key);
}

/* Deletions that all have; and what is damaged on a node that is being filled.
 * If the others have that, they bring it. If they do not, nobody ever will, and
 * it would be taken for damaged for ever. */
static bool may_forget(const struct quorum *q, const struct register_item *item)
{
	if (item->tag == 0)
		return !quorum_is_voter(&q->group);
	return item->deleted && item->tag <= q->marks.purged;
}

/* A damaged item is as good as none, as long as the others can tell what the
 * key holds. If they cannot either, who lacks it does not have the same. */
static bool is_compared(const struct reckoning *r,
			const struct register_item *item)
{
	if (item->deleted)
		return false;
	return item->tag != 0 ? item->tag <= r->fence
			      : quorum_others_are_damaged(r->q);
}

static bool reckon_item(void *arg, const struct register_item *item)
{
	struct reckoning *r = arg;

	if (r->end.len != 0 && slice_cmp(item->key, r->end) > 0)
		return false;
	r->more = r->room == 0 || r->bytes == 0;
	if (r->more)
		return false;
	r->room--;
	r->bytes -= MIN(r->bytes,
			item->key.len + item->value.len + item->vector.len);
	buf_clear(&r->last);
	buf_append_slice(&r->last, item->key);
	if (is_compared(r, item))
		r->hash += XXH3_64bits_withSeed(item->key.data, item->key.len,
						item->tag);
	if (r->list != NULL)
		put_entry(r->list, item);
	if (may_forget(r->q, item)) {
		quorum_put_text(&r->old, item->key);
		r->nold++;
	}
	return true;
}

/* For good. */
static int drop(struct store *store, struct slice keys, size_t n)
{
	struct change *list = n != 0 ? calloc(n, sizeof(*list)) : NULL;
	int r;

	if (list == NULL)
		return n != 0 ? err_set(KV_ENOMEM, "out of memory") : 0;
	for (size_t i = 0; i < n; i++) {
		list[i].kind = CHANGE_DELETE;
		if (!quorum_take_text(&keys, &list[i].key))
			n = i;
	}
	r = store_register_mend(store, list, n);
	free(list);
	return r;
}

static bool note_list(void *arg, const struct register_item *item)
{
	struct reckoning *r = arg;

	if (r->nold == LISTS_MAX || r->bytes == 0)
		return false;
	r->bytes -= MIN(r->bytes, item->value.len);
	quorum_put_text(&r->old, item->key);
	r->nold++;
	return true;
}

/* The lists of batches that all nodes have. The others, which may be large, are
 * not read. */
static void drop_lists(struct quorum *q)
{
	char room[QUORUM_BATCH_KEY_LEN];
	const struct range range = {
		.prefix = slice_str(QUORUM_BATCH_PREFIX),
		.to = quorum_batch_key((q->marks.purged | QUORUM_ENDED) + 1,
				       room),
	};
	struct reckoning r = {.q = q, .bytes = SWEEP_RANGE_BYTES};

	if (store_register_walk(q->store, &range, range.from, note_list, &r) ==
		    0 &&
	    !buf_failed(&r.old))
		(void)drop(q->store, buf_slice(&r.old), r.nold);
	buf_release(&r.old);
}

/* What can be forgotten is, on the way. False: no memory, or no room. */
static bool reckon(struct reckoning *r, struct slice after)
{
	static const struct range all = {.limit = 0};
	int e = store_register_walk(r->q->store, &all, after, reckon_item, r);
	bool failed = buf_failed(&r->last) || buf_failed(&r->old);

	if (e == 0 && !failed)
		e = drop(r->q->store, buf_slice(&r->old), r->nold);
	buf_release(&r->old);
	return e == 0 && !failed;
}

static bool note_any(void *arg, const struct register_item *item)
{
	struct reckoning *r = arg;

	quorum_put_text(&r->old, item->key);
	r->bytes -= MIN(r->bytes, item->value.len);
	return ++r->nold < SWEEP_LONG_RANGE_KEYS &&
	       r->old.len < SWEEP_RANGE_BYTES / 4 && r->bytes != 0;
}

bool quorum_empty(void *arg)
{
	const struct range ranges[] = {
		{.limit = 0}, {.prefix = slice_str(QUORUM_BATCH_PREFIX)}};
	struct quorum *q = arg;
	struct reckoning r = {.q = q, .bytes = SWEEP_RANGE_BYTES};
	int e = 0;

	if (q->health.failed || quorum_is_busy(q) ||
	    store_durable(q->store) < store_appended(q->store))
		return false;
	q->marks.equal = 0;
	q->stored.coverage = (struct coverage){0};
	for (size_t i = 0; i < 2 && e == 0 && r.nold == 0; i++)
		e = store_register_walk(q->store, &ranges[i], slice_of(NULL, 0),
					note_any, &r);
	if (e == 0 && !buf_failed(&r.old))
		e = drop(q->store, buf_slice(&r.old), r.nold);
	buf_release(&r.old);
	return e == 0 && r.nold == 0;
}

/* ---- the question ---- */

void quorum_compare(struct quorum *q, struct sweep_range *range, size_t keys,
		    bool pulls)
{
	struct sweep *s = &q->sweep;
	struct buf list = {0}, to = range->to;
	unsigned flags = (unsigned)(range - s->ranges.slots) << SLOT_SHIFT |
			 (range->differs ? COMPARE_LIST : 0) |
			 (pulls ? 0 : COMPARE_NO_PULL);
	struct reckoning r = {
		.q = q,
		.fence = s->fence,
		.end = buf_slice(&to),
		.room = keys,
		.bytes = SWEEP_RANGE_BYTES,
		.list = range->differs ? &list : NULL,
	};
	bool ok;

	assert(s->phase == SWEEP_COMPARES);
	drop_lists(q);
	range->to = (struct buf){0};
	ok = reckon(&r, buf_slice(&range->after)) && !buf_failed(&list);
	/* The hash counts unsynced items: a rollback must restart the pass. */
	s->own_seq = store_appended(q->store);
	if (r.more) {
		range->to = r.last;
		buf_release(&to);
	} else {
		range->to = to;
		buf_release(&r.last);
	}
	range->id = quorum_new_id(&q->requests);
	range->sent_ms = q->now;
	range->transit = (struct transit){.since_ms = q->now};
	range->answered = range->same = 0;
	for (unsigned i = 0; i < q->group.members.n && ok; i++) {
		struct buf *out = &q->links.peers[i].out;
		size_t begun;

		if (i == q->group.self || !(s->members >> i & 1))
			continue;
		begun = quorum_begin_message(out, QUORUM_COMPARE, range->id);
		quorum_put_u64(out, s->last_pass);
		quorum_put_u64(out, s->fence);
		quorum_put_u64(out, r.hash);
		quorum_put_u8(out, flags);
		quorum_put_text(out, buf_slice(&range->after));
		quorum_put_text(out, buf_slice(&range->to));
		quorum_put_text(out, buf_slice(&range->pushes[i]));
		buf_append_slice(out, buf_slice(&list));
		quorum_end_message(out, begun);
		buf_release(&range->pushes[i]);
	}
	buf_release(&list);
}

/* ---- the answer ---- */

/* Who has the newer item of each key in two lists. */
struct matching {
	struct quorum *q;
	unsigned with;
	struct buf lacks; /* keys that are wanted from there */
	struct buf pack;  /* what is newer here */
	struct packed packed;
	uint64_t seq;
	bool packs;
};

/* What is damaged here is not replaced by something older. */
static bool outranks(struct quorum *q, struct slice key, uint64_t tag)
{
	struct register_item item;

	return quorum_look(q, key, &item) == KV_EDAMAGED && item.tag > tag;
}

static void match(struct matching *m, const struct entry *here,
		  const struct entry *there)
{
	/* Who has nothing may have forgotten that it was deleted. */
	const struct entry gone = {.tag = m->q->marks.purged, .deleted = true};
	const struct entry gone_there = {
		.tag = m->q->links.peers[m->with].purged, .deleted = true};
	struct slice key = here != NULL ? here->key : there->key;

	here = here != NULL ? here : &gone;
	there = there != NULL ? there : &gone_there;
	if (here->tag == there->tag || (here->deleted && there->deleted))
		return;
	if (here != &gone && here->tag == 0 && outranks(m->q, key, there->tag))
		return;
	if (here->tag < there->tag)
		quorum_put_text(&m->lacks, key);
	else if (m->packs && m->pack.len < LACKS_MAX)
		/* What cannot be read here comes from another node. */
		(void)quorum_pack(m->q, key, &m->packed, &m->pack, &m->seq);
}

static void match_lists(struct matching *m, struct slice here,
			struct slice there)
{
	struct entry a, b;
	bool is_a = take_entry(&here, &a), is_b = take_entry(&there, &b);

	while (is_a || is_b) {
		int c = !is_a ? 1 : !is_b ? -1 : slice_cmp(a.key, b.key);

		match(m, c <= 0 ? &a : NULL, c >= 0 ? &b : NULL);
		if (c <= 0)
			is_a = take_entry(&here, &a);
		if (c >= 0)
			is_b = take_entry(&there, &b);
	}
}

struct question {
	uint64_t pass, fence, hash;
	unsigned flags;
	struct slice after, to, push, list;
};

static bool take_question(struct slice *from, struct question *c)
{
	if (!quorum_take_u64(from, &c->pass) ||
	    !quorum_take_u64(from, &c->fence) ||
	    !quorum_take_u64(from, &c->hash) ||
	    !quorum_take_u8(from, &c->flags) ||
	    !quorum_take_text(from, &c->after) ||
	    !quorum_take_text(from, &c->to) ||
	    !quorum_take_text(from, &c->push))
		return false;
	c->list = *from;
	return c->flags >> SLOT_SHIFT < SWEEP_SLOTS;
}

bool quorum_compare_span(struct slice payload, struct quorum_span *span)
{
	struct question c;

	if (!take_question(&payload, &c))
		return false;
	*span = (struct quorum_span){.range.to = c.to,
				     .after = c.after,
				     .keys = SWEEP_LONG_RANGE_KEYS,
				     .bytes = SWEEP_RANGE_BYTES};
	return true;
}

static void answer(struct quorum *q, unsigned from, const struct question *c,
		   const struct reckoning *r, struct buf *out)
{
	struct matching m = {.q = q,
			     .with = from,
			     .packs = !(c->flags & COMPARE_NO_PULL),
			     .packed.by_sweep = true};

	if (r->more) {
		quorum_put_u8(out, RANGE_IS_TOO_LONG);
		quorum_put_text(out, buf_slice(&r->last));
	} else if (r->hash == c->hash) {
		quorum_put_u8(out, RANGE_IS_SAME);
	} else if (!(c->flags & COMPARE_LIST)) {
		quorum_put_u8(out, RANGE_DIFFERS);
	} else {
		match_lists(&m, buf_slice(r->list), c->list);
		quorum_put_u8(out, RANGE_LACKS);
		quorum_put_text(out, buf_slice(&m.lacks));
		buf_append_slice(out, buf_slice(&m.pack));
		out->failed |= m.lacks.failed || m.pack.failed;
	}
	packed_release(&m.packed);
	buf_release(&m.lacks);
	buf_release(&m.pack);
}

void quorum_compare_asked(struct quorum *q, unsigned from, uint64_t id,
			  struct slice payload)
{
	struct sweep *s = &q->sweep;
	struct buf list = {0}, out = {0};
	struct reckoning r = {
		.q = q,
		.room = (size_t)SWEEP_LONG_RANGE_KEYS * RANGE_MORE,
		.bytes = SWEEP_RANGE_BYTES * RANGE_MORE,
		.list = &list,
	};
	struct question c;
	uint64_t seq = 0;
	size_t begun;

	if (!take_question(&payload, &c) || c.pass != s->joined ||
	    id <= s->compared[c.flags >> SLOT_SHIFT])
		return;
	s->compared[c.flags >> SLOT_SHIFT] = id;
	r.fence = c.fence;
	r.end = c.to;
	drop_lists(q);
	if (c.push.len == 0 ||
	    quorum_take(q, c.push, QUORUM_BY_SWEEP, &seq) == 0) {
		begun = quorum_begin_message(&out, QUORUM_COMPARED, id);
		if (reckon(&r, c.after) && !buf_failed(&list))
			answer(q, from, &c, &r, &out);
		quorum_end_message(&out, begun);
		/* It is on the disk, whoever wrote it. */
		if (!buf_failed(&out) && out.len > begun)
			quorum_post(
				quorum_to(q, from, store_appended(q->store)),
				&out);
	}
	buf_release(&r.last);
	buf_release(&list);
	buf_release(&out);
}

/* ---- what follows from it ---- */

/* Another range is bringing the key's batch to that member. */
static bool is_under_way(struct quorum *q, unsigned to, struct slice key)
{
	uint64_t tag = store_register_peek(q->store, key);

	for (unsigned i = 0; i < SWEEP_SLOTS; i++)
		if (packed_has(&q->sweep.ranges.slots[i].packed[to], tag))
			return true;
	return false;
}

bool quorum_exchange(struct quorum *q, struct sweep_range *range, unsigned from,
		     struct slice payload)
{
	struct buf *push = &range->pushes[from];
	struct packed packed = {.by_sweep = true};
	struct slice lacks, key;
	uint64_t seq = 0, before = store_appended(q->store);
	bool any;

	if (!quorum_take_text(&payload, &lacks))
		return false;
	any = quorum_take(q, payload, QUORUM_BY_SWEEP, &seq) == 0 &&
	      store_appended(q->store) != before;
	range->has_pulled |= any;
	while (push->len < LACKS_MAX && quorum_take_text(&lacks, &key))
		if (is_under_way(q, from, key))
			any = true;
		else
			(void)quorum_pack(q, key, &packed, push, &seq);
	range->packed[from] = packed;
	return any || push->len != 0;
}
