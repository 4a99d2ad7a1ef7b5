/*
 * ops.c - see ops.h. The table says for each kind of request what it may do,
 * which keys it needs, and which function does it.
 */
#include "ops/ops.h"

#include "base/err.h"
#include "base/number.h"
#include "ops/fill.h"
#include "ops/floor.h"
#include "ops/job.h"
#include "ops/parts.h"
#include "txn/pace.h"
#include "txn/strings.h"
#include "txn/value_pool.h"
#include "types/export.h"

#include <stdckdint.h>
#include <stdio.h>

int op_refuse_values(size_t max)
{
	return err_cause_set(CAUSE_REPLY_LIMIT, KV_ETOOBIG,
			     "the values exceed the reply limit of %zu bytes; "
			     "request fewer keys",
			     max);
}

/* As txn_has_key(), but a damaged value counts as found. */
static bool is_there(struct txn *t, struct slice key, struct item *item)
{
	bool found;

	t->existence_only = true;
	found = txn_has_key(t, key, item);
	t->existence_only = false;
	if (t->failed != KV_EDAMAGED)
		return found;
	t->failed = 0;
	*item = (struct item){.found = true, .damaged = true};
	return true;
}

static int ping(struct txn *t, const struct request *req, struct reply *reply)
{
	(void)t;
	(void)req;
	(void)reply;
	return 0;
}

static int get(struct txn *t, const struct request *req, struct reply *reply)
{
	struct item *item = txn_alloc(t, sizeof(*item));

	if (item == NULL)
		return txn_no_memory();
	if (!parts_get(t, req, req->keys[0], item))
		*item = (struct item){0};
	item->key = req->keys[0];
	reply->items = item;
	reply->nitems = 1;
	if (t->failed == 0 && req->reply_max != 0 &&
	    item_bytes(item) > req->reply_max)
		return op_refuse_values(req->reply_max);
	return t->failed;
}

static int mget(struct txn *t, const struct request *req, struct reply *reply)
{
	struct item *items = txn_alloc(t, req->nkeys * sizeof(*items));
	size_t bytes = 0;

	if (items == NULL)
		return txn_no_memory();
	for (size_t i = 0; i < req->nkeys; i++) {
		struct item *item = &items[i];

		if (!parts_get(t, req, req->keys[i], item))
			*item = (struct item){0};
		item->key = req->keys[i];
		if (t->failed == KV_EDAMAGED) {
			t->failed = 0;
			item->found = item->damaged = true;
		}
		if (t->failed != 0 ||
		    txn_pace(t, 1 + item_bytes(item) / PACE_UNIT_BYTES))
			return t->failed;
		bytes += item_bytes(item);
		if (req->reply_max != 0 && bytes > req->reply_max)
			return op_refuse_values(req->reply_max);
	}
	reply->items = items;
	reply->nitems = req->nkeys;
	return 0;
}

int condition_check(const struct change *c, bool found, uint64_t version,
		    const char *name)
{
	bool met = c->condition == KV_IF_ABSENT ? !found
		   : c->condition == KV_IF_PRESENT
			   ? found
			   : found && version == c->if_version;

	if (met || c->condition == KV_ALWAYS)
		return 0;
	if (c->condition == KV_IF_VERSION && found)
		return err_set(KV_ECONDITION, "%s has version %llu, not %llu",
			       name, (unsigned long long)version,
			       (unsigned long long)c->if_version);
	return err_set(KV_ECONDITION, "%s %s", name,
		       found ? "exists" : "does not exist");
}

static int check_condition(struct txn *t, const struct change *c,
			   const char *name)
{
	struct item item = {0};
	bool found;

	if (c->condition == KV_ALWAYS)
		return 0;
	if (c->condition == KV_IF_VERSION)
		found = txn_has_key(t, c->key, &item);
	else
		found = is_there(t, c->key, &item);
	return t->failed != 0 ? t->failed
			      : condition_check(c, found, item.version, name);
}

/* Of a request with one key. */
static int check_only(struct txn *t, const struct request *req)
{
	return check_condition(t, req->changes, "condition not met: the key");
}

static int set(struct txn *t, const struct request *req, struct reply *reply)
{
	int r = check_only(t, req);

	reply->count = 1;
	if (r == 0 && req->changes->condition == KV_IF_VERSION)
		r = op_keep_delay(t, req->changes);
	return r != 0 ? r : txn_change(t, req->changes, 1);
}

static int check_all(struct txn *t, const struct request *req,
		     struct reply *reply)
{
	int r = 0;

