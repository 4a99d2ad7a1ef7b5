/*
 * attempt.c - see attempt.h.
 */
#include "coord/ceph/attempt.h"

#include "base/clock.h"
#include "coord/ceph/rados.h"
#include "ops/floor.h"
#include "ops/job.h"
#include "ops/ops.h"

#include <inttypes.h>
#include <sys/param.h>

/* With CEPH_WRITE_BYTES of other requests, an OSD still takes it. */
#define WEIGHT_MAX ((size_t)64 << 20)

static struct attempt *attempt_of(struct txn *t)
{
	return (struct attempt *)t;
}

static void want_own_view(struct attempt *a)
{
	a->needs_own_view = true;
	run_miss(&a->run);
}

/* True: the view has fetched what was missed. */
static bool await(struct attempt *a)
{
	return a->run.has_missed && !a->needs_own_view && run_await(&a->run);
}

int attempt_refuse_tags(const struct request *req)
{
	const char *way = "; use --per-tag to write each hash tag separately";
	char text[KEY_TEXT_MAX];

	if (req->op == OP_TAKE)
		return err_set(
			KV_EUSAGE,
			"in Ceph mode, a queue must lie within one hash "
			"tag%s%s: use a prefix such as '{mail}:jobs:'",
			req->job.dead.len != 0 ? ", with its dead-letter prefix"
					       : "",
			req->job.results.len != 0 ? ", and so must its results"
						  : "");
	if (req->lock.len != 0)
		return err_set(KV_EUSAGE,
			       "in Ceph mode, a fenced write must stay within "
			       "the hash tag of its lock: put {%s} in each key",
			       key_text(key_tag(req->lock), text));
	if (req->op == OP_COMMAND)
		way = "; send the commands one by one, without MULTI, or use "
		      "kv-del --per-tag or kv-del --chunk";
	else if (req->op == OP_DELETE && req->has_range)
		way = "; use --per-tag to write each hash tag separately, or "
		      "kv-del --chunk for any number of keys";
	else if (req->op == OP_PUSH)
		way = "; include a hash tag in the prefix";
	else if (req->op == OP_RENAME || request_has_conditions(req))
		way = "";
	return err_set(
		KV_EUSAGE,
		"in Ceph mode, all keys that a write changes or depends on "
		"must share a hash tag, such as user:{1} and cart:{1}%s",
		way);
}

/* ---- keys ---- */

/* During a split a name is sent twice. */
static size_t weight_of(const struct cell *cell, size_t value_len)
{
	return 2 * ceph_name_size(cell->rest) + ENTRY_OVERHEAD +
	       (value_len <= LAYOUT_INLINE_MAX ? value_len : 0);
}

/* False: it is not read yet. */
static bool depend_on(struct attempt *a, struct cell *cell)
{
	if (cell == NULL || !cell->is_read) {
		run_miss(&a->run);
		return false;
	}
	if (!cell->guard->is_expected)
		a->weight +=
			weight_of(cell->guard, 0) + cell->guard->stored.len;
	cell->guard->is_expected = true;
	return true;
}

static bool was_missed(const struct attempt *a, uint64_t id)
{
	for (size_t at = 0; at < a->missed->len; at += sizeof(id))
		if (memcmp(a->missed->data + at, &id, sizeof(id)) == 0)
			return true;
	return false;
}

/* A value that is missing was most likely replaced just now. It is lost if its
 * key still refers to it afterwards. */
static void load_large(struct attempt *a, const struct entry *e,
		       struct item *item)
{
	const struct cell *cell;

	item->damaged = was_missed(a, e->large.id);
	if (item->damaged)
		return;
	item->value = slice_of(NULL, e->large.len);
	if (!a->is_alone && a->view->bytes + e->large.len > CEPH_WRITE_BYTES) {
		want_own_view(a);
		return;
	}
	cell = view_large(a->view, e);
	if (cell == NULL || !cell->is_read) {
		run_miss(&a->run);
	} else if (cell->entry.kind == ENTRY_NONE) {
		buf_append(a->missed, &e->large.id, sizeof(e->large.id));
		want_own_view(a);
	} else {
		item->damaged = cell->entry.kind != ENTRY_VALUE;
		item->value =
			item->damaged ? slice_of(NULL, 0) : cell->entry.value;
	}
}

