/*
 * strings.c - see strings.h.
 *
 * Heads and chunks that are written lie in the value pool, so that a script
 * which writes them over and over reuses their memory.
 */
#include "txn/strings.h"

#include "base/err.h"
#include "base/memory_budget.h"
#include "txn/pace.h"
#include "txn/subkeys.h"
#include "txn/value_pool.h"

#include <assert.h>
#include <sys/param.h>

/* ---- reading ---- */

struct reading {
	struct txn *txn;
	char *to;
	size_t offset, len;
	size_t next; /* chunk */
};

static void refuse_damaged(struct txn *t, const struct item *head)
{
	char text[KEY_TEXT_MAX];

	if (t->failed == 0 || t->failed == KV_EDAMAGED)
		t->failed = err_set(KV_EDAMAGED, "the value of '%s' is damaged",
				    key_text(head->key, text));
}

/* After a pause it goes on, so that all chunks are fetched together. */
static bool read_chunk(void *arg, struct slice key)
{
	struct reading *r = arg;
	const void *mark = txn_last_lent(r->txn);
	struct item item;

	txn_here(r->txn, &item);
	if (r->txn->paused)
		return true;
	if (item.damaged || chunk_index(key) != r->next)
		return false;
	chunk_copy(r->to, r->offset, r->len, r->next++, item.value);
	txn_return_lent_since(r->txn, mark);
	return !txn_pace(r->txn, CHUNK_BYTES / PACE_UNIT_BYTES);
}

static void look_up_chunks(struct reading *r, uint64_t generation, size_t end)
{
	const void *mark = txn_last_lent(r->txn);
	char key[CHUNK_KEY_BYTES];
	struct slice chunk;

	while (r->next < end &&
	       txn_subkey_get(r->txn, chunk_key(key, generation, r->next),
			      &chunk)) {
		chunk_copy(r->to, r->offset, r->len, r->next++, chunk);
		txn_return_lent_since(r->txn, mark);
	}
}

/* The bytes lie within the string, and `len` is not 0. */
static bool read_chunks(struct txn *t, const struct item *head, char *to,
			size_t offset, size_t len)
{
	struct reading r = {t, to, offset, len, offset / CHUNK_BYTES};
	uint64_t generation = head_generation(head->value);
	char prefix[SUBKEY_HEAD], from[CHUNK_KEY_BYTES], after[CHUNK_KEY_BYTES];
	size_t end = chunk_count(offset + len);
	const struct range range = {
		.prefix = subkey_prefix(prefix, generation),
		.from = chunk_key(from, generation, r.next),
		.to = chunk_key(after, generation, end),
	};
	bool overdrew = t->writes.memory->overdraws;

	/* `to` may have used up the budget. Decompressing the chunks takes
	 * little more, one at a time. */
	t->writes.memory->overdraws |= end - r.next > 1;
	if (end - r.next > 1 && !t->must_not_scan)
		txn_subkey_scan(t, &range, slice_of(NULL, 0), read_chunk, &r);
	else
		look_up_chunks(&r, generation, end);
	t->writes.memory->overdraws = overdrew;
	if (t->paused)
		(void)txn_pause(t);
	if (r.next != end)
		refuse_damaged(t, head);
	return t->failed == 0;
}

struct slice txn_read_at(struct txn *t, const struct item *string,
			 size_t offset, size_t len)
{
	size_t total = item_length(string);
	char *bytes;

	if (offset >= total || len == 0 || t->failed != 0)
		return slice_str("");
	len = MIN(len, total - offset);
	if (!string->typed)
		return slice_of(string->value.data + offset, len);
	bytes = txn_lend(t, len);
	return bytes != NULL && read_chunks(t, string, bytes, offset, len)
		       ? slice_of(bytes, len)
		       : slice_str("");
}

bool txn_load_string(struct txn *t, struct item *item)
{
	if (item_is_chunked(item)) {
		item->value = txn_read_at(t, item, 0, KV_VALUE_MAX);
		item->typed = false;
	}
	return t->failed == 0;
}

bool txn_get_typed(struct txn *t, struct slice key, struct item *item)
{
	return item_is_chunked(item) ? txn_load_string(t, item)
				     : txn_refuse_type(t, key);
}

/* ---- writing ---- */

struct edit {
	struct txn *txn;
	const struct item *old;
	uint64_t generation;
	size_t offset;
	struct slice bytes;
};

/* A copy in the pool, with a reference for the caller. */
static struct slice pooled(struct txn *t, struct slice bytes)
{
	char *copy = value_pool_take(t, bytes.len);

	if (copy == NULL)
		return slice_str("");
	memcpy(copy, bytes.data, bytes.len);
	return slice_of(copy, bytes.len);
}

