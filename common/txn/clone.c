/*
 * clone.c - copies of requests and replies that outlive their calls.
 */
#include "base/err.h"
#include "txn/txn.h"

#include <stdcountof.h>
#include <stdlib.h>

/* ---- requests: one allocation, which a first pass measures ---- */

struct clone {
	struct request req;
	struct rights *rights;
	struct buf out;
	struct search_query search;
	struct change rest[]; /* changes, keys, conditions, then all bytes */
};

struct copier {
	struct slice raw; /* what points into this is not copied twice */
	char *raw_copy;	  /* NULL: the first pass, which changes nothing */
	size_t used;	  /* bytes from raw_copy on */
};

static void copy_bytes(struct copier *c, struct slice *s)
{
	size_t at = (uintptr_t)s->data - (uintptr_t)c->raw.data;

	if (s->data == NULL)
		return;
	if (at > c->raw.len || s->len > c->raw.len - at) {
		at = c->used;
		c->used += s->len;
		if (c->raw_copy != NULL)
			memcpy(c->raw_copy + at, s->data, s->len);
	}
	if (c->raw_copy != NULL)
		s->data = c->raw_copy + at;
}

static void copy_slices(struct copier *c, struct clone *clone)
{
	struct request *req = &clone->req;
	struct slice *const all[] = {
		&req->source.raw,
		&req->range.prefix,
		&req->range.from,
		&req->range.to,
		&req->cursor,
		&req->lock,
		&req->once.client,
		&clone->search.text,
		&clone->search.like,
		&clone->search.prefix,
		&clone->search.mark,
		&clone->search.unmark,
		&clone->search.near,
		&clone->search.field,
		&clone->search.sort,
		&clone->search.count_by,
		&clone->search.sum,
		&clone->search.summaries,
		&clone->search.calendar,
	};

	c->used = c->raw.len;
	for (size_t i = 0; i < countof(all); i++)
		copy_bytes(c, all[i]);
	for (size_t i = 0; i < req->nkeys; i++)
		copy_bytes(c, &req->keys[i]);
	for (size_t i = 0; i < clone->search.nwhere; i++)
		copy_bytes(c, &clone->search.where[i]);
	for (size_t i = 0; i < req->nchanges; i++) {
		copy_bytes(c, &req->changes[i].key);
		copy_bytes(c, &req->changes[i].value);
		copy_bytes(c, &req->changes[i].vector);
	}
	if (req->op == OP_SCAN)
		copy_bytes(c, &req->separators);
	if (req->op == OP_TAKE || req->op == OP_LOCKS) {
		copy_bytes(c, &req->job.dead);
		copy_bytes(c, &req->job.results);
	}
	if (req->op == OP_UNLOCK)
		copy_bytes(c, &req->job.result);
	if (req->op == OP_CLUSTER) {
		copy_bytes(c, &req->order.node);
		copy_bytes(c, &req->order.address);
		copy_bytes(c, &req->order.nodes);
	}
}

static void *append(char **at, const void *from, size_t size)
{
	char *to = *at;

	*at += size;
	return size != 0 ? memcpy(to, from, size) : NULL;
}

static void copy_head(struct clone *to, const struct request *req)
{
	*to = (struct clone){.req = *req};
	if (op_searches(req->op))
		to->search = *req->search;
}

size_t request_size(const struct request *req)
{
	struct copier c = {.raw = req->source.raw};
	struct clone head;

	copy_head(&head, req);
	copy_slices(&c, &head);
	return sizeof(head) + req->nchanges * sizeof(struct change) +
	       (req->nkeys + head.search.nwhere) * sizeof(struct slice) +
	       c.used;
}

static struct clone *copy_request(const struct request *req, size_t *size)
{
	struct request_owner *owner = req->source.owner;
	struct copier c = {.raw = req->source.raw};
	struct clone *clone;
	char *at;

	*size = owner != NULL ? owner->request_size : request_size(req);
	clone = malloc(owner != NULL ? sizeof(*clone) : *size);
	if (clone == NULL)
		return NULL;
	copy_head(clone, req);
	if (owner != NULL) {
		owner->refs++;
		return clone;
	}
	at = (char *)clone->rest;
	clone->req.changes = append(&at, req->changes,
				    req->nchanges * sizeof(struct change));
	clone->req.keys =
		append(&at, req->keys, req->nkeys * sizeof(struct slice));
	clone->search.where =
		append(&at, clone->search.where,
		       clone->search.nwhere * sizeof(struct slice));
	c.raw_copy = at;
	(void)append(&at, req->source.raw.data, req->source.raw.len);
	copy_slices(&c, clone);
	if (op_searches(req->op))
		clone->req.search = &clone->search;
	return clone;
}