	for (size_t i = 0; i < req->nchanges && r == 0; i++) {
		const struct change *c = &req->changes[i];
		char text[KEY_TEXT_MAX], name[KEY_TEXT_MAX + 2];

		if (i % 8 == 0 || c->condition != KV_ALWAYS)
			r = coroutine_spend(1);
		if (r != 0 || c->condition == KV_ALWAYS)
			continue;
		snprintf(name, sizeof(name), "'%s'", key_text(c->key, text));
		reply->count = i;
		r = check_condition(t, c, name);
	}
	return r;
}

/* What a bulk write does to system keys. */
static int note_changes(struct txn *t, const struct request *req)
{
	int r = 0;

	for (size_t i = 0; i < req->nchanges && r == 0; i++) {
		const struct change *c = &req->changes[i];

		/* A key that has a version needs no filling. In Ceph, the
		 * lookups would double the reads of a move of many keys. */
		if (c->kind == CHANGE_DELETE &&
		    !(t->ops->has_tags && c->condition == KV_IF_VERSION))
			r = fill_invalidate(t, c->key);
		else if (c->condition == KV_IF_VERSION)
			r = op_keep_delay(t, c);
		if (r == 0 && (i % 64 == 0 || c->kind == CHANGE_DELETE))
			r = coroutine_spend(1);
	}
	return r;
}

static int delete_others(struct txn *t, const struct request *req);

static int bulk_set(struct txn *t, const struct request *req,
		    struct reply *reply)
{
	struct change *c = req->changes, *end = c + req->nchanges;
	int r = check_all(t, req, reply);

	if (r == 0 && req->has_range)
		r = delete_others(t, req);
	if (r == 0)
		reply->count = 0;
	while (c != end && r == 0) {
		struct change *from = c;

		while (c != end && c->kind != CHANGE_NOTHING && !c->part)
			c++;
		reply->count += (uint64_t)(c - from);
		if (c != from)
			r = txn_change(t, from, (size_t)(c - from));
		for (; c != end && c->part && r == 0; c++) {
			reply->count++;
			r = import_part(t, c);
		}
		while (c != end && c->kind == CHANGE_NOTHING)
			c++;
	}
	return r != 0 ? r : note_changes(t, req);
}

int op_delete(struct txn *t, struct slice key, uint64_t *deleted)
{
	struct item item;
	bool found;
	int r;

	(void)coroutine_spend(1);
	t->only_tells = true;
	found = is_there(t, key, &item);
	t->only_tells = false;
	r = found ? txn_delete(t, key) : t->failed;
	*deleted += found && r == 0;
	return r != 0 ? r : fill_invalidate(t, key);
}

static int del(struct txn *t, const struct request *req, struct reply *reply)
{
	int r;

	if (req->has_range)
		return op_delete_range(t, &req->range, &reply->count);
	r = req->nchanges == 1 ? check_only(t, req) : 0;
	write_set_expect(&t->writes, req->nchanges);
	for (size_t i = 0; i < req->nchanges && r == 0; i++)
		r = (req->cancels ? job_cancel : op_delete)(
			t, req->changes[i].key, &reply->count);
	return r;
}

int op_add(struct txn *t, struct slice key, int64_t by, uint64_t expires_ms,
	   int64_t *sum)
{
	struct item item = {.expires_ms = expires_ms};
	int64_t value = 0;
	char *text;

	if (txn_get(t, key, &item) && !int_from_text(item.value, &value))
		return err_cause_set(CAUSE_NOT_INTEGER, KV_EDATA,
				     "value is not an integer or out of range");
	if (t->failed != 0)
		return t->failed;
	if (ckd_add(sum, value, by))
		return err_set(KV_EDATA,
			       "increment or decrement would overflow");
	text = txn_alloc(t, INT_TEXT_MAX);
	if (text == NULL)
		return txn_no_memory();
	return txn_set(t, key, slice_of(text, int_to_text(text, *sum)),
		       item.expires_ms);
}

int op_append(struct txn *t, struct slice key, struct slice more,
	      uint64_t expires_ms, uint64_t *len)
{
	struct item item = {.expires_ms = expires_ms};

	txn_get_string(t, key, &item);
	if (t->failed != 0)
		return t->failed;
	*len = item_length(&item) + more.len;
	if (*len > KV_VALUE_MAX)
		return err_set(KV_ETOOBIG,
			       "value too large: it would have %llu bytes, the "
			       "limit is %u",
			       (unsigned long long)*len, KV_VALUE_MAX);
	return txn_write_at(t, key, &item, item_length(&item), more);
}

static int add(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	int r = check_only(t, req);

	return r != 0 ? r
		      : op_add(t, c->key, req->by, c->expires_ms, &reply->sum);
}

