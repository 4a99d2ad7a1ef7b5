/*
 * steps.c - long writes of clients; see steps.h.
 *
 * To put a million keys into the index takes a second, in which nobody else
 * would be answered. So a long write gets its place in the log as a whole, and
 * is then applied some thousand items at a time. It joins the log with the last
 * one: until then it is neither flushed nor sent to other nodes.
 *
 * A leader keeps it hidden until it is committed, so that lookups of its keys
 * do not wait while it is replicated.
 */
#include "store/write/steps.h"

#include "base/algo/coroutine.h"
#include "store/memory.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define PAGE_BYTES 4096u

void steps_close(struct store *s)
{
	hidden_release(&s->commit.steps->hidden);
	free(s->commit.steps);
	s->commit.steps = NULL;
}

/* ---- failure ---- */

static void set_error(struct stepped_write *w, int code, const char *why)
{
	assert(code < 0);
	w->code = code;
	w->seq = w->version = 0;
	snprintf(w->why, sizeof(w->why), "%s", why);
}

static void undo_some(struct store *s)
{
	struct steps *x = s->commit.steps;
	struct placed p = x->placed;

	for (size_t n = s->options.step; n != 0 && x->hidden.applied != 0; n--)
		store_undo_or_lose(s, &p.undo[--x->hidden.applied]);
	if (x->hidden.applied != 0)
		return;
	steps_close(s);
	store_withdraw(s, &p, KV_ENOMEM);
}

static void abandon(struct store *s)
{
	if (s->commit.steps->step != undo_some)
		set_error(s->commit.stepped, KV_EUNAVAILABLE,
			  "the leader changed before the write was applied; "
			  "try again");
	s->commit.steps->step = undo_some;
}

void steps_taken_back(struct store *s, int code, const char *why)
{
	struct stepped_write *w = s->commit.stepped;

	if (w != NULL && w->seq > s->commit.appended)
		set_error(w, code, why);
}

/* ---- success ---- */

static void reveal(struct store *s)
{
	hidden_reveal(s, &s->commit.steps->hidden);
	steps_close(s);
}

bool store_log_hides(const struct store *s)
{
	return s->commit.steps != NULL && s->commit.steps->step == reveal;
}

void store_log_reveal(struct store *s)
{
	if (store_log_hides(s))
		reveal(s);
}

/* Page faults are most of the time that copying a large value takes. False: the
 * change needs more pages than this step provides. */
static bool touch_pages(const struct store *s, const struct change *c)
{
	const struct placed *p = &s->commit.steps->placed;
	struct stepped_write *w = s->commit.stepped;
	uint64_t at = (uint64_t)(p->end - p->items), end = at + c->value.len;
	uint64_t limit;

	if (c->kind != CHANGE_SET || c->value.len <= steps_bytes(s))
		return true;
	w->touched = MAX(w->touched, at);
	limit = MIN(end, w->touched + steps_bytes_large(s));
	for (; w->touched < limit; w->touched += PAGE_BYTES)
		p->items[w->touched] = 0;
	return w->touched >= end;
}

static int admit(struct store *s, const struct stepped_write *w,
		 const struct change *c)
{
	bool has_deleted_more = keydir_count(&s->keys) < w->keys_before &&
				!key_is_system(c->key);

	return store_admit_part(s, c, w->frees_subkeys || has_deleted_more);
}

/* Each change sees those before it, so repeated keys need no table. */
static void apply_some(struct store *s)
{
	struct stepped_write *w = s->commit.stepped;
	struct steps *x = s->commit.steps;
	int r = 0;

	assert(x->hidden.seq == s->commit.appended + 1);
	for (size_t work = 0; r == 0 && w->done < w->n; w->done++) {
		const struct change *c = &w->changes[w->done];
		const char *at = x->placed.end;
		struct stored_item item;

		if (work >= s->options.step || !touch_pages(s, c))
			return;
		work += steps_cost(change_bytes(c));
		if (!w->is_admitted && change_is_idle(s, c))
			continue;
		if (!w->is_admitted && (r = admit(s, w, c)) != 0)
			break;
		store_encode_items(s, &x->placed, c, 1);
		(void)item_decode(at, UINT32_MAX, &item);
		r = hidden_apply(s, &x->hidden, at, &item);
	}
	if (r != 0)
		set_error(w, r, err_text());
	if (r != 0 || x->hidden.applied == 0) {
		x->step = undo_some;
		return;
	}
	assert((uint64_t)(x->placed.end - x->placed.items) <= w->size);
	store_shrink(&x->placed);
	store_complete(s, &x->placed);
	w->seq = s->commit.appended;
	w->version = s->commit.version;
	x->placed.group = NULL;
	x->step = x->abandon = reveal;
	if (commit_is_local(s))
		reveal(s);
}

