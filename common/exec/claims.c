/*
 * claims.c - see claims.h.
 */
#include "exec/claims.h"

#include "ops/ops.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

static enum claim_kind kind_of(enum claim_mode mode, const struct request *req)
{
	if (mode == CLAIMS_FORWARDED && req->source.owner != NULL)
		return CLAIM_LARGE;
	if (mode == CLAIMS_FORWARDED && req->spreads)
		return CLAIM_SEARCH;
	if (req->op == OP_TAKE || (req->op == OP_LOCK && req->wait_ms != 0) ||
	    (req->op == OP_UNLOCK && req->range.prefix.len != 0))
		return CLAIM_LOCK;
	return CLAIM_PLAIN;
}

/* An unlock is how a client ends its wait for a lock. */
static bool kind_waits(const struct claims *all, enum claim_kind kind,
		       const struct request *req)
{
	if (kind == CLAIM_LARGE)
		return all->total != 0;
	return all->counts[CLAIM_LARGE] != 0 ||
	       (all->counts[CLAIM_SEARCH] != 0 && kind != CLAIM_SEARCH) ||
	       (all->counts[CLAIM_LOCK] != 0 && req->op != OP_UNLOCK &&
		!request_traits(req)->local);
}

static void add_hash(uint64_t *to, struct slice bytes)
{
	uint64_t hash = XXH3_64bits(bytes.data, bytes.len) | 1;

	*to = *to == 0 || *to == hash ? hash : UINT64_MAX;
}

static void add_key(void *arg, struct slice key)
{
	struct claim *claim = arg;

	add_hash(&claim->key, key);
	add_hash(&claim->tag, key_tag(key));
}

static void find_keys(const struct request *req, struct claim *claim)
{
	enum reach reach = request_reach(req, add_key, claim);

	claim->writes = !request_traits(req)->reads_only;
	if (req->lock.len != 0)
		add_key(claim, req->lock);
	/* Writes with numbers must not overtake each other. */
	if (reach == REACH_RANGE || reach == REACH_ALL ||
	    req->once.client.len != 0 || claim->kind == CLAIM_LOCK)
		claim->key = claim->tag = UINT64_MAX;
}

static bool may_be_same(uint64_t a, uint64_t b)
{
	return a == b || a == UINT64_MAX || b == UINT64_MAX;
}

static bool conflict(const struct claim *a, const struct claim *b)
{
	return (a->writes || b->writes) && may_be_same(a->key, b->key) &&
	       may_be_same(a->tag, b->tag);
}

/* With `other`, or one that is older. */
static bool meets_conflict(const struct claim *claim, const struct claim *other)
{
	while (other != NULL && !conflict(claim, other))
		other = LIST_NEXT(other, next);
	return other != NULL;
}

bool claim_is_blocked(const struct claim *claim)
{
	return claim->of != NULL &&
	       meets_conflict(claim, LIST_NEXT(claim, next));
}

/* A plain request for one key, which can run from a copy. */
static bool may_queue(const struct request *req, const struct claim *claim)
{
	return claim->key != UINT64_MAX && !req->stale_ok && !req->spreads &&
	       !request_traits(req)->local && request_may_rerun(req) &&
	       (req->op == OP_COMMAND || req->op == OP_GET ||
		req->op == OP_SET || req->op == OP_DELETE);
}

bool claims_admit_slow(const struct claims *all, enum claim_mode mode,
		       const struct request *req, struct claim *claim)
{
	claim->kind = kind_of(mode, req);
	if (kind_waits(all, claim->kind, req))
		return false;
	if (mode == CLAIMS_UNORDERED || mode == CLAIMS_QUEUED)
		find_keys(req, claim);
	if (claim->key == 0 || !meets_conflict(claim, LIST_FIRST(&all->keyed)))
		return true;
	claim->is_queued = mode == CLAIMS_QUEUED && may_queue(req, claim);
	claim->writes = true; /* later reads must not overtake it either */
	return claim->is_queued;
}

void claim_add(struct claims *all, struct claim *claim)
{
	assert(claim->of == NULL);
	claim->of = all;
	all->counts[claim->kind]++;
	all->total++;
	if (claim->key != 0)
		LIST_INSERT_HEAD(&all->keyed, claim, next);
}

void claim_move(struct claim *claim, struct claims *to)
{
	if (claim->of == NULL)
		return;
	claim_end(claim);
	if (claim->key != 0 && claim->kind == CLAIM_PLAIN)
		claim_add(to, claim);
}

void claim_end_slow(struct claim *claim)
{
	assert(claim->of->counts[claim->kind] != 0);
	claim->of->counts[claim->kind]--;
	claim->of->total--;
	if (claim->key != 0)
		LIST_REMOVE(claim, next);
	claim->of = NULL;
}
