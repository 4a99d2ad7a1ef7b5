/*
 * mget.c - see mget.h. Many keys are read in steps. The values of earlier steps
 * are copies, because the store may move what is not on disk yet.
 */
#include "ops/mget.h"

#include "base/arena.h"
#include "ops/ops.h"
#include "ops/parts.h"

struct mget {
	struct item *items;
	size_t next;
	size_t bytes;	     /* of keys and values */
	struct arena memory; /* of the items and values, once it has paused */
};

static void release(void *state)
{
	arena_release(&((struct mget *)state)->memory);
}

static int step(struct txn *t, const struct request *req, struct mget *m)
{
	for (; m->next < req->nkeys && !txn_lookups_pause(t); m->next++) {
		struct slice key = req->keys[m->next];
		struct item *item = &m->items[m->next];

		if (!parts_get(t, req, key, item))
			*item = (struct item){0};
		if (t->paused) {
			txn_get_ahead(t, req->keys + m->next + 1,
				      req->nkeys - m->next - 1);
			break;
		}
		if (t->failed == KV_EDAMAGED) {
			t->failed = 0;
			item->found = item->damaged = true;
		}
		if (t->failed != 0)
			break;
		txn_charge(t, item->value.len + item->vector.len);
		m->bytes += key.len + item->value.len + item->vector.len;
		if (req->reply_max != 0 && m->bytes > req->reply_max)
			return op_refuse_values(req->reply_max);
	}
	return t->failed;
}

static bool keep_bytes(struct mget *m, struct slice *bytes)
{
	char *copy;

	if (bytes->len == 0)
		return true;
	copy = arena_alloc(&m->memory, 1, bytes->len);
	if (copy != NULL)
		bytes->data = memcpy(copy, bytes->data, bytes->len);
	return copy != NULL;
}

/* Copies the items from `from` on. False: out of memory. */
static bool keep(struct mget *m, size_t from, size_t n)
{
	if (m->memory.newest == NULL) {
		struct item *items = arena_alloc(&m->memory, n, sizeof(*items));

		if (items == NULL)
			return false;
		m->items = memcpy(items, m->items, m->next * sizeof(*items));
	}
	for (size_t i = from; i < m->next; i++)
		if (!keep_bytes(m, &m->items[i].value) ||
		    !keep_bytes(m, &m->items[i].vector))
			return false;
	return true;
}

int op_mget(struct txn *t, const struct request *req, struct reply *reply)
{
	static const struct range all;
	struct mget m = {0};
	struct suspension s = {&m, sizeof(m), release, .range = &all};
	bool resumed = txn_resume(t, &m, sizeof(m));
	size_t from = m.next;
	int r;

	if (!resumed)
		m.items = txn_alloc(t, req->nkeys * sizeof(*m.items));
	if (m.items == NULL)
		return txn_no_memory();
	r = step(t, req, &m);
	if (t->paused && txn_may_freeze(t)) {
		if (!keep(&m, from, req->nkeys)) {
			t->paused = false;
			r = txn_no_memory();
		}
		s.held = m.memory.bytes;
		s.advance = m.next - from;
		if (txn_suspend(t, &s))
			return r;
	}
	if (r == 0 && resumed)
		r = txn_keep(t, &s); /* the reply points into it */
	if (r != 0) {
		release(&m);
		return r;
	}
	for (size_t i = 0; i < req->nkeys; i++)
		m.items[i].key = req->keys[i];
	reply->items = m.items;
	reply->nitems = req->nkeys;
	return 0;
}
