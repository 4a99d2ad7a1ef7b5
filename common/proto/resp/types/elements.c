/*
 * elements.c - see elements.h.
 */
#include "proto/resp/types/elements.h"

#include "proto/resp/glob.h"
#include "proto/resp/resp_conn.h"
#include "txn/pace.h"
#include "types/zset.h"

#include <bsd/stdlib.h>
#include <sys/param.h>

bool call_open(struct call *c, struct collection *coll, struct slice key,
	       enum value_type type)
{
	struct resp_counts *counts = &c->conn->shared->counts;

	if (!collection_open(coll, c->txn, key, type))
		return false;
	if (c->command->flags & CMD_READ)
		++*(coll->exists ? &counts->hits : &counts->misses);
	return true;
}

static const enum event_class event_classes[VALUE_TYPES] = {
	[TYPE_STRING] = EVENT_STRING, [TYPE_HASH] = EVENT_HASH,
	[TYPE_LIST] = EVENT_LIST,     [TYPE_SET] = EVENT_SET,
	[TYPE_ZSET] = EVENT_ZSET,     [TYPE_STREAM] = EVENT_STREAM,
};

bool elements_save(struct call *c, struct collection *coll, const char *event)
{
	bool existed = coll->exists, changed = coll->changed;

	if (!collection_save(coll))
		return false;
	if (!existed && coll->exists)
		call_created(c, coll->key);
	if (changed && (existed || coll->exists))
		call_event(c, event_classes[coll->type], event, coll->key);
	if (existed && !coll->exists)
		call_deleted(c, coll->key);
	return true;
}

void call_stored(struct call *c, struct slice key, enum value_type type,
		 bool existed, uint64_t count, const char *event)
{
	if (count != 0 && !existed)
		call_created(c, key);
	if (count != 0)
		call_event(c, event_classes[type], event, key);
	else if (existed)
		call_deleted(c, key);
}

bool elements_have_room(struct call *c)
{
	if (txn_pace(c->txn, 1))
		return false;
	if (call_has_room(c, c->mark))
		return true;
	c->txn->failed =
		err_set(KV_ETOOBIG,
			"the elements exceed the reply limit of %zu "
			"bytes; request a smaller range or use a cursor",
			call_reply_max(c));
	return false;
}

struct listing {
	struct call *call;
	element_fn *write;
	uint64_t left;
};

static bool write_next(void *arg, struct slice name, struct slice value)
{
	struct listing *l = arg;

	l->write(l->call->out, name, value, l->call->resp3);
	return --l->left != 0 && elements_have_room(l->call);
}

void elements_reply(struct call *c, struct collection *coll,
		    const struct entries *which, uint64_t count,
		    element_fn *write)
{
	struct listing l = {c, write, count};

	if (l.left != 0)
		collection_scan(coll, which, write_next, &l);
	if (l.left != 0)
		(void)collection_lacks(coll);
}

/* ---- cursors ---- */

struct page {
	struct call *call;
	const struct map_reply *how;
	const struct scan_options *options;
	size_t count, ordered; /* words written; members seen in score order */
};

static bool add_to_page(void *arg, struct slice member, struct slice value)
{
	struct page *p = arg;
	struct buf *out = p->call->out;

	if (!p->options->has_pattern ||
	    glob_match(p->options->pattern, member, false)) {
		resp_bulk(out, member);
		if (p->how->value != NULL)
			p->how->value(out, value, false);
		p->count += p->how->value != NULL ? 2 : 1;
	}
	return out->len - p->call->mark < REQUEST_PAGE_MAX;
}

/* Stops at a long member, since a set of those might not fit in one page. */
static bool add_in_order(void *arg, struct slice name, struct slice value)
{
	struct slice member = zset_decode(name, value).member;

	if (member.len > ZSET_MEMBER_ORDERED)
		return false;
	((struct page *)arg)->ordered++;
	return add_to_page(arg, member, slice_of(name.data + 1, 8));
}

void elements_scan(struct call *c, enum value_type type,
		   const struct map_reply *how)
{
	static const struct map_reply names_only;
	struct scan_options o = {0};
	struct page p = {c, how, &o, 0, 0};
	struct entries order = zset_entries();
	struct buf head = {0};
	struct collection coll;
	char digits[DIGITS_MAX];
	uint64_t cursor;

	if (!call_cursor(c, 2, &cursor) ||
	    !call_open(c, &coll, c->argv[1], type) ||
	    (coll.exists && !call_scan_options(c, 3, false, &o)))
		return;
	if (o.no_values)
		p.how = &names_only;
	/* Up to Redis's zset-max-listpack-entries, a scan has one page. */
	if (type == TYPE_ZSET && cursor == 0 && coll.count <= 128)
		collection_scan(&coll, &order, add_in_order, &p);
	if (p.ordered == 0 || p.ordered != coll.count) {
		c->out->len = c->mark;
		p.count = 0;
		cursor = map_scan(&coll, cursor, MIN(o.count, PROGRESS_TURN),
				  p.how->value != NULL, add_to_page, &p);
	}
	resp_array(&head, 2);
	resp_bulk(&head, u64_digits(cursor, digits));
	resp_array(&head, p.count);
	call_prepend(c, &head);
}

