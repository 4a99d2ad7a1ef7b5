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
#include <sys/param.h>

#define KEYS_ASKED 256u

static int by_key(const void *a, const void *b)
{
	return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

/* In order, and each once. The caller frees *out. */
static int sort_keys(const struct request *req, struct slice **out, size_t *n)
{
	struct slice *keys = calloc(req->nchanges + 1, sizeof(*keys));

	*out = keys;
	*n = 0;
	if (keys == NULL)
		return err_sys(ENOMEM, "cannot sort the keys");
	for (size_t i = 0; i < req->nchanges; i++)
		keys[i] = req->changes[i].key;
	qsort(keys, req->nchanges, sizeof(*keys), by_key);
	for (size_t i = 0; i < req->nchanges; i++)
		if (*n == 0 || !slice_eq(keys[*n - 1], keys[i]))
			keys[(*n)++] = keys[i];
	return 0;
}

static int find_existing(kv *db, struct slice *keys, size_t n, bool *found)
{
	struct request req = {.op = OP_MGET, .nkeys = KEYS_ASKED};
	struct reply reply;
	int r = 0;

	for (size_t at = 0; r == 0 && at < n; at += req.nkeys) {
		req.keys = keys + at;
		req.nkeys = MIN(req.nkeys, n - at);
		r = client_get_some(db, &req, &reply);
		for (size_t i = 0; r == 0 && i < req.nkeys; i++)
			found[at + i] = reply.items[i].found;
	}
	return r;
}

/* Of keys with outer spaces: */
struct spaced {
	struct slice *listed; /* all keys, sorted */
	size_t nlisted;
	struct slice pairs[KEYS_ASKED]; /* a key, and the same without them */
	size_t n;
	struct slice stray; /* one that exists only without them; or empty */
};

static int check_pairs(kv *db, struct spaced *x)
{
	bool found[KEYS_ASKED] = {0};
	int r = find_existing(db, x->pairs, x->n, found);

	for (size_t i = 0; r == 0 && i < x->n && x->stray.len == 0; i += 2)
		if (!found[i] && found[i + 1])
			x->stray = x->pairs[i];
	x->n = 0;
	return r;
}

static int find_stray(kv *db, const struct request *req, struct spaced *x)
{
	struct database copies = {0};
	int r = 0;

	for (size_t i = 0; r == 0 && i < req->nchanges && x->stray.len == 0;
	     i++) {
		struct slice name, trimmed;

		copies.number = key_database(req->changes[i].key, &name);
		trimmed = slice_trim(name);
		if (trimmed.len == name.len || trimmed.len == 0)
			continue;
		r = database_copy_key(&copies, &trimmed);
		if (r == 0 && x->listed == NULL)
			r = sort_keys(req, &x->listed, &x->nlisted);
		if (r != 0 || bsearch(&trimmed, x->listed, x->nlisted,
				      sizeof(trimmed), by_key) != NULL)
			continue;
		x->pairs[x->n++] = req->changes[i].key;
		x->pairs[x->n++] = trimmed;
		if (x->n == KEYS_ASKED) {
			r = check_pairs(db, x);
			arena_empty(&copies.memory);
		}
	}
	if (r == 0)
		r = check_pairs(db, x);
	arena_release(&copies.memory);
	return r;
}

int keys_check_spaces(kv *db, const struct request *req)
{
	char listed[KEY_TEXT_MAX];
	struct spaced x = {0};
	int r = find_stray(db, req, &x);

	free(x.listed);
	/* A deletion needs no right to read. */
	if (r != 0 || x.stray.len == 0)
		return r == KV_EPERM ? 0 : r;
	return err_set(KV_EDATA,
		       "there is no key '%s', but there is one without its "
		       "spaces, so nothing was deleted: remove the spaces if "
		       "they are a mistake, or else give the list with -0",
		       key_text(x.stray, listed));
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
	size_t n;
	int r;

	p->keys_only = true;
	p->scan_flags |= SCAN_DAMAGED;
	if (client_blocks_writers(p->db))
		out_hold(&p->out);
	if (req->has_range)
		return print_range(p, &range);
	r = sort_keys(req, &keys, &n);
	if (n == 1 && req->changes->condition == KV_IF_VERSION)
		r = check_version(p->db, keys[0], req->changes->if_version);
	if (r == 0)
		r = print_existing(p, keys, n);
	free(keys);
	return r;
}
