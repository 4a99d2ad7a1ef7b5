/*
 * batch.c - a long list of changes, carried out in steps (write/steps.h).
 *
 * The first pass runs the operation on one slice of the list after the other,
 * without committing: it checks rights, sizes and conditions against a store
 * that nothing else changes meanwhile, and bounds the size of the record. The
 * second pass encodes and applies the changes one by one. Each sees those
 * before it, so repeated keys need no table.
 *
 * A write that replaces a range begins with the deletion of that range, which
 * is usually one prefix tombstone.
 */
#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "segment/prefix_tombstone.h"
#include "store/access/dimension.h"
#include "store/memory.h"
#include "store/write/steps.h"

#include <stdlib.h>

#define PAGE_BYTES 4096u

struct batch {
	struct request *req; /* a clone */
	/* Of a command: a copy of its words, which stand for req->changes. */
	struct txn_list list;
	struct slice *words;
	struct arena memory; /* of one slice */
	size_t next;	     /* change */
	/* Its write set deletes the range, if the request has one, and records
	 * the dimension of its vectors. */
	struct store_txn front;
	struct arena front_memory;
	/* Upper bounds for the record */
	uint64_t size;
	size_t n;
	bool sets, uses_types;
	struct vector_use vectors;
	uint64_t touched; /* bytes of the record that have their pages */
};

static void free_batch(void *source)
{
	struct batch *b = source;

	request_free(b->req);
	free(b->words);
	txn_end(&b->front.txn);
	arena_release(&b->front_memory);
	arena_release(&b->memory);
	free(b);
}

/* Of those in a delete request, only the keys count. */
static struct change change_at(const struct batch *b, size_t i)
{
	const struct slice *words = b->list.words;

	if (b->req->op == OP_DELETE)
		return (struct change){
			.key = words != NULL ? words[i]
					     : b->req->changes[i].key,
			.kind = CHANGE_DELETE,
		};
	if (words == NULL)
		return b->req->changes[i];
	return (struct change){.key = words[2 * i], .value = words[2 * i + 1]};
}

static size_t stored_bytes(const struct change *c)
{
	struct stored_item item;

	change_item(c, 0, &item);
	return item_size(&item);
}

static size_t change_cost(const struct change *c)
{
	return steps_cost(change_bytes(c));
}

static void begin_txn(struct store *s, struct arena *memory,
		      const struct txn_ops *ops, struct store_txn *x,
		      struct reply *reply)
{
	arena_empty(memory);
	*x = (struct store_txn){0};
	txn_begin(&x->txn, ops, memory, s->ident.id, s->commit.version + 1);
	x->s = s;
	x->reply = reply;
}

/* The change that makes the write idempotent, valid until the next slice. */
static int once_change(struct store *s, struct batch *b, struct change *c)
{
	struct reply reply = s->commit.steps->outcome->reply;
	struct store_txn x;
	int r;

	begin_txn(s, &b->memory, &store_txn_ops, &x, &reply);
	r = dedup_remember(&x, b->req);
	if (r == 0)
		*c = x.txn.writes.list[0];
	txn_end(&x.txn);
	return r;
}

/* ---- the second pass ---- */

/* A deletion of what is not there. */
static bool is_idle(struct store *s, enum op op, const struct change *c)
{
	struct stored_item item;
	uint64_t seq;
	location l;

	if (c->kind == CHANGE_SET || is_prefix_tombstone(c->key))
		return false;
	if (c->kind == CHANGE_NOTHING || !keydir_get(&s->keys, c->key, &l))
		return true;
	return op == OP_DELETE && location_has_ttl(l) &&
	       store_item(s, l, &item, &seq) == 0 &&
	       item.expires_ms <= store_expired_to(s);
}

/* Page faults are most of the time that copying a large value takes. False: the
 * change needs more pages than this step provides. */
static bool touch_pages(const struct store *s, struct batch *b,
			const struct change *c)
{
	const struct placed *p = &s->commit.steps->placed;
	uint64_t at = (uint64_t)(p->end - p->items), end = at + c->value.len;
	uint64_t limit;

	if (c->kind != CHANGE_SET || c->value.len <= steps_bytes(s))
		return true;
	if (b->touched < at)
		b->touched = at;
	limit = b->touched + 4 * steps_bytes(s);
	for (; b->touched < end && b->touched < limit; b->touched += PAGE_BYTES)
		p->items[b->touched] = 0;
	return b->touched >= end;
}