static struct item item_of(struct attempt *a, struct slice key,
			   const struct entry *e, bool with_value)
{
	struct item item = {
		.key = key,
		.value = e->value,
		.version = e->version,
		.expires_ms = e->expires_ms,
		.found = true,
		.damaged = e->kind != ENTRY_VALUE && e->kind != ENTRY_LARGE &&
			   e->kind != ENTRY_SYSTEM,
	};

	if (e->kind == ENTRY_LARGE && with_value)
		load_large(a, e, &item);
	return item;
}

static struct entry entry_of(const struct change *c, uint64_t version)
{
	if (c->kind != CHANGE_SET)
		return (struct entry){.kind = ENTRY_TOMBSTONE,
				      .version = version};
	return (struct entry){.kind = ENTRY_VALUE,
			      .version = version,
			      .expires_ms = c->expires_ms,
			      .value = c->value};
}

static struct cell *want_system(struct view *v, const char *prefix,
				struct slice name)
{
	size_t len = strlen(prefix);
	char *key = view_alloc(v, len + name.len);

	if (key == NULL)
		return NULL;
	memcpy(mempcpy(key, prefix, len), name.data, name.len);
	return view_key(v, slice_of(key, len + name.len));
}

struct cell *attempt_want_lock(struct view *v, struct slice name)
{
	return want_system(v, LOCK_KEY_PREFIX, name);
}

/* These operations look up each name that they have listed. One read then
 * fetches all, instead of one name for each attempt. */
static void want_listed(struct attempt *a)
{
	for (const struct listing *l = *a->listings; l != NULL; l = l->next) {
		for (size_t i = 0; i < l->ready; i++) {
			struct slice name = l->items[i]->key;

			if (l->query.is_system)
				name = system_key_subject(name);
			(void)attempt_want_lock(a->view, name);
			if (a->run.req->op == OP_TAKE)
				continue;
			(void)want_system(a->view, JOB_KEY_PREFIX, name);
			if (l->query.is_system && key_can_exist(name))
				(void)view_key(a->view, name);
		}
	}
}

/* The token floor is not a key here: see token_floor.h. */
static bool is_stored(const struct txn *t, struct slice key)
{
	return t->own ? key_is_system(key) && system_key_subject(key).len != 0
		      : key_can_exist(key);
}

/* NULL: there is no such key, or it has not been read yet. */
static struct cell *look_up(struct attempt *a, struct slice key)
{
	bool was_complete = !a->run.has_missed;
	struct cell *cell;

	if (!is_stored(&a->run.txn, key))
		return NULL;
	cell = view_key(a->view, key);
	if (depend_on(a, cell))
		return cell;
	if (was_complete && a->run.req->op == OP_TAKE && !a->run.txn.own)
		(void)want_system(a->view, JOB_KEY_PREFIX, key);
	else if (was_complete &&
		 (a->run.req->op == OP_TAKE || a->run.req->op == OP_LOCKS))
		want_listed(a);
	return NULL;
}

static void do_renew(struct txn *t, struct slice key)
{
	attempt_of(t)->renewed = view_key(attempt_of(t)->view, key);
}

static bool do_get(struct txn *t, struct slice key, struct item *item)
{
	struct attempt *a = attempt_of(t);
	char text[KEY_TEXT_MAX];
	const struct cell *cell = look_up(a, key);
	struct item found;

	if (cell == NULL || !entry_is_live(&cell->entry, txn_now(t)))
		return false;
	found = item_of(a, cell->rest, &cell->entry, !t->only_tells);
	if (a->run.has_missed) {
		run_miss(&a->run);
		return false;
	}
	if (found.damaged)
		t->failed = err_set(KV_EDAMAGED,
				    "the value of '%s' is damaged in the pool: "
				    "set or delete the key",
				    key_text(key, text));
	else
		*item = found;
	return !found.damaged;
}

/* Of a key that is not there: a version that is at least that of its end. */
static uint64_t do_mark(struct txn *t, struct slice key)
{
	const struct cell *cell = look_up(attempt_of(t), key);

	if (cell == NULL)
		return UINT64_MAX;
	if (entry_is_live(&cell->entry, txn_now(t)))
		return cell->entry.version;
	if (cell->entry.kind != ENTRY_NONE)
		return ~cell->entry.version;
	return ~MAX(cell->guard->floor, cell->guard->entry.tag.deleted);
}

/* Versions can be compared only within a tag. */
static uint64_t do_last_death(struct txn *t, struct slice prefix,
			      uint64_t *last)
{
	struct attempt *a = attempt_of(t);
	struct cell *tag;

	*last = 0;
	if (!key_has_braces(prefix))
		return UINT64_MAX;
	tag = view_cell(a->view, NAME_TAG, key_tag(prefix));
	if (!depend_on(a, tag))
		return 0;
	*last = MAX(tag->entry.version, tag->floor);
	return tag->entry.tag.died;
}

