/*
 * copy.c - see copy.h.
 */
#include "coord/mirror/copy.h"

#include "exec/exec.h"
#include "ops/ops.h"

#include <stdio.h>
#include <stdlib.h>

#define STATE_KEY KEY_SYSTEM_PREFIX "mirror"

/* What a change counts besides its bytes, so that a step has few of them. */
#define CHANGE_BYTES 128u

/* ---- the directory ---- */

static int open_afresh(struct store **out, const char *path,
		       const struct store_options *options,
		       const struct mirror_events *events)
{
	char line[ERR_TEXT_MAX + 64];
	int r;

	snprintf(line, sizeof(line), "discarding the search index: %s",
		 err_text());
	r = store_destroy(options->fs != NULL ? options->fs : fs_posix(), path);
	if (r != 0)
		return r;
	events->log(events->arg, line);
	return store_open(out, path, options);
}

int mirror_open_store(struct store **out, const char *dir,
		      const struct store_options *options,
		      const struct mirror_events *events)
{
	char *path;
	int r;

	if (asprintf(&path, "%s/" MIRROR_DIR, dir) < 0)
		return err_set(KV_ENOMEM, "out of memory");
	r = store_open(out, path, options);
	/* These say nothing about the files. */
	if (r != 0 && r != KV_ELOCKED && r != KV_ENOMEM && r != KV_EFULL)
		r = open_afresh(out, path, options, events);
	free(path);
	return r;
}

/* ---- prefixes ---- */

int copy_init(struct copy *c, const struct mirror_options *options)
{
	*c = (struct copy){.options = options};
	for (size_t i = 0; i < options->nprefixes; i++)
		buf_append(&c->state, options->prefixes[i],
			   strlen(options->prefixes[i]) + 1);
	buf_append_char(&c->state, '\0');
	c->cursor_at = c->state.len;
	return buf_failed(&c->state) ? txn_no_memory() : 0;
}

void copy_release(struct copy *c)
{
	progress_release(&c->progress);
	buf_release(&c->state);
	buf_release(&c->changes);
	arena_release(&c->memory);
}

bool copy_covers(const struct copy *c, struct slice key)
{
	const struct mirror_options *o = c->options;

	for (size_t i = 0; i < o->nprefixes; i++)
		if (slice_has_prefix(key, slice_str(o->prefixes[i])))
			return true;
	return o->nprefixes == 0;
}

bool copy_overlaps(const struct copy *c, struct slice prefix)
{
	const struct mirror_options *o = c->options;

	for (size_t i = 0; i < o->nprefixes; i++)
		if (slice_has_prefix(slice_str(o->prefixes[i]), prefix))
			return true;
	return copy_covers(c, prefix);
}

struct slice copy_common_prefix(const struct copy *c)
{
	const struct mirror_options *o = c->options;
	struct slice all = slice_str(o->nprefixes != 0 ? o->prefixes[0] : "");

	for (size_t i = 1; i < o->nprefixes; i++)
		while (!slice_has_prefix(slice_str(o->prefixes[i]), all))
			all.len--;
	return all;
}

/* ---- the batch ---- */

static void set_cursor(struct copy *c, struct slice cursor)
{
	c->state.len = c->cursor_at;
	c->state.failed = false;
	buf_append_slice(&c->state, cursor);
}

static void drop_batch(struct copy *c)
{
	progress_release(&c->progress);
	buf_clear(&c->changes);
	arena_empty(&c->memory);
	c->clears = c->moved = c->failed = false;
}

static struct slice keep(struct copy *c, struct slice bytes)
{
	char *to;

	if (bytes.len == 0)
		return slice_str("");
	to = arena_alloc(&c->memory, 1, bytes.len);
	c->failed |= to == NULL;
	return to != NULL
		       ? slice_of(memcpy(to, bytes.data, bytes.len), bytes.len)
		       : slice_str("");
}

