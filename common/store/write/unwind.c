/*
 * unwind.c - a node that no longer leads rolls back the entries that are not
 * committed, newest first: in steps, or at once if somebody needs the index.
 */
#include "store/write/steps.h"

#include <assert.h>

/* Rolls back at most `most` changes. */
static int unwind(struct store *s, size_t most)
{
	struct store_log *log = s->log;

	while (s->commit.applied > s->commit.agreed) {
		struct log_entry *e = log_pending(s, s->commit.applied);

		for (; e->nundo > 0; e->nundo--, log->nundo--) {
			int r;

			if (most-- == 0)
				return 0;
			r = store_undo(s, log_undo(log) - 1);
			log->stuck = r != 0;
			if (r != 0)
				return r;
		}
		s->commit.applied--;
	}
	assert(log->nundo == 0);
	log_clear_undo(log);
	log->role = LOG_FOLLOWING;
	if (s->commit.last_delete > s->commit.agreed)
		s->commit.last_delete = s->commit.agreed;
	return 0;
}

void store_log_step_down(struct store *s)
{
	struct store_log *log = s->log;

	if (s->commit.steps != NULL)
		s->commit.steps->abandon(s);
	log->role = LOG_FOLLOWING;
	if (s->commit.applied == s->commit.agreed && s->commit.steps == NULL)
		return;
	/* Pages of scans may hold what is about to vanish. */
	snapshots_drop(s);
	log->role = LOG_UNWINDING;
}

int store_log_unwind(struct store *s)
{
	if (s->log->role != LOG_UNWINDING)
		return 0;
	if (s->commit.steps == NULL)
		return unwind(s, s->options.step);
	s->commit.steps->step(s);
	return 0;
}

int log_settle(struct store *s)
{
	if (s->log == NULL || store_log_is_settled(s))
		return 0;
	if (s->log->role == LOG_RISING)
		store_log_step_down(s);
	steps_finish(s);
	return unwind(s, SIZE_MAX);
}

void store_log_follow(struct store *s)
{
	store_log_step_down(s);
	(void)log_settle(s); /* if not now, then before anybody reads */
}

bool store_log_is_settled(const struct store *s)
{
	return s->log->role == LOG_FOLLOWING || s->log->role == LOG_LEADING;
}

bool store_log_unwinds_at_once(const struct store *s)
{
	return s->commit.steps == NULL && s->log->nundo <= s->options.step;
}
