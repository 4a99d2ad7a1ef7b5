/*
 * kv-edit_many.c - see kv-edit_many.h.
 */
#include "kv-edit_many.h"

#include "base/arena.h"
#include "base/err.h"
#include "client/client.h"

#include <stdlib.h>
#include <sys/param.h>

#define KEYS_AT_ONCE 1000U

/* Before it gathers more than this, an edit finds out whether the rest fits. */
constexpr uint64_t UNMEASURED_BYTES = 256 << 20;

struct change edit_change(const struct item *old, struct slice value)
{
	struct change c = {.key = old->key,
			   .kind = CHANGE_NOTHING,
			   .condition =
				   old->found ? KV_IF_VERSION : KV_IF_ABSENT,
			   .if_version = old->version};

	if (old->found ? slice_eq(value, old->value) : value.len == 0)
		return c;
	c.kind = CHANGE_SET;
	c.value = value;
	c.vector = old->vector;
	c.expires_ms = old->expires_ms;
	return c;
}

void many_begin(struct edit_many *m)
{
	struct change *keys = m->keys.changes;
	size_t n = 1;

	if (m->keys.count == 0)
		return;
	qsort(keys, m->keys.count, sizeof(*keys), change_by_key);
	for (size_t i = 1; i < m->keys.count; i++)
		if (!slice_eq(keys[i].key, keys[n - 1].key))
			keys[n++] = keys[i];
	m->keys.count = n;
}

static int connect_once(const struct edit_many *m)
{
	return *m->db == NULL ? kv_open(m->db, m->where) : 0;
}

static int edit_one(struct edit_many *m, const struct item *old, bool gathers)
{
	char text[KEY_TEXT_MAX];
	struct err_saved why;
	struct slice value = {0};
	struct change c;
	int r;

	if (old->damaged)
		return client_damaged(old);
	r = old->part ? err_set(KV_EDATA, "it holds a collection, not a string")
		      : m->edit(m->arg, old, &value);
	if (r != 0) {
		err_save(&why);
		return r == KV_ENOTFOUND
			       ? r
			       : err_set(r, "cannot edit '%s': %s",
					 key_text(old->key, text), why.text);
	}
	c = edit_change(old, value);
	r = write_size_add(&m->size, &c);
	if (r != 0 || !gathers)
		return r;
	r = batch_add(&m->changes, &c);
	return r != 0 || !m->keeps_olds
		       ? r
		       : batch_add(&m->olds,
				   &(struct change){.value = old->value});
}

/* Edits the keys after those that have been gathered. It ends early when their
 * size exceeds `limit`. */
static int edit_rest(struct edit_many *m, bool gathers, uint64_t limit)
{
	struct slice keys[KEYS_AT_ONCE];
	struct request req = {.op = OP_MGET,
			      .keys = keys,
			      .nkeys = KEYS_AT_ONCE,
			      .keys_expected = m->keys.count,
			      .exact_deadlines = true};
	struct arena memory = {0};
	struct reply reply, page;
	int r = 0;

	for (size_t at = m->changes.count;
	     r == 0 && at < m->keys.count && m->size.payload <= limit &&
	     (r = connect_once(m)) == 0;
	     at += req.nkeys) {
		req.nkeys = MIN(req.nkeys, m->keys.count - at);
		for (size_t i = 0; i < req.nkeys; i++)
			keys[i] = m->keys.changes[at + i].key;
		r = client_get_some(*m->db, &req, &reply);
		arena_empty(&memory);
		if (r == 0 && !reply_clone(&page, &reply, &memory))
			r = err_no_memory("the values");
		for (size_t i = 0;
		     r == 0 && i < req.nkeys && m->size.payload <= limit; i++) {
			page.items[i].key = keys[i];
			r = edit_one(m, &page.items[i], gathers);
		}
	}
	arena_release(&memory);
	return r;
}

int many_prepare(struct edit_many *m)
{
	struct write_size gathered;
	int r;

	batch_clear(&m->changes);
	batch_clear(&m->olds);
	m->size = (struct write_size){m->where,
				      .remedy = " (edit fewer keys at a time)"};
	r = edit_rest(m, true, UNMEASURED_BYTES);
	gathered = m->size;
	if (r == 0)
		r = edit_rest(m, false, UINT64_MAX);
	m->size = gathered;
	return r != 0 ? r : edit_rest(m, true, UINT64_MAX);
}

int many_write(struct edit_many *m)
{
	const struct request req = {.op = OP_BULK_SET,
				    .changes = m->changes.changes,
				    .nchanges = m->changes.count,
				    .exact_deadlines = true};
	struct reply reply;
	size_t i = 0;
	int r;

	while (i < req.nchanges && req.changes[i].kind == CHANGE_NOTHING)
		i++;
	if (i == req.nchanges)
		return 0;
	r = connect_once(m);
	return r != 0 ? r : client_ask(*m->db, &req, &reply);
}

void many_release(struct edit_many *m)
{
	batch_release(&m->keys);
	batch_release(&m->changes);
	batch_release(&m->olds);
}
