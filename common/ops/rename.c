/*
 * rename.c - gives a key, or all keys with a prefix, another name.
 *
 * All keys are read before any is written, so the two prefixes may overlap.
 */
#include "base/err.h"
#include "ops/job.h"
#include "ops/ops.h"
#include "txn/pace.h"
#include "txn/write_limit.h"
#include "types/collection.h"

#include <assert.h>

struct renaming {
	struct txn *t;
	struct slice from, to;
	struct item *items; /* with their new keys */
	size_t n, max;
};

static int refuse_taken(struct txn *t, struct slice key)
{
	char text[KEY_TEXT_MAX];
	struct item there;

	t->existence_only = true;
	if (txn_get_any(t, key, &there))
		t->failed = err_set(KV_ECONDITION, "'%s' exists",
				    key_text(key, text));
	t->existence_only = false;
	return t->failed;
}

static int rename_key(struct txn *t, const struct change *c,
		      struct reply *reply)
{
	struct item item;
	int r;

	if (!txn_get_any(t, c[0].key, &item))
		return t->failed;
	r = c[1].condition == KV_IF_ABSENT ? refuse_taken(t, c[1].key) : 0;
	if (r == 0)
		r = job_check_idle(t, c[0].key, false);
	if (r != 0)
		return r;
	reply->count = 1;
	item_move(t, &item, c[1].key);
	return t->failed != 0 ? t->failed : txn_delete(t, c[0].key);
}

static bool read_item(void *arg, struct slice key)
{
	struct renaming *x = arg;
	struct txn *t = x->t;
	struct slice rest = slice_from(key, x->from.len);
	char text[KEY_TEXT_MAX], *name = txn_alloc(t, x->to.len + rest.len + 1);
	struct item *item = &x->items[x->n];

	assert(x->n < x->max);
	txn_here(t, item);
	if (name == NULL)
		t->failed = txn_no_memory();
	else if (item->damaged)
		t->failed = err_set(KV_EDAMAGED, "the value of '%s' is damaged",
				    key_text(key, text));
	if (name == NULL || t->failed != 0)
		return false;
	if (x->to.len != 0)
		memcpy(name, x->to.data, x->to.len);
	memcpy(name + x->to.len, rest.data, rest.len);
	item->key = slice_of(name, x->to.len + rest.len);
	x->n++;
	return !txn_pace(t, 1 + item_bytes(item) / PACE_UNIT_BYTES) &&
	       x->n < x->max;
}

struct sizing {
	struct txn *t;
	uint64_t bytes, max;
};

/* It stops where the back end does not know the sizes. */
static bool add_size(void *arg, struct slice key)
{
	struct sizing *s = arg;
	const uint64_t bytes = txn_least_bytes(s->t);

	(void)key;
	s->bytes += bytes;
	return bytes != 0 && s->bytes <= s->max && !txn_pace(s->t, 1);
}

/* Refuses a write that cannot fit, before any value is read. Each of the n keys
 * may become shorter by the old prefix and its padding. */
static int check_size(struct txn *t, const struct range *old, size_t n)
{
	constexpr size_t PADDING = 8;
	struct sizing s = {t, .max = WRITE_BYTES_MAX +
				     n * (old->prefix.len + PADDING)};
	int r = txn_scan(t, old, slice_of(NULL, 0), add_size, &s);

	if (r == 0 && s.bytes > s.max)
		r = write_refuse_size(" (rename a longer prefix at a time)");
	return r != 0 ? r : t->failed;
}

static bool note_any(void *found, struct slice key)
{
	(void)key;
	*(bool *)found = true;
	return false;
}

/* A key with the old prefix makes way. */
static int check_new_keys(const struct renaming *x)
{
	const struct range range = {.prefix = x->to, .whole = true};
	bool any = false;
	int r = slice_has_prefix(x->to, x->from)
			? 0
			: txn_scan(x->t, &range, slice_of(NULL, 0), note_any,
				   &any);

	for (size_t i = 0; r == 0 && any && i < x->n && !txn_pace(x->t, 1); i++)
		if (!slice_has_prefix(x->items[i].key, x->from))
			r = refuse_taken(x->t, x->items[i].key);
	return r != 0 ? r : x->t->failed;
}

static int rename_prefix(struct txn *t, const struct change *c,
			 struct reply *reply)
{
	const struct range old = {.prefix = c[0].key, .whole = true};
	struct renaming x = {t, c[0].key, c[1].key, .max = txn_count(t, &old)};
	int r;

	if (x.max == 0 || txn_pace(t, x.max))
		return t->failed;
	r = check_size(t, &old, x.max);
	if (r != 0)
		return r;
	x.items = txn_alloc(t, x.max * sizeof(*x.items));
	r = x.items != NULL
		    ? txn_scan(t, &old, slice_of(NULL, 0), read_item, &x)
		    : txn_no_memory();
	if (r == 0)
		r = t->failed;
	if (r == 0 && c[1].condition == KV_IF_ABSENT)
		r = check_new_keys(&x);
	if (r == 0)
		r = job_check_idle(t, x.from, true);
	if (r == 0)
		r = op_delete_range(t, &old, &reply->count);
	for (size_t i = 0; r == 0 && i < x.n; i++) {
		item_move(t, &x.items[i], x.items[i].key);
		(void)txn_pace(t, 1);
		r = t->failed;
	}
	reply->count = x.n;
	return r;
}

int op_rename(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;

	assert(req->nchanges == 2);
	if (c[0].key.len == 0)
		return err_set(KV_EUSAGE, "the old prefix must not be empty");
	if (slice_eq(c[0].key, c[1].key))
		return err_set(KV_EUSAGE,
			       "the old and the new name are the same");
	return req->has_range ? rename_prefix(t, c, reply)
			      : rename_key(t, c, reply);
}