/* A value that is damaged upstream cannot be found, so it is deleted here. */
static void add_change(struct copy *c, enum kv_change_kind kind,
		       const struct item *item)
{
	struct change change = {.key = keep(c, item->key),
				.kind = CHANGE_DELETE};

	if (kind == KV_CHANGE_SET) {
		change.kind = CHANGE_SET;
		change.value = keep(c, item->value);
		change.expires_ms = item->expires_ms;
	}
	buf_append(&c->changes, &change, sizeof(change));
}

size_t copy_add(struct copy *c, const struct reply *event)
{
	if (event->change == KV_CHANGE_RESET) {
		drop_batch(c);
		set_cursor(c, slice_of(NULL, 0));
		c->clears = true;
	}
	if (event->cursor.len != 0) {
		set_cursor(c, event->cursor);
		c->moved = true;
	}
	if (event->nitems == 0)
		return CHANGE_BYTES;
	if (copy_covers(c, event->items->key))
		add_change(c, event->change, event->items);
	return CHANGE_BYTES + item_bytes(event->items);
}

bool copy_has_failed(const struct copy *c)
{
	return c->failed || buf_failed(&c->changes) || buf_failed(&c->state);
}

/* ---- transactions ---- */

struct copy_call {
	struct txn_call call;
	struct copy *copy;
};

static int read_state(struct txn_call *call, struct txn *t, struct buf *out)
{
	struct copy *c = ((struct copy_call *)call)->copy;
	struct slice prefixes = slice_of(c->state.data, c->cursor_at);
	struct item item;

	(void)out;
	(void)txn_unrestrict(t, true);
	if (txn_get(t, slice_str(STATE_KEY), &item) &&
	    slice_has_prefix(item.value, prefixes))
		set_cursor(c, slice_of(item.value.data + prefixes.len,
				       item.value.len - prefixes.len));
	return 0;
}

static int write_batch(struct txn_call *call, struct txn *t, struct buf *out)
{
	static const struct range all;
	struct copy *c = ((struct copy_call *)call)->copy;
	uint64_t deleted;
	int r = c->clears ? op_delete_range(t, &all, &deleted) : 0;
	struct txn_access before;

	(void)out;
	if (r == 0 && c->changes.len != 0)
		r = txn_change(t, (struct change *)(void *)c->changes.data,
			       c->changes.len / sizeof(struct change));
	if (r != 0)
		return r;
	before = txn_unrestrict(t, true);
	r = txn_set(t, slice_str(STATE_KEY), buf_slice(&c->state), 0);
	txn_restrict(t, before);
	return r;
}

static int execute(struct copy_call *call, struct progress *progress)
{
	struct copy *c = call->copy;
	struct buf out = {0};
	struct request req = {.op = OP_COMMAND,
			      .call = &call->call,
			      .out = &out,
			      .progress = progress};
	struct reply reply;

	store_execute(c->options->store, &req, &reply);
	c->appended = store_appended(c->options->store);
	return reply.stage == REPLY_PAUSED ? COPY_PAUSED : reply.code;
}

struct slice copy_rewind(struct copy *c)
{
	struct copy_call call = {
		{read_state, .traits = {.reads_only = true, .looks_up = true}},
		c};

	drop_batch(c);
	set_cursor(c, slice_of(NULL, 0));
	if (execute(&call, NULL) != 0 || buf_failed(&c->state))
		set_cursor(c, slice_of(NULL, 0));
	return slice_of(c->state.data + c->cursor_at,
			c->state.len - c->cursor_at);
}

int copy_write(struct copy *c)
{
	struct copy_call call = {{write_batch, .again = true}, c};
	int r;

	c->progress.spent = 0;
	r = execute(&call, &c->progress);
	if (r == 0)
		drop_batch(c);
	return r;
}

bool copy_was_rolled_back(const struct copy *c)
{
	return store_appended(c->options->store) < c->appended;
}
