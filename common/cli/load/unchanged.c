/*
 * unchanged.c - see unchanged.h.
 *
 * An unchanged key becomes a condition on its version, and the server deletes
 * the other keys of a range. If a condition fails, the write is made as it was
 * given. Where there are no conditions, or no other writers, the client finds
 * the keys to delete.
 */
#include "cli/load/unchanged.h"

#include "base/algo/radix_sort.h"
#include "base/buf.h"
#include "base/err.h"
#include "cli/batch.h"
#include "cli/load/compare.h"
#include "cli/load/verdict.h"
#include "client/client.h"
#include "types/part.h"

#include <endian.h>
#include <stdlib.h>
#include <sys/param.h>

#define KEYS_AT_ONCE 256U

/* A function has found that the whole request must be written. */
enum { WRITES_ALL = 1 };

struct reduction {
	kv *db;
	const struct request *whole;
	/* Its changes by key, without those that a later one overrides. */
	const struct change **sorted;
	size_t n;
	struct buf changes, checks;
	struct batch deletions;
};

static int is_vacant(kv *db, struct range range, struct slice last)
{
	struct request req = {.op = OP_SCAN, .has_range = true, .range = range};
	struct reply reply;
	int r;

	req.range.limit = 1;
	req.range.keys_only = true;
	r = client_ask(db, &req, &reply);
	if (r == KV_ETIMEOUT || r == KV_EUNREACHABLE)
		return r;
	if (r != 0 || reply.nitems == 0)
		return r == 0 && reply.cursor.len == 0;
	return last.len != 0 && slice_cmp(reply.items->key, last) > 0;
}

int unchanged_prefix_is_vacant(kv *db, struct slice prefix)
{
	return is_vacant(db, (struct range){.prefix = prefix}, slice_str(""));
}

/* The least and the greatest key, and the prefix of all. */
struct key_span {
	struct slice first, last, prefix;
};

static struct key_span span_of(const struct change *changes, size_t n)
{
	struct key_span s = {changes->key, changes->key, changes->key};

	for (size_t i = 1; i < n; i++)
		if (slice_cmp(changes[i].key, s.last) > 0)
			s.last = changes[i].key;
		else if (slice_cmp(changes[i].key, s.first) < 0)
			s.first = changes[i].key;
	s.prefix.len = 0;
	while (s.prefix.len < MIN(s.first.len, s.last.len) &&
	       s.first.data[s.prefix.len] == s.last.data[s.prefix.len])
		s.prefix.len++;
	return s;
}

int unchanged_span_is_vacant(kv *db, const struct change *changes, size_t n)
{
	const struct key_span s = span_of(changes, n);

	return is_vacant(db, (struct range){s.prefix, .from = s.first}, s.last);
}

static int by_key_then_place(const void *a, const void *b)
{
	const struct change *x = *(const struct change *const *)a;
	const struct change *y = *(const struct change *const *)b;
	int order = slice_cmp(x->key, y->key);

	return order != 0 ? order : (x > y) - (x < y);
}

struct ranked_change {
	uint64_t rank; /* the first eight bytes after the prefix of all keys */
	const struct change *change;
};

static uint64_t rank_of(const void *item)
{
	return ((const struct ranked_change *)item)->rank;
}

/* qsort(3) alone would spend a fifth of a large load on cache misses. */
static bool sort_by_key(const struct change **sorted,
			const struct change *changes, size_t n)
{
	const size_t shared = span_of(changes, n).prefix.len;
	struct ranked_change *ranked =
		reallocarray(nullptr, n, 2 * sizeof(*ranked));

	if (ranked == nullptr)
		return false;
	for (size_t i = 0; i < n; i++) {
		struct slice rest = slice_from(changes[i].key, shared);
		uint64_t word = 0;

		memcpy(&word, rest.data, MIN(rest.len, sizeof(word)));
		ranked[i] = (struct ranked_change){be64toh(word), &changes[i]};
	}
	radix_sort(ranked, ranked + n, n, sizeof(*ranked), rank_of);
	for (size_t i = 0, first = 0; i < n; i++) {
		sorted[i] = ranked[i].change;
		if (i + 1 < n && ranked[i + 1].rank == ranked[i].rank)
			continue;
		if (i != first)
			qsort((void *)(sorted + first), i + 1 - first,
			      sizeof(*sorted), by_key_then_place);
		first = i + 1;
	}
	free(ranked);
	return true;
}

static int sort_changes(struct reduction *x)
{
	const struct request *req = x->whole;
	size_t first = 0; /* of the last key that was kept */

	x->sorted = (const struct change **)calloc(req->nchanges,
						   sizeof(*x->sorted));
	if (x->sorted == nullptr ||
	    !sort_by_key(x->sorted, req->changes, req->nchanges))
		return err_no_memory("the changed records");
	for (size_t i = 0; i < req->nchanges; i++) {
		const struct change *c = x->sorted[i];

		if (x->n == 0 || !slice_eq(x->sorted[first]->key, c->key))
			first = x->n;
		else if (!change_is_continued(c))
			x->n = first;
		x->sorted[x->n++] = c;
	}
	return 0;
}

/* How many of the sorted changes have the key of the one at `first`. */
static size_t count_parts(const struct reduction *x, size_t first)
{
	size_t n = 1;

	while (first + n < x->n && change_is_continued(x->sorted[first + n]) &&
	       slice_eq(x->sorted[first + n]->key, x->sorted[first]->key))
		n++;
	return n;
}

