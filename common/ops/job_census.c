/*
 * job_census.c - whether a queue has jobs or dead letters, in one snapshot.
 *
 * A job moves between the two as it is given up and retried, so separate reads
 * could miss it in both.
 */
#include "ops/floor.h"
#include "ops/job.h"
#include "txn/range.h"
#include "txn/strings.h"

struct census {
	struct txn *t;
	struct queue_names names;
	struct slice prefix; /* that is being searched */
	bool wants_letter;
	struct slice found;
	struct slice skip; /* the search continues after the keys with this */
};

static bool is_wanted(const struct census *c, struct slice key)
{
	const struct queue_names *q = &c->names;

	return c->wants_letter
		       ? name_letter(q, key) == LETTER_YES
		       : q->nested || name_has_job(q->prefix, key, q->issued);
}

static bool examine_key(void *arg, struct slice key)
{
	struct census *c = arg;
	struct item item = {};

	if (!is_wanted(c, key)) {
		c->skip = txn_copy(c->t, name_foreign_range(c->prefix, key));
		return c->skip.len == 0;
	}
	if (txn_has_types(c->t))
		txn_here(c->t, &item);
	if (!item_is_collection(&item))
		c->found = txn_copy(c->t, key);
	return c->found.len == 0;
}

static int find_key(struct census *c, struct slice prefix)
{
	struct range rest = {.prefix = prefix, .whole = true};
	struct buf from = {};
	int r;

	c->prefix = prefix;
	c->found.len = 0;
	for (;;) {
		c->skip = slice_of(nullptr, 0);
		r = txn_scan(c->t, &rest, slice_of(nullptr, 0), examine_key, c);
		if (r != 0 || c->t->failed != 0 || !prefix_end(c->skip, &from))
			break;
		rest.from = txn_copy(c->t, buf_slice(&from));
	}
	if (buf_failed(&from))
		r = txn_no_memory();
	buf_release(&from);
	return r != 0 ? r : c->t->failed;
}

static bool examine_state(void *arg, struct slice key)
{
	struct census *c = arg;
	const struct slice name = slice_from(key, strlen(JOB_KEY_PREFIX));
	struct job_state s;
	struct item letter;

	if (name_letter(&c->names, name) == LETTER_IF_MARKED &&
	    job_state_read(c->t, name, &s) && job_state_marks_letter(&s) &&
	    job_find(c->t, name, &s, &letter) == JOB_SAME)
		c->found = txn_copy(c->t, name);
	return c->found.len == 0 && c->t->failed == 0;
}

static int find_marked(struct census *c)
{
	const struct range states = {
		.prefix = job_state_key(c->t, c->names.dead)};
	const struct txn_access before = txn_unrestrict(c->t, true);
	const int r = c->t->failed == 0
			      ? txn_scan(c->t, &states, slice_of(nullptr, 0),
					 examine_state, c)
			      : 0;

	txn_restrict(c->t, before);
	return r != 0 ? r : c->t->failed;
}

/* A client with read access to a queue may learn that the default dead-letter
 * prefix is empty, even without read access to that prefix. */
static int find_letter(struct census *c)
{
	const struct rights *rights = c->t->rights;
	const struct range dead = {.prefix = c->names.dead};
	const bool may_read =
		rights == nullptr || rights_cover(rights, RIGHT_READ, &dead);
	int r;

	if (queue_has_default_dead(&c->names))
		c->t->rights = nullptr;
	r = find_key(c, c->names.dead);
	if (r == 0 && c->found.len == 0 && name_is_bare(c->names.dead))
		r = find_marked(c);
	c->t->rights = rights;
	return r == 0 && c->found.len != 0 && !may_read
		       ? rights_refuse_range(rights, RIGHT_READ, &dead)
		       : r;
}

int job_census(struct txn *t, const struct request *req, struct reply *reply)
{
	struct census c = {t, .names = {req->range.prefix, req->job.dead,
					req->job.nested, floor_issued(t)}};
	int r = find_key(&c, c.names.prefix);

	c.wants_letter = r == 0 && c.found.len == 0;
	if (c.wants_letter)
		r = find_letter(&c);
	if (r != 0 || c.found.len == 0)
		return r;
	reply->items = txn_alloc(t, sizeof(*reply->items));
	if (reply->items == nullptr)
		return txn_no_memory();
	*reply->items = (struct item){
		.key = c.found,
		.value = slice_str(c.wants_letter ? "dead" : "job"),
		.found = true};
	reply->nitems = 1;
	return 0;
}
