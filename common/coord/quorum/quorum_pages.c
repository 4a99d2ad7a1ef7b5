/*
 * quorum_pages.c - see quorum_pages.h.
 *
 * What a page shows is on the disks of those who sent it, but maybe of no
 * majority: the newest of what was written meanwhile can be missing from the
 * next scan. Single keys are read for sure (quorum_ask.c). So are those that a
 * deletion would skip because of a tombstone that a majority may lack: without
 * read repair, their values could return after it was acknowledged.
 *
 * Peers send only keys and tags, until this node turns out to lack a value.
 *
 * A node that meets damage sends nothing at first: others answer, or it heals.
 * When it is asked again, it sends such a key with STORE_TAG_LOST, and does not
 * count for that key. Where no majority is left, the page shows it as damaged.
 */
#include "coord/quorum/quorum_pages.h"

#include "base/bytes.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

/* A first page has room for the keys that are wanted, if they are of this size.
 * Later ones grow by a factor, up to quorum_limits.page_bytes. */
#define PAGE_ITEM_GUESS 128u
#define PAGE_ITEM_MIN 26u
#define PAGE_FIRST_KEYS 16u
#define PAGE_GROWTH 4u
/* Values are verified when they are read, even if only keys are sent. */
#define PAGE_READ_MAX ((size_t)4 << 20)
/* Pages that one event-loop iteration starts, in bytes asked for. */
#define TURN_BYTES ((size_t)1 << 20)
/* No scan of values starts while those under way may hold this much. */
#define SCAN_BYTES_MAX ((size_t)8 << 20)

enum page_flags {
	PAGE_REVERSE = 1,
	PAGE_VALUES = 2,
	PAGE_DAMAGED = 4,
	PAGE_SIZES = 8,
};

/* ---- what is wanted ---- */

/* How two keys follow each other in the range. */
static int order(const struct pages *p, struct slice a, struct slice b)
{
	int c = slice_cmp(a, b);

	return p->range.reverse ? -c : c;
}

/* The same for positions: an empty one is the start of the range. */
static bool is_before(const struct pages *p, struct slice a, struct slice b)
{
	return b.len != 0 && (a.len == 0 || order(p, a, b) < 0);
}

int pages_want(struct quorum_op *op, const struct range *range,
	       struct slice after, const struct page_goal *goal)
{
	struct pages *p = calloc(1, sizeof(*p));
	size_t most = op->q->limits.page_bytes;
	struct slice text;

	if (p == NULL)
		return err_set(KV_ENOMEM, "out of memory");
	p->range.reverse = range->reverse;
	quorum_put_text(&p->text, range->prefix);
	quorum_put_text(&p->text, range->from);
	quorum_put_text(&p->text, range->to);
	buf_append_slice(&p->start, after);
	buf_append_slice(&p->last, after);
	p->q = op->q;
	p->goal = *goal;
	p->goal.repairs = goal->repairs && op->nreadings == 0;
	p->size = MIN(MAX(goal->keys, PAGE_FIRST_KEYS), most) * PAGE_ITEM_GUESS;
	p->size = MIN(p->size, most);
	p->next = op->pages;
	op->pages = p;
	if (buf_failed(&p->text) || buf_failed(&p->start) ||
	    buf_failed(&p->last))
		return err_set(KV_ENOMEM, "out of memory");
	text = buf_slice(&p->text);
	(void)(quorum_take_text(&text, &p->range.prefix) &&
	       quorum_take_text(&text, &p->range.from) &&
	       quorum_take_text(&text, &p->range.to));
	return 0;
}

static bool are_of(const struct pages *p, const struct range *range,
		   struct slice after, bool counts)
{
	return p->goal.counts == counts && p->range.reverse == range->reverse &&
	       slice_eq(p->range.prefix, range->prefix) &&
	       slice_eq(p->range.from, range->from) &&
	       slice_eq(p->range.to, range->to) &&
	       !is_before(p, after, buf_slice(&p->start)) &&
	       (p->complete || !is_before(p, buf_slice(&p->last), after));
}

struct pages *pages_find(struct quorum_op *op, const struct range *range,
			 struct slice after, bool counts)
{
	struct pages **at = &op->pages, *p;