/* 1, 0 or an error. It may use the connection, unless item_is_last(old). */
static int is_unchanged(struct reduction *x, size_t first, size_t n,
			const struct item *old)
{
	const struct change *c = x->sorted[first];

	if (c->kind != CHANGE_SET || c->expires_ms != 0 ||
	    change_is_continued(c))
		return 0;
	if (c->part && old->found && old->part && !old->damaged)
		return collection_is_stored(x->db, x->sorted + first, n, old);
	return n == 1 && record_is_stored(c, old);
}

/* Compares some keys from *at on, and advances that. */
static int compare_some(struct reduction *x, size_t *at)
{
	struct slice keys[KEYS_AT_ONCE];
	struct request req = {
		.op = OP_MGET, .keys = keys, .keys_expected = x->n};
	struct reply reply;
	bool is_valid = true; /* the reply */
	int r;

	for (size_t i = *at; i < x->n && req.nkeys < KEYS_AT_ONCE;
	     i += count_parts(x, i))
		keys[req.nkeys++] = x->sorted[i]->key;
	r = client_get_some(x->db, &req, &reply);
	for (size_t i = 0; r >= 0 && is_valid && i < req.nkeys; i++) {
		const struct change check = {.key = keys[i],
					     .kind = CHANGE_NOTHING,
					     .condition = KV_IF_VERSION,
					     .if_version =
						     reply.items[i].version};
		size_t n = count_parts(x, *at);

		is_valid = item_is_last(&reply.items[i]);
		r = is_unchanged(x, *at, n, &reply.items[i]);
		if (r == 1)
			buf_append(&x->checks, &check, sizeof(check));
		for (size_t k = 0; r == 0 && k < n; k++)
			buf_append(&x->changes, x->sorted[*at + k],
				   sizeof(check));
		*at += n;
	}
	return MIN(r, 0);
}

static int by_key(const void *key, const void *change)
{
	return slice_cmp(*(const struct slice *)key,
			 (*(const struct change *const *)change)->key);
}

static int delete_if_other(void *arg, const struct item *item)
{
	struct reduction *x = arg;
	const struct change c = {.key = item->key, .kind = CHANGE_DELETE};

	return bsearch(&item->key, (const void *)x->sorted, x->n,
		       sizeof(*x->sorted), by_key) != nullptr
		       ? 0
		       : batch_add(&x->deletions, &c);
}

/* Finds the changes and the checks. */
static int reduce(struct reduction *x)
{
	const struct request *req = x->whole;
	bool may_stay = false;
	int r = 0;

	for (size_t i = 0; i < req->nchanges; i++) {
		if (req->changes[i].condition != KV_ALWAYS)
			return WRITES_ALL;
		may_stay |= req->changes[i].expires_ms == 0;
	}
	if (may_stay && req->nchanges > KEYS_AT_ONCE)
		r = unchanged_span_is_vacant(x->db, req->changes,
					     req->nchanges);
	if (r != 0 || !may_stay)
		return r < 0 ? r : WRITES_ALL;
	r = sort_changes(x);
	for (size_t at = 0; r == 0 && at < x->n;)
		r = compare_some(x, &at);
	/* The user may have no right to read, or an old value be too long. */
	return r == KV_EPERM || r == KV_ETOOBIG ||
			       (r == 0 && x->checks.len == 0)
		       ? WRITES_ALL
		       : r;
}

static int add_deletions(struct reduction *x)
{
	const struct range others = {.prefix = x->whole->range.prefix,
				     .whole = true};
	int r = client_scan_keys(x->db, &others, delete_if_other, x);

	buf_append(&x->changes, x->deletions.changes,
		   x->deletions.count * sizeof(struct change));
	return r == KV_EPERM ? WRITES_ALL : r;
}

static int write_reduced(struct reduction *x, struct unchanged_options o,
			 struct reply *reply)
{
	struct request req = *x->whole;
	bool has_conditions = false;
	int r = o.is_atomic && !client_is_embedded(x->db)
			? client_has_queues(x->db, &has_conditions)
			: 0;

	if (r == 0 && req.has_range && !has_conditions) {
		r = add_deletions(x);
		req.has_range = false;
		req.range = (struct range){};
	}
	if (r != 0 || (x->changes.len == 0 && !req.has_range && !o.is_fenced))
		return r;
	if (has_conditions)
		buf_append_slice(&x->changes, buf_slice(&x->checks));
	if (buf_failed(&x->changes))
		return err_no_memory("the changed records");
	req.keeps_checked = req.has_range;
	req.changes = (struct change *)(void *)x->changes.data;
	req.nchanges = x->changes.len / sizeof(*req.changes);
	r = req.nchanges != 0 ? client_ask(x->db, &req, reply) : WRITES_ALL;
	return needs_whole_write(r) ? WRITES_ALL : r;
}

int unchanged_write(kv *db, const struct request *req,
		    struct unchanged_options options, struct reply *reply)
{
	struct reduction x = {.db = db, .whole = req};
	int r = reduce(&x);

	if (r == 0 && (buf_failed(&x.changes) || buf_failed(&x.checks)))
		r = err_no_memory("the changed records");
	if (r == 0)
		r = write_reduced(&x, options, reply);
	free((void *)x.sorted);
	buf_release(&x.changes);
	buf_release(&x.checks);
	batch_release(&x.deletions);
	return r == WRITES_ALL ? client_ask(db, req, reply) : r;
}