struct request *request_clone(const struct request *req, size_t *size)
{
	struct clone *clone = copy_request(req, size);
	struct request *to = clone != NULL ? &clone->req : NULL;

	if (to != NULL && to->op == OP_COMMAND) {
		to->out = &clone->out;
		to->call = req->call->clone(req->call, size);
	}
	if (to == NULL || (to->op == OP_COMMAND && to->call == NULL) ||
	    (req->rights != NULL &&
	     rights_new(&clone->rights, req->rights->text) != 0)) {
		request_free(to);
		err_set(KV_ENOMEM, "cannot copy a request: out of memory");
		return NULL;
	}
	to->rights = clone->rights;
	to->progress = NULL;
	/* A shortage of buffers is a fact of the moment. */
	if (to->reply_strict)
		to->reply_max = request_reply_max(to->op);
	to->reply_strict = false;
	return to;
}

void request_free(struct request *clone)
{
	struct clone *c = (struct clone *)clone;

	if (c == NULL)
		return;
	if (clone->op == OP_COMMAND && clone->call != NULL)
		clone->call->free(clone->call);
	if (clone->source.owner != NULL)
		request_owner_drop(clone->source.owner);
	rights_free(c->rights);
	buf_release(&c->out);
	free(c);
}

/* ---- replies ---- */

struct cloning {
	struct arena *memory;
	bool failed;
};

/* NULL stays NULL: an absent value is not an empty one. */
static void *copy(struct cloning *c, const void *from, size_t count,
		  size_t size)
{
	void *to;

	if (from == NULL)
		return NULL;
	to = arena_alloc(c->memory, count, size);
	if (to != NULL)
		return memcpy(to, from, count * size);
	c->failed = true;
	return NULL;
}

static void own(struct cloning *c, struct slice *s)
{
	s->data = copy(c, s->data, s->len, 1);
}

static void own_hit(struct cloning *c, struct search_hit *hit)
{
	struct search_text *text = copy(c, hit->text, 1, sizeof(*text));

	own(c, &hit->key);
	hit->text = text;
	if (text != NULL) {
		own(c, &text->value);
		own(c, &text->snippet);
	}
}

bool reply_clone(struct reply *to, const struct reply *from,
		 struct arena *memory)
{
	struct cloning c = {.memory = memory};

	*to = *from;
	if (to->message != NULL)
		to->message = copy(&c, to->message, strlen(to->message) + 1, 1);
	to->holder = NULL;
	own(&c, &to->raw);
	own(&c, &to->encoded);
	to->items = copy(&c, to->items, to->nitems, sizeof(*to->items));
	for (size_t i = 0; to->items != NULL && i < to->nitems; i++) {
		own(&c, &to->items[i].key);
		own(&c, &to->items[i].value);
		own(&c, &to->items[i].vector);
	}
	if (op_searches(to->op)) {
		to->encoded_hits = NULL;
		to->hits = copy(&c, to->hits, to->nhits, sizeof(*to->hits));
		for (size_t i = 0; to->hits != NULL && i < to->nhits; i++)
			own_hit(&c, &to->hits[i]);
	} else if (to->op == OP_INFO || to->op == OP_PING) {
		to->info = copy(&c, to->info, to->ninfo, sizeof(*to->info));
		for (size_t i = 0; to->info != NULL && i < to->ninfo; i++)
			own(&c, &to->info[i].text);
	} else if (to->op == OP_COMMAND) {
		own(&c, &to->messages);
	} else {
		own(&c, to->op == OP_PUSH ? &to->made : &to->cursor);
	}
	return !c.failed;
}

struct buf_owner {
	struct request_owner owner;
	struct buf memory;
};

static void free_buf_owner(struct request_owner *owner)
{
	buf_release(&((struct buf_owner *)owner)->memory);
	free(owner);
}

struct request_owner *request_owner_new(struct buf *memory)
{
	struct buf_owner *o = malloc(sizeof(*o));

	if (o == NULL)
		return NULL;
	*o = (struct buf_owner){{.refs = 1, .free = free_buf_owner}, *memory};
	*memory = (struct buf){0};
	return &o->owner;
}