	while (*at != NULL && !are_of(*at, range, after, counts))
		at = &(*at)->next;
	p = *at;
	if (p != NULL && p != op->pages) {
		*at = p->next;
		p->next = op->pages;
		op->pages = p;
	}
	return p;
}

struct slice pages_seek(struct pages *p, struct slice after)
{
	struct slice rest = buf_slice(&p->items), next = rest;
	struct change c;

	while (quorum_take_change(&next, &c) && !is_before(p, after, c.key))
		rest = next;
	p->unused = MIN(p->unused, p->items.len - rest.len);
	return rest;
}

/* Drops the items that the operation has skipped in its last run. */
static void shrink_window(struct pages *p)
{
	struct slice unused;
	struct change c;

	if (p->unused == 0 || p->unused > p->items.len)
		return;
	unused = slice_of(p->items.data, p->unused);
	while (quorum_take_change(&unused, &c)) {
		p->count--;
		p->bytes -= change_bytes(&c);
	}
	buf_clear(&p->start);
	buf_append_slice(&p->start, c.key);
	p->items.len -= p->unused;
	memmove(p->items.data, p->items.data + p->unused, p->items.len);
}

static void clear_parts(struct pages *p)
{
	p->from = 0;
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		buf_release(&p->parts[i].items);
}

static void set_held(struct pages *p, size_t bytes)
{
	p->q->requests.scan_bytes += bytes - p->held;
	p->held = bytes;
}

void pages_free(struct pages *p)
{
	struct pages *next;

	for (; p != NULL; p = next) {
		next = p->next;
		set_held(p, 0);
		clear_parts(p);
		buf_release(&p->text);
		buf_release(&p->items);
		buf_release(&p->start);
		buf_release(&p->last);
		free(p);
	}
}

/* ---- one node's part ---- */

struct part {
	struct buf *out;
	size_t max, read;
	size_t bare; /* its length without values */
	unsigned flags;
	bool more, damaged;
	uint64_t seq;
};

static bool add_item(void *arg, const struct register_item *item)
{
	struct part *part = arg;
	char size[8];
	struct change c = {
		.key = item->key,
		.expires_ms = item->expires_ms,
		.tag = item->tag != 0 ? item->tag : STORE_TAG_LOST,
		.kind = item->deleted ? CHANGE_DELETE : CHANGE_SET,
	};

	part->more = part->out->len >= part->max || part->read >= PAGE_READ_MAX;
	part->damaged = item->tag == 0 && !(part->flags & PAGE_DAMAGED);
	if (part->more || part->damaged)
		return false;
	if (part->flags & PAGE_VALUES) {
		size_t len = part->out->len;

		quorum_put_change(part->out, &c);
		part->bare += part->out->len - len;
		part->out->len = len;
		c.value = item->value;
		c.vector = item->vector;
	} else if (part->flags & PAGE_SIZES && !item->deleted) {
		put_le64(size, item->value.len + item->vector.len);
		c.value = slice_of(size, sizeof(size));
	}
	quorum_put_change(part->out, &c);
	part->read += item->value.len + item->vector.len;
	if (item->seq > part->seq)
		part->seq = item->seq;
	return true;
}

static int read_part(struct quorum *q, const struct range *range,
		     struct slice after, struct part *part)
{
	int r = store_register_walk(q->store, range, after, add_item, part);

	if (r == 0 && part->damaged && !part->more)
		return KV_EDAMAGED; /* others have it */
	return r == 0 && buf_failed(part->out) ? KV_ENOMEM : r;
}

/* What a part of that size reads. */
static void limit_span(struct quorum_span *span, size_t size, bool values)
{
	span->keys = 1 + size / PAGE_ITEM_MIN;
	span->bytes = values ? 2 * size : PAGE_READ_MAX;
}

static bool take_page(const struct quorum *q, struct slice payload,
		      struct quorum_span *span, struct part *part)
{
	uint32_t max;

	*span = (struct quorum_span){0};
	if (!quorum_take_u8(&payload, &part->flags) ||
	    !quorum_take_u32(&payload, &max) ||
	    !quorum_take_text(&payload, &span->range.prefix) ||
	    !quorum_take_text(&payload, &span->range.from) ||
	    !quorum_take_text(&payload, &span->range.to) ||
	    !quorum_take_text(&payload, &span->after))
		return false;
	span->range.reverse = (part->flags & PAGE_REVERSE) != 0;
	part->max = MIN(max, q->limits.page_bytes);
	limit_span(span, part->max, (part->flags & PAGE_VALUES) != 0);
	return true;
}

