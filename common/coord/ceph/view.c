/*
 * view.c - see view.h.
 *
 * A large value is stored under a new name before the entry that refers to it,
 * and removed after that entry. What a crash leaves in between, the sweep finds
 * (keeper.c).
 *
 * Who sets a key must know whether it is new, and whether it had a large value.
 * To read each key for that costs a batch 0.3 of its speed. So the entry of a
 * small tag without large values has a roster: a hash (4) of each of its keys.
 * Two equal hashes only make a count wrong by one.
 */
#include "coord/ceph/view.h"

#include "base/algo/coroutine.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "txn/progress.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define MEMORY_MAX ((size_t)1 << 30)

/* Names in one fetch: at most 64 MiB of values. */
#define FETCH_MAX 1024u

#define ROSTER_MAX (256u * 4) /* bytes */

/* Cells of large values. No omap has such a name. */
#define NAME_LARGE ((enum name_kind)'L')

static int by_name(const struct cell *a, const struct cell *b)
{
	if (a->kind != b->kind)
		return a->kind < b->kind ? -1 : 1;
	return slice_cmp(a->rest, b->rest);
}

RB_GENERATE_INTERNAL(cells, cell, tree, by_name, __attribute__((unused)) static)

void view_release(struct view *v)
{
	assert(v->busy == 0);
	if (v->write != NULL)
		ceph_call_release(&v->write->call);
	free(v->write);
	buf_release(&v->changes);
	arena_release(&v->memory);
}

void view_fail(struct view *v, int code)
{
	if (code == 0 || v->failed != 0)
		return;
	v->failed = code;
	snprintf(v->why, sizeof(v->why), "%s", err_text());
}

bool view_charge(struct view *v, size_t bytes)
{
	v->bytes += bytes;
	if (v->bytes > MEMORY_MAX)
		view_fail(v, err_set(KV_ETOOBIG,
				     "the request needs over %zu bytes of "
				     "memory; ask for fewer keys at a time",
				     MEMORY_MAX));
	return v->bytes <= MEMORY_MAX;
}

void *view_alloc(struct view *v, size_t size)
{
	void *p =
		view_charge(v, size) ? arena_alloc(&v->memory, 1, size) : NULL;

	if (p == NULL)
		view_fail(v, err_set(KV_ENOMEM, "out of memory"));
	return p;
}

struct slice view_copy(struct view *v, struct slice bytes)
{
	char *copy;

	if (bytes.len == 0)
		return bytes;
	copy = view_alloc(v, bytes.len);
	if (copy == NULL)
		return slice_of(NULL, 0);
	return slice_of(memcpy(copy, bytes.data, bytes.len), bytes.len);
}

/* ---- cells ---- */

struct slice view_name(struct view *v, enum name_kind kind, struct slice rest)
{
	char *name = view_alloc(v, 1 + rest.len);

	if (name == NULL)
		return slice_of(NULL, 0);
	name[0] = (char)kind;
	if (rest.len != 0)
		memcpy(name + 1, rest.data, rest.len);
	return slice_of(name, 1 + rest.len);
}

static struct cell *find(struct view *v, enum name_kind kind, struct slice rest)
{
	struct cell like;

	like.kind = kind;
	like.rest = rest;
	return RB_FIND(cells, &v->cells, &like);
}

struct cell *view_cell(struct view *v, enum name_kind kind, struct slice rest)
{
	struct cell *cell, *guard;
	struct slice name;

	(void)coroutine_spend(1);
	cell = find(v, kind, rest);
	if (cell != NULL)
		return cell;
	guard = cell = view_alloc(v, sizeof(*cell));
	name = view_name(v, kind, rest);
	if (v->failed != 0)
		return NULL;
	v->has_system |= name_is_system(name);
	if ((kind == NAME_KEY || name_is_system(name)) && key_has_braces(rest))
		guard = view_cell(v, NAME_TAG, key_tag(rest));
	if (v->failed != 0)
		return NULL;
	*cell = (struct cell){
		.kind = kind,
		.rest = name_rest(name),
		.guard = guard,
		.next_wanted = v->wanted,
	};
	v->wanted = cell;
	RB_INSERT(cells, &v->cells, cell);
	return cell;
}

struct cell *view_first_cell(struct view *v)
{
	return RB_MIN(cells, &v->cells);
}

struct cell *view_next_cell(struct cell *cell)
{
	return RB_NEXT(cells, NULL, cell);
}

struct cell *view_large(struct view *v, const struct entry *large)
{
	struct cell *cell =
		view_cell(v, NAME_LARGE,
			  slice_of(&large->large.id, sizeof(large->large.id)));

