/*
 * keys.c - see keys.h.
 */
#include "keys.h"

#include "base/err.h"
#include "cli/database.h"
#include "client/client.h"
#include "client/open.h"

#include <errno.h>
#include <stdlib.h>

#define PAIRS_AT_ONCE 16u

/* `keys` has pairs: a listed key, and the same without its spaces. */
static int check_pairs(kv *db, struct slice *keys, size_t n)
{
	struct request req = {.op = OP_MGET, .keys = keys, .nkeys = n};
	char listed[KEY_TEXT_MAX];
	struct reply reply;
	int r = n != 0 ? client_ask_any_type(db, &req, &reply) : 0;

	for (size_t i = 0; r == 0 && i < n && i + 1 < reply.nitems; i += 2)
		if (!reply.items[i].found && reply.items[i + 1].found)
			r = err_set(KV_EDATA,
				    "there is no key '%s', but there is one "
				    "without its spaces: remove them from the "
				    "list; nothing was deleted",
				    key_text(keys[i], listed));
	return r;
}

int keys_check_spaces(kv *db, const struct request *req)
{
	struct slice pairs[2 * PAIRS_AT_ONCE];
	struct database copies = {0};
	size_t n = 0;
	int r = 0;

	for (size_t i = 0; r == 0 && i < req->nchanges; i++) {
		struct slice name, trimmed;

		copies.number = key_database(req->changes[i].key, &name);
		trimmed = slice_trim(name);
		if (trimmed.len == name.len || trimmed.len == 0)
			continue;
		r = database_copy_key(&copies, &trimmed);
		pairs[n++] = req->changes[i].key;
		pairs[n++] = trimmed;
		if (r == 0 && n == sizeof(pairs) / sizeof(*pairs)) {
			r = check_pairs(db, pairs, n);
			arena_empty(&copies.memory);
			n = 0;
		}
	}
	if (r == 0)
		r = check_pairs(db, pairs, n);
	arena_release(&copies.memory);
	return r;
}

static int by_key(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static int check_version(kv *db, struct slice key, uint64_t version)
{
	struct request req = {.op = OP_GET, .keys = &key, .nkeys = 1};
	struct reply reply;
	int r = client_ask_any_type(db, &req, &reply);

	if (r != 0)
		return r;
	return reply.nitems == 1 && reply.items->version == version
		       ? 0
		       : KV_ECONDITION;
}

int keys_preview(struct printer *p, const struct request *req)
{
	/* Keys that the user may not read must not be left out silently. */
	const struct range range = {
		.prefix = req->range.prefix, .keys_only = true, .whole = true};
	struct slice *keys;
	size_t n = 0;
	int r = 0;

	p->keys_only = true;
	p->scan_flags |= SCAN_DAMAGED;
	if (client_blocks_writers(p->db))
		out_hold(&p->out);
	if (req->has_range)
		return print_range(p, &range);
	keys = calloc(req->nchanges + 1, sizeof(*keys));
	if (keys == NULL)
		return err_sys(ENOMEM, "cannot sort the keys");
	for (size_t i = 0; i < req->nchanges; i++)
		keys[i] = req->changes[i].key;
	qsort(keys, req->nchanges, sizeof(*keys), by_key);
	for (size_t i = 0; i < req->nchanges; i++)
		if (n == 0 || !slice_eq(keys[n - 1], keys[i]))
			keys[n++] = keys[i];
	if (n == 1 && req->changes->condition == KV_IF_VERSION)
		r = check_version(p->db, keys[0], req->changes->if_version);
	if (r == 0)
		r = print_existing(p, keys, n);
	free(keys);
	return r;
}