/* ---- ranges ---- */

static bool may_list(struct attempt *a, const struct range *range)
{
	if (a->tag.len != 0)
		a->crosses_tags |= !key_has_braces(range->prefix) ||
				   !slice_eq(key_tag(range->prefix), a->tag);
	else
		a->crosses_tags |= !request_traits(a->run.req)->reads_only &&
				   !a->run.req->per_tag;
	if (a->crosses_tags) /* attempt_end() has the message */
		a->run.txn.failed = KV_EUNAVAILABLE;
	else if (!a->is_alone)
		want_own_view(a);
	return !a->crosses_tags && a->is_alone;
}

/* NULL: see txn.failed. */
static struct listing *find_listing(struct attempt *a,
				    const struct range *range,
				    struct slice after, enum listing_kind kind)
{
	struct listing_query query = {
		.range = *range,
		.after = after,
		.kind = kind,
		.is_system = a->run.txn.own,
		.stale_ok = a->run.req->stale_ok || a->view->is_lax,
		.bytes_max =
			a->run.req->op == OP_SCAN ? a->run.req->reply_max : 0,
	};
	struct listing *l;

	if (!may_list(a, range))
		return NULL;
	for (l = *a->listings; l != NULL; l = l->next)
		if (listing_answers(l, &query))
			return l->guard == NULL || depend_on(a, l->guard)
				       ? l
				       : NULL;
	l = listing_new(a->view, &query);
	if (l != NULL) {
		l->next = *a->listings;
		*a->listings = l;
	}
	run_miss(&a->run);
	return NULL;
}

static bool lists_values(const struct attempt *a)
{
	return a->run.txn.own ||
	       (a->run.req->op == OP_SCAN && !a->run.req->range.keys_only);
}

static void settle(struct attempt *a)
{
	struct txn_cursor *c = &a->run.txn.cursor;
	struct listing *l = a->listing;

	while (l != NULL && a->at >= l->ready && !l->is_complete) {
		uint64_t position = l->passed + a->at;

		if (run_may_await(&a->run))
			l->unused = a->at;
		listing_want_more(l);
		run_miss(&a->run);
		if (!await(a))
			l = NULL;
		else
			a->at = position - l->passed;
	}
	c->valid = l != NULL && a->at < l->ready;
	if (c->valid)
		c->key = l->items[a->at]->key;
	else
		c->failed = a->run.txn.failed;
}

static void do_next(struct txn *t)
{
	attempt_of(t)->at++;
	settle(attempt_of(t));
}

/* Of a large value that is lacking only the length is true. So a scan goes on
 * to the end of its page, and all that it needs is fetched at once. */
static void do_item(struct txn *t, struct item *item)
{
	struct attempt *a = attempt_of(t);
	const struct listed *here = a->listing->items[a->at];

	*item = item_of(a, here->key, &here->entry, lists_values(a));
}

static void do_seek(struct txn *t, const struct range *range,
		    struct slice after)
{
	static const struct txn_cursor_ops ops = {.next = do_next,
						  .item = do_item};
	struct attempt *a = attempt_of(t);

	t->cursor = (struct txn_cursor){.ops = &ops};
	do
		a->listing =
			find_listing(a, range, after,
				     lists_values(a) ? LIST_VALUES : LIST_KEYS);
	while (a->listing == NULL && await(a));
	a->at = a->listing != NULL ? listing_seek(a->listing, after) : 0;
	settle(a);
}

/* What is counted to be deleted is scanned next, and must be the same then.
 * Across hash tags the caller deletes it instead, in steps. */
static uint64_t do_count(struct txn *t, const struct range *range)
{
	struct attempt *a = attempt_of(t);
	struct listing *l =
		find_listing(a, range, slice_of(NULL, 0),
			     range->to_write ? LIST_KEYS : LIST_COUNT);

	if (l == NULL)
		return 0;
	if (!range->to_write || a->tag.len != 0 || !a->run.req->per_tag)
		return l->ready;
	a->is_per_tag = true;
	a->deletions = l;
	return 0;
}

/* ---- the rest ---- */

static void do_stats(struct txn *t, struct txn_stats *stats)
{
	*stats = (struct txn_stats){.in_ceph = true,
				    .version = attempt_of(t)->view->version};
}

