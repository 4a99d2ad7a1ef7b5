/*
 * demand_plan.c - whether a request loads all keys, a range, those that it
 * names, or none. A transaction loads any other key when it meets it.
 */
#include "store/demand/demand.h"
#include "txn/typed.h"

#include <sys/param.h>

/* Looking up, or overwriting or deleting, this part of all keys costs as much
 * as a pass over them. */
#define NAMED_PART 32u
#define WRITTEN_PART 8u
/* A server runs a request of up to so many steps in place. */
#define SERVED_STEPS 8u
/* From so many keys on, lookups are faster in mapped indexes. */
#define MAPPED_KEYS 100u
/* An overwrite looks up one key in so many, to estimate its garbage. */
#define SAMPLE_KEYS 64u

static bool is_large_set(const struct request *req)
{
	return req->op == OP_BULK_SET && req->nchanges > DEMAND_KEYS_MAX;
}

static bool is_much(const struct store *s, const struct request *req,
		    uint64_t keys)
{
	unsigned part = is_large_set(req) ? WRITTEN_PART : NAMED_PART;

	return keys > DEMAND_KEYS_MAX && keys > s->demand->entries / part;
}

/* Deleting must work in a store whose keys do not fit in memory. */
static bool prunes(const struct store *s, const struct request *req)
{
	return !s->serves && req->op == OP_DELETE && !req->has_range &&
	       s->demand->entries > DEMAND_LOAD_MAX &&
	       LIST_EMPTY(&s->history.views);
}

static bool wants_all(const struct store *s, const struct request *req)
{
	size_t n = req->nkeys + req->nchanges;
	uint64_t named = MAX(s->demand->named + n, req->keys_expected);

	/* Long transactions need all keys. */
	if (s->serves)
		return req->op == OP_COMMAND || op_searches(req->op) ||
		       n > SERVED_STEPS * store_step_size(s) ||
		       req->source.raw.len > s->options.segment_max;
	if (req->op == OP_INFO)
		return s->demand->entries <= DEMAND_LOAD_MAX ||
		       s->ident.registers;
	return !prunes(s, req) && !op_searches(req->op) &&
	       (is_much(s, req, MAX(named, keydir_count(&s->keys))) ||
		(req->op != OP_DELETE && demand_has_written_much(s)));
}

int demand_plan_step(struct store *s, const struct request *req)
{
	const struct range *range = &req->range;
	int r = demand_prepare(s);

	if (r == 0 && prunes(s, req) &&
	    index_count(s->keys.removed) > DEMAND_KEYS_MAX)
		r = demand_restart(s);
	if (r != 0)
		return r;
	if (wants_all(s, req))
		return demand_all_step(s);
	if (req->op == OP_INFO)
		return demand_census_step(s);
	s->demand->has_range = req->op == OP_SCAN;
	if (req->op == OP_SCAN && range->limit != 0 && req->cursor.len == 0 &&
	    req->separators.len == 0 && !req->samples &&
	    (r = demand_first_keys(s, range)) != 1)
		return r;
	return req->has_range || req->op == OP_SCAN || req->op == OP_COUNT ||
			       req->op == OP_TAKE
		       ? demand_range_step(s, range)
		       : 0;
}

/* A set looks its key up only to account for the old item. That must be exact
 * for collections, snapshots and the search index. */
static int plan_overwrite(struct store *s, const struct request *req)
{
	const struct range owners = {.prefix = slice_str(OWNER_PREFIX)};
	struct demand *d = s->demand;
	uint64_t learned = d->learned;
	struct index_entry e = {0};
	struct segment *seg;
	int r = demand_seek(s, &owners, slice_of(NULL, 0));

	if (r == 0)
		r = merge_next(&d->merge, &seg, &e);
	if (r < 0 || (r == 1 && range_contains(&owners, e.key)) ||
	    !is_large_set(req) || s->serves || s->segs.live.tracked ||
	    !LIST_EMPTY(&s->history.views))
		return MIN(r, 0);
	d->overwrites = true;
	r = 0;
	for (size_t i = 0; i < req->nchanges && r == 0; i += SAMPLE_KEYS)
		r = demand_key(s, req->changes[i].key);
	d->garbage += (SAMPLE_KEYS - 1) * (d->learned - learned);
	return r;
}

int demand_plan_keys(struct store *s, const struct request *req, bool *looks_up)
{
	size_t n = req->nkeys + req->nchanges;
	int r;

	s->demand->named += prunes(s, req) ? 0 : n;
	s->demand->overwrites = false;
	r = n >= MAPPED_KEYS ? plan_overwrite(s, req) : 0;
	if (r == 0 && prunes(s, req) &&
	    req->nchanges > s->demand->entries / WRITTEN_PART)
		r = demand_listed(s, req->changes, req->nchanges);
	/* Each deletion and edit looks for the state of a job, and finds none.
	 */
	if (r == 0 && req->nchanges > DEMAND_KEYS_MAX && !s->demand->overwrites)
		r = demand_range(s, &(struct range){.prefix = slice_str(
							    JOB_KEY_PREFIX)});
	*looks_up = !s->demand->overwrites;
	return r;
}

int demand_scanned(struct store *s, const struct range *range, bool of_system)
{
	return of_system || !s->demand->has_range ? demand_range(s, range) : 0;
}

int demand_written(struct store *s, const struct write_set *w)
{
	int r = 0;

	for (size_t i = 0; i < w->n && r == 0; i++) {
		const struct change *c = &w->list[i];

		if (key_generation(c->key) != 0)
			r = demand_generation(s, key_generation(c->key));
		else if (c->kind != CHANGE_SET || !s->demand->overwrites)
			r = demand_key(s, c->key);
	}
	return r;
}