bool quorum_page_span(const struct quorum *q, struct slice payload,
		      struct quorum_span *span)
{
	return take_page(q, payload, span, &(struct part){0});
}

void quorum_page_asked(struct quorum *q, unsigned from, uint64_t id,
		       struct slice payload)
{
	struct buf items = {0};
	struct part part = {.out = &items};
	struct quorum_span span;
	struct buf *out;
	size_t begun;

	if (!take_page(q, payload, &span, &part))
		return;
	if (read_part(q, &span.range, span.after, &part) == 0) {
		out = quorum_to(q, from, part.seq);
		begun = quorum_begin_message(out, QUORUM_PAGED, id);
		quorum_put_u8(out, part.more);
		buf_append_slice(out, buf_slice(&items));
		quorum_end_message(out, begun);
	}
	buf_release(&items);
}

/* ---- all parts together ---- */

static bool can_decide(const struct quorum *q, const struct pages *p,
		       unsigned members)
{
	return p->goal.is_local ? (members >> q->group.self & 1) != 0
				: quorum_is_majority(&q->group, members);
}

struct cursor {
	struct slice rest;
	struct change at;
	bool valid;
};

static void advance(struct cursor *c)
{
	c->valid = c->rest.len != 0 && quorum_take_change(&c->rest, &c->at);
}

struct merging {
	struct quorum *q;
	struct pages *p;
	struct cursor parts[MEMBERS_MAX];
	unsigned n; /* members */
	/* Of the key that was met last: who has no item, who a damaged one. */
	unsigned lacking, damaged;
	unsigned agreed; /* who has its newest item */
};

/* Of the parts that go on behind their last item, the one that ends first says
 * how far the page goes. */
static bool find_end(const struct pages *p, struct slice *end)
{
	bool found = false;

	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		struct slice rest = buf_slice(&p->parts[i].items);
		struct change c = {0};

		if (!(p->from >> i & 1) || !p->parts[i].more)
			continue;
		while (rest.len != 0 && quorum_take_change(&rest, &c))
			;
		if (!found || order(p, c.key, *end) < 0)
			*end = c.key;
		found = true;
	}
	return found;
}

static bool is_past(const struct merging *m, uint64_t expires_ms)
{
	unsigned past = 0;

	for (unsigned i = 0; i < MEMBERS_MAX && expires_ms != 0; i++)
		past |= (unsigned)((m->p->from >> i & 1) != 0 &&
				   m->p->parts[i].wall_ms >= expires_ms)
			<< i;
	return can_decide(m->q, m->p, past);
}

/* The newest item of the next key, or a damaged one if those who can read it
 * are no majority; false: there is none. */
static bool next_key(struct merging *m, struct change *newest)
{
	struct change lost = {.kind = CHANGE_DELETE};
	struct slice key = {0};
	bool any = false;

	for (unsigned i = 0; i < m->n; i++)
		if (m->parts[i].valid &&
		    (!any || order(m->p, m->parts[i].at.key, key) < 0)) {
			key = m->parts[i].at.key;
			any = true;
		}
	m->lacking = m->damaged = m->agreed = 0;
	*newest = (struct change){.key = key, .kind = CHANGE_DELETE};
	for (unsigned i = 0; i < m->n && any; i++) {
		struct cursor *c = &m->parts[i];

		if (!(m->p->from >> i & 1))
			continue;
		if (!c->valid || !slice_eq(c->at.key, key)) {
			m->lacking |= 1u << i;
			continue;
		}
		if (c->at.tag == STORE_TAG_LOST) {
			m->damaged |= 1u << i;
			if (lost.kind != CHANGE_SET)
				lost = c->at;
		} else if (c->at.tag > newest->tag) {
			*newest = c->at;
			m->agreed = 1u << i;
		} else if (c->at.tag == newest->tag) {
			m->agreed |= 1u << i;
			if (i == m->q->group.self)
				*newest = c->at; /* it has the value */
		}
		advance(c);
	}
	if (m->damaged != 0 &&
	    !can_decide(m->q, m->p, m->p->from & ~m->damaged))
		*newest = lost;
	return any;
}