/* ---- random picks ---- */

uint64_t elements_pick(uint64_t n)
{
	uint64_t random;

	if (n <= UINT32_MAX)
		return arc4random_uniform((uint32_t)n);
	arc4random_buf(&random, sizeof(random));
	return random % n;
}

void elements_random_one(struct call *c, enum value_type type)
{
	struct collection coll;
	struct pair pair;

	if (!call_open(c, &coll, c->argv[1], type))
		return;
	if (coll.count != 0 &&
	    map_nth(&coll, elements_pick(coll.count), false, &pair))
		resp_bulk(c->out, pair.name);
	else
		call_null(c);
}

bool elements_random_count(struct call *c, size_t i, bool with_values,
			   int64_t *count)
{
	if (!call_int(c, i, count))
		return false;
	if (*count == INT64_MIN) {
		resp_error(c->out,
			   "ERR value is out of range, value must between "
			   "%lld and %lld",
			   -(long long)INT64_MAX, (long long)INT64_MAX);
		return false;
	}
	if (with_values &&
	    (*count < -(INT64_MAX / 2) || *count > INT64_MAX / 2)) {
		resp_error(c->out, "ERR value is out of range");
		return false;
	}
	return true;
}

/* A negative count is not bounded by the collection, and each pick is a lookup
 * in one event-loop iteration. */
#define REPEATED_PICKS_MAX 1000000u

struct sample {
	struct call *call;
	bool values;
	entry_fn *fn;
	void *arg;
	uint64_t wanted, left; /* of the members still to be visited */
};

static bool take(struct sample *s, struct pair pair)
{
	if (txn_is_interrupted(s->call->txn) ||
	    !s->fn(s->arg, pair.name, pair.value))
		s->wanted = 0;
	else
		s->wanted--;
	return s->wanted != 0;
}

/* Selection sampling: Knuth's algorithm S. */
static bool sample_entry(void *arg, struct slice name, struct slice stored)
{
	struct sample *s = arg;
	bool chosen =
		s->wanted >= s->left || elements_pick(s->left) < s->wanted;

	s->left -= s->left != 0;
	return !chosen || take(s, map_decode(name, stored));
}

static bool take_nth(struct sample *s, struct collection *coll, uint64_t n)
{
	struct pair pair;

	return map_nth(coll, n, s->values, &pair) && take(s, pair);
}

/* Few of many: ranks are drawn until they differ from those in a hash table. */
static void sample_ranks(struct sample *s, struct collection *coll)
{
	size_t slots = 2 * s->wanted;
	uint64_t *seen = call_alloc(s->call, slots * sizeof(*seen));

	if (seen == NULL)
		return;
	memset(seen, 0, slots * sizeof(*seen));
	for (;;) {
		uint64_t rank = elements_pick(coll->count) + 1;
		size_t at = rank % slots;

		while (seen[at] != 0 && seen[at] != rank)
			at = (at + 1) % slots;
		if (seen[at] == 0 && !take_nth(s, coll, rank - 1))
			return;
		seen[at] = rank;
	}
}

void elements_sample(struct call *c, struct collection *coll, uint64_t count,
		     bool values, entry_fn *fn, void *arg)
{
	struct entries all = map_entries(values);
	struct sample s = {c, values, fn, arg, count, coll->count};

	if (count <= coll->count / 8) {
		sample_ranks(&s, coll);
		return;
	}
	collection_scan(coll, &all, sample_entry, &s);
	if (s.wanted != 0)
		(void)collection_lacks(coll);
}

struct picks_reply {
	struct call *call;
	const struct map_reply *how;
};

static bool write_pick(void *arg, struct slice member, struct slice value)
{
	const struct picks_reply *r = arg;
	struct call *c = r->call;

	if (r->how->value != NULL && c->resp3)
		resp_array(c->out, 2);
	resp_bulk(c->out, member);
	if (r->how->value != NULL)
		r->how->value(c->out, value, c->resp3);
	return elements_have_room(c);
}

void elements_random(struct call *c, struct collection *coll, int64_t count,
		     const struct map_reply *how)
{
	struct picks_reply reply = {c, how};
	struct sample s = {c, how->value != NULL, write_pick, &reply, 0, 0};

	if (coll->count != 0)
		s.wanted = count < 0 ? (uint64_t)-count
				     : MIN((uint64_t)count, coll->count);
	if (count < 0 && s.wanted > REPEATED_PICKS_MAX) {
		resp_error(
			c->out,
			"ERR value is out of range: the limit for a negative "
			"count is %u",
			REPEATED_PICKS_MAX);
		return;
	}
	resp_array(c->out,
		   how->value != NULL && !c->resp3 ? 2 * s.wanted : s.wanted);
	if (s.wanted == 0)
		return;
	if (count < 0)
		while (take_nth(&s, coll, elements_pick(coll->count)))
			;
	else
		elements_sample(c, coll, s.wanted, s.values, write_pick,
				&reply);
}