/* ---- for the writer ---- */

int steps_plan(const struct store *s, struct stepped_write *w)
{
	int r = 0;

	for (; w->planned < w->n && r == 0; w->planned++) {
		const struct change *c = &w->changes[w->planned];
		struct stored_item item;

		change_item(c, 0, &item);
		if ((c->kind == CHANGE_SET || w->is_admitted) &&
		    (item_size(&item) == 0 || c->key.len == 0))
			return err_set(KV_ETOOBIG, "key or value too large");
		w->size += item_size(&item);
		w->index += index_entry_max(&item);
		w->format = MAX(w->format, item_format(&item));
		w->grows = w->grows || store_space_use(s, c, 1) == SPACE_GROWTH;
		if (w->planned % 8 == 0)
			r = coroutine_spend(1);
	}
	return r;
}

int steps_begin(struct store *s, struct stepped_write *w)
{
	const struct space_request space = {
		RECORD_HEADER + w->size, w->index, w->n,
		w->grows ? SPACE_GROWTH : SPACE_DELETIONS, w->changes};
	struct steps *x;
	struct placed p;
	int r = 0;

	assert(s->commit.steps == NULL && s->commit.stepped == NULL);
	assert(w->planned == w->n && w->done == 0);
	if (w->grows && !w->is_admitted)
		r = store_admit_record(s, w->size);
	if (r == 0)
		r = store_reserve(s, &space, w->format, &p);
	if (r != 0)
		return r;
	x = malloc(sizeof(*x));
	if (x == NULL ||
	    hidden_init(&x->hidden, p.group->seg, p.at, p.n,
			s->commit.appended + 1, p.undo, s->ident.id) != 0) {
		free(x);
		store_withdraw(s, &p, KV_ENOMEM);
		return err_set(KV_ENOMEM, "out of memory for a write");
	}
	w->keys_before = keydir_count(&s->keys);
	x->step = apply_some;
	x->abandon = abandon;
	x->placed = p;
	s->commit.steps = x;
	s->commit.stepped = w;
	return 0;
}

static bool is_half_written(const struct store *s)
{
	return s->commit.steps != NULL && s->commit.steps->placed.group != NULL;
}

bool steps_take(struct store *s)
{
	assert(s->commit.stepped != NULL);
	if (is_half_written(s))
		s->commit.steps->step(s);
	return !is_half_written(s);
}

int steps_end(struct store *s)
{
	const struct stepped_write *w = s->commit.stepped;

	while (commit_leads(s) && !steps_take(s))
		continue;
	assert(!is_half_written(s) || w->seq == 0);
	/* The store may have failed since, and rolled it back. */
	steps_taken_back(s, KV_EREADONLY, s->health.why);
	s->commit.stepped = NULL;
	return w->code != 0 ? err_set(w->code, "%s", w->why) : 0;
}

/* ---- for everybody else ---- */

void steps_finish_now(struct store *s)
{
	while (s->commit.steps != NULL)
		s->commit.steps->step(s);
}

bool steps_are_in(const struct store *s, const struct group *g)
{
	return s->commit.steps != NULL && s->commit.steps->placed.group == g;
}

bool steps_find_before(const struct store *s, struct slice key, location *l)
{
	return hidden_find(s, &s->commit.steps->hidden, key, l);
}

const struct hidden *steps_hidden(const struct store *s)
{
	return s->commit.steps != NULL ? &s->commit.steps->hidden : NULL;
}

bool store_is_in_steps(const struct store *s)
{
	return s->commit.steps != NULL || s->commit.stepped != NULL ||
	       (s->log != NULL && !store_log_is_settled(s) && !s->log->stuck);
}

size_t store_step_size(const struct store *s)
{
	return s->options.step;
}
