/*
 * quorum_sweep.c - see quorum_sweep.h: what two nodes have in one range of
 * keys, and how each gets what only the other has; then the passes, on the node
 * that leads them.
 */
#include "coord/quorum/quorum_impl.h"

#include "exec/fetch.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

/* Keys and bytes of a range, and how many times that another node may have. */
#define RANGE_KEYS 1024u
#define RANGE_BYTES ((size_t)2 << 20)
#define RANGE_MORE 2u
/* Bytes of what is newer: the rest goes with the next comparison. */
#define LACKS_MAX (RANGE_BYTES + RANGE_BYTES / 4)
/* Lists of batches that are dropped at a time. */
#define LISTS_MAX 4096u

/* A mark is taken so often, and one that is older than that is a fence: by
 * then, members have reported what is still on its way. */
#define MARK_MS 500u
/* Between two passes, at least (the second if that was in vain for one, whose
 * disk may be full for long); and so many times as long as the last took,
 * unless that brought something: then the next one brings what came after its
 * fence. */
#define REST_MS 1000u
#define REST_LONG_MS 10000u
#define REST_TIMES 3u
/* Without any reason, to find what nobody noticed. */
#define IDLE_MS 3600000u
/* A question may take so long, and all together before a pass begins. */
#define QUESTION_MS 1000u
#define CLOSE_MS 5000u
/* An awaited pass waits this long for a stalled member, rather than start
 * again from the first key. Less than TRIES_MAX questions take. */
#define STALLED_MS 15000u
/* What is still not the same after so many exchanges stays so for now. */
#define TRIES_MAX 24u
/* Passes take longer ranges and do not rest while there are more tombstones
 * than this, plus a share of the live keys. Else they would pile up under
 * steady deletion or expiry. */
#define BACKLOG_KEYS 16384u
#define BACKLOG_SHARE 4u
#define BACKLOG_RANGE_KEYS 8192u

enum compare_flags { COMPARE_LIST = 1 };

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
	r = store_register_put(store, list, n);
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
	struct reckoning r = {.q = q, .bytes = RANGE_BYTES};

	if (store_register_walk(q->store, &range, range.from, note_list, &r) ==
		    0 &&
	    !buf_failed(&r.old))
		(void)!drop(q->store, buf_slice(&r.old), r.nold);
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
	return ++r->nold < BACKLOG_RANGE_KEYS && r->old.len < RANGE_BYTES / 4 &&
	       r->bytes != 0;
}

