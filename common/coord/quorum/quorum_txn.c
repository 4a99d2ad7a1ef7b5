/*
 * quorum_txn.c - see quorum_txn.h.
 */
#include "coord/quorum/quorum_txn.h"

#include "coord/quorum/quorum_pages.h"
#include "ops/ops.h"
#include "store/access/dimension.h"
#include "store/memory.h"
#include "txn/value_pool.h"
#include "types/part.h"

#define NO_CONDITIONS(instead)                                           \
	"a masterless cluster does not support writes that depend on a " \
	"key's current value" instead "; use a Raft cluster "            \
	"(--mode raft) for such writes"

/* NOLINTBEGIN(bugprone-suspicious-missing-comma): long messages */
const struct capabilities quorum_capabilities = {{
	[CAN_QUEUE] = "a masterless cluster does not support job queues; use a "
		      "solo server or a Raft cluster (--mode raft)",
	[CAN_FENCE] =
		"a masterless cluster does not support fenced writes; use "
		"a solo server or a Raft cluster (--mode raft)",
	[CAN_TOUCH] =
		NO_CONDITIONS(": set the value again, with or without a TTL"),
	[CAN_CONDITION] = NO_CONDITIONS(""),
	[CAN_FOLLOW] = "a masterless cluster does not support change streams; "
		       "use a solo server or a Raft cluster (--mode raft)",
	[CAN_TYPES] = "a masterless cluster supports only string values; use a "
		      "solo server or a Raft cluster (--mode raft)",
	[CAN_NOTIFY] = REFUSE_NOTIFY,
	[CAN_PICK] =
		"a masterless cluster does not support random keys; use a scan",
	[CAN_TRANSFER] = "cannot transfer leadership: a masterless cluster has "
			 "no leader",
	[CAN_INJECT] = REFUSE_INJECT,
	[CAN_USE_THREADS] = REFUSE_NODE_THREADS,
}};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

static struct quorum_txn *txn_of(struct txn *t)
{
	return (struct quorum_txn *)t;
}

/* Keys are fetched before ranges. */
static void pause_for(struct quorum_txn *x, unsigned what)
{
	if (x->lacks != LACKS_KEYS)
		x->lacks = what;
	run_miss(&x->run);
}

/* False: the transaction has paused, and runs again when that is there. */
static bool await(struct quorum_txn *x, unsigned what)
{
	pause_for(x, what);
	if (!run_await(&x->run))
		return false;
	x->lacks = LACKS_NOTHING;
	return true;
}

static struct reading *find_reading(struct quorum_txn *x, struct slice key)
{
	struct quorum_op *op = x->op;

	for (size_t i = 0; i < op->nreadings; i++) {
		size_t at = (x->hint + i) % op->nreadings;

		if (slice_eq(reading_key(op, &op->readings[at]), key)) {
			x->hint = at + 1;
			return &op->readings[at];
		}
	}
	return NULL;
}

/* NULL: the transaction pauses until the key is read. */
static struct reading *need_reading(struct quorum_txn *x, struct slice key)
{
	const struct txn *t = &x->run.txn;
	struct reading *rd;

	while ((rd = find_reading(x, key)) == NULL) {
		x->may_split = t->only_tells && !x->depends &&
			       !t->indivisible &&
			       (x->run.may_detach || run_may_await(&x->run));
		if (!x->may_split || x->op->keys_read == 0) {
			pause_for(x, LACKS_KEYS);
			break;
		}
		if (!await(x, LACKS_KEYS))
			break;
		x->hint = 0;
	}
	return rd;
}

static bool item_of_change(const struct change *c, struct item *item)
{
	if (c->kind != CHANGE_SET)
		return false;
	*item = (struct item){
		.key = c->key,
		.value = c->value,
		.vector = c->vector,
		.version = c->tag,
		.expires_ms = c->expires_ms,
		.found = true,
	};
	return true;
}

static int refuse_reading(const char *instead)
{
	return instead != NULL
		       ? err_set(KV_EUSAGE, NO_CONDITIONS(": %s"), instead)
		       : capability_check(&quorum_capabilities, CAN_CONDITION);
}

/* The values have to be those of one round. So the keys are read again, and
 * then all in one iteration. */
static bool read_again(struct quorum_txn *x)
{
	x->op->is_contended = true;
	x->op->drive.is_long = false;
	x->op->nreadings = x->op->item_bytes = 0;
	pause_for(x, LACKS_KEYS);
	return false;
}

static bool copy_out_of_store(struct txn *t, struct slice key,
			      struct item *item)
{
	char *value = txn_lend(t, item->value.len + 1);