/* Schedules read repair for a key that the page omits, if it needs that. */
static void note_omitted(const struct merging *m, struct quorum_op *op,
			 const struct change *c)
{
	const struct quorum *q = m->q;
	unsigned durable = m->agreed;

	if (!m->p->goal.repairs || c->tag <= q->marks.purged ||
	    c->tag == STORE_TAG_LOST)
		return;
	if (!m->p->own_is_durable)
		durable &= ~(1u << q->group.self);
	if (quorum_is_majority(&q->group, durable))
		return;
	if (quorum_op_reads(op, c->key) != 0) {
		m->p->items.failed = true;
		return;
	}
	op->readings[op->nreadings - 1].listed = c->tag;
	m->p->is_repairing = true;
}

static bool uses_own_values(const struct pages *p)
{
	return p->goal.values && !p->lacks_values;
}

enum merge_result {
	MERGED,
	NEEDS_PARTS, /* other nodes may decide about a damaged key */
	NEEDS_VALUES,
};

static enum merge_result merge(struct quorum *q, struct quorum_op *op)
{
	struct pages *p = op->pages;
	struct merging m = {.q = q, .p = p, .n = q->group.members.n};
	struct slice end = {0};
	bool more = find_end(p, &end), lacks_keys = false;
	size_t before = p->items.len, bytes = 0;
	uint64_t count = 0;
	struct change c;

	for (unsigned i = 0; i < m.n; i++)
		if (p->from >> i & 1) {
			m.parts[i].rest = buf_slice(&p->parts[i].items);
			advance(&m.parts[i]);
		}
	while (next_key(&m, &c)) {
		if (more && order(p, c.key, end) > 0)
			break;
		if (c.tag == STORE_TAG_LOST && can_decide(q, p, ~m.damaged)) {
			p->items.len = before;
			return NEEDS_PARTS;
		}
		lacks_keys |= m.lacking >> q->group.self & 1;
		/* Who lacks what is that old has seen it deleted. */
		if (c.kind != CHANGE_SET || is_past(&m, c.expires_ms) ||
		    (c.tag <= q->marks.purged && m.lacking != 0)) {
			note_omitted(&m, op, &c);
			continue;
		}
		if (uses_own_values(p) && c.tag != STORE_TAG_LOST &&
		    !(m.agreed >> q->group.self & 1)) {
			p->items.len = before;
			return NEEDS_VALUES;
		}
		count++;
		bytes += change_bytes(&c);
		if (!p->goal.counts)
			quorum_put_change(&p->items, &c);
	}
	if (more) {
		buf_clear(&p->last);
		buf_append_slice(&p->last, end);
	}
	p->count += count;
	p->bytes += bytes;
	op->listed += count;
	p->complete = !more;
	/* Then its own part does not tell how much to ask the peers for. */
	p->lacks_values |= lacks_keys;
	clear_parts(p);
	return MERGED;
}

/* ---- fetching ---- */

static unsigned flags_of(const struct quorum_op *op)
{
	return (op->pages->range.reverse ? PAGE_REVERSE : 0u) |
	       (op->pages->goal.values ? PAGE_VALUES : 0u) |
	       (op->pages->goal.sizes ? PAGE_SIZES : 0u) |
	       (op->sent_ms >= op->began_ms + QUORUM_STORE_MS ? PAGE_DAMAGED
							      : 0u);
}

static void put_page(const struct quorum_op *op, struct buf *out)
{
	const struct pages *p = op->pages;
	size_t begun = quorum_begin_message(out, QUORUM_PAGE, op->id);

	quorum_put_u8(out,
		      flags_of(op) & ~(uses_own_values(p) ? PAGE_VALUES : 0u));
	quorum_put_u32(out, (uint32_t)p->peer_size);
	quorum_put_text(out, p->range.prefix);
	quorum_put_text(out, p->range.from);
	quorum_put_text(out, p->range.to);
	quorum_put_text(out, buf_slice(&p->last));
	quorum_end_message(out, begun);
}

static bool has_reached_goal(const struct pages *p)
{
	return p->count >= p->goal.keys || p->bytes >= p->goal.bytes ||
	       pages_are_used_up(p);
}

