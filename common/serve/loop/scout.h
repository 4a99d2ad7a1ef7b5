/*
 * scout.h - reads the log once for all idle keyspace subscribers of a loop, so
 * that a write costs nothing for those that it does not concern.
 *
 * A subscriber that has read as far as the scout is parked. When the scout
 * meets an event on one of its channels, it resumes from the scout's anchor:
 * the last position between two records. Nothing before that concerned it.
 *
 * Threads: those of the hub, inside the gate.
 */
#ifndef SERVE_SCOUT_H
#define SERVE_SCOUT_H

#include "proto/resp/channels.h"
#include "proto/resp/resp.h"
#include "store/follow.h"

struct scout {
	struct follow follow, anchor;
	struct notifier notifier, anchor_notifier;
};

/* Whether a subscriber at that position may be parked. If it would be the
 * `only` one, the scout moves there. */
bool scout_admits(struct scout *s, const struct follow *f,
		  const struct notifier *n, bool only);

/* Moves a parked subscriber past what did not concern it. */
void scout_resume(const struct scout *s, struct follow *f, struct notifier *n);

/* Reads on, and calls `fn` for the inboxes, of any loop, that an event
 * concerns. False: it has lost its place, and all subscribers must resume. */
bool scout_step(struct scout *s, struct store *store, const struct channels *ch,
		inbox_fn *fn, void *arg, bool *more);

#endif