	if (cell != NULL && cell->stored.data == NULL) {
		cell->entry = *large;
		cell->stored = slice_of(view_alloc(v, large->large.len),
					large->large.len);
	}
	return cell;
}

/* ---- calls ---- */

static void take_cell(struct view_call *c, struct cell *cell)
{
	struct slice bytes = pairs_find(&c->call.found, cell_name(cell));
	struct view *v = c->view;

	if (cell->is_read && v->is_lax)
		return;
	if (cell->is_read) {
		if (!slice_eq(bytes, cell->stored))
			view_fail(v, err_set(KV_ECONDITION,
					     "too many conflicting writes to "
					     "these keys"));
		return;
	}
	cell->is_read = true;
	cell->stored = view_copy(v, bytes);
	cell->entry = entry_decode(cell_name(cell), cell->stored);
	cell->floor = c->head.version;
	if (cell->entry.kind == ENTRY_LARGE)
		cell->old_large = cell->entry.large.id;
	v->version = MAX(v->version, MAX(cell->entry.version, cell->floor));
	if (cell->entry.kind == ENTRY_SYSTEM)
		v->version = MAX(v->version, cell->entry.system.stamp);
}

static void take_cells(struct view_call *c)
{
	struct view *v = c->view;

	view_fail(v, bucket_result(c->bucket, &c->call, &c->head));
	if (v->failed != 0)
		return;
	if (c->head.head.state == BUCKET_SPLIT) {
		if (v->bucket != NULL || pairs_count(&c->call.get) > 1)
			view_fail(v,
				  err_set(KV_ECONDITION,
					  "too many concurrent bucket splits"));
		return;
	}
	v->object_version = MAX(v->object_version, c->call.object_version);
	if (v->head.kind == ENTRY_NONE) {
		v->head = c->head;
		v->count = bucket_count(&c->call);
	}
	for (size_t i = 0; i < pairs_count(&c->call.get); i++) {
		struct slice name = pairs_at(&c->call.get, i).name;
		struct cell *cell =
			find(v, (enum name_kind)name.data[0], name_rest(name));

		if (cell != NULL)
			take_cell(c, cell);
	}
}

static void on_done(struct ceph_call *call)
{
	struct view_call *c = (struct view_call *)call;
	struct view *v = c->view;

	assert(v->busy != 0);
	if (call->verb == CEPH_READ)
		take_cells(c);
	if (v->failed == 0 && c->then != NULL)
		c->then(c);
	ceph_call_release(call);
	free(c);
	if (--v->busy == 0 && v->on_idle != NULL)
		v->on_idle(v);
}

static struct view_call *new_call(struct view *v,
				  void (*then)(struct view_call *c), void *arg)
{
	struct view_call *c = calloc(1, sizeof(*c));

	if (c == NULL) {
		view_fail(v, err_set(KV_ENOMEM, "out of memory"));
		return NULL;
	}
	c->view = v;
	c->then = then;
	c->arg = arg;
	return c;
}

void view_start(struct view_call *c)
{
	c->call.done = on_done;
	c->view->busy++;
	ceph_start(c->view->layout->ceph, &c->call);
}

/* ---- reading ---- */

struct view_call *view_read(struct view *v, struct bucket *b,
			    void (*then)(struct view_call *c), void *arg)
{
	struct view_call *c = new_call(v, then, arg);

	if (c == NULL)
		return NULL;
	c->bucket = b;
	c->call = bucket_call(b, CEPH_READ);
	if (v->writes)
		pairs_add_name(&c->call.get, COUNT_NAME);
	return c;
}

static void on_loaded(struct view_call *c)
{
	struct cell *cell = c->arg;
	struct entry *e = &cell->entry;
	int r = ceph_result(&c->call);

	cell->is_read = true;
	e->value = cell->stored;
	if (r == KV_ENOTFOUND)
		e->kind = ENTRY_NONE;
	else if (r != 0)
		view_fail(c->view, r);
	else if (c->call.size != e->large.len ||
		 large_sum(e->value) != e->large.sum)
		e->kind = ENTRY_DAMAGED;
	else
		e->kind = ENTRY_VALUE;
}

static void load_large(struct view *v, struct cell *cell)
{
	struct view_call *c = new_call(v, on_loaded, cell);

	if (c == NULL)
		return;
	c->call.verb = CEPH_LOAD;
	large_name(cell->entry.large.id, c->call.object);
	c->call.into = (char *)(uintptr_t)cell->stored.data;
	c->call.size = cell->stored.len;
	view_start(c);
}

