/*
 * reader.c - see reader.h. A second back end of a transaction, which pauses it
 * where the first (txn.c) would note, fetch, delete or wait for something.
 */
#include "exec/reader.h"

#include "exec/txn_internal.h"
#include "ops/ops.h"
#include "txn/pace.h"
#include "txn/subkeys.h"

#include <stdlib.h>

/* A request that reads more may have to do so in several runs. */
#define BYTES_MAX (PROGRESS_STEP * PACE_UNIT_BYTES)

struct store_reader {
	struct txn txn; /* first */
	const struct store *s;
	struct arena memory;
	struct hints hints;
	struct decompressor decompressor;
	uint64_t bytes; /* that the request has read */
	int skip;	/* lookups until the next residency check */
	bool met_cold;
};

struct store_reader *store_reader_new(void)
{
	return calloc(1, sizeof(struct store_reader));
}

void store_reader_free(struct store_reader *r)
{
	if (r == NULL)
		return;
	arena_release(&r->memory);
	decompressor_release(&r->decompressor);
	free(r);
}

void store_reader_hint(struct store_reader *r, const struct store *s,
		       const struct slice *keys, size_t n, bool values)
{
	hints_fill(&r->hints, s, keys, n, values);
}

static inline bool is_cold(struct store_reader *r, location l)
{
	const struct segment *seg = store_segment(r->s, l);
	uint64_t at = location_offset(l), size = location_size(l);

	if (r->skip-- > 0 && size < COLD_LARGE)
		return false;
	r->skip = COLD_SAMPLE - 1;
	r->met_cold = !segment_is_resident(
		seg, at, size < seg->durable - at ? size : seg->durable - at);
	return r->met_cold;
}

static inline bool is_plain(struct store_reader *r, struct slice key,
			    location l, struct stored_item *item)
{
	const struct segment *seg = store_segment(r->s, l);

	return location_offset(l) < seg->durable && !is_cold(r, l) &&
	       store_item_at_once(seg, location_offset(l), item) &&
	       item->key.len == key.len &&
	       bytes_equal(item->key.data, key.data, key.len) &&
	       (item->expires_ms == 0 || item->expires_ms > txn_now(&r->txn));
}

static bool decompress(struct store_reader *r, struct stored_item *item)
{
	const struct dictionaries *set = compression_peek(r->s);

	r->bytes += item_plain_length(item);
	return r->bytes <= BYTES_MAX && set != NULL &&
	       txn_decompress(&r->txn, &r->decompressor, set, item);
}

/* The key is at `l` if it is `found`. */
__attribute__((always_inline)) static inline bool read_found(
	struct store_reader *r, struct slice key, bool found, location l,
	struct stored_item *item)
{
	if (!found) {
		if (!commit_is_revealed(r->s, store_last_delete(r->s)))
			(void)txn_pause(&r->txn);
		return false;
	}
	r->bytes += location_size(l);
	if (r->bytes <= BYTES_MAX && is_plain(r, key, l, item) &&
	    (!(item->flags & ITEM_COMPRESSED) || decompress(r, item)))
		return true;
	(void)txn_pause(&r->txn);
	return false;
}

static bool get(struct txn *t, struct slice key, struct item *item)
{
	struct store_reader *r = (struct store_reader *)t;
	struct stored_item stored;
	location l = 0;
	bool found;

	if (key.len == 0 || key.len > KV_KEY_MAX)
		return false;
	found = hints_find(&r->hints, r->s, key, &l) ||
		steps_find(r->s, key, &l);
	if (!read_found(r, key, found, l, &stored))
		return false;
	txn_stored_item(&stored, item);
	return true;
}

static bool get_subkey(struct txn *t, struct slice key, struct slice *value)
{
	struct store_reader *r = (struct store_reader *)t;
	struct stored_item stored;
	location l = 0;
	bool found = store_find(r->s, key, &l);

	if (found && value == NULL && store_item_is_durable(r->s, l))
		return true;
	if (!read_found(r, key, found, l, &stored))
		return false;
	if (value != NULL)
		*value = stored.value;
	return true;
}

static uint64_t now_ms(struct txn *t)
{
	return store_now(((struct store_reader *)t)->s);
}

bool store_reader_execute(struct store_reader *r, const struct store *s,
			  const struct fetcher *f, const struct request *req,
			  struct reply *reply)
{
	static const struct subkey_ops subkeys = {.get = get_subkey};
	static const struct txn_ops ops = {
		.get = get, .now_ms = now_ms, .subkeys = &subkeys};
	const struct traits *traits = request_traits(req);
	size_t mark = req->op == OP_COMMAND ? req->out->len : 0;
	int code;

	if (!traits->reads_only || !traits->looks_up || traits->local ||
	    req->nkeys > STORE_HINTS_MAX || uses_system_keys(req) ||
	    !store_is_quiet(s) || cold_checks_all(f))
		return false;
	*reply = (struct reply){.op = req->op};
	arena_empty(&r->memory);
	r->s = s;
	r->bytes = 0;
	txn_begin(&r->txn, &ops, &r->memory, 0, 0); /* it writes nothing */
	code = request_run(&r->txn, req, reply);
	txn_end(&r->txn);
	if (code != 0)
		request_fail(req, reply, code);
	if (code != 0 && req->op == OP_COMMAND)
		req->out->len = mark;
	return !r->txn.paused;
}

bool store_readers_rest(const struct fetcher *f)
{
	return cold_checks_all(f);
}

void store_reader_hand_over(struct store_reader *r, struct fetcher *f)
{
	if (r->met_cold)
		f->skip = 0;
	r->met_cold = false;
}
