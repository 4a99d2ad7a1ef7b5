/*
 * request.h - what the store does before and after a request, in this order.
 * Inline, because every request passes through here.
 */
#ifndef STORE_REQUEST_H
#define STORE_REQUEST_H

#include "store/access/access.h"

#include <assert.h>

/* Whether a lookup needs no preparation, and may reveal any durable item. */
static inline bool store_is_quiet(const struct store *s)
{
	return commit_is_local(s) && s->commit.steps == NULL &&
	       !store_is_partial(s) && !s->health.incomplete &&
	       s->keys.expiry_floor == 0;
}

/* Frees what the last reply points to. */
static inline void store_forget_reply(struct store *s)
{
	arena_empty(&s->memory);
	if (s->search != NULL)
		store_forget_search(s);
}

/* Whether the store can run such a request at all. */
static inline int store_admit_request(const struct store *s,
				      const struct traits *traits)
{
	if (s->health.incomplete && !traits->local)
		return err_set(KV_ENOMEM, "%s", s->health.why);
	if (traits->reads_only)
		return 0;
	if (s->ident.registers)
		return err_set(KV_EUNAVAILABLE,
			       "'%s' belongs to a masterless cluster node and "
			       "accepts writes only through the cluster",
			       s->dir);
	return s->log != NULL ? store_may_append(s) : 0;
}

/* The same, after completing a rollback. With `no_clock`, a follower's keys
 * expire only by the leader's tombstones, until store_end_txn(). */
static inline int store_prepare(struct store *s, const struct traits *traits,
				bool no_clock)
{
	int r = 0;

	if (s->log != NULL) {
		s->log->no_clock = no_clock;
		r = traits->local || s->health.incomplete ? 0 : log_settle(s);
	}
	if (r == 0)
		r = store_admit_request(s, traits);
	if (s->keys.expiry_floor != 0 && r == 0 &&
	    s->duties.logs_expiry != UPKEEP_NONE &&
	    s->keys.expiry_floor > store_now(s))
		r = expiry_floor_apply(s);
	return r;
}

/* Begins a transaction in the store's memory. No key expires within it. */
static inline void store_begin_txn(struct store *s, struct txn *t,
				   const struct txn_ops *ops)
{
	assert(s->commit.txn_ms == NULL);
	txn_begin(t, ops, &s->memory, s->ident.id, s->commit.version + 1);
	s->commit.txn_ms = &t->now_ms;
}

static inline void store_end_txn(struct store *s, struct txn *t)
{
	txn_end(t);
	s->commit.txn_ms = NULL;
	if (s->log != NULL)
		s->log->no_clock = false;
}

#endif