bool quorum_empty(void *arg)
{
	const struct range ranges[] = {
		{.limit = 0}, {.prefix = slice_str(QUORUM_BATCH_PREFIX)}};
	struct quorum *q = arg;
	struct reckoning r = {.q = q, .bytes = RANGE_BYTES};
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

/* Many tombstones wait, and all members are there to purge them. */
static bool has_backlog(const struct quorum *q)
{
	return q->sweep.odd == 0 &&
	       q->sweep.members == quorum_everyone(&q->group) &&
	       store_register_deleted(q->store) >
		       BACKLOG_KEYS +
			       store_register_live(q->store) / BACKLOG_SHARE;
}

/* A membership change, such as a learner's promotion, waits for a pass. */
static bool is_awaited(const struct quorum *q)
{
	return q->now < q->sweep.awaited_ms;
}

/* Then passes take longer ranges, and do not pause. */
static bool is_urgent(const struct quorum *q)
{
	return has_backlog(q) || is_awaited(q);
}

static size_t range_keys(const struct quorum *q)
{
	bool catches_up = q->sweep.differs && q->sweep.brought;

	return is_urgent(q) || catches_up ? BACKLOG_RANGE_KEYS : RANGE_KEYS;
}

/* Puts the question of what is in s->after..s->to, which becomes shorter if
 * that is too much, to all that take part. */
static void quorum_compare(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	struct buf list = {0}, to = s->to;
	struct reckoning r = {
		.q = q,
		.fence = s->fence,
		.end = buf_slice(&to),
		.room = range_keys(q),
		.bytes = RANGE_BYTES,
		.list = s->differs ? &list : NULL,
	};
	bool ok;

	assert(s->phase == SWEEP_COMPARES);
	drop_lists(q);
	s->to = (struct buf){0};
	ok = reckon(&r, buf_slice(&s->after)) && !buf_failed(&list);
	/* The hash counts unsynced items: a rollback must restart the pass. */
	s->own_seq = store_appended(q->store);
	if (r.more) {
		s->to = r.last;
		buf_release(&to);
	} else {
		s->to = to;
		buf_release(&r.last);
	}
	s->id = quorum_new_id(&q->requests);
	s->sent_ms = q->now;
	s->transit = (struct transit){.since_ms = q->now};
	s->answered = s->same = 0;
	for (unsigned i = 0; i < q->group.members.n && ok; i++) {
		struct buf *out = &q->links.peers[i].out;
		size_t begun;

		if (i == q->group.self || !(s->members >> i & 1))
			continue;
		begun = quorum_begin_message(out, QUORUM_COMPARE, s->id);
		quorum_put_u64(out, s->last_pass);
		quorum_put_u64(out, s->fence);
		quorum_put_u64(out, r.hash);
		quorum_put_u8(out, r.list != NULL ? COMPARE_LIST : 0);
		quorum_put_text(out, buf_slice(&s->after));
		quorum_put_text(out, buf_slice(&s->to));
		quorum_put_text(out, buf_slice(&s->pushes[i]));
		buf_append_slice(out, buf_slice(&list));
		quorum_end_message(out, begun);
		buf_release(&s->pushes[i]);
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
	else if (m->pack.len < LACKS_MAX)
		/* What cannot be read here comes from another node. */
		(void)!quorum_pack(m->q, key, &m->packed, &m->pack, &m->seq);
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
	return true;
}

bool quorum_compare_span(struct slice payload, struct quorum_span *span)
{
	struct question c;

	if (!take_question(&payload, &c))
		return false;
	*span = (struct quorum_span){.range.to = c.to,
				     .after = c.after,
				     .keys = BACKLOG_RANGE_KEYS,
				     .bytes = RANGE_BYTES};
	return true;
}

static void answer(struct quorum *q, unsigned from, const struct question *c,
		   const struct reckoning *r, struct buf *out)
{
	struct matching m = {.q = q, .with = from, .packed.by_sweep = true};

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
		.room = (size_t)BACKLOG_RANGE_KEYS * RANGE_MORE,
		.bytes = RANGE_BYTES * RANGE_MORE,
		.list = &list,
	};
	struct question c;
	uint64_t seq = 0;
	size_t begun;

	if (!take_question(&payload, &c) || c.pass != s->joined ||
	    id <= s->compared)
		return;
	s->compared = id;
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

/* Takes what is newer there, and gets ready what it lacks. False: that was
 * nothing. */
static bool quorum_exchange(struct quorum *q, unsigned from,
			    struct slice payload)
{
	struct buf *push = &q->sweep.pushes[from];
	struct packed packed = {.by_sweep = true};
	struct slice lacks, key;
	uint64_t seq = 0, before = store_appended(q->store);
	bool any;

	if (!quorum_take_text(&payload, &lacks))
		return false;
	any = quorum_take(q, payload, QUORUM_BY_SWEEP, &seq) == 0 &&
	      store_appended(q->store) != before;
	while (push->len < LACKS_MAX && quorum_take_text(&lacks, &key))
		(void)!quorum_pack(q, key, &packed, push, &seq);
	packed_release(&packed);
	return any || push->len != 0;
}

/* ---- fences ---- */

/* All who took part in a write before the members changed have been heard
 * since, so its tag is known. */
static void take_mark(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	unsigned heard = 1u << q->group.self;

	/* The fence waits for slow writes, or it would never be behind all. */
	if (quorum_is_writing(q, s->marks[1]))
		s->marked_ms = MAX(s->marked_ms, q->now);
	if (q->now < s->marked_ms + MARK_MS)
		return;
	for (unsigned i = 0; i < q->group.members.n; i++)
		heard |= (unsigned)(q->links.peers[i].heard_ms != 0) << i;
	/* The reports of earlier writes need time to arrive. */
	s->marked_ms = q->now + 2 * quorum_rtt_ms(q, heard);
	s->marks[1] = s->marks[0];
	s->heard[1] = s->heard[0];
	/* No key has such a tag. */
	s->marks[0] = q->tags.highest | ((1u << QUORUM_COUNTER_SHIFT) - 1);
	s->heard[0] = heard;
}

/* ---- passes ---- */

/* A pass goes through its phases in order; only rest() cuts it short. */
static void advance(struct sweep *s, enum sweep_phase to)
{
	assert(to == s->phase + 1);
	s->phase = to;
}

static void rest(struct quorum *q, uint64_t for_ms)
{
	struct sweep *s = &q->sweep;

	s->phase = SWEEP_RESTS;
	s->rest_ms = s->soonest_ms = q->now + for_ms;
}

static void give_up(struct quorum *q)
{
	rest(q, MARK_MS);
	q->sweep.wanted = true;
}

/* Something can be brought somewhere, or forgotten. */
static bool has_work(struct quorum *q)
{
	bool any = quorum_count_missed(q) != 0 ||
		   store_register_deleted(q->store) != 0 ||
		   store_register_any(q->store, slice_str(QUORUM_BATCH_PREFIX));

	/* It was not there for the last pass, or that was in vain. */
	if ((quorum_who_is_up(q) & ~q->sweep.filled) != 0)
		return true;
	for (unsigned i = 0; i < q->group.members.n; i++)
		any = any || q->links.peers[i].missed != 0 ||
		      q->links.peers[i].deleted != 0;
	return any && quorum_who_is_up(q) == quorum_everyone(&q->group);
}

static void put_close(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	s->sent_ms = q->now;
	s->transit = (struct transit){.since_ms = q->now};
	for (unsigned i = 0; i < q->group.members.n; i++) {
		struct buf *out = &q->links.peers[i].out;
		size_t begun;

		if (i == q->group.self ||
		    !((s->members & ~s->answered) >> i & 1))
			continue;
		begun = quorum_begin_message(out, QUORUM_CLOSE, s->id);
		quorum_put_u64(out, s->last_pass);
		quorum_put_u64(out, s->fence);
		quorum_put_u64(out, s->sealed);
		quorum_end_message(out, begun);
	}
}

/* It is on this disk when what is appended now is. */
static bool close_here(struct quorum *q, uint64_t pass, uint64_t fence,
		       uint64_t sealed)
{
	if (pass <= q->marks.pass)
		return false;
	q->marks.pass = pass;
	if (fence > q->marks.closed)
		q->marks.closed = fence;
	if (sealed > q->marks.sealed)
		q->marks.sealed = sealed;
	quorum_note_tag(&q->tags, fence);
	if (quorum_remember(q) != 0)
		return false;
	q->sweep.own_seq = store_appended(q->store);
	return true;
}

static void begin_pass(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	struct raft_status core;

	s->members = quorum_who_is_up(q) & s->heard[1];
	if (!quorum_is_majority(&q->group, s->members)) {
		rest(q, MARK_MS);
		return;
	}
	assert(s->members >> q->group.self & 1);
	raft_status(primary_core(q->group.primary), &core);
	/* A term has one leader. */
	s->last_pass = (s->last_pass >> 32 == core.term ? s->last_pass
							: core.term << 32) +
		       1;
	s->fence = s->marks[1];
	s->sealed = q->marks.equal;
	if (s->wanted && s->up_to == 0)
		s->up_to = q->tags.highest;
	/* Of those who are left out, too, if they have just come. */
	s->wanted = (quorum_who_is_up(q) & ~s->members) != 0;
	s->began_ms = q->now;
	s->odd = s->answered = 0;
	s->id = quorum_new_id(&q->requests);
	if (!close_here(q, s->last_pass, s->fence, s->sealed)) {
		give_up(q);
		return;
	}
	advance(s, SWEEP_CLOSES);
	put_close(q);
}

/* What all have is what the next pass seals, and what this one had sealed can
 * be forgotten. */
static void end_pass(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	uint64_t least = s->odd != 0 ? REST_LONG_MS : REST_MS;
	uint64_t wait = s->brought || has_backlog(q)
				? 0
				: (q->now - s->began_ms) * REST_TIMES;

	assert(s->phase == SWEEP_ENDS && (s->odd & ~s->members) == 0);
	s->filled = s->members & ~s->odd;
	quorum_announce_pass(q, s->filled, s->fence);
	/* Who wrote last may have died since, and told nobody who lacks it. */
	if (s->up_to <= s->fence)
		s->up_to = 0;
	s->wanted = s->wanted || s->odd != 0 || s->up_to != 0;
	if (s->filled == quorum_everyone(&q->group)) {
		quorum_note_equal(&q->marks, s->fence);
		quorum_note_purged(q, s->sealed);
	}
	s->passes++;
	rest(q, least);
	s->rest_ms = q->now + MAX(wait, least);
}

/* ---- ranges ---- */

static void first_range(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	/* The fence is on this disk before any range is compared. */
	assert(s->own_seq <= store_durable(q->store));
	assert(q->marks.closed >= s->fence && q->marks.sealed >= s->sealed);
	advance(s, SWEEP_COMPARES);
	s->tries = 0;
	s->differs = s->brought = false;
	buf_clear(&s->after);
	buf_clear(&s->to);
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		buf_release(&s->pushes[i]);
	quorum_compare(q);
}

static void next_range(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	struct buf after = s->after;
	uint64_t took = q->now - s->sent_ms;

	if (s->to.len == 0) {
		/* What came from others is to be on this disk, too. */
		advance(s, SWEEP_ENDS);
		s->own_seq = store_appended(q->store);
		return;
	}
	s->after = s->to;
	s->to = after;
	buf_clear(&s->to);
	if (s->tries == 0) {
		s->differs = false;
		/* Others have work to do. */
		s->next_ms = q->now + (is_urgent(q) ? 0 : 1 + took);
	}
	s->tries = 0;
	s->same = s->answered = 0;
	s->sent_ms = 0;
}

static void try_again(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	if (++s->tries > TRIES_MAX) {
		s->odd |= s->members & ~s->same & ~(1u << q->group.self);
		s->same = s->members;
		return;
	}
	quorum_compare(q);
}

/* The next range is still being fetched from disk. */
static bool is_cold(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	const struct quorum_span span = {.after = buf_slice(&s->after),
					 .keys = range_keys(q),
					 .bytes = RANGE_BYTES};

	if (s->cold.fetch == NULL)
		return quorum_fetch_range(q, &span, &s->cold);
	if (!progress_is_ready(&s->cold))
		return true;
	progress_release(&s->cold);
	return false;
}

static void step_range(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	unsigned others = s->members & ~(1u << q->group.self);

	if (s->sent_ms != 0 && (s->same & others) == others)
		next_range(q);
	if (s->phase != SWEEP_COMPARES || q->now < s->next_ms)
		return;
	if (s->sent_ms == 0 && !is_cold(q))
		quorum_compare(q); /* now: the next turn may be far away */
	else if (s->sent_ms != 0 &&
		 ((s->answered & others) == others ||
		  quorum_is_overdue(q, &s->transit, others & ~s->answered,
				    QUESTION_MS + quorum_grace_ms(q))))
		try_again(q);
}

/* ---- turns ---- */

/* One of its members is gone, or a learner has come that it leaves out. */
static bool is_futile(const struct quorum *q)
{
	const struct sweep *s = &q->sweep;
	unsigned up = quorum_who_is_up(q), down = s->members & ~up;

	if ((up & s->heard[1] & ~q->group.voters & ~s->members) != 0)
		return true;
	for (unsigned i = 0; i < q->group.members.n; i++)
		if (down >> i & 1 &&
		    (!is_awaited(q) ||
		     q->now > q->links.peers[i].heard_ms + STALLED_MS))
			return true;
	return false;
}

void quorum_sweep_link_lost(struct quorum *q, unsigned member)
{
	if (q->sweep.phase != SWEEP_RESTS && q->sweep.members >> member & 1)
		give_up(q);
}

/* The fence of a pass would refuse a write that is still in transit. */
static bool is_due(struct quorum *q)
{
	const struct sweep *s = &q->sweep;

	if (q->now < (is_awaited(q) ? s->soonest_ms : s->rest_ms) ||
	    quorum_is_writing(q, s->marks[1]))
		return false;
	return s->wanted || has_work(q) || q->now > s->rest_ms + IDLE_MS;
}

static void step(struct quorum *q)
{
	struct sweep *s = &q->sweep;
	unsigned others = s->members & ~(1u << q->group.self);
	bool on_disk = s->own_seq <= store_durable(q->store);

	if (s->phase == SWEEP_RESTS) {
		if (is_due(q))
			begin_pass(q);
	} else if (is_futile(q)) {
		give_up(q);
	} else if (s->phase == SWEEP_COMPARES) {
		step_range(q);
	} else if (s->phase == SWEEP_ENDS) {
		if (on_disk)
			end_pass(q);
	} else if ((s->answered & others) == others && on_disk) {
		first_range(q);
	} else if (quorum_is_overdue(q, &s->transit, others & ~s->answered,
				     QUESTION_MS)) {
		if (q->now > s->began_ms + CLOSE_MS)
			give_up(q); /* one could not write it down */
		else
			put_close(q);
	}
}

void quorum_sweep_turn(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	if (!quorum_leads(q)) {
		s->phase = SWEEP_RESTS;
		quorum_sweep_want(s);
		s->filled = 0;
		return;
	}
	take_mark(q);
	if (q->now >= s->next_ms)
		step(q);
}

void quorum_sweep_flushed(struct quorum *q)
{
	/* A full disk: what was closed may be open again after a restart. */
	if (q->sweep.own_seq > store_appended(q->store))
		quorum_sweep_restart(q);
}

uint64_t quorum_sweep_deadline(const struct quorum *q)
{
	const struct sweep *s = &q->sweep;
	uint64_t at = s->marked_ms + MARK_MS;

	if (!quorum_leads(q))
		return UINT64_MAX;
	if (s->phase != SWEEP_RESTS && s->next_ms > q->now && s->next_ms < at)
		at = s->next_ms;
	/* Without other members, no answer starts the next range. */
	if (s->phase == SWEEP_COMPARES && s->members == 1u << q->group.self &&
	    s->next_ms <= q->now && progress_is_ready(&s->cold))
		at = q->now;
	return at;
}

void quorum_sweep_want(struct sweep *s)
{
	s->wanted = true;
	s->up_to = 0;
}

void quorum_sweep_restart(struct quorum *q)
{
	struct sweep *s = &q->sweep;

	rest(q, 0);
	quorum_sweep_want(s);
	s->filled = 0;
	s->joined = s->own_seq = 0;
	s->marks[0] = s->marks[1] = 0;
	s->heard[0] = s->heard[1] = 0;
	s->marked_ms = q->now;
}

void quorum_sweep_release(struct sweep *s)
{
	progress_release(&s->cold);
	buf_release(&s->after);
	buf_release(&s->to);
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		buf_release(&s->pushes[i]);
}

/* Two majorities of lists that follow each other have a member in common. Those
 * of the one after that need not: so all that was acknowledged before the last
 * change must be everywhere before the next. */
bool quorum_sweep_may_change(void *arg, uint64_t id)
{
	struct quorum *q = arg;
	unsigned filled = q->sweep.filled;
	bool is_filled = id == 0;
	uint64_t committed;

	(void)primary_committed_members(q->group.primary, &committed);
	if (committed != q->group.list) /* the sweep was of an older list */
		return false;
	for (unsigned i = 0; i < q->group.members.n; i++)
		is_filled = is_filled || (q->group.members.list[i].id == id &&
					  (filled >> i & 1) != 0);
	if (is_filled && quorum_is_majority(&q->group, filled))
		return true;
	q->sweep.awaited_ms = q->now + REST_MS;
	return false;
}

/* ---- messages ---- */

void quorum_close_asked(struct quorum *q, unsigned from, uint64_t id,
			struct slice payload)
{
	struct sweep *s = &q->sweep;
	uint64_t pass, fence, sealed;
	struct buf *out;

	if (!quorum_take_u64(&payload, &pass) ||
	    !quorum_take_u64(&payload, &fence) ||
	    !quorum_take_u64(&payload, &sealed))
		return;
	if (close_here(q, pass, fence, sealed)) {
		s->joined = pass;
		s->compared = 0;
	} else if (pass != s->joined) {
		return;
	}
	out = quorum_to(q, from, store_appended(q->store));
	quorum_end_message(out, quorum_begin_message(out, QUORUM_CLOSED, id));
}

void quorum_closed(struct sweep *s, unsigned from, uint64_t id)
{
	if (s->phase == SWEEP_CLOSES && id == s->id)
		s->answered |= 1u << from;
}

void quorum_compared(struct quorum *q, unsigned from, uint64_t id,
		     struct slice payload)
{
	struct sweep *s = &q->sweep;
	struct slice key;
	unsigned how;

	if (s->phase != SWEEP_COMPARES || id != s->id ||
	    s->answered >> from & 1 || !quorum_take_u8(&payload, &how))
		return;
	s->answered |= 1u << from;
	s->differs = s->differs || how == RANGE_DIFFERS;
	if (how == RANGE_IS_SAME) {
		s->same |= 1u << from;
	} else if (how == RANGE_IS_TOO_LONG) {
		if (quorum_take_text(&payload, &key) &&
		    (s->to.len == 0 || slice_cmp(key, buf_slice(&s->to)) < 0)) {
			buf_clear(&s->to);
			buf_append_slice(&s->to, key);
			s->tries = 0;
		}
	} else if (how == RANGE_LACKS && quorum_exchange(q, from, payload)) {
		s->tries = 1;
		s->brought = true;
	}
}