static int append(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	int r = check_only(t, req);

	return r != 0 ? r
		      : op_append(t, c->key, c->value, c->expires_ms,
				  &reply->count);
}

static int touch(struct txn *t, const struct request *req, struct reply *reply)
{
	const struct change *c = req->changes;
	struct item item;
	int r = check_only(t, req);

	if (r != 0 || !txn_get_any(t, c->key, &item))
		return r;
	reply->count = 1;
	return txn_set_item(t, c->key, &item, c->expires_ms);
}

struct deletions {
	struct txn *txn;
	const struct change *kept, *kept_end; /* keys that stay, in order */
	struct change *list;
	uint64_t n, max;
};

static bool delete_this(void *arg, struct slice key)
{
	struct deletions *d = arg;

	while (d->kept != d->kept_end && slice_cmp(d->kept->key, key) < 0)
		d->kept++;
	if (d->kept != d->kept_end && slice_eq(d->kept->key, key))
		return true;
	/* One more than were counted: the clock went back, and a key that had
	 * expired seems to be there again. */
	if (d->n == d->max)
		return false;
	d->list[d->n++] = (struct change){
		.key = txn_copy(d->txn, key),
		.kind = CHANGE_DELETE,
	};
	return d->txn->failed == 0;
}

static int delete_range(struct deletions d, const struct range *range,
			uint64_t *deleted)
{
	struct range all = *range;
	struct txn *t = d.txn;
	int r;

	all.to_write = true;
	d.max = txn_count(t, &all);
	r = t->failed != 0 ? t->failed : fill_invalidate_range(t, range);
	if (r != 0 || d.max == 0)
		return r;
	*deleted = d.max;
	if ((d.kept == d.kept_end && txn_delete_prefix(t, &all, d.max)) ||
	    t->failed != 0)
		return t->failed;
	/* Subscribers are not to see a deletion of a key that is replaced. */
	t->writes.appends = false;
	d.list = txn_alloc(t, d.max * sizeof(*d.list));
	if (d.list == NULL)
		return txn_no_memory();
	r = txn_scan(t, &all, slice_of(NULL, 0), delete_this, &d);
	if (r == 0)
		r = t->failed;
	*deleted = d.n;
	return r != 0 || d.n == 0 ? r : txn_change(t, d.list, d.n);
}

int op_delete_range(struct txn *t, const struct range *range, uint64_t *deleted)
{
	return delete_range((struct deletions){.txn = t}, range, deleted);
}

static int delete_others(struct txn *t, const struct request *req)
{
	const struct change *end = req->changes + req->nchanges, *kept = end;
	uint64_t deleted;

	for (const struct change *c = req->changes;
	     req->keeps_checked && c != end; c++) {
		if (kept == end && c->kind == CHANGE_NOTHING)
			kept = c;
		else if (kept != end && (c->kind != CHANGE_NOTHING ||
					 slice_cmp(c[-1].key, c->key) > 0))
			return err_set(
				KV_EDATA,
				"with 'keep', the items that are only a "
				"condition must come last, in key order");
	}
	return delete_range((struct deletions){t, kept, .kept_end = end},
			    &req->range, &deleted);
}

static int count(struct txn *t, const struct request *req, struct reply *reply)
{
	reply->count = txn_count(t, &req->range);
	return t->failed;
}

static int refuse(struct txn *t, const struct request *req, struct reply *reply)
{
	(void)t;
	(void)reply;
	return err_set(KV_EUSAGE, "operation %d is not supported by a store",
		       (int)req->op);
}

static int command(struct txn *t, const struct request *req,
		   struct reply *reply)
{
	size_t mark = req->out->len;
	int r = req->call->run(req->call, t, req->out);

	if (req->out->len != mark)
		reply->raw =
			slice_of(req->out->data + mark, req->out->len - mark);
	return r;
}

/* Folders are added up only where that needs no scan of all their values. */
static int op_any_scan(struct txn *t, const struct request *req,
		       struct reply *reply)
{
	return req->separators.len != 0 &&
			       (t->ops->nth != NULL || t->lists_sizes)
		       ? op_scan_level(t, req, reply)
		       : op_scan(t, req, reply);
}

#define WRITES_BLINDLY {.tells_nothing = true, .writes_all = true}

