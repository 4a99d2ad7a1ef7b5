/*
 * commit.h - the commit policy: when a record counts, and how it is undone.
 *
 *                 standalone              replicated (s->log != NULL)
 * committed       once durable            once the coordinator says so
 * appended by     the owner               the leader
 * undo entries    in the record's group   in the log, until committed
 * failed flush    relocate or roll back   wait or relocate if full, else fail
 * keys expire     by the clock            by the leader's tombstones
 * empty record    marks a clean close     is an entry
 *
 * Inline, because every read and write passes through here.
 */
#ifndef STORE_COMMIT_H
#define STORE_COMMIT_H

#include "store/log/log.h"

/* No other node has the records that wait for the disk. */
static inline bool commit_is_local(const struct store *s)
{
	return s->log == NULL;
}

static inline bool commit_leads(const struct store *s)
{
	return s->log == NULL || s->log->role == LOG_LEADING;
}

/* Whether a record of n items advances the history. */
static inline bool commit_counts(const struct store *s, size_t n)
{
	return n != 0 || s->log != NULL;
}

/* Whether new records have a commit time. */
static inline bool commit_is_timed(const struct store *s)
{
	return !s->ident.registers;
}

/* No version up to this can be rolled back, and all are applied. */
static inline uint64_t commit_version_settled(const struct store *s)
{
	const struct pipeline *c = &s->commit;

	if (s->log != NULL)
		return c->agreed < c->applied ? c->agreed : c->applied;
	return c->last_version > c->found_version ? c->last_version
						  : c->found_version;
}

/* The term of a new record, and the base term of a new segment. */
static inline uint64_t commit_term(const struct store *s)
{
	if (s->log != NULL)
		return s->log->term;
	return commit_is_timed(s) ? s->commit.run >> (64 - STAMP_TERM_BITS)
				  : s->commit.run;
}

/* 0: it is not the leader of a cluster. */
static inline uint64_t commit_leading_term(const struct store *s)
{
	return s->log != NULL && commit_leads(s) ? s->log->term : 0;
}

static inline uint64_t commit_base_term(const struct store *s)
{
	return s->log != NULL ? s->log->last_term : 0;
}

/* Room for a record's bytes and for what takes its changes back. */
static inline char *commit_reserve(struct store *s, struct group *g,
				   size_t size, size_t n, struct undo **undo)
{
	char *bytes;

	if (s->log != NULL && log_reserve(s, g->seg, n) != 0)
		return NULL;
	bytes = group_reserve(g, size, s->log != NULL ? 0 : n);
	*undo = s->log != NULL ? log_undo(s->log) : g->undo + g->nundo;
	return bytes;
}

/* The reserved record at that offset has been applied. */
static inline void commit_add(struct store *s, struct group *g, uint64_t at,
			      size_t n)
{
	if (s->log != NULL)
		log_add(s, g->seg, at, s->log->term, n);
	else
		g->nundo += n;
}

/* The group is durable. */
static inline void commit_synced(struct store *s, const struct group *g)
{
	s->commit.durable = g->last_seq;
	if (s->log != NULL)
		return;
	s->commit.revealed = s->commit.durable;
	s->commit.last_version = g->last_version;
	s->commit.last_change = MAX(s->commit.last_change, g->last_change);
	s->commit.last_run = commit_term(s);
}

/* The sequence number that a reply must wait for if it reveals an item of this
 * version in an unwritten group; 0: none. */
static inline uint64_t commit_wait_for(const struct store *s,
				       const struct group *g, uint64_t version)
{
	if (s->log == NULL)
		return g->last_seq;
	return version > s->commit.agreed ? version : 0;
}

/* The same if it reveals that a key is absent, or any other state. */
static inline uint64_t store_last_delete(const struct store *s)
{
	return s->commit.last_delete;
}

static inline uint64_t store_applied(const struct store *s)
{
	return s->commit.applied;
}

static inline bool commit_is_revealed(const struct store *s, uint64_t seq)
{
	return seq <= s->commit.revealed;
}

/* The highest that was given out. */
static inline uint64_t store_version(const struct store *s)
{
	return s->commit.version;
}

static inline bool commit_is_held(const struct store *s)
{
	return s->log != NULL && s->log->held;
}

/* What ends then, or earlier, is gone for whoever asks.
 * Another node's clock may be slower, and it may lead soon: what has expired is
 * for the log to say. It does not while there is no room to say it. */
static inline uint64_t store_expired_to(const struct store *s)
{
	if (s->log == NULL)
		return store_expiry_clock(s);
	if (s->log->role == LOG_LEADING)
		return s->log->expired_to;
	return s->log->no_clock ? 0 : store_txn_now(s);
}

/* All keys that expired up to that time have tombstones. */
static inline void commit_expired(struct store *s, uint64_t to)
{
	if (s->log != NULL)
		s->log->expired_to = to;
}

#endif