static void refuse_deletion(struct quorum *q, struct quorum_op *op)
{
	quorum_fail(q, op, KV_ETOOBIG,
		    "too many keys: a masterless cluster deletes at most "
		    "%" PRIu64 " keys, or %zu MiB of keys, atomically; nothing "
		    "was changed: use 'kv-del --chunk 5000 --prefix PREFIX' "
		    "(for a whole database, with --db N, --force and an empty "
		    "PREFIX)",
		    q->limits.delete_keys, QUORUM_DELETE_BYTES >> 20);
}

static void end_page(struct quorum *q, struct quorum_op *op)
{
	struct pages *p = op->pages;

	op->began_ms = q->now;
	op->is_fetched = false;
	p->fetched++;
	p->size = MIN(PAGE_GROWTH * p->size, q->limits.page_bytes);
	task_progress(&op->task, op->listed, q->now);
	if (buf_failed(&p->items) || buf_failed(&p->start) ||
	    buf_failed(&p->last)) {
		quorum_fail(q, op, KV_ENOMEM, "out of memory for a range");
	} else if (p->goal.deletes && has_reached_goal(p)) {
		refuse_deletion(q, op);
	} else if (p->complete || has_reached_goal(p)) {
		p->unused = SIZE_MAX;
		quorum_resume(q, op);
	} else {
		quorum_move(q, op, OP_NEXT_PAGE);
	}
}

static void check_page(struct quorum *q, struct quorum_op *op)
{
	struct pages *p = op->pages;
	enum merge_result result =
		can_decide(q, p, p->from) ? merge(q, op) : NEEDS_PARTS;

	if (result == NEEDS_PARTS)
		return;
	if (result == NEEDS_VALUES) {
		p->lacks_values = true;
		quorum_move(q, op, OP_NEXT_PAGE);
	} else if (p->is_repairing && !buf_failed(&p->items)) {
		op->began_ms = q->now;
		op->ask_all = true; /* any node may be the one that has it */
		quorum_move(q, op, OP_IS_NEW);
	} else {
		end_page(q, op);
	}
}

void quorum_page_repaired(struct quorum *q, struct quorum_op *op)
{
	for (size_t i = 0; i < op->nreadings; i++) {
		const struct reading *rd = &op->readings[i];

		/* The read has not met the tombstone: its node did not answer,
		 * or has rolled it back. */
		if (rd->is_live && rd->tag < rd->listed) {
			quorum_fail(q, op, KV_EUNAVAILABLE,
				    "cannot complete an earlier deletion: try "
				    "again");
			return;
		}
	}
	op->pages->is_repairing = op->is_read = op->ask_all = false;
	op->nreadings = op->seen = 0;
	buf_clear(&op->text);
	buf_clear(&op->kept);
	buf_release(&op->pack);
	end_page(q, op);
}

static void take_part(struct pages *p, unsigned from, uint64_t wall_ms,
		      bool more)
{
	p->from |= 1u << from;
	p->parts[from].more = more;
	p->parts[from].wall_ms = wall_ms;
}

/* Asks the members that have not answered yet. */
static void ask_for_page(struct quorum *q, struct quorum_op *op)
{
	struct pages *p = op->pages;
	struct part part = {.max = p->size};

	op->sent_ms = q->now;
	if (!quorum_counts(q))
		return; /* it is asked again in time */
	part.flags = flags_of(op) | (p->goal.is_local ? PAGE_DAMAGED : 0u);
	if (!(p->from >> q->group.self & 1)) {
		part.out = &p->parts[q->group.self].items;
		buf_release(part.out);
		if (read_part(q, &p->range, buf_slice(&p->last), &part) == 0)
			take_part(p, q->group.self,
				  q->events.wall_ms(q->events.arg), part.more);
		else
			p->lacks_values = true;
		p->peer_size =
			uses_own_values(p) && part.more ? part.bare : p->size;
		p->own_is_durable = part.seq <= store_durable(q->store);
		/* The parts of the others will be about as large. */
		if (p->goal.values)
			set_held(p, p->items.len +
					    q->group.members.n * part.out->len);
	}
	for (unsigned i = 0; i < q->group.members.n && !p->goal.is_local; i++)
		if (i != q->group.self && (q->group.voters & ~p->from) >> i & 1)
			put_page(op, quorum_to(q, i, 0));
	check_page(q, op);
}