static void write_chunk(const struct edit *e, size_t index)
{
	size_t start = index * CHUNK_BYTES, end = e->offset + e->bytes.len;
	size_t from = MAX(start, e->offset), to = MIN(start + CHUNK_BYTES, end);
	size_t len = item_length(e->old) - MIN(item_length(e->old), start);
	char bytes[CHUNK_BYTES] = {0}, room[CHUNK_KEY_BYTES];
	struct txn *t = e->txn;
	struct slice value = slice_str("");

	len = from == start && to == start + CHUNK_BYTES
		      ? 0
		      : MIN(len, CHUNK_BYTES);
	if (len != 0 && !e->old->typed)
		memcpy(bytes, e->old->value.data + start, len);
	else if (len != 0 && !read_chunks(t, e->old, bytes, start, len))
		return;
	if (from < to) {
		memcpy(bytes + (from - start),
		       e->bytes.data + (from - e->offset), to - from);
		len = MAX(len, to - start);
	}
	while (len != 0 && bytes[len - 1] == 0)
		len--;
	if (len != 0)
		value = pooled(t, slice_of(bytes, len));
	txn_subkey_set(t, txn_copy(t, chunk_key(room, e->generation, index)),
		       value);
	if (len != 0 && t->failed == 0)
		value_pool_drop(t->writes.values, value);
	(void)txn_pace(t, len / PACE_UNIT_BYTES);
}

static struct slice new_head(const struct edit *e, size_t len,
			     char room[CHUNKED_HEAD_MAX])
{
	size_t was = item_length(e->old);
	char undo[CHUNK_UNDO_MAX];
	struct slice replaced =
		slice_of(undo, MIN(e->bytes.len, was - MIN(was, e->offset)));

	if (!e->old->typed)
		return chunked_head(room, slice_str(""), e->generation, len, 0,
				    slice_str(""));
	if (replaced.len != 0 && replaced.len <= sizeof(undo) &&
	    !read_chunks(e->txn, e->old, undo, e->offset, replaced.len))
		replaced.len = 0;
	return chunked_head(room, e->old->value, e->generation, len, e->offset,
			    replaced);
}

static int write_chunked(struct edit *e, struct slice key)
{
	const struct item *old = e->old;
	size_t end = e->offset + e->bytes.len, len = MAX(end, item_length(old));
	size_t stored = old->typed ? chunk_count(item_length(old)) : 0;
	struct change head = {.key = key,
			      .expires_ms = old->expires_ms,
			      .kind = CHANGE_SET,
			      .typed = true};
	char room[CHUNKED_HEAD_MAX];
	struct txn *t = e->txn;
	int r = txn_check_change(t, &head);

	if (r != 0)
		return r;
	e->generation = old->typed ? head_generation(old->value)
				   : txn_begin_generation(t, key);
	head.value = new_head(e, len, room);
	for (size_t i = MIN(stored, e->offset / CHUNK_BYTES);
	     i < chunk_count(old->typed ? end : len) && t->failed == 0; i++)
		write_chunk(e, i);
	head.value = pooled(t, head.value);
	if (t->failed != 0)
		return t->failed;
	r = txn_change(t, &head, 1);
	value_pool_drop(t->writes.values, head.value);
	return r;
}

/* A value that the transaction has set is stored whole in any case. */
static bool wants_chunks(const struct edit *e, struct slice key, size_t len)
{
	struct change *own = NULL;
	struct txn *t = e->txn;

	return len - e->bytes.len >= CHUNKED_MIN && txn_has_types(t) &&
	       !t->own && write_set_find(&t->writes, key, &own) == 0 &&
	       (own == NULL || own->kind != CHANGE_SET);
}

/* Chunks take little memory to write, but reading needs the value and a reply.
 * The limit ignores what is in use, so that what was stored can be restored. */
static int check_readable(const struct txn *t, size_t len)
{
	const struct memory_budget *m = t->writes.memory->budget;

	if (m == NULL || len <= m->limit / 2)
		return 0;
	return err_set(KV_ENOMEM,
		       "no memory for a value of %zu MiB: --max-memory is %zu "
		       "MiB; split the value or raise --max-memory",
		       memory_mib(len), memory_mib(m->limit));
}

int txn_write_at(struct txn *t, struct slice key, const struct item *old,
		 size_t offset, struct slice bytes)
{
	struct edit e = {t, old, 0, offset, bytes};
	size_t len = MAX(item_length(old), offset + bytes.len);
	size_t added = chunk_count(len) -
		       (old->typed ? chunk_count(item_length(old)) : 0);
	struct item whole = *old;

	assert(len <= KV_VALUE_MAX);
	if (t->wrong_type)
		return KV_EDATA;
	if (t->failed != 0)
		return t->failed;
	if (old->typed && added == 0)
		return write_chunked(&e, key);
	if (t->ops->has_chunks != NULL &&
	    (old->typed || wants_chunks(&e, key, len)) &&
	    t->ops->has_chunks(t, added)) {
		int r = len > item_length(old) ? check_readable(t, len) : 0;

		return r != 0 ? r : write_chunked(&e, key);
	}
	return txn_load_string(t, &whole)
		       ? value_pool_write_at(t, key, &whole, offset, bytes)
		       : t->failed;
}