static int write_end(struct store *s, struct batch *b)
{
	struct change once;
	int r = 0;

	if (b->req->once.client.len != 0 &&
	    s->commit.steps->hidden.applied != 0) {
		r = once_change(s, b, &once);
		if (r == 0)
			r = steps_add(s, &once);
	}
	if (r == 0)
		steps_complete(s);
	return r;
}

static void write_some(struct store *s)
{
	struct batch *b = s->commit.steps->source;
	struct reply *reply = &s->commit.steps->outcome->reply;
	const struct write_set *front = &b->front.txn.writes;
	const struct request *req = b->req;
	size_t work = 0;
	int r = 0;

	for (; r == 0 && b->next < front->n + req->nchanges; b->next++) {
		struct change c = b->next < front->n
					  ? front->list[b->next]
					  : change_at(b, b->next - front->n);

		if (work >= s->options.step || !touch_pages(s, b, &c))
			return;
		work += change_cost(&c);
		if (is_idle(s, req->op, &c))
			continue;
		r = store_admit(s, &c, 1);
		if (r == 0)
			r = steps_add(s, &c);
		reply->count += req->op == OP_DELETE;
	}
	if (r == 0)
		r = write_end(s, b);
	if (r != 0)
		steps_fail(s, r);
}

/* ---- the first pass ---- */

static int commit_nothing(struct txn *t, const struct request *req,
			  struct reply *reply)
{
	(void)t;
	(void)req;
	(void)reply;
	return 0;
}

static int delete_range(struct store *s, struct batch *b)
{
	struct reply *reply = &s->commit.steps->outcome->reply;
	const struct write_set *w = &b->front.txn.writes;
	uint64_t deleted;
	int r;

	begin_txn(s, &b->front_memory, &store_txn_ops, &b->front, reply);
	b->front.txn.rights = b->req->rights;
	b->front.txn.tells_nothing = true;
	r = op_delete_range(&b->front.txn, &b->req->range, &deleted);
	for (size_t i = 0; i < w->n; i++)
		b->size += stored_bytes(&w->list[i]);
	b->n += w->n;
	return r;
}

/* Subscribers are not to see a deletion of a key that is replaced. */
static int keep_key(struct batch *b, struct slice key)
{
	struct change *deletion;
	int r = write_set_find(&b->front.txn.writes, key, &deletion);

	if (deletion != NULL)
		deletion->kind = CHANGE_NOTHING;
	return r;
}

static int measure(const struct store *s, struct batch *b,
		   const struct request *req)
{
	location l;
	int r = 0;

	for (size_t i = 0; i < req->nchanges && r == 0; i++) {
		struct change c = change_at(b, b->next + i);

		if (c.kind == CHANGE_SET && b->req->has_range)
			r = keep_key(b, c.key);
		if (r == 0 && c.vector.len != 0)
			r = vector_use_add(&b->vectors, &c, 1);
		b->sets = b->sets || c.kind == CHANGE_SET;
		if (c.kind == CHANGE_NOTHING ||
		    (!b->sets && !keydir_get(&s->keys, c.key, &l)))
			continue;
		b->size += stored_bytes(&c);
		b->n++;
	}
	return r;
}

static int check_slice(struct store *s, struct batch *b, size_t n)
{
	struct reply *total = &s->commit.steps->outcome->reply;
	struct txn_ops ops = store_txn_ops;
	struct request slice = *b->req;
	struct reply reply = {.op = slice.op};
	struct store_txn x;
	int r;

	ops.commit = commit_nothing;
	slice.nchanges = n;
	slice.has_range = false;
	begin_txn(s, &b->memory, &ops, &x, &reply);
	if (b->list.words == NULL)
		slice.changes += b->next;
	else
		slice.changes = txn_alloc(&x.txn, n * sizeof(*slice.changes));
	if (slice.changes == NULL)
		return txn_no_memory();
	for (size_t i = 0; i < n && b->list.words != NULL; i++)
		slice.changes[i] = change_at(b, b->next + i);
	r = request_run(&x.txn, &slice, &reply);
	txn_end(&x.txn);
	b->uses_types = b->uses_types || x.txn.uses_types;
	if (r == 0 && x.txn.uses_types)
		r = store_admit_types(s, &x.txn);
	if (r == 0)
		r = measure(s, b, &slice);
	if (reply.after > total->after)
		total->after = reply.after;
	if (r != 0) /* which change it is about; past the end: none */
		total->count = reply.count < n ? b->next + reply.count
					       : b->req->nchanges;
	else if (slice.op != OP_DELETE)
		total->count += reply.count;
	return r;
}