static uint64_t do_now(struct txn *t)
{
	(void)t;
	return clock_wall_ms();
}

/* ---- changes go into the view ---- */

/* Finds the cell of each change; NULL for a key that cannot exist. */
static int find_cells(struct attempt *a, struct cell **cells)
{
	for (size_t i = 0; i < a->run.txn.writes.n; i++) {
		const struct change *c = &a->run.txn.writes.list[i];
		struct slice subject = c->key;
		struct cell *cell;

		cells[i] = NULL;
		if (key_is_system(subject))
			subject = system_key_subject(subject);
		else if (!key_can_exist(subject))
			continue;
		a->crosses_tags = !slice_eq(key_tag(subject), a->tag);
		if (a->crosses_tags)
			return KV_EUSAGE;
		cells[i] = cell = view_key(a->view, c->key);
		if (cell == NULL)
			return txn_no_memory();
		(void)depend_on(a, c->kind == CHANGE_SET && view_can_set(cell)
					   ? cell->guard
					   : cell);
	}
	return a->run.txn.failed;
}

static int check_changes(struct attempt *a, struct cell *const *cells)
{
	uint64_t keys_max = a->view->layout->keys_max, keys = 0;
	char text[KEY_TEXT_MAX];
	int64_t more = 0;

	for (size_t i = 0; i < a->run.txn.writes.n; i++) {
		const struct change *change = &a->run.txn.writes.list[i];
		bool sets = change->kind == CHANGE_SET;
		const struct cell *c = cells[i];

		if (c == NULL)
			continue;
		if (sets && a->full != NULL)
			return err_set(KV_EFULL, "%s", a->full);
		a->weight += weight_of(c, change->value.len);
		(void)coroutine_spend(i % 8 == 0);
		if (c->guard == c || c->kind != NAME_KEY)
			continue;
		keys = c->guard->entry.tag.keys;
		more += sets - view_has(a->view, c);
	}
	if (more > 0 && keys + (uint64_t)more > keys_max)
		return err_set(KV_ETOOBIG,
			       "hash tag {%s} would have %" PRIu64
			       " keys, over the bucket limit of %" PRIu64
			       ": spread the keys over more hash tags",
			       key_text(a->tag, text), keys + (uint64_t)more,
			       keys_max);
	if (a->weight > WEIGHT_MAX)
		return err_set(
			KV_ETOOBIG,
			"write is over the Ceph limit of %zu bytes (keys count "
			"twice); change fewer keys at a time",
			WEIGHT_MAX);
	return 0;
}

static void apply_changes(struct attempt *a, struct cell *const *cells,
			  struct reply *reply)
{
	const struct write_set *w = &a->run.txn.writes;

	for (size_t i = 0; i < w->n; i++)
		if (cells[i] != NULL)
			view_skip_read(a->view, cells[i]);
	for (size_t i = 0; i < w->n; i++) {
		struct entry e = entry_of(&w->list[i], a->view->version + 1);

		if (cells[i] == NULL || (e.kind != ENTRY_VALUE &&
					 !entry_is_live(&cells[i]->entry, 0)))
			continue;
		view_put(a->view, cells[i], &e);
		if (reply->job.died && cells[i]->guard != cells[i])
			cells[i]->guard->entry.tag.died = e.version;
		reply->wrote = true;
	}
	if (!reply->wrote)
		return;
	a->view->version++;
	/* A renewed lock keeps its token. */
	if (a->renewed == NULL)
		reply->version = a->view->version;
	a->view->issues |=
		a->run.req->op == OP_PUSH || op_may_wait(a->run.req->op);
}

static int do_commit(struct txn *t, const struct request *req,
		     struct reply *reply)
{
	struct attempt *a = attempt_of(t);
	struct cell **cells;
	int r;

	a->is_per_tag = a->tag.len == 0 && req->per_tag;
	if (a->is_per_tag || a->crosses_tags)
		return 0;
	if (txn_pace(t, t->writes.n))
		return t->failed;
	r = write_set_deduplicate(&t->writes);
	if (r != 0)
		return r;
	cells = txn_alloc(t, t->writes.n * sizeof(struct cell *));
	r = cells != NULL ? find_cells(a, cells) : txn_no_memory();
	if (r == 0)
		r = check_changes(a, cells);
	if (r == 0)
		apply_changes(a, cells, reply);
	return r;
}