/* One read for each bucket. */
struct fetch {
	struct view_call *calls[FETCH_MAX];
	size_t n;
	const struct cell *guard; /* of the cell before */
};

static void add_to_fetch(struct view *v, struct fetch *f,
			 const struct cell *cell)
{
	struct bucket *b = v->bucket;
	size_t i = 0;

	if (b == NULL)
		b = layout_find(v->layout,
				layout_hash(v->layout,
					    name_tag(cell_name(cell->guard))));
	while (i < f->n && f->calls[i]->bucket != b)
		i++;
	if (i == f->n) {
		f->calls[i] = view_read(v, b, NULL, NULL);
		if (f->calls[i] == NULL)
			return;
		f->n++;
	}
	if (cell->guard != f->guard)
		pairs_add_name(&f->calls[i]->call.get, cell_name(cell->guard));
	if (cell->guard != cell)
		pairs_add_name(&f->calls[i]->call.get, cell_name(cell));
	f->guard = cell->guard;
}

bool view_fetch(struct view *v)
{
	struct fetch f;

	f.n = 0;
	f.guard = NULL;
	for (size_t i = 0; i < FETCH_MAX && v->wanted != NULL && v->failed == 0;
	     i++) {
		struct cell *cell = v->wanted;

		v->wanted = cell->next_wanted;
		if (cell->kind == NAME_LARGE)
			load_large(v, cell);
		else if (!cell->is_read)
			add_to_fetch(v, &f, cell);
	}
	for (size_t i = 0; i < f.n; i++)
		view_start(f.calls[i]);
	return v->busy != 0;
}

/* ---- writing ---- */

static bool has_roster(const struct entry *tag)
{
	return tag->kind != ENTRY_DAMAGED && tag->value.len <= ROSTER_MAX &&
	       tag->value.len == 4 * tag->tag.keys;
}

/* Where the key is in its tag's roster; else the length of that. */
static size_t find_in_roster(const struct view *v, const struct cell *cell)
{
	uint32_t hash = (uint32_t)layout_hash(v->layout, cell->rest);
	struct slice roster = cell->guard->entry.value;
	size_t at = 0;

	while (at < roster.len && get_le32(roster.data + at) != hash)
		at += 4;
	return at;
}

bool view_can_set(const struct cell *cell)
{
	return cell->is_read ||
	       (cell->kind == NAME_KEY && cell->guard->is_read &&
		has_roster(&cell->guard->entry));
}

bool view_has(const struct view *v, const struct cell *cell)
{
	if (cell->is_read)
		return cell->entry.kind != ENTRY_NONE;
	return find_in_roster(v, cell) < cell->guard->entry.value.len;
}

void view_skip_read(const struct view *v, struct cell *cell)
{
	assert(view_can_set(cell));
	if (!cell->is_read && view_has(v, cell)) {
		cell->entry.kind = ENTRY_VALUE;
		cell->stored = slice_str("");
	}
	cell->is_read = true;
}

/* A key comes or goes; its tag does not count that yet. */
static void change_roster(struct view *v, const struct cell *cell, bool comes)
{
	struct cell *tag = cell->guard;
	struct slice old = tag->entry.value;
	bool is_kept = has_roster(&tag->entry);
	size_t at = comes || !is_kept ? old.len : find_in_roster(v, cell);

	if (is_kept && tag->roster == NULL)
		tag->roster = view_alloc(v, ROSTER_MAX);
	tag->entry.value = slice_of(tag->roster, 0);
	if (!is_kept || tag->roster == NULL ||
	    at == (comes ? ROSTER_MAX : old.len))
		return;
	if (old.len != 0)
		memmove(tag->roster, old.data, old.len);
	put_le32(tag->roster + at,
		 comes ? (uint32_t)layout_hash(v->layout, cell->rest)
		       : get_le32(old.data + old.len - 4));
	tag->entry.value.len = comes ? old.len + 4 : old.len - 4;
}

static void count_in_tag(struct cell *tag, bool was, bool is, uint64_t version)
{
	struct entry *e = &tag->entry;

	tag->is_changed = true;
	e->kind = ENTRY_TAG;
	e->version = version;
	if (is && !was)
		e->tag.keys++;
	if (was && !is) {
		e->tag.keys -= e->tag.keys != 0; /* 0 after damage */
		e->tag.deleted = version;
	}
}