	if (value == NULL) {
		t->failed = txn_no_memory();
		return false;
	}
	item->key = key;
	item->value.data = memcpy(value, item->value.data, item->value.len);
	item->vector = txn_copy(t, item->vector);
	return true;
}

static bool do_get(struct txn *t, struct slice key, struct item *item)
{
	struct quorum_txn *x = txn_of(t);
	char text[KEY_TEXT_MAX];
	struct register_item here;
	struct reading *rd;
	struct change c;
	struct slice at;
	int r;

	if (!key_can_exist(key))
		return false;
	rd = need_reading(x, key);
	if (rd == NULL)
		return false;
	if (!x->depends && !t->only_tells) {
		x->depends = true;
		x->instead = t->instead;
	}
	if (rd->is_lost) {
		t->failed = err_set(KV_EDAMAGED,
				    "the value of '%s' is damaged on too many "
				    "nodes: set or delete the key",
				    key_text(key, text));
		return false;
	}
	if (x->op->is_read) {
		at = slice_of(x->op->pack.data + rd->value_at,
			      x->op->pack.len - rd->value_at);
		/* Of a key without any item there is none, but others may
		 * follow. */
		return quorum_take_change(&at, &c) && slice_eq(c.key, key) &&
		       item_of_change(&c, item);
	}
	if (x->op->keys_read != 0) { /* the store may have changed since */
		*item = (struct item){.key = key, .found = true};
		if (x->depends)
			t->failed = refuse_reading(x->instead);
		return rd->is_live && !x->depends;
	}
	r = quorum_look(x->q, key, &here);
	if (x->reads_in_steps &&
	    (r != 0 || (here.deleted ? rd->is_live : here.tag != rd->tag)))
		return read_again(x);
	if (r != 0)
		t->failed = r;
	if (r != 0 || here.deleted)
		return false;
	*item = (struct item){
		.key = here.key,
		.value = here.is_temporary && !x->reads_in_steps
				 ? txn_copy(t, here.value)
				 : here.value,
		.vector = here.vector,
		.version = here.tag,
		.expires_ms = here.expires_ms,
		.found = true,
	};
	return !x->reads_in_steps || copy_out_of_store(t, key, item);
}

static uint64_t do_mark(struct txn *t, struct slice key)
{
	(void)key;
	t->failed = refuse_reading(NULL);
	return 0;
}

/* The list of a batch's keys is stored as one value. */
static int check_batch(const struct write_set *w)
{
	size_t bytes = 0;

	for (size_t i = 0; i < w->n; i++)
		bytes += 4 + w->list[i].key.len;
	return bytes <= KV_VALUE_MAX
		       ? 0
		       : err_set(KV_ETOOBIG,
				 "too many keys: a masterless cluster writes "
				 "at most %u MiB of keys atomically",
				 KV_VALUE_MAX >> 20);
}

/* By the dimension that this node knows: two nodes may accept different first
 * ones. */
static int check_vectors(struct quorum *q, const struct request *req,
			 const struct write_set *writes)
{
	struct vector_use use = {0};
	int r = vector_use_add(&use, writes->list, writes->n);

	if (r != 0 || use.dims == 0 || q->store == NULL)
		return r;
	return dimension_check(q->store, req->has_range ? &req->range : NULL,
			       use);
}

static int do_commit(struct txn *t, const struct request *req,
		     struct reply *reply)
{
	struct quorum_txn *x = txn_of(t);
	struct buf pack = {0};
	int r;

	(void)reply;
	if (x->depends)
		return refuse_reading(x->instead);
	if (txn_pace(t, t->writes.n))
		return t->failed;
	r = write_set_deduplicate(&t->writes);
	if (r == 0 && t->has_vectors)
		r = check_vectors(x->q, req, &t->writes);
	/* Only the coordinator refuses new keys; a replica never does. */
	if (r == 0 && x->q->store != NULL)
		r = store_admit(x->q->store, t->writes.list, t->writes.n);
	if (r == 0 && t->writes.n > 1)
		r = check_batch(&t->writes);
	for (size_t i = t->writes.n; i-- > 0 && r == 0;) {
		struct change c = t->writes.list[i];

		c.tag = 1; /* until it gets one */
		x->op->has_deadline |= c.expires_ms != 0;
		if (key_can_exist(c.key))
			quorum_put_change(&pack, &c);
		r = coroutine_spend(1 + change_bytes(&c) / PACE_UNIT_BYTES);
	}
	if (r == 0 && buf_failed(&pack))
		r = err_set(KV_ENOMEM, "out of memory for a write");
	buf_release(&x->op->pack); /* what it has read */
	x->op->pack = pack;
	x->op->writes = r == 0 && pack.len != 0;
	return r;
}