static const struct txn_ops ops = {
	.capabilities = &rados_capabilities,
	.get = do_get,
	.mark = do_mark,
	.renew = do_renew,
	.last_death = do_last_death,
	.has_tags = true,
	.seek = do_seek,
	.count = do_count,
	.commit = do_commit,
	.stats = do_stats,
	.now_ms = do_now,
	.pace = run_pace,
};

/* ---- writes that are done once: see request.once ---- */

static int recall(struct txn_run *run, const struct entry *e)
{
	const struct request *req = run->req;
	struct reply *reply = &run->reply;

	if (req->once.number < e->client.number)
		return request_refuse_number(req, e->client.number);
	reply->version = e->version;
	reply->count = e->client.count;
	if (e->client.code != 0)
		return request_repeat_refusal(&run->txn, req,
					      (int)e->client.code, e->value);
	reply->made = e->value;
	return 0;
}

static void remember(struct attempt *a, struct cell *client,
		     const struct reply *reply, int code)
{
	struct entry e = {
		.kind = ENTRY_CLIENT,
		.version = reply->version,
		.expires_ms = txn_now(&a->run.txn) + REQUEST_CLIENT_MS,
		.client = {a->run.req->once.number, reply->count, code},
		.value = code != 0 ? slice_str(err_text()) : reply->made,
	};

	view_put(a->view, client, &e);
}

static bool has_stamp(struct attempt *a, const struct request *req)
{
	struct cell *lock = attempt_want_lock(a->view, req->changes[0].key);

	return depend_on(a, lock) && lock->entry.kind == ENTRY_SYSTEM &&
	       lock->entry.system.stamp == req->job.stamp;
}

bool attempt_begin(struct attempt *a)
{
	const struct request *req = a->run.req;
	struct txn *t = &a->run.txn;

	txn_begin(t, &ops, &a->run.memory, a->view->layout->seed,
		  a->view->version + 1);
	if (req->op == OP_UNLOCK && req->job.stamp != 0 && !has_stamp(a, req))
		return false;
	/* A purge compares versions only. */
	t->only_tells = req->op == OP_UNLOCK && req->job.action == JOB_PURGE;
	if (key_is_system(req->once.client)) {
		t->failed = err_set(KV_EUSAGE, "this client ID is reserved");
		return false;
	}
	if (req->once.client.len == 0 || !a->view->writes)
		return true;
	a->client = view_cell(a->view, NAME_CLIENT, req->once.client);
	if (!depend_on(a, a->client))
		return false;
	if (a->client->entry.client.number < req->once.number + a->is_part)
		return true;
	t->failed = recall(&a->run, &a->client->entry);
	return false;
}

int attempt_end(struct txn_run *run, int result)
{
	struct attempt *a = attempt_of(&run->txn);
	const struct request *req = run->req;

	if (run->txn.paused)
		return result;
	if (a->crosses_tags)
		return attempt_refuse_tags(req);
	if (result == 0 && a->renewed != NULL)
		view_renew(a->view, a->renewed, req->ttl_ms);
	/* The first try may still wait at a front end that hangs. It must not
	 * happen after the client was told that nothing did. */
	if (a->client != NULL &&
	    (a->is_part ? a->client->entry.client.number != req->once.number
			: run->reply.wrote || req->once.again))
		remember(a, a->client, &run->reply, result);
	return result;
}

/* ---- outside a round ---- */

struct lone_task {
	struct task task;
	struct view *view;
	struct slice tag;
};

static bool begin_lone(struct txn_run *run)
{
	struct attempt *a = attempt_of(&run->txn);

	a->view = ((struct lone_task *)run->task)->view;
	a->tag = ((struct lone_task *)run->task)->tag;
	return attempt_begin(a);
}

static void answer_lone(struct txn_run *run)
{
	if (run->task->fn != NULL && attempt_of(&run->txn)->view->failed == 0)
		run->task->fn(run->task->arg, run->req, &run->reply);
}

bool attempt_run(struct view *v, struct slice tag, const struct request *req,
		 coord_reply_fn *fn, void *arg)
{
	static const struct driver_ops lone = {.size = sizeof(struct attempt),
					       .begin = begin_lone,
					       .end = attempt_end,
					       .fetch = answer_lone,
					       .commit = answer_lone};
	struct lone_task t = {{.fn = fn, .arg = arg}, v, tag};
	struct driver driver = {.ops = &lone};
	struct drive drive = {0};

	view_fail(v, driver_advance(&driver, &t.task, &drive, req));
	driver_release(&driver);
	return drive.stage == DRIVE_COMMITS;
}
