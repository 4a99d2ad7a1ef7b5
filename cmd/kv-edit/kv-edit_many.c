/*
 * kv-edit_many.c - see kv-edit_many.h.
 */
#include "kv-edit_many.h"

#include "base/arena.h"
#include "base/err.h"
#include "client/client.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#define KEYS_AT_ONCE 1000U

/* Further new values wait in a file, since the write may yet be too large. */
constexpr uint64_t IN_MEMORY_MAX = 256 << 20;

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

static int spool_change(struct edit_many *m, struct change c)
{
	const size_t len = c.value.len;
	int r;

	if (m->first_spooled == SIZE_MAX) {
		const int fd = spool_open("the new values");

		if (fd < 0)
			return fd;
		out_init(&m->spool, fd, "a file in $TMPDIR");
		m->first_spooled = m->changes.count;
	}
	buf_append_slice(&m->spool.buf, c.value);
	c.value.len = 0;
	r = batch_add(&m->changes, &c);
	if (r == 0)
		m->changes.changes[m->changes.count - 1].value.len = len;
	m->spooled_len += len;
	return r != 0 ? r : out_step(&m->spool);
}

/* Points the spooled changes at their values. */
static int map_spool(struct edit_many *m)
{
	int r = out_flush(&m->spool);
	char *at;

	if (r != 0 || m->spooled_len == 0)
		return r;
	at = mmap(nullptr, m->spooled_len, PROT_READ, MAP_PRIVATE, m->spool.fd,
		  0);
	if (at == MAP_FAILED)
		return err_sys(errno, "cannot read the new values");
	m->spooled = at;
	for (size_t i = m->first_spooled; i < m->changes.count; i++) {
		m->changes.changes[i].value.data = at;
		at += m->changes.changes[i].value.len;
	}
	return 0;
}

static void drop_spool(struct edit_many *m)
{
	if (m->spooled != nullptr)
		munmap(m->spooled, m->spooled_len);
	if (m->spool.name != nullptr)
		close(m->spool.fd);
	buf_release(&m->spool.buf);
	m->spool = (struct out){};
	m->spooled = nullptr;
	m->spooled_len = 0;
	m->first_spooled = SIZE_MAX;
}

static int edit_one(struct edit_many *m, const struct item *old)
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
	if (r == 0)
		r = m->size.payload > IN_MEMORY_MAX
			    ? spool_change(m, c)
			    : batch_add(&m->changes, &c);
	return r != 0 || !m->keeps_olds
		       ? r
		       : batch_add(&m->olds,
				   &(struct change){.value = old->value});
}

int many_prepare(struct edit_many *m)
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

	batch_clear(&m->changes);
	batch_clear(&m->olds);
	drop_spool(m);
	m->size = (struct write_size){m->where,
				      .remedy = " (edit fewer keys at a time)"};
	while (r == 0 && m->changes.count < m->keys.count &&
	       (r = connect_once(m)) == 0) {
		req.nkeys = MIN(req.nkeys, m->keys.count - m->changes.count);
		for (size_t i = 0; i < req.nkeys; i++)
			keys[i] = m->keys.changes[m->changes.count + i].key;
		r = client_get_some(*m->db, &req, &reply);
		arena_empty(&memory);
		if (r == 0 && !reply_clone(&page, &reply, &memory))
			r = err_no_memory("the values");
		for (size_t i = 0; r == 0 && i < req.nkeys; i++) {
			page.items[i].key = keys[i];
			r = edit_one(m, &page.items[i]);
		}
	}
	arena_release(&memory);
	return r == 0 && m->first_spooled != SIZE_MAX ? map_spool(m) : r;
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
	drop_spool(m);
}