static uint64_t do_now(struct txn *t)
{
	(void)t;
	return clock_wall_ms();
}

/* These are about a node, not the keys of the cluster. */

static void do_stats(struct txn *t, struct txn_stats *stats)
{
	(void)t;
	*stats = (struct txn_stats){0};
}

static int do_search(struct txn *t, const struct search_query *query,
		     struct search_result *result)
{
	(void)t;
	(void)query;
	(void)result;
	return refuse_reading(NULL);
}

/* ---- ranges ---- */

static void do_next(struct txn *t)
{
	struct quorum_txn *x = txn_of(t);
	struct txn_cursor *c = &t->cursor;
	struct pages *p = x->op->pages;

	while (x->rest.len == 0 && !p->complete && !pages_are_used_up(p)) {
		if (run_may_await(&x->run))
			p->unused = p->items.len;
		if (!await(x, LACKS_NEXT_PAGE)) {
			c->failed = t->failed;
			break;
		}
		x->rest = buf_slice(&p->items);
	}
	c->valid = x->rest.len != 0 && quorum_take_change(&x->rest, &x->here);
	c->key = x->here.key;
	if (!c->valid && !p->complete && pages_are_used_up(p))
		c->stop = buf_slice(&p->last);
}

static void do_item(struct txn *t, struct item *item)
{
	const struct change *c = &txn_of(t)->here;
	struct slice size = c->value;
	struct value_summary s = {0};

	if (c->tag == STORE_TAG_LOST) {
		*item = (struct item){
			.key = c->key, .found = true, .damaged = true};
	} else if (item_of_change(c, item) &&
		   txn_of(t)->op->pages->goal.sizes &&
		   quorum_take_u64(&size, &s.bytes)) {
		item->value = txn_copy(t, slice_of(&s, sizeof(s)));
		item->summary = item->value.len != 0;
	}
}

/* NULL: the transaction pauses until they are fetched. */
static struct pages *need_pages(struct quorum_txn *x, const struct range *range,
				struct slice after, bool counts)
{
	struct pages *p = pages_find(x->op, range, after, counts);

	if (p != NULL)
		return p;
	x->range = *range;
	x->after = txn_copy(&x->run.txn, after);
	if (x->after.len == after.len &&
	    await(x, counts ? LACKS_COUNT : LACKS_FIRST_PAGE))
		return x->op->pages;
	return NULL;
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops ops = {.next = do_next,
						  .item = do_item};
	struct pages *p = need_pages(txn_of(t), range, after, false);

	t->cursor = (struct txn_cursor){.ops = &ops,
					.failed = p == NULL ? t->failed : 0};
	if (p == NULL)
		return;
	txn_of(t)->rest = pages_seek(p, after);
	do_next(t);
}

/* Keys that are counted to be deleted are scanned next: one listing serves
 * both. */
static uint64_t do_count(struct txn *t, const struct range *range)
{
	const struct pages *p = need_pages(txn_of(t), range, slice_of(NULL, 0),
					   !range->to_write);

	return p != NULL ? p->count : 0;
}

static bool may_read_in_steps(const struct quorum_op *op,
			      const struct request *req)
{
	return quorum_values_are_large(op->q, op->item_bytes) &&
	       op->pages == NULL && !op->is_contended &&
	       (req->op == OP_MGET || request_may_page(req));
}

bool quorum_txn_begin(struct txn_run *run)
{
	static const struct txn_ops ops = {
		.capabilities = &quorum_capabilities,
		.get = do_get,
		.mark = do_mark,
		.seek = do_seek,
		.count = do_count,
		.commit = do_commit,
		.stats = do_stats,
		.now_ms = do_now,
		.search = do_search,
		.pace = run_pace,
	};
	struct quorum_txn *x = txn_of(&run->txn);
	struct quorum_op *op = (struct quorum_op *)run->task;
	struct quorum *q = op->q;

	x->q = q;
	x->op = op;
	x->reads_in_steps =
		run->coroutine != NULL && may_read_in_steps(op, run->req);
	if (q->store != NULL && run->memory.newest == NULL)
		run->memory.budget = store_memory_budget(q->store);
	txn_begin(&run->txn, &ops, &run->memory, q->group.dir_id, 0);
	run->txn.lists_sizes = run->req->wants_sizes;
	if (request_traits(run->req)->reads_only)
		run->may_detach =
			may_read_in_steps(op, run->req) ||
			(op->pages != NULL && request_may_page(run->req));
	else /* what it has read is current only in this iteration */
		run->may_detach =
			op->nreadings == 0 && request_may_detach(run->req);
	return true;
}