/* The changes of one atomic write have the same version. */
static void log_change(struct view *v, const struct cell *cell,
		       const struct entry *entry)
{
	struct logged_change c = {
		.kind = entry->kind == ENTRY_VALUE  ? KV_CHANGE_SET
			: entry->kind == ENTRY_NONE ? KV_CHANGE_EXPIRE
						    : KV_CHANGE_DELETE,
		.item = {.key = cell->rest,
			 .value = entry->value,
			 .version = entry->version,
			 .expires_ms = entry->expires_ms},
		.committed_ms = clock_wall_ms(),
	};

	if (c.kind == KV_CHANGE_EXPIRE && cell->entry.kind == ENTRY_TOMBSTONE)
		return;
	if (!view_charge(v, item_bytes(&c.item)))
		return;
	changes_append(&v->changes, &v->last_change, &c);
	if (buf_failed(&v->changes))
		view_fail(v, err_set(KV_ENOMEM, "out of memory"));
}

/* It is not among the keys of its tag. */
static void put_system(struct view *v, struct cell *cell)
{
	struct entry *e = &cell->entry;
	uint64_t stamp = MAX(e->version, v->version);

	if (e->kind == ENTRY_VALUE || e->kind == ENTRY_SYSTEM) {
		e->kind = ENTRY_SYSTEM;
		e->system.stamp = stamp;
	} else if (cell->guard != cell) {
		*e = (struct entry){.kind = ENTRY_NONE};
	}
	if (cell->guard != cell)
		count_in_tag(cell->guard, false, false, stamp);
}

void view_renew(struct view *v, struct cell *cell, uint64_t ttl_ms)
{
	struct entry same = cell->entry;

	same.system.ttl_ms = ttl_ms;
	v->version++;
	view_put(v, cell, &same);
}

void view_put(struct view *v, struct cell *cell, const struct entry *entry)
{
	bool was = cell->entry.kind != ENTRY_NONE;
	bool is = entry->kind == ENTRY_VALUE;

	/* The write expects what was read, and has not begun. */
	assert(cell->is_read && v->commit_step == 0);
	(void)coroutine_spend(1 + entry->value.len / COROUTINE_UNIT_BYTES);
	if (cell->kind == NAME_KEY && head_logs(&v->head))
		log_change(v, cell, entry);
	cell->entry = *entry;
	cell->entry.value = view_copy(v, entry->value);
	v->is_changed = cell->is_changed = cell->guard->is_expected = true;
	v->changes_head |= cell->guard == cell && entry->kind == ENTRY_NONE;
	if (name_is_system(cell_name(cell)))
		put_system(v, cell);
	if (cell->guard == cell || cell->kind != NAME_KEY)
		return;
	if (!is)
		cell->entry = (struct entry){.kind = ENTRY_NONE};
	if (was != is)
		change_roster(v, cell, is);
	if (entry->value.len > LAYOUT_INLINE_MAX)
		cell->guard->entry.value.len = 0;
	count_in_tag(cell->guard, was, is, entry->version);
}

/* Nothing refers to it yet: whatever became of it, no key is changed. */
static void on_stored(struct view_call *c)
{
	int r = ceph_result(&c->call);

	view_fail(c->view, r == KV_EUNKNOWN ? KV_EUNAVAILABLE : r);
}

static void store_large(struct view *v, struct entry *e)
{
	struct view_call *c = new_call(v, on_stored, NULL);

	if (c == NULL)
		return;
	e->kind = ENTRY_LARGE;
	e->large.id = layout_new_id();
	e->large.len = e->value.len;
	e->large.sum = large_sum(e->value);
	c->call.verb = CEPH_APPEND;
	c->call.bytes = e->value;
	large_name(e->large.id, c->call.object);
	e->value = slice_of(NULL, 0);
	view_start(c);
}

/* They are written like keys, but nothing is expected of their names. */
static void add_pieces(struct view *v)
{
	struct slice rest = buf_slice(&v->changes);
	uint64_t id = rest.len != 0 ? layout_new_id() : 0;
	char room[OUTBOX_NAME_SIZE];

	for (unsigned n = 0; rest.len != 0; n++) {
		struct slice name = outbox_name(room, v->object_version, id, n);
		struct cell *cell = view_cell(v, NAME_CHANGES, name_rest(name));

		if (cell == NULL)
			return;
		cell->entry = changes_cut_piece(&rest);
		cell->is_changed = true;
	}
}

static void store_values(struct view *v)
{
	struct cell *cell;

	RB_FOREACH (cell, cells, &v->cells)
		if (cell->is_changed && cell->entry.kind == ENTRY_VALUE &&
		    cell->entry.value.len > LAYOUT_INLINE_MAX)
			store_large(v, &cell->entry);
}