static int admit_vectors(struct store *s, struct batch *b)
{
	const struct write_set *w = &b->front.txn.writes;
	size_t before = w->n;
	int r;

	if (!b->req->has_range)
		begin_txn(s, &b->front_memory, &store_txn_ops, &b->front,
			  &s->commit.steps->outcome->reply);
	r = dimension_admit(&b->front, b->req, b->vectors);
	if (r == 0 && w->n != before) {
		b->size += stored_bytes(&w->list[before]);
		b->n++;
	}
	return r;
}

static int place(struct store *s, struct batch *b)
{
	struct change once;
	int r = b->vectors.dims != 0 ? admit_vectors(s, b) : 0;

	if (r == 0 && b->req->once.client.len != 0) {
		r = once_change(s, b, &once);
		b->size += r == 0 ? stored_bytes(&once) : 0;
		b->n++;
	}
	if (r == 0 && b->sets)
		r = store_admit_record(s, b->size);
	return r != 0 ? r
		      : steps_place(s, RECORD_HEADER + b->size, b->n,
				    b->sets ? SPACE_GROWTH : SPACE_DELETIONS,
				    b->front.txn.clears || b->uses_types ||
						    b->vectors.dims != 0
					    ? FORMAT_3
					    : FORMAT_2);
}

static void check_some(struct store *s)
{
	struct batch *b = s->commit.steps->source;
	size_t left = b->req->nchanges - b->next;
	size_t n = left < s->options.step ? left : s->options.step;
	int r = b->next == 0 && b->req->has_range ? delete_range(s, b) : 0;

	if (r == 0)
		r = check_slice(s, b, n);
	b->next += n;
	if (r == 0 && n < left)
		return;
	if (r == 0 && b->n == 0) {
		steps_complete(s);
		return;
	}
	if (r == 0)
		r = place(s, b);
	b->next = 0;
	s->commit.steps->step = write_some;
	if (r != 0)
		steps_fail(s, r);
}

/* ---- the beginning ---- */

static size_t list_changes(const struct txn_list *list)
{
	return list->op == OP_DELETE ? list->nwords : list->nwords / 2;
}

bool batch_is_long(const struct store *s, const struct request *req)
{
	if (request_is_list(req)) {
		struct txn_list list = req->call->list(req->call);

		return list_changes(&list) > s->options.step &&
		       s->commit.stepped == NULL;
	}
	if (req->op != OP_BULK_SET && req->op != OP_DELETE && req->op != OP_SET)
		return false;
	return (!req->has_range || req->op == OP_BULK_SET) &&
	       req->nchanges != 0 &&
	       (req->nchanges > s->options.step ||
		req->source.raw.len > steps_bytes_large(s)) &&
	       s->commit.stepped == NULL && !request_has_parts(req);
}

static struct slice *copy_words(const struct slice *from, size_t n)
{
	size_t size = n * sizeof(*from);
	struct slice *to;
	char *at;

	for (size_t i = 0; i < n; i++)
		size += from[i].len;
	to = malloc(size);
	if (to == NULL)
		return NULL;
	at = (char *)(to + n);
	for (size_t i = 0; i < n; i++) {
		to[i] = slice_of(at, from[i].len);
		at = mempcpy(at, from[i].data, from[i].len);
	}
	return to;
}

/* The request that a command stands for. NULL: out of memory. */
static struct request *clone_list(struct batch *b, const struct request *req)
{
	struct request *clone = NULL;
	size_t size;

	b->list = req->call->list(req->call);
	b->list.words = b->words = copy_words(b->list.words, b->list.nwords);
	if (b->words != NULL)
		clone = request_clone(&(struct request){.op = b->list.op,
							.rights = req->rights},
				      &size);
	if (clone != NULL)
		clone->nchanges = list_changes(&b->list);
	else
		(void)txn_no_memory();
	return clone;
}

int batch_begin(struct store *s, const struct request *req, struct reply *reply)
{
	struct batch *b = calloc(1, sizeof(*b));
	size_t size;
	int r;

	if (b == NULL)
		return txn_no_memory();
	b->req = req->op == OP_COMMAND ? clone_list(b, req)
				       : request_clone(req, &size);
	r = b->req != NULL ? steps_open(s, check_some, req->op) : KV_ENOMEM;
	if (r != 0) {
		free_batch(b);
		return r;
	}
	s->commit.steps->outcome->encode = b->list.encode;
	s->commit.steps->source = b;
	s->commit.steps->free_source = free_batch;
	reply->unfinished = true;
	return 0;
}
