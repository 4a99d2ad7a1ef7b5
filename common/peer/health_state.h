/*
 * health_state.h - the state of a cluster node.
 *
 * Programs act on the state, and show its text. The numbers are sent between
 * nodes and the names to clients, so neither may change.
 */
#ifndef PEER_HEALTH_STATE_H
#define PEER_HEALTH_STATE_H

#include "base/buf.h"

enum health_state {
	HEALTH_OTHER, /* one that this release does not know */
	HEALTH_OK,
	HEALTH_UNREACHABLE, /* only as others see it */
	HEALTH_NO_QUORUM,
	HEALTH_UNADDED,
	HEALTH_WAITING,
	HEALTH_LEARNING,
	HEALTH_FETCHING,
	HEALTH_REPLACING,
	HEALTH_REWRITING,
	HEALTH_FULL,
	HEALTH_STALLED,
	HEALTH_SILENT,
	HEALTH_FAILED,
	HEALTH_STORE_FAILED,
	HEALTH_LOST,
	HEALTH_COPIED,
	HEALTH_ROLLED_BACK,
	HEALTH_DAMAGED,
	HEALTH_CRIPPLED,
	HEALTH_LACKS_ENTRIES,
	HEALTH_LACKS_VALUES,
	HEALTH_DAMAGED_VALUES,
	HEALTH_LACKS_COMMITTED,
	HEALTH_AHEAD,
	HEALTH_REMOVED,
	HEALTH_NEWER,
	HEALTH_SUPERSEDED,
	HEALTH_CONTESTED,
	HEALTH_STATES,
};

const char *health_name(enum health_state state);
const char *health_text(enum health_state state);
enum health_state health_from_name(struct slice name);

/* Whether the node neither votes nor leads until somebody repairs it. */
static inline bool health_awaits_repair(enum health_state state)
{
	return state == HEALTH_LOST || state == HEALTH_COPIED ||
	       state == HEALTH_ROLLED_BACK;
}

/* Whether the node lacks data, or cannot use its store. */
bool health_is_loss(enum health_state state);

#endif