const struct operation operations[] = {
	[OP_PING] = {ping, REACH_NOTHING, {true, true, .local = true}},
	[OP_GET] = {get, REACH_KEYS, {.reads_only = true, .looks_up = true}},
	[OP_MGET] = {mget, REACH_KEYS, {.reads_only = true, .looks_up = true}},
	[OP_SET] = {set, REACH_KEYS, WRITES_BLINDLY},
	[OP_DELETE] = {del, REACH_KEYS, WRITES_BLINDLY},
	[OP_BULK_SET] = {bulk_set, REACH_KEYS, {.tells_nothing = true}},
	[OP_ADD] = {add, REACH_KEYS, {.writes_all = true}},
	[OP_APPEND] = {append, REACH_KEYS, WRITES_BLINDLY},
	[OP_PUSH] = {op_push, REACH_ALL, {0}},
	[OP_TOUCH] = {touch, REACH_KEYS, WRITES_BLINDLY},
	[OP_SCAN] = {op_any_scan, REACH_RANGE, {.reads_only = true}},
	[OP_COUNT] = {count, REACH_RANGE, {.reads_only = true}},
	[OP_LOCK] = {op_lock, REACH_KEYS, {.repeats = true}},
	[OP_UNLOCK] = {op_unlock, REACH_KEYS, {.repeats = true}},
	[OP_LOCKS] = {op_locks, REACH_ALL, {.reads_only = true}},
	[OP_TAKE] = {op_take, REACH_ALL, {.repeats = true}},
	[OP_FLOOR] = {op_floor, REACH_KEYS, {.reads_only = true}},
	[OP_RAISE_FLOOR] = {op_raise_floor, REACH_KEYS, {.repeats = true}},
	[OP_FOLLOW] = {refuse, REACH_RANGE, {.reads_only = true}},
	[OP_SEARCH_FULL_TEXT] = {op_search, REACH_ALL, {.reads_only = true}},
	[OP_SEARCH_EMBEDDING] = {op_search, REACH_ALL, {.reads_only = true}},
	[OP_AUTH] = {ping, REACH_NOTHING, {true, true, .local = true}},
	[OP_INFO] = {op_info, REACH_ALL, {.reads_only = true, .local = true}},
	[OP_COMMAND] = {command, REACH_ALL, {0}},
	[OP_CLUSTER] = {refuse, REACH_NOTHING, {0}},
	[OP_RENAME] = {op_rename, REACH_KEYS, {0}},
};

const struct traits renewal_traits = {.looks_up = true, .repeats = true};

enum reach request_reach(const struct request *req, reach_fn *fn, void *arg)
{
	if (req->op == OP_COMMAND)
		return req->call->reach != NULL
			       ? req->call->reach(req->call, fn, arg)
			       : REACH_ALL;
	if (req->has_range)
		return req->nchanges == 0 ? REACH_RANGE : REACH_ALL;
	if (req->op == OP_FLOOR || req->op == OP_RAISE_FLOOR) {
		fn(arg, slice_str(FLOOR_KEY));
		fn(arg, slice_str(FLOOR_SPARE_KEY));
	}
	for (size_t i = 0; i < req->nkeys; i++)
		fn(arg, req->keys[i]);
	for (size_t i = 0; i < req->nchanges; i++)
		fn(arg, req->changes[i].key);
	return operations[req->op].reach;
}

int request_run(struct txn *t, const struct request *req, struct reply *reply)
{
	int r;

	t->rights = req->rights;
	t->tells_nothing = operations[req->op].traits.tells_nothing;
	t->writes_all = operations[req->op].traits.writes_all;
	if (req->lock.len != 0) {
		r = op_check_lock(t, req->lock, req->token);
		reply->count = r != 0 ? req->nchanges : 0; /* none of them */
		if (r != 0)
			return r;
	}
	r = operations[req->op].run(t, req, reply);
	if (r == 0)
		r = t->failed;
	if (r == 0 && t->writes.n != 0 && !t->paused)
		r = t->ops->commit(t, req, reply);
	if (!t->paused)
		return r;
	reply->stage = REPLY_PAUSED;
	return KV_EUNAVAILABLE;
}

int request_repeat_refusal(struct txn *t, const struct request *req, int code,
			   struct slice text)
{
	struct err_saved recorded;

	/* Reading the lock may reuse the memory of the text. */
	err_set(code, "%.*s", (int)text.len, text.data);
	err_save(&recorded);
	t->rights = req->rights;
	if (code == KV_ECONDITION && req->lock.len != 0 &&
	    op_check_lock(t, req->lock, req->token) == KV_ECONDITION)
		return code;
	return err_restore(code, &recorded);
}

void request_fail(const struct request *req, struct reply *reply, int code)
{
	if (reply->raw.len != 0)
		req->out->len -= reply->raw.len;
	reply->raw.len = 0;
	reply->code = code;
	reply->cause = err_cause();
	reply->message = err_text();
}