static void on_removed(struct ceph_call *call)
{
	ceph_call_release(call);
	free(call);
}

/* Nobody waits for it. */
static void remove_large(struct view *v, uint64_t id)
{
	struct ceph_call *call = id != 0 ? malloc(sizeof(*call)) : NULL;

	if (call == NULL)
		return;
	*call = (struct ceph_call){.verb = CEPH_REMOVE, .done = on_removed};
	large_name(id, call->object);
	ceph_start(v->layout->ceph, call);
}

static void on_written(struct view_call *c)
{
	struct view *v = c->view;
	int r = ceph_result(&c->call);
	struct cell *cell;

	if (r == KV_ECONDITION || r == KV_ENOTFOUND)
		r = err_set(KV_ECONDITION,
			    "too many conflicting writes to these keys");
	view_fail(v, r);
	if (r == 0 && c->call.counter.by > 0)
		v->grown = (uint64_t)c->call.counter.by;
	if (r == KV_ECONDITION)
		v->added = 0;
	RB_FOREACH (cell, cells, &v->cells) {
		if (cell->is_changed && r == 0)
			remove_large(v, cell->old_large);
		if (cell->is_changed && r == KV_ECONDITION &&
		    cell->entry.kind == ENTRY_LARGE)
			remove_large(v, cell->entry.large.id);
	}
}

static void add_change(struct view *v, struct ceph_call *call,
		       const struct cell *cell)
{
	struct slice name = cell_name(cell);
	bool is_there = cell->entry.kind != ENTRY_NONE;
	char *room = view_alloc(v, ENTRY_OVERHEAD + cell->entry.value.len);
	struct slice bytes = {0};

	if (room == NULL)
		return;
	if (is_there)
		bytes = entry_encode(&cell->entry, name, room);
	pairs_add(is_there ? &call->set : &call->unset, name, bytes);
	if (name_is_counted(name)) {
		call->counter.by += is_there - (cell->stored.data != NULL);
		v->added += (int64_t)bytes.len - (int64_t)cell->stored.len;
	}
	if (v->head.head.state == BUCKET_COPYING)
		pairs_add_name(&call->set, view_name(v, NAME_DIRTY, name));
}

static void begin_write(struct view *v)
{
	struct view_call *c = new_call(v, on_written, NULL);
	struct entry next = v->head;

	/* Large values are stored before the entries that refer to them. */
	assert(v->bucket != NULL && v->busy == 0);
	if (c == NULL)
		return;
	next.version = v->version;
	next.head.state = BUCKET_OPEN;
	v->changes_head |= v->head.head.state == BUCKET_FROZEN;
	v->changes_head |=
		v->issues && v->version >= v->head.version + FLOOR_STEP;
	c->call = bucket_call(v->bucket, CEPH_UPDATE);
	c->call.counter.name = COUNT_NAME;
	bucket_guard(&c->call, &v->head, v->changes_head ? &next : NULL);
	v->write = c;
	v->unwritten = view_first_cell(v);
}

static void add_entries(struct view *v)
{
	struct ceph_call *call = &v->write->call;

	for (size_t n = 0; n < PROGRESS_STEP && v->unwritten != NULL; n++) {
		const struct cell *cell = v->unwritten;

		if (cell->is_expected)
			pairs_add(&call->expect, cell_name(cell), cell->stored);
		if (cell->is_changed)
			add_change(v, call, cell);
		v->unwritten = view_next_cell(v->unwritten);
	}
}

static void send_write(struct view *v)
{
	struct view_call *c = v->write;

	if (v->issues && v->head.head.state == BUCKET_COPYING)
		pairs_add_name(&c->call.set,
			       view_name(v, NAME_DIRTY, FLOOR_NAME));
	if (v->issues)
		call_add_entry(&c->call, &c->call.set, FLOOR_NAME,
			       &(struct entry){.kind = ENTRY_SYSTEM,
					       .version = v->version});
	if (v->failed == 0) {
		v->write = NULL;
		view_start(c);
	}
}

bool view_commit(struct view *v)
{
	static void (*const steps[])(struct view *) = {
		add_pieces, store_values, begin_write, send_write, NULL};

	while (v->is_changed && v->failed == 0 && v->busy == 0 &&
	       steps[v->commit_step] != NULL) {
		if (v->unwritten != NULL)
			add_entries(v);
		if (v->unwritten != NULL)
			return true;
		steps[v->commit_step++](v);
	}
	return v->busy != 0;
}
