/*
 * health_state.c - see health_state.h.
 */
#include "peer/health_state.h"

#include <assert.h>

/* clang-format off */
static const struct {
	const char *name, *text;
	bool is_loss;
} states[HEALTH_STATES] = {
[HEALTH_OTHER] = {"other", "in an unknown state", false},
[HEALTH_OK] = {"ok", "ok", false},
[HEALTH_UNREACHABLE] = {"unreachable", "unreachable", false},
[HEALTH_NO_QUORUM] = {"no_quorum", "not in contact with a quorum", false},
[HEALTH_UNADDED] = {"unadded", "waiting to be added", false},
[HEALTH_WAITING] = {"waiting", "waiting for the other members", false},
[HEALTH_LEARNING] = {"learning", "learning", false},
[HEALTH_FETCHING] = {"fetching", "fetching a snapshot", false},
[HEALTH_REPLACING] = {"replacing", "replacing its store", false},
[HEALTH_REWRITING] = {"rewriting", "damaged: replacing files", false},
[HEALTH_FULL] = {"full", "no room on its disk", false},
[HEALTH_STALLED] = {"stalled", "disk stalled", false},
[HEALTH_SILENT] = {"silent", "silent: cannot save its Raft state", false},
[HEALTH_FAILED] = {"failed", "failed", true},
[HEALTH_STORE_FAILED] = {"store_failed", "store failed", true},
[HEALTH_LOST] = {"lost", "lost its data: to be repaired", true},
[HEALTH_COPIED] = {"copied", "was copied or restored: to be repaired", true},
[HEALTH_ROLLED_BACK] = {"rolled_back",
	"went back to an older state: to be repaired", true},
[HEALTH_DAMAGED] = {"damaged", "has damaged data: to be resynchronised", true},
[HEALTH_CRIPPLED] = {"crippled", "damaged: to be resynchronised", true},
[HEALTH_LACKS_ENTRIES] = {"lacks_entries",
	"damaged: lacks entries that no node it reaches has", true},
[HEALTH_LACKS_VALUES] = {"lacks_values",
	"damaged: lacks values that no node it reaches has", true},
[HEALTH_DAMAGED_VALUES] = {"damaged_values",
	"damaged: lacks values; its log names one", true},
[HEALTH_LACKS_COMMITTED] = {"lacks_committed",
	"lacks what is committed: see its log", false},
[HEALTH_AHEAD] = {"ahead", "has more than its leader: see its log", false},
[HEALTH_REMOVED] = {"removed", "removed", false},
[HEALTH_NEWER] = {"newer", "may have writes that the survivor lacks", false},
[HEALTH_SUPERSEDED] = {"superseded",
	"in the second of two clusters: to be remounted", false},
[HEALTH_CONTESTED] = {"contested", "claimed by two clusters: see its log", false},
};
/* clang-format on */

const char *health_name(enum health_state state)
{
	assert(state < HEALTH_STATES);
	return states[state].name;
}

const char *health_text(enum health_state state)
{
	assert(state < HEALTH_STATES);
	return states[state].text;
}

bool health_is_loss(enum health_state state)
{
	assert(state < HEALTH_STATES);
	return states[state].is_loss;
}

enum health_state health_from_name(struct slice name)
{
	for (unsigned i = 0; i < HEALTH_STATES; i++)
		if (slice_eq(name, slice_str(states[i].name)))
			return (enum health_state)i;
	return HEALTH_OTHER;
}