static void begin_page(struct quorum *q, struct quorum_op *op)
{
	clear_parts(op->pages);
	op->id = quorum_new_id(&q->requests);
	quorum_move(q, op, OP_PAGES);
	ask_for_page(q, op);
}

void quorum_fetch_pages(struct quorum *q, struct quorum_op *op)
{
	shrink_window(op->pages);
	quorum_move(q, op, OP_NEXT_PAGE);
}

static bool is_cold(struct quorum *q, struct quorum_op *op)
{
	const struct pages *p = op->pages;
	struct quorum_span span = {.range = p->range,
				   .after = buf_slice(&p->last)};

	if (op->is_fetched || !quorum_counts(q))
		return false;
	op->is_fetched = true;
	limit_span(&span, p->size, p->goal.values);
	return quorum_fetch_range(q, &span, &op->progress);
}

/* A scan waits for its first page, so that it holds nothing meanwhile. */
static bool must_wait(const struct quorum *q, const struct pages *p)
{
	return q->requests.scan_bytes >= SCAN_BYTES_MAX && p->goal.values &&
	       p->fetched == 0 && p->held == 0 && p->next == NULL;
}

void quorum_turn_pages(struct quorum *q)
{
	struct op_list *due = &q->requests.ops[OP_NEXT_PAGE];
	const struct quorum_op *last = TAILQ_LAST(due, op_list);
	struct quorum_op *op,
		*waiting = NULL; /* the last that was passed over */
	bool more = last != NULL;

	/* Without other members, an operation is back in the list at once. */
	for (size_t bytes = 0; more && bytes < TURN_BYTES;) {
		bool yields, waits;

		op = waiting != NULL ? TAILQ_NEXT(waiting, next)
				     : TAILQ_FIRST(due);
		more = op != last;
		yields = op->drive.stage == DRIVE_YIELDS;
		waits = !yields && must_wait(q, op->pages);
		if (!waits)
			bytes += yields ? QUORUM_PAGE_BYTES : op->pages->size;
		op->began_ms = q->now; /* it has waited for this node only */
		if (task_cancel_if_abandoned(&op->task))
			quorum_op_free(q, op);
		else if (yields)
			quorum_resume(q, op);
		else if (waits && !op->pages->goal.is_local &&
			 quorum_is_hopeless(q))
			quorum_fail_reach(q, op);
		else if (waits)
			waiting = op;
		else if (is_cold(q, op))
			quorum_move(q, op, OP_FETCHES);
		else
			begin_page(q, op);
	}
}

void quorum_paged(struct quorum *q, unsigned from, uint64_t id,
		  const struct quorum_head *head, struct slice payload)
{
	struct quorum_op *op;
	unsigned more;

	TAILQ_FOREACH (op, &q->requests.ops[OP_PAGES], next)
		if (op->id == id)
			break;
	if (op == NULL || op->pages->from >> from & 1 ||
	    !quorum_take_u8(&payload, &more))
		return;
	buf_append_slice(&op->pages->parts[from].items, payload);
	if (buf_failed(&op->pages->parts[from].items))
		return;
	take_part(op->pages, from, head->wall_ms, more != 0);
	check_page(q, op);
}

void quorum_tick_pages(struct quorum *q)
{
	struct quorum_op *op, *after;

	for (op = TAILQ_FIRST(&q->requests.ops[OP_PAGES]); op != NULL;
	     op = after) {
		after = TAILQ_NEXT(op, next);
		if (!quorum_is_overdue(q, &op->transit,
				       q->group.voters & ~op->pages->from,
				       QUORUM_STORE_MS))
			continue;
		/* A majority could not decide a damaged key, which may have
		 * healed since. Otherwise late answers still count. */
		if (can_decide(q, op->pages, op->pages->from))
			begin_page(q, op);
		else
			ask_for_page(q, op);
	}
}

void quorum_restart_pages(struct quorum *q)
{
	struct op_list old;
	struct quorum_op *op;

	TAILQ_INIT(&old);
	TAILQ_CONCAT(&old, &q->requests.ops[OP_PAGES], next);
	while ((op = TAILQ_FIRST(&old)) != NULL) {
		TAILQ_REMOVE(&old, op, next);
		op->state = OP_STATES;
		begin_page(q, op);
	}
}
